//! The upgrade of machines: its replicated record, and what the leader and an agent send each other about it.
//! [`leader::upgrades`](crate::leader::upgrades) decides the steps.
//!
//! ```text
//! Pending ─▶ Draining ─▶ Upgrading ─▶ Rebooting ─▶ Recovering ─▶ Done          each step can also lead to Failed
//!    ▲          │            └────── no reboot ────────▲
//!    └──────────┘ the upgrade stops
//! ```
//! The cluster keeps one record: that of the upgrade in progress, or of the last one.

use crate::model::cluster::agent::{Agent, Cordon, Drain};
use crate::model::ids::{AgentId, AppId};
use crate::model::time::{Millis, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// Among the [abilities](crate::model::cluster::agent::AgentInfo::abilities) of a node that has a command or a unit for upgrades.
pub const RUNS_COMMAND: &str = "upgrade";

/// Among those of a node that switches to a closure which the client names.
pub const SWITCHES_CLOSURE: &str = "upgrade-closure";

/// The unit in which a node upgrades itself.
pub const UNIT: &str = "droverd-upgrade.service";

/// Most nodes in a wave.
pub const PARALLEL_MAX: u32 = 100;

/// Most lines of the unit's output that are kept of a failure.
pub const LOG_LINES_MAX: usize = 20;

/// Longest of these lines, and longest reason, in bytes.
pub const LINE_BYTES_MAX: usize = 500;

/// An upgrade of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upgrade {
    /// Letters and digits. A node runs its unit once for each id.
    pub id: String,
    /// Increases with each change.
    pub revision: u64,
    /// When it was requested.
    pub started_at: Timestamp,
    /// When it has last changed.
    pub changed_at: Timestamp,
    /// What was requested.
    pub settings: UpgradeSettings,
    /// The apps that were not healthy at the start, with the number of instances that were not up. It does not wait for these.
    pub unhealthy: BTreeMap<AppId, u32>,
    /// Its nodes, in the order of the request.
    pub nodes: Vec<UpgradedNode>,
    /// Whether an operator has cancelled it.
    pub is_cancelled: bool,
}

/// What an operator chooses for an upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeSettings {
    /// Most nodes in a wave.
    pub parallel: u32,
    /// Which nodes reboot.
    pub reboot: Reboot,
    /// After this time a drain kills runs, and the instances of [unhealthy](Upgrade::unhealthy) apps.
    pub deadline: Millis,
    /// How long each step may take. For a drain, it starts at the deadline.
    pub timeout: Millis,
}

/// Which nodes reboot after their unit has succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Reboot {
    /// Those that report that they need it.
    Needed,
    /// All.
    Always,
    /// None.
    Never,
}

/// One node of an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradedNode {
    /// Its agent.
    pub agent: AgentId,
    /// Its host name, which is also the name of its master, if it has one.
    pub host: String,
    /// The path in the Nix store that it switches to.
    pub closure: Option<String>,
    /// How far it is.
    pub step: UpgradeStep,
    /// Since when.
    pub since: Timestamp,
    /// Set while the node has a drain that an upgrade has started.
    pub own_drain: Option<OwnDrain>,
    /// Set once its unit has succeeded.
    pub boot: Option<BootState>,
    /// Set if it has failed.
    pub failure: Option<UpgradeFailure>,
}

/// A drain that an upgrade has started. If an operator replaces it, the upgrade leaves the node's cordon alone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnDrain {
    /// The drain.
    pub drain: Drain,
    /// The cordon that the node had before, and gets again.
    pub before: Option<Box<Cordon>>,
}

/// How far the upgrade of a node is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum UpgradeStep {
    /// Its wave has not started.
    Pending,
    /// Its tasks leave.
    Draining,
    /// Its unit runs.
    Upgrading,
    /// It reboots.
    Rebooting,
    /// It is resumed, and the apps have to become healthy.
    Recovering,
    /// It is upgraded.
    Done,
    /// A step has failed.
    Failed,
}

/// Whether a node has booted what its unit has installed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum BootState {
    /// It needs no reboot.
    Current,
    /// It needs a reboot.
    Outdated,
    /// It has another boot id than at the start of the unit.
    Rebooted,
}

/// Why the upgrade of a node has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeFailure {
    /// The step that has failed.
    pub step: UpgradeStep,
    /// The reason. "It" is the node.
    pub why: String,
    /// The last lines of its unit. Only administrators see them.
    pub log: Vec<String>,
}

/// A change of the record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names of the fields explain them; each variant is documented")]
pub enum UpgradeChange {
    /// Replaces the record. Rejected while an upgrade is in progress.
    StartUpgrade { upgrade: Upgrade },
    /// Nodes reach their next steps, and are drained or resumed with that. Rejected unless the record has this revision.
    AdvanceUpgrade { id: String, revision: u64, advances: Vec<Advance> },
    /// No further node starts its unit. With `force`, the upgrade does not wait for those that have: they stay drained.
    CancelUpgrade { id: String, force: bool },
}

/// The next step of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advance {
    /// The node.
    pub agent: AgentId,
    /// The step.
    pub to: UpgradeStep,
    /// What the node has reported.
    pub boot: Option<BootState>,
    /// The reason for [`UpgradeStep::Failed`].
    pub failure: Option<UpgradeFailure>,
}

/// What the leader repeats to a node that is upgrading or rebooting. Nothing in it chooses a program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeOrder {
    /// The node starts its unit, unless it has done so for this id.
    pub id: String,
    /// The argument of the node's command for closures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closure: Option<String>,
    /// Whether the node reboots, if the unit has succeeded and the node has not rebooted since.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub reboot: bool,
}

/// A node's reply to an [`UpgradeOrder`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum UpgradeReport {
    /// The unit runs, or the machine is shutting down.
    Running,
    /// The unit has succeeded.
    Succeeded(BootState),
    /// The unit or the reboot has failed.
    Failed {
        /// The reason. "It" is the node.
        why: String,
        /// The last lines of the unit.
        log: Vec<String>,
    },
}

impl Upgrade {
    /// Whether no further node starts its unit, because of a failure or on request.
    pub fn is_stopped(&self) -> bool {
        self.is_cancelled || self.nodes.iter().any(|node| node.step == UpgradeStep::Failed)
    }

    /// Whether anything is left to do.
    pub fn is_in_progress(&self) -> bool {
        self.wave().next().is_some() || !self.is_stopped() && self.nodes.iter().any(|node| node.step == UpgradeStep::Pending)
    }

    /// The nodes that have started and not finished.
    pub fn wave(&self) -> impl Iterator<Item = &UpgradedNode> {
        self.nodes.iter().filter(|node| !matches!(node.step, UpgradeStep::Pending | UpgradeStep::Done | UpgradeStep::Failed))
    }

    /// What the leader sends to nodes now.
    pub fn orders(&self) -> impl Iterator<Item = (&AgentId, UpgradeOrder)> {
        self.nodes.iter().filter(|node| node.step.changes_machine()).map(|node| {
            let reboot = node.step == UpgradeStep::Rebooting;
            (&node.agent, UpgradeOrder { id: self.id.clone(), closure: node.closure.clone(), reboot })
        })
    }

    /// `running`, `stopping`, `succeeded`, `failed` or `cancelled`.
    pub fn label(&self) -> &'static str {
        match self.is_in_progress() {
            true if self.is_stopped() => "stopping",
            true => "running",
            false if self.nodes.iter().all(|node| node.step == UpgradeStep::Done) => "succeeded",
            false if self.is_cancelled => "cancelled",
            false => "failed",
        }
    }
}

impl UpgradedNode {
    /// Its own drain, if `agent` still has it.
    pub fn current_drain(&self, agent: &Agent) -> Option<&OwnDrain> {
        self.own_drain.as_ref().filter(|own| agent.drain() == Some(own.drain))
    }
}

impl UpgradeStep {
    /// Whether the machine may be broken, or its daemons stopped, during this step.
    pub fn changes_machine(self) -> bool {
        matches!(self, Self::Upgrading | Self::Rebooting)
    }

    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Draining => "draining",
            Self::Upgrading => "upgrading",
            Self::Rebooting => "rebooting",
            Self::Recovering => "recovering",
            Self::Done => "done",
            Self::Failed => "failed",
        }
    }
}

/// Formats it for the journal.
impl fmt::Display for UpgradeChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StartUpgrade { upgrade } => write!(f, "upgrade {} of {} nodes starts", upgrade.id, upgrade.nodes.len()),
            Self::CancelUpgrade { id, .. } => write!(f, "upgrade {id} is cancelled"),
            Self::AdvanceUpgrade { id, advances, .. } => {
                write!(f, "upgrade {id}")?;
                advances.iter().try_for_each(|Advance { agent, to, failure, .. }| match failure {
                    Some(failure) => write!(f, "; node {agent} has failed: {}", failure.why),
                    None => write!(f, "; node {agent} is {}", to.as_str()),
                })
            }
        }
    }
}
