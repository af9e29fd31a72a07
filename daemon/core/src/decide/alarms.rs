//! Decides about the [notices](crate::model::cluster::notice) that depend on time: an app stays down, or a run is late. Called by the leader for the
//! apps and jobs that it examines. A decision depends only on the replicated state and the time.
//!
//! ```text
//! no alarm ── problem ──▶ alarm ── it is due, and the problem is there ──▶ notified: `down` or `late`
//!    ▲                      │                                                  │
//!    └──────────────────────┴────── no problem for `notifyAfter` ──────────────┘ `up` or `on_time`
//! ```
//! A short recovery does not end an alarm, so an app that flaps causes one notice.

use crate::decide::entrances::Entrances;
use crate::decide::runs::{Wait, wait_of};
use crate::model::apps::app::App;
use crate::model::clock::Clock;
use crate::model::cluster::notice::{Alarm, Cause, Notice, Subject};
use crate::model::cluster::notifier::{DOWN_AFTER_DEFAULT, LATE_AFTER_DEFAULT};
use crate::model::jobs::job::{Run, RunState, SkipReason};
use crate::model::time::{Millis, Timestamp};
use crate::state::{AppRecord, ClusterState, Command, JobEntry};

/// A failure that is this much older than an alarm still counts as its cause. Its time is from the clock of its node.
const FAILURE_AGE_MAX: Millis = Millis::from_secs(60);

/// What happens to the alarm of one app or job.
enum Step {
    /// Nothing, until this time at least.
    Wait(Option<Timestamp>),
    /// It is replaced or removed, perhaps with a notice.
    Set(Option<Alarm>, Option<Box<Notice>>),
}

/// Returns the command that changes the alarm of an app or a job, or when to decide again even if nothing has changed.
pub fn decide(
    state: &ClusterState,
    subject: Subject,
    entrances: &Entrances,
    clock: Clock<'_>,
) -> (Option<Command>, Option<Timestamp>) {
    if state.notifiers.is_empty() && state.alarms.is_empty() {
        return (None, None);
    }
    let from = state.alarm(&subject);
    let step = match &subject {
        _ if !state.has_addressees(&subject) => Some(unwatched(from)),
        Subject::App(id) => state.apps.get(id).map(|record| of_app(state, record, from, entrances, clock)),
        Subject::Job(name) => state.jobs.get(name).map(|entry| of_job(state, entry, from, clock)),
        Subject::Node(_) | Subject::Cluster => None,
    };
    match step.unwrap_or(Step::Wait(None)) {
        Step::Wait(until) => (None, until),
        Step::Set(to, notice) => (Some(Command::SetAlarm { subject, from, to, notice, at: clock.now }), None),
    }
}

/// Whether an app should run, but has no instance that runs and passes its checks.
pub fn is_down(state: &ClusterState, app: &App) -> bool {
    state.wanted(app) > 0 && !state.instances_of_app(&app.id).any(|instance| instance.is_running() && instance.passes_checks())
}

fn of_app(state: &ClusterState, record: &AppRecord, alarm: Option<Alarm>, entrances: &Entrances, clock: Clock<'_>) -> Step {
    let (app, now) = (&record.app, clock.now);
    let after = app.notify.after.unwrap_or(DOWN_AFTER_DEFAULT);
    let end_of = |start| clock.start(app.id.as_str(), start) + after;
    let notice = |cause| Notice::new(Subject::App(app.id.clone()), cause, now);
    if app.instances == 0 && alarm.is_none_or(|alarm| alarm.calm_since.is_none()) {
        return unwatched(alarm);
    }
    let has_instance = !is_down(state, app);
    let blocked = entrances.blocks(state, app).filter(|_| has_instance);
    if has_instance && blocked.is_none() {
        // A start is no outage that the next one continues.
        let has_only_started = record.rollout.is_some() && record.last_failed_end().is_none();
        if has_only_started && alarm.is_some_and(|alarm| !alarm.is_notified) {
            return Step::Set(None, None);
        }
        return calm(alarm, end_of, || notice(Cause::Up), now);
    }
    let Some(before) = alarm else { return Step::Set(Some(Alarm { since: now, is_notified: false, calm_since: None }), None) };
    let failure = record.last_failed_end().filter(|failure| failure.at + FAILURE_AGE_MAX >= before.since);
    // Planned stops, such as those of moves, are separate outages.
    let is_planned = failure.is_none() && state.instances_of_app(&app.id).all(|it| it.is_being_killed() || !it.has_started());
    let is_separate = is_planned && before.calm_since.is_some() && !before.is_notified;
    let alarm = Alarm { since: if is_separate { now } else { before.since }, calm_since: None, ..before };
    // A new version gets the whole time to come up.
    let due = (!alarm.is_notified).then(|| end_of(alarm.since).max(end_of(app.last_config_change_at)));
    if due.is_none_or(|due| due > now) {
        return if alarm == before { Step::Wait(due) } else { Step::Set(Some(alarm), None) };
    }
    let mut notice = Notice { since: Some(alarm.since), failures: record.failures.count.into(), ..notice(Cause::Down) };
    if let Some(why) = blocked {
        notice = Notice { failures: 0, ..notice.because(&format!("nobody can reach it, because {why}")) };
    } else if let Some(failure) = failure {
        let (task, agent, host) = (Some(failure.task.clone()), Some(failure.agent.clone()), Some(failure.host.clone()));
        notice = Notice { task, agent, host, ..notice.because(&failure.explanation()) };
    }
    Step::Set(Some(Alarm { is_notified: true, ..alarm }), Some(Box::new(notice)))
}

fn of_job(state: &ClusterState, entry: &JobEntry, alarm: Option<Alarm>, clock: Clock<'_>) -> Step {
    let (job, now) = (&entry.job, clock.now);
    if job.disabled {
        return unwatched(alarm);
    }
    let after = job.notify.after.unwrap_or(LATE_AFTER_DEFAULT);
    let end_of = |start| clock.start(job.name.as_str(), start) + after;
    let notice = |cause| Notice::new(Subject::Job(job.name.clone()), cause, now);
    let runs = state.runs_of_job(&job.name).filter_map(|run| Some((awaited_since(state, run)?, Some(run))));
    let slot = skipped_for_overlap(state, entry).or(entry.record.next);
    let oldest = runs.chain(slot.map(|slot| (job.due_at(slot), None))).min_by_key(|(since, _)| *since);
    // The first slot of a new definition may be in the past.
    let due = oldest.map(|(since, _)| (since + after).max(end_of(job.changed_at)));
    let Some((since, run)) = oldest.filter(|_| due <= Some(now)) else {
        return match calm(alarm, end_of, || notice(Cause::OnTime), now) {
            Step::Wait(until) => Step::Wait(until.into_iter().chain(due).min()),
            set @ Step::Set(..) => set,
        };
    };
    match alarm {
        Some(Alarm { calm_since: None, .. }) => Step::Wait(None),
        Some(alarm) => Step::Set(Some(Alarm { calm_since: None, ..alarm }), None),
        None => {
            let is_other = |other: &Run| run.is_none_or(|run| run.id != other.id && run.node == other.node);
            let wait = run.and_then(|run| wait_of(state, run));
            let policy = wait.filter(|wait| matches!(wait, Wait::Pool { .. } | Wait::Nodes)).map(|wait| wait.to_string());
            let why = match run.map(|run| &run.state) {
                Some(RunState::Active { .. }) => "its task was launched, but has not started",
                _ if !job.concurrent && state.runs_of_job(&job.name).any(is_other) => "another run has not finished",
                Some(_) => "its run waits for a node",
                None => "its slot was missed",
            };
            let late = notice(Cause::Late).because(policy.as_deref().unwrap_or(why));
            let notice = Notice { since: Some(since), run: run.map(|run| run.id.clone()), ..late };
            Step::Set(Some(Alarm { since, is_notified: true, calm_since: None }), Some(Box::new(notice)))
        }
    }
}

/// The first slot that was skipped because of a run that has still not finished. Otherwise nobody would hear of a run that hangs.
fn skipped_for_overlap(state: &ClusterState, entry: &JobEntry) -> Option<Timestamp> {
    let skipped = entry.record.last_skipped.as_ref().filter(|skipped| skipped.reason == SkipReason::Overlap)?;
    let busy_since = state.runs_of_job(&entry.job.name).map(|run| run.queued_at).min()?;
    entry.job.slot_after(busy_since).filter(|slot| *slot <= skipped.last)
}

/// When the current attempt of a run should have started, if it has not.
fn awaited_since(state: &ClusterState, run: &Run) -> Option<Timestamp> {
    let of_retry = match &run.state {
        RunState::Queued { not_before } => *not_before,
        RunState::Active { task } => state.tasks.get(task).filter(|task| task.started_at.is_none())?.staged_at,
        RunState::AttemptEnded { .. } | RunState::Done { .. } => return None,
    };
    Some(if run.attempt == 0 { run.due() } else { of_retry })
}

/// The step for an app or a job that need not run, or whose notices nothing gets.
fn unwatched(alarm: Option<Alarm>) -> Step {
    if alarm.is_some() { Step::Set(None, None) } else { Step::Wait(None) }
}

/// The step while there is no problem. `end_of`: the end of `notifyAfter` from a start.
fn calm(alarm: Option<Alarm>, end_of: impl Fn(Timestamp) -> Timestamp, notice: impl Fn() -> Notice, now: Timestamp) -> Step {
    let Some(alarm) = alarm else { return Step::Wait(None) };
    match alarm.calm_since.map(end_of) {
        None => Step::Set(Some(Alarm { calm_since: Some(now), ..alarm }), None),
        Some(end) if end > now => Step::Wait(Some(end)),
        Some(_) => Step::Set(None, alarm.is_notified.then(|| Box::new(Notice { since: Some(alarm.since), ..notice() }))),
    }
}
