//! Streams to the leader for data that may be large or read slowly, such as logs. All share one connection, separate
//! from the session's, so that a master has one such connection per node instead of one per reader. It is opened with
//! the first stream and closed after a time without any.
//!
//! A slow reader blocks only its own stream, because the master's flow control window has room for all streams of a
//! connection.

use drover_api::agent::STREAMS_PATH;
use drover_transport::batch::batched;
use drover_transport::client::{Body, ClientError, ClusterClient};
use hyper::body::Bytes;
use hyper::{Request, Response};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tracing::debug;

/// The connection is closed when no stream has been open for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Opens streams to the current leader.
#[derive(Clone)]
pub(crate) struct StreamOpener {
    connection: watch::Receiver<Option<Arc<StreamConnection>>>,
}

/// The connection for streams to one leader. Lasts as long as the session.
pub(crate) struct StreamConnection {
    client: ClusterClient,
    /// Number of open streams.
    streams: AtomicUsize,
}

/// Counts as an open stream until it is dropped.
struct OpenStream(Arc<StreamConnection>);

impl StreamConnection {
    /// Creates a connection to the master of `session`. It connects when it is first used.
    pub(crate) fn for_session(session: &ClusterClient) -> Arc<Self> {
        Arc::new(Self { client: session.apart(), streams: AtomicUsize::new(0) })
    }

    fn open_stream(self: &Arc<Self>) -> OpenStream {
        self.streams.fetch_add(1, Ordering::Relaxed);
        OpenStream(Arc::clone(self))
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let connection = Arc::clone(&self.0);
        if connection.streams.fetch_sub(1, Ordering::Relaxed) > 1 {
            return;
        }
        tokio::spawn(async move {
            tokio::time::sleep(IDLE_TIMEOUT).await;
            // A stream that is opened at this moment keeps its connection.
            if connection.streams.load(Ordering::Relaxed) == 0 {
                connection.client.disconnect();
            }
        });
    }
}

impl StreamOpener {
    pub(crate) fn new(connection: watch::Receiver<Option<Arc<StreamConnection>>>) -> Self {
        Self { connection }
    }

    /// Sends batches of lines as the stream `name`, which the leader has chosen, until there are no more or they are no
    /// longer read.
    pub(crate) async fn send(&self, name: &str, batches: mpsc::Receiver<Vec<u8>>) {
        let Some(connection) = self.connection.borrow().clone() else { return };
        let stream = connection.open_stream();
        let body = batched(batches, |mut batch: Vec<u8>, to| to.append(&mut batch));
        let request = Request::post(format!("{STREAMS_PATH}{name}")).body(body).expect("a UUID is valid in a path");
        // An error does not affect the session.
        if let Err(error) = stream.0.client.send(request).await {
            debug!(stream = name, %error, "log stream failed");
        }
    }

    /// Sends a request to the leader and reads at most `limit` bytes of its response. `None`: there is no leader, or it was lost
    /// meanwhile.
    pub(crate) async fn call(&self, request: Request<Body>, limit: usize) -> Option<Result<Response<Bytes>, ClientError>> {
        let mut connection = self.connection.clone();
        let stream = connection.borrow_and_update().as_ref()?.open_stream();
        tokio::select! {
            response = stream.0.client.call(request, limit) => Some(response),
            _ = connection.changed() => None,
        }
    }

    /// Waits for a leader. Returns its client, and a receiver that changes when this leader is lost. `None`: the session has
    /// stopped.
    pub(crate) async fn leader(&self) -> Option<(ClusterClient, watch::Receiver<Option<Arc<StreamConnection>>>)> {
        let mut connection = self.connection.clone();
        let client = connection.wait_for(Option::is_some).await.ok()?.as_ref()?.client.clone();
        Some((client, connection))
    }

    /// Waits until the leader changes or is lost.
    pub(crate) async fn leader_changed(&self) {
        let mut connection = self.connection.clone();
        // Only changes from now on count.
        connection.mark_unchanged();
        // An error means that the session has stopped, and the leader is lost with it.
        let _gone = connection.changed().await;
    }
}
