//! When the backups and checks of a [subject](BackupSubject) are due, in which order they run, and which backups expire.

use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::feature::Feature;
use crate::model::ids::AppId;
use crate::model::time::{Millis, Timestamp, clock_was_set_back};
use crate::model::volumes::backup::{
    BackupFailure, BackupPolicy, BackupRecord, BackupSubject, CHECK_DEFAULT, Generation, Keep,
};
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::state::ClusterState;
use itertools::Itertools;
use jiff::tz::TimeZone;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// A backup that has been due for this long is late.
pub const LATE_AFTER: Millis = Millis::from_secs(3600);

/// A new or replaced volume gets its first backup after this time, when its program has set it up.
const FIRST_AFTER: Millis = Millis::from_secs(600);

/// The pause after a failure doubles from the first to the second.
const PAUSE_MIN: Millis = Millis::from_secs(30);
const PAUSE_MAX: Millis = Millis::from_secs(3600);

/// Backups of instances cause one of the masters at most this often.
const MASTERS_PAUSE: Millis = Millis::from_secs(3600);

/// Changes cause one at most this often. Each uploads the whole archive, so the pause after a large one is longer.
const CHANGES_PAUSE: Millis = Millis::from_secs(60);
const CHANGES_BYTES_PER_SECOND: u64 = 256 << 10;

/// The masters only keep so many backups of one day if the destination refuses to delete. Changes then wait as long as other causes.
const DAILY_CHANGES_MAX: usize = 100;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 86_400_000;

/// What the leader does with the backups of a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// It makes a backup.
    Backup,
    /// It restores the newest backup into a scratch directory.
    Check,
    /// It gives the volumes the data of a backup.
    Restore,
    /// It deletes backups on request.
    Deletion,
}

impl Kind {
    /// The word in messages and in the API.
    pub fn label(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Check => "check",
            Self::Restore => "restore",
            Self::Deletion => "deletion",
        }
    }
}

/// The nodes that can run restic.
pub fn able_nodes(state: &ClusterState) -> impl Iterator<Item = &Agent> {
    state.agents.values().filter(|agent| agent.is_up() && agent.info.can(Ability::Backups))
}

/// The node that removes the stale locks of a remote repository for `node`. An agent of 0.2.0 must not: after any failure it runs `init`,
/// with which restic 0.14 overwrites a repository that it cannot read.
pub fn unlocking_node<'a>(state: &'a ClusterState, node: &'a Agent) -> Option<&'a Agent> {
    [node].into_iter().chain(able_nodes(state)).find(|agent| agent.info.can(Ability::SafeRepositories))
}

/// Whether new backups of volumes are in parts. Until then they have the form that each master lists, and each node restores.
pub fn are_in_parts(state: &ClusterState) -> bool {
    state.has(Feature::BackupParts) && able_nodes(state).all(|agent| agent.info.can(Ability::BackupParts))
}

/// Whether the next backup of a subject must take nothing over from the last, because a check of that has failed.
pub fn must_read_all(record: &BackupRecord) -> bool {
    record.check_failure.as_ref().is_some_and(|failure| Some(failure.at) >= record.saved_at)
}

/// The node that backs up a subject now.
///
/// # Errors
/// Why there is none, as a sentence.
pub fn node_of<'a>(state: &'a ClusterState, subject: &BackupSubject) -> Result<&'a Agent, String> {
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
    if let Some(busy) = volumes.iter().find(|volume| volume.phase.changes_directory()) {
        return Err(format!("{busy} {}", busy.phase));
    }
    if let Some(other) = volumes.iter().find(|volume| volume.agent != first.agent) {
        return Err(format!("{first} is on {}, and {other} on {}", first.host, other.host));
    }
    state.agents.get(&first.agent).filter(|agent| agent.is_up()).ok_or_else(|| format!("{} is not up", first.host))
}

/// The node that checks the backups of a subject now. Any node can read those of an instance that has no volumes any more.
///
/// # Errors
/// As for [`node_of`].
pub fn checking_node<'a>(state: &'a ClusterState, subject: &BackupSubject) -> Result<&'a Agent, String> {
    node_of(state, if state.volumes_to_back_up(subject).is_empty() { &BackupSubject::Masters } else { subject })
}

/// Whether no rotation is due, and the leader's disk has the `authority` of the last one. A backup of the masters has the keys from that disk.
pub fn has_present_keys(state: &ClusterState, authority: u32) -> bool {
    !state.rotation.is_due && authority >= state.rotation.number()
}

/// Whether a rotation gives the backups a new recovery key. `is_requested`: an administrator has asked for that.
pub fn replaces_recovery_key(state: &ClusterState, is_requested: bool) -> bool {
    (is_requested || state.rotation.is_due) && !state.backups.is_rehearsal
}

/// When the next backup of a subject is due, whatever has failed since. `None`: it gets none.
pub fn due_at(state: &ClusterState, subject: &BackupSubject, now: Timestamp) -> Option<Timestamp> {
    Some(slot_of(state, subject, now)?).max(paused_until(state.backups.record_of(subject), now))
}

/// Until when a subject gets no backup or check by itself, if an operator cancels one now.
pub fn end_of_pause(state: &ClusterState, subject: &BackupSubject, now: Timestamp) -> Timestamp {
    slot_after(state.backup_policy(subject), now).min(now + PAUSE_MAX)
}

/// The apps that a subject depends on, also through others. It is saved after them: then no row of a database is newer than the files that
/// it names.
pub fn saved_before<'a>(state: &'a ClusterState, subject: &BackupSubject) -> BTreeSet<&'a AppId> {
    let Some(VolumeOwner::App(id)) = subject.owner() else { return BTreeSet::new() };
    let (mut found, mut added) = (BTreeSet::new(), Vec::from_iter(state.apps.get(id)));
    while let Some(record) = added.pop() {
        let direct =
            state.dependencies_of(&record.app).flat_map(|path| state.apps.get(path).into_iter().chain(state.apps_below(path)));
        added.extend(direct.filter(|other| other.app.id != *id && found.insert(&other.app.id)));
    }
    found
}

/// Whether a backup that is due waits for that of a dependency. It waits for one backup of each, and for none that cannot start or whose
/// attempt has just failed.
pub fn waits_for_dependency(
    state: &ClusterState,
    subject: &BackupSubject,
    now: Timestamp,
    can_start: impl Fn(&BackupSubject) -> bool,
) -> bool {
    let due_at = due_at(state, subject, now);
    let volumes = saved_before(state, subject).into_iter().flat_map(|id| state.volumes_of(&VolumeOwner::App(id.clone())));
    let others = volumes.map(Volume::backup_subject);
    others.dedup().any(|other| {
        let saved_at = state.backups.record_of(&other).and_then(|record| record.saved_at);
        saved_at < due_at.min(Some(now)) && next_work(state, &other, now) == Some(Kind::Backup) && can_start(&other)
    })
}

fn slot_of(state: &ClusterState, subject: &BackupSubject, now: Timestamp) -> Option<Timestamp> {
    let since = state.backups.destination.as_ref().filter(|_| !state.backups.is_rehearsal)?.since;
    let policy = Some(state.backup_policy(subject)).filter(|policy| !policy.is_off)?;
    let record = state.backups.record_of(subject);
    let saved_at = record.and_then(|record| record.saved_at);
    if saved_at.is_some_and(|at| clock_was_set_back(at, now)) {
        return Some(now);
    }
    if *subject == BackupSubject::Masters {
        let Some(saved_at) = saved_at else { return Some(since) };
        // A restore of the masters must know the volumes and the secrets that the backups of instances have.
        let newer = state.backups.records.values().filter(|record| record.saved_at > Some(saved_at));
        let because_of_newer = newer.filter_map(|record| match record.generations.last()?.at {
            oldest if oldest > saved_at => Some(oldest),
            _ => record.saved_at.max(Some(saved_at + MASTERS_PAUSE)),
        });
        // Nodes reject a master that is restored with a former authority.
        let rotated_at = state.rotation.authority.as_ref().map(|authority| authority.at).filter(|at| *at > saved_at);
        let is_saved = |changed_at: &Timestamp| record.and_then(|record| record.saved_up_to) == Some(*changed_at);
        let pause = pause_after_change(record.map_or(&[], |record| &record.generations), now);
        // The time of a change is in the future if the clock was set back.
        let changed_at = state.backups.changed_at.filter(|at| !is_saved(at)).map(|at| at.min(now).max(saved_at + pause));
        return because_of_newer.chain(rotated_at).chain(changed_at).chain([slot_after(policy, saved_at)]).min();
    }
    let created_at = state.volumes_to_back_up(subject).iter().map(|volume| volume.created_at).max()?;
    let created_at = record.and_then(|record| record.replaced_at).map_or(created_at, |at| at.max(created_at));
    Some(match saved_at.filter(|at| *at >= created_at) {
        Some(saved_at) => slot_after(policy, saved_at),
        // The recovery key is new, and the volume is not.
        None if created_at < since && record.is_some_and(|record| !record.earlier.is_empty()) => since,
        None => slot_after(policy, created_at).min(created_at + FIRST_AFTER).max(since),
    })
}

/// What is to start now.
pub fn next_work(state: &ClusterState, subject: &BackupSubject, now: Timestamp) -> Option<Kind> {
    let record = state.backups.record_of(subject);
    if paused_until(record, now).is_some() {
        return None;
    }
    let failure = record.and_then(|record| record.failure.as_ref());
    // One that was requested is repeated too.
    if (due_at(state, subject, now)? <= now || failure.is_some()) && has_paused(failure, now) {
        return Some(Kind::Backup);
    }
    let (record, interval) = (record?, state.backup_policy(subject).check.unwrap_or(CHECK_DEFAULT));
    let has_passed = record.checked_at.is_none_or(|at| at + interval <= now || clock_was_set_back(at, now));
    let is_due = interval > Millis(0) && !record.generations.is_empty() && (has_passed || record.check_failure.is_some());
    (is_due && has_paused(record.check_failure.as_ref(), now)).then_some(Kind::Check)
}

/// Those of the `times` of backups that expire after the one at `newest`. A later one is from before the clock was set back, and stays.
/// The masters can get one each minute, so they keep all of the last hour, and then one of each hour.
pub fn expired(subject: &BackupSubject, times: &[Timestamp], newest: Timestamp, keep: Keep) -> BTreeSet<Timestamp> {
    let earlier = times.iter().copied().filter(|at| *at <= newest).sorted_by_key(|at| Reverse(*at)).collect_vec();
    let date = |at: &Timestamp| at.to_jiff().to_zoned(TimeZone::UTC).date();
    let daily = earlier.iter().dedup_by(|a, b| date(a) == date(b)).take(keep.daily as usize);
    let monthly = earlier.iter().dedup_by(|a, b| date(a).first_of_month() == date(b).first_of_month());
    let is_within = |at: &Timestamp, span: Millis| newest.since(*at) <= span;
    let hourly = earlier.iter().dedup_by(|a, b| a.0.div_euclid(HOUR_MS) == b.0.div_euclid(HOUR_MS));
    let hourly = hourly.filter(|at| is_within(at, keep.within));
    let kept: BTreeSet<&Timestamp> = hourly.chain(daily).chain(monthly.take(keep.monthly as usize)).collect();
    let all_within = if *subject == BackupSubject::Masters { MASTERS_PAUSE } else { keep.within };
    earlier.iter().filter(|at| !is_within(at, all_within) && !kept.contains(at)).copied().collect()
}

/// How long after the last of the masters' backups a change causes the next.
fn pause_after_change(generations: &[Generation], now: Timestamp) -> Millis {
    if generations.get(DAILY_CHANGES_MAX - 1).is_some_and(|earliest| now.0 - earliest.at.0 < DAY_MS) {
        return MASTERS_PAUSE;
    }
    let bytes = generations.first().map_or(0, |newest| newest.bytes);
    Millis::from_secs(bytes / CHANGES_BYTES_PER_SECOND).clamp(CHANGES_PAUSE, MASTERS_PAUSE)
}

/// The end of a pause in progress. One that is too far ahead is from before the clock was set back.
fn paused_until(record: Option<&BackupRecord>, now: Timestamp) -> Option<Timestamp> {
    record?.paused_until.filter(|until| now < *until && *until <= now + PAUSE_MAX)
}

/// A schedule that has run out is like none.
fn slot_after(policy: &BackupPolicy, at: Timestamp) -> Timestamp {
    let midnight = Timestamp((at.0.div_euclid(DAY_MS) + 1) * DAY_MS);
    policy.schedule.as_ref().and_then(|schedule| schedule.slot_after(at)).unwrap_or(midnight)
}

fn has_paused(failure: Option<&BackupFailure>, now: Timestamp) -> bool {
    failure.is_none_or(|BackupFailure { at, count, .. }| {
        let pause = Millis(PAUSE_MIN.0 << count.saturating_sub(1).min(16)).min(PAUSE_MAX);
        *at + pause <= now || clock_was_set_back(*at, now)
    })
}

#[cfg(test)]
mod tests;
