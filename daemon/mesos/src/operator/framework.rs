//! Frameworks in responses.

use super::cluster::{Cluster, Ended, seconds};
use super::resources::Resources;
use super::task::{Label, TaskList};
use drover_core::leader::offers::Offer;
use drover_core::leader::{role_of_app, role_of_jobs};
use drover_core::model::frameworks::framework::{self, Capability, FrameworkInfo};
use drover_core::model::ids::{AgentId, FrameworkId, OfferId, Role};
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::task::{Task, TaskState};
use drover_core::model::time::Millis;
use drover_core::state::ClusterState;
use itertools::Itertools;
use serde::{Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};

/// A framework with what the responses about it are made of.
pub(super) struct FrameworkRow<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) framework: framework::Framework,
    /// Its tasks, without its executors.
    pub(super) tasks: Vec<&'a Task>,
    pub(super) executors: Vec<&'a Task>,
    pub(super) offers: Vec<&'a Offer>,
    /// Those of all frameworks.
    ended: &'a [Ended<'a>],
}

impl<'a> FrameworkRow<'a> {
    /// One registered framework.
    pub(super) fn new(Cluster { state, offers, ended, .. }: Cluster<'a>, framework: framework::Framework) -> Self {
        let tasks = state.tasks_of_framework(&framework.id).collect_vec();
        let executors = state.executors_of(&framework.id, None).collect_vec();
        let offers = offers.iter().map(|offer| &**offer).filter(|offer| offer.framework == framework.id).collect_vec();
        Self { state, framework, tasks, executors, offers, ended }
    }
}

/// All frameworks with their tasks: first the two that are part of the leader.
pub(super) fn frameworks_with_tasks(cluster: Cluster<'_>) -> impl Iterator<Item = FrameworkRow<'_>> {
    let (mut tasks, mut executors) = (BTreeMap::<FrameworkId, Vec<&Task>>::new(), BTreeMap::<FrameworkId, Vec<&Task>>::new());
    for task in cluster.state.tasks.values() {
        let list = if task.spec.is_executor() { &mut executors } else { &mut tasks };
        list.entry(task.spec.workload.framework()).or_default().push(task);
    }
    let mut offers: BTreeMap<&FrameworkId, Vec<&Offer>> = BTreeMap::new();
    for offer in cluster.offers {
        offers.entry(&offer.framework).or_default().push(offer);
    }
    list_frameworks(cluster).map(move |framework| FrameworkRow {
        state: cluster.state,
        ended: cluster.ended,
        tasks: tasks.remove(&framework.id).unwrap_or_default(),
        executors: executors.remove(&framework.id).unwrap_or_default(),
        offers: offers.remove(&framework.id).unwrap_or_default(),
        framework,
    })
}

/// The two frameworks that are part of the leader, as Marathon and Chronos would register, and the registered ones.
pub(super) fn list_frameworks(cluster: Cluster<'_>) -> impl Iterator<Item = framework::Framework> {
    let Cluster { state, server, .. } = cluster;
    let of_leader = |id: FrameworkId, name: &str, roles: BTreeSet<Role>| framework::Framework {
        id,
        info: FrameworkInfo {
            name: name.to_owned(),
            user: String::new(),
            roles,
            failover_timeout: Millis(0),
            checkpoint: true,
            capabilities: [Capability::TaskKillingState, Capability::PartitionAware, Capability::MultiRole]
                .into_iter()
                .collect(),
            principal: None,
            hostname: server.leader.as_ref().map(|leader| leader.host.clone()),
            webui_url: server.webui_url.clone(),
            labels: Vec::new(),
        },
        registered_at: server.started_at,
        subscribed_at: server.started_at,
        disconnected: None,
    };
    let roles_of_apps = state.apps.values().map(|record| role_of_app(&record.app)).collect::<BTreeSet<_>>();
    let apps = of_leader(FrameworkId::apps(), "marathon", roles_of_apps);
    let jobs = of_leader(FrameworkId::jobs(), "chronos", std::iter::once(role_of_jobs()).collect::<BTreeSet<_>>());
    [apps, jobs].into_iter().chain(state.frameworks.values().cloned())
}

/// The fields of a framework that every response has.
#[derive(Debug, Clone, Serialize)]
struct Essentials {
    id: FrameworkId,
    name: String,
    /// mesos-dns returns the address of this host for the name of the framework.
    hostname: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    webui_url: Option<String>,
    active: bool,
    connected: bool,
    recovered: bool,
    capabilities: BTreeSet<Capability>,
    used_resources: Resources,
    offered_resources: Resources,
}

impl FrameworkRow<'_> {
    pub(super) fn used(&self) -> Scalars {
        self.tasks.iter().chain(&self.executors).fold(Scalars::default(), |sum, task| sum.plus(&task.allocation.total()))
    }

    pub(super) fn offered(&self) -> Scalars {
        self.offers.iter().fold(Scalars::default(), |sum, offer| sum.plus(&offer.resources.total()))
    }

    fn essentials(&self) -> Essentials {
        let framework::Framework { id, info, disconnected, .. } = &self.framework;
        let is_connected = disconnected.is_none();
        Essentials {
            id: id.clone(),
            name: info.name.clone(),
            hostname: info.hostname.clone().unwrap_or_default(),
            webui_url: info.webui_url.clone(),
            active: is_connected,
            connected: is_connected,
            recovered: false,
            capabilities: info.capabilities.clone(),
            used_resources: self.used().into(),
            offered_resources: self.offered().into(),
        }
    }
}

/// A framework in `/state` and `/frameworks`.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Framework<'a> {
    #[serde(flatten)]
    essentials: Essentials,
    user: String,
    failover_timeout: f64,
    checkpoint: bool,
    registered_time: f64,
    reregistered_time: f64,
    /// 0 while it is connected.
    unregistered_time: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    principal: Option<String>,
    resources: Resources,
    /// Only without the capability `MULTI_ROLE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<Role>,
    /// Only with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    roles: Option<BTreeSet<Role>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    labels: Vec<Label<String>>,
    tasks: TaskList<'a>,
    unreachable_tasks: TaskList<'a>,
    completed_tasks: TaskList<'a>,
    offers: Vec<OfferItem<'a>>,
    executors: Vec<Executor<'a>>,
}

impl<'a> From<FrameworkRow<'a>> for Framework<'a> {
    fn from(row: FrameworkRow<'a>) -> Self {
        let (essentials, resources) = (row.essentials(), row.used().plus(&row.offered()).into());
        let is_multi_role = row.framework.has(Capability::MultiRole);
        let FrameworkRow { state, framework, tasks, executors, offers, ended } = row;
        let is_own = |task: &&Task| !task.spec.is_executor() && task.spec.workload.framework() == framework.id;
        let completed = ended.iter().rev().map(|end| end.task).filter(is_own).collect_vec();
        let framework::Framework { info, registered_at, subscribed_at, disconnected, .. } = framework;
        let (unreachable, tasks) = tasks.into_iter().partition(|task| task.state == TaskState::Unreachable);
        Self {
            essentials,
            user: info.user,
            failover_timeout: info.failover_timeout.0 as f64 / 1000.0,
            checkpoint: info.checkpoint,
            registered_time: seconds(registered_at),
            reregistered_time: seconds(subscribed_at),
            unregistered_time: disconnected.map_or(0.0, |disconnection| seconds(disconnection.since)),
            principal: info.principal,
            resources,
            role: info.roles.first().filter(|_| !is_multi_role).cloned(),
            roles: Some(info.roles).filter(|_| is_multi_role),
            labels: info.labels.into_iter().map(|(key, value)| Label { key, value }).collect_vec(),
            tasks: TaskList { state, ended, tasks },
            unreachable_tasks: TaskList { state, ended, tasks: unreachable },
            completed_tasks: TaskList { state, ended, tasks: completed },
            offers: offers.into_iter().map(OfferItem::from).collect_vec(),
            executors: executors.into_iter().map(Executor::from).collect_vec(),
        }
    }
}

/// An executor. What its framework has sent about it is left out, because it may contain secrets.
#[derive(Debug, Clone, Serialize)]
struct Executor<'a> {
    executor_id: &'a str,
    name: &'a str,
    framework_id: FrameworkId,
    slave_id: &'a AgentId,
    resources: Resources,
}

impl<'a> From<&'a Task> for Executor<'a> {
    fn from(executor: &'a Task) -> Self {
        let workload = &executor.spec.workload;
        Self {
            executor_id: workload.name(),
            name: workload.name(),
            framework_id: workload.framework(),
            slave_id: &executor.agent,
            resources: Resources::of_task(&executor.allocation),
        }
    }
}

/// An outstanding offer.
#[derive(Debug, Clone, Serialize)]
struct OfferItem<'a> {
    id: &'a OfferId,
    framework_id: &'a FrameworkId,
    slave_id: &'a AgentId,
    resources: Resources,
}

impl<'a> From<&'a Offer> for OfferItem<'a> {
    fn from(offer: &'a Offer) -> Self {
        Self {
            id: &offer.id,
            framework_id: &offer.framework,
            slave_id: &offer.agent,
            resources: Resources::from(&*offer.resources),
        }
    }
}

/// A framework in `/state-summary`.
#[derive(Debug, Clone, Serialize)]
pub(super) struct FrameworkSummary<'a> {
    #[serde(flatten)]
    essentials: Essentials,
    #[serde(flatten)]
    task_counts: StateCounts,
    slave_ids: BTreeSet<&'a AgentId>,
}

impl<'a> From<FrameworkRow<'a>> for FrameworkSummary<'a> {
    fn from(row: FrameworkRow<'a>) -> Self {
        Self {
            essentials: row.essentials(),
            task_counts: StateCounts::new(&row.tasks),
            slave_ids: row.tasks.iter().map(|task| &task.agent).collect(),
        }
    }
}

/// The states that Mesos counts.
const STATES: [TaskState; 10] = [
    TaskState::Staging,
    TaskState::Starting,
    TaskState::Running,
    TaskState::Killing,
    TaskState::Finished,
    TaskState::Killed,
    TaskState::Failed,
    TaskState::Lost,
    TaskState::Error,
    TaskState::Unreachable,
];

/// The number of tasks in each of [`STATES`].
#[derive(Debug, Clone)]
pub(super) struct StateCounts([u32; STATES.len()]);

impl StateCounts {
    pub(super) fn new(tasks: &[&Task]) -> Self {
        let mut counts = [0; STATES.len()];
        for task in tasks.iter().filter(|task| !task.spec.is_executor()) {
            if let Some(at) = STATES.iter().position(|state| *state == task.visible_state()) {
                counts[at] += 1;
            }
        }
        Self(counts)
    }
}

impl Serialize for StateCounts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(STATES.iter().map(|state| state.as_str()).zip(&self.0))
    }
}
