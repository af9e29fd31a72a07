//! Detects that many agents connect at the same time, as after a change of the leader.

use std::collections::VecDeque;
use std::time::Duration;

/// This number of agents within the window of a [`Rush`] is a rush.
pub(crate) const RUSH_AGENTS: usize = 64;

/// When the last agents have connected. All times are by the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Rush {
    /// At most [`RUSH_AGENTS`] times, the oldest first.
    connected_at: VecDeque<Duration>,
}

impl Rush {
    /// Adds an agent.
    pub(crate) fn add(&mut self, now: Duration) {
        if self.connected_at.len() == RUSH_AGENTS {
            self.connected_at.pop_front();
        }
        self.connected_at.push_back(now);
    }

    /// Whether [`RUSH_AGENTS`] have connected within the last `window`.
    pub(crate) fn continues(&self, window: Duration, now: Duration) -> bool {
        self.connected_at.len() == RUSH_AGENTS && now.saturating_sub(self.connected_at[0]) < window
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rush_begins_with_enough_agents_and_ends_when_fewer_connect() {
        let window = Duration::from_secs(1);
        let begins_at = |interval: Duration| {
            let mut rush = Rush::default();
            let begin = (1..).take(3 * RUSH_AGENTS).filter(|number| {
                rush.add(interval * *number);
                rush.continues(window, interval * *number)
            });
            let begin = begin.min().map(|number| number as usize);
            let last = interval * 3 * RUSH_AGENTS as u32;
            (begin, rush.continues(window, last), rush.continues(window, last + window))
        };
        let interval = window / RUSH_AGENTS as u32;
        assert_eq!(begins_at(interval), (Some(RUSH_AGENTS), true, false));
        assert_eq!(begins_at(interval * 2), (None, false, false));
    }
}
