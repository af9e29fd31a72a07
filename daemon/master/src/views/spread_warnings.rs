//! Apps that the loss of one node would take down, although they have several instances and another node has the resources for one.

use super::problem_list::{Kind, Problems, warning};
use super::words;
use drover_api::drover::{Severity, SubjectKind, Warning};
use drover_core::decide::spread::only_node;
use drover_core::leader::LaunchQueue;
use drover_core::leader::crowding::may_move;
use drover_core::leader::placement_preview::first_for_app;
use drover_core::model::apps::app::App;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::ids::AppId;
use drover_core::model::tasks::written_paths::WrittenPaths;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Mutex;

/// About this many nodes are examined in one list of problems for the apps that had no other node before.
const REPEATED_LOOKS_MAX: usize = 10_000;

/// The crowded apps that fitted on no other node, in the order of these searches. Each has examined all nodes, so in a large cluster the
/// apps take turns to be examined again.
#[derive(Debug, Default)]
pub(crate) struct FailedSearches(Mutex<VecDeque<AppId>>);

impl FailedSearches {
    /// The apps for which `search` finds a node, each with that node. It repeats at most `turns` searches that have failed.
    fn search<'a, T>(&self, apps: Vec<&'a App>, turns: usize, search: impl Fn(&App) -> Option<T>) -> Vec<(&'a App, T)> {
        let mut failed = self.0.lock().expect("nothing panics while it holds this");
        let ids: BTreeSet<&AppId> = apps.iter().map(|app| &app.id).collect();
        *failed = failed.drain(..).filter(|id| ids.contains(id)).skip(turns).collect();
        let waiting: BTreeSet<AppId> = failed.iter().cloned().collect();
        let mut found = Vec::new();
        for app in apps.into_iter().filter(|app| !waiting.contains(&app.id)) {
            match search(app) {
                Some(node) => found.push((app, node)),
                None => failed.push_back(app.id.clone()),
            }
        }
        found
    }
}

pub(super) fn add(
    state: &ClusterState,
    queue: &LaunchQueue,
    searches: &FailedSearches,
    spread_after: Option<Millis>,
    now: Timestamp,
    problems: &mut Problems,
) {
    if state.agents.len() < 2 {
        return;
    }
    let apps = state.apps.values().map(|record| &record.app).filter(|app| is_crowded(state, app)).collect_vec();
    let turns = REPEATED_LOOKS_MAX.div_ceil(state.agents.len());
    let crowded = searches.search(apps, turns, |app| nodes_of(state, queue, app, now));
    problems.add(Kind::AppCrowded, crowded, |(app, (node, other))| {
        let (id, host) = (app.id.as_str(), &node.info.host);
        let next = match spread_after.filter(|_| may_move(app)) {
            Some(_) if queue.has_tried_move(&app.id, &other.info.id) => {
                "drover has tried to move an instance there, and does not try again.".to_owned()
            }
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

fn is_crowded(state: &ClusterState, app: &App) -> bool {
    // Instances that use the same data have to be together.
    let shares_data = || app.options.volumes.iter().any(|volume| volume.is_shared || !volume.is_own());
    only_node(state, app).is_some()
        && state.deployments_of(&app.id).next().is_none()
        && !(app.every_node || shares_data())
        && WrittenPaths::of_app(app).is_empty()
}

/// The node of a crowded app, and another one that takes an instance: if possible, one that the leader has not tried.
fn nodes_of<'a>(state: &'a ClusterState, queue: &LaunchQueue, app: &App, now: Timestamp) -> Option<(&'a Agent, &'a Agent)> {
    let node = only_node(state, app)?;
    let is_other = |other: &Agent| other.info.id != node.info.id && !other.is_in_maintenance(now);
    let is_untried = |other: &Agent| !queue.has_tried_move(&app.id, &other.info.id);
    let first = first_for_app(state, app, is_other)?;
    let untried = (!is_untried(first)).then(|| first_for_app(state, app, |other| is_other(other) && is_untried(other)));
    Some((node, untried.flatten().unwrap_or(first)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::apps::app::Program;
    use std::cell::RefCell;

    #[test]
    fn apps_without_another_node_take_turns() {
        let apps = ["/a", "/b", "/c", "/d"].map(|id| App::new(AppId::parse(id).unwrap(), Program::Shell("true".into())));
        let searches = FailedSearches::default();
        let searched = |fitting: &str| {
            let ids = RefCell::new(String::new());
            searches.search(apps.iter().collect(), 1, |app| {
                ids.borrow_mut().push_str(app.id.as_str());
                fitting.contains(app.id.as_str()).then_some(())
            });
            ids.into_inner()
        };
        assert_eq!(["/d", "/d", "/b/d", "/b/d", "/b/d"].map(searched), ["/a/b/c/d", "/a/d", "/b/d", "/b/c/d", "/a/b/d"]);
    }
}
