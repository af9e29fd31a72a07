//! Adds and removes masters while the cluster runs.
//!
//! ```text
//! join.rs (new master) ──► add_master (leader): a learner ──► promote.rs (leader): a voter
//! ```
//!
//! A learner does not count towards a majority, and can be removed like any other member. There is only one change at a time.

use drover_core::model::cluster::feature::Feature;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, ForwardReason, RaftError};

use drover_core::state::Command;
use drover_transport::client::{self, ClientError};

use crate::clock;
use crate::handle::Consensus;
use crate::members::{Member, MemberRole};
use crate::propose::{ProposeError, leader_of};
use crate::types::{Master, MasterNode, Types};

/// Time limit for one change of the membership. It takes up to three entries: the revocation of a certificate, a joint membership
/// and the final one. A majority has to acknowledge each.
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);

/// Why the membership was not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// Only the leader can change the membership.
    #[error("this master does not lead")]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<Master>,
    },
    /// Another master has the name or the address.
    #[error("master {name} ({id}) is at {address} already: if it is lost, run `drover masters remove {name}` first")]
    Conflict {
        /// Id of the other master.
        id: u64,
        /// Name of the other master.
        name: String,
        /// Address of the other master.
        address: String,
    },
    /// The new master does not support the cluster's version.
    #[error(
        "the cluster is at version {version} and drover on {name} supports versions up to {supported}: install the newer drover there"
    )]
    TooOld {
        /// Name of the new master.
        name: String,
        /// The newest version that it supports.
        supported: u32,
        /// The cluster's version.
        version: u32,
    },
    /// The master was removed, and its certificate revoked.
    #[error("master {0} was removed: remove its master directory and let the machine join with a new token")]
    Removed(String),
    /// A voter has a new address, and does not respond there.
    #[error("{name} does not answer at its new address, so its old one stays: {reason}")]
    Unreachable {
        /// Name of the voter.
        name: String,
        /// Why the connection failed.
        reason: String,
    },
    /// No master has the name.
    #[error("there is no master {0}")]
    Unknown(String),
    /// The last voter cannot be removed, even if there are learners.
    #[error("it is the last master with a vote")]
    Last,
    /// The remaining voters would have no majority.
    #[error(
        "only {reachable} of the remaining {voters} masters are reachable, which is no majority: bring back the others, or remove them first"
    )]
    NoMajority {
        /// Number of voters after the change.
        voters: usize,
        /// Number of them that are reachable.
        reachable: usize,
    },
    /// Another change is in progress, started by an earlier leader or not completed by this one.
    #[error("another change of the masters is in progress: try again in a moment")]
    Busy,
    /// The change was not committed in time.
    #[error("{0}")]
    Unavailable(String),
}

impl Consensus {
    /// Adds a master as a learner, or updates the name and address of a member. Only the leader can do this. `promote.rs` gives the learner
    /// its vote. `supported` is the newest version that the master supports.
    pub async fn add_master(&self, id: u64, name: &str, address: &str, supported: u32) -> Result<(), MembershipError> {
        let node = MasterNode { name: name.to_owned(), address: address.to_owned() };
        let responds = self.follow_move(id, &node).await;
        tokio::select! {
            biased;
            added = self.change_exclusively(self.add(id, node, supported, responds)) => added,
            // This master is not the leader, or not any more. The new master has to ask the leader, once there is one.
            leader = self.wait_for_leader(|leader| leader != Some(self.inner.local.id)) => {
                Err(MembershipError::NotLeader { leader })
            }
        }
    }

    /// Removes a master. Only the leader can do this, and it can also remove itself. `by` is the principal who requests it.
    pub async fn remove_master(&self, name: &str, by: &str) -> Result<(), MembershipError> {
        self.change_exclusively(self.remove(name, Some(by))).await
    }

    /// Adds the name of the principal who requested a command, if there is one and the cluster's version supports it.
    pub fn with_principal(&self, by: Option<&str>, command: Command) -> Command {
        // Version 3 introduced `Command::By`.
        match by.filter(|_| self.read(|state| state.has(Feature::Principals))) {
            Some(by) => Command::By { principal: by.to_owned(), planned_on: None, command: Box::new(command) },
            None => command,
        }
    }

    /// Makes a change while no other one is in progress.
    pub(crate) async fn change_exclusively(
        &self,
        change: impl Future<Output = Result<(), MembershipError>>,
    ) -> Result<(), MembershipError> {
        let change = async {
            let _lock = self.inner.membership_lock.lock().await;
            change.await
        };
        let late = || MembershipError::Unavailable("no majority of the masters acknowledged the change in time".to_owned());
        tokio::time::timeout(CHANGE_TIMEOUT, change).await.map_err(|_| late())?
    }

    /// If another voter has a new address, checks that it responds there, and uses that address. Every master does, also without a leader.
    async fn follow_move(&self, id: u64, node: &MasterNode) -> Result<(), ClientError> {
        let has_moved = |known: &Member| known.id == id && known.role != MemberRole::Learner && known.address != node.address;
        if id != self.inner.local.id && self.members().iter().any(has_moved) {
            self.inner.network.check_address(id, &node.address).await?;
            self.inner.network.redirect(id, node.clone());
        }
        Ok(())
    }

    async fn add(
        &self,
        id: u64,
        node: MasterNode,
        supported: u32,
        responds: Result<(), ClientError>,
    ) -> Result<(), MembershipError> {
        let (version, is_revoked) = self.read(|state| (state.version.0, state.is_revoked(&id.to_string())));
        if is_revoked {
            return Err(MembershipError::Removed(node.name));
        }
        if supported < version {
            return Err(MembershipError::TooOld { name: node.name, supported, version });
        }
        let members = self.members();
        let conflicts = |member: &&Member| member.id != id && (member.name == node.name || member.address == node.address);
        for Member { id, name, address, role, .. } in members.iter().filter(conflicts) {
            if !self.may_be_replaced(*id, *role) {
                return Err(MembershipError::Conflict { id: *id, name: name.clone(), address: address.clone() });
            }
            tracing::info!(
                master = %name, %address, id,
                "removing an unreachable learner, because another master has its name or address"
            );
            self.change_members(ChangeMembers::RemoveNodes(BTreeSet::from([*id]))).await?;
        }
        match members.iter().find(|member| member.id == id) {
            Some(known) if known.name == node.name && known.address == node.address => Ok(()),
            Some(_) => {
                // The other masters would replicate to the wrong address. With two masters, that would lose the majority.
                responds.map_err(|error| MembershipError::Unreachable {
                    name: node.name.clone(),
                    reason: client::error_chain(&error),
                })?;
                tracing::info!(master = %node.name, address = %node.address, "a master has a new address");
                self.change_members(ChangeMembers::SetNodes(BTreeMap::from([(id, node)]))).await
            }
            None => {
                tracing::info!(master = %node.name, address = %node.address, id, "adding a master");
                self.inner.raft.add_learner(id, node, false).await.map(drop).map_err(membership_error)
            }
        }
    }

    /// Changes the membership. A voter that is removed leaves it: with `retain`, openraft would keep it as a learner.
    async fn change_members(&self, change: ChangeMembers<u64, MasterNode>) -> Result<(), MembershipError> {
        let retain = false;
        self.inner.raft.change_membership(change, retain).await.map(drop).map_err(membership_error)
    }

    /// Whether a member may be removed because another master wants its name or address. Only an unreachable learner may.
    pub fn may_be_replaced(&self, id: u64, role: MemberRole) -> bool {
        role == MemberRole::Learner && self.is_unreachable(id)
    }

    /// Whether the last message of this master to another one has failed.
    pub fn is_unreachable(&self, id: u64) -> bool {
        self.inner.network.unreachable_reason(id).is_some()
    }

    /// Checks that the cluster can do without a master. Returns its id, and whether it has a vote.
    pub fn check_removal(&self, name: &str) -> Result<(u64, bool), MembershipError> {
        let raft = &self.inner.raft;
        let (id, voters) = {
            let metrics = raft.metrics();
            let membership = metrics.borrow_watched().membership_config.clone();
            let id = membership.nodes().find(|(_, node)| node.name == name).map(|(id, _)| *id);
            let id = id.ok_or_else(|| MembershipError::Unknown(name.to_owned()))?;
            (id, membership.voter_ids().collect::<BTreeSet<_>>())
        };
        let is_voter = voters.contains(&id);
        if is_voter && voters.len() == 1 {
            return Err(MembershipError::Last);
        }
        if is_voter && self.inner.view.borrow().leader == Some(self.inner.local.id) {
            self.check_majority(&voters.into_iter().filter(|voter| *voter != id).collect())?;
        }
        Ok((id, is_voter))
    }

    pub(crate) async fn remove(&self, name: &str, by: Option<&str>) -> Result<(), MembershipError> {
        let (id, is_voter) = self.check_removal(name)?;
        // Before the membership changes: otherwise the master would ask to be added again, and a leader that removes itself could not
        // propose the command any more.
        // Version 3 introduced `Command::RevokeNode`, and version 4 its field `master`.
        if self.read(|state| state.has(Feature::Revocations) && !state.is_revoked(&id.to_string())) {
            let master = self.read(|state| state.has(Feature::RemovedMasters)).then(|| name.to_owned());
            let revoke = Command::RevokeNode { id: id.to_string(), master, at: clock::now() };
            let revoked = self.propose(self.with_principal(by, revoke)).await;
            revoked.map_err(|error| match error {
                ProposeError::NotLeader { leader } => MembershipError::NotLeader { leader },
                error => MembershipError::Unavailable(error.to_string()),
            })?;
        }
        let ids = BTreeSet::from([id]);
        let change = if is_voter { ChangeMembers::RemoveVoters(ids) } else { ChangeMembers::RemoveNodes(ids) };
        self.change_members(change).await?;
        tracing::info!(master = name, id, "removed a master");
        Ok(())
    }

    /// Checks that a majority of the future voters is reachable. The change needs it, and so does every later entry.
    pub(crate) fn check_majority(&self, voters: &BTreeSet<u64>) -> Result<(), MembershipError> {
        let reachable = voters.iter().filter(|voter| self.is_reachable(**voter)).count();
        if reachable * 2 > voters.len() {
            return Ok(());
        }
        Err(MembershipError::NoMajority { voters: voters.len(), reachable })
    }
}

pub(crate) fn membership_error(error: RaftError<Types, ClientWriteError<Types>>) -> MembershipError {
    let unavailable = |reason: &str| MembershipError::Unavailable(reason.to_owned());
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) if forward.reason == ForwardReason::LeaseExpired => {
            unavailable("no majority of the masters responds")
        }
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward) | ClientWriteError::LogEntryDiscarded(forward)) => {
            MembershipError::NotLeader { leader: leader_of(forward) }
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
            ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_) => MembershipError::Busy,
            ChangeMembershipError::EmptyMembership(_) => MembershipError::Last,
            ChangeMembershipError::LearnerNotFound(_) => unavailable("the master was removed in the meantime"),
            error => unavailable(&error.to_string()),
        },
        error => unavailable(&error.to_string()),
    }
}
