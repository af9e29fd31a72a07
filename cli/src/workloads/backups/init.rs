//! `drover backups init`: sets the destination, and gives the user its recovery key.

use super::view;
use crate::client::own_code;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::setup::from_backups::{read_env_file, read_key_file};
use crate::setup::key_file;
use crate::warning::warn;
use drover_api::drover::{BackupDestination, DestinationRequest};
use drover_api::restic::Access;
use drover_api::routes;
use drover_pki::recovery::RecoveryKey;
use std::path::{Path, PathBuf};

const NEW_KEY: &str = "drover cluster rotate --save-key NEW_FILE";

#[derive(Debug, clap::Args)]
pub(crate) struct InitArgs {
    /// `s3:…`, `rest:…`, `sftp:…`, or a directory
    repository: String,
    /// A file with lines NAME=VALUE, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
    #[arg(long, value_name = "FILE")]
    env_file: Option<PathBuf>,
    /// Write the new recovery key to this file, in place of printing it. If the file exists, it must have the present key
    #[arg(long, value_name = "FILE", conflicts_with = "key_file")]
    save_key: Option<PathBuf>,
    /// Use this recovery key, in place of a new one
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Remember the destination in FILE, for a unit that runs at boot: if it was set before, and the cluster has got another one since, that stays
    #[arg(long, value_name = "FILE")]
    record: Option<PathBuf>,
}

pub(super) async fn run(
    context: &CommandContext,
    InitArgs { repository, env_file, save_key, key_file, record }: InitArgs,
) -> Result<(), Failure> {
    let mut request = DestinationRequest { repository, env: read_env_file(env_file.as_deref())?, key: None };
    let present = context.client.read(routes::ListBackups::at().with("name", "@masters")).await?.destination;
    let meant = addresses_of(&request);
    let other = present.as_ref().map(|present| &present.repository).filter(|present| !meant.contains(present));
    if let Some((other, file)) = other.zip(record.as_deref())
        && read_record(file)?.is_some_and(|recorded| meant.contains(&recorded))
    {
        let again = format!("remove {} and repeat this command to set it again", file.display());
        warn(&context.screen, &[format!("the destination stays {other}, which has replaced the one of this command; {again}")]);
        return Ok(());
    }
    let given = match &save_key {
        Some(file) => saved_key(file, present.as_ref(), &meant)?,
        None => key_file.as_deref().map(read_key_file).transpose()?,
    };
    request.key = given.map(|key| key.to_text());
    let mut reply = context.client.send(routes::SetDestination::at(), &request).await?;
    let (mut set, screen) = (reply.decode()?, &context.screen);
    screen.notice(&format!("every volume and the masters are backed up to {}", set.destination.repository));
    if let Some(other) = other {
        warn(screen, &[format!("this replaces the destination {other}, which gets no further backups")]);
    }
    match set.nodes_can_delete {
        Some(true) => {
            screen.notice("every node can delete these backups, and so can its thief; an append-only destination prevents that")
        }
        Some(false) => screen
            .notice("the destination does not let nodes delete backups, so remove expired ones from a machine that you trust"),
        None => {}
    }
    let saved = save_key.as_deref().filter(|_| request.key.is_none()).map(|file| match &set.key {
        Some(key) => key_file::save(file, key).map(|()| file),
        // The first response was lost, and the request was repeated.
        None => Err(Failure::new(Exit::Failed, "the recovery key has not arrived").remedy(NEW_KEY)),
    });
    screen.notice(&match (&saved, &set.key, &request.key) {
        (Some(Ok(file)), ..) => key_file::advice(file),
        (_, Some(_), _) => "this is the recovery key. It is never shown again: keep it outside the cluster".to_owned(),
        (_, None, Some(_)) => format!("the recovery key has the id {}", set.destination.key_id),
        (_, None, None) => {
            format!(
                "the recovery key is unchanged, and its text contains {}; if you do not have it: {NEW_KEY}",
                set.destination.key_id
            )
        }
    });
    // A key that could not be saved is printed.
    if let (Some(Ok(_)), Some(members)) = (&saved, reply.json.as_object_mut()) {
        (set.key, _) = (None, members.remove("key"));
    }
    let key = set.key.take().unwrap_or_default();
    screen.object(&reply.json, &key, || key.lines().map(|key| format!("{key}\n")).collect())?;
    saved.transpose()?;
    // It is not written again at each boot, where a power cut could empty it.
    if let Some(file) = &record
        && read_record(file)?.as_ref() != Some(&set.destination.repository)
    {
        std::fs::write(file, &set.destination.repository).map_err(|error| bad_record(file, &error))?;
    }
    view::warn_of_unsaved(context).await;
    screen.hint("next: drover backups list");
    Ok(())
}

/// The addresses that the cluster may show for the destination of a request.
fn addresses_of(request: &DestinationRequest) -> Vec<String> {
    let meant =
        Access::new(&request.repository, request.env.clone()).map(|access| [access.at_home(&request.repository), Some(access)]);
    meant.iter().flatten().flatten().map(Access::shown).collect()
}

/// The destination that this command has set last.
fn read_record(file: &Path) -> Result<Option<String>, Failure> {
    match std::fs::read_to_string(file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| bad_record(file, &error)),
    }
}

fn bad_record(file: &Path, error: &std::io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot use {}: {error}", file.display())).code(own_code::BAD_FILE)
}

/// The present key, if the file of `--save-key` has it. Otherwise it fails unless the request makes a key, and the file can get it.
fn saved_key(file: &Path, present: Option<&BackupDestination>, meant: &[String]) -> Result<Option<RecoveryKey>, Failure> {
    let is_present = |key: &RecoveryKey| present.is_some_and(|present| present.key_id == key.id());
    // Whatever else is there, the next check reports it.
    if let Some(key) = file.is_file().then(|| read_key_file(file).ok()).flatten().filter(is_present) {
        return Ok(Some(key));
    }
    if let Some(present) = present.filter(|present| meant.contains(&present.repository)) {
        return Err(Failure::new(Exit::Failed, format!("{} does not have the present recovery key", file.display()))
            .because(format!("the key does not change, and cannot be shown again; its text contains {}", present.key_id))
            .remedy(format!(
                "the same command with the file of that key, or without --save-key; if the key is lost, then {NEW_KEY}"
            ))
            .code(own_code::BAD_FILE));
    }
    key_file::check_new(file).map(|()| None)
}
