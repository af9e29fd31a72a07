//! A table that outlasts a reload of the node's firewall. `flush ruleset` skips a table that a process owns, so `nft` keeps running for it.
//! The table goes with that process, which exits when the service does.

use crate::error::{Error, cannot};
use crate::programs::find_program;
use std::io::Write;
use std::process::{Child, Command, Stdio};

#[derive(Debug)]
pub(crate) struct Guard {
    table: String,
    owner: Child,
}

impl Guard {
    /// `table` has one line. The network works without it, so `nft` only logs its errors.
    pub(crate) fn start(table: String) -> Result<Self, Error> {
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

    pub(crate) fn has(&mut self, table: Option<&str>) -> bool {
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
