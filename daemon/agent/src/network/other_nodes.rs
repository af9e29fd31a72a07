//! Asks for the peers that a node of a large cluster lacks. It gets those of its tasks and of the names in use anyway, but its own programs
//! and the test of the network may use any address.

use super::probe::responds;
use crate::asked_topics::Asker;
use drover_core::decide::services::{Services, ServicesRevision, Topic};
use drover_core::model::cluster::network::Subnet;
use futures_util::future::join_all;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::debug;

/// Time between two looks at the router's record. A client of TCP is refused after about 3 s.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long a test waits until two nodes know each other, and the pause between two looks. The leader waits 5 s for the whole test.
const MEETING_TIMEOUT: Duration = Duration::from_secs(3);
const MEETING_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Clone)]
pub(super) struct OtherNodes {
    services: watch::Receiver<ServicesRevision>,
    asker: Arc<Asker>,
}

impl OtherNodes {
    /// Starts a Tokio task that asks for the subnets which the node's programs want. `names`: the directory with its `services.json`.
    pub(super) fn start(services: watch::Receiver<ServicesRevision>, names: &Path) -> Self {
        let others = Self { services, asker: Arc::new(Asker::new(names)) };
        tokio::spawn(others.clone().follow_router());
        others
    }

    /// Makes the nodes with these routers peers, and waits for a moment until they respond.
    pub(super) async fn meet(&self, routers: &[Ipv4Addr]) {
        let services = Arc::clone(&self.services.borrow().services);
        let Some(own) = services.subnet.filter(|_| has_other_nodes(&services)) else { return };
        let meetings = routers.iter().map(|&router| async move {
            // The socket only queues a few topics.
            while !self.asker.ask(&Topic::subnet(Subnet::around(router, own.prefix()))) || !responds(router).await {
                sleep(MEETING_PAUSE).await;
            }
        });
        // The test reports those that do not respond.
        timeout(MEETING_TIMEOUT, join_all(meetings)).await.ok();
    }

    async fn follow_router(mut self) {
        while self.services.wait_for(|revision| has_other_nodes(&revision.services)).await.is_ok() {
            match tokio::task::spawn_blocking(drover_network::wanted_subnets).await {
                Ok(Ok(subnets)) => {
                    for subnet in subnets {
                        // The socket only queues a few topics. The router keeps the rest for the next look.
                        self.asker.ask(&Topic::subnet(subnet));
                        tokio::task::yield_now().await;
                    }
                }
                failure => debug!("asking again for the subnets that the node wants: {failure:?}"),
            }
            sleep(INTERVAL).await;
        }
    }
}

/// Whether the node is on the cluster network, and does not know all its nodes.
pub(super) fn has_other_nodes(services: &Services) -> bool {
    services.subnet.is_some() && !services.covers(&Topic::nodes())
}
