//! Batches the proposals of many callers into few log entries.
//!
//! Each entry costs a sync, messages and a wake-up of whatever watches the state. So one task keeps up to two entries in flight, and meanwhile
//! collects the next proposals into one entry. Commands keep the order in which they were proposed. Those proposed together are in the same entry.

use drover_core::model::cluster::feature::Feature;
use std::sync::Arc;
use std::time::{Duration, Instant};

use drover_core::requests::access::Forbidden;
use drover_core::state::{ClusterState, ClusterVersion, Command, Rejection};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, ForwardReason, ForwardToLeader};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::batch::Batch;
use crate::metrics;
use crate::settings::Settings;
use crate::state_machine::{Raft, SharedState};
use crate::types::{EntryCommands, EntryResults, Master, Metrics, Types};
use crate::view;

/// Most commands in one entry, unless one caller's group is larger.
const COMMANDS_MAX: usize = 256;

/// Approximate size limit of an entry in bytes, unless one caller's group is larger.
const ENTRY_BYTES: usize = 1 << 20;

/// Number of entries in flight.
const IN_FLIGHT: usize = 2;

/// Length of the queue. When it is full, callers get [`ProposeError::TooBusy`].
const QUEUE_MAX: usize = 4096;

/// How long a caller waits until its commands are applied.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a command was not applied, or may not have been.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The state machine rejected the command, which changed nothing.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The caller has no permission. The command was not proposed.
    #[error(transparent)]
    Forbidden(#[from] Forbidden),
    /// This master is not the leader. The command was not written to any log.
    #[error("this master does not lead")]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<Master>,
    },
    /// The outcome is unknown, and the command may still be applied later. Either no majority acknowledged the entry in time,
    /// or this master stopped or lost the leadership in the meantime.
    #[error("the outcome is unknown: the change was not committed in time; the leader is overloaded, or has lost its majority")]
    Unavailable,
    /// The queue is full, or the leader's lease has lapsed for a moment. The command was not written to any log.
    #[error("this master has too much to do")]
    TooBusy,
    /// The command needs a later cluster version. It was not proposed.
    #[error("the change needs cluster version {needs}, and the cluster is at {version} (`drover cluster raise-version`)")]
    TooNew {
        /// First version that has the command.
        needs: u32,
        /// Version of the cluster.
        version: u32,
    },
    /// The commands are too large for the log. They were not proposed.
    #[error("the change is too large: {bytes} bytes, and at most {bytes_max} are possible")]
    TooLarge {
        /// Their size.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
}

impl ProposeError {
    /// Checks that a cluster of this version has a feature.
    ///
    /// # Errors
    /// [`Self::TooNew`].
    pub fn require(version: ClusterVersion, feature: Feature) -> Result<(), Self> {
        if version.has(feature) { Ok(()) } else { Err(Self::TooNew { needs: feature.version(), version: version.0 }) }
    }

    /// Checks that the cluster's version has all of `commands`.
    ///
    /// # Errors
    /// [`ProposeError::TooNew`].
    pub fn check_cluster_version(state: &ClusterState, commands: &[Command]) -> Result<(), Self> {
        match commands.iter().find(|command| !state.supports(command)) {
            Some(unsupported) => Err(Self::TooNew { needs: unsupported.since(), version: state.version.0 }),
            None => Ok(()),
        }
    }
}

/// The result of a proposal as a metric label.
fn outcome<T>(result: &Result<T, ProposeError>) -> &'static str {
    match result {
        Ok(_) => "applied",
        Err(ProposeError::Rejected(_)) => "refused",
        Err(ProposeError::Forbidden(_)) => "forbidden",
        Err(ProposeError::NotLeader { .. }) => "not-leader",
        Err(ProposeError::Unavailable) => "unavailable",
        Err(ProposeError::TooBusy) => "busy",
        Err(ProposeError::TooLarge { .. }) => "too-large",
        Err(ProposeError::TooNew { .. }) => "too-new",
    }
}

/// Queues proposals. Clones share the queue.
#[derive(Debug, Clone)]
pub(crate) struct Proposer {
    queue: mpsc::Sender<Group>,
    shared: Arc<SharedState>,
    /// Size limit of one caller's group in bytes.
    group_bytes: usize,
}

/// The commands that one caller proposes together.
#[derive(Debug)]
struct Group {
    batch: Batch,
    reply: oneshot::Sender<GroupResult>,
}

/// The index of the entry and the results of the group's commands.
type GroupResult = Result<(u64, Vec<Result<(), Rejection>>), ProposeError>;

impl Proposer {
    /// Starts the task that batches proposals. `stop` ends it.
    pub(crate) fn start(
        raft: Raft,
        shared: Arc<SharedState>,
        settings: &Settings,
        tracker: &TaskTracker,
        stop: CancellationToken,
    ) -> Self {
        let (sender, queue) = mpsc::channel(QUEUE_MAX);
        let in_flight = Arc::new(Semaphore::new(IN_FLIGHT));
        let batcher =
            ProposalBatcher { raft, shared: shared.clone(), queue, deferred: None, in_flight, lease: settings.write_lease() };
        let replies = tracker.clone();
        tracker.spawn(async move {
            tokio::select! {
                () = batcher.run(replies) => {}
                () = stop.cancelled() => {}
            }
        });
        Self { queue: sender, shared, group_bytes: settings.proposal_bytes }
    }

    /// Waits until the queued proposals have their results. If there are none, it writes an empty entry. Returns whether the last
    /// entry was applied.
    pub(crate) async fn flush(&self) -> bool {
        let Ok(last) = self.submit_group(Vec::new()) else { return false };
        matches!(last.await, Ok(Ok(_)))
    }

    /// Puts commands into the queue.
    pub(crate) fn submit(&self, commands: Vec<Command>) -> Proposal {
        let (count, started) = (commands.len(), Instant::now());
        Proposal {
            count,
            started,
            reply: if count == 0 { Err(ProposeError::Unavailable) } else { self.submit_group(commands) },
        }
    }

    fn submit_group(&self, commands: Vec<Command>) -> Result<oneshot::Receiver<GroupResult>, ProposeError> {
        ProposeError::check_cluster_version(&self.shared.read(), &commands)?;
        let batch = Batch::new(commands);
        let bytes = batch.bytes();
        if bytes > self.group_bytes {
            return Err(ProposeError::TooLarge { bytes, bytes_max: self.group_bytes });
        }
        let (reply, result) = oneshot::channel();
        self.queue.try_send(Group { batch, reply }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ProposeError::TooBusy,
            mpsc::error::TrySendError::Closed(_) => ProposeError::Unavailable,
        })?;
        Ok(result)
    }
}

/// Commands that are proposed together. They are committed in the order in which they were submitted, or not at all.
#[derive(Debug)]
#[must_use = "commands are only proposed while somebody waits for their results"]
pub struct Proposal {
    count: usize,
    started: Instant,
    reply: Result<oneshot::Receiver<GroupResult>, ProposeError>,
}

impl Proposal {
    /// Whether the commands are in the queue. Otherwise they are not proposed, and the results contain the reason.
    pub fn is_queued(&self) -> bool {
        self.reply.is_ok()
    }

    /// Waits until the commands are applied. Returns the log index of each, or why it was not applied.
    pub async fn results(self) -> Vec<Result<u64, ProposeError>> {
        let group = match self.reply {
            Ok(reply) => match tokio::time::timeout(PROPOSE_TIMEOUT, reply).await {
                Ok(Ok(result)) => result,
                Ok(Err(_)) | Err(_) => Err(ProposeError::Unavailable),
            },
            Err(error) => Err(error),
        };
        let results: Vec<Result<u64, ProposeError>> = match group {
            Ok((index, results)) => {
                metrics::COMMIT.observe_duration([], self.started.elapsed());
                results.into_iter().map(|result| result.map(|()| index).map_err(Into::into)).collect()
            }
            Err(error) => vec![Err(error); self.count],
        };
        for result in &results {
            metrics::PROPOSALS.inc([outcome(result)]);
        }
        results
    }
}

/// Writes the queued proposals to the log.
struct ProposalBatcher {
    raft: Raft,
    shared: Arc<SharedState>,
    queue: mpsc::Receiver<Group>,
    /// The first group of the next entry.
    deferred: Option<Group>,
    in_flight: Arc<Semaphore>,
    lease: Duration,
}

impl ProposalBatcher {
    async fn run(mut self, replies: TaskTracker) {
        loop {
            if self.deferred.is_none() {
                let Some(first) = self.queue.recv().await else { return };
                self.deferred = Some(first);
            }
            // Whatever is proposed until a permit is free goes into the same entry.
            let permit = self.in_flight.clone().acquire_owned().await.expect("the semaphore is never closed");
            self.wait_for_lease().await;
            let groups = self.next_groups();
            if groups.is_empty() {
                continue;
            }
            let mut batches = Vec::with_capacity(groups.len());
            let mut callers = Vec::with_capacity(groups.len());
            for group in groups {
                callers.push((group.batch.len(), group.reply));
                batches.push(group.batch);
            }
            let batch = Batch::concat(batches);
            metrics::BATCH.observe([], batch.len() as f64);
            // The cluster version only rises, so it still supports every command that was checked earlier.
            let payload = EntryCommands::new(self.shared.read().version, batch);
            let (responder, result) = ProgressResponder::complete_only();
            // openraft appends entries in the order of these calls. If it has stopped, it drops the responder.
            self.raft.client_write_ff(payload, Some(responder)).await.ok();
            replies.spawn(async move {
                let result = result.await.ok();
                drop(permit);
                reply(callers, result);
            });
        }
    }

    /// A leader from which no majority has heard recently takes no entries. The proposals wait until that changes, or another master leads.
    async fn wait_for_lease(&self) {
        let must_wait =
            |known: &Metrics| known.state.is_leader() && !view::has_majority(known, openraft::Instant::now(), self.lease);
        let mut metrics = self.raft.metrics();
        while must_wait(&metrics.borrow_and_update()) {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// As many of the queued groups as fit into one entry.
    fn next_groups(&mut self) -> Vec<Group> {
        let mut groups: Vec<Group> = Vec::new();
        let (mut commands, mut bytes) = (0, 0);
        while let Some(group) = self.deferred.take().or_else(|| self.queue.try_recv().ok()) {
            if group.reply.is_closed() {
                // The caller timed out and got `Unavailable`, which leaves the outcome open. Dropping the proposal is safe.
                continue;
            }
            commands += group.batch.len();
            bytes += group.batch.bytes();
            if !groups.is_empty() && (commands > COMMANDS_MAX || bytes > ENTRY_BYTES) {
                self.deferred = Some(group);
                break;
            }
            groups.push(group);
        }
        groups
    }
}

/// Sends each caller the results of its own commands. There is no result if consensus has stopped.
fn reply(callers: Vec<(usize, oneshot::Sender<GroupResult>)>, result: Option<ClientWriteResult<Types>>) {
    let outcome = match result {
        Some(Ok(response)) => Ok((response.log_id.index, response.data)),
        // The lease has lapsed since `wait_for_lease`. This master still leads, so its work continues and must repeat the step.
        Some(Err(ClientWriteError::ForwardToLeader(forward))) if forward.reason == ForwardReason::LeaseExpired => {
            Err(ProposeError::TooBusy)
        }
        Some(Err(ClientWriteError::ForwardToLeader(forward))) => Err(ProposeError::NotLeader { leader: leader_of(forward) }),
        // For example, a new leader's log has overwritten the entry here. Another master may still have it and lead next.
        Some(Err(_)) | None => Err(ProposeError::Unavailable),
    };
    match outcome {
        Ok((index, EntryResults { results })) => {
            let mut results = results.into_iter();
            for (count, reply) in callers {
                let own: Vec<_> = results.by_ref().take(count).collect();
                // The caller may have timed out.
                reply.send(Ok((index, own))).ok();
            }
        }
        Err(error) => {
            for (_, reply) in callers {
                reply.send(Err(error.clone())).ok();
            }
        }
    }
}

pub(crate) fn leader_of(forward: ForwardToLeader<Types>) -> Option<Master> {
    let (id, node) = forward.leader_id.zip(forward.leader_node)?;
    Some(Master { id, name: node.name, address: node.address })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_entry_that_was_not_appended_is_known_not_to_be_applied() {
        let error = |error| {
            let (sender, mut result) = oneshot::channel();
            reply(vec![(1, sender)], Some(Err(error)));
            result.try_recv().expect("a reply was sent").expect_err("another master leads")
        };
        assert_eq!(
            error(ClientWriteError::ForwardToLeader(ForwardToLeader::empty())),
            ProposeError::NotLeader { leader: None }
        );
        let lapsed = ForwardToLeader::empty().with_reason(ForwardReason::LeaseExpired);
        assert_eq!(error(ClientWriteError::ForwardToLeader(lapsed)), ProposeError::TooBusy, "this master still leads");
        let overwritten = ClientWriteError::LogEntryDiscarded(ForwardToLeader::empty());
        assert_eq!(error(overwritten), ProposeError::Unavailable, "another master may have the entry, and lead next");
    }
}
