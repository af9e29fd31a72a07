//! The settings of consensus, and the configuration of openraft that follows from them.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// Time limit for sending a snapshot and installing it.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);

/// Pauses between attempts to send entries to an unreachable master.
const BACKOFF: &str = "100ms 200ms ...1s";

/// Number of entries that stay in the log after a snapshot, for followers that are slightly behind.
const KEPT_BEHIND_SNAPSHOT: u64 = 1000;

/// Settings of consensus.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Interval of the leader's heartbeats.
    pub heartbeat_interval: Duration,
    /// Shortest time without a heartbeat after which a follower starts an election; the longest is a third more.
    pub election_timeout: Duration,
    /// Number of log entries between two snapshots.
    pub snapshot_every: u64,
    /// Bytes of log between two snapshots, whatever the number of entries.
    pub snapshot_every_bytes: u64,
    /// Number of events kept for subscribers.
    pub events_buffered: usize,
    /// Size limit, in bytes, of the commands in one proposal.
    pub proposal_bytes: usize,
}

impl Settings {
    /// The defaults.
    pub const DEFAULT: Self = Self {
        heartbeat_interval: Duration::from_millis(250),
        election_timeout: Duration::from_secs(1),
        snapshot_every: 10_000,
        snapshot_every_bytes: 128 << 20,
        events_buffered: 10_000,
        proposal_bytes: 16 << 20,
    };

    /// A master that has not responded for this long counts as unreachable.
    pub const fn peer_timeout(&self) -> Duration {
        self.election_timeout.saturating_mul(2)
    }

    /// A follower that has not heard from its leader for this long has none. It has asked for votes by then.
    pub fn leader_timeout(&self) -> Duration {
        self.election_timeout * 4 / 3
    }

    /// A leader proposes entries for this long after a majority has heard from it. openraft refuses them a tenth later.
    pub fn write_lease(&self) -> Duration {
        self.election_timeout * 3 / 5
    }

    /// The configuration of openraft, which the simulation uses too.
    ///
    /// # Errors
    /// The heartbeat interval and the election timeout do not fit together.
    pub fn raft_config(&self) -> Result<Config, openraft::ConfigError> {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let config = Config {
            cluster_name: "drover".to_owned(),
            // An openraft follower waits for a lease of `max`, and then for a random time between `min` and `max`. Together that is
            // `election_timeout` to a third more.
            election_timeout_min: millis(self.election_timeout / 3),
            election_timeout_max: millis(self.election_timeout * 2 / 3),
            heartbeat_interval: millis(self.heartbeat_interval),
            install_snapshot_timeout: millis(SNAPSHOT_TIMEOUT),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_every),
            max_in_snapshot_log_to_keep: KEPT_BEHIND_SNAPSHOT.min(self.snapshot_every),
            // A master that returns must not depose the leader.
            enable_pre_vote: Some(true),
            // A master that restarts has to be elected again, whatever its disk says.
            enable_leader_restore: Some(false),
            // A master that was restored from an older copy has lost entries either way. This way it gets them again.
            allow_log_reversion: Some(true),
            backoff: Some(BACKOFF.to_owned()),
            ..Config::default()
        };
        config.validate()
    }
}
