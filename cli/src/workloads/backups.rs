//! `drover backups`: the backups of volumes and of the masters. The leader carries them out.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::setup::from_backups::{read_env_file, read_key_file};
use drover_api::drover::{BackupRequest, DestinationRequest};
use drover_api::routes;
use drover_pki::recovery::RecoveryKey;
use restore::RestoreArgs;
use std::path::PathBuf;

mod follow;
mod restore;
pub(crate) mod view;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum BackupsCommand {
    /// Test a destination, and back up every volume and the masters there from now on
    #[command(after_help = "\
Examples:
  drover backups init s3:https://s3.example.org/shop --env-file s3.env > recovery.key
  drover backups init sftp:backup@nas.example.org:/srv/shop
  drover backups init /mnt/backups             a directory that all nodes have mounted

The recovery key is printed once. Keep it outside the cluster. To change the credentials, run the command again.")]
    Init {
        /// `s3:…`, `rest:…`, `sftp:…`, or a directory
        repository: String,
        /// A file with lines NAME=VALUE, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
        #[arg(long, value_name = "FILE")]
        env_file: Option<PathBuf>,
        /// Use this recovery key, in place of a new one
        #[arg(long, value_name = "FILE")]
        key_file: Option<PathBuf>,
    },
    /// Print a new recovery key for --key-file, without a cluster
    #[command(after_help = "\
Examples:
  drover backups key > recovery.key
  drover backups key | systemd-creds encrypt --name=recovery-key - recovery.cred")]
    Key,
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
  drover backups check              of every instance, and of the masters")]
    Check {
        /// An app, `APP:INSTANCE`, a job, or `@masters` [default: all]
        name: Option<String>,
    },
    /// Replace the volumes of an app or a job with a backup
    #[command(after_help = "\
Examples:
  drover backups restore /shop/db --at '2027-03-01 09:00'
  drover backups restore /shop/db --into /staging/db
  drover backups restore --all                 after `drover cluster init --restore` and the joins

The instances are stopped meanwhile. Their former data stays as superseded copies, until you delete it.")]
    Restore(RestoreArgs),
}

/// `drover backups …`.
pub(crate) async fn run(context: &CommandContext, command: BackupsCommand) -> Result<Exit, Failure> {
    let (client, screen) = (&context.client, &context.screen);
    let started = match command {
        BackupsCommand::Init { repository, env_file, key_file } => {
            let key = key_file.as_deref().map(read_key_file).transpose()?.map(|key| key.to_text());
            let request = DestinationRequest { repository, env: read_env_file(env_file.as_deref())?, key };
            return init(context, &request).await.map(|()| Exit::Ok);
        }
        BackupsCommand::Key => return screen.print(&format!("{}\n", RecoveryKey::generate().to_text())).map(|()| Exit::Ok),
        BackupsCommand::List { name } => return view::list(context, name).await.map(|()| Exit::Ok),
        BackupsCommand::Restore(args) => return restore::run(context, args).await.map(|()| Exit::Ok),
        BackupsCommand::Create { name } => client.send(routes::CreateBackups::at(), &BackupRequest { name }).await?.decode()?,
        BackupsCommand::Check { name } => client.send(routes::CheckBackups::at(), &BackupRequest { name }).await?.decode()?,
    };
    follow::report(context, &follow::wait(context, started.operations).await?).map(|()| Exit::Ok)
}

async fn init(context: &CommandContext, request: &DestinationRequest) -> Result<(), Failure> {
    let reply = context.client.send(routes::SetDestination::at(), request).await?;
    let (set, screen) = (reply.decode()?, &context.screen);
    screen.notice(&format!("every volume and the masters are backed up to {}", set.destination.repository));
    screen.notice(&match (&set.key, &request.key) {
        (Some(_), _) => "this is the recovery key. It is never shown again: keep it outside the cluster".to_owned(),
        (None, Some(_)) => format!("the recovery key has the id {}", set.destination.key_id),
        (None, None) => format!(
            "the recovery key is still the one with {} in its text; if you do not have it, choose an empty destination",
            set.destination.key_id
        ),
    });
    let key = set.key.unwrap_or_default();
    screen.object(&reply.json, &key, || key.lines().map(|key| format!("{key}\n")).collect())?;
    screen.hint("next: drover backups list");
    Ok(())
}
