//! `POST /drover/v1/roles`: changes the weights and quotas of several roles together. The response to a request with errors contains all of
//! them.
//!
//! The leader sets the weights in its configuration again whenever they are different, so requests cannot change those.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{RoleRequest, RolesRequest, ValidationError};
use drover_core::model::ids::Role;
use drover_core::model::time::Timestamp;
use drover_core::requests::role_change::{self, CHANGES_MAX, RoleChange, RoleChangeError};
use drover_core::state::{ClusterState, Command};
use std::collections::BTreeMap;

pub(super) async fn change(api: &Api, caller: &Caller, body: &[u8]) -> Result<(), ProblemResponse> {
    let request = read(body)?;
    let plan = |state: &ClusterState| plan(state, &request, &api.config.weights_milli, clock::now());
    Ok(api.change_roles(caller, plan).await?)
}

fn read(body: &[u8]) -> Result<RolesRequest, ProblemResponse> {
    let request: RolesRequest = parse(body)?;
    if request.roles.len() > CHANGES_MAX {
        let message = format!("must have at most {CHANGES_MAX} roles: use several requests");
        return Err(ProblemResponse::invalid(vec![ValidationError { path: "/roles".into(), message }]));
    }
    Ok(request)
}

/// For the fuzzer: plans a request on a given state.
pub(super) fn plan_on(state: &ClusterState, body: &[u8], now: Timestamp) -> Result<Vec<Command>, ProblemResponse> {
    plan(state, &read(body)?, &BTreeMap::new(), now)
}

/// `configured_milli`: the weights in the leader's configuration.
fn plan(
    state: &ClusterState,
    request: &RolesRequest,
    configured_milli: &BTreeMap<Role, u64>,
    now: Timestamp,
) -> Result<Vec<Command>, ProblemResponse> {
    let mut errors: Vec<ValidationError> = Vec::new();
    let mut changes: Vec<(usize, RoleChange)> = Vec::new();
    for (index, role) in request.roles.iter().enumerate() {
        match role.read(|role| role_change::quota(state, role)) {
            Ok(change) => changes.push((index, change)),
            Err(own) => errors.extend(own.into_iter().map(|error| at(index, &error.path, error.message))),
        }
    }
    let (indexes, changes): (Vec<usize>, Vec<RoleChange>) = changes.into_iter().unzip();
    let others = match role_change::plan(state, &changes, configured_milli, request.force, now) {
        Ok(commands) if errors.is_empty() => return Ok(commands),
        Ok(_) => Vec::new(),
        Err(others) => others,
    };
    let can_be_forced = errors.is_empty() && others.iter().all(|error| error.can_be_forced);
    let to_api = |error: RoleChangeError| at(indexes[error.index], &RoleRequest::path_of(error.field), error.why);
    errors.extend(others.into_iter().map(to_api));
    if !can_be_forced {
        return Err(ProblemResponse::invalid(errors));
    }
    let mut conflict = ProblemResponse::conflict("the quotas do not fit the cluster").remedy("the same with --force");
    conflict.problem.validation_errors = errors;
    Err(conflict)
}

/// An error in one of the requested changes.
fn at(index: usize, path: &str, message: String) -> ValidationError {
    ValidationError { path: format!("/roles/{index}{path}").trim_end_matches('/').to_owned(), message }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::StatusCode;
    use serde_json::{Value, json};

    fn plan_json(request: Value) -> Result<Vec<Command>, ProblemResponse> {
        let state = ClusterState::at_newest_version();
        plan_on(&state, request.to_string().as_bytes(), Timestamp(1))
    }

    #[test]
    fn all_errors_are_reported_with_their_paths_and_nothing_is_proposed() {
        let roles = json!([
            { "role": "a", "weight": 2 },
            { "role": "b" },
            { "role": "c", "limit": { "mem": 1 } },
            { "role": "d", "guarantee": { "cpus": 2 }, "limit": { "cpus": 1 } },
            { "role": "a/x", "limit": { "cpus": 1 } },
        ]);
        let problem = plan_json(json!({ "roles": roles })).unwrap_err();
        let paths: Vec<&str> = problem.problem.validation_errors.iter().map(|error| error.path.as_str()).collect();
        let expected = ["/roles/1", "/roles/2/limit/mem", "/roles/3/limit/cpus", "/roles/3/guarantee/cpus", "/roles/4/role"];
        assert_eq!((problem.status, paths), (StatusCode::UNPROCESSABLE_ENTITY, expected.to_vec()));
    }

    #[test]
    fn guarantees_that_exceed_the_cluster_are_a_conflict_until_they_are_forced() {
        let request = |force: bool| json!({ "roles": [{ "role": "a", "guarantee": { "cpus": 2 } }], "force": force });
        let problem = plan_json(request(false)).unwrap_err();
        assert_eq!((problem.status, problem.problem.remedy.as_deref()), (StatusCode::CONFLICT, Some("the same with --force")));
        assert_eq!(plan_json(request(true)).unwrap().len(), 1);
    }
}
