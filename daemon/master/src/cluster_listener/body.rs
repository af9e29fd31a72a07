//! Reads the bodies of the small JSON requests that the cluster listener handles itself.

use std::time::Duration;

use drover_api::drover::code;
use drover_core::model::cluster::machine::CONFIGURATION_BYTES_MAX;
use http_body_util::{BodyExt, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request, StatusCode};
use serde::de::DeserializeOwned;

use crate::http::problem::ProblemResponse;

/// Size limit in bytes.
const BODY_LIMIT: usize = 16 << 10;

/// The same for a message with the configuration of a machine, which JSON makes longer.
pub(super) const CONFIGURATION_LIMIT: usize = 4 * CONFIGURATION_BYTES_MAX;

const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads the body of a `POST`.
pub(super) async fn read_body(request: Request<Incoming>) -> Result<Bytes, ProblemResponse> {
    read_up_to(request, BODY_LIMIT).await
}

/// The same with another size limit.
pub(super) async fn read_up_to(request: Request<Incoming>, limit: usize) -> Result<Bytes, ProblemResponse> {
    if request.method() != Method::POST {
        return Err(ProblemResponse::new(StatusCode::METHOD_NOT_ALLOWED, code::BAD_REQUEST, "this takes POST"));
    }
    let read = tokio::time::timeout(BODY_TIMEOUT, Limited::new(request.into_body(), limit).collect());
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
