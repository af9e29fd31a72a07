//! Responses to reads: the replicated state, with what this leader has received from agents, in the types of `/drover/v1`.

mod words;

mod app_states;
mod apps;
pub(crate) mod backups;
mod certificates;
mod closest_match;
pub(crate) mod failovers;
mod frameworks;
mod grants;
pub(crate) mod job_notes;
mod job_states;
mod job_warnings;
mod jobs;
mod key_warnings;
mod listen_warnings;
mod masters;
mod network;
mod nodes;
mod notifier_warnings;
mod operator_warnings;
pub(crate) mod problem_list;
mod problems;
mod progress;
pub(crate) mod reflinks;
mod reserve_warnings;
mod roles;
pub(crate) mod rotation;
mod routing_errors;
pub(crate) mod spread_warnings;
pub(crate) mod standbys;
mod status;
mod tasks;
mod unmatched;
mod urls;
mod usage_warnings;
mod volume_warnings;
mod waits;
mod warnings;

#[cfg(test)]
mod tests;

pub(crate) use app_states::given_up;
pub(crate) use apps::{app, apps};
pub(crate) use certificates::{certificate_warnings, certificates};
pub(crate) use closest_match::{ClosestMatch, DATA_WAY_OUT, VOLUME_WAY_OUT, way_out_of};
pub(crate) use frameworks::{frameworks, offers};
pub(crate) use job_states::JobStates;
pub(crate) use jobs::{job, jobs};
pub(crate) use masters::masters;
pub(crate) use network::{endpoint_of, network, network_warnings};
pub(crate) use nodes::nodes;
pub(crate) use problem_list::warning;
pub(crate) use problems::problems;
pub(crate) use roles::roles;
pub(crate) use routing_errors::{blocked_warning, closed_warning, routing_errors};
pub(crate) use status::status;
pub(crate) use tasks::{task, tasks};
pub(crate) use urls::urls;
pub(crate) use volume_warnings::{forced_stop, lost_volumes};
