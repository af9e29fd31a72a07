//! Another master: the connections to it, and its last response.

use std::sync::Mutex;
use std::sync::MutexGuard;
use std::time::{Duration, Instant};

use drover_transport::client::{self, Body, ClientError, ClusterClient};
use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use openraft::errors::{RPCError, Unreachable};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tokio::sync::watch;

use crate::disk;
use crate::types::{MasterNode, Types};
use crate::wire::{self, SupportedVersion};

pub(crate) const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Lowest supported bandwidth between masters, in bytes per second.
const LINK_BYTES_PER_S_MIN: usize = 256 << 10;

/// Another master.
pub(crate) struct Peer {
    pub(crate) node: MasterNode,
    /// Time limit for the response to a short message.
    pub(crate) timeout: Duration,
    /// For heartbeats and votes.
    pub(crate) client: ClusterClient,
    /// For entries. The streams of one connection share its flow control window.
    pub(crate) entries_client: ClusterClient,
    /// Why the peer is unreachable. `None` while it is reachable.
    pub(crate) unreachable_reason: Mutex<Option<String>>,
    pub(crate) last_response: watch::Sender<Option<LastResponse>>,
    /// Whether the local master was removed from the cluster. All peers share it.
    pub(crate) removed: watch::Sender<bool>,
}

/// The last response of a peer.
#[derive(Clone)]
pub(crate) struct LastResponse {
    /// When its request was sent.
    pub(crate) sent_at: Instant,
    pub(crate) received_at: Instant,
    /// `None` if the peer's release does not send it.
    pub(crate) supported: Option<SupportedVersion>,
    /// Whether its release has revision 2 of the protocol.
    pub(crate) has_revision_2: bool,
    pub(crate) disk: Option<disk::Measured>,
    /// See [`Member::is_on_reserve`](crate::Member::is_on_reserve).
    pub(crate) is_on_reserve: bool,
}

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    #[error("its release does not have this message")]
    Unsupported,
    #[error("{0}")]
    Failed(String),
}

impl CallError {
    pub(crate) fn failed(reason: impl ToString) -> Self {
        Self::Failed(reason.to_string())
    }
}

impl From<CallError> for RPCError<Types> {
    /// `Unreachable` makes openraft back off. After other errors it repeats the request immediately.
    fn from(error: CallError) -> Self {
        Unreachable::new(&error).into()
    }
}

impl Peer {
    pub(crate) fn unreachable_reason(&self) -> MutexGuard<'_, Option<String>> {
        self.unreachable_reason.lock().expect("nothing panics while it holds the reason")
    }

    pub(crate) fn has_revision_2(&self) -> bool {
        self.last_response.borrow().as_ref().is_some_and(|response| response.has_revision_2)
    }

    /// Time limit for the response to a message of this size.
    pub(crate) fn timeout_for(&self, bytes: usize) -> Duration {
        self.timeout + Duration::from_millis((bytes * 1000 / LINK_BYTES_PER_S_MIN) as u64)
    }

    /// Sends a message, and returns the decoded response.
    pub(crate) async fn rpc<A: DeserializeOwned>(
        &self,
        client: &ClusterClient,
        path: &str,
        message: &impl Serialize,
    ) -> Result<A, CallError> {
        let line = wire::line(message);
        let timeout = self.timeout_for(line.len());
        self.call(client, path, client::full(line), timeout).await
    }

    /// Sends a request, and returns the decoded response.
    pub(crate) async fn call<A: DeserializeOwned>(
        &self,
        client: &ClusterClient,
        path: &str,
        body: Body,
        timeout: Duration,
    ) -> Result<A, CallError> {
        let call = async {
            let response = self.send(client, path, body).await?;
            wire::collect(response, RESPONSE_BYTES_MAX).await.map_err(CallError::failed)
        };
        decode(&tokio::time::timeout(timeout, call).await.map_err(|_| self.timed_out(client))??)
    }

    /// Sends a request, and returns the body of the response. Has no time limit.
    pub(crate) async fn send(&self, client: &ClusterClient, path: &str, body: Body) -> Result<Incoming, CallError> {
        let request = Request::post(path).header("content-type", "application/json").body(body);
        let request = request.expect("a constant path makes a request");
        let sent_at = Instant::now();
        let (head, body) = client.send(request).await.map_err(|error| self.report_unreachable(&error))?.into_parts();
        let (supported, has_revision_2) = (SupportedVersion::read(&head.headers), wire::has_revision_2(&head.headers));
        let is_on_reserve = wire::is_on_reserve(&head.headers);
        let (received_at, disk) = (Instant::now(), disk::read_header(&head.headers));
        self.last_response.send_replace(Some(LastResponse {
            sent_at,
            received_at,
            supported,
            has_revision_2,
            disk,
            is_on_reserve,
        }));
        if self.unreachable_reason().take().is_some() {
            tracing::info!(master = %self.node.name, address = %self.node.address, "master is reachable again");
        }
        match head.status {
            StatusCode::OK => return Ok(body),
            StatusCode::NOT_FOUND => return Err(CallError::Unsupported),
            StatusCode::GONE => drop(self.removed.send_if_modified(|removed| !std::mem::replace(removed, true))),
            status => {
                let reason = wire::collect(body, RESPONSE_BYTES_MAX).await.unwrap_or_default();
                let reason = String::from_utf8_lossy(&reason);
                tracing::warn!(master = %self.node.name, %status, "another master rejected a Raft message: {reason}");
            }
        }
        Err(CallError::Failed(format!("the peer responded with status {}", head.status)))
    }

    /// Drops the connection of a request that has timed out. If the peer has vanished, requests would otherwise time out until the next ping fails.
    pub(crate) fn timed_out(&self, client: &ClusterClient) -> CallError {
        client.disconnect();
        self.report_unreachable(&ClientError::Timeout { address: self.node.address.clone() })
    }

    fn report_unreachable(&self, error: &ClientError) -> CallError {
        let reason = client::error_chain(error);
        if self.unreachable_reason().replace(reason.clone()).is_none() {
            tracing::warn!(master = %self.node.name, address = %self.node.address, "cannot reach a master: {reason}");
        }
        CallError::Failed(reason)
    }
}

/// Decodes a response. The format of an error depends on the peer's release, so it is only text here.
pub(crate) fn decode<A: DeserializeOwned>(response: &[u8]) -> Result<A, CallError> {
    serde_json::from_slice::<Result<A, &RawValue>>(response).map_err(CallError::failed)?.map_err(CallError::failed)
}
