//! The format of a path of the Nix store. [`crate::model::tasks::store_paths`] finds those of a task.

use std::fmt;

/// Location of the store. Another location would mean another store with other paths.
pub(crate) const STORE: &str = "/nix/store/";

/// Length of the hash at the start of a path, and its alphabet, which lacks `e`, `o`, `t` and `u`.
pub(crate) const HASH_BYTES: usize = 32;
const HASH_ALPHABET: &[u8] = b"0123456789abcdfghijklmnpqrsvwxyz";

/// Maximum length of the name after the hash.
pub(crate) const NAME_BYTES_MAX: usize = 211;

/// A path directly below `/nix/store`. Its format is always valid, so it is safe on a command line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StorePath(String);

impl StorePath {
    /// `None` unless the text is one store path, and nothing else.
    pub fn parse(text: &str) -> Option<Self> {
        text.strip_prefix(STORE)
            .filter(|name| name.bytes().all(is_of_a_name) && is_path(name))
            .map(|name| Self(name.to_owned()))
    }

    /// The last component: `<hash>-<name>`.
    pub fn name(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for StorePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{STORE}{}", self.0)
    }
}

/// Returns the store paths in a text, including those that are followed by more components
/// (`/nix/store/…-hello/bin/hello`).
pub fn in_text(text: &str) -> impl Iterator<Item = StorePath> {
    text.match_indices(STORE).filter_map(|(at, _)| {
        let rest = &text[at + STORE.len()..];
        let end = rest.bytes().position(|byte| !is_of_a_name(byte)).unwrap_or(rest.len());
        let name = &rest[..end];
        is_path(name).then(|| StorePath(name.to_owned()))
    })
}

/// Whether a text is one store path, and nothing else.
pub fn is_whole_path(text: &str) -> bool {
    StorePath::parse(text).is_some()
}

fn is_of_a_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"+-._?=".contains(&byte)
}

fn is_path(name: &str) -> bool {
    let Some((hash, name)) = name.as_bytes().split_at_checked(HASH_BYTES) else { return false };
    let is_hash = hash.iter().all(|byte| HASH_ALPHABET.contains(byte));
    is_hash && (2..=NAME_BYTES_MAX + 1).contains(&name.len()) && name[0] == b'-' && !name.ends_with(b".drv")
}
