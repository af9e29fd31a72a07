//! The `routes` of an app, in requests and in responses.

use super::error::ValidationErrors;
use super::route_options::{self, RouteOptionsView};
use crate::field::Read::{Any, Joint};
use crate::field::{self, Field};
use crate::read::{JsonField, set};
use crate::schema::parts::{boolean, object, required, text, whole};
use drover_core::decide::services::route_errors;
use drover_core::model::apps::app::App;
use drover_core::model::apps::route::{self, ROUTES_MAX, Route, RoutePort};
use serde::Serialize;
use serde_json::{Value, json};

type Check = fn(&str) -> Result<String, (String, &'static str)>;

/// The order matters: `redirect` replaces the default that `https` sets.
#[rustfmt::skip]
const FIELDS: &[Field<Route>] = &[
    ("host", text, "A host name, such as shop.example.org, or a wildcard for one label: *.example.org.",
        Any(|at, route, errors| route.host = read_text(at, route::host, errors))),
    ("path", text, "It includes the paths below it. Default: /.",
        Any(|at, route, errors| route.path = read_text(at, route::path, errors))),
    ("https", boolean, "Whether the host name gets a certificate. Default: true.",
        Any(|at, route, errors| if let Some(https) = at.boolean(errors) { (route.https, route.redirect) = (https, https) })),
    ("redirect", boolean, "Whether HTTP is redirected to HTTPS. Default: as https.",
        Any(|at, route, errors| set(&mut route.redirect, at.boolean(errors)))),
    ("shared", boolean, "Whether apps of other top-level groups may use other paths of the host name.",
        Any(|at, route, errors| set(&mut route.shared, at.boolean(errors)))),
    ("port", || json!({ "type": ["integer", "string"] }), "The port on which the program listens, or the name of a declared one. Default: the first.", Joint),
    ("portIndex", whole, "In place of port: the index of a declared port.", Joint),
];

/// The schema of one route.
pub(super) fn schema() -> Value {
    required(object(field::members(FIELDS).chain(field::members(route_options::FIELDS))), &["host"])
}

/// Reads the list. A route with errors is kept, so that the errors of the others have their positions.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<Route>> {
    Some(at.list_up_to(ROUTES_MAX, errors)?.iter().map(|item| read_route(item, errors)).collect())
}

fn read_route(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Route {
    at.reject_unknown();
    if at.is_object(errors) && at.get("host").is_none() {
        errors.push(&format!("{}/host", at.path), "must be given: a host name such as web.example.org");
    }
    let mut route = Route::new(at.path.clone());
    field::read(FIELDS, at, &mut route, errors);
    route.port = read_port(at, errors);
    field::read(route_options::FIELDS, at, &mut route.options, errors);
    route
}

/// The position takes the place of an invalid text, so that two such routes do not count as the same.
fn read_text(at: &JsonField<'_>, check: Check, errors: &mut ValidationErrors) -> String {
    let checked = at.text(errors).map(check);
    let valid = checked.and_then(|text| text.map_err(|(why, remedy)| at.error(errors, format!("{why}: {remedy}"))).ok());
    valid.unwrap_or_else(|| at.path.clone())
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
