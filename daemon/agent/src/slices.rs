//! Gives the slices of tasks the settings that follow from [`SliceSums`], at each tick of the driver. No start waits for that, and systemd
//! keeps the settings while no agent runs.

use crate::{background, facts};
use drover_core::ordered::{BTreeMap, Collect};
use drover_core::unit::{
    Ledger, NodeFacts, NodeMemory, ObservedUnit, SUMMED_PROPERTIES, SliceSettings, SliceSums, task_slice_settings,
};
use drover_pki::client::error_chain;
use drover_systemd::cgroup::{Tree, group_of_slice};
use drover_systemd::{SliceFiles, Systemd};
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
}

impl Slices {
    /// `manager`: the control group of the service manager, empty for PID 1. `None`: the kernel would enforce none of the settings.
    pub(crate) fn new(facts: &NodeFacts, tree: Option<Tree>, manager: &str) -> Option<Self> {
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
        })
    }

    /// systemd may have read the files of the slices again, so that all must be set again.
    pub(crate) fn reloaded(&mut self) {
        self.has_reloaded = true;
    }

    /// Starts to change the slices whose settings have changed, unless that is still in progress.
    pub(crate) fn update(&mut self, ledger: &Ledger, units: &BTreeMap<String, ObservedUnit>, systemd: Systemd) {
        let Ok(mut applied) = Arc::clone(&self.applied).try_lock_owned() else { return };
        let sums = SliceSums::new(ledger, units, &self.task_slice);
        let mut wanted = sums.settings();
        wanted.extend(self.of_all_tasks(&sums).map(|settings| (self.task_slice.clone(), settings)));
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
        background::spawn(async move {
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

    fn of_all_tasks(&self, sums: &SliceSums<'_>) -> Option<SliceSettings> {
        let used = self.tree.memory_use(&self.group, facts::memory_in_use()?)?;
        Some(task_slice_settings(self.memory, used, sums.reserved_bytes(), facts::processes_max()?))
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
