//! `/drover/v1/secrets`, and the values in an apply. A value is sealed before it is proposed, and no response or error has any part of it.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::decision::Decision;
use crate::http::problem::{ProblemResponse, parse};
use crate::secret_keys::{OpenError, PrepareError, RESTORE_KEY, SecretKeys, seal};
use drover_api::drover::{
    ApiVersion, GenerateRequest, SecretChange, SecretItem, SecretOutcome, SecretValue, Secrets, SubjectKind, ValidationError,
    Why,
};
use drover_consensus::ProposeError;
use drover_core::model::cluster::rotation::KeyChange;
use drover_core::model::cluster::secret::{SealedValue, SecretRef};
use drover_core::model::ids::{DeploymentId, GroupId, SecretKeyId, SecretName};
use drover_core::requests::secret_change;
use drover_core::state::{ClusterState, Command};
use drover_pki::sealing::{SealingKey, random_value};
use hyper::StatusCode;
use itertools::Itertools;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The number of characters of a generated value. The default has 190 bits.
const LENGTH_DEFAULT: u32 = 32;
const LENGTHS: RangeInclusive<u32> = 8..=1024;

/// Most apps and jobs that an error names.
const USERS_NAMED_MAX: usize = 10;

/// The values in a request to `/apply` or `/plan`.
pub(super) struct Values(BTreeMap<SecretName, Vec<u8>>);

/// The key for new values, which a majority of the masters has.
pub(super) struct PreparedKey {
    pub(super) key: SealingKey,
    /// The key that the state named then.
    before: Option<SecretKeyId>,
}

impl Values {
    /// `writer`: the caller must be allowed to set all of them, also those that do not change.
    pub(super) fn read(given: &BTreeMap<String, Value>, writer: Option<(&Api, &Caller)>) -> Result<Self, ProblemResponse> {
        let mut values = BTreeMap::new();
        for (path, value) in given {
            let at = format!("/secrets/{}", path.replace('~', "~0").replace('/', "~1"));
            let name = SecretName::resolve(path, &GroupId::root()).map_err(|error| invalid(&at, error.0))?;
            writer.iter().try_for_each(|(api, caller)| check_writable(api, caller, &name))?;
            // The parser's message is left out, because it can quote the value.
            let form = || invalid(&at, r#"must be {"value": TEXT} or {"base64": TEXT}"#.to_owned());
            let value = parse::<SecretValue>(value.to_string().as_bytes()).ok().filter(|value| value.version.is_none());
            values.insert(name, value.ok_or_else(form)?.into_bytes().map_err(|(_, message)| invalid(&at, message))?);
        }
        Ok(Self(values))
    }

    /// Seals those that `keys` does not find to be current. Without a `key` the result is only good for a plan.
    pub(super) fn seal_new(
        &self,
        state: &ClusterState,
        keys: Option<&SecretKeys>,
        key: Option<&SealingKey>,
    ) -> BTreeMap<SecretName, SealedValue> {
        let current = |name: &SecretName| {
            let version = state.secrets.get(name)?.version;
            keys?.open(state, &SecretRef { name: name.clone(), version }).ok()
        };
        let new = self.0.iter().filter(|(name, value)| current(name).as_ref() != Some(*value));
        let sealed = new.map(|(name, value)| {
            let key = key.cloned().unwrap_or_else(SealingKey::generate);
            (name.clone(), seal(&key, name.as_str(), state.next_secret_version(name), value))
        });
        sealed.collect()
    }
}

impl PreparedKey {
    pub(super) async fn get(api: &Api) -> Result<Self, ProblemResponse> {
        let (_, state) = api.consensus.copy();
        let key = api.secret_keys.prepare(&state).await.map_err(|error| {
            let (PrepareError::Elsewhere(reasons) | PrepareError::NoMajority(reasons)) = &error;
            ProblemResponse::no_leader(error.to_string()).because(reasons.join("; ")).remedy("drover masters list")
        })?;
        Ok(Self { key, before: state.secret_key.clone() })
    }

    /// Checks that values for this state may have the key. Returns a warning if the operator has to save it.
    pub(super) fn check(&self, state: &ClusterState) -> Result<Option<String>, ProblemResponse> {
        let is_current = state.secret_key.as_ref().is_some_and(|id| id.as_str() == self.key.id());
        if state.secret_key != self.before && !is_current {
            return Err(ProblemResponse::no_leader("another leader has made the key of the secrets").remedy("try again"));
        }
        // A key that the leader has made for certificates must be saved from the first secret on.
        let is_new = !is_current || (state.secrets.is_empty() && state.certificates.account.is_some());
        let cause = if state.secret_key.is_some() && !is_current { "no master had the former key, so " } else { "" };
        Ok(is_new.then(|| {
            format!(
                "{cause}the masters have made a key for the secrets. Unless you use `drover backups`, save it with `drover cluster snapshot \
                 save-key FILE`"
            )
        }))
    }
}

pub(super) fn list(api: &Api) -> Secrets {
    api.read(|state| {
        let item = |(name, record): (&SecretName, &drover_core::model::cluster::secret::SecretRecord)| SecretItem {
            name: name.to_string(),
            version: record.version,
            changed_at: record.changed_at.into(),
            apps: Vec::new(),
            jobs: Vec::new(),
            notifiers: Vec::new(),
            readable: record.current().is_some_and(|value| api.secret_keys.has(&value.key)),
        };
        let mut items: BTreeMap<&SecretName, SecretItem> = state.secrets.iter().map(|entry| (entry.0, item(entry))).collect();
        let apps = state.apps.iter().map(|(id, record)| (true, id.as_str(), &record.app.options));
        let jobs = state.jobs.iter().map(|(name, entry)| (false, name.as_str(), &*entry.job.options));
        for (is_app, user, options) in apps.chain(jobs) {
            for secret in options.secrets() {
                let Some(item) = items.get_mut(&secret.name) else { continue };
                let users = if is_app { &mut item.apps } else { &mut item.jobs };
                if users.last().is_none_or(|last| last != user) {
                    users.push(user.to_owned());
                }
            }
        }
        for (name, entry) in &state.jobs {
            let item = entry.job.notify.ping.as_ref().and_then(|ping| items.get_mut(ping.secret()?));
            let is_new = |item: &&mut SecretItem| entry.job.options.secrets().all(|secret| secret.name.as_str() != item.name);
            item.filter(is_new).into_iter().for_each(|item| item.jobs.push(name.to_string()));
        }
        for (name, notifier) in &state.notifiers {
            for secret in notifier.secrets().collect::<BTreeSet<_>>() {
                items.get_mut(secret).into_iter().for_each(|item| item.notifiers.push(name.to_string()));
            }
        }
        Secrets { api_version: ApiVersion, secrets: items.into_values().collect_vec() }
    })
}

pub(super) async fn set(api: &Api, caller: &Caller, name: &str, body: &[u8]) -> Result<SecretChange, ProblemResponse> {
    let name = writable_name(api, caller, name)?;
    let mut is_exposed = false;
    let value = match parse(body) {
        Ok(SecretValue { value: None, base64: None, version: Some(version) }) => {
            is_exposed = api.read(|state| state.rotation.is_exposed(&name, version));
            kept_value(api, &SecretRef { name: name.clone(), version }).await?
        }
        _ => read_value(body)?,
    };
    let is_kept =
        |state: &ClusterState, current: &SecretRef| api.secret_keys.open(state, current).is_ok_and(|now| now == value);
    let mut change = put(api, caller, &name, &value, &is_kept).await?;
    if is_exposed {
        change.warnings.push(format!("a compromised machine could read this value of {name}"));
        let secret = SecretRef { name, version: change.secret.version };
        api.consensus.propose(crate::node_certificates::command(KeyChange::ExposeSecret { secret })).await?;
    }
    Ok(change)
}

pub(super) async fn generate(api: &Api, caller: &Caller, name: &str, body: &[u8]) -> Result<SecretChange, ProblemResponse> {
    let name = writable_name(api, caller, name)?;
    let request: GenerateRequest = if body.is_empty() { GenerateRequest::default() } else { parse(body)? };
    let length = request.length.unwrap_or(LENGTH_DEFAULT);
    if !LENGTHS.contains(&length) {
        return Err(invalid("/length", format!("must be from {} to {}", LENGTHS.start(), LENGTHS.end())));
    }
    put(api, caller, &name, random_value(length as usize).as_bytes(), &|_, _| !request.replace).await
}

pub(super) async fn delete(api: &Api, caller: &Caller, name: &str) -> Result<Secrets, ProblemResponse> {
    let name = writable_name(api, caller, name)?;
    let decide = |state: &ClusterState| {
        if !state.secrets.contains_key(&name) {
            return Err(ProblemResponse::not_found(format!("secret {name}")).remedy("drover secrets list"));
        }
        let (apps, jobs) = state.users_of_secret(&name);
        let users = apps.iter().map(|app| format!("app {}", app.id)).chain(jobs.iter().map(|job| format!("job {}", job.name)));
        let (notifiers, pinging) = state.destinations_of_secret(&name);
        let users = users.chain(notifiers.iter().map(|name| format!("notifier {name}")));
        let users = users.chain(state.settings_with_secret(&name).map(|key| format!("the setting {key}")));
        let mut users: Vec<String> = users.chain(pinging.iter().map(|name| format!("the ping of job {name}"))).collect_vec();
        if users.is_empty() {
            let commands = vec![Command::RemoveSecret { name: name.clone(), at: clock::now() }];
            return Ok(Decision::Propose { commands, response: () });
        }
        if users.len() > USERS_NAMED_MAX {
            let more = users.split_off(USERS_NAMED_MAX).len();
            users.push(format!("{more} more"));
        }
        Err(ProblemResponse::conflict(format!("the secret {name} is in use"))
            .because(format!("it is named by {}", users.join(", ")))
            .remedy("remove it from these definitions first, and wait until their new versions are up"))
    };
    api.decide_exclusively(caller, decide).await?;
    Ok(list(api))
}

/// Decodes the body of `PUT`. The parser's message is left out, because it can quote the value.
pub(super) fn read_value(body: &[u8]) -> Result<Vec<u8>, ProblemResponse> {
    let form = r#"must be {"value": TEXT}, {"base64": TEXT} or {"version": NUMBER}"#;
    let request: SecretValue = parse(body).map_err(|_| invalid("/", form.to_owned()))?;
    request.into_bytes().map_err(|(path, message)| invalid(path, message))
}

/// Adds to an explanation that the tasks of its subject cannot get a secret, unless the task has reported that itself.
pub(super) fn explain_missing_key(api: &Api, why: &mut Why) {
    let error = api.read(|state| {
        let name = why.subject.name.as_str();
        let options = match why.subject.kind {
            SubjectKind::App => &state.apps.get(name)?.app.options,
            SubjectKind::Job => &*state.jobs.get(name)?.job.options,
            _ => return None,
        };
        let is_locked = |secret: &&SecretRef| state.sealed_value(secret).is_some_and(|value| !api.secret_keys.has(&value.key));
        options.secrets().find(is_locked).map(|secret| OpenError::NoKey(secret.name.clone()).to_string())
    });
    if let Some(error) = error.filter(|error| !why.summary.contains(error.as_str())) {
        why.summary = format!("{}; no new task can start, because {error}", why.summary);
    }
}

/// The secret that a path names.
fn writable_name(api: &Api, caller: &Caller, path: &str) -> Result<SecretName, ProblemResponse> {
    let name = SecretName::resolve(path, &GroupId::root()).map_err(|error| invalid("name", error.0))?;
    check_writable(api, caller, &name).map(|()| name)
}

/// The access is checked here and not only for the commands, because a response without a change reveals that a guessed value is the
/// current one.
fn check_writable(api: &Api, caller: &Caller, name: &SecretName) -> Result<(), ProblemResponse> {
    let write = [Command::RemoveSecret { name: name.clone(), at: clock::now() }];
    api.check_access(caller, &write)?;
    Ok(api.read(|state| ProposeError::check_cluster_version(state, &write))?)
}

/// The value of a version that the state still has.
async fn kept_value(api: &Api, secret: &SecretRef) -> Result<Vec<u8>, ProblemResponse> {
    let ((_, state), SecretRef { name, version }) = (api.consensus.copy(), secret);
    if !state.secrets.contains_key(name) {
        return Err(ProblemResponse::not_found(format!("secret {name}")).remedy("drover secrets list"));
    }
    let cannot = || ProblemResponse::conflict(format!("the secret {name} cannot return to version {version}"));
    let sealed =
        state.sealed_value(secret).ok_or_else(|| cannot().because("the masters only keep the value before the current one"))?;
    api.secret_keys.look_for(&sealed.key).await;
    api.secret_keys.open(&state, secret).map_err(|error| match error {
        OpenError::NoKey(_) => cannot().because("no master that responds has the key of that value").remedy(RESTORE_KEY),
        OpenError::Gone(_) | OpenError::Corrupt(_) => cannot().because("that value is corrupt"),
    })
}

/// Gives a secret a value, unless it exists and its current one `is_kept`.
async fn put(
    api: &Api,
    caller: &Caller,
    name: &SecretName,
    value: &[u8],
    is_kept: &(dyn Fn(&ClusterState, &SecretRef) -> bool + Sync),
) -> Result<SecretChange, ProblemResponse> {
    let unchanged = |state: &ClusterState| {
        let record = state.secrets.get(name)?;
        let change = is_kept(state, &SecretRef { name: name.clone(), version: record.version }).then(|| SecretChange {
            api_version: ApiVersion,
            secret: SecretItem {
                version: record.version,
                changed_at: record.changed_at.into(),
                readable: record.current().is_some_and(|value| api.secret_keys.has(&value.key)),
                ..new_item(state, name)
            },
            change: SecretOutcome::Unchanged,
            deployment: None,
            version: None,
            warnings: Vec::new(),
        })?;
        let warning = (!change.secret.readable).then(|| OpenError::NoKey(name.clone()).to_string());
        Some(SecretChange { warnings: warning.into_iter().collect_vec(), ..change })
    };
    if let Some(response) = unchanged(&api.consensus.copy().1) {
        return Ok(response);
    }
    let key = PreparedKey::get(api).await?;
    let decide = |state: &ClusterState| {
        if let Some(response) = unchanged(state) {
            return Ok(Decision::Respond(response));
        }
        plan(state, name, value, &key)
    };
    Ok(api.decide_exclusively(caller, decide).await?)
}

fn plan(
    state: &ClusterState,
    name: &SecretName,
    value: &[u8],
    key: &PreparedKey,
) -> Result<Decision<SecretChange>, ProblemResponse> {
    let about_key = key.check(state)?;
    let secret = new_item(state, name);
    let (sealed, now) = (seal(&key.key, name.as_str(), secret.version, value), clock::now());
    let planned = secret_change::plan(state, name, sealed, DeploymentId::new(clock::new_id()), now);
    let secret_change::Plan { commands, apps } = planned.map_err(|error| match error {
        secret_change::Error::TooMany => ProblemResponse::limit(StatusCode::FORBIDDEN, error.to_string()).remedy("delete some"),
        secret_change::Error::Binary(_) => invalid("/value", error.to_string()),
        secret_change::Error::Rejected(rejection) => ProposeError::Rejected(rejection).into(),
        secret_change::Error::Apps(error) => ProblemResponse::conflict(error.to_string()),
    })?;
    let replaced = apps.deployment.apps().into_iter().flat_map(|app| state.deployments_of(app)).map(|other| &other.id);
    let mut warnings: Vec<String> =
        replaced.map(|id| format!("deployment {id} is cancelled; the new one continues it")).collect_vec();
    warnings.sort();
    warnings.dedup();
    warnings.extend(about_key);
    let rolls = !apps.changes.is_empty();
    let response = SecretChange {
        api_version: ApiVersion,
        secret: SecretItem { changed_at: now.into(), ..secret },
        change: if state.secrets.contains_key(name) { SecretOutcome::Changed } else { SecretOutcome::Created },
        deployment: rolls.then(|| apps.deployment.id.to_string()),
        version: rolls.then(|| apps.deployment.version.to_string()),
        warnings,
    };
    Ok(Decision::Propose { commands, response })
}

/// A secret as it is with a new value.
fn new_item(state: &ClusterState, name: &SecretName) -> SecretItem {
    let (apps, jobs) = state.users_of_secret(name);
    SecretItem {
        name: name.to_string(),
        version: state.next_secret_version(name),
        changed_at: clock::now().into(),
        apps: apps.iter().map(|app| app.id.to_string()).collect_vec(),
        jobs: jobs.iter().map(|job| job.name.to_string()).collect_vec(),
        notifiers: state.destinations_of_secret(name).0.iter().map(ToString::to_string).collect_vec(),
        readable: true,
    }
}

fn invalid(path: &str, message: String) -> ProblemResponse {
    ProblemResponse::invalid(vec![ValidationError { path: path.to_owned(), message }])
}
