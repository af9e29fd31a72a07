//! What an entry has besides its name and content: owner, mode, times and extended attributes, which include ACLs.

use std::os::fd::BorrowedFd;

use rustix::fs::{self, AtFlags, FileType, Gid, Mode, Statx, StatxTimestamp, Timespec, Timestamps, Uid, XattrFlags};
use rustix::io::Errno;

use crate::entry::{Attributes, EXTENDED_BYTES_MAX};
use crate::error::{Context, Error, Result, shown};
use crate::tree::{self, path_in};

/// Linux' limit of a value, and of the list of names.
const VALUE_BYTES_MAX: usize = 64 << 10;

/// Extended attributes that belong to the node or its file system. They are neither read nor written.
const OF_NODE: &[&[u8]] = &[b"security.selinux", b"security.ima", b"security.evm", b"btrfs.", b"trusted.SGI_ACL_"];

/// What has attributes.
#[derive(Clone, Copy)]
pub(crate) enum Holder<'a> {
    /// A regular file or a directory.
    Open(BorrowedFd<'a>),
    /// Anything else, by its directory and name.
    Named(BorrowedFd<'a>, &'a [u8]),
}

impl Attributes {
    pub(crate) fn read(holder: Holder, status: &Statx, path: &[u8]) -> Result<Self> {
        let (mut extended, mut bytes) = (Vec::new(), 0);
        for name in holder.names().cannot("read the attributes of", path)? {
            let value = sized(|value| match holder {
                Holder::Open(file) => fs::fgetxattr(file, &name, value),
                Holder::Named(directory, file) => fs::lgetxattr(path_in(directory, file), &name, value),
            });
            let Some(value) = value.cannot("read the attributes of", path)? else { continue };
            bytes += name.len() + value.len();
            if bytes > EXTENDED_BYTES_MAX {
                return Err(Error::Failed(format!("{} has more than 512 KiB of extended attributes", shown(path))));
            }
            extended.push((name, value));
        }
        let time = |time: StatxTimestamp| Timespec { tv_sec: time.tv_sec, tv_nsec: time.tv_nsec.into() };
        let (accessed, modified) = (time(status.stx_atime), time(status.stx_mtime));
        Ok(Self { mode: status.stx_mode.into(), user: status.stx_uid, group: status.stx_gid, accessed, modified, extended })
    }

    pub(crate) fn kind(&self) -> FileType {
        FileType::from_raw_mode(self.mode)
    }

    /// Gives them to an entry of their kind, in a tree that no other process can reach. Removes other extended attributes.
    pub(crate) fn write(&self, holder: Holder, path: &[u8]) -> Result<()> {
        // The owner is first, because a change of it removes capabilities and the set-user-ID bit.
        let (user, group) = (Some(Uid::from_raw_unchecked(self.user)), Some(Gid::from_raw_unchecked(self.group)));
        let owned = match holder {
            Holder::Open(file) => fs::fchown(file, user, group),
            Holder::Named(directory, name) => fs::chownat(directory, name, user, group, AtFlags::SYMLINK_NOFOLLOW),
        };
        // All tasks of a user's systemd run as that user.
        if owned.is_err() && tree::is_root() {
            owned.cannot("set the owner of", path)?;
        }
        for name in holder.names().cannot("read the attributes of", path)? {
            let removed = match holder {
                _ if self.extended.iter().any(|(kept, _)| *kept == name) => Ok(()),
                Holder::Open(file) => fs::fremovexattr(file, &name),
                Holder::Named(directory, file) => fs::lremovexattr(path_in(directory, file), &name),
            };
            removed.cannot("remove an attribute of", path)?;
        }
        for (name, value) in self.extended.iter().filter(|(name, _)| !is_of_node(name)) {
            let set = match holder {
                Holder::Open(file) => fs::fsetxattr(file, name, value, XattrFlags::empty()),
                Holder::Named(directory, file) => fs::lsetxattr(path_in(directory, file), name, value, XattrFlags::empty()),
            };
            set.cannot(&format!("set the attribute {} of", shown(name)), path)?;
        }
        let (mode, times) =
            (Mode::from_raw_mode(self.mode), Timestamps { last_access: self.accessed, last_modification: self.modified });
        match holder {
            Holder::Open(file) => fs::fchmod(file, mode).and_then(|()| fs::futimens(file, &times)),
            Holder::Named(directory, name) => {
                let is_link = self.kind() == FileType::Symlink;
                let moded = if is_link { Ok(()) } else { fs::chmodat(directory, name, mode, AtFlags::empty()) };
                moded.and_then(|()| fs::utimensat(directory, name, &times, AtFlags::SYMLINK_NOFOLLOW))
            }
        }
        .cannot("set the mode and the times of", path)
    }
}

impl Holder<'_> {
    fn names(self) -> Result<Vec<Vec<u8>>, Errno> {
        let list = sized(|list| match self {
            Self::Open(file) => fs::flistxattr(file, list),
            Self::Named(directory, name) => fs::llistxattr(path_in(directory, name), list),
        })?;
        let names = list.iter().flat_map(|list| list.split(|byte| *byte == 0));
        Ok(names.filter(|name| !name.is_empty() && !is_of_node(name)).map(<[u8]>::to_vec).collect())
    }
}

pub(crate) fn is_of_node(name: &[u8]) -> bool {
    OF_NODE.iter().any(|prefix| name.starts_with(prefix))
}

/// The result of a call that fills a buffer. `None` if there is no such attribute or entry.
fn sized(read: impl Fn(&mut [u8]) -> Result<usize, Errno>) -> Result<Option<Vec<u8>>, Errno> {
    let with = |bytes| {
        let mut buffer = vec![0; bytes];
        read(&mut buffer).map(|length| buffer[..length].to_vec())
    };
    match with(256).or_else(|error| if error == Errno::RANGE { with(VALUE_BYTES_MAX) } else { Err(error) }) {
        Err(Errno::NODATA | Errno::NOTSUP | Errno::NOENT) => Ok(None),
        result => result.map(Some),
    }
}
