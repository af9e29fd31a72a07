//! The definitions that a command is about to replace, for the history of changes.
//!
//! A copy of the state would have them too. But while a copy exists, each change copies the nodes of every tree that it touches.

use super::{AppRecord, ClusterState, Command, JobEntry};
use crate::model::cluster::notifier::Notifier;
use crate::model::ids::{AppId, JobName, NotifierName};
use crate::model::jobs::repair::RepairChange;
use std::sync::Arc;

/// The existing apps, jobs and notifiers that a command changes or removes, each in the order of their names.
#[derive(Debug, Default)]
pub struct Replaced {
    apps: Vec<Arc<AppRecord>>,
    jobs: Vec<Arc<JobEntry>>,
    notifiers: Vec<Arc<Notifier>>,
}

impl Replaced {
    /// `state` is the one before the command.
    pub fn by(command: &Command, state: &ClusterState) -> Self {
        let (mut apps, mut jobs, mut notifiers) = (Vec::new(), Vec::new(), Vec::new());
        for command in command.members() {
            match command {
                Command::ChangeApps { changes, .. } => apps.extend(changes.iter().filter_map(|one| state.apps.share(&one.id))),
                Command::PutJob { job, .. } => jobs.extend(state.jobs.share(&job.name)),
                Command::MarkJobSuccess { job, .. } => jobs.extend(state.jobs.share(job)),
                Command::RemoveJob { name, children, .. } => {
                    jobs.extend(state.jobs.share(name));
                    jobs.extend(children.iter().filter_map(|child| state.jobs.share(&child.job.name)));
                }
                Command::ChangeRepair { change, .. } => match change.as_ref() {
                    RepairChange::Start(repair) => jobs.extend(state.jobs.share(&repair.tag.job)),
                    RepairChange::Cancel { tag } => jobs.extend(state.jobs.share(&tag.job)),
                    RepairChange::StartJob { .. } | RepairChange::FinishSlot { .. } => {}
                },
                Command::ChangeNotifier { name, .. } => notifiers.extend(state.notifiers.share(name)),
                _ => {}
            }
        }
        apps.sort_by(|a, b| a.app.id.cmp(&b.app.id));
        jobs.sort_by(|a, b| a.job.name.cmp(&b.job.name));
        notifiers.sort_by(|a, b| a.name.cmp(&b.name));
        Self { apps, jobs, notifiers }
    }

    /// An app as it was.
    pub fn app(&self, id: &AppId) -> Option<Arc<AppRecord>> {
        self.apps.binary_search_by(|record| record.app.id.cmp(id)).ok().map(|at| Arc::clone(&self.apps[at]))
    }

    /// A job as it was.
    pub fn job(&self, name: &JobName) -> Option<Arc<JobEntry>> {
        self.jobs.binary_search_by(|entry| entry.job.name.cmp(name)).ok().map(|at| Arc::clone(&self.jobs[at]))
    }

    /// A notifier as it was.
    pub fn notifier(&self, name: &NotifierName) -> Option<Arc<Notifier>> {
        self.notifiers.binary_search_by(|notifier| notifier.name.cmp(name)).ok().map(|at| Arc::clone(&self.notifiers[at]))
    }
}
