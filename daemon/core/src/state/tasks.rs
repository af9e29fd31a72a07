//! Commands about tasks.

pub(super) mod consumption;
pub(super) mod content_counts;
pub(super) mod contents;

use super::{ClusterState, EventSink, Rejection};
use crate::model::apps::app::UnreachableStrategy;
use crate::model::apps::end::{End, EndKind};
use crate::model::apps::one_off::OneOffKind;
use crate::model::cluster::agent::{Agent, Reachability};
use crate::model::cluster::feature::Feature;
use crate::model::cluster::notice::Cause;
use crate::model::event::EventKind;
use crate::model::frameworks::framework::Launch;
use crate::model::frameworks::quota::unreserved_part;
use crate::model::frameworks::reservation::VolumeKey;
use crate::model::ids::{AgentId, TaskId};
use crate::model::jobs::job::{Attempt, RunState};
use crate::model::json::json_bytes;
use crate::model::tasks::health::{Health, Verdict};
use crate::model::tasks::task::{KillRequest, Reason, Task, TaskFailure, TaskGroup, TaskState, TaskStatus, Workload};
use crate::model::time::Timestamp;
use crate::model::volumes::volume_transfer::MOVE_VARIABLE;
use std::sync::Arc;

impl ClusterState {
    pub(super) fn launch_task(
        &mut self,
        launch: &Launch,
        group: Option<&TaskGroup>,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        if self.tasks.contains_key(&launch.task) {
            return Err(Rejection::Exists(format!("task {}", launch.task)));
        }
        let agent = self.agents.get(&launch.agent).ok_or_else(|| Rejection::NotFound(format!("agent {}", launch.agent)))?;
        if !(agent.is_schedulable() || agent.is_up() && (self.fills_node(launch) || launch.spec.prefetched().is_some())) {
            let why = if agent.is_up() { "cordoned" } else { "unreachable" };
            return Err(Rejection::LimitReached(format!("agent {} is {why}", launch.agent)));
        }
        // A prefetch has no unit and no resources.
        let counts = launch.spec.prefetched().is_none();
        if counts && agent.free_task_count(self.task_count_of_agent(&launch.agent)) == 0 {
            return Err(Rejection::LimitReached(format!("agent {} already has its maximum number of tasks", launch.agent)));
        }
        let free = self.free_on(&launch.agent);
        let fits =
            launch.allocation.scalars.iter().all(|(pool, part)| free.scalars.get(pool).is_some_and(|f| f.contains(part)))
                && launch
                    .allocation
                    .ports
                    .iter()
                    .all(|port| free.ports.values().chain([&free.ports_on_request]).any(|ports| ports.contains(*port)));
        if !fits {
            return Err(Rejection::LimitReached(format!("agent {} no longer has enough free resources", launch.agent)));
        }
        // Otherwise the task would write to a directory that is deleted, because the volume was destroyed and created again.
        let has_volume = |key: &VolumeKey| {
            let reservation = agent.reservations.get(&key.reservation);
            let volume = reservation.and_then(|reservation| reservation.volumes.get(&key.id));
            volume.is_some_and(|volume| volume.created_at == key.created_at)
        };
        if !launch.spec.volumes.iter().all(|mount| has_volume(&mount.volume)) {
            return Err(Rejection::Stale(format!("a volume of agent {}", launch.agent)));
        }
        Self::check_address(agent, launch)?;
        self.check_egress(agent, &launch.spec)?;
        // An old instance that a rollout keeps is replaced with the values that it had.
        let is_old = matches!(&launch.spec.workload, Workload::App { app, version }
            if self.apps.get(app).is_some_and(|record| (record.held().is_some() || record.fallback().is_some()) && record.app.version != *version));
        if !is_old {
            self.check_secrets(&launch.spec.options)?;
        }
        let (host, address) = (agent.info.host.clone(), agent.info.address);
        self.check_needed(launch)?;
        self.check_only_writer(launch)?;
        self.check_volumes(launch)?;
        self.check_guard(&launch.spec)?;
        let app_role = match &launch.spec.workload {
            Workload::App { app, .. } if self.has(Feature::Quotas) => self.role_of_its_own(app),
            _ => None,
        };
        let task = Task {
            id: launch.task.clone(),
            agent: launch.agent.clone(),
            host,
            address,
            spec: launch.spec.clone(),
            allocation: launch.allocation.clone(),
            state: TaskState::Staging,
            reason: Reason::Normal,
            message: String::new(),
            seq: 0,
            staged_at: at,
            started_at: None,
            running_since: None,
            invocation: None,
            kill: None,
            unreachable_since: None,
            exit: None,
            moved_to_version: None,
            restarts: None,
            is_moving: false,
            app_role: app_role.map(Box::new),
            group: group.cloned().map(Box::new),
            health: Health::default(),
        };
        if counts {
            self.check_limit(task.role(), &unreserved_part(&task.allocation.scalars))?;
        }
        if let Workload::Run { run, .. } = &task.spec.workload {
            self.record_run_launch(run);
            let run = self.runs.get_mut(run).expect("checked above");
            run.state = RunState::Active { task: task.id.clone() };
            run.host = Some(task.host.clone());
            run.ended_at = None;
            let run = Box::new(run.clone());
            if run.attempt == 0 {
                self.ping(&run.job, Some(&run), Cause::Started, at);
            }
            events.push(EventKind::RunChanged(run));
        }
        events.push(EventKind::TaskChanged(Box::new(task.clone())));
        if let Some(free) = self.index.free.get_mut(&launch.agent) {
            Arc::make_mut(free).subtract(&launch.allocation);
        }
        self.start_status_updates(&task);
        self.record_one_off(&task, events);
        self.record_launch_for_guards(&task);
        self.record_seat(&task);
        self.use_prefetches(&task);
        self.record_volumes(&task, at);
        self.take_address(&task);
        self.insert_task(task);
        self.raise_generation(&launch.agent);
        Ok(())
    }

    /// Checks that the app needs one more instance, that the run is waiting for this attempt, or that the framework has no such
    /// task. Otherwise two leaders could launch the same instance or attempt. Instances on draining agents do not count, because
    /// they are replaced.
    fn check_needed(&self, launch: &Launch) -> Result<(), Rejection> {
        match &launch.spec.workload {
            // It runs already.
            Workload::App { .. } if launch.spec.is_adopted() && self.copies.unlisted.contains_key(&launch.agent) => {}
            Workload::App { app: id, version } => {
                let record = self.apps.get(id).ok_or_else(|| Rejection::NotFound(format!("app {id}")))?;
                if let Some(kind) = launch.spec.options.one_off {
                    let is_due = match kind {
                        OneOffKind::Prefetch => self.prefetch_on(&launch.agent, &record.app).is_none(),
                        _ => record.one_off(&launch.task).is_some_and(|one| one.kind == kind && record.may_launch(one)),
                    };
                    return if is_due && record.app.version == *version {
                        Ok(())
                    } else {
                        Err(Rejection::Stale(format!("app {id}")))
                    };
                }
                let is_old = self.check_held(record, *version)?;
                if record.app.version != *version && (!is_old || record.is_updated(&launch.spec, &launch.agent, *version)) {
                    return Err(Rejection::Stale(format!("app {id}")));
                }
                if record.app.every_node {
                    return self.check_fills_node(&record.app, launch);
                }
                let since = record.app.last_config_change_at;
                let desired = record.launchable() as usize;
                let is_over = |number| if is_old { record.finished.contains(&number) } else { record.is_over(number) };
                if launch.spec.instance_number().is_some_and(is_over)
                    || (!is_old && self.index.count_since(id, since) >= desired)
                {
                    return Err(Rejection::Stale(format!("app {id}")));
                }
            }
            Workload::Run { job: _, run: id, attempt } => {
                let run = self.runs.get(id).ok_or_else(|| Rejection::NotFound(format!("run {id}")))?;
                if run.attempt != *attempt || !matches!(run.state, RunState::Queued { .. }) {
                    return Err(Rejection::Stale(format!("run {id}")));
                }
                self.check_run_launch(run, &launch.agent)?;
            }
            Workload::Framework { framework, task, .. } => {
                self.check_framework_launch(framework, task, launch)?;
                // Tasks of apps and jobs are counted with their definition.
                self.check_state_size(|_| json_bytes(&launch.spec).cast_signed())?;
            }
        }
        Ok(())
    }

    pub(super) fn kill_task(&mut self, id: &TaskId, why: &str, at: Timestamp, events: &mut EventSink) -> Result<(), Rejection> {
        self.request_kill(id, KillRequest { at, why: why.to_owned(), is_for_health: false, is_for_drain: false }, events)
    }

    pub(super) fn kill_drained(
        &mut self,
        id: &TaskId,
        why: &str,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let task = self.tasks.get(id).ok_or_else(|| Rejection::NotFound(format!("task {id}")))?;
        if self.drain_of(task).is_none() {
            return Err(Rejection::Stale(format!("agent {}", task.agent)));
        }
        self.request_kill(id, KillRequest { at, why: why.to_owned(), is_for_health: false, is_for_drain: true }, events)
    }

    pub(super) fn request_kill(&mut self, id: &TaskId, request: KillRequest, events: &mut EventSink) -> Result<(), Rejection> {
        let task = self.tasks.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("task {id}")))?;
        // A run that is killed for a drain is repeated on another agent, unless it is cancelled in the meantime.
        let cancels_run = task.is_drained() && !request.is_for_drain && matches!(task.spec.workload, Workload::Run { .. });
        if task.kill.is_some() && !cancels_run {
            return Err(Rejection::Stale(format!("task {id}")));
        }
        task.kill = Some(Box::new(request));
        self.index.update_active(task);
        let task = task.clone();
        self.raise_generation(&task.agent);
        self.record_data_node(&task);
        events.push(EventKind::TaskChanged(Box::new(task)));
        Ok(())
    }

    pub(super) fn kill_unhealthy(
        &mut self,
        id: &TaskId,
        why: &str,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let task = self.tasks.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("task {id}")))?;
        if !task.is_running() || task.verdict() != Verdict::Failed {
            return Err(Rejection::Stale(format!("task {id}")));
        }
        task.kill = Some(Box::new(KillRequest { at, why: why.to_owned(), is_for_health: true, is_for_drain: false }));
        self.index.update_active(task);
        let task = task.clone();
        self.raise_generation(&task.agent);
        self.record_unhealthy(&task, events.at);
        self.record_data_node(&task);
        events.push(EventKind::TaskChanged(Box::new(task)));
        Ok(())
    }

    /// Records the task as its app's last failure. Its replacement starts without back-off, unless the instance was never
    /// healthy: then it counts as a failed start.
    fn record_unhealthy(&mut self, task: &Task, at: Timestamp) {
        let (Workload::App { app, .. }, Some(version), Some(kill)) = (&task.spec.workload, task.app_version(), &task.kill)
        else {
            return;
        };
        let Some(record) = self.apps.get_mut(app) else { return };
        record.last_failure = Some(TaskFailure {
            task: task.id.clone(),
            agent: task.agent.clone(),
            host: task.host.clone(),
            state: TaskState::Killed,
            message: kill.why.clone(),
            at,
            version,
        });
        if !task.health.has_passed() && version >= record.app.last_config_change_at {
            let backoff_max = record.app.backoff.max;
            record.failures = record.failures.and_one(at, record.app.backoff.consecutive_within());
            record.failures_by_agent.record(&task.agent, at, backoff_max);
        } else if !task.health.has_passed() {
            record.record_old_failure(at);
        }
    }

    pub(super) fn record_status(
        &mut self,
        agent: &AgentId,
        status: &TaskStatus,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        // Nothing would mark the task again. The rejection closes the session, and the agent repeats the status when it is admitted again.
        let is_unreachable = |agent: &Agent| matches!(agent.reachability, Reachability::Unreachable(_));
        if !status.state.is_terminal() && self.has(Feature::LateStatuses) && self.agents.get(agent).is_some_and(is_unreachable)
        {
            return Err(Rejection::Stale(format!("agent {agent}")));
        }
        let has_task_times = self.has(Feature::TaskTimes);
        self.release_lost_addresses(agent, status, events.at);
        // A status of an unknown task, with an old number or from the wrong agent has no effect. It still counts as applied, so
        // that the agent gets its acknowledgement and stops sending it.
        let Some(task) = self.tasks.get(&status.task).filter(|task| task.agent == *agent) else { return Ok(()) };
        let is_reachable_again = task.state == TaskState::Unreachable && status.seq >= task.seq;
        if status.seq <= task.seq && !is_reachable_again {
            return Ok(());
        }
        if !task.spec.options.volumes.is_empty() {
            self.record_volume_use(&status.task, Some(status));
            self.record_readiness(status);
        }
        let is_restarted = self.record_restarts(status, events.at);
        let Some(task) = self.tasks.get_known_mut(&status.task) else { return Ok(()) };
        // The next status is the terminal one, or that of a restart.
        if status.is_provisional {
            task.seq = status.seq;
            return Ok(());
        }
        let previous_state = task.visible_state();
        // The agent does not know why it kills a task.
        let reason = match status.reason {
            Reason::KillRequested if task.is_drained() => Reason::AgentDraining,
            reason => reason,
        };
        task.seq = status.seq;
        if status.invocation.is_some() {
            task.invocation = status.invocation.as_deref().map(Box::from);
        }
        task.unreachable_since = None;
        if status.state.is_terminal() {
            self.terminate_task(&status.task, status.state, reason, &status.message, Some(status), events);
            return Ok(());
        }
        let has_exited_since = |started_at| task.restarts.as_ref().is_some_and(|restarts| started_at < restarts.at);
        if status.state == TaskState::Running && task.started_at.is_none_or(has_exited_since) {
            task.started_at = Some(status.at);
            task.running_since = (has_task_times && !task.spec.is_adopted()).then_some(events.at);
        }
        let is_same_state = (task.state, task.reason) == (status.state, reason) && !is_restarted;
        // A task that is being killed is not checked any more and keeps its last results.
        let is_checked = matches!(status.state, TaskState::Starting | TaskState::Running);
        let before = is_checked.then(|| std::mem::replace(&mut task.health, status.health.clone()));
        let has_new_text = before.as_ref().is_some_and(|before| before.status_text != task.health.status_text);
        task.state = status.state;
        task.reason = reason;
        task.message.clone_from(&status.message);
        if !is_same_state {
            self.index.update_active(task);
        }
        let task = task.clone();
        self.record_one_off(&task, events);
        let has_new_verdicts = before.as_ref().is_some_and(|before| !before.has_same_verdicts(&task.health));
        if !is_same_state || has_new_verdicts || status.update.is_some() {
            self.add_status_update(&task, status.at, status.update.as_deref());
        }
        if let Some(before) = before.filter(|_| has_new_verdicts) {
            events.push(EventKind::HealthChanged { task: Box::new(task.clone()), before: Box::new(before) });
            if is_same_state {
                return Ok(());
            }
        }
        // Neither a new status text is an event, nor that an executor has sent something.
        if is_same_state && (has_new_text || status.update.is_some()) {
            return Ok(());
        }
        if let Workload::Run { run, .. } = &task.spec.workload
            && let Some(run) = self.runs.get_mut(run)
            && run.started_at != task.started_at
        {
            run.started_at = task.started_at;
            events.push(EventKind::RunChanged(Box::new(run.clone())));
        }
        // The kill request was already an event. That its agent has received it is not another one.
        let is_known_kill =
            has_task_times && previous_state == TaskState::Killing && task.visible_state() == TaskState::Killing;
        if !is_known_kill {
            events.push(EventKind::TaskChanged(Box::new(task)));
        }
        Ok(())
    }

    /// Records the restarts in a status, and the exit before them as a failure of the app. Returns whether they are new.
    fn record_restarts(&mut self, status: &TaskStatus, at: Timestamp) -> bool {
        let Some(restarts) = &status.restarts else { return false };
        let records_ends = self.has(Feature::Ends);
        let Some(task) = self.tasks.get_known_mut(&status.task).filter(|task| task.restarts != status.restarts) else {
            return false;
        };
        task.restarts.clone_from(&status.restarts);
        if let (Workload::App { app, .. }, Some(version)) = (&task.spec.workload, task.app_version())
            && let Some(record) = self.apps.get_mut(app)
        {
            if version >= record.app.last_config_change_at {
                // The masters may have returned long after it.
                let failed_at = restarts.at.max(record.failures.last_at).min(at);
                record.failures = record.failures.and_one(failed_at, record.app.backoff.consecutive_within());
            }
            if restarts.state != TaskState::Finished {
                record.last_failure = Some(TaskFailure {
                    task: task.id.clone(),
                    agent: task.agent.clone(),
                    host: task.host.clone(),
                    state: restarts.state,
                    message: restarts.message.clone(),
                    at: restarts.at,
                    version,
                });
            }
            if records_ends {
                let exited = Task { state: restarts.state, message: restarts.message.clone(), kill: None, ..task.clone() };
                record.record_end(End { reason: None, ..End::of(&exited, version, EndKind::Failed, restarts.at) });
            }
        }
        true
    }

    pub(super) fn expunge_task(
        &mut self,
        id: &TaskId,
        state: TaskState,
        message: &str,
        _at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let task = self.tasks.get(id).ok_or_else(|| Rejection::NotFound(format!("task {id}")))?;
        if task.unreachable_since.is_none() || self.holds_volume(task) {
            return Err(Rejection::Stale(format!("task {id}")));
        }
        self.terminate_task(id, state, Reason::AgentUnreachable, message, None, events);
        Ok(())
    }

    /// Whether a shutdown that its agent has announced is why a task without a kill request gets this terminal state.
    fn ends_with_shutdown(&self, task: &Task, state: TaskState, reason: Reason) -> bool {
        let is_stopped = [task.reason, reason].contains(&Reason::StoppedOnNode);
        let is_own = !is_stopped && matches!(state, TaskState::Failed | TaskState::Finished | TaskState::Error);
        self.has(Feature::Ends) && task.kill.is_none() && !is_own && (task.is_shut_down() || self.is_stopping(&task.agent))
    }

    /// Removes a task that has reached a terminal state: frees its resources and updates its app, run or group.
    pub(super) fn terminate_task(
        &mut self,
        id: &TaskId,
        state: TaskState,
        reason: Reason,
        message: &str,
        status: Option<&TaskStatus>,
        events: &mut EventSink,
    ) {
        if status.is_none() {
            self.record_volume_use(id, None);
        }
        let Some(mut task) = self.take_task(id) else { return };
        self.release_address(&task, status.is_none());
        // The index only has the free resources of reachable agents.
        if self.index.free.contains_key(&task.agent) {
            self.update_free(&task.agent);
        }
        let is_final = state == TaskState::Finished && self.record_finish(&task);
        let was_stopped_on_node = task.reason == Reason::StoppedOnNode;
        let is_shutdown = !is_final && self.ends_with_shutdown(&task, state, reason);
        if let Some(TaskStatus { health, .. }) = status {
            health.start_notes.iter().for_each(|note| task.health.add_start_note(note));
            task.health.is_stop_forced = health.is_stop_forced;
        }
        task.state = state;
        task.reason = if is_final { Reason::FinalExit } else { reason };
        task.message = if is_final { "finished, and is not started again" } else { message }.to_owned();
        task.exit = status.and_then(|status| status.exit);
        let at = status.map_or(events.at, |status| status.at);
        let counts_by_agent = self.has(Feature::FailuresByAgent);
        let is_counted = reason != Reason::Reboot || !self.has(Feature::UncountedReboots);
        let implicates_agent = counts_by_agent && implicates_agent(&task);
        self.raise_generation(&task.agent);
        self.record_data_node(&task);
        self.record_seat(&task);
        match &task.spec.workload {
            // Its result only concerns the move.
            Workload::App { .. } if task.spec.prefetched().is_some() && task.spec.env.get(MOVE_VARIABLE).is_some() => {}
            // A prefetch that fails counts like an instance that does, with the same back-off.
            Workload::App { .. }
                if task
                    .spec
                    .options
                    .one_off
                    .is_some_and(|kind| kind != OneOffKind::Prefetch || state == TaskState::Finished) =>
            {
                self.record_one_off(&task, events)
            }
            Workload::App { app, version } => {
                let version = task.app_version().unwrap_or(*version);
                if !is_final
                    && !is_shutdown
                    && counts_as_failure(&task)
                    && let Some(record) = self.apps.get_mut(app)
                {
                    // The back-off starts when the failure is recorded, because the clock of an agent may be wrong by hours.
                    if is_counted && version >= record.app.last_config_change_at {
                        let backoff_max = record.app.backoff.max;
                        let consecutive_within =
                            if counts_by_agent { record.app.backoff.consecutive_within() } else { backoff_max };
                        record.failures = record.failures.and_one(events.at, consecutive_within);
                        // With `everyNode`, these failures determine the back-off.
                        if implicates_agent || (record.app.every_node && state != TaskState::Gone) {
                            record.failures_by_agent.record(&task.agent, events.at, backoff_max);
                        }
                    } else if is_counted {
                        record.record_old_failure(events.at);
                    }
                    if state != TaskState::Finished {
                        record.last_failure = Some(TaskFailure {
                            task: task.id.clone(),
                            agent: task.agent.clone(),
                            host: task.host.clone(),
                            state,
                            message: message.to_owned(),
                            at,
                            version,
                        });
                    }
                    // Many servers exit with an error when they are stopped.
                    if !was_stopped_on_node {
                        record.count_failed_exit(&task);
                    }
                }
                let kind = if is_shutdown { EndKind::Stopped } else { kind_of_end(&task) };
                if self.has(Feature::Ends)
                    && (kind == EndKind::Failed || task.spec.instance_of().is_some())
                    && let Some(record) = self.apps.get_mut(app)
                {
                    let end = End::of(&task, version, kind, at);
                    record.record_end(if is_shutdown { End { message: "its node was shut down".into(), ..end } } else { end });
                }
            }
            Workload::Run { run, job, .. } => {
                if implicates_agent && let Some(entry) = self.jobs.get_mut(job) {
                    entry.record.failures_by_agent.record(&task.agent, events.at, entry.job.retry_delay);
                }
                if let Some(run) = self.runs.get_mut(run) {
                    // The run has not been cancelled: its next attempt runs on another agent.
                    let is_lost = task.is_drained() && state == TaskState::Killed;
                    let state = if is_lost { TaskState::Lost } else { state };
                    run.state = RunState::AttemptEnded { state, at: events.at };
                    run.exit = status.and_then(|status| status.exit);
                    run.ended_at = status.filter(|_| self.version.has(Feature::TaskTimes)).map(|status| status.at);
                    run.message = message.to_owned();
                    if self.version.has(Feature::Ends) {
                        run.notes = task.start_notes();
                    }
                    if self.version.has(Feature::RunRecords) {
                        run.end_attempt(Attempt {
                            task: task.id.clone(),
                            host: task.host.clone(),
                            started_at: task.started_at,
                            ended_at: at,
                            state,
                            exit: task.exit,
                            reason: message.to_owned(),
                            usage: status.and_then(|status| status.usage).unwrap_or_default(),
                        });
                    }
                    events.push(EventKind::RunChanged(Box::new(run.clone())));
                }
            }
            Workload::Framework { .. } => {
                self.add_status_update(&task, at, status.and_then(|status| status.update.as_deref()));
            }
        }
        task.spec.options.secrets().for_each(|secret| self.drop_value_if_unused(secret));
        let rest_of_group = self.tasks_to_kill_after(&task);
        events.push(EventKind::TaskChanged(Box::new(task)));
        for (other, why) in rest_of_group {
            self.kill_task(&other, &why, events.at, events).expect("it exists and has no kill request");
        }
    }
}

/// Whether an instance terminated without a kill request. A successful exit counts too, because an app must keep running.
fn counts_as_failure(task: &Task) -> bool {
    task.kill.is_none()
        && matches!(
            task.state,
            // `Killed` without a request: an operator stopped the unit on its node.
            TaskState::Finished
                | TaskState::Failed
                | TaskState::Killed
                | TaskState::Error
                | TaskState::Dropped
                | TaskState::Gone
        )
}

fn kind_of_end(task: &Task) -> EndKind {
    match &task.kill {
        Some(kill) if kill.is_for_health => EndKind::Failed,
        // Without a status of its node, it is unknown whether it has stopped.
        Some(_) if matches!(task.state, TaskState::Killed | TaskState::Finished | TaskState::Failed) => EndKind::Stopped,
        None if task.reason == Reason::FinalExit => EndKind::Finished,
        None if counts_as_failure(task) => EndKind::Failed,
        _ => EndKind::Lost,
    }
}

/// Whether the agent may be the cause of a failure. Tasks that a reboot of their node has terminated do not count: the node
/// works as before.
fn implicates_agent(task: &Task) -> bool {
    task.kill.is_none() && matches!(task.state, TaskState::Failed | TaskState::Error | TaskState::Dropped)
}

impl UnreachableStrategy {
    /// When an instance that has been unreachable since `since` is replaced, if ever.
    pub fn inactive_at(self, since: Timestamp) -> Option<Timestamp> {
        match self {
            UnreachableStrategy::Disabled => None,
            UnreachableStrategy::After { inactive, .. } => Some(since + inactive),
        }
    }

    /// When such an instance is expunged, if ever.
    pub fn expunge_at(self, since: Timestamp) -> Option<Timestamp> {
        match self {
            UnreachableStrategy::Disabled => None,
            UnreachableStrategy::After { expunge, .. } => Some(since + expunge),
        }
    }
}
