//! Requests of operators about quotas and nodes.

use super::{Ms, Request};
use crate::rng::Rng;

/// Roles whose quotas operators set. Apps and jobs use the first two, and frameworks the others.
pub(crate) const QUOTA_ROLES: [&str; 4] = ["apps", "jobs", "eng", "ops"];

/// Adds quotas to some plans, and agents on which nothing is to be launched.
pub(super) fn add_requests(agents: usize, faults_end_at: Ms, requests: &mut Vec<(Ms, Request)>, rng: &mut Rng) {
    if !rng.chance(100) {
        return;
    }
    for _ in 0..rng.range(1, 4) {
        let at = rng.range(5_000, faults_end_at);
        let request = match rng.range(0, 3) {
            0 | 1 => random_quota(rng),
            _ => {
                let agent = rng.below(agents);
                if rng.chance(600) {
                    requests.push((rng.range(at, faults_end_at), Request::Resume { agent }));
                }
                Request::Cordon { agent, drain_within: rng.chance(600).then(|| rng.range(0, 20_000)) }
            }
        };
        requests.push((at, request));
    }
}

fn random_quota(rng: &mut Rng) -> Request {
    let (role, limit_milli) = (rng.below(QUOTA_ROLES.len()), rng.range(0, 30) * 100);
    let guarantee_milli = if rng.chance(300) { rng.range(0, limit_milli) } else { 0 };
    Request::SetQuota { role, guarantee_milli, limit_milli: rng.chance(700).then_some(limit_milli) }
}
