//! Secrets. No response has a value.

use super::{ApiVersion, Time};
use drover_core::model::ids::{GroupId, SecretName};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A secret, without its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SecretItem {
    /// Its path.
    pub name: String,
    /// Increases with each new value.
    pub version: u64,
    /// When the value was set.
    pub changed_at: Time,
    /// The apps that name it.
    pub apps: Vec<String>,
    /// The jobs that name it.
    pub jobs: Vec<String>,
    /// The notifiers that name it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notifiers: Vec<String>,
    /// Whether the leader has the key of its value. If not, no task that names it can start.
    pub readable: bool,
}

/// Response of `GET /secrets`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Secrets {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Secrets by name.
    pub secrets: Vec<SecretItem>,
}

/// The value of a secret, in one of three forms.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SecretValue {
    /// The value as text. It is stored as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value in Base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base64: Option<String>,
    /// The version whose value it gets again. The masters keep the one before the current version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
}

/// Request for a random value of letters and digits.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GenerateRequest {
    /// The number of characters, from 8 to 1024. Default: 32.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub length: Option<u32>,
    /// Replace the value of an existing secret. By default it is kept.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
}

/// What setting or generating a secret has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SecretChange {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The secret after the request.
    pub secret: SecretItem,
    /// What has happened to it.
    pub change: SecretOutcome,
    /// The deployment that gives the new value to its apps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<String>,
    /// New version of these apps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// What the operator should know.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// What has happened to a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum SecretOutcome {
    /// It is new.
    Created,
    /// It has another value.
    Changed,
    /// It keeps its value and its version.
    Unchanged,
}

impl SecretItem {
    /// Checks the name of a secret.
    ///
    /// # Errors
    /// The rule that it violates.
    pub fn check_name(name: &str) -> Result<(), String> {
        SecretName::resolve(name, &GroupId::root()).map(drop).map_err(|bad| bad.0)
    }
}

impl SecretValue {
    /// Largest value, in bytes.
    pub const BYTES_MAX: usize = drover_core::model::cluster::secret::VALUE_BYTES_MAX;

    /// The request for these bytes.
    pub fn of(bytes: &[u8]) -> Self {
        Self { base64: Some(data_encoding::BASE64.encode(bytes)), ..Self::default() }
    }

    /// The bytes, unless it names a version.
    ///
    /// # Errors
    /// The path of the wrong member, and a reason that has no part of the value.
    pub fn into_bytes(self) -> Result<Vec<u8>, (&'static str, String)> {
        let (path, bytes) = match (self.value, self.base64, self.version) {
            (Some(text), None, None) => ("/value", text.into_bytes()),
            (None, Some(text), None) => (
                "/base64",
                data_encoding::BASE64.decode(text.as_bytes()).map_err(|_| ("/base64", "must be Base64".to_owned()))?,
            ),
            _ => return Err(("/", "must have one of `value`, `base64` and `version`".to_owned())),
        };
        match bytes.len() {
            1..=Self::BYTES_MAX => Ok(bytes),
            length => Err((path, format!("must have 1 to {} bytes, and has {length}", Self::BYTES_MAX))),
        }
    }
}

impl fmt::Debug for SecretValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(crate::secret::HIDDEN)
    }
}
