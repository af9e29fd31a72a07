//! Marathon's `check`: a probe whose result a task shows, and which decides nothing.

use super::Decimal;
use super::checks::{path_or_root, read_line, read_path, read_port, read_seconds, with_default_times};
use super::error::ValidationErrors;
use crate::field::Read::{Any, Joint};
use crate::field::{self, Field};
use crate::read::{JsonField, set};
use crate::schema::parts::{Member, duration, object, text, whole, words};
use drover_core::model::tasks::health::{AddressKind, CheckStatus, Endpoint, HealthCheck, HttpRequest, PortRef, Probe};

use serde_json::{Value, json};

#[rustfmt::skip]
const FIELDS: &[Field<HealthCheck>] = &[
    ("http", http_schema, "The result is a status code.", Joint),
    ("tcp", || object(endpoint_members()), "The result is whether a connection succeeds.", Joint),
    ("exec", exec_schema, "The result is an exit status.", Joint),
    ("intervalSeconds", duration, "The time from the end of one probe to the start of the next. Default: 1 min.",
        Any(|at, check, errors| set(&mut check.interval, read_seconds(at, 1.0, errors)))),
    ("timeoutSeconds", duration, "A probe that takes longer has an empty result. Default: 20 s.",
        Any(|at, check, errors| set(&mut check.timeout, read_seconds(at, 0.1, errors)))),
    ("delaySeconds", duration, "The time before the first probe. Default: 15 s.",
        Any(|at, check, errors| set(&mut check.delay, read_seconds(at, 0.0, errors)))),
];

pub(super) fn schema() -> Value {
    field::schema(FIELDS)
}

/// `None`: it is empty, which removes it, or has errors.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Box<HealthCheck>> {
    if at.is_blank() || !at.is_object(errors) {
        return None;
    }
    let mut probes = Vec::new();
    for kind in ["http", "tcp", "exec"] {
        let Some(member) = at.get(kind) else { continue };
        member.is_object(errors);
        probes.push(match kind {
            "http" => read_http(&member, errors),
            "tcp" => Probe::Tcp(read_endpoint(&member, errors)),
            _ => read_exec(&member, errors),
        });
    }
    if probes.len() != 1 {
        at.error(errors, "must have exactly one of http, tcp and exec");
    }
    // Without a probe the result cannot be used, but the other members are still validated.
    let has_probe = !probes.is_empty();
    let mut check = with_default_times(probes.pop().unwrap_or(Probe::Command(String::new())));
    field::read(FIELDS, at, &mut check, errors);
    has_probe.then(|| Box::new(check))
}

/// The check as it is returned.
pub(super) fn view(check: &HealthCheck) -> Value {
    let port = |endpoint: &Endpoint| match endpoint.port {
        PortRef::Index(index) => json!({ "portIndex": index }),
        PortRef::Number(number) => json!({ "port": number }),
    };
    let mut view = match &check.probe {
        Probe::Http { request, .. } => {
            let mut http = port(&request.endpoint);
            http["path"] = request.target().into();
            http["scheme"] = if request.is_tls { "HTTPS" } else { "HTTP" }.into();
            json!({ "http": http })
        }
        Probe::Tcp(endpoint) => json!({ "tcp": port(endpoint) }),
        Probe::Command(line) => json!({ "exec": { "command": { "shell": line } } }),
    };
    for (name, span) in [("intervalSeconds", check.interval), ("timeoutSeconds", check.timeout), ("delaySeconds", check.delay)]
    {
        view[name] = json!(Decimal::milli(span.0));
    }
    view
}

/// The `checkResult` of a task.
pub(super) fn result(status: CheckStatus) -> Value {
    match status {
        CheckStatus::Http(Some(code)) => json!({ "http": { "statusCode": code } }),
        CheckStatus::Http(None) => json!({ "http": {} }),
        CheckStatus::Tcp(succeeded) => json!({ "tcp": { "succeeded": succeeded } }),
        CheckStatus::Command(Some(code)) => json!({ "command": { "exitCode": code } }),
        CheckStatus::Command(None) => json!({ "command": {} }),
    }
}

fn endpoint_members() -> [Member; 2] {
    [
        ("port", whole(), "The number of the port to which the check connects, in place of portIndex."),
        (
            "portIndex",
            whole(),
            "The port to which the check connects, as its position among the app's ports, counted from 0. Default: 0.",
        ),
    ]
}

fn read_endpoint(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Endpoint {
    Endpoint { port: read_port(at, errors), address: AddressKind::Loopback }
}

fn http_schema() -> Value {
    let request = [("path", text(), "The path of the request."), ("scheme", words("HTTP HTTPS"), "Default: HTTP.")];
    object(endpoint_members().into_iter().chain(request))
}

fn read_http(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Probe {
    let scheme = at.get("scheme").and_then(|scheme| scheme.text(errors)).unwrap_or("HTTP");
    if !["HTTP", "HTTPS"].contains(&scheme) {
        errors.push(&format!("{}/scheme", at.path), "must be HTTP or HTTPS");
    }
    let path = Some(path_or_root(at.get("path").and_then(|path| read_path(&path, errors))));
    Probe::Http {
        request: HttpRequest { is_tls: scheme == "HTTPS", path, endpoint: read_endpoint(at, errors) },
        ignores_1xx: false,
    }
}

fn exec_schema() -> Value {
    object([("command", object([("shell", text(), "A command line for /bin/sh -c.")]), "The command.")])
}

fn read_exec(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Probe {
    let Some(shell) = at.get("command").and_then(|command| command.get("shell")) else {
        errors.push(&format!("{}/command/shell", at.path), "must be the command line to run");
        return Probe::Command(String::new());
    };
    Probe::Command(read_line(&shell, errors))
}
