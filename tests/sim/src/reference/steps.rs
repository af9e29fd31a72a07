//! The invariants about the `init` and the `sidecars` of an instance, which are units that the masters do not know.

use super::Violation;
use drover_core::model::frameworks::framework::Launch;
use drover_core::model::ids::TaskId;
use std::collections::{BTreeMap, BTreeSet};

/// The units of all instances that have several.
#[derive(Debug, Default)]
pub(crate) struct Steps {
    /// The units of each instance in the order of their starts, so its own is the last. With each, whether it must finish before the next.
    orders: BTreeMap<TaskId, Vec<(TaskId, bool)>>,
    instances: BTreeMap<TaskId, TaskId>,
    started: BTreeSet<TaskId>,
    succeeded: BTreeSet<TaskId>,
    /// Numbers of programs that started after their steps, and of those that were stopped because of a step.
    pub(crate) counts: (u64, u64),
}

impl Steps {
    /// Returns the ids of the steps.
    pub(super) fn launched(&mut self, Launch { task, spec, .. }: &Launch) -> Vec<TaskId> {
        let options = &spec.options;
        if options.init.is_empty() && options.sidecars.is_empty() {
            return Vec::new();
        }
        let volumes = options.volumes.iter().any(|volume| volume.of.is_none()).then_some(("_volumes", true));
        let init = options.init.iter().map(|one| (one.name.as_str(), true));
        let all = volumes.into_iter().chain(init).chain(options.sidecars.iter().map(|one| (one.name.as_str(), false)));
        let mut order: Vec<_> = all.map(|(name, must_finish)| (TaskId::new(format!("{task}.{name}")), must_finish)).collect();
        let ids: Vec<TaskId> = order.iter().map(|(id, _)| id.clone()).collect();
        self.instances.extend(ids.iter().map(|id| (id.clone(), task.clone())));
        order.push((task.clone(), false));
        self.orders.insert(task.clone(), order);
        ids
    }

    /// The task that the masters know for a unit.
    pub(crate) fn instance_of<'a>(&'a self, unit: &'a TaskId) -> &'a TaskId {
        self.instances.get(unit).unwrap_or(unit)
    }

    /// All units of the instance that `unit` belongs to, if it has several.
    pub(crate) fn units<'a>(&'a self, unit: &TaskId) -> impl Iterator<Item = &'a TaskId> + use<'a> {
        self.order(unit).iter().map(|(id, _)| id)
    }

    /// The units of an instance that run as long as it does, if it has several.
    pub(crate) fn lasting<'a>(&'a self, unit: &TaskId) -> impl Iterator<Item = &'a TaskId> + use<'a> {
        self.order(unit).iter().filter(|(_, must_finish)| !must_finish).map(|(id, _)| id)
    }

    pub(super) fn succeeded(&mut self, unit: &TaskId) {
        self.succeeded.extend(self.instances.contains_key(unit).then(|| unit.clone()));
    }

    /// A unit was started.
    pub(crate) fn an_instance_starts_in_order(&mut self, unit: &TaskId) -> Result<(), Violation> {
        let is_missing =
            |(id, must_finish): &&(TaskId, bool)| !(if *must_finish { &self.succeeded } else { &self.started }).contains(id);
        if let Some((earlier, _)) = self.order(unit).iter().take_while(|(id, _)| id != unit).find(is_missing) {
            return Err(("an instance starts in order", format!("{unit} does not wait for {earlier}")));
        }
        self.started.extend(self.instances.contains_key(unit).then(|| unit.clone()));
        self.counts.0 += u64::from(self.orders.contains_key(unit));
        Ok(())
    }

    /// An agent stops the unit of a step. `up`: the units that run on its machine.
    pub(crate) fn an_instance_stops_in_order(&self, unit: &TaskId, up: &[&TaskId]) -> Result<(), Violation> {
        match self.units(unit).skip_while(|id| *id != unit).skip(1).find(|id| up.contains(id)) {
            Some(later) => Err(("an instance stops in order", format!("{unit} is stopped while {later} runs"))),
            None => Ok(()),
        }
    }

    /// An agent reports a terminal status.
    pub(crate) fn a_terminated_instance_has_no_unit(&self, task: &TaskId, up: &[&TaskId]) -> Result<(), Violation> {
        match self.units(task).find(|id| *id != task && up.contains(id)) {
            Some(step) => Err(("a terminated instance has no running sidecar", step.to_string())),
            None => Ok(()),
        }
    }

    fn order(&self, unit: &TaskId) -> &[(TaskId, bool)] {
        self.orders.get(self.instance_of(unit)).map_or(&[], Vec::as_slice)
    }
}
