//! What `apply` reports when the failure of one app stops another.

use crate::support::{Answer, End, Outcome, Server};
use crate::{NDJSON, V2, app, file, line, ok, run, shown};
use serde_json::json;

const NOT_UPDATED: &str = "not updated, because /migrate has failed";

fn failed(id: &str, summary: &str, task: Option<&str>) -> Answer {
    let mut app = app(id, 1, V2, &[]);
    app["rolloutStatus"] = json!({"state": "rolled-back", "summary": summary, "failedVersion": V2, "failedTask": task});
    shown(app)
}

/// Applies `/migrate`, which has these states, and two apps that its failure has stopped.
fn apply(states: Vec<Answer>) -> Outcome {
    let (server, ids) = (Server::start(), ["/api", "/migrate", "/web"]);
    let changes = ids.map(|id| json!({"name": id, "before": null, "after": app(id, 1, V2, &[])}));
    let applied = json!({"apiVersion": "drover/v1", "deployment": "d1", "version": V2, "apps": changes, "jobs": []});
    server.on("POST /drover/v1/apply", [ok(applied)]);
    server.on("GET /v2/deployments", [ok(json!([{"id": "d1"}]))]);
    server.on("GET /v2/apps/api", [failed("/api", NOT_UPDATED, None)]);
    server.on("GET /v2/apps/migrate", states);
    server.on("GET /v2/apps/web", [failed("/web", NOT_UPDATED, None)]);
    let log = Answer::stream(NDJSON, &[&line(1, "no such table")], End::Orderly);
    server.on("GET /drover/v1/logs?task=migrate.1&lines=40", [log]);
    let (_dir, path) = file("shop.json", &json!({"apps": ids.map(|id| json!({"id": id, "cmd": "run"}))}).to_string());
    run(&server, &["apply", "-f", &path])
}

#[test]
fn a_failure_between_the_reads_of_two_apps_is_reported_with_its_log() {
    let states = vec![shown(app("/migrate", 1, V2, &[])), failed("/migrate", "exit 1", Some("migrate.1"))];
    apply(states).expect(6, &["no such table", "3 apps has failed\nbecause: /migrate: exit 1", "try: drover why /migrate"]);
}

#[test]
fn a_cause_without_a_task_comes_first_too() {
    let outcome = apply(vec![failed("/migrate", "no progress", None)]);
    outcome.expect(6, &["3 apps has failed\nbecause: /migrate: no progress", NOT_UPDATED, "try: drover why /migrate"]);
}
