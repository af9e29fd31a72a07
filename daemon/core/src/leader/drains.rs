//! Which tasks on draining agents are killed now.
//!
//! Usually an instance of an app is killed when its replacement is up. If its app allows no additional instance, it must be killed
//! first. The leader only does that if the replacement will fit on another agent, and the quotas allow it. Otherwise the app
//! would have one instance less from then on, and not only from the deadline of the drain.

use super::capacities::{AgentCapacities, AgentCapacity};
use super::changes::Changes;
use super::launch::{LaunchKey, recent_failures};
use super::placement::LaunchRequest;
use super::quotas::Quotas;
use super::timers::Timers;
use crate::draining;
use crate::ids::{AgentId, AppId};
use crate::quota::unreserved_part;
use crate::released_ports::ReleasedPorts;
use crate::resources::Scalars;
use crate::scaling::{DRAINED, Moves, kill_drained};
use crate::state::{ClusterState, Command};
use crate::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What the scheduler keeps about draining agents from one decision to the next.
#[derive(Debug, Clone, Default)]
pub(super) struct Drains {
    /// When the tasks are killed that are still on an agent.
    deadlines: Timers<AgentId, Timestamp>,
    /// The apps whose instances must be killed before their replacements are launched.
    moves: BTreeMap<AppId, PendingMoves>,
}

#[derive(Debug, Clone)]
struct PendingMoves {
    moves: Moves,
    /// Whether no replacement fitted on any agent. Then only agents are tried that have more free resources now.
    fit_nowhere: bool,
}

impl Drains {
    /// The earliest deadline.
    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        self.deadlines.next()
    }

    /// The apps whose instances fit on no other agent.
    pub(super) fn immovable(&self) -> Arc<BTreeSet<AppId>> {
        if self.moves.is_empty() {
            return Arc::default();
        }
        Arc::new(self.moves.iter().filter(|(_, pending)| pending.fit_nowhere).map(|(app, _)| app.clone()).collect())
    }

    /// Kills the tasks of draining agents that are not moved to other agents.
    pub(super) fn kill_unmoved_tasks(&mut self, state: &ClusterState, changes: &Changes, now: Timestamp) -> Vec<Command> {
        let deadlines = &mut self.deadlines;
        let changed = changes.agents.iter().filter(|agent| state.is_draining(agent) || deadlines.contains(agent));
        let mut agents: BTreeSet<AgentId> = changed.cloned().collect();
        agents.extend(std::iter::from_fn(|| deadlines.pop(now)));
        let mut commands = Vec::new();
        for agent in &agents {
            let (kills, wake_at) = draining::decide(state, agent, now);
            deadlines.set(agent, wake_at);
            commands.extend(kills);
        }
        commands
    }

    /// Sets which instances of the changed apps must be killed before their replacements are launched.
    pub(super) fn set_moves(&mut self, changes: &Changes, moves: BTreeMap<AppId, Moves>) {
        if !self.moves.is_empty() {
            changes.apps.iter().for_each(|app| _ = self.moves.remove(app));
        }
        self.moves.extend(moves.into_iter().map(|(app, moves)| (app, PendingMoves { moves, fit_nowhere: false })));
    }

    /// Kills these instances, as far as their replacements will fit on other agents. `agents_to_retry`: agents on which a task may fit
    /// now that did not fit before.
    pub(super) fn kill_movable_instances(
        &mut self,
        state: &ClusterState,
        free: &AgentCapacities,
        quotas: &Quotas,
        ports: &Arc<ReleasedPorts>,
        agents_to_retry: &[AgentId],
        now: Timestamp,
    ) -> Vec<Command> {
        let pending = &mut self.moves;
        let mut commands = Vec::new();
        if pending.is_empty() {
            return commands;
        }
        // What is free once the replacements of the instances run that are being killed.
        let mut capacities = free.clone();
        for (app, pending) in pending.iter() {
            place(state, &mut capacities, app, pending.moves.terminating, ports, now);
        }
        let improved: Vec<&AgentCapacity> = agents_to_retry.iter().filter_map(|id| free.get(id)).collect();
        for (app, pending) in pending.iter_mut().filter(|(_, pending)| !pending.moves.instances.is_empty()) {
            if pending.fit_nowhere && !fits_on_one(state, free, app, &improved, ports, now) {
                continue;
            }
            let instances = &pending.moves.instances;
            // The role uses less once they have terminated. But their resources are on an agent that takes no new tasks.
            let tasks = instances.iter().filter_map(|id| state.tasks.get(id));
            let released: Vec<Scalars> = tasks.map(|task| unreserved_part(&task.allocation.scalars)).collect();
            let fitting = place_replacements(state, &mut capacities, quotas, app, &released, ports, now);
            // It may only not fit because of the quotas, or of the replacements above, and these may be launched elsewhere.
            pending.fit_nowhere = fitting == 0 && place(state, &mut free.clone(), app, 1, ports, now) == 0;
            commands.extend(instances.iter().take(fitting).map(|task| kill_drained(task.clone(), DRAINED, now)));
        }
        commands
    }
}

/// Places up to `count` instances of an app on agents, and returns how many fit. Their resources are no longer free in `capacities`.
fn place(
    state: &ClusterState,
    capacities: &mut AgentCapacities,
    app: &AppId,
    count: u32,
    released_ports: &Arc<ReleasedPorts>,
    now: Timestamp,
) -> u32 {
    if count == 0 {
        return 0;
    }
    let Some(mut request) = request(state, capacities, app, count, released_ports, now) else { return 0 };
    let mut placed = 0;
    while placed < count && request.launch(capacities, &mut String::new).is_some() {
        placed += 1;
    }
    placed
}

/// Like [`place`], for one replacement after another, as far as the quotas allow them. `released`: by how much less the role
/// uses when each of them is launched.
pub(super) fn place_replacements(
    state: &ClusterState,
    capacities: &mut AgentCapacities,
    quotas: &Quotas,
    app: &AppId,
    released: &[Scalars],
    released_ports: &Arc<ReleasedPorts>,
    now: Timestamp,
) -> usize {
    let count = u32::try_from(released.len()).unwrap_or(u32::MAX);
    let Some(mut request) = request(state, capacities, app, count, released_ports, now) else { return 0 };
    let wanted = request.requirements.scalars.clone();
    let mut placed = 0;
    for released in released {
        let allowance = quotas.allowance_without(&request.role, released, &capacities.unreserved());
        request.uses_unreserved &= allowance.allows(&wanted);
        if request.launch(capacities, &mut String::new).is_none() {
            break;
        }
        placed += 1;
    }
    placed
}

/// Whether one more instance of an app may fit on one of these agents.
fn fits_on_one(
    state: &ClusterState,
    capacities: &AgentCapacities,
    app: &AppId,
    agents: &[&AgentCapacity],
    released_ports: &Arc<ReleasedPorts>,
    now: Timestamp,
) -> bool {
    // `GROUP_BY` depends on all agents.
    let fits = |request: LaunchRequest<'_>| {
        request.requirements.has_group_by() || agents.iter().any(|capacity| request.fits_on(capacity))
    };
    !agents.is_empty() && request(state, capacities, app, 1, released_ports, now).is_some_and(fits)
}

fn request<'a>(
    state: &'a ClusterState,
    capacities: &AgentCapacities,
    app: &AppId,
    count: u32,
    released_ports: &Arc<ReleasedPorts>,
    now: Timestamp,
) -> Option<LaunchRequest<'a>> {
    let key = LaunchKey::App(app.clone());
    let failures_by_agent = recent_failures(state, &key, now);
    LaunchRequest::new(state, capacities, &key, count, released_ports, failures_by_agent)
}
