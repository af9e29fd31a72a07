//! openraft's network interface: sends messages to the other masters. [`wire`](crate::wire) describes the protocol.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use drover_pki::Credentials;
use drover_pki::client::{self, ClientError, ClusterClient};
use drover_pki::tls::Expect;
use hyper::Request;
use openraft::error::{NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RPCTypes, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{OptionalSend, Snapshot};
use tokio::sync::watch;

use crate::peer::{CallError, LastResponse, Peer, RESPONSE_BYTES_MAX, status_error};
use crate::types::{Fatal, MasterNode, Types, Vote};
use crate::upload;
use crate::wire::{self, SnapshotHeader, SupportedVersion, Transfer};

/// Timeout of the first request to a new address.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Pauses between attempts to reach an unreachable peer.
const BACKOFF_FIRST: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The connections to the other masters. Clones share them.
#[derive(Clone)]
pub(crate) struct Network {
    shared: Arc<Shared>,
}

struct Shared {
    local_id: u64,
    credentials: Credentials,
    heartbeat: Duration,
    peers: Mutex<BTreeMap<u64, Arc<Peer>>>,
    /// Whether this master was removed from the cluster.
    removed: watch::Sender<bool>,
}

impl Network {
    pub(crate) fn new(local_id: u64, credentials: Credentials, heartbeat: Duration) -> Self {
        let removed = watch::Sender::new(false);
        Self { shared: Arc::new(Shared { local_id, credentials, heartbeat, peers: Mutex::default(), removed }) }
    }

    /// Time of the last response of a master.
    pub(crate) fn last_response_at(&self, id: u64) -> Option<Instant> {
        self.known_peer(id).and_then(|peer| peer.last_response.borrow().as_ref().map(|response| response.received_at))
    }

    /// Why a master is unreachable. `None` if it is reachable, or no request was sent yet.
    pub(crate) fn unreachable_reason(&self, id: u64) -> Option<String> {
        self.known_peer(id).and_then(|peer| peer.health().unreachable_reason.clone())
    }

    /// Checks that a master responds at an address.
    pub(crate) async fn check_address(&self, id: u64, address: &str) -> Result<(), ClientError> {
        let client = ClusterClient::new(&self.shared.credentials, address, Expect::Master(id));
        let request = Request::get(wire::PREFIX).body(client::empty()).expect("a constant path makes a request");
        let timeout = || ClientError::Timeout { address: address.to_owned() };
        tokio::time::timeout(FIRST_RESPONSE_TIMEOUT, client.call(request, RESPONSE_BYTES_MAX))
            .await
            .map_err(|_| timeout())?
            .map(drop)
    }

    /// The supported version in a master's last response.
    pub(crate) fn supported_version(&self, id: u64) -> Option<SupportedVersion> {
        self.known_peer(id)
            .and_then(|peer| peer.last_response.borrow().as_ref().and_then(|response| response.supported.clone()))
    }

    /// Waits for the response to a request that was sent after `start`.
    pub(crate) async fn response_after(&self, id: u64, start: Instant) -> Option<LastResponse> {
        let mut last_response = self.known_peer(id)?.last_response.subscribe();
        let is_later = |response: &Option<LastResponse>| response.as_ref().is_some_and(|response| response.sent_at > start);
        let response = last_response.wait_for(is_later).await.ok()?;
        response.clone()
    }

    /// Asks a follower to start an election. Returns whether it has.
    pub(crate) async fn transfer(&self, id: u64, request: &Transfer) -> bool {
        let Some(peer) = self.known_peer(id) else { return false };
        peer.rpc(RPCTypes::Vote, &peer.client, wire::TRANSFER, request, peer.heartbeat).await.unwrap_or(false)
    }

    fn known_peer(&self, id: u64) -> Option<Arc<Peer>> {
        self.shared.peers.lock().expect("nothing panics while it holds the peers").get(&id).cloned()
    }

    /// Whether this master was removed from the cluster, according to its own log or to another master.
    pub(crate) fn removed(&self) -> watch::Receiver<bool> {
        self.shared.removed.subscribe()
    }

    /// Records that this master was removed from the cluster.
    pub(crate) fn set_removed(&self) {
        self.shared.removed.send_if_modified(|removed| !std::mem::replace(removed, true));
    }

    fn peer(&self, id: u64, node: &MasterNode) -> Arc<Peer> {
        let mut peers = self.shared.peers.lock().expect("nothing panics while it holds the peers");
        match peers.get(&id) {
            Some(peer) if peer.node == *node => peer.clone(),
            _ => {
                let client = ClusterClient::new(&self.shared.credentials, node.address.clone(), Expect::Master(id));
                let peer = Arc::new(Peer {
                    local_id: self.shared.local_id,
                    id,
                    node: node.clone(),
                    heartbeat: self.shared.heartbeat,
                    bulk: client.apart(),
                    client,
                    upload: tokio::sync::Mutex::default(),
                    health: Mutex::default(),
                    last_response: watch::Sender::new(None),
                    removed: self.shared.removed.clone(),
                });
                peers.insert(id, peer.clone());
                peer
            }
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &MasterNode) -> Connection {
        Connection { peer: self.peer(target, node) }
    }
}

/// A replication stream's connection to a peer.
pub(crate) struct Connection {
    peer: Arc<Peer>,
}

impl RaftNetwork<Types> for Connection {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RPCError<u64, MasterNode, RaftError<u64>>> {
        upload::append(&self.peer, rpc, &option).await
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, RPCError<u64, MasterNode, RaftError<u64>>> {
        self.peer.rpc(RPCTypes::Vote, &self.peer.client, wire::VOTE, &rpc, option.soft_ttl()).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<Types>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<Types, Fatal>> {
        tracing::info!(master = %self.peer.node.name, snapshot = %snapshot.meta.snapshot_id, "sending a snapshot");
        let header = SnapshotHeader { vote, meta: snapshot.meta };
        let mut line = serde_json::to_vec(&header).expect("a header is plain data");
        line.push(b'\n');
        let body = wire::file_body(Some(line), tokio::fs::File::from_std(snapshot.snapshot.file));
        let sending = self.peer.call(&self.peer.bulk, wire::SNAPSHOT, body, option.hard_ttl());
        let response: Result<SnapshotResponse<u64>, CallError> = tokio::select! {
            response = sending => response,
            closed = cancel => return Err(closed.into()),
            // The peer would reject the snapshot, so the transfer is cancelled.
            higher = self.peer.send_heartbeats(vote) => return Ok(SnapshotResponse::new(higher)),
        };
        match response {
            Ok(response) => Ok(response),
            Err(CallError::Remote(error)) => Err(Unreachable::new(&error).into()),
            Err(CallError::Timeout(timeout)) => Err(self.peer.timeout(RPCTypes::InstallSnapshot, timeout).into()),
            Err(CallError::Client(error)) => Err(Unreachable::new(&error).into()),
            Err(CallError::Status(status)) => Err(Unreachable::new(&status_error(status)).into()),
            Err(CallError::Invalid(error)) => Err(NetworkError::new(&error).into()),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::successors(Some(BACKOFF_FIRST), |pause| Some((*pause * 2).min(BACKOFF_MAX))))
    }
}
