//! `drover nodes drain`: shows what leaves the nodes, asks for confirmation, and waits until they are empty.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::{detachable, poll};
use crate::names::exact_node;
use crate::screen::{Color, Style};
use crate::text;
use crate::workloads::volumes::{self, moves, view};
use drover_api::drover::{CordonState, DrainPreview, DrainRequest, MoveRequest, Node, NodeState, Volume, VolumeState};
use drover_api::routes;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// Interval between two reads of the nodes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// After this time without progress, what the drain waits for is printed.
const REASON_AFTER: Duration = Duration::from_secs(10);
/// Interval between two such messages.
const REASON_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, clap::Args)]
pub(crate) struct DrainArgs {
    /// Their complete names or ids
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
    /// When the tasks are killed that are still there. 0 kills all of them now
    #[arg(long, value_name = "SPAN", default_value = "1h", value_parser = text::parse_span)]
    deadline: Duration,
    /// First move the volumes of apps and jobs to other nodes. Otherwise their instances stop, and wait for the node
    #[arg(long)]
    move_volumes: bool,
    /// Return as soon as the drain has started
    #[arg(long, visible_alias = "no-block")]
    detach: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// `drover nodes drain NODE…`.
pub(crate) async fn run(context: &CommandContext, args: DrainArgs) -> Result<Exit, Failure> {
    let all = context.client.read(routes::ListNodes::at()).await?;
    let mut nodes: Vec<&Node> = Vec::new();
    for text in &args.nodes {
        let node = exact_node(&all.nodes, text, |node| node.state == NodeState::Up)?;
        if nodes.iter().all(|other| other.id != node.id) {
            nodes.push(node);
        }
    }
    let (screen, deadline) = (&context.screen, text::millis(args.deadline));
    let (mut to_move, mut printed) = (Vec::new(), BTreeSet::new());
    for node in &nodes {
        let others = nodes.iter().map(|other| &other.id).filter(|id| **id != node.id);
        let mut preview = context.client.read(routes::PreviewDrain::at(&node.id).with_all("with", others)).await?;
        let mut there = volumes::of(context, "node", &node.id).await?;
        there.retain(|volume| !volume.state.is_copy());
        // Its end would stop the instance, which then cannot start on the cordoned node.
        if let Some(Volume { reference, .. }) =
            there.iter().find(|volume| args.move_volumes && volume.state == VolumeState::Importing)
        {
            let failure =
                Failure::new(Exit::Failed, format!("{reference} is being restored or imported, so it cannot be moved"));
            return Err(failure.remedy("the same command, when that has finished: drover volumes list"));
        }
        // These move with their volumes, or else the drain does not start.
        let is_owner = |app: &str| there.iter().any(|volume| volume.app.as_deref() == Some(app) && !volume.is_orphaned);
        preview.apps.iter_mut().filter(|app| args.move_volumes && is_owner(&app.app)).for_each(|app| app.immovable = 0);
        for app in &mut preview.apps {
            app.warning = app.warning.take().filter(|warning| printed.insert(warning.clone()));
        }
        screen.message(&describe(&preview, screen.err));
        if !there.is_empty() {
            let then = if args.move_volumes { "move first" } else { "stay here, unless you add --move-volumes" };
            screen.notice(&format!("{}: its volumes {then}: {}", node.name, view::listed(&there)));
        }
        to_move.extend(there.into_iter().filter(|_| args.move_volumes));
    }
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    let names = names.join(", ");
    let what = match deadline {
        0 => format!("This kills all tasks on {names}"),
        _ => format!("This moves all tasks away from {names}, and kills those that are left after {}", text::span(deadline)),
    };
    context.confirm(&what, args.yes)?;
    if !to_move.is_empty() {
        move_volumes(context, &nodes, &to_move, args.detach, printed).await.map_err(|failure| match failure.exit {
            Exit::Detached | Exit::NotPermitted => failure,
            _ => failure.because(format!("nothing is drained; {names}: cordoned until `drover nodes resume`")),
        })?;
    }
    let body = DrainRequest { deadline: Some(format!("{deadline}ms")) };
    for node in &nodes {
        context.client.send(routes::DrainNode::at(&node.id), &body).await?;
    }
    let started = Instant::now();
    if !args.detach {
        wait_until_empty(context, &nodes, started).await?;
    }
    let ids: Vec<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    let (outcome, elapsed) = (if args.detach { "accepted" } else { "drained" }, text::millis(started.elapsed()));
    let value = json!({"apiVersion": "drover/v1", "outcome": outcome, "nodes": ids, "elapsedMs": elapsed});
    screen.object(&value, &names.replace(", ", "\n"), || match args.detach {
        true => format!("{names}: the drain has started\n"),
        false => format!("{names}: empty after {}, and cordoned\n", text::span(elapsed)),
    })?;
    screen.hint(&format!("after the maintenance: drover nodes resume {}", names.replace(',', "")));
    Ok(Exit::Ok)
}

/// Moves volumes to nodes that are not drained. The drain only starts afterwards, so that an instance whose move fails keeps running.
async fn move_volumes(
    context: &CommandContext,
    nodes: &[&Node],
    volumes: &[Volume],
    detach: bool,
    mut printed: BTreeSet<String>,
) -> Result<(), Failure> {
    // Cordoning would end a drain that is in progress.
    for node in nodes.iter().filter(|node| node.cordon.is_none()) {
        context.client.call(routes::CordonNode::at(&node.id)).await?;
    }
    let mut moving: Vec<Volume> = volumes.iter().filter(|volume| volume.transfer.is_some()).cloned().collect();
    for volume in volumes {
        if moving.iter().all(|other| other.id != volume.id) {
            moving.extend(moves::start(context, &volume.id, &MoveRequest::default(), &mut printed).await?);
        }
    }
    if detach { Ok(()) } else { moves::wait(context, &moving).await.map(|_| ()) }
}

/// What leaves a node, one line for each kind of task, and one for each app whose instances do not all fit on other nodes.
pub(super) fn describe(preview: &DrainPreview, style: Style) -> String {
    let DrainPreview { node, apps, more_apps, jobs, framework_tasks, waits_for, .. } = preview;
    let moving: u32 = apps.iter().map(|app| app.instances.saturating_sub(app.immovable)).sum();
    let mut lines = Vec::new();
    if moving > 0 {
        let more = match more_apps {
            0 => String::new(),
            n => format!(", and those of {}", text::count(u64::from(*n), "more app")),
        };
        lines.push(format!("{} can move to other nodes{more}", text::count(u64::from(moving), "instance")));
    }
    for app in apps.iter().filter(|app| app.immovable > 0) {
        let because = app.because.as_ref().map(|because| format!(" ({because})")).unwrap_or_default();
        let then = match app.falls_below_minimum() {
            true => style.paint(Color::Red, &format!("{} up, at least {} needed", app.remaining, app.minimum)),
            false => format!("{} up", app.remaining),
        };
        let share = format!("{} of {}", app.immovable, app.instances);
        lines.push(format!("{}: {share} cannot move{because}; stopped last, then {then}", app.app));
    }
    for app in apps.iter().filter(|app| app.instances > app.immovable) {
        let behind = |paths| format!("{}: its data in {paths} stays here, and is missing where it moves", app.app);
        lines.extend(app.data.as_ref().map(|paths| style.paint(Color::Red, &behind(paths))));
    }
    lines.extend(apps.iter().filter_map(|app| app.warning.clone()));
    if !jobs.is_empty() {
        lines.push(format!("runs that may finish until the deadline: {}", jobs.join(", ")));
    }
    if *framework_tasks > 0 {
        lines.push(format!("tasks of frameworks, which are killed immediately: {framework_tasks}"));
    }
    if !preview.every_node.is_empty() {
        lines.push(format!("stopped last, and started again when the node is resumed: {}", preview.every_node.join(", ")));
    }
    lines.extend(waits_for.as_ref().map(|awaited| format!("the drain waits for {awaited}")));
    if lines.is_empty() {
        lines.push("no tasks".to_owned());
    }
    lines.into_iter().map(|line| format!("{node}: {line}\n")).collect()
}

/// Prints the progress until no node has a task.
async fn wait_until_empty(context: &CommandContext, nodes: &[&Node], started: Instant) -> Result<(), Failure> {
    let mut wait = Wait {
        context,
        left: nodes.iter().map(|node| (*node, None)).collect(),
        started,
        progress_at: started,
        reason_at: None,
    };
    let draining = poll(&context.screen, POLL_INTERVAL, async || Ok(wait.update().await?.then_some(())));
    detachable(&context.screen, "the drain continues in the cluster", draining).await
}

/// The nodes that are not empty yet.
struct Wait<'a> {
    context: &'a CommandContext,
    /// Each with its number of tasks at the last read.
    left: Vec<(&'a Node, Option<u32>)>,
    started: Instant,
    progress_at: Instant,
    reason_at: Option<Instant>,
}

impl Wait<'_> {
    /// Reads the nodes once. Returns whether all are empty.
    async fn update(&mut self) -> Result<bool, Failure> {
        for (node, tasks) in &mut self.left {
            let nodes = self.context.client.read(routes::ListNodes::at().with("search", &node.id)).await?;
            let found = nodes.nodes.into_iter().find(|found| found.id == node.id);
            let is_drained = |found: &Node| found.cordon.is_some_and(|cordon| cordon.state != CordonState::Cordoned);
            if found.as_ref().is_some_and(|found| !is_drained(found)) {
                let failure = Failure::new(Exit::Failed, format!("another command has ended the drain of {}", node.name));
                return Err(failure.remedy(format!("drover nodes show {}", node.name)));
            }
            // A node that was removed has no tasks.
            let now = found.map_or(0, |found| found.tasks);
            if tasks.replace(now) != Some(now) {
                let (left, elapsed) = (text::count(u64::from(now), "task"), text::span(text::millis(self.started.elapsed())));
                self.context.screen.notice(&format!("{}  {left} left  {elapsed}", node.name));
                self.progress_at = Instant::now();
            }
        }
        self.left.retain(|(_, tasks)| *tasks != Some(0));
        self.print_reason().await;
        Ok(self.left.is_empty())
    }

    /// Prints what the tasks wait for, if there has been no progress for some time.
    async fn print_reason(&mut self) {
        let is_due = self.reason_at.is_none_or(|at| at.elapsed() >= REASON_INTERVAL);
        if !is_due || self.progress_at.elapsed() < REASON_AFTER {
            return;
        }
        self.reason_at = Some(Instant::now());
        for (node, _) in &self.left {
            // Without a response, continue to wait.
            if let Ok(mut preview) = self.context.client.read(routes::PreviewDrain::at(&node.id)).await {
                // The warnings came before the confirmation.
                preview.apps.iter_mut().for_each(|app| app.warning = None);
                self.context.screen.message(&describe(&preview, self.context.screen.err));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;

    #[test]
    fn the_preview_names_what_does_not_fit_elsewhere() {
        let preview = |value| describe(&serde_json::from_value(value).unwrap(), PLAIN);
        assert_eq!(
            preview(json!({
                "apiVersion": "drover/v1", "node": "n07", "jobs": ["etl", "report"], "frameworkTasks": 1,
                "waitsFor": "a run of etl to finish",
                "apps": [
                    {"app": "/db", "instances": 1, "immovable": 1, "because": "needs 16 GiB, n04 has 11.2 GiB", "remaining": 0, "minimum": 1, "warning": "/api depends on /db"},
                    {"app": "/api", "instances": 3, "immovable": 1, "remaining": 4, "minimum": 4},
                    {"app": "/web", "instances": 2, "remaining": 2, "minimum": 2, "data": "/srv/web"},
                ],
            })),
            "\
n07: 4 instances can move to other nodes
n07: /db: 1 of 1 cannot move (needs 16 GiB, n04 has 11.2 GiB); stopped last, then 0 up, at least 1 needed
n07: /api: 1 of 3 cannot move; stopped last, then 4 up
n07: /web: its data in /srv/web stays here, and is missing where it moves
n07: /api depends on /db
n07: runs that may finish until the deadline: etl, report
n07: tasks of frameworks, which are killed immediately: 1
n07: the drain waits for a run of etl to finish
"
        );
        assert_eq!(preview(json!({"apiVersion": "drover/v1", "node": "n07", "apps": []})), "n07: no tasks\n");
    }
}
