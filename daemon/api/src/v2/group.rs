//! Groups as they are returned: the tree of the paths of apps, and of the groups that were written.

use super::Time;
use super::app::App;
use super::deployment::Step;
use super::embed::Embed;
use drover_core::model::apps::group::Member;
use drover_core::model::ids::{AppId, GroupId};
use drover_core::model::time::Timestamp;
use drover_core::state::{AppRecord, ClusterState};
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeMap;

/// A group as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonGroup"))]
pub struct Group<'a> {
    id: String,
    apps: Vec<App<'a>>,
    groups: Vec<Group<'a>>,
    #[cfg_attr(test, schemars(extend("items" = { "type": "object" })))]
    pods: Vec<serde_json::Value>,
    dependencies: Vec<&'a str>,
    version: Time,
}

/// The response to a change of a group.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonGroupResult"))]
#[serde(untagged)]
pub enum GroupResult<'a> {
    /// The change was accepted.
    Started(super::DeploymentResult),
    /// With `dryRun`: nothing has changed.
    Planned {
        /// The steps that the deployment would have.
        steps: Vec<Step<'a>>,
        /// drover's own: that old code would get newer data.
        #[serde(skip_serializing_if = "Option::is_none")]
        warning: Option<String>,
    },
}

impl<'a> Group<'a> {
    /// Converts a group with its subgroups, as it is or in one of its versions. Apps of earlier versions have only their definitions.
    pub fn of(state: &'a ClusterState, id: &GroupId, version: Option<Timestamp>, embed: &Embed, now: Timestamp) -> Self {
        let mut group = Self::render(state, id.as_str(), &state.group_members(id, version), embed, now);
        if let Some(version) = version.or((*id == GroupId::root()).then_some(state.definitions_changed_at)) {
            group.version = Time(version);
        }
        group
    }

    fn render(state: &'a ClusterState, path: &str, members: &[Member<'a>], embed: &Embed, now: Timestamp) -> Self {
        let prefix = path.trim_end_matches('/');
        let (mut apps, mut pods, mut dependencies) = (BTreeMap::new(), Vec::new(), Vec::new());
        let mut subgroups: BTreeMap<&str, Vec<Member<'a>>> = BTreeMap::new();
        for &member in members {
            let rest = member.path().get(prefix.len() + 1..).unwrap_or_default();
            match (member, rest.split_once('/')) {
                (Member::App(app), None) if app.pod.is_some() => {
                    pods.extend(embed.pods.then(|| super::pod::view(app)).flatten())
                }
                (Member::App(app), None) if embed.apps => {
                    let current = state.apps.get(&app.id).filter(|record| record.app.version == app.version);
                    let view = current.map_or_else(|| App::definition(app, embed), |record| App::of(state, record, embed, now));
                    apps.insert(rest, view);
                }
                (Member::App(_), None) => {}
                (Member::Group(group), _) if rest.is_empty() => {
                    dependencies = group.dependencies.iter().map(String::as_str).collect_vec();
                }
                (_, parts) => subgroups.entry(parts.map_or(rest, |(name, _)| name)).or_default().push(member),
            }
        }
        subgroups.retain(|_, members| embed.groups && members.iter().any(|member| member.is_definition()));
        let child =
            |(name, members): (&str, Vec<Member<'a>>)| Self::render(state, &format!("{prefix}/{name}"), &members, embed, now);
        Self {
            id: path.to_owned(),
            apps: apps.into_values().collect_vec(),
            groups: subgroups.into_iter().map(child).collect_vec(),
            pods,
            dependencies,
            version: Time(members.iter().map(|member| member.version()).max().unwrap_or_default()),
        }
    }
}

/// The apps of a group and its subgroups, by path.
pub fn apps_below<'a>(state: &'a ClusterState, group: &GroupId) -> impl Iterator<Item = (&'a AppId, &'a AppRecord)> + use<'a> {
    state.apps_below(group.as_str()).map(|record| (&record.app.id, record))
}
