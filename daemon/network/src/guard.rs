//! A table that outlasts a reload of the node's firewall. `flush ruleset` skips a table that a process owns, so `nft` keeps running for it.
//! The table goes with that process, which exits when its parent does. So the service has one, and [`keep_guard`] a copy for the time in which
//! the service is stopped or replaced.

use crate::client::SOCKET;
use crate::error::{Error, cannot};
use crate::programs::find_program;
use drover_files::Durability;
use std::convert::Infallible;
use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The table that the service has last wanted.
const FILE: &str = "/run/drover-network/guard.nft";

/// A second name of the service's socket. The service of 0.1.0 has none. It does not mark what it has checked, so a guard would drop that too.
pub(crate) const GUARDED_SOCKET: &str = "/run/drover-network/guarded";

/// The time between two looks at the [`FILE`].
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Guard {
    table: String,
    owner: Child,
}

/// Keeps tasks in the node's network out of other groups if the firewall is reloaded while the service does not run.
///
/// # Errors
/// `nft` cannot be started.
pub fn keep_guard() -> Result<Infallible, Error> {
    let mut guard = None;
    loop {
        let is_downgraded = fs::metadata(SOCKET).is_ok_and(|socket| socket.nlink() == 1);
        let table = fs::read_to_string(FILE).ok().filter(|table| !table.is_empty() && !is_downgraded);
        Guard::update(&mut guard, table.map(|table| table.replacen("drover_guard", "drover_guard_copy", 1)))?;
        std::thread::sleep(INTERVAL);
    }
}

/// Passes a table to [`keep_guard`]. An empty one removes it.
pub(crate) fn save(table: &str) -> Result<(), Error> {
    let file = Path::new(FILE);
    if fs::read_to_string(file).unwrap_or_default() == table {
        return Ok(());
    }
    drover_files::replace(file, &file.with_extension("new"), 0o600, Durability::Unsynced, table.as_bytes())
        .map_err(cannot(&format!("write {FILE}")))
}

impl Guard {
    /// Replaces `present` unless it has this table.
    pub(crate) fn update(present: &mut Option<Self>, table: Option<String>) -> Result<(), Error> {
        present.take_if(|guard| !guard.has(table.as_deref()));
        if present.is_none() {
            *present = table.map(Self::start).transpose()?;
        }
        Ok(())
    }

    /// `table` has one line. The network works without it, so `nft` only logs its errors.
    fn start(table: String) -> Result<Self, Error> {
        let mut command = Command::new(find_program("nft").unwrap_or_default());
        // It would write its history to the working directory.
        command.arg("--interactive").env_clear().env("HOME", "/nonexistent").stdin(Stdio::piped()).stdout(Stdio::null());
        let guard = Self { table, owner: command.spawn().map_err(cannot("run nft"))? };
        let mut input = guard.owner.stdin.as_ref().expect("it is a pipe");
        if let Err(error) = writeln!(input, "{}", guard.table) {
            eprintln!("ignoring that nft has no interactive mode: {error}");
        }
        Ok(guard)
    }

    fn has(&mut self, table: Option<&str>) -> bool {
        table == Some(self.table.as_str()) && matches!(self.owner.try_wait(), Ok(None))
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let Err(error) = self.owner.kill().and_then(|()| self.owner.wait()) {
            eprintln!("ignoring that nft cannot be stopped: {error}");
        }
    }
}
