//! What agents have measured on their disks. It changes all the time, so it is only in the leader's memory, and only orders the agents.

use crate::model::ids::{AgentId, VolumeId};
use crate::state::ClusterState;
use std::collections::{BTreeMap, BTreeSet};

/// The last measurements.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Disks {
    /// The agents with a nearly full disk. They only get the tasks that no other agent takes.
    pub full: BTreeSet<AgentId>,
    /// The bytes in each [copy](crate::model::volumes::volume_copy) of a volume.
    pub copies: BTreeMap<VolumeId, u64>,
}

impl Disks {
    /// The disk space that copies and standbys take on each agent, in bytes: their `size`, or what they use if that is more. No task has allocated it.
    pub fn copies_by_agent<'a>(&self, state: &'a ClusterState) -> BTreeMap<&'a AgentId, u64> {
        let mut all = BTreeMap::new();
        for copy in state.copies.all().chain(state.standby_directories()) {
            let bytes: &mut u64 = all.entry(&copy.agent).or_default();
            *bytes = bytes.saturating_add(copy.size.max(self.copies.get(&copy.id).copied()).unwrap_or(0));
        }
        all
    }
}
