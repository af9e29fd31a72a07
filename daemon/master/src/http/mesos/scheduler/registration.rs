//! Registers frameworks: `SUBSCRIBE`, `UPDATE_FRAMEWORK` and `TEARDOWN`.
//!
//! ```text
//! SUBSCRIBE ─▶ passed to the scheduler ─▶ SubscribeFramework ─ applied ──▶ stream with SUBSCRIBED
//!                                                      └────── rejected ─▶ stream with ERROR
//! ```
//! The scheduler has to know the subscription first. Otherwise it would take the framework for disconnected.

use super::request::CallError;
use super::stream;
use crate::clock;
use crate::frameworks::SubscribeError;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::dialect::Dialect;
use crate::http::problem::propose_error_status;
use crate::http::response::empty;
use drover_consensus::ProposeError;
use drover_core::leader::frameworks::FrameworkCall;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::frameworks::framework::{Framework, FrameworkInfo};
use drover_core::model::ids::{FrameworkId, Role};
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command, Rejection};
use drover_mesos::messages::call::Subscribe;
use drover_mesos::{Encoding, convert};
use drover_transport::client::Body;
use hyper::{Response, StatusCode};
use std::collections::BTreeSet;
use std::sync::Arc;
use tracing::Instrument;

/// Maximum length of the part of an id that comes from the name of the framework.
const NAME_MAX: usize = 32;

/// Number of random hex digits in the id of a framework.
const RANDOM_DIGITS: usize = 12;

/// What a framework registers.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Registration {
    id: FrameworkId,
    info: FrameworkInfo,
    suppressed: BTreeSet<Role>,
}

impl Registration {
    /// Reads what a framework has sent. `unique`: at least [`RANDOM_DIGITS`] hex digits for the id of a new one.
    ///
    /// # Errors
    /// The text of the `ERROR` event.
    pub(super) fn read(state: &ClusterState, subscribe: &Subscribe, unique: &str) -> Result<Self, String> {
        let (mut info, suppressed) = read_info(subscribe)?;
        let id = match subscribe.framework_info.id.as_ref().filter(|id| !id.value.is_empty()) {
            Some(id) => FrameworkId::new(id.value.as_str()),
            None => new_id(&info.name, unique),
        };
        if state.removed_frameworks.contains(&id) {
            return Err("Framework has been removed".to_owned());
        }
        if let Some(known) = state.frameworks.get(&id) {
            if known.info.principal != info.principal {
                return Err("the principal of a framework cannot be changed".to_owned());
            }
            // As in Mesos, changes of these have no effect.
            info.user.clone_from(&known.info.user);
            info.checkpoint = known.info.checkpoint;
        }
        Ok(Self { id, info, suppressed })
    }
}

/// What a framework sends about itself, and the roles for which it wants no offers.
fn read_info(subscribe: &Subscribe) -> Result<(FrameworkInfo, BTreeSet<Role>), String> {
    let info = convert::framework_info(&subscribe.framework_info)?;
    let suppressed: BTreeSet<Role> = subscribe.suppressed_roles.iter().map(|role| Role::new(role.as_str())).collect();
    let unknown = suppressed.difference(&info.roles).next();
    match unknown {
        Some(other) => Err(format!("suppressed_roles contains {other}, which is not a role of the framework")),
        None => Ok((info, suppressed)),
    }
}

/// The id of a new framework: the plain characters of its name, and random digits.
fn new_id(name: &str, unique: &str) -> FrameworkId {
    let is_plain = |c: &char| c.is_ascii_alphanumeric() || "_.-".contains(*c);
    let name: String = name.chars().filter(is_plain).take(NAME_MAX).collect();
    let digits: String = unique.chars().filter(char::is_ascii_hexdigit).take(RANDOM_DIGITS).collect();
    FrameworkId::new(format!("{}-{digits}", if name.is_empty() { "framework" } else { name.as_str() }))
}

/// What makes room for a framework: nothing if there are fewer than `max`, otherwise the removal of the one that has been disconnected for
/// longest and has no tasks. Some frameworks forget their id whenever they restart, and would register without end.
///
/// # Errors
/// All of them are connected or have tasks.
fn make_room(state: &ClusterState, id: &FrameworkId, max: usize, at: Timestamp) -> Result<Option<Command>, SubscribeError> {
    if state.frameworks.len() < max || state.frameworks.contains_key(id) {
        return Ok(None);
    }
    let disconnected = state.frameworks.values().filter_map(|framework| Some((framework.disconnected?.since, &framework.id)));
    let unused = disconnected.filter(|(_, id)| state.tasks_of_framework(id).next().is_none());
    let (since, id) = unused.min().ok_or(SubscribeError::LimitReached)?;
    Ok(Some(Command::RemoveFramework { id: id.clone(), disconnected_since: Some(since), at }))
}

/// Handles `SUBSCRIBE`. Returns the stream.
pub(super) async fn subscribe(
    api: &Arc<Api>,
    caller: &Caller,
    subscribe: &Subscribe,
    encoding: Encoding,
) -> Result<Response<Body>, CallError> {
    let version = api.consensus.read(|state| state.version);
    ProposeError::require(version, Feature::Frameworks).map_err(|error| CallError::unavailable(error.to_string()))?;
    let permit = Arc::clone(&api.frameworks.proposals).acquire_owned().await.expect("the semaphore is never closed");
    let registration = match api.read(|state| Registration::read(state, subscribe, &clock::new_id())) {
        Ok(registration) => registration,
        Err(message) => return Ok(stream::failed(api, encoding, &message)),
    };
    let (api, caller) = (Arc::clone(api), caller.clone());
    // A task of its own, because a subscription that was registered also has to end if the client disconnects before it gets the stream.
    let registered = async move {
        let response = register(&api, &caller, registration, encoding).await;
        drop(permit);
        response
    };
    let registered = tokio::spawn(registered.in_current_span()).await;
    registered.unwrap_or_else(|_| Err(CallError::unavailable("this master is stopping")))
}

async fn register(
    api: &Arc<Api>,
    caller: &Caller,
    Registration { id, info, suppressed }: Registration,
    encoding: Encoding,
) -> Result<Response<Body>, CallError> {
    let info = Box::new(info);
    let command = |at| Command::SubscribeFramework { id: id.clone(), info: info.clone(), at };
    // Before anything has an effect: a subscription ends the earlier one of its framework.
    if let Err(error) = api.check_access(caller, &[command(clock::now())]) {
        return not_registered(api, encoding, &error);
    }
    let shares = &api.subscription_shares;
    let is_failover = api.frameworks.subscription(&id).is_some();
    let Some(share) = (if is_failover { shares.try_replace(caller, 1) } else { shares.try_take(caller, 1) }) else {
        let message = format!("this token has three quarters of {} subscriptions already", api.config.limits.frameworks);
        return Ok(Dialect::Mesos.limit_reached("frameworks", &message));
    };
    let limit_reached = || {
        let message = format!("{} frameworks are registered already", api.config.limits.frameworks);
        Ok(Dialect::Mesos.limit_reached("frameworks", &message))
    };
    let removed = match api.read(|state| make_room(state, &id, api.config.limits.frameworks, clock::now())) {
        Ok(None) => Ok(0),
        Ok(Some(removal)) => api.propose(caller, removal).await,
        Err(_) => return limit_reached(),
    };
    match removed {
        Ok(_) | Err(ProposeError::Rejected(Rejection::NotFound(_))) => {}
        // The framework has subscribed again in the meantime.
        Err(ProposeError::Rejected(_)) => return limit_reached(),
        Err(error) => return not_registered(api, encoding, &error),
    }
    let subscription = match api.frameworks.subscribe(&id, suppressed, clock::new_id()).await {
        Ok(subscription) => subscription,
        Err(SubscribeError::NotLeading) => {
            return Err(CallError::unavailable("this master does not lead yet, or not any more"));
        }
        Err(SubscribeError::LimitReached) => return limit_reached(),
    };
    subscription.scheduled().await;
    match api.propose(caller, command(clock::now())).await {
        Ok(_) => Ok(stream::open(api, subscription, encoding, share)),
        Err(error) => {
            api.frameworks.unsubscribe(&subscription).await;
            not_registered(api, encoding, &error)
        }
    }
}

/// The response if a command was not applied that registers a framework or makes room for it.
fn not_registered(api: &Arc<Api>, encoding: Encoding, error: &ProposeError) -> Result<Response<Body>, CallError> {
    match error {
        // Another attempt would fail, too.
        ProposeError::Rejected(_) | ProposeError::Forbidden(_) | ProposeError::TooLarge { .. } => {
            Ok(stream::failed(api, encoding, &error.to_string()))
        }
        other => Err(CallError::unavailable(other.to_string())),
    }
}

/// Handles `UPDATE_FRAMEWORK`. Returns the calls for the scheduler: which roles are suppressed from now on.
pub(super) async fn update(
    api: &Api,
    caller: &Caller,
    framework: &Framework,
    update: &Subscribe,
) -> Result<(Response<Body>, Vec<FrameworkCall>), CallError> {
    let (info, suppressed) = read_info(update).map_err(CallError::bad_request)?;
    let known = &framework.info;
    let has_other_id = update.framework_info.id.as_ref().is_some_and(|id| id.value != framework.id.as_str());
    if has_other_id || (&info.principal, &info.user, info.checkpoint) != (&known.principal, &known.user, known.checkpoint) {
        return Err(CallError::bad_request("the id, principal, user and checkpoint of a framework cannot be changed"));
    }
    let wanted: BTreeSet<Role> = info.roles.difference(&suppressed).cloned().collect();
    let command = Command::SubscribeFramework { id: framework.id.clone(), info: Box::new(info), at: clock::now() };
    let proposed = api.propose(caller, command).await;
    proposed.map_err(|error| match error {
        ProposeError::Rejected(Rejection::NotFound(_)) => CallError::new(StatusCode::CONFLICT, error.to_string()),
        error => CallError::new(propose_error_status(&error), error.to_string()),
    })?;
    // Without roles, these calls would apply to all.
    let (framework, mut calls) = (&framework.id, Vec::new());
    if !suppressed.is_empty() {
        calls.push(FrameworkCall::Suppress { framework: framework.clone(), roles: suppressed });
    }
    if !wanted.is_empty() {
        calls.push(FrameworkCall::Revive { framework: framework.clone(), roles: wanted });
    }
    Ok((empty(StatusCode::OK), calls))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::Agents;
    use crate::cluster_listener::tests::{Machine, SETTINGS};
    use crate::config::MasterConfig;
    use crate::http::caller::AuthMethod;
    use drover_core::leader::LaunchQueue;
    use drover_core::model::cluster::principal::Grant;
    use drover_core::model::time::Millis;
    use http_body_util::BodyExt;
    use serde_json::{Value, json};
    use tokio::sync::watch;

    fn read(state: &ClusterState, changes: Value) -> Result<Registration, String> {
        let mut subscribe = json!({ "framework_info": { "user": "ann", "name": "My demo/1" } });
        changes.as_object().unwrap().iter().for_each(|(name, value)| subscribe["framework_info"][name] = value.clone());
        if let Some(suppressed) = subscribe["framework_info"].as_object_mut().unwrap().remove("suppressed_roles") {
            subscribe["suppressed_roles"] = suppressed;
        }
        Registration::read(state, &serde_json::from_value(subscribe).unwrap(), "0a1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d")
    }

    #[test]
    fn a_new_framework_gets_an_id_and_a_known_one_keeps_some_fields() {
        let mut state = ClusterState::at_newest_version();
        let new = read(&state, json!({ "checkpoint": true })).unwrap();
        assert_eq!(new.id.as_str(), "Mydemo1-0a1b2c3d4e5f");
        assert_eq!(new_id("δ", "0123456789abcdef").as_str(), "framework-0123456789ab");
        let subscribe = Command::SubscribeFramework { id: new.id.clone(), info: Box::new(new.info), at: Timestamp(0) };
        assert_eq!(state.apply(&subscribe).result, Ok(()));

        let id = json!({ "value": new.id.as_str() });
        let again = read(&state, json!({ "id": id, "user": "bob", "name": "other", "role": "r" })).unwrap();
        assert_eq!((&again.id, again.info.user.as_str(), again.info.checkpoint), (&new.id, "ann", true));
        assert_eq!((again.info.name.as_str(), again.info.roles), ("other", [Role::new("r")].into()));

        let remove = Command::RemoveFramework { id: new.id, disconnected_since: None, at: Timestamp(0) };
        let error = |state: &ClusterState, changes| read(state, changes).unwrap_err();
        assert!(error(&state, json!({ "id": id, "principal": "ci" })).contains("principal"));
        assert!(error(&state, json!({ "suppressed_roles": ["r"] })).contains("suppressed_roles contains r"));
        assert_eq!(state.apply(&remove).result, Ok(()));
        assert_eq!(error(&state, json!({ "id": id })), "Framework has been removed");
    }

    #[test]
    fn a_new_framework_replaces_the_one_that_has_been_disconnected_for_longest() {
        let mut state = ClusterState::at_newest_version();
        let room_for = |state: &ClusterState, id: &str| make_room(state, &FrameworkId::new(id), 2, Timestamp(9));
        for id in ["a", "b"] {
            assert_eq!(room_for(&state, "c"), Ok(None));
            let info = Box::new(read(&state, json!({})).unwrap().info);
            let subscribe = Command::SubscribeFramework { id: FrameworkId::new(id), info, at: Timestamp(0) };
            assert_eq!(state.apply(&subscribe).result, Ok(()));
        }
        assert_eq!((room_for(&state, "a"), room_for(&state, "c")), (Ok(None), Err(SubscribeError::LimitReached)));
        for (id, since) in [("a", Timestamp(2)), ("b", Timestamp(1))] {
            let disconnect = Command::DisconnectFramework { id: FrameworkId::new(id), remove_at: Timestamp(99), at: since };
            assert_eq!(state.apply(&disconnect).result, Ok(()));
        }
        let (id, disconnected_since) = (FrameworkId::new("b"), Some(Timestamp(1)));
        let removal = Command::RemoveFramework { id, disconnected_since, at: Timestamp(9) };
        assert_eq!(room_for(&state, "c"), Ok(Some(removal)));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_caller_who_may_not_subscribe_removes_no_other_framework() {
        let master = Machine::bootstrap("n1", SETTINGS).await;
        master.consensus().raise_version(None, None, Timestamp(0)).await.unwrap();
        let new = || read(&master.state(), json!({})).unwrap();
        let id = FrameworkId::new("unused");
        for command in [
            Command::SubscribeFramework { id: id.clone(), info: Box::new(new().info), at: Timestamp(0) },
            Command::DisconnectFramework { id, remove_at: Timestamp(99), at: Timestamp(1) },
        ] {
            master.consensus().propose(command).await.unwrap();
        }
        let mut config = MasterConfig::new("n1", master.data_dir.path().to_owned());
        config.limits.frameworks = 1;
        let agents = Arc::new(Agents::new(Millis(1000), 1 << 20, 10));
        let (_, launch_queue) = watch::channel(LaunchQueue::default());
        let api = Arc::new(Api::new(
            master.consensus().clone(),
            agents,
            launch_queue,
            Arc::new(config),
            master.credentials(),
            master.history(),
        ));
        let viewer = Caller { name: "ann".to_owned(), grant: Grant::Viewer, auth_method: AuthMethod::Anonymous };
        let response = register(&api, &viewer, new(), Encoding::Json).await.unwrap();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        let body = String::from_utf8_lossy(&body);
        assert!(body.contains("may not write"), "{body}");
        assert!(master.state().frameworks.contains_key("unused"));
    }
}
