//! Finds the token in a request and the principal that it belongs to.

use crate::clock;
use crate::config::Anonymous;
use crate::http::api::Api;
use crate::http::caller::{AuthMethod, Caller, grant_for};
use crate::http::dialect::Dialect;
use crate::http::rejection::Rejection;
use bytes::Bytes;
use data_encoding::BASE64;
use drover_api::drover::WhoAmI;
use drover_api::routes::{self, Call};
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::{GroupId, Role};
use drover_pki::API_TOKEN_PREFIX;
use http_body_util::BodyExt;
use hyper::header::{AUTHORIZATION, HeaderMap};
use hyper::{Request, StatusCode};
use std::sync::Arc;

impl Api {
    /// The caller whose token has this hash, from this master's copy of the state. Before it has caught up, that may have revoked tokens.
    pub(super) fn find_caller(&self, token_hash: &str) -> Option<Caller> {
        self.consensus.has_caught_up().then_some(())?;
        self.consensus.read(|state| Caller::with_token(state, token_hash, clock::now()))
    }

    /// The caller whose token has this hash. Asks the leader about an unknown token, because a new one may not have been replicated to this
    /// master yet.
    pub(super) async fn authenticate(self: &Arc<Self>, token_hash: &str) -> Result<Caller, Rejection> {
        // First, because only a state that is read afterwards is the leader's.
        let is_leader = self.consensus.leadership().borrow().is_me;
        if let Some(caller) = self.find_caller(token_hash) {
            return Ok(caller);
        }
        let unknown = Rejection::Unauthenticated("this token is unknown or has expired");
        if is_leader {
            return Err(unknown);
        }
        let _permit = self.token_lookups.try_acquire().map_err(|_| Rejection::TooManyLookups)?;
        let auth_method = AuthMethod::Token(token_hash.to_owned());
        let caller = Caller { name: String::new(), grant: Grant::Viewer, auth_method };
        let request = Request::get(routes::WhoAmI::at().as_str()).body(());
        let (head, ()) = request.expect("a constant path makes a request").into_parts();
        let Some(response) =
            self.forwarder.forward(&caller, routes::WhoAmI::ID.route(), &head, &Bytes::new(), Dialect::Drover, false).await
        else {
            // This master has become the leader.
            return self.find_caller(token_hash).ok_or(unknown);
        };
        match response.status() {
            StatusCode::OK => {}
            StatusCode::UNAUTHORIZED => return Err(unknown),
            _ => return Err(Rejection::NoLeader),
        }
        let body = response.into_body().collect().await.map_err(|_| Rejection::NoLeader)?;
        let who: WhoAmI = serde_json::from_slice(&body.to_bytes()).map_err(|_| Rejection::NoLeader)?;
        let path = who.path.and_then(|path| GroupId::parse(&path).ok());
        let resource_roles = who.resource_roles.into_iter().map(Role::new).collect();
        let grant = grant_for(who.role, path, resource_roles, who.exec).ok_or(Rejection::NoLeader)?;
        Ok(Caller { name: who.name, grant, ..caller })
    }
}

/// The token in the `Authorization` header: `Bearer T`, Marathon's `token=T`, the password of HTTP Basic, or the token alone, as older
/// versions of Prometheus send it for `http_sd_configs`.
///
/// Clients of Marathon may still send their old password. It is ignored where anonymous callers are administrators. An expired token of
/// drover is rejected even there, because its grant may have been smaller.
pub(super) fn token_in_headers(headers: &HeaderMap, anonymous: Anonymous) -> Result<Option<String>, Rejection> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let Some(value) = values.next() else { return Ok(None) };
    let invalid = Rejection::Unauthenticated("the Authorization header is not understood");
    if values.next().is_some() {
        return Err(invalid);
    }
    let token = value.to_str().ok().and_then(|value| {
        if let Some(token) = value.strip_prefix("token=") {
            return Some(Some(token.trim_matches('"').to_owned()));
        }
        if value.starts_with(API_TOKEN_PREFIX) {
            return Some(Some(value.to_owned()));
        }
        let (scheme, rest) = value.split_once(' ')?;
        match scheme.to_ascii_lowercase().as_str() {
            "bearer" => Some(Some(rest.trim().to_owned())),
            "basic" => {
                let pair = String::from_utf8(BASE64.decode(rest.trim().as_bytes()).ok()?).ok()?;
                let (_user, password) = pair.split_once(':')?;
                let is_ignored = anonymous == Anonymous::Admin && !password.starts_with(API_TOKEN_PREFIX);
                Some((!is_ignored).then(|| password.to_owned()))
            }
            _ => None,
        }
    });
    token.filter(|token| token.as_deref() != Some("")).ok_or(invalid)
}
