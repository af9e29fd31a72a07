//! Contexts: which cluster gets a request, and with which token.

use super::ok;
use super::support::{Outcome, Server, drover, finish};
use serde_json::{Value, json};
use std::path::Path;

/// Runs a line as a shell would, with variables before its words.
fn run(home: &Path, line: &str) -> Outcome {
    let (variables, words): (Vec<_>, Vec<_>) = line.split(' ').partition(|word| word.starts_with("DROVER_"));
    let mut command = drover(&words);
    command.current_dir(home).env("HOME", home).envs(variables.iter().filter_map(|word| word.split_once('=')));
    finish(command)
}

/// A server, and a context whose token is its name.
fn cluster(home: &Path, name: &str) -> Server {
    let server = Server::start();
    server.on("GET /v2/apps", [ok(json!({"apps": []}))]).on(crate::APPS, [crate::listed(&[])]);
    std::fs::write(home.join(name), name).unwrap();
    run(home, &format!("context add {name} --addr {} --api-token-file {name}", server.address)).expect(0, &[]);
    server
}

#[test]
fn a_context_applies_wholly_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path();
    let servers = ["prod", "test"].map(|name| (name, cluster(home, name)));
    run(home, "context use prod").expect(0, &[]);
    for (line, expect) in [
        ("apps list", "prod: Bearer prod"),
        ("DROVER_CACERT=missing apps list", "prod: Bearer prod"),
        ("DROVER_CONTEXT=test apps list", "test: Bearer test"),
        ("DROVER_CONTEXT=prod apps list --context test", "test: Bearer test"),
        ("DROVER_CONTEXT=prod --context test apps list", "test: Bearer test"),
        ("DROVER_ADDR=TEST DROVER_API_TOKEN_FILE=test apps --context prod list", "prod: Bearer prod"),
        ("DROVER_ADDR=TEST apps list", "test: "),
        ("DROVER_CONTEXT=prod --addr TEST apps list", "test: "),
        ("DROVER_CONTEXT=prod DROVER_ADDR=TEST apps list", ""),
        ("DROVER_CONTEXT= apps list", ""),
        ("--context prod apps list --addr TEST", ""),
        ("--context prod apps list --api-token-file test", ""),
        ("--context tset apps list", ""),
        ("--context prod cluster snapshot save file --data-dir .", ""),
    ] {
        let before = servers.each_ref().map(|(_, server)| server.asked().len());
        run(home, &line.replace("TEST", &servers[1].1.address)).expect(if expect.is_empty() { 2 } else { 0 }, &[]);
        let seen = servers.iter().zip(before).filter_map(|((name, server), before)| {
            Some(format!("{name}: {}", server.asked().get(before)?.authorization.clone().unwrap_or_default()))
        });
        assert_eq!(seen.collect::<String>(), expect, "{line}");
    }
    std::fs::write(home.join("a.toml"), "id = '/a'\ncmd = 'true'").unwrap();
    for verb in ["plan", "apply", "apps deploy"] {
        let outcome = run(home, &format!("{verb} -f a.toml -o json"));
        assert!(outcome.err.starts_with("context prod\n") && !outcome.out.contains("prod"), "{outcome:?}");
    }
}

#[test]
fn contexts_are_added_replaced_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path();
    let add = format!("DROVER_API_TOKEN_FILE=prod context add prod --addr {}", cluster(home, "prod").address);
    let first = || serde_json::from_str::<Value>(&run(home, "context list -o json").out).unwrap()["contexts"][0].clone();
    run(home, "context add other --ca a --api-token-file b").expect(2, &["--addr is missing", "a is not", "b is not"]);
    run(home, &add).expect(2, &["--replace"]);
    assert_eq!((&first()["apiTokenFile"], &first()["isCurrent"]), (&json!(home.join("prod")), &json!(false)));
    run(home, "DROVER_CONTEXT=other context use prod").expect(0, &["overrides the current context"]);
    run(home, &format!("{add} --replace")).expect(0, &[]);
    assert_eq!((&first()["apiTokenFile"], &first()["isCurrent"]), (&Value::Null, &json!(true)));
    run(home, "context remove prod").expect(0, &["the current one is local"]);
    run(home, "context use prod").expect(2, &["no context"]);
    std::fs::write(home.join(".config/drover/contexts.toml"), "curent = 'prod'").unwrap();
    run(home, "context use local").expect(2, &["contexts.toml", "curent"]);
    run(home, "schema").expect(0, &[]);
}

#[test]
fn a_context_follows_its_file_of_authorities() {
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path();
    let [_, server] = ["ca.pem", "new.pem"].map(|name| Server::start_tls(&home.join(name)));
    server.on("GET /v2/apps", [ok(json!({"apps": []}))]).on(crate::APPS, [crate::listed(&[])]);
    run(home, &format!("context add prod --addr {} --ca ca.pem", server.address)).expect(0, &[]);
    run(home, "--context prod apps list").expect(69, &["invalid peer certificate"]);
    let both = ["ca.pem", "new.pem"].map(|name| std::fs::read_to_string(home.join(name)).unwrap()).concat();
    let of_powershell = format!("\u{feff}{}", both.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [both.into_bytes(), of_powershell] {
        std::fs::write(home.join("ca.pem"), bytes).unwrap();
        run(home, "--context prod apps list").expect(0, &[]);
    }
}
