//! Commands about apps and jobs, and their tasks, volumes and secrets.

pub(crate) mod apps;
pub(crate) mod attached;
pub(crate) mod backups;
pub(crate) mod container;
mod ends;
pub(crate) mod exec;
pub(crate) mod files;
pub(crate) mod graph;
pub(crate) mod groups;
pub(crate) mod jobs;
pub(crate) mod logs;
pub(crate) mod rehearsals;
pub(crate) mod resources;
pub(crate) mod schedule;
pub(crate) mod secrets;
pub(crate) mod services;
pub(crate) mod stack_parts;
pub(crate) mod tasks;
pub(crate) mod termination;
pub(crate) mod top;
pub(crate) mod volumes;
pub(crate) mod why;
