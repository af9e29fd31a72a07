//! What other parts of the master know about Mesos' HTTP APIs, too.

use drover_api::routes::{Id, Mesos};
use drover_mesos::Encoding;
use drover_mesos::operator::v1::{Call, read_call};
use hyper::StatusCode;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderMap, HeaderName};

/// The header with the id of a subscription. The response that opens a stream has it, and all later calls of the framework.
pub(super) const STREAM_ID: HeaderName = HeaderName::from_static("mesos-stream-id");

/// Whether the response to a request is a stream of events.
pub(super) fn opens_stream(route: Id, headers: &HeaderMap, body: &[u8]) -> bool {
    match route {
        // Of the calls of a framework, only the one that subscribes names no stream.
        Id::Mesos(Mesos::Scheduler) => !headers.contains_key(STREAM_ID),
        Id::Mesos(Mesos::Operator) => {
            content_encoding(headers).is_ok_and(|encoding| read_call(encoding, body) == Ok(Call::Subscribe))
        }
        _ => false,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_subscriptions_open_a_stream() {
        let content_type = |encoding: Encoding| HeaderMap::from_iter([(CONTENT_TYPE, encoding.media_type().parse().unwrap())]);
        let (mut with_stream, json, protobuf) =
            (HeaderMap::new(), content_type(Encoding::Json), content_type(Encoding::Protobuf));
        with_stream.insert(STREAM_ID, "1".parse().unwrap());
        let (subscribe, read) = (br#"{"type":"SUBSCRIBE"}"#.as_slice(), br#"{"type":"GET_STATE"}"#.as_slice());
        for (route, headers, body, expected) in [
            (Mesos::Scheduler, &json, read, true),
            (Mesos::Scheduler, &with_stream, subscribe, false),
            (Mesos::Operator, &json, subscribe, true),
            (Mesos::Operator, &json, read, false),
            (Mesos::Operator, &json, b"{".as_slice(), false),
            (Mesos::Operator, &protobuf, b"\x08\x12".as_slice(), true),
            (Mesos::Operator, &protobuf, b"\x08\x09".as_slice(), false),
            (Mesos::Teardown, &json, subscribe, false),
        ] {
            assert_eq!(opens_stream(Id::Mesos(route), headers, body), expected, "{route:?}");
        }
    }
}
