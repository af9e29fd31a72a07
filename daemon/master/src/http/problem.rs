//! Errors of drover's own API: a [`Problem`] as `application/problem+json`.

use super::response::json;
use drover_api::drover::{CODE_HEADER, PROBLEM_JSON, Problem, ProblemReason, ValidationError, code};
use drover_consensus::ProposeError;
use drover_core::requests::access::RequiredGrant;
use drover_core::state::Rejection;
use drover_transport::client::Body;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};

/// The hint for a write whose outcome is unknown.
pub(super) const CHECK_FIRST: &str = "check whether it did, and repeat it if not";

/// An error response.
#[derive(Debug)]
pub(crate) struct ProblemResponse {
    pub(crate) status: StatusCode,
    pub(crate) problem: Problem,
}

impl ProblemResponse {
    pub(crate) fn new(status: StatusCode, code: &str, error: impl Into<String>) -> Self {
        Self { status, problem: Problem { error: error.into(), code: code.to_owned(), ..Problem::default() } }
    }

    pub(crate) fn bad_request(error: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, code::BAD_REQUEST, error)
    }

    pub(crate) fn unauthenticated(error: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, code::UNAUTHENTICATED, error)
    }

    pub(crate) fn forbidden(error: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, code::FORBIDDEN, error)
    }

    pub(crate) fn not_found(what: impl std::fmt::Display) -> Self {
        Self::new(StatusCode::NOT_FOUND, code::NOT_FOUND, format!("there is no {what}"))
    }

    pub(crate) fn conflict(error: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, code::CONFLICT, error)
    }

    pub(crate) fn internal(error: impl Into<String>) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, code::INTERNAL, error)
    }

    pub(crate) fn no_leader(error: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, code::NO_LEADER, error)
    }

    /// A limit is reached.
    pub(crate) fn limit(status: StatusCode, error: impl Into<String>) -> Self {
        Self::new(status, code::LIMIT, error)
    }

    /// The request has these validation errors.
    pub(crate) fn invalid(errors: Vec<ValidationError>) -> Self {
        let mut response = Self::new(StatusCode::UNPROCESSABLE_ENTITY, code::BAD_REQUEST, "the request is not valid");
        response.problem.validation_errors = errors;
        response
    }

    /// Names the special case of its code.
    pub(crate) fn reason(mut self, reason: ProblemReason) -> Self {
        self.problem.reason = Some(reason);
        self
    }

    /// Adds the cause.
    pub(crate) fn because(mut self, cause: impl Into<String>) -> Self {
        self.problem.because = Some(cause.into());
        self
    }

    /// Adds what the user can do: a command, if there is one.
    pub(crate) fn remedy(mut self, remedy: impl Into<String>) -> Self {
        self.problem.remedy = Some(remedy.into());
        self
    }
}

impl From<ProblemResponse> for Response<Body> {
    fn from(ProblemResponse { status, problem }: ProblemResponse) -> Self {
        let mut response = json(status, &problem);
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(PROBLEM_JSON));
        response
    }
}

impl From<ProposeError> for ProblemResponse {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Rejected(Rejection::NotFound(what)) => Self::not_found(what),
            ProposeError::Rejected(refusal @ Rejection::LimitReached(_)) => {
                Self::limit(StatusCode::CONFLICT, refusal.to_string())
            }
            ProposeError::Rejected(refusal @ Rejection::Full(_)) => Self::limit(StatusCode::FORBIDDEN, refusal.to_string()),
            ProposeError::Forbidden(forbidden)
                if matches!(forbidden.missing, RequiredGrant::Admin | RequiredGrant::Consent | RequiredGrant::LowPort) =>
            {
                Self::forbidden(forbidden.to_string()).remedy("ask an administrator to make this change")
            }
            ProposeError::Forbidden(forbidden) => {
                let more = "an administrator makes another token: drover access create NAME --role deployer --path PATH";
                Self::forbidden(forbidden.to_string()).remedy(more)
            }
            error @ ProposeError::TooLarge { .. } => Self::limit(StatusCode::PAYLOAD_TOO_LARGE, error.to_string()),
            ProposeError::Rejected(refusal) => Self::conflict(refusal.to_string()),
            error @ ProposeError::TooNew { .. } => {
                Self::new(StatusCode::CONFLICT, code::VERSION, error.to_string()).remedy("drover cluster raise-version")
            }
            error @ ProposeError::Unavailable => {
                Self::new(propose_error_status(&error), code::UNKNOWN, error.to_string()).remedy(CHECK_FIRST)
            }
            other => Self::new(propose_error_status(&other), code::NO_LEADER, other.to_string())
                .remedy("try again: another master will lead in a moment"),
        }
    }
}

/// The status for a failed proposal, in every dialect. With 503 nothing has changed, and the client may retry immediately. With 504 the
/// outcome is unknown.
pub(super) fn propose_error_status(error: &ProposeError) -> StatusCode {
    match error {
        ProposeError::Forbidden(_) | ProposeError::Rejected(Rejection::Full(_)) => StatusCode::FORBIDDEN,
        ProposeError::Rejected(_) | ProposeError::TooNew { .. } => StatusCode::CONFLICT,
        ProposeError::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
        ProposeError::NotLeader { .. } | ProposeError::TooBusy => StatusCode::SERVICE_UNAVAILABLE,
        ProposeError::Unavailable => StatusCode::GATEWAY_TIMEOUT,
    }
}

/// Adds the code to an error in the format of Marathon or Chronos.
pub(super) fn with_code(mut response: Response<Body>, code: &'static str) -> Response<Body> {
    response.headers_mut().insert(CODE_HEADER, HeaderValue::from_static(code));
    response
}

/// The response to a failed proposal in the format of Marathon or Chronos. A reached limit has the status of a missing permission.
pub(super) fn of_proposal(error: &ProposeError, response: Response<Body>) -> Response<Body> {
    if matches!(error, ProposeError::Rejected(Rejection::Full(_))) { with_code(response, code::LIMIT) } else { response }
}

/// An error that occurs before a handler runs. Its code follows from the status.
pub(super) fn from_status(status: StatusCode, error: &str, remedy: &str) -> ProblemResponse {
    let code = match status {
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::BAD_GATEWAY => code::NO_LEADER,
        StatusCode::GATEWAY_TIMEOUT => code::UNKNOWN,
        StatusCode::NOT_FOUND => code::NOT_FOUND,
        StatusCode::UNAUTHORIZED => code::UNAUTHENTICATED,
        StatusCode::FORBIDDEN => code::FORBIDDEN,
        StatusCode::PAYLOAD_TOO_LARGE => code::LIMIT,
        status if status.is_client_error() => code::BAD_REQUEST,
        _ => code::INTERNAL,
    };
    let mut response = ProblemResponse::new(status, code, error);
    response.problem.remedy = Some(remedy.to_owned()).filter(|remedy| !remedy.is_empty());
    response
}

/// Decodes the JSON body of a request.
pub(super) fn parse<T: serde::de::DeserializeOwned>(body: &[u8]) -> Result<T, ProblemResponse> {
    drover_api::encoding::json(body)
        .map_err(|message| ProblemResponse::invalid(vec![ValidationError { path: "/".into(), message }]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_has_a_status_of_its_own() {
        for (error, status) in [
            (ProposeError::NotLeader { leader: None }, StatusCode::SERVICE_UNAVAILABLE),
            (ProposeError::TooBusy, StatusCode::SERVICE_UNAVAILABLE),
            (ProposeError::Unavailable, StatusCode::GATEWAY_TIMEOUT),
        ] {
            assert_eq!(propose_error_status(&error), status, "{error}");
        }
    }
}
