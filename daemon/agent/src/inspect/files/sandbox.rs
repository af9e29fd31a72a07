//! Opens files in the sandbox of a task. All functions block.
//!
//! The agent can read every file of its node, and the task can change its sandbox at any moment. So a path is resolved name by
//! name, from one file descriptor to the next, and each check is made on a descriptor:
//!
//! * Descriptors are opened with `O_PATH | O_NOFOLLOW`, which follows no symbolic link and has no effect on a FIFO or a device.
//! * Only a directory or a regular file is accepted, on the mount of the sandbox and with its owner. A hard link to a file
//!   of another user has another owner.
//! * The content is opened through `/proc/self/fd`, so it is that of the checked file, whatever its name refers to by then.
//!
//! openat2(2) could do the first part, but `RestrictSUIDSGID=` in the agent's unit disables it.

use drover_api::agent::{FileEntry, FileError, FilePage};
use drover_core::model::ids::TaskId;
use drover_core::node::unit::sandbox_directory;
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, OFlag, openat};
use nix::sys::stat::Mode;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata, OpenOptions};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// Why there is no result. The message follows "node n1 has no result: ".
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("the path {0}")]
    Rejected(#[from] FileError),
    #[error("the directory has too many entries to list them in time")]
    TooManyEntries,
    #[error("its journal cannot be read: {0}")]
    Journal(io::Error),
    #[error("its agent may not read the file; droverd-agent.service needs the capability CAP_DAC_READ_SEARCH")]
    NotPermitted,
    #[error("it cannot read the file: {0}")]
    Io(io::Error),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::PermissionDenied { Self::NotPermitted } else { Self::Io(error) }
    }
}

/// The directory of a task.
pub(super) struct Sandbox(Found);

/// A file, without access to its content.
pub(super) struct Found {
    descriptor: File,
    metadata: Metadata,
}

impl Sandbox {
    /// Opens the sandbox of a task. systemd keeps that of a dynamic user below `private`, with a symbolic link in the usual place.
    pub(super) fn open(state_root: &Path, task: &TaskId) -> Result<Self, Error> {
        for root in [state_root, &state_root.join("private")] {
            match Found::open(AT_FDCWD, &root.join(sandbox_directory(task))) {
                Ok(found) if found.is_directory() => return Ok(Self(found)),
                Ok(_) | Err(Error::Rejected(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Err(FileError::NoSandbox.into())
    }

    /// Finds a directory or a regular file. `names` are the result of [`names_in`](drover_api::agent::names_in).
    pub(super) fn find(&self, names: &[&str]) -> Result<Found, Error> {
        let (own, mount) = (&self.0.metadata, self.0.mount_id()?);
        let mut found = Found { descriptor: self.0.descriptor.try_clone()?, metadata: own.clone() };
        for name in names {
            found = Found::open(&found.descriptor, Path::new(name))?;
            let metadata = &found.metadata;
            if metadata.is_symlink() {
                return Err(FileError::SymbolicLink.into());
            }
            if !metadata.is_dir() && !metadata.is_file() {
                return Err(FileError::Special.into());
            }
            if metadata.uid() != own.uid() || found.mount_id()? != mount {
                return Err(FileError::Foreign.into());
            }
        }
        Ok(found)
    }

    /// Describes the directory itself.
    pub(super) fn entry(&self) -> FileEntry {
        describe(OsStr::new("."), &self.0.metadata)
    }
}

impl Found {
    fn open(directory: impl AsFd, name: &Path) -> Result<Self, Error> {
        let descriptor = match openat(directory, name, OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC, Mode::empty()) {
            Ok(descriptor) => File::from(descriptor),
            Err(Errno::ENOENT | Errno::ENOTDIR) => return Err(FileError::NotFound.into()),
            Err(error) => return Err(io::Error::from(error).into()),
        };
        Ok(Self { metadata: descriptor.metadata()?, descriptor })
    }

    pub(super) fn is_directory(&self) -> bool {
        self.metadata.is_dir()
    }

    /// The names in this directory, in no order.
    pub(super) fn names(&self) -> Result<impl Iterator<Item = io::Result<OsString>> + use<>, Error> {
        Ok(fs::read_dir(self.path())?.map(|entry| entry.map(|entry| entry.file_name())))
    }

    /// Describes an entry of this directory; `None` if there is none with this name.
    pub(super) fn entry(&self, name: &OsStr) -> Option<FileEntry> {
        fs::symlink_metadata(self.path().join(name)).ok().map(|metadata| describe(name, &metadata))
    }

    /// Reads at most `length` bytes of this file.
    pub(super) fn read(&self, offset: u64, length: u64) -> Result<FilePage, Error> {
        if self.is_directory() {
            return Err(FileError::Directory.into());
        }
        let (size, mut bytes) = (self.metadata.len(), Vec::new());
        if offset < size && length > 0 {
            // Without this flag, a task with a lease on its file could block the call.
            let mut file = OpenOptions::new().read(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(self.path())?;
            file.seek(SeekFrom::Start(offset))?;
            file.take(length.min(size - offset)).read_to_end(&mut bytes)?;
        }
        // A new file may get the inode number of the one that it replaces.
        let mut identity = DefaultHasher::new();
        (self.metadata.ino(), self.metadata.created().ok()).hash(&mut identity);
        Ok(FilePage::new(size, identity.finish(), &bytes))
    }

    /// Identifies its mount. The device number does not: on an overlay file system, directories and files have different ones.
    fn mount_id(&self) -> io::Result<u64> {
        let info = fs::read_to_string(format!("/proc/self/fdinfo/{}", self.descriptor.as_raw_fd()))?;
        let id = info.lines().find_map(|line| line.strip_prefix("mnt_id:")?.trim().parse().ok());
        id.ok_or_else(|| io::Error::other("the kernel does not report its mount"))
    }

    fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.descriptor.as_raw_fd()).into()
    }
}

fn describe(name: &OsStr, metadata: &Metadata) -> FileEntry {
    FileEntry {
        name: name.to_string_lossy().into_owned(),
        mode: metadata.mode(),
        links: metadata.nlink(),
        size: metadata.len(),
        modified_secs: metadata.mtime(),
        uid: metadata.uid(),
        gid: metadata.gid(),
    }
}
