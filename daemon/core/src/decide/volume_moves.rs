//! Decisions about moves of volumes: which ones move together, and when the tasks are stopped.

use crate::decide::prefetches;
use crate::model::apps::app::App;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AgentId, VolumeId};
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::TaskSpec;
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// The tasks are stopped after this number of passes, however much they write.
const PASSES_MAX: usize = 5;

/// A pass that sends less is followed by the last one.
const REST_BYTES: u64 = 16 << 20;

/// The volumes that must be on one node with those of an instance, including these: a task mounts them together, or mounts one of them
/// together with another such volume. They may be on several nodes after the loss of one.
pub fn companions<'a>(state: &'a ClusterState, owner: &VolumeOwner, instance: u32) -> Vec<&'a Volume> {
    let apps = state.apps.iter().filter(|(_, record)| !record.app.options.volumes.is_empty());
    let jobs = state.jobs.values().map(|entry| &entry.job).filter(|job| !job.options.volumes.is_empty());
    let users = apps.map(|(id, _)| VolumeOwner::App(id.clone())).chain(jobs.map(VolumeOwner::of_job));
    // All instances of a user mount the same volumes of others.
    let mut links: Vec<Vec<&Volume>> = Vec::new();
    let mut added: Vec<&Volume> = state.volumes_of_instance(owner, instance).collect_vec();
    for user in users {
        let borrowed = state.requests_of(&user).iter().filter_map(|request| state.borrowed_volume(&user, request));
        let borrowed: Vec<&Volume> = borrowed.collect_vec();
        if user == *owner {
            added.extend(&borrowed);
        }
        if !borrowed.is_empty() {
            links.push(borrowed.into_iter().chain(state.volumes_of(&user)).collect_vec());
        }
    }
    let mut found: BTreeMap<&VolumeId, &Volume> = BTreeMap::new();
    while let Some(volume) = added.pop() {
        if found.insert(&volume.id, volume).is_none() {
            added.extend(state.volumes_of_instance(&volume.owner, volume.instance));
            added.extend(links.extract_if(.., |link| link.iter().any(|other| other.id == volume.id)).flatten());
        }
    }
    let mut found: Vec<&Volume> = found.into_values().collect_vec();
    found.sort_by_key(|volume| (&volume.owner, volume.instance, &volume.name));
    found
}

/// The instances that these volumes take with them: their own, and those of the apps that share them.
pub fn instances_with(state: &ClusterState, volumes: &[&Volume]) -> BTreeSet<(VolumeOwner, u32)> {
    let sharers = volumes.iter().flat_map(|volume| state.sharers_of(volume));
    let of_sharers = sharers.flat_map(|app| (0..app.instances).map(|number| (VolumeOwner::App(app.id.clone()), number)));
    volumes.iter().map(|volume| (volume.owner.clone(), volume.instance)).chain(of_sharers).collect()
}

/// What these volumes and one task of each of their instances take of a node. `used`: the bytes in a volume, as far as they are known.
pub fn room(state: &ClusterState, volumes: &[&Volume], used: &dyn Fn(&Volume) -> u64) -> Scalars {
    let of_task = |(owner, _): &(VolumeOwner, u32)| match owner {
        VolumeOwner::App(id) => Some(state.apps.get(id)?.app.template().room()),
        VolumeOwner::Job { name, .. } => {
            state.options_of(owner).and(state.jobs.get(name)).map(|entry| entry.job.template().room())
        }
    };
    // The room of a task includes the size in its definition.
    let beyond_definition = |volume: &&Volume| {
        let request = state.requests_of(&volume.owner).iter().find(|request| request.is_own() && request.name == volume.name);
        match request {
            Some(request) => used(volume).saturating_sub(request.size.unwrap_or(0)),
            None => used(volume).max(volume.size.unwrap_or(0)),
        }
    };
    let disk_bytes = volumes.iter().map(beyond_definition).fold(0, u64::saturating_add);
    let instances = instances_with(state, volumes);
    instances.iter().filter_map(of_task).fold(Scalars { disk_bytes, ..Scalars::default() }, |sum, task| sum.plus(&task))
}

/// The prefetches that the target of a transfer must complete before the running instances of its volumes are stopped, each with its app.
/// For a restore, also those of the instances that will start there.
pub fn prefetches<'a>(state: &'a ClusterState, volumes: &[Volume], to: &AgentId) -> Vec<(&'a App, TaskSpec)> {
    if !state.has(Feature::Prefetches) || !state.agents.get(to).is_some_and(|it| it.info.can(Ability::Prefetches)) {
        return Vec::new();
    }
    let running = volumes.iter().flat_map(|volume| state.tasks_of_volume(&volume.id)).filter(|task| task.is_running());
    // In a held rollout it returns with its own version.
    let of_running = running.filter_map(|task| {
        let record = state.apps.get(task.spec.instance_of()?)?;
        Some(record.versions.get(&task.app_version()?).unwrap_or(&record.app))
    });
    let restored = volumes.iter().filter(|volume| volume.phase.is_being_replaced()).collect_vec();
    let of_restored = instances_with(state, &restored).into_iter().filter_map(|(owner, number)| match owner {
        VolumeOwner::App(id) => state.definition_to_launch(&id).filter(|app| number < app.instances),
        VolumeOwner::Job { .. } => None,
    });
    let definitions: BTreeMap<_, &App> = of_running.chain(of_restored).map(|app| ((&app.id, app.version), app)).collect();
    let of_apps = definitions.into_values().filter_map(|own| {
        // `apply` only launches a prefetch under the current version.
        let current = &state.apps.get(&own.id)?.app;
        let all = prefetches::of_app(&App { version: current.version, ..own.clone() }, None);
        Some(all.into_iter().map(move |spec| (current, spec)))
    });
    of_apps.flatten().collect_vec()
}

/// Whether another pass while the tasks run would shorten the last one. `sent`: the bytes that each pass so far has sent.
pub fn is_worth_another_pass(sent: &[u64]) -> bool {
    match sent {
        [] => true,
        [.., last] if *last < REST_BYTES || sent.len() >= PASSES_MAX => false,
        [.., before, last] => *last < before / 2,
        [_] => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_are_repeated_while_they_get_much_shorter() {
        for (mebibytes, expected) in [
            (&[][..], true),
            (&[10], false),
            (&[2000], true),
            (&[2000, 100], true),
            (&[2000, 100, 1], false),
            (&[2000, 1500], false),
            (&[90_000, 20_000, 5000, 1000, 200], false),
        ] {
            let sent: Vec<u64> = mebibytes.iter().map(|amount: &u64| amount << 20).collect();
            assert_eq!(is_worth_another_pass(&sent), expected, "{mebibytes:?}");
        }
    }
}
