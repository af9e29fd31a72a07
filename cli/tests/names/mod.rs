//! Names as people type them: exact where something is changed.

use crate::support::{Answer, End, Server};
use crate::{NDJSON, V1, app, ok, run};
use serde_json::json;

#[test]
fn names_are_exact_then_a_prefix_then_a_question() {
    let server = Server::start();
    crate::show(&server, &app("/shop/web", 1, V1, &[("shop_web.0b1c2d3e-4f5a", V1)]));
    server.on(
        "GET /v2/apps",
        [ok(json!({"apps": [app("/shop/web", 1, V1, &[]), app("/shop/api", 1, V1, &[]), app("/batch", 1, V1, &[])]}))],
    );
    let exact = run(&server, &["apps", "show", "shop/web"]);
    exact.expect(0, &[]);
    assert!(
        exact.out.starts_with("● /shop/web  healthy  1/1 instances\n") && exact.out.contains("shop_web.0b1c2d3e"),
        "{exact:?}"
    );
    run(&server, &["apps", "show", "/shop/w"]).expect(0, &["/shop/w: app /shop/web\n"]);
    run(&server, &["apps", "show", "shop"])
        .expect(4, &["is ambiguous", "because: app /shop/web\n", "because: app /shop/api\n", "code: D2004"]);
    run(&server, &["apps", "show", "wbe"])
        .expect(4, &["error: there is no app \"/wbe\"", "try: drover apps list", "code: D1004"]);
    run(&server, &["apps", "show", "bacth"]).expect(4, &["did you mean /batch?"]);
}

#[test]
fn the_next_times_of_a_job_are_shown_by_the_beginning_of_its_name() {
    let server = Server::start();
    server.on("GET /drover/v1/jobs", [ok(json!({"apiVersion": "drover/v1", "jobs": [{"name": "nightly"}, {"name": "etl"}]}))]);
    server.on("GET /drover/v1/jobs/nightly", [ok(json!({"apiVersion": "drover/v1", "job": {"name": "nightly"}, "runs": []}))]);
    let upcoming =
        json!({"apiVersion": "drover/v1", "job": "nightly", "meaning": "at 03:00 every day", "zone": "UTC", "next": [V1]});
    server.on("GET /drover/v1/schedule?job=nightly&count=5", [ok(upcoming)]);
    for command in ["next", "explain"] {
        run(&server, &["jobs", command, "nigh"]).expect(0, &["nigh: job nightly\n"]);
        run(&server, &["jobs", command, "night1y"]).expect(4, &["did you mean nightly?"]);
        run(&server, &["jobs", command, "nightly", "--zone", "Europe/Berlin"]).expect(2, &["a job has its own"]);
    }
}

#[test]
fn a_schedule_from_a_crontab_may_have_tabs() {
    let server = Server::start();
    let upcoming = json!({"apiVersion": "drover/v1", "meaning": "at 03:00 every day", "zone": "Asia/Tokyo", "next": [V1]});
    server.on("GET /drover/v1/schedule", [ok(upcoming)]);
    run(&server, &["jobs", "next", "0\t3\t*\t*\t*", "--zone", "Asia/Tokyo"]).expect(0, &[]);
}

#[test]
fn logs_of_what_is_gone_are_read_by_its_whole_name() {
    let server = Server::start();
    server.on("GET /v2/apps", [ok(json!({"apps": [app("/shop/web", 1, V1, &[])]}))]);
    server.on("GET /v2/apps/old", [Answer::json(404, json!({"message": "gone"}))]);
    let line =
        json!({"at": V1, "node": "n1", "task": "old.1", "app": "/old", "priority": 6, "message": "last words", "cursor": "c"});
    server.on("GET /drover/v1/logs?app=/old&lines=100", [Answer::stream(NDJSON, &[&format!("{line}\n")], End::Orderly)]);
    let logs = run(&server, &["logs", "/old"]);
    logs.expect(0, &["does not exist any more"]);
    assert!(logs.out.ends_with("last words\n"), "{logs:?}");
    // The journals know nothing of it: it never was.
    server.on("GET /drover/v1/logs?app=/shop/wbe&lines=100", [Answer::stream(NDJSON, &[], End::Orderly)]);
    run(&server, &["logs", "/shop/wbe"]).expect(4, &["there is no app \"/shop/wbe\"", "did you mean /shop/web?"]);
    // Nothing more will come, and among others it would be missed by nobody.
    run(&server, &["logs", "-f", "/old"]).expect(4, &["there is no app"]);
    run(&server, &["logs", "/old", "/shop/web"]).expect(4, &["there is no app"]);
}

#[test]
fn a_retry_is_found_by_the_name_that_tables_show() {
    let server = Server::start();
    let task = json!({"id": "ct:5:1:etl:", "job": "etl", "run": "etl@5", "attempt": 1, "node": "n1", "state": "running", "reason": "normal", "unit": "u", "stagedAt": V1});
    server.on("GET /drover/v1/tasks", [ok(json!({"apiVersion": "drover/v1", "tasks": [task]}))]);
    let list = run(&server, &["tasks", "list"]);
    assert!(list.out.contains(" etl@5#1 "), "{list:?}");
    let status = run(&server, &["status", "etl@5#1"]);
    status.expect(0, &[]);
    assert!(status.out.contains("ct:5:1:etl:  running"), "{status:?}");
    server.on("GET /drover/v1/logs?task=ct:5:1:etl:&lines=100", [Answer::stream(NDJSON, &[], End::Orderly)]);
    run(&server, &["logs", "etl@5#1"]).expect(0, &[]);
}

#[test]
fn tasks_of_apps_and_of_jobs_are_stopped_each_their_way() {
    let server = Server::start();
    let task = |id: &str, owner: &str, name: &str| json!({"id": id, owner: name, "node": "n1", "state": "running", "reason": "normal", "unit": "u", "stagedAt": V1});
    server.on(
        "GET /drover/v1/tasks",
        [ok(json!({"apiVersion": "drover/v1", "tasks": [task("web.1", "app", "/web"), task("ct:5:0:etl:", "job", "etl")]}))],
    );
    server.on("POST /v2/tasks/delete?scale=false", [ok(json!({"tasks": []}))]);
    server.on(
        "POST /drover/v1/tasks/ct:5:0:etl:/stop",
        [Answer::json(202, json!({"apiVersion": "drover/v1", "task": "ct:5:0:etl:"}))],
    );
    run(&server, &["tasks", "stop", "web.1", "etl@5"]).expect(0, &[]);
    assert_eq!(server.asked_of("POST /v2/tasks/delete?scale=false")[0].body, json!({"ids": ["web.1"]}));
    assert_eq!(server.asked_of("POST /drover/v1/tasks/ct:5:0:etl:/stop").len(), 1);
    run(&server, &["tasks", "stop", "etl@5", "--scale"]).expect(2, &["belongs to a job"]);
    run(&server, &["tasks", "stop", "other"]).expect(4, &["there is no task"]);
}

#[test]
fn what_changes_something_takes_no_near_name() {
    let server = Server::start();
    server.on("GET /v2/apps", [ok(json!({"apps": [app("/shop/web", 2, V1, &[])]}))]);
    server.on("GET /drover/v1/jobs", [ok(json!({"apiVersion": "drover/v1", "jobs": [{"name": "backup-restore"}]}))]);
    let task = json!({"id": "shop_web.0b1c2d3e-4f", "app": "/shop/web", "node": "n1", "state": "running", "reason": "normal", "unit": "u", "stagedAt": V1});
    server.on("GET /drover/v1/tasks", [ok(json!({"apiVersion": "drover/v1", "tasks": [task]}))]);
    for (command, near) in [
        ("jobs run backup", "backup-restore"),
        ("jobs enable backup", "backup-restore"),
        ("jobs disable backup", "backup-restore"),
        ("jobs delete backup --yes", "backup-restore"),
        ("apps stop web", "/shop/web"),
        ("apps scale web=0", "/shop/web"),
        ("apps restart /shop/we", "/shop/web"),
        ("apps rollback web", "/shop/web"),
        ("apps delete web --yes", "/shop/web"),
        ("tasks stop shop_web", "shop_web.0b1c2d3e-4f"),
    ] {
        let words: Vec<&str> = command.split(' ').collect();
        run(&server, &words).expect(4, &[&format!("because: did you mean {near}?\n")]);
    }
    assert!(server.asked().iter().all(|asked| asked.method == "GET"), "nothing was changed");
    // Of the random part the beginning will do.
    server.on("POST /v2/tasks/delete?scale=false", [ok(json!({"tasks": []}))]);
    run(&server, &["tasks", "stop", "shop_web.0b1"]).expect(0, &[]);
}
