//! Decides which actions of a deployment are complete.

use crate::decide::every_node::is_deployed;
use crate::decide::settling::{Settling, is_current};
use crate::model::apps::app::App;
use crate::model::apps::deployment::{ActionKind, Deployment};
use crate::model::apps::instance::Instance;
use crate::model::clock::Clock;
use crate::model::ids::AppId;
use crate::model::tasks::health::Verdict;
use crate::model::tasks::task::TaskState;
use crate::model::time::Timestamp;
use crate::state::ClusterState;
use std::cell::LazyCell;

/// The index of an action of the current step that is not complete. `last`: the one that was found last time; usually it still is.
pub(crate) fn incomplete_action(state: &ClusterState, deployment: &Deployment, last: usize, clock: Clock<'_>) -> Option<usize> {
    let actions = deployment.current_actions();
    let last = last.min(actions.len());
    (last..actions.len()).chain(0..last).find(|at| !is_complete(state, actions[*at].kind, &actions[*at].app, clock))
}

/// Whether the action of an app is to be recorded as complete before its step is. That ends the rollout of the app, so it is repeated
/// if a later scaling has started another one.
pub(crate) fn completes_early(state: &ClusterState, deployment: &Deployment, app: &AppId, clock: Clock<'_>) -> bool {
    let has_rollout = || state.apps.get(app).is_some_and(|record| record.rollout.is_some());
    deployment.order.is_some()
        && (!deployment.has_completed(app) || has_rollout())
        && deployment.begun_action(app).is_some_and(|kind| is_complete(state, kind, app, clock))
}

/// Whether an action is complete.
fn is_complete(state: &ClusterState, kind: ActionKind, app: &AppId, clock: Clock<'_>) -> bool {
    match kind {
        ActionKind::StartApplication => true,
        // An unreachable instance that holds a volume stays until its node is back.
        ActionKind::StopApplication => {
            state.tasks_of_app(app).all(|task| task.unreachable_since.is_some() && state.holds_volume(task))
        }
        ActionKind::ScaleApplication | ActionKind::RestartApplication => has_come_up(state, app, clock),
    }
}

/// Whether an app has all its instances, and its rollout is not held. It is enough that each instance has come up, even if its last
/// probe failed.
pub(crate) fn has_come_up(state: &ClusterState, id: &AppId, clock: Clock<'_>) -> bool {
    match state.apps.get(id) {
        Some(record) if record.held().is_some() => false,
        Some(record) if record.app.every_node => {
            is_deployed(state, &record.app, &|settling, instance| settling.has_come_up(instance, clock))
        }
        _ => has_all_instances(state, id, |app, settling, instance| {
            settling.has_come_up(instance, clock) || (is_never_replaced(app, instance) && settling.had_passed_at_loss(instance))
        }),
    }
}

/// Whether all instances of an app are up now and no others exist. For display only.
pub fn is_fully_up(state: &ClusterState, app: &AppId, now: Timestamp) -> bool {
    has_all_instances(state, app, |_, settling, instance| settling.is_up(instance, now))
}

/// Whether an instance has passed its checks, is unreachable, and is never replaced, so that a deployment would wait for its node.
fn is_never_replaced(app: &App, instance: Instance<'_>) -> bool {
    let is_replaced = |since| app.unreachable_strategy().inactive_at(since).is_some();
    let has_passed = instance.verdict() != Verdict::Unknown && instance.has_been_healthy() && instance.is_ready();
    !instance.is_being_killed()
        && instance.has_started()
        && has_passed
        && instance.unreachable_since().is_some_and(|since| !is_replaced(since))
}

/// Whether an app has the desired number of instances, all of them satisfy `is_good` and have the current configuration, and no
/// others exist. `is_good` must be false for instances with a kill request. If it is true with one settling time, it must be true with
/// every shorter one.
fn has_all_instances(state: &ClusterState, id: &AppId, is_good: impl Fn(&App, Settling, Instance<'_>) -> bool) -> bool {
    let Some(record) = state.apps.get(id) else { return true };
    let app = &record.app;
    let (desired, count) = (record.wanted() as usize, state.instance_count_of_app(id));
    // `Settling::of` goes through all instances, so first try cheaper checks.
    let reachable = state.instances_of_app(id).filter(|instance| instance.state() != TaskState::Unreachable);
    if count < desired || (count > desired && reachable.enumerate().any(|(at, one)| at == desired || one.is_being_killed())) {
        return false;
    }
    let (longest, settling) = (Settling::longest(app), LazyCell::new(|| Settling::of(state, app)));
    let is_good = |&one: &Instance<'_>| is_current(app, one) && (is_good(app, longest, one) || is_good(app, *settling, one));
    let (good, other): (Vec<Instance<'_>>, Vec<Instance<'_>>) = state.instances_of_app(id).partition(is_good);
    // Other unreachable instances have been replaced, and must not block a deployment.
    good.len() == desired && other.iter().all(|instance| instance.state() == TaskState::Unreachable)
}
