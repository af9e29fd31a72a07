//! The policies of a job: how they are read, checked against each other, and shown. Chronos' API only sets `async` and
//! `dataProcessingJobType`. It ignores the others in requests, as earlier releases did, and an update keeps them.

use crate::field::Read::{Any, Joint, Own};
use crate::field::{self, Field};
use crate::read::{JsonField, set};
use crate::schema::parts::{self, boolean, map, whole};
use crate::units::period;
use crate::validation::ValidationErrors;
use drover_core::model::apps::app::Constraint;
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::{Job, Trigger};
use drover_core::model::jobs::job_policies::{
    LATENESS_MIN, MISSED_MAX, Missed, Overlap, POOL_NAME_BYTES_MAX, POOLS_MAX, Policies, RunOn, SPREAD_MAX,
};
use drover_core::model::time::Millis;
use itertools::Itertools;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The words of each choice, the default first. `None` is `concurrent`.
const MISSED: [(&str, Missed); 3] = [("latest", Missed::Latest), ("skip", Missed::Skip), ("all", Missed::All)];
const OVERLAP: [(&str, Option<Overlap>); 4] =
    [("wait", Some(Overlap::Wait)), ("skip", Some(Overlap::Skip)), ("replace", Some(Overlap::Replace)), ("allow", None)];
const RUN_ON: [(&str, RunOn); 3] = [("success", RunOn::Success), ("failure", RunOn::Failure), ("always", RunOn::Always)];

/// Largest `disableAfter`, and largest limit of a pool.
const COUNT_MAX: u32 = 1_000_000;

/// The policies that differ from their defaults.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(super) struct PoliciesView<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    missed: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    missed_max: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    start_deadline: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    overlap: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_backoff: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_delay_max: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    disable_after: Option<u32>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pools: &'a BTreeMap<String, u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    spread: Option<String>,
    /// All schedules, if there are several. `schedule` is the first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    schedules: Vec<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    every_node: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    run_on: Option<&'static str>,
}

impl<'a> PoliciesView<'a> {
    pub(super) fn of(job: &'a Job) -> Self {
        let policies = &job.policies;
        Self {
            missed: word_of(&MISSED, &policies.missed),
            missed_max: policies.missed_max,
            start_deadline: policies.start_deadline.map(period),
            overlap: word_of(&OVERLAP, &Some(policies.overlap)),
            retry_backoff: policies.retry_backoff_milli.map(|milli| f64::from(milli) / 1000.0),
            retry_delay_max: policies.retry_delay_max.map(period),
            disable_after: policies.disable_after,
            pools: &policies.pools,
            spread: policies.spread.map(period),
            schedules: several_schedules(job),
            every_node: policies.every_node.then_some(true),
            run_on: run_on(job),
        }
    }
}

/// The texts of all schedules of a job that has more than one.
pub fn several_schedules(job: &Job) -> Vec<&str> {
    let all = job.schedules().filter(|_| !job.policies.more_schedules.is_empty());
    all.map(|schedule| schedule.text.as_str()).collect_vec()
}

/// `failure` or `always`, unless the job runs after the success of its parents.
pub fn run_on(job: &Job) -> Option<&'static str> {
    word_of(&RUN_ON, &job.policies.run_on)
}

#[rustfmt::skip]
pub(crate) const FIELDS: &[Field<Policies>] = &[
    ("overlap", || choice_schema(&OVERLAP), "What happens when the job is to start while an earlier run is still active. allow means the same as concurrent = true. Default: wait.", Joint),
    ("async", boolean, "If true, a successful command only starts the work, and the attempt waits for its result in a request PUT /scheduler/task/$MESOS_TASK_ID.",
        Any(|at, policies, errors| policies.is_async = read_flag(at, errors))),
    ("dataProcessingJobType", boolean, "Whether the job's tasks may report through Chronos' API how many elements they have processed.",
        Any(|at, policies, errors| policies.counts_elements = read_flag(at, errors))),
    ("startDeadline", parts::period, "If the run for a scheduled time has not been launched this long after that time, it is skipped.",
        Own(|at, policies, errors| policies.start_deadline = read_start_deadline(at, errors))),
    ("retryDelayMax", parts::period, "With retryBackoff: the longest delay before a retry. Default: 1 h.",
        Own(|at, policies, errors| policies.retry_delay_max = at.period(errors))),
    ("spread", parts::period, "Delays each start by up to this time, so that jobs with the same schedule do not start together. The delay follows from the job's name, and is always the same.",
        Own(|at, policies, errors| policies.spread = read_spread(at, errors))),
    ("retryBackoff", || json!({ "type": "number", "minimum": 1, "maximum": 10 }), "Each retry waits this many times longer than the one before. Default: 1.",
        Own(|at, policies, errors| policies.retry_backoff_milli = read_backoff(at, errors))),
    ("missed", || choice_schema(&MISSED), "Which scheduled times still get a run when they are more than epsilon late. Default: latest.",
        Own(|at, policies, errors| set(&mut policies.missed, choice(at, &MISSED, errors)))),
    ("missedMax", whole, "With missed = all: how many of the newest missed times get a run, at most 1000. Default: 100.",
        Own(|at, policies, errors| policies.missed_max = at.whole(errors, 1..=MISSED_MAX))),
    ("disableAfter", whole, "The job is disabled after this many failed runs in a row.",
        Own(|at, policies, errors| policies.disable_after = at.whole(errors, 1..=COUNT_MAX))),
    ("pools", || map(whole()), "Limits that the job shares with other jobs of its group: the name of each pool, with the most runs that the pool's jobs may have active together.",
        Own(|at, policies, errors| policies.pools = pools(at, errors))),
    ("everyNode", boolean, "If true, each start of the job makes one run on every node that fits the job's constraints.",
        Own(|at, policies, errors| set(&mut policies.every_node, at.boolean(errors)))),
    ("runOn", || choice_schema(&RUN_ON), "When a job with parents runs: after all have succeeded (success), after one has failed (failure), or after all have finished (always). Default: success.",
        Own(|at, policies, errors| set(&mut policies.run_on, choice(at, &RUN_ON, errors)))),
];

/// Reads the policies, except further schedules. Sets `concurrent` if `overlap` says so.
pub(super) fn read(at: &JsonField<'_>, concurrent: &mut bool, errors: &mut ValidationErrors) -> Policies {
    let overlap = at.get_own("overlap").and_then(|at| choice(&at, &OVERLAP, errors));
    if *concurrent && matches!(overlap, Some(Some(_))) {
        errors.push("/overlap", "contradicts `concurrent`, which means \"allow\": remove one of them");
    }
    *concurrent |= overlap == Some(None);
    let mut policies = Policies { overlap: overlap.flatten().unwrap_or_default(), ..Policies::default() };
    field::read(FIELDS, at, &mut policies, errors);
    policies
}

/// What the policies of a job must fit. It is known even if the job has other errors.
pub(super) struct Context<'a> {
    pub(super) has_schedule: bool,
    pub(super) has_parents: bool,
    pub(super) has_volumes: bool,
    pub(super) constraints: &'a [Constraint],
    pub(super) epsilon: Millis,
    pub(super) retry_delay: Millis,
}

/// Rejects policies that would have no effect, or would keep the job from running.
pub(super) fn check(policies: &Policies, job: &Context<'_>, errors: &mut ValidationErrors) {
    const NO_SLOTS: &str = "needs a `schedule`: without one the job has no slots. Remove it";
    let is_unscheduled = !job.has_schedule;
    let has_backoff = policies.retry_backoff_milli.is_some();
    let counts_tasks = job.constraints.iter().any(|constraint| constraint.operator.counts_tasks());
    #[rustfmt::skip]
    let rules = [
        ("/missed", is_unscheduled && policies.missed != Missed::Latest, NO_SLOTS),
        ("/startDeadline", is_unscheduled && policies.start_deadline.is_some(), NO_SLOTS),
        ("/spread", is_unscheduled && policies.spread.is_some(), NO_SLOTS),
        ("/missed", policies.missed == Missed::Skip && job.epsilon < LATENESS_MIN, "would skip slots that are on time: raise `epsilon` to at least 1s"),
        ("/missedMax", policies.missed_max.is_some() && policies.missed != Missed::All, "needs `missed = \"all\"`: add that, or remove it"),
        ("/runOn", !job.has_parents && policies.run_on != RunOn::Success, "needs `parents`: name the jobs that it follows, or remove it"),
        ("/retryDelayMax", policies.retry_delay_max.is_some() && !has_backoff, "needs a `retryBackoff` above 1: add that, or remove it"),
        ("/retryDelayMax", policies.retry_delay_max.is_some_and(|max| max < job.retry_delay), "must be at least `retryDelay`"),
        ("/retryBackoff", has_backoff && job.retry_delay.0 == 0, "needs a `retryDelay` above 0: raise that, or remove it"),
        ("/overlap", is_unscheduled && !job.has_parents && policies.overlap != Overlap::Wait, "needs a `schedule` or `parents`: runs on request always wait for each other. Remove it"),
        ("/everyNode", policies.every_node && counts_tasks, "cannot be combined with constraints that count tasks: select nodes with IS, LIKE or UNLIKE"),
        ("/everyNode", policies.every_node && job.has_volumes, "cannot be combined with `volumes`, which are on one node: use a path of the nodes"),
    ];
    for (path, _, why) in rules.into_iter().filter(|(_, is_broken, _)| *is_broken) {
        // A value that could not be read has an error of its own, which is the cause of this one.
        let cause = match path {
            "/missedMax" => "/missed",
            "/retryDelayMax" => "/retryBackoff",
            _ => "",
        };
        if !errors.iter().any(|(path, _)| path == cause) {
            errors.push(path, why);
        }
    }
}

/// The policies after an update through Chronos' API: those of `before`, without the ones that `job` contradicts.
pub(super) fn kept(before: &Policies, job: &Job, document: &Value) -> Policies {
    let mut kept = before.clone();
    if !document["async"].is_null() {
        kept.is_async = job.policies.is_async;
    }
    kept.counts_elements = job.policies.counts_elements;
    if job.concurrent {
        kept.overlap = Overlap::Wait;
    }
    match &job.trigger {
        Trigger::Schedule(schedule) => {
            kept.run_on = RunOn::Success;
            kept.more_schedules.retain(|other| schedule.repeats().is_none() && other.text != schedule.text);
        }
        Trigger::Parents(_) => {
            (kept.missed, kept.missed_max, kept.start_deadline, kept.spread) = (Missed::Latest, None, None, None);
            kept.more_schedules.clear();
        }
    }
    kept
}

/// Earlier releases accepted every blank value of Chronos' flags.
fn read_flag(at: &JsonField<'_>, errors: &mut ValidationErrors) -> bool {
    !at.is_blank() && at.boolean(errors) == Some(true)
}

fn read_start_deadline(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Millis> {
    let deadline = at.period(errors)?;
    if deadline < LATENESS_MIN {
        at.error(errors, "must be at least 1s, or no run could start in time; leave it out for no deadline");
    }
    Some(deadline)
}

fn read_spread(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Millis> {
    let spread = at.period(errors)?;
    if spread > SPREAD_MAX {
        at.error(errors, format!("must be at most {} days", SPREAD_MAX.0 / 86_400_000));
    }
    (spread.0 > 0).then_some(spread)
}

fn read_backoff(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<u32> {
    at.scaled(errors, 1000.0, 1.0..=10.0).map(|milli| milli as u32).filter(|milli| *milli > 1000)
}

fn pools(at: &JsonField<'_>, errors: &mut ValidationErrors) -> BTreeMap<String, u32> {
    let entries = at.entries(errors).unwrap_or_default();
    if !errors.check_count(&at.path, entries.len(), POOLS_MAX) {
        return BTreeMap::new();
    }
    let pool = |(name, limit): (&str, JsonField<'_>)| {
        if name.len() > POOL_NAME_BYTES_MAX || JobName::parse(name).is_err() {
            limit.error(errors, format!("must have a name of up to {POOL_NAME_BYTES_MAX} letters, digits, '_', '.' and '-'"));
        }
        Some((name.to_owned(), limit.whole(errors, 1..=COUNT_MAX)?))
    };
    entries.into_iter().filter_map(pool).collect()
}

fn choice_schema<T>(all: &[(&str, T)]) -> Value {
    parts::words(&all.iter().map(|(word, _)| word).join(" "))
}

fn choice<T: Copy>(at: &JsonField<'_>, all: &[(&str, T)], errors: &mut ValidationErrors) -> Option<T> {
    let chosen = all.iter().find(|(word, _)| *at.value == **word);
    if chosen.is_none() {
        at.error(errors, format!("must be one of {}", all.iter().map(|(word, _)| *word).collect_vec().join(", ")));
    }
    chosen.map(|(_, value)| *value)
}

/// `None` for the default.
fn word_of<T: PartialEq>(all: &[(&'static str, T)], chosen: &T) -> Option<&'static str> {
    all.iter().skip(1).find(|(_, value)| value == chosen).map(|(word, _)| *word)
}

#[cfg(test)]
mod tests;
