//! Apps, which drover keeps running: their definitions, instances, deployments and routes.

pub mod app;
pub mod app_spec;
pub mod deployment;
pub mod end;
pub mod failures_by_agent;
pub mod group;
pub mod instance;
pub mod one_off;
pub(crate) mod one_off_definition;
pub mod order;
pub mod rehearsal;
pub mod rehearsal_path;
pub mod restarts;
pub mod rollout;
pub mod route;
pub mod route_options;
pub(crate) mod sealed_copy;
pub mod sidecar;
pub(crate) mod sidecar_spec;
