//! The directory that the previous [round](crate::round) has made, as the receiver of the next one uses it. It is only read.

use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::Path;

use rustix::fs::{OFlags, Statx};

use crate::blocks::{checksum, read_stamps, stamp};
use crate::error::{Context, Result};
use crate::extents::share;
use crate::progress::Progress;
use crate::tree;

/// The extension of the file beside the directory of a round. For each file, it has a checksum of its path, its stamp and the mark of
/// the sender's snapshot. So a file only counts as that of the snapshot while nothing has changed or renamed it.
pub(crate) const KNOWN: &str = "known";

/// Random numbers that identify the sender's snapshots of a volume.
#[derive(Clone, Copy)]
pub(crate) struct Marks {
    /// Of the snapshot that it has kept, or [`NONE`](crate::wire::NONE).
    pub(crate) kept: u128,
    /// Of the snapshot that it sends.
    pub(crate) sent: u128,
}

pub(crate) struct Base {
    root: Option<OwnedFd>,
    /// Sorted.
    known: Vec<u128>,
    marks: Marks,
}

/// A file that the copy has got from the base.
pub(crate) struct Inherited {
    pub(crate) status: Statx,
    /// Whether the sender's kept snapshot has the same.
    pub(crate) is_kept: bool,
}

impl Base {
    /// A base that is missing has no files.
    pub(crate) fn open(directory: Option<&Path>, marks: Marks) -> Result<Self> {
        let directory = match directory {
            Some(directory) if directory.try_exists().cannot("read", b"")? => directory,
            _ => return Ok(Self { root: None, known: Vec::new(), marks }),
        };
        Ok(Self { root: Some(tree::open_root(directory)?), known: read_stamps(&directory.with_added_extension(KNOWN)), marks })
    }

    /// Lets the file at `path` in `copy` share the blocks of that in the base, if there is one.
    pub(crate) fn inherit(&self, copy: BorrowedFd, path: &[u8], progress: &Progress) -> Result<Option<Inherited>> {
        let Some(root) = &self.root else { return Ok(None) };
        let Some((file, _)) = tree::open_file(root, path, OFlags::RDONLY).cannot("open", path)? else { return Ok(None) };
        let copy = tree::open(copy, path, OFlags::WRONLY).cannot("write", path)?.into();
        let is_shared = share(&file, &copy, progress).cannot("write", path)?;
        let entry = entry(self.marks.kept, path, &tree::status(&file, b"").cannot("read", path)?);
        let is_kept = is_shared && self.known.binary_search(&entry).is_ok();
        Ok(Some(Inherited { status: tree::status(&copy, b"").cannot("read", path)?, is_kept }))
    }

    /// What the next round must know about a file that is complete.
    pub(crate) fn next_entry(&self, path: &[u8], status: &Statx) -> u128 {
        entry(self.marks.sent, path, status)
    }
}

fn entry(mark: u128, path: &[u8], status: &Statx) -> u128 {
    stamp(status, checksum(0, &[&mark.to_le_bytes(), path].concat()))
}
