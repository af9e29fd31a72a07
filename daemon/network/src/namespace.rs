//! Network namespaces. A mount or a descriptor keeps each alive without a process. Only short-lived threads enter them, so the service
//! stays in the node's.

use crate::error::{Error, cannot};
use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::statfs::{NSFS_MAGIC, fstatfs};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread;

/// The network namespace of the thread that opens it.
pub(crate) const OWN: &str = "/proc/thread-self/ns/net";

/// An open network namespace.
#[derive(Debug)]
pub(crate) struct Namespace(File);

impl Namespace {
    /// `None` if there is no namespace at `path`.
    pub(crate) fn open(path: &Path) -> Option<Self> {
        File::open(path).ok().filter(|file| fstatfs(file).is_ok_and(|found| found.filesystem_type() == NSFS_MAGIC)).map(Self)
    }

    /// Makes a namespace with these [settings](set).
    pub(crate) fn create(settings: &[(&str, &str)]) -> Result<Self, Error> {
        let mut file = None;
        in_thread(&mut || {
            unshare(CloneFlags::CLONE_NEWNET).map_err(cannot("create a network namespace"))?;
            settings.iter().try_for_each(|(name, value)| set(name, value))?;
            file = Some(File::open(OWN).map_err(cannot("open a network namespace"))?);
            Ok(())
        })?;
        Ok(Self(file.expect("the thread has succeeded")))
    }

    pub(crate) fn try_clone(&self) -> Result<Self, Error> {
        self.0.try_clone().map(Self).map_err(cannot("open a network namespace"))
    }

    /// Where other processes find it while it is open.
    pub(crate) fn path(&self) -> PathBuf {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd()).into()
    }

    /// No other namespace has this number at the same time.
    pub(crate) fn inode(&self) -> Result<u64, Error> {
        self.0.metadata().map(|found| found.ino()).map_err(cannot("identify a network namespace"))
    }

    /// Mounts it over the file `path`.
    pub(crate) fn mount(&self, path: &Path) -> Result<(), Error> {
        let none = None::<&str>;
        mount(Some(&self.path()), path, none, MsFlags::MS_BIND, none).map_err(cannot("mount a network namespace"))
    }

    /// Removes the mount at `path`, if there is one. The namespace lasts while a process or a socket is in it.
    pub(crate) fn unmount(path: &Path) -> Result<(), Error> {
        match umount2(path, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW) {
            Ok(()) | Err(Errno::ENOENT | Errno::EINVAL) => Ok(()),
            Err(error) => Err(cannot("unmount a network namespace")(error)),
        }
    }

    /// Also removes the file or the link at `path`.
    pub(crate) fn remove(path: &Path) -> Result<(), Error> {
        Self::unmount(path)?;
        match fs::remove_file(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(cannot(&format!("remove {}", path.display()))),
        }
    }

    /// Calls `work` inside the namespace. The programs that it runs are there too.
    pub(crate) fn enter(&self, work: &mut (dyn FnMut() -> Result<(), Error> + Send)) -> Result<(), Error> {
        in_thread(&mut || {
            setns(&self.0, CloneFlags::CLONE_NEWNET).map_err(cannot("enter a network namespace"))?;
            work()
        })
    }

    /// Whether it is the one at `path`.
    pub(crate) fn is_at(&self, path: &str) -> bool {
        matches!((self.0.metadata(), fs::metadata(path)), (Ok(own), Ok(other)) if own.ino() == other.ino())
    }
}

/// Reads a setting of this thread's namespace, such as `ipv4/ip_forward`.
pub(crate) fn get(name: &str) -> Option<String> {
    fs::read_to_string(format!("/proc/sys/net/{name}")).ok().map(|text| text.trim().to_owned())
}

/// Changes a setting. It is missing if the kernel has no IPv6, or if its link has just been removed.
pub(crate) fn set(name: &str, value: &str) -> Result<(), Error> {
    match fs::write(format!("/proc/sys/net/{name}"), value) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        written => written.map_err(cannot(&format!("write /proc/sys/net/{name}"))),
    }
}

/// Whether this thread's namespace has the link.
pub(crate) fn has_link(name: &str) -> bool {
    Path::new("/proc/sys/net/ipv4/conf").join(name).exists()
}

fn in_thread(work: &mut (dyn FnMut() -> Result<(), Error> + Send)) -> Result<(), Error> {
    thread::scope(|scope| scope.spawn(work).join().expect("it does not panic"))
}
