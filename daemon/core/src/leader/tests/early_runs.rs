//! Runs that a leader of 0.1.0 has recorded before their slot.

use super::*;
use crate::model::ids::JobName;
use crate::model::jobs::job::{LEAD_MAX, RunState};
use crate::requests::job_change::{DefinitionRules, plan_put};

const DUE: Timestamp = Timestamp(1_003_000);

fn name() -> JobName {
    JobName::parse("etl").unwrap()
}

fn define(sim: &mut Sim, period: &str) {
    let job = job("etl", &format!("R/{DUE}/{period}"), sim.now);
    let command = plan_put(&sim.state, job, DefinitionRules::chronos(2000), sim.now).unwrap();
    sim.state.apply(&command).result.unwrap();
}

fn with_early_run() -> Sim {
    let mut sim = Sim::new(&["a1"]);
    define(&mut sim, "PT1H");
    sim.now = DUE - LEAD_MAX;
    let mut start = runs::decide(&sim.state, std::iter::once(&name()), DUE.into()).commands.remove(0);
    let Command::StartRun { run, at, .. } = &mut start else { panic!("the slot is due") };
    (run.state, *at) = (RunState::Queued { not_before: sim.now }, sim.now);
    sim.state.apply(&start).result.unwrap();
    sim.new_leader();
    sim
}

/// Decides until nothing is left to do at `now`.
fn decide_at(sim: &mut Sim, now: Timestamp) {
    sim.now = now;
    loop {
        let decision = sim.scheduler.decide(&sim.state, &|_| Some(clock_at(now).monotonic), clock_at(now), &mut String::new);
        if decision.commands.is_empty() {
            return;
        }
        decision.commands.iter().for_each(|command| sim.state.apply(command).result.unwrap());
    }
}

#[test]
fn its_slot_runs_once_even_with_another_schedule() {
    let mut sim = with_early_run();
    define(&mut sim, "PT2H");
    decide_at(&mut sim, DUE - Millis(1));
    decide_at(&mut sim, DUE);
    assert_eq!((sim.state.runs.len(), sim.state.tasks.len()), (1, 1));
    assert_eq!(sim.state.jobs["etl"].record.next, Some(DUE + Millis::from_secs(7200)));
}

#[test]
fn a_job_that_is_created_again_before_the_slot_gets_another_run() {
    let mut sim = with_early_run();
    let run = |sim: &Sim| sim.state.runs_of_job(&name()).next().unwrap().clone();
    let first = run(&sim);
    sim.state.apply(&Command::RemoveJob { name: name(), children: Vec::new(), owner: None, at: sim.now }).result.unwrap();
    define(&mut sim, "PT1H");
    decide_at(&mut sim, DUE);
    assert_eq!(run(&sim).slot, first.slot);
    assert_ne!(run(&sim).id, first.id);
}
