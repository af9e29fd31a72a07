//! When the backups and checks of a [subject](BackupSubject) are due, and which backups expire.

use crate::model::backup::{BackupFailure, BackupPolicy, BackupSubject, CHECK_DEFAULT, Keep};
use crate::model::time::{Millis, Timestamp, clock_was_set_back};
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

const DAY_MS: i64 = 86_400_000;

/// What the leader does with the backups of a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// It makes one.
    Backup,
    /// It restores the newest into a scratch directory.
    Check,
}

/// When the next backup of a subject is due, whatever has failed since. `None`: it gets none.
pub fn due_at(state: &ClusterState, subject: &BackupSubject, now: Timestamp) -> Option<Timestamp> {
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
        return because_of_newer.chain(rotated_at).chain([slot_after(policy, saved_at)]).min();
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
pub fn next_work(state: &ClusterState, subject: &BackupSubject, now: Timestamp) -> Option<Work> {
    let record = state.backups.record_of(subject);
    let failure = record.and_then(|record| record.failure.as_ref());
    // One that was requested is repeated too.
    if (due_at(state, subject, now)? <= now || failure.is_some()) && has_paused(failure, now) {
        return Some(Work::Backup);
    }
    let (record, interval) = (record?, state.backup_policy(subject).check.unwrap_or(CHECK_DEFAULT));
    let has_passed = record.checked_at.is_none_or(|at| at + interval <= now || clock_was_set_back(at, now));
    let is_due = interval > Millis(0) && !record.generations.is_empty() && (has_passed || record.check_failure.is_some());
    (is_due && has_paused(record.check_failure.as_ref(), now)).then_some(Work::Check)
}

/// Those of the `times` of backups that expire after the one at `newest`. A later one is from before the clock was set back, and stays.
pub fn expired(times: &[Timestamp], newest: Timestamp, keep: Keep) -> BTreeSet<Timestamp> {
    let earlier = times.iter().copied().filter(|at| *at <= newest).sorted_by_key(|at| Reverse(*at)).collect_vec();
    let date = |at: &Timestamp| at.to_jiff().to_zoned(TimeZone::UTC).date();
    let daily = earlier.iter().dedup_by(|a, b| date(a) == date(b)).take(keep.daily as usize);
    let monthly = earlier.iter().dedup_by(|a, b| date(a).first_of_month() == date(b).first_of_month());
    let kept: BTreeSet<&Timestamp> = daily.chain(monthly.take(keep.monthly as usize)).collect();
    earlier.iter().filter(|at| newest.since(**at) > keep.within && !kept.contains(at)).copied().collect()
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
