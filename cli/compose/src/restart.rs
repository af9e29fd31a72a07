//! What follows when the program of a service exits.

use crate::app::App;
use crate::service::Services;
use crate::words;
use serde_json::Value;
use std::collections::BTreeSet;

pub(crate) const COMPLETED: &str = "service_completed_successfully";

/// A service runs once if another one waits for its end, or if it has a command, is not restarted, and nothing suggests a server.
/// The others get their `restart`.
pub(crate) fn find_one_offs(services: &mut Services<'_>) {
    let awaited: BTreeSet<(String, &str)> = services.values().flat_map(|service| service.needs.clone()).collect();
    for (name, service) in services {
        let (at, is_awaited) = (&service.at, |condition| awaited.contains(&(name.clone(), condition)));
        let restart =
            if at.at("deploy.restart_policy.condition").is_set() { "deploy.restart_policy.condition" } else { "restart" };
        let restart = at.at(restart);
        let policy = restart.word().unwrap_or_default();
        let is_never = ["no", "none", "false"].contains(&policy.as_str());
        let is_server = service.has_ports() || at.member("healthcheck").is_set();
        let is_job = at.at("deploy.mode").value == "replicated-job";
        let has_command = at.member("command").is_set() || at.member("entrypoint").is_set();
        service.runs_once =
            is_job || is_awaited(COMPLETED) || (is_never && has_command && !is_server && !is_awaited("service_healthy"));
        let is_global = service.app.0["everyNode"] == true || at.at("x-drover.everyNode").value == true;
        match policy.split(':').next().unwrap_or_default() {
            _ if service.runs_once && !is_job && !is_awaited(COMPLETED) => {
                restart.report(
                    "the service runs once for each change, and the deployment waits for its end; remove this from a server",
                );
            }
            _ if service.runs_once => {}
            "always" | "unless-stopped" | "any" => {}
            // Swarm's default is `any`.
            "" if is_global || at.at("deploy.restart_policy").is_set() => {}
            "on-failure" | "no" | "none" | "false" if is_global => {
                restart.report("has no effect: a global service is restarted whenever it exits")
            }
            "" | "on-failure" | "no" | "none" | "false" => {
                if is_never || policy.contains(':') {
                    restart.report("only an exit with 0 is final: the service is started again after each failure");
                }
                service.app.set("restart", "on-failure");
            }
            _ => restart.refuse("must be no, always, unless-stopped or on-failure"),
        }
        if is_awaited("service_healthy")
            && service.app.0["healthChecks"].is_null()
            && at.at("x-drover.healthChecks").value.is_null()
        {
            at.member("healthcheck")
                .report("is missing, and drover does not run that of an image: others wait only until the service runs");
        }
    }
}

/// An app without instances has no task but that of `beforeDeploy`, for which the apps that depend on it wait.
pub(crate) fn run_once(app: &mut App) {
    let parameters = app.0["container"]["docker"]["parameters"].as_array().into_iter().flatten();
    let entrypoint =
        parameters.filter(|parameter| parameter["key"] == "entrypoint").find_map(|parameter| parameter["value"].as_str());
    match (entrypoint.map(str::to_owned), app.0["args"].clone()) {
        _ if app.0["instances"] == 0 => {}
        (Some(program), Value::Null) => app.set("beforeDeploy.cmd", format!("exec {}", words::join(&[program]))),
        (None, Value::Null) => app.set("beforeDeploy.args", Value::Array(Vec::new())),
        (_, args) => app.set("beforeDeploy.args", args),
    }
    app.remove("everyNode");
    app.set("instances", 0);
}
