//! The backups as clients see them: their list, their line in the status, and their problems.

use super::problem_list::{Kind, Problems, warning};
use super::words;
use crate::clock;
use crate::http::api::Api;
use crate::work::backups::Reach;
use crate::work::backups::operation::generation_to_api;
use crate::work::backups::vault::Vault;
use drover_api::drover::{
    ApiVersion, BackupDestination, BackupGeneration, BackupSet, BackupState, BackupStatus, Backups, Severity, SubjectKind,
    Warning,
};
use drover_api::restic::repository_name;
use drover_core::decide::backups::{self as decide, LATE_AFTER, due_at, node_of};
use drover_core::model::tasks::written_paths::WrittenPaths;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::backup::{BackupRecord, BackupSubject, Destination, Entry};
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Most instances without a backup, and most paths, that the status names.
const MISSING_MAX: usize = 5;

/// A backup that has been due for this long is late although it runs.
const RUNNING_LATE_AFTER: Millis = Millis::from_secs(86_400);

/// The name of the problem with the destination itself. No subject has this key.
const DESTINATION: &str = "@destination";

/// A subject with its state.
struct Row<'a> {
    subject: BackupSubject,
    record: Option<&'a BackupRecord>,
    due_at: Option<Timestamp>,
    state: BackupState,
    /// The kind of its operation that the destination holds up, and the cause.
    obstacle: Option<(decide::Kind, String)>,
    unsaved: WrittenPaths,
}

/// What a subject has to back up.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Data {
    None,
    Idle,
    BeingSaved,
}

pub(crate) fn list(api: &Api, parameters: &[(String, String)]) -> Backups {
    let name = parameters.iter().find(|(key, _)| key == "name").map(|(_, name)| name.as_str());
    let is_wanted = |subject: &BackupSubject| name.is_none_or(|name| subject.is_named(name));
    // Before the state, which then has the results of those that have finished.
    let operations =
        api.backups.operations().iter().filter(|one| is_wanted(&one.request.subject)).map(|one| one.to_api()).collect_vec();
    let (_, state) = api.consensus.copy();
    let vault = api.backups.vault(&state).ok();
    Backups {
        api_version: ApiVersion,
        destination: destination_of(api, &state),
        backups: rows(api, &state, clock::now())
            .filter(|row| is_wanted(&row.subject))
            .map(|row| row.to_api(&state, vault.as_ref()))
            .collect_vec(),
        operations,
    }
}

pub(crate) fn destination(destination: &Destination, is_rehearsal: bool) -> BackupDestination {
    BackupDestination { repository: destination.address.clone(), key_id: destination.key_id.clone(), is_rehearsal, error: None }
}

pub(super) fn status(api: &Api, state: &ClusterState, now: Timestamp) -> Option<BackupStatus> {
    let rows = rows(api, state, now).filter(|row| !matches!(row.state, BackupState::Off | BackupState::Kept)).collect_vec();
    let with_volumes = rows.iter().filter(|row| row.state != BackupState::Unsaved).collect_vec();
    let missing = with_volumes.iter().filter(|row| row.newest_at().is_none() && row.subject.owner().is_some()).collect_vec();
    let owners = rows.iter().filter_map(|row| Some((row.subject.owner()?, &row.unsaved))).dedup();
    let unsaved = owners.flat_map(|(owner, paths)| paths.iter().map(move |path| format!("{path} of {owner}"))).collect_vec();
    (!rows.is_empty()).then(|| BackupStatus {
        destination: destination_of(api, state),
        oldest_at: with_volumes.iter().filter_map(|row| row.newest_at()).min().map(Into::into),
        missing: missing.iter().take(MISSING_MAX).map(|row| row.subject.to_string()).collect_vec(),
        missing_count: u32::try_from(missing.len()).unwrap_or(u32::MAX),
        unsaved_count: u32::try_from(unsaved.len()).unwrap_or(u32::MAX),
        unsaved: unsaved.into_iter().take(MISSING_MAX).collect_vec(),
    })
}

pub(super) fn add_problems(api: &Api, state: &ClusterState, now: Timestamp, problems: &mut Problems) {
    let Some(Destination { address, .. }) = state.backups.destination.as_deref() else { return };
    match &*api.backups.reach.borrow() {
        Reach::Works => {}
        Reach::Untested => problems.keep_open(Kind::BackupFailed, Some(DESTINATION)),
        Reach::Fails(why) => {
            let about = warning(
                SubjectKind::Cluster,
                "backups",
                Severity::Error,
                format!("the destination of backups, {address}, fails"),
            );
            let next =
                Some("No backup or restore works until that is mended. New credentials need `drover backups init`.".to_owned());
            let (because, remedy) = (Some(words::sentence(why)), Some("drover backups list".to_owned()));
            problems.add_named(Kind::BackupFailed, DESTINATION, Warning { because, next, remedy, ..about });
        }
    }
    for row in rows(api, state, now) {
        let (subject, has_failed) = (&row.subject, row.record.is_some_and(|record| record.failure.is_some()));
        let failed = |message: String, verb| (Kind::BackupFailed, Severity::Error, message, verb);
        let (kind, severity, message, verb) = match (&row.obstacle, row.state) {
            (Some((kind, _)), _) => failed(format!("the {} of {subject} waits for {address}", kind.label()), "list"),
            (_, BackupState::Failed) if has_failed => {
                failed(format!("the backup of {subject} to {address} has failed"), "create")
            }
            (_, BackupState::Failed) => failed(format!("the backup of {subject} in {address} has failed its check"), "check"),
            (_, BackupState::Late) => {
                (Kind::BackupLate, Severity::Warning, format!("the backup of {subject} is late"), "create")
            }
            (_, BackupState::Saved | BackupState::Partial) if row.warning().is_some() => {
                (Kind::BackupDisturbed, Severity::Warning, format!("the backup of {subject} is at risk"), "list")
            }
            _ => continue,
        };
        let last = row.newest_at().map(|at| format!("the last backup is {} old", words::span(now.since(at))));
        let message = format!("{message}; {}", last.as_deref().unwrap_or("it has no backup"));
        let about = match subject.owner() {
            Some(VolumeOwner::App(app)) => warning(SubjectKind::App, app.as_str(), severity, message),
            Some(job) => warning(SubjectKind::Job, job.as_str(), severity, message),
            None => warning(SubjectKind::Cluster, "backups", severity, message),
        };
        // Without its node, only the cause helps.
        let of_node = node_of(state, subject).err().filter(|_| verb == "create");
        let remedy = Some(format!("drover backups {} {subject}", if of_node.is_some() { "list" } else { verb }));
        let because = of_node.as_deref().or(row.error()).or(row.warning()).map(words::sentence);
        let next =
            row.obstacle.is_some().then(|| format!("It continues if that ends; `drover backups cancel {subject}` gives up."));
        problems.add_named(kind, &subject.key(), Warning { because, next, remedy, ..about });
    }
}

fn entry_to_api(entry: Entry<'_>) -> BackupGeneration {
    BackupGeneration { version: entry.version.map(Into::into), ..generation_to_api(entry.generation) }
}

fn destination_of(api: &Api, state: &ClusterState) -> Option<BackupDestination> {
    let error = if let Reach::Fails(why) = &*api.backups.reach.borrow() { Some(why.clone()) } else { None };
    Some(BackupDestination { error, ..destination(state.backups.destination.as_ref()?, state.backups.is_rehearsal) })
}

fn rows<'a>(api: &Api, state: &'a ClusterState, now: Timestamp) -> impl Iterator<Item = Row<'a>> + use<'a> {
    let running = api.backups.operations().into_iter().filter(|one| !one.is_waiting() && !one.is_finished()).collect_vec();
    let saving = running.iter().filter(|one| one.request.kind == decide::Kind::Backup).map(|one| one.request.subject.clone());
    let saving: BTreeSet<BackupSubject> = saving.collect();
    let mut obstacles: BTreeMap<_, _> =
        running.iter().filter_map(|one| Some((one.request.subject.clone(), (one.request.kind, one.obstacle()?)))).collect();
    let mut present: BTreeSet<BackupSubject> = state.instances_to_back_up().collect();
    present.extend(state.backups.destination.is_some().then_some(BackupSubject::Masters));
    let with_paths = state.owners_of_unsaved_paths().map(|owner| BackupSubject::Instance { owner, instance: 0 });
    let recorded =
        state.backups.records.values().filter(|record| record.newest().is_some()).map(|record| record.subject.clone());
    let others: BTreeSet<_> =
        with_paths.chain(recorded).chain(obstacles.keys().cloned()).filter(|one| !present.contains(one)).collect();
    let all = present.into_iter().map(|subject| (subject, true)).chain(others.into_iter().map(|subject| (subject, false)));
    all.map(move |(subject, has_data)| {
        let data = if saving.contains(&subject) { Data::BeingSaved } else { Data::Idle };
        let obstacle = obstacles.remove(&subject);
        Row::new(state, subject, if has_data { data } else { Data::None }, obstacle, now)
    })
}

impl<'a> Row<'a> {
    fn new(
        state: &'a ClusterState,
        subject: BackupSubject,
        data: Data,
        obstacle: Option<(decide::Kind, String)>,
        now: Timestamp,
    ) -> Self {
        let (record, due_at) = (state.backups.record_of(&subject), due_at(state, &subject, now));
        let unsaved = subject.owner().map(|owner| state.unsaved_paths(owner)).unwrap_or_default();
        let mut row = Self { subject, record, due_at, state: BackupState::Saved, obstacle, unsaved };
        let patience = if data == Data::BeingSaved { RUNNING_LATE_AFTER } else { LATE_AFTER };
        row.state = match () {
            () if data == Data::None && row.unsaved.is_empty() => BackupState::Kept,
            () if state.backup_policy(&row.subject).is_off => BackupState::Off,
            () if data == Data::None => BackupState::Unsaved,
            () if row.error().is_some() => BackupState::Failed,
            () if due_at.is_some_and(|at| at + patience < now) => BackupState::Late,
            () if row.newest_at().is_none() => BackupState::Missing,
            () if !row.unsaved.is_empty() => BackupState::Partial,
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
        let failure = self.record.and_then(|record| record.failure.as_ref().or(record.check_failure.as_ref()));
        self.obstacle.as_ref().map(|(_, why)| why).or(failure.map(|failure| &failure.why)).map(String::as_str)
    }

    fn to_api(&self, state: &ClusterState, vault: Option<&Vault>) -> BackupSet {
        // The repository is that of the newest backup.
        let earlier = self.record.filter(|record| record.generations.is_empty()).and_then(|record| record.earlier.first());
        let former = earlier.and_then(|(id, _)| vault?.with_former(id));
        let suffix = former.as_ref().or(vault).map(|vault| vault.key.suffix()).unwrap_or_default();
        let (owner, mut volumes) = (self.subject.owner(), state.volumes_to_back_up(&self.subject));
        if let (BackupSubject::Instance { owner, instance }, BackupState::Unsaved) = (&self.subject, self.state) {
            volumes.extend(state.volumes_of_instance(owner, *instance).filter(|volume| state.is_volume_named(volume)));
        }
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
            generations: self.record.into_iter().flat_map(BackupRecord::entries).map(entry_to_api).collect_vec(),
            next_at: self.due_at.map(Into::into),
            checked_at: self.record.and_then(|record| record.checked_at).map(Into::into),
            error: self.error().map(str::to_owned),
            prune_error: self.record.and_then(|record| record.prune_error.clone()),
            warning: self.warning().map(str::to_owned),
            unsaved_paths: self.unsaved.iter().map(str::to_owned).collect_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::secret::SealedValue;
    use drover_core::model::ids::SecretKeyId;

    #[test]
    fn a_backup_is_late_after_an_hour_or_while_it_runs_after_a_day() {
        let settings = SealedValue { key: SecretKeyId::new("k"), sealed: String::new(), is_binary: false };
        let mut state = ClusterState::default();
        state.backups.destination =
            Some(Destination { address: "/mnt".into(), key_id: "r".into(), settings, since: Timestamp(0) }.into());
        for (minutes, is_running, is_late) in [(60, false, false), (61, false, true), (1440, true, false), (1441, true, true)] {
            let row = Row::new(
                &state,
                BackupSubject::Masters,
                if is_running { Data::BeingSaved } else { Data::Idle },
                None,
                Timestamp(minutes * 60_000),
            );
            assert_eq!(row.state == BackupState::Late, is_late, "{minutes}");
        }
    }
}
