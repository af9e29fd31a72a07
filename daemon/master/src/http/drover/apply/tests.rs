//! Applies files to a small cluster.

mod deletion;
mod notifiers;
mod owners;
mod volumes;

use super::*;
use drover_core::state::ClusterVersion;
use hyper::header::{HeaderMap, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use serde_json::{Value, json};

const T0: Timestamp = Timestamp(1_714_564_800_000);

pub(super) struct Cluster {
    pub(super) state: ClusterState,
    now: Timestamp,
}

impl Cluster {
    pub(super) fn new() -> Self {
        Self { state: ClusterState::at_newest_version(), now: T0 }
    }

    /// Plans a change and applies its commands.
    fn apply(&mut self, apps: Value, jobs: Value) -> Result<Applied, Vec<String>> {
        self.apply_request(&json!({"apps": apps, "jobs": jobs})).map_err(errors)
    }

    /// The same for a complete request body.
    pub(super) fn apply_request(&mut self, request: &Value) -> Result<Applied, ProblemResponse> {
        let ApplyPlan { commands, response, .. } = self.plan(request)?;
        for command in &commands {
            assert_eq!(self.state.apply(command).result, Ok(()), "{command:?}");
        }
        Ok(response)
    }

    pub(super) fn plan(&mut self, request: &Value) -> Result<ApplyPlan, ProblemResponse> {
        self.now = Timestamp(self.now.0 + 1000);
        drover_api::secret::reveal(true, || plan_on(&self.state, request.to_string().as_bytes(), self.now))
    }

    pub(super) fn settle(&mut self) {
        while !self.state.deployments.is_empty() {
            self.advance();
        }
    }

    /// Finishes one step of the first deployment.
    pub(super) fn advance(&mut self) {
        let deployment = self.state.deployments.values().next().unwrap();
        let (id, from_step) = (deployment.id.clone(), deployment.current);
        assert_eq!(self.state.apply(&Command::AdvanceDeployment { id, from_step, at: self.now }).result, Ok(()));
    }
}

pub(super) fn errors(error: ProblemResponse) -> Vec<String> {
    error.problem.validation_errors.iter().map(|error| format!("{}: {}", error.path, error.message)).collect()
}

pub(super) fn app(id: &str, more: Value) -> Value {
    let mut app = json!({"id": id, "cmd": "run"});
    app.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    app
}

pub(super) fn job(name: &str, more: Value) -> Value {
    let mut job = json!({"name": name, "command": "true"});
    job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    job
}

pub(super) fn daily(name: &str) -> Value {
    job(name, json!({"schedule": "R/2030-01-01T02:00:00Z/P1D"}))
}

#[test]
fn instances_and_disabled_stay_unless_the_file_sets_them() {
    let mut cluster = Cluster::new();
    let file = (json!([app("/a", json!({"env": {"X": "1"}}))]), json!([daily("etl")]));
    let first = cluster.apply(file.0.clone(), file.1.clone()).unwrap();
    assert!(first.deployment.is_some() && first.apps[0].before.is_none() && first.jobs[0].before.is_none());
    cluster.settle();
    for instances in [6, 0] {
        let scaled = cluster.apply(json!([app("/a", json!({"env": {"X": "1"}, "instances": instances}))]), json!([])).unwrap();
        assert_eq!(scaled.apps[0].after.as_ref().unwrap()["instances"], instances);
        cluster.settle();
        let disabled = job("etl", json!({"schedule": "R/2030-01-01T02:00:00Z/P1D", "disabled": instances == 6}));
        cluster.apply(json!([]), json!([disabled])).unwrap();
        let again = cluster.apply(file.0.clone(), file.1.clone()).unwrap();
        assert_eq!((again.deployment, &again.apps[0].before), (None, &again.apps[0].after));
        assert_eq!(again.jobs[0].before, again.jobs[0].after);
        assert_eq!(cluster.state.apps["/a"].app.instances, instances);
        assert_eq!(cluster.state.jobs["etl"].job.disabled, instances == 6);
    }
    // Configuration that is removed from the file has no effect any more.
    let less = cluster.apply(json!([app("/a", json!({}))]), json!([])).unwrap();
    assert_eq!(
        (less.apps[0].before.as_ref().unwrap().get("env"), less.apps[0].after.as_ref().unwrap().get("env")),
        (Some(&json!({"X": "1"})), None)
    );
    assert_eq!(cluster.state.apps["/a"].app.instances, 0, "a stopped app stays stopped");
}

#[test]
fn the_group_and_the_time_to_stop_of_a_job_follow_the_file() {
    let mut cluster = Cluster::new();
    let etl = |grace: &str| job("etl", json!({"schedule": "@daily", "group": "/shop", "taskKillGracePeriodSeconds": grace}));
    assert_eq!(
        cluster.apply(json!([]), json!([daily("other"), etl("2h")])).unwrap_err(),
        ["/jobs/1/taskKillGracePeriodSeconds: must be at most 3600: [master.limits] kill_grace"]
    );
    let shown = cluster.apply(json!([]), json!([etl("1h")])).unwrap().jobs.remove(0).after.unwrap();
    assert_eq!((&shown["group"], &shown["taskKillGracePeriodSeconds"]), (&json!("/shop"), &json!(3600.0)));
    let stored = cluster.state.jobs["etl"].job.clone();
    cluster.apply(json!([]), json!([shown])).unwrap();
    assert_eq!(cluster.state.jobs["etl"].job, stored, "what is shown can be applied");
    cluster.apply(json!([]), json!([job("etl", json!({"schedule": "@daily"}))])).unwrap();
    let job = &cluster.state.jobs["etl"].job;
    assert_eq!((&job.options.group, job.kill_grace), (&None, None));
}

#[test]
fn an_unchanged_file_proposes_nothing() {
    let mut cluster = Cluster::new();
    let request = json!({
        "apps": [app("/a", json!({"unit": {"LimitNOFILE": "1024"}})), app("/b", json!({}))],
        "jobs": [daily("etl"), job("report", json!({"parents": ["etl"]}))],
    });
    let first = cluster.plan(&request).unwrap();
    assert!(matches!(&first.commands[..], [Command::Atomic(all)] if all.len() == 3), "one deployment and two jobs, together");
    assert_eq!(
        first.response.apps[0].after.as_ref().unwrap()["unit"],
        json!({"LimitNOFILE": "1024"}),
        "what is changed is shown"
    );
    first.commands.iter().for_each(|command| assert_eq!(cluster.state.apply(command).result, Ok(())));
    let again = cluster.plan(&request).unwrap();
    assert_eq!((again.commands, &again.response.deployment), (vec![], &None));
    // A client that prefers a short response gets only the definitions that change.
    let short = without_unchanged(again.response);
    for change in short.apps.iter().chain(&short.jobs) {
        assert_eq!((&change.before, &change.after), (&Some(json!({})), &Some(json!({}))), "{}", change.name);
    }
    assert_eq!(without_unchanged(first.response.clone()), first.response);
}

#[test]
fn an_invalid_request_changes_nothing_and_reports_all_errors() {
    let mut cluster = Cluster::new();
    let mut jobs: Vec<Value> = (0..10).map(|n| daily(&format!("j{n}"))).collect();
    jobs[4]["retires"] = json!(3);
    jobs[7]["schedule"] = json!("daily?");
    let apps = json!([
        app("/a", json!({"dependencies": ["/b"]})),
        app("/b", json!({"dependencies": ["/a"]})),
        app("/c", json!({"memory": 3}))
    ]);
    let errors = cluster.apply(apps, Value::Array(jobs.clone())).unwrap_err();
    let paths: Vec<&str> = errors.iter().filter_map(|error| Some(error.split_once(": ")?.0)).collect();
    assert_eq!(paths, ["/apps/2/memory", "/jobs/4/retires", "/jobs/7/schedule", "/apps/0/dependencies"], "{errors:#?}");
    assert_eq!(cluster.state, ClusterState::at_newest_version());

    for (jobs, place) in [
        (vec![daily("a"), daily("a")], "/jobs/1/name: must not be in the list twice"),
        (
            vec![daily("a"), job("b", json!({"parents": ["a", "c"]})), job("c", json!({"parents": ["b"]}))],
            "/jobs/1/parents: the job would wait for itself",
        ),
        (vec![job("b", json!({"parents": ["a", "x"]})), daily("a")], "/jobs/0/parents: unknown parents: x"),
        (vec![json!([])], "/jobs/0: the body must be a JSON object"),
    ] {
        let errors = cluster.apply(json!([]), Value::Array(jobs)).unwrap_err();
        assert!(errors.len() == 1 && errors[0].starts_with(place), "{errors:?}");
    }
    cluster.apply(json!([]), json!([job("b", json!({"parents": ["a"]})), daily("a")])).unwrap();
    assert_eq!(cluster.state.jobs.len(), 2, "a child may come before its parent");
}

#[test]
fn a_host_name_belongs_to_the_first_app_that_uses_it() {
    let mut cluster = Cluster::new();
    let served = |id: &str| app(id, json!({"labels": {"HAPROXY_0_VHOST": "x.org"}}));
    cluster.apply(json!([served("/b")]), json!([])).unwrap();
    let errors = cluster.apply(json!([app("/0", json!({})), served("/a")]), json!([])).unwrap_err();
    let expect =
        "/apps/1/labels/HAPROXY_0_VHOST: x.org/ belongs to /b: choose another host name, or another path (HAPROXY_0_PATH)";
    assert_eq!(errors, [expect]);
}

#[test]
fn a_rollback_keeps_the_number_of_instances() {
    let mut cluster = Cluster::new();
    let mut write = |more: Value| {
        cluster.apply(json!([app("/a", more)]), json!([])).unwrap();
        cluster.settle();
        cluster.state.apps["/a"].app.version
    };
    let good = write(json!({"instances": 2, "env": {"V": "1"}}));
    write(json!({"env": {"V": "bad"}}));
    write(json!({"instances": 6, "env": {"V": "bad"}}));
    let back = |version: Timestamp| json!([{"id": "/a", "version": version.to_string()}]);
    cluster.apply(back(good), json!([])).unwrap();
    let app = &cluster.state.apps["/a"].app;
    assert_eq!((app.env["V"].as_str(), app.instances), ("1", 6));
    assert_eq!(cluster.apply(back(T0), json!([])).unwrap_err(), ["/apps/0/version: is not kept of /a"]);
}

#[test]
fn a_new_schedule_without_future_slots_leads_to_a_warning() {
    let mut cluster = Cluster::new();
    let jobs = json!([job("past", json!({"schedule": "OnCalendar=2020-01-01"})), job("daily", json!({"schedule": "@daily"}))]);
    let warned = cluster.apply(json!([]), jobs.clone()).unwrap().warnings;
    assert_eq!(warned, ["job past: all times of its schedule are in the past; it only runs manually"]);
    // A job that has run once and is still in the file.
    assert!(cluster.apply(json!([]), jobs).unwrap().warnings.is_empty());
}

#[test]
fn a_new_trigger_of_a_job_that_stays_disabled_leads_to_a_warning() {
    let mut cluster = Cluster::new();
    let jobs = |more: &Value| json!([daily("etl"), job("five", more.clone())]);
    let first = cluster.apply(json!([]), jobs(&json!({"schedule": "R5//PT1H", "disabled": true}))).unwrap();
    let rewritten = &first.jobs[1].after.as_ref().unwrap()["schedule"];
    assert_ne!(rewritten, "R5//PT1H");
    let mut warnings = |more: &Value| cluster.plan(&json!({"jobs": jobs(more)})).unwrap().response.warnings;
    for more in [
        json!({"schedule": "R5//PT1H", "retries": 7}),
        json!({"schedule": rewritten, "retries": 7}),
        json!({"schedule": "R3//PT1H", "disabled": true}),
        json!({"schedule": "R3//PT1H", "disabled": false}),
        json!({"schedule": "R0//PT1H"}),
    ] {
        assert!(warnings(&more).is_empty(), "{more}");
    }
    for (more, expect) in [
        (
            json!({"schedule": "R3//PT1H"}),
            "job five: it is disabled, so it will not run by its new schedule; set \"disabled\": false to run it",
        ),
        (
            json!({"parents": ["etl"]}),
            "job five: it is disabled, so it will not run after its new parents; set \"disabled\": false to run it",
        ),
        (
            json!({"schedule": "OnCalendar=2020-01-01"}),
            "job five: all times of its schedule are in the past; it only runs manually",
        ),
    ] {
        assert_eq!(warnings(&more), [expect], "{more}");
    }
}

#[test]
fn a_disabled_job_does_not_change_while_its_slots_pass() {
    let mut cluster = Cluster::new();
    let file = json!({"jobs": [job("off", json!({"schedule": "@daily", "disabled": true}))]});
    cluster.apply(json!([]), file["jobs"].clone()).unwrap();
    cluster.now = Timestamp(cluster.now.0 + 3 * 86_400_000);
    assert_eq!(cluster.plan(&file).unwrap().commands, []);
    // After it is enabled, it continues with future slots.
    let enabled = json!([job("off", json!({"schedule": "@daily", "disabled": false}))]);
    cluster.apply(json!([]), enabled).unwrap();
    assert!(cluster.state.jobs["off"].record.next > Some(cluster.now));
}

#[test]
fn a_conflicting_deployment_is_in_the_response() {
    let mut cluster = Cluster::new();
    cluster.apply(json!([app("/a", json!({}))]), json!([])).unwrap();
    let deployment = cluster.state.deployments.keys().next().unwrap().to_string();
    let other = json!({"apps": [app("/a", json!({"cpus": 2}))]});
    let error = cluster.plan(&other).unwrap_err();
    assert_eq!((error.status, error.problem.because), (StatusCode::CONFLICT, Some(format!("deployment {deployment}"))));
    let mut forced = other;
    forced["force"] = json!(true);
    assert_eq!(cluster.plan(&forced).unwrap().commands.len(), 1);
    assert!(cluster.plan(&json!({"app": []})).is_err(), "a request with an unknown member is invalid");
}

#[test]
fn a_change_that_needs_a_newer_cluster_version_is_not_proposed() {
    let mut cluster = Cluster::new();
    cluster.state.version = ClusterVersion(1);
    let request = |schedule: &str| json!({"jobs": [job("etl", json!({"schedule": schedule}))]});
    assert_eq!(cluster.plan(&request("R/2030-01-01T02:00:00Z/P1D")).unwrap().commands.len(), 1);
    let ProblemResponse { status, problem } = cluster.plan(&request("0 3 * * *")).unwrap_err();
    assert_eq!((status, problem.code.as_str()), (StatusCode::CONFLICT, code::VERSION));
}

#[test]
fn preconditions_protect_changes_of_other_clients() {
    let mut cluster = Cluster::new();
    cluster.apply(json!([app("/a", json!({}))]), json!([job("b", json!({"schedule": "R/2030-01-01T00:00:00Z/P1D"}))])).unwrap();
    let versions = [cluster.state.apps["/a"].app.version, cluster.state.jobs["b"].job.changed_at].map(|at| at.to_string());
    let request = |names: &[&str]| ApplyRequest {
        apps: names.iter().filter(|name| name.starts_with('/')).map(|id| json!({"id": id})).collect(),
        jobs: names.iter().filter(|name| !name.starts_with('/')).map(|name| json!({"name": name})).collect(),
        ..ApplyRequest::default()
    };
    let both = format!("\"{}\"", versions.join("\", \""));
    let [a, b] =
        [("/a", &versions[0]), ("b", &versions[1])].map(|(name, version)| format!("{name} is now of version {version}"));
    for (names, header, expected, message) in [
        (vec!["/a", "b", "new"], IF_MATCH, None, None),
        (vec!["b"], IF_MATCH, Some(format!("\"{}\"", versions[1])), None),
        (vec!["/a", "b"], IF_MATCH, Some(both.clone()), None),
        (vec!["/a", "b"], IF_MATCH, Some("\"2020-01-01T00:00:00.000Z\"".to_owned()), Some(format!("{a}, {b}"))),
        (vec!["new"], IF_MATCH, Some(both.clone()), Some("new does not exist".to_owned())),
        (vec!["new", "/new"], IF_NONE_MATCH, Some("*".to_owned()), None),
        (vec!["/new", "b"], IF_NONE_MATCH, Some("*".to_owned()), Some(b.clone())),
        (vec!["/a"], IF_NONE_MATCH, Some(both), Some(a.clone())),
    ] {
        let header = expected.map(|expected| (header, HeaderValue::try_from(expected).unwrap()));
        let expected = Preconditions::from_headers(&header.into_iter().collect::<HeaderMap>());
        let result = check_preconditions(&request(&names), &cluster.state, &expected, &EarlierAttempts::default());
        let result = result.map_err(|error| (error.status, error.problem.error));
        assert_eq!(result.err(), message.map(|message| (StatusCode::PRECONDITION_FAILED, message)), "{names:?}");
    }
}

#[test]
fn a_partly_applied_request_can_be_repeated() {
    let mut cluster = Cluster::new();
    cluster.state.version = ClusterVersion(11);
    let body = json!({"apps": [app("/a", json!({}))], "jobs": [job("b", json!({"schedule": "R/2030-01-01T00:00:00Z/P1D"}))]});
    let request: ApplyRequest = serde_json::from_value(body.clone()).unwrap();
    let only_new = [(IF_NONE_MATCH, HeaderValue::from_static("*"))].into_iter().collect::<HeaderMap>();
    let only_new = Preconditions::from_headers(&only_new);
    let check = |cluster: &Cluster, written: &EarlierAttempts| {
        check_preconditions(&request, &cluster.state, &only_new, written).is_ok()
    };

    // The app exists, and the job was rejected as planned on an older state.
    let first = cluster.plan(&body).unwrap();
    assert_eq!(cluster.state.apply(&first.commands[0]).result, Ok(()));
    let mut written = EarlierAttempts::default();
    written.add(&first.commands, &first.response);
    let second = cluster.plan(&body).unwrap();
    assert!(matches!(second.commands[..], [Command::PutJob { .. }]), "{:?}", second.commands);
    let response = written.complete(second.response);
    assert_eq!((&response.deployment, &response.apps), (&first.response.deployment, &first.response.apps));
    assert!(check(&cluster, &written));
    assert!(!check(&cluster, &EarlierAttempts::default()), "another request must not overwrite the existing app");

    // Another client changes the app.
    cluster.settle();
    cluster.apply(json!([app("/a", json!({"cpus": 2}))]), json!([])).unwrap();
    assert!(!check(&cluster, &written));
}

#[test]
fn a_service_port_that_another_app_has_gets_a_warning() {
    let tcp = || json!({"ports": [8080]});
    let labelled = |labels: Value| json!({"ports": [8080], "labels": labels});
    let on_node = || json!({"ports": [8080], "requirePorts": true});
    let in_group = || labelled(json!({"HAPROXY_GROUP": "external", "HAPROXY_DEPLOYMENT_GROUP": "web"}));
    let is_shared = Some("/web-b has the service port 8080, as /web-a does");
    for (first, second, expect) in [
        (tcp(), tcp(), is_shared),
        (labelled(json!({"HAPROXY_GROUP": "external"})), tcp(), is_shared),
        (on_node(), on_node(), Some("/web-b and /web-a both need port 8080 of their node")),
        (tcp(), json!({"ports": [8081]}), None),
        (json!({}), json!({}), None),
        (tcp(), json!({"portDefinitions": [{"port": 8080, "protocol": "udp"}]}), None),
        (tcp(), labelled(json!({"HAPROXY_0_PORT": "10080"})), None),
        (in_group(), in_group(), None),
    ] {
        let (mut cluster, apps) = (Cluster::new(), [app("/web-a", first), app("/web-b", second)]);
        let together = cluster.plan(&json!({"apps": apps})).unwrap().response.warnings;
        cluster.apply(json!([apps[0]]), json!([])).unwrap();
        let later = cluster.apply(json!([apps[1]]), json!([])).unwrap().warnings;
        assert_eq!((&together, later.len()), (&later, usize::from(expect.is_some())), "{apps:?}: {later:?}");
        assert!(later.iter().zip(expect).all(|(warning, start)| warning.starts_with(start)), "{later:?}");
        cluster.settle();
        let mut changed = apps[1].clone();
        changed["mem"] = json!(64);
        assert_eq!(cluster.apply(json!([changed]), json!([])).unwrap().warnings, [""; 0], "it is reported once");
    }
}

#[test]
fn max_errors_is_a_percentage_and_needs_a_canary_and_a_route() {
    let state = crate::http::drover::tests::cluster(&[]);
    let plan = |limit: Value, canary: u32, routes: Value| {
        let app = json!({"id": "/web", "cmd": "web", "routes": routes, "rollout": {"canary": canary, "maxErrors": limit}});
        let warnings = plan_on(&state, json!({"apps": [app]}).to_string().as_bytes(), T0).ok()?.response.warnings;
        Some(warnings.iter().any(|warning| warning.contains("maxErrors")))
    };
    for limit in ["5%", "0%", "0.07%", "2.5 %", "99.99%"] {
        assert_eq!(plan(json!(limit), 1, json!([{"host": "shop.example.org", "port": 8000}])), Some(false), "{limit}");
        assert_eq!(plan(json!(limit), 1, json!([])), Some(true), "{limit}");
        assert_eq!(plan(json!(limit), 0, json!([])), None, "{limit}");
    }
    for limit in json!([5, 0.05, true, "5", "%", "-1%", "100%", "0.001%", "NaN%"]).as_array().unwrap() {
        assert_eq!(plan(limit.clone(), 1, json!([])), None, "{limit}");
    }
}

#[test]
fn the_store_paths_in_the_text_of_a_file_belong_to_its_app() {
    let path = format!("/nix/store/{}-plugin", "a".repeat(32));
    let text = format!("load = {path}/lib.so");
    let request = |file: Value| json!({"apps": [app("/a", json!({"files": [file]}))]});
    let by_text = request(json!({"path": "conf", "text": text}));
    let by_hash = request(json!({"path": "conf", "sha256": drover_api::files::hash_of(text.as_bytes())}));
    // A file that was applied before the version was raised replaces no instance.
    for (version, expected) in [(14, vec![path.clone()]), (13, vec![])] {
        let mut cluster = Cluster::new();
        let newest = std::mem::replace(&mut cluster.state.version.0, version);
        cluster.apply_request(&by_text).unwrap();
        cluster.state.version.0 = newest;
        let named = drover_api::store_paths::of_app(&cluster.state.apps["/a"].app);
        assert_eq!(named.iter().map(ToString::to_string).collect::<Vec<_>>(), expected);
        [&by_text, &by_hash].into_iter().for_each(|again| assert_eq!(cluster.plan(again).unwrap().commands, []));
    }
}

#[test]
fn a_stable_address_is_rejected_until_the_cluster_has_it() {
    let mut cluster = Cluster::new();
    cluster.state.version.0 = 12;
    let errors =
        cluster.apply(json!([app("/a", json!({"network": "cluster", "stableAddress": true}))]), json!([])).unwrap_err();
    assert_eq!(errors, ["/apps/0/stableAddress: needs cluster version 13: raise the version, or leave it out"]);
}
