//! Compose files in `apply`, `plan`, `validate` and `convert`.

use crate::support::{Server, drover, finish};
use crate::{V1, file, ok, run};
use serde_json::json;

const APPLY: &str = "POST /drover/v1/apply";
const PLAN: &str = "POST /drover/v1/plan";
const SET: &str = "PUT /drover/v1/secrets/shop/key";

const PROJECT: &str = "name: shop\nservices: {web: {image: shop, secrets: [key], tty: true}}\nsecrets: {key: {file: key}}";

fn server() -> Server {
    let server = Server::start();
    let secret = json!({"name": "/shop/key", "version": 1, "changedAt": V1, "apps": [], "jobs": [], "readable": true});
    server.on(SET, [ok(json!({"apiVersion": "drover/v1", "secret": secret, "change": "created"}))]);
    server.on("GET /drover/v1/secrets", [ok(json!({"apiVersion": "drover/v1", "secrets": []}))]);
    server.on(PLAN, [ok(json!({"apiVersion": "drover/v1", "changes": []}))]);
    server.on(APPLY, [ok(json!({"apiVersion": "drover/v1", "apps": [], "jobs": []}))]);
    server
}

#[test]
fn a_project_is_its_owner_and_only_apply_sets_its_secrets() {
    let (server, (dir, path)) = (server(), file("compose.yaml", PROJECT));
    std::fs::write(dir.path().join("key"), "s3cret").unwrap();
    run(&server, &["plan", "-f", &path]).expect(0, &["services.web.tty: has no effect", "apply sets the secret /shop/key"]);
    assert!(server.asked_of(SET).is_empty());
    assert_eq!(server.asked_of(PLAN)[0].body["owner"], "shop");

    run(&server, &["apply", "--no-block", "-f", &path]).expect(0, &["set secret /shop/key"]);
    assert_eq!(server.asked_of(SET)[0].body["base64"], "czNjcmV0");
    let sent = &server.asked_of(APPLY)[0].body;
    assert_eq!((&sent["owner"], &sent["apps"][0]["files"][0]["secret"]), (&json!("shop"), &json!("/shop/key")));

    // The next apply of the project alone would delete the other app.
    let (_other_dir, other) = file("other.json", r#"{"id": "/other", "cmd": "run"}"#);
    run(&server, &["apply", "--no-block", "-f", &path, "-f", &other]).expect(0, &[]);
    assert!(server.asked_of(APPLY)[1].body["owner"].is_null());
}

#[test]
fn a_refusal_changes_nothing_and_comes_with_the_other_errors() {
    let (dir, path) = file("compose.yaml", &PROJECT.replace("{web:", "{db: {image: db, pid: host}, bad: {image: 'A B'}, web:"));
    std::fs::write(dir.path().join("key"), "s3cret").unwrap();
    let server = server();
    run(&server, &["apply", "-f", &path]).expect(2, &["compose.yaml: services.db.pid: is not supported"]);
    assert!(server.asked_of(SET).is_empty() && server.asked_of(APPLY).is_empty());
    for command in ["validate", "convert compose"] {
        let words: Vec<&str> = command.split(' ').chain(["-f", &path]).collect();
        let outcome = finish(drover(&words));
        assert_eq!(outcome.expect(2, &["services.db.pid", "app /shop/bad: image"]).out, "");
    }
}

#[test]
fn a_compose_file_is_only_read_if_it_is_named() {
    let (dir, path) = file("compose.yaml", "name: shop\nservices: {web: {image: shop}}");
    std::fs::write(dir.path().join("compose.override.yaml"), "services: {web: {image: other}}").unwrap();
    finish(drover(&["validate", "-f", dir.path().to_str().unwrap()])).expect(0, &["only read if -f names it", "0 apps"]);
    let named = finish(drover(&["convert", "compose", &path]));
    assert!(named.expect(0, &["compose.override.yaml is not read"]).out.contains("image = \"shop\""));
    let mut command = drover(&["convert", "compose"]);
    command.current_dir(dir.path());
    assert!(finish(command).expect(0, &[]).out.contains("image = \"other\""));
}

#[test]
fn a_project_does_not_remove_what_other_files_of_its_owner_define() {
    let (_dir, path) = file("compose.yaml", "name: shop\nservices: {web: {image: shop}}");
    for (web, removed, owner, code) in [
        ("update", "/shop/old", "", 0),
        ("update", "/blog/web", "", 2),
        ("create", "/shop/old", "", 2),
        ("create", "/blog/web", "--owner=shop", 0),
    ] {
        let server = server();
        let change = |name, change| json!({"kind": "app", "name": name, "change": change, "fields": [], "effect": []});
        server.on(
            PLAN,
            [ok(json!({"apiVersion": "drover/v1", "changes": [change("/shop/web", web), change(removed, "remove")]}))],
        );
        let words: Vec<&str> =
            ["apply", "--no-block", "-f", &path, owner].into_iter().filter(|word| !word.is_empty()).collect();
        run(&server, &words).expect(code, &[]);
        assert_eq!(server.asked_of(APPLY).is_empty(), code == 2);
    }
}

#[test]
fn a_renamed_service_does_not_start_without_its_data() {
    let (_dir, path) =
        file("compose.yaml", "name: shop\nservices: {new: {image: db, volumes: ['data:/d']}}\nvolumes: {data: }");
    // The volume of an app that is stopped or deleted is orphaned.
    for is_orphaned in [false, true] {
        let server = server();
        let volume = json!({
            "id": "1", "reference": "/shop/old:data:0", "app": "/shop/old", "name": "data", "instance": 0, "isOrphaned": is_orphaned,
            "node": "n1", "nodeId": "1", "directory": "1", "state": "unused", "createdAt": V1,
        });
        server.on(
            "GET /drover/v1/volumes",
            [ok(json!({"apiVersion": "drover/v1", "volumes": [volume], "total": 1, "matched": 1, "states": {}}))],
        );
        run(&server, &["apply", "--no-block", "-f", &path]).expect(2, &["/shop/new:data would be empty"]);
    }
}
