//! Explains a failed challenge: where the name leads, and where the edges are.

use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

/// How long the leader's resolver may take.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Most addresses in a list.
const SHOWN_MAX: usize = 5;

/// Looks the name up with the resolver of this machine.
pub(super) async fn diagnose(host: &str, state: &ClusterState) -> String {
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((host, 80))).await;
    let found = found.into_iter().flatten().flatten().map(|socket| socket.ip()).collect::<BTreeSet<_>>();
    let edges = state.admitted_edges().filter_map(|agent| agent.info.address).collect::<BTreeSet<_>>();
    explain(host, &found, &edges)
}

fn explain(host: &str, found: &BTreeSet<IpAddr>, edges: &BTreeSet<IpAddr>) -> String {
    let list = |all: &BTreeSet<IpAddr>| all.iter().take(SHOWN_MAX).map(ToString::to_string).collect_vec().join(", ");
    let foreign = found.difference(edges).copied().collect::<BTreeSet<_>>();
    if found.is_empty() {
        format!("{host} has no address in the DNS, and the edges are at {}: add a record that leads to them", list(edges))
    } else if foreign.is_empty() {
        format!("{host} points to edges ({}): check that the authority reaches their port 80", list(found))
    } else {
        let (foreign, edges) = (list(&foreign), list(edges));
        format!(
            "{host} points to {foreign}, but the edges are at {edges}: correct the DNS record, unless it leads to their port 80"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_that_is_no_edge_is_named() {
        let set = |text: &str| text.split_whitespace().map(|address| address.parse().unwrap()).collect::<BTreeSet<_>>();
        for (found, expected) in [
            ("", "a.test has no address in the DNS, and the edges are at 192.0.2.1, 192.0.2.2: add"),
            ("192.0.2.2", "a.test points to edges (192.0.2.2): check"),
            ("192.0.2.1 2001:db8::7", "a.test points to 2001:db8::7, but the edges are at 192.0.2.1, 192.0.2.2: correct"),
        ] {
            let text = explain("a.test", &set(found), &set("192.0.2.1 192.0.2.2"));
            assert!(text.starts_with(expected), "{text}");
        }
    }
}
