//! The types of Marathon's API, `/v2`, as existing clients parse them (Marathon 1.8 where versions differ). Start with
//! [`definition`] for requests and [`app`] for responses; each other resource has a file.
//!
//! Rules for all types: missing values are left out and never `null`. Clients receive no keys that Marathon does not have,
//! because some fail on them. Integers have no fraction; times are UTC with three fraction digits. In requests `null` means
//! absent, unknown keys are ignored, and all errors are reported together with their paths.

pub mod error;

mod checks;
mod container;
pub mod definition;
mod every_node;
mod external;
pub(crate) mod fields;
mod network;
mod own_defaults;
mod persistent;
mod rollout;
pub(crate) mod route_options;
mod routes;
mod secrets;
pub(crate) mod sidecars;
mod standby;
mod status_check;

pub mod app;
pub mod deployment;
pub mod embed;
pub mod envelope;
pub mod event;
pub mod group;
pub mod group_definition;
pub mod info;
pub mod pod;
pub mod queue;
pub mod selector;
pub mod task;

#[cfg(test)]
mod tests;

pub use error::{Error, ValidationErrors};

use drover_core::model::time::Timestamp;
use serde::{Serialize, Serializer};

/// Parses the body of a request.
///
/// # Errors
/// The body is not JSON.
pub fn parse(body: &[u8]) -> Result<serde_json::Value, Error> {
    crate::encoding::json(body).map_err(Error::NotJson)
}

/// A time in the format of this API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Time(pub Timestamp);

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

/// A decimal number; printed without a fraction if it is an integer.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Decimal {
    value: u64,
    unit: u64,
}

impl Decimal {
    /// From thousandths.
    pub fn milli(value: u64) -> Self {
        Self { value, unit: 1000 }
    }

    /// From bytes; printed in MiB.
    pub fn mebibytes(value: u64) -> Self {
        Self { value, unit: 1 << 20 }
    }
}

impl Serialize for Decimal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.value.is_multiple_of(self.unit) {
            serializer.serialize_u64(self.value / self.unit)
        } else {
            serializer.serialize_f64(self.value as f64 / self.unit as f64)
        }
    }
}

/// Converts the task id `a_b.<uuid>` to `a_b.instance-<uuid>`.
fn instance_id(task: &str) -> String {
    match task.rsplit_once('.') {
        Some((app, unique)) => format!("{app}.instance-{unique}"),
        None => task.to_owned(),
    }
}

/// Response to requests that start a deployment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonDeploymentResult"))]
#[serde(rename_all = "camelCase")]
pub struct DeploymentResult {
    /// New version of the apps.
    pub version: String,
    /// Deployment id. `/v2/deployments` lists the deployment until it is finished.
    pub deployment_id: String,
}
