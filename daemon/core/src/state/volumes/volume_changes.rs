//! [`Command::ChangeVolumes`](crate::state::Command::ChangeVolumes): deletes, moves, imports, restores and adopts volumes.
//!
//! Only a directory in [`ClusterState::discarded`] is ever deleted, and no record gets the id of one.

use crate::model::cluster::agent::Agent;
use crate::model::cluster::feature::Feature;
use crate::model::event::EventKind;
use crate::model::ids::{AgentId, TaskId, VolumeId};
use crate::model::tasks::task::{KillRequest, Task, Workload};
use crate::model::volumes::restore::RestoreStep;
use crate::model::volumes::volume::{VOLUMES_MAX, Volume};
use crate::model::volumes::volume_change::{VolumeChange, VolumeConflict, VolumeEvent};
use crate::model::volumes::volume_transfer::{Phase, Source, Transfer};
use crate::state::{ClusterState, EventSink, Rejection};
use itertools::Itertools;

impl ClusterState {
    /// The ids of the transfers in progress.
    pub fn transfers(&self) -> impl Iterator<Item = &String> {
        self.index.by_transfer.keys()
    }

    /// The volumes of the transfer with this id.
    pub fn volumes_in_transfer<'a>(&'a self, id: &str) -> impl Iterator<Item = &'a Volume> + use<'a> {
        self.index.by_transfer.get(id).into_iter().flatten().filter_map(|id| self.volumes.get(id))
    }

    /// A task that may still change a volume in a way that matters. If `is_given_up`, those on a lost agent do not.
    pub fn last_user_of(&self, volume: &Volume, is_given_up: bool) -> Option<&Task> {
        let is_ignored = is_given_up && !self.is_agent_up(&volume.agent);
        self.tasks_of_volume(&volume.id).find(|task| !(is_ignored && task.unreachable_since.is_some()))
    }

    /// Whether `apply` would accept a change.
    ///
    /// # Errors
    /// The first conflict.
    pub fn check_volume_change(&self, change: &VolumeChange) -> Result<(), VolumeConflict> {
        let require = |holds: bool| if holds { Ok(()) } else { Err(VolumeConflict::Outdated) };
        match change {
            VolumeChange::DeleteVolume { volume, is_forced } => {
                let volume = self.copies.get(volume).map_or_else(|| self.idle_volume(volume), Ok)?;
                if !is_forced {
                    self.check_agent_of(volume)?;
                }
                self.check_unused(volume, *is_forced)
            }
            VolumeChange::Wipe { volume } => require(self.volumes.contains_key(volume)),
            VolumeChange::ConfirmDeletion { volume } => require(self.discarded.contains_key(volume)),
            VolumeChange::StartMove { volumes, transfer } => {
                require(!volumes.is_empty() && !transfer.is_first && transfer.restore.is_none())?;
                volumes.iter().try_for_each(|id| {
                    let volume = self.idle_volume(id)?;
                    self.check_agent_of(volume)?;
                    require(volume.agent != transfer.to)?;
                    self.check_start(id, transfer)
                })
            }
            VolumeChange::Reattach { volumes, to } => {
                require(!volumes.is_empty() && self.is_agent_up(to))?;
                volumes.iter().try_for_each(|id| {
                    let volume = self.idle_volume(id)?;
                    require(!self.agents.contains_key(&volume.agent))?;
                    self.check_unused(volume, false)
                })
            }
            VolumeChange::StartRestore { transfer, .. } if transfer.restore.is_none() => require(false),
            VolumeChange::StartImport { volume, transfer } | VolumeChange::StartRestore { volume, transfer } => {
                self.idle_volume(volume)?;
                require(!transfer.is_first)?;
                if self.room_for_copies() == 0 {
                    return Err(VolumeConflict::TooMany);
                }
                self.check_start(volume, transfer)
            }
            VolumeChange::StartFirstImport { volume, transfer } => {
                let is_taken =
                    self.is_id_taken(&volume.id) || self.volume_of(&volume.owner, volume.instance, &volume.name).is_some();
                require(transfer.is_first && !is_taken)?;
                if self.volumes.len() >= VOLUMES_MAX {
                    return Err(VolumeConflict::TooMany);
                }
                self.check_start(&volume.id, transfer)
            }
            VolumeChange::Keep(change) => self.check_keep(change),
            VolumeChange::StopTasks { transfer } => {
                let may_finish = |volume: &Volume| {
                    !matches!(volume.phase, Phase::Finishing(_))
                        && volume.phase.source() != Some(Source::Archive)
                        && volume.phase.keeping().is_none_or(|keeping| keeping.stops && self.is_transfer_wanted(volume))
                };
                require(self.volumes_in_transfer(transfer).next().is_some_and(may_finish))
            }
            VolumeChange::Switch { transfer } => {
                require(self.volumes_in_transfer(transfer).next().is_some())?;
                self.volumes_in_transfer(transfer).try_for_each(|volume| {
                    require(volume.phase.changes_directory())?;
                    require(matches!(volume.phase, Phase::Finishing(_)) || volume.phase.source() == Some(Source::Archive))?;
                    volume.phase.transfer().map_or(Ok(()), |transfer| self.check_target(transfer))?;
                    self.check_unused(volume, volume.phase.is_being_replaced())
                })
            }
            VolumeChange::Abort { transfer, .. } => require(self.volumes_in_transfer(transfer).next().is_some()),
            VolumeChange::ChangeStandby { of, step } => require(self.accepts_step(of, step)),
            VolumeChange::EndLeases { of, lost_since } => require(self.may_end_leases(of, *lost_since)),
            VolumeChange::Promote(promotion) => self.check_promotion(promotion),
            VolumeChange::RecordListing { agent, .. } => require(self.agents.contains_key(agent)),
            VolumeChange::RecordNoListing { agent } => require(self.copies.unlisted.contains_key(agent)),
            VolumeChange::Adopt { volume } => {
                let Some(copy) = self.copies.get(volume) else {
                    let kept = self.idle_volume(volume)?;
                    let missing = VolumeConflict::NoDirectory { volume: kept.to_string(), host: kept.host.clone() };
                    return if self.copies.missing.contains_key(volume) { Err(missing) } else { Ok(()) };
                };
                if !self.is_agent_up(&copy.agent) {
                    return Err(VolumeConflict::TargetLost { host: copy.host.clone() });
                }
                self.volume_of(&copy.owner, copy.instance, &copy.name).map_or(Ok(()), |old| self.idle_volume(&old.id).map(drop))
            }
        }
    }

    pub(in crate::state) fn change_volumes(&mut self, change: &VolumeChange, events: &mut EventSink) -> Result<(), Rejection> {
        self.check_volume_change(change).map_err(|_| Rejection::Stale("the volume".to_owned()))?;
        if matches!(change, VolumeChange::Switch { .. } | VolumeChange::Abort { .. } | VolumeChange::Wipe { .. }) {
            self.end_waits_for_transfer(events.at);
        }
        let ids_in = |state: &Self, id: &str| state.volumes_in_transfer(id).map(|volume| volume.id.clone()).collect_vec();
        match change {
            VolumeChange::DeleteVolume { volume: id, .. } | VolumeChange::Wipe { volume: id } => {
                if let Some(transfer) = self.volumes.get(id).and_then(|volume| volume.phase.transfer()).cloned() {
                    ids_in(self, &transfer.id).iter().for_each(|id| self.abort_transfer(id, "a volume was wiped", events));
                }
                self.kill_users(id, "its volume is deleted", events);
                self.volumes.share(id).iter().for_each(|volume| self.request_reruns(volume));
                if let Some(volume) = self.take_volume(id) {
                    report(&volume, VolumeEvent::Deleted, events);
                    self.discard(volume);
                } else if let Some(copy) = self.copies.take(id) {
                    report(&copy, VolumeEvent::CopyDeleted, events);
                    self.discard(copy);
                }
            }
            VolumeChange::ConfirmDeletion { volume } => _ = self.discarded.remove(volume),
            VolumeChange::StartMove { volumes, transfer } => {
                let phase = Phase::Copying(Box::new(transfer.clone()));
                volumes.iter().for_each(|id| self.set_phase(id, phase.clone(), events));
            }
            VolumeChange::Reattach { volumes, to } => volumes.iter().for_each(|id| self.reattach_volume(id, to, events)),
            VolumeChange::StartImport { volume, transfer } => {
                self.set_phase(volume, Phase::Importing(Box::new(transfer.clone())), events);
            }
            VolumeChange::StartRestore { volume, transfer } => {
                self.set_phase(volume, Phase::Copying(Box::new(transfer.clone())), events);
                // Its success would count for the restored data.
                self.kill_some_users(volume, Task::is_migration, "its volume is being restored", events);
            }
            VolumeChange::StartFirstImport { volume, transfer } => {
                self.insert_volume(volume.clone());
                self.set_phase(&volume.id, Phase::Importing(Box::new(transfer.clone())), events);
            }
            VolumeChange::Keep(change) => self.change_kept(change, events),
            VolumeChange::StopTasks { transfer } => {
                for id in ids_in(self, transfer) {
                    if let Some(transfer) = self.volumes.get(&id).and_then(|volume| volume.phase.transfer()).cloned() {
                        self.set_phase(&id, Phase::Finishing(Box::new(transfer)), events);
                    }
                }
            }
            VolumeChange::Switch { transfer } => ids_in(self, transfer).iter().for_each(|id| self.switch_volume(id, events)),
            VolumeChange::Abort { transfer, why } => {
                self.record_aborted_copy(transfer, why);
                ids_in(self, transfer).iter().for_each(|id| self.abort_transfer(id, why, events));
            }
            VolumeChange::ChangeStandby { of, step } => self.change_standby(of, step, events.at),
            VolumeChange::EndLeases { of, .. } => self.end_leases(of, events),
            VolumeChange::Promote(promotion) => self.promote(promotion, events),
            VolumeChange::RecordListing { agent, copies, missing } => {
                self.record_listing(agent, copies, missing);
                self.stop_awaiting(agent, events);
            }
            VolumeChange::RecordNoListing { agent } => self.await_listing(agent, true),
            VolumeChange::Adopt { volume } => self.adopt(volume, events),
        }
        Ok(())
    }

    /// After a recovery, any transfer may have been completed by the lost masters. Then its new directory is the only one with the data,
    /// so nothing is discarded. Any volume may also have been written, so none is made again. A kept copy may have returned, so none expires.
    pub(in crate::state) fn forget_transfers(&mut self) {
        self.copies.kept.clear();
        let new: Vec<Volume> = self.volumes.values().filter(|volume| volume.is_new).cloned().collect_vec();
        new.into_iter().for_each(|volume| self.insert_volume(Volume { is_new: false, ..volume }));
        let in_transfer: Vec<Volume> =
            self.volumes.values().filter(|volume| volume.phase.transfer().is_some()).cloned().collect_vec();
        for volume in in_transfer {
            let Some(transfer) = volume.phase.transfer() else { continue };
            let (copy, host) = (transfer.copy_of(&volume.id), &transfer.host);
            let phase = Phase::Aborted(format!(
                "the cluster was recovered from a state with a transfer in progress; the directory {copy} on {host} may have newer data"
            ));
            // The copy for a rehearsal never replaces its original.
            let phase = if volume.phase.rehearsal().is_some() { Phase::Ready } else { phase };
            self.insert_volume(Volume { phase, ..volume });
        }
    }

    /// Lost masters may have given this agent directories, so tasks wait until it has listed them.
    pub(in crate::state) fn await_listing(&mut self, agent: &AgentId, has_connected: bool) {
        if self.has(Feature::VolumeCopies) {
            self.copies.unlisted.insert(agent.clone(), has_connected);
        }
    }

    /// A removed agent gets no more orders, and no task waits for its copies. The last one of a name becomes a lost volume.
    pub(in crate::state) fn forget_directories(&mut self, agent: &AgentId, events: &mut EventSink) {
        self.last_copies_on(agent).iter().for_each(|id| self.adopt(id, events));
        self.supersede_found(|copy| copy.agent == *agent);
        self.stop_awaiting(agent, events);
        let there = self.discarded.values().filter(|volume| volume.agent == *agent);
        let there: Vec<VolumeId> = there.map(|volume| volume.id.clone()).collect_vec();
        there.iter().for_each(|id| _ = self.discarded.remove(id));
    }

    /// Only the last listing shows that a copy is the only one.
    fn stop_awaiting(&mut self, agent: &AgentId, events: &mut EventSink) {
        if self.copies.unlisted.remove(agent).is_some() && self.copies.unlisted.is_empty() {
            self.sole_copies().iter().for_each(|id| self.adopt(id, events));
        }
    }

    /// It need not wait for the tasks of the old directory, because they do not write the new one.
    pub(super) fn adopt(&mut self, id: &VolumeId, events: &mut EventSink) {
        let Some(mut new) = self.copies.take(id).or_else(|| self.take_volume(id)) else { return };
        if let Some(old) = self.volume_of(&new.owner, new.instance, &new.name).cloned() {
            self.kill_users(&old.id, &format!("its volume {old} is replaced with the copy on {}", new.host), events);
            self.take_volume(&old.id);
            (new.size, new.created_at) = (old.size, old.created_at);
            self.supersede(Volume { created_at: events.at, ..old });
        }
        self.supersede_found(|copy| copy.slot() == new.slot());
        report(&new, VolumeEvent::Adopted, events);
        self.note_replacement(&new, events.at);
        self.insert_volume(new);
    }

    pub(super) fn is_agent_up(&self, agent: &AgentId) -> bool {
        self.agents.get(agent).is_some_and(Agent::is_up)
    }

    pub(super) fn is_id_taken(&self, id: &VolumeId) -> bool {
        self.volumes.contains_key(id) || self.discarded.contains_key(id) || self.copies.get(id).is_some()
    }

    /// A volume without a transfer.
    pub(super) fn idle_volume(&self, id: &VolumeId) -> Result<&Volume, VolumeConflict> {
        let volume = self.volumes.get(id).ok_or(VolumeConflict::Outdated)?;
        match volume.phase.transfer() {
            Some(_) => Err(VolumeConflict::Busy { volume: volume.to_string(), phase: volume.phase.to_string() }),
            None => Ok(volume),
        }
    }

    pub(super) fn check_agent_of(&self, volume: &Volume) -> Result<(), VolumeConflict> {
        if self.is_agent_up(&volume.agent) {
            return Ok(());
        }
        let is_removed = !self.agents.contains_key(&volume.agent);
        let name = self.copies.get(&volume.id).map_or_else(|| volume.to_string(), Volume::name_as_copy);
        Err(VolumeConflict::NodeLost { volume: name, host: volume.host.clone(), is_removed })
    }

    pub(super) fn check_unused(&self, volume: &Volume, is_given_up: bool) -> Result<(), VolumeConflict> {
        let in_use = |task: &Task| VolumeConflict::InUse { volume: volume.to_string(), task: task.id.clone() };
        self.last_user_of(volume, is_given_up).map(in_use).map_or(Ok(()), Err)
    }

    fn check_target(&self, transfer: &Transfer) -> Result<(), VolumeConflict> {
        if self.is_agent_up(&transfer.to) { Ok(()) } else { Err(VolumeConflict::TargetLost { host: transfer.host.clone() }) }
    }

    pub(super) fn check_start(&self, volume: &VolumeId, transfer: &Transfer) -> Result<(), VolumeConflict> {
        if self.is_id_taken(&transfer.copy_of(volume)) { Err(VolumeConflict::Outdated) } else { self.check_target(transfer) }
    }

    pub(super) fn set_phase(&mut self, id: &VolumeId, phase: Phase, events: &mut EventSink) {
        let Some(volume) = self.take_volume(id) else { return };
        let event = match (&phase, phase.source()) {
            (Phase::Finishing(_), _) => VolumeEvent::Stopping,
            _ if phase.keeping().is_some() => VolumeEvent::Keeping,
            (_, Some(Source::Node)) => VolumeEvent::Moving,
            (_, Some(Source::Archive)) => VolumeEvent::Importing,
            (_, Some(Source::Backup(_))) => VolumeEvent::Restoring,
            (_, None) => VolumeEvent::Aborted,
        };
        let volume = Volume { phase, ..volume };
        report(&volume, event, events);
        let why = (!volume.phase.allows_tasks()).then(|| format!("its volume {volume} {}", volume.phase));
        self.insert_volume(volume);
        why.iter().for_each(|why| self.kill_users(id, why, events));
    }

    pub(super) fn kill_users(&mut self, volume: &VolumeId, why: &str, events: &mut EventSink) {
        self.kill_some_users(volume, |_| true, why, events);
    }

    fn kill_some_users(&mut self, volume: &VolumeId, is_meant: fn(&Task) -> bool, why: &str, events: &mut EventSink) {
        let users =
            self.tasks_of_volume(volume).filter(|task| is_meant(task)).flat_map(|task| self.runs_in(task).chain([task]));
        let users = users.filter(|task| task.kill.is_none());
        let users: Vec<(TaskId, Workload)> = users.map(|task| (task.id.clone(), task.spec.workload.clone())).collect_vec();
        for (task, workload) in users {
            if let Workload::Run { run, .. } = &workload
                && let Some(run) = self.runs.get_mut(run)
            {
                run.interrupted += 1;
            }
            // As after a drain, a run is repeated and not cancelled.
            let is_run = matches!(workload, Workload::Run { .. });
            let request = KillRequest { at: events.at, why: why.to_owned(), is_for_health: false, is_for_drain: is_run };
            self.request_kill(&task, request, events).expect("it exists and has no kill request");
        }
    }

    fn switch_volume(&mut self, id: &VolumeId, events: &mut EventSink) {
        let Some(old) = self.take_volume(id) else { return };
        let Some((mut new, is_first)) = copy_of(&old) else { return };
        let is_imported = old.phase.is_being_replaced();
        new.is_new &= !is_imported;
        new.version = new.version.filter(|_| !is_imported);
        let event = match old.phase.source() {
            Some(Source::Backup(_)) => VolumeEvent::Restored,
            Some(Source::Archive) => VolumeEvent::Imported,
            Some(Source::Node) | None => VolumeEvent::Moved,
        };
        report(&new, event, events);
        self.record_end_of_restore(old.restore_status(RestoreStep::Switched));
        if is_imported {
            self.supersede_found(|copy| copy.slot() == new.slot());
            self.note_replacement(&new, events.at);
        }
        self.insert_volume(new);
        let may_have_data = !old.is_new || self.tasks_of_volume(&old.id).next().is_some();
        match is_imported && may_have_data && self.has(Feature::VolumeCopies) {
            _ if is_first => {}
            true => self.supersede(Volume { created_at: events.at, ..old }),
            false => self.discard(old),
        }
    }

    /// The volume is not new, so an agent without its directory makes no empty one. If a unit of the removed agent still runs on the
    /// machine, it is an orphan there, for which every start with volumes waits.
    fn reattach_volume(&mut self, id: &VolumeId, to: &AgentId, events: &mut EventSink) {
        let Some(host) = self.agents.get(to).map(|agent| agent.info.host.clone()) else { return };
        let Some(lost) = self.take_volume(id) else { return };
        let volume = Volume { agent: to.clone(), host, is_new: false, phase: Phase::Ready, ..lost };
        report(&volume, VolumeEvent::Moved, events);
        self.insert_volume(volume);
    }

    fn abort_transfer(&mut self, id: &VolumeId, why: &str, events: &mut EventSink) {
        let Some(volume) = self.volumes.get(id) else { return };
        let Some((copy, is_first)) = copy_of(volume) else { return };
        let what = match volume.phase.source() {
            _ if volume.phase.keeping().is_some() => "copy for a new version on",
            Some(Source::Backup(_)) => "restore on",
            Some(Source::Archive) => "import on",
            Some(Source::Node) | None => "move to",
        };
        // The rehearsal has the reason, and nothing is wrong with the original.
        let phase = match volume.phase.rehearsal() {
            Some(_) => Phase::Ready,
            None => Phase::Aborted(format!("the {what} {} was aborted: {why}", copy.host)),
        };
        self.record_end_of_restore(volume.restore_status(RestoreStep::Aborted(why.to_owned())));
        self.set_phase(id, phase, events);
        self.discard(copy);
        if is_first {
            self.take_volume(id);
        }
    }

    pub(super) fn discard(&mut self, volume: Volume) {
        self.copies.missing.remove(&volume.id);
        if self.agents.contains_key(&volume.agent) {
            self.discarded.insert(volume.id.clone(), Volume { phase: Phase::Ready, ..volume });
        }
    }
}

/// The record of the directory that the transfer of a volume writes, and whether that is its first one.
pub(super) fn copy_of(volume: &Volume) -> Option<(Volume, bool)> {
    let transfer = volume.phase.transfer()?;
    let (id, agent, host) = (transfer.copy_of(&volume.id), transfer.to.clone(), transfer.host.clone());
    let owner = transfer.owner_of_copy(&volume.owner);
    Some((Volume { id, owner, agent, host, phase: Phase::Ready, ..volume.clone() }, transfer.is_first))
}

pub(super) fn report(volume: &Volume, event: VolumeEvent, events: &mut EventSink) {
    events.push(EventKind::VolumeChanged { volume: Box::new(volume.clone()), event });
}
