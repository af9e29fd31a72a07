//! The certificates of routed host names. No response has a key.

use super::{ApiVersion, Time};
use serde::{Deserialize, Serialize};

/// Response of `GET /certificates`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Certificates {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The directory of the authority; none if the cluster has no ACME contact.
    pub directory: Option<String>,
    /// Whether all edges that are up have reported their files. Otherwise a name without `notAfter` may have a certificate.
    #[serde(default)]
    pub is_complete: bool,
    /// By host name.
    pub certificates: Vec<CertificateItem>,
}

/// A host name that needs a certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CertificateItem {
    /// The host name.
    pub host: String,
    /// The apps that have it.
    pub apps: Vec<String>,
    /// Its state.
    pub state: CertificateState,
    /// When the certificate that edges serve expires.
    pub not_after: Option<Time>,
    /// When it is renewed.
    pub renew_at: Option<Time>,
    /// When a failed attempt is repeated.
    pub retry_at: Option<Time>,
    /// Why the last attempt has failed.
    pub last_error: Option<String>,
    /// The state and its reason, starting with the host name.
    pub message: String,
    /// What helps.
    pub remedy: Option<String>,
}

/// The state of a host name's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CertificateState {
    /// It has one from the authority.
    Valid,
    /// All edges have one from their operator.
    Supplied,
    /// The first one is being ordered.
    Pending,
    /// The last order or renewal has failed.
    Failing,
    /// It expires soon.
    Expiring,
    /// It has expired.
    Expired,
    /// None is ordered: the cluster has no ACME contact, or the authority does not serve such names.
    Unmanaged,
    /// A state that only later versions have.
    #[serde(other)]
    Unknown,
}

impl CertificateState {
    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Supplied => "supplied",
            Self::Pending => "pending",
            Self::Failing => "failing",
            Self::Expiring => "expiring",
            Self::Expired => "expired",
            Self::Unmanaged => "unmanaged",
            Self::Unknown => "unknown",
        }
    }

    /// Whether an operator should act.
    pub fn is_problem(self) -> bool {
        matches!(self, Self::Failing | Self::Expiring | Self::Expired)
    }
}
