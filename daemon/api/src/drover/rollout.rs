//! The state of an app's rollout, and the requests that promote, pause and resume it.

use super::{ApiVersion, Time};
use drover_core::decide::rollout_steps::due_at;
use drover_core::decide::ways_back::newer_data_since;
use drover_core::model::apps::one_off::OneOffState;
use drover_core::model::apps::rollout::RolloutPhase;
use drover_core::model::volumes::kept_data::DataOutcome;
use drover_core::state::AppRecord;
use serde::{Deserialize, Serialize};

/// Body of `POST /rollouts/{id}`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RolloutRequest {
    /// What to do.
    pub action: RolloutAction,
}

/// What an operator can do with a rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum RolloutAction {
    /// Accept the canaries, and replace the other instances.
    Promote,
    /// Add and replace no further instance.
    Pause,
    /// Continue after a pause.
    Resume,
}

/// Response of `POST /rollouts/{id}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RolloutChanged {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The version of the app that is rolled out.
    pub version: Time,
    /// The deployment that changes the app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<String>,
}

/// A rollout that has a policy, is held, or has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RolloutStatus {
    /// `waiting` (for other apps), `before-deploy-queued`, `before-deploy` (it runs), `replacing`, `canary` (not all are up), `canary-up`, `paused`, `failed` or `rolled-back`.
    pub state: String,
    /// The state as text, with the reason of a failure.
    pub summary: String,
    /// When it fails without further progress, or when its canaries are promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_at: Option<Time>,
    /// The command that continues it, if it waits for an operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continue_with: Option<String>,
    /// The version that has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_version: Option<Time>,
    /// The task whose log shows the cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_task: Option<String>,
    /// Whether it is held with instances of the last healthy version. A scaling then changes the number of these.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_old: bool,
    /// Whether it has only failed because the app has waited for another app.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_consequence: bool,
    /// After a rollback: that the old code gets newer data, if the app has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

impl RolloutStatus {
    /// That of an app.
    pub fn of(record: &AppRecord) -> Option<Self> {
        let (id, due) = (&record.app.id, due_at(record));
        let status = |state: &str, summary: String| Self {
            state: state.to_owned(),
            summary,
            due_at: due.map(Into::into),
            continue_with: None,
            failed_version: None,
            failed_task: None,
            keeps_old: record.keeps_old(),
            is_consequence: false,
            warning: None,
        };
        let waiting = |state: &str, summary: &str, verb: &str| Self {
            continue_with: Some(format!("drover apps {verb} {id}")),
            ..status(state, summary.to_owned())
        };
        let rollout = record.rollout.as_deref();
        if rollout.is_some_and(|rollout| rollout.paused.is_some()) {
            return Some(waiting("paused", "its rollout is paused", "resume"));
        }
        if let Some(failure) = &record.failed_rollout {
            let state = if failure.restored.is_some() { "rolled-back" } else { "failed" };
            let without_data = failure.restored.filter(|_| failure.data != Some(DataOutcome::Returned));
            return Some(Self {
                failed_version: Some(failure.version.into()),
                is_consequence: failure.is_consequence(),
                warning: without_data.and_then(|version| newer_data_since(record, version)).map(str::to_owned),
                failed_task: failure.task.as_ref().map(ToString::to_string),
                ..status(state, format!("version {} has failed: {}", failure.version, failure.summary()))
            });
        }
        let deadline = due.map(|at| format!("; without progress it fails at {at}")).unwrap_or_default();
        match record.preparation() {
            Some(one) if one.state == OneOffState::Running => {
                return Some(status(
                    "before-deploy",
                    format!("its beforeDeploy runs; `drover logs -f {}` shows its output", one.task),
                ));
            }
            Some(own) => {
                let is_earlier = |one: &&drover_core::model::apps::one_off::OneOff| {
                    one.kind == own.kind && one.task != own.task && one.has_task()
                };
                let why = match record.one_offs.iter().find(is_earlier).map(|one| &one.task) {
                    Some(task) => format!("waits for that of an earlier version, which `drover tasks stop {task}` ends"),
                    None => "has not started yet".to_owned(),
                };
                return Some(status("before-deploy-queued", format!("its beforeDeploy {why}{deadline}")));
            }
            None => {}
        }
        match (rollout?.phase, due) {
            (RolloutPhase::Canary, _) if record.app.instances == 0 => Some(Self {
                continue_with: Some(format!("drover apps scale {id}={}", rollout?.kept.old)),
                ..status("canary", "it was stopped before its canaries were promoted".to_owned())
            }),
            (RolloutPhase::Canary, _) => Some(status("canary", format!("its canaries are not up yet{deadline}"))),
            (RolloutPhase::CanaryUp, Some(at)) => {
                Some(status("canary-up", format!("its canaries are up, and are promoted at {at} if they stay up")))
            }
            (RolloutPhase::CanaryUp, None) => {
                Some(waiting("canary-up", "its canaries are up, and wait to be promoted", "promote"))
            }
            _ if record.policy().deadline.is_some() => {
                Some(status("replacing", format!("its rollout is in progress{deadline}")))
            }
            _ => record.keeps_old().then(|| {
                status("waiting", "it keeps its old version until the apps that it waits for are deployed".to_owned())
            }),
        }
    }
}
