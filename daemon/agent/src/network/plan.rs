//! Turns the services and the node's tasks into the plan of its network.
//!
//! The plan states [who may reach whom](Scope::may_reach) with audiences. A task belongs to its zone and to each scope around it. An address
//! is reachable for the zone of its task, and for each scope in `reachableFrom`.

use super::other_nodes::has_other_nodes;
use drover_core::decide::services::{InstanceState, ServiceInstance, ServiceNode, Services, Topic};
use drover_core::model::cluster::network::{self, Scope};
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::model::tasks::container::PortMapping;
use drover_core::model::tasks::task::TaskSpec;
use drover_core::node::unit::{container_name, download_unit_name, slice_of};
use drover_network::{Peer, Plan, Protocol, PublishedPort, Task, Transport};
use drover_systemd::cgroup::group_of_slice;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// The node's tasks that have not terminated.
pub(super) type Tasks = BTreeMap<TaskId, Arc<TaskSpec>>;

/// `None`: the node `own` is not on the network.
///
/// The leader may give the address or a port of an expunged task to another while the first still stops. The task of the `previous` plan
/// keeps them, and the other is left out until then.
pub(super) fn plan(
    services: &Services,
    own: &AgentId,
    tasks: &Tasks,
    task_slice: &str,
    previous: Option<&Plan>,
) -> Option<Plan> {
    let (settings, subnet) = services.network.zip(services.subnet)?;
    let peers = services.nodes.iter().filter(|(id, _)| *id != own).filter_map(|(_, node)| {
        let peer = node.peer.as_ref()?;
        // Only WireGuard passes through a translation of addresses.
        let other = peer.endpoint.filter(|_| settings.transport == network::Transport::Wireguard);
        let port = other.map(|at| at.port()).filter(|port| *port != 0).unwrap_or(settings.port);
        let endpoint = SocketAddr::new(other.map_or(node.address, |at| at.ip()), port);
        Some((peer.subnet, Peer { endpoint, public_key: peer.public_key.clone() }))
    });
    let mut subnets = services.nodes.values().filter_map(|node| Some(node.peer.as_ref()?.subnet)).chain([subnet]);
    let control_group = |slice: &str| group_of_slice(slice).trim_start_matches('/').to_owned();
    let has_other_nodes = has_other_nodes(services);
    let missing = services.topics.iter().filter(|(_, exists)| !**exists).filter_map(|(topic, _)| topic.as_subnet());
    let knows_public_nodes = services.covers(&Topic::nodes()) || services.covers(&Topic::public_nodes());
    let mut plan = Plan {
        range: settings.range,
        subnet,
        transport: match settings.transport {
            network::Transport::Wireguard => Transport::Wireguard { port: settings.port },
            network::Transport::Routes => Transport::Routes,
        },
        mtu: settings.mtu,
        is_behind_nat: services.nodes.get(own).and_then(|node| node.peer.as_ref()?.endpoint).is_some(),
        peers: peers.collect(),
        lost: missing.filter(|_| has_other_nodes).collect(),
        tasks: BTreeMap::new(),
        control_groups: [(control_group(task_slice), BTreeSet::new())].into(),
        reachable: BTreeMap::new(),
        // Until the cluster has reserved it, nodes can have subnets in it.
        app_range: settings.app_range().filter(|range| !subnets.any(|subnet| subnet.overlaps(*range))),
        apps: BTreeMap::new(),
        fenced: BTreeMap::new(),
        is_partial: services.is_partial,
        has_other_nodes,
        public_nodes: public_nodes(services, tasks),
    };
    let is_known = |task: &TaskId| previous.is_some_and(|plan| plan.tasks.contains_key(&container_name(task)));
    let (known, new): (Vec<_>, Vec<_>) =
        tasks.iter().filter(|(_, spec)| spec.step_kind().is_none()).partition(|(task, _)| is_known(task));
    let (mut addresses, mut host_ports) = (BTreeSet::new(), BTreeSet::new());
    for (task, spec) in known.into_iter().chain(new) {
        let audiences = spec.network_scope().audiences();
        plan.reachable.extend(audiences.iter().map(|audience| (audience.clone(), BTreeSet::new())));
        let Some(network) = &spec.options.network else {
            plan.control_groups.entry(control_group(&slice_of(task_slice, &spec.workload))).or_default().extend(audiences);
            continue;
        };
        let ports: Vec<PublishedPort> =
            network.mappings.iter().filter(|mapping| mapping.host_port != 0).flat_map(published).collect_vec();
        let keys = || ports.iter().map(|port| (port.protocol, port.host_port));
        let address = network.address.filter(|address| subnet.task_index(*address).is_some());
        if let Some(address) =
            address.filter(|address| !addresses.contains(address) && !keys().any(|key| host_ports.contains(&key)))
        {
            addresses.insert(address);
            host_ports.extend(keys());
            let is_container = spec.image.is_some() && !spec.options.has_steps();
            let mut egress = spec.options.egress.clone();
            // An assignment does not wait for a slow copy. Until that arrives, any public address may be that of a node.
            egress.iter_mut().for_each(|egress| egress.has_internet &= knows_public_nodes);
            plan.tasks.insert(container_name(task), Task { address, is_container, audiences, ports, egress });
        }
    }
    for (task, spec) in tasks.iter().filter(|(_, spec)| !spec.options.downloads.is_empty()) {
        let unit = format!("{}/{}", control_group(task_slice), download_unit_name(task));
        plan.control_groups.insert(unit, spec.network_scope().audiences());
    }
    for target in services.addresses.values() {
        add_reachable(&mut plan, target.address, &target.scope, &target.reachable_from);
    }
    for (app, name) in &services.names {
        let Some(address) = name.address else { continue };
        match name.is_on_nodes {
            true => plan.reachable.values_mut().for_each(|addresses| _ = addresses.insert(address)),
            false => add_reachable(&mut plan, address, &Scope::of_app(app), &name.reachable_from),
        }
        // The permission for the address does not cover the instances of a version in the other network.
        let address_of = |instance: &ServiceInstance| match (instance.cluster_address(), instance.address) {
            (None, IpAddr::V4(node)) if name.is_on_nodes && !node.is_loopback() => Some(node),
            (own, _) => own.filter(|_| !name.is_on_nodes),
        };
        let instances = services.apps.get(app).into_iter().flat_map(|service| service.instances.values());
        for fenced in instances.clone().filter(|instance| instance.is_fenced).filter_map(address_of) {
            plan.fenced.entry(address).or_default().insert(fenced);
        }
        let ready = instances.filter(|instance| instance.state == InstanceState::Ready);
        plan.apps.insert(address, ready.filter_map(address_of).collect());
    }
    plan.reachable.retain(|_, addresses| !addresses.is_empty());
    Some(plan)
}

/// The public addresses of all nodes, also those in front of a NAT. Empty unless a task needs them.
fn public_nodes(services: &Services, tasks: &Tasks) -> BTreeSet<Ipv4Addr> {
    if !tasks.values().any(|spec| spec.options.egress.as_ref().is_some_and(|egress| egress.has_internet)) {
        return BTreeSet::new();
    }
    services.nodes.values().flat_map(ServiceNode::public_addresses).collect()
}

fn published(mapping: &PortMapping) -> impl Iterator<Item = PublishedPort> {
    let protocols = mapping.protocols().map(|name| if name == "udp" { Protocol::Udp } else { Protocol::Tcp });
    protocols.map(|protocol| PublishedPort { protocol, host_port: mapping.host_port, task_port: mapping.container_port })
}

/// Only the audiences that the plan has get the address.
fn add_reachable(plan: &mut Plan, address: Ipv4Addr, scope: &Scope, reachable_from: &[Scope]) {
    for audience in scope.admitted(reachable_from) {
        if let Some(addresses) = plan.reachable.get_mut(&audience) {
            addresses.insert(address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::decide::services::{AppName, NetworkPeer, ServiceNode, TaskAddress};
    use drover_core::model::cluster::network::{ClusterNetwork, NetworkSettings};
    use drover_core::model::ids::{AppId, GroupId};
    use drover_core::model::tasks::task::{Program, Workload};
    use drover_core::model::time::Timestamp;

    fn services() -> Services {
        let settings = NetworkSettings::default();
        Services { network: Some(settings), subnet: Some(settings.subnet(0)), ..Services::default() }
    }

    /// `host`: the last byte of its address; `None`: it is in the node's network.
    fn task(id: &str, app: &str, host: Option<u8>) -> (TaskId, Arc<TaskSpec>) {
        let workload = Workload::App { app: AppId::parse(app).unwrap(), version: Timestamp(1) };
        let mut spec = TaskSpec::new(workload, Program::Shell("true".into()));
        spec.options.network =
            host.map(|host| ClusterNetwork { address: Some([10, 208, 0, host].into()), ..ClusterNetwork::default() });
        (TaskId::new(id), spec.into())
    }

    fn planned(services: &Services, tasks: &Tasks, previous: Option<&Plan>) -> Plan {
        plan(services, &AgentId::new("own"), tasks, "drover.slice", previous).unwrap()
    }

    #[test]
    fn the_audiences_follow_the_rule_of_who_may_reach_whom() {
        let apps = ["/a", "/b", "/shop/db", "/shop/eu/web", "/shopping/web", "/rehearsal--1a2b3c4d/shop/db"];
        let scope = |text: &str| Scope::resolve(text, &GroupId::root()).unwrap();
        let (address, lists) =
            (Ipv4Addr::new(10, 208, 2, 3), [&[][..], &["/"], &["/shop"], &["/shop/eu", "/a"], &["role:spark"]]);
        for (source, target) in apps.into_iter().flat_map(|source| apps.map(|target| (source, target))) {
            for list in lists {
                let (mut services, reachable_from) = (services(), list.iter().copied().map(scope).collect::<Vec<_>>());
                let expected = scope(source).may_reach(&scope(target), &reachable_from);
                let of_app = Ipv4Addr::new(10, 223, 128, 3);
                let name = AppName { address: Some(of_app), reachable_from: reachable_from.clone(), ..AppName::default() };
                services.names.insert(AppId::parse(target).unwrap(), name);
                let entry = TaskAddress { address, scope: scope(target), reachable_from, is_instance: true, number: None };
                services.addresses.insert(TaskId::new("t"), entry);
                let plan = planned(&services, &[task("own", source, Some(3)), task("of-node", source, None)].into(), None);
                for audiences in [&plan.tasks["own"].audiences, plan.control_groups.values().next_back().unwrap()] {
                    let reaches = |address: Ipv4Addr| {
                        audiences.iter().any(|name| plan.reachable.get(name).is_some_and(|all| all.contains(&address)))
                    };
                    assert_eq!([address, of_app].map(reaches), [expected; 2], "{source} to {target} with {list:?}");
                }
            }
        }
    }

    #[test]
    fn the_address_of_an_app_on_nodes_is_open_to_all_and_leads_to_no_instance_on_the_cluster_network() {
        let instance = |node: &str, own: Option<&str>| serde_json::json!({"address": node, "ports": [], "state": "ready", "own": {"address": own}});
        let instances = serde_json::json!({
            "a": instance("192.0.2.1", None), "b": instance("127.0.0.1", None), "c": instance("192.0.2.2", Some("10.208.2.3")),
        });
        let service = serde_json::from_value(serde_json::json!({"definition": {"ports": []}, "instances": instances})).unwrap();
        let (app, address) = (AppId::parse("/shop/db").unwrap(), Ipv4Addr::new(10, 223, 128, 3));
        let mut services = Services { apps: [(app.clone(), service)].into(), ..services() };
        for (is_on_nodes, target) in [(true, [192, 0, 2, 1]), (false, [10, 208, 2, 3])] {
            services.names.insert(app.clone(), AppName { address: Some(address), is_on_nodes, ..AppName::default() });
            let plan = planned(&services, &[task("client", "/blog/web", Some(3))].into(), None);
            assert_eq!(plan.apps[&address], [target.into()].into());
            assert_eq!(plan.reachable.values().any(|all| all.contains(&address)), is_on_nodes);
        }
    }

    #[test]
    fn the_range_of_apps_is_routed_before_the_first_app_unless_a_node_is_in_it() {
        let mut services = services();
        let range = planned(&services, &Tasks::new(), None).app_range.unwrap();
        services.subnet = Some(range.to_string().parse().unwrap());
        assert_eq!(planned(&services, &Tasks::new(), None).app_range, None);
    }

    #[test]
    fn a_task_has_its_egress_and_the_internet_lacks_the_public_addresses_of_nodes() {
        let nodes = serde_json::json!({
            "a": {"name": "a", "address": "192.88.99.1"},
            "b": {"name": "b", "address": "10.0.0.2", "peer": {"subnet": "10.208.2.0/23", "endpoint": "192.88.99.2:0"}},
        });
        let services = Services { nodes: Arc::new(serde_json::from_value(nodes).unwrap()), ..services() };
        let (id, mut spec) = task("own", "/a", Some(3));
        assert!(planned(&services, &[(id.clone(), spec.clone())].into(), None).public_nodes.is_empty());
        let egress = Some(network::Egress { has_internet: true, ..network::Egress::default() });
        Arc::make_mut(&mut spec).options.egress.clone_from(&egress);
        let plan = planned(&services, &[(id, spec)].into(), None);
        assert_eq!(plan.tasks["own"].egress, egress);
        assert_eq!(plan.public_nodes, [[192, 88, 99, 1].into(), [192, 88, 99, 2].into()].into());
    }

    #[test]
    fn a_task_keeps_its_address_until_it_has_terminated() {
        let first = planned(&services(), &[task("old", "/a", Some(3))].into(), None);
        let tasks = [task("new", "/a", Some(3)), task("old", "/a", Some(3)), task("router", "/a", Some(1))].into();
        assert_eq!(planned(&services(), &tasks, Some(&first)).tasks, first.tasks);
    }

    #[test]
    fn a_peer_is_reached_at_its_endpoint_or_else_at_its_address() {
        let endpoints = [("own", None), ("a", None), ("b", Some("203.0.113.7:0")), ("c", Some("203.0.113.7:9"))];
        let nodes = endpoints.into_iter().zip(0..).map(|((name, endpoint), index)| {
            let (subnet, endpoint) =
                (NetworkSettings::default().subnet(index), endpoint.map(|text: &str| text.parse().unwrap()));
            let peer = Some(NetworkPeer { subnet, public_key: None, endpoint, is_unreachable: false });
            (
                AgentId::new(name),
                ServiceNode { name: name.into(), address: [192, 0, 2, 1].into(), is_edge: false, is_down: false, peer },
            )
        });
        let services = Services { nodes: Arc::new(nodes.collect()), ..services() };
        let is_behind_nat =
            |own| plan(&services, &AgentId::new(own), &Tasks::new(), "drover.slice", None).unwrap().is_behind_nat;
        assert_eq!(["own", "b"].map(is_behind_nat), [false, true]);
        let plan = planned(&services, &Tasks::new(), None);
        let reached: Vec<String> = plan.peers.values().map(|peer| peer.endpoint.to_string()).collect();
        assert_eq!(reached, ["192.0.2.1:7072", "203.0.113.7:7072", "203.0.113.7:9"]);
    }
}
