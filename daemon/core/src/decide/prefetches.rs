//! An instance that stops before its replacement only does so when the node of that has the new images and store paths. Otherwise the app would be
//! down during the fetch, and stay down if it fails. For each of them, the leader launches a task that [does nothing else](OneOffKind::Prefetch).

use crate::model::ability::Ability;
use crate::model::app::App;
use crate::model::app_spec::task_spec;
use crate::model::container::ContainerOptions;
use crate::model::feature::Feature;
use crate::model::ids::{AgentId, SecretName};
use crate::model::image::Container;
use crate::model::job::LEASE_DEFAULT;
use crate::model::one_off::OneOffKind;
use crate::model::resources::Scalars;
use crate::model::store_paths;
use crate::model::task::{Program, Task, TaskSpec};
use crate::model::task_options::TaskOptions;
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;

/// The next prefetch on `agent` that the stop of an `old` instance waits for. With `everyNode` there is none: one node that cannot pull must not keep
/// all others from being updated.
pub(crate) fn missing(state: &ClusterState, record: &AppRecord, old: &Task, agent: &AgentId) -> Option<TaskSpec> {
    let (app, rollout) = (&record.app, record.rollout.as_ref()?);
    let is_supported = state.has(Feature::Prefetches) && state.agents.get(agent)?.info.can(Ability::Prefetches);
    if !is_supported || app.every_node || !old.is_running() {
        return None;
    }
    let prefetch = |line: String, container: Option<&Container>, pull_secret| {
        let container = container.map(|it| Box::new(Container { options: ContainerOptions::default(), ..it.clone() }));
        let mut bare =
            App { container, resources: Scalars::ZERO, version: app.version, ..App::new(app.id.clone(), Program::Shell(line)) };
        (bare.options.one_off, bare.options.pull_secret) = (Some(OneOffKind::Prefetch), pull_secret);
        TaskSpec { lease: Some(LEASE_DEFAULT), ..task_spec(&bare, &old.id, &[], &old.host) }
    };
    let paths = store_paths::of_app(app).difference(&store_paths::of_task(&old.spec)).join(" ");
    let of_paths = (!paths.is_empty()).then(|| prefetch(format!(": {paths}"), None, None));
    let others = app.options.all_sidecars().filter_map(|one| Some((one.container.as_ref()?, &one.pull_secret)));
    let images = app.container.as_deref().map(|own| (own, &app.options.pull_secret)).into_iter().chain(others);
    // A node keeps an image for the secret that has pulled it.
    let has_same_secrets = pull_secrets(&app.options).eq(pull_secrets(&old.spec.options));
    let new = images
        .filter(|(it, _)| it.source.force_pull || !has_same_secrets || !old.spec.template().images().contains(&it.source));
    let mut all = of_paths.into_iter().chain(new.map(|(it, secret)| prefetch(":".to_owned(), Some(it), secret.clone())));
    all.find(|spec| spec.prefetched().is_some_and(|what| !rollout.prefetched.contains(&(agent.clone(), what.to_owned()))))
}

fn pull_secrets(options: &TaskOptions) -> impl Iterator<Item = Option<&SecretName>> {
    let all = options.all_sidecars().map(|one| &one.pull_secret).chain([&options.pull_secret]);
    all.map(|secret| secret.as_ref().map(|secret| &secret.name))
}
