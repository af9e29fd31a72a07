//! The node's address, at which other machines and health checks reach its tasks.
//!
//! Unless it is configured, it is the source address of connections to a master on another machine, or else to another
//! node, or else that of the default route. Without any of them, it is the one at which another machine is connected to this machine's
//! master. A node that loses its network keeps its address. A node that never had a network uses 127.0.0.1, so only the node itself reaches
//! its tasks.

use drover_core::decide::services::ServicesRevision;
use drover_network::socket_table;
use std::io::BufRead;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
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
    let (sender, address) =
        watch::channel(find(&remotes).or_else(|| reached_at(&all(&learned))).unwrap_or(Ipv4Addr::LOCALHOST.into()));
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
            let has_none = sender.borrow().is_loopback();
            let Some(found) = find(&remotes).or_else(|| has_none.then(|| reached_at(&all(&learned)))?) else { continue };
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

/// The source address towards another machine that is connected to the port of one of the `masters` on this one.
fn reached_at(masters: &[String]) -> Option<IpAddr> {
    let ports: Vec<u16> = masters.iter().filter_map(|master| master.rsplit(':').next()?.parse().ok()).collect();
    let lines = ["tcp", "tcp6"]
        .into_iter()
        .filter_map(|name| socket_table(name).ok())
        .flat_map(|table| table.lines().map_while(Result::ok));
    lines.filter_map(|line| client_in(&line, &ports)).find(is_remote).and_then(source)
}

/// The client in a line of the kernel's table of sockets, if it is connected to one of the `ports`.
fn client_in(line: &str, ports: &[u16]) -> Option<IpAddr> {
    const ESTABLISHED: &str = "01";
    let read = |text: &str| {
        let (address, port) = text.split_once(':')?;
        // Each 32 bits are in the byte order of the machine.
        let word = |at| Some(u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
        let octets: Vec<u8> = (0..32_usize).step_by(8).map_while(word).flatten().collect();
        let v4 = <[u8; 4]>::try_from(&octets[..]).map(IpAddr::from);
        let address = v4.or(<[u8; 16]>::try_from(&octets[..]).map(IpAddr::from)).ok()?;
        Some(SocketAddr::new(address.to_canonical(), u16::from_str_radix(port, 16).ok()?))
    };
    let mut columns = line.split_ascii_whitespace().skip(1);
    let (local, remote) = (read(columns.next()?)?, read(columns.next()?)?);
    (columns.next()? == ESTABLISHED && ports.contains(&local.port())).then_some(remote.ip())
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

    #[cfg(target_endian = "little")]
    #[test]
    fn the_clients_of_the_own_master_are_read() {
        for (line, is_client) in [
            ("1: 010200C0:1B9F 070200C0:9C40 01", true),
            ("1: 0000000000000000FFFF0000010200C0:1B9F 0000000000000000FFFF0000070200C0:9C40 01", true),
            ("1: 010200C0:1B9F 070200C0:9C40 03", false),
            ("1: 010200C0:0016 070200C0:1B9F 01", false),
        ] {
            assert_eq!(client_in(line, &[7071]), is_client.then_some([192, 0, 2, 7].into()), "{line}");
        }
    }
}
