//! The parts of a container that Marathon and Chronos write in the same way.

use crate::secret::Assignment;
use drover_core::container::{HostVolume, Parameter};
use serde::Serialize;

/// The error of a volume that is not a path of the node or of the sandbox.
pub(crate) const HOST_VOLUMES_ONLY: &str =
    "is not supported: use `hostPath`, and a constraint that keeps the tasks on the nodes that have the data";

/// Whether a volume with this `mode` is writable.
pub(crate) fn is_writable(mode: &str) -> Result<bool, &'static str> {
    match mode {
        "RW" => Ok(true),
        "RO" => Ok(false),
        _ => Err("must be RO or RW"),
    }
}

/// A volume as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ContainerVolume"))]
#[serde(rename_all = "camelCase")]
pub(crate) struct VolumeView<'a> {
    container_path: &'a str,
    host_path: &'a str,
    mode: &'static str,
}

impl<'a> VolumeView<'a> {
    pub(crate) fn of(HostVolume { container_path, host_path, is_writable }: &'a HostVolume) -> Self {
        Self { container_path, host_path, mode: if *is_writable { "RW" } else { "RO" } }
    }
}

/// An option of `docker run` as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ContainerParameter"))]
pub(crate) struct ParameterView<'a> {
    key: &'a str,
    #[cfg_attr(test, schemars(with = "String"))]
    value: ParameterValue<'a>,
}

#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
enum ParameterValue<'a> {
    Plain(&'a str),
    Variable(Assignment<'a>),
}

impl<'a> ParameterView<'a> {
    pub(crate) fn of(Parameter { key, value }: &'a Parameter) -> Self {
        let value = match key.as_str() {
            "e" | "env" => ParameterValue::Variable(Assignment(value)),
            _ => ParameterValue::Plain(value),
        };
        Self { key, value }
    }
}
