//! Where a node keeps its *volume file*: an XFS in a file, which gives its volumes reflinks. The client makes and mounts the file, and
//! the agent does not start while it is not mounted.
//!
//! | In the data directory  | Content                                                                              |
//! |------------------------|--------------------------------------------------------------------------------------|
//! | `volumes.xfs`          | The file. It is mounted at `volumes`.                                                |
//! | `volumes/NOT-MOUNTED`  | The mark. The mount covers it, so it shows a missing mount even if the file is lost. |
//! | `volumes.xfs.new`      | The draft of the file. It is complete if the mark exists.                            |
//! | `volumes.xfs.mount`    | Where the draft is mounted while it gets the volumes.                                |
//! | `volumes.xfs.replaced` | The former directory of the volumes, until the file is mounted.                      |

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The name of the mark.
pub const MARK: &str = "NOT-MOUNTED";

/// The paths of the table above.
#[derive(Debug, Clone)]
pub struct Layout {
    /// The data directory.
    pub data_dir: PathBuf,
    /// `volumes`.
    pub volumes: PathBuf,
    /// `volumes.xfs`.
    pub file: PathBuf,
    /// `volumes.xfs.new`.
    pub draft: PathBuf,
    /// `volumes.xfs.mount`.
    pub draft_mount: PathBuf,
    /// `volumes.xfs.replaced`.
    pub replaced: PathBuf,
}

impl Layout {
    /// The paths in a data directory.
    pub fn of(data_dir: &Path) -> Self {
        Self {
            data_dir: data_dir.to_owned(),
            volumes: data_dir.join("volumes"),
            file: data_dir.join("volumes.xfs"),
            draft: data_dir.join("volumes.xfs.new"),
            draft_mount: data_dir.join("volumes.xfs.mount"),
            replaced: data_dir.join("volumes.xfs.replaced"),
        }
    }

    /// Whether the mark is visible.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn shows_mark(&self) -> io::Result<bool> {
        self.volumes.join(MARK).try_exists()
    }

    /// Whether the file exists, and another file system is mounted in the place of the volumes.
    ///
    /// # Errors
    /// The directories cannot be read.
    pub fn is_mounted(&self) -> io::Result<bool> {
        match fs::metadata(&self.volumes) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            volumes => Ok(self.file.try_exists()? && volumes?.dev() != fs::metadata(&self.data_dir)?.dev()),
        }
    }

    /// Whether nothing may use the directory of the volumes, because the file is not mounted there, or is just being made.
    ///
    /// # Errors
    /// The directories cannot be read.
    pub fn awaits_mount(&self) -> io::Result<bool> {
        Ok(self.shows_mark()? || ((self.draft.try_exists()? || self.file.try_exists()?) && !self.is_mounted()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_trace_of_a_file_that_is_not_mounted_is_noticed() {
        for (name, awaits) in
            [("volumes/db.json", false), ("volumes.xfs", true), ("volumes.xfs.new", true), ("volumes/NOT-MOUNTED", true)]
        {
            let directory = tempfile::tempdir().unwrap();
            let (layout, path) = (Layout::of(directory.path()), directory.path().join(name));
            assert!(!layout.awaits_mount().unwrap());
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
            assert_eq!(layout.awaits_mount().unwrap(), awaits, "{name}");
        }
    }
}
