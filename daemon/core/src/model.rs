//! The types that masters and agents share, and what follows from their values alone.

pub mod apps;
pub mod cluster;
pub mod frameworks;
pub mod jobs;
pub mod tasks;
pub mod volumes;

pub mod clock;
pub mod event;
pub mod ids;
pub mod json;
pub mod sparse;
pub mod table;
pub mod time;
