//! Measures what volumes use. A project quota has the number. Without one the files are added up, in at most a fiftieth of the time.
//! The files of a directory that no task writes any more are visited once, for the time of its last change.

use super::tree::walk_tree;
use drover_api::agent::VolumeUsage;
use drover_core::model::ids::VolumeId;
use drover_core::model::time::Timestamp;
use drover_core::node::unit::is_volume_id;
use itertools::Itertools;
use std::collections::{HashMap, HashSet};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

/// Shortest time between two measurements of a volume.
const INTERVAL_MIN: Duration = Duration::from_secs(10);

/// The pause after a measurement is this many times as long as that.
const PAUSE_FACTOR: u32 = 50;

/// Unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// The last measurement of each volume of the node.
#[derive(Debug, Default)]
pub(super) struct Meter(HashMap<VolumeId, Measurement>);

#[derive(Debug)]
struct Measurement {
    /// The result, or why there is none. `None` before the first attempt.
    usage: Option<Result<VolumeUsage, String>>,
    next_at: Instant,
    /// Whether a task may have written the volume since.
    is_outdated: bool,
}

impl Meter {
    /// Measures the volumes in `directory` that are due, and returns all measurements. `written`: those that tasks may have written since
    /// the last call. Blocks.
    pub(super) fn measure(&mut self, directory: &Path, written: &HashSet<VolumeId>) -> Vec<(VolumeId, VolumeUsage)> {
        let names = directory.read_dir().into_iter().flatten().flatten();
        let ids: HashSet<_> =
            names.filter_map(|entry| entry.file_name().to_str().map(VolumeId::new)).filter(is_volume_id).collect();
        self.0.retain(|id, _| ids.contains(id));
        for id in ids {
            let (started, path, is_written) = (Instant::now(), directory.join(id.as_str()), written.contains(&id));
            let last = self.0.entry(id).or_insert(Measurement { usage: None, next_at: started, is_outdated: true });
            last.is_outdated |= is_written;
            if last.is_outdated && last.next_at <= started {
                let usage = usage_of(&path, is_written).map_err(|error| format!("{}: {error}", path.display()));
                let next_at = Instant::now() + INTERVAL_MIN.max(started.elapsed() * PAUSE_FACTOR);
                // A failed measurement is repeated also if no task writes the volume.
                *last = Measurement { is_outdated: is_written || usage.is_err(), usage: Some(usage), next_at };
            }
        }
        let mut all =
            self.0.iter().filter_map(|(id, last)| Some((id.clone(), *last.usage.as_ref()?.as_ref().ok()?))).collect_vec();
        all.sort_by(|a, b| a.0.cmp(&b.0));
        all
    }

    /// Why a volume has no measurement.
    pub(super) fn failure(&self) -> Option<String> {
        self.0.values().filter_map(|last| last.usage.clone()?.err()).min()
    }
}

/// Whether the file system of a directory enforces project quotas.
pub(crate) fn has_project_quotas(directory: &str) -> bool {
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let mounts = mounts.lines().filter_map(|line| match line.split(' ').collect_vec()[..] {
        [_, path, _, options, ..] if Path::new(directory).starts_with(path) => Some((path, options)),
        _ => None,
    });
    mounts.max_by_key(|(path, _)| path.len()).is_some_and(|(_, options)| options.split(',').any(|one| one == "prjquota"))
}

fn usage_of(volume: &Path, is_written: bool) -> io::Result<VolumeUsage> {
    // For a directory with an enforced quota, the kernel reports that in place of the file system.
    let (own, all) = (rustix::fs::statvfs(volume)?, rustix::fs::statvfs(volume.parent().unwrap_or(volume))?);
    let is_enforced = own.f_blocks != all.f_blocks;
    // Newer kernels report the free blocks of the file system if those are fewer.
    let of_quota =
        (is_enforced && own.f_bavail < all.f_bavail).then(|| own.f_blocks.saturating_sub(own.f_bfree) * own.f_frsize);
    if let Some(used_bytes) = of_quota.filter(|_| is_written) {
        return Ok(VolumeUsage { used_bytes, is_enforced, written_at: None });
    }
    let (mut used_bytes, mut newest) = (0_u64, None);
    walk_tree(volume, &mut |entry| {
        // Moves and imports keep the first time. A program can set it, but the second is never in the future.
        newest = newest.max(Some(entry.stat.st_mtime.min(entry.stat.st_ctime)));
        // Each name of a file counts for its share, which needs no memory.
        let names = if entry.kind.is_dir() { 1 } else { u128::from(entry.stat.st_nlink).max(1) };
        let bytes = u128::try_from(entry.stat.st_blocks).unwrap_or(0) * u128::from(BLOCK_BYTES) / names;
        used_bytes = used_bytes.saturating_add(u64::try_from(bytes).unwrap_or(u64::MAX));
        Ok(())
    })?;
    let written_at = newest.filter(|_| !is_written).map(|seconds| Timestamp(seconds.max(0).saturating_mul(1000)));
    Ok(VolumeUsage { used_bytes: of_quota.unwrap_or(used_bytes), is_enforced, written_at })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_failed_measurement_is_named_and_repeated() {
        let (volumes, mut meter) = (tempfile::tempdir().unwrap(), Meter::default());
        let path = volumes.path().join("a");
        fs::write(&path, "no directory").unwrap();
        assert_eq!(meter.measure(volumes.path(), &HashSet::new()), []);
        assert!(meter.failure().unwrap().starts_with(&format!("{}: ", path.display())));
        fs::remove_file(&path).and_then(|()| fs::create_dir(&path)).unwrap();
        meter.0.values_mut().for_each(|last| last.next_at = Instant::now());
        assert_eq!((meter.measure(volumes.path(), &HashSet::new()).len(), meter.failure()), (1, None));
    }

    #[test]
    fn a_directory_that_no_task_writes_has_the_time_of_its_newest_file() {
        let volume = tempfile::tempdir().unwrap();
        let written_at = |is_written| usage_of(volume.path(), is_written).unwrap().written_at;
        assert_eq!(written_at(false), None);
        for (name, seconds) in [("a", 1000), ("b", 3000), ("c", 2000)] {
            let at = std::time::UNIX_EPOCH + Duration::from_secs(seconds);
            fs::File::create(volume.path().join(name)).unwrap().set_modified(at).unwrap();
        }
        assert_eq!([false, true].map(written_at), [Some(Timestamp(3_000_000)), None]);
    }

    #[test]
    fn only_the_blocks_of_its_own_files_count() {
        let volumes = tempfile::tempdir().unwrap();
        let at = |name: &str| volumes.path().join(name);
        ["a/inner", "b.partial"].into_iter().try_for_each(|name| fs::create_dir_all(at(name))).unwrap();
        for name in ["a/inner/file", "b.partial/file"] {
            fs::write(at(name), vec![1; 1 << 20]).unwrap();
        }
        fs::hard_link(at("a/inner/file"), at("a/same")).unwrap();
        std::os::unix::fs::symlink(at("b.partial"), at("a/link")).unwrap();
        fs::File::create(at("a/hole")).unwrap().set_len(1 << 30).unwrap();
        let mut meter = Meter::default();
        let measured = meter.measure(volumes.path(), &HashSet::new());
        let [(id, usage)] = &measured[..] else { panic!("{measured:?}") };
        assert_eq!((id.as_str(), usage.used_bytes >> 17, usage.is_enforced), ("a", 8, false));
        fs::remove_dir_all(at("a")).unwrap();
        assert_eq!(meter.measure(volumes.path(), &HashSet::new()), []);
    }
}
