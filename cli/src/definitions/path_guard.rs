//! Rejects the plan of a Compose project if the data of an absolute path would be in two places: on a node and in a volume of
//! `--paths-as-volumes`, or in two such volumes.

use crate::client::own_code;
use crate::context::CommandContext;
use crate::definitions::documents::Documents;
use crate::definitions::project_volumes::{by_hand, entries, owner_of};
use crate::exit::{Exit, Failure};
use crate::warning::warn;
use drover_api::drover::{Plan, Volume, VolumeState};
use drover_api::routes;
use drover_compose::{PATH_PREFIX, are_nested, is_system_path, volume_for_path};
use serde_json::Value;
use std::path::Path;

pub(crate) async fn check(context: &CommandContext, documents: &Documents, plan: &Plan) -> Result<(), Failure> {
    let Some(project) = documents.project.as_ref().map(|project| &project.translation) else { return Ok(()) };
    let group = format!("/{}/", project.name);
    let apps = || documents.apps.iter().filter(|(id, _)| id.starts_with(&group));
    let of_node: Vec<&str> = apps().flat_map(|(_, app)| data_paths(app)).collect();
    if project.paths.is_empty() && of_node.is_empty() {
        return Ok(());
    }
    let mut volumes = context.client.read(routes::ListVolumes::at().with("search", PATH_PREFIX)).await?.volumes;
    volumes.retain(|volume| volume.state != VolumeState::Deleting && volume.name.starts_with(PATH_PREFIX));
    let (own, others): (Vec<&Volume>, Vec<&Volume>) =
        volumes.iter().partition(|volume| volume.app.as_ref().is_some_and(|app| app.starts_with(&group)));
    let is_used = |volume: &Volume| apps().flat_map(|(_, app)| entries(app)).any(|entry| entry["name"] == volume.name);
    for path in &of_node {
        if let Some(volume) = holder(own.iter().copied().filter(|it| !is_used(it)), path) {
            let remedy = "add --paths-as-volumes; to return to the path, export the volume to the node, and delete it";
            return Err(refusal(format!("the data of {path} is in the volume {}", volume.reference), remedy));
        }
        if let Some(volume) = holder(others.iter().copied(), path) {
            warn(&context.screen, &[format!("{path} on a node lacks what is in the volume {}", volume.reference)]);
        }
    }
    let new: Vec<_> = project.paths.iter().filter(|(name, _)| !own.iter().any(|volume| volume.name == **name)).collect();
    if new.is_empty() {
        return Ok(());
    }
    let present = context.client.call(routes::GetApps::at()).await?.json;
    let present = || present["apps"].as_array().into_iter().flatten().filter_map(|app| Some((app["id"].as_str()?, app)));
    for (name, path) in new {
        let Some(owner) = owner_of(apps().map(|(_, app)| app), name) else { continue };
        let (shown, volume) = (path.to_string_lossy(), format!("{owner}:{name}"));
        let mounts = |app: &Value| data_paths(app).any(|other| are_nested(&volume_for_path(other), name));
        let user = present().find(|(id, app)| !id.starts_with(&group) && mounts(app)).map(|(id, _)| id);
        if let Some(other) = user.or(holder(others.iter().copied(), &shown).map(|volume| volume.reference.as_str())) {
            let remedy = format!(
                "to share it, list {shown} in the service's label DROVER_SHARED_PATHS and grant it; otherwise give the service another path"
            );
            return Err(refusal(format!("{other} has {shown} too, and would not see what is in {volume}"), &remedy));
        }
        if let Some(other) = holder(own.iter().copied(), &shown) {
            let remedy = "copy it first with drover volumes export and drover volumes import";
            return Err(refusal(format!("{volume} would lack the data of {}", other.reference), remedy));
        }
        // A service may have been renamed, or deleted before.
        let writers = present().filter(|(id, app)| id.starts_with(&group) && mounts(app)).map(|(id, app)| (id, Some(app)));
        let is_created = |id: &str| present().all(|(other, _)| other != id);
        let created = apps().filter(|(id, app)| entries(app).any(|entry| entry["name"] == *name) && is_created(id));
        for (id, before) in writers.chain(created.map(|(id, _)| (id.as_str(), None))) {
            // Masters of 0.2.0 name no nodes.
            let is_running = before.is_some_and(|app| app["tasksRunning"].as_u64() > Some(0));
            let nodes = plan.data_on_nodes.get(id).map(|nodes| nodes.join(", ")).or(is_running.then(|| "its node".to_owned()));
            if let Some(nodes) = nodes {
                let remedy = format!("stop the app, run this on that node, and apply again: {}", by_hand(path, &volume));
                return Err(refusal(format!("{id} may have data in {shown} on {nodes}, which {volume} would lack"), &remedy));
            }
        }
    }
    Ok(())
}

/// The paths of the node in a definition that could be volumes.
fn data_paths(app: &Value) -> impl Iterator<Item = &str> {
    let paths = app["container"]["volumes"].as_array().into_iter().flatten().filter_map(|volume| volume["hostPath"].as_str());
    paths.filter(|path| path.starts_with('/') && !is_system_path(Path::new(path)))
}

fn holder<'a>(mut volumes: impl Iterator<Item = &'a Volume>, path: &str) -> Option<&'a Volume> {
    let name = volume_for_path(path);
    volumes.find(|volume| are_nested(&volume.name, &name))
}

fn refusal(because: String, remedy: &str) -> Failure {
    let failure = Failure::new(Exit::Usage, "the data of a path would be in two places; nothing was changed");
    failure.because(because).code(own_code::BAD_FILE).remedy(remedy)
}
