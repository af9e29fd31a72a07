//! The requests that prepare a failover. A round takes no time: only its record matters for leases.

use crate::plan::Ms;
use drover_core::model::apps::app::App;
use drover_core::model::ids::AppId;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::standby::{Round, StandbyId, StandbyPolicy, StandbyStep};
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::state::{ClusterState, Command};

pub(super) fn app_with(state: &ClusterState, app: &AppId, failover: Ms) -> Option<App> {
    let standby = Some(StandbyPolicy { every: Millis::from_secs(10), failover: Some(Millis(failover)) });
    Some(App { standby, ..state.apps.get(app)?.app.clone() })
}

/// `None` if the instance has no data, or no other agent is up. `id` is unique.
pub(super) fn whole_round(state: &ClusterState, app: AppId, at: Timestamp, id: u64) -> Option<Command> {
    let of = StandbyId { app, instance: 0 };
    let volumes = state.volumes_of_round(&of);
    let source = &volumes.first()?.agent;
    let to = state.agents.values().find(|agent| agent.is_up() && agent.info.id != *source)?;
    let round = Round::new(&format!("r{id}"), &volumes, &to.info, at);
    let complete = StandbyStep::Complete { round: round.id.clone(), moment: at, empty: Vec::new() };
    let command = |step| Command::ChangeVolumes { change: Box::new(VolumeChange::ChangeStandby { of: of.clone(), step }), at };
    Some(Command::Atomic([StandbyStep::Begin(round), complete].map(command).into()))
}
