//! `POST /drover/v1/rebalance`: plans which instances of apps move to other nodes, and starts or cancels these moves.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::listing::count;
use crate::http::problem::{ProblemResponse, parse};
use bytes::Bytes;
use drover_api::drover::{ApiVersion, InstanceMove, RebalancePlan, RebalanceRequest, RebalancedApp, ValidationError};
use drover_consensus::ProposeError;
use drover_core::decide::scaling::ReplacementLimits;
use drover_core::decide::spread;
use drover_core::leader::rebalance::{self, AppPlan, Move, Stays};
use drover_core::model::apps::app::App;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::{AgentId, AppId};
use drover_core::model::time::Timestamp;
use drover_core::requests::access;
use drover_core::state::{ClusterState, Command, Rejection};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of apps that a request names.
const APPS_MAX: usize = 1000;

/// Number of plans for one request, if the state changes before their commands are applied.
const ATTEMPTS: usize = 5;

pub(super) async fn handle(api: &Arc<Api>, caller: &Caller, body: &Bytes) -> Result<RebalancePlan, ProblemResponse> {
    let mut more_attempts = 1..ATTEMPTS;
    loop {
        let (shared, grant, body) = (Arc::clone(api), caller.grant.clone(), body.clone());
        let planning = tokio::task::spawn_blocking(move || plan(&shared.consensus.copy().1, &grant, &body, clock::now()));
        let (command, response) = planning.await.expect("plans do not panic")?;
        let Some(command) = command else { return Ok(response) };
        match api.propose(caller, command).await {
            Ok(_) => return Ok(response),
            Err(ProposeError::Rejected(Rejection::Stale(_))) if more_attempts.next().is_some() => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// The command of a request, if it changes anything, and the response once that is applied.
pub(super) fn plan(
    state: &ClusterState,
    grant: &Grant,
    body: &[u8],
    now: Timestamp,
) -> Result<(Option<Command>, RebalancePlan), ProblemResponse> {
    ProposeError::require(state.version, Feature::Rebalancing)?;
    let request: RebalanceRequest = if body.is_empty() { RebalanceRequest::default() } else { parse(body)? };
    let cancellation = |app: &App| Command::MoveInstances { app: app.id.clone(), tasks: Vec::new(), at: now };
    let moving = |app: &App| count(state.tasks_of_app(&app.id).filter(|task| task.is_moving));
    let mut apps = named_apps(state, &request.apps)?;
    let on_named: Vec<Command> = apps.iter().map(|app| cancellation(app)).collect_vec();
    access::check_all(grant, &on_named, state).map_err(ProposeError::Forbidden)?;
    if request.apps.is_empty() {
        let concerned = state.apps.values().map(|record| &record.app);
        let concerned = concerned.filter(|app| moving(app) > 0 || (!request.cancel && spread::may_be_uneven(state, app)));
        apps.extend(concerned.filter(|app| access::check_all(grant, &[cancellation(app)], state).is_ok()));
    }
    let without_moves = |app: &App| RebalancedApp {
        app: app.id.to_string(),
        moves: Vec::new(),
        minimum: u32::try_from(ReplacementLimits::of(app).min_healthy).unwrap_or(u32::MAX),
        because: None,
        moving: moving(app),
    };
    let host = |id: &AgentId| state.agents.get(id).map_or_else(|| id.to_string(), |agent| agent.info.host.clone());
    let to_move = |one: &Move| InstanceMove { task: one.task.to_string(), from: host(&one.from), to: host(&one.to) };
    let to_api = |plan: &AppPlan| RebalancedApp {
        moves: plan.moves.iter().flatten().map(to_move).collect_vec(),
        because: plan.moves.as_ref().err().map(ToString::to_string),
        ..without_moves(&state.apps[&plan.app].app)
    };
    let (commands, apps, partial): (Vec<Command>, Vec<RebalancedApp>, bool) = if request.cancel {
        let commands = apps.iter().filter(|app| moving(app) > 0).map(|app| cancellation(app)).collect_vec();
        (commands, apps.iter().map(|app| without_moves(app)).collect_vec(), false)
    } else {
        let plan = rebalance::plan(state, &apps, now);
        let shown = plan.apps.iter().filter(|app| !request.apps.is_empty() || app.moves != Err(Stays::Even));
        (plan.commands(now), shown.map(to_api).collect_vec(), plan.is_partial)
    };
    Ok((state.atomic(commands).pop().filter(|_| !request.dry_run), RebalancePlan { api_version: ApiVersion, apps, partial }))
}

fn named_apps<'a>(state: &'a ClusterState, ids: &[String]) -> Result<Vec<&'a App>, ProblemResponse> {
    if ids.len() > APPS_MAX {
        let message = format!("must have at most {APPS_MAX} apps; leave it out for all");
        return Err(ProblemResponse::invalid(vec![ValidationError { path: "/apps".into(), message }]));
    }
    let (mut apps, mut errors) = (BTreeMap::new(), Vec::new());
    for (index, id) in ids.iter().enumerate() {
        match AppId::parse(id).ok().and_then(|id| state.apps.get(&id)) {
            Some(record) => _ = apps.insert(&record.app.id, &record.app),
            None => {
                let message = "must be the id of an app; `drover apps list` shows them".to_owned();
                errors.push(ValidationError { path: format!("/apps/{index}"), message });
            }
        }
    }
    if errors.is_empty() { Ok(apps.into_values().collect_vec()) } else { Err(ProblemResponse::invalid(errors)) }
}
