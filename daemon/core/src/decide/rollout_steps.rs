//! Decides the steps of [rollouts](crate::model::apps::rollout): when canaries are promoted, when a rollout has failed, and what is restored
//! then. Called by the leader. [`crate::decide::scaling`] launches and kills the instances.
//!
//! The times of a rollout are replicated, so a new leader continues them. It only concludes that one has passed after the agents
//! could report to it.

use crate::decide::canary_errors::CanaryErrors;
use crate::decide::change::{self, Edit};
use crate::decide::deployment_steps::has_come_up;
use crate::decide::kept_data::{self, Turn};
use crate::decide::settling::{Settling, is_current};
use crate::model::apps::app::App;
use crate::model::apps::deployment::Deployment;
use crate::model::apps::instance::Instance;
use crate::model::apps::one_off::{OneOff, OneOffKind, OneOffState};
use crate::model::apps::rollout::{Held, NOT_UPDATED, Rollout, RolloutFailure, RolloutPhase, RolloutStep, SeatUse};
use crate::model::clock::Clock;
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AppId, DeploymentId, TaskId};
use crate::model::tasks::health::{Verdict, replace_output};
use crate::model::time::{Millis, Timestamp};
use crate::state::{AppRecord, ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// A rollout fails when its canaries have failed this often.
pub const CANARY_FAILURES_MAX: u32 = 3;

/// Longest reason of a failure, in bytes.
const REASON_BYTES_MAX: usize = 1000;

enum Next {
    Step(RolloutStep),
    Fail(String),
    /// Its `beforeDeploy` has failed, or that of a dependency.
    Unprepared(Cause),
    TooManyErrors(CanaryErrors),
    /// Its version has never been ready and has stopped, so code and data return.
    Return(Cause),
    Wait(Option<Timestamp>),
}

/// Why a rollout fails.
struct Cause {
    reason: String,
    /// The task whose log shows the cause.
    task: Option<TaskId>,
    /// Whether the app has only waited for another app.
    has_waited: bool,
}

impl Cause {
    fn own(reason: String, task: Option<TaskId>) -> Self {
        Self { reason, task, has_waited: false }
    }

    fn waited(because: &str) -> Self {
        Self { reason: format!("{NOT_UPDATED} {because}"), task: None, has_waited: true }
    }
}

/// Returns the next step of an app's rollout, or when to decide again even if nothing has changed. `informed_at`: when the agents have had
/// the time to report to this leader. `new_id` returns unique text for the id of a deployment.
pub(crate) fn decide(
    state: &ClusterState,
    record: &AppRecord,
    clock: Clock<'_>,
    informed_at: Timestamp,
    errors: Option<CanaryErrors>,
    new_id: &mut dyn FnMut() -> String,
) -> (Option<Command>, Option<Timestamp>) {
    let Some(rollout) = &record.rollout else { return (None, None) };
    let (app, policy) = (&record.app, record.policy());
    let next = match kept_data::turn(state, record, clock, new_id) {
        Some(Turn::Propose(command)) => return (Some(*command), None),
        Some(Turn::Wait) => Next::Wait(None),
        Some(Turn::NotCopied(reason)) => Next::Unprepared(Cause::own(reason, None)),
        Some(Turn::Return { reason, task }) => Next::Return(Cause::own(reason, task)),
        None => next(state, record, rollout, clock, informed_at, errors),
    };
    let (cause, restore) = match next {
        Next::Return(cause) => (cause, true),
        Next::Step(step) => return (Some(command(record, step, clock.now)), None),
        Next::Wait(until) => return (None, until),
        Next::Unprepared(cause) => {
            // If that replaces no instance, the definition is restored. Otherwise each scaling would run the command again.
            let stays = |it: Instance<'_>| it.version() <= rollout.healthy || is_current(app, it);
            let is_untouched = !rollout.seats.values().contains(&SeatUse::Updated);
            (cause, policy.rollback || (is_untouched && state.instances_of_app(&app.id).all(stays)))
        }
        Next::TooManyErrors(errors) => (Cause::own(errors.to_string(), Some(errors.counted.worst)), policy.rollback),
        Next::Fail(mut reason) => {
            let last = record.current_failure();
            let mut starting = state.instances_of_app(&app.id).filter(|it| is_current(app, *it) && !it.has_started());
            if let Some(last) = &last {
                reason = format!("{reason}; last failure on {}: {}", last.host, last.explanation());
            } else if let Some((instance, cause)) = state.instances_of_app(&app.id).find_map(|it| failed_check(app, it)) {
                reason = format!("{reason}; the instance on {} fails a check: {cause}", instance.task().host);
            } else if let Some(instance) = starting.next() {
                reason = format!("{reason}; the instance on {} has not started", instance.task().host);
            } else if state.present_instances(record).new < record.held().map_or(record.wanted(), |held| held.new) {
                reason = format!("{reason}; no node could run one more");
            }
            (Cause::own(reason, last.map(|last| last.task)), policy.rollback)
        }
    };
    let reason = &cause.reason[..cause.reason.floor_char_boundary(REASON_BYTES_MAX)];
    let first = kept_data::end_trial(record, reason, cause.task.as_ref(), clock.now).filter(|_| restore);
    (first.or_else(|| Some(fail(state, record, &cause, restore, DeploymentId::new(new_id()), clock.now))), None)
}

/// Finishes the rollouts that only wait for the step of a held deployment, so that their apps can be changed again. In a
/// deployment with an order, the completion of their actions does that.
pub(crate) fn finish_early(state: &ClusterState, deployment: &Deployment, clock: Clock<'_>) -> Vec<Command> {
    let records = deployment.current_actions().iter().filter_map(|action| state.apps.get(&action.app));
    if !state.has(Feature::FirmHolds) || deployment.order.is_some() || records.clone().all(|record| record.held().is_none()) {
        return Vec::new();
    }
    let finished = records.filter(|record| record.rollout.is_some() && has_come_up(state, &record.app.id, clock));
    finished.map(|record| command(record, RolloutStep::Finish, clock.now)).collect_vec()
}

/// The command for a step of an app's rollout.
pub fn command(record: &AppRecord, step: RolloutStep, at: Timestamp) -> Command {
    Command::ChangeRollout { app: record.app.id.clone(), version: record.app.version, step, at }
}

/// The command that fails the rollout of an app, and its deployment. The apps of the deployment that depend on it are not updated.
/// With `restore`, all these return to their last healthy versions. That, and the remaining steps of the other apps, are the
/// deployment `next`.
fn fail(
    state: &ClusterState,
    record: &AppRecord,
    Cause { reason, task, has_waited }: &Cause,
    restore: bool,
    next: DeploymentId,
    now: Timestamp,
) -> Command {
    let deployment = state.deployments_of(&record.app.id).next();
    let dependents = deployment.map(|deployment| dependents(state, deployment, &[&record.app.id])).unwrap_or_default();
    let stopped: Vec<&AppRecord> = [record].into_iter().chain(dependents).collect_vec();
    // An app with no version to return to only waits for a `beforeDeploy` as long as that counts as failed.
    let is_awaited = record.app.instances == 0 && stopped.iter().any(|one| version_to_restore(one).is_none());
    let plan = |restore: bool| {
        let returning = stopped.iter().skip(usize::from(is_awaited));
        let restored = returning.filter(|_| restore).filter_map(|one| Some((one.app.id.clone(), restoring(state, one)?)));
        let edits = restored.collect::<BTreeMap<_, _>>();
        let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment: next.clone(), now };
        let mut plan = change::plan(state, request).map_err(|error| error.to_string())?;
        plan.changes.iter_mut().for_each(|change| change.notifies_rollback = true);
        let remaining = deployment.into_iter().flat_map(Deployment::remaining_actions);
        plan.continue_actions(state, &mut remaining.filter(|action| stopped.iter().all(|one| one.app.id != action.app)));
        state.check_size_limit(&[plan.command()]).map_err(|error| error.to_string())?;
        Ok::<_, String>(plan)
    };
    let (plan, reason) = match plan(restore && (record.preparation().is_some() || restoring(state, record).is_some())) {
        Ok(plan) => (Some(plan), reason.clone()),
        Err(error) => (plan(false).ok(), format!("{reason}; it cannot be rolled back: {error}")),
    };
    let reason = reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].replace(char::is_control, " ");
    let returns = plan.as_ref().is_some_and(|plan| plan.app(&record.app.id).is_some());
    let data = kept_data::automatic_return(record).filter(|_| returns);
    let mut commands = Vec::from_iter(data.map(|change| kept_data::command(change, now)));
    for one in &stopped {
        let is_cause = one.app.id == record.app.id;
        let is_restored = plan.as_ref().is_some_and(|plan| plan.app(&one.app.id).is_some());
        let failure = RolloutFailure {
            version: one.app.version,
            deployment: deployment.map(|deployment| deployment.id.clone()),
            at: now,
            reason: if is_cause { reason.clone() } else { format!("{NOT_UPDATED} {} has failed", record.app.id) },
            task: task.clone().filter(|_| is_cause),
            restored: version_to_restore(one).filter(|_| is_restored).map(|app| app.version),
            has_waited: (*has_waited || !is_cause) && state.has(Feature::FailureCauses),
            data: kept_data::outcome(one, is_restored && is_cause),
        };
        commands.push(command(one, RolloutStep::FailRollout { failure: Box::new(failure), kept: kept(state, one, now) }, now));
    }
    commands.extend(plan.filter(|plan| !plan.deployment.steps.is_empty()).map(|plan| plan.command()));
    Command::Atomic(commands)
}

/// When the rollout fails without further progress, or its canaries are promoted. A leader may wait a little longer.
pub fn due_at(record: &AppRecord) -> Option<Timestamp> {
    let rollout = record.rollout.as_deref()?;
    Some(rollout.since + running_time(record, rollout)?)
}

/// The time of the policy that runs now.
fn running_time(record: &AppRecord, rollout: &Rollout) -> Option<Millis> {
    match rollout.phase {
        _ if is_idle(record, rollout) => None,
        // A `beforeDeploy` has its own timeout.
        _ if record.one_offs.iter().any(|one| one.kind == OneOffKind::BeforeDeploy && one.state == OneOffState::Running) => {
            None
        }
        RolloutPhase::Canary | RolloutPhase::Replacing => record.policy().deadline,
        RolloutPhase::CanaryUp => record.app.rollout.promote,
        RolloutPhase::Failed => None,
    }
}

/// A stopped app has no canaries that could prove its version.
fn is_idle(record: &AppRecord, rollout: &Rollout) -> bool {
    rollout.paused.is_some() || rollout.waits || (rollout.phase.has_canaries() && record.app.instances == 0)
}

fn next(
    state: &ClusterState,
    record: &AppRecord,
    rollout: &Rollout,
    clock: Clock<'_>,
    informed_at: Timestamp,
    mut errors: Option<CanaryErrors>,
) -> Next {
    let (app, policy, now) = (&record.app, record.policy(), clock.now);
    if !state.equal_instances(record).is_empty() && !state.deployments_of(&app.id).any(|it| it.is_waiting(&app.id)) {
        return Next::Step(RolloutStep::KeepEqual);
    }
    if state.deployments_of(&app.id).next().is_none() && has_come_up(state, &app.id, clock) {
        return Next::Step(RolloutStep::Finish);
    }
    let preparation = record.preparation().filter(|_| rollout.phase != RolloutPhase::Failed);
    if let Some(OneOff { task, state: OneOffState::Ended { message, .. }, .. }) = preparation {
        return Next::Unprepared(Cause::own(format!("beforeDeploy has failed: {message}"), Some(task.clone())));
    }
    match state.unprepared_dependency(record) {
        _ if rollout.phase == RolloutPhase::Failed => {}
        Some(other) => return Next::Unprepared(Cause::waited(&format!("the beforeDeploy of {other} has not succeeded"))),
        None if rollout.waits
            && let Some(other) = state.restored_dependency(record) =>
        {
            let remedy = "repair that, or repeat this change if it does not need it";
            return Next::Unprepared(Cause::waited(&format!("the last beforeDeploy of {other} has failed; {remedy}")));
        }
        None if state.is_wait_over(record) => return Next::Step(RolloutStep::EndWait),
        None => {}
    }
    // This gives the seats of lost instances to the new version.
    if state.lost_seats(record) > 0
        && state.definition_of_lost(&app.id).is_some()
        && let up @ 1.. = count_new(state, record, &|settling, it| settling.has_come_up(it, clock))
    {
        return Next::Step(RolloutStep::Progress(up));
    }
    if record.given_up() > 0 && rollout.phase != RolloutPhase::Failed {
        return Next::Fail(format!("an instance has failed, and `restart` is {}", app.backoff.restart()));
    }
    // Canaries also get requests during a pause.
    if let Some(errors) = errors.take_if(|errors| errors.exceeds_limit(false)) {
        return Next::TooManyErrors(errors);
    }
    if crate::is_default(&policy) || rollout.phase == RolloutPhase::Failed || is_idle(record, rollout) {
        return Next::Wait(None);
    }
    let has_canaries = rollout.phase.has_canaries();
    let wanted = if has_canaries { record.canaries() } else { record.wanted() };
    // A single failed probe restarts the time until the promotion. It is no reason to fail a canary that waits for days.
    let is_strict = has_canaries && policy.promote.is_some();
    let up = count_new(state, record, &|settling, it| {
        if is_strict { settling.is_up(it, clock) } else { settling.has_come_up(it, clock) }
    });
    match rollout.phase {
        RolloutPhase::Canary if up >= wanted => return Next::Step(RolloutStep::CanariesUp),
        RolloutPhase::CanaryUp if up < wanted => return Next::Step(RolloutStep::CanaryDown),
        RolloutPhase::Canary if rollout.breaks.max(record.failures.count / wanted.max(1)) >= CANARY_FAILURES_MAX => {
            return Next::Fail(format!("a canary has failed {CANARY_FAILURES_MAX} times"));
        }
        _ => {}
    }
    let Some(time) = running_time(record, rollout) else { return Next::Wait(None) };
    // Its deployment completes the step, which ends the rollout.
    if has_come_up(state, &app.id, clock) {
        return Next::Wait(None);
    }
    let is_canary_up = rollout.phase == RolloutPhase::CanaryUp;
    let reached = up + (app.instances - record.wanted());
    if reached > rollout.up && !is_canary_up {
        return Next::Step(RolloutStep::Progress(reached));
    }
    // Only old instances are left to terminate, and their kill has its own timeout.
    if !has_canaries && up >= wanted && preparation.is_none() {
        return Next::Wait(None);
    }
    if !is_canary_up && state.awaits_transfer(record) {
        return Next::Wait(None);
    }
    let due = (clock.start(app.id.as_str(), rollout.since) + time).max(informed_at);
    match is_canary_up {
        _ if now < due => Next::Wait(Some(due)),
        // The leader examines every app with a rollout again, so it notices the report.
        true if errors.as_ref().is_some_and(CanaryErrors::is_incomplete) => Next::Wait(None),
        true => {
            errors.filter(|errors| errors.exceeds_limit(true)).map_or(Next::Step(RolloutStep::Promote), Next::TooManyErrors)
        }
        false if let Some(one) = preparation => Next::Unprepared(Cause::own(
            format!("beforeDeploy has not started within {} s", time.0.div_ceil(1000)),
            Some(one.task.clone()),
        )),
        false => Next::Fail(format!("no progress for {} s: {up} of {wanted} new instances are up", time.0.div_ceil(1000))),
    }
}

/// A new instance that fails a check, and the cause. Everybody may read it, so it has no output of the check.
fn failed_check<'a>(app: &App, instance: Instance<'a>) -> Option<(Instance<'a>, String)> {
    let health = &instance.task().health;
    let mut failing = health.checks.iter().chain(health.readiness.as_deref()).filter(|check| check.verdict != Verdict::Healthy);
    let cause = failing.find_map(|check| check.last_failure_cause.as_deref()).filter(|_| is_current(app, instance))?;
    Some((instance, replace_output(cause, "").unwrap_or_else(|| cause.to_owned())))
}

fn count_new(state: &ClusterState, record: &AppRecord, counts: &dyn Fn(Settling, Instance<'_>) -> bool) -> u32 {
    let (app, settling) = (&record.app, Settling::of(state, &record.app));
    let counted = state.instances_of_app(&app.id).filter(|&it| is_current(app, it) && counts(settling, it));
    u32::try_from(counted.count()).unwrap_or(u32::MAX)
}

/// The instances that stay after a failure: the old ones that are left, and new ones for those that have been replaced.
fn kept(state: &ClusterState, record: &AppRecord, now: Timestamp) -> Held {
    match record.rollout.as_deref() {
        Some(rollout) if rollout.phase.has_canaries() || rollout.waits || record.preparation().is_some() => {
            if rollout.is_scaled { rollout.kept.grown(record.app.instances, rollout.kept.new) } else { rollout.kept }
        }
        // There is no better version to keep, so it continues.
        Some(rollout) if rollout.is_rollback => Held { new: record.app.instances, old: 0 },
        _ => {
            let up = count_new(state, record, &|settling, it| settling.has_come_up(it, now));
            let count = record.healthy_count().min(record.app.instances);
            match (state.present_instances(record).old + state.lost_seats(record)).min(count) {
                // If a secret keeps the definition from being restored, at least its instances return.
                _ if up == 0 && record.policy().rollback && record.fallback().is_some() && !record.is_ending_trial() => {
                    Held { new: 0, old: count }
                }
                0 => Held { new: record.app.instances, old: 0 },
                old => Held { new: up.max(count - old), old },
            }
        }
    }
}

/// The last healthy version. An app without instances has none, so there it is the last one whose `beforeDeploy` has succeeded.
fn version_to_restore(record: &AppRecord) -> Option<&App> {
    let prepared = || record.versions.values().rev().find(|app| !record.unprepared.contains(&app.version));
    let is_only_command = record.app.instances == 0 && record.preparation().is_some();
    record.healthy_version().or_else(|| is_only_command.then(prepared)?.filter(|app| app.instances == 0))
}

/// The edit that returns an app to its last healthy version.
pub(super) fn restoring(state: &ClusterState, record: &AppRecord) -> Option<Edit> {
    let is_rollback = record.rollout.as_ref()?.is_rollback;
    let (app, healthy) = (&record.app, version_to_restore(record).filter(|_| !is_rollback)?);
    // A rollback brings no replaced value of a secret back.
    let mut restored = App { instances: record.healthy_count(), ..healthy.clone() };
    state.fill_in_secrets(&mut restored.options);
    if restored.options != healthy.options && restored.same_config(app) {
        return None;
    }
    let is_restart = healthy.same_config(app) && healthy.last_config_change_at != app.last_config_change_at;
    Some(if is_restart { Edit::UndoRestart(healthy.last_config_change_at) } else { Edit::Put(Box::new(restored)) })
}

/// The waiting apps that depend on one of these, also through groups and other apps.
pub(super) fn dependents<'a>(state: &'a ClusterState, deployment: &Deployment, apps: &[&AppId]) -> Vec<&'a AppRecord> {
    let waiting = deployment.waiting_apps();
    let mut found: BTreeSet<&str> = BTreeSet::new();
    let mut unvisited = apps.iter().map(|app| app.as_str()).collect_vec();
    while let Some(path) = unvisited.pop().filter(|_| !waiting.is_empty()) {
        let direct = state.apps.values().filter(|record| state.depends_on(&record.app, path));
        unvisited.extend(direct.map(|record| record.app.id.as_str()).filter(|id| found.insert(id)));
    }
    let stopped = waiting.into_iter().filter(|id| found.contains(id.as_str()) && !apps.contains(id));
    stopped.filter_map(|id| state.apps.get(id)).filter(|record| record.rollout.is_some()).collect_vec()
}
