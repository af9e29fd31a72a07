//! Reads the definitions in a request. That takes long, so it happens before other writes have to wait.

use crate::config::Limits;
use crate::http::problem::ProblemResponse;
use crate::http::v2::CurrentApps;
use drover_api::drover::{ApplyRequest, ValidationError};
use drover_api::files::Given;
use drover_api::v2::ValidationErrors;
use drover_api::v2::definition::{AppUpdate, read_applied_for};
use drover_api::{chronos, notifier};
use drover_core::decide::change::ChangeError;
use drover_core::model::ids::{AppId, JobName, NotifierName, OwnerName};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::requests::declaration::Declaration;
use drover_core::requests::definition_change::Request;
use drover_core::state::ClusterState;
use hyper::StatusCode;
use itertools::Itertools;
use serde_json::Value;
use std::collections::BTreeMap;

/// The definitions in a request.
pub(super) struct Definitions {
    /// The apps before the change. A definition that leaves out `instances` gets those of the current one.
    current: CurrentApps,
    /// The valid apps, in the order of the request.
    pub(super) app_ids: Vec<AppId>,
    pub(super) valid: Request,
    /// The contents of their files.
    pub(super) contents: Given,
    pub(super) errors: Vec<ValidationError>,
}

impl Definitions {
    /// Reads the definitions, unless there are more than the cluster may have. `now`: the start of schedules that have none.
    pub(super) fn read(
        request: &ApplyRequest,
        state: &ClusterState,
        limits: Limits,
        now: Timestamp,
    ) -> Result<Self, ProblemResponse> {
        // Existing apps and jobs stay if a limit is lowered.
        if request.apps.len() > limits.apps.max(state.apps.len()) {
            let error = ChangeError::TooManyApps { max: limits.apps, count: request.apps.len() };
            return Err(ProblemResponse::limit(StatusCode::FORBIDDEN, error.to_string()));
        }
        if request.jobs.len() > limits.jobs.max(state.jobs.len()) {
            let why = format!("must have at most {} jobs, and has {}: [master.limits] jobs", limits.jobs, request.jobs.len());
            return Err(ProblemResponse::invalid(vec![validation_error("/jobs", &why)]));
        }
        let current = CurrentApps::copy(state, request.apps.iter().filter_map(id_of));
        let (updates, app_errors) = read_applied_for(&request.apps, &|id| current.get(id), state.version);
        let current_job = |name: &str| state.jobs.get(name).map(|entry| &entry.job);
        let (jobs, job_errors) = chronos::read_applied_for(&request.jobs, &current_job, state.version, now);
        let (notifiers, notifier_errors) = notifier::read_applied(&request.notifiers);
        let errors = app_errors.iter().chain(job_errors.iter()).chain(notifier_errors.iter());
        let mut errors: Vec<ValidationError> = errors.map(|(path, message)| validation_error(path, message)).collect_vec();
        for job in jobs.iter().map(|read| &read.job) {
            let before = state.jobs.get(&job.name).and_then(|entry| entry.job.kill_grace);
            if job.kill_grace > Some(limits.kill_grace) && job.kill_grace != before {
                let why = format!("must be at most {}: [master.limits] kill_grace", limits.kill_grace.0 / 1000);
                let index = request.jobs.iter().position(|document| name_of(document).as_ref() == Some(&job.name));
                errors.push(validation_error(&format!("/jobs/{}/taskKillGracePeriodSeconds", index.unwrap_or_default()), &why));
            }
        }
        let app_ids = updates.iter().map(|update| update.app().clone()).collect_vec();
        let (mut apps, mut rollbacks) = (Vec::new(), Vec::new());
        for update in updates {
            match update {
                AppUpdate::Definition(app) => apps.push(*app),
                AppUpdate::Version(id, version) => rollbacks.push((id, version)),
            }
        }
        let valid = Request {
            has_all_apps: apps.len() + rollbacks.len() == request.apps.len(),
            apps,
            rollbacks,
            says_disabled: jobs.iter().filter(|read| read.says_disabled).map(|read| read.job.name.clone()).collect(),
            jobs: (jobs.len() == request.jobs.len()).then(|| jobs.into_iter().map(|read| read.job).collect_vec()),
            notifiers: (notifiers.len() == request.notifiers.len()).then_some(notifiers),
            declaration: read_declaration(request, &mut errors),
            force: request.force,
            waited: request.waited_ms.map(Millis),
            now,
        };
        Ok(Self { current, app_ids, valid, contents: Given::in_definitions(request.apps.iter().chain(&request.jobs)), errors })
    }

    /// The errors of files that only have a hash, on the state for which the change is planned.
    pub(super) fn check_hashes(&self, request: &ApplyRequest, state: &ClusterState) -> Vec<ValidationError> {
        let has_files = |(_, document): &(usize, &Value)| document["files"].is_array();
        let apps = request.apps.iter().enumerate().filter(has_files).filter_map(|(index, app)| Some((id_of(app)?, index)));
        let jobs = request.jobs.iter().enumerate().filter(has_files).filter_map(|(index, job)| Some((name_of(job)?, index)));
        let (apps, jobs) = (apps.collect::<BTreeMap<_, _>>(), jobs.collect::<BTreeMap<_, _>>());
        let mut errors = ValidationErrors::default();
        for (app, index) in self.valid.apps.iter().filter_map(|app| Some((app, apps.get(&app.id)?))) {
            self.contents.check_app(app, state, &format!("/apps/{index}"), &mut errors);
        }
        for (job, index) in self.valid.jobs.iter().flatten().filter_map(|job| Some((job, jobs.get(&job.name)?))) {
            self.contents.check_job(job, state, &format!("/jobs/{index}"), &mut errors);
        }
        errors.iter().map(|(path, message)| validation_error(path, message)).collect_vec()
    }

    /// Whether the apps have not changed since the definitions were read.
    pub(super) fn are_current(&self, state: &ClusterState) -> bool {
        self.current.are_current(state)
    }
}

/// What a request declares for its owner. Invalid definitions belong to it as well, if they have a name: they must not be removed.
fn read_declaration(request: &ApplyRequest, errors: &mut Vec<ValidationError>) -> Option<Declaration> {
    let Some(owner) = &request.owner else {
        if request.take_over {
            errors.push(validation_error("/takeOver", "needs an owner that takes over"));
        }
        return None;
    };
    let owner = OwnerName::parse(owner).map_err(|error| errors.push(validation_error("/owner", &error.0))).ok()?;
    let has = |document: &Value, member: &str| document.get(member).is_some_and(|value| !value.is_null());
    Some(Declaration {
        owner,
        take_over: request.take_over,
        apps: request.apps.iter().filter_map(|app| Some((id_of(app)?, has(app, "instances")))).collect(),
        jobs: request.jobs.iter().filter_map(|job| Some((name_of(job)?, has(job, "disabled")))).collect(),
        notifiers: request.notifiers.iter().filter_map(notifier_name_of).collect(),
    })
}

pub(super) fn id_of(app: &Value) -> Option<AppId> {
    AppId::parse(app.get("id")?.as_str()?).ok()
}

pub(super) fn name_of(job: &Value) -> Option<JobName> {
    JobName::parse(job.get("name")?.as_str()?).ok()
}

pub(super) fn notifier_name_of(notifier: &Value) -> Option<NotifierName> {
    let name = notifier.get("name")?;
    NotifierName::parse(&name.as_str().map_or_else(|| name.to_string(), str::to_owned)).ok()
}

pub(super) fn validation_error(path: &str, message: &str) -> ValidationError {
    ValidationError { path: path.to_owned(), message: message.to_owned() }
}
