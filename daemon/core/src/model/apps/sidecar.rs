//! The further programs of an app's instance: its `init`, which run to success one after the other before its own program, and its
//! `sidecars`, which run beside that (docs/guide/sidecars.md).
//!
//! For the masters an instance stays one task, which takes the resources of all its programs. Its node makes a task of each
//! ([`TaskSpec::steps`](crate::model::tasks::task::TaskSpec::steps)), and orders them.

use crate::model::cluster::secret::SecretRef;
use crate::model::ids::TaskId;
use crate::model::tasks::container::HostVolume;
use crate::model::tasks::download::Download;
use crate::model::tasks::image::Container;
use crate::model::tasks::program::Program;
use crate::model::tasks::resource_limits::ResourceLimits;
use crate::model::tasks::secret_template::SecretVariable;
use crate::model::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Most entries of `init`, of `sidecars`, and of each `scratch`.
pub const ENTRIES_MAX: usize = 16;

/// The name of the scratch directory that all programs of an instance have, and its path in the directory of each.
pub const SCRATCH: &str = "scratch";

/// The variable with the absolute path of that directory.
pub const SCRATCH_VARIABLE: &str = "DROVER_SCRATCH";

/// The default of [`Sidecar::timeout`].
pub const INIT_TIMEOUT_DEFAULT: Millis = Millis::from_secs(3600);

/// An entry of `sidecars` or of `init`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sidecar {
    /// Its name, which is unique in both lists and has no dot.
    pub name: String,
    /// Its program. Without arguments: that of its image.
    pub program: Program,
    /// Its user. `None`: that of the app, unless it has another image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Its own image. The network is always that of the app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<Container>,
    /// Whether it has no image, even if the app has one. Otherwise it runs in that, unless it has its own.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_on_node: bool,
    /// The secret for the registry of its own image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_secret: Option<SecretRef>,
    /// The CPUs that it adds to the instance. An `init` with 0 uses those of the app's program, which does not run yet.
    pub cpus_milli: u64,
    /// The same for memory.
    pub mem_bytes: u64,
    /// What it may use above that.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub limits: ResourceLimits,
    /// Its variables, which add to those of the app or replace them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// Those whose values are secrets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secret_env: BTreeMap<String, SecretVariable>,
    /// Whether it only gets those variables of the app that drover sets.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub omits_app_env: bool,
    /// The volumes of the app that it mounts. `None`: all, as the app does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volumes: Option<Vec<Mount>>,
    /// The scratch directories that it mounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scratch: Vec<Mount>,
    /// What is put into its directory before it starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub downloads: Vec<Download>,
    /// Requested properties of its unit. It gets none of the app's.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
    /// Time between SIGTERM and SIGKILL; `None`: that of the app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kill_grace: Option<Millis>,
    /// An `init` fails if it runs longer; `None`: [`INIT_TIMEOUT_DEFAULT`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Millis>,
    /// The paths of the node that it mounts, if it has no image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub host_volumes: Vec<HostVolume>,
    /// Whether the instance continues when this sidecar has exited with success.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub may_finish: bool,
}

/// Where a program sees a volume, or a scratch directory: one that is empty at the start of an instance, and that all its programs can mount.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// The name of the volume or directory.
    pub name: String,
    /// A relative one is in the program's directory.
    pub path: String,
    /// Whether the program may only read it.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_read_only: bool,
}

/// What a task is that its node has made for another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepOf {
    /// The task of the instance.
    pub task: TaskId,
    /// The name of its entry. Those of drover's own steps begin with `_`.
    pub name: String,
    /// What it does.
    pub kind: StepKind,
    /// The number of steps before it.
    pub position: usize,
    /// Those of them that run as long as it does.
    pub after: Vec<TaskId>,
    /// Whether the instance has a step that holds its network.
    pub has_held_network: bool,
    /// What the dynamic user of the instance is named after.
    pub user_key: String,
}

/// What a step does. The order is that of their starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum StepKind {
    /// It makes the app's volumes and gives them to the user of the app's program. All other steps mount them as guests.
    Volumes,
    /// It holds the network of an app on a bridge or without a network, which would otherwise only exist with the app's container.
    Network,
    /// An entry of `init`.
    Init,
    /// An entry of `sidecars`.
    Sidecar,
    /// One with [`Sidecar::may_finish`].
    FinishingSidecar,
}

impl Sidecar {
    /// One that takes everything else from its app, and adds no resources.
    pub fn new(name: &str, program: Program) -> Self {
        Self {
            name: name.to_owned(),
            program,
            user: None,
            container: None,
            is_on_node: false,
            pull_secret: None,
            cpus_milli: 0,
            mem_bytes: 0,
            limits: ResourceLimits::default(),
            env: BTreeMap::new(),
            secret_env: BTreeMap::new(),
            omits_app_env: false,
            volumes: None,
            scratch: Vec::new(),
            downloads: Vec::new(),
            properties: BTreeMap::new(),
            kill_grace: None,
            timeout: None,
            host_volumes: Vec::new(),
            may_finish: false,
        }
    }

    /// Whether it runs where the app's program does: in the app's image, or like that on the node.
    pub fn is_like_app(&self, app_has_image: bool) -> bool {
        self.container.is_none() && !(self.is_on_node && app_has_image)
    }

    /// Whether it runs in an image.
    pub fn has_image(&self, app_has_image: bool) -> bool {
        self.container.is_some() || (app_has_image && !self.is_on_node)
    }
}

impl StepKind {
    /// Whether the instance fails when it has exited, even with success.
    pub fn must_run(self) -> bool {
        matches!(self, Self::Network | Self::Sidecar)
    }

    /// Whether the next step waits for its success, and not only for its start.
    pub fn must_finish(self) -> bool {
        matches!(self, Self::Volumes | Self::Init)
    }
}

impl StepOf {
    /// How messages name it: `sidecar proxy`.
    pub fn label(&self) -> String {
        match self.kind {
            StepKind::Volumes => "the preparation of its volumes".to_owned(),
            StepKind::Network => "its network".to_owned(),
            StepKind::Init => format!("init {}", self.name),
            StepKind::Sidecar | StepKind::FinishingSidecar => format!("sidecar {}", self.name),
        }
    }
}

/// The id of the step with this name.
pub fn step_id(task: &TaskId, name: &str) -> TaskId {
    TaskId::new(format!("{task}.{name}"))
}
