//! Indexes over the rest of the state. With them the cost of a command depends on what it changes, not on the size of the
//! state. They are not stored, but rebuilt after decoding.

use super::byte_counts::{ByteCounts, bytes_of_updates};
use super::tasks::consumption::Consumption;
use crate::model::apps::deployment::Deployment;
use crate::model::apps::instance::Instance;
use crate::model::cluster::principal::Principal;
use crate::model::frameworks::framework::StatusUpdates;
use crate::model::ids::{
    AgentId, AppId, DeploymentId, FrameworkId, FrameworkTaskId, GroupId, JobName, PrincipalName, RunId, SecretName, TaskId,
    VolumeId,
};
use crate::model::jobs::job::{Job, Run, RunState};
use crate::model::jobs::job_policies::PoolId;
use crate::model::table::Table;
use crate::model::tasks::constraint::CompiledConstraint;
use crate::model::tasks::resources::Pools;
use crate::model::tasks::task::{Task, Workload};
use crate::model::time::Timestamp;
use crate::model::volumes::volume::{Volume, VolumeOwner};
use imbl::{OrdMap, OrdSet};
use litemap::LiteMap;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Index {
    /// Tasks by agent.
    pub(super) by_agent: Groups<AgentId, TaskId>,
    /// Agents by their host name in lower case, reachable or not.
    pub(super) by_host: Groups<String, AgentId>,
    /// The free resources of each reachable agent.
    pub(super) free: OrdMap<AgentId, Arc<Pools>>,
    /// Tasks by app, for all its versions.
    pub(super) by_app: Groups<AppId, TaskId>,
    /// Active instances by app, without those on draining agents and those that are moved.
    active: Table<AppId, ActiveInstances>,
    /// Tasks by job.
    pub(super) by_job: Groups<JobName, TaskId>,
    /// Tasks by each volume that they mount.
    pub(super) by_volume: Groups<VolumeId, TaskId>,
    /// Tasks with volumes of their own, by the number of their instance.
    pub(super) by_number: Groups<(VolumeOwner, u32), TaskId>,
    /// The volumes of each owner by instance and name. No map is empty.
    pub(super) volumes: Table<VolumeOwner, Table<(u32, String), VolumeId>>,
    /// The volumes of each transfer, by its id.
    pub(super) by_transfer: Groups<String, VolumeId>,
    /// Tasks with [`StatusUpdates`] by framework, with the framework's own ids.
    pub(super) by_framework: Groups<FrameworkId, (FrameworkTaskId, TaskId)>,
    /// The executors of frameworks, with their agents.
    pub(super) executors: OrdSet<(FrameworkId, AgentId, TaskId)>,
    /// Agents whose tasks are moved to other agents. Usually there are none.
    pub(super) draining: OrdSet<AgentId>,
    /// The deployment that has locked an app.
    pub(super) locked_by: Table<AppId, DeploymentId>,
    /// Jobs by each of their parents, which need not exist.
    pub(super) children: Groups<JobName, JobName>,
    /// The jobs that have a group, by that.
    pub(super) by_group: Groups<GroupId, JobName>,
    /// The runs in each pool.
    pub(super) pools: Groups<PoolId, RunId>,
    /// The apps with `everyNode`.
    pub(super) coverage: Table<AppId, Coverage>,
    /// The secrets of tasks, with their versions.
    pub(super) secret_uses: OrdSet<(SecretName, u64, TaskId)>,
    /// Principals by the hash of their token.
    pub(super) by_token: Table<String, PrincipalName>,
    /// Principals by the time when their token expires.
    pub(super) principals: ByTime<PrincipalName>,
    /// Join tokens by the time when they expire.
    pub(super) tokens: ByTime<String>,
    /// Removed nodes by the time of their removal.
    pub(super) removed: ByTime<String>,
    /// The size of the state.
    pub(super) byte_counts: ByteCounts,
    /// What counts for the quotas of roles.
    pub(super) consumption: Consumption,
}

/// The nodes of an app with `everyNode`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Coverage {
    pub(super) constraints: Arc<[CompiledConstraint]>,
    /// Those that get an instance.
    pub(super) nodes: OrdSet<AgentId>,
    /// Those that need a decision.
    pub(super) open: OrdSet<AgentId>,
}

/// Non-empty sets of values by key.
pub(super) type Groups<K, V> = Table<K, OrdSet<V>>;

/// The ids of instances with their agents, by [version](Instance::version). No set is empty.
type ActiveInstances = LiteMap<Option<Timestamp>, OrdSet<(AgentId, TaskId)>>;

/// Names in the order of a time.
pub(super) type ByTime<K> = OrdSet<(Timestamp, K)>;

/// Removes and returns the first name if its time satisfies `is_over`.
pub(super) fn take_first<K: Ord + Clone>(names: &mut ByTime<K>, is_over: impl Fn(Timestamp) -> bool) -> Option<K> {
    let first = names.get_min().filter(|(at, _)| is_over(*at))?.clone();
    names.remove(&first);
    Some(first.1)
}

impl Index {
    /// Must be called when an agent is added, removed or renamed.
    pub(super) fn move_host(&mut self, agent: &AgentId, before: Option<&str>, after: Option<&str>) {
        if before != after {
            before.into_iter().for_each(|host| take(&mut self.by_host, &host.to_ascii_lowercase(), agent));
            after.into_iter().for_each(|host| put(&mut self.by_host, &host.to_ascii_lowercase(), agent));
        }
    }

    pub(super) fn lock(&mut self, deployment: &Deployment) {
        for app in deployment.apps() {
            self.locked_by.insert(app.clone(), deployment.id.clone());
        }
    }

    pub(super) fn unlock(&mut self, deployment: &Deployment) {
        for app in deployment.apps() {
            self.locked_by.remove(app);
        }
    }

    pub(super) fn add(&mut self, task: &Task) {
        self.consumption.add_task(task);
        for secret in task.spec.options.secrets() {
            self.secret_uses.insert((secret.name.clone(), secret.version, task.id.clone()));
        }
        put(&mut self.by_agent, &task.agent, &task.id);
        task.spec.volume_ids().for_each(|volume| put(&mut self.by_volume, volume, &task.id));
        number_of(task).iter().for_each(|number| put(&mut self.by_number, number, &task.id));
        match &task.spec.workload {
            Workload::App { .. } if task.spec.options.one_off.is_some() => {}
            Workload::App { app, .. } => {
                put(&mut self.by_app, app, &task.id);
                self.update_active(task);
            }
            Workload::Run { job, .. } => put(&mut self.by_job, job, &task.id),
            Workload::Framework { framework, .. } if task.spec.is_executor() => {
                self.executors.insert((framework.clone(), task.agent.clone(), task.id.clone()));
            }
            Workload::Framework { .. } => {}
        }
    }

    /// Must be called when a task has become [active](Task::is_active) or inactive, or when its agent starts or stops draining.
    pub(super) fn update_active(&mut self, task: &Task) {
        let Some(app) = task.spec.instance_of() else { return };
        let instance = Instance::of(task);
        if instance.is_active() && !task.is_moving && !self.draining.contains(instance.agent()) {
            let instances =
                self.active.get_or_insert_with(app.clone(), ActiveInstances::default).entry(instance.version()).or_default();
            instances.insert((instance.agent().clone(), instance.id().clone()));
        } else {
            self.remove_active(app, instance);
        }
    }

    fn remove_active(&mut self, app: &AppId, instance: Instance<'_>) {
        let Some(versions) = self.active.get_known_mut(app) else { return };
        if let Some(instances) = versions.get_mut(&instance.version()) {
            instances.remove(&(instance.agent().clone(), instance.id().clone()));
        }
        versions.retain(|_, instances| !instances.is_empty());
        if versions.is_empty() {
            self.active.remove(app);
        }
    }

    pub(super) fn remove(&mut self, task: &Task) {
        self.consumption.remove_task(task);
        for secret in task.spec.options.secrets() {
            self.secret_uses.remove(&(secret.name.clone(), secret.version, task.id.clone()));
        }
        take(&mut self.by_agent, &task.agent, &task.id);
        task.spec.volume_ids().for_each(|volume| take(&mut self.by_volume, volume, &task.id));
        number_of(task).iter().for_each(|number| take(&mut self.by_number, number, &task.id));
        match &task.spec.workload {
            Workload::App { .. } if task.spec.options.one_off.is_some() => {}
            Workload::App { app, .. } => {
                take(&mut self.by_app, app, &task.id);
                self.remove_active(app, Instance::of(task));
            }
            Workload::Run { job, .. } => take(&mut self.by_job, job, &task.id),
            Workload::Framework { framework, .. } if task.spec.is_executor() => {
                self.executors.remove(&(framework.clone(), task.agent.clone(), task.id.clone()));
            }
            Workload::Framework { .. } => {}
        }
    }

    pub(super) fn add_volume(&mut self, volume: &Volume) {
        let ids = self.volumes.get_or_insert_with(volume.owner.clone(), Table::default);
        ids.insert((volume.instance, volume.name.clone()), volume.id.clone());
        volume.phase.transfer().iter().for_each(|transfer| put(&mut self.by_transfer, &transfer.id, &volume.id));
    }

    pub(super) fn remove_volume(&mut self, volume: &Volume) {
        volume.phase.transfer().iter().for_each(|transfer| take(&mut self.by_transfer, &transfer.id, &volume.id));
        let Some(ids) = self.volumes.get_mut(&volume.owner) else { return };
        let key = (volume.instance, volume.name.clone());
        if ids.get(&key) == Some(&volume.id) {
            ids.remove(&key);
        }
        if ids.is_empty() {
            self.volumes.remove(&volume.owner);
        }
    }

    pub(super) fn add_status_updates(&mut self, task: &TaskId, updates: &StatusUpdates) {
        put(&mut self.by_framework, &updates.framework, &(updates.task.clone(), task.clone()));
        self.byte_counts.change_framework(0, bytes_of_updates(updates));
    }

    pub(super) fn remove_status_updates(&mut self, task: &TaskId, updates: &StatusUpdates) {
        take(&mut self.by_framework, &updates.framework, &(updates.task.clone(), task.clone()));
        self.byte_counts.change_framework(bytes_of_updates(updates), 0);
    }

    /// Number of active instances of an app, for `version` and later ones.
    pub(super) fn count_since(&self, app: &AppId, version: Timestamp) -> usize {
        let versions = self.active.get(app).into_iter().flat_map(LiteMap::iter);
        versions.filter(|(own, _)| **own >= Some(version)).map(|(_, instances)| instances.len()).sum()
    }

    /// Number of active instances of an app, from the version `since` on, on an agent that is not draining.
    pub(super) fn count_on(&self, app: &AppId, agent: &AgentId, since: Option<Timestamp>) -> usize {
        static SMALLEST: LazyLock<TaskId> = LazyLock::new(|| TaskId::new(""));
        let first = (agent.clone(), SMALLEST.clone());
        let is_there = |(own, _): &&(AgentId, TaskId)| own == agent;
        let versions = self.active.get(app).into_iter().flat_map(LiteMap::iter);
        let versions = versions.filter(|(version, _)| **version >= since).map(|(_, tasks)| tasks);
        // Usually there is none. One lookup shows that, and costs much less than an iterator.
        let with_tasks = versions.filter(|tasks| tasks.get_next(&first).filter(is_there).is_some());
        with_tasks.map(|tasks| tasks.range::<_, (AgentId, TaskId)>(&first..).take_while(is_there).count()).sum()
    }

    /// Adds a job to the dependents of its parents, which are the keys of `parent_successes`.
    pub(super) fn add_child(&mut self, job: &JobName, parent_successes: &BTreeMap<JobName, u32>) {
        parent_successes.keys().for_each(|parent| put(&mut self.children, parent, job));
    }

    pub(super) fn remove_child(&mut self, job: &JobName, parent_successes: &BTreeMap<JobName, u32>) {
        parent_successes.keys().for_each(|parent| take(&mut self.children, parent, job));
    }

    /// Adds what follows from the group and the policies of a job. `runs`: those of all jobs.
    pub(super) fn add_job(&mut self, job: &Job, runs: &Table<RunId, Run>) {
        job.options.group.iter().for_each(|group| put(&mut self.by_group, group, &job.name));
        for (pool, _) in job.pools() {
            let launched =
                runs.range(RunId::range_of(&job.name)).filter(|(_, run)| !matches!(run.state, RunState::Queued { .. }));
            launched.for_each(|(id, _)| put(&mut self.pools, &pool, id));
        }
    }

    pub(super) fn remove_job(&mut self, job: &Job, runs: &Table<RunId, Run>) {
        job.options.group.iter().for_each(|group| take(&mut self.by_group, group, &job.name));
        for (pool, _) in job.pools() {
            runs.range(RunId::range_of(&job.name)).for_each(|(id, _)| take(&mut self.pools, &pool, id));
        }
    }

    pub(super) fn add_principal(&mut self, name: &PrincipalName, principal: &Principal) {
        self.by_token.insert(principal.token_hash.clone(), name.clone());
        self.principals.insert((principal.expires_at, name.clone()));
    }

    pub(super) fn remove_principal(&mut self, name: &PrincipalName, principal: &Principal) {
        self.by_token.remove(&principal.token_hash);
        self.principals.remove(&(principal.expires_at, name.clone()));
    }
}

fn number_of(task: &Task) -> Option<(VolumeOwner, u32)> {
    let number = task.spec.instance_number()?;
    Some((VolumeOwner::of_task(&task.spec)?, number))
}

pub(super) fn put<K: Ord + Clone, V: Ord + Clone>(groups: &mut Groups<K, V>, key: &K, value: &V) {
    groups.get_or_insert_with(key.clone(), OrdSet::default).insert(value.clone());
}

pub(super) fn take<K: Ord + Clone, V: Ord + Clone>(groups: &mut Groups<K, V>, key: &K, value: &V) {
    let Some(group) = groups.get_known_mut(key) else { return };
    group.remove(value);
    if group.is_empty() {
        groups.remove(key);
    }
}
