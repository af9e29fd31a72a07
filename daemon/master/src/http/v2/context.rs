//! What a decision is based on.

use super::updates::Updates;
use crate::config::Limits;
use crate::http::api::{Api, without_port};
use crate::http::decision::Decision;
use crate::http::response::ApiResponse;
use drover_api::v2::Error;
use drover_core::leader::LaunchQueue;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::DeploymentId;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;

/// Everything that a decision may depend on, besides the request itself.
pub(super) struct RequestContext<'a> {
    pub(super) state: &'a ClusterState,
    /// That of the caller.
    pub(super) grant: &'a Grant,
    /// The changes of apps that the request asks for.
    pub(super) updates: &'a Updates,
    pub(super) launch_queue: &'a LaunchQueue,
    pub(super) server: &'a ServerInfo,
    pub(super) now: Timestamp,
    /// The id for a new deployment.
    pub(super) new_id: DeploymentId,
    pub(super) limits: Limits,
}

/// This master and the leader, as clients reach them.
#[derive(Debug, Clone)]
pub(super) struct ServerInfo {
    pub(super) host: String,
    pub(super) port: u16,
    /// A follower handles only requests that allow stale data.
    pub(super) is_leader: bool,
    /// `host:port` of the leader's API.
    pub(super) leader: Option<String>,
}

impl ServerInfo {
    pub(super) fn new(api: &Api) -> Self {
        let is_leader = api.consensus.leadership().borrow().is_me;
        let host = without_port(&api.config.advertise).to_owned();
        Self { host, port: api.port(), is_leader, leader: api.leader_address() }
    }
}

/// A decision, or what is wrong with the request.
pub(super) type HandlerResult = Result<Decision<ApiResponse>, Error>;
