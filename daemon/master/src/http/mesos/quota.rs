//! Changes of quotas and weights by clients of Mesos: `PUT /weights`, `POST /quota` and `DELETE /quota/<role>`, which also exist below
//! `/master`, and the calls `UPDATE_QUOTA` and `UPDATE_WEIGHTS` of the operator API.
//!
//! The responses have Mesos' status codes: 200 without a body, 400 with all errors, and 409 if `POST /quota` guarantees more than the cluster
//! has.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::decision::DecisionError;
use crate::http::dialect::Dialect;
use crate::http::problem::propose_error_status;
use crate::http::response::empty;
use drover_core::model::frameworks::quota::Quota;
use drover_core::model::ids::Role;
use drover_core::requests::role_change::{self, CHANGES_MAX, RoleChange, RoleChangeError};
use drover_core::state::{ClusterState, Command};
use drover_mesos::operator::{QuotaConfig, QuotaRequest, WeightInfo, role_field_name};
use drover_transport::client::Body;
use hyper::{Response, StatusCode};
use itertools::Itertools;

/// `PUT /weights`.
pub(super) async fn put_weights(api: &Api, caller: &Caller, body: &[u8]) -> Response<Body> {
    match WeightInfo::read_all(body) {
        Ok(weights) => update_weights(api, caller, &weights).await,
        Err(error) => bad_request(&error),
    }
}

/// `POST /quota`.
pub(super) async fn post(api: &Api, caller: &Caller, body: &[u8]) -> Response<Body> {
    match QuotaRequest::read(body) {
        Ok(request) => set(api, caller, &request).await,
        Err(error) => bad_request(&error),
    }
}

/// `UPDATE_WEIGHTS`, and `PUT /weights`.
pub(super) async fn update_weights(api: &Api, caller: &Caller, weights: &[WeightInfo]) -> Response<Body> {
    change(api, caller, weights.iter().map(WeightInfo::to_change), false, Requires::Nothing).await
}

/// `UPDATE_QUOTA`. Each quota replaces that of its role completely.
pub(super) async fn update_quota(api: &Api, caller: &Caller, quotas: &[QuotaConfig], force: bool) -> Response<Body> {
    change(api, caller, quotas.iter().map(QuotaConfig::to_change), force, Requires::Nothing).await
}

/// `SET_QUOTA`, and `POST /quota`: the role must not have a quota yet.
pub(super) async fn set(api: &Api, caller: &Caller, request: &QuotaRequest) -> Response<Body> {
    let quota = match request.to_config() {
        Ok(quota) => quota,
        Err(error) => return bad_request(&error),
    };
    change(api, caller, [quota.to_change()], request.force, Requires::NoQuota).await
}

/// `REMOVE_QUOTA`, and `DELETE /quota/<role>`.
pub(super) async fn remove(api: &Api, caller: &Caller, role: &str) -> Response<Body> {
    let change_of_role = RoleChange { role: Role::new(role), weight_milli: None, quota: Some(Quota::default()) };
    change(api, caller, [Ok(change_of_role)], false, Requires::Quota).await
}

/// What a request requires of its roles. It is checked on the state on which the change is planned, so of two simultaneous requests one
/// fails.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Requires {
    Nothing,
    Quota,
    NoQuota,
}

impl Requires {
    fn check(self, state: &ClusterState, role: &Role) -> Result<(), String> {
        match (self, state.roles.get(role).is_some_and(|record| record.quota.is_some())) {
            (Self::Quota, false) => Err(format!("role {role} has no quota")),
            (Self::NoQuota, true) => Err(format!("role {role} has a quota already: remove it first, or use UPDATE_QUOTA")),
            _ => Ok(()),
        }
    }
}

fn bad_request(error: &str) -> Response<Body> {
    Dialect::Mesos.error(StatusCode::BAD_REQUEST, error, "")
}

/// Makes all changes, or none.
async fn change(
    api: &Api,
    caller: &Caller,
    changes: impl IntoIterator<Item = Result<RoleChange, Vec<String>>>,
    force: bool,
    requires: Requires,
) -> Response<Body> {
    let (mut valid, mut errors) = (Vec::new(), Vec::new());
    for change in changes {
        match change {
            Ok(change) => valid.push(change),
            Err(own) => errors.extend(own),
        }
    }
    if valid.len() > CHANGES_MAX {
        errors.push(format!("the request has more than {CHANGES_MAX} roles"));
    }
    if !errors.is_empty() {
        return bad_request(&errors.join("; "));
    }
    let plan = |state: &ClusterState| -> Result<Vec<Command>, (StatusCode, String, &'static str)> {
        let checked = valid.iter().try_for_each(|change| requires.check(state, &change.role));
        checked.map_err(|why| (StatusCode::BAD_REQUEST, why, ""))?;
        role_change::plan(state, &valid, &api.config.weights_milli, force, clock::now()).map_err(|errors| {
            let text = |error: &RoleChangeError| {
                format!("{} of role {}: {}", role_field_name(error.field.clone()), valid[error.index].role, error.why)
            };
            let texts: Vec<String> = errors.iter().map(text).collect_vec();
            let can_be_forced = errors.iter().all(|error| error.can_be_forced);
            let status =
                if can_be_forced && requires == Requires::NoQuota { StatusCode::CONFLICT } else { StatusCode::BAD_REQUEST };
            (status, texts.join("; "), if can_be_forced { "use 'force' to set it in spite of that" } else { "" })
        })
    };
    match api.change_roles(caller, plan).await {
        Ok(()) => empty(StatusCode::OK),
        Err(DecisionError::Request((status, error, hint))) => Dialect::Mesos.error(status, &error, hint),
        Err(DecisionError::NoLeader) => Dialect::Mesos.no_leader(),
        Err(DecisionError::Propose(error)) => Dialect::Mesos.error(propose_error_status(&error), &error.to_string(), ""),
        Err(DecisionError::Contended) => {
            Dialect::Mesos.error(StatusCode::CONFLICT, "the roles are being changed by others all the time", "try again")
        }
    }
}
