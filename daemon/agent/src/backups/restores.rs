//! The restores into directories of this node. A restore continues without its leader. The order of the next leader only follows it, or gets
//! its result. It ends with the agent, or when its directory is to be deleted, which is how a leader cancels it.

use crate::prepare::transfers::Running;
use drover_api::agent::TransferReport;
use drover_core::model::ids::VolumeId;
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{mpsc, watch};
use tokio_util::task::AbortOnDropHandle;

/// By the id of the new directory, which is never used again. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Restores(Arc<Mutex<HashMap<VolumeId, Restore>>>);

struct Restore {
    /// Its last report, as a line. Empty before the first.
    last: watch::Receiver<Vec<u8>>,
    _task: AbortOnDropHandle<()>,
}

impl Restores {
    /// Stops the restore into a directory, and forgets its result.
    pub(crate) fn remove(&self, directory: &VolumeId) {
        self.lock().remove(directory);
    }

    /// Sends the reports of the restore into a directory as those of the order `running`. If there is no such restore, `work` makes it.
    pub(super) async fn follow<F: Future<Output = TransferReport> + Send>(
        &self,
        directory: &VolumeId,
        running: &Running,
        work: impl FnOnce(Running) -> F + Send + 'static,
    ) -> Infallible {
        let start = || {
            let ((reports, mut lines), (to_followers, last)) = (mpsc::channel(4), watch::channel(Vec::new()));
            let (own, result) = (running.reporting_to(reports.clone()), running.reporting_to(reports));
            let task = tokio::spawn(async move {
                let keep_last = async {
                    while let Some(line) = lines.recv().await {
                        to_followers.send_replace(line);
                    }
                };
                tokio::join!(keep_last, async move { result.report(&work(own).await).await });
            });
            Restore { last, _task: AbortOnDropHandle::new(task) }
        };
        let mut last = self.lock().entry(directory.clone()).or_insert_with(start).last.clone();
        loop {
            let line = last.borrow_and_update().clone();
            if !line.is_empty() {
                running.forward_report(line).await;
            }
            if last.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<VolumeId, Restore>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
