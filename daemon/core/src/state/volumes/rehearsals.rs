//! [`RehearsalChange`]: the records of [rehearsals](crate::model::apps::rehearsal), the copies of their volumes, and what their groups may have.

use super::volume_changes::{copy_of, report};
use crate::model::apps::app::App;
use crate::model::apps::rehearsal::{REHEARSALS_MAX, Rehearsal, RehearsalChange, RehearsalStage};
use crate::model::apps::rehearsal_path::{id_of, is_copy, rehearsal_of};
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AppId, GroupId, SecretName, TaskId, VolumeId};
use crate::model::tasks::task::Task;
use crate::model::time::Timestamp;
use crate::model::volumes::kept_data::Keeping;
use crate::model::volumes::volume::Volume;
use crate::model::volumes::volume_change::VolumeEvent;
use crate::model::volumes::volume_transfer::{Phase, Transfer};
use crate::state::{ClusterState, Command, EventSink, Rejection};
use itertools::Itertools;
use std::sync::Arc;

impl ClusterState {
    /// The tasks of the rehearsal with this group.
    pub fn tasks_of_rehearsal<'a>(&'a self, group: &GroupId) -> impl Iterator<Item = &'a Task> + use<'a> {
        let prefix = TaskId::new(format!("{}_", group.as_str().trim_start_matches('/')));
        let tasks = self.tasks.range::<TaskId>(prefix.clone()..).map(|(_, task)| task);
        tasks
            .take_while(move |task| task.id.as_str().starts_with(prefix.as_str()))
            .filter(|task| is_copy(task.spec.workload.name()))
    }

    /// Its volumes, and the copies of these. Looks at all volumes.
    pub fn volumes_of_rehearsal<'a>(&'a self, group: &'a GroupId) -> impl Iterator<Item = &'a Volume> {
        let is_own = move |volume: &&Volume| rehearsal_of(volume.owner.group().as_str()) == Some(group.as_str());
        self.volumes.values().chain(self.copies.all()).filter(is_own)
    }

    /// Whether it has an app, a volume, a transfer, or a task on a node that responds.
    pub fn has_rest_of_rehearsal(&self, group: &GroupId) -> bool {
        self.apps_below(group.as_str()).next().is_some()
            || self.tasks_of_rehearsal(group).any(|task| task.unreachable_since.is_none())
            || self.volumes_in_transfer(id_of(group)).next().is_some()
            || self.volumes_of_rehearsal(group).next().is_some()
    }

    /// The originals of a rehearsal that have changed since its start.
    pub fn changed_originals<'a>(&'a self, rehearsal: &'a Rehearsal) -> impl Iterator<Item = &'a AppId> {
        let version = move |id: &AppId| self.apps.get(id).map(|record| record.app.version);
        rehearsal.originals.iter().filter(move |(id, then)| version(id) != **then).map(|(id, _)| id)
    }

    /// Rejects a plain command that puts something into the group of a rehearsal that could reach production or the outside.
    /// Also rejects one change of copies and of other apps, because the end of the rehearsal cancels the deployments of its copies.
    pub(in crate::state) fn check_seals(&self, command: &Command) -> Result<(), Rejection> {
        let is_unsealed = |app: &&App| {
            let Some(group) = rehearsal_of(app.id.as_str()) else { return false };
            let open = self.rehearsals.get(group).filter(|rehearsal| rehearsal.stage == RehearsalStage::Open);
            !open.is_some_and(|rehearsal| rehearsal.group.contains(&app.id) && app.is_sealed(&rehearsal.egress))
        };
        let path = match command {
            _ if !self.has(Feature::Rehearsals) => None,
            Command::ChangeApps { changes, .. } if !changes.iter().map(|it| rehearsal_of(it.id.as_str())).all_equal() => {
                let why = "one request cannot change both the copies of a rehearsal and other apps; change them separately";
                return Err(Rejection::LimitReached(why.to_owned()));
            }
            Command::ChangeApps { changes, .. } => {
                changes.iter().filter_map(|change| change.to.as_ref()).find(is_unsealed).map(|app| app.id.as_str())
            }
            Command::PutJob { job, .. } => {
                let group = job.options.group.as_ref().map(GroupId::as_str);
                group.into_iter().chain(job.options.app_of_service().map(AppId::as_str)).find(|path| is_copy(path))
            }
            _ => None,
        };
        path.map_or(Ok(()), |path| {
            Err(Rejection::LimitReached(format!("{path} is reserved for the sealed apps of a rehearsal that has not ended")))
        })
    }

    pub(in crate::state) fn change_rehearsal(
        &mut self,
        change: &RehearsalChange,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let stale = || Rejection::Stale("the rehearsal".to_owned());
        match change {
            RehearsalChange::StartRehearsal { rehearsal, volumes } => return self.open_rehearsal(rehearsal, volumes, events),
            RehearsalChange::ExtendRehearsal { group, until, report } => {
                self.rehearsals.get(group).filter(|rehearsal| rehearsal.report.is_none()).ok_or_else(stale)?;
                if let Some(rehearsal) = self.rehearsals.get_mut(group) {
                    rehearsal.report.clone_from(report);
                    if rehearsal.is_active() {
                        rehearsal.until = *until;
                    }
                }
                if *until <= events.at {
                    self.end_rehearsal(group, "it was not to be kept");
                }
            }
            RehearsalChange::EndRehearsal { group, why } => {
                self.rehearsals.get(group).filter(|rehearsal| rehearsal.is_active()).ok_or_else(stale)?;
                self.end_rehearsal(group, why);
            }
            RehearsalChange::ClearRehearsal { group } => {
                let is_ending = self.rehearsals.get(group).is_some_and(|rehearsal| rehearsal.stage == RehearsalStage::Ending);
                if !is_ending || self.has_rest_of_rehearsal(group) {
                    return Err(stale());
                }
                self.rehearsals.get_mut(group).into_iter().for_each(|rehearsal| rehearsal.stage = RehearsalStage::Ended);
                let ended = self.rehearsals.values().filter(|rehearsal| rehearsal.stage == RehearsalStage::Ended);
                let newest_first = ended.sorted_by_key(|rehearsal| rehearsal.started_at).rev();
                for group in newest_first.skip(REHEARSALS_MAX).map(|rehearsal| rehearsal.group.clone()).collect_vec() {
                    self.rehearsals.remove(&group);
                }
            }
        }
        Ok(())
    }

    /// Whether a directory belongs to a rehearsal that is over, or that recovered masters do not know.
    pub(super) fn is_left_by_rehearsal(&self, directory: &Volume) -> bool {
        let group = directory.owner.group();
        let is_over = |group: &str| !self.rehearsals.get(group).is_some_and(Rehearsal::is_active);
        self.has(Feature::Rehearsals) && rehearsal_of(group.as_str()).is_some_and(is_over)
    }

    /// The group of the rehearsal for which a transfer copies.
    pub(super) fn rehearsal_of_transfer(&self, id: &str) -> Option<GroupId> {
        self.volumes_in_transfer(id).next()?.phase.rehearsal().cloned()
    }

    /// Ends those whose copies name a secret that has got a new value, or was deleted.
    pub(in crate::state) fn end_rehearsals_with_secret(&mut self, name: &SecretName) {
        for group in self.rehearsals.keys().cloned().collect_vec() {
            let is_named = self
                .apps_below(group.as_str())
                .flat_map(|record| record.versions.values())
                .any(|version| version.options.secrets().any(|secret| secret.name == *name));
            if is_named {
                self.end_rehearsal(&group, &format!("the secret {name} has changed"));
            }
        }
    }

    /// Only the first reason counts.
    pub(super) fn end_rehearsal(&mut self, group: &GroupId, why: &str) {
        if let Some(rehearsal) = self.rehearsals.get_mut(group).filter(|rehearsal| rehearsal.is_active()) {
            (rehearsal.stage, rehearsal.why) = (RehearsalStage::Ending, why.to_owned());
        }
    }

    /// Makes the new directories of its transfer the volumes of the rehearsal.
    pub(super) fn finish_copy_for_rehearsal(&mut self, group: &GroupId, at: Timestamp, events: &mut EventSink) {
        self.end_waits_for_transfer(events.at);
        for volume in self.volumes_in_transfer(id_of(group)).cloned().collect_vec() {
            let Some((copy, _)) = copy_of(&volume) else { continue };
            if self.volume_of(&copy.owner, copy.instance, &copy.name).is_some() {
                // An import has made it meanwhile.
                self.discard(copy);
            } else {
                self.insert_volume(Volume { created_at: at, version: None, ..copy });
            }
            let volume = Volume { phase: Phase::Ready, ..volume };
            report(&volume, VolumeEvent::Kept, events);
            self.insert_volume(volume);
        }
        self.rehearsals.get_mut(group).into_iter().for_each(|rehearsal| rehearsal.stage = RehearsalStage::Open);
    }

    fn open_rehearsal(&mut self, rehearsal: &Rehearsal, volumes: &[VolumeId], events: &mut EventSink) -> Result<(), Rejection> {
        let (group, stale) = (&rehearsal.group, || Rejection::Stale("an original of the rehearsal".to_owned()));
        let is_new = rehearsal_of(group.as_str()) == Some(group.as_str()) && !self.rehearsals.contains_key(group);
        if !is_new || self.has_rest_of_rehearsal(group) {
            return Err(Rejection::Exists(format!("group {group}")));
        }
        if self.rehearsals.values().filter(|other| other.stage != RehearsalStage::Ended).count() >= REHEARSALS_MAX {
            let remedy = "end one with `drover rehearsals end`";
            return Err(Rejection::LimitReached(format!(
                "the cluster has {REHEARSALS_MAX} rehearsals, the most it takes; {remedy}"
            )));
        }
        let app = rehearsal.originals.keys().next().filter(|_| self.changed_originals(rehearsal).next().is_none());
        let (app, at) = (app.ok_or_else(stale)?.clone(), events.at);
        let keeping = Arc::new(Keeping { app, before: at, version: at, stops: false, rehearsal: Some(group.clone()) });
        let mut transfers = Vec::new();
        for id in volumes {
            let volume = self.volumes.get(id).filter(|volume| self.check_copyable(volume).is_ok()).ok_or_else(stale)?;
            let transfer = Transfer { keeping: Some(Arc::clone(&keeping)), ..volume.transfer_in_place(id_of(group), at) };
            self.check_start(id, &transfer).map_err(|_| stale())?;
            transfers.push((id, transfer));
        }
        transfers.into_iter().for_each(|(id, transfer)| self.set_phase(id, Phase::Copying(Box::new(transfer)), events));
        let stage = if volumes.is_empty() { RehearsalStage::Open } else { RehearsalStage::Copying };
        self.rehearsals.insert(group.clone(), Rehearsal { stage, ..rehearsal.clone() });
        Ok(())
    }
}
