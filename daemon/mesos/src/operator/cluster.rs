//! What the responses are made of, and what they have in common.

use crate::messages::{Address, MasterInfo, Nanoseconds};
use drover_core::leader::offers::Offer;
use drover_core::model::tasks::task::Task;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::ClusterState;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// The version of Mesos whose endpoints these are. Clients choose their requests by it. It must consist of digits and dots.
pub const MESOS_VERSION: &str = "1.11.0";

/// What the responses are made of.
#[derive(Debug, Clone, Copy)]
pub struct Cluster<'a> {
    /// The replicated state.
    pub state: &'a ClusterState,
    /// The outstanding offers. Only the leader knows them.
    pub offers: &'a [Arc<Offer>],
    /// The latest tasks and executors that have terminated, the newest first.
    pub ended: &'a [Ended<'a>],
    /// The masters.
    pub server: &'a ServerInfo,
}

/// A task that has terminated, and is no longer in the state.
#[derive(Debug, Clone)]
pub struct Ended<'a> {
    /// The task with its last status.
    pub task: &'a Task,
    /// The time of that status.
    pub at: Timestamp,
}

/// The master that responds, and the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerInfo {
    /// The master that responds.
    pub master: Master,
    /// The leader, if there is one.
    pub leader: Option<Master>,
    /// Name of the cluster, for people.
    pub cluster_name: Option<String>,
    /// URL of the web interface.
    pub webui_url: Option<String>,
    /// When the master that responds started.
    pub started_at: Timestamp,
}

/// A master as clients reach it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Master {
    /// Its name.
    pub name: String,
    /// Its IP address. mesos-dns fails if this is a host name.
    pub host: String,
    /// The port of its HTTP API.
    pub port: u16,
}

impl Master {
    /// `host:port` of its HTTP API.
    pub fn address(&self) -> String {
        host_and_port(&self.host, self.port)
    }

    /// `master@host:port`, the form in which Mesos names a master.
    pub(super) fn pid(&self) -> String {
        format!("master@{}", self.address())
    }
}

impl ServerInfo {
    /// Whether the master that responds is the leader.
    pub fn is_leader(&self) -> bool {
        self.leader.as_ref() == Some(&self.master)
    }
}

/// A master, as protobuf messages contain it. `address`: its IP address, if that is known.
pub fn master_info(id: &str, hostname: &str, pid: String, address: Option<IpAddr>, port: u16) -> MasterInfo {
    MasterInfo {
        id: id.to_owned(),
        ip: match address {
            Some(IpAddr::V4(address)) => u32::from_le_bytes(address.octets()),
            _ => 0,
        },
        port: port.into(),
        pid: Some(pid),
        hostname: Some(hostname.to_owned()),
        version: Some(MESOS_VERSION.to_owned()),
        address: Some(Address {
            hostname: Some(hostname.to_owned()),
            ip: address.map(|address| address.to_string()),
            port: port.into(),
        }),
        domain: None,
    }
}

/// IPv6 addresses get brackets.
pub(super) fn host_and_port(host: &str, port: u16) -> String {
    match host.parse::<IpAddr>() {
        Ok(address) => SocketAddr::new(address, port).to_string(),
        Err(_) => format!("{host}:{port}"),
    }
}

/// A time in seconds since 1970, as Mesos writes it.
pub(super) fn seconds(at: Timestamp) -> f64 {
    at.0 as f64 / 1000.0
}

/// A duration, as protobuf messages contain it.
pub(super) fn nanoseconds(duration: Millis) -> Nanoseconds {
    Nanoseconds { nanoseconds: i64::try_from(duration.0.saturating_mul(1_000_000)).unwrap_or(i64::MAX) }
}

/// A list that is always empty.
pub(super) type Empty = [(); 0];
