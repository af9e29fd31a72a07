//! Addresses of the apps: as a list, as a stream of changes, and as targets for Prometheus.

use super::ApiVersion;
use drover_core::decide::services::{
    InstanceState, RoutingError, Service, ServiceChange, ServiceInstance, ServicePort, Services, Target,
};
use drover_core::model::ids::{AgentId, AppId, TaskId};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// Response of `GET /services`: the apps with a port or a route; all apps once the cluster network is in use.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ServiceList {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Services by app id.
    pub services: Vec<ServiceItem>,
}

/// An app with its ports and instances.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServiceItem {
    /// App id.
    #[cfg_attr(test, schemars(with = "String"))]
    pub app: AppId,
    /// Ports and instances.
    #[serde(flatten)]
    #[cfg_attr(test, schemars(with = "crate::openapi::mirrors::Service"))]
    pub service: Service,
}

impl From<&Services> for ServiceList {
    fn from(services: &Services) -> Self {
        let item = |(app, service): (&AppId, &Arc<Service>)| ServiceItem { app: app.clone(), service: Service::clone(service) };
        Self { api_version: ApiVersion, services: services.apps.iter().map(item).collect_vec() }
    }
}

/// Response of `GET /edges`: the connected edges, which are the nodes whose HAProxy forwards requests to apps.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct EdgeList {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Edges by id.
    pub edges: Vec<Edge>,
    /// The nodes that are configured as edges but not admitted: their host names by id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub waiting: BTreeMap<String, String>,
}

/// An edge and its last report.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Edge {
    /// Agent id.
    #[cfg_attr(test, schemars(with = "String"))]
    pub id: AgentId,
    /// Host name.
    pub host: String,
    /// Address for requests from outside.
    pub address: Option<IpAddr>,
    /// Whether its HAProxy uses the newest services.
    pub is_current: bool,
    /// Whether its HAProxy is not running.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_down: bool,
    /// Why it is stuck: a reload has failed, or it has not applied the newest services for long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Apps that the edge does not serve, or not as their labels ask.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(test, schemars(with = "BTreeMap<String, Vec<crate::openapi::mirrors::RoutingError>>"))]
    pub faults: BTreeMap<AppId, Vec<RoutingError>>,
}

/// A line of `/services?follow=1`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum ServiceLine {
    // This variant must come first, because an unknown line counts as a change of a later release.
    /// A marker between changes.
    Mark(ServiceMark),
    /// A change of services.
    #[cfg_attr(test, schemars(with = "crate::openapi::mirrors::ServiceChange"))]
    Change(ServiceChange),
}

/// A marker between changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum ServiceMark {
    /// Discard the known services: all of them follow, up to the next `complete`.
    Begin,
    /// The changes up to here are consistent. Also sent after ten seconds without changes.
    Complete,
}

/// A target with its labels, in the format of Prometheus' `http_sd_configs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TargetGroup {
    /// Address, `10.0.0.7:31002`.
    pub targets: Vec<String>,
    /// Labels, `__meta_drover_…`.
    pub labels: BTreeMap<String, String>,
}

/// Selects targets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TargetFilter {
    /// Required labels of the app or port, with a value or with any value.
    pub labels: Vec<(String, Option<String>)>,
    /// Port names, or numbers of ports on the cluster network; empty means all ports.
    pub ports: Vec<String>,
    /// Only instances that are healthy and ready.
    pub is_ready: bool,
}

/// Returns a target for each TCP port of each selected instance. An instance on the cluster network has its own address.
pub fn targets(services: &Services, filter: &TargetFilter) -> Vec<TargetGroup> {
    let mut groups = Vec::new();
    for (app, service) in &services.apps {
        let (app_labels, ports) = (&service.definition.labels, &service.definition.ports);
        let is_named = |name: &String, port: &ServicePort| port.name.as_ref() == Some(name);
        let is_wanted = |port: &ServicePort| filter.ports.is_empty() || filter.ports.iter().any(|name| is_named(name, port));
        let declared = ports.iter().enumerate().filter(|(_, port)| port.tcp && is_wanted(port));
        let numbers = filter.ports.iter().filter(|name| !ports.iter().any(|port| is_named(name, port)));
        let numbers = numbers.filter_map(|number| Some((Target::Number(number.parse().ok()?), None)));
        for (at, port) in declared.map(|(index, port)| (Target::Declared(index), Some(port))).chain(numbers) {
            let has = |(key, value): &(String, Option<String>)| {
                let found = port.and_then(|port| port.labels.get(key)).or_else(|| app_labels.get(key));
                found.is_some_and(|found| value.as_ref().is_none_or(|value| value == found))
            };
            if !filter.labels.iter().all(has) {
                continue;
            }
            let instances =
                service.instances.iter().filter(|(_, instance)| port.is_some() || instance.cluster_address().is_some());
            let instances = instances.filter(|(_, instance)| !filter.is_ready || instance.state == InstanceState::Ready);
            groups.extend(instances.filter_map(|instance| target(app, app_labels, at, port, instance)));
        }
    }
    groups
}

fn target(
    app: &AppId,
    app_labels: &BTreeMap<String, String>,
    at: Target,
    port: Option<&ServicePort>,
    (task, instance): (&TaskId, &ServiceInstance),
) -> Option<TargetGroup> {
    let address = instance.socket(at, true)?;
    let mut labels = BTreeMap::new();
    let mut add = |name: &str, value: &str| drop(labels.insert(format!("__meta_drover_{name}"), value.to_owned()));
    add("app", app.as_str());
    add("task", task.as_str());
    add("state", state_word(instance.state));
    app_labels.iter().for_each(|(name, value)| add(&format!("app_label_{}", sanitised(name)), value));
    if let (Target::Declared(index), Some(port)) = (at, port) {
        add("port_index", &index.to_string());
        add("port_name", port.name.as_deref().unwrap_or_default());
        add("service_port", &port.port.to_string());
        port.labels.iter().for_each(|(name, value)| add(&format!("port_label_{}", sanitised(name)), value));
    }
    if let Some(published) = instance.socket(at, false).filter(|published| *published != address) {
        add("published_address", &published.to_string());
    }
    Some(TargetGroup { targets: vec![address.to_string()], labels })
}

/// Text of the state: `ready`, `not-ready` or `leaving`.
pub fn state_word(state: InstanceState) -> &'static str {
    match state {
        InstanceState::Ready => "ready",
        InstanceState::NotReady => "not-ready",
        InstanceState::Draining => "leaving",
    }
}

/// Replaces characters that Prometheus does not allow in a label name.
fn sanitised(name: &str) -> String {
    name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn services() -> Services {
        let apps = json!({
            "/shop/web": {
                "definition": {
                    "labels": {"team": "shop"},
                    "ports": [
                        {"port": 10000, "name": "http", "tcp": true, "udp": false},
                        {"port": 10001, "name": "metrics", "tcp": true, "udp": false, "labels": {"scrape.path": "/m"}},
                        {"port": 10002, "name": "dns", "tcp": false, "udp": true},
                    ],
                },
                "instances": {
                    "web.1": {"address": "10.0.0.7", "ports": [31000, 31001, 31002], "state": "ready"},
                    "web.2": {"address": "fd00::7", "ports": [31005, 31006, 31007], "state": "notReady"},
                    "web.3": {"address": "10.0.0.8", "ports": [31000, 0, 0], "state": "leaving"},
                },
            },
        });
        Services { apps: serde_json::from_value(apps).unwrap(), ..Services::default() }
    }

    #[test]
    fn each_port_of_an_instance_is_a_target() {
        let label = |name: &str, value: Option<&str>| (name.to_owned(), value.map(str::to_owned));
        let check = |filter: TargetFilter, expect: &[&str]| {
            let found: Vec<String> = targets(&services(), &filter).into_iter().flat_map(|group| group.targets).collect();
            assert_eq!(found, expect, "{filter:?}");
        };
        let all = ["10.0.0.7:31000", "[fd00::7]:31005", "10.0.0.8:31000", "10.0.0.7:31001", "[fd00::7]:31006"];
        check(TargetFilter::default(), &all);
        check(TargetFilter { labels: vec![label("team", Some("shop"))], ..TargetFilter::default() }, &all);
        check(TargetFilter { labels: vec![label("team", Some("other"))], ..TargetFilter::default() }, &[]);
        check(TargetFilter { labels: vec![label("scrape.path", None)], ..TargetFilter::default() }, &all[3..]);
        check(TargetFilter { ports: vec!["metrics".into()], is_ready: true, ..TargetFilter::default() }, &all[3..4]);

        let metrics = TargetFilter { ports: vec!["metrics".into()], is_ready: true, ..TargetFilter::default() };
        let shown = serde_json::to_value(targets(&services(), &metrics)).unwrap();
        let expect = json!([{"targets": ["10.0.0.7:31001"], "labels": {
            "__meta_drover_app": "/shop/web", "__meta_drover_task": "web.1", "__meta_drover_state": "ready",
            "__meta_drover_port_index": "1", "__meta_drover_port_name": "metrics", "__meta_drover_service_port": "10001",
            "__meta_drover_app_label_team": "shop", "__meta_drover_port_label_scrape_path": "/m",
        }}]);
        assert_eq!(shown, expect);
    }

    #[test]
    fn an_instance_on_the_cluster_network_is_a_target_at_its_own_address() {
        let mut services = services();
        let web = json!({
            "definition": {"ports": [{"port": 10003, "name": "api", "tcp": true, "udp": false}]},
            "instances": {"api.1": {"address": "10.0.0.7", "ports": [31009], "state": "ready", "own": {"address": "10.208.0.3", "ports": [80]}}},
        });
        services.apps.insert(AppId::parse("/api").unwrap(), serde_json::from_value(web).unwrap());
        for (port, address, published) in [("api", "10.208.0.3:80", Some("10.0.0.7:31009")), ("9187", "10.208.0.3:9187", None)]
        {
            let found = targets(&services, &TargetFilter { ports: vec![port.into()], ..TargetFilter::default() });
            let [found] = &found[..] else { panic!("{found:?}") };
            assert_eq!(found.targets, [address]);
            assert_eq!(found.labels.get("__meta_drover_published_address").map(String::as_str), published);
        }
    }

    #[test]
    fn a_line_is_a_change_or_a_marker() {
        let remove = ServiceChange::Remove { app: AppId::parse("/a").unwrap() };
        for (line, text) in [
            (ServiceLine::Change(remove), r#"{"type":"remove","app":"/a"}"#),
            (ServiceLine::Mark(ServiceMark::Begin), r#"{"type":"begin"}"#),
            (ServiceLine::Mark(ServiceMark::Complete), r#"{"type":"complete"}"#),
        ] {
            assert_eq!(serde_json::to_string(&line).unwrap(), text);
            assert_eq!(serde_json::from_str::<ServiceLine>(text).unwrap(), line);
        }
    }
}
