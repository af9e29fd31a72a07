//! Files that are all an owner has, and what is said of changes to what has one.

use crate::support::{Answer, End, Outcome, Server, drover, finish};
use crate::{V1, V2, app, file, ok, run, shown};
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const APPLY: &str = "POST /drover/v1/apply";
const STATUS: &str = "GET /drover/v1/status?stale=1";

/// What a master says of the cluster with this id.
fn cluster(id: &str) -> Answer {
    ok(json!({
        "apiVersion": "drover/v1", "cluster": id, "leader": null, "term": 3, "masters": [], "agents": {"up": 1, "unreachable": 0},
        "apps": {"total": 1, "healthy": 1, "deploying": 0}, "jobs": {"total": 0, "next": null}, "tasks": {"running": 1, "staging": 0},
        "warnings": [],
    }))
}

/// `/web` is adopted, `/old` and the job `gone` are removed.
fn server() -> Server {
    let server = Server::start();
    let web = app("/web", 1, V1, &[("web.aaaaaaaa-1", V1)]);
    let (old, gone) = (app("/old", 2, V1, &[]), json!({"name": "gone"}));
    let apps = json!([
        {"name": "/web", "before": web, "after": web, "owner": {"after": "me"}},
        {"name": "/old", "before": old},
    ]);
    let jobs = json!([{"name": "gone", "before": gone}]);
    let applied = json!({"apiVersion": "drover/v1", "deployment": "d1", "version": V2, "apps": apps, "jobs": jobs});
    server.on(APPLY, [ok(applied)]);
    server.on("GET /v2/deployments", [ok(json!([{"id": "d1", "affectedApps": []}])), ok(json!([]))]);
    server.on(crate::APPS, [crate::listed(&[web])]);
    let task = json!({"id": "ct:1:0:gone:", "job": "gone", "node": "n1", "state": "running", "reason": "", "unit": "x", "stagedAt": V1});
    let tasks = |tasks: Value| ok(json!({"apiVersion": "drover/v1", "tasks": tasks}));
    server.on(STATUS, [cluster("c1")]);
    server.on("GET /drover/v1/tasks", [tasks(json!([task.clone()])), tasks(json!([task])), tasks(json!([]))]);
    server
}

#[test]
fn what_is_removed_is_told_and_waited_for() {
    let server = server();
    let (_dir, path) = file("web.json", r#"{"id": "/web", "cmd": "run"}"#);
    let outcome = run(&server, &["apply", "--owner", "me", "--take-over", "-f", &path]);
    outcome.expect(0, &["changed /web  adopted by me\n", "removed /old\n", "removed job gone\n"]);
    assert!(outcome.out.contains(" /web  1/1 running after ") && outcome.out.contains(" /old  gone after "), "{outcome:?}");
    assert!(outcome.out.contains(" gone  gone after "), "{outcome:?}");
    assert_eq!(server.asked_of("GET /drover/v1/tasks").len(), 3, "until nothing runs of the job any more");
    let sent = &server.asked_of(APPLY)[0].body;
    assert_eq!((&sent["owner"], &sent["takeOver"]), (&json!("me"), &json!(true)));
}

#[test]
fn files_with_nothing_in_them_are_those_of_an_owner_only() {
    let server = Server::start();
    server.on(APPLY, [ok(json!({"apiVersion": "drover/v1", "apps": [], "jobs": []}))]);
    let (dir, path) = file("none.json", r#"{"apps": [], "jobs": []}"#);
    run(&server, &["apply", "-f", &path]).expect(2, &["they contain no app and no job"]);
    run(&server, &["apply", "--take-over", "-f", &path]).expect(2, &["--owner"]);
    assert!(server.asked().is_empty());
    run(&server, &["apply", "--owner", "me", "-f", &path]).expect(0, &[]);
    std::fs::remove_file(&path).unwrap();
    run(&server, &["apply", "--owner", "me", "-f", dir.path().to_str().unwrap()]).expect(0, &[]);
    assert_eq!(server.asked_of(APPLY).len(), 2);
    // What is not there is not empty.
    run(&server, &["apply", "--owner", "me", "-f", &path]).expect(2, &["No such file"]);
    assert_eq!(server.asked_of(APPLY).len(), 2);
}

#[test]
fn a_plan_shows_removals() {
    let server = Server::start();
    let removal = json!({"kind": "app", "name": "/old", "change": "remove", "effect": ["2 instances are ended"]});
    server.on("POST /drover/v1/plan", [ok(json!({"apiVersion": "drover/v1", "changes": [removal]}))]);
    let (_dir, path) = file("none.json", "[]");
    for (words, code) in
        [(&["plan", "--owner", "me", "-f", &path][..], 1), (&["apply", "--owner", "me", "--dry-run", "-f", &path], 0)]
    {
        let outcome = run(&server, words);
        outcome.expect(code, &[]);
        assert_eq!(outcome.out, "remove app /old\n    2 instances are ended\n");
    }
    assert!(server.asked().iter().all(|asked| asked.body["owner"] == "me"));
}

#[test]
fn a_change_by_hand_of_what_has_an_owner_is_warned_about() {
    let server = Server::start();
    let web = || app("/web", 1, V1, &[("web.aaaaaaaa-1", V1)]);
    server.on("GET /v2/apps/web", [shown(web())]);
    let accepted = ok(json!({"version": V2, "deploymentId": "d1"}));
    server.on("PUT /v2/apps/web", [accepted.warning(r#"299 - "app /web belongs to \"me\"""#)]);
    run(&server, &["apps", "scale", "/web=1", "--no-block"]).expect(0, &["warning: app /web belongs to \"me\"\n"]);
    let job = json!({"apiVersion": "drover/v1", "job": {"name": "etl"}, "runs": []});
    server.on("GET /drover/v1/jobs/etl", [ok(job)]);
    server.on("GET /v1/scheduler/job/etl", [ok(json!({"name": "etl", "schedule": "@daily"}))]);
    let disabled = Answer::json(204, Value::Null).warning(r#"299 - "job etl belongs to me""#);
    server.on("POST /v1/scheduler/iso8601?only=disabled", [disabled]);
    run(&server, &["jobs", "disable", "etl"]).expect(0, &["warning: job etl belongs to me\n"]);
}

/// Applies files with a record on a machine whose multi-user.target is in this state.
fn on_machine(server: &Server, state: &str, record: &Path, files: &str) -> Outcome {
    on_machine_with(server, state, record, files, &[])
}

fn on_machine_with(server: &Server, state: &str, record: &Path, files: &str, more: &[&str]) -> Outcome {
    let dir = tempfile::tempdir().unwrap();
    let systemctl = dir.path().join("systemctl");
    std::fs::write(&systemctl, format!("#!/bin/sh\n[ \"$*\" = 'is-active multi-user.target' ] && echo {state}\nexit 3\n"))
        .unwrap();
    std::fs::set_permissions(&systemctl, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut command = drover(&["apply", "--owner", "me", "--record", record.to_str().unwrap(), "-f", files]);
    command.args(more).env("DROVER_ADDR", &server.address).env("PATH", dir.path());
    finish(command)
}

/// Makes the record one of the boot before.
fn reboot(record: &Path) {
    let mut text: Value = serde_json::from_slice(&std::fs::read(record).unwrap()).unwrap();
    text["boot"] = json!("before");
    if let Some(since) = text["waiting"].get_mut("since") {
        since["boot"] = json!("before");
    }
    std::fs::write(record, text.to_string()).unwrap();
}

/// The status of a cluster with a leader and this many nodes.
fn led(id: &str, up: u32) -> Answer {
    ok(json!({
        "apiVersion": "drover/v1", "cluster": id, "leader": {"name": "n1", "address": "n1:7071"}, "term": 3, "masters": [],
        "agents": {"up": up, "unreachable": 0}, "apps": {"total": 0, "healthy": 0, "deploying": 0}, "jobs": {"total": 0, "next": null},
        "tasks": {"running": 0, "staging": 0}, "warnings": [],
    }))
}

fn no_leader() -> Answer {
    Answer::problem(
        503,
        json!({"apiVersion": "drover/v1", "error": "no master leads", "code": drover_api::drover::code::NO_LEADER}),
    )
}

#[test]
fn a_cluster_is_waited_for_until_it_has_its_nodes() {
    let server = Server::start();
    server.on(STATUS, [no_leader(), led("c1", 1), led("c1", 2)]);
    run(&server, &["cluster", "wait", "--nodes", "2"]).expect(0, &["waiting: no master leads", "waiting: 1 of 2 nodes up"]);
    run(&server, &["cluster", "wait", "--nodes", "3", "--timeout", "0s"]).expect(124, &["2 of 3 nodes up"]);
    let dir = tempfile::tempdir().unwrap();
    let socket = format!("unix:{}/api.sock", dir.path().display());
    run(&server, &["cluster", "wait", "--addr", &socket, "--timeout", "0s"]).expect(124, &["no master can be reached"]);
}

#[test]
fn a_machine_that_starts_does_not_bring_back_what_it_applied_before() {
    let dir = tempfile::tempdir().unwrap();
    let record = dir.path().join("applied.json");
    let (_one, one) = file("web.json", r#"{"id": "/web", "cmd": "run"}"#);
    let (_two, two) = file("web.json", r#"{"id": "/web", "cmd": "run faster"}"#);
    // What the machine does, with which files: whether they are applied, and whether that is waited for.
    for (is_boot, state, files, is_applied, is_waited_for, said) in [
        (
            true,
            "inactive",
            &one,
            true,
            false,
            "are applied, and not waited for: the machine is starting, and they are new to it",
        ),
        (true, "inactive", &one, false, false, "are not applied again: this machine did so at "),
        (false, "active", &one, true, true, "are applied and waited for: the machine is up"),
        (true, "inactive", &two, true, false, "they are new to it"),
        (true, "inactive", &one, true, false, "they are new to it"),
        // Another unit never finishes starting.
        (false, "inactive", &one, true, true, "the machine is up"),
        // The unit is not enabled, and an operator starts it.
        (true, "active", &one, true, true, "the machine is up"),
    ] {
        let server = server();
        if is_boot && record.exists() {
            reboot(&record);
        }
        on_machine(&server, state, &record, files).expect(0, &["the files of me ", said]);
        assert_eq!(!server.asked_of(APPLY).is_empty(), is_applied, "{state} {said}");
        assert_eq!(!server.asked_of("GET /v2/deployments").is_empty(), is_waited_for, "{state} {said}");
    }
    // A cluster that was made anew has none of it.
    let server = self::server();
    server.on(STATUS, [cluster("c2")]);
    reboot(&record);
    on_machine(&server, "inactive", &record, &one).expect(0, &["are applied, and not waited for"]);
    // One that cannot be read counts only where it would decide.
    std::fs::write(&record, "{").unwrap();
    on_machine(&server, "inactive", &record, &two).expect(2, &["is corrupt", "try: rm "]);
    on_machine(&server, "active", &record, &two).expect(0, &[]);
    reboot(&record);
    on_machine(&server, "inactive", &record, &two).expect(0, &["are not applied again"]);
}

#[test]
fn what_waited_for_a_master_does_not_undo_what_came_first() {
    let dir = tempfile::tempdir().unwrap();
    let record = dir.path().join("applied.json");
    let (_one, one) = file("web.json", r#"{"id": "/web", "cmd": "run"}"#);
    let nobody = || Answer::problem(503, json!({"error": "no leader is known", "code": "D1001"}));
    // The machine is up by the second attempt, which is one of its start all the same.
    on_machine(&server(), "inactive", &record, &one).expect(0, &["are applied"]);
    let server = server();
    server.on(STATUS, [nobody(), cluster("c1")]);
    reboot(&record);
    on_machine(&server, "inactive", &record, &one).expect(69, &["no leader is known"]);
    on_machine(&server, "active", &record, &one).expect(0, &["are not applied again"]);
    assert!(server.asked_of(APPLY).is_empty());
    // From then on it is a request of an operator again.
    let outdated = || Answer::problem(409, json!({"error": "newer files of me were applied", "code": "D1013"}));
    server.on(APPLY, [nobody(), outdated()]);
    on_machine(&server, "active", &record, &one).expect(0, &["not applied: newer files of me were applied\n"]);
    let waited = || server.asked_of(APPLY).iter().map(|asked| asked.body["waitedMs"].as_u64()).collect::<Vec<_>>();
    assert!(matches!(waited()[..], [None, Some(_)]), "{:?}", waited());
    // A start does not bring them back either.
    reboot(&record);
    on_machine(&server, "inactive", &record, &one).expect(0, &["are not applied again"]);

    // Files that were rejected are old at the next start. The clock of the machine is an hour behind then.
    let (_two, two) = file("web.json", r#"{"id": "/web", "cmd": "run faster"}"#);
    server.on(APPLY, [Answer::problem(422, json!({"error": "belongs to you", "code": "D1002"})), outdated()]);
    on_machine(&server, "active", &record, &two).expect(2, &[]);
    reboot(&record);
    server.on(STATUS, [cluster("c1").ahead(3600)]);
    on_machine(&server, "inactive", &record, &two).expect(0, &["not applied: newer files of me were applied\n"]);
    assert!(matches!(waited()[2..], [None, Some(3_590_000..)]), "{:?}", waited());
}

#[test]
fn a_machine_that_is_up_waits_for_a_leader_and_takes_a_lost_response_for_what_it_is() {
    let dir = tempfile::tempdir().unwrap();
    let record = dir.path().join("applied.json");
    let (_one, one) = file("web.json", r#"{"id": "/web", "cmd": "run"}"#);
    let no_leader = || Answer::problem(503, json!({"error": "no leader is known", "code": "D1001"}));
    let server = server();
    server.on(STATUS, [no_leader(), cluster("c1")]);
    let web = app("/web", 1, V1, &[("web.aaaaaaaa-1", V1)]);
    let done = json!({"apiVersion": "drover/v1", "apps": [{"name": "/web", "before": web, "after": web}], "jobs": []});
    let lost = Answer::stream("application/json", &["{"], End::Broken);
    server.on(APPLY, [no_leader(), lost, ok(done)]);
    let outcome = on_machine(&server, "active", &record, &one);
    outcome.expect(0, &["waiting for a leader: no leader is known\n", "unchanged /web\n"]);
    assert_eq!(outcome.err.matches("waiting for a leader").count(), 1, "{outcome:?}");
    // What may have been applied already has waited only since then.
    let waited: Vec<_> = server.asked_of(APPLY).iter().map(|asked| asked.body["waitedMs"].as_u64()).collect();
    assert!(waited[1] >= Some(2000) && waited[2] < Some(2000), "{waited:?}");

    // The time to wait is bounded, and a machine that starts is not held up.
    server.on(APPLY, [no_leader()]);
    let (_two, two) = file("web.json", r#"{"id": "/web", "cmd": "run faster"}"#);
    on_machine_with(&server, "active", &record, &two, &["--timeout", "1500ms"])
        .expect(69, &["no leader has accepted the files"]);
    assert_eq!(server.asked_of(APPLY).len(), 5);
    reboot(&record);
    on_machine(&server, "inactive", &record, &two).expect(69, &["error: no leader is known"]);
    assert_eq!(server.asked_of(APPLY).len(), 6);
}
