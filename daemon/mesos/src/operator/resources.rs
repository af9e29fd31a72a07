//! Amounts of resources, as an object and as the list of Mesos' `Resource`.

use crate::convert;
use crate::messages::{Resource, Scalar, ValueType};
use drover_api::v2::Decimal;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::frameworks::reservation::reservations_of;
use drover_core::model::ids::Role;
use drover_core::model::tasks::resources::{Allocation, CustomValue, Pool, Pools, Ports, ResourceName, Scalars};
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeMap;

/// Amounts by name. Memory and disk are in MiB.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Resources {
    cpus: Decimal,
    gpus: u64,
    mem: Decimal,
    disk: Decimal,
    /// `[31000-31005, 31010-31010]`.
    #[serde(skip_serializing_if = "Option::is_none")]
    ports: Option<String>,
    #[serde(flatten)]
    custom: BTreeMap<ResourceName, CustomAmount>,
}

#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
enum CustomAmount {
    Number(Decimal),
    /// `[1-4]` or `{a, b}`.
    Text(String),
}

impl Resources {
    pub(super) fn new(scalars: Scalars, ports: &Ports) -> Self {
        let ranges: Vec<String> = ports.ranges().iter().map(|(low, high)| format!("{low}-{high}")).collect_vec();
        let amount = |value: &CustomValue| match value {
            CustomValue::Milli(milli) => CustomAmount::Number(Decimal::milli(*milli)),
            other => CustomAmount::Text(other.to_string()),
        };
        Self {
            cpus: Decimal::milli(scalars.cpus_milli),
            gpus: scalars.gpus,
            mem: Decimal::mebibytes(scalars.mem_bytes),
            disk: Decimal::mebibytes(scalars.disk_bytes),
            ports: (!ranges.is_empty()).then(|| format!("[{}]", ranges.join(", "))),
            custom: scalars.custom.iter().map(|(name, value)| (name.clone(), amount(value))).collect(),
        }
    }

    /// What is allocated to a task.
    pub(super) fn of_task(allocation: &Allocation) -> Self {
        let all = allocation.scalars.values().fold(Scalars::ZERO, |sum, part| sum.plus(part));
        Self::new(all, &Ports::from_ranges(allocation.ports.iter().map(|port| (*port, *port))))
    }

    /// The resources that are reserved for `role`, or the unreserved ones for `*`.
    pub(super) fn of_role(pools: &Pools, role: &Role) -> Self {
        Self::from(&*pools.only(|pool| pool.role() == role))
    }
}

impl From<Scalars> for Resources {
    fn from(scalars: Scalars) -> Self {
        Self::new(scalars, &Ports::default())
    }
}

/// The sum of all pools.
impl From<&Pools> for Resources {
    fn from(pools: &Pools) -> Self {
        let ports = pools.ports.values().flat_map(|ports| ports.ranges().iter().copied());
        Self::new(Scalars { custom: pools.custom(), ..pools.total() }, &Ports::from_ranges(ports))
    }
}

/// Resources of an agent as a list. Mesos' older format names the role of a reservation in `role`. What is reserved more than
/// once has the newer one, because the older one cannot show it. `allocated_to`: the role that uses them.
pub(super) fn list(pools: &Pools, agent: &Agent, allocated_to: Option<&Role>) -> Vec<Resource> {
    let is_refined = |pool: &Pool| reservations_of(agent, pool).is_some_and(|reservations| reservations.len() > 1);
    let mut resources = convert::resources(pools, agent, false, allocated_to);
    if pools.scalars.keys().chain(pools.ports.keys()).any(is_refined) {
        resources.extend(convert::resources(&pools.only(is_refined), agent, true, allocated_to));
    }
    resources
}

/// What is allocated to a task of `role`, as a list. Ports have no reservation, because drover does not remember from which one
/// they are.
pub(super) fn list_allocation(allocation: &Allocation, agent: &Agent, role: &Role) -> Vec<Resource> {
    let ports = Ports::from_ranges(allocation.ports.iter().map(|port| (*port, *port)));
    let pools = Pools {
        scalars: allocation.scalars.clone(),
        ports: [(Pool::unreserved(), ports)].into_iter().collect(),
        ..Pools::default()
    };
    list(&pools, agent, Some(role))
}

/// Amounts on several agents as a list. Ports and reservations are left out, because each agent has its own.
pub(super) fn list_total(total: Scalars) -> Vec<Resource> {
    let mebibytes = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    let amounts = [
        ("cpus", total.cpus_milli as f64 / 1000.0),
        ("mem", mebibytes(total.mem_bytes)),
        ("disk", mebibytes(total.disk_bytes)),
        ("gpus", total.gpus as f64),
    ];
    let resource = |(name, value): (&str, f64)| Resource {
        name: name.to_owned(),
        r#type: ValueType::Scalar.into(),
        scalar: Some(Scalar { value }),
        role: Some(Role::any().to_string()),
        ..Resource::default()
    };
    let custom = total.custom.numbers().map(|(name, milli)| (name.as_str(), milli as f64 / 1000.0));
    amounts.into_iter().chain(custom).filter(|(_, value)| *value > 0.0).map(resource).collect_vec()
}
