//! Protects the reserved memory of tasks from being reclaimed for a task that uses more than its own (`MemoryLow=`). That starts with the first
//! such task on the node, and continues until the agent stops, so that a frequent job does not change all units each time.

use crate::background;
use drover_core::ordered::{BTreeMap, Collect};
use drover_core::unit::{Ledger, NodeFacts, ObservedUnit, memory_reservations};
use drover_pki::client::error_chain;
use drover_systemd::Systemd;
use std::sync::Arc;
use tokio::sync::Mutex;
use tracing::debug;

/// Most units that one round changes.
const CHANGES_MAX: usize = 100;

/// The state of the protection.
#[derive(Debug)]
pub(crate) struct Reservations {
    /// `None`: the kernel does not control memory here.
    task_slice: Option<String>,
    is_needed: bool,
    /// What each unit has got. Locked during a round.
    protected: Arc<Mutex<BTreeMap<String, u64>>>,
}

impl Reservations {
    pub(crate) fn new(facts: &NodeFacts) -> Self {
        let task_slice = facts.enforces.contains("memory").then(|| facts.task_slice.clone());
        Self { task_slice, is_needed: false, protected: Arc::default() }
    }

    /// Starts a round that changes the units whose reservation has changed, unless one is in progress.
    pub(crate) fn protect(&mut self, ledger: &Ledger, units: &BTreeMap<String, ObservedUnit>, systemd: &Systemd) {
        let Some(task_slice) = &self.task_slice else { return };
        self.is_needed = self.is_needed
            || ledger.tasks.values().any(|task| task.spec.options.limits.mem_above(&task.spec.resources).is_some());
        let Some(mut protected) = Arc::clone(&self.protected).try_lock_owned().ok().filter(|_| self.is_needed) else { return };
        let reserved = memory_reservations(ledger, units, task_slice);
        // A slice without tasks has nothing to protect, whatever its value is.
        protected.retain(|unit, bytes| reserved.get(unit) == Some(&*bytes));
        let changes = reserved.into_iter().filter(|(unit, _)| !protected.contains_key(unit)).take(CHANGES_MAX).collect_vec();
        if changes.is_empty() {
            return;
        }
        let systemd = systemd.clone();
        background::spawn(async move {
            for (unit, bytes) in changes {
                match systemd.protect_memory(&unit, bytes).await {
                    Ok(()) => _ = protected.insert(unit, bytes),
                    Err(error) => debug!(unit, "cannot protect the memory of {unit}, trying again: {}", error_chain(&error)),
                }
            }
        });
    }
}
