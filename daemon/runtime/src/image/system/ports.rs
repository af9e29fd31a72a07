//! Finds the ports of a system that nothing outside it can reach. Many modules of NixOS listen on loopback by default.

use nix::unistd::Pid;
use std::collections::BTreeSet;
use std::fs;

/// The TCP ports in the network of this process whose listeners all have a loopback address.
pub(super) fn only_on_loopback(process: Pid) -> BTreeSet<u16> {
    let tables = ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/{process}/net/{name}")));
    in_tables(&tables.into_iter().flatten().collect::<String>())
}

fn in_tables(tables: &str) -> BTreeSet<u16> {
    const LISTEN: &str = "0A";
    let read = |line: &str| {
        let mut columns = line.split_whitespace();
        let ((address, port), state) = (columns.nth(1)?.split_once(':')?, columns.nth(1)?);
        // Each group of four bytes is printed as a number.
        let word = |at: usize| Some(u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
        let bytes: Vec<u8> = (0..4).filter_map(|index| word(index * 8)).flatten().collect();
        let address =
            <[u8; 4]>::try_from(&*bytes).map(std::net::IpAddr::from).or(<[u8; 16]>::try_from(&*bytes).map(Into::into));
        (state == LISTEN).then_some((u16::from_str_radix(port, 16).ok()?, address.ok()?.to_canonical().is_loopback()))
    };
    let listeners: BTreeSet<(u16, bool)> = tables.lines().filter_map(read).collect();
    listeners.iter().filter(|(port, _)| !listeners.contains(&(*port, false))).map(|(port, _)| *port).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_port_is_on_loopback_unless_it_has_another_listener() {
        let [local, open] = ["127.0.0.1:0", "0.0.0.0:0"].map(|address| TcpListener::bind(address).unwrap());
        let found = only_on_loopback(Pid::this());
        assert_eq!([local, open].map(|listener| found.contains(&listener.local_addr().unwrap().port())), [true, false]);
        let row = |address: &str, port: &str| format!(" 0: {address:0>32}:{port} {:032}:0000 0A\n", 0);
        let loopback = format!("{:08X}", u32::from_ne_bytes([0, 0, 0, 1]));
        assert_eq!(in_tables(&[row(&loopback, "0050"), row(&loopback, "0051"), row("0", "0051")].concat()), [80].into());
    }
}
