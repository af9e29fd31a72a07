//! Apps on every node in plans, and requests to rebalance apps.

use super::{Ms, Request};
use crate::rng::Rng;

/// Gives `everyNode` to most definitions of one app in some plans, and lets clients rebalance apps in others.
pub(super) fn add_requests(faults_end_at: Ms, requests: &mut Vec<(Ms, Request)>, rng: &mut Rng) {
    let chosen = rng.chance(250).then(|| rng.range(0, 1) as u8);
    for (_, request) in requests.iter_mut() {
        if let Request::PutApp { app, every_node, unique, mounts, .. } = request
            && chosen == Some(*app)
            && mounts.is_empty()
            && rng.chance(850)
        {
            (*every_node, *unique) = (true, false);
        }
    }
    if rng.chance(500) {
        requests.extend((0..3).map(|_| (rng.range(faults_end_at / 2, faults_end_at), Request::Rebalance)));
    }
}
