//! What the loss of one node would cost. Called for `drover plan --without`.
//!
//! The node becomes unreachable in a copy of a [`DryRun`], and the scheduler replaces what it can. The node never returns, so each delay
//! of an `unreachableStrategy` ends, the shortest first.

use super::{DryRun, OBJECT_WORK};
use crate::leader::placement_preview::{first_for_job, for_job};
use crate::leader::{LaunchKey, LaunchQueue};
use crate::model::apps::app::{App, UnreachableStrategy};
use crate::model::ids::{AgentId, AppId, JobName, VolumeId};
use crate::model::jobs::job::Job;
use crate::model::tasks::task::TaskState;
use crate::model::time::Millis;
use crate::requests::definition_change::fits::Fit;
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// What happens after the loss of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// Whether the masters keep their majority.
    pub has_leader: bool,
    /// Number of admitted edges, also those that are down.
    pub edges: usize,
    /// Number of those that work after the loss.
    pub remaining_edges: usize,
    /// The apps with instances there.
    pub apps: BTreeMap<AppId, AppLoss>,
    /// The jobs without volumes whose runs fit on a node now, and then on none.
    pub jobs: BTreeMap<JobName, JobLoss>,
    /// The volumes there that a definition names, in the order of their names.
    pub volumes: Vec<VolumeId>,
}

/// How bad a loss is, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// Everything starts again on other nodes.
    Recovers,
    /// The same, except for what waits for its data on the node.
    Waits,
    /// Something else gets no replacement, an app of several instances keeps none that works, or the majority or the last edge is lost.
    Fails,
}

/// A job whose runs fit on no other node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobLoss {
    /// The reasons of these nodes.
    pub nodes: Fit,
    /// Whether it runs a service of an app that waits for its data.
    pub waits_for_data: bool,
}

/// What happens to the instances of one app.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AppLoss {
    /// Number of instances on the node.
    pub lost: u32,
    /// Number of instances on other nodes, without the `failing` ones.
    pub remaining: u32,
    /// Number of instances on other nodes that run, and do not pass their checks now.
    pub failing: u32,
    /// Number of replacements on each node.
    pub moves: BTreeMap<AgentId, u32>,
    /// How long after the node has become unreachable these are launched.
    pub delay: Millis,
    /// Why the other lost instances get no replacement, if there are any.
    pub obstacle: Option<Obstacle>,
}

/// Why a lost instance is not replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// Its app has `everyNode`, so it needs no replacement.
    EveryNode,
    /// Its volumes, or the paths that it writes, are on the node.
    Data,
    /// The masters have no majority without the node.
    NoLeader,
    /// Its `unreachableStrategy` is disabled.
    Strategy,
    /// It fits on no other node, for these reasons.
    NoRoom(Fit),
    /// The deployment of its app launches no instance now.
    Deployment,
}

impl Loss {
    /// The loss of a machine without what runs there. That is all for a master without an agent.
    pub fn of_machine(state: &ClusterState, node: Option<&AgentId>, has_leader: bool) -> Self {
        let remaining = state.admitted_edges().filter(|edge| edge.tasks_count_as_running() && Some(&edge.info.id) != node);
        let (edges, remaining_edges) = (state.admitted_edges().count(), remaining.count());
        Self { has_leader, edges, remaining_edges, apps: BTreeMap::new(), jobs: BTreeMap::new(), volumes: Vec::new() }
    }

    /// The worst of its effects.
    pub fn outcome(&self) -> Outcome {
        let lacks_edge = self.edges > 0 && self.remaining_edges == 0;
        let besides_apps = match () {
            () if !self.has_leader || lacks_edge || self.jobs.values().any(|job| !job.waits_for_data) => Outcome::Fails,
            () if !self.volumes.is_empty() => Outcome::Waits,
            () => Outcome::Recovers,
        };
        self.apps.values().map(AppLoss::outcome).fold(besides_apps, Ord::max)
    }
}

impl AppLoss {
    /// Number of lost instances that get no replacement.
    pub fn missing(&self) -> u32 {
        self.lost.saturating_sub(self.moves.values().sum())
    }

    /// Whether the app has `everyNode`, and continues on the other nodes.
    pub fn needs_no_replacement(&self) -> bool {
        self.obstacle == Some(Obstacle::EveryNode) && self.remaining > 0
    }

    fn outcome(&self) -> Outcome {
        match self.obstacle {
            _ if self.remaining == 0 && self.lost + self.failing > 1 => Outcome::Fails,
            Some(Obstacle::Data) => Outcome::Waits,
            Some(_) if !self.needs_no_replacement() => Outcome::Fails,
            Some(_) | None => Outcome::Recovers,
        }
    }
}

impl DryRun {
    /// The loss of each of these nodes alone, each with whether a leader remains. The result has only the first ones if all are too much work.
    pub fn losses(&self, nodes: &[(&AgentId, bool)]) -> Vec<Loss> {
        let (jobs, mut work) = (jobs_by_node(&self.state), 0);
        let named = self.state.volumes.values().filter(|volume| self.state.is_volume_named(volume));
        let mut volumes: BTreeMap<&AgentId, Vec<VolumeId>> = BTreeMap::new();
        for volume in named.sorted_by_key(|volume| volume.slot()) {
            volumes.entry(&volume.agent).or_default().push(volume.id.clone());
        }
        let lose = |(node, has_leader): &(&AgentId, bool)| {
            let mut after = Self { work, ..self.clone() };
            let loss = after.lose(&self.state, &jobs, node, *has_leader);
            work = after.work;
            Some(Loss { volumes: volumes.get(node).cloned().unwrap_or_default(), ..loss? })
        };
        nodes.iter().map_while(lose).collect_vec()
    }

    fn lose(&mut self, before: &ClusterState, jobs: &JobsByNode<'_>, node: &AgentId, has_leader: bool) -> Option<Loss> {
        // For the copy of the scheduler.
        self.spend(before.agents.len() + before.apps.len() + before.jobs.len() + OBJECT_WORK)?;
        let active = before.tasks_of_agent(node).filter(|task| task.is_active());
        let apps = active.filter_map(|task| Some(&before.apps.get(task.spec.instance_of()?)?.app));
        let apps: BTreeMap<&AppId, &App> = apps.map(|app| (&app.id, app)).collect();
        self.apply(&Command::MarkAgentUnreachable { agent: node.clone(), at: self.now.time });
        let queue = if has_leader { Some(self.replace_lost(node, &apps)?) } else { None };
        let mut loss = Loss::of_machine(before, Some(node), has_leader);
        for (id, app) in apps {
            let of_app = self.loss_of(before, node, app, queue.as_ref());
            let searched = if matches!(of_app.obstacle, Some(Obstacle::NoRoom(_))) { before.agents.len() } else { 0 };
            self.spend(before.instance_count_of_app(id) + OBJECT_WORK * searched)?;
            loss.apps.insert(id.clone(), of_app);
        }
        let changed: BTreeSet<&AgentId> = loss.apps.values().flat_map(|app| app.moves.keys()).chain([node]).collect();
        for job in changed.into_iter().filter_map(|id| jobs.get(id)).flatten() {
            self.spend(OBJECT_WORK)?;
            // A current run frees its resources for the next.
            if before.tasks_of_job(&job.name).all(|task| task.agent == *node) && first_for_job(&self.state, job).is_none() {
                self.spend(OBJECT_WORK * before.agents.len() + before.tasks.len())?;
                let others = for_job(&self.state, job).into_iter().filter(|(agent, _)| agent.info.id != *node);
                let nodes = others.map(|(agent, why)| (agent.info.host.clone(), why)).collect_vec();
                let system = job.options.app_of_service().and_then(|app| loss.apps.get(app));
                let waits_for_data = system.is_some_and(|app| app.obstacle == Some(Obstacle::Data));
                loss.jobs.insert(job.name.clone(), JobLoss { nodes, waits_for_data });
            }
        }
        Some(loss)
    }

    /// Returns what waits in the end.
    fn replace_lost(&mut self, node: &AgentId, apps: &BTreeMap<&AppId, &App>) -> Option<LaunchQueue> {
        let (ids, at) = (apps.keys().copied().collect_vec(), self.now.time);
        for &app in &ids {
            // A back-off ends too.
            if self.state.apps.get(app).is_some_and(|record| record.failures.count > 0) {
                self.apply(&Command::ResetFailures { app: app.clone(), at });
            }
        }
        let mut queue = self.schedule(&ids)?;
        let mut by_delay: BTreeMap<Millis, Vec<Command>> = BTreeMap::new();
        for task in self.state.tasks_of_agent(node) {
            if let Some(delay) = task.spec.instance_of().and_then(|id| delay_of(apps.get(id)?)) {
                let expunge =
                    Command::ExpungeTask { task: task.id.clone(), state: TaskState::Lost, message: String::new(), at };
                by_delay.entry(delay).or_default().push(expunge);
            }
        }
        for commands in by_delay.into_values() {
            commands.iter().for_each(|command| _ = self.apply(command));
            queue = self.schedule(&ids)?;
        }
        Some(queue)
    }

    /// `queue`: `None` without a leader.
    fn loss_of(&self, before: &ClusterState, node: &AgentId, app: &App, queue: Option<&LaunchQueue>) -> AppLoss {
        let (state, mut loss) = (&self.state, AppLoss { delay: delay_of(app).unwrap_or_default(), ..AppLoss::default() });
        for task in before.tasks_of_app(&app.id).filter(|task| task.is_active()) {
            match () {
                () if task.agent == *node => loss.lost += 1,
                () if self.failing.contains(&task.id) => loss.failing += 1,
                () => loss.remaining += 1,
            }
        }
        for task in state.tasks_of_app(&app.id).filter(|task| task.is_active() && !before.tasks.contains_key(&task.id)) {
            *loss.moves.entry(task.agent.clone()).or_default() += 1;
        }
        let no_room = |queue: &LaunchQueue| {
            let keys = [LaunchKey::App, LaunchKey::Lost].map(|key| key(app.id.clone()));
            let key = keys.iter().find(|key| queue.get(key).is_some_and(|entry| entry.fits_nowhere))?;
            let others = queue.no_match_reasons(state, key).into_iter().filter(|(agent, _)| agent != node);
            Some(
                others
                    .filter_map(|(agent, reasons)| Some((state.agents.get(&agent)?.info.host.clone(), reasons)))
                    .collect_vec(),
            )
        };
        loss.obstacle = (loss.missing() > 0).then(|| match queue {
            _ if app.every_node => Obstacle::EveryNode,
            _ if app.stays_on_its_nodes() => Obstacle::Data,
            None => Obstacle::NoLeader,
            _ if delay_of(app).is_none() => Obstacle::Strategy,
            Some(queue) => no_room(queue).map_or(Obstacle::Deployment, Obstacle::NoRoom),
        });
        loss
    }
}

/// Each job under one node on which it runs or fits. A loss only concerns it if that node is lost or gets a replacement.
type JobsByNode<'a> = BTreeMap<&'a AgentId, Vec<&'a Job>>;

fn jobs_by_node(state: &ClusterState) -> JobsByNode<'_> {
    let mut by_node = JobsByNode::new();
    let is_free = |job: &&Job| !job.disabled && !job.policies.every_node && job.options.volumes.is_empty();
    for job in state.jobs.values().map(|entry| &entry.job).filter(is_free) {
        let current = state.tasks_of_job(&job.name).next().map(|task| &task.agent);
        if let Some(node) = current.or_else(|| Some(&first_for_job(state, job)?.info.id)) {
            by_node.entry(node).or_default().push(job);
        }
    }
    by_node
}

/// How long an unreachable instance waits for its replacement. `None`: it gets none.
fn delay_of(app: &App) -> Option<Millis> {
    match app.unreachable_strategy() {
        UnreachableStrategy::Disabled => None,
        UnreachableStrategy::After { inactive, .. } => Some(inactive),
    }
}
