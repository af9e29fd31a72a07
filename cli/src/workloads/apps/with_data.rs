//! `drover apps rollback --with-data`.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names;
use crate::text;
use crate::wait::{Change, WaitArgs, Watch, finish};
use crate::warning::warn;
use drover_api::drover::{DataRollback, DataRollbackRequest, KeptData};
use drover_api::routes;
use jiff::Timestamp;

/// Most volumes that a sentence names.
const LISTED_MAX: usize = 10;

#[derive(Debug, clap::Args)]
pub(crate) struct DataArgs {
    /// Also return to the data that rollout.keepData has kept for that version
    #[arg(long, conflicts_with = "more")]
    pub(super) with_data: bool,
    /// With --with-data: the id of the kept data [default: the newest]
    #[arg(long, value_name = "ID", requires = "with_data")]
    data: Option<String>,
    /// With --with-data: only print what would return
    #[arg(long, requires = "with_data")]
    dry_run: bool,
    /// With --with-data: do not ask
    #[arg(long, short)]
    yes: bool,
}

/// Shows the kept data of an app, asks, and returns to it.
pub(super) async fn rollback(
    context: &CommandContext,
    name: &str,
    version: Option<String>,
    DataArgs { data, dry_run, yes, .. }: DataArgs,
    force: bool,
    wait: &WaitArgs,
) -> Result<Exit, Failure> {
    let id = names::exact_app(&context.client, name).await?;
    let request = DataRollbackRequest { version, data, force, dry_run: true };
    let reply = context.client.send(routes::RollBackData::at(&id), &request).await?;
    let (json, now) = (reply.json.clone(), Timestamp::now());
    let DataRollback { data, others, warnings, .. } = reply.decode()?;
    let returns = format!("{id} returns to {}", describe(&data, now));
    if dry_run {
        context.screen.object(&json, &id, || format!("{returns}\n"))?;
    } else {
        context.screen.notice(&returns);
    }
    warn(&context.screen, &warnings);
    for other in &others {
        context.screen.hint(&format!("--data {} returns to {}", other.id, describe(other, now)));
    }
    if dry_run {
        return Ok(Exit::Ok);
    }
    let age = text::span(now.as_millisecond().saturating_sub(data.at.millis()).max(0));
    context
        .confirm(&format!("The app loses all that was written in the last {age}. That data stays as a superseded copy"), yes)?;
    let watch = Watch::open(context, wait).await;
    let request = DataRollbackRequest { data: Some(data.id), dry_run: false, ..request };
    let done: DataRollback = context.client.send(routes::RollBackData::at(&id), &request).await?.decode()?;
    context.screen.hint("the replaced data stays until you delete it: drover volumes list");
    // The dependencies restart too.
    let owners = data.volumes.iter().filter_map(|volume| volume.split_once(':')).map(|(owner, _)| owner.to_owned());
    let mut apps: Vec<String> = owners.chain([id]).collect();
    apps.sort();
    apps.dedup();
    let version = done.version.map(|version| version.to_string());
    finish(context, watch, Change { deployment: done.deployment, version, apps, ..Change::default() }, wait).await
}

fn describe(KeptData { version, at, volumes, .. }: &KeptData, now: Timestamp) -> String {
    let volumes = text::listed(volumes.iter().map(String::as_str).take(LISTED_MAX), volumes.len());
    format!("version {version}, with the data that {volumes} had {} ({at})", text::relative(*at, now))
}
