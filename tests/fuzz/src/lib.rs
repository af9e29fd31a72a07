//! Fuzz targets for all input that drover receives: HTTP requests of each API, messages between agents and masters, a master's
//! log and snapshots, an agent's ledger, the configuration, systemd's messages, journal fields, and the short texts in all of
//! them.
//!
//! A [`Target`] is a function over bytes. It passes them to the code that parses them in production and checks properties that
//! must hold for any bytes: nothing panics, accepted input is the same after writing and parsing, a rejection has a place and a
//! reason. The function panics if a property does not hold.
//!
//! ```text
//! corpus/<target>/*   small inputs for different code  ─┐
//! found/<target>-*    inputs that caused a failure     ─┼─▶ tests/replay.rs: all of them, and modified copies  (cargo test)
//!                                                       └─▶ the guided binary: libFuzzer continues from there    (tests/fuzz/run)
//! ```

mod fixture;
mod input;
pub mod mutate;
mod targets;

pub use targets::{TARGETS, Target, target};
