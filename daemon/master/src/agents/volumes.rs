//! What the leader asks and knows about the directories of volumes on the nodes.

use super::Agents;
use drover_api::agent::{NodeQuery, NodeReply, VolumeUsage};
use drover_core::model::ids::{AgentId, VolumeId};
use std::sync::Arc;

impl Agents {
    /// Has an agent delete the directory of a volume, and its partial copies. It is no error if there are none.
    ///
    /// # Errors
    /// The reason, which follows the name of the node. The order can be repeated.
    pub(crate) async fn delete_volume(self: &Arc<Self>, agent: &AgentId, id: &VolumeId) -> Result<(), String> {
        match self.query_in_turn(agent, NodeQuery::DeleteVolume { volume: id.clone() }).await {
            Ok(NodeReply::VolumeDeleted) => Ok(()),
            Ok(_) => Err(super::query::NoReply::Malformed.to_string()),
            Err(no_reply) => Err(no_reply.to_string()),
        }
    }

    /// What a volume uses, if its agent has reported that.
    pub(crate) fn volume_usage(&self, agent: &AgentId, id: &VolumeId) -> Option<VolumeUsage> {
        self.usage.of_volume(agent, id)
    }
}
