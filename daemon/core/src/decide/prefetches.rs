//! An instance that stops before its replacement only does so when the node of that has the new images and store paths. Otherwise the app would be
//! down during the fetch, and stay down if it fails. For each of them, the leader launches a task that [does nothing else](OneOffKind::Prefetch).

use crate::model::apps::app::App;
use crate::model::apps::app_spec::task_spec;
use crate::model::apps::one_off::OneOffKind;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AgentId, SecretName, TaskId};
use crate::model::jobs::job::LEASE_DEFAULT;
use crate::model::tasks::container::ContainerOptions;
use crate::model::tasks::image::{Container, ImageSource};
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::store_paths;
use crate::model::tasks::task::{Program, Task, TaskSpec};
use crate::model::tasks::task_options::TaskOptions;
use crate::model::volumes::volume_transfer::MOVE_VARIABLE;
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;
use std::collections::BTreeSet;

/// The next prefetch on `agent` that the stop of an `old` instance waits for.
pub(crate) fn missing(state: &ClusterState, record: &AppRecord, old: &Task, agent: &AgentId) -> Option<TaskSpec> {
    let is_supported = state.has(Feature::Prefetches) && state.agents.get(agent)?.info.can(Ability::Prefetches);
    // The replacement of a lost instance is about to serve.
    let serves = old.is_running() || record.rollout.as_ref().is_some_and(|rollout| old.app_version() == rollout.healthy);
    if !is_supported || !serves || !record.may_prefetch() {
        return None;
    }
    let mut all = of_app(&record.app, Some(old)).into_iter();
    all.find(|spec| spec.prefetched().is_some_and(|what| !record.prefetched.contains(&(agent.clone(), what.to_owned()))))
}

/// The prefetches for the instance that follows `old`. Without that, it follows its volumes to a node that may have nothing.
pub(super) fn of_app(app: &App, old: Option<&Task>) -> Vec<TaskSpec> {
    let (id, host) = old.map_or_else(|| (TaskId::of_app(&app.id, "prefetch"), ""), |old| (old.id.clone(), old.host.as_str()));
    let prefetch = |line: String, container: Option<&Container>, pull_secret| {
        let container = container.map(|it| Box::new(Container { options: ContainerOptions::default(), ..it.clone() }));
        let mut bare =
            App { container, resources: Scalars::ZERO, version: app.version, ..App::new(app.id.clone(), Program::Shell(line)) };
        (bare.options.one_off, bare.options.pull_secret) = (Some(OneOffKind::Prefetch), pull_secret);
        if old.is_none() {
            bare.env.insert(MOVE_VARIABLE.to_owned(), String::new());
        }
        TaskSpec { lease: Some(LEASE_DEFAULT), ..task_spec(&bare, &id, &[], host) }
    };
    let present = old.map(|old| store_paths::of_task(&old.spec)).unwrap_or_default();
    let paths = store_paths::of_app(app).difference(&present).join(" ");
    let of_paths = (!paths.is_empty()).then(|| prefetch(format!(": {paths}"), None, None));
    let others = app.options.all_sidecars().filter_map(|one| Some((one.container.as_ref()?, &one.pull_secret)));
    let images = app.container.as_deref().map(|own| (own, &app.options.pull_secret)).into_iter().chain(others);
    // A node keeps an image for the secret that has pulled it.
    let old = old.filter(|old| pull_secrets(&app.options).eq(pull_secrets(&old.spec.options)));
    let new = images
        .filter(|(it, _)| it.source.force_pull || old.is_none_or(|old| !old.spec.template().images().contains(&it.source)));
    of_paths.into_iter().chain(new.map(|(it, secret)| prefetch(":".to_owned(), Some(it), secret.clone()))).collect_vec()
}

/// The nodes that have prefetched something for this version of an app, and wait for its instance.
pub(crate) fn nodes(state: &ClusterState, app: &App) -> Vec<AgentId> {
    done(state, app).into_iter().flatten().map(|(agent, _)| agent).dedup().cloned().collect_vec()
}

/// Keeps an instance from asking the registry again for what its node has just prefetched.
pub(crate) fn skip_pulls(state: &ClusterState, app: &App, agent: &AgentId, spec: &mut TaskSpec) {
    let Some(done) = done(state, app).filter(|done| !done.is_empty()) else { return };
    let skip = |source: &mut ImageSource| source.force_pull &= !done.contains(&(agent.clone(), source.reference.clone()));
    spec.image.iter_mut().for_each(|image| skip(&mut image.source));
    let TaskOptions { init, sidecars, .. } = &mut *spec.options;
    init.iter_mut().chain(sidecars.iter_mut()).filter_map(|one| one.container.as_mut()).for_each(|it| skip(&mut it.source));
}

fn done<'a>(state: &'a ClusterState, app: &App) -> Option<&'a BTreeSet<(AgentId, String)>> {
    Some(&state.apps.get(&app.id).filter(|record| record.app.version == app.version)?.prefetched)
}

fn pull_secrets(options: &TaskOptions) -> impl Iterator<Item = Option<&SecretName>> {
    let all = options.all_sidecars().map(|one| &one.pull_secret).chain([&options.pull_secret]);
    all.map(|secret| secret.as_ref().map(|secret| &secret.name))
}
