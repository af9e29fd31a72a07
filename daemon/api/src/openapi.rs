//! Generates `openapi.json` from the [table of routes](crate::routes) and the types. Only the test does that, so that no program is built
//! with the schemas: `DROVER_GOLDEN=write cargo test golden` rewrites the file.

pub(crate) mod mirrors;
mod schemas;

use crate::chronos::JobView;
use crate::drover::{NDJSON, Notification, PROBLEM_JSON, Problem, ServiceLine, TAR};
use crate::routes::{self, Call, Kind, Parameter, Route, Rule, ValueType};
use crate::v2::group::Group;
use schemars::JsonSchema;
use schemas::Schemas;
use serde_json::{Map, Value, json};

/// How the paths of the document begin, with their API.
const PREFIXES: [(&str, &str); 7] = [
    ("/drover/v1/", "Drover"),
    ("/v2/apps", "Marathon"),
    ("/v2/deployments", "Marathon"),
    ("/v2/groups", "Marathon"),
    ("/v2/queue", "Marathon"),
    ("/v2/tasks", "Marathon"),
    ("/v1/scheduler/", "Chronos"),
];

const JSON: &str = "application/json";

const DESCRIPTION: &str = "\
drover's own API, and the main calls of Marathon's and Chronos' APIs. Each master accepts all requests, and forwards them to \
the leader. Later releases add members to responses and values to enumerations, so a client must ignore those that it does not know.

A stream has the schema of one line, or of the data of one event, in `x-itemSchema`.";

const CLIENT_ERROR: &str = "\
The request is rejected, and nothing has changed. 400 and 422: it is invalid. 401: it has no valid token. 403: the token does not allow it, \
or a limit is reached. 404: the subject does not exist. 409: it conflicts with the state. 412: a precondition fails. 413: it is too large.";

const SERVER_ERROR: &str = "\
502: a node or the leader does not respond. 503: there is no leader, or it is busy; nothing has changed. 504: the outcome is unknown; check \
it before you repeat the request.";

#[test]
fn golden_openapi() {
    drover_golden::check_text("openapi.json", &format!("{:#}\n", document()));
}

fn document() -> Value {
    let (mut schemas, mut paths) = (Schemas::new(), json!({}));
    macro_rules! add_all {
        ($($call:ident($($parameter:ident),*))*) => {
            $(add::<routes::$call>(&[$(stringify!($parameter)),*], &mut schemas, &mut paths);)*
        };
    }
    routes::typed_routes!(add_all);
    for route in
        routes::ROUTES.iter().filter(|route| route.patterns[0].starts_with("/drover/") && route.kind != Kind::Rejecting)
    {
        assert!(paths.get(path_of(route)).is_some(), "the row of {} needs types", route.patterns[0]);
    }
    let mut responses = json!({});
    for (dialect, content_type, schema) in [
        ("Drover", PROBLEM_JSON, schemas.response::<Problem>()),
        ("Marathon", JSON, schemas.response::<mirrors::MarathonError>()),
        ("Chronos", JSON, schemas.response::<mirrors::ChronosError>()),
    ] {
        for (name, description) in [("ClientError", CLIENT_ERROR), ("ServerError", SERVER_ERROR)] {
            responses[format!("{dialect}{name}")] =
                json!({ "description": description, "content": { content_type: { "schema": schema } } });
        }
    }
    let notification = json!({ "post": {
        "operationId": "Notify",
        "summary": "What the leader sends to the `webhook` of a notifier with the format `json`.",
        "security": [],
        "requestBody": { "required": true, "content": { JSON: { "schema": schemas.response::<Notification>() } } },
        "responses": { "2XX": { "description": "The receiver has accepted the message." } },
    } });
    json!({
        "openapi": "3.1.0",
        "info": { "title": "drover", "version": "1", "description": DESCRIPTION, "license": { "name": env!("CARGO_PKG_LICENSE") } },
        "security": [{ "bearer": [] }, { "basic": [] }],
        "paths": paths,
        "webhooks": { "notification": notification },
        "components": {
            "schemas": schemas.named(),
            "responses": responses,
            "securitySchemes": {
                "bearer": { "type": "http", "scheme": "bearer", "description": "A token of `drover access create`. \
                    Without one, `[master.api] anonymous` decides." },
                "basic": { "type": "http", "scheme": "basic", "description": "The same token as the password of any user." },
            },
        },
    })
}

fn path_of(route: &Route) -> String {
    format!("{}{}", route.prefix, route.patterns[0]).replace("+}", "}").replace("*}", "}")
}

/// Adds the operation of a route, if it belongs to the document.
fn add<C: Call<Request: JsonSchema, Response: JsonSchema>>(names: &[&str], schemas: &mut Schemas, paths: &mut Value) {
    let route = C::ID.route();
    let (pattern, path) = (route.patterns[0], path_of(route));
    let Some((_, dialect)) = PREFIXES.iter().find(|(prefix, _)| path.starts_with(prefix)) else { return };
    // The table has `Value` where clients do not decode the type.
    let response = match C::NAME {
        "GetGroup" | "GetGroupVersion" => schemas.response::<Group<'static>>(),
        "GetJob" => schemas.response::<JobView<'static>>(),
        "GetJobs" => schemas.response::<Vec<JobView<'static>>>(),
        _ => schemas.response::<C::Response>(),
    };
    let mut responses = successes(C::NAME, route, response, schemas);
    responses.insert("4XX".into(), json!({ "$ref": format!("#/components/responses/{dialect}ClientError") }));
    responses.insert("5XX".into(), json!({ "$ref": format!("#/components/responses/{dialect}ServerError") }));
    let in_path = names.iter().map(|name| path_parameter(name, pattern));
    let parameters: Vec<Value> = in_path.chain(route.query.iter().map(query_parameter)).chain(headers(C::NAME)).collect();
    let mut operation = json!({
        "operationId": C::NAME,
        "tags": [dialect.to_lowercase()],
        "summary": route.summary,
        "description": who_may(route.rule),
        "parameters": parameters,
        "responses": responses,
    });
    if route.rule == Rule::Open {
        operation["security"] = json!([]);
    }
    let app = json!({ "$ref": "#/components/schemas/MarathonAppUpdate" });
    let body = match C::NAME {
        "CreateApp" | "PutApp" | "PatchApp" => Some(app),
        "PutApps" | "PatchApps" => Some(json!({ "type": "array", "items": app })),
        "CreateGroup" | "PutGroup" => Some(json!({ "type": "object" })),
        "PutScheduledJob" | "PutDependentJob" => Some(json!({ "$ref": "#/components/schemas/ChronosJobUpdate" })),
        _ => schemas.request::<C::Request>(),
    };
    if let Some(schema) = body {
        operation["requestBody"] = json!({ "required": !route.is_body_optional, "content": { JSON: { "schema": schema } } });
    }
    if route.kind == Kind::Upload {
        let kind = if C::NAME == "ImportVolume" { TAR } else { "application/octet-stream" };
        operation["requestBody"] = json!({ "content": { kind: { "schema": { "type": "string", "format": "binary" } } } });
    }
    paths[path][route.methods[0].as_str().to_lowercase()] = operation;
}

/// The responses with a status of success.
fn successes(name: &str, route: &Route, schema: Option<Value>, schemas: &mut Schemas) -> Map<String, Value> {
    let text = json!({ "schema": { "type": "string" } });
    let stream = |item: Option<Value>| json!({ "schema": { "type": "string" }, "x-itemSchema": item });
    let mut content = match route.content_type {
        JSON if schema == Some(json!(true)) => json!({ JSON: { "schema": { "type": "object" } } }),
        JSON => json!({ JSON: { "schema": schema } }),
        NDJSON => json!({ NDJSON: stream(schema.clone()) }),
        // Tools disagree on whether `schema` describes this stream or one of its events.
        kind @ "text/event-stream" => json!({ kind: { "x-itemSchema": schema } }),
        kind => json!({ kind: { "schema": { "type": "string", "format": "binary" } } }),
    };
    match name {
        "ListServices" => content[NDJSON] = stream(schemas.response::<ServiceLine>()),
        "GetTasks" | "GetAppTasks" | "GetTasksBelow" => content["text/plain"] = text,
        _ => {}
    }
    let response = |status: &u16| {
        let mut response = json!({ "description": http::StatusCode::from_u16(*status).unwrap().canonical_reason() });
        if schema.is_some() && (name, *status) != ("CancelDeployment", 202) {
            response["content"] = content.clone();
        }
        if matches!(name, "GetApp" | "GetJob") {
            response["headers"]["ETag"] =
                json!({ "description": "The version, for `If-Match`.", "schema": { "type": "string" } });
        }
        (status.to_string(), response)
    };
    route.statuses.iter().map(response).collect()
}

fn who_may(rule: Rule) -> &'static str {
    match rule {
        Rule::Open => "Needs no token.",
        Rule::Read => "For all roles.",
        Rule::Exec => "For administrators, and deployers with `exec`.",
        Rule::ReadSecrets => "For deployers and administrators.",
        Rule::WriteApps | Rule::WriteJobs | Rule::WriteFrameworks => {
            "For administrators, and for deployers of what it changes."
        }
        Rule::ReadCluster | Rule::WriteCluster => "For administrators.",
    }
}

fn path_parameter(name: &str, pattern: &str) -> Value {
    let mut parameter = json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string", "minLength": 1 } });
    if !pattern.contains(&format!("{{{name}}}")) {
        parameter["description"] = "A path such as `shop/web`. Its slashes may be percent-encoded.".into();
    }
    parameter
}

fn query_parameter(Parameter { name, summary, value, is_repeated }: &Parameter) -> Value {
    let schema = match value {
        ValueType::Text => json!({ "type": "string" }),
        ValueType::Number => json!({ "type": "integer", "minimum": 0 }),
        ValueType::Flag => json!({ "type": "boolean" }),
        ValueType::OneOf(words) => json!({ "type": "string", "enum": words }),
    };
    let schema = if *is_repeated { json!({ "type": "array", "items": schema }) } else { schema };
    json!({ "name": name, "in": "query", "description": summary, "schema": schema })
}

/// The headers that an operation reads.
fn headers(name: &str) -> impl Iterator<Item = Value> {
    const IF_MATCH: (&str, &str) = ("If-Match", "Changes nothing unless each app or job has one of these ETags.");
    const IF_NONE_MATCH: (&str, &str) = ("If-None-Match", "With `*`, changes nothing unless each app or job is new.");
    let headers: &[_] = match name {
        "Apply" => &[IF_MATCH, IF_NONE_MATCH, ("Prefer", "With `return=minimal`, definitions that do not change are `{}`.")],
        "PutApp" | "PutApps" => &[IF_MATCH, IF_NONE_MATCH],
        "PatchApp" | "PatchApps" | "RestartApp" | "DeleteApp" => &[IF_MATCH],
        "Events" => &[("Last-Event-ID", "Resumes after this event. If it is not buffered, the first event is `resync`.")],
        _ => &[],
    };
    headers
        .iter()
        .map(|(name, about)| json!({ "name": name, "in": "header", "description": about, "schema": { "type": "string" } }))
}
