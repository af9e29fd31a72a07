//! The invariant about notices.

use super::Violation;
use drover_core::decide::outbox::Batch;
use drover_core::model::cluster::notice::Cause;
use drover_core::model::ids::RunId;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command, RunOutcome};
use std::collections::BTreeSet;

/// The failed runs of jobs with a notifier, each with the time of its failure.
#[derive(Debug, Default)]
pub(crate) struct Notices {
    failed: BTreeSet<(RunId, Timestamp)>,
    received: BTreeSet<(RunId, Timestamp)>,
}

impl Notices {
    /// A command was applied. `before`: the state before it.
    pub(super) fn committed(&mut self, command: &Command, before: &ClusterState) {
        if let Command::FinishRun { run, outcome: RunOutcome::Failed, at, .. } = command
            && !before.jobs[&before.runs[run].job].job.notify.notifiers.is_empty()
        {
            self.failed.insert((run.clone(), *at));
        }
    }

    /// The receiver has got a message.
    pub(crate) fn received(&mut self, batch: &Batch) {
        let failures = batch.notices.iter().filter(|notice| notice.cause == Cause::Failed);
        self.received.extend(failures.filter_map(|notice| Some((notice.run.clone()?, notice.at))));
    }

    /// To be called when the outbox is empty.
    pub(crate) fn each_failure_is_notified(&self) -> Result<(), Violation> {
        match self.failed.symmetric_difference(&self.received).next() {
            Some((run, at)) => Err(("each failure is notified at least once, and no other", format!("{run} at {at}"))),
            None => Ok(()),
        }
    }
}
