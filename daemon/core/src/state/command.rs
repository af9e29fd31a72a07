//! The commands in the replicated log. Each contains the time `at` which it was proposed. Many also contain what they were
//! planned on, such as the version of the app that they replace, and are rejected if that has changed. All decisions are made
//! before the command is proposed.

use super::{Bounds, ClusterVersion};
use crate::model::apps::app::App;
use crate::model::apps::deployment::Deployment;
use crate::model::apps::rehearsal::RehearsalChange;
use crate::model::apps::rollout::RolloutStep;
use crate::model::cluster::agent::{AgentInfo, Cordon, Maintenance};
use crate::model::cluster::certificate::CertificateChange;
use crate::model::cluster::join_token::{JoinToken, NodeRole};
use crate::model::cluster::machine::Configuration;
use crate::model::cluster::network::{NetworkSettings, Subnet};
use crate::model::cluster::node_upgrade::UpgradeChange;
use crate::model::cluster::notice::{Alarm, Notice, Receipt, Subject};
use crate::model::cluster::notifier::Notifier;
use crate::model::cluster::ownership::Ownership;
use crate::model::cluster::principal::Principal;
use crate::model::cluster::rotation::KeyChange;
use crate::model::cluster::secret::SealedValue;
use crate::model::frameworks::framework::{FrameworkInfo, Launch};
use crate::model::frameworks::quota::Quota;
use crate::model::frameworks::reservation::ReservationChange;
use crate::model::ids::{
    AgentId, AppId, DeploymentId, FrameworkId, JobName, NotifierName, OwnerName, PrincipalName, Role, RunId, SecretKeyId,
    SecretName, TaskId,
};
use crate::model::jobs::job::{AttemptReport, Job, PendingChange, Run, Skipped, StopReason};
use crate::model::jobs::repair::RepairChange;
use crate::model::tasks::exec::ExecUse;
use crate::model::tasks::file::Contents;
use crate::model::tasks::resources::Allocation;
use crate::model::tasks::task::{TaskGroup, TaskState, TaskStatus};
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::backup::BackupChange;
use crate::model::volumes::volume_change::VolumeChange;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One change of the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names of the fields explain them; each variant is documented")]
pub enum Command {
    /// An agent has registered, or has connected again, or its [`AgentInfo`] has changed.
    AdmitAgent { info: Box<AgentInfo>, at: Timestamp },
    /// An agent has not sent a message for too long.
    MarkAgentUnreachable { agent: AgentId, at: Timestamp },
    /// An agent has announced that it stops. `absence`: how long its tasks count as running in the meantime; `None`: they stop
    /// with it, usually because the machine is shut down.
    MarkAgentAbsent { agent: AgentId, absence: Option<Millis>, at: Timestamp },
    /// An operator removes an agent permanently. Its tasks become `TASK_GONE_BY_OPERATOR`.
    RemoveAgent { agent: AgentId, at: Timestamp },
    /// Masters reject the certificate of a removed node from now on. `id` is the one in the certificate. `master` is the node's
    /// name if it was a master.
    RevokeNode {
        id: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        master: Option<String>,
        at: Timestamp,
    },
    /// An operator has recovered the cluster from one master's log. `lost`: the ids of the other masters, whose certificates
    /// are rejected from now on.
    RecoverCluster { lost: Vec<String>, at: Timestamp },
    /// Sets a role's weight, in thousandths.
    SetRoleWeight { role: Role, weight_milli: u64, at: Timestamp },
    /// Sets or removes the quotas of roles, all or none.
    SetQuotas { quotas: BTreeMap<Role, Option<Quota>>, at: Timestamp },
    /// Admits a node as an edge, or withdraws that.
    AdmitEdge { agent: AgentId, is_admitted: bool, at: Timestamp },
    /// Sets or removes settings of the cluster. Rejected if one names a secret that does not exist.
    ChangeSettings { changes: BTreeMap<String, Option<String>>, at: Timestamp },
    /// Nothing is launched on an agent any more, and its tasks may be moved away. `None`: it can be used again.
    CordonAgent { agent: AgentId, cordon: Option<Box<Cordon>>, at: Timestamp },
    /// Sets or removes the entry of an agent in Mesos' maintenance schedule.
    ScheduleMaintenance { agent: AgentId, entry: Option<Box<Maintenance>>, at: Timestamp },
    /// Records or forgets the configuration of the master or the agent that has the id `node` in its certificate.
    SetConfiguration { node: String, to: Option<Box<Configuration>>, at: Timestamp },
    /// Starts, advances or cancels the upgrade of nodes.
    ChangeUpgrade { change: Box<UpgradeChange>, at: Timestamp },
    /// Changes the reservations and volumes of an agent: makes all changes in this order, or none. `by`: the framework that has
    /// requested it with an offer; `None`: an operator.
    ChangeReservation { agent: AgentId, changes: Vec<ReservationChange>, by: Option<FrameworkId>, at: Timestamp },
    /// Deletes, moves or imports volumes of apps and jobs, or makes a step of that.
    ChangeVolumes { change: Box<VolumeChange>, at: Timestamp },
    /// Starts, extends or ends a rehearsal.
    ChangeRehearsal { change: Box<RehearsalChange>, at: Timestamp },
    /// Replaces the keys of the cluster, or records those of nodes.
    ChangeKeys { change: Box<KeyChange>, at: Timestamp },
    /// Sets the destination of backups, or records what it has.
    ChangeBackups { change: Box<BackupChange>, at: Timestamp },
    /// Starts the cluster network, or changes its settings. With another range or `node_prefix` all agents lose their subnets, so that
    /// is rejected while a task has an address.
    SetNetwork { settings: NetworkSettings, at: Timestamp },
    /// Gives an agent a subnet of the cluster network. Rejected if it has one, or if the subnet is not free.
    AssignSubnet { agent: AgentId, subnet: Subnet, at: Timestamp },
    /// Changes the ACME account, or the record of a host name.
    ChangeCertificates { change: CertificateChange, at: Timestamp },
    /// Sets the replicated limits.
    SetBounds { bounds: Bounds, at: Timestamp },
    /// Masters write the log and snapshots in the format of a newer version from now on. Rejected unless it is newer.
    RaiseVersion { to: ClusterVersion, at: Timestamp },
    /// Creates, changes or removes apps, in one deployment. Rejected as a whole if any change conflicts.
    ChangeApps { changes: Vec<AppChange>, deployment: Box<Deployment>, force: bool, at: Timestamp },
    /// Writes or removes the records of groups. The change of apps with this `version` follows it in its [list](Self::Atomic).
    ChangeGroups { changes: crate::model::apps::group::GroupChanges, version: Timestamp, at: Timestamp },
    /// Stores contents of files for the definitions that follow it in its [list](Self::Atomic). Those that nothing names afterwards
    /// are removed again.
    PutContents { contents: Contents, at: Timestamp },
    /// The current step of a deployment is complete.
    AdvanceDeployment { id: DeploymentId, from_step: usize, at: Timestamp },
    /// The actions of these apps are complete, while the current step of their deployment is not.
    CompleteActions { id: DeploymentId, apps: Vec<AppId>, at: Timestamp },
    /// Cancels a deployment at its current step.
    CancelDeployment { id: DeploymentId, at: Timestamp },
    /// Makes a step of the rollout of an app. Rejected unless the app has this version, and its rollout allows the step.
    ChangeRollout { app: AppId, version: Timestamp, step: RolloutStep, at: Timestamp },
    /// Queues a one-off task of an app.
    QueueOneOff { app: AppId, task: TaskId, command: crate::model::apps::one_off::OneOffCommand, at: Timestamp },
    /// Drops a one-off task that is queued, or kills one that was launched.
    CancelOneOff { app: AppId, task: TaskId, why: String, at: Timestamp },
    /// Resets the back-off of an app.
    ResetFailures { app: AppId, at: Timestamp },
    /// Replaces instances of an app by others on other nodes. Without `tasks`, it cancels the moves of the app.
    MoveInstances { app: AppId, tasks: Vec<TaskId>, at: Timestamp },
    /// Launches a task on an agent.
    LaunchTask { launch: Box<Launch>, at: Timestamp },
    /// Launches the tasks of a group on one agent, all or none. Before them their executor, if it is new.
    LaunchGroup { group: Box<TaskGroup>, launches: Vec<Launch>, at: Timestamp },
    /// Gives an instance the CPUs, the memory and the limits of this version of its app, which it then belongs to.
    ResizeTask { task: TaskId, version: Timestamp, allocation: Box<Allocation>, at: Timestamp },
    /// Kills a task.
    KillTask { task: TaskId, why: String, at: Timestamp },
    /// Kills a task whose health checks have failed too often. Rejected if it has recovered.
    KillUnhealthy { task: TaskId, why: String, at: Timestamp },
    /// Kills a task because its agent is drained. Rejected if the agent is no longer draining.
    KillDrained { task: TaskId, why: String, at: Timestamp },
    /// Records a status update from an agent.
    RecordStatus { agent: AgentId, status: Box<TaskStatus>, at: Timestamp },
    /// Expunges a task on an unreachable agent.
    ExpungeTask { task: TaskId, state: TaskState, message: String, at: Timestamp },
    /// Sets or changes the owner of apps and jobs. Rejected as a whole if one no longer exists or has a different owner than
    /// expected.
    SetOwners { apps: BTreeMap<AppId, OwnerChange>, jobs: BTreeMap<JobName, OwnerChange>, at: Timestamp },
    /// Creates or updates a job. `based_on` is the version of the definition that it replaces; `None` for a new job. `ownership`:
    /// as in [`AppChange`].
    PutJob {
        job: Box<Job>,
        next: Option<Timestamp>,
        remaining: Option<u32>,
        based_on: Option<Timestamp>,
        #[serde(default, rename = "owner", skip_serializing_if = "Option::is_none")]
        ownership: Option<Ownership>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pending: Option<PendingChange>,
        at: Timestamp,
    },
    /// Removes a job, kills its tasks and updates the jobs that depend on it. `owner`: rejected unless the job has this owner;
    /// `None`: the owner is not checked.
    RemoveJob {
        name: JobName,
        children: Vec<JobChange>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        owner: Option<OwnerName>,
        at: Timestamp,
    },
    /// Starts a run. A run for a slot is rejected unless the job's next slot is `expected_next`. From cluster version 12, it must
    /// also leave `remaining` runs of a job with a count.
    StartRun { run: Box<Run>, expected_next: Option<Timestamp>, next: Option<Timestamp>, remaining: Option<u32>, at: Timestamp },
    /// Queues the next attempt of a run.
    RetryRun { run: RunId, attempt: u32, not_before: Timestamp, at: Timestamp },
    /// Finishes a run. `release`: it counts as a success for the jobs that depend on it. `disable`: its job is disabled.
    FinishRun { run: RunId, outcome: RunOutcome, release: bool, disable: bool, at: Timestamp },
    /// Moves a job to the slot `next`. Rejected unless its next slot is the first skipped one. For a job with parents: discards
    /// the results that would start it, and is rejected without these.
    SkipSlots { skipped: Skipped, next: Option<Timestamp>, at: Timestamp },
    /// Gives a run of a job with `everyNode` the first of these nodes, and adds a run with this id for each of the others.
    /// Rejected if the run has a node.
    AssignNodes { run: RunId, first: AgentId, others: Vec<(RunId, AgentId)>, at: Timestamp },
    /// A run gets no further attempt, and its task is killed. Rejected if it was launched, unless the reason allows that.
    StopRun { run: RunId, reason: StopReason, at: Timestamp },
    /// Records the callback or the progress of the attempt with this task. Rejected unless that is the current one of its run.
    ReportAttempt { task: TaskId, report: AttemptReport, at: Timestamp },
    /// Starts, advances or cancels a rerun or a backfill.
    ChangeRepair { change: Box<RepairChange>, at: Timestamp },
    /// Counts a success of a job without a run, because a client requested it (Chronos' `PUT job/success`).
    MarkJobSuccess { job: JobName, at: Timestamp },
    /// Creates, updates or, with `to` `None`, removes a notifier. `based_on` is the version that it replaces. `owner`: whose files
    /// are applied.
    ChangeNotifier {
        name: NotifierName,
        based_on: Option<Timestamp>,
        to: Option<Box<Notifier>>,
        owner: Option<OwnerName>,
        at: Timestamp,
    },
    /// Changes the alarm of an app or a job, and adds a notice about that. Rejected unless the alarm is `from`.
    SetAlarm { subject: Subject, from: Option<Alarm>, to: Option<Alarm>, notice: Option<Box<Notice>>, at: Timestamp },
    /// Records the start or the end of a problem, with its notice. Rejected if that is recorded already.
    SetProblem { key: String, notice: Box<Notice>, at: Timestamp },
    /// Removes notices from the outbox. Rejected if none of them is there.
    AcknowledgeNotices { receipt: Box<Receipt>, at: Timestamp },
    /// A framework has subscribed: registers it, or updates what is known about it. Rejected if it was removed.
    SubscribeFramework { id: FrameworkId, info: Box<FrameworkInfo>, at: Timestamp },
    /// A framework has lost its subscription. It is removed at `remove_at`, unless it subscribes again.
    DisconnectFramework { id: FrameworkId, remove_at: Timestamp, at: Timestamp },
    /// Removes a framework permanently and kills its tasks. `disconnected_since`: rejected if it has subscribed since; `None`: not
    /// checked.
    RemoveFramework { id: FrameworkId, disconnected_since: Option<Timestamp>, at: Timestamp },
    /// A framework has received the status update of a task with this number.
    AcknowledgeUpdate { task: TaskId, number: u64, at: Timestamp },
    /// Stores a new join token by its hash.
    PutJoinToken { hash: String, token: JoinToken, at: Timestamp },
    /// A node has joined with a token.
    UseJoinToken {
        hash: String,
        role: NodeRole,
        /// The id and the name of the machine.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<(String, String)>,
        at: Timestamp,
    },
    /// Stores a new principal with the hash of its API token. Rejected while an unexpired principal has the name.
    PutPrincipal { name: PrincipalName, principal: Box<Principal>, at: Timestamp },
    /// Removes a principal. Its token is rejected from now on.
    RemovePrincipal { name: PrincipalName, at: Timestamp },
    /// Creates a secret or replaces its value. The apps and jobs that name it must follow in the same list.
    PutSecret { secret: Box<NewSecret>, at: Timestamp },
    /// Deletes a secret with all its values. Rejected while an app or a job names it.
    RemoveSecret { name: SecretName, at: Timestamp },
    /// Records that a principal opens a stream into a task. It changes nothing.
    RecordExec { task: TaskId, what: ExecUse, at: Timestamp },
    /// Applies these commands in their order, all or none. Rejected if one of them is a list itself, or has a principal.
    Atomic(Vec<Command>),
    /// A command that an API client has requested. The events contain the `principal`. `planned_on`: rejected if definitions of
    /// apps or jobs have changed since this time.
    By {
        principal: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        planned_on: Option<Timestamp>,
        command: Box<Command>,
    },
}

/// A change of one app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppChange {
    /// The app.
    pub id: AppId,
    /// The version that it replaces; `None` if the app must not exist yet.
    pub based_on: Option<Timestamp>,
    /// The new definition; `None` removes the app.
    pub to: Option<App>,
    /// The owner that the change is made for: rejected if the app exists and has another owner or none. `None`: the owner is
    /// neither checked nor changed.
    #[serde(default, rename = "owner", skip_serializing_if = "Option::is_none")]
    pub ownership: Option<Ownership>,
    /// Whether the app returns to an earlier version. Its notifiers get a notice of that, and it has no canaries.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub notifies_rollback: bool,
}

/// A new owner of an app or a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerChange {
    /// The expected current owner.
    pub from: Option<OwnerName>,
    /// The new owner.
    pub to: Ownership,
}

/// The update of a job because one of its parents is removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobChange {
    /// The new definition.
    pub job: Job,
    /// Its next slot.
    pub next: Option<Timestamp>,
    /// Number of slots left.
    pub remaining: Option<u32>,
    /// The version of the definition that it replaces.
    pub based_on: Timestamp,
}

/// A new value of a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewSecret {
    /// The secret.
    pub name: SecretName,
    /// The version that the value is sealed for. Rejected unless it is [the next one](super::ClusterState::next_secret_version).
    pub version: u64,
    /// The value. Its key becomes [that of the cluster](super::ClusterState::secret_key).
    pub value: SealedValue,
    /// Rejected if the cluster has another key than this one, so that two leaders cannot both introduce a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_before: Option<SecretKeyId>,
    /// Rejected if a definition has changed since this time, because it may name the secret.
    pub planned_on: Timestamp,
}

/// The result of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RunOutcome {
    /// An attempt succeeded.
    Succeeded,
    /// The last attempt failed and is not retried: the retries are used up, or the job is disabled.
    Failed,
    /// It was killed or removed from the queue on request: neither success nor failure.
    Cancelled,
}

impl Command {
    /// Time of the proposal, by the proposer's clock.
    pub fn at(&self) -> Timestamp {
        match self {
            Self::AdmitAgent { at, .. }
            | Self::MarkAgentUnreachable { at, .. }
            | Self::MarkAgentAbsent { at, .. }
            | Self::RemoveAgent { at, .. }
            | Self::RevokeNode { at, .. }
            | Self::RecoverCluster { at, .. }
            | Self::SetRoleWeight { at, .. }
            | Self::SetQuotas { at, .. }
            | Self::AdmitEdge { at, .. }
            | Self::ChangeSettings { at, .. }
            | Self::CordonAgent { at, .. }
            | Self::ScheduleMaintenance { at, .. }
            | Self::SetConfiguration { at, .. }
            | Self::ChangeUpgrade { at, .. }
            | Self::ChangeReservation { at, .. }
            | Self::ChangeVolumes { at, .. }
            | Self::ChangeRehearsal { at, .. }
            | Self::ChangeKeys { at, .. }
            | Self::ChangeBackups { at, .. }
            | Self::SetNetwork { at, .. }
            | Self::AssignSubnet { at, .. }
            | Self::ChangeCertificates { at, .. }
            | Self::SetBounds { at, .. }
            | Self::RaiseVersion { at, .. }
            | Self::ChangeApps { at, .. }
            | Self::ChangeGroups { at, .. }
            | Self::PutContents { at, .. }
            | Self::AdvanceDeployment { at, .. }
            | Self::CompleteActions { at, .. }
            | Self::CancelDeployment { at, .. }
            | Self::ChangeRollout { at, .. }
            | Self::QueueOneOff { at, .. }
            | Self::CancelOneOff { at, .. }
            | Self::ResetFailures { at, .. }
            | Self::MoveInstances { at, .. }
            | Self::LaunchTask { at, .. }
            | Self::LaunchGroup { at, .. }
            | Self::ResizeTask { at, .. }
            | Self::KillTask { at, .. }
            | Self::KillUnhealthy { at, .. }
            | Self::KillDrained { at, .. }
            | Self::RecordStatus { at, .. }
            | Self::ExpungeTask { at, .. }
            | Self::SetOwners { at, .. }
            | Self::PutJob { at, .. }
            | Self::RemoveJob { at, .. }
            | Self::StartRun { at, .. }
            | Self::RetryRun { at, .. }
            | Self::FinishRun { at, .. }
            | Self::SkipSlots { at, .. }
            | Self::AssignNodes { at, .. }
            | Self::StopRun { at, .. }
            | Self::ReportAttempt { at, .. }
            | Self::ChangeRepair { at, .. }
            | Self::MarkJobSuccess { at, .. }
            | Self::ChangeNotifier { at, .. }
            | Self::SetAlarm { at, .. }
            | Self::SetProblem { at, .. }
            | Self::AcknowledgeNotices { at, .. }
            | Self::SubscribeFramework { at, .. }
            | Self::DisconnectFramework { at, .. }
            | Self::RemoveFramework { at, .. }
            | Self::AcknowledgeUpdate { at, .. }
            | Self::PutJoinToken { at, .. }
            | Self::UseJoinToken { at, .. }
            | Self::PutSecret { at, .. }
            | Self::RemoveSecret { at, .. }
            | Self::RecordExec { at, .. }
            | Self::PutPrincipal { at, .. }
            | Self::RemovePrincipal { at, .. } => *at,
            Self::Atomic(commands) => commands.first().map_or(Timestamp(0), Self::at),
            Self::By { command, .. } => command.at(),
        }
    }

    /// The principal that requested the command, if any, and the command itself.
    pub fn parts(&self) -> (Option<&str>, &Self) {
        match self {
            Self::By { principal, command, planned_on: _ } => (Some(principal), command.parts().1),
            other => (None, other),
        }
    }

    /// The plain commands that it consists of: those of a [list](Self::Atomic), or else itself, without its principal. Code that
    /// looks into commands starts here.
    pub fn members(&self) -> &[Self] {
        match self.parts().1 {
            Self::Atomic(commands) => commands,
            plain => std::slice::from_ref(plain),
        }
    }

    /// The changes of apps in the command.
    pub fn app_changes(&self) -> impl Iterator<Item = &AppChange> + Clone {
        self.members().iter().flat_map(|command| match command {
            Self::ChangeApps { changes, .. } => changes.as_slice(),
            _ => &[],
        })
    }

    /// The tasks that the command launches.
    pub fn launches(&self) -> impl Iterator<Item = &Launch> {
        self.members().iter().flat_map(|command| match command {
            Self::LaunchTask { launch, .. } => std::slice::from_ref(launch.as_ref()),
            Self::LaunchGroup { launches, .. } => launches.as_slice(),
            _ => &[],
        })
    }
}
