//! Why visitors cannot reach an app through the edges.

use super::problem_list::warning;
use super::words::sentence;
use drover_api::drover::{DeployProgress, NotServed, Severity, SubjectKind, Warning};
use drover_core::decide::closed_routes::ClosedRoute;
use drover_core::decide::entrances::{Entrances, NoEntrance};
use drover_core::decide::services::labels::{Labels, Origin, Rule};
use drover_core::decide::services::{EdgeReport, RoutingError, ServiceDefinition};
use drover_core::leader::edges::Edges;
use drover_core::model::apps::app::App;
use drover_core::model::ids::{AgentId, AppId};
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Errors in an app's labels, errors that edges report for it, and ports that no edge serves.
pub(crate) fn routing_errors(
    state: &ClusterState,
    entrances: &Entrances,
    app: &App,
    edges: &[(&AgentId, &EdgeReport)],
) -> Vec<NotServed> {
    let host = |edge: &AgentId| state.agents.get(edge).map_or_else(|| edge.to_string(), |agent| agent.info.host.clone());
    let labels = Labels::read(&ServiceDefinition::of(app));
    let without_edge = labels.rules.iter().filter_map(|rule| no_edge_for(rule, entrances, edges, &host));
    let found_here = without_edge.chain(labels.errors);
    let key = |error: &RoutingError| (error.path.clone(), error.message());
    let mut errors: BTreeMap<_, Vec<String>> = found_here.map(|error| (key(&error), Vec::new())).collect();
    for (edge, report) in edges {
        for error in report.routing_errors.get(&app.id).into_iter().flatten() {
            errors.entry(key(error)).or_default().push(host(edge));
        }
    }
    errors.into_iter().map(|((path, message), edges)| NotServed { path, message, edges }).collect_vec()
}

/// The problem of an app with closed routes that is not down for that.
pub(crate) fn closed_warning(state: &ClusterState, entrances: &Entrances, app: &App, now: Timestamp) -> Option<Warning> {
    let (id, closed) = (&app.id, entrances.closed_routes(state, app));
    let reasons = closed.iter().filter(|route| route.is_problem(now)).map(|route| sentence(&route.to_string())).collect_vec();
    (!reasons.is_empty() && entrances.keeps_out(state, app, now).is_none()).then(|| Warning {
        because: Some(reasons.join(" ")),
        next: Some(advice()),
        remedy: Some(format!("drover logs {id}")),
        ..warning(SubjectKind::App, id.as_str(), Severity::Warning, format!("{id} is not served as its routes ask"))
    })
}

fn advice() -> String {
    sentence(ClosedRoute::REMEDY)
}

/// Adds to the progress of an app what the edges find on its routes.
pub(super) fn with_routes(
    progress: DeployProgress,
    state: &ClusterState,
    (edges, entrances): (&Edges, &Entrances),
    app: &App,
) -> DeployProgress {
    let closed = entrances.closed_routes(state, app).into_iter().min_by_key(|route| route.may_open);
    let mut working = edges.reports().filter(|(_, report, _)| !report.is_down && report.error.is_none());
    let is_routed = !app.routes.is_empty() && progress.wanted > 0;
    DeployProgress {
        has_unchecked_routes: is_routed
            && working.any(|(_, report, is_current)| !is_current || report.unchecked_routes.contains(&app.id)),
        awaits_listener: closed.as_ref().is_some_and(|route| route.may_open),
        closed_route: closed.map(|route| route.error().message()),
        ..progress
    }
}

/// The problem of an app that is down for lack of an edge, or because all its routes are closed.
pub(crate) fn blocked_warning(id: &AppId, why: &NoEntrance) -> Warning {
    let is_closed = matches!(why, NoEntrance::Closed(_));
    Warning {
        because: Some(sentence(&why.to_string())),
        next: Some(if is_closed { advice() } else { "Its routes only work through an edge.".to_owned() }),
        remedy: Some(if is_closed { format!("drover logs {id}") } else { remedy_for(why) }),
        ..warning(SubjectKind::App, id.as_str(), Severity::Error, format!("{id} is down: nobody can reach it"))
    }
}

/// What helps, usually a command.
pub(super) fn remedy_for(why: &NoEntrance) -> String {
    match why {
        NoEntrance::Closed(_) | NoEntrance::OtherGroups => "drover proxy show".to_owned(),
        NoEntrance::Stopped(host) => format!("systemctl start droverd-haproxy   # on {host}"),
        NoEntrance::NotAdmitted(host) => format!("drover proxy admit {}", shlex::try_quote(host).unwrap_or_default()),
        NoEntrance::Away(_) => "drover nodes list".to_owned(),
        NoEntrance::NoEdge => "make a node an edge and admit it, see docs/guide/traffic.md".to_owned(),
    }
}

/// An error if no edge serves a rule: the cluster has no edge, or none of the rule's groups.
fn no_edge_for(
    rule: &Rule,
    entrances: &Entrances,
    edges: &[(&AgentId, &EdgeReport)],
    host: &dyn Fn(&AgentId) -> String,
) -> Option<RoutingError> {
    let error = |reason: String, remedy: String| match rule.origin {
        Origin::Labels(index) => RoutingError::of_port(index, reason, remedy),
        Origin::Route(index) => RoutingError::of_route(index, "host", reason, remedy),
    };
    let why = entrances.serving(rule).err()?;
    if why != NoEntrance::OtherGroups {
        let means = if rule.is_route() { "routes" } else { "labels" };
        return Some(error(format!("{why}, so its {means} lead no visitors here"), remedy_for(&why)));
    }
    let list = |words: &BTreeSet<String>| words.iter().map(String::as_str).collect_vec().join(", ");
    let served = edges.iter().map(|(edge, report)| {
        format!("{} serves {}", host(edge), report.haproxy_groups.as_ref().map(list).unwrap_or_default())
    });
    let message = match rule.groups.is_empty() {
        true => "it is in no group, and every edge serves only some".to_owned(),
        false => format!("no edge serves the group {}", list(&rule.groups)),
    };
    let remedy = format!("set HAPROXY_GROUP to a group that an edge serves: {}", served.collect_vec().join("; "));
    Some(error(message, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::agent::AgentInfo;
    use drover_core::model::tasks::task::Program;
    use drover_core::state::{ClusterVersion, Command};

    /// The errors in a cluster in which these edges are up.
    fn errors_with(app: &App, edges: &[(&AgentId, &EdgeReport)]) -> Vec<NotServed> {
        let mut state = ClusterState::default();
        state.apply(&Command::RaiseVersion { to: ClusterVersion(12), at: Timestamp(1) }).result.unwrap();
        for (id, _) in edges {
            let info = Box::new(AgentInfo { is_edge: true, ..AgentInfo::new((*id).clone(), id.to_string()) });
            state.apply(&Command::AdmitAgent { info, at: Timestamp(1) }).result.unwrap();
        }
        let report = |id: &AgentId| edges.iter().find(|(edge, _)| *edge == id).map(|(_, report)| *report);
        routing_errors(&state, &Entrances::new(&state, state.agents.values(), report), app, edges)
    }

    #[test]
    fn an_error_is_listed_once_with_the_edges_that_report_it() {
        let mut app = App::new(AppId::parse("/web").unwrap(), Program::Shell("true".into()));
        app.labels.insert("HAPROXY_GROUP_X".into(), "external".into());
        let of_label = Labels::read(&ServiceDefinition::of(&app)).errors;
        let of_edge = RoutingError::of_port(0, "port 10000 is taken", "end that program");
        let reports = |errors: Vec<RoutingError>| EdgeReport {
            routing_errors: [(app.id.clone(), errors)].into(),
            ..EdgeReport::default()
        };
        let edges = [
            (AgentId::new("e1"), reports([of_label.clone(), vec![of_edge]].concat())),
            (AgentId::new("e2"), reports(of_label)),
            (AgentId::new("e3"), EdgeReport::default()),
        ];
        let errors = |edges: &[(AgentId, EdgeReport)]| -> Vec<String> {
            let edges: Vec<_> = edges.iter().map(|(id, report)| (id, report)).collect();
            let lines = errors_with(&app, &edges);
            lines.iter().map(|line| format!("{} {}", line.path, line.edges.join(" "))).collect()
        };
        assert_eq!(errors(&edges), ["/labels/HAPROXY_GROUP_X e1 e2", "/portDefinitions/0 e1"]);
        assert_eq!(errors(&[]), ["/labels/HAPROXY_GROUP_X "]);
    }

    #[test]
    fn a_group_that_no_edge_serves_is_an_error() {
        let mut app = App::new(AppId::parse("/web").unwrap(), Program::Shell("true".into()));
        let port = drover_core::model::apps::app::PortDefinition {
            port: 10_000,
            protocol: "tcp".into(),
            name: None,
            labels: BTreeMap::new(),
        };
        app.ports = vec![port];
        app.labels.insert("HAPROXY_GROUP".into(), "extrenal".into());
        let serves = |groups: &[&str]| EdgeReport {
            haproxy_groups: (!groups.is_empty()).then(|| groups.iter().map(|group| (*group).to_owned()).collect()),
            ..EdgeReport::default()
        };
        let (external, all) = (serves(&["external", "public"]), serves(&[]));
        let (e1, e2) = (AgentId::new("e1"), AgentId::new("e2"));
        let errors = |edges: &[(&AgentId, &EdgeReport)]| {
            errors_with(&app, edges).into_iter().map(|line| line.message).collect::<Vec<_>>()
        };
        assert_eq!(
            errors(&[(&e1, &external)]),
            ["no edge serves the group extrenal: set HAPROXY_GROUP to a group that an edge serves: e1 serves external, public"]
        );
        assert_eq!(errors(&[(&e1, &external), (&e2, &all)]), [""; 0]);
        assert!(errors(&[])[0].starts_with("the cluster has no edge"));
    }
}
