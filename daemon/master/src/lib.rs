//! A drover master: takes part in consensus, schedules tasks while it is the leader, and serves the HTTP API.
//!
//! ```text
//!            clients                    agents, masters, joining nodes
//!               │ HTTP                          │ HTTP/2, mutual TLS
//!        api_listener                    cluster_listener
//!               └──────▶ http (dialects) ◀──────┤
//!                          │ propose            ├──▶ agents (sessions)
//!                          ▼                    ▼
//!        leader_loop ──▶ consensus (openraft, log on disk) ──▶ state, events
//! ```
//! Long-lived tasks: the two listeners (a task per connection below them), the leader loop, a task per agent session and
//! per event stream, and those of consensus. All stop when the token given to [`run`] is cancelled. Consensus stops last, so
//! that all acknowledged writes are on disk.

mod config;
mod new_cluster;
mod run;
mod rush;
mod views;

pub mod inputs;

mod agents;
mod api_listener;
mod api_ports;
mod api_socket;
mod clock;
mod closures;
mod cluster_listener;
mod command_log;
mod configurations;
mod connections;
mod frameworks;
mod history;
mod http;
mod leader_loop;
mod machines;
mod membership_status;
mod metrics;
mod node_certificates;
mod registries;
mod scrape;
mod secret_keys;
mod services;
mod task_contents;
mod work;

pub use config::{Anonymous, ApiAccess, ClosureLimits, Limits, MasterConfig, Protection};
pub use drover_history::Retention;
pub use metrics::MASTER as METRICS;
pub use run::run;
