//! A cluster from secrets that were made in advance: their files, `cluster init` beside other masters, and joins that wait.

use crate::support::{Answer, Outcome, Server, closed_port, drover, finish};
use drover_pki::{Identity, Role, directory};
use serde_json::json;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tempfile::TempDir;

fn secrets() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    finish(drover(&["cluster", "secrets", text(dir.path())])).expect(0, &[]);
    dir
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn on_machine(data_dir: &TempDir, words: &[&str]) -> std::process::Command {
    let mut command = drover(words);
    command.args(["--no-start", "--name", "n1", "--data-dir", text(data_dir.path())]);
    command
}

fn init(data_dir: &TempDir, authority: &Path, more: &[&str]) -> Outcome {
    let mut command = on_machine(data_dir, &["cluster", "init", "--authority-file", text(authority)]);
    command.args(more);
    finish(command)
}

fn identity(data_dir: &TempDir, role: Role) -> Option<Identity> {
    directory::identity(data_dir.path(), role).unwrap()
}

fn is_empty(dir: &TempDir) -> bool {
    std::fs::read_dir(dir.path()).unwrap().next().is_none()
}

/// The cluster listener of a cluster with these secrets.
fn master_with(secrets: &TempDir) -> Server {
    let data_dir = tempfile::tempdir().unwrap();
    init(&data_dir, &secrets.path().join("authority"), &[]).expect(0, &[]);
    let master = Server::start_master(data_dir.path());
    master.on("GET /", [Answer::json(403, json!({}))]);
    master
}

#[test]
fn secrets_are_private_lines_and_never_overwritten() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("new/secrets");
    let create = || finish(drover(&["cluster", "secrets", text(&dir)]));
    let outcome = create();
    outcome.expect(0, &[]);
    for name in ["authority", "master-token", "agent-token"] {
        let content = std::fs::read_to_string(dir.join(name)).unwrap();
        assert_eq!(
            (std::fs::metadata(dir.join(name)).unwrap().permissions().mode() & 0o777, content.lines().count()),
            (0o600, 1)
        );
        assert!(outcome.out.contains(name) && !outcome.out.contains(content.trim()), "{outcome:?}");
    }
    let before = std::fs::read(dir.join("agent-token")).unwrap();
    std::fs::remove_file(dir.join("authority")).unwrap();
    create().expect(2, &["master-token exists", "agent-token exists"]);
    assert!(!dir.join("authority").exists() && std::fs::read(dir.join("agent-token")).unwrap() == before);
}

#[test]
fn files_that_are_mixed_up_are_named_and_change_nothing() {
    let (secrets, machine) = (secrets(), tempfile::tempdir().unwrap());
    let at = |name: &str| secrets.path().join(name);
    std::fs::write(at("encrypted"), "-----BEGIN AGE ENCRYPTED FILE-----\n").unwrap();
    init(&machine, &at("master-token"), &["--wait"]).expect(2, &["master-token\n", "it contains a join token"]);
    init(&machine, &at("encrypted"), &[]).expect(2, &["still encrypted"]);
    init(&machine, &at("missing"), &[]).expect(2, &["does not exist", "drover cluster secrets"]);
    let authority = at("authority");
    let words = ["node", "join", "--wait", "--master", &closed_port(), "--token-file", text(&authority)];
    let outcome = finish(on_machine(&machine, &words));
    outcome.expect(2, &["it contains the authority"]);
    assert!(!outcome.err.contains(std::fs::read_to_string(&authority).unwrap().trim()) && is_empty(&machine));
}

#[test]
fn no_cluster_is_created_while_a_master_responds() {
    let (ours, theirs, machine) = (secrets(), secrets(), tempfile::tempdir().unwrap());
    let (authority, closed) = (ours.path().join("authority"), closed_port());
    let other = master_with(&theirs);
    let remedy = format!("drover node join --role master --master {}", other.address);
    init(&machine, &authority, &["--peer", &closed, "--peer", &other.address]).expect(1, &["another authority", &remedy]);
    finish(on_machine(&machine, &["cluster", "init", "--peer", &other.address])).expect(1, &["a second cluster", &remedy]);
    assert!(other.asked().is_empty());

    // A master with the same secrets is asked to admit this machine, and its rejection is final.
    let same = master_with(&ours);
    let no_leader = || Answer::problem(503, json!({"error": "no master leads at the moment"}));
    same.on("POST /join/v1", [no_leader()]);
    init(&machine, &authority, &["--peer", &same.address, "--timeout", "0s"]).expect(77, &["drover cluster recover"]);
    same.on("POST /join/v1", [no_leader(), Answer::problem(403, json!({"error": "the join token was revoked"}))]);
    init(&machine, &authority, &["--peer", &same.address]).expect(77, &["waiting: ", "was revoked", "drover token create"]);
    let token = std::fs::read_to_string(ours.path().join("master-token")).unwrap();
    assert_eq!(same.asked_of("POST /join/v1")[0].body["token"], token.trim());

    // It has seen a master, so it is not the first even while the others are off.
    init(&machine, &authority, &["--peer", &closed]).expect(1, &["there was a master at", "existing-cluster"]);
    std::fs::remove_file(machine.path().join("existing-cluster")).unwrap();
    assert!(is_empty(&machine));

    init(&machine, &authority, &["--peer", &closed]).expect(0, &["no peer has a master yet"]);
    // Once this machine is a master, others are expected to respond.
    let first = identity(&machine, Role::Master);
    init(&machine, &authority, &["--peer", &same.address]).expect(0, &[]);
    init(&machine, &ours.path().join("deleted"), &["--wait", "--agent"]).expect(0, &[]);
    init(&machine, &theirs.path().join("authority"), &[]).expect(1, &["this machine is master n1"]);
    assert!(identity(&machine, Role::Master) == first && identity(&machine, Role::Agent).is_some());
}

#[test]
fn at_boot_a_peer_whose_connection_fails_is_asked_again() {
    let (secrets, machine) = (secrets(), tempfile::tempdir().unwrap());
    let peer = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = peer.local_addr().unwrap().to_string();
    // It closes one connection, and refuses the next.
    let closer = std::thread::spawn(move || drop(peer.accept()));
    let outcome = init(&machine, &secrets.path().join("authority"), &["--wait", "--peer", &address]);
    outcome.expect(0, &["waiting: a peer may have a master", "no peer has a master yet", "Connection refused"]);
    closer.join().unwrap();
}

#[test]
fn a_master_becomes_an_agent_without_its_token_or_another_master() {
    let (secrets, machine) = (secrets(), tempfile::tempdir().unwrap());
    init(&machine, &secrets.path().join("authority"), &[]).expect(0, &[]);
    let (master, deleted, closed) = (identity(&machine, Role::Master).unwrap(), secrets.path().join("deleted"), closed_port());
    let words = ["node", "join", "--role", "master", "--agent", "--master", &closed, "--token-file", text(&deleted)];
    let join = || {
        finish(on_machine(&machine, &words)).expect(0, &[]);
        identity(&machine, Role::Agent).unwrap()
    };
    let agent = join();
    assert_eq!((agent.cluster, join(), identity(&machine, Role::Master).unwrap()), (master.cluster, agent, master));
}

#[test]
fn a_join_waits_for_what_can_pass_and_prints_each_reason_once() {
    let (secrets, machine) = (secrets(), tempfile::tempdir().unwrap());
    let (master, closed, file) = (master_with(&secrets), closed_port(), secrets.path().join("later"));
    let problem = |status, error: &str| Answer::problem(status, json!({"error": error}));
    let unresolved = problem(400, "the leader cannot resolve n1:7071");
    master.on("POST /join/v1", [problem(503, "no master leads"), unresolved, problem(403, "the join token was revoked")]);
    let words = ["node", "join", "--wait", "--master", &closed, "--master", &master.address, "--token-file", text(&file)];
    let mut join = on_machine(&machine, &words).spawn().unwrap();
    let mut said = String::new();
    for line in BufReader::new(join.stderr.take().unwrap()).lines().map(Result::unwrap) {
        if line.contains("does not exist") {
            std::fs::write(&file, "").unwrap();
        } else if line.contains("is empty") {
            std::fs::rename(secrets.path().join("agent-token"), &file).unwrap();
        }
        said += &format!("{line}\n");
    }
    assert_eq!(join.wait().unwrap().code(), Some(77), "{said}");
    for reason in ["does not exist", "is empty", "Connection refused", "no master leads", "cannot resolve", "was revoked"] {
        assert_eq!(said.matches(reason).count(), 1, "{reason}: {said}");
    }
    assert!([text(&file), "drover cluster secrets", "drover token create"].iter().all(|part| said.contains(part)), "{said}");
}
