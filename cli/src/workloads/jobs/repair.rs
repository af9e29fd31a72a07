//! `drover jobs rerun`, `skip`, `backfill` and `cancel-repair`. The masters read the times, because only they know the zone of a job.

use super::view::{LOG_LINES, POLL_INTERVAL};
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::{Pace, detachable_with_hint, poll_with_events};
use crate::screen::{Screen, StatusDot, Table};
use crate::warning::warn;
use crate::workloads::logs;
use crate::{names, text};
use drover_api::drover::{BackfillRequest, Repair, RepairKind, RepairPlan, RepairState, RerunRequest, SkipRequest, Time};
use drover_api::routes;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use serde_json::{Value, json};
use std::time::Duration;

/// Longest wait for an event of a repair. The stream of a master that is cut off has none.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Number of slots shown at each end of a long preview.
const SLOTS_SHOWN: usize = 8;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum RepairCommand {
    /// Continue a chain of jobs from what has failed
    #[command(after_help = "\
Jobs that have succeeded for the slot do not run again. The others run with that slot.

Examples:
  drover jobs rerun extract --wait
  drover jobs rerun load --slot 2026-12-24 --only")]
    Rerun {
        /// Any job of the chain
        job: String,
        /// The slot: a date or a time in the job's zone [default: the newest with a failure]
        #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
        slot: Option<String>,
        /// Run only this job
        #[arg(long)]
        only: bool,
        #[command(flatten)]
        mode: Mode,
    },
    /// Skip the next slots of a job, or its failed run
    #[command(after_help = "\
To take back a skip of future slots, disable the job and enable it again.

Examples:
  drover jobs skip etl                        its next slot
  drover jobs skip etl --until 2027-01-06
  drover jobs skip rates --failed             its dependents run as if it had succeeded")]
    Skip {
        /// Its name
        job: String,
        /// Skip all slots up to and including this date or time, in the job's zone
        #[arg(long, value_name = "TIME", conflicts_with_all = ["failed", "wait"])]
        until: Option<String>,
        /// Continue the chain behind the job's failed run
        #[arg(long)]
        failed: bool,
        /// The slot of that run [default: the newest in which the job has failed]
        #[arg(long, value_name = "TIME", requires = "failed", allow_hyphen_values = true)]
        slot: Option<String>,
        #[command(flatten)]
        mode: Mode,
    },
    /// Run past slots of a job and its dependents, oldest first
    #[command(after_help = "\
It stops at a failure. The same command continues it.

Examples:
  drover jobs backfill extract --from 2026-12-01 --to 2026-12-07 --dry-run
  drover jobs backfill extract --from 2026-12-01 --to yesterday --yes --wait")]
    Backfill {
        /// Its name
        job: String,
        /// The first date or time, in the job's zone
        #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
        from: String,
        /// The last date or time, which is included
        #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
        to: String,
        /// Run only this job
        #[arg(long)]
        only: bool,
        /// Also run jobs that have succeeded for a slot
        #[arg(long)]
        all: bool,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        mode: Mode,
    },
    /// Cancel a rerun or a backfill; its active runs continue
    #[command(after_help = "\
Examples:
  drover jobs cancel-repair extract
  drover jobs show extract              shows where it has stopped")]
    CancelRepair {
        /// Any job of its chain
        job: String,
    },
}

#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct Mode {
    /// Wait until all runs are complete
    #[arg(long, conflicts_with = "dry_run")]
    wait: bool,
    /// Only show what would happen
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(context: &CommandContext, command: RepairCommand) -> Result<Exit, Failure> {
    let (client, screen) = (&context.client, &context.screen);
    let (RepairCommand::Rerun { job, .. }
    | RepairCommand::Skip { job, .. }
    | RepairCommand::Backfill { job, .. }
    | RepairCommand::CancelRepair { job }) = &command;
    let known = names::exact_job(client, job).await?.job;
    let job = &known.name;
    match command {
        RepairCommand::Rerun { slot, only, mode, .. } => {
            let reply = client.send(routes::RerunJob::at(job), &RerunRequest { slot, only, dry_run: mode.dry_run }).await?;
            follow(context, &reply.decode()?, reply.json.clone(), mode, true).await
        }
        RepairCommand::Backfill { from, to, only, all, yes, mode, .. } => {
            let request = BackfillRequest { from, to, only, all, dry_run: mode.dry_run };
            let mut is_shown = false;
            if !yes && !mode.dry_run {
                let dry_run = BackfillRequest { dry_run: true, ..request.clone() };
                let plan = client.send(routes::BackfillJob::at(job), &dry_run).await?.decode()?;
                is_shown = plan.runs > 0;
                if is_shown {
                    screen.message(&slots(&plan, screen));
                    warn_of_gap(&plan, screen);
                    context.confirm(&format!("This starts {}", totals(&plan)), false)?;
                }
            }
            let reply = client.send(routes::BackfillJob::at(job), &request).await?;
            follow(context, &reply.decode()?, reply.json.clone(), mode, !is_shown).await
        }
        RepairCommand::Skip { until, failed, slot, mode, .. } => {
            let reply =
                client.send(routes::SkipJob::at(job), &SkipRequest { until, failed, slot, dry_run: mode.dry_run }).await?;
            let skipped = reply.decode()?;
            if let Some(plan) = &skipped.plan {
                return follow(context, plan, reply.json["plan"].clone(), mode, true).await;
            }
            let zone = zone(known.zone.as_deref().unwrap_or_default(), screen);
            let time = |at: Option<Time>| at.map_or("none".to_owned(), |at| text::instant(at, &zone));
            let until = if skipped.count > 1 { format!(" to {}", time(skipped.last)) } else { String::new() };
            let (verb, count) = (if mode.dry_run { "would skip" } else { "skips" }, text::count(skipped.count, "slot"));
            screen.object(&reply.json, job, || {
                let (dot, first, next) = (screen.out.dot(StatusDot::Off), time(skipped.first), time(skipped.next));
                format!("{dot} {job}  {verb} {count}: {first}{until}; next: {next}\n")
            })?;
            if !mode.dry_run {
                screen.hint(&format!("to take it back: drover jobs disable {job} && drover jobs enable {job}"));
            }
            Ok(Exit::Ok)
        }
        RepairCommand::CancelRepair { .. } => {
            let reply = client.call(routes::CancelRepair::at(job)).await?;
            let repair = reply.decode()?.repair;
            let active =
                if repair.active.is_empty() { String::new() } else { format!("; still running: {}", repair.active.join(", ")) };
            screen.object(&reply.json, job, || format!("{} {}{active}\n", screen.out.dot(StatusDot::Off), repair.summary))?;
            Ok(Exit::Ok)
        }
    }
}

/// Prints a plan, and waits for its repair if that is requested. Programs get one object: `value`, with the last state of the repair.
async fn follow(
    context: &CommandContext,
    plan: &RepairPlan,
    mut value: Value,
    mode: Mode,
    shows_slots: bool,
) -> Result<Exit, Failure> {
    let screen = &context.screen;
    if shows_slots {
        warn_of_gap(plan, screen);
    }
    let describe = || {
        let table = if shows_slots { slots(plan, screen) } else { String::new() };
        match &plan.repair {
            Some(_) => format!("{table}{} {}  starts {}\n", screen.out.dot(StatusDot::Busy), plan.job, totals(plan)),
            None if plan.runs > 0 => format!("{table}would start {}\n", totals(plan)),
            None => format!("{table}nothing to run\n"),
        }
    };
    let Some(started) = plan.repair.as_ref().filter(|_| mode.wait) else {
        screen.object(&value, &plan.job, describe)?;
        plan.repair.iter().for_each(|_| screen.hint(&format!("next: drover jobs show {}", plan.job)));
        return Ok(Exit::Ok);
    };
    if !screen.is_for_programs() {
        screen.print(&describe())?;
    }
    let next = format!("to stop them: drover jobs cancel-repair {}", plan.job);
    let repair = detachable_with_hint(screen, "the runs continue", &next, wait_for_end(context, plan, started)).await?;
    let has_succeeded = repair.state == RepairState::Succeeded;
    if let Some(failed) = repair.failed_job.as_ref().filter(|_| !screen.is_for_programs()) {
        print_log(context, failed, &repair).await;
    }
    value["repair"] = json!(repair);
    let dot = screen.out.dot(if has_succeeded { StatusDot::Good } else { StatusDot::Bad });
    screen.object(&value, &plan.job, || format!("{dot} {}\n", repair.summary))?;
    if repair.state == RepairState::Failed && !screen.is_for_programs() {
        let again = format!("drover jobs rerun {}", plan.job);
        screen.notice(&format!(
            "to continue: {}",
            if repair.kind == RepairKind::Backfill { "the same backfill" } else { &again }
        ));
    }
    Ok(if has_succeeded { Exit::Ok } else { Exit::Failed })
}

/// Waits until a repair has finished, and prints its progress.
async fn wait_for_end(context: &CommandContext, plan: &RepairPlan, started: &Repair) -> Result<Repair, Failure> {
    let (screen, job) = (&context.screen, &started.job);
    let mut printed = String::new();
    let events = context.client.open_events(routes::Events::at(), None).await.ok();
    let interval = if events.is_some() { SILENCE_MAX } else { POLL_INTERVAL };
    let is_own = |name: &String| name == job || plan.slots.iter().any(|slot| slot.runs.contains(name));
    let pace = Pace { interval, events, concerns: &|event| event.job.as_ref().is_some_and(is_own), is_eager: true };
    poll_with_events(screen, pace, async |_| {
        let repair = context.client.read(routes::ShowJob::at(job)).await?.job.repair;
        let Some(repair) = repair.filter(|repair| (&repair.job, repair.started_at) == (job, started.started_at)) else {
            let failure = Failure::new(Exit::Failed, "the repair has finished, and another one has taken its place");
            return Err(failure.remedy(format!("drover jobs history {job}")));
        };
        if repair.state != RepairState::Running {
            return Ok(Some(repair));
        }
        if !repair.active.is_empty() && repair.summary != printed {
            screen.notice(&format!("{} {}", screen.err.dot(StatusDot::Busy), repair.summary));
            printed = repair.summary;
        }
        Ok(None)
    })
    .await
}

/// Prints the last lines of the run at which a repair has stopped. Without a response, the summary has to do.
async fn print_log(context: &CommandContext, job: &str, repair: &Repair) {
    let Ok(detail) = context.client.read(routes::ShowJob::at(job)).await else { return };
    let Some(run) = detail.runs.iter().find(|run| Some(run.slot) == repair.slot && super::view::has_failed(run)) else {
        return;
    };
    let screen = &context.screen;
    logs::print_cause(context, "run", &run.id, &run.message, LOG_LINES).await;
    screen.notice(&format!("try: drover logs {}", run.id));
}

/// The zone of a job, or else that of the user.
fn zone(name: &str, screen: &Screen) -> TimeZone {
    TimeZoneDatabase::bundled().get(name).unwrap_or_else(|_| screen.zone.clone())
}

fn warn_of_gap(plan: &RepairPlan, screen: &Screen) {
    if let Some(until) = plan.incomplete_until {
        let until = text::instant(until, &zone(&plan.zone, screen));
        warn(screen, &[format!("the leader's history may lack runs before {until}; jobs that succeeded then may run again")]);
    }
}

/// The table of a plan, with times in the job's zone. Of a long one, only the first and the last rows.
fn slots(plan: &RepairPlan, screen: &Screen) -> String {
    let zone = zone(&plan.zone, screen);
    let list = |jobs: &[String]| match jobs.len() {
        0 => screen.out.none().to_owned(),
        count => text::listed(jobs.iter().take(6).map(String::as_str), count),
    };
    let hidden = SLOTS_SHOWN..plan.slots.len().saturating_sub(SLOTS_SHOWN);
    let mut table = Table::new(&["SLOT", "RUNS", "SUCCEEDED", "DEFERRED", "LEFT OUT"]);
    for (index, slot) in plan.slots.iter().enumerate() {
        if hidden.len() < 2 || !hidden.contains(&index) {
            let jobs = [&slot.runs, &slot.succeeded, &slot.deferred, &slot.left_out].map(|jobs| list(jobs));
            table.row(None, [text::instant(slot.slot, &zone)].into_iter().chain(jobs).collect());
        } else if index == hidden.start {
            let more = format!("({} more slots)", hidden.len());
            table.row(None, vec![more, String::new(), String::new(), String::new(), String::new()]);
        }
    }
    table.render(screen.out, true)
}

/// `12 runs for 4 of 7 slots, in about 20min`.
fn totals(plan: &RepairPlan) -> String {
    let (busy, all) = (plan.slots.iter().filter(|slot| !slot.runs.is_empty()).count(), plan.slots.len());
    let part = if busy < all { format!("{busy} of ") } else { String::new() };
    let estimate = plan.estimated_ms.filter(|_| plan.runs > 0).and_then(|ms| i64::try_from(ms).ok());
    let estimate = estimate.map(|ms| format!(", in about {}", text::span(ms))).unwrap_or_default();
    format!("{} for {part}{}{estimate}", text::count(plan.runs, "run"), text::count(all as u64, "slot"))
}
