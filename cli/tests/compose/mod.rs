//! Compose files in `apply`, `plan`, `validate` and `convert`.

use crate::support::{Answer, Server, drover, finish};
use crate::{V1, file, ok, run};
use serde_json::json;

const APPLY: &str = "POST /drover/v1/apply";
const PLAN: &str = "POST /drover/v1/plan";

const PROJECT: &str = "name: shop\nservices: {web: {image: shop, secrets: [key], tty: true}}\nsecrets: {key: {file: key}}";

fn server() -> Server {
    let server = Server::start();
    server.on(PLAN, [ok(json!({"apiVersion": "drover/v1", "changes": []}))]);
    server.on(APPLY, [ok(json!({"apiVersion": "drover/v1", "apps": [], "jobs": []}))]);
    server
}

#[test]
fn a_project_is_its_owner_and_its_secrets_are_sent_with_its_apps() {
    let (server, (dir, path)) = (server(), file("compose.yaml", PROJECT));
    std::fs::write(dir.path().join("key"), "s3cret").unwrap();
    server.on(PLAN, [ok(json!({"apiVersion": "drover/v1", "changes": [], "secrets": ["/shop/key"]}))]);
    server.on(APPLY, [ok(json!({"apiVersion": "drover/v1", "apps": [], "jobs": [], "secrets": ["/shop/key"]}))]);
    let plan = run(&server, &["plan", "-f", &path]);
    assert_eq!(plan.expect(1, &["services.web.tty: has no effect"]).out, "set secret /shop/key\n");
    assert_eq!(server.asked_of(PLAN)[0].body["owner"], "shop");

    run(&server, &["apply", "--no-block", "-f", &path]).expect(0, &["set secret /shop/key"]);
    assert_eq!(server.asked_of(PLAN).len(), 2, "one for each command");
    assert_eq!(server.asked_of(APPLY)[0].body["secrets"], json!({"/shop/key": {"base64": "czNjcmV0"}}));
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
    assert!(server.asked_of(APPLY).is_empty());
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
fn without_a_file_the_project_is_found_unless_an_owner_is_named() {
    let (dir, _) = file("compose.yaml", "name: shop\nservices: {web: {image: shop, working_dir: app}}");
    for (words, part) in
        [(&["validate"][..], "workdir \"app\": must have"), (&["apply", "--owner", "shop"], "--file <FILE|DIR>")]
    {
        let mut command = drover(words);
        command.current_dir(dir.path());
        finish(command).expect(2, &[part]);
    }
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
    // The volume of an app that is deleted is orphaned.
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

#[test]
fn an_app_that_stops_first_is_only_changed_when_its_node_has_the_image() {
    const PULL: &str = "POST /drover/v1/nodes/a1/images/pull";
    let image = "docker.io/library/db:2";
    let pulled = |error: Option<&str>| ok(json!({"apiVersion": "drover/v1", "id": "o", "done": true, "error": error}));
    let forbidden = Answer::problem(403, json!({"error": "this takes the role admin"}));
    let files = [
        file("compose.yaml", "name: shop\nservices: {db: {image: 'db:2'}}"),
        file("db.json", r#"{"id": "/db", "image": "db:2", "volumes": [{"name": "data", "path": "/d"}]}"#),
    ];
    // The image that the node has, `forcePullImage`, the response to a pull, and what follows.
    for (present, force, response, pulls, code, text) in [
        ("db:1", false, pulled(Some("manifest unknown")), 1, 1, "n1: manifest unknown"),
        ("db:1", false, pulled(None), 1, 0, "n1: pulling docker.io/library/db:2"),
        (image, false, pulled(Some("no registry")), 0, 0, ""),
        (image, true, pulled(Some("no registry")), 1, 1, "nothing was changed"),
        ("db:1", false, forbidden, 1, 0, "warning: n1 was not asked for"),
    ] {
        for (_, path) in &files {
            let server = server();
            let node = json!({
                "id": "a1", "name": "n1", "state": "up", "resources": {}, "used": {}, "tasks": 1, "systemd": 252, "bootId": "b",
                "seenAgoMs": null,
            });
            let stored = json!({"digest": "sha256:5d", "references": [present], "sizeBytes": 1, "lastUsed": V1, "inUse": true});
            let pull = json!({"image": image, "nodes": ["a1"], "force": force});
            server.on(PLAN, [ok(json!({"apiVersion": "drover/v1", "changes": [], "pulls": [pull]}))]);
            server.on("GET /drover/v1/nodes", [ok(json!({"apiVersion": "drover/v1", "nodes": [node]}))]);
            server.on("GET /drover/v1/nodes/a1/images", [ok(json!({"apiVersion": "drover/v1", "images": [stored]}))]);
            server.on(PULL, [response.clone()]);
            run(&server, &["apply", "--no-block", "-f", path]).expect(code, &[text]);
            assert_eq!((server.asked_of(PULL).len(), server.asked_of(APPLY).is_empty()), (pulls, code != 0));
        }
    }
}

#[test]
fn the_values_of_variables_are_not_printed() {
    let (server, (_dir, path)) = (server(), file("compose.yaml", "name: shop\nservices: {db: {image: db}}"));
    let app = |value: &str| {
        let (env, parameters) = (json!({"PASSWORD": value}), json!([{"key": "env", "value": format!("A={value}")}]));
        json!({"env": env, "sidecars": [{"name": "a", "env": env}], "container": {"docker": {"parameters": parameters}}})
    };
    let mut after = app("s3cret-2");
    after["init"] = after["sidecars"].clone();
    let change = json!({"name": "/shop/db", "before": app("s3cret-1"), "after": after});
    server.on(APPLY, [ok(json!({"apiVersion": "drover/v1", "apps": [change], "jobs": []}))]);
    let outcome = run(&server, &["apply", "--no-block", "-f", &path]);
    outcome.expect(0, &[" env.PASSWORD (hidden)→(hidden)", "sidecars.0.env.PASSWORD (hidden)", r#""name":"a""#]);
    assert!(!format!("{outcome:?}").contains("s3cret"), "{outcome:?}");
}

fn volumes(all: &[(&str, &str)]) -> Answer {
    let volume = |(app, name): &(&str, &str)| {
        json!({
            "id": "1", "reference": format!("{app}:{name}:0"), "app": app, "name": name, "instance": 0, "node": "n1", "nodeId": "1",
            "directory": "1", "state": "unused", "createdAt": V1,
        })
    };
    let (volumes, count) = (Vec::from_iter(all.iter().map(volume)), all.len());
    ok(json!({"apiVersion": "drover/v1", "volumes": volumes, "total": count, "matched": count, "states": {}}))
}

#[test]
fn the_data_of_a_path_is_never_in_two_places() {
    let (_dir, path) = file("compose.yaml", "name: shop\nservices: {db: {image: db, volumes: ['/opt/shop/db:/d']}}");
    let (option, own) = ("--paths-as-volumes", ("/shop/db", "path.opt.shop.db"));
    // The volumes and the app with that path that the cluster has, and whether the project's app has run.
    for (option, stored, user, has_run, code, text) in [
        ("-y", &[][..], "", false, 0, "writable_volumes.\"/shop\" = [\"/opt/shop/db\"]"),
        (option, &[], "", false, 0, "becomes the volume path.opt.shop.db"),
        (option, &[], "/shop/db", false, 0, ""),
        (option, &[], "/shop/db", true, 2, "| drover volumes import /shop/db:path.opt.shop.db"),
        (option, &[own], "/shop/db", true, 0, ""),
        (option, &[], "/blog/db", false, 2, "/blog/db has /opt/shop/db too"),
        (option, &[("/blog/db", "path.opt.shop")], "", false, 2, "/blog/db:path.opt.shop:0 has /opt/shop/db too"),
        (option, &[("/blog/db", "path.opt.shop.db2")], "", false, 0, ""),
        (option, &[("/shop/db", "path.opt.shop.db.data")], "", false, 2, "would lack the data of"),
        ("-y", &[own], "", false, 2, "add --paths-as-volumes;"),
    ] {
        let server = server();
        let nodes = if has_run { json!({"/shop/db": ["n1"]}) } else { json!({}) };
        let app = json!({"id": user, "container": {"volumes": [{"hostPath": "/opt/shop/db"}]}});
        server.on(PLAN, [ok(json!({"apiVersion": "drover/v1", "changes": [], "dataOnNodes": nodes}))]);
        server.on("GET /drover/v1/volumes", [volumes(stored)]);
        server.on("GET /v2/apps", [ok(json!({"apps": Vec::from_iter((!user.is_empty()).then_some(&app))}))]);
        server.on("GET /v2/apps/shop/db", [ok(json!({ "app": app }))]);
        run(&server, &["apply", "--no-block", "-f", &path, option]).expect(code, &[text]);
        assert_eq!(server.asked_of(APPLY).is_empty(), code == 2);
    }
}

#[test]
fn a_missing_path_is_mounted_as_it_was() {
    let (_dir, path) = file("compose.yaml", "name: shop\nservices: {db: {image: db, volumes: ['./a.db:/a']}}");
    let entry = |more: &str| {
        serde_json::from_str::<serde_json::Value>(&format!(r#"{{"name": "dir.a-db", "path": "/a"{more}}}"#)).unwrap()
    };
    let (as_file, as_directory) = (r#", "subPath": "a.db""#, r#", "nocopy": true"#);
    for (before, only, expect) in
        [(Some(as_file), "", as_file), (Some(""), "a.db", ""), (None, "a.db", as_file), (None, "other", as_directory)]
    {
        let server = server();
        let deleted = Answer::problem(404, json!({"error": "there is no such app"}));
        server.on("GET /drover/v1/volumes", [volumes(&[("/shop/db", "dir.a-db")])]);
        server.on("GET /v2/apps/shop/db", [before.map_or(deleted, |more| ok(json!({"app": {"volumes": [entry(more)]}})))]);
        server.on("GET /drover/v1/volumes/1/only-file", [ok(json!({"apiVersion": "drover/v1", "name": only}))]);
        run(&server, &["apply", "--no-block", "-f", &path]).expect(0, &[]);
        assert_eq!(server.asked_of(APPLY)[0].body["apps"][0]["volumes"], json!([entry(expect)]), "{before:?} {only}");
    }
}

#[test]
fn a_router_without_a_port_gets_the_only_one_of_the_image() {
    let project = "name: site\nservices: {web: {image: grafana, labels: ['traefik.http.routers.a.rule=Host(`a.org`)']}}";
    let (_dir, path) = file("compose.yaml", project);
    for (ports, code, text) in
        [(json!([3000]), 0, "pulling"), (json!([80, 443]), 2, "[80, 443]"), (json!(null), 2, "no node could")]
    {
        let server = server();
        let node = json!({
            "id": "a1", "name": "n1", "state": "up", "resources": {}, "used": {}, "tasks": 1, "systemd": 252, "bootId": "b",
            "seenAgoMs": null,
        });
        let references = ["docker.io/library/grafana:latest"];
        let image =
            json!({"digest": "5d", "references": references, "sizeBytes": 1, "lastUsed": V1, "inUse": true, "ports": ports});
        server.on("GET /drover/v1/nodes", [ok(json!({"apiVersion": "drover/v1", "nodes": [node]}))]);
        server.on(
            "GET /drover/v1/tasks",
            [ok(json!({"apiVersion": "drover/v1", "tasks": [], "total": 0, "matched": 0, "states": {}}))],
        );
        server.on(
            "GET /drover/v1/nodes/a1/images",
            [json!([]), json!([image])].map(|all| ok(json!({"apiVersion": "drover/v1", "images": all}))),
        );
        server.on("POST /drover/v1/nodes/a1/images/pull", [ok(json!({"apiVersion": "drover/v1", "id": "o", "done": true}))]);
        run(&server, &["apply", "--no-block", "-f", &path]).expect(code, &[text]);
        let sent = server.asked_of(APPLY).first().map(|apply| apply.body["apps"][0]["routes"][0]["port"].clone());
        assert_eq!(sent, (code == 0).then(|| json!(3000)));
    }
}

#[test]
fn every_conversion_is_valid_and_defines_the_same_apps() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let in_lab = root.join("tests/vm/projects").read_dir().unwrap().map(|entry| entry.unwrap().path());
    for source in in_lab.chain(["examples/compose", "tests/compose/forms", "tests/compose/layers"].map(|path| root.join(path)))
    {
        let (copy, server) = (tempfile::tempdir().unwrap(), server());
        server.on("GET /drover/v1/volumes", [volumes(&[])]);
        assert!(std::process::Command::new("cp").arg("-R").arg(source.join(".")).arg(copy.path()).status().unwrap().success());
        let client = |words: &[&str]| {
            let mut command = server.drover(words);
            command.current_dir(copy.path()).env("IMAGE", "busybox").env("DB_PASSWORD", "s3cret");
            finish(command).expect(0, &[]).out.clone()
        };
        for (name, format) in [("out.toml", "table"), ("out.json", "json")] {
            std::fs::write(copy.path().join(name), client(&["convert", "compose", "-p", "shop", "-o", format])).unwrap();
            client(&["validate", "-f", name]);
            client(&["plan", "-f", name]);
        }
        let plans = server.asked_of(PLAN);
        assert_eq!(plans[0].body["apps"], plans[1].body["apps"], "{}", source.display());
    }
}
