//! File systems in files, for the tests that need root.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use drover_volumes::{Source, clean_up_snapshot};

use crate::trees::{directory, shell};

/// The commands that make a file system.
pub(crate) const XFS: &str = "mkfs.xfs -q -K";
pub(crate) const BTRFS: &str = "mkfs.btrfs -q -K";
pub(crate) const EXT4: &str = "mkfs.ext4 -q -m 0";

/// It is mounted nowhere, so it disappears with the test, however that ends.
pub(crate) struct Disk(File);

impl Disk {
    pub(crate) fn new(mkfs: &str, options: &str, megabytes: u64) -> Self {
        let directory = directory();
        let make = format!("truncate -s {megabytes}M image; {mkfs} image >/dev/null; mkdir top");
        shell(directory.path(), &format!("PATH=$PATH:/usr/sbin:/sbin; {make}; mount -o loop,{options} image top"));
        let top = File::open(directory.path().join("top")).unwrap();
        shell(directory.path(), "umount --lazy top");
        Self(top)
    }

    /// A path that children can use too.
    pub(crate) fn at(&self, name: &str) -> PathBuf {
        format!("/proc/{}/fd/{}/{name}", std::process::id(), self.0.as_raw_fd()).into()
    }

    /// The names in its top directory.
    pub(crate) fn names(&self) -> Vec<String> {
        let names = self.at(".").read_dir().unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<_> = names.filter(|name| name != "lost+found").collect();
        names.sort();
        names
    }

    pub(crate) fn free_megabytes(&self) -> u64 {
        rustix::fs::syncfs(&self.0).unwrap();
        let disk = rustix::fs::fstatvfs(&self.0).unwrap();
        (disk.f_bavail * disk.f_frsize) >> 20
    }
}

/// Writes a new file with data that cannot be compressed.
pub(crate) fn random_file(path: &Path, megabytes: u64) {
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    let mut random = std::io::Read::take(File::open("/dev/urandom").unwrap(), megabytes << 20);
    std::io::copy(&mut random, &mut File::create(path).unwrap()).unwrap();
}

/// Runs a job that takes a snapshot of volumes without writers, and cleans up as its unit does.
pub(crate) fn with_source<T>(volumes: &[PathBuf], job: impl FnOnce(&Source) -> T) -> T {
    let snapshot = &volumes[0].with_added_extension("round");
    let result = job(&Source { volumes, snapshot, writers: &[], present_writers: None, max_freeze: Duration::from_secs(600) });
    clean_up_snapshot(snapshot).unwrap();
    result
}
