//! The `init` and the `sidecars` of apps in plans.

use super::{Ms, Program, Request, Step};
use crate::rng::Rng;

/// Gives them to most definitions of one app in some plans. They only fail in an app whose own program does not run for ever, because the
/// recovery expects all instances of the others.
pub(super) fn add_to_apps(requests: &mut [(Ms, Request)], rng: &mut Rng) {
    let chosen = rng.chance(300).then(|| rng.range(0, 1) as u8);
    for (_, request) in requests {
        let Request::PutApp { app, program, steps, release: None, .. } = request else { continue };
        if chosen != Some(*app) || !rng.chance(850) {
            continue;
        }
        let may_fail = !matches!(program, Program::Forever | Program::Stubborn);
        for _ in 0..rng.range(0, 2) {
            let status = i32::from(may_fail && rng.chance(200));
            steps.push(Step::Init(Program::Exits { after: rng.range(10, 1_500), status }));
        }
        for _ in 0..rng.range(1, 2) {
            let program = if may_fail { Program::random(rng) } else { rng.pick(&[Program::Forever, Program::Stubborn]) };
            steps.push(Step::Sidecar(program));
        }
    }
}
