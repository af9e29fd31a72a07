//! Makes files in the volume of a container: the `writable` ones of its definition, and mount points. Tasks may be changing the volume, so
//! no link in it is followed.
//!
//! A volume follows the writable files until a task changes it. From then on it is data, and gets none of them: one file of another
//! moment, such as a journal, could ruin a database.

use drover_core::model::tasks::file::{FILES_BYTES_MAX, FILES_MAX};
use drover_core::node::unit::{CONTENTS_FILES, ContainerPlan, PlannedVolume};
use rustix::fs::{AtFlags, Mode, OFlags, ResolveFlags, XattrFlags, mkdirat, openat2, unlinkat};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The attribute of the top directory about the files that were copied last, so that it moves with them: their [`digest`], and then one of
/// all their paths and modes.
const MARK: &str = "user.drover.files";

/// A volume with more files and directories has been changed.
const ENTRIES_MAX: usize = 32 * FILES_MAX;

/// How long a start waits until other tasks have closed a file, and how often it looks.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
const CLOSE_INTERVAL: Duration = Duration::from_millis(5);

/// Contents and modes, by their paths in a volume.
pub(super) type Files = BTreeMap<PathBuf, (Vec<u8>, u32)>;

/// The innermost volume at or above a path of the container, and the path in that volume.
pub(super) fn place_of<'a>(plan: &'a ContainerPlan, path: &str) -> Option<(&'a PlannedVolume, PathBuf)> {
    let places = plan.volumes.iter().filter_map(|volume| Some((volume, path_in(volume, path)?)));
    places.max_by_key(|(volume, _)| volume.path.len())
}

fn path_in(volume: &PlannedVolume, path: &str) -> Option<PathBuf> {
    let inner = Path::new(path).strip_prefix(&volume.path).ok()?;
    Some(Path::new(volume.sub_path.as_deref().unwrap_or_default()).iter().chain(inner).collect())
}

/// The writable files that belong into a volume.
pub(super) fn writable_in(plan: &ContainerPlan, volume: &PlannedVolume) -> io::Result<Files> {
    let mut files = Files::new();
    for (index, file) in plan.files.iter().enumerate().filter(|(_, file)| file.is_writable) {
        let place = place_of(plan, &file.path).filter(|(home, _)| *home == volume);
        if let Some(((_, path), contents)) = place.zip(plan.contents.as_ref()) {
            files.insert(path, (fs::read(format!("{contents}/{CONTENTS_FILES}/{index}"))?, file.mode));
        }
    }
    Ok(files)
}

/// Copies the files into `volume`, unless that has got them before. Returns false if its data or an open file prevents that.
pub(super) fn copy(volume: &Path, files: &Files, is_shared: bool) -> io::Result<bool> {
    let modes = files.iter().map(|(path, (_, mode))| (path.clone(), (mode.to_string().into_bytes(), 0))).collect();
    let (top, wanted, mut mark) = (File::open(volume)?, digest(files) + &digest(&modes), [0_u8; 128]);
    if let Ok(length) = rustix::fs::fgetxattr(&top, MARK, &mut mark[..]) {
        if mark[..length] == *wanted.as_bytes() {
            return Ok(true);
        }
        let Some(former) = read_all(&top, volume).filter(|all| mark.starts_with(digest(all).as_bytes())) else {
            return Ok(false);
        };
        // Otherwise they may be those of another user of the volume.
        if !files.keys().any(|path| former.contains_key(path)) {
            rustix::fs::fremovexattr(&top, MARK)?;
        } else if !replace(&top, &former, files, is_shared)? {
            return Ok(false);
        }
    }
    // Nothing is overwritten, so it is safe to repeat a copy that was interrupted.
    let is_free = |(path, (bytes, _)): (&PathBuf, &(Vec<u8>, u32))| match read(&top, path) {
        Ok(found) => bytes.starts_with(&found),
        Err(error) => error.kind() == ErrorKind::NotFound,
    };
    if !files.iter().all(is_free) {
        return Ok(false);
    }
    for (path, (bytes, mode)) in files {
        let file = make_file(&top, path)?;
        if file.metadata()?.len() < bytes.len() as u64 {
            if !hold(&file, is_shared)?.is_some_and(|found| bytes.starts_with(&found)) {
                return Ok(false);
            }
            file.write_all_at(bytes, 0)?;
        }
        file.set_permissions(Permissions::from_mode(*mode))?;
    }
    rustix::fs::syncfs(&top)?;
    match rustix::fs::fsetxattr(&top, MARK, wanted.as_bytes(), XattrFlags::empty()) {
        Ok(()) | Err(Errno::NOTSUP) => top.sync_all().map(|()| true),
        Err(error) => Err(error.into()),
    }
}

/// Removes the mark, and the former files that the new ones lack. Those that change are written in place, because a task may have mounted just
/// that file. Changes nothing and returns false if a task has one of them open, or has written it meanwhile.
fn replace(top: &File, former: &Files, new: &Files, is_shared: bool) -> io::Result<bool> {
    let remove = |path: &Path, flags| {
        let parent = open(top, path.parent().unwrap_or(path), OFlags::DIRECTORY)?;
        io::Result::Ok(unlinkat(parent, path.file_name().unwrap_or_default(), flags)?)
    };
    let mut held = Vec::new();
    for (path, (bytes, _)) in former {
        if !bytes.is_empty() && new.get(path).is_none_or(|(other, _)| other != bytes) {
            let file = regular(open(top, path, OFlags::RDWR)?)?;
            if hold(&file, is_shared)?.as_ref() != Some(bytes) {
                return Ok(false);
            }
            held.push((path, file));
        }
    }
    rustix::fs::fremovexattr(top, MARK)?;
    for (path, file) in &held {
        match new.get(*path) {
            Some((bytes, _)) => file.set_len(0).and_then(|()| file.write_all_at(bytes, 0))?,
            None => remove(path, AtFlags::empty())?,
        }
        // A directory has become a file. It is empty after the last of its files.
        for directory in path.ancestors().skip(1).filter(|directory| directory.ancestors().any(|above| new.contains_key(above)))
        {
            remove(directory, AtFlags::REMOVEDIR).ok();
        }
    }
    Ok(true)
}

/// Returns the content of a file, which no task can change until it is closed. `None` if one keeps it open.
fn hold(file: &File, is_shared: bool) -> io::Result<Option<Vec<u8>>> {
    let started = Instant::now();
    // Other errors mean that the file system has no leases.
    while is_shared && drover_syscalls::take_lease(file).is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {
        if started.elapsed() > CLOSE_TIMEOUT {
            return Ok(None);
        }
        std::thread::sleep(CLOSE_INTERVAL);
    }
    content(file).map(Some)
}

/// Makes the `subPath` of a volume, and what other volumes and files are mounted on. crun cannot, in a read-only mount or a view.
pub(super) fn make_mount_points(plan: &ContainerPlan, volume: &PlannedVolume) -> io::Result<()> {
    let top = File::open(&volume.directory)?;
    let is_file = |other: &PlannedVolume| {
        plan.files.iter().any(|file| file.path == other.path)
            || other.sub_path.as_ref().is_some_and(|part| Path::new(&other.directory).join(part).is_file())
    };
    let files = plan.files.iter().filter(|file| !file.is_writable).map(|file| (&file.path, true));
    for (path, is_file) in plan.volumes.iter().map(|other| (&other.path, is_file(other))).chain(files) {
        let parent = path.rsplit_once('/').unwrap_or_default().0;
        let is_its_own = *path == volume.path || place_of(plan, parent).is_some_and(|(outer, _)| outer == volume);
        let is_missing =
            |path: &PathBuf| open(&top, path, OFlags::empty()).is_err_and(|error| error.kind() == ErrorKind::NotFound);
        if let Some(path) = path_in(volume, path).filter(|path| is_its_own && is_missing(path)) {
            if is_file { make_file(&top, &path) } else { make_directory(&top, &path) }?;
        }
    }
    Ok(())
}

/// Of the paths and the contents. Empty files do not count, because they may be mount points.
fn digest(files: &Files) -> String {
    let mut all = Vec::new();
    for (path, (bytes, _)) in files.iter().filter(|(_, (bytes, _))| !bytes.is_empty()) {
        all.extend(format!("{}\0{}\0", path.display(), bytes.len()).bytes().chain(bytes.iter().copied()));
    }
    drover_api::files::hash_of(&all).to_string()
}

/// `None` if the volume has anything that a definition cannot have.
fn read_all(top: &File, volume: &Path) -> Option<Files> {
    let (mut files, mut directories) = (Files::new(), vec![PathBuf::new()]);
    let (mut entries_left, mut bytes_left) = (ENTRIES_MAX, FILES_BYTES_MAX);
    while let Some(directory) = directories.pop() {
        for entry in volume.join(&directory).read_dir().ok()? {
            let entry = entry.ok()?;
            let path = directory.join(entry.file_name());
            entries_left = entries_left.checked_sub(1)?;
            if entry.file_type().ok()?.is_dir() {
                directories.push(path);
            } else {
                let bytes = read(top, &path).ok()?;
                bytes_left = bytes_left.checked_sub(bytes.len())?;
                files.insert(path, (bytes, 0));
            }
        }
    }
    Some(files)
}

fn read(top: &File, path: &Path) -> io::Result<Vec<u8>> {
    content(&regular(open(top, path, OFlags::RDONLY)?)?)
}

/// Reads just more than a definition can have.
fn content(file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(FILES_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn regular(file: File) -> io::Result<File> {
    if file.metadata()?.is_file() { Ok(file) } else { Err(io::Error::other("it is not a regular file")) }
}

fn open(top: &File, path: &Path, flags: OFlags) -> io::Result<File> {
    // As crun makes a mount point, by which it is recognised when it is no longer needed.
    let mode = if flags.contains(OFlags::CREATE) { Mode::RWXU } else { Mode::empty() };
    let (flags, how) = (flags | OFlags::CLOEXEC | OFlags::NONBLOCK, ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS);
    Ok(openat2(top, Path::new(".").join(path), flags, mode, how)?.into())
}

/// What is made gets the owner of its directory.
fn inherit(file: File, directory: &File) -> io::Result<File> {
    let above = directory.metadata()?;
    fchown(&file, Some(above.uid()), Some(above.gid())).map(|()| file)
}

fn make_file(top: &File, path: &Path) -> io::Result<File> {
    let parent = make_directory(top, path.parent().unwrap_or(path))?;
    inherit(regular(open(top, path, OFlags::RDWR | OFlags::CREATE)?)?, &parent)
}

fn make_directory(top: &File, path: &Path) -> io::Result<File> {
    path.iter().try_fold(top.try_clone()?, |parent, name| match mkdirat(&parent, name, Mode::RWXU) {
        Err(Errno::EXIST) => open(&parent, name.as_ref(), OFlags::DIRECTORY),
        made => {
            made?;
            let directory = open(&parent, name.as_ref(), OFlags::DIRECTORY)?;
            directory.set_permissions(Permissions::from_mode(0o755))?;
            inherit(directory, &parent)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(volume: &Path, files: &Files) -> io::Result<bool> {
        super::copy(volume, files, true)
    }

    fn files(entries: &[(&str, &str)]) -> Files {
        entries.iter().map(|(path, text)| (path.into(), (text.as_bytes().to_vec(), 0o644))).collect()
    }

    fn has(volume: &Path, entries: &[(&str, &str)]) -> bool {
        digest(&read_all(&File::open(volume).unwrap(), volume).unwrap()) == digest(&files(entries))
    }

    #[test]
    fn a_volume_follows_the_files_until_a_task_changes_it() {
        let (first, second) = ([("db", "1"), ("old/a", "a")], [("db", "2"), ("old", "b")]);
        for written in ["db", "db-wal"] {
            let directory = tempfile::tempdir().unwrap();
            let volume = directory.path();
            assert!(copy(volume, &files(&first)).unwrap() && has(volume, &first));
            assert!(copy(volume, &files(&second)).unwrap() && has(volume, &second));
            fs::write(volume.join(written), "row").unwrap();
            assert_eq!([second, first].map(|all| copy(volume, &files(&all)).unwrap()), [true, false]);
            assert!(has(volume, &[second[0], second[1], (written, "row")]));
        }
    }

    #[test]
    fn earlier_data_only_gets_files_if_none_of_them_differs() {
        for (present, is_copied) in [("", true), ("1", true), ("imported", false)] {
            let volume = tempfile::tempdir().unwrap();
            [("db", present), ("log", "line")]
                .iter()
                .for_each(|(name, text)| fs::write(volume.path().join(name), text).unwrap());
            assert_eq!(copy(volume.path(), &files(&[("db", "1"), ("db-wal", "2")])).unwrap(), is_copied);
            let (db, journal) = if is_copied { ("1", "2") } else { (present, "") };
            assert!(has(volume.path(), &[("db", db), ("db-wal", journal), ("log", "line")]));
        }
    }

    #[test]
    fn a_new_mode_arrives_and_the_files_of_another_user_stay() {
        let volume = tempfile::tempdir().unwrap();
        for (name, mode) in [("a", 0o644), ("a", 0o755), ("b", 0o644)] {
            assert!(copy(volume.path(), &[(name.into(), (b"1".to_vec(), mode))].into()).unwrap());
            assert_eq!(volume.path().join(name).metadata().unwrap().mode() & 0o777, mode);
        }
        assert!(has(volume.path(), &[("a", "1"), ("b", "1")]));
    }

    #[test]
    fn no_write_of_a_running_task_is_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let (volume, first, second) = (directory.path(), [("a", "1"), ("db", "1")], files(&[("a", "2"), ("db", "2")]));
        assert!(copy(volume, &files(&first)).unwrap());
        let top = File::open(volume).unwrap();
        let writer = open(&top, Path::new("db"), OFlags::WRONLY).unwrap();
        assert!(!copy(volume, &second).unwrap());
        // Between the comparison of all files and their replacement.
        writer.write_all_at(b"row", 0).unwrap();
        drop(writer);
        assert!(!replace(&top, &files(&first), &second, true).unwrap());
        assert_eq!(["a", "db"].map(|name| fs::read_to_string(volume.join(name)).unwrap()), ["1", "row"]);
    }

    #[test]
    fn no_link_is_followed() {
        let [volume, outside] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        std::os::unix::fs::symlink(outside.path(), volume.path().join("link")).unwrap();
        assert!(!copy(volume.path(), &files(&[("link/a", "a")])).unwrap());
        assert!(
            make_file(&File::open(volume.path()).unwrap(), Path::new("link/a")).is_err() && !outside.path().join("a").exists()
        );
    }
}
