//! `[agent.images]`: tasks with OCI images run on this machine. Keys have the names that the errors of a pull use.

use super::reader::{Reader, boolean, count, size, text, texts};
use super::values::{absolute, fit, span, unless_off};
use drover_agent::{BridgeConfig, BridgeSettings, ImagesConfig};
use drover_images::{Limits, Policy, Registry, Settings};
use ipnet::Ipv4Net;
use std::net::Ipv4Addr;
use std::path::PathBuf;

/// The lowest first id: accounts of the node and systemd's dynamic users are below it.
const ID_BASE_MIN: u64 = 1 << 16;

/// The first value is whether the node runs images. Downloads use the proxy in any case.
pub(super) fn images(reader: &mut Reader<'_>) -> (bool, ImagesConfig) {
    let ImagesConfig { settings, policy, collect_interval, .. } = ImagesConfig::default();
    let is_enabled = reader.value("enable", true, boolean);
    let id = |least: u64| move |value: &toml::Value| count(least..=u32::MAX.into())(value).map(|id| id as u32);
    let settings = Settings {
        directory: reader.value("directory", settings.directory, path),
        id_base: reader.value("id_base", settings.id_base, id(ID_BASE_MIN)),
        id_count: reader.value("id_count", settings.id_count, id(1)),
        architecture: reader.value("architecture", settings.architecture, text),
        max_bytes_per_second: reader.value(
            "max_bytes_per_second",
            settings.max_bytes_per_second,
            unless_off(size, |rate| rate),
        ),
        proxy: reader.optional("proxy", text),
        proxy_credentials_file: reader.optional("proxy_credentials_file", path),
        no_proxy: reader.value("no_proxy", settings.no_proxy, texts),
        registries: reader.tables("registries", |reader| Registry {
            credentials_file: reader.optional("credentials_file", path),
            mirrors: reader.value("mirrors", Vec::new(), texts),
            insecure: reader.value("insecure", false, boolean),
            ca_file: reader.optional("ca_file", path),
        }),
        limits: reader.table("limits", |reader| limits(reader, settings.limits)),
        pull_secret: None,
        nix_store: settings.nix_store,
    };
    for (key, why) in settings.faults() {
        reader.error(key, &why);
    }
    let policy = Policy {
        max_bytes: reader.value("max_bytes", policy.max_bytes, size),
        max_unused_seconds: reader.value("max_unused_seconds", policy.max_unused_seconds, seconds),
        min_unused_seconds: reader.value("min_unused_seconds", policy.min_unused_seconds, seconds),
    };
    let collect_interval = reader.value("collect_interval", collect_interval, span);
    let (crun, init) = (reader.optional("crun", path), reader.optional("init", path));
    let bridge = reader.table("bridge", bridge);
    (is_enabled, ImagesConfig { crun, init, settings, policy, collect_interval, bridge })
}

/// `None`: containers cannot have a bridge network.
fn bridge(reader: &mut Reader<'_>) -> Option<BridgeConfig> {
    let default = BridgeSettings::default();
    let is_enabled = reader.value("enable", true, boolean);
    let subnet = |value: &toml::Value| {
        let subnet =
            text(value)?.parse::<Ipv4Net>().ok().filter(|net| *net == net.trunc() && (8..=29).contains(&net.prefix_len()));
        let why =
            || format!("must be an IPv4 network with a prefix of 8 to 29 bits, such as {:?}", BridgeSettings::default().subnet);
        subnet.map(|net| net.to_string()).ok_or_else(why)
    };
    let servers = |value: &toml::Value| {
        let parse = |text: &String| text.parse::<Ipv4Addr>().ok().filter(|address| !address.is_loopback()).map(Into::into);
        let servers: Option<_> = texts(value)?.iter().map(parse).collect();
        servers.ok_or_else(|| "must be IPv4 addresses, and no loopback addresses, which would mean the container".to_owned())
    };
    let settings = BridgeSettings {
        subnet: reader.value("subnet", default.subnet, subnet),
        mtu: reader.value("mtu", default.mtu.into(), count(576..=65_535)) as u32,
        name_servers: reader.value("name_servers", default.name_servers, servers),
    };
    let (plugins, iptables) = (reader.optional("plugins", path), reader.optional("iptables", path));
    is_enabled.then_some(BridgeConfig { plugins, iptables, settings })
}

fn limits(reader: &mut Reader<'_>, default: Limits) -> Limits {
    let number = || count(1..=u32::MAX.into());
    Limits {
        max_manifest_bytes: reader.value("max_manifest_bytes", default.max_manifest_bytes, size),
        max_layers: reader.value("max_layers", default.max_layers, number()),
        max_download_bytes: reader.value("max_download_bytes", default.max_download_bytes, size),
        max_unpacked_bytes: reader.value("max_unpacked_bytes", default.max_unpacked_bytes, size),
        max_files: reader.value("max_files", default.max_files, number()),
        max_metadata_bytes: reader.value("max_metadata_bytes", default.max_metadata_bytes, size),
        max_depth: reader.value("max_depth", default.max_depth, count(1..=512)),
        min_free_bytes: reader.value("min_free_bytes", default.min_free_bytes, size),
        idle_timeout_seconds: reader.value("idle_timeout_seconds", default.idle_timeout_seconds, seconds),
        pull_timeout_seconds: reader.value("pull_timeout_seconds", default.pull_timeout_seconds, seconds),
        attempts: reader.value("attempts", default.attempts.into(), number()) as u32,
        parallel_downloads: fit(reader.value("parallel_downloads", default.parallel_downloads as u64, count(1..=16))),
    }
}

fn path(value: &toml::Value) -> Result<PathBuf, String> {
    absolute(value).map(PathBuf::from)
}

pub(super) fn seconds(value: &toml::Value) -> Result<u64, String> {
    span(value).map(|span| span.as_secs().max(1))
}
