//! Real masters serve the files of an agent that the test plays.

use crate::support::{Master, eventually};
use data_encoding::BASE64;
use drover_pki::tls::Expect;
use drover_pki::{Credentials, Role};
use drover_transport::batch::{LineProgress, Lines, batched, write_line};
use drover_transport::client::{ClusterClient, full};
use drover_transport::join::{JoinOptions, join};
use hyper::Request;
use serde_json::{Value, json};
use tokio::sync::mpsc;

/// The content of the file `big`. It takes three pages.
fn content() -> Vec<u8> {
    (0..600_000_u32).map(|at| b'a' + (at % 23) as u8).collect()
}

/// The reply of a node with the task `t.1` to a query.
fn reply(query: &Value) -> Value {
    let (read, entry) =
        (&query["query"]["read"], r#"{"name":"big","mode":33188,"links":1,"size":9,"modifiedSecs":1,"uid":2,"gid":3}"#);
    match (query["type"].as_str().unwrap(), query["task"].as_str(), query["path"].as_str()) {
        ("counters", ..) => json!({ "type": "counters", "tasks": [{ "task": "not-assigned.1", "atMs": 1 }] }),
        ("files", Some("t.1"), Some("")) => {
            json!({ "type": "files", "entries": [entry.parse::<Value>().unwrap()], "more": true })
        }
        ("files", Some("t.1"), Some("big")) => {
            let ([offset, length], content) = (["offset", "length"].map(|key| read[key].as_u64().unwrap() as usize), content());
            let data = BASE64.encode(&content[offset..content.len().min(offset + length)]);
            json!({ "type": "file", "size": content.len(), "identity": 1, "data": data })
        }
        ("files", Some("t.1"), Some("too-long")) => json!({ "type": "file", "size": 3, "identity": 1, "data": "YWJj" }),
        _ => json!({ "type": "no-file", "error": "not-found" }),
    }
}

/// Adds a node that replies to queries.
async fn add_node(master: &Master, name: &str, reply: fn(&Value) -> Value) {
    let token = master.administer("POST /drover/v1/tokens", br#"{"role":"agent","ttlSeconds":600,"uses":1}"#).await;
    let token = token.json()["token"].as_str().unwrap().parse().unwrap();
    let (node, address) = (tempfile::tempdir().unwrap(), master.cluster.to_string());
    join(&token, &address, JoinOptions { data_dir: node.path(), role: Role::Agent, name, advertise: None }).await.unwrap();
    let credentials = Credentials::load(node.path(), Role::Agent).unwrap();
    let client = ClusterClient::new(&credentials, address.as_str(), Expect::AnyMaster);
    let info = json!({
        "id": credentials.identity.id, "host": name, "boot_id": "b", "resources": { "scalars": {}, "ports": {} },
        "attributes": {}, "systemd": 257, "version": "0.1.0", "enforces": [],
    });
    let (to_master, messages) = mpsc::channel(8);
    to_master
        .send(json!({ "type": "hello", "protocol": 1, "info": info, "generation": 0, "answersQueries": true }))
        .await
        .unwrap();
    let session = Request::post("/agent/v1/session").body(batched(messages, |message, to| write_line(&message, to))).unwrap();
    let mut lines = Lines::new(client.send(session).await.unwrap().into_body(), 1 << 20);
    tokio::spawn(async move {
        let mut heartbeats = tokio::time::interval(std::time::Duration::from_millis(500));
        while to_master.send(json!({ "type": "heartbeat" })).await.is_ok() {
            heartbeats.tick().await;
        }
    });
    tokio::spawn(async move {
        while let Ok(Some(progress)) = lines.next().await {
            let LineProgress::Line(line) = progress else { continue };
            let message: Value = serde_json::from_slice(&line).unwrap();
            if message["type"] == "query" {
                let stream = Request::post(format!("/agent/v1/streams/{}", message["stream"].as_str().unwrap()));
                client.send(stream.body(full(reply(&message["query"]).to_string())).unwrap()).await.unwrap();
            }
        }
    });
    let line = format!("GET /monitor/statistics?slave_id={name}");
    eventually("the node is queried", async || {
        let reply = master.administer(&line, b"").await;
        (reply.status == 200 || reply.text().contains("has no result")).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_master_serves_the_files_of_a_node() {
    let leader = Master::start("").await;
    let follower = leader.join("m2").await;
    add_node(&leader, "n1", reply).await;
    add_node(&leader, "old", |_| json!({ "type": "failed", "reason": "its version of drover does not support this query" }))
        .await;
    let get =
        async |target: &str| follower.administer(&format!("GET {}", target.replace('~', "/slaves/n1/tasks/t.1")), b"").await;

    let download = get("/files/download?path=~/big").await;
    assert!(download.status == 200 && download.body == content(), "{} and {} bytes", download.head, download.body.len());
    for (name, value) in [
        ("content-length", "600000"),
        ("content-type", "application/octet-stream"),
        ("content-disposition", "attachment; filename=\"big\""),
        ("x-content-type-options", "nosniff"),
        ("cache-control", "no-store"),
    ] {
        assert_eq!(download.header(name), Some(value), "{name}");
    }
    assert_eq!(get("/files/read?path=~/big&offset=-1").await.json(), json!({ "data": "", "offset": 600_000 }));
    assert_eq!(get("/files/read.json?path=~/big&offset=2&length=3").await.json(), json!({ "data": "cde", "offset": 2 }));
    assert_eq!(get("/files/read?path=~/big&offset=0").await.json()["data"].as_str().unwrap().len(), 64 << 10);
    let list = get("/files/browse?path=~").await;
    assert_eq!(list.json()[0]["path"], "/slaves/n1/tasks/t.1/big");
    assert!(list.header("warning").unwrap().contains("after=NAME"), "{list:?}");
    assert_eq!(get("/monitor/statistics.json?slave_id=n1").await.json(), json!([]));
    for (target, status, text) in [
        ("/files/download?path=~/nothing", 404, "\"./nothing\" of task t.1 does not exist"),
        ("/files/read?path=~/too-long&offset=0&length=2", 503, "node n1 sent an invalid reply"),
        ("/files/browse?path=/slaves/old/tasks/t.1", 503, "node old has no result: its version of drover"),
        ("/monitor/statistics", 400, "'slave_id' is missing"),
    ] {
        let reply = get(target).await;
        assert!(reply.status == status && reply.text().starts_with(text), "{target}: {} {}", reply.status, reply.text());
    }

    let read = json!({ "type": "READ_FILE", "read_file": { "path": "/slaves/n1/tasks/t.1/big", "offset": 0, "length": 3 } });
    let expected = json!({ "type": "READ_FILE", "read_file": { "size": 600_000, "data": "YWJj" } });
    assert_eq!(leader.send("POST /api/v1", read.clone()).await.json(), expected);
    let list =
        leader.send("POST /api/v1", json!({ "type": "LIST_FILES", "list_files": { "path": "/slaves/n1/tasks/t.1" } })).await;
    assert_eq!(list.json()["list_files"]["file_infos"][0]["mode"], 0o100_644);
    let viewer = leader.administer("POST /drover/v1/access", br#"{"name":"v","role":"viewer"}"#).await.json();
    let headers = [&format!("Authorization: Bearer {}", viewer["token"].as_str().unwrap()), "Content-Type: application/json"];
    assert_eq!(leader.ask("POST /api/v1", &headers, read.to_string().as_bytes()).await.status, 403);
}
