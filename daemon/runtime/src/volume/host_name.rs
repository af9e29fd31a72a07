//! Keeps the host name under which a container of 0.1.0 has stored data: `task-…`. It is an attribute of the volume's top directory, so it
//! follows the data through moves, exports and restores of the masters, at any cluster version.
//!
//! | The attribute | The next container gets |
//! |---|---|
//! | has such a name | that |
//! | has another | the name of its instance, also if the data is a copy of another instance |
//! | is missing, because the last container stopped before the upgrade | the name in the newest entry that has one, or that of its instance |

use drover_core::node::unit::{LastingName, TASK_NAME_DIGITS, TASK_NAME_PREFIX};
use rustix::fs::{XattrFlags, lgetxattr, lsetxattr};
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::path::PathBuf;

/// A task can change it, and so only its own name. In 0.1.0 each sidecar had another name, whose attribute ends with that of the sidecar.
const MARK: &str = "user.drover.host-name";

/// Most entries of a volume that are searched for a name, from the top.
const ENTRIES_MAX: usize = 10_000;

/// Records the names of containers that 0.1.0 has started. It has ignored those from before a downgrade.
pub(crate) fn keep(started: &[LastingName]) {
    for LastingName { name, directories, step } in started {
        write(directories, step.as_deref(), name);
    }
}

/// Returns the name of a container that is to start.
pub(crate) fn choose(LastingName { name, directories, step }: &LastingName) -> String {
    let of_app = directories.iter().filter_map(|directory| read(directory, None).or_else(|| in_entries(directory)));
    let of_app = of_task(of_app).unwrap_or_else(|| name.clone());
    write(directories, None, &of_app);
    of_task(directories.iter().filter_map(|directory| read(directory, step.as_deref()))).unwrap_or(of_app)
}

/// The first of `names` that is made from the id of a task.
fn of_task(mut names: impl Iterator<Item = String>) -> Option<String> {
    let is_id = |id: &str| id.len() == TASK_NAME_DIGITS && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
    names.find(|name| name.strip_prefix(TASK_NAME_PREFIX).is_some_and(is_id))
}

/// Finds the name in an entry such as `mnesia/rabbit@task-4ae2475ca731`.
fn in_entries(volume: &str) -> Option<String> {
    let (mut directories, mut left, mut newest) = (VecDeque::from([PathBuf::from(volume)]), ENTRIES_MAX, None);
    while let Some(directory) = directories.pop_front() {
        for entry in directory.read_dir().into_iter().flatten().flatten().take(left) {
            left -= 1;
            let (Ok(metadata), Ok(name)) = (entry.metadata(), entry.file_name().into_string()) else { continue };
            let rest = name.rsplit_once(TASK_NAME_PREFIX).map_or("", |(_, rest)| rest);
            let id: String = rest.chars().take_while(char::is_ascii_hexdigit).collect();
            if id.len() == TASK_NAME_DIGITS {
                newest = newest.max(Some((metadata.modified().ok(), id)));
            } else if metadata.is_dir() {
                directories.push_back(entry.path());
            }
        }
    }
    newest.map(|(_, id)| format!("{TASK_NAME_PREFIX}{id}"))
}

fn attribute(step: Option<&str>) -> String {
    step.map_or_else(|| MARK.to_owned(), |step| format!("{MARK}.{step}"))
}

fn read(directory: &str, step: Option<&str>) -> Option<String> {
    let mut value = [0_u8; 64];
    let length = lgetxattr(directory, attribute(step), &mut value[..]).ok()?;
    Some(String::from_utf8_lossy(&value[..length]).into_owned())
}

/// A task also starts on a full disk, and on a file system without attributes. Its entries are then searched at each start.
fn write(directories: &[String], step: Option<&str>, name: &str) {
    for directory in directories.iter().filter(|directory| read(directory, step).as_deref() != Some(name)) {
        let written = lsetxattr(directory.as_str(), attribute(step), name.as_bytes(), XattrFlags::empty());
        match written.map_err(io::Error::from).and_then(|()| File::open(directory)?.sync_all()) {
            Err(error) if name.starts_with(TASK_NAME_PREFIX) => {
                eprintln!("cannot record the host name {name} in a volume, ignoring: {error}")
            }
            // The name of an instance follows from its number.
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::time::{Duration, UNIX_EPOCH};

    const OLD: &str = "task-4ae2475ca731";

    fn named(name: &str, step: Option<&str>, volumes: &[&tempfile::TempDir]) -> LastingName {
        let directories = volumes.iter().map(|volume| volume.path().to_str().unwrap().to_owned()).collect();
        LastingName { name: name.into(), directories, step: step.map(str::to_owned) }
    }

    #[test]
    fn the_names_of_running_containers_stay_with_their_volumes() {
        let [data, added] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        keep(&[named(OLD, None, &[&data]), named("task-2475ca731log", Some("log"), &[&data])]);
        assert_eq!(choose(&named("db-0", Some("log"), &[&data])), "task-2475ca731log");
        assert_eq!(choose(&named("db-0", Some("new"), &[&data])), OLD);
        assert_eq!(choose(&named("db-0", None, &[&added, &data])), OLD);
        assert_eq!(choose(&named("db-0", None, &[&added])), OLD);
    }

    #[test]
    fn a_volume_that_began_with_the_name_of_an_instance_only_gets_that_of_a_task_after_a_downgrade() {
        let data = tempfile::tempdir().unwrap();
        assert_eq!(choose(&named("db-0", None, &[&data])), "db-0");
        fs::write(data.path().join(OLD), "").unwrap();
        assert_eq!([None, Some("log")].map(|step| choose(&named("db-1", step, &[&data]))), ["db-1", "db-1"]);
        keep(&[named(OLD, None, &[&data])]);
        assert_eq!(choose(&named("db-1", None, &[&data])), OLD);
    }

    #[test]
    fn the_name_of_a_stopped_container_is_that_of_the_newest_entry() {
        for (entries, expect) in [
            (&["task-ffffffffffff", "mnesia/rabbit@task-4ae2475ca731-plugins"][..], OLD),
            (&["task-1", "task-descriptions", "task-4ae2475ca7310"], "db-0"),
        ] {
            let data = tempfile::tempdir().unwrap();
            for (second, path) in (1..).zip(entries.iter().map(|entry| data.path().join(entry))) {
                fs::create_dir_all(&path).unwrap();
                File::open(path).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(second)).unwrap();
            }
            assert_eq!(choose(&named("db-0", None, &[&data])), expect);
        }
    }
}
