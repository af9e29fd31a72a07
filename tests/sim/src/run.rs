//! Runs one plan, and reports what has happened.

use crate::world::World;
use crate::{Options, Plan, Report};
use drover_core::state::STATE_VERSION;

/// Runs a plan until it is complete or an invariant is violated.
pub fn run(plan: &Plan, options: Options) -> Report {
    let mut world = World::new(plan.clone(), options);
    let ran = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| world.run()));
    if let Err(panic) = ran {
        let message = panic.downcast_ref::<String>().cloned();
        let message = message.or_else(|| panic.downcast_ref::<&str>().map(|message| (*message).to_owned()));
        world.check(Err(("nothing panics", message.unwrap_or_default())));
    }
    let mut coverage = std::mem::take(&mut world.coverage);
    (coverage.virtual_ms, coverage.entries) = (world.now, world.reference.index());
    (coverage.returns_to_volumes, coverage.moved_volumes, coverage.deleted_volumes) = world.reference.volumes.counts;
    (coverage.launches_on_every_node, coverage.moved_instances) = world.reference.spread_counts;
    let counts = world.reference.backups.counts;
    (coverage.backups, coverage.restores) = (counts.backups, counts.restores);
    (coverage.continued_restores, coverage.rotations) = (counts.continued_restores, counts.rotations);
    coverage.addresses = world.reference.addresses.count();
    (coverage.fired_slots, coverage.kept_instances) = (world.reference.slots_fired, world.reference.kept_instances);
    (coverage.skipped_slots, coverage.stopped_runs, coverage.repaired_runs) = world.reference.policy_counts;
    (coverage.resizes, coverage.restarts) = (world.reference.resizes, world.reference.restarts);
    let counts = world.reference.rollouts.counts;
    (coverage.canaries, coverage.promotions, coverage.paused_rollouts) = (counts.canaries, counts.promotions, counts.pauses);
    (coverage.failed_rollouts, coverage.rollbacks) = (counts.failures, counts.rollbacks);
    (coverage.before_deploys, coverage.successful_before_deploys) = world.reference.before_deploys.counts;
    (coverage.starts_after_steps, coverage.stops_for_sidecars) = world.reference.steps.counts;
    coverage.group_kills = world.reference.group_kills;
    coverage.version_raises = u64::from(world.reference.state.version.0 > STATE_VERSION);
    coverage.removed_frameworks = world.reference.state.removed_frameworks.len() as u64;
    let text = serde_json::to_string(&world.reference.state).expect("the state is plain data");
    let hash = text.bytes().fold(world.hash, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
    let queue = world.leader().map(|leader| leader.launch_queue.clone()).unwrap_or_default();
    let (events, starts) = (world.reference.events.unwrap_or_default(), world.reference.starts);
    let running = world.agents.iter().flat_map(|machine| machine.systemd.up()).cloned().collect();
    let (trace, state) = (world.trace.unwrap_or_default(), world.reference.state);
    Report { failure: world.failure, coverage, hash, trace, events, starts, running, state, queue }
}
