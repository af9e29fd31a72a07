//! The OCI images of a node: its list, pulls and prunes.

use super::{ApiVersion, Time, is_zero};
use drover_core::model::tasks::image::ImageName;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The images in the store of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Images {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The most recently used first.
    pub images: Vec<Image>,
    /// Number of further images, which are left out because the list is limited.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub more: u32,
}

/// An image in the store of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Image {
    /// Digest of its manifest: `sha256:…`.
    pub digest: String,
    /// Complete references that lead to it on this node. Empty if its tags have moved to other images.
    pub references: Vec<String>,
    /// Size of its files, including those that it shares with other images.
    pub size_bytes: u64,
    /// When it was last pulled, started, or seen in use by a collection.
    pub last_used: Time,
    /// Whether a task runs in it or is about to.
    pub in_use: bool,
    /// The first TCP ports that its author has exposed; `None` if the agent is too old to send them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ports: Option<Vec<u16>>,
}

impl Image {
    /// Whether a reference, which may be a short one such as `nginx`, leads to it.
    pub fn is_named(&self, reference: &str) -> bool {
        reference.parse::<ImageName>().is_ok_and(|name| self.references.contains(&name.to_string()))
    }
}

/// Body of a request for a pull.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PullRequest {
    /// `[REGISTRY/]NAME[:TAG][@DIGEST]`.
    pub image: String,
}

/// A pull or a prune that an operator has requested. Only the memory of the node's agent has it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ImageOperation {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Identifies it on its node.
    pub id: String,
    /// The reference of a pull, as it was requested. `None`: it is a prune.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Whether it has ended. Without an `error` it has then succeeded.
    pub done: bool,
    /// Why it has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Set while a pull downloads or unpacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<PullProgress>,
    /// The digest of the image that was pulled, or those of the images that were removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub digests: Vec<String>,
}

/// How far a pull or a download is. As text: `12.0 of 80.5 MiB`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PullProgress {
    /// How much of the layers has arrived.
    pub downloaded_bytes: u64,
    /// Size of all layers, as they are downloaded. 0: the server has not stated the size of a download.
    pub total_bytes: u64,
}

impl fmt::Display for PullProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [downloaded, total] = [self.downloaded_bytes, self.total_bytes].map(|bytes| bytes as f64 / f64::from(1 << 20));
        if self.total_bytes == 0 {
            return write!(f, "{downloaded:.1} MiB");
        }
        let unpacking = if self.downloaded_bytes >= self.total_bytes { ", unpacking" } else { "" };
        write!(f, "{downloaded:.1} of {total:.1} MiB{unpacking}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_says_when_only_the_unpacking_is_left() {
        let text = |downloaded_bytes| PullProgress { downloaded_bytes, total_bytes: 80 << 20 }.to_string();
        assert_eq!(PullProgress { downloaded_bytes: 1 << 20, total_bytes: 0 }.to_string(), "1.0 MiB");
        assert_eq!(text(3 << 19), "1.5 of 80.0 MiB");
        assert_eq!(text(80 << 20), "80.0 of 80.0 MiB, unpacking");
    }
}
