//! The ledger's file: one record a line, synced in batches. [`drover_core::node::unit::Ledger`] defines its content and
//! detects corruption. An unreadable ledger stops the agent, because an agent that continued with half of it could
//! start a task twice.

use crate::metrics;
use drover_core::model::ids::AgentId;
use drover_core::node::unit::{self, CorruptLedger, FORMAT, Ledger, LedgerText, Record};
use drover_files::Durability;
use drover_files::reserve::{self, Reserve};
use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use tracing::{info, warn};

/// The ledger is rewritten when the lines that it does not need are more than this, and more than those that it needs.
const SPARE_LINES_MAX: usize = 4096;

#[derive(Debug, thiserror::Error)]
pub(crate) enum LedgerError {
    #[error("{path} cannot be {doing}")]
    Io {
        doing: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(
        "{path}, line {line}, is corrupt. It is not the last line, so drover cannot tell which tasks were started, and starts \
         none. To create a new ledger, move the file away and start the agent: it adopts running tasks, and reports those that \
         systemd no longer has as lost"
    )]
    Corrupt {
        path: PathBuf,
        line: usize,
        #[source]
        source: serde_json::Error,
    },
    #[error(
        "{path} belongs to agent {found}, and this is agent {expected}: the node's identity was replaced. Move the file away"
    )]
    Foreign { path: PathBuf, found: AgentId, expected: AgentId },
    #[error("{path} has format {found}; this version reads up to {FORMAT}. Use the drover that wrote it, or a newer one")]
    Newer { path: PathBuf, found: u32 },
}

/// The file that stores an agent's ledger.
#[derive(Debug)]
pub(crate) struct LedgerFile {
    path: PathBuf,
    file: File,
    reserve: Arc<Reserve>,
    appender: reserve::Log,
    bytes: u64,
    lines: usize,
    format: u32,
}

impl LedgerFile {
    /// Reads the ledger of `agent` from `directory`, or creates one.
    pub(crate) fn open(directory: &Path, agent: &AgentId) -> Result<(Self, Ledger), LedgerError> {
        let path = directory.join("ledger");
        let failed = |doing| {
            let path = path.clone();
            move |source| LedgerError::Io { doing, path, source }
        };
        std::fs::create_dir_all(directory).map_err(failed("created"))?;
        let reserve = Reserve::keep(directory);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(failed("read")(error)),
        };
        let LedgerText { mut ledger, format, lines, valid_bytes } =
            unit::read_ledger(&bytes).map_err(|CorruptLedger { line, source }| {
                let path = path.clone();
                LedgerError::Corrupt { path, line, source }
            })?;
        if format > FORMAT {
            return Err(LedgerError::Newer { path, found: format });
        }
        if let Some(found) = ledger.agent.clone().filter(|found| found != agent) {
            return Err(LedgerError::Foreign { path, found, expected: agent.clone() });
        }
        let file = OpenOptions::new().create(true).append(true).open(&path).map_err(failed("opened"))?;
        // An agent that was killed before it synced its last records leaves them in the page cache: readable, but not
        // on disk.
        file.sync_data().map_err(failed("synced"))?;
        if valid_bytes < bytes.len() {
            warn!(path = %path.display(), bytes = bytes.len() - valid_bytes, "the ledger's last batch was incomplete and is dropped");
            file.set_len(valid_bytes as u64).and_then(|()| file.sync_all()).map_err(failed("repaired"))?;
        }
        let appender = reserve::Log::new(&path, &file, valid_bytes as u64);
        let mut opened = Self { path, file, reserve, appender, bytes: valid_bytes as u64, lines, format };
        if ledger.agent.is_none() {
            let first = Record::Opened { format, agent: agent.clone() };
            ledger.apply(&first);
            opened.append(&[first], &ledger)?;
            drover_files::sync_parent(&opened.path).map_err(|source| LedgerError::Io {
                doing: "synced",
                path: opened.path.clone(),
                source,
            })?;
        }
        Ok((opened, ledger))
    }

    /// The reserve of its directory.
    pub(crate) fn reserve(&self) -> Arc<Reserve> {
        Arc::clone(&self.reserve)
    }

    /// Size of the file.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Appends records and syncs them. `after` is the ledger with these records applied. The agent must stop after an
    /// error, because the content of the disk is unknown.
    pub(crate) fn append(&mut self, records: &[Record], after: &Ledger) -> Result<(), LedgerError> {
        let format = after.format();
        let raised = after.agent.clone().filter(|_| format > self.format).map(|agent| Record::Opened { format, agent });
        let text = [unit::ledger_text(raised.as_slice()), unit::ledger_text(records)].concat();
        let started = Instant::now();
        let mut parts = Vec::from_iter((!text.is_empty()).then(|| IoSlice::new(&text)));
        self.appender
            .append(&self.file, self.bytes, &mut parts)
            .and_then(|()| self.file.sync_data())
            .map_err(|source| LedgerError::Io { doing: "written", path: self.path.clone(), source })?;
        metrics::LEDGER.observe_duration([], started.elapsed());
        metrics::LEDGER_RECORDS.observe([], records.len() as f64);
        self.bytes += text.len() as u64;
        self.lines += records.len() + raised.as_slice().len();
        self.format = self.format.max(format);
        let needed = after.tasks.len() + 3;
        let is_due = self.lines > needed + SPARE_LINES_MAX.max(needed) || format < self.format;
        // On a full disk, only this file has blocks for more records.
        if is_due && !self.reserve.is_in_use() { self.compact(after) } else { Ok(()) }
    }

    /// Replaces the file by the shortest one with the same content.
    fn compact(&mut self, ledger: &Ledger) -> Result<(), LedgerError> {
        let records = ledger.compacted();
        let (text, draft) = (unit::ledger_text(&records), self.path.with_extension("new"));
        let replace =
            || drover_files::replace_with(&self.path, &draft, 0o666, Durability::ContentAndName, |file| file.write_all(&text));
        self.file = reserve::draw(&self.path, text.len(), replace).map_err(|source| LedgerError::Io {
            doing: "rewritten",
            path: self.path.clone(),
            source,
        })?;
        info!(from = self.lines, to = records.len(), "compacted the ledger");
        (self.lines, self.format) = (records.len(), ledger.format());
        self.bytes = text.len() as u64;
        self.appender = reserve::Log::new(&self.path, &self.file, self.bytes);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::TaskId;

    fn agent() -> AgentId {
        AgentId::new("a1")
    }

    fn acknowledged(n: usize) -> Record {
        Record::Acknowledged { task: TaskId::new(format!("t{n}")), seq: 1 }
    }

    fn uncollected(n: usize) -> Record {
        Record::Uncollected { tasks: [(TaskId::new(format!("t{n}")), drover_core::model::time::Timestamp(1))].into() }
    }

    /// A ledger file and its content.
    struct TestLedger(LedgerFile, Ledger);

    impl TestLedger {
        fn open(directory: &Path) -> Self {
            let (file, ledger) = LedgerFile::open(directory, &agent()).unwrap();
            Self(file, ledger)
        }

        fn append(&mut self, records: &[Record]) {
            records.iter().for_each(|record| self.1.apply(record));
            self.0.append(records, &self.1).unwrap();
        }
    }

    #[test]
    fn records_are_read_back() {
        let directory = tempfile::tempdir().unwrap();
        let mut ledger = TestLedger::open(directory.path());
        ledger.append(&[uncollected(1), acknowledged(1)]);
        let before = ledger.1.clone();
        drop(ledger);
        assert_eq!(TestLedger::open(directory.path()).1, before);
        assert_eq!(before.kept_directories.len(), 1);
    }

    #[test]
    fn only_a_ledger_with_a_task_that_has_egress_is_too_new_for_0_2_0() {
        use drover_core::model::cluster::assignment::TaskAssignment;
        use drover_core::model::ids::AppId;
        use drover_core::model::tasks::task::{Program, TaskSpec, Workload};
        use drover_core::model::time::Timestamp;
        let directory = tempfile::tempdir().unwrap();
        let format = || unit::read_ledger(&std::fs::read(directory.path().join("ledger")).unwrap()).unwrap().format;
        let assigned = |generation, id: &str, egress| {
            let workload = Workload::App { app: AppId::parse("/web").unwrap(), version: Timestamp(1) };
            let mut spec = TaskSpec::new(workload, Program::Shell("true".into()));
            spec.options.egress = egress;
            let (id, spec) = (TaskId::new(id), Arc::new(spec));
            let task = TaskAssignment { id, spec, kill: None, committed_seq: 0, backoff: None, ports: Vec::new() };
            Record::Assigned { generation, full: false, tasks: vec![task], removed: Vec::new(), volumes: None }
        };
        let mut ledger = TestLedger::open(directory.path());
        ledger.append(&[assigned(1, "open", None)]);
        assert_eq!(format(), 1);
        ledger.append(&[assigned(2, "closed", Some(Default::default()))]);
        assert_eq!(format(), 2);
        drop(ledger);
        let mut ledger = TestLedger::open(directory.path());
        assert_eq!(ledger.1.tasks.len(), 2);
        ledger.append(&[Record::TaskRemoved { task: TaskId::new("closed"), at: Timestamp(2) }]);
        assert_eq!(format(), 1);
    }

    #[test]
    fn an_incomplete_last_record_is_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ledger");
        let mut ledger = TestLedger::open(directory.path());
        ledger.append(&[uncollected(1)]);
        let whole = std::fs::read(&path).unwrap();
        ledger.append(&[uncollected(2)]);
        let longer = std::fs::read(&path).unwrap();
        let expect = |tasks: &[&str]| {
            let ledger = TestLedger::open(directory.path()).1;
            assert!(
                ledger.kept_directories.keys().map(TaskId::as_str).eq(tasks.iter().copied()),
                "{:?}",
                ledger.kept_directories
            );
        };
        for cut in whole.len()..longer.len() {
            std::fs::write(&path, &longer[..cut]).unwrap();
            expect(&["t1"]);
            assert_eq!(std::fs::read(&path).unwrap(), whole, "repaired");
        }
        // A block that was allocated but never written.
        std::fs::write(&path, [&whole[..], &[0; 512], b"\n", &[0; 9]].concat()).unwrap();
        expect(&["t1"]);
        std::fs::write(&path, &longer).unwrap();
        expect(&["t2"]);
    }

    #[test]
    fn corruption_in_the_middle_another_owner_and_a_newer_format_are_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ledger");
        let mut ledger = TestLedger::open(directory.path());
        ledger.append(&[uncollected(1)]);
        let whole = String::from_utf8(std::fs::read(&path).unwrap()).unwrap();
        let expect_error = |text: &str, own: &str, part: &str| {
            std::fs::write(&path, text).unwrap();
            let error = LedgerFile::open(directory.path(), &AgentId::new(own)).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
            assert_eq!(std::fs::read_to_string(&path).unwrap(), text, "the file must not change");
        };
        let corrupt = whole.replacen("unswept", "unsw\u{0}ept", 1) + &whole;
        expect_error(&corrupt, "a1", "line 2, is corrupt");
        expect_error(&whole, "a2", "belongs to agent a1");
        expect_error(&whole.replace("\"format\":1", "\"format\":3"), "a1", "format 3");
    }

    #[test]
    fn a_long_ledger_is_compacted_without_changing_its_content() {
        let directory = tempfile::tempdir().unwrap();
        let mut ledger = TestLedger::open(directory.path());
        let records: Vec<Record> = (0..SPARE_LINES_MAX + 10).map(uncollected).collect();
        ledger.append(&records);
        assert!(ledger.0.lines < 5, "{}", ledger.0.lines);
        ledger.append(&[acknowledged(1)]);
        assert_eq!(TestLedger::open(directory.path()).1, ledger.1);
    }
}
