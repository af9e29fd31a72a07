//! Standbys as clients see them, and their problems.

use super::problem_list::{Kind, Problems, warning};
use super::words;
use drover_api::drover::{Severity, StandbyStatus, SubjectKind, VolumeStandby, Warning};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::ids::{AgentId, AppId};
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::standby::{Standby, StandbyId};
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::state::ClusterState;
use itertools::Itertools;

/// Most late standbys of an app that `why` explains.
const EXPLAINED_MAX: usize = 5;

/// `None` for a copy, and if the instance neither has a standby nor is to have one.
pub(crate) fn of_volume(state: &ClusterState, volume: &Volume, now: Timestamp) -> Option<VolumeStandby> {
    let of = StandbyId::of(volume).filter(|_| state.volumes.contains_key(&volume.id))?;
    let (standby, whole) = (state.standby(&of), state.whole_round_of(volume));
    (whole.is_some() || state.standby_policy(&of).is_some()).then(|| VolumeStandby {
        node: whole.map(|round| round.host.clone()),
        at: whole.map(|round| round.at.into()),
        copying_to: standby.and_then(|standby| standby.begun.as_ref()).map(|round| round.host.clone()),
        is_late: standby.is_some_and(|standby| state.is_standby_late(standby, now)),
        error: standby.and_then(Standby::error).map(str::to_owned),
    })
}

pub(super) fn status(state: &ClusterState, now: Timestamp) -> Option<StandbyStatus> {
    let (mut status, mut moments) = (StandbyStatus::default(), Vec::new());
    for (of, _) in state.instances_with_standby() {
        let standby = state.standby(&of);
        let whole = standby.and_then(|standby| standby.whole.as_ref());
        status.instances += 1;
        status.whole += u32::from(whole.is_some());
        status.late += u32::from(standby.is_some_and(|standby| state.is_standby_late(standby, now)));
        moments.extend(whole.map(|round| round.at));
    }
    (status.instances > 0).then(|| StandbyStatus { oldest_at: moments.into_iter().min().map(Into::into), ..status })
}

/// The late standbys of an app, for `why`.
pub(crate) fn warnings_of(state: &ClusterState, app: &AppId, now: Timestamp) -> Vec<Warning> {
    let instances = state.volumes_of(&VolumeOwner::App(app.clone())).filter_map(StandbyId::of).dedup();
    let standbys = instances.filter_map(|of| state.standby(&of)).filter(|standby| state.is_standby_late(standby, now));
    standbys.filter_map(|standby| late_warning(state, standby, now)).take(EXPLAINED_MAX).collect_vec()
}

/// `failed_fetch`: why an agent could not fetch what an instance needs.
pub(super) fn add_problems(
    state: &ClusterState,
    failed_fetch: &dyn Fn(&StandbyId, &AgentId) -> Option<String>,
    now: Timestamp,
    problems: &mut Problems,
) {
    for (name, standby) in state.standbys.iter() {
        if state.is_standby_late(standby, now) {
            match late_warning(state, standby, now) {
                Some(late) => problems.add_named(Kind::StandbyLate, name, late),
                None => problems.keep_open(Kind::StandbyLate, Some(name)),
            }
        }
        let (of, Some(round)) = (&standby.id, &standby.whole) else { continue };
        let Some(why) = round.misfit.clone().or_else(|| failed_fetch(of, &round.agent)) else { continue };
        let message = format!("{of} could not start from its standby on {}", round.host);
        let unfit = Warning {
            because: Some(words::sentence(&why)),
            next: Some(
                "The standby is still renewed. After a promotion, the instance would wait until it can start there.".to_owned(),
            ),
            remedy: Some(format!("drover nodes show {}", round.host)),
            ..warning(SubjectKind::App, of.app.as_str(), Severity::Warning, message)
        };
        problems.add_named(Kind::StandbyUnfit, name, unfit);
    }
}

/// `None` while the node of the volumes is lost: that is the problem then, and its way out has the age of the standby.
fn late_warning(state: &ClusterState, standby: &Standby, now: Timestamp) -> Option<Warning> {
    let (of, volumes) = (&standby.id, state.volumes_of_round(&standby.id));
    let first = volumes.first().filter(|first| state.agents.get(&first.agent).is_some_and(Agent::tasks_count_as_running))?;
    let busy = volumes.iter().find(|volume| !volume.phase.allows_launches());
    let because = match (standby.error(), &standby.begun, busy) {
        (_, _, Some(volume)) => format!("{volume} {}", volume.phase),
        (Some(error), ..) => format!("the last round has failed: {error}"),
        (None, Some(round), _) => {
            format!("the round in progress has been copying to {} for {}", round.host, words::span(now.since(round.at)))
        }
        (None, None, _) => "no round could start".to_owned(),
    };
    let (message, next) = match &standby.whole {
        Some(round) => (
            format!("the standby of {of} on {} is {} old", round.host, words::span(now.since(round.at))),
            format!("If {} is lost, so is all that the instance has written since then.", first.host),
        ),
        None => (format!("{of} has no standby"), format!("If {} is lost, only a backup brings its data back.", first.host)),
    };
    Some(Warning {
        since: Some(standby.whole.as_ref().map_or(standby.since, |round| round.at).into()),
        because: Some(words::sentence(&because)),
        next: Some(next),
        remedy: Some(format!("drover volumes show {first}")),
        ..warning(SubjectKind::App, of.app.as_str(), Severity::Warning, message)
    })
}
