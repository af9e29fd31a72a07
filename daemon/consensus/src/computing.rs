//! Keeps long computations from delaying heartbeats. The runtime has one thread for each processor, and a thread that computes may also
//! be the one that is to watch the sockets.

use tokio::runtime::{Handle, RuntimeFlavor};

/// JSON of this length takes a few milliseconds.
const LARGE: usize = 64 << 10;

/// The same for log entries, which are only decoded and applied. Those of a busy leader, with hundreds of small commands, stay below it.
pub(crate) const LARGE_ENTRY: usize = 256 << 10;

/// Runs `work`, whose time grows with `bytes` of JSON. If these are many, the runtime's other tasks continue on another thread.
pub fn computing<R>(bytes: usize, work: impl FnOnce() -> R) -> R {
    let has_threads = || Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if bytes > LARGE && has_threads() { tokio::task::block_in_place(work) } else { work() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_a_large_computation() {
        let computation = tokio::spawn(async {
            let (sender, receiver) = mpsc::channel();
            tokio::spawn(async move { sender.send(()) });
            computing(LARGE + 1, || receiver.recv_timeout(Duration::from_secs(30)))
        });
        assert_eq!(computation.await.unwrap(), Ok(()));
    }
}
