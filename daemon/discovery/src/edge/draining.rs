//! The addresses at which draining and fenced instances may still have connections.

use crate::render::routes_prefix;
use crate::worker::Worker;
use drover_core::decide::services::{ServiceInstance, Services};
use drover_core::model::ids::TaskId;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};

/// Draining instances with all their addresses.
pub(super) fn draining(services: &Services, workers: &BTreeMap<u32, Worker>) -> BTreeMap<TaskId, BTreeSet<SocketAddr>> {
    addresses(services, workers, ServiceInstance::is_leaving_edges)
}

/// All addresses of [fenced](ServiceInstance::is_fenced) instances.
pub(super) fn fenced(services: &Services, workers: &BTreeMap<u32, Worker>) -> BTreeSet<SocketAddr> {
    addresses(services, workers, |instance| instance.is_fenced).into_values().flatten().collect()
}

/// A route may lead to any port, and the services no longer name it once the route or its app is removed. So the servers of the
/// `workers` count too: all at an instance's address on the cluster network, or those of its app's routes at its node's address.
fn addresses(
    services: &Services,
    workers: &BTreeMap<u32, Worker>,
    is_wanted: fn(&ServiceInstance) -> bool,
) -> BTreeMap<TaskId, BTreeSet<SocketAddr>> {
    let mut all = BTreeMap::new();
    let mut by_address: HashMap<IpAddr, Vec<(&TaskId, String)>> = HashMap::new();
    for (app, service) in &services.apps {
        for (task, instance) in service.instances.iter().filter(|(_, instance)| is_wanted(instance)) {
            let published = instance.ports.iter().map(|port| SocketAddr::new(instance.address, *port));
            let routed = instance.sockets_for_edge(&service.definition, false);
            all.insert(task.clone(), published.chain(routed).collect::<BTreeSet<_>>());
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
            all.entry((*task).clone()).or_default().insert(address);
        }
    }
    all
}
