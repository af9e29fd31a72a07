//! Instances are spread again after an outage, and the loss of a node costs what `drover plan --without` has predicted.

use drover_core::model::ids::{AgentId, AppId};
use drover_core::model::time::Timestamp;
use drover_core::requests::dry_run::DryRun;
use drover_core::requests::dry_run::loss::Loss;
use drover_core::state::ClusterState;
use drover_sim::{Crash, EPOCH, Fault, Mount, Ms, Options, Place, Plan, Program, Report, Request, run};
use std::collections::BTreeMap;

const AGENTS: usize = 3;

/// The default of the masters.
const SPREAD_AFTER: Ms = 600_000;

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Plain,
    Unique,
    Patient,
    WithVolume,
    Writing,
    EveryNode,
}

fn put_app(app: usize, kind: Kind, instances: u32, cpus_milli: u64) -> (Ms, Request) {
    let volume = Mount { name: "data".into(), of: None, is_read_only: false };
    let request = Request::PutApp {
        app: app as u8,
        instances,
        program: Program::Forever,
        cpus_milli,
        min_health: 1000,
        max_over: 1000,
        unreachable: Some(if kind == Kind::Patient { (10_000, 20_000) } else { (0, 0) }),
        unique: matches!(kind, Kind::Unique | Kind::Writing),
        force: true,
        checker: None,
        writes: kind == Kind::Writing,
        mounts: Vec::from_iter((kind == Kind::WithVolume).then_some(volume)),
        on_network: false,
        every_node: kind == Kind::EveryNode,
        release: None,
        steps: Vec::new(),
    };
    (8_000 + 2_000 * app as Ms, request)
}

fn power_cut(at: Ms, place: Place, down: Ms) -> (Ms, Fault) {
    (at, Fault::PowerCut { place, crash: Crash::Now, down })
}

fn play(plan: &Plan) -> Report {
    let report = run(plan, Options { is_scripted: true, spread_after: Some(SPREAD_AFTER), ..Options::default() });
    assert_eq!(report.failure, None, "seed {}", plan.seed);
    report
}

/// The nodes of the running instances that `is_counted`, with their numbers.
fn running(state: &ClusterState, app: &AppId, is_counted: impl Fn(&str) -> bool) -> BTreeMap<AgentId, u32> {
    let mut counts = BTreeMap::new();
    let tasks = state.tasks_of_app(app).filter(|task| task.is_running() && is_counted(task.id.as_str()));
    tasks.for_each(|task| *counts.entry(task.agent.clone()).or_default() += 1);
    counts
}

/// Predicts the loss of an agent at the end of a plan, and compares that with the same run in which it is then lost.
fn lose(plan: &Plan, Report { state: before, queue, .. }: &Report, agent: usize) -> Loss {
    let (at, id) = (plan.faults_end_at, before.agents.keys().nth(agent).unwrap());
    let loss = DryRun::like(queue, before, &[], Timestamp(EPOCH + at as i64)).unwrap().losses(&[(id, true)]).remove(0);
    let mut plan = Plan { faults_end_at: at + 60_000, ..plan.clone() };
    plan.faults.push(power_cut(at, Place::Agent(agent), 120_000));
    let after = play(&plan).state;
    assert!(!after.agents[id].is_up());
    for app in before.apps.keys() {
        let was = running(before, app, |_| true);
        let stayed: u32 = running(&after, app, |task| before.tasks.contains_key(task)).values().sum();
        let new = running(&after, app, |task| !before.tasks.contains_key(task));
        let real = was.contains_key(id).then(|| (was.values().sum::<u32>() - stayed, stayed, &new));
        let predicted = loss.apps.get(app).map(|it| (it.lost, it.remaining, &it.moves));
        assert_eq!(predicted, real, "seed {}: {app} without {id}", plan.seed);
    }
    loss
}

#[test]
fn each_prediction_is_the_real_loss() {
    let kinds = [Kind::Plain, Kind::Unique, Kind::Patient, Kind::WithVolume, Kind::Writing, Kind::EveryNode];
    let (mut moved, mut missing) = (0, 0);
    for seed in 0..12 {
        let app = |app: usize| {
            let mixed = seed + app as u64;
            put_app(
                app,
                kinds[mixed as usize % kinds.len()],
                1 + (mixed * 5 / 3 % 3) as u32,
                100 + 150 * ((seed / 2 + mixed) % 5),
            )
        };
        let requests = (0..4).map(app).collect();
        let plan = Plan {
            seed,
            masters: 3,
            agents: AGENTS,
            faults_end_at: 30_000,
            requests,
            faults: Vec::new(),
            frameworks: Vec::new(),
        };
        let before = play(&plan);
        for app in (0..AGENTS).flat_map(|agent| lose(&plan, &before, agent).apps.into_values()) {
            (moved, missing) = (moved + app.moves.len(), missing + app.missing());
        }
    }
    assert!(moved > 20 && missing > 20, "{moved} have moved, {missing} have not");
}

#[test]
fn after_a_power_cut_of_all_nodes_the_loss_of_the_first_takes_no_app_down() {
    let requests = (0..2).map(|app| put_app(app, Kind::Plain, 2 + app as u32, 50)).collect();
    // The masters return with the first node.
    let masters = (0..3).map(|n| power_cut(20_000, Place::Master(n), 10_000));
    let faults = masters.chain((0..AGENTS).map(|n| power_cut(20_000, Place::Agent(n), 10_000 + 60_000 * n as Ms))).collect();
    let plan = Plan { seed: 1, masters: 3, agents: AGENTS, faults_end_at: 180_000, requests, faults, frameworks: Vec::new() };
    let remaining = |plan: &Plan| lose(plan, &play(plan), 0).apps.values().map(|app| app.remaining).collect::<Vec<_>>();
    assert_eq!(remaining(&plan), [0, 0], "the first node has all instances");
    assert_eq!(remaining(&Plan { faults_end_at: 130_000 + SPREAD_AFTER, ..plan }), [1, 1]);
}

#[test]
fn moves_of_the_leader_keep_all_invariants_during_faults() {
    let mut moves = 0;
    for seed in 0..40 {
        let mut plan = Plan::from_seed(seed);
        plan.requests.retain(|(_, request)| *request != Request::Rebalance);
        let report = run(&plan, Options { spread_after: Some(2_000), ..Options::default() });
        assert_eq!(report.failure, None, "seed {seed}");
        moves += report.coverage.moved_instances;
    }
    assert!(moves > 0);
}
