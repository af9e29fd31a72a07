//! What the leader remembers for its own moves in `spreading`: since when apps are crowded and nodes accept tasks, and what it has tried.

use super::changes::Changes;
use super::timers::Timers;
use crate::decide::scaling::ReplacementLimits;
use crate::decide::spread::only_node;
use crate::model::apps::app::{App, Failures};
use crate::model::apps::instance::Instance;
use crate::model::ids::{AgentId, AppId, TaskId};
use crate::model::table::Table;
use crate::model::tasks::written_paths::WrittenPaths;
use crate::model::time::Timestamp;
use crate::state::ClusterState;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What the scheduler keeps about crowded apps. Its times are those of the monotonic clock.
#[derive(Debug, Clone, Default)]
pub(super) struct Crowding {
    /// `None`: nothing is moved.
    pub(super) delay: Option<Duration>,
    /// Since when each agent has accepted tasks, with the id of its boot.
    open_since: BTreeMap<AgentId, (Duration, String)>,
    /// When to search a target for each crowded app.
    pub(super) due: Timers<AppId, Duration>,
    pub(super) moves: BTreeMap<AppId, Move>,
    /// The configuration with which an app has last moved, and where to.
    pub(super) tried: Tried,
}

/// For each app, a configuration and the nodes that it has tried since these have last begun to accept tasks.
pub(super) type Tried = Table<AppId, (Timestamp, BTreeSet<AgentId>)>;

/// A move that the leader has started.
#[derive(Debug, Clone)]
pub(super) struct Move {
    pub(super) task: TaskId,
    pub(super) to: AgentId,
    /// The failures of the app on that node before the move.
    pub(super) failures: Option<Failures>,
    /// When it is cancelled unless its replacement is up.
    pub(super) deadline: Duration,
    pub(super) is_replaced: bool,
}

/// Whether the definition of an app lets the leader move an instance by itself.
pub fn may_move(app: &App) -> bool {
    let starts_first = ReplacementLimits::of(app).max_capacity > app.instances as usize;
    starts_first && !app.stays_on_its_nodes() && WrittenPaths::with_data_of_app(app).is_empty()
}

impl Crowding {
    /// The only node for the next instance of an app.
    pub(super) fn target(&self, state: &ClusterState, app: &AppId) -> Option<&AgentId> {
        self.moves.get(app).map(|one| &one.to).filter(|to| instances_on(state, app, to).next().is_none())
    }

    /// Whether an instance stays because its replacement is not up, even if the minimum of its app would allow the kill.
    pub(super) fn keeps(&self, app: &AppId, task: &TaskId) -> bool {
        self.moves.get(app).is_some_and(|one| one.task == *task && !one.is_replaced)
    }

    pub(super) fn update(&mut self, state: &ClusterState, changes: &Changes, now: Duration) {
        let Some(delay) = self.delay else { return };
        for id in &changes.agents {
            match state.agents.get(id).filter(|agent| agent.is_schedulable() && !state.is_awaited(agent)) {
                Some(agent) if self.open_since.get(id).is_some_and(|(_, boot)| *boot == agent.info.boot_id) => continue,
                Some(agent) => _ = self.open_since.insert(id.clone(), (now, agent.info.boot_id.clone())),
                None => _ = self.open_since.remove(id),
            }
            for (app, _) in self.tried.clone().iter().filter(|(_, (_, nodes))| nodes.contains(id)) {
                self.tried.get_mut(app).into_iter().for_each(|(_, nodes)| _ = nodes.remove(id));
            }
        }
        for id in &changes.apps {
            let app = state.apps.get(id).map(|record| &record.app);
            if self.tried.get(id).is_some_and(|(config, _)| app.is_none_or(|app| app.last_config_change_at != *config)) {
                self.tried.remove(id);
            }
            let is_crowded = |app: &App| state.deployments_of(id).next().is_none() && only_node(state, app).is_some();
            match app.is_some_and(is_crowded) && !self.moves.contains_key(id) {
                true => self.due.bring_forward(id, now.saturating_add(delay)),
                false => self.due.set(id, None),
            }
        }
    }

    /// Whether a node has accepted tasks for the whole delay, and the app has not moved to it since it has started to.
    pub(super) fn is_proven(&self, app: &AppId, node: &AgentId, now: Duration) -> bool {
        let Some(((since, _), delay)) = self.open_since.get(node).zip(self.delay) else { return false };
        since.saturating_add(delay) <= now && !self.tried.get(app).is_some_and(|(_, nodes)| nodes.contains(node))
    }
}

/// The instances of an app that run or are starting on a node.
pub(super) fn instances_on<'a>(
    state: &'a ClusterState,
    app: &AppId,
    node: &'a AgentId,
) -> impl Iterator<Item = Instance<'a>> + use<'a> {
    state.instances_of_app(app).filter(move |instance| instance.is_active() && instance.agent() == node)
}
