//! Why visitors cannot reach an app through the edges.

use drover_api::drover::NotServed;
use drover_core::decide::services::labels::{Labels, Origin, Rule};
use drover_core::decide::services::{EdgeReport, RoutingError, ServiceDefinition};
use drover_core::model::apps::app::App;
use drover_core::model::ids::AgentId;
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Errors in an app's labels, errors that edges report for it, and ports that no edge serves.
pub(crate) fn routing_errors(state: &ClusterState, app: &App, edges: &[(&AgentId, &EdgeReport)]) -> Vec<NotServed> {
    let host = |edge: &AgentId| state.agents.get(edge).map_or_else(|| edge.to_string(), |agent| agent.info.host.clone());
    let labels = Labels::read(&ServiceDefinition::of(app));
    let without_edge = labels.rules.iter().filter_map(|rule| no_edge_for(rule, edges, &host));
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

/// An error if no edge serves a rule: the cluster has no edge, or none of the rule's groups.
fn no_edge_for(rule: &Rule, edges: &[(&AgentId, &EdgeReport)], host: &dyn Fn(&AgentId) -> String) -> Option<RoutingError> {
    let error = |reason: String, remedy: String| match rule.origin {
        Origin::Labels(index) => RoutingError::of_port(index, reason, remedy),
        Origin::Route(index) => RoutingError::of_route(index, "host", reason, remedy),
    };
    if edges.is_empty() {
        let means = if rule.is_route() { "routes" } else { "labels" };
        let remedy = "make a node an edge and admit it, see docs/guide/traffic.md";
        return Some(error(format!("the cluster has no edge, so its {means} lead no visitors here"), remedy.to_owned()));
    }
    let serves = |groups: &Option<BTreeSet<String>>| groups.as_ref().is_none_or(|groups| !groups.is_disjoint(&rule.groups));
    if edges.iter().any(|(_, report)| serves(&report.haproxy_groups)) {
        return None;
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
    use drover_core::model::ids::AppId;
    use drover_core::model::tasks::task::Program;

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
            let lines = routing_errors(&ClusterState::default(), &app, &edges);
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
            routing_errors(&ClusterState::default(), &app, edges).into_iter().map(|line| line.message).collect::<Vec<_>>()
        };
        assert_eq!(
            errors(&[(&e1, &external)]),
            ["no edge serves the group extrenal: set HAPROXY_GROUP to a group that an edge serves: e1 serves external, public"]
        );
        assert_eq!(errors(&[(&e1, &external), (&e2, &all)]), [""; 0]);
        assert!(errors(&[])[0].starts_with("the cluster has no edge"));
    }
}
