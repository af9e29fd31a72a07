//! Rollouts with canaries, deadlines, pauses and rollbacks. The leader is lost every 20 seconds.

use super::*;
use crate::decide::rollout_steps;
use crate::decide::services::EdgeReport;
use crate::model::apps::rollout::{BasisPoints, Requests, RolloutPolicy, RolloutStep};
use crate::model::tasks::task::Task;

const DEADLINE: RolloutPolicy = RolloutPolicy {
    deadline: Some(Millis(30_000)),
    canary: 0,
    promote: None,
    rollback: false,
    max_errors: None,
    keep_data: None,
};
const CANARY: RolloutPolicy = RolloutPolicy { canary: 1, ..DEADLINE };

/// Three instances of the program `v1`.
fn running(policy: RolloutPolicy) -> Sim {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| (app.program, app.rollout) = (Program::Shell("v1".into()), policy));
    sim.settle();
    sim
}

fn deploy(sim: &mut Sim, program: &str) {
    sim.pass(1000);
    sim.put_by_force(|app| app.program = Program::Shell(program.into()));
    sim.settle();
}

fn wait(sim: &mut Sim, seconds: u64) {
    for _ in 0..seconds / 20 {
        sim.new_leader();
        sim.pass_with_decisions(20);
    }
}

fn request(sim: &mut Sim, step: RolloutStep) {
    let command = rollout_steps::command(&sim.state.apps["/web"], step, sim.now);
    assert_eq!(sim.apply(command).result, Ok(()));
    sim.settle();
}

/// The program of each task of an app.
pub(super) fn programs(sim: &Sim, app: &str) -> String {
    let name = |task: &Task| match &task.spec.program {
        Program::Shell(line) => line.clone(),
        Program::Argv(words) => words.join(" "),
    };
    let mut names: Vec<String> = sim.state.tasks_of_app(&AppId::parse(app).unwrap()).map(name).collect();
    names.sort_unstable();
    names.join(" ")
}

#[test]
fn each_policy_ends_a_good_and_a_bad_version() {
    let promoted = RolloutPolicy { promote: Some(Millis(10_000)), ..CANARY };
    // Whether it crashes; the instances and the definition afterwards.
    for (policy, crashes, instances, definition) in [
        (DEADLINE, false, "v2 v2 v2", "v2"),
        (DEADLINE, true, "v1 v1 v1", "v2"),
        (RolloutPolicy { rollback: true, ..DEADLINE }, true, "v1 v1 v1", "v1"),
        (promoted, false, "v2 v2 v2", "v2"),
        (promoted, true, "v1 v1 v1", "v2"),
        (RolloutPolicy { deadline: None, rollback: true, ..CANARY }, true, "v1 v1 v1", "v1"),
    ] {
        let mut sim = running(policy);
        sim.crashing = crashes;
        deploy(&mut sim, "v2");
        wait(&mut sim, 60);
        let record = &sim.state.apps["/web"];
        assert!(sim.state.deployments.is_empty(), "{policy:?}");
        assert_eq!(record.failed_rollout.is_some(), crashes, "{policy:?}");
        assert_eq!(record.app.program, Program::Shell(definition.into()), "{policy:?}");
        assert_eq!(programs(&sim, "/web"), instances, "{policy:?}");
    }
}

/// Each edge reports how many requests the instances of a program have failed, and of how many. With none, it cannot connect.
fn count(sim: &mut Sim, program: &str, edges: &[(u64, u64)]) {
    for (number, &(failed, total)) in edges.iter().enumerate() {
        let tasks = sim.state.tasks.values().filter(|task| task.spec.program == Program::Shell(program.into()));
        let requests = tasks.map(|task| (task.id.clone(), Requests { total, failed, down: total == 0 })).collect();
        let edge = AgentId::new(format!("e{number}"));
        sim.edges.sent(&edge, 1, 1, u64::MAX);
        sim.edges.received(&edge, 1, EdgeReport { revision: 1, requests, ..EdgeReport::default() });
    }
}

fn with_limit(limit: u16) -> Sim {
    let max_errors = Some(BasisPoints(limit));
    let mut sim = running(RolloutPolicy { promote: Some(Millis(20_000)), rollback: true, max_errors, ..CANARY });
    deploy(&mut sim, "v2");
    sim
}

#[test]
fn a_canary_fails_by_its_share_of_errors() {
    let (failed, waits, promoted) = ("v1 v1 v1", "v1 v1 v1 v2", "v2 v2 v2");
    for (limit, program, edges, soon, finally) in [
        (500, "v2", &[][..], waits, promoted),
        (500, "v2", &[(0, 0)], waits, failed),
        (500, "v2", &[(0, 0), (0, 1)], waits, promoted),
        (500, "v2", &[(50, 1000)], waits, promoted),
        (500, "v2", &[(51, 1000)], failed, failed),
        (500, "v2", &[(6, 6)], failed, failed),
        (500, "v2", &[(1, 19)], waits, failed),
        (500, "v2", &[(1, 20)], waits, promoted),
        (500, "v2", &[(3, 3), (3, 3)], failed, failed),
        (500, "v2", &[(9, 9), (0, 991)], waits, promoted),
        (500, "v2", &[(u64::MAX, u64::MAX), (1, 1)], failed, failed),
        (500, "v1", &[(900, 900)], waits, promoted),
        (0, "v2", &[(0, 1000)], waits, promoted),
        (0, "v2", &[(1, 1000)], failed, failed),
    ] {
        let mut sim = with_limit(limit);
        count(&mut sim, program, edges);
        sim.pass_with_decisions(2);
        assert_eq!(programs(&sim, "/web"), soon, "{limit} {edges:?}");
        wait(&mut sim, 40);
        assert_eq!(programs(&sim, "/web"), finally, "{limit} {edges:?}");
    }
}

#[test]
fn a_new_leader_promotes_no_canary_before_the_edges_could_report() {
    let mut sim = with_limit(250);
    sim.pass_with_decisions(19);
    sim.new_leader();
    sim.pass_with_decisions(5);
    count(&mut sim, "v2", &[(2, 7)]);
    sim.pass_with_decisions(15);
    let failure = sim.state.apps["/web"].failed_rollout.as_ref().unwrap();
    assert_eq!(failure.reason, "2 of 7 requests to its canaries got a 5xx or no response, and maxErrors is 2.5%");
    assert!(failure.task.is_some() && failure.restored.is_some());
}

#[test]
fn the_promotion_waits_a_while_for_an_edge_that_has_disconnected() {
    for (returns, finally) in [(&[(5, 5)][..], "v1 v1 v1"), (&[], "v2 v2 v2")] {
        let mut sim = with_limit(500);
        count(&mut sim, "v2", &[(5, 5)]);
        sim.pass_with_decisions(19);
        let now = sim.clock().monotonic;
        sim.edges.disconnected(&AgentId::new("e0"), 1, now);
        sim.pass_with_decisions(10);
        count(&mut sim, "v2", returns);
        sim.pass_with_decisions(20);
        assert_eq!(programs(&sim, "/web"), finally);
    }
}

#[test]
fn an_edge_without_a_report_holds_the_promotion() {
    let mut sim = with_limit(500);
    sim.connect("e0");
    let edge = sim.state.agents.get_mut("e0").unwrap();
    (Arc::make_mut(&mut edge.info).is_edge, edge.may_be_edge) = (true, Some(true));
    sim.state.rebuild_indexes();
    wait(&mut sim, 60);
    assert_eq!(programs(&sim, "/web"), "v1 v1 v1 v2");
    let edge = AgentId::new("e0");
    sim.edges.sent(&edge, 1, 1, u64::MAX);
    sim.edges.received(&edge, 1, EdgeReport { revision: 1, error: Some("stuck".into()), ..EdgeReport::default() });
    wait(&mut sim, 40);
    assert_eq!(programs(&sim, "/web"), "v1 v1 v1 v2");
    count(&mut sim, "v2", &[(0, 9)]);
    wait(&mut sim, 60);
    assert_eq!(programs(&sim, "/web"), "v2 v2 v2");
}

#[test]
fn the_errors_of_a_canary_count_after_it_was_replaced() {
    let mut sim = with_limit(500);
    count(&mut sim, "v2", &[(5, 5)]);
    let canary = sim.state.tasks.values().find(|task| task.spec.program == Program::Shell("v2".into())).unwrap().clone();
    sim.report(&canary.agent, &canary.id, canary.seq + 1, TaskState::Failed);
    wait(&mut sim, 60);
    let failure = sim.state.apps["/web"].failed_rollout.as_ref().unwrap();
    assert_eq!((programs(&sim, "/web").as_str(), failure.task.as_ref()), ("v1 v1 v1", Some(&canary.id)));
}

#[test]
fn errors_also_fail_a_paused_rollout() {
    let mut sim = with_limit(500);
    request(&mut sim, RolloutStep::Pause);
    count(&mut sim, "v2", &[(5, 5)]);
    wait(&mut sim, 40);
    assert_eq!(programs(&sim, "/web"), "v1 v1 v1 v2");
    count(&mut sim, "v2", &[(9, 9)]);
    sim.pass_with_decisions(2);
    assert_eq!(programs(&sim, "/web"), "v1 v1 v1");
}

#[test]
fn a_canary_waits_for_its_promotion_and_an_old_instance_is_replaced_by_an_old_one() {
    let mut sim = running(CANARY);
    deploy(&mut sim, "v2");
    let old = sim.state.tasks.values().find(|task| task.spec.program == Program::Shell("v1".into())).unwrap().clone();
    sim.report(&old.agent, &old.id, old.seq + 1, TaskState::Failed);
    wait(&mut sim, 60);
    assert!(!sim.state.tasks.contains_key(&old.id));
    assert_eq!(programs(&sim, "/web"), "v1 v1 v1 v2");
    request(&mut sim, RolloutStep::Promote);
    assert_eq!(programs(&sim, "/web"), "v2 v2 v2");
    assert_eq!(sim.state.apps["/web"].rollout, None);
}

#[test]
fn a_canary_fails_by_three_crashes_and_not_by_three_stops() {
    for is_crash in [true, false] {
        let mut sim = running(CANARY);
        deploy(&mut sim, "v2");
        for _ in 0..3 {
            wait(&mut sim, 20);
            let canary =
                sim.state.tasks.values().find(|task| task.spec.program == Program::Shell("v2".into())).unwrap().clone();
            if is_crash {
                sim.report(&canary.agent, &canary.id, canary.seq + 1, TaskState::Failed);
            } else {
                let stop = Command::KillTask { task: canary.id, why: "its volume is moved".into(), at: sim.now };
                assert_eq!(sim.apply(stop).result, Ok(()));
            }
            sim.settle();
        }
        wait(&mut sim, 20);
        assert_eq!(sim.state.apps["/web"].failed_rollout.is_some(), is_crash);
    }
}

#[test]
fn new_instances_are_spread_without_regard_to_the_old_ones() {
    let mut sim = running(DEADLINE);
    sim.connect("c1");
    deploy(&mut sim, "v2");
    assert_eq!(sim.state.tasks.values().map(|task| &task.host).collect::<BTreeSet<_>>().len(), 3);
}

#[test]
fn a_pause_stops_the_replacement_and_the_deadline() {
    let mut sim = running(DEADLINE);
    sim.pass(1000);
    sim.put(|app| app.program = Program::Shell("v2".into()));
    request(&mut sim, RolloutStep::Pause);
    wait(&mut sim, 60);
    assert_eq!(programs(&sim, "/web"), "v1 v1 v1");
    request(&mut sim, RolloutStep::Resume);
    assert_eq!(programs(&sim, "/web"), "v2 v2 v2");
}

#[test]
fn a_rollback_skips_a_bad_version_before() {
    let mut sim = running(RolloutPolicy { rollback: true, ..DEADLINE });
    sim.crashing = true;
    deploy(&mut sim, "v2");
    deploy(&mut sim, "v3");
    wait(&mut sim, 60);
    assert_eq!(sim.state.apps["/web"].app.program, Program::Shell("v1".into()));
    assert_eq!(programs(&sim, "/web"), "v1 v1 v1");
}

#[test]
fn the_same_definition_tries_a_failed_rollout_again() {
    let mut sim = running(DEADLINE);
    sim.crashing = true;
    deploy(&mut sim, "v2");
    wait(&mut sim, 60);
    sim.crashing = false;
    wait(&mut sim, 60);
    assert_eq!(programs(&sim, "/web"), "v1 v1 v1");
    deploy(&mut sim, "v2");
    assert_eq!(programs(&sim, "/web"), "v2 v2 v2");
    assert_eq!(sim.state.apps["/web"].failed_rollout, None);
}

#[test]
fn an_app_that_depends_on_a_failed_one_is_not_updated_and_others_are() {
    let mut sim = running(DEADLINE);
    sim.put_app("/front", |app| (app.instances, app.dependencies) = (1, ["/web".to_owned()].into()), false);
    sim.put_app("/other", |app| app.instances = 1, false);
    sim.settle();
    sim.pass(1000);
    let changed = |record: &crate::state::AppRecord| {
        let mut app = App { program: Program::Shell("v2".into()), ..record.app.clone() };
        app.resources.cpus_milli = if app.id.as_str() == "/web" { 100_000 } else { 100 };
        (app.id.clone(), Edit::Put(Box::new(app)))
    };
    let (edits, deployment) = (sim.state.apps.values().map(changed).collect(), DeploymentId::new("all"));
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: sim.now };
    let command = change::plan(&sim.state, request).unwrap().command();
    assert_eq!(sim.apply(command).result, Ok(()));
    wait(&mut sim, 60);
    assert!(sim.state.deployments.is_empty());
    assert_eq!(["/web", "/front", "/other"].map(|app| programs(&sim, app)), ["v1 v1 v1", "exec web", "v2"]);
}

#[test]
fn every_rollout_with_a_deadline_ends() {
    for seed in 1..=60_u64 {
        let mut random = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let mut below = |limit: u64| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (random >> 33) % limit
        };
        let (canary, rollback) = (below(3) as u32, below(2) == 0);
        let mut sim = running(RolloutPolicy { canary, promote: Some(Millis(10_000)), rollback, ..DEADLINE });
        for step in 0..12 {
            match below(5) {
                0 => deploy(&mut sim, &format!("v{}", step + 2)),
                1 => sim.crashing = !sim.crashing,
                2 => sim.new_leader(),
                3 => {
                    let victim = sim.state.tasks.values().nth(below(4) as usize).cloned();
                    victim.into_iter().for_each(|task| sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed));
                }
                _ => sim.pass_with_decisions(below(15)),
            }
            sim.settle();
        }
        wait(&mut sim, 200);
        assert!(sim.state.deployments.is_empty(), "seed {seed}: {:?}", sim.state.apps["/web"].rollout);
    }
}

#[test]
fn a_first_or_lower_limit_of_memory_has_canaries() {
    for (mem, limit) in [([0, 64], [None, None]), ([64, 64], [Some(512), Some(128)])] {
        let mut sim = running(RolloutPolicy::default());
        for (turn, policy) in [RolloutPolicy::default(), CANARY].into_iter().enumerate() {
            sim.pass(1000);
            sim.put(|app| {
                (app.resources.mem_bytes, app.options.limits.mem_bytes) =
                    (mem[turn] << 20, limit[turn].map(|mib: u64| mib << 20));
                app.rollout = policy;
            });
            sim.settle();
        }
        assert_eq!(programs(&sim, "/web"), "v1 v1 v1 v1", "{mem:?} {limit:?}");
    }
}

#[test]
fn an_instance_of_a_removed_version_is_not_resized() {
    let mut sim = running(CANARY);
    let bounds = crate::state::Bounds { app_versions: 2, ..sim.state.bounds };
    assert_eq!(sim.apply(Command::SetBounds { bounds, at: sim.now }).result, Ok(()));
    deploy(&mut sim, "v2");
    sim.put_by_force(|app| (app.program, app.instances, app.resources.mem_bytes) = (Program::Shell("v1".into()), 4, 256 << 20));
    sim.settle();
    assert_eq!(programs(&sim, "/web"), "v1 v1 v1 v1");
}

#[test]
fn a_full_state_loses_the_old_versions_that_no_rollout_needs() {
    let mut sim = running(CANARY);
    sim.put(|app| (app.env, app.rollout.canary) = ([("X".into(), "x".repeat(20_000))].into(), 0));
    sim.settle();
    sim.put(|app| (app.program, app.rollout) = (Program::Shell("v2".into()), CANARY));
    for instances in [0, 1, 0] {
        sim.put_app("/other", |app| app.instances = instances, true);
    }
    let bounds = crate::state::Bounds { state_bytes: Some(sim.state.size().needed), ..sim.state.bounds };
    assert_eq!(sim.apply(Command::SetBounds { bounds, at: sim.now }).result, Ok(()));
    assert_eq!(["/web", "/other"].map(|app| sim.state.apps[app].versions.len()), [2, 1]);
}

#[test]
fn a_canary_gets_other_cpus_while_it_runs() {
    let mut sim = running(CANARY);
    deploy(&mut sim, "v2");
    let before: Vec<TaskId> = sim.state.tasks.keys().cloned().collect();
    sim.pass(1000);
    sim.put_by_force(|app| app.resources.cpus_milli = 700);
    sim.settle();
    assert_eq!(Vec::from_iter(sim.state.tasks.keys().cloned()), before);
    let resized = sim.state.tasks.values().filter(|task| task.spec.resources.cpus_milli == 700);
    assert_eq!(resized.map(|task| &task.spec.program).collect::<Vec<_>>(), [&Program::Shell("v2".into())]);
    request(&mut sim, RolloutStep::Promote);
    assert_eq!(programs(&sim, "/web"), "v2 v2 v2");
}
