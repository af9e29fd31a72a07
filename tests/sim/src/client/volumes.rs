//! The requests about volumes. Clients also propose the steps of a move, at any time and whatever has been copied, so only
//! `apply` keeps them safe.

use crate::agent::agent_id;
use crate::plan::{Mount, VolumeAction};
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::volume::{Volume, VolumeRequest};
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::model::volumes::volume_transfer::Transfer;
use drover_core::state::{ClusterState, Command};

pub(super) fn options(mounts: &[Mount]) -> TaskOptions {
    let request = |Mount { name, of, is_read_only }: &Mount| VolumeRequest {
        name: name.clone(),
        path: name.clone(),
        of: of.clone(),
        is_read_only: *is_read_only,
        ..VolumeRequest::default()
    };
    TaskOptions { volumes: mounts.iter().map(request).collect(), ..TaskOptions::default() }
}

/// `None` if there is no volume that the action can concern. `id` is unique.
pub(super) fn plan(state: &ClusterState, nth: usize, action: VolumeAction, now: Timestamp, id: u64) -> Option<Command> {
    let is_step = matches!(action, VolumeAction::Stop | VolumeAction::Switch | VolumeAction::Abort);
    let volumes: Vec<&Volume> = state.volumes.values().filter(|volume| !is_step || volume.phase.transfer().is_some()).collect();
    let volume = volumes.get(nth % volumes.len().max(1))?;
    let transfer = || volume.phase.transfer().map(|transfer| transfer.id.clone());
    let change = match action {
        VolumeAction::Delete { is_forced } => VolumeChange::DeleteVolume { volume: volume.id.clone(), is_forced },
        VolumeAction::Wipe => VolumeChange::Wipe { volume: volume.id.clone() },
        VolumeAction::Move { agent } => {
            let to = &state.agents.get(&agent_id(agent))?.info;
            VolumeChange::StartMove {
                volumes: state.volumes_of_instance(&volume.owner, volume.instance).map(|volume| volume.id.clone()).collect(),
                transfer: Transfer::new(&format!("t{id}"), to, now),
            }
        }
        // Only the leader knows when a backup has been read.
        VolumeAction::Stop | VolumeAction::Switch if volume.phase.is_being_replaced() => return None,
        VolumeAction::Stop => VolumeChange::StopTasks { transfer: transfer()? },
        VolumeAction::Switch => VolumeChange::Switch { transfer: transfer()? },
        VolumeAction::Abort => VolumeChange::Abort { transfer: transfer()?, why: "requested by a client".into() },
    };
    Some(Command::ChangeVolumes { change: Box::new(change), at: now })
}
