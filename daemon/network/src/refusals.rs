//! What cannot be delivered is refused, so that no client waits for an address that a name has once given.
//!
//! Only where the node knows that its plan may be behind does it drop the first packets of a connection, which the client repeats.

use crate::plan::Plan;
use crate::table::{Set, Table};
use std::net::Ipv4Addr;

/// Refuses a packet, also one of an open connection.
pub(crate) const REFUSE: &str = "goto refuse";

/// Refuses only new connections. The tracking may have missed the start of an open one, and a reset would close it.
pub(crate) const DENY: &str = "goto deny";

/// Like [`DENY`], once a client of TCP has tried for about 3 s.
pub(crate) const DENY_LATER: &str = "goto deny_later";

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

/// Returns the rule for the subnets of nodes that were removed or are lost. It leaves out their routers: a refusal would count as the
/// response to a probe.
pub(crate) fn of_missing_nodes(table: &mut Table, plan: &Plan) -> String {
    let peers = plan.usable_peers().map(|(subnet, _)| subnet).filter(|subnet| !plan.lost.contains(subnet));
    let present: Vec<Ipv4Addr> = peers.chain([&plan.subnet]).map(|subnet| subnet.address()).collect();
    table.sets.insert("subnets".to_owned(), Set::of_addresses(&present));
    // All subnets of a cluster have one size.
    let host = Ipv4Addr::from_bits(u32::MAX >> plan.subnet.prefix());
    let no_app = plan.app_range.map(|range| format!(" ip daddr != {range}")).unwrap_or_default();
    format!(
        "ip daddr {}{no_app} ip daddr & {} != @subnets ip daddr & {host} != 0.0.0.1 ct direction original {REFUSE}",
        plan.range, !host
    )
}
