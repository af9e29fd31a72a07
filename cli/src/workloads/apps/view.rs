//! The tables of `drover apps`.

use crate::names::short_task;
use crate::screen::{KeyValueList, StatusDot, Style, Table};
use crate::{text, wait, warning};
use drover_api::drover::{AppDetail, AppItem, AppState, Instance, Rollout, Time};
use drover_api::members::Search;
use drover_api::v2::definition::{AppUpdate, Mode, read_app};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};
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
        let state = app["id"].as_str().and_then(|id| states.get(id));
        let (dot, word) = state.map_or_else(|| health(app), |app| (state_dot(app.state), app.state.label()));
        let number = |key: &str| app.get(key).and_then(Value::as_f64).unwrap_or(0.0);
        let deployments = app.get("deployments").and_then(Value::as_array).into_iter().flatten();
        let deployments: Vec<String> = deployments
            .filter_map(|deployment| deployment.get("id")?.as_str())
            .map(|id| id.chars().take(8).collect())
            .collect();
        let changed = app["version"].as_str().and_then(parse_time).map(|at| text::relative(at, now)).unwrap_or_default();
        let mut cells = vec![
            app["id"].as_str().unwrap_or_default().to_owned(),
            word.to_owned(),
            format!("{}/{}", app["tasksRunning"].as_u64().unwrap_or(0), app["instances"].as_u64().unwrap_or(0)),
            text::number(number("cpus")),
            megabytes(number("mem")),
            ports(app, false),
            deployments.join(","),
            changed,
        ];
        if has_reasons {
            cells.push(state.and_then(|app| app.reason.clone()).unwrap_or_default());
        }
        if wide {
            cells.push(app["version"].as_str().unwrap_or_default().to_owned());
            cells.push(command(app));
        }
        table.row(Some(dot), cells);
    }
    table
}

/// The state of an app in the words of `apps show`, and in lists of masters of the first release, which do not return it.
fn health(app: &Value) -> (StatusDot, &'static str) {
    let number = |key: &str| app.get(key).and_then(Value::as_u64).unwrap_or(0);
    let has = |key: &str| app.get(key).and_then(Value::as_array).is_some_and(|list| !list.is_empty());
    let (wanted, running) = (number("instances").saturating_sub(number("tasksFinished")), number("tasksRunning"));
    let up = app.get("tasksUp").and_then(Value::as_u64).unwrap_or(running);
    let healthy = if has("healthChecks") { number("tasksHealthy") } else { running };
    match () {
        () if has("deployments") => (StatusDot::Busy, "deploying"),
        () if wanted == 0 && running == 0 && number("tasksFinished") > 0 => (StatusDot::Off, "finished"),
        () if wanted == 0 && running == 0 => (StatusDot::Off, "stopped"),
        () if number("tasksUnhealthy") > 0 => (StatusDot::Bad, "unhealthy"),
        () if healthy >= wanted && up < wanted => (StatusDot::Busy, "starting"),
        () if healthy >= wanted && has("healthChecks") => (StatusDot::Good, "healthy"),
        () if healthy >= wanted => (StatusDot::Good, "running"),
        // The instances run, but have not passed their health checks yet.
        () if number("tasksStaged") > 0 || running >= wanted => (StatusDot::Busy, "starting"),
        () => (StatusDot::Bad, "waiting"),
    }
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
    owner: Option<&str>,
    is_failing: bool,
    style: Style,
    zone: &TimeZone,
    now: Timestamp,
) -> String {
    let (dot, word) = match health(app) {
        // Between two exits, the instances of a failing app run.
        (StatusDot::Good | StatusDot::Busy, _) if is_failing => (StatusDot::Bad, "failing"),
        other => other,
    };
    let text_of = |key: &str| app[key].as_str().unwrap_or_default();
    let number = |key: &str| app.get(key).and_then(Value::as_f64).unwrap_or(0.0);
    let running = app["tasksRunning"].as_u64().unwrap_or(0);
    let wanted = app["instances"].as_u64().unwrap_or(0);
    let mut out = format!("{} {}  {word}  {running}/{wanted} instances\n", style.dot(dot), text_of("id"));
    let when = |text: &str| parse_time(text).map(|at| format!("{}; {}", text::instant(at, zone), text::relative(at, now)));
    let mut list = KeyValueList::default();
    list.line("Owner", owner.unwrap_or_default());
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
    list.line("Routes", crate::workloads::container::routes(app));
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
    list.line("Labels", pairs("labels"));
    let constraints = app["constraints"].as_array().into_iter().flatten();
    let constraints =
        constraints.map(|parts| parts.as_array().into_iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>().join(" "));
    list.line("Constraints", constraints.collect::<Vec<_>>().join("; "));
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
        let why = if app.is_exclusive() { "it writes a path of its node" } else { "a volume has one writer" };
        list.line("Upgrade", format!("an instance stops before its replacement starts, because {why}"));
    } else if let (Some(minimum), Some(over)) =
        (upgrade["minimumHealthCapacity"].as_f64(), upgrade["maximumOverCapacity"].as_f64())
    {
        list.line("Upgrade", format!("at least {:.0}% up, at most {:.0}% more", minimum * 100.0, over * 100.0));
    }
    list.line("Notify", crate::workloads::attached::notify(app));
    list.line("Version", when(text_of("version")).unwrap_or_default());
    let deployments = app["deployments"].as_array().into_iter().flatten().filter_map(|deployment| deployment["id"].as_str());
    list.line("Deployment", deployments.collect::<Vec<_>>().join(", "));
    if let Some(failure) = app.get("lastTaskFailure") {
        let at = failure["timestamp"]
            .as_str()
            .and_then(parse_time)
            .map(|at| format!(", {}", text::relative(at, now)))
            .unwrap_or_default();
        let message = failure["message"].as_str().unwrap_or_default();
        list.line(
            "Last failure",
            format!(
                "{} on {}{at}: {message}",
                short_task(failure["taskId"].as_str().unwrap_or_default()),
                failure["host"].as_str().unwrap_or_default()
            ),
        );
    }
    out.push_str(&list.render());
    let mut tasks: Vec<&Value> = app["tasks"].as_array().into_iter().flatten().collect();
    tasks.sort_by_key(|task| task["instance"].as_u64());
    if let Some(last) = tasks.last() {
        // Only instances with volumes have numbers.
        let (has_numbers, has_addresses) =
            (!last["instance"].is_null(), crate::workloads::container::network(app) == "cluster");
        let mut columns = vec!["TASK", "NODE", "STATE", "SINCE", "HEALTH", "PORTS", "VERSION"];
        columns.extend(has_numbers.then_some("INSTANCE"));
        columns.extend(has_addresses.then_some("ADDRESS"));
        let mut table = Table::new(&columns);
        for task in tasks {
            let mut cells = task_cells(task, app, now);
            cells.extend(has_numbers.then(|| task["instance"].as_u64().map(|number| number.to_string()).unwrap_or_default()));
            cells.extend(has_addresses.then(|| task["ipAddresses"][0]["ipAddress"].as_str().unwrap_or_default().to_owned()));
            table.row(Some(task_dot(task)), cells);
        }
        out.push_str(&table.render(style, true));
    }
    out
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

fn task_dot(task: &Value) -> StatusDot {
    match task["state"].as_str() {
        Some("TASK_RUNNING") if task_health(task) == "failing" => StatusDot::Bad,
        Some("TASK_RUNNING") => StatusDot::Good,
        Some("TASK_STAGING" | "TASK_STARTING" | "TASK_KILLING") => StatusDot::Busy,
        _ => StatusDot::Bad,
    }
}

pub(super) fn task_health(task: &Value) -> &'static str {
    let results = task["healthCheckResults"].as_array().map(Vec::as_slice).unwrap_or_default();
    match results {
        [] => "",
        all if all.iter().all(|result| result["alive"] == json!(true)) => "ok",
        _ => "failing",
    }
}

fn task_cells(task: &Value, app: &Value, now: Timestamp) -> Vec<String> {
    let text_of = |key: &str| task[key].as_str().unwrap_or_default();
    let since = [text_of("startedAt"), text_of("stagedAt")].into_iter().find_map(parse_time);
    let ports = task["ports"].as_array().into_iter().flatten().filter_map(Value::as_u64);
    let is_old = text_of("version") < app["versionInfo"]["lastConfigChangeAt"].as_str().unwrap_or_default();
    vec![
        short_task(text_of("id")),
        wait::node_of(task).to_owned(),
        text_of("state").trim_start_matches("TASK_").to_lowercase().replace('_', "-"),
        since.map(|at| text::span(now.as_millisecond() - at.millis())).unwrap_or_default(),
        task_health(task).to_owned(),
        ports.map(|port| port.to_string()).collect::<Vec<_>>().join(","),
        if is_old { "old".to_owned() } else { "current".to_owned() },
    ]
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

/// Only an app with a port or on the cluster network has a name. Each agent has its own setting for the domain, which the masters do not have.
fn dns_name(app: &Value) -> Option<String> {
    let labels: Vec<&str> = app["id"].as_str()?.trim_start_matches('/').rsplit('/').collect();
    (!ports(app, false).is_empty() || crate::workloads::container::network(app) == "cluster")
        .then(|| format!("{}.drover.internal (with the default [dns] domain)", labels.join(".")))
}

/// Marathon counts memory and disk in MiB.
fn megabytes(amount: f64) -> String {
    // The cast saturates. The masters reject such amounts anyway.
    text::size((amount * 1048576.0) as u64)
}

pub(crate) fn parse_time(text: &str) -> Option<Time> {
    text.parse::<Timestamp>().ok().map(|at| Time(at.as_microsecond()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;

    fn now() -> Timestamp {
        "2026-11-22T12:00:00Z".parse().unwrap()
    }

    fn app(id: &str, wanted: u64, running: u64, more: Value) -> Value {
        let mut app = json!({
            "id": id, "cmd": "run", "instances": wanted, "tasksRunning": running, "tasksStaged": 0, "tasksHealthy": 0, "tasksUnhealthy": 0,
            "cpus": 0.5, "mem": 512, "deployments": [], "portDefinitions": [{"port": 10000}], "version": "2026-11-22T10:00:00.000Z",
        });
        app.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        app
    }

    #[test]
    fn the_list_shows_the_state_of_each_app() {
        let apps = [
            app("/shop/web", 4, 4, json!({"healthChecks": [{}], "tasksHealthy": 4})),
            app("/shop/api", 4, 2, json!({"deployments": [{"id": "1f3c0000-1111"}]})),
            app("/old", 0, 0, json!({"portDefinitions": []})),
            app("/sick", 1, 1, json!({"tasksUnhealthy": 1})),
            app("/ml", 1, 0, json!({"cpus": 4, "mem": 16384})),
            app("/new", 2, 1, json!({"tasksStaged": 1})),
            app("/slow", 1, 1, json!({"healthChecks": [{}]})),
        ];
        assert_eq!(
            table(&apps, &BTreeMap::new(), false, now()).render(PLAIN, true),
            "  APP        HEALTH     INST  CPU  MEM   PORTS  DEPLOY    CHANGED
● /shop/web  healthy    4/4   0.5  512M  10000  –         2h ago
↻ /shop/api  deploying  2/4   0.5  512M  10000  1f3c0000  2h ago
○ /old       stopped    0/0   0.5  512M  –      –         2h ago
× /sick      unhealthy  1/1   0.5  512M  10000  –         2h ago
× /ml        waiting    0/1   4    16G   10000  –         2h ago
↻ /new       starting   1/2   0.5  512M  10000  –         2h ago
↻ /slow      starting   1/1   0.5  512M  10000  –         2h ago
"
        );
    }

    #[test]
    fn the_page_shows_definition_and_instances() {
        let shown = app(
            "/shop/web",
            2,
            1,
            json!({
                "env": {"CACHE": "on"}, "constraints": [["rack", "UNIQUE"]],
                "healthChecks": [{"protocol": "HTTP", "path": "/health", "intervalSeconds": 10}],
                "upgradeStrategy": {"minimumHealthCapacity": 1, "maximumOverCapacity": 0.5},
                "versionInfo": {"lastConfigChangeAt": "2026-11-22T10:00:00.000Z"},
                "lastTaskFailure": {"taskId": "shop_web.aaaaaaaa-1", "host": "n2", "message": "exit 3", "timestamp": "2026-11-22T11:59:00.000Z"},
                "tasks": [{
                    "id": "shop_web.0b1c2d3e-4f5a", "host": "n1", "state": "TASK_RUNNING", "ports": [31000],
                    "startedAt": "2026-11-22T11:00:00.000Z", "version": "2026-11-22T10:00:00.000Z", "healthCheckResults": [],
                }],
            }),
        );
        assert_eq!(
            page(&shown, Some("nixos"), false, PLAIN, &TimeZone::UTC, now()),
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
        assert_eq!(dns_name(&json!({"id": "/worker"})), None);
    }
}
