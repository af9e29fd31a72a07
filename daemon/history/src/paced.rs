//! The store's file, which is synced in small pieces. The log is on the same disk, and each of its syncs waits for what the disk has been
//! given before. A commit of the history can have tens of megabytes: at least a page for each job that has run.

use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};
use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Scattered pages of this size take a disk about a millisecond.
const PIECE_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(crate) struct Paced {
    file: FileBackend,
    unsynced: AtomicUsize,
}

impl Paced {
    pub(crate) fn new(file: FileBackend) -> Self {
        Self { file, unsynced: AtomicUsize::new(0) }
    }
}

impl StorageBackend for Paced {
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.file.write(offset, data)?;
        let unsynced = self.unsynced.fetch_add(data.len(), Ordering::Relaxed) + data.len();
        if unsynced < PIECE_BYTES { Ok(()) } else { self.sync_data() }
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.unsynced.store(0, Ordering::Relaxed);
        self.file.sync_data()
    }

    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.file.set_len(len)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.query_lock_range(start, end)
    }
}

#[cfg(test)]
mod tests {
    use crate::store::{Error, open};
    use drover_core::model::time::Timestamp;

    #[test]
    fn only_one_process_has_the_store() {
        let dir = tempfile::tempdir().unwrap();
        let _first = open(dir.path(), "m1", Timestamp(1)).unwrap();
        assert!(matches!(open(dir.path(), "m1", Timestamp(1)), Err(Error::Unavailable(_))));
    }
}
