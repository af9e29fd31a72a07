//! Which tasks on draining agents are killed now.
//!
//! Usually an instance of an app is killed when its replacement is up. If its app allows no additional instance, it must be killed
//! first. The leader only does that if the replacement will fit on another agent, and the quotas allow it. An instance
//! that cannot move is killed last, when the drain [waits for](waits_for) nothing else. Only instances of apps with
//! `everyNode` stay longer: they are killed when the node has no other task.

use super::capacities::AgentCapacities;
use super::changes::Changes;
use super::launch::LaunchKey;
use super::placement::LaunchRequest;
use super::quotas::Quotas;
use super::timers::Timers;
use crate::decide::draining::{self, kill_drained};
use crate::decide::released_ports::ReleasedPorts;
use crate::decide::scaling::ReplacementLimits;
use crate::decide::settling::Settling;
use crate::model::clock::Clock;
use crate::model::cluster::agent::Reachability;
use crate::model::frameworks::framework::Launch;
use crate::model::frameworks::quota::unreserved_part;
use crate::model::ids::{AgentId, AppId, JobName};
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::{Task, Workload};
use crate::model::time::Timestamp;
use crate::model::volumes::volume::Volume;
use crate::state::{AppRecord, ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// Why instances are killed that cannot move.
pub const IMMOVABLE: &str = "its node is drained, and it cannot move";

/// Why instances of apps with `everyNode` are killed.
const LAST_TASK: &str = "its node is drained, and no other task is left";

/// What a drain waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DrainWait<'a> {
    /// The agent with this host name to connect.
    Agent(&'a str),
    /// A run of this job to finish.
    Run(&'a JobName),
    /// The move or import of this volume.
    Transfer(&'a Volume),
    /// A task to terminate.
    Stop(&'a Task),
    /// An instance on another agent to be up.
    Start(&'a Task),
    /// The launch of a replacement for an instance of this app.
    Launch(AppId),
}

/// Continues "it waits for".
impl fmt::Display for DrainWait<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Agent(host) => write!(f, "the agent of {host} to connect"),
            Self::Run(job) => write!(f, "a run of {job} to finish"),
            Self::Transfer(volume) => write!(f, "the volume {volume}, which {}", volume.phase),
            Self::Stop(task) => write!(f, "{} on {} to stop", task.id, task.host),
            Self::Start(task) => write!(f, "{} on {} to be up", task.id, task.host),
            Self::Launch(app) => write!(f, "{app} to start on another node"),
        }
    }
}

/// What the scheduler keeps about draining agents from one decision to the next.
#[derive(Debug, Clone, Default)]
pub(super) struct Drains {
    /// When the tasks are killed that are still on an agent.
    deadlines: Timers<AgentId, Timestamp>,
    /// The agents for which the last decision has proposed kills. These may be lost.
    killing: BTreeSet<AgentId>,
}

impl Drains {
    /// The earliest deadline.
    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        self.deadlines.next()
    }

    /// Kills the tasks of draining agents that are not moved to other agents.
    pub(super) fn kill_unmoved_tasks(&mut self, state: &ClusterState, changes: &Changes, clock: Clock<'_>) -> Vec<Command> {
        let deadlines = &mut self.deadlines;
        let changed = changes.agents.iter().filter(|agent| state.is_draining(agent) || deadlines.contains(agent));
        let mut agents: BTreeSet<AgentId> = changed.cloned().collect();
        agents.extend(std::iter::from_fn(|| deadlines.pop(clock.now)));
        agents.append(&mut self.killing);
        let mut commands = Vec::new();
        for agent in agents {
            let (kills, wake_at) = draining::decide(state, &agent, clock);
            deadlines.set(&agent, wake_at);
            self.killing.extend((!kills.is_empty()).then_some(agent));
            commands.extend(kills);
        }
        commands
    }

    /// Kills instances that cannot move, on agents where nothing else is left: one of each app at a time, because its replacement
    /// may fit afterwards. `decided`: the other commands of the decision.
    pub(super) fn kill_immovable_instances(&self, state: &ClusterState, decided: &[Command], clock: Clock<'_>) -> Vec<Command> {
        let (mut commands, now) = (Vec::new(), clock.now);
        if self.deadlines.next().is_none() {
            return commands;
        }
        let mut killed = workloads_with_kills(state, decided);
        for agent in self.deadlines.keys() {
            let others = state.tasks_of_agent(agent).filter(|task| !state.is_on_every_node(task));
            let by_app: BTreeMap<&str, &Task> = others.map(|task| (task.spec.workload.name(), task)).collect();
            if by_app.is_empty() {
                let last =
                    state.tasks_of_agent(agent).filter(|task| task.is_active() && !killed.contains(task.spec.workload.name()));
                commands.extend(last.map(|task| kill_drained(task.id.clone(), LAST_TASK, now)));
            } else if by_app.keys().all(|app| !killed.contains(app)) && waits_for(state, agent, clock).is_none() {
                killed.extend(by_app.keys());
                commands.extend(by_app.values().map(|task| kill_drained(task.id.clone(), IMMOVABLE, now)));
            }
        }
        commands
    }
}

/// The names of the workloads of which these commands kill a task.
fn workloads_with_kills<'a>(state: &'a ClusterState, commands: &[Command]) -> BTreeSet<&'a str> {
    let killed = commands.iter().filter_map(|command| match command {
        Command::KillTask { task, .. } | Command::KillUnhealthy { task, .. } | Command::KillDrained { task, .. } => {
            state.tasks.get(task)
        }
        _ => None,
    });
    killed.map(|task| task.spec.workload.name()).collect()
}

/// What the drain of an agent waits for. `None`: the agent has no tasks, or only instances that cannot move.
pub fn waits_for<'a, 'c>(state: &'a ClusterState, agent: &AgentId, clock: impl Into<Clock<'c>>) -> Option<DrainWait<'a>> {
    let (mut apps, clock) = (BTreeMap::new(), clock.into());
    for task in state.tasks_of_agent(agent) {
        // The instance runs until most of its data is copied.
        let mut volumes = task.spec.volume_ids().filter_map(|id| state.volumes.get(id));
        if let Some(volume) = volumes.find(|volume| volume.phase.transfer().is_some()) {
            return Some(DrainWait::Transfer(volume));
        }
        match &task.spec.workload {
            _ if task.unreachable_since.is_some() => return Some(DrainWait::Agent(&task.host)),
            _ if task.is_active() && state.is_on_every_node(task) => {}
            Workload::Run { job, .. } if task.is_active() => return Some(DrainWait::Run(job)),
            Workload::App { .. } if task.spec.options.one_off.is_some() => return Some(DrainWait::Stop(task)),
            Workload::App { app, .. } if task.is_active() && state.apps.contains_key(app) => _ = apps.insert(app.clone(), 1),
            _ => return Some(DrainWait::Stop(task)),
        }
    }
    for AppRecord { app, .. } in apps.keys().filter_map(|id| state.apps.get(id)) {
        let settling = Settling::of(state, app);
        for instance in state.instances_of_app(&app.id).filter(|instance| instance.unreachable_since().is_none()) {
            if instance.is_being_killed() {
                return Some(DrainWait::Stop(instance.task()));
            } else if state.drain_of(instance.task()).is_none() && !settling.is_up(instance, clock) {
                return Some(DrainWait::Start(instance.task()));
            }
        }
    }
    apps.retain(|id, _| state.apps.get(id).is_some_and(|record| !record.app.stays_on_its_nodes()));
    if apps.is_empty() {
        return None;
    }
    // It is back soon, and may have the capacity.
    if let Some(absent) = state.agents.values().find(|agent| matches!(agent.reachability, Reachability::Absent(_))) {
        return Some(DrainWait::Agent(&absent.info.host));
    }
    let (movable, _) = for_drain(state, &apps, clock.now).into_iter().find(|(_, fitting)| *fitting > 0)?;
    Some(DrainWait::Launch(movable))
}

/// How many instances of each app fit on other agents when the agents that run them are drained, as far as the quotas allow it.
/// `instances`: their number by app. `state`: one in which these agents are draining.
pub fn for_drain(state: &ClusterState, instances: &BTreeMap<AppId, u32>, now: Timestamp) -> BTreeMap<AppId, u32> {
    let (mut capacities, quotas) = capacities_and_quotas(state);
    let mut fitting = BTreeMap::new();
    for (id, count) in instances {
        let Some(AppRecord { app, .. }) = state.apps.get(id) else { continue };
        // An additional instance is launched while the old one still uses the quota.
        let allows_additional = ReplacementLimits::of(app).max_capacity > app.instances as usize;
        let draining = state.tasks_of_app(id).filter(|task| !allows_additional && state.drain_of(task).is_some());
        let mut released: Vec<Scalars> = draining.map(|task| unreserved_part(&task.allocation.scalars)).collect_vec();
        released.resize(*count as usize, Scalars::default());
        let placed = place_replacements(state, &mut capacities, &quotas, id, &released, &Arc::default(), now);
        fitting.insert(id.clone(), u32::try_from(placed).unwrap_or(*count));
    }
    fitting
}

/// The free resources and the quotas, as a new leader computes them.
pub(super) fn capacities_and_quotas(state: &ClusterState) -> (AgentCapacities, Quotas) {
    let (mut capacities, mut quotas) = (AgentCapacities::default(), Quotas::default());
    state.agents.keys().for_each(|agent| _ = capacities.update(state, agent));
    quotas.update(state, std::iter::empty());
    (capacities, quotas)
}

/// Places up to `count` instances of an app on agents, and returns how many fit. Their resources are no longer free in `capacities`.
pub(super) fn place(
    state: &ClusterState,
    capacities: &mut AgentCapacities,
    app: &AppId,
    count: u32,
    released_ports: &Arc<ReleasedPorts>,
    now: Timestamp,
) -> u32 {
    if count == 0 {
        return 0;
    }
    let Some(mut request) = request(state, capacities, app, count, None, released_ports, now) else { return 0 };
    let mut placed = 0;
    while placed < count && request.launch(capacities, &mut String::new).is_some() {
        placed += 1;
    }
    placed
}

/// Like [`place`], for one replacement after another, as far as the quotas allow them. `released`: by how much less the role
/// uses when each of them is launched.
pub(super) fn place_replacements(
    state: &ClusterState,
    capacities: &mut AgentCapacities,
    quotas: &Quotas,
    app: &AppId,
    released: &[Scalars],
    released_ports: &Arc<ReleasedPorts>,
    now: Timestamp,
) -> usize {
    let count = u32::try_from(released.len()).unwrap_or(u32::MAX);
    let Some(mut request) = request(state, capacities, app, count, None, released_ports, now) else { return 0 };
    let wanted = request.requirements.scalars.clone();
    let mut placed = 0;
    for released in released {
        let allowance = quotas.allowance_without(&request.role, released, &capacities.unreserved());
        request.uses_unreserved &= allowance.allows(&wanted);
        if request.launch(capacities, &mut String::new).is_none() {
            break;
        }
        placed += 1;
    }
    placed
}

/// Places the replacement of an instance that leaves its node, if it fits and the quotas allow it. `id`: unique text for its id.
pub(super) fn place_replacement(
    state: &ClusterState,
    capacities: &mut AgentCapacities,
    quotas: &Quotas,
    old: &Task,
    id: &str,
    now: Timestamp,
) -> Option<Launch> {
    let app = &state.apps.get(old.spec.workload.name())?.app;
    let mut request = request(state, capacities, &app.id, 1, Some(old), &Arc::default(), now)?;
    let stops_first = ReplacementLimits::of(app).max_capacity <= app.instances as usize;
    let released = if stops_first { unreserved_part(&old.allocation.scalars) } else { Scalars::ZERO };
    let allowance = quotas.allowance_without(&request.role, &released, &capacities.unreserved());
    request.uses_unreserved = allowance.allows(&request.requirements.scalars);
    request.launch(capacities, &mut || id.to_owned())
}

fn request<'a>(
    state: &'a ClusterState,
    capacities: &AgentCapacities,
    app: &AppId,
    count: u32,
    replaced: Option<&Task>,
    released_ports: &Arc<ReleasedPorts>,
    now: Timestamp,
) -> Option<LaunchRequest<'a>> {
    // Instances do not move without their data.
    let definition = state.apps.get(app).map(|record| &record.app).filter(|app| !app.stays_on_its_nodes())?;
    let stops_first = ReplacementLimits::of(definition).max_capacity <= definition.instances as usize;
    let is_outdated = |task: &Task| task.app_version() < Some(definition.last_config_change_at);
    let is_gone = |task: &Task| {
        replaced.is_some_and(|old| old.id == task.id && definition.instances == 1 && is_outdated(old))
            || stops_first && (task.kill.is_some() || state.is_leaving(task))
    };
    LaunchRequest::new(state, capacities, &LaunchKey::App(app.clone()), count, released_ports, Some(now), is_gone)
}
