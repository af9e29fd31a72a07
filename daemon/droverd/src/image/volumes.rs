//! Opens the volumes of a container. Tasks may write parts of their paths, so each path is resolved as if the tree that the node
//! allows were the root: no symbolic link leads out of it.

use anyhow::{Context, ensure};
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, open, openat2};
use nix::sys::stat::{Mode, mkdirat};
use nix::sys::statfs::{BTRFS_SUPER_MAGIC, EXT4_SUPER_MAGIC, TMPFS_MAGIC, XFS_SUPER_MAGIC, fstatfs};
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
    pub(super) fn open(tree: &Path, path: &Path, may_create: bool) -> anyhow::Result<Self> {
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
                // Another task may have been faster.
                mkdirat(&file, name, Mode::from_bits_truncate(0o755))
                    .or_else(|error| (error == Errno::EEXIST).then_some(()).ok_or(error))?;
            }
            file = openat2(&root, &reached, how)?;
        }
        Ok(Self { file, is_new })
    }

    /// A path that leads to it for as long as it is open.
    pub(super) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.file.as_raw_fd()).into()
    }

    /// Fails if it is one of the `hidden` directories, is in one, or contains one.
    pub(super) fn check_outside(&self, hidden: &[String]) -> anyhow::Result<()> {
        let real = self.path().read_link().context("its real path is unknown")?;
        for directory in hidden {
            let other = Path::new(directory).canonicalize().unwrap_or_else(|_| directory.into());
            let overlaps = real.starts_with(&other) || other.starts_with(&real);
            ensure!(!overlaps, "it overlaps with {directory}, which only a privileged container may have");
        }
        Ok(())
    }

    /// Whether its file system can show the container the owners that files have on the node (an id-mapped mount).
    pub(super) fn can_map_ids(&self) -> bool {
        match fstatfs(&self.file).map(|of| of.filesystem_type()) {
            Ok(EXT4_SUPER_MAGIC | XFS_SUPER_MAGIC | BTRFS_SUPER_MAGIC) => linux_version() >= vec![5, 15],
            // `/dev` has the same type, but cannot.
            Ok(TMPFS_MAGIC) => {
                linux_version() >= vec![6, 3] && self.path().read_link().is_ok_and(|path| !path.starts_with("/dev"))
            }
            _ => false,
        }
    }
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
            OpenVolume::open(&tree, Path::new(path), may_create).ok().map(|volume| volume.path().read_link().unwrap())
        };
        for path in ["up", "absolute", "up/new", "absolute/new"] {
            assert_eq!((real(path, false), real(path, true)), (None, None), "{path}");
        }
        assert_eq!(secret.read_dir().unwrap().count(), 0);
        assert_eq!((real("good/a/b", false), real("good/a/b", true)), (None, Some(tree.join("inner/a/b"))));

        let linked = OpenVolume::open(&tree, Path::new("good"), false).unwrap();
        let check = |hidden: &str| linked.check_outside(&[tree.join(hidden).display().to_string()]).is_ok();
        assert_eq!(["", "inner", "inner/a", "inn"].map(check), [false, false, false, true]);
    }
}
