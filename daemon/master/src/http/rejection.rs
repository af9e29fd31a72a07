//! Responses to requests that are rejected before a handler sees them.

use super::dialect::Dialect;
use drover_transport::client::Body;
use hyper::header::{ALLOW, HeaderValue, WWW_AUTHENTICATE};
use hyper::{Response, StatusCode};

/// Why a request is rejected.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Rejection {
    /// It has no valid token: 401.
    Unauthenticated(&'static str),
    /// The caller may not do that: 403.
    Forbidden(String),
    /// This path does not exist: 404.
    NoRoute(String),
    /// The path supports only these methods: 405.
    MethodNotAllowed(String),
    /// There is no leader that could check the token: 503.
    NoLeader,
    /// This master is looking up the maximum number of unknown tokens: 503.
    TooManyLookups,
}

impl Rejection {
    pub(super) fn into_response(self, dialect: Dialect) -> Response<Body> {
        match self {
            Self::Unauthenticated(reason) => {
                let hint = "send the token of `drover access create` as Authorization: Bearer TOKEN, or ask over the socket";
                let mut response = dialect.error(StatusCode::UNAUTHORIZED, reason, hint);
                response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"drover\""));
                response
            }
            Self::Forbidden(reason) => dialect.error(StatusCode::FORBIDDEN, &reason, "drover access whoami"),
            Self::NoRoute(path) => match dialect {
                Dialect::Marathon => dialect.error(StatusCode::NOT_FOUND, "URI not found", ""),
                Dialect::Chronos | Dialect::Mesos => dialect.error(StatusCode::NOT_FOUND, &format!("there is no {path}"), ""),
                Dialect::Drover => {
                    let hint = "apps are under /v2, jobs under /v1/scheduler, the rest under /drover/v1";
                    dialect.error(StatusCode::NOT_FOUND, &format!("there is no resource {path}"), hint)
                }
            },
            Self::MethodNotAllowed(allowed) => {
                let message = format!("Method not allowed here; these are: {allowed}");
                let mut response = dialect.error(StatusCode::METHOD_NOT_ALLOWED, &message, "");
                response.headers_mut().insert(ALLOW, HeaderValue::try_from(allowed).expect("methods are ASCII"));
                response
            }
            Self::NoLeader => dialect.no_leader(),
            Self::TooManyLookups => {
                let message = "this master is looking up many unknown tokens";
                dialect.error(StatusCode::SERVICE_UNAVAILABLE, message, "try again in a moment")
            }
        }
    }
}
