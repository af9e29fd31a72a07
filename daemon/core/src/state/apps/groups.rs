//! The records of [groups](crate::model::apps::group), and their versions.
//!
//! Whenever a definition leaves the state, [`Group::complete_since`] of the groups above it moves past the time in which it was
//! valid. So a version of a group is either exact or not listed.

use crate::model::apps::app::App;
use crate::model::apps::group::{
    FORMER_BYTES_MAX, FORMER_MAX, Former, FormerDefinition, GROUPS_MAX, Group, GroupChanges, Member, paths_upwards,
};
use crate::model::cluster::permissions::is_within;
use crate::model::ids::{AppId, GroupId};
use crate::model::json::json_bytes;
use crate::model::time::Timestamp;
use crate::state::{AppRecord, ClusterState, Rejection};
use itertools::Itertools;
use std::collections::BTreeSet;
use std::ops::Bound;

impl ClusterState {
    /// The apps below a group, by path.
    pub fn apps_below<'a>(&'a self, group: &str) -> impl Iterator<Item = &'a AppRecord> + use<'a> {
        let (low, high) = bounds_below(group);
        self.apps.range::<str>((Bound::Excluded(low.as_str()), Bound::Excluded(high.as_str()))).map(|(_, record)| record)
    }

    /// The records of a group and of the groups below it, by path.
    pub fn groups_within<'a>(&'a self, group: &str) -> impl Iterator<Item = &'a Group> + use<'a> {
        let (low, high) = bounds_below(group);
        let below = self.groups.range::<str>((Bound::Excluded(low.as_str()), Bound::Excluded(high.as_str())));
        self.groups.get(group).into_iter().chain(below.map(|(_, group)| group))
    }

    /// Whether a group exists: it is the root, or it contains an app or a record.
    pub fn has_group(&self, id: &GroupId) -> bool {
        id.as_str() == "/" || self.apps_below(id.as_str()).next().is_some() || self.groups_within(id.as_str()).next().is_some()
    }

    /// Whether an app or a job is in a group, or in one below it.
    pub fn has_workloads_in(&self, group: &str) -> bool {
        let (low, high) = bounds_below(group);
        let mut below = self.index.by_group.range::<str>((Bound::Excluded(low.as_str()), Bound::Excluded(high.as_str())));
        self.apps_below(group).next().is_some() || self.index.by_group.contains_key(group) || below.next().is_some()
    }

    /// The dependencies of an app: its own, and those of the groups that contain it.
    pub fn dependencies_of<'a>(&'a self, app: &'a App) -> impl Iterator<Item = &'a str> {
        let inherited = self.groups_above(app.id.as_str()).flat_map(|group| &group.dependencies);
        app.dependencies.iter().chain(inherited).map(String::as_str)
    }

    /// Whether one of the dependencies of an app is the app with this path, or a group of it.
    pub fn depends_on(&self, app: &App, path: &str) -> bool {
        self.dependencies_of(app).any(|dependency| is_within(path, dependency))
    }

    /// The other apps that should run and depend on an app, if that has a running instance.
    pub fn served_by<'a>(&'a self, id: &'a AppId) -> impl Iterator<Item = &'a AppId> {
        let runs = self.instances_of_app(id).any(|instance| instance.is_running());
        let others = self.apps.values().filter(move |record| runs && record.app.id != *id && record.wanted() > 0);
        others.map(|record| &record.app).filter(|app| self.depends_on(app, id.as_str())).map(|app| &app.id)
    }

    /// What a group contains now, or contained in one of [its versions](Self::group_versions).
    pub fn group_members(&self, id: &GroupId, version: Option<Timestamp>) -> Vec<Member<'_>> {
        let mut members = Vec::new();
        for record in self.apps_below(id.as_str()) {
            members.extend(match version.filter(|version| *version < record.app.version) {
                Some(version) => record.versions.range::<Timestamp>(..=version).next_back().map(|(_, app)| Member::App(app)),
                None => Some(Member::App(&record.app)),
            });
        }
        for group in self.groups_within(id.as_str()) {
            members.extend([Member::Group(group), Member::Change(group.id.as_str(), group.complete_since)]);
        }
        for former in self.former_within(id) {
            let member = former.definition.member();
            let was_valid = version.is_some_and(|version| version < former.until);
            members.push(if was_valid { member } else { Member::Change(member.path(), former.until) });
        }
        members.retain(|member| version.is_none_or(|version| member.version() <= version));
        members
    }

    /// The current version of a group: when something in it has last changed. For the root, also jobs count.
    pub fn group_version(&self, id: &GroupId) -> Timestamp {
        if id.as_str() == "/" {
            return self.definitions_changed_at;
        }
        self.group_members(id, None).into_iter().map(Member::version).max().unwrap_or_default()
    }

    /// The versions of a group that can be restored, the newest first, and at most as many as an app keeps. Without a record at or
    /// above the group, this is only the current one.
    pub fn group_versions(&self, id: &GroupId) -> Vec<Timestamp> {
        let current = self.group_version(id);
        let Some(since) = self.complete_since(id.as_str()).filter(|since| *since < current) else { return vec![current] };
        let of_apps = self.apps_below(id.as_str()).flat_map(|record| record.versions.keys().copied());
        let of_groups = self.groups_within(id.as_str()).flat_map(|group| [group.version, group.complete_since]);
        let of_former = self.former_within(id).flat_map(|former| [former.definition.member().version(), former.until]);
        let all = of_apps.chain(of_groups).chain(of_former).chain([current]).map(|at| at.max(since)).collect::<BTreeSet<_>>();
        all.into_iter().rev().take(self.bounds.app_versions.max(1) as usize).collect_vec()
    }

    /// The `ChangeApps` that follows in the list makes `version` that of the last change.
    pub(in crate::state) fn change_groups(&mut self, changes: &GroupChanges, version: Timestamp) -> Result<(), Rejection> {
        if version <= self.definitions_changed_at {
            return Err(Rejection::Stale("the set of groups".into()));
        }
        let added = changes.iter().filter(|(id, to)| to.is_some() && !self.groups.contains_key(*id)).count();
        let removed = changes.iter().filter(|(id, to)| to.is_none() && self.groups.contains_key(*id)).count();
        let count = self.groups.len() + added - removed;
        if count > GROUPS_MAX {
            return Err(Rejection::LimitReached(format!(
                "This cluster may have {GROUPS_MAX} groups that were written as groups, and would have {count}. Delete some, or \
                 write their apps at /v2/apps."
            )));
        }
        let before = self.clone();
        for (id, to) in changes {
            let replaced = before.groups.get(id);
            if let Some(replaced) = replaced {
                self.groups.remove(id);
                self.add_former(FormerDefinition::Group(replaced.clone()), version);
            }
            let Some(dependencies) = to else { continue };
            // If the group exists already, a record alone does not change it.
            let first_version = || match before.has_group(id) {
                true => before.group_version(id).max(before.complete_since(id.as_str()).unwrap_or_default()),
                false => version,
            };
            let complete_since = replaced.map_or_else(first_version, |replaced| replaced.complete_since);
            let (written_at, dependencies) = (version, dependencies.clone());
            let version = if replaced.is_none() && dependencies.is_empty() { complete_since } else { version };
            self.groups.insert(id.clone(), Group { id: id.clone(), dependencies, version, complete_since, written_at });
        }
        self.limit_former();
        Ok(())
    }

    /// Keeps the versions of a removed app for the groups above it. [`Self::limit_former`] must follow.
    pub(in crate::state) fn keep_for_groups(&mut self, removed: &AppRecord, at: Timestamp) {
        let Some(complete_since) = self.complete_since(removed.app.id.as_str()) else { return };
        let ends = removed.versions.keys().skip(1).copied().chain([at]);
        for (app, until) in removed.versions.values().zip(ends).filter(|(_, until)| *until > complete_since) {
            self.index.byte_counts.count_version_files(app, 1);
            self.add_former(FormerDefinition::App(Box::new(app.clone())), until);
        }
    }

    /// Removes the former apps that no version has any more, and then the oldest definitions that exceed the limits. The records
    /// of a deleted group stay until then, so that its deployment can be reverted.
    pub(in crate::state) fn limit_former(&mut self) {
        let is_unused = |former: &Former| match &former.definition {
            FormerDefinition::App(app) => self.complete_since(app.id.as_str()).is_none_or(|since| former.until <= since),
            FormerDefinition::Group(_) => false,
        };
        let unused: Vec<u64> =
            self.former.iter().filter(|(_, former)| is_unused(former)).map(|(number, _)| *number).collect_vec();
        unused.into_iter().for_each(|number| self.remove_former(number));
        let mut bytes = self.former.values().fold(0, |sum, former| former.bytes.saturating_add(sum));
        while let Some((&number, oldest)) = self.former.first()
            && (bytes > FORMER_BYTES_MAX || self.former.len() > FORMER_MAX)
        {
            bytes = bytes.saturating_sub(oldest.bytes);
            self.remove_former(number);
        }
    }

    /// The state no longer has the definition that was valid at a path until this time.
    pub(in crate::state) fn forget_until(&mut self, path: &str, until: Timestamp) {
        for path in paths_upwards(path) {
            if let Some(group) = self.groups.get_mut(path) {
                group.complete_since = group.complete_since.max(until);
            }
        }
    }

    fn add_former(&mut self, definition: FormerDefinition, until: Timestamp) {
        let mut bytes = json_bytes(&definition);
        if let FormerDefinition::App(app) = &definition {
            let contents = app.options.contents().filter_map(|hash| self.contents.get(hash));
            bytes += contents.map(|content| content.encoded_bytes()).sum::<u64>();
        }
        let number = self.former.last().map_or(0, |(number, _)| number.saturating_add(1));
        self.former.insert(number, Former { definition, until, bytes });
    }

    fn remove_former(&mut self, number: u64) {
        let Some(former) = self.former.remove(&number) else { return };
        if let FormerDefinition::App(app) = &former.definition {
            self.index.byte_counts.count_version_files(app, -1);
        }
        self.forget_until(former.definition.member().path(), former.until);
    }

    fn former_within<'a>(&'a self, id: &GroupId) -> impl Iterator<Item = &'a Former> + use<'a> {
        let id = id.clone();
        self.former.values().filter(move |former| match &former.definition {
            FormerDefinition::App(app) => id.contains(&app.id),
            FormerDefinition::Group(group) => is_within(group.id.as_str(), id.as_str()),
        })
    }

    /// The records at and above a path.
    fn groups_above<'a>(&'a self, path: &'a str) -> impl Iterator<Item = &'a Group> {
        paths_upwards(path).take_while(|_| !self.groups.is_empty()).filter_map(|path| self.groups.get(path))
    }

    /// Since when the state has all definitions at and below a path; `None` if no record keeps them.
    fn complete_since(&self, path: &str) -> Option<Timestamp> {
        self.groups_above(path).map(|group| group.complete_since).min()
    }
}

/// The paths between which those below a group are. '0' follows '/' in ASCII.
fn bounds_below(group: &str) -> (String, String) {
    let group = group.trim_end_matches('/');
    (format!("{group}/"), format!("{group}0"))
}
