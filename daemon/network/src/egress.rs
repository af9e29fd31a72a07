//! The router's rules for tasks with `egress`, and its record of what they refuse.
//!
//! The rules are in the router's namespace, which a reload of the node's firewall does not touch. They see an address after the
//! translation of [apps](crate::apps), so the address of an app in the network of its nodes is no way to these nodes.

use crate::error::{Error, cannot};
use crate::plan::{CLUSTER_NAMES_PORT, Plan};
use crate::programs::{nft, run};
use crate::refusals::REFUSE;
use crate::table::{Set, TABLE, Table, elements_of};
use drover_core::model::cluster::network::{Egress, NOT_PUBLIC, Subnet, is_public};
use serde::Deserialize;
use std::net::Ipv4Addr;

/// The set in which the kernel counts refused packets until they are [taken](take_refused), and the chain that refuses them.
const REFUSED: &str = "refused";

/// The source, the destination, the protocol and the port of refused packets.
type Flow = (Ipv4Addr, Ipv4Addr, u8, u16);

/// An element of [`REFUSED`] as `nft` lists it.
#[derive(Deserialize)]
struct Element {
    val: Key,
    counter: Counter,
}

#[derive(Deserialize)]
struct Key {
    concat: Flow,
}

#[derive(Deserialize)]
struct Counter {
    packets: u64,
}

/// Adds the rules to the router's table. Returns those of its filter, which must come before all that accept a task's new connection.
/// `own`: the addresses of this node.
pub(crate) fn add_rules(table: &mut Table, plan: &Plan, own: &[Ipv4Addr]) -> [String; 2] {
    let mut limited = Set { element_type: "ipv4_addr : verdict", ..Set::default() };
    for (address, egress) in limited_tasks(plan) {
        let chain = format!("egress_{:08x}", address.to_bits());
        table.add_chain(&chain, None, rules_of(egress, plan));
        limited.elements.insert(format!("{address} : goto {chain}"));
    }
    if !limited.elements.is_empty() {
        let nodes = plan.public_nodes.iter().chain(own.iter().filter(|address| is_public(**address)));
        table.sets.insert("nodes".to_owned(), Set::of_addresses(nodes));
        add_record(table);
        keep_names_inside(table, plan);
    }
    table.sets.insert("limited".to_owned(), limited);
    [format!("!= {}", plan.range), plan.subnet.node().to_string()]
        .map(|outside| format!("ip daddr {outside} ip saddr vmap @limited"))
}

/// The address and the rule of each task that has one.
pub(crate) fn limited_tasks(plan: &Plan) -> impl Iterator<Item = (Ipv4Addr, &Egress)> {
    plan.tasks.values().filter_map(|task| Some((task.address, task.egress.as_ref()?)))
}

/// Removes the refusals from the router in which this thread is. Each has the address of its task, its target and its count.
///
/// Only what was read is deleted, so no target is lost. Packets in between are missing from its count.
pub(crate) fn take_refused() -> Result<Vec<(Ipv4Addr, String, u64)>, Error> {
    let listing = run("nft", &["--json", "--numeric", &format!("list set {TABLE} {REFUSED}")], "")?;
    let elements: Vec<Element> = elements_of(&listing).map_err(cannot("read the refused connections"))?;
    let key = |(source, destination, protocol, port): Flow| format!("{source} . {destination} . {protocol} . {port}");
    let deletion = |element: &Element| format!("delete element {TABLE} {REFUSED} {{ {} }}\n", key(element.val.concat));
    nft(&elements.iter().map(deletion).collect::<String>())?;
    Ok(elements.iter().map(|element| (element.val.concat.0, target_of(element.val.concat), element.counter.packets)).collect())
}

fn rules_of(egress: &Egress, plan: &Plan) -> Vec<String> {
    // A wide private network must not open the node at its address in the range.
    let mut rules = vec![format!("ip daddr {} goto {REFUSED}", plan.range)];
    rules.extend(egress.networks.iter().map(|network| format!("ip daddr {network} accept")));
    if egress.has_internet {
        let not_public: Vec<String> = NOT_PUBLIC.iter().map(Subnet::to_string).collect();
        rules.push(format!("ip daddr != @nodes ip daddr != {{ {} }} accept", not_public.join(", ")));
    }
    rules.push(format!("goto {REFUSED}"));
    rules
}

/// If the set is full, a packet is refused all the same.
fn add_record(table: &mut Table) {
    let element_type = "ipv4_addr . ipv4_addr . inet_proto . inet_service";
    table.sets.insert(REFUSED.to_owned(), Set { element_type, timeout: Some("1d"), ..Set::default() });
    let update = |port: &str| format!("update @{REFUSED} {{ ip saddr . ip daddr . meta l4proto . {port} counter }}");
    let rules = vec![
        // The tracking may have missed the start of an incoming connection, and a reset would close it.
        "tcp flags & syn == 0 drop".to_owned(),
        format!("meta l4proto {{ tcp, udp }} {}", update("th dport")),
        format!("meta l4proto != {{ tcp, udp }} {}", update("th dport & 0")),
        REFUSE.to_owned(),
    ];
    table.add_chain(REFUSED, None, rules);
}

/// Leads the queries of the tasks that may reach nothing to the port at which the resolver forwards none. So the resolver need not know
/// these tasks, and cannot learn of one too late.
fn keep_names_inside(table: &mut Table, plan: &Plan) {
    let closed: Vec<Ipv4Addr> =
        limited_tasks(plan).filter(|(_, egress)| egress.is_empty()).map(|(address, _)| address).collect();
    table.sets.insert("closed".to_owned(), Set::of_addresses(&closed));
    let (router, query) = (plan.subnet.router(), "ip saddr @closed meta l4proto { tcp, udp } th dport 53");
    let translate = format!("ip daddr {router} {query} dnat to {router}:{CLUSTER_NAMES_PORT}");
    table.add_chain("to_cluster_names", Some("type nat hook prerouting priority -101"), vec![translate]);
    // A packet that the tracking rejects is not translated.
    table.add_chain("only_cluster_names", Some("type filter hook input priority -1"), vec![format!("{query} drop")]);
}

fn target_of((_, address, protocol, port): Flow) -> String {
    match protocol {
        1 => format!("{address}/icmp"),
        6 => format!("{address}:{port}/tcp"),
        17 => format!("{address}:{port}/udp"),
        other => format!("{address}/protocol-{other}"),
    }
}
