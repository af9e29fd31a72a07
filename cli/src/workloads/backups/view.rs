//! Backups as text.

use super::follow;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Format, Listing, StatusDot, Table};
use crate::text;
use crate::warning::warn;
use drover_api::drover::{BackupSet, BackupState, BackupStatus};
use drover_api::routes;
use jiff::Timestamp;

/// `drover backups list`.
pub(super) async fn list(context: &CommandContext, name: Option<String>) -> Result<(), Failure> {
    let reply = context.client.call(routes::ListBackups::at().with_all("name", name.as_ref())).await?;
    let (all, screen) = (reply.decode()?, &context.screen);
    if let Some(name) = name.as_ref().filter(|_| all.backups.is_empty()) {
        return Err(
            Failure::new(Exit::NotFound, format!("{name} has neither volumes nor backups")).remedy("drover backups list")
        );
    }
    let table = match name {
        Some(_) => generations(context, &all.backups),
        None => sets(&all.backups, screen.format == Format::Wide, screen.now()),
    };
    let names = all.backups.iter().map(|set| set.name.clone()).collect();
    screen.list(&Listing { kind: "backups", items: reply.items("backups"), names, table, empty: "No volumes." })?;
    if screen.is_for_programs() {
        return Ok(());
    }
    for operation in all.operations.iter().filter(|operation| operation.step == "running") {
        screen.notice(&format!("{}: {}", operation.name, follow::progress(operation)));
    }
    for BackupSet { name, error, prune_error, warning, .. } in &all.backups {
        error.iter().chain(warning).for_each(|why| screen.notice(&format!("{name}: {why}")));
        prune_error.iter().for_each(|why| screen.notice(&format!("{name}: old backups were not removed: {why}")));
    }
    unsaved(&all.backups).iter().for_each(|line| screen.notice(line));
    match &all.destination {
        None => screen.notice("backups have no destination: drover backups init REPOSITORY --save-key FILE"),
        Some(to) => to.error.iter().for_each(|why| screen.notice(&format!("{} fails: {why}", to.repository))),
    }
    Ok(())
}

/// Names the paths of nodes that no backup has, after a command that seems to cover everything.
pub(super) async fn warn_of_unsaved(context: &CommandContext) {
    match context.client.read(routes::ListBackups::at()).await {
        Ok(all) => warn(&context.screen, &unsaved(&all.backups)),
        Err(failure) => {
            warn(&context.screen, &[format!("paths of nodes are not backed up, and cannot be listed: {}", failure.error)])
        }
    }
}

/// A line for each app or job that writes such paths, unless it opts out.
fn unsaved(sets: &[BackupSet]) -> Vec<String> {
    let line = |set: &BackupSet| {
        let (owner, paths) = (set.app.as_ref().unwrap_or(&set.name), set.unsaved_paths.join(" "));
        format!("{owner}: what it writes to {paths} on its node is not backed up")
    };
    let mut lines: Vec<String> =
        sets.iter().filter(|set| !set.unsaved_paths.is_empty() && set.state != BackupState::Off).map(line).collect();
    lines.dedup();
    lines
}

/// The line of `drover status`.
pub(crate) fn summary(status: &BackupStatus, now: Timestamp) -> String {
    let missing = text::listed(status.missing.iter().map(String::as_str), status.missing_count as usize);
    let mut parts = vec![match &status.destination {
        None if status.missing_count == 0 => "none".to_owned(),
        None => format!("none of {missing} (drover backups init)"),
        Some(destination) if destination.is_rehearsal => "none: this is a rehearsal".to_owned(),
        Some(destination) => format!("to {}", destination.repository),
    }];
    let age = status.oldest_at.map(|at| text::span_short((now.as_millisecond() - at.millis()).max(0)));
    parts.extend(age.map(|age| format!("the last ones are at most {age} old")));
    parts.extend((status.missing_count > 0 && status.destination.is_some()).then(|| format!("none yet of {missing}")));
    let unsaved = text::listed(status.unsaved.iter().map(String::as_str), status.unsaved_count as usize);
    parts.extend((status.unsaved_count > 0).then(|| format!("not backed up: {unsaved}")));
    parts.join("; ")
}

fn sets(sets: &[BackupSet], wide: bool, now: Timestamp) -> Table {
    let mut headings = vec!["NAME", "STATE", "LAST", "SIZE", "KEPT", "NEXT", "CHECKED"];
    if wide {
        headings.extend(["NODE", "REPOSITORY"]);
    }
    let mut table = Table::new(&headings);
    for set in sets {
        let newest = set.generations.first();
        let [last, next, checked] = [newest.map(|newest| newest.at), set.next_at, set.checked_at]
            .map(|at| at.map(|at| text::relative(at, now)).unwrap_or_default());
        let size = newest.map(|newest| text::size(newest.bytes)).unwrap_or_default();
        let mut cells =
            vec![set.name.clone(), set.state.label().to_owned(), last, size, set.generations.len().to_string(), next, checked];
        if wide {
            cells.extend([set.node.clone().unwrap_or_default(), set.repository.clone()]);
        }
        table.row(Some(status_dot(set.state)), cells);
    }
    table
}

fn generations(context: &CommandContext, sets: &[BackupSet]) -> Table {
    let (mut table, now) = (Table::new(&["NAME", "TIME", "AGE", "SIZE", "VERSION"]), context.screen.now_zoned());
    for set in sets {
        for one in &set.generations {
            // As `--at` takes it.
            let at = Timestamp::from_microsecond(one.at.0)
                .map(|at| at.to_zoned(now.time_zone().clone()).strftime("%F %T").to_string());
            let (age, version) = (text::relative(one.at, now.timestamp()), one.version.map(|version| version.to_string()));
            table.row(
                None,
                vec![set.name.clone(), at.unwrap_or_default(), age, text::size(one.bytes), version.unwrap_or_default()],
            );
        }
        if set.generations.is_empty() {
            table.row(None, vec![set.name.clone(), set.state.label().to_owned(), String::new(), String::new(), String::new()]);
        }
    }
    table
}

fn status_dot(state: BackupState) -> StatusDot {
    match state {
        BackupState::Failed | BackupState::Late => StatusDot::Bad,
        BackupState::Saved => StatusDot::Good,
        BackupState::Partial
        | BackupState::Unsaved
        | BackupState::Missing
        | BackupState::Off
        | BackupState::Kept
        | BackupState::Unknown => StatusDot::Off,
    }
}
