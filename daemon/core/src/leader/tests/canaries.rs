//! Rollouts with canaries, deadlines, pauses and rollbacks. The leader is lost every 20 seconds.

use super::*;
use crate::decide::rollout_steps;
use crate::model::rollout::{RolloutPolicy, RolloutStep};
use crate::model::task::Task;

const DEADLINE: RolloutPolicy = RolloutPolicy { deadline: Some(Millis(30_000)), canary: 0, promote: None, rollback: false };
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
