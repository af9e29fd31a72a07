//! The directories of [standbys](crate::model::volumes::standby) among those that an agent lists. They are never newer than their volume, so
//! unlike [found copies](crate::model::volumes::volume_copy) they keep no task waiting.

use crate::model::cluster::feature::Feature;
use crate::model::ids::{AgentId, VolumeId};
use crate::model::volumes::standby::{Round, RoundDirectory, RoundMark, StandbyId, StandbyStep};
use crate::model::volumes::volume::Volume;
use crate::model::volumes::volume_change::VolumeChange;
use crate::model::volumes::volume_copy::{DIRECTORIES_MAX, Directory, NAME_BYTES_MAX};
use crate::model::volumes::volume_transfer::Phase;
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeMap;

impl ClusterState {
    /// What the leader proposes for the rounds that it does not know, before it [records the listing](Self::plan_listing).
    pub fn plan_found_rounds(&self, agent: &AgentId, listed: &[Directory]) -> Vec<VolumeChange> {
        let Some(host) = self.agents.get(agent).filter(|_| self.has(Feature::Standbys)).map(|agent| &agent.info.host) else {
            return Vec::new();
        };
        let directory = |listed: &Directory| {
            let (owner, instance, name) = listed.slot().filter(|_| listed.id.as_str().len() <= NAME_BYTES_MAX)?;
            let known = self.volume_of(&owner, instance, name).filter(|volume| volume.id.stem() == listed.id.stem());
            let source = known.map_or_else(|| VolumeId::new(listed.id.stem()), |volume| volume.id.clone());
            let copy = Volume {
                id: listed.id.clone(),
                owner,
                name: name.to_owned(),
                instance,
                agent: agent.clone(),
                host: host.clone(),
                size: known.and_then(|volume| volume.size),
                created_at: listed.created_at,
                version: None,
                is_new: false,
                phase: Phase::Ready,
            };
            Some(RoundDirectory { copy, source, is_empty: false })
        };
        let change = |(id, mark, listed): (&str, RoundMark, Vec<&Directory>)| {
            let mut directories: Vec<RoundDirectory> = listed.into_iter().map(directory).collect::<Option<_>>()?;
            directories.sort_by(|a, b| a.copy.name.cmp(&b.copy.name));
            let of = directories.iter().map(|it| StandbyId::of(&it.copy)).all_equal_value().ok()??;
            let is_whole = directories.len() == mark.directories as usize;
            let (id, agent, host) = (id.to_owned(), agent.clone(), host.clone());
            let round = Round {
                id,
                agent,
                host,
                at: mark.begun_at,
                directories,
                misfit: None,
                is_found: true,
                precedes_migration: false,
            };
            let step = StandbyStep::Find { round, is_whole };
            self.accepts_step(&of, &step).then_some(VolumeChange::ChangeStandby { of, step })
        };
        rounds_in(listed).filter_map(change).take(self.room_for_copies()).collect_vec()
    }

    /// Whether a round of the standby of a volume has this directory.
    pub(super) fn is_directory_of_round(&self, volume: &Volume, id: &VolumeId) -> bool {
        let standby = StandbyId::of(volume).and_then(|of| self.standby(&of));
        standby.is_some_and(|it| it.rounds().flat_map(|round| &round.directories).any(|directory| directory.copy.id == *id))
    }
}

/// The rounds in a listing, each with its id. If a task has started with one directory of a round, all were promoted.
pub(super) fn rounds_in(listed: &[Directory]) -> impl Iterator<Item = (&str, RoundMark, Vec<&Directory>)> {
    let mut by_round: BTreeMap<&str, Vec<&Directory>> = BTreeMap::new();
    for directory in listed.iter().take(DIRECTORIES_MAX) {
        if let Some(round) = directory.id.transfer() {
            by_round.entry(round).or_default().push(directory);
        }
    }
    by_round.into_iter().filter_map(|(id, directories)| {
        let mark = directories.iter().map(|directory| directory.standby).all_equal_value().ok()??;
        Some((id, mark, directories))
    })
}
