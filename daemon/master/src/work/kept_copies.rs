//! Makes the [copies that rollouts wait for](drover_core::model::volumes::kept_data), and those of rehearsals. The state has the phase, so a new leader continues,
//! and every step can be repeated.

use super::volume_transfers::{Interruptions, VolumeTransfers, copy_moment, place_of, place_of_copy};
use crate::agents::Agents;
use crate::agents::copies::{MomentLimits, VolumeCopy};
use crate::clock;
use drover_api::agent::TransferProgress;
use drover_core::decide::transfers::{have_tasks_stopped, may_stop_tasks};
use drover_core::decide::volume_moves::is_worth_another_pass;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::kept_data::KeepChange;
use drover_core::model::volumes::volume::Volume;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::state::ClusterState;
use futures_util::future::try_join_all;
use itertools::Itertools;
use std::sync::Arc;
use tokio::sync::watch;

/// The part of a transfer that one node carries out.
struct Part {
    /// The first of its volumes.
    volume: Volume,
    copies: Vec<VolumeCopy>,
    /// The shortest that the backups of its volumes allow.
    max_freeze: Millis,
    progress: watch::Sender<TransferProgress>,
}

/// Copies the volumes of a transfer, and ends it.
pub(crate) async fn keep(transfers: &VolumeTransfers, agents: &Arc<Agents>, state: ClusterState, set: String) {
    let by_agent = state.volumes_in_transfer(&set).into_group_map_by(|volume| volume.agent.clone());
    let parts = by_agent.into_values().filter_map(|volumes| Part::of(transfers, &state, &volumes)).collect_vec();
    drop(state);
    let Some(first) = parts.first() else { return };
    let copied = match first.volume.phase.keeping().is_some_and(|keeping| keeping.stops) {
        true => first.copy_with_stop(transfers, agents, &set).await,
        false => {
            let moments = try_join_all(parts.iter().map(|part| part.copy_with_freeze(agents))).await;
            moments.map(|moments| moments.into_iter().min().unwrap_or_else(clock::now))
        }
    };
    let change = match copied {
        Ok(moment) => VolumeChange::Keep(KeepChange::FinishCopy { set, moment }),
        Err(why) => VolumeChange::Abort { transfer: set, why },
    };
    transfers.conclude(change).await;
}

impl Part {
    fn of(transfers: &VolumeTransfers, state: &ClusterState, volumes: &[&Volume]) -> Option<Self> {
        let copy = |volume: &&Volume| {
            Some(VolumeCopy { from: place_of(volume), to: place_of_copy(volume, volume.phase.transfer()?), base: None })
        };
        let copies: Vec<VolumeCopy> = volumes.iter().map(copy).collect::<Option<_>>()?;
        let limit = |volume: &&Volume| state.backup_policy(&volume.backup_subject()).freeze_limit();
        let (max_freeze, progress) = (volumes.iter().map(limit).min()?, transfers.track(copies.first()?.to.volume.clone()));
        Some(Self { volume: Volume::clone(volumes.first()?), copies, max_freeze, progress })
    }

    /// Returns the moment of the data. A copy that does not fit fails in the first pass, while the old instance serves.
    async fn copy_with_stop(&self, transfers: &VolumeTransfers, agents: &Arc<Agents>, set: &str) -> Result<Timestamp, String> {
        let mut interruptions = Interruptions::default();
        if self.volume.phase.allows_tasks() {
            let mut sent = Vec::new();
            while is_worth_another_pass(&sent) {
                sent.push(self.pass(agents, false, &mut interruptions).await?);
            }
            // If it is rejected, an earlier attempt was applied, or the rollout was held for a moment.
            let stop = VolumeChange::StopTasks { transfer: set.to_owned() };
            let is_due = |state: &ClusterState| match state.volumes_in_transfer(set).all(|volume| volume.phase.allows_tasks()) {
                true => (may_stop_tasks(state, set) && state.check_volume_change(&stop).is_ok()).then_some(true),
                false => Some(false),
            };
            while transfers.wait_for(is_due).await && !transfers.propose(stop.clone()).await {}
        }
        transfers.wait_for(|state| have_tasks_stopped(state, set).then_some(())).await;
        let moment = clock::now();
        self.pass(agents, true, &mut interruptions).await.map(|_| moment)
    }

    async fn pass(&self, agents: &Arc<Agents>, is_last: bool, interruptions: &mut Interruptions) -> Result<u64, String> {
        loop {
            match agents.copy_within_node(&self.copies, is_last, &self.progress).await {
                Ok(copied) => return Ok(copied.bytes_sent),
                Err(error) => interruptions.pause(&self.volume, error).await?,
            }
        }
    }

    /// Returns the moment of the data. If an earlier attempt has made the copies, it is only known to be after the start of the transfer.
    async fn copy_with_freeze(&self, agents: &Arc<Agents>) -> Result<Timestamp, String> {
        let limits = MomentLimits { max_freeze: self.max_freeze, keep_snapshot: Millis(0) };
        let since = self.volume.phase.transfer().map(|transfer| transfer.since);
        let copied = copy_moment(agents, &self.volume, (self.copies.as_slice(), limits), &self.progress, false).await?;
        Ok(copied.moment.or(since).unwrap_or_else(clock::now))
    }
}
