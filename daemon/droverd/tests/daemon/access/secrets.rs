//! A viewer asks for every route that reads, while a secret is in each place that can have one.

use super::token;
use crate::support::{Master, Reply, request, soon};
use drover_api::routes::ROUTES;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Each secret is this text and the name of its place.
const MARKER: &str = "s3cret";

/// The master has no agent, so a text has the form of a failed check. `a-dying-task-restarts-with-back-off` has a real one.
const FAILED_CHECK: &str = "status 1; output: \"s3cret-output\"";

fn definitions(version: u32) -> Value {
    let secret = |place: &str| format!("{MARKER}-{place}-{version}");
    let parameters = json!([
        { "key": "env", "value": format!("A={}", secret("parameter")) },
        { "key": "e", "value": format!("B={}", secret("parameter")) },
        { "key": "hostname", "value": "public-host" },
    ]);
    json!({
        "force": true,
        "apps": [{
            "id": "/shop/web",
            "env": { "PASSWORD": secret("app") },
            "labels": { "env": "public-label", "parameters": "public-label", "path": "/env/X", "after": "public-label", "check": FAILED_CHECK },
            "portDefinitions": [{ "port": 0 }],
            "routes": [{
                "host": "shop.example",
                "basicAuth": { "users": [format!("ann:$6${MARKER}{version}${}", "a".repeat(86))] },
                "requestHeaders": { "X-Token": secret("header") },
            }],
            "container": { "docker": { "image": "registry.invalid/web", "parameters": parameters } },
        }],
        "jobs": [{
            "name": "etl",
            "schedule": "R/2040-01-01T00:00:00Z/P1D",
            "description": FAILED_CHECK,
            "environmentVariables": [{ "name": "PASSWORD", "value": secret("job") }],
            "container": { "image": "registry.invalid/etl", "parameters": parameters },
        }],
    })
}

/// Marathon's events up to the first definition of an app.
async fn marathon_events(master: &Master, token: &str) -> String {
    let mut stream = master.connect().await;
    let headers = [token, "Accept: text/event-stream", "Last-Event-ID: 0"];
    stream.write_all(&request("GET /v2/events", &headers, b"")).await.unwrap();
    let mut bytes = Vec::new();
    while !String::from_utf8_lossy(&bytes).contains("deployment_info") {
        assert_ne!(soon("the events come", stream.read_buf(&mut bytes)).await.unwrap(), 0);
    }
    Reply::parse(&bytes).unwrap().text().split("deployment_info").next().unwrap().to_owned()
}

#[tokio::test]
async fn no_route_shows_a_secret_to_a_viewer() {
    let master = Master::start_with("", "").await;
    let (deployer, viewer) = (token(&master, "ci", "deployer", Some("/")).await, token(&master, "eye", "viewer", None).await);
    for version in [1, 2] {
        let applied = master.ask("POST /drover/v1/apply", &[&deployer], definitions(version).to_string().as_bytes()).await;
        assert!(applied.status == 200 && applied.text().contains(&format!("{MARKER}-job-{version}")), "{applied:?}");
    }
    let planned = master.ask("POST /drover/v1/plan", &[&deployer], definitions(3).to_string().as_bytes()).await.text();
    assert!(planned.contains(r#""path":"/env/PASSWORD","before":"s3cret-app-2","after":"s3cret-app-3""#), "{planned}");
    let version = master.ask("GET /v2/apps/shop/web/versions", &[&viewer], b"").await.json()["versions"][0].clone();

    let mut responses =
        vec![("GET /v2/events".to_owned(), marathon_events(&master, &deployer).await, marathon_events(&master, &viewer).await)];
    let reads = ROUTES.iter().filter(|route| route.methods.first().is_some_and(|method| method == "GET"));
    for path in reads.flat_map(|route| route.patterns.iter().map(|pattern| format!("{}{pattern}", route.prefix))) {
        let names = [("{id+}", "shop/web"), ("{group*}", "shop"), ("{name}", "etl"), ("{version}", version.as_str().unwrap())];
        let path = names.iter().fold(path, |path, (name, value)| path.replace(name, value)).replace(['{', '}'], "");
        // With `limit`, the master shares a response between callers. The deployer is first.
        let line = format!("GET {path}?follow=0&newest=100&limit=10");
        let seen = master.ask(&line, &[&deployer], b"").await.text();
        responses.push((line.clone(), seen, master.ask(&line, &[&viewer], b"").await.text()));
    }
    for (line, seen, hidden) in &responses {
        assert!(!hidden.contains(MARKER), "{line}: {hidden}");
        if !line.contains("openapi.json") {
            assert_eq!(seen.matches(MARKER).count(), hidden.matches("(hidden)").count(), "{line}: {seen} {hidden}");
        }
        for kept in ["PASSWORD", "\"A=", "public-"] {
            assert_eq!(seen.matches(kept).count(), hidden.matches(kept).count(), "{line}: {hidden}");
        }
    }
    for (path, places) in [
        ("/v2/apps?", "app parameter header output"),
        ("/v2/groups/shop?", "app"),
        ("/v2/events", "app parameter output"),
        ("/v1/scheduler/jobs?", "job parameter output"),
        ("/drover/v1/jobs?", "output"),
    ] {
        let (_, seen, _) = responses.iter().find(|(line, ..)| line.contains(path)).unwrap();
        assert!(places.split(' ').all(|place| seen.contains(&format!("{MARKER}-{place}"))), "{path}: {seen}");
    }
}
