//! Reads the calls of frameworks and checks them, in the same order and with the same codes as Mesos.

use crate::frameworks::{Frameworks, Subscription};
use crate::http::dialect::Dialect;
use crate::http::mesos_protocol::{ENCODINGS, STREAM_ID, accepted_encoding, content_encoding};
use drover_core::model::frameworks::framework::Framework;
use drover_core::model::ids::FrameworkId;
use drover_core::state::ClusterState;
use drover_mesos::Encoding;
use drover_mesos::messages::call::{Call, Type};
use drover_mesos::scheduler::{decode_call, validate};
use drover_transport::client::Body;
use hyper::header::HeaderMap;
use hyper::{Response, StatusCode};
use std::sync::Arc;

/// An error response.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CallError {
    status: StatusCode,
    message: String,
}

impl CallError {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    pub(super) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    /// The client may try again immediately.
    pub(super) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }
}

impl From<CallError> for Response<Body> {
    fn from(CallError { status, message }: CallError) -> Self {
        Dialect::Mesos.error(status, &message, "")
    }
}

/// Reads a call, and checks everything that does not depend on the state. `principal`: the name of the caller, if it has a token. Returns also
/// the encoding of the response, if that is a stream.
pub(super) fn read_call(headers: &HeaderMap, body: &[u8], principal: Option<&str>) -> Result<(Call, Encoding), CallError> {
    let encoding = content_encoding(headers).map_err(|(status, message)| CallError::new(status, message))?;
    let call = decode_call(encoding, body).map_err(CallError::bad_request)?;
    validate(&call).map_err(CallError::bad_request)?;
    let registered = match call.r#type() {
        Type::Subscribe => call.subscribe.as_ref(),
        Type::UpdateFramework => call.update_framework.as_ref(),
        _ => None,
    };
    let named = registered.and_then(|registered| registered.framework_info.principal.as_deref());
    if let (Some(principal), Some(named)) = (principal, named)
        && principal != named
    {
        return Err(CallError::bad_request(format!(
            "the framework names the principal {named}, and the token is that of {principal}"
        )));
    }
    let accepted = match call.r#type() {
        Type::Subscribe | Type::ReconcileOperations => accepted_encoding(headers),
        _ => Some(encoding),
    };
    let accepted =
        accepted.ok_or_else(|| CallError::new(StatusCode::NOT_ACCEPTABLE, format!("the client must accept {ENCODINGS}")))?;
    if call.r#type() == Type::Subscribe && headers.contains_key(STREAM_ID) {
        return Err(CallError::bad_request("a call that subscribes must not have the header Mesos-Stream-Id"));
    }
    Ok((call, accepted))
}

/// Finds the framework that sends a call, and its subscription.
pub(super) fn find_framework<'a>(
    state: &'a ClusterState,
    frameworks: &Frameworks,
    id: &FrameworkId,
    headers: &HeaderMap,
    principal: Option<&str>,
) -> Result<(&'a Framework, Arc<Subscription>), CallError> {
    let framework = state.frameworks.get(id).ok_or_else(|| CallError::bad_request("Framework cannot be found"))?;
    if let (Some(principal), Some(own)) = (principal, &framework.info.principal)
        && principal != own
    {
        return Err(CallError::bad_request(format!("the framework belongs to {own}, and the token is that of {principal}")));
    }
    let subscription = frameworks.subscription(id);
    let subscription = subscription.ok_or_else(|| CallError::new(StatusCode::FORBIDDEN, "Framework is not subscribed"))?;
    match headers.get(STREAM_ID) {
        None => Err(CallError::bad_request("the header Mesos-Stream-Id is missing")),
        Some(stream_id) if stream_id != &*subscription.stream_id => {
            Err(CallError::bad_request("the Mesos-Stream-Id is not that of the framework's current subscription"))
        }
        Some(_) => Ok((framework, subscription)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::time::Timestamp;
    use drover_core::state::Command;
    use hyper::header::{HeaderName, HeaderValue};
    use serde_json::{Value, json};
    use std::collections::BTreeSet;

    type Header = (&'static str, &'static str);

    const JSON: Header = ("content-type", "application/json");

    fn headers(headers: &[Header]) -> HeaderMap {
        headers.iter().map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value))).collect()
    }

    /// The frameworks `f` of the principal `ci`, which is subscribed, and `gone`, which is not.
    fn state() -> ClusterState {
        let mut state = ClusterState::at_newest_version();
        for id in ["f", "gone"] {
            let info = json!({
                "name": "demo", "user": "", "roles": ["*"], "failover_timeout": 0, "checkpoint": false, "capabilities": [],
                "principal": "ci", "labels": [],
            });
            let info = serde_json::from_value(info).unwrap();
            let subscribe = Command::SubscribeFramework { id: FrameworkId::new(id), info, at: Timestamp(0) };
            assert_eq!(state.apply(&subscribe).result, Ok(()));
        }
        state
    }

    #[tokio::test]
    async fn calls_are_checked_in_the_order_of_mesos() {
        let frameworks = Arc::new(Frameworks::new(10));
        let _calls = frameworks.lead();
        frameworks.subscribe(&FrameworkId::new("f"), BTreeSet::new(), "1".to_owned()).await.unwrap();
        let state = state();
        let check = |sent: &HeaderMap, body: &Value, principal: Option<&str>| -> Result<(), CallError> {
            let (call, _) = read_call(sent, body.to_string().as_bytes(), principal)?;
            let Some(id) = call.framework_id.filter(|_| call.subscribe.is_none()) else { return Ok(()) };
            find_framework(&state, &frameworks, &FrameworkId::new(id.value), sent, principal).map(|_| ())
        };
        let revive = |framework: &str| json!({ "type": "REVIVE", "framework_id": { "value": framework } });
        let subscribe = |id: Value| {
            let info = json!({ "user": "", "name": "demo", "principal": "ci" });
            json!({ "type": "SUBSCRIBE", "framework_id": id, "subscribe": { "framework_info": info } })
        };
        let (stream, other_stream) = (("mesos-stream-id", "1"), ("mesos-stream-id", "2"));
        // Each request also has the errors of the rows below it, as far as possible.
        let rows: &[(&[Header], Value, &str, u16, &str)] = &[
            (&[], json!(7), "cd", 400, "Content-Type is missing"),
            (&[("content-type", "text/plain")], json!(7), "cd", 415, "must be application/json"),
            (&[("content-type", "application/json; charset=utf-8")], json!(7), "cd", 415, "must be application/json"),
            (&[JSON, ("accept", "text/html")], json!(7), "cd", 400, "invalid call"),
            (&[JSON, ("accept", "text/html")], json!({}), "cd", 400, "'type'"),
            (&[JSON, ("accept", "text/html")], json!({ "type": "SUBSCRIBE" }), "cd", 400, "'subscribe'"),
            (&[JSON, ("accept", "text/html")], subscribe(json!({ "value": "x" })), "cd", 400, "'framework_id'"),
            (&[JSON, ("accept", "text/html")], subscribe(Value::Null), "cd", 400, "the principal ci"),
            (&[JSON, ("accept", "text/html"), stream], subscribe(Value::Null), "ci", 406, "must accept"),
            (&[JSON, stream], subscribe(Value::Null), "ci", 400, "must not have the header"),
            (&[JSON, ("accept", "application/x-protobuf")], subscribe(Value::Null), "ci", 200, ""),
            (&[JSON], json!({ "type": "REVIVE" }), "cd", 400, "'framework_id'"),
            (&[JSON, ("accept", "text/html")], revive("x"), "cd", 400, "Framework cannot be found"),
            (&[JSON], revive("gone"), "cd", 400, "belongs to ci"),
            (&[JSON], revive("gone"), "ci", 403, "is not subscribed"),
            (&[JSON], revive("f"), "ci", 400, "Mesos-Stream-Id is missing"),
            (&[JSON, other_stream], revive("f"), "ci", 400, "is not that of"),
            (&[JSON, stream], revive("f"), "ci", 200, ""),
        ];
        for (sent, body, principal, status, text) in rows {
            let result = check(&headers(sent), body, Some(*principal));
            let (got, message) = result.map_or_else(|error| (error.status.as_u16(), error.message), |()| (200, String::new()));
            assert_eq!(got, *status, "{sent:?} {body}: {message}");
            assert!(message.contains(text), "{sent:?} {body}: {message}");
        }
        assert_eq!(
            check(&headers(&[JSON, stream]), &revive("f"), None),
            Ok(()),
            "an administrator at the socket has no principal"
        );
    }

    #[test]
    fn json_is_preferred_for_streams() {
        let rows: &[(&[Header], Option<Encoding>)] = &[
            (&[], Some(Encoding::Json)),
            (&[("accept", "application/x-protobuf")], Some(Encoding::Protobuf)),
            (&[("accept", "application/x-protobuf, application/json;q=0.5")], Some(Encoding::Json)),
            (&[("accept", "text/html, */*")], Some(Encoding::Json)),
            (&[("accept", "text/html")], None),
        ];
        for (accept, expected) in rows {
            assert_eq!(accepted_encoding(&headers(accept)), *expected, "{accept:?}");
        }
    }
}
