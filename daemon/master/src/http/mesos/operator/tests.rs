//! The choice of tasks, and the metrics, in a cluster with three tasks of one framework.

use super::*;
use drover_core::model::cluster::agent::Cordon;
use drover_core::model::ids::AgentId;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::Command;
use drover_mesos::operator::Master;
use serde_json::{Value, json};

const NOW: Timestamp = Timestamp(1_704_103_200_000);

fn apply(state: &mut ClusterState, command: Value) {
    let command: Command = serde_json::from_value(command).unwrap();
    assert_eq!(state.apply(&command).result, Ok(()), "{command:?}");
}

/// The tasks `a`, `b` and `c` are launched in this order. Each uses one of four CPUs.
pub(super) fn cluster() -> ClusterState {
    let amounts = |cpus: u64| json!({ "cpus_milli": cpus * 1000, "mem_bytes": 1 << 30, "disk_bytes": 0, "gpus": 0 });
    let agent = json!({
        "id": "a1", "host": "n1", "boot_id": "b", "resources": { "scalars": { "*": amounts(4) }, "ports": {} }, "attributes": {},
        "systemd": 257, "version": "0.1.0", "enforces": [], "runs_framework_tasks": true,
    });
    let framework = json!({
        "name": "Spark", "user": "", "roles": ["data"], "failover_timeout": 0, "checkpoint": false, "capabilities": [], "labels": [],
    });
    let mut state = ClusterState::at_newest_version();
    apply(&mut state, json!({ "AdmitAgent": { "info": agent, "at": NOW } }));
    apply(&mut state, json!({ "SubscribeFramework": { "id": "spark-1", "info": framework, "at": NOW } }));
    for (number, name) in (1..).zip(["a", "b", "c"]) {
        let spec = json!({
            "owner": { "framework": { "framework": "spark-1", "task": name, "role": "data" } }, "program": { "shell": "x" },
            "env": {}, "resources": amounts(1), "kill_grace": 1, "properties": {},
        });
        let allocation =
            json!({ "scalars": { "*": { "cpus_milli": 1000, "mem_bytes": 0, "disk_bytes": 0, "gpus": 0 } }, "ports": [] });
        let launch = json!({ "task": format!("{name}.{number}"), "agent": "a1", "allocation": allocation, "spec": spec });
        apply(&mut state, json!({ "LaunchTask": { "launch": launch, "at": NOW + Millis(number) } }));
    }
    state
}

#[test]
fn the_newest_tasks_are_first() {
    let state = cluster();
    for (parameters, expected) in [
        ("", "c b a"),
        ("order=asc", "a b c"),
        ("limit=2", "c b"),
        ("limit=2&offset=1", "b a"),
        ("limit=-1&order=des", "c b a"),
        ("limit=0", ""),
        ("limit=x&offset=-1", "c b a"),
        ("offset=9", ""),
        ("task_id=b", "b"),
        ("task_id=b.2", ""),
        ("framework_id=spark-1", "c b a"),
        ("framework_id=apps", ""),
    ] {
        let pairs = parameters.split('&').filter_map(|pair| pair.split_once('='));
        let pairs: Vec<(String, String)> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let selected: Vec<&str> = select_tasks(&state, &[], &pairs).into_iter().map(task_id).collect();
        assert_eq!(selected.join(" "), expected, "{parameters}");
    }
}

#[test]
fn only_the_leader_reports_metrics_of_the_cluster() {
    let state = cluster();
    let master = Master { name: "m1".into(), host: "10.0.0.1".into(), port: 7070 };
    let other = Master { name: "m2".into(), ..master.clone() };
    let metrics = |leader: &Master| {
        let leader = Some(leader.clone());
        let server = ServerInfo { master: master.clone(), leader, cluster_name: None, webui_url: None, started_at: NOW };
        metrics::snapshot(Cluster { state: &state, offers: &[], ended: &[], server: &server }, NOW + Millis(1500))
    };
    let (leader, follower) = (metrics(&master), metrics(&other));
    assert!(leader.keys().eq(follower.keys()));
    for (name, of_leader, of_follower) in [
        ("master/elected", 1.0, 0.0),
        ("master/uptime_secs", 1.5, 1.5),
        ("master/cpus_total", 4.0, 0.0),
        ("master/cpus_percent", 0.75, 0.0),
        ("master/mem_total", 1024.0, 0.0),
        ("master/slaves_active", 1.0, 0.0),
        ("master/slaves_unreachable", 0.0, 0.0),
        ("master/frameworks_active", 3.0, 0.0),
        ("master/tasks_staging", 3.0, 0.0),
        ("master/tasks_running", 0.0, 0.0),
    ] {
        assert_eq!((leader[name], follower[name]), (of_leader, of_follower), "{name}");
    }
    assert!(leader.contains_key("master/tasks_failed"));
}

#[test]
fn a_cordoned_agent_is_connected_but_not_active() {
    let mut state = cluster();
    let cordon = Some(Box::new(Cordon { since: NOW, drain: None }));
    assert_eq!(state.apply(&Command::CordonAgent { agent: AgentId::new("a1"), cordon, at: NOW }).result, Ok(()));
    let master = Master { name: "m1".into(), host: "10.0.0.1".into(), port: 7070 };
    let leader = Some(master.clone());
    let server = ServerInfo { master, leader, cluster_name: None, webui_url: None, started_at: NOW };
    let metrics = metrics::snapshot(Cluster { state: &state, offers: &[], ended: &[], server: &server }, NOW);
    let counts = ["connected", "active", "inactive"].map(|kind| metrics[&format!("master/slaves_{kind}")]);
    assert_eq!(counts, [1.0, 0.0, 1.0]);
}

#[test]
fn the_leader_is_named_without_a_scheme() {
    let master = Master { name: "m1".into(), host: "fd00::1".into(), port: 7070 };
    let leader = Some(master.clone());
    let server = ServerInfo { master, leader, cluster_name: None, webui_url: None, started_at: NOW };
    let response = redirect(&server);
    assert_eq!(response.status, StatusCode::TEMPORARY_REDIRECT);
    assert_eq!(response.headers[LOCATION], "//[fd00::1]:7070");
    assert_eq!(redirect(&ServerInfo { leader: None, ..server }).status, StatusCode::SERVICE_UNAVAILABLE);
}
