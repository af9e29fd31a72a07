//! `egress` of apps and jobs.

use super::{Mode, Value, json, out, read};
use crate::chronos::{self, Kind, Version};
use crate::drover::changed_fields;
use crate::v2::definition::read_applied_for;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterVersion, JobEntry};

fn document(members: &Value) -> Value {
    let mut document = json!({ "id": "/shop/a", "image": "nginx", "egress": [] });
    document.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    document
}

fn errors(members: &Value, version: ClusterVersion) -> Vec<String> {
    let (_, errors) = read_applied_for(&[document(members)], &|_| None, version);
    errors.iter().map(|(path, why)| format!("{path} {why}")).collect()
}

#[test]
fn an_empty_egress_is_shown_kept_and_planned_as_a_change() {
    let [open, closed] =
        [Value::Null, json!([])].map(|egress| read(&document(&json!({ "egress": egress })), Mode::Apply, None).unwrap());
    assert_eq!((out(&open).get("egress"), out(&closed).get("egress")), (None, Some(&json!([]))));
    assert_eq!(changed_fields(&out(&open), &out(&closed)).iter().map(|change| &*change.path).collect::<Vec<_>>(), ["/egress"]);
    let update = |members: Value| read(&members, Mode::Partial, Some(&closed));
    assert_eq!(update(json!({ "id": "/shop/a", "instances": 3 })).unwrap().options.egress, closed.options.egress);
    let wider = update(json!({ "id": "/shop/a", "egress": ["10.1.2.3", "internet"] })).unwrap();
    assert_eq!(out(&wider)["egress"], json!(["internet", "10.1.2.3/32"]));
    assert!(update(json!({ "id": "/shop/a", "networks": [{ "mode": "host" }] })).is_err());
    assert_eq!(read(&document(&json!({ "egress": null })), Mode::Apply, Some(&closed)).unwrap().options.egress, None);
}

#[test]
fn what_egress_cannot_limit_is_rejected_by_name() {
    let docker = |docker: Value| json!({ "container": { "docker": docker } });
    let mount = |path: &str| json!({ "container": { "volumes": [{ "hostPath": path, "containerPath": "/a", "mode": "RO" }] } });
    let unit = |unit: Value| json!({ "image": null, "cmd": "x", "network": "cluster", "user": "root", "unit": unit });
    let sidecar = json!({ "name": "b", "image": "b", "container": { "docker": { "privileged": true } } });
    for (members, expect) in [
        (json!({}), &[][..]),
        (mount("/srv/data"), &[]),
        (unit(json!({})), &[]),
        (json!({ "network": "host" }), &["the network of its node"]),
        (json!({ "image": null, "cmd": "x" }), &["the network of its node"]),
        (json!({ "network": "bridge" }), &["on a bridge"]),
        (json!({ "network": "none" }), &["reaches nothing"]),
        (docker(json!({ "privileged": true })), &["privileged"]),
        (json!({ "sidecars": [sidecar] }), &["privileged"]),
        (docker(json!({ "parameters": [{ "key": "cap-add", "value": "net_admin" }] })), &["CAP_NET_ADMIN"]),
        (mount("/var/run/docker.sock"), &["/var/run/docker.sock"]),
        (
            unit(json!({ "AmbientCapabilities": "CAP_NET_ADMIN", "ReadWritePaths": "/run/dbus" })),
            &["CAP_NET_ADMIN", "/run/dbus"],
        ),
        (json!({ "egress": ["example.org", "10.0.0.1/8", 1] }), &["host names", "write 10.0.0.0/8", "a string"]),
        (json!({ "egress": "internet" }), &["a list"]),
        (json!({ "egress": vec!["internet"; 65] }), &["64"]),
    ] {
        let found = errors(&members, ClusterVersion::NEWEST);
        let is_expected = |(error, words): (&String, &&str)| error.starts_with("/apps/0/egress") && error.contains(words);
        assert!(found.len() == expect.len() && found.iter().zip(expect).all(is_expected), "{members}: {found:?}");
    }
    assert!(errors(&json!({}), ClusterVersion(13)).concat().contains("/egress needs cluster version 14"));
}

#[test]
fn a_job_keeps_its_egress_when_a_client_of_chronos_sends_it_back() {
    let job = json!({ "name": "a", "schedule": "@daily", "cmd": "x", "network": "cluster", "egress": [] });
    let apply = |job: Value| chronos::read_applied_for(&[job], &|_| None, ClusterVersion::NEWEST, Timestamp(0));
    let entry = JobEntry { job: apply(job).0.remove(0).job, record: Default::default() };
    let shown = serde_json::to_value(chronos::job(&entry, Version::Three)).unwrap();
    assert_eq!(shown["egress"], json!([]));
    let mut without = shown.clone();
    without.as_object_mut().unwrap().remove("egress");
    for sent in [shown, without] {
        let read = chronos::read_job(&sent, Kind::Scheduled, Timestamp(0));
        let kept = chronos::keep_own_members(read, &sent, Kind::Scheduled, &entry, Timestamp(0)).unwrap();
        assert_eq!(kept.options, entry.job.options);
    }
    let (_, errors) = apply(json!({ "name": "a", "schedule": "@daily", "app": "/git", "service": "dump", "egress": [] }));
    assert!(errors.iter().any(|(path, why)| path.ends_with("/egress") && why.contains("runs in /git")), "{errors:?}");
}
