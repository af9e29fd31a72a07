//! Targets for the files of masters and agents.

use crate::fixture;
use crate::input::{lines, unescape};
use drover_consensus::StoreError;
use drover_consensus::fuzzing::{CheckedFile, DirectoryContent, Frame, apply_entry, read_directory, segment};
use drover_core::node::AgentState;
use drover_core::node::unit::{FORMAT, ledger_text, read_ledger};
use drover_core::state::ClusterState;
use std::path::Path;
use uuid::Uuid;

const CLUSTER: Uuid = Uuid::from_u128(1);
const NODE: u64 = 7;

/// Header of a log's first segment.
const HEADER: &[u8] = br#"{"format":1,"owner":{"cluster":"00000000-0000-0000-0000-000000000001","node":7},"number":1}"#;

/// Applies log entries one after the other. Each is applied or rejected, and all masters have the same state afterwards.
pub(super) fn log_entries(bytes: &[u8]) {
    let mut state = fixture::cluster();
    let mut twin = state.clone();
    for line in lines(bytes).take(32) {
        let applied = apply_entry(line, &mut state);
        let again = apply_entry(line, &mut twin);
        assert_eq!(applied, again);
    }
    assert_eq!(state, twin, "two masters have different states");
    let mut again: ClusterState =
        serde_json::from_slice(&drover_core::model::json::to_vec(&state)).expect("a written state can be parsed");
    again.rebuild_indexes();
    assert_eq!(state, again, "the state differs from its snapshot");
}

/// A log with one or more segments. It is read or rejected with a message. After a repair it reads the same.
pub(super) fn log_segments(bytes: &[u8]) {
    let directory = directory();
    create_log(directory.path());
    let mut files: Vec<Vec<u8>> = vec![Vec::new()];
    for line in bytes.split(|byte| *byte == b'\n') {
        let (Some(kind), payload) = (line.first(), unescape(line.get(1..).unwrap_or_default())) else { continue };
        let count = files.len();
        let file = files.last_mut().expect("the list has a first file");
        match kind {
            b'!' => file.extend(payload),
            b'#' if count < 4 => files.push(Vec::new()),
            b'#' => {}
            // A header without a payload stands for the valid header.
            b'H' if payload.is_empty() => {
                let number = format!("\"number\":{count}");
                let header = String::from_utf8_lossy(HEADER).replace("\"number\":1", &number);
                file.extend(segment(&[(b'H', header.as_bytes())]));
            }
            kind => file.extend(segment(&[(*kind, &payload)])),
        }
    }
    for (at, file) in files.iter().enumerate() {
        write(&directory.path().join(format!("wal-{:020}", at + 1)), file);
    }
    check_directory(directory.path());
}

/// A complete snapshot with any content.
pub(super) fn snapshot(bytes: &[u8]) {
    let directory = directory();
    create_log(directory.path());
    write(&directory.path().join("wal-00000000000000000001"), &segment(&[(b'H', HEADER)]));
    write(&directory.path().join(CheckedFile::Snapshot.name()), &CheckedFile::Snapshot.with_content(CLUSTER, NODE, bytes));
    let Some(content) = check_directory(directory.path()) else { return };
    let state = content.state.expect("the directory has a snapshot");
    let content = [b"{\"state_version\":1,\"meta\":{\"last_log_id\":null,\"last_membership\":{\"log_id\":null,\"membership\":{\"configs\":[],\"nodes\":{}}},\"snapshot_id\":\"\"}}\n".as_slice(), &drover_core::model::json::to_vec(&state)].concat();
    write(&directory.path().join(CheckedFile::Snapshot.name()), &CheckedFile::Snapshot.with_content(CLUSTER, NODE, &content));
    let again = check_directory(directory.path()).expect("a state that was read can be written and read again");
    assert_eq!(again.state.as_ref(), Some(&state), "the state differs from its snapshot");
}

/// One of the small files next to the log. The rest of the directory is valid.
pub(super) fn raft_file(bytes: &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let (head, content) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let mut words = head.split(|byte| *byte == b' ');
    let (how, name) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let files = [CheckedFile::Log, CheckedFile::Vote, CheckedFile::Purged, CheckedFile::Snapshot];
    let Some(file) = files.into_iter().find(|file| file.name().as_bytes() == name) else { return };
    let directory = directory();
    create_log(directory.path());
    let frames: [Frame<'_>; 2] = [(b'H', HEADER), (b'E', b"0\n{}\n{}\n{}\n")];
    write(&directory.path().join("wal-00000000000000000001"), &segment(&frames));
    let content = if how == b"raw" { content.to_vec() } else { file.with_content(CLUSTER, NODE, content) };
    write(&directory.path().join(file.name()), &content);
    check_directory(directory.path());
}

/// An agent's ledger.
pub(super) fn ledger(bytes: &[u8]) {
    let Ok(read) = read_ledger(bytes) else { return };
    assert!(read.valid_bytes <= bytes.len());
    let repaired = read_ledger(&bytes[..read.valid_bytes]).expect("the valid part can be read");
    assert_eq!(
        (&repaired.ledger, repaired.valid_bytes, repaired.lines),
        (&read.ledger, read.valid_bytes, read.lines),
        "removing the invalid end changes the ledger"
    );
    if read.format > FORMAT {
        return;
    }
    let text = ledger_text(&read.ledger.compacted());
    let again = read_ledger(&text).expect("a compacted ledger can be parsed");
    assert_eq!(again.ledger, read.ledger, "the ledger is different after compaction");
    // An agent starts with this ledger and finds none of its tasks running.
    let mut agent = AgentState::new(read.ledger, fixture::facts(), "boot".into(), None, fixture::after(0));
    let connected = drover_core::node::Completion::Connected { manager_started_at: 1, units: Vec::new() };
    agent.handle(drover_core::node::Input::Completed(connected), fixture::after(1)).expect("only assignments can be ignored");
    for at in [20, 40, 60] {
        agent.handle(drover_core::node::Input::Tick, fixture::after(at)).expect("only assignments can be ignored");
        agent.reconcile_if_due(fixture::after(at + 15));
        let Ok(_effects) = agent.persist(|_, _| Ok::<_, std::convert::Infallible>(()));
    }
}

pub(super) fn directory() -> tempfile::TempDir {
    // Prefer memory to a disk: this runs thousands of times.
    let memory = Path::new("/dev/shm");
    let directory = if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() };
    directory.expect("a directory can be created")
}

fn create_log(directory: &Path) {
    write(&directory.join(CheckedFile::Log.name()), &CheckedFile::Log.with_content(CLUSTER, NODE, b""));
}

fn write(path: &Path, bytes: &[u8]) {
    std::fs::write(path, bytes).expect("a file can be written");
}

/// Returns the content of the directory, unless a master would refuse to start with it.
fn check_directory(directory: &Path) -> Option<DirectoryContent> {
    match read_directory(directory, CLUSTER, NODE) {
        Ok(content) => {
            let again = read_directory(directory, CLUSTER, NODE).expect("a directory can be read again after a repair");
            assert_eq!(content, again, "the content is different when it is read again");
            let mut state = content.state.clone().unwrap_or_else(fixture::cluster);
            for entry in &content.entries {
                // An invalid entry stops a master with a message. Here it ends the loop.
                let Ok(_commands) = apply_entry(entry, &mut state) else { break };
            }
            Some(content)
        }
        Err(error) => {
            assert!(!matches!(error, StoreError::Io { .. }), "unexpected I/O error: {error}");
            assert!(error.to_string().contains(&directory.display().to_string()), "the message has no path: {error}");
            None
        }
    }
}
