//! What each action of a [deployment](super::deployment) waits for. [`crate::decide::change`] plans it.
//!
//! An action waits at a gate, and a gate for apps and for other gates. So a group that depends on a group needs one entry for each of
//! their apps, and not one for each pair.
//!
//! Invariant: whatever a gate waits for is in an earlier step than the actions behind it, and is only behind gates with lower numbers.

use crate::model::ids::AppId;
use crate::model::table::Table;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The actions of a deployment that are not complete. Clones share them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// Their apps, each with the number of its gate if it has had one.
    pub(crate) unfinished: Table<AppId, Option<u32>>,
    /// The gates that are closed.
    pub(crate) gates: Table<u32, Gate>,
}

/// It opens when the actions of these apps are complete, and these gates are open.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Gate {
    pub(crate) apps: BTreeSet<AppId>,
    pub(crate) gates: BTreeSet<u32>,
}

impl Order {
    pub(super) fn is_waiting(&self, app: &AppId) -> bool {
        self.gate_of(app).is_some()
    }

    /// The apps whose actions an app waits for directly. These may wait themselves.
    pub(super) fn awaited_by<'a>(&'a self, app: &AppId) -> impl Iterator<Item = &'a AppId> + use<'a> {
        let (mut unvisited, mut seen) = (Vec::from_iter(self.gate_of(app)), BTreeSet::new());
        let gates = std::iter::from_fn(move || {
            let gate = self.gates.get(&unvisited.pop()?)?;
            unvisited.extend(gate.gates.iter().rev().copied().filter(|number| seen.insert(*number)));
            Some(gate)
        });
        gates.flat_map(|gate| &gate.apps).unique()
    }

    /// See [`Deployment::held_up`](super::deployment::Deployment::held_up).
    pub(super) fn held_up(&self, is_stuck: &dyn Fn(&AppId) -> bool) -> BTreeMap<&AppId, &AppId> {
        let mut causes: BTreeMap<u32, &AppId> = BTreeMap::new();
        for (number, gate) in &self.gates {
            let of_apps = gate.apps.iter().find_map(|app| match self.gate_of(app) {
                Some(own) => causes.get(&own).copied(),
                None => is_stuck(app).then_some(app),
            });
            let cause = of_apps.or_else(|| gate.gates.iter().find_map(|other| causes.get(other).copied()));
            causes.extend(cause.map(|cause| (*number, cause)));
        }
        self.unfinished.iter().filter_map(|(app, gate)| Some((app, *causes.get(gate.as_ref()?)?))).collect()
    }

    /// Records that the actions of these apps are complete. Returns the apps that no longer wait.
    pub(super) fn complete<'a>(&mut self, apps: impl Iterator<Item = &'a AppId>) -> Vec<AppId> {
        let completed: BTreeSet<&AppId> = apps.filter(|app| self.unfinished.remove(*app).is_some()).collect();
        let mut opened = BTreeSet::new();
        for (number, gate) in &self.gates.clone() {
            if gate.apps.iter().any(|app| completed.contains(app)) || !gate.gates.is_disjoint(&opened) {
                let apps = gate.apps.iter().filter(|app| !completed.contains(app)).cloned().collect();
                let rest = Gate { apps, gates: &gate.gates - &opened };
                if rest == Gate::default() {
                    self.gates.remove(number);
                    opened.insert(*number);
                } else {
                    self.gates.insert(*number, rest);
                }
            }
        }
        let released = self.unfinished.iter().filter(|(_, gate)| gate.is_some_and(|gate| opened.contains(&gate)));
        released.map(|(app, _)| app.clone()).collect_vec()
    }

    /// The apps whose actions are complete or no longer wait, and were not so `before`.
    pub(super) fn changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a AppId> {
        let opened = self.gates.changes_since(&before.gates).filter(|(.., gate)| gate.is_none());
        let opened: BTreeSet<u32> = opened.map(|(number, ..)| *number).collect();
        let released = self.unfinished.iter().filter(move |(_, gate)| gate.is_some_and(|gate| opened.contains(&gate)));
        self.unfinished.changes_since(&before.unfinished).map(|(app, ..)| app).chain(released.map(|(app, _)| app))
    }

    /// The closed gate at which an app waits.
    fn gate_of(&self, app: &AppId) -> Option<u32> {
        self.unfinished.get(app)?.filter(|number| self.gates.contains_key(number))
    }
}
