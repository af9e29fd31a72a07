//! An instance with `failover` under faults. The invariant "a volume has one writer" fails if it starts from its standby while it still runs
//! on its former node.

use drover_sim::{Crash, Fault, Mount, Ms, Mutant, Options, Place, Plan, Program, Report, Request, Step, run};

const FAILOVER: Ms = 30_000;

/// By then the instance runs on the first agent, and has a standby.
const LOSS: Ms = 40_000;

const END: Ms = 200_000;

const NODE: Place = Place::Agent(0);

/// The program ignores SIGTERM, so it needs the whole grace period. With an odd seed, it has a sidecar.
fn plan(seed: u64, masters: usize, agents: usize, faults: Vec<(Ms, Fault)>) -> Plan {
    let define = |instances| Request::PutApp {
        app: 0,
        instances,
        program: Program::Stubborn,
        cpus_milli: 100,
        min_health: 0,
        max_over: 0,
        unreachable: None,
        unique: false,
        force: true,
        checker: None,
        writes: false,
        mounts: vec![Mount { name: "data".into(), of: None, is_read_only: false }],
        on_network: false,
        every_node: false,
        release: None,
        steps: vec![Step::Sidecar(Program::Forever); usize::from(seed % 2 == 1)],
    };
    let mut requests = vec![(8_000, define(0)), (10_000, Request::SetFailover { app: 0, failover: FAILOVER })];
    requests.extend((1..agents).map(|agent| (12_000, Request::Cordon { agent, drain_within: None })));
    requests.push((15_000, Request::Scale { app: 0, instances: 1 }));
    requests.extend((1..agents).map(|agent| (30_000, Request::Resume { agent })));
    requests.extend((35_000..END).step_by(10_000).map(|at| (at, Request::RenewStandby { app: 0 })));
    Plan { seed, masters, agents, faults_end_at: END, requests, faults, frameworks: Vec::new() }
}

fn play(plan: &Plan, mutant: Option<Mutant>) -> Report {
    run(plan, Options { is_scripted: true, mutant, ..Options::default() })
}

/// The leader notices this loss at once, so the lease lasts longest after it.
pub(crate) fn stopped_agent() -> Plan {
    plan(0, 3, 2, vec![(LOSS, Fault::StopAgent { agent: 0, is_shutdown: false, down: 100_000 })])
}

/// The node with the volume, and how many tasks have run and still run.
fn outcome(report: &Report) -> (&str, usize, usize) {
    let host = report.state.volumes.values().next().unwrap().host.as_str();
    (host, report.starts.len(), report.running.len())
}

#[test]
fn the_standby_takes_over_after_a_long_loss_and_the_instance_stays_after_a_short_one() {
    let losses: [fn(Ms) -> Fault; 5] = [
        |span| Fault::Isolate { place: NODE, span },
        |span| Fault::Cut { from: NODE, to: Place::Master(0), span },
        |span| Fault::Pause { place: NODE, span },
        |down| Fault::Kill { place: NODE, crash: Crash::Now, down },
        |down| Fault::StopAgent { agent: 0, is_shutdown: false, down },
    ];
    // Within the lease, between its end and the promotion, and after that.
    for (span, expected) in [(15_000, ("n0", 1, 1)), (33_000, ("n0", 2, 1)), (100_000, ("n1", 2, 1))] {
        for loss in losses {
            let report = play(&plan(0, 1, 2, vec![(LOSS, loss(span))]), None);
            assert_eq!((&report.failure, outcome(&report)), (&None, expected), "{:?}", loss(span));
        }
    }
}

#[test]
fn an_instance_without_masters_stops_and_starts_again_on_its_node() {
    let faults = (0..3).map(|master| (LOSS, Fault::Kill { place: Place::Master(master), crash: Crash::Now, down: 100_000 }));
    let report = play(&plan(0, 3, 2, faults.collect()), None);
    assert_eq!((&report.failure, outcome(&report)), (&None, ("n0", 2, 1)));
}

/// No lease stops it in time. It continues with the directory that has become a copy, until its agent reaches a leader.
#[test]
fn a_machine_that_was_paused_with_its_clock_stops_its_instance_afterwards() {
    let report = play(&plan(0, 3, 2, vec![(LOSS, Fault::SlowClock { agent: 0, lost: 1000, span: 100_000 })]), None);
    assert_eq!((&report.failure, outcome(&report)), (&None, ("n1", 2, 1)));
    assert_eq!(report.state.copies.superseded.len(), 1);
}

#[test]
fn no_two_instances_write_under_random_faults_and_a_slow_clock() {
    let mut failovers = 0;
    for seed in 0..40 {
        let random = Plan::from_seed(seed);
        let (at, span) = (LOSS + seed * 731, 25_000 + seed * 1_500);
        let loss = match seed / 2 % 5 {
            0 => Fault::Isolate { place: NODE, span },
            // The node stays with a minority of the masters, which may include the leader.
            1 => Fault::Partition { masters: random.masters / 2, agents: 1, span },
            2 => Fault::Pause { place: NODE, span },
            3 => Fault::StopAgent { agent: 0, is_shutdown: false, down: span },
            _ => Fault::PowerCut { place: NODE, crash: Crash::Now, down: span },
        };
        let mut faults = vec![(LOSS, Fault::SlowClock { agent: 0, lost: 90, span: END }), (at, loss)];
        faults.extend(random.faults.into_iter().map(|(at, fault)| (LOSS + at, fault)));
        let report = play(&plan(seed, random.masters, random.agents.max(2), faults), None);
        assert_eq!(report.failure, None, "seed {seed}");
        failovers += report.state.copies.failed_over.len();
    }
    assert!(failovers >= 8, "only {failovers} failovers");
}

#[test]
fn a_leader_that_waits_too_briefly_is_detected() {
    assert_eq!(play(&stopped_agent(), None).failure, None);
    let failure = play(&stopped_agent(), Some(Mutant::FailsOverEarly)).failure;
    assert_eq!(failure.unwrap().invariant, "a volume has one writer");
}
