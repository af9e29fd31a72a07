//! Restored masters adopt the instances that are newer than their backup, before the first assignment of a node would stop them.
//!
//! An adopted instance has a version that is older than all others, so it gets traffic until the app's upgrade strategy replaces it. Its
//! description follows from the restored definition: a node cannot write one into the state.

use crate::decide::matcher::port_requests;
use crate::model::apps::app_spec::{UNIQUE_BYTES, task_spec};
use crate::model::cluster::assignment::AssignedInstance;
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{AgentId, TaskId};
use crate::model::tasks::health::{CheckResult, Health, Verdict};
use crate::model::tasks::task::{ADOPTED_VERSION, Reason, TaskState, TaskStatus, Workload};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The commands that give the state the instances of an agent. Those that cannot be adopted are left out.
pub fn plan(mut state: ClusterState, agent: &AgentId, instances: &[AssignedInstance], at: Timestamp) -> Vec<Command> {
    let listed: BTreeSet<&TaskId> = instances.iter().map(|instance| &instance.task).collect();
    // These hold the ports and addresses of their successors. Only its agent can report that a volume has no writer.
    let gone = state.tasks_of_agent(agent).filter(|task| {
        task.spec.instance_of().is_some()
            && task.spec.options.volumes.is_empty()
            && task.kill.is_none()
            && !listed.contains(&task.id)
    });
    let mut commands = gone.map(|task| record(agent, &task.id, task.seq.saturating_add(1), None, at)).collect_vec();
    commands.retain(|command| state.apply(command).result.is_ok());
    for instance in instances {
        commands.extend(adopt(&state, agent, instance, at).filter(|command| state.apply(command).result.is_ok()));
    }
    commands
}

/// `apply` rejects it if the task exists or has volumes, or if its address is in use.
fn adopt(state: &ClusterState, agent: &AgentId, instance: &AssignedInstance, at: Timestamp) -> Option<Command> {
    let AssignedInstance { task, resources, ports, address, .. } = instance;
    let (app, seq) = (&state.apps.get(&instance.app)?.app, instance.serving?);
    // Edges write the id into their configuration.
    let unique = task.as_str().rsplit_once('.')?.1;
    let is_valid = unique.len() <= UNIQUE_BYTES
        && unique.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        && *task == TaskId::of_app(&app.id, unique);
    if !is_valid || ports.len() != port_requests(app).len() || address.is_some() != app.options.network.is_some() {
        return None;
    }
    let allocation = state.free_on(agent).allocate(&app.charged_role(), resources, ports)?;
    let mut spec = task_spec(app, task, ports, &state.agents.get(agent)?.info.host);
    spec.workload = Workload::App { app: app.id.clone(), version: ADOPTED_VERSION };
    // With other resources, the agent would take this description for a resize.
    (spec.resources, spec.options.limits) = (resources.clone(), instance.limits);
    spec.options.network.iter_mut().for_each(|network| network.address = *address);
    let passed = CheckResult { verdict: Verdict::Healthy, first_success: Some(at), ..CheckResult::default() };
    let readiness = spec.checks.readiness.as_ref().map(|_| Box::new(passed.clone()));
    let health = Health { checks: vec![passed; spec.checks.health.len()], readiness, ..Health::default() };
    let launch = Box::new(Launch { task: task.clone(), agent: agent.clone(), allocation, spec: Arc::new(spec) });
    Some(Command::Atomic(vec![Command::LaunchTask { launch, at }, record(agent, task, seq, Some(health), at)]))
}

/// Records that a task runs with this health, or else that its node does not have it.
fn record(agent: &AgentId, task: &TaskId, seq: u64, health: Option<Health>, at: Timestamp) -> Command {
    let (state, reason, message) = match health {
        Some(_) => {
            (TaskState::Running, Reason::Normal, "it is newer than the backup of the masters, and runs until it is replaced")
        }
        None => (TaskState::Lost, Reason::UnitMissing, "its node does not have it after the recovery of the masters"),
    };
    let status = TaskStatus {
        task: task.clone(),
        seq,
        state,
        reason,
        message: message.to_owned(),
        at,
        exit: None,
        invocation: None,
        usage: None,
        health: health.unwrap_or_default(),
        update: None,
        restarts: None,
        is_provisional: false,
    };
    Command::RecordStatus { agent: agent.clone(), status: Box::new(status), at }
}
