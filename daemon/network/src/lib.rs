//! A node's part of the cluster network (docs/operating/network.md). Of the rest of drover, this crate only knows subnets and `egress`.
//!
//! ```text
//!  task ──veth──┐ ┌───────── the router, a network namespace ─────────┐
//!  task ──veth──┼─┤ host 1 of the subnet; decides who may reach whom  ├── drover-wg ══ WireGuard ══ other routers
//!               ┘ └─────────────────────────┬─────────────────────────┘
//!                                      drover-node (veth)
//!                  the node's namespace: host 2; published ports, the way to the outside
//! ```
//!
//! The agent writes a [`Plan`] and calls [`refresh`]. A service with the rights of root applies the plan by difference, with the programs
//! `ip`, `nft`, `wg` and `conntrack`, and heals what others change. No packet passes through it, so the network works while it is stopped.

mod apps;
mod client;
mod egress;
mod error;
mod firewall;
mod forwarding;
mod guard;
mod namespace;
mod network;
mod plan;
mod programs;
mod refusals;
mod rules;
mod service;
mod sockets;
mod surroundings;
mod table;
mod task_links;
mod task_namespaces;
mod tunnel;
mod warnings;

pub use client::{Refused, Status, attach, refresh, take_refused, wanted_subnets};
pub use error::Error;
pub use firewall::inspect_bridge;
pub use guard::keep_guard;
pub use plan::{
    CLUSTER_NAMES_PORT, DIRECTORY, NODE_LINK, Peer, Plan, Protocol, PublishedPort, ROUTER_NAMESPACE, TASK_NAMESPACES,
    TUNNEL_LINK, Task, Transport,
};
pub use programs::{PROGRAMS, find_program};
pub use service::{remove, serve};
pub use sockets::{Ends, owners, socket_table};
pub use warnings::cut_off;
