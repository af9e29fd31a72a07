//! `drover plan --without`: shows what the loss of a node would cost.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{StatusDot, Style};
use crate::text;
use crate::workloads::volumes::standby;
use drover_api::drover::{ApplyRequest, LossOutcome, Losses, LostApp, LostVolume, NodeLoss, Remaining};
use drover_api::routes::{self, Call, Target};
use jiff::Timestamp;
use serde_json::json;

/// Means every node, each alone.
const EACH: &str = "each";

/// `change`: what is applied before the loss.
pub(super) async fn run(context: &CommandContext, node: &str, change: Option<&ApplyRequest>) -> Result<Exit, Failure> {
    let mut all = Losses::default();
    loop {
        let offset = all.nodes.len();
        let part: Losses = match change {
            Some(change) => context.client.send(with_query(routes::PlanLosses::at(), node, offset), change).await?.decode()?,
            None => context.client.read(with_query(routes::ShowLosses::at(), node, offset)).await?,
        };
        let is_last = part.more == 0 || part.nodes.is_empty();
        all.nodes.extend(part.nodes);
        if is_last {
            break;
        }
    }
    let screen = &context.screen;
    let harmful = all.nodes.iter().filter(|loss| loss.outcome != LossOutcome::Recovers).map(|loss| loss.node.as_str());
    screen.object(&json!(all), &harmful.collect::<Vec<_>>().join("\n"), || {
        all.nodes.iter().map(|loss| render(loss, screen.out, screen.now())).collect()
    })?;
    screen.hint("nothing was changed: this is a plan");
    Ok(match all.nodes.iter().map(|loss| loss.outcome).max().unwrap_or_default() {
        LossOutcome::Recovers => Exit::Ok,
        LossOutcome::Waits => Exit::NotActive,
        LossOutcome::Fails => Exit::CannotPlace,
    })
}

fn with_query<C: Call>(target: Target<C>, node: &str, offset: usize) -> Target<C> {
    if node == EACH { target.with("offset", offset) } else { target.with("node", node) }
}

fn render(loss: &NodeLoss, style: Style, now: Timestamp) -> String {
    let (dot, outcome) = match loss.outcome {
        LossOutcome::Recovers => (StatusDot::Good, "the cluster recovers by itself"),
        LossOutcome::Waits => (StatusDot::Warning, "something waits for its data"),
        LossOutcome::Fails => (StatusDot::Bad, "something fails"),
    };
    let mut lines = vec![format!("masters: {}", remaining(loss.masters, "no majority, so nothing is replaced or changed"))];
    lines.extend((loss.edges.total > 0).then(|| format!("edges: {}", remaining(loss.edges, "no route is served"))));
    lines.extend(loss.apps.iter().map(app_line));
    lines.extend(loss.every_node.iter().map(|app| format!("{app}: loses its instance there, which needs no replacement")));
    lines.extend(loss.jobs.iter().map(|job| format!("job {}: fits on no other node ({})", job.job, job.because)));
    lines.extend(loss.volumes.iter().map(|volume| volume_line(volume, now)));
    let others = text::count(loss.other_tasks.into(), "task");
    lines.extend((loss.other_tasks > 0).then(|| format!("also lost: {others} of jobs, commands or frameworks")));
    let lines: String = lines.iter().map(|line| format!("    {line}\n")).collect();
    format!("{} without {}: {outcome}\n{lines}", style.dot(dot), loss.node)
}

fn remaining(machines: Remaining, otherwise: &str) -> String {
    let left = format!("{} of {} left", machines.remaining, machines.total);
    if machines.is_enough() { left } else { format!("{left}: {otherwise}") }
}

fn volume_line(volume: &LostVolume, now: Timestamp) -> String {
    let how = if volume.fails_over { "promoted with no command" } else { "for `drover volumes promote`" };
    let standby = volume.standby.as_ref().map(|it| format!("standby on {}, {how}; ", standby::brief(it, now)));
    let backup =
        volume.backed_up_at.map_or_else(|| "no backup".to_owned(), |at| format!("last backup {}", text::relative(at, now)));
    format!("volume {}: {}{backup}", volume.volume, standby.unwrap_or_default())
}

fn app_line(app: &LostApp) -> String {
    let all = text::count(u64::from(app.lost + app.remaining + app.failing), "instance");
    let mut parts = vec![format!("loses {} of {all}", app.lost)];
    parts.extend((app.failing > 0).then(|| format!("{} more not passing checks", app.failing)));
    if !app.moves.is_empty() {
        let nodes: Vec<String> = app.moves.iter().map(|(node, count)| format!("{count} on {node}")).collect();
        let delay = i64::try_from(app.delay_ms).unwrap_or(i64::MAX);
        let after = if delay > 0 { format!(" after {}", text::span(delay)) } else { String::new() };
        let meanwhile = if app.remaining == 0 { ", and is down until then" } else { "" };
        parts.push(format!("starts {}{after}{meanwhile}", nodes.join(", ")));
    }
    match (app.waiting, &app.paths) {
        (0, None) => {}
        (0, Some(paths)) => parts.push(format!("leaves its data in {paths} behind")),
        (count, None) => parts.push(format!("{count} waiting for volumes")),
        (count, Some(paths)) => parts.push(format!("{count} waiting for the data in {paths}, which has no backup")),
    }
    parts.extend(app.because.iter().map(|because| format!("{} not replaced ({because})", app.unplaced)));
    format!("{}: {}", app.app, parts.join("; "))
}
