//! The policies of jobs in plans, and repairs.

use super::{Ms, Request};
use crate::client::{RETRY_DELAY_MAX, job_name};
use crate::rng::Rng;
use drover_core::model::jobs::job_policies::{Missed, Overlap, Policies, RunOn};
use drover_core::model::jobs::schedule;
use drover_core::model::time::{Millis, Timestamp};

/// Gives policies to the jobs of some plans, and lets clients repair them.
pub(super) fn add_requests(faults_end_at: Ms, requests: &mut Vec<(Ms, Request)>, rng: &mut Rng) {
    if !rng.chance(500) {
        return;
    }
    for (_, request) in requests.iter_mut() {
        let Request::PutJob { times, parents, epsilon_s, concurrent, mounts, policies, .. } = request else { continue };
        let drawn = random_policies(rng);
        let for_all = Policies {
            overlap: if *concurrent { Overlap::Wait } else { drawn.overlap },
            every_node: drawn.every_node && mounts.is_empty(),
            ..drawn
        };
        **policies = match parents.is_empty() {
            true => with_slot_policies(for_all, times.is_none(), *epsilon_s > 0, rng),
            false => Policies { run_on: rng.pick(&[RunOn::Success, RunOn::Failure, RunOn::Always]), ..for_all },
        };
    }
    for _ in 0..rng.range(0, 3) {
        let job = job_name(rng.range(0, 2) as u8);
        let request = match rng.range(0, 2) {
            0 => Request::Rerun { job },
            1 => Request::Backfill { job, span: rng.range(5_000, 40_000) },
            _ => Request::SkipSlot { job },
        };
        requests.push((rng.range(20_000, faults_end_at), request));
    }
}

fn random_policies(rng: &mut Rng) -> Policies {
    let backoff = rng.chance(300).then(|| rng.pick(&[1500, 3000]));
    Policies {
        overlap: rng.pick(&[Overlap::Wait, Overlap::Skip, Overlap::Replace]),
        retry_backoff_milli: backoff,
        retry_delay_max: backoff.map(|_| RETRY_DELAY_MAX),
        disable_after: rng.chance(200).then(|| rng.range(1, 3) as u32),
        pools: rng.chance(400).then(|| ("db".to_owned(), rng.range(1, 2) as u32)).into_iter().collect(),
        every_node: rng.chance(200),
        is_async: rng.chance(50),
        ..Policies::default()
    }
}

fn with_slot_policies(policies: Policies, is_endless: bool, has_epsilon: bool, rng: &mut Rng) -> Policies {
    let missed = rng.pick(&[Missed::Latest, Missed::All, if has_epsilon { Missed::Skip } else { Missed::Latest }]);
    let other = format!("R/2024-01-01T00:00:00Z/PT{}S", rng.range(10, 40));
    let other = schedule::parse(&other, "", Timestamp(0)).expect("the schedule is valid");
    Policies {
        missed,
        missed_max: (missed == Missed::All).then(|| rng.range(1, 4) as u32),
        start_deadline: rng.chance(400).then(|| Millis(rng.range(1_000, 30_000))),
        spread: rng.chance(300).then(|| Millis::from_secs(rng.range(1, 60))),
        more_schedules: (is_endless && rng.chance(300)).then_some(other).into_iter().collect(),
        ..policies
    }
}
