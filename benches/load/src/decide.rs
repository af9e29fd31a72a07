//! Measures the duration of the leader's decisions for growing numbers of agents, in one thread of this process. For each agent
//! there are ten tasks and ten jobs, and for every five agents an app.
//!
//! Each row is printed as soon as it is complete. Values that would take too long are estimated from the smaller clusters, and
//! marked with `~`.

use crate::agents::node;
use crate::growth::{NOW, commit, cpu_time, post};
use anyhow::ensure;
use drover_core::leader::{Decision, Scheduler};
use drover_core::model::apps::app_spec::task_spec;
use drover_core::model::frameworks::framework::Launch;
use drover_core::model::ids::{AgentId, AppId, TaskId};
use drover_core::model::tasks::health::Health;
use drover_core::model::tasks::resources::{Allocation, Pool};
use drover_core::model::tasks::task::{Reason, TaskState, TaskStatus};
use drover_core::model::time::{Millis, Now, Timestamp};
use drover_core::state::{ClusterState, Command};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const TASKS_PER_AGENT: usize = 10;
const AGENTS_PER_APP: usize = 5;
/// Number of instances that are added to an app, and number of jobs that are due in the same second.
const MANY: usize = 1000;
/// Number of apps that fit on no agent.
const NOWHERE: usize = 500;
/// Maximum number of apps or jobs in a request. Larger requests would affect the measured memory.
const SENT: usize = 500;
/// Time after the start of the tasks when their settling time is over.
const SETTLED: Millis = Millis::from_secs(600);
/// Time from then until [`MANY`] jobs are due.
const DUE: Millis = Millis::from_secs(3000);
/// Number of measurements of each value.
const ROUNDS: usize = 3;
/// A measurement that would probably take longer is estimated instead.
const SECONDS_MAX: f64 = 20.0;

/// A row of the table.
struct Row {
    name: &'static str,
    what: &'static str,
    unit: &'static str,
    goal: Option<f64>,
    measure: fn(&Base) -> anyhow::Result<Figure>,
}

const ROWS: [Row; 13] = [
    Row {
        name: "memory",
        what: "memory of the state",
        unit: "MiB",
        goal: Some(300.0),
        measure: |base| Ok(exactly(base.mebibytes)),
    },
    Row { name: "snapshot", what: "cloning the state for a snapshot", unit: "ms", goal: Some(1.0), measure: snapshot },
    Row { name: "idle", what: "nothing to do", unit: "ms", goal: Some(1.0), measure: idle },
    Row { name: "sweep", what: "the sweep of one second", unit: "ms", goal: None, measure: |base| second(base.leader()?) },
    Row { name: "status", what: "after one status", unit: "ms", goal: None, measure: one_status },
    Row { name: "instances", what: "one app needs 1,000 instances", unit: "ms", goal: Some(50.0), measure: instances },
    Row { name: "nowhere", what: "500 apps fit on no agent", unit: "ms", goal: Some(50.0), measure: nowhere },
    Row {
        name: "constraints",
        what: "500 apps whose constraint fits no agent",
        unit: "ms",
        goal: None,
        measure: |base| Ok(millis(unplaced(base, constrained)?.decide().1)),
    },
    Row {
        name: "constraints-second",
        what: "each second while they wait",
        unit: "ms",
        goal: None,
        measure: |base| second(unplaced(base, constrained)?),
    },
    Row { name: "jobs", what: "1,000 jobs are due", unit: "ms", goal: Some(50.0), measure: jobs },
    Row {
        name: "all",
        what: "launching all tasks",
        unit: "ms",
        goal: Some(3000.0),
        measure: |base| from_nothing(base, |times| times.decided),
    },
    Row {
        name: "all-applied",
        what: "applying these commands",
        unit: "ms",
        goal: None,
        measure: |base| from_nothing(base, |times| times.applied),
    },
    Row {
        name: "fill",
        what: "applying one launch and status",
        unit: "µs",
        goal: None,
        measure: |base| Ok(exactly(base.fill_micros)),
    },
];

#[derive(Clone, Copy)]
struct Figure {
    value: f64,
    is_estimate: bool,
}

fn exactly(value: f64) -> Figure {
    Figure { value, is_estimate: false }
}

fn millis(took: Duration) -> Figure {
    exactly(took.as_secs_f64() * 1000.0)
}

/// Measures all rows for these numbers of agents.
pub(crate) fn run(sizes: &[usize]) -> anyhow::Result<Value> {
    let bases: Vec<Base> = sizes.iter().map(|agents| Base::new(*agents)).collect::<anyhow::Result<_>>()?;
    let columns: String = sizes.iter().map(|agents| format!("{agents:>12}")).collect();
    eprintln!("{:<40}{columns}{:>10}{:>8}", "agents", "exponent", "goal");
    let mut rows = Vec::new();
    for row in &ROWS {
        let mut figures: Vec<Figure> = Vec::new();
        for base in &bases {
            figures.push(match extrapolate(&figures).filter(|next| row.unit == "ms" && *next > SECONDS_MAX * 1000.0) {
                Some(value) => Figure { value, is_estimate: true },
                None => median(row, base)?,
            });
        }
        let exponent = match (figures.as_slice(), sizes) {
            ([.., before, last], [.., fewer, more]) => {
                Some((last.value / before.value).ln() / (*more as f64 / *fewer as f64).ln())
            }
            _ => None,
        };
        let cells: String = figures.iter().map(|figure| format!("{:>12}", text_of(*figure))).collect();
        let exponent_text = exponent.map(|exponent| format!("{exponent:.2}")).unwrap_or_default();
        let goal = row.goal.map(|goal| format!("<{goal}")).unwrap_or_default();
        eprintln!("{:<40}{cells}{exponent_text:>10}{goal:>8}", format!("{}, {}", row.what, row.unit));
        rows.push(json!({
            "name": row.name, "what": row.what, "unit": row.unit, "goal": row.goal, "exponent": exponent,
            "values": figures.iter().map(|figure| figure.value).collect::<Vec<_>>(),
            "estimated": figures.iter().map(|figure| figure.is_estimate).collect::<Vec<_>>(),
        }));
    }
    Ok(json!({ "sizes": sizes, "rows": rows }))
}

/// The median of [`ROUNDS`] measurements. The speed of a virtual machine varies from one second to the next.
fn median(row: &Row, base: &Base) -> anyhow::Result<Figure> {
    let mut figures = (0..ROUNDS).map(|_| (row.measure)(base)).collect::<anyhow::Result<Vec<Figure>>>()?;
    figures.sort_by(|a, b| a.value.total_cmp(&b.value));
    Ok(figures[ROUNDS / 2])
}

/// Estimates the next value: it grows as before, but at least in proportion to the cluster.
fn extrapolate(figures: &[Figure]) -> Option<f64> {
    match figures {
        [] => None,
        [.., before, last] => Some(last.value * (last.value / before.value).max(10.0)),
        [only] => Some(only.value * 10.0),
    }
}

fn text_of(figure: Figure) -> String {
    let digits = if figure.value < 10.0 { 2 } else { 0 };
    format!("{}{:.digits$}", if figure.is_estimate { "~" } else { "" }, figure.value)
}

/// A cluster in which all desired tasks run.
struct Base {
    agents: usize,
    state: ClusterState,
    mebibytes: f64,
    fill_micros: f64,
}

impl Base {
    fn new(agents: usize) -> anyhow::Result<Self> {
        let memory = resident_mebibytes()?;
        let mut state = without_tasks(agents)?;
        let took = fill(&mut state)?;
        let fill_micros = took.as_secs_f64() * 1e6 / (agents * TASKS_PER_AGENT) as f64;
        let mebibytes = resident_mebibytes()? - memory;
        let mut leader = Leader::new(state, NOW + SETTLED);
        leader.run(f64::INFINITY)?;
        ensure!(leader.state.deployments.is_empty(), "the deployment does not complete");
        Ok(Self { agents, state: leader.state, mebibytes, fill_micros })
    }

    /// A leader with no open decisions.
    fn leader(&self) -> anyhow::Result<Leader> {
        let mut leader = Leader::new(self.state.clone(), NOW + SETTLED);
        leader.run(f64::INFINITY)?;
        Ok(leader)
    }
}

fn resident_mebibytes() -> anyhow::Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap_or_default();
    Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
}

fn app(id: &str, instances: usize) -> Value {
    json!({
        "id": id, "cmd": "exec run", "instances": instances, "cpus": 0.1, "mem": 32,
        "env": { "SETTING": "of some length" }, "portDefinitions": [{ "port": 0 }],
    })
}

fn put(state: &mut ClusterState, apps: &[Value], jobs: &[Value]) -> anyhow::Result<()> {
    let body = json!({ "apps": apps, "jobs": jobs }).to_string();
    let commands = post(state, body.as_bytes(), NOW.max(state.definitions_changed_at) + Millis(1))?;
    commit(state, &commands)
}

/// An id in the form of a UUID, like those of real agents, but the same in each run.
pub(crate) fn agent_id(number: usize) -> AgentId {
    let scattered = (number as u32).wrapping_mul(0x9e37_79b1);
    AgentId::new(format!("{scattered:08x}-0000-4000-8000-{number:012x}"))
}

/// A state with agents, apps and jobs, but without tasks.
fn without_tasks(agents: usize) -> anyhow::Result<ClusterState> {
    let mut state = ClusterState::at_newest_version();
    let info = |n: usize| Box::new(node(agent_id(n), format!("node-{n}")));
    let admit: Vec<Command> = (0..agents).map(|n| Command::AdmitAgent { info: info(n), at: NOW }).collect();
    commit(&mut state, &admit)?;
    let app = |n| app(&format!("/group-{}/app-{n}", n % 100), TASKS_PER_AGENT * AGENTS_PER_APP);
    let job = |n| {
        let schedule = if n < MANY { "0 11 * * *" } else { "0 3 * * *" };
        json!({ "name": format!("job-{n}"), "command": "exec run", "schedule": schedule })
    };
    let (apps, jobs) = (agents / AGENTS_PER_APP, agents * TASKS_PER_AGENT);
    for first in (0..apps.max(jobs)).step_by(SENT) {
        let part = |count: usize| first.min(count)..(first + SENT).min(count);
        put(&mut state, &part(apps).map(app).collect::<Vec<_>>(), &part(jobs).map(job).collect::<Vec<_>>())?;
    }
    Ok(state)
}

/// Adds the missing tasks, distributed over all agents, without a leader. Returns the time for applying the commands.
fn fill(state: &mut ClusterState) -> anyhow::Result<Duration> {
    let agents: Vec<AgentId> = state.agents.keys().cloned().collect();
    let mut next_port: BTreeMap<AgentId, u16> = BTreeMap::new();
    let missing = |state: &ClusterState, id: &AppId| state.apps[id].app.instances as usize - state.tasks_of_app(id).count();
    let wanted: Vec<AppId> = state.apps.keys().flat_map(|id| std::iter::repeat_n(id.clone(), missing(state, id))).collect();
    let mut took = Duration::ZERO;
    for (n, id) in wanted.iter().enumerate() {
        let app = &state.apps[id].app;
        let agent = &agents[n % agents.len()];
        let first = 31_000 + u16::try_from(state.tasks_of_agent(agent).count())?;
        let port = next_port.entry(agent.clone()).or_insert(first);
        let scalars = [(Pool::unreserved(), app.resources.clone())].into_iter().collect();
        let allocation = Allocation { scalars, ports: vec![*port] };
        *port += 1;
        let task = TaskId::of_app(id, &format!("filled-{n:030}"));
        let spec = task_spec(app, &task, &allocation.ports, &state.agents[agent].info.host).into();
        let status = running(agent, &task, 1);
        let launch = Launch { task, agent: agent.clone(), allocation, spec };
        let commands = [Command::LaunchTask { launch: Box::new(launch), at: NOW }, status];
        let started_at = cpu_time();
        commit(state, &commands)?;
        took += cpu_time() - started_at;
    }
    Ok(took)
}

pub(crate) fn running(agent: &AgentId, task: &TaskId, seq: u64) -> Command {
    let status = TaskStatus {
        task: task.clone(),
        seq,
        state: TaskState::Running,
        reason: Reason::Normal,
        message: String::new(),
        at: NOW,
        exit: None,
        invocation: None,
        usage: None,
        health: Health::default(),
        update: None,
        restarts: None,
        is_provisional: false,
    };
    Command::RecordStatus { agent: agent.clone(), status: Box::new(status), at: NOW }
}

/// A leader and its state.
pub(crate) struct Leader {
    pub(crate) state: ClusterState,
    pub(crate) scheduler: Scheduler,
    now: Now,
    ids: u64,
}

/// The durations of decisions and of applying their commands.
struct Times {
    decided: Duration,
    applied: Duration,
    is_complete: bool,
}

impl Leader {
    pub(crate) fn new(state: ClusterState, time: Timestamp) -> Self {
        let now = Now { time, monotonic: Duration::from_secs(1000) };
        Self { state, scheduler: Scheduler::new(Millis::from_secs(15), Millis::from_secs(1), now), now, ids: 0 }
    }

    pub(crate) fn decide(&mut self) -> (Decision, Duration) {
        let Self { state, scheduler, now, ids } = self;
        let last_contact = |_: &AgentId| Some(now.monotonic);
        let mut new_id = || {
            *ids += 1;
            format!("{ids:036}")
        };
        let started_at = cpu_time();
        let decision = scheduler.decide(state, &last_contact, *now, &mut new_id);
        (decision, cpu_time() - started_at)
    }

    /// Lets time pass.
    pub(crate) fn wait(&mut self, time: Millis) {
        self.now = Now { time: self.now.time + time, monotonic: self.now.monotonic + time.to_duration() };
    }

    /// Decides and applies the commands until there are none, or for this number of seconds.
    fn run(&mut self, seconds_max: f64) -> anyhow::Result<Times> {
        let mut times = Times { decided: Duration::ZERO, applied: Duration::ZERO, is_complete: false };
        while !times.is_complete && (times.decided + times.applied).as_secs_f64() < seconds_max {
            let (Decision { commands, .. }, took) = self.decide();
            times.decided += took;
            let started_at = cpu_time();
            commit(&mut self.state, &commands)?;
            times.applied += cpu_time() - started_at;
            times.is_complete = commands.is_empty();
        }
        Ok(times)
    }
}

fn snapshot(base: &Base) -> anyhow::Result<Figure> {
    let started_at = cpu_time();
    let copy = base.state.clone();
    let took = cpu_time() - started_at;
    drop(copy);
    Ok(millis(took))
}

fn idle(base: &Base) -> anyhow::Result<Figure> {
    let (Decision { commands, .. }, took) = base.leader()?.decide();
    ensure!(commands.is_empty(), "an idle leader has proposed commands");
    Ok(millis(took))
}

fn one_status(base: &Base) -> anyhow::Result<Figure> {
    let mut leader = base.leader()?;
    let task = leader.state.tasks.values().next().expect("there are tasks");
    let status = running(&task.agent, &task.id, task.seq + 1);
    commit(&mut leader.state, [&status])?;
    Ok(millis(leader.decide().1))
}

fn instances(base: &Base) -> anyhow::Result<Figure> {
    let mut leader = base.leader()?;
    put(&mut leader.state, &[app("/many", MANY)], &[])?;
    launch(&mut leader, MANY)
}

/// Runs the leader, and requires that it launches `count` tasks.
fn launch(leader: &mut Leader, count: usize) -> anyhow::Result<Figure> {
    let before = leader.state.tasks.len();
    let times = leader.run(f64::INFINITY)?;
    let launched = leader.state.tasks.len() - before;
    ensure!(launched == count, "{launched} tasks were launched instead of {count}");
    Ok(millis(times.decided))
}

/// The mean time of the decisions of an idle leader, one each second, in a whole sweep.
fn second(mut leader: Leader) -> anyhow::Result<Figure> {
    const SECONDS: u32 = 30;
    leader.run(f64::INFINITY)?;
    let mut took = Duration::ZERO;
    for _ in 0..SECONDS {
        leader.wait(Millis::from_secs(1));
        took += leader.run(f64::INFINITY)?.decided;
    }
    Ok(millis(took / SECONDS))
}

/// A leader with apps that `change` has made fit nowhere.
fn unplaced(base: &Base, change: fn(&mut Value, usize)) -> anyhow::Result<Leader> {
    let mut leader = base.leader()?;
    let mut apps: Vec<Value> = (0..NOWHERE).map(|n| app(&format!("/nowhere/app-{n}"), 1)).collect();
    apps.iter_mut().enumerate().for_each(|(n, app)| change(app, n));
    put(&mut leader.state, &apps, &[])?;
    Ok(leader)
}

fn constrained(app: &mut Value, n: usize) {
    app["constraints"] = json!([["hostname", "IS", format!("missing-{n}")]]);
}

/// Adds apps that need more memory than any agent has, each a different amount.
fn nowhere(base: &Base) -> anyhow::Result<Figure> {
    let mut leader = unplaced(base, |app, n| app["mem"] = json!((256 << 10) + n + 1))?;
    let (Decision { commands, .. }, took) = leader.decide();
    ensure!(commands.iter().all(|command| !matches!(command, Command::LaunchTask { .. })), "one of the apps fits");
    Ok(millis(took))
}

fn jobs(base: &Base) -> anyhow::Result<Figure> {
    let mut leader = base.leader()?;
    leader.wait(DUE);
    launch(&mut leader, MANY)
}

fn from_nothing(base: &Base, part: fn(&Times) -> Duration) -> anyhow::Result<Figure> {
    let mut leader = Leader::new(without_tasks(base.agents)?, NOW + SETTLED);
    let times = leader.run(SECONDS_MAX)?;
    let (launched, wanted) = (leader.state.tasks.len(), base.state.tasks.len());
    ensure!(!times.is_complete || launched == wanted, "{launched} tasks were launched instead of {wanted}");
    let Figure { value, .. } = millis(part(&times));
    Ok(Figure { value: value * wanted as f64 / launched as f64, is_estimate: !times.is_complete })
}
