//! The replicated state: desired and observed. Only [`ClusterState::apply`] changes it. It is deterministic and never fails; it
//! checks and records, but plans nothing. It rejects decisions that were based on an older state.
//!
//! Copying the state takes constant time ([`Table`]). Long reads use a copy.

mod apps;
mod atomic;
mod bounds;
mod byte_counts;
mod cluster;
mod command;
mod features;
mod frameworks;
mod history;
mod index;
mod jobs;
mod replaced;
mod size_limit;
mod tasks;
mod version;
mod volumes;

#[cfg(test)]
pub(crate) mod tests;

pub use bounds::Bounds;
pub use cluster::notices::NOTICES_MAX;
pub(crate) use cluster::notices::{BURST, PACE};
pub use cluster::notifiers::NotifierConflict;
pub(crate) use cluster::notifiers::Outcome;
pub use cluster::owners::DECLARED_KEPT;
pub use cluster::removed::REMOVED_KEPT;
pub use command::{AppChange, Command, JobChange, NewSecret, OwnerChange, RunOutcome};
pub use frameworks::REMOVED_FRAMEWORKS_KEPT;
pub use frameworks::quotas::{WEIGHT_DEFAULT, weight_milli};
pub use replaced::Replaced;
pub use size_limit::StateSize;
pub use version::{ClusterVersion, STATE_VERSION, TooNew, check_supported, play_next_release, supported_version};
pub use volumes::kept_copies::KeptSet;
pub use volumes::seats::Seats;
pub use volumes::volume_sites::{Promotable, Restorable, VolumeSite, VolumeWait};

use crate::model::apps::app::{App, Failures};
use crate::model::apps::deployment::Deployment;
use crate::model::apps::end::End;
use crate::model::apps::failures_by_agent::FailuresByAgent;
use crate::model::apps::group::{Former, Group};
use crate::model::apps::instance::Instance;
use crate::model::apps::one_off::OneOff;
use crate::model::apps::rehearsal::Rehearsal;
use crate::model::apps::rollout::{Rollout, RolloutFailure};
use crate::model::cluster::agent::Agent;
use crate::model::cluster::certificate::Certificates;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::join_token::{JoinToken, Joined};
use crate::model::cluster::machine::Configuration;
use crate::model::cluster::network::{Addresses, NetworkSettings, Numbers, Subnet};
use crate::model::cluster::node_upgrade::Upgrade;
use crate::model::cluster::notice::{Alarm, Notice, Outbox};
use crate::model::cluster::notifier::Notifier;
use crate::model::cluster::ownership::Ownership;
use crate::model::cluster::principal::Principal;
use crate::model::cluster::rotation::Rotation;
use crate::model::cluster::secret::SecretRecord;
use crate::model::cluster::settings::Settings;
use crate::model::event::{Event, EventKind};
use crate::model::frameworks::framework::{Framework, StatusUpdates};
use crate::model::frameworks::quota::Quota;
use crate::model::ids::{
    AgentId, AppId, ContentHash, DeploymentId, FrameworkId, GroupId, JobName, NotifierName, OwnerName, PrincipalName, Role,
    RunId, SecretKeyId, SecretName, TaskId, VolumeId,
};
use crate::model::jobs::job::{Job, JobRecord, Run};
use crate::model::jobs::repair::Repairs;
use crate::model::table::Table;
use crate::model::tasks::file::Content;
use crate::model::tasks::resources::Pools;
use crate::model::tasks::task::{Task, TaskFailure};
use crate::model::time::Timestamp;
use crate::model::volumes::backup::Backups;
use crate::model::volumes::standby::Standby;
use crate::model::volumes::volume::Volume;
use crate::model::volumes::volume_copy::Copies;
use imbl::OrdSet;
use index::Index;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// An app with its versions and failures.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppRecord {
    /// Its current definition.
    pub app: App,
    /// Its definitions by version, including the current one.
    pub versions: Table<Timestamp, App>,
    /// Consecutive failures of its current configuration.
    pub failures: Failures,
    /// Marathon's `lastTaskFailure`. An exit with status 0 is none.
    pub last_failure: Option<TaskFailure>,
    /// How its last instances have ended, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<Arc<End>>,
    /// If its restarts are limited: how often each instance has failed since the app's last change, by the number of the instance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_exits: Vec<u32>,
    /// Whether its `beforeDeploy` [must run again](crate::decide::reruns).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rerun_due: bool,
    /// The agents where its current configuration has failed recently.
    #[serde(default, rename = "failed_on", skip_serializing_if = "FailuresByAgent::is_empty")]
    pub failures_by_agent: FailuresByAgent,
    /// Its owner, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ownership: Option<Ownership>,
    /// The agents on which instances have written [paths](crate::model::tasks::written_paths), by the time when these were killed or failed,
    /// the latest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data_nodes: Vec<AgentId>,
    /// The rollout of its last change, until all instances have come up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Box<Rollout>>,
    /// Why that rollout has failed, or the one that it rolls back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_rollout: Option<Box<RolloutFailure>>,
    /// Its one-off tasks that have not ended and the last that have, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub one_offs: Vec<OneOff>,
    /// The versions whose `beforeDeploy` has not succeeded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unprepared: Vec<Timestamp>,
    /// The versions of which all instances have never been up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unproven: Vec<Timestamp>,
    /// The numbers of the instances that have exited successfully with its current configuration, and are not launched again.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub finished: BTreeSet<u32>,
    /// What nodes have [prefetched](crate::model::tasks::task::TaskSpec::prefetched) for the new instances that they have yet to get.
    /// A node that a rollout has [left out](crate::decide::every_node) does so after its end.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub prefetched: BTreeSet<(AgentId, String)>,
}

/// A job with its record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobEntry {
    /// Its definition.
    pub job: Job,
    /// Its next slot, counters and history.
    pub record: JobRecord,
}

/// A role's share of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleRecord {
    /// Weight in thousandths: a role with 2000 gets twice the share of one with 1000.
    pub weight_milli: u64,
    /// Its quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
}

/// The state that the masters replicate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterState {
    /// The format of the log and snapshots. Every master of the cluster supports it.
    #[serde(default)]
    pub version: ClusterVersion,
    /// Admitted agents.
    pub agents: Table<AgentId, Agent>,
    /// Roles whose weight or quota has been set. All others have the weight 1000 and no quota.
    pub roles: Table<Role, RoleRecord>,
    /// Registered frameworks, without the two that are part of the leader.
    pub frameworks: Table<FrameworkId, Framework>,
    /// Apps.
    pub apps: Table<AppId, AppRecord>,
    /// For the last exclusive apps that were deleted: the time of that, and their [data nodes](AppRecord::data_nodes).
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub left_data: Table<AppId, (Timestamp, Vec<AgentId>)>,
    /// The groups that were written as groups. The others follow from the paths of apps.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub groups: Table<GroupId, Group>,
    /// What only earlier versions of these groups have, in the order in which it was replaced.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub former: Table<u64, Former>,
    /// Deployments in progress.
    pub deployments: Table<DeploymentId, Deployment>,
    /// Tasks that have not reached a terminal state.
    pub tasks: Table<TaskId, Task>,
    /// Jobs.
    pub jobs: Table<JobName, JobEntry>,
    /// Runs that are not finished.
    pub runs: Table<RunId, Run>,
    /// Reruns and backfills.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub repairs: Repairs,
    /// Notifiers.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub notifiers: Table<NotifierName, Notifier>,
    /// The notices that have not been delivered yet.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub outbox: Outbox,
    /// The lasting problems, by their [subject](crate::model::cluster::notice::Subject) as text.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub alarms: Table<String, Alarm>,
    /// The notice of each other problem that has not ended, by its key in the leader's list.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub problems: Table<String, Notice>,
    /// The contents of the files that definitions, kept versions, deployments and tasks name.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub contents: Table<ContentHash, Content>,
    /// The volumes of apps and jobs, also of those that were removed.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub volumes: Table<VolumeId, Volume>,
    /// The directories that no volume has any more, until their agents have deleted them.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub discarded: Table<VolumeId, Volume>,
    /// The directories that no volume has, and that stay until an operator deletes them.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub copies: Copies,
    /// The standbys of instances, by their [ids](crate::model::volumes::standby::StandbyId) as text.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub standbys: Table<String, Standby>,
    /// The rehearsals that have not ended and the last that have, by their groups.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub rehearsals: Table<GroupId, Rehearsal>,
    /// Where backups go, and which there are.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub backups: Backups,
    /// Join tokens that are not used up, by the SHA-256 of their secret in hex. If a token replaces a machine, a dot and the
    /// name of that machine follow.
    pub tokens: Table<String, JoinToken>,
    /// The machines whose join tokens had creators, by their ids, until they are removed or a rotation locks them out.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub joined: Table<String, Joined>,
    /// What masters and agents have reported of their `drover.toml`, by the ids in their certificates.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub configurations: Table<String, Configuration>,
    /// Principals with an API token.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub principals: Table<PrincipalName, Principal>,
    /// Secrets, with their encrypted values.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub secrets: Table<SecretName, SecretRecord>,
    /// The key with which new values are sealed. Masters have the key itself in a file. `None` before the first secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key: Option<SecretKeyId>,
    /// The authority after a rotation, and the keys of the nodes.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub rotation: Rotation,
    /// Time of the last change of any app or job. The version of the next change must be later.
    #[serde(rename = "last_version")]
    pub definitions_changed_at: Timestamp,
    /// The replicated limits.
    #[serde(default)]
    pub bounds: Bounds,
    /// Removed nodes by the id in their certificate, with the time of the removal. Masters reject their certificates.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub removed: Table<String, Timestamp>,
    /// When the files of each owner were last applied with a change; shows that an older set of files is outdated. Kept for at
    /// most [`DECLARED_KEPT`] owners.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub declared: Table<OwnerName, Timestamp>,
    /// The status updates of the frameworks' tasks.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub status_updates: Table<TaskId, StatusUpdates>,
    /// The frameworks that were removed last, the newest at the end. They cannot subscribe again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed_frameworks: Vec<FrameworkId>,
    /// The generation with which the assignment of a new agent starts. Zero until the masters are recovered from a loss.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub first_generation: u64,
    /// The settings of the cluster network. `None` until something has used it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<NetworkSettings>,
    /// Which [subnets](NetworkSettings::subnet) of its range are free.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub subnet_numbers: Arc<Numbers>,
    /// Which addresses of its [range for apps](NetworkSettings::app_range) are free. `None`: that is not reserved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app_range: Option<Arc<Addresses>>,
    /// The addresses of the apps on the cluster network. Nodes lead each to the ready instances.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub app_addresses: Table<AppId, Ipv4Addr>,
    /// The settings that are equal on all machines.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub settings: Arc<Settings>,
    /// The ACME account and the certificates of routed host names.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub certificates: Certificates,
    /// The upgrade of nodes that is in progress, or else the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Arc<Upgrade>>,
    /// An index of the [subnets of agents](Agent::addresses). Unlike their records, it does not change with each launch.
    #[serde(skip)]
    pub subnets: Table<AgentId, Subnet>,
    #[serde(skip)]
    index: Index,
}

/// Why a command was rejected. Names the conflict, so that the proposer can plan again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// The state that the command was planned on has changed.
    #[error("{0} has changed meanwhile")]
    Stale(String),
    /// The object does not exist.
    #[error("{0} does not exist")]
    NotFound(String),
    /// The object already exists.
    #[error("{0} exists already")]
    Exists(String),
    /// These deployments have locked an app.
    #[error("locked by deployments")]
    Locked(Vec<DeploymentId>),
    /// The agent has too few free resources, or the job too many runs.
    #[error("{0}")]
    #[serde(rename = "NoRoom")]
    LimitReached(String),
    /// The join token is unknown, expired, used up or for another role.
    #[error("{0}")]
    BadToken(String),
    /// The state has reached its [maximum size](Bounds::state_bytes).
    #[error("{0}")]
    Full(String),
}

/// The result of one command.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Applied {
    /// Whether it was applied. A rejected command has changed nothing.
    pub result: Result<(), Rejection>,
    /// Its events.
    pub events: Vec<Event>,
}

/// Collects the events of one command.
struct EventSink {
    /// Time of the command, by the leader's clock ([`Command::at`]).
    at: Timestamp,
    by: Option<String>,
    events: Vec<Event>,
}

impl EventSink {
    fn push(&mut self, kind: EventKind) {
        self.events.push(Event { at: self.at, by: self.by.clone(), kind });
    }
}

impl ClusterState {
    /// Whether no command has left anything in it. Only the fields of version 1 can have anything at that version.
    pub fn is_new(&self) -> bool {
        let lengths =
            [self.agents.len(), self.roles.len(), self.tokens.len(), self.removed.len(), self.apps.len(), self.jobs.len()];
        (self.version, self.bounds, self.definitions_changed_at, lengths) == Default::default()
    }

    /// The empty state of a new cluster, at the newest version.
    pub fn at_newest_version() -> Self {
        Self { version: ClusterVersion(STATE_VERSION), ..Self::default() }
    }

    /// The cluster's version after these commands.
    pub fn version_after(&self, commands: &[Command]) -> ClusterVersion {
        let raised = commands.iter().flat_map(Command::members).filter_map(|command| match command {
            Command::RaiseVersion { to, .. } => Some(*to),
            _ => None,
        });
        raised.fold(self.version, ClusterVersion::max)
    }

    /// Applies one command, or rejects it and leaves the state unchanged. Never panics, whatever the log contains.
    pub fn apply(&mut self, command: &Command) -> Applied {
        if let Command::By { planned_on: Some(planned_on), .. } = command
            && *planned_on != self.definitions_changed_at
        {
            return Applied { result: Err(Rejection::Stale("a definition".to_owned())), events: Vec::new() };
        }
        if !self.notifier_conflicts(command.members()).is_empty() {
            return Applied { result: Err(Rejection::Stale("a notifier or its use".to_owned())), events: Vec::new() };
        }
        let (by, command) = command.parts();
        let mut events = EventSink { at: command.at(), by: by.map(str::to_owned), events: Vec::new() };
        let result = self.dispatch(command, &mut events);
        if result.is_ok() {
            for member in command.members() {
                self.record_declaration(member);
                self.note_unsaved_change(member);
            }
        }
        self.update_coverage(&events.events);
        self.update_app_addresses(&events.events);
        self.update_standbys(&events.events);
        self.drop_slots_of_rehearsal(&events.events);
        self.remove_excess_versions();
        self.remove_unnamed_contents();
        debug_assert!(result.is_ok() || events.events.is_empty(), "a rejected command has events: {:?}", events.events);
        Applied { result, events: events.events }
    }

    fn dispatch(&mut self, command: &Command, events: &mut EventSink) -> Result<(), Rejection> {
        self.check_contents(command)?;
        self.check_seals(command)?;
        match command {
            Command::AdmitAgent { info, at } => self.admit_agent(info, *at, events),
            Command::MarkAgentUnreachable { agent, at } => self.mark_agent_unreachable(agent, *at, events),
            Command::MarkAgentAbsent { agent, absence, at } => self.mark_agent_absent(agent, *absence, *at, events),
            Command::RemoveAgent { agent, at } => self.remove_agent(agent, *at, events),
            Command::RevokeNode { id, master, at } => {
                self.revoke_node(id, *at);
                self.configurations.remove(id);
                master.iter().for_each(|name| events.push(EventKind::MasterRemoved(name.clone())));
                Ok(())
            }
            Command::RecoverCluster { lost, at } => {
                self.recover_cluster(lost, *at);
                self.abandon_upgrade(events);
                Ok(())
            }
            Command::SetRoleWeight { role, weight_milli, at: _ } => {
                self.set_role_weight(role, *weight_milli);
                Ok(())
            }
            Command::SetQuotas { quotas, at: _ } => self.set_quotas(quotas),
            Command::AdmitEdge { agent, is_admitted, at: _ } => self.admit_edge(agent, *is_admitted, events),
            Command::ScheduleMaintenance { agent, entry, at: _ } => self.schedule_maintenance(agent, entry.clone()),
            Command::SetConfiguration { node, to, at: _ } => self.set_configuration(node, to.as_deref()),
            Command::CordonAgent { agent, cordon, at: _ } => self.cordon_agent(agent, cordon.as_deref(), events),
            Command::ChangeReservation { agent, changes, by, at: _ } => {
                self.change_reservations(agent, changes, by.as_ref(), events)
            }
            Command::ChangeVolumes { change, at: _ } => self.change_volumes(change, events),
            Command::ChangeRehearsal { change, at: _ } => self.change_rehearsal(change, events),
            Command::ChangeKeys { change, at: _ } => self.change_keys(change, events),
            Command::ChangeBackups { change, at: _ } => self.change_backups(change, events),
            Command::ChangeSettings { changes, at: _ } => self.change_settings(changes),
            Command::SetNetwork { settings, at: _ } => self.set_network(*settings, events),
            Command::AssignSubnet { agent, subnet, at: _ } => self.assign_subnet(agent, *subnet, events),
            Command::ChangeCertificates { change, at: _ } => self.change_certificates(change, events),
            Command::ChangeUpgrade { change, at: _ } => self.change_upgrade(change, events),
            Command::SetBounds { bounds, at: _ } => {
                self.set_bounds(*bounds);
                Ok(())
            }
            Command::RaiseVersion { to, at: _ } => self.raise_version(*to, events),
            Command::ChangeApps { changes, deployment, force, at: _ } => self.change_apps(changes, deployment, *force, events),
            Command::ChangeGroups { changes, version, at: _ } => self.change_groups(changes, *version),
            Command::PutContents { contents, at: _ } => {
                self.put_contents(contents);
                Ok(())
            }
            Command::AdvanceDeployment { id, from_step, at: _ } => self.advance_deployment(id, *from_step, events),
            Command::CompleteActions { id, apps, at: _ } => self.complete_actions(id, apps, events.at),
            Command::CancelDeployment { id, at: _ } => self.cancel_deployment(id, |_| false, events),
            Command::ChangeRollout { app, version, step, at: _ } => self.change_rollout(app, *version, step, events),
            Command::QueueOneOff { app, task, command, at: _ } => self.queue_one_off(app, task, command, events),
            Command::CancelOneOff { app, task, why, at: _ } => self.cancel_one_off(app, task, why, events),
            Command::ResetFailures { app, at: _ } => self.reset_failures(app),
            Command::MoveInstances { app, tasks, at: _ } => self.move_instances(app, tasks),
            Command::LaunchTask { launch, at } => self.launch_task(launch, None, *at, events),
            Command::LaunchGroup { group, launches, at } => self.launch_group(group, launches, *at, events),
            Command::ResizeTask { task, version, allocation, at: _ } => self.resize_task(task, *version, allocation, events),
            Command::KillTask { task, why, at } => self.kill_task(task, why, *at, events),
            Command::KillUnhealthy { task, why, at } => self.kill_unhealthy(task, why, *at, events),
            Command::KillDrained { task, why, at } => self.kill_drained(task, why, *at, events),
            Command::RecordStatus { agent, status, at: _ } => self.record_status(agent, status, events),
            Command::ExpungeTask { task, state, message, at } => self.expunge_task(task, *state, message, *at, events),
            Command::SetOwners { apps, jobs, at: _ } => self.set_owners(apps, jobs, events),
            Command::PutJob { job, next, remaining, based_on, ownership, pending, at: _ } => {
                self.put_job(job, (*next, *remaining), *based_on, ownership.as_ref(), pending.as_ref(), events)
            }
            Command::RemoveJob { name, children, owner, at } => self.remove_job(name, children, owner.as_ref(), *at, events),
            Command::StartRun { run, expected_next, next, remaining, at: _ } => {
                self.start_run(run, *expected_next, *next, *remaining, events)
            }
            Command::RetryRun { run, attempt, not_before, at: _ } => self.retry_run(run, *attempt, *not_before, events),
            Command::FinishRun { run, outcome, release, disable, at } => {
                self.finish_run(run, *outcome, *release, *disable, *at, events)
            }
            Command::SkipSlots { skipped, next, at: _ } => self.skip_slots(skipped, *next, events),
            Command::AssignNodes { run, first, others, at: _ } => self.assign_nodes(run, first, others, events),
            Command::StopRun { run, reason, at: _ } => self.stop_run(run, *reason, events),
            Command::ReportAttempt { task, report, at: _ } => self.report_attempt(task, *report, events),
            Command::ChangeRepair { change, at } => self.change_repair(change, *at, events),
            Command::MarkJobSuccess { job, at } => self.mark_job_success(job, *at, events),
            Command::ChangeNotifier { name, based_on, to, .. } => self.change_notifier(name, *based_on, to.as_deref(), events),
            Command::SetAlarm { subject, from, to, notice, at: _ } => self.set_alarm(subject, *from, *to, notice.as_deref()),
            Command::SetProblem { key, notice, at: _ } => self.set_problem(key, notice),
            Command::AcknowledgeNotices { receipt, at } => self.acknowledge_notices(receipt, *at),
            Command::PutJoinToken { hash, token, at } => self.put_join_token(hash, token, *at),
            Command::UseJoinToken { hash, role, node, at } => self.use_join_token(hash, *role, node.as_ref(), *at),
            Command::PutPrincipal { name, principal, at } => self.put_principal(name, principal, *at),
            Command::RemovePrincipal { name, at: _ } => self.remove_principal(name),
            Command::PutSecret { secret, at: _ } => self.put_secret(secret, events),
            Command::RecordExec { task, what, at: _ } => match self.tasks.get(task) {
                Some(task) => {
                    events.push(EventKind::ExecOpened { task: Box::new(Task::clone(task)), what: what.clone() });
                    Ok(())
                }
                None => Err(Rejection::NotFound(format!("task {task}"))),
            },
            Command::RemoveSecret { name, at: _ } => self.remove_secret(name, events),
            Command::SubscribeFramework { id, info, at } => self.subscribe_framework(id, info, *at, events),
            Command::DisconnectFramework { id, remove_at, at } => self.disconnect_framework(id, *remove_at, *at, events),
            Command::RemoveFramework { id, disconnected_since, at } => {
                self.remove_framework(id, *disconnected_since, *at, events)
            }
            Command::AcknowledgeUpdate { task, number, at: _ } => self.acknowledge_update(task, *number),
            Command::Atomic(commands) => self.apply_atomic(commands, events),
            Command::By { command, .. } => self.dispatch(command, events),
        }
    }

    fn raise_version(&mut self, to: ClusterVersion, events: &mut EventSink) -> Result<(), Rejection> {
        if to <= self.version {
            return Err(Rejection::Stale(format!("the cluster's version, {} now,", self.version.0)));
        }
        if !self.has(Feature::Quotas) && to.has(Feature::Quotas) {
            self.record_roles_of_tasks();
            self.remove_unset_roles();
        }
        if !self.has(Feature::EdgeAdmission) && to.has(Feature::EdgeAdmission) {
            self.admit_existing_edges();
        }
        let before = std::mem::replace(&mut self.version, to);
        if !before.has(Feature::KeptData) && to.has(Feature::KeptData) {
            self.record_launched_versions();
        }
        events.push(EventKind::VersionRaised(to.0));
        Ok(())
    }

    /// Rebuilds the indexes, which are not stored. Must be called once after decoding.
    pub fn rebuild_indexes(&mut self) {
        self.index = Index::default();
        self.subnets =
            self.agents.iter().filter_map(|(id, agent)| Some((id.clone(), agent.addresses.as_ref()?.subnet))).collect();
        let draining = self.agents.iter().filter(|(_, agent)| agent.drain().is_some());
        self.index.draining = draining.map(|(id, _)| id.clone()).collect();
        for task in self.tasks.values() {
            self.index.add(task);
        }
        self.agents.keys().cloned().collect_vec().iter().for_each(|agent| self.update_free(agent));
        for (id, agent) in &self.agents {
            self.index.move_host(id, None, Some(&agent.info.host));
        }
        self.volumes.values().for_each(|volume| self.index.add_volume(volume));
        for deployment in self.deployments.values() {
            self.index.lock(deployment);
        }
        for (name, entry) in &self.jobs {
            self.index.add_child(name, &entry.record.parent_successes);
            self.index.add_job(&entry.job, &self.runs);
        }
        for (name, principal) in &self.principals {
            self.index.add_principal(name, principal);
        }
        for (task, updates) in &self.status_updates {
            self.index.add_status_updates(task, updates);
        }
        self.index.tokens = self.tokens.iter().map(|(hash, token)| (token.expires_at, hash.clone())).collect();
        self.index.removed = self.removed.iter().map(|(id, removed_at)| (*removed_at, id.clone())).collect();
        self.index.byte_counts = self.measure();
        self.rebuild_coverage();
    }

    /// The tasks of an agent that have not reached a terminal state.
    pub fn tasks_of_agent<'a>(&'a self, agent: &AgentId) -> impl Iterator<Item = &'a Task> + use<'a> {
        let ids = self.index.by_agent.get(agent).into_iter().flatten();
        ids.filter_map(|id| self.tasks.get(id))
    }

    /// The tasks of the instances of an app, of all versions.
    pub fn tasks_of_app<'a>(&'a self, app: &AppId) -> impl Iterator<Item = &'a Task> + use<'a> {
        // Their ids have a common prefix, so there are hardly any other tasks between the first and the last.
        let ids = self.index.by_app.get_key_value(app).and_then(|(app, ids)| Some((app, ids.get_min()?, ids.get_max()?)));
        ids.into_iter().flat_map(|(app, first, last)| {
            let is_own = move |task: &&Task| task.spec.instance_of() == Some(app);
            self.tasks.range::<TaskId>(first..=last).map(|(_, task)| task).filter(is_own)
        })
    }

    /// The instances of all versions of an app.
    pub fn instances_of_app<'a>(&'a self, app: &AppId) -> impl Iterator<Item = Instance<'a>> + use<'a> {
        self.tasks_of_app(app).map(Instance::of)
    }

    /// The tasks of a job's runs.
    pub fn tasks_of_job<'a>(&'a self, job: &JobName) -> impl Iterator<Item = &'a Task> + use<'a> {
        let ids = self.index.by_job.get(job).into_iter().flatten();
        ids.filter_map(|id| self.tasks.get(id))
    }

    /// Apps that have tasks, including deleted ones.
    pub fn apps_with_tasks(&self) -> impl Iterator<Item = &AppId> {
        self.index.by_app.keys()
    }

    /// The same apps with their instances.
    pub(crate) fn tasks_by_app(&self) -> &Table<AppId, imbl::OrdSet<TaskId>> {
        &self.index.by_app
    }

    /// Number of tasks of an agent that have not reached a terminal state.
    pub fn task_count_of_agent(&self, agent: &AgentId) -> usize {
        self.index.by_agent.get(agent).map_or(0, OrdSet::len)
    }

    /// Number of instances of all versions of an app.
    pub fn instance_count_of_app(&self, app: &AppId) -> usize {
        self.index.by_app.get(app).map_or(0, OrdSet::len)
    }

    /// Number of active instances of an app on an agent. Zero if the agent is draining. With a `rollout`, older configurations do not
    /// count: they are about to stop, and the new instances would be left together on the other nodes.
    pub fn active_count_on(&self, agent: &AgentId, app: &App) -> u32 {
        let since = (!crate::is_default(&app.rollout)).then_some(app.last_config_change_at);
        u32::try_from(self.index.count_on(&app.id, agent, since)).unwrap_or(u32::MAX)
    }

    /// The number of [those](Self::active_count_on) that have the configuration of `app`, or a newer one.
    pub(crate) fn current_count_on(&self, agent: &AgentId, app: &App) -> u32 {
        u32::try_from(self.index.count_on(&app.id, agent, Some(app.last_config_change_at))).unwrap_or(u32::MAX)
    }

    /// The free resources of a reachable agent. Others have none.
    pub fn free_on(&self, agent: &AgentId) -> Arc<Pools> {
        self.index.free.get(agent).cloned().unwrap_or_default()
    }

    /// Must be called when an agent's resources have changed or one of its tasks has terminated. Takes time for each of its
    /// tasks.
    fn update_free(&mut self, id: &AgentId) {
        self.update_consumption(id);
        let Some(agent) = self.agents.get(id).filter(|agent| agent.is_up()) else { return };
        let free = agent.free(self.tasks_of_agent(id).map(|task| &task.allocation));
        self.index.free.insert(id.clone(), Arc::new(free));
    }

    /// Must be called when the reachability of an agent or its resources have changed, and when it was removed.
    fn update_consumption(&mut self, id: &AgentId) {
        let mut consumption = std::mem::take(&mut self.index.consumption);
        consumption.update_agent(id, self.agents.get(id), self.tasks_of_agent(id));
        self.index.consumption = consumption;
    }

    /// The deployments that change an app: none or one, because a deployment locks its apps.
    pub fn deployments_of(&self, app: &AppId) -> impl Iterator<Item = &Deployment> + use<'_> {
        self.index.locked_by.get(app).and_then(|id| self.deployments.get(id)).into_iter()
    }

    fn insert_task(&mut self, task: Task) {
        self.index.add(&task);
        self.index.byte_counts.add_task(&task);
        self.tasks.insert(task.id.clone(), task);
    }

    fn take_task(&mut self, id: &TaskId) -> Option<Task> {
        let task = self.tasks.remove(id)?;
        self.index.remove(&task);
        self.index.byte_counts.remove_task(&task);
        Some(Arc::unwrap_or_clone(task))
    }

    fn raise_generation(&mut self, agent: &AgentId) {
        if let Some(agent) = self.agents.get_mut(agent) {
            agent.generation += 1;
        }
    }
}
