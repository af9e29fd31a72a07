//! Schemas of what has no derived one: types of `drover_core`, types that serialise themselves, and JSON that is built or read by hand.
//! `tests/clients/openapi_client.py` compares them with the golden examples and with the responses of a master.

#![allow(dead_code, reason = "only the schemas of these types are used")]

use crate::{chronos, drover, v2};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use std::borrow::Cow;
use std::collections::BTreeMap;

macro_rules! inline_schemas {
    ($($type:ty => $schema:tt,)*) => {$(
        impl JsonSchema for $type {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($type).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!($schema)
            }
        }
    )*};
}

inline_schemas! {
    drover::ApiVersion => { "type": "string", "const": drover::ApiVersion::TEXT },
    drover::Time => { "type": "string", "format": "date-time" },
    v2::Time => { "type": "string", "format": "date-time" },
    v2::Decimal => { "type": "number", "minimum": 0 },
    AppDefinition => { "$ref": "#/components/schemas/AppDefinition" },
    NotifierDefinition => { "$ref": "#/components/schemas/NotifierDefinition" },
    JobDefinition => { "$ref": "#/components/schemas/JobDefinition" },
}

/// An app in a request to `/drover/v1`.
pub(crate) struct AppDefinition;

/// A job in a request to `/drover/v1`.
pub(crate) struct JobDefinition;

/// A notifier in a request.
pub(crate) struct NotifierDefinition;

/// The definition of an app, a job or a notifier.
#[derive(JsonSchema)]
#[serde(untagged)]
pub(crate) enum Definition {
    App(Box<v2::app::App<'static>>),
    Job(Box<chronos::JobView<'static>>),
    Notifier(Box<crate::notifier::NotifierDefinition<'static>>),
    Unchanged(Unchanged),
}

/// Stands for a definition that does not change, if the request has `Prefer: return=minimal`.
#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Unchanged {}

/// An error of Marathon's API.
#[derive(JsonSchema)]
pub(super) struct MarathonError {
    message: String,
    /// Why the body is not JSON, or its validation errors.
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<MarathonErrorDetails>,
    /// The deployments that lock the app.
    #[serde(skip_serializing_if = "Option::is_none")]
    deployments: Option<Vec<MarathonLock>>,
}

/// An error of Chronos' API.
#[derive(JsonSchema)]
pub(super) struct ChronosError {
    message: String,
    /// The text of the HTTP status.
    status: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<Vec<MarathonValidationError>>,
}

#[derive(JsonSchema)]
#[serde(untagged)]
enum MarathonErrorDetails {
    Text(String),
    Errors(Vec<MarathonValidationError>),
}

#[derive(JsonSchema)]
struct MarathonValidationError {
    path: String,
    errors: Vec<String>,
}

#[derive(JsonSchema)]
struct MarathonLock {
    id: String,
}

/// The last response to a readiness check.
#[derive(JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CheckResponse {
    status: u16,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type: Option<String>,
    /// Start of the body.
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<String>,
}

#[derive(JsonSchema)]
pub(crate) struct Service {
    definition: ServiceDefinition,
    /// All instances that have an address, by task id.
    instances: BTreeMap<String, ServiceInstance>,
}

/// The part of an app's definition that concerns its service.
#[derive(JsonSchema)]
pub(crate) struct ServiceDefinition {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    labels: BTreeMap<String, String>,
    ports: Vec<ServicePort>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    routes: Vec<ServiceRoute>,
}

/// A route of a service, and the port of the instances to which it leads.
#[derive(JsonSchema)]
struct ServiceRoute {
    route: DefinedRoute,
    target: RouteTarget,
}

#[derive(JsonSchema)]
struct DefinedRoute {
    host: String,
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<DefinedRoutePort>,
    https: bool,
    redirect: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    shared: bool,
    /// Without the users and the headers of requests. A balancer that cannot apply them must not serve the app.
    #[serde(skip_serializing_if = "Option::is_none")]
    options: Option<crate::v2::route_options::RouteOptionsView<'static>>,
}

#[derive(JsonSchema)]
#[serde(rename_all = "camelCase")]
enum DefinedRoutePort {
    Number(u16),
    Name(String),
    Index(u16),
}

/// The index of a declared port, or a number in the instance's network.
#[derive(JsonSchema)]
#[serde(rename_all = "camelCase")]
enum RouteTarget {
    Declared(u32),
    Number(u16),
}

/// A port of a service.
#[derive(JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ServicePort {
    /// The service port, on which edges listen.
    port: u16,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    tcp: bool,
    udp: bool,
    /// Whether an HTTP health check uses this port.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_http_check: bool,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    labels: BTreeMap<String, String>,
}

/// An instance of a service.
#[derive(JsonSchema)]
pub(crate) struct ServiceInstance {
    /// The address of its node.
    address: String,
    /// Its host ports, in the order of the definition's ports. 0: it does not have the port, because it runs another version.
    ports: Vec<u16>,
    state: InstanceState,
    /// Set if it is not in its node's network.
    #[serde(skip_serializing_if = "Option::is_none")]
    own: Option<OwnNetwork>,
    /// Its number, if it has volumes of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    number: Option<u32>,
    /// Whether edges count its requests. Only edges get that.
    #[serde(rename = "isCounted", skip_serializing_if = "std::ops::Not::not")]
    is_counted: bool,
    /// Whether edges and routers also close its open connections, because its node is unreachable and it may fail over.
    #[serde(rename = "isFenced", skip_serializing_if = "std::ops::Not::not")]
    is_fenced: bool,
}

/// The network of an instance that has its own.
#[derive(JsonSchema)]
struct OwnNetwork {
    /// Its address on the cluster network.
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<String>,
    /// For each host port, the port to which it leads.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ports: Vec<u16>,
}

/// Whether an instance receives traffic.
#[derive(JsonSchema)]
#[serde(rename_all = "camelCase")]
enum InstanceState {
    Ready,
    Leaving,
    NotReady,
}

/// A node of the cluster.
#[derive(JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceNode {
    name: String,
    address: String,
    /// Whether its HAProxy routes traffic to apps.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_edge: bool,
    /// Whether its HAProxy is down.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_down: bool,
}

/// A change of the services.
#[derive(JsonSchema)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub(crate) enum ServiceChange {
    Define { app: String, definition: ServiceDefinition },
    Remove { app: String },
    SetInstance { app: String, task: String, instance: ServiceInstance },
    RemoveInstance { app: String, task: String },
    SetNode { agent: String, node: ServiceNode },
    RemoveNode { agent: String },
}

/// Why an app or one of its ports is not served as configured.
#[derive(JsonSchema)]
pub(crate) struct RoutingError {
    /// The field in the app's definition: `/labels/HAPROXY_0_PATH`.
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    label: Option<String>,
    why: String,
    remedy: String,
}
