//! What registered frameworks can rely on.

use super::Violation;
use drover_core::leader::frameworks::FrameworkEvent;
use drover_core::leader::offers::Offer;
use drover_core::leader::{Decision, Scheduler};
use drover_core::model::event::{Event, EventKind};
use drover_core::model::frameworks::framework::Launch;
use drover_core::model::ids::{AgentId, FrameworkId, FrameworkTaskId, Role, TaskId};
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::tasks::task::{TaskState, Workload};
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What frameworks have received, and since when they cannot receive anything.
#[derive(Debug, Default)]
pub(crate) struct FrameworkRecords {
    /// The newest status update of each task that its framework has received: its number and its state.
    received: BTreeMap<TaskId, (u64, TaskState)>,
    /// Tasks that a leader did not know when their framework asked for them.
    unknown: BTreeSet<(FrameworkId, FrameworkTaskId)>,
    /// For each task of a group: all tasks of that group.
    groups: BTreeMap<TaskId, Vec<TaskId>>,
    connected: BTreeSet<FrameworkId>,
    disconnected_at: BTreeMap<FrameworkId, Timestamp>,
}

impl FrameworkRecords {
    /// A framework has received an update of one of its tasks.
    pub(crate) fn received(&mut self, task: &TaskId, number: u64, state: TaskState) -> Result<(), Violation> {
        let before = self.received.insert(task.clone(), (number, state));
        match before {
            Some((before, state)) if number < before || number > before && state.is_terminal() => {
                let details = format!("{task}: {number} after {before}, which is {state:?}");
                Err(("status updates reach a framework in order", details))
            }
            _ => Ok(()),
        }
    }

    /// The masters forget an update because its framework has acknowledged it.
    pub(super) fn acknowledged(&self, task: &TaskId, number: u64) -> Result<(), Violation> {
        if self.received.get(task).is_none_or(|(received, _)| *received < number) {
            return Err((
                "each status update reaches its framework",
                format!("{task}: the framework has not received {number}"),
            ));
        }
        Ok(())
    }

    /// A leader reports to a framework that it does not know these tasks.
    pub(crate) fn tasks_are_unknown(&mut self, framework: &FrameworkId, tasks: Vec<FrameworkTaskId>) {
        self.unknown.extend(tasks.into_iter().map(|task| (framework.clone(), task)));
    }

    pub(super) fn launched(&self, framework: &FrameworkId, task: &FrameworkTaskId) -> Result<(), Violation> {
        if self.unknown.contains(&(framework.clone(), task.clone())) {
            return Err(("a task that was reported as unknown is never launched", format!("{task} of {framework}")));
        }
        Ok(())
    }

    /// A command has launched these tasks as a group.
    pub(super) fn launched_group(&mut self, launches: &[Launch]) {
        let tasks: Vec<TaskId> = launches.iter().map(|launch| launch.task.clone()).collect();
        self.groups.extend(tasks.iter().map(|task| (task.clone(), tasks.clone())));
    }

    /// The tasks that must be killed because these events have terminated another task of their group without success.
    pub(super) fn rest_of_failed_groups(&self, state: &ClusterState, events: &[Event]) -> Result<Vec<TaskId>, Violation> {
        let groups = events.iter().filter_map(|event| match &event.kind {
            EventKind::TaskChanged(task) if task.state.is_terminal() && task.state != TaskState::Finished => {
                self.groups.get(&task.id)
            }
            _ => None,
        });
        let rest = groups.flatten().filter_map(|id| state.tasks.get(id)).map(|task| match task.kill {
            Some(_) => Ok(task.id.clone()),
            None => Err(("a group is killed when one of its tasks fails", format!("{} continues", task.id))),
        });
        rest.collect()
    }

    /// From now on, a framework receives what the leader sends.
    pub(crate) fn connected(&mut self, framework: &FrameworkId) {
        self.disconnected_at.remove(framework);
        self.connected.insert(framework.clone());
    }

    /// From now on, it receives nothing.
    pub(crate) fn disconnected(&mut self, framework: &FrameworkId, at: Timestamp) {
        if self.connected.remove(framework) {
            self.disconnected_at.insert(framework.clone(), at);
        }
    }

    /// Another master leads.
    pub(crate) fn all_disconnected(&mut self, at: Timestamp) {
        let connected = std::mem::take(&mut self.connected);
        self.disconnected_at.extend(connected.into_iter().map(|framework| (framework, at)));
    }

    /// The leader has removed a framework because it was disconnected. `before`: the state before that.
    pub(super) fn timed_out(&self, before: &ClusterState, framework: &FrameworkId, at: Timestamp) -> Result<(), Violation> {
        const NAME: &str = "a framework is removed only after its failover timeout";
        if self.connected.contains(framework) {
            return Err((NAME, format!("{framework} is connected")));
        }
        let timeout = before.frameworks[framework].info.failover_timeout;
        match self.disconnected_at.get(framework) {
            Some(since) if *since + timeout > at => Err((NAME, format!("{framework} has been disconnected since {since}"))),
            _ => Ok(()),
        }
    }
}

/// All tasks of a removed framework are to be killed.
pub(super) fn tasks_of_a_removed_framework_are_killed(state: &ClusterState, framework: &FrameworkId) -> Result<(), Violation> {
    let mut tasks = state.tasks.values().filter(|task| task.spec.workload.framework() == *framework);
    match tasks.find(|task| task.kill.is_none()) {
        Some(task) => Err(("tasks of a removed framework are killed", format!("{} of {framework} continues", task.id))),
        None => Ok(()),
    }
}

/// On each agent, the tasks, the launches of the decision and the offers together need no more than the agent has.
pub(crate) fn offers_and_tasks_fit_together(
    state: &ClusterState,
    scheduler: &Scheduler,
    decision: &Decision,
) -> Result<(), Violation> {
    const NAME: &str = "offers and tasks fit together";
    let agents: BTreeSet<&AgentId> = scheduler.offers().map(|offer| &offer.agent).collect();
    for id in agents {
        let Some(agent) = state.agents.get(id).filter(|agent| agent.is_schedulable()) else {
            return Err((NAME, format!("{id} is offered, and is unreachable or cordoned")));
        };
        let launches = decision.commands.iter().flat_map(Command::launches);
        let launches = launches.filter(|launch| launch.agent == *id).map(|launch| &launch.allocation);
        let allocations = state.tasks_of_agent(id).map(|task| &task.allocation).chain(launches);
        let (mut used, mut ports) = (Scalars::default(), Vec::new());
        for allocation in allocations {
            used = used.plus(&allocation.total());
            ports.extend(allocation.ports.iter().copied());
        }
        for offer in scheduler.offers().filter(|offer| offer.agent == *id) {
            used = used.plus(&offer.resources.total());
            ports.extend(offer.resources.ports.values().flat_map(Ports::iter));
        }
        let port_count = ports.len();
        ports.sort_unstable();
        ports.dedup();
        if !agent.info.resources.total().contains(&used) || ports.len() < port_count {
            return Err((NAME, format!("{id}: {used:?} and {port_count} ports are used or offered")));
        }
    }
    Ok(())
}

/// No role is offered more CPUs than its limit allows. Simulated quotas limit nothing else.
pub(crate) fn offers_stay_within_limits(state: &ClusterState, scheduler: &Scheduler) -> Result<(), Violation> {
    for (role, record) in &state.roles {
        let own = scheduler.offers().filter(|offer| offer.role.is_within(role));
        let offered = own.fold(Scalars::default(), |sum, offer| sum.plus(&offer.resources.total()));
        let used = state.consumed_by(role);
        if let Some(quota) = <std::option::Option<drover_core::model::frameworks::quota::Quota> as Clone>::clone(&record.quota)
            .filter(|quota| offered.cpus_milli > 0 && !quota.limit.allows(&used.plus(&offered)))
        {
            let details = format!("{role} uses {used:?} and is offered {offered:?}; its quota is {quota:?}");
            return Err(("offers stay within limits", details));
        }
    }
    Ok(())
}

/// The tasks that a framework launches use only offers to this framework, and each offer once. `ended`: the offers that the
/// decision has ended.
pub(crate) fn frameworks_launch_only_with_valid_offers(ended: &[Arc<Offer>], decision: &Decision) -> Result<(), Violation> {
    let is_rescinded = |offer: &Offer| {
        let is_own = |event: &FrameworkEvent| matches!(event, FrameworkEvent::Rescind(id) if *id == offer.id);
        decision.framework_events.iter().any(|(_, event)| is_own(event))
    };
    let mut used: BTreeMap<(&FrameworkId, &Role, &AgentId), Scalars> = BTreeMap::new();
    for launch in decision.commands.iter().flat_map(Command::launches) {
        let Workload::Framework { framework, role, .. } = &launch.spec.workload else { continue };
        let sum = used.entry((framework, role, &launch.agent)).or_default();
        *sum = sum.plus(&launch.allocation.total());
    }
    for (key, used) in used {
        let own = ended.iter().filter(|offer| (&offer.framework, &offer.role, &offer.agent) == key && !is_rescinded(offer));
        let offered = own.fold(Scalars::default(), |sum, offer| sum.plus(&offer.resources.total()));
        if !offered.contains(&used) {
            let details = format!("{key:?} use {used:?} of {offered:?}");
            return Err(("frameworks launch only with valid offers", details));
        }
    }
    Ok(())
}
