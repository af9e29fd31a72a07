//! Changes that need no planning: stopping a task, running a job, removing a node, a master or a framework, and raising the cluster
//! version.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use crate::views;
use bytes::Bytes;
use drover_api::drover::{self as api, ApiVersion, Stopped, ValidationError, code};
use drover_consensus::{ProposeError, RaiseError};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::{AgentId, FrameworkId, JobName, TaskId};
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command, Rejection};
use hyper::StatusCode;
use itertools::Itertools;
use std::sync::Arc;

pub(super) async fn stop_task(api: &Arc<Api>, caller: &Caller, id: &str) -> Result<Stopped, ProblemResponse> {
    let task = TaskId::new(id);
    let (why, at) = (format!("requested by {}", caller.name), clock::now());
    let kill = api.read(|state| match state.tasks.contains_key(&task) {
        true => Some(Command::KillTask { task: task.clone(), why, at }),
        false => super::one_offs::cancel_queued(state, &task, &why, at),
    });
    let kill = kill.ok_or_else(|| ProblemResponse::not_found(format!("task {id}")).remedy("drover tasks list"))?;
    match api.propose(caller, kill).await {
        // The task is being killed already.
        Ok(_) | Err(ProposeError::Rejected(Rejection::Stale(_))) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(Stopped { api_version: ApiVersion, task: task.to_string() })
}

pub(super) async fn run_job(
    api: &Arc<Api>,
    caller: &Caller,
    name: &str,
    body: &Bytes,
) -> Result<api::RunStarted, ProblemResponse> {
    let command = api.read(|state| start_run(state, name, body, clock::now()))?;
    let Command::StartRun { run, .. } = &command else {
        return Err(ProblemResponse::internal("a manual run begins with StartRun"));
    };
    let run = api::Run::from(run.as_ref());
    api.propose(caller, command).await?;
    Ok(api::RunStarted { api_version: ApiVersion, run })
}

/// The command that starts a run on request.
pub(super) fn start_run(state: &ClusterState, name: &str, body: &[u8], now: Timestamp) -> Result<Command, ProblemResponse> {
    let request: api::RunRequest = if body.is_empty() { api::RunRequest::default() } else { parse(body)? };
    let unknown = || ProblemResponse::not_found(format!("job {name}"));
    let job = JobName::parse(name).map_err(|_| unknown())?;
    if !request.arguments.is_empty() && state.jobs.get(&job).is_some_and(|entry| entry.job.options.service.is_some()) {
        return Err(ProblemResponse::bad_request(format!("{job} runs a service, which takes no arguments")));
    }
    drover_core::decide::runs::manual_run(state, &job, request.arguments, now).ok_or_else(unknown)
}

pub(super) async fn remove_node(
    api: &Arc<Api>,
    caller: &Caller,
    id: &str,
    body: &Bytes,
) -> Result<api::Nodes, ProblemResponse> {
    let request: api::NodeRemoval = if body.is_empty() { api::NodeRemoval::default() } else { parse(body)? };
    let agent = AgentId::new(id);
    let find = |state: &ClusterState| {
        let record = state.agents.get(&agent)?;
        Some((record.info.host.clone(), record.is_up(), state.tasks_of_agent(&agent).count(), state.version))
    };
    let (host, is_up, tasks, version) = api.read(find).ok_or_else(|| {
        ProblemResponse::not_found(format!("node {id}")).remedy("drover nodes list -o wide   # with their ids")
    })?;
    // Older masters do not store the ids of removed nodes, so the node would register again.
    ProposeError::require(version, Feature::Revocations)?;
    if is_up && !request.force {
        if api.read(|state| state.agents.get(&agent).is_some_and(|agent| state.is_awaited(agent))) {
            return Err(ProblemResponse::conflict(format!("node {host} may still be up"))
                .because("it has not connected since the masters were restored")
                .remedy("the same command in some seconds, when it has connected or is unreachable"));
        }
        return Err(ProblemResponse::conflict(format!("node {host} answers"))
            .because(format!("it has {tasks} tasks, which would be ended"))
            .remedy("stop droverd-agent there first, or remove it with --force"));
    }
    api.propose(caller, Command::RemoveAgent { agent, at: clock::now() }).await?;
    views::nodes(api, &[])
}

/// Removes a framework, connected or not, and kills its tasks.
pub(super) async fn remove_framework(api: &Arc<Api>, caller: &Caller, id: &str) -> Result<api::Frameworks, ProblemResponse> {
    let framework = FrameworkId::new(id);
    if !api.read(|state| state.frameworks.contains_key(&framework)) {
        return Err(ProblemResponse::not_found(format!("framework {id}")).remedy("drover frameworks list"));
    }
    api.propose(caller, Command::RemoveFramework { id: framework, disconnected_since: None, at: clock::now() }).await?;
    Ok(views::frameworks(api))
}

pub(super) async fn remove_master(api: &Arc<Api>, caller: &Caller, name: &str) -> Result<api::Masters, ProblemResponse> {
    let members = api.consensus.members();
    if !members.iter().any(|member| member.name == name) {
        return Err(ProblemResponse::not_found(format!("master {name}")).remedy("drover masters list"));
    }
    api.secret_keys.spread_before_removal(name).await;
    api.consensus.remove_master(name, &caller.name).await.map_err(|error| {
        ProblemResponse::new(StatusCode::CONFLICT, code::MAJORITY, format!("master {name} cannot be removed: {error}"))
    })?;
    tracing::info!(master = name, "a master is removed");
    Ok(views::masters(api))
}

pub(super) async fn raise_version(api: &Arc<Api>, caller: &Caller, body: &Bytes) -> Result<api::Masters, ProblemResponse> {
    let request: api::RaiseRequest = if body.is_empty() { api::RaiseRequest::default() } else { parse(body)? };
    match api.consensus.raise_version(request.to, Some(&caller.name), clock::now()).await {
        Ok(_) => Ok(views::masters(api)),
        Err(RaiseError::Propose(error)) => Err(error.into()),
        Err(error @ RaiseError::NotLeader { .. }) => {
            Err(ProblemResponse::no_leader(error.to_string()).remedy("try again in a moment"))
        }
        Err(error @ RaiseError::Unsupported { .. }) => {
            let mut response =
                ProblemResponse::new(StatusCode::CONFLICT, code::VERSION, error.to_string()).remedy("drover masters list");
            if let RaiseError::Unsupported { masters, .. } = error {
                let to_error = |(name, message)| ValidationError { path: format!("/masters/{name}"), message };
                response.problem.validation_errors = masters.into_iter().map(to_error).collect_vec();
            }
            Err(response)
        }
        Err(error @ (RaiseError::Lower { .. } | RaiseError::Busy)) => Err(ProblemResponse::conflict(error.to_string())),
    }
}
