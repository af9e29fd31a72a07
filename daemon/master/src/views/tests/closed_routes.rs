//! Routes on whose port no instance accepts connections.

use super::*;
use crate::views::routing_errors::with_routes;
use drover_api::drover::DeployProgress;
use drover_core::decide::entrances::Entrances;
use drover_core::decide::services::Target;
use drover_core::model::apps::route::{Route, RoutePort};
use drover_core::model::cluster::agent::AgentInfo;

/// `/web` has a route to each of these ports, and its instance has just started. Both nodes are edges.
fn started(ports: &[u16]) -> Cluster {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    for agent in cluster.state.agents.clone().values() {
        let (info, at) = (Box::new(AgentInfo { is_edge: true, ..AgentInfo::clone(&agent.info) }), cluster.now.time);
        cluster.apply(Command::AdmitAgent { info, at });
        cluster.apply(Command::AdmitEdge { agent: agent.info.id.clone(), is_admitted: true, at });
    }
    let route =
        |port: &u16| Route { port: Some(RoutePort::Number(*port)), https: false, ..Route::new(format!("p{port}.test")) };
    cluster.put("/web", |app| (app.instances, app.routes) = (1, ports.iter().map(route).collect()));
    cluster.run(0);
    cluster
}

/// Lets the edges report these ports as closed.
fn report(cluster: &mut Cluster, closed: [&[u16]; 2]) -> Edges {
    let mut edges = Edges::default();
    for (edge, ports) in ["n1", "n2"].map(AgentId::new).iter().zip(closed) {
        let closed_routes = [(AppId::parse("/web").unwrap(), ports.iter().copied().map(Target::Number).collect())].into();
        edges.sent(edge, 1, 1, 1);
        edges.received(edge, 1, EdgeReport { revision: 1, closed_routes, ..EdgeReport::default() });
    }
    cluster.scheduler.set_edges(Arc::new(edges.clone()), 1);
    cluster.run(10);
    edges
}

fn progress(cluster: &Cluster, edges: &Edges) -> DeployProgress {
    let (state, record) = (&cluster.state, &cluster.state.apps["/web"]);
    let entrances = Entrances::new(state, state.agents.values(), |id| edges.report(id));
    with_routes(DeployProgress::of(state, record, cluster.now.time), state, (edges, &entrances), &record.app)
}

fn problems(cluster: &Cluster) -> Vec<String> {
    cluster.warnings().into_iter().map(|it| format!("{}: {}", it.code.unwrap(), it.because.unwrap_or_default())).collect()
}

const CLOSED: &str = "No instance accepts connections on port 81, to which the route of p81.test leads.";

#[test]
fn a_port_that_all_edges_find_closed_is_a_problem() {
    for (ports, closed, state, code) in [
        (&[81][..], [&[81][..], &[81]], "unreachable", Some("app_down")),
        (&[80, 81], [&[81], &[81]], "healthy", Some("app_not_served")),
        (&[81], [&[81], &[]], "healthy", None),
        (&[80], [&[81], &[81]], "healthy", None),
    ] {
        let mut cluster = started(ports);
        let edges = report(&mut cluster, closed);
        assert_eq!(problems(&cluster), Vec::from_iter(code.map(|code| format!("{code}: {CLOSED}"))), "{ports:?} {closed:?}");
        let progress = progress(&cluster, &edges);
        let seen = (cluster.app("/web").0.state.label(), progress.closed_route.is_some(), progress.awaits_listener);
        assert_eq!(seen, (state, code.is_some(), false), "{ports:?} {closed:?}");
        cluster.put("/web", |app| app.instances = 0);
        cluster.run(0);
        assert_eq!(problems(&cluster), [""; 0]);
    }
}

#[test]
fn a_new_instance_has_a_minute_to_listen() {
    let mut cluster = started(&[81]);
    let close = |cluster: &mut Cluster, closed_ports| {
        let task = cluster.state.tasks.values().next().unwrap().clone();
        cluster.record(&task, TaskState::Running, Reason::Normal, "", Health { closed_ports, ..Health::default() });
    };
    close(&mut cluster, vec![81]);
    cluster.run(59);
    assert_eq!((problems(&cluster), progress(&cluster, &Edges::default()).awaits_listener), (vec![], true));
    cluster.run(1);
    assert_eq!(problems(&cluster), [format!("app_down: {CLOSED}")]);
    close(&mut cluster, vec![]);
    assert_eq!((problems(&cluster), progress(&cluster, &Edges::default()).closed_route), (vec![], None));
}
