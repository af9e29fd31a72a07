//! The types of drover, its replicated state and its decisions, as functions over plain data.
//!
//! Nothing here reads a clock, a random number, the environment, a file or a socket; this crate's `clippy.toml` enforces
//! that. Time and new ids are arguments, and effects are returned as data with a reason.
//!
//! Reading order: ids and numbers, types, state, then the decision modules. `allocator`, `matcher`, `scaling`, `runs`
//! and `liveness` do not import each other. `leader` and `node` come last: they run the others on masters and agents.

pub mod feature;
pub mod ids;
pub mod json;
mod resource_sum;
pub mod resources;
pub mod sparse;
pub mod table;
pub mod time;

pub mod ability;
pub mod agent;
pub mod app;
pub mod assignment;
pub mod certificate;
mod command_line;
pub mod container;
pub mod device;
pub mod download;
pub mod event;
pub mod exec;
pub mod failures_by_agent;
pub mod file;
pub mod framework;
pub mod group;
pub mod health;
pub mod image;
pub mod instance;
pub mod job;
pub mod job_policies;
mod job_slots;
pub mod join_token;
pub mod network;
pub mod node_upgrade;
pub mod notice;
pub mod notifier;
pub mod one_off;
pub mod ownership;
pub mod permissions;
pub mod principal;
mod program;
pub mod quota;
pub mod repair;
pub mod reservation;
pub mod resource_limits;
pub mod restarts;
pub mod rollout;
pub mod route;
pub mod secret;
pub mod sidecar;
pub mod task;
pub mod task_options;
pub mod variables;
pub mod volume;
pub mod volume_change;
pub mod volume_transfer;

pub mod graph_layout;
pub mod kernel_limits;
pub mod sandbox;
pub mod secret_variables;
mod sidecar_spec;
mod task_address;
pub mod template;
pub mod unit;
mod volume_use;
pub mod written_paths;

pub mod deployment;
pub mod schedule;
pub mod services;
pub mod settling;
pub mod state;

pub mod access;
pub mod alarms;
pub mod allocator;
pub mod app_spec;
pub mod certificate_orders;
pub mod change;
pub mod constraint;
pub mod data_nodes;
pub mod declaration;
pub mod definition_change;
pub mod draining;
pub mod dry_run;
pub mod every_node;
pub mod framework_spec;
pub mod group_change;
pub mod job_change;
pub mod liveness;
pub mod matcher;
pub mod notifier_change;
mod one_off_definition;
pub mod one_off_steps;
pub mod outbox;
mod preparations;
pub mod released_ports;
pub mod repair_plan;
pub mod repairs;
pub mod role_change;
pub mod rollout_steps;
pub mod run_spec;
pub mod runs;
pub mod scaling;
pub mod secret_change;
pub mod store_paths;
pub mod volume_moves;
pub mod volume_places;

pub mod leader;

mod nix_path;
pub mod node;

/// Whether serde may omit a field that has its default value.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
