//! Creates, updates and removes several jobs together.

use super::{JobChangeError, cycles, define, fill_in, parents_of, version};
use crate::decide::runs::PastStart;
use crate::model::ids::JobName;
use crate::model::jobs::job::Job;
use crate::model::time::{Millis, Timestamp};
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Plans the definitions of `jobs`, which may depend on each other in any order, together with the removal of `removed`.
/// Returns `None` for each job that does not change.
///
/// Unlike with Chronos, a nightly job that is created at noon does not run at noon, and all parents must exist.
///
/// # Errors
/// The errors with the index of their job in `jobs`.
pub fn plan_set(
    state: &ClusterState,
    jobs: Vec<Job>,
    removed: &BTreeSet<&JobName>,
    jobs_max: usize,
    now: Timestamp,
) -> Result<Vec<Option<Command>>, Vec<(usize, JobChangeError)>> {
    let indexes: BTreeMap<JobName, usize> = jobs.iter().enumerate().map(|(index, job)| (job.name.clone(), index)).collect();
    let error_of = |cycle: Vec<&JobName>| (indexes[cycle[0]], JobChangeError::Cycle(cycle.into_iter().cloned().collect()));
    let mut errors: Vec<(usize, JobChangeError)> = cycles(state, &jobs).into_iter().map(error_of).collect();
    let mut commands = Vec::with_capacity(jobs.len());
    let mut count = state.jobs.len() - removed.iter().filter(|name| state.jobs.contains_key(**name)).count();
    let mut changed_at = version(state, now);
    for (index, mut job) in jobs.into_iter().enumerate() {
        errors.extend(fill_in(state, &mut job).err().map(|error| (index, error)));
        let before = state.jobs.get(&job.name);
        if before.is_none() && count >= jobs_max {
            errors.push((index, JobChangeError::TooMany(count)));
            continue;
        }
        count += usize::from(before.is_none());
        let old_parents = before.map(|before| parents_of(&before.job)).unwrap_or_default();
        let is_missing = |parent: &&JobName| match state.jobs.contains_key(*parent) {
            true => removed.contains(parent),
            false => !indexes.contains_key(*parent) && !old_parents.contains(parent),
        };
        let missing: Vec<JobName> = parents_of(&job).into_iter().filter(is_missing).cloned().collect_vec();
        if !missing.is_empty() {
            errors.push((index, JobChangeError::UnknownParents(missing)));
            continue;
        }
        let command = define(before, job, PastStart::Waits, changed_at, now);
        let is_change = !changes_nothing(state, &command);
        if is_change {
            changed_at = changed_at + Millis(1);
        }
        commands.push(is_change.then_some(command));
    }
    errors.sort_by_key(|(index, _)| *index);
    if errors.is_empty() { Ok(commands) } else { Err(errors) }
}

/// Plans the removal of jobs, after `defined` have been created or updated. Other jobs do not change: only jobs that are also
/// removed may depend on a removed job. Dependents are removed first.
///
/// # Errors
/// [`JobChangeError::HasChildren`] for each job that remaining jobs depend on.
pub fn plan_removals(
    state: &ClusterState,
    removed: &BTreeSet<&JobName>,
    defined: &BTreeSet<&JobName>,
    now: Timestamp,
) -> Result<Vec<Command>, Vec<JobChangeError>> {
    // `plan_set` has checked that the new definitions do not depend on removed jobs.
    let remains = |child: &&JobName| !removed.contains(*child) && !defined.contains(*child);
    let dependents_error = |name: &&JobName| {
        let children: Vec<JobName> = state.children_of(name).filter(remains).cloned().collect_vec();
        (!children.is_empty()).then(|| JobChangeError::HasChildren { parent: (*name).clone(), children })
    };
    let errors: Vec<JobChangeError> = removed.iter().filter_map(dependents_error).collect_vec();
    if !errors.is_empty() {
        return Err(errors);
    }
    let mut order = Vec::with_capacity(removed.len());
    let mut visited = BTreeSet::new();
    for first in removed.iter().copied() {
        // An explicit stack instead of recursion, because users determine the length of a chain.
        let mut path = if visited.insert(first) { vec![(first, state.children_of(first))] } else { Vec::new() };
        while let Some((name, children)) = path.last_mut() {
            match children.find(|child| removed.contains(*child) && !visited.contains(*child)) {
                Some(child) => {
                    visited.insert(child);
                    path.push((child, state.children_of(child)));
                }
                None => {
                    order.push(*name);
                    path.pop();
                }
            }
        }
    }
    let remove = |name: &JobName| Command::RemoveJob { name: name.clone(), children: Vec::new(), owner: None, at: now };
    Ok(order.into_iter().map(remove).collect())
}

fn changes_nothing(state: &ClusterState, command: &Command) -> bool {
    let Command::PutJob { job, next, remaining, .. } = command else { return false };
    let Some(entry) = state.jobs.get(&job.name) else { return false };
    let same = Job { changed_at: entry.job.changed_at, ..job.as_ref().clone() } == entry.job;
    same && entry.record.pending.is_none() && (*next, *remaining) == (entry.record.next, entry.record.remaining)
}
