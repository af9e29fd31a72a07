//! Summaries, statistics and the graph of jobs.

use super::shown;
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::{Run, RunState, Trigger};
use drover_core::model::tasks::run_spec::task_id;
use drover_core::model::tasks::task::TaskState;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::requests::job_change::parents_of;
use drover_core::state::{ClusterState, JobEntry};
use itertools::Itertools;
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write;

/// Returns the times of a job's newest successful runs, from queueing to exit, in milliseconds.
pub type Durations<'a> = &'a dyn Fn(&JobEntry) -> Vec<u64>;

/// Response of `/jobs/summary`.
#[derive(Debug, Serialize)]
pub struct Summary<'a> {
    jobs: Vec<JobSummary<'a>>,
}

#[derive(Debug, Serialize)]
struct JobSummary<'a> {
    name: &'a str,
    status: &'static str,
    state: String,
    schedule: String,
    parents: Vec<&'a str>,
    disabled: bool,
}

/// Response of `/leader`.
#[derive(Debug, Serialize)]
pub struct Leader {
    /// `host:port`.
    pub leader: String,
}

/// An item of `/stats/{percentile}`.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Percentile<'a> {
    job_name_label: &'a str,
    /// Seconds.
    time: f64,
}

/// Response of `/job/stat/{name}`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Stat {
    histogram: Histogram,
    task_stat_history: Vec<TaskStat>,
}

/// Durations of the successful runs that are kept, from queueing to exit, in milliseconds.
#[derive(Debug, Serialize)]
struct Histogram {
    #[serde(rename = "75thPercentile")]
    p75: f64,
    #[serde(rename = "95thPercentile")]
    p95: f64,
    #[serde(rename = "98thPercentile")]
    p98: f64,
    #[serde(rename = "99thPercentile")]
    p99: f64,
    median: f64,
    mean: f64,
    count: usize,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct TaskStat {
    task_id: String,
    job_name: String,
    slave_id: String,
    start_time: String,
    end_time: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    duration: Option<String>,
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    num_elements_processed: Option<u64>,
}

/// A summary of each job.
pub fn summary(state: &ClusterState) -> Summary<'_> {
    let runs = runs_by_job(state);
    let of_job = |entry: &'_ JobEntry| runs.get(&entry.job.name).cloned().unwrap_or_default();
    let jobs = state.jobs.values().map(|entry| JobSummary {
        name: entry.job.name.as_str(),
        status: last_status(entry),
        state: current_state(&of_job(entry)),
        schedule: shown::schedule(entry).unwrap_or_default(),
        parents: parents_of(&entry.job).into_iter().map(JobName::as_str).collect_vec(),
        disabled: entry.job.disabled,
    });
    Summary { jobs: jobs.collect_vec() }
}

/// Statistics and runs of a job, newest first.
pub fn stat(state: &ClusterState, entry: &JobEntry, durations: Durations<'_>) -> Stat {
    let mut live: Vec<&Run> = state.runs_of_job(&entry.job.name).collect_vec();
    live.sort_by_key(|run| Reverse(run.queued_at));
    let finished = entry.record.history.iter().rev();
    Stat {
        histogram: Histogram::of(durations(entry)),
        task_stat_history: live.into_iter().chain(finished).map(TaskStat::from_run).collect(),
    }
}

/// One value of the histogram of each job, largest first. Empty for an unknown `which`.
pub fn percentile<'a>(state: &'a ClusterState, which: &str, durations: Durations<'_>) -> Vec<Percentile<'a>> {
    let pick = |histogram: Histogram| match which {
        "75thPercentile" => Some(histogram.p75),
        "95thPercentile" => Some(histogram.p95),
        "98thPercentile" => Some(histogram.p98),
        "99thPercentile" => Some(histogram.p99),
        "median" => Some(histogram.median),
        "mean" => Some(histogram.mean),
        _ => None,
    };
    let line = |entry: &'a JobEntry| {
        let time = pick(Histogram::of(durations(entry)))? / 1000.0;
        Some(Percentile { job_name_label: entry.job.name.as_str(), time })
    };
    let mut lines: Vec<Percentile<'_>> = state.jobs.values().filter_map(line).collect_vec();
    lines.sort_by(|a, b| b.time.total_cmp(&a.time));
    lines
}

/// Chronos' own metrics, as a registry of Dropwizard: the sizes of its two queues, and the runs of the first `jobs_max` jobs.
pub fn metrics(state: &ClusterState, jobs_max: usize, durations: Durations<'_>) -> Value {
    let (mut counters, mut histograms) = (Map::new(), Map::new());
    for (name, entry) in state.jobs.iter().take(jobs_max) {
        counters.insert(format!("jobs.run.success.{name}"), json!({ "count": entry.record.success_count }));
        counters.insert(format!("jobs.run.failure.{name}"), json!({ "count": entry.record.error_count }));
        let Histogram { p75, p95, p98, p99, median, mean, count } = Histogram::of(durations(entry));
        let times = json!({ "count": count, "mean": mean, "p50": median, "p75": p75, "p95": p95, "p98": p98, "p99": p99 });
        histograms.insert(format!("jobs.run.time.{name}"), times);
    }
    let queued = |is_high: bool| {
        let runs = state.runs.values().filter(|run| matches!(run.state, RunState::Queued { .. }));
        let jobs = runs.filter_map(|run| state.jobs.get(&run.job));
        json!({ "value": jobs.filter(|entry| entry.job.high_priority == is_high).count() })
    };
    let gauges = json!({ "jobs.queueSize": queued(false), "jobs.highQueueSize": queued(true) });
    json!({ "version": "3.0.0", "gauges": gauges, "counters": counters, "histograms": histograms, "meters": {}, "timers": {} })
}

/// A line `node,<name>,<last status>,<current state>` for each job, then a line `link,<parent>,<child>` for each dependency
/// between existing jobs.
pub fn graph_csv(state: &ClusterState) -> String {
    let runs = runs_by_job(state);
    let mut text = String::new();
    for (name, entry) in &state.jobs {
        let current = current_state(runs.get(name).map_or(&[], Vec::as_slice));
        writeln!(text, "node,{name},{},{current}", last_status(entry)).expect("writing to text");
    }
    for (parent, child) in edges(state) {
        writeln!(text, "link,{parent},{child}").expect("writing to text");
    }
    text
}

/// The graph in Graphviz' format.
pub fn graph_dot(state: &ClusterState) -> String {
    let numbers: BTreeMap<&JobName, usize> = state.jobs.keys().zip(1..).collect();
    let mut text = String::from("digraph G {\n");
    for (name, number) in &numbers {
        writeln!(text, "  {number} [ label=\"{name}\" ];").expect("writing to text");
    }
    for (parent, child) in edges(state) {
        writeln!(text, "  {} -> {};", numbers[parent], numbers[child]).expect("writing to text");
    }
    text.push_str("}\n");
    text
}

fn edges(state: &ClusterState) -> impl Iterator<Item = (&JobName, &JobName)> {
    let of_child = |entry: &'_ JobEntry| match &entry.job.trigger {
        Trigger::Parents(_) => true,
        Trigger::Schedule(_) => false,
    };
    state.jobs.values().filter(move |entry| of_child(entry)).flat_map(move |entry| {
        let existing = parents_of(&entry.job).into_iter().filter(|parent| state.jobs.contains_key(*parent));
        existing.map(|parent| (parent, &entry.job.name))
    })
}

fn runs_by_job(state: &ClusterState) -> BTreeMap<&JobName, Vec<&Run>> {
    let mut by_job: BTreeMap<&JobName, Vec<&Run>> = BTreeMap::new();
    for run in state.runs.values() {
        by_job.entry(&run.job).or_default().push(run);
    }
    by_job
}

/// Result of the last run.
fn last_status(entry: &JobEntry) -> &'static str {
    match (entry.record.last_success, entry.record.last_error) {
        (None, None) => "fresh",
        (success, error) if success > error => "success",
        _ => "failure",
    }
}

/// Whether the job is idle, queued or running.
fn current_state(runs: &[&Run]) -> String {
    let running = runs.iter().filter(|run| matches!(run.state, RunState::Active { .. }) || run.awaits_callback()).count();
    match running {
        0 if runs.is_empty() => "idle".into(),
        0 => "queued".into(),
        n => format!("{n} running"),
    }
}

impl Histogram {
    fn of(times: Vec<u64>) -> Self {
        let mut times: Vec<f64> = times.into_iter().map(|time| time as f64).collect();
        times.sort_by(f64::total_cmp);
        let mean = if times.is_empty() { 0.0 } else { times.iter().sum::<f64>() / times.len() as f64 };
        Self {
            p75: quantile(&times, 0.75),
            p95: quantile(&times, 0.95),
            p98: quantile(&times, 0.98),
            p99: quantile(&times, 0.99),
            median: quantile(&times, 0.5),
            mean,
            count: times.len(),
        }
    }
}

/// Interpolates linearly between the two nearest samples.
fn quantile(sorted: &[f64], part: f64) -> f64 {
    let position = part * (sorted.len() + 1) as f64;
    let (Some(first), Some(last)) = (sorted.first(), sorted.last()) else { return 0.0 };
    match position as usize {
        0 => *first,
        n if n >= sorted.len() => *last,
        n => sorted[n - 1] + position.fract() * (sorted[n] - sorted[n - 1]),
    }
}

impl TaskStat {
    fn from_run(run: &Run) -> Self {
        let (status, ended) = match run.state {
            _ if run.awaits_callback() => ("Running", None),
            RunState::Queued { .. } | RunState::AttemptEnded { .. } => ("Idle", None),
            RunState::Active { .. } => ("Running", None),
            RunState::Done { state: TaskState::Finished, at } => ("Success", Some(at)),
            RunState::Done { at, .. } => ("Fail", Some(at)),
        };
        Self {
            task_id: task_id(run).to_string(),
            job_name: run.job.to_string(),
            slave_id: run.host.clone().unwrap_or_default(),
            start_time: format_time(run.started_at),
            end_time: format_time(ended),
            duration: run.started_at.zip(ended).map(|(from, to)| format_duration(to.since(from))),
            status,
            num_elements_processed: run.elements,
        }
    }
}

/// `MM/dd/yy HH:mm:ss`, UTC.
fn format_time(at: Option<Timestamp>) -> String {
    at.map_or_else(|| "N/A".to_owned(), |at| at.to_jiff().strftime("%m/%d/%y %H:%M:%S").to_string())
}

/// `1h2m3s`.
fn format_duration(span: Millis) -> String {
    let seconds = span.0 / 1000;
    match (seconds / 3600, seconds / 60 % 60, seconds % 60) {
        (0, 0, s) => format!("{s}s"),
        (0, m, s) => format!("{m}m{s}s"),
        (h, m, s) => format!("{h}h{m}m{s}s"),
    }
}
