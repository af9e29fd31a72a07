//! The instances of an app, counted by state.

use drover_core::decide::settling::{Settling, is_outdated};
use drover_core::model::apps::app::App;
use drover_core::model::apps::instance::Instance;
use drover_core::model::tasks::health::Verdict;
use drover_core::model::tasks::task::{Task, TaskState};
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use std::cell::LazyCell;
use std::sync::Arc;

/// Numbers of instances of one app.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) running: u32,
    /// Healthy, with the current configuration.
    pub(crate) up_new: u32,
    /// Healthy, but to be replaced: with an older configuration, or on a draining node.
    pub(crate) up_old: u32,
    /// Running, but the last probe of a health check has failed.
    pub(crate) failing: u32,
    /// Those of `failing` that count as unhealthy: they will be replaced, or their checks never lead to a replacement.
    pub(crate) unhealthy: u32,
    /// Not healthy yet.
    pub(crate) starting: u32,
    pub(crate) ending: u32,
    pub(crate) unreachable: u32,
    /// The one that has been unreachable for longest.
    pub(crate) first_unreachable: Option<Arc<Task>>,
}

impl Tally {
    /// Counts the instances of an app.
    pub(crate) fn new(state: &ClusterState, app: &App, now: Timestamp) -> Self {
        let (longest, settling) = (Settling::longest(app), LazyCell::new(|| Settling::of(state, app)));
        let is_up = |instance: Instance<'_>| {
            longest.is_up(instance, now) || longest.settling_until(instance, now).is_some() && settling.is_up(instance, now)
        };
        let mut tally = Self::default();
        state
            .instances_of_app(&app.id)
            .for_each(|instance| tally.add(instance, is_up(instance), is_outdated(state, app, instance)));
        let unreachable = || state.instances_of_app(&app.id).filter(|instance| instance.state() == TaskState::Unreachable);
        if tally.unreachable > 0 {
            let first = unreachable().min_by_key(|instance| instance.unreachable_since());
            tally.first_unreachable = first.and_then(|instance| state.tasks.share(&instance.task().id));
        }
        tally
    }

    fn add(&mut self, instance: Instance<'_>, is_up: bool, is_outdated: bool) {
        if instance.state() == TaskState::Unreachable {
            self.unreachable += 1;
            return;
        }
        if instance.is_being_killed() {
            self.ending += 1;
            return;
        }
        self.running += u32::from(instance.is_running());
        let verdict = instance.verdict();
        if is_up {
            *(if is_outdated { &mut self.up_old } else { &mut self.up_new }) += 1;
        } else if instance.is_running() && verdict >= Verdict::Failing {
            self.failing += 1;
            let is_kept = || instance.task().spec.checks.health.iter().any(|check| check.failures_allowed().is_none());
            self.unhealthy += u32::from(verdict == Verdict::Failed || is_kept());
        } else {
            self.starting += 1;
        }
    }

    /// Healthy instances of all versions.
    pub(crate) fn up(&self) -> u32 {
        self.up_new + self.up_old
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.up() + self.failing + self.starting + self.ending + self.unreachable == 0
    }

    /// Whether there are `wanted` healthy instances and no others, except unreachable ones.
    pub(crate) fn are_all(&self, wanted: u32) -> bool {
        self.up_new == wanted && self.up_old + self.failing + self.starting + self.ending == 0
    }
}
