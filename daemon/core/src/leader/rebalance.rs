//! Plans which instances are moved so that apps are spread better. Called by the leader's HTTP handler.
//!
//! The planner tries one move after another on a copy of the state, with the scheduler's own placement. It keeps a move that makes
//! the numbers of instances more even: first those of each `GROUP_BY`, then those of the nodes. The command only names the instances.
//! The scheduler places their replacements when it launches them, so they may get other nodes that are as good.

use super::capacities::AgentCapacities;
use super::drains::{capacities_and_quotas, place_replacement};
use super::holds::holds_of;
use super::quotas::Quotas;
use crate::decide::deployment_steps::is_fully_up;
use crate::decide::scaling::{MOVED, ReplacementLimits};
use crate::decide::spread::{self, Spread};
use crate::model::apps::app::App;
use crate::model::ids::{AgentId, AppId, TaskId};
use crate::model::tasks::task::{Reason, TaskState, TaskStatus};
use crate::model::tasks::written_paths::WrittenPaths;
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Maximum number of moves in a plan.
pub const MOVES_MAX: usize = 1000;

/// Limits the time for a plan: each move that is tried counts with the instances of its app and the nodes of the cluster.
const WORK_MAX: usize = 10_000_000;

/// The plan for some apps.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// The apps, in the order of the request.
    pub apps: Vec<AppPlan>,
    /// Whether a limit was reached, so that a later plan may have more moves.
    pub is_partial: bool,
}

/// The plan for one app.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppPlan {
    /// The app.
    pub app: AppId,
    /// Its moves, or why it has none.
    pub moves: Result<Vec<Move>, Stays>,
}

/// The move of one instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// The instance.
    pub task: TaskId,
    /// Its node.
    pub from: AgentId,
    /// The node that its replacement is expected to get.
    pub to: AgentId,
}

/// Why no instance of an app is moved.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Stays {
    /// No move would help.
    #[error("it is spread as evenly as its constraints and the free resources allow")]
    Even,
    /// It has `everyNode`.
    #[error("it has one instance on every node")]
    EveryNode,
    /// It mounts volumes.
    #[error("its instances stay with their volumes; `drover volumes move` moves both")]
    Volumes,
    /// It writes these paths of its nodes.
    #[error("its instances stay with their data in {0}")]
    Data(String),
    /// This number of instances is being moved.
    #[error("an earlier request still moves {0} of its instances")]
    Moving(usize),
    /// It is being deployed, or has a problem.
    #[error("it is being deployed, or not all of its instances are up")]
    NotUp,
}

impl Plan {
    /// The commands that start the moves.
    pub fn commands(&self, now: Timestamp) -> Vec<Command> {
        let command = |plan: &AppPlan| {
            let tasks = plan.moves.as_ref().ok()?.iter().map(|one| one.task.clone()).collect();
            Some(Command::MoveInstances { app: plan.app.clone(), tasks, at: now })
        };
        self.apps.iter().filter_map(command).collect_vec()
    }
}

/// Plans the moves of these apps. Resources that one move frees do not count for others, because all of them start together.
pub fn plan(state: &ClusterState, apps: &[&App], now: Timestamp) -> Plan {
    let (mut capacities, quotas) = capacities_and_quotas(state);
    for record in state.apps.values() {
        for (agent, hold) in holds_of(state, &record.app) {
            capacities.set_hold(&agent, &record.app.id, Some(hold));
        }
    }
    let mut planner = Planner { state: state.clone(), capacities, quotas, now, moves: 0, work: 0 };
    let plan_app = |app: &&App| {
        let moves = obstacle(state, app, now).map_or_else(|| planner.plan(state, app), Err);
        AppPlan { app: app.id.clone(), moves }
    };
    let mut apps: Vec<AppPlan> = apps.iter().map(plan_app).collect();
    let is_partial = planner.is_exhausted();
    // These may not have been examined.
    apps.retain(|app| !is_partial || app.moves != Err(Stays::Even));
    Plan { apps, is_partial }
}

/// Why no instance of an app may move, wherever they are.
pub(super) fn obstacle(state: &ClusterState, app: &App, now: Timestamp) -> Option<Stays> {
    let (paths, moving) = (WrittenPaths::of_app(app), state.tasks_of_app(&app.id).filter(|task| task.is_moving).count());
    let is_draining = || state.tasks_of_app(&app.id).any(|task| state.is_leaving(task));
    match () {
        () if app.every_node => Some(Stays::EveryNode),
        () if !app.options.volumes.is_empty() => Some(Stays::Volumes),
        () if !paths.is_empty() => Some(Stays::Data(paths.to_string())),
        () if moving > 0 => Some(Stays::Moving(moving)),
        () if state.deployments_of(&app.id).next().is_some() || !is_fully_up(state, &app.id, now) || is_draining() => {
            Some(Stays::NotUp)
        }
        () => None,
    }
}

struct Planner {
    /// The state after the moves so far.
    state: ClusterState,
    capacities: AgentCapacities,
    quotas: Quotas,
    now: Timestamp,
    moves: usize,
    work: usize,
}

impl Planner {
    fn is_exhausted(&self) -> bool {
        self.moves >= MOVES_MAX || self.work >= WORK_MAX
    }

    /// `state`: the one before all moves.
    fn plan(&mut self, state: &ClusterState, app: &App) -> Result<Vec<Move>, Stays> {
        let mut spread = Spread::of(state, app);
        // The instances that have not been moved, the youngest last.
        let mut by_agent: BTreeMap<&AgentId, Vec<&TaskId>> = BTreeMap::new();
        let mut instances = state.instances_of_app(&app.id).filter(|instance| instance.is_active()).collect_vec();
        instances.sort_by_key(|instance| instance.staged_at());
        instances.iter().for_each(|instance| by_agent.entry(instance.agent()).or_default().push(instance.id()));
        let mut moves = Vec::new();
        // The values of nodes whose instances have found no better node. Others with these values have no more instances.
        let (mut tried, mut moves_before) = (Vec::<Vec<Option<&str>>>::new(), 0);
        let fields: Vec<&str> = spread::group_bys(app).collect_vec();
        while !self.is_exhausted() {
            let sources = by_agent.iter().filter(|(_, tasks)| !tasks.is_empty()).filter_map(|(id, _)| state.agents.get(*id));
            let sources = sources.map(|agent| (agent, fields.iter().map(|field| agent.attribute(field)).collect_vec()));
            let sources = sources
                .filter(|(_, values)| !tried.contains(values))
                .map(|(agent, values)| (spread.counts(agent), agent, values));
            let fullest = sources
                .filter(|(counts, ..)| counts.iter().any(|count| *count > 1))
                .min_by_key(|(counts, ..)| Reverse(counts.clone()));
            let Some((_, from, values)) = fullest else {
                // A move can make others possible that were tried before it.
                if std::mem::replace(&mut moves_before, moves.len()) == moves.len() {
                    break;
                }
                tried.clear();
                continue;
            };
            let tasks = by_agent.entry(&from.info.id).or_default();
            let Some(&task) = tasks.last() else { break };
            self.work += instances.len() + state.agents.len();
            let attempt = self.attempt(app, task).and_then(|(to, after)| Some((state.agents.get(&to)?, after)));
            match attempt.filter(|(to, _)| spread.is_improved(from, to)) {
                Some((to, after)) => {
                    (self.state, self.capacities) = after;
                    self.moves += 1;
                    tasks.pop();
                    spread.add(from, -1);
                    spread.add(to, 1);
                    moves.push(Move { task: task.clone(), from: from.info.id.clone(), to: to.info.id.clone() });
                }
                None => tried.push(values),
            }
        }
        if moves.is_empty() { Err(Stays::Even) } else { Ok(moves) }
    }

    /// The node of an instance's replacement, and the state and the free resources after the move. `None`: it fits nowhere.
    fn attempt(&self, app: &App, task: &TaskId) -> Option<(AgentId, (ClusterState, AgentCapacities))> {
        let (mut state, mut capacities, at) = (self.state.clone(), self.capacities.clone(), self.now);
        let old = self.state.tasks.get(task)?;
        state.apply(&Command::MoveInstances { app: app.id.clone(), tasks: vec![task.clone()], at }).result.ok()?;
        let launch = place_replacement(&state, &mut capacities, &self.quotas, old, &format!("planned-{}", self.moves), at)?;
        let to = launch.agent.clone();
        let status = TaskStatus {
            task: task.clone(),
            seq: old.seq + 1,
            state: TaskState::Killed,
            reason: Reason::KillRequested,
            message: String::new(),
            at,
            exit: None,
            invocation: None,
            usage: None,
            health: old.health.clone(),
            update: None,
            restarts: None,
            is_provisional: false,
        };
        let mut commands = [
            Command::LaunchTask { launch: Box::new(launch), at },
            Command::KillTask { task: task.clone(), why: MOVED.to_owned(), at },
            Command::RecordStatus { agent: old.agent.clone(), status: Box::new(status), at },
        ];
        if ReplacementLimits::of(app).max_capacity <= app.instances as usize {
            commands.rotate_left(1);
        }
        commands.iter().try_for_each(|command| state.apply(command).result).ok()?;
        Some((to, (state, capacities)))
    }
}
