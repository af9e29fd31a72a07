//! Which requests a deployer would take from apps of other groups. [`access`](super::access) rejects such a change.
//!
//! | The new route or label has | It needs the consent of |
//! |---|---|
//! | a host name that apps have | an app that gets these requests now; if none does, any app with the name |
//! | another name | all apps with the wildcard that matches it |
//! | another wildcard | all apps with a name that it matches |
//!
//! An app consents with a `shared` route for its name. Labels cannot say that, although the masters let several groups use theirs.

use crate::decide::services::ServiceDefinition;
use crate::decide::services::labels::{Claim, Labels};
use crate::model::app::App;
use crate::model::ids::{AppId, GroupId};
use crate::model::permissions::is_within;
use crate::model::route::wildcard_of;
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// An existing app's claim of a host name.
#[derive(Clone, Copy)]
struct Holder<'a> {
    app: &'a App,
    host: &'a str,
    claim: Claim<'a>,
}

/// Describes each host name whose app has not consented to what a deployer of `path` adds. Reads the other apps only if there are
/// new claims.
pub(super) fn missing(path: &GroupId, commands: &[&Command], state: &ClusterState) -> BTreeSet<String> {
    let read = |app: &App| Labels::read(&ServiceDefinition::of(app));
    let changes = commands.iter().flat_map(|command| command.members()).flat_map(|command| match command {
        Command::ChangeApps { changes, .. } if *path != GroupId::root() => changes.as_slice(),
        _ => &[],
    });
    let changed = changes.filter_map(|change| Some((&change.id, read(change.to.as_ref()?)))).collect_vec();
    let mut added = Vec::new();
    for (id, labels) in &changed {
        let before = state.apps.get(*id).map(|record| read(&record.app)).unwrap_or_default();
        let had: BTreeSet<_> = claims(&before).collect();
        for (host, claim) in claims(labels) {
            added.extend((!had.contains(&(host, claim))).then_some((*id, host, claim)));
        }
    }
    if added.is_empty() {
        return BTreeSet::new();
    }
    let existing = state.apps.values().map(|record| (&record.app, read(&record.app))).collect_vec();
    let (mut by_host, mut by_wildcard) = (BTreeMap::<&str, Vec<_>>::new(), BTreeMap::<String, Vec<_>>::new());
    for (app, labels) in &existing {
        for holder in claims(labels).map(|(host, claim)| Holder { app, host, claim }) {
            by_host.entry(holder.host).or_default().push(holder);
            wildcard_of(holder.host).into_iter().for_each(|wildcard| by_wildcard.entry(wildcard).or_default().push(holder));
        }
    }
    let objectors = added.into_iter().filter_map(|(id, host, claim)| {
        let objects = |holder: &&Holder<'_>| !holder.consents(id, path);
        match (by_host.get(host), wildcard_of(host)) {
            (Some(holders), _) => {
                let nearest = holders.iter().max_set_by_key(|holder| holder.matched_bytes(claim));
                nearest.first().copied().filter(|_| nearest.iter().all(objects))
            }
            (None, Some(wildcard)) => by_host.get(wildcard.as_str())?.iter().find(objects),
            (None, None) => by_wildcard.get(host)?.iter().find(objects),
        }
    });
    objectors.map(|holder| format!("the host name {} of {}", holder.host, holder.app.id)).collect()
}

impl Holder<'_> {
    fn consents(&self, to: &AppId, path: &GroupId) -> bool {
        is_within(self.app.id.as_str(), path.as_str())
            || (self.app.id.group() == to.group() && to.group() != GroupId::root())
            || self.app.routes.iter().any(|route| route.shared && route.host == self.host)
    }

    /// The length of its path, if that matches all requests of `new`.
    fn matched_bytes(&self, new: Claim<'_>) -> Option<usize> {
        match (self.claim, new) {
            (Claim::Host(_, own), Claim::Host(_, new) | Claim::Exact(_, new)) if new.starts_with(own) => Some(own.len()),
            (Claim::Exact(_, own), Claim::Exact(_, new)) if new == own => Some(own.len()),
            _ => None,
        }
    }
}

fn claims(labels: &Labels) -> impl Iterator<Item = (&str, Claim<'_>)> {
    labels.claims().filter_map(|(_, claim)| match claim {
        Claim::Host(host, _) | Claim::Exact(host, _) => Some((host, claim)),
        Claim::Port(_) => None,
    })
}
