//! What the volumes of a Compose project need of the cluster: the app that has their data, and the import of their first content.

use crate::client::own_code;
use crate::context::CommandContext;
use crate::definitions::documents::Documents;
use crate::exit::{Exit, Failure};
use crate::warning::warn;
use crate::workloads::volumes::archives::{ImportArgs, upload};
use drover_api::drover::{Volume, VolumeState};
use drover_api::routes;
use drover_compose::{Stored, keep_volumes};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, BufWriter};
use std::path::Path;
use tempfile::NamedTempFile;

/// The volumes of the apps of a project.
pub(super) async fn list(context: &CommandContext, project: &str) -> Result<Vec<Volume>, Failure> {
    let group = format!("/{project}/");
    let mut volumes = context.client.read(routes::ListVolumes::at().with("search", group.as_str())).await?.volumes;
    volumes.retain(|volume| {
        volume.state != VolumeState::Deleting && volume.app.as_ref().is_some_and(|app| app.starts_with(&group))
    });
    Ok(volumes)
}

/// The definitions, with each volume of the project left to the app that has it. Invalid ones stay as they are.
pub(super) async fn keep<'a>(
    context: &CommandContext,
    documents: &'a Documents,
    errors: &[String],
) -> Result<Cow<'a, Documents>, Failure> {
    let project = documents.project.as_ref().map(|project| &project.translation).filter(|_| errors.is_empty());
    let Some(project) = project.filter(|project| project.apps.values().any(|app| app["volumes"].is_array())) else {
        return Ok(Cow::Borrowed(documents));
    };
    let volumes = list(context, &project.name).await?;
    let first = volumes.iter().filter(|volume| volume.instance == 0);
    let stored: Vec<Stored<'_>> =
        first.filter_map(|it| Some(Stored { app: it.app.as_deref()?, name: &it.name, is_orphaned: it.is_orphaned })).collect();
    let (mut documents, group) = (documents.clone(), format!("/{}", project.name));
    let apps = documents.apps.iter_mut().filter(|(id, _)| id.rsplit_once('/').is_some_and(|(parent, _)| parent == group));
    keep_volumes(&mut apps.map(|(id, app)| (id.as_str(), app)).collect(), &|name| project.volumes.contains_key(name), &stored);
    for (id, app) in documents.apps.iter_mut().filter(|(id, _)| id.starts_with(&format!("{group}/"))) {
        let volume_of = |entry: &Value| volumes.iter().find(|volume| entry["name"] == volume.name);
        let is_in_doubt = |entry: &Value| {
            volume_of(entry).is_some_and(|it| entry["nocopy"] == true || project.missing.contains_key(&it.name))
        };
        if !entries(app).any(is_in_doubt) {
            continue;
        }
        let present =
            context.client.find(routes::GetApp::at(id)).await?.map(|reply| reply.json["app"].clone()).unwrap_or_default();
        for entry in app["volumes"].as_array_mut().into_iter().flatten().filter(|entry| is_in_doubt(entry)) {
            let Some(volume) = volume_of(entry) else { continue };
            let before = entries(&present).find(|before| before["name"] == volume.name);
            let file = match (project.missing.get(&volume.name), before) {
                (Some(_), Some(before)) => before["subPath"].as_str().map(str::to_owned),
                (Some(name), None) => only_file(context, volume).await.filter(|only| only == name),
                (None, _) => None,
            };
            // An instance is not replaced for a setting that only concerns new volumes.
            if file.is_some() || before.is_some_and(|before| before["nocopy"] != true) {
                entry.as_object_mut().into_iter().for_each(|members| _ = members.remove("nocopy"));
            }
            // The project had a file there when it was applied.
            file.into_iter().for_each(|file| entry["subPath"] = file.into());
        }
    }
    Ok(Cow::Owned(documents))
}

/// The name of the file, if a volume has nothing else. The node may be down, which must not hold up the other services.
async fn only_file(context: &CommandContext, volume: &Volume) -> Option<String> {
    let unknown = |failure: Failure| {
        let warning = format!("{} is mounted as a directory, although it may be that of one file", volume.reference);
        warn(&context.screen, &[format!("{warning}: {}", failure.error)]);
    };
    context.client.read(routes::ShowOnlyFile::at(&volume.id)).await.map_err(unknown).ok()?.name
}

/// Imports the directories that definitions cannot carry, unless their volumes exist. `planned`: the nodes of new volumes.
pub(super) async fn fill(
    context: &CommandContext,
    documents: &Documents,
    planned: &BTreeMap<String, String>,
) -> Result<(), Failure> {
    let Some(project) = documents.project.as_ref().map(|project| &project.translation) else { return Ok(()) };
    let group = format!("/{}/", project.name);
    let apps = || documents.apps.iter().filter(|(id, _)| id.starts_with(&group));
    for (name, source) in project.volumes.iter().filter_map(|(name, source)| Some((name, source.as_ref()?))) {
        let Some(owner) = owner_of(apps().map(|(_, app)| app), name) else { continue };
        let volumes = list(context, &project.name).await?;
        if volumes.iter().any(|volume| volume.app.as_deref() == Some(owner) && volume.name == *name) {
            continue;
        }
        // The plan of an earlier release names no node.
        let users = connected(apps().map(|(_, app)| app).collect(), name);
        let users = || users.iter().copied();
        let is_mounted = |volume: &&Volume| users().flat_map(entries).any(|entry| entry["name"] == volume.name);
        let beside = volumes.iter().filter(is_mounted).min_by_key(|volume| volume.app.as_deref() != Some(owner));
        let volume = format!("{owner}:{name}");
        let node = planned.get(&format!("{volume}:0")).or(beside.map(|volume| &volume.node));
        let node = node.map(String::as_str).or_else(|| users().find_map(required_host)).map(str::to_owned);
        context.screen.notice(&format!("{volume}: importing {}", source.display()));
        let archive = pack(source).map_err(|error| {
            Failure::new(Exit::Usage, format!("{} cannot be archived; no app was changed", source.display()))
                .caused_by(&error)
                .code(own_code::BAD_FILE)
                .remedy(format!(
                    "run this as a user who can read it, and with room in $TMPDIR; or first: {}",
                    by_hand(source, &volume)
                ))
        })?;
        upload(context, ImportArgs { volume, file: archive.path().to_owned(), replace: false, discard: false, node }).await?;
    }
    Ok(())
}

/// The id of the app that owns the volume with this name.
pub(super) fn owner_of<'a>(mut apps: impl Iterator<Item = &'a Value>, name: &str) -> Option<&'a str> {
    apps.find(|app| entries(app).any(|entry| entry["name"] == name && entry["of"].is_null()))?["id"].as_str()
}

/// The command that does what [`fill`] does.
pub(super) fn by_hand(source: &Path, volume: &str) -> String {
    let file = source.file_name().filter(|_| source.is_file()).map(Path::new);
    let (directory, member) = file.map_or((source, Path::new(".")), |name| (drover_files::parent_of(source), name));
    let [directory, member] = [directory, member].map(|path| path.to_string_lossy().replace('\'', r"'\''"));
    format!("tar -c -C '{directory}' -- '{member}' | drover volumes import {volume}")
}

pub(super) fn entries(app: &Value) -> impl Iterator<Item = &Value> {
    app["volumes"].as_array().into_iter().flatten()
}

/// The apps that must be on the node of a volume, because they mount it or share another one with such an app.
fn connected<'a>(mut apps: Vec<&'a Value>, name: &'a str) -> Vec<&'a Value> {
    let (mut found, mut names) = (Vec::new(), vec![name]);
    while let Some(name) = names.pop() {
        for app in apps.extract_if(.., |app| entries(app).any(|entry| entry["name"] == name)) {
            names.extend(entries(app).filter(|entry| entry["shared"] == true).filter_map(|entry| entry["name"].as_str()));
            found.push(app);
        }
    }
    found
}

fn required_host(app: &Value) -> Option<&str> {
    app["constraints"].as_array()?.iter().find(|rule| rule[0] == "hostname" && rule[1] == "IS")?[2].as_str()
}

/// In a file, so that an unreadable entry imports nothing, and an interrupted upload can be repeated.
fn pack(source: &Path) -> io::Result<NamedTempFile> {
    let (real, mut archive) = (source.canonicalize()?, tar::Builder::new(BufWriter::new(NamedTempFile::new()?)));
    archive.follow_symlinks(false);
    match source.file_name().filter(|_| real.is_file()) {
        Some(name) => archive.append_path_with_name(real, name)?,
        None => archive.append_dir_all(".", real)?,
    }
    Ok(archive.into_inner()?.into_inner()?)
}
