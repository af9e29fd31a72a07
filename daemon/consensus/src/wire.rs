//! The protocol of Raft between masters: [`messages`](crate::messages) as JSON over HTTP/2, to the cluster listener. Heartbeats and votes
//! have a connection of their own, so they never wait for entries or a snapshot, which have one each.
//!
//! ```text
//! POST /raft/v1/append     Append          → {"Ok": Appended} or {"Err": …}
//! POST /raft/v1/vote       VoteRequest     → {"Ok": VoteResponse} or {"Err": …}
//! POST /raft/v1/snapshot   SnapshotHeader in one line, then the file → {"Ok": Installed} or {"Err": …}
//!
//! Revision 2. Masters that have it say so in a header of every response; the others respond with 404.
//! POST /raft/v1/stream     lines of Append → a line as from /append for each
//! POST /raft/v1/pre-vote   VoteRequest     → as from /vote
//! POST /raft/v1/transfer   Transfer        → {"Ok": null} or {"Err": …}
//! ```
//!
//! Both sides authenticate with certificates. A client accepts only the master that it wants to reach: with a wrong address, a leader might
//! replicate to itself. A server rejects a message whose sender poses as another master. `410 Gone` means that the sender was removed from
//! the cluster. Every response has the [`SupportedVersion`] of its master in its headers.

use bytes::Bytes;
use drover_core::state::supported_version;
use drover_transport::batch::{LineProgress, Lines, write_line};
use drover_transport::client::{Body, BodyError};
use futures_util::{Stream, StreamExt, stream};
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use serde::Serialize;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Prefix of the paths of Raft messages. Only masters may use them.
pub const PREFIX: &str = "/raft/v1/";

pub(crate) const APPEND: &str = "/raft/v1/append";
pub(crate) const VOTE: &str = "/raft/v1/vote";
pub(crate) const SNAPSHOT: &str = "/raft/v1/snapshot";
pub(crate) const STREAM: &str = "/raft/v1/stream";
pub(crate) const PRE_VOTE: &str = "/raft/v1/pre-vote";
pub(crate) const TRANSFER: &str = "/raft/v1/transfer";

const SNAPSHOT_CHUNK: usize = 256 << 10;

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
const REVISION: HeaderName = HeaderName::from_static("drover-raft-revision");

/// The header of a master that writes to its reserve.
const ON_RESERVE: &str = "drover-on-reserve";

impl SupportedVersion {
    /// The version that this build supports.
    pub fn current() -> Self {
        Self { version: supported_version(), release: env!("CARGO_PKG_VERSION").to_owned() }
    }

    pub(crate) fn read(headers: &HeaderMap) -> Option<Self> {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let version = text(SUPPORTED_VERSION)?.parse().ok()?;
        Some(Self { version, release: text(RELEASE).unwrap_or_default().to_owned() })
    }
}

/// Adds the headers of every response.
pub(crate) fn write_headers(headers: &mut HeaderMap, is_on_reserve: bool) {
    if is_on_reserve {
        headers.insert(ON_RESERVE, HeaderValue::from_static("1"));
    }
    let SupportedVersion { version, release } = SupportedVersion::current();
    headers.insert(SUPPORTED_VERSION, HeaderValue::from(version));
    headers.insert(RELEASE, HeaderValue::from_str(&release).expect("a release is digits and dots"));
    headers.insert(REVISION, HeaderValue::from_static("2"));
}

/// Whether the disk of the master that has responded is full.
pub(crate) fn is_on_reserve(headers: &HeaderMap) -> bool {
    headers.contains_key(ON_RESERVE)
}

/// Revision 1 does not have the header.
pub(crate) fn has_revision_2(headers: &HeaderMap) -> bool {
    headers.contains_key(REVISION)
}

/// Encodes a message as one line.
pub(crate) fn line(message: &impl Serialize) -> Bytes {
    let mut line = Vec::new();
    write_line(message, &mut line);
    line.into()
}

/// The body that consists of these chunks.
pub(crate) fn stream_body(chunks: impl Stream<Item = Bytes> + Send + 'static) -> Body {
    BodyExt::boxed_unsync(StreamBody::new(chunks.map(|chunk| Ok(Frame::data(chunk)))))
}

/// The body that consists of `before` and a file.
pub(crate) fn file_body(before: Option<Bytes>, file: impl AsyncRead + Send + Unpin + 'static) -> Body {
    let chunks = stream::try_unfold((before, file), |(before, mut file)| async move {
        let chunk = match before {
            Some(before) => before,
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
pub(crate) async fn collect(body: Incoming, limit: usize) -> Result<Bytes, BodyError> {
    Ok(Limited::new(body, limit).collect().await?.to_bytes())
}

/// The next line of a stream. `None` at its end, and if it has failed or the line is too long. Cancel safe.
pub(crate) async fn next_line(lines: &mut Lines) -> Option<Bytes> {
    loop {
        if let LineProgress::Line(line) = lines.next().await.ok()?? {
            return Some(line);
        }
    }
}
