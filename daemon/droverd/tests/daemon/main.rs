//! The daemon as a process, through its HTTP APIs.

#![allow(clippy::unwrap_used, reason = "helpers beside the tests panic as the tests do")]

mod access;
mod certificate;
mod files;
mod frameworks;
mod limits;
mod machines;
mod metrics;
mod page;
mod released;
mod restarts;
mod secrets;
mod support;
