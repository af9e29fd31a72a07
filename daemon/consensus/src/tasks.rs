//! Starts Tokio's tasks. Tokio is compiled again for each type of future or closure that it runs, so these functions box them.

use std::any::Any;

use futures_util::future::BoxFuture;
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

#[inline(never)]
fn spawn_boxed(task: BoxFuture<'static, ()>) -> JoinHandle<()> {
    tokio::spawn(task)
}

#[inline(never)]
fn spawn_blocking_boxed(work: Box<dyn FnOnce() -> Output + Send>) -> JoinHandle<Output> {
    tokio::task::spawn_blocking(work)
}
