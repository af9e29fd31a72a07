//! The size of the state, and how it is kept below [`Bounds::state_bytes`](super::Bounds::state_bytes).
//!
//! ```text
//!          ┌ old versions of apps: removed when the limit is reached, starting with the app whose old versions take most
//! state ───┤
//!          └ the rest, which is needed: definitions, deployments, runs, and the copy of the definition in each task
//! ```
//! The content of a file counts once: as needed, unless only old versions name it.
//!
//! A command that adds something for a user is rejected if the needed part alone would exceed the limit. Instances are counted
//! when they are requested, so launching them later always succeeds. Removals, smaller definitions and status updates are
//! applied even if the state is full.

use super::byte_counts::{
    AppBytes, ByteCounts, JobBytes, bytes_of_framework, bytes_of_reservations, bytes_of_secret, bytes_of_updates,
};
use super::{ClusterState, Command, Rejection};
use crate::model::apps::group::FormerDefinition;
use crate::model::ids::AppId;
use itertools::Itertools;
use std::fmt;

/// Number of apps and jobs in the message about a full state.
const LARGEST_SHOWN: usize = 3;

/// The size of the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateSize {
    /// Bytes that must be kept.
    pub needed: u64,
    /// Bytes of old versions of apps.
    pub old_versions: u64,
    /// The limit in bytes, if there is one.
    pub max: Option<u64>,
}

impl ClusterState {
    /// Its size.
    pub fn size(&self) -> StateSize {
        let byte_counts = &self.index.byte_counts;
        StateSize { needed: byte_counts.needed(), old_versions: byte_counts.old_versions(), max: self.bounds.state_bytes }
    }

    /// The largest apps and jobs, as text.
    pub fn largest_apps_and_jobs(&self) -> String {
        let byte_counts = &self.index.byte_counts;
        let apps = byte_counts.apps().map(|(id, bytes)| (bytes, "app", id.as_str()));
        let jobs = byte_counts.jobs().map(|(name, bytes)| (bytes, "job", name.as_str()));
        let mut all = apps.chain(jobs).collect_vec();
        all.sort_by(|a, b| b.cmp(a));
        let largest = all.iter().take(LARGEST_SHOWN).map(|(bytes, kind, name)| format!("{kind} {name} ({})", Bytes(*bytes)));
        largest.collect::<Vec<_>>().join(", ")
    }

    /// Whether the needed part has reached the limit.
    pub(crate) fn is_full(&self) -> bool {
        self.bounds.state_bytes.is_some_and(|max| self.index.byte_counts.needed() >= max)
    }

    /// Checks that the state stays within its limit if all these commands are applied.
    ///
    /// # Errors
    /// The state would exceed its limit.
    pub fn check_size_limit(&self, commands: &[Command]) -> Result<(), Rejection> {
        let growth = |byte_counts: &ByteCounts, command: &Command| match command {
            Command::ChangeApps { changes, .. } => changes
                .iter()
                .map(|change| byte_counts.bytes_added_by_app(&change.id, change.to.as_ref().map(AppBytes::of)))
                .sum(),
            Command::PutJob { job, .. } => byte_counts.bytes_added_by_job(&job.name, JobBytes::of(job)),
            Command::StartRun { run, .. } => byte_counts.bytes_added_by_run(run),
            Command::PutSecret { secret, .. } => self.bytes_added_by_secret(secret),
            // What these add for frameworks is only checked by `apply`.
            Command::ChangeReservation { .. }
            | Command::SubscribeFramework { .. }
            | Command::LaunchTask { .. }
            | Command::LaunchGroup { .. } => 0,
            // Only `apply` knows which contents the definitions in its list replace.
            Command::PutContents { .. } => 0,
            // Notifiers and the outbox have limits of their own.
            Command::ChangeNotifier { .. }
            | Command::SetAlarm { .. }
            | Command::SetProblem { .. }
            | Command::AcknowledgeNotices { .. } => 0,
            // So have certificates and backups, which must continue even if the state is full.
            Command::ChangeCertificates { .. } | Command::ChangeBackups { .. } => 0,
            // And groups and rehearsals.
            Command::ChangeGroups { .. } | Command::ChangeRehearsal { .. } => 0,
            // `members` has unpacked these. Inside a list they are rejected.
            Command::Atomic(_) | Command::By { .. } => 0,
            // These add nothing that is counted, or are applied even if the state is full.
            Command::AdmitAgent { .. }
            | Command::MarkAgentUnreachable { .. }
            | Command::MarkAgentAbsent { .. }
            | Command::RemoveAgent { .. }
            | Command::RevokeNode { .. }
            | Command::RecoverCluster { .. }
            | Command::SetRoleWeight { .. }
            | Command::SetQuotas { .. }
            | Command::AdmitEdge { .. }
            | Command::ChangeSettings { .. }
            | Command::CordonAgent { .. }
            | Command::ScheduleMaintenance { .. }
            | Command::SetConfiguration { .. }
            | Command::ChangeUpgrade { .. }
            | Command::ChangeKeys { .. }
            | Command::ChangeVolumes { .. }
            | Command::SetNetwork { .. }
            | Command::AssignSubnet { .. }
            | Command::SetBounds { .. }
            | Command::RaiseVersion { .. }
            | Command::AdvanceDeployment { .. }
            | Command::CompleteActions { .. }
            | Command::CancelDeployment { .. }
            | Command::ChangeRollout { .. }
            | Command::QueueOneOff { .. }
            | Command::CancelOneOff { .. }
            | Command::ResetFailures { .. }
            | Command::ResizeTask { .. }
            | Command::MoveInstances { .. }
            | Command::KillTask { .. }
            | Command::KillUnhealthy { .. }
            | Command::KillDrained { .. }
            | Command::RecordStatus { .. }
            | Command::ExpungeTask { .. }
            | Command::SetOwners { .. }
            | Command::RemoveJob { .. }
            | Command::RetryRun { .. }
            | Command::FinishRun { .. }
            | Command::SkipSlots { .. }
            | Command::AssignNodes { .. }
            | Command::StopRun { .. }
            | Command::ReportAttempt { .. }
            | Command::ChangeRepair { .. }
            | Command::MarkJobSuccess { .. }
            | Command::DisconnectFramework { .. }
            | Command::RemoveFramework { .. }
            | Command::AcknowledgeUpdate { .. }
            | Command::PutJoinToken { .. }
            | Command::UseJoinToken { .. }
            | Command::RemoveSecret { .. }
            | Command::RecordExec { .. }
            | Command::PutPrincipal { .. }
            | Command::RemovePrincipal { .. } => 0,
        };
        self.check_state_size(|byte_counts| {
            commands.iter().flat_map(Command::members).map(|command| growth(byte_counts, command)).sum()
        })
    }

    /// Checks that the state stays within its limit if it grows by this number of bytes. Zero or less is always allowed.
    pub(super) fn check_state_size(&self, growth: impl FnOnce(&ByteCounts) -> i64) -> Result<(), Rejection> {
        let Some(max) = self.bounds.state_bytes else { return Ok(()) };
        match u64::try_from(growth(&self.index.byte_counts)) {
            Ok(growth) if growth > 0 && self.index.byte_counts.needed() + growth > max => Err(self.full(growth)),
            _ => Ok(()),
        }
    }

    /// The error for a command that needs this number of bytes more.
    fn full(&self, growth: u64) -> Rejection {
        let StateSize { needed, max, .. } = self.size();
        let (needed, max, growth) = (Bytes(needed), Bytes(max.unwrap_or(u64::MAX)), Bytes(growth));
        let largest = self.largest_apps_and_jobs();
        Rejection::Full(format!(
            "the cluster's state has {needed} of at most {max}, and this needs {growth} more; the largest are {largest}: remove some \
                 or make them smaller, or raise [master.limits] state"
        ))
    }

    /// Removes old versions of apps until the state is within its limit or only those are left that rollouts need.
    pub(super) fn remove_excess_versions(&mut self) {
        let Some(max) = self.bounds.state_bytes else { return };
        while self.index.byte_counts.total() > max {
            let has_unneeded = |app: &&AppId| {
                self.apps
                    .get(*app)
                    .is_some_and(|record| record.versions.len() > 1 + usize::from(record.pinned_version().is_some()))
            };
            let Some(app) = self.index.byte_counts.by_old_versions().find(has_unneeded).cloned() else { return };
            if !self.remove_least_useful_version(&app) {
                return;
            }
        }
    }

    /// Measures everything.
    pub(super) fn measure(&self) -> ByteCounts {
        let mut byte_counts = ByteCounts::default();
        self.contents.iter().for_each(|(hash, content)| byte_counts.add_content(hash, content));
        for (id, record) in &self.apps {
            byte_counts.define_app(id, AppBytes::of(&record.app));
            byte_counts.replace_app_files(None, Some(&record.app));
            record.versions.values().for_each(|version| byte_counts.add_version(id, version));
        }
        for former in self.former.values() {
            if let FormerDefinition::App(app) = &former.definition {
                byte_counts.count_version_files(app, 1);
            }
        }
        for (name, entry) in &self.jobs {
            byte_counts.define_job(name, JobBytes::of(&entry.job));
            byte_counts.replace_job_files(None, Some(&entry.job));
            entry.record.pending.iter().for_each(|pending| byte_counts.replace_pending(name, None, Some(pending)));
            entry.record.history.iter().for_each(|run| byte_counts.add_ended_run(name, run));
        }
        let values = self.secrets.values().flat_map(|record| record.values.values());
        byte_counts.change_secrets(0, values.map(bytes_of_secret).sum());
        self.runs.values().for_each(|run| byte_counts.start_run(run));
        self.tasks.values().for_each(|task| byte_counts.add_task(task));
        self.frameworks.values().for_each(|framework| byte_counts.change_framework(0, bytes_of_framework(&framework.info)));
        self.status_updates.values().for_each(|updates| byte_counts.change_framework(0, bytes_of_updates(updates)));
        let reservations = self.agents.values().map(|agent| bytes_of_reservations(&agent.reservations));
        byte_counts.change_reservations(0, reservations.sum());
        self.deployments.values().for_each(|deployment| byte_counts.add_deployment(deployment));
        byte_counts
    }
}

/// Displays a size in a readable unit: `12 MiB`.
struct Bytes(u64);

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            bytes if bytes >= 10 << 20 => write!(f, "{} MiB", bytes >> 20),
            bytes => write!(f, "{} KiB", bytes.div_ceil(1 << 10)),
        }
    }
}
