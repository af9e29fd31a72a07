//! The progress of the state machine, for a caller that derives something from every entry. Subscribers of events cannot do that:
//! they may miss some, and the log is purged without them.

use std::sync::Arc;

use drover_core::model::event::Event;
use drover_core::state::{ClusterState, Replaced};

/// Gets the progress in its order. It must not block, except in [`Progress::BeforeSnapshot`].
pub type Observer = Arc<dyn Fn(Progress<'_>) + Send + Sync>;

/// A step of the state machine. Readers of the state see it only after the observer has.
pub enum Progress<'a> {
    /// The state was taken from a snapshot, or is the empty one of a first start.
    Restored {
        /// The last entry in it.
        index: u64,
        /// The state.
        state: &'a ClusterState,
    },
    /// A command was applied or rejected.
    Command {
        /// The definitions before it, if a principal has requested it.
        before: Option<&'a Replaced>,
        /// The state after it.
        after: &'a ClusterState,
        /// Its events.
        events: &'a [Event],
    },
    /// The entry with this index is complete.
    Entry(u64),
    /// A snapshot is about to be written. After it, a restart no longer replays the entries so far.
    BeforeSnapshot,
}
