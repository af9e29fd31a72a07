//! Records the [one-off tasks](crate::model::apps::one_off) of apps, and which versions wait for their `beforeDeploy`.

use crate::model::apps::app::App;
use crate::model::apps::one_off::{ONE_OFFS_MAX, OneOff, OneOffCommand, OneOffKind, OneOffState};
use crate::model::apps::rollout::RolloutPhase;
use crate::model::cluster::feature::Feature;
use crate::model::event::EventKind;
use crate::model::ids::{AgentId, AppId, TaskId};
use crate::model::tasks::task::{Task, TaskState, Workload};
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::state::{AppChange, AppRecord, ClusterState, EventSink, Rejection};
use itertools::Itertools;

impl AppRecord {
    /// Whether instances may wait for a prefetch. With `everyNode`, old ones can outlive the rollout.
    pub(crate) fn may_prefetch(&self) -> bool {
        self.rollout.is_some() || self.app.every_node
    }

    /// The one-off task with this id, as long as it is kept.
    pub fn one_off(&self, task: &TaskId) -> Option<&OneOff> {
        self.one_offs.iter().find(|one| one.task == *task)
    }

    /// The `beforeDeploy` that the current version waits for. It may have failed.
    pub fn preparation(&self) -> Option<&OneOff> {
        self.unprepared.contains(&self.app.version).then(|| self.last_before_deploy())?
    }

    /// Whether a one-off task is queued, and may be launched. A `beforeDeploy` waits for earlier steps of its deployment, and for that
    /// of an earlier version.
    pub fn may_launch(&self, one: &OneOff) -> bool {
        let is_due = || {
            let rollout = self.rollout.as_ref();
            rollout.is_some_and(|rollout| !rollout.waits && rollout.paused.is_none() && rollout.phase != RolloutPhase::Failed)
                && !self.one_offs.iter().any(|other| other.kind == OneOffKind::BeforeDeploy && other.has_task())
        };
        one.command().is_some() && (one.kind == OneOffKind::Requested || is_due())
    }

    pub(in crate::state) fn last_before_deploy(&self) -> Option<&OneOff> {
        self.one_offs.iter().rfind(|one| one.kind == OneOffKind::BeforeDeploy)
    }

    /// Whether the `beforeDeploy` of `app` has yet to succeed. A rollback only runs one that never has: the data has usually been
    /// migrated beyond what the earlier version knows.
    fn needs_preparation(&self, state: &ClusterState, app: &App, is_rollback: bool) -> bool {
        let is_prepared = |other: &App| !self.unprepared.contains(&other.version);
        if self.is_rerun_due {
            return true;
        }
        // A restart repeats a command that is all that its app runs. Undoing the restart does not.
        if state.has(Feature::RepeatedCommands)
            && app.last_config_change_at != self.app.last_config_change_at
            && self.has_never_had_instances()
            && app.instances == 0
            && app.same_config(&self.app)
        {
            return !self
                .versions
                .values()
                .any(|other| other.last_config_change_at == app.last_config_change_at && is_prepared(other));
        }
        if is_rollback {
            let same = || self.versions.values().filter(|other| app.prepares_like(other));
            return same().next().is_some() && !same().any(is_prepared);
        }
        ![&self.app].into_iter().chain(self.healthy_version()).any(|other| is_prepared(other) && app.prepares_like(other))
    }

    fn has_never_had_instances(&self) -> bool {
        self.versions.values().all(|app| app.instances == 0 && !app.every_node)
    }

    /// Whether the `beforeDeploy` that is queued or runs also counts for `app`.
    fn is_preparing(&self, app: &App) -> bool {
        self.preparation().is_some() && !self.has_failed_rollout() && app.prepares_like(&self.app)
    }

    /// Sets the state of a one-off task, and removes the oldest of those that have ended.
    fn set_one_off(&mut self, task: &TaskId, state: OneOffState) {
        if let Some(one) = self.one_offs.iter_mut().find(|one| one.task == *task) {
            one.state = state;
        }
        let last = self.last_before_deploy().map(|one| one.task.clone());
        let is_removable = |one: &OneOff| one.has_ended() && one.task != *task && Some(&one.task) != last.as_ref();
        if self.one_offs.iter().filter(|one| one.has_ended()).count() > ONE_OFFS_MAX
            && let Some(oldest) = self.one_offs.iter().position(is_removable)
        {
            self.one_offs.remove(oldest);
        }
    }
}

impl ClusterState {
    /// The definition of a queued one-off task, from the current one of its app.
    pub fn definition_of_one_off(&self, id: &AppId, task: &TaskId) -> Option<(App, &OneOffCommand)> {
        let record = self.apps.get(id)?;
        let one = record.one_off(task)?;
        let command = one.command()?;
        Some((self.define_one_off(&record.app, one.kind, command), command))
    }

    /// The definition of the `beforeDeploy` that a change would queue.
    pub fn before_deploy_of(&self, change: &AppChange) -> Option<App> {
        let app = change.to.as_ref()?;
        let command = app.before_deploy.as_ref()?;
        let is_due =
            |before: &AppRecord| before.needs_preparation(self, app, change.notifies_rollback) && !before.is_preparing(app);
        self.apps.get(&app.id).is_none_or(is_due).then(|| self.define_one_off(app, OneOffKind::BeforeDeploy, command))
    }

    /// The task that fetches something for the current version of an app on a node.
    pub fn prefetch_on(&self, agent: &AgentId, app: &App) -> Option<&Task> {
        let workload = Workload::App { app: app.id.clone(), version: app.version };
        self.tasks_of_agent(agent).find(|task| task.spec.prefetched().is_some() && task.spec.workload == workload)
    }

    /// The tasks that fetch something for the rollout of an app.
    pub fn prefetches_of<'a>(&'a self, id: &'a AppId) -> impl Iterator<Item = &'a Task> {
        self.tasks_of_rollout(id, OneOffKind::Prefetch)
    }

    /// The `beforeDeploy` of a deleted app with the same id, until it has terminated.
    pub fn former_before_deploy<'a>(&'a self, record: &'a AppRecord) -> Option<&'a Task> {
        self.tasks_of_rollout(&record.app.id, OneOffKind::BeforeDeploy).find(|task| record.one_off(&task.id).is_none())
    }

    /// Must be called when a task is launched. What a node has prefetched counts until its last old instance is replaced.
    pub(in crate::state) fn use_prefetches(&mut self, task: &Task) {
        let Some(record) = task.spec.instance_of().and_then(|id| self.apps.get(id)) else { return };
        let is_new = |task: &Task| task.app_version() >= Some(record.app.last_config_change_at);
        if !record.prefetched.is_empty()
            && is_new(task)
            && self.instances_on(&task.agent, &record.app.id).iter().all(|it| is_new(it.task()))
            && let Some(record) = self.apps.get_mut(task.spec.workload.name())
        {
            record.prefetched.retain(|(agent, _)| *agent != task.agent);
        }
    }

    fn tasks_of_rollout<'a>(&'a self, id: &'a AppId, kind: OneOffKind) -> impl Iterator<Item = &'a Task> {
        let may_have =
            |record: &AppRecord| if kind == OneOffKind::Prefetch { record.may_prefetch() } else { record.rollout.is_some() };
        let may_have = self.apps.get(id).is_some_and(may_have);
        let prefix = TaskId::of_app(id, "");
        let tasks = self.tasks.range::<TaskId>(prefix.clone()..).map(|(_, task)| task);
        let similar = tasks.take_while(move |task| may_have && task.id.as_str().starts_with(prefix.as_str()));
        similar.filter(move |task| task.spec.options.one_off == Some(kind) && task.spec.workload.name() == id.as_str())
    }

    fn define_one_off(&self, app: &App, kind: OneOffKind, command: &OneOffCommand) -> App {
        let owner = VolumeOwner::App(app.id.clone());
        app.for_one_off(kind, &command.program, &|name| self.volume_of(&owner, 0, name).is_some_and(|volume| !volume.is_new))
    }

    /// Queues the `beforeDeploy` of a record with a new definition, if it needs one. To be called while the state has the record before.
    pub(in crate::state) fn queue_before_deploy(&self, record: &mut AppRecord, change: &AppChange) {
        let (app, before) = (&record.app, self.apps.get(&change.id));
        record.unprepared.retain(|version| record.versions.contains_key(version));
        let Some(command) = &app.before_deploy else { return };
        if before.is_some_and(|before| !before.needs_preparation(self, app, change.notifies_rollback)) {
            return;
        }
        record.unprepared.push(app.version);
        if !record.has_failed_rollout() && !before.is_some_and(|before| before.is_preparing(app)) {
            // Clients show the first eight characters, so these are the ones that differ most.
            let unique = format!("{:08x}-{:x}-before-deploy", app.version.0 & 0xffff_ffff, app.version.0 >> 32);
            record.one_offs.push(OneOff {
                task: TaskId::of_app(&app.id, &unique),
                kind: OneOffKind::BeforeDeploy,
                queued_at: app.version,
                state: OneOffState::Queued(OneOffCommand::clone(command)),
            });
        }
    }

    /// Cancels each `beforeDeploy` that no version waits for any more, unless its command runs: half a migration is worse than a
    /// whole one. Must be called when an app has a new definition, and when its rollout has failed.
    pub(in crate::state) fn cancel_before_deploys(&mut self, id: &AppId, events: &mut EventSink) {
        let Some(record) = self.apps.get(id) else { return };
        let needed = record.preparation().filter(|_| !record.has_failed_rollout());
        let is_cancelled = |one: &&OneOff| {
            one.kind == OneOffKind::BeforeDeploy
                && Some(*one) != needed
                && !one.has_ended()
                && one.state != OneOffState::Running
        };
        let cancelled: Vec<TaskId> = record.one_offs.iter().filter(is_cancelled).map(|one| one.task.clone()).collect_vec();
        for task in cancelled {
            // It may have a kill request already.
            _ = self.cancel_one_off(id, &task, "its version is no longer rolled out", events);
        }
    }

    /// Must be called before a volume is deleted. What the apps that only run a command have written there is then lost.
    /// After a restore or an import no command runs again, because it could overwrite the data that an operator has just brought back.
    pub(in crate::state) fn request_reruns(&mut self, volume: &Volume) {
        let writes = |app: &App| {
            let user = VolumeOwner::App(app.id.clone());
            app.options.volumes.iter().filter(|request| !request.is_read_only).any(|request| {
                (volume.owner == user && request.names(volume))
                    || self.borrowed_volume(&user, request).is_some_and(|found| found.id == volume.id)
            })
        };
        let has_run = |record: &&AppRecord| {
            record.app.before_deploy.is_some() && record.preparation().is_none() && record.has_never_had_instances()
        };
        let due = self.apps.values().filter(|record| self.has(Feature::Reruns) && has_run(record) && writes(&record.app));
        for id in due.map(|record| record.app.id.clone()).collect_vec() {
            self.apps.get_mut(&id).into_iter().for_each(|record| record.is_rerun_due = true);
        }
    }

    /// Must be called before an app gets another version, or is removed.
    pub(in crate::state) fn kill_prefetches(&mut self, id: &AppId, events: &mut EventSink) {
        for task in self.prefetches_of(id).map(|task| task.id.clone()).collect_vec() {
            // It may have a kill request already.
            _ = self.kill_task(&task, "its version is no longer rolled out", events.at, events);
        }
    }

    /// Must be called with the record of an app that was removed.
    pub(in crate::state) fn kill_one_offs(&mut self, record: &AppRecord, events: &mut EventSink) {
        for one in record.one_offs.iter().filter(|one| one.has_task()) {
            // It may have a kill request already.
            _ = self.kill_task(&one.task, "its app was deleted", events.at, events);
        }
    }

    pub(in crate::state) fn queue_one_off(
        &mut self,
        id: &AppId,
        task: &TaskId,
        command: &OneOffCommand,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let record = self.apps.get(id).ok_or_else(|| Rejection::NotFound(format!("app {id}")))?;
        if record.one_off(task).is_some() || self.tasks.contains_key(task) {
            return Err(Rejection::Exists(format!("task {task}")));
        }
        if record.one_offs.iter().filter(|one| one.kind == OneOffKind::Requested && !one.has_ended()).count() >= ONE_OFFS_MAX {
            return Err(Rejection::LimitReached(format!("{id} has {ONE_OFFS_MAX} one-off tasks, the most it takes; kill one")));
        }
        let state = OneOffState::Queued(command.clone());
        let one = OneOff { task: task.clone(), kind: OneOffKind::Requested, queued_at: events.at, state };
        self.apps.get_mut(id).into_iter().for_each(|record| record.one_offs.push(one.clone()));
        events.push(EventKind::OneOffQueued { app: id.clone(), task: task.clone(), program: command.program.clone() });
        Ok(())
    }

    pub(in crate::state) fn cancel_one_off(
        &mut self,
        id: &AppId,
        task: &TaskId,
        why: &str,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let one = self.apps.get(id).and_then(|record| record.one_off(task));
        if one.ok_or_else(|| Rejection::NotFound(format!("task {task}")))?.command().is_none() {
            return self.kill_task(task, why, events.at, events);
        }
        let ended = OneOffState::Ended { state: TaskState::Dropped, exit: None, message: why.to_owned() };
        self.apps.get_mut(id).into_iter().for_each(|record| record.set_one_off(task, ended.clone()));
        Ok(())
    }

    /// Must be called when a task was launched, runs, or has terminated.
    pub(in crate::state) fn record_one_off(&mut self, task: &Task, events: &EventSink) {
        let (Workload::App { app, version }, Some(_)) = (&task.spec.workload, task.spec.options.one_off) else { return };
        let Some(record) = self.apps.get_mut(app) else { return };
        if let Some(what) = task.spec.prefetched() {
            if record.may_prefetch() && task.state == TaskState::Finished && *version == record.app.version {
                record.prefetched.insert((task.agent.clone(), what.to_owned()));
            }
            return;
        }
        let state = match task.state {
            TaskState::Staging | TaskState::Starting => OneOffState::Launched,
            state if state.is_terminal() => {
                let reason = task.kill.as_ref().map_or(&task.message, |kill| &kill.why);
                // A command that exits with 0 on SIGTERM has not done its work.
                let state = if task.kill.is_some() { TaskState::Killed } else { state };
                OneOffState::Ended { state, exit: task.exit, message: reason.clone() }
            }
            _ => OneOffState::Running,
        };
        if task.state.is_terminal() && task.spec.options.one_off == Some(OneOffKind::BeforeDeploy) {
            record.restart_deadline(events.at);
        }
        let has_succeeded = matches!(state, OneOffState::Ended { state: TaskState::Finished, .. });
        if has_succeeded && let Some(since) = record.preparation().filter(|one| one.task == task.id).map(|one| one.queued_at) {
            record.unprepared.retain(|version| *version < since);
        }
        record.set_one_off(&task.id, state);
        if has_succeeded && task.spec.options.one_off == Some(OneOffKind::BeforeDeploy) {
            self.request_rounds_after_migration(app);
        }
    }
}
