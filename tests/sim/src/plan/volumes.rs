//! Volumes in plans: which apps and jobs mount them, and what operators do with them.

use super::{BackupAction, Mount, Ms, Request, VolumeAction};
use crate::rng::Rng;

/// Gives volumes to one app and one job of some plans. Others may mount them.
pub(super) fn add_requests(agents: usize, faults_end_at: Ms, requests: &mut Vec<(Ms, Request)>, rng: &mut Rng) {
    if !rng.chance(300) {
        return;
    }
    let (owner, job_owner) = (rng.range(0, 1) as u8, rng.range(0, 2) as u8);
    let own = |name: &str| Mount { name: name.to_owned(), of: None, is_read_only: false };
    for (_, request) in requests.iter_mut() {
        let (is_owner, mounts) = match request {
            Request::PutApp { writes: false, app, mounts, .. } => (*app == owner, mounts),
            Request::PutJob { job, mounts, .. } => (*job == job_owner, mounts),
            _ => continue,
        };
        if is_owner {
            mounts.extend(
                [("data", 900), ("wal", 300)].into_iter().filter(|(_, share)| rng.chance(*share)).map(|(name, _)| own(name)),
            );
        } else if rng.chance(500) {
            let of = if rng.chance(600) { format!("app{owner}") } else { format!("job{job_owner}") };
            mounts.push(Mount { of: Some(of), is_read_only: rng.chance(500), ..own("data") });
        }
    }
    for _ in 0..rng.range(0, 4) {
        let (mut at, nth) = (rng.range(10_000, faults_end_at), rng.below(8));
        let actions = match rng.range(0, 5) {
            0 => vec![VolumeAction::Delete { is_forced: rng.chance(700) }],
            1 => vec![VolumeAction::Wipe],
            2 => vec![VolumeAction::Move { agent: rng.below(agents) }, VolumeAction::Stop, VolumeAction::Abort],
            _ => vec![
                VolumeAction::Move { agent: rng.below(agents) },
                VolumeAction::Stop,
                VolumeAction::Switch,
                VolumeAction::Switch,
            ],
        };
        for action in actions {
            requests.push((at.min(faults_end_at), Request::Volume { nth, action }));
            at += rng.range(10, 5_000);
        }
    }
    if rng.chance(700) {
        add_backups(agents, faults_end_at, requests, rng);
    }
}

/// Backups, and restores of them. Keys are replaced at any time.
fn add_backups(agents: usize, faults_end_at: Ms, requests: &mut Vec<(Ms, Request)>, rng: &mut Rng) {
    let mut actions = vec![(rng.range(3_000, 12_000), BackupAction::Init)];
    for _ in 0..rng.range(1, 4) {
        let (at, nth) = (rng.range(15_000, faults_end_at), rng.below(8));
        actions.push((at, BackupAction::Create { nth }));
        for _ in 0..rng.range(1, 2) {
            let agent = rng.chance(300).then(|| rng.below(agents));
            actions.push((at + rng.range(3_000, 30_000), BackupAction::Restore { nth, agent }));
        }
    }
    for _ in 0..rng.range(0, 2) {
        let action =
            if rng.chance(500) { BackupAction::Expose } else { BackupAction::Rotate { with_recovery_key: rng.chance(700) } };
        actions.push((rng.range(12_000, faults_end_at), action));
    }
    requests.extend(actions.into_iter().map(|(at, action)| (at.min(faults_end_at), Request::Backups(action))));
}
