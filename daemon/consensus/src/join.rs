//! A master that is not a voter yet, or has a new address, asks the other masters to add it (`POST /cluster/v1/members`). If they do not,
//! [`Consensus::members`] on this master shows the reason.

use std::time::Duration;

use drover_core::state::supported_version;
use drover_pki::tls::Expect;
use drover_transport::client::{self, ClientError, ClusterClient};
use hyper::{Request, StatusCode};
use openraft::async_runtime::WatchReceiver;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

use crate::handle::Consensus;
use crate::membership::CHANGE_TIMEOUT;
use crate::types::Master;

/// Path of a request to add a master.
pub const MEMBERS_PATH: &str = "/cluster/v1/members";

/// Pause between two requests. A successful one has changed the membership by then.
const REQUEST_PAUSE: Duration = Duration::from_secs(1);

/// Size limit of a response.
const RESPONSE_LIMIT: usize = 64 << 10;

/// The master that is to be added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddMasterRequest {
    /// Raft node id.
    pub id: u64,
    /// Name of its node.
    pub name: String,
    /// Address of its cluster listener, `host:port`.
    pub address: String,
    /// Newest version of replicated data that it can read.
    #[serde(rename = "knows", default = "first_version")]
    pub supported_version: u32,
}

/// The first release does not send its version.
fn first_version() -> u32 {
    1
}

/// The response to an [`AddMasterRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddMasterResponse {
    /// Why the request was rejected. With status 200: why the new member has no vote yet.
    pub error: String,
    /// Address of the leader, if this master is not the leader.
    pub leader: Option<String>,
}

/// The status of this master in the membership that it knows.
enum MembershipStatus {
    /// A voter, with its current name and address.
    Voter,
    /// Not a voter yet, or its name or address has changed.
    Outdated,
    /// Removed from the cluster.
    Removed,
}

/// The result of a request to be added.
enum JoinReply {
    /// This master is a member. The text says why it has no vote yet; it may be empty.
    Added(String),
    /// The request has to be sent to the leader, at this address.
    Redirect(String),
    /// This master was removed from the cluster.
    Removed,
    /// The request was rejected, with the reason.
    Rejected(String),
}

impl Consensus {
    /// Asks the other masters to add this one, until it is a voter with its current address, or was removed. The cluster listener must be
    /// running, because the leader replicates the log to this master before it gets its vote.
    pub async fn request_membership(&self) {
        while let MembershipStatus::Outdated = self.membership_status() {
            let Master { id, name, address } = &self.inner.local;
            if self.inner.view.borrow().leader == Some(*id) {
                if let Err(error) = self.add_master(*id, name, address, supported_version()).await {
                    tracing::debug!(%error, "the leader cannot change its own address yet");
                }
            } else {
                // Another master may respond slowly. If this one becomes the leader in the meantime, it needs no response.
                tokio::select! {
                    reason = self.ask_all_masters() => self.set_no_vote_reason(reason),
                    _ = self.wait_for_leader(|leader| leader == Some(*id)) => continue,
                }
            }
            tokio::select! {
                () = tokio::time::sleep(REQUEST_PAUSE) => {}
                () = self.inner.stop.cancelled() => return,
            }
        }
        *self.no_vote_reason() = None;
    }

    /// Stores why this master has no vote yet. Logs it if it has changed.
    fn set_no_vote_reason(&self, reason: String) {
        let mut current = self.no_vote_reason();
        if current.as_ref() != Some(&reason) {
            match reason.is_empty() {
                true => tracing::info!("this master is a member, and gets its vote once it has caught up"),
                false => tracing::warn!("this master has no vote yet: {reason}"),
            }
            *current = Some(reason);
        }
    }

    /// Asks the other masters in turn until one has added this master. Returns why it has no vote yet.
    async fn ask_all_masters(&self) -> String {
        let mut errors = Vec::new();
        for address in self.other_addresses() {
            match self.ask_leader(address).await {
                Ok(reason) => return reason,
                Err(error) => errors.push(error),
            }
        }
        match errors.is_empty() {
            true => "it knows no other master".to_owned(),
            false => errors.join("; "),
        }
    }

    /// The known addresses of the other masters.
    fn other_addresses(&self) -> BTreeSet<String> {
        let members = self.members().into_iter().filter(|member| member.id != self.inner.local.id);
        let mut addresses: BTreeSet<String> = members.map(|member| member.address).collect();
        addresses.extend(self.inner.credentials.identity.peers.iter().cloned());
        addresses.remove(&self.inner.local.address);
        addresses
    }

    fn membership_status(&self) -> MembershipStatus {
        let metrics = self.inner.raft.metrics();
        let known = metrics.borrow_watched();
        let local = &self.inner.local;
        let node = known.membership_config.membership().get_node(&local.id);
        let is_voter = known.membership_config.voter_ids().any(|voter| voter == local.id);
        let has_changed = node.is_some_and(|node| node.address != local.address || node.name != local.name);
        if is_voter && !has_changed {
            MembershipStatus::Voter
        } else if *self.inner.network.removed().borrow() {
            MembershipStatus::Removed
        } else {
            MembershipStatus::Outdated
        }
    }

    /// Sends the request to one master, and from there to the leader. `Ok` if this master is a member now.
    async fn ask_leader(&self, first: String) -> Result<String, String> {
        let Master { id, name, address } = self.inner.local.clone();
        let request = AddMasterRequest { id, name, address, supported_version: supported_version() };
        let mut address = first;
        for _redirect in 0..3 {
            match self.send_request(&address, &request).await {
                Ok(JoinReply::Added(reason)) => return Ok(reason),
                Ok(JoinReply::Redirect(leader)) => address = leader,
                Ok(JoinReply::Removed) => {
                    self.inner.network.set_removed();
                    return Ok("it was removed".to_owned());
                }
                Ok(JoinReply::Rejected(reason)) => return Err(format!("{address} does not add it: {reason}")),
                Err(error) => return Err(drover_transport::client::error_chain(&error)),
            }
        }
        Err(format!("{address} names yet another leader"))
    }

    async fn send_request(&self, address: &str, request: &AddMasterRequest) -> Result<JoinReply, ClientError> {
        let client = ClusterClient::new(&self.inner.credentials, address, Expect::AnyMaster);
        let body = drover_core::model::json::to_vec(request);
        let request = Request::post(MEMBERS_PATH).body(client::full(body)).expect("a constant path makes a request");
        // A leader of the previous release responds only when this master has its vote.
        let response = tokio::time::timeout(CHANGE_TIMEOUT, client.call(request, RESPONSE_LIMIT));
        let response = response.await.map_err(|_| ClientError::Timeout { address: address.to_owned() })??;
        let body: Option<AddMasterResponse> = serde_json::from_slice(response.body()).ok();
        Ok(match (response.status(), body) {
            (StatusCode::OK | StatusCode::NO_CONTENT, body) => {
                JoinReply::Added(body.map_or_else(String::new, |body| body.error))
            }
            (StatusCode::MISDIRECTED_REQUEST, Some(AddMasterResponse { leader: Some(leader), .. })) => {
                JoinReply::Redirect(leader)
            }
            (StatusCode::GONE, _) => JoinReply::Removed,
            (_, Some(body)) => JoinReply::Rejected(body.error),
            (status, None) => JoinReply::Rejected(status.to_string()),
        })
    }
}
