//! Tests of the history as a master uses it.

use crate::store::FILE;
use crate::writer::ASIDE;
use crate::{ALL_TIMES, ChangeFilter, Cursor, History, Outcome, PieceRequest, Retention, RunFilter};
use drover_api::drover::JobHistory;
use drover_core::model::event::{Event, EventKind};
use drover_core::model::ids::{JobName, RunId, TaskId};
use drover_core::model::jobs::job::{Attempt, Cause, Job, Run, RunState, SkipReason, Skipped, Trigger};
use drover_core::model::tasks::task::{Program, TaskState, Usage};
use drover_core::model::time::{Millis, Now, Timestamp};
use drover_core::state::{ClusterState, Command, Replaced};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;
use tempfile::{TempDir, tempdir};

const DAY: i64 = 86_400_000;
const START: i64 = 1000 * DAY;
const NOW: Timestamp = Timestamp(START + DAY);

const ALL: RunFilter =
    RunFilter { times: ALL_TIMES, outcomes: Vec::new(), node: None, limit: 1000, before: None, buckets: None };

/// A history with the state that it is fed from.
struct Master {
    history: History,
    state: ClusterState,
    index: u64,
}

fn etl() -> JobName {
    JobName::parse("etl").unwrap()
}

fn put(version: i64, based_on: Option<i64>, password: &str) -> Command {
    let mut job = Job::new(etl(), Trigger::Parents(BTreeSet::new()), Program::Shell("true".into()));
    job.changed_at = Timestamp(version);
    job.env.insert("PASSWORD".into(), password.into());
    let based_on = based_on.map(Timestamp);
    Command::PutJob { job: Box::new(job), next: None, remaining: None, based_on, ownership: None, pending: None, at: NOW }
}

/// The run of second `n`: it is `n` ms late, takes `n` ms and uses `n` MiB. Every tenth fails on another node.
fn run(n: i64) -> Run {
    let slot = Timestamp(START + n * 1000);
    let (started_at, ended_at) = (Some(Timestamp(slot.0 + n)), Timestamp(slot.0 + 2 * n));
    let (state, host) = if n % 10 == 0 { (TaskState::Failed, "n2") } else { (TaskState::Finished, "n1") };
    let usage = Usage { memory_peak_bytes: Some(n.cast_unsigned() << 20), ..Usage::default() };
    let task = TaskId::of_run(&etl(), slot.0, 0);
    Run {
        state: RunState::Done { state, at: ended_at },
        attempts: vec![Attempt {
            task,
            host: host.into(),
            started_at,
            ended_at,
            state,
            exit: None,
            reason: String::new(),
            usage,
        }],
        started_at,
        ended_at: Some(ended_at),
        host: Some(host.into()),
        ..Run::new(&etl(), RunId::of(&etl(), slot.0), slot, Cause::Slot, slot)
    }
}

impl Master {
    /// Starts from a snapshot after the entry `index`, in which the job exists and has these runs.
    fn start_with(dir: &Path, index: u64, runs: &[i64], retention: Retention, clock: fn() -> Now) -> Self {
        let mut state = ClusterState::at_newest_version();
        state.apply(&put(START, None, "first")).result.unwrap();
        let without_attempts = |n: &i64| Run { attempts: Vec::new(), ..run(*n) };
        state.jobs.get_mut("etl").unwrap().record.history = runs.iter().map(without_attempts).collect();
        let history = History::start(dir.to_owned(), "m1".into(), retention, clock);
        history.restored(index, &state);
        Self { history, state, index }
    }

    fn start(dir: &TempDir, index: u64, runs: &[i64]) -> Self {
        Self::start_with(dir.path(), index, runs, Retention::default(), still)
    }

    fn emit(&mut self, kinds: impl IntoIterator<Item = EventKind>) {
        self.index += 1;
        let events: Vec<Event> = kinds.into_iter().map(|kind| Event { at: NOW, by: None, kind }).collect();
        self.history.command_applied(None, &self.state, &events);
        self.history.entry_applied(self.index);
    }

    /// Finishes these runs in one entry.
    fn finish(&mut self, runs: impl IntoIterator<Item = i64>) {
        self.emit(runs.into_iter().map(|n| EventKind::RunChanged(Box::new(run(n)))));
    }

    fn request(&mut self, principal: &str, command: Command) {
        self.index += 1;
        let before = Replaced::by(&command, &self.state);
        let applied =
            self.state.apply(&Command::By { principal: principal.into(), planned_on: None, command: Box::new(command) });
        applied.result.unwrap();
        self.history.command_applied(Some(&before), &self.state, &applied.events);
        self.history.entry_applied(self.index);
    }

    fn page(&self, filter: &RunFilter) -> JobHistory {
        self.history.reader().job_history(&self.state, self.state.jobs.get("etl").unwrap(), filter, NOW)
    }

    /// The numbers of its runs, oldest first, and whether it calls them complete.
    fn runs(&self) -> (Vec<i64>, bool) {
        let page = self.page(&ALL);
        (numbers(&page).into_iter().rev().collect(), page.incomplete_until.is_none())
    }
}

fn still() -> Now {
    Now { time: NOW, monotonic: Duration::ZERO }
}

fn numbers(page: &JobHistory) -> Vec<i64> {
    page.runs.iter().map(|run| (run.slot.millis() - START) / 1000).collect()
}

#[test]
fn pages_have_each_match_once_and_statistics_cover_all() {
    let dir = tempdir().unwrap();
    let mut master = Master::start(&dir, 0, &[]);
    master.finish(1..=100);
    master.emit([EventKind::SlotsSkipped(Skipped { job: etl(), first: NOW, last: NOW, count: 7, reason: SkipReason::Missed })]);

    let mut filter = RunFilter { limit: 30, ..ALL };
    let first = master.page(&filter);
    let (counts, statistics) = (first.counts.unwrap(), first.statistics.unwrap());
    assert_eq!((counts.succeeded, counts.failed, counts.skipped, first.skipped[0].reason.as_str()), (90, 10, 7, "missed"));
    let (duration, late) = (statistics.duration_ms.unwrap(), statistics.late_ms.unwrap());
    assert_eq!(
        (duration.p50, late.p99, statistics.memory_peak_bytes.unwrap().max, statistics.cpu_ms),
        (50, 99, 100 << 20, None)
    );
    let (mut all, mut page) = (numbers(&first), first);
    while let Some(next) = &page.next {
        filter.before = Cursor::parse(next);
        page = master.page(&filter);
        all.extend(numbers(&page));
    }
    assert_eq!(all, (1..=100).rev().collect::<Vec<_>>());

    let times = Timestamp(START + 15_000)..Timestamp(START + 45_000);
    assert_eq!(numbers(&master.page(&RunFilter { times: times.clone(), node: Some("n2".into()), ..ALL })), [40, 30, 20]);
    let page = master.page(&RunFilter { times, outcomes: vec![Outcome::Succeeded], buckets: Some((Millis(20_000), 2)), ..ALL });
    let buckets = page.buckets.iter().map(|bucket| (bucket.counts.succeeded, bucket.statistics.duration_ms.unwrap().max));
    assert_eq!(buckets.collect::<Vec<_>>(), [(18, 34), (9, 44)]);
}

#[test]
fn a_replay_records_nothing_twice_and_revives_nothing() {
    let dir = tempdir().unwrap();
    let retention = Retention { runs_per_job: 3, ..Retention::default() };
    for last in [4, 5] {
        let mut master = Master::start_with(dir.path(), 0, &[], retention, still);
        (1..=last).for_each(|n| master.finish([n]));
        assert_eq!(master.runs(), ((last - 2..=last).collect(), true));
    }
}

#[test]
fn a_gap_is_reported_until_it_is_fetched_in_pieces() {
    let dirs = [tempdir().unwrap(), tempdir().unwrap()];
    // It was upgraded with two runs in its state.
    let mut old = Master::start(&dirs[0], 5, &[1, 2]);
    old.finish(3..=20);
    (21..=30).for_each(|n| old.finish([n]));
    let mut new = Master::start(&dirs[1], old.index, &[29, 30]);
    new.finish([31]);
    new.state.jobs.get_mut("etl").unwrap().record.history.keep_newest(0);
    assert_eq!(new.runs(), (vec![29, 30, 31], false));

    let (mut request, mut pieces) = (PieceRequest::new(new.history.gaps()), 0);
    while let Some(piece) = old.history.reader().piece(&request) {
        request.advance(&piece);
        assert!(new.history.add(serde_json::from_value(serde_json::json!(piece)).unwrap()));
        pieces += 1;
    }
    assert!(pieces > 5, "{pieces}");
    assert_eq!((new.runs().0, new.history.gaps()), ((1..=31).collect(), old.history.gaps()));
    let with_attempts = new.page(&ALL).runs.iter().filter(|run| !run.attempts.is_empty()).count();
    assert_eq!(with_attempts, 29, "records replace the seeds");
}

#[test]
fn a_corrupt_store_is_set_aside() {
    for is_header_kept in [false, true] {
        let dir = tempdir().unwrap();
        Master::start(&dir, 0, &[]).finish(1..=50);
        let mut bytes = std::fs::read(dir.path().join(FILE)).unwrap();
        bytes[if is_header_kept { 4096 } else { 0 }..].fill(0x5a);
        std::fs::write(dir.path().join(FILE), &bytes).unwrap();
        let mut master = Master::start(&dir, 1, &[50]);
        master.history.sync();
        master.finish([51]);
        assert_eq!(master.runs(), (vec![50, 51], false));
        assert!(dir.path().join(ASIDE).exists());
    }
}

#[test]
fn without_a_store_the_runs_of_the_state_are_shown() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut master = Master::start_with(&file.path().join("history"), 0, &[1, 2], Retention::default(), still);
    master.finish([3]);
    assert_eq!(master.runs(), (vec![1, 2], false));
}

#[test]
fn the_oldest_records_make_room() {
    let dir = tempdir().unwrap();
    let mut master = Master::start_with(dir.path(), 0, &[], Retention { bytes: 10_000, ..Retention::default() }, still);
    master.finish(1..=100);
    let (runs, _) = master.runs();
    assert!((5..20).contains(&runs.len()) && runs == (runs[0]..=100).collect::<Vec<_>>(), "{runs:?}");
}

#[test]
fn records_expire_with_time_but_not_with_a_step_of_the_clock() {
    static DAYS: AtomicI64 = AtomicI64::new(0);
    static DAYS_RUNNING: AtomicU64 = AtomicU64::new(0);
    let clock = || Now {
        time: Timestamp(NOW.0 + DAYS.load(Ordering::SeqCst) * DAY),
        monotonic: Duration::from_secs(DAYS_RUNNING.load(Ordering::SeqCst) * 86_400),
    };
    let dir = tempdir().unwrap();
    let mut master = Master::start_with(dir.path(), 0, &[], Retention::default(), clock);
    master.finish([1]);
    for (days, running, expect) in [(0, 0, 1), (3650, 1, 1), (-365, 2, 1), (28, 28, 1), (30, 30, 0)] {
        DAYS.store(days, Ordering::SeqCst);
        DAYS_RUNNING.store(running, Ordering::SeqCst);
        assert_eq!(master.runs().0.len(), expect, "{days} days later");
    }
}

#[test]
fn changes_have_names_but_no_values_and_outlive_the_runs_of_their_job() {
    let dir = tempdir().unwrap();
    let mut master = Master::start(&dir, 0, &[]);
    master.finish([1]);
    let first = master.state.jobs.share("etl").unwrap();
    master.request("ann", put(START + 1, Some(START), "planted"));
    master.request("bob", Command::RemoveJob { name: etl(), children: Vec::new(), owner: None, at: NOW });
    master.request("eve", put(START + 2, None, "planted"));
    assert_eq!((master.runs().0.len(), master.history.reader().count(&first)), (0, 0));

    let all = ChangeFilter { times: ALL_TIMES, app: None, job: Some("etl".into()), by: None, limit: 2, before: None };
    let list = |filter: &ChangeFilter| {
        let page = master.history.reader().changes(filter, NOW);
        let lines = page.changes.iter().map(|one| format!("{:?} {:?} {:?}", one.event.by, one.change, one.fields));
        (lines.collect::<Vec<_>>(), page.next.and_then(|next| Cursor::parse(&next)))
    };
    let (lines, before) = list(&all);
    assert_eq!(lines, [r#"Some("eve") Some(Create) []"#, r#"Some("bob") Some(Remove) []"#]);
    let update = (vec![r#"Some("ann") Some(Update) ["/environmentVariables/PASSWORD"]"#.to_owned()], None);
    assert_eq!(list(&ChangeFilter { before, ..all.clone() }), update);
    assert_eq!(list(&ChangeFilter { by: Some("ann".into()), ..all.clone() }), update);
    assert!(list(&ChangeFilter { app: Some("/etl".into()), job: None, ..all }).0.is_empty());
    drop(master);
    let file = String::from_utf8_lossy(&std::fs::read(dir.path().join(FILE)).unwrap()).into_owned();
    assert!(file.contains("PASSWORD") && !file.contains("planted"));
}

#[test]
fn a_new_command_is_recorded_by_its_path() {
    let dir = tempdir().unwrap();
    let mut master = Master::start(&dir, 0, &[]);
    let mut command = put(START + 1, Some(START), "");
    let Command::PutJob { job, .. } = &mut command else { unreachable!() };
    (job.env, job.program) = (master.state.jobs["etl"].job.env.clone(), Program::Shell("false".into()));
    master.request("ann", command);
    let filter = ChangeFilter { times: ALL_TIMES, app: None, job: None, by: Some("ann".into()), limit: 2, before: None };
    let changes = master.history.reader().changes(&filter, NOW).changes;
    assert_eq!(format!("{:?} {:?}", changes[0].change, changes[0].fields), r#"Some(Update) ["/command"]"#);
}

#[test]
fn a_range_of_time_may_begin_and_end_within_a_record_of_changes() {
    let dir = tempdir().unwrap();
    let mut master = Master::start(&dir, 0, &[]);
    let kind = || EventKind::JobChanged(JobName::parse("other").unwrap());
    let times = [0, 30, 99, 100, 150, 90, 400, 401];
    let events: Vec<Event> =
        times.iter().map(|at| Event { at: NOW + Millis(*at), by: Some("bob".into()), kind: kind() }).collect();
    master.index += 1;
    master.history.command_applied(Some(&Replaced::default()), &master.state, &events);
    master.history.entry_applied(master.index);

    for (from, to) in times.iter().flat_map(|from| times.map(|to| (*from, to))).filter(|(from, to)| from <= to) {
        let range = NOW + Millis(from)..NOW + Millis(to);
        let mut filter = ChangeFilter { times: range, app: None, job: None, by: Some("bob".into()), limit: 2, before: None };
        let mut found = Vec::new();
        loop {
            let page = master.history.reader().changes(&filter, NOW);
            assert!(filter.before.is_none() || !page.changes.is_empty(), "a page was announced");
            found.extend(page.changes.iter().map(|one| Timestamp(one.event.at.millis()).since(NOW).0));
            let Some(next) = page.next else { break };
            filter.before = Cursor::parse(&next);
        }
        // By the start of their records: 400, 100, 90 and 0.
        let wanted: Vec<u64> = [401, 400, 150, 100, 90, 99, 30, 0].into_iter().filter(|at| (from..to).contains(at)).collect();
        assert_eq!(found, wanted, "{from}..{to}");
    }
}

#[test]
fn pages_of_changes_may_end_within_a_record() {
    let dir = tempdir().unwrap();
    let mut master = Master::start(&dir, 0, &[]);
    let changed = |n: usize| Event {
        at: NOW + Millis(n as u64 / 100),
        by: Some(["ann", "bob"][n % 2].to_owned()),
        kind: EventKind::JobChanged(JobName::parse(&format!("job-{n}")).unwrap()),
    };
    master.index += 1;
    let events: Vec<Event> = (0..150).map(changed).collect();
    master.history.command_applied(Some(&Replaced::default()), &master.state, &events);
    master.history.entry_applied(master.index);

    let mut filter = ChangeFilter { times: ALL_TIMES, app: None, job: None, by: Some("bob".into()), limit: 7, before: None };
    let mut jobs = Vec::new();
    for _ in 0..11 {
        let page = master.history.reader().changes(&filter, NOW);
        jobs.extend(page.changes.into_iter().map(|one| one.event.job.unwrap()));
        filter.before = page.next.and_then(|next| Cursor::parse(&next));
    }
    assert_eq!((jobs, filter.before), ((1..150).step_by(2).rev().map(|n| format!("job-{n}")).collect(), None));
}

#[test]
fn large_facts_of_jobs_and_runs_count_with_their_texts() {
    let (mut state, mut run, text) = (ClusterState::at_newest_version(), run(1), "x".repeat(10_000));
    state.apply(&put(START, None, &text)).result.unwrap();
    run.attempts[0].reason = text;
    for (before, kind) in
        [(Some(Replaced::default()), EventKind::JobChanged(etl())), (None, EventKind::RunChanged(Box::new(run)))]
    {
        let bytes = crate::feed::facts(before.as_ref(), &state, &[Event { at: NOW, by: None, kind }])[0].bytes();
        assert!((10_000..12_000).contains(&bytes), "{bytes}");
    }
}
