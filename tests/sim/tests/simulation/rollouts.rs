//! Rollouts of one app, one after the other. The leader is lost after each entry that they write.

use drover_core::model::apps::rollout::RolloutPolicy;
use drover_core::model::event::EventKind;
use drover_core::model::ids::TaskId;
use drover_core::model::time::Millis;
use drover_sim::{Crash, Fault, Ms, Mutant, Options, Place, Plan, Program, Release, Report, Request, RolloutAction, run};
use std::collections::BTreeMap;

/// When the first act starts. Release 0 is up by then.
const START: Ms = 15_000;

const POLICY: RolloutPolicy = RolloutPolicy {
    deadline: Some(Millis(20_000)),
    canary: 1,
    promote: Some(Millis(3_000)),
    rollback: true,
    max_errors: None,
    keep_data: None,
};

/// A rollout, and what must be seen of it.
struct Act {
    /// The requests, by the time since the start of the act.
    requests: Vec<(Ms, Request)>,
    length: Ms,
    /// The release of each unit that is started; `b` marks a `beforeDeploy`.
    starts: &'static str,
    /// The steps that users are told.
    steps: &'static str,
    /// The release of each unit that runs afterwards.
    running: &'static str,
}

/// Two instances. `command`: the exit status of its `beforeDeploy`.
fn put_app(number: u8, program: Program, cpus_milli: u64, rollout: RolloutPolicy, command: Option<i32>) -> (Ms, Request) {
    let before_deploy = command.map(|status| Program::Exits { after: 1_000, status });
    let request = Request::PutApp {
        app: 0,
        instances: 2,
        program,
        cpus_milli,
        min_health: 1000,
        max_over: 1000,
        unreachable: None,
        unique: false,
        force: false,
        checker: None,
        writes: false,
        mounts: Vec::new(),
        on_network: false,
        every_node: false,
        release: Some(Box::new(Release { number, rollout, before_deploy })),
        steps: Vec::new(),
    };
    (0, request)
}

fn good_version() -> Act {
    let requests = vec![put_app(1, Program::Forever, 100, POLICY, Some(0))];
    Act { requests, length: 40_000, starts: "1b 1 1", steps: "canary promoted", running: "1 1" }
}

fn failing_command() -> Act {
    let requests = vec![put_app(2, Program::Forever, 100, RolloutPolicy::default(), Some(1))];
    Act { requests, length: 15_000, starts: "2b", steps: "rolled-back", running: "1 1" }
}

/// The rollback does not run the command of the good version again.
fn bad_canary() -> Act {
    let requests = vec![put_app(3, Program::Exits { after: 100, status: 1 }, 100, POLICY, Some(0))];
    Act { requests, length: 25_000, starts: "3b 3 3 3", steps: "rolled-back", running: "1 1" }
}

fn no_room() -> Act {
    let requests = vec![put_app(4, Program::Forever, 100_000, POLICY, None)];
    Act { requests, length: 35_000, starts: "", steps: "rolled-back", running: "1 1" }
}

/// The canary waits for longer than the deadline. A promotion during the pause is rejected.
fn promotion_on_request() -> Act {
    let mut requests = vec![put_app(5, Program::Forever, 100, RolloutPolicy { promote: None, ..POLICY }, None)];
    let actions = [RolloutAction::Pause, RolloutAction::Promote, RolloutAction::Resume, RolloutAction::Promote];
    requests
        .extend([20_000, 21_000, 32_000, 44_000].into_iter().zip(actions.map(|action| Request::Rollout { app: 0, action })));
    Act { requests, length: 65_000, starts: "5 5", steps: "canary paused resumed promoted", running: "5 5" }
}

fn story() -> Vec<Act> {
    vec![good_version(), failing_command(), bad_canary(), no_room(), promotion_on_request()]
}

fn plan(seed: u64, acts: &[Act], faults: Vec<(Ms, Fault)>) -> Plan {
    let (mut requests, mut at) = (vec![(8_000, put_app(0, Program::Forever, 100, POLICY, None).1)], START);
    for act in acts {
        requests.extend(act.requests.iter().map(|(after, request)| (at + after, request.clone())));
        at += act.length;
    }
    Plan { seed, masters: 3, agents: 2, faults_end_at: at, requests, faults, frameworks: Vec::new() }
}

/// What a scripted run has shown, as in [`Act`]: starts, steps, and running units.
fn seen(report: &Report) -> [String; 3] {
    let (mut releases, mut steps) = (BTreeMap::new(), Vec::new());
    for event in &report.events {
        match &event.kind {
            EventKind::TaskChanged(task) => {
                let mark = if task.spec.options.one_off.is_some() { "b" } else { "" };
                releases.insert(&task.id, format!("{}{mark}", task.spec.env.get("RELEASE").unwrap()));
            }
            EventKind::RolloutChanged { state, .. } => steps.push(state.as_str()),
            _ => {}
        }
    }
    let names = |tasks: &[TaskId]| tasks.iter().map(|task| releases[task].as_str()).collect::<Vec<_>>().join(" ");
    [names(&report.starts), steps.join(" "), names(&report.running)]
}

fn expected(acts: &[Act]) -> [String; 3] {
    let join = |first: &'static str, part: fn(&Act) -> &'static str| {
        [first].into_iter().chain(acts.iter().map(part)).filter(|text| !text.is_empty()).collect::<Vec<_>>().join(" ")
    };
    [join("0 0", |act| act.starts), join("", |act| act.steps), acts.last().unwrap().running.to_owned()]
}

fn play(plan: &Plan) -> Report {
    let report = run(plan, Options { is_scripted: true, ..Options::default() });
    assert_eq!(report.failure, None, "{}", serde_json::to_string(plan).unwrap());
    report
}

/// Plays the story up to the end of each act, and kills the leader `delay` after each entry of that act in turn.
fn lose_the_leader_at_every_step(seed: u64, delay: Ms) {
    let (story, mut start, mut wrong) = (story(), START, Vec::new());
    for count in 1..=story.len() {
        let acts = &story[..count];
        for entries in 1.. {
            let plan = plan(seed, acts, vec![(start - 1, Fault::KillLeaderAfter { entries, delay, down: 5_000 })]);
            let report = play(&plan);
            // The client repeats a request without a response. After the quick rollback, that is a second deployment.
            let is_sent_twice = (count, entries) == (2, 1)
                && seen(&report) == expected(&[good_version(), failing_command(), failing_command()]);
            if seen(&report) != expected(acts) && !is_sent_twice {
                wrong.push(format!("{:?} in {}", seen(&report), serde_json::to_string(&plan).unwrap()));
            }
            // The act has no further entry, so this run had no fault.
            if report.coverage.fatal_entries == 0 {
                assert!(entries > 3, "act {count} has hardly any steps");
                break;
            }
            assert!(report.coverage.leaders > 1, "act {count}, entry {entries}");
        }
        start += acts[count - 1].length;
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn rollouts_end_alike_wherever_the_leader_dies() {
    lose_the_leader_at_every_step(0, 0);
}

#[test]
#[ignore = "takes minutes unless it is optimised"]
fn rollouts_end_alike_whenever_the_leader_dies() {
    for seed in 1..=4 {
        for delay in [0, 1, 5, 20, 500] {
            lose_the_leader_at_every_step(seed, delay);
        }
    }
}

#[test]
fn the_cluster_recovers_after_the_story() {
    assert_eq!(run(&plan(0, &story(), Vec::new()), Options::default()).failure, None);
}

/// The masters lose power while a canary waits for its promotion, and each unit of a node crashes in turn.
#[test]
fn nodes_restart_canaries_and_old_instances_with_their_own_versions() {
    let mut restarted = Vec::new();
    for (agent, nth) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
        let act = Act { requests: promotion_on_request().requests[..1].to_vec(), length: 80_000, ..good_version() };
        let cut = |master| (START + 10_000, Fault::PowerCut { place: Place::Master(master), crash: Crash::Now, down: 40_000 });
        let faults = (0..3).map(cut).chain([(START + 11_000, Fault::KillUnit { agent, nth })]).collect();
        let report = play(&plan(0, &[act], faults));
        let [starts, _, running] = seen(&report);
        let mut running: Vec<&str> = running.split(' ').collect();
        running.sort_unstable();
        assert_eq!((report.coverage.restarts, running), (1, vec!["0", "0", "5"]), "unit {nth} of agent {agent}");
        restarted.push(starts);
    }
    restarted.sort_unstable();
    restarted.dedup();
    assert_eq!(restarted, ["0 0 5 0", "0 0 5 5"]);
}

/// The masters lose power while the command runs.
#[test]
fn no_node_restarts_a_before_deploy() {
    for (act, starts, running) in [(good_version(), "0 0 1b 1 1", "1 1"), (failing_command(), "0 0 2b", "0 0")] {
        let cut = |master| (START + 500, Fault::PowerCut { place: Place::Master(master), crash: Crash::Now, down: 40_000 });
        let steps = act.steps;
        let report = play(&plan(0, &[Act { length: 100_000, ..act }], (0..3).map(cut).collect()));
        assert_eq!(seen(&report), [starts, steps, running]);
    }
}

#[test]
fn a_rollout_that_does_not_wait_is_detected() {
    for (mutant, invariant) in [
        (Mutant::SkipsPromotion, "a version on trial replaces nothing"),
        (Mutant::SkipsBeforeDeploy, "no instance starts before its beforeDeploy has succeeded"),
    ] {
        let failure = run(&plan(0, &story(), Vec::new()), Options { mutant: Some(mutant), ..Options::default() }).failure;
        assert_eq!(failure.unwrap().invariant, invariant);
    }
}
