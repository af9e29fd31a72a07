//! Consensus among the masters, with openraft.
//!
//! ```text
//! callers ─► propose ─► openraft core ─► log (drover-wal thread, disk)
//!                        │    ▲  │
//!           network ◄────┘    │  └─► state_machine ─► state, events, applied index
//!              │              │
//!        other masters ─► serve
//! ```
//!
//! [`Consensus`] is a handle; its clones share everything. It runs openraft's own tasks, a task that batches proposals, and
//! tasks that watch the leader, the membership and fatal errors. [`Consensus::shutdown`] ends them all. The queue of proposals is bounded: when it is full, callers get [`ProposeError::TooBusy`].
//!
//! Guarantees: a proposal that returned an index is on the disks of a majority and applied to this master's state; all masters apply
//! the same commands in the same order; an idle cluster writes nothing.

mod computing;
mod types;

mod files;
mod wal;

mod log;
mod snapshot;

mod batch;
mod disk;
mod events;
mod progress;
mod state_machine;

mod messages;
mod network;
mod peer;
mod replicate;
mod wire;

mod propose;
mod view;

mod catch_up;
mod fatal;
mod handover;
mod leadership;
mod read_index;

mod handle;
mod serve;
mod settings;
mod start;

mod join;
mod members;
mod membership;
mod promote;
mod removal;

mod raise;

mod backup;
mod recover;

mod clock;
mod metrics;

pub mod fuzzing;

#[cfg(test)]
mod tests;

pub use computing::computing;
pub use drover_files::space::Space;
pub use events::{EntryEvents, EventLog, EventSubscriber, Gap};
pub use files::StoreError;
pub use handle::{Consensus, RaftMetrics};
pub use join::{AddMasterRequest, AddMasterResponse, MEMBERS_PATH};
pub use leadership::{Leader, Leadership};
pub use members::{Member, MemberRole};
pub use membership::MembershipError;
pub use metrics::CONSENSUS as METRICS;
pub use progress::{Observer, Progress};
pub use propose::{Proposal, ProposeError};
pub use raise::RaiseError;
pub use read_index::ReadIndexError;
pub use settings::Settings;
pub use start::StartError;
pub use types::Master;
pub use view::{has_majority, must_be_quiet};
pub use wire::{PREFIX as RAFT_PREFIX, SupportedVersion};
