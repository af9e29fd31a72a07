//! `drover backups delete`: shows what would be deleted, and asks.

use super::follow;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::setup::from_backups::time;
use crate::text;
use drover_api::drover::{BackupDeletion, BackupOperation};
use drover_api::routes;

#[derive(Debug, clap::Args)]
pub(crate) struct DeleteArgs {
    /// An app with all its instances, `APP:INSTANCE`, a job, or `@masters`
    name: String,
    /// The backup of exactly this time, as `drover backups list NAME` shows it
    #[arg(long, value_name = "TIME", required_unless_present = "all")]
    at: Option<String>,
    /// All its backups. If it still has volumes, they get new ones
    #[arg(long, conflicts_with = "at")]
    all: bool,
    /// Only show what would be deleted
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) async fn run(
    context: &CommandContext,
    DeleteArgs { name, at, all, dry_run, yes }: DeleteArgs,
) -> Result<(), Failure> {
    let (client, screen) = (&context.client, &context.screen);
    let request = BackupDeletion { name, at: at.map(|at| time(context, &at)).transpose()?, all, dry_run: true };
    let plan = client.send(routes::DeleteBackups::at(), &request).await?;
    let line = |BackupOperation { name, backup, message, .. }: &BackupOperation| {
        let which = if all { "the newest is of" } else { "it is that of" };
        let at = backup.map(|newest| format!("; {which} {}", text::instant(newest.at, screen.now_zoned().time_zone())));
        format!("{name} loses {}{}", message.as_deref().unwrap_or_default(), at.unwrap_or_default())
    };
    let lines: Vec<String> = plan.decode()?.operations.iter().map(line).collect();
    if dry_run {
        return screen.object(&plan.json, "", || lines.join("\n") + "\n");
    }
    lines.iter().for_each(|line| screen.notice(line));
    context.confirm("This deletes these backups permanently", yes)?;
    let started = client.send(routes::DeleteBackups::at(), &BackupDeletion { dry_run: false, ..request }).await?.decode()?;
    follow::report(context, &follow::wait(context, started.operations).await?)
}

/// Deletes all backups with this name, without a question or output.
pub(crate) async fn delete_all(context: &CommandContext, name: &str) -> Result<(), Failure> {
    let request = BackupDeletion { name: name.to_owned(), all: true, ..BackupDeletion::default() };
    let started = context.client.send(routes::DeleteBackups::at(), &request).await?.decode()?;
    match follow::wait(context, started.operations).await?.into_iter().find(|operation| operation.step == "failed") {
        Some(failed) => Err(Failure::new(Exit::Failed, failed.message.unwrap_or_default())),
        None => Ok(()),
    }
}
