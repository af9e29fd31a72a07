//! Names of jobs are cluster-wide, so a copy of production's files for staging would replace the jobs of production. So a job only
//! moves to another group for the files of its owner, or for files that have apps of that group. A job without a group has no such guard. There a
//! copy shows in its apps: most have the name of an app that the files leave alone, as `/staging/db` has that of `/shop/db`.

use crate::model::apps::app::App;
use crate::model::ids::{AppId, GroupId, JobName};
use crate::requests::declaration::Declaration;
use crate::state::{ClusterState, Command};
use std::collections::{BTreeMap, BTreeSet};

/// The jobs that the commands take from the original of `apps`, each with the group that it leaves. A job that stays in its group,
/// or has none, is only taken by the first request of a copy.
pub(super) fn taken_jobs(
    state: &ClusterState,
    apps: &[App],
    declaration: Option<&Declaration>,
    commands: &[Command],
) -> Vec<(JobName, Option<GroupId>)> {
    let is_copy_of = |group: &GroupId| {
        let removed = declaration.into_iter().flat_map(|declaration| declaration.removed_apps(state));
        let own: BTreeSet<&AppId> = apps.iter().map(|app| &app.id).chain(removed).collect();
        let others = state.apps_below(group.as_str()).map(|record| &record.app.id).filter(|id| !own.contains(id));
        let names: BTreeSet<&str> = others.map(name_of).collect();
        2 * apps.iter().filter(|app| names.contains(name_of(&app.id))).count() > apps.len()
    };
    let is_new = !apps.is_empty() && apps.iter().all(|app| !state.apps.contains_key(&app.id));
    let mut originals = BTreeMap::new();
    let taken = |command: &Command| {
        let Command::PutJob { job, .. } = command else { return None };
        let entry = state.jobs.get(&job.name)?;
        let before = &entry.job.options.group;
        let left = before.clone().filter(|_| *before != job.options.group);
        let is_owner = declaration.zip(entry.record.ownership.as_ref()).is_some_and(|(files, own)| files.owner == own.owner);
        let has_apps_in = |group: &GroupId| apps.iter().any(|app| group.contains(&app.id) && state.apps.contains_key(&app.id));
        if left.as_ref().is_some_and(|group| job.options.group.is_some() && !is_owner && !has_apps_in(group)) {
            return Some((job.name.clone(), left));
        }
        // The apps of its group were deleted without it, and now return.
        let is_at_home = before.as_ref().is_some_and(|group| apps.iter().any(|app| app.id.group() == *group));
        let original = left.clone().or_else(|| (is_new && !is_at_home).then(GroupId::root))?;
        originals.entry(original).or_insert_with_key(is_copy_of).then(|| (job.name.clone(), left))
    };
    commands.iter().filter_map(taken).collect()
}

fn name_of(id: &AppId) -> &str {
    id.as_str().rsplit('/').next().unwrap_or_default()
}
