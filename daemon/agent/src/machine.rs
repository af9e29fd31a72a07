//! The machine itself: its address, condition, resources, ports and slices, and its upgrade.

pub(crate) mod address;
pub(crate) mod condition;
pub(crate) mod empty_slices;
pub(crate) mod facts;
pub(crate) mod findings;
pub(crate) mod node_sockets;
pub(crate) mod ports;
pub(crate) mod slices;
pub(crate) mod upgrade;
