//! Responses to reads: the replicated state, with what this leader has received from agents, in the types of `/drover/v1`.

mod words;

mod app_states;
mod apps;
pub(super) mod backups;
mod certificates;
mod closest_match;
mod frameworks;
mod grants;
pub(super) mod job_notes;
mod job_states;
mod job_warnings;
mod jobs;
mod key_warnings;
mod masters;
mod network;
mod nodes;
mod notifier_warnings;
mod operator_warnings;
pub(super) mod problem_list;
mod problems;
mod progress;
mod roles;
pub(super) mod rotation;
mod routing_errors;
mod status;
mod tasks;
mod usage_warnings;
mod volume_warnings;
mod warnings;

#[cfg(test)]
mod tests;

pub(super) use app_states::last_termination;
pub(super) use apps::{app, apps};
pub(super) use certificates::{certificate_warnings, certificates};
pub(super) use closest_match::{ClosestMatch, DATA_WAY_OUT, VOLUME_WAY_OUT, way_out_of};
pub(super) use frameworks::{frameworks, offers};
pub(super) use job_states::JobStates;
pub(super) use jobs::{job, jobs};
pub(super) use masters::masters;
pub(super) use network::{endpoint_of, network, network_warnings};
pub(super) use nodes::nodes;
pub(super) use problem_list::warning;
pub(crate) use problems::problems;
pub(super) use roles::roles;
pub(super) use routing_errors::routing_errors;
pub(super) use status::status;
pub(super) use tasks::{task, tasks};
