//! Offers in the format that the framework supports.

use super::{resources, wire};
use drover_core::leader::offers::Offer;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::frameworks::framework::{Capability, Framework};
use drover_core::state::ClusterState;
use itertools::Itertools;

/// The port in the address of an agent. Mesos agents listen there; drover's agents do not.
pub(crate) const AGENT_PORT: u16 = 5051;

/// Converts an offer for a framework. `None`: the agent was removed, so the offer is rescinded.
pub fn offer(offer: &Offer, state: &ClusterState, framework: &Framework) -> Option<wire::Offer> {
    let executors = state.executors_of(&framework.id, Some(&offer.agent));
    let executor_ids = executors.map(|executor| executor.spec.workload.name().into()).collect_vec();
    Some(wire::Offer { executor_ids, ..of_agent(offer, state.agents.get(&offer.agent)?, framework) })
}

/// Converts an offer, without the framework's executors. `agent` is the one whose resources are offered.
pub(super) fn of_agent(offer: &Offer, agent: &Agent, framework: &Framework) -> wire::Offer {
    let info = &agent.info;
    wire::Offer {
        id: offer.id.as_str().into(),
        framework_id: offer.framework.as_str().into(),
        agent_id: offer.agent.as_str().into(),
        hostname: info.host.clone(),
        url: Some(wire::Url {
            scheme: "http".to_owned(),
            address: wire::Address {
                hostname: Some(info.host.clone()),
                ip: info.address.map(|address| address.to_string()),
                port: AGENT_PORT.into(),
            },
            path: Some("/slave(1)".to_owned()),
        }),
        domain: domain(agent),
        resources: resources(
            &offer.resources,
            agent,
            framework.has(Capability::ReservationRefinement),
            Some(&offer.role).filter(|_| framework.has(Capability::MultiRole)),
        ),
        attributes: attributes(agent),
        executor_ids: Vec::new(),
        allocation_info: allocation_info(offer, framework),
    }
}

/// The attributes of an agent.
pub(crate) fn attributes(agent: &Agent) -> Vec<wire::Attribute> {
    let attribute = |(name, value): (&String, &String)| wire::Attribute {
        name: name.clone(),
        r#type: wire::ValueType::Text.into(),
        text: Some(wire::Text { value: value.clone() }),
    };
    agent.info.attributes.iter().map(attribute).collect()
}

/// The region and the zone of an agent, if it has both.
pub(crate) fn domain(agent: &Agent) -> Option<wire::DomainInfo> {
    let name = |name: &str| wire::DomainName { name: name.to_owned() };
    let (region, zone) = (name(agent.attribute("@region")?), name(agent.attribute("@zone")?));
    Some(wire::DomainInfo { fault_domain: Some(wire::FaultDomain { region, zone }) })
}

fn allocation_info(offer: &Offer, framework: &Framework) -> Option<wire::AllocationInfo> {
    framework.has(Capability::MultiRole).then(|| wire::AllocationInfo { role: Some(offer.role.to_string()) })
}
