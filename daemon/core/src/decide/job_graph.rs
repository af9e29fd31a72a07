//! The graph that the parents of jobs form.

use crate::model::ids::JobName;
use crate::model::jobs::job::{Job, Trigger};
use crate::state::ClusterState;
use std::collections::{BTreeMap, BTreeSet};

/// The jobs that a job depends on.
pub fn parents_of(job: &Job) -> BTreeSet<&JobName> {
    match &job.trigger {
        Trigger::Parents(parents) => parents.iter().collect(),
        Trigger::Schedule(_) => BTreeSet::new(),
    }
}

/// The dependency cycles that would exist if `jobs` were defined: each starts and ends with one of `jobs` and follows the
/// parents. If several cycles share jobs, at least one of them is returned. The time is proportional to the number of jobs and
/// parents.
pub(crate) fn cycles<'a>(state: &'a ClusterState, jobs: &'a [Job]) -> Vec<Vec<&'a JobName>> {
    let new: BTreeMap<&JobName, &Job> = jobs.iter().map(|job| (&job.name, job)).collect();
    let parents = |name: &JobName| {
        let job = new.get(name).copied().or_else(|| state.jobs.get(name).map(|entry| &entry.job));
        job.map(parents_of).unwrap_or_default().into_iter()
    };
    let mut cycles = Vec::new();
    // Jobs of the returned cycles, and of those that are ignored because they are connected with a returned one.
    let mut reported: BTreeSet<&JobName> = BTreeSet::new();
    // Visited jobs; `true` if the job is on the current path.
    let mut visited: BTreeMap<&JobName, bool> = BTreeMap::new();
    for first in new.keys().copied() {
        if visited.contains_key(first) {
            continue;
        }
        visited.insert(first, true);
        let mut path = vec![(first, parents(first))];
        while let Some((name, rest)) = path.last_mut() {
            let Some(parent) = rest.next() else {
                visited.insert(*name, false);
                path.pop();
                continue;
            };
            match visited.get(parent) {
                None => {
                    visited.insert(parent, true);
                    path.push((parent, parents(parent)));
                }
                Some(false) => {}
                Some(true) => {
                    let mut cycle: Vec<&JobName> = Vec::new();
                    let back = path.iter().rev().map(|(name, _)| *name);
                    // Ignore a cycle that shares a job with a reported one.
                    let is_separate = back.take_while(|name| !reported.contains(name)).any(|name| {
                        cycle.push(name);
                        name == parent
                    });
                    cycle.reverse();
                    let start = cycle.iter().position(|name| new.contains_key(name));
                    if start.is_some() || !is_separate {
                        reported.extend(&cycle);
                    }
                    if let Some(start) = start.filter(|_| is_separate) {
                        cycle.rotate_left(start);
                        cycle.push(cycle[0]);
                        cycles.push(cycle);
                    }
                }
            }
        }
    }
    cycles
}
