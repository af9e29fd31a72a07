//! The handler of each route of Marathon's API.

use super::context::{HandlerResult, RequestContext};
use super::request::{ParsedRequest, group_id, unknown_app};
use super::response::{message, ok};
use super::{apps, deployments, groups, pods, tasks};
use crate::http::decision::Decision;
use crate::http::response::ApiResponse;
use drover_api::routes::Marathon;
use drover_api::v2::Error;
use drover_api::v2::info::Info;
use drover_api::v2::queue::{Queue, QueueEmbed};
use drover_core::model::ids::{AppId, GroupId, TaskId};
use drover_core::state::Command;
use hyper::StatusCode;
use hyper::header::ALLOW;
use serde_json::json;

/// Decides about a request that the rule of its route allows.
pub(super) fn decide(request: &ParsedRequest, context: &RequestContext<'_>) -> HandlerResult {
    let [id, second] = &request.path;
    // No app has an invalid id.
    let app = || AppId::parse(id).map_err(|_| unknown_app(id));
    // `/a/versions/b` can be an app or a version of `/a`. If the app exists, it is the app.
    let app_with = |word: &str| context.state.apps.get(format!("/{id}/{word}/{second}").as_str()).map(|record| &record.app.id);
    match request.route {
        Marathon::GetApps => apps::list(request, context),
        Marathon::CreateApp => apps::create(request, context),
        Marathon::PutApps => apps::change_many(request, context, true),
        Marathon::PatchApps => apps::change_many(request, context, false),
        Marathon::GetAppsBelow => apps::list_below(request, context, &group_id(id)?),
        Marathon::GetTasksBelow => tasks::list_below(request, context, &group_id(id)?),
        Marathon::NotOnBelow => group_id(id).and_then(|_| method_not_allowed("GET")),
        Marathon::RestartApp => apps::restart(request, context, app()?),
        Marathon::NotReadRestart | Marathon::NotOnRestart => app().and_then(|_| method_not_allowed("POST")),
        Marathon::GetAppTasks => tasks::list(request, context, &app()?),
        Marathon::KillAppTasks => tasks::kill_of_app(request, context, &app()?),
        Marathon::NotOnTasks => app().and_then(|_| method_not_allowed("GET, DELETE")),
        Marathon::GetVersions => apps::versions(context, &app()?),
        Marathon::NotOnVersions => app().and_then(|_| method_not_allowed("GET")),
        Marathon::KillTask => match app_with("tasks") {
            Some(app) => apps::remove(request, context, app.clone()),
            None => tasks::kill_one(request, context, &app()?, &TaskId::new(second.as_str())),
        },
        Marathon::GetVersion => match app_with("versions") {
            Some(app) => apps::show(request, context, app),
            None => apps::show_version(request, context, &app()?, second),
        },
        Marathon::GetApp => apps::show(request, context, &app()?),
        Marathon::PutApp => match AppId::parse(id) {
            Ok(id) => apps::put(request, context, &id),
            Err(error) => apps::reject_id(context, error.0),
        },
        Marathon::PatchApp => apps::patch(request, context, &app()?),
        Marathon::DeleteApp => apps::remove(request, context, app()?),
        Marathon::NotOnApp => app().and_then(|_| method_not_allowed("GET, PUT, PATCH, DELETE")),
        Marathon::GetTasks => tasks::list_all(request, context),
        Marathon::KillTasks => tasks::kill_listed(request, context),
        Marathon::GetDeployments => deployments::list(context),
        Marathon::GetDeployment => deployments::show(context, id),
        Marathon::CancelDeployment => deployments::cancel(request, context, id),
        Marathon::GetQueue => queue(request, context),
        Marathon::ResetDelay => reset_delay(context, id),
        Marathon::NotInQueue => Err(Error::NotFound("URI not found".into())),
        Marathon::GetGroupApps => groups::apps(request, context, &group_id(id)?),
        Marathon::GetGroupVersions => groups::versions(context, &group_id(id)?),
        Marathon::GetGroupVersion => groups::show(request, context, &group_id(id)?, Some(second)),
        Marathon::GetGroup => groups::show(request, context, &group_id(id)?, None),
        Marathon::CreateGroup => groups::write(request, context, &group_id(id)?, true),
        Marathon::PutGroup => groups::write(request, context, &group_id(id)?, false),
        Marathon::RestoreGroup => groups::restore(request, context, &group_id(id)?, second),
        // `.` and `shop/..` are the root, too.
        Marathon::DeleteGroup if group_id(id)? != GroupId::root() => groups::remove(request, context, &group_id(id)?),
        Marathon::DeleteGroup => {
            Err(Error::MethodNotAllowed("The root group cannot be deleted: delete the groups in it.".into()))
        }
        Marathon::NotOnGroup => method_not_allowed("GET, POST, PUT, DELETE"),
        Marathon::GetPods => pods::list(context),
        Marathon::CreatePod => pods::put(request, context, false),
        Marathon::GetPodStatuses => pods::statuses(context),
        Marathon::GetPodStatus => pods::status(context, id),
        Marathon::GetPodVersions => pods::versions(context, id),
        Marathon::GetPodVersion => pods::show_version(context, id, second),
        Marathon::KillPodInstances => pods::kill_listed(request, context, id),
        Marathon::KillPodInstance => pods::kill_one(request, context, id, second),
        Marathon::GetPod => pods::show(context, id),
        Marathon::PutPod => pods::put(request, context, true),
        Marathon::DeletePod => pods::remove(request, context, id),
        Marathon::GetInfo => info(context),
        Marathon::GetPlugins => ok(&json!({ "plugins": [] })).into(),
        Marathon::DeleteLeader if request.value("backup").or(request.value("restore")).is_some() => {
            Err(Error::BadRequest("backup and restore are not supported here: use `drover cluster snapshot save`.".into()))
        }
        // `handle` has the effect.
        Marathon::DeleteLeader => message(StatusCode::OK, "Leadership abdicated").into(),
        Marathon::GetLeader => match &context.server.leader {
            Some(leader) => ok(&json!({ "leader": leader })).into(),
            None => Err(Error::NotFound("There is no leader".into())),
        },
    }
}

fn method_not_allowed(allowed: &str) -> HandlerResult {
    let text = format!("Method not allowed here; these are: {allowed}");
    message(StatusCode::METHOD_NOT_ALLOWED, &text).with_header(ALLOW, allowed).into()
}

fn queue(request: &ParsedRequest, context: &RequestContext<'_>) -> HandlerResult {
    let embed = QueueEmbed { last_unused_offers: request.values("embed").any(|value| value == "lastUnusedOffers") };
    ApiResponse::json(StatusCode::OK, &Queue::of(context.state, context.launch_queue, embed, context.now)).into()
}

fn reset_delay(context: &RequestContext<'_>, path: &str) -> HandlerResult {
    let unknown = || Error::NotFound(format!("Application /{} not found in tasks queue.", path.trim_start_matches('/')));
    let id = AppId::parse(path).map_err(|_| unknown())?;
    if context.launch_queue.instances_of(&id).next().is_none() || !context.state.apps.contains_key(&id) {
        return Err(unknown());
    }
    let commands = vec![Command::ResetFailures { app: id, at: context.now }];
    Ok(Decision::Propose { commands, response: ApiResponse::empty(StatusCode::NO_CONTENT) })
}

fn info(context: &RequestContext<'_>) -> HandlerResult {
    let server = context.server;
    let version = env!("CARGO_PKG_VERSION");
    let versions = context.state.bounds.app_versions;
    let info = Info::new(version, server.is_leader, server.leader.clone(), &server.host, server.port, versions);
    ApiResponse::json(StatusCode::OK, &info).into()
}
