//! Instances that keep their task: they are resized, or restarted by their node. The masters are lost at each step of both.

use drover_core::model::event::EventKind;
use drover_core::model::tasks::task::{Task, TaskState};
use drover_sim::{Coverage, Crash, Fault, Ms, Options, Place, Plan, Program, Request, run};
use std::collections::BTreeSet;

/// An app with one instance that writes a directory of its node.
fn put_app(cpus_milli: u64) -> Request {
    Request::PutApp {
        app: 0,
        instances: 1,
        program: Program::Forever,
        cpus_milli,
        min_health: 1000,
        max_over: 1000,
        unreachable: None,
        unique: false,
        force: true,
        checker: None,
        writes: true,
        mounts: Vec::new(),
        on_network: true,
        every_node: false,
        release: None,
        steps: Vec::new(),
    }
}

/// Runs the plan to its recovery. Returns also the changes of tasks until the end of the faults.
fn play(seed: u64, requests: Vec<(Ms, Request)>, mut faults: Vec<(Ms, Fault)>) -> (Coverage, Vec<Task>) {
    faults.sort_by_key(|(at, _)| *at);
    let plan = Plan { seed, masters: 3, agents: 1, faults_end_at: 90_000, requests, faults, frameworks: Vec::new() };
    assert_eq!(run(&plan, Options::default()).failure, None, "seed {seed}");
    let report = run(&plan, Options { is_scripted: true, ..Options::default() });
    let tasks = report.events.into_iter().filter_map(|event| match event.kind {
        EventKind::TaskChanged(task) => Some(*task),
        _ => None,
    });
    (report.coverage, tasks.collect())
}

fn count(changes: &[Task]) -> usize {
    changes.iter().map(|task| &task.id).collect::<BTreeSet<_>>().len()
}

#[test]
fn an_instance_is_resized_wherever_the_leader_dies() {
    for step in 0..20 {
        // The client may lose its request with the leader, and repeats it.
        let requests = vec![(8_000, put_app(100)), (20_000, put_app(300)), (50_000, put_app(300))];
        let (coverage, changes) = play(step, requests, vec![(20_000 + step * 4, Fault::KillLeader { down: 5_000 })]);
        assert_eq!((coverage.resizes, coverage.starts, count(&changes)), (1, 1, 1), "step {step}");
    }
}

/// The masters lose power from before the crash to after its terminal status, and with some seeds the agent dies at its next write.
#[test]
fn a_crashed_instance_is_restarted_or_replaced_wherever_the_masters_are_lost() {
    let mut outcomes = BTreeSet::new();
    for step in 0..40 {
        let lost_at = 19_980 + step * 4;
        let cut = |master| (lost_at, Fault::PowerCut { place: Place::Master(master), crash: Crash::Now, down: 40_000 });
        let mut faults: Vec<(Ms, Fault)> = (0..3).map(cut).collect();
        faults.push((20_000, Fault::KillUnit { agent: 0, nth: 0 }));
        faults.extend(
            (step % 4 == 3)
                .then_some((25_000, Fault::Kill { place: Place::Agent(0), crash: Crash::TornWrite(step * 25), down: 1_000 })),
        );
        let (coverage, changes) = play(step, vec![(8_000, put_app(100))], faults);
        let last = changes.last().expect("it was launched");
        let restarts = last.restarts.as_ref().map_or(0, |restarts| restarts.count);
        assert_eq!((last.state, coverage.starts), (TaskState::Running, 2), "step {step}");
        assert!(lost_at > 20_000 || coverage.restarts == 1, "step {step}: the masters were lost before the crash");
        outcomes.insert((coverage.restarts, restarts, count(&changes)));
    }
    assert_eq!(outcomes, [(0, 0, 2), (1, 1, 1)].into(), "restarted, known to be restarted, tasks");
}
