//! The protocol of Raft between masters: JSON over HTTP/2, to the cluster listener. Each master keeps two connections to each other one.
//! Heartbeats, votes and short entries use the first and never wait for large messages. Long entries (see [`upload`](crate::upload)) and
//! snapshots use the second.
//!
//! ```text
//! POST /raft/v1/append     AppendEntriesRequest  → {"Ok": AppendEntriesResponse} or {"Err": …}
//! POST /raft/v1/vote       VoteRequest           → {"Ok": VoteResponse} or {"Err": …}
//! POST /raft/v1/transfer   Transfer              → {"Ok": whether it is a candidate} or {"Err": …}; 404 up to cluster version 11
//! POST /raft/v1/snapshot   a line of JSON, then the snapshot file → {"Ok": SnapshotResponse} or {"Err": …}
//! ```
//!
//! Both sides authenticate with certificates. A client accepts only the master that it wants to reach: with a wrong address, a leader might
//! replicate to itself. A server rejects a message whose sender poses as another master. `410 Gone` means that the sender was removed from
//! the cluster. Every response has the [`SupportedVersion`] of its master in its headers.

use bytes::Bytes;
use drover_core::state::supported_version;
use drover_pki::client::{Body, BodyError};
use futures_util::stream;
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::Frame;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;

use crate::types::{Fatal, LogId, Raft, SnapshotMeta, Vote};

/// Prefix of the paths of Raft messages. Only masters may use them.
pub const PREFIX: &str = "/raft/v1/";

pub(crate) const APPEND: &str = "/raft/v1/append";
pub(crate) const VOTE: &str = "/raft/v1/vote";
pub(crate) const TRANSFER: &str = "/raft/v1/transfer";
pub(crate) const SNAPSHOT: &str = "/raft/v1/snapshot";

const SNAPSHOT_CHUNK: usize = 256 << 10;

/// The leader's request to a follower to [start an election](crate::handover).
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Transfer {
    pub(crate) vote: Vote,
    pub(crate) last_log_id: Option<LogId>,
}

impl Transfer {
    /// The vote of this master after all earlier calls of `raft`, and the end of its log.
    pub(crate) async fn current(raft: &Raft) -> Result<Self, Fatal> {
        let vote = raft.with_raft_state(|state| *state.vote_ref()).await?;
        Ok(Self { vote, last_log_id: raft.data_metrics().borrow().last_log })
    }
}

/// The line before a snapshot file.
#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotHeader {
    pub(crate) vote: Vote,
    pub(crate) meta: SnapshotMeta,
}

/// The newest version of replicated data that a master can read, and its release of drover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SupportedVersion {
    /// Newest supported version of commands, entries and snapshots.
    pub version: u32,
    /// Release of drover.
    pub release: String,
}

const SUPPORTED_VERSION: HeaderName = HeaderName::from_static("drover-knows");
const RELEASE: HeaderName = HeaderName::from_static("drover-release");

impl SupportedVersion {
    /// The version that this build supports.
    pub fn current() -> Self {
        Self { version: supported_version(), release: env!("CARGO_PKG_VERSION").to_owned() }
    }

    pub(crate) fn write(self, headers: &mut HeaderMap) {
        headers.insert(SUPPORTED_VERSION, HeaderValue::from(self.version));
        headers.insert(RELEASE, HeaderValue::from_str(&self.release).expect("a release is digits and dots"));
    }

    pub(crate) fn read(headers: &HeaderMap) -> Option<Self> {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let version = text(SUPPORTED_VERSION)?.parse().ok()?;
        Some(Self { version, release: text(RELEASE).unwrap_or_default().to_owned() })
    }
}

/// The body that consists of `before` and a file.
pub(crate) fn file_body(before: Option<Vec<u8>>, file: tokio::fs::File) -> Body {
    let chunks = stream::try_unfold((before, file), |(before, mut file)| async move {
        let chunk = match before {
            Some(before) => Bytes::from(before),
            None => {
                let mut chunk = Vec::with_capacity(SNAPSHOT_CHUNK);
                (&mut file).take(SNAPSHOT_CHUNK as u64).read_to_end(&mut chunk).await?;
                Bytes::from(chunk)
            }
        };
        Ok::<_, BodyError>((!chunk.is_empty()).then(|| (Frame::data(chunk), (None, file))))
    });
    StreamBody::new(chunks).boxed_unsync()
}

/// Reads a body of at most `limit` bytes.
pub(crate) async fn collect(body: hyper::body::Incoming, limit: usize) -> Result<Bytes, BodyError> {
    Ok(Limited::new(body, limit).collect().await?.to_bytes())
}
