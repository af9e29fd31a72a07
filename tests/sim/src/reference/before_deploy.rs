//! The invariants about `beforeDeploy`. A command has succeeded when its process has exited with 0, whatever the masters know.

use super::Violation;
use drover_core::model::apps::app::App;
use drover_core::model::apps::one_off::OneOffKind;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::task::Workload;
use drover_core::state::{ClusterState, Command};
use std::collections::BTreeMap;

/// The commands that were requested, launched and successful, each by the definition of its app.
#[derive(Debug, Default)]
pub(crate) struct BeforeDeploys {
    /// One for each request whose command has not been started.
    requested: Vec<App>,
    launched: BTreeMap<TaskId, App>,
    /// The definitions whose instances may start: they have no command, or it has succeeded.
    prepared: Vec<App>,
    /// Numbers of started and of successful commands.
    pub(crate) counts: (u64, u64),
}

impl BeforeDeploys {
    /// A command was applied, and has changed the state from `before` to `after`.
    pub(super) fn committed(&mut self, command: &Command, before: &ClusterState, after: &ClusterState) {
        match command {
            Command::ChangeApps { changes, .. } => {
                for app in changes.iter().filter_map(|change| change.to.as_ref()) {
                    let previous = before.apps.get(&app.id).filter(|record| !record.has_failed_rollout());
                    match app.before_deploy {
                        None => self.prepared.push(app.clone()),
                        // A restart of an app without instances may repeat its command.
                        Some(_)
                            if app.instances == 0
                                && app.last_config_change_at == app.version
                                && previous.is_some_and(|record| record.app.same_config(app)) =>
                        {
                            self.requested.push(app.clone())
                        }
                        Some(_) if previous.is_some_and(|record| record.app.prepares_like(app)) => {}
                        Some(_) => self.requested.push(app.clone()),
                    }
                }
            }
            Command::LaunchTask { launch, .. } => {
                if let (Workload::App { app, .. }, Some(OneOffKind::BeforeDeploy)) =
                    (&launch.spec.workload, launch.spec.options.one_off)
                {
                    self.launched.insert(launch.task.clone(), after.apps[app].app.clone());
                }
            }
            _ => {}
        }
    }

    /// Whether instances of a definition may start. A new command alone does not hold back a program that was allowed before.
    pub(super) fn is_prepared(&self, app: &App) -> bool {
        self.prepared.iter().any(|other| other.id == app.id && app.runs_same_program(other))
    }

    /// The main process of a task has exited with 0.
    pub(super) fn succeeded(&mut self, task: &TaskId) {
        if let Some(app) = self.launched.get(task) {
            self.prepared.push(app.clone());
            self.counts.1 += 1;
        }
    }

    /// A unit was started for `task`. `instance_of`: its definition, if it is an instance.
    pub(super) fn started(&mut self, task: &TaskId, instance_of: Option<&App>) -> Result<(), Violation> {
        if instance_of.is_some_and(|app| !self.is_prepared(app)) {
            return Err(("no instance starts before its beforeDeploy has succeeded", task.to_string()));
        }
        let Some(app) = self.launched.get(task) else { return Ok(()) };
        self.counts.0 += 1;
        match self.requested.iter().position(|other| other.id == app.id && other.prepares_like(app)) {
            Some(request) => self.requested.remove(request),
            None => return Err(("a beforeDeploy starts at most once for each request", task.to_string())),
        };
        Ok(())
    }

    /// A unit was started for `task`. `all`: the tasks whose units run, on all machines that can enforce a lease.
    pub(crate) fn an_app_runs_one_at_a_time(&self, task: &TaskId, all: &[&TaskId]) -> Result<(), Violation> {
        let Some(app) = self.launched.get(task) else { return Ok(()) };
        let awaited = all.iter().filter(|other| self.launched.get(**other).is_some_and(|other| other.id == app.id));
        match awaited.collect::<Vec<_>>() {
            both if both.len() > 1 => Err(("an app runs one beforeDeploy at a time", format!("{both:?}"))),
            _ => Ok(()),
        }
    }
}
