//! The calls, and the responses and events for the same cluster as in the tests of the older endpoints.

mod protobuf;

use super::*;
use crate::Encoding;
use crate::operator::tests::{NOW, apply, check, cluster, cluster_with_executor, offer, server};
use drover_core::model::ids::{AgentId, FrameworkId};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::Command;
use serde_json::{Value, json, to_value};

#[test]
fn responses_about_the_master() {
    let server = server();
    check(&health(), &[r#"{"type":"GET_HEALTH","get_health":{"healthy":true}}"#]);
    check(&version(), &[r#"{"type":"GET_VERSION","get_version":{"version_info":{"version":"1.11.0"}}}"#]);
    check(&logging_level(1), &[r#"{"type":"GET_LOGGING_LEVEL","get_logging_level":{"level":1}}"#]);
    let values = BTreeMap::from([("master/elected".to_owned(), 1.0)]);
    check(&metrics(values), &[r#"{"type":"GET_METRICS","get_metrics":{"metrics":[{"name":"master/elected","value":1.0}]}}"#]);
    check(
        &flags(&server),
        &[
            r#"{"type":"GET_FLAGS","get_flags":{"flags":[{"name":"cluster","value":"test"},{"name":"hostname","value":"m1"},"#,
            r#"{"name":"port","value":"7070"}]}}"#,
        ],
    );
    check(
        &master(&server),
        &[
            r#"{"type":"GET_MASTER","get_master":{"master_info":{"id":"m1","ip":16777226,"port":7070,"#,
            r#""pid":"master@10.0.0.1:7070","hostname":"m1","version":"1.11.0","#,
            r#""address":{"hostname":"m1","ip":"10.0.0.1","port":7070}},"start_time":1704103200.0}}"#,
        ],
    );
    check(&operations(), &[r#"{"type":"GET_OPERATIONS","get_operations":{}}"#]);
    check(
        &maintenance_schedule(&cluster()),
        &[r#"{"type":"GET_MAINTENANCE_SCHEDULE","get_maintenance_schedule":{"schedule":{}}}"#],
    );
}

fn amount(name: &str, value: f64, role: &str) -> String {
    format!(r#"{{"name":"{name}","type":"SCALAR","scalar":{{"value":{value:?}}},"role":"{role}"}}"#)
}

#[test]
fn an_agent() {
    let (state, server, offers) = (cluster(), server(), [offer()]);
    let ports = |low, high| {
        format!(r#"{{"name":"ports","type":"RANGES","ranges":{{"range":[{{"begin":{low},"end":{high}}}]}},"role":"*"}}"#)
    };
    let (free, db) = ([("cpus", 4.0), ("mem", 8192.0)], [("cpus", 0.5), ("mem", 512.0)]);
    let total = free.map(|(name, value)| amount(name, value, "*")).into_iter();
    let total = total.chain(db.map(|(name, value)| amount(name, value, "db"))).chain([ports(31000, 31009)]);
    let total = total.collect::<Vec<String>>().join(",");
    check(
        &agents(Cluster { state: &state, offers: &offers, ended: &[], server: &server }),
        &[
            r#"{"type":"GET_AGENTS","get_agents":{"agents":[{"agent_info":{"hostname":"n1","port":5051,"id":{"value":"a1"},"#,
            &format!(r#""resources":[{total}],"attributes":[{{"name":"region","type":"TEXT","text":{{"value":"eu"}}}},"#),
            r#"{"name":"zone","type":"TEXT","text":{"value":"eu-1"}}],"#,
            r#""domain":{"fault_domain":{"region":{"name":"eu"},"zone":{"name":"eu-1"}}}},"active":true,"deactivated":false,"#,
            r#""version":"1.11.0","pid":"slave(1)@10.0.0.7:5051","registered_time":{"nanoseconds":1704103200000000000},"#,
            &format!(r#""total_resources":[{total}],"allocated_resources":["#),
            &[amount("cpus", 1.5, "*"), amount("mem", 384.0, "*"), ports(31000, 31000)].join(","),
            r#"],"offered_resources":["#,
            &[amount("cpus", 1.0, "*"), amount("mem", 1024.0, "*")].join(","),
            r#"],"capabilities":[{"type":"MULTI_ROLE"},{"type":"HIERARCHICAL_ROLE"},{"type":"RESERVATION_REFINEMENT"},"#,
            r#"{"type":"AGENT_DRAINING"}]}]}}"#,
        ],
    );
}

#[test]
fn a_framework_and_its_task() {
    let (state, server) = (cluster(), server());
    let cluster = Cluster { state: &state, offers: &[], ended: &[], server: &server };
    let framework = frameworks_with_tasks(cluster).map(Framework::from).nth(2);
    check(
        &framework,
        &[
            r#"{"framework_info":{"user":"root","name":"Spark","id":{"value":"spark-1"},"failover_timeout":60.0,"#,
            r#""checkpoint":false,"role":"data","hostname":"n9","capabilities":[{"type":"PARTITION_AWARE"}],"#,
            r#""labels":{"labels":[{"key":"team","value":"data"},{"key":"beta"}]}},"#,
            r#""active":true,"connected":true,"recovered":false,"registered_time":{"nanoseconds":1704103200000000000},"#,
            r#""reregistered_time":{"nanoseconds":1704103200000000000},"allocated_resources":["#,
            &[amount("cpus", 0.5, "*"), amount("mem", 128.0, "*")].join(","),
            r#"]}"#,
        ],
    );
    let allocated =
        |name: &str, value: f64| amount(name, value, "*").replace(r#""*"}"#, r#""*","allocation_info":{"role":"data"}}"#);
    check(
        &task::Task::new(&state, &state.tasks["stage.7"]),
        &[
            r#"{"name":"stage","task_id":{"value":"stage"},"framework_id":{"value":"spark-1"},"agent_id":{"value":"a1"},"#,
            r#""state":"TASK_RUNNING","resources":["#,
            &[allocated("cpus", 0.5), allocated("mem", 128.0)].join(","),
            r#"],"statuses":[{"task_id":{"value":"stage"},"agent_id":{"value":"a1"},"state":"TASK_RUNNING","#,
            r#""timestamp":1704103201.5,"healthy":true,"container_status":{"container_id":{"value":"0f3c"},"#,
            r#""network_infos":[{"ip_addresses":[{"protocol":"IPv4","ip_address":"10.0.0.7"}]}]}}],"#,
            r#""status_update_state":"TASK_RUNNING"}"#,
        ],
    );
}

#[test]
fn executors_are_not_listed_as_tasks() {
    let (state, server) = (cluster_with_executor(), server());
    let cluster = Cluster { state: &state, offers: &[], ended: &[], server: &server };
    let allocated =
        |name: &str, value: f64| amount(name, value, "*").replace(r#""*"}"#, r#""*","allocation_info":{"role":"data"}}"#);
    check(
        &executors(cluster),
        &[
            r#"{"type":"GET_EXECUTORS","get_executors":{"executors":[{"agent_id":{"value":"a1"},"executor_info":{"#,
            r#""type":"CUSTOM","executor_id":{"value":"e1"},"framework_id":{"value":"spark-1"},"resources":["#,
            &[allocated("cpus", 0.5), allocated("mem", 128.0)].join(","),
            r#"]}}]}}"#,
        ],
    );
    let content = &to_value(super::state(cluster)).unwrap()["get_state"];
    let tasks = content["get_tasks"]["tasks"].as_array().unwrap();
    let in_executor: Vec<(&Value, &Value)> = tasks
        .iter()
        .filter(|task| task.get("executor_id").is_some())
        .map(|task| (&task["name"], &task["executor_id"]))
        .collect();
    assert_eq!((tasks.len(), in_executor), (4, vec![(&json!("t1"), &json!({ "value": "e1" }))]));
    assert_eq!(content["get_executors"]["executors"][0]["agent_id"]["value"], "a1");
}

#[test]
fn the_state_of_the_cluster() {
    let (mut state, server, offers) = (cluster(), server(), [offer()]);
    let read =
        |state: &ClusterState| to_value(super::state(Cluster { state, offers: &offers, ended: &[], server: &server })).unwrap();
    let names = |tasks: &Value| -> Vec<String> {
        tasks.as_array().into_iter().flatten().map(|task| task["name"].as_str().unwrap().to_owned()).collect()
    };
    let before = read(&state);
    assert!(!before.to_string().contains("s3cret"), "{before}");
    let content = &before["get_state"];
    assert_eq!(names(&content["get_tasks"]["tasks"]), ["ChronosTask:backup", "web.shop", "stage"]);
    assert_eq!(content["get_tasks"].get("unreachable_tasks"), None);
    assert_eq!(content["get_frameworks"]["frameworks"][2]["offers"][0]["id"]["value"], "o1");
    assert_eq!(content["get_agents"]["agents"][0]["agent_info"]["id"]["value"], "a1");

    let subscribed = to_value(subscribed(Cluster { state: &state, offers: &offers, ended: &[], server: &server })).unwrap();
    assert_eq!((&subscribed["type"], &subscribed["subscribed"]["get_state"]), (&json!("SUBSCRIBED"), content));
    assert_eq!(subscribed["subscribed"]["heartbeat_interval_seconds"], 15.0);

    apply(&mut state, json!({ "MarkAgentUnreachable": { "agent": "a1", "at": NOW } }));
    let content = &read(&state)["get_state"];
    assert_eq!(names(&content["get_tasks"]["unreachable_tasks"]).len(), 3);
    assert_eq!((content["get_tasks"].get("tasks"), &content["get_agents"]), (None, &json!({})));
}

#[test]
fn roles_have_what_their_frameworks_use() {
    let (state, server, offers) = (cluster(), server(), [offer()]);
    let response = to_value(roles(Cluster { state: &state, offers: &offers, ended: &[], server: &server })).unwrap();
    let role = response["get_roles"]["roles"].as_array().unwrap().iter().find(|role| role["name"] == "data").unwrap();
    check(
        role,
        &[
            r#"{"frameworks":[{"value":"spark-1"}],"name":"data","resources":["#,
            r#"{"name":"cpus","role":"*","scalar":{"value":1.5},"type":"SCALAR"},"#,
            r#"{"name":"mem","role":"*","scalar":{"value":1152.0},"type":"SCALAR"}],"weight":2.5}"#,
        ],
    );
}

#[test]
fn events_follow_from_the_log() {
    let (mut state, server) = (cluster(), server());
    let mut known = Known::new(&state);
    let mut events = |command: Value| -> Vec<Value> {
        let command: Command = serde_json::from_value(command).unwrap();
        let applied = state.apply(&command);
        assert_eq!(applied.result, Ok(()), "{command:?}");
        let cluster = Cluster { state: &state, offers: &[], ended: &[], server: &server };
        let news = applied.events.iter().filter_map(|event| known.follow(event, || state.frameworks.clone()));
        let records =
            news.filter_map(|news| news.to_record(cluster, Encoding::Json)).flat_map(String::from_utf8).map(|record| {
                let (length, message) = record.split_once('\n').unwrap();
                assert_eq!(length, message.len().to_string());
                serde_json::from_str(message).unwrap()
            });
        records.collect()
    };
    let kinds =
        |events: &[Value]| -> Vec<String> { events.iter().map(|event| event["type"].as_str().unwrap().to_owned()).collect() };

    let scalars = json!({ "cpus_milli": 100, "mem_bytes": 0, "disk_bytes": 0, "gpus": 0 });
    let spec = json!({
        "owner": { "framework": { "framework": "spark-1", "task": "next", "role": "data" } }, "program": { "shell": "x" },
        "env": {}, "resources": scalars, "kill_grace": 1, "properties": {},
    });
    let allocation = json!({ "scalars": { "*": scalars }, "ports": [] });
    let launch = json!({ "task": "next.1", "agent": "a1", "allocation": allocation, "spec": spec });
    let launched = events(json!({ "LaunchTask": { "launch": launch, "at": NOW } }));
    assert_eq!(kinds(&launched), ["TASK_ADDED"]);
    assert_eq!(launched[0]["task_added"]["task"]["task_id"]["value"], "next");

    let status =
        json!({ "task": "next.1", "seq": 1, "state": "FAILED", "reason": "exit-code", "message": "exit 1", "at": NOW });
    let failed = events(json!({ "RecordStatus": { "agent": "a1", "status": status, "at": NOW + Millis(1) } }));
    assert_eq!(kinds(&failed), ["TASK_UPDATED"]);
    let update = &failed[0]["task_updated"];
    assert_eq!((&update["state"], &update["framework_id"]["value"]), (&json!("TASK_FAILED"), &json!("spark-1")));
    assert_eq!((&update["status"]["source"], &update["status"]["message"]), (&json!("SOURCE_EXECUTOR"), &json!("exit 1")));

    let lost = events(json!({ "MarkAgentUnreachable": { "agent": "a1", "at": NOW } }));
    assert_eq!(kinds(&lost), ["AGENT_REMOVED", "TASK_UPDATED", "TASK_UPDATED", "TASK_UPDATED"]);
    assert_eq!(lost[0]["agent_removed"], json!({ "agent_id": { "value": "a1" } }));
    let info = json!({
        "id": "a1", "host": "n1", "boot_id": "b", "resources": { "scalars": {}, "ports": {} }, "attributes": {},
        "systemd": 257, "version": "0.1.0", "enforces": [],
    });
    let mut admit = |version: &str| {
        let mut info = info.clone();
        info["version"] = version.into();
        let events = events(json!({ "AdmitAgent": { "info": info, "at": NOW } }));
        kinds(&events).into_iter().filter(|kind| kind.starts_with("AGENT")).collect::<Vec<String>>()
    };
    assert_eq!(admit("1"), ["AGENT_ADDED"]);
    assert_eq!(admit("2"), [""; 0], "it has only connected again");

    let info = json!({
        "name": "Flink", "user": "", "roles": ["data"], "failover_timeout": 0, "checkpoint": false, "capabilities": [],
        "labels": [],
    });
    let mut subscribe = |at: Timestamp| events(json!({ "SubscribeFramework": { "id": "f2", "info": info, "at": at } }));
    let added = subscribe(NOW);
    assert_eq!(kinds(&added), ["FRAMEWORK_ADDED"]);
    assert_eq!(added[0]["framework_added"]["framework"]["framework_info"]["name"], "Flink");
    assert_eq!(kinds(&subscribe(NOW + Millis(1))), ["FRAMEWORK_UPDATED"]);
    let removed = events(json!({ "RemoveFramework": { "id": "f2", "disconnected_since": null, "at": NOW } }));
    assert_eq!(kinds(&removed), ["FRAMEWORK_REMOVED"]);
    let info = &removed[0]["framework_removed"]["framework_info"];
    assert_eq!((&info["name"], &info["id"]["value"]), (&json!("Flink"), &json!("f2")));
}

#[test]
fn a_subscriber_that_is_behind_gets_the_name_of_a_removed_framework() {
    let (mut state, server) = (cluster(), server());
    let mut known = Known::new(&state);
    let info = json!({
        "name": "Flink", "user": "", "roles": ["data"], "failover_timeout": 0, "checkpoint": false, "capabilities": [],
        "labels": [],
    });
    let mut events = Vec::new();
    for command in [
        json!({ "SubscribeFramework": { "id": "f2", "info": info, "at": NOW } }),
        json!({ "RemoveFramework": { "id": "spark-1", "disconnected_since": null, "at": NOW } }),
    ] {
        let command: Command = serde_json::from_value(command).unwrap();
        events.extend(state.apply(&command).events);
    }
    // At the first event, the state does not have the removed framework any more.
    let cluster = Cluster { state: &state, offers: &[], ended: &[], server: &server };
    let news = events.iter().filter_map(|event| known.follow(event, || state.frameworks.clone()));
    let records: Vec<String> =
        news.filter_map(|news| news.to_record(cluster, Encoding::Json)).flat_map(String::from_utf8).collect();
    let removed = records.iter().find(|record| record.contains("FRAMEWORK_REMOVED")).unwrap();
    assert!(removed.contains(r#""name":"Spark""#), "{removed}");
}

#[test]
fn calls() {
    let agent = || AgentId::new("a1");
    let drain = |max_grace_period, mark_gone| Change::Drain { agent: agent(), max_grace_period, mark_gone };
    let drain_agent =
        |fields: &str| format!(r#"{{"type":"DRAIN_AGENT","drain_agent":{{"agent_id":{{"value":"a1"}}{fields}}}}}"#);
    for (body, expected) in [
        (r#"{"type":"GET_STATE"}"#.to_owned(), Call::Read(Read::State)),
        (r#"{"type":"GET_METRICS","get_metrics":{"timeout":{"nanoseconds":5}}}"#.to_owned(), Call::Read(Read::Metrics)),
        (r#"{"type":"SUBSCRIBE","subscribe":null}"#.to_owned(), Call::Subscribe),
        (drain_agent(""), Call::Change(drain(None, false))),
        (
            drain_agent(r#","max_grace_period":{"seconds":"90","nanos":5000000}"#),
            Call::Change(drain(Some(Millis(90_005)), false)),
        ),
        (
            drain_agent(r#","max_grace_period":{"nanoseconds":1000000},"mark_gone":true"#),
            Call::Change(drain(Some(Millis(1)), true)),
        ),
        (
            r#"{"type":"MARK_AGENT_GONE","mark_agent_gone":{"agent_id":{"value":"a1"}}}"#.to_owned(),
            Call::Change(Change::MarkGone(agent())),
        ),
        (
            r#"{"type":"TEARDOWN","teardown":{"framework_id":{"value":"f2"}}}"#.to_owned(),
            Call::Change(Change::Teardown(FrameworkId::new("f2"))),
        ),
        (
            r#"{"type":"READ_FILE","read_file":{"path":"x","offset":"7"}}"#.to_owned(),
            Call::Files(FileCall::Read { path: "x".into(), offset: 7, length: None }),
        ),
    ] {
        assert_eq!(read_call(Encoding::Json, body.as_bytes()), Ok(expected), "{body}");
    }
    for (body, is_supported, expected) in [
        ("{".to_owned(), true, "invalid call"),
        ("{}".to_owned(), true, "'type' must be a type of calls"),
        (r#"{"type":"GET_COFFEE"}"#.to_owned(), true, "'type' must be a type of calls"),
        (r#"{"type":"TEARDOWN"}"#.to_owned(), true, "needs 'teardown'"),
        (r#"{"type":"TEARDOWN","teardown":{}}"#.to_owned(), true, "framework_id"),
        (drain_agent(r#","max_grace_period":{"seconds":-1}"#), true, "must not be negative"),
        (r#"{"type":"GROW_VOLUME"}"#.to_owned(), false, "GROW_VOLUME is not supported"),
        (r#"{"type":"READ_FILE","read_file":{"path":"x","offset":-1}}"#.to_owned(), true, "read_file: offset"),
    ] {
        let (why, was_supported) = match read_call(Encoding::Json, body.as_bytes()) {
            Err(CallError::Invalid(why)) => (why, true),
            Err(CallError::Unsupported(why)) => (why, false),
            Ok(call) => panic!("{body}: {call:?}"),
        };
        assert_eq!((was_supported, why.contains(expected)), (is_supported, true), "{body}: {why}");
    }
}

#[test]
fn forms_of_older_endpoints() {
    let read = |endpoint: &str, fields: &[(&str, &str)]| {
        let fields: Vec<(String, String)> =
            fields.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        read_form(endpoint, &fields)
    };
    let cpus = r#"[{"name":"cpus","type":"SCALAR","scalar":{"value":1},"role":"eng","reservation":{}}]"#;
    let Ok(Change::Reserve { agent, source, resources }) = read("reserve", &[("slaveId", "a1"), ("resources", cpus)]) else {
        panic!("it is valid")
    };
    assert_eq!((agent.as_str(), source.len(), resources[0].role.as_deref()), ("a1", 0, Some("eng")));
    assert_eq!(read("teardown", &[("frameworkId", "f2")]), Ok(Change::Teardown(FrameworkId::new("f2"))));
    for (endpoint, fields, expected) in [
        ("teardown", [("x", "")], "the form needs 'frameworkId'"),
        ("unreserve", [("resources", cpus)], "the form needs 'slaveId'"),
        ("create-volumes", [("slaveId", "a1")], "the form needs 'volumes'"),
    ] {
        assert_eq!(read(endpoint, &fields), Err(expected.to_owned()));
    }
    assert!(read("unreserve", &[("slaveId", "a1"), ("resources", "[")]).is_err_and(|why| why.starts_with("'resources' is")));
}
