//! `drover cluster rotate`, and `drover nodes remove --compromised`.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::{detachable, poll};
use crate::retry::retry;
use crate::setup::cluster_secrets::read_authority;
use crate::setup::key_file;
use crate::text;
use drover_api::drover::{Exposed, PendingKey, RecoveryKeyRequest, RotationRequest, RotationStatus, UnsavedKey};
use drover_api::routes;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The default of `--timeout`.
const TIMEOUT: Duration = Duration::from_secs(600);

const FOLLOW: &str = "drover cluster rotate --follow";
const SAVE_KEY: &str = "drover cluster rotate --follow --save-key NEW_FILE";

/// Arguments of `drover cluster rotate`.
#[derive(Debug, clap::Args)]
pub(crate) struct RotateArgs {
    /// A new file `authority` of `drover cluster secrets`; the cluster then accepts the tokens that were made with it
    #[arg(long, value_name = "FILE")]
    authority_file: Option<PathBuf>,
    /// Also replace the recovery key, and print the new one. Backups start again in new repositories
    #[arg(long)]
    recovery_key: bool,
    /// Write the new recovery key to this new file. Without --follow, it implies --recovery-key
    #[arg(long, value_name = "FILE")]
    save_key: Option<PathBuf>,
    /// Also if machines have not connected since an upgrade or a recovery of the cluster. These must join again
    #[arg(long)]
    force: bool,
    /// Start nothing: show what remains of the last rotation
    #[arg(long, conflicts_with_all = ["authority_file", "recovery_key", "save_key", "force", "follow"])]
    status: bool,
    /// Start nothing: wait for the last rotation, and get its recovery key if nobody has got that
    #[arg(long, conflicts_with_all = ["authority_file", "recovery_key", "force"])]
    follow: bool,
    /// Exit with 124 after this time; the rotation continues [default: 10min]
    #[arg(long, value_name = "SPAN", value_parser = text::parse_span)]
    timeout: Option<Duration>,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// `drover cluster rotate`.
pub(crate) async fn rotate(context: &CommandContext, args: RotateArgs) -> Result<Exit, Failure> {
    if args.status {
        return show(context, &context.client.read(routes::ShowRotation::at()).await?, None).map(|()| Exit::Ok);
    }
    let save_key = args.save_key.as_deref();
    if !args.follow {
        save_key.map(key_file::check_new).transpose()?;
        let read = async || args.authority_file.as_deref().map(read_authority).transpose();
        let authority = retry(&context.screen, Some(Duration::ZERO), read).await?.map(|key| key.to_text());
        context.confirm(
            "This replaces the keys of the cluster. All join tokens become invalid, and clients need a new ca.pem",
            args.yes,
        )?;
        let request = RotationRequest { authority, recovery_key: args.recovery_key || save_key.is_some(), force: args.force };
        context.client.send(routes::RotateKeys::at(), &request).await?;
    }
    follow(context, args.timeout.unwrap_or(TIMEOUT), save_key, !args.follow).await
}

/// `drover nodes remove --compromised`.
pub(crate) async fn remove_compromised(
    context: &CommandContext,
    name: &str,
    force: bool,
    save_key: Option<&Path>,
    yes: bool,
) -> Result<Exit, Failure> {
    save_key.map(key_file::check_new).transpose()?;
    context.confirm(
        &format!("This removes {name} permanently, as a node and as a master, and replaces the keys of the cluster"),
        yes,
    )?;
    context.client.call(routes::RemoveCompromised::at(name).with("force", force)).await?;
    context.screen.notice(&format!("{name} is removed"));
    follow(context, TIMEOUT, save_key, true).await
}

/// Waits for all but the machines that are away. `has_started`: this command has started the rotation.
async fn follow(
    context: &CommandContext,
    timeout: Duration,
    save_key: Option<&Path>,
    has_started: bool,
) -> Result<Exit, Failure> {
    let take = async |saved| context.client.send(routes::TakeRecoveryKey::at(), &RecoveryKeyRequest { saved }).await?.decode();
    let mut written = None;
    let (screen, started, mut printed) = (&context.screen, Instant::now(), String::new());
    let awaited = |status: &RotationStatus| status.pending.iter().find(|pending| !pending.is_away).map(line);
    let waiting = poll(screen, POLL_INTERVAL, async || {
        let is_late = started.elapsed() >= timeout;
        let mut status = match context.client.read(routes::ShowRotation::at()).await {
            Err(failure) if is_late && failure.is_transient() => return Err(unfinished(&failure.error)),
            status => status?,
        };
        // Backups use the new key long before the rotation is complete.
        if let Some(file) = save_key.filter(|_| status.has_unsaved_key) {
            let UnsavedKey { id, key, .. } = take(None).await?;
            if let Some(key) = key.filter(|_| written.as_ref() != Some(&id)) {
                key_file::save(file, &key).map_err(|failure| failure.remedy(SAVE_KEY))?;
                screen.notice(&format!("{}, with the former key", key_file::advice(file)));
                written = Some(id.clone());
            }
            take(Some(id)).await?;
            status.has_unsaved_key = false;
        }
        let Some(first) = awaited(&status).filter(|_| !is_late) else { return Ok(Some(status)) };
        if std::mem::replace(&mut printed, first) != printed {
            screen.notice(&format!("waiting for {printed}"));
        }
        Ok(None)
    });
    let status = detachable(screen, &format!("it continues in the cluster: {FOLLOW}"), waiting).await?;
    let unsaved = if status.has_unsaved_key { Some(take(None).await?) } else { None };
    show(context, &status, unsaved.as_ref().and_then(|unsaved| unsaved.key.as_deref()))?;
    // Only after it has been printed.
    if let Some(unsaved) = unsaved {
        take(Some(unsaved.id)).await?;
    }
    awaited(&status).map_or(Ok(()), |first| Err(unfinished(&first)))?;
    match save_key.filter(|_| written.is_none()) {
        Some(file) => explain_missing_key(context, file, has_started).await,
        None => Ok(Exit::Ok),
    }
}

/// The file of `--save-key` was not written. That is a failure if this command has replaced the key.
async fn explain_missing_key(context: &CommandContext, file: &Path, has_started: bool) -> Result<Exit, Failure> {
    let destination = context.client.read(routes::ListBackups::at().with("name", "@masters")).await?.destination;
    let unwritten = format!("{} was not written", file.display());
    match destination.filter(|destination| has_started && !destination.is_rehearsal) {
        Some(destination) => Err(Failure::new(Exit::Failed, unwritten)
            .because(format!("another client has got the new recovery key, whose text contains {}", destination.key_id))
            .remedy("keep that key; if you cannot find it, the same command again")),
        None => {
            context.screen.notice(&format!("{unwritten}, because no recovery key waits to be saved"));
            Ok(Exit::Ok)
        }
    }
}

fn unfinished(why: &str) -> Failure {
    Failure::new(Exit::TimedOut, "the rotation is not complete yet, and continues").because(why).remedy(FOLLOW)
}

fn show(context: &CommandContext, status: &RotationStatus, recovery_key: Option<&str>) -> Result<(), Failure> {
    let mut lines = match status.rotated_at {
        None => vec!["The keys have never been replaced.".to_owned()],
        Some(at) => vec![
            format!("The keys were replaced {}. Earlier join tokens are invalid.", text::relative(at, context.screen.now())),
            "Give clients the new /var/lib/droverd/master/pki/ca.pem. If you save snapshots, save one now, and their key."
                .to_owned(),
        ],
    };
    lines.extend(status.pending.iter().map(|pending| format!("  pending: {}", line(pending))));
    if let Some(Exposed { machines, secrets, tokens, backups }) = &status.exposed {
        let machines = machines.join(", ");
        lines.push(format!(
            "\nRemoved as compromised: {machines}. Unless you have already, take such a machine out of the DNS and of"
        ));
        lines.push(
            "the addresses of clients (drover context add --replace), give those the new ca.pem, and then replace:".to_owned(),
        );
        lines.extend(
            secrets.iter().map(|name| format!("  secret {name}: change it where it is checked, and drover secrets set {name}")),
        );
        lines.extend(tokens.iter().map(|name| {
            format!("  token {name}, if it was used meanwhile: create another on a master's socket, and drover access revoke {name} --recursive")
        }));
        lines.extend(
            backups
                .iter()
                .map(|to| format!("  the credentials of {to}, unless they are newer: drover backups init with new ones")),
        );
        lines.push(
            "  passwords in `env`, in `files`, in notifiers, in volumes and in the machine's own configuration, such as those of DNS providers".to_owned(),
        );
    }
    let mut value = json!(status);
    if let Some(key) = recovery_key {
        value["recoveryKey"] = key.into();
        lines.push(format!(
            "\nThis is the new recovery key. It is never shown again: keep it outside the cluster, with the former one.\n{key}"
        ));
    } else if status.has_unsaved_key {
        lines.push(format!("\nNobody has saved the new recovery key: {SAVE_KEY}"));
    }
    context.screen.object(&value, recovery_key.unwrap_or_default(), || lines.join("\n") + "\n")
}

fn line(PendingKey { kind, name, reason, .. }: &PendingKey) -> String {
    format!("{kind} {name}: {reason}")
}
