//! `drover images`: the OCI images on nodes. Each node gets requests of its own, a few nodes at a time.

use crate::client::calls::Reply;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::poll;
use crate::names::exact_node;
use crate::screen::{Format, Listing, Table};
use crate::text;
use crate::warning::warn;
use drover_api::drover::{ImageOperation, Images, Node, NodeState, PlannedPull, PullRequest, code};
use drover_api::routes;
use futures_util::{StreamExt, stream};
use itertools::Itertools;
use serde::Serialize;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// Time between two requests for the state of a pull or a prune, and between two lines about the progress on one node.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// How long a node or the leader may be unavailable during a pull or a prune.
const UNAVAILABLE_MAX: Duration = Duration::from_secs(30);

/// How many nodes get requests at a time, by default.
const PARALLEL_DEFAULT: u8 = 16;

/// How many images a node pulls at a time before a change.
const PULLS_PER_NODE: usize = 4;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ImagesCommand {
    /// List the images that nodes have
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover images list
  drover images list --node n07 -o wide    with complete digests"
    )]
    List(Selection),
    /// Pull an image on nodes, so that tasks start without waiting for it
    #[command(after_help = "\
Examples:
  drover images pull nginx:1.27
  drover images pull registry.example/shop/web:3 --node n07 --node n08

The registry is asked even if a node has the image. After ^C, the pulls that have begun continue.")]
    Pull {
        /// The name of the image, with its registry and its tag or digest as in a definition
        image: String,
        #[command(flatten)]
        selection: Selection,
        /// How long to wait for each node
        #[arg(long, value_name = "SPAN", default_value = "1h", value_parser = text::parse_span)]
        timeout: Duration,
    },
    /// Remove the images that no task uses
    #[command(after_help = "\
Examples:
  drover images prune --node n07
  drover images prune --yes

This includes the images of jobs between their runs. They are pulled again when a task needs them.")]
    Prune {
        #[command(flatten)]
        selection: Selection,
        /// How long to wait for each node
        #[arg(long, value_name = "SPAN", default_value = "10min", value_parser = text::parse_span)]
        timeout: Duration,
        /// Do not ask for confirmation, which is needed without --node
        #[arg(short, long)]
        yes: bool,
    },
}

/// The nodes of a command.
#[derive(Debug, clap::Args)]
pub(crate) struct Selection {
    /// The complete name or id of a node; may be repeated [default: all nodes that run images]
    #[arg(long = "node", value_name = "NODE")]
    nodes: Vec<String>,
    /// How many nodes at a time, at most 32
    #[arg(long, value_name = "N", default_value_t = PARALLEL_DEFAULT, value_parser = clap::value_parser!(u8).range(1..=32))]
    parallel: u8,
}

/// `drover images …`.
pub(crate) async fn run(context: &CommandContext, command: ImagesCommand) -> Result<Exit, Failure> {
    match command {
        ImagesCommand::List(selection) => list(context, &selection).await,
        ImagesCommand::Pull { image, selection, timeout } => {
            let request = PullRequest { image };
            let start = async |node: &Node| context.client.send(routes::PullImage::at(&node.id), &request).await;
            operate(context, &selection, "pull", start, timeout).await
        }
        ImagesCommand::Prune { selection, timeout, yes } => {
            context.confirm("all nodes remove the images that no task uses", yes || !selection.nodes.is_empty())?;
            let start = async |node: &Node| context.client.call(routes::PruneImages::at(&node.id)).await;
            operate(context, &selection, "prune", start, timeout).await
        }
    }
}

/// Has nodes pull the images of a plan side by side, unless they have them. If a node cannot be asked, the change continues: it may be
/// the repair.
pub(crate) async fn pull_before_change(
    context: &CommandContext,
    pulls: &[PlannedPull],
    timeout: Duration,
) -> Result<(), Failure> {
    let (client, failed) = (&context.client, RefCell::new(BTreeSet::new()));
    let not_asked = |node: &Node, what: &str, Failure { error, .. }| {
        warn(&context.screen, &[format!("{} was not asked for {what} before the change: {error}", node.name)]);
    };
    let pull = async |node: &Node, image: &String| {
        let started = client.send(routes::PullImage::at(&node.id), &PullRequest { image: image.clone() }).await;
        match started.and_then(|reply| reply.decode()) {
            Ok(started) => {
                context.screen.notice(&format!("{}: pulling {image}", node.name));
                wait_at_most(context, node, started, "pull", timeout)
                    .await
                    .inspect_err(|_| _ = failed.borrow_mut().insert(image.clone()))?;
            }
            Err(failure) => not_asked(node, image, failure),
        }
        Ok::<_, Failure>(())
    };
    let run = async |node: &Node| {
        let mut own: Vec<&PlannedPull> = pulls.iter().filter(|pull| pull.nodes.contains(&node.id)).collect();
        if own.iter().any(|pull| !pull.force) {
            match client.read(routes::ListImages::at(&node.id)).await {
                Ok(listed) => {
                    own.retain(|pull| pull.force || !listed.images.iter().any(|it| it.references.contains(&pull.image)))
                }
                Err(failure) => {
                    not_asked(node, &own.extract_if(.., |pull| !pull.force).map(|pull| &pull.image).join(", "), failure)
                }
            }
        }
        let results: Vec<_> = stream::iter(own).map(|own| pull(node, &own.image)).buffered(PULLS_PER_NODE).collect().await;
        results.into_iter().collect::<Result<(), Failure>>()
    };
    let nodes: Vec<String> = pulls.iter().flat_map(|pull| &pull.nodes).unique().cloned().collect();
    if nodes.is_empty() {
        return Ok(());
    }
    let results = on_nodes(context, &Selection { nodes, parallel: PARALLEL_DEFAULT }, run).await;
    results.and_then(|(_, exit)| exit).map(drop).map_err(|failure| {
        let images = match failed.borrow().iter().collect_vec().as_slice() {
            [] => "the images were".to_owned(),
            [image] => format!("{image} was"),
            several => format!("{} were", several.iter().join(", ")),
        };
        Failure { error: format!("{images} not pulled: {}; nothing was changed", failure.error), ..failure }
    })
}

async fn list(context: &CommandContext, selection: &Selection) -> Result<Exit, Failure> {
    let read = async |node: &Node| context.client.read(routes::ListImages::at(&node.id)).await;
    let (lists, exit) = on_nodes(context, selection, read).await?;
    let screen = &context.screen;
    let mut table = Table::new(&["NODE", "IMAGE", "DIGEST", "SIZE", "LAST USE"]);
    let (mut items, mut names) = (Vec::new(), Vec::new());
    for (node, Images { images, more, .. }) in &lists {
        for image in images {
            let references =
                if image.references.is_empty() { screen.out.none().to_owned() } else { image.references.join(", ") };
            let digest = if screen.format == Format::Wide { image.digest.clone() } else { short(&image.digest) };
            let last_use = if image.in_use { "in use".to_owned() } else { text::relative(image.last_used, screen.now()) };
            table.row(None, vec![node.clone(), references, digest, text::size(image.size_bytes), last_use]);
            names.push(image.references.first().unwrap_or(&image.digest).clone());
            items.push(with_node(image, node));
        }
        if *more > 0 {
            screen.notice(&format!("{node} has {more} more, which were used longer ago"));
        }
    }
    screen.list(&Listing { kind: "images", items: &items, names, table, empty: "No images." })?;
    exit
}

/// Runs a pull or a prune. `action`: the last part of the path.
async fn operate(
    context: &CommandContext,
    selection: &Selection,
    action: &str,
    start: impl AsyncFn(&Node) -> Result<Reply<ImageOperation>, Failure>,
    timeout: Duration,
) -> Result<Exit, Failure> {
    let run = async |node: &Node| wait_at_most(context, node, start(node).await?.decode()?, action, timeout).await;
    let (operations, exit) = on_nodes(context, selection, run).await?;
    let mut table = Table::new(&["NODE", "RESULT"]);
    for (node, ImageOperation { image, digests, .. }) in &operations {
        let result = match (image, digests.first()) {
            (Some(image), Some(digest)) => format!("{image} is {}", short(digest)),
            _ => format!("removed {}", text::count(digests.len() as u64, "image")),
        };
        table.row(None, vec![node.clone(), result]);
    }
    let items: Vec<Value> = operations.iter().map(|(node, operation)| with_node(operation, node)).collect();
    let names = operations.into_iter().map(|(node, _)| node).collect();
    context.screen.list(&Listing { kind: "operations", items: &items, names, table, empty: "" })?;
    exit
}

async fn wait_at_most(
    context: &CommandContext,
    node: &Node,
    started: ImageOperation,
    action: &str,
    timeout: Duration,
) -> Result<ImageOperation, Failure> {
    let late = || Failure::new(Exit::TimedOut, format!("the {action} has not ended in time; it continues"));
    tokio::time::timeout(timeout, wait(context, node, started)).await.map_err(|_| late())?
}

/// Waits until an operation has succeeded.
async fn wait(context: &CommandContext, node: &Node, mut operation: ImageOperation) -> Result<ImageOperation, Failure> {
    let (mut answered_at, mut printed_at) = (Instant::now(), Instant::now());
    if !operation.done {
        let read = async || {
            let current = match context.client.read(routes::ShowImageOperation::at(&node.id, &operation.id)).await {
                Err(failure) if answered_at.elapsed() >= UNAVAILABLE_MAX => return Ok(Some(Err(failure))),
                current => current?,
            };
            answered_at = Instant::now();
            if let Some(progress) = current.progress.filter(|_| printed_at.elapsed() >= PROGRESS_INTERVAL) {
                printed_at = Instant::now();
                context.screen.notice(&format!("{}: {progress}", node.name));
            }
            Ok(current.done.then_some(Ok(current)))
        };
        operation = poll(&context.screen, POLL_INTERVAL, read).await??;
    }
    operation.error.take().map_or(Ok(operation), |error| Err(Failure::new(Exit::Failed, error)))
}

/// The names of the nodes on which a request has succeeded, with its results, and how the command ends after it has printed them.
type Results<T> = (Vec<(String, T)>, Result<Exit, Failure>);

/// Runs a request for each selected node. Fails if it succeeds on none.
async fn on_nodes<T>(
    context: &CommandContext,
    selection: &Selection,
    request: impl AsyncFn(&Node) -> Result<T, Failure>,
) -> Result<Results<T>, Failure> {
    let all = context.client.read(routes::ListNodes::at()).await?;
    let is_all = selection.nodes.is_empty();
    let named = selection.nodes.iter().map(|text| exact_node(&all.nodes, text, |node| node.state == NodeState::Up));
    let named = named.collect::<Result<Vec<_>, _>>()?;
    let is_selected =
        |node: &&Node| if is_all { node.state != NodeState::Gone } else { named.iter().any(|one| one.id == node.id) };
    let requests = all.nodes.iter().filter(is_selected).map(async |node| (node.name.clone(), request(node).await));
    let mut results = stream::iter(requests).buffer_unordered(selection.parallel.into());
    let (mut succeeded, mut failed) = (Vec::new(), Vec::new());
    while let Some((node, result)) = results.next().await {
        match result {
            Ok(value) => succeeded.push((node, value)),
            // It runs no images.
            Err(failure) if is_all && failure.code.as_deref() == Some(code::CONFLICT) => {}
            // All other nodes would have the same result.
            Err(failure) if matches!(failure.exit, Exit::Usage | Exit::NotPermitted) => return Err(failure),
            Err(failure) => failed.push((node, failure)),
        }
    }
    succeeded.sort_by(|a, b| a.0.cmp(&b.0));
    failed.sort_by(|a, b| a.0.cmp(&b.0));
    match (summarize(&failed, succeeded.len()), succeeded.is_empty()) {
        (None, true) => {
            Err(Failure::new(Exit::Failed, "no node runs images").because("a node needs crun when its agent starts"))
        }
        (Some(failure), true) => Err(failure),
        (failure, false) => Ok((succeeded, failure.map_or(Ok(Exit::Ok), Err))),
    }
}

/// One failure with a line for each node that has failed. `None` if none has.
fn summarize(failed: &[(String, Failure)], succeeded: usize) -> Option<Failure> {
    let exit = if failed.iter().all(|(_, failure)| failure.exit == Exit::TimedOut) { Exit::TimedOut } else { Exit::Failed };
    let nodes = text::count((failed.len() + succeeded) as u64, "node");
    let mut summary = Failure::new(exit, format!("no success on {} of {nodes}", failed.len()));
    for (node, Failure { error, because, .. }) in failed {
        let because: String = because.iter().map(|line| format!("; {line}")).collect();
        summary = summary.because(format!("{node}: {error}{because}"));
    }
    (!failed.is_empty()).then_some(summary)
}

/// The first 12 digits of a digest.
fn short(digest: &str) -> String {
    digest.trim_start_matches("sha256:").chars().take(12).collect()
}

fn with_node(item: &impl Serialize, node: &str) -> Value {
    let mut item = json!(item);
    item["node"] = node.into();
    item
}
