//! Shrinks a failing plan: removes parts of it while the same invariant still fails.

use crate::{Failure, Options, Plan, run};

/// Returns the smallest plan found that violates the same invariant, and its failure.
pub fn shrink(plan: &Plan, failure: &Failure, options: Options) -> (Plan, Failure) {
    let mut best = (plan.clone(), failure.clone());
    let fails = |plan: &Plan| run(plan, options).failure.filter(|other| other.invariant == failure.invariant);
    loop {
        let before = size(&best.0);
        // Large parts first, then single items.
        for parts in [2, 4, 8, usize::MAX] {
            best = without_parts(best, parts, |plan| &mut plan.faults, &fails);
            best = without_parts(best, parts, |plan| &mut plan.requests, &fails);
            best = without_parts(best, parts, |plan| &mut plan.frameworks, &fails);
        }
        for (masters, agents) in [(1, best.0.agents), (3, best.0.agents), (best.0.masters, best.0.agents - 1)] {
            let smaller = Plan { masters, agents, ..best.0.clone() };
            if agents > 0
                && masters < best.0.masters + usize::from(agents < best.0.agents)
                && faults_have_their_machines(&smaller)
                && let Some(found) = fails(&smaller)
            {
                best = (smaller, found);
            }
        }
        if size(&best.0) >= before {
            return best;
        }
    }
}

fn size(plan: &Plan) -> usize {
    plan.faults.len() + plan.requests.len() + plan.frameworks.len() + plan.masters + plan.agents
}

fn without_parts<T: Clone>(
    mut best: (Plan, Failure),
    parts: usize,
    list: impl Fn(&mut Plan) -> &mut Vec<T>,
    fails: &impl Fn(&Plan) -> Option<Failure>,
) -> (Plan, Failure) {
    let mut from = 0;
    loop {
        let mut smaller = best.0.clone();
        let items = list(&mut smaller);
        if from >= items.len() {
            return best;
        }
        let step = (items.len() / parts).max(1);
        items.drain(from..(from + step).min(items.len()));
        match fails(&smaller) {
            Some(found) => best = (smaller, found),
            None => from += step,
        }
    }
}

/// Whether the plan contains the machine of each fault.
fn faults_have_their_machines(plan: &Plan) -> bool {
    use crate::{Fault, Place};
    let exists = |place: &Place| match place {
        Place::Master(master) => *master < plan.masters,
        Place::Agent(agent) => *agent < plan.agents,
    };
    plan.faults.iter().all(|(_, fault)| match fault {
        Fault::BadNetwork { .. }
        | Fault::Partition { .. }
        | Fault::Blackout { .. }
        | Fault::Deposed { .. }
        | Fault::KillLeader { .. }
        | Fault::KillLeaderAfter { .. } => true,
        Fault::Cut { from, to, .. } => exists(from) && exists(to),
        Fault::Isolate { place, .. }
        | Fault::Kill { place, .. }
        | Fault::PowerCut { place, .. }
        | Fault::Pause { place, .. }
        | Fault::DiskFails { place, .. }
        | Fault::ClockStep { place, .. } => exists(place),
        Fault::DiskSlow { master, .. } | Fault::Upgrade { master } | Fault::Downgrade { master } => *master < plan.masters,
        Fault::Disconnect { agent }
        | Fault::StopAgent { agent, .. }
        | Fault::Reload { agent, .. }
        | Fault::SlowClock { agent, .. }
        | Fault::BusLost { agent, .. }
        | Fault::SignalsLost { agent, .. }
        | Fault::JournalUnavailable { agent, .. }
        | Fault::StopUnit { agent, .. }
        | Fault::KillUnit { agent, .. }
        | Fault::RestartUnit { agent, .. }
        | Fault::FreezeUnit { agent, .. } => *agent < plan.agents,
    })
}
