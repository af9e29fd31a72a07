//! Devices that a node grants under a name, and that tasks ask for by this name (`docs/reference/tasks.md#devices`).
//!
//! The masters only count them: [`GPUS`] as the standard resource, any other as the custom resource `device/NAME`. So offers, reservations,
//! shares and quotas need no code for them. Which device a task gets is the decision of its node.

use crate::model::tasks::resources::{CustomValue, ResourceName, Scalars};
use std::collections::BTreeMap;

/// The name of the device that the resource `gpus` counts.
pub const GPUS: &str = "gpus";

/// Maximum number of names in a definition and on a node.
pub const DEVICES_MAX: usize = 16;

/// Maximum number of devices with one name.
pub const DEVICE_COUNT_MAX: u32 = 1024;

const NAME_BYTES_MAX: usize = 32;
const RESOURCE_PREFIX: &str = "device/";

/// What a node grants under one name. Each path is a device node or a directory of them, below `/dev`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeDevice {
    /// The paths that every task with this device gets.
    pub shared: Vec<String>,
    /// The paths of each device that only one task has at a time. Empty: any number of tasks can have the device.
    pub exclusive: Vec<Vec<String>>,
}

impl NodeDevice {
    /// All its paths.
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        self.exclusive.iter().flatten().chain(&self.shared)
    }
}

/// Checks the name of a device.
///
/// # Errors
/// What the name must be.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte);
    match (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
        true => Ok(()),
        false => Err(format!(
            "must be a name such as fuse, as in a node's [agent.devices.NAME]: 1 to {NAME_BYTES_MAX} lower-case letters, digits, - and _"
        )),
    }
}

/// The resources that count these numbers of devices.
pub fn as_resources<'a>(counts: impl IntoIterator<Item = (&'a str, u64)>) -> Scalars {
    let mut resources = Scalars::ZERO;
    for (name, count) in counts {
        if name == GPUS {
            resources.gpus += count;
        } else if let Ok(name) = ResourceName::parse(&format!("{RESOURCE_PREFIX}{name}")) {
            resources.custom.set(&name, CustomValue::Milli(count.saturating_mul(1000)));
        }
    }
    resources
}

/// The numbers of devices among resources, without GPUs. A part of a device counts as a whole one.
pub fn named_in(resources: &Scalars) -> impl Iterator<Item = (&str, u64)> {
    resources
        .custom
        .numbers()
        .filter_map(|(name, milli)| Some((name.as_str().strip_prefix(RESOURCE_PREFIX)?, milli.div_ceil(1000))))
}

/// The number of devices with this name among resources, other than GPUs.
pub fn count_in(resources: &Scalars, name: &str) -> u64 {
    named_in(resources).find(|(other, _)| *other == name).map_or(0, |(_, count)| count)
}

/// All devices that a task wants: those of its definition by name, and those among its resources, where GPUs and frameworks have theirs.
pub fn wanted<'a>(named: &'a BTreeMap<String, u32>, resources: &'a Scalars) -> impl Iterator<Item = (&'a str, u64)> {
    let named = named.iter().map(|(name, count)| (name.as_str(), u64::from(*count)));
    named.chain(named_in(resources)).chain((resources.gpus > 0).then_some((GPUS, resources.gpus)))
}
