//! Gives a running instance the memory and the CPUs of its app's new version. The leader plans that with [`ClusterState::instances_to_resize`],
//! and `apply` checks it with the same rules, so a change of them needs a new cluster version.

use crate::model::apps::app::App;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::feature::Feature;
use crate::model::event::EventKind;
use crate::model::frameworks::quota::unreserved_part;
use crate::model::ids::TaskId;
use crate::model::tasks::resource_limits::ResourceLimits;
use crate::model::tasks::resources::{Allocation, Scalars};
use crate::model::tasks::task::{Task, TaskSpec, Workload};
use crate::model::time::Timestamp;
use crate::state::{AppRecord, ClusterState, EventSink, Rejection};
use itertools::Itertools;
use std::ops::RangeInclusive;
use std::sync::Arc;

impl Agent {
    /// Whether its tasks can be resized now.
    fn can_resize(&self) -> bool {
        self.is_up() && self.info.can(Ability::Resizes)
    }
}

impl App {
    /// Whether its instances only need other resources to become those of `app`, and can get them while they run.
    pub(crate) fn grows_into(&self, app: &App) -> bool {
        self.runs_same_program(app) && can_grow(&self.resources, self.options.limits, app)
    }
}

impl ClusterState {
    /// The instances of older configurations that can continue as instances of `app`, if their nodes have the resources. The definition
    /// need not be the current one.
    pub fn instances_to_resize(&self, record: &AppRecord, app: &App) -> Vec<&Task> {
        let versions = self.resizable_versions(record, app);
        if versions.is_empty() {
            return Vec::new();
        }
        let tasks = self.instances_of_app(&app.id).map(|instance| instance.task());
        tasks.filter(|task| self.is_resizable(task, app, &versions)).collect_vec()
    }

    /// The versions of earlier configurations since which only the resources of the app have changed. A removed version between them
    /// may have had another program.
    fn resizable_versions(&self, record: &AppRecord, app: &App) -> Vec<RangeInclusive<Timestamp>> {
        if !self.has(Feature::Resizes) || app.options.has_steps() {
            return Vec::new();
        }
        let (mut later, mut versions) = (app, Vec::new());
        for version in record.versions.values().rev().filter(|version| version.version < app.version) {
            let is_restart = version.last_config_change_at != later.last_config_change_at && version.same_config(later);
            if is_restart || !app.runs_same_program(version) {
                break;
            }
            later = version;
            versions.extend(
                (version.version < app.last_config_change_at).then_some(version.last_config_change_at..=version.version),
            );
        }
        versions
    }

    fn is_resizable(&self, task: &Task, app: &App, versions: &[RangeInclusive<Timestamp>]) -> bool {
        task.app_version().is_some_and(|version| versions.iter().any(|range| range.contains(&version)))
            && task.is_active()
            && task.spec.instance_number().is_none_or(|number| number < app.instances)
            && can_grow(&task.spec.resources, task.spec.options.limits, app)
            && !self.is_draining(&task.agent)
            && self.agents.get(&task.agent).is_some_and(Agent::can_resize)
    }

    pub(in crate::state) fn resize_task(
        &mut self,
        id: &TaskId,
        version: Timestamp,
        allocation: &Allocation,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let task = self.tasks.get(id).ok_or_else(|| Rejection::NotFound(format!("task {id}")))?;
        let stale = || Rejection::Stale(format!("task {id}"));
        let Workload::App { app, .. } = &task.spec.workload else { return Err(stale()) };
        let record @ AppRecord { app, .. } =
            self.apps.get(app).filter(|record| record.app.version == version).ok_or_else(stale)?;
        let Scalars { cpus_milli, mem_bytes, .. } = app.resources;
        let is_valid = self.is_resizable(task, app, &self.resizable_versions(record, app))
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
fn can_grow(resources: &Scalars, limits: ResourceLimits, app: &App) -> bool {
    let (before, after) = (resources.mem_bytes, app.resources.mem_bytes);
    let has_enough = before == after || (0 < before && before < after);
    let limits = (limits.mem_above(resources), app.options.limits.mem_above(&app.resources));
    has_enough && limits.0.is_some() == limits.1.is_some() && limits.0 <= limits.1
}
