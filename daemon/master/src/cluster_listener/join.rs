//! Issues certificates: for new nodes with a join token, and for nodes that renew theirs.
//!
//! The token is checked before anything else. Then the certificate is made, but it is sent only after the use of the token has been
//! committed. So a token for one node never admits two, even if they use different masters or the leader changes.
//!
//! A token that replaces a machine is used in the same list of commands that [retires](crate::machines) that machine. It gives the role that
//! its creator has chosen, whatever the former machine was.

use itertools::Itertools;
use std::sync::Arc;
use std::time::Duration;

use drover_api::drover::{self as api, Succession, code};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::join_token::NodeRole;
use drover_core::state::{ClusterState, Command, Rejection};
use drover_pki::authority::AuthorityError;
use drover_pki::own_agent::new_heir_of_edge;
use drover_pki::tls::Expect;
use drover_pki::token::MalformedToken;
use drover_pki::{Authority, Credentials, Identity, JoinToken, PeerIdentity, Role, random_master_id};
use drover_transport::client::{self, Body, ClusterClient};
use drover_transport::join::{
    ANY_AUTHORITY, FORMER_PATH, FormerRequest, JOIN_PATH, JoinRequest, JoinResponse, RenewRequest, RenewResponse,
};
use hyper::body::{Bytes, Incoming};
use hyper::header::HeaderName;
use hyper::{Request, Response, StatusCode};
use tokio::time::Instant;

use super::body::{CONFIGURATION_LIMIT, parse, read, read_body};
use crate::agents::Agents;
use crate::clock;
use crate::http::forward::may_be_received;
use crate::http::json;
use crate::http::problem::ProblemResponse;
use crate::machines::{Found, find_gone};
use crate::node_certificates::{Shown, present_authority};
use drover_consensus::{Consensus, Leader, Master, Member, ProposeError};

/// How long a joining node waits for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Time limit for resolving the address of a new master.
const RESOLVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Marks a forwarded request: it is not forwarded again.
const FORWARDED: HeaderName = HeaderName::from_static("drover-handed-on");

/// Issues certificates.
pub(super) struct Admission {
    pub(super) consensus: Consensus,
    pub(super) agents: Arc<Agents>,
    pub(super) credentials: Credentials,
}

impl Admission {
    pub(super) async fn admit(&self, request: Request<Incoming>) -> Response<Body> {
        let is_forwarded = request.headers().contains_key(FORWARDED);
        let path = if request.uri().path() == FORMER_PATH { FORMER_PATH } else { JOIN_PATH };
        let admitted = async {
            let body = read_body(request).await?;
            let join: Option<JoinRequest> = (path == JOIN_PATH).then(|| parse(&body)).transpose()?;
            match (self.consensus.find_leader(Instant::now() + LEADER_TIMEOUT).await, join) {
                (Some(Leader::Me), Some(request)) => self.certify(request).await,
                (Some(Leader::Me), None) => self.describe_former(parse(&body)?).await,
                (Some(Leader::Other(_)), _) if is_forwarded => Err(unavailable("the leader has just changed")),
                (Some(Leader::Other(leader)), _) => self.forward(&leader, path, body).await,
                (None, _) => Err(unavailable("no master leads at the moment")),
            }
        };
        admitted.await.unwrap_or_else(Response::from)
    }

    async fn forward(&self, leader: &Master, path: &str, body: Bytes) -> Result<Response<Body>, ProblemResponse> {
        let client = ClusterClient::new(&self.credentials, leader.address.clone(), Expect::Master(leader.id));
        let request = Request::post(path).header(FORWARDED, "1").body(client::full(body));
        let request = request.expect("a constant path makes a request");
        match client.call(request, CONFIGURATION_LIMIT).await {
            Ok(response) => Ok(response.map(client::full)),
            Err(error) if may_be_received(&error) => Err(outcome_unknown(error.to_string())),
            Err(error) => Err(unavailable("the leader is unreachable").because(error.to_string())),
        }
    }

    /// The token in a request, with the authority that it must be for.
    fn read_token(&self, text: &str) -> Result<(JoinToken, Authority), ProblemResponse> {
        let token: JoinToken = text.parse().map_err(|error: MalformedToken| ProblemResponse::forbidden(error.to_string()))?;
        let authority = self.authority()?;
        if !token.is_for_ca(authority.certificate()) {
            return Err(ProblemResponse::forbidden("the token is not for this cluster").because(format!(
                "the token is for another cluster than {}, or older than its last rotation",
                authority.cluster()
            )));
        }
        Ok((token, authority))
    }

    async fn describe_former(&self, request: FormerRequest) -> Result<Response<Body>, ProblemResponse> {
        let (token, _) = self.read_token(&request.token)?;
        let role = match self.check_token(&token, NodeRole::Master).await {
            Ok(()) => api::NodeRole::Master,
            Err(_) => self.check_token(&token, NodeRole::Agent).await.map(|()| api::NodeRole::Agent)?,
        };
        let former = self.replaced_by(&token).await?.map(|gone| gone.machine.into());
        Ok(json(StatusCode::OK, &Succession { role, former }))
    }

    /// The machine that a valid token replaces, unless that has been removed meanwhile. Fails if it is not gone.
    async fn replaced_by(&self, token: &JoinToken) -> Result<Option<Found>, ProblemResponse> {
        let Some(name) = token.replaces() else { return Ok(None) };
        find_gone(&self.consensus, &self.agents, name, &[]).await
    }

    async fn certify(&self, request: JoinRequest) -> Result<Response<Body>, ProblemResponse> {
        let (token, authority) = self.read_token(&request.token)?;
        let role = match request.role {
            Role::Agent => NodeRole::Agent,
            Role::Master => NodeRole::Master,
        };
        self.check_token(&token, role).await?;
        let gone = self.replaced_by(&token).await?;
        let mut members = self.consensus.members();
        members.retain(|member| gone.iter().flat_map(|gone| &gone.member).all(|retired| retired.id != member.id));
        let former = members.iter().find(|member| self.is_former_self(member, &request, &token, &authority)).cloned();
        let id = match request.role {
            Role::Agent => {
                self.check_name_is_free(&request.name)?;
                let is_edge = gone.as_ref().is_some_and(|gone| gone.machine.is_edge);
                let id = if is_edge { new_heir_of_edge() } else { uuid::Uuid::new_v4() };
                id.to_string()
            }
            Role::Master => {
                let Some(advertise) = request.advertise.as_deref().filter(|address| client::is_address(address)) else {
                    let error = "a master needs an address under which the others reach it";
                    return Err(
                        ProblemResponse::bad_request(error).remedy("drover node join --role master --advertise HOST:7071")
                    );
                };
                check_resolves(advertise).await?;
                let is_taken = |member: &&Member| {
                    let is_same = member.name == request.name || member.address == advertise;
                    is_same && Some(*member) != former.as_ref() && !self.consensus.may_be_replaced(member.id, member.role)
                };
                let taken = members.iter().find(is_taken);
                if let Some(taken) = taken {
                    let error = format!("there is a master {} at {} already", taken.name, taken.address);
                    let remedy = format!("drover masters remove {}", taken.name);
                    return Err(ProblemResponse::conflict(error).remedy(remedy));
                }
                random_master_id().to_string()
            }
        };
        let identity = Identity {
            format: Identity::FORMAT,
            cluster: authority.cluster(),
            role: request.role,
            id,
            name: request.name,
            advertise: request.advertise.filter(|_| request.role == Role::Master),
            peers: members.into_iter().map(|member| member.address).collect_vec(),
            bootstrap: false,
            has_log: false,
            has_pending_tokens: false,
        };
        let certificate = sign(&authority, &identity.peer(), &request.hosts, &request.csr)?;
        let ca_key = (request.role == Role::Master).then(|| authority.key_pem());
        let response = JoinResponse { ca: authority.certificate_pem().to_owned(), certificate, identity, ca_key };

        self.use_token(&token, role, &response.identity, gone).await?;
        if let Some(Member { id, name, .. }) = former {
            tracing::info!(master = %name, id, "removing an unreachable master, because its machine joins again");
            let removed = self.consensus.remove_master(&name, &format!("join token {}", token.id())).await;
            removed.map_err(|error| {
                unavailable(&format!("the former master {name} was not removed")).because(error.to_string())
            })?;
        }
        tracing::info!(name = %response.identity.name, role = %response.identity.role, id = %response.identity.id, "node joined the cluster");
        Ok(json(StatusCode::OK, &response))
    }

    /// Whether a member is what the joining master was before its machine was installed again. Only for the permanent token, with which
    /// machines join while no operator is there to remove the member. The new master has a new id, and no vote until it has the log.
    fn is_former_self(&self, member: &Member, request: &JoinRequest, token: &JoinToken, authority: &Authority) -> bool {
        let is_same_machine = member.name == request.name && Some(&member.address) == request.advertise.as_ref();
        is_same_machine && self.consensus.is_unreachable(member.id) && *token == authority.key().token(Role::Master)
    }

    /// Checks that no reachable node has the name of the new one: constraints, `drover logs` and users could not distinguish them. If a machine
    /// is installed again, its old node is unreachable.
    fn check_name_is_free(&self, name: &str) -> Result<(), ProblemResponse> {
        let is_awaited = |state: &ClusterState| state.agent_by_host(name).map(|agent| state.is_awaited(agent));
        let Some(is_awaited) = self.consensus.read(is_awaited) else { return Ok(()) };
        if is_awaited {
            return Err(ProblemResponse::conflict(format!("the restored cluster had a node {name}, which may still connect"))
                .remedy("the same command in some seconds, when that node is unreachable"));
        }
        let remedy = format!(
            "drover node join … --name NAME   # or, if this is the same machine: drover nodes remove {name} --force, on a master"
        );
        Err(ProblemResponse::conflict(format!("there is a node {name} already, and it is reachable")).remedy(remedy))
    }

    /// Checks a token without using it. If it is unknown, this waits until all acknowledged entries are applied, and checks again.
    async fn check_token(&self, token: &JoinToken, role: NodeRole) -> Result<(), ProblemResponse> {
        let check = || self.consensus.read(|state| state.check_join_token(&token.hash(), role, clock::now()));
        if check().is_ok() {
            return Ok(());
        }
        let confirmed = self.consensus.read_index().await;
        confirmed.map_err(|_| unavailable("no master leads at the moment"))?;
        check().map_err(|refusal| ProblemResponse::forbidden(refusal.to_string()))
    }

    async fn use_token(
        &self,
        token: &JoinToken,
        role: NodeRole,
        new: &Identity,
        gone: Option<Found>,
    ) -> Result<(), ProblemResponse> {
        let node = self.consensus.read(|state| state.has(Feature::TokenCreators)).then(|| (new.id.clone(), new.name.clone()));
        let mut command = Command::UseJoinToken { hash: token.hash(), role, node, at: clock::now() };
        if let Some(gone) = gone {
            let by = format!("join token {}", token.id());
            let retirement = gone.begin_retirement(&self.consensus, &by).await?;
            let commands = [command].into_iter().chain(retirement).collect_vec();
            command = self.consensus.with_principal(Some(&by), Command::Atomic(commands));
        }
        self.consensus.propose(command).await.map_err(use_failed)?;
        Ok(())
    }

    pub(super) async fn renew(&self, shown: &Shown, request: Request<Incoming>) -> Response<Body> {
        let renewed = async {
            let (peer, can_change) = (&shown.peer, request.uri().query() == Some(ANY_AUTHORITY));
            let (request, authority) = (read::<RenewRequest>(request).await?, self.authority()?);
            if !can_change && !shown.is_signed_by(authority.certificate()) {
                return Err(ProblemResponse::conflict(
                    "the cluster has a new authority, which needs a newer drover on this node",
                ));
            }
            let certificate = sign(&authority, peer, &request.hosts, &request.csr)?;
            shown.record_next(&self.consensus, &certificate).await?;
            tracing::info!(name = %peer.name, role = %peer.role, id = %peer.id, "certificate renewed");
            let (ca, ca_key) =
                (Some(authority.certificate_pem().to_owned()), (peer.role == Role::Master).then(|| authority.key_pem()));
            Ok(json(StatusCode::OK, &RenewResponse { certificate, ca, ca_key }))
        };
        renewed.await.unwrap_or_else(Response::from)
    }

    fn authority(&self) -> Result<Authority, ProblemResponse> {
        present_authority(&self.consensus, &self.credentials).map_err(|why| unavailable(&why))
    }
}

fn sign(authority: &Authority, peer: &PeerIdentity, hosts: &[String], csr: &str) -> Result<String, ProblemResponse> {
    authority.certify(peer, hosts, csr).map_err(|error| match error {
        AuthorityError::Certificate(cause) => {
            tracing::error!(error = &cause as &dyn std::error::Error, "cannot issue a certificate");
            ProblemResponse::internal("the certificate cannot be issued")
        }
        error => ProblemResponse::bad_request("the node cannot have this certificate").because(error.to_string()),
    })
}

/// The response if the use of a token was not committed, or may not have been.
fn use_failed(error: ProposeError) -> ProblemResponse {
    match error {
        ProposeError::Rejected(Rejection::BadToken(reason)) => ProblemResponse::forbidden(reason),
        ProposeError::Rejected(refusal) => ProblemResponse::forbidden(refusal.to_string()),
        error @ ProposeError::Unavailable => outcome_unknown(error.to_string()),
        error => unavailable("the node was not admitted").because(error.to_string()),
    }
}

/// The token was not used.
fn unavailable(error: &str) -> ProblemResponse {
    ProblemResponse::no_leader(error).remedy("try again in a few seconds")
}

/// The node has no certificate, but its token may have been used.
fn outcome_unknown(cause: String) -> ProblemResponse {
    ProblemResponse::new(StatusCode::GATEWAY_TIMEOUT, code::UNKNOWN, "it is unknown whether the join token was used")
        .because(cause)
        .remedy("try again in a few seconds; if the token is used up then, create another one")
}

/// Checks that this master can resolve the address of a new one, before its token is used. If not, the others most likely
/// cannot either.
async fn check_resolves(address: &str) -> Result<(), ProblemResponse> {
    let reason = match tokio::time::timeout(RESOLVER_TIMEOUT, tokio::net::lookup_host(address)).await {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the resolver does not respond".to_owned(),
    };
    let error = format!("the leader cannot resolve {address}, where the other masters would reach this one");
    let remedy = "drover node join … --advertise ADDRESS:7071   # or make the name known to every master";
    Err(ProblemResponse::bad_request(error)
        .reason(drover_api::drover::ProblemReason::Unresolved)
        .because(reason)
        .remedy(remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_that_may_be_used_has_a_status_of_its_own() {
        for (error, status) in [
            (ProposeError::Rejected(Rejection::BadToken("used up".to_owned())), StatusCode::FORBIDDEN),
            (ProposeError::NotLeader { leader: None }, StatusCode::SERVICE_UNAVAILABLE),
            (ProposeError::TooBusy, StatusCode::SERVICE_UNAVAILABLE),
            (ProposeError::Unavailable, StatusCode::GATEWAY_TIMEOUT),
        ] {
            assert_eq!(use_failed(error.clone()).status, status, "{error}");
        }
    }
}
