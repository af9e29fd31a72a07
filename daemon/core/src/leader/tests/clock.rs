//! Each delay takes its time, even if the leader's clock is set while it runs.

use super::*;
use crate::model::apps::rollout::RolloutPolicy;

const DELAY: Millis = Millis::from_secs(20);

fn fail_task(sim: &mut Sim) {
    let task = sim.state.tasks.values().next().unwrap().clone();
    sim.running.values_mut().for_each(BTreeMap::clear);
    sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
}

fn back_off(sim: &mut Sim) {
    sim.put(|app| (app.instances, app.backoff.initial) = (1, DELAY));
    sim.settle();
    fail_task(sim);
}

fn back_off_of_a_node(sim: &mut Sim) {
    sim.put(|app| (app.every_node, app.backoff.initial) = (true, DELAY));
    sim.settle();
    let task = sim.state.tasks.values().next().unwrap().clone();
    sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
}

fn settling(sim: &mut Sim) {
    sim.put(|app| (app.instances, app.settling) = (1, Some(DELAY)));
}

fn unreachable(sim: &mut Sim) {
    let strategy = UnreachableStrategy::After { inactive: DELAY, expunge: Millis::from_secs(600) };
    sim.put(|app| (app.instances, app.unreachable) = (1, strategy));
    sim.settle();
    let agent = sim.state.tasks.values().next().unwrap().agent.clone();
    sim.cut.insert(agent.clone());
    assert_eq!(sim.apply(Command::MarkAgentUnreachable { agent, at: sim.now }).result, Ok(()));
}

fn rollout_deadline(sim: &mut Sim) {
    let policy = RolloutPolicy { deadline: Some(DELAY), ..RolloutPolicy::default() };
    sim.put(|app| (app.rollout, app.resources.cpus_milli) = (policy, 100_000));
}

fn drain_deadline(sim: &mut Sim) {
    sim.start_report();
    sim.drain("a1", Some(DELAY));
}

fn retry(sim: &mut Sim) {
    sim.start_report();
    fail_task(sim);
}

#[test]
fn a_step_of_the_clock_neither_ends_nor_prolongs_a_delay() {
    let delays = [
        ("back-off", back_off as fn(&mut Sim), 20),
        ("everyNode", back_off_of_a_node, 20),
        ("settling", settling, 20),
        ("unreachable", unreachable, 20),
        ("rollout", rollout_deadline, 20),
        ("drain", drain_deadline, 20),
        ("retry", retry, 60),
    ];
    for (name, start, seconds) in delays {
        for step in [0, 3_600_000, -500_000, -10_000] {
            let mut sim = Sim::new(&["a1", "b1"]);
            start(&mut sim);
            sim.settle();
            let entry = sim.entry;
            sim.pass_with_decisions(5);
            sim.set_clock(step);
            sim.pass_with_decisions(seconds - 6);
            assert_eq!(sim.entry, entry, "{name} has ended early after a step of {step} ms");
            sim.pass_with_decisions(1);
            assert_ne!(sim.entry, entry, "{name} has not ended after a step of {step} ms");
        }
    }
}

#[test]
fn edges_get_an_instance_that_starts_before_the_clock_is_set_back_and_keep_it() {
    use crate::decide::services::{ChangedObjects, InstanceState, Tracker};
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.settling) = (1, None));
    sim.settle();
    let (start, mut tracker) = (sim.now, Tracker::new(&sim.state, sim.now));
    let states = |tracker: &Tracker| Vec::from_iter(tracker.services().apps["/web"].instances.values().map(|it| it.state));
    assert_eq!(states(&tracker), [InstanceState::NotReady]);
    tracker.update(&sim.state, ChangedObjects::default(), start - Millis::from_secs(30));
    assert_eq!(states(&tracker), [InstanceState::Ready]);
    let mut changed = ChangedObjects::default();
    sim.events.iter().for_each(|event| changed.add(event));
    tracker.update(&sim.state, changed, start);
    assert_eq!(states(&tracker), [InstanceState::Ready]);
}
