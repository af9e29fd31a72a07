//! Finds the nodes whose tasks this node cannot reach, so that the router refuses their clients.
//!
//! That the masters cannot reach a node proves nothing: they may be cut off themselves, or only its agent has stopped. So this node probes
//! the routers of such nodes, and of no others.

use super::probe::responds;
use drover_api::agent::PROBED_ROUTERS_MAX;
use drover_core::decide::services::{Services, ServicesRevision};
use drover_core::model::cluster::network::Subnet;
use futures_util::{StreamExt, stream};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::sync::watch;
use tracing::{info, warn};

/// The pause after all suspects were probed.
const PAUSE: Duration = Duration::from_millis(500);

/// How often in a row a node must fail its probe. The refusal closes open connections, which would survive a short stall of the link.
const ROUNDS: usize = 3;

/// Returns their subnets. `known`: those that an earlier agent has found.
pub(super) fn watch(
    mut services: watch::Receiver<ServicesRevision>,
    known: BTreeSet<Subnet>,
) -> watch::Receiver<BTreeSet<Subnet>> {
    let (sender, receiver) = watch::channel(known);
    tokio::spawn(async move {
        while !sender.is_closed() {
            let suspects = suspects(&services.borrow_and_update().services);
            let known = sender.borrow().clone();
            let lost = lost_among(&suspects, &known, responds).await;
            sender.send_if_modified(|before| {
                lost.difference(before).for_each(|subnet| warn!("the node with {subnet} is lost, so its clients are refused"));
                before.difference(&lost).for_each(|subnet| info!("the node with {subnet} is no longer lost"));
                std::mem::replace(before, lost) != *before
            });
            tokio::time::sleep(PAUSE).await;
            if suspects.is_empty() && services.changed().await.is_err() {
                return;
            }
        }
    });
    receiver
}

/// The subnets of the other nodes that the masters cannot reach.
pub(super) fn suspects(services: &Services) -> BTreeSet<Subnet> {
    let peers = services.nodes.values().filter_map(|node| node.peer.as_ref()).filter(|peer| peer.is_unreachable);
    peers.map(|peer| peer.subnet).filter(|subnet| services.subnet.is_some_and(|own| own != *subnet)).collect()
}

/// The suspects that fail their probes. Unless they are `known` to be lost, they get several.
async fn lost_among<F: Future<Output = bool>>(
    suspects: &BTreeSet<Subnet>,
    known: &BTreeSet<Subnet>,
    responds: impl Fn(Ipv4Addr) -> F + Copy,
) -> BTreeSet<Subnet> {
    let mut lost = unresponsive(suspects, responds).await;
    for _ in 1..ROUNDS {
        if !lost.is_subset(known) {
            lost = unresponsive(&lost, responds).await;
        }
    }
    lost
}

async fn unresponsive<F: Future<Output = bool>>(
    suspects: &BTreeSet<Subnet>,
    responds: impl Fn(Ipv4Addr) -> F,
) -> BTreeSet<Subnet> {
    let probe = |subnet: Subnet| {
        let response = responds(subnet.router());
        async move { (!response.await).then_some(subnet) }
    };
    let probes: Vec<_> = suspects.iter().copied().map(probe).collect();
    let results: Vec<Option<Subnet>> = stream::iter(probes).buffer_unordered(PROBED_ROUTERS_MAX).collect().await;
    results.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[tokio::test]
    async fn a_node_is_only_lost_if_neither_the_masters_nor_this_node_reach_it() {
        let node = |number: u8, is_unreachable: bool| {
            let peer = json!({"subnet": format!("10.208.{number}.0/24"), "isUnreachable": is_unreachable});
            json!({"name": "n", "address": "192.0.2.1", "peer": peer})
        };
        let nodes = json!({"own": node(0, true), "up": node(1, false), "cut-off": node(2, true), "lost": node(3, true)});
        let services = serde_json::from_value(json!({"apps": {}, "nodes": nodes, "subnet": "10.208.0.0/24"})).unwrap();
        let lost = unresponsive(&suspects(&services), |router| async move { router.octets()[2] == 2 }).await;
        assert_eq!(lost, ["10.208.3.0/24".parse().unwrap()].into());
    }

    #[tokio::test]
    async fn a_node_is_lost_after_three_failed_probes_and_returns_with_one_response() {
        let (node, none) = (BTreeSet::from(["10.208.3.0/24".parse().unwrap()]), BTreeSet::new());
        for (known, failures, expected) in [(&none, 2, (0, 3)), (&none, 3, (1, 3)), (&node, 1, (1, 1)), (&node, 0, (0, 1))] {
            let probes = std::cell::Cell::new(0);
            let responds = |_| std::future::ready(probes.replace(probes.get() + 1) >= failures);
            assert_eq!((lost_among(&node, known, responds).await.len(), probes.get()), expected, "{failures} failures");
        }
    }
}
