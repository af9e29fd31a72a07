//! `GET /drover/v1/runs`: the past, current and future runs in a time range. Reads the jobs in batches, each from a new copy of
//! the state, so that no copy stays in memory for long. Finished runs come from the history.

use crate::http::problem::ProblemResponse;
use drover_api::drover::{ApiVersion, Run, Slot, Time, Timeline};
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::{self, Job};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::{ClusterState, JobEntry};
use drover_history::{ALL_TIMES, Outcome, Reader, Row};
use itertools::Itertools;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// Default and maximum number of runs, and of slots, in the response.
const LIMIT: usize = 2000;
const LIMIT_MAX: usize = 10_000;

/// Default and maximum length of the time range. By default, half of it is in the past.
const RANGE: Millis = Millis::from_secs(86_400);
const RANGE_MAX: Millis = Millis::from_secs(366 * 86_400);

/// Slots of a job are listed as one if the time between them is shorter than the time range divided by this number.
const GAPS_PER_RANGE: u64 = 200;

/// The time range is divided into this number of parts; the response has the maximum number of concurrent runs in each. To count them, each part
/// is divided into cells.
const PARTS: usize = 48;
const CELLS_PER_PART: usize = 60;

/// Concurrent runs are counted only in clusters with at most this number of jobs, because counting them reads every job.
const COUNTED_JOBS_MAX: usize = 10_000;

/// Number of jobs that are read from one copy of the state.
const JOBS_PER_BATCH: usize = 1000;

/// Maximum number of searches for the next slot of a schedule. The list of slots and the number of concurrent runs have this
/// many searches each, which take a few seconds at most. After that, the list has only the first slot of each remaining job.
const SEARCHES_MAX: u64 = 2_000_000;

/// A search for the previous slot takes as long as this number of searches for the next one.
const BACKWARD_COST: u64 = 32;

/// Maximum number of finished runs that are read to count concurrent runs. After that, only those are read that may be listed.
const ROWS_MAX: u64 = 1_000_000;

/// The request, and the result so far.
pub(super) struct TimelineQuery {
    from: Timestamp,
    to: Timestamp,
    now: Timestamp,
    limit: usize,
    /// The requested jobs; all, if there are none.
    names: BTreeSet<JobName>,
    /// By start time. If there are more than `limit`, the newest.
    runs: BTreeMap<(Timestamp, JobName, String), Row>,
    /// For jobs whose older runs have been dropped from the history: the start of the oldest one left.
    kept_since: BTreeMap<String, Time>,
    /// By time. If there are more than `limit`, the earliest.
    upcoming: BTreeMap<(Timestamp, JobName), Slot>,
    /// For each cell, the difference between its number of concurrent runs and that of the previous cell. `None` if they are not counted.
    concurrent: Option<Vec<i32>>,
    /// How many searches are left for listed slots, and for slots that are only counted.
    list_searches: Cell<u64>,
    count_searches: Cell<u64>,
    rows_read: u64,
    is_truncated: bool,
}

/// A job with future slots in the time range.
struct ScheduledJob {
    entry: Arc<JobEntry>,
    first: Timestamp,
    /// Number of slots from `first` on; `None`: any number.
    left: Option<u64>,
    /// How long its runs usually take.
    usual: Option<Millis>,
}

impl TimelineQuery {
    pub(super) fn new(query: &[(String, String)], now: Timestamp) -> Result<Self, ProblemResponse> {
        let parameter = |name: &str| query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
        let bad = |error: String| ProblemResponse::bad_request(error);
        let time = |name: &str| match parameter(name) {
            None => Ok(None),
            Some(text) => Timestamp::parse(text).map(Some).ok_or_else(|| bad(format!("{name} must be a time such as {now}"))),
        };
        let (from, to) = match (time("from")?, time("to")?) {
            (Some(from), to) => (from, to.unwrap_or(from + RANGE)),
            (None, Some(to)) => (to - RANGE, to),
            (None, None) => (now - Millis(RANGE.0 / 2), now + Millis(RANGE.0 / 2)),
        };
        if from >= to || to.since(from) > RANGE_MAX {
            return Err(bad(format!("to must be after from, by at most {} days", RANGE_MAX.0 / 86_400_000)));
        }
        let limit = match parameter("limit").map(str::parse::<usize>) {
            None => LIMIT,
            Some(Ok(limit)) if (1..=LIMIT_MAX).contains(&limit) => limit,
            Some(_) => return Err(bad(format!("limit must be a number from 1 to {LIMIT_MAX}"))),
        };
        let names = query.iter().filter(|(key, _)| key == "job").map(|(_, name)| {
            JobName::parse(name).map_err(|_| ProblemResponse::not_found(format!("job {name}")).remedy("drover jobs list"))
        });
        Ok(Self {
            from,
            to,
            now,
            limit,
            names: names.collect::<Result<_, _>>()?,
            runs: BTreeMap::new(),
            kept_since: BTreeMap::new(),
            upcoming: BTreeMap::new(),
            concurrent: Some(vec![0; PARTS * CELLS_PER_PART + 1]),
            list_searches: Cell::new(SEARCHES_MAX),
            count_searches: Cell::new(SEARCHES_MAX),
            rows_read: 0,
            is_truncated: false,
        })
    }

    /// Reads all relevant jobs. `read` calls its argument with the state.
    pub(super) fn run(mut self, history: &Reader, read: impl Fn(&mut dyn FnMut(&ClusterState))) -> Timeline {
        let mut count = 0;
        read(&mut |state| count = state.jobs.len());
        if count > COUNTED_JOBS_MAX {
            self.concurrent = None;
        }
        let mut last = None;
        loop {
            let mut due = Vec::new();
            let mut next = None;
            read(&mut |state| next = self.read_batch(state, history, last.as_ref(), &mut due));
            due.into_iter().for_each(|due| self.add_slots(&due));
            if next.is_none() {
                return self.finish(history);
            }
            last = next;
        }
    }

    /// Reads the next jobs after `last`. Returns the last one that was read, if there may be more.
    fn read_batch(
        &mut self,
        state: &ClusterState,
        history: &Reader,
        last: Option<&JobName>,
        due: &mut Vec<ScheduledJob>,
    ) -> Option<JobName> {
        if self.concurrent.is_none() && !self.names.is_empty() {
            let left = self.names.iter().filter(|name| last.is_none_or(|last| *name > last));
            let requested: Vec<&JobEntry> = left.filter_map(|name| state.jobs.get(name)).collect_vec();
            requested.into_iter().for_each(|entry| due.extend(self.read_job(state, history, entry)));
            return None;
        }
        let range = (last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let mut seen = 0;
        let mut next = None;
        for (name, entry) in state.jobs.range::<JobName>(range).take(JOBS_PER_BATCH) {
            due.extend(self.read_job(state, history, entry));
            seen += 1;
            next = Some(name);
        }
        next.filter(|_| seen == JOBS_PER_BATCH).cloned()
    }

    fn is_requested(&self, job: &JobName) -> bool {
        self.names.is_empty() || self.names.contains(job)
    }

    /// Adds the runs of a job. Returns the job if it has future slots in the time range.
    fn read_job(&mut self, state: &ClusterState, history: &Reader, entry: &JobEntry) -> Option<ScheduledJob> {
        let JobEntry { job, record } = entry;
        let usual = record.usual_duration();
        if self.from <= self.now {
            let expected_end =
                |run: &job::Run, now: Timestamp| run.started_at.map(|at| now.max(at + usual.unwrap_or_default()));
            for run in state.runs_of_job(&job.name) {
                self.add_run(&job.name, Row::in_state(run), expected_end(run, self.now));
            }
            self.add_finished(state, history, entry);
        }
        let delay = job.start_delay();
        let to = self.to - delay;
        let next = record.next.filter(|next| *next < to && !job.disabled)?;
        // Slots in the past become runs with the leader's next decision.
        let from = self.from.max(self.now) - delay;
        let first = if next >= from { next } else { job.slot_at_or_after(from).filter(|first| *first < to)? };
        let left = record.remaining.map(|left| u64::from(left).saturating_sub(count_before(job, next, first)));
        let entry = state.jobs.share(&job.name).filter(|_| left != Some(0))?;
        Some(ScheduledJob { entry, first, left, usual })
    }

    fn add_finished(&mut self, state: &ClusterState, history: &Reader, entry: &JobEntry) {
        let JobEntry { job, record } = entry;
        let is_listed = self.is_requested(&job.name);
        // Most jobs of a large cluster have no run in the range, and need no search on the disk.
        let has_run_in_range = |run: &job::Run| matches!(run.state, job::RunState::Done { at, .. } if at >= self.from);
        if record.history.last().is_some_and(|run| !has_run_in_range(run)) {
            return;
        }
        let mut oldest = None;
        for row in history.rows(entry, ALL_TIMES).filter(|row| row.outcome != Outcome::Skipped) {
            self.rows_read += 1;
            self.concurrent.take_if(|_| self.rows_read > ROWS_MAX);
            let is_cut = self.runs.len() == self.limit && self.runs.first_key_value().is_some_and(|(key, _)| row.at < key.0);
            if row.at < self.from || (self.concurrent.is_none() && (is_cut || !is_listed)) {
                self.is_truncated |= is_listed && row.at >= self.from;
                return;
            }
            oldest = Some(start_of(&row));
            let end = row.ran.map(|(_, end)| end);
            self.add_run(&job.name, row, end);
        }
        // The job's counters alone do not show whether older runs are lost: cancelled runs are not counted, and a job can be marked
        // as successful without a run.
        let is_full = record.history.len() >= state.bounds.run_history as usize;
        let all = (record.success_count + record.error_count).max(record.history.len() as u64 + 1);
        let oldest = oldest.filter(|oldest| is_listed && is_full && *oldest > self.from && history.count(entry) < all);
        if let Some(oldest) = oldest.filter(|_| self.kept_since.len() < self.limit) {
            self.kept_since.insert(job.name.to_string(), oldest.into());
        }
    }

    /// `end`: when it has exited, or is expected to; `None` if it has not started.
    fn add_run(&mut self, job: &JobName, row: Row, end: Option<Timestamp>) {
        let start = start_of(&row);
        if start >= self.to {
            return;
        }
        if let Some(end) = end {
            self.count_concurrent(start, end);
        }
        if !self.is_requested(job) {
            return;
        }
        self.runs.insert((start, job.clone(), row.tie.clone()), row);
        if self.runs.len() > self.limit {
            self.is_truncated = true;
            self.runs.pop_first();
        }
    }

    fn add_slots(&mut self, due: &ScheduledJob) {
        let is_listed = self.is_requested(&due.job().name);
        let latest = self.upcoming.last_key_value().filter(|_| self.upcoming.len() == self.limit).map(|((at, _), _)| *at);
        if self.concurrent.is_none() && latest.is_some_and(|latest| due.job().due_at(due.first) > latest) {
            self.is_truncated = true;
            return;
        }
        let (divisor, searches) =
            if is_listed { (GAPS_PER_RANGE, &self.list_searches) } else { (PARTS as u64, &self.count_searches) };
        let stretches = due.stretches(self.to, Millis(self.to.since(self.from).0 / divisor), searches);
        if searches.get() == 0 {
            self.is_truncated |= is_listed;
            self.concurrent = None;
        }
        for (first, last) in stretches {
            let (at, until) = (due.job().due_at(first), due.job().due_at(last));
            self.count_concurrent(at, until + due.usual.unwrap_or_default());
            if !is_listed {
                continue;
            }
            let is_one = at == until;
            let slot = Slot {
                job: due.job().name.to_string(),
                at: at.into(),
                until: (!is_one).then(|| until.into()),
                count: (!is_one).then(|| due.job().count_slots(first, last)),
                usual_ms: due.usual.map(|usual| usual.0),
            };
            // Slots of several schedules are counted one by one.
            if !due.job().policies.more_schedules.is_empty() {
                let searches = slot.count.unwrap_or(0).min(1000) * BACKWARD_COST;
                self.list_searches.set(self.list_searches.get().saturating_sub(searches));
            }
            self.upcoming.insert((at, due.job().name.clone()), slot);
            if self.upcoming.len() > self.limit {
                self.is_truncated = true;
                self.upcoming.pop_last();
            }
        }
    }

    fn count_concurrent(&mut self, start: Timestamp, end: Timestamp) {
        let span = self.to.since(self.from).0;
        let Some(cells) = self.concurrent.as_mut().filter(|_| start < self.to && end >= self.from) else { return };
        let last = cells.len() as u64 - 2;
        let cell = |at: Timestamp| (at.since(self.from).0.saturating_mul(last + 1) / span).min(last) as usize;
        cells[cell(start)] += 1;
        cells[cell(end) + 1] -= 1;
    }

    fn finish(self, history: &Reader) -> Timeline {
        let mut count = 0;
        let concurrent = self.concurrent.unwrap_or_default().into_iter().map(|more| {
            count += more;
            u32::try_from(count).unwrap_or(0)
        });
        let concurrent: Vec<u32> = concurrent.collect_vec();
        Timeline {
            api_version: ApiVersion,
            from: self.from.into(),
            to: self.to.into(),
            runs: self.runs.values().filter_map(|row| history.run(row)).map(|run| Run::from(&run)).collect_vec(),
            kept_since: self.kept_since,
            upcoming: self.upcoming.into_values().collect_vec(),
            at_once: concurrent.chunks_exact(CELLS_PER_PART).filter_map(|part| part.iter().max().copied()).collect_vec(),
            truncated: self.is_truncated,
        }
    }
}

/// When a run started or, if it has not, when it was queued.
fn start_of(row: &Row) -> Timestamp {
    row.ran.map_or(row.queued_at, |(start, _)| start)
}

impl ScheduledJob {
    fn job(&self) -> &Job {
        &self.entry.job
    }

    /// The slots before `to`, as stretches from the first to the last slot. Slots closer together than `gap` are in one stretch, so the time that
    /// this takes does not depend on the number of slots. Stops when no `searches` are left.
    fn stretches(&self, to: Timestamp, gap: Millis, searches: &Cell<u64>) -> Vec<(Timestamp, Timestamp)> {
        let to = self.end(to - self.job().start_delay());
        let schedules = self.job().schedules().count() as u64;
        let may_search = |times: u64| searches.replace(searches.get().saturating_sub(times * schedules)) > 0;
        let after = |t: Timestamp| may_search(1).then(|| self.job().slot_after(t))?.filter(|slot| *slot < to);
        let mut stretches = Vec::new();
        let mut next = Some(self.first).filter(|first| *first < to);
        while let Some(begin) = next {
            let mut end = begin;
            next = after(end);
            while let Some(slot) = next.filter(|slot| slot.since(end) < gap) {
                // Skips the slots before `far`, which are in this stretch, too. If `far` is not, the stretch may end before it,
                // and its exact last slot is needed.
                let far = after(end + Millis(gap.0 / 2));
                end = match far {
                    Some(far) if far.since(end) < gap => far,
                    _ if !may_search(BACKWARD_COST) => slot,
                    _ => self.job().slots_back_from(far.unwrap_or(to) - Millis(1)).next().map_or(slot, |last| last.max(slot)),
                };
                next = after(end);
            }
            stretches.push((begin, end));
        }
        stretches
    }

    /// The time at which the slots end: that of the slot after the last one that is left, or `to` if that is earlier.
    fn end(&self, to: Timestamp) -> Timestamp {
        let has_passed_last = |t: i64| self.left.is_some_and(|left| count_before(self.job(), self.first, Timestamp(t)) > left);
        let (mut low, mut high) = (self.first.0, to.0);
        if !has_passed_last(high) {
            return to;
        }
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            if has_passed_last(middle) { high = middle } else { low = middle }
        }
        Timestamp(low)
    }
}

/// The number of slots from `first` on that are before `end`.
fn count_before(job: &Job, first: Timestamp, end: Timestamp) -> u64 {
    if first < end { job.count_slots(first, end - Millis(1)) } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::drover::tests::{NOW, cluster, schedule};
    use drover_core::model::ids::RunId;
    use drover_core::model::jobs::job::{Cause, RunState};
    use drover_core::model::tasks::task::TaskState;

    const HOUR: Millis = Millis::from_secs(3600);

    fn ask(state: &ClusterState, query: &[(&str, &str)]) -> Result<Timeline, u16> {
        let query: Vec<(String, String)> = query.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        let request = TimelineQuery::new(&query, NOW).map_err(|error| error.status.as_u16())?;
        Ok(request.run(&Reader::default(), |read_batch| read_batch(state)))
    }

    /// A run that took `took` hours. `ended` is how many hours ago it terminated; `None`: it is running.
    fn run(job: &str, took: u64, ended: Option<u64>) -> job::Run {
        let job = JobName::parse(job).unwrap();
        let end = NOW - Millis(ended.unwrap_or(0) * HOUR.0);
        let start = end - Millis(took * HOUR.0);
        let run = job::Run::new(&job, RunId::of(&job, start.0), start, Cause::Slot, start);
        let state = match ended {
            Some(_) => RunState::Done { state: TaskState::Finished, at: end },
            None => RunState::Active { task: drover_core::model::ids::TaskId::new("t") },
        };
        job::Run { state, started_at: Some(start), ..run }
    }

    fn runs(timeline: &Timeline) -> Vec<&str> {
        timeline.runs.iter().map(|run| run.job.as_str()).collect()
    }

    #[test]
    fn runs_are_listed_if_a_part_is_in_the_range() {
        let mut state = cluster(&[("a", ""), ("b", "")]);
        let history = &mut state.jobs.get_mut("a").unwrap().record.history;
        history.extend([run("a", 1, Some(20)), run("a", 3, Some(10)), run("a", 1, Some(2))]);
        let live = run("b", 5, None);
        state.runs.insert(live.id.clone(), live);
        let ago = |hours: u64| (NOW - Millis(hours * HOUR.0)).to_string();
        for (from, to, expect) in
            [(30, 0, vec!["a", "a", "b", "a"]), (12, 11, vec!["a"]), (10, 9, vec!["a"]), (9, 6, vec![]), (4, 3, vec!["b"])]
        {
            let timeline = ask(&state, &[("from", &ago(from)), ("to", &ago(to))]).unwrap();
            assert_eq!(runs(&timeline), expect, "from {from} h ago to {to} h ago");
        }
        let newest = ask(&state, &[("limit", "2")]).unwrap();
        assert_eq!((runs(&newest), newest.truncated), (vec!["b", "a"], true));
        assert_eq!(runs(&ask(&state, &[("job", "b")]).unwrap()), ["b"]);
        assert_eq!(runs(&ask(&state, &[("job", "b"), ("job", "removed")]).unwrap()), ["b"]);
        assert_eq!(runs(&ask(&state, &[("job", "removed")]).unwrap()), [""; 0]);
    }

    #[test]
    fn the_start_of_an_incomplete_history_is_in_the_response() {
        let mut state = cluster(&[("a", ""), ("b", "")]);
        let record = &mut state.jobs.get_mut("a").unwrap().record;
        record.history.extend([run("a", 1, Some(5)), run("a", 1, Some(3))]);
        // It was also marked as successful.
        record.success_count = 3;
        state.bounds.run_history = 3;
        assert!(ask(&state, &[]).unwrap().kept_since.is_empty());
        // Cancelled runs are not counted.
        state.jobs.get_mut("a").unwrap().record.success_count = 0;
        state.bounds.run_history = 2;
        let kept_since = ask(&state, &[]).unwrap().kept_since;
        assert_eq!(kept_since, [("a".to_owned(), (NOW - Millis(6 * HOUR.0)).into())].into());
        assert!(ask(&state, &[("job", "b")]).unwrap().kept_since.is_empty());
        let later = (NOW - Millis(4 * HOUR.0)).to_string();
        assert!(ask(&state, &[("from", &later)]).unwrap().kept_since.is_empty());
    }

    fn slots(timeline: &Timeline) -> Vec<String> {
        let clock = |at: Time| at.to_string()[11..16].to_owned();
        let slot = |slot: &Slot| {
            let until = slot.until.map(|until| format!("-{} {}", clock(until), slot.count.unwrap())).unwrap_or_default();
            format!("{} {}{until}", slot.job, clock(slot.at))
        };
        timeline.upcoming.iter().map(slot).collect()
    }

    #[test]
    fn slots_are_in_order_and_close_ones_are_combined() {
        let mut state = cluster(&[("child", "hourly")]);
        schedule(&mut state, "hourly", "R/2024-05-01T12:30:00Z/PT1H");
        schedule(&mut state, "twice", "R2/2024-05-01T13:45:00Z/PT1H");
        let to = (NOW + Millis(3 * HOUR.0)).to_string();
        let next =
            |query: &[(&str, &str)], state: &ClusterState| slots(&ask(state, &[&[("to", &*to)], query].concat()).unwrap());
        assert_eq!(next(&[], &state), ["hourly 12:30", "hourly 13:30", "twice 13:45", "hourly 14:30", "twice 14:45"]);
        // A 200th of a day is seven minutes.
        schedule(&mut state, "minutes", "R10000/2024-05-01T12:00:01Z/PT1S");
        schedule(&mut state, "bursts", "0-9,30-31 13-14 * * *");
        assert_eq!(next(&[("job", "minutes")], &state), ["minutes 12:00-14:46 10000"]);
        let bursts = ["bursts 13:00-13:09 10", "bursts 13:30-13:31 2", "bursts 14:00-14:09 10", "bursts 14:30-14:31 2"];
        assert_eq!(next(&[("job", "bursts")], &state), bursts);
        // A later range starts with later slots, and a schedule can have a last one.
        let from = (NOW + Millis(2 * HOUR.0)).to_string();
        assert_eq!(next(&[("from", &from), ("job", "twice")], &state), ["twice 14:45"]);
        let earliest = ask(&state, &[("limit", "2"), ("to", &to)]).unwrap();
        assert_eq!(
            (slots(&earliest), earliest.truncated),
            (vec!["minutes 12:00-14:46 10000".into(), "hourly 12:30".into()], true)
        );
        state.jobs.get_mut("hourly").unwrap().job.disabled = true;
        assert!(next(&[("job", "hourly")], &state).is_empty());
    }

    #[test]
    fn slots_are_those_of_all_schedules_and_are_delayed_by_the_spread() {
        let mut state = cluster(&[]);
        schedule(&mut state, "other", "R/2024-05-01T12:40:00Z/PT2H");
        schedule(&mut state, "both", "R/2024-05-01T12:20:00Z/PT1H");
        let more_schedules = state.jobs["other"].job.schedules().cloned().collect();
        let job = &mut state.jobs.get_mut("both").unwrap().job;
        (job.policies.more_schedules, job.policies.spread) = (more_schedules, Some(Millis::from_secs(600)));
        let delay = job.start_delay();
        let timeline = ask(&state, &[("job", "both"), ("to", "2024-05-01T14:00:00Z")]).unwrap();
        let due = |time: &str| Time::from(Timestamp::parse(&format!("2024-05-01T{time}:00Z")).unwrap() + delay);
        assert_eq!(timeline.upcoming.iter().map(|slot| slot.at).collect::<Vec<_>>(), ["12:20", "12:40", "13:20"].map(due));
    }

    #[test]
    fn concurrent_runs_are_counted() {
        let mut state = cluster(&[]);
        for (name, start) in [("a", "13:00"), ("b", "13:30"), ("c", "16:00")] {
            schedule(&mut state, name, &format!("R1/2024-05-01T{start}:00Z/P"));
            // It usually takes an hour.
            state.jobs.get_mut(name).unwrap().record.history.push(run(name, 1, Some(9)));
        }
        let live = run("a", 2, None);
        state.runs.insert(live.id.clone(), live);
        let (from, to) = ((NOW - Millis(12 * HOUR.0)).to_string(), (NOW + Millis(12 * HOUR.0)).to_string());
        // Half an hour each, from midnight on, whichever jobs are listed.
        let at_once = ask(&state, &[("from", &from), ("to", &to), ("job", "c")]).unwrap().at_once;
        let mut expect = [0; 48];
        expect[4..=6].fill(3);
        expect[20..=24].fill(1);
        expect[26..=29].copy_from_slice(&[1, 2, 2, 1]);
        expect[32..=34].fill(1);
        assert_eq!(at_once, expect);
    }

    #[test]
    fn many_jobs_are_read_in_batches() {
        let names: Vec<String> = (0..JOBS_PER_BATCH * 2 + 1).map(|n| format!("j{n}")).collect();
        let jobs: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "")).collect();
        let state = cluster(&jobs);
        let batches = std::cell::Cell::new(0);
        let request = TimelineQuery::new(&[("limit".into(), "10000".into())], NOW).unwrap();
        let timeline = request.run(&Reader::default(), |read_batch| {
            batches.set(batches.get() + 1);
            read_batch(&state);
        });
        let jobs: BTreeSet<&str> = timeline.upcoming.iter().map(|slot| slot.job.as_str()).collect();
        assert_eq!((jobs.len(), batches.get()), (names.len(), 4));
    }

    #[test]
    fn a_response_is_truncated_if_schedules_take_long() {
        let names: Vec<String> = (10..60).map(|n| format!("j{n}")).collect();
        let jobs: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "")).collect();
        let state = cluster(&jobs);
        let ask = |query: &[(&str, &str)], list: u64, count: u64| {
            let query: Vec<(String, String)> = query.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
            let request = TimelineQuery::new(&query, NOW).unwrap();
            request.list_searches.set(list);
            request.count_searches.set(count);
            let timeline = request.run(&Reader::default(), |read_batch| read_batch(&state));
            let found: BTreeSet<String> = timeline.upcoming.iter().map(|slot| slot.job.clone()).collect();
            (found.len(), timeline.upcoming.len(), timeline.truncated, timeline.at_once.is_empty())
        };
        let (_, slots, ..) = ask(&[], SEARCHES_MAX, SEARCHES_MAX);
        assert!(slots > 200, "{slots}");
        let (found, some, truncated, is_uncounted) = ask(&[], 100, SEARCHES_MAX);
        assert!(some < slots && truncated && is_uncounted, "{some}");
        assert_eq!(found, 50, "of each the next one");
        // Other jobs do not use up the searches of the requested ones.
        let two = [("job", "j11"), ("job", "j58")];
        let (found, all, ..) = ask(&two, SEARCHES_MAX, SEARCHES_MAX);
        assert_eq!(ask(&two, SEARCHES_MAX, 100), (found, all, false, true));
    }

    #[test]
    fn invalid_requests() {
        let state = cluster(&[]);
        for (query, status) in [
            (vec![("from", "yesterday")], 400),
            (vec![("from", "2024-05-02T00:00:00Z"), ("to", "2024-05-01T00:00:00Z")], 400),
            (vec![("from", "2024-05-02T00:00:00Z"), ("to", "2029-05-01T00:00:00Z")], 400),
            (vec![("limit", "10001")], 400),
            (vec![("job", "a b")], 404),
        ] {
            assert_eq!(ask(&state, &query).unwrap_err(), status, "{query:?}");
        }
    }
}
