//! Commands about the images of many nodes.

use crate::support::{Answer, Server};
use crate::{V1, ok, run};
use serde_json::{Value, json};

/// n1 and n2 are up, n3 runs no images, and n4 was removed.
fn server() -> Server {
    let server = Server::start();
    let node = |(number, state): (u8, &str)| {
        json!({
            "id": format!("a{number}"), "name": format!("n{number}"), "state": state, "resources": {}, "used": {}, "tasks": 0,
            "systemd": 252, "bootId": "b", "seenAgoMs": null,
        })
    };
    let nodes = [(1, "up"), (2, "up"), (3, "up"), (4, "gone")].map(node);
    server.on("GET /drover/v1/nodes", [ok(json!({"apiVersion": "drover/v1", "nodes": nodes}))]);
    for route in ["GET /drover/v1/nodes/a3/images", "POST /drover/v1/nodes/a3/images/pull"] {
        server.on(route, [Answer::problem(409, json!({"error": "node n3 runs no images", "code": "D1007"}))]);
    }
    server
}

fn silent() -> Answer {
    Answer::problem(502, json!({"error": "node n2 is not connected", "code": "D1009"}))
}

#[test]
fn a_list_is_printed_even_if_a_node_is_missing_but_is_no_success() {
    let server = server();
    let image = json!({"digest": "sha256:5d", "references": ["web:1"], "sizeBytes": 2048, "lastUsed": V1, "inUse": true});
    let images = || ok(json!({"apiVersion": "drover/v1", "images": [image]}));
    server.on("GET /drover/v1/nodes/a1/images", [images()]);
    server.on("GET /drover/v1/nodes/a2/images", [silent(), images()]);
    let outcome = run(&server, &["images", "list", "--no-legend"]);
    outcome.expect(1, &["no success on 1 of 2 nodes", "node n2 is not connected"]);
    assert_eq!(outcome.out.split_whitespace().collect::<Vec<_>>(), ["n1", "web:1", "5d", "2K", "in", "use"]);
    run(&server, &["images", "list"]).expect(0, &[]);
    run(&server, &["images", "list", "--node", "n3"]).expect(1, &["node n3 runs no images"]);
    run(&server, &["images", "prune"]).expect(2, &["--yes"]);
}

#[test]
fn a_pull_is_waited_for_on_each_node() {
    let server = server();
    let pull = |done: bool, error: Value| {
        ok(
            json!({"apiVersion": "drover/v1", "id": "o", "image": "web:1", "done": done, "error": error, "digests": ["sha256:5d"]}),
        )
    };
    for node in ["a1", "a2"] {
        server.on(&format!("POST /drover/v1/nodes/{node}/images/pull"), [pull(false, Value::Null)]);
    }
    server.on("GET /drover/v1/nodes/a1/images/operations/o", [pull(true, Value::Null)]);
    server.on("GET /drover/v1/nodes/a2/images/operations/o", [silent(), pull(true, "no room".into())]);
    let outcome = run(&server, &["images", "pull", "web:1"]);
    outcome.expect(1, &["no success on 1 of 2 nodes", "n2: no room"]);
    assert!(outcome.out.contains("web:1 is 5d") && !outcome.out.contains("n2"), "{outcome:?}");
    server.on("GET /drover/v1/nodes/a1/images/operations/o", [pull(false, Value::Null)]);
    run(&server, &["images", "pull", "web:1", "--node", "n1", "--timeout", "10ms"]).expect(124, &["it continues"]);
}
