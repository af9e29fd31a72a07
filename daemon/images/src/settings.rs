//! What an operator can configure.

use std::net::IpAddr;
use std::path::PathBuf;

use drover_core::model::tasks::image::{ImageName, is_registry};
use reqwest::Url;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// The store of a node and its access to registries. It contains no secrets, only the paths of files that do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// The store. It is created if it is missing, and only its owner may enter the directories in it.
    pub directory: PathBuf,
    /// The user and group id on the node that id 0 of an image becomes.
    pub id_base: u32,
    /// How many ids an image may use. With 0, all files belong to the user who pulls, who then needs no privileges.
    pub id_count: u32,
    /// The architecture to pull, in OCI's terms: `amd64`, `arm64`, `arm/v7`. By default that of this program.
    pub architecture: String,
    /// The download rate of one pull. By default there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_bytes_per_second: Option<u64>,
    /// The proxy for all requests, as `http://host:port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// A file with one line, `user:password`, for the proxy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy_credentials_file: Option<PathBuf>,
    /// Domains, addresses and networks that are reached without the proxy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub no_proxy: Vec<String>,
    /// By `host` or `host:port`, as in references. Other registries are used with HTTPS and without credentials.
    pub registries: BTreeMap<String, Registry>,
    /// What one pull may use.
    pub limits: Limits,
    /// The name of the secret whose credentials are used instead of the node's. The store keeps the references of each secret
    /// apart, so that an image is only found with the credentials that have pulled it.
    #[serde(skip)]
    pub pull_secret: Option<String>,
    /// Where store paths are read. Only tests change it.
    #[serde(skip)]
    pub nix_store: PathBuf,
}

/// How to reach a registry or a mirror.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Registry {
    /// A file with one line, `user:password`. Each pull reads it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_file: Option<PathBuf>,
    /// Registries that are tried in this order before this one: `host` or `host:port`, and a `/path` if their repositories are
    /// below one. Each uses the entry of its host.
    pub mirrors: Vec<String>,
    /// Use HTTP instead of HTTPS.
    pub insecure: bool,
    /// Certificates in PEM that are trusted for this registry, in addition to those of the machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
}

/// The limits of one pull. Amounts count all layers, including files that a later layer removes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// The size of an index, a manifest, an image's configuration, or the headers of one entry of a layer.
    pub max_manifest_bytes: u64,
    /// The number of layers.
    pub max_layers: u64,
    /// The size of the layers as they are downloaded.
    pub max_download_bytes: u64,
    /// The size of the layers after decompression.
    pub max_unpacked_bytes: u64,
    /// The number of files, directories, links and other entries.
    pub max_files: u64,
    /// The size of all names, link targets and extended attributes. They are kept in memory.
    pub max_metadata_bytes: u64,
    /// The number of components of a path. At most 512.
    pub max_depth: u64,
    /// A pull fails if it would leave less than this free on the store's file system.
    pub min_free_bytes: u64,
    /// How long a registry may send nothing.
    pub idle_timeout_seconds: u64,
    /// How long a pull may take.
    pub pull_timeout_seconds: u64,
    /// How often in a row a download is tried without getting further.
    pub attempts: u32,
    /// How many layers are downloaded at the same time.
    pub parallel_downloads: usize,
}

impl Settings {
    /// Everything that is wrong with these settings, each as the field and what to do.
    pub fn faults(&self) -> Vec<(&'static str, String)> {
        let limits = &self.limits;
        let ids_fit = self.id_count == 0 || (self.id_base > 0 && self.id_base.checked_add(self.id_count).is_some());
        let proxy =
            self.proxy.as_deref().map(|url| Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https")));
        let is_exception = |text: &String| {
            let is_network =
                text.split_once('/').is_some_and(|(ip, bits)| ip.parse::<IpAddr>().is_ok() && bits.parse::<u8>().is_ok());
            let is_domain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
            is_network || is_domain || text.parse::<IpAddr>().is_ok()
        };
        let rules = [
            (self.directory.is_absolute(), "directory", "must be an absolute path"),
            (ids_fit, "id_base", "must be above 0, and with id_count below 4294967296"),
            (self.max_bytes_per_second != Some(0), "max_bytes_per_second", "must be above 0; omit it for no limit"),
            (!matches!(proxy, Some(None)), "proxy", "must be a URL such as http://proxy.example:3128"),
            (
                proxy.flatten().is_none_or(|url| url.username().is_empty() && url.password().is_none()),
                "proxy",
                "must not contain credentials; put `user:password` into a proxy_credentials_file",
            ),
            (
                self.no_proxy.iter().all(is_exception),
                "no_proxy",
                "must have one domain, address or network (10.0.0.0/8) in each entry, without a port or a `*`",
            ),
            (limits.max_depth <= 512, "limits.max_depth", "must be at most 512"),
            ((1..=86_400).contains(&limits.idle_timeout_seconds), "limits.idle_timeout_seconds", "must be 1 to 86400"),
            ((1..=86_400).contains(&limits.pull_timeout_seconds), "limits.pull_timeout_seconds", "must be 1 to 86400"),
            (limits.attempts > 0, "limits.attempts", "must be above 0"),
            (limits.parallel_downloads > 0, "limits.parallel_downloads", "must be above 0"),
        ];
        let is_host = |host: &str| is_registry(host) && host == host.to_ascii_lowercase();
        let bad_hosts = self.registries.keys().filter(|host| !is_host(host));
        let bad_hosts =
            bad_hosts.map(|host| format!("`{host}` must be `host` or `host:port` in lowercase, without a scheme or a path"));
        let is_mirror = |mirror: &str| is_host(split_mirror(mirror).0) && format!("{mirror}/a").parse::<ImageName>().is_ok();
        let bad_mirrors = self.registries.values().flat_map(|registry| &registry.mirrors).filter(|mirror| !is_mirror(mirror));
        let bad_mirrors = bad_mirrors.map(|mirror| {
            format!("the mirror `{mirror}` must be `host`, `host:port` or `host/path` in lowercase, without a scheme or a last slash")
        });
        let broken = rules.into_iter().filter(|(holds, ..)| !holds).map(|(_, field, fault)| (field, fault.to_owned()));
        broken.chain(bad_hosts.chain(bad_mirrors).map(|fault| ("registries", fault))).collect()
    }
}

impl Registry {
    /// The hosts of its mirrors, as in [`Settings::registries`].
    pub fn mirror_hosts(&self) -> impl Iterator<Item = &str> {
        self.mirrors.iter().map(|mirror| split_mirror(mirror).0)
    }
}

/// The host of a mirror, and its path.
pub(crate) fn split_mirror(mirror: &str) -> (&str, Option<&str>) {
    mirror.split_once('/').map_or((mirror, None), |(host, path)| (host, Some(path)))
}

impl Default for Settings {
    fn default() -> Self {
        let architecture = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            "x86" => "386",
            other => other,
        };
        Self {
            directory: "/var/lib/drover/images".into(),
            // Above the ids that systemd-nspawn chooses from, and below those that systemd reserves for foreign images.
            id_base: 0x7000_0000,
            id_count: 65_536,
            architecture: architecture.to_owned(),
            max_bytes_per_second: None,
            proxy: None,
            proxy_credentials_file: None,
            no_proxy: Vec::new(),
            registries: BTreeMap::new(),
            limits: Limits::default(),
            pull_secret: None,
            nix_store: "/nix/store".into(),
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_manifest_bytes: 4 * MIB,
            max_layers: 256,
            max_download_bytes: 8 * GIB,
            max_unpacked_bytes: 24 * GIB,
            max_files: 500_000,
            max_metadata_bytes: 128 * MIB,
            max_depth: 128,
            min_free_bytes: 256 * MIB,
            idle_timeout_seconds: 30,
            pull_timeout_seconds: 3600,
            attempts: 3,
            parallel_downloads: 3,
        }
    }
}
