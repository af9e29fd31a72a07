//! `drover backups restore`: shows what would be restored, and restores exactly that.

use super::{comeback, follow};
use crate::client::PREVIOUS_VERSION;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::poll;
use crate::setup::from_backups::time;
use crate::text;
use crate::workloads::apps::rebalance::spread_crowded;
use drover_api::drover::{BackupOperation, BackupState, Node, NodeRemoval, NodeState, RestoreRequest};
use drover_api::routes;
use futures_util::{StreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long `--all` waits until each node has connected to the leader or is unreachable, and how often it asks.
const NODES_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// After this time it says what it waits for.
const NOTICE_AFTER: Duration = Duration::from_secs(5);

/// How many apps and jobs `--all` restores at a time.
const PARALLEL: usize = 4;

#[derive(Debug, clap::Args)]
pub(crate) struct RestoreArgs {
    /// An app with all its instances, `APP:INSTANCE`, or a job
    #[arg(required_unless_present = "all")]
    name: Option<String>,
    /// Every instance whose node is lost
    #[arg(long, conflicts_with_all = ["name", "into", "node"])]
    all: bool,
    /// The newest backup up to this time: `10:30`, `2027-03-01 09:00`, `2h ago` [default: the newest of all]
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    /// The complete name or id of a node [default: that of the volumes if it is up, otherwise the best one that fits]
    #[arg(long)]
    node: Option<String>,
    /// The app or job that gets the data [default: the same]
    #[arg(long, value_name = "NAME")]
    into: Option<String>,
    /// Also consider the backups that another copy of this cluster has made meanwhile
    #[arg(long)]
    of_any_cluster: bool,
    /// Only show which backup would be restored, and where
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Return when the volumes are switched, without waiting until their instances are up
    #[arg(long)]
    no_wait: bool,
    /// How long to wait for the instances after the switch
    #[arg(long, value_name = "SPAN", default_value = "5min", value_parser = text::parse_span, conflicts_with = "no_wait")]
    timeout: Duration,
}

/// What `--all` stands for.
#[derive(Default)]
struct Lost {
    /// The instances whose nodes are lost.
    names: Vec<String>,
    /// The nodes whose names other machines have taken.
    replaced_nodes: Vec<Node>,
    /// The apps and jobs that write paths of nodes.
    with_paths: BTreeSet<String>,
}

pub(super) async fn run(context: &CommandContext, args: RestoreArgs) -> Result<(), Failure> {
    let (client, screen) = (&context.client, &context.screen);
    let at = args.at.as_deref().map(|at| time(context, at)).transpose()?;
    let Lost { names, replaced_nodes, with_paths } = match &args.name {
        Some(name) => Lost { names: vec![name.clone()], ..Lost::default() },
        None => lost(context).await?,
    };
    let (mut requests, mut planned, mut failures) = (Vec::new(), Vec::new(), Vec::new());
    // A plan takes seconds, in which restic lists the backups.
    let needs_plan = args.dry_run || args.all || !args.yes;
    // Masters of 0.2.0 reject the nodes of a plan.
    let keeps_nodes = needs_plan && client.read(routes::ShowStatus::at()).await?.version > PREVIOUS_VERSION;
    let nodes_of = |operations: &[BackupOperation]| -> BTreeMap<String, String> {
        operations.iter().filter(|_| keeps_nodes).filter_map(|one| Some((one.name.clone(), one.node.clone()?))).collect()
    };
    for name in names {
        let (into, node) = (args.into.clone(), args.node.clone());
        let request = RestoreRequest {
            name,
            into,
            at,
            node,
            planned: nodes_of(&planned),
            of_any_cluster: args.of_any_cluster,
            dry_run: needs_plan,
        };
        if !needs_plan {
            requests.push(request);
            continue;
        }
        match client.send(routes::RestoreBackup::at(), &request).await.and_then(|reply| reply.decode()) {
            Ok(plan) => {
                // A backup that is made while the user reads may have what they want to undo.
                let at = plan.operations.iter().filter_map(|operation| Some(operation.backup?.at)).max();
                requests.push(RestoreRequest { at, planned: nodes_of(&plan.operations), dry_run: false, ..request });
                planned.extend(plan.operations);
            }
            Err(failure) if args.all => failures.push(failure),
            Err(failure) => return Err(failure),
        }
    }
    let mut steps: Vec<String> = planned.iter().map(|operation| describe(context, operation)).collect();
    steps.extend(replaced_nodes.iter().map(|Node { name, .. }| {
        format!("the former node {name} will be removed. If the new {name} has its disk, that has newer data: see `drover volumes show` first")
    }));
    if !replaced_nodes.is_empty() && !with_paths.is_empty() {
        let owners = text::listed(with_paths.iter().take(5).map(String::as_str), with_paths.len());
        steps.push(format!("no backup has the paths of nodes that {owners} wrote. If they were on a removed node, they can start without that data"));
    }
    if args.all && steps.is_empty() && failures.is_empty() {
        screen.notice("no instance with a backup waits for a lost node");
    }
    if args.dry_run {
        let value = serde_json::json!({"apiVersion": "drover/v1", "operations": planned});
        screen.object(&value, "", || steps.iter().map(|step| format!("{step}\n")).collect())?;
        return all_of(failures);
    }
    if !steps.is_empty() {
        steps.iter().for_each(|step| screen.notice(step));
        context.confirm(
            "This replaces the volumes of these instances, and restarts them; a node that is lost must be off",
            args.yes,
        )?;
    }
    let restore = async |request: &RestoreRequest| {
        let started = match client.send(routes::RestoreBackup::at(), request).await.and_then(|reply| reply.decode()) {
            Ok(started) => started.operations,
            Err(failure) => return Ok(Err(failure)),
        };
        started.iter().filter(|_| !needs_plan).for_each(|one| screen.notice(&describe(context, one)));
        follow::wait(context, started).await.map(Ok)
    };
    // Without the nodes of the plan, each must be placed beside the data of those before it.
    let mut results = stream::iter(&requests).map(restore).buffer_unordered(if keeps_nodes { PARALLEL } else { 1 });
    let mut finished = Vec::new();
    while let Some(result) = results.next().await {
        match result? {
            Ok(operations) => finished.extend(operations),
            Err(failure) => failures.push(failure),
        }
    }
    finished.sort_by(|a: &BackupOperation, b| a.name.cmp(&b.name));
    for node in &replaced_nodes {
        failures.extend(client.send(routes::RemoveNode::at(&node.id), &NodeRemoval { force: true }).await.err());
    }
    failures.extend(follow::report(context, &finished).err());
    if !args.no_wait {
        failures.extend(comeback::wait(context, &finished, args.timeout).await.err());
    }
    if args.all
        && !args.no_wait
        && !finished.is_empty()
        && failures.is_empty()
        && let Err(failure) = spread_crowded(context, args.timeout).await
    {
        screen.notice(&format!("warning: the data is restored, but {}", failure.error));
    }
    if !finished.is_empty() {
        screen.hint("next: drover volumes list   # delete the superseded copies when you no longer need them");
    }
    all_of(failures)
}

async fn lost(context: &CommandContext) -> Result<Lost, Failure> {
    let (started, mut has_waited) = (Instant::now(), false);
    let nodes = poll(&context.screen, POLL_INTERVAL, async || {
        let nodes = context.client.read(routes::ListNodes::at()).await?.nodes;
        // A node that has just crashed still counts as up, and a new leader first takes all nodes for up. So each has to show that it lives.
        let waited = started.elapsed();
        let is_unknown =
            |node: &Node| node.state == NodeState::Up && node.seen_ago_ms.is_none_or(|ms| Duration::from_millis(ms) >= waited);
        let is_known = !nodes.iter().any(is_unknown) || waited > NODES_TIMEOUT;
        if !is_known && waited > NOTICE_AFTER && !std::mem::replace(&mut has_waited, true) {
            context.screen.notice("waiting until all nodes have responded or are unreachable");
        }
        Ok(is_known.then_some(nodes))
    });
    let nodes = nodes.await?;
    let has_successor = |node: &&Node| nodes.iter().any(|other| other.name == node.name && other.state == NodeState::Up);
    let replaced_nodes = nodes.iter().filter(|node| node.state != NodeState::Up).filter(has_successor).cloned().collect();
    let mut by_owner: BTreeMap<String, Vec<_>> = BTreeMap::new();
    let mut with_paths = BTreeSet::new();
    for set in context.client.read(routes::ListBackups::at()).await?.backups {
        let owner = set.app.clone().unwrap_or_else(|| set.name.clone());
        with_paths.extend((!set.unsaved_paths.is_empty()).then(|| owner.clone()));
        if set.is_node_lost && set.state == BackupState::Off && set.generations.is_empty() {
            context.screen.notice(&format!("{} has `backup = false`, and waits for its node: drover volumes list", set.name));
        } else if set.is_node_lost && set.state == BackupState::Unsaved {
            let (name, paths) = (&set.name, set.unsaved_paths.join(" "));
            context.screen.notice(&format!(
                "{name} has its data in {paths}, which is not backed up, and waits for its node: drover why {owner}"
            ));
        } else {
            by_owner.entry(owner).or_default().push(set);
        }
    }
    // The instances of an app start together, if all are lost.
    let names = by_owner.into_iter().flat_map(|(owner, sets)| {
        match sets.iter().all(|set| set.is_node_lost && !set.generations.is_empty()) {
            true => vec![owner],
            false => sets.into_iter().filter(|set| set.is_node_lost).map(|set| set.name).collect(),
        }
    });
    Ok(Lost { names: names.collect(), replaced_nodes, with_paths })
}

fn describe(context: &CommandContext, BackupOperation { name, node, backup, message, .. }: &BackupOperation) -> String {
    let screen = &context.screen;
    let backup = backup.map(|it| {
        let at = text::instant(it.at, screen.now_zoned().time_zone());
        format!("{at} ({}, {})", text::relative(it.at, screen.now()), text::size(it.bytes))
    });
    let warning = message.as_ref().map(|warning| format!("; {warning}")).unwrap_or_default();
    format!("{name} gets the backup of {} on {}{warning}", backup.unwrap_or_default(), node.as_deref().unwrap_or_default())
}

fn all_of(mut failures: Vec<Failure>) -> Result<(), Failure> {
    if failures.len() <= 1 {
        return failures.pop().map_or(Ok(()), Err);
    }
    let reasons = failures.into_iter().flat_map(|failure| [failure.error].into_iter().chain(failure.because));
    Err(reasons.fold(Failure::new(Exit::Failed, "not everything was restored"), Failure::because))
}
