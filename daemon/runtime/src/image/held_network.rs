//! Holds the network of an instance with `init` or `sidecars` that is on a bridge or has no network. The units of all its programs join it.
//!
//! systemd makes the namespace for this unit (`PrivateNetwork=`). The process keeps it open, and returns to that of the node, where the CNI
//! plugins must run.

use super::bridge;
use anyhow::Context;
use drover_agent::NodeImages;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::container::Network;
use drover_core::node::unit::{ContainerPlan, container_name, held_network};
use nix::sched::{CloneFlags, setns};
use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;
use std::os::unix::fs::symlink;

/// As in Docker, every user may listen on port 80, and ping.
const SETTINGS: [(&str, &str); 2] = [("ip_unprivileged_port_start", "0"), ("ping_group_range", "0 2147483647")];

/// Connects the network. It lasts while the returned file is open, or a program is in it.
pub(super) fn connect(node: &NodeImages, plan: &ContainerPlan) -> anyhow::Result<File> {
    let (own, of_node) = (File::open("/proc/self/ns/net")?, File::open("/proc/1/ns/net")?);
    // systemd ignores `PrivateNetwork=` where it cannot make a namespace.
    anyhow::ensure!(fs::read_link("/proc/self/ns/net")? != fs::read_link("/proc/1/ns/net")?, "it has got no network namespace");
    for (name, value) in SETTINGS {
        fs::write(format!("/proc/sys/net/ipv4/{name}"), value).with_context(|| format!("cannot set {name}"))?;
    }
    setns(of_node, CloneFlags::CLONE_NEWNET).context("cannot enter the network of the node")?;
    let namespace = format!("/proc/{}/fd/{}", std::process::id(), own.as_raw_fd());
    if let Network::Bridge(mappings) = &plan.image.options.network {
        let bridge = node.bridge.as_ref().context("the node has no bridge network")?;
        let address = bridge::connect(bridge, &container_name(&plan.task), &namespace, mappings)
            .context("cannot connect it to the bridge")?;
        fs::write(address_file(&plan.task), address.to_string())?;
    }
    symlink(namespace, held_network(&plan.task))?;
    Ok(own)
}

/// The address on the bridge that a step holds.
pub(super) fn address(holder: &TaskId) -> Option<Ipv4Addr> {
    fs::read_to_string(address_file(holder)).ok()?.parse().ok()
}

fn address_file(holder: &TaskId) -> String {
    format!("{}.address", held_network(holder))
}
