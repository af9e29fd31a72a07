//! Commands about agents.

use crate::model::cluster::agent::{Agent, AgentInfo, Cordon, Drain, Maintenance, Reachability};
use crate::model::cluster::feature::Feature;
use crate::model::cluster::notice::Subject;
use crate::model::event::EventKind;
use crate::model::ids::{AgentId, TaskId};
use crate::model::tasks::task::{Reason, Task, TaskState};
use crate::model::time::{Millis, Timestamp};
use crate::state::byte_counts::bytes_of_reservations;
use crate::state::{ClusterState, EventSink, Rejection};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::sync::Arc;

impl ClusterState {
    /// The reachable agent with this host name, if there is one. As in DNS, the case of letters does not matter.
    pub fn agent_by_host(&self, host: &str) -> Option<&Agent> {
        self.agents_named(host).find(|agent| agent.is_up())
    }

    /// All agents with this name. A machine that was installed again has several.
    pub fn agents_named(&self, machine: &str) -> impl Iterator<Item = &Agent> + use<'_> {
        self.index.by_host.get(&machine.to_ascii_lowercase()).into_iter().flatten().filter_map(|id| self.agents.get(id))
    }

    /// The drain of a task's agent, if the agent is draining and reachable. Whether a task on an unreachable agent still runs is
    /// unknown, so it is neither moved nor killed before its agent has reconnected.
    pub fn drain_of(&self, task: &Task) -> Option<Drain> {
        // Usually there are no draining agents.
        if !self.index.draining.contains(&task.agent) || task.unreachable_since.is_some() {
            return None;
        }
        self.agents.get(&task.agent)?.drain()
    }

    /// Whether the machine of an agent shuts down, and has not stopped its tasks yet.
    pub fn is_stopping(&self, agent: &AgentId) -> bool {
        self.agents.get(agent).is_some_and(|agent| agent.info.is_stopping && agent.is_up())
    }

    /// Whether the tasks of an agent are moved to other agents, or have been moved.
    pub fn is_draining(&self, agent: &AgentId) -> bool {
        self.index.draining.contains(agent)
    }

    pub(in crate::state) fn admit_agent(
        &mut self,
        info: &AgentInfo,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        self.record_network_of(info, at, events);
        if let Some(agent) = self.agents.get_mut(&info.id).filter(|agent| agent.is_up()) {
            // Neither a change of the ports that other programs use is an event, nor that a newer cluster version knows what the
            // agent supports.
            let supported = |info: &AgentInfo| {
                [
                    info.runs_framework_tasks,
                    info.supports_volumes,
                    info.runs_executors,
                    info.runs_executor_groups,
                    info.runs_images,
                    info.supports_container_options,
                    info.has_bridge,
                ]
            };
            let has_changed = agent.info.used_ports != info.used_ports
                || supported(&agent.info) != supported(info)
                || agent.info.abilities != info.abilities
                || agent.info.network != info.network;
            let known = Arc::make_mut(&mut agent.info);
            known.used_ports.clone_from(&info.used_ports);
            known.abilities.clone_from(&info.abilities);
            known.network.clone_from(&info.network);
            [
                known.runs_framework_tasks,
                known.supports_volumes,
                known.runs_executors,
                known.runs_executor_groups,
                known.runs_images,
                known.supports_container_options,
                known.has_bridge,
            ] = supported(info);
            if has_changed && known == info {
                return Ok(());
            }
        }
        let host_before = self.agents.get(&info.id).map(|agent| agent.info.host.clone());
        self.index.move_host(&info.id, host_before.as_deref(), Some(&info.host));
        let first_generation = self.first_generation;
        // It may have joined after the backup.
        if first_generation > 0 && host_before.is_none() {
            self.await_listing(&info.id, true);
        }
        let agent = self.agents.get_or_insert_with(info.id.clone(), || Agent {
            info: Arc::new(info.clone()),
            reachability: Reachability::Up,
            absence: Millis(0),
            generation: first_generation,
            admitted_at: at,
            cordon: None,
            reservations: BTreeMap::new(),
            addresses: None,
            may_be_edge: None,
            maintenance: None,
        });
        agent.info = Arc::new(info.clone());
        agent.reachability = Reachability::Up;
        agent.absence = Millis(0);
        self.update_free(&info.id);
        self.update_addresses(info, events);
        self.notify_of_return(&info.id, &info.host, at);
        // Each of its tasks stays UNREACHABLE until the agent has sent its status.
        events.push(EventKind::AgentChanged {
            agent: info.id.clone(),
            host: info.host.clone(),
            reachability: Some(Reachability::Up),
        });
        Ok(())
    }

    /// Copies the address of an agent to its tasks.
    fn update_addresses(&mut self, info: &AgentInfo, events: &mut EventSink) {
        let moved = self.tasks_of_agent(&info.id).filter(|task| task.address != info.address);
        let moved: Vec<TaskId> = moved.map(|task| task.id.clone()).collect_vec();
        for id in moved {
            let task = self.tasks.get_mut(&id).expect("the index names tasks that exist");
            task.address = info.address;
            events.push(EventKind::TaskChanged(Box::new(task.clone())));
        }
    }

    pub(in crate::state) fn mark_agent_unreachable(
        &mut self,
        id: &AgentId,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        self.lose_agent(id, Reachability::Unreachable(at), "its agent does not answer", at, events)
    }

    pub(in crate::state) fn mark_agent_absent(
        &mut self,
        id: &AgentId,
        absence: Option<Millis>,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let Some(absence) = absence else {
            return self.lose_agent(id, Reachability::Down(at), Task::SHUT_DOWN, at, events);
        };
        let agent = self.agents.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("agent {id}")))?;
        if !agent.is_up() {
            return Err(Rejection::Stale(format!("agent {id}")));
        }
        agent.reachability = Reachability::Absent(at);
        agent.absence = absence;
        self.index.free.remove(id);
        let (host, reachability) = (agent.info.host.clone(), Some(agent.reachability));
        events.push(EventKind::AgentChanged { agent: id.clone(), host, reachability });
        Ok(())
    }

    /// Marks an agent and its tasks unreachable.
    fn lose_agent(
        &mut self,
        id: &AgentId,
        reachability: Reachability,
        why: &str,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let agent = self.agents.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("agent {id}")))?;
        if !agent.tasks_count_as_running() {
            return Err(Rejection::Stale(format!("agent {id}")));
        }
        agent.reachability = reachability;
        self.index.free.remove(id);
        events.push(EventKind::AgentChanged {
            agent: id.clone(),
            host: agent.info.host.clone(),
            reachability: Some(agent.reachability),
        });
        self.update_consumption(id);
        self.notify_of_loss(id, why, at);
        let tasks: Vec<TaskId> = self.tasks_of_agent(id).map(|task| task.id.clone()).collect_vec();
        for id in tasks {
            let task = self.tasks.get_mut(&id).expect("the index names tasks that exist");
            task.state = TaskState::Unreachable;
            task.reason = Reason::AgentUnreachable;
            task.message = why.into();
            task.unreachable_since = Some(at);
            self.index.update_active(task);
            let task = task.clone();
            self.add_status_update(&task, at, None);
            events.push(EventKind::TaskChanged(Box::new(task)));
        }
        Ok(())
    }

    /// `cordon`: `None` if tasks can be launched on the agent again. A further cordon continues the one before, and a further
    /// drain as well.
    pub(in crate::state) fn cordon_agent(
        &mut self,
        id: &AgentId,
        cordon: Option<&Cordon>,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let agent = self.agents.get(id).ok_or_else(|| Rejection::NotFound(format!("agent {id}")))?;
        let cordoned_since = agent.cordon.as_ref().map(|before| before.since);
        let drained_since = agent.drain().map(|before| before.since);
        let continued = |new: &Cordon| {
            let drain = new.drain.map(|drain| Drain { since: drained_since.unwrap_or(drain.since), ..drain });
            Box::new(Cordon { since: cordoned_since.unwrap_or(new.since), drain })
        };
        let cordon = cordon.map(continued);
        if cordon == agent.cordon {
            return Ok(());
        }
        let agent = self.agents.get_mut(id).expect("checked above");
        agent.cordon.clone_from(&cordon);
        let host = agent.info.host.clone();
        let is_draining = agent.drain().is_some();
        if is_draining != self.index.draining.contains(id) {
            match is_draining {
                true => _ = self.index.draining.insert(id.clone()),
                false => _ = self.index.draining.remove(id),
            }
            for task in &self.index.by_agent.get(id).cloned().unwrap_or_default() {
                if let Some(task) = self.tasks.get(task) {
                    self.index.update_active(task);
                }
            }
        }
        events.push(EventKind::AgentCordoned { agent: id.clone(), host, cordon });
        Ok(())
    }

    pub(in crate::state) fn schedule_maintenance(
        &mut self,
        id: &AgentId,
        entry: Option<Box<Maintenance>>,
    ) -> Result<(), Rejection> {
        self.agents.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("agent {id}")))?.maintenance = entry;
        Ok(())
    }

    pub(in crate::state) fn remove_agent(
        &mut self,
        id: &AgentId,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        if !self.agents.contains_key(id) {
            return Err(Rejection::NotFound(format!("agent {id}")));
        }
        self.index.free.remove(id);
        let tasks: Vec<TaskId> = self.tasks_of_agent(id).map(|task| task.id.clone()).collect_vec();
        for task in tasks {
            self.terminate_task(
                &task,
                TaskState::GoneByOperator,
                Reason::AgentGone,
                "its agent was removed by an operator",
                None,
                events,
            );
        }
        self.index.draining.remove(id);
        self.forget_directories(id, events);
        self.release_subnet(id);
        self.configurations.remove(id.as_str());
        let agent = self.agents.remove(id).expect("checked above");
        self.update_consumption(id);
        self.index.move_host(id, Some(&agent.info.host), None);
        self.index.byte_counts.change_reservations(bytes_of_reservations(&agent.reservations), 0);
        self.remove_alarm(&Subject::Node(agent.info.host.clone()));
        // Masters of previous releases have no list of removed nodes, and all masters must have the same state.
        if self.has(Feature::Revocations) {
            // It keeps its pins unless it is compromised, so that it also gets its empty assignment after a rotation.
            let pins = self.rotation.pins.get(id.as_str()).filter(|_| !self.rotation.is_due).cloned();
            self.revoke_node(id.as_str(), at);
            if let Some(pins) = pins {
                self.rotation.pins.insert(id.to_string(), pins);
            }
        }
        events.push(EventKind::AgentChanged { agent: id.clone(), host: agent.info.host.clone(), reachability: None });
        Ok(())
    }
}
