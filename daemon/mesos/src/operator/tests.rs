//! A cluster with one agent, one task of each kind and a registered framework, as tools for Mesos see it.

use super::*;
use drover_core::leader::offers::Offer;
use drover_core::model::apps::app::{App, Failures, PortDefinition, Program};
use drover_core::model::cluster::agent::unreserved;
use drover_core::model::ids::{AgentId, AppId, OfferId, Role, TaskId};
use drover_core::model::table::Table;
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::ClusterState;
use drover_core::state::{AppRecord, Command};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use task::Task;

pub(super) const NOW: Timestamp = Timestamp(1_704_103_200_000);

fn amounts(cpus_milli: u64, mebibytes: u64) -> Value {
    json!({ "cpus_milli": cpus_milli, "mem_bytes": mebibytes << 20, "disk_bytes": 0, "gpus": 0 })
}

pub(super) fn apply(state: &mut ClusterState, command: Value) {
    let command: Command = serde_json::from_value(command).unwrap();
    assert_eq!(state.apply(&command).result, Ok(()), "{command:?}");
}

/// Adds a running task that uses half a CPU and 128 MiB.
fn add_task(state: &mut ClusterState, id: &str, owner: Value, ports: &[u16]) {
    let check =
        json!({ "probe": { "command": "true" }, "grace": 1, "interval": 1, "timeout": 1, "max_failures": 3, "delay": 1 });
    let spec = json!({
        "owner": owner, "program": { "shell": "x" }, "env": { "PASSWORD": "s3cret" }, "resources": amounts(500, 128),
        "kill_grace": 1, "properties": {}, "checks": { "health": [check] },
    });
    let task = json!({
        "id": id, "agent": "a1", "host": "n1", "address": "10.0.0.7", "spec": spec,
        "allocation": { "scalars": { "*": amounts(500, 128) }, "ports": ports }, "state": "RUNNING", "reason": "normal",
        "message": "", "seq": 1, "staged_at": NOW, "started_at": NOW + Millis(1500), "invocation": "0f3c",
        "health": { "checks": [{ "verdict": "healthy" }] },
    });
    state.tasks.insert(TaskId::new(id), serde_json::from_value(task).unwrap());
}

pub(super) fn cluster() -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    let resources =
        json!({ "scalars": { "*": amounts(4000, 8192), "db": amounts(500, 512) }, "ports": { "*": [[31000, 31009]] } });
    let info = json!({
        "id": "a1", "host": "n1", "address": "10.0.0.7", "boot_id": "b", "resources": resources,
        "attributes": { "region": "eu", "zone": "eu-1" }, "systemd": 257, "version": "0.1.0", "enforces": [],
    });
    apply(&mut state, json!({ "AdmitAgent": { "info": info, "at": NOW } }));
    let spark = json!({
        "name": "Spark", "user": "root", "roles": ["data"], "failover_timeout": 60_000, "checkpoint": false,
        "capabilities": ["PARTITION_AWARE"], "hostname": "n9", "labels": [["team", "data"], ["beta", null]],
    });
    apply(&mut state, json!({ "SubscribeFramework": { "id": "spark-1", "info": spark, "at": NOW } }));
    apply(&mut state, json!({ "SetRoleWeight": { "role": "data", "weight_milli": 2500, "at": NOW } }));

    let mut web = App::new(AppId::parse("/shop/web").unwrap(), Program::Shell("x".into()));
    web.labels = BTreeMap::from([("team".to_owned(), "shop".to_owned())]);
    let labels = BTreeMap::from([("tier".to_owned(), "front".to_owned())]);
    web.ports = vec![PortDefinition { port: 10_000, protocol: "udp,tcp".into(), name: Some("http".into()), labels }];
    let record = AppRecord {
        app: web.clone(),
        versions: Table::default(),
        failures: Failures::default(),
        last_failure: None,
        ends: Vec::new(),
        failed_exits: Vec::new(),
        is_rerun_due: false,
        failures_by_agent: Default::default(),
        ownership: None,
        data_nodes: Vec::new(),
        rollout: None,
        failed_rollout: None,
        one_offs: Vec::new(),
        unprepared: Vec::new(),
        unproven: Vec::new(),
        finished: Default::default(),
        prefetched: Default::default(),
    };
    state.apps.insert(web.id, record);
    add_task(&mut state, "shop_web.1", json!({ "app": { "app": "/shop/web", "version": NOW } }), &[31000]);
    add_task(&mut state, "ct:1:0:backup:", json!({ "run": { "job": "backup", "run": "backup@1", "attempt": 0 } }), &[]);
    add_task(&mut state, "stage.7", json!({ "framework": { "framework": "spark-1", "task": "stage", "role": "data" } }), &[]);
    state.rebuild_indexes();
    state
}

/// The cluster with an executor of the framework, and a task in it.
pub(super) fn cluster_with_executor() -> ClusterState {
    let mut state = cluster();
    for (id, name, executor) in [
        ("e1.1", "e1", json!({ "process": { "info": "", "framework": "Spark", "user": "" } })),
        ("t1.1", "t1", json!({ "task": { "process": "e1.1", "executor": "e1", "info": "" } })),
    ] {
        add_task(&mut state, id, json!({ "framework": { "framework": "spark-1", "task": name, "role": "data" } }), &[]);
        let mut task = state.tasks[id].clone();
        Arc::make_mut(&mut task.spec).executor = serde_json::from_value(executor).unwrap();
        state.tasks.insert(TaskId::new(id), task);
    }
    state.rebuild_indexes();
    state
}

pub(super) fn offer() -> Arc<Offer> {
    let scalars = Scalars { cpus_milli: 1000, mem_bytes: 1 << 30, ..Scalars::default() };
    Arc::new(Offer {
        id: OfferId::new("o1"),
        framework: FrameworkId::new("spark-1"),
        role: Role::new("data"),
        agent: AgentId::new("a1"),
        resources: unreserved(scalars, Ports::default()).into(),
        made_at: Duration::ZERO,
    })
}

pub(super) fn server() -> ServerInfo {
    let master = Master { name: "m1".into(), host: "10.0.0.1".into(), port: 7070 };
    ServerInfo {
        leader: Some(master.clone()),
        master,
        cluster_name: Some("test".into()),
        webui_url: Some("https://m1:7070/ui/".into()),
        started_at: NOW,
    }
}

/// Compares the JSON of `value` with the concatenation of `expected`.
pub(super) fn check(value: &impl Serialize, expected: &[&str]) {
    assert_eq!(serde_json::to_string(value).unwrap(), expected.concat());
}

#[test]
fn the_statistics_of_an_executor_have_the_limits_of_its_tasks_too() {
    let state = cluster_with_executor();
    let counters = ["e1.1", "shop_web.1", "e1.1", "unknown.1"].map(|task| {
        serde_json::from_value(json!({ "task": task, "atMs": 1500, "cpuUserUs": 2_500_000, "memBytes": 7 })).unwrap()
    });
    let one = state.tasks["e1.1"].spec.resources.clone();
    let expected = |id: &str, name: &str, framework: &str, tasks: u64| {
        let statistics = json!({
            "timestamp": 1.5, "cpus_limit": (tasks * one.cpus_milli) as f64 / 1e3, "cpus_user_time_secs": 2.5,
            "mem_limit_bytes": tasks * one.mem_bytes, "mem_total_bytes": 7,
        });
        json!({ "executor_id": id, "executor_name": name, "framework_id": framework, "source": id, "statistics": statistics })
    };
    let of = |agent: &str| serde_json::to_value(statistics(&state, &AgentId::new(agent), &counters)).unwrap();
    assert_eq!(of("a1"), json!([expected("e1", "e1", "spark-1", 2), expected("shop_web.1", "/shop/web", "apps", 1)]));
    assert_eq!(of("a2"), json!([]), "a node cannot report the tasks of another");
}

#[test]
fn a_task_has_its_limits() {
    let state = cluster();
    let mut task = state.tasks["shop_web.1"].clone();
    let limits = &mut Arc::make_mut(&mut task.spec).options.limits;
    (limits.cpus_milli, limits.mem_bytes) = (Some(u64::MAX), Some(512 << 20));
    assert_eq!(serde_json::to_value(Task::new(&state, &task)).unwrap()["limits"], json!({ "cpus": "Infinity", "mem": 512.0 }));
}

#[test]
fn an_agent() {
    let (state, server, offers) = (cluster(), server(), [offer()]);
    let cluster = Cluster { state: &state, offers: &offers, ended: &[], server: &server };
    let agent: Vec<Agent<'_>> = registered_agents(cluster).map(Agent::from).collect();
    check(
        &agent,
        &[
            r#"[{"id":"a1","hostname":"n1","port":5051,"pid":"slave(1)@10.0.0.7:5051","#,
            r#""attributes":{"region":"eu","zone":"eu-1"},"#,
            r#""domain":{"fault_domain":{"region":{"name":"eu"},"zone":{"name":"eu-1"}}},"registered_time":1704103200.0,"#,
            r#""resources":{"cpus":4.5,"gpus":0,"mem":8704,"disk":0,"ports":"[31000-31009]"},"#,
            r#""used_resources":{"cpus":1.5,"gpus":0,"mem":384,"disk":0,"ports":"[31000-31000]"},"#,
            r#""offered_resources":{"cpus":1,"gpus":0,"mem":1024,"disk":0},"#,
            r#""reserved_resources":{"db":{"cpus":0.5,"gpus":0,"mem":512,"disk":0}},"#,
            r#""unreserved_resources":{"cpus":4,"gpus":0,"mem":8192,"disk":0,"ports":"[31000-31009]"},"#,
            r#""active":true,"deactivated":false,"version":"1.11.0","#,
            r#""capabilities":["MULTI_ROLE","HIERARCHICAL_ROLE","RESERVATION_REFINEMENT","AGENT_DRAINING"]}]"#,
        ],
    );
    let details = registered_agents(cluster).map(AgentDetails::from).next();
    let details = serde_json::to_value(details).unwrap();
    let scalar = |name: &str, value: f64, role: &str| json!({ "name": name, "type": "SCALAR", "scalar": { "value": value }, "role": role });
    assert_eq!(details["reserved_resources_full"]["db"][0], scalar("cpus", 0.5, "db"));
    let ports =
        json!({ "name": "ports", "type": "RANGES", "ranges": { "range": [{ "begin": 31000, "end": 31000 }] }, "role": "*" });
    assert_eq!((&details["used_resources_full"][0], &details["used_resources_full"][2]), (&scalar("cpus", 1.5, "*"), &ports));
}

#[test]
fn an_agent_that_is_drained() {
    let (mut state, server) = (cluster(), server());
    // It was cordoned an hour before.
    let before = Timestamp(NOW.0 - 3_600_000);
    let drain = json!({ "since": NOW, "deadline": NOW + Millis(60_000) });
    for cordon in [json!({ "since": before }), json!({ "since": NOW, "drain": drain })] {
        apply(&mut state, json!({ "CordonAgent": { "agent": "a1", "cordon": cordon, "at": NOW } }));
    }
    let agent = |state: &ClusterState| {
        let row = registered_agents(Cluster { state, offers: &[], ended: &[], server: &server }).next().unwrap();
        serde_json::to_value(Agent::from(row)).unwrap()
    };
    let draining = agent(&state);
    let config = json!({ "max_grace_period": { "nanoseconds": 60_000_000_000_i64 }, "mark_gone": false });
    assert_eq!(draining["drain_info"], json!({ "state": "DRAINING", "config": config }));
    assert_eq!((&draining["active"], &draining["deactivated"]), (&json!(false), &json!(true)));
    assert_eq!(draining["estimated_drain_start_time_seconds"], 1_704_103_200.0);
    state.tasks.clear();
    state.rebuild_indexes();
    assert_eq!(agent(&state)["drain_info"]["state"], "DRAINED");
}

#[test]
fn an_instance_of_an_app() {
    let state = cluster();
    check(
        &Task::new(&state, &state.tasks["shop_web.1"]),
        &[
            r#"{"id":"shop_web.1","name":"web.shop","framework_id":"apps","executor_id":"","slave_id":"a1","state":"TASK_RUNNING","#,
            r#""resources":{"cpus":0.5,"gpus":0,"mem":128,"disk":0,"ports":"[31000-31000]"},"role":"apps","#,
            r#""statuses":[{"state":"TASK_RUNNING","timestamp":1704103201.5,"healthy":true,"#,
            r#""container_status":{"container_id":{"value":"0f3c"},"#,
            r#""network_infos":[{"ip_addresses":[{"protocol":"IPv4","ip_address":"10.0.0.7"}]}]}}],"#,
            r#""labels":[{"key":"team","value":"shop"}],"#,
            r#""discovery":{"visibility":"FRAMEWORK","name":"web.shop","ports":{"ports":["#,
            r#"{"number":31000,"name":"http","protocol":"udp","labels":{"labels":[{"key":"tier","value":"front"}]}},"#,
            r#"{"number":31000,"name":"http","protocol":"tcp","labels":{"labels":[{"key":"tier","value":"front"}]}}]}}}"#,
        ],
    );
}

#[test]
fn a_registered_framework() {
    let (mut state, server, offers) = (cluster(), server(), [offer()]);
    apply(&mut state, json!({ "MarkAgentUnreachable": { "agent": "a1", "at": NOW + Millis(2500) } }));
    let cluster = Cluster { state: &state, offers: &offers, ended: &[], server: &server };
    let frameworks: Vec<Framework<'_>> = frameworks_with_tasks(cluster).map(Framework::from).collect();
    check(
        &frameworks[2],
        &[
            r#"{"id":"spark-1","name":"Spark","hostname":"n9","active":true,"connected":true,"recovered":false,"#,
            r#""capabilities":["PARTITION_AWARE"],"used_resources":{"cpus":0.5,"gpus":0,"mem":128,"disk":0},"#,
            r#""offered_resources":{"cpus":1,"gpus":0,"mem":1024,"disk":0},"user":"root","failover_timeout":60.0,"checkpoint":false,"#,
            r#""registered_time":1704103200.0,"reregistered_time":1704103200.0,"unregistered_time":0.0,"#,
            r#""resources":{"cpus":1.5,"gpus":0,"mem":1152,"disk":0},"role":"data","#,
            r#""labels":[{"key":"team","value":"data"},{"key":"beta"}],"tasks":[],"unreachable_tasks":["#,
            r#"{"id":"stage","name":"stage","framework_id":"spark-1","executor_id":"","slave_id":"a1","state":"TASK_UNREACHABLE","#,
            r#""resources":{"cpus":0.5,"gpus":0,"mem":128,"disk":0},"role":"data","statuses":["#,
            r#"{"state":"TASK_RUNNING","timestamp":1704103201.5,"healthy":true,"container_status":{"container_id":{"value":"0f3c"},"#,
            r#""network_infos":[{"ip_addresses":[{"protocol":"IPv4","ip_address":"10.0.0.7"}]}]}},"#,
            r#"{"state":"TASK_UNREACHABLE","timestamp":1704103202.5,"container_status":{"container_id":{"value":"0f3c"},"#,
            r#""network_infos":[{"ip_addresses":[{"protocol":"IPv4","ip_address":"10.0.0.7"}]}]}}]}],"#,
            r#""completed_tasks":[],"offers":[{"id":"o1","framework_id":"spark-1","slave_id":"a1","#,
            r#""resources":{"cpus":1,"gpus":0,"mem":1024,"disk":0}}],"executors":[]}"#,
        ],
    );
}

#[test]
fn the_state_has_what_tools_read() {
    let (mut state, server, offers) = (cluster(), server(), [offer()]);
    let render = |state: &ClusterState, view: fn(Cluster<'_>) -> Value| {
        view(Cluster { state, offers: &offers, ended: &[], server: &server })
    };
    let text = render(&state, |cluster| serde_json::to_value(super::state(cluster)).unwrap());
    assert!(!text.to_string().contains("s3cret"), "{text}");
    assert_eq!((&text["pid"], &text["leader"], &text["id"]), (&json!("master@10.0.0.1:7070"), &text["pid"], &json!("m1")));
    assert_eq!((&text["activated_slaves"], &text["unreachable_slaves"]), (&json!(1), &json!(0)));
    let tasks = |framework: &Value| {
        (framework["name"].as_str().unwrap().to_owned(), framework["tasks"][0]["name"].as_str().unwrap().to_owned())
    };
    let names: Vec<(String, String)> = text["frameworks"].as_array().unwrap().iter().map(tasks).collect();
    let expected = [("marathon", "web.shop"), ("chronos", "ChronosTask:backup"), ("Spark", "stage")];
    assert_eq!(names, expected.map(|(name, task)| (name.to_owned(), task.to_owned())));

    let summary = render(&state, |cluster| serde_json::to_value(state_summary(cluster)).unwrap());
    assert_eq!((&summary["slaves"][0]["TASK_RUNNING"], &summary["frameworks"][0]["TASK_RUNNING"]), (&json!(3), &json!(1)));
    assert_eq!(summary["slaves"][0]["framework_ids"], json!(["apps", "jobs", "spark-1"]));
    assert_eq!(summary["frameworks"][2]["slave_ids"], json!(["a1"]));

    let roles = render(&state, |cluster| serde_json::to_value(roles(cluster)).unwrap());
    let of_role = |role: &Value| (role["name"].clone(), role["weight"].clone(), role["frameworks"].clone());
    let listed: Vec<(Value, Value, Value)> = roles["roles"].as_array().unwrap().iter().map(of_role).collect();
    let expected = [
        (json!("apps"), json!(1), json!(["apps"])),
        (json!("data"), json!(2.5), json!(["spark-1"])),
        (json!("db"), json!(1), json!([])),
        (json!("jobs"), json!(1), json!(["jobs"])),
    ];
    assert_eq!(listed, expected);
    assert_eq!(roles["roles"][1]["resources"], json!({ "cpus": 1.5, "gpus": 0, "mem": 1152, "disk": 0 }));

    let with_executor = render(&cluster_with_executor(), |cluster| serde_json::to_value(super::state(cluster)).unwrap());
    let spark = &with_executor["frameworks"][2];
    let tasks: Vec<&Value> = spark["tasks"].as_array().unwrap().iter().map(|task| &task["executor_id"]).collect();
    assert_eq!((&spark["executors"][0]["executor_id"], tasks), (&json!("e1"), vec![&json!(""), &json!("e1")]));
    assert_eq!(spark["used_resources"]["mem"], json!(384));

    apply(&mut state, json!({ "MarkAgentUnreachable": { "agent": "a1", "at": NOW } }));
    let text = render(&state, |cluster| serde_json::to_value(super::state(cluster)).unwrap());
    assert_eq!((&text["slaves"], &text["unreachable_slaves"]), (&json!([]), &json!(1)));
}
