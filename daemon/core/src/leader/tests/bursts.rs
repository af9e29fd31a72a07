//! Slots of many jobs that are due together.

use super::*;
use crate::feature::Feature;
use crate::ids::JobName;
use crate::job_change::{DefinitionRules, plan_put};
use crate::leader::burst::BURST_MIN;

const DUE: Timestamp = Timestamp(1_003_000);

/// When the runs of the smallest burst are recorded.
const EARLY: Timestamp = Timestamp(1_002_925);

/// Defines a job that is due at [`DUE`], without the slow checks of `Sim::apply`.
fn define(sim: &mut Sim, name: &str, edit: impl FnOnce(&mut Job)) {
    let mut job = job(name, &format!("R/{DUE}/PT1H"), sim.now);
    edit(&mut job);
    let command = plan_put(&sim.state, job, DefinitionRules::chronos(2000), sim.now).unwrap();
    sim.state.apply(&command).result.unwrap();
}

/// The agents have resources for 80 jobs.
fn with_jobs(count: usize) -> Sim {
    let mut sim = Sim::new(&["a1", "b1"]);
    (0..count).for_each(|number| define(&mut sim, &format!("job-{number}"), |_| {}));
    sim
}

/// Decides until nothing is left to do at `now`, and returns when to decide again.
fn decide_at(sim: &mut Sim, now: Timestamp) -> Option<Timestamp> {
    sim.now = now;
    loop {
        let decision = sim.scheduler.decide(&sim.state, &|_| Some(clock_at(now).monotonic), clock_at(now), &mut String::new);
        if decision.commands.is_empty() {
            return decision.wake_at;
        }
        decision.commands.iter().for_each(|command| sim.state.apply(command).result.unwrap());
    }
}

/// A session with the first agent that has sent its assignment.
fn session(sim: &Sim) -> Session {
    let info = Box::new(AgentInfo::clone(&sim.state.agents.first().unwrap().1.info));
    let mut session = Session::new(info.id.clone(), Millis(1000), sim.clock());
    assert!(matches!(session.handle(SessionInput::Hello(info), &sim.state, sim.clock()), Ok(SessionEffect::Send(_))));
    session
}

fn name(text: &str) -> JobName {
    JobName::parse(text).unwrap()
}

#[test]
fn only_a_burst_starts_early_and_a_larger_one_earlier() {
    for (jobs, lead) in [(BURST_MIN - 1, 0), (BURST_MIN, 75), (200, 100), (2000, 500)] {
        let mut sim = with_jobs(jobs);
        assert_eq!(decide_at(&mut sim, DUE - Millis(lead + 1)), Some(DUE - Millis(lead)), "{jobs} jobs");
        assert!(sim.state.runs.is_empty());
    }
    let mut sim = with_jobs(BURST_MIN);
    // A master of an earlier release would send the tasks immediately.
    sim.state.version = ClusterVersion(Feature::Bursts.version() - 1);
    assert_eq!((decide_at(&mut sim, EARLY), sim.state.runs.len()), (Some(DUE), 0));
}

#[test]
fn its_tasks_are_launched_before_the_slot_and_wait_for_it() {
    let mut sim = with_jobs(BURST_MIN);
    decide_at(&mut sim, EARLY);
    assert_eq!((sim.state.runs.len(), sim.state.tasks.len()), (BURST_MIN, 80));
    assert!(sim.state.runs.values().all(|run| run.slot == DUE));
    let wait = |now| session(&sim).time_until_due(now).0;
    assert_eq!([EARLY, DUE - Millis(1), DUE, DUE + Millis(1), DUE - Millis(60_000)].map(wait), [75, 1, 0, 0, 500]);

    // Neither the next leader nor another schedule with this slot starts it again.
    sim.new_leader();
    define(&mut sim, "job-0", |changed| changed.trigger = job("job-0", &format!("R/{DUE}/PT2H"), EARLY).trigger);
    decide_at(&mut sim, EARLY + Millis(1));
    decide_at(&mut sim, DUE);
    assert_eq!(sim.state.runs.len(), BURST_MIN);
    assert_eq!(sim.state.jobs["job-0"].record.next, Some(DUE + Millis::from_secs(7200)));
}

#[test]
fn a_job_that_is_created_again_before_the_slot_gets_another_run() {
    let mut sim = with_jobs(BURST_MIN);
    decide_at(&mut sim, EARLY);
    let run = |sim: &Sim| sim.state.runs_of_job(&name("job-0")).next().unwrap().clone();
    let first = run(&sim);
    sim.state.apply(&Command::RemoveJob { name: name("job-0"), children: Vec::new(), owner: None, at: EARLY }).result.unwrap();
    define(&mut sim, "job-0", |_| {});
    decide_at(&mut sim, DUE);
    assert_eq!(run(&sim).slot, first.slot);
    assert_ne!(run(&sim).id, first.id);
}

#[test]
fn jobs_that_depend_on_other_runs_are_decided_at_the_slot_and_keep_their_priority() {
    for is_urgent in [false, true] {
        let mut sim = with_jobs(BURST_MIN);
        define(&mut sim, "child", |child| child.trigger = Trigger::Parents([name("job-0")].into()));
        define(&mut sim, "job-1", |job| job.concurrent = true);
        sim.state.apply(&runs::manual_run(&sim.state, &name("job-1"), Vec::new(), sim.now).unwrap()).result.unwrap();
        define(&mut sim, "job-2", |job| (job.policies.pools, job.high_priority) = ([("db".into(), 1)].into(), is_urgent));
        let slots = |sim: &Sim| ["job-0", "job-1", "job-2", "job-3"].map(|job| sim.state.jobs[job].record.last_slot);
        assert_eq!(decide_at(&mut sim, EARLY), Some(DUE));
        assert_eq!(slots(&sim), [None, None, None, (!is_urgent).then_some(DUE)]);
        decide_at(&mut sim, DUE);
        assert_eq!(slots(&sim), [Some(DUE); 4]);
    }
}

#[test]
fn a_run_that_is_due_before_a_burst_is_launched_before_it() {
    let mut sim = with_jobs(BURST_MIN);
    define(&mut sim, "alone", |alone| alone.trigger = job("alone", &format!("R/{EARLY}/PT1H"), EARLY).trigger);
    sim.now = EARLY;
    for (runs, tasks) in [(1, 0), (1 + BURST_MIN, 1)] {
        let decision =
            sim.scheduler.decide(&sim.state, &|_| Some(clock_at(EARLY).monotonic), clock_at(EARLY), &mut String::new);
        decision.commands.iter().for_each(|command| sim.state.apply(command).result.unwrap());
        assert_eq!((sim.state.runs.len(), sim.state.tasks.len()), (runs, tasks));
    }
}
