//! Decides whether visitors can reach an app. An app whose routes no live edge serves is down, whatever its instances do. Alarms, the
//! status, the problems and `why` all ask here. The same holds if all its routes are [closed](super::closed_routes).
//!
//! An edge is live if it is admitted, its node is up or has only stopped its agent, and it has not reported that HAProxy is down. Apps
//! that only have labels never count as down: their labels may be meant for marathon-lb.

use crate::decide::closed_routes::ClosedRoute;
use crate::decide::services::labels::{Labels, Rule};
use crate::decide::services::{EdgeReport, ServiceDefinition, Target};
use crate::model::apps::app::App;
use crate::model::cluster::agent::Agent;
use crate::model::ids::{AgentId, AppId};
use crate::model::time::Timestamp;
use crate::state::ClusterState;
use std::collections::{BTreeMap, BTreeSet};

/// The edges through which visitors can come.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Entrances {
    /// The live edges, with the groups that each serves. `None`: all.
    live: BTreeMap<AgentId, Option<BTreeSet<String>>>,
    /// The [closed routes](EdgeReport::closed_routes) of those that have reported to this leader.
    closed: BTreeMap<AgentId, BTreeMap<AppId, BTreeSet<Target>>>,
    /// What is wrong with one of the other edges: the one that is the easiest to mend.
    closest: Option<NoEntrance>,
}

/// Why no edge serves something. The texts name an edge by its host name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum NoEntrance {
    /// Edges serve the routes, but all are closed. This is one of them.
    #[error("{0}")]
    Closed(Box<ClosedRoute>),
    /// The live edges only serve other groups.
    #[error("no edge that is up serves its HAPROXY_GROUP")]
    OtherGroups,
    /// HAProxy is down.
    #[error("no edge works: HAProxy is not running on {0}")]
    Stopped(String),
    /// A node waits for its admission.
    #[error("no edge works: {0} is not admitted")]
    NotAdmitted(String),
    /// All edges are lost, or unknown to restored masters.
    #[error("the cluster has no edge that is up: {0} is away")]
    Away(String),
    /// No node is an edge.
    #[error("the cluster has no edge")]
    NoEdge,
}

impl Entrances {
    /// `nodes` includes all edges. `report` returns what an edge has last reported to this leader.
    pub fn new<'a>(
        state: &ClusterState,
        nodes: impl Iterator<Item = &'a Agent>,
        report: impl Fn(&AgentId) -> Option<&'a EdgeReport>,
    ) -> Self {
        let (mut live, mut others) = (BTreeMap::new(), Vec::new());
        for edge in nodes.filter(|agent| agent.info.is_edge) {
            let (host, report) = (|| edge.info.host.clone(), report(&edge.info.id));
            match () {
                () if !edge.tasks_count_as_running() || state.is_awaited(edge) => others.push(NoEntrance::Away(host())),
                () if !state.admits_as_edge(edge) => others.push(NoEntrance::NotAdmitted(host())),
                () if report.is_some_and(|report| report.is_down) => others.push(NoEntrance::Stopped(host())),
                () => _ = live.insert(edge.info.id.clone(), report.and_then(|report| report.haproxy_groups.clone())),
            }
        }
        let reported = live.keys().filter_map(|id| Some((id, report(id).filter(|report| report.revision > 0)?)));
        let closed = reported.map(|(id, report)| (id.clone(), report.closed_routes.clone())).collect();
        Self { live, closed, closest: others.into_iter().min() }
    }

    /// As far as the state shows them, without the reports of edges.
    pub fn of_state(state: &ClusterState) -> Self {
        Self::new(state, state.agents.values(), |_| None)
    }

    /// The live edges that serve a rule.
    ///
    /// # Errors
    /// There is none.
    pub fn serving(&self, rule: &Rule) -> Result<Vec<&AgentId>, NoEntrance> {
        let serves = |groups: &Option<BTreeSet<String>>| groups.as_ref().is_none_or(|groups| !groups.is_disjoint(&rule.groups));
        let edges: Vec<&AgentId> = self.live.iter().filter(|(_, groups)| serves(groups)).map(|(id, _)| id).collect();
        if edges.is_empty() { Err(self.lack().unwrap_or(NoEntrance::OtherGroups)) } else { Ok(edges) }
    }

    /// Why there is no live edge, if there is none.
    pub fn lack(&self) -> Option<NoEntrance> {
        self.live.is_empty().then(|| self.closest.clone().unwrap_or(NoEntrance::NoEdge))
    }

    /// The closed routes of an app that should run, among those that a live edge serves. If only some edges cannot connect, the app is
    /// not the cause.
    pub fn closed_routes(&self, state: &ClusterState, app: &App) -> Vec<ClosedRoute> {
        let is_reported = || self.closed.values().any(|apps| apps.contains_key(&app.id));
        let has_closed_port = || state.instances_of_app(&app.id).any(|it| !it.task().health.closed_ports.is_empty());
        if app.routes.is_empty() || state.wanted(app) == 0 || !(is_reported() || has_closed_port()) {
            return Vec::new();
        }
        let closed = |rule: &Rule| {
            let mut reports = self.serving(rule).ok()?.into_iter().filter_map(|edge| self.closed.get(edge)).peekable();
            let is_refused = reports.peek().is_some()
                && reports.all(|apps| apps.get(&app.id).is_some_and(|ports| ports.contains(&rule.target)));
            ClosedRoute::of(state, app, rule, is_refused)
        };
        Labels::read(&ServiceDefinition::of(app)).rules.iter().filter_map(closed).collect()
    }

    /// Why nobody can reach an app that has routes and should run. That includes a start, until an instance listens.
    pub fn blocks(&self, state: &ClusterState, app: &App) -> Option<NoEntrance> {
        self.no_edge_for(state, app).or_else(|| {
            let closed = Some(self.closed_routes(state, app)).filter(|closed| closed.len() == app.routes.len())?;
            closed.into_iter().max_by_key(|route| route.starting_since).map(|route| NoEntrance::Closed(Box::new(route)))
        })
    }

    /// As [`Self::blocks`], except during an ordinary start.
    pub fn keeps_out(&self, state: &ClusterState, app: &App, now: Timestamp) -> Option<NoEntrance> {
        self.blocks(state, app).filter(|why| !matches!(why, NoEntrance::Closed(route) if !route.is_problem(now)))
    }

    fn no_edge_for(&self, state: &ClusterState, app: &App) -> Option<NoEntrance> {
        if app.routes.is_empty() || self.live.values().any(Option::is_none) || state.wanted(app) == 0 {
            return None;
        }
        self.lack().or_else(|| {
            let rules = Labels::read(&ServiceDefinition::of(app)).rules;
            let mut routes = rules.iter().filter(|rule| rule.is_route()).peekable();
            (routes.peek().is_some() && routes.all(|rule| self.serving(rule).is_err())).then_some(NoEntrance::OtherGroups)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::apps::route::{Route, RoutePort};
    use crate::model::apps::route_options::RouteOptions;
    use crate::model::cluster::agent::{AgentInfo, test_agent};
    use crate::model::tasks::task::Program;
    use crate::state::Command;

    #[test]
    fn only_a_live_edge_of_its_group_is_an_entrance_to_an_app() {
        let (mut state, at, agent) = (ClusterState::at_newest_version(), Timestamp(1), AgentId::new("e"));
        let plain = App { instances: 1, ..App::new(AppId::parse("/web").unwrap(), Program::Shell("true".into())) };
        let (host, path, port, options) = ("a.test".into(), "/".into(), Some(RoutePort::Number(80)), RouteOptions::default());
        let route = Route { host, path, port, https: false, redirect: false, shared: false, options };
        let routed = App { routes: vec![route], ..plain.clone() };
        let check = |state: &ClusterState, report: Option<&EdgeReport>, expect: Option<NoEntrance>| {
            let entrances = Entrances::new(state, state.agents.values(), |_| report);
            assert_eq!(entrances.blocks(state, &routed), expect);
            assert_eq!(entrances.blocks(state, &plain), None);
            assert_eq!(entrances.blocks(state, &App { instances: 0, ..routed.clone() }), None);
        };
        check(&state, None, Some(NoEntrance::NoEdge));
        let info = Box::new(AgentInfo { is_edge: true, ..test_agent("e") });
        state.apply(&Command::AdmitAgent { info, at }).result.unwrap();
        check(&state, None, Some(NoEntrance::NotAdmitted("e".into())));
        state.apply(&Command::AdmitEdge { agent: agent.clone(), is_admitted: true, at }).result.unwrap();
        check(&state, None, None);
        check(&state, Some(&EdgeReport { is_down: true, ..EdgeReport::default() }), Some(NoEntrance::Stopped("e".into())));
        let internal = EdgeReport { haproxy_groups: Some(["internal".into()].into()), ..EdgeReport::default() };
        check(&state, Some(&internal), Some(NoEntrance::OtherGroups));
        state.apply(&Command::MarkAgentUnreachable { agent, at }).result.unwrap();
        check(&state, None, Some(NoEntrance::Away("e".into())));
    }
}
