//! The response to a request for the history of a job: a page of runs, and statistics of all that match.

use crate::reader::{ALL_TIMES, Cursor, Reader};
use crate::record::{Outcome, Record, Row, Source};
use drover_api::drover::{self as api, HistoryBucket, JobHistory, Percentiles, RunCounts, RunStatistics, SkippedSlots};
use drover_core::model::jobs::job::Run;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::{ClusterState, JobEntry};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

/// Number of measured runs from which on `mem` is called too high.
const HINT_RUNS: u64 = 5;

/// Suggested values of `mem` are multiples of this number of MiB.
const MEM_STEP: u64 = 16;

/// Which runs and skipped slots of a job are requested.
#[derive(Debug, Clone)]
pub struct RunFilter {
    /// When they finished.
    pub times: Range<Timestamp>,
    /// Their results; all, if there are none.
    pub outcomes: Vec<Outcome>,
    /// The node of their last attempt.
    pub node: Option<String>,
    /// Most finished runs in the page, and most ranges of skipped slots.
    pub limit: usize,
    /// The end of the previous page.
    pub before: Option<Cursor>,
    /// The length and the number of buckets, from the start of `times` on.
    pub buckets: Option<(Millis, usize)>,
}

/// The values of some rows.
#[derive(Clone, Default)]
struct Tally {
    counts: RunCounts,
    /// In the order of [`RunStatistics`].
    values: [Vec<u64>; 4],
}

impl Reader {
    /// A page of the history of a job.
    pub fn job_history(&self, state: &ClusterState, entry: &JobEntry, filter: &RunFilter, now: Timestamp) -> JobHistory {
        let is_first = filter.before.is_none();
        let is_on_node = |node: &str| filter.node.as_deref().is_none_or(|wanted| wanted == node);
        let (job, created_at) = (entry.job.name.to_string(), entry.record.created_at);
        let mut page = JobHistory { job, created_at: created_at.into(), ..JobHistory::default() };
        if is_first && filter.outcomes.is_empty() && filter.times.end == ALL_TIMES.end {
            let mut live: Vec<&Run> = state.runs_of_job(&entry.job.name).collect();
            live.retain(|run| is_on_node(run.host.as_deref().unwrap_or_default()));
            live.sort_by_key(|run| Reverse(run.queued_at));
            page.runs.extend(live.into_iter().map(api::Run::from));
        }
        let runs_max = page.runs.len() + filter.limit;
        let (step, count) = filter.buckets.filter(|_| is_first).unwrap_or((Millis(1), 0));
        let (mut all, mut buckets, mut last) = (Tally::default(), vec![Tally::default(); count], None);
        let rows = self.rows_before(entry, filter.times.clone(), filter.before.as_ref());
        // A run that has finished since `state` was copied is still among the unfinished ones.
        let live = state.runs_of_job(&entry.job.name).map(Row::tie_of).collect::<BTreeSet<_>>();
        let is_wanted = |row: &Row| filter.outcomes.is_empty() || filter.outcomes.contains(&row.outcome);
        for row in rows.filter(|row| is_wanted(row) && is_on_node(&row.node) && !live.contains(row.tie.as_str())) {
            all.add(&row);
            if let Some(bucket) = buckets.get_mut((row.at.since(filter.times.start).0 / step.0) as usize) {
                bucket.add(&row);
            }
            if page.runs.len() < runs_max && page.skipped.len() < filter.limit {
                self.list(&row, &mut page);
                last = Some(Cursor { at: row.at, tie: row.tie });
            } else if let Some(last) = last.take() {
                page.next = Some(last.to_string());
                if !is_first {
                    break;
                }
            }
        }
        if is_first {
            let statistics = all.statistics();
            page.hint = statistics.memory_peak_bytes.and_then(|peaks| hint(entry.job.resources.mem_bytes, &peaks));
            (page.counts, page.statistics) = (Some(all.counts), Some(statistics));
        }
        let bucket = |(tally, number): (&mut Tally, u64)| HistoryBucket {
            at: (filter.times.start + Millis(step.0.saturating_mul(number))).into(),
            counts: tally.counts,
            statistics: tally.statistics(),
        };
        page.buckets = buckets.iter_mut().zip(0..).map(bucket).collect();
        page.incomplete_until = self.incomplete_until(filter.times.start.max(created_at), now);
        page
    }

    fn list(&self, row: &Row, page: &mut JobHistory) {
        if row.outcome != Outcome::Skipped {
            page.runs.extend(self.run(row).as_ref().map(api::Run::from));
        } else if let Source::Store(position) = &row.source
            && let Some(Record::Skipped { at, by, slots, .. }) = self.record(*position)
        {
            let api::Skipped { first, last, count, reason } = api::Skipped::from(&slots);
            page.skipped.push(SkippedSlots { at: at.into(), first, last, count, reason, by });
        }
    }
}

impl Tally {
    fn add(&mut self, row: &Row) {
        *match row.outcome {
            Outcome::Succeeded => &mut self.counts.succeeded,
            Outcome::Failed => &mut self.counts.failed,
            Outcome::Cancelled => &mut self.counts.cancelled,
            Outcome::Skipped => &mut self.counts.skipped,
        } += row.count;
        let duration = row.ran.map(|(start, end)| end.since(start).0);
        for (values, value) in self.values.iter_mut().zip([duration, row.late_ms, row.cpu_ms, row.memory_peak_bytes]) {
            values.extend(value);
        }
    }

    fn statistics(&mut self) -> RunStatistics {
        let [duration_ms, late_ms, cpu_ms, memory_peak_bytes] = self.values.each_mut().map(|values| percentiles(values));
        RunStatistics { duration_ms, late_ms, cpu_ms, memory_peak_bytes }
    }
}

fn percentiles(values: &mut [u64]) -> Option<Percentiles> {
    values.sort_unstable();
    let min = *values.first()?;
    let [p50, p90, p95, p99, max] = [50, 90, 95, 99, 100].map(|percent| values[(values.len() * percent).div_ceil(100) - 1]);
    Some(Percentiles { count: values.len() as u64, min, p50, p90, p95, p99, max })
}

/// Suggests half as much again as the highest peak, if that is above 90% of `mem` or below a quarter.
fn hint(mem_bytes: u64, peaks: &Percentiles) -> Option<String> {
    let (mem, peak) = (mem_bytes >> 20, peaks.max.div_ceil(1 << 20));
    let suggested = (peak * 3 / 2).max(1).next_multiple_of(MEM_STEP);
    if mem > 0 && peak * 10 > mem * 9 {
        Some(format!("mem is {mem} MiB, and a run has used {peak} MiB, including cached files: consider mem = {suggested}"))
    } else if peaks.count >= HINT_RUNS && peak * 4 < mem && mem > suggested + 128 {
        Some(format!(
            "mem is {mem} MiB, but none of {} runs has used more than {peak} MiB: consider mem = {suggested}",
            peaks.count
        ))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_values_by_nearest_rank() {
        let of = |mut values: Vec<u64>| percentiles(&mut values).map(|p| [p.min, p.p50, p.p90, p.p95, p.p99, p.max]);
        assert_eq!(of(vec![]), None);
        assert_eq!(of(vec![7]), Some([7; 6]));
        assert_eq!(of(vec![40, 15, 50, 20, 35]), Some([15, 35, 50, 50, 50, 50]));
        assert_eq!(of((1..=1000).rev().collect()), Some([1, 500, 900, 950, 990, 1000]));
    }

    #[test]
    fn there_is_a_hint_if_mem_is_far_from_the_peak() {
        for (mem, peak, count, expect) in [
            (128, 120, 1, Some("192")),
            (128, 100, 9, None),
            (128, 2, 9, None),
            (4096, 100, 5, Some("160")),
            (4096, 100, 4, None),
            (4096, 1100, 9, None),
            (0, 100, 9, None),
        ] {
            let hint = hint(mem << 20, &Percentiles { count, max: peak << 20, ..Percentiles::default() });
            assert_eq!(hint.as_deref().and_then(|hint| hint.rsplit(' ').next()), expect, "{mem} {peak} {count}");
        }
    }
}
