//! The records of [volumes](crate::model::volumes::volume), and which tasks use them.

pub(super) mod backups;
pub(super) mod data_nodes;
pub(super) mod failovers;
pub(super) mod kept_copies;
pub(super) mod moves;
pub(super) mod rehearsals;
pub(super) mod seats;
pub(super) mod standby_listings;
pub(super) mod standbys;
pub(super) mod volume_changes;
pub(super) mod volume_copies;
pub(super) mod volume_sites;

use super::ClusterState;
use crate::model::apps::app::App;
use crate::model::ids::{TaskId, VolumeId};
use crate::model::tasks::task::{Reason, Task, TaskSpec, TaskState, TaskStatus};
use crate::model::tasks::task_options::TaskOptions;
use crate::model::volumes::volume::{Volume, VolumeOwner, VolumeRequest};
use std::sync::Arc;

impl ClusterState {
    /// The volume of an instance with this name.
    pub fn volume_of(&self, owner: &VolumeOwner, instance: u32, name: &str) -> Option<&Volume> {
        self.volumes.get(self.index.volumes.get(owner)?.get(&(instance, name.to_owned()))?)
    }

    /// The volumes of an app or a job, by instance and name. Its definition need not name them, or exist.
    pub fn volumes_of<'a>(&'a self, owner: &VolumeOwner) -> impl Iterator<Item = &'a Volume> + use<'a> {
        self.index.volumes.get(owner).into_iter().flatten().filter_map(|(_, id)| self.volumes.get(id))
    }

    /// The volumes of one instance, by name.
    pub fn volumes_of_instance<'a>(&'a self, owner: &VolumeOwner, instance: u32) -> impl Iterator<Item = &'a Volume> + use<'a> {
        let from = self.index.volumes.get(owner).into_iter().flat_map(move |ids| ids.range((instance, String::new())..));
        from.take_while(move |((number, _), _)| *number == instance).filter_map(|(_, id)| self.volumes.get(id))
    }

    /// The tasks that mount a volume, also those that only read it, are being stopped or are unreachable.
    pub fn tasks_of_volume<'a>(&'a self, id: &VolumeId) -> impl Iterator<Item = &'a Task> + use<'a> {
        self.index.by_volume.get(id).into_iter().flatten().filter_map(|id| self.tasks.get(id))
    }

    /// The task that has the number of an instance. There is at most one.
    pub fn task_of_instance(&self, owner: &VolumeOwner, instance: u32) -> Option<&Task> {
        self.tasks.get(self.index.by_number.get(&(owner.clone(), instance))?.get_min()?)
    }

    /// The `volumes` of the current definition of an app or a job; empty if there is none.
    pub fn requests_of(&self, owner: &VolumeOwner) -> &[VolumeRequest] {
        self.options_of(owner).map_or(&[], |options| &options.volumes)
    }

    /// The options of the current definition of an app or a job.
    pub(crate) fn options_of(&self, owner: &VolumeOwner) -> Option<&TaskOptions> {
        match owner {
            VolumeOwner::App(id) => self.apps.get(id).map(|record| &record.app.options),
            VolumeOwner::Job { name, group } => {
                self.jobs.get(name).map(|entry| &*entry.job.options).filter(|options| options.group == *group)
            }
        }
    }

    /// Whether the current definition of its owner names a volume.
    pub fn is_volume_named(&self, volume: &Volume) -> bool {
        self.requests_of(&volume.owner).iter().any(|request| request.names(volume))
    }

    /// Whether an earlier instance of `app` writes a volume that neither the app nor the owner shares any more.
    pub(crate) fn writes_unshared_volume(&self, app: &App, instance: &TaskSpec) -> bool {
        let is_withdrawn = |mount: &VolumeRequest| {
            let volume = mount.id().and_then(|id| self.volumes.get(id));
            !app.options
                .volumes
                .iter()
                .any(|request| request.is_shared && (&request.name, &request.of) == (&mount.name, &mount.of))
                && volume.is_some_and(|it| self.requests_of(&it.owner).iter().any(|own| own.names(it) && !own.is_shared))
        };
        let mut written =
            instance.options.volumes.iter().filter(|mount| mount.is_shared && !mount.is_own() && !mount.is_read_only);
        written.any(is_withdrawn)
    }

    /// The apps that mount a volume as a shared one.
    pub fn sharers_of<'a>(&'a self, volume: &'a Volume) -> impl Iterator<Item = &'a App> + use<'a> {
        let is_shared = self.requests_of(&volume.owner).iter().any(|own| own.is_shared && own.names(volume));
        let records = is_shared.then(|| self.apps_below(volume.owner.group().as_str())).into_iter().flatten();
        records.map(|record| &record.app).filter(move |app| {
            let mut namesakes = app.options.volumes.iter().filter(|request| request.name == volume.name);
            namesakes.any(|request| request.sharing_owner(&VolumeOwner::App(app.id.clone())).as_ref() == Some(&volume.owner))
        })
    }

    /// The volume that an entry with `of` or `shared` in the definition of `user` means, if it exists. If an app and a job have the same
    /// name, it is the older one, so that a new definition never changes what others mount.
    pub fn borrowed_volume(&self, user: &VolumeOwner, request: &VolumeRequest) -> Option<&Volume> {
        if let Some(owner) = request.sharing_owner(user) {
            return self.volume_of(&owner, 0, &request.name);
        }
        let owners = user.neighbours(request.of.as_deref()?);
        owners.iter().filter_map(|owner| self.volume_of(owner, 0, &request.name)).min_by_key(|volume| volume.created_at)
    }

    /// Whether a task mounts a volume that still has its record. Such a task is not expunged: as long as it may run, nothing else
    /// may write or copy the volume.
    pub fn holds_volume(&self, task: &Task) -> bool {
        task.spec.volume_ids().any(|id| self.volumes.contains_key(id))
    }

    /// Adds a record, or replaces the one with its id.
    pub(super) fn insert_volume(&mut self, volume: Volume) {
        self.take_volume(&volume.id);
        self.index.add_volume(&volume);
        self.volumes.insert(volume.id.clone(), volume);
    }

    pub(super) fn take_volume(&mut self, id: &VolumeId) -> Option<Volume> {
        let volume = self.volumes.remove(id)?;
        self.index.remove_volume(&volume);
        Some(Arc::unwrap_or_clone(volume))
    }

    /// Must be called before a status of the task is recorded; `None`: it terminates without one. From the first sign that the
    /// task may have run, no agent makes its volumes again.
    pub(super) fn record_volume_use(&mut self, task: &TaskId, status: Option<&TaskStatus>) {
        let Some(task) = self.tasks.get(task).filter(|task| !task.spec.options.volumes.is_empty()) else { return };
        if !status.is_none_or(|status| may_have_started(task, status)) {
            return;
        }
        let spec = Arc::clone(&task.spec);
        for id in spec.volume_ids() {
            // Its disk was only mounted late.
            if status.is_some_and(|status| status.state == TaskState::Running) {
                self.copies.missing.remove(id);
            }
            if self.volumes.get(id).is_some_and(|volume| volume.is_new)
                && let Some(volume) = self.volumes.get_mut(id)
            {
                volume.is_new = false;
            }
        }
    }
}

/// Whether a status shows that the agent has started the unit, or leaves that open although it is the last one.
fn may_have_started(task: &Task, status: &TaskStatus) -> bool {
    status.invocation.is_some()
        || status.restarts.is_some()
        || match status.state {
            TaskState::Staging | TaskState::Starting | TaskState::Killing | TaskState::Error | TaskState::Dropped => false,
            // The pull of its image has failed, or systemd has rejected the unit.
            TaskState::Failed => !matches!(status.reason, Reason::Resources | Reason::BadUnit | Reason::Exec),
            TaskState::Killed => status.reason != Reason::KillRequested || task.state == TaskState::Starting,
            _ => true,
        }
}
