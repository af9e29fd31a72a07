//! Apps: reading, creating, changing, restarting and removing them.

use super::context::{HandlerResult, RequestContext};
use super::plan::plan_change;
use super::request::{ParsedRequest, unknown_app};
use super::response::{DEPLOYMENT_ID, deployment_started, ok};
use crate::http::decision::Decision;
use crate::http::preconditions::etag;
use crate::http::response::ApiResponse;
use drover_api::v2::app::App;
use drover_api::v2::definition::AppUpdate;
use drover_api::v2::embed::Embed;
use drover_api::v2::envelope::{Apps, AppsBelow, OneApp, Versions};
use drover_api::v2::group::apps_below;
use drover_api::v2::selector::Selector;
use drover_api::v2::{Error, ValidationErrors};
use drover_core::decide::change::{Edit, Plan, Request};
use drover_core::model::apps::app;
use drover_core::model::ids::{AppId, GroupId, TaskId};
use drover_core::model::tasks::task::Program;
use drover_core::model::time::Timestamp;
use drover_core::state::AppRecord;
use hyper::StatusCode;
use hyper::header::{ETAG, LOCATION};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn list(request: &ParsedRequest, context: &RequestContext<'_>) -> HandlerResult {
    let selector = match request.value("label").map(Selector::parse).transpose() {
        Ok(selector) => selector,
        Err(error) => {
            let mut faults = ValidationErrors::default();
            faults.push("/label", error.to_string());
            return Err(Error::Invalid(faults));
        }
    };
    let lowercase = |name: &str| request.value(name).map(str::to_lowercase);
    let (cmd, id) = (lowercase("cmd"), lowercase("id"));
    let embed = request.embed(Embed::list());
    let is_selected = |app: &app::App| {
        (app.pod.is_none() || embed.pods || embed.settling)
            && id.as_ref().is_none_or(|part| app.id.as_str().contains(part))
            && cmd
                .as_ref()
                .is_none_or(|part| matches!(&app.program, Program::Shell(line) if line.to_lowercase().contains(part)))
            && selector.as_ref().is_none_or(|selector| selector.matches(&app.labels))
    };
    let apps = context.state.apps.values().filter(|record| is_selected(&record.app));
    let apps: Vec<App<'_>> = apps.map(|record| App::of(context.state, record, &embed, context.now)).collect_vec();
    ok(&Apps { apps }).into()
}

pub(super) fn show(request: &ParsedRequest, context: &RequestContext<'_>, id: &AppId) -> HandlerResult {
    let record = find_app(context, id)?;
    let embed = request.embed(Embed::one());
    let response = ok(&OneApp { app: App::of(context.state, record, &embed, context.now) });
    response.with_header(ETAG, &etag(record.app.version)).into()
}

pub(super) fn list_below(request: &ParsedRequest, context: &RequestContext<'_>, group: &GroupId) -> HandlerResult {
    let embed = request.embed(Embed::list());
    let apps = apps_below(context.state, group);
    let apps: Vec<App<'_>> = apps.map(|(_, record)| App::of(context.state, record, &embed, context.now)).collect_vec();
    if apps.is_empty() {
        return Err(Error::NotFound(format!("Group '{group}' does not exist")));
    }
    ok(&AppsBelow { apps }).into()
}

/// The versions of an app, newest first.
pub(super) fn versions(context: &RequestContext<'_>, id: &AppId) -> HandlerResult {
    let record = find_app(context, id)?;
    let versions = || record.versions.keys().rev();
    let has_proven = versions().any(|version| record.is_proven(*version));
    let unproven =
        versions().filter(|version| has_proven && !record.is_proven(**version)).map(Timestamp::to_string).collect_vec();
    ok(&Versions { versions: versions().map(Timestamp::to_string).collect_vec(), unproven }).into()
}

pub(super) fn show_version(request: &ParsedRequest, context: &RequestContext<'_>, id: &AppId, version: &str) -> HandlerResult {
    let record = find_app(context, id)?;
    let Some(version) = Timestamp::parse(version) else {
        let mut faults = ValidationErrors::default();
        faults.push("/version", format!("must be a version of this app, such as 2024-01-01T10:00:00.000Z; '{version}' is not"));
        return Err(Error::Invalid(faults));
    };
    let app = record.versions.get(&version).ok_or_else(|| unknown_version(id, version))?;
    ApiResponse::json(StatusCode::OK, &App::definition(app, &request.embed(Embed::default()))).into()
}

pub(super) fn create(request: &ParsedRequest, context: &RequestContext<'_>) -> HandlerResult {
    let AppUpdate::Definition(app) = context.updates.one()? else { unreachable!("POST is read as a full definition") };
    let id = app.id.clone();
    request.check_version(&id, current(context, &id))?;
    if context.state.apps.contains_key(&id) {
        return Err(Error::Exists(format!("An app with id [{id}] already exists.")));
    }
    let plan = plan(request, context, one_edit(id.clone(), Edit::Put(app)), &|_| String::new())?;
    let app = plan.app(&id).expect("a new app is a change");
    let response = ApiResponse::json(StatusCode::CREATED, &App::accepted(app, &plan.deployment.id))
        .with_header(DEPLOYMENT_ID, plan.awaited_deployment().as_str())
        .with_header(LOCATION, id.as_str());
    Ok(propose(context, &plan, response.with_warnings(&context.updates.ignored)))
}

pub(super) fn put(request: &ParsedRequest, context: &RequestContext<'_>, id: &AppId) -> HandlerResult {
    let edits = one_edit(id.clone(), edit(context, context.updates.one()?)?);
    let plan = plan(request, context, edits, &|_| String::new())?;
    let response = match context.state.apps.contains_key(id) {
        true => deployment_started(StatusCode::OK, &plan),
        false => deployment_started(StatusCode::CREATED, &plan).with_header(LOCATION, id.as_str()),
    };
    Ok(propose(context, &plan, response.with_warnings(&context.updates.ignored)))
}

pub(super) fn patch(request: &ParsedRequest, context: &RequestContext<'_>, id: &AppId) -> HandlerResult {
    find_app(context, id)?;
    let edits = one_edit(id.clone(), edit(context, context.updates.one()?)?);
    let plan = plan(request, context, edits, &|_| String::new())?;
    Ok(propose(context, &plan, deployment_started(StatusCode::OK, &plan).with_warnings(&context.updates.ignored)))
}

/// Changes a list of apps in one deployment. With `may_create` (`PUT`, not `PATCH`), creates those that do not exist.
pub(super) fn change_many(request: &ParsedRequest, context: &RequestContext<'_>, may_create: bool) -> HandlerResult {
    let mut edits = BTreeMap::new();
    let mut paths = BTreeMap::new();
    for (index, update) in context.updates.all()?.into_iter().enumerate() {
        if !may_create {
            find_app(context, update.app())?;
        }
        paths.insert(update.app().clone(), format!("/({index})"));
        edits.insert(update.app().clone(), edit(context, update)?);
    }
    let plan = plan(request, context, edits, &|id| paths.get(id).cloned().unwrap_or_default())?;
    Ok(propose(context, &plan, deployment_started(StatusCode::OK, &plan).with_warnings(&context.updates.ignored)))
}

pub(super) fn restart(request: &ParsedRequest, context: &RequestContext<'_>, id: AppId) -> HandlerResult {
    let plan = plan(request, context, one_edit(id, Edit::Restart), &|_| String::new())?;
    Ok(propose(context, &plan, deployment_started(StatusCode::OK, &plan)))
}

/// Removes an app. Unlike other changes, this cancels conflicting deployments unless the client sends `force=false`.
pub(super) fn remove(request: &ParsedRequest, context: &RequestContext<'_>, id: AppId) -> HandlerResult {
    request.check_version(&id, current(context, &id))?;
    let change = change_request(request, context, one_edit(id, Edit::Remove));
    plan_and_propose(context, Request { force: request.flag("force", true), ..change })
}

/// Rejects a definition whose id is invalid, with all other errors in it.
pub(super) fn reject_id(context: &RequestContext<'_>, error: String) -> HandlerResult {
    let mut faults = match context.updates.one() {
        Err(Error::Invalid(faults)) => faults,
        Err(other) => return Err(other),
        Ok(_) => ValidationErrors::default(),
    };
    faults.push("/id", error);
    Err(Error::Invalid(faults))
}

/// Removes the given number of instances of each app, `kill_first` first.
pub(super) fn scale_down(
    request: &ParsedRequest,
    context: &RequestContext<'_>,
    counts: &BTreeMap<AppId, u32>,
    kill_first: BTreeSet<TaskId>,
) -> HandlerResult {
    if let Some(id) = counts.keys().find(|id| current(context, id).is_some_and(|app| app.every_node)) {
        return Err(Error::BadRequest(format!(
            "App '{id}' has everyNode, so it cannot be scaled: leave out scale, or change its constraints."
        )));
    }
    let smaller = |(id, count): (&AppId, &u32)| {
        let app = current(context, id)?;
        let smaller = app::App { instances: app.instances.saturating_sub(*count), ..app.clone() };
        Some((id.clone(), Edit::Put(Box::new(smaller))))
    };
    let edits: BTreeMap<AppId, Edit> = counts.iter().filter_map(smaller).collect();
    for id in edits.keys() {
        request.check_version(id, current(context, id))?;
    }
    plan_and_propose(context, Request { kill_first, ..change_request(request, context, edits) })
}

/// Checks the preconditions of each app and plans the change. `path_of` returns the path of an app in the request's document, for errors.
fn plan(
    request: &ParsedRequest,
    context: &RequestContext<'_>,
    edits: BTreeMap<AppId, Edit>,
    path_of: &dyn Fn(&AppId) -> String,
) -> Result<Plan, Error> {
    let mut errors = ValidationErrors::default();
    for (id, edit) in &edits {
        request.check_version(id, current(context, id))?;
        if let Edit::Put(app) = edit {
            context.updates.contents.check_app(app, context.state, &path_of(id), &mut errors);
        }
    }
    if !errors.is_empty() {
        return Err(Error::Invalid(errors));
    }
    plan_change(context.state, context.limits, change_request(request, context, edits), path_of)
}

/// Checks the preconditions of an app and plans its change.
pub(super) fn plan_one(request: &ParsedRequest, context: &RequestContext<'_>, id: AppId, edit: Edit) -> Result<Plan, Error> {
    plan(request, context, one_edit(id, edit), &|_| String::new())
}

fn one_edit(id: AppId, edit: Edit) -> BTreeMap<AppId, Edit> {
    [(id, edit)].into_iter().collect()
}

fn change_request(request: &ParsedRequest, context: &RequestContext<'_>, edits: BTreeMap<AppId, Edit>) -> Request {
    let (deployment, now) = (context.new_id.clone(), context.now);
    Request { edits, force: request.flag("force", false), kill_first: BTreeSet::new(), deployment, now }
}

fn plan_and_propose(context: &RequestContext<'_>, change: Request) -> HandlerResult {
    let plan = plan_change(context.state, context.limits, change, &|_| String::new())?;
    Ok(propose(context, &plan, deployment_started(StatusCode::OK, &plan)))
}

pub(super) fn propose(context: &RequestContext<'_>, plan: &Plan, response: ApiResponse) -> Decision<ApiResponse> {
    Decision::Propose { commands: vec![context.updates.contents.add_to(plan.command(), context.state)], response }
}

fn edit(context: &RequestContext<'_>, update: AppUpdate) -> Result<Edit, Error> {
    match update {
        AppUpdate::Definition(app) => Ok(Edit::Put(app)),
        AppUpdate::Version(id, version) => {
            let app = find_app(context, &id)?.versions.get(&version);
            app.map(|app| Edit::Put(Box::new(app.clone()))).ok_or_else(|| unknown_version(&id, version))
        }
    }
}

pub(super) fn find_app<'a>(context: &RequestContext<'a>, id: &AppId) -> Result<&'a AppRecord, Error> {
    context.state.apps.get(id).ok_or_else(|| unknown_app(id.as_str()))
}

fn current<'a>(context: &RequestContext<'a>, id: &AppId) -> Option<&'a app::App> {
    context.state.apps.get(id).map(|record| &record.app)
}

fn unknown_version(id: &AppId, version: Timestamp) -> Error {
    Error::NotFound(format!("App '{id}' does not exist in version {version}"))
}
