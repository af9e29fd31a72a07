//! Finds out which services the agent of a session uses, and tells its subscription.

use crate::services::ServiceSubscription;
use drover_core::decide::services::{Interest, Topic};
use drover_core::model::ids::AgentId;
use drover_core::model::network::Scope;
use drover_core::state::ClusterState;
use std::collections::BTreeSet;

/// For an agent that lists its services.
#[derive(Debug, Default)]
pub(super) struct UsedServices {
    /// Whether the agent has been told to list them.
    pub(super) is_requested: bool,
    /// Whether its tasks, its subnet or its subscription have changed since [`UsedServices::update`].
    pub(super) is_outdated: bool,
    /// `None` until it has replied.
    asked: Option<BTreeSet<Topic>>,
}

impl UsedServices {
    pub(super) fn is_known(&self) -> bool {
        self.asked.is_some()
    }

    pub(super) fn set_asked(&mut self, topics: BTreeSet<Topic>) {
        let allowed = topics.into_iter().filter(|topic| topic.as_str().len() <= Topic::BYTES_MAX).take(Topic::ASKED_MAX);
        (self.asked, self.is_outdated) = (Some(allowed.collect()), true);
    }

    pub(super) fn update(&mut self, subscription: &mut ServiceSubscription, needed: impl FnOnce() -> BTreeSet<Topic>) {
        if let Some(asked) = self.asked.as_ref().filter(|_| std::mem::take(&mut self.is_outdated)) {
            subscription.set_interest(Interest { asked: asked.clone(), needed: needed() });
        }
    }
}

/// On the cluster network, a node needs what its tasks may reach. It also needs all nodes, because any may connect to these tasks.
/// The agent of a cluster's only master finds its own address by the route to another node.
pub(super) fn needed(state: &ClusterState, agent: &AgentId, is_on_network: bool, is_of_master: bool) -> BTreeSet<Topic> {
    let tasks = state.tasks_of_agent(agent).take_while(|_| is_on_network);
    let scopes: BTreeSet<Scope> = tasks.map(|task| task.spec.network_scope()).collect();
    scopes.iter().flat_map(Topic::reached_by).chain((is_on_network || is_of_master).then(Topic::nodes)).collect()
}
