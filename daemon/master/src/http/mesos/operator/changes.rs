//! What operators change: reservations, volumes, agents, frameworks, weights and quotas. Both APIs for operators use this.
//!
//! The leader rescinds offers if a change needs their resources.

use super::maintenance;
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::decision::{Decision, DecisionError};
use crate::http::dialect::Dialect;
use crate::http::drover::{DEADLINE_DEFAULT, DEADLINE_MAX};
use crate::http::mesos::quota;
use crate::http::problem::propose_error_status;
use crate::http::response::empty;
use drover_consensus::ProposeError;
use drover_core::model::cluster::agent::{Agent, Cordon, Drain};
use drover_core::model::frameworks::reservation::{NamedResources, ReservationAction};
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::time::Timestamp;
use drover_core::requests::access::{Object, Verb, check};
use drover_core::state::{ClusterState, Command};
use drover_mesos::convert::named_resources;
use drover_mesos::messages::Resource;
use drover_mesos::operator::v1::Change;
use drover_transport::client::Body;
use hyper::{Method, Response, StatusCode};

/// Why a change is rejected.
pub(super) type Rejected = (StatusCode, String);

/// Makes a change. The response is empty.
pub(super) async fn make(api: &Api, caller: &Caller, change: &Change) -> Response<Body> {
    if let Err(missing) = check(&caller.grant, Verb::Write, Object::Cluster) {
        let message = format!("{} may not do this, being {}: {missing}", caller.name, caller.grant);
        return Dialect::Mesos.error(StatusCode::FORBIDDEN, &message, "");
    }
    match change {
        Change::UpdateWeights(weights) => return quota::update_weights(api, caller, weights).await,
        Change::UpdateQuota(update) => return quota::update_quota(api, caller, &update.quota_configs, update.force).await,
        Change::SetQuota(request) => return quota::set(api, caller, request).await,
        Change::RemoveQuota(role) => return quota::remove(api, caller, role).await,
        _ => {}
    }
    let decide = |state: &ClusterState| -> Result<Decision<()>, Rejected> {
        let commands = plan(state, change, clock::now())?;
        Ok(if commands.is_empty() { Decision::Respond(()) } else { Decision::Propose { commands, response: () } })
    };
    match api.decide_and_propose(caller, &Method::POST, decide).await {
        Ok(_) => empty(success(change)),
        Err(DecisionError::Request((status, message))) => Dialect::Mesos.error(status, &message, ""),
        Err(DecisionError::NoLeader) => Dialect::Mesos.no_leader(),
        Err(DecisionError::Propose(error)) => Dialect::Mesos.error(propose_error_status(&error), &error.to_string(), ""),
        Err(DecisionError::Contended) => {
            Dialect::Mesos.error(StatusCode::CONFLICT, "the cluster has changed during each attempt", "try again")
        }
    }
}

/// As in Mesos, whose agents only get to know of reservations and volumes later.
fn success(change: &Change) -> StatusCode {
    match change {
        Change::Reserve { .. } | Change::Unreserve(..) | Change::CreateVolumes(..) | Change::DestroyVolumes(..) => {
            StatusCode::ACCEPTED
        }
        _ => StatusCode::OK,
    }
}

/// The commands for a change; none if everything is as requested already. Weights and quotas are planned elsewhere.
pub(super) fn plan(state: &ClusterState, change: &Change, at: Timestamp) -> Result<Vec<Command>, Rejected> {
    let commands = commands(state, change, at)?;
    // Whether the resources are free, and the state has room, is only known when the commands are applied.
    let mut after = state.clone();
    for command in &commands {
        after.apply(command).result.map_err(|rejection| {
            let error = ProposeError::Rejected(rejection);
            (propose_error_status(&error), error.to_string())
        })?;
    }
    Ok(commands)
}

fn commands(state: &ClusterState, change: &Change, at: Timestamp) -> Result<Vec<Command>, Rejected> {
    use ReservationAction::{CreateVolumes, DestroyVolumes, Reserve, Unreserve};
    match change {
        Change::UpdateWeights(_) | Change::UpdateQuota(_) | Change::SetQuota(_) | Change::RemoveQuota(_) => Ok(Vec::new()),
        Change::Reserve { agent, source, resources } => {
            check_source(source, resources)?;
            change_reservations(state, agent, Reserve, resources, at)
        }
        Change::Unreserve(agent, resources) => change_reservations(state, agent, Unreserve, resources, at),
        Change::CreateVolumes(agent, volumes) => change_reservations(state, agent, CreateVolumes, volumes, at),
        Change::DestroyVolumes(agent, volumes) => change_reservations(state, agent, DestroyVolumes, volumes, at),
        Change::Drain { agent, max_grace_period, mark_gone } => {
            if *mark_gone {
                let why = "'mark_gone' is not supported: send MARK_AGENT_GONE when the agent is drained";
                return Err((StatusCode::NOT_IMPLEMENTED, why.to_owned()));
            }
            find_agent(state, agent)?;
            let time = max_grace_period.unwrap_or(DEADLINE_DEFAULT);
            if time > DEADLINE_MAX {
                return Err(bad_request("'max_grace_period' must be at most 30 days"));
            }
            Ok(cordon(agent, Some(Cordon { since: at, drain: Some(Drain { since: at, deadline: at + time }) }), at))
        }
        Change::Deactivate(agent) => match &find_agent(state, agent)?.cordon {
            // It may be draining, which must go on.
            Some(_) => Ok(Vec::new()),
            None => Ok(cordon(agent, Some(Cordon { since: at, drain: None }), at)),
        },
        Change::Reactivate(agent) => {
            let found = find_agent(state, agent)?;
            if found.cordon.is_none() {
                return Err(bad_request("the agent is not deactivated"));
            }
            if found.drain().is_some() && state.tasks_of_agent(agent).next().is_some() {
                return Err(bad_request("the agent is still draining: `drover nodes resume` ends that"));
            }
            Ok(cordon(agent, None, at))
        }
        Change::Maintenance(change) => maintenance::plan(state, change, at).map_err(bad_request),
        Change::MarkGone(agent) if state.agents.contains_key(agent) => {
            Ok(vec![Command::RemoveAgent { agent: agent.clone(), at }])
        }
        Change::MarkGone(agent) if state.is_revoked(agent.as_str()) => Ok(Vec::new()),
        Change::MarkGone(agent) => Err((StatusCode::NOT_FOUND, format!("there is no agent {agent}"))),
        Change::Teardown(framework) if state.frameworks.contains_key(framework) => {
            Ok(vec![Command::RemoveFramework { id: framework.clone(), disconnected_since: None, at }])
        }
        Change::Teardown(framework) => Err(bad_request(format!("there is no registered framework {framework}"))),
    }
}

fn bad_request(why: impl Into<String>) -> Rejected {
    (StatusCode::BAD_REQUEST, why.into())
}

fn find_agent<'a>(state: &'a ClusterState, agent: &AgentId) -> Result<&'a Agent, Rejected> {
    state.agents.get(agent).ok_or_else(|| bad_request(format!("there is no agent {agent}")))
}

fn cordon(agent: &AgentId, cordon: Option<Cordon>, at: Timestamp) -> Vec<Command> {
    vec![Command::CordonAgent { agent: agent.clone(), cordon: cordon.map(Box::new), at }]
}

fn change_reservations(
    state: &ClusterState,
    agent: &AgentId,
    action: ReservationAction,
    resources: &[Resource],
    at: Timestamp,
) -> Result<Vec<Command>, Rejected> {
    let found = find_agent(state, agent)?;
    let named = named_resources(resources).map_err(bad_request)?;
    let changes = action.plan(found, &named).map_err(|error| bad_request(error.to_string()))?;
    // One command: if the first of several were applied without the others, the next attempt would reserve twice as much.
    Ok(vec![Command::ChangeReservation { agent: agent.clone(), changes, by: None, at }])
}

/// Mesos can also move resources from one reservation to another. Here, `source` may only name where they are taken from.
fn check_source(source: &[Resource], resources: &[Resource]) -> Result<(), Rejected> {
    if source.is_empty() {
        return Ok(());
    }
    let source = named_resources(source).map_err(bad_request)?;
    let resources = named_resources(resources).map_err(bad_request)?;
    let is_taken_from = |part: &NamedResources, new: &NamedResources| {
        new.reservations.split_last().is_some_and(|(_, before)| before == part.reservations.as_slice())
    };
    let total = |parts: &[NamedResources]| parts.iter().fold(Scalars::default(), |sum, part| sum.plus(&part.scalars));
    let is_known = source.iter().all(|part| resources.iter().any(|new| is_taken_from(part, new)));
    if is_known && total(&source) == total(&resources) {
        return Ok(());
    }
    Err(bad_request("'source' must be the resources without their last reservation: unreserve them first"))
}
