//! The types of drover, its replicated state and its decisions, as functions over plain data.
//!
//! Nothing here reads a clock, a random number, the environment, a file or a socket; this crate's `clippy.toml` enforces
//! that. Time and new ids are arguments, and effects are returned as data with a reason.
//!
//! Reading order: [`model`], [`state`], [`decide`], [`leader`], [`requests`]. Each imports only those before it. [`node`] is
//! the logic of agents, and imports only [`model`].

pub mod decide;
pub mod leader;
pub mod model;
pub mod node;
pub mod requests;
pub mod state;

/// Whether serde may omit a field that has its default value.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
