//! Reads the document of a group for POST and PUT: a tree of groups with whole definitions of apps, a factor, or a version.

use super::definition::{AppUpdate, INSTANCES_MAX, Mode, read_all};
use super::error::{Error, ValidationErrors};
use crate::files::Given;
use crate::members::Search;
use crate::read::{Dialect, JsonField, Reading};
use drover_core::model::apps::app::App;
use drover_core::model::apps::group::{DEPENDENCIES_MAX, GROUPS_MAX};
use drover_core::model::cluster::permissions::is_within;
use drover_core::model::ids::{AppId, GroupId};
use drover_core::model::time::Timestamp;
use drover_core::requests::group_change::{GroupEdit, Outline};
use drover_core::state::ClusterState;
use drover_core::state::ClusterVersion;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The members that define a group.
const STRUCTURE: [&str; 3] = ["apps", "groups", "dependencies"];

/// A valid document.
#[derive(Debug)]
pub struct GroupUpdate {
    /// The group that it is about.
    pub id: GroupId,
    /// What it asks for.
    pub edit: GroupEdit,
    /// Where each app is in the document.
    pub paths: BTreeMap<AppId, String>,
    /// The contents of the apps' files.
    pub contents: Given,
}

/// Reads a group. `url` is the group in the path of the request. With `is_new` (POST), the group must not exist. `search` gets the
/// members that are ignored.
///
/// # Errors
/// The document is not an object, or has errors; all of them are returned. A new group exists, or one to be scaled does not.
pub fn read_group(
    document: &Value,
    url: &GroupId,
    is_new: bool,
    state: &ClusterState,
    search: &mut Search,
) -> Result<GroupUpdate, Error> {
    let reading = Reading::original(Dialect::Marathon);
    let at = reading.root(document, String::new());
    let mut errors = ValidationErrors::default();
    if !at.is_object(&mut errors) {
        return Err(Error::WrongType(errors));
    }
    let given = at.get("id").map_or(Some(url.clone()), |given| read_top_id(&given, url, &mut errors));
    if let Some(id) = given.as_ref().filter(|id| is_new && state.has_group(id)) {
        return Err(Error::Exists(format!("Group {id} is already created. Use PUT to change this group.")));
    }
    if let Some(id) = given.as_ref().filter(|id| is_new && state.apps.contains_key(id.as_str())) {
        return Err(Error::Exists(format!("An app with the path {id} already exists.")));
    }
    let id = given.unwrap_or_else(|| url.clone());
    let mut tree = Tree { state, search, errors, outlines: BTreeMap::new(), apps: Vec::new(), paths: BTreeMap::new() };
    let mut documents = Vec::new();
    let has_structure = STRUCTURE.iter().any(|name| !document[name].is_null());
    let mut restored = None;
    match (at.get("scaleBy"), at.get("version").filter(|_| !is_new)) {
        (Some(factor), version) if has_structure || version.is_some() || is_new => {
            factor.error(&mut tree.errors, "may only be combined with 'id', in a PUT");
        }
        (Some(_), _) if tree.errors.is_empty() && !state.has_group(&id) => return Err(unknown_group(&id)),
        (Some(factor), _) => tree.scale(&factor, &id),
        (None, Some(version)) if !has_structure => restored = read_version(&version, &mut tree.errors),
        (None, version) => {
            // A group that was read may be sent again with its version.
            if let Some(given) = version.filter(|_| state.has_group(&id))
                && read_version(&given, &mut tree.errors).is_some_and(|version| version != state.group_version(&id))
            {
                let why =
                    "is not the current version: send it with 'id' alone to restore it, or leave it out to change the group";
                given.error(&mut tree.errors, why);
            }
            tree.read(&at, id.clone(), &mut documents);
        }
    }
    let Tree { search, errors, outlines, apps, paths, .. } = tree;
    errors.check()?;
    let unknown = reading.unknown_in(document, search);
    search.ignored.extend(unknown);
    let edit = restored.map_or(GroupEdit::Define(outlines, apps), GroupEdit::Restore);
    Ok(GroupUpdate { id, edit, paths, contents: Given::in_definitions(documents) })
}

/// The error for a group that does not exist.
pub fn unknown_group(id: &GroupId) -> Error {
    Error::NotFound(format!("Group '{id}' does not exist"))
}

/// What has been read so far.
struct Tree<'a> {
    state: &'a ClusterState,
    search: &'a mut Search,
    errors: ValidationErrors,
    outlines: BTreeMap<GroupId, Outline>,
    apps: Vec<App>,
    paths: BTreeMap<AppId, String>,
}

impl Tree<'_> {
    /// Reads a group with everything in it. The parser of JSON limits the depth. `documents` gets those of the apps.
    fn read<'d>(&mut self, at: &JsonField<'d>, id: GroupId, documents: &mut Vec<&'d Value>) {
        let (apps, groups) = (at.get("apps"), at.get("groups"));
        let dependencies = at.get("dependencies").and_then(|list| read_dependencies(&list, &id, &mut self.errors));
        let outline = Outline { lists_apps: apps.is_some(), lists_groups: groups.is_some(), dependencies };
        if self.outlines.insert(id.clone(), outline).is_some() {
            self.errors.push(&format!("{}/id", at.path), "must not be in the list twice");
        }
        if let Some(enforce) = at.get("enforceRole").filter(|value| !value.is_blank()) {
            enforce.error(&mut self.errors, "is not supported: set 'role' in each app");
        }
        self.check_pods(at, &id);
        at.ignore(&["id", "version"]);
        for item in apps.and_then(|list| list.list(&mut self.errors)).unwrap_or_default() {
            if self.errors.is_full() || !item.is_object(&mut self.errors) {
                continue;
            }
            // The reader of apps only has ids that are relative to the root.
            let child = read_child_id(item.value, &item.path, &id, &mut self.errors);
            let mut document = item.value.clone();
            document["id"] = json!(child.as_ref().map_or("/app", GroupId::as_str));
            documents.push(item.value);
            if let Some(app) = self.read_app(&document, &item.path, Mode::Full).filter(|_| child.is_some()) {
                if self.paths.insert(app.id.clone(), item.path.clone()).is_some() {
                    self.errors.push(&format!("{}/id", item.path), "must not be in the list twice");
                }
                self.apps.push(app);
            }
        }
        for item in groups.and_then(|list| list.list(&mut self.errors)).unwrap_or_default() {
            if self.outlines.len() >= GROUPS_MAX {
                return item.error(&mut self.errors, format!("is one too many: a cluster has at most {GROUPS_MAX} groups"));
            }
            if self.errors.is_full() || !item.is_object(&mut self.errors) {
                continue;
            }
            if let Some(factor) = item.get("scaleBy") {
                factor.error(&mut self.errors, "is only possible at the top of the document");
            }
            if let Some(child) = read_child_id(item.value, &item.path, &id, &mut self.errors) {
                self.read(&item, child, documents);
            }
        }
    }

    /// Pods stay as they are, so a document may only repeat those that exist.
    fn check_pods(&mut self, at: &JsonField<'_>, group: &GroupId) {
        for pod in at.get("pods").and_then(|list| list.list(&mut self.errors)).unwrap_or_default() {
            let id = pod.value["id"].as_str().and_then(|text| AppId::resolve(text, group).ok());
            match id.and_then(|id| super::pod::view(&self.state.apps.get(&id)?.app)) {
                None => pod.error(&mut self.errors, "cannot be created by a group: send it to /v2/pods"),
                Some(current) if current == *pod.value => {}
                Some(_) => pod.tolerate(&mut self.errors, "is not changed by a group: send it to /v2/pods"),
            }
        }
    }

    /// Each app gets its new number as by a request of its own, with the same checks. As in Marathon, pods keep theirs.
    fn scale(&mut self, at: &JsonField<'_>, id: &GroupId) {
        let Some(factor) = at.as_number().filter(|factor| *factor >= 0.0) else {
            return at.error(&mut self.errors, "must be a number, and at least 0");
        };
        self.outlines.insert(id.clone(), Outline::default());
        for app in
            self.state.apps_below(id.as_str()).map(|record| &record.app).filter(|app| !app.every_node && app.pod.is_none())
        {
            let instances = scaled(app.instances, factor);
            if instances != app.instances {
                let path = format!("{}({})", at.path, app.id);
                let read = self.read_app(&json!({ "id": app.id, "instances": instances }), &path, Mode::Partial);
                self.apps.extend(read);
                self.paths.insert(app.id.clone(), path);
            }
        }
    }

    fn read_app(&mut self, document: &Value, path: &str, mode: Mode) -> Option<App> {
        let state = self.state;
        let current = |id: &AppId| state.apps.get(id).map(|record| &record.app);
        let known = self.search.ignored.len();
        let update = read_all(
            vec![(path.to_owned(), document)],
            None,
            mode,
            &current,
            ClusterVersion::NEWEST,
            self.search,
            &mut self.errors,
        )
        .pop();
        let new = self.search.ignored[known..].iter_mut();
        new.filter(|unknown| !unknown.path.starts_with(path)).for_each(|unknown| unknown.path.insert_str(0, path));
        match update? {
            AppUpdate::Definition(app) => Some(*app),
            AppUpdate::Version(..) => None,
        }
    }
}

/// Rounded up. 10 × 1.1 is 11, although the product of the floats is slightly more.
fn scaled(instances: u32, factor: f64) -> u32 {
    (f64::from(instances) * factor * (1.0 - 1e-12)).ceil().min(f64::from(INSTANCES_MAX + 1)) as u32
}

/// The id is relative to the group of the URL, unless it repeats that group.
fn read_top_id(at: &JsonField<'_>, url: &GroupId, errors: &mut ValidationErrors) -> Option<GroupId> {
    let text = at.text(errors)?;
    if [GroupId::root(), url.parent()].iter().any(|base| GroupId::resolve(text, base).as_ref() == Ok(url)) {
        return Some(url.clone());
    }
    let id = GroupId::resolve(text, url).map_err(|error| at.error(errors, error.0)).ok()?;
    if !is_within(id.as_str(), url.as_str()) {
        at.error(errors, format!("must be '{url}', the group of the URL, or below it"));
        return None;
    }
    Some(id)
}

/// The path of the app or group in `document`, which must be directly in `group`.
fn read_child_id(document: &Value, path: &str, group: &GroupId, errors: &mut ValidationErrors) -> Option<GroupId> {
    let why = match document["id"].as_str().filter(|text| !text.is_empty()).map(|text| GroupId::resolve(text, group)) {
        Some(Ok(id)) if id != *group && id.parent() == *group => return Some(id),
        Some(Ok(id)) => {
            format!("Identifier is not child of '{group}'. Actual parent: '{}'. Hint: use relative paths.", id.parent())
        }
        Some(Err(error)) => error.0,
        None => "must be a string that is not empty".to_owned(),
    };
    errors.push(&format!("{path}/id"), why);
    None
}

/// They are relative to the group itself: `../db` is its neighbour. So is `db`, because no group can wait for a part of itself.
fn read_dependencies(at: &JsonField<'_>, id: &GroupId, errors: &mut ValidationErrors) -> Option<BTreeSet<String>> {
    let items = at.list_up_to(DEPENDENCIES_MAX, errors)?;
    let paths = items.iter().filter_map(|item| {
        let text = item.text(errors)?;
        let base = if text.starts_with("..") { id.clone() } else { id.parent() };
        GroupId::resolve(text, &base).map(|path| path.to_string()).map_err(|error| item.error(errors, error.0)).ok()
    });
    Some(paths.collect::<BTreeSet<_>>())
}

fn read_version(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Timestamp> {
    let version = Timestamp::parse(at.text(errors)?);
    if version.is_none() {
        at.error(errors, "must be a version of this group, such as 2024-01-01T10:00:00.000Z");
    }
    version
}
