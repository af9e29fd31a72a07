//! All tasks by state, and the instances of each app by state. Computing them visits every task of the cluster, and open pages request them
//! every second. They are therefore kept between requests, and a request only updates what has changed since the last one.

use super::listing::Listed;
use super::tally::Tally;
use drover_api::drover::TaskCounts;
use drover_core::decide::settling::Settling;
use drover_core::model::apps::deployment::Deployment;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::ids::{AgentId, AppId, DeploymentId, TaskId};
use drover_core::model::table::Table;
use drover_core::model::tasks::task::{Task, Workload};
use drover_core::model::time::{Timestamp, clock_was_set_back};
use drover_core::state::{AppRecord, ClusterState};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// The index is removed after at most twice this time without a request, because it keeps old versions of the tasks in memory.
const KEPT: Duration = Duration::from_secs(60);

/// The index of this master, shared by all requests.
#[derive(Default)]
pub(crate) struct SharedTaskIndex(Mutex<TaskIndex>);

impl SharedTaskIndex {
    pub(crate) fn lock(&self) -> MutexGuard<'_, TaskIndex> {
        self.0.lock().expect("nothing panics while it holds the index")
    }

    /// Removes the index whenever no request has used it for some time. Never returns.
    pub(crate) async fn remove_unused(&self) {
        loop {
            tokio::time::sleep(KEPT).await;
            let mut index = self.lock();
            if !std::mem::take(&mut index.is_used) {
                *index = TaskIndex::default();
            }
        }
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct TaskIndex {
    /// What the index was computed from. Clones of a [`Table`] share their entries, so these take little time and memory.
    tasks: Table<TaskId, Task>,
    apps: Table<AppId, AppRecord>,
    deployments: Table<DeploymentId, Deployment>,
    agents: Table<AgentId, Agent>,
    computed_at: Timestamp,
    /// Tasks by their state, as position in `Listed::STATES`.
    by_state: BTreeMap<usize, BTreeSet<TaskId>>,
    tallies: BTreeMap<AppId, Tally>,
    /// Apps whose tally changes with time alone, because instances are in their settling time.
    settling: BTreeSet<AppId>,
    is_used: bool,
}

impl TaskIndex {
    /// Updates the index to `state` at `now`.
    pub(crate) fn update(&mut self, state: &ClusterState, now: Timestamp) -> &Self {
        if clock_was_set_back(self.computed_at, now) {
            // The clock was set back, so instances may be in their settling time again.
            *self = Self::default();
        }
        let tasks = std::mem::replace(&mut self.tasks, state.tasks.clone());
        let apps = std::mem::replace(&mut self.apps, state.apps.clone());
        let deployments = std::mem::replace(&mut self.deployments, state.deployments.clone());
        let agents = std::mem::replace(&mut self.agents, state.agents.clone());
        let mut changed = std::mem::take(&mut self.settling);
        // `changes_since` visits only the entries that differ.
        for (id, before, after) in state.tasks.changes_since(&tasks) {
            self.move_task(id, before.map(rank), after.map(rank));
            changed.extend(before.or(after).and_then(app_of).cloned());
        }
        changed.extend(state.apps.changes_since(&apps).map(|(id, ..)| id.clone()));
        for (_, before, after) in state.deployments.changes_since(&deployments) {
            changed.extend(Deployment::affected_apps(before, after).into_iter().cloned());
        }
        for (id, before, after) in state.agents.changes_since(&agents) {
            // Instances on a draining agent are being replaced.
            if before.and_then(Agent::drain) != after.and_then(Agent::drain) {
                changed.extend(state.tasks_of_agent(id).filter_map(app_of).cloned());
            }
        }
        for id in changed {
            let Some(record) = state.apps.get(&id) else {
                self.tallies.remove(&id);
                continue;
            };
            // An upper bound of the current settling time, so no instance is missed.
            let settling = Settling::longest(&record.app);
            if state.instances_of_app(&id).any(|instance| settling.settling_until(instance, now).is_some()) {
                self.settling.insert(id.clone());
            }
            self.tallies.insert(id, Tally::new(state, &record.app, now));
        }
        (self.computed_at, self.is_used) = (now, true);
        self
    }

    fn move_task(&mut self, id: &TaskId, before: Option<usize>, after: Option<usize>) {
        if before == after {
            return;
        }
        if let Some(tasks) = before.and_then(|rank| self.by_state.get_mut(&rank)) {
            tasks.remove(id);
        }
        if let Some(rank) = after {
            self.by_state.entry(rank).or_default().insert(id.clone());
        }
        self.by_state.retain(|_, tasks| !tasks.is_empty());
    }

    /// The tasks by their state, as position in [`Listed::STATES`], and then by id.
    pub(crate) fn by_state(&self) -> &BTreeMap<usize, BTreeSet<TaskId>> {
        &self.by_state
    }

    /// Number of running tasks, and of those that are about to run.
    pub(crate) fn counts(&self) -> TaskCounts {
        let in_states = |states: [&str; 2]| {
            let counted = self.by_state.iter().filter(|(rank, _)| states.contains(&<&Task>::STATES[**rank]));
            u32::try_from(counted.map(|(_, tasks)| tasks.len()).sum::<usize>()).unwrap_or(u32::MAX)
        };
        TaskCounts { running: in_states(["running", "failing"]), staging: in_states(["staging", "starting"]), awaited: 0 }
    }

    /// The number of instances of an app in each state.
    pub(crate) fn tally(&self, app: &AppId) -> Tally {
        self.tallies.get(app).cloned().unwrap_or_default()
    }
}

fn rank(task: &Task) -> usize {
    let state = task.state();
    <&Task>::STATES.iter().position(|known| *known == state).expect("STATES lists every state")
}

fn app_of(task: &Task) -> Option<&AppId> {
    match &task.spec.workload {
        Workload::App { app, .. } => Some(app),
        Workload::Run { .. } | Workload::Framework { .. } => None,
    }
}
