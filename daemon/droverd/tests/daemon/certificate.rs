//! The first start of a real master, and its certificates: its own after a year and more, and those that it issues for the tokens of
//! `drover cluster secrets`.

use crate::support::{Master, eventually, soon};
use drover_pki::secrets::AuthorityKey;
use drover_pki::tls::Expect;
use drover_pki::{Credentials, JoinToken, Role, directory};
use drover_transport::client::{ClusterClient, error_chain};
use drover_transport::join::{JoinOptions, join};
use rcgen::{CertificateParams, DnType, Issuer, KeyPair, SanType};
use std::path::Path;
use std::time::{Duration, SystemTime};

/// Gives the master a certificate that is valid for so long.
fn certify_for(data_dir: &Path, lifetime: Duration) {
    let credentials = Credentials::load(data_dir, Role::Master).unwrap();
    let read = |name: &str| std::fs::read_to_string(credentials.dir().join(name)).unwrap();
    let issuer = Issuer::from_ca_cert_pem(&read("ca.pem"), KeyPair::from_pem(&read("ca.key")).unwrap()).unwrap();
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, credentials.identity.name.as_str());
    params.subject_alt_names = vec![SanType::URI(credentials.identity.peer().uri().try_into().unwrap())];
    params.not_after = (SystemTime::now() + lifetime).into();
    let key = KeyPair::generate().unwrap();
    let certificate = params.signed_by(&key, &issuer).unwrap();
    credentials.replace_certificate(&certificate.pem(), &key.serialize_pem()).unwrap();
}

#[tokio::test]
async fn a_master_renews_its_certificate_years_before_it_ends() {
    let mut master = Master::start("").await;
    master.restart_after(|data_dir| certify_for(data_dir, Duration::from_secs(3600))).await;
    let credentials = Credentials::load(master.data_dir.path(), Role::Master).unwrap();
    assert!(!credentials.is_renewal_due(), "it ends at {:?}", credentials.not_after());
}

/// Joins a new machine through this master.
async fn admit(master: &Master, token: &JoinToken, role: Role, name: &str, advertise: &str) -> Result<Credentials, String> {
    let data_dir = tempfile::tempdir().unwrap();
    let options = JoinOptions { data_dir: data_dir.path(), role, name, advertise: (role == Role::Master).then_some(advertise) };
    join(token, &master.cluster.to_string(), options).await.map_err(|error| error_chain(&error))?;
    Ok(Credentials::load(data_dir.path(), role).unwrap())
}

#[tokio::test]
async fn the_first_request_to_a_new_cluster_meets_the_newest_version() {
    let master = Master::found("", "").await;
    let first = soon("the master responds", async {
        loop {
            match master.try_administer("GET /drover/v1/masters", b"").await {
                Some(reply) => return reply,
                None => tokio::task::yield_now().await,
            }
        }
    });
    assert_eq!(first.await.json()["version"], drover_core::state::STATE_VERSION);
}

#[tokio::test]
async fn permanent_tokens_admit_machines_in_their_role_until_they_are_revoked() {
    let key = AuthorityKey::generate().unwrap();
    let mut master = Master::start_with_key(&key).await;
    let for_agents = key.token(Role::Agent);
    for name in ["a1", "a2"] {
        admit(&master, &for_agents, Role::Agent, name, "").await.unwrap();
    }
    let error = admit(&master, &for_agents, Role::Master, "m2", "127.0.0.1:1").await.unwrap_err();
    assert!(error.contains("for the other role"), "{error}");
    assert_eq!(master.administer("GET /drover/v1/status", b"").await.json()["version"], drover_core::state::STATE_VERSION);

    assert_eq!(master.administer(&format!("DELETE /drover/v1/tokens/{}", for_agents.id()), b"").await.status, 200);
    let advertise = master.cluster.to_string();
    master.restart_after(|data_dir| drop(directory::first_master(data_dir, "m1", &advertise, Some(&key)).unwrap())).await;
    let error = admit(&master, &for_agents, Role::Agent, "a3", "").await.unwrap_err();
    assert!(error.contains("was revoked"), "{error}");
    let listed = master.administer("GET /drover/v1/tokens", b"").await.json()["tokens"].take();
    assert_eq!((listed.as_array().unwrap().len(), listed[0]["id"].as_str()), (1, Some(&*key.token(Role::Master).id())));
}

#[tokio::test]
async fn clusters_with_the_same_secrets_reject_each_others_nodes() {
    let key = AuthorityKey::generate().unwrap();
    let (old, new) = tokio::join!(Master::start_with_key(&key), Master::start_with_key(&key));
    let agent = admit(&old, &key.token(Role::Agent), Role::Agent, "a1", "").await.unwrap();
    for node in [agent, Credentials::load(old.data_dir.path(), Role::Master).unwrap()] {
        let connect = async |master: &Master| {
            ClusterClient::new(&node, master.cluster.to_string(), Expect::AnyMaster).clock_ahead().await
        };
        connect(&old).await.unwrap();
        let error = error_chain(&connect(&new).await.unwrap_err());
        assert!(error.contains("m1 belongs to another cluster") && error.contains("snapshot restore"), "{error}");
    }
}

#[tokio::test]
async fn only_the_same_machine_with_the_permanent_token_replaces_an_unreachable_master() {
    let key = AuthorityKey::generate().unwrap();
    let first = Master::start_with_key(&key).await;
    let (_second, third) = tokio::join!(first.join("m2"), first.join("m3"));
    let masters = async || first.administer("GET /drover/v1/masters", b"").await.json()["masters"].as_array().cloned();
    let all_vote = |masters: &Vec<serde_json::Value>| masters.iter().filter(|master| master["role"] == "follower").count() == 2;
    eventually("all vote", async || masters().await.filter(all_vote)).await;
    let (token, address) = (key.token(Role::Master), third.cluster.to_string());
    let is_rejected = async |token: &JoinToken, name: &str, address: &str| {
        let error = admit(&first, token, Role::Master, name, address).await.unwrap_err();
        assert!(error.contains("there is a master m3"), "{error}");
    };
    is_rejected(&token, "m3", &address).await;

    drop(third);
    eventually("m3 is unreachable", async || masters().await.filter(|masters| masters[2]["reason"].is_string())).await;
    let ordinary = first.administer("POST /drover/v1/tokens", br#"{"role":"master","ttlSeconds":600,"uses":1}"#).await;
    is_rejected(&ordinary.json()["token"].as_str().unwrap().parse().unwrap(), "m3", &address).await;
    is_rejected(&token, "m3", "127.0.0.1:1").await;
    is_rejected(&token, "m4", &address).await;
    admit(&first, &token, Role::Master, "m3", &address).await.unwrap();
    assert_eq!(masters().await.unwrap().len(), 2, "the new m3 is added when it starts");
}
