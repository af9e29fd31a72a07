//! The store paths that the replicated state names.

use drover_api::store_paths::{StorePath, of_app, of_run, of_task};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Named {
    /// Those of tasks, of jobs, of apps, and of the versions to which a failed deployment returns.
    pub(super) current: Vec<String>,
    /// Those of all stored versions of apps, the newest version first.
    pub(super) versions: Vec<Vec<String>>,
}

impl Named {
    pub(super) fn by(state: &ClusterState) -> Self {
        let texts = |paths: BTreeSet<StorePath>| paths.iter().map(ToString::to_string).collect_vec();
        let (mut current, mut versions) = (BTreeSet::new(), BTreeMap::<_, BTreeSet<_>>::new());
        for record in state.apps.values() {
            let healthy = record.rollout.as_ref().and_then(|rollout| rollout.healthy);
            current.extend(of_app(&record.app));
            for app in record.versions.values() {
                let paths = if healthy == Some(app.version) { &mut current } else { versions.entry(app.version).or_default() };
                paths.extend(of_app(app));
            }
        }
        current.extend(state.deployments.values().flat_map(|one| one.originals.values().flatten()).flat_map(of_app));
        current.extend(state.jobs.values().flat_map(|entry| of_run(&entry.job, &[])));
        current.extend(state.jobs.values().flat_map(|entry| &entry.record.pending).flat_map(|it| of_run(&it.job, &[])));
        current.extend(state.tasks.values().flat_map(|task| of_task(&task.spec)));
        Self { current: texts(current), versions: versions.into_values().rev().map(texts).collect() }
    }
}
