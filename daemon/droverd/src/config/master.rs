//! `[master]`: this machine is a master of the cluster.

use super::reader::{Reader, boolean, count, duration, milli, text, texts};
use super::values::{
    absolute, address, fit, host_and_port, meant_as_milliseconds, size_within, span, unless_off, unreachable_address,
};
use drover_core::model::cluster::certificate::{AcmeSettings, DnsZone, LETS_ENCRYPT};
use drover_core::model::cluster::network::{NODE_PREFIXES, NetworkSettings, Subnet, Transport};
use drover_core::model::cluster::settings::{check_contact, check_directory, is_zone};
use drover_core::model::ids::Role;
use drover_core::state::Bounds;
use drover_master::{Anonymous, ApiAccess, ClosureLimits, Limits, MasterConfig, Protection, Retention};
use std::convert::identity;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

/// `advertised` is the current address of this master, from its identity.
pub(super) fn master(reader: &mut Reader<'_>, name: &str, advertised: Option<&str>, data_dir: &Path) -> MasterConfig {
    let default = MasterConfig::new(name, data_dir.to_owned());
    let (host, port) = advertised
        .and_then(|address| address.rsplit_once(':'))
        .and_then(|(host, port)| Some((host, port.parse().ok()?)))
        .unwrap_or((name, default.cluster_listen.port()));
    let anywhere = if host.starts_with('[') { IpAddr::V6(Ipv6Addr::UNSPECIFIED) } else { default.cluster_listen.ip() };
    let cluster_listen = reader.value("cluster_listen", SocketAddr::new(anywhere, port), address);
    reader.warn("advertise", unreachable_address);
    for (key, least) in [
        ("heartbeat_interval", 20),
        ("election_timeout", 100),
        ("agent_heartbeat", 250),
        ("agent_timeout", 5000),
        ("offer_timeout", 5000),
    ] {
        reader.warn(key, meant_as_milliseconds(least));
    }
    let advertise = reader.value("advertise", format!("{host}:{}", cluster_listen.port()), |value| {
        let advertise = text(value)?;
        host_and_port(&advertise).map(|()| advertise)
    });
    let has_default_timeouts = !reader.has("agent_timeout") && !reader.has("agent_heartbeat");
    let config = MasterConfig {
        cluster_name: reader.optional("cluster_name", cluster_name),
        api_socket: reader.value("api_socket", default.api_socket, unless_off(absolute, PathBuf::from)),
        api_listen: reader.value("api_listen", default.api_listen, unless_off(address, identity)),
        api: reader.table("api", api_access),
        cluster_listen,
        advertise,
        heartbeat_interval: reader.value("heartbeat_interval", default.heartbeat_interval, span),
        election_timeout: reader.value("election_timeout", default.election_timeout, span),
        snapshot_every: reader.value("snapshot_every", default.snapshot_every, count(100..=10_000_000)),
        agent_timeout: reader.value("agent_timeout", default.agent_timeout, duration),
        silence_timeout: default.silence_timeout.filter(|_| has_default_timeouts),
        agent_heartbeat: reader.value("agent_heartbeat", default.agent_heartbeat, duration),
        offer_timeout: reader.value("offer_timeout", default.offer_timeout, span),
        spread_after: reader.value("spread_after", default.spread_after, |value| match value.as_str() {
            Some("never") => Ok(None),
            _ => duration(value).map(Some).map_err(|why| format!("{why}, or \"never\"")),
        }),
        network: reader.table("network", network),
        acme: reader.table("acme", acme),
        history: reader.table("history", |reader| retention(reader, default.history)),
        closures: reader.table("closures", |reader| closures(reader, default.closures)),
        limits: reader.table("limits", |reader| limits(reader, default.limits)),
        weights_milli: reader
            .tables("roles", |reader| reader.value("weight", 1000, weight))
            .into_iter()
            .map(|(role, weight)| (Role::new(role), weight))
            .collect(),
        ..default
    };
    if config.election_timeout < config.heartbeat_interval * 4 {
        reader.error(
            "election_timeout",
            "must be at least four times heartbeat_interval, or followers start elections although the leader is up",
        );
    }
    if config.agent_timeout.0 < config.agent_heartbeat.0.saturating_mul(2) {
        reader.error("agent_timeout", "must be at least twice agent_heartbeat, or healthy agents count as unreachable");
    }
    config
}

/// Limited because it is displayed together with other names.
fn cluster_name(value: &toml::Value) -> Result<String, String> {
    let is_short = |name: &String| (1..=64).contains(&name.chars().count()) && !name.contains(char::is_control);
    text(value).ok().filter(is_short).ok_or_else(|| "must be a name of at most 64 letters".to_owned())
}

fn api_access(reader: &mut Reader<'_>) -> ApiAccess {
    let anonymous = reader.value("anonymous", Anonymous::None, |value| match value.as_str() {
        Some("none") => Ok(Anonymous::None),
        Some("viewer") => Ok(Anonymous::Viewer),
        Some("admin") => Ok(Anonymous::Admin),
        _ => Err("must be \"none\", \"viewer\" or \"admin\"".to_owned()),
    });
    let names = reader.value("names", Vec::new(), |value| {
        let names = texts(value)?;
        match names.iter().find(|name| name.contains([':', '/'])) {
            Some(bad) => Err(format!("{bad:?} must be a host name without a port")),
            None => Ok(names),
        }
    });
    let (has_certificate, has_key) = (reader.has("certificate"), reader.has("key"));
    let certificate = reader.optional("certificate", absolute);
    let key = reader.optional("key", absolute);
    let is_insecure = reader.value("insecure", false, boolean);
    match (has_certificate, has_key) {
        (true, false) => reader.error("key", "is required with certificate"),
        (false, true) => reader.error("certificate", "is required with key"),
        (true, true) if is_insecure => reader.error("insecure", "must not be true with a certificate"),
        _ => {}
    }
    let protection = match certificate.zip(key) {
        _ if is_insecure => Protection::Insecure,
        Some((certificate, key)) => Protection::Certificate { certificate: certificate.into(), key: key.into() },
        None => Protection::Default,
    };
    ApiAccess { anonymous, names, protection }
}

fn network(reader: &mut Reader<'_>) -> NetworkSettings {
    let default = NetworkSettings::default();
    let prefixes = u64::from(*NODE_PREFIXES.start())..=u64::from(*NODE_PREFIXES.end());
    let settings = NetworkSettings {
        range: reader.value("range", default.range, |value| text(value)?.parse::<Subnet>().map_err(|error| error.0)),
        node_prefix: reader.value("node_prefix", default.node_prefix.into(), count(prefixes)) as u8,
        transport: reader.value("transport", default.transport, |value| match value.as_str() {
            Some("wireguard") => Ok(Transport::Wireguard),
            Some("routes") => Ok(Transport::Routes),
            _ => Err("must be \"wireguard\" or \"routes\"".to_owned()),
        }),
        port: reader.value("port", default.port.into(), count(1..=65_535)) as u16,
        mtu: reader.optional("mtu", count(576..=9000)).map(|mtu| mtu as u16),
        first_range: None,
    };
    settings.check().into_iter().for_each(|why| reader.error("range", why));
    settings
}

fn acme(reader: &mut Reader<'_>) -> Option<AcmeSettings> {
    if !reader.has("contact") && (reader.has("directory") || reader.has("trust") || reader.has("dns")) {
        reader.error("contact", "is required: a mail address for the account with the authority");
    }
    let checked = |check: fn(&str) -> Result<(), String>| {
        move |value: &toml::Value| {
            let text = value.as_str().unwrap_or_default();
            check(text).map(|()| text.to_owned())
        }
    };
    let contact = reader.optional("contact", checked(check_contact));
    let directory = reader.value("directory", LETS_ENCRYPT.to_owned(), checked(check_directory));
    let trust = reader.optional("trust", absolute);
    let dns = reader.tables("dns", dns_zone);
    for zone in dns.keys().filter(|zone| !is_zone(zone)) {
        reader.error(&format!("dns.{zone}"), "must be a domain in lower case and without *, such as \"example.org\"");
    }
    Some(AcmeSettings { contact: contact?, directory, trust, ca: None, dns })
}

fn dns_zone(reader: &mut Reader<'_>) -> DnsZone {
    if !reader.has("provider") {
        reader
            .error("provider", "is required: a code from `lego dnshelp`, in a table such as [master.acme.dns.\"example.org\"]");
    }
    DnsZone {
        provider: reader.value("provider", String::new(), text),
        environment_file: reader.optional("environment_file", absolute),
        secret: None,
        resolvers: reader.value("resolvers", Vec::new(), texts),
        program: reader.value("program", "lego".to_owned(), absolute),
        arguments: reader.value("arguments", Vec::new(), texts),
    }
}

fn retention(reader: &mut Reader<'_>, default: Retention) -> Retention {
    // A number counts as seconds, so `30` would delete nearly everything.
    let age = |value: &toml::Value| {
        let age = duration(value).ok().filter(|age| age.0 >= 3_600_000);
        age.ok_or_else(|| "must be a duration of at least an hour, such as \"30d\"".to_owned())
    };
    Retention {
        max_age: reader.value("max_age", default.max_age, age),
        runs_per_job: reader.value("runs_per_job", default.runs_per_job, count(20..=1_000_000)),
        bytes: reader.value("size", default.bytes, size_within(1 << 20, 1 << 40, "1M", "1T")),
    }
}

fn closures(reader: &mut Reader<'_>, default: ClosureLimits) -> ClosureLimits {
    ClosureLimits {
        size: reader.value("size", default.size, size_within(1 << 20, 16 << 40, "1M", "16T")),
        keep_free: reader.value("keep_free", default.keep_free, size_within(1 << 20, 16 << 40, "1M", "16T")),
        grace: reader.value("grace", default.grace, span),
    }
}

fn weight(value: &toml::Value) -> Result<u64, String> {
    milli(value).ok().filter(|weight| *weight > 0).ok_or_else(|| "must be a number greater than 0".to_owned())
}

pub(super) fn limits(reader: &mut Reader<'_>, default: Limits) -> Limits {
    let mut number =
        |key: &'static str, default: usize, least: u64, most: u64| fit(reader.value(key, default as u64, count(least..=most)));
    let limits = Limits {
        headers: number("headers", default.headers, 10, 1000),
        connections: number("connections", default.connections, 1, 1_000_000),
        connections_per_peer: number("connections_per_peer", default.connections_per_peer, 1, 1_000_000),
        requests: number("requests", default.requests, 1, 1_000_000),
        events_buffered: number("events_buffered", default.events_buffered, 1, 10_000_000),
        event_subscribers: number("event_subscribers", default.event_subscribers, 0, 1_000_000),
        log_streams: number("log_streams", default.log_streams, 0, 1_000_000),
        named_metrics: number("named_metrics", default.named_metrics, 0, 100_000),
        disk_warning: number("disk_warning", default.disk_warning, 10, 100),
        frameworks: number("frameworks", default.frameworks, 0, 1_000_000),
        apps: number("apps", default.apps, 0, 10_000_000),
        jobs: number("jobs", default.jobs, 0, 10_000_000),
        instances: number("instances", default.instances, 0, 10_000_000),
        instances_total: number("instances_total", default.instances_total, 0, 10_000_000),
        tokens: number("tokens", default.tokens, 0, 1_000_000),
        principals: number("principals", default.principals, 0, 1_000_000),
        agents: number("agents", default.agents, 1, 1_000_000),
        cluster_strangers: number("cluster_strangers", default.cluster_strangers, 8, 1_000_000),
        cluster_connections: number("cluster_connections", default.cluster_connections, 1, 1_000_000),
        cluster_connections_per_peer: number(
            "cluster_connections_per_peer",
            default.cluster_connections_per_peer,
            1,
            1_000_000,
        ),
        bounds: Bounds {
            app_versions: narrow(number("app_versions", default.bounds.app_versions as usize, 1, 1000)),
            run_history: narrow(number("run_history", default.bounds.run_history as usize, 0, 10_000)),
            runs_live: narrow(number("runs_live", default.bounds.runs_live as usize, 1, 10_000)),
            ..default.bounds
        },
        ..default
    };
    Limits {
        head: fit(reader.value("head", default.head as u64, size_within(8 << 10, 1 << 20, "8K", "1M"))),
        body: fit(reader.value("body", default.body as u64, size_within(1 << 10, 1 << 30, "1K", "1G"))),
        bodies: fit(reader.value("bodies", default.bodies as u64, size_within(1 << 10, 1 << 40, "1K", "1T"))),
        event_backlog: fit(reader.value(
            "event_backlog",
            default.event_backlog as u64,
            size_within(1 << 10, 1 << 30, "1K", "1G"),
        )),
        bounds: Bounds {
            state_bytes: reader.optional("state", size_within(1 << 20, 1 << 40, "1M", "1T")).or(limits.bounds.state_bytes),
            ..limits.bounds
        },
        // Followers accept messages of up to 64 MiB from the leader, including the log entry.
        proposal_bytes: fit(reader.value(
            "proposal",
            default.proposal_bytes as u64,
            size_within(1 << 10, 32 << 20, "1K", "32M"),
        )),
        agent_message: fit(reader.value(
            "agent_message",
            default.agent_message as u64,
            size_within(64 << 10, 1 << 30, "64K", "1G"),
        )),
        whole_copies: reader.value("whole_copies", default.whole_copies, size_within(1 << 10, 1 << 40, "1K", "1T")),
        head_timeout: reader.value("head_timeout", default.head_timeout, span),
        body_timeout: reader.value("body_timeout", default.body_timeout, span),
        idle_timeout: reader.value("idle_timeout", default.idle_timeout, span),
        stall_timeout: reader.value("stall_timeout", default.stall_timeout, span),
        restart_pause: reader.value("restart_pause", default.restart_pause, duration),
        kill_grace: reader.value("kill_grace", default.kill_grace, duration),
        ..limits
    }
}

fn narrow(n: usize) -> u32 {
    u32::try_from(n).unwrap_or(u32::MAX)
}
