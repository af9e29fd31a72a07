//! Pools of jobs. A run is in the pools of its job from the launch of an attempt until it is retried or finished.

use crate::model::ids::{JobName, RunId};
use crate::model::jobs::job_policies::PoolId;
use crate::state::ClusterState;
use crate::state::index::{put, take};

impl ClusterState {
    /// The runs in a pool.
    pub fn pool_holders<'a>(&'a self, pool: &PoolId) -> impl Iterator<Item = &'a RunId> + use<'a> {
        self.index.pools.get(pool).into_iter().flatten()
    }

    /// Their number.
    pub fn pool_use(&self, pool: &PoolId) -> u32 {
        self.index.pools.get(pool).map_or(0, |runs| u32::try_from(runs.len()).unwrap_or(u32::MAX))
    }

    /// Whether any pool has a run.
    pub(crate) fn has_pool_holders(&self) -> bool {
        !self.index.pools.is_empty()
    }

    pub(in crate::state) fn enter_pools(&mut self, job: &JobName, run: &RunId) {
        let pools = self.jobs.get(job).into_iter().flat_map(|entry| entry.job.pools());
        pools.for_each(|(pool, _)| put(&mut self.index.pools, &pool, run));
    }

    pub(in crate::state) fn leave_pools(&mut self, job: &JobName, run: &RunId) {
        let pools = self.jobs.get(job).into_iter().flat_map(|entry| entry.job.pools());
        pools.for_each(|(pool, _)| take(&mut self.index.pools, &pool, run));
    }
}
