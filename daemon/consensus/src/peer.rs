//! Another master: the connections to it, and its last response.

use std::io;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use drover_pki::client::{self, Body, ClientError, ClusterClient};
use hyper::{Request, StatusCode};
use openraft::error::{RPCError, RaftError, Timeout, Unreachable};
use openraft::network::RPCTypes;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::types::{LogId, MasterNode, Types, Vote};
use crate::wire::{self, SupportedVersion};

pub(crate) const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Number of consecutive timeouts after which the connection is closed and opened again. If the peer has vanished, requests would otherwise
/// time out until the next ping fails.
const TIMEOUTS_TO_RECONNECT: u32 = 4;

/// Lowest supported bandwidth between masters, in bytes per second.
const LINK_BYTES_PER_S_MIN: usize = 256 << 10;

/// Time limit for sending a message of this size.
pub(crate) fn transfer_time(bytes: usize) -> Duration {
    Duration::from_millis((bytes * 1000 / LINK_BYTES_PER_S_MIN) as u64)
}

/// Another master.
pub(crate) struct Peer {
    pub(crate) local_id: u64,
    pub(crate) id: u64,
    pub(crate) node: MasterNode,
    pub(crate) heartbeat: Duration,
    pub(crate) client: ClusterClient,
    /// For large messages. The streams of one connection share its flow control window.
    pub(crate) bulk: ClusterClient,
    /// Kept here because openraft restarts its replication streams with every change of the membership.
    pub(crate) upload: tokio::sync::Mutex<Option<Upload>>,
    pub(crate) health: Mutex<Health>,
    pub(crate) last_response: watch::Sender<Option<LastResponse>>,
    /// Whether the local master was removed from the cluster. All peers share it.
    pub(crate) removed: watch::Sender<bool>,
}

pub(crate) type Appended = Result<AppendEntriesResponse<u64>, AppendError>;

/// Entries that are being sent to a follower. Dropping it cancels the request.
pub(crate) struct Upload {
    pub(crate) vote: Vote,
    pub(crate) prev: LogId,
    pub(crate) last: LogId,
    pub(crate) response: AbortOnDropHandle<Appended>,
}

/// The last response of a peer.
#[derive(Clone)]
pub(crate) struct LastResponse {
    /// When its request was sent.
    pub(crate) sent_at: Instant,
    pub(crate) received_at: Instant,
    /// `None` if the peer's release does not send it.
    pub(crate) supported: Option<SupportedVersion>,
}

#[derive(Default)]
pub(crate) struct Health {
    /// Consecutive timeouts on both connections. If only one of them is dead, its pings fail, which closes it.
    pub(crate) timeouts: u32,
    /// Why the peer is unreachable. `None` while it is reachable.
    pub(crate) unreachable_reason: Option<String>,
}

/// openraft's error for an append or a vote that failed.
pub(crate) type AppendError = RPCError<u64, MasterNode, RaftError<u64>>;

/// Why a call failed.
pub(crate) enum CallError {
    Timeout(Duration),
    Client(ClientError),
    Status(StatusCode),
    Invalid(serde_json::Error),
    /// Consensus has stopped on the peer. The reason is only logged, so it is not decoded.
    Remote(io::Error),
}

impl Peer {
    pub(crate) fn health(&self) -> std::sync::MutexGuard<'_, Health> {
        self.health.lock().expect("nothing panics while it holds the health")
    }

    /// Sends entries or a heartbeat.
    pub(crate) async fn append(&self, request: &AppendEntriesRequest<Types>, timeout: Duration) -> Appended {
        self.rpc(RPCTypes::AppendEntries, &self.client, wire::APPEND, request, timeout).await
    }

    /// Sends long entries.
    pub(crate) async fn append_bulk(&self, request: &AppendEntriesRequest<Types>, timeout: Duration) -> Appended {
        self.rpc(RPCTypes::AppendEntries, &self.bulk, wire::APPEND, request, timeout).await
    }

    pub(crate) async fn rpc<A: DeserializeOwned>(
        &self,
        action: RPCTypes,
        client: &ClusterClient,
        path: &str,
        request: &impl Serialize,
        timeout: Duration,
    ) -> Result<A, AppendError> {
        let body = client::full(serde_json::to_vec(request).expect("Raft's messages are plain data"));
        match self.call(client, path, body, timeout).await {
            Ok(response) => Ok(response),
            Err(CallError::Remote(error)) => Err(Unreachable::new(&error).into()),
            Err(CallError::Timeout(timeout)) => Err(self.timeout(action, timeout).into()),
            // `Unreachable` makes openraft back off. It would repeat a `NetworkError` immediately, for ever.
            Err(CallError::Client(error)) => Err(Unreachable::new(&error).into()),
            Err(CallError::Status(status)) => Err(Unreachable::new(&status_error(status)).into()),
            Err(CallError::Invalid(error)) => Err(Unreachable::new(&error).into()),
        }
    }

    /// Sends heartbeats until the peer has a higher vote. Returns this vote.
    ///
    /// openraft sends no heartbeats while it sends a snapshot. The peer would start an election, and then reject the snapshot.
    pub(crate) async fn send_heartbeats(&self, vote: Vote) -> Vote {
        // Without a previous entry, it matches every log.
        let heartbeat = AppendEntriesRequest { vote, prev_log_id: None, leader_commit: None, entries: Vec::new() };
        loop {
            if let Ok(AppendEntriesResponse::HigherVote(higher)) = self.append(&heartbeat, self.heartbeat).await {
                return higher;
            }
            tokio::time::sleep(self.heartbeat).await;
        }
    }

    /// The error of a task that was cancelled because the runtime stops.
    pub(crate) fn stopped(&self) -> AppendError {
        Unreachable::new(&io::Error::other("this master is stopping")).into()
    }

    /// Sends a request, and returns the decoded response.
    pub(crate) async fn call<A: DeserializeOwned>(
        &self,
        client: &ClusterClient,
        path: &str,
        body: Body,
        timeout: Duration,
    ) -> Result<A, CallError> {
        let request = Request::post(path).header("content-type", "application/json").body(body);
        let request = request.expect("a constant path makes a request");
        let sent_at = Instant::now();
        let response = match tokio::time::timeout(timeout, client.call(request, RESPONSE_BYTES_MAX)).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => {
                self.report_unreachable(&error);
                return Err(CallError::Client(error));
            }
            Err(_) => {
                self.count_timeout(client);
                return Err(CallError::Timeout(timeout));
            }
        };
        self.report_response(sent_at, SupportedVersion::read(response.headers()));
        match response.status() {
            StatusCode::OK => serde_json::from_slice::<Result<A, &RawValue>>(response.body())
                .map_err(CallError::Invalid)?
                .map_err(|error| CallError::Remote(io::Error::other(format!("consensus has stopped there: {error}")))),
            StatusCode::GONE => {
                self.removed.send_if_modified(|removed| !std::mem::replace(removed, true));
                Err(CallError::Status(StatusCode::GONE))
            }
            status => {
                let reason = String::from_utf8_lossy(response.body());
                tracing::warn!(master = %self.node.name, %status, "another master rejected a Raft message: {reason}");
                Err(CallError::Status(status))
            }
        }
    }

    fn report_response(&self, sent_at: Instant, supported: Option<SupportedVersion>) {
        self.last_response.send_replace(Some(LastResponse { sent_at, received_at: Instant::now(), supported }));
        let mut health = self.health();
        health.timeouts = 0;
        if health.unreachable_reason.take().is_some() {
            tracing::info!(master = %self.node.name, address = %self.node.address, "master is reachable again");
        }
    }

    fn report_unreachable(&self, error: &ClientError) {
        let reason = client::error_chain(error);
        if self.health().unreachable_reason.replace(reason.clone()).is_none() {
            tracing::warn!(master = %self.node.name, address = %self.node.address, "cannot reach a master: {reason}");
        }
    }

    fn count_timeout(&self, client: &ClusterClient) {
        let must_reconnect = {
            let mut health = self.health();
            health.timeouts += 1;
            health.timeouts.is_multiple_of(TIMEOUTS_TO_RECONNECT)
        };
        if must_reconnect {
            self.report_unreachable(&ClientError::Timeout { address: self.node.address.clone() });
            client.disconnect();
        }
    }

    pub(crate) fn timeout(&self, action: RPCTypes, timeout: Duration) -> Timeout<u64> {
        Timeout { action, id: self.local_id, target: self.id, timeout }
    }
}

pub(crate) fn status_error(status: StatusCode) -> io::Error {
    io::Error::other(format!("the peer responded with status {status}"))
}
