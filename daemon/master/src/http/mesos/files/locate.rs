//! Finds the sandbox that a path leads to, and decides whether the caller may read it.
//!
//! ```text
//! [/slaves/NODE]/frameworks/FRAMEWORK/executors/EXECUTOR/runs/latest/FILE    the ids of Mesos
//! [/slaves/NODE]/tasks/TASK/FILE                                            drover's id of the task
//! ```
//! A terminated task has the first path while the masters list it, and the second with its node.

use crate::http::mesos::ended::ended;
use drover_api::agent::{FileQuery, NodeQuery, names_in};
use drover_consensus::EntryEvents;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::{AgentId, FrameworkId, TaskId};
use drover_core::model::tasks::task::{Task, Workload};
use drover_core::requests::access::{Object, Verb, check};
use drover_core::state::ClusterState;
use drover_mesos::operator::task_id;
use hyper::StatusCode;
use itertools::Itertools;
use std::sync::Arc;

/// A file in a sandbox.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) agent: AgentId,
    pub(super) host: String,
    /// The task whose unit has the sandbox.
    pub(super) task: TaskId,
    /// Relative to the sandbox.
    pub(super) path: String,
}

/// The status and the text of an error response.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{1}")]
pub(super) struct Rejected(pub(super) StatusCode, pub(super) String);

impl Location {
    pub(super) fn query(&self, query: FileQuery) -> NodeQuery {
        NodeQuery::Files { task: self.task.clone(), path: self.path.clone(), query }
    }
}

impl Rejected {
    pub(super) fn invalid(errors: &[String]) -> Self {
        Self(StatusCode::BAD_REQUEST, errors.join("; "))
    }

    fn not_found(message: String) -> Self {
        Self(StatusCode::NOT_FOUND, message)
    }
}

/// Finds the file with this path for a caller with this grant. `node`: the agent that a path without one means.
pub(super) fn locate(
    state: &ClusterState,
    events: impl FnOnce() -> Vec<Arc<EntryEvents>>,
    node: Option<&AgentId>,
    grant: &Grant,
    path: &str,
) -> Result<Location, Rejected> {
    // The route of the operator API is open to viewers.
    check(grant, Verb::Read, Object::Environments).map_err(|missing| forbidden(grant, "files", &missing))?;
    let names = names_in(path).map_err(|errors| Rejected::invalid(&errors))?;
    let (agent, names) = match &names[..] {
        ["slaves", node, rest @ ..] => {
            let agent = state.agents.get(*node).or_else(|| state.agent_by_host(node));
            (Some(agent.ok_or_else(|| Rejected::not_found(format!("there is no node {node:?}")))?), rest)
        }
        names => (node.and_then(|node| state.agents.get(node)), names),
    };
    let is_there = |task: &&Task| agent.is_none_or(|agent| agent.info.id == task.agent);
    let entries;
    let (task, names) = match names {
        ["tasks", id, rest @ ..] => match (state.tasks.get(*id).filter(is_there), agent) {
            (Some(task), _) => (task, rest),
            (None, Some(agent)) => return of_terminated(grant, agent, id, rest),
            (None, None) => {
                let hint = "the files of a terminated task are in /slaves/NODE/tasks/TASK";
                return Err(Rejected::not_found(format!("no task {id:?} runs: {hint}")));
            }
        },
        ["frameworks", framework, "executors", id, "runs", "latest", rest @ ..] => {
            let found: Vec<&Task> = executors(state, framework, id).into_iter().filter(is_there).collect_vec();
            match found[..] {
                [task] => (task, rest),
                [] => {
                    entries = events();
                    let terminated = ended(&entries, state);
                    let is_meant = |task: &&Task| {
                        task.spec.runs_in().is_none()
                            && task_id(task) == *id
                            && task.spec.workload.framework().as_str() == *framework
                    };
                    let missing = || Rejected::not_found(format!("framework {framework:?} runs no executor or task {id:?}"));
                    (terminated.iter().map(|end| end.task).filter(is_there).find(is_meant).ok_or_else(missing)?, rest)
                }
                _ => return Err(Rejected::invalid(&[format!("{id:?} runs more than once: start the path with /slaves/NODE")])),
            }
        }
        _ => {
            let forms = "/tasks/TASK or /frameworks/FRAMEWORK/executors/EXECUTOR/runs/latest, also after /slaves/NODE";
            return Err(Rejected::not_found(format!("the path is in no sandbox: it must start with {forms}")));
        }
    };
    // Files can contain the credentials of a task, so only those who can replace its program may read them.
    let may_write = |object| check(grant, Verb::Write, object);
    let allowed = match &task.spec.workload {
        Workload::App { app, .. } => may_write(Object::App(app)),
        Workload::Run { job, .. } => may_write(Object::Job(job, task.spec.options.group.as_ref())),
        Workload::Framework { role, .. } => may_write(Object::Frameworks).and(may_write(Object::Role(role))),
    };
    allowed.map_err(|missing| forbidden(grant, "the files of this task", &missing))?;
    let with_unit = task.spec.runs_in().map_or(&task.id, |(executor, _)| executor);
    Ok(Location { agent: task.agent.clone(), host: task.host.clone(), task: with_unit.clone(), path: names.join("/") })
}

/// The masters do not know what a terminated task belonged to.
fn of_terminated(grant: &Grant, agent: &Agent, task: &str, names: &[&str]) -> Result<Location, Rejected> {
    // Without resource roles, frameworks need the path `/`.
    let may_write_all = check(grant, Verb::Write, Object::Frameworks).is_ok() && grant.resource_roles().next().is_none();
    if !may_write_all {
        return Err(forbidden(grant, "the files of terminated tasks", &"this takes the path / without resource roles"));
    }
    Ok(Location { agent: agent.info.id.clone(), host: agent.info.host.clone(), task: TaskId::new(task), path: names.join("/") })
}

/// The tasks with a unit that a framework knows by this id. As in Mesos, a task without an executor is its own.
fn executors<'a>(state: &'a ClusterState, framework: &str, id: &str) -> Vec<&'a Task> {
    let framework = FrameworkId::new(framework);
    let of_app_or_job = state.tasks.get(id).filter(|task| {
        !matches!(task.spec.workload, Workload::Framework { .. }) && task.spec.workload.framework() == framework
    });
    let commands = state.tasks_of_framework(&framework).filter(|task| task.spec.executor.is_none());
    let of_framework = commands.chain(state.executors_of(&framework, None)).filter(|task| task_id(task) == id);
    of_app_or_job.into_iter().chain(of_framework).collect_vec()
}

fn forbidden(grant: &Grant, what: &str, missing: &dyn std::fmt::Display) -> Rejected {
    Rejected(StatusCode::FORBIDDEN, format!("{grant} may not read {what}: {missing}"))
}
