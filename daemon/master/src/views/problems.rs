//! Finds all problems of the cluster. The status, and with it the client and the page, the metrics and the notices use this one list.

use super::app_states::{AppRow, AppStates};
use super::job_states::JobStates;
use super::problem_list::{Kind, Problems};
use super::{backups, certificates, grants, job_warnings, key_warnings, masters, network, notifier_warnings};
use super::{failovers, listen_warnings, standbys, unmatched, waits};
use super::{operator_warnings, reserve_warnings, rotation, spread_warnings, usage_warnings, volume_warnings, warnings};
use crate::clock;
use crate::http::api::Api;
use crate::http::task_index::TaskIndex;
use drover_api::drover::JobState;
use drover_core::leader::LaunchQueue;
use drover_core::model::ids::JobName;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, JobEntry};
use itertools::Itertools;

/// All apps and jobs with their states.
pub(super) struct Survey<'a> {
    pub(super) apps: Vec<AppRow<'a>>,
    pub(super) jobs: Vec<(&'a JobEntry, JobState)>,
}

/// The list, with at most `rows_max` rows of each kind.
pub(crate) fn problems(api: &Api, state: &ClusterState, rows_max: fn(Kind) -> usize) -> Problems {
    let (queue, now, mut problems) = (api.launch_queue.borrow().clone(), clock::now(), Problems::new(rows_max));
    add_of_state(state, &mut api.task_index.lock(), &queue, now, &mut problems);
    add_of_leader(api, state, now, &mut problems);
    problems
}

/// Adds those that follow from the state and the launch queue.
pub(super) fn add_of_state<'a>(
    state: &'a ClusterState,
    index: &mut TaskIndex,
    queue: &'a LaunchQueue,
    now: Timestamp,
    problems: &mut Problems,
) -> Survey<'a> {
    let (apps, jobs) = (AppStates::new(state, queue, now), JobStates::new(state, now));
    let survey = Survey { apps: apps.all(index), jobs: state.jobs.values().map(|entry| (entry, jobs.of(entry))).collect_vec() };
    let waiting_dependents = |parent: &JobName| {
        let children = state.children_of(parent).filter_map(|child| state.jobs.get(child));
        state.jobs.get(parent).map_or(0, |parent| children.filter(|child| jobs.is_held_up_by(child, parent)).count())
    };
    warnings::add_cluster(state, problems);
    warnings::add_apps(&apps, &survey.apps, problems);
    waits::add(&apps, &survey.apps, problems);
    unmatched::add(state, problems);
    failovers::add(state, now, problems);
    warnings::add_jobs(state, &survey.jobs, waiting_dependents, now, problems);
    warnings::add_runs(state, queue, now, problems);
    warnings::add_nodes(state, now, problems);
    warnings::add_loopback_nodes(state, problems);
    warnings::add_cordoned_nodes(state, now, problems);
    job_warnings::add(state, now, problems);
    operator_warnings::add(state, now, problems);
    volume_warnings::add(state, problems);
    grants::add_warnings(state, problems);
    survey
}

/// Adds those that need the leader's configuration, or what it has received from other nodes.
pub(super) fn add_of_leader(api: &Api, state: &ClusterState, now: Timestamp, problems: &mut Problems) {
    let members = api.consensus.members();
    warnings::add_masters(&members.iter().cloned().map(masters::to_api).collect_vec(), problems);
    warnings::add_edges(state, &api.agents.edges(), problems);
    usage_warnings::add(state, &api.agents.usage(), &members, api.config.limits.disk_warning as u64, problems);
    let queue = api.launch_queue.borrow().clone();
    spread_warnings::add(state, &queue, &api.failed_searches, api.config.spread_after, now, problems);
    reserve_warnings::add(state, &members, &api.agents.usage(), problems);
    network::add(state, &api.config.network, problems);
    backups::add_problems(api, state, now, problems);
    standbys::add_problems(state, &|of, agent| api.standbys.failed_fetch(of, agent), now, problems);
    certificates::add(api, state, now, problems);
    rotation::add_problems(api, state, problems);
    if state.settings.api_listen().is_some() {
        let errors = api.listen_errors.borrow().clone();
        listen_warnings::add(members.iter().map(|member| member.name.as_str()), &errors, problems);
    }
    problems.add(Kind::KeyMissing, key_warnings::of_masters(api), Some);
    problems.add(Kind::NotifierFailing, notifier_warnings::of_notifiers(api), Some);
}
