//! Gives the slices of tasks the settings that follow from [`SliceSums`], at each tick of the driver. No start waits for that, and systemd
//! keeps the settings while no agent runs.

use crate::machine::{facts, findings};
use drover_api::agent::MEMORY_SHORTAGE_FILE;
use drover_core::node::unit::{
    Ledger, NodeFacts, NodeMemory, ObservedUnit, SUMMED_PROPERTIES, SliceSettings, SliceSums, memory_shortage,
    task_slice_settings,
};
use drover_systemd::cgroup::{Tree, group_of_slice};
use drover_systemd::{SliceFiles, Systemd};
use drover_transport::client::error_chain;
use itertools::Itertools;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tracing::{debug, warn};

/// Time between two removals of the drop-ins of empty slices.
const CLEAN_INTERVAL: Duration = Duration::from_secs(60);

/// Time without changes after one has failed.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The slices of this node's tasks.
#[derive(Debug)]
pub(crate) struct Slices {
    task_slice: String,
    memory: NodeMemory,
    tree: Tree,
    /// Control group of `task_slice`.
    group: String,
    files: SliceFiles,
    /// What each slice has got. Locked while they are changed.
    applied: Arc<Mutex<BTreeMap<String, SliceSettings>>>,
    has_reloaded: bool,
    cleaned_at: Instant,
    /// Why the node cannot keep the reservations of memory.
    shortage: Option<String>,
    shortage_file: PathBuf,
}

impl Slices {
    /// `manager`: the control group of the service manager, empty for PID 1. `directory` is the agent's.
    /// `None`: the kernel would enforce none of the settings.
    pub(crate) fn new(facts: &NodeFacts, tree: Option<Tree>, manager: &str, directory: &Path) -> Option<Self> {
        let shortage_file = directory.join(MEMORY_SHORTAGE_FILE);
        findings::save(&shortage_file, None);
        let has_controller = ["cpu", "io", "memory", "pids"].iter().any(|controller| facts.enforces.contains(*controller));
        Some(Self {
            task_slice: facts.task_slice.clone(),
            memory: facts.memory,
            tree: tree.filter(|_| has_controller)?,
            group: format!("{manager}{}", group_of_slice(&facts.task_slice)),
            files: SliceFiles::new(facts.manager)?,
            applied: Arc::default(),
            has_reloaded: false,
            cleaned_at: Instant::now(),
            shortage: None,
            shortage_file,
        })
    }

    /// systemd may have read the files of the slices again, so that all must be set again.
    pub(crate) fn reloaded(&mut self) {
        self.has_reloaded = true;
    }

    /// Whether the kernel may kill a task that is within its reservation.
    pub(crate) fn lack_memory(&self) -> bool {
        self.shortage.is_some()
    }

    /// Starts to change the slices whose settings have changed, unless that is still in progress.
    pub(crate) fn update(&mut self, ledger: &Ledger, units: &BTreeMap<String, ObservedUnit>, systemd: Systemd) {
        let Ok(mut applied) = Arc::clone(&self.applied).try_lock_owned() else { return };
        let sums = SliceSums::new(ledger, units, &self.task_slice);
        let mut wanted = sums.settings();
        let used = facts::memory_in_use().and_then(|in_use| self.tree.memory_use(&self.group, in_use));
        if let (Some(used), Some(processes_max)) = (used, facts::processes_max()) {
            let settings = task_slice_settings(self.memory, used, sums.reserved_bytes(), processes_max);
            // Otherwise the limit may be about to grow.
            if applied.get(&self.task_slice).is_some_and(|present| settings <= *present) {
                self.report(memory_shortage(self.memory, used, sums.reserved_bytes(), || {
                    self.tree.shared_by_units(&self.group)
                }));
            }
            wanted.insert(self.task_slice.clone(), settings);
        }
        if self.cleaned_at.elapsed() >= CLEAN_INTERVAL {
            self.clean(&wanted);
        }
        let has_reloaded = std::mem::take(&mut self.has_reloaded);
        applied.retain(|slice, settings| !has_reloaded && wanted.get(slice) == Some(&*settings));
        let changes = wanted.into_iter().filter(|(slice, _)| !applied.contains_key(slice)).collect_vec();
        if changes.is_empty() {
            return;
        }
        let files = self.files.clone();
        tokio::spawn(async move {
            let mut failure = None;
            // A slice is sorted after those below it. The limits of all tasks are the most urgent.
            for (slice, settings) in changes.into_iter().rev() {
                match files.set(&systemd, &slice, &settings).await {
                    Ok(()) => _ = applied.insert(slice, settings),
                    Err(error) => failure = Some((slice, error)),
                }
            }
            if let Some((slice, error)) = failure {
                warn!(slice, "cannot set the resources of {slice}, trying again: {}", error_chain(&error));
                tokio::time::sleep(RETRY_DELAY).await;
            }
        });
    }

    fn report(&mut self, shortage: Option<String>) {
        if let (None, Some(shortage)) = (&self.shortage, &shortage) {
            warn!("the kernel may kill a task within its reservation: {shortage}");
        }
        if shortage != self.shortage {
            findings::save(&self.shortage_file, shortage.as_deref());
            self.shortage = shortage;
        }
    }

    /// Each attempt of a job may have a slice, whose drop-ins would fill `/run`.
    fn clean(&mut self, wanted: &BTreeMap<String, SliceSettings>) {
        self.cleaned_at = Instant::now();
        let below = format!("{}-", self.task_slice.trim_end_matches(".slice"));
        let is_unused = |slice: &str| slice.starts_with(&below) && !wanted.contains_key(slice);
        if let Err(error) = self.files.remove_unused(&SUMMED_PROPERTIES, is_unused) {
            debug!(%error, "cannot remove the drop-ins of empty slices, trying again later");
        }
    }
}
