//! Copies the lines of a system's journal to that of the node, each with its unit.

use drover_core::node::unit::FIELD_UNIT;
use serde_json::Value;
use std::io::{BufRead, BufReader, Read};

/// The options with which journalctl prints what is read here.
pub(super) const OPTIONS: [&str; 4] = [
    "--quiet",
    "--all",
    "--output=json",
    "--output-fields=MESSAGE,PRIORITY,SYSLOG_IDENTIFIER,_PID,_SYSTEMD_UNIT,UNIT,UNIT_RESULT,JOB_TYPE,JOB_RESULT",
];

/// Longer lines are split, and then are no entries. journald has split those of programs at 48 KiB.
const LINE_BYTES_MAX: u64 = 1 << 20;

/// An entry of the journal.
#[derive(Debug)]
pub(super) struct Entry(Value);

impl Entry {
    /// Empty if it lacks the field.
    pub(super) fn field(&self, name: &str) -> &str {
        self.0[name].as_str().unwrap_or_default()
    }

    /// Whether the system's systemd has written it.
    pub(super) fn is_of_manager(&self) -> bool {
        self.field("_PID") == "1"
    }

    /// The unit that it is from or about.
    pub(super) fn unit(&self) -> &str {
        let about = Some(self.field("UNIT")).filter(|unit| self.is_of_manager() && !unit.is_empty());
        about.unwrap_or(self.field("_SYSTEMD_UNIT"))
    }

    /// journalctl prints a text with control characters as a list of bytes.
    pub(super) fn message(&self) -> String {
        let bytes = self.0["MESSAGE"].as_array().into_iter().flatten().filter_map(|byte| u8::try_from(byte.as_u64()?).ok());
        self.field("MESSAGE").to_owned() + &String::from_utf8_lossy(&bytes.collect::<Vec<u8>>())
    }

    /// Its number in the journal.
    fn number(&self) -> Option<u64> {
        u64::from_str_radix(self.field("__CURSOR").split(';').find_map(|part| part.strip_prefix("i="))?, 16).ok()
    }

    fn send(&self) {
        let own = [
            (FIELD_UNIT, Some(self.unit()).filter(|unit| !unit.is_empty()).unwrap_or("-.slice")),
            ("PRIORITY", self.field("PRIORITY")),
            ("SYSLOG_IDENTIFIER", self.field("SYSLOG_IDENTIFIER")),
            ("SYSLOG_PID", self.field("_PID")),
        ];
        let own = own.iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| format!("{name}={value}"));
        let fields: Vec<String> = own.chain([format!("MESSAGE={}", self.message())]).collect();
        // A system must run without its log, like every task.
        drover_systemd::journal::send(&fields.iter().map(String::as_str).collect::<Vec<_>>()).ok();
    }
}

/// Sends each entry once, although several calls of journalctl print it.
#[derive(Debug, Default)]
pub(super) struct Forwarder {
    last: u64,
}

impl Forwarder {
    /// One that continues after this entry.
    pub(super) fn after(line: &[u8]) -> Self {
        let mut forwarder = Self::default();
        forwarder.take_new(line);
        forwarder
    }

    /// Forwards the wanted entries in the output of journalctl, and reports gaps. Only the numbers of all entries show these, so
    /// journalctl must not filter by units.
    pub(super) fn forward(&mut self, output: impl Read, mut is_wanted: impl FnMut(&Entry) -> bool) {
        for (entry, missing) in lines(output).filter_map(|line| self.take_new(&line)) {
            if missing > 0 {
                eprintln!("drover: {missing} lines are missing here: the system has written faster than they could be copied");
            }
            if is_wanted(&entry) {
                entry.send();
            }
        }
    }

    fn take_new(&mut self, line: &[u8]) -> Option<(Entry, u64)> {
        let entry = Entry(serde_json::from_slice(line).ok()?);
        let missing = entry.number()?.checked_sub(self.last)?.checked_sub(1)?;
        self.last += missing + 1;
        Some((entry, missing))
    }
}

/// The lines of a stream, until its end or an error.
pub(super) fn lines(stream: impl Read) -> impl Iterator<Item = Vec<u8>> {
    let mut stream = BufReader::new(stream);
    std::iter::from_fn(move || {
        let mut line = Vec::new();
        stream.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line).ok().filter(|count| *count > 0).map(|_| line)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn each_entry_is_taken_once_and_gaps_are_counted() {
        let mut forwarder = Forwarder::default();
        let mut take = |number: u64| {
            let line = json!({ "__CURSOR": format!("s=1;i={number:x};b=2") }).to_string();
            forwarder.take_new(line.as_bytes()).map(|(_, missing)| missing)
        };
        assert_eq!([1, 2, 1, 2, 3, 20].map(&mut take), [Some(0), Some(0), None, None, Some(0), Some(16)]);
        assert!(forwarder.take_new(b"{\"__CURS").is_none() && forwarder.take_new(b"[]").is_none());
    }

    #[test]
    fn only_systemd_writes_about_another_unit() {
        let entry = |pid| Entry(json!({ "_PID": pid, "_SYSTEMD_UNIT": "own", "UNIT": "other", "MESSAGE": [27, 255, 97] }));
        assert_eq!([entry("1").unit(), entry("7").unit()], ["other", "own"]);
        assert_eq!(entry("1").message(), "\x1b\u{fffd}a");
    }
}
