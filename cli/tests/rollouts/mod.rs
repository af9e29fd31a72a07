//! What `apply` reports when the failure of one app stops another.

use crate::support::{Answer, End, Outcome, Server};
use crate::{APPS, NDJSON, V2, app, file, item, line, listed, ok, run, shown};
use serde_json::{Value, json};

const IDS: [&str; 3] = ["/api", "/migrate", "/web"];
const NOT_UPDATED: &str = "not updated, because /migrate has failed";

fn failed(id: &str, summary: &str, task: Option<&str>) -> Value {
    let mut app = app(id, 1, V2, &[]);
    app["rolloutStatus"] = json!({"state": "rolled-back", "summary": summary, "failedVersion": V2, "failedTask": task});
    app
}

/// Applies `/migrate` and two apps that depend on it.
fn apply(server: &Server) -> Outcome {
    let changes = IDS.map(|id| json!({"name": id, "before": null, "after": app(id, 1, V2, &[])}));
    let applied = json!({"apiVersion": "drover/v1", "deployment": "d1", "version": V2, "apps": changes, "jobs": []});
    server.on("POST /drover/v1/apply", [ok(applied)]);
    server.on("GET /v2/deployments", [ok(json!([{"id": "d1", "affectedApps": IDS}]))]);
    let log = Answer::stream(NDJSON, &[&line(1, "no such table")], End::Orderly);
    server.on("GET /drover/v1/logs?task=migrate.1&lines=40", [log]);
    let (_dir, path) = file("shop.json", &json!({"apps": IDS.map(|id| json!({"id": id, "cmd": "run"}))}).to_string());
    run(server, &["apply", "-f", &path])
}

/// Masters of 0.2.0, which send no progress. `/migrate` has these states, and its failure has stopped the others.
fn previous_release(states: Vec<Value>) -> Server {
    let (server, mut without_progress) = (Server::start(), item(&app("/web", 1, V2, &[])));
    without_progress["progress"].take();
    server.hide_version().on(APPS, [ok(json!({"apiVersion": "drover/v1", "apps": [without_progress]}))]);
    server.on("GET /v2/apps/api", [shown(failed("/api", NOT_UPDATED, None))]);
    server.on("GET /v2/apps/migrate", states.into_iter().map(shown));
    server.on("GET /v2/apps/web", [shown(failed("/web", NOT_UPDATED, None))]);
    server
}

#[test]
fn the_cause_comes_first_whatever_the_others_say() {
    let (server, mut apps) = (Server::start(), IDS.map(|id| failed(id, "some words", None)));
    for app in &mut apps {
        app["rolloutStatus"]["isConsequence"] = json!(app["id"] != "/migrate");
    }
    server.on(APPS, [listed(&apps)]);
    apply(&server).expect(6, &["3 apps has failed\nbecause: /migrate: some words", "try: drover why /migrate"]);
}

#[test]
fn with_the_previous_release_a_failure_between_the_reads_of_two_apps_is_reported_with_its_log() {
    let server = previous_release(vec![app("/migrate", 1, V2, &[]), failed("/migrate", "exit 1", Some("migrate.1"))]);
    apply(&server).expect(6, &["no such table", "3 apps has failed\nbecause: /migrate: exit 1", "try: drover why /migrate"]);
}

#[test]
fn with_the_previous_release_a_cause_without_a_task_comes_first_too() {
    let outcome = apply(&previous_release(vec![failed("/migrate", "no progress", None)]));
    outcome.expect(6, &["3 apps has failed\nbecause: /migrate: no progress", NOT_UPDATED, "try: drover why /migrate"]);
}
