//! Requests and responses as clients see them. The commands that a request proposes are applied to the state.

use super::*;
use drover_core::model::jobs::job::RunState;
use drover_core::model::time::Millis;
use serde_json::{Value, json};

/// 2024-05-01T12:00:00Z.
const NOW: Timestamp = Timestamp(1_714_564_800_000);

fn route_of(head: &Parts) -> (Chronos, Match) {
    let found = crate::http::routing::find(&head.method, head.uri.path()).result.unwrap();
    let drover_api::routes::Id::Chronos(route) = found.route.id else { panic!("{} is not for Chronos' handler", head.uri) };
    (route, found)
}

struct Cluster {
    state: ClusterState,
    now: Timestamp,
    grant: Grant,
}

impl Cluster {
    fn new() -> Self {
        Self { state: ClusterState::at_newest_version(), now: NOW, grant: Grant::Admin }
    }

    fn with(jobs: &[Value]) -> Self {
        let mut cluster = Self::new();
        for job in jobs {
            let path = if job.get("parents").is_some() { "/v1/scheduler/dependency" } else { "/v1/scheduler/iso8601" };
            assert_eq!(cluster.send("POST", path, Some(job)).0, 204);
        }
        cluster
    }

    /// Sends a request and applies what it proposes. Returns the status, and the body or else the warnings.
    fn send(&mut self, method: &str, target: &str, body: Option<&Value>) -> (u16, String) {
        self.send_if(method, target, body, None)
    }

    fn send_if(&mut self, method: &str, target: &str, body: Option<&Value>, if_match: Option<&str>) -> (u16, String) {
        let request = hyper::Request::builder().method(method).uri(target);
        let request = if_match.into_iter().fold(request, |request, versions| request.header("if-match", versions));
        let head = request.body(()).unwrap().into_parts().0;
        let body = body.map(|body| body.to_string()).unwrap_or_default();
        let (route, found) = route_of(&head);
        let request = ParsedRequest::new(route, &found, &head, body.as_bytes(), self.now);
        let server = ServerInfo { leader: Some("n1:7070".into()), jobs_max: 5, grant: &self.grant, durations: &|_| Vec::new() };
        let response = match decide(&request, &self.state, &server, self.now) {
            Err(error) => error_response(&error),
            Ok(Decision::Respond(response)) => response,
            Ok(Decision::Propose { commands, .. }) if check_all(&self.grant, &commands, &self.state).is_err() => {
                return (403, String::new());
            }
            Ok(Decision::Propose { commands, response }) => {
                for command in commands {
                    assert_eq!(self.state.apply(&command).result, Ok(()));
                }
                response
            }
        };
        let warnings = response.headers.get_all("warning").iter().map(|warning| warning.to_str().unwrap());
        let warnings = warnings.collect::<Vec<_>>().join("\n");
        let body = String::from_utf8(response.body).unwrap();
        (response.status.as_u16(), if body.is_empty() { warnings } else { body })
    }

    fn get(&mut self, target: &str) -> Value {
        let (status, body) = self.send("GET", target, None);
        assert_eq!(status, 200, "{target}: {body}");
        serde_json::from_str(&body).unwrap_or_else(|_| panic!("{target}: {body}"))
    }
}

fn tick(name: &str) -> Value {
    json!({"name": name, "command": "true", "schedule": "R0/2014-01-01T00:00:00Z/PT60M"})
}

fn after(name: &str, parents: &[&str]) -> Value {
    json!({"name": name, "command": "true", "parents": parents})
}

#[test]
fn an_update_keeps_what_a_client_of_chronos_does_not_know() {
    let mut cluster = Cluster::new();
    let file = json!({
        "name": "a", "cmd": "true", "schedule": "@daily", "group": "shop", "taskKillGracePeriodSeconds": "1min",
        "constraints": [["hostname", "UNIQUE"]],
    });
    let job = api::read_applied(&[file], NOW).0.remove(0).job;
    let put = job_change::plan_put(&cluster.state, job.clone(), DefinitionRules::chronos(5), NOW).unwrap();
    assert_eq!(cluster.state.apply(&put).result, Ok(()));
    let shown = cluster.get("/v1/scheduler/job/a");
    let again = api::read_applied(std::slice::from_ref(&shown), NOW).0.remove(0).job;
    assert_eq!((again.options, again.kill_grace, again.constraints), (job.options, job.kill_grace, job.constraints));
    for (members, status) in [
        (json!({"retries": 7}), 204),
        (json!({"group": "/Team A", "taskKillGracePeriodSeconds": 3601}), 204),
        (json!({"constraints": [["rack", "UNIQUE", ""]]}), 400),
    ] {
        let mut update = json!({"name": "a", "command": "true", "schedule": "@daily", "constraints": shown["constraints"]});
        update.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
        assert_eq!(cluster.send("POST", "/v1/scheduler/iso8601", Some(&update)).0, status, "{members}");
        let after = cluster.get("/v1/scheduler/job/a");
        assert_eq!(json!([after["group"], after["taskKillGracePeriodSeconds"]]), json!(["/shop", 60.0]), "{members}");
        assert_eq!(after["constraints"], json!([["hostname", "UNIQUE", ""]]));
    }
}

#[test]
fn a_new_job_is_visible_immediately_under_both_prefixes() {
    for (verb, prefix) in [("POST", "/v1/scheduler"), ("PUT", "/v1/scheduler"), ("POST", "/scheduler"), ("PUT", "/scheduler")] {
        let mut cluster = Cluster::new();
        assert_eq!(cluster.send(verb, &format!("{prefix}/iso8601"), Some(&tick("a"))), (204, String::new()));
        assert_eq!(cluster.send(verb, &format!("{prefix}/dependency"), Some(&after("b", &["a"]))), (204, String::new()));
        let listed = cluster.get(&format!("{prefix}/jobs"));
        assert_eq!((&listed[0]["name"], &listed[1]["parents"]), (&json!("a"), &json!(["a"])));
        assert_eq!(listed[0].get("async").is_some(), prefix == "/scheduler");
        assert_eq!(cluster.get(&format!("{prefix}/job/a")), listed[0]);
    }
}

#[test]
fn rejected_requests() {
    for (existing, method, target, body, status, part) in [
        (vec![], "GET", "/v1/scheduler/job/nobody", None, 400, "job 'nobody' does not exist"),
        (vec![], "PUT", "/v1/scheduler/job/no%20body", None, 400, "job 'no body' does not exist"),
        (vec![], "DELETE", "/v1/scheduler/job/nobody", None, 400, "job 'nobody' does not exist"),
        (vec![], "GET", "/v1/scheduler/job/stat/nobody", None, 400, "job 'nobody' does not exist"),
        (vec![], "DELETE", "/v1/scheduler/task/kill/nobody", None, 400, "job 'nobody' does not exist"),
        (vec![], "POST", "/v1/scheduler/iso8601", Some(tick("with space")), 400, "/name: must consist"),
        (vec![], "POST", "/v1/scheduler/iso8601", Some(after("a", &["b"])), 400, "/parents: makes this a dependent job"),
        (vec![tick("a")], "POST", "/v1/scheduler/dependency", Some(after("a", &["x"])), 400, "/parents: unknown parents: x"),
        (
            vec![tick("a")],
            "POST",
            "/v1/scheduler/dependency?unknownParents=refuse",
            Some(after("b", &["a", "x", "y"])),
            400,
            "/parents: unknown parents: x, y",
        ),
        (
            vec![],
            "POST",
            "/v1/scheduler/iso8601?pastStart=skip",
            Some(tick("a")),
            400,
            "pastStart must be run or wait, not 'skip'",
        ),
        (vec![tick("a")], "PUT", "/v1/scheduler/job/a?arguments=%22x", None, 400, "a quote is open"),
        (
            vec![after("a", &["b"])],
            "POST",
            "/v1/scheduler/dependency",
            Some(after("b", &["a"])),
            400,
            "wait for itself: b after a after b",
        ),
        (vec![tick("a"), after("b", &["a"])], "DELETE", "/v1/scheduler/job/a", None, 409, "?children=inherit"),
        (
            vec![tick("a"), after("b", &["a"])],
            "DELETE",
            "/v1/scheduler/job/a?children=detach",
            None,
            409,
            "depend on 'a' alone: b",
        ),
        (vec![tick("a")], "DELETE", "/v1/scheduler/job/a?children=eat", None, 400, "not 'eat'"),
        (
            vec!["1", "2", "3", "4", "5"].into_iter().map(tick).collect(),
            "POST",
            "/v1/scheduler/iso8601",
            Some(tick("6")),
            403,
            "the most",
        ),
        (vec![], "GET", "/v1/scheduler/jobs/search?limit=x", None, 400, "limit must be a number"),
    ] {
        let mut cluster = Cluster::with(&existing);
        let (actual, body) = cluster.send(method, target, body.as_ref());
        let body: Value = serde_json::from_str(&body).unwrap();
        assert_eq!(actual, status, "{method} {target}: {body}");
        assert!(body["message"].as_str().unwrap().contains(part), "{method} {target}: {body}");
        assert_eq!(body["status"], StatusCode::from_u16(status).unwrap().canonical_reason().unwrap());
    }
}

#[test]
fn deleting_rewires_children() {
    let mut cluster = Cluster::with(&[tick("a"), after("b", &["a"]), after("c", &["b"])]);
    assert_eq!(cluster.send("DELETE", "/v1/scheduler/job/b", None).0, 204);
    assert_eq!(cluster.get("/v1/scheduler/job/c")["parents"], json!(["a"]));
    assert_eq!(cluster.send("DELETE", "/v1/scheduler/job/a?children=inherit", None).0, 204);
    let orphan = cluster.get("/v1/scheduler/job/c");
    assert_eq!((orphan.get("parents"), &orphan["schedule"]), (None, &json!("R0/2014-01-01T00:00:00.000Z/PT60M")));
    assert_eq!(cluster.get("/v1/scheduler/jobs").as_array().unwrap().len(), 1);
}

#[test]
fn a_requested_run_is_queued_with_its_arguments() {
    let mut argv = tick("argv");
    argv["shell"] = json!(false);
    let mut cluster = Cluster::with(&[tick("shell"), argv]);
    assert_eq!(cluster.send("PUT", "/v1/scheduler/job/shell?arguments=--day%2021+x", None), (204, String::new()));
    assert_eq!(cluster.send("PUT", "/scheduler/job/argv?arguments=--day++21", None), (204, String::new()));
    cluster.now = cluster.now + Millis(5);
    assert_eq!(cluster.send("PUT", "/v1/scheduler/job/shell", None), (204, String::new()));
    let runs: Vec<(String, Vec<String>)> =
        cluster.state.runs.values().map(|r| (r.id.to_string(), r.arguments.clone())).collect();
    let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
    assert_eq!(
        runs,
        [
            ("argv@1714564800000".to_owned(), words(&["--day", "21"])),
            ("shell@1714564800000".to_owned(), words(&["--day", "21", "x"])),
            ("shell@1714564800005".to_owned(), words(&[])),
        ]
    );
    assert!(cluster.state.runs.values().all(|run| matches!(run.state, RunState::Queued { .. })));
    assert_eq!(cluster.get("/v1/scheduler/jobs/summary")["jobs"][1]["state"], "queued");
}

#[test]
fn jobs_that_are_accepted_with_a_warning() {
    let daily = |start: &str, zone: &str| json!({"name": "a", "command": "true", "schedule": format!("R/{start}/P1D"), "scheduleTimeZone": zone});
    for (path, job, expect) in [
        ("dependency", after("b", &["x", "y"]), vec!["parent 'x' does not exist: 'b' waits", "parent 'y' does not exist"]),
        (
            "dependency",
            json!({"name": "b", "command": "true", "parents": (0..97).map(|n| format!("p{n}")).collect::<Vec<_>>()}),
            [vec!["does not exist: 'b' waits"; 10], vec!["87 more parents do not exist"]].concat(),
        ),
        ("iso8601", daily("2024-05-01T02:30:00Z", "Europe/Berlin"), vec!["the start's 'Z' is not applied"]),
        ("iso8601", daily("2024-05-01T02:30:00", "Europe/Berlin"), vec![]),
        ("iso8601", daily("2024-05-01T02:30:00Z", ""), vec![]),
        (
            "iso8601",
            json!({"name": "a", "command": "true", "retires": 3, "successCount": 7}),
            vec!["ignored: /retires is unknown; did you mean 'retries'?"],
        ),
        (
            "dependency",
            json!({"name": "b", "command": "true", "parents": ["x"], "memory": 64}),
            vec!["ignored: /memory is unknown; did you mean 'mem'?", "parent 'x' does not exist"],
        ),
    ] {
        let (status, body) = Cluster::new().send("POST", &format!("/v1/scheduler/{path}"), Some(&job));
        let warnings: Vec<&str> = body.lines().collect();
        assert_eq!((status, warnings.len()), (204, expect.len()), "{job}: {body}");
        assert!(warnings.iter().zip(&expect).all(|(warning, part)| warning.contains(part)), "{job}: {body}");
    }
}

#[test]
fn a_job_changes_only_if_the_client_has_read_its_current_version() {
    let mut cluster = Cluster::with(&[tick("a"), tick("b")]);
    let etag = |cluster: &Cluster, job: &str| {
        let head = hyper::Request::get(format!("/v1/scheduler/job/{job}")).body(()).unwrap().into_parts().0;
        let server = ServerInfo { leader: None, jobs_max: 5, grant: &Grant::Admin, durations: &|_| Vec::new() };
        let (route, found) = route_of(&head);
        let request = ParsedRequest::new(route, &found, &head, b"", cluster.now);
        let Ok(Decision::Respond(response)) = decide(&request, &cluster.state, &server, cluster.now) else { panic!() };
        response.headers["etag"].to_str().unwrap().to_owned()
    };
    let (a, b) = (etag(&cluster, "a"), etag(&cluster, "b"));
    assert_ne!(a, b);
    let change = json!({"name": "a", "command": "false", "schedule": "R0/2014-01-01T00:00:00Z/PT60M"});
    let either = format!("{b}, {a}");
    for (method, target, body, if_match, status) in [
        ("POST", "/iso8601", Some(&change), b.as_str(), 412),
        ("POST", "/iso8601", Some(&change), &either, 204),
        ("POST", "/iso8601", Some(&change), &a, 412),
        ("PUT", "/job/a", None, &a, 412),
        ("PUT", "/job/success/a", None, &a, 412),
        ("DELETE", "/task/kill/a", None, &a, 412),
        ("DELETE", "/job/a", None, &a, 412),
        ("PUT", "/job/a", None, "*", 204),
        ("POST", "/iso8601", Some(&tick("new")), "*", 412),
        ("DELETE", "/job/b", None, &b, 204),
    ] {
        let (actual, body) = cluster.send_if(method, &format!("/v1/scheduler{target}"), body, Some(if_match));
        assert_eq!(actual, status, "{method} {target} {if_match}: {body}");
        assert!(actual == 204 || body.contains("has changed"), "{body}");
    }
}

#[test]
fn a_job_with_a_start_in_the_past_runs_immediately_by_default() {
    let job = |schedule: &str| json!({"name": "a", "command": "true", "schedule": schedule});
    for (query, schedule, next) in [
        ("", "R/2024-01-01T02:30:00Z/P1D", "2024-05-01T02:30:00.000Z"),
        ("?pastStart=run", "R/2024-01-01T02:30:00Z/P1D", "2024-05-01T02:30:00.000Z"),
        ("?pastStart=wait", "R/2024-01-01T02:30:00Z/P1D", "2024-05-02T02:30:00.000Z"),
        ("?pastStart=wait", "R//PT1H", "2024-05-01T12:00:00.000Z"),
        ("", "30 2 * * *", "2024-05-02T02:30:00.000Z"),
        ("", "OnCalendar=02:30", "2024-05-02T02:30:00.000Z"),
    ] {
        let mut cluster = Cluster::new();
        assert_eq!(cluster.send("POST", &format!("/v1/scheduler/iso8601{query}"), Some(&job(schedule))).0, 204);
        let record = &cluster.state.jobs["a"].record;
        assert_eq!(record.next.map(|next| next.to_string()).as_deref(), Some(next), "{schedule} {query}");
        // A new definition continues from the current slot, or waits, too.
        let changed = schedule.replace("2:30", "3:30").replace("30 2", "30 3");
        assert_eq!(cluster.send("POST", &format!("/v1/scheduler/iso8601{query}"), Some(&job(&changed))).0, 204);
        let again = cluster.state.jobs["a"].record.next.unwrap();
        assert!(again >= NOW, "{changed} {query}: {again}");
    }
}

#[test]
fn requests_of_chronos_python_to_an_idle_cluster() {
    let mut cluster = Cluster::with(&[tick("myjob"), tick("other")]);
    assert_eq!(
        cluster.send("GET", "/v1/scheduler/graph/csv", None),
        (200, "node,myjob,fresh,idle\nnode,other,fresh,idle\n".into())
    );
    for which in ["99thPercentile", "98thPercentile", "95thPercentile", "75thPercentile", "median", "mean"] {
        let lines = cluster.get(&format!("/v1/scheduler/stats/{which}"));
        assert!(lines.as_array().unwrap().contains(&json!({"jobNameLabel": "myjob", "time": 0.0})), "{lines}");
    }
    assert_eq!(cluster.get("/v1/scheduler/stats/nothing"), json!([]));
    assert_eq!(cluster.get("/v1/scheduler/job/stat/myjob")["taskStatHistory"], json!([]));
    assert_eq!(cluster.get("/v1/scheduler/jobs/search?name=MYJ&command=")[0]["name"], "myjob");
    assert_eq!(cluster.send("DELETE", "/v1/scheduler/task/kill/myjob", None), (204, String::new()));
    assert_eq!(cluster.get("/v1/scheduler/leader"), json!({"leader": "n1:7070"}));
    let marked = |done| (200, format!("marked job {done} as successful: {}", done == "myjob"));
    assert_eq!(cluster.send("PUT", "/v1/scheduler/job/success/myjob", None), marked("myjob"));
    assert_eq!(cluster.send("PUT", "/v1/scheduler/job/success/nobody", None), marked("nobody"));
    assert_eq!(cluster.get("/v1/scheduler/job/myjob")["successCount"], 1);
}

/// A cluster with the job `old` as cluster version 1 stored it: arguments are in the command line.
fn with_old_job(edit: impl FnOnce(&mut Job)) -> Cluster {
    let mut cluster = Cluster::new();
    let definition = json!({"name": "old", "command": "echo", "arguments": ["$HOME", "| wc"], "schedule": "R1//PT1H"});
    let mut job = api::read_job(&definition, Kind::Scheduled, NOW).unwrap();
    job.program = drover_core::model::tasks::task::Program::Shell("echo $HOME | wc".into());
    edit(&mut job);
    let command = job_change::plan_put(&cluster.state, job, DefinitionRules::chronos(5), NOW).unwrap();
    assert_eq!(cluster.state.apply(&command).result, Ok(()));
    cluster
}

fn stored(cluster: &Cluster) -> Job {
    Job { changed_at: NOW, ..cluster.state.jobs["old"].job.clone() }
}

#[test]
fn enabling_and_disabling_change_only_the_flag() {
    let edits: [fn(&mut Job); 3] = [
        |_| {},
        |job| _ = job.properties.insert("WatchdogSec".into(), "30".into()),
        // Responses have whole seconds.
        |job| job.run_time_max = Some(Millis(1500)),
    ];
    for edit in edits {
        for (prefix, query) in [("/scheduler", ""), ("/v1/scheduler", ""), ("/v1/scheduler", "?only=disabled")] {
            let mut cluster = with_old_job(edit);
            let before = stored(&cluster);
            for disabled in [true, true, false] {
                let mut definition = cluster.get(&format!("{prefix}/job/old"));
                definition["disabled"] = disabled.into();
                if !query.is_empty() {
                    // A slot has fired since the client read the job.
                    definition["schedule"] = "R2/2024-05-01T11:00:00.000Z/PT1H".into();
                }
                assert_eq!(cluster.send("POST", &format!("{prefix}/iso8601{query}"), Some(&definition)), (204, String::new()));
                assert_eq!(stored(&cluster), Job { disabled, ..before.clone() });
            }
        }
    }
}

#[test]
fn only_the_flag_of_an_existing_job_can_be_changed() {
    let mut cluster = with_old_job(|_| {});
    let path = "/v1/scheduler/iso8601?only=disabled";
    for body in [json!({"name": "new", "disabled": true}), json!({"name": "old"}), json!([])] {
        assert_eq!(cluster.send("POST", path, Some(&body)).0, 400, "{body}");
    }
    let body = json!({"name": "old", "disabled": true});
    assert_eq!(cluster.send_if("POST", path, Some(&body), Some("\"other\"")).0, 412);
    assert!(!stored(&cluster).disabled);
    assert_eq!(cluster.send("POST", path, Some(&body)).0, 204);
    assert!(stored(&cluster).disabled);
}

#[test]
fn an_old_job_keeps_its_command_line_until_its_command_is_changed() {
    let mut cluster = with_old_job(|_| {});
    let (before, mut definition) = (stored(&cluster), cluster.get("/v1/scheduler/job/old"));
    definition["retries"] = 7.into();
    assert_eq!(cluster.send("PUT", "/v1/scheduler/iso8601", Some(&definition)).0, 204);
    assert_eq!(stored(&cluster), Job { retries: 7, ..before });
    definition["arguments"] = json!(["$USER"]);
    assert_eq!(cluster.send("PUT", "/v1/scheduler/iso8601", Some(&definition)).0, 204);
    assert!(
        matches!(stored(&cluster).program, drover_core::model::tasks::task::Program::Argv(words) if words.ends_with(&["$USER".into()]))
    );
}

#[test]
fn a_deployer_only_reports_and_kills_the_attempts_of_its_jobs() {
    use drover_core::model::ids::GroupId;
    use drover_core::model::jobs::job::Callback;
    let job = |name: &str, counts: bool| json!({"name": name, "command": "true", "schedule": "R0//PT1H", "async": true, "dataProcessingJobType": counts});
    let mut cluster = Cluster::with(&[job("own", true), job("idle", false), job("other", true)]);
    let shop = GroupId::parse("/shop").unwrap();
    let run_of =
        |cluster: &Cluster, name: &str| cluster.state.runs.values().find(|run| run.job.as_str() == name).unwrap().clone();
    for name in ["own", "idle", "other"] {
        cluster.state.jobs.get_mut(name).unwrap().job.options.group = (name != "other").then(|| shop.clone());
        assert_eq!(cluster.send("PUT", &format!("/scheduler/job/{name}"), None).0, 204);
        let mut run = run_of(&cluster, name);
        run.state = RunState::AttemptEnded { state: drover_core::model::tasks::task::TaskState::Finished, at: NOW };
        run.callback = Some(Callback::Awaited);
        cluster.state.runs.insert(run.id.clone(), run);
    }
    cluster.grant = Grant::Deployer { path: shop, exec: false, resource_roles: Default::default() };
    let task = |job: &str| format!("task/ct:{}:0:{job}:", NOW.0);
    let (five, code) = (|| json!({"numAdditionalElementsProcessed": 5}), |code: i32| json!({"statusCode": code}));
    for (method, path, body, expect) in [
        ("POST", format!("job/own/{}/progress", task("own")), five(), 204),
        ("POST", format!("job/own/{}/progress", task("own")), five(), 204),
        ("POST", format!("job/own/{}/progress", task("own")), json!({"numAdditionalElementsProcessed": -1}), 400),
        ("POST", format!("job/own/{}/progress", task("idle")), five(), 400),
        ("POST", format!("job/idle/{}/progress", task("idle")), five(), 400),
        ("POST", format!("job/other/{}/progress", task("other")), five(), 403),
        ("PUT", task("other"), code(0), 403),
        ("PUT", task("none"), code(0), 400),
        ("PUT", task("own"), json!({}), 400),
        ("PUT", task("own"), code(3), 204),
        ("PUT", task("own"), code(3), 204),
        ("PUT", task("own"), code(0), 409),
        ("DELETE", "task/all".to_owned(), Value::Null, 204),
    ] {
        let (status, text) = cluster.send(method, &format!("/scheduler/{path}"), Some(&body));
        assert_eq!(status, expect, "{method} {path} {body}: {text}");
    }
    assert_eq!(cluster.get("/scheduler/job/stat/own")["taskStatHistory"][0]["numElementsProcessed"], 10);
    assert_eq!(run_of(&cluster, "own").callback, Some(Callback::Code(3)));
    assert_eq!(["idle", "other"].map(|name| run_of(&cluster, name).stopped.is_some()), [true, false]);
}
