//! The older endpoints that change something: `POST /teardown`, `/reserve`, `/unreserve`, `/create-volumes` and
//! `/destroy-volumes`, those of maintenance, and those that have no meaning here. Most also exist below `/master`.

use super::changes;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::dialect::Dialect;
use crate::http::request::decode_pairs;
use drover_mesos::operator::v1::maintenance::MaintenanceChange;
use drover_mesos::operator::v1::{CallType, Change, read_form, why_unsupported};
use drover_transport::client::Body;
use hyper::{Response, StatusCode};

/// Makes the change that the form of an endpoint describes.
pub(in crate::http::mesos) async fn change(api: &Api, caller: &Caller, endpoint: &str, body: &[u8]) -> Response<Body> {
    match read_form(endpoint, &decode_pairs(&String::from_utf8_lossy(body))) {
        Ok(change) => changes::make(api, caller, &change).await,
        Err(why) => Dialect::Mesos.error(StatusCode::BAD_REQUEST, &why, ""),
    }
}

/// Makes the change that the JSON of an endpoint for maintenance describes.
pub(in crate::http::mesos) async fn change_maintenance(
    api: &Api,
    caller: &Caller,
    endpoint: &str,
    body: &[u8],
) -> Response<Body> {
    match MaintenanceChange::read(endpoint, body) {
        Ok(change) => changes::make(api, caller, &Change::Maintenance(change)).await,
        Err(why) => Dialect::Mesos.error(StatusCode::BAD_REQUEST, &why, ""),
    }
}

/// The response of an endpoint that does the same as this call of the operator API, which drover does not support.
pub(in crate::http::mesos) fn unsupported(call: CallType) -> Response<Body> {
    Dialect::Mesos.error(StatusCode::NOT_IMPLEMENTED, &why_unsupported(call).unwrap_or_default(), "")
}
