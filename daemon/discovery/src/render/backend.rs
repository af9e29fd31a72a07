//! A backend with its instances, and the servers that HAProxy has for them.

use super::text::Text;
use drover_core::decide::services::labels::{InstanceProtocol, Mode};
use drover_core::decide::services::{HOLD_MAX, Services, Target, Ways};
use drover_core::model::ids::AppId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Fewest servers of a backend.
const SERVERS_MIN: usize = 8;

/// Address of unused servers.
pub(crate) const UNUSED_ADDRESS: &str = "127.0.0.1:1";

/// Name of the server that takes the requests of a backend while they are held.
pub(crate) const HOLD: &str = "hold";

/// How long a waiting room keeps a connection with TLS. HAProxy counts the handshake as a part of connecting, so that timeout must be longer,
/// for every instance. To keep it short, a hold is spread over HAProxy's four attempts, which are a second apart.
pub(crate) const HANDSHAKE_HOLD: Duration = Duration::from_secs(HOLD_MAX.as_secs() / 4);

/// The instances of one port of an app.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backend {
    /// Apps, each with its port. The first app defines how requests are handled. Further ones
    /// belong to the same deployment group.
    pub apps: Vec<(AppId, Target)>,
    /// For each of `apps`, how the instances of its versions are reached.
    pub(super) ways: Vec<Ways>,
    /// The protocol of the servers `s1`, `s2` and so on, and of [`HOLD`].
    pub(crate) protocol: InstanceProtocol,
    /// The protocols of other versions. Each has [servers of its own](server_prefix).
    pub(super) other_protocols: BTreeSet<InstanceProtocol>,
    pub(crate) mode: Mode,
    /// The address of its waiting room, while its requests are held.
    pub(crate) hold: Option<SocketAddr>,
    /// Whether routes lead to it, and not labels.
    pub(crate) is_route: bool,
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
    pub(super) text: String,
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

impl Backend {
    /// Its waiting room, for a server that speaks `protocol`.
    pub(crate) fn hold_for(&self, protocol: InstanceProtocol) -> Option<SocketAddr> {
        self.hold.filter(|_| protocol == self.protocol)
    }

    pub(super) fn add_servers(&self, text: &mut Text) {
        let options = |protocol| match protocol {
            InstanceProtocol::Http => "",
            // The health check only tests whether the node responds.
            InstanceProtocol::Https => " ssl verify none alpn h2,http/1.1 no-check-ssl",
            InstanceProtocol::H2 => " proto h2",
        };
        // The waiting room reads nothing while it waits, so it has no `tcp-ut`. It leads a connection to one instance, so none is kept.
        let (address, state) = self.hold.map_or((UNUSED_ADDRESS.to_owned(), " disabled"), |address| (address.to_string(), ""));
        let own = options(self.protocol);
        text.line(format_args!("server {HOLD} {address} backup no-check pool-max-conn 0 tcp-ut 0{own}{state}"));
        for &protocol in [&self.protocol].into_iter().chain(&self.other_protocols) {
            let (prefix, options) = (server_prefix(protocol, self.protocol), options(protocol));
            let Instances { ready, not_ready, .. } = self.instances.speaking(protocol);
            for (at, address) in ready.iter().enumerate() {
                text.line(format_args!("server {prefix}{} {address}{options}", at + 1));
            }
            let (used, servers) = (ready.len(), server_count(ready.len() + not_ready.len()));
            text.line(format_args!("server-template {prefix} {}-{servers} {UNUSED_ADDRESS}{options} disabled", used + 1));
        }
    }
}

impl Instances {
    pub(super) fn of(services: &Services, apps: &[(AppId, Target)], ways: &[Ways], is_route: bool) -> Self {
        let mut instances = Self::default();
        let found = apps.iter().zip(ways).filter_map(|((app, _), ways)| Some((services.apps.get(app)?, ways)));
        for (instance, ways) in found.flat_map(|(service, ways)| service.instances.values().map(move |one| (one, ways))) {
            // The instance may be of a version without this route or port.
            let Some(way) = ways.to(instance) else { continue };
            let Some(target) = instance.rerouted(way.target, is_route) else { continue };
            let Some(address) = instance.socket_for_edge(target, services.subnet.is_some()) else { continue };
            let addresses = if instance.takes_requests(target) { &mut instances.ready } else { &mut instances.not_ready };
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
