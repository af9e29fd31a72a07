//! What the entries of trees and of archives have in common.

use rustix::fs::Timespec;

/// Each level holds a descriptor and a buffer.
pub(crate) const DEPTH_MAX: usize = 256;

/// Limit of the extended attributes of one entry together, in bytes.
pub(crate) const EXTENDED_BYTES_MAX: usize = 512 << 10;

#[derive(Debug, Clone)]
pub(crate) struct Attributes {
    /// With the kind of file.
    pub(crate) mode: u32,
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(crate) accessed: Timespec,
    pub(crate) modified: Timespec,
    /// Names and values.
    pub(crate) extended: Vec<(Vec<u8>, Vec<u8>)>,
}
