//! Files that a definition gives to its tasks.

use crate::model::cluster::secret::SecretRef;
use crate::model::ids::ContentHash;
use crate::model::tasks::secret_template::{SecretTemplate, SecretVariable};
use data_encoding::BASE64;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Largest file, in bytes.
pub const FILE_BYTES_MAX: usize = 1 << 20;

/// Most bytes in the files of one definition, without secrets. In base64 they fit into a request of the default size.
pub const FILES_BYTES_MAX: usize = 2 << 20;

/// Most files of one definition.
pub const FILES_MAX: usize = 256;

/// Longest path of a file, in bytes.
pub const PATH_BYTES_MAX: usize = 1024;

/// An entry of `files` in a definition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskFile {
    /// Where the task sees it. Without an image, a relative path is in the task's directory.
    pub path: String,
    /// What it contains.
    pub content: FileContent,
    /// Its permission bits.
    pub mode: u32,
    /// `USER` or `USER:GROUP` of its [system](crate::model::tasks::system); `None`: the user of the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Whether it is copied into the volume that contains its path, for the task to change.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_writable: bool,
    /// The [paths of the Nix store](crate::model::tasks::store_paths) in a stored content.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub store_paths: Vec<String>,
}

/// The source of a file's bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FileContent {
    /// The masters store them once, however many versions name them.
    Stored(ContentHash),
    /// The value of a secret.
    Secret(SecretRef),
    /// A text with the values of secrets.
    Template(SecretTemplate),
}

impl From<SecretVariable> for FileContent {
    fn from(variable: SecretVariable) -> Self {
        match variable {
            SecretVariable::Whole(secret) => Self::Secret(secret),
            SecretVariable::Template(template) => Self::Template(template),
        }
    }
}

/// The bytes of a file. Clones share them. It is serialised in base64, and `Debug` only shows its size.
#[derive(Clone, PartialEq, Eq)]
pub struct Content(Arc<[u8]>);

/// Contents by their hash.
pub type Contents = BTreeMap<ContentHash, Content>;

impl Content {
    /// Creates it from any bytes.
    pub fn new(bytes: impl Into<Arc<[u8]>>) -> Self {
        Self(bytes.into())
    }

    /// Its bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Its size in JSON, without the quotes.
    pub(crate) fn encoded_bytes(&self) -> u64 {
        BASE64.encode_len(self.0.len()) as u64
    }
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({} bytes)", self.0.len())
    }
}

impl Serialize for Content {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Content {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BASE64.decode(String::deserialize(deserializer)?.as_bytes()).map(Self::new).map_err(serde::de::Error::custom)
    }
}
