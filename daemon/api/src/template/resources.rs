//! Reads and shows what a task may use: CPUs, memory, disk, `resourceLimits`, `gpus` and `devices`.

use crate::field::Read::Any;
use crate::field::{self, Field};
use crate::read::JsonField;
use crate::schema::parts::{cpus, object, required, size, text, whole, words};
use crate::validation::ValidationErrors;
use drover_core::model::tasks::device::{self, DEVICE_COUNT_MAX, DEVICES_MAX, GPUS};
use drover_core::model::tasks::resource_limits::{ResourceLimits, UNLIMITED};
use drover_core::model::tasks::resources::Scalars;
use itertools::Itertools;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Most CPUs of a task.
pub const CPUS_MAX: f64 = 1_000_000.0;
/// Most memory or disk of a task, in MiB: one pebibyte.
pub const MEBIBYTES_MAX: f64 = 1_073_741_824.0;
const MEBIBYTE: u32 = 1 << 20;

/// Memory of an app that is defined with 0 MiB, which means "no limit" in Mesos.
const MEM_BYTES_WITHOUT_LIMIT: u64 = 32 << 20;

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

pub(crate) fn read_cpus(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<u64> {
    let milli = read_amount(at, 1000.0, CPUS_MAX, errors)?;
    if milli == 0 && at.as_number() != Some(0.0) {
        at.error(errors, "must be 0 or at least 0.001");
    }
    Some(milli)
}

pub(super) fn read_mebibytes(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<u64> {
    read_amount(at, MEBIBYTE.into(), MEBIBYTES_MAX, errors)
}

pub(super) fn read_mem(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<u64> {
    read_mebibytes(at, errors).map(|bytes| if bytes == 0 { MEM_BYTES_WITHOUT_LIMIT } else { bytes })
}

pub(super) fn read_gpus(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<u64> {
    if at.is_blank() { Some(0) } else { at.whole(errors, 0..=DEVICE_COUNT_MAX).map(u64::from) }
}

/// Some clients send all members, and leave unused ones empty, of any type. In drover's own API, a limit of 0 is a mistake.
pub(super) fn read_limits_or_blank(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<ResourceLimits> {
    let is_unused = at.is_blank() && !(at.value.is_object() && at.is_own());
    if is_unused { Some(ResourceLimits::default()) } else { read_limits(at, errors) }
}

#[rustfmt::skip]
const LIMITS: &[Field<ResourceLimits>] = &[
    ("cpus", || or_unlimited(cpus()), "The most CPUs: at least cpus. Default: unlimited.",
        Any(|at, limits, errors| limits.cpus_milli = read_limit(at, 1000.0, CPUS_MAX, "a number", errors))),
    ("mem", || or_unlimited(size()), "The memory at which the task is killed: at least mem. Default: mem.",
        Any(|at, limits, errors| {
            let kind = if at.is_own() { "a number of MiB, a size such as \"2G\"" } else { "a number of MB" };
            limits.mem_bytes = read_limit(at, MEBIBYTE.into(), MEBIBYTES_MAX, kind, errors);
        })),
];

pub(super) fn limits_schema() -> Value {
    field::schema(LIMITS)
}

pub(crate) fn read_limits(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<ResourceLimits> {
    if !at.is_object(errors) {
        return None;
    }
    at.reject_unknown();
    let mut limits = ResourceLimits::default();
    field::read(LIMITS, at, &mut limits, errors);
    Some(limits)
}

fn or_unlimited(amount: Value) -> Value {
    json!({ "anyOf": [words("unlimited"), amount] })
}

fn read_limit(at: &JsonField<'_>, unit: f64, max: f64, kind: &str, errors: &mut ValidationErrors) -> Option<u64> {
    if at.value == "unlimited" {
        return Some(UNLIMITED);
    }
    if at.as_number().is_none() {
        at.error(errors, format!("must be {kind}, or \"unlimited\""));
        return None;
    }
    at.scaled(errors, unit, 0.0..=max)
}

pub(super) fn device_schema() -> Value {
    let counted = object([("name", text(), "The name of the device."), ("count", whole(), "How many of them. Default: 1.")]);
    json!({ "anyOf": [text(), required(counted, &["name"])] })
}

pub(super) fn read_devices(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<BTreeMap<String, u32>> {
    let mut devices = BTreeMap::new();
    let items = if at.is_blank() { Vec::new() } else { at.list_up_to(DEVICES_MAX, errors)? };
    for item in items {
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

/// Reads an amount of a resource. In a job, 0 means the default, and no other number is rounded to 0.
fn read_amount(at: &JsonField<'_>, unit: f64, max: f64, errors: &mut ValidationErrors) -> Option<u64> {
    let amount = at.scaled(errors, unit, 0.0..=max)?;
    if at.is_job() { (at.as_number() != Some(0.0)).then_some(amount.max(1)) } else { Some(amount) }
}
