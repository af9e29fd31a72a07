//! A container that boots a system: NixOS with its own systemd (docs/reference/systems.md).
//!
//! ```text
//!  the task's unit ─┬─ supervisor/  this process: forwards the journal, watches the services, stops the system
//!                   └─ system/      its systemd, with groups of its own
//! ```
//!
//! The system is not trusted. Everything that reads its files or talks to its systemd runs inside it, and only text comes out.

mod inside;
mod isolation;
mod journal;
mod last_lines;
mod ports;
mod service;
mod setup;
mod supervisor;
mod units;

pub(super) use isolation::{ControlGroup, lock_mounts};
pub(super) use service::{run_in_instance, stop_unfinished};
pub(super) use setup::{image, mounts};
pub(super) use supervisor::{NewSystem, supervise};
