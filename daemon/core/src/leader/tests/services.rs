//! What clients see of the cluster, whatever happens in it.

use super::*;
use crate::decide::services::{ChangedObjects, InstanceState, ServiceChange, Services, Tracker};
use crate::decide::services::{EdgeReport, Target};
use crate::model::cluster::certificate::{CertificateChange, HostRecord};
use crate::model::cluster::network::{ClusterNetwork, NetworkSettings, NodeNetwork, Scope};
use proptest::prelude::*;
use std::sync::Arc;

/// A tracker that is told of events, as a leader's, and the copy of an edge that is told of its changes.
struct Edge {
    tracker: Tracker,
    copy: Services,
}

impl Edge {
    fn new(sim: &Sim) -> Self {
        let tracker = Tracker::new(&sim.state, sim.now);
        let copy = tracker.services().clone();
        Self { tracker, copy }
    }

    fn update(&mut self, sim: &mut Sim) -> Vec<ServiceChange> {
        let mut changed = ChangedObjects::default();
        sim.events.drain(..).for_each(|event| changed.add(&event));
        let changes = self.tracker.update(&sim.state, changed, sim.now);
        changes.iter().for_each(|change| self.copy.apply(change.clone()));
        changes
    }
}

fn ready(services: &Services) -> BTreeSet<TaskId> {
    let instances = services.apps.values().flat_map(|service| &service.instances);
    instances.filter(|(_, instance)| instance.state == InstanceState::Ready).map(|(task, _)| task.clone()).collect()
}

#[test]
fn an_instance_leaves_before_it_ends_and_a_new_one_comes_before() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| (app.instances, app.settling) = (1, None));
    while sim.state.tasks.is_empty() {
        sim.step();
    }
    let mut edge = Edge::new(&sim);
    assert!(ready(&edge.copy).is_empty(), "it has only begun");
    assert_eq!(edge.tracker.next_at(), Some(sim.now + crate::decide::settling::FIRST));
    sim.pass(1000);
    edge.update(&mut sim);
    let old = ready(&edge.copy);
    assert_eq!(old.len(), 1);
    sim.settle();
    // A deployment that starts takes no traffic away, and there is a ready instance all the time.
    sim.put(|app| drop(app.env.insert("A".into(), "1".into())));
    for _ in 0..20 {
        sim.step();
        edge.update(&mut sim);
        assert!(!ready(&edge.copy).is_empty());
        sim.pass(500);
    }
    assert!(ready(&edge.copy).is_disjoint(&old));
}

#[test]
fn a_silent_node_has_visitors_only_if_there_is_no_other() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| {
        app.instances = 2;
        app.unreachable = UnreachableStrategy::Disabled;
    });
    sim.settle();
    sim.pass(1000);
    let mut edge = Edge::new(&sim);
    assert_eq!(ready(&edge.copy).len(), 2);
    for (host, left) in [("a1", 1), ("b1", 2)] {
        sim.cut.insert(AgentId::new(host));
        sim.apply(Command::MarkAgentUnreachable { agent: AgentId::new(host), at: sim.now }).result.unwrap();
        edge.update(&mut sim);
        assert_eq!(ready(&edge.copy).len(), left, "{host} is silent");
    }
}

#[test]
fn ports_keep_their_meaning_when_their_order_changes() {
    let mut sim = Sim::new(&["a1"]);
    let port =
        |name: &str, port| PortDefinition { port, protocol: "tcp".into(), name: Some(name.into()), labels: BTreeMap::new() };
    sim.put(|app| (app.instances, app.ports) = (1, vec![port("http", 10_080), port("admin", 10_081)]));
    sim.settle();
    let had = sim.state.tasks.values().next().unwrap().allocation.ports.clone();
    sim.put(|app| app.ports = vec![port("metrics", 10_082), port("admin", 10_081), port("http", 10_090)]);
    let services = Tracker::new(&sim.state, sim.now);
    let service = services.services().apps.values().next().unwrap();
    assert_eq!(service.instances.values().next().unwrap().ports, [0, had[1], had[0]]);
}

/// Ports such as `http`, `-` (unnamed) and `http=10005` (with a service port).
fn named_ports(text: &str) -> Vec<PortDefinition> {
    let port = |word: &str| {
        let (name, port) = word.split_once('=').map_or((word, 0), |(name, port)| (name, port.parse().unwrap()));
        PortDefinition { port, protocol: "tcp".into(), name: (name != "-").then(|| name.into()), labels: BTreeMap::new() }
    };
    text.split_whitespace().map(port).collect()
}

/// An app with one running instance, and the host ports of that.
fn running_with(ports: &str) -> (Sim, Vec<u16>) {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.ports) = (1, named_ports(ports)));
    sim.settle();
    let had = sim.state.tasks.values().next().unwrap().allocation.ports.clone();
    (sim, had)
}

fn first_ports(tracker: &Tracker) -> &[u16] {
    &tracker.services().apps.values().next().unwrap().instances.values().next().unwrap().ports
}

#[test]
fn an_old_instance_is_reached_at_the_port_of_that_name_or_not_at_all() {
    for (before, after, expect) in [
        ("http admin", "admin http", &[Some(1), Some(0)][..]),
        ("http", "admin http", &[None, Some(0)]),
        ("http admin metrics", "http metrics", &[Some(0), Some(2)]),
        ("http admin", "http metrics", &[Some(0), None]),
        ("http=10080 admin=10081", "admin=10080 http=10081", &[Some(1), Some(0)]),
        ("http=10080", "-=10080 http=10081", &[None, Some(0)]),
        ("- -", "http admin", &[Some(0), Some(1)]),
        ("default", "http admin", &[Some(0), None]),
        ("http", "web", &[Some(0)]),
    ] {
        let (mut sim, had) = running_with(before);
        sim.put(|app| app.ports = named_ports(after));
        let expect: Vec<u16> = expect.iter().map(|index| index.map_or(0, |index: usize| had[index])).collect();
        assert_eq!(first_ports(&Tracker::new(&sim.state, sim.now)), expect, "{before} -> {after}");
    }
}

#[test]
fn ports_keep_their_meaning_when_the_history_drops_the_version_of_an_instance() {
    let (mut sim, had) = running_with("http admin");
    let first = sim.state.apps["/web"].app.version;
    sim.put_by_force(|app| app.instances = 2);
    sim.put_by_force(|app| app.ports = named_ports("admin http"));
    sim.state.apps.get_mut("/web").unwrap().versions.remove(&first).unwrap();
    assert_eq!(first_ports(&Tracker::new(&sim.state, sim.now)), [had[1], had[0]]);
}

#[test]
fn edges_wait_for_the_requests_at_a_port_that_was_removed() {
    for (after, order) in [("admin", [1, 0]), ("", [0, 1])] {
        let (mut sim, had) = running_with("http admin metrics");
        let task = sim.state.tasks.keys().next().unwrap().clone();
        sim.put(|app| app.ports = named_ports(after));
        sim.apply(Command::KillTask { task, why: "replaced".into(), at: sim.now }).result.unwrap();
        assert_eq!(first_ports(&Tracker::for_edges(&sim.state, sim.now)), [had[order[0]], had[order[1]], had[2]], "{after}");
    }
}

#[test]
fn an_only_port_keeps_its_visitors_when_it_gets_another_number() {
    let mut sim = Sim::new(&["a1"]);
    let port = |port| vec![PortDefinition { port, protocol: "tcp".into(), name: None, labels: BTreeMap::new() }];
    sim.put(|app| (app.instances, app.ports) = (1, port(10_080)));
    sim.settle();
    let had = sim.state.tasks.values().next().unwrap().allocation.ports.clone();
    sim.put(|app| app.ports = port(10_090));
    let services = Tracker::new(&sim.state, sim.now);
    assert_eq!(services.services().apps.values().next().unwrap().instances.values().next().unwrap().ports, had);
}

#[test]
fn an_edge_whose_haproxy_is_down_is_known_as_such() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let edge = AgentId::new("a1");
    assert_eq!(sim.apply(Command::AdmitEdge { agent: edge.clone(), is_admitted: true, at: sim.now }).result, Ok(()));
    let info = AgentInfo { is_edge: true, ..sim.state.agents[&edge].info.as_ref().clone() };
    assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
    let mut tracker = Tracker::new(&sim.state, sim.now);
    let mut edges = Edges::default();
    edges.sent(&edge, 1, 1, 1);
    for is_down in [true, false] {
        edges.received(&edge, 1, EdgeReport { revision: 1, is_down, ..EdgeReport::default() });
        let mut changed = ChangedObjects::default();
        tracker.set_down_edges(edges.down().cloned().collect(), &mut changed);
        let changes = tracker.update(&sim.state, changed, sim.now);
        let [ServiceChange::SetNode { agent, node }] = &changes[..] else { panic!("{changes:?}") };
        assert_eq!((agent, node.is_edge, node.is_down), (&edge, true, is_down));
    }
}

/// The session of an agent with two instances, and an edge that knows of them.
fn session_and_edge() -> (Sim, Session, Edges, AgentId) {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| app.instances = 2);
    sim.settle();
    let agent = AgentId::new("a1");
    let mut session = Session::new(agent.clone(), Millis(1000), sim.clock());
    let mut edges = Edges::default();
    let edge = AgentId::new("e1");
    let revision = next_revision(0, 5);
    edges.sent(&edge, 1, revision, 5);
    edges.received(&edge, 1, EdgeReport { revision, ..EdgeReport::default() });
    session.set_edges(Arc::new(edges.clone()), 5, sim.clock());
    let hello = SessionInput::Hello(Box::new(sim.state.agents[&agent].info.as_ref().clone()));
    let answer = session.handle(hello, &sim.state, sim.clock()).unwrap();
    assert!(
        matches!(&answer, SessionEffect::Send(says) if matches!(&says[..], [SessionOutput::Welcome, SessionOutput::Assign(_)])),
        "{answer:?}"
    );
    (sim, session, edges, edge)
}

/// The assigned tasks, and whether each is to be ended.
fn said(said: Option<SessionOutput>) -> BTreeMap<TaskId, bool> {
    match said {
        Some(SessionOutput::Assign(assignment)) => {
            assignment.tasks.into_iter().map(|task| (task.id, task.kill.is_some())).collect()
        }
        None => BTreeMap::new(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_agent_is_told_to_end_an_instance_once_no_edge_has_visitors_there() {
    let (mut sim, mut session, mut edges, edge) = session_and_edge();
    // One is ended on purpose, and a third begins meanwhile: that does not wait.
    let ends = sim.state.tasks.keys().next().unwrap().clone();
    sim.apply(Command::KillTask { task: ends.clone(), why: "enough".into(), at: sim.now }).result.unwrap();
    let services = Tracker::new(&sim.state, sim.now).services().clone();
    let service = services.apps.values().next().unwrap();
    assert_eq!(service.instances[&ends].state, InstanceState::Draining, "edges know it before its agent does");
    session.set_edges(Arc::new(edges.clone()), 6, sim.clock());
    assert!(said(session.applied(&sim.state)).is_empty());
    assert!(session.is_draining());
    let revision = next_revision(0, 6);
    edges.sent(&edge, 1, revision, 6);
    let done = EdgeReport { revision, drained: [ends.clone()].into(), ..EdgeReport::default() };
    session.set_edges(Arc::new(edges.clone()), 7, sim.clock());
    assert!(said(session.applied(&sim.state)).is_empty(), "the edge has not answered");
    edges.received(&edge, 1, done);
    session.set_edges(Arc::new(edges), 7, sim.clock());
    assert_eq!(said(session.applied(&sim.state)), [(ends, true)].into());
    assert!(!session.is_draining() && session.applied(&sim.state).is_none());
}

#[test]
fn an_instance_does_not_wait_for_visitors_if_another_task_is_about_to_write_its_path() {
    for (path, is_told) in [("/srv/other", false), ("/srv/db/backup", true)] {
        let (mut sim, mut session, edges, _) = session_and_edge();
        let ids: Vec<TaskId> = sim.state.tasks.keys().cloned().collect();
        sim.apply(Command::KillTask { task: ids[0].clone(), why: "enough".into(), at: sim.now }).result.unwrap();
        for (id, path) in ids.iter().zip(["/srv/db", path]) {
            let task = sim.state.tasks.get_mut(id).unwrap();
            Arc::make_mut(&mut task.spec).properties.insert("ReadWritePaths".into(), path.into());
        }
        let next = sim.state.tasks.get_mut(&ids[1]).unwrap();
        next.started_at = None;
        let Workload::App { app, .. } = &mut Arc::make_mut(&mut next.spec).workload else { panic!("it is an instance") };
        *app = AppId::parse("/backup").unwrap();
        session.set_edges(Arc::new(edges), 6, sim.clock());
        assert_eq!(said(session.applied(&sim.state)).get(&ids[0]) == Some(&true), is_told, "{path}");
    }
}

#[test]
fn an_instance_of_a_deleted_app_waits_for_its_requests() {
    let (mut sim, mut session, mut edges, edge) = session_and_edge();
    let ends = sim.state.tasks.keys().next().unwrap().clone();
    sim.apply(Command::KillTask { task: ends.clone(), why: "enough".into(), at: sim.now }).result.unwrap();
    let revision = next_revision(0, 6);
    edges.sent(&edge, 1, revision, 6);
    edges.received(&edge, 1, EdgeReport { revision, ..EdgeReport::default() });
    session.set_edges(Arc::new(edges.clone()), 6, sim.clock());
    assert!(said(session.applied(&sim.state)).is_empty() && session.is_draining(), "it has visitors");

    let edits = [(AppId::parse("/web").unwrap(), Edit::Remove)].into();
    let deployment = DeploymentId::new("removal");
    let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: sim.now };
    let command = change::plan(&sim.state, request).expect("the change can be planned").command();
    assert_eq!(sim.apply(command).result, Ok(()));
    session.set_edges(Arc::new(edges.clone()), 7, sim.clock());
    assert!(said(session.applied(&sim.state)).is_empty(), "it still has visitors");
    assert_eq!(Tracker::new(&sim.state, sim.now).services().names["/web"].last_ports.len(), 1, "it keeps its names");
    let mut tracker = Tracker::for_edges(&sim.state, sim.now);
    let service = &tracker.services().apps["/web"];
    assert!(service.definition.ports.is_empty());
    for task in sim.state.tasks.values() {
        let instance = &service.instances[&task.id];
        assert_eq!((instance.state == InstanceState::Draining, &instance.ports), (task.id == ends, &task.allocation.ports));
    }

    edges.received(&edge, 1, EdgeReport { revision, drained: [ends.clone()].into(), ..EdgeReport::default() });
    session.set_edges(Arc::new(edges), 7, sim.clock());
    // The other instance on the node is assigned again, without the back-off of its app.
    assert_eq!(said(session.applied(&sim.state)), [(ends, true), (TaskId::new("web.id3"), false)].into());
    sim.events.clear();
    sim.settle();
    let mut changed = ChangedObjects::default();
    sim.events.iter().for_each(|event| changed.add(event));
    tracker.update(&sim.state, changed, sim.now);
    assert!(tracker.services().apps.is_empty(), "the app is gone with its last instance");
}

/// Admits an agent that can be on the cluster network, with its key or before it has one.
fn admit_with_network(sim: &mut Sim, mut info: AgentInfo, has_key: bool) {
    let public_key = has_key.then(|| format!("{:A>42}A=", info.host));
    info.network = Some(NodeNetwork { public_key, ..NodeNetwork::default() });
    apply_quickly(sim, &Command::AdmitAgent { info: Box::new(info), at: sim.now });
}

/// Without the comparison with a snapshot, which takes long in a large cluster.
fn apply_quickly(sim: &mut Sim, command: &Command) {
    let applied = sim.state.apply(command);
    assert_eq!(applied.result, Ok(()));
    sim.events.extend(applied.events);
}

fn sim_with_network(hosts: &[&str]) -> Sim {
    let mut sim = Sim::new(hosts);
    for host in hosts {
        let info = sim.state.agents[&AgentId::new(*host)].info.as_ref().clone();
        admit_with_network(&mut sim, info, true);
    }
    sim
}

#[test]
fn a_node_that_joins_a_thousand_costs_the_others_one_change() {
    let (mut sim, settings) = (Sim::new(&[]), NetworkSettings::default());
    assert_eq!(sim.apply(Command::SetNetwork { settings, at: sim.now }).result, Ok(()));
    let info = |number: u32| AgentInfo {
        address: Some(std::net::Ipv4Addr::from_bits(0x0a00_0000 + number).into()),
        ..test_agent(&format!("n{number}"))
    };
    let assign_subnet = |sim: &mut Sim, number: u32| {
        apply_quickly(sim, &Command::AssignSubnet { agent: info(number).id, subnet: settings.subnet(number), at: sim.now });
    };
    for number in 0..1000 {
        admit_with_network(&mut sim, info(number), true);
        assign_subnet(&mut sim, number);
    }
    sim.events.clear();
    let mut other = Edge::new(&sim);
    assert_eq!(other.copy.nodes.values().filter(|node| node.peer.is_some()).count(), 1000);

    admit_with_network(&mut sim, info(1000), false);
    let mut changes = other.update(&mut sim);
    assign_subnet(&mut sim, 1000);
    changes.extend(other.update(&mut sim));
    admit_with_network(&mut sim, info(1000), true);
    changes.extend(other.update(&mut sim));
    let [ServiceChange::SetNode { node, .. }] = &changes[..] else { panic!("{changes:?}") };
    assert_eq!(node.peer.as_ref().map(|peer| peer.subnet), Some(settings.subnet(1000)));
    assert_eq!(other.tracker, Tracker::new(&sim.state, sim.now));
}

#[test]
fn a_node_that_gets_no_subnet_has_a_name() {
    let mut sim = Sim::new(&[]);
    let settings = NetworkSettings { range: "10.9.0.0/23".parse().unwrap(), ..NetworkSettings::default() };
    assert_eq!(sim.apply(Command::SetNetwork { settings, at: sim.now }).result, Ok(()));
    let mut other = Edge::new(&sim);
    for host in ["a1", "b1"] {
        admit_with_network(&mut sim, AgentInfo { address: Some([10, 0, 0, 1].into()), ..test_agent(host) }, true);
    }
    assert_eq!(other.update(&mut sim), []);
    let assign = Command::AssignSubnet { agent: AgentId::new("a1"), subnet: settings.subnet(0), at: sim.now };
    apply_quickly(&mut sim, &assign);
    other.update(&mut sim);
    assert_eq!(other.copy.nodes.values().map(|node| node.peer.is_some()).collect::<Vec<_>>(), [true, false]);
}

#[test]
fn only_edges_get_the_names_that_need_a_certificate() {
    let mut sim = Sim::new(&[]);
    let mut edge = Edge { tracker: Tracker::for_edges(&sim.state, sim.now), copy: Services::default() };
    for (revision, is_used, version) in [(0, true, Some(0)), (1, true, Some(0)), (2, false, None)] {
        let change = CertificateChange::put("a.example", HostRecord { revision, is_used, ..HostRecord::default() });
        assert_eq!(sim.apply(Command::ChangeCertificates { change, at: sim.now }).result, Ok(()));
        assert_eq!(edge.update(&mut sim).len(), usize::from(revision != 1));
        assert_eq!(edge.copy.certificates.get("a.example").copied(), version);
        assert_eq!(edge.tracker, Tracker::for_edges(&sim.state, sim.now));
        assert!(Tracker::new(&sim.state, sim.now).services().certificates.is_empty());
    }
}

#[test]
fn an_instance_on_the_cluster_network_has_its_own_ports_and_its_published_ones() {
    let mut sim = sim_with_network(&["a1"]);
    let mapping = crate::model::tasks::container::PortMapping { host_port: 0, container_port: 80, protocol: "tcp".into() };
    let network = ClusterNetwork { mappings: vec![mapping], ..ClusterNetwork::default() };
    sim.put(|app| (app.instances, app.ports, app.options.network) = (1, named_ports("http"), Some(network)));
    sim.settle();
    let task = sim.state.tasks.values().next().unwrap();
    let (own, node) = (task.spec.cluster_address().unwrap(), task.address.unwrap());
    let (direct, published) = (Some((own, 80).into()), Some((node, task.allocation.ports[0]).into()));
    let tracker = Tracker::new(&sim.state, sim.now);
    let instance = &tracker.services().apps["/web"].instances[&task.id];
    for (target, inside, outside) in [
        (Target::Declared(0), direct, published),
        (Target::Number(80), direct, published),
        (Target::Number(81), Some((own, 81).into()), None),
        (Target::Declared(1), None, None),
    ] {
        assert_eq!((instance.socket(target, true), instance.socket(target, false)), (inside, outside), "{target:?}");
    }
}

#[test]
fn the_last_tasks_of_a_deleted_app_keep_its_name_but_are_not_reachable_from_other_groups() {
    let mut sim = sim_with_network(&["a1"]);
    let reachable_from = vec![Scope::of_app(&AppId::parse("/reports").unwrap())];
    let network = ClusterNetwork { reachable_from, ..ClusterNetwork::default() };
    sim.put(|app| (app.instances, app.ports, app.options.network) = (1, Vec::new(), Some(network)));
    sim.settle();
    let mut edge = Edge::new(&sim);
    let allowed = |edge: &Edge| edge.copy.addresses.values().map(|entry| entry.reachable_from.len()).collect::<Vec<_>>();
    assert_eq!(allowed(&edge), [1]);
    let edits = [(AppId::parse("/web").unwrap(), Edit::Remove)].into();
    let deployment = DeploymentId::new("removal");
    let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: sim.now };
    sim.apply(change::plan(&sim.state, request).unwrap().command()).result.unwrap();
    edge.update(&mut sim);
    assert_eq!(allowed(&edge), [0]);
    for services in [&edge.copy, Tracker::for_edges(&sim.state, sim.now).services()] {
        let name = &services.names["/web"];
        assert_eq!((ready(services).len(), name.address.is_some(), name.reachable_from.len()), (1, true, 0));
    }
    sim.settle();
    edge.update(&mut sim);
    assert!(edge.copy.apps.is_empty() && edge.copy.names.is_empty());
}

#[test]
fn a_name_is_stable_with_one_instance_or_on_request_which_replaces_none() {
    let mut sim = sim_with_network(&["a1"]);
    for (instances, is_requested, is_stable) in [(1, false, true), (2, false, false), (2, true, true)] {
        let before = sim.state.tasks.clone();
        sim.put_by_force(|app| {
            (app.instances, app.has_stable_address) = (instances, is_requested);
            (app.ports, app.options.network) = (Vec::new(), Some(ClusterNetwork::default()));
        });
        sim.settle();
        assert_eq!(Edge::new(&sim).copy.names["/web"].is_stable, is_stable);
        assert!(before.keys().all(|task| sim.state.tasks.contains_key(task)));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn every_address_on_the_cluster_network_is_there_and_no_other(steps in proptest::collection::vec((0usize..6, 0u32..4), 1..30)) {
        let mut sim = sim_with_network(&["a1", "b1"]);
        sim.put_app("/plain", |app| app.ports.clear(), false);
        let mut edge = Edge::new(&sim);
        for (what, number) in steps {
            match what {
                0 | 1 => {
                    let reachable_from = vec![Scope::of_app(&AppId::parse(&format!("/client{number}")).unwrap())];
                    let network = Some(ClusterNetwork { reachable_from, ..ClusterNetwork::default() });
                    sim.put_by_force(|app| (app.ports, app.options.network) = (Vec::new(), network));
                }
                2 => sim.put_by_force(|app| app.instances = number),
                3 => sim.put_by_force(|app| app.options.network = None),
                _ => sim.pass(u64::from(number) * 2000),
            }
            sim.step();
            edge.update(&mut sim);
            let all = Tracker::new(&sim.state, sim.now);
            prop_assert_eq!(&edge.tracker, &all);
            prop_assert_eq!(&edge.copy, all.services());
            let mut copy = Services::default();
            copy.changes_to(&edge.copy).into_iter().for_each(|change| copy.apply(change));
            prop_assert_eq!(&copy, &edge.copy);

            prop_assert!(copy.apps.contains_key("/plain"));
            let launched = sim.state.tasks.values().filter_map(|task| Some((&task.id, task.spec.cluster_address()?)));
            prop_assert!(launched.eq(copy.addresses.iter().map(|(task, entry)| (task, entry.address))));
            if let Some(network) = sim.state.apps.get("/web").and_then(|record| record.app.options.network.as_ref()) {
                prop_assert!(copy.addresses.values().all(|entry| entry.reachable_from == network.reachable_from));
            }
        }
    }

    /// Every end point that should be there is, and no other; and looking at what changed finds the same as looking at
    /// everything.
    #[test]
    fn every_end_point_is_there_and_no_other(steps in proptest::collection::vec((0usize..8, 0u32..5), 1..40)) {
        let hosts = ["a1", "b1", "c1"];
        let mut sim = Sim::new(&hosts);
        let mut edge = Edge::new(&sim);
        for (what, number) in steps {
            let host = hosts[number as usize % hosts.len()];
            let agent = AgentId::new(host);
            match what {
                0 | 1 => sim.put_by_force(|app| (app.instances, app.settling) = (number, None)),
                2 => sim.put_by_force(|app| drop(app.env.insert("N".into(), number.to_string()))),
                3 if sim.cut.insert(agent.clone()) => {
                    let lost = Command::MarkAgentUnreachable { agent, at: sim.now };
                    prop_assert_eq!(sim.apply(lost).result, Ok(()));
                }
                4 => {
                    sim.cut.remove(&agent);
                    sim.connect(host);
                }
                5 if !sim.cut.contains(&agent) => {
                    let mut info = sim.state.agents[&agent].info.as_ref().clone();
                    info.address = Some([10, 9, 9, number as u8].into());
                    info.is_edge = number % 2 == 1;
                    let admit = Command::AdmitEdge { agent: info.id.clone(), is_admitted: number % 3 > 0, at: sim.now };
                    prop_assert_eq!(sim.apply(admit).result, Ok(()));
                    prop_assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
                }
                6 => sim.pass(u64::from(number) * 7000),
                _ => sim.pass(400),
            }
            sim.step();
            edge.update(&mut sim);
            let all = Tracker::new(&sim.state, sim.now);
            prop_assert_eq!(&edge.tracker, &all);
            prop_assert_eq!(&edge.copy, all.services());
            let mut copy = Services::default();
            copy.changes_to(&edge.copy).into_iter().for_each(|change| copy.apply(change));
            prop_assert_eq!(&copy, &edge.copy);

            prop_assert_eq!(edge.copy.nodes.len(), sim.state.agents.len());
            for (id, node) in edge.copy.nodes.iter() {
                let agent = &sim.state.agents[id];
                prop_assert_eq!((&node.name, Some(node.address)), (&agent.info.host, agent.info.address));
                prop_assert_eq!(node.is_edge, sim.state.is_admitted_edge(id) && !sim.cut.contains(id));
            }

            let instances: BTreeMap<_, _> = edge.copy.apps.values().flat_map(|service| &service.instances).collect();
            let mut wanted: Vec<&Task> = sim.state.tasks.values().filter(|task| task.started_at.is_some()).collect();
            wanted.retain(|task| instances.contains_key(&task.id));
            prop_assert_eq!(wanted.len(), sim.state.tasks.values().filter(|task| task.started_at.is_some()).count());
            prop_assert_eq!(wanted.len(), instances.len());
            for task in wanted {
                let instance = instances[&task.id];
                let has_settled = sim.now.since(task.running_since.unwrap()) >= crate::decide::settling::FIRST;
                let is_ready = task.kill.is_none() && task.state == TaskState::Running && has_settled;
                prop_assert_eq!(Some(instance.address), sim.state.agents[&task.agent].info.address);
                prop_assert_eq!(&instance.ports, &task.allocation.ports);
                prop_assert!(!is_ready || instance.state == InstanceState::Ready);
                prop_assert_eq!(task.kill.is_some(), instance.state == InstanceState::Draining);
            }
        }
    }
}
