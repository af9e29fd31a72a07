//! Groups, which follow from the paths of the apps.

use super::Time;
use super::app::App;
use super::embed::Embed;
use drover_core::ids::{AppId, GroupId};
use drover_core::state::{AppRecord, ClusterState};
use drover_core::time::Timestamp;
use serde::Serialize;
use std::collections::BTreeMap;

/// A group as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonGroup"))]
pub struct Group<'a> {
    id: String,
    apps: Vec<App<'a>>,
    groups: Vec<Group<'a>>,
    pods: [(); 0],
    dependencies: [(); 0],
    version: Time,
}

impl<'a> Group<'a> {
    /// Converts a group with its subgroups; `None` if the group has no apps.
    pub fn of(state: &'a ClusterState, id: &GroupId, embed: &Embed, now: Timestamp) -> Option<Self> {
        let apps: BTreeMap<&AppId, &AppRecord> = apps_below(state, id).collect();
        let is_root = *id == GroupId::root();
        (is_root || !apps.is_empty()).then(|| {
            let mut group = Self::render(state, id.as_str(), &apps, embed, now);
            if is_root {
                group.version = Time(state.definitions_changed_at);
            }
            group
        })
    }

    /// The newest version of the apps in the group.
    pub fn version(&self) -> Time {
        self.version
    }

    fn render(
        state: &'a ClusterState,
        path: &str,
        apps: &BTreeMap<&'a AppId, &'a AppRecord>,
        embed: &Embed,
        now: Timestamp,
    ) -> Self {
        let prefix = path.trim_end_matches('/');
        let mut apps_here = Vec::new();
        let mut subgroups: BTreeMap<&str, BTreeMap<&AppId, &AppRecord>> = BTreeMap::new();
        for (id, record) in apps {
            let rest = &id.as_str()[prefix.len() + 1..];
            match rest.split_once('/') {
                None if embed.apps => apps_here.push(App::of(state, record, embed, now)),
                None => {}
                Some((name, _)) => {
                    subgroups.entry(name).or_default().insert(id, record);
                }
            }
        }
        let child = |(name, apps): (&str, _)| Self::render(state, &format!("{prefix}/{name}"), &apps, embed, now);
        Self {
            id: path.to_owned(),
            apps: apps_here,
            groups: if embed.groups { subgroups.into_iter().map(child).collect() } else { Vec::new() },
            pods: [],
            dependencies: [],
            version: Time(apps.values().map(|record| record.app.version).max().unwrap_or_default()),
        }
    }
}

/// The apps of a group and its subgroups, by path.
pub fn apps_below<'a>(state: &'a ClusterState, group: &GroupId) -> impl Iterator<Item = (&'a AppId, &'a AppRecord)> {
    let group = group.clone();
    state.apps.iter().filter(move |(id, _)| group.contains(id))
}
