//! Runs a master: reads its identity, starts consensus, the listeners and the leader loop, and stops them in reverse order.

use crate::agents::Agents;
use crate::api_listener;
use crate::api_ports::{ApiPorts, listen};
use crate::api_socket;
use crate::closures::CLOSURES_PREFIX;
use crate::cluster_listener::{ClientHandler, ClusterListener, Handler};
use crate::config::MasterConfig;
use crate::connections::ConnectionLimiter;
use crate::history::{self, HISTORY_PATH};
use crate::http::drover::settings::{self, REPORT_PATH};
use crate::http::forward::FORWARD_PREFIX;
use crate::http::{self, Api, Origin};
use crate::leader_loop::LeaderLoop;
use crate::membership_status;
use crate::new_cluster;
use crate::registries;
use crate::scrape;
use crate::secret_keys::KEYS_PATH;
use crate::task_contents;
use crate::work::backups::local::keep_snapshots;
use anyhow::{Context, bail};
use drover_api::agent::{CERTIFICATE_PATH, CONTENTS_PATH, REGISTRIES_PATH, SESSION_PATH, STREAMS_PATH, TRANSFERS_PATH};
use drover_api::closures::LOOKUP_PATH;
use drover_consensus::{Consensus, Settings};
use drover_core::leader::LaunchQueue;
use drover_core::model::ids::AgentId;
use drover_history::History;
use drover_pki::{Credentials, PeerIdentity, Role};
use drover_transport::client::{Body, full};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode, Uri};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::info;

/// Runs a master until `shutdown`. Sets `ready` once it listens. Notifies systemd's watchdog while the state can be read.
///
/// # Errors
/// There is no usable identity (see `drover cluster init`, `drover node join`), the log or a listener cannot be opened, or consensus has a
/// fatal error, such as a full or broken disk. No acknowledged entry is lost.
pub async fn run(config: MasterConfig, ready: watch::Sender<bool>, shutdown: CancellationToken) -> anyhow::Result<()> {
    let mut credentials = Credentials::load(&config.data_dir, Role::Master)?.renew_master();
    credentials.complete_renewal();
    check_identity(&config, &mut credentials)?;
    let settings = Settings {
        heartbeat_interval: config.heartbeat_interval,
        election_timeout: config.election_timeout,
        snapshot_every: config.snapshot_every,
        events_buffered: config.limits.events_buffered,
        proposal_bytes: config.limits.proposal_bytes,
        ..Settings::DEFAULT
    };
    let (history, observer) = history::start(&config.data_dir, &credentials, config.history);
    let consensus = Consensus::start(settings, &mut credentials, &config.data_dir.join("master/raft"), observer).await?;
    let served = serve(config, credentials, consensus.clone(), Arc::clone(&history), ready, shutdown).await;
    consensus.shutdown().await;
    // Requests in progress may keep the history open until the process exits.
    tokio::task::spawn_blocking(move || history.sync()).await?;
    served
}

/// Checks the name, which is in the certificate. Updates the address, which may change.
fn check_identity(config: &MasterConfig, credentials: &mut Credentials) -> anyhow::Result<()> {
    let identity = &credentials.identity;
    if identity.name != config.name {
        bail!(
            "the configuration calls this node {:?}, but its certificate is for {:?}: set name = {:?}, or join again under the other name",
            config.name,
            identity.name,
            identity.name
        );
    }
    if identity.advertise.as_deref() != Some(config.advertise.as_str()) {
        credentials.update_identity(|identity| identity.advertise = Some(config.advertise.clone()))?;
    }
    Ok(())
}

async fn serve(
    config: MasterConfig,
    mut credentials: Credentials,
    consensus: Consensus,
    history: Arc<History>,
    ready: watch::Sender<bool>,
    shutdown: CancellationToken,
) -> anyhow::Result<()> {
    match shutdown.run_until_cancelled(new_cluster::prepare(&consensus, &mut credentials)).await {
        Some(prepared) => prepared.context("cannot prepare the new cluster")?,
        None => return Ok(()),
    }
    let config = Arc::new(config);
    let agents = Agents::new(config.agent_heartbeat, config.limits.agent_message, config.limits.agents);
    let agents = Arc::new(agents.with_whole_copies_max(config.limits.whole_copies));
    let (launch_queue, launch_queue_reader) = watch::channel(LaunchQueue::default());
    let api = Arc::new(Api::new(
        consensus.clone(),
        Arc::clone(&agents),
        launch_queue_reader,
        Arc::clone(&config),
        credentials.clone(),
        Arc::clone(&history),
    ));
    let frameworks = Arc::clone(&api.frameworks);
    let socket = config.api_socket.as_deref().map(api_socket::open).transpose()?;
    let stop = CancellationToken::new();
    let ports = ApiPorts::open(Arc::clone(&api), stop.clone())?;
    let cluster_socket = listen(config.cluster_listen, false)
        .with_context(|| format!("cannot listen for other nodes on {} ([master] cluster_listen)", config.cluster_listen))?;

    let tracker = TaskTracker::new();
    let handler: Handler = {
        let (api, agents, consensus) = (Arc::clone(&api), Arc::clone(&agents), consensus.clone());
        Arc::new(move |peer, request| Box::pin(route(Arc::clone(&api), Arc::clone(&agents), consensus.clone(), peer, request)))
    };
    let client_handler: ClientHandler = {
        let (api, stop) = (Arc::clone(&api), stop.clone());
        let limiter = ConnectionLimiter::new("node", config.limits.connections, config.limits.connections_per_peer);
        Arc::new(move |stream, origin| {
            Box::pin(api_listener::serve_on_node(stream, origin, Arc::clone(&api), limiter.clone(), stop.clone()))
        })
    };
    let until_stop = |task: BoxFuture<'static, ()>| {
        let task = stop.clone().run_until_cancelled_owned(task);
        tracker.spawn(async move { _ = task.await });
    };
    until_stop(Box::pin(history::fill_gaps(history, consensus.clone(), credentials.clone(), config.data_dir.clone())));
    until_stop(Box::pin(keep_snapshots(consensus.clone(), credentials.clone(), config.data_dir.clone())));
    if let Some(own) = config.report.clone() {
        until_stop(Box::pin(crate::configurations::report_own(consensus.clone(), credentials.clone(), own)));
    }
    let limits = config.limits;
    let limiter = ConnectionLimiter::new("cluster", limits.cluster_connections, limits.cluster_connections_per_peer);
    let cluster_listener = ClusterListener::new(
        consensus.clone(),
        Arc::clone(&agents),
        credentials,
        handler,
        client_handler,
        limiter,
        limits.cluster_strangers,
    )?;
    tracker.spawn(cluster_listener.run(cluster_socket, stop.clone()));
    until_stop({
        let api = Arc::clone(&api);
        Box::pin(async move { api.task_index.remove_unused().await })
    });
    until_stop(Box::pin(crate::work::runner::run(Arc::clone(&api))));
    until_stop(Box::pin(Arc::clone(&api.rotations).run()));
    until_stop(Box::pin(Arc::clone(&api.closures).run()));
    until_stop({
        let keys = Arc::clone(&api.secret_keys);
        Box::pin(async move { keys.run().await })
    });
    if let Some(socket) = socket {
        tracker.spawn(socket.run(Arc::clone(&api), stop.clone()));
    }
    until_stop(Box::pin(ports.follow()));
    until_stop(Box::pin(settings::watch_listeners(Arc::clone(&api))));
    tracker.spawn(scrape::count_leaders(consensus.clone(), stop.clone()));
    tracker.spawn(membership_status::report(consensus.clone(), stop.clone()));
    until_stop({
        let (agents, consensus) = (Arc::clone(&agents), consensus.clone());
        Box::pin(async move { agents.notify_sessions(&consensus).await })
    });
    let leader = LeaderLoop { consensus: consensus.clone(), agents, frameworks, launch_queue, config: Arc::clone(&config) };
    tracker.spawn(leader.run(stop.clone()));
    tracker.close();
    let api = config.api_listen.map_or_else(|| "off".to_owned(), |address| address.to_string());
    let socket = config.api_socket.as_deref().map_or("off".into(), |path| path.to_string_lossy());
    info!(api, %socket, cluster = %config.cluster_listen, advertise = %config.advertise, "master {} is up", config.name);
    ready.send_replace(true);

    let mut fatal = consensus.fatal();
    let result = tokio::select! {
        // While the listeners still run: the successor needs this master's vote, and waiting requests go to it.
        () = shutdown.cancelled().then(|()| consensus.hand_over()) => Ok(()),
        reason = fatal.wait_for(Option::is_some) => match reason {
            Ok(reason) => Err(anyhow::anyhow!("consensus failed: {}", reason.as_deref().unwrap_or_default())),
            Err(_) => Err(anyhow::anyhow!("consensus stopped")),
        },
        () = feed_watchdog(&consensus) => Ok(()),
    };
    stop.cancel();
    tracker.wait().await;
    result
}

/// Notifies systemd's watchdog while the runtime works and the state is not locked. Never returns.
async fn feed_watchdog(consensus: &Consensus) {
    let mut tick = tokio::time::interval(Duration::from_secs(1));
    loop {
        tick.tick().await;
        consensus.read(|_| ());
        if let Err(error) = sd_notify::notify(false, &[sd_notify::NotifyState::Watchdog]) {
            tracing::debug!(%error, "systemd not notified, ignoring");
        }
    }
}

/// Handles the requests that the cluster listener does not handle itself: sessions and streams of agents, and API requests that another
/// master forwards.
async fn route(
    api: Arc<Api>,
    agents: Arc<Agents>,
    consensus: Consensus,
    peer: PeerIdentity,
    mut request: Request<Incoming>,
) -> Response<Body> {
    let path = request.uri().path().to_owned();
    match peer.role {
        Role::Agent if path == SESSION_PATH => agents.serve(&consensus, &api.frameworks, AgentId::new(peer.id), request),
        Role::Agent if path == CONTENTS_PATH => {
            task_contents::serve(&consensus, &api.secret_keys, &AgentId::new(peer.id), request).await
        }
        Role::Agent if path == REGISTRIES_PATH => {
            registries::serve(&consensus, &api.secret_keys, &AgentId::new(peer.id), request).await
        }
        Role::Agent if path == CERTIFICATE_PATH => {
            let pem = task_contents::name_in(request).await.and_then(|host| api.acme.for_edge(&AgentId::new(peer.id), &host));
            pem.map_or_else(|| http::empty(StatusCode::NOT_FOUND), |pem| Response::new(full(pem)))
        }
        Role::Agent if let Some(stream) = path.strip_prefix(TRANSFERS_PATH) => {
            agents.accept_transfer(&AgentId::new(peer.id), stream, request.into_body().map_err(Into::into).boxed_unsync()).await
        }
        Role::Agent if path.starts_with(LOOKUP_PATH) => Arc::clone(&api.closures).serve(peer, request).await,
        Role::Agent => match path.strip_prefix(STREAMS_PATH) {
            Some(stream) => agents.accept_stream(&AgentId::new(peer.id), stream, request.into_body()).await,
            None => http::empty(StatusCode::NOT_FOUND),
        },
        Role::Master if path == HISTORY_PATH => history::serve(Arc::clone(&api.history), request).await,
        Role::Master if path.starts_with(CLOSURES_PREFIX) => Arc::clone(&api.closures).serve(peer, request).await,
        Role::Master if path == REPORT_PATH => settings::serve_report(&api, request).await,
        Role::Master if path == KEYS_PATH => api.secret_keys.serve(request).await,
        Role::Master => match without_prefix(request.uri()) {
            Some(uri) => {
                *request.uri_mut() = uri;
                api.serve(request, Origin::Master).await
            }
            None => http::empty(StatusCode::NOT_FOUND),
        },
    }
}

/// The path and query of the original request.
fn without_prefix(uri: &Uri) -> Option<Uri> {
    uri.path_and_query()?.as_str().strip_prefix(FORWARD_PREFIX)?.parse().ok()
}
