//! Deletes one of two copies of a file.

use super::{Cluster, app, job};
use crate::http::drover::deletion::plan_on;
use drover_api::drover::{DeleteRequest, StackPart, Time};
use drover_core::model::ids::{AgentId, AppId, GroupId, JobName, VolumeId};
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::backup::{BackupRecord, BackupSubject, Generation};
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use serde_json::{Value, json};

fn files(env: &str) -> Value {
    let secrets = json!({"A": {"secret": format!("/{env}/password")}, "B": {"secret": "/registry"}});
    json!({
        "apps": [app(&format!("/{env}/db"), json!({"env": secrets, "volumes": [{"name": "data", "path": "data"}]}))],
        "jobs": [job(&format!("{env}-dump"), json!({"schedule": "@daily", "group": format!("/{env}")}))],
        "notifiers": [
            {"name": "ops", "webhook": "https://chat.test/ops", "covers": ["/"]},
            {"name": env, "webhook": "https://chat.test/own", "covers": [format!("/{env}")]},
        ],
    })
}

fn add_data(cluster: &mut Cluster, owner: VolumeOwner) {
    let subject = BackupSubject::Instance { owner: owner.clone(), instance: 0 };
    let id = VolumeId::new(format!("v{}", cluster.state.volumes.len()));
    let volume = Volume {
        id: id.clone(),
        owner,
        name: "data".to_owned(),
        instance: 0,
        agent: AgentId::new("a1"),
        host: "n1".to_owned(),
        size: None,
        created_at: Timestamp(0),
        version: None,
        is_new: false,
        phase: Default::default(),
    };
    cluster.state.volumes.insert(id, volume);
    let generations = vec![Generation { at: Timestamp(0), bytes: 1 }];
    cluster.state.backups.records.insert(subject.key(), BackupRecord { generations, ..BackupRecord::new(subject) });
    cluster.state.rebuild_indexes();
}

fn two_copies() -> Cluster {
    let mut cluster = Cluster::new();
    for env in ["shop", "staging"] {
        let mut request = files(env);
        request["secrets"] = json!({format!("/{env}/password"): {"value": "x"}, format!("/{env}/spare"): {"value": "x"}});
        if env == "shop" {
            request["secrets"]["/registry"] = json!({"value": "x"});
        }
        cluster.apply_request(&request).unwrap();
        cluster.settle();
        add_data(&mut cluster, VolumeOwner::App(AppId::parse(&format!("/{env}/db")).unwrap()));
    }
    cluster
}

/// The definitions, the data and what is kept.
fn delete(cluster: &mut Cluster, files: Value) -> Result<[Vec<String>; 3], String> {
    let request = DeleteRequest::of(&serde_json::from_value(files).unwrap(), |_| true, Time(0));
    let planned = plan_on(&cluster.state, &serde_json::to_vec(&request).unwrap(), cluster.now);
    let (commands, response) = planned.map_err(|error| error.problem.because.unwrap())?;
    commands.iter().for_each(|command| assert_eq!(cluster.state.apply(command).result, Ok(())));
    cluster.settle();
    let line = |part: StackPart| match part.reason {
        Some(reason) => format!("{}: {reason}", part.name),
        None if part.kind == "backups" => format!("backups {}", part.id),
        None => part.name,
    };
    Ok([response.definitions, response.data, response.kept].map(|parts| parts.into_iter().map(line).collect()))
}

#[test]
fn a_copy_leaves_with_its_own_data_and_a_repetition_finds_that_again() {
    let mut cluster = two_copies();
    let [definitions, data, kept] = delete(&mut cluster, files("staging")).unwrap();
    assert_eq!(definitions, ["/staging/db", "staging-dump", "staging"]);
    assert_eq!(data, ["/staging/db:data:0", "backups /staging/db:0", "/staging/password"]);
    let reasons =
        ["ops: it covers the whole cluster", "/registry: /shop/db uses it", "/staging/spare: the files do not name it"];
    assert_eq!(kept, reasons);
    assert_eq!(delete(&mut cluster, files("staging")).unwrap(), [Vec::new(), data, kept]);
    assert_eq!((cluster.state.apps.len(), cluster.state.jobs.len(), cluster.state.notifiers.len()), (1, 1, 2));

    let [_, _, kept] = delete(&mut cluster, files("shop")).unwrap();
    assert_eq!(kept[1], "/registry: it is outside the groups of the files");
}

#[test]
fn a_job_of_the_same_name_in_another_group_keeps_its_data() {
    let mut cluster = two_copies();
    for group in ["/shop", "/staging"] {
        let (name, group) = (JobName::parse("shop-dump").unwrap(), Some(GroupId::parse(group).unwrap()));
        add_data(&mut cluster, VolumeOwner::Job { name, group });
    }
    let copy = json!({"jobs": [job("shop-dump", json!({"schedule": "@daily", "group": "/staging"}))]});
    let [definitions, data, kept] = delete(&mut cluster, copy).unwrap();
    assert_eq!((definitions.len(), data), (0, ["shop-dump:data", "backups shop-dump:/staging"].map(String::from).to_vec()));
    assert!(kept.contains(&"shop-dump: it belongs to the group /shop".to_owned()), "{kept:?}");
    let named = cluster.state.backups.records.values().filter(|record| record.subject.is_named("shop-dump:/staging"));
    assert_eq!(named.count(), 1);
}

#[test]
fn what_others_need_is_not_deleted() {
    let loan = json!({"volumes": [{"name": "data", "path": "in", "of": "db", "readOnly": true}]});
    let mut owned = files("staging");
    owned["owner"] = "git".into();
    for (other, expect) in [
        (json!({"apps": [app("/blog", json!({"dependencies": ["/staging/db"]}))]}), "/blog depends on /staging/db"),
        (json!({"apps": [app("/staging/reader", loan)]}), "/staging/reader mounts /staging/db:data:0"),
        (json!({"jobs": [job("mail", json!({"parents": ["staging-dump"]}))]}), "jobs depend on 'staging-dump': mail"),
        (owned, "/staging/db belongs to the owner git"),
    ] {
        let mut cluster = two_copies();
        cluster.apply_request(&other).unwrap();
        cluster.settle();
        let error = delete(&mut cluster, files("staging")).unwrap_err();
        assert!(error.contains(expect), "{error}");
    }
}
