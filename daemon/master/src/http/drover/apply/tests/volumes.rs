//! Applies definitions that mount each other's volumes.

use super::{Cluster, app, errors, job};
use drover_core::model::ids::{AgentId, AppId, VolumeId};
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use serde_json::{Value, json};

fn own(name: &str) -> Value {
    json!({"name": name, "path": name})
}

fn borrowed(name: &str, of: &str) -> Value {
    json!({"name": name, "path": "in", "of": of, "readOnly": true})
}

fn with(id: &str, volumes: &[Value]) -> Value {
    match id.starts_with('/') {
        true => app(id, json!({"volumes": volumes})),
        false => job(id, json!({"schedule": "@daily", "group": "/shop", "volumes": volumes})),
    }
}

#[test]
fn of_must_name_one_owner_that_can_run_first() {
    let db = || with("/shop/db", &[own("data")]);
    for (apps, jobs, expect) in [
        (vec![db()], vec![with("backup", &[borrowed("data", "db")])], None),
        (vec![with("/shop/web", &[borrowed("data", "backup")])], vec![with("backup", &[own("data")])], None),
        (vec![db()], vec![with("backup", &[borrowed("wal", "db")])], Some("/jobs/0/volumes/0/of: no other app or job db")),
        (
            vec![db(), with("/blog/web", &[borrowed("data", "db")])],
            vec![],
            Some("/apps/1/volumes(0)/of: no other app or job db"),
        ),
        (
            vec![db(), with("/blog/web", &[borrowed("data", "/shop/db")])],
            vec![],
            Some("/apps/1/volumes(0)/of: must be an app or"),
        ),
        (
            vec![db(), with("/shop/web", &[borrowed("data", "db")])],
            vec![with("db", &[own("data")])],
            Some("/apps/1/volumes(0)/of: both"),
        ),
        (
            vec![with("/shop/db", &[own("data"), borrowed("dumps", "backup")])],
            vec![with("backup", &[own("dumps"), borrowed("data", "db")])],
            Some("/apps/0/volumes(1)/of: backup would never make its volume dumps"),
        ),
    ] {
        let found = Cluster::new().apply_request(&json!({"apps": apps, "jobs": jobs})).err().map(errors).unwrap_or_default();
        assert!(
            found.first().map(|error| expect.is_some_and(|expect| error.starts_with(expect))).unwrap_or(expect.is_none()),
            "{found:?}"
        );
    }
}

#[test]
fn a_plan_warns_of_data_that_is_no_longer_mounted() {
    let mut cluster = Cluster::new();
    cluster.apply_request(&json!({"apps": [with("/db", &[own("data"), own("unused")])], "owner": "git"})).unwrap();
    cluster.settle();
    let volume = Volume {
        id: VolumeId::new("v"),
        owner: VolumeOwner::App(AppId::parse("/db").unwrap()),
        name: "data".into(),
        instance: 0,
        agent: AgentId::new("a"),
        host: "n1".into(),
        size: None,
        created_at: Timestamp(0),
        is_new: false,
        version: None,
        phase: Default::default(),
    };
    cluster.state.volumes.insert(volume.id.clone(), volume);
    cluster.state.rebuild_indexes();
    for (apps, expect) in [
        (vec![with("/db", &[own("data")])], None),
        (vec![with("/db", &[])], Some("no longer mounts")),
        (vec![with("/db", &[own("pgdata")])], Some("starts with an empty volume pgdata, and no longer mounts")),
        (vec![], Some("is removed, and leaves")),
    ] {
        let warnings = cluster.plan(&json!({"apps": apps, "owner": "git"})).unwrap().response.warnings;
        let expect = expect
            .map(|what| format!("/db {what} /db:data:0 on n1. The data stays; `drover volumes show /db:data:0` shows it"));
        assert_eq!(warnings, Vec::from_iter(expect));
    }
}

#[test]
fn a_plan_warns_if_a_group_with_apps_loses_a_job() {
    let files = |apps: &[&str], group: &str| {
        let apps: Vec<Value> = apps.iter().map(|id| with(id, &[])).collect();
        json!({"apps": apps, "jobs": [job("backup", json!({"schedule": "@daily", "group": group}))], "owner": "git"})
    };
    let mut cluster = Cluster::new();
    cluster.apply_request(&files(&["/shop/data/db"], "/shop")).unwrap();
    cluster.settle();
    for (app, group, warns) in [
        ("/shop/data/db", "/shop", false),
        ("/shop/data/db", "/staging", true),
        ("/shop/data/db", "/shop/staging", true),
        ("/staging/db", "/staging", false),
    ] {
        let warnings = cluster.plan(&files(&[app], group)).unwrap().response.warnings;
        assert_eq!(warnings.iter().any(|one| one.starts_with("/shop loses its job backup")), warns, "{app} {group}");
    }
}

#[test]
fn a_copy_of_a_file_takes_no_job_from_its_original() {
    let file = |apps: &str, group: Option<&str>, command: &str| {
        let apps: Vec<Value> = apps.split_whitespace().map(|id| with(id, &[])).collect();
        json!({"apps": apps, "jobs": [job("backup", json!({"schedule": "@daily", "group": group, "command": command}))]})
    };
    let (shop, staging, copy) = (Some("/shop"), Some("/staging"), "/staging/db /staging/web /staging/mail");
    for (before, apps, group, command, error) in [
        (shop, copy, staging, "dump", Some("/jobs/0: /shop would lose its job backup")),
        (None, copy, None, "dump staging", Some("/jobs/0: backup exists, and would be changed")),
        (None, copy, None, "dump", None),
        (None, "/shop/db /shop/web", shop, "dump", None),
        (shop, "", staging, "dump", Some("/jobs/0: /shop would lose its job backup")),
        (shop, "/ops/db /ops/grafana", Some("/ops"), "dump", Some("/jobs/0: /shop would lose its job backup")),
        (shop, "/shop/db /shop/web", Some("/ops"), "dump", None),
    ] {
        let mut cluster = Cluster::new();
        cluster.apply_request(&file("/shop/db /shop/web", before, "dump")).unwrap();
        cluster.settle();
        let mut request = file(apps, group, command);
        let found = cluster.plan(&request).err().map(errors).unwrap_or_default();
        assert_eq!(found.len(), usize::from(error.is_some()), "{request}: {found:?}");
        assert!(error.is_none_or(|start| found[0].starts_with(start)), "{found:?}");
        request["force"] = true.into();
        assert!(cluster.plan(&request).is_ok());
    }
}

#[test]
fn a_copy_whose_apps_were_deleted_keeps_its_job() {
    let job = |command: &str| job("backup", json!({"schedule": "@daily", "group": "/staging", "command": command}));
    let mut cluster = Cluster::new();
    cluster.apply_request(&json!({"apps": [with("/shop/db", &[])], "jobs": [job("dump")]})).unwrap();
    cluster.settle();
    assert!(cluster.plan(&json!({"apps": [with("/staging/db", &[])], "jobs": [job("dump more")]})).is_ok());
    assert!(cluster.plan(&json!({"apps": [with("/staging/next/db", &[])], "jobs": [job("dump more")]})).is_err());
}
