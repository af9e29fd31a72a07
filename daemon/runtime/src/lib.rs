//! The programs that run inside units: those that run a task's container or system, and those that the agent starts to prepare a task.
//! Each module is a hidden command of `droverd`, with its `Options` and its `main`.

pub mod device;
pub mod download;
pub mod exec;
pub mod image;
pub mod lease;
pub mod transfer;
mod transfer_parts;
pub mod volume;
