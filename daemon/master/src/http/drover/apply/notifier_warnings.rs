//! Warnings about notifiers that would miss the problems which they are meant for.

use drover_core::requests::definition_change::Request;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;

/// The paths in `covers` that match nothing after the commands of a request.
pub(super) fn of(state: &ClusterState, request: &Request, commands: &[Command]) -> Vec<String> {
    let notifiers =
        request.notifiers.iter().flatten().filter(|one| one.covers.iter().any(|path| path.as_str() != "/")).collect_vec();
    if notifiers.is_empty() {
        return Vec::new();
    }
    let mut after = state.clone();
    commands.iter().for_each(|command| _ = after.apply(command));
    let unmatched = notifiers.into_iter().flat_map(|one| after.unmatched_covers(one).map(|path| (&one.name, path)));
    unmatched
        .map(|(name, path)| format!("notifier {name} covers nothing at {path}: no app or job is at or below that path"))
        .collect_vec()
}
