//! Finds out which user has opened a connection on this machine, from the kernel's tables of TCP sockets (proc_pid_net(5)). TCP
//! itself does not tell, and the agent may not read the file descriptors of other processes.

use std::collections::{HashMap, HashSet};
use std::io::{BufRead, BufReader};
use std::net::SocketAddrV4;

/// The addresses of the client and of the server of a connection.
pub type Ends = (SocketAddrV4, SocketAddrV4);

/// The user of the client of each connection. Missing: the client has closed its socket.
///
/// The tables can have a hundred thousand lines, so look up many clients together.
///
/// # Errors
/// The kernel's tables cannot be read.
pub fn owners(connections: &HashSet<Ends>) -> std::io::Result<HashMap<Ends, u32>> {
    let mut owners = HashMap::new();
    // A line can be missed if the table changes while it is read.
    for name in ["tcp", "tcp6", "tcp", "tcp6"] {
        if owners.len() < connections.len() {
            // A socket for IPv6 can also connect to an IPv4 address.
            owners.extend(find(socket_table(name)?, connections, name == "tcp6")?);
        }
    }
    Ok(owners)
}

/// Opens one of the kernel's tables, such as `tcp6`. It is empty for IPv6 if that is disabled.
///
/// # Errors
/// It cannot be read.
pub fn socket_table(name: &str) -> std::io::Result<Box<dyn BufRead>> {
    match std::fs::File::open(format!("/proc/self/net/{name}")) {
        Ok(file) => Ok(Box::new(BufReader::new(file))),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && name.ends_with('6') => Ok(Box::new(std::io::empty())),
        Err(error) => Err(error),
    }
}

fn find(table: impl BufRead, connections: &HashSet<Ends>, is_ipv6: bool) -> std::io::Result<Vec<(Ends, u32)>> {
    let texts: Vec<_> = connections.iter().map(|ends| (in_table(ends.0, is_ipv6), in_table(ends.1, is_ipv6), *ends)).collect();
    let wanted: HashMap<_, _> = texts.iter().map(|(client, server, ends)| ((&**client, &**server), *ends)).collect();
    let mut found = Vec::new();
    for line in table.lines().skip(1) {
        let line = line?;
        let mut columns = line.split_ascii_whitespace().skip(1);
        let Some(ends) = columns.next().zip(columns.next()).and_then(|row| wanted.get(&row).copied()) else { continue };
        let (uid, inode) = (columns.nth(4), columns.nth(1));
        // Closed sockets have no inode, and the kernel shows user 0 for them.
        if inode.is_some_and(|inode| inode != "0") {
            found.extend(uid.and_then(|uid| Some((ends, uid.parse().ok()?))));
        }
    }
    Ok(found)
}

/// An address as the kernel writes it: numbers of 32 bits, each in the byte order of the machine.
fn in_table(address: SocketAddrV4, is_ipv6: bool) -> String {
    let octets = address.ip().to_ipv6_mapped().octets();
    let numbers = octets.chunks_exact(4).skip(if is_ipv6 { 0 } else { 3 });
    let number = |octets: &[u8]| <[u8; 4]>::try_from(octets).map_or(0, u32::from_ne_bytes);
    let text: String = numbers.map(|octets| format!("{:08X}", number(octets))).collect();
    format!("{text}:{:04X}", address.port())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

    fn v4(address: SocketAddr) -> SocketAddrV4 {
        let SocketAddr::V4(address) = address else { panic!("{address}") };
        address
    }

    #[test]
    fn the_user_of_a_connection_is_found_until_it_is_closed() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = v4(listener.local_addr().unwrap());
        let client = TcpStream::connect(server).unwrap();
        let _accepted = listener.accept().unwrap();
        let address = v4(client.local_addr().unwrap());
        let find = || owners(&[(address, server)].into()).unwrap();
        assert_eq!(find(), HashMap::from([((address, server), nix::unistd::geteuid().as_raw())]));
        drop(client);
        assert_eq!(find(), HashMap::new());
    }

    #[cfg(target_endian = "little")]
    #[test]
    fn only_the_socket_of_the_client_counts() {
        let [server, client] = [7073, 0x9C40].map(|port| SocketAddrV4::new(Ipv4Addr::LOCALHOST, port));
        let row = |local: &str, remote: &str, uid: u32, inode: u32| {
            format!(" 1: {local} {remote} 01 00000000:00000000 00:00000000 00000000 {uid} 0 {inode} 1 0 20\n")
        };
        let (own, other) = ("0100007F:1BA1", "0100007F:9C40");
        for (rows, expected) in [
            (row(own, other, 5, 7), None),
            (row(other, "0100007F:1BA2", 5, 7), None),
            (row(other, own, 0, 0), None),
            (row(own, other, 5, 7) + &row(other, own, 1000, 7), Some(1000)),
        ] {
            let found = find(("head\n".to_owned() + &rows).as_bytes(), &[(client, server)].into(), false).unwrap();
            assert_eq!(found, expected.map(|uid| ((client, server), uid)).into_iter().collect::<Vec<_>>(), "{rows}");
        }
        assert_eq!(in_table(client, true), "0000000000000000FFFF00000100007F:9C40");
    }
}
