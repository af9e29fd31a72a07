//! `drover secrets`, and the commands for their key.

use crate::support::{Answer, End, Server, drover, finish};
use crate::{V1, ok};
use drover_api::drover::SecretValue;
use drover_pki::sealing::{self, SealingKey};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, tcgetattr};
use serde_json::json;
use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::os::unix::fs::MetadataExt;
use std::process::Stdio;

const SET: &str = "PUT /drover/v1/secrets/shop/db";

fn server() -> Server {
    let server = Server::start();
    let secret = json!({"name": "/shop/db", "version": 1, "changedAt": V1, "apps": [], "jobs": [], "readable": true});
    server.on(SET, [ok(json!({"apiVersion": "drover/v1", "secret": secret, "change": "created"}))]);
    server
}

#[test]
fn a_value_is_read_from_standard_input_and_never_printed() {
    let large = "s3cret".repeat(11_000);
    for (words, input, sent) in [
        ("/shop/db", "s3cret\n", Some("czNjcmV0")),
        ("/shop/db --raw", "s3cret\n", Some("czNjcmV0Cg==")),
        ("/shop/db", "\n", None),
        ("/shop/db", large.as_str(), None),
        ("/shop/db s3cret", "s3cret", None),
        ("/shop/db=s3cret", "s3cret", None),
    ] {
        let (server, mut file) = (server(), tempfile::tempfile().unwrap());
        file.write_all(input.as_bytes()).and_then(|()| file.rewind()).unwrap();
        let words: Vec<&str> = ["secrets", "set", "--no-block"].into_iter().chain(words.split(' ')).collect();
        let output = server.drover(&words).stdin(file).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(if sent.is_some() { 0 } else { 2 }) && !printed.contains("s3cret"), "{printed}");
        assert_eq!(server.asked_of(SET).first().and_then(|asked| asked.body["base64"].as_str()), sent, "{words:?}");
    }
}

#[test]
fn invisible_bytes_of_a_value_are_kept_with_a_warning() {
    let cases: [(&[u8], &[&str], Option<&str>); 11] = [
        (b"\xef\xbb\xbfpw", &[], Some("byte order mark")),
        (b"\xff\xfep\0w\0\r\0\n\0", &[], Some("UTF-16")),
        (b"\xfe\xff\0p\0w", &[], Some("UTF-16")),
        (b"p\0w\0", &[], Some("UTF-16")),
        (b"pw\n\n", &[], Some("line breaks")),
        (b"pw\r\n\r\n", &[], Some("line breaks")),
        (b"\npw\n", &[], Some("line breaks")),
        (b"pw\n\n", &["--raw"], None),
        (b"BEGIN\nkey\nEND\n\n", &[], None),
        (b"\x80\0\x01\n", &[], None),
        (b"p", &[], None),
    ];
    for (value, options, warning) in cases {
        let (server, mut file) = (server(), tempfile::tempfile().unwrap());
        file.write_all(value).and_then(|()| file.rewind()).unwrap();
        let mut command = server.drover(&["secrets", "set", "--no-block", "/shop/db"]);
        command.args(options).stdin(file);
        assert_eq!(finish(command).expect(0, warning.as_slice()).err.contains("warning:"), warning.is_some(), "{value:?}");
        assert_eq!(server.asked_of(SET)[0].body, json!(SecretValue::of(value)));
    }
}

#[test]
fn a_terminal_does_not_show_the_value_and_gives_only_one_line() {
    for (typed, requests) in [("s3cret\n", 1), ("s3cret\ns3cret\n", 0)] {
        let (server, terminal) = (server(), openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap());
        grantpt(&terminal).and_then(|()| unlockpt(&terminal)).unwrap();
        let name = ptsname(&terminal, Vec::new()).unwrap();
        let end = OpenOptions::new().read(true).write(true).open(name.to_str().unwrap()).unwrap();
        let mut command = server.drover(&["secrets", "set", "--no-block", "/shop/db"]);
        command.stdin(end.try_clone().unwrap()).stdout(Stdio::null()).stderr(end);
        let mut child = command.spawn().unwrap();
        drop(command);
        let (mut terminal, mut shown, mut piece) = (File::from(terminal), Vec::new(), [0; 4096]);
        while let Ok(length @ 1..) = terminal.read(&mut piece) {
            shown.extend_from_slice(&piece[..length]);
            if shown == b"Value of /shop/db: " {
                terminal.write_all(typed.as_bytes()).unwrap();
            }
        }
        let shown = String::from_utf8(shown).unwrap();
        assert!(child.wait().unwrap().success() == (requests == 1) && !shown.contains("s3cret"), "{shown}");
        assert_eq!(server.asked_of(SET).len(), requests);
        assert!(tcgetattr(&terminal).unwrap().local_modes.contains(LocalModes::ECHO));
    }
}

#[test]
fn a_rollback_names_the_previous_version_and_the_way_back() {
    let server = Server::start();
    let secret =
        |name, version| json!({"name": name, "version": version, "changedAt": V1, "apps": [], "jobs": [], "readable": true});
    let listed = json!({"apiVersion": "drover/v1", "secrets": [secret("/new", 1), secret("/shop/db", 3)]});
    server.on("GET /drover/v1/secrets", [ok(listed)]);
    server.on(SET, [ok(json!({"apiVersion": "drover/v1", "secret": secret("/shop/db", 4), "change": "changed"}))]);
    let rollback = |name| finish(server.drover(&["secrets", "rollback", name, "--no-block"]));
    assert!(rollback("/shop/db").out.contains("`drover secrets rollback /shop/db` returns to the value of version 3"));
    assert_eq!(server.asked_of(SET)[0].body, json!({"version": 2}));
    rollback("/new").expect(4, &["no previous value"]);
}

#[test]
fn the_key_is_saved_and_restored() {
    let [old, new, saved] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let (file, key) = (saved.path().join("key"), SealingKey::generate());
    let run = |verb: &str, machine: &tempfile::TempDir| {
        finish(drover(&["cluster", "snapshot", verb, file.to_str().unwrap(), "--data-dir", machine.path().to_str().unwrap()]))
    };
    run("save-key", &old).expect(4, &["this machine has none", "on a master, as root"]);
    key.store(old.path()).unwrap();
    run("save-key", &old).expect(0, &["apart from the backups"]);
    assert_eq!(std::fs::metadata(&file).unwrap().mode() & 0o777, 0o600);
    run("restore-key", &new).expect(1, &["after drover cluster snapshot restore"]);
    drover_pki::directory::init_cluster(new.path(), "n1", "n1:7071", false).unwrap();
    run("save-key", &new).expect(4, &["try: run the command again after the first secret"]);
    run("restore-key", &new).expect(0, &[key.id()]);
    assert_eq!(sealing::load(new.path()).unwrap()[0].to_text(), key.to_text());
    std::fs::write(&file, &key.to_text()[..60]).unwrap();
    run("restore-key", &new).expect(1, &["has been changed"]);
}

#[test]
fn a_backup_names_what_it_lacks() {
    let (server, machine) = (Server::start(), tempfile::tempdir().unwrap());
    drover_pki::directory::init_cluster(machine.path(), "n1", "n1:7071", false).unwrap();
    let identity = drover_pki::directory::identity(machine.path(), drover_pki::Role::Master).unwrap().unwrap();
    let snapshot = json!({"owner": {"cluster": identity.cluster}}).to_string();
    server.on("GET /drover/v1/snapshot", [Answer::stream("application/octet-stream", &[&snapshot], End::Orderly)]);
    let data_dir = machine.path().to_str().unwrap();
    finish(server.drover(&["cluster", "snapshot", "save", &format!("{data_dir}/backup"), "--data-dir", data_dir]))
        .expect(0, &["neither the history nor the data of volumes"]);
}
