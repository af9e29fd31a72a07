//! Sets properties of slices, except those that an operator has configured. systemd writes a drop-in below `/run` for each property, and
//! never removes it.

use crate::bus::{Error, Systemd};
use drover_core::model::tasks::sandbox::Manager;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// The drop-ins that a manager writes for `systemctl set-property --runtime`.
#[derive(Debug, Clone)]
pub struct SliceFiles {
    directory: PathBuf,
}

impl SliceFiles {
    /// `None` if the environment of a user manager does not contain the directory.
    pub fn new(manager: Manager) -> Option<Self> {
        let directory = match manager {
            Manager::System => PathBuf::from("/run/systemd/system.control"),
            Manager::User => Path::new(&std::env::var_os("XDG_RUNTIME_DIR")?).join("systemd/user.control"),
        };
        Some(Self { directory })
    }

    /// Sets those of the properties that no other file of the slice has. If it has set one of the others before, it removes that and reloads systemd.
    ///
    /// # Errors
    /// As for every call.
    pub async fn set(&self, systemd: &Systemd, slice: &str, properties: &[(&str, u64)]) -> Result<(), Error> {
        let mut configuration = String::new();
        for file in systemd.files_of(slice).await?.iter().filter(|file| !Path::new(file).starts_with(&self.directory)) {
            configuration += &String::from_utf8_lossy(&std::fs::read(file).unwrap_or_default());
            configuration.push('\n');
        }
        let (configured, own): (Vec<_>, Vec<_>) = properties.iter().copied().partition(|(name, _)| sets(&configuration, name));
        // An earlier drop-in would override the operator's new value.
        let mut has_removed = false;
        for (name, _) in configured {
            has_removed |= std::fs::remove_file(self.drop_in(slice, name)).is_ok();
        }
        if has_removed {
            systemd.reload().await?;
        }
        systemd.set_numbers(slice, &own).await
    }

    /// Removes the drop-ins with these properties from the slices that `is_unused` selects.
    ///
    /// # Errors
    /// The files cannot be listed, or one cannot be removed.
    pub fn remove_unused(&self, properties: &[&str], is_unused: impl Fn(&str) -> bool) -> io::Result<()> {
        let unless_absent = |result: io::Result<()>| match result {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty) => Ok(()),
            result => result,
        };
        for entry in self.directory.read_dir()? {
            let name = entry?.file_name();
            let unit = name.to_str().and_then(|name| name.strip_suffix(".d"));
            let Some(slice) = unit.filter(|unit| unit.ends_with(".slice") && is_unused(unit)) else { continue };
            for property in properties {
                unless_absent(std::fs::remove_file(self.drop_in(slice, property)))?;
            }
            unless_absent(std::fs::remove_dir(self.directory.join(&name)))?;
        }
        Ok(())
    }

    fn drop_in(&self, slice: &str, property: &str) -> PathBuf {
        self.directory.join(format!("{slice}.d/50-{property}.conf"))
    }
}

/// Whether the text of a unit file gives the property a value.
fn sets(text: &str, property: &str) -> bool {
    text.lines().filter_map(|line| line.split_once('=')).any(|(key, value)| key.trim() == property && !value.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_empty_values_configure_nothing() {
        let text = "[Slice]\r\n MemoryMax = 1G\r\n# CPUWeight=5\nStartupIOWeight=5\nTasksMax=\n";
        assert_eq!(
            ["MemoryMax", "CPUWeight", "IOWeight", "TasksMax"].map(|name| sets(text, name)),
            [true, false, false, false]
        );
    }

    #[test]
    fn only_the_named_drop_ins_of_unused_slices_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let files = SliceFiles { directory: directory.path().into() };
        let all = [("a.slice", "IOWeight"), ("b.slice", "IOWeight"), ("b.slice", "CPUQuota"), ("used.slice", "IOWeight")];
        let all = all.map(|(slice, property)| files.drop_in(slice, property));
        for file in &all {
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "").unwrap();
        }
        files.remove_unused(&["CPUWeight", "IOWeight"], |slice| slice != "used.slice").unwrap();
        assert_eq!(all.map(|file| file.exists()), [false, false, true, true]);
        assert!(!directory.path().join("a.slice.d").exists());
    }
}
