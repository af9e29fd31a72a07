//! The images that a client should have pulled before it applies a change. Then a mistyped one changes nothing, and an app that stops first is
//! also protected where the leader cannot prefetch yet.

use drover_api::drover::PlannedPull;
use drover_core::model::apps::app::App;
use drover_core::model::tasks::image::{ImageName, ImageSource};
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn of_commands(state: &ClusterState, commands: &[Command]) -> Vec<PlannedPull> {
    let changes = commands.iter().flat_map(Command::app_changes);
    let mut pulls: BTreeMap<(String, bool), BTreeSet<String>> = BTreeMap::new();
    // With `everyNode`, one node that cannot pull must not keep all others from being updated.
    let apps = changes.filter_map(|change| change.to.as_ref()).filter(|app| app.instances > 0 && !app.every_node);
    for app in apps.filter(|app| app.stops_first()) {
        let kept = state.instances_to_keep(app);
        let old =
            state.instances_of_app(&app.id).filter(|it| it.is_running() && it.version() < Some(app.last_config_change_at));
        for instance in old.filter(|it| !kept.contains(it.id())) {
            let running = instance.task().spec.image.as_ref().map(|image| &image.source.reference);
            for source in sources(app).filter(|source| source.force_pull || running != Some(&source.reference)) {
                // An archive in the Nix store has no such name.
                let Ok(name) = source.reference.parse::<ImageName>() else { continue };
                pulls.entry((name.to_string(), source.force_pull)).or_default().insert(instance.agent().to_string());
            }
        }
    }
    pulls
        .into_iter()
        .map(|((image, force), nodes)| PlannedPull { image, nodes: nodes.into_iter().collect_vec(), force })
        .collect_vec()
}

/// The images of an instance that a node pulls with its own credentials.
fn sources(app: &App) -> impl Iterator<Item = &ImageSource> {
    let others = app.options.init.iter().chain(&app.options.sidecars).filter(|one| one.pull_secret.is_none());
    let own = app.container.as_deref().filter(|own| app.options.pull_secret.is_none() && !own.source.is_system);
    own.into_iter().chain(others.filter_map(|one| one.container.as_ref())).map(|container| &container.source)
}
