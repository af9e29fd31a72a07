//! Pods: apps that were defined in the format of [`drover_api::v2::pod`]. They are planned, and their instances killed, like all apps.

use super::apps::{plan_one, propose};
use super::context::{HandlerResult, RequestContext};
use super::request::ParsedRequest;
use super::response::{DEPLOYMENT_ID, ok};
use super::tasks::kill_or_wipe;
use crate::http::preconditions::etag;
use crate::http::response::ApiResponse;
use drover_api::v2::definition::AppUpdate;
use drover_api::v2::pod::{self, instance_id, killed_instance, view};
use drover_api::v2::{Error, ValidationErrors};
use drover_core::decide::change::Edit;
use drover_core::model::ids::AppId;
use drover_core::model::tasks::task::Task;
use drover_core::model::time::Timestamp;
use drover_core::state::AppRecord;
use hyper::StatusCode;
use hyper::header::{ETAG, LOCATION};
use itertools::Itertools;
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) fn list(context: &RequestContext<'_>) -> HandlerResult {
    ok(&context.state.apps.values().filter_map(|record| view(&record.app)).collect_vec()).into()
}

pub(super) fn show(context: &RequestContext<'_>, path: &str) -> HandlerResult {
    let app = &find(context, path)?.app;
    ok(&view(app)).with_header(ETAG, &etag(app.version)).into()
}

pub(super) fn statuses(context: &RequestContext<'_>) -> HandlerResult {
    ok(&context.state.apps.values().filter_map(|record| pod::status(context.state, record)).collect_vec()).into()
}

pub(super) fn status(context: &RequestContext<'_>, path: &str) -> HandlerResult {
    ok(&pod::status(context.state, find(context, path)?)).into()
}

/// The versions of a pod, newest first.
pub(super) fn versions(context: &RequestContext<'_>, path: &str) -> HandlerResult {
    let versions = find(context, path)?.versions.values().rev().filter(|app| app.pod.is_some());
    ok(&versions.map(|app| app.version.to_string()).collect_vec()).into()
}

pub(super) fn show_version(context: &RequestContext<'_>, path: &str, version: &str) -> HandlerResult {
    let record = find(context, path)?;
    let pod = Timestamp::parse(version).and_then(|version| view(record.versions.get(&version)?));
    let unknown = || Error::NotFound(format!("Pod '{}' does not exist in version {version}", record.app.id));
    ok(&pod.ok_or_else(unknown)?).into()
}

/// Creates a pod. With `may_replace` (`PUT`, not `POST`), it may exist.
pub(super) fn put(request: &ParsedRequest, context: &RequestContext<'_>, may_replace: bool) -> HandlerResult {
    let AppUpdate::Definition(app) = context.updates.one()? else { unreachable!("a pod is read as a full definition") };
    let id = app.id.clone();
    match context.state.apps.get(&id).map(|record| record.app.pod.is_some()) {
        Some(false) => return Err(Error::Exists(format!("An app with id [{id}] already exists."))),
        Some(true) if !may_replace => return Err(Error::Exists(format!("A pod with id [{id}] already exists."))),
        _ => {}
    }
    let at_pod = |error| context.updates.origins.locate(error);
    let plan = plan_one(request, context, id.clone(), Edit::Put(app)).map_err(at_pod)?;
    let pod = plan.app(&id).or(context.state.apps.get(&id).map(|record| &record.app)).and_then(view);
    let response = match may_replace {
        true => ok(&pod),
        false => ApiResponse::json(StatusCode::CREATED, &pod).with_header(LOCATION, id.as_str()),
    };
    let response = response.with_header(DEPLOYMENT_ID, plan.awaited_deployment().as_str());
    Ok(propose(context, &plan, response.with_warnings(&context.updates.ignored)))
}

pub(super) fn remove(request: &ParsedRequest, context: &RequestContext<'_>, path: &str) -> HandlerResult {
    let plan = plan_one(request, context, find(context, path)?.app.id.clone(), Edit::Remove)?;
    let deployment = plan.awaited_deployment().as_str();
    let response = ApiResponse::empty(StatusCode::ACCEPTED).with_header(DEPLOYMENT_ID, deployment);
    Ok(propose(context, &plan, response.with_header(LOCATION, deployment)))
}

pub(super) fn kill_one(request: &ParsedRequest, context: &RequestContext<'_>, path: &str, id: &str) -> HandlerResult {
    let record = find(context, path)?;
    let tasks = instances(context, record, &[id].into());
    let task = tasks.first().ok_or_else(|| Error::NotFound(format!("Instance '{id}' does not exist")))?;
    kill_or_wipe(request, context, &tasks, ok(&killed_instance(&record.app, task)))
}

/// The body is a list of ids. Ignores duplicates and instances that do not exist.
pub(super) fn kill_listed(request: &ParsedRequest, context: &RequestContext<'_>, path: &str) -> HandlerResult {
    let record = find(context, path)?;
    let Some(ids) = request.document()?.as_array().and_then(|ids| ids.iter().map(Value::as_str).collect()) else {
        let mut errors = ValidationErrors::default();
        errors.push("", "must be a list of instance ids");
        return Err(Error::WrongType(errors));
    };
    let tasks = instances(context, record, &ids);
    let killed = tasks.iter().map(|task| killed_instance(&record.app, task)).collect_vec();
    kill_or_wipe(request, context, &tasks, ok(&killed))
}

fn instances<'a>(context: &RequestContext<'a>, record: &'a AppRecord, ids: &BTreeSet<&str>) -> Vec<&'a Task> {
    let tasks = context.state.instances_of_app(&record.app.id).map(|instance| instance.task());
    tasks.filter(|task| ids.contains(instance_id(task).as_str())).collect_vec()
}

fn find<'a>(context: &RequestContext<'a>, path: &str) -> Result<&'a AppRecord, Error> {
    let record = AppId::parse(path).ok().and_then(|id| context.state.apps.get(&id));
    let unknown = || Error::NotFound(format!("Pod '/{}' does not exist", path.trim_start_matches('/')));
    record.filter(|record| record.app.pod.is_some()).ok_or_else(unknown)
}
