//! The events of a subscription after the first one. They follow from the events of the log.
//!
//! ```text
//! event of the log ── Known::follow ──▶ News ── to_record ──▶ TASK_ADDED, TASK_UPDATED, FRAMEWORK_ADDED, …
//! ```

use super::agent::Agent;
use super::framework::{Framework, framework_info};
use super::message::{Encode, Kind, Message, One};
use super::task::{Task, TaskUpdated};
use crate::messages::Id;
use crate::operator::agent::AgentRow;
use crate::operator::cluster::Cluster;
use crate::operator::framework::FrameworkRow;
use crate::{Encoding, record};
use drover_core::model::cluster::agent::Reachability;
use drover_core::model::event::{Event, EventKind};
use drover_core::model::frameworks::framework;
use drover_core::model::ids::{AgentId, FrameworkId};
use drover_core::model::table::Table;
use drover_core::model::tasks::resources::Pools;
use drover_core::model::tasks::task;
use drover_core::model::tasks::task::TaskState;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::sync::Arc;

/// The agents and frameworks that a subscriber knows at its position in the log.
#[derive(Debug, Clone, Default)]
pub struct Known {
    /// The registered agents.
    agents: Table<AgentId, ()>,
    /// The frameworks when one of them last subscribed or was disconnected. The log does not contain what a removed framework
    /// has sent about itself.
    frameworks: Table<FrameworkId, framework::Framework>,
}

/// Something that a subscriber does not know yet.
#[derive(Debug)]
pub enum News<'a> {
    /// A task was launched.
    TaskAdded(&'a task::Task),
    /// The state or the health of a task has changed at this time.
    TaskUpdated(&'a task::Task, Timestamp),
    /// A framework subscribed or was disconnected at this time.
    FrameworkChanged(&'a FrameworkId, Timestamp),
    /// A framework was removed. With what it has sent about itself, if that is known.
    FrameworkRemoved(&'a FrameworkId, Option<Arc<framework::Framework>>),
    /// An agent registered.
    AgentAdded(&'a AgentId),
    /// An agent was removed or is unreachable.
    AgentRemoved(&'a AgentId),
}

impl Known {
    /// What a subscriber knows that has read this state.
    pub fn new(state: &ClusterState) -> Self {
        let registered = state.agents.values().filter(|agent| agent.tasks_count_as_running());
        let agents = registered.map(|agent| (agent.info.id.clone(), ())).collect();
        Self { agents, frameworks: state.frameworks.clone() }
    }

    /// Follows an event of the log. `frameworks` returns those of a state that is at least as new as the event.
    pub fn follow<'a>(
        &mut self,
        event: &'a Event,
        frameworks: impl FnOnce() -> Table<FrameworkId, framework::Framework>,
    ) -> Option<News<'a>> {
        match &event.kind {
            // Mesos has no events about executors.
            EventKind::TaskChanged(task) | EventKind::HealthChanged { task, .. } if task.spec.is_executor() => None,
            EventKind::TaskChanged(task) if is_launch(task, event.at) => Some(News::TaskAdded(task)),
            EventKind::TaskChanged(task) | EventKind::HealthChanged { task, .. } => Some(News::TaskUpdated(task, event.at)),
            EventKind::FrameworkSubscribed(id) | EventKind::FrameworkDisconnected(id) => {
                let mut newer = frameworks();
                // That state may lack frameworks whose removal is a later event.
                let removed = newer.changes_since(&self.frameworks).filter(|(_, _, after)| after.is_none());
                let removed = removed.filter_map(|(id, before, _)| Some((id.clone(), before?.clone()))).collect_vec();
                for (id, framework) in removed {
                    newer.insert(id, framework);
                }
                self.frameworks = newer;
                Some(News::FrameworkChanged(id, event.at))
            }
            EventKind::FrameworkRemoved(id) => Some(News::FrameworkRemoved(id, self.frameworks.remove(id))),
            EventKind::AgentChanged { agent, reachability, .. } => match reachability {
                // Every agent connects again after a change of the leader.
                Some(Reachability::Up) => self.agents.insert(agent.clone(), ()).is_none().then_some(News::AgentAdded(agent)),
                // Its tasks continue to run.
                Some(Reachability::Absent(_)) => None,
                Some(Reachability::Unreachable(_) | Reachability::Down(_)) | None => {
                    self.agents.remove(agent).map(|_| News::AgentRemoved(agent))
                }
            },
            _ => None,
        }
    }
}

/// Whether the event at this time is the launch of the task.
fn is_launch(task: &task::Task, at: Timestamp) -> bool {
    task.state == TaskState::Staging && task.seq == 0 && task.kill.is_none() && task.staged_at == at
}

impl News<'_> {
    /// The record of the event. `cluster`: a state that is at least as new. `None`: the agent or the framework does not exist
    /// any more; the event about that follows.
    pub fn to_record(&self, cluster: Cluster<'_>, encoding: Encoding) -> Option<Vec<u8>> {
        Some(match self {
            Self::TaskAdded(task) => record(encoding, ("TASK_ADDED", 2), One("task", Task::new(cluster.state, task))),
            Self::TaskUpdated(task, at) => record(encoding, ("TASK_UPDATED", 3), TaskUpdated::new(task, *at)),
            Self::FrameworkChanged(id, at) => {
                let framework = cluster.state.frameworks.get(*id)?;
                let kind = if framework.registered_at == *at { ("FRAMEWORK_ADDED", 6) } else { ("FRAMEWORK_UPDATED", 7) };
                let framework = Framework::from(FrameworkRow::new(cluster, framework.clone()));
                record(encoding, kind, One("framework", framework))
            }
            Self::FrameworkRemoved(id, known) => {
                let info = known.as_ref().map(|framework| framework.info.clone()).unwrap_or_default();
                record(encoding, ("FRAMEWORK_REMOVED", 8), One("framework_info", framework_info(id, info)))
            }
            Self::AgentAdded(id) => {
                let agent = cluster.state.agents.get(*id)?;
                let mut offered = Pools::default();
                let offers = cluster.offers.iter().filter(|offer| offer.agent == **id);
                offers.for_each(|offer| offered.add(&offer.resources));
                let agent = Agent::from(AgentRow::new(cluster.state, agent, offered));
                record(encoding, ("AGENT_ADDED", 4), One("agent", agent))
            }
            Self::AgentRemoved(id) => record(encoding, ("AGENT_REMOVED", 5), One("agent_id", Id::from(id.as_str()))),
        })
    }
}

fn record(encoding: Encoding, kind: Kind, content: impl Encode) -> Vec<u8> {
    record::encode(&Message(kind, content).to_bytes(encoding))
}

/// The record of a heartbeat. It only has a type, whose number is 9.
pub fn heartbeat(encoding: Encoding) -> Vec<u8> {
    record::encode(match encoding {
        Encoding::Json => br#"{"type":"HEARTBEAT"}"#,
        Encoding::Protobuf => &[0x08, 9],
    })
}
