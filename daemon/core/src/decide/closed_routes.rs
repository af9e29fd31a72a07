//! A route is *closed* if its app has instances that run and pass their checks, and none of them accepts connections on its port.
//!
//! Agents report the ports on which an instance has not listened since its start. Edges report the rest: a listener that has died, and a
//! route that was changed to another port while the instances stayed. Labels never count, because they may be meant for marathon-lb.

use crate::decide::services::labels::{Origin, Rule};
use crate::decide::services::{RoutingError, Target, routed_port};
use crate::model::apps::app::App;
use crate::model::tasks::task::Task;
use crate::model::time::{Millis, Timestamp};
use crate::state::ClusterState;
use itertools::Itertools;

/// How long a new instance may take to listen before that is a problem.
const START_TIME: Millis = Millis::from_secs(60);

/// A closed route.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("no instance accepts connections on port {port}, to which the route of {name} leads")]
pub struct ClosedRoute {
    /// Its index among the routes of the app.
    pub index: usize,
    /// Whether an instance has not listened there since its start, and so may still do that.
    pub may_open: bool,
    /// If that is so for all instances: since when the first has been running.
    pub(super) starting_since: Option<Timestamp>,
    name: String,
    port: String,
}

impl ClosedRoute {
    /// What helps.
    pub const REMEDY: &str =
        "correct the port of the route, or let the program listen there on 0.0.0.0; restart it if it has stopped listening";

    /// `is_refused`: the edges report that the ready instances do not accept their connections for this rule.
    pub(super) fn of(state: &ClusterState, app: &App, rule: &Rule, is_refused: bool) -> Option<Self> {
        let Origin::Route(index) = rule.origin else { return None };
        let route = app.routes.get(index)?;
        let up = state.instances_of_app(&app.id).filter(|it| it.is_running() && it.passes_checks()).map(|it| it.task());
        let with_port = |task| Some((task, port_of(task, rule.target)?));
        let up = up.filter_map(with_port).collect_vec();
        let unopened = up.iter().filter(|(task, port)| task.health.closed_ports.contains(port)).count();
        if up.is_empty() || (unopened < up.len() && !is_refused) {
            return None;
        }
        let port = match (up.iter().map(|(_, port)| port).all_equal_value(), rule.target) {
            (Ok(port), _) => port.to_string(),
            (Err(_), Target::Number(port)) => port.to_string(),
            (Err(_), Target::Declared(index)) => format!("$PORT{index}"),
        };
        let since = up.iter().map(|(task, _)| task.running_since).min().flatten();
        let name = format!("{}{}", route.host, route.path.trim_end_matches('/'));
        Some(Self { index, may_open: unopened > 0, starting_since: since.filter(|_| unopened == up.len()), name, port })
    }

    /// Whether it is no ordinary start any more.
    pub fn is_problem(&self, now: Timestamp) -> bool {
        self.starting_since.is_none_or(|since| now.since(since) >= START_TIME)
    }

    /// As an error in the definition of its app.
    pub fn error(&self) -> RoutingError {
        RoutingError::of_route(self.index, "port", self.to_string(), Self::REMEDY)
    }
}

fn port_of(task: &Task, target: Target) -> Option<u16> {
    routed_port(target, &task.spec, &task.allocation.ports)
}
