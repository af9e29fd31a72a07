//! Marathon's `check`: a probe whose result a task shows, and which decides nothing.

use super::Decimal;
use super::checks::{read_line, read_path, read_port, read_seconds};
use super::error::ValidationErrors;
use crate::read::JsonField;
use drover_core::model::tasks::health::{AddressKind, CheckStatus, Endpoint, HealthCheck, HttpRequest, PortRef, Probe};
use drover_core::model::time::Millis;
use serde_json::{Value, json};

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
    let interval = read_seconds(at, "intervalSeconds", 1.0, 60, errors);
    let timeout = read_seconds(at, "timeoutSeconds", 0.1, 20, errors);
    let delay = read_seconds(at, "delaySeconds", 0.0, 15, errors);
    Some(Box::new(HealthCheck { probe: probes.pop()?, grace: Millis(0), interval, timeout, max_failures: 0, delay }))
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

fn read_endpoint(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Endpoint {
    Endpoint { port: read_port(at, errors), address: AddressKind::Loopback }
}

fn read_http(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Probe {
    let scheme = at.get("scheme").and_then(|scheme| scheme.text(errors)).unwrap_or("HTTP");
    if !["HTTP", "HTTPS"].contains(&scheme) {
        errors.push(&format!("{}/scheme", at.path), "must be HTTP or HTTPS");
    }
    let path = Some(read_path(at, errors).filter(|path| !path.is_empty()).unwrap_or_else(|| "/".to_owned()));
    Probe::Http {
        request: HttpRequest { is_tls: scheme == "HTTPS", path, endpoint: read_endpoint(at, errors) },
        ignores_1xx: false,
    }
}

fn read_exec(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Probe {
    let Some(shell) = at.get("command").and_then(|command| command.get("shell")) else {
        errors.push(&format!("{}/command/shell", at.path), "must be the command line to run");
        return Probe::Command(String::new());
    };
    Probe::Command(read_line(&shell, errors))
}
