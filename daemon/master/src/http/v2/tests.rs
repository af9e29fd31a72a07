//! Requests and responses as clients see them. The commands that a request proposes are applied to the state of a small cluster.

mod groups;

use super::context::{RequestContext, ServerInfo};
use super::request::ParsedRequest;
use super::response::error_response;
use super::route::decide;
use super::updates::Updates;
use crate::config::Limits;
use crate::http::decision::Decision;
use crate::http::dialect::Dialect;
use crate::http::routing;
use drover_api::routes::Id;
use drover_core::decide::change::{self, Edit};
use drover_core::leader::{LaunchQueue, Scheduler};
use drover_core::model::apps::app::{App, Failures};
use drover_core::model::cluster::agent::{AgentInfo, unreserved};
use drover_core::model::cluster::ownership::Ownership;
use drover_core::model::frameworks::framework::Launch;
use drover_core::model::ids::{AgentId, AppId, DeploymentId, OwnerName, TaskId};
use drover_core::model::tasks::resources::{Allocation, Pool, Ports, Scalars};
use drover_core::model::tasks::task::{Reason, TaskState, TaskStatus};
use drover_core::model::time::{Millis, Now, Timestamp};
use drover_core::state::{ClusterState, Command, OwnerChange};
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::header::HeaderMap;
use hyper::http::request::Parts;
use hyper::{Request, StatusCode};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const T0: Timestamp = Timestamp(1_704_103_200_000);

/// A cluster of one agent, and a client of it.
struct Cluster {
    state: ClusterState,
    launch_queue: LaunchQueue,
    now: Timestamp,
    deployments: u32,
    limits: Limits,
}

struct Response {
    status: u16,
    headers: BTreeMap<String, String>,
    body: Value,
}

impl Response {
    fn new(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Self {
        let text = String::from_utf8(body.to_vec()).unwrap();
        Self {
            status: status.as_u16(),
            headers: headers.iter().map(|(key, value)| (key.to_string(), value.to_str().unwrap().to_owned())).collect(),
            body: serde_json::from_str(&text).unwrap_or(Value::String(text)),
        }
    }
}

impl Cluster {
    fn new() -> Self {
        let mut state = ClusterState::at_newest_version();
        let total = Scalars { cpus_milli: 64_000, mem_bytes: 64 << 30, disk_bytes: 64 << 30, ..Scalars::default() };
        let info = AgentInfo {
            resources: unreserved(total, Ports::from_ranges([(31000, 32000)])),
            attributes: BTreeMap::from([("zone".into(), "z1".into())]),
            systemd: 257,
            version: "0.1.0".into(),
            tasks_max: drover_core::model::cluster::agent::TASKS_MAX,
            runs_checks: true,
            ..AgentInfo::new(AgentId::new("agent-1"), "n1".into())
        };
        assert_eq!(state.apply(&Command::AdmitAgent { info: Box::new(info), at: T0 }).result, Ok(()));
        Self {
            state,
            launch_queue: LaunchQueue::default(),
            now: T0,
            deployments: 0,
            limits: Limits { apps: 10, instances: 100, instances_total: 1000, ..Limits::default() },
        }
    }

    fn send(&mut self, line: &str, body: Value) -> Response {
        let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
        self.send_raw(line, "", &body)
    }

    /// `line` is the method and the target. Applies the commands that the request proposes.
    fn send_raw(&mut self, line: &str, accept: &str, body: &[u8]) -> Response {
        self.send_with(line, &[("accept", accept)], body)
    }

    fn send_with(&mut self, line: &str, headers: &[(&str, &str)], body: &[u8]) -> Response {
        let (method, target) = line.split_once(' ').expect("METHOD target");
        let request = Request::builder().method(method).uri(target);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let head: Parts = request.body(()).unwrap().into_parts().0;
        self.deployments += 1;
        self.now = self.now + Millis::from_secs(1);
        let found = match routing::find(&head.method, head.uri.path()).result {
            Ok(found) => found,
            Err(rejection) => {
                let (head, body) = rejection.into_response(Dialect::Marathon).into_parts();
                let body = body.collect().now_or_never().unwrap().unwrap().to_bytes();
                return Response::new(head.status, &head.headers, &body);
            }
        };
        let Id::Marathon(route) = found.route.id else { panic!("{line} is not for Marathon's handler") };
        let server = ServerInfo { host: "m1".into(), port: 7070, is_leader: true, leader: Some("m1:7070".into()) };
        let request = ParsedRequest::new(route, &found.parameters, &head, body);
        let updates = Updates::read(&request, Updates::current_apps(&request, &self.state));
        let context = RequestContext {
            state: &self.state,
            grant: &drover_core::model::cluster::principal::Grant::Admin,
            updates: &updates,
            launch_queue: &self.launch_queue,
            server: &server,
            now: self.now,
            new_id: DeploymentId::new(format!("d{}", self.deployments)),
            limits: self.limits,
        };
        let response = match drover_api::secret::reveal(true, || decide(&request, &context)) {
            Ok(Decision::Respond(response)) => response,
            Ok(Decision::Propose { commands, response }) => {
                assert!(!commands.is_empty());
                for command in &commands {
                    assert_eq!(self.state.apply(command).result, Ok(()), "{line}: {command:?}");
                }
                response
            }
            Err(error) => error_response(&error),
        };
        Response::new(response.status, &response.headers, &response.body)
    }

    /// Finishes all deployments, regardless of the running tasks.
    fn settle(&mut self) {
        loop {
            let Some(deployment) = self.state.deployments.values().next().cloned() else { return };
            let command = Command::AdvanceDeployment { id: deployment.id, from_step: deployment.current, at: self.now };
            assert_eq!(self.state.apply(&command).result, Ok(()));
        }
    }

    fn with(apps: &[&str]) -> Self {
        let mut cluster = Self::new();
        for app in apps {
            let response =
                cluster.send("POST /v2/apps", json!({ "id": app, "cmd": "sleep 600", "cpus": 0.1, "mem": 32, "instances": 2 }));
            assert_eq!(response.status, 201, "{}", response.body);
            cluster.settle();
        }
        cluster
    }

    /// Starts an instance, as the leader and the agent would.
    fn run(&mut self, app: &str, unique: &str, port: u16) -> String {
        let app = self.state.apps[app].app.clone();
        let task = TaskId::of_app(&app.id, unique);
        let ports = if app.ports.is_empty() { vec![] } else { vec![port] };
        let spec = drover_core::model::apps::app_spec::task_spec(&app, &task, &ports, "n1");
        let allocation = Allocation { scalars: [(Pool::unreserved(), app.resources)].into_iter().collect(), ports };
        let agent = AgentId::new("agent-1");
        let launch = Launch { task: task.clone(), agent: agent.clone(), allocation, spec: spec.into() };
        assert_eq!(self.state.apply(&Command::LaunchTask { launch: Box::new(launch), at: self.now }).result, Ok(()));
        self.report(&task, 1, TaskState::Running, "");
        task.to_string()
    }

    fn report(&mut self, task: &TaskId, seq: u64, state: TaskState, message: &str) {
        let status = TaskStatus {
            task: task.clone(),
            seq,
            state,
            reason: Reason::Normal,
            message: message.into(),
            at: self.now,
            exit: None,
            invocation: None,
            usage: None,
            health: Default::default(),
            update: None,
            restarts: None,
            is_provisional: false,
        };
        let command = Command::RecordStatus { agent: AgentId::new("agent-1"), status: Box::new(status), at: self.now };
        assert_eq!(self.state.apply(&command).result, Ok(()));
    }
}

fn ids(apps: &Value) -> Vec<&str> {
    apps.as_array().expect("a list").iter().map(|app| app["id"].as_str().unwrap()).collect()
}

#[test]
fn the_life_cycle_of_an_app() {
    let mut cluster = Cluster::new();
    let body = json!({ "id": "demo", "cmd": "sleep 600" });
    let response = cluster.send("POST /v2/apps", body.clone());
    assert_eq!((response.status, response.headers["location"].as_str()), (201, "/demo"));
    assert_eq!(response.headers["marathon-deployment-id"], "d1");
    assert_eq!(response.body["deployments"], json!([{ "id": "d1" }]));
    assert_eq!((&response.body["tasksRunning"], &response.body["tasks"]), (&json!(0), &json!([])));

    let response = cluster.send("POST /v2/apps?force=True", body.clone());
    assert_eq!((response.status, &response.body), (409, &json!({ "message": "An app with id [/demo] already exists." })));

    let response = cluster.send("PUT /v2/apps/demo", json!({ "instances": 3 }));
    assert_eq!(response.status, 409);
    assert_eq!(response.body["deployments"], json!([{ "id": "d1" }]));
    assert!(response.body["message"].as_str().unwrap().starts_with("App is locked by one or more deployments. Override with"));

    let response = cluster.send("PUT /v2/apps/demo?force=TRUE", json!({ "instances": 3 }));
    assert_eq!((response.status, response.body["deploymentId"].as_str()), (200, Some("d4")));
    let version = response.body["version"].as_str().unwrap().to_owned();
    let app = cluster.send("GET /v2/apps//demo/", Value::Null).body["app"].clone();
    assert_eq!((app["instances"].as_u64(), app["version"].as_str()), (Some(3), Some(version.as_str())));
    assert_eq!((&app["deployments"], &app["cmd"]), (&json!([{ "id": "d4" }]), &json!("sleep 600")));
    assert_eq!(ids(&cluster.send("GET /v2/deployments", Value::Null).body), ["d4"], "the forced one is gone");
    cluster.settle();

    let response = cluster.send("POST /v2/apps/demo/restart", Value::Null);
    assert_eq!(response.status, 200);
    cluster.settle();
    let versions = cluster.send("GET /v2/apps/demo/versions", Value::Null).body["versions"].clone();
    let versions: Vec<&str> = versions.as_array().unwrap().iter().map(|version| version.as_str().unwrap()).collect();
    assert!(versions.len() == 3 && versions.is_sorted_by(|a, b| a > b), "newest first: {versions:?}");

    let first = versions[2];
    let old = cluster.send(&format!("GET /v2/apps/demo/versions/{first}"), Value::Null);
    assert_eq!((old.status, &old.body["instances"], old.body.get("tasksRunning")), (200, &json!(1), None));
    let response = cluster.send("PUT /v2/apps/demo", json!({ "version": first }));
    assert_eq!(response.status, 200);
    cluster.settle();
    let app = cluster.send("GET /v2/apps/demo", Value::Null).body["app"].clone();
    assert_eq!(app["instances"], 1);
    assert!(app["version"].as_str().unwrap() > version.as_str(), "an old definition is a new version");

    let response = cluster.send("DELETE /v2/apps/demo", Value::Null);
    assert_eq!(response.status, 200);
    assert_eq!(cluster.send("GET /v2/apps/demo", Value::Null).status, 404);
    assert_eq!(cluster.send("POST /v2/apps", body).status, 409, "it is held until its tasks are gone");
}

#[test]
fn put_merges_by_default() {
    let mut cluster = Cluster::with(&["/a"]);
    let mut put = |target: &str, body: Value| {
        let response = cluster.send(&format!("PUT {target}"), body);
        cluster.settle();
        let app = cluster.send("GET /v2/apps/a", Value::Null).body["app"].clone();
        (response.status, app)
    };
    let (status, app) = put("/v2/apps/a", json!({ "env": { "A": "1", "B": "2" }, "labels": null }));
    assert_eq!((status, &app["env"], &app["mem"]), (200, &json!({ "A": "1", "B": "2" }), &json!(32)));
    let (_, app) = put("/v2/apps/a?partialUpdate=true", json!({ "env": { "C": "3" } }));
    assert_eq!(app["env"], json!({ "C": "3" }), "maps are replaced, not merged");
    let (_, app) = put("/v2/apps/a", json!({ "args": ["sleep", "1"] }));
    assert_eq!((app.get("cmd"), &app["args"], &app["instances"]), (None, &json!(["sleep", "1"]), &json!(2)));
    let (_, app) = put("/v2/apps/a?partialUpdate=false", json!({ "cmd": "x", "version": "2024-01-01T10:00:00.000Z" }));
    assert_eq!((&app["cmd"], app.get("env"), &app["mem"], &app["instances"]), (&json!("x"), None, &json!(128), &json!(1)));
    assert_eq!(app["portDefinitions"][0]["port"], 10000, "the service port is kept by position");
    assert_eq!(
        put("/v2/apps/a?partialUpdate=False", json!({ "instances": 2 })).0,
        422,
        "a complete definition needs a program"
    );
}

#[test]
fn a_put_that_changes_nothing_starts_no_deployment() {
    let mut cluster = Cluster::with(&["/a"]);
    let before = cluster.state.apps.clone();
    let definition = cluster.send("GET /v2/apps/a", Value::Null).body["app"].clone();
    let mut definition = definition.as_object().unwrap().clone();
    definition.remove("version");
    for body in [json!({}), json!({ "instances": 2 }), Value::Object(definition)] {
        let response = cluster.send("PUT /v2/apps/a", body);
        assert_eq!(response.status, 200, "{}", response.body);
        assert!(response.body["deploymentId"].is_string() && cluster.state.deployments.is_empty());
    }
    assert_eq!(cluster.state.apps, before);
}

#[test]
fn put_creates_and_patch_does_not() {
    let mut cluster = Cluster::new();
    let response = cluster.send("PUT /v2/apps/new", json!({ "cmd": "x" }));
    assert_eq!((response.status, response.headers["location"].as_str()), (201, "/new"));
    let response = cluster.send("PATCH /v2/apps/other", json!({ "cmd": "x" }));
    assert_eq!((response.status, &response.body), (404, &json!({ "message": "App '/other' does not exist" })));
    let response = cluster.send("PATCH /v2/apps", json!([{ "id": "/new", "instances": 2 }, { "id": "/other", "cmd": "x" }]));
    assert_eq!(response.status, 404);
    cluster.settle();
    let response = cluster.send("PATCH /v2/apps", json!([{ "id": "/new", "instances": 2 }]));
    assert_eq!((response.status, cluster.state.apps["/new"].app.instances), (200, 2));
    let response = cluster.send("PUT /v2/apps/a/tasks", json!({ "cmd": "x" }));
    assert_eq!(response.status, 405, "a reserved word is no id");
    let response = cluster.send("PUT /v2/apps/Bad", json!({ "cmd": "x" }));
    assert_eq!((response.status, &response.body["details"][0]["path"]), (422, &json!("/id")));
    let response = cluster.send("PUT /v2/apps/Bad", json!({ "cmd": "x", "mem": -1 }));
    assert_eq!(
        (response.status, &response.body["details"][0]["path"], &response.body["details"][1]["path"]),
        (422, &json!("/id"), &json!("/mem"))
    );
}

#[test]
fn many_apps_are_one_deployment() {
    let mut cluster = Cluster::with(&["/db"]);
    let apps = json!([{ "id": "/db", "instances": 5 }, { "id": "/web", "cmd": "x", "dependencies": ["/db"] }]);
    let response = cluster.send("PUT /v2/apps", apps.clone());
    assert_eq!(response.status, 200, "{}", response.body);
    let listed = cluster.send("GET /v2/deployments", Value::Null).body;
    assert_eq!(
        listed,
        json!([{
            "id": response.body["deploymentId"], "version": response.body["version"], "affectedApps": ["/db", "/web"], "affectedPods": [],
            "steps": [
                { "actions": [{ "action": "StartApplication", "app": "/web" }] },
                { "actions": [{ "action": "ScaleApplication", "app": "/db" }] },
                { "actions": [{ "action": "ScaleApplication", "app": "/web" }] }
            ],
            "currentActions": [{ "action": "StartApplication", "app": "/web", "readinessCheckResults": [] }],
            "currentStep": 1, "totalSteps": 3
        }])
    );
    let circle = json!([{ "id": "/db", "dependencies": ["/web"] }, { "id": "/x", "cmd": "y" }]);
    let response = cluster.send("PUT /v2/apps?force=true", circle);
    assert_eq!(response.status, 422);
    assert_eq!(
        response.body,
        json!({ "message": "Object is not valid", "details": [
            { "path": "/(0)/dependencies", "errors": ["Dependency graph has cyclic dependencies."] }] })
    );
    let response = cluster.send("POST /v2/apps", json!({ "id": "/db/x", "cmd": "y" }));
    assert_eq!((response.status, &response.body["details"][0]["path"]), (422, &json!("/id")));
}

#[test]
fn an_app_without_enough_resources_can_be_scaled_down() {
    let mut cluster = Cluster::with(&["/a"]);
    let grow = cluster.send("PUT /v2/apps/a", json!({ "instances": 90 }));
    assert_eq!(grow.status, 200);
    let shrink = cluster.send("PUT /v2/apps/a", json!({ "instances": 3 }));
    assert_eq!((shrink.status, &shrink.body["deploymentId"]), (200, &grow.body["deploymentId"]), "that is what to wait for");
    assert_eq!(shrink.headers["marathon-deployment-id"], grow.headers["marathon-deployment-id"]);
    assert_eq!(cluster.state.apps["/a"].app.instances, 3);
    assert_eq!(cluster.send("PUT /v2/apps/a", json!({ "instances": 4 })).status, 409, "more needs its turn");
    assert_eq!(cluster.send("PUT /v2/apps/a", json!({ "cmd": "y", "instances": 2 })).status, 409, "so does another program");
    assert_eq!(cluster.send("PATCH /v2/apps", json!([{ "id": "/a", "instances": 0 }])).status, 200);
}

#[test]
fn an_app_changes_only_if_the_client_has_read_its_current_version() {
    let mut cluster = Cluster::with(&["/a", "/b"]);
    let seen =
        |cluster: &mut Cluster, app: &str| cluster.send(&format!("GET /v2/apps{app}"), Value::Null).headers["etag"].clone();
    let (a, b) = (seen(&mut cluster, "/a"), seen(&mut cluster, "/b"));
    let both = format!("{a}, {b}");
    let one = json!({ "instances": 1 });
    let list = json!([{ "id": "/a", "instances": 2 }, { "id": "/b", "instances": 2 }]);
    for (line, if_match, body, status) in [
        ("PUT /v2/apps/a", b.as_str(), &one, 412),
        ("PUT /v2/apps", &a, &list, 412),
        ("PUT /v2/apps", &both, &list, 200),
        ("PUT /v2/apps/a", &a, &one, 200),
        ("PUT /v2/apps/a", &a, &one, 412),
        ("PUT /v2/apps", &both, &list, 412),
        ("PATCH /v2/apps/a", &a, &one, 412),
        ("POST /v2/apps/a/restart", &a, &Value::Null, 412),
        ("DELETE /v2/apps/a", &a, &Value::Null, 412),
        ("PUT /v2/apps/a", "*", &one, 200),
        ("PUT /v2/apps/none", "*", &json!({ "cmd": "x" }), 412),
        ("DELETE /v2/apps/b", &b, &Value::Null, 200),
    ] {
        let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
        let response = cluster.send_with(line, &[("if-match", if_match)], &body);
        assert_eq!(response.status, status, "{line} {if_match}: {}", response.body);
        assert!(status == 200 || response.body["message"].as_str().unwrap().contains("has changed"), "{}", response.body);
    }
}

#[test]
fn if_none_match_protects_existing_apps() {
    let mut cluster = Cluster::with(&["/a"]);
    for (line, id, status) in [
        ("PUT /v2/apps/a", "/a", 412),
        ("PUT /v2/apps/b", "/b", 201),
        ("PUT /v2/apps/b", "/b", 412),
        ("POST /v2/apps", "/a", 412),
        ("POST /v2/apps", "/c", 201),
    ] {
        let body = json!({ "id": id, "cmd": "mine" }).to_string().into_bytes();
        let response = cluster.send_with(line, &[("if-none-match", "*")], &body);
        assert_eq!(response.status, status, "{line} {id}: {}", response.body);
    }
}

#[test]
fn killing_with_scale_respects_if_match() {
    let mut cluster = Cluster::with(&["/a"]);
    let seen = cluster.send("GET /v2/apps/a", Value::Null).headers["etag"].clone();
    cluster.send("PUT /v2/apps/a", json!({ "instances": 3 }));
    cluster.settle();
    let task = cluster.run("/a", "1", 31000);
    let now = cluster.send("GET /v2/apps/a", Value::Null).headers["etag"].clone();
    for (if_match, status, instances) in [(&seen, 412, 3), (&now, 200, 2)] {
        let response = cluster.send_with(&format!("DELETE /v2/apps/a/tasks/{task}?scale=true"), &[("if-match", if_match)], &[]);
        assert_eq!((response.status, cluster.state.apps["/a"].app.instances), (status, instances), "{}", response.body);
    }
}

#[test]
fn unknown_members_are_in_a_warning_header() {
    let mut cluster = Cluster::new();
    let warning = |response: &Response| response.headers.get("warning").cloned().unwrap_or_default();
    let response = cluster.send("POST /v2/apps", json!({ "id": "/a", "cmd": "x", "instnaces": 3, "tasksRunning": 1 }));
    assert_eq!((response.status, &response.body["instances"], response.body.get("instnaces")), (201, &json!(1), None));
    assert_eq!(warning(&response), r#"299 - "ignored: /instnaces is unknown; did you mean 'instances'?""#);
    cluster.settle();
    for (line, body) in [
        ("PUT /v2/apps/a", json!({ "memory": 3 })),
        ("PATCH /v2/apps/a", json!({ "memory": 3 })),
        ("PUT /v2/apps", json!([{ "id": "/a", "memory": 3 }])),
    ] {
        let response = cluster.send(line, body);
        assert!(response.status == 200 && warning(&response).contains("/memory is unknown"), "{line}: {:?}", response.headers);
    }
    let many: serde_json::Map<String, Value> = (0..1000).map(|n| (format!("\u{1b}{n}\"\n"), json!(1))).collect();
    let text = warning(&cluster.send("PUT /v2/apps/a", Value::Object(many)));
    assert!(text.len() < 1000 && text.ends_with("; and 990 more\"") && text.is_ascii(), "{text}");
    assert_eq!(warning(&cluster.send("PUT /v2/apps/a", json!({ "mem": 64 }))), "");
}

#[test]
fn lists_can_be_filtered() {
    let mut cluster = Cluster::with(&["/prod/web", "/prod/db", "/test/web"]);
    cluster.send("PUT /v2/apps/prod/web", json!({ "labels": { "tier": "front" }, "cmd": "Serve it" }));
    for (target, expect) in [
        ("/v2/apps", vec!["/prod/db", "/prod/web", "/test/web"]),
        ("/v2/apps/", vec!["/prod/db", "/prod/web", "/test/web"]),
        ("/v2/apps?id=WEB", vec!["/prod/web", "/test/web"]),
        ("/v2/apps?cmd=serve", vec!["/prod/web"]),
        ("/v2/apps?label=tier%3D%3Dfront", vec!["/prod/web"]),
        ("/v2/apps?label=tier+in+(back)", vec![]),
    ] {
        let response = cluster.send(&format!("GET {target}"), Value::Null);
        assert_eq!(ids(&response.body["apps"]), expect, "{target}");
        assert!(
            response.body["apps"]
                .as_array()
                .unwrap()
                .iter()
                .all(|app| app["tasksRunning"].is_u64() && app.get("tasks").is_none())
        );
    }
    assert_eq!(cluster.send("GET /v2/apps?label=a=b", Value::Null).status, 422);
    assert_eq!(ids(&cluster.send("GET /v2/apps/prod/*", Value::Null).body["*"]), ["/prod/db", "/prod/web"]);
    assert_eq!(ids(&cluster.send("GET /v2/apps/*", Value::Null).body["*"]).len(), 3);
    assert_eq!(cluster.send("GET /v2/apps/none/*", Value::Null).status, 404);
}

#[test]
fn the_text_of_tasks_has_an_old_instance_at_the_port_of_the_same_name() {
    let mut cluster = Cluster::with(&["/a"]);
    cluster.run("/a", "1", 31000);
    let ports = json!({ "portDefinitions": [{ "port": 0, "name": "admin" }, { "port": 0, "name": "default" }] });
    assert_eq!(cluster.send("PUT /v2/apps/a?force=true", ports).status, 200);
    assert_eq!(cluster.send_raw("GET /v2/tasks", "text/plain", b"").body, json!("a\t10001\t\na\t10000\tn1:31000\t\n"));
}

#[test]
fn tasks_are_listed_and_embedded() {
    let mut cluster = Cluster::with(&["/prod/web", "/b"]);
    let one = cluster.run("/prod/web", "1", 31001);
    let two = cluster.run("/prod/web", "2", 31000);
    let response = cluster.send("GET /v2/apps/prod/web/tasks", Value::Null);
    let version = cluster.state.apps["/prod/web"].app.version.to_string();
    assert_eq!(
        response.body["tasks"][0],
        json!({
            "id": "prod_web.1", "appId": "/prod/web", "host": "n1", "slaveId": "agent-1", "state": "TASK_RUNNING", "ports": [31001],
            "servicePorts": [10000], "ipAddresses": [], "stagedAt": "2024-01-01T10:00:02.000Z", "startedAt": "2024-01-01T10:00:02.000Z",
            "version": version, "healthCheckResults": [], "localVolumes": [], "zone": "z1"
        })
    );
    let text = cluster.send_raw("GET /v2/tasks", "text/plain", b"");
    assert_eq!(text.body, json!("b\t10001\t\nprod_web\t10000\tn1:31000\tn1:31001\t\n"));
    assert!(text.headers["content-type"].starts_with("text/plain"));
    let both = cluster.send_raw("GET /v2/tasks", "text/plain, application/json", b"");
    assert_eq!(ids(&both.body["tasks"]), [one.as_str(), two.as_str()]);
    assert_eq!(ids(&cluster.send("GET /v2/tasks?status=staging", Value::Null).body["tasks"]), Vec::<&str>::new());
    assert_eq!(ids(&cluster.send("GET /v2/tasks?status[]=running", Value::Null).body["tasks"]).len(), 2);
    assert_eq!(ids(&cluster.send("GET /v2/apps/prod/*/tasks", Value::Null).body["tasks"]).len(), 2);

    let app = cluster.send("GET /v2/apps?embed=apps.tasks&id=prod", Value::Null).body["apps"][0].clone();
    assert_eq!(
        (ids(&app["tasks"]), &app["tasksRunning"], &app["tasksStaged"]),
        (vec![one.as_str(), two.as_str()], &json!(2), &json!(0))
    );
    let stats = cluster.send("GET /v2/apps/prod/web?embed=app.taskStats", Value::Null).body["app"]["taskStats"].clone();
    assert_eq!(stats["totalSummary"]["stats"]["counts"], json!({ "staged": 0, "running": 2, "healthy": 0, "unhealthy": 0 }));
    assert_eq!(stats.get("withOutdatedConfig"), None);

    cluster.report(&TaskId::new(one.as_str()), 2, TaskState::Failed, "exited with status 1");
    let app = cluster.send("GET /v2/apps/prod/web", Value::Null).body["app"].clone();
    assert_eq!(
        (&app["lastTaskFailure"]["state"], &app["lastTaskFailure"]["taskId"]),
        (&json!("TASK_FAILED"), &json!("prod_web.1"))
    );
    assert_eq!(app["lastTaskFailure"]["message"], "exited with status 1");
}

#[test]
fn tasks_are_killed_with_and_without_scaling() {
    let mut cluster = Cluster::with(&["/a", "/b"]);
    let (a1, a2, b1) = (cluster.run("/a", "1", 31000), cluster.run("/a", "2", 31001), cluster.run("/b", "1", 31002));
    let killed = |cluster: &Cluster| -> Vec<String> {
        cluster.state.tasks.values().filter(|task| task.kill.is_some()).map(|task| task.id.to_string()).collect()
    };
    let response = cluster.send(&format!("DELETE /v2/apps/a/tasks/{a1}"), Value::Null);
    assert_eq!((response.status, &response.body["task"]["id"]), (200, &json!(a1)));
    assert_eq!(killed(&cluster), std::slice::from_ref(&a1));
    assert_eq!(cluster.state.apps["/a"].app.instances, 2, "it is to be replaced");
    let again = cluster.send(&format!("DELETE /v2/apps/a/tasks/{a1}"), Value::Null);
    assert_eq!((again.status, &again.body["task"]["state"]), (200, &json!("TASK_KILLING")));

    for (line, status, message) in [
        (format!("DELETE /v2/apps/b/tasks/{a2}"), 404, format!("Task '{a2}' does not exist")),
        ("DELETE /v2/apps/a/tasks/a.9".to_owned(), 404, "Task 'a.9' does not exist".to_owned()),
        ("DELETE /v2/apps/x/tasks".to_owned(), 404, "App '/x' does not exist".to_owned()),
        (
            "DELETE /v2/apps/a/tasks?scale=true&wipe=true".to_owned(),
            400,
            "You cannot use scale and wipe at the same time.".to_owned(),
        ),
    ] {
        let response = cluster.send(&line, Value::Null);
        assert_eq!((response.status, &response.body["message"]), (status, &json!(message)), "{line}");
    }
    assert_eq!(cluster.send("DELETE /v2/apps/a/tasks?host=other", Value::Null).body, json!({ "tasks": [] }));

    let response = cluster.send("POST /v2/tasks/delete?scale=true", json!({ "ids": [a1, a2, b1, "gone.1"] }));
    assert!(response.status == 200 && response.body["deploymentId"].is_string(), "{}", response.body);
    assert_eq!(cluster.state.apps["/a"].app.instances, 1, "tasks that are being killed already do not count");
    assert_eq!(cluster.state.apps["/b"].app.instances, 1);
    let kill_first: Vec<String> =
        cluster.state.deployments.values().flat_map(|d| &d.kill_first).map(ToString::to_string).collect();
    assert_eq!(kill_first, [a2.as_str(), b1.as_str()]);
    assert_eq!(killed(&cluster), [a1], "the deployment does the killing");

    let response = cluster.send("POST /v2/tasks/delete", json!({ "ids": [b1] }));
    assert_eq!((response.status, ids(&response.body["tasks"])), (200, vec![b1.as_str()]));
    for (body, status) in [
        (json!({ "ids": ["nonsense"] }), 400),
        (json!({ "ids": [1] }), 422),
        (json!({}), 422),
        (json!([]), 422),
        (Value::Null, 400),
    ] {
        assert_eq!(cluster.send("POST /v2/tasks/delete", body.clone()).status, status, "{body}");
    }
}

#[test]
fn killing_a_task_twice_with_scale_removes_one_instance() {
    let mut cluster = Cluster::with(&["/a"]);
    cluster.send("PUT /v2/apps/a", json!({ "instances": 5 }));
    cluster.settle();
    let tasks: Vec<String> = (0..5).map(|n| cluster.run("/a", &n.to_string(), 31000 + n)).collect();
    let [a, b, c, ..] = &tasks[..] else { panic!("there are five") };
    let mut check = |line: &str, named: &[&String], instances: u32, chosen: &[&String]| {
        let response = cluster.send(line, json!({ "ids": named }));
        assert_eq!(
            (response.status, cluster.state.apps["/a"].app.instances),
            (200, instances),
            "{line} {named:?}: {}",
            response.body
        );
        let kill_first = cluster.state.deployments.values().flat_map(|deployment| &deployment.kill_first);
        assert!(kill_first.map(TaskId::as_str).eq(chosen.iter().copied()), "{line} {named:?}: {:?}", cluster.state.deployments);
    };
    check("POST /v2/tasks/delete?scale=true", &[a, a, b], 3, &[a, b]);
    // They have not been killed yet.
    check("POST /v2/tasks/delete?scale=true&force=true", &[a, b], 3, &[a, b]);
    check(&format!("DELETE /v2/apps/a/tasks/{a}?scale=true&force=true"), &[], 3, &[a, b]);
    check("POST /v2/tasks/delete?scale=true&force=true", &[b, c], 2, &[a, b, c]);
    check("POST /v2/tasks/delete", &[c, c], 2, &[a, b, c]);
}

#[test]
fn deployments_are_reverted_or_stopped() {
    let mut cluster = Cluster::with(&["/a"]);
    let change = cluster.send("PUT /v2/apps/a", json!({ "instances": 9 })).body["deploymentId"].as_str().unwrap().to_owned();
    assert_eq!(cluster.send(&format!("GET /v2/deployments/{change}"), Value::Null).body["id"], json!(change));
    let response = cluster.send(&format!("DELETE /v2/deployments/{change}"), Value::Null);
    assert_eq!(response.status, 200);
    let back = response.body["deploymentId"].as_str().unwrap().to_owned();
    assert_eq!(ids(&cluster.send("GET /v2/deployments", Value::Null).body), [back.as_str()]);
    assert_eq!(cluster.state.apps["/a"].app.instances, 2);
    let response = cluster.send(&format!("DELETE /v2/deployments/{back}?force=true"), Value::Null);
    assert_eq!((response.status, &response.body), (202, &json!("")));
    assert!(cluster.state.deployments.is_empty());
    let response = cluster.send(&format!("DELETE /v2/deployments/{back}"), Value::Null);
    assert_eq!(
        (response.status, &response.body),
        (404, &json!({ "message": format!("DeploymentPlan {back} does not exist") }))
    );
}

#[test]
fn a_restored_app_gets_its_owner_back() {
    let owner_of = |cluster: &Cluster, app: &str| {
        let record = cluster.state.apps.get(app)?;
        Some(record.ownership.as_ref().map(|ownership| ownership.owner.to_string()))
    };
    // Files of an owner rename an app. Whether the new one belongs to the owner, too, and the owner of the restored one.
    for (claimed, restored) in [(true, Some("site".to_owned())), (false, None)] {
        let mut cluster = Cluster::with(&["/web-old", "/other"]);
        let ownership = Ownership { owner: OwnerName::parse("site").unwrap(), declares_scale: false };
        let to_site = OwnerChange { from: None, to: ownership.clone() };
        let apps = BTreeMap::from([(AppId::parse("/web-old").unwrap(), to_site)]);
        let taken = Command::SetOwners { apps, jobs: BTreeMap::new(), at: cluster.now };
        assert_eq!(cluster.state.apply(&taken).result, Ok(()));
        let web = App { id: AppId::parse("/web").unwrap(), ..cluster.state.apps["/web-old"].app.clone() };
        let edits = [(AppId::parse("/web-old").unwrap(), Edit::Remove), (web.id.clone(), Edit::Put(Box::new(web)))];
        cluster.now = cluster.now + Millis::from_secs(1);
        let request = change::Request {
            edits: edits.into(),
            force: false,
            kill_first: BTreeSet::new(),
            deployment: DeploymentId::new("rename"),
            now: cluster.now,
        };
        let mut plan = change::plan(&cluster.state, request).unwrap();
        plan.changes.iter_mut().filter(|_| claimed).for_each(|change| change.ownership = Some(ownership.clone()));
        assert_eq!(cluster.state.apply(&plan.command()).result, Ok(()));
        assert_eq!(owner_of(&cluster, "/web-old"), None);
        assert_eq!(cluster.send("DELETE /v2/deployments/rename", Value::Null).status, 200);
        assert_eq!((owner_of(&cluster, "/web"), owner_of(&cluster, "/web-old")), (None, Some(restored)));
        assert_eq!(owner_of(&cluster, "/other"), Some(None));
    }
}

#[test]
fn instances_that_a_rollback_keeps_are_shown_as_current() {
    let mut cluster = Cluster::with(&["/a"]);
    cluster.run("/a", "1", 31001);
    let versions = |cluster: &mut Cluster| {
        let app = cluster.send("GET /v2/apps/a?embed=app.taskStats", Value::Null).body["app"].clone();
        let stats = &app["taskStats"];
        let shown = (stats.get("withLatestConfig").is_some(), stats.get("withOutdatedConfig").is_some());
        let since = app["versionInfo"]["lastConfigChangeAt"].as_str().unwrap();
        assert_eq!(shown.0, app["tasks"][0]["version"].as_str().unwrap() >= since, "{app}");
        shown
    };
    assert_eq!(versions(&mut cluster), (true, false));
    for (line, body, undo, status) in [
        ("PUT /v2/apps/a", json!({ "cmd": "exec other" }), "", 200),
        ("POST /v2/apps/a/restart", Value::Null, "", 200),
        // The definition is the same, so there is nothing else to stop.
        ("POST /v2/apps/a/restart", Value::Null, "?force=true", 202),
    ] {
        let deployment = cluster.send(line, body).body["deploymentId"].as_str().unwrap().to_owned();
        assert_eq!(versions(&mut cluster), (false, true), "{line}");
        assert_eq!(cluster.send(&format!("DELETE /v2/deployments/{deployment}{undo}"), Value::Null).status, status);
        assert!(!cluster.state.deployments.contains_key(deployment.as_str()));
        assert_eq!(versions(&mut cluster), (true, false), "{line}, taken back");
        cluster.settle();
    }
}

#[test]
fn queued_launches_are_in_the_queue() {
    let mut cluster = Cluster::with(&["/a", "/b"]);
    // The second node has more of everything, but no port.
    let mut info = cluster.state.agents["agent-1"].info.as_ref().clone();
    (info.id, info.host) = (AgentId::new("agent-2"), "n2".into());
    info.resources = unreserved(Scalars { cpus_milli: 256_000, mem_bytes: 256 << 30, ..Scalars::default() }, Ports::default());
    assert_eq!(cluster.state.apply(&Command::AdmitAgent { info: Box::new(info), at: T0 }).result, Ok(()));
    let large = cluster.state.apps.get_mut("/a").unwrap();
    (large.app.instances, large.app.resources.cpus_milli, large.app.resources.mem_bytes) = (2, 100_000, 100 << 30);
    let failing = cluster.state.apps.get_mut("/b").unwrap();
    (failing.app.instances, failing.app.backoff.initial) = (2, Millis(3500));
    failing.failures = Failures { count: 1, last_at: cluster.now };
    for id in ["/a", "/b"] {
        let tasks: Vec<TaskId> = cluster.state.tasks_of_app(&AppId::parse(id).unwrap()).map(|task| task.id.clone()).collect();
        tasks.iter().for_each(|task| _ = cluster.state.tasks.remove(task));
    }
    cluster.state.deployments.clear();
    cluster.state.rebuild_indexes();
    let now = Now { time: cluster.now, monotonic: Duration::ZERO };
    let mut scheduler = Scheduler::new(Millis::from_secs(15), Millis::from_secs(1), now);
    cluster.launch_queue = scheduler.decide(&cluster.state, &|_| None, now, &mut || unreachable!("nothing fits")).queue;

    let response = cluster.send("GET /v2/queue", Value::Null);
    let queue = &response.body["queue"];
    assert_eq!((&queue[0]["count"], &queue[0]["delay"]), (&json!(2), &json!({ "timeLeftSeconds": 0, "overdue": true })));
    assert_eq!((&queue[0]["since"], &queue[0]["app"]["id"]), (&json!(now.time.to_string()), &json!("/a")));
    assert_eq!(queue[1]["delay"], json!({ "timeLeftSeconds": 3, "overdue": false }));
    let summary = &queue[0]["processedOffersSummary"];
    assert_eq!((&summary["processedOffersCount"], &summary["unusedOffersCount"]), (&json!(2), &json!(2)));
    let rows: Vec<(&str, u64, u64)> = summary["rejectSummaryLastOffers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|row| (row["reason"].as_str().unwrap(), row["declined"].as_u64().unwrap(), row["processed"].as_u64().unwrap()))
        .collect();
    assert_eq!(
        rows,
        [
            ("UnfulfilledRole", 0, 2),
            ("UnfulfilledConstraint", 0, 2),
            ("NoCorrespondingReservationFound", 0, 2),
            ("AgentMaintenance", 0, 2),
            ("InsufficientCpus", 1, 2),
            ("InsufficientMemory", 0, 1),
            ("InsufficientDisk", 0, 1),
            ("InsufficientGpus", 0, 1),
            ("InsufficientPorts", 1, 1),
            ("DeclinedScarceResources", 0, 0)
        ]
    );
    assert_eq!(queue[0].get("role"), None, "a client fails on it");
    assert_eq!(queue[0].get("lastUnusedOffers"), None);
    let response = cluster.send("GET /v2/queue?embed=lastUnusedOffers", Value::Null);
    assert_eq!(response.body["queue"][0]["lastUnusedOffers"][0]["reason"], json!(["InsufficientCpus", "InsufficientMemory"]));

    assert_eq!(cluster.send("DELETE /v2/queue//b/delay", Value::Null).status, 204);
    let response = cluster.send("DELETE /v2/queue/c/delay", Value::Null);
    assert_eq!((response.status, &response.body), (404, &json!({ "message": "Application /c not found in tasks queue." })));
}

#[test]
fn a_group_is_deleted_only_if_the_client_has_read_its_current_version() {
    let mut cluster = Cluster::with(&["/p/web", "/p/db/main", "/pp"]);
    let seen = cluster.send("GET /v2/groups/p", Value::Null).body["version"].as_str().unwrap().to_owned();
    for root in ["", "/.", "/p/..", "/p/./db/../.."] {
        let rejected = cluster.send(&format!("DELETE /v2/groups{root}?force=true"), Value::Null);
        assert_eq!((rejected.status, cluster.state.apps.len()), (405, 3), "{root:?} contains all apps");
    }
    assert_eq!(cluster.send("DELETE /v2/groups/none", Value::Null).status, 404);
    assert_eq!(cluster.send("PUT /v2/apps/p/new", json!({ "cmd": "x" })).status, 201);
    cluster.settle();
    let changed = cluster.send_with("DELETE /v2/groups/p", &[("if-match", &format!("\"{seen}\""))], &[]);
    assert_eq!((changed.status, cluster.state.apps.len()), (412, 4), "{}", changed.body);
    let now = cluster.send("GET /v2/groups/p", Value::Null).body["version"].clone();
    let gone = cluster.send_with("DELETE /v2/groups/p", &[("if-match", &now.to_string())], &[]);
    assert_eq!(gone.status, 200, "{}", gone.body);
    cluster.settle();
    assert_eq!(cluster.state.apps.keys().map(AppId::as_str).collect::<Vec<_>>(), ["/pp"]);
}

#[test]
fn groups_are_the_tree_of_app_paths() {
    let mut cluster = Cluster::with(&["/top", "/p/db/main", "/p/web"]);
    let root = cluster.send("GET /v2/groups", Value::Null).body;
    assert_eq!((ids(&root["apps"]), ids(&root["groups"])), (vec!["/top"], vec!["/p"]));
    let p = &root["groups"][0];
    assert_eq!((ids(&p["apps"]), ids(&p["groups"])), (vec!["/p/web"], vec!["/p/db"]));
    assert_eq!(ids(&p["groups"][0]["apps"]), ["/p/db/main"]);
    assert_eq!((&p["pods"], &p["dependencies"]), (&json!([]), &json!([])));
    assert_eq!(p["version"], cluster.state.apps["/p/web"].app.version.to_string());

    let some = cluster.send("GET /v2/groups/p?embed=group.apps&embed=group.apps.counts", Value::Null).body;
    assert_eq!(
        (&some["groups"], ids(&some["apps"]), &some["apps"][0]["tasksRunning"]),
        (&json!([]), vec!["/p/web"], &json!(0))
    );
    assert_eq!(ids(&cluster.send("GET /v2/groups/p/apps", Value::Null).body), ["/p/db/main", "/p/web"]);
    assert_eq!(ids(&cluster.send("GET /v2/groups/apps", Value::Null).body).len(), 3);
    let versions = cluster.send("GET /v2/groups/p/versions", Value::Null).body;
    assert_eq!(versions, json!([p["version"]]));
    let then = format!("GET /v2/groups/p/versions/{}", versions[0].as_str().unwrap());
    assert_eq!(cluster.send(&then, Value::Null).body["id"], "/p");
    for missing in ["/v2/groups/none", "/v2/groups/top", "/v2/groups/p/versions/2020-01-01T00:00:00.000Z"] {
        assert_eq!(cluster.send(&format!("GET {missing}"), Value::Null).status, 404, "{missing}");
    }
    assert_eq!(Cluster::new().send("GET /v2/groups", Value::Null).body["groups"], json!([]), "the root is always there");
    assert_eq!(cluster.send("PATCH /v2/groups/p", json!({ "apps": [] })).status, 405);
}

#[test]
fn the_number_of_apps_is_limited() {
    let mut cluster = Cluster::with(&["/a"]);
    cluster.limits.apps = 1;
    let response = cluster.send("POST /v2/apps", json!({ "id": "/b", "cmd": "x" }));
    assert_eq!(response.status, 403);
    assert!(response.body["message"].as_str().unwrap().contains("1 apps at most"));
    assert_eq!(cluster.send("PUT /v2/apps/a", json!({ "instances": 1 })).status, 200);
}

#[test]
fn the_number_of_instances_is_limited() {
    let mut cluster = Cluster::with(&["/a", "/b"]);
    cluster.limits.instances = 5;
    cluster.limits.instances_total = 7;
    let response = cluster.send("PUT /v2/apps/a?force=true", json!({ "instances": 6 }));
    assert_eq!(response.status, 422);
    assert_eq!(response.body["details"][0]["path"], "/instances");
    assert_eq!(cluster.send("PUT /v2/apps/a?force=true", json!({ "instances": 5 })).status, 200);
    let response = cluster.send("PUT /v2/apps/b?force=true", json!({ "instances": 3 }));
    assert_eq!(response.status, 403);
    assert!(response.body["message"].as_str().unwrap().contains("7 instances of all apps together, and would have 8"));
    // An app above the limit can be scaled down.
    cluster.limits.instances = 1;
    cluster.limits.instances_total = 1;
    assert_eq!(cluster.send("PUT /v2/apps/a?force=true", json!({ "instances": 4 })).status, 200);
}

#[test]
fn the_kill_grace_period_is_limited() {
    let mut cluster = Cluster::with(&["/a"]);
    let response = cluster.send("PUT /v2/apps/a", json!({ "taskKillGracePeriodSeconds": 3601, "instances": 1000 }));
    assert_eq!(response.status, 422);
    let paths: Vec<&str> =
        response.body["details"].as_array().unwrap().iter().filter_map(|fault| fault["path"].as_str()).collect();
    assert_eq!(paths, ["/instances", "/taskKillGracePeriodSeconds"]);
    assert_eq!(cluster.send("PUT /v2/apps/a", json!({ "taskKillGracePeriodSeconds": 3600 })).status, 200);
    // An app above the limit can be changed in other ways.
    cluster.limits.kill_grace = Millis(0);
    assert_eq!(cluster.send("PUT /v2/apps/a?force=true", json!({ "instances": 1 })).status, 200);
}

#[test]
fn unknown_paths_and_methods() {
    let mut cluster = Cluster::with(&["/a", "/a-versions/versions/b", "/x/tasks/y"]);
    for (line, status) in [
        ("GET /v2", 404),
        ("GET /v2/nonsense", 404),
        ("GET /v2/artifacts", 404),
        ("GET /v2/apps/none", 404),
        ("GET /v2/apps/Bad", 404),
        ("GET /v2/apps/none/tasks", 404),
        ("GET /v2/apps/none/versions", 404),
        ("POST /v2/apps/none/restart", 404),
        ("DELETE /v2/apps/none", 404),
        ("GET /v2/apps/a/versions/yesterday", 422),
        ("GET /v2/apps/a/versions/2020-01-01T00:00:00.000Z", 404),
        ("GET /v2/apps/a-versions/versions/b", 200),
        ("DELETE /v2/apps/x/tasks/y", 200),
        ("POST /v2/apps/a", 405),
        ("GET /v2/apps/a/restart", 405),
        ("PUT /v2/deployments", 405),
        ("POST /v2/queue", 405),
        ("DELETE /v2/leader", 200),
        ("DELETE /v2/leader?backup=file:///b", 400),
        ("GET /v2/tasks/delete", 405),
        ("GET /v2/leader", 200),
        ("GET /v2/info", 200),
        ("GET /v2/plugins", 200),
    ] {
        let response = cluster.send(line, Value::Null);
        assert_eq!(response.status, status, "{line}: {}", response.body);
        assert!(status == 200 || response.body["message"].is_string(), "{line}: {}", response.body);
    }
    let response = cluster.send("DELETE /v2/info", Value::Null);
    assert_eq!((response.status, response.headers["allow"].as_str()), (405, "GET"));
    assert_eq!(cluster.send("GET /v2/plugins", Value::Null).body, json!({ "plugins": [] }));
    let info = cluster.send("GET /v2/info", Value::Null).body;
    assert_eq!((&info["name"], &info["elected"], &info["leader"]), (&json!("marathon"), &json!(true), &json!("m1:7070")));
    assert_eq!(info["marathon_config"]["mesos_leader_ui_url"], "http://m1:7070/");
    for map in ["marathon_config", "zookeeper_config", "http_config"] {
        assert!(info[map].is_object(), "{map}");
    }
}

#[tokio::test]
async fn ping_responds_in_the_requested_format() {
    for (accept, kind, body) in [
        (None, "text/plain; charset=utf-8", "pong"),
        (Some("*/*"), "text/plain; charset=utf-8", "pong"),
        (Some("text/plain, application/json"), "text/plain; charset=utf-8", "pong"),
        (Some("application/json"), "application/json", "\"pong\""),
    ] {
        let headers = accept.map(|accept| (hyper::header::ACCEPT, accept.parse().unwrap())).into_iter().collect();
        let response = super::ping(&headers);
        assert_eq!(response.headers()["content-type"], kind, "{accept:?}");
        assert_eq!(response.into_body().collect().await.unwrap().to_bytes(), body, "{accept:?}");
    }
}

#[test]
fn every_response_forbids_caching_and_names_the_leader() {
    let server = ServerInfo { host: "m1".into(), port: 7070, is_leader: true, leader: None };
    let response = super::with_marathon_headers(super::ApiResponse::empty(StatusCode::OK), &server);
    let header = |name: &str| response.headers[name].to_str().unwrap().to_owned();
    assert_eq!(header("cache-control"), "no-cache, no-store, must-revalidate");
    assert_eq!((header("pragma"), header("expires")), ("no-cache".into(), "0".into()));
    assert_eq!(header("x-marathon-leader"), "http://m1:7070");
}

/// The fields that Prometheus' `marathon_sd_configs` reads, with the request that it sends.
#[test]
fn prometheus_finds_all_targets() {
    let mut cluster = Cluster::with(&["/web"]);
    let mut info = cluster.state.agents.values().next().unwrap().info.as_ref().clone();
    info.address = Some([10, 0, 0, 7].into());
    let admit = Command::AdmitAgent { info: Box::new(info), at: cluster.now };
    assert_eq!(cluster.state.apply(&admit).result, Ok(()));
    cluster.run("/web", "1", 31000);
    let app = cluster.send("GET /v2/apps/?embed=apps.tasks", Value::Null).body["apps"][0].clone();
    let (task, port) = (&app["tasks"][0], &app["portDefinitions"][0]);
    assert_eq!((&app["id"], &app["tasksRunning"], &app["networks"][0]["mode"]), (&json!("/web"), &json!(1), &json!("host")));
    assert!(app["labels"].is_object() && app["requirePorts"].is_boolean() && port["port"].is_u64(), "{app}");
    assert_eq!((&task["host"], &task["ports"]), (&json!("10.0.0.7"), &json!([31000])));
    assert_eq!(task["ipAddresses"], json!([{"ipAddress": "10.0.0.7", "protocol": "IPv4"}]));
    assert!(task["id"].is_string());
}

#[test]
fn the_status_of_a_pod_has_its_instances_and_these_can_be_killed() {
    let mut cluster = Cluster::new();
    let endpoints = json!([{ "name": "http", "hostPort": 0 }]);
    let container = json!({ "name": "web", "exec": { "command": { "shell": "run" } }, "endpoints": endpoints });
    let mut pod = json!({ "id": "/a/pod", "scaling": { "kind": "fixed", "instances": 2 }, "containers": [container] });
    assert_eq!(cluster.send("POST /v2/pods", pod.clone()).status, 201);
    let status = |cluster: &mut Cluster| cluster.send("GET /v2/pods/a/pod::status", Value::Null).body;
    let first = cluster.run("/a/pod", "1", 31001);
    assert_eq!(status(&mut cluster)["status"], "DEGRADED");
    cluster.run("/a/pod", "2", 31002);
    cluster.settle();
    let found = status(&mut cluster);
    for (pointer, expected) in [
        ("/status", json!("STABLE")),
        ("/instances/0/id", json!("a_pod.instance-1")),
        ("/instances/0/agentHostname", json!("n1")),
        ("/instances/0/resources", json!({ "cpus": 1, "mem": 128, "disk": 0, "gpus": 0 })),
        ("/instances/0/containers/0/containerId", json!(first)),
        ("/instances/0/containers/0/status", json!("TASK_RUNNING")),
        ("/instances/1/containers/0/endpoints", json!([{ "name": "http", "allocatedHostPort": 31002 }])),
    ] {
        assert_eq!(found.pointer(pointer), Some(&expected), "{pointer} in {found}");
    }
    assert!(!found.to_string().contains("null"), "{found}");
    let reference = format!("GET {}", found["instances"][0]["specReference"].as_str().unwrap());
    assert_eq!(cluster.send(&reference, Value::Null).body, found["spec"]);

    let killed = cluster.send("DELETE /v2/pods/a/pod::instances/a_pod.instance-1", Value::Null);
    assert_eq!((killed.status, &killed.body["instanceId"]), (200, &json!("a_pod.instance-1")));
    assert_eq!(cluster.state.tasks.values().map(|task| task.kill.is_some()).collect::<Vec<_>>(), [true, false]);

    pod["containers"][0]["healthCheck"] = json!({ "tcp": { "endpoint": "http" } });
    assert_eq!(cluster.send("PUT /v2/pods/a/pod", pod).status, 200);
    cluster.run("/a/pod", "3", 31003);
    let instances = status(&mut cluster)["instances"].take();
    assert_eq!((&instances[1]["status"], &instances[1]["containers"][0]["conditions"]), (&json!("STABLE"), &json!([])));
    assert_eq!(
        (&instances[2]["status"], &instances[2]["containers"][0]["conditions"][0]["value"]),
        (&json!("DEGRADED"), &json!("false"))
    );
}

#[test]
fn no_route_is_locked_by_a_deployment_that_only_settles() {
    let app =
        |id: &str, cmd: &str, instances: u32| json!({ "id": id, "cmd": cmd, "cpus": 0.1, "mem": 32, "instances": instances });
    let pod = |line: &str| json!({ "id": "/g/pod", "containers": [{ "name": "c", "exec": { "command": { "shell": line } }, "resources": { "cpus": 0.1, "mem": 32 } }] });
    for (target, body) in [
        ("POST /v2/apps/g/a/restart", Value::Null),
        ("PUT /v2/apps/g/a", json!({ "cmd": "new" })),
        ("PUT /v2/apps/g/b", json!({ "instances": 2 })),
        ("DELETE /v2/apps/g/a?force=false", Value::Null),
        ("DELETE /v2/apps/g/a/tasks?scale=true", Value::Null),
        ("PUT /v2/apps", json!([app("/g/a", "old", 2), app("/g/b", "new", 1)])),
        ("PUT /v2/groups/g", json!({ "apps": [app("/g/a", "new", 1)] })),
        ("DELETE /v2/groups/g", Value::Null),
        ("PUT /v2/pods/g/pod", pod("new")),
        ("DELETE /v2/pods/g/pod", Value::Null),
    ] {
        let mut cluster = Cluster::new();
        assert_eq!(cluster.send("PUT /v2/apps", json!([app("/g/a", "old", 1), app("/g/b", "old", 1)])).status, 200);
        assert_eq!(cluster.send("POST /v2/pods", pod("old")).status, 201);
        for id in cluster.state.deployments.keys().cloned().collect::<Vec<_>>() {
            cluster.state.apply(&Command::AdvanceDeployment { id, from_step: 0, at: cluster.now }).result.unwrap();
        }
        cluster.run("/g/a", "1", 31_000);
        assert_eq!(cluster.send(target, body.clone()).status, 409, "{target}");
        cluster.run("/g/b", "2", 31_001);
        cluster.run("/g/pod", "3", 31_002);
        let response = cluster.send(target, body);
        assert!(response.status < 300, "{target}: {}", response.body);
    }
}
