//! Plans a requested change of apps as one command: versions, service ports and the steps of a deployment. Called by the
//! leader's HTTP handlers. A command that was planned on an outdated state is rejected by `apply`, and the handler plans again.

use crate::decide::every_node::is_deployed;
use crate::decide::services::{RoutingError, kept_service_ports, labels};
use crate::decide::settling::is_current;
use crate::model::apps::app::App;
use crate::model::apps::deployment::{Action, ActionKind, Deployment, Steps};
use crate::model::apps::instance::Instance;
use crate::model::apps::order::Order;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::notice::Subject;
use crate::model::cluster::secret::SecretError;
use crate::model::ids::{AppId, DeploymentId, GroupId, TaskId};
use crate::model::time::{Millis, Timestamp};
use crate::state::{AppChange, AppRecord, ClusterState, Command};
use dependencies::{Actions, Graph};
use itertools::Itertools;
use overlay::Overlay;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

mod claims;
mod dependencies;
mod limits;
mod overlay;
#[cfg(test)]
mod tests;

pub use limits::{Limits, plan_within};

/// The service ports that are assigned to apps with port 0 (Marathon's `local_port_min` to `local_port_max`).
pub const SERVICE_PORTS: RangeInclusive<u16> = 10_000..=20_000;

/// The requested change of one app.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Edit {
    /// Create or update it. Each port 0 is replaced by a free one, and secrets get their current version. The version information
    /// in the definition is replaced; if it is that of an earlier version, this is a rollback, which keeps the current notifiers.
    Put(Box<App>),
    /// Replace its instances although its definition does not change.
    Restart,
    /// Revert a restart: instances that have not been replaced yet stay. The time of the last configuration change is set back
    /// to this.
    UndoRestart(Timestamp),
    /// Remove it.
    Remove,
}

/// A change of any number of apps, in one deployment.
#[derive(Debug, Clone)]
pub struct Request {
    /// The changes by app.
    pub edits: BTreeMap<AppId, Edit>,
    /// Cancel conflicting deployments.
    pub force: bool,
    /// Instances to kill first when scaling down.
    pub kill_first: BTreeSet<TaskId>,
    /// The id of the new deployment.
    pub deployment: DeploymentId,
    /// The current time.
    pub now: Timestamp,
}

/// A planned change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The apps that actually change, in the order of their ids.
    pub changes: Vec<AppChange>,
    /// The deployment. It has no steps if nothing changes or if other deployments make the whole change.
    pub deployment: Deployment,
    /// The deployments in progress that scale apps of this change.
    pub joined: BTreeSet<DeploymentId>,
    /// Cancel conflicting deployments.
    pub force: bool,
    /// When it was planned.
    pub at: Timestamp,
}

/// Why a change is not possible.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// The app does not exist.
    #[error("App '{0}' does not exist")]
    Unknown(AppId),
    /// Other deployments have locked some of the apps.
    #[error("App is locked by one or more deployments.")]
    Locked(Vec<DeploymentId>),
    /// The dependencies of this app contain a cycle.
    #[error("Dependency graph has cyclic dependencies.")]
    Cycle(AppId),
    /// A path would be both an app and a group.
    #[error("Groups and Applications may not have the same identifier: '{taken}' is an app and the group of '{below}'.")]
    AppAndGroup {
        /// The new app.
        app: AppId,
        /// The path that would be both.
        taken: AppId,
        /// An app below it.
        below: AppId,
    },
    /// The path of a new app is that of a group without apps.
    #[error("Groups and Applications may not have the same identifier: '{0}' is a group. Delete the group first.")]
    EmptyGroup(AppId),
    /// Every service port is in use.
    #[error("no service port is left between {} and {}", SERVICE_PORTS.start(), SERVICE_PORTS.end())]
    NoServicePort(AppId),
    /// Apps request host names or ports of other apps. The errors by app.
    #[error("Apps request host names or ports of other apps.")]
    Taken(BTreeMap<AppId, Vec<RoutingError>>),
    /// Apps name secrets that they cannot have.
    #[error("Apps name secrets that do not exist, or that cannot be variables.")]
    Secrets(Vec<(AppId, SecretError)>),
    /// The cluster would have too many apps.
    #[error("This cluster may have {max} apps at most, and would have {count}. Raise [master.limits] apps, or remove some.")]
    TooManyApps {
        /// The limit.
        max: usize,
        /// Their number after the change.
        count: usize,
    },
    /// The apps would have too many instances together.
    #[error(
        "This cluster may have {max} instances of all apps together, and would have {count}. Raise [master.limits] \
         instances_total, or remove some."
    )]
    TooManyInstances {
        /// The limit.
        max: usize,
        /// Their number after the change.
        count: usize,
    },
    /// Values of these apps are above their limits.
    #[error("Apps exceed [master.limits].")]
    AboveLimits(Vec<(AppId, Excess)>),
}

/// A value of an app that is too large, with its limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Excess {
    /// The number of instances.
    #[error("must be at most {0}: [master.limits] instances")]
    Instances(usize),
    /// The time between SIGTERM and SIGKILL.
    #[error("must be at most {}: [master.limits] kill_grace", .0.0 / 1000)]
    KillGrace(Millis),
}

impl Plan {
    /// The command that makes the change.
    pub fn command(&self) -> Command {
        Command::ChangeApps {
            changes: self.changes.clone(),
            deployment: Box::new(self.deployment.clone()),
            force: self.force,
            at: self.at,
        }
    }

    /// The deployment whose end completes the change: the new one, or one in progress that makes the change.
    pub fn awaited_deployment(&self) -> &DeploymentId {
        let joined = self.joined.first().filter(|_| self.deployment.steps.is_empty());
        joined.unwrap_or(&self.deployment.id)
    }

    /// The new definition of an app, if the plan changes it and does not remove it.
    pub fn app(&self, id: &AppId) -> Option<&App> {
        let index = self.changes.binary_search_by(|change| change.id.cmp(id)).ok()?;
        self.changes[index].to.as_ref()
    }

    /// Adds the remaining actions of the deployments that this plan cancels, for apps that it does not change. These apps keep
    /// their position in the order of dependencies. Otherwise all of them would be scaled at the same time, like those of any
    /// cancelled deployment. [`plan_within`] has done that for those that are held.
    pub fn take_over_steps(&mut self, state: &ClusterState, is_taken: impl Fn(&AppId) -> bool) {
        let cancelled = state.locks_of(self.deployment.apps()).into_iter().filter(|other| !state.is_held(other));
        self.continue_actions(state, &mut cancelled.flat_map(Deployment::remaining_actions).filter(|it| is_taken(&it.app)));
    }

    /// Checks that the dependencies of the apps below these groups have no cycle after the change.
    pub(crate) fn check_order(
        &self,
        state: &ClusterState,
        groups: &mut dyn Iterator<Item = &GroupId>,
    ) -> Result<(), ChangeError> {
        let after = self.after();
        let apps = Overlay { state, after: &after };
        let below: Vec<&AppId> = groups.flat_map(|group| apps.below(group.as_str())).map(|app| &app.id).collect_vec();
        layers(&apps, below.iter().copied()).map(drop)
    }

    fn after(&self) -> BTreeMap<AppId, Option<App>> {
        self.changes.iter().map(|change| (change.id.clone(), change.to.clone())).collect()
    }

    /// Adds these actions, for apps that the plan does not change.
    pub(crate) fn continue_actions(&mut self, state: &ClusterState, actions: &mut dyn Iterator<Item = &Action>) {
        let after = self.after();
        let mut remaining: BTreeMap<&AppId, ActionKind> = actions.map(|action| (&action.app, action.kind)).collect();
        remaining.extend(self.deployment.remaining_actions().map(|action| (&action.app, action.kind)));
        let with_steps: BTreeSet<&AppId> = remaining.keys().copied().collect();
        remaining.retain(|id, _| !after.contains_key(*id));
        // A cycle of dependencies has no order.
        if !remaining.is_empty()
            && let Ok(steps) = steps(&Overlay { state, after: &after }, &remaining)
        {
            self.deployment.steps = only_of(steps, |app| with_steps.contains(app));
            self.arrange(state, state);
        }
    }

    /// Orders the actions of the steps. `regrouped` is `state` with the groups after the change.
    pub(crate) fn arrange(&mut self, state: &ClusterState, regrouped: &ClusterState) {
        self.stop_dependents_first(state);
        let takes_time = |step: &&Vec<Action>| step.iter().any(|action| action.kind != ActionKind::StartApplication);
        let needs_order = state.has(Feature::OwnDependencies) && self.deployment.steps.iter().filter(takes_time).count() > 1;
        self.deployment.order = needs_order.then(|| self.order(state, regrouped)).flatten();
    }

    /// `None` if the dependencies have a cycle.
    fn order(&self, state: &ClusterState, regrouped: &ClusterState) -> Option<Order> {
        let (unchanged, after) = (BTreeMap::new(), self.after());
        let (before, after) = (Overlay { state, after: &unchanged }, Overlay { state: regrouped, after: &after });
        let (stops, starts): (Vec<&Action>, Vec<&Action>) = self.actions().partition(|action| self.is_stop(state, action));
        let stops: BTreeSet<&AppId> = stops.into_iter().map(|action| &action.app).collect();
        let starts: BTreeSet<&AppId> = starts.into_iter().map(|action| &action.app).collect();
        // An app may be a deleted one under another name. If neither runs beside its own replacement, they must not run together either.
        let runs_alone = |app: &App| app.stops_first() || app.upgrade.max_over_milli == 0;
        let is_predecessor = |id: &&&AppId| after.get(id.as_str()).is_none() && before.get(id.as_str()).is_some_and(runs_alone);
        let predecessors = stops.iter().filter(is_predecessor).map(|id| AppId::clone(id)).collect();
        let successors = starts.iter().copied().filter(|id| after.get(id.as_str()).is_some_and(runs_alone)).collect();
        let stops = Actions { graph: Graph::of(&before, stops.iter().copied()).ok()?, apps: stops };
        let starts = Actions { graph: Graph::of(&after, starts.iter().copied()).ok()?, apps: starts };
        Some(dependencies::order(&stops, &starts, predecessors, &successors))
    }

    /// The actions that launch or kill instances.
    fn actions(&self) -> impl Iterator<Item = &Action> {
        self.deployment.steps.iter().flatten().filter(|action| action.kind != ActionKind::StartApplication)
    }

    /// Whether an action stops all instances of its app, and does nothing else.
    fn is_stop(&self, state: &ClusterState, action: &Action) -> bool {
        let only_stops = |record: &AppRecord| {
            let to = self.app(&action.app).unwrap_or(&record.app);
            let is_running = record.app.instances > 0 || state.instance_count_of_app(&to.id) > 0;
            // It would also wait for a rollout, or for a command that needs the dependencies.
            let may_wait = || record.held().is_some() || (to.before_deploy.is_some() && !to.same_config(&record.app));
            to.instances == 0 && is_running && !may_wait()
        };
        action.kind == ActionKind::StopApplication || state.apps.get(&action.app).is_some_and(only_stops)
    }

    /// Moves the stops of apps that depend on others in `state` before all other steps, highest layer first. So they precede the stops
    /// of their dependencies, and wait for nothing that has to come up.
    fn stop_dependents_first(&mut self, state: &ClusterState) {
        let stops = self.actions().filter(|action| self.is_stop(state, action)).collect_vec();
        let before = Overlay { state, after: &BTreeMap::new() };
        let Ok(mut layers) = layers(&before, stops.iter().map(|action| &action.app)) else { return };
        let stopped: BTreeSet<&str> = stops.iter().map(|action| action.app.as_str()).collect();
        layers.retain(|path, layer| *layer > 0 && stopped.contains(path));
        if layers.is_empty() {
            return;
        }
        let mut by_layer: BTreeMap<usize, Vec<Action>> = BTreeMap::new();
        for (layer, action) in stops.iter().filter_map(|&action| Some((*layers.get(action.app.as_str())?, action))) {
            by_layer.entry(layer).or_default().push(action.clone());
        }
        let others = only_of(self.deployment.steps.to_vec(), |app| !layers.contains_key(app.as_str()));
        self.deployment.steps = by_layer.into_values().rev().chain(others.iter().cloned()).collect_vec().into();
    }
}

/// Plans a change.
///
/// Scaling down is possible even if another deployment has locked the app: that deployment then uses the new number of
/// instances. So is scaling up, if the app's instances only wait for their settling time: clients see that all of them run. A
/// deployment that waits for nothing else is completed by any other change. A held rollout is scaled in both directions, and
/// continues even with `force`. Otherwise a change of a locked app is an error.
///
/// # Errors
/// The first problem found.
pub fn plan(state: &ClusterState, request: Request) -> Result<Plan, ChangeError> {
    let version = next_version(state, request.now);
    let mut after: BTreeMap<AppId, Option<App>> = BTreeMap::new();
    let mut ports = ServicePorts::new(state, &request.edits);
    let mut bad_secrets = Vec::new();
    // The apps that return to an earlier version, and whether `apply` has to know that.
    let mut rolled_back = BTreeMap::new();
    for (id, edit) in request.edits {
        let current = state.apps.get(&id).map(|record| &record.app);
        let to = match (edit, current) {
            (Edit::Put(mut app), _) => {
                if app.version != Timestamp::default() && current.is_none_or(|current| app.version < current.version) {
                    match current {
                        Some(current) => app.notify.clone_from(&current.notify),
                        None => app.notify.notifiers.retain(|name| state.notifiers.contains_key(name)),
                    }
                    let is_staged = |app: &App| !crate::is_default(&app.rollout) || app.before_deploy.is_some();
                    let matters =
                        current.into_iter().chain([&*app]).any(is_staged) || state.has_addressees(&Subject::App(id.clone()));
                    rolled_back.insert(id.clone(), matters);
                }
                limit_user(state, &mut app, current);
                let versions = state.apps.get(&id).into_iter().flat_map(|record| record.versions.values().rev());
                app.options.keep_store_paths(versions.map(|version| &version.options));
                bad_secrets.extend(state.fill_in_secrets(&mut app.options).into_iter().map(|error| (id.clone(), error)));
                if app.every_node {
                    app.instances = u32::try_from(state.nodes_for(&app).count()).unwrap_or(u32::MAX);
                }
                // The same definition tries a failed rollout again, and starts what would otherwise not run.
                let is_due = |it: &&AppRecord| it.has_failed_rollout() || it.given_up() > 0 || it.is_rerun_due;
                let failed = state.apps.get(&id).filter(is_due);
                let retry = || failed.map(|record| Some(App { version, ..record.app.clone() }));
                changed(ports.assign(*app, current)?, current, version).or_else(retry)
            }
            (Edit::Restart, Some(current)) => Some(Some(App { version, last_config_change_at: version, ..current.clone() })),
            (Edit::UndoRestart(since), Some(current)) => {
                Some(Some(App { version, last_config_change_at: since, ..current.clone() }))
            }
            (Edit::Remove, Some(_)) => Some(None),
            (Edit::Restart | Edit::UndoRestart(_) | Edit::Remove, None) => return Err(ChangeError::Unknown(id)),
        };
        if let Some(to) = to {
            after.insert(id, to);
        }
    }
    if !bad_secrets.is_empty() {
        return Err(ChangeError::Secrets(bad_secrets));
    }
    let apps = Overlay { state, after: &after };
    check_paths(&apps)?;
    let taken = claims::errors(&apps);
    if !taken.is_empty() {
        return Err(ChangeError::Taken(taken));
    }
    let steps = steps(&apps, &BTreeMap::new())?;
    let updates = after.iter().filter_map(|(id, to)| Some((state.apps.get(id)?, to.as_ref()?)));
    let (held, others): (Vec<_>, Vec<_>) =
        updates.partition(|(record, to)| !rolled_back.contains_key(&to.id) && stays_held(state, record, to));
    // A request with kill_first instances needs a deployment of its own, because only a deployment can name them.
    let may_join = !request.force && request.kill_first.is_empty();
    let joining = others.into_iter().filter(|(record, to)| may_join && joins(state, record, to)).collect_vec();
    let mut without_steps: BTreeSet<&AppId> = held.iter().chain(&joining).map(|(_, to)| &to.id).collect();
    let conflicts = state.locks_of(after.keys().filter(|id| !without_steps.contains(id)));
    let completed = if request.force { &[] } else { conflicts.as_slice() };
    let locks = completed.iter().filter(|other| !can_complete(state, other)).map(|other| other.id.clone()).collect_vec();
    if !locks.is_empty() {
        return Err(ChangeError::Locked(locks));
    }
    conflicts.iter().flat_map(|other| other.apps()).for_each(|app| _ = without_steps.remove(app));
    let joining = joining.iter().map(|(_, to)| &to.id).filter(|id| without_steps.contains(id));
    let joined = joining.flat_map(|id| state.deployments_of(id)).map(|other| other.id.clone()).collect();
    let deployment = Deployment {
        id: request.deployment,
        version,
        started_at: request.now,
        steps: only_of(steps, |app| !without_steps.contains(app)),
        current: 0,
        order: None,
        originals: after
            .keys()
            .map(|id| (id.clone(), state.apps.get(id).map(|record| record.app.clone())))
            .collect::<BTreeMap<_, _>>()
            .into(),
        kill_first: request.kill_first,
        completes: completed.iter().map(|other| other.id.clone()).collect(),
        failure: None,
    };
    let changes = after.into_iter().map(|(id, to)| {
        let before = state.apps.get(&id).map(|record| &record.app);
        let notifies_rollback =
            rolled_back.get(&id) == Some(&true) && before.zip(to.as_ref()).is_some_and(|(from, to)| !from.same_config(to));
        AppChange { id, based_on: before.map(|app| app.version), to, ownership: None, notifies_rollback }
    });
    let mut plan = Plan { changes: changes.collect(), deployment, joined, force: request.force, at: request.now };
    plan.arrange(state, state);
    Ok(plan)
}

/// Whether a change only scales a held rollout. One that has failed and has no old instances tries again instead.
fn stays_held(state: &ClusterState, record: &AppRecord, to: &App) -> bool {
    let is_held = if record.has_failed_rollout() { record.keeps_old() } else { record.held().is_some() };
    state.has(Feature::FirmHolds) && is_held && to.only_scales(&record.app)
}

/// Whether the deployment that has locked an app can make this change too.
fn joins(state: &ClusterState, record: &AppRecord, to: &App) -> bool {
    let may_grow = |other: &Deployment| other.begun_action(&to.id).is_some() && only_settles(state, record);
    to.only_scales(&record.app)
        && state.locks_of([&to.id]).into_iter().any(|it| to.instances < record.app.instances || may_grow(it))
}

/// The version of a change that is planned now.
pub(crate) fn next_version(state: &ClusterState, now: Timestamp) -> Timestamp {
    now.max(state.definitions_changed_at + Millis(1))
}

/// The edits that revert a deployment. Apps that have changed again since then are left out, unless their rollout was only scaled.
pub fn edits_to_revert(state: &ClusterState, deployment: &Deployment) -> BTreeMap<AppId, Edit> {
    let mut edits = BTreeMap::new();
    for (id, original) in deployment.originals.iter() {
        let current = state.apps.get(id).map(|record| &record.app);
        let is_scaled = state.apps.get(id).and_then(|record| record.rollout.as_ref()).is_some_and(|rollout| rollout.is_scaled);
        let scaled = current.filter(|app| is_scaled && app.last_config_change_at == deployment.version);
        if scaled.is_none() && current.is_some_and(|app| app.version != deployment.version) {
            continue;
        }
        match (original, current) {
            (Some(original), Some(current)) if is_restart(original, current) => {
                edits.insert(id.clone(), Edit::UndoRestart(original.last_config_change_at));
            }
            (Some(original), _) => {
                let instances = scaled.unwrap_or(original).instances;
                edits.insert(id.clone(), Edit::Put(Box::new(App { instances, ..original.clone() })));
            }
            (None, Some(_)) => {
                edits.insert(id.clone(), Edit::Remove);
            }
            (None, None) => {}
        }
    }
    edits
}

/// Before [`Feature::OptionalUsers`], an optional user means what it does for the other masters of such a cluster: those of version 12
/// drop it unless the app has one already, and older ones require it.
fn limit_user(state: &ClusterState, app: &mut App, current: Option<&App>) {
    if app.options.is_user_optional && !state.has(Feature::OptionalUsers) {
        app.options.is_user_optional = false;
        if state.has(Feature::DroppedUsers) && current.and_then(App::docker_user).is_none() {
            app.user = None;
        }
    }
}

/// Whether a deployment waits for nothing but the settling time of instances. In Marathon it would be over.
fn can_complete(state: &ClusterState, deployment: &Deployment) -> bool {
    let apps = || deployment.remaining_actions().map(|action| &action.app);
    state.has(Feature::EarlyCompletion)
        && apps().any(|id| state.instance_count_of_app(id) > 0)
        && apps().all(|id| state.apps.get(id).is_some_and(|record| only_settles(state, record)))
}

/// Whether all new instances of an app run and pass their checks. Old ones may still run until the settling time is over.
fn only_settles(state: &ClusterState, record: &AppRecord) -> bool {
    let app = &record.app;
    let works = |instance: Instance<'_>| instance.is_running() && instance.passes_checks();
    let reachable = || state.instances_of_app(&app.id).filter(|instance| instance.unreachable_since().is_none());
    let new = || reachable().filter(|&instance| is_current(app, instance));
    if record.held().is_some() || reachable().any(Instance::is_being_killed) {
        false
    } else if app.every_node {
        is_deployed(state, app, &|_, instance| works(instance))
    } else {
        new().count() == record.wanted() as usize && new().all(works)
    }
}

fn is_restart(from: &App, to: &App) -> bool {
    from.last_config_change_at != to.last_config_change_at && from.same_config(to)
}

/// The new definition with its version information, or `None` if nothing changes.
#[expect(clippy::option_option, reason = "the inner one is the new definition, as in the command")]
fn changed(requested: App, current: Option<&App>, version: Timestamp) -> Option<Option<App>> {
    let mut app = App { version, last_scaling_at: version, last_config_change_at: version, ..requested };
    if let Some(current) = current.filter(|current| current.same_config(&app)) {
        if current.instances == app.instances {
            return None;
        }
        app.last_config_change_at = current.last_config_change_at;
    }
    Some(Some(app))
}

/// Assigns service ports.
struct ServicePorts<'a> {
    state: &'a ClusterState,
    /// Ports that the request contains by number, so that none of them is assigned to another app of the request.
    requested: BTreeSet<u16>,
    /// Whether each port is free, and the range that is still to be searched. Computed when the first port is needed, because
    /// most changes need none.
    free: Option<(Vec<bool>, RangeInclusive<u16>)>,
}

impl<'a> ServicePorts<'a> {
    fn new(state: &'a ClusterState, edits: &BTreeMap<AppId, Edit>) -> Self {
        let apps = edits.values().filter_map(|edit| if let Edit::Put(app) = edit { Some(app.as_ref()) } else { None });
        Self { state, requested: apps.flat_map(ports_of).collect(), free: None }
    }

    /// Replaces each port 0: by the service port that the same port has now, else by the lowest free one.
    fn assign(&mut self, mut app: App, current: Option<&App>) -> Result<App, ChangeError> {
        let mut own: BTreeSet<u16> = app.ports.iter().map(|port| port.port).filter(|port| *port != 0).collect();
        let kept = current.map(|current| kept_service_ports(current, &app)).unwrap_or_default();
        for index in 0..app.ports.len() {
            if app.ports[index].port != 0 {
                continue;
            }
            let before = kept.get(index).copied().flatten();
            let port = match before.filter(|port| *port != 0 && !own.contains(port)) {
                Some(port) => port,
                None => self.next().ok_or_else(|| ChangeError::NoServicePort(app.id.clone()))?,
            };
            own.insert(port);
            app.ports[index].port = port;
        }
        Ok(app)
    }

    fn next(&mut self) -> Option<u16> {
        let (is_free, rest) = self.free.get_or_insert_with(|| {
            let mut is_free = vec![true; usize::from(u16::MAX) + 1];
            let apps = self.state.apps.values().map(|record| &record.app);
            apps.flat_map(ports_of).chain(self.requested.iter().copied()).for_each(|port| is_free[usize::from(port)] = false);
            (is_free, SERVICE_PORTS)
        });
        rest.find(|port| is_free[usize::from(*port)])
    }
}

/// The service ports of an app, and the ports on which edges listen for it.
fn ports_of(app: &App) -> impl Iterator<Item = u16> {
    app.ports.iter().map(|port| port.port).chain(labels::ports_named(&app.labels))
}

/// Checks that no path is both an app and a group.
fn check_paths(apps: &Overlay<'_>) -> Result<(), ChangeError> {
    for (id, to) in apps.after {
        if to.is_none() || apps.state.apps.contains_key(id) {
            continue;
        }
        if let Some(below) = apps.below(id.as_str()).next() {
            return Err(ChangeError::AppAndGroup { app: id.clone(), taken: id.clone(), below: below.id.clone() });
        }
        if apps.state.groups_within(id.as_str()).next().is_some() {
            return Err(ChangeError::EmptyGroup(id.clone()));
        }
        let mut group = id.group();
        while group != group.parent() {
            if let Some(above) = apps.get(group.as_str()) {
                return Err(ChangeError::AppAndGroup { app: id.clone(), taken: above.id.clone(), below: id.clone() });
            }
            group = group.parent();
        }
    }
    Ok(())
}

/// The steps: all removals, then all new apps, then one step for each layer of dependencies. `remaining` contains unfinished
/// actions for apps that do not change.
fn steps(apps: &Overlay<'_>, remaining: &BTreeMap<&AppId, ActionKind>) -> Result<Vec<Vec<Action>>, ChangeError> {
    let changed = apps.after.iter().filter(|(_, to)| to.is_some()).map(|(id, _)| id);
    let layers = layers(apps, changed.chain(remaining.keys().copied()))?;
    let action = |kind, app: &AppId| Action { kind, app: app.clone() };
    let mut stops = Vec::new();
    let mut starts = Vec::new();
    let mut by_layer: BTreeMap<usize, Vec<Action>> = BTreeMap::new();
    for (id, to) in apps.after {
        let Some(to) = to else {
            stops.push(action(ActionKind::StopApplication, id));
            continue;
        };
        let kind = match apps.state.apps.get(id).map(|record| &record.app) {
            None => {
                starts.push(action(ActionKind::StartApplication, id));
                ActionKind::ScaleApplication
            }
            Some(from) if from.last_config_change_at != to.last_config_change_at && to.instances > 0 => {
                ActionKind::RestartApplication
            }
            Some(_) => ActionKind::ScaleApplication,
        };
        by_layer.entry(layers.get(id.as_str()).copied().unwrap_or(0)).or_default().push(action(kind, id));
    }
    for (id, kind) in remaining {
        match kind {
            ActionKind::StopApplication => stops.push(action(*kind, id)),
            _ => by_layer.entry(layers.get(id.as_str()).copied().unwrap_or(0)).or_default().push(action(*kind, id)),
        }
    }
    let steps = [stops, starts].into_iter().chain(by_layer.into_values());
    Ok(steps.filter(|step| !step.is_empty()).collect_vec())
}

/// These steps, with only the actions of some apps.
fn only_of(mut steps: Vec<Vec<Action>>, has_steps: impl Fn(&AppId) -> bool) -> Steps {
    steps.iter_mut().for_each(|step| step.retain(|action| has_steps(&action.app)));
    steps.retain(|step| !step.is_empty());
    steps.into()
}

/// The layers of these apps and of their dependencies.
fn layers<'a>(apps: &Overlay<'a>, ids: impl Iterator<Item = &'a AppId>) -> Result<BTreeMap<&'a str, usize>, ChangeError> {
    Ok(Graph::of(apps, ids).map_err(|id| ChangeError::Cycle(id.clone()))?.layers())
}
