//! Errors of this API. They have the two members and the status codes of Chronos. They have a message instead of a stack trace,
//! and list all validation errors with their paths.

use drover_core::requests::job_change::JobChangeError;
use itertools::Itertools;
use serde_json::{Value, json};

pub use crate::validation::ValidationErrors;

/// An error response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The body is not a JSON object; with the parser's message.
    #[error("the body must be a JSON object: {0}")]
    NotJson(String),
    /// The job definition has errors.
    #[error("{}", join_errors(.0))]
    Invalid(ValidationErrors),
    /// The request is invalid.
    #[error("{0}")]
    BadRequest(String),
    /// The request conflicts with the current state of the job.
    #[error("{0}")]
    Conflict(String),
    /// The job does not match `If-Match` or `If-None-Match`.
    #[error("job '{0}' has changed: it is not what If-Match or If-None-Match expect; read it again")]
    Changed(String),
    /// A limit of this cluster is reached.
    #[error("{0}")]
    LimitReached(String),
    /// There is no leader, or the outcome is unknown.
    #[error("{0}")]
    Unavailable(String),
}

fn join_errors(errors: &ValidationErrors) -> String {
    errors.iter().map(|(path, why)| format!("{path}: {why}")).collect_vec().join("; ")
}

impl Error {
    /// HTTP status. An unknown job is 400, as in Chronos.
    pub fn status(&self) -> u16 {
        match self {
            Self::NotJson(_) | Self::Invalid(_) | Self::BadRequest(_) => 400,
            Self::LimitReached(_) => 403,
            Self::Conflict(_) => 409,
            Self::Changed(_) => 412,
            Self::Unavailable(_) => 503,
        }
    }

    /// Response body; `reason` is the reason phrase of the status.
    pub fn body(&self, reason: &str) -> Value {
        let mut body = json!({ "message": self.to_string(), "status": reason });
        if let Self::Invalid(errors) = self {
            body["details"] = errors.details();
        }
        body
    }
}

impl From<JobChangeError> for Error {
    fn from(refused: JobChangeError) -> Self {
        let message = refused.to_string();
        match refused {
            JobChangeError::Unknown(_) => Self::BadRequest(message),
            JobChangeError::TooMany(_) => Self::LimitReached(message),
            JobChangeError::Cycle(_) => Self::at("/parents", message),
            JobChangeError::UnknownParents(_) => Self::at("/parents", format!("{message}; define them first")),
            JobChangeError::Secrets(all) => {
                let mut errors = ValidationErrors::default();
                all.iter().for_each(|error| errors.push(error.member(), error.to_string()));
                Self::Invalid(errors)
            }
            JobChangeError::Notifier(_) => Self::Conflict(message),
            JobChangeError::HasChildren { .. } => Self::Conflict(format!(
                "{message}; choose what happens to them: ?children=inherit gives them its schedule (what Chronos does), \
                 ?children=detach lets them depend on their other parents only"
            )),
            JobChangeError::OnlyParent { .. } => Self::Conflict(format!(
                "{message}; redefine or delete those first, or give them its schedule by ?children=inherit"
            )),
        }
    }
}

impl Error {
    fn at(path: &str, why: String) -> Self {
        let mut errors = ValidationErrors::default();
        errors.push(path, why);
        Self::Invalid(errors)
    }
}
