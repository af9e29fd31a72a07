//! The requests of `dcos marathon pod` and of go-marathon, by a deployer and a viewer. The master has no agent; `pods-…` in the lab has.

use super::token;
use crate::support::{Master, Reply};
use serde_json::{Value, json};

fn pod(id: &str, command: &str) -> Value {
    let container = |name: &str| {
        json!({
            "name": name,
            "exec": { "command": { "shell": command } },
            "resources": { "cpus": 0.1, "mem": 32 },
            "environment": { "PASSWORD": "s3cret" },
            "endpoints": [{ "name": name, "hostPort": 0 }],
        })
    };
    json!({ "id": id, "containers": [container("web"), container("proxy")] })
}

async fn send(master: &Master, token: &str, line: &str, body: &Value, status: u16) -> Reply {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let reply = master.ask(line, &[token], body.as_bytes()).await;
    assert_eq!(reply.status, status, "{line}: {}", reply.text());
    reply
}

#[tokio::test]
async fn a_pod_is_created_scaled_changed_and_removed() {
    let master = Master::start_with("", "").await;
    let (shop, viewer) =
        (token(&master, "shop", "deployer", Some("/shop")).await, token(&master, "viewer", "viewer", None).await);
    let write = async |line: &str, body: Value, status| send(&master, &shop, line, &body, status).await;
    let get = async |path: &str| send(&master, &shop, &format!("GET {path}"), &Value::Null, 200).await.json();

    let created = write("POST /v2/pods", pod("/shop/pod", "one"), 201).await;
    assert_eq!(created.header("location"), Some("/shop/pod"));
    let (first, deployments) = (get("/v2/pods/shop/pod").await, get("/v2/deployments").await);
    assert_eq!((created.json(), get("/v2/pods/").await), (first.clone(), json!([first])));
    assert_eq!(created.header("marathon-deployment-id"), deployments[0]["id"].as_str());
    assert_eq!(deployments[0]["affectedPods"], json!(["/shop/pod"]));
    let status = get("/v2/pods/shop/pod::status").await;
    assert_eq!((&status["status"], &status["spec"], &status["instances"]), (&json!("DEGRADED"), &first, &json!([])));
    assert_eq!(get("/v2/pods/::status").await, json!([status]));

    // Marathon's clients see it only as a pod, and drover's as an app.
    let group = get("/v2/groups/shop").await;
    assert_eq!((&get("/v2/apps").await["apps"], &group["apps"], &group["pods"]), (&json!([]), &json!([]), &json!([first])));
    assert_eq!(get("/v2/apps?embed=apps.pods").await["apps"][0]["sidecars"][0]["name"], "proxy");
    assert!(get("/drover/v1/apps").await.to_string().contains("/shop/pod"));
    for path in ["pods", "pods/shop/pod", "pods/::status", "groups/shop", "apps/shop/pod"] {
        let text = send(&master, &viewer, &format!("GET /v2/{path}"), &Value::Null, 200).await.text();
        assert!(text.matches("\"PASSWORD\":\"(hidden)\"").count() == 2 && !text.contains("s3cret"), "{text}");
    }

    write("POST /v2/apps", json!({ "id": "/shop/app", "cmd": "run", "instances": 0 }), 201).await;
    let mut with_secret = pod("/shop/other", "one");
    with_secret["containers"][1]["environment"] = json!({ "KEY": { "secret": "missing" } });
    for (line, body, status, text) in [
        ("POST /v2/pods", pod("/shop/pod", "one"), 409, "A pod with id [/shop/pod] already exists."),
        ("PUT /v2/pods/shop/app", pod("/shop/app", "one"), 409, "An app with id [/shop/app] already exists."),
        ("PUT /v2/pods/shop/pod", pod("/shop/pod", "two"), 409, "locked"),
        ("PUT /v2/pods/shop/pod", pod("/shop/other", "two"), 400, "does not match"),
        ("POST /v2/pods", pod("/bank/pod", "one"), 403, "/bank/pod"),
        ("POST /v2/pods", with_secret, 422, "\"path\":\"/containers"),
        ("PUT /v2/apps/shop/pod?force=true", json!({ "cmd": "other" }), 422, "PUT /v2/pods/shop/pod"),
        ("GET /v2/pods/shop/app", Value::Null, 404, "Pod '/shop/app' does not exist"),
        ("GET /v2/pods/shop/pod::versions/now", Value::Null, 404, "in version now"),
        ("DELETE /v2/pods/shop/pod::instances/shop_pod.instance-1", Value::Null, 404, "does not exist"),
        ("DELETE /v2/pods/shop/pod::instances", json!([1]), 400, "list of instance ids"),
        ("DELETE /v2/pods/shop/pod::instances", json!(["shop_pod.instance-1"]), 200, "[]"),
        ("DELETE /v2/pods/shop/pod", Value::Null, 409, "locked"),
    ] {
        let reply = write(line, body, status).await.text();
        assert!(reply.contains(text), "{line}: {reply}");
    }
    assert_eq!(write("PUT /v2/pods/shop/pod", first.clone(), 200).await.json(), first, "it is the same version");

    write("PATCH /v2/apps/shop/pod?force=true", json!({ "instances": 3 }), 200).await;
    assert_eq!(get("/v2/pods/shop/pod").await["scaling"]["instances"], 3);
    let changed = write("PUT /v2/pods/shop/pod?force=true", pod("/shop/pod", "two"), 200).await.json();
    assert_eq!(changed["containers"][1]["exec"]["command"]["shell"], "two");
    let versions = get("/v2/pods/shop/pod::versions").await;
    assert_eq!((&versions[0], &versions[2]), (&changed["version"], &first["version"]));
    assert_eq!(get(&format!("/v2/pods/shop/pod::versions/{}", versions[2].as_str().unwrap())).await, first);

    let removed = write("DELETE /v2/pods/shop/pod?force=true", Value::Null, 202).await;
    assert!(removed.body.is_empty() && removed.header("marathon-deployment-id").is_some(), "{removed:?}");
    assert_eq!(get("/v2/pods").await, json!([]));
}

#[tokio::test]
async fn the_versions_of_a_group_hide_the_variables_of_a_deleted_app_from_others_and_go_with_the_group() {
    let master = Master::start_with("", "").await;
    let (shop, viewer) =
        (token(&master, "shop", "deployer", Some("/shop")).await, token(&master, "viewer", "viewer", None).await);
    let ask = async |token: &str, line: &str, status| send(&master, token, line, &Value::Null, status).await.text();
    let group = json!({ "apps": [{ "id": "app", "cmd": "run", "instances": 0, "env": { "PASSWORD": "s3cret" } }] });
    let created = send(&master, &shop, "POST /v2/groups/shop", &group, 201).await.json();
    let version = format!("GET /v2/groups/shop/versions/{}", created["version"].as_str().unwrap());

    let blog = token(&master, "blog", "deployer", Some("/blog")).await;
    assert!(ask(&blog, &version, 200).await.contains("s3cret"));
    ask(&shop, "DELETE /v2/apps/shop/app?force=true", 200).await;
    assert!(!ask(&blog, &version, 200).await.contains("s3cret"));
    assert!(ask(&shop, &version, 200).await.contains("s3cret"));
    assert!(!ask(&viewer, &version, 200).await.contains("s3cret"));

    ask(&shop, "DELETE /v2/groups/shop?force=true", 200).await;
    send(&master, &shop, "POST /v2/groups/shop", &json!({ "apps": [] }), 201).await;
    ask(&shop, &version, 404).await;
}
