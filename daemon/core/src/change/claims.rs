//! Checks that apps do not request the routes of other apps. A host name with a path prefix, and a port on which edges listen,
//! belong to the app that requested them first.

use super::overlay::Overlay;
use crate::app::App;
use crate::ids::AppId;
use crate::ordered::Collect;
use crate::services::labels::{Claim, Labels};
use crate::services::{RoutingError, ServiceDefinition};
use std::collections::{BTreeMap, BTreeSet};

/// The errors by app, for changed apps that request a claim of another app. An app keeps the claims that it already has, including those that
/// it has shared with another app since before this check existed. If two apps in one request want the same claim, the first by
/// id gets it. Apps of one [`DeploymentGroup`](crate::services::labels::DeploymentGroup) share their claims.
///
/// Reads the other apps at most once, and only if there are new claims.
pub(super) fn errors(apps: &Overlay<'_>) -> BTreeMap<AppId, Vec<RoutingError>> {
    let before = |id: &AppId| apps.state.apps.get(id).map(|record| read(&record.app)).unwrap_or_default();
    let changed = apps.after.iter().filter_map(|(id, to)| Some((id, read(to.as_ref()?), before(id))));
    let changed: Vec<(&AppId, Labels, Labels)> = changed.collect();
    let (mut kept, mut requested) = (Vec::new(), Vec::new());
    for (id, now, before) in &changed {
        let before: BTreeSet<Claim<'_>> = before.claims().map(|(_, claim)| claim).collect_set();
        for (index, claim) in now.claims() {
            match before.contains(&claim) {
                true => kept.push((claim, *id, now)),
                false => requested.push((*id, now, index, claim)),
            }
        }
    }
    if requested.is_empty() {
        return BTreeMap::new();
    }
    let positions: BTreeMap<Claim<'_>, usize> =
        requested.iter().enumerate().map(|(position, (.., claim))| (*claim, position)).collect_map();
    let mut holders: Vec<Option<(&AppId, Option<String>)>> = vec![None; requested.len()];
    let mut holder_of = |claim: Claim<'_>, id, labels: &Labels| {
        let position = *positions.get(&claim)?;
        Some(holders[position].get_or_insert_with(|| (id, group(id, labels))).clone())
    };
    for (claim, id, labels) in kept {
        holder_of(claim, id, labels);
    }
    for record in apps.state.apps.values().filter(|record| !apps.after.contains_key(&record.app.id)) {
        let labels = read(&record.app);
        for (_, claim) in labels.claims() {
            holder_of(claim, &record.app.id, &labels);
        }
    }
    let mut errors: BTreeMap<AppId, Vec<RoutingError>> = BTreeMap::new();
    for (id, labels, index, claim) in requested {
        let holder =
            holder_of(claim, id, labels).filter(|(holder, of)| *holder != id && (of.is_none() || *of != group(id, labels)));
        if let Some((holder, _)) = holder {
            errors.entry(id.clone()).or_default().push(labels.routes[&index].claim_error(index, claim, holder));
        }
    }
    errors
}

fn group(id: &AppId, labels: &Labels) -> Option<String> {
    labels.deployment.as_ref().map(|group| group.key(id))
}

fn read(app: &App) -> Labels {
    Labels::read(&ServiceDefinition::of(app))
}
