//! The numbers of fields and types. The golden files have pairs of lines: a message in JSON, and in protobuf as hexadecimal digits.
//! `tests/clients/mesos_definitions.py` compares each pair with Google's library and the definitions of Mesos.

use crate::Encoding::{Json, Protobuf};
use crate::operator::tests::{NOW, apply, cluster_with_executor, offer, server};
use crate::operator::v1::*;
use data_encoding::HEXLOWER;
use drover_api::agent::FileEntry;
use drover_core::model::frameworks::quota::{Limit, Quota};
use drover_core::model::ids::{AgentId, FrameworkId};
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::task::Reason;
use drover_core::model::time::Millis;
use drover_core::state::RoleRecord;
use serde_json::json;

fn lines(json: &[u8], protobuf: &[u8]) -> String {
    format!("{}\n{}\n", String::from_utf8_lossy(json), HEXLOWER.encode(protobuf))
}

fn both(message: impl Encode) -> String {
    lines(&message.to_bytes(Json), &message.to_bytes(Protobuf))
}

/// A cluster in which all optional fields have a value somewhere.
fn full_cluster() -> ClusterState {
    let mut state = cluster_with_executor();
    let info = json!({
        "name": "Flink", "user": "", "roles": ["data", "eng"], "failover_timeout": 0, "checkpoint": true, "labels": [],
        "capabilities": ["MULTI_ROLE", "REGION_AWARE"], "principal": "ann", "webui_url": "http://n9",
    });
    apply(&mut state, json!({ "SubscribeFramework": { "id": "f2", "info": info, "at": NOW } }));
    apply(&mut state, json!({ "DisconnectFramework": { "id": "f2", "remove_at": NOW + Millis(9), "at": NOW + Millis(1) } }));
    let cordon = json!({ "since": NOW, "drain": { "since": NOW + Millis(2), "deadline": NOW + Millis(60_000) } });
    apply(&mut state, json!({ "CordonAgent": { "agent": "a1", "cordon": cordon, "at": NOW } }));
    let guarantee = Scalars { cpus_milli: 1500, ..Scalars::default() };
    let quota = Some(Quota { guarantee, limit: Limit { gpus: Some(0), ..Limit::default() } });
    state.roles.insert(drover_core::model::ids::Role::new("eng"), RoleRecord { weight_milli: 1000, quota });
    let mut task = state.tasks["stage.7"].clone();
    (task.state, task.reason, task.message) =
        (drover_core::model::tasks::task::TaskState::Unreachable, Reason::AgentUnreachable, "why".into());
    std::sync::Arc::make_mut(&mut task.spec).user = Some("www".into());
    state.tasks.insert(task.id.clone(), task);
    state
}

#[test]
fn golden_responses() {
    let (state, server, offers) = (full_cluster(), server(), [offer()]);
    let cluster = Cluster { state: &state, offers: &offers, ended: &[], server: &server };
    let empty = Cluster { state: &ClusterState::default(), offers: &[], ended: &[], server: &server };
    let entry = FileEntry { name: "a".into(), mode: 0o100_644, links: 2, size: 7, modified_secs: 9, uid: 1, gid: 3 };
    let responses = [
        both(health()),
        both(flags(&server)),
        both(version()),
        both(metrics([("master/elected".to_owned(), 0.0)].into())),
        both(logging_level(0)),
        both(master(&server)),
        both(crate::operator::v1::state(cluster)),
        both(agents(empty)),
        both(frameworks(empty)),
        both(tasks(empty)),
        both(executors(empty)),
        both(operations()),
        both(roles(cluster)),
        both(weights(&state)),
        both(crate::operator::v1::quota(&state)),
        both(maintenance_status(&state)),
        both(maintenance_schedule(&state)),
        both(list_files("/x", &[entry])),
        both(read_file(7, vec![0, 255])),
    ];
    drover_golden::check_text("golden/mesos-operator-responses.txt", &responses.concat());
}

#[test]
fn golden_events() {
    let (state, server) = (full_cluster(), server());
    let cluster = Cluster { state: &state, offers: &[], ended: &[], server: &server };
    let (task, agent, framework) = (&state.tasks["stage.7"], AgentId::new("a1"), FrameworkId::new("f2"));
    let news = [
        News::TaskAdded(task),
        News::TaskUpdated(task, NOW),
        News::AgentAdded(&agent),
        News::AgentRemoved(&agent),
        News::FrameworkChanged(&framework, NOW),
        News::FrameworkChanged(&framework, NOW + Millis(1)),
        News::FrameworkRemoved(&framework, None),
    ];
    let records = news.iter().map(|news| [Json, Protobuf].map(|encoding| news.to_record(cluster, encoding).unwrap()));
    let events = records.chain([[Json, Protobuf].map(heartbeat)]).map(|records| {
        let [json, protobuf] = records.each_ref().map(|record| record.splitn(2, |byte| *byte == b'\n').nth(1).unwrap());
        lines(json, protobuf)
    });
    let first = both(subscribed(Cluster { state: &ClusterState::default(), ..cluster }));
    drover_golden::check_text("golden/mesos-operator-events.txt", &[first].into_iter().chain(events).collect::<String>());
}

#[test]
fn a_call_is_the_same_in_both_encodings() {
    let lines: Vec<&str> = include_str!("../../../../golden/mesos-operator-calls.txt").lines().collect();
    assert_eq!(lines.len(), 2 * (CallType::ReactivateAgent as usize + 1), "one of each type");
    for pair in lines.chunks(2) {
        let call = read_call(Json, pair[0].as_bytes());
        assert!(!matches!(call, Err(CallError::Invalid(_))), "{}: {call:?}", pair[0]);
        assert_eq!(read_call(Protobuf, &HEXLOWER.decode(pair[1].as_bytes()).unwrap()), call, "{}", pair[0]);
    }
}

#[test]
fn a_call_needs_a_known_type_and_has_a_limited_number_of_values() {
    // `reserve_resources`, each time with one more empty resource.
    let resources = [b"\x08\x13".as_slice(), &b"\x3a\x02\x12\x00".repeat(300_000)].concat();
    for (body, expected) in
        [(&b""[..], "'type' must be"), (b"\x08\x63", "'type' must be"), (&resources, "more than 500000 values")]
    {
        assert!(matches!(read_call(Protobuf, body), Err(CallError::Invalid(why)) if why.contains(expected)), "{expected}");
    }
}
