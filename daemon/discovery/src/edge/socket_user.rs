//! Finds the user of the program that has opened a TCP connection on this machine, with sock_diag(7).

use nix::libc;
use socket2::{Socket, Type};
use std::io::{self, Read};
use std::net::SocketAddrV4;

const SOCK_DIAG_BY_FAMILY: u16 = 20;

/// The size of `nlmsghdr` with `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;

/// The positions of the type and of an error's code in a response, and of `idiag_uid` and `idiag_inode`.
const TYPE_AT: usize = 4;
const ERROR_AT: usize = 16;
const USER_AT: usize = 80;
const INODE_AT: usize = 84;

/// The user id of the socket `client`, which is connected to `server`.
///
/// # Errors
/// The socket is closed, or the kernel lacks `tcp_diag`.
pub(super) fn user_of(client: SocketAddrV4, server: SocketAddrV4) -> io::Result<u32> {
    let mut request = REQUEST_BYTES.to_ne_bytes().to_vec();
    request.extend([SOCK_DIAG_BY_FAMILY, libc::NLM_F_REQUEST as u16].into_iter().flat_map(u16::to_ne_bytes));
    request.extend([0; 8]);
    request.extend([libc::AF_INET as u8, libc::IPPROTO_TCP as u8, 0, 0]);
    // Any state.
    request.extend([u8::MAX; 4]);
    request.extend([client, server].into_iter().flat_map(|end| end.port().to_be_bytes()));
    request.extend([client, server].into_iter().flat_map(|end| end.ip().octets().into_iter().chain([0; 12])));
    // Any interface, and no cookie.
    request.extend([0; 4].into_iter().chain([u8::MAX; 8]));
    let mut kernel = Socket::new(libc::AF_NETLINK.into(), Type::DGRAM, Some(libc::NETLINK_SOCK_DIAG.into()))?;
    kernel.send(&request)?;
    let mut response = [0; 1024];
    let length = kernel.read(&mut response)?;
    let field = |at: usize| {
        response[..length].get(at..).and_then(|rest| rest.first_chunk::<4>().copied()).ok_or(io::ErrorKind::UnexpectedEof)
    };
    if !field(TYPE_AT)?.starts_with(&SOCK_DIAG_BY_FAMILY.to_ne_bytes()) {
        return Err(io::Error::from_raw_os_error(-i32::from_ne_bytes(field(ERROR_AT)?)));
    }
    // The kernel shows user 0 for a closed socket.
    if field(INODE_AT)? == [0; 4] { Err(io::ErrorKind::NotConnected.into()) } else { Ok(u32::from_ne_bytes(field(USER_AT)?)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, TcpListener, TcpStream};

    #[test]
    fn the_user_of_a_connection_is_found() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let [client, server] =
            [stream.local_addr(), stream.peer_addr()].map(|at| SocketAddrV4::new(Ipv4Addr::LOCALHOST, at.unwrap().port()));
        assert_eq!(user_of(client, server).unwrap(), nix::unistd::geteuid().as_raw());
        assert!(user_of(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 1), server).is_err());
    }
}
