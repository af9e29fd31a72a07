//! Records how the instances of an app have [ended](crate::model::apps::end), and counts their failures against its `restart`.
//!
//! An instance that is given up is missing like one in a back-off without an end: the app still wants it, so the app is down or degraded,
//! and its rollout fails. Every new version of the app starts the count again.

use crate::model::apps::app::KILL_GRACE_DEFAULT;
use crate::model::apps::end::{End, EndKind};
use crate::model::tasks::task::{Reason, Task, TaskState};
use crate::state::AppRecord;
use std::sync::Arc;

/// Most ends that an app keeps. `apply` depends on this number.
const ENDS_MAX: usize = 8;

impl AppRecord {
    /// The last failure of any version.
    pub fn last_failed_end(&self) -> Option<End> {
        self.failed_ends().next()
    }

    /// The last failure with its current configuration.
    pub fn current_failure(&self) -> Option<End> {
        self.failed_ends().find(|end| end.version >= self.app.last_config_change_at)
    }

    /// The last stop that has ended in SIGKILL, unless that instance has stopped in time since, or the next stop gives it longer.
    pub fn forced_stop(&self) -> Option<&End> {
        // After a shutdown of its node, it is unknown how long the stop has taken.
        let is_observed = |end: &End| end.started_at.is_some() && !matches!(end.state, TaskState::Gone | TaskState::Lost);
        let is_in_time = |end: &End| end.kind == EndKind::Stopped && is_observed(end) && end.killed_after.is_none();
        let mut ends = self.ends.iter().enumerate().rev();
        let (_, forced) = ends.find(|(index, end)| {
            self.may_be_forced_again(end) && !self.ends[*index..].iter().any(|it| it.number == end.number && is_in_time(it))
        })?;
        Some(forced)
    }

    /// Whether a stop has ended in SIGKILL, and the current definition allows no more time than that had.
    pub fn may_be_forced_again(&self, end: &End) -> bool {
        let now = self.app.kill_grace.unwrap_or(KILL_GRACE_DEFAULT);
        now.0 > 0 && end.killed_after >= Some(now)
    }

    /// The number of instances that have failed more often than `restart` allows, and are not launched again.
    pub fn given_up(&self) -> u32 {
        (0..).zip(&self.failed_exits).map(|(number, _)| u32::from(self.is_given_up(number))).sum()
    }

    /// The number of instances of its current configuration that may exist.
    pub(crate) fn launchable(&self) -> u32 {
        self.wanted().saturating_sub(self.given_up())
    }

    pub(in crate::state) fn is_given_up(&self, number: u32) -> bool {
        self.app.backoff.restarts_max.is_some_and(|max| self.failed_exits_of(number) > max)
    }

    /// Adds an end. The last failure and the [forced stop](Self::forced_stop) outlast any number of others.
    pub(in crate::state) fn record_end(&mut self, mut end: End) {
        if end.kind == EndKind::Failed {
            let is_current = end.version >= self.app.last_config_change_at;
            end.attempts = if is_current { self.failures.count } else { self.old_failures().count };
        }
        self.ends.push(Arc::new(end));
        if self.ends.len() > ENDS_MAX {
            let failure = self.ends.iter().rfind(|end| end.kind == EndKind::Failed).map(Arc::as_ref);
            let kept = [failure, self.forced_stop()];
            let oldest = self.ends.iter().position(|end| !kept.contains(&Some(end.as_ref())));
            self.ends.remove(oldest.unwrap_or(0));
        }
    }

    /// Counts the end of a task that has terminated without a request, if its own program is the cause. A node that has failed, was shut
    /// down or lacks the image uses up no restart.
    pub(in crate::state) fn count_failed_exit(&mut self, task: &Task) {
        let is_own = matches!(task.state, TaskState::Failed | TaskState::Finished)
            && !matches!(task.reason, Reason::Resources | Reason::UnitMissing);
        if self.app.backoff.restarts_max.is_none() || !is_own || task.app_version() < Some(self.app.last_config_change_at) {
            return;
        }
        // Instances without numbers cannot be told apart, so they share their restarts.
        let open = (0..self.app.instances).filter(|number| !self.finished.contains(number) && !self.is_given_up(*number));
        let number = task.spec.instance_number().or_else(|| open.min_by_key(|number| self.failed_exits_of(*number)));
        if let Some(index) = number.filter(|number| *number < self.app.instances).map(|number| number as usize) {
            self.failed_exits.resize(self.failed_exits.len().max(index + 1), 0);
            self.failed_exits[index] = self.failed_exits[index].saturating_add(1);
        }
    }

    fn failed_exits_of(&self, number: u32) -> u32 {
        self.failed_exits.get(number as usize).copied().unwrap_or(0)
    }

    /// The newest first.
    fn failed_ends(&self) -> impl Iterator<Item = End> {
        let recorded = self.ends.iter().rev().filter(|end| end.kind == EndKind::Failed).map(|end| End::clone(end));
        recorded.chain(self.last_failure.iter().map(End::from))
    }
}
