//! Decides the next runs of the [repairs](crate::model::jobs::repair) in progress. A decision depends only on the replicated state, and a job
//! is marked as started together with its run, so a new leader neither repeats nor omits one.
//!
//! The runs are runs on request: they wait in the queue for other runs of their job, and for its pools. The leader proposes them after
//! those of [`runs`](crate::decide::runs), so a slot that is due starts between two runs of a backfill.

use crate::decide::runs::unused_id;
use crate::model::ids::JobName;
use crate::model::jobs::job::{Cause, Run};
use crate::model::jobs::repair::{Repair, RepairChange, RepairSlot, Step};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command, JobEntry};
use itertools::Itertools;

#[cfg(test)]
mod tests;

/// The commands that advance the repairs.
pub fn decide(state: &ClusterState, now: Timestamp) -> Vec<Command> {
    let mut commands = Vec::new();
    for (repair, slot) in state.repairs.values().filter_map(|repair| Some((repair, repair.current()?))) {
        let results = state.with_ruled_out(&repair.chain, slot);
        let pending = repair.chain.iter().filter(|(name, _)| !slot.steps.contains_key(*name));
        let released = pending.filter_map(|(name, parents)| {
            let entry = state.jobs.get(name).filter(|entry| !entry.job.disabled || *name == repair.tag.job)?;
            results.releases(parents, entry.job.policies.run_on).then_some(entry)
        });
        let released: Vec<&JobEntry> = released.collect_vec();
        if released.is_empty() && !slot.has(Step::Started) {
            let change = RepairChange::FinishSlot { tag: repair.tag.clone(), slot: slot.at };
            commands.push(Command::ChangeRepair { change: Box::new(change), at: now });
        }
        let admitted = released.into_iter().filter(|entry| admits_run(state, &entry.job.name));
        let starts = admitted.map(|entry| start(state, repair, slot, entry, now));
        commands.extend(starts.filter(|start| state.check_size_limit(std::slice::from_ref(start)).is_ok()));
    }
    commands
}

/// Whether the limits of the state allow one more run of a job.
fn admits_run(state: &ClusterState, job: &JobName) -> bool {
    !state.is_full() && state.runs_of_job(job).count() < state.bounds.runs_live as usize
}

fn start(state: &ClusterState, repair: &Repair, slot: &RepairSlot, entry: &JobEntry, now: Timestamp) -> Command {
    let job = &entry.job.name;
    let id = unused_id(entry, state.runs_of_job(job), now);
    let run = Run { due_at: Some(now), repair: Some(repair.tag.clone()), ..Run::new(job, id, slot.at, Cause::Manual, now) };
    let change = RepairChange::StartJob { tag: repair.tag.clone(), slot: slot.at, job: job.clone() };
    let (next, remaining) = (entry.record.next, entry.record.remaining);
    Command::Atomic(vec![
        Command::ChangeRepair { change: Box::new(change), at: now },
        Command::StartRun { run: Box::new(run), expected_next: next, next, remaining, at: now },
    ])
}
