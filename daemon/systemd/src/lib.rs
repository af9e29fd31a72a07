//! Access to systemd over D-Bus, and to the journal. Uses the types of `drover_core::node::unit`.
//!
//! ```text
//!                        StartTransientUnit, StopUnit, GetAll, …
//!   Systemd ───────────────────────────────────────────────────────▶ systemd
//!   UnitChangeReceiver ◀── changes by unit ◀── read_signals ◀── signals
//! ```
//!
//! The calls are written by hand: a zbus proxy for each unit would add a match rule and a cache, and fifteen calls do not
//! justify generated code for the whole interface of systemd.
//!
//! Tasks: [`Systemd::connect`] starts one, `read_signals`, which stops when the connection closes. It only waits for messages,
//! because a message stream that is not read blocks all calls on its connection. It merges the changes by unit into a map with
//! at most [`changes::UNITS_CHANGED_MAX`] entries. Beyond that it only records that changes were lost, and the agent lists all
//! units again. The journal is read on tokio's blocking threads.

mod bus;
mod cheaper_sandbox;
mod journal_copies;
mod log_field_files;
mod names;
mod slice_files;
mod value;

pub mod cgroup;
pub mod changes;
pub mod fuzzing;
pub mod journal;
pub mod journal_check;
pub mod journald;
pub mod kept_sockets;
pub mod main_process;
pub mod runtime;

pub use bus::{Error, JobResult, RunResult, StartResult, Systemd, UnitDetails};
pub use changes::{UnitChangeReceiver, UnitChanges};
pub use log_field_files::LogFieldFiles;
pub use slice_files::SliceFiles;
