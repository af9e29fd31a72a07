//! Quotas: how much of the cluster a role may use at most, and how much is kept for it (Mesos `QuotaConfig`).
//!
//! Only roles without a parent can have a quota. It applies to the role with all its subroles.
//! What counts is what their tasks use, what their frameworks are offered, and what is reserved for them, whether it is used or
//! not. The roles of apps and jobs without a role of their own are `apps` and `jobs`.

use crate::model::ids::Role;
use crate::model::tasks::resources::{CustomValue, Pool, ResourceName, Scalars};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The quota of a role.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// Other roles get no resources that this role would need to reach these amounts.
    #[serde(default)]
    pub guarantee: Scalars,
    /// What the role may use at most.
    #[serde(default)]
    pub limit: Limit,
}

/// The maximum of each resource; `None`: no maximum.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limit {
    /// CPUs in thousandths.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpus_milli: Option<u64>,
    /// Memory in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mem_bytes: Option<u64>,
    /// Disk space in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_bytes: Option<u64>,
    /// Number of GPUs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpus: Option<u64>,
    /// Custom resources in thousandths.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub custom_milli: BTreeMap<ResourceName, u64>,
}

impl Limit {
    /// The resources that have a maximum, with it.
    pub fn iter(&self) -> impl Iterator<Item = (QuotaResource, u64)> {
        let standard =
            QuotaResource::STANDARD.into_iter().filter_map(|resource| resource.limit_of(self).map(|most| (resource, most)));
        standard.chain(self.custom_milli.iter().map(|(name, most)| (QuotaResource::Custom(name.clone()), *most)))
    }

    /// Whether a role may use these amounts.
    pub fn allows(&self, used: &Scalars) -> bool {
        self.exceeded_by(used).is_none()
    }

    /// The first resource of which `used` has more than the maximum.
    pub fn exceeded_by(&self, used: &Scalars) -> Option<QuotaResource> {
        self.iter().find(|(resource, most)| resource.of(used) > *most).map(|(resource, _)| resource)
    }

    /// Whether it allows more of some resource than `other`.
    pub fn is_above(&self, other: &Limit) -> bool {
        other.iter().any(|(resource, most)| resource.limit_of(self).is_none_or(|own| own > most))
    }

    /// How much more a role may use that has `used` already.
    #[must_use]
    pub fn left(&self, used: &Scalars) -> Limit {
        self.iter().map(|(resource, most)| (resource.clone(), most.saturating_sub(resource.of(used)))).collect()
    }

    /// As much of `amounts` as it allows.
    pub fn cap(&self, amounts: &Scalars) -> Scalars {
        let mut capped = amounts.clone();
        for (resource, most) in self.iter().filter(|(resource, most)| resource.of(amounts) > *most) {
            resource.set(&mut capped, most);
        }
        capped
    }
}

/// Of several maximums of a resource, the lowest one applies.
impl FromIterator<(QuotaResource, u64)> for Limit {
    fn from_iter<I: IntoIterator<Item = (QuotaResource, u64)>>(maximums: I) -> Self {
        let mut limit = Self::default();
        for (resource, most) in maximums {
            let lowest = resource.limit_of(&limit).map_or(most, |before| before.min(most));
            resource.set_limit(&mut limit, Some(lowest));
        }
        limit
    }
}

impl Quota {
    /// The custom resources that have a guarantee or a limit.
    pub fn custom_names(&self) -> BTreeSet<&ResourceName> {
        self.guarantee.custom.iter().map(|(name, _)| name).chain(self.limit.custom_milli.keys()).collect()
    }

    /// Why a role with this quota that has `used` already may not use `more`. `None`: it may.
    pub fn limit_reason(&self, role: &Role, used: &Scalars, more: &Scalars) -> Option<QuotaReason> {
        let resource = self.limit.left(used).exceeded_by(more)?;
        Some(QuotaReason::Limit {
            role: role.clone(),
            used: resource.of(used),
            limit: resource.limit_of(&self.limit)?,
            wanted: resource.of(more),
            resource,
        })
    }
}

/// The unreserved part of some resources. Only this part counts when a task uses it, because reservations count anyway.
pub fn unreserved_part<'a>(pools: impl IntoIterator<Item = (&'a Pool, &'a Scalars)>) -> Scalars {
    Scalars::sum(pools.into_iter().filter(|(pool, _)| pool.is_unreserved()).map(|(_, part)| part))
}

/// Why a role may not use more of a resource now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuotaReason {
    /// It has reached its limit.
    Limit {
        /// The role without a parent that has the limit.
        role: Role,
        /// The resource.
        resource: QuotaResource,
        /// What the role uses, with its subroles.
        used: u64,
        /// The limit.
        limit: u64,
        /// What is needed in addition.
        wanted: u64,
    },
    /// What is free is kept for another role, which uses less than it is guaranteed.
    Guarantee {
        /// The other role.
        role: Role,
        /// The resource.
        resource: QuotaResource,
        /// What the other role uses, with its subroles.
        used: u64,
        /// What it is guaranteed.
        guarantee: u64,
    },
}

/// For people: `role jobs has reached its quota: it uses 10 of 10 CPUs`.
impl fmt::Display for QuotaReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Limit { role, resource, used, limit, wanted } => {
                let (used_text, limit_text) = (resource.number(*used), resource.number(*limit));
                write!(f, "role {role} has reached its quota: it uses {used_text} of {limit_text} {}", resource.unit())?;
                if used < limit { write!(f, ", and the task needs {}", resource.number(*wanted)) } else { Ok(()) }
            }
            Self::Guarantee { role, resource, used, guarantee } => {
                let (used, guarantee) = (resource.number(*used), resource.number(*guarantee));
                let unit = resource.unit();
                write!(f, "what is free is kept for role {role}, which uses {used} of its guaranteed {guarantee} {unit}")
            }
        }
    }
}

/// A resource that a quota can guarantee and limit.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaResource {
    /// CPUs in thousandths.
    Cpus,
    /// Memory in bytes.
    Mem,
    /// Disk space in bytes.
    Disk,
    /// Number of GPUs.
    Gpus,
    /// A custom resource that is a number, in thousandths.
    Custom(ResourceName),
}

impl QuotaResource {
    /// Those that every agent has.
    pub const STANDARD: [Self; 4] = [Self::Cpus, Self::Mem, Self::Disk, Self::Gpus];

    /// The resource with a name of Mesos.
    ///
    /// # Errors
    /// What the name must be.
    pub fn parse(name: &str) -> Result<Self, String> {
        let standard = Self::STANDARD.into_iter().find(|resource| resource.name() == name);
        standard.map_or_else(|| ResourceName::parse(name).map(Self::Custom), Ok)
    }

    /// The resources of which there is something in `amounts`, with their amounts.
    pub fn all_in(amounts: &Scalars) -> impl Iterator<Item = (Self, u64)> {
        let standard = Self::STANDARD.into_iter().map(|resource| (resource.clone(), resource.of(amounts)));
        let custom = amounts.custom.numbers().map(|(name, milli)| (Self::Custom(name.clone()), milli));
        standard.filter(|(_, amount)| *amount > 0).chain(custom)
    }

    /// Its name in Mesos.
    pub fn name(&self) -> &str {
        match self {
            Self::Cpus => "cpus",
            Self::Mem => "mem",
            Self::Disk => "disk",
            Self::Gpus => "gpus",
            Self::Custom(name) => name.as_str(),
        }
    }

    /// Its amount.
    pub fn of(&self, amounts: &Scalars) -> u64 {
        match self {
            Self::Cpus => amounts.cpus_milli,
            Self::Mem => amounts.mem_bytes,
            Self::Disk => amounts.disk_bytes,
            Self::Gpus => amounts.gpus,
            Self::Custom(name) => amounts.custom.milli(name),
        }
    }

    /// Sets its amount.
    pub fn set(&self, amounts: &mut Scalars, amount: u64) {
        match self {
            Self::Cpus => amounts.cpus_milli = amount,
            Self::Mem => amounts.mem_bytes = amount,
            Self::Disk => amounts.disk_bytes = amount,
            Self::Gpus => amounts.gpus = amount,
            Self::Custom(name) => amounts.custom.set(name, CustomValue::Milli(amount)),
        }
    }

    /// Its limit; `None`: it has none.
    pub fn limit_of(&self, limit: &Limit) -> Option<u64> {
        match self {
            Self::Cpus => limit.cpus_milli,
            Self::Mem => limit.mem_bytes,
            Self::Disk => limit.disk_bytes,
            Self::Gpus => limit.gpus,
            Self::Custom(name) => limit.custom_milli.get(name).copied(),
        }
    }

    /// Sets its limit.
    pub fn set_limit(&self, limit: &mut Limit, amount: Option<u64>) {
        match (self, amount) {
            (Self::Cpus, _) => limit.cpus_milli = amount,
            (Self::Mem, _) => limit.mem_bytes = amount,
            (Self::Disk, _) => limit.disk_bytes = amount,
            (Self::Gpus, _) => limit.gpus = amount,
            (Self::Custom(name), Some(milli)) => _ = limit.custom_milli.insert(name.clone(), milli),
            (Self::Custom(name), None) => _ = limit.custom_milli.remove(name),
        }
    }

    /// An amount as text: `2.5`, `512 MiB`.
    pub fn text(&self, amount: u64) -> String {
        let number = self.number(amount);
        if matches!(&self, Self::Mem | Self::Disk) { format!("{number} MiB") } else { number }
    }

    /// An amount without its unit.
    fn number(&self, amount: u64) -> String {
        match self {
            Self::Cpus | Self::Custom(_) => (amount as f64 / 1000.0).to_string(),
            Self::Mem | Self::Disk => (amount >> 20).to_string(),
            Self::Gpus => amount.to_string(),
        }
    }

    fn unit(&self) -> &str {
        match self {
            Self::Cpus => "CPUs",
            Self::Mem => "MiB of memory",
            Self::Disk => "MiB of disk space",
            Self::Gpus => "GPUs",
            Self::Custom(name) => name.as_str(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_name_role_resource_use_and_quota() {
        let limit =
            |resource, used, limit, wanted| QuotaReason::Limit { role: Role::new("jobs"), resource, used, limit, wanted };
        let role = Role::new("db");
        for (reason, text) in [
            (limit(QuotaResource::Cpus, 10_000, 10_000, 500), "role jobs has reached its quota: it uses 10 of 10 CPUs"),
            (
                limit(QuotaResource::Cpus, 9500, 10_000, 1000),
                "role jobs has reached its quota: it uses 9.5 of 10 CPUs, and the task needs 1",
            ),
            (
                limit(QuotaResource::Mem, 3 << 20, 2 << 20, 1 << 20),
                "role jobs has reached its quota: it uses 3 of 2 MiB of memory",
            ),
            (
                QuotaReason::Guarantee { role, resource: QuotaResource::Gpus, used: 1, guarantee: 4 },
                "what is free is kept for role db, which uses 1 of its guaranteed 4 GPUs",
            ),
        ] {
            assert_eq!(reason.to_string(), text);
        }
    }

    #[test]
    fn only_resources_that_are_needed_can_exceed_a_limit() {
        let amounts = |cpus_milli, mem_bytes| Scalars { cpus_milli, mem_bytes, ..Scalars::default() };
        let limit = Limit { cpus_milli: Some(1000), mem_bytes: Some(10), ..Limit::default() };
        for (used, more, exceeded) in [
            (amounts(500, 0), amounts(500, 10), None),
            (amounts(500, 0), amounts(501, 11), Some(QuotaResource::Cpus)),
            (amounts(2000, 0), amounts(0, 10), None),
            (amounts(2000, 1), amounts(0, 10), Some(QuotaResource::Mem)),
            (amounts(0, 0), Scalars { gpus: u64::MAX, ..Scalars::default() }, None),
        ] {
            assert_eq!(limit.left(&used).exceeded_by(&more), exceeded, "{used:?} and {more:?}");
        }
    }
}
