//! drover's own API, `/drover/v1`. [`drover_api::routes`] has the routes, and [`drover_api::drover`] their types.

mod agent_details;
mod apply;
mod backups;
mod certificates;
mod closures;
mod creators;
mod data_rollbacks;
mod deletion;
pub(crate) mod drains;
mod egress;
mod files;
mod graph;
mod history;
mod images;
mod join_tokens;
pub(crate) mod logs;
mod machines;
mod network_test;
mod notice_details;
mod notifiers;
mod one_offs;
mod operations;
mod plan;
mod principals;
mod rebalance;
mod rehearsals;
mod repairs;
mod roles;
mod rollouts;
mod rotation;
mod router;
mod runs;
pub(crate) mod schedule;
mod secrets;
mod services;
pub(crate) mod settings;
mod state;
mod time_span;
mod traffic;
mod upgrades;
mod volumes;
pub(crate) mod why;
mod why_framework;
mod writable_files;

#[cfg(test)]
pub(crate) mod tests;

pub(super) use drains::{DEADLINE_DEFAULT, DEADLINE_MAX};
pub(crate) use notice_details::notice_details;
pub(super) use router::{decide_on, handle, upload};
