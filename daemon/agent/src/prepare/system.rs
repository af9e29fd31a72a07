//! Whether a store path is a system that this node can boot. It is checked in place of a pull, and so before an old instance stops.

use std::path::Path;

/// The programs of a system that drover calls.
const PROGRAMS: [&str; 3] = ["init", "systemd/bin/systemctl", "systemd/bin/journalctl"];

/// The error says why it is none, with the remedy.
pub(crate) fn check(system: &Path) -> Result<(), String> {
    if let Some(missing) = PROGRAMS.iter().find(|program| !system.join(program).is_file()) {
        return Err(format!("it is no system, because it has no `{missing}`: name `config.system.build.toplevel` of NixOS"));
    }
    if system.join("kernel").symlink_metadata().is_ok() {
        return Err("it is the system of a machine, with a kernel: set `boot.isContainer = true`".to_owned());
    }
    let own = format!("{}-linux", std::env::consts::ARCH);
    let path = system.join("system");
    let is_short = path.symlink_metadata().is_ok_and(|file| file.is_file() && file.len() < 64);
    match is_short.then(|| std::fs::read_to_string(path)) {
        Some(Ok(platform)) if platform.trim() != own => Err(format!("it is for {:?}, and this node is {own}", platform.trim())),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{create_dir_all, write};

    #[test]
    fn only_a_container_for_this_platform_is_a_system() {
        let directory = tempfile::tempdir().unwrap();
        let system = directory.path();
        assert!(check(system).unwrap_err().contains("has no `init`"));
        create_dir_all(system.join("systemd/bin")).unwrap();
        PROGRAMS.iter().for_each(|program| write(system.join(program), "").unwrap());
        write(system.join("system"), format!("{}-linux", std::env::consts::ARCH)).unwrap();
        assert_eq!(check(system), Ok(()));
        write(system.join("system"), "mips-linux").unwrap();
        assert!(check(system).unwrap_err().contains("mips-linux"));
        write(system.join("kernel"), "").unwrap();
        assert!(check(system).unwrap_err().contains("boot.isContainer"));
    }
}
