//! Carries out moves, imports and the deletions of directories. The replicated state has the phases
//! ([`drover_core::model::volumes::volume_transfer`]), so a new leader continues where its predecessor has stopped. Every step can be repeated.

use crate::agents::Agents;
use crate::agents::copies::{Copied, MomentLimits, VolumeCopy};
use crate::agents::transfers::{Place, TransferError};
use crate::clock;
use crate::work::proposals::propose_until_decided;
use drover_api::agent::TransferProgress;
use drover_consensus::Consensus;
use drover_core::decide::transfers::{end_import, have_tasks_stopped, may_stop_tasks};
use drover_core::decide::volume_moves::{is_worth_another_pass, prefetches};
use drover_core::model::event::EventKind;
use drover_core::model::frameworks::framework::Launch;
use drover_core::model::ids::{TaskId, VolumeId};
use drover_core::model::tasks::resources::Allocation;
use drover_core::model::tasks::task::{TaskSpec, TaskState};
use drover_core::model::volumes::volume::Volume;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::model::volumes::volume_transfer::{Phase, Transfer};
use drover_core::node::unit::VolumeRecord;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tracing::{info, warn};

/// Number of moves that copy while their tasks run. They all pass through the leader. Those whose tasks are stopped never wait.
const COPIES_MAX: usize = 4;

/// Number of orders to delete a directory that are in progress at a time.
const DELETIONS_MAX: usize = 16;

/// A move or a restore is aborted when its connections have been interrupted this often.
const INTERRUPTIONS_MAX: u32 = 60;

/// Pause before a step is repeated.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The longest pause between two orders to delete the same directory.
const DELETION_PAUSE_MAX: Duration = Duration::from_secs(30);

/// The transfers of this master.
pub(crate) struct VolumeTransfers {
    consensus: Consensus,
    agents: Arc<Agents>,
    /// By the id of the new directory.
    progress: Mutex<HashMap<VolumeId, watch::Receiver<TransferProgress>>>,
    copies: Semaphore,
    deletions: Semaphore,
}

/// Why the volumes of an import are unchanged.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ImportError {
    #[error(transparent)]
    Transfer(TransferError),
    /// Something else has aborted it, for this reason.
    #[error("{0}")]
    Aborted(String),
}

/// Counts the interruptions of a transfer.
#[derive(Default)]
pub(crate) struct Interruptions(u32);

impl Interruptions {
    /// Waits until a step that has failed is to be repeated. Returns the error if it is not.
    pub(crate) async fn pause(&mut self, volume: &Volume, error: TransferError) -> Result<(), TransferError> {
        if !matches!(error, TransferError::Interrupted(_) | TransferError::Stalled(_)) || self.0 >= INTERRUPTIONS_MAX {
            return Err(error);
        }
        info!(%volume, "the transfer of {volume} is interrupted, and continues: {error}");
        self.0 += 1;
        tokio::time::sleep(RETRY_PAUSE).await;
        Ok(())
    }
}

/// Repeats [`Agents::copy_at_one_moment`] after interruptions. `is_resumed`: the caller knows of an earlier attempt.
///
/// After an earlier attempt, the result has no moment: the data may be from that attempt, and must not count as newer than it is.
pub(crate) async fn copy_moment(
    agents: &Arc<Agents>,
    first: &Volume,
    (copies, limits): (&[VolumeCopy], MomentLimits),
    progress: &watch::Sender<TransferProgress>,
    mut is_resumed: bool,
) -> Result<Copied, TransferError> {
    let mut interruptions = Interruptions::default();
    loop {
        match agents.copy_at_one_moment(copies, limits, progress).await {
            Ok(copied) => return Ok(Copied { moment: copied.moment.filter(|_| !is_resumed), ..copied }),
            Err(error) => interruptions.pause(first, error).await?,
        }
        is_resumed = true;
    }
}

impl VolumeTransfers {
    pub(crate) fn new(consensus: Consensus, agents: Arc<Agents>) -> Self {
        let (copies, deletions) = (Semaphore::new(COPIES_MAX), Semaphore::new(DELETIONS_MAX));
        Self { consensus, agents, progress: Mutex::default(), copies, deletions }
    }

    /// Registers that this master writes a new directory, until the result is dropped.
    pub(crate) fn track(&self, directory: VolumeId) -> watch::Sender<TransferProgress> {
        let (sender, receiver) = watch::channel(TransferProgress::default());
        let mut progress = self.lock();
        progress.retain(|_, receiver| receiver.has_changed().is_ok());
        progress.insert(directory, receiver);
        sender
    }

    /// The progress of a new directory. `None` unless this master writes it.
    pub(crate) fn progress_of(&self, directory: &VolumeId) -> Option<TransferProgress> {
        self.lock().get(directory).filter(|receiver| receiver.has_changed().is_ok()).map(|receiver| *receiver.borrow())
    }

    /// Waits until `find` returns something.
    pub(crate) async fn wait_for<T>(&self, mut find: impl FnMut(&ClusterState) -> Option<T>) -> T {
        let mut applied = self.consensus.applied();
        loop {
            applied.borrow_and_update();
            if let Some(found) = self.consensus.read(&mut find) {
                return found;
            }
            if applied.changed().await.is_err() {
                // The master is stopping.
                return std::future::pending().await;
            }
        }
    }

    /// Proposes a step until it is applied. Returns `false` if it is rejected, because the state is no longer the one that it belongs to.
    pub(crate) async fn propose(&self, change: VolumeChange) -> bool {
        let command = || Command::ChangeVolumes { change: Box::new(change.clone()), at: clock::now() };
        propose_until_decided(&self.consensus, RETRY_PAUSE, command).await
    }

    /// Proposes the step that follows a piece of work.
    pub(crate) async fn conclude(&self, change: VolumeChange) {
        if !self.propose(change).await {
            // If the work is still wanted, it starts again after this.
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Copies the volumes of a move, and switches or aborts it.
    pub(crate) async fn move_volumes(&self, transfer: String) {
        let change = match self.copy(&transfer).await {
            Ok(()) => VolumeChange::Switch { transfer },
            Err(why) => VolumeChange::Abort { transfer, why },
        };
        self.conclude(change).await;
    }

    /// Has the agent delete a discarded directory.
    pub(crate) async fn delete_directory(&self, directory: VolumeId) {
        self.delete(&directory).await;
        self.conclude(VolumeChange::ConfirmDeletion { volume: directory }).await;
    }

    /// Ends an import that has started: switches its volumes when `receive` has written their new directories, and otherwise aborts it.
    /// `volume` is one of them. With `discards`, they leave no copies.
    pub(crate) async fn import(
        &self,
        volume: &VolumeId,
        transfer: &Transfer,
        discards: bool,
        receive: impl Future<Output = Result<(), TransferError>>,
    ) -> Result<(), ImportError> {
        let id = &transfer.id;
        let switch = async {
            receive.await?;
            loop {
                let is_possible =
                    |state: &ClusterState| state.check_volume_change(&VolumeChange::Switch { transfer: id.clone() }).ok();
                self.wait_for(is_possible).await;
                let end = || end_import(&self.consensus.copy().1, id, discards, clock::now());
                if propose_until_decided(&self.consensus, RETRY_PAUSE, end).await {
                    return Ok(());
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        };
        tokio::select! {
            // After an abort, the deletion of the new directories lets `receive` fail too.
            biased;
            () = self.wait_for(|state| state.volumes_in_transfer(id).next().is_none().then_some(())) => {}
            switched = switch => if let Err(error) = switched {
                self.propose(VolumeChange::Abort { transfer: id.clone(), why: TransferError::to_string(&error) }).await;
                return Err(ImportError::Transfer(error));
            },
        }
        self.consensus.read(|state| match state.volumes.get(volume).map(|old| &old.phase) {
            _ if state.volumes.contains_key(&transfer.copy_of(volume)) => Ok(()),
            Some(Phase::Aborted(why)) => Err(ImportError::Aborted(why.clone())),
            _ => Err(ImportError::Aborted("it was aborted".to_owned())),
        })
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<VolumeId, watch::Receiver<TransferProgress>>> {
        self.progress.lock().expect("nothing panics while it holds this")
    }

    /// Makes complete copies of the volumes of a move. The error is the reason to abort it.
    async fn copy(&self, id: &str) -> Result<(), String> {
        let volumes: Vec<Volume> = self.consensus.copy().1.volumes_in_transfer(id).cloned().collect_vec();
        let Some((first, transfer)) = volumes.first().and_then(|first| Some((first, first.phase.transfer()?))) else {
            return Err("it has no volumes".to_owned());
        };
        let progress = volumes.iter().map(|volume| self.track(transfer.copy_of(&volume.id))).collect_vec();
        let mut pass = Pass { volumes: &volumes, transfer, progress: &progress, interruptions: Interruptions::default() };
        if first.phase.allows_tasks() {
            let mut fetched = BTreeSet::new();
            self.prefetch(&volumes, transfer, &mut fetched).await?;
            let _permit = self.copies.acquire().await.expect("it is never closed");
            let mut sent = Vec::new();
            while is_worth_another_pass(&sent) {
                sent.push(self.pass(&mut pass, false).await?);
            }
            // An app may have been deployed meanwhile.
            self.prefetch(&volumes, transfer, &mut fetched).await?;
            self.wait_for(|state| may_stop_tasks(state, id).then_some(())).await;
            // It is also rejected if an earlier attempt was applied.
            self.propose(VolumeChange::StopTasks { transfer: id.to_owned() }).await;
        }
        self.wait_for(|state| have_tasks_stopped(state, id).then_some(())).await;
        self.pass(&mut pass, true).await.map(|_| ())
    }

    /// Lets the target of a transfer fetch what its instances need, except what is among the `fetched`.
    pub(crate) async fn prefetch(
        &self,
        volumes: &[Volume],
        transfer: &Transfer,
        fetched: &mut BTreeSet<String>,
    ) -> Result<(), String> {
        loop {
            let next = |state: &ClusterState| {
                let mut all = prefetches(state, volumes, &transfer.to).into_iter();
                let next = all.find(|(_, spec)| !fetched.contains(&key_of(spec)));
                // That of a former leader or of a rollout.
                let is_busy = next.as_ref().is_some_and(|(app, _)| state.prefetch_on(&transfer.to, app).is_some());
                (!is_busy).then(|| next.map(|(app, spec)| (TaskId::of_app(&app.id, &clock::new_id()), Arc::new(spec))))
            };
            let Some((task, spec)) = self.wait_for(next).await else { return Ok(()) };
            let launch = Launch { task, agent: transfer.to.clone(), allocation: Allocation::default(), spec };
            let mut events = self.consensus.events().subscribe();
            let command = || Command::LaunchTask { launch: Box::new(launch.clone()), at: clock::now() };
            let is_launched = propose_until_decided(&self.consensus, RETRY_PAUSE, command).await;
            if !is_launched
                && self.consensus.read(|state| state.tasks_of_agent(&transfer.to).any(|it| it.spec.prefetched().is_some()))
            {
                // Another move was faster.
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            }
            fetched.insert(key_of(&launch.spec));
            while is_launched && let Ok(entry) = events.next().await {
                let terminated = entry.events.iter().find_map(|event| match &event.kind {
                    EventKind::TaskChanged(task) if task.id == launch.task && task.state.is_terminal() => Some(task),
                    _ => None,
                });
                match terminated {
                    Some(task) if task.state == TaskState::Finished || task.kill.is_some() => break,
                    Some(task) => return Err(format!("{} could not start there: {}", task.spec.workload.name(), task.message)),
                    None => {}
                }
            }
        }
    }

    /// Copies what has changed in all volumes of a move. Returns the number of bytes that were sent.
    async fn pass(&self, pass: &mut Pass<'_>, is_last: bool) -> Result<u64, String> {
        let mut sent = 0;
        for (volume, progress) in pass.volumes.iter().zip(pass.progress) {
            // No task has started with it, so it may have no directory. That cannot change after the tasks were stopped.
            if self.consensus.read(|state| state.volumes.get(&volume.id).is_some_and(|volume| volume.is_new)) {
                continue;
            }
            let (from, to) = (place_of(volume), place_of_copy(volume, pass.transfer));
            sent += loop {
                match self.agents.copy_volume(&from, &to, is_last, progress).await {
                    Ok(copied) => break copied.bytes_sent,
                    Err(error) => pass.interruptions.pause(volume, error).await.map_err(|error| error.to_string())?,
                }
            };
        }
        Ok(sent)
    }

    /// Orders the agent to delete a discarded directory, until it has.
    async fn delete(&self, directory: &VolumeId) {
        let mut pause = RETRY_PAUSE;
        while let Some(volume) = self.consensus.read(|state| state.discarded.share(directory)) {
            let permit = self.deletions.acquire().await.expect("it is never closed");
            let Err(why) = self.agents.delete_volume(&volume.agent, directory).await else { return };
            drop(permit);
            if pause == DELETION_PAUSE_MAX {
                warn!(%directory, "a directory of {volume} on {} is not deleted yet: {why}", volume.host);
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 3 / 2).min(DELETION_PAUSE_MAX);
        }
    }
}

/// What the passes of a move share.
struct Pass<'a> {
    volumes: &'a [Volume],
    transfer: &'a Transfer,
    /// For each of the volumes.
    progress: &'a [watch::Sender<TransferProgress>],
    interruptions: Interruptions,
}

/// What tells the prefetches of a move apart.
fn key_of(prefetch: &TaskSpec) -> String {
    format!("{:?} {:?}", prefetch.workload, prefetch.prefetched())
}

/// Where a volume is.
pub(crate) fn place_of(volume: &Volume) -> Place {
    Place { agent: volume.agent.clone(), host: volume.host.clone(), volume: volume.id.clone(), record: None }
}

/// Where a transfer writes it.
pub(crate) fn place_of_copy(volume: &Volume, transfer: &Transfer) -> Place {
    let (id, owner) = (transfer.copy_of(&volume.id), transfer.owner_of_copy(&volume.owner));
    let record = VolumeRecord {
        id: id.clone(),
        volume: owner.reference(&volume.name, volume.instance),
        group: owner.group().to_string(),
        size_bytes: volume.size,
        files: Vec::new(),
        standby: None,
        is_kept: transfer.keeping.is_some(),
    };
    Place { agent: transfer.to.clone(), host: transfer.host.clone(), volume: id, record: Some(Box::new(record)) }
}
