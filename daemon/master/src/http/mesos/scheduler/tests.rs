//! A framework that talks to a real master over its listener.

use super::read_task;
use crate::agents::Agents;
use crate::api_listener;
use crate::cluster_listener::tests::{Machine, SETTINGS, soon};
use crate::config::{Anonymous, MasterConfig};
use crate::http::api::Api;
use crate::leader_loop::LeaderLoop;
use drover_core::leader::LaunchQueue;
use drover_core::model::ids::FrameworkId;
use drover_core::model::time::Millis;
use drover_mesos::convert;
use drover_mesos::messages::Operation;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

/// A master that leads, with its API on the network.
struct Master {
    machine: Machine,
    address: SocketAddr,
    _shutdown: DropGuard,
}

impl Master {
    async fn start() -> Self {
        let machine = Machine::bootstrap("n1", SETTINGS).await;
        machine.consensus().raise_version(None, None, crate::clock::now()).await.unwrap();
        let mut config = MasterConfig::new("n1", machine.data_dir.path().to_owned());
        config.api.anonymous = Anonymous::Admin;
        let (config, consensus) = (Arc::new(config), machine.consensus().clone());
        let agents = Arc::new(Agents::new(Millis(1000), 1 << 20, 10));
        let (launch_queue, reader) = watch::channel(LaunchQueue::default());
        let api = Api::new(
            consensus.clone(),
            Arc::clone(&agents),
            reader,
            Arc::clone(&config),
            machine.credentials(),
            machine.history(),
        );
        let frameworks = Arc::clone(&api.frameworks);
        let (listener, shutdown) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), CancellationToken::new());
        let address = listener.local_addr().unwrap();
        tokio::spawn(LeaderLoop { consensus, agents, frameworks, launch_queue, config }.run(shutdown.clone()));
        tokio::spawn(api_listener::run(listener, None, Arc::new(api), shutdown.clone()));
        Self { machine, address, _shutdown: shutdown.drop_guard() }
    }

    async fn connect(&self) -> Connection {
        Connection { stream: TcpStream::connect(self.address).await.unwrap(), unread: Vec::new() }
    }

    /// Subscribes as a client of Mesos does: it asks to close the connection, and reads the stream nevertheless.
    async fn subscribe(&self, framework: Option<&str>) -> Connection {
        let id = framework.map(|id| json!({ "value": id }));
        let info = json!({ "user": "ann", "name": "demo", "id": id });
        let call = json!({ "type": "SUBSCRIBE", "framework_id": id, "subscribe": { "framework_info": info } });
        soon("a framework subscribes", async {
            loop {
                let mut connection = self.connect().await;
                connection.send(&call, "Connection: close\r\n").await;
                let head = connection.read_until("\r\n\r\n").await;
                if head.starts_with("HTTP/1.1 200") {
                    assert!(head.contains("content-type: application/json\r\n"), "{head}");
                    assert!(head.contains("transfer-encoding: chunked\r\n"), "{head}");
                    connection.unread = [head.as_bytes(), connection.unread.as_slice()].concat();
                    return connection;
                }
                // The leader has to raise the version of the new cluster first.
                assert!(head.starts_with("HTTP/1.1 503"), "{head}");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
        .await
    }
}

struct Connection {
    stream: TcpStream,
    unread: Vec<u8>,
}

impl Connection {
    async fn send(&mut self, call: &Value, headers: &str) {
        let body = call.to_string();
        let head = format!(
            "POST /api/v1/scheduler HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: {}\r\n{headers}\r\n",
            body.len()
        );
        self.stream.write_all((head + &body).as_bytes()).await.unwrap();
    }

    /// The text up to the end of `text`.
    async fn read_until(&mut self, text: &str) -> String {
        loop {
            let found = self.unread.windows(text.len()).position(|window| window == text.as_bytes());
            if let Some(at) = found {
                let rest = self.unread.split_off(at + text.len());
                return String::from_utf8(std::mem::replace(&mut self.unread, rest)).unwrap();
            }
            let count = soon(text, self.stream.read_buf(&mut self.unread)).await.unwrap();
            assert_ne!(count, 0, "closed before {text:?}: {}", String::from_utf8_lossy(&self.unread));
        }
    }

    /// The text between two others.
    async fn read_between(&mut self, before: &str, after: &str) -> String {
        self.read_until(before).await;
        self.read_until(after).await.strip_suffix(after).unwrap().to_owned()
    }

    /// Waits until the master has closed the connection.
    async fn ends(mut self) {
        soon("the stream ends", self.stream.read_to_end(&mut self.unread)).await.unwrap();
    }
}

#[test]
fn the_ports_and_the_grace_periods_of_tasks_are_limited() {
    let mut ports_left = super::PORTS_MAX;
    let mut read = |last_port: u32, grace_seconds: u64| {
        let ports = json!({ "name": "ports", "type": "RANGES", "ranges": { "range": [{ "begin": 1, "end": last_port }] } });
        let task = json!({
            "name": "t", "task_id": { "value": "t" }, "agent_id": { "value": "a" }, "command": { "value": "true" },
            "resources": [ports], "kill_policy": { "grace_period": { "nanoseconds": grace_seconds * 1_000_000_000 } },
        });
        let task = serde_json::from_value(task).unwrap();
        let result = read_task(&Operation::default(), &task, convert::task_info, Millis::from_secs(60), &mut ports_left);
        result.map(|task| task.ports.len())
    };
    assert_eq!(read(60_000, 60), Ok(60_000));
    assert!(read(1, 61).unwrap_err().contains("[master.limits] kill_grace"));
    for _ in 0..2 {
        assert!(read(65_535, 60).unwrap_err().contains("more ports than a node has"));
    }
    let task = json!({
        "name": "t", "task_id": { "value": "t" }, "agent_id": { "value": "a" },
        "resources": [{ "name": "cpus", "type": "SCALAR", "scalar": { "value": 1.0 } }],
        "executor": {
            "executor_id": { "value": "e" }, "command": { "value": "true" },
            "shutdown_grace_period": { "nanoseconds": 61_000_000_000_u64 },
        },
    });
    let task = serde_json::from_value(task).unwrap();
    let error = read_task(&Operation::default(), &task, convert::task_info, Millis::from_secs(60), &mut 1).unwrap_err();
    assert!(error.starts_with("executor.shutdown_grace_period must be at most 60 seconds"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_framework_subscribes_sends_calls_and_is_removed() {
    let master = Master::start().await;
    let mut first = master.subscribe(None).await;
    let first_stream = first.read_between("mesos-stream-id: ", "\r\n").await;
    let framework = first.read_between("\"type\":\"SUBSCRIBED\",\"subscribed\":{\"framework_id\":{\"value\":\"", "\"").await;
    first.read_until("20\n{\"type\":\"HEARTBEAT\"}").await;
    assert!(master.machine.state().frameworks.contains_key(&FrameworkId::new(framework.as_str())));

    let mut second = master.subscribe(Some(&framework)).await;
    let second_stream = second.read_between("mesos-stream-id: ", "\r\n").await;
    first.read_until("{\"type\":\"ERROR\",\"error\":{\"message\":\"Framework failed over\"}}").await;
    first.ends().await;

    // All calls use one connection.
    let mut calls = master.connect().await;
    let id = json!({ "value": framework });
    let kill = json!({ "type": "KILL", "framework_id": id, "kill": { "task_id": { "value": "t" } } });
    for (stream, status) in [(&first_stream, "400 Bad Request"), (&second_stream, "202 Accepted")] {
        calls.send(&kill, &format!("Mesos-Stream-Id: {stream}\r\n")).await;
        assert_eq!(calls.read_between("HTTP/1.1 ", "\r\n").await, status);
    }
    let status = second.read_between("\"status\":", "}}").await;
    assert!(status.contains("TASK_LOST") && status.contains("REASON_RECONCILIATION"), "{status}");

    // A valid group only lacks an offer.
    for (command, state, reason) in [
        (Value::Null, "TASK_ERROR", "REASON_TASK_GROUP_INVALID"),
        (json!({ "value": "true" }), "TASK_LOST", "REASON_INVALID_OFFERS"),
    ] {
        let task = |name: &str, command: &Value| {
            let resources = json!([{ "name": "cpus", "type": "SCALAR", "scalar": { "value": 1 } }]);
            json!({ "name": name, "task_id": { "value": name }, "agent_id": { "value": "a" }, "command": command, "resources": resources })
        };
        let tasks = [task("first", &json!({ "value": "true" })), task("second", &command)];
        let group =
            json!({ "executor": { "type": "DEFAULT", "executor_id": { "value": "e" } }, "task_group": { "tasks": tasks } });
        let accept =
            json!({ "offer_ids": [{ "value": "o" }], "operations": [{ "type": "LAUNCH_GROUP", "launch_group": group }] });
        let call = json!({ "type": "ACCEPT", "framework_id": id, "accept": accept });
        calls.send(&call, &format!("Mesos-Stream-Id: {second_stream}\r\n")).await;
        assert_eq!(calls.read_between("HTTP/1.1 ", "\r\n").await, "202 Accepted");
        for name in ["first", "second"] {
            let status = second.read_between("\"status\":", "}}").await;
            assert!(status.contains(name) && status.contains(state) && status.contains(reason), "{status}");
        }
    }

    calls.send(&json!({ "type": "TEARDOWN", "framework_id": id }), &format!("Mesos-Stream-Id: {second_stream}\r\n")).await;
    assert_eq!(calls.read_between("HTTP/1.1 ", "\r\n").await, "202 Accepted");
    second.ends().await;
    assert!(master.machine.state().frameworks.is_empty());
    let mut removed = master.subscribe(Some(&framework)).await;
    removed.read_until("Framework has been removed").await;
    removed.ends().await;
}
