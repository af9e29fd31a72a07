//! The units of the name server of the node's tasks. systemd opens its sockets in the router's namespace. The process has no privilege, and
//! is in the node's namespace, where it reaches the node's name servers.

use super::daemons::{Daemon, after_router, identity, named, service};
use drover_core::node::unit::PropertyValue;
use drover_network::CLUSTER_NAMES_PORT;
use itertools::Itertools;
use std::net::Ipv4Addr;
use std::path::Path;

pub(super) const SOCKET: &str = "droverd-resolver.socket";
pub(super) const SERVICE: &str = "droverd-resolver.service";

/// Where it sees the directory with the services.
const VIEW: &str = "/run/drover-services";

/// What stays the same while the agent runs.
#[derive(Debug)]
pub(super) struct Resolver(Daemon);

impl Resolver {
    /// `services`: the directory with `services.json`. `arguments`: those that follow from `[dns]`.
    pub(super) fn new(droverd: &str, services: &Path, arguments: &[String]) -> Self {
        use PropertyValue as V;
        let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect_vec();
        let argv = [&texts(&[droverd, "resolver", "--services", &format!("{VIEW}/services.json")])[..], arguments].concat();
        let mut own = vec![
            ("BindReadOnlyPaths", V::Binds(vec![(services.to_string_lossy().into_owned(), VIEW.to_owned(), false)])),
            ("CapabilityBoundingSet", V::U64(0)),
            ("RestrictAddressFamilies", V::Filter(true, texts(&["AF_INET", "AF_INET6", "AF_UNIX"]))),
            ("SystemCallFilter", V::Filter(true, texts(&["@system-service"]))),
            ("ProtectProc", V::Text("invisible".to_owned())),
            ("LimitNOFILE", V::U64(4096)),
            ("LimitNOFILESoft", V::U64(4096)),
        ];
        let switches =
            ["DynamicUser", "MemoryDenyWriteExecute", "PrivateDevices", "ProtectControlGroups", "ProtectKernelTunables"];
        own.extend(switches.map(|name| (name, V::Bool(true))));
        let activated = Some((SERVICE, service("drover: name server of tasks", argv, own)));
        Self(Daemon { unit: SOCKET, properties: Vec::new(), activated, revision: identity(Path::new(droverd)) })
    }

    /// The units for a router with this address and network namespace.
    pub(super) fn at(&self, router: Ipv4Addr, namespace: &Path) -> Daemon {
        use PropertyValue as V;
        let sockets = [53, CLUSTER_NAMES_PORT].into_iter().cartesian_product(["Datagram", "Stream"]);
        let properties = named(vec![
            ("Description", V::Text("drover: name server of tasks".to_owned())),
            ("NetworkNamespacePath", V::Text(namespace.to_string_lossy().into_owned())),
            ("Listen", V::Pairs(sockets.map(|(port, kind)| (kind.to_owned(), format!("{router}:{port}"))).collect())),
            ("FreeBind", V::Bool(true)),
            after_router(),
            ("CollectMode", V::Text("inactive-or-failed".to_owned())),
        ]);
        Daemon { properties, revision: format!("{} {}", self.0.revision, identity(namespace)), ..self.0.clone() }
    }
}
