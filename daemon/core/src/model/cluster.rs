//! The cluster itself: its nodes, its network, its keys, its users and its notifications.

pub mod ability;
pub mod agent;
pub mod assignment;
pub mod certificate;
pub mod creators;
pub mod feature;
pub mod join_token;
pub mod machine;
pub mod network;
pub mod node_upgrade;
pub mod notice;
pub mod notifier;
pub mod ownership;
pub mod permissions;
pub mod principal;
pub mod reflinks;
pub mod rotation;
pub mod secret;
pub mod settings;
