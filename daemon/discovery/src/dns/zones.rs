//! Resolves names with the cluster's services. Does no I/O.
//!
//! | Name | Resolves to |
//! |---|---|
//! | `web.shop.drover.internal` | the address of `/shop/web`, or its ready instances |
//! | `_http._tcp.web.shop.drover.internal` | its ready instances, with the host ports for the port named `http`; `_0` is the app's first port |
//! | `_all.web.shop.drover.internal` | all its instances; `_http._tcp._all.web.shop.drover.internal` with ports |
//! | `1b4e28ba-….web.shop.drover.internal` | one instance, whatever its state; SRV records contain such names |
//! | `web-0.shop.drover.internal` | the instance with this number, whatever its state |
//! | `edge.drover.internal` | the edges |
//! | `leader.drover.internal` | the leader |
//! | `n1.node.drover.internal` | a node, by its host name; there is a PTR record for its address |
//! | `web-shop.marathon.mesos` | the ready instances, as in mesos-dns |
//! | `_web-shop._tcp.marathon.mesos` | the same, with all their host ports; `_http._web-shop._tcp.marathon.mesos` has one port |
//! | `web.shop.marathon.mesos` | the same |
//! | `web-shop.marathon.slave.mesos` | their nodes; the other names of apps also exist below `slave`, with published ports |
//! | `leader.mesos`, `master.mesos`, `master0.mesos`, `marathon.mesos`, `chronos.mesos` | the leader |
//! | `_leader._tcp.mesos`, `_master._tcp.mesos`, `_framework._tcp.marathon.mesos` | the leader, with the port of the API |
//! | `slave.mesos` | all nodes |
//!
//! The node may have only some of the services. So each lookup is recorded, and the caller asks for what is missing.
//!
//! `edge`, `leader` and `node` are reserved: they take precedence over apps with these names.
//!
//! An instance on the cluster network has its own address and ports for clients on that network. Other clients get its node's address
//! and its published ports, and nothing if it has none.
//!
//! A task searches a short name in several domains, and must stop at the nearest app. musl stops at an empty response. glibc needs a
//! record, so it gets an [alias](ALIAS). Go needs an address, so it gets one that refuses it if it would find another app.

use drover_core::decide::services::{
    InstanceState, Service, ServiceInstance, ServiceNode, ServicePort, Services, Target, TaskAddress, Topic, dns_name,
    mesos_label, node_name,
};
use drover_core::model::ids::{AppId, TaskId};
use hickory_proto::rr::rdata::{CNAME, PTR, SOA, SRV};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// How long a response may be cached, in seconds. Short, because most clients are on the same machine, where queries are cheap,
/// and because clients should soon stop using terminated instances.
const TTL: u32 = 1;

/// Maximum number of addresses or ports in a response. If there are more, each response has a different selection.
const RECORDS_MAX: usize = 1000;

/// With this label before it, a name has the same addresses. It is no host name, so musl does not take it for the canonical one.
const ALIAS: &str = "_address";

/// The zones, and the services from which they are derived.
pub(super) struct Zones {
    domain: Name,
    /// The zone of mesos-dns.
    mesos: Option<Name>,
    /// Port of the masters' HTTP API.
    api_port: u16,
    services: Arc<Services>,
    /// Apps by name, starting from the root (`shop.web`), so that the apps of a group are adjacent.
    apps: BTreeMap<String, Vec<AppId>>,
    /// Apps by the task name of mesos-dns, `web-shop`. There are none for a name such as `shop`, which only has names below it.
    tasks: BTreeMap<String, Vec<AppId>>,
    /// Addresses of nodes by host name, starting from the root (`org.example.n2`).
    nodes: BTreeMap<String, BTreeSet<IpAddr>>,
    /// Host names of nodes, by address.
    hosts: BTreeMap<IpAddr, BTreeSet<String>>,
    /// The tasks on the cluster network, by address.
    tasks_at: BTreeMap<Ipv4Addr, TaskId>,
    /// Whether the client reaches the cluster network.
    is_on_network: bool,
    /// The address of the client, if it is a task.
    task: Option<Ipv4Addr>,
    /// What the last response depends on, and whether the services have something for it.
    lookups: RefCell<BTreeMap<Topic, bool>>,
}

/// The response to a query.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// The name does not belong to any of the zones.
    Refused,
    /// Neither the name nor a name below it exists.
    NoSuchName {
        /// SOA record of the zone.
        authority: Record,
    },
    /// The name exists.
    Found {
        /// Records of the requested type; may be empty.
        records: Vec<Record>,
        /// Records that the client is likely to need next.
        additional: Vec<Record>,
        /// SOA record of the zone.
        authority: Record,
    },
}

/// The result of resolving a name.
enum Resolution<'a> {
    /// The name has no records, but there are names below it.
    Suffix,
    Addresses(BTreeSet<IpAddr>),
    Ports(Vec<HostPort<'a>>),
    /// A port without instances, at which the search of a task must end.
    Unavailable,
    /// The HTTP API of the leader.
    Api,
}

struct HostPort<'a> {
    app: &'a AppId,
    task: &'a TaskId,
    address: IpAddr,
    port: u16,
    /// Whether the name of the instance resolves to another address.
    needs_node_name: bool,
}

#[derive(Clone, Copy)]
enum Protocol {
    Tcp,
    Udp,
}

impl Zones {
    pub(super) fn new(domain: Name, mesos: Option<Name>, api_port: u16) -> Self {
        let (apps, tasks, nodes, hosts, tasks_at) = Default::default();
        Self {
            domain,
            mesos,
            api_port,
            services: Arc::default(),
            apps,
            tasks,
            nodes,
            hosts,
            tasks_at,
            is_on_network: false,
            task: None,
            lookups: RefCell::default(),
        }
    }

    /// Sets whether the client of the next queries reaches the cluster network.
    pub(super) fn set_client_on_network(&mut self, is_on_network: bool) {
        self.is_on_network = is_on_network;
    }

    /// Sets the task that sends the next queries.
    pub(super) fn set_task(&mut self, address: Ipv4Addr) {
        (self.is_on_network, self.task) = (true, Some(address));
    }

    /// Replaces the services. Only updates the indexes if the set of apps or the nodes have changed.
    pub(super) fn set_services(&mut self, services: &Arc<Services>) {
        if Arc::ptr_eq(&self.services, services) {
            return;
        }
        let before = std::mem::replace(&mut self.services, Arc::clone(services));
        for (task, old, new) in services.addresses.changes_since(&before.addresses) {
            if let Some(old) = old.filter(|old| self.tasks_at.get(&old.address) == Some(task)) {
                self.tasks_at.remove(&old.address);
            }
            self.tasks_at.extend(new.map(|new| (new.address, task.clone())));
        }
        if before.nodes != services.nodes {
            (self.nodes, self.hosts) = Default::default();
            for node in services.nodes.values() {
                self.nodes.entry(node_name(&node.name)).or_default().insert(node.address);
                self.hosts.entry(node.address).or_default().insert(node.name.to_ascii_lowercase());
            }
        }
        if before.apps.keys().eq(services.apps.keys()) && aliases(&before).eq(aliases(services)) {
            return;
        }
        (self.apps, self.tasks) = Default::default();
        for app in services.apps.keys() {
            self.apps.entry(dns_name(app)).or_default().push(app.clone());
            if let Some(label) = mesos_label(app) {
                // `web.shop` means the same as `web-shop`, so there is a name below `shop`.
                for (at, _) in label.match_indices('-') {
                    self.tasks.entry(label[at + 1..].to_owned()).or_default();
                }
                self.tasks.entry(label).or_default().push(app.clone());
            }
        }
        for (alias, app) in aliases(services).filter(|(alias, _)| !services.apps.contains_key(*alias)) {
            self.apps.entry(dns_name(alias)).or_default().push(app.clone());
        }
    }

    /// Returns the topics of the responses since the last call, and whether the services have something for each.
    pub(super) fn take_lookups(&mut self) -> BTreeMap<Topic, bool> {
        self.lookups.take()
    }

    /// Records a lookup. Returns whether the cluster has something for it.
    fn look_up(&self, topic: Topic, is_found: bool) -> bool {
        let exists = is_found || self.services.topics.get(&topic) == Some(&true);
        self.lookups.borrow_mut().insert(topic, exists);
        exists
    }

    /// The same for a topic of nodes. A copy with all nodes needs no question about a missing one.
    fn look_up_node(&self, topic: Topic, is_found: bool) -> bool {
        (is_found || !self.services.covers(&Topic::nodes())) && self.look_up(topic, is_found)
    }

    fn apps_named(&self, labels: &[&str]) -> Option<&Vec<AppId>> {
        let name = join_from_root(labels);
        let (topic, apps) = (Topic::app(&name), self.apps.get(&name));
        // The copy may lack other apps with this alias, or the one that has it as its name.
        let is_found = apps.is_some_and(|apps| self.services.covers(&topic) || apps.iter().any(|app| dns_name(app) == name));
        self.look_up(topic, is_found);
        apps
    }

    /// The apps with a task name of mesos-dns. There are none if it only has names below it.
    fn apps_labelled(&self, label: &str) -> Option<&[AppId]> {
        let (topic, apps) = (Topic::mesos(label), self.tasks.get(label).map(Vec::as_slice));
        let has_any = apps.is_some_and(|apps| !apps.is_empty());
        // The copy may lack other apps with this label.
        if self.look_up(topic.clone(), has_any && self.services.covers(&topic)) || has_any {
            return apps;
        }
        self.look_up(topic.below(), apps.is_some()).then_some(&[])
    }

    fn has_node(&self, labels: &[&str]) -> bool {
        let name = join_from_root(labels);
        self.look_up_node(Topic::node(&name), self.nodes.contains_key(&name))
    }

    fn has_node_at(&self, address: IpAddr) -> bool {
        self.look_up_node(Topic::node_at(address), self.hosts.contains_key(&address))
    }

    /// Responds to a query. `rotation` is an arbitrary number that selects the first record.
    pub(super) fn answer(&self, name: &Name, kind: RecordType, rotation: usize) -> Answer {
        if let Some(host) = self.host_at(name).filter(|_| kind == RecordType::PTR) {
            return host;
        }
        let below = |zone| labels_below(zone, name);
        let mut may_be_searched = false;
        let (zone, resolution) = match (below(&self.domain), self.mesos.as_ref().and_then(|zone| Some((zone, below(zone)?)))) {
            (Some(mut labels), _) => {
                if labels.first().is_some_and(|label| label == ALIAS) {
                    labels.remove(0);
                } else {
                    may_be_searched = self.task.is_some() && matches!(kind, RecordType::A | RecordType::AAAA);
                }
                let resolve = |labels: &[String]| self.in_domain(&labels.iter().map(String::as_str).collect::<Vec<_>>());
                // The name of a service of Compose can have a `_` where the id of its app has a `-`.
                let with_hyphens = || labels.iter().map(|label| label.replace('_', "-")).collect::<Vec<_>>();
                (&self.domain, resolve(&labels).or_else(|| resolve(&with_hyphens())))
            }
            (None, Some((zone, labels))) => (zone, self.in_mesos(&labels.iter().map(String::as_str).collect::<Vec<_>>())),
            (None, None) => return Answer::Refused,
        };
        let authority = authority(zone);
        let Some(resolution) = resolution else { return Answer::NoSuchName { authority } };
        let is_requested = |record: &Record| kind == RecordType::ANY || kind == record.record_type();
        let (mut records, mut additional) = (Vec::new(), Vec::new());
        match resolution {
            Resolution::Addresses(addresses) => {
                let all = addresses.into_iter().map(|address| address_record(name, address));
                records = select(all.filter(is_requested).collect(), rotation);
                if records.is_empty()
                    && may_be_searched
                    && let Ok(alias) = name.prepend_label(ALIAS.as_bytes())
                {
                    records.push(Record::from_rdata(name.clone(), TTL, RData::CNAME(CNAME(alias))));
                }
            }
            Resolution::Ports(ports) if matches!(kind, RecordType::SRV | RecordType::ANY) => {
                (records, additional) = select(ports, rotation).iter().filter_map(|port| self.port_records(name, port)).unzip();
            }
            Resolution::Api if matches!(kind, RecordType::SRV | RecordType::ANY) => {
                let leader = zone.prepend_label("leader").ok().zip(self.services.leader);
                (records, additional) =
                    leader.map(|(target, address)| srv_records(name, target, address, self.api_port)).into_iter().unzip();
            }
            // RFC 2782 gives the target `.` this meaning.
            Resolution::Unavailable if kind == RecordType::SRV => {
                records.push(Record::from_rdata(name.clone(), TTL, RData::SRV(SRV::new(0, 0, 0, Name::root()))));
            }
            Resolution::Suffix | Resolution::Ports(_) | Resolution::Unavailable | Resolution::Api => {}
        }
        if name == zone && is_requested(&authority) {
            records.push(authority.clone());
        }
        Answer::Found { records, additional, authority }
    }

    /// Whether the task finds a name such as `db.shop.` in one of its search domains, after it has tried the name as it is.
    pub(super) fn is_found_by_search(&self, name: &str) -> bool {
        let task = self.task.and_then(|address| self.services.addresses.get(self.tasks_at.get(&address)?));
        let group = task.map(|task| task.scope.group());
        let mut domain = self.domain.to_ascii();
        let mut names = vec![format!("{name}{domain}")];
        for segment in group.iter().flat_map(|group| group.as_str().split('/')).filter(|segment| !segment.is_empty()) {
            domain = format!("{segment}.{domain}");
            names.push(format!("{name}{domain}"));
        }
        let mut names = names.iter().filter_map(|name| Name::from_ascii(name).ok());
        let is_found = names.any(|name| matches!(self.answer(&name, RecordType::A, 0), Answer::Found { .. }));
        // No response depends on them.
        self.lookups.borrow_mut().clear();
        is_found
    }

    /// Resolves a name in the domain. `labels` are those before the domain.
    fn in_domain(&self, labels: &[&str]) -> Option<Resolution<'_>> {
        match labels {
            [] | ["node"] => Some(Resolution::Suffix),
            ["edge"] => Some(self.edges()),
            ["leader"] => Some(self.leader()),
            [name @ .., "node"] if self.has_node(name) => {
                self.nodes.get(&join_from_root(name)).cloned().map(Resolution::Addresses)
            }
            ["_tcp" | "_udp", app @ ..] => self.find_apps(app).map(|_| Resolution::Suffix),
            [port, protocol @ ("_tcp" | "_udp"), app @ ..] => {
                let (apps, is_all) = self.find_apps(app)?;
                let port = port.strip_prefix('_')?;
                let ports = self.ports(apps, is_all, self.is_on_network, |ports| {
                    find_port(ports, port, Protocol::of(protocol)).into_iter().collect()
                });
                let has_any = matches!(&ports, Some(Resolution::Ports(ports)) if !ports.is_empty());
                if !has_any && self.hides_another(app) { Some(Resolution::Unavailable) } else { ports }
            }
            _ => match self.named(labels) {
                Some(addresses) if addresses.is_empty() && self.hides_another(labels) => {
                    Some(Resolution::Addresses(self.refusing()))
                }
                Some(addresses) => Some(Resolution::Addresses(addresses)),
                None => self.is_suffix(labels).then_some(Resolution::Suffix),
            },
        }
    }

    /// The addresses of the app or the instance with this name.
    fn named(&self, labels: &[&str]) -> Option<BTreeSet<IpAddr>> {
        match self.find_apps(labels) {
            Some((apps, false)) if self.is_on_network => {
                Some(self.services_of(apps).flat_map(|(app, service)| self.app_on_network(app, service)).collect())
            }
            Some((apps, is_all)) => Some(self.addresses(apps, is_all, self.is_on_network)),
            None => {
                let by_id = self.instance(labels).map(|instance| BTreeSet::from_iter(address_of(instance, self.is_on_network)));
                if by_id.is_some() {
                    // No app has the name of an instance, and there are too many to ask for each.
                    self.lookups.borrow_mut().remove(&Topic::app(&join_from_root(labels)));
                }
                let found = by_id.or_else(|| self.numbered_instance(labels))?;
                // The response does not wait for an app that might have the instance's name.
                self.lookups.borrow_mut().values_mut().for_each(|is_found| *is_found = true);
                Some(found)
            }
        }
    }

    /// What the name of an app gives a client on the cluster network.
    fn app_on_network(&self, app: &AppId, service: &Service) -> Vec<IpAddr> {
        let ready = || instances(service, false).map(|(_, instance)| instance);
        let (name, has_none) = (self.services.names.get(app), ready().next().is_none());
        match self.client_in(app) {
            // It may listen on the name of its app, or check itself there.
            Some(own) if name.is_some_and(|name| name.is_single) => return vec![own.address.into()],
            // All get the same response. An instance that only found itself might found a cluster of its own.
            Some(_) if has_none => return self.launched(app).map(|task| task.address.into()).collect(),
            None if has_none && self.may_be_instance(app) => return self.on_nodes(app).map(|(node, _)| node).collect(),
            _ => {}
        }
        // The address of an app does not lead to instances of a version in another network.
        let stable =
            name.filter(|name| has_none || (name.is_stable && ready().any(|instance| instance.cluster_address().is_some())));
        match stable.and_then(|name| name.address) {
            Some(address) => vec![address.into()],
            None => ready().filter_map(|instance| address_of(instance, true)).collect(),
        }
    }

    /// The client, if it is an instance of this app on the cluster network.
    fn client_in(&self, app: &AppId) -> Option<&TaskAddress> {
        self.services.addresses.get(self.tasks_at.get(&self.task?)?).filter(|task| is_instance_of(task, app))
    }

    /// Whether the client may be an instance of this app. The programs in a node's network all have one address.
    fn may_be_instance(&self, app: &AppId) -> bool {
        let subnet = self.services.subnet.filter(|subnet| self.task == Some(subnet.node()));
        let is_own = |node: &&ServiceNode| node.peer.as_ref().map(|peer| peer.subnet) == subnet;
        let node = subnet.and_then(|_| self.services.nodes.values().find(is_own));
        self.client_in(app).is_some() || node.is_some_and(|node| self.on_nodes(app).any(|(address, _)| address == node.address))
    }

    /// The instances of an app outside the cluster network, also before they have started: the address of the node, and the number.
    fn on_nodes(&self, app: &AppId) -> impl Iterator<Item = (IpAddr, Option<u32>)> {
        let started = self.services.apps.get(app).into_iter().flat_map(|service| service.instances.values());
        let started =
            started.filter(|instance| instance.cluster_address().is_none() && instance.state != InstanceState::Draining);
        let starting = self.services.names.get(app).into_iter().flat_map(|name| name.starting.iter().copied());
        started.map(|instance| (instance.address, instance.number)).chain(starting)
    }

    /// Whether the client is a task, and its search could continue with an app or an instance of a group further up.
    fn hides_another(&self, labels: &[&str]) -> bool {
        self.task.is_some() && further_up(labels).any(|other| self.named(&other).is_some())
    }

    /// For a task, an address that refuses it.
    fn refusing(&self) -> BTreeSet<IpAddr> {
        self.task.and(self.services.subnet).map(|subnet| IpAddr::V4(subnet.refusing())).into_iter().collect()
    }

    /// Resolves a name in the domain of mesos-dns. `labels` are those before the domain.
    fn in_mesos(&self, labels: &[&str]) -> Option<Resolution<'_>> {
        match labels {
            [] | ["_tcp" | "_udp"] | ["_tcp", "chronos"] | ["marathon", "slave"] => Some(Resolution::Suffix),
            ["leader" | "master" | "master0" | "marathon" | "chronos"] => Some(self.leader()),
            ["_leader" | "_master", "_tcp" | "_udp"] => Some(Resolution::Api),
            // An app with the name `framework` takes precedence.
            ["_framework", "_tcp", "marathon"] if self.apps_labelled("framework").is_none() => Some(Resolution::Api),
            ["_framework", "_tcp", "chronos"] => Some(Resolution::Api),
            ["slave"] => Some(self.nodes(Topic::nodes(), |_| true)),
            [app @ .., "marathon"] => self.in_marathon(app, self.is_on_network),
            [app @ .., "marathon", "slave"] => self.in_marathon(app, false),
            _ => None,
        }
    }

    /// Resolves the name of an app in the domain of mesos-dns. `labels` are those before `marathon`.
    fn in_marathon(&self, labels: &[&str], is_direct: bool) -> Option<Resolution<'_>> {
        let apps = |task: &[&str]| self.apps_labelled(&task.join("-"));
        let [service @ .., protocol @ ("_tcp" | "_udp")] = labels else {
            // `web.shop` means the same as `web-shop`.
            return Some(Resolution::Addresses(self.addresses(apps(labels)?, false, is_direct)));
        };
        let (port, task) = match service {
            [] => return Some(Resolution::Suffix),
            [port, task @ ..] if task.first().is_some_and(|task| task.starts_with('_')) => {
                (Some(port.strip_prefix('_')?), task)
            }
            // `_web.shop._tcp` is below `shop._tcp`.
            task if !task[0].starts_with('_') && apps(task).is_some() => return Some(Resolution::Suffix),
            task => (None, task),
        };
        let apps = self.apps_labelled(task.join("-").strip_prefix('_')?)?;
        self.ports(apps, false, is_direct, |ports| match port {
            Some(port) => find_port(ports, port, Protocol::of(protocol)).into_iter().collect(),
            None => ports_for(ports, Protocol::of(protocol)).collect(),
        })
    }

    fn leader(&self) -> Resolution<'_> {
        Resolution::Addresses(self.services.leader.into_iter().collect::<BTreeSet<_>>())
    }

    /// The edges whose HAProxy is running. If there are none, all edges, because clients handle a refused connection better
    /// than a missing name.
    fn edges(&self) -> Resolution<'_> {
        let is_any_up = self.services.nodes.values().any(|node| node.is_edge && !node.is_down);
        self.nodes(Topic::edges(), |node| node.is_edge && !(node.is_down && is_any_up))
    }

    fn nodes(&self, topic: Topic, is_wanted: impl Fn(&ServiceNode) -> bool) -> Resolution<'_> {
        let has_all = self.look_up(topic, self.services.covers(&Topic::nodes()));
        let wanted = self.services.nodes.values().filter(|node| has_all && is_wanted(node));
        Resolution::Addresses(wanted.map(|node| node.address).collect::<BTreeSet<_>>())
    }

    /// The PTR records of a name below `arpa`.
    fn host_at(&self, name: &Name) -> Option<Answer> {
        let address = name.parse_arpa_name().ok().filter(|found| found.prefix_len() == found.max_prefix_len())?.addr();
        let authority = authority(&self.domain);
        let names = match address {
            _ if self.has_node_at(address) => self.node_names(address).collect(),
            // Other servers do not know these addresses, and servers that look up their clients would wait for them.
            IpAddr::V4(address) if self.services.network?.range.contains(address) => match self.instance_name_at(address) {
                Some(name) => vec![name],
                None => return Some(Answer::NoSuchName { authority }),
            },
            _ => return None,
        };
        let records = names.into_iter().map(|host| Record::from_rdata(name.clone(), TTL, RData::PTR(PTR(host)))).collect();
        Some(Answer::Found { records, additional: Vec::new(), authority })
    }

    fn node_names(&self, address: IpAddr) -> impl Iterator<Item = Name> {
        let name = |host: &String| Name::from_ascii(format!("{host}.node")).ok()?.append_domain(&self.domain).ok();
        self.hosts.get(&address).into_iter().flatten().filter_map(name)
    }

    fn instance_name_at(&self, address: Ipv4Addr) -> Option<Name> {
        self.look_up(Topic::task_at(address.into()), self.tasks_at.contains_key(&address));
        let task = self.tasks_at.get(&address)?;
        let (app, service) = self.services.apps.get_key_value(self.services.addresses.get(task)?.scope.as_str())?;
        self.instance_name(app, task).filter(|_| service.instances.contains_key(task))
    }

    /// `None` if the app's id has a label that is too long for the DNS.
    fn instance_name(&self, app: &AppId, task: &TaskId) -> Option<Name> {
        let name = dns_name(app);
        let labels = std::iter::once(task.as_str().rsplit('.').next()?).chain(name.rsplit('.'));
        Name::from_labels(labels.map(str::as_bytes)).ok()?.append_domain(&self.domain).ok()
    }

    /// The apps with this name, and whether the name includes instances that are not ready.
    fn find_apps(&self, labels: &[&str]) -> Option<(&[AppId], bool)> {
        let (labels, is_all) = match labels {
            ["_all", app @ ..] => (app, true),
            _ => (labels, false),
        };
        self.apps_named(labels).map(|apps| (apps.as_slice(), is_all))
    }

    /// Whether there are names of apps or nodes below this name.
    fn is_suffix(&self, labels: &[&str]) -> bool {
        let has_nodes =
            |name: &[&str]| self.look_up_node(Topic::node(&join_from_root(name)).below(), has_names_below(&self.nodes, name));
        matches!(labels, [name @ .., "node"] if has_nodes(name))
            || self.look_up(Topic::app(&join_from_root(labels)).below(), has_names_below(&self.apps, labels))
    }

    fn instance(&self, labels: &[&str]) -> Option<&ServiceInstance> {
        let (instance_id, app) = labels.split_first()?;
        let task = |app: &AppId| TaskId::of_app(app, instance_id);
        self.services_of(self.apps_named(app)?).find_map(|(app, service)| service.instances.get(&task(app)))
    }

    /// The number is a part of the first label, because musl only searches for names without a dot.
    fn numbered_instance(&self, labels: &[&str]) -> Option<BTreeSet<IpAddr>> {
        let (first, group) = labels.split_first()?;
        let (name, digits) = first.rsplit_once('-')?;
        let number = digits.parse::<u32>().ok().filter(|number| number.to_string() == digits)?;
        let of_app = [&[name], group].concat();
        let apps = self.apps_named(&of_app)?;
        let numbered = self.services_of(apps).flat_map(|(_, service)| service.instances.values());
        if let Some(started) = numbered.filter(|instance| instance.number == Some(number)).min_by_key(|instance| instance.state)
        {
            return Some(address_of(started, self.is_on_network).into_iter().collect());
        }
        let count_of = |apps: &Vec<AppId>| apps.iter().filter_map(|app| self.services.names.get(app)?.numbered).max();
        let Some(count) = count_of(apps) else {
            // An app without numbers hides the instances of its namesakes, but no machine and no app `db-1`.
            let hides = further_up(&of_app).any(|other| self.apps_named(&other).and_then(count_of).is_some());
            return hides.then(BTreeSet::new);
        };
        let launched = apps.iter().flat_map(|app| self.launched(app)).find(|task| task.number == Some(number));
        let on_node = || apps.iter().flat_map(|app| self.on_nodes(app)).find(|(_, own)| *own == Some(number));
        let launched = launched.filter(|_| self.is_on_network).map(|task| IpAddr::V4(task.address));
        Some(match launched.or_else(|| on_node().map(|(node, _)| node)) {
            Some(address) => [address].into(),
            // Some programs exit if they cannot resolve a peer. Other clients might keep this address.
            None if number < count && apps.iter().any(|app| self.may_be_instance(app)) => self.refusing(),
            None => BTreeSet::new(),
        })
    }

    /// The instances of an app on the cluster network, also before they have started.
    fn launched<'a>(&'a self, app: &'a AppId) -> impl Iterator<Item = &'a TaskAddress> {
        let prefix = TaskId::of_app(app, "");
        let tasks = self.services.addresses.range::<TaskId>(prefix.clone()..);
        let tasks = tasks.take_while(move |(id, _)| id.as_str().starts_with(prefix.as_str()));
        tasks.map(|(_, task)| task).filter(move |task| is_instance_of(task, app))
    }

    /// `is_direct`: whether instances on the cluster network have their own addresses.
    fn addresses(&self, apps: &[AppId], is_all: bool, is_direct: bool) -> BTreeSet<IpAddr> {
        let instances = self.services_of(apps).flat_map(|(_, service)| instances(service, is_all));
        instances.filter_map(|(_, instance)| address_of(instance, is_direct)).collect()
    }

    /// The host ports of the ports whose indexes `choose` returns. `None` if no app has such a port.
    fn ports<'a>(
        &'a self,
        apps: &'a [AppId],
        is_all: bool,
        is_direct: bool,
        choose: impl Fn(&[ServicePort]) -> Vec<usize>,
    ) -> Option<Resolution<'a>> {
        let (mut has_port, mut ports) = (false, Vec::new());
        for (app, service) in self.services_of(apps) {
            let of_deleted = self.services.names.get(app).map(|name| &name.last_ports).filter(|ports| !ports.is_empty());
            let indexes = choose(of_deleted.unwrap_or(&service.definition.ports));
            has_port |= !indexes.is_empty();
            for (task, instance) in instances(service, is_all) {
                let needs_node_name = is_direct != self.is_on_network && instance.cluster_address().is_some();
                let chosen = indexes.iter().filter_map(|index| instance.socket(Target::Declared(*index), is_direct));
                ports.extend(chosen.map(|at| HostPort { app, task, address: at.ip(), port: at.port(), needs_node_name }));
            }
        }
        has_port.then_some(Resolution::Ports(ports))
    }

    fn services_of<'a>(&'a self, apps: &'a [AppId]) -> impl Iterator<Item = (&'a AppId, &'a Service)> {
        apps.iter().filter_map(|app| Some((app, &**self.services.apps.get(app)?)))
    }

    /// The SRV record of a port, and the address record of its instance.
    fn port_records(&self, name: &Name, port: &HostPort<'_>) -> Option<(Record, Record)> {
        let target =
            if port.needs_node_name { self.node_names(port.address).next() } else { self.instance_name(port.app, port.task) };
        Some(srv_records(name, target?, port.address, port.port))
    }
}

impl Protocol {
    fn of(label: &str) -> Self {
        if label == "_udp" { Self::Udp } else { Self::Tcp }
    }
}

/// The labels of a name before the zone, in lower case; `None` if the name is not in the zone.
fn labels_below(zone: &Name, name: &Name) -> Option<Vec<String>> {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    // Names never contain other characters, such as a dot within a label.
    let text = |label: &[u8]| match label.iter().all(is_plain) {
        true => String::from_utf8_lossy(label).to_ascii_lowercase(),
        false => "?".to_owned(),
    };
    zone.zone_of(name).then(|| name.iter().take(name.iter().count() - zone.iter().count()).map(text).collect())
}

/// The names that the search of a task can try after this one: those without one or more of its groups.
fn further_up<'a>(labels: &[&'a str]) -> impl Iterator<Item = Vec<&'a str>> {
    (2..=labels.len()).flat_map(move |group| (1..group).map(move |kept| [&labels[..kept], &labels[group..]].concat()))
}

fn is_instance_of(task: &TaskAddress, app: &AppId) -> bool {
    task.is_instance && task.scope.as_str() == app.as_str()
}

/// The address at which a client reaches an instance, if it does.
fn address_of(instance: &ServiceInstance, is_direct: bool) -> Option<IpAddr> {
    match instance.cluster_address() {
        Some(own) if is_direct => Some(own.into()),
        Some(_) if instance.ports.iter().all(|port| *port == 0) => None,
        _ => Some(instance.address),
    }
}

/// The further names of apps, each with its app.
fn aliases(services: &Services) -> impl Iterator<Item = (&AppId, &AppId)> {
    services.names.iter().flat_map(|(app, name)| name.aliases.iter().map(move |alias| (alias, app)))
}

/// The key of a name in the indexes that start from the root.
fn join_from_root(labels: &[&str]) -> String {
    labels.iter().rev().copied().collect::<Vec<_>>().join(".")
}

/// Whether an index that starts from the root contains names below this name.
fn has_names_below<T>(index: &BTreeMap<String, T>, labels: &[&str]) -> bool {
    let prefix = join_from_root(labels) + ".";
    index.range(prefix.clone()..).next().is_some_and(|(name, _)| name.starts_with(&prefix))
}

fn instances(service: &Service, is_all: bool) -> impl Iterator<Item = (&TaskId, &ServiceInstance)> {
    service.instances.iter().filter(move |(_, instance)| is_all || instance.state == InstanceState::Ready)
}

/// The indexes of a service's ports for a protocol.
fn ports_for(ports: &[ServicePort], protocol: Protocol) -> impl Iterator<Item = usize> {
    let has_protocol = move |index: &usize| match protocol {
        Protocol::Tcp => ports[*index].tcp,
        Protocol::Udp => ports[*index].udp,
    };
    (0..ports.len()).filter(has_protocol)
}

/// The index of the port with this name, or else with this number.
fn find_port(ports: &[ServicePort], name: &str, protocol: Protocol) -> Option<usize> {
    let by_name = ports_for(ports, protocol).find(|index| ports[*index].name.as_deref() == Some(name));
    by_name.or_else(|| ports_for(ports, protocol).find(|index| index.to_string() == name))
}

/// An SRV record, and the address record of its target.
fn srv_records(name: &Name, target: Name, address: IpAddr, port: u16) -> (Record, Record) {
    let address = address_record(&target, address);
    (Record::from_rdata(name.clone(), TTL, RData::SRV(SRV::new(0, 1, port, target))), address)
}

fn address_record(name: &Name, address: IpAddr) -> Record {
    Record::from_rdata(name.clone(), TTL, address.into())
}

fn authority(zone: &Name) -> Record {
    let hour = 3600;
    // The zone is never transferred, so the serial number has no meaning.
    let soa = SOA::new(zone.clone(), zone.clone(), 1, hour, hour, hour, TTL);
    Record::from_rdata(zone.clone(), TTL, RData::SOA(soa))
}

/// Selects at most [`RECORDS_MAX`] items, starting at an arbitrary one, because most clients use the first.
fn select<T>(mut all: Vec<T>, rotation: usize) -> Vec<T> {
    let first = rotation.checked_rem(all.len()).unwrap_or_default();
    all.rotate_left(first);
    all.truncate(RECORDS_MAX);
    all
}

#[cfg(test)]
mod tests;
