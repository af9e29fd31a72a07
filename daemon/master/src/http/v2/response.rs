//! The parts that Marathon's responses have in common.

use super::context::ServerInfo;
use crate::http::response::ApiResponse;
use drover_api::v2::{DeploymentResult, Error};
use drover_core::decide::change::Plan;
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, EXPIRES, HeaderName, PRAGMA};
use serde::Serialize;

/// Names the deployment that the client has to wait for.
pub(super) const DEPLOYMENT_ID: HeaderName = HeaderName::from_static("marathon-deployment-id");

pub(super) fn ok(body: &impl Serialize) -> ApiResponse {
    ApiResponse::json(StatusCode::OK, body)
}

/// `{"message": <message>}`.
pub(super) fn message(status: StatusCode, message: &str) -> ApiResponse {
    ApiResponse::json(status, &serde_json::json!({ "message": message }))
}

pub(super) fn error_response(error: &Error) -> ApiResponse {
    ApiResponse::json(StatusCode::from_u16(error.status()).expect("errors have valid statuses"), &error.body())
        .of_limit_if(matches!(error, Error::LimitReached(_)))
}

/// The response to a request that starts a deployment.
pub(super) fn deployment_started(status: StatusCode, plan: &Plan) -> ApiResponse {
    let deployment_id = plan.awaited_deployment().to_string();
    let body = DeploymentResult { version: plan.deployment.version.to_string(), deployment_id };
    ApiResponse::json(status, &body).with_header(DEPLOYMENT_ID, plan.awaited_deployment().as_str())
}

/// Adds the headers that each of Marathon's responses has.
pub(super) fn with_marathon_headers(response: ApiResponse, server: &ServerInfo) -> ApiResponse {
    let response = response
        .with_header(CACHE_CONTROL, "no-cache, no-store, must-revalidate")
        .with_header(PRAGMA, "no-cache")
        .with_header(EXPIRES, "0")
        .with_header(HeaderName::from_static("x-frame-options"), "DENY")
        .with_header(HeaderName::from_static("x-xss-protection"), "1; mode=block");
    if !server.is_leader {
        return response;
    }
    let address = format!("http://{}:{}", server.host, server.port);
    response.with_header(HeaderName::from_static("x-marathon-leader"), &address)
}
