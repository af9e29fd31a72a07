//! Decides which [one-off tasks](crate::model::one_off) are launched now. Called by the leader.

use crate::decide::scaling::LAUNCH_TIMEOUT;
use crate::decide::settling::Settling;
use crate::model::app::App;
use crate::model::ids::{AppId, TaskId};
use crate::model::one_off::{OneOffKind, OneOffState};
use crate::model::store_paths::fetch_time;
use crate::model::time::{Millis, Timestamp};
use crate::state::{AppRecord, ClusterState, Command};

/// How often the leader decides while a `beforeDeploy` waits for a dependency, which can settle while nothing changes.
const DEPENDENCY_CHECK: Millis = Millis::from_secs(1);

/// The decision about the one-off tasks of some apps.
#[derive(Debug, Default)]
pub(crate) struct OneOffs {
    pub(crate) commands: Vec<Command>,
    pub(crate) due: Vec<(AppId, TaskId)>,
    /// The apps with dependencies whose `beforeDeploy` is not launched yet. Each decision checks them: a dependency may start or exit.
    pub(crate) dependents: Vec<AppId>,
    /// When to decide about an app again even if its state has not changed.
    pub(crate) wakes: Vec<(Timestamp, AppId)>,
}

pub(crate) fn decide(state: &ClusterState, records: &[&AppRecord], now: Timestamp) -> OneOffs {
    let mut decided = OneOffs::default();
    for record in records {
        // The timeout of its command only starts with its unit.
        let launched = record.one_offs.iter().filter(|one| one.state == OneOffState::Launched);
        for task in launched.filter_map(|one| state.tasks.get(&one.task)).filter(|task| task.is_active()) {
            match task.staged_at + LAUNCH_TIMEOUT + fetch_time(&task.spec) {
                due if now < due => decided.wakes.push((due, record.app.id.clone())),
                _ => decided.commands.push(Command::KillTask {
                    task: task.id.clone(),
                    why: "it did not start in time".to_owned(),
                    at: now,
                }),
            }
        }
        for one in record.one_offs.iter().filter(|one| record.may_launch(one)) {
            let (app, task) = (record.app.id.clone(), one.task.clone());
            if one.kind == OneOffKind::BeforeDeploy && state.dependencies_of(&record.app).next().is_some() {
                decided.dependents.push(app.clone());
            }
            match one.kind {
                OneOffKind::BeforeDeploy if dependency_down(state, &record.app, now).is_some() => {
                    decided.wakes.push((now + DEPENDENCY_CHECK, app));
                }
                OneOffKind::BeforeDeploy => decided.due.push((app, task)),
                // It must not start by surprise, long after its client has gone.
                OneOffKind::Requested if now >= one.queued_at + LAUNCH_TIMEOUT => {
                    let why = format!("no node could run it within {} s", LAUNCH_TIMEOUT.0 / 1000);
                    decided.commands.push(Command::CancelOneOff { app, task, why, at: now });
                }
                OneOffKind::Requested => {
                    decided.wakes.push((one.queued_at + LAUNCH_TIMEOUT, app.clone()));
                    decided.due.push((app, task));
                }
            }
        }
    }
    decided
}

/// A dependency of an app that should have instances, and has none that is up.
pub fn dependency_down<'a>(state: &'a ClusterState, app: &App, now: Timestamp) -> Option<&'a AppId> {
    let is_down = |other: &&AppRecord| {
        let settling = Settling::of(state, &other.app);
        other.app.instances > 0 && !state.instances_of_app(&other.app.id).any(|instance| settling.is_up(instance, now))
    };
    let others = state.dependencies_of(app).flat_map(|path| state.apps.get(path).into_iter().chain(state.apps_below(path)));
    others.filter(|other| other.app.id != app.id).find(is_down).map(|other| &other.app.id)
}
