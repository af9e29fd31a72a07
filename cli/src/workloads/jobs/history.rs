//! `drover jobs history`: the runs and skipped slots of a job, with percentiles of what the runs have taken.

use super::view::{cause, duration, outcome, run_dot};
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Format, Listing, Screen, StatusDot, Table};
use crate::{names, text};
use drover_api::drover::{HISTORY_LIMIT_MAX, JobDetail, JobHistory, Run, RunState, SkippedSlots, Time};
use drover_api::routes;
use serde_json::{Value, json};

/// Number of finished runs that are listed without `-n` and `--since`.
const LINES_DEFAULT: usize = 20;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
The percentiles are those of all runs that match, also of those that are not listed.

Examples:
  drover jobs history etl
  drover jobs history etl -n 3
  drover jobs history etl --since -7d --result failed,skipped
  drover jobs history etl -o wide       with every attempt, the slot, and what was read and written")]
pub(crate) struct HistoryArgs {
    /// Its name, or the start of it
    job: String,
    /// Number of runs [default: 20, or all with --since]
    #[arg(short = 'n', long, value_name = "N")]
    lines: Option<usize>,
    /// Only what has finished since this time: -7d, yesterday, 2026-11-22 10:30:00
    #[arg(short = 'S', long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Only what has finished before this time
    #[arg(short = 'U', long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Only these results
    #[arg(long, value_name = "RESULT[,RESULT…]", value_delimiter = ',', value_parser = ["succeeded", "failed", "cancelled", "skipped"])]
    result: Vec<String>,
    /// Only runs whose last attempt was on this node
    #[arg(long)]
    node: Option<String>,
}

pub(super) async fn run(context: &CommandContext, args: HistoryArgs) -> Result<Exit, Failure> {
    let is_filtered = args.since.is_some() || args.until.is_some() || !args.result.is_empty() || args.node.is_some();
    let JobDetail { job, .. } = names::job(context, &args.job).await?;
    let mut history = read(context, &job.name, &args).await?;
    history.runs.truncate(args.lines.unwrap_or(usize::MAX));
    let screen = &context.screen;
    if screen.format == Format::Json {
        return screen.object(&json!(history), &job.name, String::new).map(|()| Exit::Ok);
    }
    let items: Vec<Value> = match (screen.format, args.result == ["skipped"]) {
        (Format::Jsonl, true) => history.skipped.iter().map(|slots| json!(slots)).collect(),
        (Format::Jsonl, false) => history.runs.iter().map(|run| json!(run)).collect(),
        _ => vec![Value::Null; history.runs.len() + history.skipped.len()],
    };
    let empty = match is_filtered {
        true => format!("No run of {} matches.", job.name),
        false => format!("{} has not run yet. Run it: drover jobs run {}", job.name, job.name),
    };
    let names = history.runs.iter().map(|run| run.id.clone()).collect();
    screen.list(&Listing { kind: "runs", names, table: table(&history, screen), items: &items, empty: &empty })?;
    if let Some(until) = history.incomplete_until {
        screen.notice(&format!("-- runs before {} may be missing --", text::instant(until, &screen.zone)));
    }
    if !screen.is_for_programs() && screen.legend && !items.is_empty() {
        screen.print(&summary(&history, screen))?;
    }
    if let Some(run) = history.runs.first() {
        screen.hint(&format!("next: drover logs {}", run.id));
    }
    Ok(Exit::Ok)
}

/// The first page, with the runs and skipped slots of as many further ones as are wanted.
async fn read(context: &CommandContext, job: &str, args: &HistoryArgs) -> Result<JobHistory, Failure> {
    let time = |text: &Option<String>| {
        let at = text.as_ref().map(|text| text::parse_instant(text, &context.screen.now_zoned())).transpose();
        at.map(|at| at.map(|at| Time(at.as_microsecond()))).map_err(|why| Failure::new(Exit::Usage, why))
    };
    let (since, until) = (time(&args.since)?, time(&args.until)?);
    let wanted = args.lines.unwrap_or(if since.is_some() { usize::MAX } else { LINES_DEFAULT });
    let page = |found: usize, before: Option<String>| {
        let target = routes::ShowHistory::at(job).with("limit", (wanted - found).min(HISTORY_LIMIT_MAX));
        let target = target.with_all("since", since).with_all("until", until).with_all("before", before);
        target.with_all("result", &args.result).with_all("node", &args.node)
    };
    let mut history = context.client.read(page(0, None)).await?;
    loop {
        let finished = history.runs.iter().filter(|run| run.state == RunState::Done).count();
        let found = if args.result == ["skipped"] { history.skipped.len() } else { finished };
        if found >= wanted || history.next.is_none() {
            return Ok(history);
        }
        let more = context.client.read(page(found, history.next.take())).await?;
        history.runs.extend(more.runs);
        history.skipped.extend(more.skipped);
        history.next = more.next;
    }
}

fn table(history: &JobHistory, screen: &Screen) -> Table {
    let is_wide = screen.format == Format::Wide;
    let mut headings = vec!["RUN", "STARTED", "PASSED", "DURATION", "RESULT", "NODE", "CAUSE", "TRY", "LATE", "CPU", "MEMORY"];
    if is_wide {
        headings.extend(["READ", "WRITTEN", "SLOT"]);
    }
    headings.push("MESSAGE");
    let mut table = Table::new(&headings);
    let mut skipped = history.skipped.iter().peekable();
    let skipped_row = |slots: &SkippedSlots| {
        let mut cells = vec![String::new(); headings.len() - 1];
        cells[0] = text::count(slots.count, "slot");
        cells[1] = text::instant(slots.first, &screen.zone);
        cells[2] = text::relative(slots.first, screen.now());
        cells[4] = "skipped".to_owned();
        cells[6] = slots.reason.clone();
        let until = (slots.count > 1).then(|| format!("until {}", text::instant(slots.last, &screen.zone)));
        let by = slots.by.as_ref().map(|by| format!("by {by}"));
        cells.push(until.into_iter().chain(by).collect::<Vec<_>>().join(", "));
        cells
    };
    for run in &history.runs {
        let is_later = |slots: &&SkippedSlots| run.state == RunState::Done && run.ended_at.is_some_and(|end| slots.at > end);
        for slots in joined(&mut std::iter::from_fn(|| skipped.next_if(is_later))) {
            table.row(Some(StatusDot::Off), skipped_row(&slots));
        }
        table.row(Some(run_dot(run)), cells(run, screen));
        let earlier = run.attempts.iter().rev().skip(usize::from(matches!(run.state, RunState::Done | RunState::Ending)));
        for attempt in earlier.filter(|_| is_wide) {
            // The id of a task contains the number of its attempt.
            let number = attempt.task.split(':').nth(2).and_then(|number| number.parse().ok()).unwrap_or(0);
            let as_run = Run {
                id: names::short_task(&attempt.task),
                state: RunState::Done,
                attempt: number,
                result: Some(attempt.result),
                node: Some(attempt.node.clone()),
                started_at: attempt.started_at,
                ended_at: Some(attempt.ended_at),
                exit: attempt.exit,
                message: attempt.message.clone(),
                usage: attempt.usage,
                late_ms: None,
                ..run.clone()
            };
            let mut cells = cells(&as_run, screen);
            cells[0].insert_str(0, "  ");
            table.row(Some(run_dot(&as_run)), cells);
        }
    }
    joined(&mut skipped).iter().for_each(|slots| table.row(Some(StatusDot::Off), skipped_row(slots)));
    table
}

/// Joins ranges, newest first, that have the same reason. Each slot that is skipped during a long run is a range of its own.
fn joined(ranges: &mut dyn Iterator<Item = &SkippedSlots>) -> Vec<SkippedSlots> {
    let mut joined: Vec<SkippedSlots> = ranges.cloned().collect();
    joined.dedup_by(|older, newer| {
        let is_same = (&older.reason, &older.by) == (&newer.reason, &newer.by) && older.last < newer.first;
        if is_same {
            (newer.first, newer.count) = (older.first, newer.count + older.count);
        }
        is_same
    });
    joined
}

fn cells(run: &Run, screen: &Screen) -> Vec<String> {
    let (started_at, usage) = (run.started_at.unwrap_or(run.queued_at), run.usage.unwrap_or_default());
    let mut cells = vec![
        run.id.clone(),
        text::instant(started_at, &screen.zone),
        text::relative(started_at, screen.now()),
        duration(run, screen.now()),
        outcome(run),
        run.node.clone().unwrap_or_default(),
        cause(run, &screen.zone),
        (run.attempt + 1).to_string(),
        run.late_ms.map(span).unwrap_or_default(),
        usage.cpu_ms.map(span).unwrap_or_default(),
        usage.memory_peak_bytes.map(text::size).unwrap_or_default(),
    ];
    if screen.format == Format::Wide {
        cells.extend([usage.io_read_bytes, usage.io_write_bytes].map(|bytes| bytes.map(text::size).unwrap_or_default()));
        cells.push(text::instant(run.slot, &screen.zone));
    }
    cells.push(run.message.clone());
    cells
}

fn span(ms: u64) -> String {
    text::span(i64::try_from(ms).unwrap_or(i64::MAX))
}

/// The counts, the percentiles and the hint.
fn summary(history: &JobHistory, screen: &Screen) -> String {
    let (Some(counts), Some(statistics)) = (history.counts, history.statistics) else { return String::new() };
    let counts = [
        (counts.succeeded, "succeeded"),
        (counts.failed, "failed"),
        (counts.cancelled, "cancelled"),
        (counts.skipped, "skipped"),
    ];
    let counts: Vec<String> =
        counts.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{count} {what}")).collect();
    if counts.is_empty() {
        return String::new();
    }
    let mut out = format!("\n{}\n", counts.join(", "));
    let mut table = Table::new(&["OF", "RUNS", "MIN", "P50", "P90", "P95", "P99", "MAX"]);
    let rows = [
        ("duration", statistics.duration_ms, span as fn(u64) -> String),
        ("lateness", statistics.late_ms, span),
        ("cpu", statistics.cpu_ms, span),
        ("memory", statistics.memory_peak_bytes, text::size),
    ];
    for (name, values, show) in rows {
        let Some(values) = values else { continue };
        let shown = [values.min, values.p50, values.p90, values.p95, values.p99, values.max].map(show);
        table.row(None, [name.to_owned(), values.count.to_string()].into_iter().chain(shown).collect());
    }
    if statistics.duration_ms.is_some() {
        out.push_str(&table.render(screen.out, true));
    }
    out.extend(history.hint.as_ref().map(|hint| format!("hint: {hint}\n")));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_skips_with_one_reason_are_one_row() {
        let ranges = [(4, "overlap"), (3, "overlap"), (2, "overlap"), (1, "missed")].map(|(at, reason)| SkippedSlots {
            at: Time(at),
            first: Time(at),
            last: Time(at),
            count: 1,
            reason: reason.to_owned(),
            by: None,
        });
        let rows: Vec<_> = joined(&mut ranges.iter()).iter().map(|slots| (slots.first.0, slots.last.0, slots.count)).collect();
        assert_eq!(rows, [(2, 4, 3), (1, 1, 1)]);
    }
}
