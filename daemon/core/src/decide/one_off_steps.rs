//! Decides which [one-off tasks](crate::model::apps::one_off) are launched now. Called by the leader.

use crate::decide::scaling::{LAUNCH_TIMEOUT, NOT_STARTED};
use crate::decide::settling::Settling;
use crate::model::apps::app::App;
use crate::model::apps::one_off::{OneOffKind, OneOffState};
use crate::model::clock::Clock;
use crate::model::ids::{AppId, TaskId};
use crate::model::tasks::store_paths::fetch_time;
use crate::model::time::Timestamp;
use crate::state::{AppRecord, ClusterState, Command};

/// The decision about the one-off tasks of an app.
#[derive(Debug, Default)]
pub(crate) struct OneOffs {
    pub(crate) commands: Vec<Command>,
    /// The tasks to launch.
    pub(crate) due: Vec<TaskId>,
    /// When to decide again even if nothing has changed.
    pub(crate) wakes: Vec<Timestamp>,
}

pub(crate) fn decide(state: &ClusterState, record: &AppRecord, clock: Clock<'_>) -> OneOffs {
    let (mut decided, at) = (OneOffs::default(), clock.now);
    // The timeout of its command only starts with its unit.
    let launched = record.one_offs.iter().filter(|one| one.state == OneOffState::Launched);
    for task in launched.filter_map(|one| state.tasks.get(&one.task)).filter(|task| task.is_active()) {
        match clock.start(task.id.as_str(), task.staged_at) + LAUNCH_TIMEOUT + fetch_time(&task.spec) {
            due if at < due => decided.wakes.push(due),
            _ => decided.commands.push(Command::KillTask { task: task.id.clone(), why: NOT_STARTED.to_owned(), at }),
        }
    }
    for one in record.one_offs.iter().filter(|one| record.may_launch(one)) {
        let task = one.task.clone();
        match one.kind {
            OneOffKind::BeforeDeploy if state.former_before_deploy(record).is_some() || state.awaits_copy(record) => {}
            OneOffKind::BeforeDeploy => {
                decided.due.extend(dependency_down(state, &record.app, clock).is_none().then_some(task))
            }
            OneOffKind::Prefetch => {}
            // It must not start by surprise, long after its client has gone.
            OneOffKind::Requested => match clock.running_until(task.as_str(), one.queued_at, LAUNCH_TIMEOUT) {
                Some(until) => {
                    decided.wakes.push(until);
                    decided.due.push(task);
                }
                None => {
                    let why = format!("no node could run it within {} s", LAUNCH_TIMEOUT.0 / 1000);
                    decided.commands.push(Command::CancelOneOff { app: record.app.id.clone(), task, why, at });
                }
            },
        }
    }
    decided
}

/// A dependency of an app that should have instances, and has none that is up. One that is being restored counts too: the switch
/// would undo a migration of its data.
pub fn dependency_down<'a>(state: &'a ClusterState, app: &App, clock: Clock<'_>) -> Option<&'a AppId> {
    let is_down = |other: &&AppRecord| {
        let settling = Settling::of(state, &other.app);
        let is_up = state.instances_of_app(&other.app.id).any(|instance| settling.is_up(instance, clock));
        (other.wanted() > 0 && !is_up) || state.restored_volume_of(&other.app.id).is_some()
    };
    let others = state.dependencies_of(app).flat_map(|path| state.apps.get(path).into_iter().chain(state.apps_below(path)));
    others.filter(|other| other.app.id != app.id).find(is_down).map(|other| &other.app.id)
}
