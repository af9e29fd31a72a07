//! The records, and their keys and rows in the index. Keys are bytes that sort in the order of reading.

use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::{Run, RunState, Skipped};
use drover_core::model::tasks::task::TaskState;
use drover_core::model::time::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The subject of all changes. No job has an empty name.
pub(crate) const CHANGES: &[u8] = &[0];

/// Stands for `None` in a row.
const UNKNOWN: u64 = u64::MAX;

/// Where a record comes from: its log entry, and its number among the records of that entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Position(pub(crate) u64, pub(crate) u32);

/// One fact. Records of a job contain its `created_at`, so that a later job of the same name does not get them.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Record {
    Run { created_at: Timestamp, run: Box<Run> },
    Skipped { created_at: Timestamp, at: Timestamp, by: Option<String>, slots: Skipped },
    Changes(Changes),
}

/// Consecutive changes of one entry, made within [`Changes::SPAN`] after the first. To store each on its own would cost more than to
/// apply it. Their positions start at that of the record.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Changes {
    /// The time of the first.
    pub(crate) at: Timestamp,
    /// What filters need: for each change a line with its app, its job and its principal, separated by tabs.
    pub(crate) names: String,
    /// The changes in the format of the API. Deleting the record does not decode them.
    pub(crate) list: Box<RawValue>,
}

/// The result of a run, or that there was none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// Its last attempt has succeeded.
    Succeeded,
    /// It has failed after all retries.
    Failed,
    /// It was killed, or removed from the queue.
    Cancelled,
    /// Slots were skipped.
    Skipped,
}

/// What filters and statistics need of a finished run, or of skipped slots. It is much cheaper to read than the record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// When the leader finished the run, or skipped the slots.
    pub at: Timestamp,
    /// The result.
    pub outcome: Outcome,
    /// The slot; of several, the first.
    pub slot: Timestamp,
    /// When the run was queued.
    pub queued_at: Timestamp,
    /// When its last attempt started and exited, if it has started.
    pub ran: Option<(Timestamp, Timestamp)>,
    /// Number of slots.
    pub(crate) count: u64,
    pub(crate) late_ms: Option<u64>,
    pub(crate) cpu_ms: Option<u64>,
    pub(crate) memory_peak_bytes: Option<u64>,
    pub(crate) node: String,
    /// Tells apart the rows of a job that have the same time.
    pub tie: String,
    pub(crate) source: Source,
}

/// Where the record of a row is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    Store(Position),
    State(Box<Run>),
}

impl Position {
    pub(crate) const BYTES: usize = 12;

    /// Numbers from this one on belong to seeds: runs that were taken from the state after the entry, without their attempts.
    pub(crate) const FIRST_SEED: u32 = 1 << 31;

    pub(crate) fn is_seed(self) -> bool {
        self.1 >= Self::FIRST_SEED
    }

    /// Sorts like the position.
    pub(crate) fn tie(self) -> String {
        format!("{:016x}{:08x}", self.0, self.1)
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        [&self.0.to_be_bytes()[..], &self.1.to_be_bytes()[..]].concat()
    }

    /// Reads the start of a key of the records, or of a value of the index.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (index, rest) = bytes.split_first_chunk()?;
        Some(Self(u64::from_be_bytes(*index), u32::from_be_bytes(*rest.first_chunk()?)))
    }
}

/// The start of the keys of a job's records.
pub(crate) fn subject(job: &JobName, created_at: Timestamp) -> Vec<u8> {
    [job.as_str().as_bytes(), &[0u8][..], &created_at.0.to_be_bytes()[..]].concat()
}

pub(crate) fn key(subject: &[u8], at: Timestamp, tie: &str) -> Vec<u8> {
    [subject, &(at.0 ^ i64::MIN).to_be_bytes()[..], tie.as_bytes()].concat()
}

/// The time and the tie of a key.
pub(crate) fn split_key<'a>(subject: &[u8], key: &'a [u8]) -> Option<(Timestamp, &'a str)> {
    let (at, tie) = key.get(subject.len()..)?.split_first_chunk()?;
    Some((Timestamp(i64::from_be_bytes(*at) ^ i64::MIN), str::from_utf8(tie).ok()?))
}

/// When the leader finished a run.
pub(crate) fn finished_at(run: &Run) -> Timestamp {
    if let RunState::Done { at, .. } = run.state { at } else { run.queued_at }
}

impl Record {
    pub(crate) fn at(&self) -> Timestamp {
        match self {
            Self::Run { run, .. } => finished_at(run),
            Self::Skipped { at, .. } => *at,
            Self::Changes(changes) => changes.at,
        }
    }

    /// What it adds to the count of its subject.
    pub(crate) fn count(&self) -> i64 {
        if let Self::Changes(changes) = self { changes.names.lines().count() as i64 } else { 1 }
    }

    /// Its subject, key and value in the index. The key of a run does not depend on the position, so a run has only one.
    pub(crate) fn index_entry(&self, position: Position) -> (Vec<u8>, Vec<u8>, Vec<u8>) {
        let of_row = |subject: Vec<u8>, row: Row| (subject, row.encode(), row.tie);
        let (subject, value, tie) = match self {
            Self::Run { created_at, run } => of_row(subject(&run.job, *created_at), Row::of_run(run, Source::Store(position))),
            Self::Skipped { created_at, at, slots, by: _ } => {
                of_row(subject(&slots.job, *created_at), Row::of_skipped(slots, *at, position))
            }
            Self::Changes(changes) => (CHANGES.to_vec(), changes.names.clone().into_bytes(), position.tie()),
        };
        let key = key(&subject, self.at(), &tie);
        (subject, key, [position.encode(), value].concat())
    }
}

impl Outcome {
    /// All outcomes with their names in the API, in the order of their numbers in a row.
    pub const ALL: [(&'static str, Self); 4] =
        [("succeeded", Self::Succeeded), ("failed", Self::Failed), ("cancelled", Self::Cancelled), ("skipped", Self::Skipped)];
}

impl Row {
    /// The row of a run in the state. An unfinished one has the time when it was queued.
    pub fn in_state(run: &Run) -> Self {
        Self::of_run(run, Source::State(Box::new(run.clone())))
    }

    fn of_run(run: &Run, source: Source) -> Self {
        let outcome = match run.state {
            RunState::Done { state: TaskState::Finished, .. } => Outcome::Succeeded,
            RunState::Done { state: TaskState::Killed | TaskState::Dropped, .. } => Outcome::Cancelled,
            _ => Outcome::Failed,
        };
        let (at, usage) = (finished_at(run), run.attempts.last().map(|attempt| attempt.usage).unwrap_or_default());
        Self {
            at,
            outcome,
            slot: run.slot,
            queued_at: run.queued_at,
            // Runs of the first release have no `ended_at`.
            ran: run.started_at.map(|started_at| (started_at, run.ended_at.unwrap_or(at))),
            count: 1,
            late_ms: run.lateness().map(|late| late.0),
            cpu_ms: usage.cpu_ms(),
            memory_peak_bytes: usage.memory_peak_bytes,
            node: run.host.clone().unwrap_or_default(),
            tie: Self::tie_of(run).to_owned(),
            source,
        }
    }

    pub(crate) fn tie_of(run: &Run) -> &str {
        run.id.as_str().rsplit('@').next().unwrap_or_default()
    }

    fn of_skipped(slots: &Skipped, at: Timestamp, position: Position) -> Self {
        Self {
            at,
            outcome: Outcome::Skipped,
            slot: slots.first,
            queued_at: at,
            ran: None,
            count: slots.count,
            late_ms: None,
            cpu_ms: None,
            memory_peak_bytes: None,
            node: String::new(),
            // Before a run that finishes at the same time.
            tie: format!("-{}", slots.first.0),
            source: Source::Store(position),
        }
    }

    /// Its value in the index, after the position.
    fn encode(&self) -> Vec<u8> {
        let time = |at: Timestamp| at.0.cast_unsigned();
        let (started_at, ended_at) = self.ran.map_or((UNKNOWN, UNKNOWN), |(start, end)| (time(start), time(end)));
        let [late, cpu, memory] = [self.late_ms, self.cpu_ms, self.memory_peak_bytes].map(|value| value.unwrap_or(UNKNOWN));
        let numbers = [time(self.slot), time(self.queued_at), started_at, ended_at, self.count, late, cpu, memory];
        [&[self.outcome as u8][..], numbers.map(u64::to_be_bytes).as_flattened(), self.node.as_bytes()].concat()
    }

    pub(crate) fn decode(at: Timestamp, tie: &str, value: &[u8]) -> Option<Self> {
        let (outcome, rest) = value.get(Position::BYTES..)?.split_first()?;
        let (numbers, node) = rest.split_at_checked(64)?;
        let numbers: [[u8; 8]; 8] = numbers.as_chunks::<8>().0.try_into().ok()?;
        let [slot, queued_at, started_at, ended_at, count, late, cpu, memory] = numbers.map(u64::from_be_bytes);
        let known = |number: u64| (number != UNKNOWN).then_some(number);
        let time = |number: u64| Timestamp(number.cast_signed());
        Some(Self {
            at,
            outcome: Outcome::ALL.get(usize::from(*outcome))?.1,
            slot: time(slot),
            queued_at: time(queued_at),
            ran: known(started_at).map(|started_at| (time(started_at), time(ended_at))),
            count,
            late_ms: known(late),
            cpu_ms: known(cpu),
            memory_peak_bytes: known(memory),
            node: str::from_utf8(node).ok()?.to_owned(),
            tie: tie.to_owned(),
            source: Source::Store(Position::decode(value)?),
        })
    }
}
