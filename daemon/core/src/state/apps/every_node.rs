//! The nodes of each app with [`everyNode`](App::every_node), and which of them need a decision. The app's `instances` is their
//! number. A command only updates the nodes that its events name, so its cost does not depend on the size of the cluster.

use crate::model::apps::app::App;
use crate::model::apps::instance::Instance;
use crate::model::cluster::agent::Agent;
use crate::model::event::{Event, EventKind};
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{AgentId, AppId, TaskId};
use crate::model::tasks::constraint::CompiledConstraint;
use crate::model::tasks::health::Verdict;
use crate::model::tasks::task::{Task, Workload};
use crate::state::byte_counts::AppBytes;
use crate::state::index::Coverage;
use crate::state::{ClusterState, Rejection};
use itertools::Itertools;
use std::sync::Arc;

impl ClusterState {
    /// The nodes that get an instance if `app` has `everyNode`: those that fit its constraints and are not draining. The definition
    /// need not be the current one. Takes time for each node.
    pub fn nodes_for<'a>(&'a self, app: &App) -> impl Iterator<Item = &'a Agent> + use<'a> {
        let constraints = compiled(app);
        self.agents.values().filter(move |agent| is_wanted(&constraints, agent))
    }

    /// Whether an app has `everyNode`, and this is one of its nodes.
    pub fn is_node_of(&self, app: &AppId, agent: &AgentId) -> bool {
        self.index.coverage.get(app).is_some_and(|coverage| coverage.nodes.contains(agent))
    }

    /// The nodes on which an app with `everyNode` differs from its definition: one of its nodes does not have exactly one current
    /// instance that runs and has not failed its checks, or another node has an instance.
    pub fn open_nodes<'a>(&'a self, app: &AppId) -> impl Iterator<Item = &'a Agent> + use<'a> {
        let ids = self.index.coverage.get(app).into_iter().flat_map(|coverage| &coverage.open);
        ids.filter_map(|id| self.agents.get(id))
    }

    /// The apps for which this is an [open node](Self::open_nodes).
    pub fn apps_open_on<'a>(&'a self, agent: &'a AgentId) -> impl Iterator<Item = &'a AppId> {
        self.index.coverage.iter().filter(|(_, coverage)| coverage.open.contains(agent)).map(|(id, _)| id)
    }

    /// The instances of an app on one agent.
    pub fn instances_on<'a>(&'a self, agent: &AgentId, app: &AppId) -> Vec<Instance<'a>> {
        let (Some(of_agent), Some(of_app)) = (self.index.by_agent.get(agent), self.index.by_app.get(app)) else {
            return Vec::new();
        };
        // The ids of an app's tasks have a common prefix.
        let Some((first, last)) = of_app.get_min().zip(of_app.get_max()) else { return Vec::new() };
        let ids = of_agent.range::<_, TaskId>(first..=last).filter(|id| of_app.contains(*id));
        ids.filter_map(|id| self.tasks.get(id)).map(Instance::of).collect_vec()
    }

    /// Whether a task is an instance of an app with `everyNode`.
    pub fn is_on_every_node(&self, task: &Task) -> bool {
        let Workload::App { app, .. } = &task.spec.workload else { return false };
        self.index.coverage.contains_key(app) && self.index.by_app.get(app).is_some_and(|ids| ids.contains(&task.id))
    }

    /// Whether a launch is the instance that an app with `everyNode` lacks on that node. A cordon does not prevent it.
    pub(in crate::state) fn fills_node(&self, launch: &Launch) -> bool {
        let Some(app) = launch.spec.instance_of() else { return false };
        self.is_node_of(app, &launch.agent) && self.instances_on(&launch.agent, app).is_empty()
    }

    /// Rejects an instance of an app with `everyNode` on a node that has one, or that is not one of its nodes.
    pub(in crate::state) fn check_fills_node(&self, app: &App, launch: &Launch) -> Result<(), Rejection> {
        if self.fills_node(launch) { Ok(()) } else { Err(Rejection::Stale(format!("app {}", app.id))) }
    }

    /// Must be called with the events of each command.
    pub(in crate::state) fn update_coverage(&mut self, events: &[Event]) {
        for event in events {
            match &event.kind {
                EventKind::AppChanged(app) => self.cover(&app.id),
                EventKind::AppRemoved(id) => self.cover(id),
                _ if self.index.coverage.is_empty() => {}
                EventKind::AgentChanged { agent, .. } | EventKind::AgentCordoned { agent, .. } => {
                    let apps: Vec<AppId> = self.index.coverage.keys().cloned().collect_vec();
                    apps.iter().for_each(|app| self.cover_node(app, agent));
                }
                EventKind::TaskChanged(task) | EventKind::HealthChanged { task, .. } => {
                    if let Workload::App { app, .. } = &task.spec.workload {
                        self.update_open(app, &task.agent);
                    }
                }
                _ => {}
            }
        }
    }

    /// Must be called after the other indexes were rebuilt.
    pub(in crate::state) fn rebuild_coverage(&mut self) {
        let apps: Vec<AppId> =
            self.apps.iter().filter(|(_, record)| record.app.every_node).map(|(id, _)| id.clone()).collect_vec();
        apps.iter().for_each(|app| self.cover(app));
    }

    /// Finds the nodes of an app whose definition has changed.
    fn cover(&mut self, id: &AppId) {
        let Some(app) = self.apps.get(id).map(|record| &record.app).filter(|app| app.every_node) else {
            self.index.coverage.remove(id);
            return;
        };
        let constraints = compiled(app);
        let nodes = self.agents.iter().filter(|(_, agent)| is_wanted(&constraints, agent)).map(|(id, _)| id.clone()).collect();
        self.index.coverage.insert(id.clone(), Coverage { constraints, nodes, open: Default::default() });
        self.agents.clone().keys().for_each(|agent| self.update_open(id, agent));
        self.count_nodes(id);
    }

    fn cover_node(&mut self, app: &AppId, id: &AgentId) {
        let Some(coverage) = self.index.coverage.get_mut(app) else { return };
        match self.agents.get(id).is_some_and(|agent| is_wanted(&coverage.constraints, agent)) {
            true => _ = coverage.nodes.insert(id.clone()),
            false => _ = coverage.nodes.remove(id),
        }
        self.update_open(app, id);
        self.count_nodes(app);
    }

    pub(in crate::state) fn update_open(&mut self, id: &AppId, agent: &AgentId) {
        let Some((coverage, record)) = self.index.coverage.get(id).zip(self.apps.get(id)) else { return };
        let is_open = match self.instances_on(agent, id)[..] {
            [] => coverage.nodes.contains(agent),
            [only] => {
                let is_current = only.version() >= Some(record.app.last_config_change_at);
                !(coverage.nodes.contains(agent) && is_current && only.is_running() && only.verdict() != Verdict::Failed)
            }
            _ => true,
        };
        if is_open != coverage.open.contains(agent)
            && let Some(coverage) = self.index.coverage.get_mut(id)
        {
            if is_open {
                coverage.open.insert(agent.clone());
            } else {
                coverage.open.remove(agent);
            }
        }
    }

    fn count_nodes(&mut self, id: &AppId) {
        let count = self.index.coverage.get(id).map_or(0, |coverage| u32::try_from(coverage.nodes.len()).unwrap_or(u32::MAX));
        if self.apps.get(id).is_some_and(|record| record.app.instances != count)
            && let Some(record) = self.apps.get_mut(id)
        {
            record.app.instances = count;
            // A failed rollout keeps as many old instances as the healthy version has.
            let replaced = record.versions.insert(record.app.version, record.app.clone());
            self.index.byte_counts.define_version(id, &record.app, AppBytes::of(&record.app));
            replaced.iter().for_each(|replaced| self.index.byte_counts.remove_version(id, replaced));
        }
    }
}

fn compiled(app: &App) -> Arc<[CompiledConstraint]> {
    app.constraints.iter().map(CompiledConstraint::new).collect()
}

fn is_wanted(constraints: &[CompiledConstraint], agent: &Agent) -> bool {
    agent.drain().is_none() && constraints.iter().all(|constraint| constraint.allows_first_task(agent))
}
