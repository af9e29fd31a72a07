//! The node's own links and routes, and what follows from them: a collision with the range, the MTU, and the routes that drover needs.

use crate::error::Error;
use crate::plan::{NODE_LINK, Plan, Transport, is_name};
use crate::programs::{ip_where_possible, parse_list, run};
use crate::rules::NODE_TTL;
use crate::warnings::Warning;
use drover_core::model::cluster::network::Subnet;
use ipnet::Ipv4Net;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

/// Marks drover's routes on the node. No routing daemon has this number.
pub(crate) const ROUTE_PROTOCOL: &str = "208";

/// The headers of IPv6, UDP and WireGuard.
const WIREGUARD_BYTES: u32 = 80;

/// A peer with a larger MTU pads its packets to a multiple of this. The shorter header of IPv4 makes up for that.
const WIREGUARD_PADDING: u32 = 16;

/// Shorter prefixes are default routes, or the parts into which a VPN splits one.
const COLLIDING_PREFIX_MIN: u8 = 8;

/// What the node's namespace has.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Surroundings {
    pub(crate) links: Vec<Link>,
    /// Those of IPv4, in all tables.
    routes: Vec<Route>,
}

/// A link as `ip` lists it.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Link {
    pub(crate) ifname: String,
    pub(crate) ifalias: String,
    pub(crate) mtu: u32,
    flags: Vec<String>,
    linkinfo: LinkInfo,
    addr_info: Vec<Address>,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
struct LinkInfo {
    info_kind: String,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
struct Address {
    local: Option<IpAddr>,
    prefixlen: u8,
}

/// A route as `ip` lists it.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Route {
    dst: String,
    dev: String,
    gateway: Option<IpAddr>,
    protocol: String,
    /// Empty for the main one.
    table: String,
    metrics: Vec<Metrics>,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
struct Metrics {
    mtu: Option<u32>,
}

/// The route to each address of a peer. `None`: it is unreachable.
pub(crate) type Paths = BTreeMap<IpAddr, Option<Route>>;

impl Surroundings {
    pub(crate) fn read() -> Result<Self, Error> {
        let routes = run("ip", &["-json", "-Numeric", "-4", "route", "show", "table", "all"], "")?;
        Ok(Self { links: read_links()?, routes: parse_list(&routes)? })
    }

    pub(crate) fn link(&self, name: &str) -> Option<&Link> {
        self.links.iter().find(|link| link.ifname == name)
    }

    /// The node's addresses, on all links.
    pub(crate) fn addresses(&self) -> Vec<Ipv4Addr> {
        self.links.iter().flat_map(Link::blocks).map(|block| block.addr()).collect()
    }

    /// Whether the two differ at most in drover's own routes, which lead to no peer's address.
    pub(crate) fn has_same_paths(&self, other: &Self) -> bool {
        let is_foreign = |route: &&Route| route.protocol != ROUTE_PROTOCOL;
        self.links == other.links && self.routes.iter().filter(is_foreign).eq(other.routes.iter().filter(is_foreign))
    }

    /// The destinations of the routes that drover has added.
    pub(crate) fn own_routes(&self) -> impl Iterator<Item = Ipv4Net> {
        self.routes.iter().filter(|route| route.protocol == ROUTE_PROTOCOL).filter_map(Route::destination)
    }

    /// The link of the default route, or nothing.
    pub(crate) fn uplink(&self) -> &str {
        self.routes.iter().find(|route| route.dst == "default" && route.table.is_empty()).map_or("", |route| &route.dev)
    }

    /// Why the node cannot use `range`, with the remedy. A wider network counts only if the range `is_new` on the node, because it may
    /// have machines in the range that the node needs.
    pub(crate) fn collision(&self, range: Subnet, is_new: bool) -> Option<String> {
        let (found, _) = self.overlaps(range).find(|(_, is_wider)| is_new || !is_wider)?;
        Some(format!(
            "the range {range} collides with {found} on the node: remove that, or set another `range` in [master.network]"
        ))
    }

    /// Names a wider network, of which `range` hides a part.
    pub(crate) fn warning(&self, range: Subnet) -> Option<Warning> {
        self.overlaps(range).find(|(_, is_wider)| *is_wider).map(|(found, _)| Warning {
            message: format!("{found} includes the range {range}, in which this node reaches only the cluster network"),
            remedy: "if other machines have addresses in it, set another `range` in [master.network]".to_owned(),
        })
    }

    /// The addresses and routes of others that overlap `range`, and whether each is wider, so that drover's route wins. The length of
    /// a prefix decides only within one table.
    fn overlaps(&self, range: Subnet) -> impl Iterator<Item = (String, bool)> {
        let is_wider = move |block: Ipv4Net| block.prefix_len() < range.prefix();
        let overlaps = move |block: Ipv4Net| range.overlaps(Subnet::around(block.addr(), block.prefix_len()));
        let addresses = self.links.iter().filter(|link| link.ifname != NODE_LINK).flat_map(move |link| {
            link.blocks().filter(move |block| overlaps(*block)).map(move |block| {
                (format!("the address {block} of {}", link.ifname), is_wider(block) && !range.contains(block.addr()))
            })
        });
        let routes = self.routes.iter().filter(|route| route.protocol != ROUTE_PROTOCOL && route.dev != NODE_LINK);
        addresses.chain(routes.filter_map(move |route| {
            let block = route.destination().filter(|block| block.prefix_len() >= COLLIDING_PREFIX_MIN && overlaps(*block))?;
            Some((format!("the route to {}", route.dst), is_wider(block) && route.table.is_empty()))
        }))
    }

    /// The largest packet that fits on the paths to all peers. Without one, the default route stands for them.
    pub(crate) fn mtu(&self, plan: &Plan, paths: &Paths) -> u16 {
        let of_route =
            |route: &Route| route.metrics.iter().find_map(|metrics| metrics.mtu).or(self.link(&route.dev).map(|link| link.mtu));
        let of_default = || self.routes.iter().filter(|route| route.dst == "default").find_map(of_route);
        let outer = paths.values().flatten().filter_map(of_route).min().or_else(of_default).unwrap_or(1500);
        let outer = outer.clamp(576, 9000);
        let inner = match plan.transport {
            Transport::Routes => outer,
            _ if paths.keys().any(IpAddr::is_ipv6) => (outer - WIREGUARD_BYTES) / WIREGUARD_PADDING * WIREGUARD_PADDING,
            _ => outer - WIREGUARD_BYTES,
        };
        plan.mtu.unwrap_or(inner as u16)
    }
}

impl Link {
    pub(crate) fn kind(&self) -> &str {
        &self.linkinfo.info_kind
    }

    pub(crate) fn is_up(&self) -> bool {
        self.flags.iter().any(|flag| flag == "UP")
    }

    pub(crate) fn has_ipv4(&self) -> bool {
        self.blocks().next().is_some()
    }

    /// Its IPv4 addresses, with their prefixes.
    pub(crate) fn blocks(&self) -> impl Iterator<Item = Ipv4Net> {
        self.addr_info.iter().filter_map(|address| match address.local? {
            IpAddr::V4(local) => Ipv4Net::new(local, address.prefixlen).ok(),
            IpAddr::V6(_) => None,
        })
    }
}

impl Route {
    pub(crate) fn destination(&self) -> Option<Ipv4Net> {
        self.dst.parse().or_else(|_| format!("{}/32", self.dst).parse()).ok()
    }
}

/// The links of this thread's namespace.
pub(crate) fn read_links() -> Result<Vec<Link>, Error> {
    parse_list(&run("ip", &["-json", "-details", "address", "show"], "")?)
}

/// Makes `paths` those to the peers of the plan. Only new ones are looked up.
pub(crate) fn update_paths(paths: &mut Paths, plan: &Plan) -> Result<(), Error> {
    let (mut known, mut commands) = (std::mem::take(paths), String::new());
    for address in plan.usable_peers().map(|(_, peer)| peer.endpoint.ip()) {
        paths.entry(address).or_insert_with(|| {
            known.remove(&address).unwrap_or_else(|| {
                commands.push_str(&format!("route get {address}\n"));
                None
            })
        });
    }
    if !commands.is_empty() {
        for route in ip_where_possible(&commands)?.lines().filter_map(|line| parse_list::<Route>(line).ok()).flatten() {
            paths.extend(route.dst.parse().ok().map(|address| (address, Some(route))));
        }
    }
    Ok(())
}

/// The routes that the node needs, as arguments of `ip route`, by their destinations.
pub(crate) fn wanted_routes(plan: &Plan, paths: &Paths, mtu: u16) -> BTreeMap<Ipv4Net, String> {
    let (range, node) = (plan.range, plan.subnet.node());
    let destination = |block: Subnet| Ipv4Net::new_assert(block.address(), block.prefix());
    let to_router = |block: Subnet| {
        (
            destination(block),
            format!("{block} via {} dev {NODE_LINK} onlink src {node} hoplimit {NODE_TTL}", plan.subnet.router()),
        )
    };
    if plan.transport != Transport::Routes {
        return [to_router(range)].into();
    }
    let to_peers = plan.usable_peers().filter_map(|(subnet, peer)| {
        let path = paths.get(&peer.endpoint.ip())?.as_ref().filter(|path| path.dev != "lo" && is_name(&path.dev, b"_.-+@"))?;
        let next = path.gateway.unwrap_or(peer.endpoint.ip());
        let family = if next.is_ipv4() { "inet" } else { "inet6" };
        Some((destination(*subnet), format!("{subnet} via {family} {next} dev {} onlink src {node} mtu {mtu}", path.dev)))
    });
    [to_router(range)].into_iter().chain(to_peers).collect()
}
