//! Requests to the service, for the agent and for the units of containers. Each is one line of JSON on a connection of its own, and so is
//! its response. The service may be of another release.

use crate::error::{Error, cannot};
use drover_core::model::cluster::network::Subnet;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::thread;
use std::time::{Duration, Instant};

pub(crate) const SOCKET: &str = "/run/drover-network/socket";

/// How long a client waits for a service that is starting, and how often it looks.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const START_INTERVAL: Duration = Duration::from_millis(20);

/// Between the attempts to connect a container. Each can apply the plan again.
const ATTACH_INTERVAL: Duration = Duration::from_millis(500);

/// A plan may bring hundreds of tasks to a busy node.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The state of a node's network after the service has applied the plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    /// Whether the [router](crate::ROUTER_NAMESPACE) exists, with its address and its rules.
    pub has_router: bool,
    /// The node's key for WireGuard, in base64. It is made with the first plan.
    pub public_key: Option<String>,
    /// The largest packet between tasks.
    pub mtu: Option<u16>,
    /// Whether the kernel has no WireGuard, so that `wireguard-go --foreground` must run for [`TUNNEL_LINK`](crate::TUNNEL_LINK), in the
    /// node's namespace. This stays set while it runs.
    pub needs_wireguard_go: bool,
    /// What does not work, with the remedy.
    pub problem: Option<String>,
    /// The tasks of the plan that cannot start, with the reasons. All others have their rules, and their namespaces unless they are containers.
    pub failed_tasks: BTreeMap<String, String>,
}

/// The attempts of a task to reach something that its `egress` does not allow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    /// Its name in the plan, which it may have left since.
    pub task: String,
    /// `192.0.2.1:25/tcp`, or `192.0.2.1/icmp`.
    pub target: String,
    /// The number of refused packets.
    pub count: u64,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    Refresh,
    TakeRefused,
    WantedSubnets,
    Attach { task: String, pid: u32 },
}

/// Has the service apply the plan and look for new control groups now, and waits for that. It is cheap if nothing has changed.
///
/// If the plan's file has been removed, the service removes the network from the node.
///
/// # Errors
/// The service does not respond.
pub fn refresh() -> Result<Status, Error> {
    request(&Request::Refresh)
}

/// Returns what the router has refused since the last call. A task and a target can occur several times.
///
/// # Errors
/// The service does not respond, or cannot read the router's record.
pub fn take_refused() -> Result<Vec<Refused>, Error> {
    request(&Request::TakeRefused)
}

/// Returns the subnets that the plan lacks, and to which the node's own programs have sent packets in the last seconds. The router only
/// records them if the plan [has other nodes](crate::Plan::has_other_nodes).
///
/// # Errors
/// The service does not respond, or cannot read the router's record.
pub fn wanted_subnets() -> Result<Vec<Subnet>, Error> {
    request(&Request::WantedSubnets)
}

/// Connects the network namespace of the process `pid` as that of the container `task` of the plan. It gets the link `eth0`.
/// It tries for some seconds, because a plan that has come since the task was started may fail at first.
///
/// # Errors
/// The service does not respond, the plan has no such container, or the namespace cannot be connected.
pub fn attach(task: &str, pid: u32) -> Result<(), Error> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        match request::<Status>(&Request::Attach { task: task.to_owned(), pid }) {
            Err(_) if Instant::now() < deadline => thread::sleep(ATTACH_INTERVAL),
            result => return result.map(drop),
        }
    }
}

fn request<T: DeserializeOwned>(request: &Request) -> Result<T, Error> {
    let deadline = Instant::now() + START_TIMEOUT;
    let response = loop {
        match exchange(request) {
            // Each request can be repeated, and the service may be starting or restarting.
            Err(error) if error.kind() != ErrorKind::WouldBlock && Instant::now() < deadline => thread::sleep(START_INTERVAL),
            result => break result,
        }
    };
    response.map_err(cannot("reach droverd-network.service"))?.map_err(Error::Problem)
}

fn exchange<T: DeserializeOwned>(request: &Request) -> io::Result<Result<T, String>> {
    let mut stream = UnixStream::connect(SOCKET)?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    stream.write_all((serde_json::to_string(request)? + "\n").as_bytes())?;
    Ok(serde_json::from_str(&io::read_to_string(stream)?)?)
}
