//! How many instances of a group may be killed for their replacement, so that the minimum of its upgrade strategy remains.

use super::instances::{Instances, Service};
use crate::model::apps::app::App;

/// The limits of a rolling replacement, computed like in Marathon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplacementLimits {
    /// Minimum number of instances that stay up, if there are as many.
    pub min_healthy: usize,
    /// Maximum number of instances of all versions together.
    pub max_capacity: usize,
}

/// What a group can spare. Every replacement takes from it, whatever its cause is.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    wanted: usize,
    minimum: usize,
    /// The numbers of instances that remain: those that are up, the old ones that run, and those of these that fail their checks.
    up: usize,
    old_running: usize,
    old_failing: usize,
    /// Number of instances that are being replaced, if each missing one fits on an agent.
    being_replaced: usize,
    /// Number of instances that are being killed. Their resources are not free yet.
    terminating: usize,
    are_checks_suspect: bool,
}

impl ReplacementLimits {
    /// Computes them from an app's upgrade strategy. An app that [stops first](App::stops_first) has no additional instance, so
    /// at least one may be down.
    pub fn of(app: &App) -> Self {
        let n = u64::from(app.instances);
        let min_healthy = (n * u64::from(app.upgrade.min_health_milli)).div_ceil(1000);
        let max_capacity = n + n * u64::from(app.upgrade.max_over_milli) / 1000;
        // If no instance could be added and none killed, the deployment would never continue.
        let max_capacity = if max_capacity == min_healthy { max_capacity + 1 } else { max_capacity };
        let (min_healthy, max_capacity) =
            if app.stops_first() { (min_healthy.min(n.saturating_sub(1)), n) } else { (min_healthy, max_capacity) };
        let count = |n: u64| usize::try_from(n).unwrap_or(usize::MAX);
        Self { min_healthy: count(min_healthy), max_capacity: count(max_capacity) }
    }

    /// The limits for a group of the app with this number of instances.
    pub(super) fn of_group(app: &App, instances: u32) -> Self {
        if instances == app.instances { Self::of(app) } else { Self::of(&App { instances, ..app.clone() }) }
    }
}

/// Maximum number of unhealthy instances of an app that are replaced at the same time.
pub fn unhealthy_replaced_max(app: &App) -> usize {
    Budget::without_old(app).replaced_max()
}

impl Budget {
    pub(super) fn new(instances: &Instances<'_>, wanted: usize, limits: ReplacementLimits) -> Self {
        let old = || instances.old.iter().map(|&instance| instances.service(instance));
        Self {
            wanted,
            minimum: limits.min_healthy,
            up: instances.up(),
            old_running: old().filter(|service| *service != Service::None).count(),
            old_failing: old().filter(|service| *service == Service::Failing).count(),
            terminating: instances.new_killed + instances.old_killed,
            ..Self::default()
        }
    }

    /// The budget of an app in which no old instance counts as spare: with `everyNode`, no other node can stand in for it.
    pub(super) fn without_old(app: &App) -> Self {
        Self { wanted: app.instances as usize, minimum: ReplacementLimits::of(app).min_healthy, ..Self::default() }
    }

    /// Takes an old instance out, if the minimum allows it. Call it in the order in which they are killed. An instance that then waits
    /// for capacity for its replacement keeps its turn.
    pub(super) fn take_old(&mut self, service: Service) -> bool {
        let is_spare = match service {
            Service::None => return true,
            // It may work, because the checks may be broken. But it may never be up, and without capacity for additional instances
            // the deployment would wait forever. So together with those that are up, the minimum remains.
            Service::Failing => self.up + self.old_failing > self.minimum,
            // These may be the only ones that work. They stay until enough others are up.
            Service::Settling => self.up >= self.minimum,
            Service::Up => self.up > self.minimum,
        };
        // If the app has also been scaled down, it does not need more than the wanted number.
        let is_taken = is_spare || self.old_running > self.wanted;
        if is_taken {
            self.old_running -= 1;
            self.old_failing -= usize::from(service == Service::Failing);
            self.up -= usize::from(service == Service::Up);
        }
        is_taken
    }

    /// Maximum number of instances that are replaced at the same time if each stops first: what the minimum allows, but at least one.
    pub(super) fn replaced_max(&self) -> usize {
        self.wanted.saturating_sub(self.minimum).max(1)
    }

    pub(super) fn set_replaced(&mut self, being_replaced: usize, are_checks_suspect: bool) {
        (self.being_replaced, self.are_checks_suspect) = (being_replaced, are_checks_suspect);
    }

    /// Counts an instance that is killed for its replacement.
    pub(crate) fn record_kill(&mut self) {
        self.being_replaced += 1;
        self.terminating += 1;
    }

    /// How many unhealthy instances may be killed. The others wait until the replacements are healthy. `unplaced`: how many missing
    /// instances of the app do not fit on any agent.
    ///
    /// These do not count as replacements: otherwise one unreachable node would prevent the replacement of unhealthy instances on all
    /// others. But they count while the checks may be broken. Each kill could then stop an instance that works, and its replacement
    /// might not fit because another app has taken the resources.
    pub(crate) fn unhealthy_max(&self, unplaced: u32) -> usize {
        let unplaced = if self.are_checks_suspect { 0 } else { (unplaced as usize).saturating_sub(self.terminating) };
        self.replaced_max().saturating_sub(self.being_replaced.saturating_sub(unplaced))
    }
}
