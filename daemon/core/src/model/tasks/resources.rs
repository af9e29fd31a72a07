//! Resources with exact arithmetic: CPUs in thousandths, memory and disk in bytes, ports as ranges. Only the APIs use
//! floating-point numbers.

mod custom;
mod ports;

pub use custom::{CUSTOM_RESOURCES_MAX, CustomResources, CustomValue, ResourceName};
pub use ports::Ports;

use crate::model::ids::Role;
use litemap::LiteMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Amounts of all resources except ports. They are scalars, except for custom resources that are ranges or sets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scalars {
    /// CPUs in thousandths.
    pub cpus_milli: u64,
    /// Memory in bytes.
    pub mem_bytes: u64,
    /// Disk space in bytes.
    pub disk_bytes: u64,
    /// Number of GPUs.
    pub gpus: u64,
    /// Resources that operators define.
    #[serde(default, skip_serializing_if = "CustomResources::is_empty")]
    pub custom: CustomResources,
}

impl Scalars {
    /// No resources.
    pub const ZERO: Self = Self { cpus_milli: 0, mem_bytes: 0, disk_bytes: 0, gpus: 0, custom: CustomResources::NONE };

    /// The sum of resources that may be on different agents, so without the ranges and sets of custom resources.
    pub fn sum<'a>(parts: impl IntoIterator<Item = &'a Scalars>) -> Scalars {
        let mut sum = Self::ZERO;
        for part in parts {
            sum.cpus_milli = sum.cpus_milli.saturating_add(part.cpus_milli);
            sum.mem_bytes = sum.mem_bytes.saturating_add(part.mem_bytes);
            sum.disk_bytes = sum.disk_bytes.saturating_add(part.disk_bytes);
            sum.gpus = sum.gpus.saturating_add(part.gpus);
            sum.custom.add_numbers(&part.custom);
        }
        sum
    }

    /// The saturating sum.
    #[must_use]
    pub fn plus(&self, other: &Scalars) -> Scalars {
        Scalars {
            cpus_milli: self.cpus_milli.saturating_add(other.cpus_milli),
            mem_bytes: self.mem_bytes.saturating_add(other.mem_bytes),
            disk_bytes: self.disk_bytes.saturating_add(other.disk_bytes),
            gpus: self.gpus.saturating_add(other.gpus),
            custom: self.custom.plus(&other.custom),
        }
    }

    /// The difference, at least zero: an agent that has registered again with fewer resources may use more than it has.
    #[must_use]
    pub fn minus(&self, other: &Scalars) -> Scalars {
        Scalars {
            cpus_milli: self.cpus_milli.saturating_sub(other.cpus_milli),
            mem_bytes: self.mem_bytes.saturating_sub(other.mem_bytes),
            disk_bytes: self.disk_bytes.saturating_sub(other.disk_bytes),
            gpus: self.gpus.saturating_sub(other.gpus),
            custom: self.custom.minus(&other.custom),
        }
    }

    /// The minimum of each resource.
    #[must_use]
    pub fn min(&self, other: &Scalars) -> Scalars {
        Scalars {
            cpus_milli: self.cpus_milli.min(other.cpus_milli),
            mem_bytes: self.mem_bytes.min(other.mem_bytes),
            disk_bytes: self.disk_bytes.min(other.disk_bytes),
            gpus: self.gpus.min(other.gpus),
            custom: self.custom.minus(&self.custom.minus(&other.custom)),
        }
    }

    /// The maximum of each resource.
    #[must_use]
    pub fn max(&self, other: &Scalars) -> Scalars {
        Scalars {
            cpus_milli: self.cpus_milli.max(other.cpus_milli),
            mem_bytes: self.mem_bytes.max(other.mem_bytes),
            disk_bytes: self.disk_bytes.max(other.disk_bytes),
            gpus: self.gpus.max(other.gpus),
            custom: self.custom.plus(&other.custom.minus(&self.custom)),
        }
    }

    /// Whether `wanted` fits into this.
    pub fn contains(&self, wanted: &Scalars) -> bool {
        wanted.cpus_milli <= self.cpus_milli
            && wanted.mem_bytes <= self.mem_bytes
            && wanted.disk_bytes <= self.disk_bytes
            && wanted.gpus <= self.gpus
            && wanted.custom.minus(&self.custom).is_empty()
    }

    /// Whether all amounts are zero.
    pub fn is_zero(&self) -> bool {
        *self == Scalars::default()
    }
}

/// Serializes a map as a map. `LiteMap` itself writes an empty one as a list, which earlier releases cannot read.
fn as_map<K: Serialize, V: Serialize, S: Serializer>(map: &LiteMap<K, V>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(map.iter())
}

/// A part of an agent's resources, by who may use it: the unreserved resources, a static or dynamic reservation, or a
/// persistent volume.
///
/// Its text is `*`, `eng` for the static reservation of a role, `eng 3` for the dynamic [reservation](crate::model::frameworks::reservation) with
/// this number, and `eng 3 data` for its volume `data`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pool {
    role: Role,
    /// The number of a dynamic reservation.
    reservation: Option<u32>,
    /// The persistence id of a volume.
    volume: Option<Arc<str>>,
}

impl Pool {
    /// The unreserved resources.
    pub fn unreserved() -> Self {
        Self::of_role(Role::any())
    }

    /// The static reservation of a role: the one in the agent's configuration.
    pub fn of_role(role: Role) -> Self {
        Self { role, reservation: None, volume: None }
    }

    /// A dynamic reservation, without its volumes.
    pub fn reserved(role: Role, number: u32) -> Self {
        Self { role, reservation: Some(number), volume: None }
    }

    /// A volume of a dynamic reservation.
    pub fn volume(role: Role, number: u32, id: &str) -> Self {
        Self { role, reservation: Some(number), volume: Some(id.into()) }
    }

    /// The role that may use it, with its subroles; `*` if it is unreserved.
    pub fn role(&self) -> &Role {
        &self.role
    }

    /// Whether every role may use it.
    pub fn is_unreserved(&self) -> bool {
        self.role.is_any()
    }

    /// The number of the dynamic reservation that it belongs to.
    pub fn reservation(&self) -> Option<u32> {
        self.reservation
    }

    /// The persistence id, if it is a volume.
    pub fn volume_id(&self) -> Option<&str> {
        self.volume.as_deref()
    }

    /// Whether `role` may use it.
    fn belongs_to(&self, role: &Role) -> bool {
        self.is_unreserved() || role.is_within(&self.role)
    }

    /// Whether a task of `role` may use it without naming it.
    fn is_usable_by(&self, role: &Role) -> bool {
        self.volume.is_none() && self.belongs_to(role)
    }

    fn parse(text: &str) -> Self {
        if text == Role::any().as_str() {
            return Self::unreserved();
        }
        let mut parts = text.splitn(3, ' ');
        let role = parts.next().unwrap_or_default();
        match (parts.next().and_then(|number| number.parse().ok()), parts.next()) {
            (Some(number), Some(id)) => Self::volume(Role::new(role), number, id),
            (Some(number), None) => Self::reserved(Role::new(role), number),
            (None, _) => Self::of_role(Role::new(text)),
        }
    }
}

impl fmt::Display for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.role)?;
        self.reservation.iter().try_for_each(|number| write!(f, " {number}"))?;
        self.volume.iter().try_for_each(|id| write!(f, " {id}"))
    }
}

impl Serialize for Pool {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.reservation {
            None => serializer.serialize_str(self.role.as_str()),
            Some(_) => serializer.collect_str(self),
        }
    }
}

impl<'de> Deserialize<'de> for Pool {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| Self::parse(&text))
    }
}

/// The total or free resources of an agent by pool. Nearly all agents have only unreserved ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pools {
    /// Scalar resources by pool.
    #[serde(serialize_with = "as_map")]
    pub scalars: LiteMap<Pool, Scalars>,
    /// Ports by pool.
    #[serde(serialize_with = "as_map")]
    pub ports: LiteMap<Pool, Ports>,
    /// Further ports, which only apps on the cluster network get, and only by their number. No offer has them.
    #[serde(default, skip_serializing_if = "Ports::is_empty")]
    pub ports_on_request: Ports,
}

impl Pools {
    /// The sum of all pools, without the ranges and sets of custom resources.
    pub fn total(&self) -> Scalars {
        Scalars::sum(self.scalars.values())
    }

    /// The custom resources of all pools, with their ranges and sets.
    pub fn custom(&self) -> CustomResources {
        self.scalars.values().fold(CustomResources::NONE, |sum, part| sum.plus(&part.custom))
    }

    /// Whether there are no resources.
    pub fn is_empty(&self) -> bool {
        self.scalars.values().all(Scalars::is_zero) && self.ports.values().all(Ports::is_empty)
    }

    /// The resources by the role that they are reserved for, with all its reservations and volumes. `*`: the unreserved ones.
    pub fn by_role(&self) -> BTreeMap<Role, (Scalars, Ports)> {
        let mut by_role: BTreeMap<Role, (Scalars, Ports)> = BTreeMap::new();
        for (pool, part) in &self.scalars {
            let (scalars, _) = by_role.entry(pool.role().clone()).or_default();
            *scalars = scalars.plus(part);
        }
        for (pool, part) in &self.ports {
            let (_, ports) = by_role.entry(pool.role().clone()).or_default();
            *ports = ports.plus(part);
        }
        by_role
    }

    /// The scalar resources that tasks of `role` may use without naming them: those that are reserved for it or for a role that
    /// contains it, and the unreserved ones.
    pub fn usable_by(&self, role: &Role) -> Scalars {
        let usable = self.scalars.iter().filter(|(pool, _)| pool.is_usable_by(role));
        usable.fold(Scalars::default(), |sum, (_, part)| sum.plus(part))
    }

    /// The ports that tasks of `role` may use.
    fn ports_usable_by(&self, role: &Role) -> impl Iterator<Item = &Ports> {
        self.ports
            .iter()
            .filter(move |(pool, _)| pool.is_usable_by(role))
            .map(|(_, ports)| ports)
            .chain([&self.ports_on_request])
    }

    /// The resources that are offered to a framework of `role`: those that it may use, and the volumes of these reservations.
    pub fn offered_to(&self, role: &Role) -> Cow<'_, Pools> {
        self.only(|pool| pool.belongs_to(role))
    }

    /// The resources of some pools. Only copied if there are others.
    pub fn only(&self, is_included: impl Fn(&Pool) -> bool) -> Cow<'_, Pools> {
        if self.scalars.keys().chain(self.ports.keys()).all(&is_included) {
            return Cow::Borrowed(self);
        }
        Cow::Owned(self.copy_of(&is_included))
    }

    fn copy_of(&self, is_included: &dyn Fn(&Pool) -> bool) -> Pools {
        let mut pools = self.clone();
        pools.scalars.retain(|pool, _| is_included(pool));
        pools.ports.retain(|pool, _| is_included(pool));
        pools
    }

    /// What a task of `role` gets that needs `wanted` and `ports`: first what is reserved for the role, then what is reserved
    /// for roles that contain it, the innermost first, then unreserved resources. `None` if they do not fit.
    pub fn allocate(&self, role: &Role, wanted: &Scalars, ports: &[u16]) -> Option<Allocation> {
        self.allocate_from(self.reserved().chain(self.unreserved()), role, wanted, ports)
    }

    /// Like [`Pools::allocate`], but with the unreserved resources first. Frameworks that name no reservation expect these.
    pub fn allocate_unreserved_first(&self, role: &Role, wanted: &Scalars, ports: &[u16]) -> Option<Allocation> {
        self.allocate_from(self.unreserved().chain(self.reserved()), role, wanted, ports)
    }

    /// The reserved scalar resources. A role comes before those that contain it.
    fn reserved(&self) -> impl Iterator<Item = (&Pool, &Scalars)> {
        // The pools are sorted by the names of their roles.
        self.scalars.iter().rev().filter(|(pool, _)| !pool.is_unreserved())
    }

    fn unreserved(&self) -> impl Iterator<Item = (&Pool, &Scalars)> {
        self.scalars.iter().filter(|(pool, _)| pool.is_unreserved())
    }

    fn allocate_from<'a>(
        &self,
        pools: impl Iterator<Item = (&'a Pool, &'a Scalars)>,
        role: &Role,
        wanted: &Scalars,
        ports: &[u16],
    ) -> Option<Allocation> {
        if !self.usable_by(role).contains(wanted) {
            return None;
        }
        let is_usable = |port: &u16| self.ports_usable_by(role).any(|ports| ports.contains(*port));
        if !ports.iter().all(is_usable) {
            return None;
        }
        let mut allocation = Allocation { scalars: LiteMap::with_capacity(1), ports: ports.to_vec() };
        let mut rest = wanted.clone();
        for (pool, free) in pools.filter(|(pool, _)| pool.is_usable_by(role)) {
            let part = rest.min(free);
            if !part.is_zero() {
                rest = rest.minus(&part);
                allocation.scalars.insert(pool.clone(), part);
            }
        }
        Some(allocation)
    }

    /// Whether these contain all resources of `other`, each in the same pool.
    pub fn contains(&self, other: &Pools) -> bool {
        let has_scalars = |(pool, part): (&Pool, &Scalars)| match self.scalars.get(pool) {
            Some(own) => own.contains(part),
            None => part.is_zero(),
        };
        let has_ports = |(pool, ports): (&Pool, &Ports)| match self.ports.get(pool) {
            Some(own) => ports.minus(own).is_empty(),
            None => ports.is_empty(),
        };
        other.scalars.iter().all(has_scalars) && other.ports.iter().all(has_ports)
    }

    /// Adds the resources of `other`.
    pub fn add(&mut self, other: &Pools) {
        self.ports_on_request = self.ports_on_request.plus(&other.ports_on_request);
        for (pool, part) in &other.scalars {
            let sum = self.scalars.get(pool).unwrap_or(&Scalars::ZERO).plus(part);
            self.scalars.insert(pool.clone(), sum);
        }
        for (pool, ports) in &other.ports {
            let sum = self.ports.get(pool).map_or_else(|| ports.clone(), |before| before.plus(ports));
            self.ports.insert(pool.clone(), sum);
        }
    }

    /// Subtracts the resources of `other`; the rest is at least zero.
    pub fn remove(&mut self, other: &Pools) {
        self.ports_on_request = self.ports_on_request.minus(&other.ports_on_request);
        for (pool, part) in &other.scalars {
            if let Some(free) = self.scalars.get_mut(pool) {
                *free = free.minus(part);
            }
        }
        for (pool, ports) in &other.ports {
            if let Some(free) = self.ports.get_mut(pool) {
                *free = free.minus(ports);
            }
        }
    }

    /// Moves resources to another pool, as many of them as `from` has. Does nothing if `from` does not exist.
    pub(crate) fn transfer(&mut self, from: &Pool, to: &Pool, scalars: &Scalars, ports: &Ports) {
        if let Some(source) = self.scalars.get_mut(from) {
            let part = scalars.min(source);
            *source = source.minus(&part);
            let sum = self.scalars.get(to).unwrap_or(&Scalars::ZERO).plus(&part);
            self.scalars.insert(to.clone(), sum);
        }
        if let Some(source) = self.ports.get_mut(from).filter(|_| !ports.is_empty()) {
            let rest = source.minus(ports);
            let part = std::mem::replace(source, rest.clone()).minus(&rest);
            let sum = self.ports.get(to).map_or_else(|| part.clone(), |before| before.plus(&part));
            self.ports.insert(to.clone(), sum);
        }
    }

    /// Number of ports of all pools.
    pub fn port_count(&self) -> usize {
        self.ports.values().map(Ports::len).sum()
    }

    /// Subtracts the allocation of an existing task without checking whether it fits. Returns what was missing.
    pub fn subtract(&mut self, allocation: &Allocation) -> Scalars {
        let mut missing = Scalars::default();
        for (pool, part) in &allocation.scalars {
            let free = self.scalars.get_mut(pool);
            missing = missing.plus(&free.as_deref().map_or_else(|| part.clone(), |free| part.minus(free)));
            if let Some(free) = free {
                *free = free.minus(part);
            }
        }
        for pool in self.ports.iter_mut().map(|(_, ports)| ports).chain([&mut self.ports_on_request]) {
            allocation.ports.iter().for_each(|port| pool.remove(*port));
        }
        missing
    }

    /// Subtracts an amount, whichever pools have it.
    pub(crate) fn reduce(&mut self, amount: Scalars) {
        let mut rest = amount;
        for (_, free) in self.scalars.iter_mut() {
            let part = rest.min(free);
            *free = free.minus(&part);
            rest = rest.minus(&part);
        }
    }
}

/// The resources that a task uses, by their pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Allocation {
    /// Scalar resources by pool.
    #[serde(serialize_with = "as_map")]
    pub scalars: LiteMap<Pool, Scalars>,
    /// Host ports in the order of the task's port definitions.
    pub ports: Vec<u16>,
}

impl Allocation {
    /// The scalar resources that it has in addition to those of `other`, by pool.
    pub(crate) fn beyond(&self, other: &Self) -> Self {
        let mut scalars = self.scalars.clone();
        scalars.iter_mut().for_each(|(pool, part)| *part = part.minus(other.scalars.get(pool).unwrap_or(&Scalars::ZERO)));
        scalars.retain(|_, part| !part.is_zero());
        Self { scalars, ports: Vec::new() }
    }

    /// The sum of all pools, without the ranges and sets of custom resources.
    pub fn total(&self) -> Scalars {
        Scalars::sum(self.scalars.values())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scalars(cpus_milli: u64, mem_bytes: u64) -> Scalars {
        Scalars { cpus_milli, mem_bytes, ..Scalars::default() }
    }

    #[test]
    fn empty_pools_are_written_as_in_earlier_releases() {
        let json = r#"{"scalars":{},"ports":{}}"#;
        assert_eq!(serde_json::to_string(&Pools::default()).unwrap(), json);
        assert_eq!(serde_json::from_str::<Pools>(json).unwrap(), Pools::default());
        assert_eq!(serde_json::to_string(&Allocation::default()).unwrap(), r#"{"scalars":{},"ports":[]}"#);
    }

    #[test]
    fn pools_have_the_text_of_earlier_releases_and_dynamic_ones_their_own() {
        let eng = Role::new("eng/web");
        for (pool, text) in [
            (Pool::unreserved(), "*"),
            (Pool::of_role(eng.clone()), "eng/web"),
            (Pool::reserved(eng.clone(), 3), "eng/web 3"),
            (Pool::volume(eng.clone(), 3, "my data 4"), "eng/web 3 my data 4"),
            (Pool::of_role(Role::new("an old name")), "an old name"),
        ] {
            assert_eq!((serde_json::to_value(&pool).unwrap(), pool.to_string()), (text.into(), text.to_owned()));
            assert_eq!(serde_json::from_value::<Pool>(text.into()).unwrap(), pool);
        }
    }

    #[test]
    fn reservations_are_used_before_unreserved_resources() {
        let (eng, web) = (Role::new("eng"), Role::new("eng/web"));
        let volume = Pool::volume(web.clone(), 1, "data");
        let mut pools = Pools {
            scalars: [
                (Pool::unreserved(), scalars(1000, 100)),
                (Pool::of_role(eng.clone()), scalars(500, 50)),
                (Pool::reserved(web.clone(), 1), scalars(100, 0)),
                (volume.clone(), scalars(9000, 0)),
            ]
            .into_iter()
            .collect(),
            ports: [(Pool::unreserved(), Ports::from_ranges([(31000, 31001)]))].into_iter().collect(),
            ..Pools::default()
        };
        let used = |role: &str, cpus_milli| -> Option<Vec<(String, u64)>> {
            let taken = pools.allocate(&Role::new(role), &scalars(cpus_milli, 0), &[])?;
            Some(taken.scalars.iter().map(|(pool, part)| (pool.to_string(), part.cpus_milli)).collect())
        };
        let parts = |parts: &[(&str, u64)]| -> Option<Vec<(String, u64)>> {
            Some(parts.iter().map(|(pool, part)| ((*pool).to_owned(), *part)).collect())
        };
        for (role, cpus_milli, expected) in [
            ("ops", 1000, parts(&[("*", 1000)])),
            ("ops", 1001, None),
            ("engine", 1001, None),
            ("*", 1001, None),
            ("eng", 1400, parts(&[("*", 900), ("eng", 500)])),
            ("eng", 1501, None),
            ("eng/web", 90, parts(&[("eng/web 1", 90)])),
            ("eng/web", 1500, parts(&[("*", 900), ("eng", 500), ("eng/web 1", 100)])),
            ("eng/web/a", 1600, parts(&[("*", 1000), ("eng", 500), ("eng/web 1", 100)])),
            ("eng/web", 1601, None),
        ] {
            assert_eq!(used(role, cpus_milli), expected, "{role} {cpus_milli}");
        }
        let common = pools.allocate_unreserved_first(&eng, &scalars(1100, 0), &[]).unwrap();
        assert_eq!(common.scalars[&Pool::unreserved()].cpus_milli, 1000);

        assert!(pools.offered_to(&web).scalars.contains_key(&volume) && !pools.offered_to(&eng).scalars.contains_key(&volume));
        let taken = pools.allocate(&eng, &scalars(700, 10), &[31001]).expect("it fits");
        assert_eq!(pools.subtract(&taken), Scalars::default());
        assert_eq!(pools.usable_by(&eng), scalars(800, 140));
        assert_eq!(pools.allocate(&eng, &scalars(0, 0), &[31001]), None, "the port is gone");
        assert_eq!(pools.subtract(&taken), scalars(500, 0), "the reservation is used up");
    }

    #[test]
    fn resources_move_between_pools() {
        let (from, to) = (Pool::unreserved(), Pool::reserved(Role::new("eng"), 1));
        let ports = |low, high| Ports::from_ranges([(low, high)]);
        let mut pools = Pools {
            scalars: [(from.clone(), scalars(1000, 100))].into_iter().collect(),
            ports: [(from.clone(), ports(1, 9))].into_iter().collect(),
            ..Pools::default()
        };
        let before = pools.clone();
        pools.transfer(&from, &to, &scalars(400, 200), &ports(8, 12));
        assert_eq!((pools.scalars[&from].clone(), pools.scalars[&to].clone()), (scalars(600, 0), scalars(400, 100)));
        assert_eq!((&pools.ports[&from], &pools.ports[&to]), (&ports(1, 7), &ports(8, 9)));
        pools.transfer(&to, &from, &scalars(400, 100), &ports(8, 9));
        assert!(pools.contains(&before) && before.contains(&pools));
        pools.reduce(scalars(300, 0));
        assert!(!pools.contains(&before) && pools.total() == scalars(700, 100));
    }
}
