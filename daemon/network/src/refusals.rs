//! What cannot be delivered is refused, so that no client waits for an address that a name has once given.
//!
//! Only where the node knows that its plan may be behind does it drop the first packets of a connection, which the client repeats.

use crate::error::{Error, cannot};
use crate::plan::Plan;
use crate::programs::run;
use crate::table::{Set, TABLE, Table, elements_of};
use drover_core::model::cluster::network::Subnet;
use serde::Deserialize;
use std::net::Ipv4Addr;

/// Refuses a packet, also one of an open connection.
pub(crate) const REFUSE: &str = "goto refuse";

/// Refuses only new connections. The tracking may have missed the start of an open one, and a reset would close it.
pub(crate) const DENY: &str = "goto deny";

/// Like [`DENY`], once a client of TCP has tried for about 3 s.
pub(crate) const DENY_LATER: &str = "goto deny_later";

/// The set with the unknown subnets to which the node's own programs have sent packets in the last seconds.
const WANTED: &str = "wanted";

/// An element of [`WANTED`] as `nft` lists it.
#[derive(Deserialize)]
struct Wanted {
    val: Ipv4Addr,
}

/// Adds the chains for these verdicts.
pub(crate) fn add_chains(table: &mut Table) {
    const ATTEMPT: &str = "ip saddr . ip daddr . tcp sport";
    table.add_chain("refuse", None, ["meta l4proto tcp reject with tcp reset", "reject"].map(str::to_owned).into());
    table.add_chain("deny", None, ["tcp flags & syn == 0 drop", REFUSE].map(str::to_owned).into());
    let later = vec![
        format!("{ATTEMPT} @new_attempts drop"),
        format!("{ATTEMPT} != @attempts add @attempts {{ {ATTEMPT} }} add @new_attempts {{ {ATTEMPT} }} drop"),
        DENY.to_owned(),
    ];
    table.add_chain("deny_later", None, later);
    for (name, timeout) in [("new_attempts", "2s500ms"), ("attempts", "20s")] {
        let set = Set { element_type: "ipv4_addr . ipv4_addr . inet_service", timeout: Some(timeout), ..Set::default() };
        table.sets.insert(name.to_owned(), set);
    }
}

/// Returns the rules for the subnets of nodes that were removed or are lost, or that the plan does not know. They leave out the routers:
/// a refusal would count as the response to a probe.
pub(crate) fn of_missing_nodes(table: &mut Table, plan: &Plan) -> Vec<String> {
    let peers = plan.usable_peers().map(|(subnet, _)| subnet).filter(|subnet| !plan.lost.contains(subnet));
    let present: Vec<Ipv4Addr> = peers.chain([&plan.subnet]).map(|subnet| subnet.address()).collect();
    table.sets.insert("subnets".to_owned(), Set::of_addresses(&present));
    // All subnets of a cluster have one size.
    let host = Ipv4Addr::from_bits(u32::MAX >> plan.subnet.prefix());
    let (subnet, no_router) = (format!("ip daddr & {}", !host), format!("ip daddr & {host} != 0.0.0.1"));
    let no_app = plan.app_range.map(|range| format!(" ip daddr != {range}")).unwrap_or_default();
    let missing = format!("ip daddr {}{no_app} {subnet} != @subnets ct direction original", plan.range);
    let refuse = format!("{missing} {no_router} {REFUSE}");
    if !plan.has_other_nodes {
        return vec![refuse];
    }
    let lost: Vec<Ipv4Addr> = plan.lost.iter().map(|subnet| subnet.address()).collect();
    table.sets.insert("lost".to_owned(), Set::of_addresses(&lost));
    table.sets.insert(WANTED.to_owned(), Set { element_type: "ipv4_addr", timeout: Some("5s"), ..Set::default() });
    // A task gets its peers with its permissions. The node's own programs may use any address.
    let (unknown, of_node) = (format!("{missing} {subnet} != @lost"), format!("ip saddr {}", plan.subnet.node()));
    vec![
        format!("{unknown} {of_node} update @{WANTED} {{ {subnet} }}"),
        format!("{unknown} {no_router} {of_node} {DENY_LATER}"),
        format!("{unknown} {no_router} tcp flags & syn == syn {DENY_LATER}"),
        refuse,
    ]
}

/// See [`wanted_subnets`](crate::wanted_subnets). This thread is in the router.
pub(crate) fn wanted_subnets(plan: &Plan) -> Result<Vec<Subnet>, Error> {
    let listing = run("nft", &["--json", &format!("list set {TABLE} {WANTED}")], "")?;
    let elements: Vec<Wanted> = elements_of(&listing).map_err(cannot("read the subnets that the node wants"))?;
    Ok(elements.into_iter().map(|element| Subnet::around(element.val, plan.subnet.prefix())).collect())
}
