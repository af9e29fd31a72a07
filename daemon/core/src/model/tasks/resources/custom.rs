//! Resources that operators define, such as licences or bandwidth (`docs/reference/frameworks.md`). drover only counts them, also for
//! [devices](crate::model::tasks::device).
//!
//! As in Mesos, a value is a number, ranges of numbers, or a set of names. Numbers are interchangeable and can be added up across
//! agents, so they count for shares and quotas. The items of ranges and sets belong to one agent, like ports.

use super::ports::Ports;
use itertools::Itertools;
use litemap::LiteMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::mem::discriminant;
use std::sync::Arc;

/// Maximum number of custom resources of an agent, of a task and of a quota.
pub const CUSTOM_RESOURCES_MAX: usize = 32;

/// Maximum number of ranges or items in a value.
const CUSTOM_ITEMS_MAX: usize = 256;

/// Maximum length of the name of a resource and of an item, in bytes.
const CUSTOM_NAME_BYTES_MAX: usize = 64;

/// Maximum number, in thousandths.
const CUSTOM_MILLI_MAX: u64 = 1000 << 30;

/// The names that standard resources have in an API, the configuration or the client.
const STANDARD_NAMES: [&str; 10] = ["cpus", "cpu", "mem", "memory", "memBytes", "disk", "diskBytes", "gpus", "gpu", "ports"];

/// The name of a custom resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourceName(Arc<str>);

impl ResourceName {
    /// Checks a name.
    ///
    /// # Errors
    /// What the name must be.
    pub fn parse(name: &str) -> Result<Self, String> {
        if STANDARD_NAMES.contains(&name) {
            return Err("must not be the name of a standard resource".to_owned());
        }
        match is_name(name) {
            true => Ok(Self(name.into())),
            false => Err(format!("must have 1 to {CUSTOM_NAME_BYTES_MAX} letters, digits and the characters _ - . /")),
        }
    }

    /// The name.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn is_name(text: &str) -> bool {
    (1..=CUSTOM_NAME_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte))
}

impl fmt::Display for ResourceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Serialize for ResourceName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for ResourceName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

/// The value of a custom resource (Mesos `Value`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CustomValue {
    /// A number, in thousandths.
    Milli(u64),
    /// Numbers from 1 to 65535.
    Ranges(Ports),
    /// Named items.
    Set(Arc<BTreeSet<String>>),
}

impl CustomValue {
    /// Checks the limits of a value.
    ///
    /// # Errors
    /// What the value must be.
    pub fn check(&self) -> Result<(), String> {
        let why = match self {
            Self::Milli(milli) if *milli > CUSTOM_MILLI_MAX => format!("must be at most {}", CUSTOM_MILLI_MAX / 1000),
            Self::Ranges(ranges) if ranges.ranges().len() > CUSTOM_ITEMS_MAX => {
                format!("must have at most {CUSTOM_ITEMS_MAX} ranges")
            }
            Self::Ranges(ranges) if ranges.contains(0) => "must be ranges from 1 to 65535".to_owned(),
            Self::Set(items) if items.len() > CUSTOM_ITEMS_MAX || !items.iter().all(|item| is_name(item)) => format!(
                "must have at most {CUSTOM_ITEMS_MAX} items, each with 1 to {CUSTOM_NAME_BYTES_MAX} letters, digits and the \
                 characters _ - . /"
            ),
            _ => return Ok(()),
        };
        Err(why)
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Milli(milli) => *milli == 0,
            Self::Ranges(ranges) => ranges.is_empty(),
            Self::Set(items) => items.is_empty(),
        }
    }

    fn plus(&self, other: &Self) -> Self {
        match (self, other) {
            (Self::Milli(own), Self::Milli(other)) => Self::Milli(own.saturating_add(*other)),
            (Self::Ranges(own), Self::Ranges(other)) => Self::Ranges(own.plus(other)),
            (Self::Set(own), Self::Set(other)) => Self::Set(Arc::new(own.union(other).cloned().collect())),
            _ => self.clone(),
        }
    }

    fn minus(&self, other: &Self) -> Self {
        match (self, other) {
            (Self::Milli(own), Self::Milli(other)) => Self::Milli(own.saturating_sub(*other)),
            (Self::Ranges(own), Self::Ranges(other)) => Self::Ranges(own.minus(other)),
            (Self::Set(own), Self::Set(other)) => Self::Set(Arc::new(own.difference(other).cloned().collect())),
            _ => self.clone(),
        }
    }
}

/// As Mesos writes it: `2.5`, `[1-4, 9-9]`, `{a, b}`.
impl fmt::Display for CustomValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Milli(milli) => write!(f, "{}", *milli as f64 / 1000.0),
            Self::Ranges(ranges) => {
                let ranges: Vec<String> = ranges.ranges().iter().map(|(low, high)| format!("{low}-{high}")).collect();
                write!(f, "[{}]", ranges.join(", "))
            }
            Self::Set(items) => write!(f, "{{{}}}", items.iter().map(String::as_str).collect_vec().join(", ")),
        }
    }
}

/// Custom resources by name. No value is empty. Nearly all agents and tasks have none, which takes one word and no allocation.
///
/// Values of different types have nothing in common. Their sum is the left one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CustomResources(Option<Arc<LiteMap<ResourceName, CustomValue>>>);

impl CustomResources {
    /// No resources.
    pub const NONE: Self = Self(None);

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The resources in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&ResourceName, &CustomValue)> {
        self.0.iter().flat_map(|values| values.iter())
    }

    /// The value of a resource.
    pub fn get(&self, name: &ResourceName) -> Option<&CustomValue> {
        self.0.as_ref()?.get(name)
    }

    /// The resources that are numbers, in thousandths.
    pub fn numbers(&self) -> impl Iterator<Item = (&ResourceName, u64)> {
        self.iter().filter_map(|(name, value)| if let CustomValue::Milli(milli) = value { Some((name, *milli)) } else { None })
    }

    /// The number of a resource in thousandths; 0 if there is none, or if it is no number.
    pub fn milli(&self, name: &ResourceName) -> u64 {
        if let Some(CustomValue::Milli(milli)) = self.get(name) { *milli } else { 0 }
    }

    /// Whether the resources that are in both have the same type in both.
    pub fn has_types_of(&self, other: &Self) -> bool {
        other.iter().all(|(name, value)| self.get(name).is_none_or(|own| discriminant(own) == discriminant(value)))
    }

    /// Sets the value of a resource. An empty one removes it.
    pub fn set(&mut self, name: &ResourceName, value: CustomValue) {
        let values = Arc::make_mut(self.0.get_or_insert_default());
        if value.is_empty() {
            values.remove(name);
        } else {
            values.insert(name.clone(), value);
        }
        self.0.take_if(|values| values.is_empty());
    }

    /// Adds the resources that are numbers.
    #[inline]
    pub fn add_numbers(&mut self, other: &Self) {
        if !other.is_empty() {
            self.combine(other, |own, value| {
                matches!(value, CustomValue::Milli(_)).then(|| own.map_or_else(|| value.clone(), |own| own.plus(value)))
            });
        }
    }

    /// Adds resources.
    #[inline]
    pub fn add(&mut self, other: &Self) {
        if self.is_empty() {
            self.clone_from(other);
        } else {
            self.combine(other, |own, value| Some(own.map_or_else(|| value.clone(), |own| own.plus(value))));
        }
    }

    /// Subtracts as much of `other` as there is.
    #[inline]
    pub fn subtract(&mut self, other: &Self) {
        if !self.is_empty() {
            self.combine(other, |own, value| own.map(|own| own.minus(value)));
        }
    }

    /// Changes the resources that are in `other`. `new` gets the own value and that in `other`.
    fn combine(&mut self, other: &Self, new: fn(Option<&CustomValue>, &CustomValue) -> Option<CustomValue>) {
        for (name, value) in other.iter() {
            if let Some(value) = new(self.get(name), value) {
                self.set(name, value);
            }
        }
    }

    /// What is not in `other`.
    #[must_use]
    #[inline]
    pub fn minus(&self, other: &Self) -> Self {
        let mut rest = self.clone();
        rest.subtract(other);
        rest
    }

    /// The sum.
    #[must_use]
    #[inline]
    pub fn plus(&self, other: &Self) -> Self {
        let mut sum = self.clone();
        sum.add(other);
        sum
    }
}

/// Empty values are left out. Of several values with the same name, the last one is kept.
impl FromIterator<(ResourceName, CustomValue)> for CustomResources {
    fn from_iter<I: IntoIterator<Item = (ResourceName, CustomValue)>>(values: I) -> Self {
        let mut resources = Self::NONE;
        values.into_iter().for_each(|(name, value)| resources.set(&name, value));
        resources
    }
}

impl Serialize for CustomResources {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for CustomResources {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // An agent may send ranges that overlap or are not sorted.
        let normalize = |(name, value)| match value {
            CustomValue::Ranges(ranges) => (name, CustomValue::Ranges(Ports::from_ranges(ranges.ranges().iter().copied()))),
            value => (name, value),
        };
        Ok(BTreeMap::<ResourceName, CustomValue>::deserialize(deserializer)?.into_iter().map(normalize).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::tasks::resources::Scalars;
    use proptest::prelude::*;

    /// The model: how often each unit is there. The unit of a number has the index 0.
    type Units = BTreeMap<(&'static str, u16), u64>;

    fn units() -> impl Strategy<Value = Units> {
        let items = || prop::collection::btree_set(0u16..6, 0..6);
        (0u64..4, 0u64..4, items(), items()).prop_map(|(a, b, ranges, set)| {
            let items = ranges.into_iter().map(|item| ("ranges", item)).chain(set.into_iter().map(|item| ("set", item)));
            items.map(|unit| (unit, 1)).chain([(("a", 0), a), (("b", 0), b)]).collect()
        })
    }

    fn scalars(units: &Units) -> Scalars {
        let mut custom = CustomResources::NONE;
        for ((name, item), count) in units.iter().filter(|(_, count)| **count > 0) {
            let value = match *name {
                "ranges" => CustomValue::Ranges(Ports::from_ranges([(*item, *item)])),
                "set" => CustomValue::Set(Arc::new([item.to_string()].into())),
                _ => CustomValue::Milli(*count),
            };
            custom.add(&[(ResourceName::parse(name).unwrap(), value)].into_iter().collect());
        }
        Scalars { custom, ..Scalars::default() }
    }

    proptest! {
        #[test]
        fn the_arithmetic_is_that_of_counted_units(left in units(), right in units()) {
            let count = |units: &Units, unit| units.get(unit).copied().unwrap_or(0);
            let expected = |combine: fn(u64, u64) -> u64| {
                let all = left.keys().chain(right.keys());
                scalars(&all.map(|unit| (*unit, combine(count(&left, unit), count(&right, unit)))).collect())
            };
            let (own, other) = (scalars(&left), scalars(&right));
            prop_assert_eq!(own.plus(&other), expected(u64::saturating_add));
            prop_assert_eq!(own.minus(&other), expected(u64::saturating_sub));
            prop_assert_eq!(Scalars::min(&own, &other), expected(Ord::min));
            prop_assert_eq!(Scalars::max(&own, &other), expected(Ord::max));
            prop_assert_eq!(own.contains(&other), right.iter().all(|(unit, wanted)| count(&left, unit) >= *wanted));
            let numbers = own.plus(&other).custom.numbers().map(|(name, milli)| (name.clone(), CustomValue::Milli(milli))).collect();
            prop_assert_eq!(Scalars::sum([&own, &other]).custom, numbers);
            prop_assert_eq!(serde_json::from_str::<Scalars>(&serde_json::to_string(&own).unwrap()).unwrap(), own);
        }
    }

    #[test]
    fn a_value_of_another_type_is_not_contained() {
        let read = |value: &str| Scalars { custom: serde_json::from_str(value).unwrap(), ..Scalars::default() };
        let (number, set) = (read(r#"{"x":{"milli":1000}}"#), read(r#"{"x":{"set":["1"]}}"#));
        assert!(!number.contains(&set) && !set.contains(&number) && number.min(&set).is_zero());
    }

    #[test]
    fn what_is_read_is_normalized() {
        let json = r#"{"b":{"ranges":[[5,9],[1,6],[3,2]]},"a":{"milli":0},"c":{"set":[]}}"#;
        let read: CustomResources = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&read).unwrap(), r#"{"b":{"ranges":[[1,9]]}}"#);
        for name in ["", "cpus", "a b", &"a".repeat(65)] {
            assert!(serde_json::from_str::<CustomResources>(&format!(r#"{{"{name}":{{"milli":1}}}}"#)).is_err(), "{name}");
        }
    }
}
