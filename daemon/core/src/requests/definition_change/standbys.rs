//! The warning of `plan` and `apply` about an app that would not get the standby that it asks for.

use crate::decide::matcher::NoMatchReason;
use crate::leader::placement_preview::for_app;
use crate::leader::standbys::unfit_for_rounds;
use crate::model::apps::app::App;
use crate::model::cluster::agent::Agent;
use crate::model::volumes::volume::VolumeOwner;
use crate::state::{AppChange, ClusterState};
use itertools::Itertools;

/// Most apps that are examined, because each takes time for each node.
const APPS_MAX: usize = 100;

/// The warnings about these changes.
pub(super) fn warnings(state: &ClusterState, changes: &[AppChange]) -> Vec<String> {
    let apps = changes.iter().filter_map(|change| change.to.as_ref()).filter(|app| app.standby.is_some());
    let warning = |app: &App| Some(format!("{} gets no standby: {}", app.id, obstacle(state, app)?));
    apps.take(APPS_MAX).filter_map(warning).collect_vec()
}

fn obstacle(state: &ClusterState, app: &App) -> Option<String> {
    let mut homes = state.volumes_of(&VolumeOwner::App(app.id.clone())).filter_map(|volume| state.agents.get(&volume.agent));
    if let Some(why) = homes.find_map(unfit) {
        return Some(format!("its volumes are on {why}"));
    }
    let is_about_volumes =
        |why: &NoMatchReason| matches!(why, NoMatchReason::VolumeElsewhere { .. } | NoMatchReason::Volume(_));
    let nodes = for_app(state, app, true).into_iter().filter(|(_, reasons)| reasons.iter().all(is_about_volumes));
    let (fit, others): (Vec<&Agent>, Vec<&Agent>) = nodes.map(|(agent, _)| agent).partition(|agent| unfit(agent).is_none());
    match others.first().and_then(|agent| unfit(agent)) {
        _ if fit.len() >= 2 => None,
        Some(why) => Some(format!("it needs two nodes that can copy its volumes. On {why}")),
        None => Some("it needs two nodes that could run its instance".to_owned()),
    }
}

fn unfit(agent: &Agent) -> Option<String> {
    unfit_for_rounds(&agent.info).map(|why| format!("{}: {why}", agent.info.host))
}
