//! The upgrade of machines in waves.

use super::{ApiVersion, Time};
use drover_core::model::cluster::node_upgrade::{self as record, BootState, Reboot};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Request to upgrade nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UpgradeRequest {
    /// Names or ids of nodes. Default: those in `closures`, or else all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// The path in the Nix store that a node switches to, by its name or id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub closures: BTreeMap<String, String>,
    /// Most nodes in a wave, from 1 to 100. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parallel: Option<u32>,
    /// Which nodes reboot: `needed`, `always` or `never`. Default: `needed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reboot: Option<String>,
    /// The time after which a drain kills runs, and the instances of apps that were not healthy at the start. Default: `1h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<String>,
    /// How long each step may take. For a drain, it starts at the deadline. Default: `30min`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// Only check the request, and respond with what would happen.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// Request to cancel the upgrade in progress. The body is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UpgradeCancellation {
    /// Do not wait for nodes that are upgrading or rebooting. They stay drained.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// Response of the routes of `/upgrade`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UpgradeStatus {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The upgrade in progress, or else the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgrade>,
    /// The risks of an upgrade that is requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// An upgrade of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Upgrade {
    /// Its id.
    pub id: String,
    /// `running`; `stopping`, if no further node starts; `succeeded`, `failed` or `cancelled`.
    pub state: String,
    /// When it was requested.
    pub started_at: Time,
    /// When it has last changed.
    pub changed_at: Time,
    /// Most nodes in a wave.
    pub parallel: u32,
    /// `needed`, `always` or `never`.
    pub reboot: String,
    /// Those that have started, and then the pending ones in their expected order.
    pub nodes: Vec<UpgradedNode>,
}

/// One node of an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UpgradedNode {
    /// Its id.
    pub id: String,
    /// Its host name.
    pub name: String,
    /// `pending`, `draining`, `upgrading`, `rebooting`, `recovering`, `done` or `failed`.
    pub step: String,
    /// Since when.
    pub since: Time,
    /// The path in the Nix store that it switches to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closure: Option<String>,
    /// What it waits for, such as `its reboot`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<String>,
    /// Whether it has rebooted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rebooted: bool,
    /// Whether it had not had the reboot that it needs, at its last step.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_reboot: bool,
    /// Whether it has a drain that an upgrade has started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
    /// The step that has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_step: Option<String>,
    /// Why it has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The last lines of its unit, if that has failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
}

/// The values of [`UpgradeRequest::reboot`].
pub const REBOOTS: [(&str, Reboot); 3] = [("needed", Reboot::Needed), ("always", Reboot::Always), ("never", Reboot::Never)];

impl Upgrade {
    /// Converts the record, with these nodes.
    pub fn new(upgrade: &record::Upgrade, nodes: Vec<UpgradedNode>) -> Self {
        let reboot = REBOOTS.iter().find(|(_, reboot)| *reboot == upgrade.settings.reboot).map_or("", |(name, _)| *name);
        Self {
            id: upgrade.id.clone(),
            state: upgrade.label().to_owned(),
            started_at: upgrade.started_at.into(),
            changed_at: upgrade.changed_at.into(),
            parallel: upgrade.settings.parallel,
            reboot: reboot.to_owned(),
            nodes,
        }
    }

    /// Whether anything is left to do.
    pub fn is_in_progress(&self) -> bool {
        matches!(self.state.as_str(), "running" | "stopping")
    }
}

impl UpgradedNode {
    /// Converts the record of a node.
    pub fn new(node: &record::UpgradedNode, waits_for: Option<String>, drained: bool) -> Self {
        let failure = node.failure.as_ref();
        Self {
            id: node.agent.to_string(),
            name: node.host.clone(),
            step: node.step.as_str().to_owned(),
            since: node.since.into(),
            closure: node.closure.clone(),
            waits_for,
            rebooted: node.boot == Some(BootState::Rebooted),
            needs_reboot: node.boot == Some(BootState::Outdated),
            drained,
            failed_step: failure.map(|failure| failure.step.as_str().to_owned()),
            reason: failure.map(|failure| failure.why.clone()),
            log: failure.map(|failure| failure.log.clone()).unwrap_or_default(),
        }
    }
}
