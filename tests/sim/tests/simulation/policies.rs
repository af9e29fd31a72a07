//! The runs of jobs with each combination of policies, compared with what the manual states. The invariants hold in these runs too.
//!
//! The fate of a job's slots is written with one letter for each:
//! `R` has a run, `F` one that has failed, `K` one that was killed; `-` is skipped as too late, `o` for overlap, `s` on request; `.` has no record.

use drover_core::model::event::{Event, EventKind};
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::{Job, Run, RunState, SkipReason, Trigger};
use drover_core::model::jobs::job_policies::{Missed, Overlap, Policies, RunOn};
use drover_core::model::jobs::schedule::{self, Schedule};
use drover_core::model::tasks::task::{Program, TaskState};
use drover_core::model::time::{Millis, Timestamp};
use drover_sim::{EPOCH, Fault, Ms, Options, Place, Plan, Request, run};
use std::collections::{BTreeMap, BTreeSet};

const MINUTE: Ms = 60_000;

/// `None`: runs may overlap.
type Overlapping = Option<Overlap>;

const WAIT: Overlapping = Some(Overlap::Wait);
const SKIP: Overlapping = Some(Overlap::Skip);
const REPLACE: Overlapping = Some(Overlap::Replace);
const ALLOW: Overlapping = None;

/// The fates of a job without a deadline, and of one with it.
type Row = (Missed, Overlapping, [&'static str; 2]);

/// Runs take a second. Slots 2 to 11 pass during an outage; after it, 11 is within `epsilon`, and 10 within the deadline.
const AFTER_AN_OUTAGE: [Row; 12] = [
    (Missed::Latest, WAIT, ["R--------RRRR", "R--------RRRR"]),
    (Missed::Latest, SKIP, ["R--------RoRR", "R--------RoRR"]),
    (Missed::Latest, REPLACE, ["R--------oRRR", "R--------oRRR"]),
    (Missed::Latest, ALLOW, ["R--------RRRR", "R--------RRRR"]),
    (Missed::Skip, WAIT, ["R---------RRR", "R---------RRR"]),
    (Missed::Skip, SKIP, ["R---------RRR", "R---------RRR"]),
    (Missed::Skip, REPLACE, ["R---------RRR", "R---------RRR"]),
    (Missed::Skip, ALLOW, ["R---------RRR", "R---------RRR"]),
    (Missed::All, WAIT, ["R------RRRRRR", "R--------RRRR"]),
    (Missed::All, SKIP, ["R------RRRRRR", "R--------RRRR"]),
    (Missed::All, REPLACE, ["R------RRRRRR", "R--------RRRR"]),
    (Missed::All, ALLOW, ["R------RRRRRR", "R--------RRRR"]),
];

/// Runs take 140 s. When the first ends, slot 2 is later than `epsilon` and the deadline; when the second ends, slot 4 is.
const WITH_LONG_RUNS: [Row; 12] = [
    (Missed::Latest, WAIT, ["RR-R", "R-R-R"]),
    (Missed::Latest, SKIP, ["RooRoo", "RooRoo"]),
    (Missed::Latest, REPLACE, ["KKKKKR", "KKKKKR"]),
    (Missed::Latest, ALLOW, ["RRRRRR", "RRRRRR"]),
    (Missed::Skip, WAIT, ["R-R-R", "R-R-R"]),
    (Missed::Skip, SKIP, ["RooRoo", "RooRoo"]),
    (Missed::Skip, REPLACE, ["KKKKKR", "KKKKKR"]),
    (Missed::Skip, ALLOW, ["RRRRRR", "RRRRRR"]),
    (Missed::All, WAIT, ["RRR", "R-R-R"]),
    (Missed::All, SKIP, ["RooRoo", "RooRoo"]),
    (Missed::All, REPLACE, ["KKKKKR", "KKKKKR"]),
    (Missed::All, ALLOW, ["RRRRRR", "RRRRRR"]),
];

/// The two lowest bits of a seed choose `spread` and several schedules.
#[test]
fn slots_that_pass_while_the_cluster_is_down() {
    [0, 3].into_iter().for_each(|seed| outage(seed, false));
}

#[test]
fn slots_that_the_clock_jumps_over() {
    [1, 2].into_iter().for_each(|seed| outage(seed, true));
}

#[test]
fn slots_that_are_due_during_a_run() {
    [0, 3].into_iter().for_each(long_runs);
}

#[test]
fn failures_pools_and_nodes() {
    failures_and_places(0);
}

#[test]
fn chains_and_their_repairs() {
    chains(0);
}

#[test]
#[ignore = "takes a minute if it is optimised"]
fn all_combinations_wherever_the_leader_dies() {
    for seed in 0..32 {
        outage(seed, false);
        outage(seed, true);
        long_runs(seed);
        failures_and_places(seed);
        chains(seed);
    }
}

/// Ten slots are missed. Then the leader dies at slot 12, and the clocks are set back to before slot 11.
fn outage(seed: u64, is_clock_step: bool) {
    let (mut faults, jumped) = match is_clock_step {
        true => (step_clocks(75_000, 600_000), 600_000),
        false => (vec![(75_000, Fault::Blackout { down: 600_000 })], 0),
    };
    faults.push(kill_leader(12 * MINUTE - jumped, seed));
    faults.extend(step_clocks(750_000 - jumped, -100_000));
    check(seed, &AFTER_AN_OUTAGE, 1_000, Millis(125_000), faults, 905_000 - jumped);
}

fn long_runs(seed: u64) {
    let faults = vec![kill_leader(2 * MINUTE, seed), kill_leader(4 * MINUTE, seed)];
    check(seed, &WITH_LONG_RUNS, 140_000, Millis(70_000), faults, 400_000);
}

/// Runs two jobs for each row in one cluster, with a slot each minute.
fn check(seed: u64, rows: &[Row], duration: Ms, deadline: Millis, faults: Vec<(Ms, Fault)>, end: Ms) {
    let (has_spread, has_several) = (seed & 1 != 0, seed & 2 != 0);
    let (mut jobs, mut expected) = (Vec::new(), BTreeMap::new());
    for (missed, overlap, fates) in rows {
        for (start_deadline, fate) in [None, Some(deadline)].into_iter().zip(fates) {
            let overlapping = overlap.map_or("Allow".to_owned(), |overlap| format!("{overlap:?}"));
            let name = format!("{missed:?}-{overlapping}{}", start_deadline.map_or("", |_| "-deadline"));
            let policies = Policies {
                missed: *missed,
                missed_max: (*missed == Missed::All).then_some(3),
                overlap: overlap.unwrap_or_default(),
                start_deadline,
                spread: has_spread.then_some(Millis(5_000)),
                // Together with the first they have each minute, and every third twice.
                more_schedules: if has_several { vec![every(120, 120), every(180, 180)] } else { Vec::new() },
                ..Policies::default()
            };
            let trigger = Trigger::Schedule(every(if has_several { 120 } else { 60 }, 60));
            jobs.push(Job {
                policies: policies.into(),
                concurrent: overlap.is_none(),
                epsilon: Millis(65_000),
                ..job(&name, trigger, 0, duration)
            });
            expected.insert(name, *fate);
        }
    }
    let story = Story::of(seed, vec![(10_000, Request::PutJobs(jobs))], faults, end);
    let wrong = expected.iter().map(|(name, fate)| (name, fate, story.fates(name))).filter(|(_, fate, found)| *fate != found);
    assert_eq!(wrong.collect::<Vec<_>>(), [], "seed {seed}: job, expected, found");
    let delays: BTreeSet<Millis> = story.changes().map(|run| run.due().since(run.slot)).collect();
    assert!(if has_spread { delays.len() > 1 && delays.len() <= expected.len() } else { delays.len() == 1 }, "{delays:?}");
}

fn failures_and_places(seed: u64) {
    let each_minute = || Trigger::Schedule(every(60, 60));
    let with = |policies: Policies, job| Job { policies: policies.into(), ..job };
    let backoff = Policies { retry_backoff_milli: Some(3000), retry_delay_max: Some(Millis(30_000)), ..Policies::default() };
    let retried = with(backoff, Job { retries: 4, retry_delay: Millis(2_000), ..job("retried", once(50), 1, 100) });
    let tiring = with(Policies { disable_after: Some(2), ..Policies::default() }, job("tiring", each_minute(), 1, 100));
    let mut large = job("large", each_minute(), 0, 100);
    (large.resources.cpus_milli, large.policies.start_deadline) = (1_000_000, Some(Millis(10_000)));
    let all = with(Policies { every_node: true, ..Policies::default() }, job("all", each_minute(), 0, 5_000));
    let mut jobs = vec![retried, tiring.clone(), large, all, job("after-all", after(&["all"]), 0, 100)];
    // The order of their slots is not that of their names.
    let pooled = ["pool-e", "pool-d", "pool-c", "pool-b", "pool-a"];
    let pool = Policies { pools: [("db".to_owned(), 2)].into(), ..Policies::default() };
    jobs.extend(pooled.iter().zip(51..).map(|(name, at)| with(pool.clone(), job(name, once(at), 0, 20_000))));
    let requests = vec![(10_000, Request::PutJobs(jobs)), (200_000, Request::PutJobs(vec![tiring]))];
    let faults = vec![kill_leader(MINUTE, seed), kill_leader(71_000, seed), kill_leader(2 * MINUTE + 5_000, seed)];
    let story = Story::of(seed, requests, faults, 390_000);

    let attempts = &story.runs("retried")[0].attempts;
    let waits = attempts.windows(2).map(|pair| pair[1].started_at.unwrap().since(pair[0].ended_at).0);
    let excess: Vec<Option<Ms>> =
        waits.zip([2_000, 6_000, 18_000, 30_000]).map(|(wait, stated)| wait.checked_sub(stated)).collect();
    assert!(attempts.len() == 5 && excess.iter().all(|ms| ms.is_some_and(|ms| ms < 15_000)), "seed {seed}: {excess:?}");
    assert_eq!(story.fates("tiring"), "FF.FF", "seed {seed}: it is enabled after slot 3");
    assert_eq!(story.fates("large"), "------", "seed {seed}");

    let (mut launched, mut active, mut most) = (Vec::new(), BTreeSet::new(), 0);
    for run in story.changes().filter(|run| pooled.contains(&run.job.as_str())) {
        match run.state {
            RunState::Active { .. } => launched.extend(active.insert(&run.id).then_some(run.job.as_str())),
            _ => _ = active.remove(&run.id),
        }
        most = most.max(active.len());
    }
    assert_eq!((launched, most), (pooled.to_vec(), 2), "seed {seed}");

    assert_eq!(story.fates("after-all"), "RRRRRR", "seed {seed}");
    for child in story.runs("after-all") {
        let parents: Vec<&Run> = story.runs("all").into_iter().filter(|run| run.slot == child.slot).collect();
        let hosts: BTreeSet<_> = parents.iter().map(|run| &run.host).collect();
        assert_eq!((parents.len(), hosts.len()), (AGENTS, AGENTS), "seed {seed}: {parents:?}");
        assert!(parents.iter().all(|run| run.ended_at.unwrap() <= child.queued_at), "seed {seed}: {child:?}");
    }
}

/// `load` fails for slots 1 and 2, and is then corrected. Slot 2 is rerun, slot 4 is skipped, and a backfill of slots 3 and 4
/// runs the one that is missing.
fn chains(seed: u64) {
    let on = |run_on, name, parents: &[&str]| Job {
        policies: Policies { run_on, ..Policies::default() }.into(),
        ..job(name, after(parents), 0, 100)
    };
    let load = |status| Job { retries: 1, retry_delay: Millis(1_000), ..job("load", after(&["extract"]), status, 1_000) };
    let jobs = vec![
        job("extract", Trigger::Schedule(every(60, 60)), 0, 1_000),
        job("rates", after(&["extract"]), 0, 3_000),
        load(1),
        on(RunOn::Success, "report", &["load", "rates"]),
        on(RunOn::Failure, "alert", &["load", "rates"]),
        on(RunOn::Always, "sweep", &["load", "rates"]),
    ];
    let extract = || JobName::parse("extract").unwrap();
    let requests = vec![
        (10_000, Request::PutJobs(jobs)),
        (148_000, Request::PutJobs(vec![load(0)])),
        (152_000, Request::Rerun { job: extract() }),
        (210_000, Request::SkipSlot { job: extract() }),
        (250_000, Request::Backfill { job: extract(), span: 100_000 }),
    ];
    let faults = [MINUTE + 1_000, 153_000, 3 * MINUTE + 1_000, 253_000].map(|at| kill_leader(at, seed));
    let story = Story::of(seed, requests, faults.to_vec(), 330_000);
    let found = ["extract", "rates", "load", "report", "alert", "sweep"].map(|name| {
        let repaired = story.runs(name).into_iter().filter(|run| run.repair.is_some());
        (name, story.fates(name), repaired.map(|run| format!("{}{}", slot_number(run.slot), letter(run))).collect::<String>())
    });
    let expected = [
        ("extract", "RRRsR", "4R"),
        ("rates", "RRR.R", "4R"),
        ("load", "FFR.R", "2R4R"),
        ("report", "..R.R", "2R4R"),
        ("alert", "RR", ""),
        // It has succeeded for slot 2, so the rerun leaves it out.
        ("sweep", "RRR.R", "4R"),
    ];
    assert_eq!(found, expected.map(|(name, regular, repaired)| (name, regular.to_owned(), repaired.to_owned())), "seed {seed}");
}

const AGENTS: usize = 4;

/// The events of a cluster with three masters.
struct Story(Vec<Event>);

impl Story {
    fn of(seed: u64, requests: Vec<(Ms, Request)>, faults: Vec<(Ms, Fault)>, end: Ms) -> Self {
        let plan = Plan { seed, masters: 3, agents: AGENTS, faults_end_at: end, requests, faults, frameworks: Vec::new() };
        let report = run(&plan, Options { is_scripted: true, ..Options::default() });
        assert_eq!(report.failure, None, "seed {seed}");
        assert!(report.coverage.leaders > 1, "seed {seed}: no leader has died");
        Self(report.events)
    }

    fn changes(&self) -> impl Iterator<Item = &Run> {
        self.0.iter().filter_map(|event| if let EventKind::RunChanged(run) = &event.kind { Some(&**run) } else { None })
    }

    /// The last state of each run of a job.
    fn runs(&self, job: &str) -> Vec<&Run> {
        let last: BTreeMap<_, _> = self.changes().filter(|run| run.job.as_str() == job).map(|run| (&run.id, run)).collect();
        last.into_values().collect()
    }

    /// The fates of a job's slots, without repairs. A slot with two records has two letters.
    fn fates(&self, job: &str) -> String {
        let mut slots: BTreeMap<usize, String> = BTreeMap::new();
        for run in self.runs(job).into_iter().filter(|run| run.repair.is_none() && !run.is_skipped()) {
            slots.entry(slot_number(run.slot)).or_default().push(letter(run));
        }
        for event in &self.0 {
            let EventKind::SlotsSkipped(skipped) = &event.kind else { continue };
            let letter = match skipped.reason {
                SkipReason::Missed | SkipReason::Deadline => '-',
                SkipReason::Overlap => 'o',
                SkipReason::Requested => 's',
            };
            if skipped.job.as_str() == job {
                (slot_number(skipped.first)..=slot_number(skipped.last))
                    .for_each(|slot| slots.entry(slot).or_default().push(letter));
            }
        }
        (1..=slots.keys().max().copied().unwrap_or(0)).map(|slot| slots.get(&slot).map_or(".", String::as_str)).collect()
    }
}

fn letter(run: &Run) -> char {
    match run.state {
        RunState::Done { state: TaskState::Finished, .. } | RunState::Active { .. } => 'R',
        RunState::Done { state: TaskState::Failed, .. } => 'F',
        RunState::Done { state: TaskState::Killed, .. } => 'K',
        _ => '?',
    }
}

fn slot_number(slot: Timestamp) -> usize {
    let since = slot.since(Timestamp(EPOCH)).0;
    assert!(since.is_multiple_of(MINUTE), "{slot} is not a slot");
    (since / MINUTE) as usize
}

/// A job whose program exits with `status` after `duration`.
fn job(name: &str, trigger: Trigger, status: i32, duration: Ms) -> Job {
    let program = Program::Shell(format!("exit {status} after {duration}"));
    Job { epsilon: Millis(MINUTE), ..Job::new(JobName::parse(name).unwrap(), trigger, program) }
}

/// Both are in seconds; `first` counts from the start of the simulation.
fn every(period: u64, first: u64) -> Schedule {
    let start = Timestamp(EPOCH) + Millis::from_secs(first);
    schedule::parse(&format!("R/{start}/PT{period}S"), "", start).unwrap()
}

fn once(at: u64) -> Trigger {
    Trigger::Schedule(every(86_400, at))
}

fn after(parents: &[&str]) -> Trigger {
    Trigger::Parents(parents.iter().map(|parent| JobName::parse(parent).unwrap()).collect())
}

/// The seed decides between which of the commands that follow `at` the leader dies.
fn kill_leader(at: Ms, seed: u64) -> (Ms, Fault) {
    (at + seed * 13 % 100, Fault::KillLeader { down: 5_000 })
}

fn step_clocks(at: Ms, by: i64) -> Vec<(Ms, Fault)> {
    (0..3).map(|master| (at, Fault::ClockStep { place: Place::Master(master), by })).collect()
}
