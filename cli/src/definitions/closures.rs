//! `drover closures` and `drover apply --push`: the store paths that the masters keep for the nodes.

use crate::context::CommandContext;
use crate::definitions::documents::Documents;
use crate::definitions::local_store;
use crate::definitions::sources::SourceArgs;
use crate::exit::{Exit, Failure};
use crate::screen::{Listing, StatusDot, Table};
use crate::text;
use crate::warning::warn;
use drover_api::closures::references_first;
use drover_api::drover::{Closure, ClosureOffer, Closures, PathInfo, code};
use drover_api::routes;
use drover_api::store_paths::in_text;
use itertools::Itertools;
use std::collections::HashSet;
use std::time::Duration;

/// Most uploads for one push. A new leader needs another one.
const UPLOADS_MAX: usize = 5;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ClosuresCommand {
    /// List the store paths that apps, jobs and tasks name, and whether the masters have their closures
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover closures list
  drover closures list --stale     those of the master that responds, instead of the leader's"
    )]
    List,
    /// Upload the store paths in definitions to the masters, with their dependencies, and apply nothing
    #[command(after_help = "\
It needs the role admin, and uploads only what the masters lack. They delete paths that nothing has named for an hour.

Examples:
  drover closures push .#prod
  drover closures push -f /etc/drover/apps.d     after the masters were restored from a backup")]
    Push(Box<SourceArgs>),
}

/// `drover closures …`.
pub(crate) async fn run(context: &CommandContext, command: ClosuresCommand) -> Result<Exit, Failure> {
    let ClosuresCommand::Push(sources) = command else { return list(context).await };
    let (documents, errors) = sources.read(&context.screen, true).await?;
    if !errors.is_empty() {
        return Err(errors.iter().fold(Failure::new(Exit::Usage, "the files are invalid"), Failure::because));
    }
    let offer = offer_of(context, &documents).await?;
    if offer.paths.is_empty() {
        context.screen.notice("there are no store paths to push");
        return Ok(Exit::Ok);
    }
    push(context, &offer).await.map(|()| Exit::Ok)
}

/// As [`push_if_possible`], with a timeout. A repetition continues the push.
pub(crate) async fn push_within(context: &CommandContext, documents: &Documents, timeout: Duration) -> Result<(), Failure> {
    tokio::time::timeout(timeout, push_if_possible(context, documents)).await.unwrap_or_else(|_| {
        let error =
            format!("the store paths are not pushed after {}, and nothing was applied", text::span(text::millis(timeout)));
        Err(Failure::new(Exit::TimedOut, error).remedy("repeat the command, which continues the push, or raise --timeout"))
    })
}

/// Pushes the closures of definitions that are about to be applied. If this client, machine or cluster cannot do that, it warns: the
/// nodes may have other sources.
async fn push_if_possible(context: &CommandContext, documents: &Documents) -> Result<(), Failure> {
    let why = match offer_of(context, documents).await {
        Ok(offer) if offer.paths.is_empty() => return Ok(()),
        Ok(offer) => match push(context, &offer).await {
            Err(failure) if failure.code.as_deref() == Some(code::FORBIDDEN) => "that needs the role admin".to_owned(),
            Err(failure) if failure.code.as_deref() == Some(code::VERSION) => failure.error,
            Err(failure) if failure.code.as_deref() == Some(code::LIMIT) => {
                std::iter::once(&failure.error).chain(&failure.because).join(": ")
            }
            Err(failure) if failure.exit == Exit::NotFound && context.client.old_masters().await.is_some() => {
                "the masters run an earlier release".to_owned()
            }
            result => return result,
        },
        Err(failure) => failure.error,
    };
    warn(&context.screen, &[format!("no store paths are pushed, so the nodes need them or a binary cache: {why}")]);
    Ok(())
}

/// The store paths in definitions.
pub(crate) fn named_in(documents: &Documents) -> Vec<String> {
    let definitions = documents.apps.values().chain(documents.jobs.iter().map(|(_, job)| job));
    let paths = definitions.flat_map(|value| in_text(&value.to_string()).collect_vec());
    paths.sorted().dedup().map(|path| path.to_string()).collect()
}

async fn offer_of(context: &CommandContext, documents: &Documents) -> Result<ClosureOffer, Failure> {
    let roots = named_in(documents);
    if roots.is_empty() {
        return Ok(ClosureOffer::default());
    }
    let paths = local_store::closures(&roots).await.map_err(unreadable)?;
    let absent = roots.iter().filter(|root| !paths.iter().any(|info| info.path == **root)).collect_vec();
    if !absent.is_empty() {
        let listed = text::listed(absent.iter().map(|path| path.as_str()), absent.len());
        context.screen.notice(&format!("not pushed, because the store of this machine lacks them: {listed}"));
    }
    Ok(ClosureOffer { paths })
}

/// Returns when a majority of the masters has all paths.
async fn push(context: &CommandContext, offer: &ClosureOffer) -> Result<(), Failure> {
    let (total, mut uploads) = (text::count(offer.paths.len() as u64, "store path"), 0);
    loop {
        let receipt = context.client.send(routes::OfferClosures::at(), offer).await?.decode()?;
        if receipt.is_stored {
            context.screen.notice(&format!("the masters have {total}"));
            return Ok(());
        }
        let missing: HashSet<&String> = receipt.missing.iter().collect();
        let sorted = references_first(&offer.paths);
        let infos: Vec<PathInfo> = sorted.into_iter().filter(|info| missing.contains(&info.path)).cloned().collect();
        if infos.is_empty() {
            context.screen.notice("waiting until a majority of the masters has the store paths");
            continue;
        }
        uploads += 1;
        if uploads > UPLOADS_MAX {
            let failure = Failure::new(Exit::Failed, format!("the masters still lack store paths after {UPLOADS_MAX} uploads"));
            return Err(failure.remedy("journalctl -u droverd-master   # on the leader"));
        }
        let size = text::size(infos.iter().map(|info| info.nar_size).sum());
        context.screen.notice(&format!("pushing {} of {total} ({size})", infos.len()));
        let archives = local_store::archives(infos).await.map_err(unreadable)?;
        match context.client.upload(routes::UploadClosures::at(), archives).await {
            // The next offer shows what has arrived.
            Err(failure) if failure.is_transient() || failure.code.as_deref() == Some(code::UNKNOWN) => {
                context.screen.notice(&format!("the upload was interrupted: {}", failure.error));
            }
            result => drop(result?),
        }
    }
}

fn unreadable(error: std::io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("the Nix store of this machine cannot be read: {error}"))
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListClosures::at()).await?;
    let Closures { closures, paths, size_bytes, limit_bytes, .. } = reply.decode()?;
    let mut table = Table::new(&["PATH", "CLOSURE"]);
    for Closure { path, size_bytes } in &closures {
        let size = size_bytes.map_or_else(|| "not on the masters".to_owned(), text::size);
        table.row(size_bytes.map(|_| StatusDot::Good), vec![path.clone(), size]);
    }
    let names = closures.iter().map(|closure| closure.path.clone()).collect();
    let empty = "No app, job or task names a store path.";
    context.screen.list(&Listing { kind: "closures", items: reply.items("closures"), names, table, empty })?;
    let (paths, size, limit) = (text::count(paths, "store path"), text::size(size_bytes), text::size(limit_bytes));
    context.screen.hint(&format!("{paths} use {size} of {limit}"));
    Ok(Exit::Ok)
}
