//! What `apply` reports when a deployment fails, and the way back.

use crate::support::{Answer, End, Outcome, Server};
use crate::{APPS, NDJSON, V1, V2, app, file, item, line, listed, ok, run, shown};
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
    outcome.expect(6, &["because: /api, /migrate, /web are down"]);
}

#[test]
fn a_failure_ends_with_the_outage_and_a_command_that_ends_it() {
    let down = |id: &str| {
        let mut item = item(&app(id, 1, V2, &[]));
        item["progress"]["isDown"] = json!(id == "/migrate");
        item["progress"]["wayBack"] = json!({"version": V1, "warning": "mind the data"});
        item
    };
    let (server, mut apps) = (Server::start(), IDS.map(down));
    apps[1]["progress"]["rolloutStatus"] = json!({"state": "failed", "summary": "no progress", "failedVersion": V2});
    server.on(APPS, [ok(json!({"apiVersion": "drover/v1", "apps": apps}))]);
    let outcome = apply(&server);
    let way_back = "version of /api, /migrate, /web; repeating this change would undo that; mind the data\ntry: drover ";
    outcome.expect(6, &["\nbecause: /migrate is down: ", way_back]);

    for id in IDS {
        server.on(&format!("GET /v2/apps{id}"), [shown(app(id, 1, V2, &[]))]);
        server.on(&format!("GET /v2/apps{id}/versions"), [ok(json!({"versions": [V2, V1]}))]);
        for at in [V1, V2] {
            server.on(&format!("GET /v2/apps{id}/versions/{at}?embed=unit"), [ok(app(id, 1, at, &[]))]);
        }
    }
    let mut words: Vec<&str> = outcome.err.lines().last().unwrap().split(' ').skip(2).collect();
    words.push("--no-block");
    run(&server, &words).expect(0, &[]);
    let sent = server.asked_of("POST /drover/v1/apply").pop().unwrap().body;
    assert_eq!((&sent["apps"], &sent["force"]), (&json!(IDS.map(|id| json!({"id": id, "version": V1}))), &json!(true)));
    run(&server, &["apps", "rollback", "/api", V1, "/web"])
        .expect(2, &["/web has no version", "try: drover apps history /web"]);
}

#[test]
fn an_automatic_rollback_has_the_warning_of_the_masters() {
    let (server, mut apps) = (Server::start(), IDS.map(|id| failed(id, "some words", None)));
    apps[1]["rolloutStatus"]["warning"] = json!("mind the data");
    server.on(APPS, [listed(&apps)]);
    apply(&server).expect(6, &["/api: some words\n", "/migrate: some words; mind the data\n"]);
}

/// The response to the read of `/web` alone, with more in its progress.
fn progress(tasks: &[(&str, &str)], more: Value) -> Answer {
    let mut item = item(&app("/web", 1, V2, tasks));
    more.as_object().unwrap().iter().for_each(|(name, value)| item["progress"][name] = value.clone());
    ok(json!({"apiVersion": "drover/v1", "apps": [item]}))
}

/// Applies `/web`, whose deployment is over, and gets these responses.
fn apply_one(responses: Vec<Answer>) -> Outcome {
    let (server, change) = (Server::start(), json!({"name": "/web", "before": null, "after": app("/web", 1, V2, &[])}));
    let applied = json!({"apiVersion": "drover/v1", "version": V2, "apps": [change], "jobs": []});
    server.on("POST /drover/v1/apply", [ok(applied)]).on(APPS, responses);
    let (_dir, path) = file("web.json", &json!({"apps": [{"id": "/web", "cmd": "run"}]}).to_string());
    run(&server, &["apply", "-f", &path])
}

#[test]
fn a_task_that_has_crashed_is_not_printed_as_stopped() {
    let failure = |task: &str| json!({"task": task, "node": "n1", "at": V2, "message": "exit 7"});
    let outcome = apply_one(vec![
        progress(&[("web.1", V2), ("web.2", V2), ("web.3", V1)], json!({})),
        progress(&[("web.4", V2)], json!({"earlierFailures": [failure("web.1")], "lastFailure": failure("web.2")})),
    ]);
    outcome.expect(0, &["web.1 failed on n1: exit 7", "web.2 failed on n1: exit 7", "web.3  n1  stopped"]);
    assert_eq!(outcome.err.matches("stopped").count(), 1, "{}", outcome.err);
}

#[test]
fn a_change_waits_for_its_routes_and_fails_if_one_is_closed() {
    let up = |more| progress(&[("web.1", V2)], more);
    let closed = "no instance accepts connections on port 8080";
    apply_one(vec![up(json!({"hasUncheckedRoutes": true})), up(json!({"closedRoute": closed}))])
        .expect(6, &["/web runs, but its visitors get 503", closed, "try: drover why /web"]);
    apply_one(vec![up(json!({"closedRoute": closed, "awaitsListener": true})), up(json!({}))]).expect(0, &[]);
}
