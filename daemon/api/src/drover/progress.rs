//! Whether an app runs as it is defined. Clients wait for this after a change.

use super::{End, RolloutStatus, Time, is_zero};
use drover_core::decide::deployment_steps::is_fully_up;
use drover_core::decide::settling::{Settling, is_current};
use drover_core::decide::ways_back;
use drover_core::model::apps::end::{self, EndKind};
use drover_core::model::apps::instance::Instance;
use drover_core::model::tasks::task::{Task, TaskState};
use drover_core::model::time::Timestamp;
use drover_core::state::{AppRecord, ClusterState};
use serde::{Deserialize, Serialize};

/// How far an app is from its definition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DeployProgress {
    /// Whether the wanted instances are up with the current configuration, and no others exist. With `everyNode`, the nodes that the
    /// deployment has left out do not count.
    pub is_deployed: bool,
    /// Whether it has the wanted number of instances, of any version. A scaling during a held rollout achieves no more.
    pub is_scaled: bool,
    /// Whether it is not scaled to 0, and all its instances are up, of any version, or have finished.
    pub is_active: bool,
    /// Whether it should run, and no instance serves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_down: bool,
    /// Whether its rollout waits for no other app, and nothing has failed in it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_starting: bool,
    /// Version of the definition.
    pub version: Time,
    /// The version that has last changed more than the number of instances.
    pub configured_at: Time,
    /// Number of instances that should run.
    pub wanted: u32,
    /// Number of instances that have finished, and are not restarted.
    pub finished: u32,
    /// Number of instances that have failed more often than `restart` allows, and are not started again.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub given_up: u32,
    /// Whether `restart` limits how often a failed instance is started again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_restart_limit: bool,
    /// The last instances whose stop has ended in SIGKILL, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forced_stops: Vec<End>,
    /// All instances.
    pub instances: Vec<InstanceProgress>,
    /// The instance that has failed last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<LastFailure>,
    /// The failures before that which the app still has a record of, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_failures: Vec<LastFailure>,
    /// Names a route on whose port no instance accepts connections, although instances are up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_route: Option<String>,
    /// Whether an instance has not listened on that port since its start, and so may still do that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_listener: bool,
    /// Whether an edge has not yet found out if instances accept connections on the ports of its routes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unchecked_routes: bool,
    /// The state of its rollout, if that has a policy, is paused or has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout_status: Option<RolloutStatus>,
    /// What returns it to its last healthy version, while the current version has not come up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub way_back: Option<WayBack>,
}

/// What returns an app to its last healthy version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct WayBack {
    /// The version to roll back to. Absent if only the values of secrets have changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Time>,
    /// The secrets that need their previous values then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// That the old code gets newer data, if the app has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// An instance in [`DeployProgress`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct InstanceProgress {
    /// Task id.
    pub task: String,
    /// Host name of the node.
    pub node: String,
    /// Whether it has the current configuration.
    pub is_current: bool,
    /// Whether it has passed the settling time, passes its checks, and is not being killed.
    pub is_up: bool,
}

/// An instance that has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LastFailure {
    /// Task id.
    pub task: String,
    /// Host name of the node.
    pub node: String,
    /// When it has failed.
    pub at: Time,
    /// Details as text.
    pub message: String,
}

impl DeployProgress {
    /// The progress of an app.
    pub fn of(state: &ClusterState, record: &AppRecord, now: Timestamp) -> Self {
        let (app, settling) = (&record.app, Settling::of(state, &record.app));
        let instance = |task: &Task| InstanceProgress {
            task: task.id.to_string(),
            node: task.host.clone(),
            is_current: is_current(app, Instance::of(task)),
            is_up: task.visible_state() == TaskState::Running && settling.is_up(Instance::of(task), now),
        };
        let mut failures = record.ends.iter().filter(|end| end.kind == EndKind::Failed);
        failures.next_back();
        let facts = Self {
            version: app.version.into(),
            configured_at: app.last_config_change_at.into(),
            wanted: record.wanted(),
            finished: u32::try_from(record.finished.len()).unwrap_or(u32::MAX),
            instances: state.tasks_of_app(&app.id).map(instance).collect(),
            given_up: record.given_up(),
            has_restart_limit: app.backoff.restarts_max.is_some(),
            forced_stops: End::of_app(record).filter(|end| end.killed_after_ms.is_some()).collect(),
            last_failure: record.last_failed_end().as_ref().map(Into::into),
            earlier_failures: failures.map(|end| LastFailure::from(&**end)).collect(),
            rollout_status: RolloutStatus::of(record),
            is_down: ways_back::is_down(state, record, now),
            is_starting: ways_back::is_starting(state, record),
            way_back: ways_back::way_back(state, record).map(Into::into),
            ..Self::default()
        };
        let judged = facts.judged(app.every_node && state.deployments_of(&app.id).next().is_none());
        // As for the scheduler, an unreachable instance that has been replaced does not count.
        Self { is_deployed: judged.is_deployed || (judged.wanted > 0 && is_fully_up(state, &app.id, now)), ..judged }
    }

    /// Derives the three verdicts from the other fields. `is_on_its_nodes`: the app has `everyNode` and no deployment.
    #[must_use]
    pub fn judged(self, is_on_its_nodes: bool) -> Self {
        let count = |counts: fn(&InstanceProgress) -> bool| self.instances.iter().filter(|one| counts(one)).count();
        let (all, current, up) = (self.instances.len(), count(|one| one.is_current), count(|one| one.is_up));
        let (current_up, wanted) = (count(|one| one.is_current && one.is_up), self.wanted as usize);
        Self {
            is_deployed: (is_on_its_nodes && (wanted == 0 || current_up > 0)) || (current_up == wanted && all == wanted),
            // Canaries may run in addition, so the instances of each version are counted by themselves.
            is_scaled: up >= wanted && current <= wanted && all - current <= wanted,
            is_active: (wanted > 0 || self.finished > 0) && up >= wanted,
            ..self
        }
    }
}

impl From<&end::End> for LastFailure {
    fn from(end: &end::End) -> Self {
        Self { task: end.task.to_string(), node: end.host.clone(), at: end.at.into(), message: end.explanation() }
    }
}

impl From<ways_back::WayBack> for WayBack {
    fn from(way: ways_back::WayBack) -> Self {
        Self {
            version: way.version.map(Into::into),
            warning: way.warning.map(str::to_owned),
            secrets: way.secrets.iter().map(ToString::to_string).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdicts_follow_from_the_instances() {
        // `n` is a new instance and `o` an old one; capitals are up. The verdicts: deployed, scaled, active.
        for (instances, wanted, finished, is_on_its_nodes, expected) in [
            ("NN", 2, 0, false, (true, true, true)),
            ("Nn", 2, 0, false, (false, false, false)),
            ("NNo", 2, 0, false, (false, true, true)),
            ("OO", 2, 0, false, (false, true, true)),
            ("OOON", 2, 0, false, (false, false, true)),
            ("", 0, 0, false, (true, true, false)),
            ("n", 0, 0, false, (false, false, false)),
            ("", 0, 1, false, (true, true, true)),
            ("No", 3, 0, true, (true, false, false)),
            ("O", 3, 0, true, (false, false, false)),
        ] {
            let instance = |one: char| InstanceProgress {
                task: String::new(),
                node: String::new(),
                is_current: one.eq_ignore_ascii_case(&'n'),
                is_up: one.is_uppercase(),
            };
            let facts =
                DeployProgress { wanted, finished, instances: instances.chars().map(instance).collect(), ..Default::default() };
            let DeployProgress { is_deployed, is_scaled, is_active, .. } = facts.judged(is_on_its_nodes);
            assert_eq!((is_deployed, is_scaled, is_active), expected, "{instances:?} of {wanted}");
        }
    }
}
