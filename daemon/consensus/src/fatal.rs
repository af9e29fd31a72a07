//! Watches for errors after which consensus cannot continue.

use drover_core::state::TooNew;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::tasks;
use crate::types::{Fatal, Raft};

/// Starts the task that notices a fatal error of openraft, and entries of a version that this build cannot read. The receiver gets the reason.
pub(crate) fn watch(
    raft: &Raft,
    mut unsupported_entry: watch::Receiver<Option<TooNew>>,
    tracker: &TaskTracker,
    stop: CancellationToken,
) -> watch::Receiver<Option<String>> {
    let (sender, receiver) = watch::channel(None);
    // `metrics` changes several times for each entry. openraft drops the senders of both when it has reported its error.
    let (metrics, mut server) = (raft.metrics(), raft.server_metrics());
    tasks::spawn_in(tracker, async move {
        let mut has_exited = false;
        let reason = loop {
            let state = metrics.borrow().running_state.clone();
            match state {
                Err(Fatal::Stopped) if stop.is_cancelled() => return,
                Err(Fatal::StorageError(error)) => break format!("the log or a snapshot failed: {error}"),
                Err(error) => break format!("consensus stopped: {error}"),
                Ok(()) if has_exited => break "consensus stopped: openraft has ended".to_owned(),
                Ok(()) => {}
            }
            tokio::select! {
                changed = server.changed() => has_exited = changed.is_err(),
                () = stop.cancelled() => return,
                Ok(()) = unsupported_entry.changed() => {
                    if let Some(too_new) = &*unsupported_entry.borrow_and_update() {
                        break format!("this master cannot follow the others: {too_new}");
                    }
                }
            }
        };
        tracing::error!(%reason, "fatal error, stopping this master");
        sender.send_replace(Some(reason));
        // Keeps the sender open for later subscribers.
        stop.cancelled().await;
    });
    receiver
}
