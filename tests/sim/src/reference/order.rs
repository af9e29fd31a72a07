//! The invariants about the order within a deployment. They follow the definitions and the tasks, and use nothing of drover's gates.

use super::violation::Violation;
use drover_core::model::apps::app::App;
use drover_core::model::apps::deployment::Deployment;
use drover_core::model::ids::{AppId, DeploymentId};
use drover_core::model::tasks::task::Task;
use drover_core::state::{AppChange, ClusterState, Command};
use std::collections::{BTreeMap, BTreeSet};

/// For each app of a deployment, the apps that have to come up before it starts, or to stop before it is deleted.
#[derive(Debug, Default)]
pub(super) struct Order(BTreeMap<AppId, (DeploymentId, BTreeSet<AppId>)>);

impl Order {
    /// A command was applied, and has changed the state from `before` to `after`.
    pub(super) fn committed(
        &mut self,
        command: &Command,
        before: &ClusterState,
        after: &ClusterState,
    ) -> Result<(), Violation> {
        match command {
            Command::ChangeApps { changes, deployment, .. } => self.changed(changes, deployment, before, after)?,
            Command::LaunchTask { launch, .. } => {
                let task = &after.tasks[&launch.task];
                self.check("an app starts after its dependencies", task, |app| is_new(app, task), after)?;
            }
            Command::KillTask { task, why, .. } if why == "its app was deleted" => {
                let deleted = before.tasks.get(task).filter(|task| !after.apps.contains_key(task.spec.workload.name()));
                deleted.map_or(Ok(()), |task| self.check("an app stops after its dependents", task, |_| true, after))?;
            }
            _ => {}
        }
        self.0.retain(|_, (deployment, awaited)| {
            awaited.retain(|app| !is_done(after, app));
            after.deployments.contains_key(deployment) && !awaited.is_empty()
        });
        Ok(())
    }

    fn check(
        &self,
        rule: &'static str,
        task: &Task,
        counts: impl Fn(&App) -> bool,
        state: &ClusterState,
    ) -> Result<(), Violation> {
        let app = task.spec.instance_of().filter(|app| state.apps.get(*app).is_none_or(|record| counts(&record.app)));
        app.and_then(|app| self.0.get(app))
            .map_or(Ok(()), |(_, awaited)| Err((rule, format!("{} before {awaited:?}", task.id))))
    }

    fn changed(
        &mut self,
        changes: &[AppChange],
        deployment: &Deployment,
        before: &ClusterState,
        after: &ClusterState,
    ) -> Result<(), Violation> {
        let apps = deployment.apps();
        let changed = || changes.iter().map(|change| &change.id).filter(|id| apps.contains(id));
        for id in changed() {
            let is_awaited = |other: &&AppId| match (after.apps.get(id), after.apps.get(*other)) {
                (Some(_), Some(record)) => record.app.instances > 0 && needs(after, id, other),
                (None, None) => needs(before, other, id),
                _ => false,
            };
            self.0.insert(id.clone(), (deployment.id.clone(), changed().filter(is_awaited).cloned().collect()));
        }
        for id in apps.iter().filter(|_| deployment.order.is_some()) {
            let is_related = |other: &AppId| needs(after, id, other) || needs(before, other, id);
            let may_be_renamed =
                |other: &AppId| !after.apps.contains_key(other) && before.apps.get(other).is_none_or(|it| runs_alone(&it.app));
            if let Some(other) = deployment.awaited_by(id).find(|other| !is_related(other) && !may_be_renamed(other)) {
                return Err(("an app waits only for its own dependencies", format!("{id} waits for {other}")));
            }
        }
        Ok(())
    }
}

/// Whether an app depends on another, also through groups and other apps.
fn needs(state: &ClusterState, app: &AppId, other: &AppId) -> bool {
    let Some(record) = state.apps.get(app) else { return false };
    let mut direct = state.apps.keys().filter(|id| state.depends_on(&record.app, id.as_str()));
    direct.any(|id| id == other || needs(state, id, other))
}

fn runs_alone(app: &App) -> bool {
    app.stops_first() || app.upgrade.max_over_milli == 0
}

fn is_new(app: &App, task: &Task) -> bool {
    task.app_version() >= Some(app.last_config_change_at)
}

/// Whether all instances of an app have started, or all of a deleted app have stopped.
fn is_done(state: &ClusterState, id: &AppId) -> bool {
    let mut tasks = state.tasks_of_app(id);
    match state.apps.get(id) {
        Some(record) => {
            tasks.filter(|task| is_new(&record.app, task) && task.started_at.is_some()).count() >= record.wanted() as usize
        }
        None => tasks.all(|task| task.unreachable_since.is_some()),
    }
}
