//! Apps in responses: the definition in canonical form, and the parts that clients request in addition.

use super::checks::{self, HealthCheckView, ReadinessCheckResult, ReadinessCheckView};
use super::container::ContainerView;
use super::embed::Embed;
use super::network::NetworkView;
use super::persistent::ResidencyView;
use super::rollout::RolloutView;
use super::routes::RouteView;
use super::secrets::{self, SourceView};
use super::sidecars::SidecarsView;
use super::standby::StandbyView;
use super::task::Task;
use super::{Decimal, Time};
use crate::drover::RolloutStatus;
use crate::notifier::NotifyView;
use crate::template::backup::BackupView;
use crate::template::downloads::DownloadView;
use crate::template::network::NetworkMode;
use crate::template::options::OptionsView;
use crate::template::secrets::ValueView;
use drover_core::decide::settling::{self, Settling};
use drover_core::model::apps::app::{self, KillSelection};
use drover_core::model::apps::instance::Instance;
use drover_core::model::ids::{AgentId, AppId, DeploymentId, Role, TaskId};
use drover_core::model::tasks::task::{Program, TaskFailure, TaskState};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::{AppRecord, ClusterState};
use itertools::Itertools;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// An app as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonApp"))]
#[serde(rename_all = "camelCase")]
pub struct App<'a> {
    #[serde(flatten)]
    definition: Definition<'a>,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    counts: Option<Counts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deployments: Option<Vec<Id<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tasks: Option<Vec<Task<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_task_failure: Option<LastTaskFailure<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    readiness_check_results: Option<Vec<ReadinessCheckResult<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    task_stats: Option<BTreeMap<&'static str, Stats>>,
    /// An extension of drover; only on request.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<&'a BTreeMap<String, String>>,
    /// An extension of drover; only with `embed=unit` or `embed=settling`.
    #[serde(flatten)]
    notify: NotifyView<'a>,
    /// Settling time in the definition. An extension of drover; only on request.
    #[serde(skip_serializing_if = "Option::is_none")]
    settling_seconds: Option<Decimal>,
    /// Number of instances of the current configuration that have passed the settling time. An extension of drover; only on
    /// request.
    #[serde(skip_serializing_if = "Option::is_none")]
    tasks_up: Option<u32>,
    /// Number of instances that have finished, if there are any. An extension of drover; only with `embed=settling`.
    #[serde(skip_serializing_if = "Option::is_none")]
    tasks_finished: Option<usize>,
    /// An extension of drover; only with `embed=settling`.
    #[serde(skip_serializing_if = "Option::is_none")]
    rollout_status: Option<RolloutStatus>,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonId"))]
struct Id<'a> {
    #[cfg_attr(test, schemars(with = "String"))]
    id: &'a DeploymentId,
}

impl<'a> App<'a> {
    /// The definition with all fields that Marathon lacks, to compare it with another.
    pub fn whole_definition(app: &'a app::App) -> Self {
        Self::definition(app, &Embed { unit: true, settling: true, ..Embed::default() })
    }

    /// Only the definition, for a version of an app.
    pub fn definition(app: &'a app::App, embed: &Embed) -> Self {
        Self {
            definition: Definition::of(app),
            counts: None,
            deployments: None,
            tasks: None,
            last_task_failure: None,
            readiness_check_results: None,
            task_stats: None,
            unit: embed.unit.then_some(&app.properties),
            notify: if embed.unit || embed.settling { NotifyView::of(&app.notify) } else { NotifyView::default() },
            settling_seconds: app.settling.filter(|_| embed.settling).map(|span| Decimal::milli(span.0)),
            tasks_up: None,
            tasks_finished: None,
            rollout_status: None,
        }
    }

    /// An existing app.
    pub fn of(state: &'a ClusterState, record: &'a AppRecord, embed: &Embed, now: Timestamp) -> Self {
        let id = &record.app.id;
        let deployments = || state.deployments_of(id).map(|deployment| Id { id: &deployment.id }).collect_vec();
        let failure = record.last_failure.as_ref().filter(|_| embed.last_task_failure);
        let settling = embed.settling.then(|| Settling::of(state, &record.app));
        let task = |task: &'a drover_core::model::tasks::task::Task| {
            let view = Task::of(state, task)?;
            Some(match settling {
                Some(settling) => view.with_own(&task.host, settling.is_up(Instance::of(task), now)),
                None => view,
            })
        };
        Self {
            counts: embed.counts.then(|| Counts::of(state.tasks_of_app(id))),
            deployments: embed.deployments.then(deployments),
            tasks: embed.tasks.then(|| state.tasks_of_app(id).filter_map(task).collect_vec()),
            last_task_failure: failure.map(|failure| LastTaskFailure::of(id, failure)),
            readiness_check_results: embed.readiness.then(|| checks::readiness(state, id)),
            task_stats: embed.task_stats.then(|| stats(state, &record.app, now)),
            rollout_status: embed.settling.then(|| RolloutStatus::of(record)).flatten(),
            tasks_finished: Some(record.finished.len()).filter(|count| embed.settling && *count > 0),
            tasks_up: embed.settling.then(|| settling::count_up(state, &record.app, now)),
            ..Self::definition(&record.app, embed)
        }
    }

    /// An app whose creation was accepted, and which has no tasks yet.
    pub fn accepted(app: &'a app::App, deployment: &'a DeploymentId) -> Self {
        Self {
            counts: Some(Counts::default()),
            deployments: Some(vec![Id { id: deployment }]),
            tasks: Some(Vec::new()),
            ..Self::definition(app, &Embed::default())
        }
    }
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonAppSettings"))]
#[serde(rename_all = "camelCase")]
struct Definition<'a> {
    #[cfg_attr(test, schemars(with = "String"))]
    id: &'a AppId,
    #[serde(skip_serializing_if = "Option::is_none")]
    cmd: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    args: Option<&'a [String]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    container: Option<ContainerView<'a>>,
    instances: u32,
    /// An extension of drover. Then `instances` is the number of its nodes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    every_node: bool,
    /// An extension of drover: its name gives one lasting address also if it has several instances.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    stable_address: bool,
    /// An extension of drover: it is placed before other apps.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    high_priority: bool,
    /// An extension of drover: its further names in its group.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    aliases: Vec<&'a str>,
    /// An extension of drover: false if its tasks get neither `HOST` nor the variables of their ports.
    #[serde(skip_serializing_if = "Option::is_none")]
    port_variables: Option<bool>,
    /// An extension of drover: after which exits an instance is started again, unless that is `always`.
    #[serde(skip_serializing_if = "Option::is_none")]
    restart: Option<String>,
    /// An extension of drover: how its volumes are backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<BackupView<'a>>,
    /// An extension of drover: the copy of its volumes that another node keeps.
    #[serde(skip_serializing_if = "Option::is_none")]
    standby: Option<StandbyView>,
    cpus: Decimal,
    mem: Decimal,
    disk: Decimal,
    gpus: u64,
    executor: &'static str,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    env: BTreeMap<&'a str, ValueView<'a>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    secrets: BTreeMap<&'a str, SourceView<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fetch: Vec<DownloadView<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    constraints: Vec<Vec<&'a str>>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    dependencies: &'a BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    accepted_resource_roles: &'a BTreeSet<Role>,
    backoff_seconds: Decimal,
    backoff_factor: Decimal,
    max_launch_delay_seconds: Decimal,
    #[serde(skip_serializing_if = "Option::is_none")]
    task_kill_grace_period_seconds: Option<Decimal>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    health_checks: Vec<HealthCheckView<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    readiness_checks: Vec<ReadinessCheckView<'a>>,
    /// A probe whose result is only shown, as `checkResult` of each task.
    #[serde(skip_serializing_if = "Option::is_none")]
    check: Option<serde_json::Value>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    tty: bool,
    #[cfg_attr(test, schemars(with = "String"))]
    kill_selection: KillSelection,
    labels: &'a BTreeMap<String, String>,
    networks: &'static [NetworkView],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    routes: Vec<RouteView<'a>>,
    require_ports: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    port_definitions: Option<Vec<PortDefinition<'a>>>,
    upgrade_strategy: UpgradeStrategy,
    /// An extension of drover.
    #[serde(skip_serializing_if = "Option::is_none")]
    rollout: Option<RolloutView>,
    /// An extension of drover.
    #[serde(skip_serializing_if = "Option::is_none")]
    before_deploy: Option<crate::template::one_off::View>,
    unreachable_strategy: UnreachableStrategy,
    #[serde(skip_serializing_if = "Option::is_none")]
    residency: Option<ResidencyView>,
    #[cfg_attr(test, schemars(with = "String"))]
    role: &'a Role,
    #[serde(flatten)]
    options: OptionsView<'a>,
    #[serde(flatten)]
    sidecars: SidecarsView<'a>,
    version: Time,
    version_info: VersionInfo,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonPortDefinition"))]
struct PortDefinition<'a> {
    port: u16,
    protocol: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'a str>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    labels: &'a BTreeMap<String, String>,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonUpgradeStrategy"))]
#[serde(rename_all = "camelCase")]
struct UpgradeStrategy {
    minimum_health_capacity: Decimal,
    maximum_over_capacity: Decimal,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonUnreachableStrategy"))]
#[serde(untagged)]
enum UnreachableStrategy {
    Disabled(&'static str),
    #[serde(rename_all = "camelCase")]
    After {
        inactive_after_seconds: Decimal,
        expunge_after_seconds: Decimal,
    },
}

#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonVersionInfo"))]
#[serde(rename_all = "camelCase")]
struct VersionInfo {
    last_scaling_at: Time,
    last_config_change_at: Time,
}

impl<'a> Definition<'a> {
    fn of(app: &'a app::App) -> Self {
        let seconds = |span: Millis| Decimal::milli(span.0);
        let (cmd, args) = match &app.program {
            Program::Shell(line) => (Some(line.as_str()), None),
            Program::Argv(args) => (None, Some(args.as_slice()).filter(|args| !args.is_empty())),
        };
        let constraint = |c: &'a app::Constraint| {
            [Some(c.field.as_str()), Some(c.operator.as_str()), c.value.as_deref()].into_iter().flatten().collect_vec()
        };
        let port = |port: &'a app::PortDefinition| PortDefinition {
            port: port.port,
            protocol: &port.protocol,
            name: port.name.as_deref(),
            labels: &port.labels,
        };
        let mode = NetworkMode::of(app.container.as_deref(), &app.options);
        Self {
            id: &app.id,
            cmd,
            args,
            user: app.user.as_deref(),
            container: ContainerView::of(app),
            instances: app.instances,
            every_node: app.every_node,
            stable_address: app.has_stable_address,
            high_priority: app.high_priority,
            aliases: app.aliases.iter().filter_map(|alias| alias.segments().last()).collect(),
            port_variables: app.omits_port_variables.then_some(false),
            restart: Some(app.backoff.restart()).filter(|restart| restart != "always"),
            backup: BackupView::of(&app.backup),
            standby: app.standby.map(StandbyView::of),
            cpus: Decimal::milli(app.resources.cpus_milli),
            mem: Decimal::mebibytes(app.resources.mem_bytes),
            disk: Decimal::mebibytes(app.resources.disk_bytes),
            gpus: app.resources.gpus,
            executor: "",
            env: secrets::env(app),
            secrets: secrets::sources(app),
            constraints: app.constraints.iter().map(constraint).collect_vec(),
            dependencies: &app.dependencies,
            accepted_resource_roles: &app.accepted_roles,
            backoff_seconds: seconds(app.backoff.initial),
            backoff_factor: Decimal::milli(app.backoff.factor_milli),
            max_launch_delay_seconds: seconds(app.backoff.max),
            task_kill_grace_period_seconds: app.kill_grace.map(seconds),
            health_checks: app.checks.health.iter().map(HealthCheckView::of).collect_vec(),
            readiness_checks: app.checks.readiness.as_deref().into_iter().map(ReadinessCheckView::of).collect_vec(),
            check: app.options.status_check.as_deref().map(super::status_check::view),
            tty: app.options.has_terminal,
            kill_selection: app.kill_selection,
            labels: &app.labels,
            networks: NetworkView::of(mode),
            routes: app.routes.iter().map(RouteView::of).collect_vec(),
            require_ports: app.require_ports,
            port_definitions: (mode == NetworkMode::Host).then(|| app.ports.iter().map(port).collect_vec()),
            rollout: RolloutView::of(app.rollout),
            before_deploy: app.before_deploy.as_deref().map(crate::template::one_off::view),
            upgrade_strategy: UpgradeStrategy {
                minimum_health_capacity: Decimal::milli(app.upgrade.min_health_milli.into()),
                maximum_over_capacity: Decimal::milli(app.upgrade.max_over_milli.into()),
            },
            unreachable_strategy: match app.unreachable {
                app::UnreachableStrategy::Disabled => UnreachableStrategy::Disabled("disabled"),
                app::UnreachableStrategy::After { inactive, expunge } => UnreachableStrategy::After {
                    inactive_after_seconds: seconds(inactive),
                    expunge_after_seconds: seconds(expunge),
                },
            },
            residency: ResidencyView::of(app),
            role: &app.role,
            fetch: app.options.downloads.iter().map(DownloadView::of_app).collect_vec(),
            options: OptionsView::of_app(app),
            sidecars: SidecarsView::of(app),
            version: Time(app.version),
            version_info: VersionInfo {
                last_scaling_at: Time(app.last_scaling_at),
                last_config_change_at: Time(app.last_config_change_at),
            },
        }
    }
}

/// Number of tasks by state. A running task without health checks is neither healthy nor unhealthy.
#[derive(Debug, Clone, Copy, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonCounts"))]
#[serde(rename_all = "camelCase")]
struct Counts {
    tasks_staged: usize,
    tasks_running: usize,
    tasks_healthy: usize,
    tasks_unhealthy: usize,
}

impl Counts {
    fn of<'a>(tasks: impl Iterator<Item = &'a drover_core::model::tasks::task::Task>) -> Self {
        tasks.fold(Self::default(), |mut counts, task| {
            match task.visible_state() {
                TaskState::Staging | TaskState::Starting => counts.tasks_staged += 1,
                TaskState::Running => {
                    counts.tasks_running += 1;
                    match checks::is_healthy(task) {
                        Some(true) => counts.tasks_healthy += 1,
                        Some(false) => counts.tasks_unhealthy += 1,
                        None => {}
                    }
                }
                _ => {}
            }
            counts
        })
    }
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonLastTaskFailure"))]
#[serde(rename_all = "camelCase")]
struct LastTaskFailure<'a> {
    #[cfg_attr(test, schemars(with = "String"))]
    app_id: &'a AppId,
    host: &'a str,
    message: &'a str,
    state: &'static str,
    #[cfg_attr(test, schemars(with = "String"))]
    task_id: &'a TaskId,
    timestamp: Time,
    version: Time,
    #[cfg_attr(test, schemars(with = "String"))]
    slave_id: &'a AgentId,
}

impl<'a> LastTaskFailure<'a> {
    fn of(app_id: &'a AppId, failure: &'a TaskFailure) -> Self {
        Self {
            app_id,
            host: &failure.host,
            message: &failure.message,
            state: failure.state.as_str(),
            task_id: &failure.task,
            timestamp: Time(failure.at),
            version: Time(failure.version),
            slave_id: &failure.agent,
        }
    }
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonStats"))]
struct Stats {
    stats: StatsBody,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonStatsBody"))]
#[serde(rename_all = "camelCase")]
struct StatsBody {
    counts: StatsCounts,
    #[serde(skip_serializing_if = "Option::is_none")]
    life_time: Option<LifeTime>,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonStatsCounts"))]
struct StatsCounts {
    staged: usize,
    running: usize,
    healthy: usize,
    unhealthy: usize,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonLifeTime"))]
#[serde(rename_all = "camelCase")]
struct LifeTime {
    average_seconds: Decimal,
    median_seconds: Decimal,
}

/// Statistics of an app's tasks, grouped by the version that they were launched from. Empty groups are left out.
fn stats(state: &ClusterState, app: &app::App, now: Timestamp) -> BTreeMap<&'static str, Stats> {
    let launched_from =
        |task: &drover_core::model::tasks::task::Task| super::task::app_and_version(task).map(|(_, version)| version);
    let (first, last) = (Timestamp(i64::MIN), Timestamp(i64::MAX));
    let groups = [
        ("startedAfterLastScaling", app.last_scaling_at..last),
        ("withLatestConfig", app.last_config_change_at..last),
        ("withOutdatedConfig", first..app.last_config_change_at),
        ("totalSummary", first..last),
    ];
    let mut stats = BTreeMap::new();
    for (name, versions) in groups {
        let is_in_group = |task: &&_| launched_from(task).is_some_and(|version| versions.contains(&version));
        let tasks = state.tasks_of_app(&app.id).filter(is_in_group).collect_vec();
        if tasks.is_empty() {
            continue;
        }
        let Counts { tasks_staged, tasks_running, tasks_healthy, tasks_unhealthy } = Counts::of(tasks.iter().copied());
        let counts =
            StatsCounts { staged: tasks_staged, running: tasks_running, healthy: tasks_healthy, unhealthy: tasks_unhealthy };
        let mut ages: Vec<u64> = tasks.iter().filter_map(|task| Some(now.since(task.started_at?).0)).collect_vec();
        ages.sort_unstable();
        let life_time = (!ages.is_empty()).then(|| LifeTime {
            average_seconds: Decimal::milli(ages.iter().sum::<u64>() / ages.len() as u64),
            median_seconds: Decimal::milli(ages[ages.len() / 2].midpoint(ages[(ages.len() - 1) / 2])),
        });
        stats.insert(name, Stats { stats: StatsBody { counts, life_time } });
    }
    stats
}
