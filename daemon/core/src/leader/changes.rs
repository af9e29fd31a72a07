//! What has changed since the last decision. A change wakes the app or the job that it belongs to, and no other: what depends on others
//! [waits](super::agenda), and is examined anyway.

use crate::model::apps::deployment::Deployment;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::notice::Alarm;
use crate::model::cluster::notifier::Notifier;
use crate::model::ids::{AgentId, AppId, DeploymentId, FrameworkId, JobName, NotifierName, Role, RunId, TaskId, VolumeId};
use crate::model::jobs::job::Run;
use crate::model::table::Table;
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::{Task, Workload};
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::state::{AppRecord, ClusterState, ClusterVersion, JobEntry};
use std::collections::{BTreeMap, BTreeSet};

/// An app, a job, or a framework with one of its roles. A decision checks all tasks of one together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WorkloadId {
    App(AppId),
    Job(JobName),
    Framework(FrameworkId, Role),
}

impl WorkloadId {
    pub(super) fn name(&self) -> &str {
        match self {
            Self::App(id) => id.as_str(),
            Self::Job(name) => name.as_str(),
            Self::Framework(id, _) => id.as_str(),
        }
    }

    fn of_owner(owner: &VolumeOwner) -> Self {
        match owner {
            VolumeOwner::App(id) => Self::App(id.clone()),
            VolumeOwner::Job { name, .. } => Self::Job(name.clone()),
        }
    }

    fn of(task: &Task) -> Self {
        match &task.spec.workload {
            Workload::App { app, .. } => Self::App(app.clone()),
            Workload::Run { job, .. } => Self::Job(job.clone()),
            Workload::Framework { framework, role, .. } => Self::Framework(framework.clone(), role.clone()),
        }
    }
}

/// The part of an earlier state in which changes are found. It has no indexes: as long as a copy of them exists, each change of
/// the state would have to copy their nodes, too.
#[derive(Debug, Clone, Default)]
pub(super) struct Baseline {
    version: ClusterVersion,
    notifiers: Table<NotifierName, Notifier>,
    alarms: Table<String, Alarm>,
    agents: Table<AgentId, Agent>,
    apps: Table<AppId, AppRecord>,
    deployments: Table<DeploymentId, Deployment>,
    tasks: Table<TaskId, Task>,
    jobs: Table<JobName, JobEntry>,
    runs: Table<RunId, Run>,
    volumes: Table<VolumeId, Volume>,
}

impl Baseline {
    pub(super) fn of(state: &ClusterState) -> Self {
        Self {
            version: state.version,
            notifiers: state.notifiers.clone(),
            alarms: state.alarms.clone(),
            agents: state.agents.clone(),
            apps: state.apps.clone(),
            deployments: state.deployments.clone(),
            tasks: state.tasks.clone(),
            jobs: state.jobs.clone(),
            runs: state.runs.clone(),
            volumes: state.volumes.clone(),
        }
    }
}

/// A launch that the last decision has proposed.
#[derive(Debug, Clone)]
pub(super) struct ProposedLaunch {
    pub(super) workload: WorkloadId,
    pub(super) agent: AgentId,
    pub(super) resources: Scalars,
}

/// What to check. It may no longer exist.
#[derive(Debug, Clone, Default)]
pub(super) struct Changes {
    pub(super) apps: BTreeSet<AppId>,
    pub(super) jobs: BTreeSet<JobName>,
    pub(super) deployments: BTreeSet<DeploymentId>,
    pub(super) agents: BTreeSet<AgentId>,
    /// Tasks that are unreachable or were before.
    pub(super) unreachable_tasks: Vec<TaskId>,
    /// Tasks of frameworks.
    pub(super) framework_tasks: Vec<TaskId>,
    /// The resources that new tasks use, and those that removed tasks used. Proposed launches count as used already.
    pub(super) usage: BTreeMap<WorkloadId, (Scalars, Scalars)>,
    /// Agents on which the tasks are not those that the last decision expected, so that ports may be free again.
    pub(super) agents_with_other_tasks: BTreeSet<AgentId>,
    /// Whether a new definition is on the cluster network.
    pub(super) has_network_user: bool,
}

impl Changes {
    /// Adds everything that has changed since the last decision, which has `proposed` these launches.
    pub(super) fn add_since(&mut self, before: &Baseline, now: &ClusterState, mut proposed: BTreeMap<TaskId, ProposedLaunch>) {
        // The notifiers decide whether the owner of a job gets notices.
        if before.version != now.version || before.notifiers != now.notifiers {
            self.add_all(now);
        }
        for (id, old, new) in now.tasks.changes_since(&before.tasks) {
            // The workload and the agent of a task never change.
            let Some(task) = new.or(old) else { continue };
            self.agents.insert(task.agent.clone());
            // The task of a run has the same id in each proposal, and an earlier one may have been applied instead.
            let is_same = |launch: &ProposedLaunch| launch.agent == task.agent && launch.resources == task.allocation.total();
            let was_proposed = old.is_none() && proposed.get(id).is_some_and(is_same);
            if was_proposed {
                proposed.remove(id);
            }
            self.add(WorkloadId::of(task));
            if let Workload::Framework { .. } = task.spec.workload {
                self.framework_tasks.push(id.clone());
            }
            if old.into_iter().chain(new).any(|task| task.unreachable_since.is_some()) {
                self.unreachable_tasks.push(id.clone());
            }
            if let Some((old, new)) = old.zip(new).filter(|(old, new)| old.allocation != new.allocation) {
                let (added, removed) = self.usage.entry(WorkloadId::of(task)).or_default();
                (*added, *removed) = (added.plus(&new.allocation.total()), removed.plus(&old.allocation.total()));
            }
            if !was_proposed && (old.is_none() || new.is_none()) {
                let (added, removed) = self.usage.entry(WorkloadId::of(task)).or_default();
                let part = if new.is_some() { added } else { removed };
                *part = part.plus(&task.allocation.total());
                self.agents_with_other_tasks.insert(task.agent.clone());
            }
        }
        // These launches were rejected, or their tasks have already terminated.
        for ProposedLaunch { workload, agent, resources } in proposed.into_values() {
            let (_, removed) = self.usage.entry(workload.clone()).or_default();
            *removed = removed.plus(&resources);
            self.add(workload);
            self.agents.insert(agent.clone());
            self.agents_with_other_tasks.insert(agent);
        }
        for (id, old, new) in now.agents.changes_since(&before.agents) {
            self.agents.insert(id.clone());
            if old.is_none() || new.is_none() {
                self.agents_with_other_tasks.insert(id.clone());
            }
            if old.and_then(Agent::drain) != new.and_then(Agent::drain) {
                now.tasks_of_agent(id).for_each(|task| self.add(WorkloadId::of(task)));
            }
            self.apps.extend(now.apps_open_on(id).cloned());
        }
        for (id, _, new) in now.apps.changes_since(&before.apps) {
            self.apps.insert(id.clone());
            self.has_network_user |= new.is_some_and(|record| record.app.options.network.is_some());
        }
        for (name, _, new) in now.jobs.changes_since(&before.jobs) {
            self.jobs.insert(name.clone());
            self.has_network_user |= new.is_some_and(|entry| entry.job.options.network.is_some());
        }
        // An earlier leader may have proposed the change. The key is a kind and a name, and only the id of an app has slashes.
        for (subject, ..) in now.alarms.changes_since(&before.alarms) {
            let name = subject.split_once(' ').unwrap_or_default().1;
            self.apps.extend(now.apps.get_key_value(name).map(|(id, _)| id.clone()));
            self.jobs.extend(now.jobs.get_key_value(name).map(|(name, _)| name.clone()));
        }
        for volume in now.volumes.changes_since(&before.volumes).filter_map(|(_, old, new)| new.or(old)) {
            self.add(WorkloadId::of_owner(&volume.owner));
            self.apps.extend(now.sharers_of(volume).map(|app| app.id.clone()));
        }
        self.jobs.extend(now.runs.changes_since(&before.runs).filter_map(|(_, old, new)| Some(new.or(old)?.job.clone())));
        for (id, old, new) in now.deployments.changes_since(&before.deployments) {
            self.deployments.insert(id.clone());
            self.apps.extend(Deployment::affected_apps(old, new).into_iter().cloned());
        }
    }

    /// Adds everything that exists.
    pub(super) fn add_all(&mut self, state: &ClusterState) {
        self.agents.extend(state.agents.keys().cloned());
        self.apps.extend(state.apps.keys().chain(state.apps_with_tasks()).cloned());
        self.jobs.extend(state.jobs.keys().cloned());
        self.deployments.extend(state.deployments.keys().cloned());
    }

    pub(super) fn add(&mut self, workload: WorkloadId) {
        match workload {
            WorkloadId::App(app) => _ = self.apps.insert(app),
            WorkloadId::Job(job) => _ = self.jobs.insert(job),
            // It decides itself which tasks it launches.
            WorkloadId::Framework(..) => {}
        }
    }

    pub(super) fn contains(&self, workload: &WorkloadId) -> bool {
        match workload {
            WorkloadId::App(app) => self.apps.contains(app),
            WorkloadId::Job(job) => self.jobs.contains(job),
            WorkloadId::Framework(..) => false,
        }
    }

    pub(super) fn workloads(&self) -> impl Iterator<Item = WorkloadId> {
        self.apps.iter().cloned().map(WorkloadId::App).chain(self.jobs.iter().cloned().map(WorkloadId::Job))
    }
}
