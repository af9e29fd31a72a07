//! What a definition can say about its container besides the image: the network, volumes, `privileged` and the options of
//! `docker run` (docs/reference/images.md).

mod parameters;
mod paths;
mod properties;

pub use parameters::{Parameter, RunOptions, parse_size};

use crate::model::cluster::permissions::{Privilege, is_within};
use crate::model::tasks::health::{AddressKind, Checks, PortRef};
use itertools::Itertools;
use parameters::OF_UNIT;
use paths::{check_path, check_target};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of volumes and of parameters of a container.
pub const ITEMS_MAX: usize = 64;

/// Maximum number of port mappings of a container. Each takes several rules of the node's firewall.
pub const PORT_MAPPINGS_MAX: usize = 128;

/// The directory of a node in which its operator mounts external volumes. drover creates nothing in it, so that a task never gets an
/// empty directory in place of its data.
pub const EXTERNAL_VOLUMES: &str = "/mnt/drover-external";

/// The options of a container. Any but the default need [`Feature::ContainerOptions`](crate::model::cluster::feature::Feature::ContainerOptions).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerOptions {
    /// Its network.
    pub network: Network,
    /// Files and directories that it gets from its node or from its sandbox.
    pub volumes: Vec<HostVolume>,
    /// Whether its root is root of the node, with all capabilities and devices.
    pub is_privileged: bool,
    /// Options of `docker run`, as in the definition. [`RunOptions`] has their meaning.
    pub parameters: Vec<Parameter>,
}

/// The network of a container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Network {
    /// That of its node.
    #[default]
    Host,
    /// Its own, with only a loopback interface.
    None,
    /// Its own, on a bridge of its node. An app has one mapping for each of its [`ports`](crate::model::apps::app::App::ports), in the
    /// same order and with the same protocol.
    Bridge(Vec<PortMapping>),
}

/// A port of the node that leads to a port of a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortMapping {
    /// The port of the node. In an app, 0 means any free one.
    pub host_port: u16,
    /// The port in the container. In an app, 0 means the same as on the node.
    pub container_port: u16,
    /// `tcp`, `udp` or `udp,tcp`.
    pub protocol: String,
}

/// A file or directory that is mounted in a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostVolume {
    /// Where the container sees it; relative: in the task's sandbox.
    pub container_path: String,
    /// Its path on the node; relative: in the task's sandbox.
    pub host_path: String,
    /// Whether the container may write it.
    pub is_writable: bool,
}

/// A part of [`ContainerOptions`] that has an error. Each dialect of the API has its own path for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OptionPart {
    /// The list of port mappings.
    PortMappings,
    /// The port mapping with this index.
    PortMapping(usize),
    /// The list of volumes.
    Volumes,
    /// The container path of the volume with this index.
    ContainerPath(usize),
    /// The host path of the volume with this index.
    HostPath(usize),
    /// The list of parameters.
    Parameters,
    /// The parameter with this index.
    Parameter(usize),
}

impl Network {
    /// Its port mappings; only a bridge has some.
    pub fn mappings(&self) -> &[PortMapping] {
        match self {
            Self::Bridge(mappings) => mappings,
            Self::Host | Self::None => &[],
        }
    }

    /// Fills in the ports that an app leaves open. `ports`: the host ports of its instance.
    pub(crate) fn assign(&mut self, ports: &[u16]) {
        let Self::Bridge(mappings) = self else { return };
        mappings.iter_mut().zip(ports).for_each(|(mapping, port)| mapping.assign(*port));
    }

    /// Mesos runs its checks in the container's network, so their port numbers are those of the container. drover checks from
    /// the node: this replaces each such number by the host port that leads to it.
    pub(crate) fn map_checks(&self, checks: &mut Checks) {
        for endpoint in checks.endpoints_mut().filter(|endpoint| endpoint.address != AddressKind::Node) {
            let is_checked = |mapping: &&PortMapping| {
                endpoint.port == PortRef::Number(mapping.container_port) && mapping.protocols().any(|name| name == "tcp")
            };
            if let Some(mapping) = self.mappings().iter().find(is_checked) {
                endpoint.port = PortRef::Number(mapping.host_port);
            }
        }
    }
}

impl PortMapping {
    /// Fills in the host port of an instance.
    pub(crate) fn assign(&mut self, host_port: u16) {
        self.host_port = host_port;
        if self.container_port == 0 {
            self.container_port = host_port;
        }
    }

    /// `tcp`, `udp` or both.
    pub fn protocols(&self) -> impl Iterator<Item = &str> {
        self.protocol.split(',')
    }
}

impl HostVolume {
    /// Whether one of the two is mounted at or in the other.
    pub fn overlaps(&self, other: &Self) -> bool {
        is_within(&self.container_path, &other.container_path) || is_within(&other.container_path, &self.container_path)
    }

    /// Whether it is in [`EXTERNAL_VOLUMES`].
    pub fn is_external(&self) -> bool {
        is_within(&self.host_path, EXTERNAL_VOLUMES)
    }

    /// The permission that it needs from the node; `None`: it is in the sandbox. `workload` is the
    /// [scope](crate::model::tasks::template::Template::scope) of the task.
    pub fn privilege(&self, workload: &str) -> Option<Privilege> {
        self.host_path.starts_with('/').then(|| Privilege::Volume {
            path: format!("/{}", self.host_path.trim_matches('/')),
            is_writable: self.is_writable,
            workload: workload.to_owned(),
        })
    }
}

impl ContainerOptions {
    /// Whether a parameter stands for a property of the unit.
    pub(crate) fn has_properties(&self) -> bool {
        self.parameters.iter().any(|one| OF_UNIT.contains(&one.key.as_str()))
    }

    /// Moves such parameters to `unit`, whose own properties win. `mem_bytes`: the memory of the container.
    pub fn move_properties(&mut self, unit: &mut BTreeMap<String, String>, mem_bytes: u64) {
        let all = &self.parameters;
        for (name, value) in
            all.iter().take(ITEMS_MAX).rev().filter_map(|one| properties::of(one, all, mem_bytes).ok()).flatten()
        {
            unit.entry(name).or_insert(value);
        }
        self.parameters.retain(|one| !OF_UNIT.contains(&one.key.as_str()));
    }

    /// Whether the definition has no options.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns all errors, each with what to do.
    pub fn check(&self) -> Vec<(OptionPart, String)> {
        let mut errors = Vec::new();
        let lists = [
            (OptionPart::PortMappings, self.network.mappings().len(), PORT_MAPPINGS_MAX),
            (OptionPart::Volumes, self.volumes.len(), ITEMS_MAX),
            (OptionPart::Parameters, self.parameters.len(), ITEMS_MAX),
        ];
        for (part, count, most) in lists.into_iter().filter(|(_, count, most)| count > most) {
            errors.push((part, format!("must have at most {most} entries, and has {count}")));
        }
        let mut host_ports = BTreeSet::new();
        for (index, mapping) in self.network.mappings().iter().enumerate() {
            if !["tcp", "udp", "udp,tcp", "tcp,udp"].contains(&mapping.protocol.as_str()) {
                errors.push((OptionPart::PortMapping(index), "must have the protocol tcp, udp or udp,tcp".to_owned()));
            } else if mapping.host_port != 0 && !mapping.protocols().all(|name| host_ports.insert((mapping.host_port, name))) {
                errors.push((OptionPart::PortMapping(index), "must not have the host port of another mapping".to_owned()));
            }
        }
        let mut targets = BTreeSet::new();
        for (index, HostVolume { container_path, host_path, .. }) in self.volumes.iter().enumerate() {
            errors.extend(check_path(host_path).err().map(|why| (OptionPart::HostPath(index), why)));
            let target =
                check_target(container_path).and_then(|()| match targets.insert(container_path.trim_end_matches('/')) {
                    true => Ok(()),
                    false => Err("must not be the path of another volume".to_owned()),
                });
            errors.extend(target.err().map(|why| (OptionPart::ContainerPath(index), why)));
        }
        let of_parameters = self.run_options().err().into_iter().flatten();
        errors.extend(of_parameters.map(|(index, why)| (OptionPart::Parameter(index), why)));
        for (index, one) in self.parameters.iter().enumerate().take(ITEMS_MAX) {
            errors.extend(properties::of(one, &self.parameters, 0).err().map(|why| (OptionPart::Parameter(index), why)));
        }
        errors
    }

    /// The meaning of its parameters.
    ///
    /// # Errors
    /// The index of each parameter that is invalid or not supported, with what to do.
    pub fn run_options(&self) -> Result<RunOptions, Vec<(usize, String)>> {
        RunOptions::parse(&self.parameters, self.network != Network::Host, self.is_privileged)
    }

    /// The privileges that its node must grant. `workload` is the [scope](crate::model::tasks::template::Template::scope) of the task.
    pub fn privileges(&self, workload: &str) -> Vec<Privilege> {
        let volumes = self.volumes.iter().filter_map(|volume| volume.privilege(workload));
        // The container may be on the cluster network, which these options do not show.
        let options = || RunOptions::parse(&self.parameters, true, false).unwrap_or_default();
        let rights: Vec<Privilege> = match self.is_privileged {
            true => vec![Privilege::Container { workload: workload.to_owned() }],
            false => options().capabilities_to_grant().map(Privilege::Capability).collect_vec(),
        };
        volumes.chain(rights).collect_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn volume(container_path: &str, host_path: &str) -> HostVolume {
        HostVolume { container_path: container_path.into(), host_path: host_path.into(), is_writable: true }
    }

    fn mapping(host_port: u16, container_port: u16, protocol: &str) -> PortMapping {
        PortMapping { host_port, container_port, protocol: protocol.into() }
    }

    #[test]
    fn all_errors_are_returned_with_their_part() {
        let mappings = [(0, "tcp"), (0, "tcp"), (53, "tcp"), (53, "udp"), (53, "udp,tcp"), (1, "sctp")];
        let volumes = [("/a", "/srv/a/"), ("/a/", "logs"), ("/", "/srv/../etc"), ("/proc/sys", "//etc"), ("b", "")];
        let options = ContainerOptions {
            network: Network::Bridge(mappings.map(|(port, protocol)| mapping(port, 80, protocol)).into()),
            volumes: volumes.map(|(inside, outside)| volume(inside, outside)).into(),
            parameters: vec![Parameter { key: "pid".into(), value: "host".into() }],
            is_privileged: false,
        };
        let parts: Vec<_> = options.check().into_iter().map(|(part, _)| format!("{part:?}")).collect();
        let expect = "PortMapping(4) PortMapping(5) ContainerPath(1) HostPath(2) ContainerPath(2) HostPath(3) ContainerPath(3) \
                      HostPath(4) Parameter(0)";
        assert_eq!(parts.join(" "), expect);
    }

    #[test]
    fn only_what_reaches_the_node_needs_its_permission() {
        let add = |name: &str| Parameter { key: "cap-add".into(), value: name.into() };
        let sysctl = Parameter { key: "sysctl".into(), value: "net.a=1".into() };
        let mut options = ContainerOptions {
            volumes: vec![volume("/a", "/srv/a/"), volume("/b", "logs")],
            parameters: vec![add("CHOWN"), add("ipc_lock"), add("NET_ADMIN"), sysctl],
            ..ContainerOptions::default()
        };
        let of_volume = Privilege::Volume { path: "/srv/a".into(), is_writable: true, workload: "/web".into() };
        assert_eq!(options.privileges("/web"), [of_volume.clone(), Privilege::Capability("CAP_NET_ADMIN".into())]);
        options.is_privileged = true;
        assert_eq!(options.privileges("/web"), [of_volume, Privilege::Container { workload: "/web".into() }]);
    }
}
