//! Makes apps reachable: HAProxy forwards requests to their instances, and a DNS server resolves their names.
//!
//! [`render`] creates HAProxy's configuration from [`drover_core::decide::services::Services`], the operator's [`EdgeConfig`] and the
//! conditions of the node. It is a pure function, so edges with the same input write the same file. [`edge::run`] applies it to
//! a running HAProxy, and [`dns::run`] is the DNS server. Both run until their token is cancelled, and leave no tasks behind.

mod certificate_list;
mod certificates;
mod challenges;
mod check;
mod cli;
mod config;
mod files;
mod metrics;
mod ports;
mod render;
mod servers;
mod worker;

pub mod dns;
pub mod edge;

pub use certificate_list::Certificate;
pub use config::{EdgeConfig, LabelPermissions};
pub use metrics::EDGE as METRICS;
pub use render::{Backend, Configuration, Instances, NodeConditions, render};
