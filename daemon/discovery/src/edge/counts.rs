//! Counts the requests of canaries, for `rollout.maxErrors`.
//!
//! HAProxy's counters belong to a server of one worker. They include the earlier instances of that server, and start again at a reload.
//! So only the differences between two readings are added up.

use crate::servers::{Counters, ServerId};
use crate::worker::Worker;
use drover_core::decide::services::{COUNTED_MAX, Services, Target};
use drover_core::model::apps::rollout::Requests;
use drover_core::model::ids::TaskId;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use tracing::debug;

#[derive(Default)]
pub(super) struct Counts {
    pub(super) totals: BTreeMap<TaskId, Requests>,
    /// The last readings, by the worker's process id.
    last: HashMap<(u32, ServerId, TaskId), Counters>,
}

impl Counts {
    /// Adds the requests since the last call. Sends no command to HAProxy while no instance is counted.
    pub(super) async fn update(&mut self, services: &Services, workers: &BTreeMap<u32, Worker>) {
        let counted = counted(services);
        let (addresses, tasks): (BTreeSet<SocketAddr>, BTreeSet<&TaskId>) =
            counted.iter().map(|(at, task)| (*at, *task)).unzip();
        self.totals.retain(|task, _| tasks.contains(task));
        self.totals.values_mut().for_each(|total| total.down = false);
        self.last.retain(|(pid, _, task), _| workers.contains_key(pid) && tasks.contains(task));
        for (pid, worker) in workers {
            let servers = worker.statistics(&addresses).await.unwrap_or_else(|error| {
                debug!("cannot read the counters of HAProxy's worker {pid}, ignoring: {error}");
                Vec::new()
            });
            for (statistics, server, address) in servers {
                let Some(now) = statistics.http else { continue };
                let task: &TaskId = counted[&address];
                let before = self.last.insert((*pid, server, task.clone()), now).unwrap_or(now);
                let total = self.totals.entry(task.clone()).or_default();
                *total = total.plus(now.since(before));
            }
        }
    }
}

/// The counted instances, by each address to which a route or a service port leads.
fn counted(services: &Services) -> BTreeMap<SocketAddr, &TaskId> {
    let mut counted = BTreeMap::new();
    let all = services.apps.values().flat_map(|service| service.instances.iter().map(move |one| (&service.definition, one)));
    for (definition, (task, instance)) in all.filter(|(_, (_, instance))| instance.is_counted).take(COUNTED_MAX) {
        let ports = (0..definition.ports.len()).map(|index| (Target::Declared(index), false));
        for (target, is_route) in ports.chain(definition.routes.iter().map(|route| (route.target, true))) {
            counted
                .extend(instance.socket_for_edge(target, is_route, services.subnet.is_some()).map(|address| (address, task)));
        }
    }
    counted
}
