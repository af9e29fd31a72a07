//! The member `rehearsal` of a request: its change is only made if that rehearsal has passed, and still stands for production.

use crate::http::problem::ProblemResponse;
use drover_core::model::apps::rehearsal::Rehearsal;
use drover_core::model::apps::rehearsal_path::group_of;
use drover_core::requests::rehearsal_steps::outdated;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;

/// Most apps that an error names.
const NAMED_MAX: usize = 10;

pub(in crate::http::drover) fn find<'a>(state: &'a ClusterState, id: &str) -> Result<&'a Rehearsal, ProblemResponse> {
    let found = group_of(id).and_then(|group| state.rehearsals.get(&group));
    found.ok_or_else(|| ProblemResponse::not_found(format!("rehearsal {id}")).remedy("drover rehearsals list"))
}

/// Fails if production is no longer what a rehearsal has copied.
pub(in crate::http::drover) fn check_current(
    state: &ClusterState,
    rehearsal: &Rehearsal,
    commands: &[Command],
) -> Result<(), ProblemResponse> {
    let changed = outdated(state, rehearsal, commands);
    if changed.is_empty() {
        return Ok(());
    }
    Err(ProblemResponse::conflict("production has changed since the rehearsal began; these files were not applied")
        .because(format!("it does not cover the present version of {}", changed.iter().take(NAMED_MAX).join(", ")))
        .remedy("repeat the command, which rehearses again"))
}

/// A request that changes no app passes, so that a client can repeat one whose response it has lost.
pub(super) fn check(state: &ClusterState, id: &str, commands: &[Command]) -> Result<(), ProblemResponse> {
    if commands.iter().flat_map(Command::app_changes).next().is_none() {
        return Ok(());
    }
    let rehearsal = find(state, id)?;
    if !rehearsal.report.as_ref().is_some_and(|report| report.has_passed) {
        let error = format!("rehearsal {id} has not passed; these files were not applied");
        return Err(ProblemResponse::conflict(error).remedy(format!("drover rehearsals show {id}")));
    }
    check_current(state, rehearsal, commands)
}
