//! The creators of API tokens and join tokens. Creations and the revocation of an API token are decided one after the other, so a
//! revocation misses no token, and a request that was authenticated before it creates none afterwards.

use crate::http::caller::{AuthMethod, Caller};
use crate::http::problem::ProblemResponse;
use drover_api::drover::{CreatedToken, TokenKind};
use drover_core::model::cluster::creators::{CREATORS_MAX, Creator, extended};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::principal::Principal;
use drover_core::model::ids::{AgentId, PrincipalName};
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use drover_pki::token::ID_LENGTH;
use hyper::StatusCode;
use itertools::Itertools;

/// The creators of a token that `caller` creates.
pub(super) fn of_new_token(state: &ClusterState, caller: &Caller, now: Timestamp) -> Result<Vec<Creator>, ProblemResponse> {
    let (line, since) = match &caller.auth_method {
        AuthMethod::Token(hash) => {
            let found = state.principal_of_token(hash, now);
            let (_, own) = found.ok_or_else(|| ProblemResponse::unauthenticated("this token is unknown or has expired"))?;
            (own.creators.as_slice(), Some(own.created_at))
        }
        AuthMethod::Socket | AuthMethod::Anonymous => (&[][..], None),
    };
    if !state.has(Feature::TokenCreators) {
        return Ok(Vec::new());
    }
    let is_valid = |creator: &Creator| {
        principal(state, &creator.name).is_some_and(|it| Some(it.created_at) == creator.since && it.expires_at > now)
    };
    extended(line, Creator { name: caller.name.clone(), since }, is_valid).ok_or_else(|| {
        ProblemResponse::limit(StatusCode::FORBIDDEN, format!("{CREATORS_MAX} valid tokens have created one another"))
            .remedy("drover access list   # and revoke those that were replaced")
    })
}

/// The valid tokens that were created with a name, directly or not, each with the command that revokes it.
pub(super) fn created_with(state: &ClusterState, name: &str, at: Timestamp) -> Vec<(CreatedToken, Command)> {
    let since = principal(state, name).map(|current| current.created_at);
    let view = |kind, own_name: &str, creators: &[Creator], expires_at| {
        let found = creators.iter().rfind(|creator| creator.name == name).filter(|_| expires_at > at)?;
        let is_of_earlier_token = since.is_some() && found.since != since;
        Some(CreatedToken { kind, name: own_name.to_owned(), created_by: direct(creators)?, is_of_earlier_token })
    };
    let principals = state.principals.iter().filter(|(other, _)| other.as_str() != name).filter_map(|(name, it)| {
        let view = view(TokenKind::Api, name.as_str(), &it.creators, it.expires_at)?;
        Some((view, Command::RemovePrincipal { name: name.clone(), at }))
    });
    let join_tokens = state.tokens.iter().filter_map(|(hash, it)| {
        let view = view(TokenKind::Join, hash.get(..ID_LENGTH)?, &it.creators, it.expires_at)?;
        Some((view, Command::PutJoinToken { hash: hash.clone(), token: it.revoked(), at }))
    });
    principals.chain(join_tokens).collect()
}

/// The machines that have joined with tokens that stem from a name. An agent may have taken another name since.
pub(super) fn joined_with(state: &ClusterState, name: &str) -> Vec<String> {
    let joined = state.joined.iter().filter(|(_, it)| it.creators.iter().any(|creator| creator.name == name));
    let names = joined.map(|(id, it)| state.agents.get(&AgentId::new(id.as_str())).map_or(&it.name, |agent| &agent.info.host));
    names.sorted().dedup().cloned().collect()
}

/// The name of the caller that has requested a token.
pub(super) fn direct(creators: &[Creator]) -> Option<String> {
    creators.last().map(|creator| creator.name.clone())
}

fn principal<'a>(state: &'a ClusterState, name: &str) -> Option<&'a Principal> {
    state.principals.get(&PrincipalName::parse(name).ok()?)
}
