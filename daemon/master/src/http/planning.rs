//! The state on which changes of apps and jobs are planned: the committed state with the changes that are proposed, but not committed yet.
//!
//! Each change is planned on the result of all earlier ones, so it sees the service ports, versions and parents that they assign. It does not
//! wait until they are committed. So one log entry can contain the changes of many clients.
//!
//! ```text
//! lock ─▶ plan ─▶ submit ─▶ unlock ─▶ committed ─▶ response
//!                              └─▶ the next change is planned
//! ```
//! The leader's own decisions and status updates are missing in the predicted state, so it is replaced regularly. `apply` rejects a change if
//! other definitions have changed than it was planned on ([`Command::By`](drover_core::state::Command::By)). It is then planned again, and
//! finally with [exclusive access](PlanningState::exclusive).
//!
//! A submitted change is in progress until it has a result, even if its client disconnects ([`Uninterrupted`]): it is proposed all the same,
//! and the next copy contains it.

use drover_consensus::Consensus;
use drover_core::state::ClusterState;
use std::ops::{Deref, DerefMut};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, MutexGuard, watch};
use tracing::Instrument;

/// How long one predicted state is used. Then the next change waits until all earlier ones are committed, and copies the committed state.
/// Nothing is planned during this wait, so it must be rare. An outdated state only costs another attempt.
const AGE_MAX: Duration = Duration::from_secs(1);

/// Shared by all requests that change apps or jobs. Clones share it, too.
#[derive(Default, Clone)]
pub(super) struct PlanningState {
    /// The predicted state, and when the committed state was copied for it.
    predicted: Arc<Mutex<Option<(ClusterState, Instant)>>>,
    /// Number of changes that are submitted and have no result yet.
    in_flight: watch::Sender<usize>,
    /// Whether a change was not applied since the last copy.
    is_wrong: Arc<AtomicBool>,
}

/// The predicted state. While it exists, no other change is planned.
pub(super) struct Predicted<'a>(MutexGuard<'a, Option<(ClusterState, Instant)>>);

impl Deref for Predicted<'_> {
    type Target = ClusterState;

    fn deref(&self) -> &ClusterState {
        &self.0.as_ref().expect("`predict` has set it").0
    }
}

impl DerefMut for Predicted<'_> {
    fn deref_mut(&mut self) -> &mut ClusterState {
        &mut self.0.as_mut().expect("`predict` has set it").0
    }
}

impl Predicted<'_> {
    /// Removes the predicted state, because it contains a change that is not proposed. The next change copies the committed state.
    pub(super) fn discard(mut self) {
        *self.0 = None;
    }
}

/// While it exists, no other change is planned or in progress.
pub(super) struct Exclusive<'a> {
    _lock: MutexGuard<'a, Option<(ClusterState, Instant)>>,
}

/// A submitted change without a result.
pub(super) struct InFlight {
    planning: PlanningState,
    is_applied: bool,
}

/// A future that continues in a task of its own if it is dropped before it is ready.
pub(super) struct Uninterrupted<T: Send + 'static>(Option<Pin<Box<dyn Future<Output = T> + Send>>>);

impl PlanningState {
    /// Waits until it is this request's turn. Returns the state to plan on.
    pub(super) async fn predict(&self, consensus: &Consensus) -> Predicted<'_> {
        let mut predicted = self.predicted.lock().await;
        let is_recent = predicted.as_ref().is_some_and(|(_, copied_at)| copied_at.elapsed() < AGE_MAX);
        if !is_recent || *self.in_flight.borrow() == 0 || self.is_wrong.load(Ordering::Relaxed) {
            // Before the wait, because old copies take memory.
            *predicted = None;
            self.wait_for_results().await;
            self.is_wrong.store(false, Ordering::Relaxed);
            *predicted = Some((consensus.copy().1, Instant::now()));
        }
        Predicted(predicted)
    }

    /// Waits until no other change is in progress. Then plan on the committed state.
    pub(super) async fn exclusive(&self) -> Exclusive<'_> {
        let mut predicted = self.predicted.lock().await;
        *predicted = None;
        self.wait_for_results().await;
        Exclusive { _lock: predicted }
    }

    /// Registers a submitted change, until the result is dropped. The caller still has the predicted state, or exclusive access.
    pub(super) fn submitted(&self) -> InFlight {
        self.change_in_flight(|count| count + 1);
        InFlight { planning: self.clone(), is_applied: false }
    }

    /// Only 0 is waited for, so other numbers wake nobody.
    fn change_in_flight(&self, change: fn(usize) -> usize) {
        self.in_flight.send_if_modified(|count| {
            *count = change(*count);
            *count == 0
        });
    }

    async fn wait_for_results(&self) {
        let mut in_flight = self.in_flight.subscribe();
        in_flight.wait_for(|count| *count == 0).await.expect("`self` has the sender");
    }
}

impl InFlight {
    /// Waits for the results of the change. If a command was not applied, the predicted state is wrong.
    pub(super) async fn wait_for<E>(mut self, results: impl Future<Output = Vec<Result<u64, E>>>) -> Vec<Result<u64, E>> {
        let results = results.await;
        self.is_applied = results.iter().all(Result::is_ok);
        results
    }
}

impl<T: Send + 'static> Uninterrupted<T> {
    pub(super) fn new(future: impl Future<Output = T> + Send + 'static) -> Self {
        Self(Some(Box::pin(future)))
    }
}

impl<T: Send + 'static> Future for Uninterrupted<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let future = self.0.as_mut().expect("a future is not polled after it was ready");
        let output = ready!(future.as_mut().poll(context));
        self.0 = None;
        Poll::Ready(output)
    }
}

impl<T: Send + 'static> Drop for Uninterrupted<T> {
    fn drop(&mut self) {
        // Without a runtime, the process exits.
        if let Some(rest) = self.0.take()
            && Handle::try_current().is_ok()
        {
            tokio::spawn(async move { drop(rest.await) }.in_current_span());
        }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if !self.is_applied {
            self.planning.is_wrong.store(true, Ordering::Relaxed);
        }
        self.planning.change_in_flight(|count| count - 1);
        // Nobody needs the predicted state any more. If it is locked, the next change uses or replaces it.
        if *self.planning.in_flight.borrow() == 0
            && let Ok(mut predicted) = self.planning.predicted.try_lock()
        {
            *predicted = None;
        }
    }
}
