//! Looks into tasks: their logs, files, processes and resource usage, and commands that run in them.

pub(crate) mod edge_counters;
pub(crate) mod exec;
pub(crate) mod files;
pub(crate) mod journal_health;
pub(crate) mod logs;
pub(crate) mod queries;
pub(crate) mod run_usage;
pub(crate) mod usage;
