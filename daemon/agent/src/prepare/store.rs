//! The node's Nix store. The store paths that a task names are present before it starts, and kept while it exists.
//!
//! ```text
//!  add a root for each path ─▶ all present, and no collection running? ─yes─▶ Present
//!                                       │ no
//!                                       └─▶ a unit adds what the masters have ─▶ all present? ─yes─▶ Present
//!                                                                                    │ no
//!       Present | Failed, with the last lines of both | NotRun: repeated later ◀─ a unit asks the node's substituters
//! ```
//!
//! A root, a link in [`ROOTS`], protects a path and its references from Nix' garbage collector. It is created before
//! the path is looked up, so a path that is found stays. At the next tick after a task has terminated, the agent's event
//! loop removes the links that no other task needs. It also does so once after a start, because a crash may have left links.

use super::closures::{Closures, ImportError};
use crate::metrics;
use drover_api::closures::serve::PROGRAMS;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::health::cut;
use drover_core::model::tasks::sandbox::Manager;
use drover_core::model::tasks::store_paths::{FETCH_TIMEOUT, StorePath};
use drover_core::node::FetchOutcome;
use drover_core::node::unit::{FetchPlan, ObservedUnit, PropertyValue, StartError};
use drover_systemd::{RunResult, Systemd, journal, journald};
use drover_transport::client::error_chain;
use itertools::Itertools;
use std::collections::{BTreeSet, HashMap};
use std::fs::{DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, symlink};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tracing::{debug, info, warn};

/// Paths below Nix' state directory: its daemon's socket, drover's garbage collector roots, and the lock that a garbage
/// collection holds.
const DAEMON_SOCKET: &str = "daemon-socket/socket";
const ROOTS: &str = "gcroots/drover";
const GC_LOCK: &str = "gc.lock";

/// The start of the names of [roots for a task's generation of NixOS](Store::keep_system). No store path starts so.
const SYSTEM_ROOT: &str = "system-of-";

/// Most fetch units at a time, in total and for one app or job. Others wait.
const FETCHES_MAX: usize = 8;
const FETCHES_PER_WORKLOAD_MAX: usize = FETCHES_MAX / 2;

/// No path is fetched if less space is free: the ledger and the journal are usually on the same file system.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// Number of last lines that are searched for the cause of a failure, number of them that are reported, and their
/// maximum length.
const LINES_SEARCHED: usize = 20;
const LINES_REPORTED: usize = 3;
const LINE_BYTES_MAX: usize = 500;

/// How long to wait for journald to write these lines.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Access to the store. Clones share their limits.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    store: PathBuf,
    state: PathBuf,
    limits: FetchLimits,
    closures: Option<Closures>,
}

/// Returns this node's store and its program `nix-store`, or `None` if store paths cannot be fetched here.
pub(crate) fn find(manager: Manager) -> Option<(Store, String)> {
    let program = PROGRAMS.iter().find(|program| Path::new(program).exists())?;
    let state = Path::new("/nix/var/nix");
    if manager == Manager::User || !state.join(DAEMON_SOCKET).exists() {
        return None;
    }
    match Store::open(Path::new("/nix/store"), state) {
        Ok(store) => Some((store, (*program).to_owned())),
        Err(error) => {
            warn!(%error, "Nix is installed, but {ROOTS} cannot be created in {}; store paths are not fetched: {error}", state.display());
            None
        }
    }
}

impl Store {
    fn open(store: &Path, state: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o755).create(state.join(ROOTS))?;
        Ok(Self { store: store.to_owned(), state: state.to_owned(), limits: FetchLimits::default(), closures: None })
    }

    /// Makes the masters the first source of paths.
    pub(crate) fn with_closures(self, closures: Closures) -> Self {
        Self { closures: Some(closures), ..self }
    }

    /// Keeps roots for exactly these paths and removes those of all others.
    ///
    /// # Errors
    /// The roots cannot be read or changed.
    pub(crate) fn set_roots(&self, needed: &BTreeSet<&StorePath>) -> io::Result<()> {
        let names: BTreeSet<&str> = needed.iter().map(|path| path.name()).collect();
        self.retain_roots(|name| names.contains(name) || name.starts_with(SYSTEM_ROOT))?;
        needed.iter().try_for_each(|path| self.add_root(path))
    }

    /// Protects the generation of NixOS that `link` leads to now, in place of the one that `owner` had. Does nothing on other systems.
    ///
    /// # Errors
    /// The link cannot be read, or the root cannot be changed.
    pub(crate) fn keep_system(&self, owner: &str, link: &Path) -> io::Result<()> {
        let system = match link.canonicalize() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            system => system?,
        };
        let root = self.state.join(ROOTS).join(format!("{SYSTEM_ROOT}{owner}"));
        if root.is_symlink() {
            std::fs::remove_file(&root)?;
        }
        symlink(system, root)
    }

    /// Releases the generations of all other owners.
    ///
    /// # Errors
    /// The roots cannot be read or changed.
    pub(crate) fn retain_systems(&self, owners: &BTreeSet<String>) -> io::Result<()> {
        self.retain_roots(|name| name.strip_prefix(SYSTEM_ROOT).is_none_or(|owner| owners.contains(owner)))
    }

    fn retain_roots(&self, stays: impl Fn(&str) -> bool) -> io::Result<()> {
        for root in self.state.join(ROOTS).read_dir()? {
            let root = root?;
            if !root.file_name().to_str().is_some_and(&stays) {
                std::fs::remove_file(root.path())?;
            }
        }
        Ok(())
    }

    fn add_root(&self, path: &StorePath) -> io::Result<()> {
        match symlink(self.store.join(path.name()), self.state.join(ROOTS).join(path.name())) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            created => created,
        }
    }

    /// Adds roots for these paths and returns whether all of them are present.
    fn protect(&self, paths: &BTreeSet<StorePath>) -> io::Result<bool> {
        paths.iter().try_for_each(|path| self.add_root(path))?;
        // A running garbage collection may have started before the roots existed. Nix informs it when the paths are
        // requested.
        Ok(!self.is_collecting()? && self.are_complete(paths)?)
    }

    /// Whether all paths are present. A path that is only partly written or removed is not.
    fn are_complete(&self, paths: &BTreeSet<StorePath>) -> io::Result<bool> {
        for path in paths {
            match self.store.join(path.name()).symlink_metadata() {
                Ok(metadata) if is_complete(&metadata) => {}
                Ok(_) => return Ok(false),
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    fn is_collecting(&self) -> io::Result<bool> {
        let lock = match File::open(self.state.join(GC_LOCK)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            lock => lock?,
        };
        match lock.try_lock_shared() {
            Ok(()) => Ok(false),
            Err(TryLockError::WouldBlock) => Ok(true),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// Checks that `free_min` bytes are free if paths are missing or incomplete. Complete paths are only requested because of
    /// a garbage collection, and need no space.
    fn check_free_space(&self, paths: &BTreeSet<StorePath>, free_min: u64) -> Result<(), String> {
        if matches!(self.are_complete(paths), Ok(true)) {
            return Ok(());
        }
        match free_bytes(&self.store) {
            Ok(free) if free < free_min => Err(format!("only {} MiB are free in {}", free >> 20, self.store.display())),
            Ok(_) => Ok(()),
            Err(error) => Err(format!("{}: {error}", self.store.display())),
        }
    }

    /// Makes sure that the store paths are present, however long that takes.
    pub(crate) async fn fetch(&self, task: &TaskId, plan: FetchPlan, systemd: Systemd) -> FetchOutcome {
        match self.protect_planned(&plan).await {
            Ok(true) => return FetchOutcome::Present,
            Ok(false) => {}
            Err(error) => return FetchOutcome::Failed(format!("cannot protect them from garbage collection: {error}")),
        }
        let _permits = self.limits.acquire(&plan.workload_slice).await;
        if let Err(why) = self.check_free_space(&plan.paths, FREE_BYTES_MIN) {
            return FetchOutcome::Failed(why);
        }
        let _guard = metrics::FETCHING.inc_until_dropped([]);
        debug!(task_id = %task, unit = plan.unit, "asking nix for the store paths of {task}");
        let started = Instant::now();
        let outcome = self.fetch_missing(&plan, &systemd).await;
        if outcome == FetchOutcome::Present {
            let (count, seconds) = (plan.paths.len(), started.elapsed().as_secs());
            info!(task_id = %task, unit = plan.unit, count, seconds, "fetched the store paths of {task}");
        }
        metrics::FETCHES.inc([match outcome {
            FetchOutcome::Present => "done",
            FetchOutcome::Failed(_) => "failed",
            FetchOutcome::NotRun => "not-made",
        }]);
        outcome
    }

    async fn protect_planned(&self, plan: &FetchPlan) -> io::Result<bool> {
        let (store, paths) = (self.clone(), Arc::clone(&plan.paths));
        tokio::task::spawn_blocking(move || store.protect(&paths)).await.unwrap_or_else(|panic| Err(panic.into()))
    }

    /// Asks the masters, and then the node's substituters.
    async fn fetch_missing(&self, plan: &FetchPlan, systemd: &Systemd) -> FetchOutcome {
        let imported = match &self.closures {
            Some(closures) if !matches!(self.are_complete(&plan.paths), Ok(true)) => self.import(closures, plan, systemd).await,
            _ => Ok(()),
        };
        match imported {
            Ok(()) if matches!(self.protect_planned(plan).await, Ok(true)) => return FetchOutcome::Present,
            Err(ImportError::NotRun) => return FetchOutcome::NotRun,
            Err(ImportError::Full(why)) => return FetchOutcome::Failed(why),
            _ => {}
        }
        match (run(&plan.unit, &plan.properties, None, systemd, summarize).await, imported) {
            (FetchOutcome::Failed(_), Err(ImportError::Interrupted)) => FetchOutcome::NotRun,
            (FetchOutcome::Failed(why), Err(error)) => {
                FetchOutcome::Failed(format!("from the masters: {error}; from the substituters: {why}"))
            }
            (FetchOutcome::Failed(why), Ok(())) => FetchOutcome::Failed(format!(
                "the masters lack them (an administrator uploads them with drover apply --push); from the substituters: {why}"
            )),
            (outcome, _) => outcome,
        }
    }

    /// Adds what the masters have of the paths.
    async fn import(&self, closures: &Closures, plan: &FetchPlan, systemd: &Systemd) -> Result<(), ImportError> {
        let offer = closures.look_up(plan).await?;
        if offer.infos.is_empty() {
            return Ok(());
        }
        // Debian only lets the members of a group use the daemon.
        let group = self.state.join(DAEMON_SOCKET).parent().map(Path::metadata).transpose()?.map_or(0, |found| found.gid());
        let (unit, properties, (own, of_nix)) = (&plan.unit, closures.properties(plan, group), UnixStream::pair()?);
        own.set_nonblocking(true)?;
        let check_space = |bytes: u64| match free_bytes(&self.store) {
            Ok(free) if free < bytes.saturating_add(FREE_BYTES_MIN) => {
                let (free, bytes, rest, store) =
                    (free >> 20, bytes.div_ceil(1 << 20), FREE_BYTES_MIN >> 20, self.store.display());
                Err(format!("only {free} MiB are free in {store}; they need {bytes} MiB, and {rest} MiB must stay free"))
            }
            _ => Ok(()),
        };
        let import = closures.import(&offer, tokio::net::UnixStream::from_std(own)?, check_space);
        let nix = async {
            let result = systemd.run_with_streams(unit, &properties, [Some(of_nix.as_fd()), Some(of_nix.as_fd()), None]).await;
            // An error means that the other end is closed already.
            of_nix.shutdown(Shutdown::Both).ok();
            outcome_of(unit, result, summarize).await
        };
        match tokio::join!(import, nix) {
            (Err(ImportError::Nix(_)), FetchOutcome::NotRun) => Err(ImportError::NotRun),
            (Err(ImportError::Nix(_)), FetchOutcome::Failed(why)) => Err(closures.rejection(why)),
            (imported, _) => imported,
        }
    }
}

/// Limits the fetches. Clones share the limits.
#[derive(Debug, Clone)]
pub(crate) struct FetchLimits {
    all: Arc<Semaphore>,
    /// Limits by the slice of an app or a job, for those that have a fetch running or waiting.
    shares: Arc<Mutex<HashMap<String, Weak<Semaphore>>>>,
}

impl Default for FetchLimits {
    fn default() -> Self {
        Self { all: Arc::new(Semaphore::new(FETCHES_MAX)), shares: Arc::default() }
    }
}

impl FetchLimits {
    /// Waits for a permit. Fetches of one app or job wait for its own limit first, and so leave permits to others.
    pub(crate) async fn acquire(&self, workload_slice: &str) -> [OwnedSemaphorePermit; 2] {
        let own = acquire(self.share_of(workload_slice)).await;
        [own, acquire(Arc::clone(&self.all)).await]
    }

    fn share_of(&self, workload_slice: &str) -> Arc<Semaphore> {
        let mut shares = self.shares.lock().expect("nothing panics while it holds the lock");
        shares.retain(|_, share| share.strong_count() > 0);
        shares.get(workload_slice).and_then(Weak::upgrade).unwrap_or_else(|| {
            let share = Arc::new(Semaphore::new(FETCHES_PER_WORKLOAD_MAX));
            shares.insert(workload_slice.to_owned(), Arc::downgrade(&share));
            share
        })
    }
}

async fn acquire(semaphore: Arc<Semaphore>) -> OwnedSemaphorePermit {
    semaphore.acquire_owned().await.expect("it is never closed")
}

/// Free space in a directory, or in its nearest existing parent: Nix creates the store with its first write.
fn free_bytes(directory: &Path) -> io::Result<u64> {
    let existing = directory.ancestors().find(|directory| directory.exists()).unwrap_or(directory);
    let found = nix::sys::statvfs::statvfs(existing)?;
    Ok(found.blocks_available() * found.fragment_size())
}

/// Whether a store path is complete. After writing it, Nix removes the write permission and sets the modification time
/// to 1. Before removing a directory it restores the permission.
fn is_complete(metadata: &std::fs::Metadata) -> bool {
    metadata.mtime() == 1 && (metadata.is_symlink() || metadata.mode() & 0o222 == 0)
}

/// Runs the unit of a fetch, a pull or downloads. `summarize` finds the reason of a failure in the last lines of its output.
pub(crate) async fn run(
    unit: &str,
    properties: &[(String, PropertyValue)],
    input: Option<BorrowedFd<'_>>,
    systemd: &Systemd,
    summarize: fn(&[String]) -> String,
) -> FetchOutcome {
    outcome_of(unit, systemd.run_with_streams(unit, properties, [input, None, None]).await, summarize).await
}

async fn outcome_of(
    unit: &str,
    result: Result<RunResult, drover_systemd::Error>,
    summarize: fn(&[String]) -> String,
) -> FetchOutcome {
    match result {
        Ok(RunResult::Succeeded) => FetchOutcome::Present,
        Ok(RunResult::Failed(unit)) => FetchOutcome::Failed(failure_reason(*unit, summarize).await),
        // A unit of the previous agent exists, or the fetch was stopped.
        Ok(RunResult::Exists | RunResult::Cancelled(_)) => FetchOutcome::NotRun,
        Err(error) => match error.start_error() {
            Some(StartError::BadUnit(why) | StartError::Resources(why) | StartError::Missing(why)) => FetchOutcome::Failed(why),
            Some(StartError::ShuttingDown(_)) | None => {
                warn!(unit, "cannot run {unit}, trying again: {}", error_chain(&error));
                FetchOutcome::NotRun
            }
        },
    }
}

async fn failure_reason(unit: ObservedUnit, summarize: fn(&[String]) -> String) -> String {
    if unit.result == "timeout" {
        return format!("it took longer than {} min", FETCH_TIMEOUT.0 / 60_000);
    }
    if unit.result == "oom-kill" {
        return "it ran out of memory; an endless response of a server can cause that".to_owned();
    }
    let (name, invocation) = (unit.name.clone(), unit.invocation.unwrap_or_default());
    let read = move || {
        if let Err(error) = journald::synchronize(JOURNAL_TIMEOUT) {
            debug!(%error, "the journal may not have all lines of the unit");
        }
        journal::last_lines(&name, &invocation, unit.main_started_at, LINES_SEARCHED)
    };
    match tokio::task::spawn_blocking(read).await.unwrap_or_else(|panic| Err(panic.into())) {
        Ok(lines) if !lines.is_empty() => summarize(&lines),
        _ => format!("{} failed with result '{}', and the journal has no output of it", unit.name, unit.result),
    }
}

/// The last lines of Nix' output, without lists of paths and announcements.
fn summarize(lines: &[String]) -> String {
    let is_progress = |line: &str| [" ", "this ", "these ", "copying "].iter().any(|start| line.starts_with(start));
    let sentences = lines.iter().filter(|line| !is_progress(line)).rev().take(LINES_REPORTED);
    let mut sentences: Vec<&str> = sentences.map(|line| cut(line.trim_end_matches(':'), LINE_BYTES_MAX)).collect_vec();
    sentences.reverse();
    sentences.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::tasks::store_paths::in_text;
    use futures_util::FutureExt;
    use std::fs::{Permissions, create_dir, set_permissions};
    use std::os::unix::fs::PermissionsExt;
    use std::time::{SystemTime, UNIX_EPOCH};

    struct Nix {
        root: tempfile::TempDir,
        store: Store,
    }

    impl Nix {
        fn new() -> Self {
            let root = tempfile::tempdir().unwrap();
            create_dir(root.path().join("store")).unwrap();
            let store = Store::open(&root.path().join("store"), &root.path().join("var")).unwrap();
            Self { root, store }
        }

        fn roots(&self) -> Vec<String> {
            let roots = self.root.path().join("var").join(ROOTS).read_dir().unwrap();
            let mut names: Vec<String> = roots.map(|root| root.unwrap().file_name().into_string().unwrap()).collect();
            names.sort();
            names.iter().map(|name| name[33..].to_owned()).collect()
        }

        fn set(&self, path: &StorePath, mode: u32, mtime: SystemTime) {
            let path = self.root.path().join("store").join(path.name());
            File::open(&path).unwrap().set_modified(mtime).unwrap();
            set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        }
    }

    fn paths(names: &[&str]) -> BTreeSet<StorePath> {
        let text: String = names.iter().map(|name| format!("/nix/store/{}-{name} ", "a".repeat(32))).collect();
        in_text(&text).collect()
    }

    #[test]
    fn a_task_keeps_the_system_of_its_last_start() {
        let nix = Nix::new();
        let (link, root) = (nix.root.path().join("current"), nix.root.path().join("var").join(ROOTS).join("system-of-t"));
        nix.store.keep_system("t", &link).unwrap();
        assert!(!root.is_symlink());
        for name in ["first", "second"] {
            create_dir(nix.root.path().join(name)).unwrap();
            symlink(name, &link).unwrap();
            nix.store.keep_system("t", &link).unwrap();
            std::fs::remove_file(&link).unwrap();
            nix.store.set_roots(&paths(&["bash"]).iter().collect()).unwrap();
            nix.store.retain_systems(&["t".to_owned()].into()).unwrap();
            assert!(root.read_link().unwrap().ends_with(name));
        }
        nix.store.retain_systems(&BTreeSet::new()).unwrap();
        assert_eq!(nix.roots(), ["bash"]);
    }

    #[test]
    fn exactly_the_needed_paths_have_roots() {
        let nix = Nix::new();
        let (all, some) = (paths(&["bash", "hello"]), paths(&["hello", "new"]));
        assert!(!nix.store.protect(&all).unwrap());
        assert_eq!(nix.roots(), ["bash", "hello"], "roots must exist before the paths");
        nix.store.set_roots(&some.iter().collect()).unwrap();
        assert_eq!(nix.roots(), ["hello", "new"]);
        nix.store.set_roots(&BTreeSet::new()).unwrap();
        assert_eq!(nix.roots(), [""; 0]);
    }

    #[test]
    fn one_app_cannot_use_all_permits() {
        let limits = FetchLimits::default();
        let take = |workload_slice| limits.acquire(workload_slice).now_or_never();
        let mut of_a: Vec<_> = (0..FETCHES_PER_WORKLOAD_MAX).map(|_| take("a").expect("a permit is free")).collect();
        assert!(take("a").is_none(), "the limit per app is reached");
        let of_b: Vec<_> = (FETCHES_PER_WORKLOAD_MAX..FETCHES_MAX).map(|_| take("b").expect("a permit is free")).collect();
        assert!(take("c").is_none(), "the total limit is reached");
        of_a.pop();
        assert!(take("b").is_none());
        assert!(take("c").is_some());
        drop((of_a, of_b));
        limits.share_of("d");
        assert_eq!(limits.shares.lock().unwrap().len(), 1, "apps without a fetch must be removed");
    }

    #[test]
    fn the_reason_is_found_in_the_output_of_nix() {
        let output = "\
these 2 paths will be fetched (0.00 MiB download, 0.00 MiB unpacked):
  /nix/store/4l…-hello
warning: the substitute for '/nix/store/4l…-hello' from 'http://cache' is not signed by any of the keys in 'trusted-public-keys'
don't know how to build these paths:
  /nix/store/4l…-hello
error: build of '/nix/store/4l…-hello' failed";
        let lines: Vec<String> = output.lines().map(str::to_owned).collect();
        let why = summarize(&lines);
        assert!(why.starts_with("warning: the substitute for"), "{why}");
        assert!(why.ends_with("; don't know how to build these paths; error: build of '/nix/store/4l…-hello' failed"), "{why}");
        assert!(summarize(&lines[..3]).starts_with("warning: the substitute for"), "the plan must be left out");
    }

    #[test]
    fn a_missing_store_has_free_space() {
        let root = tempfile::tempdir().unwrap();
        assert!(free_bytes(&root.path().join("nix/store")).unwrap() > 0);
    }

    #[test]
    fn only_completely_written_paths_are_present() {
        let nix = Nix::new();
        let paths = paths(&["hello"]);
        let path = paths.first().unwrap();
        create_dir(nix.root.path().join("store").join(path.name())).unwrap();
        let done = UNIX_EPOCH + Duration::from_secs(1);
        for (mode, mtime, is_there) in [
            (0o755, SystemTime::now(), false),
            (0o555, SystemTime::now(), false),
            // The path is being removed.
            (0o755, done, false),
            (0o555, done, true),
        ] {
            nix.set(path, mode, mtime);
            assert_eq!(nix.store.protect(&paths).unwrap(), is_there, "{mode:o} {mtime:?}");
            let needs_space = nix.store.check_free_space(&paths, u64::MAX).is_err();
            assert_eq!(needs_space, !is_there, "{mode:o} {mtime:?}");
        }
        let lock = File::create(nix.root.path().join("var").join(GC_LOCK)).unwrap();
        assert!(nix.store.protect(&paths).unwrap(), "no garbage collection is running");
        lock.lock().unwrap();
        assert!(!nix.store.protect(&paths).unwrap(), "the path may be removed at any time");
    }
}
