//! Carries out backups, checks, restores and deletions, and lists them for clients. Nodes run restic, by the orders of a [`remote`].
//!
//! A restore is in the replicated state, and continues with the next leader. Of the others only the results are replicated. They end with
//! their leader, and the next one finds a backup still due.

mod check;
pub(crate) mod listing;
pub(crate) mod local;
mod masters;
pub(crate) mod operation;
mod probe;
mod readers;
pub(crate) mod remote;
pub(crate) mod removal;
pub(crate) mod restore;
mod restore_as_import;
mod steps;
pub(crate) mod vault;

use crate::agents::Agents;
use crate::clock;
use crate::secret_keys::SecretKeys;
use crate::work::proposals::propose_until_decided;
use crate::work::volume_transfers::VolumeTransfers;
use drover_api::drover::Time;
use drover_consensus::Consensus;
use drover_core::decide::backup_queue::{Request, Wait, same_in};
use drover_core::decide::backups::{Kind, end_of_pause};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::rotation::KeyChange;
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::backup::{BackupChange, BackupSubject, Destination};
use drover_core::model::volumes::restore::RestoreStep;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::state::{ClusterState, Command};
use drover_history::History;
use drover_pki::Credentials;
use drover_pki::backup::RESTORED_DESTINATION;
use drover_pki::recovery::RecoveryKey;
use futures_util::future::join_all;
use itertools::Itertools;
use operation::{CANCELLED, LEADER_CHANGED, Operation};
use readers::Readers;
use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tracing::warn;
use vault::Vault;

/// The pause before a command without a result is proposed again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Most finished operations that are listed.
const FINISHED_MAX: usize = 1000;

/// The backups of this master.
pub(crate) struct Backups {
    consensus: Consensus,
    agents: Arc<Agents>,
    keys: Arc<SecretKeys>,
    transfers: Arc<VolumeTransfers>,
    history: Arc<History>,
    credentials: Credentials,
    data_dir: PathBuf,
    /// The oldest first.
    operations: Mutex<Vec<Arc<Operation>>>,
    /// Wakes the runner.
    pub(crate) queue_changed: Notify,
    pub(crate) readers: Readers,
    pub(crate) reach: watch::Sender<Reach>,
    /// Held while a destination is tested and set, or keys are replaced. With the key of the last attempt that has failed, which may have made a repository.
    pub(crate) setting_up: tokio::sync::Mutex<OnceLock<RecoveryKey>>,
}

/// What this leader knows about the destination.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Reach {
    #[default]
    Untested,
    Works,
    Fails(String),
}

impl Backups {
    pub(crate) fn new(
        consensus: Consensus,
        agents: Arc<Agents>,
        keys: Arc<SecretKeys>,
        transfers: Arc<VolumeTransfers>,
        history: Arc<History>,
        credentials: Credentials,
        data_dir: PathBuf,
    ) -> Self {
        let (operations, queue_changed, readers, reach, setting_up) = Default::default();
        Self {
            consensus,
            agents,
            keys,
            transfers,
            history,
            credentials,
            data_dir,
            operations,
            queue_changed,
            readers,
            reach,
            setting_up,
        }
    }

    /// The destination of a state. The error is a sentence.
    pub(crate) fn vault(&self, state: &ClusterState) -> Result<Vault, String> {
        Vault::open(&self.keys, state)
    }

    /// What is in progress, and the last that have finished, the oldest first.
    pub(crate) fn operations(&self) -> Vec<Arc<Operation>> {
        let mut all = self.lock().clone();
        let mut own: HashMap<_, _> =
            all.extract_if(.., |one| one.is_in_state).map(|one| (one.request.id.clone(), one)).collect();
        for status in self.consensus.copy().1.restores() {
            // Only the task that reads a backup has its progress.
            let reading = own.remove(&status.id()).filter(|one| !one.is_finished() && status.step == RestoreStep::Reading);
            all.push(reading.unwrap_or_else(|| Arc::new(Operation::of_restore(status, true))));
        }
        all.sort_by_key(|one| one.since);
        all
    }

    /// The backups, checks and deletions that have not finished, the oldest first.
    pub(crate) fn queue(&self) -> Vec<Request> {
        self.lock().iter().filter(|one| one.is_queued()).map(|one| one.request.clone()).collect_vec()
    }

    /// Queues backups or checks in this order, except those that wait already. With `is_all`, that of the masters follows the others.
    pub(crate) fn request(&self, kind: Kind, subjects: Vec<BackupSubject>, is_all: bool) -> Vec<Arc<Operation>> {
        let request = |subject: BackupSubject| {
            let follows_instances = is_all && subject == BackupSubject::Masters;
            Arc::new(Operation::new(Request { id: clock::new_id(), kind, subject, follows_instances }))
        };
        let (requested, (_, state)) = (subjects.into_iter().map(request).collect_vec(), self.consensus.copy());
        let queued = self.lock().iter().filter(|one| one.is_queued()).cloned().collect_vec();
        let waiting: HashMap<&String, &Arc<Operation>> =
            queued.iter().filter(|one| one.is_waiting() && one.at.is_none()).map(|one| (&one.request.id, one)).collect();
        let (mut queue, mut added, mut operations) =
            (queued.iter().map(|one| &one.request).collect_vec(), Vec::new(), Vec::new());
        for new in &requested {
            match same_in(&state, &queue, &new.request, |other| waiting.contains_key(&other.id)) {
                Some(same) => operations.push(Arc::clone(waiting[&same.id])),
                None => {
                    queue.push(&new.request);
                    added.push(Arc::clone(new));
                    operations.push(Arc::clone(new));
                }
            }
        }
        self.add_all(added);
        operations
    }

    /// Queues the check or the deletion of the backups of one second, or the deletion of all.
    pub(crate) fn request_at(&self, kind: Kind, subject: BackupSubject, at: Option<Time>) -> Arc<Operation> {
        self.add(Operation::of_second(kind, subject, at))
    }

    /// Tells the requests with these ids what they wait for.
    pub(crate) fn show_waits(&self, waits: Vec<(String, Wait)>) {
        let mut waits: HashMap<String, Wait> = waits.into_iter().collect();
        for operation in self.lock().iter() {
            waits.remove(&operation.request.id).into_iter().for_each(|wait| operation.wait_for(wait));
        }
    }

    /// Makes, checks or deletes backups, until that is done or cancelled.
    pub(crate) async fn carry_out(&self, request: Request) {
        let listed = self.lock().iter().find(|one| one.request.id == request.id).cloned();
        // What is due was not requested by a client.
        let is_schedulable = matches!(request.kind, Kind::Backup | Kind::Check);
        let Some(operation) = listed.or_else(|| is_schedulable.then(|| self.add(Operation::new(request)))) else { return };
        let _unless_finished = operation.fail_on_drop();
        let work = async {
            match operation.request.kind {
                Kind::Deletion => self.delete(&operation).await,
                _ => self.back_up_or_check(&operation).await,
            }
        };
        tokio::select! {
            biased;
            () = operation.finished() => {}
            result = work => operation.finish(result),
        }
    }

    /// Ends operations, and returns them with their results. A backup or a check may still be due, so its subject gets a pause first.
    pub(crate) async fn cancel(&self, operations: &[Arc<Operation>]) -> Vec<Arc<Operation>> {
        let ((_, state), now) = (self.consensus.copy(), clock::now());
        let may_be_due = |one: &&Arc<Operation>| {
            matches!(one.request.kind, Kind::Backup | Kind::Check) && !(one.request.follows_instances && one.is_waiting())
        };
        let paused = operations.iter().filter(may_be_due).filter(|_| state.has(Feature::PromptBackups));
        let paused: BTreeSet<&BackupSubject> = paused.map(|one| &one.request.subject).collect();
        let pause = |subject: &BackupSubject| BackupChange::Pause {
            subject: subject.clone(),
            until: end_of_pause(&state, subject, now),
        };
        join_all(paused.into_iter().map(|subject| self.propose(pause(subject)))).await;
        operations.iter().filter(|one| one.is_queued()).for_each(|one| one.finish(Err(CANCELLED.to_owned())));
        let transfers: BTreeSet<&String> = operations.iter().filter_map(|one| one.transfer.as_ref()).collect();
        for transfer in &transfers {
            self.transfers.propose(VolumeChange::Abort { transfer: (*transfer).clone(), why: CANCELLED.to_owned() }).await;
        }
        // The other instances of a restore are cancelled with it.
        let ids: BTreeSet<&String> = operations.iter().map(|one| &one.request.id).collect();
        let mut ended = self.operations();
        ended.retain(|one| ids.contains(&one.request.id) || one.transfer.as_ref().is_some_and(|id| transfers.contains(id)));
        join_all(ended.iter().filter(|one| !one.is_in_state).map(|one| one.finished())).await;
        ended
    }

    /// This master no longer leads.
    pub(crate) fn end_term(&self) {
        self.end_all(LEADER_CHANGED);
    }

    /// Ends the operations that the state does not record.
    pub(crate) fn end_all(&self, why: &str) {
        self.lock().iter().filter(|one| !one.is_in_state).for_each(|one| one.finish(Err(why.to_owned())));
    }

    /// After `drover cluster init --restore`, the address and the credentials that have worked there replace those in the restored state.
    pub(crate) async fn adopt_restored_destination(&self) {
        let file = self.data_dir.join(RESTORED_DESTINATION);
        if let Ok(access) = tokio::fs::read(&file).await
            && let Err(why) = self.adopt(&file, &access).await
        {
            warn!("backups keep the address and the credentials that they had before the restore: {why}");
        }
    }

    fn add(&self, operation: Operation) -> Arc<Operation> {
        let operation = Arc::new(operation);
        self.add_all([Arc::clone(&operation)]);
        operation
    }

    /// Lists operations.
    fn add_all(&self, added: impl IntoIterator<Item = Arc<Operation>>) {
        let mut operations = self.lock();
        operations.retain(|other| !(other.is_in_state && other.is_finished()));
        let surplus = operations.iter().filter(|other| other.is_finished()).count().saturating_sub(FINISHED_MAX);
        operations.extract_if(.., |other| other.is_finished()).take(surplus).for_each(drop);
        operations.extend(added);
        drop(operations);
        // Otherwise it would start whenever this master leads again.
        if !self.consensus.leadership().borrow().is_me {
            self.end_term();
        }
        self.queue_changed.notify_one();
    }

    async fn adopt(&self, file: &Path, access: &[u8]) -> Result<(), String> {
        // The parser's message could quote the credentials.
        let access = serde_json::from_slice(access).map_err(|_| format!("{} is invalid", file.display()))?;
        let (_, state) = self.consensus.copy();
        let since = state.backups.destination.as_ref().map_or_else(clock::now, |destination| destination.since);
        let (_, change) = self.change_to(Vault { access, ..self.vault(&state)? }, since).await?;
        self.propose(change).await;
        // The operator has opened the backup with this key.
        if let Some(destination) = state.backups.destination.as_ref().filter(|_| state.rotation.has_unsaved_key) {
            let confirm = || crate::node_certificates::command(KeyChange::ConfirmKey { id: destination.key_id.clone() });
            propose_until_decided(&self.consensus, RETRY_PAUSE, confirm).await;
        }
        tokio::fs::remove_file(file).await.map_err(|error| error.to_string())
    }

    /// Proposes a change until it is applied or rejected.
    async fn propose(&self, change: BackupChange) {
        let command = || Command::ChangeBackups { change: Box::new(change.clone()), at: clock::now() };
        propose_until_decided(&self.consensus, RETRY_PAUSE, command).await;
    }

    /// Seals a destination. Returns it with the change that sets it.
    pub(crate) async fn change_to(&self, vault: Vault, since: Timestamp) -> Result<(Destination, BackupChange), String> {
        let (_, state) = self.consensus.copy();
        let sealing = self.keys.prepare(&state).await.map_err(|error| error.to_string())?;
        let destination = vault.seal(&sealing, since);
        Ok((destination.clone(), BackupChange::SetDestination { destination, key_before: state.secret_key.clone() }))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<Operation>>> {
        self.operations.lock().expect("nothing panics while it holds this")
    }
}
