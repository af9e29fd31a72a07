//! Paths that are special to the sandbox.

use crate::model::cluster::permissions::is_within;
use itertools::Itertools;

/// Sockets and directories of services that accept requests from root or from their own user. A task gets access by
/// naming one in `ReadWritePaths`, if its node allows that.
pub const SERVICES: &[&str] = &[
    // Builds anything outside the task's limits, and runs arbitrary programs for root.
    "/nix/var/nix/daemon-socket",
    "/run/containerd",
    "/run/crio",
    "/run/dbus",
    // Configures the node's network. NixOS runs it by default.
    "/run/dhcpcd",
    "/run/docker.sock",
    "/run/incus",
    // Reboots the node or shuts it down.
    "/run/initctl",
    "/run/k3s",
    "/run/libvirt",
    "/run/podman",
    "/run/snapd.socket",
    SYSTEMD,
    "/run/udev/control",
    "/run/user",
    // wireguard-go gives its private key to root.
    "/run/wireguard",
    "/var/lib/incus/unix.socket",
    "/var/lib/lxd/unix.socket",
];

/// Where the packages of distributions put sockets outside `/run`. Tasks with `egress` get none of them.
pub(crate) const OF_SERVERS: &[&str] = &["/var/lib/mysql/mysql.sock", "/var/lib/postfix/queue", "/var/spool/postfix"];

/// Keys, state and sockets of masters and agents. No node allows access to them.
pub const OF_DROVER: &[&str] = &["/etc/drover", "/run/drover", "/run/drover-network", "/run/droverd", "/var/lib/droverd"];

/// Contains PID 1's private socket, and other files that programs need.
pub(super) const SYSTEMD: &str = "/run/systemd";

/// Removes the prefixes of a path (systemd.exec(5), `ReadWritePaths=`) and redundant slashes.
pub(crate) fn plain(path: &str) -> String {
    let parts = path.trim_start_matches(['-', '+']).split('/').filter(|part| !part.is_empty());
    format!("/{}", parts.collect_vec().join("/"))
}

/// Replaces the link `/var/run` at the start of a plain path by `/run`.
pub(crate) fn in_run(path: &str) -> &str {
    path.strip_prefix("/var").filter(|rest| is_within(rest, "/run")).unwrap_or(path)
}
