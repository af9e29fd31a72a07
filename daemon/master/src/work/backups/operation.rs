//! A backup, a check, a restore or a deletion, as clients follow it.

use crate::clock;
use drover_api::agent::TransferProgress;
use drover_api::drover::{BackupGeneration, BackupOperation, Time};
use drover_core::decide::backup_queue::{Request, Wait};
use drover_core::decide::backups::Kind;
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::backup::{BackupSubject, Generation};
use drover_core::model::volumes::restore::{RestoreStatus, RestoreStep};
use tokio::sync::watch;
use tracing::{info, warn};

/// The reason of an operation that an operator has ended.
pub(super) const CANCELLED: &str = "it was cancelled";

/// The reason of an operation that has ended with its leader.
pub(super) const LEADER_CHANGED: &str = "the leader has changed";

pub(crate) struct Operation {
    /// For a restore, its subject is the instance that gets the data.
    pub(crate) request: Request,
    pub(super) since: Timestamp,
    /// The second whose backups it deletes or checks. `None`: it deletes all backups, or checks the newest.
    pub(super) at: Option<Time>,
    /// Of a restore: the id of its transfer.
    pub(super) transfer: Option<String>,
    /// Whether it is a restore whose result the replicated state records.
    pub(super) is_in_state: bool,
    /// Why the destination holds it up.
    pub(super) obstacle: watch::Sender<Option<String>>,
    status: watch::Sender<Status>,
}

/// Ends an operation whose task is stopped, or has panicked.
pub(super) struct FailOnDrop<'a>(&'a Operation);

#[derive(Default)]
struct Status {
    /// Set when it starts.
    node: Option<String>,
    backup: Option<Generation>,
    /// What was transferred before the `streams`.
    bytes: u64,
    /// One for each stream.
    streams: Vec<watch::Receiver<TransferProgress>>,
    message: Option<String>,
    awaited: Option<Wait>,
    /// Of a restore: whether all its data has arrived.
    is_stopping: bool,
    result: Option<Result<(), String>>,
}

impl Drop for FailOnDrop<'_> {
    fn drop(&mut self) {
        self.0.finish(Err(LEADER_CHANGED.to_owned()));
    }
}

impl Operation {
    pub(super) fn new(request: Request) -> Self {
        let (at, transfer, is_in_state, obstacle, status) = Default::default();
        Self { request, since: clock::now(), at, transfer, is_in_state, obstacle, status }
    }

    /// A deletion or a check.
    pub(crate) fn of_second(kind: Kind, subject: BackupSubject, at: Option<Time>) -> Self {
        Self { at, ..Self::new(Request { id: clock::new_id(), kind, subject, follows_instances: false }) }
    }

    pub(crate) fn of_restore(restore: RestoreStatus, is_in_state: bool) -> Self {
        let id = restore.id();
        let RestoreStatus { transfer, target, host, since, generation, warnings, step } = restore;
        let mut status = Status { node: Some(host), backup: Some(generation), message: warnings, ..Status::default() };
        match step {
            RestoreStep::Reading => {}
            RestoreStep::Stopping => (status.bytes, status.is_stopping) = (generation.bytes, true),
            RestoreStep::Switched => (status.bytes, status.result) = (generation.bytes, Some(Ok(()))),
            RestoreStep::Aborted(why) => status.result = Some(Err(why)),
        }
        let request = Request { id, kind: Kind::Restore, subject: target, follows_instances: false };
        Self { since, transfer: Some(transfer), is_in_state, status: watch::Sender::new(status), ..Self::new(request) }
    }

    pub(super) fn fail_on_drop(&self) -> FailOnDrop<'_> {
        FailOnDrop(self)
    }

    /// Whether it is a backup, a check or a deletion that has not finished.
    pub(super) fn is_queued(&self) -> bool {
        self.request.kind != Kind::Restore && !self.is_finished()
    }

    pub(crate) fn obstacle(&self) -> Option<String> {
        self.obstacle.borrow().clone()
    }

    pub(crate) fn is_waiting(&self) -> bool {
        let status = self.status.borrow();
        status.node.is_none() && status.result.is_none()
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.status.borrow().result.is_some()
    }

    pub(crate) async fn finished(&self) {
        self.status.subscribe().wait_for(|status| status.result.is_some()).await.expect("this has the sender");
    }

    pub(super) fn wait_for(&self, what: Wait) {
        self.status.send_modify(|status| status.awaited = Some(what));
    }

    pub(crate) fn start_on(&self, node: &str) {
        self.status.send_modify(|status| (status.node, status.awaited) = (Some(node.to_owned()), None));
    }

    /// Sets the backup that it reads or has made, and how that was made consistent, or what else a user should know.
    pub(crate) fn set_backup(&self, backup: Generation, message: Option<String>) {
        self.status.send_modify(|status| (status.backup, status.message) = (Some(backup), message));
    }

    pub(super) fn set_message(&self, message: String) {
        self.status.send_modify(|status| status.message = Some(message));
    }

    /// Counts the bytes of a stream from now on.
    pub(crate) fn count(&self, stream: &watch::Sender<TransferProgress>) {
        self.status.send_modify(|status| status.streams.push(stream.subscribe()));
    }

    /// Only the first result counts.
    pub(super) fn finish(&self, result: Result<(), String>) {
        let is_first =
            self.status.send_if_modified(|status| status.result.is_none() && status.result.replace(result.clone()).is_none());
        let (kind, subject) = (self.request.kind.label(), &self.request.subject);
        match result {
            // The command that ends it is logged.
            _ if !is_first || self.is_in_state => {}
            Ok(()) => info!("the {kind} of {subject} has succeeded"),
            Err(why) => warn!("the {kind} of {subject} has failed: {why}"),
        }
    }

    /// As the response to a dry run.
    pub(crate) fn to_plan(&self) -> BackupOperation {
        BackupOperation { step: "planned".to_owned(), ..self.to_api() }
    }

    pub(crate) fn to_api(&self) -> BackupOperation {
        let status = self.status.borrow();
        let awaited = status.awaited.as_ref().map(|what| format!("waits for {what}"));
        let (step, message) = match &status.result {
            Some(Ok(())) => ("succeeded", status.message.clone()),
            Some(Err(why)) => ("failed", Some(why.clone())),
            None => (if status.node.is_some() { "running" } else { "waiting" }, awaited.or(status.message.clone())),
        };
        BackupOperation {
            id: self.request.id.clone(),
            kind: self.request.kind.label().to_owned(),
            name: self.request.subject.to_string(),
            step: step.to_owned(),
            node: status.node.clone(),
            backup: status.backup.map(generation_to_api),
            bytes: status.bytes + status.streams.iter().map(|stream| stream.borrow().bytes).sum::<u64>(),
            message,
            obstacle: self.obstacle(),
            is_stopping_tasks: status.is_stopping,
        }
    }
}

pub(crate) fn generation_to_api(Generation { at, bytes }: Generation) -> BackupGeneration {
    BackupGeneration { at: at.into(), bytes, version: None }
}
