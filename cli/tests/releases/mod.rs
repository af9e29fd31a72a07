//! The client with masters of other releases.

use crate::support::{Answer, Server};
use crate::{APPS, V1, app, file, listed, ok, run, shown};
use serde_json::{Value, json};

const STATUS: &str = "GET /drover/v1/status";

/// A cluster of version 12, whose leader n1 runs this release and supports this version.
fn cluster(release: &str, knows: u32) -> Server {
    let server = Server::start();
    let masters = json!([
        {"id": 1, "name": "n1", "address": "n1:7071", "role": "leader", "release": release, "knows": knows},
        {"id": 2, "name": "n2", "address": "n2:7071", "role": "follower", "release": "0.3.0", "knows": 14},
    ]);
    let status = json!({
        "apiVersion": "drover/v1", "cluster": "c", "version": 12, "leader": {"name": "n1", "address": "n1:7071"}, "term": 3,
        "masters": masters, "agents": {"up": 1, "unreachable": 0}, "apps": {"total": 0, "healthy": 0, "deploying": 0},
        "jobs": {"total": 0, "next": null}, "tasks": {"running": 0, "staging": 0}, "warnings": [],
    });
    server.on(STATUS, [ok(status)]).on("GET /v2/apps", [ok(json!({"apps": []}))]).on(APPS, [listed(&[])]);
    server
}

fn rejected(path: &str) -> Answer {
    Answer::problem(422, json!({"error": "no", "code": "D1006", "faults": [{"path": path, "message": "some words"}]}))
}

#[test]
fn only_masters_that_hide_their_version_are_asked_for_it() {
    let (own, previous) = (cluster("0.3.0", 14), cluster("0.2.0", 13));
    previous.hide_version();
    for (server, requests) in [(own, 0), (previous, 1)] {
        run(&server, &["apps", "list"]).expect(0, &[]);
        assert_eq!(server.asked_of(STATUS).len(), requests);
    }
}

#[test]
fn with_older_masters_only_the_commands_of_an_upgrade_run() {
    let server = cluster("0.1.0", 12);
    server.hide_version().on("GET /v2/apps/web", [shown(app("/web", 1, V1, &[]))]);
    let upgrade = ["the leader n1 runs 0.1.0", "try: upgrade drover on n1;"];
    for words in [&["apps", "list"][..], &["apps", "restart", "/web"]] {
        run(&server, words).expect(1, &upgrade).expect(1, &["code: D2008"]);
    }
    assert!(server.asked().iter().all(|asked| asked.method == "GET"));
    run(&server, &["status"]).expect(0, &[]);
    server.on("POST /drover/v1/apply", [ok(json!({"apiVersion": "drover/v1", "apps": [], "jobs": []})), rejected("/")]);
    let (_dir, path) = file("job.json", r#"{"name": "etl", "parents": []}"#);
    run(&server, &["apply", "-f", &path]).expect(0, &[]);
    // The next leader may understand the request, so a unit repeats it.
    run(&server, &["apply", "-f", &path]).expect(69, &upgrade);
    // A route that they lack.
    run(&server, &["closures", "list"]).expect(4, &upgrade);
}

#[test]
fn a_project_of_compose_is_applied_below_cluster_version_13() {
    let server = cluster("0.3.0", 14);
    let (_dir, path) = file("compose.yaml", "name: shop\nservices: {web: {image: shop}}");
    server.on("POST /drover/v1/plan", [rejected("/apps/0"), ok(json!({"apiVersion": "drover/v1", "changes": []}))]);
    run(&server, &["plan", "-f", &path]).expect(0, &["below cluster version 13"]);
    let sent = server.asked_of("POST /drover/v1/plan").into_iter().map(|asked| asked.body["apps"][0]["portVariables"].clone());
    assert_eq!(sent.collect::<Vec<_>>(), [json!(false), Value::Null]);
}

#[test]
fn only_the_egress_of_internal_networks_is_left_out_where_it_cannot_be_enforced() {
    let server = cluster("0.3.0", 14);
    let services = "{a: {image: a}, b: {image: a, privileged: true}, c: {image: a, x-drover: {egress: []}}}";
    let (_dir, path) =
        file("compose.yaml", &format!("name: shop\nservices: {services}\nnetworks: {{default: {{internal: true}}}}"));
    server.on("POST /drover/v1/plan", [rejected("/apps/0/egress"), ok(json!({"apiVersion": "drover/v1", "changes": []}))]);
    run(&server, &["plan", "-f", &path])
        .expect(0, &["services.b.networks: are internal", "on internal networks reach the outside"]);
    let sent = server.asked_of("POST /drover/v1/plan").into_iter();
    let limited = sent.map(|asked| [0, 1, 2].map(|index: usize| asked.body["apps"][index]["egress"].is_array()));
    assert_eq!(limited.collect::<Vec<_>>(), [[true, false, true], [false, false, true]]);
}
