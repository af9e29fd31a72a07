//! The cluster network in the replicated state: its settings, the subnets of agents, and the addresses of tasks.

use crate::model::cluster::agent::{Agent, AgentInfo};
use crate::model::cluster::network::{Addresses, Lost, NetworkSettings, NodeNetwork, Subnet};
use crate::model::event::EventKind;
use crate::model::frameworks::framework::Launch;
use crate::model::ids::AgentId;
use crate::model::tasks::task::{Task, TaskStatus};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, EventSink, Rejection};
use std::sync::Arc;

impl ClusterState {
    /// The settings of the cluster network. `None` until something has used it.
    pub fn network_settings(&self) -> Option<&NetworkSettings> {
        self.network.as_ref()
    }

    /// Whether something uses the cluster network, or has used it.
    pub fn is_network_in_use(&self) -> bool {
        self.network.is_some()
    }

    /// The subnet of an agent, once it has one.
    pub fn subnet_of(&self, agent: &AgentId) -> Option<Subnet> {
        self.subnets.get(agent).copied()
    }

    /// Whether every subnet of the range has an agent.
    pub fn is_range_full(&self) -> bool {
        self.network.is_some_and(|settings| self.subnet_numbers.used() >= self.nodes_max(&settings))
    }

    /// Whether the network can get these settings, and all nodes and apps keep their addresses.
    pub(crate) fn keeps_addresses(&self, settings: &NetworkSettings) -> bool {
        let mut used = self.subnets.values().copied().chain(self.app_range.as_ref().map(|range| range.subnet));
        self.network.is_some_and(|current| {
            current.has_same_subnets(settings)
                && (current.range == settings.range || used.all(|block| settings.range.includes(block)))
        })
    }

    /// Whether a task has an address, or may still be running with one. Then the network cannot be renumbered.
    pub fn has_task_addresses(&self) -> bool {
        self.agents.values().any(|agent| agent.addresses.as_ref().is_some_and(|addresses| addresses.used() > 0))
    }

    pub(in crate::state) fn set_network(&mut self, settings: NetworkSettings, events: &mut EventSink) -> Result<(), Rejection> {
        let keeps_subnets = self.keeps_addresses(&settings);
        let is_possible = settings.check().is_empty() && (keeps_subnets || !self.has_task_addresses());
        if !is_possible || self.network == Some(settings) {
            return Err(Rejection::Stale("the cluster network".to_owned()));
        }
        self.network = Some(settings);
        events.push(EventKind::NetworkChanged { node: None, message: settings.to_string() });
        if !keeps_subnets {
            (self.subnet_numbers, self.app_range, self.app_addresses) = Default::default();
            for (id, _) in &std::mem::take(&mut self.subnets) {
                let Some(agent) = self.agents.get_mut(id) else { continue };
                agent.addresses = None;
                events.push(node_event(&agent.info, "it has no subnet".to_owned()));
            }
        }
        Ok(())
    }

    pub(in crate::state) fn assign_subnet(
        &mut self,
        id: &AgentId,
        subnet: Subnet,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let is_for_nodes =
            |settings: &NetworkSettings| self.reserved_range(settings).is_none_or(|range| !range.overlaps(subnet));
        let index = self.network.filter(is_for_nodes).and_then(|settings| settings.subnet_index(subnet));
        let Some(index) = index.filter(|index| self.subnet_numbers.is_free(*index) && !self.subnets.contains_key(id)) else {
            return Err(Rejection::Stale(format!("the subnet of agent {id}")));
        };
        let agent = self.agents.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("agent {id}")))?;
        agent.addresses = Some(Arc::new(Addresses::new(subnet)));
        events.push(node_event(&agent.info, format!("its subnet is {subnet}")));
        self.subnets.insert(id.clone(), subnet);
        Arc::make_mut(&mut self.subnet_numbers).take(index);
        Ok(())
    }

    /// Must be called when an agent is removed.
    pub(in crate::state) fn release_subnet(&mut self, id: &AgentId) {
        let subnet = self.subnets.remove(id);
        if let Some(index) = subnet.zip(self.network).and_then(|(subnet, settings)| settings.subnet_index(*subnet)) {
            Arc::make_mut(&mut self.subnet_numbers).release(index);
            self.reserve_app_range();
        }
    }

    /// Must be called before an agent's record gets the information with which it has connected.
    pub(in crate::state) fn record_network_of(&mut self, info: &AgentInfo, at: Timestamp, events: &mut EventSink) {
        let Some(agent) = self.agents.get(&info.id).filter(|agent| agent.addresses.is_some()) else { return };
        if agent.info.network != info.network {
            let message = match &info.network {
                None => "it no longer supports the cluster network".to_owned(),
                Some(NodeNetwork { problem: Some(problem), .. }) => problem.clone(),
                Some(_) => "it is on the cluster network".to_owned(),
            };
            events.push(node_event(info, message));
        }
        let has_rebooted = agent.info.boot_id != info.boot_id;
        if has_lost(agent) && (has_rebooted || !agent.is_up()) {
            self.change_addresses(&info.id, &|addresses| addresses.record_return(has_rebooted, at));
        }
    }

    pub(in crate::state) fn check_address(agent: &Agent, launch: &Launch) -> Result<(), Rejection> {
        let Some(network) = &launch.spec.options.network else { return Ok(()) };
        match network.address.zip(agent.addresses.as_ref()) {
            Some((address, addresses)) if addresses.is_free(address) => Ok(()),
            _ => Err(Rejection::Stale(format!("the subnet of agent {}", launch.agent))),
        }
    }

    pub(in crate::state) fn take_address(&mut self, task: &Task) {
        if let Some(address) = task.spec.cluster_address() {
            self.change_addresses(&task.agent, &|addresses| addresses.take(address));
        }
    }

    /// `may_run`: its agent has not reported that it has terminated.
    pub(in crate::state) fn release_address(&mut self, task: &Task, may_run: bool) {
        let Some(address) = task.spec.cluster_address() else { return };
        self.change_addresses(&task.agent, &|addresses| {
            let (holder, kill_grace) = (task.spec.address_holder(), task.spec.kill_grace);
            match may_run {
                true => addresses.lose(Lost { address, task: task.id.clone(), holder, kill_grace, returned_at: None }),
                false => addresses.release(address, holder),
            }
        });
    }

    /// Must be called for each status, also for those of unknown tasks.
    pub(in crate::state) fn release_lost_addresses(&mut self, agent: &AgentId, status: &TaskStatus, at: Timestamp) {
        if self.network.is_some() && self.agents.get(agent).is_some_and(|agent| agent.is_up() && has_lost(agent)) {
            let terminated = status.state.is_terminal().then_some(&status.task);
            self.change_addresses(agent, &|addresses| addresses.record_status(terminated, at));
        }
    }

    fn change_addresses(&mut self, id: &AgentId, change: &dyn Fn(&mut Addresses)) {
        if let Some(addresses) = self.agents.get_mut(id).and_then(|agent| agent.addresses.as_mut()) {
            change(Arc::make_mut(addresses));
        }
    }
}

fn has_lost(agent: &Agent) -> bool {
    agent.addresses.as_ref().is_some_and(|addresses| addresses.has_lost())
}

fn node_event(info: &AgentInfo, message: String) -> EventKind {
    EventKind::NetworkChanged { node: Some((info.id.clone(), info.host.clone())), message }
}
