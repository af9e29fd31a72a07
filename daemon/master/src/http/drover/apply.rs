//! `POST /drover/v1/apply`: makes apps, jobs and notifiers match the definitions in a client's files. This module reads the request and writes the
//! response; [`definition_change`] plans the change, which is applied wholly or not at all.
//!
//! With `If-Match`, nothing changes unless each app and job has one of the given versions; with `If-None-Match: *`, unless all are new.

mod backup_warnings;
mod changes;
mod definitions;
mod errors;
mod failover_warnings;
mod job_warnings;
mod network_warnings;
mod notifier_warnings;
mod partial;
mod port_warnings;
pub(super) mod rehearsed;
#[cfg(test)]
mod tests;

use super::secrets::{PreparedKey, Values};
use super::writable_files;
use crate::clock;
use crate::config::Limits;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::decision::Decision;
use crate::http::preconditions::Preconditions;
use crate::http::problem::{ProblemResponse, parse};
pub(super) use changes::without_unchanged;
use definitions::{Definitions, id_of, name_of};
use drover_api::drover::{Applied, ApplyRequest, code};
use drover_consensus::ProposeError;
use drover_core::model::cluster::secret::SealedValue;
use drover_core::model::ids::{DeploymentId, SecretName};
use drover_core::model::time::Timestamp;
use drover_core::requests::ambiguous_paths;
use drover_core::requests::definition_change::{self, fits::Fits};
use drover_core::state::{ClusterState, Command};
use hyper::StatusCode;
use itertools::Itertools;
use partial::EarlierAttempts;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// After a longer wait for other writes, the definitions are read again: the change is planned for the time when they were read.
const DEFINITIONS_AGE_MAX: Duration = Duration::from_secs(1);

/// A [plan](definition_change::Plan) with its response.
#[derive(Debug)]
pub(super) struct ApplyPlan {
    pub(super) commands: Vec<Command>,
    pub(super) response: Applied,
    pub(super) fits: Fits,
    owner_scope: Option<Command>,
}

pub(super) async fn apply(
    api: &Api,
    caller: &Caller,
    preconditions: &Preconditions,
    body: &[u8],
) -> Result<Applied, ProblemResponse> {
    let mut request: ApplyRequest = parse(body)?;
    // An edit of jobs that the client has read is no copy of them. Without apps and secrets, there is no deployment to force.
    request.force |=
        preconditions.name_versions() && request.apps.is_empty() && request.secrets.is_empty() && request.owner.is_none();
    let mut warnings = Vec::new();
    if request.dry_run || writable_files::are_in(&request) {
        let (_, state) = api.consensus.copy();
        let ApplyPlan { commands, mut response, .. } = preview(api, caller, &request, preconditions, &state)?;
        warnings = writable_files::check(api, &state, &request, (&commands, &response), !request.dry_run).await?;
        if request.dry_run {
            response.warnings.extend(warnings);
            return Ok(response);
        }
    }
    let limits = api.config.limits;
    let values = Values::read(&request.secrets, Some((api, caller)))?;
    let mut earlier = EarlierAttempts::default();
    // Reading takes long, and an invalid request must not hold up other writes.
    let mut read = Some(api.read(|state| {
        let definitions = Definitions::read(&request, state, limits, clock::now())?;
        if !definitions.errors.is_empty() {
            check_preconditions(&request, state, preconditions, &earlier)?;
            plan(&request, &definitions, &values.seal_new(state, Some(&api.secret_keys), None), state, limits, new_id())?;
        }
        Ok::<_, ProblemResponse>((definitions, Instant::now()))
    })?);
    let key = if request.secrets.is_empty() { None } else { Some(PreparedKey::get(api).await?) };
    let decide = |state: &ClusterState| {
        let definitions = match read.take() {
            Some((definitions, at)) if at.elapsed() < DEFINITIONS_AGE_MAX && definitions.are_current(state) => definitions,
            _ => Definitions::read(&request, state, limits, clock::now())?,
        };
        check_preconditions(&request, state, preconditions, &earlier)?;
        let secrets = values.seal_new(state, Some(&api.secret_keys), key.as_ref().map(|prepared| &prepared.key));
        let ApplyPlan { commands, mut response, owner_scope, .. } =
            plan(&request, &definitions, &secrets, state, limits, new_id())?;
        if let Some(key) = key.as_ref().filter(|_| !secrets.is_empty()) {
            response.warnings.extend(key.check(state)?);
        }
        api.check_access(caller, owner_scope.as_slice())?;
        let response = earlier.complete(response);
        if commands.is_empty() {
            return Ok(Decision::Respond(response));
        }
        if commands.len() > 1 {
            // The next attempt must not take what this one has applied for changes by others, or for newer files of the owner.
            earlier.add(&commands, &response);
            request.waited_ms = None;
        }
        Ok::<_, ProblemResponse>(Decision::Propose { commands, response })
    };
    let mut applied = api.decide_exclusively(caller, decide).await?;
    applied.warnings.extend(warnings);
    Ok(applied)
}

/// Plans a request and makes all checks of its proposal, but proposes nothing.
pub(super) fn preview(
    api: &Api,
    caller: &Caller,
    request: &ApplyRequest,
    preconditions: &Preconditions,
    state: &ClusterState,
) -> Result<ApplyPlan, ProblemResponse> {
    let limits = api.config.limits;
    let definitions = Definitions::read(request, state, limits, clock::now())?;
    check_preconditions(request, state, preconditions, &EarlierAttempts::default())?;
    let secrets = Values::read(&request.secrets, Some((api, caller)))?.seal_new(state, Some(&api.secret_keys), None);
    let plan = plan(request, &definitions, &secrets, state, limits, new_id())?;
    api.check_access(caller, plan.owner_scope.as_slice())?;
    api.check_access(caller, &plan.commands)?;
    ambiguous_paths::check(state, &plan.commands).map_err(ProposeError::from)?;
    api.check_state_size(&plan.commands)?;
    Ok(plan)
}

/// For the fuzzer and tests: plans the request in `body`.
pub(super) fn plan_on(state: &ClusterState, body: &[u8], now: Timestamp) -> Result<ApplyPlan, ProblemResponse> {
    let (request, limits): (ApplyRequest, _) = (parse(body)?, Limits::default());
    let secrets = Values::read(&request.secrets, None)?.seal_new(state, None, None);
    plan(
        &request,
        &Definitions::read(&request, state, limits, now)?,
        &secrets,
        state,
        limits,
        DeploymentId::new(format!("d{}", now.0)),
    )
}

fn new_id() -> DeploymentId {
    DeploymentId::new(clock::new_id())
}

/// Plans the valid definitions even if others have errors, to report all errors together.
fn plan(
    request: &ApplyRequest,
    definitions: &Definitions,
    secrets: &BTreeMap<SecretName, SealedValue>,
    state: &ClusterState,
    limits: Limits,
    new_id: DeploymentId,
) -> Result<ApplyPlan, ProblemResponse> {
    let invalid = [definitions.errors.clone(), definitions.check_hashes(request, state)].concat();
    let mut plan = match definition_change::plan(state, &definitions.valid, secrets, limits.of_apps(), limits.jobs, new_id) {
        Ok(plan) if invalid.is_empty() => plan,
        planned => return Err(errors::problem(request, invalid, planned.err().unwrap_or_default())),
    };
    plan.commands = plan.commands.into_iter().map(|command| definitions.contents.add_to(command, state)).collect_vec();
    request.rehearsal.iter().try_for_each(|id| rehearsed::check(state, id, &plan.commands))?;
    // `POST /plan` proposes nothing, but must report this error, too.
    ProposeError::check_cluster_version(state, &plan.commands)?;
    plan.warnings.extend(job_warnings::of(state, &plan.commands));
    plan.warnings.extend(network_warnings::of(state, &plan.commands));
    plan.warnings.extend(failover_warnings::of(state, &plan.commands));
    plan.warnings.extend(port_warnings::of(state, &plan.commands));
    plan.warnings.extend(backup_warnings::of(state, &plan.commands));
    plan.warnings.extend(notifier_warnings::of(state, &definitions.valid, &plan.commands));
    plan.warnings.extend(request.doubts());
    let response = changes::response(state, definitions, &plan);
    Ok(ApplyPlan { commands: plan.commands, response, fits: plan.fits, owner_scope: plan.owner_scope })
}

/// Checks `If-Match` and `If-None-Match` for each app and job that this request has not written itself.
fn check_preconditions(
    request: &ApplyRequest,
    state: &ClusterState,
    preconditions: &Preconditions,
    earlier: &EarlierAttempts,
) -> Result<(), ProblemResponse> {
    let apps = request.apps.iter().filter_map(id_of);
    let apps = apps.map(|id| (id.to_string(), state.apps.get(&id).map(|record| record.app.version)));
    let jobs = request.jobs.iter().filter_map(name_of);
    let jobs = jobs.map(|name| (name.to_string(), state.jobs.get(&name).map(|entry| entry.job.changed_at)));
    let is_own = |name: &str, version: Option<Timestamp>| version.is_some_and(|version| earlier.has_written(name, version));
    let changed = apps.chain(jobs).filter(|(name, version)| !preconditions.allow(*version) && !is_own(name, *version));
    let changed: Vec<String> = changed
        .map(|(name, version)| match version {
            Some(version) => format!("{name} is now of version {version}"),
            None => format!("{name} does not exist"),
        })
        .collect_vec();
    if changed.is_empty() {
        return Ok(());
    }
    Err(ProblemResponse::new(StatusCode::PRECONDITION_FAILED, code::CONFLICT, changed.join(", "))
        .because("the change was made for another version, or for something new")
        .remedy("read it again, and change what is there now"))
}
