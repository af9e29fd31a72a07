//! Errors in the part of an app's definition that concerns its service.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Why an app or one of its ports is not served as configured.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoutingError {
    /// The field in the app's definition as a JSON pointer (RFC 6901): `/labels/HAPROXY_0_PATH`.
    pub path: String,
    /// The label, if the error concerns one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The error.
    #[serde(rename = "why")]
    pub reason: String,
    /// How to fix it.
    pub remedy: String,
    /// What the error means for a definition. Edges do not report it.
    #[serde(skip)]
    pub tolerance: Tolerance,
}

/// What a [`RoutingError`] means for the definition that causes it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tolerance {
    /// The definition is invalid.
    #[default]
    None,
    /// The label has no effect, in marathon-lb either. Edges serve the app as if it did not have that label.
    Idle,
    /// Edges do not serve the port, but a separate marathon-lb may serve it. Apps may have such labels.
    Accepted,
}

impl RoutingError {
    /// An error in a label.
    pub fn of_label(label: &str, reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        let path = format!("/labels/{}", label.replace('~', "~0").replace('/', "~1"));
        Self { path, label: Some(label.to_owned()), reason: reason.into(), remedy: remedy.into(), tolerance: Tolerance::None }
    }

    /// An error in the app's nth port.
    pub fn of_port(index: usize, reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            path: format!("/portDefinitions/{index}"),
            label: None,
            reason: reason.into(),
            remedy: remedy.into(),
            tolerance: Tolerance::None,
        }
    }

    /// An error in a field of the app's nth route.
    pub fn of_route(index: usize, field: &str, reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            path: format!("/routes/{index}/{field}"),
            label: None,
            reason: reason.into(),
            remedy: remedy.into(),
            tolerance: Tolerance::None,
        }
    }

    /// The same error with another tolerance.
    #[must_use]
    pub fn tolerated(self, tolerance: Tolerance) -> Self {
        Self { tolerance, ..self }
    }

    /// The error and its fix, without the path.
    pub fn message(&self) -> String {
        format!("{}: {}", self.reason, self.remedy)
    }
}

impl fmt::Display for RoutingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.path, self.reason, self.remedy)
    }
}
