//! Forwards queries to the name servers of the node. Messages pass unchanged and nothing is cached, so a task gets what a program of
//! the node would get, and no task can influence the responses to another.

use super::message;
use hickory_proto::op::ResponseCode;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::net::{TcpStream, UdpSocket};

/// How long all servers together may take. Clients give up after 5 seconds.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Further servers are ignored, as in the C library.
const SERVERS_MAX: usize = 3;

/// Most queries that wait for a server. Each has a socket.
const PENDING_MAX: usize = 900;

/// Most of them from one address. This also ends a loop through a server that forwards to the resolver.
const PENDING_OF_CLIENT_MAX: usize = 150;

/// The node's name servers, and the queries that wait for them.
pub(super) struct Upstream {
    resolv_conf: PathBuf,
    port: u16,
    /// The address of the resolver itself.
    own: SocketAddr,
    pending: Mutex<BTreeMap<IpAddr, usize>>,
}

/// Counts a query of a client until it is dropped.
struct Pending(Arc<Upstream>, IpAddr);

impl Upstream {
    pub(super) fn new(resolv_conf: PathBuf, port: u16, own: SocketAddr) -> Self {
        Self { resolv_conf, port, own, pending: Mutex::default() }
    }

    /// Returns the future response, which is `None` if no server has one. Returns `None` if too many queries wait already.
    pub(super) fn forward(
        self: &Arc<Self>,
        query: &[u8],
        is_stream: bool,
        client: IpAddr,
    ) -> Option<impl Future<Output = Option<Vec<u8>>> + Send + use<>> {
        let mut counts = self.pending();
        if counts.get(&client) >= Some(&PENDING_OF_CLIENT_MAX) || counts.values().sum::<usize>() >= PENDING_MAX {
            return None;
        }
        *counts.entry(client).or_default() += 1;
        drop(counts);
        let (pending, query) = (Pending(Arc::clone(self), client), query.to_vec());
        // A missing file means the default, as for the node's programs.
        let mut servers = servers_in(&std::fs::read_to_string(&self.resolv_conf).unwrap_or_default(), self.port);
        servers.retain(|server| *server != self.own);
        Some(async move {
            let _pending = pending;
            for server in &servers {
                let response = tokio::time::timeout(TIMEOUT / servers.len() as u32, ask(*server, &query, is_stream)).await;
                let Ok(Ok(response)) = response else { continue };
                match message::code_of(&response, &query) {
                    None | Some(ResponseCode::ServFail | ResponseCode::Refused | ResponseCode::NotImp) => {}
                    Some(_) => return Some(response),
                }
            }
            None
        })
    }

    fn pending(&self) -> MutexGuard<'_, BTreeMap<IpAddr, usize>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let mut counts = self.0.pending();
        if let Some(count) = counts.remove(&self.1).filter(|count| *count > 1) {
            counts.insert(self.1, count - 1);
        }
    }
}

async fn ask(server: SocketAddr, query: &[u8], is_stream: bool) -> io::Result<Vec<u8>> {
    if is_stream {
        let mut stream = TcpStream::connect(server).await?;
        message::write(&mut stream, query).await?;
        return message::read(&mut stream).await;
    }
    // Each query has a new random port, so that responses are hard to forge.
    let any: IpAddr = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0)).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    loop {
        let mut response = Vec::with_capacity(u16::MAX.into());
        socket.recv_buf(&mut response).await?;
        if message::code_of(&response, query).is_some() {
            return Ok(response);
        }
    }
}

/// The servers in the text of a resolv.conf(5).
fn servers_in(text: &str, port: u16) -> Vec<SocketAddr> {
    let server = |line: &str| -> Option<SocketAddr> {
        let word = line.strip_prefix("nameserver")?.split(['#', ';']).next()?.split_whitespace().next()?;
        let Some((address, link)) = word.split_once('%') else { return Some(SocketAddr::new(word.parse().ok()?, port)) };
        let index = std::fs::read_to_string(format!("/sys/class/net/{link}/ifindex"));
        Some(SocketAddrV6::new(address.parse().ok()?, port, 0, index.as_deref().unwrap_or(link).trim().parse().ok()?).into())
    };
    let servers: Vec<SocketAddr> = text.lines().filter_map(server).take(SERVERS_MAX).collect();
    if servers.is_empty() { vec![(Ipv4Addr::LOCALHOST, port).into()] } else { servers }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_read_as_by_the_c_library() {
        for (text, expect) in [
            ("# nameserver 192.0.2.1\nnameserver\t127.0.0.53 # stub\nsearch lan\n", "127.0.0.53:53"),
            ("nameserver dns.example\nnameserver 2001:db8::1\nnameserver fe80::1%7\n", "[2001:db8::1]:53 [fe80::1%7]:53"),
            (&"nameserver 192.0.2.1\n".repeat(4), "192.0.2.1:53 192.0.2.1:53 192.0.2.1:53"),
            ("nameserver\n", "127.0.0.1:53"),
        ] {
            let servers: Vec<String> = servers_in(text, 53).iter().map(SocketAddr::to_string).collect();
            assert_eq!(servers.join(" "), expect);
        }
    }
}
