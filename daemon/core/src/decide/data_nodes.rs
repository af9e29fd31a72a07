//! Keeps the instances of an [exclusive](App::is_exclusive) app on the nodes that have its data, one on each.
//!
//! An app with N instances has up to N such nodes: those that run an instance, and then those that had one last
//! ([`AppRecord::data_nodes`](crate::state::AppRecord::data_nodes)). Only if these are fewer than N, other nodes get one. A node
//! no longer counts when an operator has removed it, or a constraint on `hostname` excludes it. Other constraints do not have
//! this effect, because the attributes of a node can change without a change of the app.

use crate::model::apps::app::App;
use crate::model::cluster::agent::Agent;
use crate::model::ids::AgentId;
use crate::model::tasks::constraint::CompiledConstraint;
use crate::model::tasks::task::Task;
use crate::model::tasks::written_paths::{SHARED_LABEL, WrittenPaths};
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeSet;

/// Maximum number of nodes that a message names.
const NAMED_MAX: usize = 5;

/// Where the next instances of an exclusive app may run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataNodes {
    /// Nodes on which an instance writes, also if it is being stopped.
    held: BTreeSet<AgentId>,
    /// Nodes that have data and need an instance.
    vacant: BTreeSet<AgentId>,
    /// How many instances may start on other nodes, without data.
    fresh: usize,
    /// The names of the vacant nodes or, if there are none, of the held ones.
    hosts: String,
}

impl DataNodes {
    /// `None` unless the app is exclusive, and with `everyNode`. Its definition need not be the current one. `is_gone`: whether an instance is taken to
    /// have terminated.
    pub fn of(state: &ClusterState, app: &App, is_gone: impl Fn(&Task) -> bool) -> Option<Self> {
        (app.is_exclusive() && !app.every_node).then(|| Self::of_exclusive(state, app, &is_gone))
    }

    fn of_exclusive(state: &ClusterState, app: &App, is_gone: &dyn Fn(&Task) -> bool) -> Self {
        let held: BTreeSet<AgentId> =
            writers(state, app).filter(|task| !is_gone(task)).map(|task| task.agent.clone()).collect();
        let staying = || state.tasks_of_app(&app.id).filter(|task| task.kill.is_none() && !is_gone(task));
        let occupied: BTreeSet<&AgentId> = staying().map(|task| &task.agent).collect();
        let missing = (app.instances as usize).saturating_sub(staying().count());
        let is_allowed = allowed_by_name(app);
        let vacant = with_data(state, app).into_iter().filter(|agent| !occupied.contains(&agent.info.id) && is_allowed(agent));
        let vacant: BTreeSet<AgentId> = vacant.take(missing).map(|agent| agent.info.id.clone()).collect();
        let shown = if vacant.is_empty() { &held } else { &vacant };
        let hosts = names(&Vec::from_iter(shown.iter().filter_map(|id| state.agents.get(id))));
        Self { fresh: missing - vacant.len(), held, vacant, hosts }
    }

    /// The nodes that have data and need an instance.
    pub fn vacant(&self) -> impl Iterator<Item = &AgentId> {
        self.vacant.iter()
    }

    /// Whether this is one of them.
    pub fn is_vacant(&self, agent: &AgentId) -> bool {
        self.vacant.contains(agent)
    }

    /// Whether an instance writes on this node.
    pub fn is_held(&self, agent: &AgentId) -> bool {
        self.held.contains(agent)
    }

    /// The names of the nodes with data, if the next instance must run on one of them and this is none.
    pub fn elsewhere(&self, agent: &AgentId) -> Option<&str> {
        (self.fresh == 0 && !self.vacant.contains(agent) && !self.is_held(agent)).then_some(&self.hosts)
    }

    /// Whether the next instance may run on this node.
    pub fn allows(&self, agent: &AgentId) -> bool {
        !self.is_held(agent) && self.elsewhere(agent).is_none()
    }

    /// Counts an instance that is launched.
    pub fn add(&mut self, agent: &AgentId) {
        if !self.vacant.remove(agent) {
            self.fresh = self.fresh.saturating_sub(1);
        }
        self.held.insert(agent.clone());
    }
}

/// The nodes on which instances of an app write or have written, the latest first.
pub fn with_data<'a>(state: &'a ClusterState, app: &App) -> Vec<&'a Agent> {
    let (staying, stopping): (Vec<&Task>, Vec<&Task>) = writers(state, app).partition(|task| task.kill.is_none());
    let recorded = state.apps.get(&app.id).into_iter().flat_map(|record| &record.data_nodes);
    let recorded = recorded.chain(state.left_data.get(&app.id).into_iter().flat_map(|(_, nodes)| nodes));
    let all = staying.into_iter().map(|task| &task.agent).chain(recorded).chain(stopping.into_iter().map(|task| &task.agent));
    let mut seen = BTreeSet::new();
    all.filter(|id| seen.insert(*id)).filter_map(|id| state.agents.get(id)).collect_vec()
}

/// Whether the replacement of a running instance has to run on the same node.
pub(crate) fn returns(state: &ClusterState, app: &App, task: &Task) -> bool {
    let has_data = task.is_running() && app.is_exclusive() && !WrittenPaths::of_task(&task.spec).is_empty();
    has_data && state.agents.get(&task.agent).is_some_and(allowed_by_name(app))
}

/// Returns whether the app's constraints on `hostname` allow a node.
pub fn allowed_by_name(app: &App) -> impl Fn(&Agent) -> bool + use<> {
    let on_hostname = app.constraints.iter().filter(|constraint| constraint.field == "hostname");
    let constraints: Vec<CompiledConstraint> = on_hostname.map(CompiledConstraint::new).collect_vec();
    move |agent| constraints.iter().all(|constraint| constraint.allows_first_task(agent))
}

/// The warning for commands after which an exclusive app can have several writers on a node, usually because it is scaled up.
pub fn warn_if_unprotected(state: &ClusterState, commands: &[Command]) -> Option<String> {
    let changes = commands.iter().flat_map(Command::app_changes);
    changes.filter_map(|change| change.to.as_ref()).find_map(|app| {
        let was_exclusive = state.apps.get(&app.id)?.app.is_exclusive();
        if was_exclusive { warn_if_shared(app) } else { None }
    })
}

/// The warning for an app whose instances can write a path together, although it does not list the path as shared.
pub fn warn_if_shared(app: &App) -> Option<String> {
    let (id, paths) = (&app.id, WrittenPaths::of_app(app));
    (!paths.is_empty() && !app.is_exclusive()).then(|| {
        format!(
            "{id}: instances on the same node write {paths} together, and a replacement may start on another node. Add the \
             constraint [\"hostname\", \"UNIQUE\"], or list the paths in the label {SHARED_LABEL} if that is intended"
        )
    })
}

/// The first host names, and the number of the others.
pub fn names(agents: &[&Agent]) -> String {
    let named = agents.iter().take(NAMED_MAX).map(|agent| agent.info.host.as_str()).collect_vec().join(", ");
    match agents.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

fn writers<'a>(state: &'a ClusterState, app: &App) -> impl Iterator<Item = &'a Task> + use<'a> {
    state.tasks_of_app(&app.id).filter(|task| !WrittenPaths::of_task(&task.spec).is_empty())
}
