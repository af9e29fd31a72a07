//! What the agent knows about its node.

use crate::model::cluster::permissions::Permissions;
use crate::model::tasks::device::NodeDevice;
use crate::model::tasks::sandbox::Manager;
use std::collections::{BTreeMap, BTreeSet};

/// Facts about the node on which plans depend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeFacts {
    /// The node's name, which tasks get as `DROVER_NODE`.
    pub name: Option<String>,
    /// Identifies this run of the service manager. It changes with a reboot, after which no earlier unit exists.
    pub manager_run: String,
    /// systemd's version.
    pub systemd: u32,
    /// Whether the node runs NixOS, where remedies differ.
    pub is_nixos: bool,
    /// The service manager that runs the tasks.
    pub manager: Manager,
    /// The slice that contains all tasks, `drover.slice`.
    pub task_slice: String,
    /// The service manager's state directory, `/var/lib`.
    pub state_root: String,
    /// Directory for files that systemd needs to start tasks, readable by root only: `/run/drover`.
    pub runtime: String,
    /// Directory in memory for the secrets and the files of tasks, below `/run`: `/run/drover/contents`.
    pub contents: String,
    /// Directory of drover's keys and state on this node: `/var/lib/droverd`.
    pub data_dir: String,
    /// Cgroup controllers that are available.
    pub enforces: BTreeSet<String>,
    /// Its memory.
    pub memory: NodeMemory,
    /// The devices that it grants, by name.
    pub devices: BTreeMap<String, NodeDevice>,
    /// The paths of devices with which a start has failed, the most recent last. The agent cannot see whether a device exists.
    pub failed_devices: Vec<String>,
    /// What tasks may use on this node, whatever the masters assign.
    pub permissions: Permissions,
    /// Path of `nix-store`, if store paths can be fetched on this node.
    pub nix_store: Option<String>,
    /// Path of cat(1), which copies the output of tasks from a pipe. `None`: they write to the journal's socket.
    pub cat: Option<String>,
    /// `None`: this node does not run images.
    pub images: Option<ImageFacts>,
    /// Address (`host:port`) at which tasks reach the API of the masters, without TLS.
    pub api: Option<String>,
    /// Address (`host:port`) at which executors reach the agent. `None`: it has no port for them.
    pub executor_api: Option<String>,
}

/// The memory of a node, in bytes; 0 if it is unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NodeMemory {
    /// What it offers to tasks.
    pub offered_bytes: u64,
    /// What the machine has.
    pub total_bytes: u64,
}

/// Facts about a node that runs images.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageFacts {
    /// Path of `droverd`, which units start to pull and to run images.
    pub droverd: String,
    /// Directory of the images, and of what tasks write in them.
    pub directory: String,
    /// Whether it has the programs that connect containers to a bridge.
    pub has_bridge: bool,
}

impl NodeFacts {
    /// A node with systemd 252, the usual directories, no permissions and no Nix. For tests, simulations and examples.
    pub fn example() -> Self {
        Self {
            name: None,
            manager_run: String::new(),
            systemd: 252,
            is_nixos: false,
            manager: Manager::System,
            task_slice: "drover.slice".into(),
            state_root: "/var/lib".into(),
            runtime: "/run/drover".into(),
            contents: "/run/drover/contents".into(),
            data_dir: "/var/lib/droverd".into(),
            enforces: BTreeSet::new(),
            memory: NodeMemory::default(),
            devices: BTreeMap::new(),
            failed_devices: Vec::new(),
            permissions: Permissions::default(),
            nix_store: None,
            cat: None,
            images: None,
            api: None,
            executor_api: None,
        }
    }
}
