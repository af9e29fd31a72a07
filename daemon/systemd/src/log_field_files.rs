//! Removes the files in which journald finds the `LogExtraFields=` of units. systemd (at least 252 and 257) does not delete the
//! file when it unloads the unit. The files are in memory: with one task per second they would take 400 MB a day.

use drover_core::model::tasks::sandbox::Manager;
use drover_core::node::unit::{is_fetch_unit, is_unit_of_a_task};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::PathBuf;

const PREFIX: &str = "log-extra-fields:";

/// Removes the files of tasks that no longer have a unit.
#[derive(Debug)]
pub struct LogFieldFiles {
    /// `None` if the environment of a user manager does not contain the directory.
    directory: Option<PathBuf>,
    /// Units that no longer existed in the previous call.
    without_unit: BTreeSet<String>,
}

impl LogFieldFiles {
    /// The files of a manager.
    pub fn new(manager: Manager) -> Self {
        let runtime = match manager {
            Manager::System => Some(PathBuf::from("/run")),
            Manager::User => std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from),
        };
        Self { directory: runtime.map(|runtime| runtime.join("systemd/units")), without_unit: BTreeSet::new() }
    }

    /// Removes the files of units that are not in `units`. A file is removed in the second call without its unit, because
    /// journald may still read the last output of the unit. Blocks for as long as memory access takes.
    ///
    /// # Errors
    /// The files cannot be listed, or a file cannot be removed.
    pub fn remove_unused(&mut self, units: &BTreeSet<String>) -> io::Result<()> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let entries = match directory.read_dir() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        let mut without_unit = BTreeSet::new();
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name();
            let Some(unit) = name.to_str().and_then(|name| name.strip_prefix(PREFIX)) else { continue };
            if !(is_unit_of_a_task(unit) || is_fetch_unit(unit)) || units.contains(unit) {
                continue;
            }
            if self.without_unit.contains(unit) {
                std::fs::remove_file(entry.path())?;
            } else {
                without_unit.insert(unit.to_owned());
            }
        }
        self.without_unit = without_unit;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_removed_in_the_second_call_without_its_unit() {
        let directory = tempfile::tempdir().unwrap();
        let all = ["log-extra-fields:drover-a.service", "log-extra-fields:drover-b.service", "log-extra-fields:web.service"];
        for name in all.iter().chain(&["invocation:drover-a.service"]) {
            std::fs::write(directory.path().join(name), "").unwrap();
        }
        let mut files = LogFieldFiles { directory: Some(directory.path().to_owned()), without_unit: BTreeSet::new() };
        let left = || directory.path().read_dir().unwrap().count();
        let units = |names: &[&str]| names.iter().map(|name| format!("drover-{name}.service")).collect::<BTreeSet<_>>();
        files.remove_unused(&units(&["a", "b"])).unwrap();
        files.remove_unused(&units(&["b"])).unwrap();
        assert_eq!(left(), 4, "journald may still read the file of a");
        files.remove_unused(&units(&["b"])).unwrap();
        assert_eq!(left(), 3);
        assert!(!directory.path().join(all[0]).exists());
    }
}
