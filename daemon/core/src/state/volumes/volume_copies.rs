//! What the directories that agents list mean for the [copies](crate::model::volumes::volume_copy) of volumes, and which copy needs no operator.

use super::standby_listings::rounds_in;
use crate::model::apps::rehearsal_path::id_of;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AgentId, JobName, VolumeId};
use crate::model::volumes::kept_data::KeepChange;
use crate::model::volumes::volume::{VOLUMES_MAX, Volume, VolumeOwner};
use crate::model::volumes::volume_change::VolumeChange;
use crate::model::volumes::volume_copy::{DIRECTORIES_MAX, Directory, NAME_BYTES_MAX};
use crate::model::volumes::volume_transfer::Phase;
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeSet;

/// The job under which a directory without a record is shown.
pub(in crate::state) const UNKNOWN_OWNER: &str = "lost-and-found";

impl ClusterState {
    /// What the leader proposes for the directories of an agent; `None` if they are no news. Agents of earlier releases list none,
    /// and stay awaited if they can have some.
    pub fn plan_listing(&self, agent: &AgentId, directories: Option<&[Directory]>) -> Option<VolumeChange> {
        let info = &self.agents.get(agent).filter(|_| self.has(Feature::VolumeCopies))?.info;
        if directories.is_none() && info.can(Ability::Volumes) {
            return self.has_not_connected(agent).then(|| VolumeChange::RecordNoListing { agent: agent.clone() });
        }
        let host = &info.host;
        let is_awaited = self.copies.unlisted.contains_key(agent);
        let listed = || directories.into_iter().flatten().take(DIRECTORIES_MAX);
        let copy_in = |directory: &Directory| {
            let Directory { id, created_at, .. } = directory;
            if let Some(known) = self.copies.get(id) {
                // The machine of a removed agent has joined again.
                let is_news = !self.agents.contains_key(&known.agent) || (is_awaited && known.agent == *agent);
                return is_news.then(|| Volume { agent: agent.clone(), host: host.clone(), ..known.clone() });
            }
            let of_volume =
                self.volume_with_stem(id).map(|volume| (volume.owner.clone(), volume.instance, volume.name.as_str()));
            let unknown = || Some((VolumeOwner::Job { name: JobName::parse(UNKNOWN_OWNER).ok()?, group: None }, 0, id.stem()));
            let (owner, instance, name) = of_volume.or_else(|| directory.slot()).or_else(unknown)?;
            let (id, name, agent, host, created_at) = (id.clone(), name.to_owned(), agent.clone(), host.clone(), *created_at);
            Some(Volume {
                id,
                owner,
                name,
                instance,
                agent,
                host,
                size: None,
                version: None,
                created_at,
                is_new: false,
                phase: Phase::Ready,
            })
        };
        let rounds: BTreeSet<&str> = rounds_in(directories.unwrap_or_default()).map(|(id, ..)| id).collect();
        let is_standby = |id: &VolumeId| self.copies.get(id).is_none() && id.transfer().is_some_and(|it| rounds.contains(it));
        let unused = listed().filter(|one| one.id.as_str().len() <= NAME_BYTES_MAX && !self.is_directory_used(&one.id));
        let unused = unused.filter(|one| !is_standby(&one.id) && !self.is_unused_kept(agent, one));
        let copies = unused.filter_map(copy_in).take(self.room_for_copies()).collect_vec();
        // A disk was mounted late.
        let is_due = is_awaited || listed().any(|one| self.is_missing_on(agent, &one.id));
        let mut missing = Vec::new();
        if (is_due || !copies.is_empty())
            && self.first_generation > 0
            && directories.is_some_and(|all| all.len() < DIRECTORIES_MAX)
        {
            let there: BTreeSet<&VolumeId> = listed().map(|directory| &directory.id).collect();
            let expected = self.volumes.values().chain(self.copies.all()).filter(|one| one.agent == *agent && !one.is_new);
            missing.extend(expected.map(|one| &one.id).filter(|id| !there.contains(id)).cloned());
        }
        (is_due || !copies.is_empty()).then(|| VolumeChange::RecordListing { agent: agent.clone(), copies, missing })
    }

    /// What the leader proposes for the [kept copies](crate::model::volumes::kept_data) that it does not know, before it
    /// [records the listing](Self::plan_listing).
    pub fn plan_found_kept(&self, agent: &AgentId, listed: &[Directory]) -> Vec<VolumeChange> {
        let is_unknown = |one: &&Directory| {
            one.id.as_str().len() <= NAME_BYTES_MAX && !self.is_directory_used(&one.id) && self.copies.get(&one.id).is_none()
        };
        let find =
            |one: &Directory| KeepChange::FindCopy { agent: agent.clone(), volume: one.id.clone(), created_at: one.created_at };
        let kept = listed.iter().take(DIRECTORIES_MAX).filter(|one| self.is_unused_kept(agent, one)).filter(is_unknown);
        kept.map(find).map(VolumeChange::Keep).take(self.room_for_copies()).collect_vec()
    }

    /// Whether it is a kept copy of a known volume, and no task has started with it. Then it has no newer data, so no task waits for it.
    fn is_unused_kept(&self, agent: &AgentId, directory: &Directory) -> bool {
        directory.is_kept
            && self.has(Feature::KeptData)
            && self.volume_with_stem(&directory.id).is_some()
            && self.copies.get(&directory.id).is_none_or(|known| known.agent == *agent)
    }

    pub(in crate::state) fn record_listing(&mut self, agent: &AgentId, copies: &[Volume], missing: &[VolumeId]) {
        let before = self.copies.missing.keys().filter(|id| self.is_missing_on(agent, id)).cloned().collect_vec();
        before.iter().for_each(|id| _ = self.copies.missing.remove(id));
        for id in missing {
            if self.copies.take(id).is_none() && self.volumes.contains_key(id) {
                self.copies.missing.insert(id.clone(), ());
            }
        }
        for copy in copies {
            if self.is_directory_used(&copy.id) {
                continue;
            }
            if self.is_left_by_rehearsal(copy) {
                self.copies.take(&copy.id);
                self.discard(copy.clone());
                continue;
            }
            let is_awaited = self.copies.unlisted.contains_key(agent);
            // Unless the masters were ever recovered, the volume that they know is the newer one. A disk can be mounted after its listing.
            let is_replaced = self.first_generation == 0 && self.volume_of(&copy.owner, copy.instance, &copy.name).is_some();
            let is_superseded = is_replaced || self.copies.superseded.contains_key(&copy.id);
            if is_superseded {
                self.copies.superseded.insert(copy.id.clone(), copy.clone());
            }
            if is_awaited || !is_superseded {
                self.copies.found.insert(copy.id.clone(), copy.clone());
            }
        }
    }

    /// The found copies that are the only directory of their name, and that no operator has replaced.
    pub(in crate::state) fn sole_copies(&self) -> Vec<VolumeId> {
        let all = self.copies.all().sorted_by(|a, b| a.slot().cmp(&b.slot()));
        let sole = all.dedup_by_with_count(|a, b| a.slot() == b.slot()).filter(|(count, copy)| {
            *count == 1 && !self.copies.superseded.contains_key(&copy.id) && self.would_replace_nothing(copy)
        });
        sole.map(|(_, copy)| copy.id.clone()).collect_vec()
    }

    /// The found copies of an agent without which their instances would wait for nothing, the newest last.
    pub(in crate::state) fn last_copies_on(&self, agent: &AgentId) -> Vec<VolumeId> {
        let (here, elsewhere): (Vec<&Volume>, Vec<&Volume>) = self.copies.found.values().partition(|copy| copy.agent == *agent);
        let elsewhere: BTreeSet<_> = elsewhere.into_iter().map(Volume::slot).collect();
        let last = here.into_iter().filter(|copy| !elsewhere.contains(&copy.slot()) && self.would_replace_nothing(copy));
        last.sorted_by_key(|copy| self.copies.age_rank(copy)).map(|copy| copy.id.clone()).collect_vec()
    }

    fn is_missing_on(&self, agent: &AgentId, id: &VolumeId) -> bool {
        self.copies.missing.contains_key(id) && self.volumes.get(id).is_some_and(|volume| volume.agent == *agent)
    }

    fn would_replace_nothing(&self, copy: &Volume) -> bool {
        let is_missing = |volume: &Volume| self.copies.missing.contains_key(&volume.id) && volume.phase.transfer().is_none();
        copy.owner.as_str() != UNKNOWN_OWNER && self.volume_of(&copy.owner, copy.instance, &copy.name).is_none_or(is_missing)
    }

    /// Keeps the directory of a volume that is replaced. If one that was missing appears again, its agent lists it.
    pub(in crate::state) fn supersede(&mut self, old: Volume) {
        if self.copies.missing.remove(&old.id).is_none() {
            self.copies.superseded.insert(old.id.clone(), Volume { is_new: false, phase: Phase::Ready, ..old });
        }
    }

    /// No task waits for these found copies any more.
    pub(in crate::state) fn supersede_found(&mut self, is_meant: impl Fn(&Volume) -> bool) {
        for copy in self.copies.found.values().filter(|copy| is_meant(copy)).cloned().collect_vec() {
            self.copies.found.remove(&copy.id);
            self.supersede(copy);
        }
    }

    pub(in crate::state) fn room_for_copies(&self) -> usize {
        VOLUMES_MAX.saturating_sub(self.copies.found.len() + self.copies.superseded.len())
    }

    /// Whether a volume has a directory, a transfer or a round writes it, or it is being deleted.
    fn is_directory_used(&self, id: &VolumeId) -> bool {
        let writes = |volume: &Volume| {
            volume.phase.transfer().is_some_and(|transfer| transfer.copy_of(&volume.id) == *id)
                || self.is_directory_of_round(volume, id)
        };
        let for_rehearsals = || self.rehearsals.keys().flat_map(|group| self.volumes_in_transfer(id_of(group)));
        self.volumes.contains_key(id)
            || self.discarded.contains_key(id)
            || self.volume_with_stem(id).into_iter().chain(for_rehearsals()).any(writes)
    }

    /// The volume that has had this directory, or that a transfer has copied to it.
    pub(super) fn volume_with_stem(&self, id: &VolumeId) -> Option<&Volume> {
        let (_, volume) = self.volumes.range::<VolumeId>(VolumeId::new(id.stem())..).next()?;
        (volume.id.stem() == id.stem()).then_some(volume)
    }
}
