//! `/drover/v1/nodes/{id}/cordon`, `/drain` and `/resume`: whether tasks are launched on a node, and whether its tasks are moved to other
//! nodes.

use super::time_span;
use super::volumes::interrupted_dependents;
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use crate::views;
use bytes::Bytes;
use drover_api::drover::{ApiVersion, DrainPreview, DrainRequest, DrainedApp, Nodes, ValidationError};
use drover_api::routes::Drover;
use drover_core::decide::data_nodes::with_data;
use drover_core::decide::scaling::ReplacementLimits;
use drover_core::decide::settling::Settling;
use drover_core::leader::drains::{for_drain, waits_for};
use drover_core::leader::placement_preview;
use drover_core::model::apps::instance::Instance;
use drover_core::model::cluster::agent::{Agent, Cordon, Drain};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::{AgentId, AppId};
use drover_core::model::tasks::task::{Task, Workload};
use drover_core::model::tasks::written_paths::WrittenPaths;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// When the tasks are killed that are still on a draining node, if the request does not contain a time.
pub(in crate::http) const DEADLINE_DEFAULT: Millis = Millis::from_secs(3600);

/// The longest time until then.
pub(in crate::http) const DEADLINE_MAX: Millis = Millis::from_secs(30 * 24 * 3600);

/// Maximum number of apps in the preview of a drain.
const APPS_MAX: usize = 200;

/// Maximum number of apps for which the preview contains why their instances fit on no other node.
const REASONS_MAX: usize = 5;

/// `action`: as for [`plan`].
pub(super) async fn change(
    api: &Arc<Api>,
    caller: &Caller,
    id: &str,
    action: Drover,
    body: &Bytes,
) -> Result<Nodes, ProblemResponse> {
    let command = api.read(|state| plan(state, id, action, body, clock::now()))?;
    api.propose(caller, command).await?;
    views::nodes(api, &[("search".to_owned(), id.to_owned())])
}

/// The command for a request. `action`: the route that cordons, drains or resumes.
pub(super) fn plan(
    state: &ClusterState,
    id: &str,
    action: Drover,
    body: &[u8],
    now: Timestamp,
) -> Result<Command, ProblemResponse> {
    let agent = find(state, id)?;
    let drain = match action {
        Drover::DrainNode => Some(Drain { since: now, deadline: now + read_deadline(body)? }),
        _ => None,
    };
    let cordon = (action != Drover::ResumeNode).then(|| Box::new(Cordon { since: now, drain }));
    Ok(Command::CordonAgent { agent: agent.info.id.clone(), cordon, at: now })
}

fn read_deadline(body: &[u8]) -> Result<Millis, ProblemResponse> {
    let request: DrainRequest = if body.is_empty() { DrainRequest::default() } else { parse(body)? };
    let Some(text) = request.deadline else { return Ok(DEADLINE_DEFAULT) };
    time_span::parse(&text).filter(|deadline| *deadline <= DEADLINE_MAX).ok_or_else(|| {
        let message = "must be a span of time such as 30min or 0s, of 30 days at most".to_owned();
        ProblemResponse::invalid(vec![ValidationError { path: "/deadline".into(), message }])
    })
}

pub(super) fn find<'a>(state: &'a ClusterState, id: &str) -> Result<&'a Agent, ProblemResponse> {
    let unknown = || ProblemResponse::not_found(format!("node {id}")).remedy("drover nodes list -o wide   # with their ids");
    state.agents.get(id).ok_or_else(unknown)
}

/// `GET /nodes/{id}/drain`: what leaves the node. The values of the parameter `with` are the ids of nodes that are drained at the same time.
pub(crate) fn preview(
    state: &ClusterState,
    id: &str,
    parameters: &[(String, String)],
    now: Timestamp,
) -> Result<DrainPreview, ProblemResponse> {
    let agent = &find(state, id)?.info;
    let with = parameters.iter().filter(|(name, _)| name == "with").map(|(_, id)| find(state, id));
    let with: Vec<&Agent> = with.collect::<Result<_, _>>()?;
    let agents: BTreeSet<&AgentId> = with.into_iter().map(|other| &other.info.id).chain([&agent.id]).collect();
    // The rest asks what the leader would do if the nodes were drained now.
    let mut drained = state.clone();
    for agent in &agents {
        let cordon = Some(Box::new(Cordon { since: now, drain: Some(Drain { since: now, deadline: now }) }));
        let _known = drained.apply(&Command::CordonAgent { agent: (*agent).clone(), cordon, at: now });
    }

    let to_move: Vec<&Task> =
        agents.iter().flat_map(|agent| drained.tasks_of_agent(agent)).filter(|task| task.kill.is_none()).collect_vec();
    let mut here: BTreeMap<&AppId, u32> = BTreeMap::new();
    let mut all: BTreeMap<AppId, u32> = BTreeMap::new();
    let (mut jobs, mut every_node, mut framework_tasks) = (BTreeSet::new(), Vec::new(), 0);
    for task in to_move {
        let is_here = task.agent == agent.id;
        match &task.spec.workload {
            Workload::App { .. } if task.spec.options.one_off.is_some() => {}
            Workload::App { app, .. } if state.is_on_every_node(task) => every_node.extend(is_here.then(|| app.to_string())),
            Workload::App { app, .. } => {
                *all.entry(app.clone()).or_default() += 1;
                if is_here {
                    *here.entry(app).or_default() += 1;
                }
            }
            Workload::Run { job, .. } if is_here => _ = jobs.insert(job.to_string()),
            Workload::Framework { .. } => framework_tasks += u32::from(is_here),
            Workload::Run { .. } => {}
        }
    }
    // Some replacements may run already.
    all.iter_mut().for_each(|(app, count)| *count = missing_after(&drained, app).min(*count));
    let fitting = for_drain(&drained, &all, now);
    let app_on = |(app, instances): (&AppId, u32)| {
        let immovable = all[app].saturating_sub(fitting.get(app).copied().unwrap_or_default());
        let (up, minimum) = instances_up(state, app, now);
        DrainedApp {
            app: app.to_string(),
            instances,
            immovable: immovable.min(instances),
            because: None,
            remaining: up.saturating_sub(immovable),
            minimum,
            data: state
                .apps
                .get(app)
                .map(|record| WrittenPaths::of_app(&record.app).to_string())
                .filter(|paths| !paths.is_empty()),
            warning: None,
        }
    };
    let mut apps: Vec<DrainedApp> = here.into_iter().map(app_on).collect_vec();
    apps.sort_by_key(|app| Reverse((app.immovable > 0, app.data.is_some())));
    let more_apps = u32::try_from(apps.len().saturating_sub(APPS_MAX)).unwrap_or(u32::MAX);
    apps.truncate(APPS_MAX);
    for app in apps.iter_mut().filter(|app| app.immovable > 0).take(REASONS_MAX) {
        app.because = Some(why_immovable(&drained, &app.app));
    }
    for app in &mut apps {
        // The others are replaced before they stop.
        let stopped = state.apps.get(app.app.as_str()).filter(|record| app.immovable > 0 || record.app.stops_first());
        app.warning = stopped.and_then(|record| interrupted_dependents(state, &record.app.id));
    }
    let writers = state.apps.values().map(|record| &record.app).filter(|app| !WrittenPaths::of_app(app).is_empty());
    let has_instance = |app: &AppId| state.instances_of_app(app).any(|instance| *instance.agent() == agent.id);
    let data_of =
        writers.filter(|app| has_instance(&app.id) || with_data(state, app).iter().any(|node| node.info.id == agent.id));
    Ok(DrainPreview {
        api_version: ApiVersion,
        node: agent.host.clone(),
        apps,
        more_apps,
        every_node: every_node.into_iter().take(APPS_MAX).collect_vec(),
        jobs: jobs.into_iter().collect_vec(),
        framework_tasks,
        waits_for: state
            .is_draining(&agent.id)
            .then(|| waits_for(state, &agent.id, now))
            .flatten()
            .map(|wait| wait.to_string()),
        data_of: data_of.take(APPS_MAX).map(|app| app.id.to_string()).collect_vec(),
    })
}

/// How many instances of an app are missing if those on draining agents are not counted.
fn missing_after(drained: &ClusterState, app: &AppId) -> u32 {
    let Some(record) = drained.apps.get(app) else { return 0 };
    let stays = |instance: &Instance<'_>| instance.is_active() && drained.drain_of(instance.task()).is_none();
    let staying = drained.instances_of_app(app).filter(stays).count();
    record.wanted().saturating_sub(u32::try_from(staying).unwrap_or(u32::MAX))
}

/// How many instances of an app are up, at most as many as it should have, and how many have to stay up.
fn instances_up(state: &ClusterState, app: &AppId, now: Timestamp) -> (u32, u32) {
    let Some(record) = state.apps.get(app) else { return (0, 0) };
    let settling = Settling::of(state, &record.app);
    let up = state.instances_of_app(app).filter(|&instance| settling.is_up(instance, now)).count();
    let minimum = ReplacementLimits::of(&record.app).min_healthy;
    let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    (count(up).min(record.wanted()), count(minimum))
}

/// Why an instance of an app fits on no other node.
fn why_immovable(drained: &ClusterState, app: &str) -> String {
    let Some(record) = drained.apps.get(app) else { return String::new() };
    if !record.app.options.volumes.is_empty() {
        return "it stays with its volumes".to_owned();
    }
    if record.app.is_exclusive() {
        let then = match drained.has(Feature::DataNodes) {
            true => "so it waits for the node".to_owned(),
            false => format!(
                "but before cluster version {} it then starts on another node, without the data",
                Feature::DataNodes.version()
            ),
        };
        return format!("its data is in {}, {then}", WrittenPaths::of_app(&record.app));
    }
    let others = placement_preview::for_app(drained, &record.app, false);
    let others = others.into_iter().filter(|(agent, _)| agent.cordon.is_none());
    let reasons = others.map(|(agent, reasons)| (agent.info.id.clone(), reasons)).collect::<BTreeMap<_, _>>();
    if reasons.is_empty() {
        return "there is no other node that is not cordoned".to_owned();
    }
    match views::ClosestMatch::new(drained, &reasons) {
        Some(closest) if reasons.values().all(|reasons| !reasons.is_empty()) => closest.summary(),
        _ => "other instances need what is free, or the quotas of roles do not allow another one".to_owned(),
    }
}
