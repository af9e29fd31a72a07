//! The older endpoints that change something: `POST /teardown`, `/reserve`, `/unreserve`, `/create-volumes` and
//! `/destroy-volumes`, and those that have no meaning here. Most also exist below `/master`.

use super::changes;
use crate::http::access::Caller;
use crate::http::api::Api;
use crate::http::dialect::Dialect;
use crate::http::mesos::protocol::endpoint_of;
use crate::http::request::{decode_pairs, segments};
use crate::http::response::json;
use drover_api::mesos::operator::v1::{CallType, read_form, why_unsupported};
use drover_pki::client::Body;
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use std::collections::BTreeMap;

/// Handles a request to one of the endpoints. `None`: it is to none of them.
pub(in crate::http::mesos) async fn handle(api: &Api, caller: &Caller, head: &Parts, body: &[u8]) -> Option<Response<Body>> {
    let path = segments(head.uri.path());
    // The call of the operator API that does the same.
    let unsupported = match (&head.method, endpoint_of(&path).as_slice()) {
        (&Method::POST, [form @ ("teardown" | "reserve" | "unreserve" | "create-volumes" | "destroy-volumes")]) => {
            let fields = decode_pairs(&String::from_utf8_lossy(body));
            return Some(match read_form(form, &fields) {
                Ok(change) => changes::make(api, caller, &change).await,
                Err(why) => Dialect::Mesos.error(StatusCode::BAD_REQUEST, &why, ""),
            });
        }
        // There are no machines in the schedule.
        (&Method::GET, ["maintenance", "schedule" | "status"]) => {
            return Some(json(StatusCode::OK, &BTreeMap::<&str, &str>::new()));
        }
        (&Method::POST, ["maintenance", "schedule"]) => CallType::UpdateMaintenanceSchedule,
        (&Method::POST, ["machine", "down"]) => CallType::StartMaintenance,
        (&Method::POST, ["machine", "up"]) => CallType::StopMaintenance,
        (&Method::POST, ["logging", "toggle"]) => CallType::SetLoggingLevel,
        _ => return None,
    };
    let why = why_unsupported(unsupported).unwrap_or_default();
    Some(Dialect::Mesos.error(StatusCode::NOT_IMPLEMENTED, &why, ""))
}
