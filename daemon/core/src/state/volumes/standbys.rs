//! The records of [standbys](crate::model::volumes::standby): the steps of their rounds, their promotion, and what becomes of them when their
//! volumes or their nodes change.
//!
//! A whole round is only discarded for a newer one, while its source is within reach, or when an operator deletes its volume.

use crate::model::event::{Event, EventKind};
use crate::model::ids::{AgentId, AppId, VolumeId};
use crate::model::time::Timestamp;
use crate::model::volumes::standby::{
    Fence, MISSED_ROUNDS_MAX, Promotion, Round, RoundDirectory, RoundFailure, Standby, StandbyId, StandbyPolicy, StandbyStep,
};
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::model::volumes::volume_change::{VolumeConflict, VolumeEvent};
use crate::state::{ClusterState, EventSink};
use itertools::Itertools;
use std::sync::Arc;

impl ClusterState {
    /// The standby of an instance. It has a record from its first attempt at a round.
    pub fn standby(&self, of: &StandbyId) -> Option<&Standby> {
        self.standbys.get(&of.to_string())
    }

    /// The whole round that has a directory for a volume.
    pub fn whole_round_of(&self, volume: &Volume) -> Option<&Round> {
        let whole = self.standby(&StandbyId::of(volume)?)?.whole.as_ref();
        whole.filter(|round| round.directories.iter().any(|directory| directory.source == volume.id))
    }

    /// The `standby` of its app, if this instance is to have one. An app that is stopped keeps the standbys that it had.
    pub fn standby_policy(&self, of: &StandbyId) -> Option<StandbyPolicy> {
        let app = &self.apps.get(&of.app)?.app;
        app.standby.filter(|_| of.instance < app.instances.max(1) || (app.instances == 0 && self.standby(of).is_some()))
    }

    /// Whether a standby has missed too many rounds.
    pub fn is_standby_late(&self, standby: &Standby, now: Timestamp) -> bool {
        self.standby_policy(&standby.id).is_some_and(|policy| standby.missed_rounds(policy, now) >= MISSED_ROUNDS_MAX)
    }

    /// The instances that are to have a standby, and have volumes. Takes time for each app.
    pub fn instances_with_standby(&self) -> impl Iterator<Item = (StandbyId, StandbyPolicy)> {
        let apps = self.apps.values().filter(|record| record.app.standby.is_some());
        let volumes = apps.flat_map(|record| self.volumes_of(&VolumeOwner::App(record.app.id.clone())));
        let instances = volumes.filter(|volume| !volume.is_new).filter_map(StandbyId::of).dedup();
        instances.filter_map(|of| self.standby_policy(&of).map(|policy| (of, policy)))
    }

    /// The volumes that a promotion replaces: those of an instance, also those that its definition no longer names. One of the latter that a
    /// restore has left on another node does not count, because it would prevent each round and each failover.
    pub fn volumes_with_standby<'a>(&'a self, of: &StandbyId) -> impl Iterator<Item = &'a Volume> + use<'a> {
        let requests = self.requests_of(&of.owner());
        let all = self.volumes_of_instance(&of.owner(), of.instance).collect_vec();
        let named = all.iter().filter(|volume| requests.iter().any(|request| request.names(volume)));
        let homes = named.map(|volume| &volume.agent).collect_vec();
        all.into_iter().filter(move |volume| homes.is_empty() || homes.contains(&&volume.agent))
    }

    /// The volumes that a round copies: [those](Self::volumes_with_standby) that a task may have written.
    pub fn volumes_of_round(&self, of: &StandbyId) -> Vec<&Volume> {
        self.volumes_with_standby(of).filter(|volume| !volume.is_new).collect_vec()
    }

    /// The directories of all whole rounds. A round in progress shares most blocks with these.
    pub fn standby_directories(&self) -> impl Iterator<Item = &Volume> {
        let rounds = self.standbys.values().filter_map(|standby| standby.whole.as_ref());
        rounds.flat_map(|round| &round.directories).map(|directory| &directory.copy)
    }

    /// Whether a round may copy the volumes of an instance now. After a recovery they may not be its newest data.
    pub fn may_copy_for_standby(&self, of: &StandbyId) -> bool {
        let volumes = self.volumes_of_round(of);
        let is_ready = |volume: &&Volume| self.is_available(volume) && volume.phase.allows_launches();
        !volumes.is_empty()
            && volumes.iter().all(is_ready)
            && volumes.iter().map(|volume| &volume.agent).all_equal()
            && !self.awaits_nodes()
            && self.found_copy_of(of).is_none()
    }

    /// Whether a standby is to be ended. One that may be the only data within reach stays, whatever the definition says.
    pub fn is_standby_over(&self, standby: &Standby) -> bool {
        let mut directories = standby.whole.iter().flat_map(|round| &round.directories);
        match self.volumes_of_instance(&standby.id.owner(), standby.id.instance).next() {
            None => self.copies.unlisted.is_empty() && self.found_copy_of(&standby.id).is_none(),
            Some(_) => self.standby_policy(&standby.id).is_none() && directories.all(|it| self.is_within_reach(&it.source)),
        }
    }

    /// Whether the sources of a round are exactly the [volumes](Self::volumes_of_round) of its instance.
    pub(crate) fn has_all_volumes(&self, of: &StandbyId, round: &Round) -> bool {
        self.volumes_of_round(of).into_iter().map(|volume| &volume.id).eq(round.directories.iter().map(|it| &it.source))
    }

    pub(super) fn accepts_step(&self, of: &StandbyId, step: &StandbyStep) -> bool {
        let standby = self.standby(of);
        let begun = standby.and_then(|standby| standby.begun.as_ref());
        let has_all_volumes = |round: &Round| self.has_all_volumes(of, round);
        let is_unknown = |round: &Round| {
            !round.directories.iter().any(|it| self.is_id_taken(&it.copy.id))
                && standby.is_none_or(|standby| standby.rounds().all(|known| known.id != round.id))
        };
        match step {
            StandbyStep::Begin(round) => {
                begun.is_none()
                    && self.standby_policy(of).is_some()
                    && self.may_copy_for_standby(of)
                    && self.is_agent_up(&round.agent)
                    && has_all_volumes(round)
                    && is_unknown(round)
            }
            StandbyStep::Complete { round, empty, .. } => {
                begun.is_some_and(|begun| begun.id == *round && has_all_volumes(begun) && self.is_agent_up(&begun.agent))
                    && standby.is_some_and(|standby| standby.emptied_volume(empty).is_none())
            }
            StandbyStep::Fail { round: None, .. } => begun.is_none() && self.standby_policy(of).is_some(),
            StandbyStep::Fail { round: Some(round), .. } => begun.is_some_and(|begun| begun.id == *round),
            StandbyStep::End => standby.is_some_and(|standby| self.is_standby_over(standby)),
            StandbyStep::Find { round, .. } => self.agents.contains_key(&round.agent) && is_unknown(round),
        }
    }

    pub(super) fn change_standby(&mut self, of: &StandbyId, step: &StandbyStep, at: Timestamp) {
        let mut standby = self.take_standby(of).unwrap_or_else(|| Standby::new(of.clone(), at));
        match step {
            StandbyStep::Begin(round) => (standby.begun, standby.tried_at) = (Some(round.clone()), at),
            StandbyStep::Complete { moment, empty, .. } => {
                let Some(mut round) = standby.begun.take() else { return };
                // The moment is from the leader's clock, which may have been set since the round began.
                round.at = (*moment).max(round.at).min(at);
                round.directories.iter_mut().for_each(|it| it.is_empty = empty.contains(&it.copy.id));
                match standby.whole.replace(round) {
                    Some(old) if old.is_found => self.release_round(Some(old)),
                    old => self.discard_round(old),
                }
                standby.failures = 0;
            }
            StandbyStep::Fail { why, .. } => {
                let agent = standby.begun.as_ref().map(|round| round.agent.clone());
                self.discard_round(standby.begun.take());
                standby.last_failure = Some(RoundFailure { at, agent, why: why.clone() });
                (standby.failures, standby.tried_at) = (standby.failures.saturating_add(1), at);
            }
            StandbyStep::End => {
                self.discard_round(standby.begun);
                return self.release_round(standby.whole);
            }
            StandbyStep::Find { round, is_whole: false } => self.discard_round(Some(round.clone())),
            StandbyStep::Find { round, is_whole: true } => {
                // Unless the masters have lost it, they have given it up.
                let is_newest = self.copies.unlisted.contains_key(&round.agent)
                    && standby.whole.as_ref().is_none_or(|whole| whole.is_found && whole.at < round.at);
                let other = if is_newest { standby.whole.replace(round.clone()) } else { Some(round.clone()) };
                self.release_round(other);
            }
        }
        self.standbys.insert(of.to_string(), standby);
    }

    pub(super) fn check_promotion(&self, Promotion { of, round, fence }: &Promotion) -> Result<(), VolumeConflict> {
        let standby = self.standby(of).ok_or(VolumeConflict::Outdated)?;
        let whole = standby.whole.as_ref().filter(|whole| whole.id == *round).ok_or(VolumeConflict::Outdated)?;
        if let Some(copy) = self.found_copy_of(of) {
            return Err(VolumeConflict::InDoubt { volume: copy.to_string(), host: copy.host.clone() });
        }
        whole.directories.iter().try_for_each(|directory| self.idle_volume(&directory.source).map(drop))?;
        if !self.is_agent_up(&whole.agent) {
            return Err(VolumeConflict::TargetLost { host: whole.host.clone() });
        }
        let volumes = self.volumes_with_standby(of).collect_vec();
        // Rounds also fail if a node that is up has lost the data.
        let may_be_corrupt = *fence == Fence::Vouched && standby.failures > 0;
        if let Some(volume) = volumes.first().filter(|_| !may_be_corrupt && volumes.iter().all(|it| self.is_available(it))) {
            return Err(VolumeConflict::NodeUp { volume: volume.to_string(), host: volume.host.clone() });
        }
        for volume in volumes {
            self.idle_volume(&volume.id)?;
            let agent = self.agents.get(&volume.agent);
            if let Fence::LeaseEnded { lost_since } = fence
                && (whole.is_found
                    || whole.precedes_migration
                    || agent.and_then(|agent| agent.reachability.since()) != Some(*lost_since))
            {
                return Err(VolumeConflict::Outdated);
            }
            // An agent that is up stops its task, and the next one waits for the number of the instance.
            if !agent.is_some_and(|agent| agent.is_up() && !self.is_awaited(agent)) {
                self.check_unused(volume, *fence != Fence::NoTask)?;
            }
        }
        Ok(())
    }

    /// A volume that the round lacks had no data at its moment, so the next task makes it again.
    pub(super) fn promote(&mut self, Promotion { of, .. }: &Promotion, events: &mut EventSink) {
        let Some(Standby { whole: Some(whole), begun, .. }) = self.take_standby(of) else { return };
        self.discard_round(begun);
        for old in self.volumes_with_standby(of).cloned().collect_vec() {
            self.kill_users(&old.id, &format!("its volume {old} is replaced with the standby on {}", whole.host), events);
            self.take_volume(&old.id);
            if let Some(directory) = whole.directory_of(&old.name) {
                let new = Volume { size: old.size, created_at: old.created_at, ..directory.copy.clone() };
                events.push(EventKind::VolumeChanged { volume: Box::new(new.clone()), event: VolumeEvent::Promoted });
                self.note_replacement(&new, events.at);
                self.insert_volume(new);
            }
            self.supersede(Volume { created_at: events.at, ..old });
        }
    }

    /// Lets the standbys follow what a command has done to volumes and agents.
    pub(in crate::state) fn update_standbys(&mut self, events: &[Event]) {
        if self.standbys.is_empty() {
            return;
        }
        for Event { at, kind, .. } in events {
            match kind {
                EventKind::VolumeChanged { volume, event } => self.follow_volume(volume, *event, *at),
                EventKind::AgentChanged { agent, reachability: None, .. } => self.forget_rounds_on(agent, *at),
                _ => {}
            }
        }
    }

    /// Must be called when the `beforeDeploy` of an app has succeeded. Until the next round, a promotion would give its new version data
    /// from before the migration. A round in progress may have that data too, so another follows it.
    pub(in crate::state) fn request_rounds_after_migration(&mut self, id: &AppId) {
        let Some(record) = self.apps.get(id) else { return };
        let apps = self.migrated_dependencies(&record.app).map(|app| &app.id).chain([id]);
        let volumes = apps.flat_map(|app| self.volumes_of(&VolumeOwner::App(app.clone())));
        let instances = volumes.filter_map(StandbyId::of).dedup().collect_vec();
        for of in instances {
            if let Some(standby) = self.standbys.get_mut(&of.to_string()) {
                standby.tried_at = Timestamp::default();
                standby.whole.iter_mut().chain(&mut standby.begun).for_each(|round| round.precedes_migration = true);
            }
        }
    }

    fn follow_volume(&mut self, volume: &Volume, event: VolumeEvent, at: Timestamp) {
        let Some(mut standby) = StandbyId::of(volume).and_then(|of| self.take_standby(&of)) else { return };
        let current = self.volume_of(&volume.owner, volume.instance, &volume.name).map(|current| current.id.clone());
        let is_replaced = |round: &Round| match round.directory_of(&volume.name) {
            Some(directory) => Some(&directory.source) != current.as_ref(),
            None => matches!(event, VolumeEvent::Imported | VolumeEvent::Restored | VolumeEvent::Adopted),
        };
        self.discard_round(standby.begun.take_if(|round| is_replaced(round)));
        if let Some(whole) = &mut standby.whole {
            let is_own = |directory: &RoundDirectory| directory.copy.name == volume.name;
            if event == VolumeEvent::Deleted {
                whole.directories.extract_if(.., |it| is_own(it)).for_each(|directory| self.discard(directory.copy));
            } else if event == VolumeEvent::Moved {
                whole.directories.iter_mut().filter(|it| is_own(it)).for_each(|it| it.source = volume.id.clone());
            }
        }
        let may_replace = !matches!(event, VolumeEvent::CopyDeleted | VolumeEvent::Deleted);
        if let Some(whole) = standby.whole.take_if(|whole| whole.directories.is_empty() || (may_replace && is_replaced(whole)))
        {
            self.release_round(Some(whole));
            self.discard_round(standby.begun);
            standby = Standby::new(standby.id, at);
        }
        self.standbys.insert(standby.id.to_string(), standby);
    }

    fn forget_rounds_on(&mut self, agent: &AgentId, at: Timestamp) {
        let is_there = |round: &Round| round.agent == *agent;
        for mut standby in self.standbys.values().filter(|standby| standby.rounds().any(is_there)).cloned().collect_vec() {
            standby.begun.take_if(|round| is_there(round));
            if standby.whole.take_if(|round| is_there(round)).is_some() {
                standby.since = at;
            }
            self.standbys.insert(standby.id.to_string(), standby);
        }
    }

    fn take_standby(&mut self, of: &StandbyId) -> Option<Standby> {
        self.standbys.remove(&of.to_string()).map(Arc::unwrap_or_clone)
    }

    fn found_copy_of(&self, of: &StandbyId) -> Option<&Volume> {
        self.copies.found.values().find(|copy| StandbyId::of(copy).as_ref() == Some(of))
    }

    /// Whether a node that is up has a directory, or an operator has given that up.
    fn is_within_reach(&self, directory: &VolumeId) -> bool {
        let known = self.volumes.get(directory).or_else(|| self.copies.get(directory));
        known.is_some_and(|volume| self.is_available(volume)) || self.discarded.contains_key(directory)
    }

    fn discard_round(&mut self, round: Option<Round>) {
        round.into_iter().flat_map(|round| round.directories).for_each(|directory| self.discard(directory.copy));
    }

    /// Gives up a whole round. A directory stays as a copy if it may be all that is left of its data.
    fn release_round(&mut self, round: Option<Round>) {
        let Some(Round { at, directories, is_found, .. }) = round else { return };
        for RoundDirectory { copy, source, .. } in directories {
            match !is_found && self.is_within_reach(&source) {
                true => self.discard(copy),
                false => self.supersede(Volume { created_at: at, ..copy }),
            }
        }
    }
}
