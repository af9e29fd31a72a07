//! Reads the bodies of the small JSON requests that the cluster listener handles itself.

use std::time::Duration;

use drover_api::drover::code;
use http_body_util::{BodyExt, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request, StatusCode};
use serde::de::DeserializeOwned;

use crate::http::problem::ProblemResponse;

/// Size limit in bytes.
pub(super) const BODY_LIMIT: usize = 16 << 10;

const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads the body of a `POST`.
pub(super) async fn read_body(request: Request<Incoming>) -> Result<Bytes, ProblemResponse> {
    if request.method() != Method::POST {
        return Err(ProblemResponse::new(StatusCode::METHOD_NOT_ALLOWED, code::BAD_REQUEST, "this takes POST"));
    }
    let read = tokio::time::timeout(BODY_TIMEOUT, Limited::new(request.into_body(), BODY_LIMIT).collect());
    match read.await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) => Err(ProblemResponse::bad_request("the request's body cannot be read").because(error.to_string())),
        Err(_) => Err(ProblemResponse::bad_request("the request's body did not come in time")),
    }
}

pub(super) async fn read<T: DeserializeOwned>(request: Request<Incoming>) -> Result<T, ProblemResponse> {
    parse(&read_body(request).await?)
}

pub(super) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, ProblemResponse> {
    serde_json::from_slice(body)
        .map_err(|error| ProblemResponse::bad_request("the request is invalid").because(error.to_string()))
}
