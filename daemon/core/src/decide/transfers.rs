//! How an import or a restore starts, and what the leader does next for each [transfer](crate::model::volumes::volume_transfer).

use crate::model::cluster::feature::Feature;
use crate::model::ids::VolumeId;
use crate::model::tasks::task::Task;
use crate::model::time::Timestamp;
use crate::model::volumes::restore::Restore;
use crate::model::volumes::volume::Volume;
use crate::model::volumes::volume_change::VolumeChange;
use crate::model::volumes::volume_transfer::{Phase, Source, Transfer};
use crate::state::{ClusterState, Command};
use std::sync::Arc;

/// What a transfer needs from the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Need {
    /// The nodes copy the volumes, in passes.
    Copy,
    /// The nodes read the backups.
    ReadBackups,
    /// The nodes copy the volumes for a rollout.
    Keep,
    /// The leader proposes this change, which ends the transfer.
    End(Box<VolumeChange>),
}

/// The change that starts an import.
pub fn start_import(volume: &Volume, transfer: Transfer) -> VolumeChange {
    match transfer.is_first {
        true => VolumeChange::StartFirstImport { volume: volume.clone(), transfer },
        false => VolumeChange::StartImport { volume: volume.id.clone(), transfer },
    }
}

/// The change that starts a restore. Tasks that run with the volume continue until the switch.
pub fn start_restore(state: &ClusterState, volume: &Volume, transfer: Transfer, restore: &Arc<Restore>) -> VolumeChange {
    if !state.has(Feature::Restores) {
        return start_import(volume, transfer);
    }
    let transfer = Transfer { restore: Some(Arc::clone(restore)), ..transfer };
    match state.is_available(volume) && state.tasks_of_volume(&volume.id).any(Task::is_active) {
        true => VolumeChange::StartRestore { volume: volume.id.clone(), transfer },
        false => start_import(volume, transfer),
    }
}

/// Whether a move that has copied most of its data may stop its tasks. A migration that is killed leaves half of its work, and is not
/// started again.
pub fn may_stop_tasks(state: &ClusterState, id: &str) -> bool {
    !state.volumes_in_transfer(id).flat_map(|volume| state.tasks_of_volume(&volume.id)).any(Task::is_migration)
}

/// Whether no task can change the volumes of a move any more, so that its last pass can start.
pub fn have_tasks_stopped(state: &ClusterState, id: &str) -> bool {
    let is_stopped =
        |volume: &Volume| matches!(volume.phase, Phase::Finishing(_)) && state.last_user_of(volume, false).is_none();
    state.volumes_in_transfer(id).next().is_some() && state.volumes_in_transfer(id).all(is_stopped)
}

/// What a transfer needs now. `is_being_written`: whether this leader has a node write a directory. For an import, only its request does.
pub fn need(state: &ClusterState, id: &str, is_being_written: &dyn Fn(&VolumeId) -> bool) -> Option<Need> {
    if let Some(why) = state.volumes_in_transfer(id).find_map(|volume| obstacle(state, volume, is_being_written)) {
        return Some(Need::End(Box::new(VolumeChange::Abort { transfer: id.to_owned(), why })));
    }
    let phase = &state.volumes_in_transfer(id).next()?.phase;
    match (phase.source()?, phase) {
        _ if phase.keeping().is_some() => Some(Need::Keep),
        (Source::Node, _) => Some(Need::Copy),
        (Source::Archive, _) => None,
        (Source::Backup(_), Phase::Finishing(_)) => {
            let switch = VolumeChange::Switch { transfer: id.to_owned() };
            state.check_volume_change(&switch).is_ok().then(|| Need::End(Box::new(switch)))
        }
        (Source::Backup(_), _) => Some(Need::ReadBackups),
    }
}

/// The command that ends an import whose archives are unpacked. If it `discards`, it also deletes the copies that it supersedes. One command
/// does both, so such a copy cannot be adopted in between, and stays the volume if the import fails.
pub fn end_import(state: &ClusterState, id: &str, discards: bool, at: Timestamp) -> Command {
    let command = |change| Command::ChangeVolumes { change: Box::new(change), at };
    let (switch, mut after) = (command(VolumeChange::Switch { transfer: id.to_owned() }), state.clone());
    if !discards || after.apply(&switch).result.is_err() {
        return switch;
    }
    let copies = state.volumes_in_transfer(id).filter(|old| after.copies.superseded.contains_key(&old.id));
    let deletions: Vec<Command> =
        copies.map(|old| command(VolumeChange::DeleteVolume { volume: old.id.clone(), is_forced: true })).collect();
    if deletions.is_empty() { switch } else { Command::Atomic([switch].into_iter().chain(deletions).collect()) }
}

/// Why the transfer of a volume must be aborted. An agent that only restarts is waited for.
fn obstacle(state: &ClusterState, volume: &Volume, is_being_written: &dyn Fn(&VolumeId) -> bool) -> Option<String> {
    let (transfer, source) = (volume.phase.transfer()?, volume.phase.source()?);
    // If the tasks of a restore still run on a node that is lost, only an operator can know that they do not run on.
    let old_node = (source == Source::Node || volume.phase.allows_tasks()).then_some((&volume.agent, &volume.host));
    let lost =
        old_node.into_iter().chain([(&transfer.to, &transfer.host)]).find_map(|(agent, host)| match state.agents.get(agent) {
            None => Some(format!("{host} was removed")),
            Some(agent) => (!agent.tasks_count_as_running()).then(|| format!("{host} became unreachable")),
        });
    let lost = lost.or_else(|| (!state.is_transfer_wanted(volume)).then(|| "its rollout has changed".to_owned()));
    let is_abandoned = source == Source::Archive && !is_being_written(&transfer.copy_of(&volume.id));
    lost.or_else(|| is_abandoned.then(|| "the upload was interrupted, or the leader has changed".to_owned()))
}
