//! Decides when an instance counts as up. Without a health check, the only sign that a program works is that it keeps running.
//! An instance is therefore up when it has been running for its settling time. Then the deployment continues: it kills
//! instances of older versions and starts the apps that depend on this one.
//!
//! The leader's own clock does not prove that: the report of an exit may be late, or the agent may be down. So before working instances are
//! killed, the agent must [confirm](to_confirm) that the new one has run for that long.
//!
//! With checks, an instance is up while it passes them. An instance with `Type=notify` is not `TASK_RUNNING` before it has
//! notified systemd that it is ready. In both cases the default settling time is zero.
//!
//! An instance must also listen on its routed ports. If it replaces one that does, it has to without a limit. Otherwise the app
//! may have a port on which it never listens, so that wait ends after [`LISTENING`].

use crate::model::apps::app::App;
use crate::model::apps::instance::Instance;
use crate::model::clock::Clock;
use crate::model::tasks::health::Verdict;
use crate::model::tasks::sandbox;
use crate::model::tasks::system::Condition;
use crate::model::tasks::task::Workload;
use crate::model::time::{Millis, Timestamp};
use crate::state::ClusterState;

/// Default settling time while instances of another version are replaced. Longer, because working instances are killed
/// afterwards.
pub const REPLACING: Millis = Millis::from_secs(5);

/// Default settling time otherwise.
pub const FIRST: Millis = Millis::from_secs(1);

/// How long an instance may take to listen on a routed port, unless it replaces one that is known to listen.
pub const LISTENING: Millis = Millis::from_secs(30);

/// The current settling time of an app's instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settling {
    pub(crate) time: Millis,
    ports: ClosedPorts,
}

/// What it means that an instance does not listen on a routed port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClosedPorts {
    Ignored,
    /// It settles for up to [`LISTENING`].
    Delay,
    /// It settles until it listens.
    Block,
}

impl Settling {
    /// For an instance that has settled.
    pub(crate) const NONE: Self = Self { time: Millis(0), ports: ClosedPorts::Ignored };

    /// The settling time of the app's definition, or the default.
    pub fn of(state: &ClusterState, app: &App) -> Self {
        let replaces = || {
            // Instances of an older version can also remain after a cancelled deployment.
            state.deployments_of(&app.id).any(|deployment| deployment.restarts(&app.id))
                || state.instances_of_app(&app.id).any(|instance| is_outdated(state, app, instance))
        };
        let default = || match () {
            () if reports_readiness(app) => Millis(0),
            () if replaces() => REPLACING,
            () => FIRST,
        };
        let instances = || state.instances_of_app(&app.id);
        let is_awaited = |it: Instance<'_>| is_closed(state, app, it) && !is_outdated(state, app, it);
        let listens = |it: Instance<'_>| {
            it.is_running() && !it.task().spec.options.routed_ports.is_empty() && it.task().health.closed_ports.is_empty()
        };
        let ports = match () {
            () if !instances().any(is_awaited) => ClosedPorts::Ignored,
            () if instances().any(|it| listens(it) && is_outdated(state, app, it)) => ClosedPorts::Block,
            () => ClosedPorts::Delay,
        };
        Self { time: app.settling.unwrap_or_else(default), ports }
    }

    /// The maximum of [`Settling::of`], independent of deployments. It only depends on the definition, so it is cheap.
    pub fn longest(app: &App) -> Self {
        Self { time: app.settling.unwrap_or(REPLACING), ports: ClosedPorts::Block }
    }

    /// The time until edges send traffic to an instance. It is never longer than the settling time for deployments, so
    /// instances are not killed before their replacements get traffic. It does not depend on deployments either, so no
    /// instance loses its traffic when one starts.
    pub fn for_traffic(app: &App) -> Self {
        Self { time: if reports_readiness(app) { Millis(0) } else { app.settling.unwrap_or(FIRST).min(FIRST) }, ..Self::NONE }
    }

    /// Whether the instance is running, has been for long enough, and passes its checks.
    pub fn is_up<'c>(self, instance: Instance<'_>, clock: impl Into<Clock<'c>>) -> bool {
        instance.is_running() && instance.passes_checks() && self.settling_until(instance, clock).is_none()
    }

    /// Whether the instance has been up and has not failed too many checks since. Deployments wait for this instead of
    /// [`Settling::is_up`]: among hundreds of instances there is always one whose last check failed.
    pub fn has_come_up<'c>(self, instance: Instance<'_>, clock: impl Into<Clock<'c>>) -> bool {
        let has_passed = matches!(instance.verdict(), Verdict::Healthy | Verdict::Failing) && instance.has_been_healthy();
        instance.is_running() && has_passed && instance.is_ready() && self.settling_until(instance, clock).is_none()
    }

    /// The end of an instance's settling time; `None` if it has passed or the instance is not running.
    pub fn settling_until<'c>(self, instance: Instance<'_>, clock: impl Into<Clock<'c>>) -> Option<Timestamp> {
        if instance.is_running() { self.end(instance, clock.into()) } else { None }
    }

    /// Whether the settling time of an instance had passed when its agent became unreachable.
    pub(crate) fn had_passed_at_loss(self, instance: Instance<'_>) -> bool {
        instance.unreachable_since().is_some_and(|at| self.end(instance, at.into()).is_none())
    }

    fn end(self, instance: Instance<'_>, clock: Clock<'_>) -> Option<Timestamp> {
        // An instance without this time is adopted or from before version 2, and has been running for long enough.
        let since = instance.running_since()?;
        let ports = if instance.task().health.closed_ports.is_empty() { ClosedPorts::Ignored } else { self.ports };
        let time = if ports == ClosedPorts::Ignored { self.time } else { self.time.max(LISTENING) };
        if time == Millis(0) {
            return None;
        }
        // A system outlives the crash of a service, which would end another task. Traffic does not wait for this.
        let recovers =
            self.time > FIRST && matches!(instance.task().condition(), Some(Condition::Recovers(_) | Condition::Fails(_)));
        // The app's time may have been lowered since the launch.
        let is_unconfirmed =
            instance.task().health.is_settling && instance.task().spec.options.settling.is_some_and(|own| own <= self.time);
        let is_open_ended = recovers || is_unconfirmed || ports == ClosedPorts::Block;
        clock.running_until(instance.id().as_str(), since, time).or(is_open_ended.then(|| clock.now + FIRST))
    }
}

/// The settling time that the agent of a new instance has to confirm. A confirmation is one more write, which [`FIRST`] is not worth.
pub fn to_confirm(state: &ClusterState, app: &App) -> Option<Millis> {
    let replaces = || {
        state.deployments_of(&app.id).any(|deployment| deployment.restarts(&app.id))
            || state.apps.get(&app.id).is_some_and(|record| record.fallback().is_some())
    };
    app.settling.or_else(|| (!reports_readiness(app) && replaces()).then_some(REPLACING)).filter(|time| *time > FIRST)
}

/// Whether an instance does not listen on a routed port. If it was kept when the routes changed, no route may lead there any more.
fn is_closed(state: &ClusterState, app: &App, instance: Instance<'_>) -> bool {
    let Workload::App { version, .. } = &instance.task().spec.workload else { return false };
    let launched_from = || Some(state.apps.get(&app.id)?.versions.range(*version..).next()?.1);
    !instance.task().health.closed_ports.is_empty() && launched_from().is_some_and(|own| own.routes == app.routes)
}

/// Whether instances have checks or notify systemd when they are ready.
fn reports_readiness(app: &App) -> bool {
    !app.checks.is_empty() || sandbox::notifies_ready(&app.properties)
}

/// Whether `instance` runs the app's current configuration.
pub fn is_current(app: &App, instance: Instance<'_>) -> bool {
    instance.version().is_some_and(|version| version >= app.last_config_change_at)
}

/// Whether `instance` is to be replaced by another instance: it does not run the app's current configuration, or it leaves its node.
pub fn is_outdated(state: &ClusterState, app: &App, instance: Instance<'_>) -> bool {
    !is_current(app, instance) || state.is_leaving(instance.task())
}

/// Number of instances with the app's current configuration that are up.
pub fn count_up(state: &ClusterState, app: &App, now: Timestamp) -> u32 {
    let settling = Settling::of(state, app);
    let up = state.instances_of_app(&app.id).filter(|&instance| is_current(app, instance) && settling.is_up(instance, now));
    u32::try_from(up.count()).unwrap_or(u32::MAX)
}
