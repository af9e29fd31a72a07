//! What is mounted at the directory of the volumes, and the programs that change that.

use crate::setup::service;
use drover_files::volume_file::Layout;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Where the volumes of this machine are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Place {
    /// In a plain directory.
    Directory,
    /// On a mount or behind a link that an operator has made.
    Elsewhere,
    /// In the volume file, which is not mounted.
    Unmounted,
    /// In the volume file, which is mounted from the loop device with this name.
    Mounted(String),
}

impl Place {
    pub(super) fn of(layout: &Layout) -> io::Result<Self> {
        let top = mounts()?.into_iter().rfind(|(point, _)| *point == layout.volumes);
        let is_of_file = |device: &&str| {
            let backing = fs::read_to_string(format!("/sys/block/{device}/loop/backing_file"));
            backing.is_ok_and(|path| Path::new(path.trim_end()) == layout.file)
        };
        Ok(match top.as_ref().and_then(|(_, source)| source.strip_prefix("/dev/")).filter(is_of_file) {
            Some(device) => Self::Mounted(device.to_owned()),
            None if layout.shows_mark()? => Self::Unmounted,
            None if top.is_some() || layout.volumes.is_symlink() => Self::Elsewhere,
            None if layout.file.try_exists()? => Self::Unmounted,
            None => Self::Directory,
        })
    }
}

/// The mount points at and below a directory, in the order in which they can be unmounted.
pub(super) fn below(directory: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(mounts()?.into_iter().rev().map(|(point, _)| point).filter(|point| point.starts_with(directory)).collect())
}

pub(super) async fn mount(file: &Path, point: &Path) -> io::Result<()> {
    run("mount", &["--types=xfs", "--options=loop,prjquota"], &[file, point]).await
}

/// The same, from a loop device with sectors of 4 KiB, which can also bypass the cache of a disk with such sectors. `mount` cannot set
/// their size, and neither can anything while the device is mounted. But `mount` uses a device that the file has already.
pub(super) async fn mount_with_large_sectors(file: &Path, point: &Path) -> io::Result<()> {
    // After a failure, `mount` makes a device with small sectors. The caller warns if that cannot bypass the cache.
    let device = output_of("losetup", &["--find", "--show", "--nooverlap", "--sector-size=4096"], &[file]).await;
    let mounted = mount(file, point).await;
    let Ok(device) = device else { return mounted };
    // The kernel defers this until the device is unmounted.
    mounted.and(run("losetup", &["--detach", &device], &[]).await)
}

pub(super) async fn unmount_below(directory: &Path) -> io::Result<()> {
    for point in below(directory)? {
        run("umount", &[], &[point.as_path()]).await?;
    }
    Ok(())
}

/// Runs a program with options and paths.
pub(super) async fn run(name: &str, options: &[&str], paths: &[&Path]) -> io::Result<()> {
    output_of(name, options, paths).await.map(drop)
}

async fn output_of(name: &str, options: &[&str], paths: &[&Path]) -> io::Result<String> {
    let program = find(name).ok_or_else(|| io::Error::other(format!("{name} is not installed")))?;
    let paths: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
    let words: Vec<&str> = options.iter().copied().chain(paths.iter().map(String::as_str)).collect();
    service::run(&program.to_string_lossy(), &words).await.map_err(io::Error::other)
}

/// The path of a program. After `su`, the `PATH` of root lacks `sbin`.
pub(super) fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from));
    directories.map(|directory| directory.join(name)).find(|program| program.is_file())
}

/// Each mount point with its source, the oldest first.
fn mounts() -> io::Result<Vec<(PathBuf, String)>> {
    let table = fs::read("/proc/self/mounts")?;
    let mount = |line: &str| {
        let mut fields = line.split(' ');
        let source = fields.next()?.to_owned();
        Some((PathBuf::from(fields.next()?.replace("\\040", " ")), source))
    };
    Ok(String::from_utf8_lossy(&table).lines().filter_map(mount).collect())
}
