//! The state of each job, and since when a failed parent keeps it from running.

use super::job_notes;
use drover_api::drover::JobState;
use drover_core::decide::runs;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::{Run, RunState};
use drover_core::model::jobs::job_policies::RunOn;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::{ClusterState, JobEntry};
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// How long a queued run counts as running: the leader usually starts it with its next decision.
const START_TIMEOUT: Millis = Millis::from_secs(2);

/// The states of all jobs at one time. Computing them reads all jobs, so do it once for several.
pub(crate) struct JobStates<'a> {
    live: BTreeMap<&'a JobName, Vec<&'a Run>>,
    /// Jobs that wait for a failed parent, or for the dependents of one, with the time of the failure and the job that failed.
    held_up: BTreeMap<&'a JobName, (Timestamp, &'a JobName)>,
    pub(super) now: Timestamp,
}

impl<'a> JobStates<'a> {
    pub(crate) fn new(state: &'a ClusterState, now: Timestamp) -> Self {
        let mut live: BTreeMap<&JobName, Vec<&Run>> = BTreeMap::new();
        for run in state.runs.values() {
            live.entry(&run.job).or_default().push(run);
        }
        Self { live, held_up: held_up(state), now }
    }

    /// The state of one job.
    pub(crate) fn of(&self, entry: &JobEntry) -> JobState {
        state_of(entry, self.live(&entry.job.name), self.held_up.contains_key(&entry.job.name), self.now)
    }

    /// The runs of a job that have not terminated, oldest first.
    pub(crate) fn live(&self, job: &JobName) -> &[&'a Run] {
        self.live.get(job).map_or(&[], Vec::as_slice)
    }

    /// What a job waits for, if it waits, and since when it has failed or waits.
    pub(crate) fn cause(&self, state: &ClusterState, entry: &JobEntry) -> (Option<String>, Option<Timestamp>) {
        let name = &entry.job.name;
        match self.of(entry) {
            JobState::Failed => (None, entry.record.failing_since()),
            JobState::Disabled if entry.record.is_held() => (Some("disabled until its apps are up".to_owned()), None),
            JobState::Disabled => {
                let reason = job_notes::disabled_after(entry);
                let since = entry.record.last_error.filter(|_| reason.is_some());
                (reason, since)
            }
            JobState::Running if self.live(name).iter().all(|run| run.awaits_callback()) => {
                (Some("waits for its callback".to_owned()), self.live(name).iter().filter_map(|run| run.ended_at).min())
            }
            JobState::Waiting => match self.live(name).iter().min_by_key(|run| run.queued_at) {
                Some(run) => (Some(format!("waits for {}", awaited(runs::wait_of(state, run).as_ref()))), Some(run.queued_at)),
                None => {
                    let awaited = entry.record.parents_awaited().filter_map(|parent| state.jobs.get(parent));
                    let blocking = awaited.filter(|parent| self.is_held_up_by(entry, parent));
                    let names: Vec<&str> = blocking.map(|parent| parent.job.name.as_str()).collect_vec();
                    (Some(format!("waits for {}", names.join(", "))), self.held_up.get(name).map(|(since, _)| *since))
                }
            },
            _ => (None, None),
        }
    }

    /// The job whose failure keeps this one from running.
    pub(crate) fn failed_ancestor(&self, job: &JobName) -> Option<&'a JobName> {
        self.held_up.get(job).map(|(_, failed)| *failed)
    }

    /// Whether a job waits for `parent` because that has failed, or waits for a failed parent itself.
    pub(crate) fn is_held_up_by(&self, job: &JobEntry, parent: &JobEntry) -> bool {
        let name = &parent.job.name;
        (holds_up(parent).is_some() && awaits(job, name, true)) || (self.held_up.contains_key(name) && awaits(job, name, false))
    }
}

/// What a queued run waits for, in a few words.
pub(super) fn awaited(wait: Option<&runs::Wait>) -> String {
    match wait {
        Some(runs::Wait::Pool { name, .. }) => format!("the pool {name}"),
        Some(runs::Wait::Run(_) | runs::Wait::Replaced(_)) => "the run before it to end".to_owned(),
        Some(runs::Wait::Nodes) => "a node that fits its constraints".to_owned(),
        Some(runs::Wait::Callback { .. }) => "its callback".to_owned(),
        Some(runs::Wait::Unreachable(host)) => format!("its node {host}"),
        None => "a node with free resources".to_owned(),
    }
}

/// The state of a job with these `live` runs. `is_held_up`: it waits for a failed parent.
fn state_of(entry: &JobEntry, live: &[&Run], is_held_up: bool, now: Timestamp) -> JobState {
    let JobEntry { job, record } = entry;
    // A run counts as running between two attempts, too.
    let waits = |run: &Run| match run.state {
        RunState::Queued { not_before } => not_before.max(run.queued_at) + START_TIMEOUT <= now,
        _ => false,
    };
    match () {
        () if live.iter().any(|run| !waits(run)) => JobState::Running,
        () if !live.is_empty() => JobState::Waiting,
        () if job.disabled => JobState::Disabled,
        () if record.errors_since_success > 0 => JobState::Failed,
        () if is_held_up => JobState::Waiting,
        () if record.last_success.is_some() => JobState::Succeeded,
        () => JobState::Idle,
    }
}

fn held_up(state: &ClusterState) -> BTreeMap<&JobName, (Timestamp, &JobName)> {
    let failed = state.jobs.iter().filter_map(|(name, entry)| Some(Reverse((holds_up(entry)?, name, name))));
    // The oldest failure first, because a job has waited since then.
    let mut open: BinaryHeap<Reverse<(Timestamp, &JobName, &JobName)>> = failed.collect();
    let mut held_up = BTreeMap::new();
    while let Some(Reverse((since, parent, failed))) = open.pop() {
        for child in state.children_of(parent) {
            if state
                .jobs
                .get(child)
                .is_some_and(|entry| awaits(entry, parent, parent == failed || state.has(Feature::RuledOutJobs)))
                && !held_up.contains_key(child)
            {
                held_up.insert(child, (since, failed));
                open.push(Reverse((since, child, failed)));
            }
        }
    }
    held_up
}

/// Since when the failure of a job keeps its dependents from running. Soft errors do not.
fn holds_up(entry: &JobEntry) -> Option<Timestamp> {
    entry.record.failing_since().filter(|_| !entry.job.soft_error)
}

/// Whether a job waits for `parent`, which `has_failed` or counts as failed, or else cannot start.
fn awaits(entry: &JobEntry, parent: &JobName, has_failed: bool) -> bool {
    let needs_more = match entry.job.policies.run_on {
        RunOn::Success => true,
        RunOn::Always => !has_failed,
        RunOn::Failure => false,
    };
    needs_more && !entry.job.disabled && entry.record.parent_successes.get(parent) == Some(&0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::drover::tests::{NOW, cluster, fail};
    use drover_core::model::ids::{RunId, TaskId};
    use drover_core::model::jobs::job::{Cause, Job, JobRecord};
    use drover_core::model::tasks::task::TaskState;

    fn run(state: RunState) -> Run {
        let etl = JobName::parse("etl").unwrap();
        Run { state, ..Run::new(&etl, RunId::of(&etl, 0), Timestamp(0), Cause::Slot, NOW - Millis::from_secs(60)) }
    }

    #[test]
    fn the_most_important_state_wins() {
        let active = || run(RunState::Active { task: TaskId::new("t") });
        let queued = |not_before| run(RunState::Queued { not_before });
        let (long_ago, later) = (NOW - Millis::from_secs(60), NOW + Millis::from_secs(60));
        let ended = run(RunState::AttemptEnded { state: TaskState::Failed, at: NOW });
        let record =
            |errors_since_success, last_success| JobRecord { errors_since_success, last_success, ..JobRecord::default() };
        let (new, good, bad) = (record(0, None), record(0, Some(NOW)), record(3, Some(NOW)));
        let job = &cluster(&[("etl", "")]).jobs["etl"].job;
        for (record, live, disabled, is_held_up, expect) in [
            (&new, vec![], false, false, JobState::Idle),
            (&good, vec![], false, false, JobState::Succeeded),
            (&bad, vec![], false, false, JobState::Failed),
            (&bad, vec![], true, false, JobState::Disabled),
            (&bad, vec![], false, true, JobState::Failed),
            (&good, vec![], false, true, JobState::Waiting),
            (&good, vec![], true, true, JobState::Disabled),
            (&bad, vec![active()], true, true, JobState::Running),
            (&bad, vec![ended], false, false, JobState::Running),
            (&good, vec![queued(long_ago)], false, false, JobState::Waiting),
            (&good, vec![queued(NOW)], false, false, JobState::Running),
            (&good, vec![queued(later)], false, false, JobState::Running),
            (&good, vec![queued(long_ago), active()], false, false, JobState::Running),
        ] {
            let entry = JobEntry { job: Job { disabled, ..job.clone() }, record: record.clone() };
            let live: Vec<&Run> = live.iter().collect();
            let is = state_of(&entry, &live, is_held_up, NOW);
            assert_eq!(is, expect, "{live:?} disabled {disabled} held up {is_held_up} {record:?}");
        }
    }

    #[test]
    fn a_job_that_follows_failures_does_not_wait_for_a_failed_parent() {
        let mut state =
            cluster(&[("load", ""), ("report", "load"), ("alarm", "load,report"), ("tidy", "load"), ("end", "report")]);
        for (name, run_on) in [("alarm", RunOn::Failure), ("tidy", RunOn::Always), ("end", RunOn::Always)] {
            state.jobs.get_mut(name).unwrap().job.policies.run_on = run_on;
        }
        fail(&mut state, "load");
        for (version, end) in [(12, "waiting"), (13, "idle")] {
            state.version = drover_core::state::ClusterVersion(version);
            let states = JobStates::new(&state, NOW);
            let labels = ["alarm", "tidy", "report", "end"].map(|name| states.of(&state.jobs[name]).label());
            assert_eq!(labels, ["idle", "idle", "waiting", end]);
        }
    }

    #[test]
    fn a_failure_holds_up_all_dependents() {
        let mut state = cluster(&[
            ("load", ""),
            ("rates", ""),
            ("report", "load,rates"),
            ("mail", "report"),
            ("off", "load"),
            ("free", "rates"),
        ]);
        state.jobs.get_mut("off").unwrap().job.disabled = true;
        let held = |state: &ClusterState| -> Vec<(String, Timestamp)> {
            held_up(state).into_iter().map(|(name, (since, _))| (name.to_string(), since)).collect()
        };
        assert_eq!(held(&state), []);
        let since = fail(&mut state, "load");
        assert_eq!(held(&state), [("mail".into(), since), ("report".into(), since)]);
        let earlier = since - Millis(10);
        fail(&mut state, "rates");
        state.jobs.get_mut("rates").unwrap().record.last_error = Some(earlier);
        assert_eq!(held(&state), ["free", "mail", "report"].map(|name| (name.into(), earlier)));
        state.jobs.get_mut("rates").unwrap().job.soft_error = true;
        state.jobs.get_mut("report").unwrap().record.parent_successes.insert(JobName::parse("load").unwrap(), 1);
        assert_eq!(held(&state), [], "one has a soft error, the other has succeeded since");
    }
}
