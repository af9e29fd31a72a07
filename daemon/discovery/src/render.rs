//! Renders HAProxy's configuration from the cluster's services, the operator's settings and the conditions of the node. Edges
//! with the same input write the same file and set the same cookies.
//!
//! ```text
//!   http_80, https_443 ── host name and path, by a map ──┐
//!   port_10000 ──────────────────────────────────────────┴─▶ backend shop_web_10000 ┬─ s1 … s8: servers for its instances
//!                                                                                 └─ hold: its waiting room, while it has one
//! ```
//!
//! Instances are assigned to existing servers without a reload: [`Configuration::update_instances`] updates them, and only
//! considers apps whose instances have changed. If [`Configuration::digest`] changes, a reload is needed.

use crate::certificate_list::{self, Certificate, Coverage};
use crate::challenges::Challenges;
use crate::config::EdgeConfig;
use crate::files::digest_of;
use drover_core::decide::services::labels::{Claim, InstanceProtocol, Labels, Mode, Origin, Rule};
use drover_core::decide::services::{HOLD_MAX, RoutingError, Served, ServicePort, Services, Target, Ways, served};
use drover_core::model::apps::route::{is_wildcard, wildcard_of};
use drover_core::model::ids::AppId;
use options::Options;
use passwords::Passwords;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Display;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

mod http;
mod options;
mod passwords;
mod words;

/// Longest pause of a client or an instance within a request, in seconds, unless the app has another timeout.
const TIMEOUT_S: u32 = 30;

/// Longest time without data in a tunnel, which is a TCP connection or a WebSocket, in seconds.
const TUNNEL_TIMEOUT_S: u32 = 3600;

/// Name of the section with the defaults of HTTP backends.
const HTTP_DEFAULTS: &str = "http_apps";

/// Fewest servers of a backend.
const SERVERS_MIN: usize = 8;

/// During a reload, idle connections are closed with their next response. If they were closed immediately, a request could be
/// lost.
const IDLE_CLOSE: &str = "option idle-close-on-response";

/// Name of the backend for ACME challenges. The names of apps' backends end with `_` and a number or contain `:`, so they cannot be the
/// same.
pub(crate) const ACME: &str = "acme_challenges";

/// Follows the path of a request when it is looked up, so that a line of the map can match a whole path. No path contains it.
const END_OF_PATH: char = '?';

/// Precedes the digest in the file.
const DESCRIPTION: &str = "    description drover ";

/// Address of unused servers.
pub(crate) const UNUSED_ADDRESS: &str = "127.0.0.1:1";

/// Name of the server that takes the requests of a backend while they are held.
pub(crate) const HOLD: &str = "hold";

/// Conditions of the node that affect the configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeConditions {
    /// Ports that other programs use. HAProxy does not start if its configuration contains one of them.
    pub taken_ports: BTreeSet<u16>,
    /// Apps whose configuration HAProxy has rejected, with its message.
    pub rejected_apps: BTreeMap<AppId, String>,
    /// The certificates of the TLS port.
    pub certificates: Vec<Certificate>,
}

/// A rendered configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Configuration {
    /// The file without the backends.
    head: String,
    /// Digest of everything that needs a reload to change. HAProxy returns that of its loaded configuration as its description.
    pub digest: String,
    /// Additional files, by name in [`EdgeConfig::directory`]. A file with a given name always has the same content.
    pub files: BTreeMap<String, String>,
    /// Backends by name.
    pub backends: BTreeMap<String, Backend>,
    /// Ports on which HAProxy listens, or would if no other program did.
    pub ports: BTreeSet<u16>,
    /// Errors of apps that are not served as their routes and labels require.
    pub routing_errors: BTreeMap<AppId, Vec<RoutingError>>,
    /// The challenges to which HAProxy responds.
    pub(crate) challenges: Arc<Challenges>,
}

/// The instances of one port of an app.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backend {
    /// Apps, each with its port. The first app defines how requests are handled. Further ones
    /// belong to the same deployment group.
    pub apps: Vec<(AppId, Target)>,
    /// For each of `apps`, how the instances of its versions are reached.
    ways: Vec<Ways>,
    /// The protocol of the servers `s1`, `s2` and so on, and of [`HOLD`].
    pub(crate) protocol: InstanceProtocol,
    /// The protocols of other versions. Each has [servers of its own](server_prefix).
    other_protocols: BTreeSet<InstanceProtocol>,
    pub(crate) mode: Mode,
    /// The address of its waiting room, while its requests are held.
    pub(crate) hold: Option<SocketAddr>,
    /// Whether routes lead to it, and not labels.
    is_route: bool,
    /// Identifies the port across changes of the backend's name, which has its service port or its index: the app or the
    /// deployment group, and the port's name or the routes' host names with paths. `None` for an unnamed port among several.
    pub(crate) identity: Option<String>,
    /// Port of the edge for this backend alone.
    pub port: Option<u16>,
    /// Host names with paths that select this backend.
    pub hosts: Vec<String>,
    /// Instances of the backend. A change replaces the `Arc`.
    pub instances: Arc<Instances>,
    /// Text of the backend, without the servers.
    text: String,
}

/// The addresses of a backend's instances.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Instances {
    /// Instances that accept new connections.
    pub ready: BTreeSet<SocketAddr>,
    /// Instances that do not: they are draining or not ready.
    pub not_ready: BTreeSet<SocketAddr>,
    /// The protocol of those that do not have the default.
    pub protocols: BTreeMap<SocketAddr, InstanceProtocol>,
}

/// A port of an app while the configuration is rendered.
struct Entry<'a> {
    app: &'a AppId,
    /// Further apps of the same deployment group, with their ports.
    group: Vec<(&'a AppId, Target, Ways)>,
    rule: Rule,
    ways: Ways,
    /// Whether only an earlier version of the app has it.
    is_earlier: bool,
    /// Further routes of the app that only differ from `rule` in host name and path.
    similar: Vec<Rule>,
    options: Options<'a>,
    name: String,
    identity: Option<String>,
    port: Option<u16>,
    hosts: Vec<String>,
}

impl Entry<'_> {
    fn rules(&self) -> impl Iterator<Item = &Rule> {
        std::iter::once(&self.rule).chain(&self.similar)
    }
}

type RoutingErrors = BTreeMap<AppId, Vec<RoutingError>>;

/// What the ports for host names have in common.
struct SharedRouting {
    /// Path of the map from host names with paths to backends.
    map: String,
    /// See [`wildcard_rules`].
    wildcards: Vec<String>,
    /// See [`client_timeouts`].
    timeouts: Vec<String>,
    /// The rule that responds to the cluster's ACME challenges.
    response: Option<String>,
}

/// Renders the configuration.
pub fn render(services: &Services, config: &EdgeConfig, node: &NodeConditions) -> Configuration {
    let mut errors = RoutingErrors::new();
    let mut entries = entries(services, config, node, &mut errors);
    let statistics = config.statistics.map(|address| address.port());
    let https = config.https_port.filter(|_| !node.certificates.is_empty());
    let shared: Vec<u16> = [config.http_port, https].into_iter().flatten().collect();
    let edge_ports: BTreeSet<u16> = [config.http_port, config.https_port, statistics].into_iter().flatten().collect();
    let mut ports = claim_ports(&mut entries, config, node, &edge_ports, &mut errors);
    ports.extend(shared.iter().copied().chain(statistics));
    let hosts = claim_hosts(&mut entries, &mut errors);

    let mut files = BTreeMap::new();
    let mut body = Text::default();
    let check_interval_s = check_interval_s(entries.len());
    let sections: BTreeMap<&str, &Passwords<'_>> =
        entries.iter().filter_map(|entry| entry.options.passwords.section()).collect();
    let sections = sections.into_iter().map(|(name, passwords)| (name, passwords.rules()));
    for (name, rules) in [(HTTP_DEFAULTS, Vec::new())].into_iter().chain(sections) {
        body.defaults(format_args!("defaults {name}"), check_interval_s);
        body.line("mode http");
        body.lines(http::forwarding(config).into_iter().chain(rules));
    }
    body.defaults("defaults", check_interval_s);
    let is_free = |port: &u16| !node.taken_ports.contains(port);
    if let Some(address) = config.statistics.filter(|address| is_free(&address.port())) {
        body.statistics(address);
    }
    let map = add_file(&mut files, config, "hosts", "map", hosts);
    let wildcards = wildcard_rules(&entries, &map, &mut files, config);
    let timeouts = client_timeouts(&entries, &mut files, config);
    let challenges = match config.http_port.iter().all(is_free) {
        true => Challenges::new(services, config, &node.certificates),
        false => Challenges::default(),
    };
    let response = challenges.rule(|hosts| add_file(&mut files, config, "challenges", "list", hosts));
    let routing = SharedRouting { map, wildcards, timeouts, response };
    if let Some(port) = config.http_port.filter(is_free) {
        body.shared_frontend("http", port, config, "", &routing);
    }
    if let Some(port) = https.filter(is_free) {
        let list = add_file(&mut files, config, "certificates", "list", certificate_list::list(&node.certificates));
        body.shared_frontend("https", port, config, &format!(" ssl crt-list {list} alpn h2,http/1.1"), &routing);
    }
    if let Some(taken) = shared.iter().find(|port| !is_free(port)) {
        for entry in entries.iter().filter(|entry| !entry.hosts.is_empty() && !entry.is_earlier) {
            let reason = format!("another program on this node uses port {taken}, so host names do not lead here");
            let remedy = "stop that program, or have the operator choose another port ([edge] http_port, https_port)";
            errors.entry(entry.app.clone()).or_default().push(entry.rule.error("VHOST", reason, remedy));
        }
    }
    let certified = Coverage::of(&node.certificates, |certificate| !certificate.is_new);
    let mut global = global(config);
    if entries.iter().any(|entry| entry.options.has_headers()) {
        global.lines(options::buffer_sizes());
    }
    let (mut seen_sections, mut seen_lists) = (BTreeSet::new(), BTreeSet::new());
    let backend = |mut entry: Entry<'_>| {
        entry.rule.hosts.extend(entry.similar.drain(..).flat_map(|rule| rule.hosts));
        let mut text = Text::default();
        text.section(format_args!("\n# app {} {}", entry.app, entry.rule.origin));
        if let Some((name, passwords)) = entry.options.passwords.section()
            && seen_sections.insert(name.to_owned())
        {
            passwords.user_lists().filter(|list| seen_lists.insert(list.clone())).for_each(|list| text.section(list));
        }
        text.entry(&entry, config, https.filter(is_free), &certified);
        let Entry { app, group, rule, ways, name, identity, port, hosts, .. } = entry;
        let identity = if rule.is_route() { Some(format!("{app} {}", hosts.join(" "))) } else { identity };
        let all = std::iter::once((app, rule.target, ways)).chain(group);
        let (apps, ways): (Vec<_>, Vec<_>) = all.map(|(app, port, ways)| ((app.clone(), port), ways)).unzip();
        let Rule { mode, protocol, .. } = rule;
        let others = ways.iter().flat_map(Ways::protocols).filter(|other| *other != protocol && mode == Mode::Http);
        let other_protocols: BTreeSet<_> = others.collect();
        // The servers are no part of the digest, but their protocols must be.
        text.line(format_args!("# protocols {protocol:?} {other_protocols:?}"));
        let (is_route, instances, text) = (rule.is_route(), Arc::new(Instances::of(services, &apps, &ways)), text.0);
        (
            name,
            Backend {
                apps,
                ways,
                protocol,
                other_protocols,
                mode,
                hold: None,
                is_route,
                identity,
                port,
                hosts,
                instances,
                text,
            },
        )
    };
    let backends: BTreeMap<String, Backend> = entries.into_iter().map(backend).collect();
    if !ports.iter().any(is_free) {
        // Newer releases of HAProxy reject a configuration without any listener, and would keep the ports of the last app open.
        body.section("\nfrontend idle");
        body.line(format_args!("bind unix@{} mode 600", config.directory.join("idle.sock").display()));
    }
    // The id of the app in a comment has no effect on HAProxy.
    let texts = [&global.0, &body.0].into_iter().chain(backends.values().map(|backend| &backend.text));
    let relevant: String = texts.flat_map(|text| text.lines()).filter(|line| !line.starts_with("# app ")).collect();
    let digest = digest_of(relevant.as_bytes());
    let head = format!("{}{DESCRIPTION}{digest}\n{}", global.0, body.0);
    Configuration { head, digest, files, backends, ports, routing_errors: errors, challenges: Arc::new(challenges) }
}

/// The digest in a configuration file.
pub(crate) fn digest_in(text: &str) -> Option<&str> {
    text.lines().find_map(|line| line.strip_prefix(DESCRIPTION))
}

impl Configuration {
    /// The content of the configuration file.
    pub fn text(&self) -> String {
        let mut text = Text(self.head.clone());
        for backend in self.backends.values() {
            text.0.push_str(&backend.text);
            text.servers(backend);
        }
        text.0
    }

    /// Updates the instances to those of `services`, if nothing else has changed since `before`, from which this was rendered.
    /// Returns whether that is the case. The result is the same as with [`render`].
    pub fn update_instances(&mut self, before: &Services, services: &Services) -> bool {
        let is_same = before.subnet == services.subnet
            && before.thumbprint == services.thumbprint
            && before.certificates.keys().eq(services.certificates.keys());
        if !is_same || !before.apps.keys().eq(services.apps.keys()) {
            return false;
        }
        let apps = before.apps.iter().zip(services.apps.values());
        let changed: Vec<_> = apps.filter(|((_, before), after)| !Arc::ptr_eq(before, after)).collect();
        if changed.iter().any(|((_, before), after)| before.definition != after.definition) {
            return false;
        }
        let changed: BTreeSet<&AppId> = changed.into_iter().map(|((app, _), _)| app).collect();
        for backend in self.backends.values_mut().filter(|backend| backend.apps.iter().any(|(app, _)| changed.contains(app))) {
            let instances = Instances::of(services, &backend.apps, &backend.ways);
            if instances != *backend.instances {
                backend.instances = Arc::new(instances);
            }
        }
        true
    }

    /// Disables the servers in an older file whose backend has no [`successor`] here.
    pub(crate) fn close_outdated(&self, file: &str) -> String {
        let (mut text, mut is_outdated) = (Text::default(), false);
        for line in file.lines() {
            if let Some(name) = line.strip_prefix("backend ").and_then(|rest| rest.split(' ').next()) {
                is_outdated = name != ACME && successor(&self.backends, name, None).is_none();
            }
            let closes = is_outdated && line.starts_with("    server ") && !line.ends_with(" disabled");
            text.section(format_args!("{line}{}", if closes { " disabled" } else { "" }));
        }
        text.0
    }

    /// Replaces the instances with those of a newer configuration. Backends that it does not have get none.
    pub(crate) fn with_instances_of(&self, newer: &Self) -> Self {
        let mut updated = self.clone();
        for (name, backend) in &mut updated.backends {
            let newer = successor(&newer.backends, name, backend.identity.as_ref());
            backend.hold = newer.and_then(|newer| newer.hold_for(backend.protocol));
            backend.instances = newer.map(|newer| Arc::clone(&newer.instances)).unwrap_or_default();
        }
        updated
    }
}

/// The backend that serves the same port as the backend `name` of an older configuration. If ports were reordered or have got
/// other service ports, it has another name, and `name` may belong to another port. Routes may also have joined others of their app,
/// or have other options. A backend that lacks a password of its app has no successor.
pub(crate) fn successor<'a>(
    backends: &'a BTreeMap<String, Backend>,
    name: &str,
    identity: Option<&String>,
) -> Option<&'a Backend> {
    let is_same = |(_, backend): &(&String, &Backend)| identity.is_none() || backend.identity.as_ref() == identity;
    let by_name = backends.get_key_value(name);
    let has_its_routes = |(_, backend): &(&String, &Backend)| {
        let both = identity.zip(backend.identity.as_ref()).filter(|_| backend.is_route);
        both.is_some_and(|(old, new)| old.split(' ').all(|word| new.split(' ').any(|other| other == word)))
    };
    let has_its_port = |(new, _): &(&String, &Backend)| options::stem(new) == options::stem(name);
    let same = by_name.filter(is_same).or_else(|| identity.and_then(|_| backends.iter().find(is_same)));
    let found =
        same.or(by_name).or_else(|| backends.iter().find(has_its_routes)).or_else(|| backends.iter().find(has_its_port));
    found.filter(|(new, _)| passwords::may_succeed(name, new)).map(|(_, backend)| backend)
}

impl Backend {
    /// Its waiting room, for a server that speaks `protocol`.
    pub(crate) fn hold_for(&self, protocol: InstanceProtocol) -> Option<SocketAddr> {
        self.hold.filter(|_| protocol == self.protocol)
    }
}

impl Instances {
    fn of(services: &Services, apps: &[(AppId, Target)], ways: &[Ways]) -> Self {
        let mut instances = Self::default();
        let found = apps.iter().zip(ways).filter_map(|((app, _), ways)| Some((services.apps.get(app)?, ways)));
        for (instance, ways) in found.flat_map(|(service, ways)| service.instances.values().map(move |one| (one, ways))) {
            // The instance may be of a version without this route or port.
            let Some(way) = ways.to(instance) else { continue };
            let Some(address) = instance.socket_for_edge(way.target, services.subnet.is_some()) else { continue };
            let addresses = if instance.takes_requests(way.target) { &mut instances.ready } else { &mut instances.not_ready };
            addresses.insert(address);
            instances.protocols.extend((way.protocol != InstanceProtocol::default()).then_some((address, way.protocol)));
        }
        instances
    }

    /// Those with this protocol.
    pub(crate) fn speaking(&self, protocol: InstanceProtocol) -> Self {
        let speaks = |address: &&SocketAddr| self.protocols.get(*address).copied().unwrap_or_default() == protocol;
        let [ready, not_ready] = [&self.ready, &self.not_ready].map(|all| all.iter().filter(speaks).copied().collect());
        Self { ready, not_ready, protocols: BTreeMap::new() }
    }
}

/// What precedes the numbers of the servers for `protocol`, in a backend whose own protocol is `own`.
pub(crate) fn server_prefix(protocol: InstanceProtocol, own: InstanceProtocol) -> &'static str {
    match protocol {
        _ if protocol == own => "s",
        InstanceProtocol::Http => "http-",
        InstanceProtocol::Https => "https-",
        InstanceProtocol::H2 => "h2-",
    }
}

/// Number of servers for a number of instances: twice as many, so that scaling and rolling upgrades find free ones.
pub(crate) fn server_count(instances: usize) -> usize {
    (instances * 2).max(SERVERS_MIN)
}

/// Interval between two checks of an instance, in seconds. A check costs 100 µs of CPU time, and there may be 10,000 instances.
/// So an edge with thousands of apps takes longer to notice an unresponsive node.
fn check_interval_s(backends: usize) -> usize {
    (backends / 500).next_power_of_two()
}

/// Returns the app whose section contains a line of the configuration, counted from 1.
pub(crate) fn app_at(text: &str, line: usize) -> Option<&str> {
    let before: Vec<&str> = text.lines().take(line).collect();
    before.into_iter().rev().find_map(|line| line.strip_prefix("# app "))?.split(' ').next()
}

fn entries<'a>(
    services: &'a Services,
    config: &EdgeConfig,
    node: &NodeConditions,
    errors: &mut RoutingErrors,
) -> Vec<Entry<'a>> {
    let mut apps = Vec::new();
    for (app, service) in &services.apps {
        if let Some(reason) = node.rejected_apps.get(app) {
            let error = RoutingError {
                tolerance: drover_core::decide::services::Tolerance::None,
                path: "/labels".to_owned(),
                label: None,
                reason: format!("HAProxy rejects the configuration that the labels require: {reason}"),
                remedy: "change the label that the message names".to_owned(),
            };
            errors.insert(app.clone(), vec![error]);
            continue;
        }
        let Labels { rules, deployment, errors: mut found } = Labels::read(&service.definition);
        found.extend(rules.iter().flat_map(|rule| operator_only(rule, config)));
        if !found.is_empty() {
            errors.insert(app.clone(), found);
        }
        let mut served = served(&service.definition, rules);
        served.retain(|Served { rule, .. }| {
            let is_of_group = config.haproxy_groups.as_ref().is_none_or(|groups| !groups.is_disjoint(&rule.groups));
            is_of_group && operator_only(rule, config).is_empty()
        });
        apps.push((app, &service.definition, served, deployment));
    }
    drop_lost_hosts(apps.iter_mut().map(|(_, _, served, _)| served).collect());
    // The oldest app of a deployment group defines the settings and the names of the backends, and all provide instances.
    apps.sort_by_key(|(.., deployment)| deployment.as_ref().map(|group| group.started_at.clone()));
    let mut oldest: HashMap<String, &Vec<ServicePort>> = HashMap::new();
    let mut entries: Vec<Entry<'_>> = Vec::new();
    let mut positions: HashMap<String, usize> = HashMap::new();
    // The entry for each route of a deployment group. Later apps share it whatever their options, unless they would lose a password.
    let mut routes_of_groups = HashMap::new();
    for (app, present, served, deployment) in apps.into_iter().filter(|(_, _, served, _)| !served.is_empty()) {
        let key = deployment.map(|group| group.key(app));
        let group = key.as_ref().map(|key| *oldest.entry(key.clone()).or_insert(&present.ports));
        let passwords = [false, true].map(|with_earlier| Rc::new(Passwords::of(app, present, &served, with_earlier)));
        let mut first_ways: HashMap<String, Ways> = HashMap::new();
        for Served { rule, definition, is_earlier, is_part, ways } in served {
            let group = key.as_deref().zip(group);
            let (mut name, identity) = name_of(app, &definition.ports, group, &rule, config);
            let options = Options::of(&passwords[usize::from(is_earlier)], &definition.routes, &rule);
            let suffix = if rule.mode == Mode::Http { options.suffix() } else { String::new() };
            // Host names only share a backend if they lead to the same port in each version.
            if is_earlier || is_part || *first_ways.entry(name.clone() + &suffix).or_insert_with(|| ways.clone()) != ways {
                name += &format!("::versions-{}", digest_of(format!("{is_earlier} {ways:?}").as_bytes()));
            }
            name += &suffix;
            let route =
                key.as_ref().filter(|_| rule.is_route()).map(|key| (key.clone(), rule.hosts.clone(), rule.paths.clone()));
            let shared = route.as_ref().and_then(|route| routes_of_groups.get(route).copied());
            let shared = shared.filter(|_| options.passwords.section().is_none());
            let position = shared.unwrap_or_else(|| *positions.entry(name.clone()).or_insert(entries.len()));
            routes_of_groups.extend(route.map(|route| (route, position)));
            match entries.get_mut(position) {
                Some(first) if first.app == app && (rule.is_route() || is_part) => first.similar.push(rule),
                Some(first) => first.group.push((app, rule.target, ways)),
                None => {
                    let (group, similar, hosts, identity) = (Vec::new(), Vec::new(), Vec::new(), identity.filter(|_| !is_part));
                    entries.push(Entry {
                        app,
                        group,
                        rule,
                        ways,
                        is_earlier,
                        similar,
                        options,
                        name,
                        identity,
                        port: None,
                        hosts,
                    });
                }
            }
        }
    }
    // A host name that has moved to another app belongs to that app.
    entries.sort_by_key(|entry| entry.is_earlier);
    entries
}

/// Takes from the earlier rules of each app the host names that it has given up, if another app has them now. Otherwise its old instances
/// would get the cookies and the passwords of that app.
fn drop_lost_hosts(apps: Vec<&mut Vec<Served<'_>>>) {
    fn present_hosts(served: &[Served<'_>]) -> BTreeSet<String> {
        served.iter().filter(|served| !served.is_earlier).flat_map(|served| served.rule.hosts.iter().cloned()).collect()
    }
    if !apps.iter().any(|served| served.iter().any(|served| served.is_earlier)) {
        return;
    }
    let taken: BTreeSet<String> = apps.iter().flat_map(|served| present_hosts(served)).collect();
    for served in apps {
        let own = present_hosts(served);
        for earlier in served.iter_mut().filter(|served| served.is_earlier) {
            earlier.rule.hosts.retain(|host| own.contains(host) || !taken.contains(host));
        }
        served.retain(|served| !served.is_earlier || !served.rule.hosts.is_empty());
    }
}

/// The name of the backend for a rule, without suffixes, and its [identity](Backend::identity) unless it is for routes. `group`: the key
/// of the app's deployment group, and the ports of its oldest app.
fn name_of(
    app: &AppId,
    ports: &[ServicePort],
    group: Option<(&str, &Vec<ServicePort>)>,
    rule: &Rule,
    config: &EdgeConfig,
) -> (String, Option<String>) {
    let owner = group.map_or(app.as_str(), |(key, _)| key);
    let shared = |index| group.and_then(|(_, oldest)| index_in(oldest, ports, index));
    if let Origin::Labels(index) = rule.origin {
        let shared = shared(index).map(|index| format!("{}:{index}", haproxy_name(owner)));
        let port = ports[index].name.as_deref().or((ports.len() == 1).then_some(""));
        return (
            shared.unwrap_or_else(|| backend_name(app, ports[index].port, config)),
            port.map(|port| format!("{owner} {port}")),
        );
    }
    let (owner, port) = match rule.target {
        Target::Number(number) => (owner, number.to_string()),
        Target::Declared(index) => match shared(index) {
            Some(index) => (owner, format!("port{index}")),
            None => (app.as_str(), format!("port{index}")),
        },
    };
    (format!("{}{port}{}", routes_prefix(owner), if rule.redirects_to_https { "" } else { "-plain" }), None)
}

/// The start of the names of the backends for the routes of an app or a deployment group.
pub(crate) fn routes_prefix(owner: &str) -> String {
    format!("{}:route-", haproxy_name(owner))
}

/// The index that the port `index` of `ports` has in the oldest app of its deployment group: that of the same name, or else the
/// same index. `None` if that index belongs to another of `ports`.
fn index_in(oldest: &[ServicePort], ports: &[ServicePort], index: usize) -> Option<usize> {
    let find = |ports: &[ServicePort], port: &ServicePort| {
        ports.iter().position(|other| port.name.is_some() && other.name == port.name)
    };
    find(oldest, &ports[index]).or_else(|| oldest.get(index).and_then(|port| find(ports, port)).is_none().then_some(index))
}

/// The name of the backend for a service port of an app. HAProxy 3.3 and newer reject a backend with the name of a frontend, so
/// such a name gets a second `_`. No other app has that name, because the segments of an id are not empty and have no `_`.
fn backend_name(app: &AppId, port: u16, config: &EdgeConfig) -> String {
    let name = haproxy_name(app.as_str());
    let is_frontend = match name.as_str() {
        "port" => true,
        "http" => config.http_port == Some(port),
        "https" => config.https_port == Some(port),
        "statistics" => config.statistics.is_some_and(|address| address.port() == port),
        _ => false,
    };
    format!("{name}{}{port}", if is_frontend { "__" } else { "_" })
}

/// Replaces characters that HAProxy does not allow in names.
fn haproxy_name(id: &str) -> String {
    let plain = |char: char| if char.is_ascii_alphanumeric() || ".-:".contains(char) { char } else { '_' };
    id.trim_start_matches('/').chars().map(plain).collect()
}

/// Settings of a rule that only the operator may make on this edge.
fn operator_only(rule: &Rule, config: &EdgeConfig) -> Vec<RoutingError> {
    let mut errors = Vec::new();
    if rule.certificate.is_some() && !config.permissions.certificate_paths {
        errors.push(rule.error(
            "SSL_CERT",
            "only the operator can choose certificates",
            "give the app a host name (HAPROXY_n_VHOST), and its certificate to the edge's directory of certificates",
        ));
    }
    if rule.bind_options.is_some() && !config.permissions.bind_options {
        errors.push(rule.error(
            "BIND_OPTIONS",
            "only the operator can set options of ports",
            "leave it out, or see [edge] in docs/reference/configuration.md",
        ));
    }
    errors
}

/// Assigns a port to each entry, and returns all requested ports, including those that other programs use.
///
/// Masters reject an app that requests a port or host name of another app. For apps that were accepted before this rule
/// existed, the one with the first id gets it.
fn claim_ports(
    entries: &mut [Entry<'_>],
    config: &EdgeConfig,
    node: &NodeConditions,
    edge_ports: &BTreeSet<u16>,
    errors: &mut RoutingErrors,
) -> BTreeSet<u16> {
    let mut holders: BTreeMap<u16, &AppId> = BTreeMap::new();
    let mut wanted = BTreeSet::new();
    for entry in entries.iter_mut().filter(|entry| !entry.rule.is_route()) {
        let port = entry.rule.port();
        let error = if edge_ports.contains(&port) {
            let reason = format!("port {port} is used by the edge itself");
            entry.rule.port_error(reason, open_ports(config))
        } else if !config.ports.contains(port) {
            // An app with a host name does not need a port.
            if !entry.rule.hosts.is_empty() && entry.rule.other_port.is_none() {
                continue;
            }
            let reason = format!("port {port} is not among those that this edge may listen on");
            entry.rule.port_error(reason, open_ports(config))
        } else if let Some(holder) = holders.get(&port) {
            entry.rule.claim_error(Claim::Port(port), holder)
        } else {
            holders.insert(port, entry.app);
            wanted.insert(port);
            if !node.taken_ports.contains(&port) {
                entry.port = Some(port);
                continue;
            }
            let reason = format!("another program on this node uses port {port}");
            entry.rule.port_error(reason, "stop that program, or choose another port")
        };
        errors.entry(entry.app.clone()).or_default().push(error);
    }
    wanted
}

/// The remedy for a port that the operator has not opened.
fn open_ports(config: &EdgeConfig) -> String {
    let ranges = config.ports.ranges().iter().map(|(low, high)| format!("{low}-{high}")).collect::<Vec<_>>();
    match ranges.is_empty() {
        true => "use a host name (HAPROXY_n_VHOST), or have the operator open ports ([edge] ports)".to_owned(),
        false => format!("use one of {}, or have the operator open more ([edge] ports)", ranges.join(", ")),
    }
}

/// Assigns host names to the entries. Returns the content of the map from a host name with a path prefix to the backend. The
/// longest prefix wins.
fn claim_hosts(entries: &mut [Entry<'_>], errors: &mut RoutingErrors) -> String {
    let mut holders: BTreeMap<String, (&AppId, String)> = BTreeMap::new();
    for entry in entries.iter_mut() {
        let mut hosts = Vec::new();
        for (rule, claim) in entry.rules().flat_map(|rule| rule.claims().into_iter().map(move |claim| (rule, claim))) {
            let host = match claim {
                Claim::Port(_) => continue,
                Claim::Host(..) => claim.to_string(),
                Claim::Exact(..) => format!("{claim}{END_OF_PATH}"),
            };
            if let Some((holder, _)) = holders.get(&host) {
                if !entry.is_earlier {
                    errors.entry(entry.app.clone()).or_default().push(rule.claim_error(claim, holder));
                }
                continue;
            }
            holders.insert(host.clone(), (entry.app, entry.name.clone()));
            hosts.push(host);
        }
        entry.hosts = hosts;
    }
    holders.iter().map(|(host, (_, backend))| format!("{host} {backend}\n")).collect()
}

/// The lines that set `txn.wildcard`, and look it up in `map`. A name that an app has is left out with all its paths, because they
/// share cookies.
fn wildcard_rules(entries: &[Entry<'_>], map: &str, files: &mut BTreeMap<String, String>, config: &EdgeConfig) -> Vec<String> {
    let hosts = || entries.iter().flat_map(|entry| entry.rules()).flat_map(|rule| &rule.hosts);
    let wildcards: BTreeSet<&String> = hosts().filter(|host| is_wildcard(host)).collect();
    if wildcards.is_empty() {
        return Vec::new();
    }
    let exact: BTreeSet<&String> = hosts().filter(|host| wildcard_of(host).is_some_and(|it| wildcards.contains(&it))).collect();
    let exact = add_file(files, config, "hosts", "list", exact.iter().map(|host| format!("{host}\n")).collect());
    vec![
        "http-request set-var(txn.domain) var(txn.host),field(2,.,0)".to_owned(),
        format!(
            "http-request set-var(txn.wildcard) str(*.),concat(,txn.domain) \
             if !{{ var(txn.host) -m str -f {exact} }} !{{ var(txn.host) -m beg . }}"
        ),
        format!("http-request set-var(txn.backend) var(txn.wildcard),concat(,txn.path,{END_OF_PATH}),map_beg({map})"),
    ]
}

/// The lines with which the ports for host names allow clients the timeouts of their apps, if these are longer than the default.
fn client_timeouts(entries: &[Entry<'_>], files: &mut BTreeMap<String, String>, config: &EdgeConfig) -> Vec<String> {
    let with_hosts = entries.iter().filter(|entry| !entry.hosts.is_empty());
    let longer = with_hosts.filter_map(|entry| Some((&entry.name, entry.rule.timeout.filter(|seconds| *seconds > TIMEOUT_S)?)));
    let Some(longest) = longer.clone().map(|(_, seconds)| seconds).max() else { return Vec::new() };
    let map =
        add_file(files, config, "timeouts", "map", longer.map(|(name, seconds)| format!("{name} {seconds}000\n")).collect());
    // Older releases have one timeout for all clients of a port. There the server's timeout limits a pause in a request.
    vec![
        ".if version_atleast(2.9)".to_owned(),
        format!("http-request set-timeout client var(txn.backend),map_str_int({map},{TIMEOUT_S}000)"),
        ".else".to_owned(),
        format!("timeout client {longest}s"),
        ".endif".to_owned(),
    ]
}

/// Adds a file whose name contains a digest of its content, and returns its path.
fn add_file(files: &mut BTreeMap<String, String>, config: &EdgeConfig, stem: &str, extension: &str, text: String) -> String {
    let name = format!("{stem}-{}.{extension}", digest_of(text.as_bytes()));
    let path = config.directory.join(&name).display().to_string();
    files.insert(name, text);
    path
}

fn global(config: &EdgeConfig) -> Text {
    let mut text = Text::default();
    text.section(
        "# Written by drover: what is changed here is lost. Apps are served as their routes and labels say (docs/guide/traffic.md).\nglobal",
    );
    text.line(format_args!("log stdout format raw daemon {}", if config.log_requests { "info" } else { "notice" }));
    // Limits connections that survive a reload, such as WebSockets.
    text.line(format_args!("hard-stop-after {}s", config.hard_stop_after.as_secs().max(1)));
    text.line("mworker-max-reloads 50");
    // HAProxy reserves a file descriptor for the health check of each server. Most servers are unused, so too low a limit must
    // not prevent the start.
    text.line("no strict-limits");
    text.line("spread-checks 5");
    text.line("ssl-default-bind-options ssl-min-ver TLSv1.2");
    if let Some(user) = &config.user {
        text.line(format_args!("user {user}"));
        text.line(format_args!("group {user}"));
    }
    text
}

/// Lines of HAProxy's configuration. All values from apps have been validated by [`Labels`] or by the API.
#[derive(Default)]
struct Text(String);

impl Text {
    fn section(&mut self, line: impl Display) {
        self.0.push_str(&format!("{line}\n"));
    }

    fn line(&mut self, line: impl Display) {
        self.0.push_str(&format!("    {line}\n"));
    }

    fn lines(&mut self, lines: impl IntoIterator<Item = impl Display>) {
        lines.into_iter().for_each(|line| self.line(line));
    }

    fn defaults(&mut self, section: impl Display, check_interval_s: usize) {
        self.section(format_args!("\n{section}"));
        // Use another instance if one does not accept the connection.
        self.line("option redispatch 1");
        self.line("retries 3");
        self.line("timeout connect 1s");
        self.line(format_args!("timeout client {TIMEOUT_S}s"));
        self.line(format_args!("timeout server {TIMEOUT_S}s"));
        self.line(format_args!("timeout tunnel {TUNNEL_TIMEOUT_S}s"));
        self.line("timeout http-request 15s");
        self.line("timeout http-keep-alive 10s");
        self.line("timeout queue 10s");
        self.line("timeout check 1s");
        // drover determines which instances are healthy. This check detects an unresponsive node earlier. A request on an open
        // connection to it is then sent to another instance, instead of waiting for a response.
        self.line(format_args!("default-server check inter {check_interval_s}s fall 2 rise 1 tcp-ut 3s"));
    }

    /// Adds the listening addresses of a frontend.
    fn binds(&mut self, port: u16, config: &EdgeConfig, options: &str, mode: Mode) {
        if mode == Mode::Http {
            self.line(IDLE_CLOSE);
        }
        if config.log_requests {
            self.line("log global");
            self.line(if mode == Mode::Http { "option httplog" } else { "option tcplog" });
        }
        for network in &config.proxies {
            self.line(format_args!("tcp-request connection expect-proxy layer4 if {{ src {network} }}"));
        }
        for address in &config.listen {
            let only = if address.is_ipv6() { " v6only" } else { "" };
            self.line(format_args!("bind {}{only}{options}", SocketAddr::new(*address, port)));
        }
    }

    fn statistics(&mut self, address: SocketAddr) {
        self.section(format_args!("\nfrontend statistics_{}", address.port()));
        self.line("mode http");
        self.line(format_args!("bind {address}"));
        self.line("http-request use-service prometheus-exporter if { path /metrics }");
        self.line("monitor-uri /_haproxy_health_check");
        self.line("stats enable");
        // Without this HAProxy does not return the addresses of servers.
        self.line("stats show-legends");
        self.line("stats uri /");
    }

    /// Adds a frontend for host names and paths.
    fn shared_frontend(&mut self, name: &str, port: u16, config: &EdgeConfig, options: &str, routing: &SharedRouting) {
        let SharedRouting { map, wildcards, timeouts, response } = routing;
        self.section(format_args!("\nfrontend {name}_{port}"));
        self.line("mode http");
        self.binds(port, config, options, Mode::Http);
        // Such a header would choose the route of another path or host name than the app sees, and so avoid its password.
        self.line("http-request deny deny_status 400 if { req.fhdr(host) -m sub / , }");
        // Uses the header and not the TLS server name, because browsers use one connection for all names of a certificate.
        self.line("http-request set-var(txn.host) req.hdr(host),host_only,lower,rtrim(.)");
        self.lines(response);
        self.line("http-request set-var(txn.path) path");
        self.line(format_args!(
            "http-request set-var(txn.backend) var(txn.host),concat(,txn.path,{END_OF_PATH}),map_beg({map})"
        ));
        self.lines(wildcards);
        // ACME validates host names over plain HTTP.
        let challenges = config.acme_challenges.filter(|_| name == "http");
        if challenges.is_some() {
            self.line(format_args!(
                "http-request set-var(txn.backend) str({ACME}) if {{ path_beg /.well-known/acme-challenge/ }}"
            ));
        }
        self.line(
            "http-request return status 404 content-type text/plain string \"No app has this host name and path.\\n\" \
             if !{ var(txn.backend) -m found }",
        );
        self.lines(timeouts);
        self.line("use_backend %[var(txn.backend)]");
        if let Some(address) = challenges {
            self.section(format_args!("\nbackend {ACME}"));
            self.line("mode http");
            self.line(format_args!("server client {address} no-check"));
        }
    }

    /// Adds the frontend and backend of an entry. `https` is the TLS port for host names, if it is open.
    fn entry(&mut self, entry: &Entry<'_>, config: &EdgeConfig, https: Option<u16>, certified: &Coverage<'_>) {
        let Entry { rule, name, .. } = entry;
        if let Some(auth) = &rule.auth {
            self.section(format_args!("userlist {name}"));
            self.line(format_args!("user {} password {}", auth.user, auth.password));
        }
        let mode = match rule.mode {
            Mode::Http => "http",
            Mode::Tcp => "tcp",
        };
        if let Some(port) = entry.port {
            let certificate = rule.certificate.iter().map(|path| format!(" ssl crt {path} alpn h2,http/1.1"));
            let options: String = certificate.chain(rule.bind_options.iter().map(|options| format!(" {options}"))).collect();
            self.section(format_args!("frontend port_{port}"));
            self.line(format_args!("mode {mode}"));
            self.binds(port, config, &options, rule.mode);
            self.lines(rule.timeout.filter(|seconds| *seconds > TIMEOUT_S).map(|seconds| format!("timeout client {seconds}s")));
            self.line(format_args!("default_backend {name}"));
        }
        let defaults = entry.options.passwords.section().map_or(HTTP_DEFAULTS, |(name, _)| name);
        let defaults = if rule.mode == Mode::Http { format!(" from {defaults}") } else { String::new() };
        self.section(format_args!("backend {name}{defaults}"));
        // Logs changes of servers. Frontends only log requests if configured, because that costs a fifth of HAProxy's CPU time.
        self.line("log global");
        self.line(format_args!("mode {mode}"));
        self.line(format_args!("balance {}", rule.balance));
        for network in &rule.networks {
            self.line(format_args!("acl allowed src {network}"));
        }
        match rule.mode {
            Mode::Http => {
                self.lines(rule.timeout.map(|seconds| format!("timeout server {seconds}s")));
                let hold_s = HOLD_MAX.as_secs();
                let with_hold = u64::from(rule.timeout.unwrap_or(TIMEOUT_S)) + hold_s;
                self.line(format_args!("http-request set-timeout server {with_hold}s if {{ srv_is_up({HOLD}) }}"));
                // The handshake is held too. `tcp-ut` still limits the wait for a lost node.
                self.lines((rule.protocol == InstanceProtocol::Https).then(|| format!("timeout connect {}s", hold_s + 1)));
                // A timeout for responses must not close a quiet WebSocket earlier than the default does.
                let tunnel = rule.timeout.filter(|seconds| *seconds > TUNNEL_TIMEOUT_S);
                self.lines(tunnel.map(|seconds| format!("timeout tunnel {seconds}s")));
                self.lines(http::rules(name, rule, &entry.options, config, https, certified));
            }
            Mode::Tcp => {
                self.lines(rule.timeout.map(|seconds| format!("timeout tunnel {seconds}s")));
                self.lines((!rule.networks.is_empty()).then_some("tcp-request content reject unless allowed"));
            }
        }
    }

    fn servers(&mut self, backend: &Backend) {
        let options = |protocol| match protocol {
            InstanceProtocol::Http => "",
            // The health check only tests whether the node responds.
            InstanceProtocol::Https => " ssl verify none alpn h2,http/1.1 no-check-ssl",
            InstanceProtocol::H2 => " proto h2",
        };
        // The waiting room reads nothing while it waits, which `tcp-ut` must allow. It leads a connection to one instance, so none is kept.
        let (address, state) =
            backend.hold.map_or((UNUSED_ADDRESS.to_owned(), " disabled"), |address| (address.to_string(), ""));
        let (timeout_s, own) = (2 * HOLD_MAX.as_secs(), options(backend.protocol));
        self.line(format_args!("server {HOLD} {address} backup no-check pool-max-conn 0 tcp-ut {timeout_s}s{own}{state}"));
        for &protocol in [&backend.protocol].into_iter().chain(&backend.other_protocols) {
            let (prefix, options) = (server_prefix(protocol, backend.protocol), options(protocol));
            let Instances { ready, not_ready, .. } = backend.instances.speaking(protocol);
            for (at, address) in ready.iter().enumerate() {
                self.line(format_args!("server {prefix}{} {address}{options}", at + 1));
            }
            let (used, servers) = (ready.len(), server_count(ready.len() + not_ready.len()));
            self.line(format_args!("server-template {prefix} {}-{servers} {UNUSED_ADDRESS}{options} disabled", used + 1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// Each route is a path, perhaps followed by `=zip` or by `=` and a user.
    fn rendered(routes: &str) -> Configuration {
        let route = |text: &str| {
            let (path, options) = match text.split_once('=') {
                None => (text, json!({})),
                Some((path, "zip")) => (path, json!({"compress": true})),
                Some((path, user)) => (path, json!({"basicAuth": {"realm": "a", "users": [format!("{user}:x")]}})),
            };
            let route = json!({"host": "a.org", "path": path, "https": true, "redirect": true, "options": options});
            json!({"route": route, "target": {"number": 80}})
        };
        let service = json!({
            "definition": {"ports": [], "routes": Value::from_iter(routes.split(' ').map(route))},
            "instances": {"one": {"address": "127.0.0.1", "ports": [], "state": "ready"}},
        });
        let services = serde_json::from_value(json!({"apps": {"/web": service}})).unwrap();
        render(&services, &EdgeConfig::default(), &NodeConditions::default())
    }

    #[test]
    fn a_loaded_backend_that_lacks_a_password_has_no_instances() {
        for (loaded, desired, served) in [
            ("/", "/=ann", ""),
            ("/", "/ /a=ann", ""),
            ("/ /a=ann", "/ /a=ann /b=ann", ""),
            ("/=ann /a /b", "/=ann /a", ""),
            ("/ /a=ann", "/ /a=bob", "a.org/"),
            ("/=ann", "/", "a.org/"),
            ("/", "/=zip", "a.org/"),
            ("/ /a=ann", "/=zip /b /a=ann", "a.org/ a.org/a? a.org/a/"),
        ] {
            let backends = rendered(loaded).with_instances_of(&rendered(desired)).backends.into_values();
            let hosts = backends.filter(|backend| !backend.instances.ready.is_empty()).flat_map(|backend| backend.hosts);
            assert_eq!(Vec::from_iter(hosts).join(" "), served, "{loaded} to {desired}");
            let [file, running] = [
                rendered(desired).close_outdated(&rendered(loaded).text()),
                rendered(loaded).with_instances_of(&rendered(desired)).text(),
            ];
            assert_eq!(
                file.matches("127.0.0.1:80\n").count(),
                running.matches("127.0.0.1:80\n").count(),
                "{loaded} to {desired}"
            );
        }
    }
}
