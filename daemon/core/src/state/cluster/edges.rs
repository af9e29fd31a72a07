//! Which nodes are edges. An edge gets the keys of certificates, the labels of all apps and visitors, and its reports delay kills and
//! fail canaries. So a node's own configuration only requests that role.

use crate::model::cluster::agent::Agent;
use crate::model::cluster::feature::Feature;
use crate::model::event::EventKind;
use crate::model::ids::AgentId;
use crate::state::{ClusterState, EventSink, Rejection};

impl ClusterState {
    /// Whether a node is an edge if it is configured as one. A cluster that cannot record admissions admits all its nodes.
    pub fn admits_as_edge(&self, agent: &Agent) -> bool {
        agent.may_be_edge.unwrap_or(!self.has(Feature::EdgeAdmission))
    }

    /// Whether a node is configured as an edge, and admitted.
    pub fn is_admitted_edge(&self, id: &AgentId) -> bool {
        self.agents.get(id).is_some_and(|agent| agent.info.is_edge && self.admits_as_edge(agent))
    }

    /// All such nodes.
    pub fn admitted_edges(&self) -> impl Iterator<Item = &Agent> {
        self.agents.values().filter(|agent| agent.info.is_edge && self.admits_as_edge(agent))
    }

    /// The nodes that are configured as edges, but not admitted.
    pub fn waiting_edges(&self) -> impl Iterator<Item = &Agent> {
        self.agents.values().filter(|agent| agent.info.is_edge && !self.admits_as_edge(agent))
    }

    pub(in crate::state) fn admit_edge(
        &mut self,
        id: &AgentId,
        is_admitted: bool,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let agent = self.agents.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("agent {id}")))?;
        if agent.may_be_edge.replace(is_admitted) != Some(is_admitted) {
            let (host, reachability) = (agent.info.host.clone(), Some(agent.reachability));
            events.push(EventKind::AgentChanged { agent: id.clone(), host, reachability });
        }
        Ok(())
    }

    /// The edges of a cluster stay when it gets [`Feature::EdgeAdmission`].
    pub(in crate::state) fn admit_existing_edges(&mut self) {
        for agent in self.agents.clone().values().filter(|agent| agent.info.is_edge) {
            self.agents.insert(agent.info.id.clone(), Agent { may_be_edge: Some(true), ..agent.clone() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::agent::{AgentInfo, test_agent};
    use crate::model::time::Timestamp;
    use crate::state::{ClusterVersion, Command};
    use itertools::Itertools;

    #[test]
    fn edges_stay_at_the_upgrade_and_later_ones_need_an_admission() {
        let (mut state, at) = (ClusterState::default(), Timestamp(1));
        let connect = |host, is_edge| Command::AdmitAgent { info: Box::new(AgentInfo { is_edge, ..test_agent(host) }), at };
        let admit = |host, is_admitted| Command::AdmitEdge { agent: AgentId::new(host), is_admitted, at };
        for (command, edges) in [
            (Command::RaiseVersion { to: ClusterVersion(12), at }, ""),
            (connect("a", true), "a"),
            (connect("b", false), "a"),
            (Command::MarkAgentUnreachable { agent: AgentId::new("a"), at }, "a"),
            (Command::RaiseVersion { to: ClusterVersion::NEWEST, at }, "a"),
            (connect("b", true), "a"),
            (admit("b", true), "a b"),
            (connect("b", false), "a"),
            (connect("b", true), "a b"),
            (admit("a", false), "b"),
            (connect("a", true), "b"),
            (Command::RemoveAgent { agent: AgentId::new("b"), at }, ""),
            (connect("b", true), ""),
        ] {
            assert_eq!(state.apply(&command).result, Ok(()));
            assert_eq!(state.admitted_edges().map(|edge| &edge.info.host).join(" "), edges, "{command:?}");
        }
    }
}
