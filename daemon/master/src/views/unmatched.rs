//! Problems with paths in definitions that match nothing, and so have no effect.

use super::problem_list::{Kind, Problems, warning};
use drover_api::drover::{Severity, SubjectKind, Warning};
use drover_core::state::{AppRecord, ClusterState};
use itertools::Itertools;

/// Most paths that a problem names.
const NAMED_MAX: usize = 5;

pub(super) fn add(state: &ClusterState, problems: &mut Problems) {
    let named = |paths: Vec<&str>| (!paths.is_empty()).then(|| paths.iter().take(NAMED_MAX).join(", "));
    let of_notifiers = state.notifiers.values().filter_map(|notifier| {
        let (name, paths) = (&notifier.name, named(state.unmatched_covers(notifier).collect_vec())?);
        Some(Warning {
            because: Some("No app is at or below that path, and no job has it as its group.".to_owned()),
            next: Some("Correct `covers`, or remove the path.".to_owned()),
            remedy: Some("drover groups list".to_owned()),
            ..warning(
                SubjectKind::Notifier,
                name.as_str(),
                Severity::Warning,
                format!("notifier {name} covers nothing at {paths}"),
            )
        })
    });
    problems.add(Kind::MatchesNothing, of_notifiers.collect_vec(), Some);
    let is_unknown = |path: &&str| !state.apps.contains_key(*path) && state.apps_below(path).next().is_none();
    let of_apps = state.apps.values().filter(|record| record.app.instances > 0).filter_map(|AppRecord { app, .. }| {
        let (id, paths) = (&app.id, named(state.dependencies_of(app).filter(is_unknown).unique().collect_vec())?);
        Some(Warning {
            because: Some("No app is at or below that path, so its deployments wait for nothing there.".to_owned()),
            next: Some("Correct its `dependencies` or those of its group, or define what is missing.".to_owned()),
            remedy: Some("drover apps list".to_owned()),
            ..warning(
                SubjectKind::App,
                id.as_str(),
                Severity::Warning,
                format!("{id} depends on {paths}, which does not exist"),
            )
        })
    });
    problems.add(Kind::MatchesNothing, of_apps.collect_vec(), Some);
}
