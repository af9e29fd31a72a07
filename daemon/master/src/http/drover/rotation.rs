//! `/drover/v1/rotation`. [`crate::work::rotation`] does the work.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use crate::new_cluster::permanent_tokens;
use crate::node_certificates::command;
use crate::views::rotation::{is_locked_out, status};
use drover_api::drover::{ApiVersion, RecoveryKeyRequest, RotationRequest, RotationStatus, UnsavedKey, ValidationError, code};
use drover_consensus::{MembershipError, ProposeError};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::rotation::KeyChange;
use drover_core::model::ids::AgentId;
use drover_core::state::Command;
use drover_pki::own_agent::is_agent_of;
use drover_pki::secrets::{AuthorityKey, Secret};
use hyper::StatusCode;
use itertools::Itertools;
use std::sync::Arc;
use std::time::Duration;

/// How long a request waits for the keys of machines that have just joined, or whose cluster has just got its version.
const PINS_TIMEOUT: Duration = Duration::from_secs(8);

pub(super) async fn rotate(api: &Arc<Api>, caller: &Caller, body: &[u8]) -> Result<RotationStatus, ProblemResponse> {
    let (request, given) = read_request(body)?;
    ProposeError::require(api.read(|state| state.version), Feature::Rotations)?;
    let left_behind = left_behind(api, "").await;
    if !left_behind.is_empty() && !request.force {
        return Err(ProblemResponse::conflict(format!("a rotation would lock out {}", left_behind.iter().take(20).join(", ")))
            .because("they have not connected since an upgrade or a recovery of the cluster, or have missed five rotations")
            .remedy(
                "start or upgrade drover there, or remove them; after the same command with --force they must join again",
            ));
    }
    let tokens = given.iter().flat_map(permanent_tokens).collect();
    let key = given.map_or_else(AuthorityKey::generate, Ok).map_err(|error| ProblemResponse::internal(error.to_string()))?;
    let (rotations, by) = (Arc::clone(&api.rotations), caller.name.clone());
    // It must not end with its client.
    let replaced = tokio::spawn(async move { rotations.replace(key, request.recovery_key, Some(&by), tokens).await }).await;
    replaced
        .map_err(|error| ProblemResponse::internal(error.to_string()))?
        .map_err(|why| ProblemResponse::conflict("the keys were not replaced").because(why))?;
    Ok(status(api))
}

/// The request, and the key of its authority.
pub(super) fn read_request(body: &[u8]) -> Result<(RotationRequest, Option<AuthorityKey>), ProblemResponse> {
    let request: RotationRequest = if body.is_empty() { RotationRequest::default() } else { parse(body)? };
    match request.authority.as_ref().map(|text| Secret::parse(text.as_bytes())) {
        None => Ok((request, None)),
        Some(Secret::Authority(key)) => Ok((request, Some(*key))),
        Some(_) => {
            let message = "must be the content of the file `authority` of `drover cluster secrets`".to_owned();
            Err(ProblemResponse::invalid(vec![ValidationError { path: "/authority".to_owned(), message }]))
        }
    }
}

/// One command removes the machine and makes a rotation due. Whoever leads then completes both, so a compromised leader makes no key.
pub(super) async fn remove_compromised(
    api: &Api,
    caller: &Caller,
    name: &str,
    force: bool,
) -> Result<RotationStatus, ProblemResponse> {
    ProposeError::require(api.read(|state| state.version), Feature::Rotations)?;
    let name = api.read(|state| state.agents.get(&AgentId::new(name)).map_or(name, |agent| &agent.info.host).to_owned());
    // The status names those that stay without a pin. They must not keep a thief in.
    left_behind(api, &name).await;
    let member = api.consensus.members().into_iter().find(|member| member.name.eq_ignore_ascii_case(&name));
    let name = member.map_or(name, |member| member.name);
    let master = match api.consensus.check_removal(&name) {
        Ok((id, _)) => Some(id),
        Err(MembershipError::Unknown(_)) => None,
        Err(error) => {
            let error = format!("master {name} cannot be removed: {error}");
            return Err(ProblemResponse::new(StatusCode::CONFLICT, code::MAJORITY, error).remedy("drover masters list"));
        }
    };
    let (_, state) = api.consensus.copy();
    let of_master = state.agents.keys().filter(|agent| master.is_some_and(|id| is_agent_of(agent.as_str(), id)));
    let agents = state.agents_named(&name).map(|agent| &agent.info.id).chain(of_master).unique().cloned().collect_vec();
    let could_be_name = name.len() <= 253 && name.bytes().all(|byte| byte.is_ascii_graphic());
    if master.is_some() {
        api.secret_keys.spread_before_removal(&name).await;
    } else if agents.is_empty() && !(force && could_be_name) {
        return Err(ProblemResponse::not_found(format!("node or master {name}"))
            .remedy("drover nodes list   # or, if it is removed already: the same command with --force"));
    }
    // Its master may have been removed as lost, and the state does not have the names of those.
    let was_master = master.is_some() || agents.is_empty() || state.removed.keys().any(|id| id.parse::<u64>().is_ok());
    let at = clock::now();
    let mut commands = vec![command(KeyChange::ExposeMachine { machine: name.clone(), was_master })];
    commands.extend(agents.into_iter().map(|agent| Command::RemoveAgent { agent, at }));
    commands.extend(master.map(|id| Command::RevokeNode { id: id.to_string(), master: Some(name), at }));
    api.propose(caller, Command::Atomic(commands)).await?;
    Ok(status(api))
}

pub(super) async fn take_recovery_key(api: &Api, caller: &Caller, body: &[u8]) -> Result<UnsavedKey, ProblemResponse> {
    let RecoveryKeyRequest { saved } = if body.is_empty() { RecoveryKeyRequest::default() } else { parse(body)? };
    if let Some(id) = saved {
        api.propose(caller, command(KeyChange::ConfirmKey { id: id.clone() })).await?;
        return Ok(UnsavedKey { api_version: ApiVersion, id, key: None });
    }
    let (_, state) = api.consensus.copy();
    if !state.rotation.has_unsaved_key {
        return Err(ProblemResponse::not_found("recovery key that has not been shown")
            .remedy("drover cluster rotate --save-key NEW_FILE   # makes a new one"));
    }
    let key = api.backups.vault(&state).map_err(ProblemResponse::conflict)?.key;
    Ok(UnsavedKey { api_version: ApiVersion, id: key.id().to_owned(), key: Some(key.to_text()) })
}

/// The machines, other than `except`, that a rotation would still lock out after [`PINS_TIMEOUT`].
async fn left_behind(api: &Api, except: &str) -> Vec<String> {
    let (deadline, mut applied) = (tokio::time::Instant::now() + PINS_TIMEOUT, api.consensus.applied());
    loop {
        let (_, state) = api.consensus.copy();
        let masters = api.consensus.members().into_iter().map(|member| (member.id.to_string(), member.name));
        let agents = state.agents.iter().map(|(id, agent)| (id.to_string(), agent.info.host.clone()));
        let lacking =
            masters.chain(agents).filter(|(id, name)| name != except && is_locked_out(&state, id, state.rotation.number() + 1));
        let names = lacking.map(|(_, name)| name).sorted().dedup().collect_vec();
        if names.is_empty() || deadline <= tokio::time::Instant::now() {
            return names;
        }
        // The next look is the last after a timeout.
        _ = tokio::time::timeout_at(deadline, applied.changed()).await;
    }
}
