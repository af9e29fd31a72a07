//! Log messages about commands, with the ids of what they change. Master and agent use the same journal fields, so that
//! `journalctl DROVER_TASK_ID=…` on all nodes shows everything that happened to a task.

use drover_core::model::apps::rollout::RolloutStep;
use drover_core::model::frameworks::reservation::ReservationChange;
use drover_core::model::ids::AppId;
use drover_core::model::jobs::job::{AttemptReport, Skipped};
use drover_core::model::jobs::repair::RepairChange;
use drover_core::model::tasks::task::Workload;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use tracing::{debug, info};

/// The message and the ids for a command.
#[derive(Debug, Default, Clone)]
pub(crate) struct CommandLog {
    message: String,
    task_id: Option<String>,
    agent_id: Option<String>,
    app_id: Option<String>,
    job_id: Option<String>,
    run_id: Option<String>,
    framework_id: Option<String>,
    deployment_id: Option<String>,
}

impl CommandLog {
    /// `state` is the one before the command is applied.
    pub(crate) fn new(command: &Command, state: &ClusterState) -> Self {
        let mut log = Self { message: describe(command), ..Self::default() };
        match command {
            Command::LaunchTask { .. } | Command::LaunchGroup { .. } => {
                if let Some(launch) = command.launches().next() {
                    log.task_id = Some(launch.task.to_string());
                    log.agent_id = Some(launch.agent.to_string());
                    log.add_workload(&launch.spec.workload, state);
                }
            }
            Command::KillTask { task, .. }
            | Command::ResizeTask { task, .. }
            | Command::KillUnhealthy { task, .. }
            | Command::KillDrained { task, .. }
            | Command::ReportAttempt { task, .. }
            | Command::RecordExec { task, .. }
            | Command::ExpungeTask { task, .. } => {
                log.task_id = Some(task.to_string());
                if let Some(known) = state.tasks.get(task) {
                    log.agent_id = Some(known.agent.to_string());
                    log.add_workload(&known.spec.workload, state);
                }
            }
            Command::MarkAgentUnreachable { agent, .. }
            | Command::MarkAgentAbsent { agent, .. }
            | Command::AdmitEdge { agent, .. }
            | Command::CordonAgent { agent, .. }
            | Command::ScheduleMaintenance { agent, .. }
            | Command::AssignSubnet { agent, .. }
            | Command::RemoveAgent { agent, .. } => {
                log.agent_id = Some(agent.to_string());
            }
            Command::ChangeReservation { agent, by, .. } => {
                log.agent_id = Some(agent.to_string());
                log.framework_id = by.as_ref().map(|framework| framework.to_string());
            }
            Command::ChangeApps { changes, deployment, .. } => {
                log.deployment_id = Some(deployment.id.to_string());
                if let [change] = changes.as_slice() {
                    log.app_id = Some(change.id.to_string());
                }
            }
            Command::AdvanceDeployment { id, .. }
            | Command::CompleteActions { id, .. }
            | Command::CancelDeployment { id, .. } => {
                log.deployment_id = Some(id.to_string());
            }
            Command::QueueOneOff { app, .. }
            | Command::CancelOneOff { app, .. }
            | Command::ChangeRollout { app, .. }
            | Command::ResetFailures { app, .. }
            | Command::MoveInstances { app, .. } => log.app_id = Some(app.to_string()),
            Command::PutJob { job, .. } => log.job_id = Some(job.name.to_string()),
            Command::SetOwners { apps, jobs, .. } => {
                if let (Some(app), 1, 0) = (apps.keys().next(), apps.len(), jobs.len()) {
                    log.app_id = Some(app.to_string());
                }
                if let (Some(job), 0, 1) = (jobs.keys().next(), apps.len(), jobs.len()) {
                    log.job_id = Some(job.to_string());
                }
            }
            Command::RemoveJob { name, .. } | Command::MarkJobSuccess { job: name, .. } => log.job_id = Some(name.to_string()),
            Command::StartRun { run, .. } => {
                log.job_id = Some(run.job.to_string());
                log.run_id = Some(run.id.to_string());
            }
            Command::SkipSlots { skipped, .. } => log.job_id = Some(skipped.job.to_string()),
            Command::RetryRun { run, .. }
            | Command::FinishRun { run, .. }
            | Command::AssignNodes { run, .. }
            | Command::StopRun { run, .. } => {
                log.job_id = state.runs.get(run).map(|run| run.job.to_string());
                log.run_id = Some(run.to_string());
            }
            Command::SubscribeFramework { id, .. }
            | Command::DisconnectFramework { id, .. }
            | Command::RemoveFramework { id, .. } => log.framework_id = Some(id.to_string()),
            Command::AcknowledgeUpdate { task, .. } => {
                log.task_id = Some(task.to_string());
                log.framework_id = state.status_updates.get(task).map(|updates| updates.framework.to_string());
            }
            Command::Atomic(_)
            | Command::ChangeRepair { .. }
            | Command::ChangeRehearsal { .. }
            | Command::ChangeVolumes { .. }
            | Command::ChangeBackups { .. }
            | Command::ChangeGroups { .. }
            | Command::PutContents { .. }
            | Command::AdmitAgent { .. }
            | Command::SetRoleWeight { .. }
            | Command::SetQuotas { .. }
            | Command::SetNetwork { .. }
            | Command::ChangeSettings { .. }
            | Command::ChangeCertificates { .. }
            | Command::ChangeUpgrade { .. }
            | Command::ChangeKeys { .. }
            | Command::SetBounds { .. }
            | Command::RaiseVersion { .. }
            | Command::RevokeNode { .. }
            | Command::RecoverCluster { .. }
            | Command::RecordStatus { .. }
            | Command::SetConfiguration { .. }
            | Command::PutJoinToken { .. }
            | Command::UseJoinToken { .. }
            | Command::PutSecret { .. }
            | Command::RemoveSecret { .. }
            | Command::ChangeNotifier { .. }
            | Command::SetAlarm { .. }
            | Command::SetProblem { .. }
            | Command::AcknowledgeNotices { .. }
            | Command::PutPrincipal { .. }
            | Command::RemovePrincipal { .. } => {}
            Command::By { command, .. } => return Self::new(command, state),
        }
        log
    }

    fn add_workload(&mut self, workload: &Workload, state: &ClusterState) {
        let deployment_of = |app: &AppId| state.deployments_of(app).next().map(|deployment| deployment.id.to_string());
        match workload {
            Workload::App { app, .. } => {
                self.deployment_id = deployment_of(app);
                self.app_id = Some(app.to_string());
            }
            Workload::Run { job, run, .. } => {
                self.job_id = Some(job.to_string());
                self.run_id = Some(run.to_string());
            }
            Workload::Framework { framework, .. } => self.framework_id = Some(framework.to_string()),
        }
    }

    pub(crate) fn log_proposed(&self) {
        let Self { message, task_id, agent_id, app_id, job_id, run_id, framework_id, deployment_id } = self;
        debug!(task_id, agent_id, app_id, job_id, run_id, framework_id, deployment_id, "proposing: {message}");
    }

    /// `index`: that of the log entry.
    pub(crate) fn log_applied(&self, index: u64) {
        let Self { message, task_id, agent_id, app_id, job_id, run_id, framework_id, deployment_id } = self;
        info!(index, task_id, agent_id, app_id, job_id, run_id, framework_id, deployment_id, "{message}");
    }

    /// The command was not applied, or may still be.
    pub(crate) fn log_failed(&self, error: &dyn std::error::Error) {
        let Self { message, task_id, agent_id, app_id, job_id, run_id, framework_id, deployment_id } = self;
        debug!(%error, task_id, agent_id, app_id, job_id, run_id, framework_id, deployment_id, "failed: {message}");
    }
}

/// What the command does, and the reason if it has one.
fn describe(command: &Command) -> String {
    match command {
        Command::SkipSlots { skipped: Skipped { job, first, last, count, reason }, .. } => {
            format!("skip {count} slots of job {job} from {first} to {last}: {reason:?}")
        }
        Command::AssignNodes { run, others, .. } => format!("give run {run} its nodes: {}", others.len() + 1),
        Command::StopRun { run, reason, .. } => format!("stop run {run}: {}", reason.as_str()),
        Command::ReportAttempt { task, report, .. } => match report {
            AttemptReport::Ended { code } => format!("record the callback of task {task}: status {code}"),
            AttemptReport::Progress { elements } => format!("record the progress of task {task}: {elements} elements"),
            AttemptReport::TimedOut => format!("time out the callback of task {task}"),
        },
        Command::ChangeRehearsal { change, .. } => change.to_string(),
        Command::ChangeRepair { change, .. } => match change.as_ref() {
            RepairChange::Start(repair) => format!("start {}", repair.tag),
            RepairChange::StartJob { tag, slot, job } => format!("continue {tag} with job {job} for {slot}"),
            RepairChange::FinishSlot { tag, slot } => format!("finish the slot {slot} of {tag}"),
            RepairChange::Cancel { tag } => format!("cancel {tag}"),
        },
        Command::LaunchTask { launch, .. } => format!("launch {} on {}", launch.task, launch.agent),
        Command::LaunchGroup { launches, .. } => {
            let launches: Vec<String> =
                launches.iter().map(|launch| format!("{} on {}", launch.task, launch.agent)).collect_vec();
            format!("launch a group: {}", launches.join(", "))
        }
        Command::ResizeTask { task, version, .. } => format!("give {task} the resources of version {version}"),
        Command::KillTask { task, why, .. }
        | Command::KillUnhealthy { task, why, .. }
        | Command::KillDrained { task, why, .. } => format!("kill {task}: {why}"),
        Command::MoveInstances { app, tasks, .. } if tasks.is_empty() => format!("cancel the moves of {app}"),
        Command::MoveInstances { app, tasks, .. } => format!("move instances of {app} to other nodes: {}", tasks.len()),
        Command::ExpungeTask { task, message, .. } => format!("expunge {task}: {message}"),
        Command::MarkAgentUnreachable { agent, .. } => format!("agent {agent} is unreachable"),
        Command::MarkAgentAbsent { agent, absence: Some(absence), .. } => {
            format!("agent {agent} was stopped: its tasks count as running for {} s", absence.0 / 1000)
        }
        Command::MarkAgentAbsent { agent, absence: None, .. } => format!("agent {agent} shuts down with its tasks"),
        Command::AdmitEdge { agent, is_admitted: true, .. } => format!("agent {agent} is admitted as an edge"),
        Command::AdmitEdge { agent, is_admitted: false, .. } => format!("agent {agent} may not be an edge"),
        Command::ScheduleMaintenance { agent, entry: Some(_), .. } => format!("agent {agent} is in the maintenance schedule"),
        Command::ScheduleMaintenance { agent, entry: None, .. } => format!("agent {agent} has left the maintenance schedule"),
        Command::CordonAgent { agent, cordon: None, .. } => format!("agent {agent} can be used again"),
        Command::CordonAgent { agent, cordon: Some(cordon), .. } => match cordon.drain {
            Some(drain) => format!("agent {agent} is drained until {}", drain.deadline),
            None => format!("agent {agent} is cordoned"),
        },
        Command::ChangeReservation { agent, changes, .. } => {
            let changes: Vec<String> = changes.iter().take(10).map(describe_change).collect_vec();
            format!("the reservations of agent {agent} are changed ({})", changes.join(", "))
        }
        Command::ChangeVolumes { change, .. } => change.to_string(),
        Command::SetConfiguration { to: Some(to), .. } => format!("the configuration of {} is recorded", to.machine),
        Command::SetConfiguration { node, to: None, .. } => format!("the configuration of node {node} is forgotten"),
        Command::RemoveAgent { agent, .. } => format!("agent {agent} is removed"),
        Command::RevokeNode { master: Some(name), .. } => format!("master {name} is removed"),
        Command::RevokeNode { id, .. } => format!("the certificate of node {id} is revoked"),
        Command::ChangeGroups { changes, .. } => {
            let groups: Vec<&str> = changes.keys().map(|group| group.as_str()).take(10).collect_vec();
            format!("{} groups are changed ({})", changes.len(), groups.join(" "))
        }
        Command::PutContents { contents, .. } => format!("store the contents of {} files", contents.len()),
        Command::AdvanceDeployment { id, from_step, .. } => format!("deployment {id}: step {} is complete", from_step + 1),
        Command::StartRun { run, .. } => format!("start run {} ({:?})", run.id, run.cause),
        Command::RetryRun { run, attempt, not_before, .. } => {
            format!("retry run {run}, attempt {attempt}, at {not_before}")
        }
        Command::FinishRun { run, outcome, .. } => format!("run {run} has finished: {outcome:?}"),
        Command::SetRoleWeight { role, weight_milli, .. } => format!("the weight of role {role} is {weight_milli}/1000"),
        Command::SetQuotas { quotas, .. } => {
            let roles: Vec<&str> = quotas.keys().map(|role| role.as_str()).take(10).collect_vec();
            format!("the quotas of {} roles are changed ({})", quotas.len(), roles.join(" "))
        }
        Command::ChangeApps { changes, deployment, .. } => {
            let apps: Vec<&str> = changes.iter().map(|change| change.id.as_str()).take(10).collect_vec();
            format!(
                "deployment {} started: {} apps, {} steps ({})",
                deployment.id,
                changes.len(),
                deployment.steps.len(),
                apps.join(" ")
            )
        }
        Command::ChangeRollout { app, step: RolloutStep::FailRollout { failure, .. }, .. } => {
            format!("the rollout of {app} has failed: {}", failure.summary())
        }
        Command::ChangeRollout { app, step, .. } => format!("the rollout of {app} makes the step {step:?}"),
        Command::CompleteActions { id, apps, .. } => match apps.as_slice() {
            [app] => format!("deployment {id}: the action of {app} is complete"),
            _ => format!("deployment {id}: the actions of {} apps are complete", apps.len()),
        },
        Command::CancelDeployment { id, .. } => format!("deployment {id} is cancelled"),
        Command::PutJob { job, .. } => format!("job {} is defined", job.name),
        Command::RemoveJob { name, .. } => format!("job {name} is removed"),
        Command::SubscribeFramework { id, info, .. } => format!("framework {id} ({}) has subscribed", info.name),
        Command::DisconnectFramework { id, remove_at, .. } => {
            format!("framework {id} is disconnected: it is removed at {remove_at}, unless it subscribes again")
        }
        Command::RemoveFramework { id, disconnected_since: None, .. } => format!("framework {id} is removed"),
        Command::RemoveFramework { id, disconnected_since: Some(since), .. } => {
            format!("framework {id} is removed: it has been disconnected since {since}")
        }
        Command::AcknowledgeUpdate { task, number, .. } => format!("update {number} of {task} is acknowledged"),
        Command::SetOwners { apps, jobs, .. } => {
            let owner = apps.values().chain(jobs.values()).next().map(|change| change.to.owner.as_str()).unwrap_or_default();
            format!("{owner} owns {} apps and {} jobs", apps.len(), jobs.len())
        }
        Command::PutJoinToken { token, at, .. } if token.expires_at <= *at => {
            format!("a join token for the role {:?} is revoked", token.role)
        }
        Command::PutJoinToken { token, .. } => format!("a join token for the role {:?} is created", token.role),
        Command::PutPrincipal { name, principal, .. } => format!("{name} gets a token with the access {}", principal.grant),
        Command::RemovePrincipal { name, .. } => format!("the token of {name} is revoked"),
        Command::PutSecret { secret, .. } => format!("secret {} is set: version {}", secret.name, secret.version),
        Command::QueueOneOff { task, .. } => format!("the one-off task {task} is queued"),
        Command::CancelOneOff { task, why, .. } => format!("the one-off task {task} is cancelled: {why}"),
        Command::RecordExec { task, .. } => format!("a stream into task {task} is opened"),
        Command::RemoveSecret { name, .. } => format!("secret {name} is deleted"),
        Command::ChangeNotifier { name, to, .. } => {
            format!("notifier {name} is {}", if to.is_some() { "set" } else { "deleted" })
        }
        Command::SetAlarm { notice: Some(notice), .. } | Command::SetProblem { notice, .. } => notice.headline(),
        Command::SetAlarm { subject, to, .. } => {
            format!("the alarm of {subject} is {}", if to.is_some() { "set" } else { "removed" })
        }
        Command::AcknowledgeNotices { receipt, .. } => format!("{} notices leave the outbox", receipt.numbers.len()),
        Command::ChangeSettings { changes, .. } => {
            format!("change the settings {}", changes.keys().map(String::as_str).collect::<Vec<_>>().join(", "))
        }
        Command::SetNetwork { settings, .. } => format!("the cluster network has {settings}"),
        Command::AssignSubnet { subnet, .. } => format!("the node gets the subnet {subnet}"),
        Command::ChangeBackups { change, .. } => change.to_string(),
        Command::ChangeCertificates { change, .. } => change.to_string(),
        Command::ChangeKeys { change, .. } => change.to_string(),
        Command::ChangeUpgrade { change, .. } => change.to_string(),
        Command::SetBounds { bounds, .. } => format!("{bounds:?}"),
        Command::RaiseVersion { to, .. } => format!("the cluster is at version {}", to.0),
        Command::Atomic(commands) => format!("{} commands, all or none", commands.len()),
        Command::AdmitAgent { info, .. } => format!("agent {} is admitted", info.id),
        Command::RecoverCluster { lost, .. } => format!("the cluster is recovered without {}", lost.join(", ")),
        Command::ResetFailures { app, .. } => format!("the failures of {app} are reset"),
        Command::RecordStatus { status, .. } => format!("record the status of task {}: {:?}", status.task, status.state),
        Command::MarkJobSuccess { job, .. } => format!("job {job} is marked as successful"),
        Command::UseJoinToken { role, .. } => format!("a join token for the role {role:?} is used"),
        Command::By { command, .. } => describe(command),
    }
}

fn describe_change(change: &ReservationChange) -> String {
    match change {
        ReservationChange::Reserve { number, attributes, .. } => format!("reserve {number} for {}", attributes.role),
        ReservationChange::Unreserve { number, .. } => format!("unreserve {number}"),
        ReservationChange::CreateVolume { number, id, .. } => format!("create volume {id} of {number}"),
        ReservationChange::DestroyVolume { number, id } => format!("destroy volume {id} of {number}"),
    }
}
