//! Whether the cluster network leads from this node to the instances.
//!
//! After a boot, that takes longer than the start of HAProxy. Clients try another edge while this one refuses connections, but not after
//! it has responded with 503.

use crate::render::Configuration;
use drover_core::decide::services::Services;
use futures_util::future::select_ok;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpStream;

/// How many instances are tried together, and for how long. Some may be on nodes that are down.
const INSTANCES_MAX: usize = 16;
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether a ready instance on the cluster network accepts a connection, or the configuration has none.
pub(super) async fn reaches_network(services: &Services, configuration: &Configuration) -> bool {
    let Some(settings) = services.network else { return true };
    let ready = configuration.backends.values().flat_map(|backend| backend.instances.ready.iter().copied());
    let on_network = ready.filter(|address| matches!(address.ip(), IpAddr::V4(ip) if settings.range.contains(ip)));
    let addresses: Vec<SocketAddr> = on_network.take(INSTANCES_MAX).collect();
    addresses.is_empty() || one_accepts(&addresses).await
}

/// `addresses` must not be empty.
async fn one_accepts(addresses: &[SocketAddr]) -> bool {
    let mut attempts = Vec::new();
    for address in addresses {
        attempts.push(Box::pin(TcpStream::connect(*address)));
    }
    matches!(tokio::time::timeout(CONNECT_TIMEOUT, select_ok(attempts)).await, Ok(Ok(_)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::{TcpListener, TcpSocket};

    #[tokio::test]
    async fn one_instance_that_accepts_is_enough() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let bound = TcpSocket::new_v4().unwrap();
        bound.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let (open, closed) = (listener.local_addr().unwrap(), bound.local_addr().unwrap());
        assert!(one_accepts(&[closed, open]).await);
        assert!(!one_accepts(&[closed]).await);
    }
}
