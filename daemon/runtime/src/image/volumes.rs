//! Opens the volumes of a container. Tasks may write parts of their paths, so each path is resolved as if the tree that the node
//! allows were the root: no symbolic link leads out of it.

use anyhow::anyhow;
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, open, openat2};
use nix::mount::{MsFlags, mount};
use nix::sys::stat::{Mode, mkdirat};
use nix::sys::statfs::{BTRFS_SUPER_MAGIC, EXT4_SUPER_MAGIC, TMPFS_MAGIC, XFS_SUPER_MAGIC, fstatfs};
use nix::sys::statvfs::FsFlags;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

/// A file or directory that is open, so that it stays the same whatever happens to its path.
#[derive(Debug)]
pub(super) struct OpenVolume {
    file: OwnedFd,
    /// Whether it was just created.
    pub(super) is_new: bool,
}

impl OpenVolume {
    /// Opens `path` below `tree`. With `may_create`, what is missing is created as directories, as in Docker.
    ///
    /// # Errors
    /// It cannot be opened, or it is one of the `hidden` directories, is in one, or contains one.
    pub(super) fn open(tree: &Path, path: &Path, may_create: bool, hidden: &[&str]) -> anyhow::Result<Self> {
        let hidden: Vec<PathBuf> =
            hidden.iter().map(|path| Path::new(path).canonicalize().unwrap_or_else(|_| path.into())).collect();
        let check = |real: &Path, overlaps: fn(&Path, &Path) -> bool| match hidden.iter().find(|other| overlaps(real, other)) {
            Some(other) => Err(anyhow!("it overlaps with {}, which only a privileged container may have", other.display())),
            None => Ok(()),
        };
        let flags = OFlag::O_PATH | OFlag::O_CLOEXEC;
        let mut is_new = may_create && !tree.try_exists()?;
        if is_new {
            std::fs::create_dir_all(tree)?;
        }
        let root = open(tree, flags, Mode::empty())?;
        let how = OpenHow::new().flags(flags).resolve(ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS);
        let (mut file, mut reached) = (root.try_clone()?, PathBuf::new());
        for name in path {
            reached.push(name);
            is_new = may_create && matches!(openat2(&root, &reached, how), Err(Errno::ENOENT));
            if is_new {
                check(&path_of(&file).read_link()?.join(name), |real, other| real.starts_with(other))?;
                // Another task may have been faster.
                mkdirat(&file, name, Mode::from_bits_truncate(0o755))
                    .or_else(|error| (error == Errno::EEXIST).then_some(()).ok_or(error))?;
            }
            file = openat2(&root, &reached, how)?;
        }
        check(&path_of(&file).read_link()?, |real, other| real.starts_with(other) || other.starts_with(real))?;
        Ok(Self { file, is_new })
    }

    /// A path that leads to it for as long as it is open.
    pub(super) fn path(&self) -> PathBuf {
        path_of(&self.file)
    }

    /// Mounts it at the new path `target`. It is made read-only here, because crun does that only after it has created the
    /// working directory and the mount points, which may be in it.
    pub(super) fn mount(&self, target: &Path, is_writable: bool, is_privileged: bool) -> anyhow::Result<()> {
        const NONE: Option<&str> = None;
        let source = self.path();
        if source.is_dir() {
            std::fs::create_dir(target)?
        } else {
            std::fs::write(target, "")?
        }
        let recursive = if is_privileged { MsFlags::MS_REC } else { MsFlags::empty() };
        mount(Some(&source), target, NONE, MsFlags::MS_BIND | recursive, NONE)?;
        if !is_writable {
            let own = fstatfs(&self.file)?.flags();
            let kept = [
                (FsFlags::ST_NOSUID, MsFlags::MS_NOSUID),
                (FsFlags::ST_NODEV, MsFlags::MS_NODEV),
                (FsFlags::ST_NOEXEC, MsFlags::MS_NOEXEC),
            ];
            let kept: MsFlags = kept.into_iter().filter(|(flag, _)| own.contains(*flag)).map(|(_, flag)| flag).collect();
            mount(NONE, target, NONE, MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY | kept, NONE)?;
        }
        Ok(())
    }

    /// Whether it is in the node's `/dev`.
    pub(super) fn is_in_dev(&self) -> bool {
        self.path().read_link().is_ok_and(|path| path.starts_with("/dev"))
    }

    /// Whether its file system can show the container the owners that files have on the node (an id-mapped mount).
    pub(super) fn can_map_ids(&self) -> bool {
        match fstatfs(&self.file).map(|of| of.filesystem_type()) {
            Ok(EXT4_SUPER_MAGIC | XFS_SUPER_MAGIC | BTRFS_SUPER_MAGIC) => linux_version() >= vec![5, 15],
            // `/dev` has the same type, but cannot.
            Ok(TMPFS_MAGIC) => linux_version() >= vec![6, 3] && !self.is_in_dev(),
            _ => false,
        }
    }
}

fn path_of(file: &OwnedFd) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// The major and the minor version of the kernel.
fn linux_version() -> Vec<u32> {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    release.split(['.', '-']).take(2).map_while(|number| number.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn no_link_leads_out_of_the_tree() {
        let node = tempfile::tempdir().unwrap();
        let node = node.path().canonicalize().unwrap();
        let (tree, secret) = (node.join("tree"), node.join("secret"));
        [&tree.join("inner"), &secret].into_iter().try_for_each(std::fs::create_dir_all).unwrap();
        for (name, target) in [("up", Path::new("../secret")), ("absolute", &secret), ("good", Path::new("/inner"))] {
            symlink(target, tree.join(name)).unwrap();
        }
        let real = |path: &str, may_create| {
            OpenVolume::open(&tree, Path::new(path), may_create, &[]).ok().map(|volume| volume.path().read_link().unwrap())
        };
        for path in ["up", "absolute", "up/new", "absolute/new"] {
            assert_eq!((real(path, false), real(path, true)), (None, None), "{path}");
        }
        assert_eq!(secret.read_dir().unwrap().count(), 0);
        assert_eq!((real("good/a/b", false), real("good/a/b", true)), (None, Some(tree.join("inner/a/b"))));

        let opens = |path: &str, hidden: &str| {
            OpenVolume::open(&tree, Path::new(path), true, &[tree.join(hidden).to_str().unwrap()]).is_ok()
        };
        assert_eq!(["", "inner", "inner/a", "inn"].map(|hidden| opens("good", hidden)), [false, false, false, true]);
        assert!(!opens("good/new", "inner") && !tree.join("inner/new").exists());
    }
}
