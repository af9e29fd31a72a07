//! The configurations of machines, and their replacement.

use crate::support::{Master, eventually};
use drover_api::drover::{NodeRole, SavedMachines, Succession};
use drover_pki::backup::Backup;
use drover_pki::{JoinToken, Role};
use drover_transport::join::{JoinError, JoinOptions, former, join};
use serde_json::{Value, json};
use std::path::Path;

async fn machine(master: &Master, name: &str) -> Value {
    master.administer(&format!("GET /drover/v1/machines/{name}"), b"").await.json()
}

async fn token(master: &Master, role: &str, replaces: Option<&str>) -> String {
    let request = json!({"role": role, "ttlSeconds": 600, "uses": 1, "replaces": replaces}).to_string();
    master.administer("POST /drover/v1/tokens", request.as_bytes()).await.json()["token"].as_str().unwrap().to_owned()
}

async fn join_as(master: &Master, token: &str, role: Role) -> Result<(), JoinError> {
    let dir = tempfile::tempdir().unwrap();
    let options =
        JoinOptions { data_dir: dir.path(), role, name: "new", advertise: (role == Role::Master).then_some("127.0.0.1:1") };
    join(&token.parse().unwrap(), &master.cluster.to_string(), options).await.map(drop)
}

/// Three voters that have reported their configurations.
async fn three() -> [Master; 3] {
    let m1 = Master::start_with("", "").await;
    let (m2, m3) = (m1.join("m2").await, m1.join("m3").await);
    for name in ["m1", "m2", "m3"] {
        eventually("it has reported", async || machine(&m1, name).await.get("configuration").cloned()).await;
    }
    eventually("all vote", async || {
        (!m1.administer("GET /drover/v1/masters", b"").await.text().contains("learner")).then_some(())
    })
    .await;
    [m1, m2, m3]
}

#[tokio::test]
async fn a_token_replaces_only_its_machine_and_only_when_that_is_gone() {
    let [m1, m2, mut m3] = three().await;
    let (plain, for_m3) = (token(&m1, "agent", None).await, token(&m1, "agent", Some("m3")).await);
    let rejection = |result: Result<(), JoinError>| result.unwrap_err().to_string();
    assert!(rejection(join_as(&m1, &for_m3, Role::Agent).await).contains("m3 is not gone"));

    m3.kill();
    for changed in [format!("{plain}.replaces.m3"), for_m3.replace(".m3", ".m2"), for_m3.replace(".replaces.m3", "")] {
        assert!(rejection(join_as(&m1, &changed, Role::Agent).await).contains("is unknown"));
    }
    assert!(rejection(join_as(&m1, &for_m3, Role::Master).await).contains("for the other role"));
    let parsed: JoinToken = for_m3.parse().unwrap();
    let Succession { role, former: found } = former(&parsed, &m2.cluster.to_string()).await.unwrap();
    assert_eq!(role, NodeRole::Agent);
    assert!(found.unwrap().configuration.unwrap().text.contains(&m3.api.to_string()));

    join_as(&m2, &for_m3, Role::Agent).await.unwrap();
    assert_eq!(m1.administer("GET /drover/v1/machines/m3", b"").await.status, 404);
    assert!(rejection(join_as(&m1, &for_m3, Role::Agent).await).contains("used up"));
}

#[tokio::test]
async fn a_master_that_is_gone_is_retired_and_one_that_responds_is_not() {
    let [m1, _m2, mut m3] = three().await;
    m3.kill();
    for (name, status) in [("m1", 409), ("m2", 409), ("m9", 404), ("M3", 200), ("m3", 404)] {
        let reply = m1.administer(&format!("POST /drover/v1/machines/{name}/retire"), b"").await;
        assert_eq!(reply.status, status, "{name}: {}", reply.text());
    }
    assert_eq!(m1.administer("GET /drover/v1/masters", b"").await.json()["masters"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn an_edit_of_the_file_is_recorded_without_its_commands() {
    let master = Master::start_with("", "").await;
    let file = master.data_dir.path().join("drover.toml");
    let text = std::fs::read_to_string(&file).unwrap() + "[agent.upgrade]\ncommand = \"curl -u me:hunter2\"\n";
    std::fs::write(&file, text).unwrap();
    let is_recorded = async || machine(&master, "m1").await["configuration"]["omitted"] == json!(["agent.upgrade.command"]);
    eventually("the edit is recorded", async || is_recorded().await.then_some(())).await;
    let snapshot = master.administer("GET /drover/v1/snapshot", b"").await.text();
    assert!(snapshot.contains("[agent.upgrade]") && !snapshot.contains("hunter2"));
}

#[tokio::test]
async fn the_backup_of_the_previous_release_has_the_roles_of_its_machines() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/27dba061/backup");
    drover_pki::install_crypto_provider();
    let backup = Backup::read(&file).unwrap();
    let saved = SavedMachines::parse(backup.state(), backup.master_names()).unwrap();
    let all = saved.names().into_iter().map(|name| saved.get(name).unwrap());
    let roles: Vec<_> = all.map(|it| (it.name, it.is_master, it.is_agent, it.is_edge, it.configuration)).collect();
    let expected = [("n1", true, false, false), ("n2", false, true, true), ("n3", false, true, false)];
    assert_eq!(roles, expected.map(|(name, master, agent, edge)| (name.to_owned(), master, agent, edge, None)));

    let master = Master::restore(&file).await;
    assert!(token(&master, "agent", Some("n2")).await.ends_with(".replaces.n2"));
    // Only n3 lacked its new certificate at the time of the backup.
    let rotation = master.administer("GET /drover/v1/rotation", b"").await.json();
    let nodes = rotation["pending"].as_array().unwrap().iter().filter(|row| row["kind"] == "node");
    assert_eq!(nodes.map(|row| row["name"].as_str().unwrap()).collect::<Vec<_>>(), ["n3"]);
}
