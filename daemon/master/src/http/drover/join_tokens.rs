//! `/drover/v1/tokens`: join tokens, which admit new nodes and masters. The response to the creation of a token contains the token; the state
//! contains only its hash.

use super::creators;
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::decision::Decision;
use crate::http::problem::{ProblemResponse, parse};
use crate::machines;
use crate::metrics;
use crate::node_certificates::present_authority;
use drover_api::drover::{self as api, ApiVersion, Token, TokenRequest, Tokens, UnusedToken, ValidationError};
use drover_core::model::cluster::join_token::{JoinToken, NodeRole};
use drover_core::model::time::Millis;
use drover_core::state::{ClusterState, Command};
use drover_pki::token::ID_LENGTH;
use hyper::StatusCode;
use itertools::Itertools;
use std::sync::Arc;

/// Maximum lifetime of a join token, in seconds.
const TTL_SECONDS_MAX: u64 = 30 * 24 * 3600;

pub(super) fn list(state: &ClusterState) -> Tokens {
    let now = clock::now();
    let unused = state.tokens.iter().filter(|(_, token)| token.expires_at > now);
    let to_api = |(hash, token): (&String, &JoinToken)| UnusedToken {
        id: hash[..ID_LENGTH.min(hash.len())].to_owned(),
        role: match token.role {
            NodeRole::Master => api::NodeRole::Master,
            NodeRole::Agent => api::NodeRole::Agent,
        },
        uses_left: token.uses_left,
        expires_at: token.expires_at.into(),
        replaces: drover_pki::JoinToken::replaced_in(hash).map(str::to_owned),
        created_by: creators::direct(&token.creators),
    };
    let mut tokens: Vec<UnusedToken> = unused.map(to_api).collect_vec();
    tokens.sort_by_key(|token| token.expires_at.millis());
    Tokens { api_version: ApiVersion, tokens }
}

pub(super) async fn create(api: &Arc<Api>, caller: &Caller, body: &[u8]) -> Result<Token, ProblemResponse> {
    let request = read_request(body)?;
    let at = clock::now();
    let expires_at = at + Millis::from_secs(request.ttl_seconds);
    let role = match request.role {
        api::NodeRole::Master => NodeRole::Master,
        api::NodeRole::Agent => NodeRole::Agent,
    };
    let (unused, most) = (api.read(|state| state.unexpired_tokens(at)), api.config.limits.tokens);
    if unused >= most {
        metrics::LIMITS_HIT.inc(["tokens"]);
        let error = format!("there are {unused} join tokens that are not used up, the most this cluster may have");
        let remedy = "drover token list   # and revoke some, or raise [master.limits] tokens";
        return Err(ProblemResponse::limit(StatusCode::FORBIDDEN, error).remedy(remedy));
    }
    let authority = present_authority(&api.consensus, &api.credentials).map_err(ProblemResponse::no_leader)?;
    let find = |name: &str| machines::find(&api.consensus, name, &[]).ok_or_else(|| machines::unknown(name));
    let former = request.replaces.as_deref().map(find).transpose()?;
    let token = drover_pki::JoinToken::generate(authority.certificate()).replacing(former.map(|found| found.machine.name));
    let decide = |state: &ClusterState| -> Result<_, ProblemResponse> {
        let record =
            JoinToken { role, expires_at, uses_left: request.uses, creators: creators::of_new_token(state, caller, at)? };
        Ok(Decision::Propose { commands: vec![Command::PutJoinToken { hash: token.hash(), token: record, at }], response: () })
    };
    api.decide_exclusively(caller, decide).await?;
    Ok(Token { api_version: ApiVersion, token: token.to_string(), expires_at: expires_at.into() })
}

/// Revokes a token: lets it expire.
pub(super) async fn revoke(api: &Arc<Api>, caller: &Caller, id: &str) -> Result<Tokens, ProblemResponse> {
    let at = clock::now();
    let find = |state: &ClusterState| {
        let mut unused = state.tokens.iter().filter(|(hash, token)| hash.starts_with(id) && token.expires_at > at);
        unused.next().filter(|_| id.len() >= ID_LENGTH).map(|(hash, token)| (hash.clone(), token.revoked()))
    };
    let (hash, token) = api.read(find).ok_or_else(|| {
        ProblemResponse::not_found(format!("join token {id} that could still be used")).remedy("drover token list")
    })?;
    api.propose(caller, Command::PutJoinToken { hash, token, at }).await?;
    Ok(api.read(list))
}

/// Decodes and checks the request for a new token.
pub(super) fn read_request(body: &[u8]) -> Result<TokenRequest, ProblemResponse> {
    let request: TokenRequest = parse(body)?;
    let mut errors = Vec::new();
    if !(1..=TTL_SECONDS_MAX).contains(&request.ttl_seconds) {
        let message = format!("must be between 1 and {TTL_SECONDS_MAX}");
        errors.push(ValidationError { path: "/ttlSeconds".into(), message });
    }
    if request.uses == 0 {
        errors.push(ValidationError { path: "/uses".into(), message: "must be at least 1".into() });
    }
    if request.uses > 1 && request.replaces.is_some() {
        errors.push(ValidationError { path: "/uses".into(), message: "must be 1 for a token that replaces a machine".into() });
    }
    if errors.is_empty() { Ok(request) } else { Err(ProblemResponse::invalid(errors)) }
}
