//! Tests for the decisions about runs. They apply the decisions to a real state and let time pass; each test determines how
//! tasks terminate.

use super::*;
use crate::model::cluster::agent::{AgentInfo, unreserved};
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{AgentId, TaskId};
use crate::model::jobs::job::{EPSILON_DEFAULT, JOB_RESOURCES_DEFAULT, JobRecord, Trigger};
use crate::model::jobs::schedule;
use crate::model::tasks::resources::{Allocation, Ports, Scalars};
use crate::model::tasks::run_spec::{task_id, task_spec};
use crate::model::tasks::store_paths;
use crate::model::tasks::task::{Program, Reason, TaskState, TaskStatus, Workload};
use crate::state::{ClusterVersion, JobEntry};
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::fmt::Write;

mod definitions;
mod policies;
mod volumes;

const START: &str = "2024-05-01T12:00:00Z";

fn at(text: &str) -> Timestamp {
    Timestamp::parse(text).unwrap_or_else(|| panic!("{text} is not a time"))
}

fn name(text: &str) -> JobName {
    JobName::parse(text).unwrap()
}

fn job(text: &str, trigger: Trigger) -> Job {
    Job {
        retries: 2,
        retry_delay: Millis::from_secs(60),
        epsilon: EPSILON_DEFAULT,
        resources: JOB_RESOURCES_DEFAULT,
        ..Job::new(name(text), trigger, Program::Shell("true".into()))
    }
}

fn every(text: &str) -> Trigger {
    Trigger::Schedule(schedule::parse(text, "", at(START)).unwrap_or_else(|errors| panic!("{text}: {errors:?}")))
}

fn after(parents: &[&str]) -> Trigger {
    Trigger::Parents(parents.iter().map(|parent| name(parent)).collect())
}

fn live_max() -> usize {
    ClusterState::at_newest_version().bounds.runs_live as usize
}

fn decide(state: &ClusterState, now: Timestamp) -> RunDecision<'_> {
    super::decide(state, state.jobs.keys(), now.into())
}

/// The state of a cluster with one large agent, and a clock.
#[derive(Clone)]
struct TestCluster {
    state: ClusterState,
    now: Timestamp,
    events: Vec<crate::model::event::EventKind>,
}

impl TestCluster {
    fn new() -> Self {
        let mut cluster = Self { state: ClusterState::at_newest_version(), now: at(START), events: Vec::new() };
        let unlimited = Scalars { cpus_milli: 1 << 40, mem_bytes: 1 << 60, disk_bytes: 1 << 60, ..Scalars::default() };
        let info = AgentInfo {
            resources: unreserved(unlimited, Ports::default()),
            tasks_max: 1_000_000,
            ..AgentInfo::new(AgentId::new("a1"), "n1".into())
        };
        cluster.apply(Command::AdmitAgent { info: Box::new(info), at: cluster.now });
        cluster
    }

    fn with(jobs: &[Job]) -> Self {
        let mut cluster = Self::new();
        for job in jobs {
            cluster.put(job.clone());
        }
        cluster
    }

    fn apply(&mut self, command: Command) {
        let applied = self.state.apply(&command);
        assert_eq!(applied.result, Ok(()), "{command:?}");
        self.events.extend(applied.events.into_iter().map(|event| event.kind));
        let mut rebuilt = self.state.clone();
        rebuilt.rebuild_indexes();
        assert!(rebuilt == self.state, "the indexes are wrong after {command:?}");
    }

    fn put(&mut self, job: Job) {
        self.put_with(job, PastStart::Runs);
    }

    fn put_with(&mut self, mut job: Job, past_start: PastStart) {
        let before = self.state.jobs.get(&job.name);
        let based_on = before.map(|entry| entry.job.changed_at);
        let (next, remaining) = redefine(before, &mut job, past_start, self.now);
        job.changed_at = self.now.max(self.state.definitions_changed_at + Millis(1));
        self.apply(Command::PutJob {
            job: Box::new(job),
            next,
            remaining,
            based_on,
            ownership: None,
            pending: None,
            at: self.now,
        });
    }

    fn change(&mut self, text: &str, change: impl FnOnce(&mut Job)) {
        let mut job = self.entry(text).job.clone();
        change(&mut job);
        self.put(job);
    }

    fn entry(&self, text: &str) -> &JobEntry {
        &self.state.jobs[&name(text)]
    }

    fn record(&self, text: &str) -> &JobRecord {
        &self.entry(text).record
    }

    /// Lets time pass. The leader decides at the times that its decisions request.
    fn pass(&mut self, seconds: u64) {
        let until = self.now + Millis::from_secs(seconds);
        loop {
            match self.decide() {
                Some(wake) if wake <= until => self.now = wake,
                _ => break,
            }
        }
        self.now = until;
        self.decide();
    }

    /// Lets time pass without a leader.
    fn outage(&mut self, seconds: u64) {
        self.now = self.now + Millis::from_secs(seconds);
        self.decide();
    }

    /// Decides and applies the commands until there are no more, and launches every attempt.
    fn decide(&mut self) -> Option<Timestamp> {
        for _ in 0..1000 {
            let decision = decide(&self.state, self.now);
            assert_eq!(decision, decide(&self.state.clone(), self.now), "a new leader decides the same");
            let commands = commands_of(&decision, self.now);
            if commands.is_empty() {
                return decision.wakes.into_iter().map(|(at, _)| at).min();
            }
            commands.into_iter().for_each(|command| self.apply(command));
        }
        panic!("the decisions do not end");
    }

    fn run_now(&mut self, text: &str) {
        let command = manual_run(&self.state, &name(text), vec![], self.now).unwrap();
        self.apply(command);
        self.decide();
    }

    /// The tasks of a job, oldest first.
    fn tasks(&self, text: &str) -> Vec<TaskId> {
        let mut runs: Vec<&Run> = self.state.runs_of_job(&name(text)).collect();
        runs.sort_by_key(|run| run.queued_at);
        let task = |run: &&Run| match &run.state {
            RunState::Active { task } => Some(task.clone()),
            _ => None,
        };
        runs.iter().filter_map(task).collect()
    }

    /// Lets the job's oldest task terminate in this state.
    fn terminate(&mut self, text: &str, state: TaskState) {
        let task = self.tasks(text).first().unwrap_or_else(|| panic!("{text} has no task")).clone();
        self.terminate_task(&task, state);
        self.decide();
    }

    fn terminate_task(&mut self, task: &TaskId, state: TaskState) {
        let status = TaskStatus {
            task: task.clone(),
            seq: 9,
            state,
            reason: Reason::Normal,
            message: String::new(),
            at: self.now,
            exit: None,
            invocation: None,
            usage: None,
            health: Default::default(),
            update: None,
            restarts: None,
            is_provisional: false,
        };
        self.apply(Command::RecordStatus { agent: AgentId::new("a1"), status: Box::new(status), at: self.now });
    }

    /// Every run of a job by the time of its slot, with its state: finished (`.`), running (`r`), queued (`q`).
    fn runs(&self, text: &str) -> String {
        let mut runs: Vec<&Run> = self.record(text).history.iter().chain(self.state.runs_of_job(&name(text))).collect();
        runs.sort_by_key(|run| (run.queued_at, run.slot));
        let mut described = String::new();
        for run in runs {
            let mark = match &run.state {
                RunState::Done { .. } => '.',
                RunState::Active { .. } => 'r',
                RunState::Queued { .. } | RunState::AttemptEnded { .. } => 'q',
            };
            let time = &run.slot.to_string()[11..19];
            write!(described, "{}{time}{mark}", if described.is_empty() { "" } else { " " }).expect("writing to text");
        }
        described
    }
}

/// The commands of a decision, and the launch of every requested attempt on the only agent.
fn commands_of(decision: &RunDecision<'_>, now: Timestamp) -> Vec<Command> {
    let launch = |request: &RunRequest<'_>| {
        let RunRequest { job, run, lease } = request;
        let (agent, spec) = (AgentId::new("a1"), task_spec(job, run, *lease, "n1"));
        let launch = Launch { agent, allocation: Allocation::default(), spec: spec.into(), task: task_id(run) };
        Command::LaunchTask { launch: Box::new(launch), at: now }
    };
    decision.commands.iter().cloned().chain(decision.requests.iter().map(launch)).collect()
}

#[test]
fn a_slot_fires_once_when_it_is_due() {
    let mut cluster = TestCluster::with(&[job("tick", every("R/2024-05-01T12:00:10Z/PT10S"))]);
    cluster.pass(9);
    assert_eq!(cluster.runs("tick"), "");
    cluster.pass(1);
    assert_eq!(cluster.runs("tick"), "12:00:10r");
    let task = &cluster.tasks("tick")[0];
    assert_eq!(task.as_str(), "ct:1714564810000:0:tick:");
    cluster.terminate("tick", TaskState::Finished);
    assert_eq!(cluster.runs("tick"), "12:00:10.");
    assert_eq!(cluster.record("tick").success_count, 1);
    cluster.pass(10);
    assert_eq!(cluster.runs("tick"), "12:00:10. 12:00:20r");
}

#[test]
fn a_start_in_the_past_fires_immediately_for_the_latest_slot() {
    let mut cluster = TestCluster::with(&[job("old", every("R/2001-01-01T11:45:00Z/PT30M"))]);
    cluster.decide();
    assert_eq!(cluster.runs("old"), "11:45:00r");
    assert_eq!(cluster.record("old").next, Some(at("2024-05-01T12:15:00Z")));
    // Its id differs from that of an earlier job with the same name.
    assert_eq!(cluster.tasks("old")[0], TaskId::of_run(&name("old"), at(START).0, 0));
}

#[test]
fn each_slot_in_time_gets_a_run_and_all_late_ones_together_get_one() {
    for (outage, epsilon, concurrent, expect) in [
        // Three slots were missed, all of them within epsilon: each one runs.
        (35, 60, true, "12:00:10r 12:00:20r 12:00:30r"),
        (35, 60, false, "12:00:10r"),
        // The slots of 12:00:10 and :20 are more than 14 s late: only the newer one runs.
        (35, 14, true, "12:00:20r 12:00:30r"),
        // A slot that is exactly epsilon late is in time.
        (35, 15, true, "12:00:10r 12:00:20r 12:00:30r"),
        (35, 4, true, "12:00:30r"),
        (35, 0, true, "12:00:30r"),
        (86_400, 20, true, "11:59:30r 11:59:40r 11:59:50r 12:00:00r"),
        (86_400, 0, false, "11:59:50r"),
        (5, 60, true, ""),
    ] {
        let mut tick = job("tick", every("R/2024-05-01T12:00:10Z/PT10S"));
        tick.epsilon = Millis::from_secs(epsilon);
        tick.concurrent = concurrent;
        let mut cluster = TestCluster::with(&[tick]);
        cluster.outage(outage);
        assert_eq!(cluster.runs("tick"), expect, "outage of {outage} s, epsilon {epsilon} s, concurrent {concurrent}");
    }
}

/// A new schedule for an existing job. The ids of these runs are made from the creation of the job.
#[test]
fn several_slots_from_before_the_creation_of_a_job_run_together() {
    let mut tick = job("tick", every("R0//PT1H"));
    tick.concurrent = true;
    let mut cluster = TestCluster::with(&[tick]);
    cluster.change("tick", |job| job.trigger = every("R/2024-05-01T10:00:00Z/PT20S"));
    cluster.decide();
    assert_eq!(cluster.runs("tick"), "11:59:00r 11:59:20r 11:59:40r 12:00:00r");
}

#[test]
fn a_job_that_must_not_overlap_runs_its_slots_one_after_the_other() {
    let mut cluster = TestCluster::with(&[job("slow", every("R/2024-05-01T12:00:10Z/PT10S"))]);
    cluster.pass(45);
    assert_eq!(cluster.runs("slow"), "12:00:10r");
    cluster.terminate("slow", TaskState::Finished);
    assert_eq!(cluster.runs("slow"), "12:00:10. 12:00:20r");
    cluster.pass(100);
    // 12:00:30 to 12:01:20 are too late now, 12:01:30 and later slots are not.
    cluster.terminate("slow", TaskState::Finished);
    assert_eq!(cluster.runs("slow"), "12:00:10. 12:00:20. 12:01:20r");
    cluster.terminate("slow", TaskState::Finished);
    assert_eq!(cluster.runs("slow"), "12:00:10. 12:00:20. 12:01:20. 12:01:30r");
}

#[test]
fn a_concurrent_job_overlaps_itself_up_to_the_limit() {
    let mut eager = job("eager", every("R/2024-05-01T12:00:01Z/PT1S"));
    eager.concurrent = true;
    let mut cluster = TestCluster::with(&[eager]);
    cluster.pass(300);
    assert_eq!(cluster.tasks("eager").len(), live_max());
    cluster.terminate("eager", TaskState::Finished);
    assert_eq!(cluster.tasks("eager").len(), live_max());
    assert!(cluster.runs("eager").ends_with("12:01:40r 12:03:59r"), "the newest that is too late: {}", cluster.runs("eager"));
}

#[test]
fn a_finite_schedule_runs_exactly_its_count() {
    let mut cluster = TestCluster::with(&[job("five", every("R5/2024-05-01T12:01:00Z/PT1M"))]);
    for minute in 0..12 {
        // Failures, retries, manual runs and an outage in between.
        match minute {
            1 => cluster.run_now("five"),
            4 => cluster.outage(600),
            _ => cluster.pass(60),
        }
        while !cluster.tasks("five").is_empty() {
            cluster.terminate("five", if minute == 2 { TaskState::Failed } else { TaskState::Finished });
        }
    }
    cluster.pass(3600);
    let slots = cluster.record("five").history.iter().filter(|run| run.cause == Cause::Slot).count();
    assert_eq!(slots, 5, "{}", cluster.runs("five"));
    assert_eq!((cluster.record("five").next, cluster.record("five").remaining), (None, Some(0)));
    assert!(cluster.entry("five").job.disabled, "its last run has succeeded");
    assert_eq!(rewritten_schedule(cluster.entry("five")).unwrap().split('/').next(), Some("R0"));
}

#[test]
fn the_last_runs_of_a_finite_schedule_do_not_cancel_each_other() {
    let mut pair = job("pair", every("R2/2024-05-01T12:00:10Z/PT10S"));
    pair.concurrent = true;
    let mut cluster = TestCluster::with(&[pair]);
    cluster.pass(20);
    cluster.terminate("pair", TaskState::Failed);
    cluster.terminate("pair", TaskState::Finished);
    assert_eq!(cluster.runs("pair"), "12:00:10q 12:00:20.");
    assert!(!cluster.entry("pair").job.disabled, "the first run waits for its retry");
    cluster.pass(3600);
    cluster.terminate("pair", TaskState::Finished);
    assert_eq!(cluster.runs("pair"), "12:00:10. 12:00:20.");
    assert!(cluster.entry("pair").job.disabled);
}

#[test]
fn a_finite_schedule_whose_last_slot_failed_stays_enabled() {
    for order in [[0, 1], [1, 0]] {
        let mut pair = job("pair", every("R2/2024-05-01T12:00:10Z/PT10S"));
        (pair.concurrent, pair.retries) = (true, 0);
        let mut cluster = TestCluster::with(&[pair]);
        cluster.pass(20);
        let tasks = cluster.tasks("pair");
        for slot in order {
            cluster.terminate_task(&tasks[slot], [TaskState::Finished, TaskState::Failed][slot]);
            cluster.decide();
        }
        assert_eq!(cluster.runs("pair"), "12:00:10. 12:00:20.");
        assert!(!cluster.entry("pair").job.disabled, "in the order {order:?}");
    }
}

#[test]
fn a_finite_schedule_ends_even_if_its_last_slot_is_no_longer_in_the_history() {
    let mut pair = job("pair", every("R2/2024-05-01T12:00:10Z/PT10S"));
    pair.concurrent = true;
    let mut cluster = TestCluster::with(&[pair]);
    cluster.state.bounds.run_history = 0;
    cluster.pass(20);
    let tasks = cluster.tasks("pair");
    for slot in [1, 0] {
        cluster.terminate_task(&tasks[slot], TaskState::Finished);
        cluster.decide();
    }
    assert!(cluster.entry("pair").job.disabled);
}

#[test]
fn a_job_without_repeats_only_runs_on_request() {
    let mut cluster = TestCluster::with(&[job("never", every("R0/2014-01-01T00:00:00Z/PT60M"))]);
    cluster.pass(7200);
    assert_eq!(cluster.runs("never"), "");
    cluster.run_now("never");
    cluster.terminate("never", TaskState::Finished);
    assert!(!cluster.entry("never").job.disabled);
    assert_eq!(rewritten_schedule(cluster.entry("never")).unwrap(), "R0/2014-01-01T00:00:00.000Z/PT60M");
}

#[test]
fn each_terminal_state_has_its_consequence() {
    // The terminal state of attempt 0, the number of retries, the state of the run, and the job's numbers of successes and
    // errors.
    for (end, retries, state, counts) in [
        (TaskState::Finished, 2, "12:00:00.", (1, 0)),
        (TaskState::Killed, 2, "12:00:00.", (0, 0)),
        (TaskState::Failed, 2, "12:00:00q", (0, 0)),
        (TaskState::Error, 2, "12:00:00q", (0, 0)),
        (TaskState::Lost, 2, "12:00:00q", (0, 0)),
        (TaskState::Dropped, 2, "12:00:00r", (0, 0)),
        (TaskState::Dropped, 0, "12:00:00r", (0, 0)),
        (TaskState::Gone, 2, "12:00:00q", (0, 0)),
        (TaskState::GoneByOperator, 2, "12:00:00q", (0, 0)),
        (TaskState::Unknown, 2, "12:00:00q", (0, 0)),
        (TaskState::Failed, 0, "12:00:00.", (0, 1)),
        (TaskState::Lost, 0, "12:00:00.", (0, 1)),
    ] {
        let mut once = job("once", every("R1//P"));
        once.retries = retries;
        let mut cluster = TestCluster::with(&[once]);
        cluster.decide();
        cluster.terminate("once", end);
        assert_eq!(cluster.runs("once"), state, "{end:?}");
        let record = cluster.record("once");
        assert_eq!((record.success_count, record.error_count), counts, "{end:?}");
    }
}

#[test]
fn retries_wait_for_their_delay_and_are_limited() {
    let mut cluster = TestCluster::with(&[job("flaky", every("R/2024-05-01T12:00:00Z/P1D"))]);
    cluster.decide();
    for attempt in 1..=2 {
        cluster.terminate("flaky", TaskState::Failed);
        assert_eq!(cluster.runs("flaky"), "12:00:00q");
        let decision = decide(&cluster.state, cluster.now);
        let (run, job, until) = decision.delayed[0].clone();
        assert_eq!((run.as_str(), job.as_str()), ("flaky@1714564800000", "flaky"));
        assert_eq!((until, decision.wakes.last()), (cluster.now + Millis::from_secs(60), Some(&(until, job))));
        cluster.pass(59);
        assert!(cluster.tasks("flaky").is_empty());
        cluster.pass(1);
        assert_eq!(cluster.tasks("flaky")[0], TaskId::of_run(&name("flaky"), 1_714_564_800_000, attempt));
    }
    cluster.terminate("flaky", TaskState::Failed);
    let record = cluster.record("flaky");
    assert_eq!((record.error_count, record.errors_since_success, record.last_error), (1, 1, Some(cluster.now)));
    // The run of the next day has all its retries again.
    cluster.pass(86_400);
    cluster.terminate("flaky", TaskState::Failed);
    assert_eq!(cluster.runs("flaky"), "12:00:00. 12:00:00q");
    cluster.pass(60);
    cluster.terminate("flaky", TaskState::Finished);
    assert_eq!(cluster.record("flaky").errors_since_success, 0);
}

/// A lost start is repeated immediately, but not without end if a node never starts anything.
#[test]
fn the_first_attempts_that_were_never_executed_use_up_no_retry() {
    // The terminal state of each attempt, and the seconds until each next one.
    let (dropped, failed) = (TaskState::Dropped, TaskState::Failed);
    for (version, ends, waits) in [
        (6, vec![dropped, failed, dropped, failed, failed], vec![0, 60, 0, 60]),
        (6, vec![dropped; 6], vec![0, 0, 0, 60, 60]),
        (5, vec![dropped; 3], vec![60, 60]),
    ] {
        let mut cluster = TestCluster::with(&[job("once", every("R1//P"))]);
        cluster.state.version = ClusterVersion(version);
        cluster.decide();
        let mut waited = Vec::new();
        for end in &ends {
            cluster.terminate("once", *end);
            let terminated_at = cluster.now;
            while cluster.tasks("once").is_empty() && cluster.runs("once").ends_with('q') {
                cluster.pass(1);
            }
            if !cluster.tasks("once").is_empty() {
                waited.push(cluster.now.since(terminated_at).0 / 1000);
            }
        }
        assert_eq!(waited, waits, "version {version}, {ends:?}");
        assert_eq!((cluster.runs("once").as_str(), cluster.record("once").error_count), ("12:00:00.", 1));
    }
}

#[test]
fn a_run_on_request_waits_in_the_queue_and_uses_no_slot() {
    let mut cluster = TestCluster::with(&[job("daily", every("R3/2024-05-01T13:00:00Z/P1D"))]);
    cluster.run_now("daily");
    cluster.run_now("daily");
    assert_eq!(cluster.runs("daily"), "12:00:00r 12:00:00q");
    assert_eq!(decide(&cluster.state, cluster.now).blocked.len(), 1);
    cluster.terminate("daily", TaskState::Finished);
    assert_eq!(cluster.runs("daily"), "12:00:00. 12:00:00r");
    assert_eq!(cluster.record("daily").remaining, Some(3));
    assert_eq!(cluster.record("daily").next, Some(at("2024-05-01T13:00:00Z")));
}

#[test]
fn a_run_on_request_at_the_time_of_a_slot_is_a_separate_run() {
    let mut cluster = TestCluster::with(&[job("daily", every("R3/2024-05-01T12:00:10Z/P1D"))]);
    cluster.now = at("2024-05-01T12:00:10Z");
    cluster.run_now("daily");
    cluster.terminate("daily", TaskState::Finished);
    cluster.terminate("daily", TaskState::Finished);
    assert_eq!(cluster.runs("daily"), "12:00:10. 12:00:10.");
    assert_eq!(cluster.record("daily").remaining, Some(2));
}

#[test]
fn a_retry_comes_before_a_run_that_has_not_started() {
    let mut cluster = TestCluster::with(&[job("daily", every("R3/2024-05-01T12:00:00Z/P1D"))]);
    cluster.decide();
    cluster.run_now("daily");
    cluster.terminate("daily", TaskState::Failed);
    assert_eq!(cluster.runs("daily"), "12:00:00q 12:00:00q", "no run starts during the delay");
    cluster.pass(60);
    assert_eq!(cluster.tasks("daily")[0], TaskId::of_run(&name("daily"), at(START).0, 1));
}

#[test]
fn more_runs_on_request_than_the_limit_are_rejected() {
    let mut cluster = TestCluster::with(&[job("never", every("R0//PT1H"))]);
    for _ in 0..live_max() {
        cluster.run_now("never");
    }
    let more = manual_run(&cluster.state, &name("never"), vec![], cluster.now).unwrap();
    let error = cluster.state.apply(&more).result.unwrap_err();
    assert_eq!(error.to_string(), "job never has 100 queued or active runs, the maximum");
}

#[test]
fn disabling_a_job_skips_its_slots_and_clears_its_queue() {
    let mut cluster = TestCluster::with(&[job("tick", every("R/2024-05-01T12:00:10Z/PT10S"))]);
    cluster.pass(10);
    cluster.terminate("tick", TaskState::Failed);
    assert_eq!(cluster.runs("tick"), "12:00:10q");
    cluster.change("tick", |job| job.disabled = true);
    cluster.pass(300);
    assert_eq!(cluster.runs("tick"), "12:00:10.");
    assert_eq!(cluster.record("tick").error_count, 0, "a run that is removed from the queue has not failed");
    cluster.run_now("tick");
    assert_eq!(cluster.runs("tick"), "12:00:10. 12:05:10r", "a disabled job can run on request");
    cluster.terminate("tick", TaskState::Finished);
    cluster.now = cluster.now + Millis(1);
    cluster.change("tick", |job| job.disabled = false);
    cluster.pass(9);
    assert_eq!(cluster.runs("tick"), "12:00:10. 12:05:10.");
    cluster.pass(1);
    assert_eq!(cluster.runs("tick"), "12:00:10. 12:05:10. 12:05:20r");
}

#[test]
fn a_failure_does_not_enable_a_disabled_job() {
    let mut cluster = TestCluster::with(&[job("daily", every("R/2024-05-01T12:00:00Z/P1D"))]);
    cluster.decide();
    cluster.change("daily", |job| job.disabled = true);
    cluster.terminate("daily", TaskState::Failed);
    assert_eq!(cluster.runs("daily"), "12:00:00.");
    assert!(cluster.entry("daily").job.disabled);
    assert_eq!(cluster.record("daily").error_count, 1);
}

#[test]
fn an_update_does_not_run_slots_that_were_due_before() {
    let daily = job("daily", every("R/2024-04-01T11:30:00Z/P1D"));
    let fresh = |at_most_one: bool| {
        let mut cluster = TestCluster::with(std::slice::from_ref(&daily));
        cluster.decide();
        assert_eq!(cluster.runs("daily"), "11:30:00r");
        if at_most_one {
            cluster.terminate("daily", TaskState::Finished);
        }
        cluster.now = cluster.now + Millis::from_secs(30);
        cluster
    };
    let tomorrow = Some(at("2024-05-02T11:30:00Z"));
    // The same definition again.
    let mut cluster = fresh(true);
    cluster.put(daily.clone());
    cluster.decide();
    assert_eq!((cluster.runs("daily").as_str(), cluster.record("daily").next), ("11:30:00.", tomorrow));
    assert_eq!(cluster.record("daily").success_count, 1, "an update does not change the counters");
    // The definition that the API returned.
    let shown = rewritten_schedule(cluster.entry("daily")).unwrap();
    assert_eq!(shown, "R/2024-05-02T11:30:00.000Z/P1D");
    cluster.change("daily", |job| {
        job.description = "edited".into();
        job.trigger = every(&shown);
    });
    assert_eq!(cluster.record("daily").next, tomorrow);
    assert!(matches!(&cluster.entry("daily").job.trigger, Trigger::Schedule(s) if s.text == "R/2024-04-01T11:30:00Z/P1D"));
    // A different time, which has already passed today.
    let mut cluster = fresh(true);
    cluster.change("daily", |job| job.trigger = every("R/2024-04-01T10:00:00Z/P1D"));
    cluster.decide();
    assert_eq!(cluster.runs("daily"), "11:30:00.");
    assert_eq!(cluster.record("daily").next, Some(at("2024-05-02T10:00:00Z")));
    // A different schedule whose first slot was within epsilon.
    let mut cluster = fresh(true);
    cluster.change("daily", |job| job.trigger = every("R1/2024-05-01T12:00:20Z/P1D"));
    cluster.decide();
    assert_eq!(cluster.runs("daily"), "11:30:00. 12:00:20r");
    // A different schedule with the same first slot, which has already run.
    let mut cluster = TestCluster::with(&[job("now", every("R/2024-05-01T12:00:00Z/P1D"))]);
    cluster.decide();
    cluster.terminate("now", TaskState::Finished);
    cluster.now = cluster.now + Millis::from_secs(30);
    cluster.change("now", |job| job.trigger = every("R/2024-05-01T12:00:00Z/P2D"));
    cluster.decide();
    assert_eq!(cluster.runs("now"), "12:00:00.");
    assert_eq!(cluster.record("now").next, Some(at("2024-05-03T12:00:00Z")));
    // An exhausted schedule without a start begins again.
    let mut cluster = TestCluster::with(&[job("once", every("R1//PT1H"))]);
    cluster.decide();
    cluster.terminate("once", TaskState::Finished);
    assert!(cluster.entry("once").job.disabled);
    cluster.now = cluster.now + Millis::from_secs(30);
    let again = schedule::parse("R1//PT1H", "", cluster.now).unwrap();
    cluster.change("once", |job| {
        job.disabled = false;
        job.trigger = Trigger::Schedule(again);
    });
    cluster.decide();
    assert_eq!(cluster.runs("once"), "12:00:00. 12:00:30r");
}

#[test]
fn a_dependent_job_runs_when_every_parent_has_succeeded_since_its_last_start() {
    let never = |text: &str| job(text, every("R0//PT1H"));
    let mut cluster = TestCluster::with(&[never("a"), never("b"), job("join", after(&["a", "b"]))]);
    let succeed = |cluster: &mut TestCluster, text: &str| {
        cluster.now = cluster.now + Millis::from_secs(1);
        cluster.run_now(text);
        cluster.terminate(text, TaskState::Finished);
    };
    succeed(&mut cluster, "a");
    succeed(&mut cluster, "a");
    assert_eq!(cluster.runs("join"), "");
    succeed(&mut cluster, "b");
    assert_eq!(cluster.runs("join"), "12:00:03r");
    // Successes during a run count for the next one, which waits until the current one has finished.
    succeed(&mut cluster, "a");
    succeed(&mut cluster, "b");
    assert_eq!(cluster.runs("join"), "12:00:03r");
    cluster.terminate("join", TaskState::Finished);
    assert_eq!(cluster.runs("join"), "12:00:03. 12:00:05r");
    cluster.terminate("join", TaskState::Finished);
    assert_eq!(cluster.runs("join"), "12:00:03. 12:00:05.", "two successes of one parent count as one");
}

#[test]
fn which_results_start_a_dependent_job() {
    for (soft_error, end, expect) in [
        (false, TaskState::Finished, "12:00:00r"),
        (false, TaskState::Failed, ""),
        (true, TaskState::Failed, "12:00:00r"),
        (true, TaskState::Killed, ""),
        (false, TaskState::Killed, ""),
    ] {
        let mut parent = job("parent", every("R1//P"));
        (parent.soft_error, parent.retries) = (soft_error, 0);
        let mut cluster = TestCluster::with(&[parent, job("child", after(&["parent"]))]);
        cluster.decide();
        cluster.terminate("parent", end);
        assert_eq!(cluster.runs("child"), expect, "{end:?}, soft {soft_error}");
    }
    // The parent is marked as successful.
    let mut cluster = TestCluster::with(&[job("parent", every("R0//PT1H")), job("child", after(&["parent"]))]);
    cluster.apply(Command::MarkJobSuccess { job: name("parent"), at: cluster.now });
    cluster.decide();
    assert_eq!(cluster.runs("child"), "12:00:00r");
    assert_eq!(cluster.record("parent").success_count, 1);
}

#[test]
fn removing_a_job_kills_its_tasks_and_removes_its_runs() {
    let once = |text: &str| job(text, every("R1//PT1H"));
    let mut cluster = TestCluster::with(&[once("a"), once("a-b")]);
    cluster.decide();
    let (task, other) = (cluster.tasks("a").remove(0), cluster.tasks("a-b").remove(0));
    cluster.apply(Command::RemoveJob { name: name("a"), children: vec![], owner: None, at: cluster.now });
    let is_killed = |task: &TaskId| cluster.state.tasks[task].kill.is_some();
    assert_eq!((is_killed(&task), is_killed(&other)), (true, false));
    assert_eq!((cluster.tasks("a"), cluster.tasks("a-b")), (vec![], vec![other]));
}

#[test]
fn a_disabled_job_misses_the_successes_of_its_parents() {
    let mut cluster = TestCluster::with(&[job("parent", every("R0//PT1H")), job("child", after(&["parent"]))]);
    let succeed = |cluster: &mut TestCluster| cluster.apply(Command::MarkJobSuccess { job: name("parent"), at: cluster.now });
    cluster.change("child", |job| job.disabled = true);
    succeed(&mut cluster);
    cluster.change("child", |job| job.disabled = false);
    cluster.decide();
    assert_eq!(cluster.runs("child"), "");
    succeed(&mut cluster);
    cluster.decide();
    assert_eq!(cluster.runs("child"), "12:00:00r");
}

#[test]
fn runs_with_high_priority_come_first() {
    let once = |text: &str, high_priority| Job { high_priority, ..job(text, every("R1//P")) };
    let mut cluster = TestCluster::with(&[once("a", false), once("b", true), once("c", false)]);
    let decision = decide(&cluster.state, cluster.now);
    assert_eq!(decision.requests, [], "a run is only launched after it has been started");
    let starts = decision.commands;
    starts.into_iter().for_each(|command| cluster.apply(command));
    let order: Vec<_> = decide(&cluster.state, cluster.now).requests.iter().map(|r| r.job.name.to_string()).collect();
    assert_eq!(order, ["b", "a", "c"]);
}

#[test]
fn a_task_gets_the_environment_and_arguments_of_its_run() {
    let mut etl = job("etl", every("R1/2024-05-01T12:00:00Z/P1D"));
    etl.contact = "me@example.org".into();
    etl.env = [("HOST", "mine"), ("COLOUR", "red"), ("CHRONOS_JOB_NAME", "other")].map(|(k, v)| (k.into(), v.into())).into();
    let mut cluster = TestCluster::with(&[etl]);
    let command = manual_run(&cluster.state, &name("etl"), vec!["--day".into(), "21; rm".into()], cluster.now).unwrap();
    cluster.state.jobs.get_mut(&name("etl")).unwrap().record.next = None;
    cluster.apply(command);
    let decision = decide(&cluster.state, cluster.now);
    let request = decision.requests[0];
    let spec = task_spec(request.job, request.run, request.lease, "n7");
    let words = ["/bin/sh", "-c", r#"true ${1+"$@"}"#, "/bin/sh", "--day", "21; rm"];
    assert_eq!(spec.program, Program::Argv(words.map(str::to_owned).into()));
    assert_eq!(spec.workload, Workload::Run { job: name("etl"), run: request.run.id.clone(), attempt: 0 });
    let expect = [
        ("CHRONOS_JOB_NAME", "etl"),
        ("CHRONOS_JOB_OWNER", "me@example.org"),
        ("CHRONOS_JOB_RUN_ATTEMPT", "0"),
        ("CHRONOS_JOB_RUN_TIME", "1714564800000"),
        ("CHRONOS_RESOURCE_CPU", "0.1"),
        ("CHRONOS_RESOURCE_DISK", "256.0"),
        ("CHRONOS_RESOURCE_MEM", "128.0"),
        ("COLOUR", "red"),
        ("DROVER_JOB_SLOT", "2024-05-01T12:00:00.000Z"),
        ("DROVER_RUN", "etl@1714564800000"),
        ("HOST", "n7"),
        ("MESOS_TASK_ID", "ct:1714564800000:0:etl:"),
        ("mesos_task_id", "ct:1714564800000:0:etl:"),
    ];
    assert_eq!(spec.env, expect.map(|(k, v)| (k.to_owned(), v.to_owned())).into());
}

/// An event in a random history of a cluster.
#[derive(Debug, Clone)]
enum Incident {
    /// Time passes with a leader.
    Pass(u64),
    /// Number of seconds without a leader. If negative, the clock of the next leader is behind.
    Outage(i64),
    /// The nth task terminates, successfully or not.
    Terminate(usize, bool),
    /// A client requests a run.
    Manual,
    /// A leader with a wrong clock decides, but its commands are delayed.
    DelayCommands(i64),
    /// The delayed commands are committed.
    CommitDelayed,
}

fn any_incident() -> impl Strategy<Value = Incident> {
    prop_oneof![
        4 => (0u64..90).prop_map(Incident::Pass),
        2 => (-120i64..600).prop_map(Incident::Outage),
        4 => (0usize..5, any::<bool>()).prop_map(|(n, succeeds)| Incident::Terminate(n, succeeds)),
        1 => Just(Incident::Manual),
        2 => (-30i64..30).prop_map(Incident::DelayCommands),
        2 => Just(Incident::CommitDelayed),
    ]
}

/// Applies a history and checks the invariants at the start of every run.
struct Trial {
    cluster: TestCluster,
    delayed: Vec<Command>,
    started: Vec<Timestamp>,
}

impl Trial {
    fn job(&self) -> &JobEntry {
        self.cluster.entry("job")
    }

    /// Applies a command that may be stale. If it starts a run, checks the invariants.
    fn submit(&mut self, command: &Command) {
        let (first, live) = (self.job().record.next, self.cluster.state.runs_of_job(&name("job")).count());
        let applied = self.cluster.state.apply(command);
        let is_applied = applied.result.is_ok();
        self.cluster.events.extend(applied.events.into_iter().map(|event| event.kind));
        if let Command::SkipSlots { skipped, at, .. } = command
            && skipped.reason == crate::model::jobs::job::SkipReason::Missed
        {
            assert!(self.job().job.due_at(skipped.last) < *at - self.job().job.epsilon, "{skipped:?} at {at}");
        }
        let Command::StartRun { run, at, .. } = command else { return };
        if !is_applied || run.cause != Cause::Slot {
            return;
        }
        let JobEntry { job, .. } = self.job();
        assert_eq!(job.slot_at_or_after(run.slot), Some(run.slot), "the time is not a slot");
        assert!(job.due_at(run.slot) <= *at, "the slot ran too early");
        assert!(self.started.last().is_none_or(|last| *last < run.slot), "the slot ran twice");
        assert!(job.concurrent || live == 0, "two runs overlap");
        assert_eq!(first, Some(run.slot), "slots were passed without a record");
        self.started.push(run.slot);
    }

    fn decide(&mut self) -> Option<Timestamp> {
        for _ in 0..10_000 {
            let decision = decide(&self.cluster.state, self.cluster.now);
            let commands = commands_of(&decision, self.cluster.now);
            if commands.is_empty() {
                return decision.wakes.into_iter().map(|(at, _)| at).min();
            }
            commands.iter().for_each(|command| self.submit(command));
        }
        panic!("the decisions do not end");
    }

    fn pass(&mut self, seconds: u64) {
        let until = self.cluster.now + Millis::from_secs(seconds);
        while let Some(wake) = self.decide().filter(|wake| *wake <= until) {
            self.cluster.now = wake;
        }
        self.cluster.now = until;
        self.decide();
    }

    fn apply(&mut self, incident: &Incident) {
        match incident {
            Incident::Pass(seconds) => self.pass(*seconds),
            Incident::Outage(seconds) => {
                self.cluster.now = Timestamp(self.cluster.now.0 + seconds * 1000);
                self.decide();
            }
            Incident::Terminate(n, succeeds) => {
                let tasks = self.cluster.tasks("job");
                if let Some(task) = tasks.get(n % tasks.len().max(1)) {
                    self.cluster.terminate_task(task, if *succeeds { TaskState::Finished } else { TaskState::Lost });
                    self.decide();
                }
            }
            Incident::Manual => {
                if let Some(command) = manual_run(&self.cluster.state, &name("job"), vec![], self.cluster.now) {
                    self.submit(&command);
                }
                self.decide();
            }
            Incident::DelayCommands(skew) => {
                let now = Timestamp(self.cluster.now.0 + skew * 1000);
                self.delayed.extend(decide(&self.cluster.state, now).commands);
            }
            Incident::CommitDelayed => {
                for command in std::mem::take(&mut self.delayed) {
                    self.submit(&command);
                }
                self.decide();
            }
        }
    }

    /// Ends the disturbance: all runs that are due finish, and then the job waits for its next slot.
    fn heal(&mut self) {
        self.delayed.clear();
        for _ in 0..1000 {
            let wake_at = self.decide();
            let tasks = self.cluster.tasks("job");
            for task in &tasks {
                self.cluster.terminate_task(task, TaskState::Finished);
            }
            if tasks.is_empty() && self.cluster.state.runs.is_empty() {
                return;
            }
            if tasks.is_empty() {
                self.cluster.now = wake_at.expect("a run that is not launched waits for its delay");
            }
        }
        panic!("a run does not finish: {:?}", self.cluster.state.runs);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    /// After any incidents, no slot has run twice, and only slots that were too late have been skipped.
    #[test]
    fn incidents_neither_repeat_nor_lose_slots(
        incidents in prop::collection::vec(any_incident(), 1..60),
        period in prop::sample::select(vec!["PT7S", "PT1M", "PT5M"]),
        epsilon in prop::sample::select(vec![0u64, 20, 60, 300]),
        concurrent in any::<bool>(),
        times in prop::option::of(1u32..6),
    ) {
        let count = times.map(|n| n.to_string()).unwrap_or_default();
        let mut tested = job("job", every(&format!("R{count}/2024-05-01T12:00:30Z/{period}")));
        tested.epsilon = Millis::from_secs(epsilon);
        tested.concurrent = concurrent;
        tested.retries = 1;
        tested.retry_delay = Millis::from_secs(10);
        let mut trial = Trial { cluster: TestCluster::with(&[tested]), delayed: Vec::new(), started: Vec::new() };
        for incident in &incidents {
            trial.apply(incident);
        }
        trial.cluster.now = trial.cluster.now.max(at(START));
        if times.is_some() {
            for _ in 0..10 {
                trial.pass(300);
                trial.heal();
            }
        } else {
            trial.heal();
        }
        let record = &trial.job().record;
        match times {
            Some(times) => prop_assert_eq!(trial.started.len(), times as usize, "wrong number of runs"),
            None => prop_assert!(record.next > Some(trial.cluster.now), "a slot that was due did not run"),
        }
    }
}

/// The leader searches the job before the task is described; the node searches the description.
#[test]
fn masters_and_nodes_find_the_same_store_paths_in_a_run() {
    let path = |hash: &str, name: &str| format!("/nix/store/{}-{name}", hash.repeat(32));
    let mut job = job("etl", every("R/2024-01-01T00:00:00Z/PT1H"));
    job.program = Program::Argv(vec!["env".into(), path("a", "argument")]);
    job.env.insert("A".into(), path("b", "variable"));
    let mut run = Run::new(&job.name, RunId::of(&job.name, 1), Timestamp(1), Cause::Manual, Timestamp(1));
    run.arguments = vec![path("c", "of-this-run")];
    let found = store_paths::of_run(&job, &run.arguments);
    assert_eq!(found.len(), 3);
    assert_eq!(store_paths::of_task(&task_spec(&job, &run, None, "n1")), found);
}
