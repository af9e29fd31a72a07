//! How many instances a service has, with which resources, where they run, and how they are replaced.

use crate::app::{App, segment};
use crate::field::{Field, number};
use serde_json::{Value, json};

/// Compose reserves nothing by default. These are small, and let placement spread the services.
const CPUS_DEFAULT: f64 = 0.1;
const MEBIBYTES_DEFAULT: f64 = 128.0;

/// When a rollout with `failure_action` has failed.
const DEADLINE: &str = "10min";

pub(crate) fn translate(service: &Field<'_>, app: &mut App) {
    let deploy = service.member("deploy");
    let instances = either(deploy.member("replicas"), service.member("scale")).count().unwrap_or(1);
    match deploy.member("mode").choice(&["replicated", "global", "replicated-job", "global-job"]) {
        Some("global") => app.set("everyNode", true),
        Some("global-job") => deploy.member("mode").refuse("is not supported: write a job with everyNode"),
        _ => app.set("instances", instances),
    }
    resources(service, app);
    gpus(service, app);
    service.member("devices").items().iter().for_each(|at| device(at, app));
    placement(&deploy.member("placement"), app);
    updates(&deploy.member("update_config"), instances, app);
    app.set("backoffSeconds", deploy.at("restart_policy.delay").seconds().map(number));
}

/// The first of two spellings that is used.
fn either<'a>(first: Field<'a>, second: Field<'a>) -> Field<'a> {
    if first.is_set() { first } else { second }
}

fn resources(service: &Field<'_>, app: &mut App) {
    let (limits, reservations) = (service.at("deploy.resources.limits"), service.at("deploy.resources.reservations"));
    // Like 0, -1 means that there is no limit.
    let limited = |at: &Field<'_>| *at.value != -1 && at.value != "-1";
    let cpus = |at: Field<'_>| Some(at).filter(limited)?.number().filter(|cpus| *cpus > 0.0);
    let mebibytes =
        |at: Field<'_>| Some(at).filter(limited)?.bytes().filter(|bytes| *bytes > 0.0).map(|bytes| (bytes / 1048576.0).ceil());
    let reserved = |default: f64, limit: Option<f64>| limit.map_or(default, |limit| limit.min(default));

    let limit = cpus(either(limits.member("cpus"), service.member("cpus")));
    app.set("cpus", number(cpus(reservations.member("cpus")).unwrap_or(reserved(CPUS_DEFAULT, limit))));
    app.set("resourceLimits.cpus", limit.map(number));

    let limit = mebibytes(either(limits.member("memory"), service.member("mem_limit")));
    let reservation = mebibytes(either(reservations.member("memory"), service.member("mem_reservation")));
    app.set("mem", number(reservation.unwrap_or(reserved(MEBIBYTES_DEFAULT, limit))));
    app.set("resourceLimits.mem", limit.map_or("unlimited".into(), number));

    // A unit always has a limit; this is the most that the kernel counts.
    let processes = either(limits.member("pids"), service.member("pids_limit")).integer().filter(|count| *count != 0);
    app.set("unit.TasksMax", processes.map(|count| if count < 0 { 1 << 22 } else { count.min(1 << 22) }.to_string()));
}

fn gpus(service: &Field<'_>, app: &mut App) {
    let (short, devices) = (service.member("gpus"), service.at("deploy.resources.reservations.devices").items());
    for device in devices.iter().filter(|device| !device.member("capabilities").texts().contains(&"gpu".to_owned())) {
        device.refuse("only the capability gpu is supported; for other devices set x-drover.devices");
    }
    let counts = match short.value.is_string() {
        true => vec![short],
        false => short.items().iter().chain(&devices).map(|request| request.member("count")).collect(),
    };
    let count = |at: &Field<'_>| {
        if !at.is_set() || at.value == "all" || *at.value == -1 {
            at.report("each task gets one GPU to itself; name a number for more");
            return 1;
        }
        u64::from(at.count().unwrap_or_default())
    };
    app.set("gpus", Some(counts.iter().map(count).sum::<u64>()).filter(|count| *count > 0));
}

/// Nodes grant devices by name, so the path becomes one: `net-tun` for `/dev/net/tun`.
fn device(at: &Field<'_>, app: &mut App) {
    let source = at.member("source").text().unwrap_or_default();
    let is_moved = at.member("target").word().is_some_and(|target| target != source);
    let is_restricted = at.member("permissions").word().is_some_and(|rights| !rights.contains('r') || !rights.contains('w'));
    let Some(path) = source.strip_prefix("/dev/").filter(|_| !is_moved && !is_restricted) else {
        return at.refuse("a task reads and writes a device at its path on the node: write only /dev/NAME, or set gpus");
    };
    let name = segment(&path.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-"));
    at.report(format!("only nodes with shared = [{source:?}] in [agent.devices.{name}] run the service"));
    app.push("devices", name.into());
}

fn placement(at: &Field<'_>, app: &mut App) {
    let field = |name: &str| match name.trim() {
        "node.hostname" => Some("hostname".to_owned()),
        name => name.strip_prefix("node.labels.").map(str::to_owned),
    };
    for constraint in at.member("constraints").items() {
        let text = constraint.text().unwrap_or_default();
        let Some((name, value)) = text.split_once("==").or(text.split_once("!=")) else {
            constraint.refuse("must be NAME == VALUE or NAME != VALUE");
            continue;
        };
        let escaped = |letter: char| {
            if letter.is_ascii_punctuation() && !"<>".contains(letter) { format!("\\{letter}") } else { letter.into() }
        };
        match field(name) {
            Some(field) if text.contains("==") => app.push("constraints", json!([field, "IS", value.trim()])),
            Some(field) => {
                app.push("constraints", json!([field, "UNLIKE", value.trim().chars().map(escaped).collect::<String>()]))
            }
            None if ["node.role", "node.platform.os"].contains(&name.trim()) => {
                constraint.report("has no effect: all nodes that run tasks are alike in this");
            }
            None => constraint.refuse("only node.hostname and node.labels.NAME, an attribute of the nodes, are supported"),
        }
    }
    for spread in at.member("preferences").items().iter().map(|preference| preference.member("spread")) {
        if let Some(field) = spread.parsed("node.labels.NAME", field) {
            app.push("constraints", json!([field, "GROUP_BY"]));
        }
    }
    if let Some(most) = at.member("max_replicas_per_node").count().filter(|most| *most > 0) {
        app.push("constraints", json!(["hostname", "MAX_PER", most.to_string()]));
    }
}

fn updates(at: &Field<'_>, instances: u32, app: &mut App) {
    // 0 means all together.
    let share = |count: u32| if count == 0 { 1.0 } else { (f64::from(count) / f64::from(instances.max(1))).min(1.0) };
    let (order, parallelism) = (at.member("order").choice(&["start-first", "stop-first"]), at.member("parallelism").count());
    let strategy =
        |minimum: f64, over: f64| json!({"minimumHealthCapacity": number(minimum), "maximumOverCapacity": number(over)});
    // drover rounds the instances that stay up, and the additional ones down.
    let (down, up) = (|share: f64| (share * 1e3).floor() / 1e3, |share: f64| (share * 1e3).ceil() / 1e3);
    app.set(
        "upgradeStrategy",
        match (order, parallelism) {
            (Some("stop-first"), _) => strategy(down(1.0 - share(parallelism.unwrap_or(1))), 0.0),
            (_, Some(count)) => strategy(1.0, up(share(count))),
            _ => Value::Null,
        },
    );
    app.set("settlingSeconds", at.member("monitor").seconds().map(number));
    match at.member("failure_action").choice(&["continue", "pause", "rollback"]) {
        Some("rollback") => app.set("rollout", json!({"deadline": DEADLINE, "rollback": true})),
        Some("pause") => app.set("rollout.deadline", DEADLINE),
        _ => {}
    }
}
