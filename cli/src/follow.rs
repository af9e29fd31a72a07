//! Follows work that the masters carry out, and that continues without the client.

use crate::exit::{Exit, Failure};
use crate::screen::{Color, Screen};
use std::time::Duration;

/// Waits, unless ^C comes first. `continues` then says what happens in the cluster.
pub(crate) async fn detachable<T>(
    screen: &Screen,
    continues: &str,
    waiting: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        result = waiting => result,
        _ = tokio::signal::ctrl_c() => {
            screen.notice(&screen.err.paint(Color::Bold, &format!("detached; {continues}")));
            Err(Failure::new(Exit::Detached, ""))
        }
    }
}

/// Repeats `read` until it returns a value. It also waits while there is no leader, because the next one continues the work.
pub(crate) async fn poll<T>(
    screen: &Screen,
    interval: Duration,
    mut read: impl AsyncFnMut() -> Result<Option<T>, Failure>,
) -> Result<T, Failure> {
    let mut has_leader = true;
    loop {
        match read().await {
            Ok(Some(value)) => return Ok(value),
            Ok(None) => has_leader = true,
            Err(failure) if failure.is_transient() => {
                if std::mem::take(&mut has_leader) {
                    screen.notice("no leader responds; waiting for one");
                }
            }
            Err(failure) => return Err(failure),
        }
        tokio::time::sleep(interval).await;
    }
}
