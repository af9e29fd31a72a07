//! What masters keep on disk and send each other, beside the commands of the core.

use drover_golden::{check, check_text};
use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};

use super::join::{AddMasterRequest, AddMasterResponse};
use super::types::{Entry, Fatal, Types, Vote};
use super::wire::{SnapshotHeader, Transfer};
use super::{files, snapshot, wal};

#[derive(Serialize, Deserialize)]
enum File {
    FileHeader(files::FileHeader),
    Segment(wal::Header),
    Snapshot(snapshot::Metadata),
    Entry(Entry),
    Vote(Vote),
}

#[derive(Serialize, Deserialize)]
enum Message {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<u64>),
    Snapshot(SnapshotHeader),
    AddMasterRequest(AddMasterRequest),
    AddMasterResponse(AddMasterResponse),
    Transfer(Transfer),
}

/// The body of a response, by the type of its errors.
#[derive(Serialize, Deserialize)]
enum Response<R, F> {
    Append(Result<AppendEntriesResponse<u64>, R>),
    Vote(Result<VoteResponse<u64>, R>),
    Snapshot(Result<SnapshotResponse<u64>, F>),
}

#[test]
fn golden_raft_files() {
    check::<File>("golden/raft-files.json");
}

#[test]
fn golden_raft_messages() {
    check::<Message>("golden/raft-messages.json");
}

#[test]
fn golden_raft_responses() {
    check::<Response<serde_json::Value, serde_json::Value>>("golden/raft-responses.json");
}

/// openraft has dozens of kinds of errors. The file has those that a master sends when it stops.
#[test]
fn golden_raft_errors() {
    let errors: Vec<Response<RaftError<u64>, Fatal>> =
        serde_json::from_str(include_str!("../golden/raft-errors.json")).unwrap();
    check_text("golden/raft-errors.json", &(serde_json::to_string_pretty(&errors).unwrap() + "\n"));
}
