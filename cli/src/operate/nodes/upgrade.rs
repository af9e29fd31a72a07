//! `drover nodes upgrade`: starts, follows, shows and cancels the upgrade of machines. The masters carry it out.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::{detachable, poll};
use crate::screen::{StatusDot, Table};
use crate::{text, warning};
use drover_api::drover::{Upgrade, UpgradeCancellation, UpgradeRequest, UpgradeStatus, UpgradedNode};
use drover_api::routes;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Interval between two reads of the upgrade.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// What a node waits for is printed after this time without another line about it.
const REASON_AFTER: Duration = Duration::from_secs(10);
/// Most nodes that the confirmation names.
const NAMES_MAX: usize = 50;

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("current").conflicts_with_all(
    ["nodes", "parallel", "reboot", "closure", "deadline", "timeout", "dry_run", "detach"]
))]
pub(crate) struct UpgradeArgs {
    /// Their complete names or ids [default: those with a --closure, or else all]
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// The largest number of nodes in a wave
    #[arg(long, value_name = "N", default_value_t = 1)]
    parallel: u32,
    /// Which nodes reboot. `needed`: those that have /run/reboot-required afterwards
    #[arg(long, value_name = "WHEN", default_value = "needed", value_parser = ["needed", "always", "never"])]
    reboot: String,
    /// The signed system in the Nix store that a NixOS node switches to. Once for each node
    #[arg(long, value_name = "NODE=PATH", value_parser = parse_closure)]
    closure: Vec<(String, String)>,
    /// When a drain kills runs, and the instances of apps that were not healthy at the start
    #[arg(long, value_name = "SPAN", default_value = "1h", value_parser = text::parse_span)]
    deadline: Duration,
    /// How long each step of a node may take. For a drain, it starts at the deadline
    #[arg(long, value_name = "SPAN", default_value = "30min", value_parser = text::parse_span)]
    timeout: Duration,
    /// Only check the nodes, and show their order
    #[arg(long)]
    dry_run: bool,
    /// Return as soon as the upgrade has started
    #[arg(long, visible_alias = "no-block")]
    detach: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show the upgrade in progress, or the last one
    #[arg(long, group = "current")]
    status: bool,
    /// Wait for the upgrade in progress
    #[arg(long, group = "current")]
    follow: bool,
    /// Start no further node. Those that are upgrading or rebooting finish
    #[arg(long, group = "current")]
    cancel: bool,
    /// With --cancel: do not wait for these either. They stay drained
    #[arg(long, requires = "cancel")]
    force: bool,
}

/// `drover nodes upgrade …`.
pub(crate) async fn run(context: &CommandContext, args: UpgradeArgs) -> Result<Exit, Failure> {
    if args.force && !args.cancel {
        return Err(Failure::new(Exit::Usage, "--force needs --cancel"));
    }
    if args.cancel {
        let reply = context.client.send(routes::CancelUpgrade::at(), &UpgradeCancellation { force: args.force }).await?;
        return print(context, &reply.decode()?);
    }
    if args.status || args.follow {
        let status = context.client.read(routes::ShowUpgrade::at()).await?;
        return if args.follow { follow(context, status).await } else { print(context, &status) };
    }
    let mut closures = BTreeMap::new();
    for (node, path) in args.closure {
        if closures.insert(node.clone(), path).is_some() {
            return Err(Failure::new(Exit::Usage, format!("--closure names {node} twice")));
        }
    }
    let span = |span: Duration| Some(format!("{}ms", text::millis(span)));
    let mut request = UpgradeRequest {
        nodes: args.nodes,
        closures,
        parallel: Some(args.parallel),
        reboot: Some(args.reboot),
        deadline: span(args.deadline),
        timeout: span(args.timeout),
        dry_run: true,
    };
    let preview = context.client.send(routes::StartUpgrade::at(), &request).await?.decode()?;
    warning::warn(&context.screen, &preview.warnings);
    let nodes: Vec<&UpgradedNode> = preview.upgrade.iter().flat_map(|upgrade| &upgrade.nodes).collect();
    let names = text::listed(nodes.iter().take(NAMES_MAX).map(|node| node.name.as_str()), nodes.len());
    let what = format!("This drains and upgrades {names}, {} at a time", args.parallel);
    if args.dry_run {
        return context.screen.object(&json!(preview), &names, || format!("{what}\n")).map(|()| Exit::Ok);
    }
    context.confirm(&what, args.yes)?;
    request.dry_run = false;
    let status = context.client.send(routes::StartUpgrade::at(), &request).await?.decode()?;
    if !args.detach {
        return follow(context, status).await;
    }
    context.screen.hint("to wait for it: drover nodes upgrade --follow");
    print(context, &status)
}

fn parse_closure(text: &str) -> Result<(String, String), String> {
    let (node, path) = text.split_once('=').ok_or("must be NODE=/nix/store/…")?;
    Ok((node.to_owned(), path.to_owned()))
}

/// Prints the steps of the nodes until the upgrade has finished.
async fn follow(context: &CommandContext, status: UpgradeStatus) -> Result<Exit, Failure> {
    let screen = &context.screen;
    let id = status.upgrade.ok_or_else(|| Failure::new(Exit::Failed, "there has been no upgrade"))?.id;
    // For each node: the step and the reason that were printed last, and when.
    let mut printed: BTreeMap<String, (String, Option<String>, Instant)> = BTreeMap::new();
    let upgrading = poll(screen, POLL_INTERVAL, async || {
        let status = context.client.read(routes::ShowUpgrade::at()).await?;
        let replaced = || Failure::new(Exit::Failed, "another upgrade has started").remedy("drover nodes upgrade --status");
        let upgrade = status.upgrade.as_ref().filter(|upgrade| upgrade.id == id).ok_or_else(replaced)?;
        if !upgrade.is_in_progress() {
            print(context, &status)?;
            return failure(upgrade).map_or(Ok(Some(Exit::Ok)), Err);
        }
        for node in &upgrade.nodes {
            let (step, reason, at) =
                printed.entry(node.id.clone()).or_insert_with(|| ("pending".to_owned(), None, Instant::now()));
            if *step != node.step {
                screen.notice(&format!("{}  {}", node.name, node.step));
                (*step, *reason, *at) = (node.step.clone(), None, Instant::now());
            } else if node.waits_for.is_some() && *reason != node.waits_for && at.elapsed() >= REASON_AFTER {
                screen.notice(&format!("{}  {}, {}", node.name, node.step, details(node)));
                (*reason, *at) = (node.waits_for.clone(), Instant::now());
            }
        }
        Ok(None)
    });
    detachable(screen, "the upgrade continues in the cluster", upgrading).await
}

fn print(context: &CommandContext, status: &UpgradeStatus) -> Result<Exit, Failure> {
    let screen = &context.screen;
    let id = status.upgrade.as_ref().map_or("", |upgrade| upgrade.id.as_str());
    screen.object(&json!(status), id, || {
        let Some(upgrade) = &status.upgrade else { return "There has been no upgrade of nodes.\n".to_owned() };
        let mut table = Table::new(&["NODE", "STEP", "SINCE", "DETAILS"]);
        let mut logs = String::new();
        for node in &upgrade.nodes {
            let dot = match node.step.as_str() {
                "pending" => StatusDot::Off,
                "done" => StatusDot::Good,
                "failed" => StatusDot::Bad,
                _ => StatusDot::Busy,
            };
            table.row(
                Some(dot),
                vec![node.name.clone(), node.step.clone(), text::relative(node.since, screen.now()), details(node)],
            );
            logs.extend(node.log.iter().map(|line| format!("{}: {line}\n", node.name)));
        }
        let done = upgrade.nodes.iter().filter(|node| node.step == "done").count();
        let (all, table) = (text::count(upgrade.nodes.len() as u64, "node"), table.render(screen.out, true));
        format!("upgrade {}: {done} of {all} done\n{table}{logs}", upgrade.state)
    })?;
    Ok(Exit::Ok)
}

fn details(node: &UpgradedNode) -> String {
    match (&node.reason, &node.waits_for) {
        (Some(reason), _) => reason.clone(),
        (_, Some(awaited)) => format!("waits for {awaited}"),
        _ if node.rebooted => "rebooted".to_owned(),
        _ if node.needs_reboot && node.step == "done" => "needs a reboot".to_owned(),
        _ => String::new(),
    }
}

/// Why a finished upgrade has not succeeded, and how to continue.
fn failure(upgrade: &Upgrade) -> Option<Failure> {
    let left: Vec<&UpgradedNode> = upgrade.nodes.iter().filter(|node| node.step != "done").collect();
    if left.is_empty() {
        return None;
    }
    let mut failure =
        Failure::new(Exit::Failed, format!("the upgrade has stopped with {} left", text::count(left.len() as u64, "node")));
    if upgrade.state == "cancelled" {
        failure = failure.because("it was cancelled");
    }
    for node in &left {
        let (Some(step), Some(reason)) = (&node.failed_step, &node.reason) else { continue };
        failure = failure.because(format!("{} has failed while it was {step}: {reason}", node.name));
        if node.drained {
            failure = failure.because(format!(
                "{0} stays drained until its next upgrade, or `drover nodes resume {0}`; see `journalctl -u droverd-upgrade` there",
                node.name
            ));
        }
    }
    let argument = |node: &&UpgradedNode| match &node.closure {
        Some(closure) => format!(" {0} --closure {0}={closure}", node.name),
        None => format!(" {}", node.name),
    };
    let reboot = if upgrade.reboot == "needed" { String::new() } else { format!(" --reboot {}", upgrade.reboot) };
    Some(failure.remedy(format!(
        "drover nodes upgrade{}{reboot}   # continues with them",
        left.iter().map(argument).collect::<String>()
    )))
}
