//! Reads what the exited task of a job has used. All values are final counters of the kernel, never samples.

use crate::metrics;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::task::Usage;
use drover_core::node::unit::{Ledger, NodeFacts, SYSTEMD_KEEPS_USAGE, counting_slice};
use drover_systemd::cgroup::Tree;
use drover_systemd::{Error, Systemd};
use tracing::debug;

/// Where the peak memory and the IO of a task are. systemd always has its CPU time.
pub(crate) enum RunUsage {
    /// systemd has kept them.
    InUnit,
    /// In the control group of this [`counting_slice`].
    InSlice(String),
    /// They are unknown.
    OnlyCpu,
}

impl RunUsage {
    /// `None`: it is not the task of a job.
    pub(crate) fn of(task: &TaskId, ledger: &Ledger, facts: &NodeFacts) -> Option<Self> {
        let spec = &ledger.tasks.get(task).filter(|known| known.spec.workload.is_run())?.spec;
        let without_slice = if facts.systemd >= SYSTEMD_KEEPS_USAGE { Self::InUnit } else { Self::OnlyCpu };
        Some(counting_slice(task, spec, facts).map_or(without_slice, Self::InSlice))
    }

    /// `unit` must still be loaded: afterwards systemd may disable the controllers of its slice.
    pub(crate) async fn read(self, unit: &str, systemd: &Systemd) -> Usage {
        self.try_read(unit, systemd).await.unwrap_or_else(|error| {
            metrics::BUS_ERRORS.inc(["account"]);
            debug!(unit, %error, "cannot read the resource usage, ignoring");
            Usage::default()
        })
    }

    async fn try_read(self, unit: &str, systemd: &Systemd) -> Result<Usage, Error> {
        let of_unit = systemd.usage(unit).await?;
        let group = match self {
            Self::InUnit => return Ok(of_unit),
            Self::InSlice(slice) => systemd.control_group_of(&slice).await?,
            Self::OnlyCpu => None,
        };
        let rest = group.and_then(|group| tokio::task::block_in_place(|| Some(Tree::find()?.memory_and_io(&group))));
        Ok(Usage { cpu_nanos: of_unit.cpu_nanos, ..rest.unwrap_or_default() })
    }
}
