//! Plans a change of apps within the limits of the cluster.

use super::request::unknown_app;
use crate::config::Limits;
use drover_api::v2::{Error, ValidationErrors};
use drover_core::decide::change::{self, ChangeError, Excess, Plan, Request};
use drover_core::model::ids::AppId;
use drover_core::requests::group_change;
use drover_core::state::ClusterState;

/// Plans a change of apps. `path_of` returns the path of an app in the request's document, for errors.
pub(super) fn plan_change(
    state: &ClusterState,
    limits: Limits,
    request: Request,
    path_of: &dyn Fn(&AppId) -> String,
) -> Result<Plan, Error> {
    change::plan_within(state, limits.of_apps(), request).map_err(|error| change_error(error, path_of))
}

/// As [`change_error`], for a change of groups.
pub(super) fn group_error(error: group_change::Error, path_of: &dyn Fn(&AppId) -> String) -> Error {
    match error {
        group_change::Error::Apps(error) => change_error(error, path_of),
        group_change::Error::Unknown(_) | group_change::Error::UnknownVersion(..) => Error::NotFound(error.to_string()),
        group_change::Error::Rejected(_) => Error::LimitReached(error.to_string()),
        group_change::Error::IsApp(..) => {
            let mut errors = ValidationErrors::default();
            errors.push("/id", error.to_string());
            Error::Invalid(errors)
        }
    }
}

/// The error of the API for a change that is not possible. `path_of`: as for [`plan_change`].
pub(in crate::http) fn change_error(error: ChangeError, path_of: &dyn Fn(&AppId) -> String) -> Error {
    let message = error.to_string();
    let mut errors = ValidationErrors::default();
    let mut push = |app: &AppId, member: &str, message: String| errors.push(&format!("{}{member}", path_of(app)), message);
    match error {
        ChangeError::Unknown(id) => return unknown_app(id.as_str()),
        ChangeError::Locked(deployments) => return Error::Locked(deployments),
        ChangeError::TooManyApps { .. } | ChangeError::TooManyInstances { .. } => return Error::LimitReached(message),
        ChangeError::Cycle(app) => push(&app, "/dependencies", message),
        ChangeError::AppAndGroup { app, .. } | ChangeError::EmptyGroup(app) => push(&app, "/id", message),
        ChangeError::NoServicePort(app) => push(&app, "/portDefinitions", message),
        ChangeError::Secrets(all) => all.iter().for_each(|(app, error)| push(app, error.member(), error.to_string())),
        ChangeError::Taken(by_app) => {
            for (app, taken) in &by_app {
                taken.iter().for_each(|error| push(app, &error.path, error.message()));
            }
        }
        ChangeError::AboveLimits(excesses) => {
            for (app, excess) in excesses {
                let member = match excess {
                    Excess::Instances(_) => "/instances",
                    Excess::KillGrace(_) => "/taskKillGracePeriodSeconds",
                };
                push(&app, member, excess.to_string());
            }
        }
    }
    Error::Invalid(errors)
}
