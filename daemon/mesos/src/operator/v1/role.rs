//! Roles in responses.

use crate::messages::{Id, Resource};
use crate::operator::resources::list_total;
use crate::operator::role;
use drover_core::state::{ClusterState, weight_milli};
use itertools::Itertools;
use serde::Serialize;

/// A role.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
pub(super) struct Role {
    #[prost(string, required, tag = "1")]
    name: String,
    #[prost(double, required, tag = "2")]
    weight: f64,
    #[prost(message, repeated, tag = "3")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    frameworks: Vec<Id>,
    /// What is allocated and offered to them.
    #[prost(message, repeated, tag = "4")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    resources: Vec<Resource>,
}

impl Role {
    pub(super) fn new(state: &ClusterState, role::Role { name, frameworks, used, .. }: role::Role) -> Self {
        Self {
            weight: weight_milli(state, name.as_str()) as f64 / 1000.0,
            frameworks: frameworks.iter().map(|id| id.as_str().into()).collect_vec(),
            resources: list_total(used),
            name: name.to_string(),
        }
    }
}
