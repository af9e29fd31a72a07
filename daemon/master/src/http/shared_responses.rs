//! One response for many clients. Every open page requests the status and a list again whenever the cluster has changed, and tools for Mesos
//! poll its whole state. Clients that wait for the same response share it, so they cost the master little more than one client does.

use super::caller::Caller;
use super::request::{parameters, prefers};
use bytes::Bytes;
use drover_api::routes::{Kind, Route};
use hyper::{HeaderMap, Response, Uri};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// After computing a response, the master pauses for the time that this took, multiplied by this factor, before it computes the same one again.
/// This limits the load for any number of clients.
const PAUSE_FACTOR: u32 = 10;

/// Maximum duration of the pause, and its duration for clients that accept it ([`can_wait`]).
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Maximum number of responses that are kept, each until another request comes at least [`PAUSE_MAX`] later. Requests for others are
/// answered separately.
const RESPONSES_MAX: usize = 64;

/// The latest responses.
#[derive(Default)]
pub(super) struct SharedResponses(Mutex<HashMap<RequestKey, SharedResponse>>);

/// Requests with equal keys get the same response. It depends on the caller only in whether it may read environment variables.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct RequestKey {
    path_and_query: String,
    sees_environments: bool,
}

/// The latest response to requests with one key. Locked while a new one is computed.
type SharedResponse = Arc<tokio::sync::Mutex<Option<Computed>>>;

struct Computed {
    started_at: Instant,
    finished_at: Instant,
    version: StateVersion,
    response: Response<Bytes>,
}

/// Index of the last applied log entry, and the time in seconds. What is not in the log, such as resource usage and the launch queue, may be
/// up to a second old.
pub(super) type StateVersion = (u64, i64);

impl RequestKey {
    /// `None` if responses to this request are not shared.
    pub(super) fn new(route: &Route, uri: &Uri, caller: &Caller) -> Option<Self> {
        let path_and_query = match route.kind {
            Kind::Shared => route.patterns[0].to_owned(),
            Kind::SharedList if parameters(uri).any(|(name, _)| name == "limit") => {
                format!("{}?{}", route.patterns[0], uri.query()?)
            }
            _ => return None,
        };
        Some(Self { path_and_query, sees_environments: caller.may_read_environments() })
    }

    /// For calls of Mesos' operator API, whose responses only depend on the type of the call and the encoding, which `kind` names. They contain no environments.
    pub(super) fn of_call(kind: String) -> Self {
        Self { path_and_query: kind, sees_environments: false }
    }
}

impl SharedResponses {
    /// Returns a response that is as new as one computed now. If the state has changed since the previous one, waits for the pause after it.
    pub(super) async fn get(
        &self,
        key: RequestKey,
        can_wait: bool,
        version: impl Fn() -> StateVersion,
        compute: impl Future<Output = Response<Bytes>> + Send + 'static,
    ) -> Response<Bytes> {
        let requested_at = Instant::now();
        let shared = self.shared_response(key);
        loop {
            let mut latest = Arc::clone(&shared).lock_owned().await;
            let version = version();
            if let Some(latest) = &*latest
                && (latest.started_at >= requested_at || latest.version == version)
            {
                return latest.response.clone();
            }
            let allowed_at = latest.as_ref().map_or(requested_at, |latest| latest.next_at(can_wait));
            if allowed_at > Instant::now() {
                // Clients that do not accept this pause may compute the response in the meantime.
                drop(latest);
                sleep_until(allowed_at).await;
                continue;
            }
            // A task of its own, so that the others get the response even if this client disconnects.
            let computed = tokio::spawn(async move {
                let started_at = Instant::now();
                let response = compute.await;
                *latest = Some(Computed { started_at, finished_at: Instant::now(), version, response: response.clone() });
                response
            });
            return computed.await.expect("computing a response does not panic");
        }
    }

    fn shared_response(&self, key: RequestKey) -> SharedResponse {
        let mut responses = self.0.lock().expect("nothing panics while it holds the responses");
        responses.retain(|_, shared| {
            let is_recent =
                |latest: &Option<Computed>| latest.as_ref().is_some_and(|latest| latest.finished_at.elapsed() < PAUSE_MAX);
            Arc::strong_count(shared) > 1 || shared.try_lock().is_ok_and(|latest| is_recent(&latest))
        });
        if responses.len() >= RESPONSES_MAX && !responses.contains_key(&key) {
            return SharedResponse::default();
        }
        Arc::clone(responses.entry(key).or_default())
    }
}

impl Computed {
    /// When the response may be computed again.
    fn next_at(&self, can_wait: bool) -> Instant {
        let pause = ((self.finished_at - self.started_at) * PAUSE_FACTOR).min(PAUSE_MAX);
        let next = self.finished_at + pause;
        if can_wait { next.max(self.started_at + PAUSE_MAX) } else { next }
    }
}

/// Whether the client accepts a response that is delayed by up to a second.
pub(super) fn can_wait(headers: &HeaderMap) -> bool {
    prefers(headers, "wait=1")
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::join_all;
    use std::sync::atomic::{AtomicU64, Ordering};

    fn status_key() -> RequestKey {
        RequestKey { path_and_query: "/status".to_owned(), sees_environments: true }
    }

    /// The state changes with `index`. A response contains the index of the state that it was computed from.
    #[derive(Default)]
    struct Master {
        shared: SharedResponses,
        index: Arc<AtomicU64>,
        computed: Arc<AtomicU64>,
    }

    impl Master {
        async fn get(&self, can_wait: bool) -> String {
            let (index, computed) = (Arc::clone(&self.index), Arc::clone(&self.computed));
            let compute = async move {
                computed.fetch_add(1, Ordering::SeqCst);
                let index = index.load(Ordering::SeqCst);
                tokio::time::sleep(Duration::from_millis(5)).await;
                Response::new(index.to_string().into())
            };
            let response = self.shared.get(status_key(), can_wait, || (self.index.load(Ordering::SeqCst), 0), compute).await;
            String::from_utf8(response.into_body().into()).unwrap()
        }

        fn computed(&self) -> u64 {
            self.computed.load(Ordering::SeqCst)
        }
    }

    // With one thread, all clients have sent their requests before the first response is computed.
    #[tokio::test]
    async fn clients_share_each_response() {
        let master = Master::default();
        for index in 0..3 {
            master.index.store(index, Ordering::SeqCst);
            for _ in 0..2 {
                let responses = join_all((0..50).map(|client| master.get(client % 2 == 0))).await;
                assert!(responses.iter().all(|response| *response == index.to_string()), "{responses:?}");
                assert_eq!(master.computed(), index + 1);
            }
        }
    }

    #[tokio::test]
    async fn a_client_that_accepts_no_delay_does_not_wait_for_those_that_do() {
        let (master, started_at) = (Master::default(), Instant::now());
        master.get(false).await;
        master.index.store(1, Ordering::SeqCst);
        tokio::select! {
            biased;
            _ = master.get(true) => assert!(started_at.elapsed() >= PAUSE_MAX, "it did not wait"),
            response = master.get(false) => assert_eq!(response, "1"),
        }
    }

    #[tokio::test]
    async fn the_master_also_pauses_after_a_response_that_took_longer_than_the_pause() {
        let (master, finished_at) = (Master::default(), Instant::now());
        let started_at = finished_at - PAUSE_MAX * 2;
        let latest = Computed { started_at, finished_at, version: (0, 0), response: Response::default() };
        *master.shared.shared_response(status_key()).lock().await = Some(latest);
        master.index.store(1, Ordering::SeqCst);
        assert_eq!(master.get(false).await, "1");
        assert!(finished_at.elapsed() >= PAUSE_MAX, "it did not pause");
    }

    #[test]
    fn clients_may_accept_a_delay() {
        let mut headers = HeaderMap::new();
        assert!(!can_wait(&headers));
        headers.insert("prefer", "return=minimal, wait=1".parse().unwrap());
        assert!(can_wait(&headers));
    }
}
