//! The addresses at which draining instances may still have connections.

use crate::render::routes_prefix;
use crate::worker::Worker;
use drover_core::decide::services::Services;
use drover_core::model::ids::TaskId;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};

/// Draining instances with all their addresses.
///
/// A route may lead to any port, and the services no longer name it once the route or its app is removed. So the servers of the
/// `workers` count too: all at an instance's address on the cluster network, or those of its app's routes at its node's address.
pub(super) fn draining(services: &Services, workers: &BTreeMap<u32, Worker>) -> BTreeMap<TaskId, BTreeSet<SocketAddr>> {
    let mut draining = BTreeMap::new();
    let mut by_address: HashMap<IpAddr, Vec<(&TaskId, String)>> = HashMap::new();
    for (app, service) in &services.apps {
        for (task, instance) in service.instances.iter().filter(|(_, instance)| instance.is_leaving_edges()) {
            let published = instance.ports.iter().map(|port| SocketAddr::new(instance.address, *port));
            let routed = instance.sockets_for_edge(&service.definition, false);
            draining.insert(task.clone(), published.chain(routed).collect::<BTreeSet<_>>());
            match instance.cluster_address() {
                Some(address) => by_address.entry(address.into()).or_default().push((task, String::new())),
                // With host ports, other instances of the app may run on the node.
                None if instance.ports.is_empty() => {
                    by_address.entry(instance.address).or_default().push((task, routes_prefix(app.as_str())))
                }
                None => {}
            }
        }
    }
    for (backend, address) in workers.values().filter(|_| !by_address.is_empty()).flat_map(Worker::addresses) {
        for (task, _) in by_address.get(&address.ip()).into_iter().flatten().filter(|(_, prefix)| backend.starts_with(prefix)) {
            draining.entry((*task).clone()).or_default().insert(address);
        }
    }
    draining
}
