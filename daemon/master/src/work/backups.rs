//! Starts backups and checks while this master leads, when they are [due](drover_core::decide::backups) or requested, and carries out
//! restores and deletions. Nodes run restic, by the orders of a [`remote`].
//!
//! Only results are replicated. An operation ends with its leader: the next one finds a backup still due, and aborts the imports of a restore.

pub(crate) mod listing;
pub(crate) mod local;
mod masters;
pub(crate) mod operation;
mod probe;
mod readers;
pub(crate) mod remote;
pub(crate) mod removal;
pub(crate) mod restore;
mod steps;

use crate::agents::Agents;
use crate::clock;
use crate::secret_keys::{RESTORE_KEY, SecretKeys, seal};
use crate::work::leading::{lead_once, propose_until_decided};
use crate::work::volume_transfers::VolumeTransfers;
use drover_api::drover::Time;
use drover_api::restic::{Access, Repository, repository_name};
use drover_consensus::Consensus;
use drover_core::decide::backups::{Work, end_of_pause, next_work, saved_before, waits_for_dependency};
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::rotation::KeyChange;
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::backup::{BackupChange, BackupSubject, Destination};
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::state::{ClusterState, Command};
use drover_history::History;
use drover_pki::Credentials;
use drover_pki::backup::RESTORED_DESTINATION;
use drover_pki::recovery::RecoveryKey;
use drover_pki::sealing::SealingKey;
use futures_util::future::{OptionFuture, join_all};
use itertools::Itertools;
use operation::{CANCELLED, Kind, Operation};
use readers::Readers;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::{OwnedMutexGuard, Semaphore, watch};
use tracing::{info, warn};

/// What the settings of the destination are sealed for. No secret has this name.
const SEALED_AS: &str = "the destination of backups";

/// Most backups and checks at a time.
const RUNNING_MAX: usize = 16;

/// Most finished operations that are listed.
const FINISHED_MAX: usize = 1000;

/// The pause between two looks at what is due. With many volumes it is this many times as long as one takes.
const INTERVAL: Duration = Duration::from_secs(1);
const PAUSE_FACTOR: u32 = 50;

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
    /// One for each repository and each node that a backup or a check uses or waits for.
    turns: Mutex<HashMap<String, Arc<tokio::sync::Mutex<()>>>>,
    permits: Semaphore,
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

/// What is sealed in the state.
#[derive(Serialize, Deserialize)]
struct Settings {
    access: Access,
    /// The recovery key.
    key: String,
    #[serde(default)]
    former: Vec<String>,
}

/// A destination with the key of its repositories.
#[derive(Clone)]
pub(crate) struct Vault {
    pub(crate) access: Access,
    pub(crate) key: RecoveryKey,
    /// The keys that rotations have replaced. Their repositories are only read.
    pub(crate) former: Vec<RecoveryKey>,
}

impl Vault {
    pub(crate) fn repository_of(&self, subject: &BackupSubject) -> Repository {
        let name = repository_name(subject) + &self.key.suffix();
        Repository { access: self.access.clone(), password: self.key.password_of(&name), name }
    }

    /// The same destination with a new key.
    pub(crate) fn rotated(mut self) -> Self {
        self.former.push(std::mem::replace(&mut self.key, RecoveryKey::generate_rotated()));
        self
    }

    /// The same destination with the former key that has this id.
    pub(crate) fn with_former(&self, id: &str) -> Option<Self> {
        Some(Self { key: self.former.iter().find(|key| key.id() == id)?.clone(), ..self.clone() })
    }

    pub(crate) fn seal(self, sealing: &SealingKey, since: Timestamp) -> Destination {
        let (address, former) = (self.access.shown(), self.former.iter().map(RecoveryKey::to_text).collect());
        let settings = drover_core::model::json::to_vec(&Settings { access: self.access, key: self.key.to_text(), former });
        Destination { address, key_id: self.key.id().to_owned(), settings: seal(sealing, SEALED_AS, 0, &settings), since }
    }
}

impl Backups {
    pub(crate) fn new(
        (consensus, agents): (Consensus, Arc<Agents>),
        (keys, transfers, history): (Arc<SecretKeys>, Arc<VolumeTransfers>, Arc<History>),
        (credentials, data_dir): (Credentials, PathBuf),
    ) -> Self {
        let (operations, turns, readers, reach, setting_up) = Default::default();
        let permits = Semaphore::new(RUNNING_MAX);
        Self {
            consensus,
            agents,
            keys,
            transfers,
            history,
            credentials,
            data_dir,
            operations,
            turns,
            permits,
            readers,
            reach,
            setting_up,
        }
    }

    /// The destination of a state. The error is a sentence.
    pub(crate) fn vault(&self, state: &ClusterState) -> Result<Vault, String> {
        let destination = state.backups.destination.as_ref().ok_or("backups have no destination: run `drover backups init`")?;
        let settings = self.keys.open_value(&destination.settings, SEALED_AS, 0);
        let settings = settings.and_then(|settings| serde_json::from_slice::<Settings>(&settings).ok());
        let parse = |Settings { access, key, former }| {
            let former = former.iter().filter_map(|key| RecoveryKey::parse(key)).collect();
            Some(Vault { access, key: RecoveryKey::parse(&key)?, former })
        };
        settings.and_then(parse).ok_or_else(|| {
            format!("the leader lacks the key of the secrets: run `{RESTORE_KEY}`, or `drover backups init` with --key-file")
        })
    }

    /// What is in progress, and the last that has finished.
    pub(crate) fn operations(&self) -> Vec<Arc<Operation>> {
        self.lock().clone()
    }

    /// Starts a backup or a check, unless the same one waits already. It first waits for the operations `after`, and a backup also for
    /// those of the dependencies that are in progress.
    pub(crate) fn start(
        self: &Arc<Self>,
        work: Work,
        subject: BackupSubject,
        mut after: Vec<Arc<Operation>>,
    ) -> Arc<Operation> {
        let (kind, others) = (if work == Work::Backup { Kind::Backup } else { Kind::Check }, self.operations());
        self.consensus.read(|state| {
            let dependencies = saved_before(state, &subject);
            let is_awaited = |other: &&Arc<Operation>| {
                let is_dependency = matches!(other.subject.owner(), Some(VolumeOwner::App(app)) if dependencies.contains(app));
                is_dependency && (kind, other.kind) == (Kind::Backup, Kind::Backup)
            };
            after.extend(others.iter().filter(is_awaited).cloned());
        });
        after.retain(|other| !other.is_finished());
        let is_same = |other: &&Arc<Operation>| {
            other.kind == kind && other.subject == subject && other.is_waiting() && other.is_deferred() != after.is_empty()
        };
        if let Some(same) = others.iter().find(is_same) {
            return Arc::clone(same);
        }
        let operation = Arc::new(Operation::new(kind, subject.clone(), subject));
        operation.set_deferred(!after.is_empty());
        let (backups, running) = (Arc::clone(self), Arc::clone(&operation));
        self.spawn(&operation, async move {
            for other in after {
                running.wait_for(Some(format!("the {} of {}", other.kind.label(), other.subject)));
                other.finished().await;
            }
            running.set_deferred(false);
            running.wait_for(Some("its previous backup or check".to_owned()));
            let _repository = backups.turn(running.subject.key()).await;
            let node =
                backups.consensus.read(|state| node_taken_by(state, &running.subject).map(|agent| agent.info.host.clone()));
            running.wait_for(node.as_ref().map(|node| format!("another backup or check on {node}")));
            let _node = OptionFuture::from(node.map(|node| backups.turn(format!("node {node}")))).await;
            running.wait_for(Some(format!("one of {RUNNING_MAX} other backups")));
            let _permit = OptionFuture::from(running.subject.owner().map(|_| backups.permits.acquire())).await;
            backups.back_up_or_check(work, &running).await
        });
        operation
    }

    /// Starts to delete the backups of one second, or all.
    pub(crate) fn start_deletion(self: &Arc<Self>, subject: BackupSubject, at: Option<Time>) -> Arc<Operation> {
        let operation = Arc::new(Operation::new(Kind::Deletion, subject.clone(), subject));
        let (backups, running) = (Arc::clone(self), Arc::clone(&operation));
        self.spawn(&operation, async move {
            running.wait_for(Some("its backup or check".to_owned()));
            let _repository = backups.turn(running.subject.key()).await;
            running.wait_for(Some(format!("one of {RUNNING_MAX} other backups")));
            let _permit = backups.permits.acquire().await;
            backups.delete(&running, at).await
        });
        operation
    }

    /// Ends operations, and waits for their results. A backup or a check may still be due, so its subject gets a pause first.
    pub(crate) async fn cancel(&self, operations: &[Arc<Operation>]) {
        let ((_, state), now) = (self.consensus.copy(), clock::now());
        let scheduled =
            operations.iter().filter(|one| matches!(one.kind, Kind::Backup | Kind::Check) && !follows_instances(one));
        let subjects: BTreeSet<_> = scheduled.map(|one| &one.subject).filter(|_| state.has(Feature::PromptBackups)).collect();
        let pause = |subject: &BackupSubject| BackupChange::Pause {
            subject: subject.clone(),
            until: end_of_pause(&state, subject, now),
        };
        join_all(subjects.into_iter().map(|subject| self.propose(pause(subject)))).await;
        operations.iter().for_each(|one| one.cancellation.cancel());
        join_all(operations.iter().map(|one| one.finished())).await;
    }

    /// Lists an operation, and runs its `work` for as long as this master leads, and it is not cancelled.
    pub(crate) fn spawn(&self, operation: &Arc<Operation>, work: impl Future<Output = Result<(), String>> + Send + 'static) {
        let mut operations = self.lock();
        let surplus = operations.iter().filter(|other| other.is_finished()).count().saturating_sub(FINISHED_MAX);
        operations.extract_if(.., |other| other.is_finished()).take(surplus).for_each(drop);
        operations.push(Arc::clone(operation));
        let (operation, mut leadership) = (Arc::clone(operation), self.consensus.leadership());
        tokio::spawn(async move {
            let result = tokio::select! {
                result = work => result,
                // A restore aborts its imports itself.
                () = operation.cancellation.cancelled(), if operation.kind != Kind::Restore => Err(CANCELLED.to_owned()),
                _ = async { leadership.wait_for(|leadership| !leadership.is_me).await.is_ok() } => Err("the leader has changed".to_owned()),
            };
            let (kind, subject) = (operation.kind.label(), &operation.subject);
            match &result {
                Ok(()) => info!("the {kind} of {subject} has succeeded"),
                Err(why) => warn!("the {kind} of {subject} has failed: {why}"),
            }
            operation.finish(result);
        });
    }

    /// Works whenever this master is the leader.
    pub(crate) async fn run(self: Arc<Self>) {
        while lead_once(&self.consensus, self.lead()).await {}
    }

    /// Never returns.
    async fn lead(self: &Arc<Self>) {
        if let Err(why) = self.adopt_restored_destination().await {
            warn!("backups keep the address and the credentials that they had before the restore: {why}");
        }
        tokio::join!(self.start_what_is_due(), self.probe_destination());
    }

    /// Never returns.
    async fn start_what_is_due(self: &Arc<Self>) {
        let mut pause = INTERVAL;
        loop {
            tokio::time::sleep(pause).await;
            let (backups, started) = (Arc::clone(self), Instant::now());
            // The panic is in the log, and the next state may not cause one.
            for (work, subject) in tokio::task::spawn_blocking(move || backups.due()).await.unwrap_or_default() {
                self.start(work, subject, Vec::new());
            }
            pause = INTERVAL.max(started.elapsed() * PAUSE_FACTOR);
        }
    }

    /// After `drover cluster init --restore`, the address and the credentials that have worked there replace those in the restored state.
    async fn adopt_restored_destination(&self) -> Result<(), String> {
        let file = self.data_dir.join(RESTORED_DESTINATION);
        let Ok(access) = tokio::fs::read(&file).await else { return Ok(()) };
        // The parser's message could quote the credentials.
        let access = serde_json::from_slice(&access).map_err(|_| format!("{} is invalid", file.display()))?;
        let (_, state) = self.consensus.copy();
        let since = state.backups.destination.as_ref().map_or_else(clock::now, |destination| destination.since);
        let (_, change) = self.change_to(Vault { access, ..self.vault(&state)? }, since).await?;
        self.propose(change).await;
        // The operator has opened the backup with this key.
        if let Some(destination) = state.backups.destination.as_ref().filter(|_| state.rotation.has_unsaved_key) {
            let confirm = || crate::node_certificates::command(KeyChange::ConfirmKey { id: destination.key_id.clone() });
            propose_until_decided(&self.consensus, INTERVAL, confirm).await;
        }
        tokio::fs::remove_file(&file).await.map_err(|error| error.to_string())
    }

    /// Proposes a change until it is applied or rejected.
    async fn propose(&self, change: BackupChange) {
        let command = || Command::ChangeBackups { change: Box::new(change.clone()), at: clock::now() };
        propose_until_decided(&self.consensus, INTERVAL, command).await;
    }

    /// Seals a destination. Returns it with the change that sets it.
    pub(crate) async fn change_to(&self, vault: Vault, since: Timestamp) -> Result<(Destination, BackupChange), String> {
        let (_, state) = self.consensus.copy();
        let sealing = self.keys.prepare(&state).await.map_err(|error| error.to_string())?;
        let destination = vault.seal(&sealing, since);
        Ok((destination.clone(), BackupChange::SetDestination { destination, key_before: state.secret_key.clone() }))
    }

    /// What can start now. The masters come first, and then those with the oldest backup.
    fn due(&self) -> Vec<(Work, BackupSubject)> {
        // Before the state, which then has the results of the others.
        let unfinished =
            self.operations().into_iter().filter(|one| !one.is_finished() && !follows_instances(one)).collect_vec();
        let ((_, state), now) = (self.consensus.copy(), clock::now());
        if state.backups.destination.is_none() {
            return Vec::new();
        }
        let busy: BTreeSet<&BackupSubject> =
            unfinished.iter().flat_map(|operation| [&operation.subject, &operation.source]).collect();
        let mut nodes: BTreeSet<_> = busy.iter().filter_map(|subject| Some(&node_taken_by(&state, subject)?.info.id)).collect();
        let masters = self.has_present_keys(&state).then_some(BackupSubject::Masters);
        let due = state.instances_to_back_up().chain(masters).filter(|subject| !busy.contains(subject));
        let due = due.filter_map(|subject| Some((next_work(&state, &subject, now)?, subject)));
        let saved_at = |subject: &BackupSubject| state.backups.record_of(subject).and_then(|record| record.saved_at);
        let due =
            due.sorted_by_cached_key(|(work, subject)| (*work == Work::Check, subject.owner().is_some(), saved_at(subject)));
        let has_node =
            |subject: &BackupSubject| node_of(&state, subject).is_ok_and(|agent| self.agents.is_connected(&agent.info.id));
        let can_start = |(work, subject): &(Work, BackupSubject)| {
            has_node(subject)
                && !(*work == Work::Backup && waits_for_dependency(&state, subject, now, has_node))
                && node_taken_by(&state, subject).is_none_or(|agent| nodes.insert(&agent.info.id))
        };
        // The masters wait for no backups of instances, which can take hours.
        let room = RUNNING_MAX.saturating_sub(unfinished.len());
        let started =
            due.filter(can_start).enumerate().take_while(|(index, (_, subject))| *index < room || subject.owner().is_none());
        started.map(|(_, one)| one).collect_vec()
    }

    /// Whether no rotation is due, and this master's disk has the result of the last.
    fn has_present_keys(&self, state: &ClusterState) -> bool {
        !state.rotation.is_due && self.credentials.authority_number() >= state.rotation.number()
    }

    async fn turn(&self, key: String) -> OwnedMutexGuard<()> {
        let turn = {
            let mut turns = self.turns.lock().expect("nothing panics while it holds this");
            turns.retain(|_, turn| Arc::strong_count(turn) > 1);
            Arc::clone(turns.entry(key).or_default())
        };
        turn.lock_owned().await
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<Operation>>> {
        self.operations.lock().expect("nothing panics while it holds this")
    }
}

/// Whether it is for the masters, and waits for instances that were requested with it. That can take hours, so changes are saved meanwhile.
fn follows_instances(operation: &Operation) -> bool {
    operation.subject == BackupSubject::Masters && operation.is_deferred()
}

/// The nodes that can run restic.
pub(crate) fn able_nodes(state: &ClusterState) -> impl Iterator<Item = &Agent> {
    state.agents.values().filter(|agent| agent.is_up() && agent.info.can(Ability::Backups))
}

/// The node that reads no other volume meanwhile. The backup of the masters only passes through one, so nothing there can delay it.
fn node_taken_by<'a>(state: &'a ClusterState, subject: &BackupSubject) -> Option<&'a Agent> {
    subject.owner().and_then(|_| node_of(state, subject).ok())
}

/// The node that backs up a subject now. The error is a sentence.
pub(crate) fn node_of<'a>(state: &'a ClusterState, subject: &BackupSubject) -> Result<&'a Agent, String> {
    if *subject == BackupSubject::Masters {
        // After a failure, the next node tries.
        let failures =
            state.backups.record_of(subject).into_iter().flat_map(|record| record.failure.iter().chain(&record.check_failure));
        let (failures, nodes) =
            (failures.map(|failure| failure.count as usize).sum::<usize>(), able_nodes(state).collect_vec());
        return failures
            .checked_rem(nodes.len())
            .map(|index| nodes[index])
            .ok_or_else(|| "no node is up that can upload it".to_owned());
    }
    let volumes = state.volumes_to_back_up(subject);
    let first = volumes.first().ok_or("it has no volume that its definition names and a task has used")?;
    if let Some(busy) = volumes.iter().find(|volume| volume.phase.transfer().is_some()) {
        return Err(format!("{busy} {}", busy.phase));
    }
    if let Some(other) = volumes.iter().find(|volume| volume.agent != first.agent) {
        return Err(format!("{first} is on {}, and {other} on {}", first.host, other.host));
    }
    state.agents.get(&first.agent).filter(|agent| agent.is_up()).ok_or_else(|| format!("{} is not up", first.host))
}
