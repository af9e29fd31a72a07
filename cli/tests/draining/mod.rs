//! Nodes that are drained, cordoned and resumed.

use crate::support::{Answer, Server};
use crate::{V1, V2, ok, run};
use serde_json::json;

const NODES: &str = "GET /drover/v1/nodes";
const DRAIN: &str = "POST /drover/v1/nodes/a1/drain";

/// The list of nodes, with one node that is up.
fn nodes(cordon: Option<&str>, tasks: u32) -> Answer {
    let mut node = json!({
        "id": "a1", "name": "n1", "state": "up", "resources": {}, "used": {}, "tasks": tasks, "systemd": 252, "bootId": "b", "seenAgoMs": null,
    });
    if let Some(state) = cordon {
        node["cordon"] = json!({"state": state, "since": V1, "deadline": V2});
    }
    ok(json!({"apiVersion": "drover/v1", "nodes": [node]}))
}

fn server() -> Server {
    let server = Server::start();
    let web = json!({"app": "/web", "instances": 2, "immovable": 1, "because": "needs 16 GiB", "remaining": 1, "minimum": 2});
    server.on("GET /drover/v1/nodes/a1/drain", [ok(json!({"apiVersion": "drover/v1", "node": "n1", "apps": [web]}))]);
    for action in ["cordon", "drain", "resume"] {
        server.on(&format!("POST /drover/v1/nodes/a1/{action}"), [nodes(None, 2)]);
    }
    server
}

#[test]
fn a_drain_is_confirmed_and_waited_for() {
    let server = server();
    let draining = |tasks| nodes(Some("draining"), tasks);
    server.on(NODES, [nodes(None, 2), nodes(None, 2), draining(2), draining(1), nodes(Some("drained"), 0)]);
    let preview = "n1: /web: 1 of 2 cannot move (needs 16 GiB); stopped last, then 1 up, at least 2 needed\n";
    run(&server, &["nodes", "drain", "n1"]).expect(2, &[preview, "--yes"]);
    assert!(server.asked_of(DRAIN).is_empty());

    let outcome = run(&server, &["nodes", "drain", "n1", "--deadline", "30min", "--yes"]);
    outcome.expect(0, &[preview, "n1  2 tasks left", "n1  1 task left", "n1  0 tasks left"]);
    assert!(outcome.out.starts_with("n1: empty after "), "{outcome:?}");
    assert_eq!(server.asked_of(DRAIN)[0].body, json!({"deadline": "1800000ms"}));
}

#[test]
fn a_drain_that_another_command_ends_is_an_error() {
    let server = server();
    server.on(NODES, [nodes(None, 2), nodes(Some("draining"), 2), nodes(Some("cordoned"), 2)]);
    run(&server, &["nodes", "drain", "n1", "--yes"]).expect(1, &["another command has ended the drain of n1"]);
}

#[test]
fn cordon_and_resume_change_all_nodes_or_none() {
    let server = server();
    server.on(NODES, [nodes(None, 2)]);
    run(&server, &["nodes", "drain", "n1", "--detach", "--yes"]).expect(0, &[]);
    run(&server, &["nodes", "cordon", "n1"]).expect(0, &["n1 is cordoned"]);
    run(&server, &["nodes", "resume", "n1"]).expect(0, &["n1 can run tasks again"]);
    run(&server, &["nodes", "resume", "n1", "n2"]).expect(4, &["there is no node \"n2\""]);
    assert_eq!(server.asked_of("POST /drover/v1/nodes/a1/resume").len(), 1);
}

#[test]
fn the_removal_of_a_node_names_the_apps_with_data_there() {
    let server = Server::start();
    server.on(NODES, [nodes(None, 0)]);
    let preview = json!({"apiVersion": "drover/v1", "node": "n1", "apps": [], "dataOf": ["/db", "/redis"]});
    server.on("GET /drover/v1/nodes/a1/drain", [ok(preview)]);
    run(&server, &["nodes", "remove", "n1"]).expect(2, &["n1 has the data of /db, /redis", "--yes"]);
}
