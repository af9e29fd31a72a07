//! Problems with data that is not where the next task looks for it.

use super::closest_match::way_out_of;
use super::problem_list::{Kind, Problems, warning};
use drover_api::drover::{Severity, SubjectKind, Warning};
use drover_core::model::volume::VolumeOwner;
use drover_core::state::ClusterState;

pub(super) fn add(state: &ClusterState, problems: &mut Problems) {
    for copy in state.copies.found.values() {
        let kind = if matches!(copy.owner, VolumeOwner::App(_)) { SubjectKind::App } else { SubjectKind::Job };
        let wait = state.wait_of_copy(copy);
        let found = Warning {
            because: Some(
                "The masters cannot tell which directory is right. No further task starts with a volume of that name."
                    .to_owned(),
            ),
            next: way_out_of(&wait),
            remedy: Some(format!("drover volumes list {copy}")),
            ..warning(kind, copy.owner.as_str(), Severity::Error, wait.to_string())
        };
        problems.add_named(Kind::VolumeFound, copy.id.as_str(), found);
    }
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
