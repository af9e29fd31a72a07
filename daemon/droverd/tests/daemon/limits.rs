//! A real master is driven into each of `[master.limits]`: what its client sees, and that service goes on.

use crate::support::{Master, Reply, eventually, request, soon};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Service goes on as ever.
async fn works(master: &Master) {
    assert_eq!(master.ask("GET /v2/apps", &[], b"").await.status, 200);
}

fn app(id: &str, instances: u32) -> serde_json::Value {
    json!({ "id": id, "cmd": "sleep 1000", "instances": instances })
}

#[tokio::test]
async fn requests_that_are_too_large() {
    let master = Master::start("head = \"8K\"\nheaders = 10\nbody = \"2K\"\nproposal = \"1K\"").await;
    let long = format!("X-Long: {}", "x".repeat(9000));
    assert_eq!(master.ask("GET /v2/apps", &[&long], b"").await.status, 431);
    let many: Vec<String> = (0..20).map(|n| format!("X-{n}: y")).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    assert_eq!(master.ask("GET /v2/apps", &many, b"").await.status, 431);
    let path = format!("GET /v2/apps?{}", "x".repeat(9000));
    assert!(matches!(master.ask(&path, &[], b"").await.status, 414 | 431));
    works(&master).await;

    let large = vec![b' '; 3000];
    let refused = master.ask("POST /v2/apps", &[], &large).await;
    assert_eq!((refused.status, refused.header("content-type")), (413, Some("application/json")));
    assert!(refused.json()["message"].as_str().unwrap().contains("2048 bytes"), "{refused:?}");
    let refused = master.ask("POST /drover/v1/tokens", &[], &large).await;
    assert_eq!((refused.status, refused.header("content-type")), (413, Some("application/problem+json")));
    assert_eq!(refused.json()["code"], "D1010");

    // As curl sends it: the client asks first whether it may, or does not say how much there will be.
    let asks = request("POST /v2/apps", &["Expect: 100-continue"], &large);
    let mut stream = master.connect().await;
    stream.write_all(&asks[..asks.len() - large.len()]).await.unwrap();
    assert_eq!(Reply::read(&mut stream).await.unwrap().status, 413, "it is told before it has sent anything");
    let mut stream = master.connect().await;
    let head = b"POST /v2/apps HTTP/1.1\r\nHost: m1\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n";
    stream.write_all(head).await.unwrap();
    let mut go_on = [0; b"HTTP/1.1 100 Continue\r\n\r\n".len()];
    soon("the body is asked for", stream.read_exact(&mut go_on)).await.unwrap();
    let chunk = [b"10000\r\n".as_slice(), &[b' '; 0x10000], b"\r\n"].concat();
    for _ in 0..200 {
        stream.write_all(&chunk).await.expect("it is read to its end");
    }
    stream.write_all(b"0\r\n\r\n").await.unwrap();
    stream.shutdown().await.unwrap();
    assert_eq!(Reply::read(&mut stream).await.unwrap().status, 413);

    // Within the body's limit, and beyond that of a change.
    let mut wordy = app("/wordy", 0);
    wordy["labels"] = json!({ "text": "x".repeat(1500) });
    let refused = master.send("POST /v2/apps", wordy).await;
    assert_eq!(refused.status, 413, "{refused:?}");
    assert!(refused.json()["message"].as_str().unwrap().contains("at most 1024"), "{refused:?}");
    assert_eq!(master.metric("drover_master_raft_proposals_total{outcome=\"too-large\"}").await, 1.0);
    assert_eq!(master.metric("drover_master_limit_refusals_total{limit=\"body\"}").await, 4.0);
    works(&master).await;
}

#[tokio::test]
async fn definitions_that_are_applied_together_may_be_longer_than_another_body() {
    let master = Master::start("body = \"2K\"\nproposal = \"64K\"").await;
    let apps = |count| -> Vec<_> { (0..count).map(|n| app(&format!("/group/with/a/long/name/{n}"), 0)).collect() };
    let whole = json!({ "apps": apps(40) });
    assert!((2048..8192).contains(&whole.to_string().len()));
    for path in ["plan", "apply"] {
        let taken = master.send(&format!("POST /drover/v1/{path}"), whole.clone()).await;
        assert_eq!(taken.status, 200, "{path}: {taken:?}");
    }
    assert_eq!(master.send("PUT /v2/groups", whole).await.status, 413);
    let refused = master.send("POST /drover/v1/apply", json!({ "apps": apps(2000) })).await;
    let told = refused.json();
    assert_eq!((refused.status, told["code"].as_str()), (413, Some("D1010")), "{refused:?}");
    assert!(told["try"].as_str().unwrap().contains("[master.limits] proposal"), "{refused:?}");
    assert_eq!(master.metric("drover_master_limit_refusals_total{limit=\"proposal\"}").await, 1.0);
}

#[tokio::test]
async fn a_reached_limit_has_its_code_in_every_format() {
    let master = Master::start("apps = 1\njobs = 1").await;
    let app = |name| ("POST /v2/apps", json!({"id": name, "cmd": "true"}));
    let job = |name| ("POST /v1/scheduler/iso8601", json!({"name": name, "command": "true", "schedule": "@daily"}));
    for ((request, body), is_rejected) in [(app("a"), false), (app("b"), true), (job("a"), false), (job("b"), true)] {
        let reply = master.send(request, body).await;
        assert_eq!((reply.status == 403, reply.head.contains("drover-code: D1010")), (is_rejected, is_rejected), "{request}");
        assert!(reply.head.contains("drover-supports: "), "{}", reply.head);
    }
}

#[tokio::test]
async fn an_invalid_apply_is_counted_first_and_gets_a_short_response() {
    let master = Master::start("apps = 5000\njobs = 5000").await;
    for (kind, count, status, message) in [
        ("apps", 5001, 403, "may have 5000 apps at most, and would have 5001"),
        ("jobs", 5001, 422, "at most 5000 jobs, and has 5001"),
        ("apps", 5000, 422, "has more errors than these 500"),
        ("jobs", 5000, 422, "has more errors than these 500"),
    ] {
        let refused = master.send("POST /drover/v1/apply", json!({ kind: vec![json!({}); count] })).await;
        assert_eq!(refused.status, status, "{count} {kind}");
        assert!(refused.body.len() < 100_000 && refused.text().contains(message), "{count} {kind}");
    }
}

#[tokio::test]
async fn far_past_a_limit_the_error_names_it_and_is_short() {
    let master = Master::start("").await;
    for (member, value, message) in [
        ("instances", json!(1_000_000), "[master.limits] instances"),
        ("taskKillGracePeriodSeconds", json!(1e12), "[master.limits] kill_grace"),
        (
            "unit",
            json!({ "LoadCredential": (0..1000).map(|n| format!("a{n}:/a ")).collect::<String>() }),
            "at most 64 credentials",
        ),
        ("unit", json!({ "Nice": "1".repeat(10_000) }), "Nice"),
    ] {
        let refused = master.send("POST /v2/apps", json!({ "id": "/a", "cmd": "x", member: value })).await;
        assert!(refused.status == 422 && refused.body.len() < 1000 && refused.text().contains(message), "{}", refused.text());
    }
}

#[tokio::test]
async fn a_filter_that_can_match_nothing_is_rejected() {
    let master = Master::start("").await;
    for (query, message) in [
        ("events?event_type=task-chnaged", "did you mean 'task-changed'?"),
        ("events?event_type=nonsense", "must be one of app-changed"),
        ("events?newest=all", "/query/newest"),
        ("tasks?app=/Not%20An%20App", "/query/app"),
        ("tasks?job=/shop/etl", "/query/job"),
    ] {
        let refused = master.ask(&format!("GET /drover/v1/{query}&follow=0"), &[], b"").await;
        assert!(refused.status == 422 && refused.text().contains(message), "{query}: {refused:?}");
    }
    assert_eq!(master.ask("GET /drover/v1/tasks?app=/removed", &[], b"").await.status, 200);
    let (mut stream, mut start) = (master.connect().await, [0; 12]);
    stream
        .write_all(&request("GET /v2/events?event_type=pod_created_event", &["Accept: text/event-stream"], b""))
        .await
        .unwrap();
    stream.read_exact(&mut start).await.unwrap();
    assert_eq!(&start, b"HTTP/1.1 200");
}

#[tokio::test]
async fn a_body_may_start_with_a_byte_order_mark() {
    let master = Master::start("").await;
    let marked = format!("\u{feff}{}", app("/a", 0));
    assert_eq!(master.ask("POST /v2/apps", &[], marked.as_bytes()).await.status, 201);
}

#[tokio::test]
async fn masters_that_have_no_room() {
    let master = Master::start("state = \"1M\"").await;
    let wordy = |id: &str, turn: usize| {
        let mut app = app(id, 0);
        app["labels"] = json!({ "text": format!("{turn}{}", "x".repeat(220_000)) });
        app
    };
    let bytes = async |kind| master.metric(&format!("drover_master_state_bytes{{kind=\"{kind}\"}}")).await;
    // Versions of before make room by themselves.
    for turn in 0..10 {
        assert!(master.send("PUT /v2/apps/one?force=true", wordy("/one", turn)).await.status < 300);
    }
    assert_eq!(master.metric("drover_master_state_limit_bytes").await, 1_048_576.0);
    assert!(bytes("old-versions").await > 220_000.0 && bytes("needed").await + bytes("old-versions").await <= 1_048_576.0);
    eventually("the first app is deployed", async || (bytes("needed").await < 450_000.0).then_some(())).await;

    assert_eq!(master.send("POST /v2/apps", wordy("/two", 0)).await.status, 201);
    let refused = master.send("POST /v2/apps", wordy("/three", 0)).await;
    let why = refused.json()["message"].as_str().unwrap().to_owned();
    assert!(refused.status == 403 && why.contains("app /two (43") && why.contains("[master.limits] state"), "{refused:?}");
    let refused = master.send("POST /drover/v1/plan", json!({ "apps": [wordy("/three", 0)] })).await;
    assert_eq!((refused.status, refused.json()["code"].as_str()), (403, Some("D1010")), "{refused:?}");
    assert_eq!(master.metric("drover_master_limit_refusals_total{limit=\"state\"}").await, 2.0);
    let status = master.ask("GET /drover/v1/status", &[], b"").await;
    let told = ["% of its maximum size", "The largest: app /"];
    assert!(told.iter().all(|text| status.text().contains(text)), "{}", status.text());

    assert_eq!(master.ask("DELETE /v2/apps/two", &[], b"").await.status, 200);
    eventually("there is room again", async || {
        (master.send("POST /v2/apps", wordy("/three", 0)).await.status == 201).then_some(())
    })
    .await;
    works(&master).await;
}

#[tokio::test]
async fn an_apply_whose_last_part_does_not_fit_changes_nothing() {
    let master = Master::start("state = \"1M\"").await;
    // No node runs its instance, so each deployment stays, with a copy of the definition that it replaces.
    let wordy = |turn: usize| {
        let mut app = app("/web", 1);
        app["labels"] = json!({ "text": format!("{turn}{}", "x".repeat(220_000)) });
        app
    };
    let job = |name: &str, bytes: usize| json!({ "name": name, "command": "true", "schedule": "@yearly", "description": "x".repeat(bytes) });
    assert_eq!(master.send("POST /drover/v1/apply", json!({ "apps": [wordy(0)] })).await.status, 200);
    let has_limit = async || (master.metric("drover_master_state_limit_bytes").await == 1_048_576.0).then_some(());
    eventually("the limit is replicated", has_limit).await;
    let state = async || {
        let read = async |line| master.ask(line, &[], b"").await.json();
        let (app, apps) = (read("GET /v2/apps/web").await, read("GET /drover/v1/apps").await);
        (app["app"]["version"].clone(), apps["apps"][0]["owner"].clone(), read("GET /v1/scheduler/jobs").await)
    };
    let before = state().await;

    // The definitions fit, so the request is proposed. With the deployment, the last job does not.
    let files = |last: usize| json!({ "owner": "me", "force": true, "apps": [wordy(1)], "jobs": [job("a", 10), job("b", 250_000), job("c", last)] });
    for line in ["POST /drover/v1/apply", "POST /drover/v1/plan"] {
        let refused = master.send(line, files(250_000)).await;
        assert_eq!((refused.status, refused.json()["code"].as_str()), (403, Some("D1010")), "{line}: {}", refused.text());
        assert!(state().await == before, "{line} has changed something");
    }
    assert_eq!(master.metric("drover_master_raft_proposals_total{outcome=\"refused\"}").await, 1.0);

    assert_eq!(master.send("POST /drover/v1/apply", files(10)).await.status, 200);
    let (version, owner, jobs) = state().await;
    assert!(version != before.0 && owner == "me" && jobs.as_array().unwrap().len() == 3, "{version} {owner}");
}

#[tokio::test]
async fn clients_that_are_too_slow() {
    let master = Master::start("head_timeout = \"300ms\"\nbody_timeout = \"300ms\"\nidle_timeout = \"300ms\"").await;
    // Nothing said, half a head, a head that drips: closed without an answer, or with 408.
    for begin in ["", "GET /v2/apps HTTP/1.1\r\nHost", "PRI * HT"] {
        let mut stream = master.connect().await;
        stream.write_all(begin.as_bytes()).await.unwrap();
        let reply = Reply::read(&mut stream).await;
        assert!(reply.as_ref().is_none_or(|reply| reply.status == 408), "{begin:?}: {reply:?}");
    }
    // A body that does not come.
    let mut stream = master.connect().await;
    stream.write_all(b"POST /v2/apps HTTP/1.1\r\nHost: m1\r\nContent-Length: 100\r\n\r\n{").await.unwrap();
    let reply = Reply::read(&mut stream).await.unwrap();
    assert_eq!(reply.status, 408, "{reply:?}");
    // A connection kept for nothing.
    let mut stream = master.connect().await;
    stream.write_all(b"GET /ping HTTP/1.1\r\nHost: m1\r\n\r\n").await.unwrap();
    let reply = Reply::read(&mut stream).await.unwrap();
    assert_eq!((reply.status, reply.text().as_str()), (200, "pong"));
    assert!(master.metric("drover_master_connections_ended_total{reason=\"idle\"}").await >= 1.0);
    works(&master).await;
}

#[tokio::test]
async fn clients_that_do_not_read() {
    let master = Master::start("stall_timeout = \"300ms\"\nevent_backlog = \"1K\"").await;
    // A reader that takes nothing of an answer larger than the sockets hold.
    for n in 0..40 {
        let mut wordy = app(&format!("/wordy{n}"), 0);
        wordy["labels"] = json!({ "text": "x".repeat(200_000) });
        assert_eq!(master.send("POST /v2/apps", wordy).await.status, 201);
    }
    let mut stalled = master.connect().await;
    stalled.write_all(&request("GET /v2/apps", &[], b"")).await.unwrap();
    eventually("the reader that takes nothing is cut off", async || {
        (master.metric("drover_master_connections_ended_total{reason=\"stalled\"}").await >= 1.0).then_some(())
    })
    .await;
    let mut taken = Vec::new();
    let _reset = soon("it ends", stalled.read_to_end(&mut taken)).await;
    assert!(taken.len() < 8_000_000, "not all of it arrived: {}", taken.len());

    // A subscriber that takes nothing, while more happens than may wait for it.
    let mut subscriber = master.connect().await;
    subscriber.write_all(&request("GET /v2/events", &["Accept: text/event-stream"], b"")).await.unwrap();
    eventually("it is subscribed", async || (master.metric("drover_master_event_subscribers").await == 1.0).then_some(()))
        .await;
    eventually("it is cut off", async || {
        let mut wordy = app("/wordy0", 0);
        wordy["labels"] = json!({ "text": format!("{}{:?}", "y".repeat(500_000), std::time::Instant::now()) });
        assert_eq!(master.send("PUT /v2/apps/wordy0?force=true", wordy).await.status, 200);
        (master.metric("drover_master_event_subscribers").await == 0.0).then_some(())
    })
    .await;
    works(&master).await;
}

#[tokio::test]
async fn connections_one_too_many() {
    let master = Master::start("connections = 3\nconnections_per_peer = 2\ncluster_strangers = 8").await;
    let answered = async |mut stream: TcpStream| {
        stream.write_all(&request("GET /ping", &[], b"")).await.unwrap();
        Reply::read(&mut stream).await.unwrap()
    };
    eventually("connections of before are gone", async || {
        let mut stream = master.connect_from("127.0.0.9").await;
        stream.write_all(&request("GET /metrics", &[], b"")).await.unwrap();
        let page = Reply::read(&mut stream).await?.text();
        page.lines().any(|line| line == "drover_master_connections{listener=\"api\"} 1").then_some(())
    })
    .await;
    let held = [master.connect().await, master.connect().await];
    // The connection that asked just now may still be counted, and then all of them are too many.
    let refused = eventually("the third one of a peer is refused as such", async || {
        let refused = answered(master.connect().await).await;
        refused.json()["because"].as_str()?.contains("connections_per_peer").then_some(refused)
    })
    .await;
    assert_eq!((refused.status, refused.header("retry-after")), (503, Some("1")), "{refused:?}");
    assert_eq!(refused.json()["code"], "D1010");
    let other = master.connect_from("127.0.0.2").await;
    let refused = answered(master.connect_from("127.0.0.3").await).await;
    assert_eq!(refused.status, 503);
    assert!(refused.json()["because"].as_str().unwrap().contains("connections is reached"), "{refused:?}");
    drop(other);
    eventually("the place is free again", async || {
        (answered(master.connect_from("127.0.0.3").await).await.status == 200).then_some(())
    })
    .await;
    drop(held);
    eventually("and this one", async || (answered(master.connect().await).await.status == 200).then_some(())).await;
    works(&master).await;

    // Whoever shows no certificate to the cluster listener goes for the next one.
    let mut first = TcpStream::connect(master.cluster).await.unwrap();
    let mut others = Vec::new();
    for _ in 0..8 {
        others.push(TcpStream::connect(master.cluster).await.unwrap());
    }
    let mut nothing = [0; 1];
    let closed = soon("the first is closed", first.read(&mut nothing)).await;
    assert!(matches!(closed, Ok(0) | Err(_)), "{closed:?}");
    drop(first);
    works(&master).await;
}

#[tokio::test]
async fn requests_and_streams_one_too_many() {
    let master = Master::start("requests = 1\nevent_subscribers = 1\nlog_streams = 1\nevents_buffered = 3").await;
    let mut slow = master.connect().await;
    let body = app("/a", 0).to_string();
    let whole = request("POST /v2/apps", &[], body.as_bytes());
    let (begin, end) = whole.split_at(whole.len() - 5);
    slow.write_all(begin).await.unwrap();
    eventually("the request is in hand", async || {
        // This very scrape is one of them.
        (master.metric("drover_master_http_requests_in_flight").await == 2.0).then_some(())
    })
    .await;
    for (path, kind) in [("GET /v2/apps", "application/json"), ("GET /drover/v1/status", "application/problem+json")] {
        let refused = master.ask(path, &[], b"").await;
        assert_eq!((refused.status, refused.header("retry-after")), (503, Some("1")), "{refused:?}");
        assert_eq!(refused.header("content-type"), Some(kind));
    }
    let revoked = master.administer("DELETE /drover/v1/access/nobody", b"").await;
    assert_eq!(revoked.status, 404, "an administrator gets in: {revoked:?}");
    slow.write_all(end).await.unwrap();
    assert_eq!(Reply::read(&mut slow).await.unwrap().status, 201);
    works(&master).await;

    let job = json!({ "name": "one", "schedule": "R/2030-01-01T00:00:00Z/PT1H", "command": "true" });
    assert_eq!(master.send("POST /v1/scheduler/iso8601", job).await.status, 204);
    let run = master.send("POST /drover/v1/jobs/one/run", json!({})).await.json()["run"]["id"].as_str().unwrap().to_owned();
    // There is no agent: the run waits, and so does whoever follows it.
    let logs = format!("GET /drover/v1/logs?follow=1&run={run}");
    for (path, next, gauge) in [
        ("GET /v2/events", "GET /v2/events", "drover_master_event_subscribers"),
        ("GET /drover/v1/events", "GET /drover/v1/events", "drover_master_event_subscribers"),
        ("GET /drover/v1/events", "GET /drover/v1/services?follow=1", "drover_master_event_subscribers"),
        (logs.as_str(), logs.as_str(), "drover_master_log_streams"),
    ] {
        let accept = ["Accept: text/event-stream, */*"];
        let mut first = master.connect().await;
        first.write_all(&request(path, &accept, b"")).await.unwrap();
        eventually("the first has its stream", async || (master.metric(gauge).await == 1.0).then_some(())).await;
        let refused = master.ask(next, &accept, b"").await;
        assert_eq!((refused.status, refused.header("retry-after")), (503, Some("1")), "{next}: {refused:?}");
        drop(first);
        eventually("its place is free again", async || (master.metric(gauge).await == 0.0).then_some(())).await;
    }

    // A client that was away for longer than events are kept is told to look at the state.
    for instances in 1..8 {
        assert_eq!(master.send("PUT /v2/apps/a?force=true", app("/a", instances)).await.status, 200);
    }
    let events = master.ask("GET /drover/v1/events?follow=0", &["Last-Event-ID: 1"], b"").await;
    assert!(events.text().contains("event: resync"), "{events:?}");
    works(&master).await;
}

#[tokio::test]
async fn more_bytes_in_bodies_than_there_may_be() {
    let master = Master::start("body = \"1K\"\nbodies = \"1K\"").await;
    let padded = |id: &str| format!("{:900}", app(id, 0).to_string());
    let whole = request("POST /v2/apps", &["Expect: 100-continue"], padded("/a").as_bytes());
    let (head, body) = whole.split_at(whole.len() - 900);
    let mut slow = master.connect().await;
    slow.write_all(head).await.unwrap();
    // The master says so when it begins to read the body: from then on the room is taken.
    let mut go_on = [0; b"HTTP/1.1 100 Continue\r\n\r\n".len()];
    soon("the body is asked for", slow.read_exact(&mut go_on)).await.unwrap();
    let refused = master.ask("POST /v2/apps", &[], padded("/b").as_bytes()).await;
    assert_eq!(refused.status, 503, "{refused:?}");
    assert_eq!(refused.header("retry-after"), Some("1"), "{refused:?}");
    assert!(refused.text().contains("1024 bytes"), "{refused:?}");
    works(&master).await;
    slow.write_all(body).await.unwrap();
    assert_eq!(Reply::read(&mut slow).await.unwrap().status, 201);
    assert_eq!(master.ask("POST /v2/apps", &[], padded("/c").as_bytes()).await.status, 201, "there is room again");
}

#[tokio::test]
async fn more_apps_jobs_instances_tokens_and_history_than_there_may_be() {
    let master = Master::start(
        "apps = 2\njobs = 1\ninstances = 5\ninstances_total = 6\ntokens = 1\napp_versions = 2\nrun_history = 1\nruns_live = 2",
    )
    .await;
    assert_eq!(master.send("POST /v2/apps", app("/a", 5)).await.status, 201);
    let refused = master.send("POST /v2/apps", app("/b", 6)).await;
    assert_eq!(refused.status, 422, "{refused:?}");
    assert!(refused.text().contains("[master.limits] instances"), "{refused:?}");
    let refused = master.send("POST /v2/apps", app("/b", 2)).await;
    assert_eq!(refused.status, 403);
    assert!(refused.text().contains("instances_total"), "{refused:?}");
    assert_eq!(master.send("POST /v2/apps", app("/b", 1)).await.status, 201);
    assert_eq!(master.send("POST /v2/apps", app("/c", 0)).await.status, 403);
    assert_eq!(
        master.send("PUT /v2/apps/a?force=true", json!({ "instances": 0 })).await.status,
        200,
        "less is always possible"
    );

    for n in 1..=4 {
        let changed = json!({ "cmd": format!("sleep {n}") });
        assert_eq!(master.send("PUT /v2/apps/a?force=true", changed).await.status, 200);
    }
    let versions = master.ask("GET /v2/apps/a/versions", &[], b"").await;
    assert_eq!(versions.json()["versions"].as_array().unwrap().len(), 2, "{versions:?}");

    let job = |name: &str| json!({ "name": name, "schedule": "R/2030-01-01T00:00:00Z/PT1H", "command": "true" });
    assert_eq!(master.send("POST /v1/scheduler/iso8601", job("one")).await.status, 204);
    assert_eq!(master.send("POST /v1/scheduler/iso8601", job("two")).await.status, 403);
    for _ in 0..2 {
        assert_eq!(master.send("POST /drover/v1/jobs/one/run", json!({})).await.status, 201);
    }
    let refused = master.send("POST /drover/v1/jobs/one/run", json!({})).await;
    assert_eq!((refused.status, refused.json()["code"].as_str()), (409, Some("D1010")), "{refused:?}");
    let refused = master.ask("PUT /v1/scheduler/job/one", &[], b"").await;
    assert!(refused.status >= 400, "{refused:?}");

    let token = json!({ "role": "agent", "ttlSeconds": 60, "uses": 1 });
    assert_eq!(master.send("POST /drover/v1/tokens", token.clone()).await.status, 201);
    let refused = master.send("POST /drover/v1/tokens", token).await;
    assert_eq!((refused.status, refused.json()["code"].as_str()), (403, Some("D1010")), "{refused:?}");
    works(&master).await;
}

#[tokio::test]
async fn ids_of_events_that_this_cluster_never_gave() {
    let master = Master::start("").await;
    assert_eq!(master.send("POST /v2/apps", app("/a", 1)).await.status, 201);
    // Of another cluster, or from before a restore; and no ids at all.
    let told = async |id: &str| {
        let header = format!("Last-Event-ID: {id}");
        let events = master.ask("GET /drover/v1/events?follow=0", &[&header], b"").await.text();
        assert!(events.contains("event: resync") && events.contains("app-changed"), "{id}: {events}");
        let mut stream = master.connect().await;
        stream.write_all(&request("GET /v2/events", &["Accept: text/event-stream", &header], b"")).await.unwrap();
        let mut told = Vec::new();
        while !String::from_utf8_lossy(&told).contains("events are missing") {
            assert_ne!(soon("the next bytes", stream.read_buf(&mut told)).await.unwrap(), 0, "{id}");
        }
    };
    tokio::join!(told("999999999"), told("n1/7"), told("-1"));
}

/// Subscribes a framework. `None` if the master has another answer than the stream.
async fn subscribe(master: &Master, name: &str) -> Option<TcpStream> {
    let call = json!({ "type": "SUBSCRIBE", "subscribe": { "framework_info": { "user": "", "name": name } } }).to_string();
    let mut stream = master.connect().await;
    let headers = ["Content-Type: application/json"];
    stream.write_all(&request("POST /api/v1/scheduler", &headers, call.as_bytes())).await.unwrap();
    let mut begin = [0; b"HTTP/1.1 200".len()];
    soon("the answer begins", stream.read_exact(&mut begin)).await.unwrap();
    (begin == *b"HTTP/1.1 200").then_some(stream)
}

#[tokio::test]
async fn one_framework_too_many() {
    let master = Master::start("frameworks = 1").await;
    let first = eventually("a framework is subscribed", async || subscribe(&master, "one").await).await;
    let call = json!({ "type": "SUBSCRIBE", "subscribe": { "framework_info": { "user": "", "name": "two" } } });
    let refused = master.send("POST /api/v1/scheduler", call).await;
    assert_eq!((refused.status, refused.header("retry-after")), (503, Some("1")), "{refused:?}");
    assert!(refused.text().contains("[master.limits] frameworks"), "{refused:?}");
    drop(first);
    eventually("its place is free again", async || subscribe(&master, "two").await).await;
    works(&master).await;
}
