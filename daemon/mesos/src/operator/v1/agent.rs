//! Agents in responses and events.

use super::message::time;
use crate::convert::{self, AGENT_PORT};
use crate::json::Name;
use crate::messages::{Attribute, DomainInfo, Id, Nanoseconds, Resource};
use crate::operator::agent::{AgentRow, Capability, DrainInfo, capabilities};
use crate::operator::cluster::MESOS_VERSION;
use crate::operator::resources::list;
use drover_core::model::cluster::agent;
use itertools::Itertools;
use serde::Serialize;

/// An agent.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
pub(super) struct Agent {
    #[prost(message, required, tag = "1")]
    agent_info: AgentInfo,
    #[prost(bool, required, tag = "2")]
    active: bool,
    #[prost(bool, required, tag = "12")]
    deactivated: bool,
    #[prost(string, required, tag = "3")]
    version: String,
    #[prost(string, required, tag = "4")]
    pid: String,
    #[prost(message, required, tag = "5")]
    registered_time: Nanoseconds,
    #[prost(message, repeated, tag = "7")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    total_resources: Vec<Resource>,
    #[prost(message, repeated, tag = "8")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allocated_resources: Vec<Resource>,
    #[prost(message, repeated, tag = "9")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    offered_resources: Vec<Resource>,
    #[prost(message, repeated, tag = "10")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    capabilities: Vec<AgentCapability>,
    #[prost(message, optional, tag = "13")]
    #[serde(skip_serializing_if = "Option::is_none")]
    drain_info: Option<DrainInfo>,
    #[prost(message, optional, tag = "14")]
    #[serde(skip_serializing_if = "Option::is_none")]
    estimated_drain_start_time: Option<Nanoseconds>,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct AgentCapability {
    #[prost(enumeration = "Capability", required, tag = "1")]
    #[serde(with = "Name::<Capability>")]
    r#type: i32,
}

impl From<AgentRow<'_>> for Agent {
    fn from(row: AgentRow<'_>) -> Self {
        let (drain_info, drained_since) = row.drain().unzip();
        Self {
            agent_info: AgentInfo::from(row.agent),
            active: row.agent.is_schedulable(),
            deactivated: row.agent.cordon.is_some(),
            version: MESOS_VERSION.to_owned(),
            pid: row.pid(),
            registered_time: time(row.agent.admitted_at),
            total_resources: list(&row.agent.pools(), row.agent, None),
            allocated_resources: list(&row.used, row.agent, None),
            offered_resources: list(&row.offered, row.agent, None),
            capabilities: capabilities(row.agent).into_iter().map(|kind| AgentCapability { r#type: kind.into() }).collect_vec(),
            drain_info,
            estimated_drain_start_time: drained_since.map(time),
        }
    }
}

/// What an agent has reported about itself. Its resources are those in its configuration.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct AgentInfo {
    #[prost(string, required, tag = "1")]
    hostname: String,
    #[prost(int32, required, tag = "8")]
    port: i32,
    #[prost(message, required, tag = "6")]
    id: Id,
    #[prost(message, repeated, tag = "3")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    resources: Vec<Resource>,
    #[prost(message, repeated, tag = "5")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attributes: Vec<Attribute>,
    #[prost(message, optional, tag = "10")]
    #[serde(skip_serializing_if = "Option::is_none")]
    domain: Option<DomainInfo>,
}

impl From<&agent::Agent> for AgentInfo {
    fn from(agent: &agent::Agent) -> Self {
        let info = &agent.info;
        Self {
            hostname: info.host.clone(),
            port: AGENT_PORT.into(),
            id: info.id.as_str().into(),
            resources: list(&info.resources, agent, None),
            attributes: convert::attributes(agent),
            domain: convert::domain(agent),
        }
    }
}
