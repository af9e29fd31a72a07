//! The policies of a job: how they are read, checked against each other, and shown. Chronos' API only sets `async` and
//! `dataProcessingJobType`. It ignores the others in requests, as earlier releases did, and an update keeps them.

use crate::read::JsonField;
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
use serde_json::Value;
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

/// Reads the policies, except further schedules. Sets `concurrent` if `overlap` says so.
pub(super) fn read(at: &JsonField<'_>, concurrent: &mut bool, errors: &mut ValidationErrors) -> Policies {
    let overlap = at.get_own("overlap").and_then(|at| choice(&at, &OVERLAP, errors));
    if *concurrent && matches!(overlap, Some(Some(_))) {
        errors.push("/overlap", "contradicts `concurrent`, which means \"allow\": remove one of them");
    }
    *concurrent |= overlap == Some(None);
    // Earlier releases accepted every blank value of these.
    let [is_async, counts_elements] = ["async", "dataProcessingJobType"]
        .map(|name| at.get(name).filter(|at| !at.is_blank()).and_then(|at| at.boolean(errors)).unwrap_or(false));
    let [start_deadline, retry_delay_max, spread] =
        ["startDeadline", "retryDelayMax", "spread"].map(|name| at.get_own(name)?.period(errors));
    if start_deadline.is_some_and(|deadline| deadline < LATENESS_MIN) {
        errors.push("/startDeadline", "must be at least 1s, or no run could start in time; leave it out for no deadline");
    }
    if spread > Some(SPREAD_MAX) {
        errors.push("/spread", format!("must be at most {} days", SPREAD_MAX.0 / 86_400_000));
    }
    let backoff = at.get_own("retryBackoff").and_then(|at| at.scaled(errors, 1000.0, 1.0..=10.0));
    Policies {
        missed: at.get_own("missed").and_then(|at| choice(&at, &MISSED, errors)).unwrap_or_default(),
        missed_max: at.get_own("missedMax").and_then(|at| at.whole(errors, 1..=MISSED_MAX)),
        start_deadline,
        overlap: overlap.flatten().unwrap_or_default(),
        retry_backoff_milli: backoff.map(|milli| milli as u32).filter(|milli| *milli > 1000),
        retry_delay_max,
        disable_after: at.get_own("disableAfter").and_then(|at| at.whole(errors, 1..=COUNT_MAX)),
        pools: at.get_own("pools").map(|at| pools(&at, errors)).unwrap_or_default(),
        spread: spread.filter(|spread| spread.0 > 0),
        more_schedules: Vec::new(),
        every_node: at.get_own("everyNode").and_then(|at| at.boolean(errors)).unwrap_or(false),
        run_on: at.get_own("runOn").and_then(|at| choice(&at, &RUN_ON, errors)).unwrap_or_default(),
        is_async,
        counts_elements,
    }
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
