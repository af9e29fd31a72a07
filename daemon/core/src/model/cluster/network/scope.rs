//! Who may reach whom on the cluster network. Nodes enforce it where a connection is opened.

use crate::model::apps::rehearsal_path::is_copy;
use crate::model::ids::{AppId, BadName, GroupId, JobName, NAME_BYTES_MAX, Role};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// Starts the scope of a role. No path starts with it, so a framework gets into no group by the choice of its role.
const ROLE: &str = "role:";

/// What a task belongs to: `/shop/web` for an app, `/shop/backup` for a job of the group `/shop`, `role:spark/batch` for a framework's
/// task. In `reachableFrom`, it means the tasks at or below it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Scope(Arc<str>);

impl Scope {
    /// That of an app's instances.
    pub fn of_app(app: &AppId) -> Self {
        Self(app.as_str().into())
    }

    /// That of a job's runs.
    pub fn of_job(job: &JobName, group: Option<&GroupId>) -> Self {
        Self(format!("{}/{job}", group.map_or("", GroupId::as_str).trim_end_matches('/')).into())
    }

    /// That of the tasks that frameworks launch in a role.
    pub fn of_role(role: &Role) -> Self {
        Self(format!("{ROLE}{role}").into())
    }

    /// Checks an entry of `reachableFrom`: the path of a group, an app or a job, which may be relative to `base`, or `role:NAME`.
    ///
    /// # Errors
    /// The first violated rule.
    pub fn resolve(text: &str, base: &GroupId) -> Result<Self, BadName> {
        if text.len() > 2 * NAME_BYTES_MAX {
            return Err(BadName(format!("must have at most {} bytes", 2 * NAME_BYTES_MAX)));
        }
        if text.is_empty() {
            return Err(BadName("must not be empty; '/' means all tasks".into()));
        }
        if let Some(role) = text.strip_prefix(ROLE) {
            return Role::parse(role).map(|role| Self::of_role(&role));
        }
        GroupId::resolve(text, base).map(|path| Self(path.as_str().into())).or_else(|error| {
            // The name of a job may have characters that no group has.
            let (group, name) = text.split_at(text.rfind('/').map_or(0, |at| at + 1));
            match (GroupId::resolve(group, base), JobName::parse(name)) {
                (Ok(group), Ok(job)) if name != ".." => Ok(Self::of_job(&job, Some(&group))),
                _ => Err(error),
            }
        })
    }

    /// The scope as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The tasks that reach each other without further words: the top-level group, `/` for what is directly below the root, or the
    /// top-level role (`role:spark`).
    pub fn zone(&self) -> &str {
        match self.0.strip_prefix('/') {
            Some(rest) => rest.find('/').map_or("/", |at| &self.0[..=at]),
            None => self.0.find('/').map_or(self.as_str(), |at| &self.0[..at]),
        }
    }

    /// The group in which a task of this scope looks short names up: `/shop` for `/shop/web`, the root for a framework's task.
    pub fn group(&self) -> GroupId {
        let parent = self.0.rsplit_once('/').filter(|_| self.0.starts_with('/'));
        parent.and_then(|(group, _)| GroupId::parse(group).ok()).unwrap_or_else(GroupId::root)
    }

    /// Whether it is `other` or below it. Every scope is below `/`.
    pub fn is_within(&self, other: &Scope) -> bool {
        other.as_str() == "/"
            || self.0.strip_prefix(other.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// The names under which others can admit a task of this scope: its zone, and each scope around it. No `reachableFrom` admits a
    /// task of a rehearsal.
    pub fn audiences(&self) -> BTreeSet<String> {
        let text = self.as_str();
        if is_copy(text) {
            return self.admitted(&[]).collect();
        }
        let around = text.match_indices('/').map(|(at, _)| &text[..at]).filter(|path| !path.is_empty());
        around.chain(["/", text]).map(str::to_owned).chain(self.admitted(&[])).collect()
    }

    /// The [audiences](Scope::audiences) that may reach a task of this scope.
    pub fn admitted(&self, reachable_from: &[Scope]) -> impl Iterator<Item = String> {
        reachable_from.iter().map(Scope::to_string).chain([format!("zone:{}", self.zone())])
    }

    /// Whether a task of this scope may open connections to one of `target`, whose definition has `reachable_from`.
    pub fn may_reach(&self, target: &Scope, reachable_from: &[Scope]) -> bool {
        self.zone() == target.zone() || (!is_copy(&self.0) && reachable_from.iter().any(|allowed| self.is_within(allowed)))
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
