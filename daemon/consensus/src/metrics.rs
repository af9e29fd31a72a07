//! The metrics of consensus that are recorded where something happens. `docs/reference/metrics.md` lists them.

use drover_telemetry::{Counter, FAST_BUCKETS, Histogram, SIZE_BUCKETS, SLOW_BUCKETS};

drover_telemetry::instruments! {
    /// Counters and histograms of consensus.
    CONSENSUS;

    PROPOSALS: Counter<1> = Counter::new("drover_master_raft_proposals_total", &["outcome"], "Commands proposed on this master: applied, refused, forbidden, not-leader, unavailable, busy, too-large, too-new.");
    COMMIT: Histogram = Histogram::new("drover_master_raft_commit_seconds", &[], FAST_BUCKETS, "Time from a proposal until it is applied on this master.");
    BATCH: Histogram = Histogram::new("drover_master_raft_entry_commands", &[], SIZE_BUCKETS, "Commands per log entry that this master proposed.");
    APPEND: Histogram = Histogram::new("drover_master_raft_append_seconds", &[], FAST_BUCKETS, "Time to write entries to the log and sync them.");
    SNAPSHOT: Histogram = Histogram::new("drover_master_raft_snapshot_seconds", &[], SLOW_BUCKETS, "Time to write a snapshot and sync it.");
}
