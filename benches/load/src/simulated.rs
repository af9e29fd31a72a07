//! An agent without a node. Its session with the leader is a real one. Its tasks are entries in a table,
//! which run as soon as they are assigned and terminate as soon as they are killed. The command `true` exits when the leader has
//! acknowledged its start, so it has two statuses in two messages, like a real program.

use drover_agent::{Follower, FromLeader, FromSession, start_without_node};
use drover_api::agent::{AgentMessage, AssignedTask, CgroupUsage, MasterMessage, UsageReport};
use drover_core::decide::services::{InstanceState, Inventory, Services, Topic, dns_name};
use drover_core::model::cluster::agent::AgentInfo;
use drover_core::model::cluster::network::Subnet;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::health::Health;
use drover_core::model::tasks::task::{Exit, Program, Reason, TaskState, TaskStatus, Usage};
use drover_core::model::time::Timestamp;
use drover_pki::Credentials;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::SystemTime;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

/// Statuses in one message, as with any agent.
const STATUSES_PER_MESSAGE: usize = 256;

/// In each report, the usage of one in this many tasks has changed.
const TASKS_PER_CHANGE: u64 = 10;

const SIGTERM: i32 = 15;

/// Counters of all simulated agents in this process.
#[derive(Debug, Default)]
pub struct SimulationTotals {
    /// Agents that are connected to a leader.
    pub connected: AtomicI64,
    /// Running tasks.
    pub running: AtomicI64,
    /// Statuses sent.
    pub statuses: AtomicU64,
    /// Agents that have got the services in their present session.
    pub informed: AtomicI64,
    /// Ready instances of their own apps in the copies of all agents.
    pub resolved: AtomicI64,
}

/// Runs an agent with these credentials until `shutdown`. With `has_dns`, it follows the cluster's services, as an
/// agent with a DNS server does, and each instance looks up the name of its app.
///
/// # Panics
/// The credentials were not read from a directory.
pub async fn simulate(
    credentials: Credentials,
    info: AgentInfo,
    has_dns: bool,
    totals: &SimulationTotals,
    shutdown: CancellationToken,
) {
    let data_dir = credentials.dir().ancestors().nth(2).expect("credentials are in <data dir>/agent/pki").to_owned();
    let (updates, mut services) = mpsc::channel(64);
    let (asked, topics) = watch::channel(BTreeSet::new());
    let (mut copy, mut is_informed, mut apps, mut resolved) = (Services::default(), false, BTreeSet::new(), 0);
    let mut tasks = Tasks::new(info.id.as_str());
    let follower = has_dns.then_some(Follower { updates, is_needed: true, topics: Some(topics) });
    let mut session = start_without_node(&data_dir, credentials, info, follower, shutdown.clone());
    let mut outbox = VecDeque::new();
    let mut report_every = None;
    let mut report_at = None;
    loop {
        let running = tasks.running();
        let mut statuses = Vec::new();
        tokio::select! {
            () = shutdown.cancelled() => return,
            message = session.from_leader.recv() => match message {
                None => return,
                Some(FromLeader::Connected { usage_every }) => {
                    totals.connected.fetch_add(1, Ordering::Relaxed);
                    report_every = usage_every.map(|every| every.to_duration());
                    report_at = report_every.map(|_| Instant::now());
                    // Statuses sent before may be lost.
                    outbox.clear();
                    statuses = tasks.all_statuses();
                }
                Some(FromLeader::Lost) => {
                    totals.connected.fetch_sub(1, Ordering::Relaxed);
                    totals.informed.fetch_sub(std::mem::take(&mut is_informed).into(), Ordering::Relaxed);
                    outbox.clear();
                    report_at = None;
                }
                Some(FromLeader::Message(MasterMessage::Assign { generation, full, tasks: assigned, removed, .. })) => {
                    for app in assigned.iter().filter_map(|task| task.spec.instance_of()) {
                        apps.insert(app.clone());
                        asked.send_if_modified(|topics| topics.insert(Topic::app(&dns_name(app))));
                    }
                    statuses = tasks.assign(full, assigned, &removed);
                    session.set_generation(generation);
                }
                Some(FromLeader::Message(MasterMessage::Acknowledge { statuses: acknowledged })) => {
                    statuses = acknowledged.iter().filter_map(|(id, _)| tasks.exit(id)).collect();
                }
                Some(FromLeader::Message(_)) => {}
            },
            Some(message) = services.recv() => match message {
                FromSession::List(reply) => _ = reply.send(Inventory::of(&copy)),
                FromSession::Update(update) => {
                    if update.is_full {
                        copy = Services::default();
                    }
                    update.changes.into_iter().for_each(|change| copy.apply(change));
                    if !update.has_more && !std::mem::replace(&mut is_informed, true) {
                        totals.informed.fetch_add(1, Ordering::Relaxed);
                    }
                    let instances = apps.iter().filter_map(|app| copy.apps.get(app)).flat_map(|app| app.instances.values());
                    let peers: BTreeSet<_> = copy.nodes.values().filter_map(|node| Some(node.peer.as_ref()?.subnet)).collect();
                    let has_peer = |address| copy.subnet.is_some_and(|own| peers.contains(&Subnet::around(address, own.prefix())));
                    let ready = instances.filter(|instance| instance.state == InstanceState::Ready);
                    let ready = ready.filter(|instance| instance.cluster_address().is_none_or(has_peer)).count() as i64;
                    totals.resolved.fetch_add(ready - std::mem::replace(&mut resolved, ready), Ordering::Relaxed);
                }
            },
            Ok(permit) = session.to_leader.reserve(), if !outbox.is_empty() => {
                permit.send(outbox.pop_front().expect("the outbox is not empty"));
            }
            () = sleep_until(report_at.unwrap_or_else(Instant::now)), if report_at.is_some() => {
                report_at = report_every.map(|every| Instant::now() + every);
                outbox.extend(tasks.report().map(AgentMessage::Usage));
            }
        }
        totals.running.fetch_add(tasks.running() - running, Ordering::Relaxed);
        totals.statuses.fetch_add(statuses.len() as u64, Ordering::Relaxed);
        let messages = statuses.chunks(STATUSES_PER_MESSAGE).map(|part| AgentMessage::Statuses { statuses: part.to_vec() });
        outbox.extend(messages);
    }
}

fn now() -> Timestamp {
    Timestamp(SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as i64))
}

/// The tasks of an agent.
struct Tasks {
    tasks: BTreeMap<TaskId, SimulatedTask>,
    running: i64,
    /// Last random number.
    random: u64,
}

struct SimulatedTask {
    status: TaskStatus,
    usage: CgroupUsage,
    /// Whether the leader has received its usage.
    is_reported: bool,
    /// Whether its program exits by itself.
    exits: bool,
}

impl Tasks {
    fn new(seed: &str) -> Self {
        let random = seed.bytes().fold(1, |sum: u64, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        Self { tasks: BTreeMap::new(), running: 0, random }
    }

    fn running(&self) -> i64 {
        self.running
    }

    /// Returns a number below `end`, reproducible from the seed (Knuth's generator for MMIX).
    fn random_below(&mut self, end: u64) -> u64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) % end
    }

    /// Returns the status of every task, for a leader that has just admitted this agent.
    fn all_statuses(&mut self) -> Vec<TaskStatus> {
        self.tasks.values_mut().for_each(|task| task.is_reported = false);
        self.tasks.values().map(|task| task.status.clone()).collect()
    }

    /// Applies an assignment and returns the resulting statuses.
    fn assign(&mut self, is_full: bool, assigned: Vec<AssignedTask>, removed: &[TaskId]) -> Vec<TaskStatus> {
        if is_full {
            let wanted: BTreeSet<&TaskId> = assigned.iter().map(|task| &task.id).collect();
            self.tasks.retain(|id, _| wanted.contains(id));
        }
        removed.iter().for_each(|id| drop(self.tasks.remove(id)));
        let mut statuses = Vec::new();
        for AssignedTask { id, spec, kill, committed_seq, .. } in assigned {
            let known = self.tasks.remove(&id);
            let (state, reason) = match (&kill, known.as_ref().map(|task| task.status.state)) {
                (None, None) => (TaskState::Running, Reason::Normal),
                (Some(_), None | Some(TaskState::Running)) => (TaskState::Killed, Reason::KillRequested),
                (_, Some(_)) => {
                    self.tasks.extend(known.map(|task| (id, task)));
                    continue;
                }
            };
            let (seq, invocation) = match known {
                Some(SimulatedTask { status, .. }) => (status.seq, status.invocation),
                None => {
                    (committed_seq, Some(format!("{:016x}{:016x}", self.random_below(u64::MAX), self.random_below(u64::MAX))))
                }
            };
            let status = TaskStatus {
                task: id.clone(),
                seq: seq + 1,
                state,
                reason,
                message: kill.unwrap_or_default(),
                at: now(),
                exit: state.is_terminal().then_some(Exit::Signal(SIGTERM)),
                invocation,
                usage: None,
                health: Health::default(),
                update: None,
                restarts: None,
                is_provisional: false,
            };
            statuses.push(status.clone());
            let usage = self.random_usage();
            let exits = matches!(&spec.program, Program::Shell(command) if command == "true");
            self.tasks.insert(id, SimulatedTask { status, usage, is_reported: false, exits });
        }
        self.running = self.tasks.values().filter(|task| !task.status.state.is_terminal()).count() as i64;
        statuses
    }

    /// Finishes a running task if its program exits by itself. Returns its last status.
    fn exit(&mut self, id: &TaskId) -> Option<TaskStatus> {
        let task = self.tasks.get_mut(id).filter(|task| task.exits && task.status.state == TaskState::Running)?;
        task.status = TaskStatus {
            seq: task.status.seq + 1,
            state: TaskState::Finished,
            at: now(),
            exit: Some(Exit::Code(0)),
            usage: Some(Usage { cpu_nanos: Some(1_000_000), memory_peak_bytes: task.usage.mem_bytes, ..Usage::default() }),
            ..task.status.clone()
        };
        self.running -= 1;
        Some(task.status.clone())
    }

    fn random_usage(&mut self) -> CgroupUsage {
        let (cpu_milli, mem_bytes) = (self.random_below(200) as u32, (8 << 20) + self.random_below(56 << 20));
        CgroupUsage { cpu_milli: Some(cpu_milli), mem_bytes: Some(mem_bytes), mem_pressure: Some(0), ..CgroupUsage::default() }
    }

    /// Returns the usage of the tasks for which it has changed since the last report, if any.
    fn report(&mut self) -> Option<UsageReport> {
        let ids: Vec<TaskId> = self.tasks.keys().cloned().collect();
        let mut tasks = Vec::new();
        for id in ids {
            let usage = (self.random_below(TASKS_PER_CHANGE) == 0).then(|| self.random_usage());
            let task = self.tasks.get_mut(&id).expect("the id is from the same map");
            let has_changed = usage.is_some() || !task.is_reported;
            task.usage = usage.unwrap_or(task.usage);
            task.is_reported = true;
            if has_changed && !task.status.state.is_terminal() {
                tasks.push((id, task.usage));
            }
        }
        let all = self.tasks.values().map(|task| task.usage);
        let node = all.reduce(|sum, one| CgroupUsage {
            cpu_milli: sum.cpu_milli.zip(one.cpu_milli).map(|(a, b)| a + b),
            mem_bytes: sum.mem_bytes.zip(one.mem_bytes).map(|(a, b)| a + b),
            ..sum
        });
        (!tasks.is_empty()).then_some(UsageReport { node, tasks, ..UsageReport::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::AppId;
    use drover_core::model::tasks::task::{TaskSpec, Workload};

    fn spec(command: &str) -> TaskSpec {
        TaskSpec::new(Workload::App { app: AppId::parse("/a").unwrap(), version: Timestamp(0) }, Program::Shell(command.into()))
    }

    #[test]
    fn tasks_run_when_assigned_and_terminate_when_killed() {
        let task = |id: &str, kill: Option<&str>| AssignedTask {
            id: TaskId::new(id),
            spec: spec("sleep").into(),
            kill: kill.map(str::to_owned),
            committed_seq: 4,
            backoff: None,
            ports: Vec::new(),
        };
        let mut tasks = Tasks::new("a");
        let mut assign = |is_full, assigned, removed: &[&str]| {
            let removed: Vec<TaskId> = removed.iter().map(|id| TaskId::new(*id)).collect();
            let statuses = tasks.assign(is_full, assigned, &removed).into_iter();
            let statuses: Vec<_> = statuses.map(|status| (status.task.to_string(), status.seq, status.state)).collect();
            (statuses, tasks.running(), tasks.report().map_or(0, |report| report.tasks.len()))
        };
        let running = |id: &str| (id.to_owned(), 5, TaskState::Running);
        let both = || vec![task("a.1", None), task("a.2", None)];
        assert_eq!(assign(true, both(), &[]), (vec![running("a.1"), running("a.2")], 2, 2));
        assert_eq!(assign(false, both(), &[]).0, []);
        let killed = ("a.1".to_owned(), 6, TaskState::Killed);
        assert_eq!(assign(false, vec![task("a.1", Some("scaled down"))], &[]).0, [killed]);
        assert_eq!(assign(false, vec![task("a.1", Some("scaled down"))], &["a.2"]), (vec![], 0, 0));
        assert_eq!(tasks.all_statuses().len(), 1, "its status may be lost");
        assert_eq!(tasks.assign(true, Vec::new(), &[]), []);
        assert_eq!(tasks.all_statuses(), []);
    }

    #[test]
    fn only_the_command_true_exits_and_only_once() {
        let task = |command: &str| AssignedTask {
            id: TaskId::new(command),
            spec: spec(command).into(),
            kill: None,
            committed_seq: 0,
            backoff: None,
            ports: Vec::new(),
        };
        let mut tasks = Tasks::new("a");
        tasks.assign(true, vec![task("true"), task("sleep")], &[]);
        let exits = ["true", "true", "sleep"].map(|id| tasks.exit(&TaskId::new(id)).map(|status| (status.seq, status.state)));
        assert_eq!((exits, tasks.running()), ([Some((2, TaskState::Finished)), None, None], 1));
    }
}
