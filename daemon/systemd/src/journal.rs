//! Reads the journal, and writes the lines of systems to it. All functions block, so call them on a blocking thread.
//!
//! Two pitfalls of libsystemd: after seeking to the end of a journal without matching entries, later entries are never found,
//! so such a journal is followed from its start. And `wait` may return before the new entry can be read, so each wait is short
//! and followed by another read.
//!
//! Programs can write entries with any fields, except for those that start with `_`, which only journald writes. So an entry
//! belongs to a task only if `_SYSTEMD_UNIT` confirms it.

use crate::journal_copies::Copies;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::sandbox::Manager;
use drover_core::model::time::Timestamp;
use drover_core::node::unit::{
    FIELD_APP, FIELD_FRAMEWORK, FIELD_JOB, FIELD_RUN, FIELD_STEP_OF, FIELD_TASK, FIELD_UNIT, JournalResult, is_fetch_unit,
    is_unit_of_a_task, unit_name,
};
use std::collections::HashMap;
use std::io;
use std::time::{Duration, Instant};
use systemd::journal::{Journal, OpenOptions};

/// Interval at which a query with `follow` checks for new entries, and whether its reader still exists.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Longest field that is read, in bytes; longer ones are cut. journald splits lines at 48 KiB by default.
const FIELD_BYTES_MAX: usize = 64 * 1024;

/// Message id of journald's entries about dropped messages (`SD_MESSAGE_JOURNAL_DROPPED`).
const DROPPED: &str = "a596d6fe7bfa4994828e72309e95d61e";

/// Selects journal entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Query {
    /// Names and values of fields; an entry needs to match one of them. Empty selects the entries of all tasks.
    pub any_of: Vec<(String, String)>,
    /// Start with this many of the newest entries; `None` means all.
    pub lines: Option<u64>,
    /// Only entries from this time on, in microseconds since 1970.
    pub since_us: Option<u64>,
    /// When the first of the selected tasks was started, in microseconds since 1970, if known. If the journal starts later,
    /// entries are missing.
    pub started_us: Option<u64>,
    /// Start after the entry with this cursor. `lines` and `since_us` are then ignored.
    pub after: Option<String>,
    /// Wait for new entries.
    pub follow: bool,
    /// Only entries with this syslog priority (0 to 7) or a more important one.
    pub priority: Option<u8>,
    /// Only the output of programs, without systemd's messages about their units.
    pub programs_only: bool,
    /// Only entries of this unit of a system, whose `.service` may be missing, or of this entry of `init` or `sidecars`.
    pub unit: Option<String>,
}

impl Query {
    /// Whether the query selects an entry. The index of the journal only finds candidates. This function decides, so that the
    /// same entries are counted and sent.
    fn selects(&self, entry: &Entry) -> bool {
        self.is_about_subject(entry)
            && self.priority.is_none_or(|priority| entry.priority <= priority)
            && !(self.programs_only && entry.pid == Some(1))
            && self.unit.as_deref().is_none_or(|name| {
                let of_system = entry.unit.as_deref();
                [of_system, of_system.and_then(|unit| unit.strip_suffix(".service")), entry.sidecar.as_deref()]
                    .contains(&Some(name))
            })
    }

    /// Whether the entry belongs to a selected task, app, job or run.
    fn is_about_subject(&self, entry: &Entry) -> bool {
        let matches = |(field, value): &(String, String)| match field.as_str() {
            FIELD_TASK => entry.task == *value,
            FIELD_APP => entry.app.as_ref() == Some(value),
            FIELD_JOB => entry.job.as_ref() == Some(value),
            FIELD_RUN => entry.run.as_ref() == Some(value),
            _ => false,
        };
        self.any_of.is_empty() || self.any_of.iter().any(matches)
    }
}

/// An item for the reader, in the order of the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Item {
    /// Comes before all other items except [`Item::Skipped`]. If the query limits the number of entries: how many there are.
    Start(Option<u64>),
    /// A journal entry.
    Entry(Entry),
    /// Entries are missing from the journal here.
    Gap(Gap),
    /// An entry was examined and not selected. There may be many before the next selected one.
    Skipped,
    /// There are no more entries for now. Queries with `follow` return this repeatedly.
    Pause,
}

/// A position at which the journal lacks entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Gap {
    /// Time in microseconds since 1970.
    pub at_us: u64,
    /// Cursor of the entry that reports the gap, if there is one.
    pub cursor: Option<String>,
    /// Reason as text.
    pub reason: String,
}

/// A journal entry of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Entry {
    /// Time in microseconds since 1970.
    pub at_us: u64,
    /// Cursor: identifies the entry permanently in this journal.
    pub cursor: String,
    /// Task id.
    pub task: String,
    /// The name of the entry of `init` or `sidecars` that wrote it.
    pub sidecar: Option<String>,
    /// The unit of a system that wrote it, or that it is about. The process id is then one of that system.
    pub unit: Option<String>,
    /// App id.
    pub app: Option<String>,
    /// Job name.
    pub job: Option<String>,
    /// Run id.
    pub run: Option<String>,
    /// syslog priority, 0 to 7.
    pub priority: u8,
    /// Id of the process that wrote the entry.
    pub pid: Option<u32>,
    /// Text of the entry.
    pub message: String,
    /// The text as it was written, if that is not UTF-8.
    pub bytes: Option<Vec<u8>>,
    /// journald split a long line here; the next entry of the same process continues it.
    pub continues: bool,
    /// Whether a program wrote it to its standard output or standard error.
    pub is_output: bool,
}

/// Reads entries until `sink` returns false or, without `follow`, there are no more.
///
/// # Errors
/// The journal cannot be opened or read.
pub fn read(query: &Query, mut sink: impl FnMut(Item) -> bool) -> io::Result<()> {
    let (start, entry_count) = find_start(query, &mut sink)?;
    let mut journal = open()?;
    let (mut units, mut copies) = (SuppressedUnits::default(), Copies::after(query.after.as_deref()));
    match_query(&mut journal, query, true)?;
    let mut reader_wants_more = sink(Item::Start(entry_count));
    let mut is_at_entry = false;
    if matches!(start, StartPosition::Head | StartPosition::Since(_))
        && entry_count != Some(0)
        && let (Some(started_us), Some((oldest, _))) = (query.started_us, journal.cutoff_realtime_usec()?)
        && started_us.max(query.since_us.unwrap_or(0)) < oldest
    {
        let reason = "the journal starts here: what was written before is deleted".to_owned();
        reader_wants_more = reader_wants_more && sink(Item::Gap(Gap { at_us: oldest, cursor: None, reason }));
    }
    match &start {
        StartPosition::Head => journal.seek_head()?,
        StartPosition::Since(at_us) => journal.seek_realtime_usec(*at_us)?,
        StartPosition::At(cursor) => journal.seek_cursor(cursor.as_str())?,
        StartPosition::After(cursor) => {
            journal.seek_cursor(cursor.as_str())?;
            is_at_entry = journal.next()? > 0 && !journal.test_cursor(cursor.as_str())?;
            if is_at_entry {
                let reason = "the journal no longer contains the last read entry: older entries are deleted".into();
                reader_wants_more =
                    reader_wants_more && sink(Item::Gap(Gap { at_us: journal.timestamp_usec()?, cursor: None, reason }));
            }
        }
    }
    while reader_wants_more {
        while is_at_entry || journal.next()? > 0 {
            is_at_entry = false;
            let read = read_entry(&mut journal, query, &mut units, &mut copies, &mut sink)?;
            if !sink(read) {
                return Ok(());
            }
        }
        reader_wants_more = sink(Item::Pause) && query.follow;
        if reader_wants_more {
            journal.wait(Some(POLL_INTERVAL))?;
        }
    }
    Ok(())
}

/// Position at which to start reading.
#[derive(Debug)]
enum StartPosition {
    Head,
    Since(u64),
    At(String),
    After(String),
}

/// Finds the position at which to start and, if the query limits the number of entries, how many there are.
fn find_start(query: &Query, sink: &mut impl FnMut(Item) -> bool) -> io::Result<(StartPosition, Option<u64>)> {
    if let Some(cursor) = &query.after {
        return Ok((StartPosition::After(cursor.clone()), None));
    }
    let all = query.since_us.map_or(StartPosition::Head, StartPosition::Since);
    let Some(lines) = query.lines else { return Ok((all, None)) };
    let mut journal = open()?;
    let (mut units, mut copies) = (SuppressedUnits::default(), Copies::default());
    match_query(&mut journal, query, false)?;
    journal.seek_tail()?;
    if lines == 0 {
        let start = if journal.previous()? > 0 { StartPosition::After(journal.cursor()?) } else { StartPosition::Head };
        return Ok((start, Some(0)));
    }
    let mut found = 0;
    while found < lines {
        if journal.previous()? == 0 || query.since_us.is_some_and(|since| journal.timestamp_usec().is_ok_and(|at| at < since)) {
            return Ok((all, Some(found)));
        }
        match read_entry(&mut journal, query, &mut units, &mut copies, sink)? {
            Item::Entry(_) => found += 1,
            // If the reader has gone, `sink` also rejects the next item.
            skipped => {
                if !sink(skipped) {
                    return Ok((all, Some(found)));
                }
            }
        }
    }
    Ok((StartPosition::At(journal.cursor()?), Some(found)))
}

/// Sets the journal's filter to the fields that it has an index for. With `with_dropped`, also selects journald's entries about
/// dropped messages.
fn match_query(journal: &mut Journal, query: &Query, with_dropped: bool) -> io::Result<()> {
    let or_dropped = |journal: &mut Journal| -> io::Result<()> {
        if with_dropped {
            journal.match_or()?;
            journal.match_add("MESSAGE_ID", DROPPED)?;
            // Programs can write this message id, but not this field.
            journal.match_add("_TRANSPORT", "driver")?;
        }
        Ok(())
    };
    match_any(journal, &query.any_of)?;
    or_dropped(journal)?;
    // Entries without a priority count as 6, and the index does not contain them.
    if let Some(priority) = query.priority.filter(|priority| *priority < 6) {
        journal.match_and()?;
        for priority in 0..=priority {
            journal.match_add("PRIORITY", priority.to_string())?;
        }
        or_dropped(journal)?;
    }
    Ok(())
}

/// Selects entries with any of the fields. Without fields, selects the entries of all tasks.
fn match_any(journal: &mut Journal, any_of: &[(String, String)]) -> io::Result<()> {
    let all = ["apps", "jobs"].map(|framework| (FIELD_FRAMEWORK.to_owned(), framework.to_owned()));
    let any_of = if any_of.is_empty() { &all[..] } else { any_of };
    for (at, (field, value)) in any_of.iter().enumerate() {
        if at > 0 {
            journal.match_or()?;
        }
        journal.match_add(field, value.as_str())?;
        if field == FIELD_TASK {
            journal.match_or()?;
            journal.match_add(FIELD_STEP_OF, value.as_str())?;
        }
    }
    Ok(())
}

/// Reads the current entry.
fn read_entry(
    journal: &mut Journal,
    query: &Query,
    units: &mut SuppressedUnits,
    copies: &mut Copies,
    sink: &mut impl FnMut(Item) -> bool,
) -> io::Result<Item> {
    let fields = read_fields(journal)?;
    let (at_us, cursor) = (journal.timestamp_usec()?, journal.cursor()?);
    if let Some(unit) = fields.suppressed_unit() {
        let reason = fields.entry.message.clone() + ": its output exceeded LogRateLimitBurst";
        let gap = Gap { at_us, cursor: Some(cursor), reason };
        return Ok(if units.selects_unit(query, unit, sink)? { Item::Gap(gap) } else { Item::Skipped });
    }
    match fields.into_entry() {
        Some(entry) if query.selects(&entry) && !copies.is_copy(&cursor)? => Ok(Item::Entry(Entry { at_us, cursor, ..entry })),
        _ => Ok(Item::Skipped),
    }
}

fn read_fields(journal: &mut Journal) -> io::Result<Fields> {
    let mut fields = Fields::default();
    journal.restart_data();
    while let Some(field) = journal.enumerate_data()? {
        if let (Ok(name), Some(value)) = (std::str::from_utf8(field.name()), field.value()) {
            fields.add(name, value);
        }
    }
    Ok(fields)
}

/// SuppressedUnits whose messages journald has dropped, and whether the query selects them. Each unit is looked up once.
#[derive(Default)]
struct SuppressedUnits {
    journal: Option<Journal>,
    selected: HashMap<String, bool>,
}

impl SuppressedUnits {
    fn selects_unit(&mut self, query: &Query, unit: &str, sink: &mut impl FnMut(Item) -> bool) -> io::Result<bool> {
        if let Some(known) = self.selected.get(unit) {
            return Ok(*known);
        }
        let journal = match &mut self.journal {
            Some(journal) => journal,
            none => none.insert(open()?),
        };
        // Opens new journal files.
        journal.wait(Some(Duration::ZERO))?;
        journal.match_flush()?;
        journal.match_add("_SYSTEMD_UNIT", unit)?;
        journal.seek_head()?;
        let mut selects_unit = false;
        while journal.next()? > 0 {
            // All entries of a unit belong to the same task. Forged entries are skipped.
            if let Some(entry) = read_fields(journal)?.into_entry() {
                selects_unit = query.is_about_subject(&entry);
                break;
            }
            if !sink(Item::Skipped) {
                return Ok(false);
            }
        }
        self.selected.insert(unit.to_owned(), selects_unit);
        Ok(selects_unit)
    }
}

/// The fields of an entry.
#[derive(Debug, Default)]
struct Fields {
    entry: Entry,
    priority: Option<u8>,
    framework: Option<String>,
    step_of: Option<String>,
    pid_in_system: Option<u32>,
    /// The task's unit that wrote the entry, confirmed by journald.
    unit: Option<String>,
    /// The entry names two tasks, apps, jobs or runs. One was added by its unit, the other was forged by the program.
    is_forged: bool,
    is_of_journald: bool,
    is_about_dropped: bool,
}

impl Fields {
    fn add(&mut self, name: &str, value: &[u8]) {
        let replace = |known: &mut Option<String>| {
            let value = text(value);
            let has_changed = known.as_ref().is_some_and(|known| *known != value);
            *known = Some(value);
            has_changed
        };
        match name {
            "MESSAGE" => {
                self.entry.message = text(value);
                self.entry.bytes = (self.entry.message.as_bytes() != value).then(|| value.to_vec());
            }
            FIELD_TASK => {
                let value = text(value);
                self.is_forged |= !self.entry.task.is_empty() && self.entry.task != value;
                self.entry.task = value;
            }
            FIELD_FRAMEWORK => self.is_forged |= replace(&mut self.framework),
            FIELD_STEP_OF => self.is_forged |= replace(&mut self.step_of),
            FIELD_APP => self.is_forged |= replace(&mut self.entry.app),
            FIELD_JOB => self.is_forged |= replace(&mut self.entry.job),
            FIELD_RUN => self.is_forged |= replace(&mut self.entry.run),
            // Programs that write to the journal directly can set any value.
            "PRIORITY" => self.priority = number(value).filter(|priority| *priority <= 7),
            FIELD_UNIT => self.entry.unit = Some(text(value)).filter(|unit| is_unit_name(unit)),
            "SYSLOG_PID" => self.pid_in_system = number(value),
            "_PID" => self.entry.pid = number(value),
            "_SYSTEMD_UNIT" | "_SYSTEMD_USER_UNIT" => {
                let is_known = |unit: &String| is_unit_of_a_task(unit) || is_fetch_unit(unit);
                self.unit = Some(text(value)).filter(is_known).or(self.unit.take());
            }
            "_LINE_BREAK" => self.entry.continues = value == b"line-max",
            "_TRANSPORT" => (self.is_of_journald, self.entry.is_output) = (value == b"driver", value == b"stdout"),
            "MESSAGE_ID" => self.is_about_dropped = value == DROPPED.as_bytes(),
            _ => {}
        }
    }

    /// The unit in journald's message about dropped messages: `Suppressed 17 messages from drover-web.1a.service`.
    fn suppressed_unit(&self) -> Option<&str> {
        let unit = self.entry.message.rsplit(' ').next()?;
        (self.is_of_journald && self.is_about_dropped && is_unit_of_a_task(unit)).then_some(unit)
    }

    fn into_entry(self) -> Option<Entry> {
        let Self { mut entry, framework, step_of, unit, .. } = self;
        // Written by the task itself, by the unit that fetches its store paths, or by systemd about one of these units.
        let is_of_the_task = match unit {
            Some(unit) => unit == unit_name(&TaskId::new(&*entry.task)) || is_fetch_unit(&unit),
            None => entry.pid == Some(1),
        };
        // Tasks of apps have no job, those of jobs no app, and those of frameworks neither. Otherwise the field is forged.
        let is_consistent = match framework.as_deref() {
            Some("apps") => entry.job.is_none() && entry.run.is_none(),
            Some("jobs") => entry.app.is_none(),
            Some(_) => entry.app.is_none() && entry.job.is_none() && entry.run.is_none(),
            None => false,
        };
        let is_authentic = is_of_the_task && !self.is_forged && is_consistent && !entry.task.is_empty();
        if let Some(instance) = step_of {
            // Otherwise the field is forged.
            let name = entry.task.strip_prefix(&instance)?.strip_prefix('.').filter(|name| !name.contains('.'))?;
            (entry.sidecar, entry.task) = (Some(name.to_owned()), instance);
        }
        if entry.unit.is_some() {
            entry.pid = self.pid_in_system;
        }
        is_authentic.then(|| Entry { priority: self.priority.unwrap_or(6), ..entry })
    }
}

/// Clients print the name, and a task has chosen it.
fn is_unit_name(text: &str) -> bool {
    (1..=255).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Writes an entry with these `NAME=value` fields.
///
/// # Errors
/// journald has not taken it.
pub fn send(fields: &[&str]) -> io::Result<()> {
    Ok(systemd::journal::send(fields)?)
}

fn number<T: std::str::FromStr>(value: &[u8]) -> Option<T> {
    std::str::from_utf8(value).ok()?.parse().ok()
}

/// Finds the result of a unit in systemd's own entries. Waits up to `timeout` for them, because journald may be late.
///
/// # Errors
/// The journal cannot be opened or read.
pub fn unit_result(unit: &str, invocation: Option<&str>, manager: Manager, timeout: Duration) -> io::Result<JournalResult> {
    // Programs can write the first two fields; only journald writes the third, which identifies the writer.
    let (unit_field, invocation_field, (writer, writer_value)) = match manager {
        Manager::System => ("UNIT", "INVOCATION_ID", ("_PID", "1")),
        Manager::User => ("USER_UNIT", "USER_INVOCATION_ID", ("_SYSTEMD_USER_UNIT", "init.scope")),
    };
    let mut journal = open()?;
    journal.match_add(writer, writer_value)?;
    journal.match_add(unit_field, unit)?;
    if let Some(invocation) = invocation {
        journal.match_add(invocation_field, invocation)?;
    }
    journal.seek_head()?;
    let deadline = Instant::now() + timeout;
    let mut found = ResultFields::default();
    loop {
        while journal.next()? > 0 {
            found.add(|name| field(&mut journal, name))?;
        }
        let unit_result = found.unit_result();
        let left = deadline.saturating_duration_since(Instant::now());
        if unit_result != JournalResult::Nothing || left.is_zero() {
            return Ok(unit_result);
        }
        journal.wait(Some(left.min(POLL_INTERVAL)))?;
    }
}

/// The last lines that a unit wrote in one invocation, oldest first.
///
/// A line has no invocation id if journald reads it after the unit has ended. Those since `started_at` are included.
///
/// # Errors
/// The journal cannot be opened or read.
pub fn last_lines(unit: &str, invocation: &str, started_at: Option<Timestamp>, count: usize) -> io::Result<Vec<String>> {
    let mut journal = open()?;
    journal.match_add("_SYSTEMD_UNIT", unit)?;
    journal.seek_tail()?;
    let mut lines = Vec::new();
    while lines.len() < count && journal.previous()? > 0 {
        let at_ms = i128::from(journal.timestamp_usec()? / 1000);
        let is_recent = started_at.is_some_and(|start| at_ms >= i128::from(start.0));
        if field(&mut journal, "_SYSTEMD_INVOCATION_ID")?.map_or(is_recent, |id| id == invocation) {
            lines.extend(field(&mut journal, "MESSAGE")?);
        }
    }
    lines.reverse();
    Ok(lines)
}

/// The fields of all entries about one invocation.
#[derive(Debug, Default)]
struct ResultFields {
    result: Option<String>,
    exit: Option<(i32, i32)>,
    was_stopped: bool,
    has_start_failed: bool,
}

/// Message ids of systemd (sd-messages.h): "deactivated successfully" and "stopped".
const UNIT_SUCCESS: &str = "7ad2d189f7e94e70a38c781354912448";
const UNIT_STOPPED: &str = "9d1aaa27d60140bd96365438aad20286";

impl ResultFields {
    fn add(&mut self, mut field: impl FnMut(&str) -> io::Result<Option<String>>) -> io::Result<()> {
        if let Some(result) = field("UNIT_RESULT")?.filter(|result| result != "success") {
            self.result = Some(result);
        }
        let code = match field("EXIT_CODE")?.as_deref() {
            Some("exited") => Some(1),
            Some("killed") => Some(2),
            Some("dumped") => Some(3),
            _ => None,
        };
        if let (Some(code), Some(status)) = (code, field("EXIT_STATUS")?.and_then(|status| status.parse().ok())) {
            self.exit = Some((code, status));
        }
        if field("MESSAGE_ID")?.is_some_and(|id| id == UNIT_SUCCESS || id == UNIT_STOPPED) {
            self.was_stopped = true;
        }
        self.has_start_failed |=
            field("JOB_TYPE")?.as_deref() == Some("start") && field("JOB_RESULT")?.as_deref() == Some("failed");
        Ok(())
    }

    fn unit_result(&self) -> JournalResult {
        match (&self.result, self.exit) {
            (Some(result), exit) => {
                let (code, status) = exit.unwrap_or((0, 0));
                JournalResult::Failed { result: result.clone(), code, status, during_start: self.has_start_failed }
            }
            (None, _) if self.was_stopped => JournalResult::Stopped,
            (None, _) => JournalResult::Nothing,
        }
    }
}

pub(crate) fn open() -> io::Result<Journal> {
    // Opens all journal files of this machine. journald has a file for each user, whatever the unit. `system` and
    // `current_user` would leave out the files of all users except root.
    let mut journal = OpenOptions::default().local_only(true).open()?;
    journal.set_data_threshold(FIELD_BYTES_MAX)?;
    Ok(journal)
}

fn field(journal: &mut Journal, name: &str) -> io::Result<Option<String>> {
    Ok(journal.get_data(name)?.and_then(|field| field.value().map(text)))
}

/// A field's value as text. Invalid UTF-8 is replaced.
fn text(value: &[u8]) -> String {
    String::from_utf8_lossy(value).into_owned()
}

/// Converts the fields of a journal entry; `None` if it is not from a task.
pub(crate) fn entry_of(at_us: u64, fields: &[(&str, &[u8])]) -> Option<Entry> {
    let mut parsed = Fields::default();
    fields.iter().for_each(|(name, value)| parsed.add(name, value));
    parsed.into_entry().map(|entry| Entry { at_us, ..entry })
}

/// Finds the result of a unit in the fields of systemd's entries about it.
pub(crate) fn unit_result_in(entries: &[Vec<(&str, &[u8])>]) -> JournalResult {
    let mut found = ResultFields::default();
    for fields in entries {
        found.add(|name| Ok(look_up(fields, name))).expect("reading a list cannot fail");
    }
    found.unit_result()
}

fn look_up(fields: &[(&str, &[u8])], name: &str) -> Option<String> {
    fields.iter().find(|(key, _)| *key == name).map(|(_, value)| text(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unit_result(entries: &[&[(&str, &str)]]) -> JournalResult {
        let mut found = ResultFields::default();
        for entry in entries {
            let look_up = |name: &str| Ok(entry.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned()));
            found.add(look_up).unwrap();
        }
        found.unit_result()
    }

    /// An entry that a task of the app `/web` writes, with additional fields.
    fn written(more: &[(&str, &str)]) -> Option<Entry> {
        let of_the_unit = [
            ("_SYSTEMD_UNIT", "drover-web.1.service"),
            ("DROVER_FRAMEWORK", "apps"),
            ("DROVER_TASK", "web.1"),
            ("DROVER_APP", "/web"),
            ("MESSAGE", "hello"),
        ];
        let fields: Vec<(&str, &[u8])> =
            more.iter().chain(&of_the_unit).map(|(name, value)| (*name, value.as_bytes())).collect();
        entry_of(1, &fields)
    }

    #[test]
    fn an_entry_belongs_to_the_task_whose_unit_wrote_it() {
        let entry = written(&[("_PID", "7")]).unwrap();
        assert_eq!((entry.task.as_str(), entry.app.as_deref(), entry.pid, entry.priority), ("web.1", Some("/web"), Some(7), 6));
        for forged in [("DROVER_TASK", "api.1"), ("DROVER_APP", "/api"), ("DROVER_JOB", "backup"), ("DROVER_RUN", "x")] {
            assert_eq!(written(&[forged]), None, "{forged:?}");
        }
        let fetched = [("_SYSTEMD_UNIT", "droverd-fetch-1a.service"), ("DROVER_FRAMEWORK", "apps"), ("DROVER_TASK", "web.1")];
        assert!(
            entry_of(1, &fetched.map(|(name, value)| (name, value.as_bytes()))).is_some(),
            "fetching explains a slow start"
        );
        let other_unit = [("_SYSTEMD_UNIT", "sshd.service"), ("DROVER_FRAMEWORK", "apps"), ("DROVER_TASK", "web.1")];
        assert_eq!(entry_of(1, &other_unit.map(|(name, value)| (name, value.as_bytes()))), None);
        // journald may not know the fields of a new unit yet. Then only the forged ones exist.
        let other_task = [("_SYSTEMD_UNIT", "drover-web.2.service"), ("DROVER_FRAMEWORK", "apps"), ("DROVER_TASK", "web.1")];
        assert_eq!(entry_of(1, &other_task.map(|(name, value)| (name, value.as_bytes()))), None);
    }

    #[test]
    fn the_task_of_a_framework_has_entries_but_no_app_or_job() {
        let is_accepted = |more: (&str, &str)| {
            let fields =
                [("_SYSTEMD_UNIT", "drover-t.1.service"), ("DROVER_FRAMEWORK", "render-1"), ("DROVER_TASK", "t.1"), more];
            entry_of(1, &fields.map(|(name, value)| (name, value.as_bytes()))).is_some()
        };
        assert!(is_accepted(("MESSAGE", "hello")));
        for forged in [("DROVER_APP", "/api"), ("DROVER_JOB", "backup"), ("DROVER_RUN", "x")] {
            assert!(!is_accepted(forged), "{forged:?}");
        }
    }

    #[test]
    fn only_selected_entries_are_returned() {
        let selects = |query: Query, fields: &[(&str, &str)]| query.selects(&written(fields).unwrap());
        let programs = Query { programs_only: true, ..Query::default() };
        assert!(selects(programs.clone(), &[("_PID", "7")]) && !selects(programs, &[("_PID", "1")]));
        let warnings = Query { priority: Some(4), ..Query::default() };
        assert!(selects(warnings.clone(), &[("PRIORITY", "4")]) && !selects(warnings.clone(), &[("PRIORITY", "5")]));
        assert!(!selects(warnings, &[]), "entries without a priority count as 6");
        let of_app = |app: &str| Query { any_of: vec![(FIELD_APP.into(), app.into())], ..Query::default() };
        assert!(selects(of_app("/web"), &[]));
        assert!(!selects(of_app("/api"), &[("MESSAGE_ID", DROPPED)]), "tasks can write any message id");
    }

    #[test]
    fn split_lines_are_marked() {
        assert!(written(&[("_LINE_BREAK", "line-max")]).unwrap().continues);
        assert!(!written(&[("_LINE_BREAK", "eof")]).unwrap().continues);
    }

    #[test]
    fn only_journald_can_report_dropped_messages() {
        let unit_of = |transport: &str, message: &str| {
            let mut fields = Fields::default();
            for (name, value) in [("_TRANSPORT", transport), ("MESSAGE_ID", DROPPED), ("MESSAGE", message)] {
                fields.add(name, value.as_bytes());
            }
            fields.suppressed_unit().map(str::to_owned)
        };
        let message = "Suppressed 190000 messages from drover-web.1.service";
        assert_eq!(unit_of("driver", message).as_deref(), Some("drover-web.1.service"));
        assert_eq!(unit_of("journal", message), None);
        assert_eq!(unit_of("driver", "Suppressed 3 messages from sshd.service"), None);
    }

    #[test]
    fn the_result_of_a_unit_is_found_in_systemds_entries() {
        assert_eq!(unit_result(&[&[("MESSAGE", "Started")]]), JournalResult::Nothing);
        assert_eq!(
            unit_result(&[&[("EXIT_CODE", "exited"), ("EXIT_STATUS", "7")], &[("UNIT_RESULT", "exit-code")]]),
            JournalResult::Failed { result: "exit-code".into(), code: 1, status: 7, during_start: false }
        );
        assert_eq!(
            unit_result(&[&[("EXIT_CODE", "killed"), ("EXIT_STATUS", "15")], &[("MESSAGE_ID", UNIT_SUCCESS)]]),
            JournalResult::Stopped
        );
        assert_eq!(
            unit_result(&[&[("UNIT_RESULT", "timeout")], &[("MESSAGE_ID", UNIT_STOPPED)]]),
            JournalResult::Failed { result: "timeout".into(), code: 0, status: 0, during_start: false }
        );
        assert_eq!(
            unit_result(&[&[("UNIT_RESULT", "timeout")], &[("JOB_TYPE", "start"), ("JOB_RESULT", "failed")]]),
            JournalResult::Failed { result: "timeout".into(), code: 0, status: 0, during_start: true }
        );
    }
}
