//! `GET /masters`: the members of the Raft cluster, as this master sees them.

use crate::http::api::Api;
use drover_api::drover::{ApiVersion, LogEnd, Master, MasterRole, Masters};
use drover_consensus::{Member, MemberRole};
use itertools::Itertools;

pub(crate) fn masters(api: &Api) -> Masters {
    let term = api.consensus.leadership().borrow().term;
    let mut masters: Vec<Master> = api.consensus.members().into_iter().map(to_api).collect_vec();
    masters.sort_by(|a, b| a.name.cmp(&b.name));
    let version = if api.consensus.has_caught_up() { api.read(|state| state.version.0) } else { 0 };
    let log_end = api.consensus.log_end().map(|(term, leader, index)| LogEnd { term, leader, index });
    Masters { api_version: ApiVersion, term, version, masters, log_end }
}

pub(super) fn to_api(member: Member) -> Master {
    let role = match member.role {
        MemberRole::Leader => MasterRole::Leader,
        MemberRole::Follower => MasterRole::Follower,
        MemberRole::Learner => MasterRole::Learner,
    };
    let (knows, release) = member.supported.map(|supported| (supported.version, supported.release)).unzip();
    let Member { id, name, address, lag, seen_ago_ms, reason, .. } = member;
    Master { id, name, address, role, lag, seen_ago_ms, knows, release, reason }
}
