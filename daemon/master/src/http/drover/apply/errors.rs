//! The response to a request that cannot be applied: all its errors, each with its path in the request.

use super::definitions::{id_of, name_of, notifier_name_of, validation_error};
use crate::http::problem::ProblemResponse;
use crate::http::v2;
use drover_api::chronos;
use drover_api::drover::{ApplyRequest, ValidationError, code};
use drover_core::model::cluster::notice::Subject;
use drover_core::model::ids::{AppId, DeploymentId, JobName, NotifierName, OwnerName};
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::requests::definition_change::Error;
use drover_core::requests::definition_change::volumes::BadLoan;
use drover_core::requests::job_change::JobChangeError;
use drover_core::state::NotifierConflict;
use hyper::StatusCode;
use itertools::Itertools;
use std::collections::BTreeMap;

/// More than the readers of apps and jobs report together, so that only conflicts with the state are left out. These can be as
/// many as the definitions.
const LISTED_MAX: usize = 1100;

/// The response to the errors of the readers, which are `listed`, and to those of the planner. An error that has no path, such as
/// a lock, is only reported if there are no others.
pub(super) fn problem(request: &ApplyRequest, mut listed: Vec<ValidationError>, errors: Vec<Error>) -> ProblemResponse {
    let apps = || request.apps.iter().enumerate().filter_map(|(index, app)| Some((id_of(app)?, format!("/apps/{index}"))));
    let jobs = || request.jobs.iter().enumerate().filter_map(|(index, job)| Some((name_of(job)?, format!("/jobs/{index}"))));
    let paths: BTreeMap<AppId, String> = apps().collect();
    let job_paths: BTreeMap<JobName, String> = jobs().collect();
    let path_of = |id: &AppId| paths.get(id).cloned().unwrap_or_default();
    let job_path = |name: &JobName| job_paths.get(name).cloned().unwrap_or_default();
    let notifier_path = |name: &NotifierName| {
        let index = request.notifiers.iter().position(|notifier| notifier_name_of(notifier).as_ref() == Some(name));
        index.map(|index| format!("/notifiers/{index}"))
    };
    let mut list = |path: &str, message: &str| listed.push(validation_error(path, message));
    let mut without_path = None;
    for error in errors {
        match error {
            Error::UnknownVersion(id) => list(&format!("{}/version", path_of(&id)), &format!("is not kept of {id}")),
            Error::OtherOwners { apps: of_apps, jobs: of_jobs } => {
                let apps = apps().filter_map(|(id, path)| Some((path, of_apps.get(&id)?)));
                let jobs = jobs().filter_map(|(name, path)| Some((path, of_jobs.get(&name)?)));
                apps.chain(jobs).for_each(|(path, other)| list(&path, &belongs_to(other, request)));
            }
            Error::OtherNotifierOwner(name, other) => {
                list(&notifier_path(&name).unwrap_or_default(), &belongs_to(&other, request))
            }
            Error::Notifier(conflict) => {
                let in_definition = |path: String| format!("{path}{}", conflict.member());
                let path = match &conflict {
                    NotifierConflict::Unknown(Subject::App(id), _) => in_definition(path_of(id)),
                    NotifierConflict::Unknown(Subject::Job(name), _) | NotifierConflict::NoPingSecret(name, _) => {
                        in_definition(job_path(name))
                    }
                    NotifierConflict::NoSecret(name, ..)
                    | NotifierConflict::NoJob(name, _)
                    | NotifierConflict::JobInApp(name, _)
                    | NotifierConflict::Cycle(name, _) => notifier_path(name).map_or_else(|| "/jobs".to_owned(), in_definition),
                    NotifierConflict::JobInUse(..) => "/jobs".to_owned(),
                    NotifierConflict::Unknown(..) | NotifierConflict::InUse(..) | NotifierConflict::TooMany => {
                        "/notifiers".to_owned()
                    }
                };
                list(&path, &conflict.to_string());
            }
            Error::Secret(name, error) => list("/secrets", &format!("{name}: {error}")),
            Error::Apps(error) => match v2::change_error(error, &path_of) {
                drover_api::v2::Error::Invalid(invalid) => invalid.iter().for_each(|(path, message)| list(path, message)),
                other => without_path = Some(deployment_problem(other)),
            },
            Error::Job(index, error) => match chronos::Error::from(error) {
                chronos::Error::Invalid(invalid) => {
                    invalid.iter().for_each(|(member, message)| list(&format!("/jobs/{index}{member}"), message));
                }
                other => list(&format!("/jobs/{index}"), &other.to_string()),
            },
            Error::Volume(BadLoan { user: VolumeOwner::App(id), index, why }) => {
                list(&format!("{}/volumes({index})/of", path_of(&id)), &why);
            }
            Error::Volume(BadLoan { user: VolumeOwner::Job { name, .. }, index, why }) => {
                list(&format!("{}/volumes/{index}/of", job_path(&name)), &why);
            }
            Error::NoSystem(name, app) => {
                list(&format!("{}/app", job_path(&name)), &format!("there is no app {app} with a 'system'; define that too"));
            }
            Error::TakenJob(name, group) => {
                let loss = match group {
                    Some(group) => format!("{group} would lose its job {name}"),
                    None => format!("{name} exists, and would be changed for a copy of other apps"),
                };
                let remedy = "rename the job, because names of jobs are cluster-wide; or confirm it with --force";
                list(&job_path(&name), &format!("{loss}: {remedy}"));
            }
            Error::Removal(JobChangeError::HasChildren { parent, children }) => {
                let children = children.iter().map(JobName::as_str).collect_vec().join(", ");
                list(
                    "/jobs",
                    &format!("{parent} is not among them any more and cannot be removed: others depend on it: {children}"),
                );
            }
            Error::Removal(other) => list("/jobs", &other.to_string()),
            Error::Outdated(owner, at) => {
                let error = format!("newer files of {owner} were applied at {at}, while these waited");
                let problem = ProblemResponse::new(StatusCode::CONFLICT, code::OUTDATED, error);
                without_path = Some(problem.remedy("apply them again if they are the right ones"));
            }
        }
    }
    if listed.len() > LISTED_MAX {
        let more = listed.split_off(LISTED_MAX).len();
        listed.push(validation_error("/", &format!("has {more} more errors")));
    }
    without_path.filter(|_| listed.is_empty()).unwrap_or_else(|| ProblemResponse::invalid(listed))
}

fn belongs_to(other: &OwnerName, request: &ApplyRequest) -> String {
    let owner = request.owner.as_deref().unwrap_or_default();
    format!(
        "belongs to {other}, not to {owner}: take it out of the files of one of them, or give it to {owner} with --take-over"
    )
}

/// The response if a deployment is not possible, although all definitions are valid.
fn deployment_problem(error: drover_api::v2::Error) -> ProblemResponse {
    match error {
        drover_api::v2::Error::Locked(deployments) => {
            let ids: Vec<&str> = deployments.iter().map(DeploymentId::as_str).collect_vec();
            ProblemResponse::conflict("another deployment is at work there")
                .because(format!("deployment {}", ids.join(", ")))
                .remedy("repeat the command with --force, which cancels that deployment; `drover plan --force` shows what that does")
        }
        drover_api::v2::Error::LimitReached(message) => ProblemResponse::limit(StatusCode::FORBIDDEN, message),
        other => ProblemResponse::conflict(other.to_string()),
    }
}
