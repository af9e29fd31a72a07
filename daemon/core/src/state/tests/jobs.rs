//! Tests for commands about jobs.

use crate::decide::runs;
use crate::model::ids::{JobName, RunId};
use crate::model::jobs::job::{Cause, EPSILON_DEFAULT, JOB_RESOURCES_DEFAULT, Job, Run, RunState, Trigger};
use crate::model::jobs::schedule;
use crate::model::tasks::task::{Program, TaskState};
use crate::model::time::{Millis, Timestamp};
use crate::requests::job_change::{Children, DefinitionRules, JobChangeError, plan_put, plan_removals, plan_remove, plan_set};
use crate::state::{Bounds, ClusterState, ClusterVersion, Command, JobChange, Rejection, RunOutcome};
use std::collections::BTreeSet;

const NOW: Timestamp = Timestamp(1_714_564_800_000);

fn name(text: &str) -> JobName {
    JobName::parse(text).unwrap()
}

/// `a=R/…` is a job with a schedule, `c=a+b` one with parents.
pub(crate) fn job(text: &str) -> Job {
    let (job, trigger) = text.split_once('=').expect("name=trigger");
    let trigger = match trigger.starts_with("R") && trigger.contains('/') {
        true => Trigger::Schedule(schedule::parse(trigger, "", NOW).unwrap()),
        false => Trigger::Parents(trigger.split('+').map(name).collect()),
    };
    Job {
        retries: 2,
        retry_delay: Millis::from_secs(60),
        epsilon: EPSILON_DEFAULT,
        resources: JOB_RESOURCES_DEFAULT,
        ..Job::new(name(job), trigger, Program::Shell("true".into()))
    }
}

fn put(state: &mut ClusterState, text: &str) -> Result<(), JobChangeError> {
    let command = plan_put(state, job(text), DefinitionRules::chronos(100), NOW)?;
    apply(state, &command);
    Ok(())
}

fn apply(state: &mut ClusterState, command: &Command) {
    assert_eq!(state.apply(command).result, Ok(()));
    let mut rebuilt = state.clone();
    rebuilt.rebuild_indexes();
    assert!(rebuilt == *state, "the indexes are wrong after {command:?}");
}

fn state(jobs: &[&str]) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    jobs.iter().for_each(|job| put(&mut state, job).unwrap());
    state
}

fn slot_run(job: &str, slot: Timestamp) -> Run {
    let name = name(job);
    Run::new(&name, RunId::of(&name, slot.0), slot, Cause::Slot, slot)
}

fn start(run: Run, expected_next: Option<Timestamp>) -> Command {
    let next = Some(run.slot + Millis(1000));
    Command::StartRun { at: run.slot, run: Box::new(run), expected_next, next, remaining: None }
}

/// Applies a command that must be rejected and change nothing. Returns the error.
fn rejected(state: &ClusterState, command: &Command) -> String {
    let mut after = state.clone();
    let applied = after.apply(command);
    assert_eq!(after, *state, "a rejected command changed something");
    assert_eq!(applied.events, []);
    applied.result.expect_err("the command must be rejected").to_string()
}

#[test]
fn one_slot_starts_one_run() {
    let mut state = state(&["a=R//PT1S"]);
    let first = state.jobs[&name("a")].record.next;
    assert_eq!(first, Some(NOW));
    let start_first = start(slot_run("a", NOW), first);
    assert_eq!(rejected(&state, &start(slot_run("b", NOW), first)), "job b does not exist");
    assert_eq!(rejected(&state, &start(slot_run("a", NOW), Some(NOW + Millis(1)))), "job a has changed meanwhile");
    assert_eq!(state.apply(&start_first).result, Ok(()));
    assert_eq!(rejected(&state, &start_first), format!("run a@{NOW_MS} exists already", NOW_MS = NOW.0));
    let later = NOW + Millis(1000);
    assert_eq!(rejected(&state, &start(slot_run("a", later), Some(later))), "job a has changed meanwhile", "it would overlap");
    // The id of a finished run is not reused either.
    let cancel =
        |outcome| Command::FinishRun { run: RunId::of(&name("a"), NOW.0), outcome, release: false, disable: false, at: later };
    assert_eq!(rejected(&state, &cancel(RunOutcome::Succeeded)), format!("run a@{} has changed meanwhile", NOW.0));
    assert_eq!(state.apply(&cancel(RunOutcome::Cancelled)).result, Ok(()));
    assert_eq!(rejected(&state, &cancel(RunOutcome::Cancelled)), format!("run a@{} does not exist", NOW.0));
    assert_eq!(rejected(&state, &start_first), format!("run a@{} exists already", NOW.0));
    let record = &state.jobs[&name("a")].record;
    assert_eq!((record.last_slot, record.next), (Some(NOW), Some(later)));
    assert_eq!(record.history[0].state, RunState::Done { state: TaskState::Dropped, at: later });
}

#[test]
fn from_version_12_a_start_must_take_one_from_the_count() {
    // The cluster version, what the start leaves of three runs, and the count after it.
    for (version, left, count) in [(12, 2, 2), (12, 1, 3), (12, 4, 3), (11, 1, 1)] {
        let mut state = state(&["a=R3//PT1S"]);
        state.version = ClusterVersion(version);
        let (run, next) = (Box::new(slot_run("a", NOW)), Some(NOW + Millis(1000)));
        let applied = state.apply(&Command::StartRun { run, expected_next: Some(NOW), next, remaining: Some(left), at: NOW });
        assert_eq!((applied.result.is_ok(), state.jobs[&name("a")].record.remaining), (left == count, Some(count)));
    }
}

#[test]
fn a_stale_definition_is_rejected() {
    let mut state = state(&["a=R//PT1S"]);
    let edit = plan_put(&state, job("a=R//PT2S"), DefinitionRules::chronos(100), NOW).unwrap();
    let other = plan_put(&state, job("a=R//PT3S"), DefinitionRules::chronos(100), NOW).unwrap();
    let again = plan_put(&ClusterState::at_newest_version(), job("a=R//PT3S"), DefinitionRules::chronos(100), NOW).unwrap();
    assert_eq!(state.apply(&edit).result, Ok(()));
    assert_eq!(rejected(&state, &other), "job a has changed meanwhile");
    assert_eq!(rejected(&state, &again), "job a has changed meanwhile");
}

#[test]
fn cycles_and_unknown_parents() {
    // The existing jobs, the new one, the error.
    for (existing, new, expected) in [
        (&["a=R//PT1H"][..], "b=a", None),
        (&["a=R//PT1H"], "b=b", Some("the job would wait for itself: b after b")),
        (&["a=R//PT1H", "b=a", "c=b"], "b=c", Some("the job would wait for itself: b after c after b")),
        // A new job may be created before its parents; the one that closes the cycle is still rejected.
        (&[], "b=a", None),
        (&["b=a"], "a=b", Some("the job would wait for itself: a after b after a")),
        (&["b=a"], "b=a", None),
        (&["a=R//PT1H", "b=a"], "b=a+c+d", Some("unknown parents: c, d")),
    ] {
        let mut state = state(existing);
        assert_eq!(put(&mut state, new).err().map(|error| error.to_string()).as_deref(), expected, "{existing:?} and {new}");
    }
    let full = state(&["a=R//PT1H"]);
    assert_eq!(plan_put(&full, job("b=a"), DefinitionRules::chronos(1), NOW), Err(JobChangeError::TooMany(1)));
    assert!(plan_put(&full, job("a=R//PT2H"), DefinitionRules::chronos(1), NOW).is_ok(), "existing jobs can be changed");
}

#[test]
fn jobs_that_are_defined_together_are_checked_together() {
    // The existing jobs, the new ones, the errors with the index of their job.
    for (existing, new, expected) in [
        (&[][..], &["b=a", "a=R//PT1H"][..], &[][..]),
        (&["a=R//PT1H", "x=b", "b=a"], &["a=x", "b=R//PT1H"], &[]),
        (&["a=R//PT1H", "x=b", "b=a"], &["a=x"], &["0: the job would wait for itself: a after x after b after a"]),
        (
            &["x=d", "d=R//PT1H"],
            &["e=a", "d=x", "a=b+x", "b=c+a", "c=a"],
            &["1: the job would wait for itself: d after x after d", "2: the job would wait for itself: a after b after a"],
        ),
        (&["a=R//PT1H"], &["a=x", "b=a+x+y"], &["0: unknown parents: x", "1: unknown parents: x, y"]),
    ] {
        let state = state(existing);
        let jobs = new.iter().copied().map(job).collect();
        let errors = plan_set(&state, jobs, &BTreeSet::new(), 100, NOW).err().unwrap_or_default();
        let errors: Vec<String> = errors.iter().map(|(index, error)| format!("{index}: {error}")).collect();
        assert_eq!(errors, expected, "{existing:?} and {new:?}");
    }
}

#[test]
fn jobs_are_removed_together_with_those_that_depend_on_them_and_no_others() {
    const EXISTING: [&str; 5] = ["a=R//PT1H", "b=a", "c=b", "d=c+a", "e=R//PT1H"];
    // The new definitions, the removed jobs, the remaining jobs or the errors.
    for (new, removed, expected) in [
        (&[][..], &["a", "b", "c", "d"][..], "e"),
        (&["d=e"], &["c", "b", "a"], "d e"),
        (&["f=e"], &["d"], "a b c e f"),
        (&["d=c+e"], &["a", "b", "c"], "0: unknown parents: c"),
        (&[], &["a", "c"], "jobs depend on 'a': b, d; jobs depend on 'c': d"),
        (&["d=e"], &["a"], "jobs depend on 'a': b"),
    ] {
        let mut state = state(&EXISTING);
        let removed: Vec<JobName> = removed.iter().copied().map(name).collect();
        let removed: BTreeSet<&JobName> = removed.iter().collect();
        let jobs: Vec<Job> = new.iter().copied().map(job).collect();
        let defined: Vec<JobName> = jobs.iter().map(|job| job.name.clone()).collect();
        let actual =
            match (plan_set(&state, jobs, &removed, 5, NOW), plan_removals(&state, &removed, &defined.iter().collect(), NOW)) {
                (Err(errors), _) => {
                    errors.iter().map(|(index, error)| format!("{index}: {error}")).collect::<Vec<_>>().join("; ")
                }
                (_, Err(errors)) => errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "),
                (Ok(puts), Ok(removals)) => {
                    for command in puts.iter().flatten().chain(&removals) {
                        assert_eq!(state.apply(command).result, Ok(()), "{command:?}");
                    }
                    state.jobs.keys().map(JobName::as_str).collect::<Vec<_>>().join(" ")
                }
            };
        assert_eq!(actual, expected, "{new:?} without {removed:?}");
    }
}

/// All jobs are planned on one copy of the state. This took minutes when each job followed its whole chain.
#[test]
#[allow(clippy::disallowed_methods, reason = "the test measures the time")]
fn a_long_chain_of_jobs_is_planned_in_a_moment() {
    const JOBS: usize = 5000;
    let first = job("j0=R//PT1H");
    let after = |n: usize| Job {
        name: name(&format!("j{n}")),
        trigger: Trigger::Parents([name(&format!("j{}", n - 1))].into()),
        ..first.clone()
    };
    let chain: Vec<Job> = std::iter::once(first.clone()).chain((1..JOBS).map(after)).rev().collect();
    let started = std::time::Instant::now();
    let commands = plan_set(&ClusterState::at_newest_version(), chain, &BTreeSet::new(), JOBS, NOW).unwrap();
    assert!(started.elapsed() < std::time::Duration::from_secs(5), "{:?}", started.elapsed());
    let mut state = ClusterState::at_newest_version();
    commands.iter().flatten().for_each(|command| assert_eq!(state.apply(command).result, Ok(())));
    assert_eq!(state.jobs.len(), JOBS);
}

#[test]
fn what_becomes_of_the_children() {
    use Children::{Detach, Inherit, Refuse};
    for (existing, removed, rule, expect) in [
        (&["a=R//PT1H"][..], "a", Refuse, Ok("")),
        (&["a=R//PT1H"], "x", Refuse, Err("job 'x' does not exist")),
        (&["a=R//PT1H", "b=a", "c=a"], "a", Refuse, Err("jobs depend on 'a': b, c")),
        (&["a=R//PT1H", "b=a", "c=a"], "a", Inherit, Ok("b=R//PT1H c=R//PT1H")),
        (&["a=R//PT1H", "b=R//PT1H", "c=a+b"], "a", Detach, Ok("b=R//PT1H c=b")),
        (&["a=R//PT1H", "b=R//PT1H", "c=a+b"], "a", Inherit, Ok("b=R//PT1H c=R//PT1H")),
        (&["a=R//PT1H", "b=R//PT1H", "c=a+b", "d=a"], "a", Detach, Err("jobs depend on 'a' alone: d")),
        // The parents of a removed job take its place.
        (&["a=R//PT1H", "b=a", "c=b", "d=a+b"], "b", Refuse, Ok("a=R//PT1H c=a d=a")),
    ] {
        let mut state = state(existing);
        let planned = plan_remove(&state, &name(removed), rule, NOW);
        let actual = planned.map_err(|error| error.to_string()).map(|command| {
            apply(&mut state, &command);
            let trigger = |trigger: &Trigger| match trigger {
                Trigger::Schedule(schedule) => schedule.text.clone(),
                Trigger::Parents(parents) => parents.iter().map(JobName::as_str).collect::<Vec<_>>().join("+"),
            };
            let jobs = state.jobs.values().map(|entry| format!("{}={}", entry.job.name, trigger(&entry.job.trigger)));
            jobs.collect::<Vec<_>>().join(" ")
        });
        assert_eq!(actual.as_deref().map_err(String::as_str), expect, "{existing:?} without {removed}, {rule:?}");
    }
}

#[test]
fn a_new_or_changed_dependent_job_prevents_the_removal() {
    let mut state = state(&["a=R//PT1H", "b=a", "c=b"]);
    let remove = plan_remove(&state, &name("b"), Children::Refuse, NOW).unwrap();
    put(&mut state, "d=b").unwrap();
    assert_eq!(rejected(&state, &remove), "job d has changed meanwhile");
    let remove = plan_remove(&state, &name("b"), Children::Refuse, NOW).unwrap();
    put(&mut state, "d=b+c").unwrap();
    assert_eq!(rejected(&state, &remove), "job d has changed meanwhile");
}

#[test]
fn parents_that_remain_keep_their_successes() {
    let mut state = state(&["a=R0//PT1H", "b=R0//PT1H", "c=R0//PT1H", "join=a+b"]);
    let succeed = |state: &mut ClusterState, job: &str| {
        assert_eq!(state.apply(&Command::MarkJobSuccess { job: name(job), at: NOW }).result, Ok(()));
    };
    succeed(&mut state, "a");
    put(&mut state, "join=a+b+c").unwrap();
    let successes =
        |state: &ClusterState| state.jobs[&name("join")].record.parent_successes.values().copied().collect::<Vec<_>>();
    assert_eq!(successes(&state), [1, 0, 0]);
    let awaited = state.jobs[&name("join")].record.parents_awaited();
    assert_eq!(awaited.map(JobName::as_str).collect::<Vec<_>>(), ["b", "c"]);
    let run = Run { cause: Cause::Parents, ..slot_run("join", NOW) };
    assert_eq!(rejected(&state, &start(run.clone(), None)), "job join has changed meanwhile", "b and c are missing");
    succeed(&mut state, "b");
    succeed(&mut state, "c");
    succeed(&mut state, "c");
    assert_eq!(successes(&state), [1, 1, 2]);
    assert_eq!(state.apply(&start(run, None)).result, Ok(()));
    assert_eq!(successes(&state), [0, 0, 0]);
    succeed(&mut state, "a");
    succeed(&mut state, "join");
    assert_eq!(successes(&state), [0, 0, 0], "a job that was marked as successful waits for all its parents again");
}

#[test]
fn the_history_is_limited() {
    let mut state = state(&["a=R0//PT1H"]);
    for n in 0..30 {
        let at = NOW + Millis(n);
        let command = runs::manual_run(&state, &name("a"), vec![], at).unwrap();
        assert_eq!(state.apply(&command).result, Ok(()));
        let run = RunId::of(&name("a"), at.0);
        let finish = Command::FinishRun { run, outcome: RunOutcome::Cancelled, release: false, disable: false, at };
        assert_eq!(state.apply(&finish).result, Ok(()));
    }
    let history = &state.jobs[&name("a")].record.history;
    assert_eq!(history.len(), 20);
    assert_eq!(history.last().unwrap().slot, NOW + Millis(29));
    let bounds = Bounds { run_history: 2, runs_live: 1, ..Bounds::default() };
    assert_eq!(state.apply(&Command::SetBounds { bounds, at: NOW }).result, Ok(()));
    let history: Vec<Timestamp> = state.jobs[&name("a")].record.history.iter().map(|run| run.slot).collect();
    assert_eq!(history, [NOW + Millis(28), NOW + Millis(29)], "the newest stay");
    let run = |state: &ClusterState, n| runs::manual_run(state, &name("a"), vec![], NOW + Millis(n)).unwrap();
    let first = run(&state, 40);
    assert_eq!(state.apply(&first).result, Ok(()));
    let second = run(&state, 41);
    assert_eq!(rejected(&state, &second), "job a has 1 queued or active runs, the maximum");
    assert_eq!(
        rejected(&state, &Command::MarkJobSuccess { job: name("b"), at: NOW }),
        Rejection::NotFound("job b".into()).to_string()
    );
}

#[test]
fn a_jobs_runs_do_not_include_those_of_similar_names() {
    let mut state = state(&["a=R0//PT1H", "a-b=R0//PT1H", "aa=R0//PT1H"]);
    for job in ["a", "a-b", "aa", "a"] {
        let command = runs::manual_run(&state, &name(job), vec![], NOW).unwrap();
        assert_eq!(state.apply(&command).result, Ok(()));
    }
    let found: Vec<_> = state.runs_of_job(&name("a")).map(|run| run.id.to_string()).collect();
    assert_eq!(found, [format!("a@{}", NOW.0), format!("a@{}", NOW.0 + 1)]);
}

/// A command in the format of version 1. If this fails, existing logs could no longer be read: add a version and a migration.
#[test]
fn commands_of_the_first_version_can_be_read() {
    let stored = r#"{"RemoveJob":{"name":"a","children":[{"job":{"name":"b","trigger":{"schedule":{"text":"R5//PT1H","zone":{"offset":0},"rule":{"repeat":{"times":5,"start":1714564800000,"local":"2024-05-01T12:00:00","period":{"years":0,"months":0,"weeks":0,"days":0,"hours":1,"minutes":0,"seconds":0}}}}},"program":{"shell":"true"},"arguments":[],"retries":2,"retry_delay":60000,"epsilon":60000,"resources":{"cpus_milli":100,"mem_bytes":134217728,"disk_bytes":268435456,"gpus":0},"disabled":false,"concurrent":false,"soft_error":false,"high_priority":false,"user":null,"env":{},"constraints":[],"run_time_max":null,"properties":{},"owner":"","owner_name":"","description":"","changed_at":0},"next":1714564800000,"remaining":5,"based_on":7}],"at":8}}"#;
    let command: Command = serde_json::from_str(stored).unwrap();
    assert_eq!(serde_json::to_string(&command).unwrap(), stored);
    let change = JobChange { job: job("b=R5//PT1H"), next: Some(NOW), remaining: Some(5), based_on: Timestamp(7) };
    assert_eq!(command, Command::RemoveJob { name: name("a"), children: vec![change], owner: None, at: Timestamp(8) });
}

#[test]
fn an_update_that_was_planned_before_a_slot_fired_does_not_run_it_again() {
    let stale = Err(Rejection::Stale("job a".into()));
    for (version, period, expect) in [(11, "PT1M", stale.clone()), (12, "PT1M", Ok(())), (12, "PT2M", stale)] {
        let mut state = state(&["a=R5/2024-05-01T12:00:00Z/PT1M"]);
        state.version = crate::state::ClusterVersion(version);
        let update = Job { retries: 7, ..job(&format!("a=R5/2024-05-01T12:00:00Z/{period}")) };
        let planned = plan_put(&state, update, DefinitionRules::chronos(100), NOW).unwrap();
        let start = runs::decide(&state, state.jobs.keys(), NOW.into()).commands.remove(0);
        assert!(matches!(&start, Command::StartRun { .. }), "{start:?}");
        assert_eq!(state.apply(&start).result, Ok(()));
        assert_eq!(state.apply(&planned).result, expect, "{period} at version {version}");
        let entry = &state.jobs["a"];
        assert_eq!(entry.job.retries == 7, expect.is_ok());
        assert_eq!((entry.record.next, entry.record.remaining), (Some(NOW + Millis::from_secs(60)), Some(4)));
    }
}
