//! Commands about the cluster: its machines, its network, and who may use it.

pub(crate) mod access;
pub(crate) mod cluster;
pub(crate) mod cluster_wait;
pub(crate) mod frameworks;
pub(crate) mod images;
pub(crate) mod machines;
pub(crate) mod masters;
pub(crate) mod network;
pub(crate) mod nodes;
pub(crate) mod notifiers;
pub(crate) mod offers;
pub(crate) mod proxy;
pub(crate) mod roles;
mod rotation;
pub(crate) mod settings;
pub(crate) mod token;
pub(crate) mod ui;
