//! Finds another app that writes the same path of a node, usually because its file was copied.

use crate::decide::data_nodes::{allowed_by_name, with_data};
use crate::model::apps::app::{App, Constraint};
use crate::model::ids::AppId;
use crate::model::tasks::written_paths::{SHARED_LABEL, WrittenPaths, with_parents};
use crate::state::{AppChange, ClusterState};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::ops::Bound;

/// Most other apps that are compared with one.
const COMPARED_MAX: usize = 16;

/// The apps that write each path.
pub(super) struct Writers<'a> {
    state: &'a ClusterState,
    by_path: BTreeMap<String, Vec<&'a App>>,
}

impl<'a> Writers<'a> {
    pub(super) fn after(state: &'a ClusterState, changes: &'a [AppChange]) -> Self {
        let changed: BTreeMap<&AppId, Option<&App>> = changes.iter().map(|change| (&change.id, change.to.as_ref())).collect();
        let unchanged = state.apps.values().map(|record| &record.app).filter(|app| !changed.contains_key(&app.id));
        let mut by_path: BTreeMap<String, Vec<&App>> = BTreeMap::new();
        for app in unchanged.chain(changed.values().copied().flatten()) {
            WrittenPaths::of_app(app).iter().for_each(|path| by_path.entry(path.to_owned()).or_default().push(app));
        }
        Self { state, by_path }
    }

    /// The warning if an app that may run on the same node writes one of the `paths` of `app`, or above or below one.
    pub(super) fn warn_about(&self, app: &App, paths: &WrittenPaths) -> Option<String> {
        let others = paths.iter().flat_map(|path| {
            // `0` follows `/`.
            let below = self.by_path.range((Bound::Excluded(format!("{path}/")), Bound::Excluded(format!("{path}0"))));
            let apps = with_parents(path).filter_map(|above| self.by_path.get(above)).chain(below.map(|(_, apps)| apps));
            apps.flatten().map(move |other| (path, *other))
        });
        let (path, other) =
            others.filter(|(_, other)| other.id != app.id).take(COMPARED_MAX).find(|(_, other)| self.may_meet(app, other))?;
        Some(format!(
            "{} and {} can write {path} on the same node at the same time. Give one another path, or list it in the label \
             {SHARED_LABEL} if that is intended",
            app.id, other.id
        ))
    }

    fn may_meet(&self, app: &App, other: &App) -> bool {
        fn on_hostname(app: &App) -> Vec<&Constraint> {
            app.constraints
                .iter()
                .filter(|constraint| constraint.field == "hostname" && constraint.value.is_some())
                .collect_vec()
        }
        let (own, others) = (on_hostname(app), on_hostname(other));
        own.is_empty()
            || others.is_empty()
            || own == others
            || with_data(self.state, other).into_iter().any(allowed_by_name(app))
    }
}
