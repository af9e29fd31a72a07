//! The leader's end of the session with an agent: messages from the agent become commands, and changes of its assignment become
//! messages. The session is closed when it times out.
//!
//! A status is only acknowledged after it has been applied, and an agent is only welcomed after it has been admitted. Both wait
//! for [`Session::proposed`].

use super::edges::{Drain, Edges, router_delay};
use super::reported::{limit_info, limit_status};
use crate::decide::failovers;
use crate::decide::network_range;
use crate::model::apps::app::Backoff;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::{ABSENCE_MAX, AgentInfo, Reachability};
use crate::model::cluster::assignment::{Assignment, TaskAssignment};
use crate::model::cluster::feature::Feature;
use crate::model::frameworks::reservation::volume_keys;
use crate::model::ids::{AgentId, TaskId, UNIT_NAME_BYTES_MAX};
use crate::model::tasks::health::Health;
use crate::model::tasks::task::{Task, TaskSpec, TaskState, TaskStatus};
use crate::model::tasks::written_paths::WrittenPaths;
use crate::model::time::{Millis, Now};
use crate::model::volumes::write_lease::Renewal;
use crate::state::{ClusterState, ClusterVersion, Command, supported_version};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Number of missing heartbeats after which a session times out.
const MISSED_HEARTBEATS_MAX: u32 = 4;

/// The generation of the last assignment, which a removed agent gets.
const LAST_GENERATION: u64 = u64::MAX;

/// A message from an agent.
#[derive(Debug, Clone, PartialEq)]
pub enum SessionInput {
    /// The first message. Repeated when the information in it changes.
    Hello(Box<AgentInfo>),
    /// Keeps the session open.
    Heartbeat,
    /// Status updates.
    Statuses(Vec<TaskStatus>),
    /// A request to renew write leases.
    RenewLeases(Renewal),
    /// The last message: the agent stops. Contains how long its tasks are to count as running in the meantime; `None` if they
    /// stop with it.
    Goodbye(Option<Millis>),
}

/// A message to an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionOutput {
    /// This master is the leader and has admitted the agent.
    Welcome,
    /// Keeps the session open.
    Ping,
    /// A change of its assignment.
    Assign(Assignment),
    /// The numbers of committed status updates.
    Acknowledge(Vec<(TaskId, u64)>),
    /// The write leases that are renewed.
    LeasesRenewed(Renewal),
    /// Edges have no more requests for the instances of the agent, whose machine [shuts down](AgentInfo::is_stopping).
    Withdrawn,
    /// The agent may stop. Contains how long its tasks count as running; `None` if the agent counts as unreachable from now on.
    Goodbye(Option<Millis>),
}

/// What the master does after a message from an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum SessionEffect {
    /// Send these messages.
    Send(Vec<SessionOutput>),
    /// Propose these commands, and handle no other message from the agent before [`Session::proposed`].
    Propose(Vec<Command>),
    /// Let a majority confirm that this master leads, with a check that starts now (Raft's ReadIndex). Only then call [`Session::confirmed`].
    Confirm(Renewal),
}

/// Why a session is closed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SessionError {
    /// No message arrived within the timeout.
    #[error("no message from the agent for {0:?}")]
    TimedOut(Duration),
    /// A proposed command was not applied. Usually this master no longer leads, but the command may also have been rejected.
    #[error("this master is no longer the leader")]
    NotLeader,
    /// The agent was marked unreachable while the session was open. In the next session it sends the status of every task
    /// again.
    #[error("the agent was marked unreachable")]
    MarkedUnreachable,
    /// The agent sent an id that differs from the one in its certificate.
    #[error("the agent's id {0} differs from the one in its certificate")]
    IdentityMismatch(AgentId),
    /// Another agent with the same host name is reachable.
    #[error(
        "another reachable node has the name {0}: change `name` in this one's configuration, or remove the other (drover nodes remove {1} --force)"
    )]
    NameTaken(String, AgentId),
    /// The same, but restored masters only take the other for reachable.
    #[error("the restored cluster had a node with the name {0}; this one is admitted in some seconds, unless that connects")]
    NameAwaited(String),
    /// The agent was removed from the cluster and has received an empty assignment.
    #[error(
        "this node was removed from the cluster: to bring the machine back, remove its agent's directory and let it join with a new token"
    )]
    Removed,
}

/// What happens after the proposed commands have been applied.
#[derive(Debug)]
enum Pending {
    Admission,
    Record(Vec<(TaskId, u64)>),
    Absence,
}

/// What can change in the assignment of a task.
#[derive(Debug, PartialEq, Eq)]
struct SentTask {
    is_killed: bool,
    spec: Arc<TaskSpec>,
    backoff: Option<Backoff>,
}

/// The session with one agent.
#[derive(Debug)]
pub struct Session {
    agent: AgentId,
    heartbeat: Duration,
    is_welcomed: bool,
    has_heartbeats: bool,
    /// The last assignment that was sent: its generation, and its tasks. `None` before the first one.
    sent: Option<(u64, BTreeMap<TaskId, SentTask>)>,
    /// Whether the agent was known to [restart](crate::model::apps::restarts) instances then.
    has_sent_backoffs: bool,
    pending: Option<Pending>,
    /// The agent's information and the cluster version when it arrived, if that version is older than the newest that this
    /// master supports.
    hello: Option<(ClusterVersion, Box<AgentInfo>)>,
    last_message_at: Duration,
    ping_at: Duration,
    /// The edges, the last log entry with events, and the time, as of the last call of [`Session::set_edges`].
    edges: (Arc<Edges>, u64, Now),
    /// Instances with a kill request that wait until their clients have finished.
    drains: BTreeMap<TaskId, Drain>,
    /// Whether the last `Hello` has reported a shutdown. An earlier cluster version does not record that.
    is_stopping: bool,
    /// The instances for which that shutdown waits; `None` once the agent has got [`SessionOutput::Withdrawn`].
    withdrawal: Option<BTreeMap<TaskId, Drain>>,
}

impl Session {
    /// A session with the agent whose certificate contains the id `agent`.
    pub fn new(agent: AgentId, heartbeat: Millis, now: Now) -> Self {
        Self {
            agent,
            heartbeat: heartbeat.to_duration(),
            is_welcomed: false,
            has_heartbeats: false,
            sent: None,
            has_sent_backoffs: false,
            pending: None,
            hello: None,
            last_message_at: now.monotonic,
            ping_at: now.monotonic,
            edges: (Arc::default(), 0, now),
            drains: BTreeMap::new(),
            is_stopping: false,
            withdrawal: None,
        }
    }

    /// The id of the agent.
    pub fn agent(&self) -> &AgentId {
        &self.agent
    }

    /// Whether the agent has sent a heartbeat. Then a ping of [`Session::poll`] means that the next one is late. Before
    /// that, the agent may have stopped waiting for a busy leader, and try again much later.
    pub fn has_heartbeats(&self) -> bool {
        self.has_heartbeats
    }

    /// Handles a message from the agent. `state` is the current replicated state.
    ///
    /// # Errors
    /// The session must be closed.
    pub fn handle(&mut self, input: SessionInput, state: &ClusterState, now: Now) -> Result<SessionEffect, SessionError> {
        self.last_message_at = now.monotonic;
        let at = now.time;
        let (pending, commands) = match input {
            SessionInput::Hello(info) if info.id != self.agent => return Err(SessionError::IdentityMismatch(info.id)),
            SessionInput::Hello(mut info) => {
                limit_info(&mut info);
                self.is_stopping = info.is_stopping;
                self.hello = (state.version < ClusterVersion(supported_version())).then(|| (state.version, info.clone()));
                info.limit_to(state.version);
                network_range::exclude_old_node(state, &mut info);
                let is_known = state.agents.get(&info.id).is_some_and(|agent| agent.is_up() && *agent.info == *info);
                if is_known || self.is_removed(state) {
                    (Pending::Admission, Vec::new())
                } else {
                    // An agent keeps a name that it had before, even if another agent has taken it in the meantime.
                    let had_name =
                        state.agents.get(&info.id).is_some_and(|agent| agent.info.host.eq_ignore_ascii_case(&info.host));
                    if !had_name && let Some(other) = state.agent_by_host(&info.host) {
                        return Err(match state.has_not_connected(&other.info.id) {
                            true => SessionError::NameAwaited(info.host),
                            false => SessionError::NameTaken(info.host, other.info.id.clone()),
                        });
                    }
                    (Pending::Admission, vec![Command::AdmitAgent { info, at }])
                }
            }
            SessionInput::Heartbeat if self.is_welcomed && self.is_marked_unreachable(state) => {
                return Err(SessionError::MarkedUnreachable);
            }
            SessionInput::Heartbeat if self.is_welcomed && self.is_removed(state) => return Err(SessionError::Removed),
            // The cluster version was raised and now supports more of the agent's information.
            SessionInput::Heartbeat
                if self.is_welcomed && self.hello.as_ref().is_some_and(|(version, _)| *version < state.version) =>
            {
                let (_, info) = self.hello.take().expect("the guard has checked it");
                return self.handle(SessionInput::Hello(info), state, now);
            }
            // The leader replies with its own heartbeat. With thousands of agents, this saves a wake-up and a packet for each.
            SessionInput::Heartbeat => {
                self.has_heartbeats = true;
                self.ping_at = now.monotonic + self.heartbeat * 3 / 2;
                return Ok(SessionEffect::Send(vec![SessionOutput::Ping]));
            }
            SessionInput::Statuses(statuses) => {
                let received = statuses.iter().map(|status| (status.task.clone(), status.seq)).collect();
                // The tasks of a removed node have been removed too.
                let is_removed = self.is_removed(state);
                let updates =
                    statuses.into_iter().filter(|status| !is_removed && is_new(state, status) && may_exist(&status.task));
                let supports_health = state.has(Feature::HealthChecks);
                let record = |mut status: TaskStatus| {
                    let checks = state.tasks.get(&status.task).map_or(0, |task| task.spec.checks.health.len());
                    limit_status(&mut status, checks);
                    if !supports_health {
                        status.health = Health::default();
                    }
                    if !state.has(Feature::StatusChecks) {
                        status.health.status_check = None;
                    }
                    if !state.has(Feature::UnkeptPaths) {
                        status.health.unkept_paths = None;
                    }
                    if !state.has(Feature::Ends) {
                        (status.health.start_notes, status.health.is_stop_forced) = (Vec::new(), false);
                    }
                    if !state.has(Feature::PortChecks) {
                        status.health.closed_ports.clear();
                    }
                    status.health.was_ready &= state.has(Feature::KeptData);
                    status.health.is_settling &= state.has(Feature::ConfirmedSettling);
                    if !state.has(Feature::Executors) {
                        status.update = None;
                    }
                    if let Some(update) = status.update.as_mut().filter(|_| !state.has(Feature::WholeStatuses)) {
                        update.details = None;
                    }
                    if !state.has(Feature::Restarts) {
                        (status.restarts, status.is_provisional) = (None, false);
                    }
                    if let Some(usage) = status.usage.as_mut().filter(|_| !state.has(Feature::RunRecords)) {
                        (usage.io_read_bytes, usage.io_write_bytes) = (None, None);
                    }
                    Command::RecordStatus { agent: self.agent.clone(), status: Box::new(status), at }
                };
                (Pending::Record(received), updates.map(record).collect_vec())
            }
            SessionInput::RenewLeases(request) if self.is_welcomed => return Ok(SessionEffect::Confirm(request)),
            SessionInput::RenewLeases(_) => return Ok(SessionEffect::Send(Vec::new())),
            SessionInput::Goodbye(absence) => {
                let absence = absence.map(|absence| absence.min(ABSENCE_MAX));
                let command = Command::MarkAgentAbsent { agent: self.agent.clone(), absence, at };
                let is_up = state.agents.get(&self.agent).is_some_and(|agent| agent.is_up());
                (Pending::Absence, if is_up && state.supports(&command) { vec![command] } else { Vec::new() })
            }
        };
        if commands.is_empty() {
            return Ok(SessionEffect::Send(self.complete(pending, state)));
        }
        self.pending = Some(pending);
        Ok(SessionEffect::Propose(commands))
    }

    /// Restarts the timeout because a part of a message has arrived.
    pub fn record_data(&mut self, now: Now) {
        self.last_message_at = now.monotonic;
    }

    /// Continues after the proposed commands were applied or rejected. `is_applied`: whether all of them were applied. Returns
    /// the messages to send.
    ///
    /// # Errors
    /// The session must be closed.
    pub fn proposed(&mut self, is_applied: bool, state: &ClusterState) -> Result<Vec<SessionOutput>, SessionError> {
        match self.pending.take() {
            Some(pending) if is_applied => Ok(self.complete(pending, state)),
            Some(Pending::Record(_)) if self.is_marked_unreachable(state) => Err(SessionError::MarkedUnreachable),
            Some(_) => Err(SessionError::NotLeader),
            None => Ok(Vec::new()),
        }
    }

    /// Continues after [`SessionEffect::Confirm`]. `state` must contain all that was committed before the request arrived.
    pub fn confirmed(&self, mut request: Renewal, state: &ClusterState) -> SessionOutput {
        request.tasks.retain(|task| failovers::may_renew(state, &self.agent, task));
        SessionOutput::LeasesRenewed(request)
    }

    /// Sets the progress of the edges. `entry` is the last log entry with events. Instances with a kill request wait for the
    /// edges, see [`Drain`]. Before the first call there are none.
    pub fn set_edges(&mut self, edges: Arc<Edges>, entry: u64, now: Now) {
        self.edges = (edges, entry, now);
    }

    /// Whether an instance waits for edges. If so, [`Session::applied`] and [`Session::withdrawn`] must also be called after reports from edges.
    pub fn is_draining(&self) -> bool {
        !self.drains.is_empty() || self.withdrawal.is_some()
    }

    /// Returns [`SessionOutput::Withdrawn`] once it is due. Must be called together with [`Session::applied`].
    pub fn withdrawn(&mut self, state: &ClusterState) -> Option<SessionOutput> {
        let (edges, _, now) = &self.edges;
        let waiting = self.withdrawal.as_mut()?;
        waiting.retain(|task, drain| state.tasks.contains_key(task) && !drain.is_over(task, edges, now.monotonic));
        self.withdrawal.take_if(|waiting| waiting.is_empty()).map(|_| SessionOutput::Withdrawn)
    }

    /// Must be called after each change of the state. Returns the change of the agent's assignment, if there is one.
    pub fn applied(&mut self, state: &ClusterState) -> Option<SessionOutput> {
        if self.is_welcomed { self.assign(state) } else { None }
    }

    /// Takes back the first assignment, which was not sent. [`Session::applied`] returns a full one again.
    pub fn discard_assignment(&mut self) {
        self.sent = None;
    }

    /// When to call [`Session::poll`].
    pub fn next_deadline(&self) -> Duration {
        let (edges, _, edges_at) = &self.edges;
        let drains = self.drains.values().chain(self.withdrawal.iter().flat_map(BTreeMap::values));
        let drained_at = drains.map(|drain| drain.next_at(edges, edges_at.monotonic));
        drained_at.fold(self.ping_at.min(self.last_message_at + self.timeout()), Duration::min)
    }

    /// Sends a ping if it is due, because the agent's heartbeat is late.
    ///
    /// # Errors
    /// The session has timed out.
    pub fn poll(&mut self, now: Now) -> Result<Option<SessionOutput>, SessionError> {
        if now.monotonic >= self.last_message_at + self.timeout() {
            return Err(SessionError::TimedOut(self.timeout()));
        }
        Ok((now.monotonic >= self.ping_at).then(|| {
            self.ping_at = now.monotonic + self.heartbeat;
            SessionOutput::Ping
        }))
    }

    fn timeout(&self) -> Duration {
        self.heartbeat * MISSED_HEARTBEATS_MAX
    }

    fn complete(&mut self, pending: Pending, state: &ClusterState) -> Vec<SessionOutput> {
        match pending {
            Pending::Admission => {
                self.is_welcomed = true;
                if self.is_stopping && self.withdrawal.is_none() {
                    let tasks = state.tasks_of_agent(&self.agent).filter(|_| state.is_stopping(&self.agent));
                    let wait =
                        |task: &Task| Some((task.id.clone(), self.wait_for_clients(state, task, self.edges.2.monotonic)?));
                    self.withdrawal = Some(tasks.filter_map(wait).collect());
                }
                [SessionOutput::Welcome].into_iter().chain(self.assign(state)).chain(self.withdrawn(state)).collect()
            }
            Pending::Record(statuses) => vec![SessionOutput::Acknowledge(statuses)],
            Pending::Absence => {
                let agent = state.agents.get(&self.agent);
                let absent = agent.filter(|agent| matches!(agent.reachability, Reachability::Absent(_)));
                vec![SessionOutput::Goodbye(absent.map(|agent| agent.absence))]
            }
        }
    }

    /// The change of the agent's assignment since the last one that was sent.
    fn assign(&mut self, state: &ClusterState) -> Option<SessionOutput> {
        let Some(agent) = state.agents.get(&self.agent) else { return self.dismiss(state) };
        let before = self.sent.as_ref();
        let (edges, _, edges_at) = &self.edges;
        let is_over = |(task, drain): (&TaskId, &Drain)| drain.is_over(task, edges, edges_at.monotonic);
        let restarts = state.has(Feature::Restarts) && agent.info.can(Ability::Restarts);
        let is_current = std::mem::replace(&mut self.has_sent_backoffs, restarts) == restarts;
        if is_current
            && before.is_some_and(|(generation, _)| *generation >= agent.generation)
            && !self.drains.iter().any(is_over)
        {
            return None;
        }
        let before = before.map(|(_, tasks)| tasks);
        let was_sent = |id: &TaskId| before.and_then(|before| before.get(id)).is_some_and(|sent| sent.is_killed);
        let all = || state.tasks_of_agent(&self.agent);
        let to_kill = all().filter(|task| task.kill.is_some() && !was_sent(&task.id));
        let drains: BTreeMap<TaskId, Drain> =
            to_kill.filter_map(|task| Some((task.id.clone(), self.drain(state, task)?))).collect();
        let is_killed = |task: &Task| task.kill.is_some() && !drains.contains_key(&task.id);
        let backoff = |task: &Task| {
            state
                .apps
                .get(task.spec.instance_of().filter(|_| restarts && !task.spec.options.has_steps())?)
                .map(|record| record.app.backoff)
                .filter(|backoff| !backoff.is_success_final || agent.info.can(Ability::FinalExits))
                // Only the masters count restarts.
                .filter(|backoff| backoff.restarts_max.is_none())
        };
        let to_send =
            |task: &Task| SentTask { is_killed: is_killed(task), spec: Arc::clone(&task.spec), backoff: backoff(task) };
        let now: BTreeMap<TaskId, SentTask> = all().map(|task| (task.id.clone(), to_send(task))).collect();
        let has_changed = |id: &TaskId| before.is_none_or(|before| before.get(id) != now.get(id));
        let tasks = all().filter(|task| has_changed(&task.id)).map(|task| TaskAssignment {
            id: task.id.clone(),
            spec: task.spec.clone(),
            kill: task.kill.as_ref().filter(|_| is_killed(task)).map(|kill| kill.why.clone()),
            committed_seq: task.seq,
            backoff: backoff(task),
            ports: task.allocation.ports.clone(),
        });
        let assignment = Assignment {
            generation: agent.generation,
            full: before.is_none(),
            tasks: tasks.collect_vec(),
            removed: before.into_iter().flatten().map(|(id, _)| id).filter(|id| !now.contains_key(*id)).cloned().collect_vec(),
            volumes: volume_keys(&agent.reservations).collect(),
        };
        self.sent = Some((agent.generation, now));
        self.drains = drains;
        Some(SessionOutput::Assign(assignment))
    }

    /// The wait of a task with a kill request, if it has to wait for edges or routers.
    fn drain(&self, state: &ClusterState, task: &Task) -> Option<Drain> {
        let (edges, _, now) = &self.edges;
        // A new leader continues the wait of the previous one.
        let since = now.monotonic.saturating_sub(now.time.since(task.kill.as_ref()?.at).to_duration());
        let start = self.wait_for_clients(state, task, since)?;
        // An agent only lets the next writer of a path wait for a task that it stops.
        let paths = WrittenPaths::of_task(&task.spec);
        let is_next_writer = |other: &Task| {
            other.started_at.is_none()
                && other.spec.workload.name() != task.spec.workload.name()
                && paths.overlaps(&WrittenPaths::of_task(&other.spec))
        };
        if !paths.is_empty() && state.tasks_of_agent(&self.agent).any(is_next_writer) {
            return None;
        }
        let drain = self.drains.get(&task.id).copied().unwrap_or(start);
        (!drain.is_over(&task.id, edges, now.monotonic)).then_some(drain)
    }

    /// The wait that starts at `since` for an instance that is about to stop; `None` if it can have no clients.
    fn wait_for_clients(&self, state: &ClusterState, task: &Task, since: Duration) -> Option<Drain> {
        let (edges, entry, _) = &self.edges;
        let app = task.spec.instance_of()?;
        // Routers only matter if they can choose another instance.
        let is_routed = state.app_addresses.contains_key(app)
            && task.spec.cluster_address().is_some()
            && state.apps.get(app).is_some_and(|record| record.app.instances > 0)
            && state.tasks_of_app(app).nth(1).is_some();
        // Agents that send no address only accept a kill request together with a new generation.
        let is_serving = task.address.is_some() && task.started_at.is_some() && task.state == TaskState::Running;
        let has_routes = !task.spec.options.routed_ports.is_empty()
            || state.apps.get(app).is_some_and(|record| !record.app.routes.is_empty());
        let has_ports = !task.allocation.ports.is_empty() || task.spec.cluster_address().is_some() || has_routes;
        (is_serving && has_ports && (is_routed || !edges.is_empty())).then(|| Drain {
            entry: *entry,
            since,
            kill_grace: task.spec.kill_grace.to_duration(),
            for_routers: if is_routed { router_delay(state.subnets.len()) } else { Duration::ZERO },
        })
    }

    fn is_marked_unreachable(&self, state: &ClusterState) -> bool {
        state.agents.get(&self.agent).is_some_and(|agent| !agent.is_up())
    }

    fn is_removed(&self, state: &ClusterState) -> bool {
        state.is_revoked(self.agent.as_str())
    }

    /// The last assignment of a removed agent, which is empty. Its tasks have been replaced and must not run next to their
    /// replacements.
    fn dismiss(&mut self, state: &ClusterState) -> Option<SessionOutput> {
        self.drains.clear();
        let was_sent = self.sent.as_ref().is_some_and(|(generation, _)| *generation == LAST_GENERATION);
        if was_sent || !self.is_removed(state) {
            return None;
        }
        self.sent = Some((LAST_GENERATION, BTreeMap::new()));
        Some(SessionOutput::Assign(Assignment {
            generation: LAST_GENERATION,
            full: true,
            tasks: Vec::new(),
            removed: Vec::new(),
            volumes: BTreeSet::new(),
        }))
    }
}

/// Whether a task can have this id: its unit name is not too long.
fn may_exist(task: &TaskId) -> bool {
    task.as_str().len() <= UNIT_NAME_BYTES_MAX
}

/// Whether `status` must be proposed. Statuses that were already recorded are not, with one exception: a task that is missing
/// from `state` may have terminated, or may be newer than the state of a deposed leader. Such a leader cannot commit anything,
/// so it closes the session instead of acknowledging a status that was never committed.
fn is_new(state: &ClusterState, status: &TaskStatus) -> bool {
    state.tasks.get(&status.task).is_none_or(|task| status.seq > task.seq || task.unreachable_since.is_some())
}
