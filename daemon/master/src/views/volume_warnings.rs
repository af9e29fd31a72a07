//! Problems with data that is not where the next task looks for it, that no task needs any more, or whose writer was killed.

use super::closest_match::way_out_of;
use super::problem_list::{Kind, Problems, warning};
use super::words;
use drover_api::drover::{End, Severity, SubjectKind, Warning};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::volumes::volume::{Volume, VolumeOwner, VolumeRequest};
use drover_core::model::volumes::writable_files::NOT_COPIED;
use drover_core::state::{AppRecord, ClusterState};
use itertools::Itertools;

/// This many superseded copies of one volume are a problem.
const PILE: usize = 3;

/// Most volumes that a sentence names.
const NAMED_MAX: usize = 10;

pub(super) fn add(state: &ClusterState, problems: &mut Problems) {
    for copy in state.copies.found.values() {
        let wait = state.wait_of_copy(copy);
        let found = Warning {
            because: Some(
                "The masters cannot tell which directory is right. No further task starts with a volume of that name."
                    .to_owned(),
            ),
            next: way_out_of(&wait),
            remedy: Some(format!("drover volumes list {copy}")),
            ..about_owner(copy, Severity::Error, wait.to_string())
        };
        problems.add_named(Kind::VolumeFound, copy.id.as_str(), found);
    }
    add_piles(state, problems);
    problems.add(Kind::StopForced, state.apps.values().filter_map(forced_stop).collect_vec(), Some);
    add_uncopied_files(state, problems);
    for (id, _) in state.apps.iter().filter(|(_, record)| record.app.has_own_volumes()) {
        let Some(paths) = state.tasks_of_app(id).find_map(|task| task.health.unkept_paths.as_deref()) else { continue };
        let unkept = Warning {
            because: Some("Its image has a VOLUME there, which none of its volumes covers.".to_owned()),
            next: Some(
                "Save the data with `drover cp`, then correct the `path` of its volume. If the data may be lost, mount `scratch` there.".to_owned()),
            remedy: Some(format!("drover apps show {id}")),
            ..warning(SubjectKind::App, id.as_str(), Severity::Warning, format!("{id} loses what it writes to {paths} when it stops"))
        };
        problems.add_named(Kind::DataNotKept, id.as_str(), unkept);
    }
}

/// The hint that an app with data was killed before it had stopped.
pub(crate) fn forced_stop(record: &AppRecord) -> Option<Warning> {
    let (app, end) = (&record.app, record.forced_stop()?);
    let has_data = app.options.volumes.iter().any(VolumeRequest::may_write) || app.is_exclusive();
    has_data.then(|| Warning {
        since: Some(end.at.into()),
        because: Some(format!("{} on {}: {}.", end.task, end.host, end.message)),
        next: Some(format!(
            "For its data, that is like a crash. {} This hint ends when the app has more time, or has stopped in time.",
            words::sentence(End::ADVICE)
        )),
        remedy: Some(format!("drover logs {}", end.task)),
        ..warning(SubjectKind::App, app.id.as_str(), Severity::Warning, format!("the last stop of {} ended in SIGKILL", app.id))
    })
}

/// Names the volumes of an app whose nodes are not up, if there are several. The way out is written for one volume.
pub(crate) fn lost_volumes(state: &ClusterState, record: &AppRecord) -> Option<String> {
    let is_lost =
        |volume: &&Volume| state.is_volume_named(volume) && !state.agents.get(&volume.agent).is_some_and(Agent::is_up);
    let lost = state.volumes_of(&VolumeOwner::App(record.app.id.clone())).filter(is_lost).collect_vec();
    let named = lost.iter().take(NAMED_MAX).map(|volume| format!("{volume} on {}", volume.host)).join(", ");
    let more = if lost.len() > NAMED_MAX { ", …" } else { "" };
    (lost.len() > 1).then(|| format!("{} of its volumes are out of reach: {named}{more}", lost.len()))
}

fn add_uncopied_files(state: &ClusterState, problems: &mut Problems) {
    for (id, _) in state.apps.iter().filter(|(_, record)| record.app.options.files.iter().any(|file| file.is_writable)) {
        let mut texts = state.tasks_of_app(id).filter(|task| task.is_running()).map(|task| &task.health.status_text);
        let Some(text) = texts.find(|text| text.contains(NOT_COPIED)) else { continue };
        let uncopied = Warning {
            because: Some(format!("Its node reports: {text}.")),
            next: Some(
                "Apply its definition again, which names the files and offers both versions. Then restart it.".to_owned(),
            ),
            remedy: Some(format!("drover apps show {id}")),
            ..warning(SubjectKind::App, id.as_str(), Severity::Warning, format!("{id} runs without the changes of its files"))
        };
        problems.add_named(Kind::FilesNotCopied, id.as_str(), uncopied);
    }
}

/// Copies on removed nodes do not count, because they fill no disk of the cluster. Neither do those that expire.
fn add_piles(state: &ClusterState, problems: &mut Problems) {
    let copies = state.copies.superseded.values().filter(|copy| state.agents.contains_key(&copy.agent));
    let copies = copies.filter(|copy| !state.copies.kept.contains_key(&copy.id));
    let piles = copies.sorted_by(|a, b| a.slot().cmp(&b.slot())).dedup_by_with_count(|a, b| a.slot() == b.slot());
    for (count, copy) in piles.filter(|(count, _)| *count >= PILE) {
        let (name, volume) = (copy.to_string(), state.volume_of(&copy.owner, copy.instance, &copy.name));
        let is_in_doubt = state.copies.found.values().any(|found| found.slot() == copy.slot());
        // A copy may then be the best data that is left.
        if is_in_doubt || volume.is_some_and(|volume| !state.is_available(volume)) {
            problems.keep_open(Kind::CopiesPileUp, Some(&name));
            continue;
        }
        let next = match volume {
            Some(_) => {
                "Check the volume's data, then delete the copies that you no longer need, each with its @TAG. `drover volumes \
                 import --replace --discard` leaves none."
            }
            None => {
                "The volume itself was deleted, so these may be the last of its data. Export what you need before you delete them."
            }
        };
        let pile = Warning {
            because: Some(
                "Imports, restores, promotions and rollbacks with data keep what they replace, and that uses disk space."
                    .to_owned(),
            ),
            next: Some(next.to_owned()),
            remedy: Some(format!("drover volumes list {name}")),
            ..about_owner(copy, Severity::Warning, format!("volume {name} has {count} superseded copies"))
        };
        problems.add_named(Kind::CopiesPileUp, &name, pile);
    }
}

fn about_owner(volume: &Volume, severity: Severity, message: String) -> Warning {
    let kind = if matches!(volume.owner, VolumeOwner::App(_)) { SubjectKind::App } else { SubjectKind::Job };
    warning(kind, volume.owner.as_str(), severity, message)
}
