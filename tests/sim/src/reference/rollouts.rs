//! The invariants about rollouts. They follow the requests, the promotions and the units, and use nothing of drover's own numbers
//! of held instances.

use super::{BeforeDeploys, Violation};
use drover_core::decide::scaling::REPLACED;
use drover_core::leader::Decision;
use drover_core::model::apps::app::App;
use drover_core::model::apps::rollout::RolloutStep;
use drover_core::model::ids::{AppId, TaskId};
use drover_core::model::tasks::task::{Task, Workload};
use drover_core::state::{AppChange, ClusterState, Command};
use std::collections::{BTreeMap, BTreeSet};

/// A configuration that must not replace anything: its `beforeDeploy` has not succeeded, or its canaries are not promoted.
#[derive(Debug)]
struct Trial {
    app: App,
    /// How many of its instances may run.
    canaries: u32,
    /// Number of old instances that must stay; 0 if the app was incomplete before.
    old: u32,
    /// Its instances, except those that are replaced because their node is unreachable or they leave it.
    launched: BTreeSet<TaskId>,
}

/// How often each step of a rollout was made.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) canaries: u64,
    pub(crate) promotions: u64,
    pub(crate) pauses: u64,
    pub(crate) failures: u64,
    pub(crate) rollbacks: u64,
}

/// The versions that are on trial.
#[derive(Debug, Default)]
pub(crate) struct Rollouts {
    trials: BTreeMap<AppId, Trial>,
    pub(crate) counts: Counts,
}

impl Rollouts {
    /// A command was applied, and has changed the state from `before` to `after`.
    pub(super) fn committed(
        &mut self,
        command: &Command,
        before: &ClusterState,
        after: &ClusterState,
        commands: &BeforeDeploys,
    ) {
        match command {
            Command::ChangeApps { changes, .. } => {
                changes.iter().for_each(|change| self.changed(change, before, after, commands))
            }
            Command::ChangeRollout { app, step: RolloutStep::Promote, .. } => {
                self.trials.remove(app);
                self.counts.promotions += 1;
            }
            Command::ChangeRollout { step: RolloutStep::Pause, .. } => self.counts.pauses += 1,
            Command::ChangeRollout { step: RolloutStep::FailRollout { failure, .. }, .. } => {
                self.counts.failures += 1;
                self.counts.rollbacks += u64::from(failure.restored.is_some());
            }
            Command::LaunchTask { launch, .. } => {
                if let (Workload::App { version, .. }, Some(app)) = (&launch.spec.workload, launch.spec.instance_of())
                    && let Some(trial) = self.trials.get_mut(app).filter(|trial| *version >= trial.app.last_config_change_at)
                {
                    trial.launched.retain(|id| after.tasks.get(id).is_some_and(|task| stays(after, task)));
                    trial.launched.insert(launch.task.clone());
                    self.counts.canaries += 1;
                }
            }
            _ => {}
        }
    }

    fn changed(&mut self, change: &AppChange, before: &ClusterState, after: &ClusterState, commands: &BeforeDeploys) {
        let earlier = self.trials.remove(&change.id);
        let (Some(app), Some(previous)) = (&change.to, before.apps.get(&change.id)) else { return };
        let (config, wanted) = (app.last_config_change_at, app.rollout.canary.min(app.instances));
        let is_new_program = previous.app.program != app.program || previous.app.env != app.env;
        // Instances of a configuration that the app has had before may still be there.
        let is_first = after.tasks_of_app(&app.id).all(|task| task.app_version() < Some(config));
        // After an unfinished rollout, drover decides which version counts as tried.
        let has_canaries = after.apps[&app.id].rollout.as_ref().is_some_and(|rollout| rollout.phase.has_canaries());
        let (has_canaries, canaries, old, launched) = match earlier.filter(|trial| trial.app.last_config_change_at == config) {
            Some(trial) => (has_canaries, trial.canaries.max(wanted), trial.old, trial.launched),
            None if !is_first => return,
            None if previous.rollout.is_none() && is_new_program && !change.notifies_rollback => {
                (previous.app.instances > 0, wanted, previous.app.instances, BTreeSet::new())
            }
            None => (has_canaries, wanted, 0, BTreeSet::new()),
        };
        // Nodes and data decide about the instances of an app that stops first.
        let old = if app.stops_first() { 0 } else { old.min(app.instances) };
        let canaries = if has_canaries { canaries } else { 0 };
        self.trials.insert(app.id.clone(), Trial { app: app.clone(), canaries, old, launched });
        self.end_prepared_trials(commands);
    }

    /// A trial without canaries only waits for its `beforeDeploy`.
    pub(super) fn end_prepared_trials(&mut self, commands: &BeforeDeploys) {
        self.trials.retain(|_, trial| trial.canaries > 0 || !commands.is_prepared(&trial.app));
    }

    /// A unit was started for `task`. `running`: the tasks whose units run on any machine, and that are not to be killed.
    pub(super) fn no_more_than_the_canaries_run(&self, task: &TaskId, running: &[&TaskId]) -> Result<(), Violation> {
        let Some(trial) = self.trials.values().find(|trial| trial.launched.contains(task)) else { return Ok(()) };
        let new: Vec<_> = running.iter().filter(|id| trial.launched.contains(**id)).collect();
        if new.len() > trial.canaries as usize {
            return Err(("only the canaries run before a promotion", format!("{new:?}, and {} may run", trial.canaries)));
        }
        Ok(())
    }

    /// A leader with the current state has made a decision. Agents stop only what it kills.
    pub(crate) fn a_trial_replaces_nothing(&self, state: &ClusterState, decision: &Decision) -> Result<(), Violation> {
        let kills = decision.commands.iter().filter_map(|command| match command {
            Command::KillTask { task, why, .. } => Some((task, why)),
            _ => None,
        });
        let kills: BTreeMap<&TaskId, &String> = kills.collect();
        for (id, trial) in self.trials.iter().filter(|_| !kills.is_empty()) {
            let is_old = |task: &&Task| task.app_version() < Some(trial.app.last_config_change_at) && task.kill.is_none();
            let (killed, remaining): (Vec<&Task>, Vec<&Task>) =
                state.tasks_of_app(id).filter(is_old).partition(|task| kills.contains_key(&task.id));
            let is_replaced = |task: &&&Task| {
                *kills[&task.id] == REPLACED
                    || (task.is_running() && stays(state, task) && remaining.len() < trial.old as usize)
            };
            if let Some(task) = killed.iter().find(is_replaced) {
                return Err(("a version on trial replaces nothing", format!("{}: {}", task.id, kills[&task.id])));
            }
        }
        Ok(())
    }
}

/// Whether a task is reachable, and is not to leave its node.
fn stays(state: &ClusterState, task: &Task) -> bool {
    task.unreachable_since.is_none() && !state.is_leaving(task)
}

/// The groups of an app's instances that have a number of their own: whether they are the new ones, and that number. An app whose
/// rollout is held has two. Otherwise all instances count together.
pub(super) fn groups(state: &ClusterState, app: &App) -> Vec<(Option<bool>, u32)> {
    match state.apps[&app.id].held() {
        Some(held) => vec![(Some(true), held.new), (Some(false), held.old)],
        None => vec![(None, app.instances)],
    }
}

/// Whether an instance belongs to one of the [`groups`].
pub(super) fn is_in_group(app: &App, is_new: Option<bool>, task: &Task) -> bool {
    is_new.is_none_or(|is_new| is_new == (task.app_version() >= Some(app.last_config_change_at)))
}
