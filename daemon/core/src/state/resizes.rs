//! Gives a running instance the memory and the CPUs of its app's new version. The leader plans that with [`ClusterState::instances_to_resize`],
//! and `apply` checks it with the same rules, so a change of them needs a new cluster version.

use super::{AppRecord, ClusterState, EventSink, Rejection};
use crate::ability::Ability;
use crate::app::App;
use crate::event::EventKind;
use crate::feature::Feature;
use crate::ids::TaskId;
use crate::quota::unreserved_part;
use crate::resources::{Allocation, Scalars};
use crate::task::{Task, TaskSpec, Workload};
use crate::time::Timestamp;
use std::sync::Arc;

impl ClusterState {
    /// The instances of older configurations that can continue as instances of `app`, if their nodes have the resources. The definition
    /// need not be the current one.
    pub fn instances_to_resize(&self, app: &App) -> Vec<&Task> {
        let Some(since) = self.resizable_since(app) else { return Vec::new() };
        let tasks = self.instances_of_app(&app.id).map(|instance| instance.task());
        tasks.filter(|task| self.is_resizable(task, app, since)).collect()
    }

    /// The oldest version since which only the resources of the app have changed. `None`: that is the configuration of `app` itself.
    fn resizable_since(&self, app: &App) -> Option<Timestamp> {
        let record: &AppRecord = self.apps.get(&app.id).filter(|_| self.has(Feature::Resizes))?;
        let mut later = app;
        for version in record.versions.values().rev().filter(|version| version.version < app.version) {
            let is_restart = version.last_config_change_at != later.last_config_change_at && version.same_config(later);
            if is_restart || !app.runs_same_program(version) {
                break;
            }
            later = version;
        }
        Some(later.last_config_change_at).filter(|since| *since < app.last_config_change_at)
    }

    fn is_resizable(&self, task: &Task, app: &App, since: Timestamp) -> bool {
        task.app_version().is_some_and(|version| (since..app.last_config_change_at).contains(&version))
            && task.is_active()
            && task.spec.instance_number().is_none_or(|number| number < app.instances)
            && can_grow(&task.spec, app)
            && !self.is_draining(&task.agent)
            && self.agents.get(&task.agent).is_some_and(|agent| agent.is_up() && agent.info.can(Ability::Resizes))
    }

    pub(super) fn resize_task(
        &mut self,
        id: &TaskId,
        version: Timestamp,
        allocation: &Allocation,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let task = self.tasks.get(id).ok_or_else(|| Rejection::NotFound(format!("task {id}")))?;
        let stale = || Rejection::Stale(format!("task {id}"));
        let Workload::App { app, .. } = &task.spec.workload else { return Err(stale()) };
        let app = self.apps.get(app).map(|record| &record.app).filter(|app| app.version == version).ok_or_else(stale)?;
        let Scalars { cpus_milli, mem_bytes, .. } = app.resources;
        let is_valid = self.resizable_since(app).is_some_and(|since| self.is_resizable(task, app, since))
            && allocation.total() == Scalars { cpus_milli, mem_bytes, ..task.allocation.total() }
            && allocation.ports == task.allocation.ports;
        if !is_valid {
            return Err(stale());
        }
        let (growth, free) = (allocation.beyond(&task.allocation), self.free_on(&task.agent));
        if !growth.scalars.iter().all(|(pool, part)| free.scalars.get(pool).is_some_and(|free| free.contains(part))) {
            return Err(Rejection::LimitReached(format!("agent {} no longer has enough free resources", task.agent)));
        }
        self.check_limit(task.role(), &unreserved_part(&growth.scalars))?;
        let mut spec = TaskSpec::clone(&task.spec);
        (spec.resources.cpus_milli, spec.resources.mem_bytes) = (cpus_milli, mem_bytes);
        if spec.options.limits != app.options.limits {
            spec.options.limits = app.options.limits;
        }
        let before = self.take_task(id).expect("it was just found");
        let task = Task { spec: Arc::new(spec), allocation: allocation.clone(), moved_to_version: Some(version), ..before };
        self.insert_task(task.clone());
        self.update_free(&task.agent);
        self.raise_generation(&task.agent);
        events.push(EventKind::TaskChanged(Box::new(task)));
        Ok(())
    }
}

/// Whether a running unit can get the limits of `app`. The kernel would kill a program that uses more than a lower limit of memory, and a
/// process keeps the OOM score that a limit above the reservation has given it. Without `mem` there is no limit.
fn can_grow(spec: &TaskSpec, app: &App) -> bool {
    let (before, after) = (spec.resources.mem_bytes, app.resources.mem_bytes);
    let has_enough = before == after || (0 < before && before < after);
    let limits = (spec.options.limits.mem_above(&spec.resources), app.options.limits.mem_above(&app.resources));
    has_enough && limits.0.is_some() == limits.1.is_some() && limits.0 <= limits.1
}
