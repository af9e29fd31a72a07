//! What a terminal is sent: nothing that comes from the cluster steers it.

use crate::support::{Answer, End, Server, drover};
use crate::{NDJSON, V1, app, file, ok};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use serde_json::json;
use std::fs::{File, OpenOptions};
use std::io::Read;
use std::process::Command;

/// Clears the screen, sets the title, ends a line early, in the second set of control characters too, and turns the direction.
const NASTY: &str = "a\x1b[2J\x1b]0;t\x07\r\u{9b}2J\u{202e}z";
const SHOWN: &str = r"a\x1b[2J\x1b]0;t\x07\r\u{9b}2J\u{202e}z";

/// Runs a command on a terminal of its own; returns all that it was sent.
fn on_a_terminal(mut command: Command) -> String {
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&terminal).unwrap();
    unlockpt(&terminal).unwrap();
    let name = ptsname(&terminal, Vec::new()).unwrap();
    let end = OpenOptions::new().read(true).write(true).open(name.to_str().unwrap()).unwrap();
    let mut child = command.stdout(end.try_clone().unwrap()).stderr(end).spawn().unwrap();
    // Once nobody holds the other end, reading fails.
    drop(command);
    let (mut sent, mut piece) = (Vec::new(), [0; 4096]);
    let mut terminal = File::from(terminal);
    while let Ok(length @ 1..) = terminal.read(&mut piece) {
        sent.extend_from_slice(&piece[..length]);
    }
    child.wait().unwrap();
    String::from_utf8(sent).unwrap().replace("\r\n", "\n")
}

#[test]
fn a_terminal_is_shown_what_would_steer_it() {
    let server = Server::start();
    let mut nasty = app("/x", 1, V1, &[("x.1", V1)]);
    for key in ["cmd", "user"] {
        nasty[key] = json!(NASTY);
    }
    nasty["labels"] = json!({ "k": NASTY });
    nasty["lastFailure"] = json!({"task": "x.0", "node": "n1", "at": V1, "message": NASTY});
    crate::show(&server, &nasty);
    server.on(crate::APPS, [crate::listed(&[nasty.clone()])]);
    server.on("GET /v2/apps", [ok(json!({"apps": [nasty]}))]);
    server.on(
        "GET /drover/v1/jobs",
        [ok(json!({"apiVersion": "drover/v1", "jobs": [{"name": "etl", "contact": NASTY, "description": NASTY}]}))],
    );
    let line = json!({"at": V1, "node": "n1", "task": "x.1", "app": "/x", "priority": 6, "pid": 7, "message": NASTY});
    server.on("GET /drover/v1/logs", [Answer::stream(NDJSON, &[&format!("{line}\n")], End::Orderly)]);
    server.on(
        "GET /drover/v1/nodes",
        [Answer::problem(500, json!({"error": NASTY, "because": NASTY, "try": NASTY, "code": "D1"}))],
    );
    for (words, times) in [
        ("apps list -o wide", 1),
        ("apps show x", 4),
        ("status /x", 5),
        ("jobs list -o wide", 2),
        ("logs /x", 1),
        ("nodes list", 3),
    ] {
        let words: Vec<&str> = words.split(' ').chain(["--color", "never"]).collect();
        let sent = on_a_terminal(server.drover(&words));
        assert_eq!(sent.matches(SHOWN).count(), times, "{words:?}: {sent:?}");
        assert!(!sent.contains(|letter: char| letter.is_control() && letter != '\n'), "{words:?}: {sent:?}");
        // A pipe gets the bytes as they are.
        let piped = server.drover(&words).output().unwrap();
        let piped = String::from_utf8([piped.stdout, piped.stderr].concat()).unwrap();
        assert_eq!(piped.matches(NASTY).count(), times, "{words:?}: {piped:?}");
    }
    // Colours are drover's own.
    let sent = on_a_terminal(server.drover(&["apps", "list", "-o", "wide"]));
    assert!(sent.contains("\x1b[32m●\x1b[0m /x") && sent.contains(SHOWN), "{sent:?}");
    // Who asks for the bytes gets them.
    assert!(on_a_terminal(server.drover(&["logs", "/x", "--raw"])).contains(NASTY));
}

#[test]
fn what_has_several_lines_cannot_pass_for_a_line_of_drovers() {
    let (_dir, path) = file("bad.toml", "id = \n");
    let sent = on_a_terminal(drover(&["apply", "-f", &path, "--color", "never"]));
    let known = ["error: ", "because: ", "try: ", "code: ", "  "];
    assert!(sent.lines().all(|line| known.iter().any(|begin| line.starts_with(begin))), "{sent}");
}
