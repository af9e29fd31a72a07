//! Frameworks in responses and events.

use super::message::time;
use crate::convert;
use crate::messages::{FrameworkInfo, Label, Labels, Nanoseconds, Offer, Resource};
use crate::operator::framework::FrameworkRow;
use crate::operator::resources::list_total;
use drover_core::model::frameworks::framework::{self, Capability};
use drover_core::model::ids::{FrameworkId, Role};
use itertools::Itertools;
use serde::Serialize;

/// A framework.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
pub(super) struct Framework {
    #[prost(message, required, tag = "1")]
    framework_info: FrameworkInfo,
    #[prost(bool, required, tag = "2")]
    active: bool,
    #[prost(bool, required, tag = "3")]
    connected: bool,
    #[prost(bool, required, tag = "11")]
    recovered: bool,
    #[prost(message, required, tag = "4")]
    registered_time: Nanoseconds,
    #[prost(message, required, tag = "5")]
    reregistered_time: Nanoseconds,
    /// Since when it is disconnected.
    #[prost(message, optional, tag = "6")]
    #[serde(skip_serializing_if = "Option::is_none")]
    unregistered_time: Option<Nanoseconds>,
    #[prost(message, repeated, tag = "7")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    offers: Vec<Offer>,
    #[prost(message, repeated, tag = "9")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allocated_resources: Vec<Resource>,
    #[prost(message, repeated, tag = "10")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    offered_resources: Vec<Resource>,
}

impl From<FrameworkRow<'_>> for Framework {
    fn from(row: FrameworkRow<'_>) -> Self {
        let (allocated_resources, offered_resources) = (list_total(row.used()), list_total(row.offered()));
        let FrameworkRow { state, framework, offers, .. } = row;
        let offers = offers.iter().filter_map(|offer| convert::offer(offer, state, &framework));
        let is_connected = framework.disconnected.is_none();
        Self {
            active: is_connected,
            connected: is_connected,
            recovered: false,
            registered_time: time(framework.registered_at),
            reregistered_time: time(framework.subscribed_at),
            unregistered_time: framework.disconnected.map(|disconnection| time(disconnection.since)),
            offers: offers.collect_vec(),
            allocated_resources,
            offered_resources,
            framework_info: framework_info(&framework.id, framework.info),
        }
    }
}

/// What a framework has sent about itself.
pub(super) fn framework_info(id: &FrameworkId, info: framework::FrameworkInfo) -> FrameworkInfo {
    let mut roles = info.roles.iter().map(Role::to_string);
    let is_multi_role = info.capabilities.contains(&Capability::MultiRole);
    let (role, roles) = if is_multi_role { (None, roles.collect_vec()) } else { (roles.next(), Vec::new()) };
    let labels: Vec<Label> = info.labels.into_iter().map(|(key, value)| Label { key, value }).collect_vec();
    FrameworkInfo {
        user: info.user,
        name: info.name,
        id: Some(id.as_str().into()),
        failover_timeout: Some(info.failover_timeout.0 as f64 / 1000.0),
        checkpoint: Some(info.checkpoint),
        role,
        hostname: info.hostname,
        principal: info.principal,
        webui_url: info.webui_url,
        capabilities: convert::capabilities(&info.capabilities),
        labels: (!labels.is_empty()).then_some(Labels { labels }),
        roles,
    }
}
