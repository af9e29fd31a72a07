//! The rules of the router and of the node, computed from the plan.
//!
//! Who may reach whom is decided where a connection is opened: in the router by the source address, which the reverse path filter keeps
//! tasks from forging, and on the node by the control group. What is not allowed is [refused](crate::refusals).

use crate::plan::{CLUSTER_NAMES_PORT, NODE_LINK, Plan, TUNNEL_LINK, Transport};
use crate::refusals::{self, DENY, DENY_LATER, REFUSE};
use crate::table::{Set, Table};
use crate::{apps, egress};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::net::Ipv4Addr;
use std::sync::LazyLock;

/// The router's end of [`NODE_LINK`].
pub(crate) const UPLINK: &str = "node";

/// The time to live of the node's own packets to the router. No packet that the node has forwarded can have it (RFC 5082), even if a rule
/// has given it the node's address. So the router recognises them without any rule of the node.
pub(crate) const NODE_TTL: u8 = 255;

/// The kernel counts levels from its own root, which a node in a container does not see. So all levels up to this one are tried.
const CONTROL_GROUP_LEVELS: u8 = 20;

/// Only an open connection of TCP may keep a permission that has been withdrawn. A flow of UDP might never end, and would reach the next
/// task with that address. So would a new connection with the ports of one whose end the tracking has missed.
const KNOWN: [&str; 3] =
    ["ct direction reply accept", "tcp flags & syn == 0 ct state established accept", "ct state related accept"];

/// The class of traffic of the packets that the node's rules have checked. Unlike a mark it affects no route, and like one a task cannot set it.
const CHECKED: &str = "d707:1";

/// A control group of the plan that exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ControlGroup {
    /// Its path below `/sys/fs/cgroup`.
    pub(crate) path: String,
    /// It changes when systemd makes the slice again.
    pub(crate) id: u64,
    pub(crate) audiences: BTreeSet<String>,
}

/// `own`: the addresses of this node.
pub(crate) fn of_router(plan: &Plan, own: &[Ipv4Addr]) -> Table {
    let (range, subnet, node) = (plan.range, plan.subnet, plan.subnet.node());
    let mut table = Table::default();
    let mut tasks = Set { element_type: "ipv4_addr : verdict", ..Set::default() };
    let mut published = Set { element_type: "ipv4_addr . inet_proto . inet_service", ..Set::default() };
    for task in plan.tasks.values() {
        tasks.elements.insert(format!("{} : goto {}", task.address, add_permissions(&mut table, plan, &task.audiences)));
        let ports = task.ports.iter().map(|port| format!("{} . {} . {}", task.address, port.protocol.as_str(), port.task_port));
        published.elements.extend(ports);
    }
    table.sets.extend([("tasks".to_owned(), tasks), ("published".to_owned(), published)]);

    let peers = match plan.transport {
        Transport::Wireguard { .. } => TUNNEL_LINK,
        Transport::Routes => UPLINK,
    };
    // Both routers of a connection lower the size of segments to their own MTU.
    let mut forward = vec!["tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu".to_owned()];
    refusals::add_chains(&mut table);
    // The addresses of the subnet that have no task are routed there.
    forward.push(format!("oifname \"lo\" {REFUSE}"));
    forward.extend(refusals::of_missing_nodes(&mut table, plan));
    forward.push(apps::refuse_fenced(&mut table, plan));
    forward.extend(KNOWN.map(str::to_owned));
    forward.extend(apps::add_rules(&mut table, plan));
    forward.extend([
        format!("iifname \"{peers}\" ip saddr {range} ip saddr != {subnet} ip daddr {subnet} accept"),
        format!("iifname \"{UPLINK}\" ip saddr {node} ip ttl {} accept", NODE_TTL - 1),
        format!("iifname \"{UPLINK}\" ip daddr . meta l4proto . th dport @published accept"),
        format!("iifname {{ \"{UPLINK}\", \"{TUNNEL_LINK}\" }} {DENY}"),
    ]);
    forward.extend(egress::add_rules(&mut table, plan, own));
    forward.extend([
        format!("ip daddr != {range} accept"),
        format!("ip daddr {node} accept"),
        "ip saddr vmap @tasks".to_owned(),
    ]);
    table.add_chain("forward", Some("type filter hook forward priority 0; policy drop"), forward);
    // Other nodes only probe the router. Its name server is for this node.
    let input = vec![
        format!("ip saddr {node} ip ttl != {NODE_TTL} meta l4proto {{ tcp, udp }} drop"),
        format!("ip saddr != {subnet} meta l4proto {{ tcp, udp }} th dport {{ 53, {CLUSTER_NAMES_PORT} }} drop"),
        format!("ip saddr {range} accept"),
    ];
    table.add_chain("input", Some("type filter hook input priority 0; policy drop"), input);
    table
}

/// `opened`: the links that forward packets only for the cluster network, and whether each is a bridge.
pub(crate) fn of_node(plan: &Plan, groups: &[ControlGroup], opened: &BTreeMap<String, bool>) -> Table {
    let (range, subnet, node) = (plan.range, plan.subnet, plan.subnet.node());
    let mut table = Table::default();
    let mut by_group = Set { element_type: "cgroupsv2 : verdict", ..Set::default() };
    for group in groups {
        let verdict = match group.audiences.is_empty() {
            // The group around all tasks. The deeper group of a task only gets its rule just after the start of the task.
            true => DENY_LATER.to_owned(),
            false => format!("goto {}", add_permissions(&mut table, plan, &group.audiences)),
        };
        by_group.elements.insert(format!("\"{}\" : {verdict}", group.path));
        by_group.resolved.push(group.id);
    }
    let mut published = Set { element_type: "inet_proto . inet_service : ipv4_addr . inet_service", ..Set::default() };
    for task in plan.tasks.values() {
        for port in &task.ports {
            let protocol = port.protocol.as_str();
            published.elements.insert(format!("{protocol} . {} : {} . {}", port.host_port, task.address, port.task_port));
        }
    }
    table.sets.extend([("tasks".to_owned(), by_group), ("published".to_owned(), published)]);

    // Before the translation of published ports, which are open to all tasks.
    refusals::add_chains(&mut table);
    // Only with plain routes do the node's packets for other nodes bypass the router.
    let missing = (plan.transport == Transport::Routes).then(|| refusals::of_missing_nodes(&mut table, plan));
    let mut output: Vec<String> = missing.into_iter().flatten().chain(unchecked(plan)).collect();
    output.push(format!("meta priority set {CHECKED}"));
    output.extend((1..=CONTROL_GROUP_LEVELS).rev().map(|level| format!("socket cgroupv2 level {level} vmap @tasks")));
    table.add_chain("output", Some("type filter hook output priority -110"), output);

    let publish = || vec!["fib daddr type local dnat ip to meta l4proto . th dport map @published".to_owned()];
    table.add_chain("publish", Some("type nat hook prerouting priority -100"), publish());
    table.add_chain("publish_to_node", Some("type nat hook output priority -100"), publish());
    let translate = vec![
        format!("ip saddr {subnet} ip daddr != {range} oifname != \"lo\" masquerade"),
        // Otherwise the replies to these clients would not return to the node.
        format!("oifname \"{NODE_LINK}\" ct status dnat ip saddr {{ 127.0.0.0/8, {range} }} snat to {node}"),
    ];
    table.add_chain("translate", Some("type nat hook postrouting priority 100"), translate);

    let mut forward = vec![format!("oifname \"{NODE_LINK}\" accept")];
    for (link, is_bridge) in opened {
        // With br_netfilter, the frames between the ports of a bridge pass this chain too.
        let others = if *is_bridge { format!(" oifname != \"{link}\"") } else { String::new() };
        forward.push(format!("iifname \"{link}\"{others} drop"));
    }
    table.add_chain("forward", Some("type filter hook forward priority 0"), forward);
    table
}

/// The table of the [guard](crate::guard). While the node's rules are missing, the `tasks` in its network open no connection.
pub(crate) fn of_guard(plan: &Plan, tasks: &ControlGroup) -> String {
    let mut rules = unchecked(plan);
    // With the id, the text changes when the path means another group.
    rules.push(format!("meta priority {CHECKED} accept comment \"{}\"", tasks.id));
    rules.extend((1..=CONTROL_GROUP_LEVELS).map(|level| format!("socket cgroupv2 level {level} \"{}\" drop", tasks.path)));
    format!(
        "table ip drover_guard {{ flags owner; chain output {{ type filter hook output priority -109; {}; }}; }}",
        rules.join("; ")
    )
}

/// The rules for the node's packets that need no permission.
fn unchecked(plan: &Plan) -> Vec<String> {
    let open = format!("ip daddr {{ {}, {}, {} }} accept", plan.subnet.router(), plan.subnet.node(), plan.subnet.refusing());
    [format!("ip daddr != {} accept", plan.range), open].into_iter().chain(KNOWN.map(str::to_owned)).collect()
}

/// Adds the chain that decides for members of these audiences, and returns its name. Tasks with the same permissions share it.
fn add_permissions(table: &mut Table, plan: &Plan, audiences: &BTreeSet<String>) -> String {
    let (mut rules, mut names) = (Vec::new(), Vec::new());
    for (audience, addresses) in audiences.iter().filter_map(|audience| plan.reachable.get_key_value(audience)) {
        let name = identifier("for", &[audience]);
        rules.push(format!("ip daddr @{name} accept"));
        table.sets.entry(name).or_insert_with(|| Set::of_addresses(addresses));
        names.push(audience.as_str());
    }
    // A node that only knows a part of the cluster may have resolved a name a moment before it gets the rule for that address.
    rules.push(if plan.is_partial { DENY_LATER } else { DENY }.to_owned());
    let name = identifier("from", &names);
    table.add_chain(&name, None, rules);
    name
}

/// A name that operators recognise. Users choose the audiences, so the hash has a secret key. Each process loads its tables in full first.
fn identifier(prefix: &str, audiences: &[&str]) -> String {
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    let readable = audiences.join("_").replace(|character: char| !character.is_ascii_alphanumeric(), "_");
    format!("{prefix}_{readable:.40}_{:016x}", HASHER.hash_one(audiences))
}
