//! Groups: the tree that the paths of apps form. A group can only be read, or deleted with all its apps.

use super::apps;
use super::context::{HandlerResult, RequestContext};
use super::request::ParsedRequest;
use crate::http::response::ApiResponse;
use drover_api::v2::Error;
use drover_api::v2::app::App;
use drover_api::v2::embed::Embed;
use drover_api::v2::group::{Group, apps_below};
use drover_core::ids::GroupId;
use hyper::StatusCode;

/// A group. Only its current version exists.
pub(super) fn show(
    request: &ParsedRequest,
    context: &RequestContext<'_>,
    id: &GroupId,
    version: Option<&str>,
) -> HandlerResult {
    let group = find(context, id, &request.embed(Embed::default()).or_whole_group())?;
    if let Some(version) = version.filter(|version| group.version().0.to_string() != *version) {
        return Err(Error::NotFound(format!("Group '{id}' does not exist in version {version}")));
    }
    ApiResponse::json(StatusCode::OK, &group).into()
}

pub(super) fn versions(context: &RequestContext<'_>, id: &GroupId) -> HandlerResult {
    ApiResponse::json(StatusCode::OK, &[find(context, id, &Embed::default())?.version()]).into()
}

/// Removes all apps of a group in one deployment.
pub(super) fn remove(request: &ParsedRequest, context: &RequestContext<'_>, id: &GroupId) -> HandlerResult {
    request.check_group(id, find(context, id, &Embed::default())?.version().0)?;
    apps::remove_all(request, context, apps_below(context.state, id).map(|(app, _)| app.clone()))
}

pub(super) fn apps(request: &ParsedRequest, context: &RequestContext<'_>, id: &GroupId) -> HandlerResult {
    find(context, id, &Embed::default())?;
    let embed = request.embed(Embed::default());
    let apps = apps_below(context.state, id);
    let apps: Vec<App<'_>> = apps.map(|(_, record)| App::of(context.state, record, &embed, context.now)).collect();
    ApiResponse::json(StatusCode::OK, &apps).into()
}

fn find<'a>(context: &RequestContext<'a>, id: &GroupId, embed: &Embed) -> Result<Group<'a>, Error> {
    Group::of(context.state, id, embed, context.now).ok_or_else(|| Error::NotFound(format!("Group '{id}' does not exist")))
}
