//! Runs restic in a unit. It is root, for the keys of SSH and so that all nodes can use one directory. But it can write nothing else, and
//! reaches neither systemd nor drover's files.

use super::progress::Progress;
use crate::prepare::programs;
use crate::prepare::transfers::{Running, socket_pair};
use crate::prober::output::Output;
use drover_api::restic::errors::{Fault, is_refused_expiry, is_retrying};
use drover_api::restic::{Access, MASTERS_REPOSITORY, Repository};
use drover_core::model::tasks::sandbox::{self, GUARD_CAPABILITY, Manager};
use drover_core::node::unit::{EnvironmentFile, PropertyValue, SKELETON, exec, volumes_directory};
use drover_systemd::RunResult;
use drover_transport::client::error_chain;
use itertools::Itertools;
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::Write;
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::UnixStream;
use tracing::debug;

/// How much is kept of its standard error.
const OUTPUT_BYTES_MAX: usize = 8 << 10;

/// restic transfers data if it reads and writes this much in this time. Its counters and timers take less.
const TRAFFIC_BYTES: u64 = 8 << 10;
const TRAFFIC_INTERVAL: Duration = Duration::from_secs(5);

/// How long it has after SIGINT to remove its lock, in microseconds.
const STOP_TIMEOUT_US: u64 = 10_000_000;

/// CAP_DAC_OVERRIDE, for a mounted directory whose files all belong to one user.
const FOR_DIRECTORY: u64 = 1 << 1;

/// Where restic sees the directory that it saves, in its own `/tmp`.
const VIEW: &str = "/tmp/parts";

/// No destination may be at or below these.
const SYSTEM_DIRECTORIES: [&str; 14] =
    ["/bin", "/boot", "/dev", "/etc", "/home", "/lib", "/nix", "/proc", "/root", "/run", "/sys", "/tmp", "/usr", "/var/tmp"];

/// restic with one repository. Dropping it stops the unit, and removes the credentials.
pub(super) struct Restic<'a> {
    running: &'a Running,
    access: Access,
    program: String,
    /// The standard error of each command so far. It stays open until the last has stopped, or SIGPIPE would leave its lock behind.
    commands: Mutex<Vec<OwnedFd>>,
    /// The file with its variables. Every user can read the properties of a unit.
    environment: String,
    pub(super) progress: Progress,
    /// The exit status and the standard error of the last command, if that has failed.
    last_failure: Mutex<(i32, String)>,
}

impl<'a> Restic<'a> {
    /// `may_be_empty`: the destination may be empty.
    pub(super) async fn new(running: &'a Running, repository: &Repository, may_be_empty: bool) -> Result<Self, String> {
        let Repository { access: Access { address, env }, name, .. } = repository;
        let is_name = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let access = Access::new(address, env.clone()).ok().filter(|_| is_name(name) && is_name(&running.name));
        let access = access.ok_or("the destination is invalid")?;
        let facts = running.facts();
        if let Some(directory) = access.directory() {
            let is_below = |other: &&str| Path::new(directory).starts_with(other);
            let of_system = SYSTEM_DIRECTORIES.into_iter().chain([facts.data_dir.as_str()]).find(is_below);
            if let Some(other) = of_system.filter(|_| facts.manager == Manager::System) {
                return Err(format!(
                    "backups cannot be below {other}: mount their file system elsewhere, such as at /mnt/backups"
                ));
            }
            let needed = if may_be_empty { directory.to_owned() } else { format!("{directory}/{MASTERS_REPOSITORY}/config") };
            let missing = |error| {
                format!(
                    "{needed} cannot be read: {error}; {directory} must exist, on a file system that all nodes have mounted"
                )
            };
            if !has_masters(directory).await {
                tokio::fs::metadata(&needed).await.map_err(missing)?;
            }
        }
        let program = programs::find("restic", None)?.to_string_lossy().into_owned();
        let file = EnvironmentFile::new(format!("{}/restic-{}", facts.runtime, running.name), &repository.variables());
        let (commands, progress, last_failure) = Default::default();
        let restic = Self { running, access, program, commands, environment: file.path, progress, last_failure };
        // The directory is in memory.
        let created = std::fs::File::options().write(true).create_new(true).mode(0o600).open(&restic.environment);
        let written = created.and_then(|mut created| created.write_all(file.content.as_bytes()));
        written.map(|()| restic).map_err(|error| format!("the credentials for restic cannot be written: {error}"))
    }

    /// Why the last command has failed.
    pub(super) fn last_fault(&self) -> Fault {
        Fault::of(&self.last_failure().1)
    }

    /// Its exit status and its standard error, which may have credentials.
    pub(super) fn last_failure(&self) -> (i32, String) {
        self.last_failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Fails if the destination is a directory on the mount of the node's system or of its data.
    pub(super) async fn check_apart(&self) -> Result<(), String> {
        let facts = self.running.facts();
        let Some(directory) = self.access.directory().filter(|_| facts.manager == Manager::System) else { return Ok(()) };
        let paths = [directory.to_owned(), "/".to_owned(), facts.data_dir.clone(), volumes_directory(&facts.data_dir)];
        // Before Linux 5.8 it is 0.
        let mount_of =
            |path: String| statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID).map_or(0, |found| found.stx_mnt_id);
        match tokio::task::spawn_blocking(move || paths.map(mount_of)).await {
            Ok([own, others @ ..]) if own != 0 && others.contains(&own) => Err(format!(
                "nothing is mounted at {directory}, so the backups would be lost with this node. Mount their file system; if you \
                 copy them elsewhere yourself, bind-mount the directory on itself"
            )),
            _ => Ok(()),
        }
    }

    /// Runs a command without input. Each new line of its output counts as progress.
    pub(super) async fn run(&self, arguments: &[&str], timeout: Duration) -> Result<(), String> {
        self.read(arguments, timeout, |from| async move {
            let (mut lines, mut before) = (BufReader::new(from).split(b'\n'), Vec::new());
            while let Some(line) = lines.next_segment().await.map_err(|error| error.to_string())? {
                // A counter is printed regularly, after the time in brackets: `[0:10] 50.00%  2 / 4 packs repacked`.
                let counter = line.rsplit(|byte| *byte == b']').next().unwrap_or_default();
                if counter != before {
                    before = counter.to_vec();
                    self.progress.advance(0);
                }
            }
            Ok(())
        })
        .await
        .map(drop)
    }

    /// Runs a command, whose output `read` gets. Returns the end of its standard error.
    pub(super) async fn read<F: Future<Output = Result<(), String>>>(
        &self,
        arguments: &[&str],
        timeout: Duration,
        read: impl FnOnce(UnixStream) -> F,
    ) -> Result<String, String> {
        self.with_stream(None, arguments, 1, timeout, read).await
    }

    /// The same in a directory, which it can read.
    pub(super) async fn read_in<F: Future<Output = Result<(), String>>>(
        &self,
        directory: &Path,
        arguments: &[&str],
        timeout: Duration,
        read: impl FnOnce(UnixStream) -> F,
    ) -> Result<String, String> {
        self.with_stream(Some(directory), arguments, 1, timeout, read).await
    }

    /// Saves what `write` writes before it drops the stream, also if that then fails.
    pub(super) async fn back_up<F: Future<Output = Result<(), String>>>(
        &self,
        host: &str,
        file: &str,
        tags: &str,
        timeout: Duration,
        write: impl FnOnce(UnixStream) -> F,
    ) -> Result<(), String> {
        let options = [format!("--host={host}"), format!("--stdin-filename={file}"), format!("--tag={tags}")];
        let arguments = ["backup", "--quiet", "--stdin"].into_iter().chain(options.iter().map(String::as_str));
        self.with_stream(None, &arguments.collect_vec(), 0, timeout, write).await.map(drop)
    }

    /// `descriptor`: 0 for the standard input, 1 for the output.
    async fn with_stream<F: Future<Output = Result<(), String>>>(
        &self,
        directory: Option<&Path>,
        arguments: &[&str],
        descriptor: usize,
        timeout: Duration,
        talk: impl FnOnce(UnixStream) -> F,
    ) -> Result<String, String> {
        let set_failure = |failure| *self.last_failure.lock().unwrap_or_else(PoisonError::into_inner) = failure;
        set_failure((0, String::new()));
        let (own, of_unit) = socket_pair()?;
        let (output, pipe) = Output::new().map_err(|error| format!("a pipe cannot be created: {error}"))?;
        let name = {
            let mut commands = self.commands.lock().unwrap_or_else(PoisonError::into_inner);
            commands.push(output.hold_open().map_err(|error| format!("a pipe cannot be created: {error}"))?);
            self.unit(commands.len())
        };
        let unit = async {
            let (properties, mut streams) = (self.properties(directory, arguments, timeout), [None, None, Some(pipe.as_fd())]);
            streams[descriptor] = Some(of_unit.as_fd());
            let run = self.running.systemd.run_with_streams(&name, &properties, streams);
            let watch = |errors: &[u8]| {
                let errors = String::from_utf8_lossy(errors);
                match is_refused_expiry(&errors) {
                    true => self.progress.advance(0),
                    false => self.progress.set_retried(is_retrying(&errors).then(|| self.access.reason(&errors))),
                }
            };
            let (result, output) = output.keeping(OUTPUT_BYTES_MAX).watching(run, watch).await;
            let result = result.map_err(|error| error_chain(&error))?;
            let status = match &result {
                RunResult::Failed(unit) if unit.result == "exit-code" => unit.exec_main_status,
                _ => 0,
            };
            let what = match result {
                // `talk` sees the end only now, so the reason of a failure is always restic's.
                RunResult::Succeeded => {
                    return of_unit.shutdown(Shutdown::Both).map(|()| output).map_err(|error| error.to_string());
                }
                RunResult::Failed(unit) if unit.result == "timeout" && !is_retrying(&output) => {
                    return Err(format!("the destination has not responded for {} s", timeout.as_secs()));
                }
                RunResult::Failed(unit) if unit.result == "timeout" => format!("has tried for {} s", timeout.as_secs()),
                RunResult::Failed(unit) if unit.result != "exit-code" => format!("was killed ({})", unit.result),
                RunResult::Failed(unit) if output.trim().is_empty() => format!("exited with status {}", unit.exec_main_status),
                RunResult::Failed(_) => "has failed".to_owned(),
                RunResult::Cancelled(_) | RunResult::Exists => "was stopped".to_owned(),
            };
            set_failure((status, output.clone()));
            // These only open the repository.
            let command = if matches!(arguments[0], "unlock" | "cat") { String::new() } else { format!(" {}", arguments[0]) };
            Err(format!("restic{command} {what}: {}", self.access.reason(&output)).trim_end_matches([':', ' ']).to_owned())
        };
        self.progress.advance(0);
        let result = tokio::select! {
            result = async { tokio::try_join!(unit, talk(own)) } => result.map(|(errors, ())| errors),
            never = self.watch_traffic(&name) => match never {},
        };
        self.progress.stop_waiting();
        result
    }

    /// Tells a slow destination from one that hangs. The agent may not look at a restic that writes a directory, which has more capabilities.
    async fn watch_traffic(&self, unit: &str) -> Infallible {
        let counted = async || {
            let pid = self.running.systemd.describe(unit).await.ok()??.main_pid?;
            let counters = tokio::fs::read_to_string(format!("/proc/{pid}/io")).await.ok()?;
            counters.lines().filter_map(|line| line.split_once("char: ")?.1.parse::<u64>().ok()).sum1::<u64>()
        };
        let mut before = 0;
        loop {
            tokio::time::sleep(TRAFFIC_INTERVAL).await;
            if let Some(bytes) = counted().await
                && bytes.saturating_sub(std::mem::replace(&mut before, bytes)) >= TRAFFIC_BYTES
            {
                self.progress.note_traffic();
            }
        }
    }

    /// Each command has its own, because systemd takes a moment to unload that of the one before.
    fn unit(&self, number: usize) -> String {
        format!("droverd-restic-{}-{number}.service", self.running.name)
    }

    fn properties(&self, shown: Option<&Path>, arguments: &[&str], timeout: Duration) -> Vec<(String, PropertyValue)> {
        use PropertyValue as V;
        let (facts, text) = (self.running.facts(), |text: &str| V::Text(text.to_owned()));
        let words = [self.program.as_str(), "--no-cache"].into_iter().chain(arguments.iter().copied()).map(str::to_owned);
        let own = vec![
            ("ExecStart", exec(words.collect_vec())),
            ("EnvironmentFiles", V::Files(vec![self.environment.clone()])),
            // The path is for ssh. Commands without `--quiet` print their counters every 5 s.
            (
                "Environment",
                V::Texts(vec![format!("PATH={}", programs::DIRECTORIES.join(":")), "RESTIC_PROGRESS_FPS=0.2".to_owned()]),
            ),
            ("KillSignal", V::I32(nix::libc::SIGINT)),
            ("TimeoutStopUSec", V::U64(STOP_TIMEOUT_US)),
            // No memory is reserved for it, and it can be repeated.
            ("OOMScoreAdjust", V::I32(1000)),
        ];
        let mut all: BTreeMap<String, PropertyValue> =
            programs::oneshot("drover: restic", &facts.task_slice, timeout, own).into_iter().collect();
        if facts.manager == Manager::System {
            let directory = self.access.directory();
            let flags = ["NoNewPrivileges", "PrivateTmp", "PrivateDevices", "ProtectControlGroups", "ProtectKernelTunables"];
            let sandbox = [
                ("CapabilityBoundingSet", V::U64(GUARD_CAPABILITY | if directory.is_some() { FOR_DIRECTORY } else { 0 })),
                ("ProtectSystem", text("strict")),
                ("ProtectHome", text(if self.access.address.starts_with("sftp:") { "read-only" } else { "yes" })),
                ("ReadWritePaths", V::Texts(directory.map(str::to_owned).into_iter().collect())),
                ("SystemCallArchitectures", V::Texts(vec!["native".to_owned()])),
                ("SystemCallFilter", V::Filter(true, vec!["@system-service".to_owned()])),
                ("SystemCallErrorNumber", V::I32(nix::libc::EPERM)),
            ];
            all.extend(
                flags
                    .map(|name| (name, V::Bool(true)))
                    .into_iter()
                    .chain(sandbox)
                    .map(|(name, value)| (name.to_owned(), value)),
            );
            let (own, skeleton) = ([facts.data_dir.as_str(), &facts.runtime], format!("{}/{SKELETON}", facts.runtime));
            sandbox::hide(&mut all, &BTreeMap::new(), &own, &skeleton);
        }
        if let Some(mut shown) = shown.map(|shown| shown.to_string_lossy().into_owned()) {
            if let Some(V::Binds(binds)) = all.get_mut("BindReadOnlyPaths") {
                binds.push((std::mem::replace(&mut shown, VIEW.to_owned()), VIEW.to_owned(), false));
            }
            all.insert("WorkingDirectory".to_owned(), V::Text(shown));
        }
        all.into_iter().collect_vec()
    }
}

/// Whether a directory has a repository of the masters, with any recovery key.
async fn has_masters(directory: &str) -> bool {
    let Ok(mut entries) = tokio::fs::read_dir(directory).await else { return false };
    while let Ok(Some(entry)) = entries.next_entry().await {
        let is_named = entry.file_name().to_string_lossy().starts_with(MASTERS_REPOSITORY);
        if is_named && tokio::fs::metadata(entry.path().join("config")).await.is_ok() {
            return true;
        }
    }
    false
}

impl Drop for Restic<'_> {
    fn drop(&mut self) {
        // It may not have been written.
        std::fs::remove_file(&self.environment).ok();
        let commands = std::mem::take(self.commands.get_mut().unwrap_or_else(PoisonError::into_inner));
        let (systemd, unit) = (self.running.systemd.clone(), self.unit(commands.len()));
        tokio::spawn(async move {
            if let Err(error) = systemd.stop(&unit).await {
                debug!(unit, "not stopped: {}", error_chain(&error));
            }
            drop(commands);
        });
    }
}
