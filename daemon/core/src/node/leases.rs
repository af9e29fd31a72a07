//! The [write leases](crate::model::volumes::write_lease) of a node's tasks: when they end, and when to request their renewal.

use crate::model::ids::TaskId;
use crate::model::time::Millis;
use crate::model::volumes::write_lease::Renewal;
use crate::node::unit::{LeaseState, Ledger, LedgerTask};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::time::Duration;

/// Time between two requests. A task stops by so much earlier than a whole term after the loss of the leader.
const REQUEST_INTERVAL: Duration = Duration::from_secs(2);

/// All times are those of the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct Leases {
    /// The ends of the leases that were granted in this boot.
    pub(super) ends: BTreeMap<TaskId, Duration>,
    /// The ends that systemd does not have yet; `None`: the lease is no longer needed.
    pub(super) changes: BTreeMap<TaskId, Option<Duration>>,
    request_at: Duration,
}

impl Leases {
    /// The state of the lease of each task that has one and has not terminated.
    pub(super) fn states(&self, ledger: &Ledger, now: Duration) -> BTreeMap<TaskId, LeaseState> {
        ledger.tasks.iter().filter_map(|(id, task)| Some((id.clone(), self.state(id, task, now)?))).collect()
    }

    fn state(&self, id: &TaskId, task: &LedgerTask, now: Duration) -> Option<LeaseState> {
        task.spec.options.write_lease.filter(|_| !task.is_step() && !task.is_terminal())?;
        Some(match self.ends.get(id) {
            Some(end) if now < *end => LeaseState::Held,
            None if !task.has_begun() => LeaseState::Awaited,
            // Without an end, an agent of an earlier release may have started it, and nothing would stop it.
            Some(_) | None => LeaseState::Ended,
        })
    }

    /// Makes the next request due.
    pub(super) fn request_now(&mut self) {
        self.request_at = Duration::ZERO;
    }

    /// The request to send now, if one is due.
    pub(super) fn take_request(&mut self, ledger: &Ledger, now: Duration) -> Option<Renewal> {
        if now < self.request_at {
            return None;
        }
        self.request_at = now + REQUEST_INTERVAL;
        let states = self.states(ledger, now).into_iter();
        let tasks = states.filter(|(_, state)| *state != LeaseState::Ended).map(|(id, _)| id).collect_vec();
        (!tasks.is_empty()).then_some(Renewal { requested_at: Millis(now.as_millis() as u64), tasks })
    }

    /// Records the reply of a leader.
    pub(super) fn renew(&mut self, Renewal { requested_at, tasks }: Renewal, ledger: &Ledger, now: Duration) {
        for id in tasks {
            let Some(task) = ledger.tasks.get(&id) else { continue };
            let Some(lease) = task.spec.options.write_lease else { continue };
            let end = requested_at.to_duration().min(now) + lease.term.to_duration();
            let is_open = matches!(self.state(&id, task, now), Some(LeaseState::Awaited | LeaseState::Held));
            if is_open && end > now && self.ends.get(&id).is_none_or(|before| *before < end) {
                self.ends.insert(id.clone(), end);
                self.changes.insert(id, Some(end));
            }
        }
    }

    /// Ends the leases of terminated tasks. One that the ledger lacks may be in the first full assignment.
    pub(super) fn release(&mut self, ledger: &Ledger, has_full_assignment: bool) {
        let released =
            self.ends.extract_if(.., |id, _| ledger.tasks.get(id).map_or(has_full_assignment, LedgerTask::is_terminal));
        self.changes.extend(released.map(|(id, _)| (id, None)));
    }
}
