//! Joins that cannot work: the client says why, and the token is not used. And `doctor`, which finds the same before.

use crate::support::{Answer, Outcome, Server, closed_port, drover, finish};
use drover_pki::{Credentials, JoinToken, Role, directory};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

/// The cluster listener of a master, and a join token for its cluster.
struct Cluster {
    data_dir: tempfile::TempDir,
    master: Server,
    token: String,
}

impl Cluster {
    fn new() -> Self {
        let data_dir = tempfile::tempdir().unwrap();
        directory::init_cluster(data_dir.path(), "n1", "n1:7071", false).unwrap();
        let credentials = Credentials::load(data_dir.path(), Role::Master).unwrap();
        let token = JoinToken::generate(&credentials.ca_certificate()).to_string();
        Self { master: Server::start_master(data_dir.path()), data_dir, token }
    }

    /// Whether a client has sent a token.
    fn has_seen_token(&self) -> bool {
        !self.master.asked_of("POST /join/v1").is_empty()
    }
}

fn join(master: &str, token: &str, data_dir: &Path) -> Outcome {
    let data_dir = data_dir.to_str().unwrap();
    let words = ["node", "join", "--name", "n2", "--no-start", "--data-dir", data_dir, "--master", master];
    let mut command = drover(&words);
    command.env("DROVER_TOKEN", token);
    finish(command)
}

#[test]
fn a_join_that_cannot_work_says_why_and_keeps_the_token() {
    let cluster = Cluster::new();
    let machine = tempfile::tempdir().unwrap();
    let join = |master: &str| join(master, &cluster.token, machine.path());
    let kept = "because: nothing was written, and the token was not used\n";
    join("nowhere.invalid").expect(
        69,
        &[
            "nowhere.invalid:7071 failed",
            "the name in nowhere.invalid:7071 has no address: ",
            kept,
            "try: getent hosts nowhere.invalid",
        ],
    );
    let closed = closed_port();
    let port = format!("its port {} has to be open", closed.rsplit_once(':').unwrap().1);
    join(&closed).expect(69, &[&format!("{closed} cannot be reached: Connection refused"), kept, &port]);
    let other = Cluster::new();
    join(&other.master.address).expect(77, &["is not a master of the token's cluster", kept, "try: drover token create"]);
    assert!(!other.has_seen_token());

    for (ahead, side) in [(3600, "behind"), (-3600, "ahead of")] {
        cluster.master.on("GET /", [Answer::json(403, json!({})).ahead(ahead)]);
        join(&cluster.master.address)
            .expect(1, &["the clocks disagree", &format!(" s {side} that of "), kept, "try: timedatectl"]);
    }
    assert!(!cluster.has_seen_token(), "the token was shown before the clocks were compared");

    // Then the same command gets as far as the master, and is told what the master says.
    cluster.master.on("GET /", [Answer::json(403, json!({}))]);
    let expired = json!({"error": "the join token has expired", "code": "D1005"});
    cluster.master.on("POST /join/v1", [Answer::problem(403, expired)]);
    join(&cluster.master.address).expect(77, &["because: the join token has expired", "try: drover token create --role agent"]);
    assert_eq!(cluster.master.asked_of("POST /join/v1")[0].body["token"], json!(cluster.token));
    assert_eq!(std::fs::read_dir(machine.path()).unwrap().count(), 0, "a machine that did not join keeps nothing");
}

#[test]
fn a_join_is_repeated_only_while_the_leader_changes() {
    let (cluster, machine) = (Cluster::new(), tempfile::tempdir().unwrap());
    let answers = [(503, "the leader has just changed"), (504, "it is unknown"), (409, "there is a node n2 already")];
    let answers = answers.map(|(status, error)| Answer::problem(status, json!({"error": error, "try": "again"})));
    cluster.master.on("POST /join/v1", answers);
    join(&cluster.master.address, &cluster.token, machine.path()).expect(77, &["there is a node n2 already"]);
    assert_eq!(cluster.master.asked_of("POST /join/v1").len(), 3);
}

/// Stands in for systemctl on a healthy node.
const SYSTEMCTL: &str = "#!/bin/sh
case \"$*\" in
*Version*) echo Version=257.9 ;;
*) echo 'LoadState=loaded
ActiveState=active
SubState=running
UnitFileState=enabled
StatusText=leads, term 1' ;;
esac
";

/// Runs `drover doctor`, checks that the exit code agrees with the findings, and returns these.
fn doctor(mut command: Command, data_dir: &Path, words: &[&str]) -> Vec<Value> {
    let programs = tempfile::tempdir().unwrap();
    let systemctl = programs.path().join("systemctl");
    std::fs::write(&systemctl, SYSTEMCTL).unwrap();
    std::fs::set_permissions(&systemctl, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    command.env("PATH", programs.path()).arg("--data-dir").arg(data_dir).args(words);
    let outcome = finish(command);
    let document: Value = serde_json::from_str(&outcome.out).unwrap_or_else(|error| panic!("{error}: {outcome:#?}"));
    let findings = document["findings"].as_array().unwrap().clone();
    let has_error = findings.iter().any(|finding| finding["status"] == "error");
    outcome.expect(i32::from(has_error), &[]);
    findings
}

#[track_caller]
fn expect(findings: &[Value], check: &str, status: &str, message: &str) {
    let is_it = |finding: &Value| {
        finding["check"] == check && finding["status"] == status && finding["message"].as_str().unwrap().contains(message)
    };
    assert!(findings.iter().any(is_it), "no {status} {check} with {message:?} in {findings:#?}");
}

#[test]
fn a_doctor_sees_whether_a_machine_can_join() {
    let cluster = Cluster::new();
    let machine = tempfile::tempdir().unwrap();
    let look = |master: &str| doctor(drover(&["doctor", "-o", "json"]), machine.path(), &["--master", master]);
    let found = look(&cluster.master.address);
    expect(&found, "systemd", "ok", "version 257.9");
    expect(&found, "masters", "ok", "answers");
    expect(&found, "clock", "ok", "");
    expect(&found, "identity", "ok", "can join");
    let found = look(&closed_port());
    expect(&found, "masters", "error", "Connection refused");
    assert!(!format!("{found:?}").contains("can join"), "{found:#?}");
    expect(&look("nowhere.invalid"), "masters", "error", "nowhere.invalid:7071 has no address");
    cluster.master.on("GET /", [Answer::json(403, json!({})).ahead(600)]);
    expect(&look(&cluster.master.address), "clock", "error", " s behind the clock of");
    assert!(!cluster.has_seen_token());
}

#[test]
fn a_doctor_asks_the_leader_whether_it_reaches_this_master() {
    let cluster = Cluster::new();
    let identity = directory::identity(cluster.data_dir.path(), Role::Master).unwrap().unwrap();
    let api = Server::start();
    let masters = |reason: Option<&str>| {
        let own = json!({"id": identity.master_id(), "name": "n1", "address": "n1:7071", "role": "follower", "reason": reason});
        let other = json!({"id": 2, "name": "n2", "address": cluster.master.address, "role": "leader", "seenAgoMs": 0});
        Answer::json(200, json!({"apiVersion": "drover/v1", "term": 1, "masters": [own, other]}))
    };
    let look = || doctor(api.drover(&["doctor", "-o", "json"]), cluster.data_dir.path(), &[]);
    api.on("GET /drover/v1/masters", [masters(None)]);
    let found = look();
    expect(&found, "identity", "ok", "master n1 of cluster");
    expect(&found, "certificate", "ok", "valid until");
    expect(&found, "daemon", "ok", "droverd-master leads, term 1");
    expect(&found, "masters", "ok", &format!("{} answers", cluster.master.address));
    expect(&found, "api", "ok", "reach this one at n1:7071");
    api.on("GET /drover/v1/masters", [masters(Some("n1:7071 cannot be reached: timed out"))]);
    expect(&look(), "api", "error", "n1:7071 cannot be reached: timed out");
}
