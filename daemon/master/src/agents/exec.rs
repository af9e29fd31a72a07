//! The leader's order for a stream into a task. The agent opens it as it opens that of a [transfer](super::transfers).

use super::{Agents, Opened};
use crate::clock;
use drover_api::agent::{MasterMessage, NodeQuery};
use drover_api::exec::NodeExec;
use drover_core::model::ids::AgentId;
use drover_transport::client::Body;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long an agent may take to open the stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// While this exists, the agent may open the stream of this name.
struct Expected<'a>(&'a Agents, String);

impl Agents {
    /// Gives the client's frames to the agent, and returns the agent's. `None` if it does not respond.
    pub(crate) async fn open_exec(&self, agent: &AgentId, order: NodeExec, input: Body) -> Option<Body> {
        self.wait_for_reconnect(agent).await;
        let (expected, (waiting, opened)) = (Expected(self, clock::new_id()), oneshot::channel());
        self.transfers().insert(expected.1.clone(), (agent.clone(), waiting));
        if !self.send(agent, MasterMessage::Query { stream: expected.1.clone(), query: NodeQuery::Exec(order) }) {
            return None;
        }
        let Opened { from_agent, to_agent } = tokio::time::timeout(OPEN_TIMEOUT, opened).await.ok()?.ok()?;
        to_agent.send(input).ok().map(|()| from_agent)
    }
}

impl Drop for Expected<'_> {
    fn drop(&mut self) {
        self.0.transfers().remove(&self.1);
    }
}
