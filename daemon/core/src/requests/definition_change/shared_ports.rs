//! The warning about apps that request the same service port. The masters only reject that if edges would serve both there, because a
//! release has accepted it.

use crate::decide::services::ServiceDefinition;
use crate::decide::services::labels::{Labels, Origin};
use crate::model::apps::app::App;
use crate::model::apps::rehearsal_path::is_copy;
use crate::model::ids::AppId;
use crate::state::{AppChange, ClusterState};
use itertools::Itertools;
use std::collections::BTreeMap;

/// Most apps with the same port that one port is compared with.
const COMPARED_MAX: usize = 16;

/// A port of an app, by its index.
type Port<'a> = (&'a App, usize);

/// At most one warning for each app that gets a port which another app has.
pub(super) fn warnings(state: &ClusterState, changes: &[AppChange]) -> Vec<String> {
    let is_new = |port: &Port<'_>| {
        state.apps.get(&port.0.id).is_none_or(|before| ports(&before.app).all(|old| number(old) != number(*port)))
    };
    let new: Vec<Port<'_>> =
        changes.iter().filter_map(|change| change.to.as_ref()).flat_map(ports).filter(is_new).collect_vec();
    if new.is_empty() {
        return Vec::new();
    }
    let changed: BTreeMap<&AppId, Option<&App>> = changes.iter().map(|change| (&change.id, change.to.as_ref())).collect();
    let unchanged = state.apps.values().map(|record| &record.app).filter(|app| !changed.contains_key(&app.id));
    // No edge serves the copies of a rehearsal.
    let unchanged = unchanged.filter(|app| !is_copy(app.id.as_str()));
    let kept = changed.values().copied().flatten().flat_map(ports).filter(|port| !is_new(port));
    let mut holders: BTreeMap<u16, Vec<Port<'_>>> = new.iter().map(|port| (number(*port), Vec::new())).collect();
    for port in unchanged.flat_map(ports).chain(kept) {
        holders.entry(number(port)).and_modify(|holders| holders.push(port));
    }
    let mut warnings: BTreeMap<&AppId, String> = BTreeMap::new();
    for port in new {
        let holders = holders.entry(number(port)).or_default();
        if !warnings.contains_key(&port.0.id) {
            let mut others = holders.iter().filter(|other| other.0.id != port.0.id).take(COMPARED_MAX);
            warnings.extend(others.find_map(|other| conflict(port, *other)).map(|warning| (&port.0.id, warning)));
        }
        holders.push(port);
    }
    warnings.into_values().collect_vec()
}

fn ports(app: &App) -> impl Iterator<Item = Port<'_>> {
    (0..app.ports.len()).map(move |index| (app, index)).filter(|port| number(*port) != 0)
}

fn number((app, index): Port<'_>) -> u16 {
    app.ports[index].port
}

/// What follows from two ports with the same number. `None`: nothing.
fn conflict(port: Port<'_>, other: Port<'_>) -> Option<String> {
    let (both, id, holder, number) = ([port, other], &port.0.id, &other.0.id, number(port));
    let have =
        |protocol: &str| both.iter().all(|(app, index)| app.ports[*index].protocol.split(',').any(|has| has == protocol));
    let is_on_node =
        |(app, index): &Port<'_>| app.mappings().get(*index).map_or(app.require_ports, |mapping| mapping.host_port == number);
    if both.iter().all(is_on_node) {
        return Some(format!("{id} and {holder} both need port {number} of their node, so they cannot run on the same one"));
    }
    let [(is_moved, group), (is_other_moved, other_group)] = both.map(|(app, index)| {
        let labels = Labels::read(&ServiceDefinition::of(app));
        let is_moved = labels.rules.iter().any(|rule| rule.origin == Origin::Labels(index) && rule.port() != number);
        (is_moved, labels.deployment.map(|group| group.key(&app.id)))
    });
    let is_intended = is_moved || is_other_moved || (group.is_some() && group == other_group);
    (have("tcp") && !is_intended).then(|| {
        format!(
            "{id} has the service port {number}, as {holder} does, and an edge can serve only one of them there. With port 0 it gets \
             a free one"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::change::{self, Edit, Plan, Request};
    use crate::model::apps::app::{PortDefinition, Program};
    use crate::model::ids::DeploymentId;
    use crate::model::time::Timestamp;
    use std::collections::BTreeSet;

    fn plan(state: &ClusterState, path: &str, labels: BTreeMap<String, String>) -> Plan {
        let port = PortDefinition { port: 10_000, protocol: "tcp".into(), name: None, labels: BTreeMap::new() };
        let app = App { ports: vec![port], labels, ..App::new(AppId::parse(path).unwrap(), Program::Shell("web".into())) };
        let (edits, deployment) = (BTreeMap::from([(app.id.clone(), Edit::Put(Box::new(app)))]), DeploymentId::new("d"));
        let request = Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: Timestamp(1_000_000) };
        change::plan(state, request).unwrap()
    }

    #[test]
    fn the_service_port_of_a_copy_is_free_for_production() {
        for (holder, expected) in [("/web", 1), ("/rehearsal--1a2b3c4d/web", 0)] {
            let mut state = ClusterState::at_newest_version();
            state.apply(&plan(&state, "/web", BTreeMap::new()).command()).result.unwrap();
            state.apps.get_mut("/web").unwrap().app.id = AppId::parse(holder).unwrap();
            let served = plan(&state, "/shop", BTreeMap::from([("HAPROXY_GROUP".to_owned(), "external".to_owned())]));
            assert_eq!(warnings(&state, &served.changes).len(), expected, "{holder}");
        }
    }
}
