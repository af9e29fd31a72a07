//! Who gets a stream into a task, and what is recorded of it. The agent is simulated, so no command runs.

use crate::support::{Master, eventually, soon};
use drover_api::exec::{Frame, Open};
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent::{AgentInfo, unreserved};
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_load::{SimulationTotals, simulate};
use drover_pki::{Credentials, Role};
use drover_transport::join::{JoinOptions, join};
use serde_json::{Value, json};
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

async fn start_agent(master: &Master, data_dir: &Path) {
    let token = master.administer("POST /drover/v1/tokens", br#"{"role":"agent","ttlSeconds":600,"uses":1}"#).await;
    let (token, address) = (token.json()["token"].as_str().unwrap().parse().unwrap(), master.cluster.to_string());
    join(&token, &address, JoinOptions { data_dir, role: Role::Agent, name: "a1", advertise: None }).await.unwrap();
    let credentials = Credentials::load(data_dir, Role::Agent).unwrap();
    let scalars = Scalars { cpus_milli: 4000, mem_bytes: 1 << 30, disk_bytes: 1 << 30, ..Scalars::default() };
    let info = AgentInfo {
        resources: unreserved(scalars, Ports::default()),
        abilities: Ability::names_of_this_release(),
        ..AgentInfo::new(AgentId::new(credentials.identity.id.clone()), "a1".to_owned())
    };
    tokio::spawn(
        async move { simulate(credentials, info, false, &SimulationTotals::default(), CancellationToken::new()).await },
    );
}

/// Makes the handshake, and sends a first frame. The error is the status.
async fn open(master: &Master, task: &str, headers: &str, frame: &Frame) -> Result<TcpStream, u16> {
    let mut stream = master.connect().await;
    let upgrade =
        "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==";
    let request = format!("GET /drover/v1/tasks/{task}/exec HTTP/1.1\r\nHost: m1\r\n{upgrade}\r\n{headers}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(soon("the response", stream.read_u8()).await.unwrap().into());
    }
    if &head[9..12] != "101" {
        return Err(head[9..12].parse().unwrap());
    }
    assert!(head.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="), "the example of RFC 6455: {head}");
    let message = frame.to_message();
    stream.write_all(&[&[0x82, 0x80 | message.len() as u8, 0, 0, 0, 0][..], &message[..]].concat()).await.unwrap();
    Ok(stream)
}

/// The reason in the master's first message.
async fn reason(mut stream: TcpStream) -> String {
    let length = match soon("a message", stream.read_u16()).await.unwrap() & 0x7f {
        126 => stream.read_u16().await.unwrap(),
        length => length,
    };
    let mut message = vec![0; length.into()];
    stream.read_exact(&mut message).await.unwrap();
    let Ok(Frame::Error(reason)) = Frame::from_message(message.into()) else { panic!("not an error") };
    reason
}

#[tokio::test]
async fn only_a_token_with_the_right_opens_a_stream_and_each_is_recorded() {
    let (leader, directory) = (Master::start_with("", "").await, tempfile::tempdir().unwrap());
    let follower = leader.join("m2").await;
    start_agent(&leader, directory.path()).await;
    let post = async |line: &str, body: Value| {
        let accepted =
            async || Some(leader.administer(line, body.to_string().as_bytes()).await).filter(|reply| reply.status < 500);
        let reply = eventually("the leader accepts it", accepted).await;
        assert!(reply.status < 300, "{reply:?}");
        reply.json()
    };
    post("PUT /drover/v1/secrets/other/key", json!({ "value": "v" })).await;
    let app = |id: &str, env: Value| json!({ "id": id, "cmd": "serve", "ports": [], "env": env });
    let apps = [app("/shop/lent", json!({ "KEY": { "secret": "/other/key" } })), app("/shop/web", json!({}))];
    post("POST /drover/v1/apply", json!({ "apps": apps })).await;
    let [lent, web] = eventually("both tasks run", async || {
        let list = leader.administer("GET /drover/v1/tasks?state=running&order=name", b"").await.json();
        let of = |app: &str| Some(list["tasks"].as_array()?.iter().find(|task| task["app"] == app)?["id"].as_str()?.to_owned());
        Some([of("/shop/lent")?, of("/shop/web")?])
    })
    .await;
    let token = async |body: Value| {
        format!("Authorization: Bearer {}", post("POST /drover/v1/access", body).await["token"].as_str().unwrap())
    };
    let viewer = token(json!({ "name": "viewer", "role": "viewer" })).await;
    let plain = token(json!({ "name": "plain", "role": "deployer", "path": "/" })).await;
    let other = token(json!({ "name": "other", "role": "deployer", "path": "/blog", "exec": true })).await;
    let anna = token(json!({ "name": "anna", "role": "deployer", "path": "/shop", "exec": true })).await;
    let command = Frame::Open(Open::Command { command: vec!["echo".into(), "a b".into()], terminal: None });
    eventually("the follower has the tokens", async || {
        (follower.ask("GET /drover/v1/whoami?stale", &[&anna], b"").await.status == 200).then_some(())
    })
    .await;
    for master in [&leader, &follower] {
        for headers in [&viewer, &plain, &format!("{anna}\r\nOrigin: https://other.example")] {
            assert_eq!(open(master, &web, headers, &command).await.err(), Some(403), "{headers}");
        }
        for (task, headers, frame, expected) in [
            (web.as_str(), &other, &command, "app /shop/web"),
            (lent.as_str(), &anna, &command, "secret /other/key"),
            ("none", &anna, &command, "there is no task none"),
            (web.as_str(), &anna, &Frame::StdinEnd, "the first frame"),
            (web.as_str(), &anna, &Frame::Open(Open::Forward { port: 0 }), "between 1 and 65535"),
        ] {
            let reason = reason(open(master, task, headers, frame).await.unwrap()).await;
            assert!(reason.contains(expected), "{reason}");
        }
    }
    let stream = open(&follower, &web, &anna, &command).await.unwrap();
    for (reader, expected) in [(&plain, "echo 'a b'"), (&viewer, "(hidden)")] {
        let records = eventually("the use is recorded", async || {
            let changes = leader.ask("GET /drover/v1/changes", &[reader], b"").await.json();
            let records = changes["changes"].as_array()?.iter().filter(|change| change["type"] == "exec-opened");
            Some(records.map(|one| json!([one["by"], one["task"], one["command"]])).collect::<Vec<_>>())
                .filter(|all| !all.is_empty())
        });
        assert_eq!(records.await, [json!(["anna", web, expected])]);
    }
    leader.administer("DELETE /drover/v1/access/anna", b"").await;
    assert_eq!(reason(stream).await, "the token has expired or was revoked");
}
