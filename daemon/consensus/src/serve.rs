//! The receiving side of Raft between masters; see [`wire`] for what is on the wire.

use std::path::PathBuf;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use drover_core::state::TooNew;
use drover_pki::PeerIdentity;
use drover_pki::client::{self, Body, BodyError};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{Method, Request, Response, StatusCode};
use openraft::Snapshot;
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;

use crate::computing::computing;
use crate::snapshot::SnapshotDir;
use crate::tasks;
use crate::types::{self, Fatal, Raft, Types, Vote};
use crate::wire::{self, SnapshotHeader, SupportedVersion, Transfer};

/// Size limit of a message with entries. A leader sends at most 1 MiB, or a single larger entry.
const MESSAGE_LIMIT: usize = 64 << 20;

/// Size limit of the line before a snapshot file. It contains little more than the membership.
const HEADER_LIMIT: usize = 1 << 20;

/// How long a follower waits for the last entries of the leader, before it leaves the election to another one.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(50);

/// The error response to a message.
struct RpcError(StatusCode, String);

impl RpcError {
    fn malformed(reason: impl std::fmt::Display) -> Self {
        Self(StatusCode::BAD_REQUEST, format!("this version of drover does not support the message: {reason}"))
    }

    fn gone(sender: &PeerIdentity) -> Self {
        Self(StatusCode::GONE, format!("{sender} is not a member of this cluster any more"))
    }

    fn failed(reason: impl std::fmt::Display) -> Self {
        Self(StatusCode::INTERNAL_SERVER_ERROR, reason.to_string())
    }
}

/// Handles a request below [`wire::PREFIX`]. `is_revoked`: the sender was removed, and its certificate revoked.
/// `unsupported_entry` is set when the sender sends an entry of a version that this build cannot read.
pub(crate) async fn serve(
    raft: &Raft,
    snapshots: &SnapshotDir,
    unsupported_entry: &watch::Sender<Option<TooNew>>,
    sender: &PeerIdentity,
    is_revoked: bool,
    request: Request<Incoming>,
) -> Response<Body> {
    let result = match (request.method(), request.uri().path()) {
        // The certificate of a leader that removes itself is revoked while it is still a member. It has to complete the change.
        _ if is_revoked && !is_member(raft, sender) => Err(RpcError::gone(sender)),
        (&Method::POST, wire::APPEND) => append(raft, unsupported_entry, sender, request.into_body()).await,
        (&Method::POST, wire::VOTE) => vote(raft, sender, request.into_body()).await,
        (&Method::POST, wire::TRANSFER) => transfer(raft, sender, request.into_body()).await,
        (&Method::POST, wire::SNAPSHOT) => snapshot(raft, snapshots, sender, request.into_body()).await,
        _ => Err(RpcError(StatusCode::NOT_FOUND, "unknown message".to_owned())),
    };
    let (status, body) = match result {
        Ok(body) => (StatusCode::OK, client::full(body)),
        Err(RpcError(status, reason)) => (status, client::full(reason)),
    };
    let mut response = Response::new(body);
    *response.status_mut() = status;
    SupportedVersion::current().write(response.headers_mut());
    response
}

fn is_member(raft: &Raft, sender: &PeerIdentity) -> bool {
    raft.server_metrics().borrow().membership_config.nodes().any(|(id, _)| Some(*id) == sender.master_id())
}

async fn append(
    raft: &Raft,
    unsupported_entry: &watch::Sender<Option<TooNew>>,
    sender: &PeerIdentity,
    body: Incoming,
) -> Result<Bytes, RpcError> {
    let bytes = wire::collect(body, MESSAGE_LIMIT).await.map_err(RpcError::malformed)?;
    let reject = |too_new: TooNew| {
        unsupported_entry.send_replace(Some(too_new));
        RpcError::malformed(too_new)
    };
    let request: AppendEntriesRequest<Types> = computing(bytes.len(), || serde_json::from_slice(&bytes))
        .map_err(|error| types::too_new(&bytes).map_or_else(|| RpcError::malformed(error), reject))?;
    check_sender(sender, &request.vote)?;
    request.entries.iter().try_for_each(types::check_entry_version).map_err(reject)?;
    Ok(encode(&raft.append_entries(request).await))
}

async fn vote(raft: &Raft, sender: &PeerIdentity, body: Incoming) -> Result<Bytes, RpcError> {
    let request: VoteRequest<u64> = read(body).await?;
    check_sender(sender, &request.vote)?;
    let own_last = raft.data_metrics().borrow().last_log;
    // If there is no leader, or the sender's log is newer, this master's copy of the membership may be outdated.
    let may_be_member = raft.metrics().borrow().current_leader.is_none() || request.last_log_id > own_last;
    if !may_be_member && !is_member(raft, sender) {
        return Err(RpcError::gone(sender));
    }
    Ok(encode(&raft.vote(request).await))
}

async fn transfer(raft: &Raft, sender: &PeerIdentity, body: Incoming) -> Result<Bytes, RpcError> {
    let request: Transfer = read(body).await?;
    check_sender(sender, &request.vote)?;
    Ok(encode(&take_over(raft, request).await))
}

/// Starts an election, if this master still follows that leader and has its whole log. Returns whether it is a candidate.
async fn take_over(raft: &Raft, wanted: Transfer) -> Result<bool, Fatal> {
    let mut metrics = raft.data_metrics();
    let catches_up = metrics.wait_for(|known| known.last_log >= wanted.last_log_id);
    let is_in_time = tokio::time::timeout(CATCH_UP_TIMEOUT, catches_up).await.is_ok();
    if !is_in_time || Transfer::current(raft).await? != wanted {
        return Ok(false);
    }
    raft.trigger().elect().await?;
    Ok(Transfer::current(raft).await?.vote > wanted.vote)
}

async fn snapshot(raft: &Raft, snapshots: &SnapshotDir, sender: &PeerIdentity, mut body: Incoming) -> Result<Bytes, RpcError> {
    let mut received = BytesMut::new();
    let line = loop {
        if let Some(end) = received.iter().position(|byte| *byte == b'\n') {
            break received.split_to(end + 1);
        }
        let chunk = next_chunk(&mut body).await.map_err(RpcError::malformed)?;
        let chunk = chunk.ok_or_else(|| RpcError::malformed("the snapshot's header is incomplete"))?;
        received.extend_from_slice(&chunk);
        if received.len() > HEADER_LIMIT + chunk.len() {
            return Err(RpcError::malformed("the snapshot's header is too long"));
        }
    };
    let header: SnapshotHeader = serde_json::from_slice(&line).map_err(RpcError::malformed)?;
    check_sender(sender, &header.vote)?;
    tracing::info!(from = %sender.name, snapshot = %header.meta.snapshot_id, "receiving a snapshot");
    let incoming = snapshots.incoming().map_err(RpcError::failed)?;
    let unfinished = Unfinished(Some(incoming.path.clone()));
    let mut file = tokio::fs::File::from_std(incoming.file.try_clone().map_err(RpcError::failed)?);
    file.write_all(&received).await.map_err(RpcError::failed)?;
    while let Some(mut chunk) = next_chunk(&mut body).await.map_err(RpcError::malformed)? {
        file.write_all_buf(&mut chunk).await.map_err(RpcError::failed)?;
        debug_assert!(!chunk.has_remaining());
    }
    file.flush().await.map_err(RpcError::failed)?;
    drop(file);
    let snapshots = snapshots.clone();
    let received = tasks::blocking(move || snapshots.receive(incoming)).await.map_err(RpcError::failed)?;
    let (meta, snapshot) = received.map_err(|error| RpcError::failed(client::error_chain(&error)))?;
    // `receive` has renamed it, or removed it because there is a newer one.
    unfinished.keep();
    let installed = raft.install_full_snapshot(header.vote, Snapshot { meta, snapshot: Box::new(snapshot) }).await;
    Ok(encode(&installed))
}

/// Removes a file when it is dropped, unless `keep` was called.
struct Unfinished(Option<PathBuf>);

impl Unfinished {
    fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if let Some(path) = self.0.take()
            && let Err(error) = std::fs::remove_file(&path)
        {
            tracing::warn!(path = %path.display(), %error, "cannot remove an incomplete snapshot, ignoring");
        }
    }
}

async fn next_chunk(body: &mut Incoming) -> Result<Option<Bytes>, BodyError> {
    while let Some(frame) = body.frame().await {
        if let Ok(data) = frame?.into_data() {
            return Ok(Some(data));
        }
    }
    Ok(None)
}

async fn read<T: DeserializeOwned>(body: Incoming) -> Result<T, RpcError> {
    let bytes = wire::collect(body, MESSAGE_LIMIT).await.map_err(RpcError::malformed)?;
    serde_json::from_slice(&bytes).map_err(RpcError::malformed)
}

fn encode<T: Serialize>(response: &T) -> Bytes {
    serde_json::to_vec(response).expect("Raft's responses are plain data").into()
}

/// Checks that a master sends messages only in its own name.
fn check_sender(sender: &PeerIdentity, vote: &Vote) -> Result<(), RpcError> {
    if sender.master_id() == Some(vote.leader_id().node_id) {
        return Ok(());
    }
    Err(RpcError(StatusCode::FORBIDDEN, format!("{sender} sent a message of master {}", vote.leader_id().node_id)))
}
