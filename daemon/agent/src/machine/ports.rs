//! Finds the ports for tasks on which programs other than drover's tasks listen. The agent's event loop checks every few seconds and
//! reports them to the leader, which gives those ports to no task.
//!
//! Each change becomes an entry in the masters' log. A port therefore counts as used or free only after two equal
//! checks in a row, and changes are reported at most once in [`CHANGE_INTERVAL_MIN`].

use drover_core::model::cluster::agent::UsedPorts;
use drover_core::model::tasks::resources::{Pools, Ports};
use drover_core::node::unit::Ledger;
use drover_network::{Protocol, socket_table};
use std::collections::BTreeSet;
use std::io::BufRead;
use std::time::Duration;

/// Driver ticks between two checks.
const CHECK_TICKS: u64 = 5;

/// Shortest time between two reported changes.
const CHANGE_INTERVAL_MIN: Duration = Duration::from_secs(30);

/// The kernel's default range of ephemeral ports.
const EPHEMERAL_DEFAULT: (u16, u16) = (32_768, 60_999);

/// State of a listening TCP socket in the kernel's tables.
const TCP_LISTENING: &str = "0A";

/// State of a UDP socket without a peer in the kernel's tables.
const UDP_WITHOUT_PEER: &str = "07";

type Sockets = BTreeSet<(Protocol, u16)>;

/// Detects ports that other programs use.
#[derive(Debug)]
pub(crate) struct PortWatch {
    watched: Ports,
    ticks: u64,
    /// Result of the last check.
    seen: Sockets,
    reported: Sockets,
    reported_at: Option<Duration>,
}

impl PortWatch {
    /// `reported`: what the leader gets in the first message.
    pub(crate) fn new(resources: &Pools, reported: &UsedPorts) -> Self {
        let watched = resources.ports.values().fold(resources.ports_on_request.clone(), |all, ports| all.plus(ports));
        let tcp = reported.tcp.iter().map(|port| (Protocol::Tcp, port));
        let reported: Sockets = tcp.chain(reported.udp.iter().map(|port| (Protocol::Udp, port))).collect();
        Self { watched, ticks: 0, seen: reported.clone(), reported, reported_at: None }
    }

    /// The used ports for that message. An error is logged at the next check.
    pub(crate) fn first_report(resources: &Pools, ledger: &Ledger) -> UsedPorts {
        used_ports(&Self::new(resources, &UsedPorts::default()).find(ledger).unwrap_or_default())
    }

    /// Called at each tick. `now` is monotonic. Returns the used ports if a
    /// change is to be reported.
    ///
    /// # Errors
    /// The kernel's tables of sockets cannot be read.
    pub(crate) fn tick(&mut self, ledger: &Ledger, now: Duration) -> std::io::Result<Option<UsedPorts>> {
        self.ticks += 1;
        if !self.ticks.is_multiple_of(CHECK_TICKS) || self.watched.is_empty() {
            return Ok(None);
        }
        Ok(self.update(self.find(ledger)?, now))
    }

    fn find(&self, ledger: &Ledger) -> std::io::Result<Sockets> {
        let task_ports: BTreeSet<u16> = ledger.tasks.values().flat_map(|task| task.ports.iter().copied()).collect();
        // UDP has no listening state. A socket without a peer may be a server, or a client with an ephemeral port.
        let ephemeral = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").ok();
        let (low, high) = ephemeral.as_deref().and_then(parse_range).unwrap_or(EPHEMERAL_DEFAULT);
        let mut found = listening_sockets()?;
        found.retain(|(protocol, port)| *protocol == Protocol::Tcp || !(low..=high).contains(port));
        found.retain(|(_, port)| self.watched.contains(*port) && !task_ports.contains(port));
        Ok(found)
    }

    fn update(&mut self, found: Sockets, now: Duration) -> Option<UsedPorts> {
        let before = std::mem::replace(&mut self.seen, found);
        let both = before.intersection(&self.seen).copied();
        let either = before.union(&self.seen).filter(|socket| self.reported.contains(socket)).copied();
        let used: Sockets = both.chain(either).collect();
        if used == self.reported || self.reported_at.is_some_and(|at| now < at + CHANGE_INTERVAL_MIN) {
            return None;
        }
        self.reported = used;
        self.reported_at = Some(now);
        Some(used_ports(&self.reported))
    }
}

fn used_ports(sockets: &Sockets) -> UsedPorts {
    let of =
        |protocol| Ports::from_ranges(sockets.iter().filter(|socket| socket.0 == protocol).map(|(_, port)| (*port, *port)));
    UsedPorts { tcp: of(Protocol::Tcp), udp: of(Protocol::Udp) }
}

/// All ports with a listening socket in this network namespace (proc_pid_net(5)).
pub(crate) fn listening_sockets() -> std::io::Result<Sockets> {
    let mut sockets: Sockets = listening_tcp_ports()?.into_iter().map(|port| (Protocol::Tcp, port)).collect();
    for name in ["udp", "udp6"] {
        sockets.extend(ports_in_state(socket_table(name)?, UDP_WITHOUT_PEER)?.into_iter().map(|port| (Protocol::Udp, port)));
    }
    Ok(sockets)
}

/// Returns the TCP ports with a listening socket in this network namespace.
///
/// # Errors
/// The kernel's tables of sockets cannot be read.
pub fn listening_tcp_ports() -> std::io::Result<BTreeSet<u16>> {
    let mut ports = BTreeSet::new();
    for name in ["tcp", "tcp6"] {
        ports.extend(ports_in_state(socket_table(name)?, TCP_LISTENING)?);
    }
    Ok(ports)
}

/// Returns the local ports of sockets in `state`. Listening TCP sockets come first in their table and may be followed
/// by a hundred thousand others, which are not read.
fn ports_in_state(table: impl BufRead, state: &str) -> std::io::Result<Vec<u16>> {
    let mut ports = Vec::new();
    for line in table.lines().skip(1) {
        let line = line?;
        let mut columns = line.split_ascii_whitespace().skip(1);
        let (local, socket_state) = (columns.next().unwrap_or_default(), columns.nth(1).unwrap_or_default());
        if socket_state == state {
            ports.extend(local.rsplit_once(':').and_then(|(_, port)| u16::from_str_radix(port, 16).ok()));
        } else if state == TCP_LISTENING {
            break;
        }
    }
    Ok(ports)
}

fn parse_range(text: &str) -> Option<(u16, u16)> {
    let (low, high) = text.trim().split_once(char::is_whitespace)?;
    Some((low.parse().ok()?, high.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_of_the_kernel_are_parsed() {
        let tcp = "  sl  local_address rem_address   st tx_queue\n\
                   \x20  0: 00000000:1F90 00000000:0000 0A 00000000:00000000 00:00000000\n\
                   \x20  1: 00000000000000000000000001000000:7918 00000000000000000000000000000000:0000 0A 0\n\
                   \x20  2: 0100007F:7919 0100007F:9C40 01 00000000:00000000\n";
        assert_eq!(ports_in_state(tcp.as_bytes(), "0A").unwrap(), [8080, 31000]);
        let udp = "head\n 5: 0100007F:7919 0100007F:9C40 01 0\n 6: 00000000:0035 00000000:0000 07 0\n";
        assert_eq!(ports_in_state(udp.as_bytes(), "07").unwrap(), [53]);
        assert_eq!(parse_range("32768\t60999\n"), Some((32768, 60999)));
    }

    #[test]
    fn a_socket_is_found_until_it_is_closed() {
        let tcp = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = tcp.local_addr().unwrap().port();
        assert!(listening_sockets().unwrap().contains(&(Protocol::Tcp, port)));
        drop(tcp);
        assert!(!listening_sockets().unwrap().contains(&(Protocol::Tcp, port)));
    }

    #[test]
    fn only_lasting_changes_are_reported_and_not_too_often() {
        let mut watch = PortWatch::new(&Pools::default(), &UsedPorts::default());
        let mut check = |seconds: u64, found: &[u16], expect: Option<&[u16]>| {
            let found = found.iter().map(|port| (Protocol::Tcp, *port)).collect();
            let reported = watch.update(found, Duration::from_secs(seconds)).map(|used| used.tcp.iter().collect::<Vec<_>>());
            assert_eq!(reported.as_deref(), expect, "after {seconds} s");
        };
        check(0, &[1], None);
        check(5, &[1, 2], Some(&[1]));
        check(10, &[1, 3], None);
        check(15, &[1, 3], None);
        check(35, &[1, 3], Some(&[1, 3]));
        check(125, &[1], None);
        check(130, &[1, 3], None);
        check(190, &[3], None);
        check(195, &[3], Some(&[3]));
        check(300, &[], None);
        check(305, &[], Some(&[]));
    }
}
