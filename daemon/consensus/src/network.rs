//! openraft's network interface: sends messages to the other masters. [`wire`](crate::wire) describes the protocol.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use drover_pki::Credentials;
use drover_pki::tls::Expect;
use drover_transport::client::{self, ClientError, ClusterClient};
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, Stream, StreamExt};
use hyper::Request;
use openraft::RaftMetrics;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use openraft::type_config::alias::{InstantOf, WatchReceiverOf};
use tokio::sync::watch;

use crate::messages::{self, Installed, SnapshotHeader, Transfer};
use crate::peer::{CallError, LastResponse, Peer, RESPONSE_BYTES_MAX};
use crate::replicate;
use crate::settings::Settings;
use crate::snapshot::{Snapshot, SnapshotFile};
use crate::types::{MasterNode, Types, Vote};
use crate::view::must_be_quiet;
use crate::wire::{self, SupportedVersion};

/// Timeout of the first request to a new address.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long [`Network::redirect`] lasts. A master repeats its request until the membership has its new address.
const REDIRECT_TIME: Duration = Duration::from_secs(30);

/// The connections to the other masters. Clones share them.
#[derive(Clone)]
pub(crate) struct Network {
    shared: Arc<Shared>,
}

struct Shared {
    credentials: Credentials,
    settings: Settings,
    metrics: OnceLock<WatchReceiverOf<Types, RaftMetrics<Types>>>,
    peers: Mutex<BTreeMap<u64, Arc<Peer>>>,
    redirects: Mutex<BTreeMap<u64, (MasterNode, Instant)>>,
    /// Whether this master was removed from the cluster.
    removed: watch::Sender<bool>,
}

impl Network {
    pub(crate) fn new(credentials: Credentials, settings: Settings) -> Self {
        let (metrics, peers, redirects) = Default::default();
        let removed = watch::Sender::new(false);
        Self { shared: Arc::new(Shared { credentials, settings, metrics, peers, redirects, removed }) }
    }

    /// To be called when openraft has started, which needs the network for that.
    pub(crate) fn set_metrics(&self, metrics: WatchReceiverOf<Types, RaftMetrics<Types>>) {
        self.shared.metrics.get_or_init(|| metrics);
    }

    /// Time of the last response of a master.
    pub(crate) fn last_response_at(&self, id: u64) -> Option<Instant> {
        self.known_peer(id).and_then(|peer| peer.last_response.borrow().as_ref().map(|response| response.received_at))
    }

    /// Why a master is unreachable. `None` if it is reachable, or no request was sent yet.
    pub(crate) fn unreachable_reason(&self, id: u64) -> Option<String> {
        self.known_peer(id).and_then(|peer| peer.unreachable_reason().clone())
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

    /// How full the disk of a master is, according to its last response.
    pub(crate) fn disk_of(&self, id: u64) -> Option<crate::disk::Measured> {
        self.known_peer(id).and_then(|peer| peer.last_response.borrow().as_ref().and_then(|response| response.disk.clone()))
    }

    /// Whether a master has written to its reserve at its last response. `None`: it has not responded yet.
    pub(crate) fn is_on_reserve(&self, id: u64) -> Option<bool> {
        self.known_peer(id).and_then(|peer| peer.last_response.borrow().as_ref().map(|response| response.is_on_reserve))
    }

    /// Waits for the response to a request that was sent after `start`.
    pub(crate) async fn response_after(&self, id: u64, start: Instant) -> Option<LastResponse> {
        let mut last_response = self.known_peer(id)?.last_response.subscribe();
        let is_later = |response: &Option<LastResponse>| response.as_ref().is_some_and(|response| response.sent_at > start);
        let response = last_response.wait_for(is_later).await.ok()?;
        response.clone()
    }

    /// Whether a master has responded, with a release that can take part in a handover.
    pub(crate) fn can_take_over(&self, id: u64) -> bool {
        self.known_peer(id).is_some_and(|peer| peer.has_revision_2())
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

    /// For a while, sends the messages for a master to a new address at which it has responded, whatever the membership says. To change
    /// that takes a leader with a majority, for which this master may be needed.
    pub(crate) fn redirect(&self, id: u64, node: MasterNode) {
        self.redirects().insert(id, (node, Instant::now()));
    }

    fn redirects(&self) -> MutexGuard<'_, BTreeMap<u64, (MasterNode, Instant)>> {
        self.shared.redirects.lock().expect("nothing panics while it holds the redirects")
    }

    /// The peer that the membership lists as `node`.
    fn peer(&self, id: u64, node: &MasterNode) -> Arc<Peer> {
        let redirects = self.redirects();
        let node = redirects.get(&id).filter(|(_, since)| since.elapsed() < REDIRECT_TIME).map_or(node, |(node, _)| node);
        let mut peers = self.shared.peers.lock().expect("nothing panics while it holds the peers");
        if let Some(peer) = peers.get(&id).filter(|peer| peer.node == *node) {
            return peer.clone();
        }
        let client = ClusterClient::new(&self.shared.credentials, node.address.clone(), Expect::Master(id));
        let peer = Arc::new(Peer {
            node: node.clone(),
            timeout: self.shared.settings.election_timeout,
            entries_client: client.apart(),
            client,
            unreachable_reason: Mutex::default(),
            last_response: watch::Sender::new(None),
            removed: self.shared.removed.clone(),
        });
        peers.insert(id, peer.clone());
        peer
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &MasterNode) -> Connection {
        Connection { network: self.clone(), target, node: node.clone(), heartbeats_since: None }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &MasterNode) -> Connection {
        Connection { heartbeats_since: Some(openraft::Instant::now()), ..self.new_client(target, node).await }
    }
}

/// What a task of openraft uses to reach a peer.
pub(crate) struct Connection {
    network: Network,
    target: u64,
    node: MasterNode,
    /// `None` if it is not for heartbeats.
    heartbeats_since: Option<InstantOf<Types>>,
}

impl Connection {
    fn peer(&self) -> Arc<Peer> {
        self.network.peer(self.target, &self.node)
    }

    async fn request_vote(&self, path: &str, request: VoteRequest<Types>) -> Result<VoteResponse<Types>, CallError> {
        let (peer, request) = (self.peer(), messages::VoteRequest::from(request));
        peer.rpc::<messages::VoteResponse>(&peer.client, path, &request).await.map(Into::into)
    }
}

type Sent<T> = Result<T, RPCError<Types>>;

impl RaftNetworkV2<Types> for Connection {
    type SnapshotData = SnapshotFile;

    async fn append_entries(&mut self, request: AppendEntriesRequest<Types>, _: RPCOption) -> Sent<AppendResult<Types>> {
        if let Some((since, metrics)) = self.heartbeats_since.zip(self.network.shared.metrics.get())
            && must_be_quiet::<Types>(&metrics.borrow_watched(), since, self.network.shared.settings.peer_timeout())
        {
            return Err(Unreachable::from_string("a leader without a majority pauses its heartbeats").into());
        }
        let peer = self.peer();
        let client = if self.heartbeats_since.is_some() { &peer.client } else { &peer.entries_client };
        Ok(replicate::append(&peer, client, request).await?)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Sent<BoxStream<'s, Sent<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        if self.heartbeats_since.is_some() {
            return stream_append_sequential(self, requests, option);
        }
        let peer = self.peer();
        if !peer.has_revision_2() {
            // openraft starts again with what was not acknowledged.
            return stream_append_sequential(self, requests.take_while(move |_| ready(!peer.has_revision_2())), option);
        }
        Box::pin(async move { Ok(replicate::stream(peer, requests.boxed()).await?) })
    }

    async fn vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> Sent<VoteResponse<Types>> {
        Ok(self.request_vote(wire::VOTE, request).await?)
    }

    async fn pre_vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> Sent<VoteResponse<Types>> {
        let vote = request.vote;
        match self.request_vote(wire::PRE_VOTE, request).await {
            // Otherwise a cluster with masters of earlier releases might elect nobody.
            Err(CallError::Unsupported) => Ok(VoteResponse::new(vote, None, true)),
            response => Ok(response?),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Sent<TransferLeaderResponse<Types>> {
        let peer = self.peer();
        Ok(Ok(peer.rpc(&peer.client, wire::TRANSFER, &Transfer::from(request)).await?))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let (peer, header) = (self.peer(), SnapshotHeader { vote, meta: snapshot.meta.into() });
        tracing::info!(master = %peer.node.name, snapshot = %header.meta.snapshot_id, "sending a snapshot");
        let body = wire::file_body(Some(wire::line(&header)), tokio::fs::File::from_std(snapshot.snapshot.file));
        let client = peer.client.apart();
        tokio::select! {
            response = peer.call(&client, wire::SNAPSHOT, body, option.hard_ttl()) => {
                let Installed { vote } = response.map_err(RPCError::from)?;
                Ok(SnapshotResponse::new(vote))
            }
            closed = cancel => Err(closed.into()),
        }
    }
}
