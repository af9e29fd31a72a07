//! The restores into directories of this node. A restore continues without its leader. The order of the next leader only follows it, or gets
//! its result. It ends with the agent, or when its directory is to be deleted, which is how a leader cancels it.

use crate::prepare::transfers::Running;
use drover_api::agent::TransferReport;
use drover_core::model::ids::VolumeId;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{mpsc, watch};
use tokio_util::task::AbortOnDropHandle;

/// By the id of the new directory, which is never used again. `None`: it is ordered, and has not started. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Restores(Arc<Mutex<HashMap<VolumeId, Option<Restore>>>>);

struct Restore {
    /// Its last report, as a line. Empty before the first.
    last: watch::Receiver<Vec<u8>>,
    /// Whether another attempt may succeed where this one has not.
    is_interrupted: Arc<AtomicBool>,
    _task: AbortOnDropHandle<()>,
}

impl Restores {
    /// Must be called when an order arrives, so that a deletion which arrives after it is in time.
    pub(super) fn expect(&self, directory: &VolumeId) {
        self.lock().entry(directory.clone()).or_default();
    }

    /// Stops the restore into a directory, and forgets its result.
    pub(crate) fn remove(&self, directory: &VolumeId) {
        self.lock().remove(directory);
    }

    /// Sends the reports of the restore into a directory as those of the order `running`. Unless that restore is in progress or has its
    /// result, `work` makes it. Only returns if the directory is to be deleted.
    pub(super) async fn follow<F: Future<Output = TransferReport> + Send>(
        &self,
        directory: &VolumeId,
        running: &Running,
        work: impl FnOnce(Running) -> F + Send + 'static,
    ) {
        let last = self.lock().get_mut(directory).map(|restore| {
            restore.take_if(|earlier| earlier.is_interrupted.load(Ordering::SeqCst));
            restore.get_or_insert_with(|| Restore::start(running, work)).last.clone()
        });
        let Some(mut last) = last else { return };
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

    fn lock(&self) -> MutexGuard<'_, HashMap<VolumeId, Option<Restore>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Restore {
    fn start<F: Future<Output = TransferReport> + Send>(
        running: &Running,
        work: impl FnOnce(Running) -> F + Send + 'static,
    ) -> Self {
        let ((reports, mut lines), (to_followers, last)) = (mpsc::channel(4), watch::channel(Vec::new()));
        let (own, for_result) = (running.reporting_to(reports.clone()), running.reporting_to(reports));
        let is_interrupted = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_interrupted);
        let finish = async move {
            let result = work(own).await;
            flag.store(matches!(result, TransferReport::Interrupted { .. }), Ordering::SeqCst);
            for_result.report(&result).await;
        };
        let keep_last = async move {
            while let Some(line) = lines.recv().await {
                to_followers.send_replace(line);
            }
        };
        let task = tokio::spawn(async move { _ = tokio::join!(keep_last, finish) });
        Self { last, is_interrupted, _task: AbortOnDropHandle::new(task) }
    }
}
