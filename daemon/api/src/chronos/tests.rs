//! Tests of requests and responses.

use super::*;
use drover_core::decide::runs;
use drover_core::model::ids::{JobName, RunId};
use drover_core::model::jobs::job::{Cause, Job, JobRecord, Run, RunState, Trigger};
use drover_core::model::tasks::task::{Program, TaskState};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::requests::job_change::{DefinitionRules, plan_put};
use drover_core::state::{ClusterState, JobEntry};
use serde_json::{Value, json};

/// 2024-05-01T12:00:00Z.
const NOW: Timestamp = Timestamp(1_714_564_800_000);

fn read(document: &Value, kind: Kind) -> Result<Job, Error> {
    read_job(document, kind, NOW)
}

fn scheduled(document: Value) -> Job {
    read(&document, Kind::Scheduled).unwrap_or_else(|error| panic!("{document}: {error}"))
}

fn state(jobs: &[Value]) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    for document in jobs {
        let kind = if document.get("parents").is_some() { Kind::Dependent } else { Kind::Scheduled };
        let job = read(document, kind).unwrap_or_else(|error| panic!("{document}: {error}"));
        let command = plan_put(&state, job, DefinitionRules::chronos(1000), NOW).unwrap();
        assert_eq!(state.apply(&command).result, Ok(()));
    }
    state
}

#[test]
fn only_a_shell_command_replaces_the_entry_point_of_an_image() {
    for (mut document, words, replaces_entrypoint) in [
        (json!({}), &[][..], false),
        (json!({"command": "", "arguments": ["a"]}), &["a"], false),
        (json!({"command": "etl", "shell": false, "arguments": ["a"]}), &["etl", "a"], false),
        (json!({"command": "etl"}), &["/bin/sh", "-c", "etl"], true),
        (json!({"command": "etl $1", "arguments": ["a"]}), &["/bin/sh", "-c", "etl $1", "/bin/sh", "a"], true),
    ] {
        document["name"] = json!("a");
        document["container"] = json!({"type": "docker", "image": "alpine"});
        let mut state = state(&[document]);
        let entry = entry_mut(&mut state, "a");
        let image = drover_core::model::tasks::run_spec::largest_spec(&entry.job).image.unwrap();
        assert_eq!(image.arguments, words);
        assert_eq!(image.replaces_entrypoint, replaces_entrypoint, "{words:?}");
        let again = scheduled(serde_json::to_value(shown::job(entry, Version::Three)).unwrap());
        assert_eq!((&again.program, &again.container), (&entry.job.program, &entry.job.container));
    }
}

#[test]
fn a_job_has_the_parameters_of_an_app() {
    let parameters =
        [("rm", "true"), ("v", "/srv/a:/a"), ("ulimit", "nofile=9")].map(|(key, value)| json!({"key": key, "value": value}));
    let mut state = state(&[json!({"name": "a", "container": {"image": "alpine", "parameters": parameters}})]);
    let options = &entry_mut(&mut state, "a").job.container.as_ref().unwrap().options;
    assert_eq!((json!(options.parameters), &*options.volumes[0].host_path), (json!([parameters[2]]), "/srv/a"));
}

#[test]
fn the_options_of_a_container_are_returned_and_can_be_sent_back() {
    for (network, shown) in [("host", "HOST"), ("BRIDGE", "BRIDGE"), ("NONE", "NONE")] {
        let container = json!({
            "image": "alpine", "network": network, "parameters": [{"key": "read-only", "value": true}],
            "volumes": [{"containerPath": "/a", "hostPath": "/srv/a", "mode": "RO"}, {"containerPath": "/b", "hostPath": "b"}],
        });
        let mut state = state(&[json!({"name": "a", "container": container})]);
        let entry = entry_mut(&mut state, "a");
        let document = serde_json::to_value(shown::job(entry, Version::Three)).unwrap();
        let expect = json!({
            "type": "DOCKER", "image": "alpine", "network": shown, "networkInfos": [], "forcePullImage": false,
            "parameters": [{"key": "read-only", "value": "true"}],
            "volumes": [{"containerPath": "/a", "hostPath": "/srv/a", "mode": "RO"}, {"containerPath": "/b", "hostPath": "b", "mode": "RW"}],
        });
        assert_eq!(document["container"], expect);
        assert_eq!(scheduled(document).container, entry.job.container);
    }
}

#[test]
fn what_a_container_cannot_have_is_rejected_by_name() {
    for (member, value, expect) in [
        ("networkInfos", json!([{"name": "n", "protocol": "IPv6"}]), "/container/networkInfos/0/protocol"),
        ("volumes", json!([{"containerPath": "/a", "external": {"name": "v"}}]), "/container/volumes/0/external"),
        ("volumes", json!([{"containerPath": "/a"}]), "/container/volumes/0/hostPath"),
        ("volumes", json!([{"containerPath": "/a", "hostPath": "a", "mode": "W"}]), "/container/volumes/0/mode"),
        ("parameters", json!([{"key": "label", "value": "a"}, {"key": "pid", "value": "host"}]), "/container/parameters/1"),
    ] {
        let error = read(&json!({"name": "a", "container": {"image": "alpine", member: value}}), Kind::Scheduled).unwrap_err();
        let text = error.to_string();
        assert!(text.contains(expect) && text.matches("/container/").count() == 1, "{text}");
    }
}

fn entry_mut<'a>(state: &'a mut ClusterState, name: &str) -> &'a mut JobEntry {
    state.jobs.get_mut(&JobName::parse(name).unwrap()).unwrap()
}

fn ended(job: &str, at_s: u64, seconds: u64, state: TaskState) -> Run {
    let queued_at = NOW + Millis::from_secs(at_s);
    let at = queued_at + Millis::from_secs(seconds);
    let job = JobName::parse(job).unwrap();
    Run {
        state: RunState::Done { state, at },
        started_at: Some(queued_at + Millis::from_secs(1)),
        host: Some("n1".into()),
        ..Run::new(&job, RunId::of(&job, queued_at.0), queued_at, Cause::Slot, queued_at)
    }
}

#[test]
fn a_job_has_all_keys_in_chronos_order() {
    let state = state(&[json!({
        "name": "etl", "command": "run-etl", "schedule": "R5/2024-06-01T03:00:00Z/P1D", "scheduleTimeZone": "Europe/Berlin",
        "owner": "me@example.org", "arguments": ["--all;", "x"], "environmentVariables": [{"name": "A", "value": "1"}],
        "constraints": [["rack", "EQUALS", "a"], ["hostname", "LIKE", "n[0-9]"]], "cpus": "0.5", "retries": "3",
        "highPriority": "true", "maxCompletionTime": 60, "runAsUser": "batch",
    })]);
    let text = crate::secret::reveal(true, || serde_json::to_string(&jobs(&state, Version::Three))).unwrap();
    assert_eq!(
        text,
        concat!(
            r#"[{"name":"etl","command":"run-etl","shell":true,"executor":"","executorFlags":"","taskInfoData":"","retries":3,"#,
            r#""owner":"me@example.org","ownerName":"","description":"","successCount":0,"errorCount":0,"lastSuccess":"","#,
            r#""lastError":"","cpus":0.5,"disk":256.0,"mem":128.0,"disabled":false,"softError":false,"#,
            r#""dataProcessingJobType":false,"errorsSinceLastSuccess":0,"fetch":[],"uris":[],"#,
            r#""environmentVariables":[{"name":"A","value":"1"}],"arguments":["--all;","x"],"highPriority":true,"#,
            r#""runAsUser":"batch","concurrent":false,"maxCompletionTime":60,"#,
            r#""constraints":[["rack","EQUALS","a"],["hostname","LIKE","n[0-9]"]],"#,
            r#""schedule":"R5/2024-06-01T03:00:00.000+02:00/P1D","scheduleTimeZone":"Europe/Berlin"}]"#,
        )
    );
    let words = ["/bin/sh", "-c", r#"run-etl ${1+"$@"}"#, "/bin/sh", "--all;", "x"];
    assert_eq!(state.jobs.values().next().unwrap().job.program, Program::Argv(words.map(str::to_owned).into()));
}

#[test]
fn a_dependent_job_shows_parents_and_no_schedule() {
    let state = state(&[
        json!({"name": "a", "command": "true", "schedule": "R0//PT1H"}),
        json!({"name": "b", "command": "true", "parents": ["a", "a"], "schedule": null}),
    ]);
    let shown = serde_json::to_value(jobs(&state, Version::Two)).unwrap();
    assert_eq!(shown[1]["parents"], json!(["a"]));
    assert_eq!((shown[1].get("schedule"), shown[1].get("scheduleTimeZone")), (None, None));
    assert_eq!((&shown[0]["epsilon"], &shown[0]["async"]), (&json!("PT60S"), &json!(false)), "version 2 always has these");
    assert_eq!((&shown[0]["scheduleTimeZone"], shown[0].get("parents")), (&json!(""), None));
}

#[test]
fn posting_a_returned_job_changes_nothing() {
    let state = state(&[json!({
        "name": "full", "command": "/bin/report", "shell": false, "arguments": ["a b", "c"], "schedule": "R//P1M",
        "epsilon": "PT5M", "retryDelay": "PT1S", "lease": "PT10M", "retries": 0, "softError": true, "concurrent": true, "mem": 0.5,
        "unit": {"Nice": 5}, "runAsUser": null, "container": {}, "uris": [""], "fetch": null, "scheduleTimeZone": "null",
        "executor": "", "async": "false", "dataProcessingJobType": false, "unknown-member": {},
    })]);
    let entry = state.jobs.values().next().unwrap();
    assert_eq!(entry.job.program, Program::Argv(vec!["/bin/report".into(), "a b".into(), "c".into()]));
    for version in [Version::Two, Version::Three] {
        let shown = serde_json::to_value(job(entry, version)).unwrap();
        let mut back = scheduled(shown);
        let (next, remaining) = runs::redefine(Some(entry), &mut back, runs::PastStart::Runs, NOW + Millis(1));
        back.changed_at = entry.job.changed_at;
        assert_eq!(back, entry.job);
        assert_eq!((next, remaining), (entry.record.next, entry.record.remaining));
    }
}

#[test]
fn defaults_are_those_of_chronos() {
    let bare = scheduled(json!({"name": "a", "command": "true"}));
    let Trigger::Schedule(schedule) = &bare.trigger else { panic!("it has a schedule") };
    assert_eq!((schedule.text.as_str(), schedule.start()), (SCHEDULE_WHEN_MISSING, Some(NOW)));
    assert_eq!((bare.retries, bare.retry_delay, bare.epsilon), (2, Millis(60_000), Millis(60_000)));
    let zeros = scheduled(json!({"name": "a", "command": "true", "cpus": 0, "mem": "0", "disk": 0.0, "maxCompletionTime": 0}));
    assert_eq!((zeros.resources, zeros.run_time_max), (bare.resources, None));
}

#[test]
fn all_errors_are_reported_together_with_their_paths() {
    for (kind, document, expect) in [
        (Kind::Scheduled, json!({}), vec![("/name", "must be given"), ("/command", "must be given")]),
        (
            Kind::Scheduled,
            json!({
                "name": "a b", "command": "http://example.org/x", "schedule": "Rx/soon/PT1H", "scheduleTimeZone": "Mars",
                "cpus": -1, "mem": "much", "retries": 1.5, "disabled": "perhaps", "epsilon": "60", "arguments": "x",
                "constraints": [["rack", "UNIQUE", ""], ["rack", "LIKE", "("], ["rack"]],
                "environmentVariables": [{"value": "x"}, {"name": "A=B", "value": ""}, 7],
                "container": {"network": "OVERLAY", "volumes": [{"hostPath": "/"}]}, "uris": ["http://x"], "async": 2, "executor": "mine",
                "unit": {"ExecStart": "/bin/sh"}, "runAsUser": "a b", "parents": ["c"], "description": {},
            }),
            vec![
                ("/name", "' ' is none of them"),
                ("/command", "must not be an address"),
                ("/schedule", "repeats: must be R"),
                ("/schedule", "start: 'soon' is not"),
                ("/scheduleTimeZone", "'Mars' is not a zone"),
                ("/cpus", "must be from 0"),
                ("/mem", "must be a number of MB"),
                ("/retries", "must be a whole number"),
                ("/disabled", "must be true or false"),
                ("/epsilon", "'60' is not an ISO 8601 period"),
                ("/arguments", "must be a list"),
                ("/constraints/0", "not 'UNIQUE'"),
                ("/constraints/1", "'(' is not a regular expression"),
                ("/constraints/2", "must have three parts"),
                ("/environmentVariables/0", "must have a name"),
                ("/environmentVariables/1", "'='"),
                ("/environmentVariables/2", "must be an object"),
                ("/container/image", "must be [REGISTRY/]NAME"),
                ("/container/network", "must be HOST"),
                ("/container/volumes/0/containerPath", "must be a path"),
                ("/uris/0", "does not end with the name of a file"),
                ("/async", "must be true or false"),
                ("/executor", "is not supported: "),
                ("/unit/ExecStart", ""),
                ("/runAsUser", "'a b'"),
                ("/parents", "post it to /dependency"),
                ("/description", "must be text"),
            ],
        ),
        (Kind::Scheduled, json!({"name": "a", "command": "x", "lease": "PT9S"}), vec![("/lease", "must be at least PT10S")]),
        (Kind::Dependent, json!({"name": "a", "command": "x"}), vec![("/parents", "at least one")]),
        (Kind::Dependent, json!({"name": "a", "command": "x", "parents": []}), vec![("/parents", "at least one")]),
        (
            Kind::Dependent,
            json!({"name": "a", "command": "x", "parents": ["a", "b c", {}], "schedule": "R//PT1H"}),
            vec![
                ("/parents/0", "must not be the job itself"),
                ("/parents/1", "' ' is none"),
                ("/parents/2", "must be text"),
                ("/schedule", "must not be given"),
            ],
        ),
    ] {
        let error = read(&document, kind).expect_err("the definition is invalid");
        assert_eq!(error.status(), 400);
        let body = error.body("Bad Request");
        let errors: Vec<(String, String)> = body["details"]
            .as_array()
            .unwrap()
            .iter()
            .flat_map(|detail| detail["errors"].as_array().unwrap().iter().map(move |error| (detail, error)))
            .map(|(detail, error)| (detail["path"].as_str().unwrap().to_owned(), error.as_str().unwrap().to_owned()))
            .collect();
        for (path, part) in &expect {
            let matches = |(found_path, why): &&(String, String)| found_path == path && why.replace('"', "'").contains(part);
            assert!(errors.iter().any(|error| matches(&error)), "{path}: {part} is not among {errors:#?}");
        }
        assert_eq!(errors.len(), expect.len(), "{errors:#?}");
        let message = body["message"].as_str().unwrap();
        assert!(errors.iter().all(|(path, why)| message.contains(&format!("{path}: {why}"))), "{message}");
    }
    for broken in ["", "[1]", "{\"name\": "] {
        let error = parse(broken.as_bytes()).and_then(|document| read_job(&document, Kind::Scheduled, NOW)).unwrap_err();
        assert!(error.to_string().starts_with("the body must be a JSON object"), "{error}");
    }
}

/// A value of another type is neither ignored nor converted to text.
#[test]
fn values_of_the_wrong_type_are_errors() {
    let good = json!({"name": "a", "command": "true", "schedule": "R0//PT1H"});
    for (member, wrong, why) in [
        ("command", vec![json!(false), json!(0), json!(7), json!([]), json!({}), json!(["true"])], "must be text"),
        ("command", vec![json!(""), json!(" ")], "must not be empty"),
        ("command", vec![json!(null)], "must be given"),
        ("name", vec![json!(false), json!([]), json!({})], "must be text"),
        ("schedule", vec![json!(false), json!(0), json!([]), json!({})], "must be text"),
        ("scheduleTimeZone", vec![json!(false), json!(1), json!([])], "must be text"),
        ("runAsUser", vec![json!(false), json!(0), json!([])], "must be text"),
        ("description", vec![json!(true), json!([])], "must be text"),
        ("epsilon", vec![json!(60), json!([])], "must be text"),
        ("arguments", vec![json!(false), json!("x"), json!({})], "must be a list"),
        ("environmentVariables", vec![json!(false), json!({})], "must be a list"),
        ("disabled", vec![json!([]), json!(""), json!(2)], "must be true or false"),
        ("retries", vec![json!([]), json!(false), json!("")], "must be a number"),
    ] {
        for value in wrong {
            let mut document = good.clone();
            document[member] = value.clone();
            let error = read(&document, Kind::Scheduled).expect_err(&document.to_string()).to_string();
            assert_eq!(error, format!("/{member}: {why}"), "{value}");
        }
    }
    for value in [json!(false), json!(0), json!("a"), json!({})] {
        let error =
            read(&json!({"name": "b", "command": "true", "parents": value}), Kind::Dependent).expect_err("it is not a list");
        assert_eq!(error.to_string(), "/parents: must be a list");
    }
    // The value of a variable may be a number.
    let job = scheduled(json!({"name": "a", "command": "true", "environmentVariables": [{"name": "N", "value": 5}]}));
    assert_eq!(job.env["N"], "5");
}

/// Clients compare their definition with the returned one, and post it again if they differ.
#[test]
fn periods_are_returned_in_their_usual_form() {
    for period in ["PT15M", "PT1H", "PT1H30M", "PT90M", "PT60S", "PT1M5S", "PT24H", "PT0S"] {
        let state = state(&[json!({"name": "a", "command": "true", "schedule": "R0//PT1H", "epsilon": period})]);
        let shown = crate::secret::reveal(true, || serde_json::to_value(job(&state.jobs["a"], Version::Two))).unwrap();
        assert_eq!(shown["epsilon"], if period == "PT90M" { "PT1H30M" } else { period });
    }
}

#[test]
fn a_number_is_accepted_as_a_name() {
    assert_eq!(scheduled(json!({"name": 36, "command": "true"})).name.as_str(), "36");
    let after = read(&json!({"name": 0, "command": "true", "parents": [36]}), Kind::Dependent).unwrap();
    assert_eq!((after.name.as_str(), after.trigger), ("0", Trigger::Parents([JobName::parse("36").unwrap()].into())));
}

#[test]
fn a_cron_line_is_returned_unchanged() {
    for (schedule, zone, shown_zone) in [
        ("0 3 * * mon-fri", "Europe/Berlin", "Europe/Berlin"),
        ("CRON_TZ=Europe/Berlin 0 3 * * mon-fri", "", "Europe/Berlin"),
        ("@daily", "", ""),
        ("OnCalendar=Mon..Fri 03:00 Europe/Berlin", "", "Europe/Berlin"),
    ] {
        let state =
            state(&[json!({"name": "a", "command": "true", "schedule": schedule, "scheduleTimeZone": zone, "retries": 0})]);
        let entry = state.jobs.values().next().unwrap();
        let shown = serde_json::to_value(job(entry, Version::Three)).unwrap();
        assert_eq!((&shown["schedule"], &shown["scheduleTimeZone"]), (&json!(schedule), &json!(shown_zone)));
        let mut back = scheduled(shown);
        let (next, _) = runs::redefine(Some(entry), &mut back, runs::PastStart::Runs, NOW + Millis(1));
        assert_eq!((&back.trigger, next), (&entry.job.trigger, entry.record.next), "posted back it changes nothing");
    }
}

#[test]
fn counters_sent_by_a_client_are_ignored() {
    let posted = json!({"name": "a", "command": "true", "schedule": "R0//PT1H", "successCount": 7, "lastSuccess": "2020-01-01T00:00:00.000Z"});
    let mut state = state(std::slice::from_ref(&posted));
    entry_mut(&mut state, "a").record = JobRecord {
        success_count: 3,
        error_count: 1,
        errors_since_success: 1,
        last_success: Some(NOW),
        last_error: Some(NOW + Millis(5)),
        ..JobRecord::default()
    };
    let command = plan_put(&state, scheduled(posted), DefinitionRules::chronos(1000), NOW).unwrap();
    assert_eq!(state.apply(&command).result, Ok(()));
    let shown = serde_json::to_value(jobs(&state, Version::Three)).unwrap();
    assert_eq!(
        [&shown[0]["successCount"], &shown[0]["errorCount"], &shown[0]["errorsSinceLastSuccess"]],
        [&json!(3), &json!(1), &json!(1)]
    );
    assert_eq!(shown[0]["lastSuccess"], "2024-05-01T12:00:00.000Z");
    assert_eq!(shown[0]["lastError"], "2024-05-01T12:00:00.005Z");
}

#[test]
fn searches() {
    let state = state(&[
        json!({"name": "Alpha", "command": "make tea", "schedule": "R0//PT1H"}),
        json!({"name": "beta", "command": "make Coffee", "schedule": "R0//PT1H"}),
        json!({"name": "gamma", "command": "alpha", "schedule": "R0//PT1H"}),
    ]);
    for (query, expect) in [
        (vec![], "Alpha beta gamma"),
        (vec![("name", "A"), ("command", "MAKE")], "Alpha beta"),
        (vec![("name", "alp")], "Alpha"),
        (vec![("any", "alpha")], "Alpha gamma"),
        (vec![("any", "coffee"), ("name", "gamma")], "beta gamma"),
        (vec![("limit", "1"), ("offset", "1")], "beta"),
        (vec![("name", "missing")], ""),
    ] {
        let query: Vec<(String, String)> = query.into_iter().map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
        let found = serde_json::to_value(search(&state, &query, Version::Three).unwrap()).unwrap();
        let names: Vec<&str> = found.as_array().unwrap().iter().map(|job| job["name"].as_str().unwrap()).collect();
        assert_eq!(names.join(" "), expect, "{query:?}");
    }
    assert!(search(&state, &[("limit".into(), "many".into())], Version::Three).is_err());
}

#[test]
fn statistics() {
    let mut state = state(&[
        json!({"name": "slow", "command": "true", "schedule": "R0//PT1H"}),
        json!({"name": "new", "command": "true", "schedule": "R0//PT1H"}),
    ]);
    let zeros = json!({"histogram": {"75thPercentile": 0.0, "95thPercentile": 0.0, "98thPercentile": 0.0, "99thPercentile": 0.0,
        "median": 0.0, "mean": 0.0, "count": 0}, "taskStatHistory": []});
    let durations = |entry: &JobEntry| if entry.record.history.is_empty() { vec![] } else { vec![4000, 2000] };
    let stat_of = |state: &ClusterState, name: &str| {
        serde_json::to_value(stat(state, &state.jobs[&JobName::parse(name).unwrap()], &durations)).unwrap()
    };
    assert_eq!(stat_of(&state, "slow"), zeros);
    entry_mut(&mut state, "slow").record.history = [
        ended("slow", 0, 2, TaskState::Finished),
        ended("slow", 100, 9000, TaskState::Failed),
        ended("slow", 200, 4, TaskState::Finished),
    ]
    .into_iter()
    .collect();
    let live = runs::manual_run(&state, &JobName::parse("slow").unwrap(), vec![], NOW + Millis::from_secs(300)).unwrap();
    assert_eq!(state.apply(&live).result, Ok(()));
    let stat = stat_of(&state, "slow");
    assert_eq!(stat["histogram"]["median"], 3000.0);
    assert_eq!(stat["histogram"]["99thPercentile"], 4000.0);
    assert_eq!(stat["histogram"]["count"], 2);
    let history = stat["taskStatHistory"].as_array().unwrap();
    let statuses: Vec<&str> = history.iter().map(|run| run["status"].as_str().unwrap()).collect();
    assert_eq!(statuses, ["Idle", "Success", "Fail", "Success"]);
    assert_eq!(
        history[2],
        json!({"taskId": "ct:1714564900000:0:slow:", "jobName": "slow", "slaveId": "n1", "startTime": "05/01/24 12:01:41",
            "endTime": "05/01/24 14:31:40", "duration": "2h29m59s", "status": "Fail"})
    );
    assert_eq!((&history[0]["startTime"], &history[0]["endTime"]), (&json!("N/A"), &json!("N/A")));
    assert_eq!(
        serde_json::to_value(percentile(&state, "mean", &durations)).unwrap(),
        json!([{"jobNameLabel": "slow", "time": 3.0}, {"jobNameLabel": "new", "time": 0.0}])
    );
    assert_eq!(percentile(&state, "50thPercentile", &durations), []);
    let registry = metrics(&state, 2, &durations);
    assert_eq!(registry["histograms"]["jobs.run.time.slow"]["p50"], 3000.0);
    assert_eq!(registry["gauges"]["jobs.queueSize"]["value"], 1);
    assert_eq!(metrics(&state, 1, &durations)["histograms"].as_object().unwrap().len(), 1);
}

#[test]
fn summaries_and_graphs() {
    let mut state = state(&[
        json!({"name": "a", "command": "true", "schedule": "R2/2024-06-01/P1D"}),
        json!({"name": "b", "command": "true", "parents": ["a", "unborn"], "disabled": true}),
        json!({"name": "c", "command": "true", "parents": ["a", "b"]}),
    ]);
    (entry_mut(&mut state, "a").record.last_success, entry_mut(&mut state, "a").record.last_error) = (Some(NOW), Some(NOW));
    entry_mut(&mut state, "b").record.last_success = Some(NOW);
    let mut live = ended("a", 0, 0, TaskState::Finished);
    live.state = RunState::Active { task: drover_core::model::tasks::run_spec::task_id(&live) };
    state.runs.insert(live.id.clone(), live);
    assert_eq!(
        serde_json::to_string(&summary(&state)).unwrap(),
        concat!(
            r#"{"jobs":[{"name":"a","status":"failure","state":"1 running","schedule":"R2/2024-06-01T00:00:00.000Z/P1D","parents":[],"disabled":false},"#,
            r#"{"name":"b","status":"success","state":"idle","schedule":"","parents":["a","unborn"],"disabled":true},"#,
            r#"{"name":"c","status":"fresh","state":"idle","schedule":"","parents":["a","b"],"disabled":false}]}"#
        )
    );
    assert_eq!(
        graph_csv(&state),
        "node,a,failure,1 running\nnode,b,success,idle\nnode,c,fresh,idle\nlink,a,b\nlink,a,c\nlink,b,c\n"
    );
    assert_eq!(
        graph_dot(&state),
        "digraph G {\n  1 [ label=\"a\" ];\n  2 [ label=\"b\" ];\n  3 [ label=\"c\" ];\n  1 -> 2;\n  1 -> 3;\n  2 -> 3;\n}\n"
    );
}

#[test]
fn arguments_and_environment_beyond_the_kernel_limit_are_rejected() {
    let variables = |count: usize, bytes: usize| -> Value {
        (0..count).map(|n| json!({"name": format!("V{n}"), "value": "x".repeat(bytes)})).collect()
    };
    for (more, expect) in [
        (json!({"environmentVariables": variables(1000, 500)}), None),
        (json!({"environmentVariables": variables(3000, 500)}), Some("/environmentVariables: must be smaller: 15")),
        (json!({"environmentVariables": variables(4097, 1)}), Some("/environmentVariables: must have at most 4096 items")),
        (json!({"arguments": vec!["x"; 4097]}), Some("/arguments: must have at most 4096 items")),
        (json!({"constraints": vec![["a", "LIKE", "b"]; 101]}), Some("/constraints: must have at most 100 items")),
        (json!({"description": "x".repeat((1 << 20) + 1)}), Some("/description: must be shorter")),
        (json!({"owner": "x".repeat(131_072)}), Some("/owner: makes CHRONOS_JOB_OWNER longer")),
    ] {
        let mut document = json!({"name": "a", "command": "true"});
        document.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let error = read(&document, Kind::Scheduled).err().map(|error| error.to_string());
        assert!(error.as_deref().unwrap_or_default().starts_with(expect.unwrap_or_default()), "{error:?}");
        assert_eq!(error.is_some(), expect.is_some(), "{error:?}");
    }
}

#[test]
fn all_returned_members_are_known() {
    let state = state(&[json!({"name": "a", "command": "true", "retryDelay": "PT5S", "unit": {"LimitNOFILE": "9"}})]);
    for version in [Version::Two, Version::Three] {
        let shown = serde_json::to_value(job(&state.jobs["a"], version)).unwrap();
        assert_eq!(read_applied(&[shown], NOW).1, ValidationErrors::default());
    }
}

#[test]
fn a_typing_error_at_any_depth_is_an_error_in_files_only() {
    let job = json!({
        "name": "a", "command": "true", "role": "x", "environmentVariables": [{"name": "A", "vaule": "1"}],
        "container": {"image": "a", "volumes": [{"containerPath": "/x", "hostPath": "/srv/x", "mdoe": "RO"}]},
    });
    assert!(read(&job, Kind::Scheduled).is_ok());
    assert_eq!(
        read_applied(&[job], NOW).1.iter().collect::<Vec<_>>(),
        [
            ("/jobs/0/container/volumes/0/mdoe", "is unknown; did you mean 'mode'?"),
            ("/jobs/0/environmentVariables/0/vaule", "is unknown; did you mean 'value'?"),
            ("/jobs/0/role", "is unknown"),
        ]
    );
}
