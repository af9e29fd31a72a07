//! `/drover/v1/access`: principals, which have API tokens. The response to the creation of a principal contains the token; the state contains only
//! its hash.

use super::{creators, time_span};
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::{Caller, grant_for, role_of};
use crate::http::decision::Decision;
use crate::http::problem::{ProblemResponse, parse};
use crate::metrics;
use drover_api::drover::{
    AccessGrant, AccessList, AccessPrincipal, AccessRequest, AccessRole, ApiVersion, CreatedTokens, ValidationError,
};
use drover_consensus::ProposeError;
use drover_core::model::cluster::principal::{Grant, Principal};
use drover_core::model::ids::{GroupId, PrincipalName, Role};
use drover_core::model::time::Millis;
use drover_core::state::{ClusterState, Command, Rejection};
use hyper::StatusCode;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::sync::Arc;

/// How long a token is valid by default.
const LIFETIME_DEFAULT: Millis = Millis::from_secs(90 * 24 * 3600);

/// The maximum lifetime of a token: ten years.
const LIFETIME_MAX: Millis = Millis::from_secs(3660 * 24 * 3600);

/// Maximum number of resource roles of a token: as many as a framework has.
const RESOURCE_ROLES_MAX: usize = 100;

/// Maximum length of each, in bytes.
const RESOURCE_ROLE_BYTES_MAX: usize = 255;

pub(super) fn list(state: &ClusterState) -> AccessList {
    let principals = state.principals.iter().map(|(name, principal)| to_api(name, principal)).collect_vec();
    AccessList { api_version: ApiVersion, principals, created: Vec::new(), machines: Vec::new() }
}

pub(super) fn created(state: &ClusterState, name: &str) -> CreatedTokens {
    let created = creators::created_with(state, name, clock::now()).into_iter().map(|(token, _)| token).collect_vec();
    CreatedTokens { api_version: ApiVersion, created, machines: creators::joined_with(state, name) }
}

fn to_api(name: &PrincipalName, principal: &Principal) -> AccessPrincipal {
    AccessPrincipal {
        name: name.to_string(),
        role: role_of(&principal.grant),
        path: principal.grant.path().map(ToString::to_string),
        resource_roles: principal.grant.resource_roles().map(ToString::to_string).collect_vec(),
        exec: principal.grant.has_exec(),
        created_at: principal.created_at.into(),
        expires_at: principal.expires_at.into(),
        created_by: creators::direct(&principal.creators),
    }
}

pub(super) async fn create(api: &Arc<Api>, caller: &Caller, body: &[u8]) -> Result<AccessGrant, ProblemResponse> {
    let (name, grant, lifetime) = read_request(body)?;
    let at = clock::now();
    let existing = api.read(|state| state.unexpired_principals(at));
    if existing >= api.config.limits.principals {
        metrics::LIMITS_HIT.inc(["principals"]);
        let error = format!("{existing} principals have a token, the most this cluster may have");
        return Err(
            ProblemResponse::limit(StatusCode::FORBIDDEN, error).remedy("revoke some, or raise [master.limits] principals")
        );
    }
    let token = drover_pki::api_token();
    let token_hash = drover_pki::sha256_hex(token.as_bytes());
    let decide = |state: &ClusterState| {
        if state.principals.get(&name).is_some_and(|current| current.expires_at > at) {
            let exists = ProposeError::Rejected(Rejection::Exists(format!("principal {name}")));
            return Err(ProblemResponse::from(exists).remedy(format!("drover access revoke {name}   # or another name")));
        }
        let (grant, token_hash, creators) = (grant.clone(), token_hash.clone(), creators::of_new_token(state, caller, at)?);
        let principal = Box::new(Principal { grant, token_hash, created_at: at, expires_at: at + lifetime, creators });
        let response = to_api(&name, &principal);
        Ok(Decision::Propose { commands: vec![Command::PutPrincipal { name: name.clone(), principal, at }], response })
    };
    Ok(AccessGrant { api_version: ApiVersion, principal: api.decide_exclusively(caller, decide).await?, token })
}

pub(super) async fn revoke(
    api: &Arc<Api>,
    caller: &Caller,
    name: &str,
    is_recursive: bool,
) -> Result<AccessList, ProblemResponse> {
    let decide = |state: &ClusterState| {
        let at = clock::now();
        let own = PrincipalName::parse(name).ok().filter(|name| state.principals.contains_key(name));
        let mut commands = Vec::from_iter(own.map(|name| Command::RemovePrincipal { name, at }));
        let mut created = Vec::new();
        for (token, revocation) in creators::created_with(state, name, at) {
            commands.extend((is_recursive && !token.is_of_earlier_token).then_some(revocation));
            created.push(token);
        }
        if commands.is_empty() {
            let machines = creators::joined_with(state, name).join(", ");
            return Err(ProblemResponse::not_found(format!("principal {name}")).remedy(match created.is_empty() {
                true if !machines.is_empty() => format!("drover nodes list   # {machines} joined with its tokens"),
                true => "drover access list".to_owned(),
                false => format!("drover access revoke {name} --recursive   # the tokens that it has created"),
            }));
        }
        Ok(Decision::Propose { commands: state.atomic(commands), response: created })
    };
    let created = api.decide_exclusively(caller, decide).await?;
    Ok(AccessList { created, machines: api.read(|state| creators::joined_with(state, name)), ..api.read(list) })
}

/// Decodes and checks the request for a new principal: its name, its grant and the lifetime of its token.
pub(super) fn read_request(body: &[u8]) -> Result<(PrincipalName, Grant, Millis), ProblemResponse> {
    let request: AccessRequest = parse(body)?;
    let mut errors = Vec::new();
    let mut reject = |path: &str, message: String| errors.push(ValidationError { path: path.to_owned(), message });
    let name = PrincipalName::parse(&request.name).map_err(|error| reject("/name", error.0)).ok();
    let path = match request.path.as_deref().map(GroupId::parse) {
        None => None,
        Some(Ok(path)) => Some(path),
        Some(Err(error)) => {
            reject("/path", error.0);
            None
        }
    };
    match request.role {
        AccessRole::Deployer if request.path.is_none() => {
            reject("/path", "must say below which path it writes apps; / is all of them, and the jobs".into());
        }
        AccessRole::Admin | AccessRole::Viewer if request.path.is_some() => {
            reject("/path", "is for the role deployer only".into());
        }
        _ => {}
    }
    if request.exec && request.role == AccessRole::Viewer {
        reject("/exec", "is not for viewers: use the role deployer".into());
    }
    let resource_roles = read_resource_roles(&request).map_err(|why| reject("/resourceRoles", why)).unwrap_or_default();
    let lifetime = match &request.expires_in {
        None => LIFETIME_DEFAULT,
        Some(text) => {
            time_span::parse(text).filter(|lifetime| (Millis(1)..=LIFETIME_MAX).contains(lifetime)).unwrap_or_else(|| {
                reject("/expiresIn", "must be a span of time such as 12h or 90d, of ten years at most".into());
                LIFETIME_DEFAULT
            })
        }
    };
    match (name, grant_for(request.role, path, resource_roles, request.exec)) {
        (Some(name), Some(grant)) if errors.is_empty() => Ok((name, grant, lifetime)),
        _ => Err(ProblemResponse::invalid(errors)),
    }
}

fn read_resource_roles(request: &AccessRequest) -> Result<BTreeSet<Role>, String> {
    let names = &request.resource_roles;
    if request.role != AccessRole::Deployer && !names.is_empty() {
        return Err("are for the role deployer only".to_owned());
    }
    if names.len() > RESOURCE_ROLES_MAX || names.iter().any(|name| name.len() > RESOURCE_ROLE_BYTES_MAX) {
        return Err(format!("must be at most {RESOURCE_ROLES_MAX} roles of at most {RESOURCE_ROLE_BYTES_MAX} bytes"));
    }
    names.iter().map(|name| Role::parse(name).map_err(|error| error.0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_deployer_has_resource_roles() {
        for (role, path, roles, count) in [
            ("deployer", Some("/"), vec!["eng/web".to_owned(), "*".to_owned()], Some(2)),
            ("deployer", Some("/"), vec!["eng/".to_owned()], None),
            ("deployer", Some("/"), vec!["x".repeat(RESOURCE_ROLE_BYTES_MAX + 1)], None),
            ("deployer", Some("/"), (0..=RESOURCE_ROLES_MAX).map(|number| number.to_string()).collect(), None),
            ("admin", None, vec!["eng".to_owned()], None),
        ] {
            let body = serde_json::json!({ "name": "ci", "role": role, "path": path, "resourceRoles": roles }).to_string();
            let read = read_request(body.as_bytes()).ok().map(|(_, grant, _)| grant.resource_roles().count());
            assert_eq!(read, count, "{body}");
        }
    }

    #[test]
    fn lifetimes_are_read() {
        for (text, days) in [
            ("24h", Some(1)),
            ("90 days", Some(90)),
            ("1y", Some(365)),
            ("1 month", Some(31)),
            ("10y", Some(3652)),
            ("11y", None),
            ("90", None),
            ("1y ago", None),
        ] {
            let body = format!(r#"{{"name": "ci", "role": "viewer", "expiresIn": "{text}"}}"#);
            let lifetime = read_request(body.as_bytes()).ok().map(|(_, _, lifetime)| lifetime);
            assert_eq!(lifetime, days.map(|days| Millis::from_secs(days * 24 * 3600)), "{text}");
        }
    }
}
