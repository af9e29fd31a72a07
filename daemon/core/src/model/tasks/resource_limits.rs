//! What a task may use above the resources that are reserved for it (Marathon's `resourceLimits`, Mesos' `limits`). Placement, shares and
//! quotas only count the reservation; the limits only reach the unit.

use crate::model::tasks::resources::Scalars;
use serde::{Deserialize, Serialize};

/// The value of a limit that does not limit.
pub const UNLIMITED: u64 = u64::MAX;

/// The limits of one task.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceLimits {
    /// CPU time in thousandths of a CPU. `None`: no limit, as with [`UNLIMITED`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpus_milli: Option<u64>,
    /// Memory in bytes. `None`: the reservation is the limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mem_bytes: Option<u64>,
}

impl ResourceLimits {
    /// The limit of memory, if it is above the reservation.
    pub fn mem_above(&self, reserved: &Scalars) -> Option<u64> {
        self.mem_bytes.filter(|limit| *limit > reserved.mem_bytes)
    }

    /// The name of each limit that does not suit the reservation, with the reason.
    pub fn check(&self, reserved: &Scalars) -> Vec<(&'static str, String)> {
        let all =
            [("cpus", self.cpus_milli, reserved.cpus_milli, 1000.0), ("mem", self.mem_bytes, reserved.mem_bytes, 1_048_576.0)];
        let mut errors = Vec::new();
        for (name, limit, reserved, unit) in all {
            match limit {
                Some(limit) if limit < reserved => {
                    errors.push((name, format!("must not be below the reservation, which is {}", reserved as f64 / unit)));
                }
                Some(0) => errors.push((name, "must be above 0".to_owned())),
                _ => {}
            }
        }
        errors
    }
}
