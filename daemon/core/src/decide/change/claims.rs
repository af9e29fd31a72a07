//! Checks that apps do not request the routes of other apps. A host name with a path prefix, and a port on which edges listen,
//! belong to the app that requested them first. Several top-level groups only use a host name if all its routes are shared.

use super::overlay::Overlay;
use crate::decide::services::labels::{Claim, Labels, Rule};
use crate::decide::services::{RoutingError, ServiceDefinition};
use crate::model::apps::app::App;
use crate::model::cluster::network::Scope;
use crate::model::ids::AppId;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// The errors by app, for changed apps that request a claim of another app. An app keeps the claims that it already has, including those that
/// it has shared with another app since before this check existed. If two apps in one request want the same claim, the first by
/// id gets it. Apps of one [`DeploymentGroup`](crate::decide::services::labels::DeploymentGroup) share their claims.
///
/// Reads the other apps at most once, and only if there are new claims.
pub(super) fn errors(apps: &Overlay<'_>) -> BTreeMap<AppId, Vec<RoutingError>> {
    let before = |id: &AppId| apps.state.apps.get(id).map(|record| read(&record.app)).unwrap_or_default();
    let changed = apps.after.iter().filter_map(|(id, to)| Some((id, read(to.as_ref()?), before(id))));
    let changed: Vec<(&AppId, Labels, Labels)> = changed.collect_vec();
    let (mut kept, mut requested, mut new_hosts) = (Vec::new(), Vec::new(), Vec::new());
    for (id, now, before) in &changed {
        let had: BTreeSet<Claim<'_>> = before.claims().map(|(_, claim)| claim.key()).collect();
        for (rule, claim) in now.claims() {
            match had.contains(&claim.key()) {
                true => kept.push((claim.key(), *id, now)),
                false => requested.push((*id, now, rule, claim.key())),
            }
        }
        let had: BTreeSet<(&str, bool)> = hosts(before).map(|(rule, host)| (host, rule.is_shared)).collect();
        new_hosts.extend(hosts(now).filter(|(rule, host)| !had.contains(&(*host, rule.is_shared))).map(|new| (*id, new)));
    }
    if requested.is_empty() && new_hosts.is_empty() {
        return BTreeMap::new();
    }
    let positions: BTreeMap<Claim<'_>, usize> =
        requested.iter().enumerate().map(|(position, (.., claim))| (*claim, position)).collect();
    let mut holders: Vec<Option<(&AppId, Option<String>)>> = vec![None; requested.len()];
    let mut holder_of = |claim: Claim<'_>, id, labels: &Labels| {
        let position = *positions.get(&claim)?;
        Some(holders[position].get_or_insert_with(|| (id, group(id, labels))).clone())
    };
    for (claim, id, labels) in kept {
        holder_of(claim, id, labels);
    }
    let mut users: Users<'_> = new_hosts.iter().map(|(_, (_, host))| (*host, Vec::new())).collect();
    for record in apps.state.apps.values().filter(|record| !apps.after.contains_key(&record.app.id)) {
        let labels = read(&record.app);
        for (_, claim) in labels.claims() {
            holder_of(claim.key(), &record.app.id, &labels);
        }
        add_user(&mut users, &record.app.id, &labels);
    }
    for (id, now, _) in &changed {
        add_user(&mut users, id, now);
    }
    let mut errors: BTreeMap<AppId, Vec<RoutingError>> = BTreeMap::new();
    for (id, labels, rule, claim) in requested {
        let holder =
            holder_of(claim, id, labels).filter(|(holder, of)| *holder != id && (of.is_none() || *of != group(id, labels)));
        if let Some((holder, _)) = holder {
            errors.entry(id.clone()).or_default().push(rule.claim_error(claim, holder));
        }
    }
    for (id, (rule, host)) in new_hosts {
        let zone = Scope::of_app(id);
        let is_excluded =
            |(user, is_shared): &&(&AppId, bool)| !(*is_shared && rule.is_shared) && Scope::of_app(user).zone() != zone.zone();
        if let Some((user, _)) = users[host].iter().find(is_excluded) {
            let reason = format!("{host} is used by {user}, of another top-level group");
            let error =
                rule.error("VHOST", reason, "choose another host name, or set shared = true in all routes with this one");
            errors.entry(id.clone()).or_default().push(error);
        }
    }
    errors.values_mut().for_each(Vec::dedup);
    errors
}

/// The apps that have a host name, and whether they share it with other top-level groups.
type Users<'a> = BTreeMap<&'a str, Vec<(&'a AppId, bool)>>;

/// Adds an app to those of its host names that `users` has. Two top-level groups that share a name and two that do not are enough:
/// one of each pair differs from any given group.
fn add_user<'a>(users: &mut Users<'a>, id: &'a AppId, labels: &Labels) {
    for (rule, host) in hosts(labels) {
        let Some(users) = users.get_mut(host) else { continue };
        let mut alike = users.iter().filter(|(_, is_shared)| *is_shared == rule.is_shared);
        if alike.clone().count() < 2 && alike.all(|(user, _)| Scope::of_app(user).zone() != Scope::of_app(id).zone()) {
            users.push((id, rule.is_shared));
        }
    }
}

fn hosts(labels: &Labels) -> impl Iterator<Item = (&Rule, &str)> {
    labels.rules.iter().flat_map(|rule| rule.hosts.iter().map(move |host| (rule, host.as_str())))
}

fn group(id: &AppId, labels: &Labels) -> Option<String> {
    labels.deployment.as_ref().map(|group| group.key(id))
}

fn read(app: &App) -> Labels {
    Labels::read(&ServiceDefinition::of(app))
}
