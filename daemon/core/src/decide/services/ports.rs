//! Which port of an earlier definition of an app is a port of the present one. Ports may have been reordered, inserted or
//! removed in between. `change` uses this to keep service ports, and the tracker to find the host ports of old instances.

use crate::model::apps::app::{App, PortDefinition};
use crate::model::tasks::task::{Task, Workload};
use crate::state::AppRecord;
use itertools::Itertools;
use litemap::LiteMap;
use std::collections::{BTreeSet, VecDeque};

/// The name of the port of an app that defines no ports. The user has not chosen it, so it identifies nothing.
const DEFAULT_NAME: &str = "default";

/// For each port of a later definition, the index of the same port in an earlier one. No index occurs twice.
struct Pairs {
    earlier: Vec<Option<usize>>,
    is_taken: Vec<bool>,
}

/// The instance's host ports in the order of the app's present ports, with 0 for those that it lacks.
///
/// A port is identified by its name. A port that lacks a name in one of the two versions is identified by its service port. The
/// only port of an app is always the same one.
pub fn host_ports(record: &AppRecord, task: &Task) -> Vec<u16> {
    match &task.spec.options.network {
        Some(network) => in_present_order(record, task, network.mappings.iter().map(|mapping| mapping.host_port).collect()),
        None => in_present_order(record, task, task.allocation.ports.clone()),
    }
}

/// Reorders `ports`, which has a number for each port of the definition that the instance was launched from.
pub(super) fn in_present_order(record: &AppRecord, task: &Task, ports: Vec<u16>) -> Vec<u16> {
    let now = &record.app.ports;
    let launched_from = match &task.spec.workload {
        // The history drops a version that was only scaled first. The next one has the same ports.
        Workload::App { version, .. } => record.versions.range(*version..).next().map(|(_, app)| &app.ports),
        Workload::Run { .. } | Workload::Framework { .. } => None,
    };
    let Some(pairs) = launched_from.and_then(|before| Pairs::of_instances(before, now)) else { return ports };
    pairs.earlier.into_iter().map(|index| index.and_then(|index| ports.get(index)).copied().unwrap_or(0)).collect()
}

/// For each port of `now`, the index of the port of `before` that [`host_ports`] takes for the same.
pub(super) fn same_ports(before: &App, now: &App) -> Vec<Option<usize>> {
    Pairs::of_instances(&before.ports, &now.ports)
        .map_or_else(|| (0..now.ports.len()).map(Some).collect(), |pairs| pairs.earlier)
}

/// For each port of `requested`, the service port that it has in `current`.
///
/// A port is identified by the first of these that the two have in common: its name, the service port that it requests, its
/// port in the container, its place among the same number of unnamed ports, and its position.
pub(crate) fn kept_service_ports(current: &App, requested: &App) -> Vec<Option<u16>> {
    let (before, now) = (&current.ports, &requested.ports);
    let unnamed =
        |ports: &[PortDefinition]| -> Vec<usize> { (0..ports.len()).filter(|at| ports[*at].name.is_none()).collect_vec() };
    let mut pairs = Pairs::by_name(before, now);
    pairs.add(numbers(before), numbers(now), |_, _| true);
    pairs.add(container_ports(current), container_ports(requested), |_, _| true);
    let (old, new) = (unnamed(before), unnamed(now));
    if old.len() == new.len() {
        pairs.add(old.into_iter().zip(0..), new.into_iter().zip(0..), |_, _| true);
    }
    pairs.add((0..before.len()).zip(0..), (0..now.len()).zip(0..), |_, _| true);
    pairs.earlier.into_iter().map(|index| Some(before[index?].port)).collect()
}

/// A port of `after` that has the service port of one in `before`, but to which no instance of `before` leads: it was renamed.
pub fn renamed_port<'a>(before: &App, after: &'a App) -> Option<&'a PortDefinition> {
    let earlier = Pairs::of_instances(&before.ports, &after.ports)?.earlier;
    let had: BTreeSet<u16> = numbers(&before.ports).map(|(_, port)| port).collect();
    after.ports.iter().zip(earlier).find(|(port, earlier)| earlier.is_none() && had.contains(&port.port)).map(|(port, _)| port)
}

impl Pairs {
    /// `None`: each port has its position.
    fn of_instances(before: &[PortDefinition], now: &[PortDefinition]) -> Option<Self> {
        (before != now && (before.len(), now.len()) != (1, 1)).then(|| {
            let mut pairs = Self::by_name(before, now);
            pairs.add(numbers(before), numbers(now), |old, new| name(&before[old]).is_none() || name(&now[new]).is_none());
            pairs
        })
    }

    fn by_name(before: &[PortDefinition], now: &[PortDefinition]) -> Self {
        fn names(ports: &[PortDefinition]) -> impl Iterator<Item = (usize, &str)> {
            ports.iter().enumerate().filter_map(|(index, port)| Some((index, port.name.as_deref()?)))
        }
        let mut pairs = Self { earlier: vec![None; now.len()], is_taken: vec![false; before.len()] };
        pairs.add(names(before), names(now), |_, _| true);
        pairs
    }

    /// Pairs the remaining ports that have the same key, if `may_pair` allows their indexes. Of several with one key, the first
    /// is paired with the first.
    fn add<K: Ord>(
        &mut self,
        before: impl Iterator<Item = (usize, K)>,
        now: impl Iterator<Item = (usize, K)>,
        may_pair: impl Fn(usize, usize) -> bool,
    ) {
        let mut remaining: LiteMap<K, VecDeque<usize>> = LiteMap::new();
        for (old, key) in before.filter(|(old, _)| !self.is_taken[*old]) {
            remaining.entry(key).or_default().push_back(old);
        }
        for (new, key) in now {
            if self.earlier[new].is_none()
                && let Some(old) = remaining.get_mut(&key).and_then(VecDeque::pop_front).filter(|old| may_pair(*old, new))
            {
                (self.earlier[new], self.is_taken[old]) = (Some(old), true);
            }
        }
    }
}

fn name(port: &PortDefinition) -> Option<&str> {
    port.name.as_deref().filter(|name| *name != DEFAULT_NAME)
}

fn numbers(ports: &[PortDefinition]) -> impl Iterator<Item = (usize, u16)> {
    ports.iter().map(|port| port.port).enumerate().filter(|(_, port)| *port != 0)
}

fn container_ports(app: &App) -> impl Iterator<Item = (usize, (u16, &str))> {
    let mappings = app.mappings().iter().take(app.ports.len());
    mappings.map(|mapping| (mapping.container_port, mapping.protocol.as_str())).enumerate().filter(|(_, (port, _))| *port != 0)
}
