//! `drover volumes`: the volumes of apps and jobs.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::poll;
use crate::screen::{Format, Listing};
use crate::{names, text};
use archives::{ExportArgs, ImportArgs};
use drover_api::drover::{Volume, VolumeDetail, VolumeState};
use drover_api::routes;
use moves::MoveArgs;
use standby::PromoteArgs;
use std::time::Duration;

pub(crate) mod archives;
pub(crate) mod moves;
pub(crate) mod progress;
pub(crate) mod standby;
pub(crate) mod view;

/// How long `delete` waits for the node, and how often it asks.
const DELETE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, clap::Subcommand)]
pub(crate) enum VolumesCommand {
    /// List the volumes, also those of apps and jobs that no longer exist
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover volumes list
  drover volumes list /shop --node n07 -o wide"
    )]
    List {
        /// Only volumes that have this text in their name
        search: Option<String>,
        /// Only volumes on this node
        #[arg(long)]
        node: Option<String>,
    },
    /// Show one volume, with the progress of its move or import
    #[command(after_help = "\
Examples:
  drover volumes show /shop/db:data
  drover volumes show /shop/queue:log:2    of the instance with the number 2")]
    Show {
        /// `OWNER:NAME[:INSTANCE]`, or its id
        volume: String,
    },
    /// Write the content of a volume to a tar archive
    #[command(after_help = "\
Examples:
  drover volumes export /shop/db:data db.tar
  drover volumes export backup:dumps - | gzip > dumps.tar.gz

The command says how consistent the archive is. The file only gets its name when it is complete.")]
    Export(ExportArgs),
    /// Create a volume from a tar archive, or replace its content
    #[command(after_help = "\
Examples:
  drover volumes import /shop/db:data db.tar                       before the first start of the app
  drover volumes import /shop/db:data db.tar --replace
  drover volumes import /shop/db:data db.tar --replace --node n08  after the loss of its node
  drover volumes import /staging/db:data db.tar --replace --discard

The tasks that mount the volume are stopped meanwhile. Its content only changes when the whole archive is unpacked.
The former content stays as a superseded copy until you delete it, unless you add --discard.")]
    Import(ImportArgs),
    /// Move the volumes of an instance to another node, and the instance with them
    #[command(
        visible_alias = "mv",
        after_help = "\
Examples:
  drover volumes move /shop/db:data --to n08
  drover volumes move /shop/db:data --cancel
  drover volumes move /shop/db:data --to n07    n07 was removed, and has joined again: it takes its directory back

The data is copied while the instance runs. It is only stopped for the rest. After ^C, the move continues."
    )]
    Move(MoveArgs),
    /// Start an instance from its standby, after the loss of its node
    #[command(after_help = "\
Examples:
  drover volumes promote /shop/db --force         its node is unreachable, and you have made sure that it is off
  drover volumes promote /shop/queue:2 --dry-run  only show how old the standby of this instance is

What the instance has written since the last round is not in the standby. It stays on the old node, as a superseded copy.")]
    Promote(PromoteArgs),
    /// Choose which copy of a volume its tasks get; the others stay as superseded
    #[command(after_help = "\
Examples:
  drover volumes list /shop/db                   the volume and its copies
  drover volumes adopt /shop/db:data@c1f90ae7    restart its tasks with this copy
  drover volumes adopt /shop/db:data             keep the volume, although a copy was found")]
    Adopt {
        /// A copy as `drover volumes list` names it, or a volume
        volume: String,
    },
    /// Delete volumes with their data, permanently
    #[command(
        visible_alias = "rm",
        after_help = "\
Examples:
  drover volumes delete /shop/db:data
  drover volumes delete /shop/db:data@c1f90ae7   only this copy
  drover volumes delete /shop/db:data --force    its node and its backups are lost: the instance starts elsewhere, with an empty volume"
    )]
    Delete {
        /// `OWNER:NAME[:INSTANCE]`, or their ids
        #[arg(required = true, value_name = "VOLUME")]
        volumes: Vec<String>,
        /// Give the data up although its node is unreachable or was removed
        #[arg(long)]
        force: bool,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// `drover volumes …`.
pub(crate) async fn run(context: &CommandContext, command: VolumesCommand) -> Result<Exit, Failure> {
    match command {
        VolumesCommand::List { search, node } => list(context, search, node).await?,
        VolumesCommand::Show { volume } => {
            let reply = context.client.call(routes::ShowVolume::at(&volume)).await?;
            let (volume, screen) = (reply.decode()?.volume, &context.screen);
            screen.object(&reply.json, &volume.reference, || view::page(&volume, screen.out, screen.now()))?;
        }
        VolumesCommand::Export(args) => archives::export(context, args).await?,
        VolumesCommand::Import(args) => archives::import(context, args).await?,
        VolumesCommand::Move(args) => moves::run(context, args).await?,
        VolumesCommand::Promote(args) => standby::promote(context, args).await?,
        VolumesCommand::Adopt { volume } => {
            let reply = context.client.call(routes::AdoptVolume::at(&volume)).await?;
            let VolumeDetail { volume: Volume { reference, directory, node, .. }, superseded, .. } = reply.decode()?;
            let copies =
                superseded.iter().map(|copy| format!("what it replaces stays as {} on {}\n", copy.reference, copy.node));
            let lines = [format!("{reference} is the directory {directory} on {node}\n")].into_iter().chain(copies);
            context.screen.object(&reply.json, &reference, || lines.collect())?;
        }
        VolumesCommand::Delete { volumes, force, yes } => delete(context, &volumes, force, yes).await?,
    }
    Ok(Exit::Ok)
}

/// The volumes of an `app`, a `job` or a `node`, without directories that are being deleted.
pub(crate) async fn of(context: &CommandContext, kind: &str, name: &str) -> Result<Vec<Volume>, Failure> {
    // An upgrade drains nodes, also with masters that are too old to have volumes.
    let Some(reply) = context.client.find(routes::ListVolumes::at().with("copies", true).with(kind, name)).await? else {
        return Ok(Vec::new());
    };
    Ok(reply.decode()?.volumes.into_iter().filter(|volume| volume.state != VolumeState::Deleting).collect())
}

async fn list(context: &CommandContext, search: Option<String>, node: Option<String>) -> Result<(), Failure> {
    let node = match node {
        // A node that was removed is only known to its volumes.
        Some(node) => Some(names::node(context, &node).await.map_or(node, |found| found.id)),
        None => None,
    };
    let reply = context
        .client
        .call(routes::ListVolumes::at().with("copies", true).with_all("search", search).with_all("node", node))
        .await?;
    let (volumes, screen) = (reply.decode()?.volumes, &context.screen);
    screen.list(&Listing {
        kind: "volumes",
        names: volumes.iter().map(|volume| volume.reference.clone()).collect(),
        table: view::table(&volumes, screen.format == Format::Wide, screen.now()),
        items: reply.items("volumes"),
        empty: "No volumes.",
    })
}

async fn delete(context: &CommandContext, texts: &[String], force: bool, yes: bool) -> Result<(), Failure> {
    let mut volumes: Vec<Volume> = Vec::new();
    // All of them first, so that one that is unknown or in use changes nothing.
    for text in texts {
        let target = routes::DeleteVolume::at(text).with("force", force).with("dryRun", true);
        let volume = context.client.read(target).await?.volume;
        if volumes.iter().all(|other| other.id != volume.id) {
            volumes.push(volume);
        }
    }
    let found = volumes.iter().filter(|volume| volume.state == VolumeState::Found);
    let found: Vec<String> = found.map(|copy| format!("{} may have the newest data of its volume", copy.reference)).collect();
    crate::warning::warn(&context.screen, &found);
    let standbys = volumes.iter().filter_map(|volume| Some((&volume.reference, volume.standby.as_ref()?.node.as_ref()?)));
    let standbys: Vec<String> =
        standbys.map(|(volume, node)| format!("the standby of {volume} on {node} is deleted too")).collect();
    crate::warning::warn(&context.screen, &standbys);
    context.confirm(&format!("This permanently deletes the data of {}", view::listed(&volumes)), yes)?;
    for volume in &volumes {
        // By its id: the instance may have got a new volume of that name.
        context.client.call(routes::DeleteVolume::at(&volume.id).with("force", force)).await?;
    }
    for volume @ Volume { reference, node, .. } in &volumes {
        context.screen.notice(&match volume.state {
            VolumeState::Lost => format!("{reference} is given up; its data stays on the disk of {node}, which was removed"),
            VolumeState::Unreachable | VolumeState::Awaited => {
                format!("{reference} is given up; {node} deletes its data if it returns")
            }
            state if force && state.is_copy() => format!("{reference} is given up"),
            _ if is_deleted(context, volume).await => format!("{reference} is deleted"),
            _ => format!("{reference} is still being deleted on {node} after {}", text::span(text::millis(DELETE_TIMEOUT))),
        });
    }
    Ok(())
}

/// Deletes one volume without a question, and waits for its node.
pub(crate) async fn delete_and_wait(context: &CommandContext, id: &str) -> Result<(), Failure> {
    let volume = context.client.read(routes::DeleteVolume::at(id)).await?.volume;
    let late = || Failure::new(Exit::TimedOut, format!("{} has not finished deleting it", volume.node));
    is_deleted(context, &volume).await.then_some(()).ok_or_else(late)
}

/// Waits until the node has deleted the directory.
async fn is_deleted(context: &CommandContext, volume: &Volume) -> bool {
    let deleting = poll(&context.screen, POLL_INTERVAL, async || {
        let left = context.client.read(routes::ListVolumes::at().with("search", &volume.directory)).await?;
        // The first directory of a volume has the name of its id, so the search also finds the current one.
        Ok(left.volumes.iter().all(|other| other.directory != volume.directory).then_some(()))
    });
    matches!(tokio::time::timeout(DELETE_TIMEOUT, deleting).await, Ok(Ok(())))
}
