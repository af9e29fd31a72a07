//! The apps as they will be after a change, without a copy of all of them.

use crate::model::apps::app::App;
use crate::model::ids::AppId;
use crate::state::ClusterState;
use std::collections::BTreeMap;
use std::ops::Bound;

/// The current apps, with the changed ones on top.
pub(super) struct Overlay<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) after: &'a BTreeMap<AppId, Option<App>>,
}

impl<'a> Overlay<'a> {
    pub(super) fn get(&self, path: &str) -> Option<&'a App> {
        match self.after.get(path) {
            Some(to) => to.as_ref(),
            None => self.state.apps.get(path).map(|record| &record.app),
        }
    }

    /// All apps below the path of a group.
    pub(super) fn below(&self, group: &str) -> impl Iterator<Item = &'a App> {
        let low = format!("{}/", group.trim_end_matches('/'));
        // '0' follows '/' in ASCII, so this is the first path after those that start with `low`.
        let high = format!("{}0", group.trim_end_matches('/'));
        let range = (Bound::Excluded(low.as_str()), Bound::Excluded(high.as_str()));
        let after = self.after;
        let old = self.state.apps.range::<str>(range).filter(|(id, _)| !after.contains_key(*id));
        let new = self.after.range::<str, _>(range).filter_map(|(_, to)| to.as_ref());
        old.map(|(_, record)| &record.app).chain(new)
    }
}
