//! Events: the changes that `apply` has made, in order. Each dialect of the API has its own format for them.

use crate::agent::{Cordon, Reachability};
use crate::app::App;
use crate::deployment::Deployment;
use crate::health::Health;
use crate::ids::{AgentId, AppId, FrameworkId, JobName, NotifierName, OwnerName, SecretName};
use crate::job::{Run, Skipped};
use crate::json::json_bytes;
use crate::task::Task;
use crate::time::Timestamp;
use crate::volume::Volume;
use crate::volume_change::VolumeEvent;
use serde::{Deserialize, Serialize};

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
    /// Its size, as the length of its JSON.
    pub fn bytes(&self) -> u64 {
        json_bytes(self)
    }
}

/// The kinds of event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// An app was created or updated.
    AppChanged(Box<App>),
    /// An app was removed.
    AppRemoved(AppId),
    /// A deployment was started.
    DeploymentStarted(Box<Deployment>),
    /// The current step of a deployment is complete. `current` is still the index of that step.
    DeploymentStepSucceeded(Box<Deployment>),
    /// A deployment is complete.
    DeploymentSucceeded(Box<Deployment>),
    /// A deployment was cancelled.
    DeploymentFailed(Box<Deployment>),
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
