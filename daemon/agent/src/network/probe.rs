//! Tests the way to other nodes, for `drover doctor` and `why`. The kernel of a node's router responds to a datagram for a closed port, so
//! the test needs no listener there, and no privilege here.

use drover_api::agent::PeerProbe;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout};

/// The port of the discard protocol.
const CLOSED_PORT: u16 = 9;

/// Sizes of packets that are tried besides the MTU. The largest come first, because the kernel limits the rate of its responses.
const SIZES: [u16; 7] = [1420, 1370, 1320, 1280, 1200, 576, 64];

const ANY_ADDRESS: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);

/// The headers of IPv4 and UDP.
const HEADER_BYTES: u16 = 28;

/// The first attempt may be spent on WireGuard's handshake.
const ATTEMPTS: usize = 3;
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns the results in the order of `routers`.
pub(super) async fn probe(routers: &[Ipv4Addr], mtu: u16) -> Vec<PeerProbe> {
    join_all(routers.iter().map(|router| probe_one(SocketAddrV4::new(*router, CLOSED_PORT), mtu))).await
}

/// Whether a router responds to a small packet. A probe for which this node has no socket proves nothing, and counts as a response.
pub(super) async fn responds(router: Ipv4Addr) -> bool {
    let Ok(socket) = UdpSocket::bind(ANY_ADDRESS).await else { return true };
    round_trip(socket, SocketAddrV4::new(router, CLOSED_PORT), HEADER_BYTES + 1).await.is_some()
}

async fn probe_one(target: SocketAddrV4, mtu: u16) -> PeerProbe {
    let sizes = [mtu].into_iter().chain(SIZES.into_iter().filter(|size| *size < mtu));
    let mut trips: FuturesUnordered<_> =
        sizes.map(|size| async move { round_trip(UdpSocket::bind(ANY_ADDRESS).await.ok()?, target, size).await }).collect();
    let mut best = None;
    while let Some(trip) = trips.next().await {
        best = best.max(trip);
        if best.is_some_and(|(size, _)| size == mtu) {
            break;
        }
    }
    let (largest_packet, round_trip_micros) = best.unzip();
    PeerProbe { router: *target.ip(), largest_packet, round_trip_micros }
}

/// Returns `size` and the microseconds until the response. `None`: there is none, or the packet cannot be sent.
async fn round_trip(socket: UdpSocket, target: SocketAddrV4, size: u16) -> Option<(u16, u64)> {
    socket.connect(target).await.ok()?;
    let payload = vec![0; size.saturating_sub(HEADER_BYTES).into()];
    for _ in 0..ATTEMPTS {
        let sent_at = Instant::now();
        let exchange = async {
            socket.send(&payload).await?;
            socket.recv(&mut [0]).await
        };
        if let Ok(result) = timeout(ATTEMPT_TIMEOUT, exchange).await {
            let is_refused = result.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused);
            return is_refused.then(|| (size, sent_at.elapsed().as_micros() as u64));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_response_for_a_closed_port_counts() {
        let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let target = SocketAddrV4::new(Ipv4Addr::LOCALHOST, silent.local_addr().unwrap().port());
        assert_eq!(probe_one(target, 1400).await.largest_packet, None);
        drop(silent);
        assert_eq!(probe_one(target, 1400).await.largest_packet, Some(1400));
    }
}
