//! Measures how long the leader needs to offer free resources to frameworks, in one thread of this process. For each agent
//! there are ten tasks, for every ten agents a framework, and for every fifty a role.

use crate::agents::node;
use crate::decide::{Leader, agent_id, running};
use crate::growth::{NOW, commit};
use anyhow::{Context, ensure};
use drover_core::leader::LaunchQueue;
use drover_core::leader::frameworks::FrameworkCall;
use drover_core::model::frameworks::framework::{FrameworkInfo, Launch, TaskInfo};
use drover_core::model::frameworks::framework_spec::task_spec;
use drover_core::model::ids::{AgentId, FrameworkId, FrameworkTaskId, Role, TaskId};
use drover_core::model::tasks::health::Checks;
use drover_core::model::tasks::resources::{Allocation, Pool, Scalars};
use drover_core::model::tasks::task::{Program, TaskState};
use drover_core::model::tasks::variables::Variables;
use drover_core::model::time::Millis;
use drover_core::state::{ClusterState, Command};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

const TASKS_PER_AGENT: usize = 10;
const AGENTS_PER_FRAMEWORK: usize = 10;
const AGENTS_PER_ROLE: usize = 50;
/// Number of measurements, of which the median counts.
const ROUNDS: usize = 7;
/// The leader's minimum time between two rounds of offers.
const INTERVAL: Millis = Millis(100);

/// A row of the table, in milliseconds.
struct Row {
    name: &'static str,
    what: &'static str,
    goal: f64,
    measure: fn(&mut Offering) -> anyhow::Result<Duration>,
}

const ROWS: [Row; 2] = [
    Row { name: "agent", what: "a task has terminated, and its agent is offered", goal: 1.0, measure: one_agent },
    Row { name: "idle", what: "nothing has changed", goal: 1.0, measure: Offering::decide },
];

/// Measures all rows for these numbers of agents.
pub(crate) fn run(sizes: &[usize]) -> anyhow::Result<Value> {
    let mut values = vec![Vec::new(); ROWS.len()];
    for agents in sizes {
        let mut offering = Offering::new(cluster(*agents)?)?;
        for (row, values) in ROWS.iter().zip(&mut values) {
            let mut times = (0..ROUNDS).map(|_| (row.measure)(&mut offering)).collect::<anyhow::Result<Vec<Duration>>>()?;
            times.sort_unstable();
            let millis = times[ROUNDS / 2].as_secs_f64() * 1000.0;
            eprintln!("{agents:>6} agents: {millis:>8.3} ms, {} (goal: {})", row.what, row.goal);
            values.push(millis);
        }
    }
    let mut rows = Vec::new();
    for (row, values) in ROWS.iter().zip(values) {
        rows.push(json!({ "name": row.name, "what": row.what, "goal": row.goal, "values": values }));
    }
    Ok(json!({ "sizes": sizes, "rows": rows }))
}

/// A state in which each framework runs tasks on many agents, and has acknowledged that.
fn cluster(agents: usize) -> anyhow::Result<ClusterState> {
    let mut state = ClusterState::at_newest_version();
    let agents: Vec<_> = (0..agents).map(|n| node(agent_id(n), format!("node-{n}"))).collect();
    for info in &agents {
        commit(&mut state, [&Command::AdmitAgent { info: Box::new(info.clone()), at: NOW }])?;
    }
    let role_count = agents.len().div_ceil(AGENTS_PER_ROLE);
    let frameworks = (0..agents.len().div_ceil(AGENTS_PER_FRAMEWORK))
        .map(|n| (FrameworkId::new(format!("framework-{n}")), Role::new(format!("role-{}", n % role_count))));
    let frameworks: Vec<(FrameworkId, Role)> = frameworks.collect();
    for (id, role) in &frameworks {
        let info = Box::new(framework_info(id, role));
        commit(&mut state, [&Command::SubscribeFramework { id: id.clone(), info, at: NOW }])?;
    }
    for n in 0..agents.len() * TASKS_PER_AGENT {
        let agent = &agents[n % agents.len()];
        let (framework, role) = &frameworks[(n + n / agents.len()) % frameworks.len()];
        let info = task_info(n, &agent.id)?;
        let task = TaskId::of_framework(&info.task, &format!("{n:036}"));
        let scalars = [(Pool::unreserved(), info.resources.clone())].into_iter().collect();
        let allocation = Allocation { scalars, ports: Vec::new() };
        let spec = task_spec(&info, framework, role, "", agent).into();
        let launch = Box::new(Launch { task: task.clone(), agent: agent.id.clone(), allocation, spec });
        let launched = Command::LaunchTask { launch, at: NOW };
        let acknowledged = Command::AcknowledgeUpdate { task: task.clone(), number: 1, at: NOW };
        commit(&mut state, [&launched, &running(&agent.id, &task, 1), &acknowledged])?;
    }
    Ok(state)
}

fn framework_info(id: &FrameworkId, role: &Role) -> FrameworkInfo {
    FrameworkInfo {
        name: id.to_string(),
        roles: [role.clone()].into(),
        failover_timeout: Millis::from_secs(3600),
        ..FrameworkInfo::default()
    }
}

fn task_info(number: usize, agent: &AgentId) -> anyhow::Result<TaskInfo> {
    Ok(TaskInfo {
        task: FrameworkTaskId::parse(&format!("task-{number}"))?,
        agent: agent.clone(),
        resources: Scalars { cpus_milli: 100, mem_bytes: 32 << 20, ..Scalars::default() },
        reserved: Vec::new(),
        ports: Vec::new(),
        program: Program::Shell("exec run".to_owned()),
        user: None,
        env: Variables::default(),
        kill_grace: Millis(3000),
        run_time_max: None,
        checks: Checks::default(),
        executor: None,
        image: None,
        properties: Default::default(),
        options: Default::default(),
    })
}

/// A leader at which all frameworks have subscribed, and which has offered all agents.
struct Offering {
    leader: Leader,
    /// The queue of the last decision. A master keeps it for its API, so a decision must not change it.
    queue: LaunchQueue,
}

impl Offering {
    fn new(state: ClusterState) -> anyhow::Result<Self> {
        let mut leader = Leader::new(state, NOW + Millis(1000));
        for framework in leader.state.frameworks.keys().cloned() {
            leader.scheduler.add_framework_call(FrameworkCall::Subscribe { framework, suppressed: BTreeSet::new() });
        }
        let mut offering = Self { leader, queue: LaunchQueue::default() };
        offering.decide()?;
        offering.leader.wait(INTERVAL);
        offering.decide()?;
        let (offered, agents) = (offering.leader.scheduler.offers().count(), offering.leader.state.agents.len());
        ensure!(offered == agents, "{offered} of {agents} agents were offered");
        Ok(offering)
    }

    /// Returns the duration of the decision.
    fn decide(&mut self) -> anyhow::Result<Duration> {
        let Self { leader, queue } = self;
        let (decision, took) = leader.decide();
        ensure!(decision.commands.is_empty(), "the leader has proposed commands");
        *queue = decision.queue;
        Ok(took)
    }
}

/// A task terminates. Measures the decision that offers its resources.
fn one_agent(offering: &mut Offering) -> anyhow::Result<Duration> {
    let leader = &mut offering.leader;
    let task = leader.state.tasks.values().next().context("there are no tasks")?;
    let mut finished = running(&task.agent, &task.id, task.seq + 1);
    if let Command::RecordStatus { status, .. } = &mut finished {
        status.state = TaskState::Finished;
    }
    commit(&mut leader.state, [&finished])?;
    leader.wait(INTERVAL);
    let offered = leader.scheduler.offers().count();
    let took = offering.decide()?;
    ensure!(offering.leader.scheduler.offers().count() == offered + 1, "the resources of the task were not offered");
    Ok(took)
}
