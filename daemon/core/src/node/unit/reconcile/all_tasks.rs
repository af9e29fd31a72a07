//! Goes through all tasks and units of a node, and chooses which of the tasks that are ready start now.

use super::super::devices::Holders;
use super::super::ledger::{LedgerTask, Phase};
use super::super::name::{is_unit_of_a_task, unit_name};
use super::super::observed::{ActiveState, ObservedUnit};
use super::super::plan::UnitsPerSlice;
use super::steps::Instance;
use super::{ReconcileInput, StartBudget, StartCandidate, TaskInput, UnitAction};
use crate::model::ids::TaskId;
use itertools::Itertools;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the actions: first those of tasks in the order of their ids, then those of instances with steps, then starts, then those of units without a task.
/// They can be executed concurrently, because each concerns a different unit or only the ledger.
pub fn reconcile(input: &ReconcileInput<'_>) -> Vec<UnitAction> {
    let names: Vec<String> = input.ledger.tasks.keys().map(unit_name).collect_vec();
    let (mut actions, mut starts) = (Vec::new(), Vec::new());
    let predecessors = &OnceCell::new();
    // Tasks that run in an executor have no units.
    let with_unit = input.ledger.tasks.iter().zip(&names).filter(|((_, task), _)| task.spec.runs_in().is_none());
    let mut with_steps = Vec::new();
    let mut steps: BTreeMap<&TaskId, Vec<_>> = BTreeMap::new();
    for ((id, task), name) in with_unit {
        let task_input = TaskInput {
            id,
            task,
            unit: input.units.get(name),
            has_operation: input.in_progress.contains(name),
            name,
            input,
            predecessors,
        };
        match task.spec.options.step_of.as_deref().filter(|_| task.is_assigned) {
            Some(step) => steps.entry(&step.task).or_default().push((step, task_input)),
            None if task.spec.options.has_steps() => with_steps.push(task_input),
            None => task_input.decide(&mut starts, &mut actions),
        }
    }
    for main in with_steps {
        let mut steps = steps.remove(main.id).unwrap_or_default();
        steps.sort_by_key(|(step, _)| step.position);
        Instance { main, steps }.decide(&mut starts, &mut actions);
    }
    start_in_rotation(input, starts, &mut actions);
    if input.has_full_assignment {
        let claimed: BTreeSet<&String> = names.iter().collect();
        let orphans =
            input.units.values().filter(|unit| !claimed.contains(&unit.name) && !input.in_progress.contains(&unit.name));
        actions.extend(orphans.filter_map(stop_orphan));
    }
    actions
}

/// Starts as many tasks as are allowed now, round-robin over apps and jobs; the oldest task of each comes first. Neither
/// an app or job with many tasks nor one whose tasks keep failing can delay the others.
fn start_in_rotation(input: &ReconcileInput<'_>, mut starts: Vec<StartCandidate<'_>>, actions: &mut Vec<UnitAction>) {
    if starts.is_empty() || input.starts_max == 0 {
        return;
    }
    let mut turns: BTreeMap<&str, usize> = BTreeMap::new();
    let is_starting = |task: &&LedgerTask| matches!(task.phase, Phase::Starting { .. });
    for task in input.ledger.tasks.values().filter(is_starting) {
        *turns.entry(task.spec.workload.name()).or_default() += 1;
    }
    starts.sort_by_key(|start| (start.task_input.task.assigned_generation, start.task_input.id));
    let mut rotation: Vec<(usize, StartCandidate<'_>)> = Vec::with_capacity(starts.len());
    for start in starts {
        let turn = turns.entry(start.task_input.task.spec.workload.name()).or_default();
        rotation.push((*turn, start));
        *turn += 1;
    }
    rotation.sort_by_key(|(turn, _)| *turn);

    let mut budget = StartBudget { units_per_slice: UnitsPerSlice::new(), starts: input.starts_max, devices: Holders::new() };
    for unit in input.units.values().filter(|unit| unit.is_loaded || input.in_progress.contains(&unit.name)) {
        *budget.units_per_slice.entry(unit.slice.clone()).or_default() += 1;
    }
    for (_, StartCandidate { task_input, reason }) in rotation {
        if budget.starts == 0 {
            break;
        }
        task_input.start(reason, &mut budget, actions);
    }
}

/// Stops or unloads an orphan: a unit whose task is neither in the ledger nor assigned. Usually the node's ledger was
/// lost, and the masters have expunged the task since.
fn stop_orphan(unit: &ObservedUnit) -> Option<UnitAction> {
    let task =
        unit.task.as_ref().filter(|task| unit.is_loaded && is_unit_of_a_task(&unit.name) && unit_name(task) == unit.name)?;
    let name = unit.name.clone();
    match unit.active {
        ActiveState::Active if unit.sub == "exited" => Some(UnitAction::Unload {
            unit: name,
            has_failed: false,
            reason: "it has exited, and its task is neither in the ledger nor assigned",
        }),
        ActiveState::Failed => Some(UnitAction::Unload {
            unit: name,
            has_failed: true,
            reason: "it has failed, and its task is neither in the ledger nor assigned",
        }),
        ActiveState::Active | ActiveState::Reloading | ActiveState::Activating => Some(UnitAction::Stop {
            task: None,
            unit: name,
            reason: format!("its task {task} is neither in the ledger nor assigned"),
        }),
        ActiveState::Inactive | ActiveState::Deactivating => None,
    }
}
