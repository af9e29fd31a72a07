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
use crate::model::apps::app::App;
use crate::model::apps::route::wildcard_of;
use crate::model::cluster::permissions::is_within;
use crate::model::ids::{AppId, GroupId};
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// An existing app's claim of a host name.
#[derive(Clone, Copy)]
struct Holder<'a> {
    app: &'a App,
    host: &'a str,
}

/// What decides the consent of several holders, so that a question does not visit each.
#[derive(Default)]
struct Holders<'a> {
    /// Whether one of them consents to every app of the deployer.
    has_consent: bool,
    /// The first of the others in each group. They only consent to the apps of that group.
    by_group: BTreeMap<GroupId, Holder<'a>>,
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
    let (mut by_host, mut by_wildcard) = (BTreeMap::<&str, Holders<'_>>::new(), BTreeMap::<String, Holders<'_>>::new());
    let mut by_claim = BTreeMap::<Claim<'_>, Holders<'_>>::new();
    for (app, labels) in &existing {
        for (host, claim) in claims(labels) {
            let holder = Holder { app, host };
            by_claim.entry(claim).or_default().add(holder, path);
            by_host.entry(host).or_default().add(holder, path);
            wildcard_of(host).into_iter().for_each(|wildcard| by_wildcard.entry(wildcard).or_default().add(holder, path));
        }
    }
    let objectors = added.into_iter().filter_map(|(id, host, claim)| match (by_host.get(host), wildcard_of(host)) {
        (Some(all), _) => {
            let nearest = covering(claim).find_map(|claim| by_claim.get(&claim)).unwrap_or(all);
            nearest.objector(id).filter(|_| !nearest.any_consents(id))
        }
        (None, Some(wildcard)) => by_host.get(wildcard.as_str())?.objector(id),
        (None, None) => by_wildcard.get(host)?.objector(id),
    });
    objectors.map(|holder| format!("the host name {} of {}", holder.host, holder.app.id)).collect()
}

impl<'a> Holders<'a> {
    fn add(&mut self, holder: Holder<'a>, path: &GroupId) {
        let Holder { app, host } = holder;
        if is_within(app.id.as_str(), path.as_str()) || app.routes.iter().any(|route| route.shared && route.host == host) {
            self.has_consent = true;
        } else {
            self.by_group.entry(app.id.group()).or_insert(holder);
        }
    }

    fn any_consents(&self, to: &AppId) -> bool {
        self.has_consent || (to.group() != GroupId::root() && self.by_group.contains_key(&to.group()))
    }

    fn objector(&self, to: &AppId) -> Option<Holder<'a>> {
        self.by_group.iter().find(|(group, _)| **group != to.group() || **group == GroupId::root()).map(|(_, holder)| *holder)
    }
}

/// The claims that match all requests of `claim`, the longest first.
fn covering(claim: Claim<'_>) -> impl Iterator<Item = Claim<'_>> {
    let (host, path) = match claim {
        Claim::Host(host, path) | Claim::Exact(host, path) => (host, path),
        Claim::Port(_) => ("", ""),
    };
    std::iter::once(claim).chain((1..=path.len()).rev().filter_map(move |end| Some(Claim::Host(host, path.get(..end)?))))
}

fn claims(labels: &Labels) -> impl Iterator<Item = (&str, Claim<'_>)> {
    labels.claims().filter_map(|(_, claim)| match claim {
        Claim::Host(host, _) | Claim::Exact(host, _) => Some((host, claim)),
        Claim::Port(_) => None,
    })
}
