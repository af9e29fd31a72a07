//! The only move that the leader starts by itself: one instance of a [crowded](crate::decide::spread) app goes to another node.
//!
//! ```text
//! crowded for the delay ─▶ MoveInstances ─▶ replacement on the target ─▶ it is up ─▶ the instance is killed
//!                                └─ the replacement or the target fails ─▶ the move is cancelled, and the instance stays
//! ```
//! The target has accepted tasks for the whole delay. A configuration of an app tries each node once, until that node has been away, so
//! moves never form a loop. An app with data never moves, and neither does one that allows no additional instance.
//!
//! The times and the attempts are only in the leader's memory. A new leader starts all delays again, and completes a move of its
//! predecessor like one that a client has requested.

use super::Scheduler;
use super::capacities::AgentCapacity;
use super::changes::Changes;
use super::crowding::{Move, instances_on, may_move};
use super::launch::{LaunchKey, recent_failures};
use super::placement::LaunchRequest;
use super::rebalance::obstacle;
use crate::decide::settling::Settling;
use crate::decide::spread::only_node;
use crate::model::clock::Clock;
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AgentId, AppId};
use crate::model::time::{Millis, Now, Timestamp};
use crate::state::{ClusterState, Command};
use std::collections::BTreeSet;
use std::time::Duration;

/// Maximum number of these moves at a time, so that a node that has returned does not start all apps together.
const MOVES_MAX: usize = 4;

/// Maximum number of searches for a target in one decision. Each looks at all nodes.
const SEARCHES_MAX: usize = 16;

/// The time after which the leader searches again for an app that has found no target.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);

/// A move is cancelled if its replacement is not up after this time and its settling time.
const MOVE_TIMEOUT: Duration = Duration::from_secs(900);

/// Why the replacement of a cancelled move is killed.
const CANCELLED: &str = "it was to spread its app, and has not come up";

impl Scheduler {
    /// Sets how long an app is crowded, and another node has accepted tasks, before an instance moves there. Without it, none does.
    pub fn set_spread_after(&mut self, delay: Option<Millis>) {
        self.crowding.delay = delay.map(Millis::to_duration);
    }

    /// Follows the moves in progress, and returns the commands that cancel some. The apps of these are taken out of `changes`, because
    /// their plans would continue the move.
    pub(super) fn follow_moves(&mut self, state: &ClusterState, changes: &mut Changes, clock: Clock<'_>) -> Vec<Command> {
        let (mut commands, Now { time: at, monotonic }) = (Vec::new(), self.decided_at);
        self.crowding
            .moves
            .retain(|_, one| state.tasks.get(&one.task).is_some_and(|task| task.is_moving && task.kill.is_none()));
        self.crowding.update(state, changes, monotonic);
        for (id, one) in &mut self.crowding.moves {
            let (Some(record), Some(task)) = (state.apps.get(id), state.tasks.get(&one.task)) else { continue };
            let (key, settling) = (LaunchKey::App(id.clone()), Settling::of(state, &record.app));
            one.is_replaced = instances_on(state, id, &one.to).any(|instance| settling.is_up(instance, clock));
            let has_failed = monotonic >= one.deadline
                || !state.agents.get(&one.to).is_some_and(|agent| agent.is_schedulable())
                || recent_failures(state, &key, at).get(&one.to).is_some_and(|failures| Some(*failures) != one.failures);
            // Then the app needs the usual rules, and may need the replacement.
            let is_overtaken =
                task.unreachable_since.is_some() || state.drain_of(task).is_some() || state.deployments_of(id).next().is_some();
            if is_overtaken || (has_failed && !one.is_replaced) {
                commands.push(Command::MoveInstances { app: id.clone(), tasks: Vec::new(), at });
                let replacement = instances_on(state, id, &one.to).next().filter(|_| !is_overtaken);
                commands.extend(replacement.map(|it| Command::KillTask {
                    task: it.id().clone(),
                    why: CANCELLED.to_owned(),
                    at,
                }));
                self.queue_state.remove(&key);
                changes.apps.remove(id);
                self.recheck.apps.insert(id.clone());
            }
        }
        commands
    }

    /// Starts at most one move, so that no two count on the same resources. It follows the launches and the offers of a decision.
    pub(super) fn start_move(&mut self, state: &ClusterState) -> Option<Command> {
        let now = self.decided_at;
        for (id, one) in &mut self.crowding.moves {
            // Another task has taken the resources of the target.
            if self.queue_state.entries.get(&LaunchKey::App(id.clone())).is_some_and(|entry| entry.fits_nowhere) {
                one.deadline = now.monotonic;
            }
        }
        let is_upgrading = state.upgrade.as_deref().is_some_and(|upgrade| upgrade.is_in_progress());
        if is_upgrading || self.crowding.moves.len() >= MOVES_MAX || !state.has(Feature::Spreading) {
            return None;
        }
        for _ in 0..SEARCHES_MAX {
            let id = self.crowding.due.pop(now.monotonic)?;
            self.crowding.due.set(&id, Some(now.monotonic + SEARCH_INTERVAL.min(self.crowding.delay?)));
            let Some((one, config)) = self.find_move(state, &id, now) else { continue };
            let (_, tried) = self.crowding.tried.get_or_insert_with(id.clone(), || (config, BTreeSet::new()));
            tried.insert(one.to.clone());
            let command = Command::MoveInstances { app: id.clone(), tasks: vec![one.task.clone()], at: now.time };
            self.crowding.moves.insert(id, one);
            return Some(command);
        }
        None
    }

    /// The move of an app, with its configuration.
    fn find_move(&self, state: &ClusterState, id: &AppId, now: Now) -> Option<(Move, Timestamp)> {
        let app = &state.apps.get(id).filter(|record| record.rollout.is_none())?.app;
        let from = &only_node(state, app).filter(|agent| agent.is_up())?.info.id;
        if !may_move(app) || obstacle(state, app, now.time).is_some() {
            return None;
        }
        let key = LaunchKey::App(id.clone());
        let mut request =
            LaunchRequest::new(state, &self.capacities, &key, 1, &self.released_ports, Some(now.time), |_| false)?;
        request.uses_unreserved = self.allowance(&request.role).allows(&request.requirements.scalars);
        request.consider(&self.disks);
        let is_target = |(node, capacity): &(&AgentId, &AgentCapacity)| {
            *node != from
                && self.crowding.is_proven(id, node, now.monotonic)
                && !capacity.agent.is_in_maintenance(now.time)
                && !request.has_full_disk(node)
                && request.counts.repeated_failures(node) == 0
                && request.fits_on(capacity)
        };
        let (to, _) = self.capacities.iter().filter(is_target).min_by_key(|(_, capacity)| request.rank(capacity))?;
        let idle = instances_on(state, id, from).filter(|instance| state.runs_in(instance.task()).next().is_none());
        let one = Move {
            task: idle.max_by_key(|instance| instance.staged_at())?.id().clone(),
            to: to.clone(),
            failures: recent_failures(state, &key, now.time).get(to).copied(),
            deadline: (now.monotonic + MOVE_TIMEOUT).saturating_add(Settling::longest(app).time.to_duration()),
            is_replaced: false,
        };
        Some((one, app.last_config_change_at))
    }
}
