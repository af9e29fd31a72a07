//! The files in the sandbox of a task, as its agent describes them to the leader.

use data_encoding::BASE64;
use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// Most bytes of a file in one [`FilePage`].
pub const PAGE_BYTES_MAX: u64 = 256 << 10;

/// Maximum length of a path, in bytes: the kernel's `PATH_MAX`.
const PATH_BYTES_MAX: usize = 4096;

/// Maximum length of a name in a path, in bytes: the kernel's `NAME_MAX`.
const NAME_BYTES_MAX: usize = 255;

/// What the leader requests of a path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileQuery {
    /// The first entries of a directory.
    List {
        /// Only those whose names are after this one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after: Option<String>,
    },
    /// A part of a file.
    Read {
        /// Position of the first byte.
        offset: u64,
        /// Most bytes. The agent sends at most [`PAGE_BYTES_MAX`].
        length: u64,
    },
}

/// Entries of a directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileList {
    /// The entries, ordered by name.
    pub entries: Vec<FileEntry>,
    /// Whether the directory has further entries after these.
    pub more: bool,
}

/// An entry of a directory, as lstat(2) describes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FileEntry {
    /// Its name. Bytes that are not UTF-8 are replaced.
    pub name: String,
    /// Its type and its permissions.
    pub mode: u32,
    /// Number of hard links.
    pub links: u64,
    /// Size in bytes.
    pub size: u64,
    /// Time of the last modification, in seconds since 1970.
    pub modified_secs: i64,
    /// Its owner.
    pub uid: u32,
    /// Its group.
    pub gid: u32,
}

/// A part of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePage {
    /// Size of the whole file, in bytes.
    pub size: u64,
    /// Two pages with different values are from different files.
    pub identity: u64,
    /// In base64.
    data: String,
}

impl FilePage {
    /// A page with these bytes.
    pub fn new(size: u64, identity: u64, bytes: &[u8]) -> Self {
        Self { size, identity, data: BASE64.encode(bytes) }
    }

    /// Its bytes; `None` if the agent has not sent base64.
    pub fn bytes(&self) -> Option<Vec<u8>> {
        BASE64.decode(self.data.as_bytes()).ok()
    }
}

/// Why an agent does not serve a path. The message follows the path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum FileError {
    /// The node has no sandbox of the task.
    #[error("is in no sandbox of this node: the task has not started there, or its sandbox was deleted")]
    NoSandbox,
    /// The sandbox has no such file.
    #[error("does not exist")]
    NotFound,
    /// A directory cannot be read as a file.
    #[error("is a directory")]
    Directory,
    /// The path has a symbolic link.
    #[error("is a symbolic link or is below one, and drover follows none")]
    SymbolicLink,
    /// The path has a FIFO, a socket or a device.
    #[error("is neither a regular file nor a directory")]
    Special,
    /// The path has a file that the task has not created.
    #[error("has another owner than the sandbox, or is on another file system")]
    Foreign,
}

/// The names that a path consists of, without empty ones and `.`.
///
/// # Errors
/// Everything that is wrong with the path.
pub fn names_in(path: &str) -> Result<Vec<&str>, Vec<String>> {
    let names: Vec<&str> = path.split('/').filter(|name| !matches!(*name, "" | ".")).collect_vec();
    let checks = [
        (path.len() > PATH_BYTES_MAX, format!("must have at most {PATH_BYTES_MAX} bytes")),
        (names.iter().any(|name| name.len() > NAME_BYTES_MAX), format!("must have no name above {NAME_BYTES_MAX} bytes")),
        (names.contains(&".."), "must not contain '..'".to_owned()),
        (path.contains('\0'), "must not contain a zero byte".to_owned()),
    ];
    let errors: Vec<String> =
        checks.into_iter().filter(|(is_wrong, _)| *is_wrong).map(|(_, why)| format!("'path' {why}")).collect_vec();
    if errors.is_empty() { Ok(names) } else { Err(errors) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_only_leads_downwards() {
        assert_eq!(names_in("//a/./..b/.../"), Ok(vec!["a", "..b", "..."]));
        assert_eq!(names_in("a/../b"), Err(vec!["'path' must not contain '..'".to_owned()]));
        assert_eq!(names_in(&format!("../\0/{}", "x".repeat(PATH_BYTES_MAX))).unwrap_err().len(), 4);
    }
}
