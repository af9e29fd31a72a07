//! Which [features](Feature) a cluster has, and which a command needs. A cluster must not have a command in its log that its version does
//! not support: masters of an earlier release would ignore what they do not know, and their state would differ.
//!
//! `golden/members.txt` has the version of every replicated field and variant. A test fails if one is missing there, or has no gate here.

use super::version::{ClusterVersion, STATE_VERSION};
use super::{ClusterState, Command};
use crate::model::apps::rollout::RolloutStep;
use crate::model::apps::route::is_wildcard;
use crate::model::cluster::agent::{AgentInfo, UsedPorts};
use crate::model::cluster::certificate::CertificateChange;
use crate::model::cluster::feature::{Feature, Newest};
use crate::model::frameworks::framework::Launch;
use crate::model::jobs::job::{Job, Trigger};
use crate::model::tasks::resources::{CustomResources, Ports};
use crate::model::tasks::task::{Reason, Workload};
use crate::model::volumes::volume_change::VolumeChange;

impl ClusterState {
    /// Whether the cluster's version has a feature.
    pub fn has(&self, feature: Feature) -> bool {
        self.version.has(feature)
    }

    /// Whether the cluster's version supports the command.
    pub fn supports(&self, command: &Command) -> bool {
        self.version.0 >= STATE_VERSION || command.since() <= self.version.0
    }
}

impl Command {
    /// The first cluster version that supports this command.
    pub fn since(&self) -> u32 {
        let mut newest = Newest::default();
        // Not a recursion over results: Rust 1.95 to 1.97 (LLVM) compiles `inner.since().max(3)` to a loop that returns 3 for every
        // command, in optimised builds that are not incremental.
        self.add_features(&mut newest);
        newest.0.version()
    }

    fn add_features(&self, used: &mut Newest) {
        match self {
            Self::AdmitAgent { info, .. } => used.add(info.feature()),
            Self::MarkAgentAbsent { .. } => used.add(Feature::Absences),
            Self::RevokeNode { master: Some(_), .. } => used.add(Feature::RemovedMasters),
            Self::RevokeNode { .. } | Self::RecoverCluster { .. } => used.add(Feature::Revocations),
            Self::SetQuotas { quotas, .. } => {
                used.add(Feature::Quotas);
                used.add_if(quotas.values().flatten().any(|quota| !quota.custom_names().is_empty()), Feature::CustomResources);
            }
            Self::AdmitEdge { .. } => used.add(Feature::EdgeAdmission),
            Self::ChangeSettings { .. } => used.add(Feature::Settings),
            Self::ScheduleMaintenance { .. } => used.add(Feature::Maintenance),
            Self::SetConfiguration { .. } => used.add(Feature::Configurations),
            Self::CordonAgent { .. } | Self::KillDrained { .. } => used.add(Feature::Drains),
            Self::ChangeUpgrade { .. } => used.add(Feature::NodeUpgrades),
            Self::ChangeReservation { changes, .. } => {
                used.add(Feature::Reservations);
                used.add_if(changes.iter().any(|change| change.has_custom_resources()), Feature::CustomResources);
            }
            Self::ChangeVolumes { change, .. } => used.add(match &**change {
                VolumeChange::ChangeStandby { .. } | VolumeChange::Promote(_) => Feature::Standbys,
                VolumeChange::EndLeases { .. } => Feature::Failovers,
                VolumeChange::RecordListing { copies, .. } if copies.iter().any(|copy| copy.version.is_some()) => {
                    Feature::DataVersions
                }
                VolumeChange::StartFirstImport { volume, .. } if volume.version.is_some() => Feature::DataVersions,
                VolumeChange::RecordListing { .. } | VolumeChange::RecordNoListing { .. } | VolumeChange::Adopt { .. } => {
                    Feature::VolumeCopies
                }
                VolumeChange::Keep(_) => Feature::KeptData,
                VolumeChange::StartRestore { .. } => Feature::Restores,
                VolumeChange::StartImport { transfer, .. }
                | VolumeChange::StartFirstImport { transfer, .. }
                | VolumeChange::StartMove { transfer, .. }
                    if transfer.restore.is_some() || transfer.keeping.is_some() =>
                {
                    Feature::Restores
                }
                _ => Feature::Volumes,
            }),
            Self::SetNetwork { settings, .. } if settings.first_range.is_some() => used.add(Feature::GrownNetworks),
            Self::SetNetwork { .. } | Self::AssignSubnet { .. } => used.add(Feature::ClusterNetwork),
            Self::ChangeRehearsal { .. } => used.add(Feature::Rehearsals),
            Self::ChangeKeys { .. } => used.add(Feature::Rotations),
            Self::ChangeBackups { change, .. } => used.add(change.feature()),
            Self::ChangeCertificates { change: CertificateChange::SetHost { to: Some(to), .. }, .. }
                if !to.to_revoke.is_empty() =>
            {
                used.add(Feature::Rotations)
            }
            Self::ChangeCertificates { .. } => used.add(Feature::Certificates),
            Self::SetBounds { bounds, .. } => used.add_if(bounds.state_bytes.is_some(), Feature::StateSizeLimit),
            Self::ChangeApps { changes, deployment, .. } => {
                used.add_if(!deployment.completes.is_empty(), Feature::EarlyCompletion);
                used.add_if(deployment.order.is_some(), Feature::OwnDependencies);
                used.add_if(deployment.failure.is_some(), Feature::Rollouts);
                used.add_if(changes.iter().any(|change| change.ownership.is_some()), Feature::Owners);
                used.add_if(changes.iter().any(|change| change.notifies_rollback), Feature::Notifiers);
                // The originals in its deployment are part of the state already.
                for app in changes.iter().filter_map(|change| change.to.as_ref()) {
                    used.add(app.template().feature());
                    used.add_if(app.settling.is_some(), Feature::SettlingTimes);
                    used.add_if(!crate::is_default(&app.rollout), Feature::Rollouts);
                    used.add_if(app.rollout.max_errors.is_some(), Feature::ErrorLimits);
                    used.add_if(app.rollout.keep_data.is_some(), Feature::KeptData);
                    used.add_if(!app.routes.is_empty(), Feature::Routes);
                    used.add_if(app.routes.iter().any(|route| is_wildcard(&route.host)), Feature::Wildcards);
                    used.add_if(app.routes.iter().any(|route| !crate::is_default(&route.options)), Feature::RouteOptions);
                    used.add_if(app.before_deploy.is_some(), Feature::OneOffs);
                    used.add_if(app.every_node, Feature::EveryNode);
                    used.add_if(app.high_priority, Feature::AppPriorities);
                    used.add_if(app.backoff.is_success_final, Feature::FinalExits);
                    used.add_if(app.backoff.restarts_max.is_some(), Feature::RestartLimits);
                    used.add_if(!crate::is_default(&app.named_defaults), Feature::NamedDefaults);
                    used.add_if(app.omits_port_variables, Feature::OmittedVariables);
                    used.add_if(app.has_stable_address || !app.aliases.is_empty(), Feature::AppAddresses);
                    used.add_if(!crate::is_default(&app.backup), Feature::Backups);
                    used.add_if(app.standby.is_some(), Feature::Standbys);
                    used.add_if(app.pod.is_some(), Feature::Pods);
                    used.add_if(!crate::is_default(&app.notify), Feature::Notifiers);
                    used.add_if(!crate::is_default(&app.secret_notation), Feature::Secrets);
                }
            }
            Self::QueueOneOff { .. } | Self::CancelOneOff { .. } => used.add(Feature::OneOffs),
            Self::CompleteActions { .. } => used.add(Feature::OwnDependencies),
            Self::ChangeGroups { .. } => used.add(Feature::Groups),
            Self::ChangeRollout { step: RolloutStep::AcceptRollback, .. } => used.add(Feature::Ends),
            Self::ChangeRollout { step: RolloutStep::EndWait, .. } => used.add(Feature::FirmHolds),
            Self::ChangeRollout { step: RolloutStep::FailRollout { failure, .. }, .. } if failure.has_waited => {
                used.add(Feature::FailureCauses);
            }
            Self::ChangeRollout { step: RolloutStep::FailRollout { failure, .. }, .. } if failure.data.is_some() => {
                used.add(Feature::KeptData);
            }
            Self::ChangeRollout { .. } => used.add(Feature::Rollouts),
            Self::PutContents { .. } => used.add(Feature::Files),
            Self::LaunchTask { launch, .. } => add_launch(launch, used),
            Self::LaunchGroup { launches, .. } => {
                used.add(Feature::TaskGroups);
                used.add_if(launches.iter().any(|launch| launch.spec.executor.is_some()), Feature::ExecutorGroups);
                launches.iter().for_each(|launch| add_launch(launch, used));
            }
            Self::ResizeTask { .. } => used.add(Feature::Resizes),
            Self::MoveInstances { .. } => used.add(Feature::Rebalancing),
            Self::KillUnhealthy { .. } => used.add(Feature::HealthChecks),
            Self::RecordStatus { status, .. } => {
                used.add_if(!status.health.is_empty(), Feature::HealthChecks);
                used.add_if(status.health.status_check.is_some(), Feature::StatusChecks);
                used.add_if(status.health.unkept_paths.is_some(), Feature::UnkeptPaths);
                used.add_if(!status.health.start_notes.is_empty() || status.health.is_stop_forced, Feature::Ends);
                used.add_if(!status.health.closed_ports.is_empty(), Feature::PortChecks);
                used.add_if(status.health.was_ready, Feature::KeptData);
                used.add_if(status.health.is_settling, Feature::ConfirmedSettling);
                used.add_if(status.update.is_some(), Feature::Executors);
                used.add_if(status.update.as_ref().is_some_and(|update| update.details.is_some()), Feature::WholeStatuses);
                used.add_if(status.usage.is_some_and(|usage| usage.has_io()), Feature::RunRecords);
                used.add_if(status.restarts.is_some() || status.is_provisional, Feature::Restarts);
                used.add_if(status.reason == Reason::AgentDraining, Feature::Drains);
                used.add_if(status.reason == Reason::FinalExit, Feature::FinalExits);
            }
            Self::SetOwners { .. } => used.add(Feature::Owners),
            Self::PutJob { job, ownership, pending, .. } => {
                used.add_if(pending.is_some(), Feature::PendingJobs);
                used.add_if(ownership.is_some(), Feature::Owners);
                add_job(job, used);
            }
            Self::RemoveJob { children, owner, .. } => {
                used.add_if(owner.is_some(), Feature::Owners);
                children.iter().for_each(|child| add_job(&child.job, used));
            }
            Self::StartRun { run, .. } => {
                used.add_if(run.ended_at.is_some(), Feature::TaskTimes);
                used.add_if(run.unexecuted > 0, Feature::Relaunches);
                used.add_if(run.interrupted > 0, Feature::Volumes);
                used.add_if(!run.env.is_empty(), Feature::Notifiers);
                used.add_if(run.due_at.is_some() || !run.attempts.is_empty(), Feature::RunRecords);
                used.add_if(run.node.is_some() || run.siblings.is_some() || run.stopped.is_some(), Feature::JobPolicies);
                used.add_if(run.elements.is_some() || run.callback.is_some(), Feature::JobPolicies);
                used.add_if(run.repair.is_some(), Feature::Repairs);
                used.add_if(!run.notes.is_empty(), Feature::Ends);
            }
            Self::SkipSlots { .. } => used.add(Feature::RunRecords),
            Self::AssignNodes { .. } | Self::StopRun { .. } | Self::ReportAttempt { .. } => used.add(Feature::JobPolicies),
            Self::ChangeRepair { .. } => used.add(Feature::Repairs),
            Self::SetProblem { .. } => used.add(Feature::Problems),
            Self::ChangeNotifier { to: Some(to), .. } if !to.covers.is_empty() => used.add(Feature::Problems),
            Self::ChangeNotifier { .. } | Self::SetAlarm { .. } | Self::AcknowledgeNotices { .. } => {
                used.add(Feature::Notifiers)
            }
            Self::SubscribeFramework { .. }
            | Self::DisconnectFramework { .. }
            | Self::RemoveFramework { .. }
            | Self::AcknowledgeUpdate { .. } => used.add(Feature::Frameworks),
            Self::PutPrincipal { principal, .. } => {
                used.add(Feature::Principals);
                used.add_if(principal.grant.resource_roles().next().is_some(), Feature::ResourceRoles);
                used.add_if(principal.grant.has_exec(), Feature::Exec);
                used.add_if(!principal.creators.is_empty(), Feature::TokenCreators);
            }
            Self::PutJoinToken { token, .. } => used.add_if(!token.creators.is_empty(), Feature::TokenCreators),
            Self::UseJoinToken { node, .. } => used.add_if(node.is_some(), Feature::TokenCreators),
            Self::RecordExec { .. } => used.add(Feature::Exec),
            Self::RemovePrincipal { .. } => used.add(Feature::Principals),
            Self::PutSecret { .. } | Self::RemoveSecret { .. } => used.add(Feature::Secrets),
            Self::Atomic(commands) => {
                used.add(Feature::AtomicChanges);
                commands.iter().for_each(|command| command.add_features(used));
            }
            Self::By { planned_on, command, .. } => {
                command.add_features(used);
                used.add(if planned_on.is_some() { Feature::PredictedPlans } else { Feature::Principals });
            }
            Self::MarkAgentUnreachable { .. }
            | Self::RemoveAgent { .. }
            | Self::SetRoleWeight { .. }
            | Self::RaiseVersion { .. }
            | Self::AdvanceDeployment { .. }
            | Self::CancelDeployment { .. }
            | Self::ResetFailures { .. }
            | Self::KillTask { .. }
            | Self::ExpungeTask { .. }
            | Self::RetryRun { .. }
            | Self::FinishRun { .. }
            | Self::MarkJobSuccess { .. } => {}
        }
    }
}

fn add_job(job: &Job, used: &mut Newest) {
    used.add(job.template().feature());
    used.add_if(matches!(&job.trigger, Trigger::Schedule(schedule) if schedule.start().is_none()), Feature::Calendars);
    used.add_if(job.constraints.iter().any(|constraint| constraint.operator.counts_tasks()), Feature::CountedRuns);
    used.add_if(job.lease.is_some(), Feature::Leases);
    used.add_if(job.is_on_request(), Feature::JobsOnRequest);
    used.add_if(!crate::is_default(&job.notify), Feature::Notifiers);
    used.add_if(!crate::is_default(&job.backup), Feature::Backups);
    used.add_if(job.kill_grace.is_some(), Feature::JobKillGrace);
    used.add_if(!crate::is_default(&job.policies), Feature::JobPolicies);
}

fn add_launch(Launch { spec, allocation, .. }: &Launch, used: &mut Newest) {
    used.add(spec.template().feature());
    used.add_if(!allocation.total().custom.is_empty(), Feature::CustomResources);
    used.add_if(spec.lease.is_some(), Feature::Leases);
    used.add_if(matches!(spec.workload, Workload::Framework { .. }), Feature::Frameworks);
    used.add_if(!spec.volumes.is_empty(), Feature::Reservations);
    used.add_if(spec.executor.is_some(), Feature::Executors);
    used.add_if(spec.is_executor() && spec.image.is_some(), Feature::ExecutorImages);
    used.add_if(spec.group_member().is_some(), Feature::ExecutorGroups);
}

/// Removes a part of what an agent reports.
type Remove = fn(&mut AgentInfo);

/// The parts of what an agent reports that need a feature, the newest first.
const AGENT_PARTS: [(Feature, Remove); 21] = [
    (Feature::Withdrawals, |info| info.is_stopping = false),
    (Feature::Settings, |info| info.own_settings.clear()),
    (Feature::BridgeSizes, |info| info.bridge_addresses = None),
    (Feature::PortsOnRequest, |info| info.resources.ports_on_request = Ports::default()),
    (Feature::Systems, |info| info.permissions.iter_mut().for_each(|granted| granted.systems.clear())),
    (Feature::ClusterNetwork, |info| info.network = None),
    (Feature::Devices, |info| info.permissions.iter_mut().for_each(|granted| granted.devices.clear())),
    (Feature::Abilities, |info| info.abilities.clear()),
    (Feature::ContainerOptions, |info| {
        (info.supports_container_options, info.has_bridge) = (false, false);
        if let Some(granted) = &mut info.permissions {
            granted.volumes.clear();
            granted.writable_volumes.clear();
            granted.privileged.clear();
        }
    }),
    (Feature::Images, |info| info.runs_images = false),
    (Feature::CustomResources, |info| {
        info.resources.scalars.iter_mut().for_each(|(_, part)| part.custom = CustomResources::NONE)
    }),
    (Feature::ExecutorGroups, |info| info.runs_executor_groups = false),
    (Feature::Executors, |info| info.runs_executors = false),
    (Feature::Reservations, |info| info.supports_volumes = false),
    (Feature::Frameworks, |info| info.runs_framework_tasks = false),
    (Feature::Credentials, |info| info.permissions.iter_mut().for_each(|granted| granted.credentials.clear())),
    (Feature::NixStore, |info| info.has_nix = None),
    (Feature::Addresses, |info| (info.address, info.is_edge) = (None, false)),
    (Feature::HealthChecks, |info| info.runs_checks = false),
    (Feature::Grants, |info| info.permissions = None),
    (Feature::UsedPorts, |info| info.used_ports = UsedPorts::default()),
];

impl AgentInfo {
    /// Removes what a cluster of this version cannot replicate.
    pub fn limit_to(&mut self, version: ClusterVersion) {
        AGENT_PARTS.iter().filter(|(feature, _)| !version.has(*feature)).for_each(|(_, remove)| remove(self));
    }

    /// The newest feature that it needs.
    fn feature(&self) -> Feature {
        let mut rest = self.clone();
        let used = AGENT_PARTS.iter().find(|(_, remove)| {
            remove(&mut rest);
            rest != *self
        });
        used.map_or(Feature::Base, |(feature, _)| *feature)
    }
}
