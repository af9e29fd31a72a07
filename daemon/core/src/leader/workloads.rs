//! The part of a decision that examines apps, jobs and deployments. It puts what they want to launch into the queue, and records whether
//! each is settled or [waits](super::agenda).

use super::changes::{Changes, WorkloadId};
use super::queue::QueuePosition;
use super::{LaunchKey, QueuedLaunch, Scheduler, role_of_app, role_of_jobs};
use crate::decide::canary_errors::CanaryErrors;
use crate::decide::runs::{self, RunDecision};
use crate::decide::scaling::{Group, Plan, Planner, Replacement};
use crate::decide::{alarms, deployment_steps, one_off_steps, pending_jobs, reruns, rollout_steps};
use crate::model::apps::app::App;
use crate::model::clock::Clock;
use crate::model::cluster::notice::Subject;
use crate::model::ids::{AppId, DeploymentId, JobName, Role, TaskId};
use crate::model::tasks::resources::Scalars;
use crate::model::time::Timestamp;
use crate::state::{AppRecord, ClusterState, Command};
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// What the examined apps, jobs and deployments need. The commands are kept apart, because others come between them.
#[derive(Default)]
pub(super) struct Examined<'a> {
    pub(super) plans: Vec<(AppId, Plan<'a>)>,
    /// For deployments, one-off tasks and alarms.
    pub(super) steps: Vec<Command>,
    pub(super) runs: Vec<Command>,
    pub(super) rollouts: Vec<Command>,
}

impl Scheduler {
    pub(super) fn examine<'a>(
        &mut self,
        state: &'a ClusterState,
        changes: &Changes,
        clock: Clock<'_>,
        new_id: &mut dyn FnMut() -> String,
    ) -> Examined<'a> {
        for (workload, (added, removed)) in &changes.usage {
            self.change_usage(workload.clone(), &role_of(state, workload), added, removed);
        }
        let mut examined = Examined::default();
        for id in &changes.apps {
            self.examine_app(state, id, clock, new_id, &mut examined);
        }
        self.examine_jobs(state, &changes.jobs, clock, &mut examined);
        let is_early = |app: &AppId, deployment| deployment_steps::completes_early(state, deployment, app, clock);
        let mut completed: BTreeMap<&DeploymentId, Vec<AppId>> = BTreeMap::new();
        for app in &changes.apps {
            for deployment in state.deployments_of(app).filter(|deployment| is_early(app, deployment)) {
                completed.entry(&deployment.id).or_default().push(app.clone());
            }
        }
        for id in &changes.deployments {
            let last = self.unfinished.remove(id).unwrap_or(0);
            let Some(deployment) = state.deployments.get(id) else { continue };
            if let Some(action) = deployment_steps::incomplete_action(state, deployment, last, clock) {
                self.unfinished.insert(id.clone(), action);
                examined.rollouts.extend(rollout_steps::finish_early(state, deployment, clock));
                if let Some(apps) = completed.remove(id) {
                    self.recheck.apps.extend(apps.iter().cloned());
                    examined.steps.push(Command::CompleteActions { id: id.clone(), apps, at: clock.now });
                }
            } else {
                examined.steps.push(Command::AdvanceDeployment {
                    id: id.clone(),
                    from_step: deployment.current,
                    at: clock.now,
                });
                self.recheck.deployments.insert(id.clone());
            }
        }
        examined
    }

    /// The number of tasks, runs and agents that the examination of a waiting app or job looks at. A search for a node may look at all.
    pub(super) fn work_for(&self, state: &ClusterState, workload: &WorkloadId) -> usize {
        let is_unplaced = |key: &&LaunchKey| self.queue_state.entries.get(*key).is_some_and(|entry| entry.fits_nowhere);
        let (own, searches) = match workload {
            WorkloadId::App(id) => {
                let searches = self.queue_state.launches_of(id).iter().filter(is_unplaced).count();
                let own = match state.apps.get(id).is_some_and(|record| record.app.every_node && record.rollout.is_none()) {
                    true => state.open_nodes(id).count(),
                    false => state.instance_count_of_app(id),
                };
                (own, searches + usize::from(self.moving.contains_key(id)))
            }
            WorkloadId::Job(job) => {
                let is_on_every_node = state.jobs.get(job).is_some_and(|entry| entry.job.policies.every_node);
                let searches = self.queue_state.runs_of(job).filter(is_unplaced).count() + usize::from(is_on_every_node);
                (state.runs_of_job(job).count(), searches)
            }
            WorkloadId::Framework(..) => (0, 0),
        };
        own + searches * state.agents.len()
    }

    fn examine_app<'a>(
        &mut self,
        state: &'a ClusterState,
        id: &AppId,
        clock: Clock<'_>,
        new_id: &mut dyn FnMut() -> String,
        examined: &mut Examined<'a>,
    ) {
        let workload = WorkloadId::App(id.clone());
        // It may have got another role.
        self.change_usage(workload.clone(), &role_of(state, &workload), &Scalars::ZERO, &Scalars::ZERO);
        let mut is_waiting = self.held_on.contains_key(id) || state.deployments_of(id).next().is_some();
        let mut unwanted: BTreeSet<LaunchKey> = self.queue_state.launches_of(id).into_iter().collect();
        let mut wakes = Vec::new();
        let plan = if let Some(record) = state.apps.get(id) {
            let planner = Planner { state, record, restart_pause: self.restart_pause, clock };
            let plan = planner.plan(|task| self.resize(&record.app, task));
            let edges = &self.edges.0;
            let errors = CanaryErrors::of(state, record, &|task| edges.requests(task), &|edge| edges.is_counting(edge));
            // The counts of an edge are missing until it has connected again.
            let since = self.leading_since.max(errors.as_ref().map(|_| self.edges.0.return_until()).unwrap_or_default());
            let informed_at = self.decided_at.after(since + self.agent_timeout.to_duration());
            let (step, step_at) = rollout_steps::decide(state, record, clock, informed_at, errors, new_id);
            let step = step.or_else(|| reruns::decide(state, record, clock.now, new_id));
            let (alarm, alarm_at) = alarms::decide(state, Subject::App(id.clone()), &self.entrances, clock);
            let one_offs = one_off_steps::decide(state, record, clock);
            if step.is_some() || alarm.is_some() || !one_offs.commands.is_empty() {
                self.recheck.apps.insert(id.clone());
            }
            examined.rollouts.extend(step);
            examined.steps.extend(one_offs.commands.into_iter().chain(alarm));
            wakes.extend(one_offs.wakes.into_iter().chain(step_at).chain(alarm_at));
            self.enqueue_app(record, &plan, one_offs.due, &mut unwanted);
            is_waiting |= record.rollout.is_some() || record.is_rerun_due || record.one_offs.iter().any(|one| !one.has_ended());
            plan
        } else {
            Plan::of_deleted(state, id, clock)
        };
        unwanted.iter().for_each(|key| _ = self.queue_state.remove(key));
        self.record_plan(id, &plan);
        self.timers.set(&workload, wakes.into_iter().chain(plan.wake_at).min());
        self.agenda.set(workload, is_waiting || !plan.is_settled);
        examined.plans.push((id.clone(), plan));
    }

    /// Keeps what launches, other apps and clients need of a plan until the app is examined again.
    fn record_plan(&mut self, id: &AppId, plan: &Plan<'_>) {
        match plan.groups.iter().flat_map(Group::stopping_first).map(|task| task.id.clone()).collect_vec() {
            tasks if tasks.is_empty() => _ = self.outdated.remove(id),
            tasks => _ = self.outdated.insert(id.clone(), tasks),
        }
        match plan.moving > 0 || plan.groups.iter().any(|group| group.replaced(Replacement::Moving).next().is_some()) {
            true => _ = self.moving.insert(id.clone(), plan.moving),
            false => _ = self.moving.remove(id),
        }
        match plan.due_nodes.is_empty() {
            true => _ = self.due_nodes.remove(id),
            false => _ = self.due_nodes.insert(id.clone(), plan.due_nodes.clone()),
        }
    }

    fn examine_jobs(&mut self, state: &ClusterState, jobs: &BTreeSet<JobName>, clock: Clock<'_>, examined: &mut Examined<'_>) {
        // They precede the step that ends the deployment, so a client that has waited for that finds the new definitions.
        examined.steps.extend(pending_jobs::decide(state, jobs, clock));
        let runs = runs::decide(state, jobs, clock);
        self.enqueue_runs(jobs, &runs);
        // These are in the order of the jobs.
        let mut wakes = runs.wakes.into_iter().peekable();
        for name in jobs {
            let (alarm, alarm_at) = alarms::decide(state, Subject::Job(name.clone()), &self.entrances, clock);
            self.recheck.jobs.extend(alarm.is_some().then(|| name.clone()));
            examined.steps.extend(alarm);
            let own = std::iter::from_fn(|| wakes.next_if(|(_, job)| job == name)).map(|(at, _)| at);
            let workload = WorkloadId::Job(name.clone());
            self.timers.set(&workload, own.chain(alarm_at).min());
            let is_pending = state.jobs.get(name).is_some_and(|entry| entry.record.pending.is_some());
            self.agenda.set(workload, is_pending || runs::is_waiting(state, name, clock.now));
        }
        self.recheck.jobs.extend(runs.acting);
        examined.runs = runs.commands;
    }

    /// The tasks of `workload` belong to `role`, use `added` in addition, and no longer use `removed`.
    pub(super) fn change_usage(&mut self, workload: WorkloadId, role: &Role, added: &Scalars, removed: &Scalars) {
        let Some((known_role, used)) = self.used.get_mut(&workload) else {
            let used = added.minus(removed);
            if !used.is_zero() {
                self.shares.add(role, &used);
                self.used.insert(workload, (role.clone(), used));
            }
            return;
        };
        let after = used.plus(added).minus(removed);
        if *known_role == *role {
            self.shares.replace(role, used, &after);
        } else {
            self.shares.remove(known_role, used);
            self.shares.add(role, &after);
            known_role.clone_from(role);
        }
        *used = after;
        if used.is_zero() {
            self.used.remove(&workload);
        }
    }

    /// Puts into the queue what an app wants to launch, and takes that out of `unwanted`.
    fn enqueue_app(&mut self, record: &AppRecord, plan: &Plan<'_>, one_offs: Vec<TaskId>, unwanted: &mut BTreeSet<LaunchKey>) {
        let (app, is_high_priority) = (&record.app, Reverse(record.app.high_priority));
        let mut put = |key: LaunchKey, app: &App, count, delayed_until: Option<Timestamp>, instances| {
            unwanted.remove(&key);
            let position = QueuePosition { is_high_priority, instances, queued_at: Timestamp(0), key: key.clone() };
            let entry = QueuedLaunch { count, delayed_until, ..queued(None, self.decided_at.time) };
            self.queue_state.put(key, entry, delayed_until.is_none().then(|| (role_of_app(app), position)));
        };
        if plan.missing > 0 {
            put(
                LaunchKey::App(app.id.clone()),
                app,
                plan.missing,
                plan.delayed_until,
                app.instances.saturating_sub(plan.missing),
            );
        }
        if let Some(healthy) = record.fallback().filter(|_| plan.lost > 0) {
            // New instances get the first try, because the old version may be the broken one.
            put(LaunchKey::Lost(app.id.clone()), healthy, plan.lost, plan.lost_delayed_until, app.instances);
        }
        one_offs.into_iter().for_each(|task| put(LaunchKey::OneOff(app.id.clone(), task), app, 1, None, 0));
    }

    /// Replaces the runs of these jobs in the queue.
    fn enqueue_runs(&mut self, jobs: &BTreeSet<JobName>, runs: &RunDecision<'_>) {
        let now = self.decided_at.time;
        let mut unwanted: BTreeSet<LaunchKey> = jobs.iter().flat_map(|job| self.queue_state.runs_of(job)).cloned().collect();
        let mut put = |key: LaunchKey, entry: QueuedLaunch, position: Option<(Role, QueuePosition)>| {
            unwanted.remove(&key);
            self.queue_state.put(key, entry, position);
        };
        for request in &runs.requests {
            let (job, run) = (request.job, request.run);
            let key = LaunchKey::Run(run.id.clone());
            let position = QueuePosition {
                is_high_priority: Reverse(job.high_priority),
                instances: 0,
                queued_at: run.queued_at,
                key: key.clone(),
            };
            put(key, queued(Some(&job.name), now), Some((role_of_jobs(), position)));
        }
        for (run, job, until) in &runs.delayed {
            put(LaunchKey::Run(run.clone()), QueuedLaunch { delayed_until: Some(*until), ..queued(Some(job), now) }, None);
        }
        for (run, job) in &runs.blocked {
            put(LaunchKey::Run(run.clone()), QueuedLaunch { is_blocked: true, ..queued(Some(job), now) }, None);
        }
        unwanted.iter().for_each(|key| _ = self.queue_state.remove(key));
        self.queue_state.overdue.extend(runs.overdue.iter().cloned());
    }
}

/// One task that can be launched.
fn queued(job: Option<&JobName>, since: Timestamp) -> QueuedLaunch {
    QueuedLaunch { since, count: 1, job: job.cloned(), delayed_until: None, is_blocked: false, fits_nowhere: false }
}

fn role_of(state: &ClusterState, workload: &WorkloadId) -> Role {
    match workload {
        WorkloadId::App(id) => state.apps.get(id).map_or_else(Role::apps, |record| role_of_app(&record.app)),
        WorkloadId::Job(_) => role_of_jobs(),
        WorkloadId::Framework(_, role) => role.clone(),
    }
}
