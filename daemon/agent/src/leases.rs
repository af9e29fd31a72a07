//! The files with the ends of [write leases](drover_core::model::volumes::write_lease). The agent writes them, and the
//! [unit of each lease](drover_core::node::unit::plan_lease) reads its own. So a restart of the agent neither ends nor prolongs a lease.
//!
//! A file has one line: the end in milliseconds since boot, and the task. It outlives upgrades, so this format must stay readable.

use crate::last_contact::since_boot;
use drover_core::model::ids::TaskId;
use drover_core::node::unit::{LEASES, lease_file};
use drover_files::Durability;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

const DRAFT_EXTENSION: &str = "new";

/// The time until the lease in this file ends, and since it has ended. One of them is zero. `None`: the file is missing or invalid.
pub fn lease_left_and_over(file: &Path) -> Option<(Duration, Duration)> {
    let ((_, end), now) = (read(file)?, since_boot());
    Some((end.saturating_sub(now), now.saturating_sub(end)))
}

/// The ends that the previous agent has left. A task whose file cannot be read has no lease, here as for its unit.
pub(crate) fn read_all(runtime: &str) -> BTreeMap<TaskId, Duration> {
    let files = fs::read_dir(Path::new(runtime).join(LEASES)).into_iter().flatten().flatten().map(|entry| entry.path());
    files.filter(|file| file.extension().is_none()).filter_map(|file| read(&file)).collect()
}

/// Sets the end of a lease. Without one, it ends now.
pub(crate) fn write(runtime: &str, task: &TaskId, end: Option<Duration>) -> io::Result<()> {
    let file = PathBuf::from(lease_file(task, runtime));
    let Some(end) = end else { return fs::remove_file(file) };
    fs::create_dir_all(drover_files::parent_of(&file))?;
    let line = format!("{} {task}\n", end.as_millis());
    drover_files::replace(&file, &file.with_extension(DRAFT_EXTENSION), 0o600, Durability::Unsynced, line.as_bytes())
}

fn read(file: &Path) -> Option<(TaskId, Duration)> {
    let text = fs::read_to_string(file).ok()?;
    let (millis, task) = text.strip_suffix('\n')?.split_once(' ')?;
    Some((TaskId::new(task), Duration::from_millis(millis.parse().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_agent_and_the_unit_read_the_last_end() {
        let directory = tempfile::tempdir().unwrap();
        let (runtime, task) = (directory.path().to_str().unwrap(), TaskId::new("db.1"));
        let file = PathBuf::from(lease_file(&task, runtime));
        assert_eq!((read_all(runtime), lease_left_and_over(&file)), (BTreeMap::new(), None));
        for (end, is_held) in [(Duration::from_secs(1 << 40), true), (Duration::ZERO, false)] {
            write(runtime, &task, Some(end)).unwrap();
            assert_eq!(read_all(runtime), [(task.clone(), end)].into());
            let (left, over) = lease_left_and_over(&file).unwrap();
            assert_eq!((left.is_zero(), over.is_zero()), (!is_held, is_held));
        }
        write(runtime, &task, None).unwrap();
        assert_eq!(lease_left_and_over(&file), None);
    }
}
