//! `drover cluster init --restore`: reads the masters' backup with restic. Also reads the files that name a destination's secrets.

use crate::client::own_code;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::setup::recover;
use crate::text;
use drover_api::drover::Time;
use drover_api::restic::errors::{Fault, is_retrying, unread_snapshots};
use drover_api::restic::{self, Access, MASTERS_REPOSITORY, Repository};
use drover_pki::authority::cluster_of;
use drover_pki::backup::Backup;
use drover_pki::recovery::{Opener, Part, RecoveryKey};
use drover_pki::sealing::SealingKey;
use drover_transport::client::ClusterClient;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::AsyncReadExt;

/// Size limit of a file with a key or with variables.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// How long restic may send nothing. Newer versions try a destination that is gone for 15 minutes.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(120);

/// Arguments of `drover cluster init` for a restore.
#[derive(Debug, clap::Args)]
pub(crate) struct RestoreArgs {
    /// Restore the cluster whose backups are there, as its only master
    #[arg(long, value_name = "REPOSITORY", requires = "key_file", conflicts_with = "authority_file")]
    pub(crate) restore: Option<String>,
    /// The recovery key of `drover backups init`
    #[arg(long, value_name = "FILE", requires = "restore")]
    key_file: Option<PathBuf>,
    /// The credentials of the destination, as for `drover backups init`
    #[arg(long, value_name = "FILE", requires = "restore")]
    env_file: Option<PathBuf>,
    /// The newest backup of the masters up to this time [default: the newest of all]
    #[arg(long, value_name = "TIME", requires = "restore")]
    at: Option<String>,
    /// Take the roles and the settings of this former master, retire it, and print the commands that replace the other machines
    #[arg(long, value_name = "NODE", requires = "restore", conflicts_with = "wait")]
    pub(crate) replaces: Option<String>,
    /// Make a copy that runs no schedules, sends no notices, orders no certificates and writes no backups
    #[arg(long, requires = "restore")]
    rehearsal: bool,
    /// Let no task of that copy reach anything outside the cluster network; tasks that cannot be limited do not start
    #[arg(long, requires = "rehearsal")]
    sealed: bool,
}

/// Reads the newest backup of the masters. Its history is written into `data_dir`.
pub(crate) async fn fetch(context: &CommandContext, args: &RestoreArgs, data_dir: &Path) -> Result<Backup, Failure> {
    let failed = |why: String| Failure::new(Exit::Failed, "the cluster was not restored").because(why);
    let at = args.at.as_deref().map(|at| time(context, at)).transpose()?;
    let key = read_key_file(args.key_file.as_deref().expect("clap requires it"))?;
    let access = Access::new(args.restore.as_deref().unwrap_or_default(), read_env_file(args.env_file.as_deref())?).map_err(
        |errors| {
            let failure = Failure::new(Exit::Usage, "the destination is invalid");
            errors.into_iter().map(|error| format!("{} {}", error.path, error.message)).fold(failure, Failure::because)
        },
    )?;
    let name = MASTERS_REPOSITORY.to_owned() + &key.suffix();
    let mut repository = Repository { access, password: key.password_of(&name), name };
    // 0.2.0 has taken such an address for the root.
    if let Some(access) = repository.access.at_home(args.restore.as_deref().unwrap_or_default()) {
        let at_home = Repository { access, ..repository.clone() };
        if !run(context, &at_home, &["cat", "config"], |_| Ok(())).await.is_err_and(|(fault, _)| fault == Fault::Missing) {
            repository = at_home;
        }
    }

    let mut list = Vec::new();
    let collect = |bytes: &[u8]| list.write_all(bytes).map_err(|error| error.to_string());
    let listed = run(context, &repository, &["snapshots", "--json"], collect).await;
    let errors = listed.map_err(|(fault, why)| match fault == Fault::WrongPassword {
        true => failed(format!("the backups in {} have another recovery key than {}", repository.access.shown(), key.id())),
        false => failed(format!("{} cannot be read: {why}", repository.access.shown())),
    })?;
    unread_snapshots(&errors).iter().for_each(|warning| context.screen.notice(&format!("warning: {warning}")));
    let backups = restic::backups(&list).map_err(failed)?;
    if at.is_none() && restic::is_retired(&list) {
        return Err(failed(format!("the recovery key {} has been replaced, and there are newer backups", key.id()))
            .remedy("the same command with the newest key; if that is lost, with --at and the present time"));
    }
    let none = || {
        failed(format!(
            "{} has no backup of the masters{}",
            repository.access.shown(),
            if at.is_some() { " up to then" } else { "" }
        ))
    };
    let (backup, generation) = restic::newest(&backups, at).ok_or_else(none)?;
    let when = text::instant(generation.at.into(), context.screen.now_zoned().time_zone());
    context.screen.notice(&format!(
        "restoring the masters as of {when} ({})",
        text::relative(generation.at.into(), context.screen.now())
    ));

    let path = data_dir.join("restored-history.partial");
    let cannot_write = |error: std::io::Error| format!("{} cannot be written: {error}", path.display());
    let created = std::fs::create_dir_all(data_dir)
        .and_then(|()| File::options().write(true).create(true).truncate(true).mode(0o600).open(&path));
    let mut history = created.map_err(|error| failed(cannot_write(error)))?;
    let (mut opener, mut state, mut keys) = (Opener::new(&key), Vec::new(), Vec::new());
    let open = |bytes: &[u8]| {
        for (part, content) in opener.push(bytes).map_err(|error| error.to_string())? {
            match part {
                Part::Backup => state.extend(content),
                Part::SecretKey => keys.extend(SealingKey::parse(&String::from_utf8_lossy(&content))),
                Part::History => history.write_all(&content).and_then(|()| history.write_all(b"\n")).map_err(cannot_write)?,
                Part::End => history.sync_all().map_err(cannot_write)?,
            }
        }
        Ok(())
    };
    let archive = &backup.archives[0];
    let read = run(context, &repository, &["dump", "--", &archive.id, &format!("/{}", archive.file())], open)
        .await
        .map_err(|(_, why)| why);
    read.and_then(|_| opener.finish().map_err(|error| error.to_string()))
        .map_err(|why| failed(why).remedy(format!("if that backup is damaged, the same command with an --at before {when}")))?;
    let mut backup = Backup::parse(state, Path::new(archive.file()))
        .map_err(|error| recover::failure("the backup cannot be used", &error))?;
    if !args.rehearsal
        && let Some(address) = running_master(&backup).await
    {
        std::fs::remove_file(&path).ok();
        return Err(failed(format!(
            "it still has a master at {address}, and a copy would run its jobs and write its backups too"
        ))
        .remedy("stop that master; or, for practice, the same command with --rehearsal"));
    }
    backup.destination = serde_json::to_vec(&repository.access).ok();
    (backup.keys, backup.history, backup.is_rehearsal) = (keys, Some(path), args.rehearsal);
    backup.is_sealed = args.sealed;
    Ok(backup)
}

/// The address of a master in a backup at which its cluster still responds.
async fn running_master(backup: &Backup) -> Option<String> {
    let ask = async |address: String| {
        let authority = ClusterClient::unauthenticated(&address).authority().await.ok()?;
        (cluster_of(&authority) == Some(backup.cluster())).then_some(address)
    };
    join_all(backup.masters().into_iter().map(ask)).await.into_iter().flatten().next()
}

/// A `--at`.
pub(crate) fn time(context: &CommandContext, text: &str) -> Result<Time, Failure> {
    let at = text::parse_instant(text, &context.screen.now_zoned()).map_err(|why| Failure::new(Exit::Usage, why))?;
    Ok(Time(at.as_microsecond()))
}

/// A `--key-file`.
pub(crate) fn read_key_file(file: &Path) -> Result<RecoveryKey, Failure> {
    RecoveryKey::parse(&read_text(file)?).ok_or_else(|| {
        let failure = Failure::new(Exit::Failed, format!("{} has no recovery key, or it has been changed", file.display()));
        failure.because("a key is one word that starts with drover-recovery-key-").code(own_code::BAD_FILE)
    })
}

/// An `--env-file`.
pub(crate) fn read_env_file(file: Option<&Path>) -> Result<BTreeMap<String, String>, Failure> {
    let Some(file) = file else { return Ok(BTreeMap::new()) };
    drover_compose::read_variables(&read_text(file)?, &file.to_string_lossy()).map_err(|findings| {
        let failure = Failure::new(Exit::Failed, format!("{} cannot be used", file.display())).code(own_code::BAD_FILE);
        let failure = findings.iter().map(ToString::to_string).fold(failure, Failure::because);
        failure.remedy("write NAME=VALUE in each line, and put a value with $ into single quotes")
    })
}

fn read_text(file: &Path) -> Result<String, Failure> {
    let unreadable = |why: String| {
        Failure::new(Exit::Failed, format!("{} cannot be read", file.display())).because(why).code(own_code::BAD_FILE)
    };
    let mut bytes = Vec::new();
    File::open(file)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| unreadable(error.to_string()))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(unreadable(format!("it has more than {} KiB", FILE_BYTES_MAX >> 10)));
    }
    drover_api::encoding::decode(&bytes).map(Into::into).map_err(unreadable)
}

/// Runs a command of restic that only reads. `output` gets what it prints, and the user why it retries. Returns its standard error.
async fn run(
    context: &CommandContext,
    repository: &Repository,
    arguments: &[&str],
    mut output: impl FnMut(&[u8]) -> Result<(), String>,
) -> Result<String, (Fault, String)> {
    let other = |why: String| (Fault::Other, why);
    let mut command = tokio::process::Command::new("restic");
    // Those of the user's own repositories would take precedence.
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"RESTIC_")) {
        command.env_remove(name);
    }
    command.args(["--no-cache", "--no-lock"]).args(arguments).envs(repository.variables());
    let spawned = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn();
    let mut restic = spawned.map_err(|error| other(format!("restic cannot be run: {error}; install it")))?;
    let (mut stdout, mut stderr) = (restic.stdout.take().expect("it is piped"), restic.stderr.take().expect("it is piped"));
    let (mut piece, mut errors) = (vec![0; 128 << 10], Vec::new());
    let read = async {
        loop {
            match tokio::time::timeout(SILENCE_TIMEOUT, stdout.read(&mut piece)).await {
                Ok(Ok(0)) => return restic.wait().await.map(|status| status.success()).map_err(|error| error.to_string()),
                Ok(Ok(length)) => output(&piece[..length])?,
                Ok(Err(error)) => return Err(error.to_string()),
                Err(_) => return restic.kill().await.map(|()| false).map_err(|error| error.to_string()),
            }
        }
    };
    let show_retries = async {
        let mut shown = String::new();
        while stderr.read_buf(&mut errors).await.map_err(|error| error.to_string())? > 0 {
            let text = String::from_utf8_lossy(&errors);
            if is_retrying(&text) && std::mem::replace(&mut shown, repository.access.reason(&text)) != shown {
                context.screen.notice(&format!("{}: {shown}", repository.access.shown()));
            }
        }
        Ok(())
    };
    match tokio::try_join!(read, show_retries).map_err(other)? {
        (true, _) => Ok(String::from_utf8_lossy(&errors).into_owned()),
        (false, _) if errors.is_empty() => Err(other(format!("{} does not respond", repository.access.shown()))),
        (false, _) => {
            let errors = String::from_utf8_lossy(&errors);
            Err((Fault::of(&errors), format!("restic {} has failed: {}", arguments[0], repository.access.reason(&errors))))
        }
    }
}
