//! Who sends a request, and what it may do.

use crate::config::Anonymous;
use drover_api::drover::{AccessRole, WhoAmI};
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::{GroupId, Role};
use drover_core::model::time::Timestamp;
use drover_core::requests::access::{Object, Verb, check};
use drover_core::state::ClusterState;
use hyper::header::{HeaderName, HeaderValue};
use itertools::Itertools;
use std::collections::BTreeSet;

/// Names the caller in a forwarded request. Only masters may send it.
pub(super) const CALLER_HEADER: HeaderName = HeaderName::from_static("drover-caller");

/// Who sends a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Caller {
    /// The name in logs and events: that of a token (`ci`), the user at a socket (`root@m1`), or `anonymous`.
    pub(super) name: String,
    pub(super) grant: Grant,
    pub(super) auth_method: AuthMethod,
}

/// How a caller was authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum AuthMethod {
    Socket,
    /// By the token with this hash.
    Token(String),
    Anonymous,
}

impl Caller {
    /// The user of a master's socket. The permissions of the socket decide who can open it.
    pub(super) fn at_socket(name: &str) -> Self {
        Self { name: name.to_owned(), grant: Grant::Admin, auth_method: AuthMethod::Socket }
    }

    /// A caller without a token, if `[master.api] anonymous` allows that.
    pub(super) fn anonymous(allowed: Anonymous) -> Option<Self> {
        let grant = match allowed {
            Anonymous::None => return None,
            Anonymous::Viewer => Grant::Viewer,
            Anonymous::Admin => Grant::Admin,
        };
        Some(Self { name: "anonymous".into(), grant, auth_method: AuthMethod::Anonymous })
    }

    /// The principal whose token has this hash.
    pub(super) fn with_token(state: &ClusterState, hash: &str, now: Timestamp) -> Option<Self> {
        let (name, principal) = state.principal_of_token(hash, now)?;
        let auth_method = AuthMethod::Token(hash.to_owned());
        Some(Self { name: name.to_string(), grant: principal.grant.clone(), auth_method })
    }

    pub(super) fn may_read_environments(&self) -> bool {
        check(&self.grant, Verb::Read, Object::Environments).is_ok()
    }

    /// The value of [`CALLER_HEADER`] for this caller.
    pub(super) fn to_header(&self) -> HeaderValue {
        let text = match (&self.auth_method, &self.grant) {
            (AuthMethod::Token(hash), _) => format!("token {hash}"),
            (AuthMethod::Socket, _) => format!("socket {}", self.name),
            (AuthMethod::Anonymous, Grant::Admin) => "anonymous admin".to_owned(),
            (AuthMethod::Anonymous, _) => "anonymous viewer".to_owned(),
        };
        HeaderValue::try_from(text).expect("names of users are checked at the socket")
    }

    pub(super) fn from_header(value: &str, state: &ClusterState, now: Timestamp) -> Option<Self> {
        match value.split_once(' ')? {
            ("token", hash) => Self::with_token(state, hash, now),
            ("socket", name) => Some(Self::at_socket(name)),
            ("anonymous", "admin") => Self::anonymous(Anonymous::Admin),
            ("anonymous", "viewer") => Self::anonymous(Anonymous::Viewer),
            _ => None,
        }
    }

    /// The response to `GET /drover/v1/whoami`.
    pub(super) fn who_am_i(&self) -> WhoAmI {
        let via = match self.auth_method {
            AuthMethod::Socket => "socket",
            AuthMethod::Token(_) => "token",
            AuthMethod::Anonymous => "anonymous",
        };
        WhoAmI {
            api_version: drover_api::drover::ApiVersion,
            name: self.name.clone(),
            role: role_of(&self.grant),
            path: self.grant.path().map(ToString::to_string),
            resource_roles: self.grant.resource_roles().map(ToString::to_string).collect_vec(),
            exec: check(&self.grant, Verb::Write, Object::Exec).is_ok(),
            via: via.to_owned(),
        }
    }
}

pub(super) fn role_of(grant: &Grant) -> AccessRole {
    match grant {
        Grant::Viewer => AccessRole::Viewer,
        Grant::Deployer { .. } => AccessRole::Deployer,
        Grant::Admin => AccessRole::Admin,
    }
}

/// The grant for a role. `None` if a deployer has no path, or another role has one. Only a deployer has resource roles.
pub(super) fn grant_for(role: AccessRole, path: Option<GroupId>, resource_roles: BTreeSet<Role>, exec: bool) -> Option<Grant> {
    match (role, path) {
        (AccessRole::Viewer, None) => Some(Grant::Viewer),
        (AccessRole::Admin, None) => Some(Grant::Admin),
        (AccessRole::Deployer, Some(path)) => Some(Grant::Deployer { path, resource_roles, exec }),
        _ => None,
    }
}
