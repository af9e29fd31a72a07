//! The DNS server and the edge, with real sockets and a real HAProxy.

#![allow(clippy::unwrap_used, reason = "helpers beside the tests panic as the tests do")]

mod dns;
mod edge;
mod render;
mod requests;
