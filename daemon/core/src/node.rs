//! The agent's decision logic: the state of a node's tasks, and what to do about them. It does no I/O. `drover-agent`
//! passes events in, writes the records to disk and executes the effects; the simulation does the same.
//!
//! ```text
//!  messages of the leader ─┐                                ┌─▶ records, written to the ledger
//!  changes of units ───────┼─▶ Input ─▶ handle, reconcile ──┤            │
//!  completed effects ──────┘                                └─▶ effects ◀┘ returned by `persist` after the write
//! ```
//!
//! Effects and statuses are only returned after the records that they depend on are on disk: [`AgentState::persist`]
//! returns effects after the write, and [`AgentState::take_statuses`] returns nothing while records are unwritten. If the
//! write fails the agent must stop; the next one starts from the content of the disk.

mod effect;
mod executors;
mod fetches;
mod input;
mod keepalive;
mod leases;
mod master_detector;
mod probes;
mod resizes;
pub mod secret_variables;
mod state;
mod status_texts;
pub mod unit;
mod units;

pub use effect::{Effect, ExecutorEffect};
pub use fetches::FetchOutcome;
pub use input::{CallError, Completion, ExecutorEvent, ExecutorStatus, Ignored, Input, StartOutcome, TICK};
pub use keepalive::{Keepalive, Timer};
pub use master_detector::{DisconnectReason, MasterDetector, Next};
pub use probes::{COMMANDS_MAX, PROBES_MAX, ProbeRequest, ProbeSchedule};
pub use state::{AgentState, STARTS_MAX};
