//! Decisions that follow from the replicated state: what to launch, where, and what to stop. [`crate::leader`] runs most of them.

pub mod alarms;
pub mod allocator;
pub mod backups;
pub mod canary_errors;
pub mod change;
pub mod data_nodes;
pub mod deployment_steps;
pub mod draining;
pub mod every_node;
pub mod liveness;
pub mod matcher;
pub mod one_off_steps;
pub mod outbox;
pub(crate) mod prefetches;
pub(crate) mod preparations;
pub mod released_ports;
pub mod repairs;
pub mod rollout_steps;
pub mod runs;
pub mod scaling;
pub mod service_places;
pub mod services;
pub mod settling;
pub(crate) mod sharers;
pub mod volume_moves;
pub mod volume_places;
