//! What a decision must check: everything that has changed since the last one.

use crate::decide::runs::is_usable;
use crate::decide::settling::is_current;
use crate::model::agent::Agent;
use crate::model::deployment::Deployment;
use crate::model::ids::{AgentId, AppId, DeploymentId, FrameworkId, JobName, NotifierName, Role, RunId, TaskId, VolumeId};
use crate::model::instance::Instance;
use crate::model::job::{Run, RunState};
use crate::model::network::NetworkSettings;
use crate::model::notice::{Alarm, Subject};
use crate::model::notifier::Notifier;
use crate::model::resources::Scalars;
use crate::model::table::Table;
use crate::model::task::{Task, TaskState, Workload};
use crate::model::volume::{VOLUMES_MAX, Volume, VolumeOwner, VolumeRequest};
use crate::state::{AppRecord, Bounds, ClusterState, ClusterVersion, Command, JobEntry};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// An app, a job, or a framework with one of its roles. A decision checks all tasks of one together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WorkloadId {
    App(AppId),
    Job(JobName),
    Framework(FrameworkId, Role),
}

impl WorkloadId {
    pub(super) fn of_owner(owner: &VolumeOwner) -> Self {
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

/// An app to check, with its record unless it was deleted. Looking that up takes longer than most checks, so it is done once.
pub(super) type ChangedApp<'a> = (AppId, Option<&'a AppRecord>);

/// The part of an earlier state in which changes are found. It has no indexes: as long as a copy of them exists, each change of
/// the state would have to copy their nodes, too.
#[derive(Debug, Clone, Default)]
pub(super) struct Baseline {
    limits: Limits,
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

type Limits = (ClusterVersion, Bounds, [bool; 3], Option<NetworkSettings>);

fn limits(state: &ClusterState) -> Limits {
    (state.version, state.bounds, [state.is_full(), state.volumes.len() >= VOLUMES_MAX, state.is_range_full()], state.network)
}

impl Baseline {
    pub(super) fn of(state: &ClusterState) -> Self {
        Self {
            limits: limits(state),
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

    /// Whether all apps and jobs must be checked again. The notifiers decide whether the owner of a job gets notices.
    pub(super) fn has_other_limits(&self, state: &ClusterState) -> bool {
        self.limits != limits(state) || self.notifiers != state.notifiers
    }

    /// Whether nothing was written to its tables since.
    pub(super) fn has_tables_of(&self, state: &ClusterState) -> bool {
        macro_rules! are_copies {
            ($($table:ident)*) => {{
                let Self { limits: _, $($table),* } = self;
                $($table.is_copy_of(&state.$table))&&*
            }};
        }
        are_copies!(tasks jobs apps agents runs deployments volumes alarms notifiers)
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
    /// The apps and jobs among these that mount volumes of others, or did so before.
    pub(super) borrowers: Vec<VolumeOwner>,
    /// Whether an agent was removed or renamed, or has other resources. Apps may no longer wait for their data on it, or hold room there.
    pub(super) has_other_host: bool,
    /// Whether an agent was cordoned, removed or lost. Runs stop waiting for it, also if their job no longer has `everyNode`.
    pub(super) has_lost_node: bool,
    /// Whether a new definition is on the cluster network.
    pub(super) has_network_user: bool,
}

impl Changes {
    /// Adds everything that has changed since the last decision, which has `proposed` these launches.
    ///
    /// A launch that was applied does not change what its app or job needs besides: the decision has already counted the task.
    /// So the app or job is only checked again if something else has happened, such as a status of the task.
    pub(super) fn add_since<'a>(
        &mut self,
        before: &'a Baseline,
        now: &'a ClusterState,
        mut proposed: BTreeMap<TaskId, ProposedLaunch>,
    ) {
        let is_as_launched = |task: &Task| task.state == TaskState::Staging && task.seq == 0 && task.kill.is_none();
        let mut launched = BTreeSet::new();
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
            if was_proposed && is_as_launched(task) {
                launched.insert(id);
                continue;
            }
            self.add(WorkloadId::of(task));
            // The owners of its volumes may wait for it.
            for volume in task.spec.volume_ids().filter(|_| new.is_none()).filter_map(|id| now.volumes.get(id)) {
                self.add(WorkloadId::of_owner(&volume.owner));
            }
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
        let mut has_other_nodes = false;
        for (id, old, new) in now.agents.changes_since(&before.agents) {
            self.agents.insert(id.clone());
            if old.is_none() || new.is_none() {
                self.agents_with_other_tasks.insert(id.clone());
            }
            let host = |agent: &'a Agent| (&agent.info.host, &agent.info.resources);
            self.has_other_host |= old.is_some() && old.map(host) != new.map(host);
            // The constraints of apps count tasks by the host name and the attributes. Tasks on a draining agent are moved.
            let values =
                |agent: Option<&'a Agent>| agent.map(|agent| (&agent.info.host, &agent.info.attributes, agent.drain()));
            if values(old) != values(new) {
                now.tasks_of_agent(id).for_each(|task| self.add(WorkloadId::of(task)));
            } else if new.is_some_and(Agent::can_resize) && !old.is_some_and(Agent::can_resize) {
                let is_old = |task: &&Task| {
                    let record = task.spec.instance_of().and_then(|app| now.apps.get(app));
                    record.is_some_and(|record| !is_current(&record.app, Instance::of(task)))
                };
                now.tasks_of_agent(id).filter(is_old).for_each(|task| self.add(WorkloadId::of(task)));
            }
            has_other_nodes |= values(old) != values(new) || old.map(is_usable) != new.map(is_usable);
            self.has_lost_node |= old.is_some_and(is_usable) && !new.is_some_and(is_usable);
        }
        if has_other_nodes {
            self.jobs.extend(now.jobs_on_every_node().cloned());
        }
        let mut apps = Vec::new();
        for (id, old, new) in now.apps.changes_since(&before.apps) {
            apps.push(id);
            self.has_network_user |= new.is_some_and(|record| record.app.options.network.is_some());
            let records = old.into_iter().chain(new);
            if records
                .flat_map(|record| record.healthy_version().into_iter().chain([&record.app]))
                .any(|app| borrows(&app.options.volumes))
            {
                self.borrowers.push(VolumeOwner::App(id.clone()));
            }
        }
        for (name, old, new) in now.jobs.changes_since(&before.jobs) {
            self.jobs.insert(name.clone());
            self.has_network_user |= new.is_some_and(|entry| entry.job.options.network.is_some());
            if old.into_iter().chain(new).any(|entry| borrows(&entry.job.options.volumes)) {
                self.borrowers.extend(new.or(old).map(|entry| VolumeOwner::of_job(&entry.job)));
            }
        }
        // An earlier leader may have proposed the change. The key is a kind and a name, and only the id of an app has slashes.
        for (subject, ..) in now.alarms.changes_since(&before.alarms) {
            let name = subject.split_once(' ').unwrap_or_default().1;
            self.apps.extend(now.apps.get_key_value(name).map(|(id, _)| id.clone()));
            self.jobs.extend(now.jobs.get_key_value(name).map(|(name, _)| name.clone()));
        }
        for volume in now.volumes.changes_since(&before.volumes).filter_map(|(_, old, new)| new.or(old)) {
            self.add(WorkloadId::of_owner(&volume.owner));
        }
        // A retry that was late is no longer late once it is launched.
        let is_launched =
            |run: &Run| run.attempt == 0 && matches!(&run.state, RunState::Active { task } if launched.contains(task));
        let runs = now.runs.changes_since(&before.runs).filter(|(_, _, new)| !new.is_some_and(is_launched));
        self.jobs.extend(runs.filter_map(|(_, old, new)| Some(new.or(old)?.job.clone())));
        for (id, old, new) in now.deployments.changes_since(&before.deployments) {
            self.deployments.insert(id.clone());
            apps.extend(Deployment::affected_apps(old, new));
        }
        self.apps.extend(apps.into_iter().cloned());
    }

    /// Whether an app, a job or a deployment must be checked, or the tasks of a framework use other resources.
    pub(super) fn has_workloads(&self) -> bool {
        !(self.apps.is_empty() && self.jobs.is_empty() && self.deployments.is_empty() && self.usage.is_empty())
    }

    pub(super) fn apps_in<'a>(&self, state: &'a ClusterState) -> Vec<ChangedApp<'a>> {
        self.apps.iter().map(|id| (id.clone(), state.apps.get(id))).collect_vec()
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

    /// Adds what a command concerns that is about to be proposed. If it is rejected, the state may stay the same, but a new
    /// decision is needed.
    pub(super) fn add_command(&mut self, state: &ClusterState, command: &Command) {
        match command {
            Command::KillTask { task, .. } | Command::KillUnhealthy { task, .. } => {
                state.tasks.get(task).into_iter().for_each(|task| self.add(WorkloadId::of(task)));
            }
            Command::KillDrained { task, .. } | Command::ResizeTask { task, .. } => {
                if let Some(task) = state.tasks.get(task) {
                    self.add(WorkloadId::of(task));
                    self.agents.insert(task.agent.clone());
                }
            }
            Command::AdvanceDeployment { id, .. } => {
                self.deployments.insert(id.clone());
            }
            Command::MarkAgentUnreachable { agent, .. }
            | Command::ChangeReservation { agent, .. }
            | Command::AssignSubnet { agent, .. } => {
                self.agents.insert(agent.clone());
            }
            Command::StartRun { run, .. } => {
                self.jobs.insert(run.job.clone());
            }
            Command::SkipSlots { skipped, .. } => _ = self.jobs.insert(skipped.job.clone()),
            Command::ReportAttempt { task, .. } => self.jobs.extend(state.run_of_task(task).map(|run| run.job.clone())),
            Command::RetryRun { run, .. }
            | Command::FinishRun { run, .. }
            | Command::StopRun { run, .. }
            | Command::AssignNodes { run, .. } => {
                self.jobs.extend(state.runs.get(run).map(|run| run.job.clone()));
            }
            Command::ChangeRollout { app, .. } | Command::CancelOneOff { app, .. } => _ = self.apps.insert(app.clone()),
            Command::SetAlarm { subject: Subject::App(app), .. } => _ = self.apps.insert(app.clone()),
            Command::SetAlarm { subject: Subject::Job(job), .. } => _ = self.jobs.insert(job.clone()),
            Command::Atomic(commands) => commands.iter().for_each(|command| self.add_command(state, command)),
            // Launches are known as `ProposedLaunch`. Each decision checks unreachable tasks and disconnected frameworks. The
            // scheduler proposes no other commands, except kills that frameworks have requested, which it does not repeat.
            _ => {}
        }
    }
}

/// Whether a definition with these volumes mounts those of others.
fn borrows(requests: &[VolumeRequest]) -> bool {
    !requests.iter().all(VolumeRequest::is_own)
}
