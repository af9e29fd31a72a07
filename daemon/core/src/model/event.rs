//! Events: the changes that `apply` has made, in order. Each dialect of the API has its own format for them.

use crate::model::apps::app::App;
use crate::model::apps::deployment::Deployment;
use crate::model::cluster::agent::{Cordon, Reachability};
use crate::model::ids::{AgentId, AppId, FrameworkId, JobName, NotifierName, OwnerName, SecretName, TaskId};
use crate::model::jobs::job::{Run, Skipped};
use crate::model::json::json_bytes;
use crate::model::tasks::exec::ExecUse;
use crate::model::tasks::health::Health;
use crate::model::tasks::task::{Program, Task};
use crate::model::time::Timestamp;
use crate::model::volumes::volume::Volume;
use crate::model::volumes::volume_change::VolumeEvent;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Approximate size of the short fields of an app, and of the names of all.
const APP_BYTES: u64 = 640;

/// Approximate size of an action or an id in a deployment, and of an event without its texts.
const ITEM_BYTES: u64 = 96;

/// One event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Time of the command, by the proposer's clock.
    pub at: Timestamp,
    /// The principal that requested the change; `None` if drover decided it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The change.
    pub kind: EventKind,
}

impl Event {
    /// Approximately the length of its JSON. Each change of an app has four events with a definition, and to encode these takes
    /// longer than to apply the change.
    pub fn bytes(&self) -> u64 {
        let by = self.by.as_ref().map_or(0, |by| by.len() as u64);
        match &self.kind {
            EventKind::AppChanged(app) => by + app_bytes(app),
            EventKind::JobChanged(name) => by + ITEM_BYTES + name.as_str().len() as u64,
            // It shares the rest with the state, and later with the last event of its deployment.
            EventKind::DeploymentStepSucceeded(deployment) => {
                by + (1 + deployment.kill_first.len() + deployment.current_actions().len()) as u64 * ITEM_BYTES
            }
            EventKind::DeploymentStarted(deployment)
            | EventKind::DeploymentSucceeded(deployment)
            | EventKind::DeploymentFailed(deployment) => {
                let items =
                    deployment.originals.len() + deployment.kill_first.len() + deployment.steps.iter().flatten().count();
                by + items as u64 * ITEM_BYTES + deployment.originals.values().flatten().map(app_bytes).sum::<u64>()
            }
            _ => json_bytes(self),
        }
    }
}

/// Measures only the fields that can be long, and a command line without its escapes.
fn app_bytes(app: &App) -> u64 {
    let program = match &app.program {
        Program::Shell(line) => line.len() as u64,
        Program::Argv(words) => json_bytes(words),
    };
    let texts = (&app.user, &app.env, &app.labels, &app.properties, &app.dependencies, &app.accepted_roles, &app.pod);
    let others = (&app.container, &app.ports, &app.constraints, &app.checks, &app.options, &app.secret_notation, &app.notify);
    let backup = app.backup.command.as_ref().map_or(0, |line| line.len() as u64);
    APP_BYTES + program + backup + json_bytes(&(texts, others))
}

/// The kinds of event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// An app was created or updated.
    AppChanged(Arc<App>),
    /// An app was removed.
    AppRemoved(AppId),
    /// A deployment was started.
    DeploymentStarted(Box<Deployment>),
    /// The current step of a deployment is complete. `current` is still the index of that step.
    DeploymentStepSucceeded(Box<Deployment>),
    /// A deployment is complete.
    DeploymentSucceeded(Box<Deployment>),
    /// A deployment has failed or was cancelled.
    DeploymentFailed(Box<Deployment>),
    /// The rollout of an app has made a step.
    RolloutChanged {
        /// The app.
        app: AppId,
        /// `canary`, `promoted`, `paused`, `resumed`, `failed` or `rolled-back`.
        state: String,
        /// Details as text.
        message: String,
    },
    /// A client has requested a one-off task.
    OneOffQueued {
        /// The app.
        app: AppId,
        /// The id that the task gets.
        task: TaskId,
        /// Its command.
        program: crate::model::tasks::task::Program,
    },
    /// A task was launched, its kill was requested, or its state changed.
    TaskChanged(Box<Task>),
    /// The results of a task's checks changed.
    HealthChanged {
        /// The task with its new results.
        task: Box<Task>,
        /// The previous results.
        before: Box<Health>,
    },
    /// An agent registered, reconnected, became unreachable, stopped or was removed.
    AgentChanged {
        /// The agent.
        agent: AgentId,
        /// Its host name.
        host: String,
        /// Its new reachability; `None` after its removal.
        reachability: Option<Reachability>,
    },
    /// An agent was cordoned, started to drain, or can be used again.
    AgentCordoned {
        /// The agent.
        agent: AgentId,
        /// Its host name.
        host: String,
        /// `None`: tasks can be launched on it again.
        cordon: Option<Box<Cordon>>,
    },
    /// The state of the upgrade of nodes has changed, or one of its nodes has reached another step.
    UpgradeChanged {
        /// The host name of the node. `None`: the whole upgrade.
        host: Option<String>,
        /// The step of the node, or the [state](crate::model::cluster::node_upgrade::Upgrade::label) of the upgrade.
        state: String,
        /// The reason of a failure.
        message: String,
    },
    /// The settings of the cluster network have changed, or a node's subnet, key, endpoint or problem.
    NetworkChanged {
        /// The agent and its host name. `None`: the settings. Each agent that loses its subnet with them has an event too.
        node: Option<(AgentId, String)>,
        /// What has changed, as text.
        message: String,
    },
    /// The ACME account has changed, or the record of a host name.
    CertificateChanged {
        /// The host name. `None`: the account, or the cluster's own keys.
        host: Option<String>,
        /// What has changed, as text.
        message: String,
    },
    /// An operator has deleted a volume, or its move or import has made a step.
    VolumeChanged {
        /// The volume afterwards; after its deletion, as it was.
        volume: Box<Volume>,
        /// What has happened.
        event: VolumeEvent,
    },
    /// A job was created or updated.
    JobChanged(JobName),
    /// A job was removed.
    JobRemoved(JobName),
    /// The owner of apps and jobs was set or changed.
    OwnerChanged {
        /// The new owner.
        owner: OwnerName,
        /// The apps.
        apps: Vec<AppId>,
        /// The jobs.
        jobs: Vec<JobName>,
    },
    /// A principal opens a stream into a task.
    ExecOpened {
        /// The task.
        task: Box<Task>,
        /// What the stream is for.
        what: ExecUse,
    },
    /// A secret was set or deleted.
    SecretChanged {
        /// The secret.
        name: SecretName,
        /// The version of its new value; `None` after its deletion.
        version: Option<u64>,
    },
    /// A notifier was created, updated or removed.
    NotifierChanged {
        /// The notifier.
        name: NotifierName,
        /// Whether it was removed.
        is_removed: bool,
    },
    /// A framework subscribed: for the first time, or again.
    FrameworkSubscribed(FrameworkId),
    /// A framework lost its subscription.
    FrameworkDisconnected(FrameworkId),
    /// A framework was removed, by itself or because it was disconnected for too long.
    FrameworkRemoved(FrameworkId),
    /// The state of a run changed.
    RunChanged(Box<Run>),
    /// Slots of a job get no run.
    SlotsSkipped(Skipped),
    /// A master was removed from the cluster. Contains its name.
    MasterRemoved(String),
    /// The cluster version was raised to this one.
    VersionRaised(u32),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ids::DeploymentId;

    #[test]
    fn the_estimate_of_a_definition_is_close_to_its_json() {
        for length in [0, 100_000] {
            let mut app = App::new(AppId::parse("/web").unwrap(), Program::Shell("x".repeat(length)));
            app.env.insert("A".to_owned(), "x".repeat(3 * length));
            let deployment = Deployment {
                id: DeploymentId::new("d"),
                version: Timestamp(1),
                started_at: Timestamp(1),
                steps: Vec::new().into(),
                current: 0,
                order: None,
                originals: std::sync::Arc::new([(app.id.clone(), Some(app.clone()))].into()),
                kill_first: [].into(),
                completes: Default::default(),
                failure: None,
            };
            for kind in [EventKind::AppChanged(Arc::new(app)), EventKind::DeploymentFailed(Box::new(deployment))] {
                let event = Event { at: Timestamp(1), by: None, kind };
                assert!(event.bytes().abs_diff(json_bytes(&event)) < 500, "{} for {}", event.bytes(), json_bytes(&event));
            }
        }
    }
}
