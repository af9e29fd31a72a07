//! The receiving side of Raft between masters; see [`wire`] for what is on the wire.

use std::fmt::Display;

use bytes::Bytes;
use drover_core::state::TooNew;
use drover_pki::PeerIdentity;
use drover_transport::batch::Lines;
use drover_transport::client::{self, Body};
use futures_util::{StreamExt, stream};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{Method, Request, Response, StatusCode};
use openraft::raft::AppendEntriesRequest;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::AsyncWriteExt;
use tokio_util::sync::CancellationToken;

use crate::computing::{LARGE_ENTRY, computing};
use crate::handle::Consensus;
use crate::messages::{Append, Appended, Installed, SnapshotHeader, Transfer, VoteRequest, VoteResponse};
use crate::types::{self, Types, Vote};
use crate::wire;

/// Size limit of a message with entries. A leader sends at most 1 MiB, or a single larger entry.
const MESSAGE_LIMIT: usize = 64 << 20;

/// Size limit of other messages, and of the line before a snapshot file. That contains little more than the membership.
const SHORT_LIMIT: usize = 1 << 20;

/// The error response to a message.
struct RpcError(StatusCode, String);

impl RpcError {
    fn malformed(reason: impl Display) -> Self {
        Self(StatusCode::BAD_REQUEST, format!("this version of drover does not support the message: {reason}"))
    }

    fn gone(sender: &PeerIdentity) -> Self {
        Self(StatusCode::GONE, format!("{sender} is not a member of this cluster any more"))
    }

    fn failed(reason: impl Display) -> Self {
        Self(StatusCode::INTERNAL_SERVER_ERROR, reason.to_string())
    }
}

impl Consensus {
    /// Handles a request below [`RAFT_PREFIX`](crate::RAFT_PREFIX). `sender` is the peer's identity from its certificate. `closing` ends
    /// a stream of entries, which does not end by itself.
    pub async fn serve(
        &self,
        sender: &PeerIdentity,
        request: Request<Incoming>,
        closing: &CancellationToken,
    ) -> Response<Body> {
        let (status, body) = match self.route(sender, request, closing).await {
            Ok(body) => (StatusCode::OK, body),
            Err(RpcError(status, reason)) => (status, client::full(reason)),
        };
        let mut response = Response::new(body);
        *response.status_mut() = status;
        wire::write_headers(response.headers_mut(), self.inner.disk.is_on_reserve());
        crate::disk::write_header(self.inner.disk.measured(), response.headers_mut());
        response
    }

    async fn route(
        &self,
        sender: &PeerIdentity,
        request: Request<Incoming>,
        closing: &CancellationToken,
    ) -> Result<Body, RpcError> {
        let (head, body) = request.into_parts();
        // A leader that has removed itself still hands over. openraft ignores this message from any other master.
        if head.uri.path() != wire::TRANSFER {
            self.check_not_removed(sender)?;
        }
        let line = match (head.method, head.uri.path()) {
            (Method::POST, wire::STREAM) => return Ok(self.append_stream(sender.clone(), body, closing.clone())),
            (Method::POST, wire::APPEND) => {
                let message = wire::collect(body, MESSAGE_LIMIT).await.map_err(RpcError::malformed)?;
                encode(self.inner.raft.append_entries(self.decode_append(sender, &message)?).await.map(Appended::from))
            }
            (Method::POST, wire::VOTE) => {
                encode(self.inner.raft.vote(self.read_vote_request(sender, body).await?.into()).await.map(VoteResponse::from))
            }
            (Method::POST, wire::PRE_VOTE) => encode(
                self.inner.raft.pre_vote(self.read_vote_request(sender, body).await?.into()).await.map(VoteResponse::from),
            ),
            (Method::POST, wire::TRANSFER) => self.receive_transfer(sender, body).await?,
            (Method::POST, wire::SNAPSHOT) => self.receive_snapshot(sender, body).await?,
            _ => return Err(RpcError(StatusCode::NOT_FOUND, "unknown message".to_owned())),
        };
        Ok(client::full(line))
    }

    /// The certificate of a leader that removes itself is revoked while it is still a member. It has to complete the change.
    fn check_not_removed(&self, sender: &PeerIdentity) -> Result<(), RpcError> {
        let is_removed = self.read(|state| state.is_revoked(&sender.id)) && !self.may_be_member(sender);
        if is_removed { Err(RpcError::gone(sender)) } else { Ok(()) }
    }

    fn may_be_member(&self, sender: &PeerIdentity) -> bool {
        sender.master_id().is_some_and(|id| self.inner.view.borrow().may_have(id))
    }

    fn decode_append(&self, sender: &PeerIdentity, message: &[u8]) -> Result<AppendEntriesRequest<Types>, RpcError> {
        let reject = |too_new: TooNew| {
            self.inner.unsupported_entry.send_replace(Some(too_new));
            RpcError::malformed(too_new)
        };
        let work = if message.len() > LARGE_ENTRY { message.len() } else { 0 };
        let request: Append = computing(work, || serde_json::from_slice(message))
            .map_err(|error| types::too_new(message).map_or_else(|| RpcError::malformed(error), reject))?;
        check_sender(sender, &request.vote)?;
        request.entries.iter().try_for_each(types::check_entry_version).map_err(reject)?;
        Ok(request.into())
    }

    /// The response ends at the first message that is not accepted.
    fn append_stream(&self, sender: PeerIdentity, body: Incoming, closing: CancellationToken) -> Body {
        let start = (self.clone(), sender, Lines::new(body, MESSAGE_LIMIT));
        let requests = stream::unfold(start, async |(consensus, sender, mut lines)| {
            let line = wire::next_line(&mut lines).await?;
            consensus.check_not_removed(&sender).ok()?;
            let log = |RpcError(_, reason): &RpcError| tracing::warn!(from = %sender.name, "rejected a Raft message: {reason}");
            let request = consensus.decode_append(&sender, &line).inspect_err(log).ok()?;
            Some((request, (consensus, sender, lines)))
        });
        let results = self.inner.raft.stream_append(requests.take_until(closing.cancelled_owned()));
        wire::stream_body(results.map(|result| encode(result.map(Appended::from))))
    }

    async fn read_vote_request(&self, sender: &PeerIdentity, body: Incoming) -> Result<VoteRequest, RpcError> {
        let request: VoteRequest = read(body).await?;
        check_sender(sender, &request.vote)?;
        // If there is no leader, or the sender's log is newer, this master's copy of the membership may be outdated.
        let may_be_outdated = self.inner.view.borrow().leader.is_none() || request.last_log_id > self.last_log_id();
        if may_be_outdated || self.may_be_member(sender) { Ok(request) } else { Err(RpcError::gone(sender)) }
    }

    async fn receive_transfer(&self, sender: &PeerIdentity, body: Incoming) -> Result<Bytes, RpcError> {
        let request: Transfer = read(body).await?;
        check_sender(sender, &request.vote)?;
        Ok(encode(self.inner.raft.handle_transfer_leader(request.into()).await.map_err(RpcError::failed)?))
    }

    async fn receive_snapshot(&self, sender: &PeerIdentity, mut body: Incoming) -> Result<Bytes, RpcError> {
        let mut start = Vec::new();
        let header_bytes = loop {
            if let Some(end) = start.iter().position(|byte| *byte == b'\n') {
                break end + 1;
            }
            let chunk = next_chunk(&mut body).await?.filter(|_| start.len() <= SHORT_LIMIT);
            start.extend(chunk.ok_or_else(|| RpcError::malformed("the snapshot's header is incomplete or too long"))?);
        };
        let header: SnapshotHeader = serde_json::from_slice(&start[..header_bytes]).map_err(RpcError::malformed)?;
        check_sender(sender, &header.vote)?;
        tracing::info!(from = %sender.name, snapshot = %header.meta.snapshot_id, "receiving a snapshot");
        let snapshots = self.inner.snapshots.clone();
        let (file, unfinished) = snapshots.incoming().map_err(RpcError::failed)?;
        let mut file = tokio::fs::File::from_std(file);
        file.write_all(&start[header_bytes..]).await.map_err(RpcError::failed)?;
        while let Some(chunk) = next_chunk(&mut body).await? {
            file.write_all(&chunk).await.map_err(RpcError::failed)?;
        }
        file.flush().await.map_err(RpcError::failed)?;
        let file = file.into_std().await;
        let received =
            tokio::task::spawn_blocking(move || snapshots.receive(file, unfinished)).await.map_err(RpcError::failed)?;
        let snapshot = received.map_err(|error| RpcError::failed(client::error_chain(&error)))?;
        let installed = self.inner.raft.install_full_snapshot(header.vote, snapshot).await;
        Ok(encode(installed.map(|response| Installed { vote: response.vote })))
    }
}

async fn next_chunk(body: &mut Incoming) -> Result<Option<Bytes>, RpcError> {
    let frame = body.frame().await.transpose().map_err(RpcError::malformed)?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

async fn read<T: DeserializeOwned>(body: Incoming) -> Result<T, RpcError> {
    let bytes = wire::collect(body, SHORT_LIMIT).await.map_err(RpcError::malformed)?;
    serde_json::from_slice(&bytes).map_err(RpcError::malformed)
}

fn encode(result: Result<impl Serialize, impl Display>) -> Bytes {
    wire::line(&result.map_err(|error| error.to_string()))
}

/// Checks that a master sends messages only in its own name.
fn check_sender(sender: &PeerIdentity, vote: &Vote) -> Result<(), RpcError> {
    if sender.master_id() == Some(vote.leader_id().node_id) {
        return Ok(());
    }
    Err(RpcError(StatusCode::FORBIDDEN, format!("{sender} sent a message of master {}", vote.leader_id().node_id)))
}
