//! Changes of groups.

use super::{Cluster, ids};
use serde_json::{Value, json};

fn shop() -> Value {
    json!({ "id": "shop", "groups": [
        { "id": "db", "apps": [{ "id": "main", "cmd": "db", "instances": 10, "files": [{ "path": "conf", "text": "a" }] }] },
        { "id": "/shop/front", "dependencies": ["../db"], "apps": [{ "id": "web", "cmd": "web", "instances": 3 }] },
        { "id": "empty", "dependencies": ["db"] },
    ] })
}

fn with_shop() -> Cluster {
    let mut cluster = Cluster::new();
    let created = cluster.send("POST /v2/groups", shop());
    assert_eq!((created.status, created.headers.get("location").map(String::as_str)), (201, Some("/shop")), "{}", created.body);
    cluster.settle();
    cluster
}

/// Sends a change that must be accepted, and finishes its deployment. Returns all apps with their instances.
fn change(cluster: &mut Cluster, line: &str, body: Value) -> String {
    let response = cluster.send(line, body);
    assert_eq!(response.status, 200, "{line}: {}", response.body);
    cluster.settle();
    cluster.state.apps.iter().map(|(id, record)| format!("{id}={}", record.app.instances)).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_group_is_read_back_and_sent_again_without_a_change() {
    let mut cluster = with_shop();
    let read = cluster.send("GET /v2/groups/shop", Value::Null).body;
    assert_eq!(ids(&read["groups"]), ["/shop/db", "/shop/empty", "/shop/front"]);
    assert_eq!([&read["groups"][1]["dependencies"], &read["groups"][2]["dependencies"]], [&json!(["/shop/db"]); 2]);
    for (line, body) in [("PUT /v2/groups", read.clone()), ("PUT /v2/groups/shop", shop()), ("PUT /v2/groups/shop", json!({}))]
    {
        change(&mut cluster, line, body);
        assert_eq!(cluster.send("GET /v2/groups/shop", Value::Null).body, read, "{line}");
    }
    for (line, body) in
        [("POST /v2/groups", shop()), ("POST /v2/groups/shop/db/main", json!({})), ("POST /v2/groups", json!({}))]
    {
        assert_eq!(cluster.send(line, body).status, 409, "{line}");
    }
}

#[test]
fn a_group_is_scaled_changed_and_restored() {
    let mut cluster = with_shop();
    let first = cluster.send("GET /v2/groups/shop", Value::Null).body;
    let version = first["version"].as_str().unwrap();
    assert_eq!(change(&mut cluster, "PUT /v2/groups/shop", json!({ "scaleBy": 1.1 })), "/shop/db/main=11 /shop/front/web=4");
    let only_front = json!({ "groups": [{ "id": "front" }], "apps": [{ "id": "new", "cmd": "x" }] });
    assert_eq!(change(&mut cluster, "PUT /v2/groups/shop", only_front), "/shop/front/web=4 /shop/new=1");
    let versions = cluster.send("GET /v2/groups/shop/versions", Value::Null).body;
    assert_eq!((versions.as_array().unwrap().len(), &versions[2]), (3, &first["version"]));
    assert_eq!(cluster.send(&format!("GET /v2/groups/shop/versions/{version}"), Value::Null).body, first);

    let restored = "/shop/db/main=10 /shop/front/web=3";
    assert_eq!(change(&mut cluster, "PUT /v2/groups/shop", json!({ "version": version })), restored);
    assert_eq!(ids(&cluster.send("GET /v2/groups/shop", Value::Null).body["groups"]).len(), 3);
    assert_eq!(change(&mut cluster, "PUT /v2/groups/shop/db", json!({ "scaleBy": 0 })), "/shop/db/main=0 /shop/front/web=3");
    assert_eq!(change(&mut cluster, &format!("PUT /v2/groups/shop/versions/{version}"), Value::Null), restored);
    assert_eq!(change(&mut cluster, "DELETE /v2/groups/shop", Value::Null), "");
    assert_eq!(cluster.send("GET /v2/groups/shop/empty", Value::Null).status, 404);
}

#[test]
fn a_dry_run_returns_the_steps_and_changes_nothing() {
    let mut cluster = with_shop();
    let before = cluster.state.clone();
    let step = |action: &str, app: &str| json!({ "actions": [{ "action": action, "app": app }] });
    for (line, body, steps) in [
        (
            "PUT /v2/groups/shop?dryRun=True",
            json!({ "scaleBy": 2 }),
            json!([step("ScaleApplication", "/shop/db/main"), step("ScaleApplication", "/shop/front/web")]),
        ),
        ("DELETE /v2/groups/shop/db?dryRun=1", Value::Null, json!([step("StopApplication", "/shop/db/main")])),
        ("POST /v2/groups/other?dryRun=true", json!({}), json!([])),
    ] {
        assert_eq!(cluster.send(line, body).body, json!({ "steps": steps }), "{line}");
        assert!(cluster.state == before, "{line}");
    }
}

#[test]
fn reverting_the_deletion_of_a_group_brings_its_dependencies_back() {
    let mut cluster = with_shop();
    let id = cluster.send("DELETE /v2/groups/shop", Value::Null).body["deploymentId"].as_str().unwrap().to_owned();
    assert_eq!(
        change(&mut cluster, &format!("DELETE /v2/deployments/{id}"), Value::Null),
        "/shop/db/main=10 /shop/front/web=3"
    );
    assert_eq!(cluster.send("GET /v2/groups/shop/front", Value::Null).body["dependencies"], json!(["/shop/db"]));
}

#[test]
fn all_errors_of_a_group_have_their_path() {
    let mut cluster = with_shop();
    let before = cluster.state.clone();
    let (app, old) = (json!({ "id": "a", "cmd": "x" }), "2020-01-01T00:00:00.000Z");
    for (target, body, expected) in [
        (
            "/shop",
            json!({
                "apps": [{ "id": "/other/a", "cmd": "x", "cpus": -1 }, app, app, 1], "enforceRole": true, "pods": [{ "id": "p" }],
                "groups": [{ "id": "g", "scaleBy": 2, "dependencies": ["../../.."], "apps": [{ "cmd": "x" }] }, { "id": "g" }],
            }),
            "/apps(0)/cpus /apps(0)/id /apps(2)/id /apps(3) /enforceRole /groups(0)/apps(0)/id /groups(0)/dependencies(0) \
             /groups(0)/scaleBy /groups(1)/id /pods(0)",
        ),
        ("/shop", json!({ "id": "/other" }), "/id"),
        ("/shop", json!({ "scaleBy": 2, "apps": [] }), "/scaleBy"),
        ("/shop", json!({ "scaleBy": -1 }), "/scaleBy"),
        ("/shop", json!({ "scaleBy": 11 }), "/scaleBy(/shop/db/main)/instances"),
        ("/shop", json!({ "version": old, "apps": [] }), "/version"),
        ("/shop/db", json!({ "dependencies": ["/shop/front"] }), "/dependencies"),
        ("/shop", json!({ "apps": [{ "id": "empty", "cmd": "x" }] }), "/apps(0)/id"),
        ("", json!({ "groups": [] }), "/id"),
    ] {
        let response = cluster.send(&format!("PUT /v2/groups{target}"), body.clone());
        let paths = response.body["details"].as_array().into_iter().flatten().filter_map(|detail| detail["path"].as_str());
        assert_eq!((response.status, paths.collect::<Vec<_>>().join(" ").as_str()), (422, expected), "{body}");
    }
    for (target, body) in [("/none", json!({ "scaleBy": 2 })), ("/shop", json!({ "version": old }))] {
        assert_eq!(cluster.send(&format!("PUT /v2/groups{target}"), body).status, 404, "{target}");
    }
    assert!(cluster.state == before);
}

#[test]
fn reverting_the_deployment_of_an_app_keeps_a_group_that_was_written_later() {
    let mut cluster = Cluster::new();
    let id = cluster.send("PUT /v2/apps/g/a", json!({ "cmd": "x" })).body["deploymentId"].as_str().unwrap().to_owned();
    assert_eq!(cluster.send("PUT /v2/groups/g", json!({})).status, 200);
    assert_eq!(change(&mut cluster, &format!("DELETE /v2/deployments/{id}"), Value::Null), "");
    assert_eq!(cluster.send("GET /v2/groups/g", Value::Null).status, 200);
}

#[test]
fn a_group_leaves_its_pods_as_they_are() {
    let mut cluster = with_shop();
    let pod = json!({ "id": "/shop/pod", "containers": [{ "name": "a", "exec": { "command": { "shell": "x" } } }] });
    assert_eq!(cluster.send("POST /v2/pods", pod).status, 201);
    cluster.settle();
    let mut read = cluster.send("GET /v2/groups/shop", Value::Null).body;
    assert_eq!((ids(&read["apps"]), ids(&read["pods"])), (vec![], vec!["/shop/pod"]));
    assert_eq!(cluster.send("PUT /v2/groups/shop", read.clone()).headers.get("warning"), None);
    read["pods"][0]["scaling"]["instances"] = json!(5);
    assert!(cluster.send("PUT /v2/groups/shop", read).headers["warning"].contains("/pods(0) is not changed"));
    let scaled = change(&mut cluster, "PUT /v2/groups/shop", json!({ "scaleBy": 0 }));
    assert_eq!(scaled, "/shop/db/main=0 /shop/front/web=0 /shop/pod=1");
}
