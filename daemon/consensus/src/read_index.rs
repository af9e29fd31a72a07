//! Linearizable reads: before such a read, the leader checks with a majority that it still leads (ReadIndex in the Raft thesis).

use std::time::Duration;

use openraft::error::{CheckIsLeaderError, RaftError};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::propose::leader_of;
use crate::tasks;
use crate::types::{Fatal, LogId, Master, MasterNode, Raft, Vote};

/// Length of the queue.
const QUEUE_MAX: usize = 1024;

/// Pause before a failed round is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Why a linearizable read is not possible on this master.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadIndexError {
    /// This master is not the leader.
    #[error("this master does not lead")]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<Master>,
    },
    /// No majority responded.
    #[error("no majority of the masters responds")]
    NoQuorum,
}

/// The term in which this master was the leader before a restart. It may keep leading in it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ResumedTerm {
    term: u64,
    /// Index of the last entry in the log at the start.
    last: u64,
}

impl ResumedTerm {
    /// `vote` and `last` are those in the log of master `id`. `None` if it did not lead in its last term.
    pub(crate) fn from_log(vote: Option<Vote>, last: Option<LogId>, id: u64) -> Option<Self> {
        let vote = vote.filter(|vote| vote.committed && vote.leader_id.node_id == id)?;
        Some(Self { term: vote.leader_id.term, last: last?.index })
    }
}

/// Checks with a majority that this master leads, and waits until everything acknowledged is applied. Returns the index up to which that is.
///
/// A leader that restarts within its term leads again immediately. openraft 0.9 then only waits for the first entry of the term: it does not
/// know yet that later entries were committed and acknowledged. All of those were in the log at the start, so this waits for them too.
pub(crate) async fn ensure_linearizable(
    raft: &Raft,
    resumed: Option<ResumedTerm>,
) -> Result<Option<u64>, RaftError<u64, CheckIsLeaderError<u64, MasterNode>>> {
    let read = raft.ensure_linearizable().await?.map(|read| read.index);
    let term = raft.metrics().borrow().current_term;
    let Some(resumed) = resumed.filter(|resumed| resumed.term == term) else { return Ok(read) };
    let applied = raft.wait(None).applied_index_at_least(Some(resumed.last), "entries acknowledged before the restart").await;
    applied.map_err(|_| RaftError::Fatal(Fatal::Stopped))?;
    Ok(read.max(Some(resumed.last)))
}

/// Serves all concurrent callers with one round trip to the other masters.
#[derive(Debug, Clone)]
pub(crate) struct ReadIndex {
    queue: mpsc::Sender<oneshot::Sender<Result<u64, ReadIndexError>>>,
}

impl ReadIndex {
    pub(crate) fn start(
        raft: Raft,
        resumed: Option<ResumedTerm>,
        timeout: Duration,
        tracker: &TaskTracker,
        stop: CancellationToken,
    ) -> Self {
        let (queue, mut requests) = mpsc::channel(QUEUE_MAX);
        tasks::spawn_in(tracker, async move {
            let mut callers: Vec<oneshot::Sender<Result<u64, ReadIndexError>>> = Vec::new();
            loop {
                // A round serves only the callers that were queued before it started.
                tokio::select! {
                    count = requests.recv_many(&mut callers, QUEUE_MAX) => if count == 0 { return },
                    () = stop.cancelled() => return,
                }
                let result = read_index(&raft, resumed, timeout).await;
                for caller in callers.drain(..) {
                    // The caller may have been cancelled.
                    caller.send(result.clone()).ok();
                }
            }
        });
        Self { queue }
    }

    pub(crate) async fn get(&self) -> Result<u64, ReadIndexError> {
        let (reply, result) = oneshot::channel();
        self.queue.send(reply).await.map_err(|_| ReadIndexError::NotLeader { leader: None })?;
        result.await.unwrap_or(Err(ReadIndexError::NotLeader { leader: None }))
    }
}

async fn read_index(raft: &Raft, resumed: Option<ResumedTerm>, timeout: Duration) -> Result<u64, ReadIndexError> {
    let confirmed = async {
        loop {
            match ensure_linearizable(raft, resumed).await {
                // A single lost message, or a follower that was busy for one heartbeat interval.
                Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) => tokio::time::sleep(RETRY_PAUSE).await,
                result => return result,
            }
        }
    };
    match tokio::time::timeout(timeout, confirmed).await {
        Ok(Ok(read)) => Ok(read.unwrap_or(0)),
        Ok(Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(forward)))) => {
            Err(ReadIndexError::NotLeader { leader: leader_of(forward) })
        }
        Ok(Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_)))) | Err(_) => Err(ReadIndexError::NoQuorum),
        Ok(Err(RaftError::Fatal(_))) => Err(ReadIndexError::NotLeader { leader: None }),
    }
}
