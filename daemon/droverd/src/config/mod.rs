//! Reads and validates `drover.toml`; all errors are reported together. Each default is defined once: here, or in the `config`
//! module of its role.
//!
//! The file is optional. A role runs if the file has its table, or if this machine has an identity for it. The identity also
//! provides the name and addresses that the file does not set.

mod agent;
mod devices;
mod dns;
mod downloads;
mod edge;
mod images;
mod master;
mod network_of_node;
mod own_settings;
mod reader;
mod report;
#[cfg(test)]
mod tests;
mod upgrade;
mod values;

pub use drover_transport::configuration::ConfigurationReport;
use reader::ValidationError;

use drover_agent::{AgentConfig, ApiListen};
use drover_core::model::tasks::resources::Ports;
use drover_discovery::EdgeConfig;
use drover_discovery::dns::DnsConfig;
use drover_master::MasterConfig;
use drover_pki::{Identity, directory};
use reader::{Reader, text};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use values::absolute;

/// Default path of the configuration file.
pub const FILE: &str = "/etc/drover/drover.toml";

/// Default directory for persistent data.
pub const DATA_DIR: &str = "/var/lib/droverd";

/// The configuration of the daemon, from the file and from the identities of the machine.
#[derive(Debug, Clone)]
pub struct Config {
    /// Directory for persistent data, including the identities.
    pub data_dir: PathBuf,
    /// Set if the file has `[master]`, or if this machine has an identity as a master.
    pub master: Option<MasterConfig>,
    /// Set if the file has `[agent]`, or if this machine has an identity as an agent.
    pub agent: Option<AgentConfig>,
    /// Set if the file has `[edge]`. An edge is an agent, too.
    pub edge: Option<EdgeConfig>,
    /// The agent's DNS server. `None` if the file has `listen = "off"` in `[dns]`.
    pub dns: Option<DnsConfig>,
    /// What the daemons report of the file. `None` if they run without one.
    pub report: Option<ConfigurationReport>,
    /// Settings that are accepted but probably not intended, each with its key.
    pub warnings: Vec<String>,
}

/// The identity in a data directory, if there is one, or why it cannot be read.
pub type FoundIdentity = Result<Option<Identity>, drover_pki::Error>;

/// Values of the machine, for settings that the file leaves out.
pub struct Machine<'a> {
    /// Host name.
    pub host: &'a str,
    /// Reads the identity for a role from a data directory, as [`directory::identity`].
    pub identity: &'a dyn Fn(&Path, drover_pki::Role) -> FoundIdentity,
}

/// Why the configuration could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("{path} cannot be read")]
    Unreadable {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        #[source]
        source: std::io::Error,
    },
    /// The file is not valid TOML.
    #[error("{path} is not TOML: {message}")]
    NotToml {
        /// Path of the file.
        path: PathBuf,
        /// Message of the parser, with the position.
        message: String,
    },
    /// The file has invalid settings.
    #[error("{path} has {}", if errors.len() == 1 { "an error".to_owned() } else { format!("{} errors", errors.len()) })]
    Invalid {
        /// Path of the file.
        path: PathBuf,
        /// All errors.
        errors: Vec<ValidationError>,
    },
}

impl Config {
    /// Reads and validates `file`. Without it, reads [`FILE`] if that exists.
    ///
    /// # Errors
    /// The file cannot be read or is invalid; all invalid settings are reported together.
    pub fn load(file: Option<&Path>) -> Result<Self, ConfigError> {
        let path = file.unwrap_or(Path::new(FILE));
        let content = match drover_api::encoding::read_file(path) {
            Err(error) if error.kind() == ErrorKind::NotFound && file.is_none() => String::new(),
            read => read.map_err(|source| ConfigError::Unreadable { path: path.to_owned(), source })?,
        };
        Self::parse(&content, &Machine { host: &drover_agent::host_name(), identity: &directory::identity }, path)
    }

    /// Validates the content of a file. `path` is only used in error messages.
    ///
    /// # Errors
    /// As [`Config::load`].
    pub fn parse(content: &str, machine: &Machine<'_>, path: &Path) -> Result<Self, ConfigError> {
        let table: toml::Table = content
            .parse()
            .map_err(|error: toml::de::Error| ConfigError::NotToml { path: path.to_owned(), message: error.to_string() })?;
        let own_settings = (own_settings::of_master(&table), own_settings::of_agent(&table));
        let (mut errors, mut warnings) = (Vec::new(), Vec::new());
        let report = Some(report::report(table.clone(), &mut warnings));
        let mut reader = Reader::new(table, &mut errors, &mut warnings);
        let name = reader.optional("name", |value| {
            let name = text(value)?;
            drover_pki::identity::check_name(&name).map(|()| name).map_err(|bad| bad.to_string())
        });
        let data_dir = PathBuf::from(reader.value("data_dir", DATA_DIR.to_owned(), absolute));
        let identity = |role| (machine.identity)(&data_dir, role);
        let (as_master, as_agent) = (identity(drover_pki::Role::Master), identity(drover_pki::Role::Agent));
        // The directory of the package's master belongs to the account of the master, and the agent's unit may not read it.
        let hides_master = as_master.is_err();
        // Ignores identities that cannot be read. The role reports the error when it starts.
        let (as_master, as_agent) = (as_master.ok().flatten(), as_agent.ok().flatten());
        let name_in = |identity: &Option<Identity>| {
            name.clone().or_else(|| identity.as_ref().map(|identity| identity.name.clone())).unwrap_or(machine.host.to_owned())
        };
        let is_master = reader.has("master") || as_master.is_some();
        let is_agent = reader.has("agent") || as_agent.is_some();
        let advertised = as_master.as_ref().and_then(|identity| identity.advertise.as_deref());
        let mut master = reader.table("master", |reader| master::master(reader, &name_in(&as_master), advertised, &data_dir));
        let mut agent = reader.table("agent", |reader| agent::agent(reader, &name_in(&as_agent), &data_dir));
        (master.own_settings, agent.own_settings) = own_settings;
        let is_edge = reader.has("edge");
        let edge = reader.table("edge", edge::edge);
        let (has_dns_server, dns) = reader.table("dns", dns::dns);
        (agent.network.domain, agent.network.resolver_arguments) = (dns.domain.to_string(), dns.resolver_arguments());
        reader.finish();
        if !errors.is_empty() {
            return Err(ConfigError::Invalid { path: path.to_owned(), errors });
        }
        // An agent on another machine uses the masters in its identity.
        if agent.masters.is_empty() && is_master {
            agent.masters = vec![format!("127.0.0.1:{}", master.cluster_listen.port())];
        }
        // Otherwise the agent would take the port before the master does.
        if let Some(api) = master.loopback_api().filter(|_| is_master || hides_master)
            && (matches!(agent.api_listen, ApiListen::Default(_)) || agent.api_listen == ApiListen::At(api))
        {
            agent.api_listen = ApiListen::AtMaster(api);
        }
        agent.own_ports = own_ports(&master, is_edge.then_some(&edge), has_dns_server.then_some(&dns));
        Ok(Self {
            data_dir,
            master: is_master.then_some(master),
            agent: is_agent.then_some(agent),
            edge: is_edge.then_some(edge),
            dns: has_dns_server.then_some(dns),
            report,
            warnings,
        })
    }
}

/// The ports of the parts of drover that may start to listen after the agent.
fn own_ports(master: &MasterConfig, edge: Option<&EdgeConfig>, dns: Option<&DnsConfig>) -> Ports {
    let of_edge = edge.into_iter().flat_map(|edge| [edge.statistics, edge.acme_challenges]);
    let addresses = of_edge.chain([master.api_listen, Some(master.cluster_listen), dns.map(|dns| dns.listen)]).flatten();
    let web = edge.into_iter().flat_map(|edge| [edge.http_port, edge.https_port]).flatten();
    let single = addresses.map(|address| address.port()).chain(web).map(|port| (port, port));
    Ports::from_ranges(single.chain(edge.into_iter().flat_map(|edge| edge.ports.ranges().iter().copied())))
}
