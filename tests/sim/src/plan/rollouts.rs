//! Rollouts in plans: new versions of an app, their policy and `beforeDeploy`, and what clients do with them.

use super::{Fault, Ms, Program, Release, Request, RolloutAction};
use crate::rng::Rng;
use drover_core::model::apps::rollout::RolloutPolicy;
use drover_core::model::time::Millis;

/// Gives new versions and a policy to the first app of some plans. The leader may die at a step of these rollouts.
pub(super) fn add_requests(faults_end_at: Ms, requests: &mut Vec<(Ms, Request)>, faults: &mut Vec<(Ms, Fault)>, rng: &mut Rng) {
    let apps = requests.iter_mut().filter(|(_, request)| matches!(request, Request::PutApp { .. }));
    let Some((at, first)) = apps.min_by_key(|(at, _)| *at).filter(|_| rng.chance(300)) else { return };
    let Request::PutApp { app, instances, program, writes, .. } = first else { return };
    // Only an app that has come up has canaries, and something to return to.
    if rng.chance(800) {
        (*instances, *program) = ((*instances).max(1), Program::Forever);
        *writes &= rng.chance(300);
    }
    let (mut at, app, first) = (*at, *app, first.clone());
    let (mut policy, commands) = (random_policy(rng), rng.pick(&[0, 800, 1000]));
    let command = rng.chance(commands / 2).then(|| random_command(900, rng));
    for (_, request) in requests.iter_mut().filter(|(_, it)| matches!(it, Request::PutApp { app: id, .. } if *id == app)) {
        set_release(request, 0, policy, command);
    }
    let count = rng.range(1, 4);
    for number in 1..=count {
        at += rng.range(500, (faults_end_at - at).max(1_000) / (count - number + 2) * 2 + 500);
        if at + 1_000 >= faults_end_at {
            return;
        }
        let mut next = first.clone();
        if let Request::PutApp { program, force, .. } = &mut next {
            (*program, *force) = (if rng.chance(400) { Program::Forever } else { Program::random(rng) }, rng.chance(900));
        }
        if rng.chance(200) {
            policy = random_policy(rng);
        }
        // With the number before, only the command or the policy may be new.
        let release = number as u8 - u8::from(rng.chance(150));
        set_release(&mut next, release, policy, rng.chance(commands).then(|| random_command(600, rng)));
        requests.push((at, next));
        for (action, share) in [(RolloutAction::Pause, 300), (RolloutAction::Resume, 300), (RolloutAction::Promote, 400)] {
            if rng.chance(share) {
                requests.push(((at + rng.range(0, 15_000)).min(faults_end_at), Request::Rollout { app, action }));
            }
        }
        if rng.chance(400) {
            faults.push((at, Fault::KillLeaderAfter { entries: rng.range(1, 20), delay: rng.pick(&[0, 20]), down: 2_000 }));
        }
    }
}

/// A `beforeDeploy` that succeeds with this probability in thousandths.
fn random_command(success: u64, rng: &mut Rng) -> Program {
    let after = rng.range(10, 8_000);
    match rng.chance(success) {
        true => Program::Exits { after, status: 0 },
        false => rng.pick(&[Program::Exits { after, status: 1 }, Program::Exits { after, status: 2 }, Program::Missing]),
    }
}

fn random_policy(rng: &mut Rng) -> RolloutPolicy {
    let deadline = rng.chance(700).then(|| Millis(rng.range(3_000, 25_000)));
    RolloutPolicy {
        deadline,
        canary: rng.pick(&[0, 1, 1, 2]),
        promote: rng.chance(600).then(|| Millis(rng.range(1_000, 10_000))),
        rollback: rng.chance(500),
        max_errors: None,
        // In half of them. Copies only expire by their number, because an idle cluster must write nothing.
        keep_data: deadline.filter(|time| time.0.is_multiple_of(2)).map(|_| Millis::from_secs(30 * 86_400)),
    }
}

/// Leaves out the parts of the policy that the API rejects for this definition.
fn set_release(request: &mut Request, number: u8, mut rollout: RolloutPolicy, before_deploy: Option<Program>) {
    let Request::PutApp { release, writes, mounts, every_node, .. } = request else { return };
    if *writes || *every_node || !mounts.is_empty() || rollout.canary == 0 {
        (rollout.canary, rollout.promote) = (0, None);
        rollout.rollback &= rollout.deadline.is_some();
    }
    *release = Some(Box::new(Release { number, rollout, before_deploy }));
}
