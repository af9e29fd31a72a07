//! The files of tasks.

use crate::support::{Answer, End, Server};
use crate::{ok, run};
use serde_json::json;

fn server() -> Server {
    let server = Server::start();
    let node = json!({
        "id": "a1", "name": "n1", "state": "up", "resources": {}, "used": {}, "tasks": 0, "systemd": 252, "bootId": "b", "seenAgoMs": null,
    });
    server.on("GET /drover/v1/nodes", [ok(json!({"apiVersion": "drover/v1", "nodes": [node]}))]);
    server
}

#[test]
fn all_pages_of_a_directory_are_listed() {
    let server = server();
    let page = |name: &str| ok(json!([{"path": format!("/x/{name}"), "mode": "-rw-r--r--", "size": 2048, "mtime": i64::MAX}]));
    let first = "GET /files/browse?path=/slaves/a1/tasks/t.1/out";
    server.on(first, [page("a&b").warning("299 - \"more\"")]);
    server.on(&format!("{first}&after=a%26b"), [page("c")]);
    let outcome = run(&server, &["files", "list", "--node", "n1", "t.1", "out"]);
    outcome.expect(0, &[]);
    let names: Vec<&str> = outcome.out.lines().filter_map(|line| line.split(' ').next_back()).collect();
    assert_eq!(names, ["NAME", "a&b", "c"]);
}

#[test]
fn a_file_is_printed_unchanged_and_an_incomplete_one_is_an_error() {
    let server = server();
    let cat = |end| {
        let file = Answer::stream("application/octet-stream", &["a\u{1b}", "b"], end);
        server.on("GET /files/download?path=/slaves/a1/tasks/t.1/f", [file]);
        run(&server, &["files", "cat", "--node", "n1", "t.1", "f"])
    };
    assert_eq!(cat(End::Orderly).expect(0, &[]).out, "a\u{1b}b");
    assert_ne!(cat(End::Broken).code, Some(0));
}
