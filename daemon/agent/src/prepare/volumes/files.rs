//! Reads what a volume has of the [writable files](drover_core::model::volumes::writable_files) of a definition. Tasks may be changing it,
//! so no link in it is followed.
//!
//! The versions that were copied last are in a record beside the volume. The volume itself only has their digest, the *mark*, as it had in 0.2.0.
//! So after a move, a restore or an upgrade they are found again: they are those files, or that definition, whose digest is the mark.

use drover_api::agent::FileComparison;
use drover_api::files::{FILES_BYTES_MAX, FILES_MAX, hash_of, mark_of};
use drover_core::model::volumes::writable_files::{Found, Version, Versions, compare};
use rustix::fs::{Mode, OFlags, openat};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// The attribute of the top directory with the mark.
pub const FILES_MARK: &str = "user.drover.files";

/// That of the record, after the name of the volume's directory.
pub(super) const FILES_SUFFIX: &str = ".files";

/// A directory with more entries below it is not one of a definition.
const ENTRIES_MAX: usize = 32 * FILES_MAX;

/// The record beside a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedFiles {
    /// The record only counts while the volume has this mark.
    pub mark: String,
    /// What counts as copied.
    pub files: Versions,
    /// If the record has the choices of an operator, it only counts for a definition with these files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_for: Option<Versions>,
}

/// An open volume.
#[derive(Debug)]
pub struct VolumeFiles {
    /// Its top directory.
    pub top: File,
    /// The path of its record.
    pub record: PathBuf,
}

impl VolumeFiles {
    /// Opens the volume in `directory`.
    ///
    /// # Errors
    /// It is missing.
    pub fn of(directory: &Path) -> io::Result<Self> {
        Ok(Self { top: File::open(directory)?, record: format!("{}{FILES_SUFFIX}", directory.display()).into() })
    }

    /// Empty if no files were copied, or the file system has no attributes.
    pub fn mark(&self) -> String {
        let mut mark = [0_u8; 128];
        let length = rustix::fs::fgetxattr(&self.top, FILES_MARK, &mut mark[..]).unwrap_or(0);
        String::from_utf8_lossy(&mark[..length]).into_owned()
    }

    /// What its record has, unless that is missing, outdated, or only for other files than `wanted`.
    pub fn recorded(&self, wanted: &Versions) -> Option<CopiedFiles> {
        let record: CopiedFiles = serde_json::from_slice(&fs::read(&self.record).ok()?).ok()?;
        (record.mark == self.mark() && record.only_for.as_ref().is_none_or(|files| files == wanted)).then_some(record)
    }

    /// The files that it has at the paths of `wanted`, if they are those of its mark.
    pub fn unchanged(&self, wanted: &Versions) -> Option<Versions> {
        let (mut found, mut bytes_left) = (Vec::new(), FILES_BYTES_MAX);
        for path in wanted.keys() {
            let Ok(file) = self.open_file(path, OFlags::RDONLY) else { continue };
            let (bytes, mode) = (content_of(&file).ok()?, file.metadata().ok()?.mode() & 0o777);
            bytes_left = bytes_left.checked_sub(bytes.len())?;
            found.push((path, bytes, mode));
        }
        let mark = mark_of(found.iter().map(|(path, bytes, mode)| (path.as_str(), bytes.as_slice(), *mode)));
        // Only its first half is about contents.
        let versions = found.into_iter().map(|(path, bytes, mode)| (path.clone(), Version(hash_of(&bytes), mode)));
        self.mark().starts_with(&mark[..mark.len() / 2]).then(|| versions.collect())
    }

    /// What it has at a path.
    pub fn find(&self, path: &str) -> Found {
        match self.open(Path::new(path), OFlags::RDONLY).and_then(|file| Ok((file.metadata()?, file))) {
            Ok((kind, _)) if kind.is_dir() => self.files_below(path).map_or(Found::Other, Found::Files),
            Ok((kind, file)) if kind.is_file() => content_of(&file).map_or(Found::Other, |bytes| {
                if bytes.is_empty() { Found::Empty(hash_of(&bytes)) } else { Found::File(hash_of(&bytes)) }
            }),
            Err(error) if error.kind() == ErrorKind::NotFound => Found::Nothing,
            Err(error) if error.kind() == ErrorKind::NotADirectory => {
                let mut above = Path::new(path).ancestors().filter_map(Path::to_str);
                above
                    .find(|it| self.open_file(it, OFlags::PATH).is_ok())
                    .map_or(Found::Other, |it| Found::Files(vec![it.into()]))
            }
            _ => Found::Other,
        }
    }

    /// Opens an entry. A new file gets the mode of crun's mount points, by which it is recognised when it is no longer needed.
    ///
    /// # Errors
    /// The path is missing, or has a link.
    pub fn open(&self, path: &Path, flags: OFlags) -> io::Result<File> {
        let name_of = |part| match part {
            Component::Normal(name) => Ok(name),
            _ => Err(io::Error::from(ErrorKind::InvalidInput)),
        };
        let mut names = path.components().map(name_of).collect::<io::Result<Vec<_>>>()?;
        let (last, always) = (names.pop().unwrap_or(".".as_ref()), OFlags::NOFOLLOW | OFlags::CLOEXEC);
        // `RestrictSUIDSGID=` in the agent's unit disables openat2(2).
        let enter =
            |above: File, name| openat(above, name, OFlags::PATH | OFlags::DIRECTORY | always, Mode::empty()).map(File::from);
        let parent = names.into_iter().try_fold(self.top.try_clone()?, enter)?;
        Ok(openat(parent, last, flags | OFlags::NONBLOCK | always, Mode::RWXU)?.into())
    }

    /// Opens a regular file.
    ///
    /// # Errors
    /// As [`Self::open`], or it is something else.
    pub fn open_file(&self, path: &str, flags: OFlags) -> io::Result<File> {
        let file = self.open(Path::new(path), flags)?;
        if file.metadata()?.is_file() { Ok(file) } else { Err(io::Error::other("it is not a regular file")) }
    }

    /// Says what a start would do now. `assumed` takes the place of the record.
    pub(crate) fn compare(&self, wanted: &Versions, assumed: Option<Versions>, is_shared: bool) -> FileComparison {
        let copied = assumed.or_else(|| Some(self.recorded(wanted)?.files)).or_else(|| self.unchanged(wanted));
        let changes = compare(copied.as_ref().unwrap_or(&Versions::new()), wanted, is_shared, &|path| self.find(path));
        FileComparison { mark: self.mark(), copied, conflicts: changes.conflicts, is_pending: !changes.contents.is_empty() }
    }

    pub(crate) fn is_empty(&self) -> io::Result<bool> {
        Ok(list(&self.top)?.next().transpose()?.is_none())
    }

    /// The name of its only entry, if that is a regular file.
    pub(crate) fn only_file(&self) -> io::Result<Option<String>> {
        let entries = list(&self.top)?.take(2).collect::<io::Result<Vec<_>>>()?;
        let [only] = entries.as_slice() else { return Ok(None) };
        Ok(only.file_type()?.is_file().then(|| only.file_name().into_string().ok()).flatten())
    }

    fn files_below(&self, directory: &str) -> Option<Vec<String>> {
        let (mut files, mut directories, mut entries_left) = (Vec::new(), vec![directory.to_owned()], ENTRIES_MAX);
        while let Some(directory) = directories.pop() {
            for entry in list(&self.open(Path::new(&directory), OFlags::DIRECTORY).ok()?).ok()? {
                let entry = entry.ok()?;
                entries_left = entries_left.checked_sub(1)?;
                let path = format!("{directory}/{}", entry.file_name().to_str()?);
                if entry.file_type().ok()?.is_dir() { &mut directories } else { &mut files }.push(path);
            }
        }
        Some(files)
    }
}

/// Reads just more than a definition can have.
///
/// # Errors
/// Those of the file.
pub fn content_of(file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(FILES_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn list(directory: &File) -> io::Result<fs::ReadDir> {
    fs::read_dir(format!("/proc/self/fd/{}", directory.as_raw_fd()))
}
