//! The changes of files and directories that put a volume file in the place of the directory of the volumes. None needs a mount.
//!
//! One atomic step, [`commit`], decides where the volumes are. Before it they are in the directory, and the draft is garbage. After it they
//! are in the draft or the file, and the replaced directory is garbage. The mark tells the two cases apart.

use drover_api::VIEWS;
use drover_files::space::Space;
use drover_files::volume_file::{Layout, MARK};
use rustix::fs::{CWD, FallocateFlags, RenameFlags};
use std::collections::HashSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

const MARK_TEXT: &str = "\
The volumes of this node are in ../volumes.xfs, which is not mounted here. droverd-agent does not start while it sees this file.
To mount it: drover node volume-file
";

/// Whether a directory has anything but the mark and the mount points of views.
pub(super) fn has_volumes(directory: &Path) -> io::Result<bool> {
    let entries = match directory.read_dir() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    Ok(entries.iter().any(|entry| entry.file_name() != MARK && entry.file_name() != VIEWS))
}

/// About how much disk a directory uses. Tasks may be changing it, so what cannot be read does not count.
pub(super) fn used_bytes(directory: &Path) -> u64 {
    let entries = walkdir::WalkDir::new(directory).into_iter().filter_entry(|it| it.depth() != 1 || it.file_name() != VIEWS);
    let mut linked = HashSet::new();
    let found = entries.filter_map(|entry| entry.ok()?.metadata().ok());
    found.filter(|found| found.nlink() == 1 || linked.insert(found.ino())).map(|found| found.blocks() * 512).sum()
}

/// The length of a file, and how much of its disk it has. Both are 0 if it is missing.
pub(super) fn length_and_allocated(file: &Path) -> io::Result<(u64, u64)> {
    match fs::metadata(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok((0, 0)),
        found => found.map(|found| (found.len(), found.blocks() * 512)),
    }
}

/// Gives a file at least this length, and all its blocks, so that no write into it can find the disk full.
pub(super) fn allocate(path: &Path, bytes: u64) -> io::Result<()> {
    let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(path)?;
    let (length, allocated) = length_and_allocated(path)?;
    let (bytes, disk) = (bytes.max(length), Space::of(path)?);
    // The attempt would fill the disk.
    if bytes.saturating_sub(allocated) > disk.total_bytes.saturating_sub(disk.used_bytes) {
        return Err(ErrorKind::StorageFull.into());
    }
    let result = match rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, bytes) {
        Err(error) => Err(error.into()),
        // ZFS reports a success, and reserves nothing.
        Ok(()) if length_and_allocated(path)?.1 < bytes => Err(io::Error::other("its file system cannot reserve space")),
        Ok(()) => Ok(()),
    };
    if result.is_err() {
        file.set_len(length)?;
    }
    result.and_then(|()| file.sync_all())
}

/// Makes a directory that only root can enter, unless it exists.
pub(super) fn make_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Exchanges the directory of the volumes for one with the mark. The draft must be complete.
pub(super) fn commit(layout: &Layout) -> io::Result<()> {
    make_mount_point(&layout.replaced)?;
    make_directory(&layout.volumes)?;
    sync(&layout.draft)?;
    sync(&layout.data_dir)?;
    rustix::fs::renameat_with(CWD, &layout.replaced, CWD, &layout.volumes, RenameFlags::EXCHANGE)?;
    sync(&layout.data_dir)
}

/// After [`commit`]: gives the file its name. Fails if a mount would hide volumes.
pub(super) fn prepare_mount(layout: &Layout) -> io::Result<()> {
    if !layout.file.try_exists()? {
        if !layout.shows_mark()? || !layout.draft.try_exists()? {
            let (file, mark) = (layout.file.display(), layout.volumes.join(MARK));
            let why = format!("{file} is missing; put it back, or if its volumes are lost, remove {}", mark.display());
            return Err(io::Error::other(why));
        }
        fs::rename(&layout.draft, &layout.file)?;
    }
    make_mount_point(&layout.volumes)?;
    sync(&layout.data_dir)
}

/// Before [`commit`]: removes the draft, which is not mounted, and the directories that were made for it.
pub(super) fn discard_draft(layout: &Layout) -> io::Result<()> {
    let unless_missing =
        |result: io::Result<()>| result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) });
    unless_missing(fs::remove_file(&layout.draft))?;
    unless_missing(fs::remove_dir(&layout.draft_mount))?;
    if !has_volumes(&layout.replaced)? {
        unless_missing(fs::remove_file(layout.replaced.join(MARK)))?;
        unless_missing(fs::remove_dir(&layout.replaced))?;
    }
    Ok(())
}

fn make_mount_point(directory: &Path) -> io::Result<()> {
    if has_volumes(directory)? {
        return Err(io::Error::other(format!("{} has files that a mount would hide; move them away", directory.display())));
    }
    make_directory(directory)?;
    if !directory.join(MARK).try_exists()? {
        let mut mark = File::create(directory.join(MARK))?;
        mark.write_all(MARK_TEXT.as_bytes())?;
        mark.sync_all()?;
    }
    sync(directory)
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use super::*;

    /// A node with a volume, and a draft with its copy.
    fn node() -> (tempfile::TempDir, Layout) {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::of(directory.path());
        make_directory(&layout.volumes).unwrap();
        fs::write(layout.volumes.join("db"), "rows").unwrap();
        fs::write(&layout.draft, "copy").unwrap();
        (directory, layout)
    }

    #[test]
    fn before_the_commit_the_directory_counts() {
        let (directory, layout) = node();
        make_mount_point(&layout.replaced).unwrap();
        assert!(prepare_mount(&layout).is_err() && !layout.file.exists(), "the draft may be incomplete");
        discard_draft(&layout).unwrap();
        assert_eq!(directory.path().read_dir().unwrap().count(), 1);
        assert!(layout.volumes.join("db").exists() && !layout.awaits_mount().unwrap());
    }

    #[test]
    fn after_the_commit_the_draft_counts() {
        let (_directory, layout) = node();
        commit(&layout).unwrap();
        for _ in 0..2 {
            assert!(layout.awaits_mount().unwrap() && layout.replaced.join("db").exists());
            prepare_mount(&layout).unwrap();
            assert_eq!(fs::read_to_string(&layout.file).unwrap(), "copy");
        }
        fs::remove_file(&layout.file).unwrap();
        assert!(prepare_mount(&layout).unwrap_err().to_string().contains("is missing") && layout.awaits_mount().unwrap());
        discard_draft(&layout).unwrap();
        assert!(layout.replaced.join("db").exists(), "the last copy stays");
    }

    #[test]
    fn no_volume_is_hidden() {
        let (_directory, layout) = node();
        fs::rename(&layout.draft, &layout.file).unwrap();
        assert!(prepare_mount(&layout).unwrap_err().to_string().contains("would hide") && !layout.shows_mark().unwrap());
    }

    #[test]
    fn a_file_gets_all_its_blocks_or_stays_as_it_is() {
        let (_directory, layout) = node();
        File::options().write(true).open(&layout.draft).unwrap().set_len(1 << 20).unwrap();
        allocate(&layout.draft, 0).unwrap();
        assert_eq!(allocate(&layout.draft, 1 << 60).unwrap_err().kind(), ErrorKind::StorageFull);
        let (length, allocated) = length_and_allocated(&layout.draft).unwrap();
        assert!(length == 1 << 20 && allocated >= length && fs::read(&layout.draft).unwrap().starts_with(b"copy"));
    }
}
