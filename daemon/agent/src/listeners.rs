//! The agent's servers: for the API of the masters, for executors, and for metrics.

pub(crate) mod api_listener;
pub(crate) mod executor_listener;
pub(crate) mod listening;
pub(crate) mod metrics_listener;
pub(crate) mod socket_owner;
