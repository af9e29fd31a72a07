//! The invariant about the addresses of the cluster network.

use super::Violation;
use drover_core::model::frameworks::framework::Launch;
use drover_core::model::ids::TaskId;
use drover_core::state::ClusterState;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

const NAME: &str = "no two live tasks share an address";

/// The address of each task that was launched with one.
#[derive(Debug, Default)]
pub(crate) struct Addresses(BTreeMap<TaskId, Ipv4Addr>);

impl Addresses {
    /// `state`: the state after the launch.
    pub(super) fn launched(&mut self, launch: &Launch, state: &ClusterState) -> Result<(), Violation> {
        self.0.extend(launch.spec.cluster_address().map(|address| (launch.task.clone(), address)));
        self.no_other_has_it(&launch.task, &mut state.tasks.keys())
    }

    /// `others`: the tasks of the state or, when the unit of `task` starts, those whose units run on any machine.
    pub(crate) fn no_other_has_it(&self, task: &TaskId, others: &mut dyn Iterator<Item = &TaskId>) -> Result<(), Violation> {
        let Some(address) = self.0.get(task) else { return Ok(()) };
        for other in others {
            if other != task && self.0.get(other) == Some(address) {
                return Err((NAME, format!("{task} and {other} have {address}")));
            }
        }
        Ok(())
    }

    /// Number of tasks that have had an address.
    pub(crate) fn count(&self) -> u64 {
        self.0.len() as u64
    }
}
