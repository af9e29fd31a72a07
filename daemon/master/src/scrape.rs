//! Renders `/metrics`, with the values that are computed from the state for each scrape. Also counts leader changes.

use crate::agents::Agents;
use crate::clock;
use crate::config::MasterConfig;
use crate::metrics;
use drover_api::drover::TaskState;
use drover_consensus::{Consensus, MemberRole};
use drover_core::leader::LaunchQueue;
use drover_core::model::cluster::agent::Reachability;
use drover_core::model::jobs::job::RunState;
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use drover_telemetry::{Format, PROCESS, Samples, observe_process};
use std::collections::BTreeMap;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The text of `/metrics`. `samples`: those that the caller has computed.
pub(crate) fn page(
    mut samples: Samples,
    consensus: &Consensus,
    agents: &Agents,
    launch_queue: &watch::Receiver<LaunchQueue>,
    config: &MasterConfig,
    format: Format,
) -> String {
    observe_process(&mut samples, env!("CARGO_PKG_VERSION"));
    observe_consensus(&mut samples, consensus, config);
    if consensus.has_caught_up() {
        observe_outbox(&mut samples, &consensus.copy().1, clock::now());
        observe_leader(&mut samples, consensus, agents, &launch_queue.borrow());
        observe_state(&mut samples, &consensus.copy().1, clock::now());
    }
    drover_telemetry::page(&[metrics::MASTER, drover_consensus::METRICS, PROCESS], samples, format)
}

fn flag(value: bool) -> f64 {
    if value { 1.0 } else { 0.0 }
}

fn observe_consensus(samples: &mut Samples, consensus: &Consensus, config: &MasterConfig) {
    let numbers = consensus.metrics();
    samples.put(&metrics::TERM, [], numbers.term as f64);
    let indexes = [
        (&metrics::LOG_INDEX, numbers.last_log_index),
        (&metrics::APPLIED_INDEX, numbers.applied_index),
        (&metrics::SNAPSHOT_INDEX, numbers.snapshot_index),
        (&metrics::PURGED_INDEX, numbers.purged_index),
    ];
    for (metric, index) in indexes {
        samples.put(metric, [], index.unwrap_or(0) as f64);
    }
    let snapshot = std::fs::metadata(config.data_dir.join("master/raft/snapshot"));
    samples.put(&metrics::SNAPSHOT_BYTES, [], snapshot.map_or(0, |file| file.len()) as f64);
    let leadership = consensus.leadership().borrow().clone();
    samples.put(&metrics::IS_LEADER, [], flag(leadership.is_me));
    samples.put(&metrics::HAS_LEADER, [], flag(leadership.leader.is_some()));
    let mut by_role = zeros(&["leader", "follower", "learner"]);
    for member in consensus.members() {
        let role = match member.role {
            MemberRole::Leader => "leader",
            MemberRole::Follower => "follower",
            MemberRole::Learner => "learner",
        };
        *by_role.entry(role).or_default() += 1;
        if member.name == config.name {
            continue;
        }
        if let Some(lag) = member.lag {
            samples.put(&metrics::LAG, [&member.name], lag as f64);
        }
        if let Some(ago) = member.seen_ago_ms {
            samples.put(&metrics::SEEN, [&member.name], ago as f64 / 1000.0);
        }
    }
    for (role, count) in by_role {
        samples.put(&metrics::MEMBERS, [role], f64::from(count));
    }
}

fn observe_outbox(samples: &mut Samples, state: &ClusterState, now: Timestamp) {
    for name in state.notifiers.keys() {
        let notices = state.outbox.queues.get(name).map(|queue| &queue.notices);
        let oldest = notices.and_then(|notices| notices.values().next());
        samples.put(&metrics::NOTICES, [name.as_str()], notices.map_or(0, |notices| notices.len()) as f64);
        samples.put(&metrics::NOTICE_AGE, [name.as_str()], oldest.map_or(0.0, |notice| now.since(notice.at).0 as f64 / 1000.0));
    }
}

fn observe_leader(samples: &mut Samples, consensus: &Consensus, agents: &Agents, queue: &LaunchQueue) {
    if !consensus.leadership().borrow().is_me {
        return;
    }
    let now = clock::now();
    samples.put(&metrics::WAITING_REQUESTS, [], queue.len() as f64);
    samples.put(&metrics::WAITING_TASKS, [], queue.iter().map(|(_, entry)| f64::from(entry.count)).sum());
    let oldest = queue.iter().map(|(_, entry)| entry.since).min();
    samples.put(&metrics::WAITING_AGE, [], oldest.map_or(0.0, |since| now.since(since).0 as f64 / 1000.0));
    samples.put(&metrics::AGENTS_CONNECTED, [], agents.connected() as f64);
    for (host, record) in consensus.copy().1.certificates.hosts.iter().filter(|(_, record)| record.is_used) {
        let served = record.served();
        samples.put(&metrics::CERTIFICATE_EXPIRY, [host.as_str()], served.map_or(0.0, |one| one.not_after.0 as f64 / 1000.0));
        samples.put(&metrics::CERTIFICATE_WARNING, [host.as_str()], flag(served.is_some_and(|one| one.expiring_at() <= now)));
    }
    let last_contacts = agents.last_contacts();
    let oldest_contact = consensus.read(|state| {
        let up = state.agents.iter().filter(|(_, agent)| agent.is_up());
        up.filter_map(|(id, _)| last_contacts.get(id)).min().copied()
    });
    samples.put(
        &metrics::HEARTBEAT_AGE,
        [],
        oldest_contact.map_or(0.0, |at| clock::time_and_monotonic().monotonic.saturating_sub(at).as_secs_f64()),
    );
}

fn observe_state(samples: &mut Samples, state: &ClusterState, now: Timestamp) {
    samples.put(&metrics::APPS, [], state.apps.len() as f64);
    samples.put(&metrics::INSTANCES, [], state.apps.values().map(|record| f64::from(record.wanted())).sum());
    samples.put(&metrics::DEPLOYMENTS, [], state.deployments.len() as f64);
    let size = state.size();
    samples.put(&metrics::STATE_BYTES, ["needed"], size.needed as f64);
    samples.put(&metrics::STATE_BYTES, ["old-versions"], size.old_versions as f64);
    if let Some(max) = size.max {
        samples.put(&metrics::STATE_BYTES_MAX, [], max as f64);
    }
    samples.put(&metrics::TOKENS, [], state.unexpired_tokens(now) as f64);
    let disabled = state.jobs.values().filter(|entry| entry.job.disabled).count();
    samples.put(&metrics::JOBS, ["disabled"], disabled as f64);
    samples.put(&metrics::JOBS, ["enabled"], (state.jobs.len() - disabled) as f64);

    let mut runs = zeros(&["queued", "active", "ended"]);
    for run in state.runs.values() {
        let label = match run.state {
            RunState::Queued { .. } => "queued",
            RunState::Active { .. } => "active",
            // Only the attempt has terminated. The state contains no run that is `Done`.
            RunState::AttemptEnded { .. } | RunState::Done { .. } => "ended",
        };
        *runs.entry(label).or_default() += 1;
    }
    for (label, count) in runs {
        samples.put(&metrics::RUNS, [label], f64::from(count));
    }

    let mut tasks = zeros(&["staging", "starting", "running", "killing", "unreachable"]);
    let mut allocated = Scalars::default();
    for task in state.tasks.values() {
        *tasks.entry(TaskState::from(task.state).label()).or_default() += 1;
        allocated = allocated.plus(&task.allocation.total());
    }
    for (label, count) in tasks {
        samples.put(&metrics::TASKS, [label], f64::from(count));
    }

    let mut total = Scalars::default();
    let mut agents = zeros(&["up", "unreachable", "absent", "down"]);
    for agent in state.agents.values() {
        let label = match agent.reachability {
            Reachability::Up => {
                total = total.plus(&agent.info.resources.total());
                "up"
            }
            Reachability::Unreachable(_) => "unreachable",
            Reachability::Absent(_) => "absent",
            Reachability::Down(_) => "down",
        };
        *agents.entry(label).or_default() += 1;
    }
    for (label, count) in agents {
        samples.put(&metrics::AGENTS, [label], f64::from(count));
    }
    for (all, used, of) in [
        (&metrics::TOTAL_CPUS, &metrics::USED_CPUS, (|s: &Scalars| s.cpus_milli as f64 / 1000.0) as fn(&Scalars) -> f64),
        (&metrics::TOTAL_MEMORY, &metrics::USED_MEMORY, |s: &Scalars| s.mem_bytes as f64),
        (&metrics::TOTAL_DISK, &metrics::USED_DISK, |s: &Scalars| s.disk_bytes as f64),
        (&metrics::TOTAL_GPUS, &metrics::USED_GPUS, |s: &Scalars| s.gpus as f64),
    ] {
        samples.put(all, [], of(&total));
        samples.put(used, [], of(&allocated));
    }
}

/// Counts leader changes until `shutdown`.
pub(crate) async fn count_leaders(consensus: Consensus, shutdown: CancellationToken) {
    let mut leadership = consensus.leadership();
    let mut last: Option<(u64, u64)> = None;
    loop {
        let now = {
            let known = leadership.borrow_and_update();
            known.leader.as_ref().map(|leader| (known.term, leader.id))
        };
        if now.is_some() && now != last {
            metrics::LEADER_CHANGES.inc([]);
            last = now;
        }
        tokio::select! {
            changed = leadership.changed() => if changed.is_err() { return },
            () = shutdown.cancelled() => return,
        }
    }
}

/// A count for each label, so that it has a sample even if nothing is counted.
fn zeros(labels: &[&'static str]) -> BTreeMap<&'static str, u32> {
    labels.iter().map(|label| (*label, 0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::join_token::{JoinToken, NodeRole};
    use drover_core::state::Command;

    #[test]
    fn expired_and_revoked_join_tokens_do_not_count() {
        let (now, mut state) = (Timestamp(1000), ClusterState::at_newest_version());
        for (hash, expires_at) in [("usable", 1001), ("expired", 1000), ("revoked", 0)] {
            let token =
                JoinToken { role: NodeRole::Agent, expires_at: Timestamp(expires_at), uses_left: 1, creators: Vec::new() };
            let command = Command::PutJoinToken { hash: hash.into(), token, at: Timestamp(0) };
            assert_eq!(state.apply(&command).result, Ok(()));
        }
        let mut samples = Samples::default();
        observe_state(&mut samples, &state, now);
        let page = drover_telemetry::page(&[metrics::MASTER], samples, Format::Prometheus);
        assert!(page.lines().any(|line| line == "drover_master_join_tokens 1.0"), "{page}");
    }
}
