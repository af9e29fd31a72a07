//! Tokio's tasks and blocking threads, for work of any type. Tokio's own functions are compiled again for each future and each closure,
//! with tens of kilobytes of code. These give it only one type of each.

use futures_util::future::BoxFuture;
use std::any::Any;
use std::io;
use tokio::task::JoinHandle;

type AnyResult = Box<dyn Any + Send>;

/// As [`tokio::spawn`].
pub(crate) fn spawn(work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn::<BoxFuture<'static, ()>>(Box::pin(work))
}

/// Starts work on a blocking thread.
pub(crate) fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<AnyResult> {
    let work: Box<dyn FnOnce() -> AnyResult + Send> = Box::new(|| Box::new(work()));
    tokio::task::spawn_blocking(work)
}

/// Does work on a blocking thread, which continues if the future is dropped. The error is its panic.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    Ok(*spawn_blocking(work).await?.downcast().expect("it is the result of `work`"))
}

/// As [`tokio::task::block_in_place`].
pub(crate) fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    let (mut work, mut result) = (Some(work), None);
    tokio::task::block_in_place::<&mut dyn FnMut(), ()>(&mut || result = work.take().map(|work| work()));
    result.expect("it was called")
}
