//! Apps that share a volume need one node, and so do the apps that share other volumes with these. The first task of any of them chooses it
//! for all.

use crate::decide::data_nodes::{allowed_by_name, with_data};
use crate::decide::matcher::{Requirements, count_tasks, fits};
use crate::decide::volume_places::VolumePlaces;
use crate::model::apps::app::App;
use crate::model::cluster::agent::Agent;
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::Task;
use crate::model::tasks::template::Template;
use crate::model::volumes::volume::{VolumeOwner, VolumeRequest};
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeMap;
use std::iter::empty;
use std::sync::Arc;

/// [`VolumePlaces::of`], with the nodes that are right for the others if the task is the first with its shared volumes.
pub(crate) fn volume_places(
    state: &ClusterState,
    user: &VolumeOwner,
    template: Template<'_>,
    instances: u32,
    is_gone: &dyn Fn(&Task) -> bool,
) -> Option<VolumePlaces> {
    let requests = &template.options.volumes;
    let mut places = VolumePlaces::of(state, user, template, instances, is_gone)?;
    if places.has_fresh() && requests.iter().any(|request| request.is_shared) {
        let apps = connected(state, user, requests);
        let with_data = apps.iter().find_map(|app| node_with_data(state, app));
        let nodes = with_data.map_or_else(|| nodes_for_all(state, &apps), |node| vec![node]);
        places.choose_for(apps.into_iter().map(owner_of), &nodes);
    }
    Some(places)
}

/// What all instances of these apps take of a node.
fn room(apps: &[&App]) -> Scalars {
    let tasks = apps.iter().flat_map(|app| std::iter::repeat_n(app.template().room(), app.instances as usize));
    tasks.fold(Scalars::ZERO, |sum, task| sum.plus(&task))
}

fn owner_of(app: &App) -> VolumeOwner {
    VolumeOwner::App(app.id.clone())
}

/// The apps that must be on the node of these volumes.
fn connected<'a>(state: &'a ClusterState, user: &VolumeOwner, requests: &[VolumeRequest]) -> Vec<&'a App> {
    let owners = |user: &VolumeOwner, requests: &[VolumeRequest]| {
        requests.iter().filter_map(|request| request.sharing_owner(user)).collect_vec()
    };
    let mut users: BTreeMap<VolumeOwner, Vec<&App>> = BTreeMap::new();
    for app in state.apps_below(user.group().as_str()).map(|record| &record.app) {
        owners(&owner_of(app), &app.options.volumes).into_iter().for_each(|owner| users.entry(owner).or_default().push(app));
    }
    let (mut open, mut found) = (owners(user, requests), BTreeMap::new());
    while let Some(owner) = open.pop() {
        for app in users.remove(&owner).into_iter().flatten().filter(|app| found.insert(&app.id, *app).is_none()) {
            open.extend(owners(&owner_of(app), &app.options.volumes));
        }
    }
    found.into_values().collect_vec()
}

fn node_with_data<'a>(state: &'a ClusterState, app: &App) -> Option<&'a Agent> {
    let site = state.volume_site(&owner_of(app), &app.options.volumes, 0, &|_| true);
    let of_paths = || with_data(state, app).into_iter().find(|agent| app.is_exclusive() && allowed_by_name(app)(agent));
    site.agent().and_then(|id| state.agents.get(id)).or_else(of_paths)
}

/// The nodes that take each app, and of these only those with room for all if there are any.
fn nodes_for_all<'a>(state: &'a ClusterState, apps: &[&App]) -> Vec<&'a Agent> {
    let mut nodes = state.agents.values().collect_vec();
    for app in apps {
        let needs = Requirements::of_app(app, None, Arc::default());
        let counts = count_tasks(&needs, empty(), empty(), |_| None, BTreeMap::new());
        nodes.retain(|agent| fits(&needs, &counts, agent, &state.free_on(&agent.info.id), 1));
    }
    let room = room(apps);
    let large = nodes.iter().copied().filter(|agent| state.free_on(&agent.info.id).total().contains(&room)).collect_vec();
    if large.is_empty() { nodes } else { large }
}
