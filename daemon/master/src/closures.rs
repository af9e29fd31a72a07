//! The closures of Nix store paths that administrators upload. Each master keeps them on its disk, outside Raft, and agents fetch them
//! from the leader.
//!
//! ```text
//! client ─ offer ─▶ leader: which paths are missing?
//!        ─ upload ─▶ leader persists them
//!        ─ offer ─▶ leader ─ keep ─▶ each follower fetches what it lacks ─▶ stored, once a majority has them
//! agent ─ lookup ─▶ leader, which fetches what it lacks from the others;  agent ─ archives ─▶ leader
//! ```
//! In the background, each master fetches what the state names and it lacks, and deletes what the state has not named for a while.
//!
//! Invariant: closures are a cache outside the replicated state, so a definition may name a path that the masters lack. Only
//! administrators upload, and a push returns when a majority of the masters has persisted it. The node's Nix verifies each path,
//! and only the node's configuration can waive signatures.

mod cache;
mod named;
mod narinfo;

pub(crate) use cache::CacheError;

use crate::config::MasterConfig;
use crate::metrics;
use bytes::Bytes;
use cache::Cache;
use drover_api::closures::{ARCHIVES_PATH, LIST_BYTES_MAX, LOOKUP_PATH, PATHS_MAX, Paths, check, line_of, references_first};
use drover_api::drover::{self, ClosureOffer, PathInfo};
use drover_consensus::{Consensus, Member, MemberRole};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::json;
use drover_core::model::tasks::store_paths;
use drover_pki::tls::Expect;
use drover_pki::{Credentials, PeerIdentity};
use drover_transport::client::{Body, BodyError, ClusterClient, error_chain, full};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::{Request, Response, StatusCode};
use itertools::Itertools;
use named::Named;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeSet, HashSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tracing::{debug, info, warn};

/// The start of the paths for other masters.
pub(crate) const CLOSURES_PREFIX: &str = "/cluster/v1/closures/";

/// Returns what this master has of the closure of [`Paths`], as a [`ClosureOffer`].
const KNOWN_PATH: &str = "/cluster/v1/closures/known";
/// Returns the archives of [`Paths`].
const COPY_PATH: &str = "/cluster/v1/closures/archives";
/// Fetches what this master lacks of a [`ClosureOffer`] from the sender, and responds when that is persisted.
const KEEP_PATH: &str = "/cluster/v1/closures/keep";

/// Most agents that get archives at a time. Others wait.
const DOWNLOADS_MAX: usize = 32;

/// Most bytes that a store path takes in a list.
const PATH_BYTES_MAX: usize = 264;

/// How long the other end of a transfer may make no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// How long another master may take to list what it has.
const KNOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// The same while an agent waits. It may have the paths in a binary cache, and repeats a fetch that fails.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// How long an offer waits for the other masters. They continue afterwards.
const KEEP_TIMEOUT: Duration = Duration::from_secs(20);

/// The shortest pause between two rounds of the upkeep. In a large cluster it is longer, so that they take a hundredth of the time.
const ROUND_PAUSE: Duration = Duration::from_secs(5);

/// The longest time between two requests for the same missing paths. They may never have been uploaded.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(600);

pub(crate) struct Closures {
    cache: Arc<Cache>,
    consensus: Consensus,
    credentials: Credentials,
    limit_bytes: u64,
    /// Held while this master fetches from another, so that it fetches nothing twice.
    fetching: Mutex<()>,
    downloads: Arc<Semaphore>,
}

impl Closures {
    pub(crate) fn new(consensus: Consensus, credentials: Credentials, config: &MasterConfig) -> Self {
        Self {
            cache: Arc::new(Cache::new(config.data_dir.join("master/closures"), config.closures)),
            consensus,
            credentials,
            limit_bytes: config.closures.size,
            fetching: Mutex::default(),
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
        }
    }

    /// What this master has of the paths that are named now.
    pub(crate) async fn list(&self) -> io::Result<drover::Closures> {
        let (state, limit_bytes) = (self.consensus.copy().1, self.limit_bytes);
        self.on_disk(move |cache| {
            let closure = |path: String| cache.size_of(&path).map(|size_bytes| drover::Closure { path, size_bytes });
            let closures = Named::by(&state).current.into_iter().map(closure).collect::<io::Result<_>>()?;
            let (paths, size_bytes) = cache.totals()?;
            Ok(drover::Closures { closures, paths, size_bytes, limit_bytes, ..Default::default() })
        })
        .await
    }

    /// Returns those of these valid paths that this master lacks, after it has freed space for them.
    pub(crate) async fn prepare_for(&self, offered: Vec<PathInfo>) -> Result<Vec<PathInfo>, CacheError> {
        let consensus = self.consensus.clone();
        self.on_disk(move |cache| {
            let lacking = cache.lacking(offered)?;
            cache.make_space(lacking.iter().map(|info| info.nar_size).sum(), || Named::by(&consensus.copy().1))?;
            Ok(lacking)
        })
        .await
    }

    /// Verifies and persists a stream of archives.
    pub(crate) async fn receive(&self, mut archives: Body) -> Result<(), CacheError> {
        let (sender, mut chunks) = mpsc::channel(32);
        let read = async move {
            while let Ok(Some(Ok(frame))) = timeout(STALL_TIMEOUT, archives.frame()).await
                && sender.send(frame.into_data().unwrap_or_default()).await.is_ok()
            {}
        };
        let written = self.on_disk(move |cache| cache.receive(std::iter::from_fn(|| chunks.blocking_recv())));
        tokio::join!(read, written).1
    }

    /// Has the other masters fetch what they lack of an offer. Returns whether a majority has it yet.
    ///
    /// # Errors
    /// No majority can have it. The text has the reason of each master.
    pub(crate) async fn replicate(&self, offer: &ClosureOffer) -> Result<bool, String> {
        let (others, has_vote) = (self.others(), |member: &Member| member.role != MemberRole::Learner);
        let needed = others.iter().filter(|member| has_vote(member)).count().div_ceil(2);
        let mut responses = FuturesUnordered::new();
        for member in others {
            let (client, request) = (self.client(&member), post(KEEP_PATH, offer));
            let (name, counts) = (member.name.clone(), has_vote(&member));
            let kept = tokio::spawn(async move { call(&client, request).await.map_err(|why| format!("{name}: {why}")) });
            responses.extend(counts.then_some(kept));
        }
        let majority = async {
            let (mut copies, mut reasons) = (0, Vec::new());
            while copies < needed {
                match responses.next().await {
                    Some(Ok(Ok(_))) => copies += 1,
                    Some(Ok(Err(why))) => reasons.push(why),
                    Some(Err(error)) => reasons.push(error.to_string()),
                    None => return Err(reasons.join("; ")),
                }
            }
            Ok(true)
        };
        timeout(KEEP_TIMEOUT, majority).await.unwrap_or(Ok(false))
    }

    /// Handles the request of an agent or of another master. The cluster listener has checked that the path is for its role.
    pub(crate) async fn serve(self: Arc<Self>, peer: PeerIdentity, request: Request<Incoming>) -> Response<Body> {
        let route = request.uri().path().to_owned();
        if route == KEEP_PATH {
            let source = self.others().into_iter().find(|member| Some(member.id) == peer.master_id());
            let (Some(source), Some(ClosureOffer { paths })) = (source, read(request, LIST_BYTES_MAX).await) else {
                return failure("the offer is invalid, or its sender is not a member");
            };
            // It continues if the leader stops waiting.
            let kept = tokio::spawn(async move { self.fetch(&source, paths).await }).await;
            return kept.unwrap_or_else(|error| Err(error.to_string())).map_or_else(failure, |()| response(StatusCode::OK, ""));
        }
        // Agents are many, and less trusted than masters.
        let (permit, paths_max) = match route.as_str() {
            ARCHIVES_PATH => (Arc::clone(&self.downloads).acquire_owned().await.ok(), PATHS_MAX),
            LOOKUP_PATH => (None, store_paths::PATHS_MAX),
            _ => (None, LIST_BYTES_MAX / PATH_BYTES_MAX),
        };
        let paths = read(request, paths_max * PATH_BYTES_MAX).await.filter(|Paths { paths }| paths.len() <= paths_max);
        let Some(Paths { paths }) = paths else { return response(StatusCode::BAD_REQUEST, "") };
        let infos = match route.as_str() {
            COPY_PATH | ARCHIVES_PATH => return self.archives(paths, permit),
            KNOWN_PATH => self.on_disk(move |cache| cache.closure(&paths)).await.map(|found| found.infos),
            LOOKUP_PATH => self.complete_closures(paths).await,
            _ => return response(StatusCode::NOT_FOUND, ""),
        };
        infos.map_or_else(failure, |paths| response(StatusCode::OK, json::to_vec(&ClosureOffer { paths })))
    }

    /// Fetches missing paths and deletes unnamed ones. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        let (mut named, mut named_at) = (Arc::new(Named::default()), None);
        let (mut asked_for, mut ask_at, mut delay) = (BTreeSet::new(), Instant::now(), ROUND_PAUSE);
        let mut pause = ROUND_PAUSE;
        loop {
            tokio::time::sleep(pause).await;
            // Otherwise the state may be too old to say what is unused.
            let is_current = self.consensus.has_caught_up() && self.consensus.leadership().borrow().leader.is_some();
            if !is_current || !self.is_enabled() {
                continue;
            }
            let (started, (index, state)) = (Instant::now(), self.consensus.copy());
            let known = (named_at.replace(index) == Some(index)).then_some(named);
            let round;
            (round, named) = self
                .on_disk(move |cache| {
                    let named = known.unwrap_or_else(|| Arc::new(Named::by(&state)));
                    (
                        cache
                            .shrink(&named)
                            .and_then(|()| cache.collect(&named, started))
                            .and_then(|missing| Ok((missing, cache.totals()?.1))),
                        named,
                    )
                })
                .await;
            pause = ROUND_PAUSE.max(started.elapsed() * 100).min(RETRY_DELAY_MAX);
            let (missing, bytes) = match round {
                Ok(round) => round,
                Err(error) => {
                    warn!(%error, "cannot read the closures, trying again later");
                    pause = RETRY_DELAY_MAX;
                    continue;
                }
            };
            metrics::CLOSURE_BYTES.set([], i64::try_from(bytes).unwrap_or(i64::MAX));
            let are_new = !missing.is_subset(&asked_for);
            if !missing.is_empty() && (are_new || Instant::now() >= ask_at) {
                self.fetch_from_others(missing.iter().cloned().collect(), KNOWN_TIMEOUT).await;
                delay = if are_new { ROUND_PAUSE } else { RETRY_DELAY_MAX.min(delay * 2) };
                ask_at = Instant::now() + delay;
            }
            asked_for = missing;
        }
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.consensus.read(|state| state.has(Feature::Closures))
    }

    /// The closures of those `roots` that the masters have completely.
    async fn complete_closures(&self, roots: Vec<String>) -> io::Result<Vec<PathInfo>> {
        let own = roots.clone();
        let found = self.on_disk(move |cache| cache.closure(&own)).await?;
        if found.missing.is_empty() {
            return Ok(found.infos);
        }
        if self.is_enabled() {
            self.fetch_from_others(found.missing, LOOKUP_TIMEOUT).await;
        }
        self.on_disk(move |cache| {
            let complete = roots.into_iter().filter(|root| matches!(cache.size_of(root), Ok(Some(_)))).collect_vec();
            cache.closure(&complete).map(|found| found.infos)
        })
        .await
    }

    /// Fetches as much of the closures of `roots` as the other masters have. Once they are complete, it waits for no further master.
    async fn fetch_from_others(&self, roots: Vec<String>, patience: Duration) {
        let (others, roots) = (self.others(), Paths { paths: roots });
        let mut responses = FuturesUnordered::new();
        for member in &others {
            responses.push(self.known_to(member, &roots, patience).map(move |infos| (member, infos)));
        }
        while let Some((member, mut infos)) = responses.next().await {
            // Only an offer replaces a path: the other master may have missed the last one.
            let absent = self.missing_of(infos.iter().map(|info| info.path.clone()).collect()).await;
            infos.retain(|info| absent.contains(&info.path));
            if !infos.is_empty()
                && let Err(why) = self.fetch(member, infos).await
            {
                warn!(master = member.name, why, "cannot fetch store paths from {}, trying again later: {why}", member.name);
            }
            if self.missing_of(roots.paths.clone()).await.is_empty() {
                return;
            }
        }
    }

    /// The paths in the closure of `roots` that this master lacks. None if it cannot read its directory: it could not store them.
    async fn missing_of(&self, roots: Vec<String>) -> HashSet<String> {
        self.on_disk(move |cache| cache.closure(&roots)).await.into_iter().flat_map(|found| found.missing).collect()
    }

    async fn known_to(&self, member: &Member, paths: &Paths, patience: Duration) -> Vec<PathInfo> {
        let body = timeout(patience, call(&self.client(member), post(KNOWN_PATH, paths))).await;
        let body = body.unwrap_or_else(|_| Err("it does not respond".to_owned()));
        match body.and_then(|body| serde_json::from_slice(&body).map_err(|error| error.to_string())) {
            Ok(ClosureOffer { paths }) => paths,
            Err(why) => {
                debug!(master = member.name, why, "a master has not listed its store paths, ignoring");
                Vec::new()
            }
        }
    }

    /// Fetches what this master lacks of `wanted`.
    async fn fetch(&self, source: &Member, wanted: Vec<PathInfo>) -> Result<(), String> {
        if wanted.iter().any(|info| !check(info).is_empty()) {
            return Err("a description of a path is invalid".to_owned());
        }
        let _only_fetch = self.fetching.lock().await;
        let lacking = self.prepare_for(wanted).await.map_err(|error| error.to_string())?;
        if lacking.is_empty() {
            return Ok(());
        }
        let paths = Paths { paths: references_first(&lacking).into_iter().map(|info| info.path.clone()).collect() };
        let client = self.client(source).for_transfer();
        let response = client.send(post(COPY_PATH, &paths)).await.map_err(|error| error_chain(&error))?;
        if response.status() != StatusCode::OK {
            return Err(format!("{} responds with {}", source.name, response.status()));
        }
        self.receive(response.into_body().map_err(Into::into).boxed_unsync()).await.map_err(|error| error.to_string())?;
        match self.on_disk(move |cache| cache.lacking(lacking)).await.map_err(|error| error.to_string())?.first() {
            Some(info) => Err(format!("the transfer from {} has stopped before {}", source.name, info.path)),
            None => {
                info!(master = source.name, count = paths.paths.len(), "fetched store paths from {}", source.name);
                Ok(())
            }
        }
    }

    /// A stream of archives. It stops before a path that this master lacks.
    fn archives(&self, paths: Vec<String>, permit: Option<OwnedSemaphorePermit>) -> Response<Body> {
        let (sender, chunks) = mpsc::channel(2);
        let cache = Arc::clone(&self.cache);
        tokio::spawn(async move {
            for path in paths {
                if let Err(error) = send_archive(&cache, path.clone(), &sender).await {
                    debug!(path, %error, "the archive was not sent");
                    break;
                }
            }
            drop(permit);
        });
        let frames = ReceiverStream::new(chunks).map(|chunk| Ok::<_, BodyError>(Frame::data(chunk)));
        Response::new(StreamBody::new(frames).boxed_unsync())
    }

    fn others(&self) -> Vec<Member> {
        let local = self.consensus.local_master().id;
        self.consensus.members().into_iter().filter(|member| member.id != local).collect()
    }

    fn client(&self, member: &Member) -> ClusterClient {
        ClusterClient::new(&self.credentials, member.address.as_str(), Expect::Master(member.id))
    }

    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce(&Cache) -> T + Send + 'static) -> T {
        on_disk(&self.cache, work).await
    }
}

async fn on_disk<T: Send + 'static>(cache: &Arc<Cache>, work: impl FnOnce(&Cache) -> T + Send + 'static) -> T {
    let cache = Arc::clone(cache);
    match tokio::task::spawn_blocking(move || work(&cache)).await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The process is exiting.
        Err(Err(_)) => std::future::pending().await,
    }
}

/// Reads the archive to its end even if the receiver has gone. It may have found it corrupt, and this master must then delete it.
async fn send_archive(cache: &Arc<Cache>, path: String, sender: &mpsc::Sender<Bytes>) -> io::Result<()> {
    let mut archive = on_disk(cache, move |cache| cache.open(&path)).await?;
    let mut is_read = sender.send_timeout(line_of(&archive.info).into(), STALL_TIMEOUT).await.is_ok();
    loop {
        let read;
        (read, archive) = on_disk(cache, move |cache| (cache.read(&mut archive), archive)).await;
        let (chunk, is_last) = read?;
        is_read = is_read && sender.send_timeout(chunk, STALL_TIMEOUT).await.is_ok();
        if is_last {
            return if is_read { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) };
        }
    }
}

fn post(path: &str, body: &impl Serialize) -> Request<Body> {
    Request::post(path).body(full(json::to_vec(body))).expect("a constant path makes a request")
}

/// The body of a successful response, or the reason.
async fn call(client: &ClusterClient, request: Request<Body>) -> Result<Bytes, String> {
    let (head, body) = client.call(request, LIST_BYTES_MAX).await.map_err(|error| error_chain(&error))?.into_parts();
    match head.status {
        StatusCode::OK => Ok(body),
        status if body.is_empty() => Err(format!("it responds with {status}")),
        _ => Err(String::from_utf8_lossy(&body).into_owned()),
    }
}

async fn read<T: DeserializeOwned>(request: Request<Incoming>, bytes_max: usize) -> Option<T> {
    let body = timeout(STALL_TIMEOUT, Limited::new(request.into_body(), bytes_max).collect()).await;
    serde_json::from_slice(&body.ok()?.ok()?.to_bytes()).ok()
}

fn failure(reason: impl ToString) -> Response<Body> {
    response(StatusCode::INTERNAL_SERVER_ERROR, reason.to_string())
}

fn response(status: StatusCode, body: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(full(body));
    *response.status_mut() = status;
    response
}
