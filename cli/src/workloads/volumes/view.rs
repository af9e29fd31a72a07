//! Volumes as text.

use super::standby;
use crate::screen::{KeyValueList, StatusDot, Style, Table};
use crate::text;
use drover_api::drover::{Volume, VolumeState, VolumeTransfer};
use jiff::Timestamp;

/// Number of volumes that a sentence names.
const LISTED_MAX: usize = 10;

/// The table of `volumes list`.
pub(super) fn table(volumes: &[Volume], wide: bool, now: Timestamp) -> Table {
    let mut headings = vec!["VOLUME", "STATE", "NODE", "USED", "SIZE", "CREATED"];
    let has_copies = volumes.iter().any(|volume| volume.state.is_copy());
    headings.extend(has_copies.then_some("WRITTEN"));
    let has_standbys = volumes.iter().any(|volume| volume.standby.is_some());
    headings.extend(has_standbys.then_some("STANDBY"));
    if wide {
        headings.extend(["TASKS", "DIRECTORY", "VERSION"]);
    }
    let mut table = Table::new(&headings);
    for volume in volumes {
        let [used, size] = [volume.used_bytes, volume.size_bytes].map(|bytes| bytes.map(text::size).unwrap_or_default());
        let created = text::relative(volume.created_at, now);
        let mut cells = vec![volume.reference.clone(), label(volume), volume.node.clone(), used, size, created];
        cells.extend(has_copies.then(|| written(volume, now)));
        cells.extend(has_standbys.then(|| volume.standby.as_ref().map(|it| standby::brief(it, now)).unwrap_or_default()));
        if wide {
            cells.extend([volume.tasks.join(" "), volume.directory.clone(), version(volume)]);
        }
        table.row(Some(status_dot(volume)), cells);
    }
    table
}

/// The volumes on the page of an app, a job or a node; nothing if there are none.
pub(crate) fn section(volumes: &[Volume], style: Style, now: Timestamp) -> String {
    if volumes.is_empty() { String::new() } else { table(volumes, false, now).render(style, true) }
}

pub(super) fn page(volume: &Volume, style: Style, now: Timestamp) -> String {
    let mut list = KeyValueList::default();
    list.line("Node", volume.node.clone());
    match (volume.used_bytes, volume.size_bytes) {
        (Some(used), Some(size)) => {
            list.line("Used", format!("{}  {}", style.bar(used as f64, size as f64), amount(used, Some(size))));
        }
        (Some(used), None) => list.line("Used", text::size(used)),
        (None, size) => list.line("Size", size.map(text::size).unwrap_or_default()),
    }
    if volume.is_size_enforced == Some(false) {
        list.line("Limit", "NOT enforced: the file system has no project quotas");
    }
    let progress = |transfer: &VolumeTransfer| format!("{}, since {}", step(transfer), text::relative(transfer.since, now));
    list.line("Progress", volume.transfer.as_ref().map(progress).unwrap_or_default());
    list.line("Error", volume.last_error.clone().unwrap_or_default());
    if let Some(it) = &volume.standby {
        let error = it.error.iter().map(|error| format!("\nthe last round has failed: {error}"));
        list.line("Standby", [standby::brief(it, now)].into_iter().chain(error).collect::<String>());
    }
    list.line("Way out", volume.way_out.clone().unwrap_or_default());
    list.line("Tasks", volume.tasks.join("\n"));
    list.line("Created", text::relative(volume.created_at, now));
    list.line("Written", written(volume, now));
    list.line("Version", version(volume));
    list.line("Kept for", volume.kept_for.as_ref().map(|it| format!("{} {}", it.app, it.version)).unwrap_or_default());
    list.line("Directory", volume.directory.clone());
    list.line("Id", volume.id.clone());
    format!("{} {}  {}\n{}", style.dot(status_dot(volume)), volume.reference, label(volume), list.render())
}

/// `/db:data:0 (1.5G on n07), /db:log:0 (on n07)`.
pub(crate) fn listed(volumes: &[Volume]) -> String {
    let describe = |volume: &Volume| {
        let used = volume.used_bytes.map(|used| format!("{} ", text::size(used))).unwrap_or_default();
        format!("{} ({used}on {})", volume.reference, volume.node)
    };
    let first: Vec<String> = volumes.iter().take(LISTED_MAX).map(describe).collect();
    text::listed(first.iter().map(String::as_str), volumes.len())
}

/// `copying 1G of 2G`.
pub(super) fn step(transfer: &VolumeTransfer) -> String {
    match transfer.bytes {
        _ if transfer.step == "fetching" => format!("{} fetches the image or the programs", transfer.to),
        0 => transfer.step.clone(),
        bytes => format!("{} {}", transfer.step, amount(bytes, transfer.total_bytes)),
    }
}

/// `1G of 2G`, or `1G`.
pub(super) fn amount(bytes: u64, total: Option<u64>) -> String {
    total.map_or_else(|| text::size(bytes), |total| format!("{} of {}", text::size(bytes), text::size(total)))
}

fn written(volume: &Volume, now: Timestamp) -> String {
    volume.written_at.map(|at| text::relative(at, now)).unwrap_or_default()
}

fn version(volume: &Volume) -> String {
    volume.version.map(|version| version.to_string()).unwrap_or_default()
}

fn label(volume: &Volume) -> String {
    match (&volume.transfer, volume.state) {
        (Some(transfer), VolumeState::Moving) => format!("moving to {}", transfer.to),
        (Some(transfer), _) if transfer.source == "backup" => format!("restoring on {}", transfer.to),
        (Some(transfer), _) if transfer.source == "keep" => "being copied".to_owned(),
        (_, VolumeState::Superseded) if let Some(until) = volume.kept_until => format!("kept until {until}"),
        (_, VolumeState::Unused) if volume.is_orphaned => "orphaned".to_owned(),
        (_, VolumeState::Unused) if volume.job.is_some() => "kept for the next run".to_owned(),
        (_, state) => state.label().to_owned(),
    }
}

fn status_dot(volume: &Volume) -> StatusDot {
    match volume.state {
        VolumeState::Lost | VolumeState::Unreachable | VolumeState::Found => StatusDot::Bad,
        VolumeState::Moving | VolumeState::Importing | VolumeState::Deleting => StatusDot::Busy,
        VolumeState::Awaited => StatusDot::Warning,
        VolumeState::InUse => StatusDot::Good,
        VolumeState::Unused | VolumeState::Superseded | VolumeState::Unknown => StatusDot::Off,
    }
}
