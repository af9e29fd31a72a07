//! Simulated clusters: random plans by their seed, and fixed stories.

#![allow(clippy::unwrap_used, reason = "helpers beside the tests panic as the tests do")]

mod failovers;
mod groups;
mod in_place;
mod kept_data;
mod policies;
mod rollouts;
mod seeds;
mod sidecars;
mod spread;
