//! The simulation in `./check`. `./check full` also runs the ignored tests, optimised. `cargo simulate --seeds 10000` runs more seeds.

use drover_sim::{Coverage, Failure, Fault, Mutant, Options, Place, Plan, Request, run};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// Enough for every mutant to be detected.
const SEEDS: u64 = 2500;

/// Each plan in `kept` once revealed a bug; its name describes the bug.
#[test]
fn kept_plans_hold() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/kept");
    let mut count = 0;
    for file in std::fs::read_dir(directory).unwrap() {
        let path = file.unwrap().path();
        let plan: Plan = serde_json::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
        assert_eq!(run(&plan, Options::default()).failure, None, "{}", path.display());
        count += 1;
    }
    assert!(count > 0, "no plans in {directory}");
}

#[test]
fn the_first_seeds_hold() {
    seeds_hold(160);
}

#[test]
#[ignore = "takes minutes if it is optimised"]
fn all_seeds_hold() {
    seeds_hold(SEEDS);
}

fn seeds_hold(count: u64) {
    let (next, total, failed) = (AtomicU64::new(0), Mutex::new(Coverage::default()), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= count {
                        return;
                    }
                    let report = run(&Plan::from_seed(seed), Options::default());
                    total.lock().unwrap().add(&report.coverage);
                    if let Some(Failure { invariant, details, .. }) = report.failure {
                        failed.lock().unwrap().push(format!("seed {seed}: {invariant}: {details}"));
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap();
    assert!(failed.is_empty(), "{failed:#?}\ncargo simulate --seed SEED --shrink");
    let coverage = total.into_inner().unwrap();
    println!("{coverage:#?}");
    let counts = [
        coverage.leaders,
        coverage.sessions,
        coverage.snapshots,
        coverage.snapshots_installed,
        coverage.unsupported_versions,
        coverage.version_raises,
        coverage.rejected_raises,
        coverage.acknowledged,
        coverage.reads,
        coverage.fired_slots,
        coverage.skipped_slots,
        coverage.stopped_runs,
        coverage.repaired_runs,
        coverage.crashes_during_writes,
        coverage.disk_failures,
        coverage.executed,
        coverage.left_processes,
        coverage.stops,
        coverage.journal_queries,
        coverage.fetches,
        coverage.lost_messages,
        coverage.recovered_node_losses,
        coverage.kept_instances,
        coverage.resizes,
        coverage.restarts,
        coverage.canaries,
        coverage.promotions,
        coverage.paused_rollouts,
        coverage.failed_rollouts,
        coverage.rollbacks,
        coverage.successful_before_deploys,
        coverage.before_deploys - coverage.successful_before_deploys,
        coverage.starts_after_steps,
        coverage.fatal_entries,
        coverage.launches_on_every_node,
        coverage.moved_instances,
        coverage.addresses,
        coverage.returns_to_volumes,
        coverage.moved_volumes,
        coverage.deleted_volumes,
        coverage.backups,
        coverage.restores,
        coverage.continued_restores,
        coverage.rotations,
        coverage.probes,
        coverage.notices,
        coverage.unhealthy,
        coverage.drained_tasks,
        coverage.offers,
        coverage.rescinds,
        coverage.framework_tasks,
        coverage.not_launched,
        coverage.group_kills,
        coverage.updates,
        coverage.removed_frameworks,
    ];
    assert!(counts.iter().all(|count| *count > 0), "some kinds of events never happened: {coverage:#?}");
    assert!(coverage.faults.len() >= 23, "some kinds of faults never happened: {:?}", coverage.faults);
}

#[test]
fn a_leader_that_loses_wake_ups_recovers() {
    let mut missed = 0;
    for seed in 0..24 {
        let report = run(&Plan::from_seed(seed), Options { drops_wakeups: true, ..Options::default() });
        assert_eq!(report.failure, None, "cargo simulate --drop-wakeups --seed {seed} --shrink");
        missed += report.coverage.missed_wakeups;
    }
    assert!(missed > 0, "the sweep was never needed");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let hashes = |seed| run(&Plan::from_seed(seed), Options::default()).hash;
    for seed in 0..8 {
        assert_eq!(hashes(seed), hashes(seed), "seed {seed}");
    }
    assert_ne!(hashes(0), hashes(1));
}

#[test]
fn each_invariant_about_volumes_detects_its_mutant() {
    let has_volumes = |plan: &Plan| {
        let mut requests = plan.requests.iter();
        requests.any(|(_, request)| matches!(request, Request::PutApp { mounts, .. } | Request::PutJob { mounts, .. } if !mounts.is_empty()))
    };
    // The search starts at a seed that has shown the error, which saves time.
    for (mutant, first, invariant) in [
        (Mutant::DeletesOrphans, 13, "data is only deleted on request"),
        (Mutant::RemakesVolumes, 4, "no empty volume stands in for one with data"),
        (Mutant::SharesVolumes, 9, "a volume has one writer"),
        (Mutant::SwitchesUnread, 4, "a restore switches only to whole data"),
        (Mutant::DropsReplaced, 4, "no copy is lost"),
        (Mutant::ForgetsFormerBackups, 5, "a rotation loses no backup"),
    ] {
        let is_detected = |plan: &Plan| {
            let failure = run(plan, Options { mutant: Some(mutant), ..Options::default() }).failure;
            failure.is_some_and(|failure| failure.invariant == invariant)
        };
        let plan = (first..SEEDS).map(Plan::from_seed).filter(has_volumes).find(is_detected);
        println!("{mutant:?}: seed {}", plan.unwrap_or_else(|| panic!("{invariant} does not detect {mutant:?}")).seed);
    }
}

#[test]
fn a_lost_notice_is_detected() {
    let mut plans =
        (0..SEEDS).map(Plan::from_seed).filter(|plan| plan.requests.iter().any(|(_, one)| *one == Request::PutNotifier));
    let failure =
        plans.find_map(|plan| run(&plan, Options { mutant: Some(Mutant::AcknowledgesUnsent), ..Options::default() }).failure);
    assert_eq!(failure.unwrap().invariant, "each failure is notified at least once, and no other");
}

/// Another app is launched on a node that returns with an expunged task. Random plans rarely have that.
fn lost_address() -> Plan {
    serde_json::from_str(include_str!("../lost-address.json")).expect("it is a plan")
}

#[test]
fn a_shared_address_is_detected() {
    assert_eq!(run(&lost_address(), Options::default()).failure, None);
    let failure = run(&lost_address(), Options { mutant: Some(Mutant::FreesLostAddresses), ..Options::default() }).failure;
    assert_eq!(failure.unwrap().invariant, "no two live tasks share an address");
}

/// Prints which invariant detects each mutant.
#[test]
#[ignore = "takes minutes if it is optimised"]
fn every_mutant_is_detected() {
    for (name, mutant) in Mutant::ALL {
        let needs_frameworks = matches!(mutant, Mutant::AcknowledgesUnread | Mutant::KeepsSubscriptions);
        let plans = [lost_address(), crate::failovers::stopped_agent()].into_iter().chain((0..SEEDS).map(Plan::from_seed));
        let mut plans = plans.filter(|plan| !needs_frameworks || !plan.frameworks.is_empty());
        let fails = |plan: Plan| {
            let is_scripted = plan.requests.iter().any(|(_, request)| matches!(request, Request::SetFailover { .. }));
            run(&plan, Options { mutant: Some(mutant), is_scripted, ..Options::default() }).failure
        };
        let failure = plans.find_map(fails);
        let failure = failure.unwrap_or_else(|| panic!("no invariant detects {name}"));
        println!("{name}: {} ({})", failure.invariant, failure.details);
    }
}

#[test]
fn a_leader_that_reaches_only_one_master_lets_the_others_elect() {
    // The seed elects the same master each time. It must be replaced if it is the one with a minority, or the isolated one.
    let leaders = (0..5).map(|first| {
        let (master, span) = (|number: usize| Place::Master((first + number) % 5), 60_000);
        let cuts = [(0, 3), (3, 0), (0, 4), (4, 0)].map(|(from, to)| Fault::Cut { from: master(from), to: master(to), span });
        let faults = cuts.into_iter().chain([Fault::Isolate { place: master(2), span }]).map(|fault| (10_000, fault)).collect();
        let plan = Plan {
            seed: 1,
            masters: 5,
            agents: 1,
            faults_end_at: 40_000,
            requests: Vec::new(),
            faults,
            frameworks: Vec::new(),
        };
        let report = run(&plan, Options { is_scripted: true, ..Options::default() });
        assert_eq!(report.failure, None);
        report.coverage.leaders
    });
    assert_eq!(leaders.sum::<u64>(), 5 + 2);
}
