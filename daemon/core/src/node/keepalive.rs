//! How an agent detects that the connection to a master is lost.

use crate::model::time::Millis;
use std::time::Duration;

/// Heartbeat interval until the leader has named its own.
const HEARTBEAT_DEFAULT: Millis = Millis::from_secs(3);

/// Heartbeat intervals without a message after which a leader counts as lost.
const MISSED_HEARTBEATS_MAX: u32 = 3;

/// Heartbeats and timeout of one connection to a master.
#[derive(Debug)]
pub struct Keepalive {
    heartbeat: Duration,
    last_data_at: Duration,
    heartbeat_at: Duration,
}

/// A timer event of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timer {
    /// Send a heartbeat.
    Heartbeat,
    /// The master sent nothing for this long. Disconnect from it.
    TimedOut(Duration),
}

impl Keepalive {
    /// Starts when the master has replied.
    pub fn new(now: Duration) -> Self {
        Self { heartbeat: HEARTBEAT_DEFAULT.to_duration(), last_data_at: now, heartbeat_at: now }
    }

    /// Records received data, if only a part of a message. Returns `false` after the timeout: an agent that was paused
    /// for long then finds old data in its buffers, which does not prove that the master still accepts it.
    #[must_use]
    pub fn record_data(&mut self, now: Duration) -> bool {
        let is_in_time = now < self.expires_at();
        if is_in_time {
            self.last_data_at = now;
        }
        is_in_time
    }

    /// When the master counts as lost unless it sends something.
    pub fn expires_at(&self) -> Duration {
        self.last_data_at + self.timeout()
    }

    /// When its reply to a heartbeat is late, unless it sends something.
    pub fn late_at(&self) -> Duration {
        self.last_data_at + self.heartbeat * 3 / 2
    }

    /// The master is the leader, and has named its heartbeat interval.
    pub fn start_heartbeats(&mut self, heartbeat: Millis, now: Duration) {
        self.heartbeat = heartbeat.to_duration().max(Duration::from_millis(1));
        self.heartbeat_at = now;
    }

    /// When to call [`Keepalive::poll`].
    pub fn next_deadline(&self) -> Duration {
        self.heartbeat_at.min(self.expires_at())
    }

    /// Returns the next event that is due, if there is one.
    pub fn poll(&mut self, now: Duration) -> Option<Timer> {
        if now >= self.expires_at() {
            return Some(Timer::TimedOut(self.timeout()));
        }
        (now >= self.heartbeat_at).then(|| {
            self.heartbeat_at = now + self.heartbeat;
            Timer::Heartbeat
        })
    }

    fn timeout(&self) -> Duration {
        self.heartbeat * MISSED_HEARTBEATS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_are_sent_and_a_connection_without_messages_times_out() {
        let second = Duration::from_secs(1);
        let mut keepalive = Keepalive::new(Duration::ZERO);
        assert_eq!(keepalive.poll(Duration::ZERO), Some(Timer::Heartbeat));
        keepalive.start_heartbeats(Millis(1000), second);
        assert_eq!((keepalive.poll(second), keepalive.poll(second)), (Some(Timer::Heartbeat), None));
        assert!(keepalive.record_data(second));
        assert_eq!(keepalive.next_deadline(), second * 2);
        assert_eq!(keepalive.poll(second * 4), Some(Timer::TimedOut(second * 3)));
        assert!(
            !keepalive.record_data(second * 60),
            "data that arrived before a long pause of the agent does not count after it"
        );
        assert_eq!(keepalive.expires_at(), second * 4);
    }
}
