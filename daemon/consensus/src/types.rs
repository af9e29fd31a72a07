//! The type parameters of openraft, and the types that replicated entries consist of.

use std::fmt;
use std::sync::Arc;

use drover_core::state::{ClusterVersion, Rejection, TooNew, check_supported};
use openraft::EntryPayload;
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, StoredMembershipOf, VoteOf};
use serde::{Deserialize, Serialize};

use crate::batch::Batch;

openraft::declare_raft_types!(
    /// drover's type parameters for openraft.
    pub(crate) Types:
        D = EntryCommands,
        R = EntryResults,
        Node = MasterNode,
);

pub(crate) type Entry = EntryOf<Types>;
pub(crate) type LogId = LogIdOf<Types>;
pub(crate) type Vote = VoteOf<Types>;
pub(crate) type SnapshotMeta = SnapshotMetaOf<Types>;
pub(crate) type StoredMembership = StoredMembershipOf<Types>;
pub(crate) type Metrics = openraft::RaftMetrics<Types>;

/// A master as the replicated membership lists it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MasterNode {
    pub(crate) name: String,
    /// Address of its cluster listener, `host:port`.
    pub(crate) address: String,
}

/// The payload of a log entry: commands, applied in order, each with a result of its own.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct EntryCommands {
    /// The cluster's version when the entry was written. The commands are of this version or an earlier one.
    pub(crate) version: u32,
    /// Shared by the log's cache, the replication streams and the state machine.
    #[serde(rename = "commands")]
    pub(crate) batch: Arc<Batch>,
}

impl EntryCommands {
    pub(crate) fn new(version: ClusterVersion, batch: Batch) -> Self {
        Self { version: version.0, batch: Arc::new(batch) }
    }
}

impl fmt::Display for EntryCommands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} commands", self.batch.len())
    }
}

/// The results of an entry's commands, in order.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct EntryResults {
    pub(crate) results: Vec<Result<(), Rejection>>,
}

/// Checks that this build supports the version of an entry.
///
/// An entry of a later version may still decode, with unknown fields dropped. It must not be stored then.
pub(crate) fn check_entry_version(entry: &Entry) -> Result<(), TooNew> {
    match &entry.payload {
        EntryPayload::Normal(payload) => check_supported(payload.version),
        EntryPayload::Blank | EntryPayload::Membership(_) => Ok(()),
    }
}

/// Checks whether the JSON of an entry, or of a message with entries, failed to decode because it contains an unsupported version.
pub(crate) fn too_new(bytes: &[u8]) -> Option<TooNew> {
    let newest = serde_json::from_slice(bytes).ok().as_ref().and_then(newest_version);
    newest.and_then(|newest| check_supported(newest).err())
}

/// The newest version of the entries in the JSON of a message. The rest of the message may have an unknown format.
fn newest_version(value: &serde_json::Value) -> Option<u32> {
    use serde_json::Value;
    let own = value.pointer("/payload/Normal/version").and_then(Value::as_u64).and_then(|version| u32::try_from(version).ok());
    let entries = value.get("entries").and_then(Value::as_array).into_iter().flatten();
    own.into_iter().chain(entries.filter_map(newest_version)).max()
}

/// Approximate size of an entry as JSON.
pub(crate) fn entry_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(payload) => payload.batch.bytes(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

/// Capacity of a buffer for an entry: its commands, and what the log or a request writes around them.
pub(crate) fn room_for(entry: &Entry) -> usize {
    entry_bytes(entry) + 512
}

/// Id, name and address of a master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Master {
    /// Raft node id.
    pub id: u64,
    /// Name of its node.
    pub name: String,
    /// Address of its cluster listener, `host:port`.
    pub address: String,
}
