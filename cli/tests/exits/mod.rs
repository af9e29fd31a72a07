//! How commands end, by the state of what they are about: a row for each state and command.

use crate::support::{Answer, End, Outcome, Server, finish};
use crate::{APPS, SSE, V1, V2, etl_run, job, listed, ok, show};
use serde_json::{Value, json};

/// An app `/x` with one task in this state, if any; `up` says whether it has been running for its settling time.
fn app(id: &str, instances: u64, task: Option<(&str, bool)>) -> Value {
    let tasks: Vec<Value> = task
        .iter()
        .map(|(state, up)| json!({"id": "x.1", "host": "n1", "state": format!("TASK_{state}"), "version": V2, "startedAt": V2, "up": up}))
        .collect();
    let count = |wanted: &str| u32::from(task.is_some_and(|(state, _)| state == wanted));
    let state = match (instances, task) {
        (0, None) => "suspended",
        (_, None) => "waiting",
        (_, Some((_, up))) => {
            if up {
                "healthy"
            } else {
                "deploying"
            }
        }
    };
    json!({
        "id": id, "state": state, "cmd": "run", "instances": instances, "version": V2, "versionInfo": {"lastConfigChangeAt": V2}, "deployments": [],
        "tasksRunning": count("RUNNING"), "tasksStaged": count("STAGING"), "tasksUp": u32::from(task.is_some_and(|(_, up)| up)), "tasks": tasks,
    })
}

/// Events of five tasks of an app that end like this.
fn ends(id: &str, state: &str) -> String {
    let event = |n: u32| json!({"apiVersion": "drover/v1", "index": n, "at": V2, "type": "task-changed", "app": id, "task": format!("x.{n}"), "node": "n1", "state": state, "message": "said so"});
    (1..=5).map(|n| format!("id: {n}\ndata: {}\n\n", event(n))).collect()
}

/// A cluster with these apps, each looked at in these states one after the other, where this happens.
fn cluster(apps: &[(&str, Vec<Value>)], events: &str) -> Server {
    let server = Server::start();
    for (id, states) in apps {
        show(&server, &states[0]);
        server.on(&format!("PUT /v2/apps{id}"), [ok(json!({"deploymentId": "d1", "version": V2}))]);
        server.on(&format!("POST /v2/apps{id}/restart"), [ok(json!({"deploymentId": "d1", "version": V2}))]);
    }
    let at = |read: usize| apps.iter().map(|(_, states)| states[read.min(states.len() - 1)].clone()).collect::<Vec<_>>();
    server.on(APPS, (0..apps[0].1.len()).map(|read| listed(&at(read))));
    let changes: Vec<Value> = apps.iter().map(|(id, states)| json!({"name": id, "before": null, "after": states[0]})).collect();
    server.on(
        "POST /drover/v1/apply",
        [ok(json!({"apiVersion": "drover/v1", "deployment": "d1", "version": V2, "apps": changes, "jobs": []}))],
    );
    server.on("GET /v2/deployments", [ok(json!([]))]);
    server.on("GET /drover/v1/events", [Answer::stream(SSE, &[": hello\n\n", events], End::Open)]);
    server
}

/// The error, or what was said first.
fn verdict(outcome: &Outcome) -> &str {
    let error = outcome.err.lines().find(|line| line.starts_with("error: "));
    error.or(outcome.out.lines().next()).unwrap_or_default()
}

#[track_caller]
fn check(server: &Server, state: &str, command: &str, code: i32, said: &str) {
    let words: Vec<&str> = command.split(' ').collect();
    let outcome = finish(server.drover(&words));
    assert!(
        outcome.code == Some(code) && verdict(&outcome).starts_with(said),
        "{state}, {command}: not {code}, {said:?}, but {outcome:#?}"
    );
}

#[test]
fn commands_end_as_the_app_stands() {
    let one = |task| vec![app("/x", 1, task)];
    let up = one(Some(("RUNNING", true)));
    let crashing = one(None);
    let for_a_moment = one(Some(("RUNNING", false)));
    let starting = one(Some(("STAGING", false)));
    let stopping = vec![app("/x", 0, Some(("KILLING", false))), app("/x", 0, None)];
    let stopped = vec![app("/x", 0, None)];
    let (failed, finished) = (ends("/x", "failed"), ends("/x", "finished"));
    for (state, states, events, command, code, said) in [
        ("up", &up, "", "status /x", 0, "● /x  healthy  1/1"),
        ("up", &up, "", "apps scale x=1", 0, "● /x  1/1 running after"),
        ("up", &up, "", "apps restart x", 0, "● /x  1/1 running after"),
        ("crashing", &crashing, "", "status /x", 3, "× /x  waiting  0/1"),
        ("crashing", &crashing, &failed, "apps scale x=1", 6, "error: /x keeps failing"),
        ("ends with success", &crashing, &finished, "apps scale x=1", 6, "error: /x keeps failing"),
        ("runs for a moment", &for_a_moment, "", "status /x", 3, "↻ /x  deploying  1/1"),
        ("runs for a moment", &for_a_moment, &failed, "apps restart x", 6, "error: /x keeps failing"),
        (
            "runs for a moment",
            &for_a_moment,
            "",
            "apps restart x --timeout 1s",
            124,
            "error: the change of /x is not complete after 1s",
        ),
        ("starting", &starting, "", "status /x", 3, "↻ /x  deploying  0/1"),
        ("stopping", &stopping, "", "apps stop x", 0, "○ /x  suspended after"),
        ("stopping", &stopping, "", "apps scale x=0", 0, "○ /x  suspended after"),
        ("stopping", &stopping, &failed, "apps stop x", 0, "○ /x  suspended after"),
        ("stopped", &stopped, "", "status /x", 3, "○ /x  suspended  0/0"),
        ("stopped", &stopped, "", "apps stop x", 0, "○ /x  suspended after"),
    ] {
        check(&cluster(&[("/x", states.clone())], events), state, command, code, said);
    }
}

#[test]
fn an_app_that_keeps_failing_is_told_though_another_is_up() {
    let good = app("/good", 1, Some(("RUNNING", true)));
    let server = cluster(&[("/good", vec![good]), ("/x", vec![app("/x", 1, None)])], &ends("/x", "failed"));
    let (_dir, path) = crate::file("both.json", r#"[{"id": "/good", "cmd": "run"}, {"id": "/x", "cmd": "run"}]"#);
    check(&server, "beside a healthy one", &format!("apply -f {path}"), 6, "error: /x keeps failing");
}

#[test]
fn why_ends_as_the_app_stands() {
    for (wanted, running, up, code) in [(2, 2, 2, 0), (2, 2, 1, 3), (2, 1, 1, 3), (0, 0, 0, 0)] {
        let server = cluster(&[("/x", vec![app("/x", wanted, None)])], "");
        let mut why = json!({"apiVersion": "drover/v1", "subject": {"kind": "app", "name": "/x"}, "wanted": wanted, "running": running, "summary": ""});
        why["up"] = json!(up);
        server.on("GET /drover/v1/why/apps/x", [ok(why)]);
        check(&server, &format!("{up:?} up, {running} running of {wanted}"), "why /x", code, "");
    }
}

#[test]
fn status_ends_as_the_job_or_the_run_stands() {
    let run =
        |state: &str, result: &str| etl_run(json!({"state": state, "result": Some(result).filter(|text| !text.is_empty())}));
    for (of_job, of_run, run) in [
        (0, 3, run("queued", "")),
        (0, 0, run("active", "")),
        (0, 0, run("done", "finished")),
        (3, 3, run("done", "failed")),
        (3, 3, run("done", "lost")),
        (0, 3, run("done", "killed")),
    ] {
        let server = Server::start();
        let mut detail = json!({"apiVersion": "drover/v1", "job": {"name": "etl"}, "runs": [run]});
        let key = if run["state"] == "done" { "last" } else { "live" };
        detail["job"][key] = if key == "last" { run.clone() } else { json!([run]) };
        server.on("GET /drover/v1/jobs/etl", [ok(detail)]);
        server.on("GET /v1/scheduler/job/etl", [ok(json!({"name": "etl", "command": "true"}))]);
        check(&server, &run.to_string(), "status job:etl", of_job, "");
        check(&server, &run.to_string(), "status etl@5", of_run, "");
    }
}

#[test]
fn an_app_that_no_node_takes_is_5_and_one_in_its_back_off_124() {
    let node = json!({"id": "a", "name": "n1", "state": "up", "resources": {}, "used": {}, "tasks": 0, "systemd": 252, "bootId": "b", "seenAgoMs": null});
    for (held, nodes, code, said) in [
        (None, json!([node]), 5, "error: no node could run /x within 200ms"),
        (Some("no node has joined the cluster"), json!([]), 5, "error: no node could run /x within 200ms"),
        // It failed before the change.
        (Some("back-off after failures"), json!([node]), 124, "error: the change of /x is not complete after 200ms"),
    ] {
        let server = cluster(&[("/x", vec![app("/x", 1, None)])], "");
        let waiting = json!([{"request": "cpus 1", "since": V1, "held": held}]);
        let mut why = json!({"apiVersion": "drover/v1", "subject": {"kind": "app", "name": "/x"}, "summary": "none"});
        (why["wanted"], why["running"], why["waiting"]) = (json!(1), json!(0), waiting);
        server.on("GET /drover/v1/why/apps/x", [ok(why)]);
        server.on("GET /drover/v1/nodes", [ok(json!({"apiVersion": "drover/v1", "nodes": nodes}))]);
        check(&server, &format!("{held:?}"), "apps scale x=1 --timeout 200ms", code, said);
    }
}

#[test]
fn a_run_that_no_node_takes_is_5_and_one_that_takes_too_long_124() {
    let why = |held: Option<&str>| {
        let refused = json!([{"node": "n1", "reasons": [{"kind": "mem", "message": "mem: 9 MiB needed, 2 MiB free"}]}]);
        let waiting = json!([{"request": "mem 9M", "since": V1, "held": held, "nodes": refused}]);
        ok(
            json!({"apiVersion": "drover/v1", "subject": {"kind": "job", "name": "etl"}, "wanted": 1, "running": 0, "waiting": waiting, "summary": "none"}),
        )
    };
    let queued = etl_run(json!({}));
    let active = etl_run(json!({"state": "active"}));
    for (run, held, code, said) in [
        (&queued, None, 5, "error: no node could run etl@5 yet"),
        (&queued, Some("another run of the job is not over yet"), 124, "error: run etl@5 is not complete"),
        (&active, None, 124, "error: run etl@5 is not complete"),
    ] {
        let server = Server::start();
        server.on("GET /drover/v1/jobs/etl", [job(std::slice::from_ref(run))]);
        server.on("POST /drover/v1/jobs/etl/run", [Answer::json(201, json!({"apiVersion": "drover/v1", "run": queued}))]);
        server.on("GET /drover/v1/why/jobs/etl", [why(held)]);
        check(&server, &format!("{run} {held:?}"), "jobs run etl --wait --timeout 200ms", code, said);
    }
}

#[test]
fn what_cannot_be_written_is_told() {
    let server = cluster(&[("/x", vec![app("/x", 1, None)])], "");
    server.on("GET /v2/apps", [ok(json!({"apps": [app("/x", 1, None)]}))]);
    for command in ["apps list", "apps list -o json", "exit-codes", "completion bash"] {
        let mut full = server.drover(&command.split(' ').collect::<Vec<_>>());
        full.stdout(std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap());
        finish(full).expect(1, &["error: standard output cannot be written\n", "because: No space left on device"]);
    }
}
