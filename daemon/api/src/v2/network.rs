//! The network of an app, and its ports there. Several members describe them (`network`, `networks`, `portDefinitions`, the older
//! `ipAddress`, and in `container` the older `docker.network` and two lists of port mappings), and a partial update may have any of them.

use super::error::ValidationErrors;
use super::fields;
use crate::read::{Dialect, JsonField};
use crate::schema::parts::{list, object, text, unsupported, whole, words};
use crate::template::network::{self, CLUSTER_NETWORK, NEEDS_IMAGE, NetworkMode};
use drover_core::model::apps::app::{App, PortDefinition, Program};
use drover_core::model::cluster::network::{ClusterNetwork, Scope};
use drover_core::model::ids::{AppId, GroupId};
use drover_core::model::tasks::container::{Network, PORT_MAPPINGS_MAX, PortMapping};
use drover_core::model::tasks::health::{AddressKind, Endpoint, HealthCheck, PortRef, Probe};
use itertools::Itertools;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// A mapping that has neither of its ports gets this number plus its index. Marathon chooses a random one.
const FIRST_UNNUMBERED_PORT: u16 = 30_000;

/// Maximum number of an app's `aliases`.
const ALIASES_MAX: usize = 16;

/// Reads the further names of an app of `group`.
pub(super) fn aliases(at: &JsonField<'_>, group: &GroupId, errors: &mut ValidationErrors) -> Option<Vec<AppId>> {
    let items = at.list_up_to(ALIASES_MAX, errors)?;
    let ids = items.iter().filter_map(|item| {
        let id = match item.text(errors)? {
            name if name.contains(['/', '.']) => Err("must be a name without '/' and '.', such as \"db\"".to_owned()),
            name => AppId::resolve(name, group).map_err(|error| error.0),
        };
        id.map_err(|why| item.error(errors, why)).ok()
    });
    Some(ids.sorted().dedup().collect())
}

/// The ports of an app with a network of its own.
#[derive(Default)]
struct Mapped {
    ports: Vec<PortDefinition>,
    /// One for each port.
    mappings: Vec<PortMapping>,
    /// The indexes of those without `hostPort`. A bridge publishes them nevertheless.
    unpublished: Vec<usize>,
}

/// What a document says about the network and the ports.
pub(super) struct NetworkMembers {
    mode: Option<NetworkMode>,
    default_mode: NetworkMode,
    is_new: bool,
    /// Whether it has drover's own `network`.
    is_short: bool,
    reachable_from: Option<Vec<Scope>>,
    definitions: Option<Vec<PortDefinition>>,
    has_container: bool,
    mapped: Option<Mapped>,
    /// The path of `mapped` within the app.
    mappings_path: &'static str,
}

impl NetworkMembers {
    /// `at` is the app, and `existing` the one that it replaces.
    pub(super) fn read(at: &JsonField<'_>, id: Option<&AppId>, existing: Option<&App>, errors: &mut ValidationErrors) -> Self {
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
            match newer.as_ref().is_some_and(|newer| newer.value == older.value) {
                true => older.tolerate(errors, "only repeats 'container.portMappings': remove one of them"),
                false => older.error(errors, "must not be combined with 'container.portMappings'"),
            }
        }
        let mut mappings_path = if older.is_some() { "/container/docker/portMappings" } else { "/container/portMappings" };
        let mut mapped = older.or(newer).and_then(|list| read_mappings(&list, errors));
        if let Some(address) = at.get("ipAddress").filter(|address| !address.is_blank()) {
            if mode.replace(NetworkMode::Cluster).is_some_and(|mode| mode != NetworkMode::Cluster) {
                address.error(errors, "means the cluster network: remove it, or the other network");
            }
            if let Some(discovered) = read_ip_address(&address, errors).filter(|discovered| !discovered.ports.is_empty()) {
                mappings_path = "/ipAddress/discovery/ports";
                if mapped.replace(discovered).is_some_and(|mapped| !mapped.ports.is_empty()) {
                    errors.push(&format!("{}{mappings_path}", at.path), "must not be combined with 'portMappings'");
                }
            }
        }
        let group = id.map_or_else(GroupId::root, AppId::group);
        Self {
            mode: NetworkMode::read(at, mode, "'networks' or 'container'", errors),
            default_mode: NetworkMode::default_of(at, existing.map(mode_of)),
            is_new: existing.is_none(),
            is_short: at.get_own("network").is_some(),
            reachable_from: at.get("reachableFrom").and_then(|list| network::read_reachable_from(&list, &group, errors)),
            definitions: fields::ports(at, errors),
            has_container: container.is_some() || at.get_own("image").is_some(),
            mapped,
            mappings_path,
        }
    }

    /// Sets the network and the ports of an app that has its new container, and validates the container. `current` is the app that a
    /// partial update changes.
    pub(super) fn apply(mut self, app: &mut App, current: Option<&App>, at: &JsonField<'_>, errors: &mut ValidationErrors) {
        let path = at.path.as_str();
        let has_many_ports = self.definitions.as_ref().is_some_and(|ports| ports.len() > PORT_MAPPINGS_MAX);
        let has_ipv6 = endpoints(app).any(|endpoint| endpoint.address == AddressKind::LoopbackV6);
        // A default must not make a definition invalid.
        let default_mode = if self.is_new && (has_many_ports || has_ipv6) { NetworkMode::Host } else { self.default_mode };
        let mode = self.mode.or(current.map(mode_of)).unwrap_or(default_mode);
        let mapped = match mode {
            NetworkMode::Cluster => self.ports_on_cluster_network(app, current),
            _ => self.other_ports(mode, app, current, at, errors),
        };
        let Mapped { mut ports, mut mappings, unpublished } = mapped;
        if mode != NetworkMode::Host {
            // `hostPort` has this purpose.
            app.require_ports = false;
            let definitions = self.definitions.unwrap_or_default();
            if !adds_nothing(&definitions, &ports) {
                // Marathon uses only their number: a program may count on `$PORT1`.
                if mode == NetworkMode::Bridge && !at.is_own() {
                    let more = map_to_same(vec![fields::port(0); definitions.len().saturating_sub(ports.len())], false);
                    ports.extend(more.ports);
                    mappings.extend(more.mappings);
                }
                let why = match mode {
                    NetworkMode::Cluster => "must not be combined with 'portMappings'",
                    _ => "must be left out: only the host network has them, and a bridge has 'container.portMappings'",
                };
                match definitions.len() <= ports.len() {
                    true => at.tolerate_below("/portDefinitions", errors, why.to_owned()),
                    false => errors.push(&format!("{path}/portDefinitions"), why),
                }
            }
        }
        app.ports = ports;
        let network = match mode {
            NetworkMode::Bridge => Network::Bridge(std::mem::take(&mut mappings)),
            NetworkMode::None => Network::None,
            NetworkMode::Host | NetworkMode::Cluster => Network::Host,
        };
        match &mut app.container {
            Some(container) => container.options.network = network,
            None if network == Network::Host => {}
            None if self.is_short => errors.push(&format!("{path}/network"), NEEDS_IMAGE),
            None => errors.push(
                &format!("{path}/networks"),
                "must have the mode 'host' or 'container': only an app with an image has a bridge, or no network",
            ),
        }
        let before = current.and_then(|current| current.options.network.clone()).unwrap_or_default();
        app.options.network = (mode == NetworkMode::Cluster).then_some(ClusterNetwork { mappings, unpublished, ..before });
        if app.has_stable_address && mode != NetworkMode::Cluster {
            errors.push(
                &format!("{path}/stableAddress"),
                "needs network = \"cluster\": in another network, an app has no address of its own",
            );
        }
        if !app.aliases.is_empty() && mode != NetworkMode::Cluster {
            errors.push(&format!("{path}/aliases"), "needs network = \"cluster\"");
        }
        network::complete(app.options.network.as_mut(), self.reachable_from, &app.properties, path, errors);
        let options = app.container.as_ref().map(|container| &container.options);
        let on_bridge = app.options.network.as_ref().map(|cluster| network::as_on_bridge(options, &cluster.mappings));
        if let Some(options) = on_bridge.as_ref().or(options) {
            let mappings = format!("{path}{}", self.mappings_path);
            crate::container::check(options, Dialect::Marathon, &format!("{path}/container"), &mappings, errors);
        }
    }

    /// The app has only the ports that it declares, in either form, or the default one if it uses that. Those of `portDefinitions` are published.
    fn ports_on_cluster_network(&mut self, app: &App, current: Option<&App>) -> Mapped {
        if self.mapped.is_none() && self.definitions.is_none() && current.is_none() && uses_default_port(app) {
            self.definitions = Some(vec![fields::default_port()]);
        }
        let kept = current.map(|app| mapped_of(app).unwrap_or_else(|| map_to_same(app.ports.clone(), app.require_ports)));
        let is_new = |definitions: &[PortDefinition]| {
            !definitions.is_empty() && kept.as_ref().is_none_or(|kept| !adds_nothing(definitions, &kept.ports))
        };
        let mut mapped = match self.mapped.take() {
            Some(mapped) if !mapped.ports.is_empty() => mapped,
            given => match self.definitions.take_if(|definitions| is_new(definitions)) {
                Some(definitions) => {
                    self.mappings_path = "/portDefinitions";
                    map_to_same(definitions, app.require_ports)
                }
                None => given.or(kept).unwrap_or_default(),
            },
        };
        for index in mapped.unpublished.iter().filter(|index| **index < PORT_MAPPINGS_MAX) {
            let port = &mut mapped.mappings[*index].container_port;
            if *port == 0 {
                *port = FIRST_UNNUMBERED_PORT + *index as u16;
            }
        }
        mapped
    }

    fn other_ports(
        &mut self,
        mode: NetworkMode,
        app: &App,
        current: Option<&App>,
        at: &JsonField<'_>,
        errors: &mut ValidationErrors,
    ) -> Mapped {
        // Port mappings are part of `container`, and are replaced with it.
        let is_kept = |current: &&App| !self.has_container && [mode, mode_of(current)].contains(&NetworkMode::Bridge);
        let kept = current.filter(is_kept).and_then(mapped_of);
        let mapped = kept.or(self.mapped.take());
        if mode != NetworkMode::Bridge && mapped.as_ref().is_some_and(|mapped| !mapped.ports.is_empty()) {
            let why = "must be empty, unless the app is on the cluster network or on a bridge: set 'networks'";
            match self.has_container {
                true => at.tolerate_below(self.mappings_path, errors, why.to_owned()),
                false => errors.push(&format!("{}{}", at.path, self.mappings_path), why),
            }
        }
        match mode {
            NetworkMode::Bridge => mapped.unwrap_or_else(|| match self.has_container {
                true => map_to_same(vec![fields::default_port()], false),
                false => map_to_same(app.ports.clone(), app.require_ports),
            }),
            NetworkMode::None => Mapped::default(),
            _ => Mapped { ports: self.definitions.take().unwrap_or_else(|| app.ports.clone()), ..Mapped::default() },
        }
    }
}

fn endpoints(app: &App) -> impl Iterator<Item = Endpoint> {
    probed(app).filter_map(HealthCheck::endpoint)
}

fn probed(app: &App) -> impl Iterator<Item = &HealthCheck> {
    app.checks.health.iter().chain(app.options.status_check.as_deref())
}

/// Whether a command, a check or a label for edges refers to the port that an app gets in its node's network without declaring it.
fn uses_default_port(app: &App) -> bool {
    let words = match &app.program {
        Program::Shell(line) => std::slice::from_ref(line),
        Program::Argv(words) => words.as_slice(),
    };
    let is_port_variable = |after_dollar: &str| {
        let mut parts = after_dollar.trim_start_matches('{').split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        parts
            .next()
            .is_some_and(|name| ["PORT", "PORT0", "PORTS", "PORT_DEFAULT"].contains(&name) && !app.env.contains_key(name))
    };
    let has_variable = |text: &String| text.split('$').skip(1).any(is_port_variable);
    words.iter().any(has_variable)
        || probed(app).any(|check| matches!(&check.probe, Probe::Command(line) if has_variable(line)))
        || endpoints(app).any(|endpoint| matches!(endpoint.port, PortRef::Index(_)))
        || app.checks.readiness.is_some()
        || app.labels.keys().any(|name| name.starts_with("HAPROXY_"))
}

fn mode_of(app: &App) -> NetworkMode {
    NetworkMode::of(app.container.as_deref(), &app.options)
}

/// The ports of an app on a bridge or on the cluster network.
fn mapped_of(app: &App) -> Option<Mapped> {
    matches!(mode_of(app), NetworkMode::Bridge | NetworkMode::Cluster).then(|| Mapped {
        ports: app.ports.clone(),
        mappings: app.mappings().to_vec(),
        unpublished: app.options.network.as_ref().map(|network| network.unpublished.clone()).unwrap_or_default(),
    })
}

/// Maps each port to the same number in the container, so that a program which listens on `$PORT0` is reached.
fn map_to_same(ports: Vec<PortDefinition>, are_required: bool) -> Mapped {
    let mapping = |port: &PortDefinition| PortMapping {
        host_port: if are_required { port.port } else { 0 },
        container_port: 0,
        protocol: port.protocol.clone(),
    };
    Mapped { mappings: ports.iter().map(mapping).collect(), ports, unpublished: Vec::new() }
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

pub(super) fn network_schema() -> Value {
    let network = object([
        (
            "mode",
            words("host container container/bridge"),
            "The network of the node, the cluster network (the default), or a bridge.",
        ),
        ("name", text(), "With the mode container. Every name means the cluster network."),
    ]);
    unsupported(network, &["labels"])
}

/// `None` also for an empty list, which clients send in place of none.
fn read_networks(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<NetworkMode> {
    let networks = at.list(errors)?;
    if networks.len() > 1 {
        at.error(errors, "must have at most one network");
    }
    let network = networks.first().filter(|network| network.is_object(errors))?;
    let [name, labels] = ["name", "labels"].map(|member| network.get(member).filter(|value| !value.is_blank()));
    // Marathon's default mode of a network is `container`.
    let modes = ["host", "container/bridge", "container"];
    let (mode, word) = match network.get("mode").map_or(Some("container"), |mode| fields::keyword(&mode, &modes, errors))? {
        "host" => (NetworkMode::Host, "host"),
        "container/bridge" => (NetworkMode::Bridge, "bridge"),
        "container" => (NetworkMode::Cluster, CLUSTER_NETWORK),
        _ => {
            errors.push(&format!("{}/mode", network.path), "must be 'host', 'container' or 'container/bridge'");
            return None;
        }
    };
    let name = name.filter(|name| name.text(errors).is_some() && mode != NetworkMode::Cluster);
    if let Some(labels) = labels {
        labels.tolerate(errors, "has no effect: no plugin reads it, and 'reachableFrom' says who reaches the app");
    }
    if let Some(value) = name {
        value.error(errors, format!("must not be given for the {word} network"));
    }
    Some(mode)
}

fn read_docker_network(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<NetworkMode> {
    match fields::keyword(at, &["HOST", "BRIDGE", "USER", "NONE"], errors)? {
        "HOST" => Some(NetworkMode::Host),
        "BRIDGE" => Some(NetworkMode::Bridge),
        "USER" => Some(NetworkMode::Cluster),
        "NONE" => Some(NetworkMode::None),
        _ => {
            at.error(errors, "must be HOST, BRIDGE, USER or NONE");
            None
        }
    }
}

pub(super) fn ip_address_schema() -> Value {
    let ports = list(object(fields::port_members("number")));
    let discovery = object([("ports", ports, "Ports of each instance. number is the one on which it listens.")]);
    let address =
        object([("networkName", text(), "Every name means the cluster network."), ("discovery", discovery, "Its ports.")]);
    unsupported(address, &["groups", "labels"])
}

/// Reads `ipAddress` of Marathon up to 1.4. Returns the ports that it announces, which are not published.
fn read_ip_address(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Mapped> {
    at.is_object(errors);
    at.get("networkName").and_then(|name| name.text(errors));
    for value in ["groups", "labels"].into_iter().filter_map(|member| at.get(member)).filter(|value| !value.is_blank()) {
        value.error(errors, "is not supported: 'reachableFrom' says who reaches the app");
    }
    let list = at.get("discovery").filter(|discovery| discovery.is_object(errors))?.get("ports")?;
    let items = list.list(errors)?;
    let read = |item: &JsonField<'_>| fields::port_definition(item, "number", errors).unwrap_or_else(|| fields::port(0));
    let mut mapped = map_to_same(items.iter().map(read).collect(), false);
    for (mapping, port) in mapped.mappings.iter_mut().zip(&mut mapped.ports) {
        mapping.container_port = std::mem::take(&mut port.port);
    }
    fields::check_ports_are_unique(&list, &mapped.ports, errors);
    Some(Mapped { unpublished: (0..items.len()).collect(), ..mapped })
}

pub(super) fn mappings_schema() -> Value {
    let mapping = [
        ("containerPort", whole(), "The port in the container. Default: the same as on the node."),
        ("hostPort", whole(), "The port on the node; 0 means any. Default: on a bridge 0, on the cluster network none."),
        ("networkNames", list(text()), "At most one. Every name means the cluster network."),
    ];
    list(object(fields::port_members("servicePort").into_iter().chain(mapping)))
}

/// A mapping with errors is replaced by the default, so that the positions of the others stay correct.
fn read_mappings(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Mapped> {
    let (mut mapped, mut protocols) = (Mapped::default(), BTreeMap::new());
    for (index, item) in at.list(errors)?.into_iter().enumerate() {
        let port = fields::port_definition(&item, "servicePort", errors).unwrap_or_else(|| fields::port(0));
        item.get("networkNames").and_then(|names| names.list_up_to(1, errors));
        let [host_port, container_port] =
            ["hostPort", "containerPort"].map(|name| item.get(name).map(|at| fields::port_number(&at, errors).unwrap_or(0)));
        mapped.unpublished.extend(host_port.is_none().then_some(index));
        let (host_port, container_port) = (host_port.unwrap_or(0), container_port.unwrap_or(0));
        // An instance gets a host port only once. `ContainerOptions::check` reports those with the same protocol.
        let other = protocols.insert(host_port, port.protocol.clone()).filter(|_| host_port != 0);
        if matches!((other.as_deref(), port.protocol.as_str()), (Some("tcp"), "udp") | (Some("udp"), "tcp")) {
            item.error(errors, "must not have the host port of another mapping: use one with the protocol udp,tcp");
        }
        mapped.mappings.push(PortMapping { host_port, container_port, protocol: port.protocol.clone() });
        mapped.ports.push(port);
    }
    fields::check_ports_are_unique(at, &mapped.ports, errors);
    Some(mapped)
}

/// An item of `networks` as it is returned.
#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonNetwork"))]
pub(super) struct NetworkView {
    mode: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'static str>,
}

impl NetworkView {
    /// There is no mode for a container without a network: that is `NONE` in `docker.network`.
    pub(super) fn of(mode: NetworkMode) -> &'static [Self] {
        match mode {
            NetworkMode::Cluster => &[Self { mode: "container", name: Some(CLUSTER_NETWORK) }],
            NetworkMode::Host => &[Self { mode: "host", name: None }],
            NetworkMode::Bridge => &[Self { mode: "container/bridge", name: None }],
            NetworkMode::None => &[],
        }
    }
}

/// A port mapping as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonPortMapping"))]
#[serde(rename_all = "camelCase")]
pub(super) struct MappingView<'a> {
    container_port: u16,
    #[serde(skip_serializing_if = "Option::is_none")]
    host_port: Option<u16>,
    labels: &'a BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'a str>,
    protocol: &'a str,
    service_port: u16,
}

impl<'a> MappingView<'a> {
    /// `None`: the app is neither on a bridge nor on the cluster network.
    pub(super) fn of(app: &'a App) -> Option<Vec<Self>> {
        let view = |(index, (mapping, port)): (usize, (&PortMapping, &'a PortDefinition))| Self {
            container_port: mapping.container_port,
            host_port: app.has_host_port(index).then_some(mapping.host_port),
            labels: &port.labels,
            name: port.name.as_deref(),
            protocol: &port.protocol,
            service_port: port.port,
        };
        let has_mappings = matches!(mode_of(app), NetworkMode::Bridge | NetworkMode::Cluster);
        has_mappings.then(|| app.mappings().iter().zip(&app.ports).enumerate().map(view).collect_vec())
    }
}
