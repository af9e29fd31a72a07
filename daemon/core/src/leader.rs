//! The leader's scheduling decisions. A decision returns the commands to propose. It depends on the replicated state, the
//! time of last contact with each agent, and the current time. The caller requests one when a command was applied, when an
//! agent has connected or is silent, and at [`Decision::wake_at`], but only after all commands proposed earlier were applied or rejected.
//!
//! ```text
//! what has changed ┐
//! what waits       ┼▶ liveness, plans of apps, runs ─▶ launch queue ─▶ an agent for each task ─▶ resizes and kills
//! the sweep        ┘
//! ```
//! The duration of a decision depends mainly on what has changed since the last one, not on the size of the cluster. The
//! scheduler derives almost everything that it keeps from the state, so a new leader decides the same. There are five
//! exceptions. Ports that apps have released recently are reused last, and only after the wait for the edges. Agents that
//! probably have the Nix store paths of a task are preferred. It knows how its [clock](crate::model::clock) was set. And it knows for how
//! long an app has been [crowded](crowding), and for how long it has waited for a [failover](crate::decide::failovers).

use crate::decide::allocator::Shares;
use crate::decide::entrances::Entrances;
use crate::decide::liveness::{self, Expunge, contact_deadline};
use crate::decide::outbox;
use crate::decide::released_ports::{PortRelease, ReleasedPorts};
use crate::decide::repairs;
use crate::model::clock::{Clock, ClockMemory};
use crate::model::cluster::network::NetworkSettings;
use crate::model::ids::{AgentId, AppId, DeploymentId, FrameworkId, Role, TaskId};
use crate::model::jobs::job::StopReason;
use crate::model::json::json_bytes;
use crate::model::table::Table;
use crate::model::tasks::resources::Scalars;
use crate::model::time::{Millis, Now, Timestamp};
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use agenda::{Agenda, TICK};
use capacities::AgentCapacities;
use changes::{Baseline, Changes, ProposedLaunch, WorkloadId};
use crowding::Crowding;
use disks::Disks;
use drains::Drains;
use edges::{Edges, WAIT_MAX};
use failovers::Losses;
use fetch_locations::{FetchLocations, Fetched};
use frameworks::{FrameworkEvent, Frameworks};
use launch::has_ports;
use queue::QueueState;
use quotas::Quotas;
use silences::Silences;
use subnets::Subnets;
use timers::Timers;

pub use launch::{LaunchKey, recent_failures, role_of_app, role_of_jobs};
pub use queue::{LaunchQueue, QueuedLaunch};

pub mod adoption;
mod agenda;
mod capacities;
pub mod certificate_orders;
mod changes;
pub mod crowding;
pub mod disks;
pub mod drains;
pub mod edges;
mod failovers;
pub mod fetch_locations;
pub mod frameworks;
mod held_room;
pub mod holds;
mod instances;
mod launch;
mod launching;
pub mod offers;
mod placement;
pub mod placement_preview;
mod queue;
mod quotas;
pub mod rebalance;
mod rehearsals;
mod reported;
pub mod resizes;
pub mod session;
mod silences;
mod spreading;
pub mod standbys;
mod subnets;
mod timers;
pub mod upgrades;
pub mod work;
mod workloads;

#[cfg(test)]
mod tests;

/// Maximum number of launches in one decision. The others follow as soon as these are applied.
pub const LAUNCHES_MAX: usize = 2048;

/// Maximum size of all task specs in one decision, in bytes of JSON. The last one may exceed it. Masters may be connected by
/// slow links, and later proposals wait until the launches are replicated.
const LAUNCH_BYTES_MAX: u64 = 1 << 20;

/// Maximum number of commands in one decision. All commands except launches are small.
const COMMANDS_MAX: usize = 10_000;

/// Pause before the next decision if all proposed commands were rejected, and before the next attempt to confirm leadership.
pub const REJECTED_PAUSE: Duration = Duration::from_millis(250);

/// The leader's scheduler for one term. Create it only after leadership was confirmed (Raft's ReadIndex). Before that, a new
/// leader's state may not contain everything that its predecessor acknowledged.
#[derive(Debug, Clone)]
pub struct Scheduler {
    agent_timeout: Millis,
    restart_pause: Millis,
    launch_bytes_max: u64,
    proposal_bytes_max: u64,
    /// When it became the leader, or when its process continued after a pause, by the monotonic clock. This counts as the
    /// last contact with every agent that has sent nothing since.
    leading_since: Duration,
    decided_at: Now,
    clock: ClockMemory,
    /// What the edges (nodes whose HAProxy routes traffic to apps) have confirmed, and the last log entry with events.
    edges: (Arc<Edges>, u64),
    released_ports: Arc<ReleasedPorts>,
    /// The agents that probably have the Nix store paths and images of recently launched tasks.
    fetch_locations: FetchLocations,
    disks: Arc<Disks>,

    /// The state at the last decision.
    last_state: Baseline,
    /// What the last decision has proposed commands for. They may be cut off or rejected, so that nothing changes.
    recheck: Changes,
    agenda: Agenda,
    /// When to check an app or job again even if it has not changed.
    timers: Timers<WorkloadId, Timestamp>,
    /// When to check each agent's last contact. It may have sent something since.
    contacts: Timers<AgentId, Duration>,
    silences: Silences,
    losses: Losses,
    /// The tasks on unreachable agents.
    unreachable_tasks: BTreeSet<TaskId>,
    /// The agents that are configured as edges, and those of them through which visitors can come.
    edge_nodes: BTreeSet<AgentId>,
    entrances: Arc<Entrances>,
    /// The agents with their free resources.
    capacities: AgentCapacities,
    shares: Shares,
    /// What each app, job and framework uses, as it is counted in `shares`. Includes the proposed launches and the offers.
    used: BTreeMap<WorkloadId, (Role, Scalars)>,
    /// The launches of the last decision, which may be rejected.
    proposed_launches: BTreeMap<TaskId, ProposedLaunch>,
    /// The agents on which resources are held for each app.
    held_on: Table<AppId, Vec<AgentId>>,
    /// For clients: the instances that are killed as soon as their replacements will fit on their nodes.
    outdated: Table<AppId, Vec<TaskId>>,
    /// The apps whose instances must stop to move, with the number of those that are being killed.
    moving: BTreeMap<AppId, u32>,
    /// The nodes on which apps with `everyNode` launch instances now.
    due_nodes: Table<AppId, BTreeSet<AgentId>>,
    drains: Drains,
    crowding: Crowding,
    /// The index of the action that each deployment waits for.
    unfinished: BTreeMap<DeploymentId, usize>,
    queue_state: QueueState,
    quotas: Quotas,
    frameworks: Frameworks,
    subnets: Subnets,
}

/// A decision: the commands to propose, and when to decide again.
#[derive(Debug, Default)]
pub struct Decision {
    /// The commands to propose together, in this order.
    pub commands: Vec<Command>,
    /// When to decide again even if nothing has changed.
    pub wake_at: Option<Timestamp>,
    /// Whether to decide again once an edge confirms something: a launch waits for [released ports](crate::decide::released_ports).
    pub waits_for_edges: bool,
    /// The launches that wait.
    pub queue: LaunchQueue,
    /// What to send to registered frameworks, in this order.
    pub framework_events: Vec<(FrameworkId, FrameworkEvent)>,
    /// The settled apps and jobs for which only the sweep has found work. Each is a bug: a change has not woken it.
    pub missed: Vec<String>,
    /// Whether more apps and jobs wait than it has examined.
    pub(crate) has_postponed: bool,
    proposed: usize,
    max_wait: Duration,
}

/// What to do after a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Decide again now.
    Decide,
    /// Wait until something is applied or an agent connects, but no longer than this.
    Wait(Duration),
}

impl Decision {
    /// Takes the commands out, to propose them.
    pub fn take_commands(&mut self) -> Vec<Command> {
        std::mem::take(&mut self.commands)
    }

    /// What to do after all proposed commands were applied or rejected. `applied`: the number of applied ones.
    #[must_use]
    pub fn next_step(&self, applied: usize, now: Now) -> Next {
        if applied > 0 {
            return Next::Decide;
        }
        let pause = (self.proposed > 0).then_some(REJECTED_PAUSE);
        let until_wake = self.wake_at.map(|at| at.since(now.time).to_duration());
        Next::Wait([pause, until_wake].into_iter().flatten().fold(self.max_wait, Duration::min))
    }
}

impl Scheduler {
    /// Creates the scheduler of a new leader. An agent becomes unreachable `agent_timeout` after its last contact. An app
    /// that fails repeatedly waits at least `restart_pause` before each launch.
    pub fn new(agent_timeout: Millis, restart_pause: Millis, now: Now) -> Self {
        Self {
            agent_timeout,
            restart_pause,
            launch_bytes_max: LAUNCH_BYTES_MAX,
            proposal_bytes_max: u64::MAX,
            leading_since: now.monotonic,
            decided_at: now,
            clock: ClockMemory::new(now),
            edges: (Arc::default(), 0),
            released_ports: Arc::default(),
            fetch_locations: FetchLocations::default(),
            disks: Arc::default(),
            last_state: Baseline::default(),
            recheck: Changes::default(),
            agenda: Agenda::default(),
            timers: Timers::default(),
            contacts: Timers::default(),
            silences: Silences::default(),
            losses: Losses::default(),
            unreachable_tasks: BTreeSet::new(),
            edge_nodes: BTreeSet::new(),
            entrances: Arc::default(),
            capacities: AgentCapacities::default(),
            shares: Shares::default(),
            used: BTreeMap::new(),
            proposed_launches: BTreeMap::new(),
            held_on: Table::default(),
            outdated: Table::default(),
            moving: BTreeMap::new(),
            due_nodes: Table::default(),
            drains: Drains::default(),
            crowding: Crowding::default(),
            unfinished: BTreeMap::new(),
            queue_state: QueueState::default(),
            quotas: Quotas::default(),
            frameworks: Frameworks::default(),
            subnets: Subnets::default(),
        }
    }

    /// The same leader without what it has derived from the state, and without its frameworks. Tests check that it decides the same.
    #[must_use]
    pub fn without_derived(&self) -> Self {
        let mut new = Self::new(self.agent_timeout, self.restart_pause, self.decided_at);
        new.set_network(self.subnets.configured);
        Self {
            launch_bytes_max: self.launch_bytes_max,
            proposal_bytes_max: self.proposal_bytes_max,
            leading_since: self.leading_since,
            clock: self.clock.clone(),
            edges: self.edges.clone(),
            released_ports: Arc::clone(&self.released_ports),
            fetch_locations: self.fetch_locations.clone(),
            disks: Arc::clone(&self.disks),
            crowding: self.crowding.clone(),
            losses: self.losses.clone(),
            ..new
        }
    }

    /// Loses all wake-ups of apps, jobs and deployments that the next decision would get, and what has become free on agents. Tests check
    /// that the leader recovers.
    pub fn drop_wakeups(&mut self, state: &ClusterState, now: Now) {
        let changes = self.changes(state, now.time);
        changes.agents.iter().for_each(|agent| _ = self.capacities.update(state, agent));
        self.recheck = Changes { apps: BTreeSet::new(), jobs: BTreeSet::new(), deployments: BTreeSet::new(), ..changes };
    }

    /// Lets the next decision examine all that waits, however much work that is.
    pub(crate) fn recheck_waiting(&mut self) {
        self.agenda.waiting().for_each(|workload| self.recheck.add(workload.clone()));
    }

    /// The clock of the last decision.
    pub fn clock(&self) -> Clock<'_> {
        self.clock.clock()
    }

    /// Sets the maximum size of a proposal in bytes. Task specs may use half of it, but at most `LAUNCH_BYTES_MAX`.
    pub fn limit_proposals(&mut self, bytes: u64) {
        self.launch_bytes_max = LAUNCH_BYTES_MAX.min(bytes / 2);
        // Two bytes for the brackets of the list.
        self.proposal_bytes_max = bytes.saturating_sub(2);
    }

    /// Sets what the edges have confirmed. `entry`: the last log entry with events in the state of the next decision. A port
    /// that an app has released is not reused before the edges have confirmed the release or the wait for them has timed out.
    /// Without this call there are no edges.
    pub fn set_edges(&mut self, edges: Arc<Edges>, entry: u64) {
        self.edges = (edges, entry);
    }

    /// Sets what the cluster network is to have once something uses it. Without this call it gets the defaults.
    pub fn set_network(&mut self, configured: NetworkSettings) {
        self.subnets.configured = configured;
    }

    /// What an operator has to do about the cluster network, as of the last decision.
    pub fn network_warnings(&self) -> &[String] {
        &self.subnets.warnings
    }

    /// Sets what agents have measured on their disks.
    pub fn set_disks(&mut self, disks: Disks) {
        self.disks = Arc::new(disks);
    }

    /// Prefers the same agents as the leader that has this queue.
    pub(crate) fn choose_like(&mut self, leader: &LaunchQueue) {
        (self.fetch_locations, self.disks) = (leader.fetch_locations.clone(), Arc::clone(&leader.disks));
    }

    /// Records that an agent pulls an image on request. Tasks with this image then prefer the agent.
    pub fn record_pull(&mut self, reference: String, agent: &AgentId) {
        if let Ok(name) = reference.parse() {
            self.fetch_locations.record(Fetched::Image(name), agent);
        }
    }

    /// Sets the time without a message after which an agent is unreachable if its session has reported a late heartbeat. Without it,
    /// only `agent_timeout` applies.
    pub fn set_silence_timeout(&mut self, timeout: Option<Millis>) {
        self.silences.timeout = timeout;
    }

    /// Records that the [next heartbeat](session::Session::has_heartbeats) of an agent was late at this time of the monotonic clock.
    pub fn record_silence(&mut self, agent: AgentId, at: Duration) {
        self.silences.add(agent, at, Duration::ZERO);
    }

    /// Records that the previous leader, whose machine has this agent, had sent nothing for `silence` when this one started to lead.
    pub fn record_lost_leader(&mut self, agent: AgentId, silence: Duration) {
        self.silences.add(agent, self.leading_since, silence);
    }

    /// Returns the commands to propose now. `last_contact` returns when an agent last sent something, by the monotonic clock.
    /// `new_id` returns unique text for the id of a new task.
    pub fn decide(
        &mut self,
        state: &ClusterState,
        last_contact: &dyn Fn(&AgentId) -> Option<Duration>,
        now: Now,
        new_id: &mut dyn FnMut() -> String,
    ) -> Decision {
        let passed = now.monotonic.saturating_sub(std::mem::replace(&mut self.decided_at, now).monotonic);
        // If this process was paused, it has received nothing in the meantime, even from agents that are reachable.
        if passed > self.agent_timeout.to_duration() * 2 / 3 {
            self.leading_since = now.monotonic;
            self.frameworks.restart_timeouts();
        }
        let leading_since = self.leading_since;
        let last_contact = |agent: &AgentId| last_contact(agent).map_or(leading_since, |at| at.max(leading_since));
        let mut changes = self.changes(state, now.time);
        let mut memory = std::mem::take(&mut self.clock);
        if memory.advance(now) {
            changes.add_all(state);
        }
        let clock = memory.clock();
        self.update_entrances(state, &mut changes);
        let swept = self.agenda.sweep(state, passed);
        let (has_postponed, settled) = self.add_agenda(state, &mut changes, &swept, passed);
        let mut agents_to_retry = self.update_agents(state, &changes, &last_contact, now);
        agents_to_retry.extend(self.hold_room(state, &changes.apps));
        self.update_quotas(state);

        // First of all, because the decision may be cut, and frameworks do not repeat their calls.
        let mut commands = self.handle_frameworks(state, &changes, now, new_id);
        agents_to_retry.extend(self.frameworks.take_returned());
        for command in self.subnets.decide(state, &changes, now.time) {
            // Otherwise the first tasks of a new node would never get the cluster's names.
            if let Command::AssignSubnet { agent, subnet, .. } = &command {
                self.capacities.record_subnet(agent, *subnet);
                self.recheck.agents.insert(agent.clone());
                agents_to_retry.push(agent.clone());
            }
            commands.push(command);
        }
        commands.extend(changes.agents.iter().flat_map(|agent| state.unlimited_tasks(agent)).map(|task| Command::KillTask {
            task: task.id.clone(),
            why: "its node was returned to a release without egress".to_owned(),
            at: now.time,
        }));
        commands.extend(self.mark_unreachable(state, &last_contact, now));
        let (expunged, expunge_at) = self.expunge(state, &changes, &last_contact, clock);
        commands.extend(expunged);
        self.losses.update(state, &changes.agents, now.monotonic);
        commands.extend(self.drains.kill_unmoved_tasks(state, &changes, clock));
        commands.extend(self.follow_moves(state, &mut changes, clock));
        let examined = self.examine(state, &changes, clock, new_id);
        let launched = self.launch(state, &agents_to_retry, now.time, new_id);
        commands.extend(self.execute_plans(state, examined.plans, now.time, new_id));
        self.rescind_for_queue(state, now);
        self.make_offers(state, swept.agents, now, new_id);
        self.clock = memory;
        commands.extend(self.start_move(state));

        commands.extend(examined.steps);
        commands.extend(self.drains.kill_immovable_instances(state, &commands, self.clock()));
        commands.extend(examined.runs);
        let fits_nowhere = |key: &LaunchKey| self.queue_state.entries.get(key).is_some_and(|entry| entry.fits_nowhere);
        let unplaced_runs = self.queue_state.overdue.iter().filter(|&run| fits_nowhere(&LaunchKey::Run(run.clone()))).cloned();
        commands.extend(unplaced_runs.map(|run| Command::StopRun { run, reason: StopReason::NodeFull, at: now.time }));
        commands.extend(repairs::decide(state, now.time));
        let (notifying_runs, notifying_run_at) = outbox::start_runs(state, now.time);
        commands.extend(notifying_runs);
        let last = examined.rollouts.into_iter().chain(self.tend_rehearsals(state, now.time, new_id)).collect_vec();
        let bytes_max = commands.iter().chain(&last).map(bytes_in_proposal).sum::<u64>() + launched.bytes_max;
        commands.extend(launched.commands);
        // After the launches, which would be rejected once their rollout has failed.
        let changes_apps = |step: &Command| step.members().iter().any(|member| matches!(member, Command::ChangeApps { .. }));
        let (changes, steps): (Vec<_>, Vec<_>) = last.into_iter().partition(changes_apps);
        // A second change of apps would be stale. It is decided again.
        commands.extend(steps.into_iter().chain(changes.into_iter().next()));
        // Last, because they remove tasks that other commands of this decision may name.
        let failovers = self.losses.fail_over(state, leading_since, now);
        let bytes_max = bytes_max + failovers.iter().map(bytes_in_proposal).sum::<u64>();
        commands.extend(failovers);
        commands.retain(|command| state.supports(command));
        // The rest is decided again, because of `recheck`.
        let fitting = if bytes_max <= self.proposal_bytes_max {
            commands.len()
        } else {
            let mut bytes = 0;
            let fitting = commands.iter().take_while(|command| {
                bytes += bytes_in_proposal(command);
                bytes <= self.proposal_bytes_max
            });
            fitting.count()
        };
        commands.truncate(fitting.clamp(1, COMMANDS_MAX));
        Arc::make_mut(&mut self.released_ports).record_launches(&commands);

        let next_port_free_at = self.released_ports.next_port_free_at().map(|at| now.after(at));
        let waits_for_edges = next_port_free_at.is_some()
            && self.queue_state.unplaced.iter().any(|(_, position)| has_ports(state, &position.key));
        let wake_at = [
            self.timers.next(),
            self.contacts.next().map(|at| now.after(at)),
            self.silences.next_check().map(|at| now.after(at)),
            expunge_at,
            notifying_run_at,
            self.drains.next_deadline(),
            next_port_free_at.filter(|_| waits_for_edges),
            self.frameworks.wake_at(now),
        ];
        let is_missed = |workload: &&WorkloadId| self.agenda.is_waiting(workload) || self.recheck.contains(workload);
        Decision {
            missed: settled.iter().filter(is_missed).map(|workload| workload.name().to_owned()).collect_vec(),
            has_postponed,
            proposed: commands.len(),
            commands,
            wake_at: wake_at.into_iter().flatten().min(),
            waits_for_edges,
            queue: self.launch_queue(),
            framework_events: self.frameworks.take_events(),
            max_wait: TICK.min(self.agent_timeout.to_duration() / 3),
        }
    }

    /// Follows the edges. The alarms of apps with routes depend on them.
    fn update_entrances(&mut self, state: &ClusterState, changes: &mut Changes) {
        let is_edge = |id: &AgentId| state.agents.get(id).is_some_and(|agent| agent.info.is_edge);
        self.edge_nodes.retain(is_edge);
        self.edge_nodes.extend(changes.agents.iter().filter(|id| is_edge(id)).cloned());
        let nodes = self.edge_nodes.iter().filter_map(|id| state.agents.get(id));
        let entrances = Entrances::new(state, nodes, |id| self.edges.0.report(id));
        if entrances != *self.entrances {
            self.entrances = Arc::new(entrances);
            let routed = state.apps.iter().filter(|(_, record)| !record.app.routes.is_empty());
            changes.apps.extend(routed.map(|(id, _)| id.clone()));
        }
    }

    /// The queue for clients. The free resources only explain why something waits. As long as a copy of them exists, each launch
    /// has to copy nodes of their tables, so there is none while everything fits.
    fn launch_queue(&self) -> LaunchQueue {
        let queue = LaunchQueue {
            entries: self.queue_state.entries.clone(),
            outdated: self.outdated.clone(),
            entrances: Some(Arc::clone(&self.entrances)),
            fetch_locations: self.fetch_locations.clone(),
            disks: Arc::clone(&self.disks),
            tried_moves: self.crowding.tried.clone(),
            ..LaunchQueue::default()
        };
        let is_waiting = !self.queue_state.unplaced.is_empty() || self.queue_state.has_refused() || !self.outdated.is_empty();
        if !is_waiting && !self.frameworks.has_subscriptions() {
            return queue;
        }
        let (capacities, released_ports) = (self.capacities.clone(), Arc::clone(&self.released_ports));
        LaunchQueue { capacities, released_ports, quotas: self.quotas.clone(), ..queue }
    }

    /// What has changed or is due.
    fn changes(&mut self, state: &ClusterState, now: Timestamp) -> Changes {
        let mut changes = std::mem::take(&mut self.recheck);
        let before = std::mem::replace(&mut self.last_state, Baseline::of(state));
        changes.add_since(&before, state, std::mem::take(&mut self.proposed_launches));
        while let Some(workload) = self.timers.pop(now) {
            changes.add(workload);
        }
        changes
    }

    /// Adds what waits, and the share of the sweep. Returns whether something has to wait for its turn, and the settled apps and jobs that
    /// only the sweep has added.
    fn add_agenda(
        &mut self,
        state: &ClusterState,
        changes: &mut Changes,
        swept: &Changes,
        passed: Duration,
    ) -> (bool, Vec<WorkloadId>) {
        let mut agenda = std::mem::take(&mut self.agenda);
        let has_postponed = !agenda.add_waiting(changes, passed, |workload| self.work_for(state, workload));
        let settled = swept.workloads().filter(|it| !changes.contains(it) && !agenda.is_waiting(it)).collect_vec();
        self.agenda = agenda;
        settled.iter().for_each(|workload| changes.add(workload.clone()));
        changes.agents.extend(swept.agents.iter().cloned());
        changes.deployments.extend(swept.deployments.iter().cloned());
        let deployments = changes.apps.iter().flat_map(|app| state.deployments_of(app));
        changes.deployments.extend(deployments.map(|deployment| deployment.id.clone()));
        (has_postponed, settled)
    }

    /// Updates what is known about changed agents. Returns those on which a task may fit now that did not fit before.
    fn update_agents(
        &mut self,
        state: &ClusterState,
        changes: &Changes,
        last_contact: &dyn Fn(&AgentId) -> Duration,
        now: Now,
    ) -> Vec<AgentId> {
        let mut agents_to_retry = Vec::new();
        for id in &changes.agents {
            agents_to_retry.extend(self.capacities.update(state, id).then(|| id.clone()));
            let agent = state.agents.get(id).filter(|agent| agent.tasks_count_as_running());
            let deadline = agent.map(|agent| contact_deadline(agent, last_contact(id), self.agent_timeout));
            match deadline {
                // An agent that has sent something since is only noticed when its earlier deadline has passed.
                Some(deadline) => self.contacts.bring_forward(id, deadline),
                None => self.contacts.set(id, None),
            }
        }
        self.shares.set_total(self.capacities.total());
        // A run may wait for the system that has its service.
        let is_system = |id: &&AppId| state.apps.get(*id).is_some_and(|record| record.app.template().system().is_some());
        let systems = changes.apps.iter().filter(is_system).flat_map(|id| state.tasks_of_app(id));
        agents_to_retry.extend(systems.filter(|task| task.is_running()).map(|task| task.agent.clone()));
        // One decision launches only one of the apps that share a volume.
        let shares = |id: &AppId| state.apps.get(id).is_some_and(|record| record.app.shares_volumes());
        if changes.apps.iter().any(shares) {
            agents_to_retry.extend(changes.agents.iter().cloned());
        }
        let (edges, entry) = &self.edges;
        let ports = Arc::make_mut(&mut self.released_ports);
        ports.update(state, &changes.agents_with_other_tasks, *entry, now.monotonic);
        let has_expired = |release: &PortRelease| now.monotonic >= release.at + WAIT_MAX;
        agents_to_retry
            .extend(ports.update_waits(has_expired, |release| edges.waits_until(release.at, release.entry, now.monotonic)));
        agents_to_retry
    }

    /// Marks the agents that have sent nothing for too long.
    fn mark_unreachable(
        &mut self,
        state: &ClusterState,
        last_contact: &dyn Fn(&AgentId) -> Duration,
        now: Now,
    ) -> Vec<Command> {
        let mut lost = BTreeSet::new();
        lost.extend(self.silences.take_lost(state, last_contact, self.contacts.len(), self.agent_timeout, now.monotonic));
        // Also check agents whose deadline is soon. Most have sent something since, so this avoids a separate decision for
        // each.
        let soon = now.monotonic + self.agent_timeout.to_duration() / 3;
        let due: Vec<AgentId> = std::iter::from_fn(|| self.contacts.pop(soon)).collect();
        for id in due {
            let Some(agent) = state.agents.get(&id) else { continue };
            let deadline = contact_deadline(agent, last_contact(&id), self.agent_timeout);
            if deadline > now.monotonic {
                self.contacts.set(&id, Some(deadline));
            } else {
                lost.insert(id);
            }
        }
        self.recheck.agents.extend(lost.iter().cloned());
        lost.into_iter().map(|agent| Command::MarkAgentUnreachable { agent, at: now.time }).collect_vec()
    }

    /// Expunges unreachable tasks. Returns also when the next one is due.
    fn expunge(
        &mut self,
        state: &ClusterState,
        changes: &Changes,
        last_contact: &dyn Fn(&AgentId) -> Duration,
        clock: Clock<'_>,
    ) -> (Vec<Command>, Option<Timestamp>) {
        for id in &changes.unreachable_tasks {
            match state.tasks.get(id).and_then(|task| task.unreachable_since) {
                Some(_) => _ = self.unreachable_tasks.insert(id.clone()),
                None => _ = self.unreachable_tasks.remove(id),
            }
        }
        let (mut commands, mut next) = (Vec::new(), None);
        for task in self.unreachable_tasks.iter().filter_map(|id| state.tasks.get(id)) {
            match liveness::decide(state, task, last_contact(&task.agent), self.agent_timeout, self.decided_at, clock) {
                Expunge::Now(command) => commands.push(command),
                Expunge::At(at) => next = Some(next.map_or(at, |next: Timestamp| next.min(at))),
                Expunge::Never => {}
            }
        }
        (commands, next)
    }
}

/// The size of a command in a list, in bytes of JSON.
fn bytes_in_proposal(command: &Command) -> u64 {
    json_bytes(command) + 1
}
