//! Measures a file or directory of the project, to decide whether the `files` of a definition can carry it.

use std::path::Path;
use walkdir::WalkDir;

// The limits of `files`.
const FILES_MAX: usize = 256;
const FILE_BYTES_MAX: u64 = 1 << 20;
const BYTES_MAX: u64 = 2 << 20;
const ENTRIES_MAX: usize = 16 * FILES_MAX;

/// Files as a definition would have them.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Content {
    files: usize,
    bytes: u64,
    /// Whether the last addition has an empty directory, which `files` leaves out.
    pub(crate) is_incomplete: bool,
}

impl Content {
    /// With the files at `place`. `None`: there are none, or a definition cannot have them.
    pub(crate) fn with(self, place: &Path) -> Option<Self> {
        let mut sum = Self { is_incomplete: false, ..self };
        let walk = WalkDir::new(place).follow_links(true).into_iter().filter_entry(|entry| entry.file_name() != ".git");
        for (visited, entry) in walk.enumerate() {
            let entry = entry.ok().filter(|_| visited < ENTRIES_MAX)?;
            if entry.file_type().is_dir() {
                sum.is_incomplete |= entry.path().read_dir().ok()?.next().is_none();
            } else {
                sum.bytes += entry.metadata().ok().filter(|file| file.is_file() && file.len() <= FILE_BYTES_MAX)?.len();
                sum.files += 1;
            }
        }
        (self.files < sum.files && sum.files <= FILES_MAX && sum.bytes <= BYTES_MAX).then_some(sum)
    }
}
