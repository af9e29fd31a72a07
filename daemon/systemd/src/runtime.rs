//! Files that an agent keeps for systemd in its runtime directory: the environments of tasks, readable only for root, and the
//! parts of `/run/systemd` that tasks can see.
//!
//! An environment file is written before its unit is started. systemd reads it then, and again when an operator restarts the
//! unit. It is removed with the task.

use drover_core::model::tasks::sandbox::{KEPT_OF_SYSTEMD, NOTIFY_SOCKET};
use drover_core::node::unit::{EnvironmentFile, NodeFacts, SKELETON};
use std::collections::BTreeSet;
use std::fs::{DirBuilder, OpenOptions, Permissions, create_dir_all, read_dir, remove_file, set_permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// Empty directories for tasks. Programs check whether `system` exists to find out whether systemd is running, and systemd
/// mounts over `incoming` itself.
const EMPTY: &[&str] = &["incoming", "system"];

/// Creates the files that must exist before the first task is started.
///
/// # Errors
/// A file or directory cannot be created.
pub fn prepare(facts: &NodeFacts) -> io::Result<()> {
    let skeleton = Path::new(&facts.runtime).join(SKELETON);
    create_dir_all(&skeleton)?;
    // Tasks must be able to read it, independently of the umask.
    let readable = Permissions::from_mode(0o755);
    set_permissions(&skeleton, readable.clone())?;
    for name in EMPTY.iter().chain(KEPT_OF_SYSTEMD) {
        let path = skeleton.join(name);
        create_dir_all(&path)?;
        set_permissions(&path, readable.clone())?;
    }
    // Mount point for the socket of tasks that use it.
    OpenOptions::new().write(true).create(true).truncate(false).mode(0o644).open(skeleton.join(NOTIFY_SOCKET))?;
    Ok(())
}

/// Writes the environment file of a task. Blocks for as long as memory access takes, because the runtime directory is in
/// memory.
///
/// # Errors
/// The file cannot be written.
pub fn write_environment(file: &EnvironmentFile) -> io::Result<()> {
    if let Some(directory) = Path::new(&file.path).parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    }
    let mut opened = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&file.path)?;
    opened.write_all(file.content.as_bytes())
}

/// Removes all environment files in a directory whose names are not in `needed`.
///
/// # Errors
/// The directory cannot be read, or a file cannot be removed.
pub fn retain_environments(directory: &Path, needed: &BTreeSet<String>) -> io::Result<()> {
    let entries = match read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if !entry.file_name().to_str().is_some_and(|name| needed.contains(name)) {
            remove_file(entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_root_can_read_environments_and_unneeded_ones_are_removed() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("environment");
        let file = |name: &str, content: &str| EnvironmentFile {
            path: directory.join(name).to_str().unwrap().to_owned(),
            content: content.to_owned(),
        };
        retain_environments(&directory, &BTreeSet::new()).unwrap();
        write_environment(&file("a", "A=\"long\"\n")).unwrap();
        write_environment(&file("a", "A=\"1\"\n")).unwrap();
        write_environment(&file("b", "")).unwrap();
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&directory), mode(&directory.join("a"))), (0o700, 0o600));
        assert_eq!(std::fs::read_to_string(directory.join("a")).unwrap(), "A=\"1\"\n");
        retain_environments(&directory, &["a".to_owned()].into()).unwrap();
        assert!(directory.join("a").exists() && !directory.join("b").exists());
    }
}
