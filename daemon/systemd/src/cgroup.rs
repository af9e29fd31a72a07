//! Control groups: available controllers, failed forks, and counters.

mod tree;

pub use tree::{Counters, Process, Tree};

use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify, WatchDescriptor};
use std::collections::{BTreeSet, HashMap};
use std::io;
use std::path::{Path, PathBuf};

const ROOT: &str = "/sys/fs/cgroup";

/// The controllers of the unified hierarchy that the manager of the tasks can use. systemd accepts a property without its
/// controller, but the property has no effect.
pub fn enforced_controllers(manager_cgroup: Option<&Path>) -> BTreeSet<String> {
    let directory = manager_cgroup.map_or(PathBuf::from(ROOT), |path| Path::new(ROOT).join(path));
    // The hierarchy of version 1 has no such file. In a hybrid setup it lists the controllers that version 1 does not use.
    let Ok(text) = std::fs::read_to_string(directory.join("cgroup.controllers")) else { return BTreeSet::new() };
    text.split_whitespace().map(str::to_owned).collect()
}

/// Detects failed forks, which exceed `TasksMax=` of a unit. The counters of a control group cannot be read after its last
/// process has exited, but the kernel's notifications remain.
#[derive(Debug)]
pub struct ForkWatch {
    inotify: Inotify,
    units: HashMap<WatchDescriptor, String>,
    watched: BTreeSet<String>,
    /// The units in which a fork had failed before their watch started.
    failed_before: Vec<String>,
}

impl ForkWatch {
    /// Creates a watch without units.
    ///
    /// # Errors
    /// The limit of inotify instances is reached.
    pub fn new() -> io::Result<Self> {
        let inotify = Inotify::init(InitFlags::IN_CLOEXEC | InitFlags::IN_NONBLOCK)?;
        Ok(Self { inotify, units: HashMap::new(), watched: BTreeSet::new(), failed_before: Vec::new() })
    }

    /// Starts to watch a unit, if its control group exists. Further calls do nothing.
    pub fn watch(&mut self, slice: &str, unit: &str) {
        if self.watched.contains(unit) {
            return;
        }
        let file = directory_of(slice, unit).join("pids.events");
        if let Ok(descriptor) = self.inotify.add_watch(&file, AddWatchFlags::IN_MODIFY) {
            self.units.insert(descriptor, unit.to_owned());
            self.watched.insert(unit.to_owned());
            if std::fs::read_to_string(&file).is_ok_and(|events| !events.lines().any(|line| line == "max 0")) {
                self.failed_before.push(unit.to_owned());
            }
        }
    }

    /// Returns the units with failed forks since the last call. Does not block.
    pub fn take_failed_forks(&mut self) -> Vec<String> {
        let mut units = std::mem::take(&mut self.failed_before);
        while let Ok(events) = self.inotify.read_events() {
            for event in events {
                if event.mask.contains(AddWatchFlags::IN_MODIFY) {
                    units.extend(self.units.get(&event.wd).cloned());
                }
                // The control group was removed, and its watch, too.
                if event.mask.contains(AddWatchFlags::IN_IGNORED)
                    && let Some(unit) = self.units.remove(&event.wd)
                {
                    self.watched.remove(&unit);
                }
            }
        }
        units
    }
}

/// The control group of a slice of the system manager, as in `ControlGroup`: `drover-apps-web.slice` is below
/// `drover-apps.slice`, which is below `drover.slice`.
pub fn group_of_slice(slice: &str) -> String {
    let stem = slice.strip_suffix(".slice").unwrap_or(slice);
    let parents: String = stem.match_indices('-').map(|(at, _)| format!("/{}.slice", &stem[..at])).collect();
    format!("{parents}/{slice}")
}

/// The directory of a unit's control group.
fn directory_of(slice: &str, unit: &str) -> PathBuf {
    Path::new(ROOT).join(init_root()).join(&group_of_slice(slice)[1..]).join(unit)
}

/// The control group below which PID 1 creates units. It is not the root in a container that shares the cgroup namespace of the
/// host.
fn init_root() -> PathBuf {
    let text = std::fs::read_to_string("/proc/1/cgroup").unwrap_or_default();
    let path = text.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    PathBuf::from(path.strip_suffix("init.scope").unwrap_or(path).trim_end_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_contains_the_parent_slices() {
        let path = directory_of("drover-apps-my\\x2dweb.slice", "drover-x.service");
        let path = path.to_str().unwrap();
        assert!(path.ends_with("/drover.slice/drover-apps.slice/drover-apps-my\\x2dweb.slice/drover-x.service"), "{path}");
    }
}
