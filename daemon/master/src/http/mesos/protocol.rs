//! What other parts of the master know about Mesos' HTTP APIs, too.

use crate::http::response::json;
use drover_api::mesos::Encoding;
use drover_api::mesos::operator::MESOS_VERSION;
use drover_api::mesos::operator::v1::{Call, read_call};
use drover_pki::client::Body;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderMap, HeaderName};
use hyper::{Response, StatusCode};

/// The header with the id of a subscription. The response that opens a stream has it, and all later calls of the framework.
pub(in crate::http) const STREAM_ID: HeaderName = HeaderName::from_static("mesos-stream-id");

/// Whether frameworks send their calls to this path.
pub(in crate::http) fn is_scheduler_api(path: &str) -> bool {
    path_in_api(path) == Some("/scheduler")
}

/// Whether operators send their calls to this path. As in Mesos, that is every path below `/api/v1` that has no other meaning;
/// pymesos uses `/api/v1/operator`.
pub(in crate::http) fn is_operator_api(path: &str) -> bool {
    path_in_api(path).is_some_and(|rest| rest != "/scheduler")
}

/// Whether this is a path of one of the two APIs. Their clients keep a connection for all calls, and some fail if it was closed
/// meanwhile.
pub(crate) fn is_mesos_api(path: &str) -> bool {
    path_in_api(path).is_some()
}

/// The rest of a path below `/api/v1` or `/master/api/v1`, without the last slash.
fn path_in_api(path: &str) -> Option<&str> {
    let path = path.trim_end_matches('/');
    let rest = path.strip_prefix("/master").unwrap_or(path).strip_prefix("/api/v1")?;
    (rest.is_empty() || rest.starts_with('/')).then_some(rest)
}

/// The path of one of the older endpoints. Most also exist below `/master`.
pub(super) fn endpoint_of(path: &[String]) -> Vec<&str> {
    let path = path.iter().map(String::as_str);
    path.enumerate().filter(|part| *part != (0, "master")).map(|(_, part)| part).collect()
}

/// Whether the response to a request is a stream of events.
pub(in crate::http) fn opens_stream(path: &str, headers: &HeaderMap, body: &[u8]) -> bool {
    match path_in_api(path) {
        // Of the calls of a framework, only the one that subscribes names no stream.
        Some("/scheduler") => !headers.contains_key(STREAM_ID),
        Some(_) => content_encoding(headers).is_ok_and(|encoding| read_call(encoding, body) == Ok(Call::Subscribe)),
        None => false,
    }
}

/// The media types of both encodings, for errors.
pub(super) const ENCODINGS: &str = "application/json or application/x-protobuf";

/// The encoding of a call.
///
/// # Errors
/// The status and the message of the response, if the call names none of them.
pub(super) fn content_encoding(headers: &HeaderMap) -> Result<Encoding, (StatusCode, String)> {
    let missing = || (StatusCode::BAD_REQUEST, "the header Content-Type is missing".to_owned());
    let encoding = headers.get(CONTENT_TYPE).ok_or_else(missing)?.to_str().ok().and_then(Encoding::from_media_type);
    encoding.ok_or_else(|| (StatusCode::UNSUPPORTED_MEDIA_TYPE, format!("the Content-Type must be {ENCODINGS}")))
}

/// The encoding that the client accepts; JSON, if it accepts both.
pub(super) fn accepted_encoding(headers: &HeaderMap) -> Option<Encoding> {
    let lists = || headers.get_all(ACCEPT).iter().filter_map(|list| list.to_str().ok());
    [Encoding::Json, Encoding::Protobuf].into_iter().find(|encoding| encoding.is_accepted(lists()))
}

/// `GET /version`. Needs no authentication, because clients send none.
pub(in crate::http) fn version() -> Response<Body> {
    json(StatusCode::OK, &serde_json::json!({ "version": MESOS_VERSION }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_belongs_to_at_most_one_api() {
        for (path, is_scheduler, is_operator) in [
            ("/api/v1/scheduler", true, false),
            ("/master/api/v1/scheduler/", true, false),
            ("/api/v1", false, true),
            ("/master/api/v1/", false, true),
            ("/api/v1/operator", false, true),
            ("/api/v1/scheduler/x", false, true),
            ("/api/v11", false, false),
            ("/v1/scheduler", false, false),
        ] {
            assert_eq!((is_scheduler_api(path), is_operator_api(path)), (is_scheduler, is_operator), "{path}");
            assert_eq!(is_mesos_api(path), is_scheduler || is_operator, "{path}");
        }
    }

    #[test]
    fn only_subscriptions_open_a_stream() {
        let content_type = |encoding: Encoding| HeaderMap::from_iter([(CONTENT_TYPE, encoding.media_type().parse().unwrap())]);
        let (mut with_stream, json, protobuf) =
            (HeaderMap::new(), content_type(Encoding::Json), content_type(Encoding::Protobuf));
        with_stream.insert(STREAM_ID, "1".parse().unwrap());
        let (subscribe, read) = (br#"{"type":"SUBSCRIBE"}"#.as_slice(), br#"{"type":"GET_STATE"}"#.as_slice());
        for (path, headers, body, expected) in [
            ("/api/v1/scheduler", &json, read, true),
            ("/api/v1/scheduler", &with_stream, subscribe, false),
            ("/api/v1/operator", &json, subscribe, true),
            ("/api/v1", &json, read, false),
            ("/api/v1", &json, b"{".as_slice(), false),
            ("/api/v1", &protobuf, b"\x08\x12".as_slice(), true),
            ("/api/v1", &protobuf, b"\x08\x09".as_slice(), false),
            ("/v2/apps", &json, subscribe, false),
        ] {
            assert_eq!(opens_stream(path, headers, body), expected, "{path}");
        }
    }
}
