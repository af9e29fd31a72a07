//! The environment variables of a task. A cluster has a hundred thousand tasks with some twenty variables each, so they are
//! stored as one text.

use litemap::LiteMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

/// The variable with the address of a container's node. A `HOST` with the same value is drover's, which that of the image can replace.
pub const NODE_ADDRESS_VARIABLE: &str = "DROVER_NODE_ADDRESS";

/// Variables in the order of their names. Serialized like a `BTreeMap<String, String>`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Variables {
    /// All names and values, one after the other, without the [`COMMON_NAMES`].
    text: Box<str>,
    /// For each variable, its name and where its value ends in `text`.
    ends: Box<[(Name, u32)]>,
}

/// The names that nearly every instance of an app has. They would be a third of its text.
const COMMON_NAMES: [&str; 13] = [
    "HOST",
    "MARATHON_APP_ENFORCE_GROUP_ROLE",
    "MARATHON_APP_ID",
    "MARATHON_APP_LABELS",
    "MARATHON_APP_RESOURCE_CPUS",
    "MARATHON_APP_RESOURCE_DISK",
    "MARATHON_APP_RESOURCE_GPUS",
    "MARATHON_APP_RESOURCE_MEM",
    "MARATHON_APP_VERSION",
    "MESOS_TASK_ID",
    "PORT",
    "PORT0",
    "PORTS",
];

/// An index in [`COMMON_NAMES`], or their number plus the length of a name in the text.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Name(u32);

/// Variables while a description is put together. Most are borrowed, and only copied into the description.
pub(crate) type NamedValues<'a> = LiteMap<Cow<'a, str>, Cow<'a, str>>;

impl Variables {
    /// # Panics
    /// Names and values have more than 4 GiB together.
    fn of_sorted(variables: &[(&str, &str)]) -> Self {
        let common = |name: &str| COMMON_NAMES.iter().position(|common| *common == name);
        let stored = |name: &str| if common(name).is_some() { 0 } else { name.len() };
        let mut text = String::with_capacity(variables.iter().map(|(name, value)| stored(name) + value.len()).sum());
        let mut ends = Vec::with_capacity(variables.len());
        let narrow = |number: usize| u32::try_from(number).expect("an environment has less than 4 GiB");
        for &(name, value) in variables {
            let name = common(name).unwrap_or_else(|| {
                text.push_str(name);
                COMMON_NAMES.len() + name.len()
            });
            text.push_str(value);
            ends.push((Name(narrow(name)), narrow(text.len())));
        }
        Self { text: text.into(), ends: ends.into() }
    }

    /// All names with their values.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> + Clone {
        let start = |index: usize| index.checked_sub(1).map_or(0, |before| self.ends[before].1 as usize);
        self.ends.iter().enumerate().map(move |(index, (Name(name), end))| {
            let (name, text) = (*name as usize, &self.text[start(index)..*end as usize]);
            COMMON_NAMES.get(name).map_or_else(|| text.split_at(name - COMMON_NAMES.len()), |name| (name, text))
        })
    }

    /// Number of variables.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// The value of a variable.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(known, _)| *known == name).map(|(_, value)| value)
    }
}

impl<N: AsRef<str>, V: AsRef<str>> From<BTreeMap<N, V>> for Variables {
    fn from(variables: BTreeMap<N, V>) -> Self {
        Self::of_sorted(&Vec::from_iter(variables.iter().map(|(name, value)| (name.as_ref(), value.as_ref()))))
    }
}

impl From<NamedValues<'_>> for Variables {
    fn from(variables: NamedValues<'_>) -> Self {
        Self::of_sorted(&Vec::from_iter(variables.iter().map(|(name, value)| (&**name, &**value))))
    }
}

impl<const N: usize> From<[(String, String); N]> for Variables {
    fn from(variables: [(String, String); N]) -> Self {
        variables.into_iter().collect::<BTreeMap<_, _>>().into()
    }
}

/// Adds variables, or replaces their values.
impl Extend<(String, String)> for Variables {
    fn extend<I: IntoIterator<Item = (String, String)>>(&mut self, variables: I) {
        let known = self.iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        *self = known.chain(variables).collect::<BTreeMap<_, _>>().into();
    }
}

impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl Serialize for Variables {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for Variables {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(deserializer).map(|variables: BTreeMap<String, String>| variables.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn variables_behave_like_a_map(map in prop::collection::btree_map("[a-c€=]{0,3}|MESOS_TASK_ID?|MARATHON_APP_ID", "[a-c€=]{0,3}", 0..8), name in "[a-c]") {
            let mut variables = Variables::from(BTreeMap::from_iter(map.clone()));
            prop_assert!(variables.iter().eq(map.iter().map(|(name, value)| (name.as_str(), value.as_str()))));
            prop_assert_eq!(variables.get(&name), map.get(&name).map(String::as_str));
            let json = serde_json::to_string(&map).unwrap();
            prop_assert_eq!(&serde_json::to_string(&variables).unwrap(), &json);
            prop_assert_eq!(&serde_json::from_str::<Variables>(&json).unwrap(), &variables);
            variables.extend([(name.clone(), "new".to_owned())]);
            prop_assert_eq!(variables.get(&name), Some("new"));
            prop_assert_eq!(variables.len(), map.len() + usize::from(!map.contains_key(&name)));
        }
    }
}
