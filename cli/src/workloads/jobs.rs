//! `drover jobs`: reads and changes jobs through Chronos' API, and their runs through drover's own.

mod history;
mod policies;
mod repair;
mod view;

use crate::client::{EventStream, own_code};
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::{Pace, detachable_with_hint, poll_with_events};
use crate::names;
use crate::screen::{Format, Listing, StatusDot};
use crate::warning::warn;
use crate::workloads::schedule::{self, ScheduleArgs};
use crate::workloads::termination::{exit_of, has_details};
use crate::workloads::{graph, logs, why};
use crate::{text, wait};
use clap::ValueEnum;
use drover_api::drover::{Job, JobDetail, JobState, Run, RunRequest, RunState, TaskState};
use drover_api::routes;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use view::{LOG_LINES, POLL_INTERVAL, duration, has_failed, is_blocked, outcome, page, run_dot, table};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum JobsCommand {
    /// List all jobs, the next to run first
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover jobs list
  drover jobs list -o name"
    )]
    List,
    /// Show one job with its newest runs
    #[command(after_help = "\
Examples:
  drover jobs show etl
  drover jobs show etl -o json | jq .definition")]
    Show {
        /// Its name, or the start of it
        job: String,
    },
    /// Run a job now
    #[command(after_help = "\
Arguments behind -- are passed to the command: $1, $2 and so on in a shell script.
With --wait the exit code is that of the job's process; with everyNode, that of a failed one.

Examples:
  drover jobs run etl
  drover jobs run etl --wait -- --day 21")]
    Run {
        /// Its name
        job: String,
        /// Wait until the run is complete, including retries
        #[arg(long)]
        wait: bool,
        /// Stop waiting after this time
        #[arg(long, value_name = "SPAN", value_parser = text::parse_span, requires = "wait")]
        timeout: Option<Duration>,
        /// Appended to the job's own arguments
        #[arg(last = true, value_name = "ARGS")]
        arguments: Vec<String>,
    },
    /// List the runs of a job, newest first
    History(history::HistoryArgs),
    #[command(flatten)]
    Repair(repair::RepairCommand),
    /// Show when a job runs next, or when a schedule would
    #[command(after_help = "\
Examples:
  drover jobs next etl
  drover jobs next '0 3 * * mon-fri' --zone Europe/Berlin -n 10")]
    Next(ScheduleArgs),
    /// Explain the schedule of a job, or one that you try
    #[command(after_help = "\
Examples:
  drover jobs explain etl
  drover jobs explain 'OnCalendar=Mon *-05~07/1'     the last Monday in May")]
    Explain(ScheduleArgs),
    /// Show the dependencies between jobs
    #[command(after_help = "\
Examples:
  drover jobs graph
  drover jobs graph etl                              only jobs connected with this one
  drover jobs graph -o dot | dot -Tsvg > jobs.svg")]
    Graph {
        /// Show only the jobs that are connected with this one
        job: Option<String>,
    },
    /// Enable a job
    #[command(after_help = "\
Examples:
  drover jobs enable etl
  drover jobs disable etl")]
    Enable {
        /// Its name
        job: String,
    },
    /// Disable a job: neither its schedule nor its parents start it
    #[command(after_help = "\
Examples:
  drover jobs disable etl
  drover jobs run etl           runs it manually; it stays disabled")]
    Disable {
        /// Its name
        job: String,
    },
    /// Kill the runs of a job and delete it; its dependents get its parents
    #[command(
        visible_alias = "rm",
        after_help = "\
Examples:
  drover jobs delete etl
  drover jobs delete etl --children inherit --yes     without confirmation"
    )]
    Delete {
        /// Its name
        job: String,
        /// For a job with a schedule: whether its dependents inherit the schedule, or only keep their other parents
        #[arg(long, value_enum, value_name = "HOW")]
        children: Option<Children>,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// What happens to the dependents of a deleted job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Children {
    /// They inherit its schedule
    Inherit,
    /// They keep their other parents
    Detach,
}

/// `drover jobs …`.
pub(crate) async fn run(context: &CommandContext, command: JobsCommand) -> Result<Exit, Failure> {
    match command {
        JobsCommand::List => list(context).await,
        JobsCommand::Show { job } => {
            let detail = names::job(context, &job).await?;
            show(context, &detail).await.map(|_| Exit::Ok)
        }
        JobsCommand::Run { job, wait, timeout, arguments } => start(context, &job, wait, timeout, arguments).await,
        JobsCommand::History(args) => history::run(context, args).await,
        JobsCommand::Repair(command) => repair::run(context, command).await,
        JobsCommand::Next(args) => schedule::next(context, &args).await,
        JobsCommand::Explain(args) => schedule::explain(context, &args).await,
        JobsCommand::Graph { job } => graph::run(context, job.as_deref()).await,
        JobsCommand::Enable { job } => switch(context, &job, false).await,
        JobsCommand::Disable { job } => switch(context, &job, true).await,
        JobsCommand::Delete { job, children, yes } => delete(context, &job, children, yes).await,
    }
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListJobs::at()).await?;
    let jobs = reply.decode()?.jobs;
    let mut order: Vec<(&Job, Value)> = jobs.iter().zip(reply.items("jobs").iter().cloned()).collect();
    order.sort_by(|(a, _), (b, _)| (a.next.is_none(), a.next, &a.name).cmp(&(b.next.is_none(), b.next, &b.name)));
    let (sorted, items): (Vec<&Job>, Vec<Value>) = order.into_iter().unzip();
    let screen = &context.screen;
    let listing = Listing {
        kind: "jobs",
        names: sorted.iter().map(|job| job.name.clone()).collect(),
        table: table(&sorted, screen.format == Format::Wide, screen.out, &screen.zone, screen.now()),
        items: &items,
        empty: "No jobs. Create one: drover apply -f FILE",
    };
    screen.list(&listing)?;
    Ok(Exit::Ok)
}

/// Whether a job is enabled, its last complete run did not fail, and no failure of another job keeps it from running.
pub(crate) fn is_active(job: &Job) -> bool {
    !job.disabled && job.state != JobState::Failed && !job.last.as_ref().is_some_and(has_failed) && !is_blocked(job)
}

/// Whether a run is running or has succeeded.
pub(crate) fn is_run_active(run: &Run) -> bool {
    match run.state {
        RunState::Queued => false,
        RunState::Active => true,
        RunState::Ending | RunState::Done => run.result == Some(TaskState::Finished),
    }
}

/// Shows one job.
pub(crate) async fn show(context: &CommandContext, detail: &JobDetail) -> Result<(), Failure> {
    let definition = context.client.call(routes::GetJob::at(&detail.job.name)).await?.json;
    let screen = &context.screen;
    let mut value = json!({"apiVersion": "drover/v1", "job": detail.job, "runs": detail.runs, "definition": definition});
    let volumes = crate::workloads::volumes::of(context, "job", &detail.job.name).await?;
    if !volumes.is_empty() {
        value["volumes"] = json!(volumes);
    }
    screen.object(&value, &detail.job.name, || {
        page(detail, &definition, screen.out, &screen.zone, screen.now())
            + &crate::workloads::volumes::view::section(&volumes, screen.out, screen.now())
    })?;
    if let Some(failed) = detail.job.blocked_by.as_ref().filter(|_| is_blocked(&detail.job)) {
        screen.hint(&format!("next: drover jobs rerun {failed}"));
    }
    Ok(())
}

async fn start(
    context: &CommandContext,
    name: &str,
    wait: bool,
    timeout: Option<Duration>,
    arguments: Vec<String>,
) -> Result<Exit, Failure> {
    let detail = names::exact_job(&context.client, name).await?;
    let events = if wait { context.client.open_events(routes::Events::at(), None).await.ok() } else { None };
    let reply = context.client.send(routes::RunJob::at(&detail.job.name), &RunRequest { arguments }).await?;
    let started = reply.decode()?;
    let screen = &context.screen;
    if !wait {
        screen.object(&reply.json, &started.run.id, || {
            format!("{} {}  queued\n", screen.out.dot(StatusDot::Busy), started.run.id)
        })?;
        screen.hint(&format!("next: drover logs -f {}", started.run.id));
        return Ok(Exit::Ok);
    }
    let runs = wait_for_runs(context, &started.run, events, timeout).await?;
    // A run whose node was lost before its launch does not count.
    let rank = |run: &&Run| (has_failed(run), run.result == Some(TaskState::Killed), run.result == Some(TaskState::Finished));
    let run = runs.iter().max_by_key(rank).unwrap_or(&started.run);
    let shows_log = has_failed(run) && !screen.is_for_programs();
    if shows_log {
        logs::print_cause(context, "run", &run.id, &run.message, LOG_LINES).await;
    }
    let mut value = json!({"apiVersion": "drover/v1", "run": run});
    if run.first_run.is_some() {
        value["runs"] = json!(runs);
    }
    let line = |run: &Run| {
        let node = run.node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
        let took = duration(run, screen.now());
        let took = if took.is_empty() { String::new() } else { format!(" after {took}") };
        let why = Some(&run.message).filter(|why| run.result != Some(TaskState::Finished) && has_details(why, run.exit));
        let why = why.map(|why| format!(": {why}")).unwrap_or_default();
        format!("{} {}  {}{took}{node}{why}\n", screen.out.dot(run_dot(run)), run.id, outcome(run))
    };
    screen.object(&value, &run.id, || runs.iter().map(line).collect())?;
    if shows_log {
        screen.notice(&format!("try: drover logs {}", run.id));
    }
    // A job only lists its newest runs, and many may finish between two reads.
    if !has_failed(run) && runs.iter().any(|run| run.sibling_failed) {
        return Err(
            Failure::new(Exit::Failed, "it has failed on another node").remedy(format!("drover jobs history {}", run.job))
        );
    }
    Ok(run.result.map_or(Exit::Failed, |state| exit_of(state, run.exit)))
}

/// Waits until a run is complete, with those of the same start on other nodes, and prints their progress.
async fn wait_for_runs(
    context: &CommandContext,
    run: &Run,
    events: Option<EventStream>,
    timeout: Option<Duration>,
) -> Result<Vec<Run>, Failure> {
    let screen = &context.screen;
    let logs_command = format!("drover logs -f {}", run.id);
    let (mut printed, mut is_placed, mut done) = (String::new(), false, BTreeMap::new());
    // The state is read at least once.
    let has_read = tokio::sync::Notify::new();
    let read = async |_| {
        let detail = context.client.read(routes::ShowJob::at(&run.job)).await;
        has_read.notify_one();
        let is_own = |known: &Run| known.id == run.id || known.first_run.as_ref() == Some(&run.id);
        let (finished, live): (Vec<Run>, Vec<Run>) =
            detail?.runs.into_iter().filter(is_own).partition(|known| known.state == RunState::Done);
        done.extend(finished.into_iter().map(|known| (known.id.clone(), known)));
        let state = match live.as_slice() {
            [] if done.is_empty() => {
                return Err(Failure::new(Exit::Failed, format!("the masters no longer have run {}", run.id))
                    .remedy(format!("drover jobs history {}", run.job)));
            }
            [] => return Ok(Some(std::mem::take(&mut done).into_values().collect())),
            [only] => describe(only),
            _ => format!("not over on {} nodes", live.len()),
        };
        is_placed = live.iter().all(|known| known.state != RunState::Queued);
        if state != printed {
            screen.notice(&format!("{} {}  {state}", screen.err.dot(StatusDot::Busy), run.id));
            printed = state;
        }
        Ok(None)
    };
    let pace = Pace { interval: POLL_INTERVAL, events, concerns: &|event| event.run.as_ref() == Some(&run.id), is_eager: true };
    let waiting = async {
        let deadline = async { tokio::join!(tokio::time::sleep(timeout.unwrap_or(Duration::MAX)), has_read.notified()) };
        tokio::select! {
            runs = poll_with_events(screen, pace, read) => runs.map(Some),
            _ = deadline => Ok(None),
        }
    };
    let (continues, next) = (format!("run {} continues", run.id), format!("to check again: {logs_command}"));
    if let Some(runs) = detachable_with_hint(screen, &continues, &next, waiting).await? {
        return Ok(runs);
    }
    let no_node = if is_placed { None } else { no_node(context, run).await };
    Err(no_node.unwrap_or_else(|| {
        Failure::new(Exit::TimedOut, format!("run {} is not complete; it continues", run.id)).remedy(logs_command)
    }))
}

/// The failure of a run that no node can take, with the reasons.
async fn no_node(context: &CommandContext, run: &Run) -> Option<Failure> {
    // Without a response, the caller reports a timeout.
    let why = context.client.read(routes::WhyJob::at(&run.job)).await.ok()?;
    let is_held = why.waiting.iter().all(|waiting| waiting.held.is_some());
    if why.waiting.is_empty() || (is_held && !wait::has_no_nodes(&context.client).await) {
        return None;
    }
    let mut failure = Failure::new(Exit::CannotPlace, format!("no node could run {} yet; it stays queued", run.id));
    failure.because = why::reasons(&why);
    Some(failure.remedy(format!("drover why job:{}", run.job)))
}

/// The state of a run, with its node or its failed attempts.
fn describe(run: &Run) -> String {
    let node = run.node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
    match (run.state, run.attempt) {
        _ if run.awaits_callback => "waits for its callback".to_owned(),
        (RunState::Active, 0) => format!("running{node}"),
        (RunState::Active, attempt) => format!("attempt {} running{node}", attempt + 1),
        (RunState::Queued, 0) => "queued".to_owned(),
        (RunState::Queued, attempt) => {
            let message = if run.message.is_empty() { String::new() } else { format!(" ({})", run.message) };
            format!("attempt {attempt} failed{message}; the next is queued")
        }
        (RunState::Ending | RunState::Done, _) => outcome(run),
    }
}

/// Attempts if other clients change the same job at the same time.
const SWITCH_ATTEMPTS: usize = 10;

async fn switch(context: &CommandContext, name: &str, disabled: bool) -> Result<Exit, Failure> {
    let detail = names::exact_job(&context.client, name).await?;
    let name = &detail.job.name;
    let word = if disabled { "disabled" } else { "enabled" };
    let mut more_attempts = 1..SWITCH_ATTEMPTS;
    loop {
        match set_disabled(context, name, disabled).await {
            Err(failure) if failure.code.as_deref() == Some(own_code::CHANGED) && more_attempts.next().is_some() => {}
            done => break done?,
        }
    }
    let value = json!({"apiVersion": "drover/v1", "job": name, "disabled": disabled});
    let dot = if disabled { StatusDot::Off } else { StatusDot::Good };
    context.screen.object(&value, name, || format!("{} {name}  {word}\n", context.screen.out.dot(dot)))?;
    Ok(Exit::Ok)
}

/// Changes only this flag, although the request needs a complete definition. Fails if another client has changed the job since it was read.
async fn set_disabled(context: &CommandContext, name: &str, disabled: bool) -> Result<(), Failure> {
    let client = &context.client;
    let read = client.call(routes::GetJob::at(name)).await?;
    let (mut definition, etag) = (read.json.clone(), read.header("etag"));
    definition["disabled"] = Value::Bool(disabled);
    let written = match definition["parents"].as_array().is_some_and(|parents| !parents.is_empty()) {
        true => client.send_if(routes::PutDependentJob::at().with("only", "disabled"), &definition, etag).await?,
        false => client.send_if(routes::PutScheduledJob::at().with("only", "disabled"), &definition, etag).await?,
    };
    warn(&context.screen, &written.warnings());
    Ok(())
}

async fn delete(context: &CommandContext, name: &str, dependents: Option<Children>, yes: bool) -> Result<Exit, Failure> {
    let detail = names::exact_job(&context.client, name).await?;
    let jobs = context.client.read(routes::ListJobs::at()).await?;
    let children: Vec<&str> =
        jobs.jobs.iter().filter(|job| job.parents.iter().any(|parent| parent == name)).map(|job| job.name.as_str()).collect();
    let mut what = format!("This deletes job {name} and its history");
    if !detail.job.live.is_empty() {
        what.push_str(&format!(", kills {}", text::count(detail.job.live.len() as u64, "run")));
    }
    match (children.is_empty(), detail.job.parents.is_empty(), dependents) {
        (true, _, _) => {}
        (false, false, _) => what.push_str(&format!(", and gives {} its parents", children.join(", "))),
        (false, true, Some(Children::Inherit)) => what.push_str(&format!(", and gives {} its schedule", children.join(", "))),
        (false, true, Some(Children::Detach)) => {
            what.push_str(&format!(", and removes it from the parents of {}", children.join(", ")))
        }
        (false, true, None) => {
            return Err(Failure::new(Exit::Usage, format!("other jobs depend on {name}"))
                .because(children.join(", "))
                .remedy(format!("drover jobs delete {name} --children inherit   # or detach")));
        }
    }
    context.confirm(&what, yes)?;
    let fate = dependents.map(|fate| if fate == Children::Inherit { "inherit" } else { "detach" });
    let reply = context.client.call(routes::DeleteJob::at(name).with_all("children", fate)).await?;
    warn(&context.screen, &reply.warnings());
    let value = json!({"apiVersion": "drover/v1", "job": name, "outcome": "deleted"});
    context.screen.object(&value, name, || format!("{} {name}  deleted\n", context.screen.out.dot(StatusDot::Off)))?;
    Ok(Exit::Ok)
}
