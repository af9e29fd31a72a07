//! Assigns each port of the edge, and each host name with a path, to one entry.

use super::conditions::NodeConditions;
use super::entries::{Entry, RoutingErrors};
use crate::config::EdgeConfig;
use drover_core::decide::services::labels::Claim;
use drover_core::model::ids::AppId;
use std::collections::{BTreeMap, BTreeSet};

/// Follows the path of a request when it is looked up, so that a line of the map can match a whole path. No path contains it.
pub(super) const END_OF_PATH: char = '?';

/// Assigns a port to each entry, and returns all requested ports, including those that other programs use.
///
/// Masters reject an app that requests a port or host name of another app. For apps that were accepted before this rule
/// existed, the one with the first id gets it.
pub(super) fn claim_ports(
    entries: &mut [Entry<'_>],
    config: &EdgeConfig,
    node: &NodeConditions,
    edge_ports: &BTreeSet<u16>,
    errors: &mut RoutingErrors,
) -> BTreeSet<u16> {
    let mut holders: BTreeMap<u16, &AppId> = BTreeMap::new();
    let mut wanted = BTreeSet::new();
    for entry in entries.iter_mut().filter(|entry| !entry.rule.is_route()) {
        let port = entry.rule.port();
        let error = if edge_ports.contains(&port) {
            let reason = format!("port {port} is used by the edge itself");
            entry.rule.port_error(reason, open_ports(config))
        } else if !config.ports.contains(port) {
            // An app with a host name does not need a port.
            if !entry.rule.hosts.is_empty() && entry.rule.other_port.is_none() {
                continue;
            }
            let reason = format!("port {port} is not among those that this edge may listen on");
            entry.rule.port_error(reason, open_ports(config))
        } else if let Some(holder) = holders.get(&port) {
            entry.rule.claim_error(Claim::Port(port), holder)
        } else {
            holders.insert(port, entry.app);
            wanted.insert(port);
            if !node.taken_ports.contains(&port) {
                entry.port = Some(port);
                continue;
            }
            let reason = format!("another program on this node uses port {port}");
            entry.rule.port_error(reason, "stop that program, or choose another port")
        };
        errors.entry(entry.app.clone()).or_default().push(error);
    }
    wanted
}

/// The remedy for a port that the operator has not opened.
fn open_ports(config: &EdgeConfig) -> String {
    let ranges = config.ports.ranges().iter().map(|(low, high)| format!("{low}-{high}")).collect::<Vec<_>>();
    match ranges.is_empty() {
        true => "use a host name (HAPROXY_n_VHOST), or have the operator open ports ([edge] ports)".to_owned(),
        false => format!("use one of {}, or have the operator open more ([edge] ports)", ranges.join(", ")),
    }
}

/// Assigns host names to the entries. Returns the content of the map from a host name with a path prefix to the backend. The
/// longest prefix wins.
pub(super) fn claim_hosts(entries: &mut [Entry<'_>], errors: &mut RoutingErrors) -> String {
    let mut holders: BTreeMap<String, (&AppId, String)> = BTreeMap::new();
    for entry in entries.iter_mut() {
        let mut hosts = Vec::new();
        for (rule, claim) in entry.rules().flat_map(|rule| rule.claims().into_iter().map(move |claim| (rule, claim))) {
            let host = match claim {
                Claim::Port(_) => continue,
                Claim::Host(..) => claim.to_string(),
                Claim::Exact(..) => format!("{claim}{END_OF_PATH}"),
            };
            if let Some((holder, _)) = holders.get(&host) {
                if !entry.is_earlier {
                    errors.entry(entry.app.clone()).or_default().push(rule.claim_error(claim, holder));
                }
                continue;
            }
            holders.insert(host.clone(), (entry.app, entry.name.clone()));
            hosts.push(host);
        }
        entry.hosts = hosts;
    }
    holders.iter().map(|(host, (_, backend))| format!("{host} {backend}\n")).collect()
}
