//! Tests of the encodings. The requests have the format of pymesos.

use super::decode::VALUES_MAX;
use super::messages::call::Type as CallType;
use super::messages::event::{Type as EventType, UpdateOperationStatus};
use super::messages::{
    Address, Call, Event, MasterInfo, Offer, OperationState, OperationStatus, Source, TaskInfo, TaskState, TaskStatus,
    VariableType,
};
use super::scheduler::{decode_call, validate};
use super::{Encoding, record};
use drover_core::model::ids::{AgentId, FrameworkId, FrameworkTaskId, OfferId};
use prost::Message as _;
use serde_json::{Value, json};

fn read(call: &Value) -> Result<Call, String> {
    decode_call(Encoding::Json, call.to_string().as_bytes())
}

fn subscribe() -> Value {
    json!({
        "type": "SUBSCRIBE",
        "subscribe": { "framework_info": {
            "user": "ann", "name": "demo", "hostname": "desk", "failover_timeout": 100, "checkpoint": true,
            "capabilities": [{ "type": "GPU_RESOURCES" }],
        } },
    })
}

fn accept() -> Value {
    json!({
        "type": "ACCEPT", "framework_id": { "value": "demo-1" },
        "accept": {
            "offer_ids": [{ "value": "O1" }],
            "operations": [{ "type": "LAUNCH", "launch": { "task_infos": [{
                "task_id": { "value": "t1" }, "agent_id": { "value": "a1" }, "name": "task t1",
                "command": {
                    "value": "echo $A", "uris": [],
                    "environment": { "variables": [{ "name": "A", "value": "1" }, { "name": "B", "type": "SECRET" }] },
                },
                "resources": [
                    { "name": "cpus", "type": "SCALAR", "scalar": { "value": 0.1 } },
                    { "name": "ports", "type": "RANGES", "ranges": { "range": [{ "begin": 31000, "end": 31001 }] } },
                ],
                "limits": { "mem": { "value": 64 } },
            }] } }],
            "filters": { "refuse_seconds": 1.5 },
        },
    })
}

fn acknowledge() -> Value {
    json!({
        "type": "ACKNOWLEDGE", "framework_id": { "value": "demo-1" },
        "acknowledge": { "agent_id": { "value": "a1" }, "task_id": { "value": "t1" }, "uuid": "AAECAwQFBgcICQoLDA0ODw==" },
    })
}

fn decline() -> Value {
    json!({
        "type": "DECLINE", "framework_id": { "value": "demo-1" },
        "decline": { "offer_ids": [{ "value": "O1" }, { "value": "O2" }], "filters": {} },
    })
}

#[test]
fn calls_of_pymesos_are_read() {
    let call = read(&subscribe()).unwrap();
    assert_eq!((call.r#type(), &call.framework_id), (CallType::Subscribe, &None));
    let info = call.subscribe.unwrap().framework_info;
    assert_eq!((info.user.as_str(), info.failover_timeout, info.role(), info.roles.len()), ("ann", Some(100.0), "*", 0));

    let accept = read(&accept()).unwrap().accept.unwrap();
    assert_eq!(accept.filters.unwrap().refuse_seconds, Some(1.5));
    let task = &accept.operations[0].launch.as_ref().unwrap().task_infos[0];
    let command = task.command.as_ref().unwrap();
    assert_eq!((task.task_id.value.as_str(), task.limits.len(), command.shell()), ("t1", 1, true));
    let types: Vec<VariableType> =
        command.environment.as_ref().unwrap().variables.iter().map(|variable| variable.r#type()).collect();
    assert_eq!(types, [VariableType::Value, VariableType::Secret]);

    let uuid: Vec<u8> = (0..16).collect();
    assert_eq!(read(&acknowledge()).unwrap().acknowledge.unwrap().uuid, uuid);
    let decline = read(&decline()).unwrap().decline.unwrap();
    assert_eq!((decline.offer_ids.len(), decline.filters.unwrap().refuse_seconds()), (2, 5.0));
}

#[test]
fn both_encodings_contain_the_same() {
    for document in [subscribe(), accept(), acknowledge(), decline()] {
        let call = read(&document).unwrap();
        assert_eq!(validate(&call), Ok(()), "{document}");
        assert_eq!(decode_call(Encoding::Protobuf, &call.encode_to_vec()).unwrap(), call);
        assert_eq!(decode_call(Encoding::Json, &serde_json::to_vec(&call).unwrap()).unwrap(), call);
    }
}

#[test]
fn quoted_numbers_null_and_unknown_fields_are_accepted() {
    let call = read(&json!({
        "type": "SUBSCRIBE", "framework_id": null, "subscribe": { "suppressed_roles": null, "framework_info": {
            "user": "ann", "name": "demo", "failover_timeout": "1.5", "checkpoint": "true", "role": null, "new": [{ "field": 1 }],
            "capabilities": [null, { "type": "SOMETHING_NEW" }, { "type": "MULTI_ROLE" }],
        } },
    }));
    let info = call.unwrap().subscribe.unwrap().framework_info;
    assert_eq!((info.failover_timeout, info.checkpoint, &info.role), (Some(1.5), Some(true), &None));
    assert_eq!(info.capabilities.iter().map(|capability| capability.r#type).collect::<Vec<_>>(), [None, Some(6)]);

    let mut accept = accept();
    let resources = accept.pointer_mut("/accept/operations/0/launch/task_infos/0/resources").unwrap();
    *resources = json!([
        { "name": "ports", "type": "RANGES", "ranges": { "range": [{ "begin": "31000", "end": 31001 }] } },
        { "name": "cpus", "type": "SCALAR", "scalar": { "value": "Infinity" } },
    ]);
    let accept = read(&accept).unwrap().accept.unwrap();
    let resources = &accept.operations[0].launch.as_ref().unwrap().task_infos[0].resources;
    assert_eq!(resources[0].ranges.as_ref().unwrap().range[0].begin, 31000);
    assert_eq!(resources[1].scalar.as_ref().unwrap().value, f64::INFINITY);
}

#[test]
fn errors_name_the_field() {
    let changed = |mut call: Value, pointer: &str, value: Value| {
        *call.pointer_mut(pointer).unwrap() = value;
        read(&call).unwrap_err()
    };
    for (error, text) in [
        (
            changed(subscribe(), "/subscribe/framework_info/user", Value::Null),
            "subscribe: framework_info: missing field `user`",
        ),
        (changed(subscribe(), "/subscribe/framework_info/name", json!(1)), "subscribe: framework_info: name: invalid type"),
        (changed(subscribe(), "/subscribe/framework_info/failover_timeout", json!("soon")), "failover_timeout: invalid type"),
        (changed(acknowledge(), "/acknowledge/uuid", json!("?")), "acknowledge: uuid: must be base64"),
        (
            changed(accept(), "/accept/operations/0/launch/task_infos/0/resources/0/type", json!("NUMBER")),
            "resources: type: unknown variant `NUMBER`",
        ),
        (decode_call(Encoding::Json, b"{").unwrap_err(), "EOF"),
        (decode_call(Encoding::Protobuf, b"{").unwrap_err(), "Protobuf"),
    ] {
        assert!(error.contains(text), "{error}");
    }
}

#[test]
fn errors_are_short_and_have_one_line() {
    let mut limits = accept();
    *limits.pointer_mut("/accept/operations/0/launch/task_infos/0/limits").unwrap() = json!({ "a\nb": 1 });
    let mut long = subscribe();
    long["subscribe"]["framework_info"]["failover_timeout"] = json!("x".repeat(1 << 20));
    for call in [limits, long] {
        let error = read(&call).unwrap_err();
        assert!(error.len() < 600 && !error.contains('\n') && error.contains("invalid type"), "{error}");
    }
}

#[test]
fn a_call_needs_the_fields_of_its_type() {
    let framework = json!({ "value": "demo-1" });
    for (call, error) in [
        (json!({}), "'type'"),
        (json!({ "type": "DANCE", "framework_id": framework }), "'type'"),
        (json!({ "type": "SUBSCRIBE" }), "'subscribe'"),
        (json!({ "type": "KILL", "framework_id": framework }), "'kill'"),
        (json!({ "type": "REVIVE" }), "'framework_id'"),
        (json!({ "type": "REVIVE", "framework_id": framework }), ""),
        (json!({ "type": "MESSAGE", "framework_id": framework }), "'message'"),
    ] {
        let result = validate(&read(&call).unwrap());
        assert_eq!(result.is_ok(), error.is_empty(), "{call}");
        assert!(result.err().unwrap_or_default().contains(error), "{call}");
    }

    let mut call = read(&subscribe()).unwrap();
    call.framework_id = Some("demo-1".into());
    assert!(validate(&call).unwrap_err().contains("must be the same"));
    call.subscribe.as_mut().unwrap().framework_info.id = Some("demo-1".into());
    assert_eq!(validate(&call), Ok(()));

    let mut call = read(&acknowledge()).unwrap();
    call.acknowledge.as_mut().unwrap().uuid.pop();
    assert_eq!(validate(&call).unwrap_err(), "'acknowledge.uuid' must have 16 bytes");
}

#[test]
fn the_number_of_items_in_a_call_is_limited() {
    let mut call = read(&accept()).unwrap();
    let tasks = &mut call.accept.as_mut().unwrap().operations[0].launch.as_mut().unwrap().task_infos;
    // With the offer and the operation, these are as many as possible.
    tasks.resize(99_998, TaskInfo::default());
    assert_eq!(validate(&call), Ok(()));
    call.accept.as_mut().unwrap().offer_ids.push("O2".into());
    assert!(validate(&call).unwrap_err().contains("more than 100000"));
    assert!(size_of::<TaskInfo>() <= 216, "a body of empty tasks takes {} times its length", size_of::<TaskInfo>() / 2);
}

/// Resources are no items, and an empty one has two bytes.
#[test]
fn the_number_of_values_in_a_call_is_limited() {
    let field = |key: u8, value: Vec<u8>| {
        let mut field = vec![key];
        prost::encode_length_delimiter(value.len(), &mut field).unwrap();
        [field, value].concat()
    };
    // The task, the launch, the operation and `accept` are four more values.
    let call = |resources: usize| {
        [0x0a, 0x12, 0x12, 0x22].into_iter().fold(b"\x22\x00".repeat(resources), |value, key| field(key, value))
    };
    let largest = decode_call(Encoding::Protobuf, &call(VALUES_MAX - 4)).unwrap().accept.unwrap();
    assert_eq!(largest.operations[0].launch.as_ref().unwrap().task_infos[0].resources.len(), VALUES_MAX - 4);
    let json = json!({ "type": "REVIVE", "unknown": vec![0; VALUES_MAX] }).to_string().into_bytes();
    for (encoding, body) in
        [(Encoding::Protobuf, call(VALUES_MAX - 3)), (Encoding::Protobuf, call(2_000_000)), (Encoding::Json, json)]
    {
        let error = decode_call(encoding, &body).err();
        assert_eq!(error.as_deref(), Some("a call must not have more than 500000 values"));
    }
}

#[test]
fn events_have_the_format_of_mesos() {
    let json = |event: &Event| {
        let record = String::from_utf8(event.to_record(Encoding::Json)).unwrap();
        let (length, message) = record.split_once('\n').unwrap();
        assert_eq!(length, message.len().to_string());
        let protobuf = event.encode_to_vec();
        assert_eq!(Event::decode(protobuf.as_slice()).unwrap(), *event);
        assert_eq!(event.to_record(Encoding::Protobuf), record::encode(&protobuf));
        message.to_owned()
    };
    let master = MasterInfo {
        id: "m1".into(),
        ip: 0x0100_007f,
        port: 8080,
        hostname: Some("n1".into()),
        address: Some(Address { hostname: None, ip: Some("127.0.0.1".into()), port: 8080 }),
        ..MasterInfo::default()
    };
    let offer = Offer {
        id: "O1".into(),
        framework_id: "demo-1".into(),
        agent_id: "a1".into(),
        hostname: "n1".into(),
        ..Offer::default()
    };
    let status = TaskStatus {
        task_id: "t1".into(),
        state: TaskState::TaskRunning.into(),
        source: Some(Source::SourceExecutor.into()),
        timestamp: Some(2.0),
        uuid: Some((0..16).collect()),
        ..TaskStatus::default()
    };
    let status_of_operation = OperationStatus {
        operation_id: Some("reserve".into()),
        state: OperationState::OperationError.into(),
        ..OperationStatus::default()
    };
    let operation = Event {
        r#type: Some(EventType::UpdateOperationStatus.into()),
        update_operation_status: Some(UpdateOperationStatus { status: status_of_operation }),
        ..Event::default()
    };
    let (agent, executor) = (AgentId::new("a1"), FrameworkTaskId::parse("e1").unwrap());
    for (event, text) in [
        (
            Event::message(&agent, &executor, "AAE="),
            concat!(
                r#"{"type":"MESSAGE","message":{"agent_id":{"value":"a1"},"executor_id":{"value":"e1"},"#,
                r#""data":"AAE="}}"#
            ),
        ),
        (
            Event::executor_terminated(&agent, &executor, None),
            concat!(
                r#"{"type":"FAILURE","failure":{"agent_id":{"value":"a1"},"executor_id":{"value":"e1"},"#,
                r#""status":-1}}"#
            ),
        ),
        (
            Event::subscribed(&FrameworkId::new("demo-1"), master),
            concat!(
                r#"{"type":"SUBSCRIBED","subscribed":{"framework_id":{"value":"demo-1"},"heartbeat_interval_seconds":15.0,"#,
                r#""master_info":{"id":"m1","ip":16777343,"port":8080,"hostname":"n1","#,
                r#""address":{"ip":"127.0.0.1","port":8080}}}}"#
            ),
        ),
        (Event::heartbeat(), r#"{"type":"HEARTBEAT"}"#),
        (Event::error("Framework failed over"), r#"{"type":"ERROR","error":{"message":"Framework failed over"}}"#),
        (
            Event::offers(vec![offer]),
            concat!(
                r#"{"type":"OFFERS","offers":{"offers":[{"id":{"value":"O1"},"framework_id":{"value":"demo-1"},"#,
                r#""agent_id":{"value":"a1"},"hostname":"n1"}]}}"#
            ),
        ),
        (Event::rescind(&OfferId::new("O1")), r#"{"type":"RESCIND","rescind":{"offer_id":{"value":"O1"}}}"#),
        (
            Event::update(status),
            concat!(
                r#"{"type":"UPDATE","update":{"status":{"task_id":{"value":"t1"},"state":"TASK_RUNNING","#,
                r#""source":"SOURCE_EXECUTOR","timestamp":2.0,"uuid":"AAECAwQFBgcICQoLDA0ODw=="}}}"#
            ),
        ),
        (
            operation,
            concat!(
                r#"{"type":"UPDATE_OPERATION_STATUS","update_operation_status":{"status":{"#,
                r#""operation_id":{"value":"reserve"},"state":"OPERATION_ERROR"}}}"#
            ),
        ),
    ] {
        assert_eq!(json(&event), text);
    }
}

#[test]
fn field_numbers_are_those_of_mesos() {
    // Type 8.
    assert_eq!(Event::heartbeat().to_record(Encoding::Protobuf), b"2\n\x08\x08");
    // Field 1 with an id, type 6, and field 6 with the id of a task.
    let kill = b"\x0a\x03\x0a\x01f\x10\x06\x32\x05\x0a\x03\x0a\x01t";
    let call = decode_call(Encoding::Protobuf, kill).unwrap();
    assert_eq!(
        call,
        read(&json!({ "type": "KILL", "framework_id": { "value": "f" }, "kill": { "task_id": { "value": "t" } } })).unwrap()
    );
    // Field 10 with a label, and field 11 with the visibility for discovery.
    let task = TaskInfo::decode(b"\x52\x05\x0a\x03\x0a\x01k\x5a\x02\x08\x01".as_slice()).unwrap();
    assert_eq!(task.labels.unwrap().labels[0].key, "k");
}

#[test]
fn media_types_are_compared_literally() {
    assert_eq!(Encoding::from_media_type("application/x-protobuf"), Some(Encoding::Protobuf));
    assert_eq!(Encoding::from_media_type("application/json"), Some(Encoding::Json));
    assert_eq!(Encoding::from_media_type("application/json; charset=utf-8"), None);
}
