//! What is created with a token, and revoked with it.

use super::token;
use crate::support::{Master, Reply, soon};
use drover_pki::Role;
use drover_transport::join::{JoinOptions, join};
use serde_json::json;

async fn try_create(master: &Master, with: &str, name: &str, lifetime: &str) -> Reply {
    let body = json!({ "name": name, "role": "admin", "expiresIn": lifetime }).to_string();
    master.ask("POST /drover/v1/access", &[with], body.as_bytes()).await
}

/// Returns the header with the new token.
async fn create(master: &Master, with: &str, name: &str, lifetime: &str) -> String {
    format!("Authorization: Bearer {}", try_create(master, with, name, lifetime).await.json()["token"].as_str().unwrap())
}

async fn is_valid(master: &Master, token: &str) -> bool {
    master.ask("GET /drover/v1/whoami", &[token], b"").await.status == 200
}

/// The created tokens in a response, as `NAME<CREATOR`.
async fn named(master: &Master, method: &str, rest: &str) -> Vec<String> {
    let reply = master.administer(&format!("{method} /drover/v1/access/{rest}"), b"").await;
    assert_eq!(reply.status, 200, "{reply:?}");
    let shown = |it: &serde_json::Value| {
        let name = if it["kind"] == "join" { "join" } else { it["name"].as_str().unwrap() };
        format!("{name}<{}{}", it["createdBy"].as_str().unwrap(), if it["isOfEarlierToken"] == true { " earlier" } else { "" })
    };
    reply.json()["created"].as_array().into_iter().flatten().map(shown).collect()
}

#[tokio::test]
async fn a_revocation_reaches_past_tokens_that_are_gone_and_spares_those_of_a_namesake() {
    let master = Master::start_with("", "").await;
    let old = create(&master, &token(&master, "anna", "admin", None).await, "old", "1d").await;
    assert_eq!(named(&master, "DELETE", "anna").await, ["old<anna"]);

    let anna = token(&master, "anna", "admin", None).await;
    let revoked = create(&master, &anna, "revoked", "1d").await;
    let expired = create(&master, &revoked, "expired", "4s").await;
    let last = create(&master, &expired, "last", "1d").await;
    master.ask("POST /drover/v1/tokens", &[&last], br#"{"role":"master","ttlSeconds":600,"uses":1}"#).await;
    let join_tokens = async || master.administer("GET /drover/v1/tokens", b"").await.json()["tokens"].clone();
    assert_eq!(join_tokens().await[0]["createdBy"], "last");
    named(&master, "DELETE", "revoked").await;
    let unrelated = token(&master, "revoked", "admin", None).await;
    soon("the expiry", async {
        while is_valid(&master, &expired).await {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    })
    .await;

    let expect = ["last<expired", "old<anna earlier", "join<last"];
    assert_eq!(master.administer("DELETE /drover/v1/access/anna?recursive=ture", b"").await.status, 422);
    assert_eq!(named(&master, "GET", "anna/created").await, expect);
    assert_eq!(named(&master, "DELETE", "anna?recursive=true").await, expect);
    for (token, stays) in [(&anna, false), (&last, false), (&old, true), (&unrelated, true)] {
        assert_eq!(is_valid(&master, token).await, stays);
    }
    assert_eq!(join_tokens().await, json!([]));

    // Without a token, the name stands for all that have had it.
    assert_eq!(master.administer("DELETE /drover/v1/access/anna", b"").await.status, 404);
    assert_eq!(named(&master, "DELETE", "anna?recursive=true").await, ["old<anna"]);
    assert!(!is_valid(&master, &old).await);
    assert_eq!(master.administer("DELETE /drover/v1/access/anna?recursive=true", b"").await.status, 404);
}

#[tokio::test]
async fn a_long_line_of_tokens_keeps_its_valid_creators_and_both_ends() {
    let master = Master::start_with("", "").await;
    let mut last = token(&master, "t1", "admin", None).await;
    for n in 2..=32 {
        last = create(&master, &last, &format!("t{n}"), "1d").await;
    }
    assert_eq!(try_create(&master, &last, "t33", "1d").await.status, 403);
    for n in (1..=31).filter(|n| *n != 16) {
        named(&master, "DELETE", &format!("t{n}")).await;
    }
    for n in 33..=70 {
        last = create(&master, &last, &format!("t{n}"), "1d").await;
        named(&master, "DELETE", &format!("t{}", n - 1)).await;
    }
    for (creator, is_kept) in [("t1", true), ("t16", true), ("t30", false), ("t60", true)] {
        let created = named(&master, "GET", &format!("{creator}/created")).await;
        assert_eq!(created.contains(&"t70<t69".to_owned()), is_kept, "{creator}");
    }
}

#[tokio::test]
async fn a_revocation_names_the_machines_that_have_joined() {
    let (master, dir) = (Master::start_with("", "").await, tempfile::tempdir().unwrap());
    let ci = create(&master, &token(&master, "anna", "admin", None).await, "ci", "1d").await;
    let made = master.ask("POST /drover/v1/tokens", &[&ci], br#"{"role":"agent","ttlSeconds":600,"uses":1}"#).await.json();
    let options = JoinOptions { data_dir: dir.path(), role: Role::Agent, name: "n4", advertise: None };
    join(&made["token"].as_str().unwrap().parse().unwrap(), &master.cluster.to_string(), options).await.unwrap();
    let machines = async |request| master.administer(request, b"").await.json()["machines"].clone();
    assert_eq!(machines("GET /drover/v1/access/bob/created").await, json!(null));
    assert_eq!(machines("DELETE /drover/v1/access/anna").await, json!(["n4"]));
    // It has never connected, so this locks it out.
    master.administer("POST /drover/v1/rotation", b"").await;
    assert_eq!(machines("GET /drover/v1/access/ci/created").await, json!(null));
}
