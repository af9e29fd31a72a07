//! The settings that must be equal on all machines, as they are replicated (docs/operating/settings.md).
//!
//! They are texts by key, as operators write them, so a master keeps the keys of a later release. A key in a machine's own configuration
//! takes precedence there. What grants rights, runs a program or names a file is no setting: only a machine's configuration has that.

use crate::model::apps::route;
use crate::model::cluster::certificate::{AcmeSettings, DnsZone, LETS_ENCRYPT};
use crate::model::cluster::notifier::is_mail_address;
use crate::model::ids::{GroupId, SecretName};
use crate::model::tasks::image::{ImageName, is_registry};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// Most settings.
pub const SETTINGS_MAX: usize = 200;

/// Largest value with certificates, and largest other value, in bytes.
pub const PEM_BYTES_MAX: usize = 16 << 10;
const VALUE_BYTES_MAX: usize = 1024;

/// The address of the API on the network.
pub const API_LISTEN: &str = "api_listen";
/// The mail address of the ACME account.
pub const ACME_CONTACT: &str = "acme.contact";
/// The URL of the ACME directory.
pub const ACME_DIRECTORY: &str = "acme.directory";
/// The certificates by which the server of that directory is trusted.
pub const ACME_CA: &str = "acme.ca";

/// The table of DNS zones.
pub const ZONES: &str = "acme.dns";
/// The table of registries.
pub const REGISTRIES: &str = "registries";

/// The defaults of the cluster's port, of WireGuard and the agent's metrics, of DNS, and of an edge's statistics. The ports of apps are
/// above all others.
const OWN_PORTS: [u16; 4] = [7071, 7072, 8653, 9090];

type Check = fn(&str) -> Result<(), String>;

/// All keys, with the check of their values.
const KEYS: &[(&str, Check)] = &[
    (API_LISTEN, check_listen),
    (ACME_CONTACT, check_contact),
    (ACME_DIRECTORY, check_directory),
    (ACME_CA, check_certificates),
    ("acme.dns.ZONE.provider", check_provider),
    ("acme.dns.ZONE.secret", check_secret),
    ("acme.dns.ZONE.resolvers", check_resolvers),
    ("registries.HOST.secret", check_secret),
    ("registries.HOST.mirrors", check_mirrors),
    ("registries.HOST.ca", check_certificates),
    ("registries.HOST.insecure", check_flag),
];

/// The values by key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Settings(pub BTreeMap<String, String>);

/// How nodes reach one registry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RegistrySettings {
    /// The secret with the credentials.
    pub secret: Option<SecretName>,
    /// The registries that are tried first.
    pub mirrors: Vec<String>,
    /// Further trusted certificates, as PEM.
    pub ca: Option<String>,
    /// Whether it has no TLS.
    pub is_insecure: bool,
}

impl Settings {
    /// The value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// The address of the API on the network.
    pub fn api_listen(&self) -> Option<SocketAddr> {
        self.get(API_LISTEN)?.parse().ok()
    }

    /// The secrets that are named, each with its key.
    pub fn secrets(&self) -> impl Iterator<Item = (&str, SecretName)> {
        let named = self.0.iter().filter(|(key, _)| key.ends_with(".secret"));
        named.filter_map(|(key, value)| Some((key.as_str(), secret_name(value)?)))
    }

    /// The zones or the hosts of a table.
    pub fn names_in<'a>(&'a self, table: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.keys().filter_map(move |key| split(key, table)).map(|(name, _)| name).sorted().dedup()
    }

    /// What applies on a master whose configuration has `own`, and sets `own_keys`. `None`: neither has a contact.
    pub fn acme(&self, own: Option<&AcmeSettings>, own_keys: &BTreeSet<String>) -> Option<AcmeSettings> {
        let get = |key: &str| self.get(key).filter(|_| !own_keys.contains(key));
        let mut acme = match own {
            Some(own) => own.clone(),
            None => AcmeSettings::new(get(ACME_CONTACT)?, LETS_ENCRYPT),
        };
        acme.directory = get(ACME_DIRECTORY).map_or(acme.directory, str::to_owned);
        acme.ca = get(ACME_CA).map(str::to_owned);
        for name in self.names_in(ZONES) {
            let get = |field: &str| get(&format!("{ZONES}.{name}.{field}"));
            let zone = acme.dns.entry(name.to_owned()).or_insert_with(|| DnsZone::new(get("provider").unwrap_or_default()));
            zone.secret = get("secret").and_then(secret_name);
            if let Some(resolvers) = get("resolvers") {
                zone.resolvers = list(resolvers).map(str::to_owned).collect();
            }
        }
        Some(acme)
    }

    /// The settings of a registry for a node whose configuration sets `own_keys`. `None` if there are none.
    pub fn registry(&self, host: &str, own_keys: &BTreeSet<String>) -> Option<RegistrySettings> {
        let get = |field: &str| Some(format!("{REGISTRIES}.{host}.{field}")).filter(|key| !own_keys.contains(key));
        let get = |field: &str| self.get(&get(field)?);
        let registry = RegistrySettings {
            secret: get("secret").and_then(secret_name),
            mirrors: get("mirrors").into_iter().flat_map(list).map(str::to_owned).collect(),
            ca: get("ca").map(str::to_owned),
            is_insecure: get("insecure") == Some("true"),
        };
        (!crate::is_default(&registry)).then_some(registry)
    }
}

/// Checks a key and its value.
///
/// # Errors
/// What is wrong, as a sentence about the key.
pub fn check(key: &str, value: &str) -> Result<(), String> {
    let pattern = pattern_of(key)?;
    let Some((_, check_value)) = KEYS.iter().find(|(known, _)| *known == pattern) else {
        let is_local = ["program", "arguments", "trust", "_file"].iter().any(|end| key.ends_with(end));
        let why = if is_local { "is only in drover.toml, because it runs a program or reads a file" } else { "is unknown" };
        return Err(format!("{why}; the settings are {}", KEYS.iter().map(|(key, _)| key).join(", ")));
    };
    match if key.ends_with(".ca") { PEM_BYTES_MAX } else { VALUE_BYTES_MAX } {
        most if value.len() > most => Err(format!("must have at most {most} bytes")),
        _ => check_value(value),
    }
}

/// Checks the mail address of an ACME account.
///
/// # Errors
/// What it must be.
pub fn check_contact(value: &str) -> Result<(), String> {
    ensure(is_mail_address(value), "must be a mail address, such as \"ops@example.org\"")
}

/// Checks the URL of an ACME directory.
///
/// # Errors
/// What it must be.
pub fn check_directory(value: &str) -> Result<(), String> {
    let is_rest = |rest: &str| !rest.is_empty() && !rest.starts_with('/') && rest.bytes().all(|byte| byte.is_ascii_graphic());
    ensure(value.strip_prefix("https://").is_some_and(is_rest), "must be a URL that begins with https://")
}

/// Whether a name can be a key, or a table of keys.
pub(crate) fn is_key_or_table(name: &str) -> bool {
    let is_in = |table: &str| name.strip_prefix(table).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
    name == "acme" || is_in(ZONES) || is_in(REGISTRIES) || KEYS.iter().any(|(key, _)| *key == name)
}

/// Whether a name can be that of a DNS zone.
pub fn is_zone(name: &str) -> bool {
    !route::is_wildcard(name) && route::host(name).is_ok_and(|host| host == name)
}

/// The zone or the host in a key of a table, and the rest.
fn split<'a>(key: &'a str, table: &str) -> Option<(&'a str, &'a str)> {
    key.strip_prefix(table)?.strip_prefix('.')?.rsplit_once('.')
}

/// The key as in [`KEYS`].
fn pattern_of(key: &str) -> Result<String, String> {
    if let Some((zone, field)) = split(key, ZONES) {
        ensure(is_zone(zone), "must name a domain in lower case and without *, as in acme.dns.example.org.provider")?;
        Ok(format!("{ZONES}.ZONE.{field}"))
    } else if let Some((host, field)) = split(key, REGISTRIES) {
        ensure(is_host(host), "must name HOST or HOST:PORT in lower case, as in registries.docker.io.mirrors")?;
        Ok(format!("{REGISTRIES}.HOST.{field}"))
    } else {
        Ok(key.to_owned())
    }
}

fn ensure(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

fn list(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim)
}

fn secret_name(value: &str) -> Option<SecretName> {
    SecretName::resolve(value, &GroupId::root()).ok()
}

fn is_host(host: &str) -> bool {
    is_registry(host) && host == host.to_ascii_lowercase()
}

fn check_listen(value: &str) -> Result<(), String> {
    let address = value.parse().ok().filter(|address: &SocketAddr| address.ip().is_unspecified());
    let port = address.ok_or("must be 0.0.0.0:PORT or [::]:PORT, because it applies to all masters")?.port();
    let why = format!("must have a port from 1024 to 9999, except {}, which drover uses", OWN_PORTS.iter().join(", "));
    ensure((1024..10_000).contains(&port) && !OWN_PORTS.contains(&port), &why)
}

fn check_certificates(value: &str) -> Result<(), String> {
    let count = |marker: &str| value.matches(marker).count();
    let certificates = count("-----BEGIN CERTIFICATE-----");
    let is_whole = certificates > 0 && certificates == count("-----END CERTIFICATE-----");
    ensure(is_whole && certificates == count("-----BEGIN"), "must be certificates in PEM, without a key")
}

fn check_provider(value: &str) -> Result<(), String> {
    ensure(!["exec", "manual"].contains(&value), "must not be exec or manual: only drover.toml lets a master run a program")?;
    let is_code = value.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    ensure(is_code && value.starts_with(char::is_alphanumeric), "must be a code from `lego dnshelp`")
}

fn check_secret(value: &str) -> Result<(), String> {
    // The error does not repeat the value, which may be the credentials themselves.
    ensure(value.starts_with('/') && secret_name(value).is_some(), "must be the name of a secret, such as /cluster/registry")
}

fn check_resolvers(value: &str) -> Result<(), String> {
    let is_resolver = |text: &str| !text.starts_with('-') && (is_registry(text) || text.parse::<IpAddr>().is_ok());
    ensure(list(value).all(is_resolver), "must be name servers as HOST or HOST:PORT, separated by commas")
}

fn check_mirrors(value: &str) -> Result<(), String> {
    let is_mirror =
        |mirror: &str| mirror.split('/').next().is_some_and(is_host) && format!("{mirror}/a").parse::<ImageName>().is_ok();
    ensure(list(value).all(is_mirror), "must be HOST, HOST:PORT or HOST/PATH in lower case, separated by commas")
}

fn check_flag(value: &str) -> Result<(), String> {
    ensure(matches!(value, "true" | "false"), "must be true or false")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(all: &[(&str, &str)]) -> Settings {
        Settings(all.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect())
    }

    #[test]
    fn settings_run_no_program_and_take_no_port_of_drover() {
        let pem = "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n";
        for (key, value, error) in [
            ("api_listen", "[::]:7070", ""),
            ("api_listen", "off", "must be 0.0.0.0:PORT"),
            ("api_listen", "10.0.0.1:7070", "must be 0.0.0.0:PORT"),
            ("api_listen", "0.0.0.0:7071", "must have a port"),
            ("api_listen", "0.0.0.0:443", "must have a port"),
            ("acme.ca", pem, ""),
            ("acme.ca", format!("{pem}-----BEGIN PRIVATE KEY-----").as_str(), "must be certificates"),
            ("acme.ca", pem.repeat(300).as_str(), "must have at most"),
            ("acme.directory", "http://ca.test/dir", "must be a URL"),
            ("acme.dns.example.org.provider", "route53", ""),
            ("acme.dns.example.org.provider", "exec", "must not be exec"),
            ("acme.dns.example.org.provider", "--help", "must be a code"),
            ("acme.dns.example.org.program", "/bin/sh", "is only in drover.toml"),
            ("acme.dns.*.example.org.provider", "route53", "must name a domain"),
            ("acme.dns.example.org.resolvers", "ns1.example.org:53, 10.0.0.1", ""),
            ("registries.r.example:5000.secret", "/cluster/registry", ""),
            ("registries.r.example:5000.secret", "user:password", "must be the name of a secret"),
            ("registries.docker.io.mirrors", "cache.example/hub,other.example", ""),
            ("registries.docker.io.mirrors", "https://cache.example", "must be HOST"),
            ("agent.tasks.users", "root", "is unknown"),
        ] {
            let found = check(key, value).err().unwrap_or_default();
            assert!(found.starts_with(error) && found.is_empty() == error.is_empty(), "{key}: {found}");
        }
    }

    #[test]
    fn each_key_of_a_machine_takes_precedence_over_the_settings() {
        let cluster = settings(&[
            (ACME_CONTACT, "all@example.org"),
            (ACME_DIRECTORY, "https://ca.test/dir"),
            ("acme.dns.example.org.provider", "route53"),
            ("acme.dns.example.org.secret", "/dns"),
            ("registries.r.example.mirrors", "a.example, b.example"),
            ("registries.r.example.insecure", "true"),
        ]);
        let keys = |keys: &[&str]| keys.iter().map(ToString::to_string).collect::<BTreeSet<_>>();
        let describe = |acme: AcmeSettings| {
            let zone = &acme.dns["example.org"];
            format!("{} {} {} {}", acme.contact, acme.directory, zone.provider, zone.secret.is_some())
        };
        assert_eq!(describe(cluster.acme(None, &keys(&[])).unwrap()), "all@example.org https://ca.test/dir route53 true");
        let mut own = AcmeSettings::new("own@example.org", LETS_ENCRYPT);
        own.dns.insert("example.org".to_owned(), DnsZone::new("exec"));
        let own_keys = keys(&[ACME_CONTACT, "acme.dns.example.org.provider", "acme.dns.example.org.secret"]);
        assert_eq!(describe(cluster.acme(Some(&own), &own_keys).unwrap()), "own@example.org https://ca.test/dir exec false");
        assert_eq!(cluster.acme(Some(&own), &keys(&[ACME_DIRECTORY])).unwrap().directory, LETS_ENCRYPT);
        assert_eq!(Settings::default().acme(None, &keys(&[])), None);
        let registry = cluster.registry("r.example", &keys(&["registries.r.example.insecure"])).unwrap();
        assert_eq!((registry.mirrors.join(" ").as_str(), registry.is_insecure), ("a.example b.example", false));
        assert_eq!(cluster.registry("example", &keys(&[])), None);
    }
}
