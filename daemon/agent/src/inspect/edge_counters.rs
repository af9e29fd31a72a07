//! Passes the leader's queries for the requests of an app to the edge of this node.

use drover_api::agent::NodeReply;
use drover_core::decide::services::RequestCounter;
use drover_core::model::ids::AppId;
use tokio::sync::{mpsc, oneshot};

/// The counter, if the edge serves an HTTP port of the app, or the reason why it is unknown.
type Reading = Result<Option<RequestCounter>, String>;

/// Takes an app, and who gets its reading.
#[derive(Debug, Clone)]
pub struct EdgeCounters(pub mpsc::Sender<(AppId, oneshot::Sender<Reading>)>);

impl EdgeCounters {
    pub(crate) async fn reply(self, app: AppId) -> NodeReply {
        let (asker, reading) = oneshot::channel();
        let reading = match self.0.try_send((app, asker)) {
            Ok(()) => reading.await.unwrap_or_else(|_| Err("its edge is stopping".to_owned())),
            Err(_) => Err("its edge is busy".to_owned()),
        };
        reading.map_or_else(|reason| NodeReply::Failed { reason }, |counter| NodeReply::Requests { counter })
    }
}
