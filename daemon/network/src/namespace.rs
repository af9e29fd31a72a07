//! Network namespaces. A mount keeps each alive without a process. Only short-lived threads enter them, so the service stays in the node's.

use crate::error::{Error, cannot};
use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::statfs::{NSFS_MAGIC, fstatfs};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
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

    /// Makes a namespace with these [settings](set), in place of the one at `path`.
    pub(crate) fn create(path: &Path, settings: &[(&str, &str)]) -> Result<Self, Error> {
        Self::remove(path)?;
        File::create(path).map_err(cannot(&format!("create {}", path.display())))?;
        in_thread(&mut || {
            unshare(CloneFlags::CLONE_NEWNET).map_err(cannot("create a network namespace"))?;
            settings.iter().try_for_each(|(name, value)| set(name, value))?;
            mount(Some(OWN), path, None::<&str>, MsFlags::MS_BIND, None::<&str>).map_err(cannot("mount a network namespace"))
        })?;
        File::open(path).map(Self).map_err(cannot("open a network namespace"))
    }

    /// Removes the mount at `path`, if there is one. The namespace lasts while a process or a socket is in it.
    pub(crate) fn remove(path: &Path) -> Result<(), Error> {
        match umount2(path, MntFlags::MNT_DETACH) {
            Err(Errno::ENOENT) => Ok(()),
            Ok(()) | Err(Errno::EINVAL) => fs::remove_file(path).map_err(cannot(&format!("remove {}", path.display()))),
            Err(error) => Err(cannot("unmount a network namespace")(error)),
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
