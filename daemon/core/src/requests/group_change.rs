//! Plans a change of a [group](crate::model::apps::group) with everything below it, as one command with one deployment. Called by the leader's
//! HTTP handlers. [`change`] plans the apps, on a state that has the new groups already.

use crate::decide::change::{self, ChangeError, Edit, Limits};
use crate::model::apps::app::App;
use crate::model::apps::deployment::Deployment;
use crate::model::apps::group::{FormerDefinition, Group, GroupChanges, Member, paths_upwards};
use crate::model::apps::rehearsal_path::{is_copy, rehearsal_of};
use crate::model::ids::{AppId, DeploymentId, GroupId};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command, Rejection};
use std::collections::{BTreeMap, BTreeSet};

#[cfg(test)]
mod tests;

/// What a document says about one group. What it leaves out stays.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outline {
    /// Whether it lists the group's own apps. The others are removed; pods stay.
    pub lists_apps: bool,
    /// Whether it lists the groups directly below. The others are removed, with everything in them.
    pub lists_groups: bool,
    /// The new dependencies.
    pub dependencies: Option<BTreeSet<String>>,
}

/// A requested change of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupEdit {
    /// Create or update groups and apps at and below it.
    Define(BTreeMap<GroupId, Outline>, Vec<App>),
    /// Return to one of its versions, with the numbers of instances.
    Restore(Timestamp),
    /// Remove it with everything below it. Volumes stay, as for any removed app.
    Remove,
}

/// A change of one group.
#[derive(Debug, Clone)]
pub struct Request {
    /// The group.
    pub id: GroupId,
    /// The change.
    pub edit: GroupEdit,
    /// Cancel conflicting deployments.
    pub force: bool,
    /// The id of the new deployment.
    pub deployment: DeploymentId,
    /// The current time.
    pub now: Timestamp,
}

/// A planned change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The records that change.
    pub groups: GroupChanges,
    /// The changes of apps, and the deployment.
    pub apps: change::Plan,
}

/// Why a change is not possible.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The group does not exist.
    #[error("Group '{0}' does not exist")]
    Unknown(GroupId),
    /// The version is not one of the group, or no longer kept.
    #[error("Group '{0}' does not exist in version {1}")]
    UnknownVersion(GroupId, Timestamp),
    /// The path of a group, or one above it, is an app.
    #[error("Groups and Applications may not have the same identifier: '{1}' is an app, so '{0}' cannot be a group.")]
    IsApp(GroupId, String),
    /// The cluster would have too many groups.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The apps cannot be changed.
    #[error(transparent)]
    Apps(#[from] ChangeError),
}

impl Plan {
    /// The command that makes the change.
    pub fn command(&self) -> Command {
        if self.groups.is_empty() {
            return self.apps.command();
        }
        let (changes, version) = (self.groups.clone(), self.apps.deployment.version);
        Command::Atomic(vec![Command::ChangeGroups { changes, version, at: self.apps.at }, self.apps.command()])
    }
}

/// Plans a change. With `force`, apps of the group that do not change keep their steps of the cancelled deployments.
///
/// # Errors
/// The first problem found.
pub fn plan(state: &ClusterState, limits: Limits, request: Request) -> Result<Plan, Error> {
    let Request { id, edit, force, deployment, now } = request;
    let (mut groups, mut edits) = match edit {
        GroupEdit::Define(outlines, apps) => define(state, &id, &outlines, apps),
        _ if !state.has_group(&id) => return Err(Error::Unknown(id)),
        GroupEdit::Restore(version) if !state.group_versions(&id).contains(&version) => {
            return Err(Error::UnknownVersion(id, version));
        }
        GroupEdit::Restore(version) => {
            let (mut groups, edits) = replace(state, &id, &state.group_members(&id, Some(version)));
            // The version may be older than the record, which keeps the newer versions.
            groups.entry(id.clone()).and_modify(|to| _ = to.get_or_insert_default());
            (groups, edits)
        }
        GroupEdit::Remove => replace(state, &id, &[]),
    };
    // The end of a rehearsal cancels the deployments of its copies, so a change of `/` leaves these out.
    if !is_copy(id.as_str()) {
        let is_rehearsed = |path: &str| rehearsal_of(path).is_some_and(|group| state.rehearsals.contains_key(group));
        edits.retain(|app, _| !is_rehearsed(app.as_str()));
        groups.retain(|group, to| to.is_none() || !is_rehearsed(group.as_str()));
    }
    let request = change::Request { edits, force, kill_first: BTreeSet::new(), deployment, now };
    let (mut plan, regrouped) = plan_together(state, limits, groups, request)?;
    plan.apps.take_over_steps(&regrouped, |app| id.contains(app));
    // The dependencies of deleted groups count too.
    plan.apps.arrange(state, &regrouped);
    Ok(plan)
}

/// Plans the change of apps that reverts a deployment, together with the records that the deployment has changed. Those that have
/// changed again since then stay.
///
/// # Errors
/// The first problem found.
pub fn plan_revert(
    state: &ClusterState,
    limits: Limits,
    deployment: &Deployment,
    request: change::Request,
) -> Result<Plan, Error> {
    let is_changed = |group: &&Group| group.version == deployment.version && group.written_at == deployment.version;
    let written = state.groups.values().filter(is_changed);
    let mut groups: GroupChanges = written.map(|group| (group.id.clone(), None)).collect();
    for former in state.former.values().filter(|former| former.until >= deployment.version) {
        let FormerDefinition::Group(group) = &former.definition else { continue };
        if former.until > deployment.version && !state.groups.contains_key(&group.id) {
            groups.remove(&group.id);
        } else if former.until == deployment.version
            && state.groups.get(&group.id).is_none_or(|now| now.version == former.until)
        {
            groups.insert(group.id.clone(), Some(group.dependencies.clone()));
        }
    }
    let (mut plan, regrouped) = plan_together(state, limits, groups, request)?;
    plan.apps.arrange(state, &regrouped);
    Ok(plan)
}

/// Also returns the state with the new groups and the old apps.
fn plan_together(
    state: &ClusterState,
    limits: Limits,
    mut groups: GroupChanges,
    request: change::Request,
) -> Result<(Plan, ClusterState), Error> {
    groups.retain(|id, to| to.as_ref() != state.groups.get(id).map(|group| &group.dependencies));
    let is_app = |path: &&str| request.edits.get(*path).map_or(state.apps.contains_key(*path), |edit| *edit != Edit::Remove);
    let written = || groups.iter().filter_map(|(id, to)| Some((id, to.as_ref()?)));
    if let Some((id, app)) = written().find_map(|(id, _)| Some((id, paths_upwards(id.as_str()).find(is_app)?))) {
        return Err(Error::IsApp(id.clone(), app.to_owned()));
    }
    let mut regrouped = state.clone();
    if !groups.is_empty() {
        let version = change::next_version(state, request.now);
        regrouped.apply(&Command::ChangeGroups { changes: groups.clone(), version, at: request.now }).result?;
    }
    let apps = change::plan_within(&regrouped, limits, request)?;
    apps.check_order(&regrouped, &mut written().filter(|(_, dependencies)| !dependencies.is_empty()).map(|(id, _)| id))?;
    Ok((Plan { groups, apps }, regrouped))
}

type Edits = BTreeMap<AppId, Edit>;

fn define(state: &ClusterState, id: &GroupId, outlines: &BTreeMap<GroupId, Outline>, apps: Vec<App>) -> (GroupChanges, Edits) {
    // The nearest group of the document above a path decides.
    let is_dropped = |path: &str, app: Option<&App>| {
        let nearest = paths_upwards(path).skip(1).enumerate().find_map(|(steps, above)| Some((steps, outlines.get(above)?)));
        nearest.is_some_and(|(steps, outline)| match app {
            Some(app) if steps == 0 => outline.lists_apps && app.pod.is_none(),
            _ => outline.lists_groups,
        })
    };
    let dropped = state.apps_below(id.as_str()).filter(|record| is_dropped(record.app.id.as_str(), Some(&record.app)));
    let mut edits: Edits = dropped.map(|record| (record.app.id.clone(), Edit::Remove)).collect();
    edits.extend(apps.into_iter().map(|app| (app.id.clone(), Edit::Put(Box::new(app)))));
    let dropped = state.groups_within(id.as_str()).filter(|group| is_dropped(group.id.as_str(), None));
    let mut groups: GroupChanges = dropped.map(|group| (group.id.clone(), None)).collect();
    for (id, outline) in outlines {
        let kept = state.groups.get(id).map(|group| &group.dependencies);
        groups.insert(id.clone(), Some(outline.dependencies.as_ref().or(kept).cloned().unwrap_or_default()));
    }
    (groups, edits)
}

/// The changes after which a group has exactly these members.
fn replace(state: &ClusterState, id: &GroupId, members: &[Member<'_>]) -> (GroupChanges, Edits) {
    let mut edits: Edits = state.apps_below(id.as_str()).map(|record| (record.app.id.clone(), Edit::Remove)).collect();
    let mut groups: GroupChanges = state.groups_within(id.as_str()).map(|group| (group.id.clone(), None)).collect();
    for member in members {
        match *member {
            // The same definition would try a failed rollout again.
            Member::App(app) if state.apps.get(&app.id).is_some_and(|now| now.app.version == app.version) => {
                edits.remove(&app.id);
            }
            Member::App(app) => _ = edits.insert(app.id.clone(), Edit::Put(Box::new(app.clone()))),
            Member::Group(group) => _ = groups.insert(group.id.clone(), Some(group.dependencies.clone())),
            Member::Change(..) => {}
        }
    }
    (groups, edits)
}
