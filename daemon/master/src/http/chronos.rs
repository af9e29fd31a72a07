//! Chronos' API, `/v1/scheduler` (version 3) and `/scheduler` (version 2). [`decide`] makes the decision about a request (see
//! [`super::decision`]).
//!
//! Intended differences to Chronos:
//! - A job that would depend on itself is rejected. Parents that do not exist are accepted for new jobs only, as in Chronos, and a `Warning`
//!   header names each; `?unknownParents=refuse` rejects them.
//! - A start in the past runs immediately, as in Chronos; `?pastStart=wait` waits for the next slot.
//! - Deleting a scheduled job with dependents is rejected with 409, unless the client sends `?children=inherit` (they get its schedule, as in
//!   Chronos) or `?children=detach` (they keep their other parents).
//! - Members that drover cannot implement are rejected, not ignored. drover computes counts and dates itself and ignores those of the client.
//! - A run that a client requests is never dropped: it waits for the previous run to finish, and it starts even if the job is disabled. Its
//!   `?arguments=` are split into words as by a shell, but variables and globs are not expanded.
//! - `GET job/{name}` has an `ETag`, and requests that change or run a job support `If-Match` and `If-None-Match`.
//! - A definition that is the current one except for `disabled`, or is sent with `?only=disabled`, changes only that flag. It is not checked
//!   again, because a job of an earlier release may break today's rules.
//! - Unknown members of a definition are ignored, as in Chronos, and named in a `Warning` header.
//! - `DELETE task/all` kills the tasks of the jobs that the caller may change, and leaves queued runs in the queue.
//! - There is no `Access-Control-Allow-Origin: *`: job definitions contain environment variables, and any web page could read them.

#[cfg(test)]
mod tests;

use super::api::Api;
use super::caller::Caller;
use super::decision::{Decision, DecisionError};
use super::dialect::Dialect;
use super::preconditions::{Preconditions, etag};
use super::problem::{of_proposal, propose_error_status};
use super::request::query;
use super::response::ApiResponse;
use super::routing::Match;
use crate::clock;
use bytes::Bytes;
use drover_api::chronos::{self as api, Callback, Error, Kind, Leader, Progress, Version};
use drover_api::drover::changed_fields;
use drover_api::files::Given;
use drover_api::members::{Search, ignored};
use drover_api::routes::Chronos;
use drover_api::v2::ValidationErrors;
use drover_consensus::computing;
use drover_core::decide::runs::{self, PastStart, ReportError};
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::{JobName, TaskId};
use drover_core::model::jobs::job::{AttemptReport, Job, Trigger};
use drover_core::model::time::Timestamp;
use drover_core::requests::access::check_all;
use drover_core::requests::job_change::{self, Children, DefinitionRules, JobChangeError};
use drover_core::state::{ClusterState, Command, JobEntry};
use drover_transport::client::Body;
use hyper::header::ETAG;
use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use itertools::Itertools;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

/// Handles one request.
pub(super) async fn handle(
    api: &Arc<Api>,
    caller: &Caller,
    route: Chronos,
    found: &Match,
    head: &Parts,
    body: Bytes,
) -> Response<Body> {
    let request = ParsedRequest::new(route, found, head, &body, clock::now());
    let history = OnceLock::new();
    let durations = |entry: &JobEntry| history.get_or_init(|| api.history.reader()).success_times(entry);
    let (leader, jobs_max) =
        (matches!(route, Chronos::GetLeader).then(|| api.leader_address()).flatten(), api.config.limits.jobs);
    let server = ServerInfo { leader, jobs_max, grant: &caller.grant, durations: &durations };
    // Statistics are read from the disk.
    let work = if matches!(route, Chronos::GetJobStat | Chronos::GetPercentile) { usize::MAX } else { 0 };
    let decide = |state: &ClusterState| computing(work, || decide(&request, state, &server, clock::now()));
    match api.decide_and_propose(caller, &head.method, decide).await {
        Ok((response, warning)) => response.with_warnings(warning).into(),
        Err(DecisionError::Request(error)) => error_response(&error).into(),
        Err(DecisionError::NoLeader) => Dialect::Chronos.no_leader(),
        Err(DecisionError::Propose(error)) => {
            of_proposal(&error, Dialect::Chronos.error(propose_error_status(&error), &error.to_string(), ""))
        }
        Err(DecisionError::Contended) => {
            error_response(&Error::Conflict("the job is being changed by others all the time: try again".into())).into()
        }
    }
}

/// `GET /metrics` for a client that only accepts JSON.
pub(super) fn metrics(api: &Api) -> Response<Body> {
    let registry = computing(usize::MAX, || {
        let ((_, state), history) = (api.consensus.copy(), api.history.reader());
        api::metrics(&state, api.config.limits.named_metrics, &|entry| history.success_times(entry))
    });
    ApiResponse::json(StatusCode::OK, &registry).into()
}

/// For the fuzzer: the response to a request on a given state, and the commands to apply before it is sent.
pub(super) fn decide_on(
    state: &ClusterState,
    route: Chronos,
    found: &Match,
    head: &Parts,
    body: &[u8],
    jobs_max: usize,
    now: Timestamp,
) -> (StatusCode, Vec<u8>, Vec<Command>) {
    let server =
        ServerInfo { leader: Some("localhost:7070".into()), jobs_max, grant: &Grant::Admin, durations: &|_| Vec::new() };
    let (ApiResponse { status, body, .. }, commands) =
        match decide(&ParsedRequest::new(route, found, head, body, now), state, &server, now) {
            Err(error) => (error_response(&error), Vec::new()),
            Ok(Decision::Respond(response)) => (response, Vec::new()),
            Ok(Decision::Propose { commands, response }) => (response, commands),
        };
    (status, body, commands)
}

/// The parts of a request that decisions depend on.
struct ParsedRequest<'a> {
    route: Chronos,
    version: Version,
    /// The parameter of the path.
    name: &'a str,
    /// Its second parameter.
    task: &'a str,
    body: &'a [u8],
    query: Vec<(String, String)>,
    preconditions: Preconditions,
    /// The job in the body, if the request defines one. It is parsed before the state is locked, because that can take long.
    definition: Option<Result<Definition, Error>>,
}

/// A job as a client defines it.
struct Definition {
    document: Value,
    kind: Kind,
    job: Result<Job, Error>,
    /// The contents of its files.
    contents: Given,
    /// A warning about the members that drover does not support, if there are any.
    ignored: Option<String>,
}

impl Definition {
    fn read(body: &[u8], kind: Kind, now: Timestamp) -> Result<Self, Error> {
        let document = api::parse(body)?;
        let mut search = Search::default();
        let job = api::read_job_with_search(&document, kind, now, &mut search);
        let ignored = ignored(&search.ignored);
        Ok(Self { contents: Given::in_definitions([&document]), document, kind, job, ignored })
    }

    /// Whether it is the definition that `GET` returns for a job, except for `disabled`.
    fn is_same_as(&self, entry: &JobEntry, version: Version) -> bool {
        // The most frequent difference first: comparing all fields takes longer than the rest of the decision.
        if self.document["command"].as_str() != Some(api::command(&entry.job).0) {
            return false;
        }
        let current = drover_core::model::json::to_value(&api::job(entry, version));
        (self.kind == Kind::Scheduled) == matches!(entry.job.trigger, Trigger::Schedule(_))
            && changed_fields(&current, &self.document).iter().all(|field| field.path == "/disabled")
    }
}

impl<'a> ParsedRequest<'a> {
    /// `now` is the start of a schedule that has none.
    fn new(route: Chronos, found: &'a Match, head: &Parts, body: &'a [u8], now: Timestamp) -> Self {
        let version = if found.has_prefix { Version::Three } else { Version::Two };
        let kind = match route {
            Chronos::PutScheduledJob => Some(Kind::Scheduled),
            Chronos::PutDependentJob => Some(Kind::Dependent),
            _ => None,
        };
        let definition = kind.map(|kind| Definition::read(body, kind, now));
        let preconditions = Preconditions::from_headers(&head.headers);
        let [name, task] = &found.parameters;
        Self { route, version, name, task, body, query: query(head), preconditions, definition }
    }

    /// Checks `If-Match` and `If-None-Match` for a job.
    fn check_version(&self, name: &str, job: Option<&JobEntry>) -> Result<(), Error> {
        let is_allowed = self.preconditions.allow(job.map(|entry| entry.job.changed_at));
        if is_allowed { Ok(()) } else { Err(Error::Changed(name.to_owned())) }
    }

    /// The job that the request changes or runs, if the preconditions allow that.
    fn find_checked<'s>(&self, state: &'s ClusterState, name: &str) -> Result<&'s JobEntry, Error> {
        let entry = find(state, name)?;
        self.check_version(name, Some(entry))?;
        Ok(entry)
    }

    /// A query parameter, unless it is empty.
    fn value(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(key, value)| key == name && !value.trim().is_empty()).map(|(_, value)| value.as_str())
    }

    /// Whether a query parameter has the value `other` instead of `default`.
    ///
    /// # Errors
    /// It has neither.
    fn is_set_to(&self, name: &str, other: &str, default: &str) -> Result<bool, Error> {
        match self.value(name) {
            None => Ok(false),
            Some(value) if value == default => Ok(false),
            Some(value) if value == other => Ok(true),
            Some(value) => Err(Error::BadRequest(format!("{name} must be {default} or {other}, not '{value}'"))),
        }
    }
}

/// What a decision may depend on, besides the request and the state.
struct ServerInfo<'a> {
    /// `host:port` of the leader's API, if the request asks for it.
    leader: Option<String>,
    jobs_max: usize,
    /// That of the caller.
    grant: &'a Grant,
    durations: &'a (dyn Fn(&JobEntry) -> Vec<u64> + Sync),
}

/// Most unknown parents that get a `Warning` header each. Python accepts 100 headers in a response.
const PARENT_WARNINGS_MAX: usize = 10;

type HandlerResult = Result<Decision<ApiResponse>, Error>;

/// Decides about a request that the rule of its route allows.
fn decide(request: &ParsedRequest<'_>, state: &ClusterState, server: &ServerInfo<'_>, now: Timestamp) -> HandlerResult {
    let (name, version) = (request.name, request.version);
    match request.route {
        Chronos::PutScheduledJob | Chronos::PutDependentJob => {
            let definition =
                request.definition.as_ref().expect("it is read for these routes").as_ref().map_err(Error::clone)?;
            match switched(request, definition, state)? {
                Some(job) => {
                    let rules = DefinitionRules { past_start: PastStart::Waits, ..DefinitionRules::chronos(server.jobs_max) };
                    propose(vec![job_change::plan_put(state, job, rules, now)?])
                }
                None => put(request, definition, state, server, now),
            }
        }
        Chronos::GetJobs => ok(&api::jobs(state, version)),
        Chronos::SearchJobs => ok(&api::search(state, &request.query, version)?),
        Chronos::GetSummary => ok(&api::summary(state)),
        Chronos::GetJobStat => ok(&api::stat(state, find(state, name)?, server.durations)),
        Chronos::MarkSuccess => mark_success(request, state, name, now),
        Chronos::GetJob => {
            let entry = find(state, name)?;
            let response = ApiResponse::json(StatusCode::OK, &api::job(entry, version));
            response.with_header(ETAG, &etag(entry.job.changed_at)).into()
        }
        Chronos::StartJob => run(request, request.find_checked(state, name)?, state, now),
        Chronos::DeleteJob => remove(request, &request.find_checked(state, name)?.job.name, state, now),
        Chronos::KillJob => {
            let name = &request.find_checked(state, name)?.job.name;
            propose(job_change::plan_kill(state, name, "requested by a client", now)?)
        }
        Chronos::KillAllJobs => kill_all(state, server.grant, now),
        Chronos::EndAttempt => {
            let Callback { status_code } = read_report(request.body, r#"{"statusCode": 0}"#)?;
            report(state, &TaskId::new(name), AttemptReport::Ended { code: status_code }, now)
        }
        Chronos::AddProgress => add_progress(request, state, now),
        Chronos::GetPercentile => ok(&api::percentile(state, name, server.durations)),
        Chronos::GetGraphDot => ApiResponse::text(StatusCode::OK, api::graph_dot(state)).into(),
        Chronos::GetGraphCsv => ApiResponse::text(StatusCode::OK, api::graph_csv(state)).into(),
        Chronos::GetLeader => match &server.leader {
            Some(leader) => ok(&Leader { leader: leader.clone() }),
            None => Err(Error::Unavailable("no master leads at the moment".into())),
        },
    }
}

fn ok(body: &impl Serialize) -> HandlerResult {
    ApiResponse::json(StatusCode::OK, body).into()
}

fn propose(commands: Vec<Command>) -> HandlerResult {
    Ok(Decision::Propose { commands, response: ApiResponse::empty(StatusCode::NO_CONTENT) })
}

fn error_response(error: &Error) -> ApiResponse {
    let status = StatusCode::from_u16(error.status()).expect("errors have valid statuses");
    ApiResponse::json(status, &error.body(status.canonical_reason().unwrap_or_default()))
        .of_limit_if(matches!(error, Error::LimitReached(_)))
}

fn find<'a>(state: &'a ClusterState, name: &str) -> Result<&'a JobEntry, Error> {
    let found = JobName::parse(name).ok().and_then(|name| state.jobs.get(&name));
    found.ok_or_else(|| Error::BadRequest(format!("job '{name}' does not exist")))
}

/// The stored job with the flag of the definition, if the request only enables or disables it.
fn switched(request: &ParsedRequest<'_>, definition: &Definition, state: &ClusterState) -> Result<Option<Job>, Error> {
    let is_explicit = request.is_set_to("only", "disabled", "all")?;
    let (Some(name), Some(disabled)) = (definition.document["name"].as_str(), definition.document["disabled"].as_bool()) else {
        let error = Error::BadRequest("only=disabled needs the name of a job, and disabled as true or false".into());
        return if is_explicit { Err(error) } else { Ok(None) };
    };
    if !is_explicit && !find(state, name).is_ok_and(|entry| definition.is_same_as(entry, request.version)) {
        return Ok(None);
    }
    Ok(Some(Job { disabled, ..request.find_checked(state, name)?.job.clone() }))
}

fn put(
    request: &ParsedRequest<'_>,
    definition: &Definition,
    state: &ClusterState,
    server: &ServerInfo<'_>,
    now: Timestamp,
) -> HandlerResult {
    let Definition { document, kind, job, contents, ignored } = definition;
    let name = job.as_ref().map_or(document["name"].as_str(), |job| Some(job.name.as_str()));
    let before = name.and_then(|name| state.jobs.get(name));
    let mut job = match before {
        Some(before) => api::keep_own_members(job.clone(), document, *kind, before, now)?,
        None => job.clone()?,
    };
    request.check_version(job.name.as_str(), before)?;
    let mut errors = ValidationErrors::default();
    contents.check_job(&job, state, "", &mut errors);
    if !errors.is_empty() {
        return Err(Error::Invalid(errors));
    }
    // The client cannot see that arguments are part of the command line, so a change of other members must not change that.
    let has_same_command = |before: &&Job| api::command(before) == api::command(&job) && before.arguments == job.arguments;
    if let Some(before) = before.map(|entry| &entry.job).filter(has_same_command) {
        job.program = before.program.clone();
    }
    let waits = |parent| format!("parent '{parent}' does not exist: '{}' waits until it does", job.name);
    let mut warnings: Vec<String> = ignored.iter().cloned().collect_vec();
    let unknown = job_change::unknown_parents(state, &job).collect_vec();
    let more = unknown.len().saturating_sub(PARENT_WARNINGS_MAX);
    warnings.extend(unknown.into_iter().take(PARENT_WARNINGS_MAX).map(waits));
    warnings.extend((more > 0).then(|| format!("{more} more parents do not exist")));
    if let Trigger::Schedule(schedule) = &job.trigger {
        warnings.extend(schedule.ignored_offset());
    }
    let rules = DefinitionRules {
        past_start: if request.is_set_to("pastStart", "wait", "run")? { PastStart::Waits } else { PastStart::Runs },
        may_precede_parents: !request.is_set_to("unknownParents", "refuse", "warn")?,
        ..DefinitionRules::chronos(server.jobs_max)
    };
    let command = contents.add_to(job_change::plan_put(state, job, rules, now)?, state);
    let response = ApiResponse::empty(StatusCode::NO_CONTENT).with_warnings(warnings);
    Ok(Decision::Propose { commands: vec![command], response })
}

fn run(request: &ParsedRequest<'_>, entry: &JobEntry, state: &ClusterState, now: Timestamp) -> HandlerResult {
    let text = request.value("arguments").unwrap_or_default();
    let arguments = shlex::split(text).ok_or_else(|| {
        Error::BadRequest(format!("arguments must be words as a shell reads them; a quote is open in '{text}'"))
    })?;
    if arguments.iter().any(|argument| argument.contains('\0')) {
        return Err(Error::BadRequest("arguments must not contain a zero byte".into()));
    }
    let name = &entry.job.name;
    if !arguments.is_empty() && entry.job.options.service.is_some() {
        return Err(Error::BadRequest(format!("{name} runs a service, which takes no arguments")));
    }
    propose(vec![runs::manual_run(state, name, arguments, now).ok_or_else(|| JobChangeError::Unknown(name.clone()))?])
}

fn remove(request: &ParsedRequest<'_>, name: &JobName, state: &ClusterState, now: Timestamp) -> HandlerResult {
    let children = match request.value("children") {
        None => Children::Refuse,
        Some("inherit") => Children::Inherit,
        Some("detach") => Children::Detach,
        Some(other) => return Err(Error::BadRequest(format!("children must be inherit or detach, not '{other}'"))),
    };
    propose(vec![job_change::plan_remove(state, name, children, now)?])
}

/// Kills the tasks of the jobs that the grant allows to change.
fn kill_all(state: &ClusterState, grant: &Grant, now: Timestamp) -> HandlerResult {
    let jobs: BTreeSet<&JobName> = state.runs.values().map(|run| &run.job).collect();
    let kills = jobs.into_iter().filter_map(|job| job_change::plan_kill(state, job, "requested by a client", now).ok());
    propose(kills.filter(|commands| check_all(grant, commands, state).is_ok()).flatten().collect_vec())
}

fn add_progress(request: &ParsedRequest<'_>, state: &ClusterState, now: Timestamp) -> HandlerResult {
    let (job, task) = (&find(state, request.name)?.job, TaskId::new(request.task));
    let progress: Progress = read_report(request.body, r#"{"numAdditionalElementsProcessed": 5}"#)?;
    if !job.policies.counts_elements {
        return Err(Error::BadRequest(format!("job '{}' counts no elements: set dataProcessingJobType to true", job.name)));
    }
    if state.run_of_task(&task).is_some_and(|run| run.job != job.name) {
        return Err(Error::BadRequest(format!("task '{task}' does not belong to job '{}'", job.name)));
    }
    report(state, &task, AttemptReport::Progress { elements: progress.num_additional_elements_processed }, now)
}

fn read_report<T: DeserializeOwned>(body: &[u8], example: &str) -> Result<T, Error> {
    T::deserialize(api::parse(body)?).map_err(|error| Error::BadRequest(format!("the body must be like {example}: {error}")))
}

fn report(state: &ClusterState, task: &TaskId, report: AttemptReport, now: Timestamp) -> HandlerResult {
    match runs::report(state, task, report, now) {
        Ok(command) => propose(command.into_iter().collect_vec()),
        Err(error @ ReportError::Contradicts(_)) => Err(Error::Conflict(format!("task '{task}': {error}"))),
        Err(error) => Err(Error::BadRequest(format!("task '{task}': {error}"))),
    }
}

/// For a job that does not exist, the response contains `false` and is no error, as in Chronos.
fn mark_success(request: &ParsedRequest<'_>, state: &ClusterState, name: &str, now: Timestamp) -> HandlerResult {
    let response = |is_marked: bool| ApiResponse::text(StatusCode::OK, format!("marked job {name} as successful: {is_marked}"));
    let entry = find(state, name).ok();
    request.check_version(name, entry)?;
    let Some(entry) = entry else { return response(false).into() };
    let commands = vec![Command::MarkJobSuccess { job: entry.job.name.clone(), at: now }];
    Ok(Decision::Propose { commands, response: response(true) })
}
