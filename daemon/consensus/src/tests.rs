//! What masters keep on disk and send each other, beside the commands of the core.

use drover_golden::check;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::join::{AddMasterRequest, AddMasterResponse};
use super::messages::{Append, Appended, Installed, SnapshotHeader, Transfer, VoteRequest, VoteResponse};
use super::types::{Entry, Vote};
use super::{files, peer, snapshot, wal};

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
    Append(Append),
    Vote(VoteRequest),
    Snapshot(SnapshotHeader),
    AddMasterRequest(AddMasterRequest),
    AddMasterResponse(AddMasterResponse),
    Transfer(Transfer),
}

/// The body of a response.
#[derive(Serialize, Deserialize)]
enum Response {
    Append(Result<Appended, Value>),
    Vote(Result<VoteResponse, Value>),
    Snapshot(Result<Installed, Value>),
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
    check::<Response>("golden/raft-responses.json");
}

/// The file has errors that a master of an earlier release sends when it stops.
#[test]
fn golden_raft_errors() {
    let responses: Vec<serde_json::Map<String, Value>> =
        serde_json::from_str(include_str!("../golden/raft-errors.json")).unwrap();
    for response in responses.iter().flat_map(serde_json::Map::values) {
        let error = peer::decode::<Appended>(response.to_string().as_bytes()).err().unwrap();
        assert_eq!(error.to_string(), response["Err"].to_string());
    }
}
