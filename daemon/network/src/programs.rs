//! Runs the programs that change the network. They get no shell and no environment.

use std::path::PathBuf;

/// The programs that the service needs.
pub const PROGRAMS: [&str; 4] = ["ip", "nft", "wg", "conntrack"];

/// Looks for a program in `$PATH`, and in the directories that Debian leaves out of it for some accounts.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from));
    directories.map(|directory| directory.join(name)).find(|path| path.is_absolute() && path.is_file())
}
