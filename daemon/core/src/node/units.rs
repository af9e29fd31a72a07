//! The node's units as last observed, and which of them have an operation in progress.
//!
//! A signal only updates the invocation that is already known, or the first start of a unit. Any other signal makes the
//! unit outdated, and so does a stop. An outdated unit is queried before the next action on it is decided. Only systemd's
//! replies show that a unit is unloaded.
//!
//! Methods that need an operation append its effect to `effects`.

use super::effect::Effect;
use super::input::CallError;
use crate::model::ids::TaskId;
use crate::model::tasks::task::Usage;
use crate::model::time::Timestamp;
use crate::node::unit::{ActiveState, Ledger, ListedUnit, ObservedUnit, UnitChange, UnitPlan, is_unit_of_a_task, unit_name};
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
    /// Units whose operation in progress is a query.
    queried: BTreeSet<String>,
    /// Units that must be queried, and that were not [available](Self::is_available) for that yet.
    outdated: BTreeSet<String>,
    /// Planned units whose name has had no invocation. The first one in a signal is theirs, so their start needs no query.
    first_starts: BTreeSet<String>,
    /// Units whose last operation failed. They are skipped until the next tick.
    backing_off: BTreeSet<String>,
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
        for unit in units {
            self.known.entry(unit.name.clone()).or_default().update(unit);
        }
        self.outdated.clear();
        self.has_bus = true;
    }

    /// The connection to systemd is lost.
    pub(super) fn disconnect(&mut self) {
        self.has_bus = false;
        self.is_listing = false;
        self.must_relist = false;
    }

    /// Applies changes. Returns whether anything other than a `STATUS=` text has changed in a known unit.
    pub(super) fn apply(&mut self, changes: BTreeMap<String, UnitChange>) -> bool {
        let mut has_any_changed = false;
        for (name, change) in changes {
            let (state, must_query) = change.into_parts();
            let has_changed = state.is_some_and(|state| self.apply_state(&name, state));
            has_any_changed |= has_changed;
            let is_loaded = self.known.get(&name).is_some_and(|unit| unit.is_loaded);
            let may_overtake_reply = (has_changed || must_query) && self.queried.contains(&name);
            if may_overtake_reply || (must_query && is_loaded) {
                self.outdated.insert(name);
            }
        }
        has_any_changed
    }

    /// Applies the state in a signal, if it is about the known invocation. Returns whether that has changed.
    fn apply_state(&mut self, name: &str, state: ObservedUnit) -> bool {
        let is_first = self.first_starts.remove(name);
        let is_same = |known: &ObservedUnit| known.invocation == state.invocation || (is_first && known.invocation.is_none());
        let Some(known) = self.known.get_mut(name).filter(|known| is_same(known)) else {
            self.outdated.insert(name.to_owned());
            return false;
        };
        // A late signal does not load the unit again.
        let is_loaded = known.is_loaded || known.invocation.is_none();
        let ObservedUnit { name, task, devices, slice, .. } = known.clone();
        known.update(ObservedUnit { name, is_loaded, task, devices, slice, ..state })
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

    /// Adds the unit of a task that is about to be started, so that it counts in its slice and has its devices from now on.
    pub(super) fn add_planned(&mut self, plan: &UnitPlan) {
        self.in_progress.insert(plan.name.clone());
        // `task` is set once systemd has created the unit.
        let (name, slice, devices) = (plan.name.clone(), plan.slice.clone(), plan.devices.clone());
        let earlier = self.known.insert(name.clone(), ObservedUnit { name, slice, devices, ..ObservedUnit::default() });
        if earlier.is_some_and(|earlier| earlier.invocation.is_some()) {
            self.first_starts.remove(&plan.name);
        } else {
            self.first_starts.insert(plan.name.clone());
        }
    }

    /// Records that the unit was created for this task. Returns whether its invocation is known.
    pub(super) fn confirm_start(&mut self, name: &str, task: &TaskId) -> bool {
        let Some(unit) = self.known.get_mut(name) else { return false };
        unit.task = Some(task.clone());
        unit.invocation.is_some()
    }

    /// systemd has not confirmed that it has created the planned unit, so a signal may be about another one of that name.
    pub(super) fn doubt_start(&mut self, name: &str) {
        self.first_starts.remove(name);
    }

    /// An operation on the unit starts.
    pub(super) fn begin_operation(&mut self, name: &str) {
        self.in_progress.insert(name.to_owned());
    }

    /// The unit is to be stopped or unloaded. The reply has no invocation and the signals may be lost, so a query follows.
    pub(super) fn begin_stop(&mut self, name: &str) {
        self.begin_operation(name);
        self.outdated.insert(name.to_owned());
    }

    /// The operation on the unit is complete.
    pub(super) fn end_operation(&mut self, name: &str) {
        self.in_progress.remove(name);
        self.queried.remove(name);
    }

    /// The call to systemd about the unit has failed.
    pub(super) fn handle_error(&mut self, name: String, error: CallError) {
        match error {
            CallError::NoSuchUnit => {
                self.mark_unloaded(&name);
                self.outdated.remove(&name);
            }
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
            self.outdated.remove(&unit);
            self.queried.insert(unit.clone());
            effects.push(Effect::QueryUnit { unit });
        }
    }

    /// Queries the outdated units that are available.
    pub(super) fn query_outdated(&mut self, effects: &mut Vec<Effect>) {
        let available = self.outdated.iter().filter(|name| self.is_available(name)).cloned().collect_vec();
        available.into_iter().for_each(|name| self.query_unit(name, effects));
    }

    /// Records the reply to a query.
    pub(super) fn record_observation(&mut self, name: String, outcome: Result<Option<Box<ObservedUnit>>, CallError>) {
        self.end_operation(&name);
        match outcome {
            Ok(Some(observed)) => {
                // A signal that has arrived during the query may be newer than the reply.
                let known = self.known.get(&name).and_then(|known| known.invocation.as_ref());
                let is_new_invocation = observed.invocation.as_ref().is_some_and(|invocation| known != Some(invocation));
                if is_new_invocation || !self.outdated.contains(&name) {
                    self.known.entry(name).or_default().update(*observed);
                }
            }
            Ok(None) | Err(CallError::NoSuchUnit) => self.mark_unloaded(&name),
            Err(CallError::Other) => {
                self.outdated.insert(name.clone());
                self.back_off(name);
            }
        }
    }

    /// A query of the journal about the unit starts.
    pub(super) fn begin_journal_query(&mut self, name: &str) {
        self.begin_operation(name);
        self.queried.insert(name.to_owned());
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
        self.first_starts.retain(|name| self.known.contains_key(name));
    }
}
