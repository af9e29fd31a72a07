//! The network of an app, and its ports there. Several members describe them (`networks`, `portDefinitions`, and in `container`
//! the older `docker.network` and two lists of port mappings), and a partial update may have any of them.

use super::error::ValidationErrors;
use super::fields;
use crate::read::JsonField;
use drover_core::app::{App, PortDefinition};
use drover_core::container::{Network, PortMapping};
use serde::Serialize;
use std::collections::BTreeMap;

const NO_NAMED_NETWORKS: &str = "a container cannot have an address that other nodes reach; use a bridge with `portMappings`";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Host,
    Bridge,
    None,
}

/// Port mappings, and the port of the app for each.
type Mappings = (Vec<PortMapping>, Vec<PortDefinition>);

/// What a document says about the network and the ports.
#[derive(Default)]
pub(super) struct NetworkMembers {
    mode: Option<Mode>,
    definitions: Option<Vec<PortDefinition>>,
    has_container: bool,
    mappings: Option<Mappings>,
    has_mappings_in_docker: bool,
}

impl NetworkMembers {
    /// `at` is the app.
    pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Self {
        let container = at.get("container");
        let docker = container.as_ref().and_then(|container| container.get("docker"));
        let mut mode = at.get("networks").and_then(|networks| read_networks(&networks, errors));
        if let Some(network) = docker.as_ref().and_then(|docker| docker.get("network")) {
            let older = read_docker_network(&network, errors);
            if older.zip(mode).is_some_and(|(older, mode)| older != mode) {
                network.error(errors, "must be the same network as in 'networks'; remove one of them");
            }
            mode = older.or(mode);
        }
        let [newer, older] = [&container, &docker].map(|parent| parent.as_ref().and_then(|parent| parent.get("portMappings")));
        let older = older.filter(|older| newer.is_none() || !older.is_blank());
        if let Some(older) = older.as_ref().filter(|_| newer.as_ref().is_some_and(|newer| !newer.is_blank())) {
            older.error(errors, "must not be combined with 'container.portMappings'");
        }
        Self {
            mode,
            definitions: fields::ports(at, errors),
            has_container: container.is_some() || at.get_own("image").is_some(),
            has_mappings_in_docker: older.is_some(),
            mappings: older.or(newer).and_then(|list| read_mappings(&list, errors)),
        }
    }

    /// The path of the port mappings within the app.
    pub(super) fn mappings_path(&self) -> &'static str {
        if self.has_mappings_in_docker { "/container/docker/portMappings" } else { "/container/portMappings" }
    }

    /// Sets the network and the ports of an app that has its new container. `before` is the network of the app that the
    /// document updates.
    pub(super) fn apply(self, app: &mut App, before: &Network, path: &str, errors: &mut ValidationErrors) {
        let mappings_path = self.mappings_path();
        let mode = self.mode.unwrap_or(match before {
            Network::Host => Mode::Host,
            Network::None => Mode::None,
            Network::Bridge(_) => Mode::Bridge,
        });
        // Port mappings are part of `container`, and are replaced with it.
        let mappings = match before {
            Network::Bridge(mappings) if !self.has_container => Some((mappings.clone(), app.ports.clone())),
            _ => self.mappings,
        };
        if mode != Mode::Bridge && mappings.as_ref().is_some_and(|(mappings, _)| !mappings.is_empty()) {
            errors.push(
                &format!("{path}{mappings_path}"),
                "must be empty, unless 'networks' is [{\"mode\": \"container/bridge\"}]",
            );
        }
        let (network, ports) = match mode {
            Mode::Host => (Network::Host, self.definitions.clone().unwrap_or_else(|| std::mem::take(&mut app.ports))),
            Mode::None => (Network::None, Vec::new()),
            Mode::Bridge => {
                let (mappings, ports) = mappings.unwrap_or_else(|| match self.has_container {
                    true => map_to_same(vec![fields::default_port()], false),
                    false => map_to_same(app.ports.clone(), app.require_ports),
                });
                (Network::Bridge(mappings), ports)
            }
        };
        if mode != Mode::Host {
            // `hostPort` has this purpose.
            app.require_ports = false;
            if !adds_nothing(&self.definitions.unwrap_or_default(), &ports) {
                let why = "must be left out: only the host network has them, and a bridge has 'container.portMappings'";
                errors.push(&format!("{path}/portDefinitions"), why);
            }
        }
        app.ports = ports;
        match &mut app.container {
            Some(container) => container.options.network = network,
            None if mode == Mode::Host => {}
            None => errors.push(
                &format!("{path}/networks"),
                "must be [{\"mode\": \"host\"}]: only an app with an image in 'container.docker' has a network of its own",
            ),
        }
    }
}

/// Maps each port to the same number in the container, so that a program which listens on `$PORT0` is reached.
fn map_to_same(ports: Vec<PortDefinition>, are_required: bool) -> Mappings {
    let mapping = |port: &PortDefinition| PortMapping {
        host_port: if are_required { port.port } else { 0 },
        container_port: 0,
        protocol: port.protocol.clone(),
    };
    (ports.iter().map(mapping).collect(), ports)
}

/// Whether `portDefinitions` can be ignored. Clients send the default, and Marathon up to 1.4 repeats the service ports there.
fn adds_nothing(definitions: &[PortDefinition], ports: &[PortDefinition]) -> bool {
    let default = fields::default_port();
    let adds_nothing_to = |(definition, port): (&PortDefinition, &PortDefinition)| {
        [0, port.port].contains(&definition.port)
            && [&default.protocol, &port.protocol].contains(&&definition.protocol)
            && [&None, &default.name, &port.name].contains(&&definition.name)
            && [&default.labels, &port.labels].contains(&&definition.labels)
    };
    definitions.len() <= ports.len().max(1) && definitions.iter().zip(ports.iter().chain([&default])).all(adds_nothing_to)
}

/// `None` also for an empty list, which clients send in place of none.
fn read_networks(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Mode> {
    let networks = at.list(errors)?;
    if networks.len() > 1 {
        at.error(errors, "must have at most one network");
    }
    let network = networks.first().filter(|network| network.is_object(errors))?;
    let of_named_network = ["name", "labels"].map(|member| network.get(member));
    // Marathon's default mode of a network is `container`.
    let mode = match network.get("mode").map_or(Some("container"), |mode| mode.text(errors))? {
        "host" => Mode::Host,
        "container/bridge" => Mode::Bridge,
        _ => {
            errors
                .push(&format!("{}/mode", network.path), format!("must be 'host' or 'container/bridge': {NO_NAMED_NETWORKS}"));
            return None;
        }
    };
    for value in of_named_network.into_iter().flatten().filter(|value| !value.is_blank()) {
        value
            .error(errors, format!("must not be given for the {} network", if mode == Mode::Host { "host" } else { "bridge" }));
    }
    Some(mode)
}

fn read_docker_network(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Mode> {
    match at.text(errors)? {
        "HOST" => Some(Mode::Host),
        "BRIDGE" => Some(Mode::Bridge),
        "NONE" => Some(Mode::None),
        _ => {
            at.error(errors, format!("must be HOST, BRIDGE or NONE: {NO_NAMED_NETWORKS}"));
            None
        }
    }
}

/// A mapping with errors is replaced by the default, so that the positions of the others stay correct.
fn read_mappings(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Mappings> {
    let (mut mappings, mut ports) = (Vec::new(), Vec::new());
    let mut protocols = BTreeMap::new();
    for item in at.list(errors)? {
        let port = fields::port_definition(&item, "servicePort", errors).unwrap_or_else(|| fields::port(0));
        item.reject_unknown();
        if let Some(names) = item.get("networkNames").filter(|names| !names.is_blank()) {
            names.error(errors, format!("is not supported: {NO_NAMED_NETWORKS}"));
        }
        let [host_port, container_port] = ["hostPort", "containerPort"]
            .map(|name| item.get(name).and_then(|at| fields::port_number(&at, errors)).unwrap_or(0));
        // An instance gets a host port only once. `ContainerOptions::check` reports those with the same protocol.
        let other = protocols.insert(host_port, port.protocol.clone()).filter(|_| host_port != 0);
        if matches!((other.as_deref(), port.protocol.as_str()), (Some("tcp"), "udp") | (Some("udp"), "tcp")) {
            item.error(errors, "must not have the host port of another mapping: use one with the protocol udp,tcp");
        }
        mappings.push(PortMapping { host_port, container_port, protocol: port.protocol.clone() });
        ports.push(port);
    }
    fields::check_ports_are_unique(at, &ports, errors);
    Some((mappings, ports))
}

/// An item of `networks` as it is returned.
#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonNetwork"))]
pub(super) struct NetworkView {
    mode: &'static str,
}

impl NetworkView {
    /// There is no mode for a container without a network: that is `NONE` in `docker.network`.
    pub(super) fn of(network: &Network) -> &'static [Self] {
        match network {
            Network::Host => &[Self { mode: "host" }],
            Network::Bridge(_) => &[Self { mode: "container/bridge" }],
            Network::None => &[],
        }
    }
}

/// A port mapping as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonPortMapping"))]
#[serde(rename_all = "camelCase")]
pub(super) struct MappingView<'a> {
    container_port: u16,
    host_port: u16,
    labels: &'a BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'a str>,
    protocol: &'a str,
    service_port: u16,
}

impl<'a> MappingView<'a> {
    /// `None`: the app is not on a bridge.
    pub(super) fn of(app: &'a App) -> Option<Vec<Self>> {
        let Network::Bridge(mappings) = app.network() else { return None };
        let view = |(mapping, port): (&PortMapping, &'a PortDefinition)| Self {
            container_port: mapping.container_port,
            host_port: mapping.host_port,
            labels: &port.labels,
            name: port.name.as_deref(),
            protocol: &port.protocol,
            service_port: port.port,
        };
        Some(mappings.iter().zip(&app.ports).map(view).collect())
    }
}
