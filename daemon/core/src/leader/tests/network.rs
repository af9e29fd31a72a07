//! Subnets and addresses of the cluster network.

use super::*;
use crate::leader::placement_preview;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::network::{ClusterNetwork, Egress, NoAddress, NodeNetwork, Subnet};
use crate::model::tasks::way_out::WayOut;
use crate::model::volumes::backup::BackupChange;
use crate::state::Rejection;

fn subnet(text: &str) -> Subnet {
    text.parse().unwrap()
}

/// Subnets with 12 addresses.
fn small(range: &str) -> NetworkSettings {
    NetworkSettings { range: subnet(range), node_prefix: 28, ..NetworkSettings::default() }
}

/// Able agents, and a range with two subnets.
fn cluster(hosts: &[&str]) -> Sim {
    let mut sim = Sim::new(&[]);
    sim.scheduler.set_network(small("10.9.0.0/27"));
    hosts.iter().for_each(|host| join(&mut sim, host));
    sim
}

fn join(sim: &mut Sim, host: &str) {
    sim.connect(host);
    admit(sim, host, |info| info.network = Some(NodeNetwork::default()));
}

fn admit(sim: &mut Sim, host: &str, edit: impl FnOnce(&mut AgentInfo)) {
    let mut info = Box::new(AgentInfo::clone(&sim.state.agents[host].info));
    edit(&mut info);
    assert_eq!(sim.apply(Command::AdmitAgent { info, at: sim.now }).result, Ok(()));
}

/// Defines a small app on the network, and lets the leader act.
fn run(sim: &mut Sim, path: &str, instances: u32) {
    let edit = |app: &mut App| {
        (app.instances, app.resources.cpus_milli, app.ports) = (instances, 10, Vec::new());
        app.options.network = Some(ClusterNetwork::default());
    };
    sim.put_app(path, edit, true);
    sim.settle();
}

/// The last bytes of the addresses of an app's instances.
fn hosts_of(sim: &Sim, path: &str) -> Vec<u8> {
    let tasks = sim.state.tasks_of_app(&AppId::parse(path).unwrap());
    let mut hosts: Vec<u8> = tasks.map(|task| task.spec.cluster_address().unwrap().octets()[3]).collect();
    hosts.sort_unstable();
    hosts
}

fn reasons_on(sim: &Sim, host: &str) -> Vec<NoMatchReason> {
    sim.waiting().1.remove(host).unwrap()
}

#[test]
fn the_first_definition_starts_the_network_and_later_tasks_get_its_names() {
    let mut sim = cluster(&["a1"]);
    sim.connect("b1");
    sim.put_app("/before", |app| app.instances = 2, false);
    sim.settle();
    assert!(sim.state.network.is_none() && sim.state.subnets.is_empty());
    let mut app = web(&AppId::parse("/web").unwrap());
    app.options.network = Some(ClusterNetwork::default());
    let preview: Vec<_> = placement_preview::for_app(&sim.state, &app, false).into_iter().map(|(_, why)| why).collect();
    assert_eq!(preview, [vec![], vec![NoMatchReason::Lacks(Ability::ClusterNetwork)]]);

    run(&mut sim, "/web", 2);
    assert_eq!(sim.state.subnets, [(AgentId::new("a1"), subnet("10.9.0.0/28"))].into());
    assert_eq!(hosts_of(&sim, "/web"), [3, 4]);
    sim.put_app("/after", |app| app.instances = 2, false);
    sim.settle();
    for task in sim.state.tasks.values() {
        assert_eq!(task.spec.options.has_cluster_names, (task.spec.workload.name(), &*task.host) == ("/after", "a1"));
        let address = task.spec.cluster_address().map(|address| address.to_string());
        assert_eq!(task.spec.env.get("MESOS_CONTAINER_IP"), address.as_deref());
    }
}

/// Defines an app on the network with this `egress`, and lets the leader act.
fn run_with_egress(sim: &mut Sim, egress: Egress) {
    let edit = |app: &mut App| {
        (app.instances, app.ports) = (2, Vec::new());
        (app.options.network, app.options.egress) = (Some(ClusterNetwork::default()), Some(egress));
    };
    sim.put_by_force(edit);
    sim.settle();
}

fn egress_of_tasks(sim: &Sim) -> Vec<Option<Egress>> {
    sim.state.tasks.values().map(|task| task.spec.options.egress.clone()).collect()
}

#[test]
fn a_task_with_egress_waits_for_an_agent_that_limits_it() {
    let mut sim = cluster(&["a1"]);
    admit(&mut sim, "a1", |info| _ = info.abilities.remove(Ability::Egress.as_str()));
    run_with_egress(&mut sim, Egress::default());
    assert_eq!(reasons_on(&sim, "a1"), [NoMatchReason::Lacks(Ability::Egress)]);
    join(&mut sim, "a2");
    sim.settle();
    assert_eq!((sim.hosts(), egress_of_tasks(&sim)), (vec!["a2"; 2], vec![Some(Egress::default()); 2]));

    // That node is returned to the earlier release.
    admit(&mut sim, "a1", |info| _ = info.abilities.insert(Ability::Egress.as_str().to_owned()));
    admit(&mut sim, "a2", |info| _ = info.abilities.remove(Ability::Egress.as_str()));
    sim.settle();
    assert_eq!(sim.hosts(), ["a1"; 2]);

    let app = &sim.state.apps["/web"].app;
    let mut open = app.clone();
    open.options.egress = None;
    assert!(!app.can_keep_instances(&open), "an instance keeps the rule of its launch");
}

#[test]
fn a_sealed_cluster_limits_every_task_and_launches_none_that_it_cannot_limit() {
    let mut sim = cluster(&["a1"]);
    assert_eq!(sim.apply(Command::ChangeBackups { change: Box::new(BackupChange::Seal), at: sim.now }).result, Ok(()));
    sim.put(|app| app.instances = 1);
    sim.settle();
    assert_eq!(reasons_on(&sim, "a1"), [NoMatchReason::Seal(WayOut::NodeNetwork)]);
    run_with_egress(&mut sim, Egress { has_internet: true, ..Egress::default() });
    run(&mut sim, "/other", 1);
    assert_eq!(egress_of_tasks(&sim), vec![Some(Egress::default()); 3]);

    // The state does not rely on the leader.
    let task = sim.state.tasks.values().next().unwrap().clone();
    let mut spec = Arc::clone(&task.spec);
    let options = &mut Arc::make_mut(&mut spec).options;
    (options.network, options.egress) =
        (Some(ClusterNetwork { address: Some([10, 9, 0, 9].into()), ..Default::default() }), None);
    let (agent, allocation) = (task.agent.clone(), task.allocation.clone());
    let launch = Box::new(crate::model::frameworks::framework::Launch { task: TaskId::new("open"), agent, allocation, spec });
    let result = sim.state.clone().apply(&Command::LaunchTask { launch, at: sim.now }).result;
    assert_eq!(result, Err(Rejection::Stale("the seal of the cluster".to_owned())));
}

#[test]
fn tasks_that_are_launched_with_the_subnet_of_their_node_get_the_names() {
    let mut sim = cluster(&["a1"]);
    sim.put_app("/host", |app| app.instances = 1, false);
    run(&mut sim, "/web", 1);
    assert_eq!(sim.apply(Command::RemoveAgent { agent: AgentId::new("a1"), at: sim.now }).result, Ok(()));
    sim.settle();
    join(&mut sim, "b1");
    sim.settle();
    let has_names: Vec<bool> = sim.state.tasks.values().map(|task| task.spec.uses_cluster_resolver()).collect();
    assert_eq!(has_names, [true, true]);
}

#[test]
fn an_instance_gets_its_address_again_and_others_the_longest_unused() {
    let mut sim = cluster(&["a1"]);
    for (path, instances) in [("/x", 1), ("/y", 1), ("/z", 1), ("/rest", 8), ("/y", 0), ("/z", 0), ("/x", 0)] {
        run(&mut sim, path, instances);
    }
    sim.new_leader();
    sim.scheduler.set_network(small("10.9.0.0/27"));
    for (path, host) in [("/z", 5), ("/first", 14), ("/second", 4), ("/y", 3)] {
        run(&mut sim, path, 1);
        assert_eq!(hosts_of(&sim, path), [host], "{path}");
    }
    run(&mut sim, "/web", 1);
    assert_eq!(reasons_on(&sim, "a1"), [NoMatchReason::Network(NoAddress::SubnetFull(subnet("10.9.0.0/28")))]);
    run(&mut sim, "/z", 0);
    assert_eq!(hosts_of(&sim, "/web"), [5]);
}

#[test]
fn the_address_of_an_expunged_task_is_free_when_it_cannot_run_any_more() {
    type Then = fn(&mut Sim, &TaskId);
    let cases: [(Then, u32); 5] = [
        (|sim, task| sim.report(&AgentId::new("a1"), task, 9, TaskState::Killing), 1),
        (|sim, task| sim.report(&AgentId::new("a1"), task, 9, TaskState::Killed), 0),
        (|sim, _| admit(sim, "a1", |info| info.boot_id.push('2')), 0),
        (|sim, _| report_other(sim, 609), 1),
        (|sim, _| report_other(sim, 610), 0),
    ];
    fn report_other(sim: &mut Sim, seconds: u64) {
        sim.pass(seconds * 1000);
        sim.report(&AgentId::new("a1"), &TaskId::new("other"), 1, TaskState::Failed);
    }
    for (number, (then, used)) in cases.into_iter().enumerate() {
        let mut sim = cluster(&["a1"]);
        run(&mut sim, "/web", 1);
        let (task, at) = (sim.state.tasks.keys().next().unwrap().clone(), sim.now);
        let expunge = Command::ExpungeTask { task: task.clone(), state: TaskState::Lost, message: String::new(), at };
        for command in [Command::MarkAgentUnreachable { agent: AgentId::new("a1"), at }, expunge] {
            assert_eq!(sim.apply(command).result, Ok(()));
        }
        sim.pass(3_600_000);
        admit(&mut sim, "a1", |_| {});
        then(&mut sim, &task);
        assert_eq!(sim.state.agents["a1"].addresses.as_ref().unwrap().used(), used, "case {number}");
        sim.settle();
        assert_eq!(hosts_of(&sim, "/web"), [3 + used as u8], "case {number}");
    }
}

#[test]
fn the_subnet_of_a_removed_node_is_reused_last_and_a_full_range_is_explained() {
    let mut sim = cluster(&["a1"]);
    run(&mut sim, "/web", 0);
    assert_eq!(sim.apply(Command::RemoveAgent { agent: AgentId::new("a1"), at: sim.now }).result, Ok(()));
    ["b1", "c1", "d1"].iter().for_each(|host| join(&mut sim, host));
    run(&mut sim, "/web", 25);
    let subnets = ["b1", "c1", "d1"].map(|host| sim.state.subnet_of(&AgentId::new(host)));
    assert_eq!(subnets, [Some(subnet("10.9.0.16/28")), Some(subnet("10.9.0.0/28")), None]);
    assert_eq!(reasons_on(&sim, "d1"), [NoMatchReason::Network(NoAddress::RangeFull(subnet("10.9.0.0/27")))]);
    assert!(matches!(sim.scheduler.network_warnings(), [warning] if warning.contains("all 2 subnets of 10.9.0.0/27")));

    assert_eq!(sim.apply(Command::RemoveAgent { agent: AgentId::new("b1"), at: sim.now }).result, Ok(()));
    sim.settle();
    assert_eq!((sim.state.task_count_of_agent(&AgentId::new("d1")), sim.scheduler.network_warnings().len()), (12, 0));
}

#[test]
fn a_node_with_a_problem_gets_no_task_on_the_network_and_other_tasks_get_its_resolver() {
    let mut sim = cluster(&["a1"]);
    run(&mut sim, "/web", 0);
    sim.events.clear();
    let problem = "the range collides with a route".to_owned();
    admit(&mut sim, "a1", |info| info.network = Some(NodeNetwork { problem: Some(problem.clone()), ..NodeNetwork::default() }));
    assert!(matches!(&sim.events[..], [event] if matches!(event.kind, EventKind::NetworkChanged { node: Some(_), .. })));
    sim.put_app("/host", |app| app.instances = 1, false);
    run(&mut sim, "/web", 1);
    assert_eq!(reasons_on(&sim, "a1"), [NoMatchReason::Network(NoAddress::Problem(problem))]);
    assert!(sim.state.tasks.values().next().unwrap().spec.uses_cluster_resolver());
    admit(&mut sim, "a1", |info| info.network = Some(NodeNetwork::default()));
    sim.settle();
    assert_eq!(hosts_of(&sim, "/web"), [3]);
}

#[test]
fn the_range_only_changes_while_no_task_has_an_address() {
    let mut sim = cluster(&["a1"]);
    run(&mut sim, "/web", 1);
    let settings = NetworkSettings { port: 9, ..small("10.8.0.0/24") };
    assert!(matches!(sim.apply(Command::SetNetwork { settings, at: sim.now }).result, Err(Rejection::Stale(_))));
    sim.scheduler.set_network(settings);
    sim.settle();
    assert_eq!(sim.state.network, Some(NetworkSettings { port: 9, ..small("10.9.0.0/27") }));
    assert!(matches!(sim.scheduler.network_warnings(), [warning] if warning.contains("keeps the range 10.9.0.0/27")));
    run(&mut sim, "/web", 0);
    assert_eq!(sim.state.network, Some(settings));
    assert_eq!(sim.state.subnets, [(AgentId::new("a1"), subnet("10.8.0.0/28"))].into());
}

#[test]
fn a_range_grows_under_its_tasks_once_the_cluster_and_its_nodes_support_that() {
    use crate::state::ClusterVersion;
    let mut sim = cluster(&["a1", "b1", "c1"]);
    sim.state.version = ClusterVersion(13);
    sim.scheduler.set_network(small("10.9.0.64/26"));
    run(&mut sim, "/web", 1);
    join(&mut sim, "d1");
    admit(&mut sim, "c1", |info| info.address = Some([10, 9, 0, 200].into()));
    admit(&mut sim, "a1", |info| _ = info.abilities.remove(Ability::LargeNetworks.as_str()));
    let kept = |sim: &Sim| (hosts_of(sim, "/web"), address_of_app(sim, "/web"), sim.state.subnet_of(&AgentId::new("c1")));
    let (before, configure) = (kept(&sim), |sim: &mut Sim, range: &str, warning: &str| {
        sim.scheduler.set_network(small(range));
        sim.settle();
        let warnings = sim.scheduler.network_warnings().join("\n");
        assert!(warnings.contains(warning) && warnings.is_empty() == warning.is_empty(), "{warnings}");
        (sim.state.network.unwrap().range.to_string(), sim.state.subnet_of(&AgentId::new("d1")))
    });
    let full = ("10.9.0.64/26".to_owned(), None);
    assert_eq!(configure(&mut sim, "10.9.0.0/25", "cluster version is too old"), full);
    assert_eq!(sim.apply(Command::RaiseVersion { to: ClusterVersion(14), at: sim.now }).result, Ok(()));
    assert_eq!(configure(&mut sim, "10.9.0.0/25", "node a1 is too old"), full);
    admit(&mut sim, "a1", |info| info.abilities = Ability::names_of_this_release());
    assert_eq!(configure(&mut sim, "10.9.0.0/24", "node c1 has its own address 10.9.0.200"), full);

    // The subnet of the apps is skipped.
    let grown = ("10.9.0.0/25".to_owned(), Some(subnet("10.9.0.0/28")));
    assert_eq!(configure(&mut sim, "10.9.0.0/25", ""), grown);
    assert_eq!((kept(&sim), sim.state.nodes_max(&sim.state.network.unwrap())), (before.clone(), 7));
    for (abilities, is_excluded) in [(Ability::names_of_this_release(), false), (BTreeSet::new(), true)] {
        let info = Box::new(AgentInfo { abilities, boot_id: "next".into(), ..AgentInfo::clone(&sim.state.agents["d1"].info) });
        let mut session = Session::new(info.id.clone(), Millis(1000), sim.clock());
        let effect = session.handle(SessionInput::Hello(info), &sim.state, sim.clock());
        assert_eq!(format!("{effect:?}").contains("too old for a range that has grown"), is_excluded, "{effect:?}");
    }
    assert_eq!(configure(&mut sim, "10.9.0.64/26", "addresses that would change"), grown);
    assert_eq!(sim.apply(Command::RemoveAgent { agent: AgentId::new("d1"), at: sim.now }).result, Ok(()));
    assert_eq!(configure(&mut sim, "10.9.0.64/26", ""), full);
    assert_eq!(kept(&sim), before);
}

#[test]
fn a_new_leader_expects_what_the_nodes_hold_before_they_have_connected() {
    use crate::decide::services::{Holdings, Interest, Parts, Selection, ServiceChange, Tracker};
    let hosts = ["a1", "b1", "c1"];
    let mut sim = cluster(&hosts);
    sim.scheduler.set_network(small("10.9.0.0/25"));
    for (host, number) in hosts.into_iter().zip(1..) {
        admit(&mut sim, host, |info| {
            (info.address, info.abilities) = (Some([192, 0, 2, number].into()), Ability::names_of_this_release());
            info.network = Some(NodeNetwork { public_key: Some(host.to_owned()), ..NodeNetwork::default() });
        });
    }
    run(&mut sim, "/web", 1);
    let target = sim.state.tasks.values().next().unwrap().agent.clone();
    let old = hosts.into_iter().find(|host| *host != target.as_str()).unwrap();
    admit(&mut sim, old, |info| info.abilities.clear());

    let mut parts = Parts::from(Tracker::new(&sim.state, sim.now).services());
    parts.set_holdings(&Holdings::expected(&sim.state, &parts, &|_| false, 0));
    let interest = Interest { needed: Interest::needed_by(&sim.state, &target, false), ..Interest::default() };
    let (none, subnet) = (Selection::default(), sim.state.subnet_of(&target));
    let selection = none.next(&parts, Some(&interest), subnet, 0);
    let changes = selection.changes_since(&none).flat_map(|list| serde_json::from_str::<Vec<_>>(list.get()).unwrap());
    let nodes = changes.filter_map(|change| if let ServiceChange::SetNode { agent, .. } = change { Some(agent) } else { None });
    assert_eq!(nodes.collect::<BTreeSet<_>>(), [target, AgentId::new(old)].into());
}

#[test]
fn outdated_subnets_and_addresses_are_rejected() {
    let mut sim = cluster(&["a1"]);
    run(&mut sim, "/web", 1);
    join(&mut sim, "b1");
    let at = sim.now;
    let assign = |agent: &str, text| Command::AssignSubnet { agent: AgentId::new(agent), subnet: subnet(text), at };
    let mut commands = vec![assign("a1", "10.9.0.16/28"), assign("b1", "10.9.0.0/28"), assign("b1", "10.9.0.32/28")];
    sim.put(|app| app.instances = 2);
    let decision = sim.decide(&mut sim.scheduler.clone(), sim.clock()).0;
    let launch = decision.commands.iter().flat_map(Command::launches).next().unwrap();
    for address in [None, Some([10, 9, 0, 3]), Some([10, 9, 0, 2]), Some([10, 9, 0, 19])] {
        let mut launch = Box::new(launch.clone());
        Arc::make_mut(&mut launch.spec).options.network.as_mut().unwrap().address = address.map(Into::into);
        commands.push(Command::LaunchTask { launch, at });
    }
    for command in commands {
        assert!(
            matches!(sim.apply(command.clone()).result, Err(Rejection::Stale(why)) if why.contains("subnet")),
            "{command:?}"
        );
    }
}

fn address_of_app(sim: &Sim, path: &str) -> Option<u8> {
    sim.state.app_addresses.get(path).map(|address| address.octets()[3])
}

fn delete(sim: &mut Sim, path: &str) {
    let (edits, deployment) = ([(AppId::parse(path).unwrap(), Edit::Remove)].into(), DeploymentId::new(path));
    let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: sim.now };
    assert_eq!(sim.apply(change::plan(&sim.state, request).unwrap().command()).result, Ok(()));
}

#[test]
fn restored_masters_skip_the_addresses_that_lost_ones_may_have_given() {
    let addresses = [false, true].map(|is_restored| {
        let mut sim = cluster(&["a1"]);
        sim.scheduler.set_network(small("10.9.0.0/26"));
        run(&mut sim, "/web", 1);
        if is_restored {
            assert_eq!(sim.apply(Command::RecoverCluster { lost: Vec::new(), at: sim.now }).result, Ok(()));
            sim.new_leader();
            sim.scheduler.set_network(small("10.9.0.0/26"));
        }
        run(&mut sim, "/other", 0);
        address_of_app(&sim, "/other")
    });
    assert_eq!(addresses, [Some(52), Some(57)]);
}

#[test]
fn an_app_keeps_its_address_and_another_gets_it_last() {
    let mut sim = cluster(&["a1", "b1", "c1", "d1"]);
    sim.scheduler.set_network(small("10.9.0.0/26"));
    for instances in [1, 0, 2] {
        run(&mut sim, "/web", instances);
        assert_eq!((address_of_app(&sim, "/web"), sim.state.subnets.len()), (Some(51), 3));
    }
    let assign = Command::AssignSubnet { agent: AgentId::new("d1"), subnet: subnet("10.9.0.48/28"), at: sim.now };
    assert!(sim.apply(assign).result.is_err() && sim.state.is_range_full());
    delete(&mut sim, "/web");
    assert_eq!(address_of_app(&sim, "/web"), Some(51), "its instances still run");
    run(&mut sim, "/other", 0);
    assert_eq!(["/web", "/other"].map(|path| address_of_app(&sim, path)), [None, Some(52)]);
    run(&mut sim, "/web", 1);
    assert_eq!(address_of_app(&sim, "/web"), Some(51));
    sim.put_by_force(|app| (app.instances, app.options.network) = (0, None));
    sim.settle();
    assert_eq!(address_of_app(&sim, "/web"), Some(51), "also outside the network");
    delete(&mut sim, "/web");
    sim.settle();
    (0..12).for_each(|number| run(&mut sim, &format!("/n{number}"), 0));
    assert_eq!(["/n9", "/n10", "/n11"].map(|path| address_of_app(&sim, path)), [Some(62), Some(51), None]);

    sim.scheduler.set_network(small("10.8.0.0/22"));
    sim.settle();
    assert_eq!(sim.state.app_addresses.values().filter(|address| subnet("10.8.3.224/27").contains(**address)).count(), 13);
}

#[test]
fn apps_get_addresses_with_the_cluster_version_once_no_node_is_in_their_range() {
    use crate::state::ClusterVersion;
    for (hosts, after_raise) in [(&["d1"][..], Some(51)), (&["a1", "b1", "c1", "d1"][..], None)] {
        let mut sim = cluster(hosts);
        sim.state.version = ClusterVersion(12);
        sim.scheduler.set_network(small("10.9.0.0/26"));
        run(&mut sim, "/web", 0);
        assert_eq!((address_of_app(&sim, "/web"), sim.state.subnets.len()), (None, hosts.len()));
        assert_eq!(sim.apply(Command::RaiseVersion { to: ClusterVersion(13), at: sim.now }).result, Ok(()));
        assert_eq!(address_of_app(&sim, "/web"), after_raise);
        assert_eq!(sim.apply(Command::RemoveAgent { agent: AgentId::new("d1"), at: sim.now }).result, Ok(()));
        assert_eq!(address_of_app(&sim, "/web"), Some(51));
    }
}

#[test]
fn a_deleted_app_stays_reachable_until_its_dependents_have_stopped() {
    use crate::decide::services::{ChangedObjects, Tracker};
    let mut sim = cluster(&["a1"]);
    let apps = ["/data/db", "/shop/web"];
    apps.into_iter().for_each(|path| run(&mut sim, path, 1));
    let shop = sim.state.tasks.values().last().unwrap().spec.network_scope();
    sim.put_app(apps[0], |app| app.options.network.as_mut().unwrap().reachable_from = vec![shop], true);
    sim.put_app(apps[1], |app| app.dependencies = [apps[0].to_owned()].into(), true);
    sim.settle();
    let (edits, deployment) =
        (apps.map(|path| (AppId::parse(path).unwrap(), Edit::Remove)).into(), DeploymentId::new("delete"));
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: sim.now };
    assert_eq!(sim.apply(change::plan(&sim.state, request).unwrap().command()).result, Ok(()));
    let mut tracker = Tracker::new(&sim.state, sim.now);
    let is_open = |tracker: &Tracker| tracker.services().addresses.values().any(|task| !task.reachable_from.is_empty());
    assert!(is_open(&tracker));
    let mut changed = ChangedObjects::default();
    let advance = Command::AdvanceDeployment { id: DeploymentId::new("delete"), from_step: 0, at: sim.now };
    sim.apply(advance).events.iter().for_each(|event| changed.add(event));
    tracker.update(&sim.state, changed, sim.now);
    assert!(!is_open(&tracker));
    assert!(tracker.services().names[apps[0]].is_single, "it has its names until its last exit");
}

#[test]
fn an_app_outside_the_network_has_its_names_from_its_creation() {
    use crate::decide::services::Tracker;
    let mut sim = cluster(&["a1"]);
    sim.scheduler.set_network(small("10.9.0.0/26"));
    sim.put_app("/host", |app| (app.instances, app.ports) = (0, Vec::new()), false);
    let services = |sim: &Sim| Tracker::new(&sim.state, sim.now).services().clone();
    assert!(services(&sim).apps.contains_key("/host") && services(&sim).names.is_empty());
    assert!(Tracker::for_clients(&sim.state, sim.now).services().apps.is_empty(), "the API lists what has a port");
    run(&mut sim, "/web", 0);
    let name = services(&sim).names["/host"].clone();
    assert!(name.address.is_some() && name.is_on_nodes && !services(&sim).names["/web"].is_on_nodes, "{name:?}");

    sim.put_app("/host", |app| app.instances = 1, true);
    sim.settle();
    let id = sim.state.tasks.keys().next().unwrap().clone();
    let task = sim.state.tasks.get_mut(&id).unwrap();
    (task.state, task.started_at) = (TaskState::Staging, None);
    let node = task.address.unwrap();
    assert_eq!(services(&sim).names["/host"].starting, [(node, None)]);
}
