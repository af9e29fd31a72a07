//! `plan --without`.

use crate::support::Server;
use crate::{ok, run};
use serde_json::{Value, json};

const LOSSES: &str = "GET /drover/v1/losses";

fn loss(node: &str, outcome: &str, apps: Value) -> Value {
    json!({
        "node": node, "outcome": outcome, "apps": apps, "everyNode": [], "jobs": [], "otherTasks": 0, "volumes": [{"volume": "/db:data:0"}],
        "masters": {"total": 3, "remaining": 2, "needed": 2}, "edges": {"total": 1, "remaining": 0, "needed": 1},
    })
}

#[test]
fn the_losses_of_all_nodes_are_collected_and_the_worst_is_the_exit_code() {
    let web = json!([{
        "app": "/web", "lost": 2, "remaining": 0, "moves": {"n2": 1}, "delayMs": 60_000, "waiting": 0, "unplaced": 1, "because": "n2: full",
    }]);
    for (outcome, code) in [("recovers", 0), ("waits", 3), ("fails", 5)] {
        let server = Server::start();
        let first = json!({"apiVersion": "drover/v1", "nodes": [loss("n1", outcome, web.clone())], "more": 1});
        server.on(LOSSES, [ok(first), ok(json!({"apiVersion": "drover/v1", "nodes": [loss("n2", "recovers", json!([]))]}))]);
        let said = [
            "/web: loses 2 of 2 instances; starts 1 on n2 after 1min, and is down until then; 1 not replaced (n2: full)",
            "edges: 0 of 1 left: no route is served",
            "volume /db:data:0: no backup",
            "without n2: the cluster recovers by itself",
        ];
        let result = run(&server, &["plan", "--without", "each"]);
        assert!(said.iter().all(|part| result.expect(code, &[]).out.contains(part)), "{result:#?}");
    }
}
