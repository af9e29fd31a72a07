//! Reads and shows what a task may use besides its reserved CPUs, memory and disk: `resourceLimits`, `gpus` and `devices`.

use crate::read::JsonField;
use crate::validation::ValidationErrors;
use drover_core::model::device::{self, DEVICE_COUNT_MAX, DEVICES_MAX, GPUS};
use drover_core::model::resource_limits::{ResourceLimits, UNLIMITED};
use drover_core::model::resources::Scalars;
use drover_core::model::task_options::TaskOptions;
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeMap;

/// Most CPUs of a task.
pub(crate) const CPUS_MAX: f64 = 1_000_000.0;
/// Most memory or disk of a task, in MiB: one pebibyte.
pub(crate) const MEBIBYTES_MAX: f64 = 1_073_741_824.0;
const MEBIBYTE: u32 = 1 << 20;

/// The members. `None`: it is missing or invalid.
pub(crate) struct ResourceMembers {
    limits: Option<ResourceLimits>,
    gpus: Option<u32>,
    devices: Option<BTreeMap<String, u32>>,
}

impl ResourceMembers {
    /// `at` is the app or job.
    pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Self {
        // Some clients send all members, and leave unused ones empty, of any type. In drover's own, a limit of 0 is a mistake.
        let is_unused = |limits: &JsonField<'_>| limits.is_blank() && !(limits.value.is_object() && at.is_own());
        Self {
            limits: at.get("resourceLimits").and_then(|limits| {
                if is_unused(&limits) { Some(ResourceLimits::default()) } else { read_limits(&limits, errors) }
            }),
            gpus: at
                .get("gpus")
                .and_then(|gpus| if gpus.is_blank() { Some(0) } else { gpus.whole(errors, 0..=DEVICE_COUNT_MAX) }),
            devices: at
                .get("devices")
                .and_then(|list| if list.is_blank() { Some(BTreeMap::new()) } else { read_devices(&list, errors) }),
        }
    }

    /// Replaces what the document has.
    pub(crate) fn set(self, resources: &mut Scalars, options: &mut TaskOptions) {
        resources.gpus = self.gpus.map_or(resources.gpus, u64::from);
        options.limits = self.limits.unwrap_or(options.limits);
        if let Some(devices) = self.devices {
            options.devices = devices;
        }
    }
}

/// Checks the limits against the rest of the definition. `path` is that of the app or job.
pub(crate) fn check(
    limits: &ResourceLimits,
    reserved: &Scalars,
    properties: &BTreeMap<String, String>,
    path: &str,
    errors: &mut ValidationErrors,
) {
    for (name, why) in limits.check(reserved) {
        let unit = if name == "mem" { " MiB" } else { "" };
        errors.push(&format!("{path}/resourceLimits/{name}"), format!("{why}{unit}; change it or '{name}'"));
    }
    if limits.cpus_milli.is_some() && properties.contains_key("CPUQuota") {
        errors.push(&format!("{path}/resourceLimits/cpus"), "sets the same limit as CPUQuota in 'unit'; remove one of them");
    }
}

/// The name of a device, with a count if that is not 1.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "DeviceRequest"))]
#[serde(untagged)]
pub(crate) enum DeviceView<'a> {
    One(&'a str),
    Several { name: &'a str, count: u32 },
}

impl<'a> DeviceView<'a> {
    pub(super) fn of(devices: &'a BTreeMap<String, u32>) -> Vec<Self> {
        devices
            .iter()
            .map(|(name, &count)| if count == 1 { Self::One(name) } else { Self::Several { name, count } })
            .collect_vec()
    }
}

pub(crate) fn read_limits(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<ResourceLimits> {
    if !at.is_object(errors) {
        return None;
    }
    at.reject_unknown();
    let mut read = |name, unit, max, kind: &str| {
        let limit = at.get(name)?;
        if limit.value == "unlimited" {
            return Some(UNLIMITED);
        }
        if limit.as_number().is_none() {
            limit.error(errors, format!("must be {kind}, or \"unlimited\""));
            return None;
        }
        limit.scaled(errors, unit, 0.0..=max)
    };
    let size = if at.is_own() { "a number of MiB, a size such as \"2G\"" } else { "a number of MB" };
    let cpus_milli = read("cpus", 1000.0, CPUS_MAX, "a number");
    Some(ResourceLimits { cpus_milli, mem_bytes: read("mem", MEBIBYTE.into(), MEBIBYTES_MAX, size) })
}

fn read_devices(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<BTreeMap<String, u32>> {
    let mut devices = BTreeMap::new();
    for item in at.list_up_to(DEVICES_MAX, errors)? {
        let (name, count) = if item.value.is_object() {
            item.reject_unknown();
            (item.get("name"), item.get("count").and_then(|count| count.whole(errors, 1..=DEVICE_COUNT_MAX)))
        } else {
            (Some(item.clone()), None)
        };
        let Some(name) = name else {
            item.error(errors, "must have a name");
            continue;
        };
        let Some(text) = name.text(errors) else { continue };
        if let Err(why) = device::check_name(text) {
            name.error(errors, why);
        } else if text == GPUS {
            name.error(errors, format!("has a field of its own: set 'gpus' to {} instead", count.unwrap_or(1)));
        } else if devices.insert(text.to_owned(), count.unwrap_or(1)).is_some() {
            name.error(errors, "must not be in the list twice; use 'count'");
        }
    }
    Some(devices)
}
