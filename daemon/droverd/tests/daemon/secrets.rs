//! Secrets with real masters: their key, backups, and what responses and files contain. No route returns a value, so a test sees that a
//! leader can open one if setting it again changes nothing.

mod history;
mod notifiers;
mod rotation;

use crate::support::{Master, Reply, eventually};
use drover_api::agent::{CONTENTS_PATH, split_contents};
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent::{AgentInfo, unreserved};
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_load::{SimulationTotals, simulate};
use drover_pki::sealing::{self, SealingKey};
use drover_pki::tls::Expect;
use drover_pki::{Credentials, Role, backup};
use drover_transport::client::{ClusterClient, full};
use drover_transport::join::{JoinOptions, join};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use tokio_util::sync::CancellationToken;

const VALUE: &str = "planted-s3cret";

async fn try_set(master: &Master, name: &str, value: &str) -> Reply {
    master.administer(&format!("PUT /drover/v1/secrets{name}"), json!({ "value": value }).to_string().as_bytes()).await
}

/// Sets a secret, as soon as the masters are able to.
async fn set(master: &Master, name: &str, value: &str) -> Value {
    let reply =
        eventually("the secret is set", async || Some(try_set(master, name, value).await).filter(|reply| reply.status < 500));
    let reply = reply.await;
    assert_eq!(reply.status, 200, "{reply:?}");
    reply.json()
}

async fn get(master: &Master, path: &str) -> Reply {
    master.administer(&format!("GET {path}"), b"").await
}

async fn apply(master: &Master, route: &str, secret: &str) -> Reply {
    let env = json!({ "PASSWORD": { "secret": secret } });
    let job =
        json!({ "name": "backup", "group": "/shop", "cmd": "dump", "schedule": "R/2100-01-01T00:00:00Z/P1D", "env": env });
    let request = json!({ "owner": "files", "apps": [{ "id": "/shop/web", "cmd": "serve", "env": env }], "jobs": [job] });
    master.administer(&format!("POST /drover/v1/{route}"), request.to_string().as_bytes()).await
}

async fn wait_for_voters(master: &Master, count: usize) {
    eventually("all masters have a vote", async || {
        let masters = get(master, "/drover/v1/masters").await.json();
        (masters["masters"].as_array()?.iter().filter(|master| master["role"] != "learner").count() == count).then_some(())
    })
    .await;
}

async fn wait_for_warning(master: &Master, text: &str, is_expected: bool) {
    eventually(text, async || (get(master, "/drover/v1/status").await.text().contains(text) == is_expected).then_some(()))
        .await;
}

fn keys(master: &Master) -> Vec<String> {
    sealing::load(master.data_dir.path()).unwrap_or_default().iter().map(SealingKey::to_text).collect()
}

fn key_directory(master: &Master) -> PathBuf {
    master.data_dir.path().join("master/secret-keys")
}

/// The files at or below a path that contain a text.
fn files_with(path: &Path, text: &str) -> Vec<PathBuf> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files_with(&entry.unwrap().path(), text)).collect(),
        Err(_) => {
            let has_it = path.is_file() && String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).contains(text);
            has_it.then(|| path.to_owned()).into_iter().collect()
        }
    }
}

#[tokio::test]
async fn a_new_value_deploys_its_apps_and_no_response_contains_it() {
    let master = Master::start_with("", "").await;
    for route in ["plan", "apply"] {
        let reply = apply(&master, route, "db").await;
        assert_eq!((reply.status, reply.text().matches("drover secrets set /shop/db").count()), (422, 2), "{reply:?}");
    }
    assert_eq!(set(&master, "/shop/db", "first").await["change"], "created");
    let first = apply(&master, "apply", "db").await.json();
    // Without a node, that deployment stays in progress.
    let changed = set(&master, "/shop/db", VALUE).await;
    assert_eq!((&changed["change"], &changed["secret"]["version"]), (&json!("changed"), &json!(2)));
    let deployments = get(&master, "/v2/deployments").await.json();
    assert_eq!((&deployments[0]["id"], &deployments[1]), (&changed["deployment"], &Value::Null));
    assert_eq!(set(&master, "/shop/db", VALUE).await["change"], "unchanged");
    assert_eq!(master.administer("POST /drover/v1/secrets/shop/db", b"").await.json()["change"], "unchanged");
    let again = apply(&master, "apply", "/shop/db").await.json();
    assert_eq!((&again["deployment"], &again["jobs"][0]["before"]), (&Value::Null, &again["jobs"][0]["after"]));

    let rollback = json!({ "apps": [{ "id": "/shop/web", "version": first["version"] }] }).to_string();
    let rollback = master.administer("POST /drover/v1/apply", rollback.as_bytes()).await.json();
    assert!(
        rollback["deployment"].is_null() && rollback["warnings"].to_string().contains("current value of /shop/db"),
        "{rollback}"
    );
    let revert = master.administer(&format!("DELETE /v2/deployments/{}", changed["deployment"].as_str().unwrap()), b"").await;
    assert!(revert.status == 400 && revert.text().contains("drover secrets rollback /shop/db"), "{revert:?}");
    let delete = master.administer("DELETE /drover/v1/secrets/shop/db", b"").await;
    assert!(delete.status == 409 && delete.text().contains("app /shop/web, job backup"), "{delete:?}");

    let text = |text: &str| json!({ "value": text });
    let invalid = [json!(VALUE), json!({ VALUE: 1 }), json!({ "base64": VALUE }), text(""), text(&VALUE.repeat(5000))];
    for body in invalid.into_iter().chain([text(&format!("{VALUE}\0"))]) {
        let reply = master.administer("PUT /drover/v1/secrets/shop/db", body.to_string().as_bytes()).await;
        assert!(reply.status == 422 && !reply.text().contains(VALUE), "{reply:?}");
    }
    let forms = [VALUE.to_owned(), data_encoding::BASE64.encode(VALUE.as_bytes()), drover_pki::sha256_hex(VALUE.as_bytes())];
    for path in
        ["/drover/v1/secrets", "/drover/v1/snapshot", "/drover/v1/events?follow=0&newest=99", "/v2/apps", "/scheduler/jobs"]
    {
        let shown = get(&master, path).await.text();
        assert!(shown.contains("/shop/db") && !forms.iter().any(|form| shown.contains(form)), "{path}: {shown}");
    }
    let data_dir = master.data_dir.path();
    assert!(!files_with(data_dir, "/shop/db").is_empty() && forms.iter().all(|form| files_with(data_dir, form).is_empty()));
    let key = keys(&master).remove(0);
    assert_eq!(files_with(data_dir, key.rsplit('-').next().unwrap()).len(), 1, "only its own file has the key");

    // The value before a generated one returns, and no earlier one.
    master.administer("POST /drover/v1/secrets/shop/db", br#"{"replace": true}"#).await;
    assert_eq!(master.administer("PUT /drover/v1/secrets/shop/db", br#"{"version": 1}"#).await.status, 409);
    let back = master.administer("PUT /drover/v1/secrets/shop/db", br#"{"version": 2}"#).await;
    assert!(back.json()["secret"]["version"] == 4 && back.json()["deployment"].is_string(), "{back:?}");
    assert!(!back.text().contains(VALUE) && set(&master, "/shop/db", VALUE).await["change"] == "unchanged");

    // A right guess of somebody else gets the same response as a wrong one.
    let made = master.administer("POST /drover/v1/access", br#"{"name":"ci","role":"deployer","path":"/mail"}"#).await.json();
    let token = format!("Authorization: Bearer {}", made["token"].as_str().unwrap());
    assert_eq!(master.ask("PUT /drover/v1/secrets/shop/db", &[&token], text(VALUE).to_string().as_bytes()).await.status, 403);
}

#[tokio::test]
async fn the_values_in_an_apply_are_part_of_its_deployment() {
    let master = Master::start_with("", "").await;
    let env = json!({ "A": { "secret": "/shop/a" }, "B": { "secret": "/shop/b" } });
    let send = async |route: &str, value: &str, cmd: Value| {
        let migrate = json!({ "id": "/shop/migrate", "cmd": "m", "instances": 0, "beforeDeploy": { "cmd": cmd } });
        let web = json!({ "id": "/shop/web", "cmd": "serve", "env": env, "dependencies": ["/shop/migrate"] });
        let secrets = json!({ "/shop/a": { "value": value }, "/shop/b": { "value": "b" } });
        let request = json!({ "owner": "shop", "force": true, "apps": [migrate, web], "secrets": secrets });
        master.administer(&format!("POST /drover/v1/{route}"), request.to_string().as_bytes()).await
    };
    let versions = async || -> Vec<Value> {
        let list = get(&master, "/drover/v1/secrets").await.json();
        list["secrets"].as_array().unwrap().iter().map(|secret| secret["version"].clone()).collect()
    };
    assert_eq!(send("plan", "first", json!("1")).await.json()["secrets"], json!(["/shop/a", "/shop/b"]));
    assert!(versions().await.is_empty());
    let first = send("apply", "first", json!("1")).await;
    assert!(first.status == 200 && first.text().contains("save-key"), "{first:?}");
    let again = send("apply", "first", json!("1")).await.json();
    assert_eq!((&again["deployment"], &again["secrets"]), (&Value::Null, &Value::Null));

    // These name a secret too, and have another owner.
    let job = json!({ "name": "backup", "group": "/shop", "cmd": "dump", "parents": [], "env": env });
    let others = json!({ "owner": "other", "apps": [{ "id": "/shop/other", "cmd": "serve", "env": env }], "jobs": [job] });
    let apply_others = async || master.administer("POST /drover/v1/apply", others.to_string().as_bytes()).await;
    assert_eq!(apply_others().await.status, 200);

    let rejected = send("apply", VALUE, json!([])).await;
    assert!(rejected.status == 422 && !rejected.text().contains(VALUE), "{rejected:?}");
    assert_eq!(versions().await, [1, 1]);

    let applied = send("apply", VALUE, json!("2")).await;
    assert!(applied.json()["secrets"] == json!(["/shop/a"]) && !applied.text().contains(VALUE), "{applied:?}");
    assert_eq!(versions().await, [2, 1]);
    let deployments = get(&master, "/v2/deployments").await.json();
    assert_eq!((&deployments[0]["id"], &deployments[1]), (&applied.json()["deployment"], &Value::Null));
    let apps_of = |step: &Value| step["actions"].as_array().unwrap().iter().map(|action| action["app"].clone()).collect();
    let steps: Vec<Value> = deployments[0]["steps"].as_array().unwrap().iter().map(apps_of).collect();
    assert_eq!(steps, [json!(["/shop/migrate", "/shop/other"]), json!(["/shop/web"])]);
    let kept = apply_others().await;
    let job = &kept.json()["jobs"][0];
    assert!(kept.status == 200 && kept.json()["deployment"].is_null() && job["before"] == job["after"], "{kept:?}");
    assert!(files_with(master.data_dir.path(), VALUE).is_empty());

    // A plan would reveal that a guess is right.
    let made = master.administer("POST /drover/v1/access", br#"{"name":"ci","role":"deployer","path":"/mail"}"#).await.json();
    let token = format!("Authorization: Bearer {}", made["token"].as_str().unwrap());
    let guess = json!({ "secrets": { "/shop/a": { "value": VALUE } } }).to_string();
    for route in ["POST /drover/v1/plan", "POST /drover/v1/apply"] {
        assert_eq!(master.ask(route, &[&token], guess.as_bytes()).await.status, 403);
    }
}

#[tokio::test]
async fn the_key_is_on_a_majority_before_the_first_secret_and_reaches_every_master() {
    let first = Master::start_with("", "").await;
    let (second, mut third) = (first.join("m2").await, first.join("m3").await);
    wait_for_voters(&first, 3).await;
    // A file is in the way of the directory.
    for master in [&second, &third] {
        std::fs::write(key_directory(master), "").unwrap();
    }
    let reply = try_set(&first, "/db", VALUE).await;
    assert!(reply.status == 503 && reply.text().contains("master m2"), "{reply:?}");
    assert_eq!(get(&first, "/drover/v1/secrets").await.json()["secrets"], json!([]));

    std::fs::remove_file(key_directory(&second)).unwrap();
    assert_eq!(set(&first, "/db", VALUE).await["change"], "created");
    let key = keys(&first);
    assert_eq!((key.len(), &keys(&second)), (1, &key));
    wait_for_warning(&first, "master m3 lacks the key", true).await;
    let error_file = third.data_dir.path().join(sealing::ERROR_FILE);
    eventually("m3 explains it to the doctor", async || error_file.exists().then_some(())).await;

    let blocked = key_directory(&third);
    third.restart_after(|_| std::fs::remove_file(blocked).unwrap()).await;
    let fourth = first.join("m4").await;
    for master in [&third, &fourth] {
        eventually("a master that returns or joins gets the key", async || (keys(master) == key).then_some(())).await;
    }
    eventually("the explanation is removed", async || (!error_file.exists()).then_some(())).await;
    wait_for_voters(&first, 4).await;
    drop(first);
    assert_eq!(set(&third, "/db", VALUE).await["change"], "unchanged");
    assert_eq!(set(&third, "/other", VALUE).await["warnings"], Value::Null, "the next leader has made no key");
}

#[tokio::test]
async fn a_backup_needs_the_saved_key_or_new_values() {
    let (master, saved) = (Master::start("").await, tempfile::tempdir().unwrap());
    // With HTTP/1.1 the body would be in chunks.
    let request = "GET /drover/v1/snapshot HTTP/1.0\r\nHost: m1\r\n\r\n";
    assert!(!backup::has_secrets(&master.ask_raw(request).await.body));
    assert!(set(&master, "/shop/db", VALUE).await["warnings"].to_string().contains("save-key"));
    set(&master, "/shop/mail", VALUE).await;
    apply(&master, "apply", "db").await;
    let (file, snapshot) = (saved.path().join("backup"), master.ask_raw(request).await.body);
    backup::write(&file, &Credentials::load(master.data_dir.path(), Role::Master).unwrap(), &snapshot).unwrap();
    let key = sealing::load(master.data_dir.path()).unwrap().remove(0);
    assert!(backup::has_secrets(&snapshot) && files_with(&file, key.to_text().rsplit('-').next().unwrap()).is_empty());
    drop(master);

    let with_key = Master::restore(&file).await;
    wait_for_warning(&with_key, "lacks the key of 2 secrets", true).await;
    for subject in ["apps/shop/web", "jobs/backup"] {
        assert!(get(&with_key, &format!("/drover/v1/why/{subject}")).await.text().contains("restore-key"), "{subject}");
    }
    key.store(with_key.data_dir.path()).unwrap();
    wait_for_warning(&with_key, "lacks the key", false).await;
    assert_eq!(set(&with_key, "/shop/db", VALUE).await["change"], "unchanged");
    drop(with_key);

    let without = Master::restore(&file).await;
    let again = set(&without, "/shop/db", VALUE).await;
    assert!(again["change"] == "changed" && again["warnings"].to_string().contains("no master had the former key"), "{again}");
    let listed = get(&without, "/drover/v1/secrets").await.json();
    assert_eq!([0, 1].map(|index| listed["secrets"][index]["readable"] == true), [true, false]);
    set(&without, "/shop/mail", VALUE).await;
    wait_for_warning(&without, "lacks the key", false).await;
    assert_eq!(keys(&without).len(), 1);
    // The key is found later.
    let rollback = async || without.administer("PUT /drover/v1/secrets/shop/db", br#"{"version": 1}"#).await;
    assert!(rollback().await.text().contains("restore-key"));
    key.store(without.data_dir.path()).unwrap();
    assert_eq!(rollback().await.status, 200);
}

#[tokio::test]
async fn no_new_key_is_made_while_a_master_that_may_have_the_old_one_is_down() {
    let mut first = Master::start_with("", "").await;
    let (mut second, third) = (first.join("m2").await, first.join("m3").await);
    wait_for_voters(&first, 3).await;
    set(&first, "/db", VALUE).await;
    drop(third);
    let lose = |data_dir: &Path| _ = std::fs::remove_dir_all(data_dir.join("master/secret-keys"));
    first.kill();
    second.kill();
    tokio::join!(first.restart_after(lose), second.restart_after(lose));
    let reply = try_set(&first, "/db", "another").await;
    assert!(reply.status == 503 && reply.text().contains("master m3"), "{reply:?}");
    assert_eq!([keys(&first).len(), keys(&second).len()], [0, 0]);
}

/// Joins an agent whose tasks are simulated. Returns a client with its certificate.
async fn start_agent(master: &Master, data_dir: &Path, name: &str) -> ClusterClient {
    let token = master.administer("POST /drover/v1/tokens", br#"{"role":"agent","ttlSeconds":600,"uses":1}"#).await;
    let (token, address) = (token.json()["token"].as_str().unwrap().parse().unwrap(), master.cluster.to_string());
    join(&token, &address, JoinOptions { data_dir, role: Role::Agent, name, advertise: None }).await.unwrap();
    let credentials = Credentials::load(data_dir, Role::Agent).unwrap();
    let scalars = Scalars { cpus_milli: 1000, mem_bytes: 1 << 30, disk_bytes: 1 << 30, ..Scalars::default() };
    let info = AgentInfo {
        resources: unreserved(scalars, Ports::default()),
        abilities: Ability::names_of_this_release(),
        ..AgentInfo::new(AgentId::new(credentials.identity.id.clone()), name.to_owned())
    };
    let client = ClusterClient::new(&credentials, address, Expect::AnyMaster);
    tokio::spawn(
        async move { simulate(credentials, info, false, &SimulationTotals::default(), CancellationToken::new()).await },
    );
    client
}

#[tokio::test]
async fn an_agent_only_gets_the_secrets_and_files_of_its_own_tasks() {
    let (master, directory) = (Master::start_with("", "").await, tempfile::tempdir().unwrap());
    let own = start_agent(&master, &directory.path().join("a1"), "a1").await;
    let other = start_agent(&master, &directory.path().join("a2"), "a2").await;
    set(&master, "/db", VALUE).await;
    let app = json!({
        "id": "/web", "cmd": "serve", "ports": [], "constraints": [["hostname", "IS", "a1"]],
        "env": { "PASSWORD": { "secret": "/db" } }, "files": [{ "path": "web.ini", "text": "planted-file" }],
    });
    let reply = master.administer("POST /drover/v1/apply", json!({ "apps": [app] }).to_string().as_bytes()).await;
    assert_eq!(reply.status, 200, "{reply:?}");
    let task = eventually("both agents are up, and the task is launched", async || {
        get(&master, "/drover/v1/nodes").await.json()["nodes"].get(1)?;
        get(&master, "/drover/v1/tasks").await.json()["tasks"][0]["id"].as_str().map(str::to_owned)
    })
    .await;
    let ask = async |agent: &ClusterClient| {
        let request = hyper::Request::post(CONTENTS_PATH).body(full(task.clone())).unwrap();
        let response = agent.call(request, 1 << 20).await.unwrap();
        (response.status().as_u16(), response.into_body().to_vec())
    };
    let (status, body) = ask(&own).await;
    assert_eq!((status, split_contents(&body)), (200, Some(vec![VALUE.as_bytes(), &b"planted-file"[..]])));
    assert_eq!(ask(&other).await, (404, Vec::new()));
    assert_eq!(master.administer("DELETE /v2/apps/web?force=true", b"").await.status, 200);
    eventually("its own agent loses the access with the task", async || (ask(&own).await == (404, Vec::new())).then_some(()))
        .await;
}
