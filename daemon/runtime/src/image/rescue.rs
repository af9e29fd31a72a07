//! Keeps the layer of a stopped container that has volumes, but has written to a `VOLUME` of its image that none of them covers. The `path` of a
//! volume was probably mistyped, so the layer has the only copy of that data.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fs, io};

/// The directory of these layers, in that of the images.
pub(super) const DIRECTORY: &str = "rescued";

/// The files in a layer with these paths, and with the time of its rescue.
const UNCOVERED: &str = "uncovered";
const STOPPED: &str = "stopped";

const KEPT_FOR: Duration = Duration::from_secs(7 * 86_400);
const LAYERS_MAX: usize = 8;

/// With less free space, in percent, only one layer is kept.
const FREE_MIN: u64 = 10;

/// Must be called before the container starts.
pub(super) fn mark(layer: &Path, uncovered: &[&str]) -> io::Result<()> {
    if uncovered.is_empty() { Ok(()) } else { fs::write(layer.join(UNCOVERED), uncovered.join("\n")) }
}

/// Moves the layer of a stopped container to `directory` if it has such data.
pub(super) fn rescue(layer: &Path, directory: &Path, now: SystemTime) -> io::Result<()> {
    let paths = fs::read_to_string(layer.join(UNCOVERED)).unwrap_or_default();
    if !paths.lines().any(|path| layer.join("upper").join(path.trim_start_matches('/')).symlink_metadata().is_ok()) {
        return Ok(());
    }
    // A node can restart a task under the same name.
    let (name, at) = (layer.file_name().unwrap_or_default().display(), now.duration_since(UNIX_EPOCH).unwrap_or_default());
    fs::create_dir_all(directory)?;
    fs::File::create(layer.join(STOPPED))?.set_modified(now)?;
    fs::rename(layer, directory.join(format!("{name}.{}", at.as_millis())))
}

/// The rescued layers that are to be removed. Those that were in use longest stay, so a series of crashes displaces no data.
pub(super) fn expired(directory: &Path, now: SystemTime) -> Vec<PathBuf> {
    let used_for = |layer: &PathBuf| {
        let [start, stop] = [UNCOVERED, STOPPED].map(|name| layer.join(name).metadata().and_then(|file| file.modified()).ok());
        Some(stop.filter(|stop| now < *stop + KEPT_FOR)?.duration_since(start?).unwrap_or_default())
    };
    let is_full = rustix::fs::statvfs(directory).is_ok_and(|disk| disk.f_bavail * 100 < disk.f_blocks * FREE_MIN);
    let mut layers: Vec<PathBuf> = directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    layers.sort_by_cached_key(|layer| Reverse(used_for(layer)));
    layers.split_off(layers.iter().filter_map(used_for).count().min(if is_full { 1 } else { LAYERS_MAX }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_data_outlasts_a_series_of_crashes_but_not_its_week() {
        let (top, now, hour) = (tempfile::tempdir().unwrap(), SystemTime::now(), Duration::from_secs(3600));
        let (layer, directory) = (top.path().join("task"), top.path().join(DIRECTORY));
        let run = |written: &str, time| {
            fs::create_dir_all(layer.join("upper").join(written)).unwrap();
            mark(&layer, &["/var/db"]).unwrap();
            rescue(&layer, &directory, now + time).unwrap();
        };
        run("tmp", hour);
        assert!(layer.exists());
        run("var/db/rows", hour);
        (0..20).for_each(|seconds| run("var/db", Duration::from_secs(seconds)));
        let removed = expired(&directory, now + hour);
        assert!(removed.len() >= 21 - LAYERS_MAX && !removed.iter().any(|layer| layer.join("upper/var/db/rows").exists()));
        assert_eq!(expired(&directory, now + hour + KEPT_FOR).len(), 21);
    }
}
