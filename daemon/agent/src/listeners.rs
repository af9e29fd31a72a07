//! The agent's servers: for the API of the masters, for executors, and for metrics.

pub(crate) mod api_listener;
pub(crate) mod executor_listener;
pub(crate) mod listening;
pub(crate) mod metrics_listener;

use std::net::TcpListener;

/// The listening sockets that systemd has kept since the agent last ran.
#[derive(Debug)]
pub struct Sockets {
    pub(crate) api: Option<TcpListener>,
    pub(crate) mesos: Option<TcpListener>,
    pub(crate) executors: Option<TcpListener>,
}

impl Sockets {
    /// Takes the agent's sockets from those that systemd has passed. `take` returns the socket with a name.
    pub fn take(mut take: impl FnMut(&str) -> Option<TcpListener>) -> Self {
        Self {
            api: take(api_listener::API_SOCKET),
            mesos: take(api_listener::MESOS_SOCKET),
            executors: take(executor_listener::EXECUTOR_SOCKET),
        }
    }
}
