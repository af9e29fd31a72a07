//! Groups of apps. Most groups only follow from the paths of their apps. One that was written as a group has a record: it exists
//! without apps, can have dependencies, and has earlier versions.
//!
//! A version of a group is not stored. It is a time, and consists of the definitions that were valid then: kept versions of apps,
//! and [former](Former) definitions.

use crate::model::apps::app::App;
use crate::model::ids::GroupId;
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Most groups with a record.
pub const GROUPS_MAX: usize = 2000;

/// Most dependencies of one group.
pub const DEPENDENCIES_MAX: usize = 32;

/// Most former definitions of all groups together.
pub const FORMER_MAX: usize = 1000;

/// Most bytes of these, with the contents of their files.
pub const FORMER_BYTES_MAX: u64 = 8 << 20;

/// The new dependencies of groups; `None` removes the record.
pub type GroupChanges = BTreeMap<GroupId, Option<BTreeSet<String>>>;

/// The record of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Its path.
    pub id: GroupId,
    /// Absolute paths of apps and groups that are started before every app below it.
    pub dependencies: BTreeSet<String>,
    /// Since when it has these dependencies.
    pub version: Timestamp,
    /// The state has every definition below it that was valid at this time or later.
    pub complete_since: Timestamp,
    /// The version of the change that has written it. Later than `version` if that has changed nothing but added the record.
    pub written_at: Timestamp,
}

/// A definition that only earlier versions of groups have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Former {
    /// The definition. It was valid from its version on.
    pub definition: FormerDefinition,
    /// The version that has replaced or removed it.
    pub until: Timestamp,
    /// What it counts for [`FORMER_BYTES_MAX`].
    pub bytes: u64,
}

/// The kinds of former definitions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FormerDefinition {
    /// A version of an app that was removed.
    App(Box<App>),
    /// The record of a group that was changed or removed.
    Group(Group),
}

/// A part of a version of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Member<'a> {
    /// An app below it.
    App(&'a App),
    /// Its own record, or that of a group below it.
    Group(&'a Group),
    /// Something at this path has changed at this time. It only counts for the versions of the groups that contain the path.
    Change(&'a str, Timestamp),
}

impl FormerDefinition {
    /// It as a part of the versions that have it.
    pub fn member(&self) -> Member<'_> {
        match self {
            Self::App(app) => Member::App(app),
            Self::Group(group) => Member::Group(group),
        }
    }
}

impl<'a> Member<'a> {
    /// Its absolute path.
    pub fn path(self) -> &'a str {
        match self {
            Self::App(app) => app.id.as_str(),
            Self::Group(group) => group.id.as_str(),
            Self::Change(path, _) => path,
        }
    }

    /// When it has changed. The version of a group is the latest of its members.
    pub fn version(self) -> Timestamp {
        match self {
            Self::App(app) => app.version,
            Self::Group(group) => group.version,
            Self::Change(_, at) => at,
        }
    }

    /// Whether the groups that contain it exist because of it.
    pub fn is_definition(self) -> bool {
        !matches!(self, Self::Change(..))
    }
}

/// A path, then the groups that contain it, up to the root.
pub(crate) fn paths_upwards(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |path| path.get(..path.rfind('/').filter(|_| *path != "/")?.max(1)))
}
