//! Commands about volumes.

use crate::support::{Answer, End, Server, finish};
use crate::{V1, ok, run};
use serde_json::{Value, json};

const BY_NAME: &str = "/drover/v1/volumes/%2Fdb:data";

fn volume(node: &str, more: Value) -> Value {
    let mut volume = json!({
        "id": "v", "reference": "/db:data:0", "app": "/db", "name": "data", "instance": 0, "node": node, "nodeId": node,
        "directory": "v", "state": "in-use", "usedBytes": 2048, "createdAt": V1,
    });
    volume.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    volume
}

fn one(node: &str, more: Value) -> Answer {
    ok(json!({"apiVersion": "drover/v1", "volume": volume(node, more)}))
}

fn moving(step: &str) -> Value {
    json!({"state": "moving", "transfer": {"to": "n2", "step": step, "since": V1, "bytes": 1024, "totalBytes": 2048}})
}

#[test]
fn a_move_of_a_volume_is_followed_through_a_change_of_leader() {
    let server = Server::start();
    let started = ok(json!({"apiVersion": "drover/v1", "volumes": [volume("n1", moving("copying"))]}));
    server.on(&format!("POST {BY_NAME}/move"), [started]);
    let no_leader = Answer::problem(503, json!({"error": "no leader", "code": "D1001"}));
    server.on("GET /drover/v1/volumes/v", [one("n1", moving("copying")), no_leader, one("n2", json!({}))]);
    let outcome = run(&server, &["volumes", "move", "/db:data"]);
    outcome.expect(0, &["moving /db:data:0 (2K on n1) to n2", "copying 1K of 2K"]);
    assert_eq!(outcome.out, "/db:data:0 is on n2\n");

    server.on("GET /drover/v1/volumes/v", [one("n1", json!({"lastError": "the disk of n2 is full"}))]);
    run(&server, &["volumes", "move", "/db:data"]).expect(1, &["is still on n1", "the disk of n2 is full"]);
}

#[test]
fn a_truncated_export_of_a_volume_leaves_the_previous_file() {
    let (server, directory) = (Server::start(), tempfile::tempdir().unwrap());
    let file = directory.path().join("db.tar");
    server.on(&format!("GET {BY_NAME}"), [one("n1", json!({}))]);
    let archive = |text, end| Answer::stream("application/x-tar", &[text], end);
    server.on("GET /drover/v1/volumes/v/export", [archive("whole", End::Orderly), archive("half", End::Broken)]);
    let export = ["volumes", "export", "/db:data", file.to_str().unwrap()];
    run(&server, &export).expect(0, &["exported 5B"]);
    run(&server, &export).expect(69, &["the export of /db:data:0 is incomplete"]);
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "whole");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
}

#[test]
fn an_import_of_a_volume_is_checked_before_the_archive_is_sent() {
    let (server, file) = (Server::start(), tempfile::NamedTempFile::new().unwrap());
    // The server records a body as JSON.
    std::fs::write(file.path(), "[1]").unwrap();
    let exists = Answer::problem(409, json!({"error": "it exists", "code": "D1007"}));
    server.on(&format!("PUT {BY_NAME}/import"), [exists, one("n1", json!({"isOrphaned": true}))]);
    let copy = volume("n2", json!({"state": "superseded", "reference": "/db:data:0@v"}));
    server.on("GET /drover/v1/volumes", [ok(json!({"apiVersion": "drover/v1", "volumes": [copy]}))]);
    let path = file.path().to_str().unwrap();
    run(&server, &["volumes", "import", "/db:data", path]).expect(1, &["it exists"]);
    run(&server, &["volumes", "import", "/db:data", path, "--replace"])
        .expect(0, &["warning: /db:data:0 is orphaned", "stays on n2 as /db:data:0@v"]);
    let bodies: Vec<Value> = server.asked().into_iter().map(|asked| asked.body).collect();
    assert_eq!(bodies, [Value::Null, Value::Null, json!([1]), json!([1]), Value::Null]);
}

#[test]
fn a_killed_export_leaves_no_file() {
    let (server, directory) = (Server::start(), tempfile::tempdir().unwrap());
    let (file, export) = (directory.path().join("db.tar"), "GET /drover/v1/volumes/v/export");
    server.on(&format!("GET {BY_NAME}"), [one("n1", json!({}))]);
    server.on(export, [Answer::stream("application/x-tar", &["half"], End::Open)]);
    let mut child = server.drover(&["volumes", "export", "/db:data", file.to_str().unwrap()]).spawn().unwrap();
    while server.asked_of(export).is_empty() {
        assert_eq!(child.try_wait().unwrap(), None);
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
}

#[test]
fn an_import_that_meets_a_handover_is_repeated_if_it_had_no_effect() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "[1]").unwrap();
    let (path, upload) = (file.path().to_str().unwrap(), format!("PUT {BY_NAME}/import?replace=true"));
    let same = || one("n1", json!({}));
    let problem = |status, code, because| Answer::problem(status, json!({"error": "no", "code": code, "because": because}));
    let (no_leader, unknown) = (|| problem(503, "D1001", "none leads"), || problem(504, "D1012", "it does not lead"));
    let aborted = Answer::problem(409, json!({"error": "no", "code": "D1007", "reason": "leader-changed"}));
    let aborted_by_0_2_0 = problem(409, "D1007", "the upload was interrupted, or the leader has changed");
    for (source, checks, uploads, shown, code, sent) in [
        ("-", vec![same(), no_leader(), same()], vec![same()], vec![], 0, 1),
        (path, vec![same()], vec![unknown(), same()], vec![no_leader(), one("n1", moving("receiving")), same()], 0, 2),
        (path, vec![same()], vec![aborted, same()], vec![same()], 0, 2),
        (path, vec![same()], vec![aborted_by_0_2_0, same()], vec![same()], 0, 2),
        (path, vec![same()], vec![no_leader(), same()], vec![problem(404, "D1004", "it was the first")], 0, 2),
        (path, vec![same()], vec![unknown()], vec![same()], 69, 3),
        (
            path,
            vec![same()],
            vec![unknown()],
            vec![one("n1", moving("receiving")), one("n1", json!({"directory": "v.2"}))],
            69,
            1,
        ),
        (path, vec![same()], vec![problem(409, "D1007", "anna has cancelled it")], vec![same()], 1, 1),
        ("-", vec![same()], vec![unknown()], vec![same()], 69, 1),
    ] {
        let server = Server::start();
        server.on(&format!("{upload}&dryRun=true"), checks).on(&upload, uploads).on(&format!("GET {BY_NAME}:0"), shown);
        let mut command = server.drover(&["volumes", "import", "/db:data", source, "--replace"]);
        command.stdin(file.reopen().unwrap());
        finish(command).expect(code, &[]);
        let bodies: Vec<Value> = server.asked_of(&upload).into_iter().map(|asked| asked.body).collect();
        assert_eq!(bodies, vec![json!([1]); sent]);
    }
}

#[test]
fn the_deletion_of_a_volume_is_confirmed() {
    let server = Server::start();
    server.on(&format!("DELETE {BY_NAME}"), [one("n1", json!({}))]).on("DELETE /drover/v1/volumes/v", [one("n1", json!({}))]);
    server.on("GET /drover/v1/volumes", [ok(json!({"apiVersion": "drover/v1", "volumes": []}))]);
    run(&server, &["volumes", "delete", "/db:data"]).expect(2, &["permanently deletes the data of /db:data:0 (2K on n1)"]);
    assert!(server.asked().iter().all(|asked| asked.path.ends_with("dryRun=true")));
    run(&server, &["volumes", "delete", "/db:data", "--yes"]).expect(0, &["/db:data:0 is deleted"]);
    assert_eq!(server.asked_of("DELETE /drover/v1/volumes/v?force=false").len(), 1);
}

#[test]
fn the_removal_of_a_node_only_warns_of_data_that_is_needed() {
    let importing = |to: &str| json!({"state": "importing", "transfer": {"to": to, "step": "receiving", "since": V1}});
    for (node_state, there, is_warning, expected) in [
        ("up", json!({}), true, "Keep them with `drover volumes move` first"),
        ("unreachable", json!({"state": "unreachable"}), true, "Its disk stays as it is, and so do backups"),
        ("down", json!({"state": "unreachable"}), true, "whose tasks keep waiting"),
        ("unreachable", json!({"state": "superseded"}), false, "no task uses the superseded copies"),
        ("down", json!({"state": "unreachable", "isOrphaned": true}), false, "no definition needs the volumes"),
        ("up", json!({"state": "unused", "isOrphaned": true}), true, "this loses the volumes"),
        ("up", json!({"state": "superseded"}), false, "no task uses the superseded copies"),
        ("unreachable", json!({"state": "found"}), true, "may have the newest data"),
        ("unreachable", importing("n1"), false, "on another node continues"),
        ("up", importing("n2"), false, "on another node continues"),
        ("up", importing("n1"), true, "this loses the volumes"),
    ] {
        let server = Server::start();
        let node = json!({"id": "n1", "name": "n1", "state": node_state, "resources": {}, "used": {}, "tasks": 0, "systemd": 252, "bootId": "b"});
        server.on("GET /drover/v1/nodes", [ok(json!({"apiVersion": "drover/v1", "nodes": [node]}))]);
        server.on("GET /drover/v1/volumes", [ok(json!({"apiVersion": "drover/v1", "volumes": [volume("n1", there)]}))]);
        server.on("GET /drover/v1/nodes/n1/drain", [ok(json!({"apiVersion": "drover/v1", "node": "n1", "apps": []}))]);
        let outcome = run(&server, &["nodes", "remove", "n1"]);
        outcome.expect(2, &[expected]);
        assert_eq!(outcome.err.contains("warning"), is_warning, "{}", outcome.err);
        assert!(!outcome.err.contains("backups restore") && !outcome.err.contains("--replace"), "{}", outcome.err);
    }
}

#[test]
fn a_drain_prints_each_warning_of_a_move_once() {
    let server = Server::start();
    let node = json!({"id": "n1", "name": "n1", "state": "up", "resources": {}, "used": {}, "tasks": 1, "systemd": 252, "bootId": "b"});
    for route in ["GET /drover/v1/nodes", "POST /drover/v1/nodes/n1/cordon", "POST /drover/v1/nodes/n1/drain"] {
        server.on(route, [ok(json!({"apiVersion": "drover/v1", "nodes": [node]}))]);
    }
    let warnings = ["/api depends on /db", "its host name changes"];
    let db = json!({"app": "/db", "instances": 1, "immovable": 1, "remaining": 0, "minimum": 0, "warning": warnings[0]});
    server.on("GET /drover/v1/nodes/n1/drain", [ok(json!({"apiVersion": "drover/v1", "node": "n1", "apps": [db]}))]);
    server.on("GET /drover/v1/volumes", [ok(json!({"apiVersion": "drover/v1", "volumes": [volume("n1", json!({}))]}))]);
    let started = json!({"apiVersion": "drover/v1", "volumes": [volume("n1", moving("copying"))], "warnings": warnings});
    server.on("POST /drover/v1/volumes/v/move", [ok(started)]);
    let outcome = run(&server, &["nodes", "drain", "n1", "--move-volumes", "--detach", "--yes"]);
    outcome.expect(0, &[]);
    assert_eq!(warnings.map(|warning| outcome.err.matches(warning).count()), [1, 1], "{}", outcome.err);
}

#[test]
fn a_node_is_not_drained_if_its_volumes_cannot_be_moved() {
    let server = Server::start();
    let node = json!({"id": "n1", "name": "n1", "state": "up", "resources": {}, "used": {}, "tasks": 1, "systemd": 252, "bootId": "b"});
    let nodes = || [ok(json!({"apiVersion": "drover/v1", "nodes": [node]}))];
    server.on("GET /drover/v1/nodes", nodes()).on("POST /drover/v1/nodes/n1/cordon", nodes());
    let db = json!({"app": "/db", "instances": 1, "immovable": 1, "remaining": 0, "minimum": 0});
    server.on("GET /drover/v1/nodes/n1/drain", [ok(json!({"apiVersion": "drover/v1", "node": "n1", "apps": [db]}))]);
    server.on("GET /drover/v1/volumes", [ok(json!({"apiVersion": "drover/v1", "volumes": [volume("n1", json!({}))]}))]);
    server.on("POST /drover/v1/volumes/v/move", [Answer::problem(409, json!({"error": "no room", "code": "D1007"}))]);
    run(&server, &["nodes", "drain", "n1"]).expect(2, &["1 of 1 cannot move", "unless you add --move-volumes: /db:data:0"]);
    run(&server, &["nodes", "remove", "n1"]).expect(2, &["this loses the volumes /db:data:0"]);
    run(&server, &["nodes", "drain", "n1", "--move-volumes", "--yes"])
        .expect(1, &["1 instance can move", "no room", "nothing is drained"]);
    assert!(server.asked_of("POST /drover/v1/nodes/n1/drain").is_empty());
}
