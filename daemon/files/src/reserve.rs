//! Disk space that keeps a daemon writing when a task has filled its disk.
//!
//! A task that still writes takes any space that becomes free. So the reserve has two parts:
//!
//! - A [`Log`] has blocks allocated beyond its end. They are never free, so its appends cannot lose them.
//! - The file `reserve` is for new files, and for a log that has used up its blocks. A write that fails releases a slice of it, and is
//!   repeated. A task only gets the slices for which it wins the race, and never the whole file.
//!
//! A write finds the reserve by its path, so that the code between a daemon and its files need not pass it on.

use rustix::fs::{FallocateFlags, fallocate, fstatvfs};
use std::fs::File;
use std::io::{self, ErrorKind, IoSlice, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// The size of the file, unless that is more than a [share](SHARE) of its file system. A log has half as much.
const BYTES_MAX: u64 = 16 << 20;

/// The file takes at most one part in this many.
const SHARE: u64 = 16;

/// What is released besides the size of a write, for the metadata of the file system. A disk with less free space is full.
const SLICE_BYTES: u64 = 64 << 10;

/// A log gets more blocks after it has grown by this much.
const STEP_BYTES: u64 = 256 << 10;

static RESERVES: Mutex<Vec<Weak<Reserve>>> = Mutex::new(Vec::new());

/// The reserve for the files below a directory, until it is dropped.
#[derive(Debug)]
pub struct Reserve {
    directory: PathBuf,
    bytes: u64,
    /// `None`: it could not be created yet. It is locked during the repetitions of a write, so that a refill does not undo them.
    file: Mutex<Option<File>>,
}

/// Appends to a file, which must have one writer.
#[derive(Debug)]
pub struct Log {
    reserve: Option<Arc<Reserve>>,
    /// The length at which it gets more blocks.
    due_at: u64,
}

/// Runs `write`, which makes a file of `bytes` at `path`, and repeats it with the space of the reserve if the disk is full.
///
/// # Errors
/// Those of `write`; that the disk is full only when the reserve is used up.
pub fn draw<T>(path: &Path, bytes: usize, write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    repeat(of(path).as_deref(), bytes, write)
}

/// Whether the disk with this path is so full that its daemon depends on the reserve. A write that can wait must wait then.
pub fn is_in_use(path: &Path) -> bool {
    of(path).is_some_and(|reserve| reserve.is_in_use())
}

impl Reserve {
    /// Creates or refills the reserve in a directory that exists. If that fails, it is [in use](Self::is_in_use).
    pub fn keep(directory: &Path) -> Arc<Self> {
        let size = rustix::fs::statvfs(directory).map_or(0, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
        let bytes = if size == 0 { BYTES_MAX } else { BYTES_MAX.min(size / SHARE) };
        let reserve = Arc::new(Self { directory: directory.to_owned(), bytes, file: Mutex::new(None) });
        reserve.refill();
        let mut all = lock(&RESERVES);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&reserve));
        reserve
    }

    /// Takes back what was released, if as much again stays free. Returns whether the reserve is still in use. Blocks.
    pub fn refill(&self) -> bool {
        let mut file = lock(&self.file);
        if file.is_none() {
            let mut options = File::options();
            *file = options.write(true).create(true).truncate(false).mode(0o600).open(self.directory.join("reserve")).ok();
        }
        if let Some(file) = file.as_ref().filter(|file| length(file) < self.bytes && free_bytes(file) >= 2 * self.bytes) {
            // Without that call, a file system cannot set space aside, and the file only has the length.
            if fallocate(file, FallocateFlags::empty(), 0, self.bytes) == Err(rustix::io::Errno::OPNOTSUPP) {
                _ = file.set_len(self.bytes);
            }
        }
        drop(file);
        self.is_in_use()
    }

    /// Whether the disk is full, or a part of the reserve is missing.
    pub fn is_in_use(&self) -> bool {
        lock(&self.file).as_ref().is_none_or(|file| length(file) < self.bytes || free_bytes(file) < SLICE_BYTES)
    }
}

impl Log {
    /// For the `file` at `path`, which has `length` bytes.
    pub fn new(path: &Path, file: &File, length: u64) -> Self {
        let mut log = Self { reserve: of(path), due_at: 0 };
        log.allocate(file, length);
        log
    }

    /// Writes `parts` at the end of the file, which has `length` bytes. The caller syncs them.
    ///
    /// # Errors
    /// A write has failed, and the file may have a part of them.
    pub fn append(&mut self, mut file: &File, length: u64, mut parts: &mut [IoSlice<'_>]) -> io::Result<()> {
        self.allocate(file, length);
        while !parts.is_empty() {
            let bytes = parts.iter().map(|part| part.len()).sum();
            match repeat(self.reserve.as_deref(), bytes, || file.write_vectored(parts)) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => IoSlice::advance_slices(&mut parts, written),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// After a failure, the file still has the blocks of the last success.
    fn allocate(&mut self, file: &File, length: u64) {
        let Some(reserve) = self.reserve.as_ref().filter(|_| length >= self.due_at) else { return };
        if fallocate(file, FallocateFlags::KEEP_SIZE, length, reserve.bytes / 2) != Err(rustix::io::Errno::NOSPC) {
            self.due_at = length + STEP_BYTES.min(reserve.bytes / 8);
        }
    }
}

fn of(path: &Path) -> Option<Arc<Reserve>> {
    lock(&RESERVES).iter().rev().filter_map(Weak::upgrade).find(|reserve| path.starts_with(&reserve.directory))
}

fn repeat<T>(reserve: Option<&Reserve>, bytes: usize, mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let is_full = |result: &io::Result<T>| {
        result.as_ref().is_err_and(|error| matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
    };
    let mut result = write();
    let Some(file) = reserve.filter(|_| is_full(&result)).map(|reserve| lock(&reserve.file)) else { return result };
    let Some(file) = file.as_ref() else { return result };
    // A write that the whole reserve cannot hold must not use it up.
    while is_full(&result) && length(file) > 0 && length(file) + free_bytes(file) >= bytes as u64 {
        file.set_len(length(file).saturating_sub(bytes as u64 + SLICE_BYTES))?;
        result = write();
    }
    result
}

fn length(file: &File) -> u64 {
    file.metadata().map_or(0, |found| found.len())
}

fn free_bytes(file: &File) -> u64 {
    fstatvfs(file).map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn a_write_that_fails_gets_slices_until_it_succeeds_and_the_reserve_returns() {
        let directory = tempfile::tempdir().unwrap();
        let (reserve, path) = (Reserve::keep(directory.path()), directory.path().join("below/file"));
        let left = || directory.path().join("reserve").metadata().unwrap().len();
        let attempts = |path: &Path, bytes: usize, kind: ErrorKind, failures: usize| {
            let mut count = 0;
            let write = || {
                count += 1;
                if count > failures { Ok(()) } else { Err(kind.into()) }
            };
            (draw(path, bytes, write).is_ok(), count)
        };
        assert_eq!(attempts(&path, 1, ErrorKind::ReadOnlyFilesystem, 1), (false, 1));
        assert_eq!(attempts(Path::new("/elsewhere"), 1, ErrorKind::StorageFull, 1), (false, 1));
        assert_eq!(attempts(&path, usize::MAX / 2, ErrorKind::StorageFull, 1), (false, 1));
        assert!(!is_in_use(&path) && left() == reserve.bytes);
        // A task takes the first two slices.
        assert_eq!(attempts(&path, 4096, ErrorKind::StorageFull, 3), (true, 4));
        assert!(is_in_use(&path) && left() == reserve.bytes - 3 * (4096 + SLICE_BYTES));
        assert!(!attempts(&path, 1, ErrorKind::StorageFull, usize::MAX).0 && left() == 0);
        assert!(!reserve.refill() && left() == reserve.bytes);
    }

    #[test]
    fn a_log_has_its_next_blocks_already() {
        let directory = tempfile::tempdir().unwrap();
        let (reserve, path) = (Reserve::keep(directory.path()), directory.path().join("log"));
        let file = File::options().create(true).append(true).open(&path).unwrap();
        let (mut log, line) = (Log::new(&path, &file, 0), vec![b'x'; STEP_BYTES as usize]);
        for count in 0..8 {
            log.append(&file, count * STEP_BYTES, &mut [IoSlice::new(&line[..9]), IoSlice::new(&line[9..])]).unwrap();
            let found = file.metadata().unwrap();
            assert_eq!(found.len(), (count + 1) * STEP_BYTES);
            assert!(found.blocks() * 512 >= count * STEP_BYTES + reserve.bytes / 2);
        }
    }
}
