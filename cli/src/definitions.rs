//! Commands that read files with definitions, and check, convert, plan, apply or delete them.

pub(crate) mod apply;
pub(crate) mod apply_request;
pub(crate) mod changes;
pub(crate) mod closures;
pub(crate) mod convert;
pub(crate) mod copy_guard;
pub(crate) mod copy_to;
pub(crate) mod delete;
pub(crate) mod documents;
pub(crate) mod local_store;
pub(crate) mod nix_program;
mod node_losses;
mod path_guard;
mod pending_jobs;
pub(crate) mod plan;
pub(crate) mod project_guard;
mod project_ports;
mod project_volumes;
pub(crate) mod record;
pub(crate) mod rehearse;
pub(crate) mod schema;
pub(crate) mod sources;
pub(crate) mod spelling;
mod urls;
pub(crate) mod validate;
