//! A restart or a restore of a master goes back to no earlier state, and to no other cluster version.

use crate::support::{Master, Reply, eventually, request};
use drover_core::state::STATE_VERSION;
use serde_json::json;
use tokio::io::AsyncWriteExt;

#[tokio::test]
async fn a_restarted_master_shows_nothing_of_its_state_until_it_has_caught_up() {
    let mut first = Master::start("").await;
    let mut second = first.join("m2").await;
    eventually("the second master votes", async || {
        let masters = second.administer("GET /drover/v1/masters?stale", b"").await.json();
        masters["masters"].as_array()?.iter().any(|it| it["name"] == "m2" && it["role"] == "follower").then_some(())
    })
    .await;
    // The snapshot has a token that is revoked later, and lacks the app.
    let created = first.administer("POST /drover/v1/access", br#"{"name":"old","role":"viewer"}"#).await;
    let token = format!("Authorization: Bearer {}", created.json()["token"].as_str().unwrap_or_else(|| panic!("{created:?}")));
    assert_eq!(first.administer("GET /drover/v1/snapshot", b"").await.status, 200);
    assert!(first.administer("DELETE /drover/v1/access/old", b"").await.status < 300);
    assert_eq!(first.administer("POST /v2/apps", br#"{"id":"/web","cmd":"true","instances":0}"#).await.status, 201);
    second.kill();
    first.kill();
    first.start_again();

    let status =
        eventually("it responds", async || first.try_administer("GET /drover/v1/status?stale", b"").await).await.json();
    assert_eq!((&status["isCatchingUp"], &status["leader"], &status["version"]), (&json!(true), &json!(null), &json!(0)));
    let rejected = [
        "/drover/v1/secrets?stale",
        "/drover/v1/apps?stale",
        "/drover/v1/nodes?stale",
        "/drover/v1/services?stale",
        "/drover/v1/snapshot?stale",
        "/drover/v1/changes",
        "/drover/v1/events?follow=0",
        "/v2/apps?stale",
        "/v2/apps/web?stale",
        "/v2/events",
        "/v1/scheduler/jobs?stale",
        "/master/state?stale",
    ];
    let served = ["/drover/v1/masters?stale", "/drover/v1/state?stale", "/metrics", "/metrics/snapshot", "/health", "/ping"];
    let get = async |path: &str| first.administer(&format!("GET {path}"), b"").await;
    // Each waits for some seconds, so all are sent first.
    let mut streams = Vec::new();
    for path in rejected {
        let mut stream = first.connect().await;
        stream.write_all(&request(&format!("GET {path}"), &[], b"")).await.unwrap();
        streams.push((path, stream));
    }
    assert_eq!(first.ask("GET /drover/v1/masters?stale", &[&token], b"").await.status, 503);
    for (path, mut stream) in streams {
        let reply = Reply::read(&mut stream).await.unwrap();
        assert!(reply.status == 503 && reply.text().contains("has not caught up"), "{path}: {}", reply.text());
    }
    for path in served {
        assert_eq!(get(path).await.status, 200, "{path}");
    }
    assert!(get("/drover/v1/masters?stale").await.json()["logEnd"].is_object());
    let has_apps = |metrics: String| metrics.lines().any(|line| line.starts_with("drover_master_apps "));
    assert!(!has_apps(get("/metrics").await.text()));

    second.start_again();
    for master in [&first, &second] {
        let read = async || master.try_administer("GET /v2/apps/web?stale", b"").await.filter(|reply| reply.status != 503);
        assert_eq!(eventually("it has caught up", read).await.status, 200);
        assert!(has_apps(master.administer("GET /metrics", b"").await.text()));
    }
    assert_eq!(first.ask("GET /drover/v1/masters?stale", &[&token], b"").await.status, 401);
    // It does not fall back when the leader is lost.
    second.kill();
    assert_eq!(get("/v2/apps/web?stale").await.status, 200);
}

#[tokio::test]
async fn a_restore_and_a_recovery_keep_the_cluster_version() {
    let backup = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/ec439aa9/backup");
    let mut master = Master::restore(&backup).await;
    let version = async |master: &Master| master.administer("GET /drover/v1/status", b"").await.json()["version"].clone();
    assert_eq!(version(&master).await, 12);
    master.restart_after(|data_dir| drover_pki::backup::request_recovery(data_dir, true).unwrap()).await;
    assert_eq!(version(&master).await, 12);
    assert_eq!(version(&Master::start("").await).await, STATE_VERSION, "a new cluster");
}
