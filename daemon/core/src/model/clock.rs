//! The clock for delays: back-offs, settling times, timeouts and deadlines. The state records when a delay starts as a time of day, which
//! an operator can set. So the leader converts such a time to its monotonic clock once, and keeps the result. Only schedules follow the time
//! of day.
//!
//! A time in the future is from a clock that was ahead, and it is unknown how long ago that was. Its delay starts again: it may then take
//! twice as long, but never ends early.

use crate::model::time::{Millis, Now, Timestamp};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

/// If the time of day and the monotonic clock advance more differently than this, the time of day was set.
const DRIFT_MAX: Millis = Millis::from_secs(1);

/// A converted time is removed after it was not read for this long. The leader's sweep reads all that still matter.
const UNUSED_MAX: Duration = Duration::from_secs(600);

/// The present time, and what recorded times mean by it. Views and edges make one from a [`Timestamp`]. That cannot start a delay again, so
/// it takes one that starts in the future as over: what was up stays up.
#[derive(Debug, Clone, Copy)]
pub struct Clock<'a> {
    /// The time of day.
    pub now: Timestamp,
    memory: Option<&'a ClockMemory>,
}

/// The times that a leader has converted. A time that means what it says is not kept, so it is usually empty.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClockMemory {
    now: Now,
    last_step: Option<Step>,
    converted: RefCell<BTreeMap<String, BTreeMap<Timestamp, Converted>>>,
    cleaned_at: Duration,
}

/// The time of day was set between two readings.
#[derive(Debug, Clone, Copy)]
struct Step {
    before: Now,
    after: Now,
}

#[derive(Debug, Clone, Copy)]
struct Converted {
    /// Milliseconds of the monotonic clock; negative before its start.
    monotonic: i64,
    read_at: Duration,
}

impl From<Timestamp> for Clock<'_> {
    fn from(now: Timestamp) -> Self {
        Self { now, memory: None }
    }
}

impl Clock<'_> {
    /// The recorded start of a delay, by the present time of day. `of`: the id of the task, app, job, run or agent that has it.
    pub fn start(self, of: &str, recorded: Timestamp) -> Timestamp {
        self.read(of, recorded, Millis(0), Millis(u64::MAX))
    }

    /// The same for the recorded end of a delay that takes at most `longest`. An end does not show on which side of a step it was
    /// recorded, so it is only converted by the decision that notices the step.
    pub fn end(self, of: &str, recorded: Timestamp, longest: Millis) -> Timestamp {
        self.read(of, recorded, longest, Millis(u64::MAX))
    }

    /// The end of a delay with this recorded start; `None` if it is over.
    pub fn running_until(self, of: &str, recorded: Timestamp, delay: Millis) -> Option<Timestamp> {
        Some(self.read(of, recorded, Millis(0), delay) + delay).filter(|end| *end > self.now)
    }

    /// `ahead_max`: how far in the future the time can be. `matters_for`: for how long after it the caller needs it.
    fn read(self, of: &str, recorded: Timestamp, ahead_max: Millis, matters_for: Millis) -> Timestamp {
        let latest = self.now + ahead_max;
        let Some(memory) = self.memory else {
            return if recorded > latest + DRIFT_MAX { Timestamp(i64::MIN) } else { recorded };
        };
        let (mut converted, now) = (memory.converted.borrow_mut(), memory.now);
        if let Some(known) = converted.get_mut(of).and_then(|times| times.get_mut(&recorded)) {
            known.read_at = now.monotonic;
            return Timestamp(known.monotonic.saturating_add(offset(now))).min(latest);
        }
        let step = memory.last_step.filter(|step| (ahead_max == Millis(0) || step.after == now) && step.follows(recorded, now));
        let time = Timestamp(recorded.0.saturating_add(step.map_or(0, |step| offset(now) - offset(step.before)))).min(latest);
        if time != recorded && time.max(recorded) + matters_for > now.time {
            let new = Converted { monotonic: time.0.saturating_sub(offset(now)), read_at: now.monotonic };
            converted.entry(of.to_owned()).or_default().insert(recorded, new);
        }
        time
    }
}

impl Step {
    /// Whether a time was recorded before it. One that the clock may have shown since counts as recorded afterwards.
    fn follows(self, recorded: Timestamp, now: Now) -> bool {
        !(offset(self.after) + millis(self.before.monotonic)..=now.time.0).contains(&recorded.0)
    }
}

impl ClockMemory {
    pub(crate) fn new(now: Now) -> Self {
        Self { now, ..Self::default() }
    }

    /// Returns whether the time of day was set since the last call. Then the caller examines everything again.
    pub(crate) fn advance(&mut self, now: Now) -> bool {
        let before = std::mem::replace(&mut self.now, now);
        // A clock that stands still would otherwise count as set whenever two decisions are far enough apart.
        let is_set = before.time != now.time && offset(before).abs_diff(offset(now)) > DRIFT_MAX.0;
        self.last_step = is_set.then_some(Step { before, after: now }).or(self.last_step);
        if now.monotonic >= self.cleaned_at + UNUSED_MAX {
            self.cleaned_at = now.monotonic;
            self.converted.get_mut().retain(|_, times| {
                times.retain(|_, time| time.read_at + UNUSED_MAX > now.monotonic);
                !times.is_empty()
            });
        }
        is_set
    }

    pub(crate) fn clock(&self) -> Clock<'_> {
        Clock { now: self.now.time, memory: Some(self) }
    }
}

/// By how many milliseconds the time of day is ahead of the monotonic clock.
fn offset(now: Now) -> i64 {
    now.time.0.saturating_sub(millis(now.monotonic))
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3600;

    /// At this second of the monotonic clock, after the time of day was set by `step` seconds.
    fn at(second: u64, step: i64) -> Now {
        Now { time: Timestamp((1_000_000 + second as i64 + step) * 1000), monotonic: Duration::from_secs(second) }
    }

    #[test]
    fn a_delay_takes_its_time_whatever_is_done_to_the_clock() {
        // A delay of 20 s starts at second 10. The step that is in effect at its start, from second 15, and from second 25.
        for steps in [[0, 0, 0], [0, HOUR, HOUR], [0, -HOUR, -HOUR], [0, -10, -10], [0, HOUR, 0], [HOUR, 0, -HOUR], [0, 5, 9]] {
            let recorded = at(10, steps[0]).time;
            let mut memory = ClockMemory::new(at(10, steps[0]));
            // The time of day passes the recorded one again.
            for second in 10..2 * HOUR as u64 {
                memory.advance(at(second, steps[usize::from(second >= 15) + usize::from(second >= 25)]));
                let clock = memory.clock();
                let left = clock.running_until("web", recorded, Millis::from_secs(20)).map(|end| end.since(clock.now));
                assert_eq!(left, (second < 30).then(|| Millis::from_secs(30 - second)), "{steps:?} at {second}");
            }
        }
    }

    #[test]
    fn a_time_from_a_clock_that_was_ahead_starts_its_delay_again() {
        let (recorded, mut memory) = (at(0, HOUR).time, ClockMemory::new(at(0, 0)));
        assert_eq!(memory.clock().end("run", recorded, Millis::from_secs(60)), at(60, 0).time);
        for second in [0, 5] {
            memory.advance(at(second, 0));
            assert_eq!(memory.clock().start("web", recorded), at(0, 0).time);
        }
        assert_eq!(Clock::from(at(5, 0).time).running_until("web", recorded, Millis::from_secs(20)), None);
    }

    #[test]
    fn times_after_a_step_are_not_converted_and_unused_ones_are_removed() {
        let mut memory = ClockMemory::new(at(10, 0));
        assert!(memory.advance(at(12, -HOUR)));
        assert_eq!(memory.clock().start("new", at(11, -HOUR).time), at(11, -HOUR).time);
        assert_eq!(memory.clock().start("old", at(9, 0).time), at(9, -HOUR).time);
        assert_eq!(memory.clock().running_until("over", at(0, -2 * HOUR).time, Millis::from_secs(20)), None);
        memory.advance(at(13, -HOUR));
        assert_eq!(memory.clock().start("old", at(8, 0).time), at(8, -HOUR).time, "it is first read after the step");
        assert_eq!(memory.clock().end("new", at(60, -HOUR).time, Millis::from_secs(60)), at(60, -HOUR).time);
        assert_eq!(Vec::from_iter(memory.converted.borrow().keys()), ["old"]);
        assert!(!memory.advance(at(1300, -HOUR)));
        assert!(memory.converted.borrow().is_empty());
    }
}
