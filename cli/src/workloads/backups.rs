//! `drover backups`: the backups of volumes and of the masters. The leader carries them out.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::setup::from_backups::time;
use crate::setup::key_file;
use deletion::DeleteArgs;
use drover_api::drover::{BackupCheck, BackupRequest};
use drover_api::routes;
use drover_pki::recovery::RecoveryKey;
use init::InitArgs;
use restore::RestoreArgs;
use std::path::PathBuf;

mod comeback;
pub(crate) mod deletion;
mod follow;
mod init;
mod restore;
pub(crate) mod view;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum BackupsCommand {
    /// Test a destination, and back up every volume and the masters there from now on
    #[command(after_help = "\
Examples:
  drover backups init s3:https://s3.example.org/shop --env-file s3.env --save-key recovery.key
  drover backups init sftp:backup@nas.example.org:/srv/shop --save-key recovery.key
  drover backups init /mnt/backups --save-key recovery.key      a directory that all nodes have mounted

You get the recovery key once. Keep it outside the cluster. To change the credentials, run the command again.")]
    Init(InitArgs),
    /// Make a new recovery key for --key-file, without a cluster
    #[command(after_help = "\
Examples:
  drover backups key --save-key recovery.key
  drover backups key | systemd-creds encrypt --name=recovery-key - recovery.cred")]
    Key {
        /// Write it to this new file, in place of printing it
        #[arg(long, value_name = "FILE")]
        save_key: Option<PathBuf>,
    },
    /// List the instances with the age of their last backup, or the backups of one
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover backups list
  drover backups list /shop/db"
    )]
    List {
        /// An app, `APP:INSTANCE`, a job, or `@masters`
        name: Option<String>,
    },
    /// Make backups now
    #[command(after_help = "\
Examples:
  drover backups create /shop/db
  drover backups create             of every instance, and of the masters")]
    Create {
        /// An app, `APP:INSTANCE`, a job, or `@masters` [default: all]
        name: Option<String>,
    },
    /// Restore the newest backups into scratch directories, to prove that they are whole
    #[command(after_help = "\
Examples:
  drover backups check /shop/db
  drover backups check /shop/db --at '2027-03-01 09:00:12'
  drover backups check              of every instance, and of the masters")]
    Check {
        /// An app, also a deleted one, `APP:INSTANCE`, a job, or `@masters` [default: all]
        name: Option<String>,
        /// The backup of exactly this time, as `drover backups list NAME` shows it [default: the newest]
        #[arg(long, value_name = "TIME", requires = "name")]
        at: Option<String>,
    },
    /// Replace the volumes of an app or a job with a backup
    #[command(after_help = "\
Examples:
  drover backups restore /shop/db --at '2027-03-01 09:00'
  drover backups restore /shop/db --into /staging/db
  drover backups restore --all                 after `drover cluster init --restore` and the joins

Running instances are only stopped for the switch, when all data has arrived. Their former data stays as superseded copies, until you delete it.")]
    Restore(RestoreArgs),
    /// End the backups, checks, restores and deletions in progress
    #[command(after_help = "\
Examples:
  drover backups cancel /shop/db
  drover backups cancel             all that is in progress

A restore is cancelled for all its instances, which keep their volumes. A backup starts again at its next slot, or after an hour.")]
    Cancel {
        /// An app, `APP:INSTANCE`, a job, or `@masters` [default: all]
        name: Option<String>,
    },
    /// Delete backups at the destination
    #[command(after_help = "\
Examples:
  drover backups delete /shop/db --at '2027-03-01 09:00:12'
  drover backups delete /staging/db --all      after the app was deleted")]
    Delete(DeleteArgs),
    /// Stop all backups, and forget their destination. The backups stay there
    #[command(after_help = "\
Examples:
  drover backups remove-destination
  drover backups remove-destination --yes

The masters forget the credentials, and keep the recovery keys. To use the backups again, run `drover backups init` with the same address.")]
    RemoveDestination {
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// `drover backups …`.
pub(crate) async fn run(context: &CommandContext, command: BackupsCommand) -> Result<Exit, Failure> {
    let client = &context.client;
    match command {
        BackupsCommand::Init(args) => init::run(context, args).await,
        BackupsCommand::Key { save_key } => new_key(context, save_key),
        BackupsCommand::List { name } => view::list(context, name).await,
        BackupsCommand::Restore(args) => restore::run(context, args).await,
        BackupsCommand::Delete(args) => deletion::run(context, args).await,
        BackupsCommand::Cancel { name } => follow::report_cancelled(
            context,
            &client.send(routes::CancelBackups::at(), &BackupRequest { name }).await?.decode()?.operations,
        ),
        BackupsCommand::Create { name } => {
            let is_of_all = name.is_none();
            let started = client.send(routes::CreateBackups::at(), &BackupRequest { name }).await?.decode()?;
            let finished = follow::wait(context, started.operations).await?;
            if is_of_all {
                view::warn_of_unsaved(context).await;
            }
            follow::report(context, &finished)
        }
        BackupsCommand::RemoveDestination { yes } => remove_destination(context, yes).await,
        BackupsCommand::Check { name, at } => {
            let request = BackupCheck { name, at: at.map(|at| time(context, &at)).transpose()? };
            let started = client.send(routes::CheckBackups::at(), &request).await?.decode()?;
            follow::report(context, &follow::wait(context, started.operations).await?)
        }
    }
    .map(|()| Exit::Ok)
}

async fn remove_destination(context: &CommandContext, yes: bool) -> Result<(), Failure> {
    if let Some(present) = context.client.read(routes::ListBackups::at().with("name", "@masters")).await?.destination {
        let address = present.repository;
        context
            .confirm(&format!("This stops all backups. Those in {address} cannot be restored until you set it again"), yes)?;
    }
    let reply = context.client.call(routes::RemoveDestination::at()).await?;
    let address = reply.decode()?.destination.repository;
    context.screen.object(&reply.json, &address, || format!("nothing is backed up any more; {address} keeps its backups\n"))
}

fn new_key(context: &CommandContext, file: Option<PathBuf>) -> Result<(), Failure> {
    let key = RecoveryKey::generate().to_text();
    match file {
        Some(file) => key_file::save(&file, &key),
        None => context.screen.print(&format!("{key}\n")),
    }
}
