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
        let apps: Vec<&AppRecord> = apps_below(state, id).map(|(_, record)| record).collect();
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

    fn render(state: &'a ClusterState, path: &str, apps: &[&'a AppRecord], embed: &Embed, now: Timestamp) -> Self {
        let prefix = path.trim_end_matches('/');
        let mut apps_here = Vec::new();
        let mut subgroups: BTreeMap<&str, Vec<&'a AppRecord>> = BTreeMap::new();
        for &record in apps {
            let rest = &record.app.id.as_str()[prefix.len() + 1..];
            match rest.split_once('/') {
                None if embed.apps => apps_here.push(App::of(state, record, embed, now)),
                None => {}
                Some((name, _)) => subgroups.entry(name).or_default().push(record),
            }
        }
        let child =
            |(name, apps): (&str, Vec<&'a AppRecord>)| Self::render(state, &format!("{prefix}/{name}"), &apps, embed, now);
        Self {
            id: path.to_owned(),
            apps: apps_here,
            groups: if embed.groups { subgroups.into_iter().map(child).collect() } else { Vec::new() },
            pods: [],
            dependencies: [],
            version: Time(apps.iter().map(|record| record.app.version).max().unwrap_or_default()),
        }
    }
}

/// The apps of a group and its subgroups, by path.
pub fn apps_below<'a>(state: &'a ClusterState, group: &GroupId) -> impl Iterator<Item = (&'a AppId, &'a AppRecord)> {
    let group = group.clone();
    state.apps.iter().filter(move |(id, _)| group.contains(id))
}
