//! Carries out the rounds of [standbys](drover_core::model::volumes::standby), and lets their nodes fetch what the instances need.
//! [`drover_core::leader::standbys`] has the decisions. The state has the round in progress, so a new leader continues it.

use super::volume_transfers::{VolumeTransfers, copy_moment, place_of};
use crate::agents::Agents;
use crate::agents::copies::{MomentLimits, VolumeCopy};
use crate::agents::transfers::Place;
use crate::clock;
use drover_api::agent::{NodeQuery, NodeReply, VolumeFilesQuery};
use drover_consensus::{Consensus, computing};
use drover_core::leader::disks::Disks;
use drover_core::leader::standbys::{self, Fetch, Measured};
use drover_core::model::ids::{AgentId, VolumeId};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::backup::BackupSubject;
use drover_core::model::volumes::standby::{Round, RoundDirectory, StandbyId, StandbyStep};
use drover_core::model::volumes::volume::Volume;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::model::volumes::volume_transfer::Transfer;
use drover_core::node::unit::VolumeRecord;
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::watch;
use tracing::{debug, warn};

/// For how long after the next round is due the source keeps the snapshot with which that round finds the changed blocks.
const SNAPSHOT_GRACE: Millis = Millis::from_secs(600);

/// Nodes remove images and store paths that no task uses, so the node of a standby fetches them again after this time.
const FETCH_INTERVAL: Duration = Duration::from_secs(3600);

/// The pause after a fetch has failed.
const FETCH_RETRY_PAUSE: Duration = Duration::from_secs(300);

/// The work of this master for standbys.
pub(crate) struct Standbys {
    consensus: Consensus,
    agents: Arc<Agents>,
    transfers: Arc<VolumeTransfers>,
    /// Why the last fetch for an instance has failed, and on which agent.
    failed_fetches: Mutex<BTreeMap<StandbyId, (AgentId, String)>>,
}

impl Standbys {
    pub(crate) fn new(consensus: Consensus, agents: Arc<Agents>, transfers: Arc<VolumeTransfers>) -> Self {
        Self { consensus, agents, transfers, failed_fetches: Mutex::default() }
    }

    /// Begins a round unless one is in progress, and records its result.
    pub(crate) async fn run_round(&self, of: StandbyId, disks: Arc<Disks>) {
        let begun = |state: &ClusterState| state.standby(&of)?.begun.clone();
        let change = |step| VolumeChange::ChangeStandby { of: of.clone(), step };
        let is_resumed = self.consensus.read(begun).is_some();
        if !is_resumed {
            let used = |volume: &Volume| self.agents.volume_usage(&volume.agent, &volume.id).map_or(0, |it| it.used_bytes);
            let step = computing(usize::MAX, || {
                let measured = Measured { disks: &disks, used: &used };
                standbys::begin(&self.consensus.copy().1, &of, &measured, &clock::new_id(), clock::now())
            });
            self.transfers.conclude(change(step)).await;
        }
        let Some(round) = self.consensus.read(begun) else { return };
        let is_over = |state: &ClusterState| {
            state.standby(&of).and_then(|standby| standby.begun.as_ref()).is_none_or(|now| now.id != round.id).then_some(())
        };
        let step = tokio::select! {
            biased;
            () = self.transfers.wait_for(is_over) => return,
            copied = self.copy(&of, &round, is_resumed) => match copied {
                Ok((moment, empty)) => self.consensus.read(|state| standbys::conclude(state, &of, &round.id, moment, empty)),
                Err(why) => StandbyStep::Fail { round: Some(round.id.clone()), why },
            },
        };
        self.transfers.conclude(change(step)).await;
    }

    /// Never returns.
    pub(crate) async fn keep_fetched(&self, Fetch { of, agent, .. }: Fetch) {
        loop {
            let read = |state: &ClusterState| {
                let transfer = Transfer::new("", &state.agents.get(&agent)?.info, clock::now());
                Some((state.volumes_of_round(&of).into_iter().cloned().collect_vec(), transfer))
            };
            let (volumes, transfer) = self.transfers.wait_for(read).await;
            let pause = match self.transfers.prefetch(&volumes, &transfer, &mut BTreeSet::new()).await {
                Ok(()) => {
                    self.lock().remove(&of);
                    FETCH_INTERVAL
                }
                Err(why) => {
                    warn!(%of, "{} has the standby of {of}, and {why}", transfer.host);
                    self.lock().insert(of.clone(), (agent.clone(), why));
                    FETCH_RETRY_PAUSE
                }
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// Why an agent could not fetch what an instance needs.
    pub(crate) fn failed_fetch(&self, of: &StandbyId, agent: &AgentId) -> Option<String> {
        self.lock().get(of).filter(|(on, _)| on == agent).map(|(_, why)| why.clone())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<StandbyId, (AgentId, String)>> {
        self.failed_fetches.lock().expect("nothing panics while it holds this")
    }

    /// Writes the directories of a round. Returns the moment of their data, and those that are empty.
    async fn copy(&self, of: &StandbyId, round: &Round, is_resumed: bool) -> Result<(Timestamp, Vec<VolumeId>), String> {
        let order = self.consensus.read(|state| order(state, of, round));
        let ((copies, limits), first) = order.zip(round.directories.first()).ok_or("its volumes have changed")?;
        let progress = watch::Sender::default();
        let copied = copy_moment(&self.agents, &first.copy, (copies.as_slice(), limits), &progress, is_resumed).await?;
        debug!(%of, bytes = copied.bytes_sent, "round {} of the standby of {of} is written", round.id);
        let mut empty = Vec::new();
        for RoundDirectory { copy, .. } in &round.directories {
            let query = NodeQuery::VolumeFiles { volume: copy.id.clone(), query: VolumeFilesQuery::IsEmpty };
            match self.agents.query_in_turn(&round.agent, query).await.map_err(|why| format!("node {} {why}", round.host))? {
                NodeReply::IsEmpty { is_empty } => empty.extend(is_empty.then(|| copy.id.clone())),
                _ => return Err(format!("node {} sent an invalid reply", round.host)),
            }
        }
        Ok((copied.moment.unwrap_or(round.at), empty))
    }
}

/// What the nodes are to copy in a round.
fn order(state: &ClusterState, of: &StandbyId, round: &Round) -> Option<(Vec<VolumeCopy>, MomentLimits)> {
    let before = state.standby(of)?.whole.as_ref().filter(|whole| whole.agent == round.agent);
    let copy = |RoundDirectory { copy, source, .. }: &RoundDirectory| {
        let record = VolumeRecord {
            id: copy.id.clone(),
            volume: copy.to_string(),
            group: copy.owner.group().to_string(),
            size_bytes: copy.size,
            files: Vec::new(),
            standby: Some(round.mark()),
            is_kept: false,
        };
        Some(VolumeCopy {
            from: place_of(state.volumes.get(source)?),
            to: Place { record: Some(Box::new(record)), ..place_of(copy) },
            base: before.and_then(|whole| whole.directory_of(&copy.name)).map(|base| base.copy.id.clone()),
        })
    };
    let backup = state.backup_policy(&BackupSubject::Instance { owner: of.owner(), instance: of.instance });
    let every = state.standby_policy(of).map_or(0, |policy| policy.every.0);
    let limits = MomentLimits { max_freeze: backup.freeze_limit(), keep_snapshot: Millis(every + SNAPSHOT_GRACE.0) };
    Some((round.directories.iter().map(copy).collect::<Option<_>>()?, limits))
}
