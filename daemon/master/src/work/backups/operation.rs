//! A backup, a check, a restore or a deletion, as clients follow it.

use crate::clock;
use drover_api::agent::TransferProgress;
use drover_api::drover::{BackupGeneration, BackupOperation};
use drover_core::model::volumes::backup::{BackupSubject, Generation};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The reason of an operation that an operator has ended.
pub(super) const CANCELLED: &str = "it was cancelled";

/// What an operation does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Backup,
    Check,
    Restore,
    Deletion,
}

pub(crate) struct Operation {
    pub(crate) id: String,
    pub(crate) kind: Kind,
    /// Whose volumes it reads or writes.
    pub(crate) subject: BackupSubject,
    /// Whose repository it uses.
    pub(crate) source: BackupSubject,
    pub(super) cancellation: CancellationToken,
    /// Why the destination holds it up.
    pub(super) obstacle: watch::Sender<Option<String>>,
    status: watch::Sender<Status>,
}

#[derive(Default)]
struct Status {
    /// Set when it starts.
    node: Option<String>,
    backup: Option<Generation>,
    /// One for each stream.
    streams: Vec<watch::Receiver<TransferProgress>>,
    message: Option<String>,
    awaited: Option<String>,
    /// Whether it has to follow other operations that have not finished.
    is_deferred: bool,
    result: Option<Result<(), String>>,
}

impl Kind {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Check => "check",
            Self::Restore => "restore",
            Self::Deletion => "deletion",
        }
    }
}

impl Operation {
    pub(crate) fn new(kind: Kind, subject: BackupSubject, source: BackupSubject) -> Self {
        let (cancellation, obstacle, status) = Default::default();
        Self { id: clock::new_id(), kind, subject, source, cancellation, obstacle, status }
    }

    pub(crate) fn obstacle(&self) -> Option<String> {
        self.obstacle.borrow().clone()
    }

    pub(crate) fn is_waiting(&self) -> bool {
        let status = self.status.borrow();
        status.node.is_none() && status.result.is_none()
    }

    pub(super) fn is_deferred(&self) -> bool {
        self.status.borrow().is_deferred
    }

    pub(super) fn set_deferred(&self, is_deferred: bool) {
        self.status.send_modify(|status| status.is_deferred = is_deferred);
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.status.borrow().result.is_some()
    }

    pub(crate) async fn finished(&self) {
        self.status.subscribe().wait_for(|status| status.result.is_some()).await.expect("this has the sender");
    }

    pub(crate) fn wait_for(&self, what: Option<String>) {
        self.status.send_modify(|status| status.awaited = what.map(|what| format!("waits for {what}")));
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

    pub(crate) fn finish(&self, result: Result<(), String>) {
        self.status.send_modify(|status| status.result = Some(result));
    }

    /// As the response to a dry run.
    pub(crate) fn to_plan(&self) -> BackupOperation {
        BackupOperation { step: "planned".to_owned(), ..self.to_api() }
    }

    pub(crate) fn to_api(&self) -> BackupOperation {
        let status = self.status.borrow();
        let (step, message) = match &status.result {
            Some(Ok(())) => ("succeeded", status.message.clone()),
            Some(Err(why)) => ("failed", Some(why.clone())),
            None => {
                (if status.node.is_some() { "running" } else { "waiting" }, status.awaited.clone().or(status.message.clone()))
            }
        };
        BackupOperation {
            id: self.id.clone(),
            kind: self.kind.label().to_owned(),
            name: self.subject.to_string(),
            step: step.to_owned(),
            node: status.node.clone(),
            backup: status.backup.map(generation_to_api),
            bytes: status.streams.iter().map(|stream| stream.borrow().bytes).sum(),
            message,
            obstacle: self.obstacle(),
        }
    }
}

pub(crate) fn generation_to_api(Generation { at, bytes }: Generation) -> BackupGeneration {
    BackupGeneration { at: at.into(), bytes }
}
