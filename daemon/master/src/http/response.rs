//! Constructors of HTTP responses.

use drover_api::drover::{CODE_HEADER, code};
use drover_transport::client::{self, Body};
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, WARNING};
use hyper::{Response, StatusCode};
use serde::Serialize;

/// A response with a JSON body.
pub(crate) fn json(status: StatusCode, body: &impl Serialize) -> Response<Body> {
    ApiResponse::json(status, body).into()
}

/// A response without a body.
pub(crate) fn empty(status: StatusCode) -> Response<Body> {
    ApiResponse::empty(status).into()
}

/// A response of plain text.
pub(super) fn text(status: StatusCode, body: &str) -> Response<Body> {
    ApiResponse::text(status, body.to_owned()).into()
}

/// A response as plain data, so that pure functions can return it.
#[derive(Debug)]
pub(super) struct ApiResponse {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

impl ApiResponse {
    pub(super) fn json(status: StatusCode, body: &impl Serialize) -> Self {
        let body = drover_core::model::json::to_vec(body);
        Self { body, ..Self::empty(status) }.with_header(CONTENT_TYPE, "application/json")
    }

    pub(super) fn text(status: StatusCode, body: String) -> Self {
        Self { body: body.into_bytes(), ..Self::empty(status) }.with_header(CONTENT_TYPE, "text/plain; charset=utf-8")
    }

    pub(super) fn empty(status: StatusCode) -> Self {
        Self { status, headers: HeaderMap::new(), body: Vec::new() }
    }

    /// Sets a header. Ids and paths are ASCII; a value that no header can hold is left out.
    pub(super) fn with_header(mut self, name: HeaderName, value: &str) -> Self {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            self.headers.insert(name, value);
        }
        self
    }

    /// Marks an error in the format of Marathon or Chronos as a reached limit, which has the status of a missing permission.
    pub(super) fn of_limit_if(self, is_limit: bool) -> Self {
        if is_limit { self.with_header(HeaderName::from_static(CODE_HEADER), code::LIMIT) } else { self }
    }

    /// Adds `Warning: 299 - "text"` (RFC 7234, 5.5) for each text. Marathon's and Chronos' APIs have no place for
    /// warnings in the body.
    pub(super) fn with_warnings(mut self, texts: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        for text in texts {
            let quoted = text.as_ref().replace('\\', r"\\").replace('"', r#"\""#).replace(char::is_control, " ");
            let value = HeaderValue::try_from(format!("299 - \"{quoted}\"").into_bytes());
            self.headers.append(WARNING, value.expect("it has no control characters"));
        }
        self
    }
}

impl From<ApiResponse> for Response<Body> {
    fn from(ApiResponse { status, headers, body }: ApiResponse) -> Self {
        let mut response = Response::new(if body.is_empty() { client::empty() } else { client::full(body) });
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_quoted() {
        let response = ApiResponse::empty(StatusCode::OK).with_warnings(["a \"quoted\" \n word"]);
        assert_eq!(response.headers["warning"], r#"299 - "a \"quoted\"   word""#);
    }
}
