//! Which tasks a task waits for before its node starts it. A task that is being stopped holds its paths until its last process has
//! exited. One that the masters no longer know, usually because they expunged it while the node was unreachable, also holds
//! its ports and its place among the instances of its app. Any task that writes a volume holds that, whatever the masters assign,
//! unless both share it. But an instance that is being stopped holds even a shared one against its replacement.

use super::ledger::{Ledger, LedgerTask, Phase};
use super::name::unit_name;
use super::observed::ObservedUnit;
use crate::model::ids::{TaskId, VolumeId};
use crate::model::tasks::task::Workload;
use crate::model::tasks::written_paths::WrittenPaths;
use crate::model::volumes::volume::VolumeRequest;
use itertools::Itertools;
use std::collections::BTreeMap;

/// The tasks of a node that are being stopped and still have processes.
pub(super) struct Predecessors<'a> {
    /// Those that write paths or are not assigned.
    known: Vec<(&'a TaskId, &'a LedgerTask, WrittenPaths)>,
    /// All tasks, stopping or not, that write volumes, with each of these.
    writers: Vec<(&'a TaskId, &'a LedgerTask, &'a VolumeRequest)>,
    /// One that is not in the ledger, so that its paths are unknown.
    orphan: Option<&'a TaskId>,
}

impl<'a> Predecessors<'a> {
    pub(super) fn of(ledger: &'a Ledger, units: &'a BTreeMap<String, ObservedUnit>) -> Self {
        let has_unit = |id: &TaskId| units.get(&unit_name(id)).is_some_and(|unit| is_up(&unit));
        let is_stopping = |(id, task): &(&TaskId, &LedgerTask)| match task.phase {
            Phase::Starting { .. } | Phase::Started { .. } => task.kill_reason().is_some(),
            Phase::NotStarted => task.kill_reason().is_some() && (has_unit(id) || task.waits_for_steps()),
            Phase::Terminated { .. } => has_unit(id),
        };
        let stopping = ledger.tasks.iter().filter(is_stopping).map(|(id, task)| (id, task, WrittenPaths::of_task(&task.spec)));
        let writers =
            with_volumes(ledger, units).flat_map(|(id, task)| written_volumes(task).map(move |volume| (id, task, volume)));
        Self {
            known: stopping.filter(|(_, task, paths)| !task.is_assigned || !paths.is_empty()).collect_vec(),
            writers: writers.collect_vec(),
            orphan: orphan(ledger, units),
        }
    }

    /// One that must terminate before `task` starts.
    pub(super) fn before(&self, task: &LedgerTask) -> Option<&'a TaskId> {
        let paths = WrittenPaths::of_task(&task.spec);
        let holds_place = |other: &LedgerTask| {
            let is_same_app =
                matches!(task.spec.workload, Workload::App { .. }) && task.spec.workload.name() == other.spec.workload.name();
            !other.is_assigned && (is_same_app || task.ports.iter().any(|port| other.ports.contains(port)))
        };
        let known = self.known.iter().find(|(_, other, written)| paths.overlaps(written) || holds_place(other));
        let volumes = written_volumes(task).collect_vec();
        let is_replaced = |other: &LedgerTask| {
            (other.kill_reason().is_some() || matches!(other.phase, Phase::Terminated { .. }))
                && other.spec.instance_of().is_some_and(|app| task.spec.instance_of() == Some(app))
        };
        let holds_volume = |other: &LedgerTask, held: &VolumeRequest| {
            volumes.iter().any(|own| own.id() == held.id() && (!own.is_shared || !held.is_shared || is_replaced(other)))
        };
        let writer = self.writers.iter().find(|(_, other, held)| holds_volume(other, held)).map(|(id, ..)| *id);
        known.map(|(id, ..)| *id).or(writer).or(self.orphan.filter(|_| !paths.is_empty() || !volumes.is_empty()))
    }
}

/// A task of the node that has a volume mounted, or may have it.
pub fn user_of_volume<'a>(
    ledger: &'a Ledger,
    units: &'a BTreeMap<String, ObservedUnit>,
    volume: &VolumeId,
) -> Option<&'a TaskId> {
    let user = with_volumes(ledger, units).find(|(_, task)| task.spec.volume_ids().any(|id| id == volume));
    user.map(|(id, _)| id).or_else(|| orphan(ledger, units))
}

/// The tasks with volumes that may have processes.
fn with_volumes<'a>(
    ledger: &'a Ledger,
    units: &'a BTreeMap<String, ObservedUnit>,
) -> impl Iterator<Item = (&'a TaskId, &'a LedgerTask)> {
    ledger.tasks.iter().filter(|(_, task)| !task.spec.options.volumes.is_empty()).filter(|(id, task)| {
        matches!(task.phase, Phase::Starting { .. } | Phase::Started { .. })
            || task.waits_for_steps()
            || units.get(&unit_name(id)).is_some_and(|unit| is_up(&unit))
    })
}

fn written_volumes(task: &LedgerTask) -> impl Iterator<Item = &VolumeRequest> {
    task.spec.options.volumes.iter().filter(|request| request.may_write() && request.id().is_some())
}

fn orphan<'a>(ledger: &Ledger, units: &'a BTreeMap<String, ObservedUnit>) -> Option<&'a TaskId> {
    let is_orphan = |id: &TaskId, unit: &ObservedUnit| !ledger.tasks.contains_key(id) && unit_name(id) == unit.name;
    units.values().filter(is_up).find_map(|unit| unit.task.as_ref().filter(|id| is_orphan(id, unit)))
}

fn is_up(unit: &&ObservedUnit) -> bool {
    unit.is_loaded && !unit.has_exited()
}

#[cfg(test)]
mod tests {
    use super::super::volumes::tests::request;
    use super::*;
    use crate::model::ids::AppId;
    use crate::model::tasks::task::{Program, TaskSpec};
    use crate::model::time::Timestamp;

    fn task(volume: &str, of: Option<&str>, phase: Phase) -> LedgerTask {
        let workload = Workload::App { app: AppId::parse("/db").unwrap(), version: Timestamp(1) };
        let mut spec = TaskSpec::new(workload, Program::Shell("true".into()));
        spec.options.volumes = vec![request(volume, "data", of)];
        LedgerTask {
            spec: spec.into(),
            kill: None,
            is_assigned: true,
            phase,
            status: None,
            acknowledged_seq: 0,
            assigned_generation: 1,
            ports: Vec::new(),
            earlier: Vec::new(),
            update_ids: Vec::new(),
            backoff: None,
            is_resized: false,
        }
    }

    #[test]
    fn writers_run_together_if_both_share_and_neither_replaces_the_other() {
        for (first_shares, next_shares, is_stopping, waits) in
            [(true, true, false, false), (false, true, false, true), (true, false, false, true), (true, true, true, true)]
        {
            let [mut first, next] = [first_shares, next_shares].map(|is_shared| {
                let mut task = task("a", None, Phase::Starting { manager_run: "b".into() });
                std::sync::Arc::make_mut(&mut task.spec).options.volumes[0].is_shared = is_shared;
                task
            });
            first.kill = is_stopping.then(|| "it is replaced".to_owned());
            let ledger = Ledger { tasks: [(TaskId::new("db.1"), first)].into(), ..Ledger::default() };
            assert_eq!(Predecessors::of(&ledger, &BTreeMap::new()).before(&next).is_some(), waits);
        }
    }

    #[test]
    fn a_writer_only_waits_for_a_writer_of_its_volume() {
        let started = || Phase::Starting { manager_run: "b".into() };
        for (running, next, waits, is_used) in [
            (task("a", None, started()), ("a", None), true, true),
            (task("a", None, started()), ("b", None), false, true),
            (task("a", None, started()), ("a", Some("db")), false, true),
            (task("a", Some("db"), started()), ("a", None), false, true),
            (task("a", None, Phase::Terminated { invocation: None }), ("a", None), false, false),
        ] {
            let (ledger, units) =
                (Ledger { tasks: [(TaskId::new("db.1"), running)].into(), ..Ledger::default() }, BTreeMap::new());
            assert_eq!(
                Predecessors::of(&ledger, &units).before(&task(next.0, next.1, Phase::NotStarted)).is_some(),
                waits,
                "{next:?}"
            );
            assert_eq!(user_of_volume(&ledger, &units, &VolumeId::new("a")).is_some(), is_used, "{next:?}");
        }
    }
}
