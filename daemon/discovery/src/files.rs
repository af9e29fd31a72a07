//! Writes files that HAProxy reads.

use drover_files::Durability;
use ring::digest::{SHA256, digest};
use std::io;
use std::path::Path;

/// Writes a file atomically: HAProxy never reads a partial file. Only its owner can read it, because it may have a key.
pub(crate) fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    // Not `.new`: `haproxy.cfg.new` is the configuration that is being validated.
    let draft = path.with_file_name("unfinished");
    drover_files::replace(path, &draft, 0o600, Durability::Unsynced, content)
}

/// The first 16 hexadecimal digits of the SHA-256 of the content.
pub(crate) fn digest_of(content: &[u8]) -> String {
    digest(&SHA256, content).as_ref()[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}
