//! Warnings about the policies and owners of the jobs that a request changes.

use drover_core::model::cluster::notifier::{is_mail_address, without_name};
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::Job;
use drover_core::model::jobs::job_policies::PoolId;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeMap;

pub(super) fn of(state: &ClusterState, commands: &[Command]) -> Vec<String> {
    let changes = commands.iter().flat_map(Command::members).filter_map(|command| match command {
        Command::PutJob { job, .. } => Some((&job.name, Some(job.as_ref()))),
        Command::RemoveJob { name, .. } => Some((name, None)),
        _ => None,
    });
    let changes: BTreeMap<&JobName, Option<&Job>> = changes.collect();
    let enabled = changes.values().flatten().filter(|job| !job.disabled).filter_map(|job| {
        let (name, failures) = (&job.name, state.jobs.get(&job.name)?.record.disabled_after?);
        Some(format!(
            "job {name}: this enables it, but `disableAfter` has disabled it (failed runs in a row: {failures}); leave `disabled` out \
             to keep it so"
        ))
    });
    let owners = changes.values().flatten().filter_map(|job| mistyped_owner(job));
    enabled.chain(owners).chain(unequal_limits(state, &changes)).collect_vec()
}

/// An owner can be any text, but one with `@` expects mail.
fn mistyped_owner(job: &Job) -> Option<String> {
    let part = job.contact.split([',', ';']).find(|part| part.contains('@') && !is_mail_address(without_name(part)))?;
    Some(format!(
        "job {}: owner: {:?} is no mail address, and gets no mail; separate addresses by commas",
        job.name,
        part.trim()
    ))
}

/// A warning for each pool of a changed job whose jobs have different limits.
fn unequal_limits(state: &ClusterState, changes: &BTreeMap<&JobName, Option<&Job>>) -> Vec<String> {
    let changed = changes.values().flatten().copied();
    let mut pools: BTreeMap<PoolId, BTreeMap<u32, &JobName>> =
        changed.clone().flat_map(Job::pools).map(|(pool, _)| (pool, BTreeMap::new())).collect();
    if pools.is_empty() {
        return Vec::new();
    }
    let unchanged = state.jobs.values().map(|entry| &entry.job).filter(|job| !changes.contains_key(&job.name));
    for job in changed.chain(unchanged) {
        for (pool, limit) in job.pools() {
            if let Some(limits) = pools.get_mut(&pool) {
                limits.entry(limit).or_insert(&job.name);
            }
        }
    }
    let warnings = pools.iter().filter(|(_, limits)| limits.len() > 1).filter_map(|(pool, limits)| {
        let ((low, of_low), (high, of_high)) = (limits.first_key_value()?, limits.last_key_value()?);
        Some(format!(
            "pool {}: job {of_low} limits it to {low} and job {of_high} to {high}, so up to {high} runs are active, and each job \
             waits by its own limit; give all its jobs the same",
            pool.name
        ))
    });
    warnings.collect_vec()
}

#[cfg(test)]
mod tests {
    use crate::http::drover::apply::plan_on;
    use crate::http::drover::tests::{NOW, apply, cluster};
    use serde_json::json;

    #[test]
    fn an_owner_that_only_looks_like_an_address_gets_a_warning() {
        for (owner, count) in [("a@shop.test; Bo <b@shop.test>, the team", 0), ("a@shop.test b@shop.test", 1)] {
            let body = json!({"jobs": [{"name": "a", "cmd": "true", "schedule": "@daily", "owner": owner}]}).to_string();
            let warnings = plan_on(&cluster(&[]), body.as_bytes(), NOW).unwrap().response.warnings;
            assert_eq!(warnings.iter().filter(|warning| warning.contains("is no mail address")).count(), count, "{owner}");
        }
    }

    #[test]
    fn unequal_limits_of_a_pool_and_enabling_after_failures_get_warnings() {
        let job = |name: &str, group: &str, limit: u32| json!({"name": name, "cmd": "true", "schedule": "@daily", "group": group, "pools": {"db": limit}, "disabled": false});
        let mut state = cluster(&[]);
        apply(&mut state, json!([job("a", "/shop", 1), job("off", "/other", 9)]));
        let off = state.jobs.get_mut("off").unwrap();
        (off.job.disabled, off.record.disabled_after) = (true, Some(3));
        for (jobs, expect) in [
            (vec![job("b", "/shop", 1), job("c", "/mail", 2)], None),
            (vec![job("a", "/shop", 2), job("b", "/shop", 2)], None),
            (vec![job("b", "/shop", 2)], Some("pool db: job a limits it to 1 and job b to 2")),
            (vec![job("off", "/other", 9)], Some("job off: this enables it, but `disableAfter` has disabled it")),
        ] {
            let warnings = plan_on(&state, json!({"jobs": jobs}).to_string().as_bytes(), NOW).unwrap().response.warnings;
            assert_eq!(warnings.len(), usize::from(expect.is_some()), "{warnings:?}");
            assert!(expect.is_none_or(|start| warnings[0].starts_with(start)), "{warnings:?}");
        }
    }
}
