//! The client as people run it, against recorded answers: what it prints, what it asks, how it exits.

#![allow(clippy::unwrap_used, reason = "helpers beside the tests panic as the tests do")]

mod access;
mod compose;
mod contexts;
mod copying;
mod crontab;
mod draining;
mod events;
mod exits;
mod files;
mod founding;
mod images;
mod joining;
mod losses;
mod names;
mod owner;
mod releases;
mod rollouts;
mod secrets;
mod skipped;
mod support;
mod terminal;
mod volumes;

use drover_api::drover::DeployProgress;
use serde_json::{Value, json};
use support::{Answer, End, Outcome, Server, drover, finish};

pub(crate) const V1: &str = "2026-11-22T10:00:00.000Z";
const V2: &str = "2026-11-22T11:00:00.000Z";
const APPS: &str = "GET /drover/v1/apps";
const SSE: &str = "text/event-stream";
const NDJSON: &str = "application/x-ndjson";

/// An app as Marathon's API shows it, with these tasks: id and version; all of them running.
fn app(id: &str, instances: u64, version: &str, tasks: &[(&str, &str)]) -> Value {
    let tasks: Vec<Value> = tasks
        .iter()
        .map(|(id, version)| json!({"id": id, "node": "n1", "state": "TASK_RUNNING", "up": true, "version": version, "startedAt": V1, "ports": [31000]}))
        .collect();
    json!({
        "id": id, "cmd": "run", "instances": instances, "cpus": 0.5, "mem": 128, "version": version,
        "versionInfo": {"lastConfigChangeAt": version, "lastScalingAt": version}, "portDefinitions": [{"port": 10000}], "deployments": [],
        "tasksRunning": tasks.len(), "tasksStaged": 0, "tasksHealthy": 0, "tasksUnhealthy": 0, "tasks": tasks,
    })
}

fn shown(app: Value) -> Answer {
    Answer::json(200, json!({"app": app}))
}

/// The same app as drover's API shows it. Its `state` is healthy unless it has another one.
fn item(app: &Value) -> Value {
    let instance = |task: &Value| json!({"task": task["id"], "node": "n1", "isCurrent": task["version"] == app["version"], "isUp": task["up"]});
    let facts = json!({
        "isDeployed": false, "isScaled": false, "isActive": false, "version": app["version"], "configuredAt": app["version"],
        "wanted": app["instances"], "finished": 0, "instances": app["tasks"].as_array().unwrap().iter().map(instance).collect::<Value>(),
        "rolloutStatus": app["rolloutStatus"], "lastFailure": app["lastFailure"],
    });
    let progress = serde_json::from_value::<DeployProgress>(facts).unwrap().judged(false);
    json!({
        "id": app["id"], "state": app["state"].as_str().unwrap_or("healthy"), "instances": app["instances"], "version": app["version"],
        "running": app["tasksRunning"], "up": app["tasksRunning"], "cells": {}, "cpus": 0.5, "memBytes": 1, "progress": progress,
    })
}

/// The response of [`APPS`].
fn listed(apps: &[Value]) -> Answer {
    ok(json!({"apiVersion": "drover/v1", "apps": apps.iter().map(item).collect::<Value>()}))
}

/// Lets the server respond to all that `apps show` asks for.
fn show(server: &Server, app: &Value) {
    let id = app["id"].as_str().unwrap();
    let task =
        |task: &Value| json!({"id": task["id"], "node": "n1", "state": "running", "reason": "", "unit": "", "stagedAt": V1});
    let tasks: Value = app["tasks"].as_array().unwrap().iter().map(task).collect();
    let detail = json!({"apiVersion": "drover/v1", "app": item(app), "warnings": [], "tasks": tasks});
    server.on(&format!("GET /v2/apps{id}"), [shown(app.clone())]).on(&format!("GET /drover/v1/apps{id}"), [ok(detail)]);
    server.on("GET /drover/v1/volumes", [ok(json!({"apiVersion": "drover/v1", "volumes": []}))]);
}

fn ok(body: Value) -> Answer {
    Answer::json(200, body)
}

fn run(server: &Server, words: &[&str]) -> Outcome {
    finish(server.drover(words))
}

/// A file to be deployed, and the directory that keeps it.
fn file(name: &str, text: &str) -> (tempfile::TempDir, String) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(name);
    std::fs::write(&path, text).unwrap();
    let path = path.to_str().unwrap().to_owned();
    (dir, path)
}

/// What the masters say of a file with one app.
fn applied(deployment: &str, before: Option<Value>, after: Value) -> Answer {
    let change = json!({"name": after["id"], "before": before, "after": after});
    ok(json!({"apiVersion": "drover/v1", "deployment": deployment, "version": V2, "apps": [change], "jobs": []}))
}

/// A server on which deploying `/web` begins as deployment d1 and takes `looks` looks.
fn deploying(looks: usize, after: Value) -> Server {
    let server = Server::start();
    let under_way = std::iter::repeat_n(ok(json!([{"id": "d1", "affectedApps": ["/web"]}])), looks);
    server.on("POST /drover/v1/apply", [applied("d1", None, app("/web", 2, V2, &[]))]);
    server.on("GET /v2/deployments", under_way.chain([ok(json!([]))]));
    server.on("GET /v2/apps/web", [shown(app("/web", 2, V2, &[]))]);
    server.on(APPS, [listed(&[app("/web", 2, V2, &[])]), listed(&[after])]);
    server
}

#[test]
fn nobody_there_is_69_with_something_to_try() {
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = free.local_addr().unwrap().to_string();
    drop(free);
    let outcome = finish(drover(&["--addr", &address, "status"]));
    outcome.expect(
        69,
        &[
            "error: no master can be reached\n",
            &format!("because: http://{address}: "),
            "refused",
            "\ntry: ",
            "\ncode: D2001\n",
        ],
    );
    assert_eq!(outcome.out, "");
    // Of two addresses it is enough that one answers.
    let server = Server::start();
    server.on("GET /v2/apps", [ok(json!({"apps": []}))]).on(APPS, [listed(&[])]);
    let both = format!("{address},{}", server.address);
    finish(drover(&["--addr", &both, "apps", "list"])).expect(0, &["No apps."]);
}

#[test]
fn a_master_without_a_leader_is_passed_over() {
    let (without, with) = (Server::start(), Server::start());
    let problem = json!({"error": "no leader is known", "code": "D1001", "try": "drover masters list"});
    without.on("GET /drover/v1/nodes", [Answer::problem(503, problem.clone())]);
    with.on("GET /drover/v1/nodes", [ok(json!({"apiVersion": "drover/v1", "nodes": []}))]);
    finish(drover(&["nodes", "list", "--addr", &format!("{},{}", without.address, with.address)])).expect(0, &[]);
    finish(drover(&["nodes", "list", "--addr", &without.address]))
        .expect(69, &["error: no leader is known", "try: drover masters list", "code: D1001"]);
}

#[test]
fn a_write_that_may_have_happened_is_not_repeated() {
    let (first, second) = (Server::start(), Server::start());
    let path = "POST /drover/v1/jobs/etl/run";
    let both = format!("{},{}", first.address, second.address);
    second.on(path, [Answer::json(201, json!({"apiVersion": "drover/v1", "run": etl_run(json!({}))}))]);
    for (status, code, asked) in [(504, "D1012", 0), (503, "D1001", 1)] {
        first.on("GET /drover/v1/jobs/etl", [job(&[])]);
        first.on(path, [Answer::problem(status, json!({"error": "it may or may not happen", "code": code}))]);
        let outcome = finish(drover(&["--addr", &both, "jobs", "run", "etl"]));
        assert_eq!(second.asked_of(path).len(), asked, "{status}: {outcome:?}");
        assert_eq!(first.asked_of(path).len(), 1 + asked, "{status}: {outcome:?}");
    }
}

#[test]
fn a_list_comes_in_every_format() {
    let server = Server::start();
    let mut apps = [app("/b", 1, V1, &[("b.1", V1)]), app("/a", 0, V1, &[])];
    apps[1]["state"] = json!("suspended");
    server.on("GET /v2/apps", [ok(json!({"apps": apps}))]).on(APPS, [listed(&apps)]);
    let table = run(&server, &["apps", "list"]);
    table.expect(0, &[]);
    let lines: Vec<&str> = table.out.lines().collect();
    assert_eq!(lines[0], "  APP  HEALTH     INST  CPU  MEM   PORTS  DEPLOY  CHANGED");
    assert!(lines[1].starts_with("○ /a   suspended  0/0   0.5  128M  10000  –       "), "{table:?}");
    assert!(lines[2].starts_with("● /b   healthy    1/1 "), "{table:?}");
    assert!(!table.out.contains('\x1b'));
    assert!(run(&server, &["apps", "list", "--color", "always"]).out.contains("\x1b[32m●\x1b[0m /b"));
    assert!(
        finish({
            let mut command = server.drover(&["apps", "list", "--no-legend"]);
            command.env("LC_ALL", "C");
            command
        })
        .out
        .starts_with("o /a  suspended  0/0  0.5  128M  10000  -  ")
    );

    assert_eq!(run(&server, &["apps", "list", "-o", "name"]).out, "/a\n/b\n");
    let json: Value = serde_json::from_str(&run(&server, &["-o", "json", "apps", "list"]).out).unwrap();
    assert_eq!((&json["apiVersion"], &json["apps"][1]), (&json!("drover/v1"), &apps[0]));
    let lines = run(&server, &["apps", "list", "-o", "jsonl"]).out;
    assert_eq!(
        lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).collect::<Vec<_>>(),
        [apps[1].clone(), apps[0].clone()]
    );
}

#[test]
fn a_deployment_is_waited_for_and_told_about() {
    let server = deploying(2, app("/web", 2, V2, &[("web.aaaaaaaa-1", V2), ("web.bbbbbbbb-2", V2)]));
    let (_dir, path) = file("web.toml", "id = \"/web\"\ncmd = \"run\"\ninstances = 2\n");
    let outcome = run(&server, &["apps", "deploy", "-f", &path]);
    outcome
        .expect(0, &["created /web, 2 instances\n", "[1/2] web.aaaaaaaa  n1  running  ", "[2/2] web.bbbbbbbb  n1  running  "]);
    assert!(outcome.out.starts_with("● /web  2/2 running after "), "{outcome:?}");
    let sent = &server.asked_of("POST /drover/v1/apply")[0];
    assert_eq!(
        sent.body,
        json!({"apps": [{"id": "/web", "cmd": "run", "instances": 2}], "jobs": [], "force": false, "dryRun": false})
    );
    // It listened before it changed anything.
    let order: Vec<String> = server.asked().into_iter().map(|asked| asked.path).collect();
    let at = |path: &str| order.iter().position(|asked| asked.starts_with(path)).unwrap();
    assert!(at("/drover/v1/events") < at("/drover/v1/apply"), "{order:?}");
}

#[test]
fn a_deployment_that_is_not_waited_for_is_only_accepted() {
    let server = deploying(1000, app("/web", 2, V2, &[]));
    let (_dir, path) = file("web.json", r#"{"id": "/web", "cmd": "run", "instances": 2}"#);
    let outcome = run(&server, &["apply", "-f", &path, "--no-block", "-o", "json"]);
    outcome.expect(0, &[]);
    let value: Value = serde_json::from_str(&outcome.out).unwrap();
    assert_eq!(value, json!({"apiVersion": "drover/v1", "outcome": "accepted", "deployment": "d1", "apps": ["/web"]}));
    assert!(server.asked_of("GET /v2/deployments").is_empty());
}

#[test]
fn what_finds_no_place_is_5_with_each_reason() {
    let server = deploying(1000, app("/web", 2, V2, &[]));
    let refused =
        |node: &str| json!({"node": node, "reasons": [{"kind": "mem", "message": "mem: 16384 MiB needed, 2048 MiB free"}]});
    server.on("GET /drover/v1/why/apps/web", [ok(json!({
        "apiVersion": "drover/v1", "subject": {"kind": "app", "name": "/web"}, "wanted": 2, "running": 0, "summary": "no node has 16G of memory free",
        "waiting": [{"request": "cpus 1, mem 16G", "count": 2, "since": V2, "nodes": [refused("n1"), refused("n2")]}],
    }))]);
    let (_dir, path) = file("web.json", r#"{"id": "/web", "cmd": "run", "instances": 2}"#);
    run(&server, &["apps", "deploy", "-f", &path, "--timeout", "500ms"]).expect(
        5,
        &[
            "no node could run /web within 500ms",
            "because: n1, n2: mem: 16384 MiB needed, 2048 MiB free\n",
            "try: drover why /web",
        ],
    );
    // The same asked directly: it does not run.
    let outcome = run(&server, &["why", "/web"]);
    outcome.expect(3, &[]);
    assert!(
        outcome.out.contains("needs 2 × cpus 1, mem 16G") && outcome.out.contains("n1, n2  mem: 16384 MiB needed"),
        "{outcome:?}"
    );
}

#[test]
fn what_takes_too_long_is_124() {
    let server = deploying(1000, app("/web", 2, V2, &[]));
    let (_dir, path) = file("web.json", r#"{"id": "/web", "cmd": "run", "instances": 2}"#);
    run(&server, &["apps", "deploy", "-f", &path, "--timeout", "300ms"])
        .expect(124, &["not complete after 300ms; it continues", "try: drover apps show /web"]);
}

#[test]
fn a_cancelled_deployment_is_6() {
    let server = deploying(1000, app("/web", 2, V2, &[]));
    let event = json!({"apiVersion": "drover/v1", "index": 7, "at": V2, "type": "deployment-failed", "deployment": "d1", "app": "/web"});
    let text = format!("id: 7\nevent: deployment-failed\ndata: {event}\n\n");
    let (head, tail) = text.split_at(20);
    server.on("GET /drover/v1/events", [Answer::stream(SSE, &[": hello\n\n", head, tail], End::Open)]);
    let (_dir, path) = file("web.json", r#"{"id": "/web", "cmd": "run", "instances": 2}"#);
    run(&server, &["apps", "deploy", "-f", &path]).expect(6, &["deployment d1 of /web was cancelled"]);
}

#[test]
fn failures_of_the_replaced_version_do_not_fail_its_repair() {
    let old = ["web.1", "web.2", "web.3", "web.4"].map(|id| (id, V1));
    let server = deploying(4, app("/web", 2, V2, &[]));
    let repaired = listed(&[app("/web", 2, V2, &[("web.5", V2), ("web.6", V2)])]);
    server.on(APPS, std::iter::repeat_n(listed(&[app("/web", 2, V2, &old)]), 5).chain([repaired]));
    let events = old.map(|(id, _)| {
        let event = json!({"apiVersion": "drover/v1", "index": 1, "at": V2, "type": "task-changed", "app": "/web", "task": id, "node": "n1", "state": "failed", "message": "exit 3"});
        format!("data: {event}\n\n")
    });
    server.on("GET /drover/v1/events", [Answer::stream(SSE, &[&events.concat()], End::Open)]);
    let (_dir, path) = file("web.json", r#"{"id": "/web", "cmd": "run", "instances": 2}"#);
    run(&server, &["apps", "deploy", "-f", &path]).expect(0, &["× web.4 failed on n1: exit 3"]);
}

#[test]
fn a_program_that_keeps_failing_is_6_with_what_it_said() {
    let server = deploying(1000, app("/web", 2, V2, &[]));
    let events: String = (1..=4)
        .map(|n| {
            let event = json!({"apiVersion": "drover/v1", "index": n, "at": V2, "type": "task-changed", "app": "/web", "task": format!("web.{n}"), "node": "n1", "state": "failed", "message": "exit 3"});
            format!("id: {n}\ndata: {event}\n\n")
        })
        .collect();
    server.on("GET /drover/v1/events", [Answer::stream(SSE, &[&events], End::Open)]);
    server.on("GET /drover/v1/logs?task=web.4&lines=5", [Answer::stream(NDJSON, &[&line(1, "no such file")], End::Orderly)]);
    let (_dir, path) = file("web.json", r#"{"id": "/web", "cmd": "run", "instances": 2}"#);
    run(&server, &["apps", "deploy", "-f", &path]).expect(
        6,
        &[
            "error: /web keeps failing",
            "× web.1 failed on n1: exit 3",
            "  Nov 22 10:00:00 n1 web.1[7]: no such file\n",
            "because: web.3 failed on n1: exit 3",
            "try: drover logs /web",
        ],
    );
}

#[test]
fn control_c_detaches_and_says_so() {
    let server = deploying(1000, app("/web", 2, V2, &[]));
    server.on("GET /drover/v1/events", [Answer::stream(SSE, &[": hello\n\n"], End::Open)]);
    let (_dir, path) = file("web.json", r#"{"id": "/web", "cmd": "run", "instances": 2}"#);
    let child = server.drover(&["apps", "deploy", "-f", &path]).spawn().unwrap();
    // Once it has looked twice it has begun to wait, and listens for the signal.
    while server.asked_of("GET /v2/deployments").len() < 2 {
        std::thread::yield_now();
    }
    let killed = std::process::Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(killed.success());
    let output = child.wait_with_output().unwrap();
    let err = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(130), "{err}");
    assert!(err.contains("detached; the change continues") && err.contains("to check again: drover apps show /web"), "{err}");
}

#[test]
fn a_refused_change_says_what_is_wrong() {
    let server = deploying(0, app("/web", 2, V2, &[]));
    let (_dir, path) = file("web.json", r#"[{"id": "/web"}, {"name": "etl", "schedule": "x", "retires": 2}]"#);
    let fault = |path: &str, message: &str| json!({"path": path, "message": message});
    let faults = json!({"error": "the request is not valid", "code": "D1006", "faults": [
        fault("/apps/0/mem", "must be a number"), fault("/jobs/0/retires", "is unknown; did you mean 'retries'?")]});
    server.on("POST /drover/v1/apply", [Answer::problem(422, faults)]);
    run(&server, &["apply", "-f", &path]).expect(
        2,
        &[
            "error: the files are invalid; nothing was changed\n",
            "web.json: app /web: mem: must be a number\n",
            "web.json: job etl: retires: is unknown; did you mean 'retries'?\n",
        ],
    );
    let locked = json!({"error": "another deployment is at work there", "because": "deployment d0", "try": "… --force", "code": "D1007"});
    server.on("POST /drover/v1/apply", [Answer::problem(409, locked)]);
    run(&server, &["apply", "-f", &path])
        .expect(1, &["another deployment is at work there", "because: deployment d0", "try: ", "--force"]);
    server.on("POST /drover/v1/apply", [Answer::problem(403, json!({"error": "not yours", "code": "D1005"}))]);
    run(&server, &["apply", "-f", &path]).expect(77, &["error: not yours", "code: D1005"]);
}

#[test]
fn a_plan_shows_fields_and_effects_and_changes_nothing() {
    let server = Server::start();
    let fields = json!([{"path": "/cpus", "before": 0.5, "after": 2}, {"path": "/env/CACHE", "after": "on"}]);
    let effect = json!(["2 instances are replaced, at most 1 at a time; at least 1 stays up"]);
    let change = |kind: &str, name: &str, change: &str| json!({"kind": kind, "name": name, "change": change});
    let mut web = change("app", "/web", "update");
    (web["fields"], web["effect"]) = (fields, effect);
    let answer = |changes: Value| ok(json!({"apiVersion": "drover/v1", "changes": changes, "warnings": ["mind the gap"]}));
    let etl = change("job", "etl", "none");
    server.on("POST /drover/v1/plan", [answer(json!([web, etl, change("job", "new", "create")]))]);
    let (_dir, path) = file("web.json", r#"{"id": "/web", "cmd": "run"}"#);
    // Something would change: that is 1 of a plan, and no failure of a dry run.
    for (words, exit) in [(&["plan", "-f", &path][..], 1), (&["apply", "-f", &path, "--dry-run"], 0)] {
        let outcome = run(&server, words);
        outcome.expect(exit, &["warning: mind the gap\n"]);
        assert_eq!(
            outcome.out,
            "update app /web\n    cpus 0.5→2\n    env.CACHE (unset)→(hidden)\n    2 instances are replaced, at most 1 at a time; \
             at least 1 stays up\nunchanged job etl\ncreate job new\n"
        );
    }
    assert_eq!(run(&server, &["plan", "-f", &path, "-o", "name"]).out, "/web\nnew\n");
    assert_eq!(
        server.asked()[0].body,
        json!({"apps": [{"id": "/web", "cmd": "run"}], "jobs": [], "force": false, "dryRun": false})
    );
    server.on("POST /drover/v1/plan", [answer(json!([etl]))]);
    run(&server, &["plan", "-f", &path]).expect(0, &[]);
    let mut job = change("job", "etl", "update");
    job["fields"] =
        json!([{"path": "/command", "before": "a", "after": "b"}, {"path": "/environmentVariables/A", "after": "1"}]);
    server.on("POST /drover/v1/plan", [answer(json!([job]))]);
    let (_jobs, jobs) = file("etl.json", r#"{"name": "etl", "cmd": "b", "schedule": "@daily", "env": {"A": "1"}}"#);
    assert_eq!(run(&server, &["plan", "-f", &jobs]).out, "update job etl\n    cmd \"a\"→\"b\"\n    env.A (unset)→(hidden)\n");
    let locked = json!({"error": "another deployment is at work there", "because": "deployment d0", "code": "D1007"});
    server.on("POST /drover/v1/plan", [Answer::problem(409, locked)]);
    run(&server, &["plan", "-f", &path]).expect(2, &["another deployment is at work there"]);
    run(&server, &["apply", "-f", &path, "--dry-run"]).expect(1, &["another deployment is at work there"]);
}

#[test]
fn a_graph_comes_as_text_and_for_graphviz() {
    let server = Server::start();
    let job = |name: &str, state: &str, column: u64| json!({"name": name, "state": state, "column": column, "row": 0});
    let graph = json!({
        "apiVersion": "drover/v1", "columns": 2, "rows": 1, "jobs": [job("load", "failed", 0), job("report", "waiting", 1)],
        "edges": [{"from": "load", "to": "report", "held": true}],
    });
    server.on("GET /drover/v1/graph", [ok(graph)]);
    assert_eq!(run(&server, &["jobs", "graph"]).out, "× load  failed\n└─ ! report  waiting\n");
    assert!(run(&server, &["jobs", "graph", "-o", "dot"]).out.contains("\"load\" -> \"report\" [style=dashed];"));
    let json: Value = serde_json::from_str(&run(&server, &["jobs", "graph", "-o", "json"]).out).unwrap();
    assert_eq!(json["edges"][0]["held"], json!(true));
    run(&server, &["jobs", "list", "-o", "dot"]).expect(2, &["-o dot is only for graphs", "try: drover jobs graph -o dot"]);
}

#[test]
fn a_rollback_passes_scalings_over() {
    let server = Server::start();
    let version = |at: &str, instances: u64, program: &str| {
        let mut app = app("/web", instances, at, &[]);
        app["cmd"] = json!(program);
        ok(app)
    };
    let versions = ["2026-11-22T13:00:00.000Z", "2026-11-22T12:00:00.000Z", V2, V1];
    server.on("GET /v2/apps/web", [shown(app("/web", 6, versions[0], &[]))]);
    server.on("GET /v2/apps/web/versions", [ok(json!({"versions": versions}))]);
    for (at, instances, program) in [(versions[0], 6, "bad"), (versions[1], 4, "bad"), (V2, 2, "good"), (V1, 1, "first")] {
        server.on(&format!("GET /v2/apps/web/versions/{at}?embed=unit"), [version(at, instances, program)]);
    }
    server.on("POST /drover/v1/apply", [applied("d1", None, app("/web", 6, V2, &[]))]);
    // What failed is still being deployed. With others beside it, it is not for a rollback of this one to end that.
    let deployment = |apps: Value| ok(json!([{"id": "d0", "affectedApps": apps}, {"id": "d9", "affectedApps": ["/x", "/y"]}]));
    server.on("GET /v2/deployments", [deployment(json!(["/web"])), deployment(json!(["/web", "/api"]))]);
    for force in [true, false] {
        run(&server, &["apps", "rollback", "/web", "--no-block"])
            .expect(0, &[&format!("restoring {V2}  cmd \"bad\"→\"good\"\n")]);
        let sent = &server.asked_of("POST /drover/v1/apply").pop().unwrap().body;
        assert_eq!(sent["apps"], json!([{"id": "/web", "version": V2}]), "which says nothing of instances");
        assert_eq!(sent["force"], json!(force));
    }
}

#[test]
fn a_relative_amount_is_reckoned_again_when_somebody_else_was_faster() {
    let server = Server::start();
    server.on(
        "GET /v2/apps/web",
        [shown(app("/web", 4, V1, &[])), shown(app("/web", 4, V1, &[])), shown(app("/web", 5, V2, &[]))],
    );
    let changed = Answer::json(412, json!({"message": "App '/web' has changed"}));
    server.on("PUT /v2/apps/web?force=false", [changed, ok(json!({"deploymentId": "d1", "version": V2})).deployment("d1")]);
    run(&server, &["apps", "scale", "/web=+2", "--no-block"]).expect(0, &["/web: 4→6\n", "/web: 5→7\n"]);
    let asked = server.asked_of("PUT /v2/apps/web?force=false");
    let sent: Vec<_> =
        asked.iter().map(|asked| (asked.if_match.clone().unwrap_or_default(), asked.body["instances"].clone())).collect();
    assert_eq!(sent, [(format!("\"{V1}\""), json!(6)), (format!("\"{V2}\""), json!(7))]);
    run(&server, &["apps", "scale", "/web=3", "--no-block"]).expect(0, &[]);
    assert_eq!(server.asked_of("PUT /v2/apps/web?force=false")[2].if_match, None, "who names a number means it");
}

#[test]
fn bad_files_are_refused_before_anything_is_sent() {
    let server = Server::start();
    let (_dir, path) = file("web.toml", "id = \n");
    run(&server, &["apply", "-f", &path]).expect(2, &["nothing was changed", "web.toml: ", "code: D2003"]);
    let (_dir, job) = file("job.json", r#"{"name": "j", "schedule": "R/2026-01-01T00:00:00Z/P1D"}"#);
    run(&server, &["apps", "deploy", "-f", &job]).expect(2, &["j is a job", "try: drover apply"]);
    assert!(server.asked().is_empty());
    // What is wrong with the others is told beside it.
    let fault = json!({"path": "/apps/0/mem", "message": "must be a number"});
    server.on(
        "POST /drover/v1/plan",
        [Answer::problem(422, json!({"error": "the request is not valid", "code": "D1006", "faults": [fault]}))],
    );
    let (_dir, good) = file("good.json", r#"{"id": "/good"}"#);
    run(&server, &["apply", "-f", &path, "-f", &good])
        .expect(2, &["web.toml: ", "good.json: app /good: mem: must be a number\n"]);
    assert!(server.asked_of("POST /drover/v1/apply").is_empty());
}

#[test]
fn only_what_the_files_change_is_waited_for() {
    let server = Server::start();
    let (web, broken) = (app("/web", 1, V2, &[("web.1", V2)]), app("/old", 1, V1, &[]));
    let (_dir, path) = file("apps.json", r#"[{"id": "/web"}, {"id": "/old"}]"#);
    let answer = |before: Value| {
        let apps = [
            json!({"name": "/web", "before": before, "after": web}),
            json!({"name": "/old", "before": broken, "after": broken}),
        ];
        ok(json!({"apiVersion": "drover/v1", "version": V2, "apps": apps, "jobs": []}))
    };
    server.on("POST /drover/v1/apply", [answer(Value::Null), answer(web.clone())]);
    server.on("GET /v2/deployments", [ok(json!([]))]);
    server.on(APPS, [listed(&[web.clone(), broken.clone()])]);
    let outcome = run(&server, &["apply", "-f", &path, "--timeout", "1s"]);
    outcome.expect(0, &["created /web", "unchanged /old"]);
    assert!(outcome.out.starts_with("● /web  1/1 running"), "{outcome:?}");
    run(&server, &["apply", "-f", &path, "--timeout", "1s"])
        .expect(124, &["unchanged /web", "the change of 2 apps is not complete after 1s"]);
}

#[test]
fn jobs_are_applied_together_in_any_order() {
    let server = Server::start();
    let created = |name: &str| json!({"name": name, "after": {"name": name}});
    server.on(
        "POST /drover/v1/apply",
        [ok(json!({"apiVersion": "drover/v1", "apps": [], "jobs": [created("a"), created("b")]}))],
    );
    let (_dir, path) = file(
        "jobs.toml",
        "[[jobs]]\nname = \"b\"\nparents = [\"a\"]\n[[jobs]]\nname = \"a\"\nschedule = \"R/2026-01-01T00:00:00Z/P1D\"\n",
    );
    let outcome = run(&server, &["apply", "-f", &path]);
    outcome.expect(0, &["created job a\ncreated job b\n"]);
    assert_eq!(outcome.out, "2 jobs applied\n");
    let sent = server.asked_of("POST /drover/v1/apply");
    let names: Vec<&Value> =
        sent.iter().flat_map(|asked| asked.body["jobs"].as_array().unwrap()).map(|job| &job["name"]).collect();
    assert_eq!(names, ["b", "a"]);
}

#[test]
fn scaling_sends_a_number() {
    let server = Server::start();
    let done = app("/web", 3, V2, &[("web.1", V2), ("web.2", V2), ("web.3", V2)]);
    server.on("GET /v2/apps/web", [shown(app("/web", 2, V1, &[("web.1", V1), ("web.2", V1)]))]).on(APPS, [listed(&[done])]);
    server.on("PUT /v2/apps/web?force=false", [ok(json!({"deploymentId": "d1", "version": V2}))]);
    server.on("GET /v2/deployments", [ok(json!([]))]);
    let outcome = run(&server, &["apps", "scale", "web=+1"]);
    outcome.expect(0, &["/web: 2→3"]);
    assert!(outcome.out.starts_with("● /web  3/3 running after "), "{outcome:?}");
    assert_eq!(server.asked_of("PUT /v2/apps/web?force=false")[0].body, json!({"instances": 3}));
    run(&server, &["apps", "scale", "web"]).expect(2, &["has no number of instances"]);
    run(&server, &["apps", "scale", "web=many"]).expect(2, &["is not a number of instances"]);
}

#[test]
fn what_destroys_must_be_confirmed() {
    let server = Server::start();
    server.on("GET /v2/apps/web", [shown(app("/web", 1, V1, &[("web.1", V1)]))]).on(APPS, [listed(&[])]);
    server.on("DELETE /v2/apps/web", [ok(json!({"deploymentId": "d1", "version": V2}))]);
    server.on("GET /v2/deployments", [ok(json!([]))]);
    run(&server, &["apps", "delete", "/web"]).expect(2, &["This kills 1 instance of /web", "--yes", "code: D2005"]);
    assert!(server.asked().iter().all(|asked| asked.method == "GET"));
    let outcome = run(&server, &["apps", "delete", "/web", "--yes"]);
    outcome.expect(0, &[]);
    assert!(outcome.out.starts_with("○ /web  gone after "), "{outcome:?}");
}

#[test]
fn a_group_is_only_deployed_over_the_version_whose_steps_were_shown() {
    let (server, (_dir, path)) = (Server::start(), file("shop.json", r#"{"id": "shop", "apps": []}"#));
    for route in ["PUT /v2/groups", "PUT /v2/groups/"] {
        server.on(route, [ok(json!({"steps": [], "deploymentId": "d1", "version": V2}))]);
    }
    let deploy = || run(&server, &["groups", "deploy", "--no-block", "-f", &path]);
    deploy().expect(0, &[]);
    server.on("GET /v2/groups/shop/versions", [ok(json!([V2, V1]))]);
    deploy().expect(0, &[]);
    let sent = server.asked().into_iter().filter(|asked| asked.method == "PUT");
    let conditions: Vec<_> = sent.map(|asked| (asked.if_match, asked.if_none_match)).collect();
    let (new, seen) = ((None, Some("*".to_owned())), (Some(format!("\"{V2}\"")), None));
    assert_eq!(conditions, [new.clone(), new, seen.clone(), seen]);
}

#[test]
fn the_log_of_a_group_is_that_of_its_apps() {
    let server = Server::start();
    server.on("GET /v2/apps/shop/*", [ok(json!({"*": [{"id": "/shop/db"}, {"id": "/shop/web"}]}))]);
    run(&server, &["logs", "/shop/"]);
    let asked = server.asked();
    let query = asked.iter().find_map(|asked| asked.path.strip_prefix("/drover/v1/logs?")).unwrap_or_default();
    assert!(query.replace("%2F", "/").starts_with("app=/shop/db&app=/shop/web"), "{query}");
}

#[test]
fn a_group_is_named_with_a_slash_at_its_end() {
    let server = Server::start();
    let present = |id: &str, version: &str| json!({"id": id, "instances": 2, "tasksRunning": 2, "version": version});
    server.on("GET /v2/apps/shop/*", [ok(json!({"*": [present("/shop/web", V2), present("/shop/db/main", V1)]}))]);
    run(&server, &["apps", "delete", "/shop/"])
        .expect(2, &["/shop/web, /shop/db/main", "This kills 4 instances of 2 apps in /shop and deletes", "--yes"]);
    assert!(server.asked().iter().all(|asked| asked.method == "GET"));
    let begun = || ok(json!({"deploymentId": "d1", "version": V2})).deployment("d1");
    server.on("DELETE /v2/groups/shop?force=true", [begun()]);
    run(&server, &["apps", "delete", "/shop/", "--yes", "--no-block"]).expect(0, &[]);
    let [deleted] = &server.asked_of("DELETE /v2/groups/shop?force=true")[..] else { panic!("once") };
    assert_eq!(deleted.if_match, Some(format!("\"{V2}\"")), "nothing that is newer than what was told");
    server.on("PATCH /v2/apps?force=false", [begun()]);
    // A request for it would repeat a command that has failed.
    let migration = json!({"id": "/shop/migrate", "instances": 0, "beforeDeploy": {"cmd": "migrate"}});
    server.on("GET /v2/apps/shop/*", [ok(json!({"*": [present("/shop/web", V2), migration, present("/shop/db/main", V1)]}))]);
    run(&server, &["apps", "stop", "shop/", "--no-block"]).expect(0, &[]);
    let [stopped] = &server.asked_of("PATCH /v2/apps?force=false")[..] else { panic!("once") };
    assert_eq!(stopped.body, json!([{"id": "/shop/web", "instances": 0}, {"id": "/shop/db/main", "instances": 0}]));
}

#[test]
fn a_group_without_apps_is_none() {
    let server = Server::start();
    server.on("GET /v2/apps/shpo/*", [ok(json!({"*": []}))]);
    for words in [&["apps", "stop", "/shpo/"][..], &["apps", "delete", "/shpo/", "--yes"]] {
        run(&server, words).expect(4, &["there is no app in /shpo", "try: drover apps list"]);
    }
    assert!(server.asked().iter().all(|asked| asked.method == "GET"));
}

#[test]
fn a_directory_is_no_group() {
    let server = Server::start();
    for name in ["./", "../", "/./", "shop/../", "shop/./db/"] {
        run(&server, &["apps", "stop", name, "--no-block"])
            .expect(2, &["is not a group", "absolute path", "try: drover apps list"]);
        run(&server, &["apps", "delete", name, "--yes", "--no-block"]).expect(2, &["is not a group"]);
    }
    assert!(server.asked().iter().all(|asked| !asked.path.contains("/v2/")), "nothing is asked of the cluster");
}

fn job(runs: &[Value]) -> Answer {
    ok(json!({"apiVersion": "drover/v1", "job": {"name": "etl", "schedule": "R/2026-01-01T03:10:00Z/P1D"}, "runs": runs}))
}

fn etl_run(more: Value) -> Value {
    let mut run =
        json!({"id": "etl@5", "job": "etl", "slot": V1, "cause": "manual", "attempt": 0, "state": "queued", "queuedAt": V1});
    run.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    run
}

#[test]
fn a_run_that_is_waited_for_gives_its_exit_code() {
    let server = Server::start();
    let done = etl_run(
        json!({"state": "done", "result": "failed", "exitCode": 3, "node": "n4", "startedAt": V1, "endedAt": "2026-11-22T10:00:38.000Z", "message": "it says why"}),
    );
    server.on(
        "GET /drover/v1/jobs/etl",
        [job(&[]), job(&[etl_run(json!({}))]), job(&[etl_run(json!({"state": "active", "node": "n4"}))]), job(&[done])],
    );
    server
        .on("POST /drover/v1/jobs/etl/run", [Answer::json(201, json!({"apiVersion": "drover/v1", "run": etl_run(json!({}))}))]);
    let outcome = run(&server, &["jobs", "run", "etl", "--wait", "--", "--day", "21"]);
    outcome.expect(3, &["↻ etl@5  queued\n", "↻ etl@5  running on n4\n"]);
    assert_eq!(outcome.out, "× etl@5  exit 3 after 38s on n4: it says why\n");
    assert_eq!(server.asked_of("POST /drover/v1/jobs/etl/run")[0].body, json!({"arguments": ["--day", "21"]}));
    run(&server, &["jobs", "run", "etl", "-o", "name"]).expect(0, &[]);
    let runs = [etl_run(json!({"state": "done", "result": "failed"}))];
    let recorded = json!({"apiVersion": "drover/v1", "job": "etl", "createdAt": V1, "runs": runs, "skipped": []});
    server.on("GET /drover/v1/jobs/etl/history", [ok(recorded)]);
    let history = run(&server, &["jobs", "history", "etl"]);
    assert!(history.out.contains("× etl@5  Sun 2026-11-22 10:00:00 UTC"), "{history:?}");
}

fn line(us: u32, message: &str) -> String {
    format!(
        "{}\n",
        json!({"at": format!("2026-11-22T10:00:00.{us:06}Z"), "node": "n1", "task": "web.1", "app": "/web", "priority": 6, "pid": 7, "message": message, "cursor": format!("c{us}")})
    )
}

#[test]
fn following_a_task_ends_with_it_and_with_its_exit_code() {
    let server = Server::start();
    server.on("GET /drover/v1/tasks", [ok(json!({"apiVersion": "drover/v1", "tasks": [{"id": "web.1", "app": "/web", "node": "n1", "state": "running", "reason": "normal", "unit": "u", "stagedAt": V1}]}))]);
    let ended = format!(
        "{}\n",
        json!({"ended": {"task": "web.1", "state": "failed", "message": "main process exited", "exitCode": 3}})
    );
    let text = format!("{}{}{ended}", line(1, "hello"), line(2, "größe"));
    let (head, tail) = text.split_at(77);
    for more in ["", "&programs=1"] {
        let path = format!("GET /drover/v1/logs?task=web.1&follow=1&lines=10{more}");
        server.on(&path, [Answer::stream(NDJSON, &[head, tail], End::Orderly)]);
    }
    let outcome = run(&server, &["logs", "-f", "task:web.1"]);
    outcome.expect(3, &["-- web.1 terminated: exit 3 (main process exited) --"]);
    assert_eq!(outcome.out, "Nov 22 10:00:00 n1 web.1[7]: hello\nNov 22 10:00:00 n1 web.1[7]: größe\n");
    for format in ["table", "json"] {
        let raw = run(&server, &["logs", "-f", "task:web.1", "--raw", "-o", format]);
        raw.expect(3, &["-- web.1 terminated: exit 3 (main process exited) --"]);
        assert_eq!(raw.out, "hello\ngröße\n", "{format}");
    }
    let json = run(&server, &["logs", "-f", "task:web.1", "-o", "jsonl"]);
    assert_eq!(json.out, text);
}

#[test]
fn logs_can_leave_out_the_lines_of_systemd() {
    let server = Server::start();
    server.on("GET /v2/apps/web", [shown(app("/web", 1, V1, &[]))]);
    let lines = [line(1, "Started").replace(r#""pid":7"#, r#""pid":1"#), line(2, "hello")].concat();
    // The nodes count the lines, so the request must have the filter.
    for more in ["", "&programs=1"] {
        server.on(&format!("GET /drover/v1/logs?app=/web&lines=2{more}"), [Answer::stream(NDJSON, &[&lines], End::Orderly)]);
    }
    assert!(run(&server, &["logs", "/web", "-n", "2"]).out.contains("systemd[1]: Started"));
    assert_eq!(run(&server, &["logs", "/web", "-n", "2", "--no-systemd"]).out, "Nov 22 10:00:00 n1 web.1[7]: hello\n");
    assert_eq!(run(&server, &["logs", "/web", "-n", "2", "--no-systemd", "-o", "jsonl"]).out, line(2, "hello"));
    assert_eq!(server.asked_of("GET /drover/v1/logs?app=/web&lines=2&programs=1").len(), 2);
}

#[test]
fn a_run_that_is_named_twice_is_followed_once() {
    let server = Server::start();
    server.on("GET /drover/v1/jobs/etl", [job(&[etl_run(json!({"state": "active"}))])]);
    let ended = format!("{}\n", json!({"ended": {"task": "ct:5:0:etl:", "state": "finished", "exitCode": 0}}));
    let logs = "GET /drover/v1/logs?run=etl@5&follow=1&lines=10";
    server.on(logs, [Answer::stream(NDJSON, &[&ended], End::Orderly)]);
    run(&server, &["logs", "-f", "etl@last", "etl@5"]).expect(0, &["-- etl@5 terminated: "]);
}

#[test]
fn a_followed_task_whose_end_is_not_on_record_is_no_success() {
    let server = Server::start();
    server.on("GET /drover/v1/tasks", [ok(json!({"apiVersion": "drover/v1", "tasks": [{"id": "web.1", "app": "/web", "node": "n1", "state": "running", "reason": "normal", "unit": "u", "stagedAt": V1}]}))]);
    server.on("GET /drover/v1/logs", [Answer::stream(NDJSON, &[&line(1, "hello")], End::Orderly)]);
    run(&server, &["logs", "-f", "task:web.1"]).expect(1, &["exit status is no longer available"]);
    run(&server, &["logs", "task:web.1"]).expect(0, &[]);
}

#[test]
fn a_followed_stream_that_breaks_is_read_on_without_repeating() {
    let server = Server::start();
    server.on("GET /v2/apps/web", [shown(app("/web", 1, V1, &[]))]);
    let half = line(3, "cut");
    server.on(
        "GET /drover/v1/logs?app=/web&follow=1&lines=10&programs=1",
        [Answer::stream(NDJSON, &[&line(1, "a"), &line(2, "b"), &half[..30]], End::Broken)],
    );
    let again = [line(3, "cut"), line(4, "end")].concat();
    let read_on = "POST /drover/v1/logs?app=/web&follow=1&programs=1&since=2026-11-22T10:00:00.000001Z";
    server.on(read_on, [Answer::stream(NDJSON, &[&again], End::Open)]);
    let mut child = server.drover(&["logs", "-f", "/web", "--raw"]).spawn().unwrap();
    let mut out = std::io::BufReader::new(child.stdout.take().unwrap());
    let mut lines = String::new();
    for _ in 0..4 {
        std::io::BufRead::read_line(&mut out, &mut lines).unwrap();
    }
    assert_eq!(lines, "a\nb\ncut\nend\n");
    assert_eq!(server.asked_of(read_on)[0].body, json!({"after": {"n1": "c2"}}));
    // Whoever reads goes away: no word about it.
    drop(out);
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn a_reader_that_goes_away_ends_it_without_a_word() {
    let server = Server::start();
    server.on("GET /v2/apps/web", [shown(app("/web", 1, V1, &[]))]);
    let many: String = (0..200_000).map(|n| line(n, "x")).collect();
    server.on("GET /drover/v1/logs?app=/web&lines=100", [Answer::stream(NDJSON, &[&many], End::Orderly)]);
    let mut child = server.drover(&["logs", "/web"]).spawn().unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!((output.status.code(), String::from_utf8(output.stderr).unwrap().as_str()), (Some(141), ""));
}

#[test]
fn past_events_are_those_after_index_0() {
    let server = Server::start();
    let event = |index: u64, kind: &str| {
        format!(
            "id: {index}\nevent: {kind}\ndata: {}\n\n",
            json!({"apiVersion": "drover/v1", "index": index, "at": V1, "type": kind, "node": "n1", "state": "up"})
        )
    };
    let text = format!("event: resync\n\n{}{}", event(5, "node-changed"), event(6, "job-changed"));
    server.on("GET /drover/v1/events?follow=0", [Answer::stream(SSE, &[&text], End::Orderly)]);
    let outcome = run(&server, &["events", "--type", "node"]);
    outcome.expect(0, &["older events are not available any more"]);
    assert_eq!(outcome.out, "Nov 22 10:00:00 node-changed n1 up  (5)\n");
    assert_eq!(server.asked()[0].last_event_id.as_deref(), Some("0"));
}

#[test]
fn the_first_screen_and_one_thing() {
    let server = Server::start();
    let mut status = json!({
        "apiVersion": "drover/v1", "cluster": "prod", "leader": {"name": "m1", "address": "m1:7071"}, "term": 3,
        "masters": [{"id": 1, "name": "m1", "address": "m1:7071", "role": "leader"}], "agents": {"up": 1, "unreachable": 0},
        "apps": {"total": 1, "healthy": 1, "deploying": 0}, "jobs": {"total": 0, "next": null}, "tasks": {"running": 1, "staging": 0}, "warnings": [],
    });
    server.on("GET /drover/v1/status", [ok(status.clone())]);
    let outcome = run(&server, &[]);
    outcome.expect(0, &[]);
    assert!(outcome.out.starts_with("● prod  healthy        leader m1 (term 3, 1 master)\n"), "{outcome:?}");
    status["leader"] = Value::Null;
    server.on("GET /drover/v1/status", [ok(status.clone())]);
    run(&server, &["status"]).expect(69, &[]);
    let printed: Value = serde_json::from_str(&run(&server, &["-o", "json"]).out).unwrap();
    assert_eq!(printed, status);

    let mut web = app("/web", 1, V1, &[]);
    web["state"] = json!("waiting");
    show(&server, &web);
    server.on("GET /drover/v1/logs?app=/web&lines=10", [Answer::stream(NDJSON, &[&line(1, "last words")], End::Orderly)]);
    let outcome = run(&server, &["status", "/web"]);
    outcome.expect(3, &[]);
    assert!(outcome.out.starts_with("× /web  waiting  0/1") && outcome.out.ends_with("last words\n"), "{outcome:?}");
    run(&server, &["status", "/none"]).expect(4, &[]);
}

#[test]
fn a_token_stands_alone_on_standard_output() {
    let server = Server::start();
    server.on(
        "POST /drover/v1/tokens",
        [Answer::json(201, json!({"apiVersion": "drover/v1", "token": "drover1.aa.bb", "expiresAt": V1}))],
    );
    let outcome = run(&server, &["token", "create", "--role", "master", "--ttl", "10min", "--uses", "2"]);
    outcome.expect(0, &["valid for 2 machines of role master until Sun 2026-11-22 10:00:00 UTC"]);
    assert_eq!(outcome.out, "drover1.aa.bb\n");
    assert_eq!(server.asked()[0].body, json!({"role": "master", "ttlSeconds": 600, "uses": 2}));
}

#[test]
fn masters_are_removed_by_their_full_name() {
    let server = Server::start();
    let masters = |names: &[&str]| {
        let masters: Vec<Value> = names.iter().enumerate().map(|(id, name)| json!({"id": id, "name": name, "address": format!("{name}:7071"), "role": if id == 0 { "leader" } else { "follower" }})).collect();
        json!({"apiVersion": "drover/v1", "term": 4, "masters": masters})
    };
    server.on("GET /drover/v1/masters", [ok(masters(&["m1", "m2", "m3"]))]);
    server.on("POST /drover/v1/masters/m3/remove", [ok(masters(&["m1", "m2"]))]);
    run(&server, &["masters", "list"]).expect(0, &["term 4; 3 voting masters can lose 1"]);
    run(&server, &["masters", "remove", "m"]).expect(4, &["there are m1, m2, m3"]);
    run(&server, &["masters", "remove", "m3"])
        .expect(2, &["error: This removes master m3 permanently (then 2 voting masters cannot lose any)\n"]);
    let outcome = run(&server, &["masters", "remove", "m3", "-y"]);
    outcome.expect(0, &["m3 is removed"]);
    assert!(!outcome.out.contains("m3"), "{outcome:?}");

    // A leader that removes itself may not respond.
    for (after, exit, said) in [(&["m1", "m2"][..], 0, "m3 is removed"), (&["m1", "m2", "m3"], 69, "D1012")] {
        server.on("GET /drover/v1/masters", [ok(masters(&["m1", "m2", "m3"])), ok(masters(after))]);
        server.on("POST /drover/v1/masters/m3/remove", [Answer::problem(504, json!({"error": "unknown", "code": "D1012"}))]);
        run(&server, &["masters", "remove", "m3", "-y"]).expect(exit, &[said]);
    }
}

#[test]
fn a_clusters_version_is_raised_after_a_question() {
    let server = Server::start();
    let masters = |version: u32| {
        let master = |name: &str, role: &str| json!({"id": 1, "name": name, "address": "m:7071", "role": role, "knows": 2, "release": "0.2.0"});
        json!({"apiVersion": "drover/v1", "term": 4, "version": version, "masters": [master("m1", "leader"), master("m2", "follower")]})
    };
    server.on("GET /drover/v1/masters", [ok(masters(1)), ok(masters(1)), ok(masters(2))]);
    server.on("POST /drover/v1/version/raise", [ok(masters(2))]);
    run(&server, &["cluster", "raise-version"]).expect(2, &["from version 1 to 2 permanently", "needs to be confirmed"]);
    run(&server, &["cluster", "raise-version", "-y"]).expect(0, &["the cluster now has version 2", "term 4; version 2;"]);
    run(&server, &["cluster", "raise-version"]).expect(0, &["the cluster already has version 2"]);
    let asked = server.asked_of("POST /drover/v1/version/raise");
    assert!(asked.len() == 2 && asked.iter().all(|asked| asked.body == json!({"to": 2})), "{asked:?}");
}

#[test]
fn files_are_checked_without_a_cluster() {
    let check = |text: &str| {
        let (_dir, path) = file("site.json", text);
        // Where no master is, and no token.
        let mut command = drover(&["validate", "-f", &path]);
        command.env("DROVER_ADDR", "ftp://nowhere").env("DROVER_API_TOKEN_FILE", "/nowhere");
        finish(command)
    };
    check(r#"{"apps": [{"id": "/a", "cmd": "run"}], "jobs": [{"name": "j", "parents": ["elsewhere"], "command": "run"}]}"#)
        .expect(0, &["1 app and 1 job are valid\n"]);
    check(r#"{"apps": [], "jobs": []}"#).expect(0, &["0 apps and 0 jobs"]);
    check(
        r#"[{"id": "/a", "cmd": "run", "memory": 1}, {"id": "/b"}, {"name": "j", "schedule": "0 25 * * *", "command": "run"}, 7]"#,
    )
    .expect(2, &["site.json: app /a: memory: ", "site.json: app /b: ", "site.json: job j: schedule: ", "site.json: expected an app or a job"]);
}

#[test]
fn an_answer_of_another_version_is_not_guessed_at() {
    let server = Server::start();
    server.on("GET /drover/v1/nodes", [ok(json!({"apiVersion": "drover/v2", "nodes": []}))]);
    run(&server, &["nodes", "list"]).expect(1, &["is invalid", "drover/v2", "code: D2002"]);
}

#[test]
fn a_cluster_is_made_once() {
    let dir = tempfile::tempdir().unwrap();
    let data_dir = dir.path().to_str().unwrap();
    let words =
        ["cluster", "init", "--data-dir", data_dir, "--name", "n1", "--advertise", "n1.example.org", "--agent", "-o", "json"];
    let outcome = finish(drover(&words));
    outcome.expect(0, &[]);
    let value: Value = serde_json::from_str(&outcome.out).unwrap();
    assert_eq!(
        (&value["name"], &value["role"], &value["advertise"]),
        (&json!("n1"), &json!("master"), &json!("n1.example.org:7071"))
    );
    for file in ["master/pki/identity.json", "master/pki/ca.key", "agent/pki/identity.json"] {
        assert!(dir.path().join(file).exists(), "{file}");
    }
    // Again, it is the same cluster; under another name it would be another master.
    let again: Value = serde_json::from_str(&finish(drover(&words)).expect(0, &[]).out).unwrap();
    assert_eq!(again, value);
    finish(drover(&["cluster", "init", "--data-dir", data_dir, "--name", "n2"]))
        .expect(1, &["error: the identity of this machine cannot be written", "this machine is master n1", "move"]);
    finish(drover(&["node", "join", "--master", "n1", "--token", "nonsense", "--data-dir", data_dir]))
        .expect(2, &["not a join token"]);
}

#[test]
fn wrong_words_are_2_and_help_is_0() {
    finish(drover(&["apps", "explode"])).expect(2, &["unrecognized subcommand"]);
    finish(drover(&["logs"])).expect(2, &["TARGET"]);
    finish(drover(&["--addr", "ftp://x", "status"])).expect(2, &["ftp is not supported: write http, https or unix"]);
    let help = finish(drover(&["apps", "deploy", "-h"]));
    help.expect(0, &[]);
    assert!(help.out.contains("Examples:\n  drover apps deploy -f web.toml\n"), "{help:?}");
    let codes = finish(drover(&["exit-codes"]));
    assert!(codes.out.contains("\n 69  no leader"), "{codes:?}");
}

#[test]
fn a_stale_read_says_so_and_a_write_does_not() {
    let server = Server::start();
    server.on("GET /drover/v1/masters?stale=1", [ok(json!({"apiVersion": "drover/v1", "term": 4, "masters": []}))]);
    run(&server, &["masters", "list", "--stale"]).expect(0, &[]);
    server.on("GET /drover/v1/tasks?node=n1&stale=1", [ok(json!({"apiVersion": "drover/v1", "tasks": []}))]);
    let node = json!({"id": "a", "name": "n1", "state": "up", "resources": {}, "used": {}, "tasks": 0, "systemd": 252, "bootId": "b", "seenAgoMs": null});
    server.on("GET /drover/v1/nodes?stale=1", [ok(json!({"apiVersion": "drover/v1", "nodes": [node]}))]);
    run(&server, &["--stale", "tasks", "list", "--node", "n1"]).expect(0, &["No tasks."]);
}

#[test]
fn a_job_with_children_is_not_deleted_by_accident() {
    let server = Server::start();
    let child = json!({"name": "report", "parents": ["etl"]});
    server.on("GET /drover/v1/jobs/etl", [job(&[])]);
    server.on("GET /drover/v1/jobs", [ok(json!({"apiVersion": "drover/v1", "jobs": [{"name": "etl"}, child]}))]);
    server.on("DELETE /v1/scheduler/job/etl?children=inherit", [Answer::json(204, Value::Null)]);
    run(&server, &["jobs", "delete", "etl", "-y"])
        .expect(2, &["other jobs depend on etl", "because: report", "--children inherit"]);
    run(&server, &["jobs", "delete", "etl", "--children", "inherit"])
        .expect(2, &["gives report its schedule\n", "needs to be confirmed"]);
    let outcome = run(&server, &["jobs", "delete", "etl", "--children", "inherit", "-y"]);
    outcome.expect(0, &[]);
    assert_eq!(outcome.out, "○ etl  deleted\n");
}

#[test]
fn completions_and_man_pages_know_every_command() {
    let bash = finish(drover(&["completion", "bash"]));
    bash.expect(0, &[]);
    assert!(bash.out.contains("rollback") && bash.out.contains("--no-block"), "{}", bash.out.len());
    let dir = tempfile::tempdir().unwrap();
    finish(drover(&["man-pages", dir.path().to_str().unwrap()])).expect(0, &["man pages written to"]);
    let page = std::fs::read_to_string(dir.path().join("drover-apps-deploy.1")).unwrap();
    assert!(page.contains("wait until they are deployed") && page.contains("drover apps deploy"), "{page}");
    assert!(!page.contains("api\\-token"), "options of every command are in drover(1) alone: {page}");
    // `man drover node join` looks for this one.
    assert_eq!(std::fs::read_to_string(dir.path().join("drover-node-join.1")).unwrap(), ".so man1/drover-nodes-join.1\n");
    finish(drover(&["man-pages", "/nowhere"])).expect(1, &["cannot be written to /nowhere", "because: "]);
}

#[test]
fn the_options_of_every_command_are_in_their_own_help_the_completions_and_the_man_page() {
    let dir = tempfile::tempdir().unwrap();
    finish(drover(&["man-pages", dir.path().to_str().unwrap()])).expect(0, &[]);
    let page = std::fs::read_to_string(dir.path().join("drover.1")).unwrap();
    assert!(page.contains("legend") && page.contains("offers"), "{page}");
    for (words, has_them) in [(&["options"][..], true), (&["completion", "fish"], true), (&["logs", "--help"], false)] {
        let outcome = finish(drover(words));
        outcome.expect(0, &[]);
        assert_eq!(["no-legend", "api-token-file"].map(|option| outcome.out.contains(option)), [has_them; 2], "{words:?}");
    }
}
