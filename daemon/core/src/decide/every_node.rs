//! What a node of an app with [`everyNode`](App::every_node) lacks, and whether a deployment has to wait for it.
//! [`scaling`](crate::decide::scaling) decides from this, and the same functions explain it to users.
//!
//! A deployment leaves out the nodes that are unreachable, and those on which the new version does not fit. They keep the instance
//! that they have, and get the new one when they can.

use crate::decide::matcher::{NoMatchReason, Requirements, no_match_reasons};
use crate::decide::settling::{Settling, is_current};
use crate::model::apps::app::App;
use crate::model::apps::instance::Instance;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::network::NoAddress;
use crate::model::tasks::constraint::TaskCounts;
use crate::model::tasks::task::Task;
use crate::state::ClusterState;
use itertools::Itertools;
use std::cell::OnceCell;
use std::fmt;
use std::sync::Arc;

/// Checks whether an instance of an app fits on its nodes. It only uses the replicated state, so offers, holds and quotas do not count.
pub struct NodeFit<'a> {
    state: &'a ClusterState,
    app: &'a App,
    /// Most decisions check no node.
    requirements: OnceCell<Requirements>,
}

impl<'a> NodeFit<'a> {
    /// The definition need not be the current one.
    pub fn of(state: &'a ClusterState, app: &'a App) -> Self {
        Self { state, app, requirements: OnceCell::new() }
    }

    /// Why an instance does not fit on a node after those that the app has there have terminated. Empty if it does.
    pub fn reasons(&self, agent: &Agent) -> Vec<NoMatchReason> {
        let own = self.state.instances_on(&agent.info.id, &self.app.id);
        let is_other = |task: &&Task| task.spec.prefetched().is_none() && own.iter().all(|instance| *instance.id() != task.id);
        let mut reasons = self.reasons_beside(agent, self.state.tasks_of_agent(&agent.info.id).filter(is_other).collect_vec());
        if own.iter().any(|instance| instance.task().spec.cluster_address().is_some()) {
            reasons.retain(|reason| !matches!(reason, NoMatchReason::Network(NoAddress::SubnetFull(_))));
        }
        reasons
    }

    /// Whether an instance would fit on a node without any other task.
    pub fn fits_alone(&self, agent: &Agent) -> bool {
        self.reasons_beside(agent, Vec::new()).is_empty()
    }

    fn reasons_beside(&self, agent: &Agent, tasks: Vec<&Task>) -> Vec<NoMatchReason> {
        let requirements =
            self.requirements.get_or_init(|| Requirements::of_app(self.app, None, Arc::default()).of_instance(self.app));
        let free = agent.free(tasks.iter().map(|task| &task.allocation));
        let (free, free_task_count) = (free.offered_to(&self.app.charged_role()), agent.free_task_count(tasks.len()));
        let mut reasons = no_match_reasons(requirements, &TaskCounts::default(), agent, &free, free_task_count);
        // The leader is about to assign one.
        reasons.retain(|reason| *reason != NoMatchReason::Network(NoAddress::NoSubnet) || self.state.is_range_full());
        reasons
    }
}

/// One of an app's nodes that cannot get an instance of the current configuration now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeftOut<'a> {
    /// The node.
    pub agent: &'a Agent,
    /// The instance of an older configuration that it keeps.
    pub kept: Option<Instance<'a>>,
    /// Why; never empty.
    pub reasons: Vec<NoMatchReason>,
}

/// `n3 has no instance: the node does not answer`.
impl fmt::Display for LeftOut<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has = if self.kept.is_some() { "keeps the old version" } else { "has no instance" };
        let reasons: Vec<String> = self.reasons.iter().map(ToString::to_string).collect();
        write!(f, "{} {has}: {}", self.agent.info.host, reasons.join("; "))
    }
}

/// The nodes that a deployment of the app does not wait for, and that have no current instance. None without `everyNode`.
pub fn left_out<'a>(state: &'a ClusterState, app: &'a App) -> impl Iterator<Item = LeftOut<'a>> {
    let fit = NodeFit::of(state, app);
    let nodes = state.open_nodes(&app.id).filter(|agent| state.is_node_of(&app.id, &agent.info.id));
    let left_out = move |agent: &'a Agent| {
        let kept = state.instances_on(&agent.info.id, &app.id).first().copied();
        if kept.is_some_and(|instance| is_current(app, instance) || instance.is_being_killed()) {
            return None;
        }
        let reasons = if agent.is_up() { fit.reasons(agent) } else { vec![NoMatchReason::Unreachable] };
        (!reasons.is_empty()).then_some(LeftOut { agent, kept, reasons })
    };
    nodes.filter_map(left_out)
}

/// Whether each node that is not left out has one current instance, for which `is_good` holds, and no other node has any. If the app has
/// nodes, at least one must have it: a version that runs nowhere is not deployed.
pub fn is_deployed(state: &ClusterState, app: &App, is_good: &dyn Fn(Settling, Instance<'_>) -> bool) -> bool {
    let fit = NodeFit::of(state, app);
    let is_awaited = |agent: &Agent| agent.is_up() && agent.drain().is_none();
    let is_left_out = |agent: &Agent| {
        let is_kept = |instance: &Instance<'_>| !is_current(app, *instance) && !instance.is_being_killed();
        state.is_node_of(&app.id, &agent.info.id)
            && state.instances_on(&agent.info.id, &app.id).iter().all(is_kept)
            && !fit.reasons(agent).is_empty()
    };
    if !state.open_nodes(&app.id).all(|agent| !is_awaited(agent) || is_left_out(agent)) {
        return false;
    }
    let settling = Settling::of(state, app);
    // Also while its agent restarts: the agent's return changes no task, so nothing would be decided then.
    let runs_tasks = |agent: &Agent| agent.tasks_count_as_running() && agent.drain().is_none();
    let counts =
        |instance: &Instance<'_>| is_current(app, *instance) && state.agents.get(instance.agent()).is_some_and(runs_tasks);
    let mut current = state.instances_of_app(&app.id).filter(counts).peekable();
    (app.instances == 0 || current.peek().is_some()) && current.all(|instance| is_good(settling, instance))
}
