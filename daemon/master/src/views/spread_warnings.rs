//! Apps that the loss of one node would take down, although they have several instances and another node has the resources for one.

use super::problem_list::{Kind, Problems, warning};
use super::words;
use drover_api::drover::{Severity, SubjectKind, Warning};
use drover_core::decide::spread::only_node;
use drover_core::leader::crowding::may_move;
use drover_core::leader::placement_preview::first_for_app;
use drover_core::model::apps::app::App;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::tasks::written_paths::WrittenPaths;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::ClusterState;
use itertools::Itertools;

pub(super) fn add(state: &ClusterState, spread_after: Option<Millis>, now: Timestamp, problems: &mut Problems) {
    if state.agents.len() < 2 {
        return;
    }
    let apps = state.apps.values().map(|record| &record.app);
    let crowded = apps.filter_map(|app| Some((app, nodes_of(state, app, now)?))).collect_vec();
    problems.add(Kind::AppCrowded, crowded, |(app, (node, other))| {
        let (id, host) = (app.id.as_str(), &node.info.host);
        let next = match spread_after.filter(|_| may_move(app)) {
            Some(delay) => format!("When that has lasted {}, drover tries once to move an instance.", words::span(delay)),
            None => "drover moves none of them by itself.".to_owned(),
        };
        let remedy =
            match state.tasks_of_app(&app.id).flat_map(|task| task.spec.volume_ids()).find_map(|id| state.volumes.get(id)) {
                Some(volume) => format!("drover volumes move {volume} --to {}", other.info.host),
                None => format!("drover apps rebalance {id}"),
            };
        Some(Warning {
            because: Some(format!("The loss of {host} would take it down, although {} could run one.", other.info.host)),
            next: Some(next),
            remedy: Some(remedy),
            ..warning(SubjectKind::App, id, Severity::Warning, format!("all instances of {id} are on {host}"))
        })
    });
}

/// The node of a crowded app, and another one that takes an instance.
fn nodes_of<'a>(state: &'a ClusterState, app: &App, now: Timestamp) -> Option<(&'a Agent, &'a Agent)> {
    let node = only_node(state, app).filter(|_| state.deployments_of(&app.id).next().is_none())?;
    // Instances that use the same data have to be together.
    let shares_data = app.options.volumes.iter().any(|volume| volume.is_shared || !volume.is_own());
    if app.every_node || shares_data || !WrittenPaths::of_app(app).is_empty() {
        return None;
    }
    Some((node, first_for_app(state, app, |other| other.info.id != node.info.id && !other.is_in_maintenance(now))?))
}
