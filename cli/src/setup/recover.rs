//! Recovery of a cluster that has lost masters. `drover cluster recover` and `accept-copy` write a request that the master reads when it
//! starts; `drover cluster snapshot` saves and restores backups, and the key of their secrets.

use crate::client::own_code;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use drover_api::drover::code;
use drover_api::routes;
use drover_pki::backup::{self, Backup, BackupError};
use drover_pki::directory::Error as DirectoryError;
use drover_pki::sealing::{self, SealingKey};
use drover_pki::{Credentials, Role};
use std::io::Read;
use std::path::Path;

/// More than any file of keys has, in bytes.
const KEY_FILE_BYTES_MAX: u64 = 64 << 10;

/// `drover cluster recover`.
pub(crate) async fn recover(context: &CommandContext, data_dir: &Path, yes: bool) -> Result<Exit, Failure> {
    check_state_in(data_dir)?;
    check_lost(context).await?;
    let what = "This makes this machine the only master of its cluster permanently; \
                the others must never run again with their old data, and changes that only they had are lost";
    context.confirm(what, yes)?;
    write_request(context, data_dir, true)
}

/// `drover cluster accept-copy`.
pub(crate) fn accept_copy(context: &CommandContext, data_dir: &Path, yes: bool) -> Result<Exit, Failure> {
    check_state_in(data_dir)?;
    let what = "This declares the copy to be the newest state of this master; if it is older, acknowledged changes can be lost";
    context.confirm(what, yes)?;
    write_request(context, data_dir, false)
}

/// `drover cluster snapshot save`.
pub(crate) async fn save(context: &CommandContext, file: &Path, data_dir: &Path) -> Result<Exit, Failure> {
    let credentials = Credentials::load(data_dir, Role::Master).map_err(|error| {
        Failure::new(
            Exit::Failed,
            "a backup contains the key of the cluster's certificate authority, which cannot be read here",
        )
        .caused_by(&error)
        .remedy("run the command on a master, as root")
    })?;
    let snapshot = context.client.download(routes::Snapshot::at()).await?;
    backup::write(file, &credentials, &snapshot).map_err(|error| failure("the backup failed", &error))?;
    context.screen.notice(&format!("{}: keep it secret, it gives full control of this cluster", file.display()));
    context.screen.notice("it contains neither the history nor the data of volumes; `drover backups init` saves everything");
    if backup::has_secrets(&snapshot) {
        context
            .screen
            .notice("it does not contain the key of its secrets; save that once: drover cluster snapshot save-key FILE");
    }
    Ok(Exit::Ok)
}

/// `drover cluster snapshot save-key`.
pub(crate) fn save_key(context: &CommandContext, file: &Path, data_dir: &Path) -> Result<Exit, Failure> {
    let failed = |exit| Failure::new(exit, "the key of the secrets was not saved");
    let on_master = "run the command on a master, as root";
    let keys = sealing::load(data_dir).map_err(|error| failed(Exit::Failed).caused_by(&error).remedy(on_master))?;
    if keys.is_empty() {
        let is_master = Credentials::load(data_dir, Role::Master).is_ok();
        let later = "run the command again after the first secret; if `drover secrets list` has some, on another master";
        return Err(failed(Exit::NotFound)
            .because("this machine has none; the masters make it for the first secret")
            .remedy(if is_master { later } else { on_master }));
    }
    // The file is replaced, and `--save-key` of other commands writes another kind of key.
    if super::key_file::has_key(file) {
        let why = format!("{} has a recovery key, which is never overwritten", file.display());
        return Err(failed(Exit::Failed).because(why).remedy("the same command with another file").code(own_code::BAD_FILE));
    }
    sealing::save(file, &keys).map_err(|error| failed(Exit::Failed).caused_by(&error))?;
    context.screen.notice(&format!("{}: keep it secret, and apart from the backups", file.display()));
    Ok(Exit::Ok)
}

/// `drover cluster snapshot restore-key`.
pub(crate) fn restore_key(context: &CommandContext, file: &Path, data_dir: &Path) -> Result<Exit, Failure> {
    let failed = || Failure::new(Exit::Failed, "the key of the secrets was not restored");
    let mut bytes = Vec::new();
    let read = std::fs::File::open(file).and_then(|file| file.take(KEY_FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| failed().because(format!("{} cannot be read: {error}", file.display())).code(own_code::BAD_FILE))?;
    let keys: Option<Vec<SealingKey>> = String::from_utf8_lossy(&bytes).split_whitespace().map(SealingKey::parse).collect();
    let Some(keys) = keys.filter(|keys| !keys.is_empty()) else {
        let cause = format!("{} is not a file of `drover cluster snapshot save-key`, or it has been changed", file.display());
        return Err(failed().because(cause).code(own_code::BAD_FILE));
    };
    let on_master = "run the command on a master, as root, after drover cluster snapshot restore";
    Credentials::load(data_dir, Role::Master).map_err(|error| failed().caused_by(&error).remedy(on_master))?;
    keys.iter().try_for_each(|key| key.store(data_dir)).map_err(|error| failed().caused_by(&error).remedy(on_master))?;
    let ids: Vec<&str> = keys.iter().map(SealingKey::id).collect();
    context.screen.notice(&format!("this master has the key {}", ids.join(", ")));
    context.screen.hint("next: drover secrets list   # warns if a secret needs another key");
    Ok(Exit::Ok)
}

/// Reads a backup to restore, and asks for confirmation.
pub(crate) async fn backup_to_restore(context: &CommandContext, file: &Path, yes: bool) -> Result<Backup, Failure> {
    let backup = Backup::read(file).map_err(|error| failure("the backup cannot be used", &error))?;
    check_lost(context).await?;
    let what = format!(
        "This makes this machine the only master of cluster {}; the others must never run again with their old data, and \
         changes since the backup are lost",
        backup.cluster()
    );
    context.confirm(&what, yes)?;
    Ok(backup)
}

pub(crate) fn failure(what: &str, error: &BackupError) -> Failure {
    let code = match error {
        BackupError::Corrupt { .. } => own_code::BAD_FILE,
        BackupError::Directory(DirectoryError::Io { .. }) => return Failure::new(Exit::Failed, what).caused_by(error),
        BackupError::OtherCluster | BackupError::DirectoryInUse { .. } | BackupError::Directory(_) => code::CONFLICT,
    };
    Failure::new(Exit::Failed, what).caused_by(error).code(code)
}

/// Fails if the cluster has a leader, or probably has one without this master.
async fn check_lost(context: &CommandContext) -> Result<(), Failure> {
    let seen = match context.client.read(routes::ListMasters::at()).await {
        Ok(seen) => seen,
        Err(failure) if failure.reason == Some(drover_api::drover::ProblemReason::Removed) => {
            return Err(Failure::new(Exit::Failed, "this master was removed from the cluster, so it would start a second one")
                .remedy("recover on another master; if this is the last copy: systemctl stop droverd-master, and repeat the command")
                .code(code::CONFLICT));
        }
        Err(_) => return Ok(()),
    };
    let others = seen.masters.iter().filter(|master| master.responds()).map(|master| master.name.as_str());
    Err(Failure::new(Exit::Failed, "the cluster has a leader, so it needs no recovery")
        .because(format!("{} respond", others.collect::<Vec<_>>().join(", ")))
        .remedy("drover masters remove NAME   # for each that is lost")
        .code(code::CONFLICT))
}

fn check_state_in(data_dir: &Path) -> Result<(), Failure> {
    if data_dir.join("master/raft").exists() {
        return Ok(());
    }
    Err(Failure::new(Exit::NotFound, "this machine has no data of a master")
        .because(format!("{} has no master/raft", data_dir.display()))
        .remedy("run the command on a remaining master, or with --data-dir"))
}

fn write_request(context: &CommandContext, data_dir: &Path, alone: bool) -> Result<Exit, Failure> {
    backup::request_recovery(data_dir, alone)
        .map_err(|error| failure("the request for the master cannot be written", &error))?;
    context.screen.notice("this takes effect at the next start of the master: systemctl restart droverd-master");
    Ok(Exit::Ok)
}
