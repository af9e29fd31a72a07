//! The backups as clients see them: their list, their line in the status, and their problems.

use super::problem_list::{Kind, Problems, warning};
use super::words;
use crate::backups::operation::{self, generation_to_api};
use crate::backups::{Vault, node_of};
use crate::clock;
use crate::http::api::Api;
use drover_api::drover::{
    ApiVersion, BackupDestination, BackupSet, BackupState, BackupStatus, Backups, Severity, SubjectKind, Warning,
};
use drover_api::restic::repository_name;
use drover_core::decide::backups::{LATE_AFTER, due_at};
use drover_core::model::backup::{BackupRecord, BackupSubject, Destination};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volume::VolumeOwner;
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeSet;

/// Most instances without a backup that the status names.
const MISSING_MAX: usize = 5;

/// A backup that has been due for this long is late although it runs.
const RUNNING_LATE_AFTER: Millis = Millis::from_secs(86_400);

/// A subject with its state.
struct Row<'a> {
    subject: BackupSubject,
    record: Option<&'a BackupRecord>,
    due_at: Option<Timestamp>,
    state: BackupState,
}

pub(in crate::http::drover) fn list(api: &Api, parameters: &[(String, String)]) -> Backups {
    let name = parameters.iter().find(|(key, _)| key == "name").map(|(_, name)| name.as_str());
    let is_wanted = |subject: &BackupSubject| name.is_none_or(|name| subject.is_named(name));
    // Before the state, which then has the results of those that have finished.
    let operations =
        api.backups.operations().iter().filter(|one| is_wanted(&one.subject)).map(|one| one.to_api()).collect_vec();
    let (_, state) = api.consensus.copy();
    let vault = api.backups.vault(&state).ok();
    Backups {
        api_version: ApiVersion,
        destination: destination_of(&state),
        backups: rows(api, &state, clock::now())
            .filter(|row| is_wanted(&row.subject))
            .map(|row| row.to_api(&state, vault.as_ref()))
            .collect_vec(),
        operations,
    }
}

pub(in crate::http::drover) fn destination(destination: &Destination, is_rehearsal: bool) -> BackupDestination {
    BackupDestination { repository: destination.address.clone(), key_id: destination.key_id.clone(), is_rehearsal }
}

pub(super) fn status(api: &Api, state: &ClusterState, now: Timestamp) -> Option<BackupStatus> {
    let rows = rows(api, state, now).filter(|row| !matches!(row.state, BackupState::Off | BackupState::Kept)).collect_vec();
    let missing = rows.iter().filter(|row| row.newest_at().is_none() && row.subject != BackupSubject::Masters).collect_vec();
    (!rows.is_empty()).then(|| BackupStatus {
        destination: destination_of(state),
        oldest_at: rows.iter().filter_map(Row::newest_at).min().map(Into::into),
        missing: missing.iter().take(MISSING_MAX).map(|row| row.subject.to_string()).collect_vec(),
        missing_count: u32::try_from(missing.len()).unwrap_or(u32::MAX),
    })
}

pub(super) fn add_problems(api: &Api, state: &ClusterState, now: Timestamp, problems: &mut Problems) {
    if state.backups.destination.is_none() {
        return;
    }
    for row in rows(api, state, now) {
        let (subject, has_failed) = (&row.subject, row.record.is_some_and(|record| record.failure.is_some()));
        let (kind, severity, message, verb) = match row.state {
            BackupState::Failed if has_failed => (Kind::BackupFailed, Severity::Error, "has failed", "create"),
            BackupState::Failed => (Kind::BackupFailed, Severity::Error, "has failed its check", "check"),
            BackupState::Late => (Kind::BackupLate, Severity::Warning, "is late", "create"),
            BackupState::Saved if row.warning().is_some() => (Kind::BackupDisturbed, Severity::Warning, "is at risk", "list"),
            _ => continue,
        };
        let last =
            row.newest_at().map_or("it has none".to_owned(), |at| format!("the last is {} old", words::span(now.since(at))));
        let message = format!("the backup of {subject} {message}; {last}");
        let about = match subject.owner() {
            Some(VolumeOwner::App(app)) => warning(SubjectKind::App, app.as_str(), severity, message),
            Some(job) => warning(SubjectKind::Job, job.as_str(), severity, message),
            None => warning(SubjectKind::Cluster, "backups", severity, message),
        };
        let obstacle = node_of(state, subject).err().filter(|_| row.state == BackupState::Late);
        let remedy = Some(format!("drover backups {} {subject}", if obstacle.is_some() { "list" } else { verb }));
        let because = obstacle.as_deref().or(row.error()).or(row.warning()).map(words::sentence);
        problems.add_named(kind, &subject.key(), Warning { because, remedy, ..about });
    }
}

fn destination_of(state: &ClusterState) -> Option<BackupDestination> {
    Some(destination(state.backups.destination.as_ref()?, state.backups.is_rehearsal))
}

fn rows<'a>(api: &Api, state: &'a ClusterState, now: Timestamp) -> impl Iterator<Item = Row<'a>> + use<'a> {
    let operations = api.backups.operations();
    let running =
        operations.iter().filter(|one| one.kind == operation::Kind::Backup && !one.is_waiting() && !one.is_finished());
    let running: BTreeSet<BackupSubject> = running.map(|one| one.subject.clone()).collect();
    let mut present: BTreeSet<BackupSubject> = state.instances_to_back_up().collect();
    present.extend(state.backups.destination.is_some().then_some(BackupSubject::Masters));
    let kept = state.backups.records.values().filter(|record| record.newest().is_some() && !present.contains(&record.subject));
    let kept = kept.map(|record| Row {
        subject: record.subject.clone(),
        record: Some(record),
        due_at: None,
        state: BackupState::Kept,
    });
    let kept = kept.collect_vec();
    let row = move |subject: BackupSubject| {
        let is_running = running.contains(&subject);
        Row::new(state, subject, is_running, now)
    };
    present.into_iter().map(row).chain(kept)
}

impl<'a> Row<'a> {
    fn new(state: &'a ClusterState, subject: BackupSubject, is_running: bool, now: Timestamp) -> Self {
        let (record, due_at) = (state.backups.record_of(&subject), due_at(state, &subject, now));
        let mut row = Self { subject, record, due_at, state: BackupState::Saved };
        let patience = if is_running { RUNNING_LATE_AFTER } else { LATE_AFTER };
        row.state = match () {
            () if state.backup_policy(&row.subject).is_off => BackupState::Off,
            () if row.error().is_some() => BackupState::Failed,
            () if due_at.is_some_and(|at| at + patience < now) => BackupState::Late,
            () if row.newest_at().is_none() => BackupState::Missing,
            () => BackupState::Saved,
        };
        row
    }

    fn warning(&self) -> Option<&str> {
        self.record?.warning.as_deref()
    }

    fn newest_at(&self) -> Option<Timestamp> {
        Some(self.record?.newest()?.at)
    }

    fn error(&self) -> Option<&str> {
        self.record
            .and_then(|record| record.failure.as_ref().or(record.check_failure.as_ref()))
            .map(|failure| failure.why.as_str())
    }

    fn to_api(&self, state: &ClusterState, vault: Option<&Vault>) -> BackupSet {
        // The repository is that of the newest backup.
        let earlier = self.record.filter(|record| record.generations.is_empty()).and_then(|record| record.earlier.first());
        let former = earlier.and_then(|(id, _)| vault?.with_former(id));
        let suffix = former.as_ref().or(vault).map(|vault| vault.key.suffix()).unwrap_or_default();
        let (owner, volumes) = (self.subject.owner(), state.volumes_to_back_up(&self.subject));
        let is_app = matches!(owner, Some(VolumeOwner::App(_)));
        BackupSet {
            name: self.subject.to_string(),
            app: owner.filter(|_| is_app).map(ToString::to_string),
            job: owner.filter(|_| !is_app).map(ToString::to_string),
            state: self.state,
            repository: repository_name(&self.subject) + &suffix,
            node: volumes.first().map(|volume| volume.host.clone()),
            is_node_lost: volumes
                .iter()
                .any(|volume| !state.agents.get(&volume.agent).is_some_and(|agent| agent.tasks_count_as_running())),
            generations: self.record.iter().flat_map(|record| record.all()).copied().map(generation_to_api).collect_vec(),
            next_at: self.due_at.map(Into::into),
            checked_at: self.record.and_then(|record| record.checked_at).map(Into::into),
            error: self.error().map(str::to_owned),
            prune_error: self.record.and_then(|record| record.prune_error.clone()),
            warning: self.warning().map(str::to_owned),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::SecretKeyId;
    use drover_core::model::secret::SealedValue;

    #[test]
    fn a_backup_is_late_after_an_hour_or_while_it_runs_after_a_day() {
        let settings = SealedValue { key: SecretKeyId::new("k"), sealed: String::new(), is_binary: false };
        let mut state = ClusterState::default();
        state.backups.destination =
            Some(Destination { address: "/mnt".into(), key_id: "r".into(), settings, since: Timestamp(0) }.into());
        for (minutes, is_running, is_late) in [(60, false, false), (61, false, true), (1440, true, false), (1441, true, true)] {
            let row = Row::new(&state, BackupSubject::Masters, is_running, Timestamp(minutes * 60_000));
            assert_eq!(row.state == BackupState::Late, is_late, "{minutes}");
        }
    }
}
