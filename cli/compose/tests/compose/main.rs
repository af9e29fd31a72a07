//! Compose files, from their text to definitions.

#![allow(clippy::unwrap_used, reason = "helpers beside the tests panic as the tests do")]

mod loader;
mod translate;
