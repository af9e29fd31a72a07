//! The tables of `drover jobs`.

use super::policies;
use crate::screen::{KeyValueList, StatusDot, Style, Table};
use crate::text;
use crate::workloads::termination::describe;
use drover_api::drover::{Cause, Job, JobDetail, JobState, RepairKind, Run, RunState, TaskState};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::Value;
use std::time::Duration;

/// Interval between two reads of a run without events.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Log lines shown of a run that has failed.
pub(super) const LOG_LINES: u64 = 10;

/// The table of `jobs list`.
pub(super) fn table(jobs: &[&Job], wide: bool, style: Style, zone: &TimeZone, now: Timestamp) -> Table {
    let mut headings = vec!["JOB", "ZONE", "SCHEDULE", "NEXT", "LEFT", "LAST", "RESULT", "DURATION", "CONTACT"];
    if wide {
        headings.extend(["OK", "FAILED", "RUN", "NODE", "ABOUT"]);
    }
    let mut table = Table::new(&headings);
    for job in jobs {
        let schedule = match (&job.schedule, job.parents.as_slice()) {
            (Some(_), _) if job.schedules.len() > 1 => job.schedules.join(" + "),
            (Some(schedule), _) => schedule.clone(),
            (None, parents) if follows_failure(job) => format!("{} {}", parents.join(" or "), style.arrow()),
            (None, []) => "on request".to_owned(),
            (None, parents) => format!("{} {}", parents.join(" + "), style.arrow()),
        };
        let next = match (job.next_due.or(job.next), job.disabled) {
            (_, true) => "disabled".to_owned(),
            (Some(at), false) => text::instant(at, zone),
            (None, false) if follows_failure(job) => "after a failure".to_owned(),
            (None, false) if !job.parents.is_empty() => format!("after {}", job.parents.join(", ")),
            (None, false) => String::new(),
        };
        let left = job.next_due.or(job.next).filter(|_| !job.disabled);
        let newest = job.live.last().or(job.last.as_ref());
        let of_newest = |cell: &dyn Fn(&Run) -> String| newest.map(cell).unwrap_or_default();
        let mut cells = vec![
            job.name.clone(),
            job.zone.clone().unwrap_or_default(),
            schedule,
            next,
            left.map(|at| text::span_short(at.millis() - now.as_millisecond())).unwrap_or_default(),
            of_newest(&|run| text::relative(run.started_at.unwrap_or(run.queued_at), now)),
            if is_blocked(job) { "blocked".to_owned() } else { of_newest(&|run| result(job, run)) },
            of_newest(&|run| duration(run, now)),
            job.contact.clone(),
        ];
        if wide {
            cells.extend([
                job.success_count.to_string(),
                job.error_count.to_string(),
                of_newest(&|run| run.id.clone()),
                of_newest(&|run| run.node.clone().unwrap_or_default()),
                job.description.clone(),
            ]);
        }
        table.row(Some(status_dot(job)), cells);
    }
    table
}

/// What has started a run. That of a repair is long after its slot, so it names that.
pub(super) fn cause(run: &Run, zone: &TimeZone) -> String {
    let kind = match (run.repair, run.cause) {
        (Some(RepairKind::Rerun), _) => "rerun",
        (Some(RepairKind::Skip), _) => "skip",
        (Some(RepairKind::Backfill), _) => "backfill",
        (None, Cause::Slot) => "schedule",
        (None, Cause::Manual) => "manual",
        (None, Cause::Parents) => "parents",
    };
    if run.repair.is_some() { format!("{kind} of {}", text::instant(run.slot, zone)) } else { kind.to_owned() }
}

fn runs_table(runs: &[Run], zone: &TimeZone, now: Timestamp) -> Table {
    let mut table = Table::new(&["RUN", "STARTED", "PASSED", "DURATION", "RESULT", "NODE", "CAUSE", "TRY", "MESSAGE"]);
    for run in runs {
        let started_at = run.started_at.unwrap_or(run.queued_at);
        table.row(
            Some(run_dot(run)),
            vec![
                run.id.clone(),
                text::instant(started_at, zone),
                text::relative(started_at, now),
                duration(run, now),
                outcome(run),
                run.node.clone().unwrap_or_default(),
                cause(run, zone),
                (run.attempt + 1).to_string(),
                run.message.clone(),
            ],
        );
    }
    table
}

/// The output of `jobs show`.
pub(super) fn page(detail: &JobDetail, definition: &Value, style: Style, zone: &TimeZone, now: Timestamp) -> String {
    let job = &detail.job;
    let newest = job.live.last().or(job.last.as_ref());
    let state = match (job.disabled, newest) {
        (true, _) if job.live.is_empty() => job.reason.clone().unwrap_or_else(|| "disabled".to_owned()),
        _ if is_blocked(job) => format!("blocked: {} has failed", job.blocked_by.as_deref().unwrap_or("a job before it")),
        (_, None) => "has not run yet".to_owned(),
        (_, Some(run)) if run.awaits_callback => "waits for its callback".to_owned(),
        (_, Some(run)) => [result(job, run)].into_iter().chain(job.reason.clone()).collect::<Vec<_>>().join(": "),
    };
    let mut out = format!("{} {}  {state}\n", style.dot(status_dot(job)), job.name);
    let text_of = |key: &str| definition[key].as_str().unwrap_or_default().to_owned();
    let mut list = KeyValueList::default();
    list.line("About", job.description.clone());
    list.line("Group", text_of("group"));
    for (label, text) in crate::workloads::container::lines(definition) {
        list.line(label, text);
    }
    let arguments =
        definition["arguments"].as_array().into_iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>().join(" ");
    list.line("Command", format!("{} {arguments}", text_of("command")).trim().to_owned());
    let zone_text = job.zone.as_ref().map(|zone| format!(" ({zone})")).unwrap_or_default();
    let unscheduled = if job.parents.is_empty() { "on request" } else { "" };
    list.line("Schedule", job.schedule.as_ref().map_or(unscheduled.to_owned(), |schedule| format!("{schedule}{zone_text}")));
    job.schedules.iter().skip(1).for_each(|schedule| list.line("Schedule", format!("{schedule}{zone_text}")));
    let missing = match job.run_on.as_deref() {
        Some("failure") => "; runs when one has failed".to_owned(),
        _ if job.waits_for.is_empty() || job.disabled => String::new(),
        Some(_) => format!("; waits for any result of {}", job.waits_for.join(", ")),
        None => format!("; waits for the success of {}", job.waits_for.join(", ")),
    };
    list.line("After", format!("{}{missing}", job.parents.join(", ")));
    let left = job.remaining.map(|left| format!("; {} left", text::count(left.into(), "run"))).unwrap_or_default();
    list.line(
        "Next",
        job.next_due
            .or(job.next)
            .map(|at| format!("{}; {}{left}", text::instant(at, zone), text::relative(at, now)))
            .unwrap_or_default(),
    );
    if let Some(skipped) = &job.skipped {
        let (slots, last) = (text::count(skipped.count, "slot"), text::instant(skipped.last, zone));
        list.line("Skipped", format!("{slots} up to {last} ({})", skipped.reason));
    }
    if let Some(pending) = &job.pending {
        let fields: Vec<&str> = pending.fields.iter().map(|path| path.trim_start_matches('/')).collect();
        let changes = if fields.is_empty() { String::new() } else { format!("; the new one changes {}", fields.join(", ")) };
        list.line("Pending", format!("{}{changes}", pending.summary));
    }
    list.line("Repair", job.repair.as_ref().map(|repair| repair.summary.clone()).unwrap_or_default());
    let number = |key: &str| definition[key].as_f64().unwrap_or(0.0);
    // Chronos counts memory in MiB.
    let (mem, disk) = (text::size((number("mem") * 1048576.0) as u64), crate::workloads::attached::disk(definition));
    list.line("Each", format!("cpu {}, mem {mem}{disk}", text::number(number("cpus"))));
    for (label, text) in crate::workloads::resources::lines(definition) {
        list.line(label, text);
    }
    for (label, text) in crate::workloads::attached::lines(definition) {
        list.line(label, text);
    }
    for (label, text) in policies::lines(definition) {
        list.line(label, text);
    }
    let grace = definition["taskKillGracePeriodSeconds"].as_f64().map(|seconds| text::span((seconds * 1000.0) as i64));
    list.line("Stop", grace.map(|grace| format!("SIGKILL {grace} after SIGTERM")).unwrap_or_default());
    list.line("Owner", job.owner.clone().unwrap_or_default());
    list.line("Contact", job.contact.clone());
    list.line("Notify", crate::workloads::attached::notify(definition));
    list.line("Ping", crate::workloads::attached::ping(definition));
    list.line("Usually", job.usual_ms.map(|usual| text::span(usual as i64)).unwrap_or_default());
    let last = detail.runs.iter().filter(|run| run.ended_at.is_some()).max_by_key(|run| run.ended_at);
    last.into_iter().flat_map(|run| &run.notes).for_each(|note| list.line("Last start", note.clone()));
    list.line("Runs", format!("{} ok, {} failed", job.success_count, job.error_count));
    out.push_str(&list.render());
    if !detail.runs.is_empty() {
        out.push_str(&runs_table(&detail.runs[..detail.runs.len().min(10)], zone, now).render(style, true));
    }
    out
}

fn follows_failure(job: &Job) -> bool {
    job.run_on.as_deref() == Some("failure")
}

/// The result or state of a job, by its newest run. With `everyNode` that may have succeeded while another has failed.
fn result(job: &Job, newest: &Run) -> String {
    if job.state == JobState::Failed && newest.result == Some(TaskState::Finished) {
        "failed".to_owned()
    } else {
        outcome(newest)
    }
}

/// The result or state of a run.
pub(crate) fn outcome(run: &Run) -> String {
    match (run.state, run.result) {
        (RunState::Queued, _) if run.attempt > 0 => format!("retry {}", run.attempt),
        (RunState::Queued, _) => "queued".to_owned(),
        (RunState::Active, _) if run.awaits_callback => "callback".to_owned(),
        (RunState::Active, _) => "running".to_owned(),
        (RunState::Ending | RunState::Done, Some(TaskState::Finished)) => "ok".to_owned(),
        (RunState::Ending | RunState::Done, Some(state)) => describe(state, run.exit),
        (RunState::Ending | RunState::Done, None) => "ended".to_owned(),
    }
}

/// Whether the failure of a parent, or of a job before that, keeps a job from running.
pub(super) fn is_blocked(job: &Job) -> bool {
    job.state == JobState::Waiting && job.live.is_empty()
}

pub(super) fn has_failed(run: &Run) -> bool {
    run.state == RunState::Done
        && !matches!(run.result, Some(TaskState::Finished | TaskState::Killed | TaskState::Dropped) | None)
}

pub(super) fn duration(run: &Run, now: Timestamp) -> String {
    // Between two attempts there is no task.
    if run.state == RunState::Queued {
        return String::new();
    }
    let Some(started) = run.started_at else { return String::new() };
    let stopped_ms = run.ended_at.map_or(now.as_millisecond(), |at| at.millis());
    text::span(stopped_ms - started.millis())
}

/// The dot of a job.
pub(super) fn status_dot(job: &Job) -> StatusDot {
    match () {
        () if job.state == JobState::Waiting => StatusDot::Warning,
        () if !job.live.is_empty() => StatusDot::Busy,
        () if job.state == JobState::Failed || job.last.as_ref().is_some_and(has_failed) => StatusDot::Bad,
        () if job.disabled => StatusDot::Off,
        () => StatusDot::Good,
    }
}

pub(super) fn run_dot(run: &Run) -> StatusDot {
    match (run.state, run.result) {
        (RunState::Queued | RunState::Active, _) => StatusDot::Busy,
        (_, Some(TaskState::Finished)) => StatusDot::Good,
        (_, Some(TaskState::Killed | TaskState::Dropped)) => StatusDot::Off,
        _ => StatusDot::Bad,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    fn now() -> Timestamp {
        "2026-11-22T10:56:00Z".parse().unwrap()
    }

    fn run_of(job: &str, more: Value) -> Value {
        let mut run = json!({
            "id": format!("{job}@1795341600000"), "job": job, "slot": "2026-11-22T10:00:00.000Z", "cause": "slot", "attempt": 0, "state": "done",
            "result": "finished", "node": "n04", "queuedAt": "2026-11-22T10:00:00.000Z", "startedAt": "2026-11-22T10:00:02.000Z", "endedAt": "2026-11-22T10:00:05.100Z",
        });
        run.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        run
    }

    fn jobs() -> Vec<Job> {
        serde_json::from_value(json!([
            {"name": "billing-close", "schedule": "0 * * * *", "zone": "Europe/Berlin", "contact": "anna", "next": "2026-11-22T11:00:00.000Z", "last": run_of("billing-close", json!({}))},
            {"name": "invoice-mail", "parents": ["billing-close"], "live": [run_of("invoice-mail", json!({"state": "active", "result": null, "endedAt": null}))]},
            {"name": "etl", "schedule": "R/2026-01-01T03:10:00Z/P1D", "next": "2026-11-23T03:10:00.000Z", "last": run_of("etl", json!({"result": "failed", "exitCode": 3, "attempt": 2}))},
            {"name": "off", "schedule": "R/2026-01-01T00:00:00Z/P1D", "disabled": true},
        ]))
        .unwrap()
    }

    #[test]
    fn the_list_shows_the_next_times() {
        let jobs = jobs();
        let sorted: Vec<&Job> = jobs.iter().collect();
        assert_eq!(
            table(&sorted, false, PLAIN, &TimeZone::UTC, now()).render(PLAIN, true),
            "  JOB            ZONE           SCHEDULE                    NEXT                         LEFT  LAST       RESULT   DURATION   CONTACT
● billing-close  Europe/Berlin  0 * * * *                   Sun 2026-11-22 11:00:00 UTC  4min  55min ago  ok       3.1s       anna
↻ invoice-mail   –              billing-close →             after billing-close          –     55min ago  running  55min 58s  –
× etl            –              R/2026-01-01T03:10:00Z/P1D  Mon 2026-11-23 03:10:00 UTC  16h   55min ago  exit 3   3.1s       –
○ off            –              R/2026-01-01T00:00:00Z/P1D  disabled                     –     –          –        –          –
"
        );
    }

    #[test]
    fn the_page_lists_the_parents_that_a_job_waits_for() {
        let shown = |more: Value| {
            let mut job = json!({"name": "report", "parents": ["extract", "rates"]});
            job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            let detail = JobDetail { job: serde_json::from_value(job).unwrap(), ..JobDetail::default() };
            page(&detail, &json!({}), PLAIN, &TimeZone::UTC, now())
        };
        assert!(shown(json!({"waitsFor": ["rates"]})).contains("After: extract, rates; waits for the success of rates\n"));
        for nothing in [json!({}), json!({"waitsFor": ["rates"], "disabled": true})] {
            assert!(shown(nothing).contains("After: extract, rates\n"));
        }
    }

    #[test]
    fn the_page_shows_definition_and_runs() {
        let detail = JobDetail {
            job: jobs().remove(2),
            runs: vec![
                serde_json::from_value(run_of("etl", json!({"result": "failed", "exitCode": 3, "message": "exit 3"}))).unwrap(),
            ],
            ..JobDetail::default()
        };
        let definition = json!({
            "command": "/usr/bin/etl", "arguments": ["--all"], "cpus": 0.1, "mem": 128.0, "retries": 2,
            "group": "/shop", "taskKillGracePeriodSeconds": 30,
        });
        assert_eq!(
            page(&detail, &definition, PLAIN, &TimeZone::UTC, now()),
            "\
× etl  exit 3
     Group: /shop
   Command: /usr/bin/etl --all
  Schedule: R/2026-01-01T03:10:00Z/P1D
      Next: Mon 2026-11-23 03:10:00 UTC; in 16h
      Each: cpu 0.1, mem 128M
   Retries: 2
      Stop: SIGKILL 30s after SIGTERM
      Runs: 0 ok, 0 failed
  RUN                STARTED                      PASSED     DURATION  RESULT  NODE  CAUSE     TRY  MESSAGE
× etl@1795341600000  Sun 2026-11-22 10:00:02 UTC  55min ago  3.1s      exit 3  n04   schedule  1    exit 3
"
        );
    }
}
