//! Decides when a rollout [copies its data](crate::model::volumes::kept_data), when that returns by itself, and which copies expire. Called
//! by the leader.

use crate::decide::one_off_steps::dependency_down;
use crate::model::clock::Clock;
use crate::model::ids::TaskId;
use crate::model::time::Timestamp;
use crate::model::volumes::kept_data::{DataOutcome, GuardStage, KeepChange, SETS_MAX};
use crate::model::volumes::volume_change::{VolumeChange, VolumeConflict};
use crate::model::volumes::volume_transfer::Transfer;
use crate::state::{AppRecord, ClusterState, Command, KeptSet};
use itertools::Itertools;

/// What the data of an app means for the next step of its rollout.
pub(super) enum Turn {
    Propose(Box<Command>),
    /// The instance stops, or its node is away.
    Wait,
    /// The rollout fails for this reason, before anything has had the data.
    NotCopied(String),
    /// The rollout fails, and code and data return.
    Return {
        reason: String,
        task: Option<TaskId>,
    },
}

/// The command for a change.
pub fn command(change: KeepChange, at: Timestamp) -> Command {
    Command::ChangeVolumes { change: Box::new(VolumeChange::Keep(change)), at }
}

/// The commands that discard the copies that have reached their end, or are more than [`SETS_MAX`].
pub fn expirations(state: &ClusterState, now: Timestamp) -> Vec<Command> {
    let sets = state.kept_sets(None);
    let of_apps = sets.chunk_by(|a, b| a.kept.app == b.kept.app);
    let ranked = of_apps.flat_map(|own| by_worth(state, own, now).into_iter().enumerate());
    let over = ranked.filter(|(rank, set)| *rank >= SETS_MAX || set.kept.until <= now).map(|(_, set)| set);
    // The copies of a set are only of use together.
    let over = over.filter(|set| set.copies.iter().all(|copy| state.may_expire(&copy.id)));
    over.flat_map(|set| &set.copies).map(|copy| command(KeepChange::ExpireCopy { volume: copy.id.clone() }, now)).collect_vec()
}

/// The sets of one app, those first that stay longest. When a migration is tried again and again, only the first set has none of its work.
fn by_worth<'a, 'b>(state: &ClusterState, sets: &'a [KeptSet<'b>], now: Timestamp) -> Vec<&'a KeptSet<'b>> {
    let code = |set: &KeptSet<'_>| {
        state.apps.get(&set.kept.app)?.versions.get(&set.kept.version).filter(|_| set.is_usable() && set.kept.until > now)
    };
    let mut ranked = sets.iter().collect_vec();
    if let Some(newest) = sets.first().filter(|_| sets.len() > SETS_MAX).and_then(code) {
        let repeated = sets[1..].iter().map_while(code).take_while(|earlier| state.has_program_of(earlier, newest)).count();
        ranked[1..=repeated].reverse();
    }
    ranked
}

/// What the copy of an app waits for or does, for `why`.
pub fn explain(state: &ClusterState, record: &AppRecord) -> Option<String> {
    let guard = record.guard()?;
    if record.is_ending_trial() {
        return Some(
            "its new version has never been ready: code and data return when its node reports that it has stopped".into(),
        );
    }
    if guard.stage != GuardStage::Due || !state.awaits_copy(record) {
        return None;
    }
    let first = if guard.stops { "its new version starts" } else { "its beforeDeploy runs" };
    Some(match state.check_copy(record) {
        Ok(()) => format!("keepData copies its data before {first}"),
        Err(conflict) => format!("keepData needs a copy before {first}, and {conflict}"),
    })
}

/// The command that starts the copy of an app, unless that has to wait or is in progress.
pub(crate) fn start(
    state: &ClusterState,
    record: &AppRecord,
    now: Timestamp,
    new_id: &mut dyn FnMut() -> String,
) -> Option<Command> {
    record.guard().filter(|guard| guard.stage == GuardStage::Due && state.check_copy(record).is_ok())?;
    let set = Transfer::id_for(&new_id());
    Some(command(KeepChange::StartCopy { app: record.app.id.clone(), version: record.app.version, set }, now))
}

/// `None`: the rollout continues as without a copy.
pub(super) fn turn(
    state: &ClusterState,
    record: &AppRecord,
    clock: Clock<'_>,
    new_id: &mut dyn FnMut() -> String,
) -> Option<Turn> {
    let (guard, has_failed) = (record.guard()?, record.has_failed_rollout());
    let (app, version) = (record.app.id.clone(), record.app.version);
    let not_copied = |why: String| Turn::NotCopied(format!("keepData could not copy its data: {why}"));
    match &guard.stage {
        GuardStage::Due if !has_turn(state, record, clock) => None,
        GuardStage::Due => match state.check_copy(record) {
            Err(conflict @ (VolumeConflict::CannotCopy { .. } | VolumeConflict::TooMany)) if !has_failed => {
                Some(not_copied(conflict.to_string()))
            }
            // With an old instance, the copy starts in place of its kill, so the new version fits and has its image by then.
            _ if guard.stops && state.instances_of_app(&app).any(|it| !it.is_being_killed()) => None,
            _ => start(state, record, clock.now, new_id).map(Box::new).map(Turn::Propose),
        },
        _ if has_failed => None,
        GuardStage::NotCopied(why) => Some(not_copied(why.clone())),
        _ if !guard.is_on_trial() => None,
        _ if !state.is_set_intact(record) => {
            Some(Turn::Propose(Box::new(command(KeepChange::ForbidReturn { app, version }, clock.now))))
        }
        GuardStage::Ending { reason, task } => {
            let is_possible = state.check_volume_change(&VolumeChange::Keep(automatic_return(record)?)).is_ok();
            Some(if is_possible { Turn::Return { reason: reason.clone(), task: task.clone() } } else { Turn::Wait })
        }
        GuardStage::Copied => None,
    }
}

/// The command that precedes the rollback of a version that may have migrated its data.
pub(super) fn end_trial(record: &AppRecord, reason: &str, task: Option<&TaskId>, now: Timestamp) -> Option<Command> {
    record.guard().filter(|guard| guard.is_on_trial() && !guard.is_ending())?;
    let (app, version, reason, task) = (record.app.id.clone(), record.app.version, reason.to_owned(), task.cloned());
    Some(command(KeepChange::EndTrial { app, version, reason, task }, now))
}

/// The change that returns the data of a version whose trial has ended.
pub(super) fn automatic_return(record: &AppRecord) -> Option<KeepChange> {
    let set = record.guard().filter(|guard| guard.is_ending())?.set.clone()?;
    Some(KeepChange::ReturnData { app: record.app.id.clone(), version: record.app.version, set, is_automatic: true })
}

/// What becomes of the kept data of a rollout that fails now.
pub(super) fn outcome(record: &AppRecord, is_restored: bool) -> Option<DataOutcome> {
    let guard = record.guard().filter(|guard| guard.set.is_some())?;
    Some(if is_restored && guard.is_ending() { DataOutcome::Returned } else { DataOutcome::Kept })
}

/// Whether only the copy keeps the instance or the `beforeDeploy` of the new version from starting.
fn has_turn(state: &ClusterState, record: &AppRecord, clock: Clock<'_>) -> bool {
    let Some(one) = record.preparation() else { return state.stops_for_copy(record) };
    record.may_launch(one)
        && state.awaits_copy(record)
        && state.former_before_deploy(record).is_none()
        && dependency_down(state, &record.app, clock).is_none()
}
