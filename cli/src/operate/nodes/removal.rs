//! What the removal of a node means for the volumes and the copies on it.

use crate::workloads::volumes::view::listed;
use drover_api::drover::{Node, NodeState, Volume, VolumeState};

/// The warnings, and the notices about what no task needs any more.
pub(super) fn effects(node: &Node, is_gone: bool, mut there: Vec<Volume>) -> (Vec<String>, Vec<String>) {
    let is_up = node.state == NodeState::Up && !node.is_awaited && !is_gone;
    let mut take = |is_meant: &dyn Fn(&Volume) -> bool| {
        let taken: Vec<Volume> = there.extract_if(.., |volume| is_meant(volume)).collect();
        (!taken.is_empty()).then(|| listed(&taken))
    };
    let superseded = take(&|volume| volume.state == VolumeState::Superseded)
        .map(|copies| format!("no task uses the superseded copies {copies}; they stay on its disk"));
    // The target may be a new node with the name of this one.
    let leaves = |volume: &Volume| !is_up || volume.transfer.as_ref().is_some_and(|transfer| transfer.to != node.name);
    let replaced = take(&|volume| volume.state == VolumeState::Importing && leaves(volume))
        .map(|volumes| format!("the restore or import of {volumes} on another node continues"));
    let found = take(&|volume| volume.state == VolumeState::Found).map(|copies| {
        let first =
            if is_up { "Export them first, or adopt and move them" } else { "If its disk still exists, start it first" };
        format!("the copies {copies} may have the newest data. {first}")
    });
    let orphaned = take(&|volume| volume.is_orphaned && !is_up)
        .map(|volumes| format!("no definition needs the volumes {volumes}; they stay on its disk"));
    let current = take(&|_| true).map(|volumes| match is_up {
        true => format!("this loses the volumes {volumes}. Keep them with `drover volumes move` first"),
        false => format!(
            "it has the volumes {volumes}, whose tasks keep waiting. Its disk stays as it is, and so do backups; `drover volumes show` has \
             the way out for each"
        ),
    });
    (current.into_iter().chain(found).collect(), [replaced, orphaned, superseded].into_iter().flatten().collect())
}
