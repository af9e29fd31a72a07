//! Makes files in the volume of a container: the [`writable` ones](drover_core::model::volumes::writable_files) of its definition, and mount
//! points. Tasks may be changing the volume, so no link in it is followed.

use crate::volume::record_files;
use drover_agent::{CopiedFiles, FILES_MARK, VolumeFiles, content_of};
use drover_api::files::{hash_of, mark_of};
use drover_core::model::volumes::writable_files::{self, Changes, Version, Versions, compare};
use drover_core::node::unit::{CONTENTS_FILES, ContainerPlan, PlannedVolume};
use rustix::fs::{AtFlags, Mode, OFlags, XattrFlags, mkdirat, unlinkat};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, fchown};
use std::path::Path;
use std::time::{Duration, Instant};

/// How long a start waits until other tasks have closed a file, and how often it looks.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
const CLOSE_INTERVAL: Duration = Duration::from_millis(5);

/// Contents and modes, by their paths in a volume.
pub(super) type Files = BTreeMap<String, (Vec<u8>, u32)>;

/// The innermost volume at or above a path of the container, and the path in that volume.
pub(super) fn place_of<'a>(plan: &'a ContainerPlan, path: &str) -> Option<(&'a PlannedVolume, String)> {
    let places = plan.volumes.iter().filter_map(|volume| Some((volume, path_in(volume, path)?)));
    places.max_by_key(|(volume, _)| volume.path.len())
}

fn path_in(volume: &PlannedVolume, path: &str) -> Option<String> {
    writable_files::path_in(&volume.path, volume.sub_path.as_deref(), path)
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

/// Brings the changes of the files into a volume. If a task has changed one of them or keeps it open, it changes nothing, and returns those.
/// A definition without files removes none, because its directory may only be missing on the client's machine, or have become too large.
pub(super) fn copy(directory: &Path, files: &Files, is_shared: bool) -> io::Result<Vec<String>> {
    let wanted: Versions = files.iter().map(|(path, (bytes, mode))| (path.clone(), Version(hash_of(bytes), *mode))).collect();
    let volume = VolumeFiles::of(directory)?;
    let recorded = volume.recorded(&wanted);
    if files.is_empty() || recorded.as_ref().is_some_and(|record| record.files == wanted && record.only_for.is_none()) {
        return Ok(Vec::new());
    }
    let mark = mark_of(files.iter().map(|(path, (bytes, mode))| (path.as_str(), bytes.as_slice(), *mode)));
    if recorded.is_some() || volume.mark() != mark {
        let copied = recorded.map(|record| record.files).or_else(|| volume.unchanged(&wanted)).unwrap_or_default();
        let changes = compare(&copied, &wanted, is_shared, &|path| volume.find(path));
        let obstacles = match changes.conflicts.is_empty() {
            true => Vec::from_iter(change(&volume, &changes, files, is_shared)?),
            false => changes.conflicts.into_keys().collect(),
        };
        if !obstacles.is_empty() {
            return Ok(obstacles);
        }
        rustix::fs::syncfs(&volume.top)?;
        match rustix::fs::fsetxattr(&volume.top, FILES_MARK, mark.as_bytes(), XattrFlags::empty()) {
            Ok(()) | Err(Errno::NOTSUP) => volume.top.sync_all()?,
            Err(error) => return Err(error.into()),
        }
    }
    // On a full disk a task must still start. An earlier record must not stay, because the mark may be the same.
    if let Err(error) = record_files(&volume, &CopiedFiles { mark: volume.mark(), files: wanted, only_for: None }) {
        eprintln!("drover: cannot write {}, ignoring: {error}", volume.record.display());
        fs::remove_file(&volume.record).ok();
    }
    Ok(Vec::new())
}

/// Files are written in place, because a task may have mounted just that file. Returns one that a task has open, or has written meanwhile.
fn change(volume: &VolumeFiles, changes: &Changes, files: &Files, is_shared: bool) -> io::Result<Option<String>> {
    let mut held = BTreeMap::new();
    for (path, expected) in changes.contents.iter().filter_map(|(path, expected)| Some((path, expected.as_ref()?))) {
        let file = volume.open_file(path, OFlags::RDWR)?;
        let Some(bytes) = hold(&file, is_shared)?.filter(|bytes| hash_of(bytes) == *expected) else {
            return Ok(Some(path.clone()));
        };
        held.insert(path, (file, bytes));
    }
    for path in held.keys().filter(|path| !files.contains_key(**path)) {
        remove(volume, Path::new(path), AtFlags::empty())?;
    }
    for (path, (bytes, mode)) in files.iter().filter(|(path, _)| changes.contents.contains_key(*path)) {
        let (file, former) = match held.remove(path) {
            Some(found) => found,
            None => {
                remove_empty_tree(volume, Path::new(path))?;
                let file = make_file(volume, path)?;
                if !hold(&file, is_shared)?.is_some_and(|found| found.is_empty()) {
                    return Ok(Some(path.clone()));
                }
                (file, Vec::new())
            }
        };
        let write = |bytes: &[u8]| file.write_all_at(bytes, 0).and_then(|()| file.set_len(bytes.len() as u64));
        // A part of the new content would pass for the change of a task.
        write(bytes).inspect_err(|_| _ = write(&former))?;
        file.set_permissions(Permissions::from_mode(*mode))?;
    }
    for path in &changes.modes {
        volume.open_file(path, OFlags::RDONLY)?.set_permissions(Permissions::from_mode(files[path].1))?;
    }
    Ok(None)
}

fn remove(volume: &VolumeFiles, path: &Path, flags: AtFlags) -> io::Result<()> {
    let parent = volume.open(path.parent().unwrap_or(path), OFlags::DIRECTORY)?;
    Ok(unlinkat(parent, path.file_name().unwrap_or_default(), flags)?)
}

/// Makes way for a file that was a directory. It fails if there is anything but directories.
fn remove_empty_tree(volume: &VolumeFiles, path: &Path) -> io::Result<()> {
    let Ok(directory) = volume.open(path, OFlags::DIRECTORY) else { return Ok(()) };
    for entry in rustix::fs::Dir::new(directory)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name != "." && name != ".." {
            remove_empty_tree(volume, &path.join(name))?;
        }
    }
    remove(volume, path, AtFlags::REMOVEDIR)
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
    content_of(file).map(Some)
}

/// Makes the `subPath` of a volume, and what other volumes and files are mounted on. crun cannot, in a read-only mount or a view.
pub(super) fn make_mount_points(plan: &ContainerPlan, volume: &PlannedVolume) -> io::Result<()> {
    let top = VolumeFiles::of(Path::new(&volume.directory))?;
    let is_file = |other: &PlannedVolume| {
        plan.files.iter().any(|file| file.path == other.path)
            || other.sub_path.as_ref().is_some_and(|part| Path::new(&other.directory).join(part).is_file())
    };
    let files = plan.files.iter().filter(|file| !file.is_writable).map(|file| (&file.path, true));
    for (path, is_file) in plan.volumes.iter().map(|other| (&other.path, is_file(other))).chain(files) {
        let parent = path.rsplit_once('/').unwrap_or_default().0;
        let is_its_own = *path == volume.path || place_of(plan, parent).is_some_and(|(outer, _)| outer == volume);
        let is_missing =
            |path: &String| top.open(Path::new(path), OFlags::empty()).is_err_and(|error| error.kind() == ErrorKind::NotFound);
        if let Some(path) = path_in(volume, path).filter(|path| is_its_own && is_missing(path)) {
            if is_file { make_file(&top, &path) } else { make_directory(&top, Path::new(&path)) }?;
        }
    }
    Ok(())
}

/// What is made gets the owner of its directory.
fn inherit(file: File, directory: &File) -> io::Result<File> {
    let above = directory.metadata()?;
    fchown(&file, Some(above.uid()), Some(above.gid())).map(|()| file)
}

fn make_file(volume: &VolumeFiles, path: &str) -> io::Result<File> {
    let parent = make_directory(volume, Path::new(path).parent().unwrap_or(Path::new("")))?;
    inherit(volume.open_file(path, OFlags::RDWR | OFlags::CREATE)?, &parent)
}

fn make_directory(volume: &VolumeFiles, path: &Path) -> io::Result<File> {
    let levels: Vec<&Path> = path.ancestors().filter(|level| level.file_name().is_some()).collect();
    levels.into_iter().rev().try_fold(volume.top.try_clone()?, |parent, level| {
        match mkdirat(&parent, level.file_name().unwrap_or_default(), Mode::RWXU) {
            Err(Errno::EXIST) => volume.open(level, OFlags::DIRECTORY),
            made => {
                made?;
                let directory = volume.open(level, OFlags::DIRECTORY)?;
                directory.set_permissions(Permissions::from_mode(0o755))?;
                inherit(directory, &parent)
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    struct Volume(tempfile::TempDir);

    impl Volume {
        fn new() -> Self {
            let volume = Self(tempfile::tempdir().unwrap());
            fs::create_dir(volume.at("")).unwrap();
            volume
        }

        fn at(&self, path: &str) -> PathBuf {
            Path::new("volume").iter().chain(Path::new(path)).fold(self.0.path().to_owned(), |path, name| path.join(name))
        }

        /// Returns the obstacles.
        fn copy(&self, entries: &str) -> String {
            copy(&self.at(""), &files(entries), true).unwrap().join(" ")
        }

        fn write(&self, path: &str, text: &str) {
            fs::write(self.at(path), text).unwrap();
        }

        fn read(&self, paths: &str) -> String {
            let text = |path| fs::read_to_string(self.at(path)).unwrap_or_else(|_| "-".to_owned());
            paths.split(' ').map(text).collect::<Vec<_>>().join(" ")
        }
    }

    /// `a=1 b=2`.
    fn files(entries: &str) -> Files {
        let pairs = entries.split(' ').map(|pair| pair.split_once('=').unwrap());
        pairs.map(|(path, text)| (path.into(), (text.as_bytes().to_vec(), 0o644))).collect()
    }

    #[test]
    fn a_file_follows_the_definition_whatever_was_written_beside_it() {
        let volume = Volume::new();
        assert_eq!(volume.copy("main=long gone=1 db=1 old/deep/a=1 file=1"), "");
        volume.write("cache", "x");
        volume.write("db", "row");
        assert_eq!(volume.copy("main=2 new=2 db=1 old=2 file/a=2"), "");
        assert_eq!(volume.read("main new gone db cache old file/a"), "2 2 - row x 2 2");
        assert_eq!(volume.copy("main=3 new=2 db=3 old=2 file/a=2"), "db");
        assert_eq!(volume.read("main db"), "2 row");
    }

    #[test]
    fn a_volume_of_0_2_0_and_a_moved_one_only_have_the_mark() {
        let mark = hash_of(b"a/b\x001\x001a.c\x001\x001").to_string() + hash_of(b"a/b\x003\x00420a.c\x003\x00420").as_str();
        for (written, first) in [("cache", "a/b=2 a.c=1"), ("a.c", "a/b=1 a.c=1")] {
            let volume = Volume::new();
            fs::create_dir(volume.at("a")).unwrap();
            [("a/b", "1"), ("a.c", "1"), (written, "x")].into_iter().for_each(|(path, text)| volume.write(path, text));
            rustix::fs::setxattr(volume.at(""), FILES_MARK, mark.as_bytes(), XattrFlags::empty()).unwrap();
            assert_eq!([volume.copy(first), volume.copy("a/b=3 a.c=1")], ["", ""]);
            assert_eq!(volume.read(&format!("a/b {written}")), "3 x");
        }
    }

    #[test]
    fn earlier_data_only_gets_files_if_none_of_them_differs() {
        for (present, obstacles, after) in [("", "", "1 2"), ("1", "", "1 2"), ("imported", "db db-wal", "imported -")] {
            let volume = Volume::new();
            volume.write("db", present);
            assert_eq!([volume.copy("db=1 db-wal=2"), volume.read("db db-wal")], [obstacles, after]);
        }
    }

    #[test]
    fn a_new_mode_arrives_and_the_files_of_another_user_stay() {
        let volume = Volume::new();
        for (name, mode) in [("a", 0o644), ("a", 0o755), ("b", 0o644)] {
            assert!(copy(&volume.at(""), &[(name.into(), (b"1".to_vec(), mode))].into(), true).unwrap().is_empty());
            assert_eq!(volume.at(name).metadata().unwrap().mode() & 0o777, mode);
        }
        assert_eq!(volume.read("a b"), "1 1");
    }

    #[test]
    fn no_write_of_a_running_task_is_overwritten() {
        let volume = Volume::new();
        assert_eq!(volume.copy("a=1 db=1"), "");
        let writer = File::options().write(true).open(volume.at("db")).unwrap();
        assert_eq!(volume.copy("a=2 db=2"), "db");
        // Between the comparison of all files and their replacement.
        writer.write_all_at(b"row", 0).unwrap();
        drop(writer);
        let changes =
            Changes { contents: ["a", "db"].map(|path| (path.into(), Some(hash_of(b"1")))).into(), ..Changes::default() };
        let obstacle = change(&VolumeFiles::of(&volume.at("")).unwrap(), &changes, &files("a=2 db=2"), true).unwrap();
        assert_eq!([obstacle.unwrap(), volume.read("a db")], ["db", "1 row"]);
    }

    #[test]
    fn no_link_is_followed() {
        let (volume, outside) = (Volume::new(), tempfile::tempdir().unwrap());
        std::os::unix::fs::symlink(outside.path(), volume.at("link")).unwrap();
        assert_eq!(volume.copy("link/a=a"), "link/a");
        assert!(make_file(&VolumeFiles::of(&volume.at("")).unwrap(), "link/a").is_err() && !outside.path().join("a").exists());
    }
}
