//! The node's address, at which other machines and health checks reach its tasks.
//!
//! Unless it is configured, it is the source address of connections to a master on another machine, or else to another
//! node, or else that of the default route. A node that loses its network keeps its address. A node that never had a network uses 127.0.0.1, so
//! only the node itself reaches its tasks.

use drover_core::decide::services::ServicesRevision;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::info;

/// How often the routes are checked: an address may change while the agent runs (DHCP).
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How often the masters' names are resolved while none of them is on another machine.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(60);

/// Timeout for resolving all names.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Documentation addresses, which are routed like any other by the default route.
const DEFAULT_ROUTE_TARGETS: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

/// Determines the address and follows its changes until `shutdown` is cancelled. `masters` and `learned` are `host:port`.
/// `services` has the addresses of the nodes.
pub(crate) async fn follow(
    configured: Option<IpAddr>,
    masters: Vec<String>,
    mut learned: watch::Receiver<Vec<String>>,
    services: Option<watch::Receiver<ServicesRevision>>,
    shutdown: CancellationToken,
) -> watch::Receiver<IpAddr> {
    if let Some(address) = configured {
        return watch::channel(address).1;
    }
    let all = move |learned: &watch::Receiver<Vec<String>>| [learned.borrow().as_slice(), &masters].concat();
    let mut remotes = resolve(&all(&learned)).await;
    let mut looked_up_at = Instant::now();
    // For the machine of a cluster's only master. It stays the same, so that no node that joins changes this one's address.
    let mut node = None;
    let mut find = move |masters: &[IpAddr]| {
        if masters.is_empty() && node.is_none() {
            let nodes = services.as_ref().map(|services| services.borrow().services.nodes.clone()).unwrap_or_default();
            node = nodes.values().map(|node| node.address).find(is_remote);
        }
        masters.iter().chain(&node).chain(&DEFAULT_ROUTE_TARGETS).find_map(|remote| source(*remote))
    };
    let (sender, address) = watch::channel(find(&remotes).unwrap_or(Ipv4Addr::LOCALHOST.into()));
    tokio::spawn(async move {
        loop {
            let has_learned = tokio::select! {
                () = shutdown.cancelled() => return,
                () = tokio::time::sleep(CHECK_INTERVAL) => false,
                Ok(()) = learned.changed() => true,
            };
            if remotes.is_empty() && (has_learned || looked_up_at.elapsed() >= LOOKUP_INTERVAL) {
                remotes = resolve(&all(&learned)).await;
                looked_up_at = Instant::now();
            }
            let Some(found) = find(&remotes) else { continue };
            let is_new = sender.send_if_modified(|known| std::mem::replace(known, found) != found);
            if is_new {
                info!("this node's address is now {found}");
            }
        }
    });
    address
}

/// The addresses of masters on other machines, in ascending order.
async fn resolve(masters: &[String]) -> Vec<IpAddr> {
    let mut found = Vec::new();
    let all = async {
        for master in masters {
            // A name that does not resolve does not affect the others.
            found.extend(tokio::net::lookup_host(master).await.into_iter().flatten().map(|address| address.ip()));
        }
    };
    // After a timeout, the addresses found so far are used.
    let _ = tokio::time::timeout(LOOKUP_TIMEOUT, all).await;
    found.retain(is_remote);
    found.sort();
    found
}

/// Whether it is the address of another machine, and has a route.
fn is_remote(address: &IpAddr) -> bool {
    source(*address).is_some_and(|source| source != *address)
}

/// The source address of connections to `remote`, if other machines can reach it. Sends no packet.
fn source(remote: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = if remote.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((remote, 9)).ok()?;
    let source = socket.local_addr().ok()?.ip();
    // A link-local address is useless without the name of the link.
    let is_of_link = matches!(source, IpAddr::V6(source) if source.is_unicast_link_local());
    (!source.is_loopback() && !source.is_unspecified() && !is_of_link).then_some(source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn masters_on_the_same_machine_are_not_used_to_find_the_address() {
        let masters = vec!["127.0.0.1:7071".to_owned(), "[::1]:7071".into(), "no.such.name.invalid:7071".into()];
        assert_eq!(resolve(&masters).await, Vec::<IpAddr>::new());
    }

    #[tokio::test]
    async fn a_configured_address_is_used() {
        let address = "203.0.113.7".parse().unwrap();
        assert_eq!(
            *follow(Some(address), Vec::new(), watch::channel(Vec::new()).1, None, CancellationToken::new()).await.borrow(),
            address
        );
    }
}
