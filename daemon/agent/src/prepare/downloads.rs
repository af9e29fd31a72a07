//! The downloads of tasks (docs/guide/downloads.md). The agent only starts the units that make them, and removes old files of the cache.
//!
//! ```text
//!  a task is to start ─▶ droverd-fetch-for-….service: `droverd download` ─▶ it stays active ─▶ the agent stops it ─▶ Present
//!  /var/lib/drover/downloads/<hash of owner, address and checksum>/     a state directory of the units that name this download
//! ```

use crate::prepare::programs;
use crate::prepare::store::{FetchLimits, run};
use drover_core::model::tasks::download::{Download, Source};
use drover_core::node::FetchOutcome;
use drover_core::node::unit::{
    ActiveState, DOWNLOAD_UNITS, DownloadPlan, Ledger, NodeFacts, Phase, PropertyValue, cache_owner, download_unit_name,
};
use drover_images::{CACHED_FILE, Digest, DownloadOrder, Limits, Settings};
use drover_systemd::Systemd;
use drover_transport::client::error_chain;
use itertools::Itertools;
use nix::sys::memfd::{MFdFlags, memfd_create};
use std::collections::BTreeSet;
use std::fs::{File, Permissions};
use std::io::{self, Seek, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tracing::warn;

/// The directory of the cache, relative to the service manager's state directory. No id of a task is `downloads`.
const CACHE: &str = "drover/downloads";

/// How long a file stays in the cache without being used.
const UNUSED_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// Time between two searches for old files, unless a download has added one. Most files that one search removes.
const TRIM_INTERVAL: Duration = Duration::from_secs(600);
const REMOVALS_MAX: usize = 256;

/// `[agent.downloads]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DownloadsConfig {
    /// The proxy, and the limits of the downloads of one task.
    pub settings: Settings,
    /// The size of the node's cache.
    pub max_cache_bytes: u64,
}

impl Default for DownloadsConfig {
    fn default() -> Self {
        let limits = Limits {
            max_download_bytes: 4 << 30,
            max_unpacked_bytes: 8 << 30,
            max_files: 200_000,
            idle_timeout_seconds: 60,
            ..Limits::default()
        };
        Self { settings: Settings { limits, ..Settings::default() }, max_cache_bytes: 2 << 30 }
    }
}

/// Access to the downloads. Clones share their limits.
#[derive(Debug, Clone)]
pub(crate) struct Downloads(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    config: DownloadsConfig,
    state_root: String,
    task_slice: String,
    droverd: String,
    limits: FetchLimits,
    /// When the cache is trimmed next.
    trim_at: Mutex<Instant>,
    /// Locked while it is. No unit that uses the cache starts then.
    trimming: Arc<tokio::sync::Mutex<()>>,
    /// Whether the units of the previous agent were examined.
    has_swept: AtomicBool,
}

/// A directory of the cache.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    /// `Duration::MAX` if it has no complete file.
    unused_for: Duration,
    name: String,
    bytes: u64,
}

impl Downloads {
    pub(crate) fn new(config: &DownloadsConfig, facts: &NodeFacts) -> Self {
        Self(Arc::new(Shared {
            config: config.clone(),
            state_root: facts.state_root.clone(),
            task_slice: facts.task_slice.clone(),
            droverd: programs::droverd(),
            limits: FetchLimits::default(),
            trim_at: Mutex::new(Instant::now()),
            trimming: Arc::default(),
            has_swept: AtomicBool::new(false),
        }))
    }

    /// Puts the downloads of a task into its directory, however long that takes.
    pub(crate) async fn fetch(&self, plan: DownloadPlan, systemd: Systemd) -> FetchOutcome {
        let _permits = self.0.limits.acquire(&plan.workload_slice).await;
        let in_cache = |download: &Download| Some(format!("{CACHE}/{}", cache_name(&plan.owner, download)?));
        let cached = plan.downloads.iter().map(in_cache).collect_vec();
        let order = match tokio::task::block_in_place(|| self.order(&plan, &cached)) {
            Ok(order) => order,
            Err(why) => return FetchOutcome::Failed(why),
        };
        let uses_cache = cached.iter().any(Option::is_some);
        if uses_cache {
            // Later rounds keep what this task names.
            drop(self.0.trimming.lock().await);
        }
        let (unit, properties) = (&plan.unit, self.properties(&plan, cached));
        let last_line = |lines: &[String]| lines.last().cloned().unwrap_or_default();
        let mut outcome = run(unit, &properties, Some(order.as_fd()), &systemd, last_line).await;
        // The previous agent may have started the unit.
        if outcome == FetchOutcome::NotRun
            && let Ok(Some(earlier)) = systemd.wait_while(unit, |unit| unit.active == ActiveState::Activating).await
            && earlier.active == ActiveState::Active
        {
            outcome = FetchOutcome::Present;
        }
        if outcome == FetchOutcome::Present && systemd.stop(unit).await.is_err() {
            outcome = FetchOutcome::NotRun;
        }
        if uses_cache {
            *self.0.trim_at.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
        }
        outcome
    }

    /// Trims the cache if that is due. The first call also stops the units whose tasks have terminated while no agent ran.
    pub(crate) fn tend(&self, ledger: &Ledger, systemd: &Systemd) {
        let mut trim_at = self.0.trim_at.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(trimming) = Arc::clone(&self.0.trimming).try_lock_owned().ok().filter(|_| *trim_at <= Instant::now()) else {
            return;
        };
        *trim_at = Instant::now() + TRIM_INTERVAL;
        let (mut units, mut needed) = (BTreeSet::new(), BTreeSet::new());
        for (id, task) in ledger.tasks.iter().filter(|(_, task)| task.phase == Phase::NotStarted) {
            let owner = cache_owner(&task.spec);
            needed.extend(task.spec.options.downloads.iter().filter_map(|download| cache_name(&owner, download)));
            units.insert(download_unit_name(id));
        }
        let (downloads, systemd) = (self.clone(), systemd.clone());
        tokio::spawn(async move {
            if let Err(error) = downloads.trim(&units, &needed, &systemd).await {
                warn!("cannot remove old downloads, trying again later: {}", error_chain(&error));
            }
            drop(trimming);
        });
    }

    /// `units` and `needed`: the units and the names in the cache of the tasks that are to start.
    async fn trim(
        &self,
        units: &BTreeSet<String>,
        needed: &BTreeSet<String>,
        systemd: &Systemd,
    ) -> Result<(), drover_systemd::Error> {
        const UNIT: &str = "droverd-downloads-trim.service";
        if !self.0.has_swept.swap(true, Ordering::Relaxed) {
            for unit in systemd.list(&[DOWNLOAD_UNITS]).await?.iter().filter(|unit| !units.contains(&unit.name)) {
                systemd.stop(&unit.name).await?;
            }
        }
        let entries = tokio::task::block_in_place(|| entries(Path::new(&self.0.state_root)));
        let (names, is_enough) = surplus(entries, needed, self.0.config.max_cache_bytes);
        if !names.is_empty() {
            let directories = names.iter().map(|name| format!("{CACHE}/{name}")).collect_vec();
            systemd.remove_state_directories(UNIT, &self.0.task_slice, directories).await?;
            // systemd removes them in the background.
            systemd.wait_while(UNIT, |unit| unit.sub == "cleaning").await?;
        }
        if !is_enough {
            *self.0.trim_at.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
        }
        Ok(())
    }

    /// The unit's standard input, in memory. The unit cannot open it again, which a download of `/proc/self/fd/0` would do.
    fn order(&self, plan: &DownloadPlan, cached: &[Option<String>]) -> Result<File, String> {
        let Shared { config, state_root, .. } = &*self.0;
        let root = Path::new(state_root);
        let mut order = DownloadOrder::new(Settings { directory: root.join(&plan.directory), ..config.settings.clone() })?;
        let directories = cached.iter().map(|directory| directory.as_ref().map(|directory| root.join(directory)));
        order.downloads = plan.downloads.iter().cloned().zip(directories).collect_vec();
        (order.max_cache_bytes, order.mount_points) = (config.max_cache_bytes, plan.mount_points.clone());
        order.disk_limit = plan.disk_limit;
        let write = || {
            let mut file = File::from(memfd_create("downloads", MFdFlags::MFD_CLOEXEC)?);
            file.set_permissions(Permissions::from_mode(0o000))?;
            file.write_all(&serde_json::to_vec(&order)?)?;
            file.rewind().map(|()| file)
        };
        write().map_err(|error: io::Error| format!("the node cannot prepare them: {error}"))
    }

    fn properties(&self, plan: &DownloadPlan, cached: Vec<Option<String>>) -> Vec<(String, PropertyValue)> {
        use PropertyValue as V;
        let Shared { droverd, state_root, .. } = &*self.0;
        let exec = |arguments: &[&str]| {
            let argv = [droverd.as_str(), "download"].into_iter().chain(arguments.iter().copied());
            drover_core::node::unit::exec(argv.map(str::to_owned).collect_vec())
        };
        let directories: BTreeSet<String> = cached.into_iter().flatten().chain([plan.directory.clone()]).collect();
        let is_dynamic = plan.properties.contains_key("DynamicUser");
        let mut own = vec![
            ("StateDirectory", V::Texts(directories.into_iter().collect_vec())),
            ("ExecStart", exec(if is_dynamic || plan.properties.contains_key("User") { &[] } else { &["--any-user"] })),
            // Also after a kill.
            ("ExecStopPost", exec(&["--clear", &format!("{state_root}/{}", plan.directory)])),
        ];
        if is_dynamic {
            // Units with the same name of a dynamic user share it, and so can share the cache.
            own.push(("User", V::Text(format!("drover-dl-{:.20}", Digest::of(plan.owner.as_bytes()).hex()))));
        }
        plan.properties.clone().into_iter().chain(own.into_iter().map(|(name, value)| (name.to_owned(), value))).collect_vec()
    }
}

/// The name of a download in the cache, if it is cached. A file of the node is not.
fn cache_name(owner: &str, download: &Download) -> Option<String> {
    let is_cached = download.is_cached && matches!(download.source(), Ok(Source::Server { .. }));
    let key = || format!("{owner}\0{}\0{}", download.uri, download.sha256.as_deref().unwrap_or_default());
    is_cached.then(|| Digest::of(key().as_bytes()).hex().to_owned())
}

/// The directories of the cache. Those of dynamic users are links.
fn entries(state_root: &Path) -> Vec<Entry> {
    let entry = |found: std::fs::DirEntry| {
        let file = found.path().join(CACHED_FILE).symlink_metadata().ok();
        let unused_for = file.as_ref().and_then(|file| file.modified().ok()).map(|at| at.elapsed().unwrap_or_default());
        let (name, bytes) = (found.file_name().into_string().ok()?, file.map_or(0, |file| file.len()));
        Some(Entry { unused_for: unused_for.unwrap_or(Duration::MAX), name, bytes })
    };
    state_root.join(CACHE).read_dir().into_iter().flatten().flatten().filter_map(entry).collect_vec()
}

/// The names to remove now, and whether the rest is within the limits. What was used last stays.
fn surplus(mut entries: Vec<Entry>, needed: &BTreeSet<String>, max_bytes: u64) -> (Vec<String>, bool) {
    entries.sort();
    let (mut names, mut bytes, mut is_enough) = (Vec::new(), 0, true);
    for entry in entries {
        // Small files also take room.
        let with_it = bytes + entry.bytes.max(1 << 16);
        if with_it <= max_bytes && entry.unused_for <= UNUSED_MAX {
            bytes = with_it;
        } else if needed.contains(&entry.name) || names.len() == REMOVALS_MAX {
            is_enough = false;
        } else {
            names.push(entry.name);
        }
    }
    (names, is_enough)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_keeps_what_was_used_last_and_what_a_task_waits_for() {
        let entry = |(name, days, mib): (&str, u64, u64)| Entry {
            unused_for: Duration::from_secs(days * 86_400),
            name: name.to_owned(),
            bytes: mib << 20,
        };
        let all = || [("old", 8, 1), ("third", 3, 4), ("first", 1, 4), ("second", 2, 4)].map(entry).into();
        assert_eq!(surplus(all(), &BTreeSet::new(), 10 << 20), (vec!["third".to_owned(), "old".to_owned()], true));
        assert_eq!(surplus(all(), &["third".to_owned()].into(), 10 << 20), (vec!["old".to_owned()], false));
    }

    #[test]
    fn a_cached_file_belongs_to_one_owner_address_and_checksum() {
        let cached = |uri: &str, sha256: Option<&str>| Download {
            is_cached: true,
            sha256: sha256.map(str::to_owned),
            ..Download::new(uri)
        };
        let keys = [
            ("a", "http://a/b", None),
            ("b", "http://a/b", None),
            ("a", "http://a/b?c", None),
            ("a", "http://a/b", Some("00")),
        ];
        let names: BTreeSet<_> =
            keys.iter().filter_map(|(owner, uri, sha256)| cache_name(owner, &cached(uri, *sha256))).collect();
        assert_eq!(names.len(), keys.len());
        assert_eq!(cache_name("a", &cached("/etc/hosts", None)).or(cache_name("a", &Download::new("http://a/b"))), None);
    }
}
