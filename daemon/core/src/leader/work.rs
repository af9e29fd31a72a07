//! The leader's long work: all that waits for a node, a destination or an authority. [`wanted`] says which work is wanted, and the master's
//! runner keeps one task for each item.
//!
//! ```text
//! the state, and what only this leader knows ─▶ wanted ─┬─▶ items ─▶ the runner starts the new ones, and stops those that are missing
//!                        ▲                              └─▶ commands that need no work
//!                        └────────────────── a task proposes its result
//! ```
//! A task may be stopped at any moment, and its item may be started again, also by the next leader. So each step can be repeated, and the
//! state has what a task needs to continue. Only the queue of requested backups and the uploads of imports end with their leader.

use super::certificate_orders::{self, Hosts, Planner};
use super::edges::Edges;
use super::standbys::{self, Fetch};
use crate::decide::backup_queue::{Request, Turns, Wait};
use crate::decide::kept_data;
use crate::decide::transfers::{self, Need};
use crate::model::cluster::agent::Agent;
use crate::model::cluster::certificate::AcmeSettings;
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AgentId, SecretKeyId, VolumeId};
use crate::model::time::Timestamp;
use crate::model::volumes::standby::StandbyId;
use crate::model::volumes::volume_change::VolumeChange;
use crate::state::{ClusterState, Command};
use std::collections::BTreeSet;

/// Most changes of the records of certificates that one decision proposes.
const CERTIFICATE_CHANGES_MAX: usize = 100;

/// One item of long work.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// Copy the volumes of the transfer with this id, stop their tasks, and switch.
    Move(String),
    /// Read the backups of the transfer with this id, and then stop the tasks of its volumes.
    Restore(String),
    /// Begin the next round of a standby unless one is in progress, and copy the volumes.
    Round(StandbyId),
    /// Let the node of a standby fetch the image or the programs of its instance, and keep them there.
    FetchForStandby(Fetch),
    /// Make the copies of the transfer with this id, which a rollout waits for.
    Keep(String),
    /// Have an agent delete a discarded directory.
    DeleteDirectory(VolumeId),
    /// Make, check or delete backups.
    Backups(Request),
    /// Test the destination of backups regularly. Other sealed settings are another item.
    WatchDestination(String),
    /// Replace the keys that a compromised machine knows.
    ReplaceKeys,
    /// Seal all secrets with this key. The task stays when it is done, so each leader does that once.
    Reseal(SecretKeyId),
    /// Send requests to the ACME authority.
    Certificate(certificate_orders::Work),
    /// Continue the upgrade of nodes.
    UpgradeNodes,
    /// Send the notices of the outbox.
    Deliver,
    /// Record the start and the end of problems, for their notices.
    WatchProblems,
}

/// What only this leader knows.
pub struct Observations<'a> {
    /// The items whose tasks have not finished. The state must be newer than this, so that it has the results of the others.
    pub running: &'a BTreeSet<Work>,
    /// The backups, checks and deletions that have not finished, the oldest first.
    pub queue: &'a [Request],
    /// Whether this leader has a node write a directory.
    pub is_being_written: &'a dyn Fn(&VolumeId) -> bool,
    /// Finding the backups and the rounds of standbys that are due takes time for each volume, so not every decision does it.
    pub for_backups: Option<ForBackups<'a>>,
    /// The same holds for the certificates.
    pub for_certificates: Option<ForCertificates<'a>>,
}

/// What the search for due backups needs.
pub struct ForBackups<'a> {
    /// Whether an agent has a session.
    pub is_connected: &'a dyn Fn(&AgentId) -> bool,
    /// The number of the authority on the leader's disk.
    pub authority: u32,
}

/// What the decisions about certificates need.
pub struct ForCertificates<'a> {
    /// Whether the leader has the key of the secrets, if there is one.
    pub has_secret_key: bool,
    /// The leader's settings for certificates.
    pub acme: Option<&'a AcmeSettings>,
    /// The reports of the edges.
    pub edges: &'a Edges,
    /// The host names that need a certificate.
    pub hosts: &'a Hosts,
}

/// A decision about the long work.
#[derive(Debug, Default)]
pub struct Wanted {
    /// What is to run, whether it runs already or not.
    pub work: BTreeSet<Work>,
    /// Those that need no work. If one is lost, a later decision has it again.
    pub commands: Vec<Command>,
    /// What the other requests of the queue wait for, each with its id.
    pub waits: Vec<(String, Wait)>,
}

/// Decides which work is wanted now. `new_id` returns a new UUID.
pub fn wanted(state: &ClusterState, seen: &Observations<'_>, now: Timestamp, new_id: &mut dyn FnMut() -> String) -> Wanted {
    // These record a result before they end, and are then no longer due.
    let runs_to_its_end = |work: &&Work| matches!(work, Work::Backups(_) | Work::Round(_) | Work::Certificate(_));
    let mut wanted = Wanted { work: seen.running.iter().filter(runs_to_its_end).cloned().collect(), ..Wanted::default() };
    wanted.add_transfers(state, seen, now);
    wanted.add_backups(state, seen, now, new_id);
    wanted.add_standbys(state, seen, now);
    if let Some(sweep) = seen.for_certificates.as_ref().filter(|_| !state.backups.is_rehearsal) {
        wanted.add_certificates(state, sweep, now);
    }
    let destination = state.backups.destination.as_ref().filter(|_| !state.backups.is_rehearsal);
    let has_notices = state.has(Feature::Problems) && !(state.notifiers.is_empty() && state.problems.is_empty());
    let lasting = [
        destination.map(|destination| Work::WatchDestination(destination.settings.sealed.clone())),
        state.rotation.is_due.then_some(Work::ReplaceKeys),
        state.rotation.authority.as_ref().and(state.secret_key.clone()).map(Work::Reseal),
        state.upgrade.as_ref().filter(|upgrade| upgrade.is_in_progress()).map(|_| Work::UpgradeNodes),
        has_notices.then_some(Work::WatchProblems),
        Some(Work::Deliver),
    ];
    wanted.work.extend(lasting.into_iter().flatten());
    wanted
}

impl Wanted {
    fn add_transfers(&mut self, state: &ClusterState, seen: &Observations<'_>, now: Timestamp) {
        for id in state.transfers() {
            match transfers::need(state, id, seen.is_being_written) {
                Some(Need::Copy) => _ = self.work.insert(Work::Move(id.clone())),
                Some(Need::ReadBackups) => _ = self.work.insert(Work::Restore(id.clone())),
                Some(Need::Keep) => _ = self.work.insert(Work::Keep(id.clone())),
                Some(Need::End(change)) => self.commands.push(Command::ChangeVolumes { change, at: now }),
                None => {}
            }
        }
        self.commands.extend(kept_data::expirations(state, now));
        let deletable = state.discarded.values().filter(|volume| state.agents.get(&volume.agent).is_some_and(Agent::is_up));
        self.work.extend(deletable.map(|volume| Work::DeleteDirectory(volume.id.clone())));
    }

    fn add_backups(
        &mut self,
        state: &ClusterState,
        seen: &Observations<'_>,
        now: Timestamp,
        new_id: &mut dyn FnMut() -> String,
    ) {
        let running =
            seen.running.iter().filter_map(|work| if let Work::Backups(request) = work { Some(request) } else { None });
        let running: BTreeSet<&Request> = running.collect();
        let mut turns = Turns::new(state, running.iter().copied());
        for (request, wait) in turns.serve(seen.queue, |request| running.contains(request)) {
            match wait {
                Some(wait) => self.waits.push((request.id.clone(), wait)),
                None => _ = self.work.insert(Work::Backups(request.clone())),
            }
        }
        let Some(sweep) = &seen.for_backups else { return };
        let due = turns.due(sweep.is_connected, sweep.authority, now).into_iter();
        self.work.extend(
            due.map(|(kind, subject)| Work::Backups(Request { id: new_id(), kind, subject, follows_instances: false })),
        );
    }

    fn add_standbys(&mut self, state: &ClusterState, seen: &Observations<'_>, now: Timestamp) {
        for standby in state.standbys.values() {
            if let Some(step) = standbys::step_without_work(state, standby) {
                let change = Box::new(VolumeChange::ChangeStandby { of: standby.id.clone(), step });
                self.commands.push(Command::ChangeVolumes { change, at: now });
            } else if standby.begun.is_some() {
                self.work.insert(Work::Round(standby.id.clone()));
            }
            self.work.extend(standbys::fetch(state, standby).map(Work::FetchForStandby));
        }
        let Some(sweep) = &seen.for_backups else { return };
        let running = self.work.iter().filter_map(|work| if let Work::Round(of) = work { Some(of.clone()) } else { None });
        let due = standbys::due(state, &running.collect(), sweep.is_connected, now);
        self.work.extend(due.into_iter().map(Work::Round));
    }

    fn add_certificates(&mut self, state: &ClusterState, sweep: &ForCertificates<'_>, now: Timestamp) {
        if sweep.acme.is_none() && state.certificates.hosts.is_empty() {
            return;
        }
        let planner = Planner::new(state, sweep.acme, sweep.edges, now);
        let changes = planner.changes(sweep.hosts).into_iter().take(CERTIFICATE_CHANGES_MAX);
        self.commands.extend(changes.map(|change| Command::ChangeCertificates { change, at: now }));
        let running =
            self.work.iter().filter_map(|work| if let Work::Certificate(one) = work { Some(one.clone()) } else { None });
        let mut running: Vec<_> = running.collect();
        for due in planner.work(sweep.has_secret_key) {
            if running.len() < certificate_orders::WORK_MAX && running.iter().all(|other| !due.waits_for(other, sweep.acme)) {
                running.push(due);
            }
        }
        self.work.extend(running.into_iter().map(Work::Certificate));
    }
}

#[cfg(test)]
mod tests;
