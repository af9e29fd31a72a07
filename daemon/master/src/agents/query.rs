//! Sends a query to a connected agent. The agent replies with a stream that contains one line.

use super::{Agents, Piece};
use drover_api::agent::{MasterMessage, NodeQuery, NodeReply};
use drover_core::model::ids::AgentId;
use std::sync::Arc;
use std::time::Duration;

/// How long to wait for a reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Size limit of a reply. Enough for some hundred processes with their command lines.
const REPLY_BYTES_MAX: usize = 1 << 20;

/// Why there is no reply. The message follows the name of the node: "node n1 is not connected".
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoReply {
    #[error("is not connected")]
    NotConnected,
    #[error("has a drover that is too old for this query")]
    TooOld,
    #[error("does not respond")]
    Timeout,
    #[error("cannot be queried now: there are too many queries")]
    Busy,
    #[error("sent an invalid reply")]
    Malformed,
    #[error("has no result: {0}")]
    Failed(String),
}

impl Agents {
    /// Sends a query, and waits for the reply.
    pub(crate) async fn query(self: &Arc<Self>, agent: &AgentId, query: NodeQuery) -> Result<NodeReply, NoReply> {
        let _permit = self.queries.try_acquire().map_err(|_| NoReply::Busy)?;
        self.send_query(agent, query).await
    }

    /// As [`Agents::query`], but waits if there are too many queries. The caller limits how many of its own wait.
    pub(crate) async fn query_in_turn(self: &Arc<Self>, agent: &AgentId, query: NodeQuery) -> Result<NodeReply, NoReply> {
        let _permit = self.queries.acquire().await.expect("it is never closed");
        self.send_query(agent, query).await
    }

    async fn send_query(self: &Arc<Self>, agent: &AgentId, query: NodeQuery) -> Result<NodeReply, NoReply> {
        self.wait_for_reconnect(agent).await;
        if !self.contacts().get(agent).ok_or(NoReply::NotConnected)?.answers_queries {
            return Err(NoReply::TooOld);
        }
        let mut stream = self.expect_stream(agent);
        if !self.send(agent, MasterMessage::Query { stream: stream.name().to_owned(), query }) {
            return Err(NoReply::NotConnected);
        }
        let read = async {
            let mut line = Vec::new();
            loop {
                match stream.next().await {
                    Some(Piece::Opened) => {}
                    Some(Piece::Data(bytes)) if line.len() + bytes.len() <= REPLY_BYTES_MAX => line.extend_from_slice(&bytes),
                    Some(Piece::Data(_)) => return Err(NoReply::Malformed),
                    Some(Piece::End) => return Ok(line),
                    None => return Err(NoReply::Timeout),
                }
            }
        };
        let line = tokio::time::timeout(REPLY_TIMEOUT, read).await.map_err(|_| NoReply::Timeout)??;
        match serde_json::from_slice(&line).map_err(|_| NoReply::Malformed)? {
            NodeReply::Failed { reason } => Err(NoReply::Failed(reason)),
            reply => Ok(reply),
        }
    }
}
