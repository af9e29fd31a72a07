//! Groups: reading them with their versions, and changing everything in one of them in one deployment.

use super::context::{HandlerResult, RequestContext};
use super::plan::group_error;
use super::request::ParsedRequest;
use super::response::{deployment_started, ok};
use crate::http::decision::Decision;
use crate::http::preconditions::etag;
use crate::http::response::ApiResponse;
use drover_api::files::Given;
use drover_api::members::{Search, ignored};
use drover_api::secret::reveal;
use drover_api::v2::app::App;
use drover_api::v2::deployment::Step;
use drover_api::v2::embed::Embed;
use drover_api::v2::group::{Group, GroupResult, apps_below};
use drover_api::v2::group_definition::{GroupUpdate, read_group, unknown_group};
use drover_api::v2::{Error, Time, ValidationErrors};
use drover_core::decide::ways_back::warn_of_newer_data;
use drover_core::model::apps::deployment::{Action, ActionKind};
use drover_core::model::apps::group::Member;
use drover_core::model::ids::{AppId, GroupId};
use drover_core::model::time::Timestamp;
use drover_core::requests::access::{self, Object, Verb};
use drover_core::requests::group_change::{self, GroupEdit, Plan};
use hyper::StatusCode;
use hyper::header::{ETAG, LOCATION};
use itertools::Itertools;
use std::collections::BTreeMap;

/// A group, as it is or in one of its versions.
pub(super) fn show(
    request: &ParsedRequest,
    context: &RequestContext<'_>,
    id: &GroupId,
    version: Option<&str>,
) -> HandlerResult {
    check_exists(context, id)?;
    let version = version.map(|version| find_version(context, id, version)).transpose()?;
    let render = || ok(&Group::of(context.state, id, version, &request.embed(Embed::default()).or_whole_group(), context.now));
    let hides = version.is_some_and(|version| has_foreign_deleted_app(context, id, version));
    let response = if hides { reveal(false, render) } else { render() };
    response.with_header(ETAG, &etag(version.unwrap_or_else(|| context.state.group_version(id)))).into()
}

/// The variables of a deleted app are only kept for a rollback, so only those read them who may write that app.
fn has_foreign_deleted_app(context: &RequestContext<'_>, id: &GroupId, version: Timestamp) -> bool {
    context.state.group_members(id, Some(version)).into_iter().any(|member| {
        let Member::App(app) = member else { return false };
        context.state.apps.get(&app.id).is_none_or(|record| !record.versions.contains_key(&app.version))
            && access::check(context.grant, Verb::Write, Object::App(&app.id)).is_err()
    })
}

/// The versions of a group, newest first.
pub(super) fn versions(context: &RequestContext<'_>, id: &GroupId) -> HandlerResult {
    check_exists(context, id)?;
    ok(&context.state.group_versions(id).into_iter().map(Time).collect_vec()).into()
}

pub(super) fn apps(request: &ParsedRequest, context: &RequestContext<'_>, id: &GroupId) -> HandlerResult {
    check_exists(context, id)?;
    let embed = request.embed(Embed::default());
    let apps = apps_below(context.state, id).filter(|(_, record)| record.app.pod.is_none());
    let apps: Vec<App<'_>> = apps.map(|(_, record)| App::of(context.state, record, &embed, context.now)).collect_vec();
    ok(&apps).into()
}

/// Creates (`is_new`), changes, scales or restores a group, as the document says.
pub(super) fn write(request: &ParsedRequest, context: &RequestContext<'_>, url: &GroupId, is_new: bool) -> HandlerResult {
    let (document, mut search) = (request.document()?, Search::default());
    let GroupUpdate { id, edit, paths, contents } = read_group(document, url, is_new, context.state, &mut search)?;
    request.check_group(&id, current_version(context, &id))?;
    let mut errors = ValidationErrors::default();
    if let GroupEdit::Define(_, apps) = &edit {
        apps.iter().for_each(|app| contents.check_app(app, context.state, &paths[&app.id], &mut errors));
    }
    let is_unnamed_root = id == GroupId::root() && document["id"] != "/" && matches!(edit, GroupEdit::Define(..));
    let plan = errors.check().and_then(|()| plan(request, context, &id, edit, &paths))?;
    // A script whose variable for the group is empty would remove all other apps.
    if is_unnamed_root && plan.apps.changes.iter().any(|change| change.to.is_none()) {
        let mut errors = ValidationErrors::default();
        errors.push("/id", "must name a group; \"/\" removes every app of the cluster that the document does not list");
        return Err(Error::Invalid(errors));
    }
    Ok(match respond(request, context, &plan, &contents, is_new.then_some(&id)) {
        Decision::Respond(response) => Decision::Respond(response.with_warnings(ignored(&search.ignored))),
        Decision::Propose { commands, response } => {
            Decision::Propose { commands, response: response.with_warnings(ignored(&search.ignored)) }
        }
    })
}

/// Restores the version in the path. Marathon has no such route, but marathon-python uses it.
pub(super) fn restore(request: &ParsedRequest, context: &RequestContext<'_>, id: &GroupId, version: &str) -> HandlerResult {
    check_exists(context, id)?;
    request.check_group(id, current_version(context, id))?;
    let edit = GroupEdit::Restore(find_version(context, id, version)?);
    Ok(respond(request, context, &plan(request, context, id, edit, &BTreeMap::new())?, &Given::default(), None))
}

/// Removes a group with everything below it.
pub(super) fn remove(request: &ParsedRequest, context: &RequestContext<'_>, id: &GroupId) -> HandlerResult {
    check_exists(context, id)?;
    // A client that has read the apps names the newest of their versions: no app that it has not seen is removed.
    let of_apps = apps_below(context.state, id).map(|(_, record)| record.app.version).max();
    let current = current_version(context, id);
    request.check_group(id, current).or_else(|_| request.check_group(id, of_apps.or(current)))?;
    Ok(respond(request, context, &plan(request, context, id, GroupEdit::Remove, &BTreeMap::new())?, &Given::default(), None))
}

/// `paths`: where the apps are in the request's document.
fn plan(
    request: &ParsedRequest,
    context: &RequestContext<'_>,
    id: &GroupId,
    edit: GroupEdit,
    paths: &BTreeMap<AppId, String>,
) -> Result<Plan, Error> {
    // As in Marathon, locks do not prevent a dry run.
    let force = request.flag("force", false) || is_dry_run(request);
    let change = group_change::Request { id: id.clone(), edit, force, deployment: context.new_id.clone(), now: context.now };
    let path_of = |app: &AppId| paths.get(app).cloned().unwrap_or_default();
    group_change::plan(context.state, context.limits.of_apps(), change).map_err(|error| group_error(error, &path_of))
}

/// Proposes a plan, or with `dryRun` only returns its steps.
fn respond(
    request: &ParsedRequest,
    context: &RequestContext<'_>,
    plan: &Plan,
    contents: &Given,
    created: Option<&GroupId>,
) -> Decision<ApiResponse> {
    if is_dry_run(request) {
        // Held rollouts are scaled without a step, before all others.
        let deployed = plan.apps.deployment.apps();
        let held = plan.apps.changes.iter().filter(|change| !deployed.contains(&change.id));
        let held = held.map(|change| Action { kind: ActionKind::ScaleApplication, app: change.id.clone() }).collect_vec();
        let steps = [&held].into_iter().filter(|step| !step.is_empty()).chain(plan.apps.deployment.steps.iter());
        let steps = steps.map(|step| Step::of(step)).collect_vec();
        let warning = warn_of_newer_data(context.state, &[plan.command()]);
        return Decision::Respond(ok(&GroupResult::Planned { steps, warning: warning.clone() }).with_warnings(warning));
    }
    let response = match created {
        Some(id) => deployment_started(StatusCode::CREATED, &plan.apps).with_header(LOCATION, id.as_str()),
        None => deployment_started(StatusCode::OK, &plan.apps),
    };
    Decision::Propose { commands: vec![contents.add_to(plan.command(), context.state)], response }
}

/// A value that is not understood must not cause a change.
fn is_dry_run(request: &ParsedRequest) -> bool {
    request.flag("dryRun", request.value("dryRun").is_some())
}

fn check_exists(context: &RequestContext<'_>, id: &GroupId) -> Result<(), Error> {
    if context.state.has_group(id) { Ok(()) } else { Err(unknown_group(id)) }
}

fn current_version(context: &RequestContext<'_>, id: &GroupId) -> Option<Timestamp> {
    context.state.has_group(id).then(|| context.state.group_version(id))
}

fn find_version(context: &RequestContext<'_>, id: &GroupId, text: &str) -> Result<Timestamp, Error> {
    let version = Timestamp::parse(text).filter(|version| context.state.group_versions(id).contains(version));
    version.ok_or_else(|| Error::NotFound(format!("Group '{id}' does not exist in version {text}")))
}
