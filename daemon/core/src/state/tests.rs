//! Tests for the removal of expired tokens, principals and removed nodes.

mod agents;
mod apps;
mod atomic;
mod contents;
mod frameworks;
pub(crate) mod jobs;
mod owners;
mod quotas;
mod reservations;
mod size;
mod volume_changes;

use super::{ClusterState, ClusterVersion, Command, REMOVED_KEPT};
use crate::model::cluster::join_token::{JoinToken, NodeRole};
use crate::model::cluster::principal::{Grant, Principal};
use crate::model::ids::PrincipalName;
use crate::model::time::Timestamp;

#[test]
fn only_expired_entries_are_removed() {
    let put_token = |hash: &str, expires_at, at| {
        let token = JoinToken { role: NodeRole::Agent, expires_at: Timestamp(expires_at), uses_left: 1, creators: Vec::new() };
        Command::PutJoinToken { hash: hash.into(), token, at: Timestamp(at) }
    };
    let use_token =
        |hash: &str, at| Command::UseJoinToken { hash: hash.into(), role: NodeRole::Agent, node: None, at: Timestamp(at) };
    let put_principal = |name: &str, expires_at, at| {
        let (created_at, expires_at) = (Timestamp(at), Timestamp(expires_at));
        let principal =
            Principal { grant: Grant::Viewer, token_hash: format!("of {name}"), created_at, expires_at, creators: Vec::new() };
        Command::PutPrincipal { name: PrincipalName::parse(name).unwrap(), principal: Box::new(principal), at: created_at }
    };
    let remove_principal =
        |name: &str, at| Command::RemovePrincipal { name: PrincipalName::parse(name).unwrap(), at: Timestamp(at) };
    let kept = i64::try_from(REMOVED_KEPT.0).unwrap();
    let revoke = |id: &str, at| Command::RevokeNode { id: id.into(), master: None, at: Timestamp(at) };
    let mut state = ClusterState { version: ClusterVersion(3), ..ClusterState::default() };
    for (command, left) in [
        (put_token("a", 10, 0), "a"),
        (put_token("b", 20, 0), "a b"),
        (put_token("a", 30, 0), "a b"),
        (put_token("c", 30, 10), "a b c"),
        (use_token("c", 11), "a b"),
        (put_token("c", 40, 20), "a c"),
        (put_token("d", 40, 40), "d"),
        (put_principal("a", 50, 41), "d a"),
        (put_principal("b", 60, 41), "d a b"),
        (remove_principal("b", 42), "d a"),
        (put_principal("b", 70, 49), "d a b"),
        (put_principal("c", 70, 50), "d b c"),
        (revoke("7", 51), "d b c 7"),
        (revoke("8", 52), "d b c 7 8"),
        (revoke("7", 53), "d b c 7 8"),
        (revoke("9", kept + 51), "d b c 7 8 9"),
        (revoke("9", kept + 52), "d b c 7 9"),
        (revoke("9", kept + 53), "d b c 9"),
    ] {
        assert_eq!(state.apply(&command).result, Ok(()), "{command:?}");
        let names = state.tokens.keys().map(String::as_str).chain(state.principals.keys().map(PrincipalName::as_str));
        let names: Vec<&str> = names.chain(state.removed.keys().map(String::as_str)).collect();
        assert_eq!(names.join(" "), left, "{command:?}");
        let mut rebuilt = state.clone();
        rebuilt.rebuild_indexes();
        assert_eq!(rebuilt, state, "the indexes are wrong after {command:?}");
    }
    assert_eq!((state.unexpired_tokens(Timestamp(39)), state.unexpired_tokens(Timestamp(40))), (1, 0));
    assert_eq!((state.unexpired_principals(Timestamp(69)), state.unexpired_principals(Timestamp(70))), (2, 0));
}

#[test]
fn a_leader_whose_clock_is_years_ahead_does_not_remove_everything() {
    let mut state = ClusterState::at_newest_version();
    let far = i64::try_from(REMOVED_KEPT.0).unwrap() * 2;
    let name = |text: &str| PrincipalName::parse(text).unwrap();
    for (n, at) in [(0, 0), (1, far)].into_iter().chain((2..3000).map(|n| (n, far))) {
        let (created_at, expires_at) = (Timestamp(at), Timestamp(at + 10));
        let token = JoinToken { role: NodeRole::Agent, expires_at, uses_left: 1, creators: Vec::new() };
        let principal =
            Principal { grant: Grant::Viewer, token_hash: n.to_string(), created_at, expires_at, creators: Vec::new() };
        for command in [
            Command::PutJoinToken { hash: n.to_string(), token, at: created_at },
            Command::PutPrincipal { name: name(&n.to_string()), principal: Box::new(principal), at: created_at },
            Command::RevokeNode { id: n.to_string(), master: None, at: created_at },
        ] {
            assert_eq!(state.apply(&command).result, Ok(()));
        }
        // Expired entries are only removed when there are many.
        let is_kept = n < 2000;
        assert_eq!(state.check_join_token("0", NodeRole::Agent, Timestamp(1)).is_ok(), is_kept, "{n}");
        assert_eq!((state.principal_of_token("0", Timestamp(1)).is_some(), state.is_revoked("0")), (is_kept, is_kept), "{n}");
    }
    let again = Principal {
        grant: Grant::Viewer,
        token_hash: "new".into(),
        created_at: Timestamp(0),
        expires_at: Timestamp(far * 3),
        creators: Vec::new(),
    };
    let again = Command::PutPrincipal { name: name("1"), principal: Box::new(again), at: Timestamp(far + 10) };
    assert_eq!(state.apply(&again).result, Ok(()), "the name of an expired principal is free");
    assert!(state.principal_of_token("1", Timestamp(far)).is_none());
}
