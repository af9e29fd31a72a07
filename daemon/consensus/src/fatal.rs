//! Watches for errors after which consensus cannot continue.

use drover_core::state::TooNew;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::state_machine::Raft;
use crate::view::View;

/// Starts the task that notices a fatal error of openraft, and entries of a version that this build cannot read. The receiver gets the reason.
pub(crate) fn watch(
    raft: &Raft,
    mut view: watch::Receiver<View>,
    mut unsupported_entry: watch::Receiver<Option<TooNew>>,
    tracker: &TaskTracker,
    stop: CancellationToken,
) -> watch::Receiver<Option<String>> {
    let (sender, receiver) = watch::channel(None);
    // These change several times for each entry. The view is closed when they have the error.
    let metrics = raft.metrics();
    tracker.spawn(async move {
        let mut has_exited = false;
        let reason = loop {
            let state = metrics.borrow_watched().running_state.clone();
            match state {
                Err(Fatal::Stopped) if stop.is_cancelled() => return,
                Err(Fatal::StorageError(error)) => break format!("the log or a snapshot failed: {error}"),
                Err(error) => break format!("consensus stopped: {error}"),
                Ok(()) if has_exited => break "consensus stopped: openraft has ended".to_owned(),
                Ok(()) => {}
            }
            tokio::select! {
                changed = view.changed() => has_exited = changed.is_err(),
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
