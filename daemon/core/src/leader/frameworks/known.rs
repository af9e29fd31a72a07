//! What only the leader knows about registered frameworks.

use super::messages::{FrameworkCall, FrameworkEvent};
use super::operations::ProposedOperation;
use super::rounds::{Rescinds, Rounds};
use super::updates::SentUpdates;
use crate::leader::offers::OfferBook;
use crate::model::frameworks::framework::{Disconnection, Framework};
use crate::model::ids::{AgentId, FrameworkId, Role, TaskId};
use crate::model::table::Table;
use crate::model::time::{Now, Timestamp};
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use litemap::LiteMap;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// Default time after which an offer is rescinded.
pub const OFFER_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a framework has to subscribe again after the leader has changed or was paused, even if its own timeout is shorter.
/// Clients need up to 75 s to notice a lost connection (Mesos).
const LEADER_CHANGE_TIMEOUT: Duration = Duration::from_secs(90);

/// The registered frameworks, as far as only the leader knows them.
#[derive(Debug, Clone, Default)]
pub(in crate::leader) struct Frameworks {
    /// The frameworks with a subscription, with their suppressed roles.
    pub(super) subscriptions: Table<FrameworkId, BTreeSet<Role>>,
    /// The frameworks that can be offered resources, by role. `None`: subscriptions or roles have changed.
    pub(super) by_role: Option<Arc<BTreeMap<Role, Vec<FrameworkId>>>>,
    /// Frameworks that have subscribed since this master leads, or since its process continued after a pause.
    pub(super) seen: BTreeSet<FrameworkId>,
    pub(super) calls: VecDeque<FrameworkCall>,
    pub(super) events: Vec<(FrameworkId, FrameworkEvent)>,
    pub(super) book: OfferBook,
    pub(super) offer_timeout: Option<Duration>,
    /// The first part of the ids of offers, unique for each leader.
    pub(super) offer_prefix: String,
    pub(super) offer_count: u64,
    pub(super) rounds: Rounds,
    pub(super) rescinds: Rescinds,
    /// Agents whose offers have ended, and when the last of these was made; zero if apps and jobs must be next. Apps and jobs
    /// that did not fit before are tried there again.
    pub(super) returned: BTreeMap<AgentId, Duration>,
    /// What the current decision has taken from `returned`.
    pub(super) retried: BTreeMap<AgentId, Duration>,
    /// The frameworks at the last decision.
    pub(super) last_frameworks: Table<FrameworkId, Framework>,
    /// Frameworks whose connection in the state may have to be changed.
    pub(super) to_check: BTreeSet<FrameworkId>,
    /// The disconnected frameworks: since when, and when they are removed, by the monotonic clock.
    pub(super) removals: LiteMap<FrameworkId, (Timestamp, Duration)>,
    /// Tasks that are to be killed because their health checks have failed.
    pub(super) unhealthy_tasks: BTreeSet<TaskId>,
    pub(super) updates: SentUpdates,
    /// The operations whose changes the last decision has proposed.
    pub(super) operations: Vec<ProposedOperation>,
}

impl Frameworks {
    /// When the next decision is needed.
    pub(in crate::leader) fn wake_at(&self, now: Now) -> Option<Timestamp> {
        let offer_end = self.book.oldest().map(|offer| offer.made_at + self.offer_timeout());
        let next_round = (self.rounds.is_needed() && !self.subscriptions.is_empty()).then_some(self.rounds.next_at);
        // What a filter has kept from a framework is only offered in the next round.
        let filter_end = self.book.next_filter_end().map(|end| end.max(self.rounds.next_at));
        // Those that are due were proposed by this decision.
        let removal = self.removals.values().map(|(_, at)| *at).filter(|at| *at > now.monotonic).min();
        let monotonic = [offer_end, next_round, filter_end, self.updates.next_repeat(), self.rescinds.next_at, removal];
        let monotonic = monotonic.into_iter().flatten().min().map(|at| now.after(at));
        let is_incomplete = !self.returned.is_empty() || !self.calls.is_empty();
        [monotonic, is_incomplete.then_some(now.time)].into_iter().flatten().min()
    }

    pub(in crate::leader) fn take_events(&mut self) -> Vec<(FrameworkId, FrameworkEvent)> {
        std::mem::take(&mut self.events)
    }

    /// Agents whose offers have ended since the last decision.
    pub(in crate::leader) fn take_returned(&mut self) -> Vec<AgentId> {
        self.retried = std::mem::take(&mut self.returned);
        self.retried.keys().cloned().collect_vec()
    }

    pub(super) fn offer_timeout(&self) -> Duration {
        self.offer_timeout.unwrap_or(OFFER_TIMEOUT)
    }

    pub(super) fn emit(&mut self, framework: &FrameworkId, event: FrameworkEvent) {
        if self.subscriptions.contains_key(framework) {
            self.events.push((framework.clone(), event));
        }
    }

    /// Must be called after a pause of the process. Frameworks may have lost their subscriptions, and get as much time as after
    /// a change of the leader.
    pub(in crate::leader) fn restart_timeouts(&mut self) {
        self.seen.clear();
        self.to_check.extend(std::mem::take(&mut self.removals).into_iter().map(|(id, _)| id));
    }

    /// Commands for frameworks that have no subscription: they are disconnected, and removed when their timeout has passed.
    pub(super) fn check_connections(&mut self, state: &ClusterState, leading_since: Duration, now: Now) -> Vec<Command> {
        let due = self.removals.iter().filter(|(_, (_, at))| *at <= now.monotonic);
        self.to_check.extend(due.map(|(id, _)| id.clone()));
        let mut commands = Vec::new();
        for id in std::mem::take(&mut self.to_check) {
            let framework = state.frameworks.get(&id).filter(|_| !self.subscriptions.contains_key(&id));
            let Some(framework) = framework else {
                self.removals.remove(&id);
                continue;
            };
            let earliest = if self.seen.contains(&id) { now.monotonic } else { leading_since + LEADER_CHANGE_TIMEOUT };
            let command = match framework.disconnected {
                None => {
                    let remove_at = now.after(earliest).max(now.time + framework.info.failover_timeout);
                    Command::DisconnectFramework { id: id.clone(), remove_at, at: now.time }
                }
                Some(Disconnection { since, remove_at }) => {
                    let left = remove_at.since(now.time).min(remove_at.since(since));
                    let new = (since, earliest.max(now.monotonic + left.to_duration()));
                    // Set once for each disconnection: the time of day may be changed later.
                    let removal = self.removals.entry(id.clone()).or_insert(new);
                    if removal.0 != since {
                        *removal = new;
                    }
                    if removal.1 > now.monotonic {
                        continue;
                    }
                    Command::RemoveFramework { id: id.clone(), disconnected_since: Some(since), at: now.time }
                }
            };
            // If the command is rejected, the next decision checks again.
            self.to_check.insert(id);
            commands.push(command);
        }
        commands
    }

    /// Emits the first unacknowledged status update of a task, unless the framework has it and may still acknowledge it.
    pub(super) fn send_update(&mut self, state: &ClusterState, task: &TaskId, now: Duration) {
        let updates = state.status_updates.share(task);
        match updates.filter(|updates| self.subscriptions.contains_key(&updates.framework)) {
            Some(updates) => {
                let event = self.updates.send(task, &updates, now);
                self.events.extend(event.map(|event| (updates.framework.clone(), event)));
            }
            None => self.updates.forget(task),
        }
    }
}
