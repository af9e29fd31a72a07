//! Lists the masters, with their role and replication status.

use std::collections::BTreeSet;

use drover_files::space::Space;
use openraft::async_runtime::WatchReceiver;

use crate::handle::Consensus;
use crate::types::{Master, MasterNode};
use crate::wire::SupportedVersion;

/// A master and its status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Raft node id.
    pub id: u64,
    /// Name of its node.
    pub name: String,
    /// Address of its cluster listener, `host:port`.
    pub address: String,
    /// Role in Raft.
    pub role: MemberRole,
    /// Number of log entries that it does not have yet. Only on the leader.
    pub lag: Option<u64>,
    /// Milliseconds since its last response. Only on the leader.
    pub seen_ago_ms: Option<u64>,
    /// Its supported version and release. Only on the leader, except for the local master.
    pub supported: Option<SupportedVersion>,
    /// Why it is unreachable, or why it has no vote yet.
    pub reason: Option<String>,
    /// How full the disk with its log is, or why it cannot measure that. Only on the leader and while it responds, except for the local master.
    pub disk: Option<Result<Space, String>>,
    /// Whether its disk is full, so that it writes to its [reserve](drover_files::reserve). Only on the leader, except for the local master.
    pub is_on_reserve: Option<bool>,
}

/// The role of a master in Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberRole {
    /// Proposes entries.
    Leader,
    /// Has a vote.
    Follower,
    /// Gets the log, and has no vote yet.
    Learner,
}

impl Member {
    /// A member without status.
    fn new(id: u64, name: &str, address: &str, role: MemberRole) -> Self {
        let (name, address) = (name.to_owned(), address.to_owned());
        Self {
            id,
            name,
            address,
            role,
            lag: None,
            seen_ago_ms: None,
            supported: None,
            reason: None,
            disk: None,
            is_on_reserve: None,
        }
    }
}

impl Consensus {
    /// The index of the log entry that has set the current members. Cheaper to compare than the members.
    pub fn membership_index(&self) -> Option<u64> {
        self.inner.view.borrow().membership.log_id().map(|id| id.index)
    }

    /// All masters, sorted by name. A master that is not a member yet adds itself to its own list, with the reason.
    pub fn members(&self) -> Vec<Member> {
        let (metrics, leader) = (self.inner.raft.metrics(), self.inner.view.borrow().leader);
        let known = metrics.borrow_watched();
        let local = &self.inner.local;
        let voters: BTreeSet<u64> = known.membership_config.voter_ids().collect();
        let describe = |(id, node): (&u64, &MasterNode)| {
            let role = match (leader == Some(*id), voters.contains(id)) {
                (true, _) => MemberRole::Leader,
                (false, true) => MemberRole::Follower,
                (false, false) => MemberRole::Learner,
            };
            let mut member = Member::new(*id, &node.name, &node.address, role);
            if *id == local.id {
                member.supported = Some(SupportedVersion::current());
                member.disk = self.inner.disk.measured();
                member.is_on_reserve = Some(self.inner.disk.is_on_reserve());
                member.seen_ago_ms = known.replication.as_ref().map(|_| 0);
                member.reason = self.no_vote_reason().clone().filter(|reason| !reason.is_empty());
            }
            let Some(replication) = &known.replication else { return member };
            member.lag = replication.get(id).map(|matched| {
                let end = known.last_log_index.map_or(0, |last| last + 1);
                end.saturating_sub(matched.map_or(0, |matched| matched.index + 1))
            });
            if *id != local.id {
                let millis = |at: std::time::Instant| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX);
                member.seen_ago_ms = self.inner.network.last_response_at(*id).map(millis);
                member.supported = self.inner.network.supported_version(*id);
                member.disk = self.inner.network.disk_of(*id).filter(|_| self.is_reachable(*id));
                member.is_on_reserve = self.inner.network.is_on_reserve(*id);
                member.reason = self.inner.network.unreachable_reason(*id).or_else(|| match (role, member.lag) {
                    (MemberRole::Learner, Some(lag)) if lag > 0 => Some(format!("it is catching up: {lag} log entries to go")),
                    _ => None,
                });
            }
            member
        };
        let mut members: Vec<Member> = known.membership_config.nodes().map(describe).collect();
        if let Some(reason) = self.no_vote_reason().clone()
            && !members.iter().any(|member| member.id == local.id)
        {
            let joining = Member::new(local.id, &local.name, &local.address, MemberRole::Learner);
            members.push(Member { supported: Some(SupportedVersion::current()), reason: Some(reason), ..joining });
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        members
    }

    /// Waits until `wanted` returns true for the id of the elected leader, which need not have a majority. Returns that leader.
    pub(crate) async fn wait_for_leader(&self, wanted: impl Fn(Option<u64>) -> bool) -> Option<Master> {
        self.inner.view.clone().wait_for(|known| wanted(known.leader)).await.ok()?.leading_master()
    }

    /// Whether a master has responded to this leader recently.
    pub(crate) fn is_reachable(&self, id: u64) -> bool {
        id == self.inner.local.id
            || self.inner.network.last_response_at(id).is_some_and(|at| at.elapsed() < self.inner.settings.peer_timeout())
    }
}
