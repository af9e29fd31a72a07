//! The scheduler against simulated agents under virtual time: no socket, no systemd, no waiting. What an agent does is
//! reduced to its promises: it starts what it is assigned, ends what it is told to, and says so.

use super::edges::{Edges, next_revision};
use super::session::{Session, SessionEffect, SessionError, SessionInput, SessionOutput};
use super::*;
use crate::agent::{AgentInfo, UsedPorts, test_agent, unreserved};
use crate::app::{
    App, Backoff, Constraint, KillSelection, Operator, PortDefinition, Program, UnreachableStrategy, UpgradeStrategy,
};
use crate::change::{self, Edit};
use crate::event::EventKind;
use crate::ids::DeploymentId;
use crate::job::{Job, Trigger};
use crate::matcher::NoMatchReason;
use crate::resources::{Pool, Ports};
use crate::runs;
use crate::schedule;
use crate::state::{Applied, ClusterVersion};
use crate::task::{Reason, Task, TaskState, TaskStatus, Workload};
use crate::unit::{Assignment, Ledger, Record};
use std::collections::BTreeMap;
use std::net::IpAddr;

mod bursts;
mod canaries;
mod certificates;
mod draining;
mod every_node;
mod explain;
mod fairness;
mod frameworks;
mod health;
mod network;
mod notices;
mod one_offs;
mod one_writer;
mod placement;
mod placement_preview;
mod policies;
mod ports;
mod progress;
mod quotas;
mod rebalance;
mod replacing;
mod resizes;
mod services;
mod silences;
mod store_paths;
mod upgrades;
mod volumes;

struct Sim {
    state: ClusterState,
    scheduler: Scheduler,
    last_contact: BTreeMap<AgentId, Duration>,
    edges: Edges,
    /// The last log entry.
    entry: u64,
    now: Timestamp,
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
    events: Vec<crate::event::Event>,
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
            tasks_max: crate::agent::TASKS_MAX,
            address: Some(address_of(host)),
            abilities: crate::ability::Ability::names_of_this_release(),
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
        clock_at(self.now)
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
        backoff: Backoff { initial: Millis(1000), factor_milli: 2000, max: Millis::from_secs(300) },
        settling: Some(Millis(0)),
        ..App::new(id.clone(), Program::Shell("exec web".into()))
    }
}

fn job(name: &str, schedule_text: &str, now: Timestamp) -> Job {
    Job {
        retries: 2,
        retry_delay: Millis::from_secs(60),
        epsilon: Millis::from_secs(60),
        resources: crate::job::JOB_RESOURCES_DEFAULT,
        changed_at: now,
        ..Job::new(
            crate::ids::JobName::parse(name).unwrap(),
            Trigger::Schedule(schedule::parse(schedule_text, "", now).unwrap()),
            Program::Shell("true".into()),
        )
    }
}

#[test]
fn three_instances_spread_over_three_nodes_and_scale() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    sim.put(|_| {});
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "b1", "c1"]);
    assert!(sim.state.deployments.is_empty(), "the deployment is over");
    for task in sim.state.tasks.values() {
        assert!(task.spec.env.iter().any(|(name, value)| name == "HOST" && value == task.reachable_address()), "{task:?}");
    }
    sim.pass(1000);
    sim.put(|app| app.instances = 10);
    sim.settle();
    assert_eq!((sim.state.tasks.len(), sim.really_running()), (10, 10));
    sim.pass(1000);
    sim.put(|app| app.instances = 0);
    sim.settle();
    assert_eq!((sim.state.tasks.len(), sim.really_running()), (0, 0));
}

#[test]
fn an_update_never_falls_below_the_minimum() {
    for (min, over, least) in [(1000, 1000, 4), (1000, 0, 4), (500, 0, 2), (500, 500, 2), (0, 0, 0)] {
        let mut sim = Sim::new(&["a1", "b1"]);
        sim.put(|app| {
            app.instances = 4;
            app.upgrade = UpgradeStrategy { min_health_milli: min, max_over_milli: over };
        });
        sim.settle();
        let old: BTreeSet<TaskId> = sim.state.tasks.keys().cloned().collect();
        sim.pass(1000);
        sim.put(|app| app.program = Program::Shell("exec web2".into()));
        let most = 4 + 4 * over as usize / 1000 + usize::from(min == 1000 && over == 0);
        while sim.step() {
            let up = sim.state.tasks.values().filter(|task| task.is_running()).count();
            assert!(up >= least, "{up} up with {min}/{over}");
            assert!(sim.state.tasks.len() <= most, "{} at once with {min}/{over}", sim.state.tasks.len());
        }
        assert_eq!(sim.really_running(), 4);
        assert!(sim.state.tasks.keys().all(|id| !old.contains(id)), "every instance was replaced");
        assert!(sim.state.deployments.is_empty());
    }
}

#[test]
fn a_lost_node_s_instances_run_elsewhere_and_its_return_leaves_no_duplicate() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    sim.put(|_| {});
    sim.settle();
    let lost = AgentId::new("a1");
    sim.cut.insert(lost.clone());
    sim.pass(10_000);
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "b1", "c1"], "ten seconds are no loss");
    sim.pass(10_000);
    sim.settle();
    assert!(!sim.hosts().contains(&"a1"));
    assert_eq!(sim.state.tasks.len(), 3);
    assert_eq!(sim.really_running(), 4, "the lost node still runs its own");
    sim.cut.clear();
    sim.connect("a1");
    sim.settle();
    assert_eq!((sim.state.tasks.len(), sim.really_running()), (3, 3));
}

#[test]
fn a_patient_app_keeps_its_instance_when_the_node_returns_in_time() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let after = |inactive, expunge| UnreachableStrategy::After { inactive: Millis(inactive), expunge: Millis(expunge) };
    sim.put(|app| {
        app.instances = 2;
        app.unreachable = after(60_000, 120_000);
    });
    sim.settle();
    let before: BTreeSet<TaskId> = sim.state.tasks.keys().cloned().collect();
    sim.cut.insert(AgentId::new("a1"));
    sim.pass_with_decisions(20);
    assert!(sim.state.tasks.values().any(|task| task.state == TaskState::Unreachable));
    sim.cut.clear();
    sim.connect("a1");
    sim.settle();
    assert_eq!(sim.state.tasks.keys().cloned().collect::<BTreeSet<_>>(), before, "nothing was replaced");
    // Longer than inactive: replaced; back before expunge: the surplus is ended.
    sim.cut.insert(AgentId::new("a1"));
    sim.pass_with_decisions(90);
    assert_eq!(sim.state.tasks.len(), 3);
    sim.cut.clear();
    sim.connect("a1");
    sim.settle();
    assert_eq!((sim.state.tasks.len(), sim.really_running()), (2, 2));
}

#[test]
fn a_dying_app_waits_longer_each_time() {
    let mut sim = Sim::new(&["a1"]);
    sim.crashing = true;
    sim.put(|app| app.instances = 1);
    let mut launches = Vec::new();
    let start = sim.now;
    // It looks at each full second, and a millisecond before it.
    for millis in [999, 1].repeat(16) {
        let before = sim.ids;
        sim.settle();
        if sim.ids > before && sim.state.apps.values().any(|r| r.failures.count as usize > launches.len()) {
            launches.push(sim.now.since(start).0);
        }
        sim.pass(millis);
    }
    assert_eq!(launches, [0, 1000, 3000, 7000, 15_000], "delays of 1, 2, 4, 8 seconds");
    assert!(sim.waiting().0.delayed_until.is_some(), "and it says what it waits for");
}

#[test]
fn an_app_that_fails_in_a_row_is_not_launched_at_every_moment_whatever_its_back_off_says() {
    let mut sim = Sim::new(&["a1"]);
    sim.crashing = true;
    sim.put(|app| {
        app.instances = 1;
        app.backoff = Backoff { initial: Millis(0), factor_milli: 1000, max: Millis(0) };
    });
    for _ in 0..1000 {
        sim.settle();
        sim.pass(10);
    }
    let launches = sim.ids;
    assert!((10..20).contains(&launches), "{launches} launches in ten seconds");
}

#[test]
fn what_failed_on_a_node_is_tried_on_another_whoever_leads() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    // Both would be first there: the tasks below are started on the first of equals.
    sim.broken = [AgentId::new("a1")].into();
    sim.put(|app| app.instances = 1);
    sim.settle();
    let web = AppId::parse("/web").unwrap();
    let failures = recent_failures(&sim.state, &LaunchKey::App(web.clone()), sim.now);
    assert_eq!(failures[&AgentId::new("a1")].count, 1, "and `why` says so");
    sim.new_leader();
    sim.pass(1000);
    sim.settle();
    assert_eq!(sim.hosts(), ["b1"]);

    // Its attempts go elsewhere, too; and once it is defined anew nothing speaks against any node.
    sim.broken = ["a1", "c1"].map(AgentId::new).into();
    let mut definition = job("report", "R1//PT1S", sim.now);
    let Trigger::Schedule(schedule) = &definition.trigger else { panic!("it has a schedule") };
    let (next, remaining) = runs::first_slot(schedule, runs::PastStart::Runs, sim.now);
    let put = |job: &Job, next, remaining, based_on| Command::PutJob {
        job: Box::new(job.clone()),
        next,
        remaining,
        based_on,
        ownership: None,
        at: job.changed_at,
    };
    assert_eq!(sim.apply(put(&definition, next, remaining, None)).result, Ok(()));
    for _ in 0..3 {
        sim.settle();
        sim.pass(60_000);
    }
    let name = definition.name.clone();
    assert_eq!(sim.state.tasks.values().filter(|task| matches!(task.spec.workload, Workload::Run { .. })).count(), 1);
    assert_eq!(sim.hosts(), ["b1", "b1"]);
    assert!(!sim.state.jobs[&name].record.failures_by_agent.is_empty());
    let before = definition.changed_at;
    definition.changed_at = sim.now;
    assert_eq!(sim.apply(put(&definition, None, None, Some(before))).result, Ok(()));
    assert!(sim.state.jobs[&name].record.failures_by_agent.is_empty());

    // The same holds for the app; and a while later all is forgotten by itself.
    let failures = |sim: &Sim, now: Timestamp| sim.state.apps[&web].failures_by_agent.recent(now, Millis(0)).len();
    assert_eq!((failures(&sim, sim.now), failures(&sim, sim.now + Millis::from_secs(600))), (1, 0));
    sim.put(|app| app.program = Program::Shell("exec web2".into()));
    assert_eq!(failures(&sim, sim.now), 0);
}

#[test]
fn what_has_no_place_says_why_for_each_node() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| {
        app.constraints = vec![Constraint { field: "hostname".into(), operator: Operator::Unique, value: None }];
    });
    sim.settle();
    let (waiting, agents) = sim.waiting();
    assert!(waiting.count == 1 && waiting.fits_nowhere);
    assert_eq!(agents.len(), 2);
    assert!(agents.values().all(|reasons| matches!(reasons.as_slice(), [NoMatchReason::Constraint { .. }])));
}

#[test]
fn a_node_is_given_no_more_tasks_than_it_takes_and_says_so() {
    let mut sim = Sim::new(&["a1", "b1"]);
    for (id, most) in [("a1", 2), ("b1", 3)] {
        let mut info = sim.state.agents[&AgentId::new(id)].info.as_ref().clone();
        info.tasks_max = most;
        assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
    }
    sim.put(|app| app.instances = 7);
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "a1", "b1", "b1", "b1"]);
    let (waiting, agents) = sim.waiting();
    assert_eq!(waiting.count, 2);
    let reasons: Vec<_> = agents.values().flatten().collect();
    assert_eq!(reasons, [&NoMatchReason::Tasks { most: 2 }, &NoMatchReason::Tasks { most: 3 }]);
}

#[test]
fn constraints_count_the_other_runs_of_a_job() {
    use crate::app::{Constraint, Operator};
    let mut sim = Sim::new(&["a1", "b1"]);
    let constraints = vec![Constraint { field: "hostname".into(), operator: Operator::Unique, value: None }];
    let job = Job { concurrent: true, constraints, ..job("etl", "R1/2099-01-01T00:00:00Z/PT1H", sim.now) };
    let (name, at) = (job.name.clone(), job.changed_at);
    let put = Command::PutJob { job: Box::new(job), next: None, remaining: None, based_on: None, ownership: None, at };
    assert_eq!(sim.apply(put).result, Ok(()));
    for _ in 0..5 {
        let start = runs::manual_run(&sim.state, &name, vec![], sim.now).expect("the job exists");
        assert_eq!(sim.apply(start).result, Ok(()));
    }
    for hosts in [&["a1", "b1"][..], &["a1", "b1"], &["a1"], &[]] {
        sim.settle();
        assert_eq!(sim.hosts(), hosts);
        sim.finish_runs();
    }
}

#[test]
fn every_slot_of_a_job_runs_once_whoever_leads() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let definition = job("tick", "R//PT1S", sim.now);
    let Trigger::Schedule(schedule) = &definition.trigger else { panic!("it has a schedule") };
    let (next, remaining) = runs::first_slot(schedule, runs::PastStart::Runs, sim.now);
    let put = Command::PutJob { job: Box::new(definition), next, remaining, based_on: None, ownership: None, at: sim.now };
    assert_eq!(sim.apply(put).result, Ok(()));
    for tick in 0..120u64 {
        // Now and then nobody leads for up to five seconds, and then somebody else does.
        if tick % 20 == 19 {
            sim.pass(tick % 7 * 700);
            sim.new_leader();
        }
        sim.settle();
        sim.finish_runs();
        sim.settle();
        sim.pass(500);
    }
    for _ in 0..20 {
        sim.settle();
        sim.finish_runs();
    }
    let slot = |task: &TaskId| task.as_str().split(':').nth(1).and_then(|ms| ms.parse::<i64>().ok()).expect("ct:<slot>:…");
    let slots: Vec<i64> = sim.run_starts.iter().map(slot).collect();
    assert!(slots.len() > 50, "{} slots", slots.len());
    for pair in slots.windows(2) {
        assert_eq!(pair[1] - pair[0], 1000, "slots follow each other without gap or repeat");
    }
}

#[test]
fn what_the_first_version_does_not_know_is_not_on_record_there() {
    let used_ports = UsedPorts { tcp: Ports::from_ranges([(31000, 31000)]), udp: Ports::default() };
    for version in [1, 2] {
        let mut sim = Sim::new(&["a1"]);
        sim.state.version = ClusterVersion(version);
        sim.crashing = true;
        sim.put(|app| app.instances = 1);
        sim.settle();
        assert_eq!(sim.state.apps.values().all(|record| record.failures_by_agent.is_empty()), version == 1);
        let id = AgentId::new("a1");
        let known = Arc::make_mut(&mut sim.state.agents.get_mut(&id).unwrap().info);
        (known.runs_checks, known.address) = (false, None);
        known.abilities.clear();
        let info = AgentInfo { used_ports: used_ports.clone(), ..sim.state.agents[&id].info.as_ref().clone() };
        let mut session = Session::new(id, Millis(1000), sim.clock());
        let answer = session.handle(SessionInput::Hello(Box::new(info)), &sim.state, sim.clock()).unwrap();
        let SessionEffect::Propose(commands) = answer else {
            assert_eq!(version, 1, "{answer:?}");
            continue;
        };
        assert!(commands.iter().all(|command| command.since() == 2 && sim.state.supports(command)), "{commands:?}");
    }
}

#[test]
fn a_leader_proposes_nothing_that_the_cluster_s_version_does_not_know() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|_| {});
    sim.state.version = ClusterVersion(0);
    assert!(!sim.step(), "nothing is known to version 0");
    sim.state.version = ClusterVersion(1);
    assert!(sim.step());
}

#[test]
fn a_clock_that_is_set_makes_nobody_wait_and_nobody_silent() {
    let hour = Millis::from_secs(3600);
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| app.instances = 1);
    sim.settle();
    // The clock jumps; agents were heard of a moment ago by the one that does not.
    let ahead = Now { time: sim.now + hour, ..sim.clock() };
    assert!(sim.decide(&mut sim.scheduler.clone(), ahead).0.commands.is_empty());
    // An end recorded while the leader's clock was ahead, then the clock is right again.
    let right = sim.now;
    sim.now = right + hour;
    let (task, agent) = sim.state.tasks.values().map(|task| (task.id.clone(), task.agent.clone())).next().unwrap();
    sim.report(&agent, &task, 9, TaskState::Failed);
    sim.running.values_mut().for_each(BTreeMap::clear);
    sim.now = right;
    sim.settle();
    assert_eq!(sim.really_running(), 1, "no back-off of an hour");
}

#[test]
fn a_leader_that_got_no_turn_gives_nobody_up() {
    let mut sim = Sim::new(&["a1"]);
    let at = |seconds: u64| Now { time: sim.now, monotonic: Duration::from_secs(seconds) };
    let mut scheduler = Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, at(0));
    let last_contact = |_: &AgentId| Some(Duration::from_secs(1));
    let mut decide = |sim: &Sim, now: Now| {
        scheduler.decide(&sim.state, &last_contact, now, &mut || unreachable!("nothing is launched")).commands
    };
    for seconds in [1, 6, 11, 14] {
        assert_eq!(decide(&sim, at(seconds)), []);
    }
    // It was paused: what it did not hear meanwhile is no silence. When nothing comes after that either, it is.
    assert_eq!(decide(&sim, at(100)), []);
    assert_eq!(decide(&sim, at(110)), []);
    let given_up = decide(&sim, at(115));
    assert!(matches!(&given_up[..], [Command::MarkAgentUnreachable { .. }]), "{given_up:?}");
    sim.settle();
}

/// The agent takes who listens on another offered port for another program. An app must not be able to hide one from it.
#[test]
fn an_agent_learns_a_task_s_ports_from_the_masters_and_not_from_its_environment() {
    let mut sim = Sim::new(&["a"]);
    sim.put(|app| {
        app.instances = 1;
        app.env = (31000..32000).map(|port| (format!("PORT_{port}"), port.to_string())).collect();
    });
    sim.settle();
    let task = sim.state.tasks.values().next().expect("it was launched");
    let mut session = Session::new(AgentId::new("a"), Millis(1000), sim.clock());
    let hello = SessionInput::Hello(Box::new(sim.state.agents[&AgentId::new("a")].info.as_ref().clone()));
    let Ok(SessionEffect::Send(said)) = session.handle(hello, &sim.state, sim.clock()) else { panic!("it is known") };
    let [SessionOutput::Welcome, SessionOutput::Assign(Assignment { generation, full, tasks, removed, .. })] = &said[..] else {
        panic!("{said:?}")
    };
    let (generation, full, tasks, removed) = (*generation, *full, tasks.clone(), removed.clone());
    let mut ledger = Ledger::default();
    ledger.apply(&Record::Assigned { generation, full, tasks, removed, volumes: None });
    assert_eq!((ledger.tasks[&task.id].ports.len(), &ledger.tasks[&task.id].ports), (1, &task.allocation.ports));
}

/// A deposed leader that has not noticed does not know the newest tasks. Its word that their ends are on record would be a
/// lie: nobody has recorded them.
#[test]
fn a_status_of_an_unknown_task_is_on_record_by_the_word_of_the_log_only() {
    let mut sim = Sim::new(&["a"]);
    let deposed = sim.state.clone();
    sim.put(|app| app.instances = 1);
    sim.settle();
    let task = sim.state.tasks.values().next().expect("it was launched");
    let (id, seq, now) = (&task.id, task.seq, sim.clock());
    let mut session = Session::new(AgentId::new("a"), Millis(1000), now);
    let mut hear = |status, state| session.handle(SessionInput::Statuses(vec![status]), state, now);

    let acknowledged = SessionOutput::Acknowledge(vec![(id.clone(), seq)]);
    assert_eq!(hear(sim.status(id, seq, TaskState::Running), &sim.state), Ok(SessionEffect::Send(vec![acknowledged])));
    let end = sim.status(id, seq + 1, TaskState::Failed);
    let record = Command::RecordStatus { agent: AgentId::new("a"), status: Box::new(end.clone()), at: sim.now };
    assert_eq!(hear(end, &deposed), Ok(SessionEffect::Propose(vec![record])));
    assert_eq!(session.proposed(false, &deposed), Err(SessionError::NotLeader));
}

#[test]
fn an_agent_has_its_host_name_for_itself() {
    let mut sim = Sim::new(&["a", "b"]);
    let calls_itself = |sim: &Sim, id: &str, host: &str| {
        let id = AgentId::new(id);
        let info =
            AgentInfo { id: id.clone(), host: host.to_owned(), ..sim.state.agents[&AgentId::new("b")].info.as_ref().clone() };
        Session::new(id, Millis(1000), sim.clock()).handle(SessionInput::Hello(Box::new(info)), &sim.state, sim.clock())
    };
    let taken = |host: &str| Err(SessionError::NameTaken(host.to_owned(), AgentId::new("a")));
    assert_eq!(calls_itself(&sim, "b", "A"), taken("A"));
    assert_eq!(calls_itself(&sim, "new", "a"), taken("a"));
    assert!(matches!(calls_itself(&sim, "new", "c"), Ok(SessionEffect::Propose(_))));
    // A machine that was set up anew, whose older self is not back.
    assert_eq!(sim.apply(Command::MarkAgentUnreachable { agent: AgentId::new("a"), at: sim.now }).result, Ok(()));
    let Ok(SessionEffect::Propose(commands)) = calls_itself(&sim, "new", "a") else { panic!("nobody answers to this name") };
    commands.into_iter().for_each(|command| assert_eq!(sim.apply(command).result, Ok(())));
    assert!(
        matches!(calls_itself(&sim, "a", "a"), Ok(SessionEffect::Propose(_))),
        "whoever took its name does not keep it out"
    );
}

#[test]
fn the_leader_sends_a_heartbeat_after_each_of_the_agent_and_if_that_is_late() {
    let sim = Sim::new(&["a"]);
    let mut now = sim.clock();
    let mut session = Session::new(AgentId::new("a"), Millis(1000), now);
    assert_eq!(session.poll(now), Ok(Some(SessionOutput::Ping)));
    for _ in 0..3 {
        now.monotonic += Duration::from_secs(1);
        let ping = SessionEffect::Send(vec![SessionOutput::Ping]);
        assert_eq!(session.handle(SessionInput::Heartbeat, &sim.state, now), Ok(ping));
        assert_eq!(session.poll(now), Ok(None));
    }
    for (passed, expect) in [(1499, None), (1, Some(SessionOutput::Ping)), (999, None), (1, Some(SessionOutput::Ping))] {
        now.monotonic += Duration::from_millis(passed);
        assert_eq!(session.poll(now), Ok(expect));
    }
}

#[test]
fn a_removed_agent_is_told_to_run_nothing_whenever_it_comes() {
    let mut sim = Sim::new(&["a", "b"]);
    sim.put(|app| app.instances = 1);
    sim.settle();
    let task = sim.state.tasks.values().next().expect("it was launched").clone();
    let (agent, now) = (task.agent.clone(), sim.clock());
    let info = sim.state.agents[&agent].info.as_ref().clone();
    let mut lasting = Session::new(agent.clone(), Millis(1000), now);
    let hello = || SessionInput::Hello(Box::new(info.clone()));
    assert!(lasting.handle(hello(), &sim.state, now).is_ok());
    assert_eq!(sim.apply(Command::RemoveAgent { agent: agent.clone(), at: sim.now }).result, Ok(()));
    assert!(sim.state.is_revoked(agent.as_str()) && !sim.state.agents.contains_key(&agent));

    let (tasks, removed, volumes) = (vec![], vec![], BTreeSet::new());
    let nothing = SessionOutput::Assign(Assignment { generation: u64::MAX, full: true, tasks, removed, volumes });
    assert_eq!(lasting.applied(&sim.state), Some(nothing.clone()));
    assert_eq!(lasting.applied(&sim.state), None, "once is enough");
    let mut later = Session::new(agent, Millis(1000), now);
    assert_eq!(
        later.handle(hello(), &sim.state, now),
        Ok(SessionEffect::Send(vec![SessionOutput::Welcome, nothing])),
        "it is not admitted again"
    );
    for session in [&mut lasting, &mut later] {
        let end = sim.status(&task.id, task.seq + 1, TaskState::Killed);
        let acknowledged = SessionOutput::Acknowledge(vec![(task.id.clone(), end.seq)]);
        assert_eq!(
            session.handle(SessionInput::Statuses(vec![end]), &sim.state, now),
            Ok(SessionEffect::Send(vec![acknowledged]))
        );
        assert_eq!(session.handle(SessionInput::Heartbeat, &sim.state, now), Err(SessionError::Removed));
    }
}

/// Seconds after the goodbye of an agent until its instance is replaced, whatever the app says of silent nodes.
#[test]
fn the_tasks_of_a_stopped_agent_count_as_running_for_as_long_as_it_said() {
    let minutes = |minutes: u64| Some(Millis::from_secs(60 * minutes));
    for (absence, is_new_leader, expect) in [
        (minutes(10), false, Some(615)),
        (minutes(10), true, Some(615)),
        (Some(Millis(0)), false, Some(15)),
        (None, false, Some(0)),
        (None, true, Some(0)),
    ] {
        let mut sim = Sim::new(&["a", "b", "c"]);
        let never = UnreachableStrategy::Disabled;
        sim.put(|app| (app.instances, app.unreachable) = (2, if absence.is_none() { never } else { app.unreachable }));
        sim.settle();
        let (agent, now) = (sim.state.tasks.values().next().expect("it was launched").agent.clone(), sim.clock());
        let mut session = Session::new(agent.clone(), Millis(1000), now);
        let Ok(SessionEffect::Propose(commands)) = session.handle(SessionInput::Goodbye(absence), &sim.state, now) else {
            panic!("it is up")
        };
        for command in commands {
            assert_eq!(sim.apply(command).result, Ok(()));
        }
        assert_eq!(session.proposed(true, &sim.state), Ok(vec![SessionOutput::Goodbye(absence)]));
        sim.cut.insert(agent.clone());
        if is_new_leader {
            sim.new_leader();
        }
        let counts = |sim: &Sim| sim.hosts().iter().filter(|host| **host != agent.as_str()).count();
        let replaced = (0..1000).find(|_| {
            sim.settle();
            let is_replaced = counts(&sim) == 2;
            if !is_replaced {
                assert_eq!(counts(&sim), 1, "nothing is placed on it or moved");
                sim.pass(1000);
            }
            is_replaced
        });
        assert_eq!(replaced, expect, "{absence:?}, new leader {is_new_leader}");

        // It comes back as any other.
        sim.connect(agent.as_str());
        assert!(sim.state.agents[&agent].is_up() && sim.state.agents[&agent].absence == Millis(0));
    }
}

#[test]
fn an_agent_cannot_ask_for_more_absence_than_there_is() {
    let sim = Sim::new(&["a"]);
    let mut session = Session::new(AgentId::new("a"), Millis(1000), sim.clock());
    let answer = session.handle(SessionInput::Goodbye(Some(Millis(u64::MAX))), &sim.state, sim.clock());
    let absence = Some(crate::agent::ABSENCE_MAX);
    let command = Command::MarkAgentAbsent { agent: AgentId::new("a"), absence, at: sim.now };
    assert_eq!(answer, Ok(SessionEffect::Propose(vec![command])));
    // Masters of the release before know no absence: it falls silent, and is told so.
    let mut older = sim.state.clone();
    older.version = ClusterVersion(2);
    let answer = session.handle(SessionInput::Goodbye(absence), &older, sim.clock());
    assert_eq!(answer, Ok(SessionEffect::Send(vec![SessionOutput::Goodbye(None)])));
}

#[test]
fn an_instance_that_is_stopped_by_hand_is_not_the_one_to_keep() {
    let mut sim = Sim::new(&["a", "b"]);
    sim.put(|app| app.instances = 2);
    sim.settle();
    // By age it would stay: the youngest go first.
    let of_age = |task: &&Task| (task.staged_at, std::cmp::Reverse(task.id.clone()));
    let (oldest, youngest) = (sim.state.tasks.values().min_by_key(of_age), sim.state.tasks.values().max_by_key(of_age));
    let (oldest, stays) = (oldest.expect("there are two").clone(), youngest.expect("there are two").id.clone());
    sim.report(&oldest.agent, &oldest.id, oldest.seq + 1, TaskState::Killing);
    sim.put(|app| app.instances = 1);
    sim.settle();
    assert_eq!(sim.state.tasks.keys().collect::<Vec<_>>(), [&stays]);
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

#[test]
fn a_version_that_dies_young_replaces_nothing() {
    for selection in [KillSelection::YoungestFirst, KillSelection::OldestFirst] {
        let mut sim = Sim::new(&["a1", "b1"]);
        sim.put(|app| app.kill_selection = selection);
        sim.settle();
        sim.pass(1000);
        let good: BTreeSet<TaskId> = sim.state.tasks.keys().cloned().collect();
        let are_up = |sim: &Sim| good.iter().all(|id| sim.state.tasks.get(id).is_some_and(Task::is_running));
        for version in ["bad", "worse"] {
            deploy(&mut sim, version, selection);
            crash_after(&mut sim, Millis(4_500), |id| !good.contains(id), 60);
            assert!(are_up(&sim), "{version} took the place of what works");
            assert_eq!(sim.state.deployments.len(), 1, "{version} is not deployed");
            assert!(sim.state.apps.values().all(|record| record.failures.count > 3), "it is tried again, more and more slowly");
            // The next version comes while instances of this one have just begun to run.
            crash_after(&mut sim, Millis(4_500), |id| !good.contains(id), 3);
            sim.state.deployments.clear();
            sim.state.rebuild_indexes();
        }
        deploy(&mut sim, "better", selection);
        sim.settle();
        sim.pass(60_000);
        sim.settle();
        assert!(
            sim.state.deployments.is_empty() && sim.state.tasks.keys().all(|id| !good.contains(id)),
            "what stays up replaces"
        );
    }
}

/// When the leader wakes by itself next, all else being settled.
fn wakes_in(sim: &Sim) -> Option<Millis> {
    let (decision, _) = sim.decide(&mut sim.scheduler.clone(), sim.clock());
    assert!(decision.commands.is_empty());
    decision.wake_at.map(|at| at.since(sim.now))
}

#[test]
fn the_leader_wakes_when_instances_have_settled() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| app.settling = None);
    sim.settle();
    assert_eq!((sim.state.deployments.len(), wakes_in(&sim)), (1, Some(Millis(1_000))), "nothing ran before");
    sim.pass(999);
    assert!(!sim.step());
    sim.pass(1);
    sim.settle();
    assert!(sim.state.deployments.is_empty());
    sim.pass(60_000);
    deploy(&mut sim, "exec web2", KillSelection::YoungestFirst);
    sim.settle();
    assert_eq!(wakes_in(&sim), Some(Millis(5_000)), "another version is replaced");
    sim.pass(4_999);
    assert!(!sim.step());
    sim.pass(1);
    sim.settle();
    assert!(sim.state.deployments.is_empty());
    // What an app says itself holds for both.
    sim.put(|app| (app.program, app.settling) = (Program::Shell("exec web3".into()), Some(Millis(70))));
    sim.settle();
    assert_eq!(wakes_in(&sim), Some(Millis(70)));
}

#[test]
fn no_instance_settles_for_an_hour_because_a_clock_was_set() {
    let hour = Millis::from_secs(3600);
    // The leader's clock is ahead while an instance begins to run, then right again; or only the agent's is ahead.
    for (leader_is_ahead, agent_is_ahead) in [(true, false), (false, true)] {
        let mut sim = Sim::new(&["a1"]);
        sim.put(|app| (app.instances, app.settling) = (1, None));
        let right = sim.now;
        // Placed, and not seen running yet.
        sim.cut.insert(AgentId::new("a1"));
        sim.settle();
        sim.cut.clear();
        let task = sim.state.tasks.values().next().expect("it is placed").clone();
        let mut status = sim.status(&task.id, 1, TaskState::Running);
        status.at = if agent_is_ahead { right + hour } else { right };
        let at = if leader_is_ahead { right + hour } else { right };
        let record = Command::RecordStatus { agent: task.agent.clone(), status: Box::new(status), at };
        assert_eq!(sim.apply(record).result, Ok(()));
        sim.running.get_mut(&task.agent).expect("it is there").insert(task.id, 1);
        sim.pass(1_000);
        sim.settle();
        assert!(sim.state.deployments.is_empty(), "{leader_is_ahead} {agent_is_ahead}");
    }
}

#[test]
fn a_deployment_ends_although_the_clock_reaches_the_start_of_an_instance_again() {
    let mut sim = Sim::new(&["a1"]);
    sim.cut.insert(AgentId::new("a1"));
    let ids = ["/first", "/second"].map(|id| AppId::parse(id).unwrap());
    let edits =
        ids.iter().map(|id| (id.clone(), Edit::Put(Box::new(App { instances: 1, settling: None, ..web(id) })))).collect();
    let deployment = DeploymentId::new("both");
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: sim.now };
    assert_eq!(sim.apply(change::plan(&sim.state, request).unwrap().command()).result, Ok(()));
    sim.settle();
    // The first starts by a clock that is ahead. The second is up when that start is less than a minute away.
    let first = sim.state.tasks_of_app(&ids[0]).next().expect("it is placed").clone();
    let at = sim.now + Millis(62_000);
    let status = Box::new(status_at(at, &first.id, 1, TaskState::Running));
    assert_eq!(sim.apply(Command::RecordStatus { agent: first.agent.clone(), status, at }).result, Ok(()));
    sim.running.get_mut(&first.agent).expect("it is there").insert(first.id, 1);
    sim.pass_with_decisions(3);
    sim.cut.clear();
    sim.pass_with_decisions(30);
    assert_eq!(sim.state.deployments.len(), 1);
    sim.pass_with_decisions(31);
    assert!(sim.state.deployments.is_empty());
}

#[test]
fn of_too_many_instances_those_go_that_have_not_settled() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.settling, app.kill_selection) = (1, None, KillSelection::OldestFirst));
    sim.settle();
    sim.pass(5_000);
    sim.settle();
    let stays = sim.state.tasks.keys().next().expect("it is up").clone();
    sim.put(|app| app.instances = 2);
    sim.settle();
    sim.state.deployments.clear();
    sim.state.rebuild_indexes();
    sim.put(|app| app.instances = 1);
    sim.settle();
    assert_eq!(sim.state.tasks.keys().collect::<Vec<_>>(), [&stays]);
}

#[test]
fn one_kill_is_told_as_one() {
    for before in [TaskState::Staging, TaskState::Running] {
        let mut sim = Sim::new(&["a"]);
        sim.put(|app| app.instances = 1);
        // Placed, and its agent hears of nothing yet.
        sim.cut.insert(AgentId::new("a"));
        sim.settle();
        let task = sim.state.tasks.values().next().expect("it is placed").clone();
        let mut told = Vec::new();
        let statuses = [TaskState::Starting, TaskState::Running, TaskState::Killing, TaskState::Killed];
        for (seq, state) in (1..).zip(statuses) {
            if seq == if before == TaskState::Staging { 1 } else { 3 } {
                let kill = Command::KillTask { task: task.id.clone(), why: "asked".into(), at: sim.now };
                told.extend(sim.apply(kill).events);
            }
            let status = Box::new(sim.status(&task.id, seq, state));
            told.extend(sim.apply(Command::RecordStatus { agent: task.agent.clone(), status, at: sim.now }).events);
        }
        let states: Vec<TaskState> = told
            .iter()
            .filter_map(|event| match &event.kind {
                EventKind::TaskChanged(task) => Some(task.visible_state()),
                _ => None,
            })
            .collect();
        let expect = match before {
            TaskState::Staging => vec![TaskState::Killing, TaskState::Killed],
            _ => statuses.to_vec(),
        };
        assert_eq!(states, expect, "killed while {before:?}");
    }
}

#[test]
fn tasks_move_with_the_address_of_their_agent() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| app.instances = 1);
    sim.settle();
    let address = |sim: &Sim| sim.state.tasks.values().next().unwrap().reachable_address().into_owned();
    assert_eq!(address(&sim), address_of("a1").to_string());
    let mut info = sim.state.agents[&AgentId::new("a1")].info.as_ref().clone();
    info.address = Some(address_of("a2"));
    let told = sim.apply(Command::AdmitAgent { info: Box::new(info.clone()), at: sim.now }).events;
    assert_eq!(address(&sim), address_of("a2").to_string());
    let is_about_task = |event: &crate::event::Event| matches!(event.kind, EventKind::TaskChanged(_));
    assert_eq!(told.iter().filter(|event| is_about_task(event)).count(), 1);
    let told = sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).events;
    assert!(!told.iter().any(is_about_task), "nothing is new");
}
