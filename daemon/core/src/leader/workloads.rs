//! The part of a decision that checks the changed apps and jobs, and puts what they want to launch into the queue.

use super::changes::{ChangedApp, Changes, WorkloadId};
use super::queue::QueuePosition;
use super::{LaunchKey, QueuedLaunch, Scheduler, role_of_app, role_of_jobs};
use crate::decide::runs::{self, RunDecision};
use crate::decide::scaling::{self, Scaling};
use crate::decide::{alarms, one_off_steps, rollout_steps};
use crate::model::ids::{AgentId, AppId, Role, TaskId};
use crate::model::resources::Scalars;
use crate::model::time::{Millis, Now, Timestamp};
use crate::state::{AppRecord, ClusterState, Command};
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

/// What the changed apps and jobs need. The commands are kept apart, because launches come between them.
#[derive(Default)]
pub(super) struct Checked<'a> {
    pub(super) resized: Vec<Command>,
    pub(super) scaling: Scaling,
    pub(super) runs: RunDecision<'a>,
    pub(super) alarms: Vec<Command>,
    pub(super) rollouts: Vec<Command>,
}

impl Scheduler {
    /// `apps`: those of `changes`, which gets the resized ones in addition.
    pub(super) fn check_workloads<'a>(
        &mut self,
        state: &'a ClusterState,
        changes: &mut Changes,
        mut apps: Vec<ChangedApp<'a>>,
        agents_to_retry: &[AgentId],
        now: Now,
        new_id: &mut dyn FnMut() -> String,
    ) -> Checked<'a> {
        if !changes.has_workloads() && self.unresized.is_empty() {
            return Checked::default();
        }
        let (resized, resized_apps) = self.resize_instances(state, changes, &apps, agents_to_retry, now.time);
        if !resized_apps.is_subset(&changes.apps) {
            changes.apps.extend(resized_apps.iter().cloned());
            apps = changes.apps_in(state);
        }
        let records: Vec<&AppRecord> = apps.iter().filter_map(|(_, record)| *record).collect_vec();
        let scaled_apps = apps.iter().filter(|(id, _)| !resized_apps.contains(id)).map(|(id, record)| (id, *record));
        let mut scaling =
            scaling::decide(state, scaled_apps, &changes.deployments, &mut self.unfinished, self.restart_pause, now.time);
        let mut runs = runs::decide(state, &changes.jobs, now.time);
        let alarms = alarms::decide(state, &changes.apps, &changes.jobs, now.time);
        let ago = |at: Duration| Millis(u64::try_from(now.monotonic.saturating_sub(at).as_millis()).unwrap_or(u64::MAX));
        let informed_at = now.time - ago(self.leading_since) + self.agent_timeout;
        let clock = rollout_steps::Clock { now: now.time, informed_at, set_at: self.clock_set_at.map(|at| now.time - ago(at)) };
        let rollouts = rollout_steps::decide(state, &records, clock, new_id);
        let one_offs = one_off_steps::decide(state, &records, now.time);
        scaling.commands.extend(one_offs.commands);
        self.recheck.apps.extend(one_offs.dependents);
        scaling.wakes.extend(rollouts.wakes.into_iter().chain(one_offs.wakes));
        scaling.wakes.extend(alarms.app_wakes);
        runs.wakes.extend(alarms.job_wakes);
        self.update_timers(changes, &scaling, &runs);
        self.update_usage(state, changes, &apps);
        self.enqueue(state, changes, &scaling, &runs, one_offs.due, now.time);
        Checked { resized, scaling, runs, alarms: alarms.commands, rollouts: rollouts.commands }
    }

    /// Sets when to check the changed apps and jobs again.
    fn update_timers(&mut self, changes: &Changes, scaling: &Scaling, runs: &RunDecision<'_>) {
        let apps = scaling.wakes.iter().map(|(at, app)| (WorkloadId::App(app.clone()), *at));
        let jobs = runs.wakes.iter().map(|(at, job)| (WorkloadId::Job(job.clone()), *at));
        // In the same order as the changes. A new leader checks all jobs, which may be a hundred thousand.
        let mut wakes: Vec<(WorkloadId, Timestamp)> = apps.chain(jobs).collect();
        wakes.sort_unstable();
        let mut wakes = wakes.into_iter().peekable();
        let (apps, jobs) = (changes.apps.iter().cloned(), changes.jobs.iter().cloned());
        for workload in apps.map(WorkloadId::App).chain(jobs.map(WorkloadId::Job)) {
            while wakes.next_if(|(other, _)| *other < workload).is_some() {}
            let earliest = wakes.peek().filter(|(other, _)| *other == workload).map(|(_, at)| *at);
            self.timers.set(&workload, earliest);
        }
    }

    /// Updates what the tasks of apps, jobs and frameworks use.
    fn update_usage(&mut self, state: &ClusterState, changes: &Changes, apps: &[ChangedApp<'_>]) {
        let role_in = |record: Option<&AppRecord>| record.map_or_else(Role::apps, |record| role_of_app(&record.app));
        let role_of = |workload: &WorkloadId| match workload {
            WorkloadId::App(id) => role_in(state.apps.get(id)),
            WorkloadId::Job(_) => role_of_jobs(),
            WorkloadId::Framework(_, role) => role.clone(),
        };
        for (workload, (added, removed)) in &changes.usage {
            self.change_usage(workload.clone(), &role_of(workload), added, removed);
        }
        // An app may have got another role.
        for (app, record) in apps {
            self.change_usage(WorkloadId::App(app.clone()), &role_in(*record), &Scalars::ZERO, &Scalars::ZERO);
        }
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

    /// Puts into the queue what changed apps and jobs want to launch.
    fn enqueue(
        &mut self,
        state: &ClusterState,
        changes: &Changes,
        scaling: &Scaling,
        runs: &RunDecision<'_>,
        one_offs: Vec<(AppId, TaskId)>,
        now: Timestamp,
    ) {
        let mut outdated: BTreeSet<LaunchKey> = BTreeSet::new();
        if !self.queue_state.entries.is_empty() {
            outdated.extend(changes.apps.iter().cloned().map(LaunchKey::App));
            changes.apps.iter().for_each(|app| outdated.extend(self.queue_state.one_offs_of(app).cloned()));
            changes.jobs.iter().for_each(|job| outdated.extend(self.queue_state.runs_of(job).cloned()));
        }
        if !self.due_nodes.is_empty() {
            changes.apps.iter().for_each(|app| _ = self.due_nodes.remove(app));
        }
        scaling.due_nodes.iter().for_each(|(app, nodes)| _ = self.due_nodes.insert(app.clone(), nodes.clone()));
        let entry = |count, job, delayed_until| QueuedLaunch {
            since: now,
            count,
            job,
            delayed_until,
            is_blocked: false,
            fits_nowhere: false,
        };
        let mut put = |key: LaunchKey, entry: QueuedLaunch, position: Option<(Role, QueuePosition)>| {
            outdated.remove(&key);
            self.queue_state.put(key, entry, position);
        };
        for (id, missing) in &scaling.missing {
            let key = LaunchKey::App(id.clone());
            let app = &state.apps[id].app;
            let instances = app.instances.saturating_sub(*missing);
            let position =
                QueuePosition { is_high_priority: Reverse(false), instances, queued_at: Timestamp(0), key: key.clone() };
            put(key, entry(*missing, None, None), Some((role_of_app(app), position)));
        }
        for (id, (count, until)) in &scaling.delayed {
            put(LaunchKey::App(id.clone()), entry(*count, None, Some(*until)), None);
        }
        for (app, task) in one_offs {
            let (role, key) = (role_of_app(&state.apps[&app].app), LaunchKey::OneOff(app, task));
            let position =
                QueuePosition { is_high_priority: Reverse(false), instances: 0, queued_at: Timestamp(0), key: key.clone() };
            put(key, entry(1, None, None), Some((role, position)));
        }
        for request in &runs.requests {
            let (job, run) = (request.job, request.run);
            let key = LaunchKey::Run(run.id.clone());
            let position = QueuePosition {
                is_high_priority: Reverse(job.high_priority),
                instances: 0,
                queued_at: run.queued_at,
                key: key.clone(),
            };
            put(key, entry(1, Some(job.name.clone()), None), Some((role_of_jobs(), position)));
        }
        for (run, job, until) in &runs.delayed {
            put(LaunchKey::Run(run.clone()), entry(1, Some(job.clone()), Some(*until)), None);
        }
        for (run, job) in &runs.blocked {
            put(LaunchKey::Run(run.clone()), QueuedLaunch { is_blocked: true, ..entry(1, Some(job.clone()), None) }, None);
        }
        outdated.iter().for_each(|key| _ = self.queue_state.remove(key));
        self.queue_state.overdue.extend(runs.overdue.iter().cloned());
    }
}
