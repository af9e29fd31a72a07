//! Pulls from a registry in this process, which can misbehave and serve hostile layers.

#![allow(clippy::unwrap_used)]

mod archives;
mod downloads;
mod layers;
mod registries;
mod store;
mod support;
