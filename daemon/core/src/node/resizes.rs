//! Gives running units the limits of their resized tasks. A new agent does not know what the previous one has done, so it does that again.

use super::effect::Effect;
use super::units::Units;
use crate::model::ids::TaskId;
use crate::model::tasks::task::TaskSpec;
use crate::node::unit::{Ledger, NodeFacts, Phase, limits_of_running, unit_name};
use std::collections::BTreeMap;
use std::sync::Arc;

/// For each resized task, the description whose limits its unit has or is getting.
#[derive(Debug, Default)]
pub(super) struct Resizes(BTreeMap<TaskId, Arc<TaskSpec>>);

impl Resizes {
    /// Appends an effect for each unit that may have other limits than its task.
    pub(super) fn reconcile(&mut self, ledger: &Ledger, units: &mut Units, facts: &NodeFacts, effects: &mut Vec<Effect>) {
        self.0.retain(|id, spec| ledger.tasks.get(id).is_some_and(|task| task.spec == *spec));
        for (id, task) in ledger.tasks.iter().filter(|(_, task)| task.is_resized) {
            if !matches!(task.phase, Phase::Started { .. }) || self.0.contains_key(id) {
                continue;
            }
            let unit = unit_name(id);
            if units.known().get(&unit).is_some_and(|known| known.is_loaded && !known.has_exited()) && units.is_available(&unit)
            {
                units.begin_operation(&unit);
                self.0.insert(id.clone(), Arc::clone(&task.spec));
                effects.push(Effect::Resize { task: id.clone(), unit, limits: limits_of_running(&task.spec, facts) });
            }
        }
    }

    /// The call to systemd has failed, and is to be repeated.
    pub(super) fn repeat(&mut self, task: &TaskId) {
        self.0.remove(task);
    }
}
