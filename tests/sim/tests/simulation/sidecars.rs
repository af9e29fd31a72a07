//! An instance with `init` and `sidecars` is replaced by a new version. Its agent or the leader is lost at each step of that.

use drover_sim::{Crash, Fault, Ms, Options, Place, Plan, Program, Report, Request, Step, run};

const INIT: Step = Step::Init(Program::Exits { after: 400, status: 0 });

/// An app with one instance that writes a directory of its node, so that the old one stops first.
fn put_app(cpus_milli: u64, steps: &[Step]) -> Request {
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
        steps: steps.to_vec(),
    }
}

fn play(seed: u64, requests: Vec<(Ms, Request)>, faults: Vec<(Ms, Fault)>) -> Report {
    let plan = Plan { seed, masters: 3, agents: 1, faults_end_at: 70_000, requests, faults, frameworks: Vec::new() };
    let report = run(&plan, Options { is_scripted: true, ..Options::default() });
    assert_eq!(report.failure, None, "seed {seed}");
    report
}

/// The names of the steps, and `main` for the app's program.
fn names<'a>(units: impl Iterator<Item = &'a str>) -> String {
    units
        .map(|id| id.rsplit('.').next().filter(|name| name.starts_with("step")).unwrap_or("main"))
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn each_program_starts_once_wherever_the_agent_or_the_leader_dies() {
    let steps = [INIT, Step::Sidecar(Program::Stubborn), Step::Sidecar(Program::Forever)];
    for number in 0..40 {
        let at = 20_000 + number / 2 * 110;
        let fault = match number % 2 {
            0 => Fault::Kill { place: Place::Agent(0), crash: Crash::Now, down: 500 },
            _ => Fault::KillLeader { down: 3_000 },
        };
        // The client may lose its request with the leader, and repeats it.
        let requests = vec![(8_000, put_app(100, &steps)), (20_000, put_app(300, &steps)), (45_000, put_app(300, &steps))];
        let report = play(number, requests, vec![(at, fault)]);
        let starts = names(report.starts.iter().map(|id| id.as_str()));
        assert_eq!(starts, ["step0 step1 step2 main"; 2].join(" "), "seed {number}");
        assert_eq!(report.running.len(), 3, "seed {number}: {:?}", report.running);
    }
}

#[test]
fn a_failed_init_starts_nothing_and_a_failed_sidecar_ends_its_instance() {
    let exits = |after| Program::Exits { after, status: 1 };
    for (steps, expected) in [
        ([Step::Init(exits(400)), Step::Sidecar(Program::Forever)], "step0 step0 step0"),
        ([INIT, Step::Sidecar(exits(3_000))], "step0 step1 main step0 step1 main step0"),
    ] {
        let report = play(1, vec![(8_000, put_app(100, &steps))], Vec::new());
        let starts = names(report.starts.iter().map(|id| id.as_str()));
        assert!(starts.starts_with(expected), "{starts}");
        assert_eq!(starts.contains("main"), report.coverage.stops_for_sidecars > 0, "{starts}");
    }
}
