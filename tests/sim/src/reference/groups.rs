//! Each version that a group lists has the apps that the group had at that time.

use super::violation::Violation;
use drover_core::model::apps::group::Member;
use drover_core::model::ids::AppId;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use std::collections::BTreeMap;

/// The versions of all apps, after each change.
#[derive(Debug, Default)]
pub(super) struct Versions(BTreeMap<Timestamp, BTreeMap<AppId, Timestamp>>);

impl Versions {
    /// A command was applied, and has changed the state from `before` to `after`.
    pub(super) fn committed(&mut self, before: &ClusterState, after: &ClusterState) -> Result<(), Violation> {
        if before.definitions_changed_at == after.definitions_changed_at {
            return Ok(());
        }
        let apps = after.apps.iter().map(|(id, record)| (id.clone(), record.app.version));
        self.0.insert(after.definitions_changed_at, apps.collect());
        for id in after.groups.keys() {
            for version in after.group_versions(id) {
                let members = after.group_members(id, Some(version)).into_iter();
                let apps = members.filter_map(|member| if let Member::App(app) = member { Some(app) } else { None });
                let shown: BTreeMap<_, _> = apps.map(|app| (&app.id, &app.version)).collect();
                let then = self.0.range(..=version).next_back().into_iter().flat_map(|(_, apps)| apps);
                let had: BTreeMap<_, _> = then.filter(|(app, _)| id.contains(app)).collect();
                if shown != had {
                    return Err((
                        "a version of a group has the apps of its time",
                        format!("{id} in {version}: {shown:?}, not {had:?}"),
                    ));
                }
            }
        }
        Ok(())
    }
}
