//! The node's units as last observed, and which of them have an operation in progress.
//!
//! Methods that need an operation append its effect to `effects`.

use super::effect::Effect;
use super::input::CallError;
use crate::model::ids::TaskId;
use crate::model::task::Usage;
use crate::model::time::Timestamp;
use crate::node::unit::{ActiveState, Ledger, ListedUnit, ObservedUnit, UnitPatch, UnitPlan, is_unit_of_a_task, unit_name};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// The list does not show that a main process has exited while others of its unit keep running. With each list, this
/// many running units are therefore also queried, in rotation; each query costs systemd two replies.
pub(super) const OBSERVED_PER_LIST: usize = 16;

/// The units of a node.
#[derive(Debug, Default)]
pub(super) struct Units {
    /// Whether systemd is connected.
    has_bus: bool,
    /// Units by name, including those that no longer exist and that a task still needs.
    known: BTreeMap<String, ObservedUnit>,
    /// Units with an operation in progress.
    in_progress: BTreeSet<String>,
    /// Units that are being queried, and whether they have changed in the meantime, so that the reply may be outdated.
    observations: BTreeMap<String, bool>,
    /// Units whose last operation failed. They are skipped until the next tick.
    backing_off: BTreeSet<String>,
    /// Units that have been stopped or unloaded, and for which no change has been signalled since.
    stopped: BTreeSet<String>,
    is_listing: bool,
    /// Whether signals were lost during the list in progress, so that it may be outdated.
    must_relist: bool,
    /// The running unit that was queried last in rotation.
    last_observed: String,
}

impl Units {
    /// The units by name.
    pub(super) fn known(&self) -> &BTreeMap<String, ObservedUnit> {
        &self.known
    }

    /// Whether systemd is connected.
    pub(super) fn has_bus(&self) -> bool {
        self.has_bus
    }

    /// Units for which no further action is decided: their operation is in progress or has just failed.
    pub(super) fn unavailable(&self) -> BTreeSet<String> {
        self.in_progress.union(&self.backing_off).cloned().collect()
    }

    /// Whether the unit is not among the [unavailable](Self::unavailable) ones.
    pub(super) fn is_available(&self, name: &str) -> bool {
        !self.in_progress.contains(name) && !self.backing_off.contains(name)
    }

    /// Whether some processes have outlived their main process so recently that they may still exit by themselves.
    pub(super) fn have_recent_leftover_processes(&self, now: Timestamp) -> bool {
        self.known.values().any(|unit| unit.has_recent_leftover_processes(now))
    }

    /// systemd is connected and has these units.
    pub(super) fn connect(&mut self, units: Vec<ObservedUnit>) {
        let present: BTreeSet<String> = units.iter().map(|unit| unit.name.clone()).collect();
        self.known.values_mut().filter(|unit| !present.contains(&unit.name)).for_each(|unit| unit.is_loaded = false);
        units.into_iter().for_each(|unit| self.replace(unit.name.clone(), unit));
        self.stopped.clear();
        self.has_bus = true;
    }

    /// The connection to systemd is lost.
    pub(super) fn disconnect(&mut self) {
        self.has_bus = false;
        self.is_listing = false;
        self.must_relist = false;
    }

    /// Applies changes. Returns whether anything other than a `STATUS=` text has changed.
    pub(super) fn apply(&mut self, changes: BTreeMap<String, UnitPatch>, effects: &mut Vec<Effect>) -> bool {
        let mut has_any_changed = false;
        for (name, patch) in changes {
            let has_changed = self.known.get_mut(&name).is_none_or(|unit| patch.apply_to(unit));
            has_any_changed |= has_changed;
            if has_changed {
                self.stopped.remove(&name);
            }
            if let Some(is_outdated) = self.observations.get_mut(&name) {
                *is_outdated |= has_changed;
            } else if !self.known.contains_key(&name) {
                // A unit that was started manually or by the previous agent.
                self.query_unit(name, effects);
            }
        }
        has_any_changed
    }

    /// A fork failed in this unit at its `TasksMax=`.
    pub(super) fn set_tasks_max_hit(&mut self, name: &str) {
        if let Some(unit) = self.known.get_mut(name) {
            unit.hit_tasks_max = true;
        }
    }

    /// Units that have exited keep what was true before, because their exit may have ended the shortage.
    pub(super) fn set_node_lacks_memory(&mut self, lacks: bool) {
        self.known.values_mut().filter(|unit| !unit.has_exited()).for_each(|unit| unit.node_lacks_memory = lacks);
    }

    /// Replaces a unit by what systemd has replied, and keeps what only the kernel has reported about that invocation.
    fn replace(&mut self, name: String, mut unit: ObservedUnit) {
        if let Some(known) = self.known.get(&name).filter(|known| known.invocation == unit.invocation) {
            (unit.hit_tasks_max, unit.node_lacks_memory) = (known.hit_tasks_max, known.node_lacks_memory);
        }
        self.known.insert(name, unit);
    }

    /// Adds the unit of a task that is about to be started, so that it counts in its slice and has its devices from now on.
    pub(super) fn add_planned(&mut self, plan: &UnitPlan) {
        self.in_progress.insert(plan.name.clone());
        // `task` is set once systemd has created the unit.
        let (name, slice, devices) = (plan.name.clone(), plan.slice.clone(), plan.devices.clone());
        let earlier_invocation = self.known.remove(&name).and_then(|unit| unit.invocation.or(unit.earlier_invocation));
        let planned = ObservedUnit { name, slice, devices, earlier_invocation, ..ObservedUnit::default() };
        self.known.insert(plan.name.clone(), planned);
    }

    /// Records that the unit was created for this task. Returns whether the unit has been observed since.
    pub(super) fn confirm_start(&mut self, name: &str, task: &TaskId) -> bool {
        let Some(unit) = self.known.get_mut(name).filter(|unit| unit.invocation.is_some()) else { return false };
        unit.task = Some(task.clone());
        true
    }

    /// Removes a unit that was planned and not observed. If systemd creates it later, it must be queried like any new
    /// unit; a known unit without a task would count as an orphan.
    pub(super) fn remove_planned(&mut self, name: &str) {
        if self.known.get(name).is_some_and(|planned| planned.invocation.is_none()) {
            self.known.remove(name);
        }
    }

    /// An operation on the unit starts.
    pub(super) fn begin_operation(&mut self, name: &str) {
        self.in_progress.insert(name.to_owned());
    }

    /// The unit is to be stopped or unloaded. Returns `false` and queries it instead if the last such call has shown no effect:
    /// its signals may be lost, and a [list](Self::compare) does not correct a unit with an operation in progress.
    pub(super) fn begin_stop(&mut self, name: &str, effects: &mut Vec<Effect>) -> bool {
        if self.stopped.remove(name) {
            self.query_unit(name.to_owned(), effects);
            return false;
        }
        self.stopped.insert(name.to_owned());
        self.begin_operation(name);
        true
    }

    /// The operation on the unit is complete.
    pub(super) fn end_operation(&mut self, name: &str) {
        self.in_progress.remove(name);
    }

    /// The call to systemd about the unit has failed.
    pub(super) fn handle_error(&mut self, name: String, error: CallError) {
        match error {
            CallError::NoSuchUnit => self.mark_unloaded(&name),
            CallError::Other => self.back_off(name),
        }
    }

    /// Skips the unit until the next tick.
    pub(super) fn back_off(&mut self, name: String) {
        self.backing_off.insert(name);
    }

    /// Ends the back-off of all units.
    pub(super) fn retry(&mut self) {
        self.backing_off.clear();
    }

    /// systemd does not have the unit.
    pub(super) fn mark_unloaded(&mut self, name: &str) {
        if let Some(unit) = self.known.get_mut(name) {
            unit.is_loaded = false;
        }
    }

    /// Queries a unit.
    pub(super) fn query_unit(&mut self, unit: String, effects: &mut Vec<Effect>) {
        if self.has_bus && self.in_progress.insert(unit.clone()) {
            self.observations.insert(unit.clone(), false);
            effects.push(Effect::QueryUnit { unit });
        }
    }

    /// Records the reply to a query.
    pub(super) fn record_observation(
        &mut self,
        name: String,
        outcome: Result<Option<Box<ObservedUnit>>, CallError>,
        effects: &mut Vec<Effect>,
    ) {
        self.end_operation(&name);
        let is_outdated = self.observations.remove(&name) == Some(true);
        match outcome {
            Ok(Some(observed)) => self.replace(name.clone(), *observed),
            Ok(None) => self.mark_unloaded(&name),
            Err(error) => self.handle_error(name.clone(), error),
        }
        if is_outdated {
            self.query_unit(name, effects);
        }
    }

    /// A query of the journal about the unit starts.
    pub(super) fn begin_journal_query(&mut self, name: &str) {
        self.begin_operation(name);
        self.observations.insert(name.to_owned(), false);
    }

    /// The query of the journal about the unit is complete.
    pub(super) fn end_journal_query(&mut self, name: &str) {
        self.end_operation(name);
        self.observations.remove(name);
    }

    /// Reads what the exited tasks of jobs have used. Their terminal status waits for that.
    pub(super) fn read_usage(&mut self, ledger: &Ledger, effects: &mut Vec<Effect>) {
        let needs_usage =
            |id: &&TaskId| ledger.tasks.get(*id).is_some_and(|task| task.spec.workload.is_run() && !task.is_terminal());
        for unit in self.known.values().filter(|unit| unit.is_loaded && unit.usage.is_none() && unit.has_exited()) {
            if let Some(task) = unit.task.as_ref().filter(needs_usage)
                && self.in_progress.insert(unit.name.clone())
            {
                effects.push(Effect::ReadUsage { task: task.clone(), unit: unit.name.clone() });
            }
        }
    }

    /// Records the resource usage of an exited unit.
    pub(super) fn record_usage(&mut self, name: &str, usage: Usage) {
        self.end_operation(name);
        if let Some(unit) = self.known.get_mut(name) {
            unit.usage = Some(usage);
        }
    }

    /// Lists all units.
    pub(super) fn list(&mut self, effects: &mut Vec<Effect>) {
        if self.has_bus && !self.is_listing {
            self.is_listing = true;
            effects.push(Effect::List);
        }
    }

    /// Lists all units because signals were lost. A list in progress is repeated.
    pub(super) fn relist(&mut self, effects: &mut Vec<Effect>) {
        self.must_relist = self.is_listing;
        self.list(effects);
    }

    /// Compares systemd's list with the known units and queries those that differ. `None`: the call failed, and the next
    /// resync repeats it.
    pub(super) fn compare(&mut self, listed: Option<Vec<ListedUnit>>, effects: &mut Vec<Effect>) {
        self.is_listing = false;
        if std::mem::take(&mut self.must_relist) {
            self.list(effects);
        }
        let Some(listed) = listed else { return };
        let mut present = BTreeSet::new();
        for unit in listed.into_iter().filter(|unit| is_unit_of_a_task(&unit.name)) {
            let is_known = self.known.get(&unit.name).is_some_and(|known| {
                known.is_loaded && known.active == ActiveState::parse(&unit.active) && known.sub == unit.sub
            });
            if !is_known && !self.in_progress.contains(&unit.name) {
                self.query_unit(unit.name.clone(), effects);
            }
            present.insert(unit.name);
        }
        // The list may be older than a unit, so a missing unit is queried instead of being marked as unloaded.
        let known = self.known.values().filter(|unit| unit.is_loaded && !self.in_progress.contains(&unit.name));
        let missing: Vec<String> = known.map(|unit| unit.name.clone()).filter(|name| !present.contains(name)).collect_vec();
        missing.into_iter().for_each(|name| self.query_unit(name, effects));
        self.query_in_rotation(effects);
    }

    fn query_in_rotation(&mut self, effects: &mut Vec<Effect>) {
        let after = self.known.range::<str, _>((Bound::Excluded(self.last_observed.as_str()), Bound::Unbounded));
        let before = self.known.range::<str, _>((Bound::Unbounded, Bound::Included(self.last_observed.as_str())));
        let is_running = |unit: &ObservedUnit| unit.is_loaded && !unit.has_exited() && unit.exec_main_code == 0;
        let running = after.chain(before).filter(|(_, unit)| is_running(unit));
        let next: Vec<String> = running.map(|(name, _)| name.clone()).take(OBSERVED_PER_LIST).collect_vec();
        self.last_observed = next.last().cloned().unwrap_or_default();
        next.into_iter().for_each(|name| self.query_unit(name, effects));
    }

    /// Removes units that no longer exist and that no task needs.
    pub(super) fn remove_stale(&mut self, ledger: &Ledger) {
        let live = ledger.tasks.iter().filter(|(_, task)| !task.is_terminal());
        let needed: BTreeSet<String> = live.map(|(id, _)| unit_name(id)).collect();
        self.known.retain(|name, unit| unit.is_loaded || self.in_progress.contains(name) || needed.contains(name));
        self.stopped.retain(|name| self.known.get(name).is_some_and(|unit| unit.is_loaded));
    }
}
