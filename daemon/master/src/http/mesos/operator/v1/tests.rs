//! Which calls are accepted, what they change, and a subscription to a real master.

use super::*;
use crate::agents::Agents;
use crate::cluster_listener::tests::{Machine, SETTINGS, soon};
use crate::config::MasterConfig;
use crate::http::caller::AuthMethod;
use crate::http::mesos::operator::tests::cluster;
use drover_core::leader::LaunchQueue;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::frameworks::framework::FrameworkInfo;
use drover_core::model::ids::FrameworkId;
use drover_core::model::time::Millis;
use http_body_util::BodyExt;
use hyper::header::ACCEPT;
use serde_json::{Value, json};
use tokio::sync::watch;

const NOW: Timestamp = Timestamp(1_704_103_300_000);

#[test]
fn a_call_is_checked_in_the_order_of_mesos() {
    const JSON: Option<&str> = Some("application/json");
    let (get_state, no_type, unsupported) = (r#"{"type":"GET_STATE"}"#, r#"{"x":1}"#, r#"{"type":"GROW_VOLUME"}"#);
    for (content_type, accept, body, expected) in [
        (JSON, "*/*", get_state, None),
        (JSON, "application/json;q=0.5", get_state, None),
        (JSON, "application/x-protobuf", get_state, None),
        (JSON, "text/html", get_state, Some((406, "application/json or application/x-protobuf"))),
        (None, "*/*", get_state, Some((400, "Content-Type"))),
        (Some("text/plain"), "*/*", no_type, Some((415, "application/json"))),
        (Some("application/x-protobuf"), "*/*", get_state, Some((400, "invalid call"))),
        (Some("application/x-protobuf"), "*/*", "\x08\x09", None),
        (Some("application/x-protobuf"), "*/*", "\x08\x22", Some((501, "GROW_VOLUME"))),
        (JSON, "text/html", no_type, Some((400, "'type'"))),
        (JSON, "*/*", unsupported, Some((501, "GROW_VOLUME"))),
    ] {
        let mut headers = HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static(accept))]);
        headers.extend(content_type.map(|kind| (CONTENT_TYPE, HeaderValue::from_static(kind))));
        let result = read(&headers, body.as_bytes());
        let is_expected = match (&result, expected) {
            (Ok(_), None) => true,
            (Err((status, message)), Some((code, part))) => status.as_u16() == code && message.contains(part),
            _ => false,
        };
        assert!(is_expected, "{content_type:?} {accept} {body}: {result:?}");
    }
}

/// The cluster has an agent `a1` with four CPUs, of which the three tasks of the framework `spark-1` use one each.
#[test]
fn changes_of_operators() {
    let mut state = cluster();
    let cpus = |cpus: u32| json!([{ "name": "cpus", "type": "SCALAR", "scalar": { "value": cpus }, "role": "eng", "reservation": {} }]);
    let half_value = json!({ "value": 0.5 });
    let half = |role: &str| json!({ "name": "cpus", "type": "SCALAR", "scalar": half_value, "role": role, "reservation": {} });
    let free = |cpus: u32| json!([{ "name": "cpus", "type": "SCALAR", "scalar": { "value": cpus } }]);
    let minute = json!({ "seconds": 60 });
    // The number of commands, or the status of the error.
    for (kind, agent, mut fields, expected) in [
        ("RESERVE_RESOURCES", "a1", json!({ "resources": cpus(1) }), Ok(1)),
        ("RESERVE_RESOURCES", "a1", json!({ "resources": cpus(1) }), Err(409)),
        ("RESERVE_RESOURCES", "a2", json!({ "resources": cpus(1) }), Err(400)),
        ("RESERVE_RESOURCES", "a1", json!({ "resources": free(1) }), Err(400)),
        ("UNRESERVE_RESOURCES", "a1", json!({ "resources": cpus(1) }), Ok(1)),
        ("UNRESERVE_RESOURCES", "a1", json!({ "resources": cpus(1) }), Err(400)),
        ("RESERVE_RESOURCES", "a1", json!({ "resources": [half("eng"), half("ops")] }), Ok(1)),
        ("UNRESERVE_RESOURCES", "a1", json!({ "resources": [half("eng"), half("ops")] }), Ok(1)),
        ("RESERVE_RESOURCES", "a1", json!({ "source": cpus(1), "resources": cpus(1) }), Err(400)),
        ("RESERVE_RESOURCES", "a1", json!({ "source": free(2), "resources": cpus(1) }), Err(400)),
        ("RESERVE_RESOURCES", "a1", json!({ "source": free(1), "resources": cpus(1) }), Ok(1)),
        ("CREATE_VOLUMES", "a1", json!({ "volumes": cpus(1) }), Err(400)),
        ("REACTIVATE_AGENT", "a1", json!({}), Err(400)),
        ("DEACTIVATE_AGENT", "a2", json!({}), Err(400)),
        ("DEACTIVATE_AGENT", "a1", json!({}), Ok(1)),
        ("DEACTIVATE_AGENT", "a1", json!({}), Ok(0)),
        ("REACTIVATE_AGENT", "a1", json!({}), Ok(1)),
        ("DRAIN_AGENT", "a1", json!({ "mark_gone": true }), Err(501)),
        ("DRAIN_AGENT", "a1", json!({ "max_grace_period": { "seconds": 2_592_001 } }), Err(400)),
        ("DRAIN_AGENT", "a1", json!({ "max_grace_period": minute }), Ok(1)),
        // Its tasks still run.
        ("REACTIVATE_AGENT", "a1", json!({}), Err(400)),
        ("MARK_AGENT_GONE", "a2", json!({}), Err(404)),
        ("MARK_AGENT_GONE", "a1", json!({}), Ok(1)),
        ("MARK_AGENT_GONE", "a1", json!({}), Ok(0)),
    ] {
        fields["agent_id"] = json!({ "value": agent });
        let call = json!({ "type": kind, (kind.to_lowercase()): fields }).to_string();
        let Ok(Call::Change(change)) = read_call(Encoding::Json, call.as_bytes()) else { panic!("{call}") };
        let planned = changes::plan(&state, &change, NOW);
        let result = planned.as_ref().map(Vec::len).map_err(|(status, _)| status.as_u16());
        assert_eq!(result, expected, "{call}: {planned:?}");
        for command in planned.iter().flatten() {
            assert_eq!(state.apply(command).result, Ok(()), "{command:?}");
        }
        if kind == "DRAIN_AGENT" && expected.is_ok() {
            let drain = state.agents["a1"].drain().unwrap();
            assert_eq!(drain.deadline, NOW + Millis::from_secs(60));
        }
    }
}

struct Master {
    machine: Machine,
    api: Arc<Api>,
}

impl Master {
    async fn start() -> Self {
        let machine = Machine::bootstrap("n1", SETTINGS).await;
        machine.consensus().raise_version(None, None, NOW).await.unwrap();
        let config = Arc::new(MasterConfig::new("n1", machine.data_dir.path().to_owned()));
        let agents = Arc::new(Agents::new(Millis(1000), 1 << 20, 10));
        let (_, launch_queue) = watch::channel(LaunchQueue::default());
        let api = Api::new(machine.consensus().clone(), agents, launch_queue, config, machine.credentials(), machine.history());
        Self { machine, api: Arc::new(api) }
    }

    async fn call(&self, grant: Grant, call: Value) -> Response<Body> {
        let caller = Caller { name: "ann".to_owned(), grant, auth_method: AuthMethod::Socket };
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
        handle(&self.api, &caller, &headers, call.to_string().as_bytes()).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_simultaneous_requests_to_set_or_remove_a_quota_one_succeeds() {
    let master = Master::start().await;
    let set = |cpus: u32| {
        let guarantee = json!([{ "name": "cpus", "type": "SCALAR", "scalar": { "value": cpus } }]);
        let request = json!({ "role": "eng", "force": true, "guarantee": guarantee });
        master.call(Grant::Admin, json!({ "type": "SET_QUOTA", "set_quota": { "quota_request": request } }))
    };
    let (first, second) = tokio::join!(biased; set(1), set(2));
    assert_eq!((first.status(), second.status()), (StatusCode::OK, StatusCode::BAD_REQUEST));
    assert_eq!(
        <std::option::Option<drover_core::model::frameworks::quota::Quota> as Clone>::clone(
            &master.machine.state().roles["eng"].quota
        )
        .unwrap()
        .guarantee
        .cpus_milli,
        1000
    );

    let remove = || master.call(Grant::Admin, json!({ "type": "REMOVE_QUOTA", "remove_quota": { "role": "eng" } }));
    let (first, second) = tokio::join!(biased; remove(), remove());
    assert_eq!((first.status(), second.status()), (StatusCode::OK, StatusCode::BAD_REQUEST));
}

/// The records of a stream.
struct Records {
    body: Body,
    unread: Vec<u8>,
}

impl Records {
    async fn next(&mut self) -> Value {
        loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                let length: usize = str::from_utf8(&self.unread[..end]).unwrap().parse().unwrap();
                let record = end + 1..end + 1 + length;
                if self.unread.len() >= record.end {
                    let value = serde_json::from_slice(&self.unread[record.clone()]).unwrap();
                    self.unread.drain(..record.end);
                    return value;
                }
            }
            let frame = soon("the next record", self.body.frame()).await.unwrap().unwrap();
            self.unread.extend_from_slice(&frame.into_data().unwrap());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_gets_the_state_and_then_all_events() {
    let master = Master::start().await;
    let subscribe = async |name: &str| {
        let (id, info) = (FrameworkId::new(name), FrameworkInfo { name: name.to_owned(), ..FrameworkInfo::default() });
        master.machine.consensus().propose(Command::SubscribeFramework { id, info: Box::new(info), at: NOW }).await.unwrap();
    };
    subscribe("before").await;
    let response = master.call(Grant::Viewer, json!({ "type": "SUBSCRIBE" })).await;
    assert_eq!(response.status(), StatusCode::OK);
    let mut records = Records { body: response.into_body(), unread: Vec::new() };
    let first = records.next().await;
    let frameworks = &first["subscribed"]["get_state"]["get_frameworks"]["frameworks"];
    assert_eq!((&first["type"], &frameworks[2]["framework_info"]["name"]), (&json!("SUBSCRIBED"), &json!("before")));
    assert_eq!(records.next().await, json!({ "type": "HEARTBEAT" }));

    subscribe("after").await;
    let added = records.next().await;
    assert_eq!(added["framework_added"]["framework"]["framework_info"]["name"], "after", "{added}");

    let teardown = json!({ "type": "TEARDOWN", "teardown": { "framework_id": { "value": "before" } } });
    assert_eq!(master.call(Grant::Viewer, teardown.clone()).await.status(), StatusCode::FORBIDDEN);
    assert_eq!(master.call(Grant::Admin, teardown).await.status(), StatusCode::OK);
    let removed = records.next().await;
    assert_eq!(removed["framework_removed"]["framework_info"]["name"], "before", "{removed}");
}
