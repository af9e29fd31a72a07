//! The output of a task as the files `stdout` and `stderr`, which clients of Mesos expect in a sandbox.
//!
//! The output is in the journal, which does not record the stream that a line was written to. So `stdout` has all lines, and
//! `stderr` is empty. The journal has no index of byte offsets: each query reads it from the task's first line, so the file has
//! only the start of a long output.

use drover_api::agent::{FileEntry, FilePage};
use drover_core::model::ids::TaskId;
use drover_core::node::unit::FIELD_TASK;
use drover_systemd::journal::{self, Entry, Item, Query};
use drover_systemd::journald;
use std::io;
use std::time::{Duration, Instant};
use tracing::debug;

pub(super) const STDOUT: &str = "stdout";
pub(super) const STDERR: &str = "stderr";

/// `stdout` ends with the entry of the journal that reaches one of these limits.
const BYTES_MAX: usize = 4 << 20;
const ENTRIES_MAX: usize = 20_000;

/// The last line if a limit is reached.
const CUT: &str = "[drover: this file ends here; `drover logs` shows the whole output]\n";

/// How long journald may take to write its queued messages.
const SYNCHRONIZE_TIMEOUT: Duration = Duration::from_secs(1);

/// A regular file that can only be read (inode(7)).
const MODE: u32 = 0o100_440;

/// The content of `stdout`.
#[derive(Debug, Default)]
pub(super) struct Output {
    bytes: Vec<u8>,
    entries: usize,
    /// Time of the first and of the last entry, in microseconds since 1970.
    times_us: Option<(u64, u64)>,
}

/// Reads the output of a task. Blocks. `is_late`: journald may not have written the last lines yet.
pub(super) fn read(task: &TaskId, is_late: bool, deadline: Instant) -> io::Result<Output> {
    if is_late && let Err(error) = journald::synchronize(SYNCHRONIZE_TIMEOUT) {
        debug!(%error, "journald did not write its queued messages in time; the output is read without them");
    }
    let query = Query { any_of: vec![(FIELD_TASK.to_owned(), task.to_string())], ..Query::default() };
    let (mut output, mut has_timed_out) = (Output::default(), false);
    journal::read(&query, |item| {
        has_timed_out = Instant::now() >= deadline;
        match item {
            // systemd also logs from the task's processes, before they execute the program.
            Item::Entry(entry) if entry.is_output && entry.sidecar.is_none() => output.add(&entry) && !has_timed_out,
            Item::Entry(_) | Item::Start(_) | Item::Gap(_) | Item::Skipped | Item::Pause => !has_timed_out,
        }
    })?;
    if output.entries == 0 && !has_timed_out {
        drover_systemd::journal_check::check()?;
    }
    if has_timed_out { Err(io::ErrorKind::TimedOut.into()) } else { Ok(output) }
}

impl Output {
    /// Appends an entry. Returns whether another one can follow.
    pub(super) fn add(&mut self, entry: &Entry) -> bool {
        let is_full = self.entries == ENTRIES_MAX || self.bytes.len() >= BYTES_MAX;
        if is_full {
            self.bytes.extend(CUT.as_bytes());
            return false;
        }
        self.entries += 1;
        self.bytes.extend(entry.bytes.as_deref().unwrap_or(entry.message.as_bytes()));
        self.bytes.extend((!entry.continues).then_some(b'\n'));
        self.times_us = Some((self.times_us.map_or(entry.at_us, |(first, _)| first), entry.at_us));
        true
    }

    /// At most `length` bytes. When journald has deleted the first lines, the rest has other offsets and counts as another file.
    pub(super) fn page(&self, offset: u64, length: u64) -> FilePage {
        let position = |at: u64| usize::try_from(at).unwrap_or(usize::MAX).min(self.bytes.len());
        let bytes = &self.bytes[position(offset)..position(offset.saturating_add(length))];
        FilePage::new(self.bytes.len() as u64, self.times_us.map_or(0, |(first, _)| first), bytes)
    }

    /// Describes it as an entry of the directory `sandbox`.
    pub(super) fn entry(&self, name: String, sandbox: FileEntry) -> FileEntry {
        let modified_secs = self.times_us.map_or(sandbox.modified_secs, |(_, last)| (last / 1_000_000).cast_signed());
        FileEntry { name, mode: MODE, links: 1, size: self.bytes.len() as u64, modified_secs, ..sandbox }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_has_the_bytes_that_were_written() {
        let mut output = Output::default();
        output.add(&Entry { message: "caf\u{fffd}".into(), bytes: Some(b"caf\xe9".into()), ..Entry::default() });
        assert_eq!(output.bytes, b"caf\xe9\n");
    }

    #[test]
    fn a_long_output_ends_with_a_note() {
        for (line_bytes, expected) in [(0, ENTRIES_MAX), (BYTES_MAX / 4 - 1, 4)] {
            let (mut output, entry) = (Output::default(), Entry { message: "x".repeat(line_bytes), ..Entry::default() });
            assert_eq!((0..=ENTRIES_MAX).take_while(|_| output.add(&entry)).count(), expected);
            assert_eq!(output.bytes.len(), expected * (line_bytes + 1) + CUT.len());
            assert!(output.bytes.ends_with(CUT.as_bytes()));
        }
    }
}
