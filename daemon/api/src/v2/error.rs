//! Errors of this API, in Marathon's format.

use drover_core::model::ids::DeploymentId;
use serde_json::{Value, json};

pub use crate::validation::ValidationErrors;

impl ValidationErrors {
    /// Returns an error with status 422 if there are validation errors.
    ///
    /// # Errors
    /// There is at least one validation error.
    pub fn check(self) -> Result<(), Error> {
        if self.is_empty() { Ok(()) } else { Err(Error::Invalid(self)) }
    }
}

/// An error response.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum Error {
    /// The body is not JSON; with the parser's message.
    #[error("Invalid JSON")]
    NotJson(String),
    /// The body is JSON, but not of the required type.
    #[error("Invalid JSON")]
    WrongType(ValidationErrors),
    /// The request is invalid.
    #[error("{0}")]
    BadRequest(String),
    /// The document has validation errors.
    #[error("Object is not valid")]
    Invalid(ValidationErrors),
    /// A limit of this cluster is reached.
    #[error("{0}")]
    LimitReached(String),
    /// The app, group, deployment or path does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The path does not support the method; the text names an alternative.
    #[error("{0}")]
    MethodNotAllowed(String),
    /// The app or group already exists.
    #[error("{0}")]
    Exists(String),
    /// Other deployments are changing the same apps.
    #[error(
        "App is locked by one or more deployments. Override with the option '?force=true'. \
         View details at '/v2/deployments/<DEPLOYMENT_ID>'."
    )]
    Locked(Vec<DeploymentId>),
    /// The app or group with this name does not match `If-Match` or `If-None-Match`.
    #[error("{0} has changed: it is not what If-Match or If-None-Match expect. Read it again.")]
    Changed(String),
    /// Concurrent requests changed the same apps during each attempt.
    #[error("The apps were changed by others at the same time. Try again.")]
    Contended,
}

impl Error {
    /// HTTP status. Never 5xx, because clients would take the master for dead.
    pub fn status(&self) -> u16 {
        match self {
            Self::NotJson(_) | Self::WrongType(_) | Self::BadRequest(_) => 400,
            Self::LimitReached(_) => 403,
            Self::NotFound(_) => 404,
            Self::MethodNotAllowed(_) => 405,
            Self::Exists(_) | Self::Locked(_) | Self::Contended => 409,
            Self::Changed(_) => 412,
            Self::Invalid(_) => 422,
        }
    }

    /// Response body.
    pub fn body(&self) -> Value {
        let message = self.to_string();
        match self {
            Self::NotJson(details) => json!({ "message": message, "details": details }),
            Self::WrongType(errors) | Self::Invalid(errors) => json!({ "message": message, "details": errors.details() }),
            Self::Locked(ids) => {
                let deployments: Vec<Value> = ids.iter().map(|id| json!({ "id": id })).collect();
                json!({ "message": message, "deployments": deployments })
            }
            _ => json!({ "message": message }),
        }
    }
}
