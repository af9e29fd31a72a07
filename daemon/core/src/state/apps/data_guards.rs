//! Which rollouts [keep data](crate::model::volumes::kept_data), which volumes that covers, and whether the data may still return by itself.

use crate::model::apps::app::App;
use crate::model::apps::rollout::{RolloutPhase, RolloutPolicy, SeatUse};
use crate::model::cluster::ability::Ability;
use crate::model::cluster::feature::Feature;
use crate::model::ids::AppId;
use crate::model::tasks::task::{Reason, Task, TaskSpec, TaskState, TaskStatus, Workload};
use crate::model::tasks::task_options::OneOffKind;
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::kept_data::{DEADLINE_DEFAULT, DataGuard, GuardStage, OFF, PERIOD_DEFAULT};
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::state::{AppChange, AppRecord, ClusterState, Rejection};
use itertools::Itertools;

impl App {
    /// Whether its volumes exist once. The old data of one of several instances could break their own replication.
    pub fn has_data_once(&self) -> bool {
        let is_shared = || self.options.volumes.iter().all(|request| request.is_shared || !request.is_own());
        !self.every_node && (self.instances <= 1 || is_shared())
    }

    /// Whether a version that fails is rolled back with its data, although the definition has no `rollout`.
    pub(crate) fn heals_by_default(&self, guard: &DataGuard) -> bool {
        guard.is_default && crate::is_default(&self.rollout)
    }
}

impl AppRecord {
    /// What its rollout does for its data.
    pub fn guard(&self) -> Option<&DataGuard> {
        self.rollout.as_ref()?.guard.as_deref()
    }

    /// The policy that its rollout follows now.
    pub fn policy(&self) -> RolloutPolicy {
        let is_recovered = self.rollout.as_ref().is_some_and(|rollout| rollout.is_recovered);
        let own = RolloutPolicy { rollback: self.app.rollout.rollback && !is_recovered, ..self.app.rollout };
        let Some(guard) = self.guard().filter(|guard| guard.stops) else { return own };
        if !guard.is_default {
            // The old code would get data that it may not understand.
            return RolloutPolicy { rollback: own.rollback && guard.may_return, ..own };
        }
        let heals = self.app.heals_by_default(guard) && guard.is_on_trial() && (self.failures.count > 0 || guard.is_ending());
        if heals { RolloutPolicy { deadline: Some(DEADLINE_DEFAULT), rollback: true, ..own } } else { own }
    }

    /// Whether its instance is stopped, so that its data can return.
    pub fn is_ending_trial(&self) -> bool {
        self.guard().is_some_and(DataGuard::is_ending)
            && self.rollout.as_ref().is_some_and(|it| it.phase != RolloutPhase::Failed)
    }
}

impl ClusterState {
    /// The guard of the rollout that a change starts. To be called while the state has the record before.
    pub fn guard_for(&self, change: &AppChange) -> Option<DataGuard> {
        let (app, before) = (change.to.as_ref()?, self.apps.get(&change.id)?);
        // A rollback must not wait for a copy, or fail for lack of space.
        let (period, is_default) = self.period_of(app).filter(|_| !change.notifies_rollback)?;
        let stops = app.before_deploy.is_none();
        let earlier = before.guard().filter(|guard| guard.stops == stops);
        let continued = |guard: &DataGuard| DataGuard { period, is_default, ..guard.clone() };
        let due = |version, may_return| DataGuard {
            period,
            is_default,
            stops,
            version,
            may_return,
            set: None,
            stage: GuardStage::Due,
        };
        let healthy = match before.rollout {
            Some(_) => before.healthy_version(),
            None => Some(&before.app).filter(|app| app.instances > 0),
        };
        if !stops {
            let prepared = || before.versions.values().rev().find(|app| !before.unprepared.contains(&app.version));
            return match self.before_deploy_of(change) {
                Some(_) => Some(due(healthy.or_else(prepared)?.version, false)),
                None => earlier.map(continued),
            };
        }
        if healthy.is_some_and(|healthy| self.has_program_of(healthy, app)) {
            return None;
        }
        let is_single = app.instances == 1 && !app.every_node;
        // A repair of a version that has never been ready needs the copy from before that version.
        if let Some(guard) =
            earlier.filter(|it| it.is_on_trial() || (it.set.is_some() && self.has_program_of(&before.app, app)))
        {
            return Some(DataGuard {
                may_return: guard.may_return && is_single,
                stage: GuardStage::Copied,
                ..continued(guard)
            });
        }
        let launched = self.own_data(app).filter_map(|volume| volume.version).max();
        let last = launched.and_then(|version| before.versions.range(version..).next()).map(|(_, app)| app);
        let last = last.or(healthy).unwrap_or(&before.app);
        let healthy = healthy.filter(|healthy| self.has_program_of(last, &self.with_secrets(healthy)));
        (is_single && !self.has_program_of(last, app)).then(|| due(healthy.unwrap_or(last).version, healthy.is_some()))
    }

    /// The volumes with data that a copy for this definition has.
    pub fn covered_volumes<'a>(&'a self, app: &'a App) -> Vec<&'a Volume> {
        let others = self.migrated_dependencies(app).filter(|other| other.has_data_once());
        let apps = [app].into_iter().filter(|app| app.has_data_once()).chain(others);
        apps.flat_map(|app| self.own_data(app)).collect_vec()
    }

    /// The apps whose data the `beforeDeploy` of an app is taken to migrate: its direct dependencies.
    pub fn migrated_dependencies<'a>(&'a self, app: &'a App) -> impl Iterator<Item = &'a App> {
        let paths = self.dependencies_of(app).filter(|_| app.before_deploy.is_some());
        let records = paths.flat_map(|path| self.apps.get(path).into_iter().chain(self.apps_below(path)));
        records.map(|record| &record.app).filter(|other| other.id != app.id).unique_by(|other| other.id.as_str())
    }

    /// Whether the new version of an app must not start before its data is copied.
    pub fn awaits_copy(&self, record: &AppRecord) -> bool {
        let Some(guard) = record.guard().filter(|guard| guard.set.is_none()) else { return false };
        let is_queued = || record.preparation().is_some_and(|one| one.command().is_some());
        (guard.stops || is_queued())
            && !self.covered_volumes(&record.app).is_empty()
            && (!guard.is_default || self.has_cheap_copies(&record.app))
    }

    /// Whether it is the instance that waits, and not the `beforeDeploy`.
    pub fn instance_awaits_copy(&self, record: &AppRecord) -> bool {
        record.guard().is_some_and(|guard| guard.stops) && self.awaits_copy(record)
    }

    /// Whether the old instance of an app would be stopped now, but for the copy.
    pub fn stops_for_copy(&self, record: &AppRecord) -> bool {
        let id = &record.app.id;
        self.instance_awaits_copy(record) && record.held().is_none() && !self.deployments_of(id).any(|it| it.is_waiting(id))
    }

    /// The versions of an app that copies belong to. They are not removed.
    pub(in crate::state) fn versions_with_data(&self, record: &AppRecord) -> Vec<Timestamp> {
        let kept = self.copies.kept.values().filter(|kept| kept.app == record.app.id);
        kept.map(|kept| kept.version).chain(record.guard().map(|guard| guard.version)).collect_vec()
    }

    /// Rejects a launch that was planned before its copy became due.
    pub(in crate::state) fn check_guard(&self, spec: &TaskSpec) -> Result<(), Rejection> {
        match self.guarded_by(spec).filter(|record| self.awaits_copy(record)) {
            Some(record) => Err(Rejection::Stale(format!("app {}", record.app.id))),
            None => Ok(()),
        }
    }

    /// Must be called when a task is launched.
    pub(in crate::state) fn record_launch_for_guards(&mut self, task: &Task) {
        let own = self.guarded_by(&task.spec).map(|record| record.app.id.clone());
        // There was nothing to copy, and a later copy would have what the new version has written.
        if let Some(id) = own.as_ref().filter(|id| self.apps[*id].guard().is_some_and(|guard| guard.set.is_none())) {
            self.set_guard(id, None);
        }
        let written = task.spec.options.volumes.iter().filter(|mount| mount.may_write());
        let owners = written.filter_map(|mount| match &self.volumes.get(mount.id()?)?.owner {
            VolumeOwner::App(id) if Some(id) != own.as_ref() => Some(id.clone()),
            _ => None,
        });
        owners.collect_vec().iter().for_each(|id| self.forbid_return(id));
    }

    /// Must be called before a new status of a task is recorded.
    pub(in crate::state) fn record_readiness(&mut self, status: &TaskStatus) {
        let Some(task) = self.tasks.get(&status.task) else { return };
        if let Some(id) = task.spec.instance_of().filter(|_| may_have_served(task, status)).cloned() {
            self.forbid_return(&id);
        }
    }

    pub(in crate::state) fn forbid_return(&mut self, id: &AppId) {
        if let Some(guard) = self.apps.get(id).and_then(AppRecord::guard).filter(|guard| guard.is_on_trial()).cloned() {
            self.set_guard(id, Some(DataGuard { may_return: false, stage: GuardStage::Copied, ..guard }));
        }
    }

    /// After a recovery, each new version may have served and migrated its data, even one whose copy is still due here.
    pub(in crate::state) fn forbid_all_returns(&mut self) {
        let records = self.apps.values().filter(|record| record.rollout.is_some() && self.has(Feature::KeptData));
        for (id, seats) in records.map(|record| (record.app.id.clone(), self.seats_with_data(record))).collect_vec() {
            let Some(rollout) = self.apps.get_mut(&id).and_then(|record| record.rollout.as_mut()) else { continue };
            if let Some(guard) = &mut rollout.guard {
                guard.may_return = false;
                if guard.is_ending() {
                    guard.stage = GuardStage::Copied;
                }
            }
            if rollout.phase != RolloutPhase::Failed && !rollout.is_rollback {
                rollout.launched.clear();
                rollout.is_recovered = true;
                for seat in seats {
                    rollout.seats.insert(seat, SeatUse::Updated);
                }
            }
        }
    }

    pub(in crate::state) fn set_guard(&mut self, id: &AppId, guard: Option<DataGuard>) {
        if let Some(rollout) = self.apps.get_mut(id).and_then(|record| record.rollout.as_mut()) {
            rollout.guard = guard.map(Box::new);
        }
    }

    /// The app whose copy must precede this task.
    fn guarded_by(&self, spec: &TaskSpec) -> Option<&AppRecord> {
        let Workload::App { app, version } = &spec.workload else { return None };
        let record = self.apps.get(app).filter(|record| record.app.version == *version)?;
        let first = (!record.guard()?.stops).then_some(OneOffKind::BeforeDeploy);
        (spec.options.one_off == first).then_some(record)
    }

    /// How long copies for a definition stay, and whether that is the default.
    fn period_of(&self, app: &App) -> Option<(Millis, bool)> {
        match app.rollout.keep_data {
            _ if !self.has(Feature::KeptData) => None,
            Some(period) => (period != OFF).then_some((period, false)),
            None => {
                let is_system = app.before_deploy.is_none() && app.template().system().is_some();
                (is_system && self.has_cheap_copies(app)).then_some((PERIOD_DEFAULT, true))
            }
        }
    }

    fn has_cheap_copies(&self, app: &App) -> bool {
        let mut agents = self.own_data(app).map(|volume| self.agents.get(&volume.agent));
        agents.all(|agent| agent.is_some_and(|agent| agent.info.has_reflinks() && agent.info.can(Ability::LocalCopies)))
    }

    /// The volumes of the first instance that a definition names, and that a task has had.
    fn own_data<'a>(&'a self, app: &'a App) -> impl Iterator<Item = &'a Volume> {
        let volumes = self.volumes_of_instance(&VolumeOwner::App(app.id.clone()), 0);
        volumes.filter(|volume| !volume.is_new && app.options.volumes.iter().any(|request| request.names(volume)))
    }

    fn with_secrets(&self, app: &App) -> App {
        let mut app = app.clone();
        self.fill_in_secrets(&mut app.options);
        app
    }
}

/// Whether an instance has been ready, or a status leaves that open. The agent remembers it for the statuses that the masters have missed.
/// But an agent that was out of contact may have been down too, and then it has checked nothing. After a loss of power, nothing has run.
fn may_have_served(task: &Task, status: &TaskStatus) -> bool {
    let was_unobserved = task.unreachable_since.is_some() && !task.is_shut_down() && status.reason != Reason::Reboot;
    status.shows_readiness(&task.spec)
        || status.state == TaskState::Lost
        || (was_unobserved && (status.invocation.is_some() || status.restarts.is_some()))
}
