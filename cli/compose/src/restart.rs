//! What follows when the program of a service exits.

use crate::app::App;
use crate::field::Field;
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
        let max_attempts = at.at("deploy.restart_policy.max_attempts");
        let attempts = max_attempts.count();
        match policy.split(':').next().unwrap_or_default() {
            _ if service.runs_once && !is_job && !is_awaited(COMPLETED) => {
                restart.report(
                    "the service runs once for each change, and the deployment waits for its end; remove this from a server",
                );
            }
            _ if service.runs_once => {}
            "on-failure" | "no" | "none" | "false" if is_global => {
                restart.report("has no effect: a global service is restarted whenever it exits")
            }
            "no" | "none" | "false" => service.app.set("restart", "never"),
            "on-failure" => service.app.set("restart", limited("on-failure", attempts.or_else(|| count_in(&restart, &policy)))),
            // Docker's default is `no`. But on a cluster, a service that nobody has thought about is better kept running.
            "" if !is_global && !at.at("deploy.restart_policy").is_set() => service.app.set("restart", "on-failure"),
            // Swarm's default is `any`.
            "" | "always" | "unless-stopped" | "any" => {
                service
                    .app
                    .set("restart", attempts.filter(|count| *count > 0 && !is_global).map(|count| format!("always:{count}")));
            }
            _ => restart.refuse("must be no, always, unless-stopped or on-failure"),
        }
        if attempts.is_some() && (is_global || service.runs_once) {
            max_attempts.report("has no effect: a global service is always restarted, and one that runs once never is");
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

/// The number in `on-failure:3`.
fn count_in(restart: &Field<'_>, policy: &str) -> Option<u32> {
    let count = policy.split_once(':')?.1.parse().ok();
    if count.is_none() {
        restart.refuse("must have a whole number after the colon, as in on-failure:3");
    }
    count
}

/// For Docker, 0 is no limit.
fn limited(restart: &str, count: Option<u32>) -> String {
    count.filter(|count| *count > 0).map_or_else(|| restart.to_owned(), |count| format!("{restart}:{count}"))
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
