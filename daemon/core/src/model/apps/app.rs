//! Apps: programs that are kept running in a number of instances. The fields are the supported part of Marathon's app
//! definition.

use crate::model::apps::one_off::OneOffCommand;
use crate::model::apps::rollout::RolloutPolicy;
use crate::model::apps::route::Route;
use crate::model::cluster::notifier::Notify;
use crate::model::cluster::secret::SecretNotation;
use crate::model::ids::{AppId, Role};
use crate::model::sparse::Sparse;
use crate::model::tasks::container::{Network, PortMapping};
use crate::model::tasks::health::{AddressKind, Checks, Endpoint, PortRef};
use crate::model::tasks::image::{Container, ContainerKind};
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task_options::TaskOptions;
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::backup::BackupPolicy;
use crate::model::volumes::standby::StandbyPolicy;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub use crate::model::tasks::task::{KILL_GRACE_DEFAULT, Program};

/// A rule about the agents that tasks may run on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Constraint {
    /// `hostname` or an agent's attribute.
    pub field: String,
    /// The condition for its value.
    pub operator: Operator,
    /// The argument of the operator, as in the definition.
    pub value: Option<String>,
}

/// Marathon's constraint operators, and `EQUALS` of Chronos, which is `IS` for text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Operator {
    /// At most one instance per value.
    Unique,
    /// All instances share one value.
    Cluster,
    /// Spread evenly over the values.
    GroupBy,
    /// At most N per value.
    MaxPer,
    /// The whole value matches a regular expression.
    Like,
    /// The whole value does not match.
    Unlike,
    /// Equal to the value.
    Is,
}

impl Operator {
    /// All operators with their names in the API.
    pub const ALL: [(&'static str, Operator); 7] = [
        ("UNIQUE", Operator::Unique),
        ("CLUSTER", Operator::Cluster),
        ("GROUP_BY", Operator::GroupBy),
        ("MAX_PER", Operator::MaxPer),
        ("LIKE", Operator::Like),
        ("UNLIKE", Operator::Unlike),
        ("IS", Operator::Is),
    ];

    /// Whether it depends on where the other tasks run.
    pub fn counts_tasks(self) -> bool {
        match self {
            Self::Unique | Self::Cluster | Self::GroupBy | Self::MaxPer => true,
            Self::Like | Self::Unlike | Self::Is => false,
        }
    }

    /// Its name in the API, `GROUP_BY`.
    pub fn as_str(self) -> &'static str {
        Self::ALL.iter().find(|(_, operator)| *operator == self).expect("ALL lists every operator").0
    }
}

/// A host port that each instance gets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortDefinition {
    /// The service port; 0 until the leader has assigned one.
    pub port: u16,
    /// `tcp`, `udp` or `udp,tcp`.
    pub protocol: String,
    /// Its name, unique within the app.
    pub name: Option<String>,
    /// Labels for service discovery.
    pub labels: BTreeMap<String, String>,
}

/// The delay before a failed instance is launched again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backoff {
    /// Delay after the first failure.
    pub initial: Millis,
    /// Factor for each further failure, in thousandths: 1150 means 1.15.
    pub factor_milli: u64,
    /// Maximum delay.
    pub max: Millis,
    /// Whether an instance that exits successfully by itself has [finished](crate::state::AppRecord::finished). Otherwise it has failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_success_final: bool,
    /// How often a failed instance is started again before it is [given up](crate::state::AppRecord::given_up). `None`: always.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts_max: Option<u32>,
}

impl Backoff {
    /// For an app that is restarted after every exit.
    pub fn new(initial: Millis, factor_milli: u64, max: Millis) -> Self {
        Self { initial, factor_milli, max, is_success_final: false, restarts_max: None }
    }

    /// The value of `restart` in a definition.
    pub fn restart(self) -> String {
        let when = if self.is_success_final { "on-failure" } else { "always" };
        match self.restarts_max {
            None => when.to_owned(),
            Some(0) => "never".to_owned(),
            Some(count) => format!("{when}:{count}"),
        }
    }

    /// The delay after `count` consecutive failures: `initial × factor^(count - 1)`, at most `max`.
    pub(crate) fn delay(self, count: u32) -> Millis {
        let mut delay = self.initial.0.min(self.max.0);
        for _ in 1..count {
            delay = (u128::from(delay) * u128::from(self.factor_milli) / 1000).min(u128::from(self.max.0)) as u64;
            if delay == self.max.0 || delay == 0 {
                break;
            }
        }
        Millis(delay)
    }

    /// Failures that are closer together count as consecutive. It is at least 10 s, even if the maximum delay is shorter.
    pub(crate) fn consecutive_within(self) -> Millis {
        self.max.max(Millis::from_secs(10))
    }
}

/// Limits for the number of instances while a deployment replaces them, in thousandths of `instances`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeStrategy {
    /// `minimumHealthCapacity` × 1000.
    pub min_health_milli: u32,
    /// `maximumOverCapacity` × 1000.
    pub max_over_milli: u32,
}

/// Which values of an app equal Marathon's default only because a file in drover's own format has named them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedDefaults {
    /// `cpus`.
    pub cpus: bool,
    /// `delaySeconds` of a health check.
    pub delay: bool,
}

/// What happens to instances on an unreachable agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum UnreachableStrategy {
    /// They are never replaced.
    Disabled,
    /// They are replaced and later expunged.
    After {
        /// Time until a replacement is launched.
        inactive: Millis,
        /// Time until the instance is expunged. It is killed if its agent reconnects later.
        expunge: Millis,
    },
}

/// Which instances are killed first when an app is scaled down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum KillSelection {
    /// The newest ones.
    YoungestFirst,
    /// The oldest ones.
    OldestFirst,
}

/// The definition of an app. Use [`App::same_config`], not `==`, to detect a change of the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct App {
    /// Its id.
    pub id: AppId,
    /// The program of its instances.
    pub program: Program,
    /// The user account; `None`: a dynamic user.
    pub user: Option<String>,
    /// The image in which the program runs; then `user` is one of the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<Box<Container>>,
    /// Desired number of instances.
    pub instances: u32,
    /// Whether it has one instance on each node that fits its constraints. Then the state keeps `instances` at the number of
    /// [these nodes](crate::state::ClusterState::nodes_for).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub every_node: bool,
    /// Whether its name gives [its own address](crate::state::ClusterState::app_addresses) also if it has several instances.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_stable_address: bool,
    /// It is no part of its configuration.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub named_defaults: NamedDefaults,
    /// Further names in its group, under which the DNS finds it unless an app has that id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<AppId>,
    /// Whether its launches come before those of the other apps of its role.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub high_priority: bool,
    /// Resources of each instance.
    pub resources: Scalars,
    /// Environment variables. They take precedence over generated ones.
    pub env: BTreeMap<String, String>,
    /// Whether its tasks get neither `HOST` nor the variables of their ports.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omits_port_variables: bool,
    /// Labels for users and tools.
    pub labels: BTreeMap<String, String>,
    /// The host ports of each instance.
    pub ports: Vec<PortDefinition>,
    /// Whether the host ports must equal the service ports.
    pub require_ports: bool,
    /// Rules about the agents that instances may run on.
    pub constraints: Vec<Constraint>,
    /// The delay before a failed instance is launched again.
    pub backoff: Backoff,
    /// Time between SIGTERM and SIGKILL; `None`: [`KILL_GRACE_DEFAULT`].
    pub kill_grace: Option<Millis>,
    /// How long an instance must have been running to count as up. The default depends on whether it replaces another version,
    /// see [`crate::decide::settling`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settling: Option<Millis>,
    /// Health and readiness checks.
    #[serde(default, skip_serializing_if = "Checks::is_empty")]
    pub checks: Checks,
    /// Which instances are killed first.
    pub kill_selection: KillSelection,
    /// Limits while instances are replaced.
    pub upgrade: UpgradeStrategy,
    /// Canaries, and when the rollout of a change has failed.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub rollout: RolloutPolicy,
    /// What runs once for each new version, before its instances start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_deploy: Option<Box<OneOffCommand>>,
    /// What happens to instances on an unreachable agent.
    pub unreachable: UnreachableStrategy,
    /// The roles whose resources it may use; empty: all that are offered to its role.
    pub accepted_roles: BTreeSet<Role>,
    /// Its role.
    pub role: Role,
    /// Absolute paths of apps and groups that are started before it in a deployment.
    pub dependencies: BTreeSet<String>,
    /// Requested unit properties, checked by [`crate::model::tasks::sandbox`].
    pub properties: BTreeMap<String, String>,
    /// Newer fields that go to its tasks.
    #[serde(default, skip_serializing_if = "crate::model::sparse::is_unset")]
    pub options: TaskOptions,
    /// How its secrets were written.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub secret_notation: SecretNotation,
    /// Which notifiers get its notices.
    #[serde(default, skip_serializing_if = "crate::model::sparse::is_unset")]
    pub notify: Notify,
    /// How its volumes are backed up.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub backup: Sparse<BackupPolicy>,
    /// Whether another node keeps a copy of the volumes of each instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyPolicy>,
    /// The host names and paths under which edges serve it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    /// Set if it was defined as one of Marathon's pods: that definition as JSON, without its id, version and number of instances. Only
    /// the API reads it, to return the pod as it was written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    /// The version of the definition.
    pub version: Timestamp,
    /// When `instances` last changed.
    pub last_scaling_at: Timestamp,
    /// When anything else last changed, or a restart was last requested. Instances of older
    /// [versions](crate::model::tasks::task::Task::app_version) are replaced.
    pub last_config_change_at: Timestamp,
}

impl App {
    /// An app with one instance, no ports and otherwise Marathon's defaults.
    pub fn new(id: AppId, program: Program) -> Self {
        Self {
            id,
            program,
            user: None,
            container: None,
            instances: 1,
            every_node: false,
            has_stable_address: false,
            named_defaults: NamedDefaults::default(),
            aliases: Vec::new(),
            high_priority: false,
            resources: Scalars { cpus_milli: 1000, mem_bytes: 128 << 20, ..Scalars::default() },
            env: BTreeMap::new(),
            omits_port_variables: false,
            labels: BTreeMap::new(),
            ports: Vec::new(),
            require_ports: false,
            constraints: Vec::new(),
            backoff: Backoff::new(Millis::from_secs(1), 1150, Millis::from_secs(300)),
            kill_grace: None,
            settling: None,
            checks: Checks::default(),
            kill_selection: KillSelection::YoungestFirst,
            upgrade: UpgradeStrategy { min_health_milli: 1000, max_over_milli: 1000 },
            rollout: RolloutPolicy::default(),
            before_deploy: None,
            unreachable: UnreachableStrategy::After { inactive: Millis(0), expunge: Millis(0) },
            accepted_roles: BTreeSet::new(),
            role: Role::any(),
            dependencies: BTreeSet::new(),
            properties: BTreeMap::new(),
            options: TaskOptions::default(),
            secret_notation: SecretNotation::default(),
            notify: Notify::default(),
            backup: Sparse::default(),
            standby: None,
            routes: Vec::new(),
            pod: None,
            version: Timestamp::default(),
            last_scaling_at: Timestamp::default(),
            last_config_change_at: Timestamp::default(),
        }
    }

    /// The role to which the resources of its tasks are charged; `apps` if it has the role `*`.
    pub fn charged_role(&self) -> Role {
        if self.role.is_any() { Role::apps() } else { self.role.clone() }
    }

    /// Its user, if it has a container of the type `DOCKER`.
    pub fn docker_user(&self) -> Option<&str> {
        self.user
            .as_deref()
            .filter(|_| self.container.as_ref().is_some_and(|container| container.kind == ContainerKind::Docker))
    }

    /// The network of its container; the default if it has none, or is on the [cluster network](TaskOptions::network).
    pub fn network(&self) -> &Network {
        self.container.as_ref().map_or(&Network::Host, |container| &container.options.network)
    }

    /// On a bridge and on the cluster network, the mapping of each of its ports.
    pub fn mappings(&self) -> &[PortMapping] {
        self.options.network.as_ref().map_or(self.network().mappings(), |network| &network.mappings)
    }

    /// Whether its port with this index takes a port of the node.
    pub fn has_host_port(&self, index: usize) -> bool {
        self.options.network.as_ref().is_none_or(|network| !network.unpublished.contains(&index))
    }

    /// The index of its port that a check reaches; `None`: the check names another number.
    pub fn checked_port(&self, endpoint: Endpoint) -> Option<usize> {
        let number = match endpoint.port {
            PortRef::Index(index) => return Some(index.into()),
            PortRef::Number(number) => number,
        };
        // Mesos names a port of the container, Marathon one of the node. On the cluster network, both name the task's own.
        let is_own = endpoint.address != AddressKind::Node || self.options.network.is_some();
        let is_checked = |mapping: &PortMapping| {
            let is_inside = is_own && mapping.container_port != 0;
            let port = if is_inside { mapping.container_port } else { mapping.host_port };
            port == number && mapping.protocols().any(|name| name == "tcp")
        };
        match self.network() {
            Network::Host if self.require_ports => self.ports.iter().position(|port| port.port == number),
            _ => self.mappings().iter().position(is_checked),
        }
    }

    /// Whether `other` only differs in the number of instances and in version information.
    pub fn same_config(&self, other: &App) -> bool {
        // Compare the most frequent differences first, to avoid the copy below.
        if self.program != other.program || self.env != other.env || self.labels != other.labels {
            return false;
        }
        self.has_config_of(other.clone())
    }

    /// Whether this version only changes the number of instances of the one `before`.
    pub(crate) fn only_scales(&self, before: &App) -> bool {
        self.last_config_change_at == before.last_config_change_at && self.instances != before.instances
    }

    /// [`App::same_config`] for a caller that has a copy already.
    fn has_config_of(&self, mut copy: App) -> bool {
        copy.instances = self.instances;
        copy.version = self.version;
        copy.last_scaling_at = self.last_scaling_at;
        copy.named_defaults = self.named_defaults;
        copy.last_config_change_at = self.last_config_change_at;
        *self == copy
    }

    /// Whether `other` only differs in CPUs, memory and their limits, and in what [instances can stay for](Self::can_keep_instances).
    pub fn runs_same_program(&self, other: &App) -> bool {
        if self.program != other.program || self.env != other.env || self.labels != other.labels {
            return false;
        }
        let mut copy = other.clone();
        (copy.resources.cpus_milli, copy.resources.mem_bytes) = (self.resources.cpus_milli, self.resources.mem_bytes);
        copy.options.limits = self.options.limits;
        self.can_keep_instances(&copy)
    }

    /// Whether an instance of `other` can stay when this definition replaces it: they only differ in fields that masters, edges and routers use.
    pub fn can_keep_instances(&self, other: &App) -> bool {
        if self.program != other.program || self.env != other.env || self.labels != other.labels {
            return false;
        }
        let mut copy = other.clone();
        copy.backoff = self.backoff;
        copy.settling = self.settling;
        copy.kill_selection = self.kill_selection;
        copy.high_priority = self.high_priority;
        copy.upgrade = self.upgrade;
        copy.rollout = self.rollout;
        copy.before_deploy.clone_from(&self.before_deploy);
        copy.unreachable = self.unreachable;
        copy.dependencies.clone_from(&self.dependencies);
        copy.notify.clone_from(&self.notify);
        copy.backup.clone_from(&self.backup);
        // An instance has `failover` as its lease.
        if copy.standby.and_then(|it| it.failover) == self.standby.and_then(|it| it.failover) {
            copy.standby = self.standby;
        }
        copy.routes.clone_from(&self.routes);
        copy.has_stable_address = self.has_stable_address;
        copy.aliases.clone_from(&self.aliases);
        if let Some((network, own)) = copy.options.network.as_mut().zip(self.options.network.as_ref()) {
            network.reachable_from.clone_from(&own.reachable_from);
            // Without ports, it has none of these variables anyway.
            if self.ports.is_empty() {
                copy.omits_port_variables = self.omits_port_variables;
            }
        }
        copy.secret_notation.clone_from(&self.secret_notation);
        // The other fields have everything of a pod that reaches instances, except the variables of its endpoints.
        if copy.pod.is_some() == self.pod.is_some() {
            copy.pod.clone_from(&self.pod);
        }
        for (port, own) in copy.ports.iter_mut().zip(&self.ports) {
            port.labels.clone_from(&own.labels);
            // Instances do not listen on their service ports, unless these are also the host ports.
            if !self.require_ports {
                port.port = own.port;
            }
        }
        self.has_config_of(copy)
    }
}

/// Recent failures. [`crate::decide::scaling`] computes the back-off from them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// Number of consecutive failures of the current configuration.
    pub count: u32,
    /// Time of the last one.
    pub last_at: Timestamp,
}

impl Failures {
    /// Adds a failure. It starts a new count if the previous one was longer ago than `consecutive_within`.
    pub(crate) fn and_one(self, at: Timestamp, consecutive_within: Millis) -> Self {
        let in_a_row = self.count > 0 && at.since(self.last_at) <= consecutive_within;
        Self { count: if in_a_row { self.count.saturating_add(1) } else { 1 }, last_at: at }
    }
}
