//! Which blocks two files share, on a file system with reflinks.
//!
//! A shared block is never written in place. So where two open files have the same block of the disk at the same offset, they have the
//! same data, and nobody needs to read it. Listing an extent takes about a tenth of the time of cloning it.

use std::fs::File;
use std::io;
use std::ops::Range;

use drover_syscalls::{Extent, clone_range, extents_of};
use rustix::fs::{self, SeekFrom};
use rustix::io::Errno;

use crate::blocks::BLOCK_BYTES;
use crate::progress::Progress;

/// The `f_type` of XFS.
pub(crate) const XFS: u32 = 0x5846_5342;

/// Most data that one call clones. The task cannot write the file during that call, which takes time for each extent.
const CLONE_BYTES: u64 = 16 << 20;

/// The ranges of a file that it may not have in common with another, in ascending order.
pub(crate) struct Differences<'a> {
    sides: [Listing<'a>; 2],
    /// Everything before it was returned or is common.
    at: u64,
    /// The length of the shorter file.
    common_end: u64,
    end: u64,
}

/// The shared extents of a file.
struct Listing<'a> {
    file: &'a File,
    /// In descending order.
    unread: Vec<Extent>,
    /// Where the next call starts. `None` at the end.
    next: Option<u64>,
    has_doubt: bool,
}

impl<'a> Differences<'a> {
    /// Each file comes with its size. The ranges end at that of the first.
    pub(crate) fn new((file, size): (&'a File, u64), (other, other_size): (&'a File, u64)) -> Self {
        let sides = [file, other].map(|file| Listing { file, unread: Vec::new(), next: Some(0), has_doubt: false });
        Self { sides, at: 0, common_end: size.min(other_size), end: size }
    }

    /// Whether a range so far may be common although it was returned, as where Btrfs compresses.
    pub(crate) fn has_doubt(&self) -> bool {
        self.sides.iter().any(|side| side.has_doubt)
    }

    /// The first common range at or after `at`.
    fn next_common(&mut self) -> Option<Range<u64>> {
        let mut from = self.at;
        while from < self.common_end {
            let (one, other) = (self.sides[0].after(from)?, self.sides[1].after(from)?);
            let (start, end) = (from.max(one.offset).max(other.offset), one.end().min(other.end()).min(self.common_end));
            if start < end && one.address.wrapping_sub(one.offset) == other.address.wrapping_sub(other.offset) {
                return Some(start..end);
            }
            from = end;
        }
        None
    }
}

impl Iterator for Differences<'_> {
    type Item = Range<u64>;

    fn next(&mut self) -> Option<Range<u64>> {
        while self.at < self.end {
            let common = self.next_common().unwrap_or(self.end..self.end);
            let start = std::mem::replace(&mut self.at, common.end);
            if start < common.start {
                return Some(start..common.start);
            }
        }
        None
    }
}

impl Listing<'_> {
    /// The first shared extent that ends after `offset`.
    fn after(&mut self, offset: u64) -> Option<Extent> {
        loop {
            match self.unread.last() {
                Some(extent) if extent.end() > offset => return Some(*extent),
                Some(_) => _ = self.unread.pop(),
                None => {
                    let from = self.next.take()?;
                    // Without a list, everything counts as changed.
                    let listed = extents_of(self.file, from).inspect_err(|_| self.has_doubt = true).ok()?;
                    self.next = listed.last().map(Extent::end).filter(|end| *end > from);
                    self.has_doubt |= listed.iter().any(|extent| !extent.is_plain);
                    self.unread = listed.into_iter().rev().filter(|extent| extent.is_plain && extent.is_shared).collect();
                }
            }
        }
    }
}

/// Lets `copy` share all blocks of `file`, and returns true. If the file system cannot do that, `copy` is empty afterwards: Btrfs does
/// not share the blocks of all files.
///
/// What was written to `file` before the call is in the copy, and a later store to a mapped page of it sets its times.
pub(crate) fn share(file: &File, copy: &File, progress: &Progress) -> io::Result<bool> {
    if progress.wait_for_disk(|| share_differences(file, copy, progress)).is_ok() {
        return Ok(true);
    }
    // The file may have shrunk between two calls.
    copy.set_len(0)?;
    if progress.wait_for_disk(|| fs::ioctl_ficlone(copy, file)).is_ok() {
        return Ok(true);
    }
    copy.set_len(0).map(|()| false)
}

fn share_differences(file: &File, copy: &File, progress: &Progress) -> io::Result<()> {
    let (size, old_size) = (file.metadata()?.len(), copy.metadata()?.len());
    // Only whole blocks can be cloned into the middle of a file.
    let (whole, kept) = (whole_blocks(size), whole_blocks(size.min(old_size)));
    if kept != old_size {
        copy.set_len(kept)?;
    }
    // Btrfs before Linux 6.9 can list the old place of data that is on its way to a new one.
    if kept > 0 && fs::fstatfs(file)?.f_type as u32 != XFS {
        file.sync_data()?;
    }
    let mut last = whole;
    for Range { mut start, end } in Differences::new((file, whole), (copy, kept)) {
        while start < end {
            // A hole costs nothing, however long it is.
            let data = match fs::seek(file, SeekFrom::Data(start)) {
                Err(Errno::NXIO) => end,
                data => whole_blocks(data?).max(start),
            };
            let until = data.saturating_add(CLONE_BYTES).min(end);
            if until == whole {
                last = start;
                break;
            }
            clone_range(file, copy, start, Some(until - start))?;
            progress.step(|_| {});
            start = until;
        }
    }
    clone_range(file, copy, last, None)
}

fn whole_blocks(bytes: u64) -> u64 {
    bytes - bytes % BLOCK_BYTES as u64
}
