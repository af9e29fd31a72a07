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

use crate::certificate_list::{self, Coverage};
use crate::challenges::Challenges;
use crate::config::EdgeConfig;
use crate::files::digest_of;
use claims::{claim_hosts, claim_ports};
use configuration::DESCRIPTION;
use drover_core::decide::services::labels::{Mode, Rule};
use drover_core::decide::services::{Services, Ways};
use entries::{Entry, RoutingErrors, entries};
use passwords::Passwords;
use sections::{HTTP_DEFAULTS, SharedRouting, add_file, check_interval_s, client_timeouts, global, wildcard_rules};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use text::Text;

mod backend;
mod claims;
mod conditions;
mod configuration;
mod entries;
mod http;
mod names;
mod options;
mod passwords;
mod sections;
mod text;
mod words;

pub use backend::{Backend, Instances};
pub(crate) use backend::{HANDSHAKE_HOLD, HOLD, UNUSED_ADDRESS, server_prefix};
pub use conditions::NodeConditions;
pub use configuration::Configuration;
pub(crate) use configuration::{app_at, digest_in, successor};
pub(crate) use names::{ACME, routes_prefix};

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
        let (is_route, instances, text) =
            (rule.is_route(), Arc::new(Instances::of(services, &apps, &ways, rule.is_route())), text.0);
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
