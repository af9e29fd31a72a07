//! The `routes` of an app, in requests and in responses.

use super::error::ValidationErrors;
use super::route_options::{self, RouteOptionsView};
use crate::read::JsonField;
use drover_core::decide::services::route_errors;
use drover_core::model::apps::app::App;
use drover_core::model::apps::route::{self, ROUTES_MAX, Route, RoutePort};
use serde::Serialize;

type Check = fn(&str) -> Result<String, (String, &'static str)>;

/// Reads the list. A route with errors is kept, so that the errors of the others have their positions.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<Route>> {
    Some(at.list_up_to(ROUTES_MAX, errors)?.iter().map(|item| read_route(item, errors)).collect())
}

fn read_route(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Route {
    at.reject_unknown();
    if at.is_object(errors) && at.get("host").is_none() {
        errors.push(&format!("{}/host", at.path), "must be given: a host name such as web.example.org");
    }
    // The position takes the place of an invalid text, so that two such routes do not count as the same.
    let mut text = |name: &'static str, check: Check| {
        let field = at.get(name)?;
        let checked = field.text(errors).map(check);
        let valid = checked.and_then(|text| text.map_err(|(why, remedy)| field.error(errors, format!("{why}: {remedy}"))).ok());
        valid.or(Some(field.path))
    };
    let (host, path) = (text("host", route::host), text("path", route::path));
    let [https, redirect, shared] = ["https", "redirect", "shared"].map(|name| at.get(name)?.boolean(errors));
    let default = Route::new(host.unwrap_or_else(|| at.path.clone()));
    let https = https.unwrap_or(default.https);
    Route {
        host: default.host,
        path: path.unwrap_or(default.path),
        port: read_port(at, errors),
        https,
        redirect: redirect.unwrap_or(https),
        shared: shared.unwrap_or(default.shared),
        options: route_options::read(at, errors),
    }
}

fn read_port(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<RoutePort> {
    let mut number = |field: &JsonField<'_>, least: u16| {
        field.whole(errors, least.into()..=u16::MAX.into()).and_then(|number| u16::try_from(number).ok()).unwrap_or(least)
    };
    match (at.get("port"), at.get("portIndex")) {
        (None, None) => None,
        (None, Some(index)) => Some(RoutePort::Index(number(&index, 0))),
        (Some(port), index) => {
            let read = match port.value.as_str() {
                Some(name) => name.parse().map_or_else(|_| RoutePort::Name(name.to_owned()), RoutePort::Number),
                None => RoutePort::Number(number(&port, 1)),
            };
            if index.is_some() {
                port.error(errors, "must not be combined with 'portIndex'");
            }
            Some(read)
        }
    }
}

/// Validates the routes against the network and the ports of their app, which is at `path`.
pub(super) fn check(app: &App, path: &str, errors: &mut ValidationErrors) {
    for error in route_errors(app) {
        let (index, field) = error.path.trim_start_matches("/routes/").split_once('/').unwrap_or_default();
        let route = index.parse().ok().and_then(|index: usize| app.routes.get(index));
        let is_index = field == "port" && route.is_some_and(|route| matches!(route.port, Some(RoutePort::Index(_))));
        errors.push(&format!("{path}/routes({index})/{}", if is_index { "portIndex" } else { field }), error.message());
    }
}

/// A route as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AppRoute"))]
#[serde(rename_all = "camelCase")]
pub(super) struct RouteView<'a> {
    host: &'a str,
    path: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<PortView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    port_index: Option<u16>,
    https: bool,
    redirect: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    shared: bool,
    #[serde(flatten)]
    options: RouteOptionsView<'a>,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AppRoutePort"))]
#[serde(untagged)]
enum PortView<'a> {
    Number(u16),
    Name(&'a str),
}

impl<'a> RouteView<'a> {
    pub(super) fn of(Route { host, path, port, https, redirect, shared, options }: &'a Route) -> Self {
        let (port, port_index) = match port {
            None => (None, None),
            Some(RoutePort::Number(number)) => (Some(PortView::Number(*number)), None),
            Some(RoutePort::Name(name)) => (Some(PortView::Name(name)), None),
            Some(RoutePort::Index(index)) => (None, Some(*index)),
        };
        Self {
            host,
            path,
            port,
            port_index,
            https: *https,
            redirect: *redirect,
            shared: *shared,
            options: RouteOptionsView::of(options),
        }
    }
}
