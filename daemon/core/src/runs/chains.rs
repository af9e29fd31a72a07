//! The order of starts in a chain of jobs.

use crate::ids::JobName;
use crate::state::{ClusterState, Command};
use std::collections::BTreeMap;

/// Orders the starts so that each job comes after its dependents. The start of a job sets its successes to zero in the records
/// of its dependents, which could then no longer start.
pub(super) fn children_first(state: &ClusterState, mut starts: BTreeMap<&JobName, Vec<Command>>) -> Vec<Command> {
    let parents = |name: &JobName| state.jobs.get(name).into_iter().flat_map(|entry| entry.record.parent_successes.keys());
    // Number of dependents that must still be inserted before each job.
    let mut children: BTreeMap<&JobName, usize> = BTreeMap::new();
    for parent in starts.keys().flat_map(|name| parents(name)) {
        *children.entry(parent).or_default() += 1;
    }
    let mut open: Vec<&JobName> = starts.keys().copied().filter(|name| !children.contains_key(name)).collect();
    let mut ordered = Vec::new();
    while let Some(name) = open.pop() {
        ordered.extend(starts.remove(name).into_iter().flatten());
        for parent in parents(name) {
            let left = children.get_mut(parent).expect("each parent was counted");
            *left -= 1;
            if *left == 0 && starts.contains_key(parent) {
                open.push(parent);
            }
        }
    }
    // Jobs that depend on each other have no order.
    ordered.extend(starts.into_values().flatten());
    ordered
}
