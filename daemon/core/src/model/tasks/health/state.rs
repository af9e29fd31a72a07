//! The state of one check of one task. Probe results go in; the health and the time of the next probe come out.

use super::{CheckResult, HealthCheck, INTERVAL_MIN, ProbeOutcome, ReadinessCheck, Verdict};
use crate::model::time::{Millis, Now};
use std::time::Duration;

/// Time after the start of an instance in which failures are not even recorded, because nearly every program refuses
/// connections at first.
const STARTING: Duration = Duration::from_secs(10);

/// Shortest pause between the probes of a starting instance.
const QUICK_PAUSE_MIN: Duration = Duration::from_millis(100);

/// That pause is the time since the first probe, divided by this. So a start is detected after a tenth of its duration.
const QUICK_PAUSE_DIVISOR: u32 = 10;

/// See the diagram in [`super`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckState {
    result: CheckResult,
    interval: Duration,
    failures_allowed: Option<u32>,
    /// Before the first success, the failure of a probe that is due before this time is ignored; `None`: always.
    grace_until: Option<Duration>,
    /// Until when such failures are not even recorded.
    started_until: Duration,
    /// Whether the check ends with the first success.
    ends_with_success: bool,
    /// When this agent's first probe was due.
    first_at: Duration,
    next_at: Option<Duration>,
}

impl CheckState {
    /// Creates the state of a health check. The instance has been running for `running_for`; `last` is the result known to the
    /// previous agent. `seed` differs between tasks, so that not all tasks of a node are probed at the same time.
    pub fn for_health_check(check: &HealthCheck, running_for: Millis, last: Option<&CheckResult>, seed: u64, now: Now) -> Self {
        let mut state = Self::new(check.interval, running_for, last, now);
        state.failures_allowed = check.failures_allowed();
        state.grace_until = Some(now.monotonic + remaining(uncounted_time(check), running_for));
        state.first_at += remaining(check.first_after(), running_for);
        state.next_at = Some(state.first_at + state.offset(last, seed));
        state
    }

    /// Creates the state of a readiness check, which never reaches `Failed` and ends with the first success.
    pub fn for_readiness_check(
        check: &ReadinessCheck,
        running_for: Millis,
        last: Option<&CheckResult>,
        seed: u64,
        now: Now,
    ) -> Self {
        let mut state = Self::new(check.interval, running_for, last, now);
        state.ends_with_success = true;
        state.next_at = (state.result.verdict != Verdict::Healthy).then(|| now.monotonic + state.offset(last, seed));
        state
    }

    /// Creates the state of the check whether a port accepts connections. It ends with the first success too.
    pub fn for_port(running_for: Millis, seed: u64, now: Now) -> Self {
        let mut state = Self::new(INTERVAL_MIN, running_for, None, now);
        state.ends_with_success = true;
        state.next_at = Some(now.monotonic + state.offset(None, seed));
        state
    }

    fn new(interval: Millis, running_for: Millis, last: Option<&CheckResult>, now: Now) -> Self {
        Self {
            result: last.cloned().unwrap_or_default(),
            interval: interval.max(INTERVAL_MIN).to_duration(),
            failures_allowed: None,
            grace_until: None,
            started_until: now.monotonic + STARTING.saturating_sub(running_for.to_duration()),
            ends_with_success: false,
            first_at: now.monotonic,
            next_at: None,
        }
    }

    /// Delay of the first probe. A starting instance is probed within 0.1 s, unless a failure would count. After a restart of the agent
    /// the known instances are spread over the interval.
    fn offset(&self, last: Option<&CheckResult>, seed: u64) -> Duration {
        let period = match last {
            Some(_) => self.interval,
            None if self.is_in_grace(self.first_at) => QUICK_PAUSE_MIN,
            None => INTERVAL_MIN.to_duration(),
        };
        Duration::from_millis(seed % u64::try_from(period.as_millis()).unwrap_or(u64::MAX).max(1))
    }

    /// The result so far.
    pub fn result(&self) -> &CheckResult {
        &self.result
    }

    /// Time of the next probe; `None` once the check has ended.
    pub fn next_at(&self) -> Option<Duration> {
        self.next_at
    }

    /// Records the outcome of a probe.
    pub fn record(&mut self, outcome: ProbeOutcome, now: Now) {
        match outcome {
            ProbeOutcome::Ignored => {}
            ProbeOutcome::Passed => self.pass(now),
            ProbeOutcome::Failed(why) => self.fail(why, now),
        }
        self.next_at = (!self.ends_with_success || self.result.verdict != Verdict::Healthy)
            .then(|| now.monotonic + self.interval_to_next(now));
    }

    fn pass(&mut self, now: Now) {
        let result = &mut self.result;
        result.verdict = Verdict::Healthy;
        result.consecutive_failures = 0;
        result.first_success.get_or_insert(now.time);
        result.last_success = Some(now.time);
    }

    fn fail(&mut self, why: String, now: Now) {
        let is_in_grace = self.is_in_grace(self.next_at.unwrap_or(now.monotonic));
        if is_in_grace && now.monotonic < self.started_until {
            return;
        }
        let result = &mut self.result;
        result.last_failure = Some(now.time);
        result.last_failure_cause = Some(why);
        if is_in_grace {
            return;
        }
        result.consecutive_failures = result.consecutive_failures.saturating_add(1);
        let is_failed = self.failures_allowed.is_some_and(|allowed| result.consecutive_failures > allowed);
        result.verdict = if is_failed { Verdict::Failed } else { Verdict::Failing };
    }

    /// Whether the failure of a probe that is due at this time is ignored.
    fn is_in_grace(&self, due_at: Duration) -> bool {
        self.result.verdict == Verdict::Unknown && self.grace_until.is_none_or(|until| due_at < until)
    }

    /// Time to the next probe. A starting instance is probed more often, because its clients wait for the first success.
    fn interval_to_next(&self, now: Now) -> Duration {
        if self.is_in_grace(self.next_at.unwrap_or(now.monotonic)) {
            (now.monotonic.saturating_sub(self.first_at) / QUICK_PAUSE_DIVISOR).clamp(QUICK_PAUSE_MIN, self.interval)
        } else {
            self.interval
        }
    }
}

/// How long failures are ignored after the start: the grace period, and up to one interval more. In release 0.1.0 a pause could reach that
/// far, and a slow starter must not be killed sooner now.
fn uncounted_time(check: &HealthCheck) -> Millis {
    match check.grace.0.saturating_sub(check.first_after().0) {
        0 => check.grace,
        probed => {
            Millis(check.grace.0.saturating_add(check.interval.0.clamp(INTERVAL_MIN.0, probed.saturating_add(INTERVAL_MIN.0))))
        }
    }
}

fn remaining(period: Millis, running_for: Millis) -> Duration {
    period.to_duration().saturating_sub(running_for.to_duration())
}
