//! Tasks: reading and killing them. A killed task is replaced immediately, without back-off, unless the client sends `scale=true`.

use super::apps::{find_app, scale_down};
use super::context::{HandlerResult, RequestContext};
use super::request::ParsedRequest;
use super::response::ok;
use crate::http::decision::Decision;
use crate::http::response::ApiResponse;
use drover_api::v2::envelope::{OneTask, Tasks};
use drover_api::v2::group::apps_below;
use drover_api::v2::task::{self, app_and_version};
use drover_api::v2::{Error, ValidationErrors};
use drover_core::model::apps::app::App;
use drover_core::model::ids::{AppId, GroupId, TaskId};
use drover_core::model::tasks::task::{Task, TaskState};
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::state::Command;
use hyper::StatusCode;
use itertools::Itertools;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn list_all(request: &ParsedRequest, context: &RequestContext<'_>) -> HandlerResult {
    if request.wants_text {
        return text(context, context.state.apps.values().map(|record| &record.app));
    }
    let states: Vec<&str> = request.values("status").chain(request.values("status[]")).collect_vec();
    let is_selected = |task: &&Task| {
        let state = match task.visible_state() {
            TaskState::Staging | TaskState::Starting => "staging",
            TaskState::Running => "running",
            _ => "",
        };
        states.is_empty() || states.iter().any(|wanted| wanted.eq_ignore_ascii_case(state))
    };
    tasks(context, context.state.tasks.values().filter(is_selected))
}

pub(super) fn list(request: &ParsedRequest, context: &RequestContext<'_>, id: &AppId) -> HandlerResult {
    let record = find_app(context, id)?;
    if request.wants_text {
        return text(context, std::iter::once(&record.app));
    }
    tasks(context, context.state.tasks_of_app(id))
}

pub(super) fn list_below(request: &ParsedRequest, context: &RequestContext<'_>, group: &GroupId) -> HandlerResult {
    let mut apps = apps_below(context.state, group).peekable();
    if apps.peek().is_none() {
        return Err(Error::NotFound(format!("Group '{group}' does not exist")));
    }
    if request.wants_text {
        return text(context, apps.map(|(_, record)| &record.app));
    }
    tasks(context, apps.flat_map(|(id, _)| context.state.tasks_of_app(id)))
}

pub(super) fn kill_of_app(request: &ParsedRequest, context: &RequestContext<'_>, id: &AppId) -> HandlerResult {
    find_app(context, id)?;
    let host = request.value("host").unwrap_or("*");
    let tasks = context
        .state
        .tasks_of_app(id)
        .filter(|task| host == "*" || task.host == host || task.reachable_address() == host)
        .collect_vec();
    kill(request, context, tasks, |tasks| ok(&Tasks { tasks }))
}

pub(super) fn kill_one(request: &ParsedRequest, context: &RequestContext<'_>, app: &AppId, id: &TaskId) -> HandlerResult {
    find_app(context, app)?;
    let task = context.state.tasks_of_app(app).find(|task| task.id == *id);
    let task = task.ok_or_else(|| Error::NotFound(format!("Task '{id}' does not exist")))?;
    kill(request, context, vec![task], |tasks| ok(&OneTask { task: tasks.into_iter().next() }))
}

/// `POST /v2/tasks/delete` with `{"ids": […]}`. Ignores duplicates and tasks that do not exist.
pub(super) fn kill_listed(request: &ParsedRequest, context: &RequestContext<'_>) -> HandlerResult {
    let mut faults = ValidationErrors::default();
    let ids = request.document()?.get("ids").and_then(Value::as_array);
    let Some(ids) = ids else {
        faults.push("/ids", "must be a list of task ids");
        return Err(Error::Invalid(faults));
    };
    let mut tasks = Vec::with_capacity(ids.len());
    let mut seen = BTreeSet::new();
    for (index, id) in ids.iter().enumerate() {
        let Some(id) = id.as_str() else {
            faults.push(&format!("/ids({index})"), "must be a string");
            continue;
        };
        if id.rsplit_once('.').is_none_or(|(app, unique)| app.is_empty() || unique.is_empty()) {
            return Err(Error::BadRequest(format!("'{id}' is no id of an app's task")));
        }
        if seen.insert(id) {
            tasks.extend(context.state.tasks.get(id).filter(|task| app_and_version(task).is_some()));
        }
    }
    faults.check()?;
    kill(request, context, tasks, |tasks| ok(&Tasks { tasks }))
}

fn kill<'a>(
    request: &ParsedRequest,
    context: &RequestContext<'a>,
    tasks: Vec<&'a Task>,
    to_response: impl FnOnce(Vec<task::Task<'a>>) -> ApiResponse,
) -> HandlerResult {
    let scale = request.flag("scale", false);
    let wipe = request.flag("wipe", false);
    if scale && wipe {
        return Err(Error::BadRequest("You cannot use scale and wipe at the same time.".into()));
    }
    if scale {
        // A deployment in progress already removes the tasks that a client has selected for it, even if it has not killed them yet.
        let is_selected = |task: &Task, app: &AppId| {
            context.state.deployments_of(app).any(|deployment| deployment.kill_first.contains(&task.id))
        };
        let mut counts: BTreeMap<AppId, u32> = BTreeMap::new();
        let mut kill_first = BTreeSet::new();
        for task in tasks.iter().filter(|task| task.kill.is_none()) {
            let Some((app, _)) = app_and_version(task).filter(|(app, _)| !is_selected(task, app)) else { continue };
            *counts.entry(app.clone()).or_default() += 1;
            kill_first.insert(task.id.clone());
        }
        check_highest(context, &tasks, &counts)?;
        // With `force` the new deployment replaces them, and has to remove their tasks as well.
        kill_first.extend(
            counts.keys().flat_map(|app| context.state.deployments_of(app)).flat_map(|it| it.kill_first.iter().cloned()),
        );
        return scale_down(request, context, &counts, kill_first);
    }
    let response = to_response(tasks.iter().filter_map(|task| task::Task::of(context.state, task)).collect_vec());
    kill_or_wipe(request, context, &tasks, response)
}

/// Kills tasks, which are then replaced. With `wipe`, their volumes are deleted.
pub(super) fn kill_or_wipe(
    request: &ParsedRequest,
    context: &RequestContext<'_>,
    tasks: &[&Task],
    response: ApiResponse,
) -> HandlerResult {
    let wipe = request.flag("wipe", false);
    let kill = |task: &&Task| Command::KillTask { task: task.id.clone(), why: "requested by a client".into(), at: context.now };
    let own = tasks
        .iter()
        .filter(|_| wipe)
        .flat_map(|task| &task.spec.options.volumes)
        .filter(|mount| mount.is_own() && !mount.is_shared);
    let wiped = own.filter_map(|mount| mount.id()).filter(|id| context.state.volumes.contains_key(*id));
    let wipes =
        wiped.map(|id| Command::ChangeVolumes { change: Box::new(VolumeChange::Wipe { volume: id.clone() }), at: context.now });
    // Together, so that no replacement starts with only some of its volumes.
    let mut commands = context.state.atomic(wipes.collect_vec());
    commands.extend(tasks.iter().filter(|task| task.kill.is_none()).map(kill));
    Ok(if commands.is_empty() { Decision::Respond(response) } else { Decision::Propose { commands, response } })
}

/// An app with volumes keeps the instances with the lowest numbers, so scaling it down would stop other tasks than the selected ones.
fn check_highest(context: &RequestContext<'_>, tasks: &[&Task], counts: &BTreeMap<AppId, u32>) -> Result<(), Error> {
    let stays = |task: &&&Task| {
        let Some((id, _)) = app_and_version(task).filter(|_| task.kill.is_none()) else { return false };
        let left =
            context.state.apps.get(id).zip(counts.get(id)).map(|(record, count)| record.app.instances.saturating_sub(*count));
        task.spec.instance_number().zip(left).is_some_and(|(number, left)| number < left)
    };
    tasks.iter().find(stays).map_or(Ok(()), |task| {
        Err(Error::BadRequest(format!(
            "Task '{}' has volumes, and scaling down stops the instances with the highest numbers: select those, or leave out scale.",
            task.id
        )))
    })
}

fn tasks<'a>(context: &RequestContext<'a>, tasks: impl Iterator<Item = &'a Task>) -> HandlerResult {
    let tasks: Vec<task::Task<'_>> = tasks.filter_map(|task| task::Task::of(context.state, task)).collect_vec();
    ok(&Tasks { tasks }).into()
}

fn text<'a>(context: &RequestContext<'_>, apps: impl Iterator<Item = &'a App>) -> HandlerResult {
    ApiResponse::text(StatusCode::OK, task::text(context.state, apps)).into()
}
