//! The content of a regular file: its extents, which are the parts that are not holes, and their blocks.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{SeekFrom, Statx, seek};
use rustix::io::Errno;
use twox_hash::XxHash3_128;

/// The unit of comparison. No block crosses a multiple of it, so that two versions of a file have the same blocks.
pub(crate) const BLOCK_BYTES: usize = 64 << 10;

/// Most stamps of a list that are used: 16 MiB.
const STAMPS_MAX: usize = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) offset: u64,
    pub(crate) length: usize,
    pub(crate) checksum: u128,
}

impl Block {
    pub(crate) fn end(self) -> u64 {
        self.offset.saturating_add(self.length as u64)
    }
}

/// Reads the blocks of a file, which may grow or shrink in the meantime.
pub(crate) struct Blocks<'a> {
    file: &'a File,
    size: u64,
    /// The extent that was found last. Finding its end can take as long as listing all its parts.
    extent: (u64, u64),
    unread: Range<u64>,
    seed: u64,
}

impl<'a> Blocks<'a> {
    /// Reads at most up to `size`. `seed` differs for each pass, so that nobody can prepare blocks with equal checksums.
    pub(crate) fn new(file: &'a File, size: u64, seed: u64) -> Self {
        Self { file, size, extent: (0, 0), unread: 0..size, seed }
    }

    /// From now on it only reads this range, which is after all earlier ones.
    pub(crate) fn limit_to(&mut self, range: Range<u64>) {
        self.unread = range;
    }

    /// The next block. Its bytes are at the start of `buffer`, which has [`BLOCK_BYTES`].
    pub(crate) fn next(&mut self, buffer: &mut [u8]) -> io::Result<Option<Block>> {
        if self.unread.start >= self.extent.1 {
            let Some(extent) = next_extent(self.file, self.unread.start, self.size)? else { return Ok(None) };
            self.extent = extent;
        }
        let (offset, end) = (self.unread.start.max(self.extent.0), self.unread.end.min(self.extent.1));
        if offset >= end {
            return Ok(None);
        }
        let length = (end - offset).min(BLOCK_BYTES as u64 - offset % BLOCK_BYTES as u64) as usize;
        match self.file.read_exact_at(&mut buffer[..length], offset) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            result => result?,
        }
        self.unread.start = offset + length as u64;
        Ok(Some(Block { offset, length, checksum: checksum(self.seed, &buffer[..length]) }))
    }
}

/// The start and the end of the first extent between `from` and `size`.
pub(crate) fn next_extent(file: &File, from: u64, size: u64) -> io::Result<Option<(u64, u64)>> {
    if from >= size {
        return Ok(None);
    }
    match seek(file, SeekFrom::Data(from)).and_then(|start| Ok((start, seek(file, SeekFrom::Hole(start))?))) {
        // The extent is only empty if a hole was made there between the two calls.
        Ok((start, end)) if start < size => Ok(Some((start, end.clamp(start + 1, size)))),
        Ok(_) | Err(Errno::NXIO) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

pub(crate) fn checksum(seed: u64, bytes: &[u8]) -> u128 {
    XxHash3_128::oneshot_with_seed(seed, bytes)
}

/// Identifies an inode on its node.
pub(crate) fn identity(status: &Statx) -> u128 {
    u128::from(status.stx_dev_major) << 96 | u128::from(status.stx_dev_minor) << 64 | u128::from(status.stx_ino)
}

/// Identifies a file with its size and the time of its last change, together with `other`.
pub(crate) fn stamp(status: &Statx, other: u128) -> u128 {
    let parts = [identity(status), crate::tree::changed_at(status).cast_unsigned(), status.stx_size.into(), other];
    checksum(0, parts.map(u128::to_le_bytes).as_flattened())
}

/// Differs after each boot. After a crash, a file can have its new content with its old times, so no stamp of a volume may outlast one.
pub(crate) fn boot() -> u128 {
    let id = std::fs::read("/proc/sys/kernel/random/boot_id").unwrap_or_else(|_| crate::tree::now().to_le_bytes().to_vec());
    checksum(0, &id)
}

/// A list of stamps, sorted. What cannot be read is left out, so those files are compared.
pub(crate) fn read_stamps(list: &Path) -> Vec<u128> {
    let Ok(mut list) = File::open(list).map(BufReader::new) else { return Vec::new() };
    let mut bytes = [0; 16];
    let next = || list.read_exact(&mut bytes).ok().map(|()| u128::from_le_bytes(bytes));
    let mut stamps: Vec<u128> = std::iter::from_fn(next).take(STAMPS_MAX).collect();
    stamps.sort_unstable();
    stamps
}
