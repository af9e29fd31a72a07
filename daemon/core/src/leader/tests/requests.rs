//! Where edges send requests while instances are replaced, start to listen, or leave with their node.

use super::*;
use crate::decide::services::labels::{InstanceProtocol, Labels};
use crate::decide::services::{ChangedObjects, EdgeReport, Holds, InstanceState, Tracker, served};
use crate::decide::settling::LISTENING;
use crate::model::apps::route::{Route, RoutePort};
use crate::model::apps::route_options::BasicAuth;
use crate::model::tasks::health::Health;
use crate::model::volumes::volume::VolumeRequest;
use itertools::Itertools;
use std::sync::Arc;

/// Each word is a label `n_NAME=VALUE`, or a route `HOST/PATH=PORT`. Port 0 is the first declared one, and `!` adds a password.
fn define(app: &mut App, program: &str, words: &str) {
    let port =
        |name: &str| PortDefinition { port: 0, protocol: "tcp".into(), name: Some(name.into()), labels: BTreeMap::new() };
    (app.program, app.instances, app.ports) = (Program::Shell(program.into()), 1, vec![port("a"), port("b")]);
    (app.routes, app.labels) = Default::default();
    for (name, value) in words.split(' ').filter_map(|word| word.split_once('=')) {
        let Some((host, path)) = name.split_once('/') else {
            app.labels.insert(format!("HAPROXY_{name}"), value.into());
            continue;
        };
        let port = Some(value.trim_end_matches('!').parse().unwrap()).filter(|port| *port > 0).map(RoutePort::Number);
        let mut route = Route { path: format!("/{path}"), port, ..Route::new(host.into()) };
        route.options.basic_auth = value.ends_with('!').then(|| BasicAuth { realm: "a".into(), users: Vec::new() });
        app.routes.push(route);
    }
}

fn deployed(words: &str) -> Sim {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| define(app, "v1", words));
    sim.pass_with_decisions(10);
    sim
}

/// For each host name with a path, the programs and ports that get its requests. Declared ports have their names.
fn routing(sim: &Sim) -> String {
    routing_of(sim, &Tracker::for_edges(&sim.state, sim.now))
}

fn routing_of(sim: &Sim, tracker: &Tracker) -> String {
    let service = &tracker.services().apps["/web"];
    let mut lines = Vec::new();
    for served in served(&service.definition, Labels::read(&service.definition).rules) {
        let reached = service.instances.iter().filter_map(|(task, instance)| {
            let (task, way) =
                (&sim.state.tasks[task], served.ways.to(instance).filter(|way| instance.takes_requests(way.target))?);
            let target = instance.rerouted(way.target, served.rule.is_route())?;
            let (Program::Shell(program), port) = (&task.spec.program, instance.socket_for_edge(target, false)?.port()) else {
                return None;
            };
            let port =
                task.allocation.ports.iter().position(|own| *own == port).map_or(port.to_string(), |at| ["a", "b"][at].into());
            Some(format!("{program}:{port}{}", if way.protocol == InstanceProtocol::H2 { ":h2" } else { "" }))
        });
        let reached = reached.sorted().join(",");
        lines.extend(served.rule.hosts.iter().map(|host| format!("{host}{}={reached}", served.rule.paths.first().unwrap())));
    }
    lines.into_iter().sorted().join(" ")
}

fn task_of(sim: &Sim, program: &str) -> Task {
    sim.state.tasks.values().find(|task| task.spec.program == Program::Shell(program.into())).unwrap().clone()
}

fn close(sim: &mut Sim, program: &str, closed_ports: &[u16]) {
    sim.tell_health(&task_of(sim, program), Health { closed_ports: closed_ports.into(), ..Health::default() });
}

#[test]
fn each_instance_gets_the_requests_that_its_version_has_asked_for() {
    for (old, new, expect) in [
        ("x/=8000", "x/=8080", "x/=v1:8000,v2:8080"),
        ("x/=0", "x/=8080", "x/=v1:a,v2:8080"),
        ("x/=8000", "x/=0", "x/=v1:8000,v2:a"),
        ("x/=80", "y/=80", "x/=v1:80 y/=v2:80"),
        ("x/old=80", "x/new=80", "x/new/=v2:80 x/old/=v1:80"),
        ("x/=80 y/=80", "x/=81 y/=82", "x/=v1:80,v2:81 y/=v1:80,v2:82"),
        ("x/=80 y/=81", "x/=82 y/=82", "x/=v1:80,v2:82 y/=v1:81,v2:82"),
        ("x/=80", "x/=80 x/api=81", "x/=v1:80,v2:80 x/api/=v1:80,v2:81"),
        ("x/=80 x/api=81", "x/=80", "x/=v1:80,v2:80 x/api/=v1:81,v2:80"),
        ("x/=80 x/open=81", "x/=80!", "x/=v1:80,v2:80"),
        ("x/=0", "x/=0 0_INSTANCE_PROTOCOL=h2", "x/=v1:a,v2:a:h2"),
        ("0_VHOST=x 0_INSTANCE_PROTOCOL=h2", "0_VHOST=x", "x/=v1:a:h2,v2:a"),
        ("0_VHOST=x", "1_VHOST=x", "x/=v1:a,v2:b"),
        ("0_VHOST=x", "0_VHOST=y", "x/=v1:a y/=v1:a,v2:a"),
        ("0_VHOST=x", "x/=81", "x/=v1:a,v2:81"),
    ] {
        let mut sim = deployed(old);
        sim.put(|app| {
            define(app, "v2", new);
            app.rollout.canary = 1;
        });
        sim.pass_with_decisions(10);
        assert_eq!(routing(&sim), expect, "{old} to {new}");
    }
}

#[test]
fn an_edge_of_the_previous_release_reaches_old_instances_without_their_definitions() {
    for (old, new, expect) in [
        ("x/=8000", "x/=8080", "x/=v1:8000,v2:8080"),
        ("x/=0", "x/=8080", "x/=v1:a,v2:8080"),
        ("x/=8000", "x/=0", "x/=v1:8000,v2:a"),
        ("x/=0", "x/=0 0_INSTANCE_PROTOCOL=h2", "x/=v1:a"),
    ] {
        let mut sim = deployed(old);
        sim.put(|app| {
            define(app, "v2", new);
            app.rollout.canary = 1;
        });
        sim.pass_with_decisions(10);
        let tracker = Tracker::for_earlier_edges(&sim.state, sim.now);
        assert_eq!(tracker.services().apps["/web"].definition.earlier, []);
        assert_eq!(routing_of(&sim, &tracker), expect, "{old} to {new}");
    }
}

#[test]
fn a_route_ends_with_the_last_instance_that_has_it() {
    for program in ["v1", "v2"] {
        let mut sim = deployed("x/=80");
        sim.put(|app| define(app, program, "y/=80"));
        sim.pass_with_decisions(10);
        assert_eq!(routing(&sim), format!("y/={program}:80"));
    }
}

/// The new version runs, and does not listen on port 80.
fn replacing(mut sim: Sim) -> Sim {
    sim.put(|app| define(app, "v2", "x/=80 y/=81"));
    sim.step();
    assert_eq!(task_of(&sim, "v2").spec.options.routed_ports, [80, 81]);
    close(&mut sim, "v2", &[80]);
    sim
}

#[test]
fn an_instance_that_listens_serves_until_its_replacement_does() {
    let mut sim = replacing(deployed("x/=80 y/=81"));
    sim.pass_with_decisions(100);
    assert_eq!(routing(&sim), "x/=v1:80 y/=v1:81,v2:81");
    close(&mut sim, "v2", &[]);
    sim.pass_with_decisions(1);
    assert_eq!((routing(&sim).as_str(), sim.state.deployments.len()), ("x/=v2:80 y/=v2:81", 0));
}

#[test]
fn an_instance_serves_until_the_agent_of_its_replacement_has_confirmed_the_settling_time() {
    let mut sim = deployed("x/=80");
    assert_eq!(task_of(&sim, "v1").spec.options.settling, None);
    sim.put(|app| {
        define(app, "v2", "x/=80");
        app.settling = None;
    });
    sim.step();
    assert_eq!(task_of(&sim, "v2").spec.options.settling, Some(crate::decide::settling::REPLACING));
    sim.tell_health(&task_of(&sim, "v2"), Health { is_settling: true, ..Health::default() });
    sim.pass_with_decisions(60);
    assert_eq!(routing(&sim), "x/=v1:80,v2:80");
    sim.tell_health(&task_of(&sim, "v2"), Health::default());
    sim.pass_with_decisions(1);
    assert_eq!((routing(&sim).as_str(), sim.state.deployments.len()), ("x/=v2:80", 0));
}

#[test]
fn the_first_deployment_waits_until_the_instance_listens_but_not_for_ever() {
    for listens in [true, false] {
        let mut sim = Sim::new(&["a1"]);
        sim.put(|app| define(app, "v1", "x/=80"));
        while sim.state.tasks.is_empty() {
            assert!(sim.step());
        }
        close(&mut sim, "v1", &[80]);
        sim.pass_with_decisions(10);
        assert_eq!(sim.state.deployments.len(), 1);
        if listens {
            close(&mut sim, "v1", &[]);
        }
        sim.pass_with_decisions(if listens { 1 } else { LISTENING.0 / 1000 - 9 });
        assert_eq!(sim.state.deployments.len(), 0);
    }
}

#[test]
fn a_port_that_never_listens_does_not_stop_a_deployment() {
    for is_of_earlier_release in [false, true] {
        let mut sim = deployed("x/=80 y/=81");
        let old = task_of(&sim, "v1").id;
        match is_of_earlier_release {
            true => Arc::make_mut(&mut sim.state.tasks.get_mut(&old).unwrap().spec).options = Default::default(),
            false => close(&mut sim, "v1", &[80]),
        }
        sim.state.rebuild_indexes();
        let mut sim = replacing(sim);
        sim.pass_with_decisions(LISTENING.0 / 1000 - 1);
        assert!(sim.state.tasks[&old].is_running());
        sim.pass_with_decisions(2);
        assert_eq!((routing(&sim).as_str(), sim.state.deployments.len()), ("x/= y/=v2:81", 0));
    }
}

#[test]
fn a_corrected_route_ends_the_wait_for_its_port() {
    let mut sim = replacing(deployed("x/=80 y/=81"));
    sim.pass_with_decisions(10);
    sim.put_by_force(|app| define(app, "v2", "x/=82 y/=81"));
    sim.pass_with_decisions(10);
    assert_eq!((routing(&sim).as_str(), sim.state.deployments.len()), ("x/=v2:82 y/=v2:81", 0));
}

#[test]
fn the_certificates_of_an_edge_are_unknown_until_it_reports_them() {
    let (mut sim, mut edges, id) = (Sim::new(&["a1"]), Edges::default(), AgentId::new("a1"));
    assert!(edges.know_certificates(&sim.state));
    let agent = sim.state.agents.get_mut(&id).unwrap();
    (Arc::make_mut(&mut agent.info).is_edge, agent.may_be_edge) = (true, Some(true));
    edges.sent(&id, 1, 1, 6);
    assert!(!edges.know_certificates(&sim.state));
    edges.received(&id, 1, EdgeReport { revision: 1, certificates: Some(Default::default()), ..EdgeReport::default() });
    assert!(edges.know_certificates(&sim.state));
}

/// An edge that follows the events.
struct Edge(Tracker, Holds);

impl Edge {
    fn new(sim: &mut Sim) -> Self {
        let mut edge = Self(Tracker::for_edges(&sim.state, sim.now), Holds::default());
        assert!(!edge.holds(sim));
        edge
    }

    fn holds(&mut self, sim: &mut Sim) -> bool {
        let mut changed = ChangedObjects::default();
        sim.events.drain(..).for_each(|event| changed.add(&event));
        self.0.update(&sim.state, changed, sim.now);
        assert_eq!(self.0.services(), Tracker::for_edges(&sim.state, sim.now).services());
        self.1.update(&Arc::new(self.0.services().clone()), sim.clock().monotonic);
        self.1.contains(&AppId::parse("/web").unwrap())
    }
}

#[test]
fn requests_are_held_while_the_only_instance_is_replaced_unless_it_fails() {
    for is_crashing in [false, true] {
        let mut sim = Sim::new(&["a1"]);
        let volume = VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() };
        sim.put(|app| {
            define(app, "v1", "x/=80");
            app.options.volumes = vec![volume];
        });
        sim.pass_with_decisions(10);
        let mut edge = Edge::new(&mut sim);
        sim.put(|app| define(app, "v2", "x/=80"));
        sim.decide_and_apply();
        assert!(edge.holds(&mut sim), "the old instance is to stop");
        sim.agents_act();
        assert!(sim.state.tasks.is_empty() && edge.holds(&mut sim));
        sim.crashing = is_crashing;
        sim.step();
        assert_eq!(edge.holds(&mut sim), !is_crashing);
    }
}

#[test]
fn an_edge_that_boots_with_the_only_instance_holds_its_requests_unless_the_power_was_cut() {
    for is_planned in [true, false] {
        let mut sim = Sim::new(&["a1"]);
        let volume = VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() };
        sim.put(|app| {
            define(app, "v1", "x/=80");
            app.options.volumes = vec![volume];
        });
        sim.pass_with_decisions(10);
        let (task, at) = (task_of(&sim, "v1"), sim.now);
        let (agent, info) = (task.agent.clone(), Box::new(sim.state.agents[&task.agent].info.as_ref().clone()));
        let status = TaskStatus { reason: Reason::Reboot, ..sim.status(&task.id, task.seq + 1, TaskState::Gone) };
        let away = match is_planned {
            true => Command::MarkAgentAbsent { agent: agent.clone(), absence: None, at },
            false => Command::MarkAgentUnreachable { agent: agent.clone(), at },
        };
        let holds_at_boot = |sim: &mut Sim| Edge(Tracker::for_edges(&sim.state, sim.now), Holds::default()).holds(sim);
        sim.apply(away).result.unwrap();
        for command in [Command::AdmitAgent { info, at }, Command::RecordStatus { agent, status: Box::new(status), at }] {
            sim.apply(command).result.unwrap();
            assert_eq!(holds_at_boot(&mut sim), is_planned);
        }
        sim.decide_and_apply();
        assert_eq!((sim.state.tasks.len(), holds_at_boot(&mut sim)), (1, is_planned));
    }
}

#[test]
fn the_requests_of_an_app_that_crashes_or_is_suspended_are_not_held() {
    let crash = |sim: &mut Sim| {
        let task = task_of(sim, "v1");
        sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
    };
    let suspend: fn(&mut Sim) = |sim| sim.put(|app| app.instances = 0);
    for event in [crash, suspend] {
        let mut sim = deployed("x/=80");
        let mut edge = Edge::new(&mut sim);
        event(&mut sim);
        sim.decide_and_apply();
        assert!(!edge.holds(&mut sim) && routing(&sim) == "x/=");
    }
}

#[test]
fn a_shutdown_waits_until_edges_have_no_requests_for_the_node() {
    for (instances, expect) in [(1, InstanceState::Ready), (2, InstanceState::Draining)] {
        let mut sim = deployed("x/=80");
        sim.put(|app| app.instances = instances);
        sim.pass_with_decisions(10);
        let (task, mut edge) = (task_of(&sim, "v1"), Edge::new(&mut sim));
        let (mut session, mut edges, id) =
            (Session::new(task.agent.clone(), Millis(1000), sim.clock()), Edges::default(), AgentId::new("e1"));
        edges.sent(&id, 1, next_revision(0, 6), 6);
        session.set_edges(Arc::new(edges.clone()), 6, sim.clock());
        let info = AgentInfo { is_stopping: true, ..sim.state.agents[&task.agent].info.as_ref().clone() };
        let Ok(SessionEffect::Propose(commands)) = session.handle(SessionInput::Hello(info.into()), &sim.state, sim.clock())
        else {
            panic!()
        };
        commands.into_iter().for_each(|command| sim.apply(command).result.unwrap());
        assert!(!session.proposed(true, &sim.state).unwrap().contains(&SessionOutput::Withdrawn) && session.is_draining());

        assert_eq!(edge.holds(&mut sim), instances == 1);
        let instance = &edge.0.services().apps["/web"].instances[&task.id];
        assert_eq!((instance.is_leaving_edges(), instance.state), (true, expect), "other tasks may need the only instance");
        assert!(sim.state.tasks[&task.id].is_running(), "systemd stops it");
        for (drained, expect) in [(None, None), (Some(task.id.clone()), Some(SessionOutput::Withdrawn))] {
            let report =
                EdgeReport { revision: next_revision(0, 6), drained: drained.into_iter().collect(), ..EdgeReport::default() };
            edges.received(&id, 1, report);
            session.set_edges(Arc::new(edges.clone()), 6, sim.clock());
            assert_eq!(session.withdrawn(&sim.state), expect);
        }
        assert!(!session.is_draining());
    }
}

#[test]
fn a_shutdown_does_not_wait_in_a_cluster_that_cannot_record_it() {
    let mut sim = deployed("x/=80");
    sim.state.version = ClusterVersion(13);
    let (agent, mut edges) = (task_of(&sim, "v1").agent, Edges::default());
    let mut session = Session::new(agent.clone(), Millis(1000), sim.clock());
    edges.sent(&AgentId::new("e1"), 1, 1, 6);
    session.set_edges(Arc::new(edges), 6, sim.clock());
    let info = AgentInfo { is_stopping: true, ..sim.state.agents[&agent].info.as_ref().clone() };
    let Ok(SessionEffect::Send(messages)) = session.handle(SessionInput::Hello(info.into()), &sim.state, sim.clock()) else {
        panic!()
    };
    assert_eq!(messages.last(), Some(&SessionOutput::Withdrawn));
}
