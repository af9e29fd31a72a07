//! What frameworks are offered and sent, and what becomes of their tasks.

use super::*;
use crate::leader::frameworks::{FrameworkCall, NamedTask};
use crate::leader::offers::Offer;
use crate::model::cluster::agent::{Agent, Cordon, Drain};
use crate::model::cluster::permissions::Permissions;
use crate::model::frameworks::framework::{Capability, ExecutorInfo, FrameworkInfo, Operation, TaskInfo};
use crate::model::frameworks::quota::Quota;
use crate::model::ids::{FrameworkTaskId, OfferId};
use crate::model::tasks::health::Checks;
use crate::model::tasks::health::{CheckResult, Health, Verdict};
use crate::model::tasks::resources::CustomResources;
use crate::model::tasks::resources::Pools;
use crate::model::tasks::variables::Variables;
use proptest::prelude::*;

mod custom;
mod groups;
mod images;
mod network;
mod reservations;

const START: Timestamp = Timestamp(1_000_000);

const GIB: u64 = 1 << 30;

const HOUR: Millis = Millis::from_secs(3600);

/// A leader, frameworks, and agents that start and kill tasks immediately.
pub(super) struct Cluster {
    pub(super) state: ClusterState,
    pub(super) scheduler: Scheduler,
    now: Timestamp,
    /// By how much the time of day was set forward.
    set_forward: Millis,
    ids: u64,
    subscribed: BTreeSet<FrameworkId>,
    /// The events for frameworks, with the time since the start.
    sent: Vec<(Millis, FrameworkId, FrameworkEvent)>,
}

impl Cluster {
    /// Each agent has a name, a number of CPUs, and GiB of memory.
    pub(super) fn new(agents: &[(&str, u64, u64)]) -> Self {
        let mut cluster = Self {
            state: ClusterState::at_newest_version(),
            scheduler: Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, clock_at(START)),
            now: START,
            set_forward: Millis(0),
            ids: 0,
            subscribed: BTreeSet::new(),
            sent: Vec::new(),
        };
        agents.iter().for_each(|(name, cpus, gib)| cluster.admit(agent(name, cpus * 1000, *gib)));
        cluster
    }

    /// With a framework `f`, which has the role `*`.
    fn with_framework(agents: &[(&str, u64, u64)]) -> Self {
        let mut cluster = Self::new(agents);
        cluster.subscribe(info("f", "*"));
        cluster.settle();
        cluster
    }

    fn clock(&self) -> Now {
        Now { time: self.now, ..clock_at(self.now - self.set_forward) }
    }

    /// Another master leads. It only knows the state, and no framework has subscribed there.
    fn new_leader(&mut self) {
        self.scheduler = Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, self.clock());
        self.subscribed.clear();
    }

    pub(super) fn apply(&mut self, command: Command) {
        assert_eq!(self.state.apply(&command).result, Ok(()), "{command:?}");
    }

    pub(super) fn admit(&mut self, info: AgentInfo) {
        self.apply(Command::AdmitAgent { info: Box::new(info), at: self.now });
    }

    fn call(&mut self, call: FrameworkCall) {
        self.scheduler.add_framework_call(call);
    }

    /// The id of the framework is its name.
    pub(super) fn subscribe(&mut self, info: FrameworkInfo) {
        let id = FrameworkId::new(info.name.as_str());
        self.call(FrameworkCall::Subscribe { framework: id.clone(), suppressed: BTreeSet::new() });
        self.apply(Command::SubscribeFramework { id: id.clone(), info: Box::new(info), at: self.now });
        self.subscribed.insert(id);
    }

    fn disconnect(&mut self, framework: &str) {
        let framework = FrameworkId::new(framework);
        self.subscribed.remove(&framework);
        self.call(FrameworkCall::Disconnect { framework });
    }

    /// The outstanding offers of a framework.
    fn offers_of(&self, framework: &str) -> Vec<Arc<Offer>> {
        self.scheduler.offers().filter(|offer| offer.framework.as_str() == framework).cloned().collect()
    }

    /// Accepts an offer. Without tasks, it is declined.
    pub(super) fn accept(&mut self, offer: &Offer, tasks: Vec<TaskInfo>, refuse: Millis) {
        self.operate(offer, launches(tasks), refuse);
    }

    fn operate(&mut self, offer: &Offer, operations: Vec<Operation>, refuse: Millis) {
        let (framework, offers) = (offer.framework.clone(), vec![offer.id.clone()]);
        self.call(FrameworkCall::Accept { framework, offers, operations, refuse });
    }

    fn kill(&mut self, framework: &str, task: &str, agent: Option<&str>) {
        let (framework, principal) = (FrameworkId::new(framework), "ci".to_owned());
        self.call(FrameworkCall::Kill { framework, task: named(task, agent), principal });
    }

    /// Decides until nothing changes any more. Returns when the leader wants to decide again.
    pub(super) fn settle(&mut self) -> Option<Timestamp> {
        let mut idle = 0;
        for _ in 0..1000 {
            let (now, mut ids) = (self.clock(), self.ids);
            let mut new_id = || {
                ids += 1;
                format!("id{ids}")
            };
            let mut decision = self.scheduler.decide(&self.state, &|_| Some(now.monotonic), now, &mut new_id);
            self.ids = ids;
            let since_start = self.now.since(START);
            let events = std::mem::take(&mut decision.framework_events).into_iter();
            self.sent.extend(events.map(|(framework, event)| (since_start, framework, event)));
            let commands = decision.take_commands();
            let mut results = Vec::new();
            for command in &commands {
                let result = self.state.apply(command).result.map_err(|error| error.to_string());
                match (command, &result) {
                    (_, Ok(())) | (Command::ChangeReservation { .. }, _) => {}
                    (Command::LaunchTask { launch, .. }, Err(error))
                        if matches!(launch.spec.workload, Workload::Framework { .. }) =>
                    {
                        self.scheduler.reject_framework_launch(launch, error.clone());
                    }
                    (Command::LaunchGroup { launches, .. }, Err(error)) => {
                        launches.iter().for_each(|launch| self.scheduler.reject_framework_launch(launch, error.clone()));
                    }
                    (_, Err(error)) => panic!("{command:?}: {error}"),
                }
                results.push(result);
            }
            self.scheduler.finish_operations(|position| results.get(position).cloned());
            let has_changed = self.agents_act() || !commands.is_empty();
            idle = if has_changed { 0 } else { idle + 1 };
            // What the first one leaves to the next, such as a launch with the resources of a rescinded offer, is done.
            if idle == 2 {
                self.check();
                return decision.wake_at;
            }
        }
        panic!("it never settles: {:?}", self.state.tasks);
    }

    /// Lets time pass. The leader decides when it wants to, and at least every five seconds.
    pub(super) fn pass(&mut self, time: Millis) {
        let end = self.now + time;
        loop {
            let wake_at = self.settle();
            if self.now == end {
                return;
            }
            let next = wake_at.map_or(end, |at| at.max(self.now + Millis(1)));
            self.now = next.min(end).min(self.now + Millis::from_secs(5));
        }
    }

    fn agents_act(&mut self) -> bool {
        let is_up = |task: &&Task| self.state.agents.get(&task.agent).is_some_and(Agent::is_up);
        let next = |task: &Task| match task.state {
            _ if task.kill.is_some() => Some((task.id.clone(), TaskState::Killed)),
            TaskState::Staging | TaskState::Unreachable => Some((task.id.clone(), TaskState::Running)),
            _ => None,
        };
        let reports: Vec<(TaskId, TaskState)> = self.state.tasks.values().filter(is_up).filter_map(next).collect();
        reports.iter().for_each(|(task, state)| self.report(task, *state, Health::default()));
        !reports.is_empty()
    }

    fn report(&mut self, task: &TaskId, state: TaskState, health: Health) {
        let (agent, seq) = (self.state.tasks[task].agent.clone(), self.state.tasks[task].seq + 1);
        let status = TaskStatus { health, ..status_at(self.now, task, seq, state) };
        self.apply(Command::RecordStatus { agent, status: Box::new(status), at: self.now });
    }

    /// The frameworks acknowledge the first update of each task.
    fn acknowledge(&mut self) {
        let updates = self.state.status_updates.iter();
        let first = updates.filter_map(|(task, updates)| Some((task.clone(), updates.unacknowledged.first()?.number)));
        for (task, number) in first.collect::<Vec<_>>() {
            self.apply(Command::AcknowledgeUpdate { task, number, at: self.now });
        }
    }

    pub(super) fn put_app(&mut self, path: &str, edit: impl FnOnce(&mut App)) {
        self.ids += 1;
        self.apply(edit_app(&self.state, path, edit, true, self.ids, self.now));
    }

    pub(super) fn instances_of(&self, app: &str) -> usize {
        self.state.tasks_of_app(&AppId::parse(app).unwrap()).count()
    }

    /// What a framework was sent since the last call, with the time in milliseconds.
    pub(super) fn take_sent(&mut self, framework: &str) -> Vec<String> {
        let is_own = |(_, id, _): &(Millis, FrameworkId, FrameworkEvent)| id.as_str() == framework;
        let (own, others): (Vec<_>, Vec<_>) = std::mem::take(&mut self.sent).into_iter().partition(is_own);
        self.sent = others;
        own.iter().map(|(time, _, event)| format!("{} {}", time.0, text_of(event))).collect()
    }

    /// Compares what the leader keeps about offers with the state.
    fn check(&self) {
        assert!(self.scheduler.offers().all(|offer| self.subscribed.contains(&offer.framework)), "nobody can accept an offer");
        for agent in self.state.agents.values() {
            let id = &agent.info.id;
            let offers: Vec<&Arc<Offer>> = self.scheduler.offers().filter(|offer| offer.agent == *id).collect();
            let mut offered = Pools::default();
            offers.iter().for_each(|offer| offered.add(&offer.resources));
            let known = self.scheduler.capacities.offered_of(id).cloned().unwrap_or_default();
            assert_eq!((known.total(), known.port_count()), (offered.total(), offered.port_count()), "wrong sum for {id}");
            let port_count: usize = offers.iter().map(|offer| offer.resources.port_count()).sum();
            assert_eq!(port_count, offered.port_count(), "a port of {id} is offered twice");
            if !agent.is_up() {
                assert!(offers.is_empty(), "{id} is unreachable");
                continue;
            }
            let used = self.state.tasks_of_agent(id).map(|task| task.allocation.total());
            let used = used.fold(Scalars::ZERO, |sum, part| sum.plus(&part));
            let unused = agent.info.resources.total().minus(&used);
            assert!(unused.contains(&offered.total()), "{id} is over-committed: {offered:?}");
            let mut free = Pools::clone(&self.state.free_on(id));
            let free_port_count = free.port_count();
            free.remove(&offered);
            assert_eq!(free.port_count() + port_count, free_port_count, "a port of {id} is used and offered");
            assert_eq!(*self.scheduler.capacities.get(id).expect("it is known").free, free, "wrong free resources of {id}");
        }
    }
}

pub(super) fn agent(name: &str, cpus_milli: u64, gib: u64) -> AgentInfo {
    let scalars = Scalars { cpus_milli, mem_bytes: gib * GIB, ..Scalars::default() };
    AgentInfo {
        resources: unreserved(scalars, Ports::from_ranges([(31000, 31999)])),
        permissions: Some(Permissions::default()),
        runs_framework_tasks: true,
        ..test_agent(name)
    }
}

pub(super) fn info(name: &str, role: &str) -> FrameworkInfo {
    let roles = [Role::new(role)].into();
    FrameworkInfo { name: name.to_owned(), roles, failover_timeout: HOUR, ..FrameworkInfo::default() }
}

fn launches(tasks: Vec<TaskInfo>) -> Vec<Operation> {
    tasks.into_iter().map(|task| Operation::Launch(Box::new(task))).collect()
}

pub(super) fn task(name: &str, agent: &str, cpus_milli: u64, gib: u64) -> TaskInfo {
    TaskInfo {
        task: FrameworkTaskId::parse(name).unwrap(),
        agent: AgentId::new(agent),
        resources: Scalars { cpus_milli, mem_bytes: gib * GIB, ..Scalars::default() },
        reserved: Vec::new(),
        ports: Vec::new(),
        program: Program::Shell("true".into()),
        user: None,
        env: Variables::default(),
        kill_grace: Millis(3000),
        run_time_max: None,
        checks: Checks::default(),
        executor: None,
        image: None,
        properties: Default::default(),
        options: Default::default(),
    }
}

fn named(task: &str, agent: Option<&str>) -> NamedTask {
    NamedTask { name: task.to_owned(), agent: agent.map(AgentId::new) }
}

fn text_of(event: &FrameworkEvent) -> String {
    match event {
        FrameworkEvent::Offers(offers) => {
            let agents: Vec<&str> = offers.iter().map(|offer| offer.agent.as_str()).collect();
            format!("offers {}", agents.join(" "))
        }
        FrameworkEvent::Rescind(_) => "rescind".to_owned(),
        FrameworkEvent::Update(_, updates) => format!("update {:?}", updates.unacknowledged[0].state),
        FrameworkEvent::NotLaunched { task, error, .. } => format!("not launched {task}: {error}"),
        FrameworkEvent::OperationEnded { id, result: Ok(()), .. } => format!("operation {id}: done"),
        FrameworkEvent::OperationEnded { id, result: Err(error), .. } => format!("operation {id}: {error}"),
        FrameworkEvent::Reconcile(tasks) => {
            let names: Vec<&str> = tasks.iter().map(|task| task.name.as_str()).collect();
            format!("reconcile {}", names.join(" "))
        }
        FrameworkEvent::Removed => "removed".to_owned(),
    }
}

#[test]
fn an_offer_is_made_once_and_again_some_time_after_it_has_timed_out() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    cluster.pass(Millis::from_secs(36));
    assert_eq!(cluster.take_sent("f"), ["0 offers a", "30000 rescind", "35000 offers a"]);
    cluster.scheduler.set_offer_timeout(Duration::from_secs(3));
    cluster.pass(Millis::from_secs(3));
    assert_eq!(cluster.take_sent("f"), ["38000 rescind"]);
}

#[test]
fn roles_are_offered_agents_by_their_weight() {
    let names = ["a1", "a2", "a3", "a4", "a5", "a6", "a7", "a8", "a9"];
    let mut cluster = Cluster::new(&names.map(|name| (name, 1, 1)));
    cluster.apply(Command::SetRoleWeight { role: Role::new("heavy"), weight_milli: 2000, at: START });
    cluster.subscribe(info("f", "light"));
    cluster.subscribe(info("g", "heavy"));
    cluster.settle();
    assert_eq!((cluster.offers_of("f").len(), cluster.offers_of("g").len()), (3, 6));
}

/// The example in the paper about dominant resource fairness (Ghodsi et al., NSDI 2011): tasks that need 1 CPU and 4 GB share 9
/// CPUs and 18 GB with tasks that need 3 CPUs and 1 GB. Each offer contains everything that is free, so the frameworks take
/// turns: each launches one task and returns the rest.
#[test]
fn frameworks_get_equal_dominant_shares() {
    let mut cluster = Cluster::new(&[("a", 9, 18)]);
    cluster.subscribe(info("f", "*"));
    cluster.subscribe(info("g", "*"));
    for round in 0..20 {
        cluster.settle();
        for offer in cluster.offers_of("f").into_iter().chain(cluster.offers_of("g")) {
            let (cpus_milli, gib) = if offer.framework.as_str() == "f" { (1000, 4) } else { (3000, 1) };
            let task = task(&format!("t{round}"), "a", cpus_milli, gib);
            let fits = offer.resources.total().contains(&task.resources);
            let (tasks, refuse) = if fits { (vec![task], Millis(0)) } else { (vec![], HOUR) };
            cluster.accept(&offer, tasks, refuse);
        }
        cluster.pass(Millis(100));
    }
    let count = |framework: &str| cluster.state.tasks_of_framework(&FrameworkId::new(framework)).count();
    assert_eq!((count("f"), count("g")), (3, 2));
}

#[test]
fn the_rest_of_an_accepted_offer_is_free_for_apps_and_is_not_offered_again_for_a_while() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task("t", "a", 1000, 1)], Millis::from_secs(10));
    cluster.put_app("/web", |app| (app.instances, app.resources.cpus_milli) = (1, 3000));
    cluster.settle();
    assert_eq!((cluster.state.tasks.len(), cluster.instances_of("/web")), (2, 1));
    cluster.acknowledge();
    cluster.pass(Millis::from_secs(11));
    // The agent has memory left.
    assert_eq!(cluster.take_sent("f"), ["0 offers a", "0 update Running", "10000 offers a"]);
    assert_eq!(cluster.offers_of("f")[0].resources.total().cpus_milli, 0);
}

#[test]
fn a_framework_is_sent_why_a_task_was_not_launched() {
    let [a, b, c, unknown] = ["id1-O1", "id1-O2", "id1-O3", "x"].map(OfferId::new);
    let invalid_offers = "an offer is no longer valid";
    for (offers, task, error) in [
        (vec![], task("t", "a", 1000, 1), invalid_offers),
        (vec![unknown.clone()], task("t", "a", 1000, 1), invalid_offers),
        (vec![a.clone(), unknown], task("t", "a", 1000, 1), invalid_offers),
        (vec![a.clone(), a.clone()], task("t", "a", 1000, 1), invalid_offers),
        (vec![a.clone(), b], task("t", "a", 1000, 1), invalid_offers),
        (vec![c.clone()], task("t", "c", 1000, 1), invalid_offers),
        (vec![a.clone()], task("t", "b", 1000, 1), "the task names agent b, and the offer is for agent a"),
        (vec![a.clone()], task("t", "a", 4001, 1), "the task needs more resources than the offers have left"),
        (vec![a.clone()], task("used", "a", 1000, 1), "the framework has a task with the id used already"),
    ] {
        let mut cluster = Cluster::with_framework(&[("a", 4, 8), ("b", 4, 8), ("c", 4, 8)]);
        let of_c = cluster.offers_of("f").pop().expect("there are three");
        assert_eq!(of_c.id, c);
        cluster.accept(&of_c, vec![self::task("used", "c", 1000, 1)], Millis(0));
        cluster.settle();
        cluster.take_sent("f");
        let name = task.task.clone();
        let operations = launches(vec![task]);
        cluster.call(FrameworkCall::Accept { framework: FrameworkId::new("f"), offers, operations, refuse: Millis(0) });
        cluster.settle();
        assert_eq!(cluster.take_sent("f"), [format!("0 not launched {name}: {error}")]);
        assert_eq!(cluster.state.tasks.len(), 1);
        cluster.pass(Millis(100));
        assert_eq!(cluster.offers_of("f").len(), 3, "everything is offered again");
    }
}

/// A task in the executor `e`. `description`: what the framework has sent about that.
fn task_in_executor(name: &str, description: &str) -> TaskInfo {
    let process = task("e", "a", 1000, 1);
    let executor = ExecutorInfo { process, info: description.to_owned(), task_info: String::new() };
    TaskInfo { executor: Some(Box::new(executor)), ..task(name, "a", 1000, 0) }
}

#[test]
fn an_executor_is_launched_with_its_first_task() {
    let mut cluster = Cluster::new(&[]);
    cluster.admit(AgentInfo { runs_executors: true, ..agent("a", 8000, 8) });
    cluster.subscribe(info("f", "*"));
    cluster.settle();
    let names = |cluster: &Cluster| -> Vec<(String, bool)> {
        cluster.state.tasks.values().map(|task| (task.spec.workload.name().to_owned(), task.spec.is_executor())).collect()
    };
    let of_first_call = ["t1", "t2"].map(|name| task_in_executor(name, "x"));
    for (tasks, running) in [(&of_first_call[..], 3), (&[task_in_executor("t3", "x")][..], 4)] {
        let offer = cluster.offers_of("f").remove(0);
        cluster.accept(&offer, tasks.to_vec(), Millis(0));
        cluster.pass(Millis(100));
        let names = names(&cluster);
        assert_eq!((names.len(), &names[0]), (running, &("e".to_owned(), true)));
        assert_eq!(names.iter().filter(|(_, is_executor)| *is_executor).count(), 1);
    }
    cluster.take_sent("f");
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task_in_executor("t4", "y")], HOUR);
    cluster.settle();
    let error = "the framework has another executor with the id e on this agent";
    assert_eq!(cluster.take_sent("f"), [format!("200 not launched t4: {error}")]);
}

#[test]
fn the_downloads_of_an_executor_need_the_cluster_version_and_an_agent_that_makes_them() {
    let mut task = task_in_executor("t", "x");
    task.executor.as_mut().unwrap().process.options.downloads =
        vec![crate::model::tasks::download::Download::new("http://a/b")];
    for (version, ability, expect) in [(11, "downloads", "cluster version 12"), (12, "files", "too old"), (12, "downloads", "")]
    {
        let mut cluster = Cluster::new(&[]);
        cluster.admit(AgentInfo { runs_executors: true, abilities: [ability.to_owned()].into(), ..agent("a", 8000, 8) });
        cluster.subscribe(info("f", "*"));
        cluster.settle();
        cluster.state.version = crate::state::ClusterVersion(version);
        let offer = cluster.offers_of("f").remove(0);
        cluster.accept(&offer, vec![task.clone()], HOUR);
        cluster.settle();
        let downloads: usize = cluster.state.tasks.values().map(|task| task.spec.options.downloads.len()).sum();
        assert_eq!(downloads, usize::from(expect.is_empty()), "{expect}");
        assert!(cluster.take_sent("f").concat().contains(expect), "{expect}");
    }
}

#[test]
fn agents_of_earlier_releases_run_no_executors() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task_in_executor("t", "x")], HOUR);
    cluster.settle();
    assert!(cluster.state.tasks.is_empty());
    let sent = cluster.take_sent("f").pop().expect("it is sent why");
    assert!(sent.contains("does not run executors"), "{sent}");
}

#[test]
fn a_framework_cannot_use_the_offers_of_another() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    cluster.subscribe(info("g", "*"));
    cluster.settle();
    let offer = Offer { framework: FrameworkId::new("g"), ..Offer::clone(&cluster.offers_of("f")[0]) };
    cluster.accept(&offer, vec![], HOUR);
    cluster.accept(&offer, vec![task("t", "a", 1000, 1)], HOUR);
    cluster.settle();
    assert_eq!(cluster.take_sent("g"), ["0 not launched t: an offer is no longer valid"]);
    assert_eq!(cluster.take_sent("f"), ["0 offers a"]);
    assert_eq!(cluster.offers_of("f").len(), 1);
}

#[test]
fn of_two_tasks_with_the_same_id_one_is_launched() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task("t", "a", 1000, 1), task("t", "a", 1000, 1)], HOUR);
    cluster.settle();
    let rejected = "0 not launched t: task t of framework f exists already";
    assert_eq!(cluster.take_sent("f"), ["0 offers a", rejected, "0 update Running"]);
}

#[test]
fn a_call_about_a_task_waits_until_the_task_was_launched() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task("t", "a", 1000, 1)], HOUR);
    cluster.kill("f", "unknown", None);
    cluster.call(FrameworkCall::Reconcile { framework: FrameworkId::new("f"), tasks: vec![named("t", None)] });
    cluster.kill("f", "t", Some("other"));
    cluster.settle();
    assert_eq!(cluster.take_sent("f"), ["0 offers a", "0 reconcile unknown", "0 reconcile t", "0 update Running"]);
    assert_eq!(cluster.state.tasks.len(), 1, "it does not run on the other agent");

    cluster.kill("f", "t", Some("a"));
    cluster.settle();
    assert!(cluster.state.tasks.is_empty());
    cluster.acknowledge();
    cluster.settle();
    assert_eq!(cluster.take_sent("f"), ["0 update Killed"]);

    cluster.pass(Millis(100));
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task("u", "a", 1000, 1)], HOUR);
    cluster.kill("f", "u", None);
    cluster.settle();
    assert!(cluster.state.tasks.is_empty() && !cluster.scheduler.has_framework_calls());
}

#[test]
fn each_task_of_a_large_call_is_launched_or_rejected() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    cluster.scheduler.limit_proposals(10_000);
    let offer = cluster.offers_of("f").remove(0);
    let tasks = (0..40).map(|number| task(&format!("t{number}"), "a", 10, 0));
    cluster.accept(&offer, tasks.collect(), HOUR);
    cluster.settle();
    let rejected = cluster.take_sent("f").iter().filter(|event| event.contains("use several calls")).count();
    let launched = cluster.state.tasks.len();
    assert!(launched > 1 && rejected > 1 && launched + rejected == 40, "{launched} were launched, {rejected} rejected");
}

#[test]
fn offers_are_rescinded_when_their_agent_is_lost_or_has_fewer_resources() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    cluster.apply(Command::MarkAgentUnreachable { agent: AgentId::new("a"), at: START });
    cluster.settle();
    assert_eq!(cluster.take_sent("f"), ["0 offers a", "0 rescind"]);
    let cpus = |cluster: &Cluster| -> Vec<u64> {
        cluster.offers_of("f").iter().map(|offer| offer.resources.total().cpus_milli).collect()
    };
    for (info, sent, offered) in [
        (agent("a", 4000, 8), vec!["100 offers a"], vec![4000]),
        (agent("a", 2000, 8), vec!["100 rescind", "200 offers a"], vec![2000]),
        // The offer stays valid, and there is another one for the rest.
        (agent("a", 5000, 8), vec!["300 offers a"], vec![2000, 3000]),
        (AgentInfo { runs_framework_tasks: false, ..agent("a", 5000, 8) }, vec!["300 rescind", "300 rescind"], vec![]),
    ] {
        cluster.admit(info);
        cluster.pass(Millis(100));
        assert_eq!(cluster.take_sent("f"), sent);
        assert_eq!(cpus(&cluster), offered);
    }
}

#[test]
fn offers_are_rescinded_for_an_app_whose_role_has_a_smaller_share() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    cluster.put_app("/web", |app| (app.instances, app.resources.cpus_milli) = (2, 1000));
    cluster.settle();
    assert_eq!(cluster.instances_of("/web"), 2);
    cluster.pass(Millis(100));
    assert_eq!(cluster.take_sent("f"), ["0 offers a", "0 rescind", "100 offers a"]);
}

#[test]
fn offers_are_rescinded_if_that_lets_an_instance_grow_without_a_restart() {
    // With another role's guarantee, the quotas too only allow the growth without the offer.
    for guaranteed in [0, 1000] {
        let mut cluster = Cluster::new(&[]);
        cluster.admit(AgentInfo {
            abilities: crate::model::cluster::ability::Ability::names_of_this_release(),
            ..agent("a", 4000, 8)
        });
        let quota = Quota { guarantee: Scalars { cpus_milli: guaranteed, ..Scalars::default() }, ..Quota::default() };
        cluster.apply(Command::SetQuotas { quotas: [(Role::new("ci"), (guaranteed > 0).then_some(quota))].into(), at: START });
        cluster.put_app("/db", |app| (app.instances, app.resources.cpus_milli) = (1, 2000));
        cluster.pass(Millis(6000));
        cluster.subscribe(info("f", "*"));
        cluster.pass(Millis(100));
        cluster.take_sent("f");
        let first = cluster.state.tasks.keys().next().unwrap().clone();
        // A replacement with three CPUs would not fit beside it. Fewer need no offer, and no offer helps with five.
        for (cpus_milli, has, is_rescinded) in [(3000, 3000, true), (2500, 2500, false), (5000, 2500, false)] {
            cluster.put_app("/db", |app| (app.instances, app.resources.cpus_milli) = (1, cpus_milli));
            cluster.pass(Millis(3000));
            let tasks: Vec<_> = cluster.state.tasks.values().map(|task| (&task.id, task.spec.resources.cpus_milli)).collect();
            assert_eq!(tasks, [(&first, has)], "{guaranteed} {cpus_milli}");
            let rescinds = cluster.take_sent("f").iter().any(|event| event.ends_with("rescind"));
            assert_eq!(rescinds, is_rescinded, "{guaranteed} {cpus_milli}");
        }
    }
}

#[test]
fn a_framework_may_keep_an_offer_for_two_seconds_from_an_app_whose_role_has_a_larger_share() {
    let mut cluster = Cluster::new(&[("a", 8, 8), ("b", 2, 2)]);
    let all = Scalars { cpus_milli: 8000, mem_bytes: 8 * GIB, ..Scalars::default() };
    cluster.put_app("/big", |app| (app.instances, app.resources) = (1, all));
    cluster.settle();
    cluster.subscribe(info("f", "*"));
    cluster.pass(Millis(1000));
    cluster.put_app("/web", |app| (app.instances, app.resources.cpus_milli) = (1, 1000));
    cluster.pass(Millis(900));
    assert_eq!((cluster.instances_of("/big"), cluster.instances_of("/web")), (1, 0));
    assert_eq!(cluster.take_sent("f"), ["0 offers b"]);
    cluster.pass(Millis(200));
    assert_eq!(cluster.instances_of("/web"), 1);
}

#[test]
fn the_reason_for_a_waiting_app_names_offers_and_counts_their_resources_as_free() {
    let too_large = NoMatchReason::Memory { wanted: 3 * GIB, free: 2 * GIB };
    for (mem_bytes, expected) in [(GIB, NoMatchReason::Offered), (3 * GIB, too_large)] {
        let mut cluster = Cluster::new(&[("a", 8, 8), ("b", 2, 2)]);
        let all = Scalars { cpus_milli: 8000, mem_bytes: 8 * GIB, ..Scalars::default() };
        cluster.put_app("/big", |app| (app.instances, app.resources) = (1, all));
        cluster.settle();
        cluster.subscribe(info("f", "*"));
        cluster.pass(Millis(1000));
        cluster.put_app("/web", |app| (app.instances, app.resources.mem_bytes) = (1, mem_bytes));
        cluster.pass(Millis(500));
        let key = LaunchKey::App(AppId::parse("/web").unwrap());
        assert_eq!(cluster.scheduler.launch_queue().no_match_reasons(&cluster.state, &key)[&AgentId::new("b")], [expected]);
    }
}

/// What each instance uses in the following tests: a quarter of an agent with 4 CPUs and 8 GiB.
const QUARTER: Scalars =
    Scalars { cpus_milli: 1000, mem_bytes: 2 * GIB, disk_bytes: 0, gpus: 0, custom: CustomResources::NONE };

/// `/web` uses all resources of an agent, so no instance of `/other` fits.
fn full_cluster(frameworks: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(&[("a", 4, 8)]);
    for path in ["/web", "/other"] {
        cluster.put_app(path, |app| (app.instances, app.resources) = (4, QUARTER));
        cluster.settle();
    }
    frameworks.iter().for_each(|name| cluster.subscribe(info(name, "*")));
    cluster.settle();
    assert_eq!((cluster.instances_of("/web"), cluster.scheduler.offers().count()), (4, 0));
    cluster
}

#[test]
fn a_framework_whose_role_has_a_smaller_share_is_offered_free_resources_before_an_app_gets_them() {
    let mut cluster = full_cluster(&["f"]);
    cluster.put_app("/web", |app| app.instances = 3);
    cluster.settle();
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task("t", "a", 1000, 2)], HOUR);
    cluster.settle();
    assert_eq!((cluster.state.tasks.len(), cluster.instances_of("/other")), (4, 0));

    // It does not respond to the next offer.
    cluster.put_app("/web", |app| app.instances = 2);
    cluster.pass(Millis(1900));
    assert_eq!((cluster.offers_of("f").len(), cluster.instances_of("/other")), (1, 0));
    cluster.pass(Millis(200));
    assert_eq!((cluster.offers_of("f").len(), cluster.instances_of("/other")), (0, 1));
}

/// The framework uses half of the agent, and the apps a quarter when resources become free.
#[test]
fn weights_decide_whether_an_app_or_a_framework_gets_free_resources() {
    for (weight_milli, expected) in [(1000, (1, 0)), (250, (0, 1))] {
        let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
        let offer = cluster.offers_of("f").remove(0);
        cluster.accept(&offer, vec![task("t", "a", 2000, 4)], Millis(0));
        for path in ["/web", "/other"] {
            cluster.put_app(path, |app| (app.instances, app.resources) = (2, QUARTER));
            cluster.settle();
        }
        cluster.apply(Command::SetRoleWeight { role: Role::new("apps"), weight_milli, at: START });
        cluster.put_app("/web", |app| app.instances = 1);
        cluster.settle();
        assert_eq!((cluster.instances_of("/other"), cluster.offers_of("f").len()), expected, "weight {weight_milli}");
    }
}

#[test]
fn free_resources_are_offered_to_one_framework_after_the_other_before_an_app_gets_them() {
    let mut cluster = full_cluster(&["f", "g"]);
    cluster.put_app("/web", |app| app.instances = 3);
    cluster.settle();
    for framework in ["f", "g"] {
        assert_eq!(cluster.instances_of("/other"), 0);
        let offer = cluster.offers_of(framework).remove(0);
        cluster.accept(&offer, vec![], HOUR);
        cluster.settle();
    }
    assert_eq!(cluster.instances_of("/other"), 1);

    // Without a filter, the framework is not offered the same again before the app.
    let mut cluster = full_cluster(&["f"]);
    cluster.put_app("/web", |app| app.instances = 3);
    cluster.settle();
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![], Millis(0));
    cluster.settle();
    assert_eq!(cluster.instances_of("/other"), 1);
}

/// `f` and `g` are each offered half of an agent, and `/web` needs both halves.
fn cluster_with_divided_agent() -> Cluster {
    let mut cluster = Cluster::new(&[("a", 8, 8), ("b", 1, 1)]);
    let all = Scalars { cpus_milli: 8000, mem_bytes: 8 * GIB, ..Scalars::default() };
    cluster.put_app("/big", |app| (app.instances, app.resources) = (1, all));
    cluster.settle();
    ["f", "g"].iter().for_each(|name| cluster.subscribe(info(name, "*")));
    cluster.settle();
    cluster.admit(agent("b", 2000, 2));
    cluster.pass(Millis(100));
    assert_eq!((cluster.offers_of("f").len(), cluster.offers_of("g").len()), (1, 1));
    cluster.put_app("/web", |app| (app.instances, app.resources.cpus_milli) = (1, 2000));
    cluster
}

#[test]
fn frameworks_that_decline_in_turns_with_a_filter_do_not_keep_an_agent_from_an_app() {
    let mut cluster = cluster_with_divided_agent();
    // Whenever both halves are offered, both frameworks decline the older one. It is offered again when their filters end. So
    // the agent always has an offer, and none gets 2 s old.
    for _ in 0..12 {
        cluster.pass(Millis(250));
        for _ in ["f", "g"] {
            let mut offers: Vec<Arc<Offer>> = cluster.scheduler.offers().cloned().collect();
            offers.sort_by_key(|offer| offer.made_at);
            if let [older, _, ..] = offers.as_slice() {
                cluster.accept(older, vec![], Millis::from_secs(1));
                cluster.settle();
            }
        }
    }
    assert_eq!(cluster.instances_of("/web"), 1);
}

#[test]
fn frameworks_that_decline_in_turns_without_a_filter_do_not_keep_an_agent_from_an_app() {
    let mut cluster = cluster_with_divided_agent();
    for framework in ["f", "g"].into_iter().cycle().take(10) {
        cluster.pass(Millis(500));
        cluster.offers_of(framework).iter().for_each(|offer| cluster.accept(offer, vec![], Millis(0)));
    }
    assert_eq!(cluster.instances_of("/web"), 1);
}

#[test]
fn a_framework_may_keep_an_offer_that_is_larger_than_what_the_apps_use() {
    let mut cluster = full_cluster(&["f"]);
    cluster.admit(agent("b", 16_000, 32));
    cluster.pass(Millis(1900));
    assert_eq!((cluster.offers_of("f").len(), cluster.instances_of("/other")), (1, 0));
    cluster.pass(Millis(200));
    assert_eq!(cluster.instances_of("/other"), 4);
}

#[test]
fn instances_run_on_different_agents_although_everything_is_offered() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8), ("b", 4, 8), ("c", 4, 8)]);
    cluster.put_app("/web", |app| app.instances = 3);
    cluster.settle();
    let agents: BTreeSet<&AgentId> = cluster.state.tasks.values().map(|task| &task.agent).collect();
    assert_eq!(agents.len(), 3);
}

#[test]
fn apps_that_fit_nowhere_do_not_keep_others_from_offered_resources() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let is_elsewhere = Constraint { field: "hostname".into(), operator: Operator::Is, value: Some("b".into()) };
    for number in 0..11 {
        let constraints = vec![is_elsewhere.clone()];
        cluster.put_app(&format!("/app{number}"), |app| (app.instances, app.constraints) = (1, constraints));
    }
    cluster.put_app("/web", |app| app.instances = 1);
    cluster.pass(Millis(200));
    assert_eq!(cluster.instances_of("/web"), 1);
}

#[test]
fn an_update_is_repeated_until_it_is_acknowledged_and_after_a_new_subscription() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task("t", "a", 4000, 8)], HOUR);
    cluster.pass(Millis::from_secs(75));
    let expected = ["0 offers a", "0 update Running", "10000 update Running", "30000 update Running", "70000 update Running"];
    assert_eq!(cluster.take_sent("f"), expected);

    let id = cluster.state.tasks.keys().next().expect("it runs").clone();
    cluster.report(&id, TaskState::Finished, Health::default());
    cluster.settle();
    assert_eq!(cluster.take_sent("f"), ["75000 offers a"], "the next update waits for the acknowledgement");
    cluster.acknowledge();
    cluster.settle();
    assert_eq!(cluster.take_sent("f"), ["75000 update Finished"]);
    cluster.subscribe(info("f", "*"));
    cluster.settle();
    assert_eq!(cluster.take_sent("f"), ["75000 update Finished"]);
    cluster.acknowledge();
    assert!(cluster.state.status_updates.is_empty());
}

#[test]
fn a_disconnected_framework_is_removed_after_its_timeout() {
    let mut cluster = Cluster::new(&[("a", 4, 8)]);
    cluster.subscribe(FrameworkInfo { failover_timeout: Millis::from_secs(60), ..info("f", "*") });
    cluster.settle();
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task("t", "a", 1000, 1)], HOUR);
    cluster.settle();
    cluster.disconnect("f");
    cluster.pass(Millis(59_999));
    assert_eq!((cluster.state.frameworks.len(), cluster.state.tasks.len()), (1, 1));
    cluster.pass(Millis(1));
    assert!(cluster.state.frameworks.is_empty() && cluster.state.tasks.is_empty());
}

/// Seconds from the change of the leader until the framework is removed.
#[test]
fn a_framework_has_time_to_subscribe_at_a_new_leader() {
    for (was_disconnected, timeout, expected) in [(false, 0, 90), (false, 120, 120), (true, 10, 90), (true, 120, 115)] {
        let mut cluster = Cluster::new(&[("a", 4, 8)]);
        cluster.subscribe(FrameworkInfo { failover_timeout: Millis::from_secs(timeout), ..info("f", "*") });
        cluster.settle();
        if was_disconnected {
            cluster.disconnect("f");
            cluster.pass(Millis::from_secs(5));
        }
        cluster.new_leader();
        let is_removed = |cluster: &mut Cluster| {
            let is_removed = cluster.state.frameworks.is_empty();
            if !is_removed {
                cluster.pass(Millis::from_secs(1));
            }
            is_removed
        };
        let removed_after = (0..200).find(|_| is_removed(&mut cluster));
        assert_eq!(removed_after, Some(expected), "disconnected before: {was_disconnected}, timeout {timeout}");
    }
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let is_disconnected = |cluster: &Cluster| cluster.state.frameworks[&FrameworkId::new("f")].disconnected.is_some();
    cluster.new_leader();
    cluster.pass(Millis::from_secs(80));
    assert!(is_disconnected(&cluster));
    cluster.subscribe(info("f", "*"));
    cluster.pass(Millis::from_secs(80));
    assert!(!is_disconnected(&cluster) && cluster.offers_of("f").len() == 1);
}

#[test]
fn a_disconnected_framework_keeps_its_time_if_the_clock_is_set_forward() {
    let mut cluster = Cluster::new(&[]);
    cluster.subscribe(FrameworkInfo { failover_timeout: Millis::from_secs(60), ..info("f", "*") });
    cluster.settle();
    cluster.disconnect("f");
    cluster.pass(Millis::from_secs(10));
    (cluster.now, cluster.set_forward) = (cluster.now + HOUR, HOUR);
    cluster.pass(Millis::from_secs(49));
    assert_eq!(cluster.state.frameworks.len(), 1);
    cluster.pass(Millis::from_secs(1));
    assert!(cluster.state.frameworks.is_empty());
}

/// `f` is disconnected before the pause, and `g` loses its connection in the meantime.
#[test]
fn frameworks_have_time_to_subscribe_after_a_pause_of_the_leader() {
    let mut cluster = Cluster::new(&[]);
    for name in ["f", "g"] {
        cluster.subscribe(FrameworkInfo { failover_timeout: Millis::from_secs(10), ..info(name, "*") });
    }
    cluster.settle();
    cluster.disconnect("f");
    cluster.pass(Millis::from_secs(5));
    cluster.now = cluster.now + HOUR;
    cluster.disconnect("g");
    cluster.pass(Millis::from_secs(89));
    assert_eq!(cluster.state.frameworks.len(), 2);
    cluster.pass(Millis::from_secs(1));
    assert!(cluster.state.frameworks.is_empty());
}

#[test]
fn a_framework_that_removes_itself_loses_its_offers_and_tasks() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8), ("b", 4, 8)]);
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task("t", "a", 1000, 1)], HOUR);
    cluster.settle();
    cluster.apply(Command::RemoveFramework { id: FrameworkId::new("f"), disconnected_since: None, at: START });
    cluster.settle();
    assert_eq!(cluster.take_sent("f"), ["0 offers a b", "0 update Running", "0 removed"]);
    assert!(cluster.state.tasks.is_empty() && cluster.offers_of("f").is_empty());
}

#[test]
fn a_framework_is_offered_nothing_for_suppressed_roles() {
    let (f, all) = (FrameworkId::new("f"), BTreeSet::new());
    let revive = |roles: &BTreeSet<Role>| FrameworkCall::Revive { framework: f.clone(), roles: roles.clone() };
    let mut cluster = Cluster::new(&[("a", 4, 8)]);
    cluster.subscribe(info("f", "*"));
    cluster.call(FrameworkCall::Subscribe { framework: f.clone(), suppressed: [Role::any()].into() });
    cluster.pass(Millis(1000));
    assert!(cluster.take_sent("f").is_empty());
    cluster.call(revive(&all));
    cluster.settle();
    assert_eq!(cluster.take_sent("f"), ["1000 offers a"]);

    // `REVIVE` also removes filters.
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![], HOUR);
    cluster.pass(Millis(1000));
    assert!(cluster.take_sent("f").is_empty());
    cluster.call(revive(&all));
    cluster.settle();
    assert_eq!(cluster.take_sent("f"), ["2000 offers a"]);

    cluster.call(FrameworkCall::Suppress { framework: f.clone(), roles: all.clone() });
    cluster.settle();
    let offer = cluster.offers_of("f").pop().expect("outstanding offers stay valid");
    cluster.accept(&offer, vec![], Millis(0));
    cluster.call(revive(&[Role::new("other")].into()));
    cluster.pass(Millis(1000));
    assert!(cluster.take_sent("f").is_empty());
    cluster.call(revive(&[Role::any()].into()));
    cluster.settle();
    assert_eq!(cluster.take_sent("f"), ["3000 offers a"]);
}

#[test]
fn agents_with_gpus_are_only_offered_to_frameworks_that_know_gpus() {
    let scalars = Scalars { cpus_milli: 4000, mem_bytes: 8 * GIB, disk_bytes: 0, gpus: 1, ..Scalars::default() };
    let ports = Ports::from_ranges([(31000, 31009)]);
    // Ports on which other programs listen are not offered.
    let used_ports = UsedPorts { tcp: Ports::from_ranges([(31000, 31001)]), udp: Ports::from_ranges([(31009, 31009)]) };
    let mut cluster = Cluster::new(&[]);
    let mut resources = unreserved(scalars.clone(), ports);
    resources.ports_on_request = Ports::from_ranges([(80, 89)]);
    cluster.admit(AgentInfo { resources, used_ports, ..agent("a", 0, 0) });
    cluster.subscribe(info("f", "*"));
    cluster.subscribe(FrameworkInfo { capabilities: [Capability::GpuResources].into(), ..info("g", "*") });
    cluster.settle();
    assert!(cluster.offers_of("f").is_empty());
    let offer = cluster.offers_of("g").remove(0);
    assert_eq!((offer.resources.total(), offer.resources.port_count()), (scalars, 7));
    assert!(offer.resources.ports_on_request.is_empty());
}

#[test]
fn offers_follow_the_roles_of_a_framework() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let info = Box::new(info("f", "web"));
    cluster.apply(Command::SubscribeFramework { id: FrameworkId::new("f"), info, at: START });
    cluster.pass(Millis(100));
    assert_eq!(cluster.take_sent("f"), ["0 offers a", "0 rescind", "100 offers a"]);
    assert_eq!(cluster.offers_of("f")[0].role, Role::new("web"));
}

#[test]
fn an_unhealthy_task_of_a_framework_is_killed() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let offer = cluster.offers_of("f").remove(0);
    let checks = Checks { health: vec![health::tcp()], readiness: None };
    cluster.accept(&offer, vec![TaskInfo { checks, ..task("t", "a", 1000, 1) }], HOUR);
    cluster.settle();
    let id = cluster.state.tasks.keys().next().expect("it runs").clone();
    let result = CheckResult { verdict: Verdict::Failed, ..CheckResult::default() };
    cluster.report(&id, TaskState::Running, Health { checks: vec![result], ..Health::default() });
    cluster.settle();
    assert!(cluster.state.tasks.is_empty());
    let updates = cluster.state.status_updates[&id].unacknowledged.iter();
    let updates: Vec<(TaskState, Option<bool>)> = updates.map(|update| (update.state, update.healthy)).collect();
    let expected = [(TaskState::Running, None), (TaskState::Running, Some(false)), (TaskState::Killed, Some(false))];
    assert_eq!(updates, expected);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    /// [`Cluster::settle`] checks the offers after each step.
    #[test]
    fn no_agent_is_over_committed_whatever_frameworks_do(
        steps in prop::collection::vec((0usize..15, 0usize..6, 0u64..5000), 1..40),
    ) {
        let mut cluster = Cluster::new(&[("a", 4, 8), ("b", 8, 4), ("c", 2, 2)]);
        for (step, (what, which, amount)) in steps.into_iter().enumerate() {
            let framework = FrameworkId::new(["f", "g", "h"][which % 3]);
            let name = ["a", "b", "c"][which % 3];
            match what {
                0..=2 if !cluster.state.removed_frameworks.contains(&framework) => {
                    let info = info(framework.as_str(), ["*", "web"][which % 2]);
                    cluster.subscribe(FrameworkInfo { failover_timeout: Millis(amount), ..info });
                }
                3 => cluster.disconnect(framework.as_str()),
                4..=6 => {
                    let Some(offer) = cluster.scheduler.offers().nth(which).cloned() else { continue };
                    let port = 31000 + u16::try_from(step).unwrap();
                    let tasks = (0..which).map(|number| TaskInfo {
                        ports: vec![port],
                        ..task(&format!("t{step}-{number}"), offer.agent.as_str(), amount / 2, 1)
                    });
                    cluster.accept(&offer, tasks.collect(), Millis(amount));
                }
                7 => cluster.call(FrameworkCall::Suppress { framework, roles: BTreeSet::new() }),
                8 => cluster.call(FrameworkCall::Revive { framework, roles: BTreeSet::new() }),
                9 => cluster.put_app("/web", |app| (app.instances, app.resources.cpus_milli) = (which as u32, amount)),
                10 => {
                    let lost = Command::MarkAgentUnreachable { agent: AgentId::new(name), at: cluster.now };
                    _ = cluster.state.apply(&lost);
                }
                11 => cluster.admit(agent(name, amount, which as u64)),
                12 => {
                    let Some(id) = cluster.state.tasks.keys().nth(which).cloned() else { continue };
                    cluster.report(&id, TaskState::Finished, Health::default());
                }
                13 => {
                    let Some(task) = cluster.state.tasks.values().nth(which) else { continue };
                    let (owner, name) = (task.spec.workload.framework(), task.spec.workload.name().to_owned());
                    cluster.kill(owner.as_str(), &name, None);
                }
                _ if which == 0 => cluster.new_leader(),
                _ => cluster.pass(Millis(amount)),
            }
            cluster.settle();
        }
    }
}

#[test]
fn a_cordoned_agent_is_not_offered_and_a_draining_one_loses_its_tasks() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task("t", "a", 1000, 1)], Millis(0));
    let sent_within_a_second = |cluster: &mut Cluster| {
        cluster.pass(Millis::from_secs(1));
        let sent = cluster.take_sent("f").join(", ");
        sent.split(", ").filter_map(|line| Some(line.split_once(' ')?.1.to_owned())).collect::<Vec<_>>()
    };
    assert_eq!(sent_within_a_second(&mut cluster), ["offers a", "update Running", "offers a"]);
    cluster.acknowledge();
    let drain = Drain { since: START, deadline: START + HOUR };
    for (cordon, expect) in [
        (Some(Cordon { since: START, drain: None }), ["rescind"]),
        (Some(Cordon { since: START, drain: Some(drain) }), ["update Killed"]),
        (None, ["offers a"]),
    ] {
        let command = Command::CordonAgent { agent: AgentId::new("a"), cordon: cordon.map(Box::new), at: cluster.now };
        cluster.apply(command);
        assert_eq!(sent_within_a_second(&mut cluster), expect);
    }
}
