//! The definition that an app has in a [rehearsal](super::rehearsal), and what cannot be sealed.
//!
//! `apply` uses these rules, so a change of them needs a new cluster version.

use super::app::App;
use super::rollout::RolloutPolicy;
use crate::model::cluster::network::Egress;
use crate::model::cluster::notifier::Notify;
use crate::model::cluster::permissions::{Privilege, is_within, overlaps};
use crate::model::ids::{AppId, GroupId};
use crate::model::tasks::sandbox::OF_SERVERS;
use crate::model::tasks::way_out::WayOut;
use crate::model::tasks::written_paths::WrittenPaths;
use crate::model::time::Timestamp;
use crate::model::volumes::backup::BackupPolicy;
use crate::model::volumes::kept_data::OFF;
use std::collections::BTreeSet;

/// Programs of a node keep their sockets here, and a socket also takes requests in a mount that is read-only.
const WITH_SOCKETS: [&str; 3] = ["/run", "/var/run", "/tmp"];

/// The directories of sops-nix and agenix, which have no sockets.
const OF_SECRETS: [&str; 2] = ["/run/secrets", "/run/agenix"];

/// The first of the ports on which a copy listens in place of any free port of its node.
const FIRST_PORT: u16 = 30_000;

impl App {
    /// Why a copy of it could reach production or the outside: one sentence for each reason, with the remedy.
    pub fn obstacles_to_seal(&self) -> BTreeSet<String> {
        let (template, written) = (self.template(), WrittenPaths::with_data_of_app(self));
        let privileges = template.privileges();
        let writes = |path: &str| format!("a copy would write the node's {path}; keep that data in a volume");
        let has_sockets = |path: &str| {
            WITH_SOCKETS.iter().chain(OF_SERVERS).any(|other| overlaps(path, other))
                && !OF_SECRETS.iter().any(|other| is_within(path, other))
        };
        let of_privilege = |privilege: &Privilege| match privilege {
            Privilege::Writable(path) | Privilege::Volume { path, is_writable: true, .. } => Some(writes(path)),
            Privilege::Volume { path, .. } if has_sockets(path) => Some(WayOut::Path(path.clone()).to_string()),
            Privilege::Device { name, .. } => Some(format!("a copy would use the device {name}; remove that device")),
            _ => None,
        };
        let ways_out = template.ways_out(&privileges).map(|way| way.to_string());
        ways_out.chain(privileges.iter().filter_map(of_privilege)).chain(written.iter().map(writes)).collect()
    }

    /// Whether a rehearsal with this rule may have it.
    pub fn is_sealed(&self, egress: &Egress) -> bool {
        self.clone().sealed(egress) == *self && self.obstacles_to_seal().is_empty()
    }

    /// Its number of instances in a rehearsal. Instances with data of their own may only work together.
    pub fn instances_in_rehearsal(&self) -> u32 {
        let has_own_data = self.options.volumes.iter().any(|request| request.is_own() && !request.is_shared);
        if has_own_data { self.instances } else { self.instances.min(1) }
    }

    /// Its copy in the rehearsal with this group. `dependencies` include those of its groups.
    #[must_use]
    pub fn copy_in<'a>(&self, group: &GroupId, egress: &Egress, dependencies: impl Iterator<Item = &'a str>) -> App {
        let copy_of = |path: &str| format!("{group}{}", path.trim_end_matches('/'));
        let mut copy = App {
            id: self.id.below(group),
            instances: self.instances_in_rehearsal(),
            aliases: self.aliases.iter().map(|alias: &AppId| alias.below(group)).collect(),
            dependencies: dependencies.map(copy_of).collect(),
            rollout: RolloutPolicy { deadline: self.rollout.deadline, ..RolloutPolicy::default() },
            version: Timestamp::default(),
            ..self.clone()
        };
        copy.ports.iter_mut().for_each(|port| port.port = 0);
        // `of` only means the app's own group, however it is written.
        for of in copy.options.volumes.iter_mut().filter_map(|request| request.of.as_mut()) {
            let is_path = of.contains('/');
            if let Some(owner) = AppId::resolve(of, &self.id.group()).ok().filter(|_| is_path) {
                *of = copy_of(owner.as_str());
            }
        }
        copy.sealed(egress)
    }

    /// Removes all that leads to it from outside its group, and all that drover would do for it elsewhere.
    fn sealed(mut self, egress: &Egress) -> App {
        // Edges and other proxies find apps by their labels.
        self.labels.clear();
        self.ports.iter_mut().for_each(|port| port.labels.clear());
        self.routes.clear();
        (self.every_node, self.high_priority, self.require_ports) = (false, false, false);
        (self.notify, self.standby, self.rollout.keep_data) = (Notify::default(), None, Some(OFF));
        self.backup = BackupPolicy { is_off: !self.options.volumes.is_empty(), ..BackupPolicy::default() }.into();
        self.options.egress = self.options.network.is_some().then(|| egress.clone());
        if let Some(network) = &mut self.options.network {
            network.reachable_from.clear();
            network.unpublished = (0..network.mappings.len()).collect();
            for (mapping, free) in network.mappings.iter_mut().zip(FIRST_PORT..u16::MAX) {
                let port = [mapping.container_port, mapping.host_port].into_iter().find(|port| *port != 0);
                (mapping.container_port, mapping.host_port) = (port.unwrap_or(free), 0);
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::apps::app::Program;
    use crate::model::apps::rehearsal_path::group_of;
    use crate::model::cluster::network::{ClusterNetwork, Scope};
    use crate::model::tasks::container::{HostVolume, PortMapping};
    use crate::model::volumes::volume::VolumeRequest;

    fn web(edit: impl FnOnce(&mut App)) -> App {
        let mut app = App::new(AppId::parse("/shop/web").unwrap(), Program::Shell("web".into()));
        app.options.network = Some(ClusterNetwork::default());
        edit(&mut app);
        app
    }

    fn mount(app: &mut App, path: &str, is_writable: bool) {
        app.options.host_volumes = vec![HostVolume { container_path: "/in".into(), host_path: path.into(), is_writable }];
    }

    #[test]
    fn what_cannot_be_sealed_is_named() {
        for (app, expected) in [
            (web(|_| {}), None),
            (web(|app| mount(app, "/etc/ssl", false)), None),
            (web(|app| mount(app, "/run/secrets/shop", false)), None),
            (web(|app| app.options.network = None), Some("the network of its node")),
            (web(|app| mount(app, "/srv/shop", true)), Some("write the node's /srv/shop")),
            (web(|app| mount(app, "/run/postgresql", false)), Some("the node's /run/postgresql")),
            (web(|app| mount(app, "/var/spool/postfix", false)), Some("the node's /var/spool/postfix")),
            (web(|app| app.properties = [("ReadWritePaths".into(), "/srv".into())].into()), Some("write the node's /srv")),
            (web(|app| app.options.devices = [("fuse".into(), 1)].into()), Some("the device fuse")),
        ] {
            let found = app.obstacles_to_seal();
            assert_eq!(found.len(), usize::from(expected.is_some()), "{found:?}");
            assert!(found.iter().zip(expected).all(|(why, part)| why.contains(part)), "{found:?}");
        }
    }

    #[test]
    fn a_copy_has_nothing_of_production() {
        let app = web(|app| {
            let mapping = |host_port, container_port| PortMapping { host_port, container_port, protocol: "tcp".into() };
            app.options.network = Some(ClusterNetwork {
                mappings: vec![mapping(80, 8000), mapping(25, 0), mapping(0, 0)],
                reachable_from: vec![Scope::resolve("/", &GroupId::root()).unwrap()],
                ..ClusterNetwork::default()
            });
            let borrowed = |of: &str| VolumeRequest { of: Some(of.into()), ..VolumeRequest::default() };
            app.options.volumes = vec![borrowed("db"), borrowed("/shop/db")];
            (app.instances, app.labels) = (3, [("HAPROXY_GROUP".into(), "external".into())].into());
        });
        let egress = Egress::default();
        let copy = app.copy_in(&group_of("1a2b3c4d").unwrap(), &egress, ["/shop/db"].into_iter());
        let (network, db) = (copy.options.network.as_ref().unwrap(), "/rehearsal--1a2b3c4d/shop/db");
        assert_eq!((copy.id.as_str(), copy.instances), ("/rehearsal--1a2b3c4d/shop/web", 1));
        let ports: Vec<(u16, u16)> = network.mappings.iter().map(|one| (one.host_port, one.container_port)).collect();
        assert_eq!(ports, [(0, 8000), (0, 25), (0, 30_002)]);
        assert!((0..3).all(|index| !copy.has_host_port(index)) && network.reachable_from.is_empty() && copy.labels.is_empty());
        let owners: Vec<&str> = copy.options.volumes.iter().filter_map(|request| request.of.as_deref()).collect();
        assert_eq!(owners, ["db", db]);
        assert!(copy.dependencies.contains(db) && copy.backup.is_off);
        assert!(copy.is_sealed(&egress) && !app.is_sealed(&egress));
        assert!(!copy.is_sealed(&Egress { has_internet: true, ..Egress::default() }));
        assert_eq!(copy.template().scope(), "/shop/web", "nodes grant it what they grant the original");
    }
}
