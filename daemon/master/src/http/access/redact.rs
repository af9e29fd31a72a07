//! Keeps secrets from callers that may not read environments, so that no handler has to do it.
//!
//! Values of variables have [a type that hides them](drover_api::secret). The output of a failed check is a part of sentences in many
//! fields, so it is found by [its form](replace_output) in every text of the encoded response.

use crate::http::caller::Caller;
use crate::http::response::empty;
use drover_api::secret::{HIDDEN, reveal};
use drover_core::model::tasks::health::replace_output;
use drover_transport::client::{self, Body};
use http_body_util::BodyExt;
use hyper::header::CONTENT_TYPE;
use hyper::{Response, StatusCode};
use serde_json::Value;
use std::future::poll_fn;
use std::pin::Pin;

/// What precedes the output of a check, as JSON writes it.
const OUTPUT_START: &str = r#"; output: \""#;

/// Runs the handler of a request, and returns what the caller may see of its response.
pub(in crate::http) async fn as_seen_by(
    caller: &Caller,
    mut handler: Pin<&mut (dyn Future<Output = Response<Body>> + Send + '_)>,
) -> Response<Body> {
    let may_read = caller.may_read_environments();
    let response = poll_fn(|context| reveal(may_read, || handler.as_mut().poll(context))).await;
    if may_read || response.headers().get(CONTENT_TYPE).is_none_or(|kind| kind != "application/json") {
        return response;
    }
    let (head, body) = response.into_parts();
    match body.collect().await.ok().and_then(|body| String::from_utf8(body.to_bytes().into()).ok()) {
        Some(json) => Response::from_parts(head, client::full(without_outputs(json))),
        None => empty(StatusCode::INTERNAL_SERVER_ERROR),
    }
}

/// Hides the output of failed checks in a JSON document. Only the texts that contain one are decoded.
pub(in crate::http) fn without_outputs(json: String) -> String {
    let (mut hidden, mut rest) = (String::new(), json.as_str());
    while let Some(start) = rest.find(OUTPUT_START) {
        let (before, text) = rest.split_at(start);
        let mut is_escaped = false;
        let end = text.bytes().position(|byte| {
            let is_end = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        });
        let (text, after) = text.split_at(end.unwrap_or(text.len()));
        let text: String = serde_json::from_str(&format!("\"{text}\"")).unwrap_or_default();
        let quoted = Value::from(replace_output(&text, &format!("; output: {HIDDEN}")).unwrap_or_default()).to_string();
        hidden.extend([before, &quoted[1..quoted.len() - 1]]);
        rest = after;
    }
    if hidden.is_empty() { json } else { hidden + rest }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_output_of_a_check_is_hidden_in_every_text() {
        for (text, expected) in [
            ("fails", "fails"),
            (
                r#"a (status 1; output: "s3cret"), "b" (503; output: "s3crét\")"#,
                r#"a (status 1; output: (hidden)), "b" (503; output: (hidden))"#,
            ),
            (r#"shortened; output: "s3cret\"#, "shortened; output: (hidden)"),
            (r#"; output: "s3cret; output: ""#, "; output: (hidden); output: (hidden)"),
            (r"no; output: \", r"no; output: \"),
            ("no; output: ", "no; output: "),
        ] {
            let document = |text: &str| json!({ "a": text, "b": [1, text, "\"kept\"\n"] }).to_string();
            assert_eq!(without_outputs(document(text)), document(expected));
        }
    }
}
