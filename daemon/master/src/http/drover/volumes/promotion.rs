//! What the promotion of a standby changes, or why it cannot. A pure function of the state.

use crate::http::problem::ProblemResponse;
use drover_api::drover::{self as api, ApiVersion};
use drover_core::leader::standbys::misfits;
use drover_core::model::volumes::standby::{Fence, Promotion, Round, Standby, StandbyId};
use drover_core::model::volumes::volume::Volume;
use drover_core::model::volumes::volume_change::{VolumeChange, VolumeConflict};
use drover_core::state::ClusterState;
use itertools::Itertools;

/// The change that promotes the standby of the instance of `volume`, and the response.
pub(super) fn plan(
    state: &ClusterState,
    volume: &Volume,
    is_forced: bool,
) -> Result<(VolumeChange, api::Promotion), ProblemResponse> {
    let standby = StandbyId::of(volume).and_then(|of| state.standby(&of));
    let Some((standby, round)) = standby.and_then(|standby| Some((standby, standby.whole.as_ref()?))) else {
        return Err(no_standby(state, volume, standby));
    };
    let (of, fence) = (&standby.id, if is_forced { Fence::Vouched } else { Fence::NoTask });
    let change = VolumeChange::Promote(Promotion { of: of.clone(), round: round.id.clone(), fence });
    let volumes = state.volumes_of_instance(&of.owner(), of.instance).collect_vec();
    let former_node = volumes.first().map_or(&volume.host, |first| &first.host).clone();
    let refused = |why: String| ProblemResponse::conflict(format!("the standby of {of} cannot be promoted")).because(why);
    match state.check_volume_change(&change) {
        Err(conflict @ VolumeConflict::NodeUp { .. }) => {
            let lost = if standby.failures > 0 { "; if its data is lost, the same command with --force" } else { "" };
            let remedy = format!("drover volumes move {volume} --to {}   # loses nothing{lost}", round.host);
            return Err(refused(conflict.to_string()).remedy(remedy));
        }
        Err(VolumeConflict::InUse { task, .. }) => {
            let is_unreachable = state.tasks.get(&task).is_some_and(|task| task.unreachable_since.is_some());
            return Err(refused(format!("{task} may still write on {former_node}")).remedy(match is_unreachable {
                true => format!(
                    "make sure that {former_node} is off or cut off from all clients, then the same command with --force"
                ),
                false => format!("wait until {former_node} counts as unreachable, or run `drover nodes remove {former_node}`"),
            }));
        }
        Err(conflict @ VolumeConflict::TargetLost { .. }) => {
            return Err(refused(conflict.to_string()).remedy(format!("start {}, which has the standby", round.host)));
        }
        // The caller checks the change again, and has the remedies for the other conflicts.
        Ok(()) | Err(_) => {}
    }
    let response = api::Promotion {
        api_version: ApiVersion,
        instance: of.to_string(),
        node: round.host.clone(),
        at: round.at.into(),
        former_node,
        superseded: volumes.iter().map(|volume| volume.name_as_copy()).collect_vec(),
        warnings: warnings(state, of, round, &volumes),
    };
    Ok((change, response))
}

fn no_standby(state: &ClusterState, volume: &Volume, standby: Option<&Standby>) -> ProblemResponse {
    let why = match standby.and_then(Standby::error) {
        Some(error) => format!("no round has succeeded: {error}"),
        None if StandbyId::of(volume).is_some_and(|of| state.standby_policy(&of).is_some()) => {
            "its first round is not complete yet".to_owned()
        }
        None => format!("{} has no `standby` for it", volume.owner),
    };
    ProblemResponse::conflict(format!("{volume} has no standby")).because(why).remedy(format!("drover volumes show {volume}"))
}

fn warnings(state: &ClusterState, of: &StandbyId, round: &Round, volumes: &[&Volume]) -> Vec<String> {
    let host = &round.host;
    let misfit = misfits(state, of, &|_| 0).into_iter().find(|(agent, why)| agent.info.id == round.agent && !why.is_empty());
    let misfit = misfit.map(|(_, why)| format!("the instance cannot start on {host} now, and will wait: {}", why.join("; ")));
    let lacking = volumes.iter().filter(|volume| !volume.is_new && round.directory_of(&volume.name).is_none());
    let lacking = lacking.map(|volume| format!("the standby is older than {volume}, so the instance gets an empty one"));
    let found = round.is_found.then(|| {
        "the masters were restored, and do not know whether the volumes were replaced after this standby was made".to_owned()
    });
    let unmigrated = round.precedes_migration.then(|| {
        "the standby may have the data from before the last beforeDeploy: repeat that command with `drover apps run`".to_owned()
    });
    let renamed = state.has_host_name_of_node(&of.owner()).then(|| {
        format!(
            "{} has the host name of its node, which changes to {host}: if its program stores data under that name, it will not find \
             that data",
            of.app
        )
    });
    misfit.into_iter().chain(lacking).chain(found).chain(unmigrated).chain(renamed).collect_vec()
}
