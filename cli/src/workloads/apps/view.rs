//! The tables of `drover apps`.

use crate::names::short_task;
use crate::screen::{KeyValueList, StatusDot, Style, Table};
use crate::workloads::container::Uncertified;
use crate::workloads::tasks;
use crate::{text, warning};
use drover_api::drover::{
    AppDetail, AppItem, AppState, DeployProgress, Instance, LastFailure, Rollout, Task, TaskHealth, Time,
};
use drover_api::members::Search;
use drover_api::v2::definition::{AppUpdate, Mode, read_app};
use itertools::Itertools;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::Value;
use std::collections::BTreeMap;

/// The table of `apps list`.
pub(super) fn table(apps: &[Value], states: &BTreeMap<String, AppItem>, wide: bool, now: Timestamp) -> Table {
    let mut headings = vec!["APP", "HEALTH", "INST", "CPU", "MEM", "PORTS", "DEPLOY", "CHANGED"];
    let has_reasons = states.values().any(|app| app.reason.is_some());
    if has_reasons {
        headings.push("WHY");
    }
    if wide {
        headings.extend(["VERSION", "COMMAND"]);
    }
    let mut table = Table::new(&headings);
    for app in apps {
        // An app without a state was deleted between the two requests.
        let Some(item) = app["id"].as_str().and_then(|id| states.get(id)) else { continue };
        let deployments = app.get("deployments").and_then(Value::as_array).into_iter().flatten();
        let deployments: Vec<String> = deployments
            .filter_map(|deployment| deployment.get("id")?.as_str())
            .map(|id| id.chars().take(8).collect())
            .collect();
        let mut cells = vec![
            item.id.clone(),
            item.state.label().to_owned(),
            format!("{}/{}", item.running, item.instances),
            text::number(app["cpus"].as_f64().unwrap_or(0.0)),
            megabytes(app["mem"].as_f64().unwrap_or(0.0)),
            ports(app, false),
            deployments.join(","),
            text::relative(item.version, now),
        ];
        if has_reasons {
            cells.push(item.reason.clone().unwrap_or_default());
        }
        if wide {
            cells.push(item.version.to_string());
            cells.push(command(app));
        }
        table.row(Some(state_dot(item.state)), cells);
    }
    table
}

fn state_dot(state: AppState) -> StatusDot {
    match state {
        AppState::Healthy => StatusDot::Good,
        AppState::Deploying | AppState::Other => StatusDot::Busy,
        AppState::Suspended | AppState::Finished => StatusDot::Off,
        AppState::Failing | AppState::Waiting | AppState::Unreachable => StatusDot::Bad,
    }
}

/// The output of `apps show`.
pub(super) fn page(
    app: &Value,
    detail: &AppDetail,
    progress: &DeployProgress,
    uncertified: &Uncertified,
    style: Style,
    zone: &TimeZone,
    now: Timestamp,
) -> String {
    let AppItem { id, state, running, instances, owner, version, .. } = &detail.app;
    let text_of = |key: &str| app[key].as_str().unwrap_or_default();
    let number = |key: &str| app.get(key).and_then(Value::as_f64).unwrap_or(0.0);
    let mut out = format!("{} {id}  {}  {running}/{instances} instances\n", style.dot(state_dot(*state)), state.label());
    let mut list = KeyValueList::default();
    list.line("Owner", owner.as_deref().unwrap_or_default());
    for (label, text) in crate::workloads::container::lines(app) {
        list.line(label, text);
    }
    list.line("Command", command(app));
    list.line("User", text_of("user"));
    list.line("Restart", text_of("restart"));
    let disk = crate::workloads::attached::disk(app);
    list.line("Each", format!("cpu {}, mem {}{disk}", text::number(number("cpus")), megabytes(number("mem"))));
    for (label, text) in crate::workloads::resources::lines(app) {
        list.line(label, text);
    }
    for (label, member) in [("Init", "init"), ("Sidecar", "sidecars")] {
        app[member].as_array().into_iter().flatten().for_each(|one| list.line(label, sidecar(one)));
    }
    list.line("Ports", ports(app, true));
    list.line("DNS name", dns_name(app).unwrap_or_default());
    list.line("Routes", crate::workloads::container::routes(app, uncertified));
    let pairs = |key: &str| {
        let map = app[key].as_object().into_iter().flatten();
        map.filter(|(_, value)| !value.is_object())
            .map(|(name, value)| format!("{name}={}", value.as_str().map_or_else(|| value.to_string(), str::to_owned)))
            .collect::<Vec<_>>()
            .join(" ")
    };
    list.line("Env", pairs("env"));
    for (label, text) in crate::workloads::attached::lines(app) {
        list.line(label, text);
    }
    list.line("Standby", crate::workloads::volumes::standby::policy(&app["standby"]));
    list.line("Labels", pairs("labels"));
    let constraints = app["constraints"].as_array().into_iter().flatten();
    let constraints =
        constraints.map(|parts| parts.as_array().into_iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>().join(" "));
    list.line("Constraints", constraints.collect::<Vec<_>>().join("; "));
    list.line("Priority", if app["highPriority"] == true { "high: placed before other apps" } else { "" });
    let checks = |key: &str| app[key].as_array().into_iter().flatten().map(check_line).collect::<Vec<_>>().join("; ");
    list.line("Health", checks("healthChecks"));
    list.line("Readiness", checks("readinessChecks"));
    list.line("Check", app.get("check").map(Value::to_string).unwrap_or_default());
    let upgrade = &app["upgradeStrategy"];
    // A viewer gets files and downloads that cannot be read again.
    let mut without_files = app.clone();
    without_files.get_mut("files").map(Value::take);
    without_files.get_mut("fetch").map(Value::take);
    let definition = read_app(&without_files, None, Mode::Full, |_| None, &mut Search::default());
    if app["everyNode"] == true {
        let minimum = upgrade["minimumHealthCapacity"].as_f64().unwrap_or(1.0) * 100.0;
        list.line("Nodes", "one instance on every node that fits the constraints");
        list.line(
            "Upgrade",
            format!("each instance stops before its replacement starts; one at a time, or while {minimum:.0}% stay up"),
        );
    } else if let Ok(AppUpdate::Definition(app)) = &definition
        && app.stops_first()
    {
        let why = if app.is_exclusive() { "it writes a path of its node" } else { app.volume_rule() };
        list.line("Upgrade", format!("an instance stops before its replacement starts, because {why}"));
    } else if let (Some(minimum), Some(over)) =
        (upgrade["minimumHealthCapacity"].as_f64(), upgrade["maximumOverCapacity"].as_f64())
    {
        list.line("Upgrade", format!("at least {:.0}% up, at most {:.0}% more", minimum * 100.0, over * 100.0));
    }
    list.line("Notify", crate::workloads::attached::notify(app));
    list.line("Version", format!("{}; {}", text::instant(*version, zone), text::relative(*version, now)));
    list.line("Deployment", detail.rollout.as_ref().map_or("", |rollout| &rollout.deployment));
    if let Some(LastFailure { task, node, at, message }) = &progress.last_failure {
        list.line("Last failure", format!("{} on {node}, {}: {message}", short_task(task), text::relative(*at, now)));
    }
    out.push_str(&list.render());
    if !detail.tasks.is_empty() {
        out.push_str(&instance_table(&detail.tasks, progress.configured_at, now).render(style, true));
    }
    out + &crate::workloads::ends::render(&detail.ends, style, now)
}

/// `configured_at`: instances of versions before it are old.
fn instance_table(instances: &[Task], configured_at: Time, now: Timestamp) -> Table {
    // Only instances with volumes have numbers.
    let has_numbers = instances.iter().any(|task| task.instance.is_some());
    let has_addresses = instances.iter().any(|task| task.cluster_address.is_some());
    let mut columns = vec!["TASK", "NODE", "STATE", "SINCE", "HEALTH", "PORTS", "VERSION"];
    columns.extend(has_numbers.then_some("INSTANCE"));
    columns.extend(has_addresses.then_some("ADDRESS"));
    let mut table = Table::new(&columns);
    for task in instances.iter().sorted_by_key(|task| (task.instance, &task.id)) {
        let mut cells = vec![
            short_task(&task.id),
            task.node.clone(),
            tasks::state_word(task).to_owned(),
            text::span(now.as_millisecond() - task.started_at.unwrap_or(task.staged_at).millis()),
            task.health.map_or("", TaskHealth::label).to_owned(),
            task.ports.iter().join(","),
            if task.version < Some(configured_at) { "old" } else { "current" }.to_owned(),
        ];
        cells.extend(has_numbers.then(|| task.instance.map(|number| number.to_string()).unwrap_or_default()));
        cells.extend(has_addresses.then(|| task.cluster_address.clone().unwrap_or_default()));
        table.row(Some(tasks::status_dot(task)), cells);
    }
    table
}

/// Instances whose failed checks are shown at most.
const CAUSES_MAX: usize = 3;

/// The warnings of an app, the progress of its deployment, and the failed checks that neither of them names.
pub(super) fn warnings_and_rollout(detail: &AppDetail, style: Style, now: Timestamp) -> String {
    let rollout = detail.rollout.as_ref().map(|rollout| rollout_page(rollout, style, now)).unwrap_or_default();
    let status = detail.rollout_status.as_ref().map(|status| format!("Rollout: {}\n", status.summary)).unwrap_or_default();
    let is_shown = |one: &&drover_api::drover::OneOff| {
        use drover_api::drover::TaskState::{Running, Staging};
        matches!(one.state, None | Some(Staging | Running)) || Some(*one) == detail.one_offs.last()
    };
    let one_offs = detail.one_offs.iter().filter(is_shown).map(|one| {
        let state = one.state.map_or("queued".to_owned(), |state| crate::workloads::termination::describe(state, one.exit));
        format!("One-off: {}  {}  {state}\n", one.task, one.kind)
    });
    let shown = warning::render(&detail.warnings, style, now) + &one_offs.collect::<String>() + &status + &rollout;
    let causes = detail.tasks.iter().filter_map(|task| Some((task, task.health_cause.as_ref()?)));
    let lines = causes.filter(|(_, cause)| !shown.contains(*cause)).take(CAUSES_MAX).map(|(task, cause)| {
        format!("  {} on {} fails a check: {}\n", short_task(&task.id), task.node, text::hanging(cause, 4))
    });
    let lines: String = lines.collect();
    shown + &lines
}

/// Which new instance replaces which old one, and what that waits for.
fn rollout_page(rollout: &Rollout, style: Style, now: Timestamp) -> String {
    let mut table = Table::new(&["BEFORE", "AFTER", "WAITS FOR"]);
    for replacement in &rollout.instances {
        let cell =
            |one: &Option<Instance>| one.as_ref().map(|one| format!("{} on {}", one.state, one.node)).unwrap_or_default();
        let dot = if replacement.waits_for.is_some() { StatusDot::Busy } else { StatusDot::Good };
        table.row(
            Some(dot),
            vec![cell(&replacement.old), cell(&replacement.new), replacement.waits_for.clone().unwrap_or_default()],
        );
    }
    let (step, steps, since) = (rollout.step, rollout.steps.len(), text::relative(rollout.started_at, now));
    format!("Deployment: step {step} of {steps}, started {since}\n{}", table.render(style, true))
}

/// `HTTP /health every 10s`.
fn check_line(check: &Value) -> String {
    let command = check["command"]["value"].as_str();
    let words =
        [check["protocol"].as_str(), check["path"].as_str(), command].into_iter().flatten().collect::<Vec<_>>().join(" ");
    format!("{words} every {}s", text::number(check["intervalSeconds"].as_f64().unwrap_or_default()))
}

fn command(app: &Value) -> String {
    if let Some(cmd) = app["cmd"].as_str() {
        return cmd.to_owned();
    }
    let args = app["args"].as_array().into_iter().flatten().filter_map(Value::as_str);
    args.collect::<Vec<_>>().join(" ")
}

/// An entry of `init` or `sidecars`, with the resources that it adds.
fn sidecar(one: &Value) -> String {
    let image = one["container"]["docker"]["image"].as_str().map(|image| format!("image {image}"));
    let cpus = one["cpus"].as_f64().map(|cpus| format!("cpu {}", text::number(cpus)));
    let mem = one["mem"].as_f64().map(|mem| format!("mem {}", megabytes(mem)));
    let parts = [Some(command(one)).filter(|command| !command.is_empty()), image, cpus, mem];
    format!("{}: {}", one["name"].as_str().unwrap_or_default(), parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
}

/// The ports that clients use: a fixed host port, or else the service port. `with_both` adds the service port to a fixed one.
fn ports(app: &Value, with_both: bool) -> String {
    let defined = app["portDefinitions"].as_array().into_iter().flatten().filter_map(|port| port["port"].as_u64());
    let mapped = app["container"]["portMappings"].as_array().into_iter().flatten().filter_map(|port| {
        match (port["hostPort"].as_u64().filter(|port| *port != 0), port["servicePort"].as_u64()) {
            (Some(host), Some(service)) if with_both && host != service => Some(format!("{host} (service port {service})")),
            (host, service) => host.or(service).map(|port| port.to_string()),
        }
    });
    defined.map(|port| port.to_string()).chain(mapped).collect::<Vec<_>>().join(",")
}

/// Each agent has its own setting for the domain, which the masters do not have.
fn dns_name(app: &Value) -> Option<String> {
    let labels: Vec<&str> = app["id"].as_str()?.trim_start_matches('/').rsplit('/').collect();
    Some(format!("{}.drover.internal (with the default [dns] domain)", labels.join(".")))
}

/// Marathon counts memory and disk in MiB.
fn megabytes(amount: f64) -> String {
    // The cast saturates. The masters reject such amounts anyway.
    text::size((amount * 1048576.0) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    fn now() -> Timestamp {
        "2026-11-22T12:00:00Z".parse().unwrap()
    }

    fn app(id: &str, more: Value) -> Value {
        let mut app = json!({"id": id, "cmd": "run", "cpus": 0.5, "mem": 512, "portDefinitions": [{"port": 10000}]});
        app.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        app
    }

    fn item(id: &str, state: &str, running: u32, instances: u32) -> Value {
        json!({
            "id": id, "state": state, "instances": instances, "running": running, "up": running, "cells": {}, "cpus": 0.5, "memBytes": 1,
            "version": "2026-11-22T10:00:00.000Z", "owner": "nixos",
        })
    }

    #[test]
    fn the_list_shows_the_state_of_each_app() {
        let apps = [
            app("/shop/web", json!({})),
            app("/shop/api", json!({"deployments": [{"id": "1f3c0000-1111"}]})),
            app("/old", json!({"portDefinitions": []})),
            app("/deleted", json!({})),
            app("/ml", json!({"cpus": 4, "mem": 16384})),
        ];
        let states = [
            ("/shop/web", "healthy", 4, 4),
            ("/shop/api", "deploying", 2, 4),
            ("/old", "suspended", 0, 0),
            ("/ml", "waiting", 0, 1),
        ]
        .map(|(id, state, running, wanted)| (id.to_owned(), serde_json::from_value(item(id, state, running, wanted)).unwrap()));
        assert_eq!(
            table(&apps, &states.into(), false, now()).render(PLAIN, true),
            "  APP        HEALTH     INST  CPU  MEM   PORTS  DEPLOY    CHANGED
● /shop/web  healthy    4/4   0.5  512M  10000  –         2h ago
↻ /shop/api  deploying  2/4   0.5  512M  10000  1f3c0000  2h ago
○ /old       suspended  0/0   0.5  512M  –      –         2h ago
× /ml        waiting    0/1   4    16G   10000  –         2h ago
"
        );
    }

    #[test]
    fn the_page_shows_definition_and_instances() {
        let shown = app(
            "/shop/web",
            json!({
                "env": {"CACHE": "on"}, "constraints": [["rack", "UNIQUE"]],
                "healthChecks": [{"protocol": "HTTP", "path": "/health", "intervalSeconds": 10}],
                "upgradeStrategy": {"minimumHealthCapacity": 1, "maximumOverCapacity": 0.5},
            }),
        );
        let detail: AppDetail = serde_json::from_value(json!({
            "apiVersion": "drover/v1", "app": item("/shop/web", "waiting", 1, 2), "warnings": [],
            "tasks": [{
                "id": "shop_web.0b1c2d3e-4f5a", "node": "n1", "state": "running", "reason": "", "unit": "", "ports": [31000],
                "stagedAt": "2026-11-22T10:00:00Z", "startedAt": "2026-11-22T11:00:00Z", "version": "2026-11-22T10:00:00Z",
            }],
        }))
        .unwrap();
        let failure = json!({"task": "shop_web.aaaaaaaa-1", "node": "n2", "message": "exit 3", "at": "2026-11-22T11:59:00Z"});
        let last_failure = serde_json::from_value(failure).unwrap();
        let progress = DeployProgress { configured_at: detail.app.version, last_failure, ..DeployProgress::default() };
        assert_eq!(
            page(&shown, &detail, &progress, &Uncertified::default(), PLAIN, &TimeZone::UTC, now()),
            "\
× /shop/web  waiting  1/2 instances
         Owner: nixos
       Command: run
          Each: cpu 0.5, mem 512M
         Ports: 10000
      DNS name: web.shop.drover.internal (with the default [dns] domain)
           Env: CACHE=on
   Constraints: rack UNIQUE
        Health: HTTP /health every 10s
       Upgrade: at least 100% up, at most 50% more
       Version: Sun 2026-11-22 10:00:00 UTC; 2h ago
  Last failure: shop_web.aaaaaaaa on n2, 1min ago: exit 3
  TASK               NODE  STATE    SINCE  HEALTH  PORTS  VERSION
● shop_web.0b1c2d3e  n1    running  1h     –       31000  current
"
        );
    }

    #[test]
    fn a_fixed_host_port_is_shown_before_the_service_port() {
        let mappings = json!([{"hostPort": 5432, "servicePort": 10001}, {"hostPort": 0, "servicePort": 10002}]);
        let app = json!({"id": "/db", "container": {"portMappings": mappings}});
        assert_eq!([false, true].map(|both| ports(&app, both)), ["5432,10002", "5432 (service port 10001),10002"]);
        assert!(dns_name(&json!({"id": "/worker"})).is_some_and(|name| name.starts_with("worker.drover.internal ")));
    }
}
