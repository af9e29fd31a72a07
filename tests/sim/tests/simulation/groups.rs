//! Groups: their changes under the faults of random plans, and their order when the leader dies at each step.

use drover_sim::{Fault, GroupAction, Options, Plan, Request, run};

fn define(front: u8, release: u8) -> Request {
    Request::Group(GroupAction::Define { data: 1, front, instances: 1, release })
}

#[test]
fn random_changes_of_a_group_survive_random_faults() {
    let mut acknowledged = 0;
    for seed in 0..40 {
        let mut plan = Plan { frameworks: Vec::new(), ..Plan::from_seed(seed) };
        let mut rng = oorandom::Rand32::new(seed);
        let mut below = |end: u8| u8::try_from(rng.rand_range(0..end.into())).expect("it is below a u8");
        plan.requests.retain(|(_, request)| *request == Request::RaiseVersion);
        for step in 1..=10 {
            let action = match below(8) {
                0 | 1 => GroupAction::Restore { nth: below(8).into() },
                2 => GroupAction::Revert,
                3 => GroupAction::Remove,
                _ => GroupAction::Define { data: below(3), front: below(3), instances: below(3).into(), release: below(3) },
            };
            // Some follow one another so closely that they cancel a deployment.
            let at = plan.faults_end_at / 7 * (step / 2 + 1) + u64::from(below(20)) * 100;
            plan.requests.push((at, Request::Group(action)));
        }
        plan.requests.sort_by_key(|(at, _)| *at);
        let report = run(&plan, Options::default());
        assert_eq!(report.failure, None, "seed {seed}");
        acknowledged += report.coverage.acknowledged;
    }
    assert!(acknowledged > 100, "only {acknowledged} changes were made");
}

#[test]
fn a_rollback_keeps_the_order_of_groups_wherever_the_leader_dies() {
    for entries in 1..16 {
        let restore = Request::Group(GroupAction::Restore { nth: 1 });
        let requests = vec![(8_000, define(2, 0)), (40_000, define(1, 1)), (80_000, restore)];
        // The client has its response by then: a repeated request would restore another version.
        let faults = vec![(80_500, Fault::KillLeaderAfter { entries, delay: 0, down: 5_000 })];
        let plan =
            Plan { seed: entries, masters: 3, agents: 2, faults_end_at: 150_000, requests, faults, frameworks: Vec::new() };
        let report = run(&plan, Options { is_scripted: true, ..Options::default() });
        assert_eq!(report.failure, None, "after {entries} entries");
        let groups: Vec<&str> = report.starts.iter().filter_map(|task| task.as_str().split('_').nth(1)).collect();
        assert_eq!(groups.join(" "), "data front front data front data front front", "after {entries} entries");
        assert_eq!(report.running.len(), 3, "the app that was removed runs again");
    }
}

#[test]
fn a_slow_app_only_delays_its_own_dependents_wherever_the_leader_dies() {
    for entries in 1..16 {
        let faults = vec![(8_500, Fault::KillLeaderAfter { entries, delay: 0, down: 5_000 })];
        let requests = vec![(8_000, define(1, 2))];
        let plan =
            Plan { seed: entries, masters: 3, agents: 2, faults_end_at: 60_000, requests, faults, frameworks: Vec::new() };
        let report = run(&plan, Options { is_scripted: true, ..Options::default() });
        assert_eq!(report.failure, None, "after {entries} entries");
        let last: Vec<&str> = report.starts.iter().skip(2).filter_map(|task| task.as_str().split('_').nth(1)).collect();
        assert_eq!(last, ["front", "side"], "after {entries} entries");
    }
}
