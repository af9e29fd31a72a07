//! The keys of the secrets on this master, and how they get to the others. The replicated state only has their ids.
//!
//! - Before the leader proposes a value, it gives its key to the other masters, and waits until a majority has it on disk.
//! - A master whose state names a key that it lacks asks the others, until one has it.
//! - Outside a rotation, the leader makes a new key only if the state names none, or if every voter has responded that it lacks that one. `apply` accepts only
//!   one of two such keys.
//! - The key of a [rotation](crate::work::rotation) must not reach a thief of the present authority. So it is only sent to pinned keys, and no
//!   master gives a key away before its state names it. By then it rejects that authority.
//!
//! All of that is one request of the cluster listener, [`KEYS_PATH`], which only masters may send.

use data_encoding::BASE64;
use drover_consensus::{Consensus, Member, MemberRole};
use drover_core::model::cluster::secret::{SealedValue, SecretRef};
use drover_core::model::ids::{SecretKeyId, SecretName};
use drover_core::state::ClusterState;
use drover_pki::Credentials;
use drover_pki::sealing::{self, SealingKey};
use drover_pki::tls::Expect;
use drover_transport::client::{self, Body, ClusterClient, error_chain};
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use tracing::{debug, info, warn};

/// The path of the exchange of keys.
pub(crate) const KEYS_PATH: &str = "/cluster/v1/secret-keys";

/// What helps if no master has a key.
pub(crate) const RESTORE_KEY: &str = "drover cluster snapshot restore-key FILE";

/// How long another master has to respond. It includes a write to its disk.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Size limit of a message, in bytes.
const MESSAGE_BYTES_MAX: usize = 256 << 10;

/// Interval at which a master asks for keys that it lacks.
const FETCH_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which the leader asks the others which keys they have.
const SURVEY_INTERVAL: Duration = Duration::from_secs(5);

/// Why a task cannot get the value of a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OpenError {
    /// Temporary if another master has the key.
    #[error("the leader lacks the key of the secret {0}: run `{RESTORE_KEY}` on a master, or `drover secrets set {0}`")]
    NoKey(SecretName),
    /// The secret was deleted after the launch.
    #[error("the secret {0} has been deleted")]
    Gone(SecretName),
    /// The sealed value has been changed.
    #[error("the value of the secret {0} is corrupt: run `drover secrets set {0}`")]
    Corrupt(SecretName),
}

/// Why no value can be sealed now. Each has the reasons of the masters.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PrepareError {
    /// A new key would make the saved one useless, although the old one may not be lost.
    #[error("the leader lacks the key of the secrets, and a master that may have it does not respond")]
    Elsewhere(Vec<String>),
    /// The key could be lost with a minority.
    #[error("the key of the secrets is not on the disks of a majority of the masters")]
    NoMajority(Vec<String>),
}

/// The request and the response of the exchange.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Exchange {
    /// Keys for the receiver to store.
    keys: Vec<String>,
    /// In a request: the keys that the sender asks for. In a response: all that it has.
    ids: BTreeSet<SecretKeyId>,
}

/// The keys of this master.
pub(crate) struct SecretKeys {
    consensus: Consensus,
    credentials: Credentials,
    data_dir: PathBuf,
    /// Held while the files are written or read.
    disk: tokio::sync::Mutex<()>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// The keys that were read from this master's disk or written to it.
    keys: BTreeMap<SecretKeyId, SealingKey>,
    /// The key that this master introduces if the cluster needs one. Concurrent and repeated requests share it.
    candidate: Option<SealingKey>,
    /// The same for a rotation, with the numbers of rotations and of compromised machines before it.
    next: Option<((u32, usize), SealingKey)>,
    /// On the leader: the names of the masters that lack a key which it has.
    lacking: Vec<String>,
    clients: BTreeMap<(u64, String), ClusterClient>,
}

/// Seals a value for a version of a secret.
pub(crate) fn seal(key: &SealingKey, name: &str, version: u64, value: &[u8]) -> SealedValue {
    SealedValue {
        key: SecretKeyId::new(key.id()),
        sealed: BASE64.encode(&key.seal(name, version, value)),
        is_binary: value.contains(&0) || std::str::from_utf8(value).is_err(),
    }
}

impl SecretKeys {
    pub(crate) fn new(consensus: Consensus, credentials: Credentials, data_dir: PathBuf) -> Self {
        // If that fails, it is repeated and reported when the state names a key.
        let stored = sealing::load(&data_dir).unwrap_or_default();
        let keys = Self { consensus, credentials, data_dir, disk: tokio::sync::Mutex::default(), known: Mutex::default() };
        keys.remember(stored);
        keys
    }

    /// The value that a task or a definition names.
    pub(crate) fn open(&self, state: &ClusterState, secret: &SecretRef) -> Result<Vec<u8>, OpenError> {
        let name = || secret.name.clone();
        let value = state.sealed_value(secret).ok_or_else(|| OpenError::Gone(name()))?;
        let error = if self.has(&value.key) { OpenError::Corrupt } else { OpenError::NoKey };
        self.open_value(value, secret.name.as_str(), secret.version).ok_or_else(|| error(name()))
    }

    /// The current value of a secret that a setting names. The error is a sentence.
    pub(crate) async fn open_text(&self, state: &ClusterState, name: &SecretName) -> Result<String, String> {
        let record = state.secrets.get(name).ok_or_else(|| format!("there is no secret {name}"))?;
        if let Some(value) = record.current() {
            self.look_for(&value.key).await;
        }
        let value = self.open(state, &SecretRef { name: name.clone(), version: record.version });
        String::from_utf8(value.map_err(|error| error.to_string())?).map_err(|_| format!("the secret {name} is no text"))
    }

    /// Opens the result of [`seal`]. `None`: this master lacks its key, or it is corrupt.
    pub(crate) fn open_value(&self, value: &SealedValue, name: &str, version: u64) -> Option<Vec<u8>> {
        self.key(&value.key)?.open(name, version, &BASE64.decode(value.sealed.as_bytes()).ok()?)
    }

    /// Whether this master has a key.
    pub(crate) fn has(&self, id: &SecretKeyId) -> bool {
        self.known().keys.contains_key(id)
    }

    /// Fetches a key that only a replaced value may have. No master asks for such a key by itself.
    pub(crate) async fn look_for(&self, id: &SecretKeyId) {
        if !self.has(id) {
            self.fetch(BTreeSet::from([id.clone()])).await;
        }
    }

    /// On the leader: the names of the other masters that lacked one of its keys when it last asked them.
    pub(crate) fn masters_without_key(&self) -> Vec<String> {
        self.known().lacking.clone()
    }

    /// The key for a new value in this state, once a majority of the masters has it on disk.
    pub(crate) async fn prepare(&self, state: &ClusterState) -> Result<SealingKey, PrepareError> {
        let failures = self.fetch(self.missing(state)).await;
        let key = match state.secret_key.as_ref().map(|id| self.key(id)) {
            Some(Some(key)) => key,
            Some(None) if !failures.is_empty() => return Err(PrepareError::Elsewhere(failures)),
            Some(None) | None => self.known().candidate.get_or_insert_with(SealingKey::generate).clone(),
        };
        self.store(vec![key.clone()]).await.map_err(|why| PrepareError::NoMajority(vec![why]))?;
        self.spread(&key, |member| self.client_of(member)).await.map_err(PrepareError::NoMajority)?;
        Ok(key)
    }

    /// A new key for a rotation, once a majority of the masters has it on disk.
    pub(crate) async fn introduce(&self, state: &ClusterState) -> Result<SealingKey, String> {
        let pins_of = |id: u64| state.rotation.pins.get(&id.to_string()).map(|pins| pins.keys.clone());
        pins_of(self.consensus.local_master().id).ok_or("the key of the leader is not recorded yet")?;
        let pinned = |member: &Member| {
            ClusterClient::new(
                &self.credentials,
                member.address.as_str(),
                Expect::Pinned(pins_of(member.id).unwrap_or_default()),
            )
        };
        // The attempts that the leader repeats by itself share a key, so that they do not fill the disks.
        let attempt = (state.rotation.number(), state.rotation.exposed());
        let key = {
            let mut known = self.known();
            known.next.take_if(|(made_for, _)| *made_for != attempt || !state.rotation.is_due);
            known.next.get_or_insert_with(|| (attempt, SealingKey::generate())).1.clone()
        };
        self.store(vec![key.clone()]).await?;
        let spread = self.spread(&key, pinned).await;
        spread
            .map(|()| key)
            .map_err(|reasons| format!("no majority of the masters has stored the new key: {}", reasons.join("; ")))
    }

    /// Sends a key to the voters, until they are a majority with this master. The error has their reasons.
    async fn spread(&self, key: &SealingKey, client_of: impl Fn(&Member) -> ClusterClient) -> Result<(), Vec<String>> {
        let request = Exchange { keys: vec![key.to_text()], ..Exchange::default() };
        let voters: Vec<Member> = self.others().into_iter().filter(|member| member.role != MemberRole::Learner).collect_vec();
        let mut awaited = voters.len().div_ceil(2);
        let mut responses: FuturesUnordered<_> =
            voters.iter().map(|member| exchange(client_of(member), member, &request)).collect();
        let mut failures = Vec::new();
        while awaited > 0 {
            match responses.next().await {
                Some(Ok(_)) => awaited -= 1,
                Some(Err(why)) => failures.push(why),
                None => return Err(failures),
            }
        }
        Ok(())
    }

    /// Gives the keys to all masters that stay when `leaving` is removed. They may have joined only a moment ago.
    pub(crate) async fn spread_before_removal(&self, leaving: &str) {
        let named = keys_to_fetch(&self.consensus.copy().1);
        let request = Exchange { keys: self.texts_of(&named), ..Exchange::default() };
        let staying: Vec<Member> =
            self.others().into_iter().filter(|member| member.name != leaving && !request.keys.is_empty()).collect_vec();
        let responses = join_all(staying.iter().map(|member| self.exchange(member, &request))).await;
        for why in responses.into_iter().filter_map(Result::err) {
            warn!(why, "the key of the secrets was not sent, ignoring");
        }
    }

    /// Handles the request of another master.
    pub(crate) async fn serve(&self, request: Request<Incoming>) -> Response<Body> {
        let body = tokio::time::timeout(EXCHANGE_TIMEOUT, Limited::new(request.into_body(), MESSAGE_BYTES_MAX).collect());
        let body = body.await.ok().and_then(Result::ok).map(|body| body.to_bytes());
        let (status, body) = match body.and_then(|body| serde_json::from_slice::<Exchange>(&body).ok()) {
            None => (StatusCode::BAD_REQUEST, "the request is invalid".to_owned()),
            Some(mut request) => {
                if !request.ids.is_empty() {
                    let (_, state) = self.consensus.copy();
                    request.ids = state.keys_in_use().into_iter().filter(|id| request.ids.contains(*id)).cloned().collect();
                }
                match self.store(request.keys.iter().filter_map(|text| SealingKey::parse(text)).collect_vec()).await {
                    Err(why) => (StatusCode::INTERNAL_SERVER_ERROR, why),
                    Ok(()) => {
                        let keys = self.texts_of(&request.ids);
                        let response = Exchange { keys, ids: self.known().keys.keys().cloned().collect() };
                        (StatusCode::OK, drover_core::model::json::to_string(&response))
                    }
                }
            }
        };
        let mut response = Response::new(client::full(body));
        *response.status_mut() = status;
        response
    }

    /// Fetches the keys that the state names, and on the leader finds the masters without them. Never returns.
    pub(crate) async fn run(&self) {
        let fetch = async {
            let mut reported = None;
            loop {
                let failures = self.fetch(self.missing(&self.consensus.copy().1)).await;
                let (_, state) = self.consensus.copy();
                // Without secrets, a lost key does no harm.
                let missing = if state.secrets.is_empty() { BTreeSet::new() } else { self.missing(&state) };
                drop(state);
                if reported.as_ref() != Some(&missing) {
                    self.report(&missing, &failures);
                    reported = Some(missing);
                }
                tokio::time::sleep(FETCH_INTERVAL).await;
            }
        };
        let survey = async {
            loop {
                tokio::time::sleep(SURVEY_INTERVAL).await;
                let lacking = self.survey().await;
                self.known().lacking = lacking;
            }
        };
        tokio::join!(fetch, survey);
    }

    /// The names of the masters that respond, and lack a key which this leader has.
    async fn survey(&self) -> Vec<String> {
        let mut needed = keys_to_fetch(&self.consensus.copy().1);
        needed.retain(|id| self.has(id));
        if needed.is_empty() || !self.consensus.leadership().borrow().is_me {
            return Vec::new();
        }
        let (others, request) = (self.others(), Exchange::default());
        let responses = join_all(others.iter().map(|member| self.exchange(member, &request))).await;
        let lacks = |response: &Result<Exchange, String>| response.as_ref().is_ok_and(|has| !needed.is_subset(&has.ids));
        others.into_iter().zip(responses).filter(|(_, response)| lacks(response)).map(|(member, _)| member.name).collect_vec()
    }

    /// Looks for keys on this master's disk, where an operator may have restored them, and then on the other masters. Returns the failures
    /// because of which a key may exist although it was not found.
    async fn fetch(&self, mut ids: BTreeSet<SecretKeyId>) -> Vec<String> {
        let mut failures = Vec::new();
        if !ids.is_empty() {
            failures.extend(self.on_disk(|data_dir| sealing::load(&data_dir)).await.err());
            ids.retain(|id| !self.has(id));
        }
        let (others, request) = (self.others(), Exchange { ids, ..Exchange::default() });
        let ask = |member| {
            let response = self.exchange(member, &request);
            async move { (member, response.await) }
        };
        let mut responses: FuturesUnordered<_> = others.iter().map(ask).collect();
        while !request.ids.iter().all(|id| self.has(id))
            && let Some((member, response)) = responses.next().await
        {
            match response {
                Ok(response) => {
                    let keys = response.keys.iter().filter_map(|text| SealingKey::parse(text)).collect_vec();
                    failures.extend(self.store(keys).await.err());
                    let withholds = request.ids.iter().any(|id| response.ids.contains(id) && !self.has(id));
                    failures.extend(withholds.then(|| format!("master {}: it has not caught up", member.name)));
                }
                Err(why) if member.role == MemberRole::Learner => debug!(why, "a learner has not sent its keys, ignoring"),
                Err(why) => failures.push(why),
            }
        }
        failures
    }

    /// Reports in the journal and to `drover doctor` which keys are missing.
    fn report(&self, missing: &BTreeSet<SecretKeyId>, failures: &[String]) {
        let path = self.data_dir.join(sealing::ERROR_FILE);
        let written = match missing.first() {
            None if !path.exists() => Ok(()),
            None => {
                info!("this master has the key of the secrets");
                std::fs::remove_file(&path)
            }
            Some(id) => {
                let cause = if failures.is_empty() { "no other master has it".to_owned() } else { failures.join("; ") };
                let message = format!("this master lacks the key {id} of the secrets: {cause}");
                warn!("{message}");
                std::fs::write(&path, message)
            }
        };
        if let Err(error) = written {
            warn!(%error, "{} not updated, ignoring", path.display());
        }
    }

    async fn exchange(&self, member: &Member, request: &Exchange) -> Result<Exchange, String> {
        exchange(self.client_of(member), member, request).await
    }

    fn client_of(&self, member: &Member) -> ClusterClient {
        let connect = || ClusterClient::new(&self.credentials, member.address.as_str(), Expect::Master(member.id));
        self.known().clients.entry((member.id, member.address.clone())).or_insert_with(connect).clone()
    }

    async fn store(&self, keys: Vec<SealingKey>) -> Result<(), String> {
        if keys.is_empty() {
            return Ok(());
        }
        self.on_disk(move |data_dir| keys.iter().try_for_each(|key| key.store(&data_dir)).map(|()| keys)).await
    }

    /// Runs an operation that returns keys which are on the disk, and remembers them.
    async fn on_disk(
        &self,
        operation: impl FnOnce(PathBuf) -> Result<Vec<SealingKey>, drover_pki::Error> + Send + 'static,
    ) -> Result<(), String> {
        let (_guard, data_dir) = (self.disk.lock().await, self.data_dir.clone());
        let keys = tokio::task::spawn_blocking(move || operation(data_dir)).await.map_err(|error| error.to_string())?;
        self.remember(keys.map_err(|error| error_chain(&error))?);
        Ok(())
    }

    fn remember(&self, keys: Vec<SealingKey>) {
        self.known().keys.extend(keys.into_iter().map(|key| (SecretKeyId::new(key.id()), key)));
    }

    fn missing(&self, state: &ClusterState) -> BTreeSet<SecretKeyId> {
        keys_to_fetch(state).into_iter().filter(|id| !self.has(id)).collect()
    }

    pub(crate) fn key(&self, id: &SecretKeyId) -> Option<SealingKey> {
        self.known().keys.get(id).cloned()
    }

    fn texts_of(&self, ids: &BTreeSet<SecretKeyId>) -> Vec<String> {
        ids.iter().filter_map(|id| self.key(id)).map(|key| key.to_text()).collect_vec()
    }

    fn others(&self) -> Vec<Member> {
        let local = self.consensus.local_master().id;
        self.consensus.members().into_iter().filter(|member| member.id != local).collect_vec()
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("nothing panics while it holds this")
    }
}

async fn exchange(client: ClusterClient, member: &Member, request: &Exchange) -> Result<Exchange, String> {
    let body = client::full(drover_core::model::json::to_vec(request));
    let request = Request::post(KEYS_PATH).body(body).expect("a constant path makes a request");
    let why = match tokio::time::timeout(EXCHANGE_TIMEOUT, client.call(request, MESSAGE_BYTES_MAX)).await {
        Ok(Ok(response)) if response.status() == StatusCode::OK => match serde_json::from_slice(response.body()) {
            Ok(response) => return Ok(response),
            // The parser's message could quote a key.
            Err(_) => "its response is invalid".to_owned(),
        },
        Ok(Ok(response)) => String::from_utf8_lossy(response.body()).into_owned(),
        Ok(Err(error)) => error_chain(&error),
        Err(_) => {
            client.disconnect();
            "it does not respond".to_owned()
        }
    };
    Err(format!("master {}: {why}", member.name))
}

/// The keys of the current values and of new ones. A lost key is not among them once all its values are set again.
fn keys_to_fetch(state: &ClusterState) -> BTreeSet<SecretKeyId> {
    let of_values = state.secrets.values().filter_map(|record| Some(&record.current()?.key));
    let of_backups = state.backups.all_destinations().map(|(destination, _)| &destination.settings.key);
    of_values.chain(of_backups).chain(&state.secret_key).cloned().collect()
}
