//! What the registered frameworks of a run do.

use super::{FrameworkAction, FrameworkBehaviour, Ms, Program, ROLES};
use crate::rng::Rng;

/// The frameworks of a random plan. Most plans have none, because frameworks make a run longer.
pub(super) fn random_actions(faults_end_at: Ms, rng: &mut Rng) -> Vec<(Ms, FrameworkAction)> {
    let mut actions = Vec::new();
    if !rng.chance(150) {
        return actions;
    }
    for framework in 0..rng.range(1, 3) as u8 {
        let start = rng.range(3_000, 20_000);
        actions.push((start, FrameworkAction::Start { framework, behaviour: behaviour(rng) }));
        for _ in 0..rng.range(0, 4) {
            let at = rng.range(start, faults_end_at);
            match rng.range(0, 9) {
                0 | 1 => actions.push((at, FrameworkAction::FailOver { framework })),
                2 | 3 => {
                    actions.push((at, FrameworkAction::Stop { framework }));
                    if rng.chance(600) {
                        let at = (at + rng.range(100, 20_000)).min(faults_end_at);
                        actions.push((at, FrameworkAction::FailOver { framework }));
                    }
                }
                4 => actions.push((at, FrameworkAction::LoseStream { framework })),
                5 => actions.push((at, FrameworkAction::Suppress { framework })),
                6 => actions.push((at, FrameworkAction::Revive { framework })),
                7 | 8 => actions.push((at, FrameworkAction::Kill { framework, nth: rng.below(4) })),
                _ => actions.push((at, FrameworkAction::TearDown { framework })),
            }
        }
    }
    actions.sort_by_key(|(at, _)| *at);
    actions
}

fn behaviour(rng: &mut Rng) -> FrameworkBehaviour {
    FrameworkBehaviour {
        role: rng.below(ROLES.len()),
        tasks: rng.range(0, 6) as u32,
        program: Program::random(rng),
        cpus_milli: rng.range(1, 5) * 100,
        refuse: rng.pick(&[None, None, Some(0), Some(1_000), Some(5_000), Some(60_000)]),
        acknowledge_after: rng.pick(&[Some(5), Some(5), Some(500), Some(12_000), None]),
        failover_timeout: rng.pick(&[0, 5_000, 30_000]),
    }
}
