//! Writes the sections of the configuration, except for the servers. All values from apps have been validated by
//! [`Labels`](drover_core::decide::services::labels::Labels) or by the API.

use super::backend::{HANDSHAKE_HOLD, HOLD};
use super::claims::END_OF_PATH;
use super::entries::Entry;
use super::http;
use super::names::ACME;
use super::text::Text;
use crate::certificate_list::Coverage;
use crate::config::EdgeConfig;
use crate::files::digest_of;
use drover_core::decide::services::HOLD_MAX;
use drover_core::decide::services::labels::{InstanceProtocol, Mode};
use drover_core::model::apps::route::{is_wildcard, wildcard_of};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::SocketAddr;

/// Longest pause of a client or an instance within a request, in seconds, unless the app has another timeout.
const TIMEOUT_S: u32 = 30;

/// Longest time without data in a tunnel, which is a TCP connection or a WebSocket, in seconds.
const TUNNEL_TIMEOUT_S: u32 = 3600;

/// Name of the section with the defaults of HTTP backends.
pub(super) const HTTP_DEFAULTS: &str = "http_apps";

/// During a reload, idle connections are closed with their next response. If they were closed immediately, a request could be
/// lost.
const IDLE_CLOSE: &str = "option idle-close-on-response";

/// What the ports for host names have in common.
pub(super) struct SharedRouting {
    /// Path of the map from host names with paths to backends.
    pub(super) map: String,
    /// See [`wildcard_rules`].
    pub(super) wildcards: Vec<String>,
    /// See [`client_timeouts`].
    pub(super) timeouts: Vec<String>,
    /// The rule that responds to the cluster's ACME challenges.
    pub(super) response: Option<String>,
}

/// Interval between two checks of an instance, in seconds. A check costs 100 µs of CPU time, and there may be 10,000 instances.
/// So an edge with thousands of apps takes longer to notice an unresponsive node.
pub(super) fn check_interval_s(backends: usize) -> usize {
    (backends / 500).next_power_of_two()
}

/// How long an instance may leave sent data unaccepted, in seconds (`TCP_USER_TIMEOUT` in tcp(7)). The kernel does not tell a lost node
/// from a program that does not read. So it is long, but ends before the app's timeout, after which HAProxy would repeat no request.
fn user_timeout_s(timeout_s: u32) -> u32 {
    (timeout_s * 2 / 3).max(3)
}

/// The lines that set `txn.wildcard`, and look it up in `map`. A name that an app has is left out with all its paths, because they
/// share cookies.
pub(super) fn wildcard_rules(
    entries: &[Entry<'_>],
    map: &str,
    files: &mut BTreeMap<String, String>,
    config: &EdgeConfig,
) -> Vec<String> {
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
pub(super) fn client_timeouts(entries: &[Entry<'_>], files: &mut BTreeMap<String, String>, config: &EdgeConfig) -> Vec<String> {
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
pub(super) fn add_file(
    files: &mut BTreeMap<String, String>,
    config: &EdgeConfig,
    stem: &str,
    extension: &str,
    text: String,
) -> String {
    let name = format!("{stem}-{}.{extension}", digest_of(text.as_bytes()));
    let path = config.directory.join(&name).display().to_string();
    files.insert(name, text);
    path
}

pub(super) fn global(config: &EdgeConfig) -> Text {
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

impl Text {
    pub(super) fn defaults(&mut self, section: impl Display, check_interval_s: usize) {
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
        // drover determines which instances are healthy. This check detects an unresponsive node earlier.
        self.line(format_args!("default-server check inter {check_interval_s}s fall 2 rise 1"));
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

    pub(super) fn statistics(&mut self, address: SocketAddr) {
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
    pub(super) fn shared_frontend(
        &mut self,
        name: &str,
        port: u16,
        config: &EdgeConfig,
        options: &str,
        routing: &SharedRouting,
    ) {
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
    pub(super) fn entry(&mut self, entry: &Entry<'_>, config: &EdgeConfig, https: Option<u16>, certified: &Coverage<'_>) {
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
                let timeout_s = rule.timeout.unwrap_or(TIMEOUT_S);
                self.line(format_args!("default-server tcp-ut {}s", user_timeout_s(timeout_s)));
                let with_hold = u64::from(timeout_s) + HOLD_MAX.as_secs();
                self.line(format_args!("http-request set-timeout server {with_hold}s if {{ srv_is_up({HOLD}) }}"));
                let connect_s = HANDSHAKE_HOLD.as_secs() + 1;
                self.lines((rule.protocol == InstanceProtocol::Https).then(|| format!("timeout connect {connect_s}s")));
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
}
