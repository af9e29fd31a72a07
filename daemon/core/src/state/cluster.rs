//! The commands about the cluster itself: its nodes, its network, its keys, its users and its notifications.

pub(super) mod agents;
pub(super) mod certificates;
pub(super) mod edges;
pub(super) mod machines;
pub(super) mod network;
pub(super) mod node_upgrades;
pub(super) mod notices;
pub(super) mod notifiers;
pub(super) mod owners;
pub(super) mod principals;
pub(super) mod removed;
pub(super) mod rotation;
pub(super) mod seal;
pub(super) mod secrets;
pub(super) mod settings;
pub(super) mod tokens;
