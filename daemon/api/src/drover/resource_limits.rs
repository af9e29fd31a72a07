//! What a task may use above its reservation, in the form of a definition's `resourceLimits`.

use drover_core::model::tasks::resource_limits::{self, UNLIMITED};
use serde::{Deserialize, Serialize};
use serde_json::Number;

/// The limits of one task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ResourceLimits {
    /// The most CPUs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpus: Option<ResourceLimit>,
    /// The most memory, in MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mem: Option<ResourceLimit>,
}

/// The limit of one resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum ResourceLimit {
    /// An amount.
    At(Number),
    /// `unlimited`.
    Unlimited(String),
}

impl ResourceLimits {
    /// `None` if the definition sets no limit. Boxed, because few of the tasks in a list have one.
    pub fn of(limits: &resource_limits::ResourceLimits) -> Option<Box<Self>> {
        let view = |limit: Option<u64>, unit: u64| match limit? {
            UNLIMITED => Some(ResourceLimit::Unlimited("unlimited".to_owned())),
            limit if limit.is_multiple_of(unit) => Some(ResourceLimit::At((limit / unit).into())),
            limit => Number::from_f64(limit as f64 / unit as f64).map(ResourceLimit::At),
        };
        let (cpus, mem) = (view(limits.cpus_milli, 1000), view(limits.mem_bytes, 1 << 20));
        (cpus.is_some() || mem.is_some()).then(|| Box::new(Self { cpus, mem }))
    }
}
