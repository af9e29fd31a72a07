//! What a decision examines besides what has [changed](super::changes). So a change that wakes too little costs seconds.
//!
//! - After its examination an app or a job is *settled* or *waiting*. Whatever waits is examined again in each decision, and there is one
//!   each [`TICK`]. If that is more work than the budget allows, they take turns.
//! - The *sweep* examines a share of the settled apps and jobs, the deployments and the agents each tick, and all within [`SWEEP`]. It should find nothing.

use super::changes::{Changes, WorkloadId};
use crate::model::table::Table;
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

/// Longest time between two decisions.
pub(super) const TICK: Duration = Duration::from_secs(1);

/// The time in which the sweep examines everything.
const SWEEP: Duration = Duration::from_secs(30);

/// The unit of work is a look at one task, run or agent: about 0.2 µs. This is the work for an app or a job without these.
const WORKLOAD_WORK: usize = 50;

/// The budget for what waits grows by this with each decision, and with each millisecond: 2 % of a processor.
const DECISION_WORK: i64 = 1000;
const MILLISECOND_WORK: i64 = 100;
const BUDGET_MAX: i64 = 1000 * MILLISECOND_WORK;

/// What waits, and where the turns and the sweep continue.
#[derive(Debug, Clone, Default)]
pub(super) struct Agenda {
    waiting: BTreeSet<WorkloadId>,
    last_turn: Option<WorkloadId>,
    /// The work that is used up of [`BUDGET_MAX`]. It exceeds that after a large examination.
    spent: i64,
    /// The time for which the sweep has not taken its share yet.
    unswept: Duration,
    /// The last key that it has taken of each table.
    swept_until: [Option<String>; 5],
}

impl Agenda {
    /// Records the result of an examination.
    pub(super) fn set(&mut self, workload: WorkloadId, is_waiting: bool) {
        _ = if is_waiting { self.waiting.insert(workload) } else { self.waiting.remove(&workload) };
    }

    pub(super) fn is_waiting(&self, workload: &WorkloadId) -> bool {
        self.waiting.contains(workload)
    }

    pub(super) fn waiting(&self) -> impl Iterator<Item = &WorkloadId> {
        self.waiting.iter()
    }

    /// Adds what waits, as far as the budget allows. Returns whether that is all. `passed`: the time since the last decision. `work`: the
    /// number of tasks, runs and agents that an examination looks at.
    pub(super) fn add_waiting(&mut self, changes: &mut Changes, passed: Duration, work: impl Fn(&WorkloadId) -> usize) -> bool {
        let earned = i64::try_from(passed.as_millis()).unwrap_or(i64::MAX).saturating_mul(MILLISECOND_WORK);
        self.spent = (self.spent - DECISION_WORK).saturating_sub(earned).max(0);
        let last = self.last_turn.clone();
        let later = self.waiting.range((last.as_ref().map_or(Unbounded, Excluded), Unbounded));
        for workload in later.chain(self.waiting.iter().take_while(|workload| Some(*workload) <= last.as_ref())) {
            if changes.contains(workload) {
                continue;
            }
            if self.spent >= BUDGET_MAX {
                return false;
            }
            self.spent += i64::try_from(WORKLOAD_WORK + work(workload)).unwrap_or(BUDGET_MAX);
            self.last_turn = Some(workload.clone());
            changes.add(workload.clone());
        }
        true
    }

    /// The next share of everything, once in a tick.
    pub(super) fn sweep(&mut self, state: &ClusterState, passed: Duration) -> Changes {
        self.unswept += passed;
        if self.unswept < TICK {
            return Changes::default();
        }
        // After a pause of the leader, the share is not larger.
        let time = std::mem::take(&mut self.unswept).min(2 * TICK);
        let [apps, apps_with_tasks, jobs, deployments, agents] = &mut self.swept_until;
        let deleted = share(state.tasks_by_app(), apps_with_tasks, time).into_iter().filter(|id| !state.apps.contains_key(id));
        Changes {
            apps: share(&state.apps, apps, time).into_iter().chain(deleted).collect(),
            jobs: share(&state.jobs, jobs, time),
            deployments: share(&state.deployments, deployments, time),
            agents: share(&state.agents, agents, time),
            ..Changes::default()
        }
    }
}

/// The keys after `last` that are the share of `time` in a sweep. The first key follows the last.
fn share<K: Ord + Clone + std::borrow::Borrow<str>, V>(
    table: &Table<K, V>,
    last: &mut Option<String>,
    time: Duration,
) -> BTreeSet<K> {
    let count = (table.len() as u128 * time.as_millis()).div_ceil(SWEEP.as_millis());
    let later = table.range::<str>((last.as_deref().map_or(Unbounded, Excluded), Unbounded));
    let keys = later.chain(table).map(|(key, _)| key).take(usize::try_from(count).unwrap_or(usize::MAX)).collect_vec();
    *last = keys.last().map(|key| K::borrow(key).to_owned());
    keys.into_iter().cloned().collect()
}
