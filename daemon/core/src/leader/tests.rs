//! The scheduler against simulated agents under virtual time: no socket, no systemd, no waiting. What an agent does is
//! reduced to its promises: it starts what it is assigned, ends what it is told to, and says so.

use super::edges::{Edges, next_revision};
use super::session::{Session, SessionEffect, SessionError, SessionInput, SessionOutput};
use super::*;
use crate::decide::change::{self, Edit};
use crate::decide::matcher::NoMatchReason;
use crate::decide::runs;
use crate::model::apps::app::{
    App, Backoff, Constraint, KillSelection, Operator, PortDefinition, Program, UnreachableStrategy, UpgradeStrategy,
};
use crate::model::cluster::agent::{AgentInfo, UsedPorts, test_agent, unreserved};
use crate::model::cluster::assignment::Assignment;
use crate::model::event::EventKind;
use crate::model::ids::DeploymentId;
use crate::model::jobs::job::{Job, Trigger};
use crate::model::jobs::schedule;
use crate::model::tasks::resources::{Pool, Ports};
use crate::model::tasks::task::{Reason, Task, TaskState, TaskStatus, Workload};
use crate::node::unit::{Ledger, Record};
use crate::state::{Applied, ClusterVersion};
use std::collections::BTreeMap;
use std::net::IpAddr;

mod adoption;
mod agenda;
mod agents;
mod basics;
mod canaries;
mod certificates;
mod clock;
mod draining;
mod early_runs;
mod ends;
mod every_node;
mod explain;
mod failovers;
mod fairness;
mod finished;
mod frameworks;
mod health;
mod holds;
mod kept_data;
mod losses;
mod maintenance;
mod network;
mod notices;
mod one_offs;
mod one_writer;
mod order;
mod pending_jobs;
mod placement;
mod placement_preview;
mod policies;
mod ports;
mod progress;
mod quotas;
mod rebalance;
mod rehearsals;
mod replacing;
mod requests;
mod resizes;
mod seats;
mod services;
mod settling;
mod silences;
mod spreading;
mod store_paths;
mod upgrades;
mod volumes;
mod ways_back;

struct Sim {
    state: ClusterState,
    scheduler: Scheduler,
    last_contact: BTreeMap<AgentId, Duration>,
    edges: Edges,
    /// The last log entry.
    entry: u64,
    now: Timestamp,
    /// By how many milliseconds the time of day was set.
    stepped: i64,
    ids: u64,
    /// Agents that are cut off: they hear nothing and are not heard.
    cut: BTreeSet<AgentId>,
    /// Tasks that exit right after they started.
    crashing: bool,
    /// Agents on which every task does.
    broken: BTreeSet<AgentId>,
    /// Every start of a run's task: (task, slot).
    run_starts: Vec<TaskId>,
    /// What runs on each agent, whatever the masters believe.
    running: BTreeMap<AgentId, BTreeMap<TaskId, u64>>,
    queue: LaunchQueue,
    /// Everything that was told.
    events: Vec<crate::model::event::Event>,
}

impl Sim {
    fn new(hosts: &[&str]) -> Self {
        let mut sim = Self {
            state: ClusterState::at_newest_version(),
            scheduler: Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, clock_at(Timestamp(1_000_000))),
            last_contact: BTreeMap::new(),
            edges: Edges::default(),
            entry: 0,
            now: Timestamp(1_000_000),
            stepped: 0,
            ids: 0,
            cut: BTreeSet::new(),
            crashing: false,
            broken: BTreeSet::new(),
            run_starts: Vec::new(),
            running: BTreeMap::new(),
            queue: LaunchQueue::default(),
            events: Vec::new(),
        };
        for host in hosts {
            sim.connect(host);
        }
        sim
    }

    fn connect(&mut self, host: &str) {
        let scalars = Scalars { cpus_milli: 4000, mem_bytes: 8 << 30, disk_bytes: 10 << 30, ..Scalars::default() };
        let info = AgentInfo {
            resources: unreserved(scalars, Ports::from_ranges([(31000, 31999)])),
            attributes: [("rack".to_owned(), host[..1].to_owned())].into(),
            tasks_max: crate::model::cluster::agent::TASKS_MAX,
            address: Some(address_of(host)),
            abilities: crate::model::cluster::ability::Ability::names_of_this_release(),
            ..test_agent(host)
        };
        self.running.entry(info.id.clone()).or_default();
        assert_eq!(self.apply(Command::AdmitAgent { info: Box::new(info), at: self.now }).result, Ok(()));
    }

    fn apply(&mut self, command: Command) -> Applied {
        // What apply does must not depend on what is derived: a copy that went through a snapshot does the same.
        let mut copy: ClusterState = serde_json::from_str(&serde_json::to_string(&self.state).unwrap()).unwrap();
        copy.rebuild_indexes();
        let applied = self.state.apply(&command);
        self.entry += 1;
        assert_eq!(copy.apply(&command), applied);
        assert!(copy == self.state, "a master restored from a snapshot differs after {command:?}");
        self.check_invariants();
        self.events.extend(applied.events.iter().cloned());
        applied
    }

    fn check_invariants(&self) {
        for agent in self.state.agents.values() {
            let held = self.state.tasks_of_agent(&agent.info.id).map(|task| task.allocation.total());
            let held = held.fold(Scalars::ZERO, |sum, part| sum.plus(&part));
            assert!(agent.info.resources.total().contains(&held), "agent {} is over-committed: {held:?}", agent.info.id);
            assert!(
                self.state.tasks_of_agent(&agent.info.id).count() <= agent.info.tasks_max as usize,
                "more tasks than it takes"
            );
            let mut ports: Vec<u16> =
                self.state.tasks_of_agent(&agent.info.id).flat_map(|t| t.allocation.ports.clone()).collect();
            let all = ports.len();
            ports.sort_unstable();
            ports.dedup();
            assert_eq!(all, ports.len(), "a port was given out twice");
        }
    }

    /// A new leader takes over: it knows the replicated state and nothing else.
    fn new_leader(&mut self) {
        self.scheduler = Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, self.clock());
    }

    /// Decides and lets agents act until nothing changes any more.
    fn settle(&mut self) {
        for _ in 0..1000 {
            if !self.step() {
                return;
            }
        }
        panic!("it never settles: {:?}", self.state.tasks.values().map(|t| (&t.id, t.state)).collect::<Vec<_>>());
    }

    fn step(&mut self) -> bool {
        let has_decided = self.decide_and_apply();
        self.agents_act() || has_decided
    }

    /// The agents report nothing yet.
    fn decide_and_apply(&mut self) -> bool {
        let monotonic = self.clock().monotonic;
        for id in self.running.keys().filter(|id| !self.cut.contains(*id)) {
            self.last_contact.insert(id.clone(), monotonic);
        }
        self.scheduler.set_edges(Arc::new(self.edges.clone()), self.entry);
        let (decision, ids) = self.decide(&mut self.scheduler.without_derived(), self.clock());
        let mut scheduler = self.scheduler.clone();
        let (whole, queued) = (decision.commands, queued(&decision.queue));
        let (decision, ids_again) = self.decide(&mut scheduler, self.clock());
        assert_eq!((&decision.commands, ids_again), (&whole, ids), "what is kept of earlier decisions changes nothing");
        assert_eq!(self::queued(&decision.queue), queued);
        assert!(decision.missed.is_empty(), "only the sweep has found {:?}", decision.missed);
        (self.scheduler, self.ids, self.queue) = (scheduler, ids, decision.queue);
        let changed = !decision.commands.is_empty();
        for command in decision.commands {
            let applied = self.apply(command.clone());
            assert_eq!(applied.result, Ok(()), "nothing came between, so nothing is stale: {command:?}");
        }
        changed
    }

    /// Decides, and returns also how many ids were given by then.
    fn decide(&self, scheduler: &mut Scheduler, now: Now) -> (Decision, u64) {
        let mut ids = self.ids;
        let mut new_id = || {
            ids += 1;
            format!("id{ids}")
        };
        let decision = scheduler.decide(&self.state, &|id| self.last_contact.get(id).copied(), now, &mut new_id);
        (decision, ids)
    }

    /// What is in the queue for `/web`, and why no agent takes it.
    fn waiting(&self) -> (&QueuedLaunch, BTreeMap<AgentId, Vec<NoMatchReason>>) {
        self.waiting_for("/web")
    }

    fn waiting_for(&self, app: &str) -> (&QueuedLaunch, BTreeMap<AgentId, Vec<NoMatchReason>>) {
        let key = LaunchKey::App(AppId::parse(app).unwrap());
        (self.queue.get(&key).expect("it waits"), self.queue.no_match_reasons(&self.state, &key))
    }

    fn agents_act(&mut self) -> bool {
        let mut statuses = Vec::new();
        for (agent, running) in self.running.iter_mut().filter(|(agent, _)| !self.cut.contains(*agent)) {
            let assigned: BTreeMap<TaskId, bool> =
                self.state.tasks_of_agent(agent).map(|task| (task.id.clone(), task.kill.is_some())).collect();
            running.retain(|id, _| assigned.contains_key(id));
            for task in self.state.tasks_of_agent(agent) {
                let ends = task.kill.is_some();
                let seq = running.get(&task.id).copied().unwrap_or(task.seq);
                let state = match (ends, task.state) {
                    (true, _) => TaskState::Killed,
                    (false, TaskState::Running) => continue,
                    (false, _) if self.crashing || self.broken.contains(agent) => TaskState::Failed,
                    (false, _) => TaskState::Running,
                };
                if !ends && !running.contains_key(&task.id) && matches!(task.spec.workload, Workload::Run { .. }) {
                    self.run_starts.push(task.id.clone());
                }
                statuses.push((agent.clone(), task.id.clone(), seq + 1, state));
                if state == TaskState::Running {
                    running.insert(task.id.clone(), seq + 1)
                } else {
                    running.remove(&task.id)
                };
            }
        }
        let changed = !statuses.is_empty();
        for (agent, task, seq, state) in statuses {
            self.report(&agent, &task, seq, state);
        }
        changed
    }

    fn report(&mut self, agent: &AgentId, task: &TaskId, seq: u64, state: TaskState) {
        let status = Box::new(self.status(task, seq, state));
        let command = Command::RecordStatus { agent: agent.clone(), status, at: self.now };
        assert_eq!(self.apply(command).result, Ok(()));
    }

    fn status(&self, task: &TaskId, seq: u64, state: TaskState) -> TaskStatus {
        status_at(self.now, task, seq, state)
    }

    /// Ends every live task of a job with success.
    fn finish_runs(&mut self) {
        let live: Vec<_> = self
            .state
            .tasks
            .values()
            .filter(|task| task.state == TaskState::Running && matches!(task.spec.workload, Workload::Run { .. }))
            .map(|task| (task.agent.clone(), task.id.clone(), task.seq + 1))
            .collect();
        for (agent, task, seq) in live {
            if let Some(running) = self.running.get_mut(&agent) {
                running.remove(&task);
            }
            self.report(&agent, &task, seq, TaskState::Finished);
        }
    }

    fn clock(&self) -> Now {
        Now { time: self.now, ..clock_at(Timestamp(self.now.0 - self.stepped)) }
    }

    fn set_clock(&mut self, by: i64) {
        (self.now, self.stepped) = (Timestamp(self.now.0 + by), self.stepped + by);
    }

    fn pass(&mut self, millis: u64) {
        self.now = self.now + Millis(millis);
    }

    /// The leader is not paused meanwhile.
    fn pass_with_decisions(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.pass(1000);
            self.settle();
        }
    }

    fn put(&mut self, edit: impl FnOnce(&mut App)) {
        self.put_with(edit, false);
    }

    /// Whatever deployment is under way.
    fn put_by_force(&mut self, edit: impl FnOnce(&mut App)) {
        self.put_with(edit, true);
    }

    fn put_with(&mut self, edit: impl FnOnce(&mut App), force: bool) {
        self.put_app("/web", edit, force);
    }

    fn put_app(&mut self, path: &str, edit: impl FnOnce(&mut App), force: bool) {
        self.ids += 1;
        let command = edit_app(&self.state, path, edit, force, self.ids, self.now);
        assert_eq!(self.apply(command).result, Ok(()));
    }

    fn hosts(&self) -> Vec<&str> {
        let mut hosts: Vec<_> = self.state.tasks.values().map(|task| task.host.as_str()).collect();
        hosts.sort_unstable();
        hosts
    }

    fn really_running(&self) -> usize {
        self.running.values().map(BTreeMap::len).sum()
    }
}

const AGENT_TIMEOUT: Millis = Millis::from_secs(15);
const RESTART_PAUSE: Millis = Millis::from_secs(1);

fn clock_at(time: Timestamp) -> Now {
    Now { time, monotonic: Duration::from_millis(time.0 as u64) }
}

fn status_at(at: Timestamp, task: &TaskId, seq: u64, state: TaskState) -> TaskStatus {
    TaskStatus {
        task: task.clone(),
        seq,
        state,
        reason: Reason::Normal,
        message: String::new(),
        at,
        exit: None,
        invocation: None,
        usage: None,
        health: Default::default(),
        update: None,
        restarts: None,
        is_provisional: false,
    }
}

/// The command that changes an app or creates it, with deployment `d<number>`.
fn edit_app(
    state: &ClusterState,
    path: &str,
    edit: impl FnOnce(&mut App),
    force: bool,
    number: u64,
    now: Timestamp,
) -> Command {
    let id = AppId::parse(path).unwrap();
    let mut app = state.apps.get(&id).map_or_else(|| web(&id), |record| record.app.clone());
    edit(&mut app);
    let request = change::Request {
        edits: [(id, Edit::Put(Box::new(app)))].into(),
        force,
        kill_first: BTreeSet::new(),
        deployment: DeploymentId::new(format!("d{number}")),
        now,
    };
    change::plan(state, request).expect("the change can be planned").command()
}

/// The queue, whenever its entries were put in.
fn queued(queue: &LaunchQueue) -> BTreeMap<LaunchKey, QueuedLaunch> {
    queue.iter().map(|(key, entry)| (key.clone(), QueuedLaunch { since: Timestamp(0), ..entry.clone() })).collect()
}

/// `a1` and `b1` have one each.
fn address_of(host: &str) -> IpAddr {
    let bytes = host.as_bytes();
    IpAddr::from([10, 0, bytes[0], bytes.get(1).copied().unwrap_or_default()])
}

fn web(id: &AppId) -> App {
    App {
        instances: 3,
        resources: Scalars { cpus_milli: 500, mem_bytes: 128 << 20, ..Scalars::default() },
        ports: vec![PortDefinition { port: 0, protocol: "tcp".into(), name: None, labels: BTreeMap::new() }],
        backoff: Backoff::new(Millis(1000), 2000, Millis::from_secs(300)),
        settling: Some(Millis(0)),
        ..App::new(id.clone(), Program::Shell("exec web".into()))
    }
}

fn job(name: &str, schedule_text: &str, now: Timestamp) -> Job {
    Job {
        retries: 2,
        retry_delay: Millis::from_secs(60),
        epsilon: Millis::from_secs(60),
        resources: crate::model::jobs::job::JOB_RESOURCES_DEFAULT,
        changed_at: now,
        ..Job::new(
            crate::model::ids::JobName::parse(name).unwrap(),
            Trigger::Schedule(schedule::parse(schedule_text, "", now).unwrap()),
            Program::Shell("true".into()),
        )
    }
}

/// Lets time pass in steps of a tenth of a second, and each new instance crash once it has run for `lifetime`.
fn crash_after(sim: &mut Sim, lifetime: Millis, is_new: impl Fn(&TaskId) -> bool, seconds: u64) {
    for _ in 0..seconds * 10 {
        sim.settle();
        sim.pass(100);
        let dies =
            |task: &&Task| task.is_running() && is_new(&task.id) && task.started_at.is_some_and(|at| at + lifetime <= sim.now);
        let dying: Vec<Task> = sim.state.tasks.values().filter(dies).cloned().collect();
        for task in dying {
            sim.running.get_mut(&task.agent).expect("it ran there").remove(&task.id);
            sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
        }
    }
}

fn deploy(sim: &mut Sim, line: &str, selection: KillSelection) {
    let program = Program::Shell(line.into());
    sim.put(|app| (app.program, app.settling, app.kill_selection) = (program, None, selection));
}

/// When the leader wakes by itself next, all else being settled.
fn wakes_in(sim: &Sim) -> Option<Millis> {
    let (decision, _) = sim.decide(&mut sim.scheduler.clone(), sim.clock());
    assert!(decision.commands.is_empty());
    decision.wake_at.map(|at| at.since(sim.now))
}
