//! The mutants that are errors of `apply`. Masters and the reference model have the same error, so their states stay equal.

use crate::Mutant;
use drover_core::model::apps::rollout::RolloutPhase;
use drover_core::model::cluster::network::Addresses;
use drover_core::model::time::Millis;
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::state::{Applied, ClusterState, Command};
use std::sync::Arc;

/// Applies a command, and then makes the error of the mutant.
pub(crate) fn apply(state: &mut ClusterState, command: &Command, mutant: Option<Mutant>) -> Applied {
    let applied = state.apply(command);
    let volumes = |state: &ClusterState| state.volumes.values().cloned().collect::<Vec<Volume>>();
    match mutant.filter(|_| applied.result.is_ok()) {
        Some(Mutant::FreesLostAddresses) if matches!(command, Command::ExpungeTask { .. }) => {
            for (id, subnet) in &state.subnets.clone() {
                if state.tasks_of_agent(id).all(|task| task.spec.cluster_address().is_none())
                    && let Some(agent) = state.agents.get_mut(id)
                {
                    agent.addresses = Some(Arc::new(Addresses::new(*subnet)));
                }
            }
        }
        Some(Mutant::ExtendsBacklogs) => {
            if let Command::StartRun { run, .. } = command
                && let Some(entry) = state.jobs.get_mut(&run.job)
            {
                entry.record.backlog_until = entry.record.backlog_until.map(|end| end + Millis::from_secs(3600));
            }
        }
        Some(Mutant::SkipsPromotion) => {
            if let Command::ChangeRollout { app, .. } = command
                && let Some(rollout) = state.apps.get_mut(app).and_then(|record| record.rollout.as_mut())
                && rollout.phase == RolloutPhase::CanaryUp
            {
                rollout.phase = RolloutPhase::Replacing;
            }
        }
        Some(Mutant::SkipsBeforeDeploy) => {
            for launch in command.launches().filter(|launch| launch.spec.options.one_off.is_some()) {
                state.apps.get_mut(launch.spec.workload.name()).into_iter().for_each(|record| record.unprepared.clear());
            }
        }
        Some(Mutant::DropsReplaced) => state.copies.superseded.clear(),
        Some(Mutant::ForgetsFormerBackups) => {
            for key in state.backups.records.clone().keys() {
                state.backups.records.get_mut(key).into_iter().for_each(|record| record.earlier.clear());
            }
        }
        _ if state.volumes.is_empty() => return applied,
        Some(Mutant::DeletesOrphans) => {
            for volume in volumes(state) {
                if matches!(&volume.owner, VolumeOwner::App(app) if !state.apps.contains_key(app)) {
                    state.volumes.remove(&volume.id);
                }
            }
        }
        Some(Mutant::RemakesVolumes) => {
            for volume in volumes(state) {
                state.volumes.insert(volume.id.clone(), Volume { is_new: true, ..volume });
            }
        }
        Some(Mutant::SharesVolumes) => {
            for launch in command.launches() {
                if let Some(task) = state.tasks.get_mut(&launch.task) {
                    Arc::make_mut(&mut task.spec).options.volumes.iter_mut().for_each(|mount| mount.is_read_only = true);
                }
            }
        }
        _ => return applied,
    }
    state.rebuild_indexes();
    applied
}
