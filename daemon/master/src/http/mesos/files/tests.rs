//! Parameters, paths, access and downloads.

use super::*;
use crate::http::request::decode_pairs;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::GroupId;
use drover_core::state::ClusterState;
use http_body_util::BodyExt;
use serde_json::json;
use std::future::ready;

/// An app, a job and a framework on the node n1. The framework has the executor `e` there and on n2.
fn cluster() -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    let mut apply = |command: Value| assert_eq!(state.apply(&serde_json::from_value(command).unwrap()).result, Ok(()));
    let amounts = |cpus: u64| json!({ "cpus_milli": cpus, "mem_bytes": 0, "disk_bytes": 0, "gpus": 0 });
    for number in [1, 2] {
        let info = json!({
            "id": format!("a{number}"), "host": format!("n{number}"), "boot_id": "b", "attributes": {}, "systemd": 257,
            "resources": { "scalars": { "*": amounts(1000) }, "ports": {} }, "version": "0.1.0", "enforces": [],
            "runs_framework_tasks": true, "runs_executors": true,
        });
        apply(json!({ "AdmitAgent": { "info": info, "at": 1 } }));
    }
    let info = json!({
        "name": "f", "user": "", "roles": ["data"], "failover_timeout": 0, "checkpoint": false, "capabilities": [], "labels": [],
    });
    apply(json!({ "SubscribeFramework": { "id": "f-1", "info": info, "at": 1 } }));
    let executor = json!({ "process": { "info": "", "framework": "f", "user": "" } });
    for (id, name, agent, executor) in [
        ("t.1", "t", "a1", Value::Null),
        ("e.1", "e", "a1", executor.clone()),
        ("e.2", "e", "a2", executor),
        ("in.1", "in", "a2", json!({ "task": { "process": "e.2", "executor": "e", "info": "" } })),
    ] {
        let spec = json!({
            "owner": { "framework": { "framework": "f-1", "task": name, "role": "data" } }, "program": { "shell": "x" },
            "env": {}, "resources": amounts(1), "kill_grace": 1, "properties": {}, "executor": executor,
        });
        let allocation = json!({ "scalars": { "*": amounts(1) }, "ports": [] });
        apply(
            json!({ "LaunchTask": { "launch": { "task": id, "agent": agent, "allocation": allocation, "spec": spec }, "at": 1 } }),
        );
    }
    for (id, workload) in [
        ("shop_web.1", json!({ "app": { "app": "/shop/web", "version": 1 } })),
        ("ct:1:0:backup:", json!({ "run": { "job": "backup", "run": "backup@1", "attempt": 0 } })),
    ] {
        let mut task = state.tasks["t.1"].clone();
        task.id = drover_core::model::ids::TaskId::new(id);
        Arc::make_mut(&mut task.spec).workload = serde_json::from_value(workload).unwrap();
        state.tasks.insert(task.id.clone(), task);
    }
    state
}

#[test]
fn a_path_names_a_task_by_the_ids_of_mesos_or_of_drover() {
    let state = cluster();
    for (path, expected) in [
        ("/tasks/t.1", Ok("n1 t.1 ")),
        ("tasks//t.1/./a/b/", Ok("n1 t.1 a/b")),
        ("/tasks/in.1/stdout", Ok("n2 e.2 stdout")),
        ("/slaves/n2/tasks/old.1/a", Ok("n2 old.1 a")),
        ("/frameworks/f-1/executors/t/runs/latest/a", Ok("n1 t.1 a")),
        ("/frameworks/apps/executors/shop_web.1/runs/latest", Ok("n1 shop_web.1 ")),
        ("/slaves/a2/frameworks/f-1/executors/e/runs/latest", Ok("n2 e.2 ")),
        ("/frameworks/f-1/executors/e/runs/latest", Err(400)),
        ("/tasks/shop_web.1/../t.1", Err(400)),
        ("/frameworks/f-1/executors/in/runs/latest", Err(404)),
        ("/frameworks/jobs/executors/shop_web.1/runs/latest", Err(404)),
        ("/tasks/old.1", Err(404)),
        ("/slaves/n3/tasks/t.1", Err(404)),
        ("/etc/shadow", Err(404)),
    ] {
        let found =
            locate(&state, Vec::new, None, &Grant::Admin, path).map(|at| format!("{} {} {}", at.host, at.task, at.path));
        assert_eq!(found.as_deref().map_err(|rejected| rejected.0.as_u16()), expected, "{path}");
    }
}

#[test]
fn only_those_who_may_write_the_app_job_or_framework_read_its_files() {
    let state = cluster();
    let deployer = |path: &str, role: Option<&str>| Grant::Deployer {
        path: GroupId::parse(path).unwrap(),
        exec: false,
        resource_roles: role.map(drover_core::model::ids::Role::new).into_iter().collect(),
    };
    let grants = [
        ('v', Grant::Viewer),
        ('o', deployer("/other", None)),
        ('d', deployer("/shop", None)),
        ('r', deployer("/", None)),
        ('f', deployer("/other", Some("data"))),
        ('j', deployer("/", Some("jobs"))),
    ];
    for (path, allowed) in [
        ("/tasks/shop_web.1", "drj"),
        ("/slaves/n1/tasks/shop_web.1", "drj"),
        ("/slaves/n2/tasks/shop_web.1", "r"),
        ("/slaves/n1/tasks/shop_web.0", "r"),
        ("/tasks/ct:1:0:backup:", "rj"),
        ("/frameworks/f-1/executors/t/runs/latest", "rf"),
    ] {
        for (letter, grant) in &grants {
            let rejected = locate(&state, Vec::new, None, grant, path).err().map(|rejected| rejected.0);
            assert_eq!(rejected, (!allowed.contains(*letter)).then_some(StatusCode::FORBIDDEN), "{path} by {grant}");
        }
    }
}

#[test]
fn all_errors_of_the_parameters_are_reported() {
    let parse = |query: &str| parse(drover_api::routes::Mesos::ReadFile, &decode_pairs(query)).map(|(_, request)| request);
    assert_eq!(parse("path=x&offset=-1&length=-1"), Ok(FileRequest::Read { offset: None, length: None }));
    assert_eq!(parse("path=x&offset=3&length=0"), Ok(FileRequest::Read { offset: Some(3), length: Some(0) }));
    let all = "'path' is missing; 'offset' must be a number of bytes, or -1; 'length' must be a number of bytes, or -1";
    assert_eq!(parse("offset=-2&length=x"), Err(Rejected(StatusCode::BAD_REQUEST, all.to_owned())));
}

#[tokio::test]
async fn a_download_has_the_size_of_the_file_at_its_start_or_fails() {
    let page = |identity, text: &str| Page { size: 6, identity, bytes: text.into() };
    for (case, identity, later, expected) in [
        ("unchanged", 1, Some("abcdef"), Some("abcdef")),
        ("grown", 1, Some("abcdefgh"), Some("abcdef")),
        ("truncated", 1, Some("abcd"), None),
        ("replaced", 2, Some("abcdef"), None),
        ("the node is lost", 1, None, None),
    ] {
        let fetch = move |offset: u64| {
            let rest = later.map(|text| text.chars().skip(offset as usize).take(3).collect::<String>());
            ready(rest.map(|rest| page(identity, &rest)).ok_or(Rejected(StatusCode::SERVICE_UNAVAILABLE, String::new())))
        };
        let response = download::response("a\"\r\né.html", page(1, "ab"), fetch);
        assert_eq!(response.headers()["content-disposition"], "attachment; filename=\"a____.html\"");
        let body = response.into_body().collect().await.ok().map(|body| body.to_bytes());
        assert_eq!(body.as_deref(), expected.map(str::as_bytes), "{case}");
    }
}
