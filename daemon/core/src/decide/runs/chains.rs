//! The order of starts in a chain of jobs.

use crate::model::ids::JobName;
use crate::state::{ClusterState, Command};
use itertools::Itertools;

/// Orders the starts so that each job comes after its dependents. The start of a job sets its successes to zero in the records
/// of its dependents, which could then no longer start. `jobs` is sorted, and `starts` has the commands of each.
pub(super) fn children_first(state: &ClusterState, jobs: &[&JobName], mut starts: Vec<Vec<Command>>) -> Vec<Command> {
    let parents = |job: usize| {
        let names = state.jobs.get(jobs[job]).into_iter().flat_map(|entry| entry.record.parent_successes.keys());
        names.filter_map(|name| jobs.binary_search(&name).ok())
    };
    // Number of dependents that must still be inserted before each job.
    let mut children = vec![0_usize; jobs.len()];
    (0..jobs.len()).flat_map(parents).for_each(|parent| children[parent] += 1);
    let mut open: Vec<usize> = (0..jobs.len()).filter(|job| children[*job] == 0).collect_vec();
    let mut ordered = Vec::new();
    while let Some(job) = open.pop() {
        ordered.append(&mut starts[job]);
        for parent in parents(job) {
            children[parent] -= 1;
            if children[parent] == 0 {
                open.push(parent);
            }
        }
    }
    // Jobs that depend on each other have no order.
    ordered.extend(starts.into_iter().flatten());
    ordered
}
