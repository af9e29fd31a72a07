//! Files of apps and jobs through all three APIs.

use super::NOW;
use crate::http::drover::{apply, files, plan};
use crate::http::fuzzing::{FuzzRequest, respond};
use drover_api::secret::reveal;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::GroupId;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, ClusterVersion};
use serde_json::{Value, json};
use std::collections::BTreeSet;

struct Cluster {
    state: ClusterState,
    now: Timestamp,
}

impl Cluster {
    fn new() -> Self {
        Self { state: ClusterState::at_newest_version(), now: NOW }
    }

    /// Sends a request and applies its commands. Returns the body, as an error if the request is rejected.
    fn send(&mut self, line: &str, body: &Value) -> Result<Value, String> {
        self.now = Timestamp(self.now.0 + 1000);
        let ((method, target), body) = (line.split_once(' ').unwrap(), body.to_string());
        let request = FuzzRequest { method: method.as_bytes(), target: target.as_bytes(), headers: &[], body: body.as_bytes() };
        let response = reveal(true, || respond(request, &self.state, self.now)).unwrap();
        for command in &response.commands {
            assert_eq!(self.state.apply(command).result, Ok(()), "{command:?}");
        }
        let body = String::from_utf8(response.body).unwrap();
        if response.status < 300 { Ok(serde_json::from_str(&body).unwrap_or_default()) } else { Err(body) }
    }

    fn apply(&mut self, apps: &[Value], jobs: &[Value]) -> Result<Value, String> {
        self.send("POST /drover/v1/apply", &json!({"apps": apps, "jobs": jobs, "force": true}))
    }

    fn files_for(&self, grant: &Grant, query: &[(&str, &str)]) -> Result<Value, u16> {
        let query: Vec<_> = query.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        files::show(&self.state, grant, &query).map(|shown| json!(shown.files)).map_err(|problem| problem.status.as_u16())
    }

    fn files(&self, kind: &str, name: &str) -> Value {
        self.files_for(&Grant::Admin, &[(kind, name)]).unwrap()
    }
}

fn one(text: &str) -> Value {
    json!([{"path": "a.ini", "text": text, "mode": "0644"}])
}

fn app(id: &str, files: &Value) -> Value {
    json!({"id": id, "cmd": "run", "files": files})
}

fn job(name: &str, files: &Value) -> Value {
    json!({"name": name, "command": "run", "schedule": "R/2030-01-01T02:00:00Z/P1D", "files": files})
}

#[test]
fn a_content_is_part_of_the_version() {
    let mut cluster = Cluster::new();
    let version = |cluster: &Cluster| cluster.state.apps["/a"].app.last_config_change_at;
    cluster.apply(&[app("/a", &one("old")), app("/b", &one("old"))], &[job("j", &one("old"))]).unwrap();
    let (first, before) = (version(&cluster), cluster.state.clone());
    assert_eq!(cluster.state.contents.len(), 1);
    cluster.apply(&[app("/a", &json!([{"path": "./a.ini", "base64": "b2xk"}]))], &[job("j", &one("old"))]).unwrap();
    assert!(cluster.state == before, "the same content changes nothing");

    cluster.apply(&[app("/a", &one("new"))], &[]).unwrap();
    assert!(version(&cluster) > first && cluster.files("app", "/a") == one("new"));
    assert_eq!(cluster.files_for(&Grant::Admin, &[("app", "a"), ("version", &first.to_string())]), Ok(one("old")));
    cluster.apply(&[json!({"id": "/a", "version": first.to_string()})], &[]).unwrap();
    assert_eq!(cluster.files("app", "/a"), one("old"));

    cluster.state.version = ClusterVersion(11);
    assert!(cluster.apply(&[app("/c", &one("other"))], &[]).unwrap_err().contains("version 12"));
}

#[test]
fn clients_of_marathon_and_chronos_keep_the_files() {
    let mut cluster = Cluster::new();
    let binary = json!([{"path": "a.bin", "base64": "AP8=", "mode": "0600"}]);
    cluster.send("POST /v2/apps", &app("/a", &binary)).unwrap();
    let mut shown = cluster.send("GET /v2/apps/a", &Value::Null).unwrap()["app"].take();
    assert!(!shown.to_string().contains("AP8="));
    (shown["cmd"], shown["version"]) = (json!("other"), Value::Null);
    for (line, body, expect) in [
        ("PUT /v2/apps/a?force=true", json!({"instances": 3}), binary.clone()),
        ("PUT /v2/apps/a?force=true&partialUpdate=false", shown.clone(), binary.clone()),
        ("PATCH /v2/apps?force=true", json!([{"id": "/a", "files": one("1")}]), one("1")),
        ("PUT /v2/apps/a?force=true", json!({"files": []}), json!([])),
        // An earlier version has this content.
        ("PUT /v2/apps/a?force=true", shown, binary.clone()),
    ] {
        cluster.send(line, &body).unwrap();
        assert_eq!(cluster.files("app", "/a"), expect, "{line} {body}");
    }
    let relative = cluster.send("PUT /v2/apps/a?force=true", &json!({"container": {"docker": {"image": "alpine"}}}));
    assert!(relative.unwrap_err().contains("a.bin: must be an absolute path"));

    cluster.send("POST /v1/scheduler/iso8601", &job("j", &one("1"))).unwrap();
    let mut shown = cluster.send("GET /v1/scheduler/job/j", &Value::Null).unwrap();
    shown["retries"] = json!(7);
    for (body, expect) in [
        (shown, one("1")),
        (job("j", &Value::Null), one("1")),
        (job("j", &one("2")), one("2")),
        (job("j", &json!([])), json!([])),
    ] {
        cluster.send("POST /v1/scheduler/iso8601", &body).unwrap();
        assert_eq!(cluster.files("job", "j"), expect, "{body}");
    }
}

#[test]
fn a_hash_does_not_give_access_to_the_file_of_another_app_or_job() {
    let mut cluster = Cluster::new();
    cluster.apply(&[app("/shop/web", &one("private")), app("/blog/web", &one("own"))], &[job("j", &one("private"))]).unwrap();
    let taken = cluster.send("GET /v2/apps/shop/web", &Value::Null).unwrap()["app"]["files"].take();
    let invented = json!([{"path": "a.ini", "sha256": "0".repeat(64)}]);
    for (line, request) in [
        ("POST /v2/apps", (|files| app("/blog/new", files)) as fn(&Value) -> Value),
        ("PUT /v2/apps/blog/web?force=true", |files| json!({"files": files})),
        ("POST /v1/scheduler/iso8601", |files| job("other", files)),
        ("POST /drover/v1/apply", |files| json!({"apps": [app("/blog/web", files)], "force": true})),
        ("POST /drover/v1/plan", |files| json!({"jobs": [job("other", files)]})),
    ] {
        let error = cluster.send(line, &request(&taken)).unwrap_err();
        assert!(error.contains("a file with this sha256"), "{line}: {error}");
        assert_eq!(cluster.send(line, &request(&invented)), Err(error), "the error does not show whether the content exists");
    }
    let blog = Grant::Deployer { path: GroupId::parse("/blog").unwrap(), exec: false, resource_roles: BTreeSet::new() };
    assert_eq!(cluster.files_for(&blog, &[("app", "/blog/web")]), Ok(one("own")));
    for (query, status) in [(("app", "/shop/web"), 403), (("job", "j"), 403), (("app", "/none"), 404), (("sha256", "0"), 400)] {
        assert_eq!(cluster.files_for(&blog, &[query]), Err(status), "{query:?}");
    }
}

#[test]
fn a_plan_has_the_difference_of_each_changed_content() {
    let mut cluster = Cluster::new();
    let files = |text: &str| json!([{"path": "same", "text": "same\n"}, {"path": "a.ini", "text": text}]);
    cluster.apply(&[app("/a", &files("old\n"))], &[job("j", &files("old\n"))]).unwrap();
    let request = json!({"apps": [app("/a", &files("new\n"))], "jobs": [job("j", &files("new\n"))], "force": true}).to_string();
    let planned = reveal(true, || apply::plan_on(&cluster.state, request.as_bytes(), cluster.now)).unwrap();
    let changes = plan::describe(&cluster.state, &planned).changes;
    let expect = json!([{"path": "a.ini", "bytesBefore": 4, "bytesAfter": 4, "diff": "@@ -1 +1 @@\n-old\n+new\n"}]);
    assert_eq!(changes.iter().map(|change| json!(change.files)).collect::<Vec<_>>(), [expect.clone(), expect]);
    assert_eq!(changes[0].fields.iter().map(|field| field.path.as_str()).collect::<Vec<_>>(), ["/files/a.ini"]);
}
