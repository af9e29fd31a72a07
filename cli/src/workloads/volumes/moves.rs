//! `drover volumes move`: starts a move, and follows it. The masters carry it out.

use super::progress::Progress;
use super::view;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::{detachable, poll};
use drover_api::drover::{MoveRequest, Volume, Volumes};
use drover_api::routes;
use futures_util::future::join_all;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;

/// Interval between two reads of a volume.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, clap::Args)]
pub(crate) struct MoveArgs {
    /// `OWNER:NAME[:INSTANCE]`, or its id
    volume: String,
    /// The complete name or id of a node [default: the best one that fits]
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    /// Return as soon as the move has started
    #[arg(long, visible_alias = "no-block")]
    detach: bool,
    /// Only show what would move, and where to
    #[arg(long)]
    dry_run: bool,
    /// Cancel its move or import. It stays as it was
    #[arg(long, conflicts_with_all = ["to", "detach", "dry_run"])]
    cancel: bool,
}

pub(super) async fn run(context: &CommandContext, args: MoveArgs) -> Result<(), Failure> {
    let screen = &context.screen;
    if args.cancel {
        let reply = context.client.call(routes::CancelMove::at(&args.volume)).await?;
        let Volume { reference, node, .. } = reply.decode()?.volume;
        return screen.object(&reply.json, &reference, || format!("{reference} stays as it was, on {node}\n"));
    }
    let request = MoveRequest { to: args.to, dry_run: args.dry_run };
    let mut volumes = start(context, &args.volume, &request, &mut BTreeSet::new()).await?;
    let is_waited_for = !args.detach && !args.dry_run;
    if is_waited_for {
        volumes = wait(context, &volumes).await?;
    }
    let names: Vec<&str> = volumes.iter().map(|volume| volume.reference.as_str()).collect();
    let arrived =
        volumes.iter().filter(|_| is_waited_for).map(|volume| format!("{} is on {}\n", volume.reference, volume.node));
    screen.object(&json!({"apiVersion": "drover/v1", "volumes": volumes}), &names.join("\n"), || arrived.collect())
}

/// Requests a move. Returns the volumes that move together. `printed`: the warnings that the command has printed so far.
pub(crate) async fn start(
    context: &CommandContext,
    volume: &str,
    request: &MoveRequest,
    printed: &mut BTreeSet<String>,
) -> Result<Vec<Volume>, Failure> {
    let Volumes { volumes, mut warnings, .. } = context.client.send(routes::MoveVolume::at(volume), request).await?.decode()?;
    warnings.retain(|warning| printed.insert(warning.clone()));
    crate::warning::warn(&context.screen, &warnings);
    if let Some(transfer) = volumes.first().and_then(|volume| volume.transfer.as_ref()) {
        let verb = if request.dry_run { "would move" } else { "moving" };
        context.screen.notice(&format!("{verb} {} to {}", view::listed(&volumes), transfer.to));
    }
    Ok(volumes)
}

/// Prints the progress until all moves have ended. Returns the volumes on their new nodes.
pub(crate) async fn wait(context: &CommandContext, volumes: &[Volume]) -> Result<Vec<Volume>, Failure> {
    // Enough of them at a time for the moves that the leader runs at a time.
    let all = async {
        let mut results = Vec::new();
        for some in volumes.chunks(8) {
            results.extend(join_all(some.iter().map(|volume| wait_for_one(context, volume))).await);
        }
        results.into_iter().collect()
    };
    detachable(&context.screen, "the move continues in the cluster, until `drover volumes move VOLUME --cancel`", all).await
}

async fn wait_for_one(context: &CommandContext, before: &Volume) -> Result<Volume, Failure> {
    let mut progress = Progress::new(&context.screen, &before.reference);
    poll(&context.screen, POLL_INTERVAL, async || {
        match context.client.read(routes::ShowVolume::at(&before.id)).await?.volume {
            volume if volume.node_id != before.node_id => return Ok(Some(volume)),
            Volume { transfer: Some(transfer), .. } => progress.report(&transfer.step, || view::step(&transfer)),
            Volume { reference, node, last_error, .. } => {
                let failure = Failure::new(Exit::Failed, format!("{reference} was not moved, and is still on {node}"));
                return Err(last_error.into_iter().fold(failure, Failure::because));
            }
        }
        Ok(None)
    })
    .await
}
