//! `GET /apps` and `GET /apps/ID`: one app has its instances and its deployment, too.

use super::app_states::{AppRow, AppStates};
use super::routing_errors::{blocked_warning, routing_errors, with_routes};
use super::{progress, tasks, volume_warnings, warnings};
use crate::clock;
use crate::http::api::Api;
use crate::http::listing::ListQuery;
use crate::http::problem::ProblemResponse;
use drover_api::drover::{ApiVersion, AppDetail, AppItem, Apps, DeployProgress, End, ValidationError};
use drover_core::decide::entrances::Entrances;
use drover_core::leader::edges::Edges;
use drover_core::model::ids::{AppId, GroupId};
use drover_core::model::tasks::task::Task;
use drover_core::model::time::Timestamp;
use drover_core::state::{AppRecord, ClusterState};
use itertools::Itertools;
use std::collections::BTreeSet;

/// Maximum number of instances in the response for one app.
const TASKS_MAX: usize = 100;

pub(crate) fn apps(api: &Api, parameters: &[(String, String)], has_progress: bool) -> Result<Apps, ProblemResponse> {
    let query = ListQuery::read::<AppRow<'_>>(parameters)?;
    let group = parameters.iter().find(|(name, _)| name == "group").map(|(_, path)| GroupId::parse(path)).transpose();
    let group = group.map_err(|error| {
        ProblemResponse::invalid(vec![ValidationError { path: "/query/group".to_owned(), message: error.to_string() }])
    })?;
    let named = parameters.iter().filter(|(name, _)| name == "app").map(|(_, id)| AppId::parse(id));
    let named = named.collect::<Result<BTreeSet<_>, _>>().map_err(|error| {
        ProblemResponse::invalid(vec![ValidationError { path: "/query/app".to_owned(), message: error.to_string() }])
    })?;
    let queue = api.launch_queue.borrow().clone();
    let usage = api.agents.usage();
    let edges = api.agents.edges();
    Ok(api.read(|state| {
        let progress = progress_reader(state, &edges, has_progress);
        let states = AppStates::new(state, &queue, clock::now());
        let mut rows = match named.is_empty() {
            true => states.all(&mut api.task_index.lock()),
            false => named.iter().filter_map(|id| state.apps.get(id)).map(|record| states.one(record)).collect_vec(),
        };
        rows.retain(|row| group.as_ref().is_none_or(|group| group.contains(&row.record.app.id)));
        let (selected, counts) = query.select(rows);
        let item = |row: &AppRow<'_>| {
            let usage = usage.of_tasks(state.tasks_of_app(&row.record.app.id));
            AppItem { usage, progress: progress(row.record, states.now), ..states.to_api(row) }
        };
        Apps { api_version: ApiVersion, apps: selected.iter().map(item).collect_vec(), counts }
    }))
}

/// Gives the progress of apps if it `is_wanted`. The entrances of the leader's last decision may be older than the reports of the `edges`.
fn progress_reader(
    state: &ClusterState,
    edges: &Edges,
    is_wanted: bool,
) -> impl Fn(&AppRecord, Timestamp) -> Option<Box<DeployProgress>> {
    let entrances = is_wanted.then(|| Entrances::new(state, state.agents.values(), |id| edges.report(id)));
    move |record, now| {
        let entrances = entrances.as_ref()?;
        Some(Box::new(with_routes(DeployProgress::of(state, record, now), state, (edges, entrances), &record.app)))
    }
}

pub(crate) fn app(api: &Api, path: &str, has_progress: bool) -> Result<AppDetail, ProblemResponse> {
    let missing = || ProblemResponse::not_found(format!("app {path}")).remedy("drover apps list");
    let id = AppId::parse(path).map_err(|_| missing())?;
    let queue = api.launch_queue.borrow().clone();
    let usage = api.agents.usage();
    let edges = api.agents.edges();
    let detail = api.read(|state| {
        let states = AppStates::new(state, &queue, clock::now());
        let row = states.one(state.apps.get(&id)?);
        let progress = progress_reader(state, &edges, has_progress)(row.record, states.now);
        let edges = edges.reports().map(|(edge, applied, _)| (edge, applied)).collect_vec();
        let routing_errors = routing_errors(state, &queue.entrances(state), &row.record.app, &edges);
        let blocked = states.blocked(row.record).map(|why| blocked_warning(&id, &why));
        let (instances, _) = ListQuery::worst(TASKS_MAX).select(state.tasks_of_app(&id).collect::<Vec<&Task>>());
        Some(AppDetail {
            api_version: ApiVersion,
            app: AppItem { usage: usage.of_tasks(state.tasks_of_app(&id)), progress, ..states.to_api(&row) },
            warnings: warnings::app_warning(&states, &row)
                .into_iter()
                .chain(blocked.or_else(|| warnings::routing_warning(&id, &routing_errors)))
                .chain(states.partly_closed(row.record))
                .chain(volume_warnings::forced_stop(row.record))
                .collect_vec(),
            rollout_status: drover_api::drover::RolloutStatus::of(row.record),
            ends: End::of_app(row.record).collect_vec(),
            one_offs: row.record.one_offs.iter().map(Into::into).collect_vec(),
            rollout: progress::rollout(&states, &row, api.config.limits.restart_pause),
            tasks: tasks::tasks_with_usage(state, instances, states.now, &usage),
        })
    });
    detail.ok_or_else(missing)
}
