//! A version that never starts, of an app with `keepData`. The leader is lost after each entry that its rollout writes.

use drover_core::model::apps::rollout::RolloutPolicy;
use drover_core::model::event::EventKind;
use drover_core::model::time::Millis;
use drover_core::model::volumes::volume_change::VolumeEvent;
use drover_sim::{Fault, Mount, Ms, Options, Plan, Program, Release, Request, run};

/// When the bad version is applied. Release 0 is up by then.
const START: Ms = 15_000;

fn put_app(number: u8, program: Program) -> Request {
    let (deadline, keep_data) = (Some(Millis(15_000)), Some(Millis::from_secs(86_400)));
    let rollout = RolloutPolicy { deadline, rollback: true, keep_data, ..RolloutPolicy::default() };
    Request::PutApp {
        app: 0,
        instances: 1,
        program,
        cpus_milli: 100,
        min_health: 0,
        max_over: 0,
        unreachable: None,
        unique: false,
        force: false,
        checker: None,
        writes: false,
        mounts: vec![Mount { name: "data".into(), of: None, is_read_only: false }],
        on_network: false,
        every_node: false,
        release: Some(Box::new(Release { number, rollout, before_deploy: None })),
        steps: Vec::new(),
    }
}

#[test]
fn code_and_data_return_wherever_the_leader_dies() {
    for entries in 1.. {
        let requests = vec![(8_000, put_app(0, Program::Forever)), (START, put_app(1, Program::Missing))];
        let faults = vec![(START - 1, Fault::KillLeaderAfter { entries, delay: 0, down: 5_000 })];
        let plan = Plan { seed: 0, masters: 3, agents: 2, faults_end_at: 90_000, requests, faults, frameworks: Vec::new() };
        let report = run(&plan, Options { is_scripted: true, ..Options::default() });
        assert_eq!(report.failure, None, "entry {entries}");
        let steps = report.events.iter().filter_map(|event| match &event.kind {
            EventKind::VolumeChanged { event: step @ (VolumeEvent::Kept | VolumeEvent::Adopted), .. } => Some(step.label()),
            EventKind::RolloutChanged { state, .. } => Some(state.as_str()),
            _ => None,
        });
        assert_eq!(
            (steps.collect::<Vec<_>>(), report.running.len()),
            (vec!["kept", "adopted", "rolled-back"], 1),
            "entry {entries}"
        );
        // The rollout has no further entry, so this run had no fault.
        if report.coverage.fatal_entries == 0 {
            assert!(entries > 6, "it has hardly any steps");
            break;
        }
    }
}
