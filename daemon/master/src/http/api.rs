//! The state and the limits that all request handlers share.

use super::encoded_events::EncodedEvents;
use super::forward::Forwarder;
use super::mesos_sessions::Sessions;
use super::mesos_subscribers::Subscribers;
use super::planning::PlanningState;
use super::shared_responses::{SharedResponses, StateVersion};
use super::sign_in_links::SignInLinks;
use super::task_index::SharedTaskIndex;
use super::token_shares::TokenShares;
use super::ui::WebUi;
use crate::agents::Agents;
use crate::clock;
use crate::closures::Closures;
use crate::config::{API_PORT, MasterConfig};
use crate::frameworks::Frameworks;
use crate::secret_keys::SecretKeys;
use crate::views::spread_warnings::FailedSearches;
use crate::work::acme::Acme;
use crate::work::backups::Backups;
use crate::work::delivery::Deliveries;
use crate::work::node_upgrades::NodeUpgrades;
use crate::work::rotation::Rotations;
use crate::work::standbys::Standbys;
use crate::work::volume_transfers::VolumeTransfers;
use drover_consensus::Consensus;
use drover_core::leader::LaunchQueue;
use drover_core::state::ClusterState;
use drover_history::History;
use drover_pki::Credentials;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::{Mutex, Semaphore, watch};

/// Number of unknown tokens that this master looks up at the leader concurrently. Separate from the limit of requests: a client that
/// guesses tokens cannot use up the requests of authenticated callers.
const TOKEN_LOOKUPS_MAX: usize = 64;

/// Number of files that are downloaded from sandboxes at a time. Each download uses one of the queries that all agents share.
const DOWNLOADS_MAX: usize = 16;

/// Number of streams into tasks that pass through this master.
pub(crate) const EXECS_MAX: usize = 256;

/// Where the API is on the network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Listening {
    /// The cluster's `api_listen` that this master has last acted on.
    pub(crate) setting: Option<SocketAddr>,
    /// The address for clients.
    pub(crate) address: Option<SocketAddr>,
    /// Why that is not the one of the setting.
    pub(crate) error: Option<String>,
}

/// Shared by all request handlers.
pub(crate) struct Api {
    pub(crate) consensus: Consensus,
    pub(crate) agents: Arc<Agents>,
    /// The frameworks that are subscribed, if this master leads.
    pub(crate) frameworks: Arc<Frameworks>,
    pub(crate) volume_transfers: Arc<VolumeTransfers>,
    pub(crate) backups: Arc<Backups>,
    pub(crate) standbys: Arc<Standbys>,
    pub(crate) rotations: Arc<Rotations>,
    pub(crate) node_upgrades: Arc<NodeUpgrades>,
    pub(crate) launch_queue: watch::Receiver<LaunchQueue>,
    pub(crate) config: Arc<MasterConfig>,
    pub(crate) listening: watch::Sender<Listening>,
    /// For each master that has reported to this leader, the reason why it does not listen at the cluster's `api_listen`, if any.
    pub(crate) listen_errors: watch::Sender<BTreeMap<String, Option<String>>>,
    pub(crate) secret_keys: Arc<SecretKeys>,
    pub(crate) deliveries: Arc<Deliveries>,
    pub(crate) acme: Arc<Acme>,
    pub(crate) history: Arc<History>,
    pub(crate) closures: Arc<Closures>,
    /// The id of the cluster.
    pub(crate) cluster: uuid::Uuid,
    pub(crate) credentials: Credentials,
    pub(super) planning: PlanningState,
    /// Held while a response is computed that looks at all jobs.
    pub(crate) job_query_lock: Arc<Mutex<()>>,
    /// Held while the loss of nodes is predicted, so that this takes at most one processor.
    pub(crate) loss_query_lock: Arc<Mutex<()>>,
    /// The last digest of the state, with the index of the log entry that it was computed at.
    pub(crate) state_digest: Arc<Mutex<Option<(u64, String)>>>,
    pub(super) shared_responses: SharedResponses,
    pub(crate) task_index: SharedTaskIndex,
    pub(crate) failed_searches: FailedSearches,
    pub(crate) forwarder: Forwarder,
    pub(super) ui: WebUi,
    pub(super) sign_in_links: SignInLinks,

    pub(crate) event_streams: Arc<Semaphore>,
    pub(super) encoded_events: Arc<EncodedEvents>,
    /// Of Mesos' operator API.
    pub(super) subscribers: Subscribers,
    /// Of Mesos' agent API.
    pub(super) sessions: Sessions,
    pub(crate) log_streams: Arc<Semaphore>,
    pub(crate) execs: Arc<Semaphore>,
    pub(super) exec_shares: TokenShares,
    pub(crate) downloads: Arc<Semaphore>,
    pub(crate) requests: Arc<Semaphore>,
    /// For requests over the Unix socket. Separate from `requests`: the holder of a token cannot keep an administrator from
    /// revoking it there.
    pub(crate) socket_requests: Arc<Semaphore>,
    /// One permit for each byte of a request body in memory.
    pub(crate) body_bytes: Arc<Semaphore>,
    /// What each token uses of `requests`, of `body_bytes`, and of the subscriptions of frameworks.
    pub(super) request_shares: TokenShares,
    pub(super) body_shares: TokenShares,
    pub(super) subscription_shares: TokenShares,
    /// For requests for files of tasks, including downloads.
    pub(super) file_shares: TokenShares,
    pub(crate) token_lookups: Semaphore,
}

impl Api {
    /// Changes with everything that [shared responses](SharedResponses) contain.
    pub(crate) fn state_version(&self) -> StateVersion {
        (*self.consensus.applied().borrow(), clock::now().0.div_euclid(1000))
    }

    /// Reads a copy of the state, so that no log entry and no session has to wait.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&ClusterState) -> T) -> T {
        read(&self.consensus.copy().1)
    }

    pub(crate) fn new(
        consensus: Consensus,
        agents: Arc<Agents>,
        launch_queue: watch::Receiver<LaunchQueue>,
        config: Arc<MasterConfig>,
        credentials: Credentials,
        history: Arc<History>,
    ) -> Self {
        let limits = config.limits;
        let cluster = credentials.identity.cluster;
        let secret_keys = Arc::new(SecretKeys::new(consensus.clone(), credentials.clone(), config.data_dir.clone()));
        let volume_transfers = Arc::new(VolumeTransfers::new(consensus.clone(), Arc::clone(&agents)));
        let backups = Arc::new(Backups::new(
            consensus.clone(),
            Arc::clone(&agents),
            Arc::clone(&secret_keys),
            Arc::clone(&volume_transfers),
            Arc::clone(&history),
            credentials.clone(),
            config.data_dir.clone(),
        ));
        Self {
            cluster,
            credentials: credentials.clone(),
            rotations: Arc::new(Rotations::new(
                consensus.clone(),
                credentials.clone(),
                Arc::clone(&secret_keys),
                Arc::clone(&backups),
            )),
            listening: watch::Sender::new(Listening { address: config.api_listen, ..Listening::default() }),
            listen_errors: watch::Sender::default(),
            planning: PlanningState::default(),
            loss_query_lock: Arc::default(),
            job_query_lock: Arc::default(),
            state_digest: Arc::default(),
            shared_responses: SharedResponses::default(),
            task_index: SharedTaskIndex::default(),
            failed_searches: FailedSearches::default(),
            deliveries: Arc::new(Deliveries::new(consensus.clone(), Arc::clone(&secret_keys), Arc::clone(&config), cluster)),
            acme: Arc::new(Acme::new(consensus.clone(), Arc::clone(&secret_keys), Arc::clone(&config))),
            secret_keys,
            closures: Arc::new(Closures::new(consensus.clone(), credentials.clone(), &config)),
            forwarder: Forwarder::new(credentials, consensus.clone()),
            ui: WebUi::embedded(),
            sign_in_links: SignInLinks::default(),
            encoded_events: Arc::default(),
            sessions: Sessions::default(),
            subscribers: Subscribers::default(),
            event_streams: Arc::new(Semaphore::new(limits.event_subscribers)),
            log_streams: Arc::new(Semaphore::new(limits.log_streams)),
            execs: Arc::new(Semaphore::new(EXECS_MAX)),
            exec_shares: TokenShares::new(EXECS_MAX),
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
            requests: Arc::new(Semaphore::new(limits.requests)),
            socket_requests: Arc::new(Semaphore::new(limits.requests)),
            body_bytes: Arc::new(Semaphore::new(limits.bodies.max(limits.body))),
            request_shares: TokenShares::new(limits.requests),
            body_shares: TokenShares::new(limits.bodies.max(limits.body)),
            subscription_shares: TokenShares::new(limits.frameworks),
            file_shares: TokenShares::new(DOWNLOADS_MAX),
            token_lookups: Semaphore::new(TOKEN_LOOKUPS_MAX),
            frameworks: Arc::new(Frameworks::new(limits.frameworks)),
            node_upgrades: Arc::new(NodeUpgrades::new(consensus.clone(), Arc::clone(&agents), config.election_timeout)),
            standbys: Arc::new(Standbys::new(consensus.clone(), Arc::clone(&agents), Arc::clone(&volume_transfers))),
            volume_transfers,
            backups,
            consensus,
            agents,
            launch_queue,
            config,
            history,
        }
    }

    /// Port of the HTTP API. All masters are expected to use the same one.
    pub(crate) fn port(&self) -> u16 {
        self.listening.borrow().address.map_or(API_PORT, |address| address.port())
    }

    /// URL of this master for browsers. `None` if the API is not on the network.
    pub(crate) fn page_address(&self) -> Option<String> {
        self.listening.borrow().address.map(|address| self.config.page_address(address))
    }

    /// `host:port` of the leader's API. Assumes that all masters serve it on the same port.
    pub(crate) fn leader_address(&self) -> Option<String> {
        let leadership = self.consensus.leadership();
        let leadership = leadership.borrow();
        let leader = leadership.leader.as_ref()?;
        Some(format!("{}:{}", without_port(&leader.address), self.port()))
    }
}

/// `m1:7071` → `m1`.
pub(crate) fn without_port(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}
