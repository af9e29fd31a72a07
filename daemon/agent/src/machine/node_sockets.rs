//! Tells the listening sockets of the node's own programs from those of tasks. The kernel keeps the control group in which a socket was
//! made, and only sock_diag(7) shows it.

use drover_network::Protocol;
use nix::libc;
use socket2::{Socket, Type};
use std::collections::BTreeSet;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const INET_DIAG_CGROUP_ID: u16 = 21;
const TCP_CLOSE: u32 = 7;
const TCP_LISTEN: u32 = 10;

/// The sizes of `nlmsghdr`, of that with `inet_diag_req_v2`, and of that with `inet_diag_msg`.
const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: u32 = 72;
const RESPONSE_BYTES: usize = 88;

/// The ports on which a program listens that is not in `task_slice`.
pub(crate) fn ports_of_node(protocol: Protocol, task_slice: &str) -> io::Result<BTreeSet<u16>> {
    let sockets = [listening(libc::AF_INET, protocol)?, listening(libc::AF_INET6, protocol)?].concat();
    // Not the groups of tasks: a socket can outlive its group.
    let of_node = groups_outside(Path::new("/sys/fs/cgroup"), task_slice);
    Ok(sockets.into_iter().filter(|(_, group)| group.is_none_or(|id| of_node.contains(&id))).map(|(port, _)| port).collect())
}

/// The id of a control group is the inode of its directory. Those that are removed meanwhile are missing.
fn groups_outside(root: &Path, slice: &str) -> BTreeSet<u64> {
    let (mut ids, mut unvisited) = (BTreeSet::new(), vec![PathBuf::from(root)]);
    while let Some(group) = unvisited.pop() {
        ids.extend(group.metadata().ok().map(|found| found.ino()));
        let below = group.read_dir().into_iter().flatten().flatten();
        let below = below.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()) && entry.file_name() != slice);
        unvisited.extend(below.map(|entry| entry.path()));
    }
    ids
}

/// The port and the control group of each socket.
fn listening(family: i32, protocol: Protocol) -> io::Result<Vec<(u16, Option<u64>)>> {
    let (protocol, state) =
        if protocol == Protocol::Tcp { (libc::IPPROTO_TCP, TCP_LISTEN) } else { (libc::IPPROTO_UDP, TCP_CLOSE) };
    let mut request = REQUEST_BYTES.to_ne_bytes().to_vec();
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend(((libc::NLM_F_REQUEST | libc::NLM_F_DUMP) as u16).to_ne_bytes());
    request.resize(HEADER_BYTES, 0);
    request.extend([family as u8, protocol as u8, 0, 0]);
    request.extend((1_u32 << state).to_ne_bytes());
    request.resize(REQUEST_BYTES as usize, 0);
    let mut kernel = Socket::new(libc::AF_NETLINK.into(), Type::DGRAM, Some(libc::NETLINK_SOCK_DIAG.into()))?;
    kernel.send(&request)?;
    let (mut found, mut buffer) = (Vec::new(), vec![0; 32 << 10]);
    loop {
        let (received, mut start) = (kernel.read(&mut buffer)?, 0);
        while start < received {
            let message = &buffer[start..received];
            if u16::from_ne_bytes(field(message, 4)?) != SOCK_DIAG_BY_FAMILY {
                let code = i32::from_ne_bytes(field(message, HEADER_BYTES)?);
                return if code == 0 { Ok(found) } else { Err(io::Error::from_raw_os_error(-code)) };
            }
            let (length, mut at, mut group) = (u32::from_ne_bytes(field(message, 0)?) as usize, RESPONSE_BYTES, None);
            while at < length {
                if u16::from_ne_bytes(field(message, at + 2)?) == INET_DIAG_CGROUP_ID {
                    group = Some(u64::from_ne_bytes(field(message, at + 4)?));
                }
                at += usize::from(u16::from_ne_bytes(field(message, at)?)).max(4).next_multiple_of(4);
            }
            found.push((u16::from_be_bytes(field(message, HEADER_BYTES + 4)?), group));
            start += at;
        }
    }
}

fn field<const N: usize>(message: &[u8], at: usize) -> io::Result<[u8; N]> {
    message.get(at..).and_then(|rest| rest.first_chunk().copied()).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_group_in_the_slice_of_tasks_belongs_to_the_node() {
        let root = tempfile::tempdir().unwrap();
        for group in ["system.slice/a.service", "drover.slice/system.slice"] {
            std::fs::create_dir_all(root.path().join(group)).unwrap();
        }
        let ids = ["", "system.slice", "system.slice/a.service"].map(|group| root.path().join(group).metadata().unwrap().ino());
        assert_eq!(groups_outside(root.path(), "drover.slice"), BTreeSet::from(ids));
    }
}
