//! Replaces files atomically: a reader finds the old content or the new one, never a part.
//!
//! The caller names the draft, and always gives the same name for a file. So the next write removes the draft that a crash has left,
//! and whatever lists the directory knows which name to skip.

pub mod reflinks;
#[cfg(target_os = "linux")]
pub mod reserve;
pub mod space;
pub mod volume_file;

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// What a power failure can do to a file after [`replace`] has returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// Nothing is synced: the file may be incomplete.
    Unsynced,
    /// The content is synced: the file has the old content or the new one.
    Content,
    /// The directory is synced too: the file has the new content.
    ContentAndName,
}

/// Writes `content` to `draft`, and renames that to `path`.
///
/// The file has `mode`, less the umask, from its creation. `draft` must be on the file system of `path`, and have one writer at a time.
///
/// # Errors
/// A system call has failed. The draft is removed, and `path` is unchanged unless only the sync of the directory has failed.
pub fn replace(path: &Path, draft: &Path, mode: u32, durability: Durability, content: &[u8]) -> io::Result<()> {
    replace_with(path, draft, mode, durability, |file| file.write_all(content)).map(drop)
}

/// Like [`replace`], but `write` fills the draft. Returns the new file, open for reading and writing.
///
/// # Errors
/// As for [`replace`], and that of `write`.
pub fn replace_with(
    path: &Path,
    draft: &Path,
    mode: u32,
    durability: Durability,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<File> {
    // An existing draft is not reused: it may be a link, have a wider mode, or be open in another user's process.
    match fs::remove_file(draft) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = File::options().read(true).write(true).create_new(true).mode(mode).open(draft)?;
    // Not tempfile's `TempPath`: it makes the path absolute, and after `sudo -u` the user may not search the directories above.
    write(&mut file)
        .and_then(|()| if durability == Durability::Unsynced { Ok(()) } else { file.sync_all() })
        .and_then(|()| fs::rename(draft, path))
        .inspect_err(|_| _ = fs::remove_file(draft))?;
    if durability == Durability::ContentAndName {
        sync_parent(path)?;
    }
    Ok(file)
}

/// Creates a file with `mode`, less the umask, and persists it. Never replaces a file, and follows no link.
///
/// # Errors
/// The file exists, or a system call has failed. Then no new file remains.
pub fn write_new(path: &Path, mode: u32, content: &[u8]) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(content)
        .and_then(|()| file.sync_all())
        .and_then(|()| sync_parent(path))
        .inspect_err(|_| _ = fs::remove_file(path))
}

/// Syncs the directory that contains `path`.
///
/// # Errors
/// The directory cannot be opened or synced.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(parent_of(path))?.sync_all()
}

/// The directory that contains `path`; `.` for a mere name.
pub fn parent_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{MetadataExt, symlink};

    #[test]
    fn a_file_has_its_mode_from_the_start_and_its_name_when_it_is_complete() {
        let directory = tempfile::tempdir().unwrap();
        let (path, draft) = (directory.path().join("key"), directory.path().join("key.new"));
        for durability in [Durability::Unsynced, Durability::Content, Durability::ContentAndName] {
            fs::write(&path, "old").unwrap();
            let written = replace_with(&path, &draft, 0o600, durability, |file| {
                assert_eq!(file.metadata()?.mode() & 0o777, 0o600);
                file.write_all(b"new")?;
                assert_eq!(fs::read_to_string(&path)?, "old");
                Ok(())
            });
            written.unwrap().write_all(b", and more").unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), "new, and more");
            assert!(!draft.exists());
        }
    }

    #[test]
    fn an_existing_draft_is_removed_and_gets_nothing_of_the_content() {
        let directory = tempfile::tempdir().unwrap();
        let [path, draft, other] = ["key", "key.new", "other"].map(|name| directory.path().join(name));
        fs::write(&other, "other").unwrap();
        for is_symbolic in [false, true] {
            if is_symbolic { symlink(&other, &draft) } else { fs::hard_link(&other, &draft) }.unwrap();
            replace(&path, &draft, 0o600, Durability::Unsynced, b"new").unwrap();
            assert_eq!([&path, &other].map(|path| fs::read_to_string(path).unwrap()), ["new", "other"]);
            assert!(!draft.exists());
        }
    }

    #[test]
    fn a_failure_keeps_the_old_file_and_leaves_no_draft() {
        let directory = tempfile::tempdir().unwrap();
        let (path, draft) = (directory.path().join("key"), directory.path().join("key.new"));
        fs::write(&path, "old").unwrap();
        let error =
            replace_with(&path, &draft, 0o600, Durability::Unsynced, |_| Err(ErrorKind::StorageFull.into())).unwrap_err();
        assert_eq!((error.kind(), draft.exists()), (ErrorKind::StorageFull, false));
        let error = replace_with(&path.join("below"), &draft, 0o600, Durability::Unsynced, |_| Ok(())).unwrap_err();
        assert_eq!((error.kind(), draft.exists()), (ErrorKind::NotADirectory, false));
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
    }

    #[test]
    fn a_relative_path_needs_no_way_from_the_root() {
        let directory = tempfile::tempdir().unwrap();
        let [before, after] = ["before", "after"].map(|name| directory.path().join(name));
        fs::create_dir(&before).unwrap();
        // No other test here uses the working directory. Root may search any directory, so this one is renamed instead.
        std::env::set_current_dir(&before).unwrap();
        let rename = |_: &mut File| fs::rename(&before, &after);
        replace_with(Path::new("key"), Path::new("key.new"), 0o600, Durability::ContentAndName, rename).unwrap();
        assert!(after.join("key").exists());
    }

    #[test]
    fn a_mere_name_is_in_the_working_directory() {
        assert_eq!(["key", "a/key", "/key"].map(|path| parent_of(Path::new(path))), [".", "a", "/"].map(Path::new));
    }
}
