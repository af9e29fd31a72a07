//! The invariants of apps with `everyNode`. They go through all agents and tasks, without the state's index of these apps. Simulated
//! apps of this kind have no constraints.

use super::violation::Violation;
use drover_core::decide::scaling::REPLACED;
use drover_core::leader::Decision;
use drover_core::model::apps::app::App;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::tasks::task::Task;
use drover_core::state::{ClusterState, Command};

/// The agents that should have an instance.
pub(crate) fn nodes(state: &ClusterState) -> impl Iterator<Item = &Agent> {
    state.agents.values().filter(|agent| agent.drain().is_none())
}

/// The instances of an app on an agent.
pub(crate) fn tasks_on<'a>(state: &'a ClusterState, app: &App, agent: &Agent) -> Vec<&'a Task> {
    state.tasks_of_app(&app.id).filter(|task| task.agent == agent.info.id).collect()
}

/// The reachable agents that lack an instance.
pub(crate) fn vacant_nodes<'a>(state: &'a ClusterState, app: &'a App) -> impl Iterator<Item = &'a Agent> {
    nodes(state).filter(|agent| agent.is_up() && tasks_on(state, app, agent).is_empty())
}

/// After the launch of an instance on `agent`.
pub(super) fn a_node_has_one_instance(state: &ClusterState, app: &App, agent: &Agent) -> Result<(), Violation> {
    if tasks_on(state, app, agent).len() != 1 || agent.drain().is_some() || app.instances as usize != nodes(state).count() {
        return Err(("each node has one instance of an app with everyNode", format!("{} on {}", app.id, agent.info.id)));
    }
    Ok(())
}

/// A new version or a failed check only stops the instance of a node if, with those that are stopping already, no more are
/// down than the upgrade strategy allows. For a new version, the nodes count too on which it does not run yet.
pub(crate) fn instances_are_replaced_in_waves(state: &ClusterState, decision: &Decision) -> Result<(), Violation> {
    for app in state.apps.values().map(|record| &record.app).filter(|app| app.every_node) {
        let (mut replaced, mut unhealthy, mut stopping, mut starting) = (0, 0, 0, 0);
        for tasks in nodes(state).filter(|agent| agent.is_up()).map(|agent| tasks_on(state, app, agent)) {
            let [only] = tasks[..] else { continue };
            for command in &decision.commands {
                match command {
                    Command::KillTask { task, why, .. } if *task == only.id && why == REPLACED => replaced += 1,
                    Command::KillUnhealthy { task, .. } if *task == only.id => unhealthy += 1,
                    _ => {}
                }
            }
            let is_current = only.app_version() >= Some(app.last_config_change_at);
            stopping += u64::from(only.kill.is_some());
            starting += u64::from(only.kill.is_none() && is_current && !only.is_running());
        }
        let wanted = u64::from(app.instances);
        let wave = (wanted - (wanted * u64::from(app.upgrade.min_health_milli)).div_ceil(1000)).max(1);
        if (replaced > 0 && replaced + stopping + starting > wave) || (unhealthy > 0 && replaced + unhealthy + stopping > wave)
        {
            let details = format!("{}: {replaced} and {unhealthy} are killed, {stopping} stop, {starting} start", app.id);
            return Err(("instances on every node are replaced in waves", details));
        }
    }
    Ok(())
}
