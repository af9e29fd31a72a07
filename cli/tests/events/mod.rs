//! Events that are selected by app, time and number.

use crate::support::{Answer, End, Server};
use crate::{SSE, V1, V2, app, ok, run, shown};
use serde_json::{Value, json};

#[test]
fn events_are_selected_by_app_time_and_number() {
    let server = Server::start();
    let events = [
        json!({"index": 1, "at": V1, "type": "app-changed", "app": "/web"}),
        json!({"index": 2, "at": V2, "type": "deployment-failed", "deployment": "d1", "message": "/db, /web"}),
        json!({"index": 3, "at": V2, "type": "deployment-started", "deployment": "d2", "message": "/db, /web2"}),
        json!({"index": 4, "at": V2, "type": "app-removed", "app": "/old"}),
    ];
    let frames = events.map(|mut event| {
        event["apiVersion"] = "drover/v1".into();
        format!("id: {}\nevent: {}\ndata: {event}\n\n", event["index"], event["type"].as_str().unwrap())
    });
    server.on("GET /drover/v1/events?follow=0", [Answer::stream(SSE, &[&frames.concat()], End::Orderly)]);
    server.on("GET /v2/apps/web", [shown(app("/web", 1, V1, &[]))]);
    server.on("GET /drover/v1/changes", [ok(json!({"apiVersion": "drover/v1", "changes": []}))]);
    server.on("GET /v2/apps", [ok(json!({"apps": [app("/web", 1, V1, &[])]}))]);
    for (options, expect) in [
        (&["--app", "web"][..], "(1)(2)"),
        (&["--app", "web", "-n", "1"], "(2)"),
        (&["--app", "/old"], "(4)"),
        (&["--since", "2026-11-22 10:30:00"], "(2)(3)(4)"),
        (&["-n", "0"], ""),
    ] {
        let outcome = run(&server, &[&["events"], options].concat());
        let indexes: String = outcome.expect(0, &[]).out.lines().filter_map(|line| line.rsplit(' ').next()).collect();
        assert_eq!(indexes, expect, "{options:?}");
    }
    assert!(run(&server, &["events", "--type", "deployment-cancelled"]).out.contains(" deployment-cancelled deployment d1"));
    run(&server, &["events", "--app", "wbe"]).expect(4, &["did you mean /web?"]);
    run(&server, &["events", "--type", "taks"]).expect(2, &["did you mean 'task'?"]);

    let recorded = |index: u64, at: &str| {
        json!({"apiVersion": "drover/v1", "index": index, "at": at, "type": "app-changed", "app": "/web", "change": "update",
            "fields": ["/env/MODE", "/instances"], "instancesFrom": 2, "instancesTo": 3})
    };
    let changes = json!({"apiVersion": "drover/v1", "changes": [recorded(1, V1), recorded(0, V1)]});
    server.on("GET /drover/v1/changes?limit=1000&app=/web", [ok(changes)]);
    let out = run(&server, &["events", "--app", "web"]).out;
    let lines: Vec<&str> = out.lines().collect();
    let is_described = |line: &&str| line.contains("/web: changed env/MODE, instances from 2 to 3");
    assert!(lines.len() == 3 && lines[..2].iter().all(is_described), "a change replaces its event: {out}");

    server.on("GET /drover/v1/events", [Answer::problem(403, json!({"error": "enough", "code": "D1005"}))]);
    assert_eq!(run(&server, &["events", "-f", "-n", "2"]).out.lines().count(), 2);
    assert_eq!(server.asked().last().unwrap().last_event_id.as_deref(), Some("4"), "new events follow without a gap");
}

fn event(index: u64, kind: &str, message: &str) -> Value {
    json!({"apiVersion": "drover/v1", "index": index, "at": V2, "type": kind, "message": message})
}

/// `is_last`: of the events of its entry.
fn frame(event: &Value, is_last: bool) -> String {
    let id = if is_last { format!("id: {}\n", event["index"]) } else { String::new() };
    format!("{id}event: {}\ndata: {event}\n\n", event["type"].as_str().unwrap())
}

fn indexes(out: &str) -> String {
    out.lines().filter_map(|line| line.rsplit(' ').next()).collect()
}

#[test]
fn a_deployment_is_selected_by_its_apps_and_not_by_the_words_of_its_failure() {
    let frames = [
        (1, "started", "d1", None, "/db, /web"),
        (2, "step-succeeded", "d1", None, "step 1 of 2: /db, /web"),
        (3, "failed", "d1", None, "/db: exit 1"),
        (4, "failed", "d2", None, "/db: cannot open: /web"),
        (5, "failed", "d3", Some("/db"), "/db: GET /web returned 500"),
        (6, "failed", "d4", None, "/web: exit 1"),
    ]
    .map(|(index, kind, deployment, app, message)| {
        let mut event = event(index, &format!("deployment-{kind}"), message);
        event["deployment"] = json!(deployment);
        event["app"] = json!(app);
        frame(&event, true)
    });
    let server = Server::start();
    server.on("GET /drover/v1/events?follow=0", [Answer::stream(SSE, &[&frames.concat()], End::Orderly)]);
    server.on("GET /v2/apps/web", [shown(app("/web", 1, V1, &[]))]);
    server.on("GET /drover/v1/changes", [ok(json!({"apiVersion": "drover/v1", "changes": []}))]);
    assert_eq!(indexes(&run(&server, &["events", "--app", "/web"]).out), "(1)(2)(3)(6)");
}

#[test]
fn what_a_later_stream_repeats_is_printed_once() {
    let server = Server::start();
    let [change, twin] = [1, 2].map(|index| event(index, "job-changed", ""));
    let stream = |frames: &[String]| Answer::stream(SSE, &[": events\n\n", &frames.concat()], End::Orderly);
    server.on("GET /drover/v1/changes", [ok(json!({"apiVersion": "drover/v1", "changes": [change]}))]);
    // The old events lack the recorded change, and the next stream ends between two equal events of one entry.
    server.on("GET /drover/v1/events?follow=0", [stream(&[])]);
    let cut = stream(&[frame(&change, true), frame(&twin, false)]);
    let whole = stream(&[frame(&twin, false), frame(&twin, true)]);
    server.on("GET /drover/v1/events", [cut, whole, Answer::problem(403, json!({"error": "enough", "code": "D1005"}))]);
    assert_eq!(indexes(&run(&server, &["events", "-f", "--since", "2026-11-22 10:30:00"]).out), "(1)(2)(2)");
}
