//! Plans a [repair](crate::model::jobs::repair): which slots and jobs a request means, and which of them still have to run.
//!
//! A job runs for a slot unless it has succeeded for it, is running for it, or is disabled. A job that has not been started for the slot
//! also needs its other parents. If one of them is missing and the regular cycle is still at this slot, the job is *deferred* to that
//! cycle. In an older slot it is left out.

use crate::model::ids::JobName;
use crate::model::jobs::job::{Job, Run, RunState};
use crate::model::jobs::job_policies::RunOn;
use crate::model::jobs::repair::{Chain, JOBS_MAX, Repair, RepairKind, RepairSlot, RepairTag, SLOTS_MAX, STEPS_MAX, Step};
use crate::model::tasks::task::TaskState;
use crate::model::time::{Millis, Timestamp};
use crate::requests::job_change::parents_of;
use crate::state::{ClusterState, JobEntry};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// What a client requests for a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The kind of repair.
    pub kind: RepairKind,
    /// The job.
    pub job: JobName,
    /// For a backfill, the times of its slots. Otherwise the times among which the one slot is; `None`: the newest with a failure.
    pub times: Option<RangeInclusive<Timestamp>>,
    /// Whether no other job runs.
    pub only: bool,
    /// Whether jobs also run for slots for which they have succeeded.
    pub all: bool,
}

/// Each job's last start for each slot.
#[derive(Debug, Clone, Default)]
pub struct Results(BTreeMap<JobName, BTreeMap<Timestamp, Start>>);

/// A run of a job. Of those for one slot, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Start {
    is_unfinished: bool,
    queued_at: Timestamp,
    step: Step,
    finished_at: Option<Timestamp>,
}

/// What a request would do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The repair to start; `None` if there is nothing to do.
    pub repair: Option<Repair>,
    /// The jobs of the chain, parents first.
    pub jobs: Vec<JobName>,
    /// All slots, with the jobs that would run if none fails as [`Step::Started`].
    pub slots: Vec<RepairSlot>,
    /// The expected duration, if every job that runs has a usual one.
    pub duration: Option<Millis>,
}

/// Why a request cannot be planned.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages explain them")]
pub enum PlanError {
    #[error("there is no job {0}")]
    UnknownJob(JobName),
    #[error("{0} is in progress")]
    InProgress(RepairTag),
    #[error("no failed run is left to repair")]
    NoFailure,
    #[error("no job waits for the failed run")]
    NothingBehind,
    #[error("the job has no slots, because it does not follow exactly one job with a schedule")]
    NoSchedule,
    #[error("no slot has been due from {} to {}", .0.start(), .0.end())]
    NoSlot(RangeInclusive<Timestamp>),
    #[error("there are several slots at that time, such as {0} and {1}")]
    SeveralSlots(Timestamp, Timestamp),
    #[error("this time range has more than {max} slots, the maximum for a backfill of {jobs} job(s)")]
    TooManySlots { max: usize, jobs: usize, last_allowed: Timestamp },
    #[error("the chain has more than {JOBS_MAX} jobs, the maximum for a repair")]
    TooManyJobs,
}

impl Results {
    /// Adds a run that was queued at `queued_at`. Of the runs of one start on several nodes, the worst counts.
    pub fn add(&mut self, job: &JobName, slot: Timestamp, queued_at: Timestamp, finished_at: Option<Timestamp>, step: Step) {
        let start = Start { is_unfinished: finished_at.is_none(), queued_at, step, finished_at };
        let known = self.0.entry(job.clone()).or_default().entry(slot).or_insert(start);
        *known = (*known).max(start);
    }

    /// Adds a run, unless it was removed from the queue before its first attempt.
    pub fn add_run(&mut self, run: &Run) {
        let (finished_at, step) = match run.state {
            RunState::Done { state: TaskState::Dropped, .. } if run.attempt == 0 => return,
            RunState::Done { state: TaskState::Finished, at } => (Some(at), Step::Succeeded),
            RunState::Done { state: TaskState::Killed, at } => (Some(at), Step::Cancelled),
            RunState::Done { at, .. } => (Some(at), Step::Failed),
            _ => (None, Step::Started),
        };
        self.add(&run.job, run.slot, run.queued_at, finished_at, step);
    }
}

/// The jobs whose results a plan for this job reads: the chains that it belongs to, and their other parents.
///
/// # Errors
/// The job does not exist, or these are too many.
pub fn relatives(state: &ClusterState, request: &Request) -> Result<BTreeSet<JobName>, PlanError> {
    let members = members(state, request)?;
    let parents = members.iter().flat_map(|name| parents_in(state, name));
    Ok(parents.chain(members.iter().copied()).cloned().collect::<BTreeSet<_>>())
}

/// The jobs with a schedule that a job is, or follows.
pub fn scheduled_roots<'a>(state: &'a ClusterState, job: &'a JobName) -> Vec<&'a JobEntry> {
    let ancestors = reach([job], |name| parents_in(state, name)).into_iter().filter_map(|name| state.jobs.get(name));
    ancestors.filter(|entry| entry.job.schedules().next().is_some()).collect_vec()
}

/// Plans a request. `results`: what the history has about the [`relatives`]. The runs in the state are added.
///
/// # Errors
/// The request names nothing to repair, or too much, or another repair has one of its jobs.
pub fn plan(state: &ClusterState, request: &Request, mut results: Results, now: Timestamp) -> Result<Plan, PlanError> {
    let members = members(state, request)?;
    for entry in relatives(state, request)?.iter().filter_map(|name| state.jobs.get(name)) {
        state.runs_of_job(&entry.job.name).chain(entry.record.history.iter()).for_each(|run| results.add_run(run));
    }
    let check_free = |job: &JobName| state.repair_of(job).map_or(Ok(()), |other| Err(PlanError::InProgress(other.tag.clone())));
    check_free(&request.job)?;
    let planner = Planner { state, request, results, members, roots: scheduled_roots(state, &request.job), now };
    let plan = match (request.kind, &request.times) {
        (RepairKind::Backfill, times) => planner.backfill(times.clone().unwrap_or(now..=now))?,
        (_, Some(times)) => planner.given_slot(times)?,
        (_, None) => planner.newest_failure()?,
    };
    plan.jobs.iter().try_for_each(check_free)?;
    if request.kind == RepairKind::Skip && plan.repair.is_none() {
        return Err(PlanError::NothingBehind);
    }
    Ok(plan)
}

struct Planner<'a> {
    state: &'a ClusterState,
    request: &'a Request,
    results: Results,
    /// The jobs that the chain is taken from.
    members: BTreeSet<&'a JobName>,
    roots: Vec<&'a JobEntry>,
    now: Timestamp,
}

impl<'a> Planner<'a> {
    fn backfill(&self, times: RangeInclusive<Timestamp>) -> Result<Plan, PlanError> {
        let [root] = self.roots[..] else { return Err(PlanError::NoSchedule) };
        let jobs = self.members.len();
        let max = SLOTS_MAX.min(STEPS_MAX / jobs);
        let slots: Vec<Timestamp> = self.past_slots(root, &times).take(max + 1).collect_vec();
        match slots.len() {
            0 => Err(PlanError::NoSlot(times)),
            count if count > max => Err(PlanError::TooManySlots { max, jobs, last_allowed: slots[max - 1] }),
            _ => Ok(self.plan(&self.members, &slots)),
        }
    }

    fn given_slot(&self, times: &RangeInclusive<Timestamp>) -> Result<Plan, PlanError> {
        let mut slots = self.failed_slots();
        slots.retain(|slot| times.contains(slot));
        if slots.is_empty() && self.request.kind == RepairKind::Skip {
            return Err(PlanError::NoFailure);
        }
        if slots.is_empty() {
            slots.extend(self.roots.iter().flat_map(|root| self.past_slots(root, times).take(2)));
        }
        if slots.is_empty() {
            slots.extend(self.members.iter().flat_map(|job| self.results_in(job, times.clone())).map(|(slot, _)| slot));
        }
        match (slots.pop_first(), slots.pop_first()) {
            (None, _) => Err(PlanError::NoSlot(times.clone())),
            (Some(first), Some(second)) => Err(PlanError::SeveralSlots(first, second)),
            (Some(slot), None) => Ok(self.plan_one(slot)),
        }
    }

    fn newest_failure(&self) -> Result<Plan, PlanError> {
        let is_repaired = |slot: &RepairSlot| {
            slot.steps.iter().any(|(job, step)| *step == Step::Started && self.has_failed(job, slot.at))
                || self.request.kind == RepairKind::Skip
        };
        let newest = self.failed_slots().into_iter().rev().take(STEPS_MAX / self.members.len());
        newest.map(|slot| self.plan_one(slot)).find(|plan| plan.slots.iter().any(is_repaired)).ok_or(PlanError::NoFailure)
    }

    /// The slots with a failure that the request could mean.
    fn failed_slots(&self) -> BTreeSet<Timestamp> {
        let jobs = self.members.iter().filter(|job| self.request.kind != RepairKind::Skip || ***job == self.request.job);
        let results = jobs.flat_map(|job| self.results_in(job, Timestamp(i64::MIN)..=Timestamp(i64::MAX)));
        results.filter(|(_, step)| *step > Step::Succeeded).map(|(slot, _)| slot).collect()
    }

    /// The slots of a job in a time range that its schedule no longer starts.
    fn past_slots(&self, root: &'a JobEntry, times: &RangeInclusive<Timestamp>) -> impl Iterator<Item = Timestamp> + use<'a> {
        let JobEntry { job, record } = root;
        let before_next = record.next.filter(|_| !job.disabled).map(|next| next - Millis(1));
        let last_of_all = record.last_slot.filter(|_| record.remaining == Some(0));
        let last = before_next.into_iter().chain(last_of_all).fold(self.now.min(*times.end()), Timestamp::min);
        let slots = std::iter::successors(job.slot_at_or_after(*times.start()), move |slot| job.slot_after(*slot));
        slots.take_while(move |slot| *slot <= last)
    }

    /// The plan for the jobs that have this slot, and those that follow them.
    fn plan_one(&self, slot: Timestamp) -> Plan {
        let is_scheduled = |job: &JobName| {
            self.request.times.is_some()
                && self.roots.iter().any(|root| root.job.name == *job && self.past_slots(root, &(slot..=slot)).next().is_some())
        };
        let heads = self.members.iter().copied().filter(|job| self.result(job, slot).is_some() || is_scheduled(job));
        let jobs = if self.request.only {
            self.members.clone()
        } else {
            reach(heads, |job| self.state.children_of(job).collect_vec())
        };
        self.plan(&jobs, &[slot])
    }

    fn plan(&self, jobs: &BTreeSet<&'a JobName>, slots: &[Timestamp]) -> Plan {
        let in_chain = |job: &JobName| {
            parents_in(self.state, job).into_iter().filter(|parent| jobs.contains(parent)).cloned().collect::<BTreeSet<_>>()
        };
        let chain: Chain = jobs.iter().map(|job| ((*job).clone(), in_chain(job))).collect();
        let order: Vec<&JobEntry> = parents_first(&chain).into_iter().filter_map(|job| self.state.jobs.get(job)).collect_vec();
        let (mut to_do, mut previews, mut duration) = (Vec::new(), Vec::new(), Some(Millis(0)));
        for slot in slots.iter().map(|slot| self.plan_slot(&chain, &order, *slot)) {
            let (preview, span) = preview(&chain, &order, &slot);
            if preview.has(Step::Started) || (self.request.kind == RepairKind::Skip && slot.has(Step::Deferred)) {
                to_do.push(slot);
            }
            previews.push(preview);
            duration = duration.zip(span).map(|(sum, span)| Millis(sum.0.saturating_add(span.0)));
        }
        let last = self.state.repairs.get(&self.request.job).map(|last| last.tag.at + Millis(1));
        let tag =
            RepairTag { kind: self.request.kind, job: self.request.job.clone(), at: self.now.max(last.unwrap_or_default()) };
        let slots_planned = u32::try_from(to_do.len()).expect("the number of slots is limited");
        let repair = Repair { tag, chain, slots: to_do, slots_planned, slots_done: 0, end: None };
        let jobs = order.iter().map(|entry| entry.job.name.clone()).collect();
        Plan { repair: Some(repair).filter(|_| slots_planned > 0), jobs, slots: previews, duration }
    }

    fn plan_slot(&self, chain: &Chain, order: &[&JobEntry], at: Timestamp) -> RepairSlot {
        let Request { kind, job: requested, only, all, .. } = self.request;
        let next = self.roots.iter().filter_map(|root| root.job.slot_after(at)).min();
        let is_current = self.state.is_cycle_at(chain, at);
        let without_schedule = if is_current { self.now } else { at };
        let horizon = next.map_or(without_schedule, |next| Timestamp(at.0.midpoint(next.0))) + Millis(1);
        let mut slot = RepairSlot { at, horizon, steps: BTreeMap::new() };
        // The jobs that also follow another root, and those that follow a skipped job.
        let (mut joined, mut behind) = (BTreeSet::new(), [requested].into_iter().collect::<BTreeSet<_>>());
        for entry in order {
            let (job, name, run_on) = (&entry.job, &entry.job.name, entry.job.policies.run_on);
            let parents = &chain[name];
            let others: Vec<&JobName> = parents_of(job).into_iter().filter(|parent| !parents.contains(*parent)).collect_vec();
            if !parents.is_empty() && (!others.is_empty() || parents.iter().any(|parent| joined.contains(parent))) {
                joined.insert(name);
            }
            if parents.iter().any(|parent| behind.contains(parent)) {
                behind.insert(name);
            }
            // Its run has the newest slot of its roots.
            let of_other_root = || {
                let next = next.filter(|_| joined.contains(name) && slot.releases(parents, run_on))?;
                self.results_in(name, at..=next - Millis(1)).next().map(|(_, step)| step)
            };
            let result = self.result(name, at).or_else(of_other_root);
            let is_excluded = (job.disabled && name != requested) || (*kind == RepairKind::Skip && !behind.contains(name));
            let is_missing = |parent: &JobName| matches!(slot.steps.get(parent), Some(Step::LeftOut | Step::Deferred));
            let has_other = |parent: &&JobName| self.has_other_parent(entry, parent, &slot, is_current);
            let is_blocked = || match run_on {
                RunOn::Failure => parents.is_empty() && !others.is_empty() && !others.iter().any(has_other),
                RunOn::Success | RunOn::Always => parents.iter().any(is_missing) || !others.iter().all(has_other),
            };
            let is_about_to_start = entry.record.is_released(run_on) && entry.record.slot_of_parents() == Some(at);
            let step = match result {
                Some(Step::Started) => Step::LeftOut,
                Some(Step::Succeeded) if !*all || is_excluded => Step::Succeeded,
                Some(_) if name == requested && *kind == RepairKind::Skip => Step::Succeeded,
                Some(_) if name != requested && *kind != RepairKind::Backfill && self.was_skipped(job, at) => Step::Succeeded,
                Some(Step::Tolerated) if is_excluded => Step::Tolerated,
                _ if is_excluded => Step::LeftOut,
                None if is_about_to_start => Step::LeftOut,
                None if !(*only && *kind == RepairKind::Rerun) && is_blocked() => {
                    if is_current {
                        Step::Deferred
                    } else {
                        Step::LeftOut
                    }
                }
                _ => continue,
            };
            slot.steps.insert(name.clone(), step);
        }
        slot
    }

    /// Whether a parent outside the chain has the result for a slot that its child needs.
    fn has_other_parent(&self, child: &JobEntry, parent: &JobName, slot: &RepairSlot, is_current: bool) -> bool {
        let counts = |step: Step| step.counts_for(child.job.policies.run_on);
        if let Some(step) = self.result(parent, slot.at) {
            return counts(step) || counted_slot(child, parent) == Some(slot.at);
        }
        if is_current && self.state.newest_regular_slot(parent).is_none_or(|newest| newest < slot.horizon) {
            return child.record.parent_successes.get(parent).is_some_and(|count| *count > 0);
        }
        // A slot that is older than the history is not held back.
        let newest = self.results_in(parent, Timestamp(i64::MIN)..=slot.horizon - Millis(1)).next_back();
        counts(newest.map_or(Step::Succeeded, |(_, step)| step))
    }

    /// Whether the chain has continued behind a job that has failed without `softError`.
    fn was_skipped(&self, job: &Job, slot: Timestamp) -> bool {
        let children = self.state.children_of(&job.name).filter_map(|child| self.state.jobs.get(child));
        let failed_at = self.start_for(&job.name, slot).and_then(|start| start.finished_at);
        let has_continued = |child: &JobEntry| {
            self.start_for(&child.job.name, slot).map(|start| start.queued_at) > failed_at
                || counted_slot(child, &job.name) == Some(slot)
        };
        !job.soft_error && children.filter(|child| child.job.policies.run_on == RunOn::Success).any(has_continued)
    }

    fn start_for(&self, job: &JobName, slot: Timestamp) -> Option<&Start> {
        self.results.0.get(job)?.get(&slot)
    }

    fn has_failed(&self, job: &JobName, slot: Timestamp) -> bool {
        self.result(job, slot) > Some(Step::Succeeded)
    }

    fn result(&self, job: &JobName, slot: Timestamp) -> Option<Step> {
        self.results_in(job, slot..=slot).next().map(|(_, step)| step)
    }

    fn results_in(
        &self,
        job: &JobName,
        slots: RangeInclusive<Timestamp>,
    ) -> impl DoubleEndedIterator<Item = (Timestamp, Step)> + '_ {
        let is_soft = self.state.jobs.get(job).is_some_and(|entry| entry.job.soft_error);
        let results = self.results.0.get(job).filter(|_| !slots.is_empty()).map(|results| results.range(slots));
        let tolerate = move |step: Step| if is_soft && step == Step::Failed { Step::Tolerated } else { step };
        results.into_iter().flatten().map(move |(slot, start)| (*slot, tolerate(start.step)))
    }
}

/// The jobs that a request may run.
fn members<'a>(state: &'a ClusterState, request: &'a Request) -> Result<BTreeSet<&'a JobName>, PlanError> {
    let job = &request.job;
    if !state.jobs.contains_key(job) {
        return Err(PlanError::UnknownJob(job.clone()));
    }
    let heads = match request.kind {
        _ if request.only => return Ok([job].into_iter().collect::<BTreeSet<_>>()),
        RepairKind::Backfill => [job].into_iter().collect::<BTreeSet<_>>(),
        RepairKind::Rerun | RepairKind::Skip => reach([job], |name| parents_in(state, name)),
    };
    let members = reach(heads, |name| state.children_of(name).collect_vec());
    if members.len() > JOBS_MAX { Err(PlanError::TooManyJobs) } else { Ok(members) }
}

/// The parents of a job that exist.
fn parents_in<'a>(state: &'a ClusterState, job: &JobName) -> Vec<&'a JobName> {
    let parents = state.jobs.get(job).into_iter().flat_map(|entry| parents_of(&entry.job));
    parents.filter(|parent| state.jobs.contains_key(*parent)).collect_vec()
}

/// These jobs, and all that can be reached from them.
fn reach<'a>(
    from: impl IntoIterator<Item = &'a JobName>,
    next: impl Fn(&JobName) -> Vec<&'a JobName>,
) -> BTreeSet<&'a JobName> {
    let (mut reached, mut open) = (BTreeSet::new(), Vec::from_iter(from));
    while let Some(job) = open.pop() {
        if reached.insert(job) {
            open.extend(next(job));
        }
    }
    reached
}

fn parents_first(chain: &Chain) -> Vec<&JobName> {
    let (mut order, mut placed) = (Vec::new(), BTreeSet::new());
    loop {
        let ready =
            chain.iter().filter(|(job, parents)| !placed.contains(job) && parents.iter().all(|parent| placed.contains(parent)));
        let ready: Vec<&JobName> = ready.map(|(job, _)| job).collect_vec();
        if ready.is_empty() {
            return order;
        }
        placed.extend(ready.iter().copied());
        order.extend(ready);
    }
}

/// The slot of the result of a parent that the regular cycle has counted for a child.
fn counted_slot(child: &JobEntry, parent: &JobName) -> Option<Timestamp> {
    child.record.parent_successes.get(parent).filter(|count| **count > 0)?;
    child.record.parent_slots.get(parent).copied()
}

/// A slot with the jobs that run if none fails, and the usual duration of its longest path.
fn preview(chain: &Chain, order: &[&JobEntry], planned: &RepairSlot) -> (RepairSlot, Option<Millis>) {
    let (mut played, mut preview) = (planned.clone(), planned.clone());
    let (mut ends, mut is_known) = (BTreeMap::<&JobName, u64>::new(), true);
    for JobEntry { job, record } in order.iter().copied().filter(|entry| !planned.steps.contains_key(&entry.job.name)) {
        let parents = &chain[&job.name];
        let is_released = played.releases(parents, job.policies.run_on);
        preview.steps.insert(job.name.clone(), if is_released { Step::Started } else { Step::LeftOut });
        if is_released {
            played.steps.insert(job.name.clone(), Step::Succeeded);
            let usual = record.usual_duration();
            is_known &= usual.is_some();
            let start = parents.iter().filter_map(|parent| ends.get(parent)).max().copied().unwrap_or(0);
            ends.insert(&job.name, start.saturating_add(usual.unwrap_or_default().0));
        } else if let Some(step) = played.rules_out(parents, job.policies.run_on) {
            played.steps.insert(job.name.clone(), step);
        }
    }
    (preview, is_known.then(|| Millis(ends.into_values().max().unwrap_or(0))))
}
