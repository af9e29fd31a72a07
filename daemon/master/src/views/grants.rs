//! Warnings about apps and jobs that have been placed, but could not start again: they need a right that their nodes do not grant any more,
//! because a node's configuration has changed or a release has made it one.

use super::problem_list::{Kind, Problems, warning};
use drover_api::drover::{Severity, SubjectKind, Warning};
use drover_core::leader::placement_preview;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::permissions::Privilege;
use drover_core::model::tasks::template::Template;
use drover_core::state::{AppRecord, ClusterState, JobEntry};
use itertools::Itertools;

/// Maximum number of apps, and of jobs, that are compared with all nodes.
const COMPARED_MAX: usize = 50;

pub(super) fn add_warnings(state: &ClusterState, problems: &mut Problems) {
    let apps = state.apps.values().filter_map(|AppRecord { app, .. }| {
        let needed = privileges(app.template())?;
        let mut running = state.tasks_of_app(&app.id).filter(|task| task.is_running());
        let missing = running.find_map(|task| not_granted(state, state.agents.get(&task.agent)?, &needed))?;
        Some((app, missing))
    });
    let apps = apps.take(COMPARED_MAX).filter(|(app, _)| {
        !are_grants_known(state) || placement_preview::for_app(state, app, true).iter().all(|(_, against)| !against.is_empty())
    });
    problems.add(Kind::GrantMissing, apps.collect_vec(), |(app, missing)| {
        Some(describe(state, SubjectKind::App, app.id.as_str(), missing))
    });

    // A run that waits has a warning of its own.
    let is_idle = |JobEntry { job, record }: &&JobEntry| {
        !job.disabled && record.success_count > 0 && state.runs_of_job(&job.name).next().is_none()
    };
    let jobs = state.jobs.values().filter(is_idle).filter_map(|JobEntry { job, .. }| Some((job, privileges(job.template())?)));
    let jobs = jobs.take(COMPARED_MAX).filter_map(|(job, needed)| {
        let by_node: Option<Vec<_>> = state.agents.values().map(|agent| not_granted(state, agent, &needed)).collect();
        Some((job, by_node?.into_iter().next()?))
    });
    problems.add(Kind::GrantMissing, jobs.collect_vec(), |(job, missing)| {
        Some(describe(state, SubjectKind::Job, job.name.as_str(), missing))
    });
}

/// Agents enforce their grants at any version.
fn are_grants_known(state: &ClusterState) -> bool {
    state.has(Feature::Grants)
}

/// What a definition needs from its node; `None` if that is nothing.
fn privileges(template: Template<'_>) -> Option<Vec<Privilege>> {
    Some(template.privileges()).filter(|needed| !needed.is_empty())
}

/// The first privilege that the agent does not grant, or may not grant.
fn not_granted<'a>(state: &ClusterState, agent: &'a Agent, needed: &[Privilege]) -> Option<(&'a Agent, Privilege)> {
    // The agent of a release without grants allows everything.
    let is_granted =
        |privilege| agent.info.permissions.as_ref().map_or(are_grants_known(state), |granted| granted.grant(privilege));
    needed.iter().find(|privilege| !is_granted(privilege)).map(|privilege| (agent, privilege.clone()))
}

fn describe(state: &ClusterState, kind: SubjectKind, name: &str, (agent, needed): (&Agent, Privilege)) -> Warning {
    let (host, key) = (&agent.info.host, needed.key());
    let (message, because, next, remedy) = if are_grants_known(state) {
        (
            format!("{name} could not start again"),
            format!("{host}: {needed}."),
            "What runs continues, but nothing starts until a node grants that.",
            format!("systemctl reload-or-restart droverd-agent   # on {host}, after adding it to {key}"),
        )
    } else {
        (
            format!("{name} may not start again"),
            format!("It needs a grant of its node ([agent.tasks] {key} in drover.toml)."),
            "The masters can check that after the cluster version is raised.",
            "drover cluster raise-version".to_owned(),
        )
    };
    let warning = warning(kind, name, Severity::Warning, message);
    Warning { because: Some(because), next: Some(next.to_owned()), remedy: Some(remedy), ..warning }
}
