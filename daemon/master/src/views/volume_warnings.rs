//! Problems with data that is not where the next task looks for it, or that no task needs any more.

use super::closest_match::way_out_of;
use super::problem_list::{Kind, Problems, warning};
use drover_api::drover::{Severity, SubjectKind, Warning};
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::state::ClusterState;
use itertools::Itertools;

/// This many superseded copies of one volume are a problem.
const PILE: usize = 3;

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

/// Copies on removed nodes do not count, because they fill no disk of the cluster.
fn add_piles(state: &ClusterState, problems: &mut Problems) {
    let copies = state.copies.superseded.values().filter(|copy| state.agents.contains_key(&copy.agent));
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
            because: Some("Each import and each restore keeps what it replaces, and that uses disk space.".to_owned()),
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
