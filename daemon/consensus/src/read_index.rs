//! Linearizable reads: before such a read, the leader checks with a majority that it still leads (ReadIndex in the Raft thesis).

use std::time::Duration;

use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};

use crate::propose::leader_of;
use crate::state_machine::Raft;
use crate::types::Master;

/// Why a linearizable read is not possible on this master.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadIndexError {
    /// This master is not the leader.
    #[error("this master does not lead")]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<Master>,
    },
    /// No majority responded.
    #[error("no majority of the masters responds")]
    NoQuorum,
}

/// Checks with a majority that this master leads, and waits until everything acknowledged is applied. Returns the index up to which that is.
pub(crate) async fn read_index(raft: &Raft, timeout: Duration) -> Result<u64, ReadIndexError> {
    let confirmed = async {
        loop {
            return match raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
                Ok(read) => Ok(read.index()),
                // openraft has waited for as long as its lease lasts.
                Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => continue,
                Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                    Err(ReadIndexError::NotLeader { leader: leader_of(forward) })
                }
                Err(RaftError::Fatal(_)) => Err(ReadIndexError::NotLeader { leader: None }),
            };
        }
    };
    tokio::time::timeout(timeout, confirmed).await.unwrap_or(Err(ReadIndexError::NoQuorum))
}
