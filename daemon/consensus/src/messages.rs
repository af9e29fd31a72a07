//! The messages of Raft between masters. [`wire`](crate::wire) has their paths.
//!
//! Masters of different releases exchange them, so they do not change with the messages of openraft. Votes, log ids, entries and
//! memberships are encoded as in the log. Golden files fix both.

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest};
use serde::{Deserialize, Serialize};

use crate::snapshot::StoredMeta;
use crate::types::{Entry, LogId, Types, Vote};

/// Entries for a follower. Without entries it is a heartbeat.
#[derive(Serialize, Deserialize)]
pub(crate) struct Append {
    pub(crate) vote: Vote,
    pub(crate) prev_log_id: Option<LogId>,
    pub(crate) entries: Vec<Entry>,
    pub(crate) leader_commit: Option<LogId>,
}

impl From<AppendEntriesRequest<Types>> for Append {
    fn from(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit }: AppendEntriesRequest<Types>) -> Self {
        Self { vote, prev_log_id, entries, leader_commit }
    }
}

impl From<Append> for AppendEntriesRequest<Types> {
    fn from(Append { vote, prev_log_id, entries, leader_commit }: Append) -> Self {
        Self { vote, prev_log_id, entries, leader_commit }
    }
}

/// The response to an [`Append`].
#[derive(Serialize, Deserialize)]
pub(crate) enum Appended {
    /// All entries are on the follower's disk.
    Success,
    /// Those up to this one are.
    PartialSuccess(Option<LogId>),
    /// The follower does not have the previous entry.
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<Types>> for Appended {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl Appended {
    /// The result of a request with the entries after `prev` up to `last`. `None` if that request cannot have this response.
    pub(crate) fn into_result(self, prev: Option<LogId>, last: Option<LogId>) -> Option<AppendResult<Types>> {
        match self {
            Self::Success => Some(Ok(last)),
            Self::PartialSuccess(matched) => (prev..=last).contains(&matched).then_some(Ok(matched)),
            Self::Conflict => Some(Err(AppendError::Conflict { log_id: prev?, hint: None })),
            Self::HigherVote(vote) => Some(Err(AppendError::HigherVote(vote))),
        }
    }
}

/// A candidate's request for a vote, or for a pre-vote.
#[derive(Serialize, Deserialize)]
pub(crate) struct VoteRequest {
    pub(crate) vote: Vote,
    pub(crate) last_log_id: Option<LogId>,
    /// The leader that hands over to the candidate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) transfer_from: Option<Vote>,
}

impl From<openraft::raft::VoteRequest<Types>> for VoteRequest {
    fn from(request: openraft::raft::VoteRequest<Types>) -> Self {
        Self { vote: request.vote, last_log_id: request.last_log_id, transfer_from: request.leadership_transfer_from }
    }
}

impl From<VoteRequest> for openraft::raft::VoteRequest<Types> {
    fn from(VoteRequest { vote, last_log_id, transfer_from }: VoteRequest) -> Self {
        Self { vote, last_log_id, leadership_transfer_from: transfer_from }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct VoteResponse {
    vote: Vote,
    vote_granted: bool,
    last_log_id: Option<LogId>,
}

impl From<openraft::raft::VoteResponse<Types>> for VoteResponse {
    fn from(response: openraft::raft::VoteResponse<Types>) -> Self {
        Self { vote: response.vote, vote_granted: response.vote_granted, last_log_id: response.last_log_id }
    }
}

impl From<VoteResponse> for openraft::raft::VoteResponse<Types> {
    fn from(VoteResponse { vote, vote_granted, last_log_id }: VoteResponse) -> Self {
        Self { vote, vote_granted, last_log_id }
    }
}

/// The leader [hands over](crate::handover) to the master `to`, which needs the log up to `last_log_id`. Every voter gets this.
#[derive(Serialize, Deserialize)]
pub(crate) struct Transfer {
    pub(crate) vote: Vote,
    to: u64,
    last_log_id: Option<LogId>,
}

impl From<TransferLeaderRequest<Types>> for Transfer {
    fn from(request: TransferLeaderRequest<Types>) -> Self {
        Self { vote: *request.from_leader(), to: *request.to_node_id(), last_log_id: request.last_log_id().copied() }
    }
}

impl From<Transfer> for TransferLeaderRequest<Types> {
    fn from(Transfer { vote, to, last_log_id }: Transfer) -> Self {
        Self::new(vote, to, last_log_id)
    }
}

/// The line before a snapshot file.
#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotHeader {
    pub(crate) vote: Vote,
    pub(crate) meta: StoredMeta,
}

/// The response to a snapshot. It was installed, unless the vote is higher than the sender's.
#[derive(Serialize, Deserialize)]
pub(crate) struct Installed {
    pub(crate) vote: Vote,
}
