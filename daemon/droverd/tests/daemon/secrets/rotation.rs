//! Rotations with real masters: which certificates they accept afterwards.

use super::{VALUE, get, key_directory, keys, set, wait_for_voters};
use crate::support::{Master, eventually};
use drover_pki::authority::LINKS_MAX;
use drover_pki::sealing::SealingKey;
use drover_pki::secrets::AuthorityKey;
use drover_pki::tls::Expect;
use drover_pki::{Credentials, Role, backup, directory};
use drover_transport::client::{ClientError, ClusterClient, full};
use drover_transport::join::{JoinOptions, SHOW_PATH, join};
use hyper::Request;
use serde_json::{Value, json};
use tempfile::TempDir;

async fn three() -> [Master; 3] {
    let first = Master::start_with("", "").await;
    let (second, third) = (first.join("m2").await, first.join("m3").await);
    wait_for_voters(&first, 3).await;
    set(&first, "/shop/db", VALUE).await;
    [first, second, third]
}

async fn rotate(master: &Master, request: Value) {
    let reply = master.administer("POST /drover/v1/rotation", request.to_string().as_bytes()).await;
    assert_eq!(reply.status, 200, "{reply:?}");
    finished(master, reply.json()["rotations"].as_u64().unwrap(), true).await;
}

async fn finished(master: &Master, rotations: u64, may_be_away: bool) -> Value {
    eventually("the rotation is complete", async || {
        let status = get(master, "/drover/v1/rotation").await.json();
        let is_done = status["pending"].as_array()?.iter().all(|pending| may_be_away && pending["isAway"] == true);
        (is_done && status["rotations"] == rotations).then_some(status)
    })
    .await
}

fn credentials(master: &Master) -> Credentials {
    Credentials::load(master.data_dir.path(), Role::Master).unwrap()
}

/// A copy of a master's identity, with its directory.
fn copy_of(master: &Master) -> (Credentials, TempDir) {
    let data_dir = tempfile::tempdir().unwrap();
    let target = directory::pki_dir(data_dir.path(), Role::Master);
    std::fs::create_dir_all(&target).unwrap();
    for name in ["ca.pem", "ca.key", "node.pem", "node.key", "identity.json"] {
        std::fs::copy(credentials(master).dir().join(name), target.join(name)).unwrap();
    }
    (Credentials::load(data_dir.path(), Role::Master).unwrap(), data_dir)
}

fn client(credentials: &Credentials, master: &Master) -> ClusterClient {
    ClusterClient::new(credentials, master.cluster.to_string(), Expect::AnyMaster)
}

/// The response, if the request is accepted.
async fn post(client: &ClusterClient, path: &str, body: Value) -> Option<Value> {
    let response = client.call(Request::post(path).body(full(body.to_string())).unwrap(), 1 << 20).await.ok()?;
    response.status().is_success().then(|| serde_json::from_slice(response.body()).unwrap())
}

async fn exchange(client: &ClusterClient, body: Value) -> Option<Value> {
    post(client, "/cluster/v1/secret-keys", body).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compromised_leader_gets_no_new_key_and_its_authority_makes_no_valid_certificate() {
    let [leader, second, third] = three().await;
    let (stolen_keys, authority) = (keys(&leader), credentials(&leader).load_authority().unwrap());
    // The identity of a master that stays, with another key.
    let (forged, dir) = copy_of(&third);
    let (certificate, key) = authority.issue(&forged.identity.peer(), &[]).unwrap();
    forged.replace_certificate(&certificate, &key).unwrap();
    directory::add_agent(dir.path(), "n9", &authority, Vec::new()).unwrap();
    let agent = Credentials::load(dir.path(), Role::Agent).unwrap();
    // And one that no member has.
    let (mut invented, _dir) = copy_of(&third);
    invented.update_identity(|identity| identity.id = "7".to_owned()).unwrap();
    let (certificate, key) = authority.issue(&invented.identity.peer(), &[]).unwrap();
    invented.replace_certificate(&certificate, &key).unwrap();
    post(&client(&credentials(&third), &leader), SHOW_PATH, Value::Null).await.unwrap();
    for thief in [&forged, &invented] {
        post(&client(thief, &leader), SHOW_PATH, Value::Null).await.unwrap();
    }
    set(&leader, "/shop/db", VALUE).await;
    let (open, as_nobody) = (client(&forged, &second), client(&invented, &second));
    assert!(exchange(&as_nobody, json!({})).await.is_some());
    assert!(exchange(&open, json!({})).await.is_some());
    assert!(post(&client(&agent, &second), SHOW_PATH, Value::Null).await.is_some());

    let reply = second.administer("POST /drover/v1/rotation/compromised/m1", b"").await;
    assert_eq!(reply.status, 200, "{reply:?}");
    let status = finished(&second, 1, false).await;
    assert_eq!(status["exposed"], json!({ "machines": ["m1"], "secrets": ["/shop/db"], "tokens": [] }));
    assert_eq!(keys(&leader), stolen_keys);
    for client in [open, as_nobody, client(&forged, &second), client(&credentials(&leader), &third), client(&agent, &third)] {
        assert_eq!(post(&client, SHOW_PATH, Value::Null).await, None);
    }
    // Nor does a successor of its own count.
    let successor = authority.successor(&AuthorityKey::generate().unwrap()).unwrap();
    let (certificate, key) = successor.issue(&forged.identity.peer(), &[]).unwrap();
    forged.replace(&certificate, &key, Some(successor.certificate_pem()), Some(&successor.key_pem())).unwrap();
    assert_eq!(exchange(&client(&forged, &second), json!({})).await, None);
    assert!(matches!(client(&credentials(&second), &leader).authority().await, Err(ClientError::Handshake { .. })));

    assert_eq!(set(&second, "/shop/db", VALUE).await["change"], "unchanged");
    set(&second, "/shop/db", "another").await;
    assert_eq!(finished(&second, 1, false).await["exposed"]["secrets"], json!([]));
    for (version, exposed) in [(1, json!(["/shop/db"])), (2, json!([]))] {
        second.administer("PUT /drover/v1/secrets/shop/db", json!({ "version": version }).to_string().as_bytes()).await;
        assert_eq!(finished(&second, 1, false).await["exposed"]["secrets"], exposed, "after a rollback to {version}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_returns_after_several_rotations_and_then_its_former_key_is_void() {
    let [first, mut second, mut third] = three().await;
    rotate(&first, json!({})).await;
    finished(&first, 1, false).await;
    third.kill();
    let (former, _dir) = copy_of(&third);
    for _ in 0..LINKS_MAX {
        rotate(&first, json!({})).await;
    }
    assert!(exchange(&client(&former, &first), json!({})).await.is_some());
    assert!(first.administer("POST /drover/v1/rotation", b"").await.text().contains("would lock out m3"));
    // The majority needs it before it has a new certificate.
    second.kill();
    third.restart_after(|_| {}).await;
    eventually("it renews", async || (credentials(&third).authority_number() as usize == LINKS_MAX + 1).then_some(())).await;
    assert_eq!(credentials(&third).ca_certificate(), credentials(&first).ca_certificate());
    eventually("its former key is rejected", async || {
        exchange(&client(&former, &first), json!({})).await.is_none().then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_not_given_away_before_the_state_names_it() {
    let master = Master::start_with("", "").await;
    set(&master, "/shop/db", VALUE).await;
    let (present, next) = (SealingKey::parse(&keys(&master)[0]).unwrap(), SealingKey::generate());
    let request = json!({ "keys": [next.to_text()], "ids": [present.id(), next.id()] });
    assert_eq!(exchange(&client(&credentials(&master), &master), request).await.unwrap()["keys"], json!([present.to_text()]));
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_need_only_the_new_key_and_snapshots_of_both_times_restore() {
    let mut master = Master::start("").await;
    // More than one command has.
    let (large, dir) = (VALUE.repeat(4000), tempfile::tempdir().unwrap());
    for number in 0..6 {
        set(&master, &format!("/s{number}"), &large).await;
    }
    let former = key_directory(&master).read_dir().unwrap().next().unwrap().unwrap().path();
    for name in ["before", "after"] {
        let (file, snapshot) =
            (dir.path().join(name), master.ask_raw("GET /drover/v1/snapshot HTTP/1.0\r\nHost: m1\r\n\r\n").await.body);
        backup::write(&file, &credentials(&master), &snapshot).unwrap();
        rotate(&master, json!({})).await;
        let restored = Master::restore(&file).await;
        keys(&master).iter().for_each(|key| SealingKey::parse(key).unwrap().store(restored.data_dir.path()).unwrap());
        rotate(&restored, json!({})).await;
        assert_eq!(set(&restored, "/s0", &large).await["change"], "unchanged");
    }
    master.restart_after(|_| std::fs::remove_file(former).unwrap()).await;
    for number in 0..6 {
        assert_eq!(set(&master, &format!("/s{number}"), &large).await["change"], "unchanged");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_secrets_of_a_cluster_replace_its_tokens_and_former_ones_never_return() {
    let [old, new] = [(); 2].map(|()| AuthorityKey::generate().unwrap());
    let master = Master::start_with_key(&old).await;
    rotate(&master, json!({ "authority": new.to_text() })).await;
    for (key, is_admitted) in [(&old, false), (&new, true)] {
        let dir = tempfile::tempdir().unwrap();
        let options = JoinOptions { data_dir: dir.path(), role: Role::Agent, name: "n1", advertise: None };
        assert_eq!(join(&key.token(Role::Agent), &master.cluster.to_string(), options).await.is_ok(), is_admitted);
        let again =
            master.administer("POST /drover/v1/rotation", json!({ "authority": key.to_text() }).to_string().as_bytes()).await;
        assert!(again.text().contains("has had this authority"), "{again:?}");
    }
    let last = master.administer("POST /drover/v1/rotation/compromised/m1", b"").await;
    assert_eq!((last.status, &finished(&master, 1, false).await["exposed"]), (409, &Value::Null));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_that_is_removed_already_is_declared_compromised_by_force() {
    let master = Master::start_with("", "").await;
    set(&master, "/shop/db", VALUE).await;
    for (query, status) in [("", 404), ("?force=true", 200)] {
        assert_eq!(master.administer(&format!("POST /drover/v1/rotation/compromised/n3{query}"), b"").await.status, status);
    }
    assert_eq!(
        finished(&master, 1, false).await["exposed"],
        json!({ "machines": ["n3"], "secrets": ["/shop/db"], "tokens": [] })
    );
}
