//! Tests of the log store. openraft's own suite is in `state_machine/tests.rs`.

use drover_core::model::ids::TaskId;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterVersion, Command, TooNew};
use futures_util::FutureExt;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::{EntryPayload, Membership};
use uuid::Uuid;

use super::*;
use crate::batch::Batch;
use crate::types::EntryCommands;

/// Entries on disk in format 1 (`files::FORMAT`, not the cluster version). Add new ones, but never edit these: that would
/// change the format.
const ENTRIES: [&str; 3] = [
    r#"{"log_id":{"leader_id":{"term":0,"node_id":0},"index":0},"payload":{"Membership":{"configs":[[7]],"nodes":{"7":{"name":"n1","address":"n1:7071"}}}}}"#,
    r#"{"log_id":{"leader_id":{"term":1,"node_id":7},"index":1},"payload":"Blank"}"#,
    r#"{"log_id":{"leader_id":{"term":1,"node_id":7},"index":2},"payload":{"Normal":{"version":1,"commands":[{"SetRoleWeight":{"role":"apps","weight_milli":2000,"at":5}}]}}}"#,
];
const VOTE_VALUE: &str = r#"{"leader_id":{"term":3,"node_id":7},"committed":true}"#;

#[test]
fn a_log_of_format_1_is_read() {
    let entries: Vec<Entry> = ENTRIES.iter().map(|text| decode(Path::new("log"), text.as_bytes()).unwrap()).collect();
    let EntryPayload::Membership(membership) = &entries[0].payload else { panic!("{:?}", entries[0]) };
    let expected: Membership<u64, crate::types::MasterNode> = membership.clone();
    assert_eq!(expected.get_node(&7).unwrap().address, "n1:7071");
    let EntryPayload::Normal(payload) = &entries[2].payload else { panic!("{:?}", entries[2]) };
    assert_eq!(payload.batch.len(), 1);
    for (entry, text) in entries.iter().zip(ENTRIES) {
        assert_eq!(drover_core::model::json::to_string(entry), text);
    }
    let vote: Vote = serde_json::from_str(VOTE_VALUE).unwrap();
    assert_eq!(drover_core::model::json::to_string(&vote), VOTE_VALUE);
}

#[test]
fn an_entry_of_a_later_version_is_rejected_even_if_it_can_be_decoded() {
    for commands in [r#"{"SetRoleWeight":{"role":"apps","weight_milli":2000,"at":5}}"#, r#"{"Unheard":{"of":5}}"#] {
        let text = ENTRIES[2].replace(r#""version":1"#, r#""version":999"#);
        let (from, to) = (text.find("{\"SetRole").unwrap(), text.rfind(']').unwrap());
        let text = format!("{}{commands}{}", &text[..from], &text[to..]);
        let error = decode(Path::new("log"), text.as_bytes()).unwrap_err();
        assert!(matches!(&error, StoreError::TooNew { too_new: TooNew(999), .. }), "{error}");
        let message = format!(r#"{{"vote":{VOTE_VALUE},"entries":[{text}]}}"#);
        assert_eq!(types::too_new(message.as_bytes()), Some(TooNew(999)));
    }
    let unknown = ENTRIES[2].replace("SetRoleWeight", "Unheard");
    assert!(matches!(decode(Path::new("log"), unknown.as_bytes()), Err(StoreError::Corrupt { .. })));
}

const IDENTITY: LogIdentity = LogIdentity { cluster: Uuid::from_u128(1), node: 8 };

/// A log in a temporary directory, with [`ENTRIES`].
struct TestLog {
    dir: tempfile::TempDir,
    log: LogStore,
    ended: oneshot::Receiver<()>,
}

impl TestLog {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        create(dir.path(), IDENTITY).unwrap();
        let mut new = Self::open(dir);
        new.log
            .append(ENTRIES.map(|text| decode(Path::new("log"), text.as_bytes()).unwrap()), IOFlushed::noop())
            .await
            .unwrap();
        new
    }

    fn open(dir: tempfile::TempDir) -> Self {
        let (log, ended) = open(dir.path(), IDENTITY, wal::lock(dir.path()).unwrap(), 1).unwrap();
        Self { dir, log, ended }
    }

    async fn restart(self) -> Self {
        drop(self.log);
        self.ended.await.unwrap_err();
        Self::open(self.dir)
    }

    async fn indexes(&mut self) -> Vec<u64> {
        self.log.try_get_log_entries(..).await.unwrap().iter().map(|entry| entry.log_id.index).collect()
    }

    /// Stops the writer thread until the sender is dropped.
    fn stall(&self) -> mpsc::Sender<()> {
        let (sender, receiver) = mpsc::channel();
        self.log.queue(Operation::Flush, move |_| receiver.recv().unwrap_or_default()).unwrap();
        sender
    }
}

fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(LeaderId { term, node_id: 7 }, index)
}

fn entry(index: u64, bytes: usize) -> Entry {
    let command = Command::KillTask { task: TaskId::new("t"), why: "x".repeat(bytes), at: Timestamp(0) };
    let commands = EntryCommands::new(ClusterVersion(1), Batch::new(vec![command]));
    Entry { log_id: log_id(1, index), payload: EntryPayload::Normal(commands) }
}

#[tokio::test]
async fn everything_written_is_there_after_a_restart() {
    let mut test = TestLog::new().await;
    let vote: Vote = serde_json::from_str(VOTE_VALUE).unwrap();
    test.log.save_vote(&vote).await.unwrap();
    let first = test.log.try_get_log_entries(0..1).await.unwrap().remove(0).log_id;
    test.log.purge(first).await.unwrap();

    let mut test = test.restart().await;
    assert_eq!(test.log.read_vote().await.unwrap(), Some(vote));
    let state = test.log.get_log_state().await.unwrap();
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(first), Some(log_id(1, 2))));
    // From the disk, and after an append partly from memory.
    assert_eq!(test.indexes().await, [1, 2]);
    test.log.truncate_after(Some(log_id(1, 1))).await.unwrap();
    assert_eq!(test.log.get_log_state().await.unwrap().last_log_id, Some(log_id(1, 1)));
    test.log.append([entry(2, 0)], IOFlushed::noop()).await.unwrap();
    assert_eq!(test.indexes().await, [1, 2]);
    test.log.append([entry(9, 0)], IOFlushed::noop()).await.unwrap_err();
    assert_eq!(test.restart().await.indexes().await, [1, 2]);
}

#[tokio::test]
async fn after_a_failed_write_all_further_writes_fail() {
    let mut test = TestLog::new().await;
    std::fs::create_dir_all(test.dir.path().join(VOTE).join("in the way")).unwrap();
    test.log.save_vote(&Vote::new(1, 7)).await.unwrap_err();
    let later = test.log.truncate_after(None).await.unwrap_err().to_string();
    assert!(later.contains("an earlier write failed"), "{later}");
}

#[tokio::test]
async fn entries_can_be_read_before_they_are_written_up_to_a_limit() {
    let mut test = TestLog::new().await;
    let stalled = test.stall();
    // More than the cache keeps of written entries.
    for index in 3..7 {
        test.log.append([entry(index, 900 << 10)], IOFlushed::noop()).now_or_never().unwrap().unwrap();
    }
    assert_eq!(test.indexes().await, [0, 1, 2, 3, 4, 5, 6]);
    assert_eq!(test.log.limited_get_log_entries(2, 7).await.unwrap().len(), 2);
    assert!(test.log.append([entry(7, 900 << 10)], IOFlushed::noop()).now_or_never().is_none());
    drop(stalled);
    let mut test = test.restart().await;
    assert_eq!(test.indexes().await, [0, 1, 2, 3, 4, 5, 6, 7]);
    let has_segment = |number: u64| test.dir.path().join(format!("wal-{number:020}")).exists();
    assert!(has_segment(3) && !has_segment(4), "here each write starts a segment, and the queued appends are one write");
}

#[tokio::test]
async fn a_leader_is_only_a_candidate_after_a_restart() {
    let mut test = TestLog::new().await;
    test.log.save_vote(&Vote::new_committed(3, IDENTITY.node)).await.unwrap();
    assert_eq!(test.log.read_vote().await.unwrap(), Some(Vote::new_committed(3, IDENTITY.node)));
    assert_eq!(test.restart().await.log.read_vote().await.unwrap(), Some(Vote::new(3, IDENTITY.node)));
}

#[tokio::test]
async fn a_log_continues_after_a_snapshot_that_it_has_not_led_to() {
    for (snapshot_end, kept) in [(log_id(1, 1), vec![0, 1, 2]), (log_id(2, 1), vec![]), (log_id(2, 9), vec![])] {
        let mut test = TestLog::new().await;
        test.log.continue_after(snapshot_end).await.unwrap();
        assert_eq!(test.indexes().await, kept, "{snapshot_end}");
        assert_eq!(test.log.get_log_state().await.unwrap().last_log_id, Some(snapshot_end.max(log_id(1, 2))));
    }
}
