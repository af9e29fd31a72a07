//! Job definitions in responses: the keys of Chronos in Chronos' order, none left out.

use super::container::ContainerView;
use super::policies::PoliciesView;
use crate::notifier::NotifyView;
use crate::secret::Secret;
use crate::template::backup::BackupView;
use crate::template::downloads::DownloadView;
use crate::template::network::CLUSTER_NETWORK;
use crate::template::options::OptionsView;
use crate::template::secrets::{RefView, ValueView};
use crate::units::period;
use drover_core::decide::runs::rewritten_schedule;
use drover_core::model::apps::app::Operator;
use drover_core::model::jobs::job::{EPSILON_DEFAULT, Job, RETRY_DELAY_DEFAULT, Trigger};
use drover_core::model::tasks::run_spec::without_arguments;
use drover_core::model::tasks::task::Program;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, JobEntry};
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeMap;

/// The version of Chronos' API that a client uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    /// `/scheduler`: always contains `epsilon` and `async`.
    Two,
    /// `/v1/scheduler`.
    Three,
}

/// A job as it is returned.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ChronosJob"))]
#[serde(rename_all = "camelCase")]
pub struct JobView<'a> {
    name: &'a str,
    command: &'a str,
    shell: bool,
    executor: &'static str,
    executor_flags: &'static str,
    task_info_data: &'static str,
    retries: u32,
    owner: &'a str,
    owner_name: &'a str,
    description: &'a str,
    success_count: u64,
    error_count: u64,
    last_success: String,
    last_error: String,
    cpus: f64,
    disk: f64,
    mem: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    gpus: Option<u64>,
    disabled: bool,
    soft_error: bool,
    data_processing_job_type: bool,
    errors_since_last_success: u64,
    fetch: Vec<DownloadView<'a>>,
    uris: Vec<Secret<&'a str>>,
    environment_variables: Vec<Variable<'a>>,
    /// The variables whose values are secrets.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    env: BTreeMap<&'a str, ValueView<'a>>,
    arguments: &'a [String],
    high_priority: bool,
    run_as_user: &'a str,
    concurrent: bool,
    max_completion_time: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    container: Option<ContainerView<'a>>,
    /// `cluster`, for a job without an image that is on that network.
    #[serde(skip_serializing_if = "Option::is_none")]
    network: Option<&'static str>,
    constraints: Vec<[&'a str; 3]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    epsilon: Option<String>,
    #[serde(rename = "async", skip_serializing_if = "Option::is_none")]
    is_async: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_delay: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    unit: &'a BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    task_kill_grace_period_seconds: Option<f64>,
    #[serde(flatten)]
    options: OptionsView<'a>,
    #[serde(flatten)]
    notify: NotifyView<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<BackupView<'a>>,
    #[serde(flatten)]
    policies: PoliciesView<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parents: Option<Vec<&'a str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schedule: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schedule_time_zone: Option<&'a str>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ChronosVariable"))]
struct Variable<'a> {
    name: &'a str,
    value: Secret<&'a str>,
}

/// Returns one job.
pub fn job(entry: &JobEntry, version: Version) -> JobView<'_> {
    let JobEntry { job, record } = entry;
    let (command, shell) = command(job);
    let date = |at: Option<Timestamp>| at.map(|at| at.to_string()).unwrap_or_default();
    let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    let is_legacy = version == Version::Two;
    let (parents, zone) = match &job.trigger {
        Trigger::Parents(parents) => (Some(parents.iter().map(|parent| parent.as_str()).collect_vec()), None),
        Trigger::Schedule(schedule) => (None, Some(schedule.zone.name())),
    };
    JobView {
        name: job.name.as_str(),
        command,
        shell,
        executor: "",
        executor_flags: "",
        task_info_data: "",
        retries: job.retries,
        owner: &job.contact,
        owner_name: &job.contact_name,
        description: &job.description,
        success_count: record.success_count,
        error_count: record.error_count,
        last_success: date(record.last_success),
        last_error: date(record.last_error),
        cpus: job.resources.cpus_milli as f64 / 1000.0,
        disk: mib(job.resources.disk_bytes),
        mem: mib(job.resources.mem_bytes),
        gpus: Some(job.resources.gpus).filter(|gpus| *gpus > 0),
        disabled: job.disabled,
        soft_error: job.soft_error,
        data_processing_job_type: job.policies.counts_elements,
        errors_since_last_success: record.errors_since_success,
        fetch: job.options.downloads.iter().filter(|one| !one.is_in_uris).map(DownloadView::of_job).collect_vec(),
        uris: job.options.downloads.iter().filter(|one| one.is_in_uris).map(|one| Secret(one.uri.as_str())).collect_vec(),
        environment_variables: job
            .env
            .iter()
            .map(|(name, value)| Variable { name, value: Secret(value.as_str()) })
            .collect_vec(),
        env: job
            .options
            .secret_env
            .iter()
            .map(|(name, secret)| (name.as_str(), ValueView::of(secret, |secret| RefView { secret: secret.name.as_str() })))
            .collect(),
        arguments: &job.arguments,
        high_priority: job.high_priority,
        run_as_user: job.user.as_deref().unwrap_or_default(),
        concurrent: job.concurrent,
        max_completion_time: job.run_time_max.map_or(0, |limit| limit.0 / 1000),
        container: job.container.as_deref().map(|container| ContainerView::of(container, &job.options)),
        network: (job.options.network.is_some() && job.container.is_none()).then_some(CLUSTER_NETWORK),
        constraints: job
            .constraints
            .iter()
            .map(|c| [&*c.field, operator(c.operator), c.value.as_deref().unwrap_or_default()])
            .collect_vec(),
        epsilon: (is_legacy || job.epsilon != EPSILON_DEFAULT).then(|| period(job.epsilon)),
        is_async: (is_legacy || job.policies.is_async).then_some(job.policies.is_async),
        retry_delay: (job.retry_delay != RETRY_DELAY_DEFAULT).then(|| period(job.retry_delay)),
        lease: job.lease.map(period),
        unit: &job.properties,
        task_kill_grace_period_seconds: job.kill_grace.map(|span| span.0 as f64 / 1000.0),
        options: OptionsView::of(job.template()),
        notify: NotifyView::of(&job.notify),
        backup: BackupView::of(&job.backup),
        policies: PoliciesView::of(job),
        parents,
        schedule: schedule(entry),
        schedule_time_zone: zone,
    }
}

/// The schedule as Chronos rewrites it. The first of several stays as it was written: the next slot may belong to another.
pub(super) fn schedule(entry: &JobEntry) -> Option<String> {
    match &entry.job.trigger {
        Trigger::Schedule(first) if !entry.job.policies.more_schedules.is_empty() => Some(first.text.clone()),
        _ => rewritten_schedule(entry),
    }
}

/// Returns all jobs, by name. As in Chronos, only this list has each download in both `fetch` and `uris`.
pub fn jobs(state: &ClusterState, version: Version) -> Vec<JobView<'_>> {
    let views = state.jobs.values().map(|entry| JobView {
        fetch: entry.job.options.downloads.iter().map(DownloadView::of_job).collect_vec(),
        uris: entry.job.options.downloads.iter().map(|one| Secret(one.uri.as_str())).collect_vec(),
        ..job(entry, version)
    });
    views.collect_vec()
}

/// Default of `limit`.
const SEARCH_LIMIT: usize = 10;

/// Searches jobs: those whose name contains `name` and whose command contains `command`, or, if `any` is given, those where
/// either contains it. Ignores case. (In Chronos `any` alone finds every job.)
///
/// # Errors
/// `limit` or `offset` is not a number.
pub fn search<'a>(
    state: &'a ClusterState,
    query: &[(String, String)],
    version: Version,
) -> Result<Vec<JobView<'a>>, super::Error> {
    let given = |name: &str| query.iter().find(|(key, value)| key == name && !value.is_empty()).map(|(_, value)| value);
    let lower_case = |name: &str| given(name).map(|value| value.to_lowercase());
    let number = |name: &str, default: usize| match given(name) {
        None => Ok(default),
        Some(value) => value.parse().map_err(|_| super::Error::BadRequest(format!("{name} must be a number, not '{value}'"))),
    };
    let (limit, offset) = (number("limit", SEARCH_LIMIT)?, number("offset", 0)?);
    let (name, command_part, any) = (lower_case("name"), lower_case("command"), lower_case("any"));
    let matches = |entry: &&JobEntry| {
        let (own_name, own_command) = (entry.job.name.as_str().to_lowercase(), command(&entry.job).0.to_lowercase());
        let both = name.as_ref().is_none_or(|part| own_name.contains(part))
            && command_part.as_ref().is_none_or(|part| own_command.contains(part));
        match &any {
            None => both,
            Some(any) => {
                let is_narrowed = name.is_some() || command_part.is_some();
                own_name.contains(any) || own_command.contains(any) || (is_narrowed && both)
            }
        }
    };
    Ok(state.jobs.values().filter(matches).skip(offset).take(limit).map(|entry| job(entry, version)).collect_vec())
}

/// The command as the client defined it, without the arguments that were appended to the program; and whether a shell runs it.
pub fn command(job: &Job) -> (&str, bool) {
    match &job.program {
        Program::Argv(words) if job.is_shell() => (without_arguments(words, &job.arguments).unwrap_or_default(), true),
        // The image has the program.
        Program::Argv(words) if words.len() == job.arguments.len() => ("", false),
        Program::Argv(words) => (words.first().map_or("", String::as_str), false),
        Program::Shell(line) if job.arguments.is_empty() => (line, true),
        // Up to version 1 of the replicated format, arguments were part of the text.
        Program::Shell(line) => {
            let arguments = format!(" {}", job.arguments.join(" ").replace(';', ""));
            (line.strip_suffix(arguments.as_str()).unwrap_or(line), true)
        }
    }
}

fn operator(operator: Operator) -> &'static str {
    match operator {
        Operator::Is => "EQUALS",
        other => other.as_str(),
    }
}
