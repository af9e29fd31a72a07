//! Slots of many jobs that are due together.

use super::*;
use crate::job_change::{DefinitionRules, plan_put};
use crate::leader::burst::{BURST_MIN, Burst};

const DUE: Timestamp = Timestamp(1_003_000);

/// Defines a job that is due at [`DUE`], without the slow checks of `Sim::apply`.
fn define(sim: &mut Sim, number: usize, command: &str) {
    let job = job(&format!("job-{number}"), &format!("R/{DUE}/PT1H"), sim.now);
    let job = Job { program: Program::Shell(command.into()), ..job };
    let command = plan_put(&sim.state, job, DefinitionRules::chronos(1000), sim.now).unwrap();
    sim.state.apply(&command).result.unwrap();
}

/// The jobs of the smallest burst. The agents have resources for 80 of them.
fn planned() -> (Sim, Burst) {
    let mut sim = Sim::new(&["a1", "b1"]);
    for number in 0..BURST_MIN {
        if number == BURST_MIN - 1 {
            sim.decide_and_apply();
            assert_eq!(sim.scheduler.burst_planned_at(sim.now, DUE), None);
        }
        define(&mut sim, number, "true");
    }
    sim.decide_and_apply();
    assert_eq!(sim.scheduler.burst_planned_at(sim.now, DUE - Millis(31)), None);
    sim.now = sim.scheduler.burst_planned_at(sim.now, DUE).unwrap();
    assert_eq!(sim.now, DUE - Millis(30));
    let burst = sim.scheduler.plan_burst(&sim.state, &|_| None, sim.clock(), &mut String::new);
    (sim, burst)
}

#[test]
fn a_burst_has_the_commands_of_two_decisions_and_the_scheduler_continues_after_it() {
    let (mut sim, burst) = planned();
    sim.now = DUE;
    let (proposals, mut scheduler) = (burst.into_proposals(&sim.state, DUE), sim.scheduler.clone());
    assert_eq!((proposals[0].len(), proposals[1].len()), (BURST_MIN, 80));
    for commands in proposals {
        assert_eq!(sim.decide(&mut scheduler, sim.clock()).0.commands, commands);
        commands.iter().for_each(|command| sim.state.apply(command).result.unwrap());
    }
    assert!(!sim.decide_and_apply());
    assert_eq!(sim.queue.len(), BURST_MIN - 80);
}

#[test]
fn a_burst_omits_what_has_changed_since_its_plan() {
    let (mut sim, burst) = planned();
    define(&mut sim, 1, "false");
    let request = runs::manual_run(&sim.state, &crate::ids::JobName::parse("job-2").unwrap(), Vec::new(), sim.now).unwrap();
    sim.state.apply(&request).result.unwrap();
    let [starts, launches] = burst.into_proposals(&sim.state, DUE);
    assert_eq!((starts.len(), launches.len()), (BURST_MIN - 2, 78));
    for now in [DUE - Millis(1), DUE + Millis(1000)] {
        let (sim, burst) = planned();
        assert!(burst.into_proposals(&sim.state, now).iter().all(Vec::is_empty), "{now}");
    }
}
