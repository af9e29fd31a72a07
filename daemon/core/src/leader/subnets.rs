//! Starts the cluster network when something first uses it, keeps its settings as the leader's configuration has them, and gives each
//! able agent a subnet.

use super::changes::Changes;
use crate::decide::network_range;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::network::{NetworkSettings, Numbers};
use crate::model::ids::AgentId;
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command};
use std::collections::BTreeSet;

/// What the scheduler keeps about the cluster network.
#[derive(Debug, Clone, Default)]
pub(super) struct Subnets {
    /// `[master.network]`.
    pub(super) configured: NetworkSettings,
    /// Whether the launch of a framework waits for the network's start.
    pub(super) is_wanted_by_framework: bool,
    /// Whether a definition may be waiting for it.
    may_be_wanted: bool,
    /// The able agents without a subnet, while the network is in use.
    waiting: BTreeSet<AgentId>,
    /// What an operator has to do, as of the last decision.
    pub(super) warnings: Vec<String>,
}

impl Subnets {
    /// Returns the commands that change the settings and assign subnets.
    pub(super) fn decide(&mut self, state: &ClusterState, changes: &Changes, at: Timestamp) -> Vec<Command> {
        self.warnings.clear();
        let Some(settings) = self.settings(state, changes) else { return Vec::new() };
        let mut commands = Vec::new();
        commands.extend((state.network != Some(settings)).then_some(Command::SetNetwork { settings, at }));
        let is_able = |agent: &Agent| agent.info.network.is_some();
        let (all, unused): (BTreeSet<AgentId>, _);
        let (waiting, numbers) = if state.keeps_addresses(&settings) {
            (&self.waiting, &*state.subnet_numbers)
        } else {
            all = state.agents.values().filter(|agent| is_able(agent)).map(|agent| agent.info.id.clone()).collect();
            unused = Numbers::default();
            (&all, &unused)
        };
        let count = state.nodes_max(&settings);
        let reserved = state.reserved_range(&settings);
        let free = numbers.free(settings.subnet_count()).map(|index| settings.subnet(index));
        let free = free.filter(|subnet| reserved.is_none_or(|range| !range.overlaps(*subnet)));
        commands.extend(waiting.iter().zip(free).map(|(agent, subnet)| Command::AssignSubnet {
            agent: agent.clone(),
            subnet,
            at,
        }));
        let left_out = waiting.len().saturating_sub(count.saturating_sub(numbers.used()) as usize);
        if left_out > 0 {
            self.warnings.push(format!(
                "all {count} subnets of {} are taken, and {left_out} more nodes need one: remove nodes that are gone, or set a larger \
                 range in [master.network]",
                settings.range
            ));
        }
        commands
    }

    /// The settings that the state should have. `None`: nothing needs the network.
    fn settings(&mut self, state: &ClusterState, changes: &Changes) -> Option<NetworkSettings> {
        let is_wanted_by_framework = std::mem::take(&mut self.is_wanted_by_framework);
        let Some(current) = state.network else {
            // Only after such a change are all definitions examined, until the network has started.
            self.may_be_wanted = (self.may_be_wanted || changes.has_network_user) && is_used_by_definition(state);
            return ((self.may_be_wanted || is_wanted_by_framework) && state.has(Feature::ClusterNetwork))
                .then_some(self.configured);
        };
        for id in &changes.agents {
            match state.agents.get(id).is_some_and(|agent| agent.info.network.is_some() && agent.addresses.is_none()) {
                true => self.waiting.insert(id.clone()),
                false => self.waiting.remove(id),
            };
        }
        let (settings, obstacle) = network_range::settings(state, &current, &self.configured);
        let NetworkSettings { range, node_prefix, .. } = current;
        self.warnings.extend(obstacle.map(|obstacle| {
            format!("the cluster network keeps the range {range} and node_prefix {node_prefix} in spite of [master.network]: {obstacle}")
        }));
        Some(settings)
    }
}

fn is_used_by_definition(state: &ClusterState) -> bool {
    state.apps.values().any(|record| record.app.options.network.is_some())
        || state.jobs.values().any(|entry| entry.job.options.network.is_some())
}
