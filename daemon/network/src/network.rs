//! Brings the node's network to the state of a plan. It remembers what it has applied, so that a new plan costs only its difference.
//! [`Network::inspect`] compares that memory with the kernel, and drops what is no longer true. A new process remembers nothing, so a
//! start, a restart and a repair take the same path.

use crate::apps::outdated_flows;
use crate::client::{Refused, Status};
use crate::egress;
use crate::error::{Error, cannot};
use crate::firewall::Firewall;
use crate::forwarding;
use crate::guard::{self, Guard};
use crate::namespace::{Namespace, has_link, set};
use crate::plan::{Apps, NODE_LINK, Plan, Protocol, ROUTER_NAMESPACE, Transport};
use crate::programs::{ip, ip_where_possible, nft, parse_list, remove_connections, run};
use crate::refusals;
use crate::rules::{self, ControlGroup, UPLINK};
use crate::surroundings::{Paths, ROUTE_PROTOCOL, Route, Surroundings, update_paths, wanted_routes};
use crate::table::Table;
use crate::task_links::TaskLinks;
use crate::tunnel::{Tunnel, public_key, remove_link};
use crate::warnings;
use drover_core::model::cluster::network::Subnet;
use ipnet::Ipv4Net;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The range and the subnet for which the router was made.
const LAYOUT: &str = "/run/drover-network/layout";

/// Most refusals that wait for the agent. Further ones are not reported.
const REFUSED_MAX: usize = 8192;

/// A new namespace has the node's settings for links, so all that matter are set.
const ROUTER_SETTINGS: [(&str, &str); 10] = [
    ("ipv4/ip_forward", "1"),
    // No task can send from another address than its own.
    ("ipv4/conf/all/rp_filter", "1"),
    ("ipv4/conf/default/rp_filter", "1"),
    // The router's address is on its loopback link.
    ("ipv4/conf/all/arp_ignore", "0"),
    ("ipv4/conf/default/arp_ignore", "0"),
    ("ipv4/conf/all/route_localnet", "0"),
    ("ipv4/conf/default/route_localnet", "0"),
    // Probes count its ICMP errors.
    ("ipv4/icmp_ratemask", "0"),
    ("ipv6/conf/all/disable_ipv6", "1"),
    ("ipv6/conf/default/disable_ipv6", "1"),
];

/// A node's network whose router exists.
#[derive(Debug)]
pub(crate) struct Network {
    router: Namespace,
    layout: String,
    /// Whether the router may have routes for another range.
    has_former_range: bool,
    key_file: PathBuf,
    public_key: Option<String>,
    pub(crate) tunnel: Tunnel,
    tasks: TaskLinks,
    surroundings: Surroundings,
    paths: Paths,
    /// Whether the link to the router is set up, and for which MTU and transport.
    uplink: Option<(u16, Transport)>,
    routes: BTreeMap<Ipv4Net, String>,
    router_table: Option<Table>,
    /// The instances of each app in the last plan that had it, and whose outdated flows were removed.
    apps: Option<Apps>,
    node_table: Option<Table>,
    /// See [`Firewall::own`].
    node_table_handle: Option<u64>,
    groups: Vec<ControlGroup>,
    guard: Option<Guard>,
    opened: BTreeMap<String, bool>,
    udp_ports: BTreeSet<(u16, Ipv4Addr)>,
    /// Whether the router has a record of refusals.
    has_record: bool,
    /// What was taken from that record, and waits for the agent.
    refused: Vec<Refused>,
    /// The error of the last inspection.
    inspection: Option<String>,
}

impl Network {
    /// Opens the router, or makes it. If the plan's range collides with the node's network, nothing is changed.
    pub(crate) fn open(plan: &Plan, key_file: &Path) -> Result<Self, Error> {
        let (path, layout) = (Path::new(ROUTER_NAMESPACE), layout(plan));
        let used = used_range(key_file);
        // A range that has grown is not new.
        let is_new = !used.is_some_and(|used| used.overlaps(plan.range));
        let router = match Namespace::open(path).filter(|_| range_of_router(plan).is_some()) {
            Some(router) => router,
            None => {
                Surroundings::read()?.collision(plan.range, is_new).map_or(Ok(()), |why| Err(Error::Problem(why)))?;
                remove()?;
                fs::write(LAYOUT, &layout).map_err(cannot(&format!("write {LAYOUT}")))?;
                let router = Namespace::create(&ROUTER_SETTINGS)?;
                fs::write(path, "").map_err(cannot(&format!("create {ROUTER_NAMESPACE}")))?;
                router.mount(path)?;
                router
            }
        };
        if used != Some(plan.range)
            && let Err(error) = fs::write(range_file(key_file), plan.range.to_string())
        {
            eprintln!("ignoring that {} cannot be written: {error}", range_file(key_file).display());
        }
        let mut network = Self {
            tasks: TaskLinks::read(&router)?,
            has_former_range: range_of_router(plan) != Some(plan.range),
            router,
            layout,
            key_file: key_file.to_owned(),
            public_key: None,
            tunnel: Tunnel::new(key_file),
            surroundings: Surroundings::default(),
            paths: Paths::new(),
            uplink: None,
            routes: BTreeMap::new(),
            router_table: None,
            apps: None,
            node_table: None,
            node_table_handle: None,
            groups: Vec::new(),
            guard: None,
            opened: BTreeMap::new(),
            udp_ports: BTreeSet::new(),
            has_record: false,
            refused: Vec::new(),
            inspection: None,
        };
        network.has_record = egress::limited_tasks(plan).any(|(address, _)| network.tasks.name_at(address).is_some());
        network.inspect(plan);
        Ok(network)
    }

    /// Whether the router was made for the range and the subnet of this plan.
    pub(crate) fn fits(&self, plan: &Plan) -> bool {
        self.layout == layout(plan)
    }

    /// Looks for what others have changed. Returns whether the plan must be applied again.
    pub(crate) fn inspect(&mut self, plan: &Plan) -> bool {
        let result = self.compare(plan);
        self.inspection = result.as_ref().err().map(Error::to_string);
        result.unwrap_or(true)
    }

    /// Whether systemd has made or removed one of the plan's control groups.
    pub(crate) fn have_groups_changed(&self, plan: &Plan) -> bool {
        self.groups != control_groups(plan)
    }

    /// Applies as much of the plan as it can.
    pub(crate) fn apply(&mut self, plan: &Plan) -> Status {
        let paths = update_paths(&mut self.paths, plan);
        let mtu = self.surroundings.mtu(plan, &self.paths);
        let router = self.apply_router(plan, mtu).map_err(|error| error.to_string());
        let failed_tasks = match &router {
            Ok(()) => self.tasks.add_planned(&self.router, plan, mtu),
            Err(why) => {
                let new = plan.tasks.iter().filter(|(name, task)| !self.tasks.has(name, task.address));
                new.map(|(name, _)| (name.clone(), why.clone())).collect()
            }
        };
        // Without the node's rules, its routes would let tasks in its own network reach every group.
        let node = self.apply_node_rules(plan).and_then(|()| self.apply_routes(plan, mtu));
        let transport = self.apply_transport(plan, mtu);
        let others =
            [paths, node, transport.and_then(|()| if router.is_ok() { self.remove_former_range(plan) } else { Ok(()) })];
        let problem = self.surroundings.collision(plan.range, false).or(router.clone().err());
        let problem = problem.or(others.into_iter().find_map(Result::err).map(|error| error.to_string()));
        Status {
            has_router: router.is_ok(),
            public_key: self.public_key.clone(),
            mtu: Some(mtu),
            needs_wireguard_go: self.tunnel.needs_wireguard_go,
            problem: problem.or(self.inspection.clone()),
            failed_tasks,
        }
    }

    /// See [`Tunnel::greet`].
    pub(crate) fn greet(&mut self) -> Result<(), Error> {
        self.tunnel.greet(&self.router)
    }

    /// See [`attach`](crate::attach). The plan has been applied.
    pub(crate) fn attach(&mut self, plan: &Plan, task: &str, pid: u32) -> Result<(), Error> {
        self.tasks.attach(&self.router, plan, self.surroundings.mtu(plan, &self.paths), task, pid)
    }

    /// See [`take_refused`](crate::take_refused).
    pub(crate) fn take_refused(&mut self) -> Result<Vec<Refused>, Error> {
        self.read_record()?;
        Ok(std::mem::take(&mut self.refused))
    }

    /// See [`wanted_subnets`](crate::wanted_subnets).
    pub(crate) fn wanted_subnets(&self, plan: &Plan) -> Result<Vec<Subnet>, Error> {
        let mut wanted = Vec::new();
        self.router.enter(&mut || refusals::wanted_subnets(plan).map(|subnets| wanted = subnets))?;
        Ok(wanted)
    }

    /// The record has addresses, so it must be read before another task gets one of them.
    fn read_record(&mut self) -> Result<(), Error> {
        let mut taken = Vec::new();
        if self.has_record {
            self.router.enter(&mut || egress::take_refused().map(|refused| taken = refused))?;
        }
        let named = taken
            .into_iter()
            .filter_map(|(address, target, count)| Some(Refused { task: self.tasks.name_at(address)?.clone(), target, count }));
        self.refused.extend(named);
        self.refused.truncate(REFUSED_MAX);
        Ok(())
    }

    fn compare(&mut self, plan: &Plan) -> Result<bool, Error> {
        let surroundings = Surroundings::read()?;
        let mut has_changed = surroundings != self.surroundings;
        if !surroundings.has_same_paths(&self.surroundings) {
            self.paths.clear();
        }
        self.surroundings = surroundings;
        let link = self.surroundings.link(NODE_LINK).filter(|link| link.is_up());
        let link = link.filter(|link| link.blocks().any(|block| block.addr() == plan.subnet.node()));
        has_changed |= self.uplink.take_if(|(mtu, _)| link.is_none_or(|link| link.mtu != u32::from(*mtu))).is_some();
        let found: BTreeSet<Ipv4Net> = self.surroundings.own_routes().collect();
        let remembered = std::mem::take(&mut self.routes);
        self.routes = found.into_iter().map(|block| (block, remembered.get(&block).cloned().unwrap_or_default())).collect();
        has_changed |= self.routes != remembered;

        self.tunnel.inspect(&self.router)?;
        let opened = forwarding::choose(&self.surroundings)?;
        has_changed |= opened != self.opened;
        has_changed |= matches!(plan.transport, Transport::Wireguard { .. }) && !self.tunnel.is_applied();
        self.opened = opened;
        let firewall = Firewall::read()?;
        warnings::report(firewall.warnings(self.surroundings.uplink()).chain(self.surroundings.warning(plan.range)));
        self.node_table.take_if(|table| firewall.own != self.node_table_handle.map(|handle| (handle, table.rule_count())));
        has_changed |= self.node_table.is_none();
        if !has_changed {
            forwarding::turn_on(&self.opened)?;
        }
        // Not before the translation is back: packets would leave with the addresses of tasks.
        if self.node_table.is_some() {
            firewall.open()?;
        }
        Ok(has_changed)
    }

    /// The rules come first, so that no packet passes without them.
    fn apply_router(&mut self, plan: &Plan, mtu: u16) -> Result<(), Error> {
        if self.router_table.is_none() {
            // A router of 0.1.0 has this table, which forwards packets past the rules.
            self.router.enter(&mut || {
                let exists = run("nft", &["list", "tables"], "")?.lines().any(|line| line == "table netdev drover");
                if exists { nft("delete table netdev drover\n") } else { Ok(()) }
            })?;
        }
        if let Err(error) = self.read_record() {
            eprintln!("ignoring that refused connections are not counted: {error}");
        }
        self.tasks.remove_unplanned(&self.router, Some(plan))?;
        let (own, has_egress) = (self.surroundings.addresses(), egress::limited_tasks(plan).next().is_some());
        if has_egress && self.surroundings.links.is_empty() {
            return Err(Error::Problem("`egress` needs the addresses of the node, and they cannot be read".to_owned()));
        }
        self.router.enter(&mut || rules::of_router(plan, &own).load(&mut self.router_table).map(drop))?;
        self.has_record = has_egress;
        self.router.enter(&mut || remove_connections(&outdated_flows(plan, self.apps.as_ref())))?;
        self.apps.get_or_insert_default().extend(plan.apps.clone());
        if self.uplink == Some((mtu, plan.transport)) {
            return Ok(());
        }
        let (range, subnet, router, node) = (plan.range, plan.subnet, plan.subnet.router(), plan.subnet.node());
        if !has_link(NODE_LINK) {
            ip(&format!("link add {NODE_LINK} type veth peer name {UPLINK} netns {ROUTER_NAMESPACE}\n"))?;
        }
        // For published ports at 127.0.0.1. The router forwards nothing from or to such an address.
        set(&format!("ipv4/conf/{NODE_LINK}/route_localnet"), "1")?;
        set(&format!("ipv6/conf/{NODE_LINK}/disable_ipv6"), "1")?;
        ip(&format!("address replace {node}/32 dev {NODE_LINK}\nlink set {NODE_LINK} mtu {mtu} up\n"))?;
        let to_peers = match plan.transport {
            // Only while the tunnel is missing.
            Transport::Wireguard { .. } => format!("blackhole {range}"),
            Transport::Routes => format!("{range} via {node} dev {UPLINK}"),
        };
        // Only a packet with a route gets to the rule that refuses it, so the addresses without a task have one.
        let commands = format!(
            "link set lo up\n\
             address replace {router}/32 dev lo\n\
             link set {UPLINK} mtu {mtu} up\n\
             route replace {node} dev {UPLINK}\n\
             route replace default via {node} dev {UPLINK}\n\
             route replace {subnet} dev lo\n\
             route replace {to_peers} metric 2\n"
        );
        self.router.enter(&mut || ip(&commands).map(drop))?;
        if plan.transport == Transport::Routes {
            self.tunnel.remove(&self.router)?;
        }
        self.uplink = Some((mtu, plan.transport));
        Ok(())
    }

    fn apply_routes(&mut self, plan: &Plan, mtu: u16) -> Result<(), Error> {
        let wanted = wanted_routes(plan, &self.paths, mtu);
        let removed = self.routes.keys().filter(|block| !wanted.contains_key(block));
        let changed = wanted.iter().filter(|(block, route)| self.routes.get(block) != Some(route));
        let commands = removed.map(|block| format!("route flush exact {block} protocol {ROUTE_PROTOCOL}\n"));
        // The new routes come first: without any, packets for the range would leave the node unencrypted.
        let added = changed.map(|(_, route)| format!("route replace {route} protocol {ROUTE_PROTOCOL}\n"));
        ip(&added.chain(commands).collect::<String>())?;
        self.routes = wanted;
        Ok(())
    }

    fn apply_node_rules(&mut self, plan: &Plan) -> Result<(), Error> {
        let mut load = || {
            self.groups = control_groups(plan);
            rules::of_node(plan, &self.groups, &self.opened).load(&mut self.node_table)
        };
        // systemd may remove a control group before nft has found it.
        let is_replaced = load().or_else(|_| load()).or_else(|_| load())?;
        let wanted = self.groups.first().map(|tasks| rules::of_guard(plan, tasks));
        Guard::update(&mut self.guard, wanted.clone())?;
        guard::save(&wanted.unwrap_or_default())?;
        forwarding::turn_on(&self.opened)?;
        // A flow that started without its rule would stay untranslated for as long as it sends.
        let mut filters = Vec::new();
        if is_replaced {
            let firewall = Firewall::read()?;
            self.node_table_handle = firewall.own.map(|(handle, _)| handle);
            firewall.open()?;
            self.udp_ports.clear();
            filters.extend(
                ["tcp --state SYN_SENT", "udp"].map(|protocol| format!("--orig-src {} --proto {protocol}", plan.subnet)),
            );
        }
        let udp_ports = udp_ports(plan);
        let changed = udp_ports.symmetric_difference(&self.udp_ports);
        filters.extend(changed.map(|(port, _)| format!("--proto udp --orig-port-dst {port}")));
        self.udp_ports = udp_ports;
        remove_connections(&filters)
    }

    /// Comes after the routes for the present range, so that no packet is lost in between.
    fn remove_former_range(&mut self, plan: &Plan) -> Result<(), Error> {
        if self.has_former_range {
            let around_subnet = |route: &Route| {
                let block = route.destination().map(|block| Subnet::around(block.addr(), block.prefix_len()))?;
                (block.includes(plan.subnet) && ![plan.subnet, plan.range].contains(&block)).then_some(block)
            };
            self.router.enter(&mut || {
                let routes: Vec<Route> = parse_list(&ip("route show\n")?)?;
                let blocks: BTreeSet<Subnet> = routes.iter().filter_map(around_subnet).collect();
                ip(&blocks.iter().map(|block| format!("route flush exact {block}\n")).collect::<String>()).map(drop)
            })?;
            fs::write(LAYOUT, &self.layout).map_err(cannot(&format!("write {LAYOUT}")))?;
            self.has_former_range = false;
        }
        Ok(())
    }

    /// The key is made for plain routes too, so that a change of the transport needs no further report of the node.
    fn apply_transport(&mut self, plan: &Plan, mtu: u16) -> Result<(), Error> {
        if self.public_key.is_none() {
            self.public_key = Some(public_key(&self.key_file)?);
        }
        let Transport::Wireguard { port } = plan.transport else { return Ok(()) };
        self.tunnel.apply(&self.router, plan, port, mtu)
    }
}

/// Removes the network from the node. The router goes last, so that an interrupted removal is continued.
pub(crate) fn remove() -> Result<(), Error> {
    let path = Path::new(ROUTER_NAMESPACE);
    let Some(router) = Namespace::open(path) else { return Ok(()) };
    TaskLinks::read(&router)?.remove_unplanned(&router, None)?;
    remove_link(&router)?;
    ip_where_possible(&format!("link delete {NODE_LINK}\nroute flush protocol {ROUTE_PROTOCOL}\n"))?;
    forwarding::turn_off()?;
    Firewall::read()?.clear()?;
    warnings::report([]);
    guard::save("")?;
    Namespace::remove(path)
}

fn layout(plan: &Plan) -> String {
    format!("{} {}", plan.range, plan.subnet)
}

/// Gives the plan the node's former range if the node cannot use the new one, so that the rest of the plan is still applied. Returns why.
pub(crate) fn keep_usable_range(plan: &mut Plan, key_file: &Path) -> Option<String> {
    let before_boot = || used_range(key_file).filter(|used| used.contains(plan.subnet.address()));
    let former = range_of_router(plan).or_else(before_boot).filter(|former| *former != plan.range)?;
    let surroundings = Surroundings::read().map_err(|error| error.to_string());
    let obstacle = surroundings.map_or_else(Some, |surroundings| surroundings.collision(plan.range, false))?;
    plan.range = former;
    Some(obstacle)
}

/// `None` unless the router has the subnet of the plan. It stays, with its tasks, when the range grows around that subnet.
fn range_of_router(plan: &Plan) -> Option<Subnet> {
    fs::read_to_string(LAYOUT).ok()?.strip_suffix(&format!(" {}", plan.subnet))?.parse().ok()
}

/// Has the last range of the router. Unlike the router, it outlasts a reboot.
fn range_file(key_file: &Path) -> PathBuf {
    key_file.with_extension("range")
}

fn used_range(key_file: &Path) -> Option<Subnet> {
    fs::read_to_string(range_file(key_file)).ok()?.parse().ok()
}

fn udp_ports(plan: &Plan) -> BTreeSet<(u16, Ipv4Addr)> {
    let ports = plan.tasks.values().flat_map(|task| task.ports.iter().map(|port| (port, task.address)));
    ports.filter(|(port, _)| port.protocol == Protocol::Udp).map(|(port, address)| (port.host_port, address)).collect()
}

fn control_groups(plan: &Plan) -> Vec<ControlGroup> {
    const ROOT: &str = "/sys/fs/cgroup";
    // On a node that also has control groups of version 1.
    let hierarchy = if Path::new(ROOT).join("unified/cgroup.procs").exists() { "unified/" } else { "" };
    let existing = plan.control_groups.iter().filter_map(|(path, audiences)| {
        let path = format!("{hierarchy}{path}");
        Some(ControlGroup { id: fs::metadata(Path::new(ROOT).join(&path)).ok()?.ino(), path, audiences: audiences.clone() })
    });
    existing.collect()
}
