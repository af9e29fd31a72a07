//! Starts Tokio's tasks. Tokio is compiled again for each type of future or closure that it runs, so these functions box them.

use std::any::Any;

use futures_util::future::BoxFuture;
use itertools::Itertools;
use tokio::task::{JoinError, JoinHandle};
use tokio_util::task::TaskTracker;

type Output = Box<dyn Any + Send>;

/// As [`tokio::spawn`].
pub fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(task))
}

/// As [`TaskTracker::spawn`].
pub fn spawn_in(tracker: &TaskTracker, task: impl Future<Output = ()> + Send + 'static) {
    spawn(tracker.track_future(task));
}

/// As [`tokio::task::spawn_blocking`], but `work` starts when the result is awaited.
///
/// # Errors
/// `work` has panicked, or the runtime stops.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    let output = spawn_blocking_boxed(Box::new(move || -> Output { Box::new(work()) })).await?;
    Ok(*output.downcast::<T>().expect("`work` returns this type"))
}

/// As [`futures_util::future::join_all`].
pub fn join_all<'a, F: Future<Output: Send> + Send + 'a>(
    futures: impl IntoIterator<Item = F>,
) -> BoxFuture<'a, Vec<F::Output>> {
    let futures = futures.into_iter().collect_vec();
    Box::pin(async move {
        let mut outputs = Vec::new();
        outputs.resize_with(futures.len(), || None);
        let mut boxed: Vec<BoxFuture<'_, ()>> = Vec::new();
        for (future, output) in futures.into_iter().zip(&mut outputs) {
            boxed.push(Box::pin(async { *output = Some(future.await) }));
        }
        futures_util::future::join_all(boxed).await;
        outputs.into_iter().map(|output| output.expect("all have ended")).collect_vec()
    })
}

#[inline(never)]
fn spawn_boxed(task: BoxFuture<'static, ()>) -> JoinHandle<()> {
    tokio::spawn(task)
}

#[inline(never)]
fn spawn_blocking_boxed(work: Box<dyn FnOnce() -> Output + Send>) -> JoinHandle<Output> {
    tokio::task::spawn_blocking(work)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::watch;

    #[test]
    fn joined_futures_run_together_and_keep_their_order() {
        // Each waits for the one after it.
        let turn = &watch::Sender::new(3);
        let mut all = super::join_all([1, 2, 3].map(|number| async move {
            turn.subscribe().wait_for(|turn| *turn == number).await.unwrap();
            turn.send_replace(number - 1)
        }));
        assert_eq!((0..3).find_map(|_| (&mut all).now_or_never()), Some(vec![1, 2, 3]));
    }
}
